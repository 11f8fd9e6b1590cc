"""Reads the output of the commands of ./dev soak. `passed` counts the seeds,
inputs or runs. The name of a failed case is the command that repeats it, or
"main" if only the whole step does."""
import re
from collections.abc import Callable

from commands import Ended
from results import Result, explain

Reader = Callable[[Ended, Result], None]


def matches(pattern: str, ended: Ended) -> list:
    return re.findall(pattern, ended.output, re.M)


def check_exit_code(ended: Ended, result: Result) -> None:
    """A failure must not get lost because its output is unfamiliar."""
    if not result.failed and ended.code != 0:
        result.fail('main', explain(ended))


def swarm(program: str) -> Reader:
    def read(ended: Ended, result: Result) -> None:
        for seeds, failed in matches(r'^(\d+) seeds, (\d+) failed', ended):
            result.passed += int(seeds) - int(failed)
        for seed, why in matches(r'^seed (\d+) ([a-z ]+: .*)', ended):
            result.fail(f'{program} replay {seed}', why)
        for seed in matches(r'^seed (\d+) had the trace', ended):
            result.fail(f'{program} swarm --seeds {seed}..{seed}',
                        'two runs of the seed differ')
        check_exit_code(ended, result)
    return read


def web(command: str) -> Reader:
    def read(ended: Ended, result: Result) -> None:
        for failed, seeds in matches(r'^(\d+) of (\d+) seeds failed', ended):
            result.passed += int(seeds) - int(failed)
        for kind, seed, why in matches(
                r'^FAILED (.*) \(\d+\): (\d+).*\n *(.*)', ended):
            result.fail(f'{command} {seed}', f'{kind}: {why}')
        check_exit_code(ended, result)
    return read


def mutants(ended: Ended, result: Result) -> None:
    for counts in matches(r'^\d+ mutants in .*: (.*)', ended):
        for count, word in re.findall(r'(\d+) ([a-z ]+)', counts):
            if word == 'ok':
                result.passed += int(count)
            elif word != 'not ok':
                result.skipped.append(f'{count} {word}')
    for why, again in matches(r'^FAILED (.*)\nagain: (.*)', ended):
        result.fail(again, why)
    check_exit_code(ended, result)


def fuzzer(program: str) -> Reader:
    def read(ended: Ended, result: Result) -> None:
        result.passed += max(map(int, matches(r'^#(\d+)\t', ended)), default=0)
        for path in matches(r'Test unit written to (\S+)', ended):
            result.fail(f'{program} {path}', explain(ended))
        check_exit_code(ended, result)
    return read


def faults(ended: Ended, result: Result) -> None:
    if ended.code == 3:
        result.skipped += matches(r'^undecided: [^;\n]*', ended)
        return
    result.passed += ended.code == 0
    for why in matches(r'^BROKEN.*', ended)[:1]:
        result.fail('main', why)
    check_exit_code(ended, result)


def churn(ended: Ended, result: Result) -> None:
    if ended.code == 0:
        result.passed += sum(map(int, matches(r'^(\d+) visits', ended)))
    for why in matches(r'^not ok \w+: (.*)', ended):
        result.fail('main', why)
    check_exit_code(ended, result)
