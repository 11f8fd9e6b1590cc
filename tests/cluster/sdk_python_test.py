"""The library for Python in Debian's web servers, under gevent, and across
loops, forks and exits. The apps are in tests/sdk/python_apps/. Their TTL is
longer than any wait here, so no hand-over comes from an expiry."""
from __future__ import annotations

import contextlib
import http.client
import json
import os
import pathlib
import signal
import sys
from typing import Any, Callable

import ws
from gateway import SECRET, Gateway, backend_token
from lab import Lab, Process, equal, free_port, run, until

ROOT = pathlib.Path(__file__).resolve().parents[2]
APPS = ROOT / 'tests/sdk/python_apps'
# Only Debian's own Python has Debian's packages.
DEBIAN = '/usr/bin/python3'
PYTHON = os.environ.get('WORKER_PYTHON', sys.executable)
PATIENCE = 90


class Site:
    """A relay, and the group of the app that was started last."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.group = lab, ''
        self.cluster = lab.cluster(size=1)
        self.relay = Gateway(lab, self.cluster).start()

    def start(self, group: str, command: list[str], **env: str) -> Process:
        def end_children() -> None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)

        self.group = group
        process = self.lab.spawn(
            group, command, os.path.join(self.lab.folder, group + '.log'),
            dict(env, GROUP=group, BATON_RELAYS='http://' + self.relay.address,
                 BATON_BACKEND_TOKEN=ws.token(
                     SECRET, 'app', baton_scope='baton:backend baton:forget'),
                 PYTHONPATH='%s:%s' % (ROOT / 'sdk/python', APPS),
                 PYTHONDONTWRITEBYTECODE='1'), os.setpgrp)
        self.lab.undo.append(end_children)
        return process

    def program(self, *words: str) -> Process:
        python = [DEBIAN] if 'gevent' in words else [PYTHON, '-Wdefault']
        return self.start('-'.join(words),
                          [*python, str(APPS / 'programs.py'), *words])

    def leader(self) -> Any:
        return self.relay.ok('/v1/leader', user=self.group, value=True)

    def joined(self, n: int) -> None:
        until('%s has %d sessions' % (self.group, n), lambda: n == sum(
            device['tabs'] for device in self.relay.ok(
                '/v1/presence', user=self.group)['devices']), PATIENCE)

    def open(self, group: str, **more: Any) -> str:
        return self.relay.ok('/v1/sessions', op='open', user=group, id=group,
                             ttl_ms=300000, **more)['session']

    def grant(self, session: str, **more: Any) -> Any:
        def granted() -> Any:
            role = self.relay.ok('/v1/sessions', op='renew', session=session,
                                 **more)
            return role['leads'] and role
        return until('the successor leads', granted, PATIENCE)


def ends_well(process: Process) -> None:
    code, said = process.ended(PATIENCE), process.said()
    assert code == 0 and not any(
        word in said for word in ('Traceback', 'Warning', 'Task was')), said


def await_ready(process: Process) -> None:
    until('it is ready', lambda: 'ready' in process.said(), PATIENCE)


def check_server(site: Site, server: Process, port: int) -> None:
    """Its two workers hand over to each other, and then to another server."""
    def published(before: list[int]) -> Callable[[], Any]:
        return lambda: ((value := site.leader().get('value'))
                        and value['before'] == before and value['pid'])

    site.joined(2)
    first = until('a worker leads', published([]), PATIENCE)
    assert first != server.pid
    for _ in range(4):
        with contextlib.closing(http.client.HTTPConnection(
                '127.0.0.1', port, timeout=PATIENCE)) as browser:
            until('it listens', lambda: connects(browser), PATIENCE)
            browser.request('GET', '/')
            view = json.load(browser.getresponse())
        equal('is_leader', view['leads'], view['pid'] == first)
    successor = site.open(site.group)
    os.kill(first, signal.SIGTERM)
    second = until('the other has its state', published([first]), PATIENCE)
    # gunicorn replaces the worker, and a signal during its start can get lost.
    site.joined(2 if site.group == 'uvicorn' else 3)
    server.signal(signal.SIGTERM)
    equal('the state', site.grant(successor).get('state'), [first, second])
    server.ended(PATIENCE)
    assert 'sdk/python' not in server.said(), server.said()
    site.joined(1)


def connects(browser: http.client.HTTPConnection) -> bool:
    with contextlib.suppress(ConnectionRefusedError):
        browser.connect()
    return bool(browser.sock)


def gunicorn_with_django(lab: Lab) -> None:
    site = Site(lab)
    for kind, preloads in (('sync', False), ('gthread', True),
                           ('gevent', False), ('gevent', True)):
        port = free_port()
        command = [DEBIAN, '-m', 'gunicorn', '--workers=2', '-k', kind,
                   '--timeout=0', '--bind=127.0.0.1:%d' % port, 'django_site']
        server = (site.start(kind + '-preload', command + [
            '--preload', '--config=python:preload'], PRELOAD=kind)
            if preloads else site.start(kind, command))
        check_server(site, server, port)


def uvicorn(lab: Lab) -> None:
    site, port = Site(lab), free_port()
    check_server(site, site.start('uvicorn', [
        DEBIAN, '-m', 'uvicorn', '--workers=2', '--port=%d' % port,
        '--host=127.0.0.1', '--ws=none', 'asgi_site:application']), port)


def programs_check_themselves(lab: Lab) -> None:
    site = Site(lab)
    for words in ('mistakes', 'values', 'callbacks', 'the_end_of_a_loop',
                  'a_forked_elector', 'a_forked_elector gevent',
                  'a_signal_in_the_loop gevent', 'a_loop_for_each_task',
                  'time_zones'):
        ends_well(site.program(*words.split()))


def requests_that_fail(lab: Lab) -> None:
    site = Site(lab)
    for name in ('a_slow_begin', 'a_limit_in_an_outage', 'last_states'):
        ends_well(site.program(name))


def check_rules(lab: Lab, app: str, *cases: str, gevent: bool = False) -> None:
    python = [DEBIAN, '-m', 'gevent.monkey'] if gevent else [PYTHON, '-Wd']
    ends_well(Site(lab).start('rules', [*python, str(APPS / app), *cases],
                              OTHER_TOKEN=backend_token(ns='other')))


def locks_and_jobs(lab: Lab) -> None:
    check_rules(lab, 'locks_and_jobs.py')


def locks_under_gevent(lab: Lab) -> None:
    check_rules(lab, 'locks_and_jobs.py', 'Finalizers', 'Locks', gevent=True)


def shared_reads(lab: Lab) -> None:
    check_rules(lab, 'reads.py')


def shared_reads_under_gevent(lab: Lab) -> None:
    check_rules(lab, 'reads.py', 'Threads', gevent=True)


def an_exit_finishes_only_complete_jobs(lab: Lab) -> None:
    site = Site(lab)
    ends_well(site.program('jobs_at_an_exit'))
    equal('outcomes', {job['job']: job['runs'][0]['outcome'] for job
                       in site.relay.ok('/v1/jobs', op='list')['jobs']},
          {'cut-short': 'failed', 'complete': 'finished'})
    ends_well(site.program('exits_in_a_job'))


def an_exit_hands_over(lab: Lab) -> None:
    site, state = Site(lab), ['still mine', True]
    for words in ('daemons', 'daemons gevent'):
        await_ready(process := site.program(*words.split()))
        site.joined(2)
        successor = site.open(site.group)
        worker = site.open(site.group + '-parts', partitions=1)
        process.signal(signal.SIGTERM)
        ends_well(process)
        equal('the state', site.grant(successor).get('state'), state)
        site.joined(1)
        (part,) = site.grant(worker, partition=0)['partitions']
        equal("the partition's", part.get('state'), state)
        (job,) = site.relay.ok('/v1/jobs', op='list',
                               job=site.group + '-job')['jobs']
        equal('its runs', [one['outcome'] for one in job['runs']], ['failed'])


def work_that_goes_on_keeps_its_right(lab: Lab) -> None:
    site = Site(lab)
    ends_well(process := site.program('deaf_work'))
    assert 'is not handed over after 2 s' in process.said(), process.said()
    assert site.leader()['holder']


def a_child_hides_no_dead_waiter(lab: Lab) -> None:
    site = Site(lab)
    for words in ('a_waiter_with_a_child', 'a_waiter_with_a_child-gevent'):
        site.grant(site.open(words))
        await_ready(process := site.program(*words.split('-')))
        until('its renewal waits', lambda: site.relay.metric(
            'backend_renewals_waiting'), PATIENCE)
        process.kill()
        site.joined(1)


if __name__ == '__main__':
    run([gunicorn_with_django, uvicorn, programs_check_themselves,
         an_exit_hands_over, work_that_goes_on_keeps_its_right,
         requests_that_fail, an_exit_finishes_only_complete_jobs,
         a_child_hides_no_dead_waiter, locks_and_jobs, locks_under_gevent,
         shared_reads, shared_reads_under_gevent])
