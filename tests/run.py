#!/usr/bin/env python3
"""Builds and runs the tests. Prints a line for each test, the output of failed
ones, the slowest tests, and a summary on one screen with "N passed, N failed".

    tests/run.py [OPTION...] [NAME...]

Without a name it runs the quick tier. tests/suite.py is the table of all tests.

NAME is a test (raft_test, tidy), a kind (unit, script, fuzz, asan, tsan,
check, install, sim, scenario, lmdb, web, sdk, smoke, cluster, sanitized,
browser, example), kind/test, or a pattern of these with *.

--all      runs the quick tier and the full tier
--slow     leaves out the quick tier, for a run that follows it
--ci       is like --slow, but runs only one group of tests/rotation.py, and
           clang-tidy only on recent changes
--soak     runs the soak tier, which is part of ./dev soak
--list     names the chosen tests, and runs none
--needs    names the things that ./dev must install for them
--no-build uses the programs as they are
--rewrite  saves the output of script tests as their expected output
--record   saves the durations in tests/durations.txt, for the scheduler
--debug    runs cluster tests with the debug programs
--coverage runs the programs that count their lines, for ./dev coverage
--full     repeats browser scenarios as often as their figures need it, and runs
           all seeds of the simulator's scenarios

The numbers count single cases: a function of a unit test, a file of a script
test, a line of a cluster test."""
import argparse
import signal
import sys
import time

import builds
import durations
import rotation
import suite
import summary
from checks import version
from rows import FULL, QUICK, SOAK, Test
from scheduler import Scheduler


def arguments(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(usage=__doc__)
    for flag in ('--all', '--slow', '--ci', '--soak', '--list', '--needs',
                 '--no-build', '--rewrite', '--record', '--debug', '--coverage',
                 '--full'):
        parser.add_argument(flag, action='store_true')
    parser.add_argument('names', nargs='*')
    options = parser.parse_intermixed_args(words)
    options.slow |= options.ci
    options.resting = (rotation.resting(version.commit_time())
                       if options.ci and not options.names else [])
    return options


def choose(tests: list[Test], options: argparse.Namespace) -> list[Test]:
    tiers = {SOAK} if options.soak else set() if options.slow else {QUICK}
    if options.all or options.slow or options.full:
        tiers |= {FULL} if options.slow else {QUICK, FULL}
    if options.coverage:
        tests = [test for test in tests
                 if any('coverage' in target for target in test.targets)]
    if not options.names:
        return rotation.without([test for test in tests if test.tier in tiers],
                                options.resting)
    # A kind or a pattern reaches the soak tier only with --soak.
    return [test for test in tests
            if any(test.matches(name) for name in options.names)
            and (test.tier in tiers | {FULL} or test.title in options.names
                 or test.title.split('/')[1] in options.names
                 and test.tier == SOAK)]


def again(title: str) -> str:
    """Returns the command that repeats a test or a step of the build."""
    words = sys.argv[1:] if title.startswith('build/') else [title]
    return ' '.join(['./dev test', *words])


def main() -> int:
    options = arguments(sys.argv[1:])
    tests = choose(suite.all_tests(options), options)
    for name in options.names:
        if not any(test.matches(name) for test in tests):
            print('there is no test %s; --all --soak --list shows all' % name)
            return 2
    if options.needs:
        needs = {need for test in tests for need in test.needs}
        print('\n'.join(sorted(needs)))
        return 0
    if options.list:
        print('\n'.join(test.title for test in tests))
        return 0
    started = time.monotonic()
    steps = [] if options.no_build else builds.steps_for(tests)
    scheduler = Scheduler(steps + tests, durations.expected())
    complete = scheduler.run()
    results = scheduler.results
    durations.record(results, suite.all_tests(options), options.record)
    print('\n'.join(durations.slowest(results, time.monotonic() - started)))
    if options.resting:
        print('Not run, because it is not their turn: '
              + ', '.join(options.resting))
    bad = [summary.Failure(result.test, again(result.test), result.failed)
           for result in results if result.failed]
    if bad:
        print('\n'.join(summary.screenful(bad)))
    print('%s%d passed, %d failed' % (
        '' if complete else 'interrupted: ',
        sum(result.passed for result in results),
        sum(len(result.failed) for result in results)))
    return 130 if not complete else 1 if bad else 0


if __name__ == '__main__':
    # A shell starts background jobs with these signals ignored, but the
    # terminal tests need them.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGQUIT, signal.SIG_DFL)
    # Under nohup, a handler keeps the runner alive, and the tests don't inherit
    # the ignored signal.
    if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:
        signal.signal(signal.SIGHUP, lambda *_: None)
    sys.exit(main())
