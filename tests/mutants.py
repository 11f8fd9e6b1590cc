#!/usr/bin/env python3
"""Plants known bugs, one at a time, and measures the CPU time that the
simulator needs to find each with new seeds. tests/mutation/patches.py describes
the patches in tests/mutants/. Each result begins with one of these words:

    ok      the swarm found the mutant
    slow    only the mutant's scenario or sweep found it
    open    not found so far, in a part of its time (with --minutes)
    waits   not found, and the patch says what the simulator lacks
    not ok  not found, not detected by the rules that it names, or not built

Exit code 1: a mutant is not ok, or the unchanged product fails a seed."""
import argparse
import collections
import concurrent.futures
import functools
import math
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

from commands import ROOT
from mutation import builds, patches, times
from mutation.cpu import Budget, Stopped
from mutation.judge import SWARM_SEEDS, Judge, Plan, Verdict
from mutation.patches import Broken, Mutant, all_mutants

# With --minutes, all mutants get each of these parts of their time in turn, so
# that a few slow mutants can't use up the budget.
ROUNDS = (1 / 16, 1 / 8, 1 / 4, 1 / 2, 1)


def check() -> str:
    """Returns the problems with the patches and their recorded times."""
    return patches.check() or ''.join(
        f'{os.path.relpath(times.PATH, ROOT)}: there is no mutant {name}\n'
        for name in times.read().keys() - {one.name for one in all_mutants()})


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog='./dev mutants', description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add('names', nargs='*', metavar='NAME',
        help='a mutant, or a prefix of names, such as 05 or h; default: all')
    add('--jobs', type=int, default=os.cpu_count() or 1, help='mutants at once')
    add('--seconds', type=float, default=60,
        help='CPU seconds for each search; default: 60')
    add('--seeds', type=int, default=0,
        help=f'seeds for each search; default: {SWARM_SEEDS}')
    add('--minutes', type=float, default=math.inf,
        help='CPU minutes for the whole run')
    add('--no-build', action='store_true',
        help=f'assume that {builds.STEPS} is up to date')
    add = parser.add_mutually_exclusive_group().add_argument
    add('--from', dest='first_seed', type=int, metavar='SEED',
        default=int(time.time()) % 100000000 * 1000,
        help='the first seed of the swarm, to repeat a run')
    add('--record', action='store_true', help='use fixed seeds, run all that '
        '--sample would run, and update tests/mutation/times.txt')
    add('--sample', action='store_true', help='for CI: test the named mutants '
        'with fixed seeds, or a CPU minute of mutants that the commit selects')
    options = parser.parse_args()
    if min(options.jobs, options.seconds, options.minutes) <= 0 \
            or min(options.seeds, options.first_seed) < 0:
        parser.error('the numbers must be positive')
    if options.record or options.sample:
        options.first_seed = 1
    return options


def chosen(options: argparse.Namespace) -> list[Mutant]:
    mutants = all_mutants()
    for name in options.names:
        if not any(mutant.name.startswith(name) for mutant in mutants):
            raise Broken('no mutant is called ' + name)
    if options.names:
        return [mutant for mutant in mutants
                if mutant.name.startswith(tuple(options.names))]
    if options.sample:
        commit = subprocess.run(['git', 'rev-parse', 'HEAD'], cwd=ROOT,
                                capture_output=True, text=True).stdout.strip()
        costs = times.eligible(times.read())
        print(f'{len(costs)} of {len(mutants)} mutants can be in a sample')
        return [patches.named(name) for name in times.sample(costs, commit)]
    if options.minutes < math.inf:
        # Otherwise short runs would never reach the last mutants.
        random.Random(options.first_seed).shuffle(mutants)
    return mutants


def in_parallel(decide: Callable[[Mutant], Verdict], mutants: list[Mutant],
                jobs: int) -> Iterator[tuple[Mutant, Verdict]]:
    """Yields the verdicts as they come, until the budget is used up."""
    pool = concurrent.futures.ThreadPoolExecutor(jobs)
    try:
        running = {pool.submit(decide, mutant): mutant for mutant in mutants}
        for done in concurrent.futures.as_completed(running):
            if not isinstance(done.exception(), Stopped):
                yield running[done], done.result()
    finally:
        pool.shutdown(cancel_futures=True)


def line_of(mutant: Mutant, verdict: Verdict) -> str:
    return f'{verdict.word} {mutant.name}: {verdict.text}'.removesuffix(': ')


def run_sample(judge: Judge, mutants: list[Mutant],
               options: argparse.Namespace) -> bool:
    passed = 0
    for mutant, verdict in in_parallel(judge.test, mutants, options.jobs):
        print(line_of(mutant, verdict), flush=True)
        if verdict.word == 'ok':
            passed += 1
        else:
            print('again: ./dev mutants --sample ' + mutant.name)
    # These don't fail the sample, whose result would then depend on the commit.
    print_findings(judge)
    return passed == len(mutants)


def run_search(judge: Judge, mutants: list[Mutant],
               options: argparse.Namespace) -> bool:
    print(f'Swarm seeds from {options.first_seed} on. Times are CPU seconds.',
          flush=True)
    verdicts: dict[Mutant, Verdict] = {}
    waiting = mutants
    for part in ROUNDS if options.minutes < math.inf else (1,):
        measure = functools.partial(judge.measure,
                                    seconds=part * options.seconds)
        for mutant, verdict in in_parallel(measure, waiting, options.jobs):
            if verdict != verdicts.get(mutant):
                print(line_of(mutant, verdict), flush=True)
            verdicts[mutant] = verdict
            if options.record:
                times.write(times.read() | {mutant.name: verdict.times})
            if verdict.final:
                judge.discard(mutant)
        waiting = sorted((one for one in verdicts if not verdicts[one].final),
                         key=lambda one: verdicts[one].word != 'open')
    print_exceptions(verdicts, options)
    print_findings(judge)
    counts = collections.Counter(
        verdicts[one].word if one in verdicts else 'not run' for one in mutants)
    print(f'{len(mutants)} mutants in {judge.budget.used:.0f} CPU seconds: '
          + ', '.join(f'{n} {word}' for word, n in counts.most_common()))
    return not counts['not ok'] and not judge.findings


def print_exceptions(verdicts: dict[Mutant, Verdict],
                     options: argparse.Namespace) -> None:
    seeds = '--record' if options.record else f'--from {options.first_seed}'
    print()
    for word in ('slow', 'open', 'waits'):
        names = sorted(one.name for one in verdicts
                       if verdicts[one].word == word)
        if names:
            print(f'{word}:', *names)
    for mutant, verdict in verdicts.items():
        if verdict.word == 'not ok':
            print(f'FAILED {"core " * mutant.core}mutant {mutant.name} '
                  f'({mutant.what}): {verdict.text.splitlines()[0]}\n'
                  f'again: ./dev mutants {seeds} {mutant.name}')


def print_findings(judge: Judge) -> None:
    for command, why in judge.findings.items():
        print(f'FAILED without a mutant: {why}\nagain: {command}')


def main() -> int:
    options = arguments()
    try:
        mutants = chosen(options)
    except Broken as why:
        print(why)
        return 1
    if not options.no_build and subprocess.call(
            ['scons', '-Q', '-j', str(options.jobs), builds.STEPS], cwd=ROOT):
        return 1
    budget = Budget(options.minutes * 60)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: budget.stop())
    plan = Plan(options.first_seed, options.seeds or SWARM_SEEDS,
                options.seconds, always_script=options.record)
    run = run_sample if options.sample else run_search
    with tempfile.TemporaryDirectory(prefix='mutants-',
                                     dir=os.path.join(ROOT, 'build')) as folder:
        passed = run(Judge(plan, folder, budget), mutants, options)
    return 1 if not passed else 130 if budget.seconds == 0 else 0


if __name__ == '__main__':
    sys.exit(main())
