"""Scenarios for a baton as a lock: tries, limited waits, and the order."""
from __future__ import annotations

import partitions
from balancer import SILENCE, Balancer
from crew import EXPIRY_S, SHORT_MS, Crew, part, until
from lab import equal, free_port
from workers import now_us


def tries(crew: Crew, language: str, group: str) -> None:
    """A free baton or slot is got with any limit, however small."""
    one, two = crew.pair(language)
    for wait_ms in (0, 1):
        holder = one.lead(group, wait_ms=wait_ms)
        holder.leads()
        for worker in (one, two):
            equal('a try', worker.lead(group, wait_ms=wait_ms).ends(), 'held')
        crew.joined(group, 1)
        equal('its end', holder.end().ends(), None)
        pool, options = group + str(wait_ms), {'slots': 2, 'wait_ms': wait_ms}
        equal('slots', sorted(one.lead(pool, **options).leads()['slot']
                              for _ in range(2)), [0, 1])
        equal('a full pool', one.lead(pool, **options).ends(), 'held')


def limited_waits(crew: Crew, language: str, group: str) -> None:
    """The limit ends a wait, but never the work."""
    one = crew.regulars[language]
    holder = one.lead(group, SHORT_MS, wait_ms=100)
    holder.leads()
    began_us, hasty = now_us(), one.lead(group, wait_ms=700)
    equal('its end', hasty.ends(), 'held')
    assert hasty.has('result')[0]['at_us'] >= began_us + 690000, 'too early'
    crew.joined(group, 1)
    patient = one.lead(group, wait_ms=600000)
    crew.joined(group, 2)
    holder.renews()
    equal('its end', holder.end(state=1).ends(), None)
    part(patient.leads(), state=1)


def waiters_in_order(crew: Crew, language: str, group: str) -> None:
    """A process doesn't keep the baton for its own later calls."""
    one, two = crew.pair(language)
    queue = []
    for worker in (one, two, one, one, two, one):
        queue.append(worker.lead(group))
        crew.joined(group, len(queue))
    for lead in queue:
        lead.leads()
        equal('its end', lead.end().ends(), None)


def a_silent_relay(crew: Crew, language: str, group: str) -> None:
    """Without an answer, nobody knows whether the baton is held. That includes
    a waiter that has seen a holder earlier."""
    crew.regulars[language].lead(group).leads()
    balancer = Balancer(crew.relay.address)
    worker = crew.hire(language, balancer.url,
                       'http://127.0.0.1:%d' % free_port(), IMPATIENT='1')
    balancer.silent_from = b'"renew"'
    calls = [worker.lead(group, SHORT_MS, wait_ms=12000)]
    until('it waits', lambda: balancer.says == SILENCE, EXPIRY_S)
    calls += [worker.lead(group, wait_ms=0), worker.lead(group, wait_ms=300),
              worker.once(group, key='a', wait_ms=0)]
    for call in calls:
        until(call.name + ' gives up', lambda: call.has('result'), EXPIRY_S)
        equal('its end', call.ends(), 'UNAVAILABLE')
    crew.hire(language, balancer.url, crew.relay.url).lead(
        group + '-free', wait_ms=0).leads(EXPIRY_S)


def why_learns_of_a_failure(crew: Crew, language: str, group: str) -> None:
    worker = crew.hire(language)
    holder = worker.lead(group)
    holder.leads()
    equal('its end', holder.end().ends(), None)
    assert worker.once(group, key='a', hold_ms=1, attempts=1,
                       fails=True).ends(), 'it has succeeded'
    equal('the reasons', crew.end_reasons(group, 2), ['closed', 'failed'])

    elector = worker.elect(group + '-elector', hold_ms=1, fails=True)
    equal('an elector', crew.end_reasons(group + '-elector', 1), ['failed'])
    elector.end().ends()
    worker.lead(group + '-slow', safe=True, quits=True, max_run_ms=500)
    equal('a long run', crew.end_reasons(group + '-slow', 1), ['failed'])
    if language != 'go':  # os.Exit() runs no code of the library
        worker.lead(group + '-exit', block_ms=1, exits=1)
        equal('an exit', crew.end_reasons(group + '-exit', 1), ['failed'])


def an_older_relay(crew: Crew, language: str, group: str) -> None:
    """The library drops the fields that it has added, but none of the app's."""
    worker = crew.hire(language, crew.proxy.url + '/older')
    holder = worker.lead(group, wait_ms=0)
    holder.leads()
    equal('a try', worker.lead(group, wait_ms=0).ends(), 'held')
    crew.joined(group, 1)
    equal('a stop timeout', worker.lead(group, stop_timeout_ms=9000).ends(),
          'INVALID')
    part(holder.refusal('save', value=1), status='INVALID')
    assert worker.once(group, key='a').ends(), 'a job without a record'
    successor = worker.lead(group)
    crew.joined(group, 2)
    equal('its end', holder.end(state=2).ends(), None)
    part(successor.leads(), state=2)
    worker.lead(group + '-pool', slots=2).leads()
    shares = [worker.share(group + '-parts', 12) for _ in range(2)]
    before = partitions.settle(shares, [6, 6])
    shares[0].stop()
    partitions.check_moves(before, partitions.settle(shares[1:], [12]), 6)
    shares[1].stop()
