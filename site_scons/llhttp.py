"""Finds llhttp, the parser of HTTP. Debian 13 has it as a library. Debian 12
has only its C sources, in node-llhttp: ./dev unpacks that package into
build/llhttp, and one build of them serves all variants."""
import os
from typing import Any

ROOTS = ('build/llhttp/usr/share', '/usr/share')
# Version 8 is lenient without this. Later ones are always strict.
FLAGS = ['-O2', '-g', '-fPIC', '-fstack-protector-strong',
         '-DLLHTTP_STRICT_MODE=1']


def set_up(env: Any) -> None:
    """Adds llhttp to SYSTEM_LIBS, and sets LLHTTP_PATH for its header."""
    roots = [root for root in ROOTS
             if os.path.exists(root + '/llhttp/llhttp.c')]
    if os.path.exists('/usr/include/llhttp.h') or not roots:
        env.Append(SYSTEM_LIBS=['llhttp'], LLHTTP_PATH=[])
        return
    headers = [env.Dir(roots[0] + '/include/llhttp')]
    own = env.Clone(CPPPATH=headers, CPPDEFINES=[],
                    CCFLAGS=FLAGS + os.environ.get('CFLAGS', '').split())
    objects = [own.Object('build/llhttp-objects/' + name,
                          '%s/llhttp/%s.c' % (roots[0], name))
               for name in ('llhttp', 'api', 'http')]
    library = own.StaticLibrary('build/llhttp-objects/llhttp', objects)
    env.Append(SYSTEM_LIBS=library, LLHTTP_PATH=headers)
