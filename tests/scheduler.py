"""Runs build steps and tests side by side, the longest first.

Tests with real servers mostly wait, but fail if they starve. So they start only
while their usual CPU loads together fit the machine. Tests that only compute
have a second such budget, and run at a low priority on whatever is left."""
import os
import queue
import threading
import time

import builds
import commands
import isolation
from durations import Duration
from results import Result, report
from rows import CORES, QUICK, Test

UNKNOWN = Duration(10, 5)
# Even an idle test syncs to the disk, so this limits how many run at once.
CORES_LEAST = 0.3
PROGRESS_SECONDS = 30


def run_test(test: Test, others_ended: threading.Event | None = None) -> Result:
    result = Result(test.title)
    started = time.monotonic()
    prefix = (isolation.own_network() if test.real_time and not test.online
              else [])
    for arguments in test.commands:
        ended = commands.command(prefix + arguments, test.seconds, test.env,
                                 others_ended)
        result.output += ended.output
        result.cpu_seconds += ended.cpu_seconds
        test.read(ended, result)
    if not test.commands:
        result.fail('main', 'there is no case for it')
    result.seconds = time.monotonic() - started
    return result


def is_build(test: Test) -> bool:
    return test.title.startswith('build/')


class Scheduler:
    """Only the thread that calls run() changes the lists."""

    def __init__(self, tests: list[Test],
                 expected: dict[str, Duration]) -> None:
        self.expected = expected
        self.waiting = sorted(tests, key=self.rank)
        self.running: list[Test] = []
        self.results: list[Result] = []
        self.total = len(tests)
        self.unbuilt = {test.title for test in tests if is_build(test)}
        self.finished: queue.Queue[tuple[Test, Result]] = queue.Queue()
        self.real_time_ended = threading.Event()
        # Low priority would stall the quick tier on a machine with other work,
        # and its tests are written to pass on busy cores.
        self.has_priorities = any(test.tier != QUICK for test in tests)

    def rank(self, test: Test) -> tuple[bool, float]:
        """Builds come first, in their given order."""
        if is_build(test):
            return False, 0
        usual = self.expected.get(test.title, UNKNOWN)
        return True, -(usual.seconds if test.real_time else usual.cpu_seconds)

    def load(self, test: Test) -> float:
        if test.cores or not test.real_time:
            return min(test.cores or 1, CORES)
        usual = self.expected.get(test.title, UNKNOWN)
        share = usual.cpu_seconds / max(usual.seconds, 0.1)
        return min(max(share, CORES_LEAST), CORES)

    def is_ready(self, test: Test) -> bool:
        locked = test.lock and any(other.lock == test.lock
                                   for other in self.running)
        return not locked and self.unbuilt.isdisjoint(
            map(builds.step_of, test.targets))

    def start_what_fits(self, real_time: bool) -> None:
        free = CORES - sum(self.load(test) for test in self.running
                           if test.real_time == real_time)
        for test in list(self.waiting):
            if test.real_time != real_time or not self.is_ready(test):
                continue
            # Smaller tests may go first. A large one waits at worst for the
            # end of all others.
            if self.load(test) <= free:
                free -= self.load(test)
                self.waiting.remove(test)
                self.running.append(test)
                threading.Thread(target=self.work,
                                 args=[test, self.niceness(test)]).start()

    def niceness(self, test: Test) -> int:
        if test.real_time or not self.has_priorities:
            return 0
        if is_build(test):
            # Tests wait for a build, so it gives way less, and not at all
            # before the long tests with servers can begin.
            serving = ('build/release' not in self.unbuilt
                       and any(other.real_time for other in self.running))
            return 8 if serving else 0
        return 0 if self.real_time_ended.is_set() else 19

    def work(self, test: Test, niceness: int) -> None:
        # Linux priorities belong to threads, and child processes inherit them.
        os.nice(niceness)
        starves = niceness > 0 and not is_build(test)
        try:
            result = run_test(test, self.real_time_ended if starves else None)
        except Exception as error:  # without a result, run() would never end
            result = Result(test.title, failed=[('main', repr(error))])
        self.finished.put((test, result))

    def wait_for_one(self) -> None:
        try:
            test, result = self.finished.get(timeout=PROGRESS_SECONDS)
        except queue.Empty:
            print('       running: ' + ', '.join(
                test.title for test in self.running), flush=True)
            return
        self.running.remove(test)
        self.results.append(result)
        report(result, '%3d/%d' % (len(self.results), self.total))
        self.unbuilt.discard(test.title)
        if is_build(test) and result.failed:
            print('       %d tests were not run' % len(self.waiting))
            self.waiting.clear()

    def run(self) -> bool:
        """Fills `results`. Returns False after Ctrl-C."""
        try:
            while self.waiting or self.running:
                if not any(test.real_time
                           for test in self.waiting + self.running):
                    self.real_time_ended.set()
                self.start_what_fits(real_time=True)
                self.start_what_fits(real_time=False)
                self.wait_for_one()
        except KeyboardInterrupt:
            commands.stop_all()
            return False
        return True
