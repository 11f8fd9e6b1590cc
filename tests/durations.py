"""How long each test takes. Every run writes build/durations.txt. The scheduler
plans with tests/durations.txt, which `./dev test --record` updates, so that a
fresh clone runs its tests in the same order as an old one."""
import os
import typing

from commands import ROOT
from results import Result
from rows import Test

PLANNED = os.path.join(ROOT, 'tests/durations.txt')
LATEST = os.path.join(ROOT, 'build/durations.txt')
SLOWEST_N = 8


class Duration(typing.NamedTuple):
    seconds: float
    cpu_seconds: float


def expected(path: str = PLANNED) -> dict[str, Duration]:
    if not os.path.exists(path):
        return {}
    with open(path, encoding='utf-8') as file:
        rows = [line.split() for line in file if not line.startswith('#')]
    return {title: Duration(float(seconds), float(cpu_seconds))
            for seconds, cpu_seconds, title in rows}


def record(results: list[Result], tests: list[Test], as_plan: bool) -> None:
    """Updates the durations of the passed tests, and drops removed tests."""
    titles = {test.title for test in tests}
    for path in (LATEST, PLANNED) if as_plan else (LATEST,):
        known = expected(path) | {
            result.test: Duration(result.seconds, result.cpu_seconds)
            for result in results if not result.failed}
        os.makedirs(os.path.dirname(path), exist_ok=True)
        unfinished = '%s.%d' % (path, os.getpid())
        with open(unfinished, 'w', encoding='utf-8') as file:
            file.write('# seconds, CPU seconds and test: see durations.py\n')
            file.writelines('%6.1f %6.1f %s\n' % (*known[title], title)
                            for title in sorted(titles & set(known)))
        os.replace(unfinished, path)


def slowest(results: list[Result], seconds: float) -> list[str]:
    """Returns the lines that say where the time of a run went."""
    lines = ['']
    if len(results) > SLOWEST_N:
        ranked = sorted(results, key=lambda result: -result.seconds)
        lines.append('The slowest (all are in build/durations.txt):')
        lines += ['%7.1f s, %6.1f s of CPU time  %s' % (
            result.seconds, result.cpu_seconds, result.test)
            for result in ranked[:SLOWEST_N]]
    return lines + ['The run took %d s, and %d s of CPU time.' % (
        seconds, sum(result.cpu_seconds for result in results))]
