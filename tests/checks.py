"""Checks of the sources and of the installed files, mostly with existing
tools. Each function returns the problems as text, or an empty text."""
import concurrent.futures
import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
import time

import tidy
from tidy import catalog

import version  # of site_scons/, which tidy puts into the path

ROOT = catalog.ROOT
CLANG_TIDY = 'clang-tidy-22'
TIDY_SETTINGS = ('.clang-tidy', 'tests/.clang-tidy')
# Has a file for each result without findings.
CACHE = os.path.join(catalog.CACHE, 'clang-tidy')
CACHE_DAYS = 30
# CI checks the sources that recent commits have changed. ./dev test --all also
# checks the others, but leaves their static analysis to the soak tier, because
# that takes three quarters of clang-tidy's time.
RECENT_COMMITS_MIN = 50
STAGE = os.path.join(ROOT, 'build', 'stage')
PUBLIC = re.compile(r'baton_\w+|status_name|status_text')


def output_of(arguments, env=None):
    """Returns the output of a failed command, or an empty text."""
    made = subprocess.run(arguments, cwd=ROOT, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False,
                          env=env)
    if made.returncode == 0:
        return ''
    return made.stdout or '%s: exit code %d\n' % (arguments[0],
                                                  made.returncode)


def c_files():
    return [path for path in tidy.tree() if path.endswith(('.c', '.h'))]


def clang_format():
    said = output_of(['clang-format-19', '--dry-run', '-Werror'] + c_files())
    places = re.findall(r'^(\S+?:\d+):\d+: error:', said, re.MULTILINE)
    if said and not places:
        return said
    files = {}
    for place in places:
        path, _, line = place.rpartition(':')
        files.setdefault(path, []).append(line)
    return ''.join('%s is not formatted at line %s (./dev fmt formats it)\n'
                   % (path, ', '.join(list(dict.fromkeys(lines))[:8]))
                   for path, lines in files.items())


def shell_files():
    found = []
    for path in tidy.tree():
        if path.endswith(('.sh', '.postinst', '.prerm', '.postrm')):
            found.append(path)
        elif '.' not in os.path.basename(path):
            with open(os.path.join(ROOT, path), 'rb') as file:
                if re.match(rb'#!.*\b(ba)?sh\b', file.readline()):
                    found.append(path)
    return found


def shellcheck():
    return output_of(['shellcheck', '--severity=style'] + shell_files())


def pure():
    return output_of([sys.executable, 'tests/tidy.py', 'pure'])


def headers_of(path, seen):
    """Collects the project's headers that a file includes, directly or
    indirectly."""
    for root in (ROOT, os.path.join(ROOT, 'build/debug/proto')):
        full = os.path.join(root, path)
        if os.path.exists(full):
            break
    else:
        return
    if full in seen:
        return
    seen[full] = None
    with open(full, encoding='utf-8') as file:
        seen[full] = file.read()
    for name in re.findall(r'#\s*include\s+"([^"]+)"', seen[full]):
        headers_of(name, seen)


def without_comments(text):
    """Drops C comments, except those that clang-tidy reads."""
    return tidy.COMMENT_OR_TEXT.sub(
        lambda found: found[0] if found[0][0] != '/' or 'NOLINT' in found[0]
        or '=*/' in found[0] else '', text)


def is_too_long(text, settings):
    """True if a function exceeds clang-tidy's limit, which counts comments."""
    limit = int(re.search(rb"LineThreshold, value: '(\d+)'", settings)[1])
    return any(body.count('\n') > limit for body in re.findall(
        r'^\{\n.*?^\}', text, re.DOTALL | re.MULTILINE))


def tidy_key(entry, settings):
    """With an equal key, clang-tidy gives the same result."""
    texts = {}
    headers_of(entry['file'], texts)
    digest = hashlib.sha256(settings)
    digest.update(entry['command'].encode())
    for path in sorted(texts):
        digest.update(('%s\0%s' % (
            os.path.relpath(path, ROOT),
            ' '.join(without_comments(texts[path]).split()))).encode())
        if is_too_long(texts[path], settings):
            digest.update(b'too long')
    return digest.hexdigest()


def tidy_one(entry, settings, analyze):
    options = [] if analyze else ['--checks=-clang-analyzer-*']
    stamp = os.path.join(CACHE, tidy_key(entry,
                                         settings + ''.join(options).encode()))
    if os.path.exists(stamp):
        os.utime(stamp)
        return ''
    made = subprocess.run(
        [CLANG_TIDY, '--quiet', '-p', ROOT, *options, entry['file']],
        cwd=ROOT, capture_output=True, text=True, check=False)
    if made.returncode == 0:
        with open(stamp, 'w', encoding='utf-8') as file:
            file.write(entry['file'] + '\n')
        return ''
    return made.stdout or made.stderr


def recent_commits() -> int:
    """A busy day has more commits than the minimum, and they count too."""
    since = '--since=@%d' % (version.source_time() - 86400)
    return max(RECENT_COMMITS_MIN,
               int(version.git('rev-list', '--count', since, 'HEAD') or 0))


def unchanged_files(root: str, commits: int) -> set[str]:
    """Returns the files that neither the last commits nor the working tree have
    changed. A changed header also counts for the source of the same name.
    Without that much history, there are none."""
    def listed(*arguments: str) -> set[str]:
        return set(subprocess.run(['git', '-C', root, *arguments], check=True,
                                  capture_output=True, text=True).stdout.split())

    try:
        changed = listed('diff', '--name-only', 'HEAD~%d' % commits, '--')
        return listed('ls-files') - changed - {re.sub(r'\.h$', '.c', path)
                                               for path in changed}
    except subprocess.CalledProcessError:
        return set()


def includes_of(source: str) -> set[str]:
    """Returns the source and its headers, without the generated ones."""
    seen: dict[str, str] = {}
    headers_of(source, seen)
    paths = {os.path.relpath(path, ROOT) for path in seen}
    return {path for path in paths if not path.startswith('build/')}


def covering(includes: dict[str, set[str]], unchanged: set[str]) -> set[str]:
    """Returns the changed sources, and one more for each changed header that
    none of them includes. If the settings have changed, it returns all."""
    if not unchanged.issuperset(TIDY_SETTINGS):
        return set(includes)
    chosen = set(includes) - unchanged
    covered = unchanged.union(*(includes[source] for source in chosen))
    for source in sorted(includes):
        if not includes[source] <= covered:
            chosen.add(source)
            covered |= includes[source]
    return chosen


def forget_old():
    """Removes old results. Each changed header leaves one for each file
    that includes it."""
    for stamp in os.scandir(CACHE):
        if time.time() - stamp.stat().st_mtime > CACHE_DAYS * 86400:
            os.unlink(stamp.path)


def clang_tidy(workers: int, folder: str = '',
               only_recent: bool = False) -> str:
    """Checks each source that has changed since its last result without
    findings. With a folder, the analyzer covers all its sources. Otherwise it
    covers recent changes, and the other checks cover the whole tree unless
    `only_recent` is set."""
    older = set() if folder else unchanged_files(ROOT, recent_commits())
    with open(os.path.join(ROOT, 'compile_commands.json'),
              encoding='utf-8') as file:
        # A file shared by several programs has an entry for each.
        entries = list({entry['file']: entry for entry in json.load(file)
                        if entry['file'].startswith(folder)
                        and not entry['file'].startswith('build/')}.values())
    if only_recent:
        recent = covering({entry['file']: includes_of(entry['file'])
                           for entry in entries}, older)
        entries = [entry for entry in entries if entry['file'] in recent]
    settings = b''
    for path in TIDY_SETTINGS:
        with open(os.path.join(ROOT, path), 'rb') as file:
            settings += file.read()
    settings += subprocess.run([CLANG_TIDY, '--version'], check=True,
                               stdout=subprocess.PIPE).stdout
    os.makedirs(CACHE, exist_ok=True)
    forget_old()
    # The longest file starts first, so that it doesn't run alone at the end.
    entries.sort(key=lambda entry: -os.path.getsize(
        os.path.join(ROOT, entry['file'])))
    with concurrent.futures.ThreadPoolExecutor(workers) as pool:
        said = list(pool.map(lambda entry: tidy_one(
            entry, settings, entry['file'] not in older), entries))
    return once_each(said)


def header_filter() -> str:
    """clang-tidy must report a finding in each folder that has headers, and
    none in generated or foreign headers."""
    ours = {os.path.dirname(path) + '/planted.h' for path in c_files()
            if path.endswith('.h')}
    others = ['build/debug/proto/generated.h', 'build/llhttp/foreign.h']
    with tempfile.TemporaryDirectory(prefix='baton-test-') as folder:
        # Like the real sources, all.c must find the headers through -I.
        os.mkdir(folder + '/source')
        with open(folder + '/source/all.c', 'w', encoding='utf-8') as source:
            for number, path in enumerate([*ours, *others]):
                full = os.path.join(folder, path)
                os.makedirs(os.path.dirname(full), exist_ok=True)
                with open(full, 'w', encoding='utf-8') as header:
                    header.write('#define TWICE_%d(x) x * 2\n' % number)
                source.write('#include "%s"\n' % (
                    path if path in ours else os.path.basename(path)))
        said = subprocess.run(
            [CLANG_TIDY, '--quiet', '--config-file=%s/.clang-tidy' % ROOT,
             'source/all.c', '--', '-I.']
            + ['-I' + os.path.dirname(path) for path in others],
            cwd=folder, capture_output=True, text=True, check=False).stdout
    return ''.join(
        ['clang-tidy skips the headers of %s/\n' % os.path.dirname(path)
         for path in sorted(ours) if './%s:' % path not in said]
        + ['clang-tidy checks %s\n' % path for path in others if path in said])


def once_each(said):
    """Drops repeated findings, because each file that includes a header
    reports the header's findings."""
    seen = {}
    for text in said:
        for block in re.split(r'^(?=\S+:\d+:\d+: (?:error|warning):)', text,
                              flags=re.MULTILINE):
            first = re.sub(r'^%s/(\./)?' % re.escape(ROOT), '',
                           block.split('\n', 1)[0])
            seen.setdefault(first, block)
    return ''.join(seen.values())


def settings():
    """The docs must have the tables of settings and of the policy's fields as
    the programs print them."""
    wrong = ''
    for page, command, mark in (
            ('settings', 'batond --settings', 'settings'),
            ('settings', 'baton-relay --settings', 'settings baton-relay'),
            ('policy', 'baton policy fields', 'settings policy')):
        path = 'docs/reference/%s.md' % page
        with open(os.path.join(ROOT, path), encoding='utf-8') as file:
            found = re.search(r'<!-- %s -->\n(.*?)<!-- /settings -->' % mark,
                              file.read(), re.DOTALL)
        printed = subprocess.run(
            ('build/plain/bin/' + command).split(), cwd=ROOT,
            stdout=subprocess.PIPE, text=True, check=True)
        if found is None:
            wrong += '%s has no <!-- %s --> part\n' % (path, mark)
        elif found.group(1).strip() != printed.stdout.strip():
            wrong += ('%s: the text between its settings marks differs from '
                      'the output of build/bin/%s\n' % (path, command))
    return wrong


def upgrade_table() -> str:
    """Operators read in the table of releases whether an upgrade changes the
    commands in the log."""
    path = 'docs/operate/upgrades.md'
    with open(os.path.join(ROOT, 'proto/protocol.h'), encoding='utf-8') as file:
        written = re.findall(r'#define COMMAND_VERSION +(\d+)', file.read())
    with open(os.path.join(ROOT, path), encoding='utf-8') as file:
        listed = re.findall(r'^\| %s \|.*\| (\d+) \|$'
                            % re.escape(version.VERSION), file.read(), re.M)
    if listed == [written[0]]:
        return ''
    return '%s must give release %s the command version %s\n' % (
        path, version.VERSION, written[0])


def release():
    """npm, the image's tag and the list of changes repeat the version of
    site_scons/version.py. Every program prints it, with the build."""
    wrong = []
    for path in ('package.json', 'web/package.json',
                 'web/package-lock.json', 'sdk/socket.io/package.json',
                 'sdk/socket.io/package-lock.json', 'sdk/node/package.json',
                 'sdk/node/package-lock.json'):
        with open(os.path.join(ROOT, path), encoding='utf-8') as file:
            if json.load(file)['version'] != version.VERSION:
                wrong.append('%s lacks version %s' % (path, version.VERSION))
    path = 'sdk/python/pyproject.toml'
    with open(os.path.join(ROOT, path), encoding='utf-8') as file:
        if 'version = "%s"\n' % version.VERSION not in file:
            wrong.append('%s lacks version %s' % (path, version.VERSION))
    for path in tidy.tree():
        if path.startswith(('deploy/', 'docs/operate/install.md',
                            'docs/reference/packages.md', 'README.md')):
            with open(os.path.join(ROOT, path), 'rb') as file:
                tags = set(re.findall(
                    rb'(?:\bbaton[:-]|^(?:appV|v)ersion: )(\d+\.[\d.]*\d)',
                    file.read(), re.MULTILINE))
            if tags - {version.VERSION.encode()}:
                wrong.append('%s names another release than %s'
                             % (path, version.VERSION))
    with open(os.path.join(ROOT, 'CHANGELOG.md'), encoding='utf-8') as file:
        released = re.findall(r'^## (\d\S*)', file.read(), re.MULTILINE)
    numbers = [tuple(map(int, text.split('.'))) for text in released]
    if released[0] != version.VERSION or numbers != sorted(set(numbers))[::-1]:
        wrong.append('the versions in CHANGELOG.md must fall from %s'
                     % version.VERSION)
    for name in sorted(os.listdir(os.path.join(STAGE, 'usr/bin'))):
        said = subprocess.run(
            [os.path.join(STAGE, 'usr/bin', name), '--version'],
            stdout=subprocess.PIPE, text=True, check=True).stdout
        if not re.fullmatch(r'%s %s .*build (source-)?[0-9a-f]{12}(-dirty)?\n'
                            % (name, re.escape(version.VERSION)), said):
            wrong.append('%s --version says %r' % (name, said))
    return ''.join(line + '\n' for line in wrong)


def exports():
    """The installed header includes no other header of the project. The
    libraries export exactly the names that it declares."""
    wrong = []
    with open(os.path.join(STAGE, 'usr/include/baton.h'),
              encoding='utf-8') as file:
        header = file.read()
    wrong += ['baton.h includes ' + name for name in re.findall(
        r'#\s*include\s+"([^"]+)"', header)]
    code = re.sub(r'/\*.*?\*/', '', header, flags=re.DOTALL)
    declared = set(re.findall(r'\b((?:baton|status)_\w+)\([^*]', code))
    for library, flags in (('libbaton.so.1', ['-D']), ('libbaton.a', ['-g'])):
        made = subprocess.run(
            ['nm', '--defined-only', '--format=posix'] + flags
            + [os.path.join(STAGE, 'usr/lib', library)],
            stdout=subprocess.PIPE, text=True, check=True)
        names = [line.split()[0] for line in made.stdout.splitlines()
                 if len(line.split()) > 2]
        wrong += ['%s shows %s' % (library, name) for name in names
                  if not PUBLIC.fullmatch(name)]
        wrong += ['%s lacks %s' % (library, name)
                  for name in sorted(declared - set(names))]
    return ''.join(line + '\n' for line in wrong)


def example(name, way):
    """Builds an example as users of the installed library do."""
    env = dict(os.environ, PKG_CONFIG_SYSROOT_DIR=STAGE,
               PKG_CONFIG_PATH=os.path.join(STAGE, 'usr/lib/pkgconfig'),
               PKG_CONFIG_ALLOW_SYSTEM_CFLAGS='1',
               PKG_CONFIG_ALLOW_SYSTEM_LIBS='1')
    asked = ['pkg-config', '--cflags', '--libs']
    if way == 'static':
        asked.append('--static')
    found = subprocess.run(asked + ['baton'], env=env, text=True,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                           check=False)
    if found.returncode != 0:
        return found.stdout
    flags = found.stdout.split()
    if way == 'static':
        flags = [flag if flag != '-lbaton' else '-l:libbaton.a'
                 for flag in flags]
    with tempfile.TemporaryDirectory(prefix='baton-test-') as folder:
        program = os.path.join(folder, name)
        said = output_of(
            ['gcc', '-std=c11', '-D_GNU_SOURCE', '-Wall', '-Wextra', '-Werror',
             '-o', program, 'client/examples/%s.c' % name] + flags)
        if said or way == 'static':
            return said
        # The program must use the installed library's name.
        needed = subprocess.run(['readelf', '-d', program], text=True,
                                stdout=subprocess.PIPE, check=True).stdout
        return ('' if '[libbaton.so.1]' in needed
                else 'does not name libbaton.so.1\n')
