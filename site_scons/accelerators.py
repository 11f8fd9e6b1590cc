"""Optional tools that make a build faster without changing its result."""
import shutil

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


def use_mold(env: Environment) -> None:
    """Links with mold if it's installed. The tests are 200 programs, which GNU
    ld needs minutes to link."""
    if shutil.which('ld.mold'):
        env.Append(LINKFLAGS=['$(', '-fuse-ld=mold', '$)'])
