"""Optional tools that make a build faster without changing its result."""
import shutil
import subprocess
import tempfile

from SCons.Environment import Environment

# Variables of the caller's environment that tell ccache where and whether to
# cache.
CCACHE_VARIABLES = ('CCACHE_DIR', 'CCACHE_DISABLE', 'XDG_CACHE_HOME')


def use_ccache(env: Environment) -> None:
    """Shares objects among all clones of this user, if ccache is installed."""
    if not shutil.which('ccache'):
        return
    # By default, objects with debug information belong to one directory.
    env['ENV']['CCACHE_NOHASHDIR'] = '1'
    # With the headers listed by -MD, a miss needs no extra preprocessor run.
    env['ENV']['CCACHE_DEPEND'] = '1'
    # SCons leaves everything between $( and $) out of signatures, so
    # installing ccache rebuilds nothing.
    for command in ('CCCOM', 'SHCCCOM'):
        env[command] = '$( ccache $) %s $( -MD $)' % env[command]


def mold_works(env: Environment) -> bool:
    """The mold of Debian 13 can't read a linker script of GCC 16."""
    with tempfile.TemporaryDirectory() as folder:
        return subprocess.run(
            env.subst('$CC -fuse-ld=mold -x c - -o %s/probe' % folder),
            shell=True, env=env['ENV'], input=b'int main(void) { return 0; }',
            capture_output=True, check=False).returncode == 0


def use_mold(env: Environment) -> None:
    """Links with mold if it's installed. The tests are 200 programs, which GNU
    ld needs minutes to link."""
    if shutil.which('ld.mold') and mold_works(env):
        env.Append(LINKFLAGS=['$(', '-fuse-ld=mold', '$)'])
