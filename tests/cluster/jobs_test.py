"""Jobs that run once for each key: /v1/jobs, `baton once` and `baton jobs`."""
import json
import signal
import time
from typing import Any

from commands import Commands
from lab import Lab, equal, run, until
from openapi import DescribedGateway

DAY_MS = 86400000


class Jobs:
    """A backend that calls /v1/jobs."""

    def __init__(self, lab: Lab) -> None:
        self.cluster = lab.cluster(1)
        self.relay = DescribedGateway(
            lab, self.cluster, backend_requests_per_second=0).start()

    def lock(self, job: str) -> Any:
        return self.relay.ok('/v1/sessions', op='open', user=job, ttl_ms=300000)

    def ask(self, op: str, **fields: Any) -> Any:
        return self.relay.ok('/v1/jobs', op=op, **fields)

    def refusal(self, op: str, **fields: Any) -> str:
        status, answer = self.relay.post('/v1/jobs', {'op': op, **fields})
        return '%d %s %s' % (status, answer['error'], answer['message'])

    def run(self, job: str, epoch: int, **fields: Any) -> None:
        begun = self.ask('begin', job=job, epoch=epoch, **fields)
        equal('status', begun['status'], 'begun')
        self.ask('finish', job=job, epoch=epoch, key=begun['key'])


def begin_reports_backoff_busy_and_warnings(lab: Lab) -> None:
    jobs = Jobs(lab)
    call = {'job': 'migrate', 'key': 'v42'}
    first = jobs.lock('migrate')
    jobs.ask('begin', epoch=first['epoch'], **call)
    jobs.ask('finish', epoch=first['epoch'], error='down', **call)
    jobs.relay.ok('/v1/sessions', op='close', session=first['session'])
    epoch = jobs.lock('migrate')['epoch']
    paused = jobs.ask('begin', epoch=epoch, backoff_ms=DAY_MS, **call)
    equal('status', paused['status'], 'due')
    assert 0 < paused['retry_ms'] <= DAY_MS, paused
    equal('a released library', jobs.ask('begin', **call),
          {'status': 'due', 'key': 'v42', 'attempt': 2})
    other = jobs.ask('begin', job='migrate', key='v42 ', epoch=epoch)
    equal('codes', [one['code'] for one in other['warnings']], ['key_spelling'])
    assert jobs.ask('begin', **call)['busy']


def runs_over_http(lab: Lab) -> None:
    jobs = Jobs(lab)
    now_ms = int(time.time()) * 1000
    call = {'job': 'bills', 'every_ms': DAY_MS, 'time_ms': now_ms,
            'utc_offset_ms': -DAY_MS}
    key = time.strftime('%F', time.gmtime((now_ms - DAY_MS) / 1000))
    equal('first', jobs.ask('begin', **call),
          {'status': 'due', 'key': key, 'attempt': 1})
    equal('nothing is written', jobs.ask('list', job='bills'), {'jobs': []})
    lost = jobs.lock('bills')
    jobs.ask('begin', epoch=lost['epoch'], device='a', **call)
    equal('meanwhile', jobs.ask('begin', **call)['status'], 'running')
    jobs.relay.ok('/v1/sessions', op='close', session=lost['session'])
    epoch = jobs.lock('bills')['epoch']
    jobs.ask('begin', epoch=epoch, device='b', **call)
    jobs.ask('finish', job='bills', key=key, epoch=epoch, error='é\n\0' * 999)
    (listed,) = jobs.ask('list')['jobs']
    equal('runs', [(one['device'], one['attempt'], one['outcome'])
                   for one in listed['runs']],
          [('b', 2, 'failed'), ('a', 1, 'lost')])
    for change, said in (({'epoch': lost['epoch']}, '409 STALE_EPOCH'),
                         ({'epoch': epoch}, '409 CONFLICT'),
                         ({'time_ms': now_ms + 999 * DAY_MS}, 'ahead'),
                         ({'time_ms': now_ms - 999 * DAY_MS}, 'behind'),
                         ({'time_ms': now_ms // 1000}, 'these are seconds'),
                         ({'time_ms': None}, 'needs key'),
                         ({'key': ''}, 'key:'), ({'epoch': 0}, 'epoch:'),
                         ({'attempts': 0}, 'attempts:'),
                         ({'utc_offset_ms': 0.5}, 'utc_offset_ms:')):
        found = jobs.refusal('begin', **{**call, **change})
        assert said in found, (change, found)


def records_and_the_alert_outlast_a_restart(lab: Lab) -> None:
    jobs = Jobs(lab)
    (node,) = jobs.cluster
    epoch = jobs.lock('many')['epoch']
    for key in range(280):  # enough for a page of the archive
        jobs.run('many', epoch, key=str(key), every_ms=1000)
    names = ['job-%d' % i for i in range(26)]  # more than a page of the list
    for name in names:
        jobs.run(name, jobs.lock(name)['epoch'], key='k', every_ms=DAY_MS)
    jobs.relay.ok('/v1/state', op='set', user='alice', key='k', value=1)
    node.kill()
    node.start()
    jobs.cluster.leader()
    until('the job is overdue', lambda: (
        'baton_job_overdue_seconds{baton_namespace="acme",baton_job="many"}'
        in node.get('/metrics')[2]))
    until('the relay has reconnected',
          lambda: jobs.relay.post('/v1/jobs', {'op': 'list'})[0] == 200)
    equal('list', [(one['job'], one['overdue'], len(one['runs']))
                   for one in jobs.ask('list')['jobs']],
          [('many', True, 16)] + [(name, False, 1) for name in names])
    equal('keys', [jobs.ask('begin', job='many', key=str(key))['status']
                   for key in (0, 255, 256, 279, 280)],
          ['finished'] * 4 + ['due'])
    assert 'overdue' in lab.plain(jobs.cluster, 'jobs', 'acme/many')[0]
    lab.baton(jobs.cluster, 'jobs', 'acme/many', '--retire')
    lab.baton(jobs.cluster, 'jobs', 'acme/many', code=2)
    equal('its keys', lab.baton(jobs.cluster, 'state', 'get', 'acme/many'), [])
    equal('others', [one['job'] for one in lab.baton(jobs.cluster, 'jobs',
                                                     'acme')], names)
    until('the alert ends',
          lambda: '\nbaton_jobs_overdue 0\n' in node.get('/metrics')[2])


def one_of_three_commands_runs(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    once = 'once jobs/a --every 3650d'
    three = [sh.start(once, 'note ran') for _ in range(3)]
    equal('codes', [one.ended() for one in three], [0] * 3)
    equal('a late one is silent',
          lab.plain(sh.cluster, *once.split(), '--', 'false'), ('', ''))
    # Behind another key, all three find theirs due, and wait.
    sh.start('once jobs/a --key other', 'note other; await other')
    sh.noted('other')
    equal('held', sh.start('once jobs/a --key k --wait 0', '').ended(), 75)
    three = [sh.start('once jobs/a --key k --skip', 'note k; await k')
             for _ in range(3)]
    sh.await_sessions('jobs/a', 4)
    sh.allow('other')
    until('two skip', lambda: sum(one.running() for one in three) == 1)
    sh.allow('k')
    equal('codes', [one.ended() for one in three], [0] * 3)
    equal('runs', sh.notes(), ['ran', 'other', 'k'])
    for zone in ('WEST12', 'EAST-12'):
        sh.start('once jobs/b --every 1d', 'note $BATON_JOB_KEY',
                 TZ=zone).ended()
    west, east = sh.notes()[3:]
    assert west < east, (west, east)
    for wrong in ([], ['--every', '1ms'], ['--key', ''],
                  ['--key', 'k', '--attempts', '101']):
        lab.baton(sh.cluster, 'once', 'jobs/a', *wrong, '--', 'true', code=1)


def a_waiting_command_takes_over(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    once = 'once jobs/a --key k --backoff 0 --attempts '
    tell = 'note $BATON_JOB_KEY $BATON_JOB_ATTEMPT $(cat "$BATON_STATE_FILE");'
    first = sh.start(once + '2 --ttl 12s', 'echo row > "$BATON_STATE_FILE"; '
                     'baton save; note saved; await never')
    sh.noted('saved')
    second = sh.start(once + '2',
                      tell + 'echo 2 >> "$BATON_STATE_FILE"; exit 7')
    sh.await_sessions('jobs/a', 2)
    first.kill()
    equal('second', second.ended(60), 7)
    equal('no attempt is left', sh.start(once + '2', tell).ended(), 4)
    equal('by hand', sh.start(once + '3', tell).ended(), 0)
    runs = lab.baton(sh.cluster, 'jobs', 'jobs/a')['runs']
    equal('outcomes', [(one['outcome'], one.get('error')) for one in runs],
          [('finished', None), ('failed', 'exit code 7'), ('lost', None)])
    sh.start('once jobs/a --key next', tell).ended()
    equal('runs', sh.notes(), ['saved', 'k 2 row', 'k 3 row 2', 'next 1'])
    lab.baton(sh.cluster, 'jobs', 'jobs/a', '--retire')
    sh.start(once + '1', tell).ended()
    equal('a retired job has no progress', sh.notes()[-1], 'k 1')
    equal('files left', list(sh.folder.glob('baton-elect-*')), [])


def a_json_file_is_json_for_the_libraries(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    text = ' [0.10, 12345678901234567890123]\n'
    (sh.folder / 'given').write_text(text)
    once = 'once jobs/a --key k --backoff 0'
    sh.start(once, 'cp given "$BATON_STATE_FILE"; baton save; false').ended()
    sh.start('elect jobs/a', 'cp "$BATON_STATE_FILE" stored').ended()
    equal('stored', json.loads((sh.folder / 'stored').read_text()),
          {'key': 'k', 'state': json.loads(text)})
    equal('the next attempt gets the same bytes',
          sh.start(once, 'cmp given "$BATON_STATE_FILE"').ended(), 0)


def an_end_is_recorded_late_or_reported(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    (node,) = sh.cluster
    patient, stopped = (
        sh.start(f'once jobs/{name} --key k --ttl 2m',
                 f'trap "" TERM; note {name}; await end') for name in 'ab')
    sh.noted('a')
    sh.noted('b')
    node.kill()
    sh.allow('end')

    def gives_up() -> bool:
        stopped.signal(signal.SIGTERM)
        return not stopped.running()
    until('a signal ends the retries', gives_up, 60)
    equal('unrecorded', stopped.ended(), 3)
    assert 'may run again' in stopped.said(), stopped.said()
    node.start()
    equal('recorded', patient.ended(60), 0)
    (ran,) = lab.baton(sh.cluster, 'jobs', 'jobs/a')['runs']
    equal('outcome', ran['outcome'], 'finished')


if __name__ == '__main__':
    run([begin_reports_backoff_busy_and_warnings,
         runs_over_http, records_and_the_alert_outlast_a_restart,
         one_of_three_commands_runs, a_waiting_command_takes_over,
         a_json_file_is_json_for_the_libraries,
         an_end_is_recorded_late_or_reported])
