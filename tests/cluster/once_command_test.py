"""`baton once` and `baton elect` never skip or cut off work silently."""
import os
import signal

from commands import Commands
from lab import Lab, Process, equal, run, until
from tenants import Tenants

USAGE, UNREACHABLE, FAILED, HELD, OVERRAN = 1, 3, 4, 75, 124
# Waits, in a child process, until the script itself has been reaped.
OUTLIVE = 'while kill -0 $$ 2>/dev/null; do sleep 0.05; done'


def outcomes(sh: Commands, job: str) -> list[str]:
    """Returns each run's error or outcome, the oldest first."""
    runs = sh.lab.baton(sh.cluster, 'jobs', job)['runs']
    return [one.get('error', one['outcome']) for one in reversed(runs)]


def ends(process: Process, code: int, *words: str) -> None:
    """Expects the exit code, and each of the words once. Without words, the
    process must be silent."""
    found = process.ended(60)
    said = process.said()
    equal(f'{process.name}: {said}', found, code)
    equal(said, [said.count(word) for word in words], [1] * len(words))
    assert words or not said, said


def says(process: Process, words: str) -> None:
    until(words, lambda: words in process.said(), 60)


def children_finish_under_the_lock(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    for i, form in enumerate(('once jobs/a k', 'once jobs/b --key k',
                              'elect jobs/c', 'elect jobs/d --slots 1',
                              'elect jobs/e --partitions 1')):
        ends(sh.start(form + ' --stop-timeout 1m', f'''({OUTLIVE}
            baton verify "$BATON_SCOPE" $BATON_EPOCH >/dev/null && note {i}
            ) &'''), 0)
    ends(sh.start('once jobs/f k', f'({OUTLIVE}; note default) &'), 0)
    equal('finished children', sh.notes(), [*'01234', 'default'])


def killed_children_are_reported(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    daemon = '''note $(setsid -f sh -c 'echo $$; exec sleep 600 >&-')'''
    by_default = sh.start('once jobs/a k', daemon)
    for form, code, words in (
            ('once jobs/b --key k', 0, ['KEY or @PERIOD']),
            ('elect jobs/c', 0, []), ('elect jobs/d --partitions 1', 0, [])):
        ends(sh.start(form + ' --stop-timeout 100ms', daemon), code,
             'left running', *words)
    # Neither a failure nor a signal waits for the whole timeout.
    ends(sh.start('elect jobs/c --stop-timeout 1h', daemon + '; exit 7'), 7,
         'left running')
    stopped = sh.start('once jobs/e k --stop-timeout 1h',
                       f'({OUTLIVE}; touch orphaned; await never) &')
    until('the script has exited', (sh.folder / 'orphaned').exists)
    stopped.signal(signal.SIGTERM)
    ends(stopped, FAILED, 'left running')
    ends(by_default, FAILED, 'sleep', 'this attempt has failed')
    equal('outcomes', outcomes(sh, 'jobs/a') + outcomes(sh, 'jobs/b'),
          ["the command's child processes were killed", 'finished'])
    equal('alive', [os.path.exists('/proc/' + pid) for pid in sh.notes()],
          [False] * 5)


def children_end_with_the_term(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    holder = sh.start('elect jobs/a --stop-timeout 1h', f'''
        ({OUTLIVE}; note $BATON_EPOCH; exec sleep 600) & echo $! > child''')
    (epoch,) = until('the script has exited', sh.notes)
    successor = sh.start('elect jobs/a', 'test ! -e /proc/$(cat child)')
    sh.await_sessions('jobs/a', 2)
    lab.baton(sh.cluster, 'resign', 'jobs/a', epoch)
    ends(successor, 0)
    ends(holder, 0, 'left running')


def an_interrupted_command_is_not_finished(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    (node,) = sh.cluster

    def start(job: str, more: str) -> Process:
        process = sh.start(f'once jobs/{job} {more}', f'''
            trap 'note {job} stops; exit 0' TERM; note {job}; await never''')
        sh.noted(job)
        return process

    signalled, released = start('a', 'k'), start('b', '--key k')
    for process in signalled, released:
        process.signal(signal.SIGTERM)
    ends(signalled, FAILED, 'interrupted')
    ends(released, 0, 'interrupted', 'KEY or @PERIOD')
    asked = start('c', 'k')
    successor = lab.session(sh.cluster, 'jobs/c', 'other', 'tab')
    lab.baton(sh.cluster, 'handoff', 'jobs/c', '--to', successor.id)
    ends(asked, FAILED, 'interrupted')
    cut_off = start('d', '@3650d')
    node.kill()
    sh.noted('d stops')
    node.start()
    ends(cut_off, FAILED, 'interrupted')
    failed = ['the command was interrupted']
    equal('outcomes', [outcomes(sh, 'jobs/' + job) for job in 'abcd'],
          [failed, ['finished'], failed, failed])
    equal('the next attempt', sh.start(
        'once jobs/a k --backoff 0', 'exit $BATON_JOB_ATTEMPT').ended(), 2)


def baton_says_why_it_stops_a_command(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    (node,) = sh.cluster

    def start(form: str, action: str = '-') -> Process:
        """Notes the pid of the guard."""
        known = len(sh.notes())
        process = sh.start(
            form, f"trap '{action}' TERM; note $PPID; await never")
        until('the command runs', lambda: len(sh.notes()) > known, 60)
        return process

    asked = start('once jobs/a k')
    successor = lab.session(sh.cluster, 'jobs/a', 'other', 'tab')
    lab.baton(sh.cluster, 'handoff', 'jobs/a', '--to', successor.id)
    ends(asked, 128 + signal.SIGTERM, 'because a hand-off')
    demoted = start('elect jobs/b', '')
    epoch = lab.baton(sh.cluster, 'leader', 'jobs/b')['epoch']
    lab.baton(sh.cluster, 'resign', 'jobs/b', epoch)
    ends(demoted, 128 + signal.SIGKILL, 'because the lock was lost')
    for form in 'once jobs/c k', 'elect jobs/d --partitions 1':
        unguarded = start(form)
        os.kill(int(sh.notes()[-1]), signal.SIGKILL)
        ends(unguarded, 128 + signal.SIGKILL, 'because its guard')
    killed = start('elect jobs/e')
    killed.signal(signal.SIGKILL)
    says(killed, 'because its baton process has ended')
    # The lease may be renewed again by the time that a command has stopped.
    slow = 'note stops; await restart; exit 143'
    cut_off = [start(form + ' --ttl 20s', slow) for form in (
        'once jobs/f k', 'elect jobs/g', 'elect jobs/h --partitions 1')]
    node.kill()
    until('all stop', lambda: sh.notes().count('stops') >= len(cut_off), 60)
    node.start()
    sh.allow('restart')
    for process in cut_off:
        says(process, "because the lease wasn't renewed in time")


def a_hung_command_is_stopped(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    hung = [sh.start(form + ' --max-run 1s --ttl 10m',
                     f'trap "{action}" TERM; await never')
            for form, action in (('once jobs/a k', ''),
                                 ('once jobs/b --key k', 'exit 0'),
                                 ('elect jobs/c', 'exit 0'),
                                 ('elect jobs/d --slots 1', ''))]
    for process in hung:
        ends(process, OVERRAN, '--max-run')
    for job in 'jobs/a', 'jobs/b':
        ends(sh.start(f'once {job} k --backoff 0 --max-run 7d', 'true'), 0)
        equal(job, outcomes(sh, job),
              ['exceeded the maximum run time', 'finished'])


def a_wait_outlasts_an_outage(lab: Lab) -> None:
    cluster = lab.cluster(1)
    (node,) = cluster
    node.kill()

    def start(form: str) -> Process:
        command = lab.command(cluster, [*form.split(), '--', 'sh', '-c',
                                        'exit 9'], timeout='1s')
        log = os.path.join(lab.folder, f'{len(lab.processes)}.log')
        process: Process = lab.spawn(form, command, log)
        return process

    patient = [start(form) for form in (
        'once jobs/a k', 'once jobs/b --key k --wait 1d',
        'elect jobs/c --wait 1d', 'elect jobs/d --slots 1 --wait 1d')]
    for process in patient[:2]:
        says(process, 'retrying for up to')
    for process in [start(form) for form in (
            'once jobs/e --key k', 'once jobs/e k --wait 0', 'elect jobs/e',
            'once jobs/e k --wait 1500ms', 'elect jobs/e --wait 1500ms')]:
        equal(process.name, process.ended(), UNREACHABLE)
    node.start()
    equal('codes', [process.ended(60) for process in patient], [9] * 4)


def a_rate_limit_is_retried(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    lab.baton(sh.cluster, 'quota', 'set', 'jobs', 'writes_per_second=1')
    # Together, they need longer than the 5 s of one call.
    forms = [f'elect jobs/lock-{i}' for i in range(7)]
    forms += ['once jobs/a k', 'once jobs/b --key k']
    for process in [sh.start(form, 'note ran') for form in forms]:
        equal(process.name, process.ended(120), 0)
    equal('runs', len(sh.notes()), len(forms))
    equal('outcomes', outcomes(sh, 'jobs/a') + outcomes(sh, 'jobs/b'),
          ['finished'] * 2)


def a_backoff_frees_the_lock_and_keeps_the_state(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    first = sh.start('once jobs/a k', '''note first; await fail
        echo 7 > "$BATON_STATE_FILE"; false''')
    sh.noted('first')
    slow = sh.start('once jobs/a k --backoff 1h', 'note too early')
    second = sh.start('once jobs/a k --backoff 1s',
                      'exit $(cat "$BATON_STATE_FILE")')
    sh.await_sessions('jobs/a', 3)
    sh.allow('fail')
    equal('codes', [first.ended(), second.ended()], [1, 7])
    says(slow, 'has failed before')
    sh.await_sessions('jobs/a', 0)
    ends(sh.start('once jobs/a other --wait 0', 'false'), 1)
    equal('the default pause outlasts --wait',
          sh.start('once jobs/a other --wait 0', 'exit 9').ended(60), 9)
    later, earlier = lab.baton(sh.cluster, 'jobs', 'jobs/a')['runs'][:2]
    assert later['began_ms'] >= earlier['began_ms'] + 5000, (earlier, later)
    slow.signal(signal.SIGTERM)
    equal('a signal ends the pause', slow.ended(), 128 + signal.SIGTERM)
    equal('runs', sh.notes(), ['first'])


def too_much_progress_is_refused_with_the_limit(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    save = '''head -c {} /dev/zero > "$BATON_STATE_FILE"
        baton save; code=$?; : > "$BATON_STATE_FILE"; exit $code'''
    ends(sh.start('once jobs/a fits', save.format(47 * 1024)), 0)
    ends(sh.start('once jobs/b k', save.format(50000)), 4, '47 KiB')


def a_busy_job_is_skipped(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    sh.start('elect jobs/a', 'note locked; await unlock')
    sh.noted('locked')
    slow = sh.start('once jobs/a slow', 'await end')
    sh.await_sessions('jobs/a', 2)
    queued = sh.start('once jobs/a next --skip-busy', 'false')
    sh.await_sessions('jobs/a', 3)
    sh.allow('unlock')
    ends(queued, 0, 'is skipped')
    ends(sh.start('once jobs/a next --skip-busy', 'false'), 0, 'is skipped')
    ends(sh.start('once jobs/a slow --skip-busy', 'false'), 0, 'elsewhere')
    sh.allow('end')
    ends(slow, 0)
    ends(sh.start('once jobs/a next --skip-busy', 'exit 9'), 9)


def a_named_zone_gives_the_date(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    # These zones are 25 hours apart, so their dates always differ.
    for zone in 'Pacific/Pago_Pago', 'Pacific/Kiritimati':
        equal(zone, sh.start(f'once jobs/a @1d --time-zone {zone}',
                             'note $BATON_JOB_KEY $TZ', TZ='OWN0').ended(), 0)
    west, east = sh.notes()
    assert west < east and west.endswith(' OWN0'), (west, east)
    ends(sh.start('once jobs/b @1d --time-zone UTC', 'true',
                  TZDIR=lab.folder), 0)


def mistaken_arguments_are_refused(lab: Lab) -> None:
    cluster = lab.cluster(1)
    mistakes = {
        'is missing': [[]],
        'is empty': [[''], ['', '@1d'], ['--key', '']],
        'expanded': [['$(VERSION)']],
        'looks like a period': [[key] for key in (
            '1d', '24H', '1h30m', '1.5h', '1w', '1 day', 'daily', '0 3 * * *')],
        'is a program': [['/usr/bin/env']],
        'too many': [['@1d', 'nice'], ['k', 'nice'], ['@1d', '@1h'],
                     ['--every', '1d', 'nice'], ['k', '--key', 'k']],
        'looks the same': [[' '], ['v42 '], ['\ufeffv42'], ['cafe\u0301']],
        'must be a duration': [['@'], ['@1M'], ['@daily'],
                               ['k', '--max-run', '0']],
        'unknown time zone': [['@1d', '--time-zone', zone] for zone in (
            '', 'Europe', 'Europe/Londn', 'zone.tab')]}
    for words, rows in mistakes.items():
        for row in rows:
            said = lab.baton(cluster, 'once', 'jobs/a', *row, '--', 'true',
                             code=USAGE)
            assert words in said, (row, said)
    lab.baton(cluster, 'once', 'jobs/a', '@1d', 'true', code=USAGE)
    lab.baton(cluster, 'elect', 'jobs/a', '--partitions', 1, '--max-run', '1m',
              '--', 'true', code=USAGE)
    equal('nothing is recorded', lab.baton(cluster, 'jobs', 'jobs'), [])
    for row in (['0'], ['1.2.3'], ['000123d'], ['d'], ['café/a b.csv'],
                ['/bin/echo'], ['2027-01', '@31d'], ['@1d '], ['--key', '1d']):
        equal(str(row), lab.plain(cluster, 'once', 'jobs/a', *row, '--',
                                  '/bin/echo', 'ran'), ('ran\n', ''))


def warnings_reach_cron_once(lab: Lab) -> None:
    cluster = lab.cluster(1)
    said = [lab.plain(cluster, 'once', 'jobs/a', '--key', key, '--', 'true')[1]
            for key in ('v42', 'v42 ')]
    equal(said[1], [text.count('the job jobs/a') for text in said], [0, 1])
    until('a fixed key is reported', lambda: 'key north:' in lab.plain(
        cluster, 'once', 'jobs/b', 'north', '@1s', '--', 'true')[1])


def a_nested_lock_is_reported(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    for outer, inner in (
            ('once jobs/a k', 'elect jobs/a'),
            ('elect jobs/a', 'elect jobs/b -- baton once jobs/a other'),
            ('elect jobs/a --role r', 'elect jobs/a --role r')):
        ends(sh.start(outer, f'baton {inner} --wait 0 -- true'), HELD, 'nested')
    for outer, inner in (('jobs/ab', 'jobs/a'), ('jobs/a', 'jobs/a --role r'),
                         ('jobs/a --slots 2', 'jobs/a --slots 2')):
        ends(sh.start('elect ' + outer, f'baton elect {inner} -- true'), 0)


def a_limited_wait_needs_no_read_access(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    tenants = Tenants(lab, sh.cluster)
    tenants.add('worker', {'jobs': ('register', 'lead')})
    lab.flags = ['--token-file', tenants.file('worker')]
    for i, more in enumerate(('', '--slots 1', '--role r')):
        lock = f'elect jobs/{i} {more} --wait '
        sh.start(lock + '0', f'note {i}; await never')
        sh.noted(str(i))
        for process in [sh.start(lock + wait, '') for wait in ('0', '200ms')]:
            ends(process, HELD, 'CONFLICT')


if __name__ == '__main__':
    run([children_finish_under_the_lock, killed_children_are_reported,
         children_end_with_the_term, an_interrupted_command_is_not_finished,
         baton_says_why_it_stops_a_command,
         a_hung_command_is_stopped, a_wait_outlasts_an_outage,
         a_rate_limit_is_retried, a_backoff_frees_the_lock_and_keeps_the_state,
         too_much_progress_is_refused_with_the_limit,
         a_busy_job_is_skipped, a_named_zone_gives_the_date,
         mistaken_arguments_are_refused, warnings_reach_cron_once,
         a_nested_lock_is_reported, a_limited_wait_needs_no_read_access])
