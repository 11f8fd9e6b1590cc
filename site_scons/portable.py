"""Links programs that run on any Linux, and has dist.py pack them.

They are compiled and linked statically with the root that dev.d/dist.sh has
made for their machine. Only the compiler is this machine's."""
import glob
import pathlib
import platform
from typing import Any

import dist
import owned_names
import version
from baton_build import files_under, program_rules, share_rules
from baton_build import whole_env, without
from SCons.Script import Action, Alias, File

NATIVE = platform.machine()
OTHER = 'x86_64' if NATIVE == 'aarch64' else 'aarch64'

# Shared libraries name these themselves.
BELOW = ['mbedtls', 'mbedx509', 'mbedcrypto', 'z', 'zstd']
# transport/portable.c has these.
WRAPPED = ['X509_get_default_cert_area', 'X509_get_default_cert_file']
# ./dev dist builds these folders first. `baton dev` finds them here in share/.
SHIPPED = {'build/sdk': 'baton/sdk', 'build/site': 'baton/demo/manual'}


def root_of(machine: str) -> str:
    return 'build/portable/%s/root' % machine


def machines(native: bool) -> list[str]:
    """This machine comes first."""
    return [NATIVE] if native else [NATIVE, OTHER]


def use_root(env: Any, machine: str) -> None:
    prefix, root = machine + '-linux-gnu-', root_of(machine)
    compiler = pathlib.Path(root, '../compiler').read_text().strip()
    env.Replace(CC='%s --sysroot=%s' % (compiler, root),
                AR=prefix + 'ar', RANLIB=prefix + 'ranlib',
                OBJCOPY=prefix + 'objcopy --strip-all',
                MACHINE=machine, LLHTTP_PATH=[])
    # SCons doesn't scan the root's headers, so a new root changes the command.
    env.Append(
        CPPDEFINES={'BATON_ROOT': version.hash_of([root + '/../made-of'])})


def own_libraries(env: Any, libraries: list[Any]) -> list[Any]:
    return [one for one in libraries if one in env['LIBRARIES'].values()]


def static_program(env: Any, name: str, objects: list[Any],
                   libraries: list[Any]) -> Any:
    """Beside the result, the linker's map names the archives that it has used.
    Its warnings about getaddrinfo() and dlopen() go to a log: see
    transport/portable.c."""
    path = '#build/portable/%s/debug/%s' % (env['MACHINE'], name)
    root = root_of(env['MACHINE'])
    folder = '%s/usr/lib/%s-linux-gnu' % (root, env['MACHINE'])
    runtime, = glob.glob(root + '/usr/lib/gcc/*/*')
    ours = own_libraries(env, libraries)
    others = [one for one in libraries if isinstance(one, str)]
    made = env.Program(
        [path, path + '.map'], objects,
        LIBS=ours + others + ['llhttp'] + BELOW, LIBPATH=['#' + folder],
        LIBSUFFIXES=['.a'],
        LINKCOM=env['LINKCOM'] + ' 2>${TARGET}.log || ! cat ${TARGET}.log',
        LINKFLAGS=without(env['LINKFLAGS'], ('-pie',)) + [
            '-static-pie', '-B' + folder, '-B' + runtime,
            '-Wl,--gc-sections,-Map=${TARGET}.map,-u,__wrap_' + WRAPPED[0]] + [
            '-Wl,--wrap=' + name for name in WRAPPED])
    env.Depends(made, '#%s/../made-of' % root)
    return made


def program_object(env: Any, name: str) -> Any:
    """Links a program's own code into one object, whose only global symbol is
    NAME_main. So the simulator's replacements reach no other program."""
    program, main = env['PROGRAMS'][name], name.replace('-', '_') + '_main'
    ours = own_libraries(env, program.get_build_env()['LIBS'])
    return env.Command(
        '$OUT/multicall/%s.o' % name, program.sources + ours,
        Action('$CC -r -nostdlib -fno-lto -o $TARGET $SOURCES && '
               '${MACHINE}-linux-gnu-objcopy --redefine-sym main=$MAIN '
               '--keep-global-symbol $MAIN --remove-section ".gnu.lto_*" '
               '$TARGET', '$LINKCOMSTR'), MAIN=main)


def multicall_program(env: Any) -> Any:
    objects = [env.Object('$OUT/multicall/main', '#deploy/tarball/multicall.c'),
               *(program_object(env, name) for name in dist.MULTICALL)]
    # For transport/portable.c, and its assertion.
    ours = [env['LIBRARIES'][name] for name in ('transport', 'client')]
    return static_program(env, 'multicall', objects,
                          ours + env['SYSTEM_LIBS'])[0]


def static_programs(env: Any) -> list[Any]:
    """Replaces the environment's programs. Returns the files for dist.py: their
    stamped copies, and the linker's maps."""
    folder = '#build/portable/' + env['MACHINE']
    multicall = env.Clone(PROGRAMS={'multicall': multicall_program(env)},
                          STAMPS_N=len(dist.MULTICALL))
    made = {name: static_program(
        whole_env(env) if name == 'batond' else env, name, program.sources,
        program.get_build_env()['LIBS'])
        for name, program in env['PROGRAMS'].items()}
    env['PROGRAMS'] = {name: files[0] for name, files in made.items()}
    return [*program_rules(env, folder + '/bin'),
            *program_rules(multicall, folder),
            *(files[1] for files in made.values())]


def pack(target: list[Any], source: list[Any], env: Any) -> None:
    dist.write_all(env['MACHINE'], [node.abspath for node in source],
                   target[0].dir.abspath)


def pack_launcher(target: list[Any], source: list[Any], env: Any) -> None:
    dist.write_launcher(target[0].dir.abspath)


def rules(environments: list[Any]) -> None:
    """The target `dist`, for one environment of each of machines()."""
    programs = [static_programs(env) for env in environments]
    native = environments[0]
    packer = [File(dist.__file__), File(owned_names.FILE)]
    shared = share_rules(native, dist.SHARE) + [
        native.InstallAs(dist.SHARE + place + path.removeprefix(folder), path)
        for folder, place in SHIPPED.items() for path in files_under(folder)]
    shared += ['#' + path for path in (dist.INSTALLER, *dist.UNITS.values())]
    for env, its_programs in zip(environments, programs):
        Alias('dist', env.Command(
            ['#build/dist/' + name for name in dist.file_names(env['MACHINE'])],
            its_programs + shared + packer, Action(pack, '  PACK    $TARGET')))
    Alias('dist', native.Command(
        '#build/dist/' + dist.package_name('cli'),
        ['#' + dist.LAUNCHER] + packer,
        Action(pack_launcher, '  PACK    $TARGET')))
