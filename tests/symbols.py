"""No program and no libbaton defines a symbol of a library that it loads. The
loader would send the libraries' own calls to that definition, too."""
import functools
import glob
import os
import re
import subprocess

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
STAGE = os.path.join(ROOT, 'build', 'stage', 'usr')
# The linker defines these in every file, and some libraries export theirs.
OF_THE_LINKER = {'__bss_start', '_edata', '_end', '_fini', '_init'}


def said_by(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True,
                          check=True).stdout


@functools.cache
def defined(path: str, table: str) -> frozenset[str]:
    """Returns the names in one of nm's tables. Some end with @VERSION."""
    return frozenset(said_by('nm', table, '--defined-only',
                             '--format=just-symbols', path).split())


def replaced(path: str) -> list[str]:
    """The linker copies a library's variables, such as stderr, into a program
    that uses them. A copy has a version in its name, or else a relocation."""
    ours = defined(path, '--extern-only') - OF_THE_LINKER
    ours -= set(re.findall(r'_COPY +\w+ +(\w+) ',
                           said_by('readelf', '--relocs', '--wide', path)))
    return ['%s defines %s of %s' % (os.path.basename(path), name,
                                     os.path.basename(library))
            for library in re.findall(r'(/\S+) \(0x', said_by('ldd', path))
            for name in sorted(ours & {
                one.split('@')[0] for one in defined(library, '--dynamic')})]


def check() -> str:
    """libbaton.a has the names of libbaton.so.1, as check/exports shows."""
    paths = sorted(glob.glob(STAGE + '/bin/*'))
    paths.append(STAGE + '/lib/libbaton.so.1')
    return ''.join(line + '\n' for path in paths for line in replaced(path))
