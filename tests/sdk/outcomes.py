"""Compares what each kind of call reports with its real effect.

The rule: success means that the work was done, and an error other than UNKNOWN
means that the call had no effect. Each function of CALLS makes one call under
a fault, and then looks for the effect without any fault."""
from __future__ import annotations

import contextlib
from typing import Any

from crew import EXPIRY_S, Crew, Lead, token, until
from faulty_replies import BRIEF, FaultyProxy, Plan
from lab import equal
from partitions import settle

# A term outlasts each fault. An abandoned session still expires in time.
TTL_MS = 12000
Record = dict[str, Any]


class Caller:
    """A worker with its own proxy and namespace. It makes one call at a time,
    so the proxy counts only the requests of that call."""

    def __init__(self, crew: Crew, language: str, namespace: str) -> None:
        self.crew, self.namespace = crew, namespace
        self.token = token(ns=namespace)
        self.proxy = FaultyProxy(crew.relay, self.set_quota)
        self.worker = crew.hire(language, self.proxy.url, bearer=self.token,
                                IMPATIENT='1', REPORTS='1')

    def set_quota(self, writes: object) -> None:
        self.crew.lab.baton(self.crew.cluster, 'quota', 'set', self.namespace,
                            'writes_per_second=%s' % writes, timeout='30s')


class Trial:
    """One call under one fault, in a group of its own."""

    def __init__(self, caller: Caller, name: str, plan: Plan) -> None:
        self.caller, self.worker, self.plan = caller, caller.worker, plan
        self.group = '%s-%s-%s-%d' % (self.worker.name, name,
                                      plan.fault.name.lower(), plan.n)

    def fault(self) -> contextlib.AbstractContextManager[None]:
        return self.caller.proxy.following(self.plan)

    def post(self, route: str, **body: object) -> Record:
        """Asks the relay directly."""
        code, answer = self.caller.crew.relay.post('/v1/' + route, body,
                                                   self.caller.token)
        assert code in (200, 404), (route, code, answer)
        return answer

    def ask(self, route: str, **body: object) -> Record:
        return self.post(route, user=self.group, **body)

    def error_of(self, order: int) -> Record | None:
        (result,) = until('the call returns', lambda: self.worker.records(
            'result', order), EXPIRY_S)
        return result.get('error')

    def call(self, name: str, *args: object,
             **options: object) -> Record | None:
        with self.fault():
            return self.error_of(self.worker.order(
                'call', name=name, args=[self.group, *args], options=options))

    def judge(self, error: Record | None, effects: int) -> None:
        if error is None:
            equal('effects of a successful call', effects, 1)
            return
        assert effects <= (error['status'] == 'UNKNOWN'), (
            'the call took effect %d times, but reports %r' % (effects, error))
        # On a slow machine, a call may time out, but it must have retried.
        assert self.plan.fault not in BRIEF or len(
            self.plan.requests) != self.plan.n, 'no retry: %r' % error

    def await_release(self, holder: Lead) -> None:
        if holder.has('begins'):
            until('the lock is free', lambda: not self.ask('leader')['epoch'],
                  EXPIRY_S)


def write(trial: Trial, **options: object) -> None:
    error = trial.call('set_state', 'a/b', 1, **options)
    found = trial.ask('state', op='versions', key='a/b')
    trial.judge(error, len(found.get('versions', [])))


def conditional_write(trial: Trial) -> None:
    write(trial, if_revision=0)


def delete(trial: Trial) -> None:
    trial.ask('state', op='set', key='a/b', value=1)
    error = trial.call('delete_state', 'a/b')
    trial.judge(error, 'value' not in trial.ask('state', op='get', key='a/b'))


def send(trial: Trial, **options: object) -> None:
    with contextlib.closing(trial.caller.crew.relay.device(
            trial.group, claims={'ns': trial.caller.namespace})) as device:
        def received() -> list[bytes]:
            return [frame.delivery.data for frame in device.heard
                    if frame.delivery is not None]
        device.grant('LEVEL_GROUP')
        device.knows('a leader', lambda: device.leader and device.leader.epoch)
        error = trial.call('send', 1, **options)
        trial.ask('send', data=2, **options)
        device.knows('a later message', lambda: b'2' in received())
        trial.judge(error, received().count(b'1'))


def direct_send(trial: Trial) -> None:
    send(trial, to='leader')


def save(trial: Trial) -> None:
    holder = trial.worker.lead(trial.group)
    holder.leads()
    with trial.fault():
        error = trial.error_of(trial.worker.order(
            'term', of=holder.n, name='save', value='half'))
    # The library's own close would pass the state on, even if it isn't saved.
    trial.post('sessions', op='close', session=next(
        one['session'] for one in trial.plan.requests
        if one.get('op') == 'save'))
    successor = trial.worker.lead(trial.group)
    inherited = successor.leads(EXPIRY_S).get('state')
    successor.end().ends()
    trial.judge(error, inherited == 'half')


def lock(trial: Trial) -> None:
    with trial.fault():
        holder = trial.worker.lead(trial.group, TTL_MS, safe=True, hold_ms=100)
        error = trial.error_of(holder.n)
    trial.judge(error, len(holder.has('begins')))
    trial.await_release(holder)


def try_lock(trial: Trial) -> None:
    with trial.fault():
        holder = trial.worker.lead(trial.group, TTL_MS, safe=True, hold_ms=1,
                                   wait_ms=0)
        error = trial.error_of(holder.n)
    assert not error or error['status'] != 'held', 'nobody else has the lock'
    trial.judge(error, len(holder.has('begins')))
    trial.await_release(holder)


def start_job(trial: Trial, **more: object) -> Lead:
    return trial.worker.once(trial.group, TTL_MS, safe=True, key='a',
                             hold_ms=1, backoff_ms=0, **more)


def once(trial: Trial) -> None:
    with trial.fault():
        first = start_job(trial)
        error = trial.error_of(first.n)
    trial.judge(error, len(first.has('begins')))
    if error and first.has('begins'):
        return  # it has reported that the job may run again
    second = start_job(trial)
    equal('a later call', trial.error_of(second.n), None)
    equal('runs', len(first.has('begins') + second.has('begins')), 1)


def failing_once(trial: Trial) -> None:
    with trial.fault():
        first = start_job(trial, fails=True)
        assert trial.error_of(first.n), 'failed work reports success'
    second = start_job(trial)
    equal('a later call', trial.error_of(second.n), None)
    equal('its runs', len(second.has('begins')), 1)


def elector(trial: Trial) -> None:
    """An elector has no caller to tell, so it must overcome every fault."""
    with trial.fault():
        holder = trial.worker.elect(trial.group, TTL_MS, value='here')
        holder.leads(EXPIRY_S)
        until('the value is published', lambda: trial.ask(
            'leader', value=True).get('value') == 'here', EXPIRY_S)
        equal('its end', trial.error_of(holder.end().n), None)
    equal('ends of its terms', len(holder.has('lost')),
          len(holder.has('begins')))
    trial.await_release(holder)


def partitions(trial: Trial) -> None:
    """A worker that stops passes its states on, or says that it couldn't."""
    reports_n = len(trial.worker.records('report'))
    with trial.fault():
        first = trial.worker.share(trial.group, 2, TTL_MS, state='half')
        until('it works or fails',
              lambda: len(first.held()) == 2 or first.has('result'), EXPIRY_S)
        error = trial.error_of(first.end().n)
    equal('work after the call', first.held(), {})
    is_reported = error or trial.worker.records('report')[reports_n:]
    second = trial.worker.share(trial.group, 2, TTL_MS)
    (held,) = settle([second], [2], EXPIRY_S)
    second.stop()
    if trial.plan.fault in BRIEF or not is_reported:
        equal('the error and the states',
              [error] + [term.get('state') for term in held.values()],
              [None, 'half', 'half'])


# The calls of a row share a worker. The rows take about equally long.
CALLS = ((write, conditional_write, delete, send, direct_send, save),
         (lock, try_lock), (once,), (failing_once,), (elector,), (partitions,))
