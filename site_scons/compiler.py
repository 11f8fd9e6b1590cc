"""The compilers that can build Baton, and the dialect of C that it uses."""
import subprocess
from typing import Any

from SCons.Script import Exit

OLDEST = {'GCC': 16, 'clang': 22}
# For the variants that need clang. ./dev installs it.
CLANG = 'clang-%d' % OLDEST['clang']


def identify(env: Any) -> tuple[str, int]:
    """Returns the compiler's family and major version, or 0 if it doesn't run.
    Its name isn't enough, since `cc` can be either."""
    said = subprocess.run(
        env.subst('$CC -E -P -'), shell=True, env=env['ENV'], text=True,
        input='__clang_major__ __GNUC__', capture_output=True, check=False)
    clang, gcc = said.stdout.split() if said.returncode == 0 else ('', '')
    if clang.isdigit():
        return 'clang', int(clang)
    return 'GCC', int(gcc) if gcc.isdigit() else 0


def require(env: Any) -> None:
    """Ends the build with advice if the compiler is too old."""
    family, version = identify(env)
    if version < OLDEST[family]:
        found = 'is version %d' % version if version else "doesn't run"
        print(env.subst(
            'scons: Baton needs GCC %d or later, but $CC %s. Put a newer gcc '
            'first in PATH, or name it in CC' % (OLDEST['GCC'], found)))
        Exit(2)


def language_flags(env: Any) -> list[str]:
    """By default, GCC's `= {0}` clears only the first member of a union. Baton
    and protobuf-c's initializers rely on it to clear all bytes, as clang does.
    """
    is_gcc = identify(env)[0] == 'GCC'
    return ['-std=c23', '-D_GNU_SOURCE'] + (
        ['-fzero-init-padding-bits=all'] if is_gcc else [])
