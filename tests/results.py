"""Turns the output of a test into passed, failed and skipped cases."""
import dataclasses
import re

import summary
from commands import ROOT, Ended


@dataclasses.dataclass
class Result:
    """`failed` has a name and a reason for each failed case."""
    test: str
    passed: int = 0
    skipped: list[str] = dataclasses.field(default_factory=list)
    failed: list[tuple[str, str]] = dataclasses.field(default_factory=list)
    output: str = ''
    seconds: float = 0
    cpu_seconds: float = 0

    def fail(self, name: str, why: str) -> None:
        self.failed.append((name, why))


def explain(ended: Ended) -> str:
    return '%s: %s' % (ended.how, summary.clue(ended.output))


def read_exit_code(ended: Ended, result: Result) -> None:
    """The whole command is one case."""
    if ended.code == 0:
        result.passed += 1
    else:
        result.fail('main', explain(ended))


def read_cmocka(ended: Ended, result: Result) -> None:
    """Counts the cases from cmocka's progress lines, because after a crash
    there is no summary."""
    order: list[list[str]] = []
    said: dict[str, list[str]] = {}
    for line in ended.output.splitlines():
        found = re.search(
            r'\[ *(RUN|OK|SKIPPED|FAILED) *\] (\w+)$', line)
        if not found:
            found = re.search(r'\[ *(?:ERROR|LINE) *\] --- (.*)', line)
            if found and order:
                said.setdefault(order[-1][0], []).append(found.group(1))
            continue
        mark, name = found.groups()
        if mark == 'RUN':
            order.append([name, 'did not end'])
        elif order and order[-1][0] == name and order[-1][1] == 'did not end':
            order[-1][1] = mark
    for name, mark in order:
        if mark == 'OK':
            result.passed += 1
        elif mark == 'SKIPPED':
            result.skipped.append(name)
        else:
            result.fail(name, explain(ended)
                        if mark == 'did not end'
                        else ' '.join(said.get(name, ['failed'])))
    if not order:
        result.fail('main', 'ran no test: ' + ended.how)
    elif ended.code != 0 and not result.failed:
        # For example a leak, which is only found at the end.
        result.fail('main', explain(ended))


def read_lines(ended: Ended, result: Result) -> None:
    """For a test that prints `ok NAME`, `not ok NAME: why` or `skip NAME: why`
    for each case. That includes the TAP output of Node.js."""
    errors = summary.tap_errors(ended.output)
    for line in ended.output.splitlines():
        found = re.match(r'(ok|not ok|skip) ([^:]+)(?:: (.*))?$', line)
        if not found:
            continue
        mark, case, why = found.groups()
        if mark == 'ok':
            result.passed += 1
        elif mark == 'skip':
            result.skipped.append('%s: %s' % (case, why))
        else:
            result.fail(*errors.get(line, (case, why or 'failed')))
    code = ended.code
    if code is None or code < 0 or (code != 0 and not result.failed):
        result.fail('main', explain(ended))
    elif not (result.passed or result.failed or result.skipped):
        result.fail('main', 'ran no test')


def without_passed(output: str) -> str:
    """Removes the passed subtests from TAP output, so that the failed ones
    are easy to find."""
    def keep(found: re.Match[str]) -> str:
        return found.group(0) if found.group(2) else ''
    return re.sub(
        r'^( *)(not )?ok \d+ - .*\n(?:\1  ---\n(?:.*\n)*?\1  \.\.\.\n)?'
        r'| *# Subtest: .*\n', keep, output, flags=re.MULTILINE)


def report(result: Result, progress: str) -> None:
    """Prints a line for the test. If it failed, also prints and saves its
    output."""
    good = not result.failed
    lines = ['%-6s %s %6.1f s  %s%s%s%s' % (
        'ok' if good else 'not ok', progress, result.seconds, result.test,
        ', %d passed' % result.passed if result.passed else '',
        ', %d failed' % len(result.failed) if result.failed else '',
        ', %d skipped' % len(result.skipped) if result.skipped else '')]
    lines += ['         skipped ' + name for name in result.skipped]
    if not good:
        lines += ['    | ' + line for line
                  in without_passed(result.output).splitlines()]
        lines += ['    FAILED %s %s: %s' % (result.test, name, why)
                  for name, why in result.failed]
    summary.keep(ROOT, result.test,
                 '' if good else result.output + lines[-1] + '\n')
    print('\n'.join(lines), flush=True)
