"""Shared by the SConstruct and the SConscripts: the rules for a folder's
library and programs, the installed library and header, and
compile_commands.json. Only one build runs in a tree at a time."""
import fcntl
import glob
import json
import os
import re
import subprocess
import sys

import completion
import debian
import help_text
import man_page
import version
from catalog import COMMON, PURE, ROOT, USES
from SCons.Script import Action, Alias, Depends, File, Flatten, Glob
from version import VERSION

# Warnings for our code, not for protoc-c's.
STRICT = ('-Wextra', '-Wconversion', '-Wshadow', '-Wstrict-prototypes',
          '-Wmissing-prototypes')

# The folders of libbaton, users first, and the only names that it exports.
PUBLIC_FOLDERS = ('client', 'transport', 'host', *COMMON)
PUBLIC_LIBS = ['nng', 'protobuf-c', 'jansson', 'unistring', 'ssl', 'crypto',
               'pthread']
PUBLIC_NAMES = ('baton_*', 'status_name', 'status_text')

_lock = None


def hold_build_lock(folder):
    """Waits for another build in this tree, which would write the same files."""
    global _lock
    os.makedirs(folder, exist_ok=True)
    _lock = open(os.path.join(folder, 'lock'), 'w')
    try:
        fcntl.flock(_lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        print('scons: waiting for another build in this tree to end',
              file=sys.stderr, flush=True)
        fcntl.flock(_lock, fcntl.LOCK_EX)


def without(flags, unwanted):
    return [flag for flag in flags if flag not in unwanted]


def pic_env(env):
    """For libbaton, which other programs and libraries link."""
    made = env.Clone()
    made['CCFLAGS'] = without(env['CCFLAGS'], ('-fPIE',))
    made['LINKFLAGS'] = without(env['LINKFLAGS'], ('-pie',))
    return made


def whole_env(env):
    """For a program that is optimized as a whole when it is linked."""
    made = env.Clone()
    if env['WHOLE']:
        made['LINKFLAGS'] = (without(env['LINKFLAGS'], ('-fno-lto',))
                             + ['-flto=auto'])
    return made


def machine_of(env):
    """The processor that the compiler builds for, as `uname -m` names it."""
    return subprocess.check_output(
        env.subst('$CC').split() + ['-dumpmachine'], text=True).split('-')[0]


def small_struct_flags(env):
    """Baton passes and clears many small structs, which gcc does slowly. It
    joins two registers to a vector by way of the stack, where the load waits
    for both stores. On x86 it clears with `rep stos`, which starts slowly. A
    node's loop takes a tenth less time without the two."""
    return ['-fno-tree-slp-vectorize'] + (
        ['-mstringop-strategy=libcall'] if machine_of(env) == 'x86_64' else [])


def generated_env(env):
    """For protoc-c's code, which shifts into the sign bit and has warnings."""
    made = env.Clone()
    made['CCFLAGS'] = without(env['CCFLAGS'], STRICT)
    if env['VARIANT'] in ('debug', 'fuzz'):
        made.Append(CCFLAGS=['-fno-sanitize=shift'])
    if env['VARIANT'] in ('plain', 'debug', 'tsan', 'quick', 'gcc-O0',
                          'coverage'):
        # With forced inlining and sanitizers, gcc needs minutes for the codec.
        made.Append(CCFLAGS=['-Dalways_inline=unused'])
    return made


def branch_flags(env):
    """The processor's protection against jumps to foreign code."""
    return {'x86_64': ['-fcf-protection'],
            'aarch64': ['-mbranch-protection=standard']}.get(machine_of(env), [])


def linked(env, folders):
    """The libraries that a program of these folders links: ours, users first,
    then Debian's."""
    order = [name for name in reversed(USES) if name in folders]
    return ([env['LIBRARIES'][name] for name in order
             if name in env['LIBRARIES']] + env['SYSTEM_LIBS'])


def sources_below(folder: str) -> list[object]:
    """The C sources of a top-level folder at any depth, without its examples.
    Glob would fail on a folder that is gone, but that build/ still has."""
    return [File(path) for path in sorted(glob.glob(
        '**/*.c', root_dir=os.path.join(ROOT, folder), recursive=True))
        if not path.startswith('examples/')]


def folder_rules(env, name, sources, generated=(), includes=()):
    """Builds a folder's library from all sources but x_main.c. Each of these is
    a program x (x_y_main.c: x-y)."""
    mains = [node for node in sources if node.name.endswith('_main.c')]
    members = [node for node in sources if node not in mains]
    own = env.Clone()
    own.Append(CPPPATH=list(includes))
    if env['WHOLE'] and name in ['node'] + USES['node']:
        own.Append(CCFLAGS=['-flto', '-ffat-lto-objects'])
    objects = own.Object(members) + generated_env(own).Object(generated)
    # An empty folder has no library.
    if objects:
        env['LIBRARIES'][name] = env.StaticLibrary(name, objects)[0]
    if env['VARIANT'] == 'release' and name in PUBLIC_FOLDERS:
        pic = pic_env(env)
        pic.Append(CPPPATH=list(includes))
        env['PIC'][name] = (pic.SharedObject(members)
                            + generated_env(pic).SharedObject(generated))
    for main in mains:
        program = main.name[:-len('_main.c')].replace('_', '-')
        linker = whole_env(own) if program == 'batond' else own
        env['PROGRAMS'][program] = linker.Program(
            program, [main], LIBS=linked(env, [name] + USES[name]))[0]


def text_literal(text):
    """Converts a text to C strings, one for each line, without trigraphs."""
    for char in ('\\', '"', '?'):
        text = text.replace(char, '\\' + char)
    lines = text.splitlines()
    return '\n'.join('    "%s\\n"' % line for line in lines)


def embedded_text(target, source, env):
    with open(str(source[0]), encoding='utf-8') as file:
        text = file.read()
    with open(str(target[0]), 'w', encoding='utf-8') as out:
        out.write('/* Made of %s by the build. */\n'
                  'extern const char %s[];\nconst char %s[] =\n%s;\n'
                  % (source[0].name, env['TEXT_NAME'], env['TEXT_NAME'],
                     text_literal(text)))


def text_rule(env, name, path):
    """Embeds a file in the program, as `const char name[]`."""
    return env.Command(
        name + '.c', path,
        Action(embedded_text, '  TEXT    $TARGET', varlist=['TEXT_NAME']),
        TEXT_NAME=name)


def source_hash(target, source, env):
    with open(str(target[0]), 'w', encoding='utf-8') as out:
        out.write('/* Made by the build. */\nextern const char %s[];\n'
                  'const char %s[] = "%s";\n'
                  % (env['HASH_NAME'], env['HASH_NAME'],
                     version.hash_of([str(node) for node in source])))


def hash_rule(env, name, folders):
    """Embeds a build's identity as `const char name[]`. It depends only on the
    sources of these folders."""
    return env.Command(
        name + '.c', ['#' + path for path in version.sources_of(folders)],
        Action(source_hash, '  HASH    $TARGET', varlist=['HASH_NAME']),
        HASH_NAME=name)


def libbaton_rules(env):
    """build/release/client/libbaton.a and libbaton.so.1, for install."""
    if not env['PIC'].get('client'):
        return
    pic = pic_env(env)
    below = [pic.StaticLibrary(name + '_pic', env['PIC'][name])
             for name in PUBLIC_FOLDERS[1:] if env['PIC'].get(name)]
    # The sources that declare public names export them, even if libbaton itself
    # doesn't use them.
    wanted = ['-u %s' % name for name in PUBLIC_NAMES if '*' not in name]
    names = pic.Textfile('libbaton.map', [
        '{ global: %s; local: *; };' % '; '.join(PUBLIC_NAMES)])
    shared = pic.SharedLibrary(
        'libbaton.so.1', env['PIC']['client'], SHLIBPREFIX='', SHLIBSUFFIX='',
        LIBS=below + PUBLIC_LIBS,
        LINKFLAGS=pic['LINKFLAGS'] + [
            '-Wl,' + ' '.join(wanted).replace(' ', ','),
            '-Wl,-soname,libbaton.so.1', '-Wl,--no-undefined',
            # Its thread for TLS and its handler in OpenSSL outlast a dlclose().
            '-Wl,-z,nodelete',
            '-Wl,--version-script=' + names[0].abspath])
    Depends(shared, names)
    # A single object with all other names local, so that they can't clash with
    # names of the program that links it.
    keep = ' '.join("--keep-global-symbol='%s'" % name
                    for name in PUBLIC_NAMES)
    pic.Command('libbaton.a', env['PIC']['client'] + below, Action(
        ' && '.join([
            'ld -r %s -o ${TARGET.dir}/baton.o $SOURCES' % ' '.join(wanted),
            'objcopy --wildcard %s ${TARGET.dir}/baton.o' % keep,
            'rm -f $TARGET',
            'ar rcsD $TARGET ${TARGET.dir}/baton.o']),
        '  AR      $TARGET'))


def header_text(path, seen):
    """Returns a header with the project's own headers in place of their
    includes, each once."""
    lines = []
    for line in open(path, encoding='utf-8'):
        found = re.match(r'\s*#\s*include\s+"([^"]+)"', line)
        if not found:
            lines.append(line)
        elif found.group(1) not in seen:
            seen.append(found.group(1))
            lines.append(header_text(found.group(1), seen))
    return ''.join(lines)


def public_header(target, source, env):
    with open(str(target[0]), 'w', encoding='utf-8') as out:
        out.write(header_text(str(source[0]), []))


def pkg_config(target, source, env):
    with open(str(target[0]), 'w', encoding='utf-8') as out:
        out.write('prefix=%s\nlibdir=${prefix}/lib\n'
                  'includedir=${prefix}/include\n\n'
                  'Name: baton\n'
                  'Description: leader election and session coordination\n'
                  'Version: %s\nLibs: -L${libdir} -lbaton\n'
                  'Libs.private: %s\nCflags: -I${includedir}\n'
                  % (source[0].read(), VERSION, ' '.join(
                      '-l' + name for name in PUBLIC_LIBS)))


def link_name(target, source, env):
    if os.path.lexists(str(target[0])):
        os.unlink(str(target[0]))
    os.symlink(source[0].name, str(target[0]))


def stamped_program(target, source, env):
    version.stamp(str(source[0]), str(target[0]), source[1].read(),
                  env.get('OBJCOPY', 'objcopy'), env.get('STAMPS_N', 1))


def program_rules(env, folder):
    """Copies the programs to a folder, and writes the commit into the copies."""
    return [env.Command(folder + '/' + name,
                        [program, env.Value(version.build())],
                        Action(stamped_program, '$INSTALLSTR'))[0]
            for name, program in env['PROGRAMS'].items()]


def files_under(*folders):
    return sorted(path for folder in folders
                  for path in glob.glob(folder + '/**', recursive=True)
                  if os.path.isfile(path))


def help_files(target, source, env):
    program = help_text.read(source[0].abspath, source[0].name)
    texts = (man_page.page(program, source[1].read(), list(env['PROGRAMS'])),
             completion.bash(program), completion.zsh(program),
             completion.fish(program))
    for node, text in zip(target, texts):
        with open(str(node), 'w', encoding='utf-8') as out:
            out.write(text)


def help_rules(env, share):
    """Each program's man page and completion, from its --help."""
    writers = [File(module.__file__)
               for module in (help_text, man_page, completion)]
    return [env.Command(
        ['%s/man/man%d/%s.%d' % (share, man_page.section(name), name,
                                 man_page.section(name)),
         '%s/bash-completion/completions/%s' % (share, name),
         '%s/zsh/site-functions/_%s' % (share, name),
         '%s/fish/vendor_completions.d/%s.fish' % (share, name)],
        [program, env.Value(version.time_text('%Y-%m-%d'))] + writers,
        Action(help_files, '  HELP    $TARGET'))
        for name, program in env['PROGRAMS'].items()]


def manual_rules(env, folder):
    """The pages, and the files of deploy/ that they link to."""
    paths = ['README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'LICENSE']
    paths += glob.glob('SECURITY.md')
    paths += [path for path in files_under('docs', 'deploy')
              if not path.startswith((debian.RULES, 'deploy/tarball',
                                      'docs/site/'))]
    return [env.InstallAs(folder + '/' + path, '#' + path) for path in paths]


def share_rules(env, share):
    """The files that are the same on all machines."""
    made = help_rules(env, share) + manual_rules(env, share + '/doc/baton')
    scenarios = Glob('#sim/scenarios/*.scn')
    if scenarios:
        made.append(env.Install(share + '/baton/scenarios', scenarios))
    # The browser's library, if ./dev web has built it.
    web = Glob('#build/web/*')
    if web:
        made.append(env.Install(share + '/baton/web', web))
    made.append(env.Install(share + '/baton/demo', [
        Glob('#examples/demo/*.' + end) for end in ('html', 'css', 'js')]))
    return Flatten(made)


def install_rules(env, alias, root, prefix):
    """Installs everything under `root`, which users will see as `prefix`.
    Returns the files."""
    made = [program_rules(env, root + '/bin'), share_rules(env, root + '/share')]
    if env['PIC'].get('client') and os.path.exists('client/baton.h'):
        inlined = []
        header_text('client/baton.h', inlined)
        header = env.Command(
            '$OUT/include/baton.h',
            ['#client/baton.h'] + ['#' + path for path in inlined],
            Action(public_header, '  HEADER  $TARGET'))
        package = env.Command(
            '$OUT/%s/baton.pc' % alias,
            [env.Value(prefix), env.Value(' '.join(PUBLIC_LIBS))],
            Action(pkg_config, '  PC      $TARGET'))
        shared = env.Install(root + '/lib', '$OUT/client/libbaton.so.1')
        made += [
            env.Install(root + '/include', header), shared,
            env.Install(root + '/lib', '$OUT/client/libbaton.a'),
            env.Install(root + '/lib/pkgconfig', package),
            env.Command(root + '/lib/libbaton.so', shared,
                        Action(link_name, '  LINK    $TARGET'))]
    Alias(alias, made)
    return Flatten(made)


def packages(target, source, env):
    stage = env.Dir('#build/stage').abspath
    files = [node.abspath for node in source[1:]
             if node.abspath.startswith(stage + '/')]
    if stage + '/usr/share/baton/web/client.js' not in files:
        print('scons: baton-relay needs the browser\'s library: run ./dev web '
              'first, or ./dev deb', file=sys.stderr)
        return 1
    debian.make(files, stage, target[0].dir.abspath, source[0].read())
    with open(str(target[0]), 'w', encoding='utf-8') as out:
        subprocess.run(['sha256sum'] + sorted(glob.glob(
            '*.deb', root_dir=target[0].dir.abspath)), cwd=target[0].dir.abspath,
            stdout=out, check=True)
    return 0


def deb_rule(env, staged):
    """Debian's packages in build/deb/, of the files in build/stage/."""
    return env.Command(
        '#build/deb/SHA256SUMS',
        [env.Value(debian.package_version()), File(debian.__file__)] + staged
        + ['#' + path for path in files_under(debian.RULES)],
        Action(packages, '  DEB     ${TARGET.dir}/'))


def purity_rule(env):
    """Builds programs only if the pure folders are pure."""
    libraries = [env['LIBRARIES'][name] for name in PURE
                 if name in env['LIBRARIES']]
    return env.Command('$OUT/pure', libraries + [File('#tests/tidy.py')], Action(
        'tests/tidy.py pure && touch $TARGET', '  PURE    $SOURCES'))


def right_paths(target, source, env):
    """Corrects the paths of generated sources, which SCons expects beside their
    .proto."""
    with open(str(source[0]), encoding='utf-8') as raw:
        entries = json.load(raw)
    for entry in entries:
        if not os.path.exists(entry['file']):
            entry['file'] = os.path.splitext(entry['output'])[0] + '.c'
    with open(str(target[0]), 'w', encoding='utf-8') as out:
        json.dump(entries, out, indent=1)
        out.write('\n')


def compile_commands(env):
    env['COMPILATIONDB_PATH_FILTER'] = env.subst('${OUT[1:]}/*')
    raw = env.CompilationDatabase('$OUT/compile_commands.json')
    return env.Command('#compile_commands.json', raw,
                       Action(right_paths, '  PATHS   $TARGET'))
