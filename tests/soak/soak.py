#!/usr/bin/env python3
"""Shares some minutes among all searches for new bugs, and prints one summary
with a command to repeat each failure. Ctrl-C prints the summary early.

The build doesn't count towards the minutes. A very short run takes longer than
requested, because each part does a minimum of work."""
import argparse
import collections
import concurrent.futures
import contextlib
import math
import os
import shutil
import signal
import sys
import threading
import time
from pathlib import Path

sys.path.append(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

import builds  # noqa: E402
import commands  # noqa: E402
from parts import PARTS, Part, Step  # noqa: E402
from results import Result  # noqa: E402
from rows import CORES  # noqa: E402
from scheduler import Scheduler, run_test  # noqa: E402

# The whole output of each step of the last run.
LOGS = 'build/soak'
INTERRUPTED = threading.Event()


def interrupt(*_: object) -> None:
    """Passes Ctrl-C on, so that the commands report what they have found. A
    second Ctrl-C kills them."""
    if INTERRUPTED.is_set():
        commands.stop_all()
    INTERRUPTED.set()
    for pid in list(commands.RUNNING):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(pid, signal.SIGINT)


class Progress:
    """Runs the steps of one part, and adds up their results."""

    def __init__(self, part: Part, seconds: float, seed: int) -> None:
        self.part = part
        self.seconds = seconds
        self.waiting = collections.deque(part.plan(seconds, seed))
        self.elapsed = 0.0
        self.passed = 0
        self.notes: list[str] = []
        self.failures: list[str] = []

    def take(self, step: Step, result: Result) -> None:
        title = result.test.removeprefix('soak/').replace('/', '-')
        log = f'{LOGS}/{title}.txt'
        Path(commands.ROOT, log).write_text(result.output, 'utf-8')
        self.passed += result.passed
        self.notes += result.skipped
        if INTERRUPTED.is_set() and 'interrupted' not in self.notes:
            self.notes.append('interrupted')
        for name, why in result.failed:
            is_command = result.test.startswith('soak/') and name != 'main'
            # Any other failure may just be the effect of the signal.
            if is_command or not INTERRUPTED.is_set():
                self.failures.append(
                    f'FAILED {self.part.name}: {why}\n'
                    f'  again:  {name if is_command else step.again}\n'
                    f'  output: {log}')
                print(self.failures[-1], flush=True)

    def run(self) -> None:
        began = time.monotonic()
        deadline = began + self.seconds if self.part.cut_off else math.inf
        running: dict[concurrent.futures.Future[Result], Step] = {}

        def may_start() -> bool:
            if (not self.waiting or INTERRUPTED.is_set()
                    or time.monotonic() > deadline):
                return False
            return not running or CORES >= sum(
                step.test.cores or 1
                for step in (self.waiting[0], *running.values()))
        with concurrent.futures.ThreadPoolExecutor(CORES) as pool:
            while True:
                if may_start():
                    step = self.waiting.popleft()
                    running[pool.submit(run_test, step.test)] = step
                elif running:
                    done = next(concurrent.futures.as_completed(running))
                    self.take(running.pop(done), done.result())
                else:
                    break
        self.elapsed = time.monotonic() - began

    def line(self) -> str:
        if not self.elapsed:
            return f'{self.part.name:8} not run'
        words = [f'{self.passed:,} {self.part.unit}', *self.notes]
        if self.waiting:
            words.append(f'{len(self.waiting)} steps not run')
        verdict = 'FAILED' if self.failures else 'ok' if self.passed else 'open'
        return (f'{self.part.name:8} {verdict:7} {self.elapsed / 60:5.1f} min  '
                + ', '.join(words))


def arguments() -> argparse.Namespace:
    names = [part.name for part in PARTS]
    parser = argparse.ArgumentParser(prog='./dev soak', description=__doc__)
    add = parser.add_argument
    add('parts', nargs='*', metavar='PART', default=names,
        help='run only these of: ' + ', '.join(names))
    add('--minutes', type=float, default=60, help='default: 60')
    add('--seed', type=int, default=1, help='default: a new seed')
    add('--no-build', action='store_true', help='use the programs as they are')
    add('--needs', action='store_true', help=argparse.SUPPRESS)
    options = parser.parse_intermixed_args()
    if not 0 < options.minutes < math.inf:
        parser.error('--minutes needs a number above 0')
    if not set(options.parts) <= set(names):
        parser.error('the parts are ' + ', '.join(names))
    return options


def main() -> int:
    options = arguments()
    parts = [part for part in PARTS if part.name in options.parts]
    seconds_per_share = options.minutes * 60 / sum(part.share for part in parts)
    runs = [Progress(part, part.share * seconds_per_share, options.seed)
            for part in parts]
    tests = [step.test for one in runs for step in one.waiting]
    if options.needs:
        needs = {need for test in tests for need in test.needs}
        print('\n'.join(sorted(needs)))
        return 0
    build = Scheduler([] if options.no_build else builds.steps_for(tests), {})
    if not build.run() or any(result.failed for result in build.results):
        return 1
    shutil.rmtree(Path(commands.ROOT, LOGS), ignore_errors=True)
    Path(commands.ROOT, LOGS).mkdir(parents=True)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, interrupt)
    for one in runs:
        if not INTERRUPTED.is_set():
            print(f'{one.part.name}: {one.seconds / 60:.1f} min', flush=True)
            one.run()
    failures = [failure for one in runs for failure in one.failures]
    print(f'\nSummary for --seed {options.seed}; the output is in {LOGS}/',
          *(one.line() for one in runs), *failures, sep='\n')
    return 1 if failures else 130 if INTERRUPTED.is_set() else 0


if __name__ == '__main__':
    sys.exit(main())
