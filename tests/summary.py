"""The summary of failed tests: the reasons on one screen, and a file with
the whole output of each."""
import os
import re
import shutil
import textwrap
import typing

# Has the whole output of each test that failed in its last run.
FOLDER = 'build/failed'
SCREEN = (100, 24)
# The empty line, the headline, the closing line and the shell's prompt.
OTHER_LINES = 4
LINES_A_CASE = 3

# Patterns for the most useful line of a long output, the best first.
CLUES = [re.compile(pattern, re.MULTILINE) for pattern in (
    r'^.*\bASSERT\b.*$', r'^.*runtime error: .*$', r'^SUMMARY: .*$',
    r'^.*\b(?:fatal )?error: .*$', r'^.*undefined reference.*$',
    r'^\w+(?:Error|Exception)\b.*$')]


class Failure(typing.NamedTuple):
    """A failed test, the command to run it again, and (name, why) for each
    failed case."""
    test: str
    again: str
    cases: list


def clue(output):
    """Returns the likely reason of a failure from the output, or an empty
    text."""
    for pattern in CLUES:
        found = pattern.search(output)
        if found:
            return found.group(0).strip()
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    return lines[-1] if lines else ''


def file_error(before: str, details: str) -> str:
    """For an error outside of a file's tests, Node.js says only "test failed".
    The error itself is in a comment before that."""
    thrown = re.findall(r'^# (\w*Error\b.*)$', before, re.MULTILINE)
    ended = re.findall(r'^ *((?:exitCode|signal): [^~]+?)$', details,
                       re.MULTILINE)
    return (thrown or ended or ['test failed'])[-1]


def tap_errors(output):
    """Returns {line: (name, error)} for each `not ok N - NAME` of a TAP
    output. If a subtest failed, its error is the reason."""
    errors, inner = {}, ''
    for found in re.finditer(
            r'^( *)(not ok \d+ - (.*))\n(?:\1  ---\n((?:.*\n)*?)\1  \.\.\.$)?',
            output, re.MULTILINE):
        indent, line, name, details = found.groups()
        said = re.search(r"^ *error: (?:\|-?\n)?(.*)$", details or '',
                         re.MULTILINE)
        error = said.group(1).strip(' \'"') if said else 'failed'
        if re.fullmatch(r'\d+ subtests? failed', error) and inner:
            error = inner
        elif error == 'test failed':
            error = file_error(output[:found.start()], details)
        if indent:
            inner = '%s: %s' % (name, error)
        else:
            errors[line] = name, error
            inner = ''
    return errors


def path_of(test):
    return '%s/%s.txt' % (FOLDER, test.replace('/', '-'))


def keep(root, test, output):
    """Saves the output of a failed test. An empty output removes the file,
    because the test passed."""
    path = os.path.join(root, path_of(test))
    if output:
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, 'w', encoding='utf-8') as file:
            file.write(output)
    elif os.path.exists(path):
        os.unlink(path)


def reasons(cases, lines, width):
    """Formats (name, why) of the cases in at most `lines` lines."""
    told = []
    for number, (name, why) in enumerate(cases):
        left = lines - len(told)
        more = len(cases) - number
        if left < 1 or (left == 1 and more > 1):
            return told + ['    and %d more' % more] * left
        text = why if name == 'main' else '%s: %s' % (name, why)
        told += textwrap.wrap(
            text, width, initial_indent='    ', subsequent_indent='      ',
            max_lines=min(LINES_A_CASE, left - (more > 1)), placeholder=' ...')
    return told


def screenful(failures):
    """Returns the summary's lines: for each failure its command, the file
    with the output, and as many reasons as fit."""
    columns, rows = shutil.get_terminal_size(SCREEN)
    width, rows = max(columns, 60) - 1, max(rows, 12) - OTHER_LINES
    lines = ['', 'FAILED, with the command to run each again:']
    shown = failures if len(failures) <= rows else failures[:rows - 1]
    for failure in shown:
        lines.append('%s   (whole output: %s)'
                     % (failure.again, path_of(failure.test)))
        lines += reasons(failure.cases, rows // len(shown) - 1, width)
    if len(shown) < len(failures):
        lines.append('and %d more tests, whole output in %s/'
                     % (len(failures) - len(shown), FOLDER))
    return lines
