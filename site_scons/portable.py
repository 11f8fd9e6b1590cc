"""Links programs that run on any Linux, and has dist.py pack them.

They are the release's objects, linked statically with the root that
dev.d/dist.sh has made for their machine."""
import os
import platform
from typing import Any

import dist
from baton_build import program_rules, whole_env, without
from SCons.Script import Action, Alias, File

NATIVE = platform.machine()
OTHER = 'x86_64' if NATIVE == 'aarch64' else 'aarch64'

# Shared libraries name these themselves.
BELOW = ['mbedtls', 'mbedx509', 'mbedcrypto', 'z', 'zstd']
# transport/portable.c has these.
WRAPPED = ['X509_get_default_cert_area', 'X509_get_default_cert_file']


def root_of(machine: str) -> str:
    return 'build/portable/%s/root' % machine


def use_cross_tools(env: Any) -> None:
    prefix, root = OTHER + '-linux-gnu-', root_of(OTHER)
    env.Replace(CC=prefix + 'gcc --sysroot=' + root,
                AR=prefix + 'ar', RANLIB=prefix + 'ranlib',
                LLHTTP_PATH=[env.Dir(root + '/usr/share/include/llhttp')])


def static_program(env: Any, machine: str, path: str, dynamic: Any) -> Any:
    """Links the objects of the program `dynamic` once more. Beside the result,
    the linker's map names the archives that it has used. Its warnings about
    getaddrinfo() and dlopen() go to a log: see transport/portable.c."""
    root = root_of(machine)
    folder = '%s/usr/lib/%s-linux-gnu' % (root, machine)
    libraries = dynamic.get_build_env()['LIBS']
    ours = [one for one in libraries if one in env['LIBRARIES'].values()]
    others = [one for one in libraries if isinstance(one, str)]
    made = env.Program(
        [path, path + '.map'], dynamic.sources,
        LIBS=ours + others + ['llhttp'] + BELOW, LIBPATH=['#' + folder],
        LIBSUFFIXES=['.a'],
        LINKCOM=env['LINKCOM'] + ' 2>${TARGET}.log || ! cat ${TARGET}.log',
        LINKFLAGS=without(env['LINKFLAGS'], ('-pie',)) + [
            '-static-pie', '--sysroot=' + root, '-B' + folder,
            '-Wl,--gc-sections,-Map=${TARGET}.map,-u,__wrap_' + WRAPPED[0]] + [
            '-Wl,--wrap=' + name for name in WRAPPED])
    env.Depends(made, '#%s/../made-of' % root)
    return made


def machine_rules(env: Any, machine: str, folder: str,
                  whole: bool) -> list[Any]:
    """Returns the stripped programs in `folder`/bin/, and the linker's maps."""
    linked = {name: static_program(
        whole_env(env) if whole and name == 'batond' else env, machine,
        '%s/debug/%s' % (folder, name), program)
        for name, program in env['PROGRAMS'].items()}
    strip = env.Clone(PROGRAMS={name: made[0] for name, made in linked.items()},
                      OBJCOPY=machine + '-linux-gnu-objcopy --strip-all')
    return (program_rules(strip, folder + '/bin')
            + [made[1] for made in linked.values()])


def pack(target: list[Any], source: list[Any], env: Any) -> None:
    env['PACK'](env['MACHINE'], [node.abspath for node in source],
                target[0].dir.abspath)


def pack_launcher(target: list[Any], source: list[Any], env: Any) -> None:
    dist.write_launcher(target[0].dir.abspath)


def rules(release: Any, cross: Any, staged: list[Any]) -> None:
    """The target `dist` needs `cross`. The target `tarball` is for a test:
    only this machine's, without the slow optimization of the whole batond."""
    shared = [File(dist.__file__)] + [
        node for node in staged if node.abspath.startswith(dist.SHARE)]
    action = Action(pack, '  PACK    $TARGET')
    folder = '#build/portable/quick'
    Alias('tarball', release.Command(
        os.path.join(folder, dist.tarball_name(NATIVE)),
        machine_rules(release, NATIVE, folder, False) + shared, action,
        MACHINE=NATIVE, PACK=dist.write_tarball))
    if cross is None:
        return
    Alias('dist', [env.Command(
        ['#build/dist/' + name for name in dist.file_names(machine)],
        machine_rules(env, machine, '#build/portable/' + machine, True)
        + shared, action, MACHINE=machine, PACK=dist.write_all)
        for env, machine in ((release, NATIVE), (cross, OTHER))])
    Alias('dist', release.Command(
        '#build/dist/baton-cli-${VERSION}.tgz',
        ['#' + dist.LAUNCHER, File(dist.__file__)],
        Action(pack_launcher, '  PACK    $TARGET')))
