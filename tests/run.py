#!/usr/bin/env python3
"""Builds and runs the tests. Prints a line for each test, the output of failed
ones, and at the end a summary on one screen with "N passed, N failed".

    tests/run.py [OPTION...] [NAME...]

Without a name it runs the quick tier (tests/tiers.py).

NAME is a test (raft_test, tidy), a kind (unit, tsan, script, fuzz, install,
check, sim, lmdb, web, sdk, cluster, sanitized, browser, example), kind/test, or
a pattern of these with *.

--all      runs all tests
--slow     leaves out the quick tier, for a run that follows it
--list     names the chosen tests, and runs none
--no-build uses the programs as they are
--rewrite  saves the output of script tests as their expected output
--debug    runs cluster tests with the debug programs
--full     repeats browser scenarios as often as their figures need it, and runs
           all seeds of the simulator's scenarios

The numbers count single cases: a function of a unit test, a file of a script
test, a line of a cluster test."""
import argparse
import concurrent.futures
import fnmatch
import glob
import os
import re
import signal
import subprocess
import sys
import threading
import time

import api_checks
import checks
import directions
import mutants
import python_checks
import sdk_checks
import summary
import symbols
import tiers
from checks import catalog
from commands import RUNNING, THREAD, command, kill_group

ROOT = catalog.ROOT
WORKERS = max(2, os.cpu_count() or 2)

# Additional targets of tests in tests/sim/.
SIM_TARGETS = {
    'builds_test.py': ['bin', 'build/clang-O0/sim/baton-sim'],
    'command_test.py': ['bin', 'build/release/sim/baton-sim-lmdb'],
    'steady_test.py': ['bin', 'build/release/sim/baton-sim-unsteady']}


class Result:
    """The result of a test: the number of passed cases, and (name, why) of
    the failed ones."""

    def __init__(self):
        self.passed = 0
        self.skipped = []
        self.failed = []
        self.output = ''
        self.seconds = 0.0
        self.test = ''

    def fail(self, name, why):
        self.failed.append((name, why))


class Test:
    """`run` returns a Result. SCons builds `targets` first."""

    def __init__(self, kind, name, run, targets=()):
        self.kind = kind
        self.name = name
        self.title = kind + '/' + name
        self.run = run
        self.targets = list(targets)

    def matches(self, pattern):
        short = re.sub(r'_(test|script|fuzz)$', '', self.name)
        names = (self.kind, self.name, short, self.title,
                 self.kind + '/' + short)
        return any(fnmatch.fnmatchcase(name, pattern) for name in names)


def how_it_ended(code, seconds):
    if code is None:
        return 'did not end within %d seconds' % seconds
    if code < 0:
        return 'killed by %s' % signal.Signals(-code).name
    return 'exit code %d' % code


def how_it_ended_and_why(code, seconds, output):
    return '%s: %s' % (how_it_ended(code, seconds), summary.clue(output))


def cmocka_cases(output, code, seconds, result):
    """Counts the cases from cmocka's progress lines, because after a crash
    there is no summary."""
    order, said = [], {}
    for line in output.splitlines():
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
            result.fail(name, how_it_ended_and_why(code, seconds, output)
                        if mark == 'did not end'
                        else ' '.join(said.get(name, ['failed'])))
    if not order:
        result.fail('main', 'ran no test: ' + how_it_ended(code, seconds))
    elif code != 0 and not result.failed:
        # For example a leak, which is only found at the end.
        result.fail('main', how_it_ended_and_why(code, seconds, output))


def unit(variant, name, seconds):
    path = 'build/%s/tests/unit/%s' % (variant, name)

    def run(_options):
        result = Result()
        code, result.output = command([path], seconds)
        cmocka_cases(result.output, code, seconds, result)
        return result
    return Test('unit' if variant == 'debug' else variant,
                os.path.basename(name), run, [path])


def script(name):
    path = 'build/debug/tests/script/' + name

    def run(options):
        result = Result()
        files = catalog.script_files(name)
        if not files:
            result.fail('files', 'there is no case for it')
        for file in files:
            arguments = [path] + (['--rewrite'] if options.rewrite else [])
            code, output = command(arguments + [file], 60)
            if code == 0:
                result.passed += 1
            else:
                result.fail(file, how_it_ended_and_why(code, 60, output))
                result.output += output
        return result
    return Test('script', name, run, [path])


def fuzz(name):
    path = 'build/debug/tests/fuzz/' + name
    folder = os.path.join('tests/fuzz/corpus', name[:-len('_fuzz')])

    def run(_options):
        result = Result()
        full = os.path.join(ROOT, folder)
        names = sorted(os.listdir(full)) if os.path.isdir(full) else []
        if not names:
            result.fail('corpus', folder + '/ has no input')
            return result
        code, result.output = command(
            [path] + [os.path.join(folder, entry) for entry in names], 120)
        if code == 0:
            result.passed = 1
        else:
            result.fail('replay', how_it_ended_and_why(
                code, 120, result.output))
        return result
    return Test('fuzz', name, run, [path])


def without_passed(output):
    """Removes the passed subtests from TAP output, so that the failed ones
    are easy to find."""
    def keep(found):
        return found.group(0) if found.group(2) else ''
    return re.sub(
        r'^( *)(not )?ok \d+ - .*\n(?:\1  ---\n(?:.*\n)*?\1  \.\.\.\n)?'
        r'| *# Subtest: .*\n', keep, output, flags=re.MULTILINE)


def lines_test(kind, name, arguments, seconds, targets, env=None):
    """A test that prints `ok NAME`, `not ok NAME: why` or `skip NAME: why`."""
    def run(options):
        result = Result()
        code, result.output = command(
            arguments, seconds, env(options) if env else None)
        errors = summary.tap_errors(result.output)
        for line in result.output.splitlines():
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
        if code is None or code < 0 or (code != 0 and not result.failed):
            result.fail('main', how_it_ended_and_why(
                code, seconds, result.output))
        elif not (result.passed or result.failed or result.skipped):
            result.fail('main', 'ran no test')
        return result
    return Test(kind, name, run, targets)


# Tests with real processes mostly wait, so four run at once, each with its own
# ports (tests/cluster/lab.py). These need the cores, or measure waits.
ALONE = ('faults_run_test', 'growth_test', 'heal_test', 'overview_test',
         'peers_test', 'drill_test', 'upgrade_test', 'dev_test', 'tour_test',
         'causes_test', 'sdk_test')
# These always run the programs that have the sanitizers.
SANITIZED = ('wrong_files_test',)
LANES = 4
LANE = threading.local()


def cluster(path, kind='cluster'):
    """A test with real processes."""
    sanitized = (kind == 'sanitized'
                 or os.path.basename(path)[:-len('.py')] in SANITIZED)

    def env(options):
        folder = ('build/debug/bin' if options.debug or sanitized
                  else 'build/bin')
        return {'BATON_BIN': os.path.join(ROOT, folder),
                'TEST_LANE': str(getattr(LANE, 'number', 0)),
                'TEST_LANES': str(LANES)}
    return lines_test(kind, os.path.basename(path)[:-len('.py')],
                      [sys.executable, path],
                      1800 if path.endswith('/sdk_test.py') else 900,
                      ['bin-debug' if '--debug' in sys.argv or sanitized
                       else 'bin']
                      + (['faults'] if 'faults' in path else [])
                      + (['bench'] if 'growth' in path else [])
                      + (['bench'] if 'peers' in path else [])
                      + (['stage'] if 'older_program' in path else []), env)


def check(name, function, targets=()):
    """A function of checks.py, which returns the problems as text."""
    def run(_options):
        result = Result()
        result.output = function()
        if result.output:
            result.fail(name, result.output.splitlines()[0])
        else:
            result.passed = 1
        return result
    return Test('check', name, run, targets)


def swarm(kind, name, program, target, first, last):
    """Runs these seeds in a simulator. Each must pass."""
    def run(_options):
        result = Result()
        code, output = command(
            [os.path.join(ROOT, program), 'swarm', '--seeds',
             '%d..%d' % (first, last), '--jobs', str(WORKERS)], 600)
        result.output = output
        if code == 0:
            result.passed = 1
        else:
            result.fail('%d..%d' % (first, last),
                        how_it_ended_and_why(code, 600, output))
        return result
    return Test(kind, name, run, [target])


# For a scenario that must hold in each of its seeds.
SCENARIO_SEEDS_FEW = 5


def scenario_seeds(path):
    """Returns options for a few of the scenario's seeds. A scenario with
    expectations about all seeds together needs all of them."""
    with open(path, encoding='utf-8') as file:
        text = file.read()
    first, last = map(int, re.search(
        r'^seeds (\d+)\.\.(\d+)', text, re.M).groups())
    if re.search(r'^[^#]* in (half|one)\b', text, re.M):
        return []
    return ['--seeds', '%d..%d' % (first, min(
        last, first + SCENARIO_SEEDS_FEW - 1))]


def scenarios():
    """Runs each shipped scenario. --full runs all of its seeds."""
    def run(options):
        result = Result()
        program = os.path.join(ROOT, 'build/bin/baton-sim')
        for path in sorted(glob.glob(os.path.join(ROOT, 'sim/scenarios/*.scn'))):
            name = os.path.basename(path)[:-len('.scn')]
            code, output = command(
                [program, 'run', name, '--jobs', str(WORKERS)]
                + ([] if options.full else scenario_seeds(path)), 300)
            if code == 0:
                result.passed += 1
            else:
                result.output += output
                result.fail(name, how_it_ended_and_why(code, 300, output))
        return result
    return Test('sim', 'scenarios', run, ['bin'])


def built_programs(_options: argparse.Namespace) -> dict[str, str]:
    """With this variable, ./dev doesn't run SCons again."""
    return {'BATON_BIN': os.path.join(ROOT, 'build/bin')}


def all_tests():
    """Returns three groups: tests that run in parallel; tests without
    deadlines, which use all cores at the lowest priority; and real servers,
    whose deadlines need the machine after the first group."""
    # The longest starts first, so that it doesn't run alone at the end.
    beside = [
        lines_test('check', 'cost', [sys.executable, 'tests/cost_test.py'],
                   300, ['build/release/tests/bench/turn_bench'])]
    beside += [unit('debug', name, 300) for name in catalog.unit()]
    beside += [unit('tsan', name, 300) for name in catalog.tsan()]
    beside += [script(name) for name in catalog.script()]
    beside += [fuzz(name) for name in catalog.fuzz()]
    beside += [
        lines_test('check', 'tidy', [sys.executable, 'tests/tidy.py'], 60, []),
        lines_test('check', 'snippets',
                   ['node', 'tests/browser/snippets/check.mjs'], 60, []),
        lines_test('check', 'run', [sys.executable, 'tests/run_test.py'],
                   60, []),
        lines_test('check', 'needs', [sys.executable, 'tests/needs_test.py'],
                   900, []),
        lines_test('check', 'warned', [sys.executable, 'tests/warned_test.py'],
                   300, []),
        lines_test('check', 'names', [sys.executable, 'tests/names_test.py'],
                   120, []),
        check('pure', checks.pure, ['build/release/pure']),
        check('directions', directions.check, ['bin-debug']),
        check('header-filter', checks.header_filter),
        check('upgrades', checks.upgrade_table),
        check('format', checks.clang_format),
        check('python', lambda: python_checks.check(checks.tidy.tree())),
        check('api-manual', api_checks.manual),
        check('api-types', api_checks.types),
        check('sdk', sdk_checks.check),
        check('shellcheck', checks.shellcheck),
        check('mutants', mutants.check),
        lines_test('web', 'quick', ['bash', 'dev', 'web', '--test', '--quick'],
                   300, [])]
    if os.path.exists(os.path.join(ROOT, 'client/baton.h')):
        beside.append(check('exports', checks.exports, ['stage']))
        beside.append(check('symbols', symbols.check, ['stage']))
        beside.append(check('version', checks.release, ['stage']))
        beside.append(check('settings', checks.settings, ['bin-debug']))
        beside.append(lines_test(
            'install', 'packages_test',
            [sys.executable, 'tests/deploy/packages_test.py'], 600, ['deb']))
        for name in catalog.examples():
            beside.append(Test('install', name, example(name), ['stage']))
    wide = [test for test in beside if test.title in tiers.PATIENT]
    wide.append(check('clang-tidy', lambda: checks.clang_tidy(WORKERS),
                      ['compile_commands.json', 'build/debug/proto']))
    beside = [test for test in beside if test.title not in tiers.PATIENT]
    if os.path.exists(os.path.join(ROOT, 'sim/baton_sim_main.c')):
        debug = 'build/debug/sim/baton-sim'
        # These programs use the real store, which is slower.
        lmdb = 'build/%s/sim/baton-sim-lmdb'
        # The longest starts first, so that it doesn't run alone at the end.
        wide.insert(0, swarm('lmdb', 'debug', lmdb % 'debug', lmdb % 'debug',
                             51, 60))
        wide += [
            swarm('sim', 'few', 'build/bin/baton-sim', 'bin', 1, 50),
            swarm('sim', 'bin', 'build/bin/baton-sim', 'bin', 51, 200),
            # Two opens are answered out of order, with a grant between them.
            swarm('sim', 'kept', 'build/bin/baton-sim', 'bin', 1539, 1539),
            # A dead client's requests are retransmitted after the healing.
            swarm('lmdb', 'late', lmdb % 'release', lmdb % 'release',
                  98871898969, 98871898969),
            # A restarted follower gets the answer to its last start's request.
            swarm('sim', 'ticket', 'build/bin/baton-sim', 'bin', 98881308825,
                  98881308825),
            # The last worker closes, and its states don't fit into shared data.
            swarm('sim', 'last', 'build/bin/baton-sim', 'bin', 98887265624,
                  98887265624),
            # A namespace fills up while a job runs.
            swarm('sim', 'full', 'build/bin/baton-sim', 'bin', 98857969052,
                  98857969052),
            # A command waits in a queue while commits are slow.
            swarm('sim', 'queued', 'build/bin/baton-sim', 'bin', 912008,
                  912008),
            # A watch is at a node without data when the others get a leader.
            swarm('sim', 'alone', 'build/bin/baton-sim', 'bin', 700134, 700134),
            # A node is added again, and votes in a term of its former life.
            swarm('sim', 'again', 'build/bin/baton-sim', 'bin', 700384, 700384),
            # A watch has the state of revision 0, and resumes over a Forget.
            swarm('sim', 'empty', 'build/bin/baton-sim', 'bin', 98714892291,
                  98714892291),
            # A command is repeated after its identity has lost the verb.
            swarm('sim', 'repeated', 'build/bin/baton-sim', 'bin', 98714892349,
                  98714892349),
            # A long catch-up comes from a disk with short reads.
            swarm('sim', 'split', 'build/bin/baton-sim', 'bin', 98756021432,
                  98756021432),
            # A namespace refuses a quota while it's being erased.
            swarm('sim', 'erasing', 'build/bin/baton-sim', 'bin', 98757586525,
                  98757586525),
            # A page repeats a refused message after its writer's mark is gone.
            swarm('sim', 'refused', 'build/bin/baton-sim', 'bin', 98757587504,
                  98757587504),
            # A follower drops entries with later stamps than its new leader's.
            swarm('sim', 'stamps', 'build/bin/baton-sim', 'bin', 98760432507,
                  98760432507),
            # A recovery ends a term that began with a left state.
            swarm('sim', 'left', 'build/bin/baton-sim', 'bin', 98816372153,
                  98816372153),
            # Extra pings come between the late ones of a slow link.
            swarm('sim', 'extra', 'build/bin/baton-sim', 'bin', 98837124225,
                  98837124225),
            # A device's hand-off lapses during a later one of its group.
            swarm('sim', 'both', 'build/bin/baton-sim', 'bin', 98837124685,
                  98837124685),
            # The preferred leader is too far away for a hand-over.
            swarm('sim', 'far', 'build/bin/baton-sim', 'bin', 98837124712,
                  98837124712),
            swarm('sim', 'debug-few', debug, debug, 201, 204),
            swarm('sim', 'debug', debug, debug, 205, 220),
            swarm('lmdb', 'release', lmdb % 'release', lmdb % 'release', 1, 50),
            # These encrypt the disks (sim/lmdb/keys.h).
            swarm('lmdb', 'keys', lmdb % 'release', lmdb % 'release', 751, 758),
            scenarios()]
        wide += [lines_test('sim', os.path.basename(path)[:-len('.py')],
                            [sys.executable, path], 300,
                            SIM_TARGETS.get(os.path.basename(path), ['bin']))
                 for path in sorted(glob.glob('tests/sim/*_test.py'))]
    # lines_test() can read Node's TAP lines.
    real = [lines_test('web', 'client',
                       ['bash', 'dev', 'web', '--test', '--slow'], 600, [])]
    real.append(lines_test(
        'sdk', 'socket.io', ['node', 'sdk/socket.io/test.mjs'], 600, ['bin'],
        built_programs))
    real += [cluster('tests/cluster/%s.py' % name)
             for name in catalog.cluster()]
    real += [cluster('tests/cluster/%s.py' % name, 'sanitized')
             for name in tiers.CLUSTER]
    real += [cluster('tests/dev_test.py'), cluster('tests/tour_test.py')]
    full = ['--full'] if '--full' in sys.argv else []
    real.append(lines_test('browser', 'scenarios',
                           ['bash', 'dev', 'browser'] + full,
                           7200 if full else 900, ['bin'], built_programs))
    real += [lines_test('browser', name,
                        ['bash', 'dev', 'browser', '--browser', name]
                        + (full or ['--few']), 7200 if full else 900, ['bin'],
                        built_programs)
             for name in ('firefox', 'webkit')]
    real.append(lines_test('browser', 'site',
                           ['node', '--test-reporter=tap', 'site/test.mjs'],
                           600, []))
    real.append(lines_test('browser', 'recipes', ['bash', 'dev', 'recipes'],
                           600, ['bin'], built_programs))
    return beside, wide, real + [apps(full)]


def apps(full):
    """The apps in examples/ are one test, because they share a cluster and a
    browser. example/NAME chooses among them."""
    each = [Test('example', path.split('/')[-2], None) for path
            in sorted(glob.glob(os.path.join(ROOT, 'examples/*/test.mjs')))]
    chosen = [app.name for app in each if any(map(app.matches, sys.argv[1:]))]
    test = lines_test('example', 'apps',
                      ['bash', 'dev', 'example', '--test'] + full + chosen,
                      900, ['bin'], built_programs)
    each.append(Test(test.kind, test.name, None))
    test.matches = lambda pattern: any(app.matches(pattern) for app in each)
    return test


def example(name):
    def run(_options):
        result = Result()
        for way in ('shared', 'static'):
            said = checks.example(name, way)
            result.output += said
            if said:
                result.fail(way, summary.clue(said))
            else:
                result.passed += 1
        return result
    return run


def build(tests):
    """Builds all targets of the tests and shows SCons' output. Returns that
    output if it failed."""
    targets = sorted({target for test in tests for target in test.targets})
    if not targets:
        return ''
    said = []
    with subprocess.Popen(
            ['scons', '-Q', '-k', '-j', str(WORKERS), 'werror=1'] + targets,
            cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True) as made:
        for line in made.stdout:
            said.append(line)
            if not line.rstrip().endswith('is up to date.'):
                print(line, end='', flush=True)
    return ''.join(said) if made.returncode != 0 else ''


def timed(test, options):
    started = time.monotonic()
    try:
        result = test.run(options)
    except OSError as error:
        result = Result()
        result.fail(test.name, str(error))
    result.seconds = time.monotonic() - started
    result.test = test.title
    return result


def report(result):
    good = not result.failed
    lines = ['%-6s %6.1f s  %s, %d passed%s%s' % (
        'ok' if good else 'not ok', result.seconds, result.test, result.passed,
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
    # A single write, because other threads report, too.
    sys.stdout.write('\n'.join(lines) + '\n')
    sys.stdout.flush()


def run_one(test, options):
    result = timed(test, options)
    report(result)
    return result


def run_real(tests, options):
    shared = [test for test in tests
              if test.kind in ('cluster', 'sanitized')
              and test.name not in ALONE]
    numbers = iter(range(LANES))
    pool = concurrent.futures.ThreadPoolExecutor(
        LANES, initializer=lambda: setattr(LANE, 'number', next(numbers)))
    try:
        results = list(pool.map(lambda test: run_one(test, options), shared))
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    return results + [run_one(test, options)
                      for test in tests if test not in shared]


def run_all(parts, options):
    """Tests without deadlines get the lowest priority, so that they only
    use idle cores."""
    beside, wide, real = parts
    others_ended = threading.Event()

    def give_way() -> None:
        # Linux priorities belong to threads, and child processes inherit them.
        os.nice(19)
        THREAD.others_ended = others_ended
    # One such test often leaves a core idle, so two run at once. But their time
    # limits assume all cores, and count from the end of the other tests. Only
    # with browsers is that end late enough.
    waits_long = any(test.kind == 'browser' for test in real)
    at_once = 2 if waits_long and not options.full else 1
    pools = [concurrent.futures.ThreadPoolExecutor(WORKERS),
             concurrent.futures.ThreadPoolExecutor(at_once,
                                                   initializer=give_way)]
    try:
        running = [pools[1].submit(run_one, test, options) for test in wide]
        first = [pools[0].submit(run_one, test, options) for test in beside]
        concurrent.futures.wait(first)
        running += first
        if options.full:
            others_ended.set()
            concurrent.futures.wait(running)  # load would distort figures
        results = run_real(real, options)
        others_ended.set()
        return results + [done.result() for done in running]
    except KeyboardInterrupt:
        for pool in pools:
            pool.shutdown(wait=False, cancel_futures=True)
        for pid in list(RUNNING):
            kill_group(pid)
        raise


def arguments():
    parser = argparse.ArgumentParser(
        usage=__doc__, add_help=True)
    for flag in ('--all', '--slow', '--no-build', '--rewrite', '--list',
                 '--debug', '--full'):
        parser.add_argument(flag, action='store_true')
    parser.add_argument('names', nargs='*')
    return parser.parse_args()


def is_chosen(test: Test, options: argparse.Namespace) -> bool:
    quick = tiers.is_quick(test.title)
    if options.slow and quick:
        return False
    if options.names:
        return any(test.matches(name) for name in options.names)
    return quick or options.all or options.slow or options.full


def main():
    options = arguments()
    parts = all_tests()
    for name in options.names:
        if not any(test.matches(name) for part in parts for test in part):
            print('there is no test %s; --all --list shows all' % name)
            return 2
    parts = [[test for test in part if is_chosen(test, options)]
             for part in parts]
    if options.list:
        for part in parts:
            for test in part:
                print(test.title)
        return 0
    if not options.no_build:
        said = build([test for part in parts for test in part])
        summary.keep(ROOT, 'build', said)
        if said:
            again = ' '.join(['./dev test'] + sys.argv[1:])
            print('\n'.join(summary.screenful([summary.Failure(
                'build', again, [('main', summary.clue(said))])])))
            print('0 passed, 1 failed')
            return 1
    try:
        results = run_all(parts, options)
    except KeyboardInterrupt:
        print('interrupted')
        return 130
    bad = [summary.Failure(result.test, './dev test ' + result.test,
                           result.failed)
           for result in results if result.failed]
    if bad:
        print('\n'.join(summary.screenful(bad)))
    print('%d passed, %d failed' % (
        sum(result.passed for result in results),
        sum(len(result.failed) for result in results)))
    return 1 if bad else 0


if __name__ == '__main__':
    # A shell starts background jobs with these signals ignored, but the
    # terminal tests need them.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGQUIT, signal.SIG_DFL)
    sys.exit(main())
