"""./dev coverage [NAME...]: runs the tests with programs that count lines.

It prints the line coverage of each C folder, by the simulator alone and by all
tests, and lists the lines that nothing reached. The list shows which error
paths need a test. No percentage is required."""
import collections
import functools
import os
import shutil
import subprocess
import sys
from pathlib import Path

from commands import ROOT
from rows import Test
from tidy import catalog

BUILD = Path(ROOT, 'build/coverage')
PROFILES = BUILD / 'profiles'
UNREACHED = BUILD / 'unreached.txt'
FOLDERS = [name for name in catalog.USES if name not in ('sim', 'tests')]

Line = tuple[str, int]


def profile_of(test: Test) -> str:
    """With %m%c, all processes of a program count in one mapped file. Each
    test has its own, because cores that share counters slow each other down."""
    simulates = 'baton-sim' in test.targets[0] if test.targets else False
    name = test.title.replace('/', '-') + '-%m%c.profraw'
    return str(PROFILES / ('sim' if simulates else 'other') / name)


@functools.cache
def source(path: str) -> list[str]:
    return Path(ROOT, path).read_text('utf-8').splitlines()


def with_lines_after_assertions(lines: dict[Line, bool]) -> dict[Line, bool]:
    """clang 14 gives the line after an ASSERT the count of its failures. That
    line has run whenever the assertion has."""
    asserting = follows = False
    for path, number in sorted(lines):
        text = source(path)[number - 1].strip()
        lines[path, number] |= follows
        asserting |= text.startswith('ASSERT') and lines[path, number]
        follows = asserting
        asserting &= not text.endswith((';', '*/'))
    return lines


def reached_lines(profiles: list[Path]) -> dict[Line, bool]:
    """Returns each line of the product, and whether it ran."""
    merged = BUILD / 'merged.profdata'
    subprocess.run(['llvm-profdata-22', 'merge', '--failure-mode=all', '-o',
                    merged, *profiles], check=True)
    first, *others = sorted((BUILD / 'bin').iterdir())
    exported = subprocess.check_output(
        ['llvm-cov-22', 'export', '--format=lcov', '--skip-functions',
         '--instr-profile', str(merged), str(first),
         *('--object=%s' % program for program in others)], cwd=ROOT, text=True)
    lines, path = {}, ''
    for record in exported.splitlines():
        if record.startswith('SF:'):
            path = os.path.relpath(Path(ROOT, record[3:]), ROOT)
        elif record.startswith('DA:') and path.split('/')[0] in FOLDERS:
            number, count = record[3:].split(',')
            lines[path, int(number)] = count != '0'
    return with_lines_after_assertions(lines)


def list_unreached(lines: dict[Line, bool]) -> None:
    UNREACHED.write_text(''.join(
        '%s:%d: %s\n' % (path, number, source(path)[number - 1])
        for (path, number), ran in sorted(lines.items()) if not ran), 'utf-8')


def reached_by_folder(lines: dict[Line, bool]) -> collections.Counter[str]:
    return collections.Counter(
        path.split('/')[0] for (path, _), ran in lines.items() if ran)


def print_table() -> None:
    lines = reached_lines(list(PROFILES.glob('*/*')))
    simulated = list(PROFILES.glob('sim/*'))
    total = reached_by_folder(dict.fromkeys(lines, True))
    by_all = reached_by_folder(lines)
    by_sim = reached_by_folder(reached_lines(simulated) if simulated else {})
    print('\nfolder       lines  simulator  all tests')
    for name in FOLDERS:
        print('%-10s %7d %9.0f%% %9.0f%%' % (
            name, total[name], 100 * by_sim[name] / total[name],
            100 * by_all[name] / total[name]))
    list_unreached(lines)
    print('%s lists the lines that no test reached.'
          % UNREACHED.relative_to(ROOT))


def main() -> int:
    shutil.rmtree(PROFILES, ignore_errors=True)
    subprocess.run(['scons', '-Q', 'bin-coverage'], cwd=ROOT, check=True)
    # Programs and tests look for the browser library next to bin/.
    (BUILD / 'web').unlink(missing_ok=True)
    (BUILD / 'web').symlink_to('../web')
    code = subprocess.call([sys.executable, 'tests/run.py', '--all',
                            '--coverage', *sys.argv[1:]], cwd=ROOT)
    if PROFILES.exists():
        print_table()
    return code


if __name__ == '__main__':
    sys.exit(main())
