"""Tests the table of tests, and the scheduler that runs it."""
import collections
import contextlib
import io
import os
import re
import sys
import threading
from pathlib import Path

import commands
import durations
import isolation
import results
import rotation
import run
import suite
import summary
from cases import Skip, must, run_in_folders
from rows import CORES, FULL, QUICK, Test
from scheduler import Scheduler

TABLE = suite.all_tests(run.arguments([]))


def chosen(*words):
    return [test.title for test in run.choose(TABLE, run.arguments(words))]


def shell(title, line, **more):
    return Test(title, QUICK, [['sh', '-ec', line]], results.read_exit_code,
                **{'seconds': 120, **more})


def scheduled(folder, tests, expected=None):
    summary.FOLDER = folder
    scheduler = Scheduler(tests, expected or {})
    with contextlib.redirect_stdout(io.StringIO()):
        scheduler.run()
    return {result.test: result for result in scheduler.results}


def each_test_is_in_one_tier(_):
    counts = collections.Counter(chosen() + chosen('--slow') + chosen('--soak'))
    must(len(counts) == len(TABLE) == counts.total(), counts.most_common(3))
    must(set(chosen('--all')) == set(chosen() + chosen('--slow')), '--all')


def ci_runs_each_test_within_its_rotation(_):
    full = run.choose(TABLE, run.arguments(['--slow']))
    days = [rotation.without(full, rotation.resting(day * rotation.DAY_SECONDS))
            for day in range(len(rotation.GROUPS))]
    must(set().union(*days) == set(full), 'a test never has its turn')
    must(all(len(day) < len(full) for day in days), 'a day runs everything')
    for pattern in sum(rotation.GROUPS, ()):
        must(rotation.without(full, [pattern]) != full, pattern)
    must(chosen('--ci') in [[test.title for test in tests]
                            for tests in (*days, full)], '--ci')
    must(not rotation.resting(None), 'without a commit, all tests run')


def names_choose_tests(_):
    must(chosen('hub_presence') == ['unit/hub_presence_test',
                                    'asan/hub_presence_test'], 'both variants')
    must(chosen('example/chat') == ['example/apps'], 'an alias')
    must(chosen('growth_test') == ['cluster/growth_test'], 'a soak test')
    must('cluster/growth_test' not in chosen('cluster'), 'a kind')


def the_table_names_what_exists(_):
    titles = {title for test in TABLE for title in (test.title, *test.aliases)}
    named = {'unit/' + name for name in suite.FULL_UNIT_TESTS} | {
        'cluster/' + name for name in [*suite.SMOKE_TESTS, *suite.CLUSTER]} | {
        'sim/' + name for name in suite.SIM_TARGETS}
    must(named <= titles, named - titles)
    scripts = ''.join(Path(suite.ROOT, path).read_text('utf-8')
                      for path in ['dev', *suite.files('dev.d/*.sh')])
    unknown = {need.split()[0] for test in TABLE for need in test.needs} - set(
        re.findall(r'^need_(\w+)\(\)', scripts, re.M))
    must(not unknown, unknown)


def the_quick_tier_builds_one_variant(_):
    quick = [test for test in TABLE if test.tier == QUICK]
    steps = [step.title for step in run.builds.steps_for(quick)]
    must(steps == ['build/plain', 'build/quick-library'], steps)


def tests_wait_for_their_build(folder):
    user = shell('x/user', f'test -e {folder}/made', targets=['bin-plain'])
    build = shell('build/plain', f'touch {folder}/made')
    ran = scheduled(folder, [user, build])
    must(ran['x/user'].passed == 1, ran)
    ran = scheduled(folder, [user, shell('build/plain', 'false')])
    must(list(ran) == ['build/plain'] and ran['build/plain'].failed, ran)


def light_tests_run_together(folder):
    """Neither can end before the other has opened the pipe."""
    os.mkfifo(folder + '/pipe')
    ran = scheduled(folder, [
        shell('x/writer', f'echo met >{folder}/pipe', real_time=True),
        shell('x/reader', f'cat {folder}/pipe', real_time=True)])
    must(ran['x/reader'].output == 'met\n', ran)


def heavy_tests_take_turns_and_the_longest_begins(folder):
    expected = {f'x/{n}': durations.Duration(n, 0) for n in range(1, 5)}
    for column in ({'cores': CORES}, {'lock': 'same'}):
        log = Path(folder, *column)
        scheduled(folder, [
            shell(f'x/{n}', f'exec >>{log}; printf {n}; du docs>&2; printf {n}',
                  real_time=True, **column) for n in range(1, 5)], expected)
        must(log.read_text() == '44332211', log.read_text())


def computation_gives_way(folder):
    tests = [shell('x/computes', 'nice'),
             shell('x/serves', f'cat {folder}/pipe; nice', real_time=True)]
    tests[0].commands.append(['sh', '-c', f': >{folder}/pipe'])
    tests[0].tier = FULL
    os.mkfifo(folder + '/pipe')
    ran = scheduled(folder, tests)
    must([int(ran[test.title].output) for test in tests] == [19, os.nice(0)],
         ran)


def every_test_ends_with_a_result(folder):
    ran = scheduled(folder, [
        shell('x/hangs', 'sleep 600', seconds=0),
        shell('x/leaves', 'setsid sleep 600 & exit 3'),
        Test('x/missing', QUICK, [['./no-such-program']]),
        Test('x/empty', QUICK, [])])
    for title, why in (('x/hangs', 'time limit'), ('x/leaves', 'exit code 3'),
                       ('x/missing', 'No such file'), ('x/empty', 'no case')):
        must(why in ran[title].failed[0][1], ran[title])


def a_starved_test_keeps_its_time(_):
    others_ended = threading.Event()
    must(commands.command(['ls', '-R', 'docs'], 0, {}, others_ended).code == 0,
         'the limit counted while other tests ran')
    others_ended.set()
    must(commands.command(['sleep', '600'], 0, {}, others_ended).code is None,
         'the limit never counted')


def real_time_tests_get_their_own_network(folder):
    if not isolation.own_network():
        raise Skip('this system allows no network namespaces')
    line = 'readlink /proc/self/ns/net; id -u; grep CapEff /proc/self/status'
    ran = scheduled(folder, [
        shell('x/own', line, real_time=True),
        shell('x/host', line, real_time=True, online=True)])
    own, host = (ran[title].output.split() for title in ('x/own', 'x/host'))
    must(own[0] != host[0] == os.readlink('/proc/self/ns/net'), (own, host))
    must(own[1:] == host[1:], (own, host))


if __name__ == '__main__':
    sys.exit(run_in_folders(
        each_test_is_in_one_tier, ci_runs_each_test_within_its_rotation,
        names_choose_tests,
        the_table_names_what_exists, the_quick_tier_builds_one_variant,
        tests_wait_for_their_build, light_tests_run_together,
        heavy_tests_take_turns_and_the_longest_begins, computation_gives_way,
        every_test_ends_with_a_result, a_starved_test_keeps_its_time,
        real_time_tests_get_their_own_network))
