"""The lint finds disguised sleeps and timed assertions, and nothing else."""
import sys

from cases import must, run_with
from timing_lint import SLEEP, TIMED, findings

EXAMPLES = {
    "until('later', lambda: time.time() > began + 3)": [SLEEP],
    "until('later', lambda: 3 <= time.monotonic() - began)": [SLEEP],
    'return time.monotonic() > allowed': [SLEEP],
    'assert time.monotonic() - began < 4': [TIMED],
    'took = time.monotonic() - began; assert 1 > took': [TIMED],
    'moved = seen_at() - began; assert 0.5 < moved < 2': [TIMED],
    'assert time.monotonic() - began > 0.99': [],
    'assert time.monotonic() < deadline': [],
    'assert passed <= 2 + time.monotonic() - began': [],
    'date = time.time() + 3; assert retried > date': []}


def examples_are_judged(_: None) -> None:
    for line, expected in EXAMPLES.items():
        found = findings('def case():\n began = time.monotonic()\n ' + line)
        must([text for _, text in found] == expected, line)


if __name__ == '__main__':
    sys.exit(run_with(None, examples_are_judged))
