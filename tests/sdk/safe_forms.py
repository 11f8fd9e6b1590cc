"""Scenarios for `lock`, the safe form of `once`, and their options."""
from __future__ import annotations

import time

from crew import EXPIRY_S, LONG_MS, SHORT_MS, Crew, Lead, part, until
from jobs_once import DAY_MS, runs
from lab import equal

# Long enough for a session of SHORT_MS to expire, and for the grace after it.
BLOCK_MS = 9000
ENDLESS_MS = 3600000


def began_after(successor: Lead, holder: Lead, pause_ms: int = 0) -> None:
    began_us = successor.leads(EXPIRY_S)['at_us']
    (end,) = holder.has('right_ends')
    assert began_us > end['at_us'] + pause_ms * 1000, (began_us, end)


def locks_in_turn(crew: Crew, language: str, group: str) -> None:
    """`lock`, its handle and `lead` share a queue, even within a process."""
    one, two = crew.pair(language)
    queue = []
    for worker, form in ((one, {'safe': True}), (one, {'safe': True}),
                         (two, {}), (one, {'safe': True, 'handle': True})):
        queue.append(worker.lead(group, **form))
        crew.joined(group, len(queue))
    for holder in queue:
        holder.leads()
        equal('a try', one.lead(group, safe=True, wait_ms=0).ends(), 'held')
        equal('its end', holder.end().ends(), None)
    equal('failing work',
          one.lead(group, safe=True, hold_ms=1, fails=True).ends(), 'other')
    crew.joined(group, 0)


def a_nested_lock(crew: Crew, language: str, group: str) -> None:
    worker = crew.regulars[language]
    outer = worker.lead(group, safe=True, nested=True)
    outer.leads()
    equal('its end', outer.ends(), 'INVALID')
    equal('a later call', worker.lead(group, safe=True, hold_ms=1).ends(), None)


def a_lost_lock(crew: Crew, language: str, group: str) -> None:
    """The call fails, although the work returns without an error."""
    worker = crew.regulars[language]
    for handle in (False, True):
        name = '%s-%s' % (group, handle)
        holder = worker.lead(name, safe=True, handle=handle, quits=True)
        holder.leads()
        worker.lead(name, device='successor')
        crew.joined(name, 2)
        worker.order('call', name='demote', args=[name, 'stuck'])
        equal('its end', holder.ends(), 'lost')


def no_attempt_left(crew: Crew, language: str, job: str) -> None:
    worker = crew.regulars[language]
    options = {'safe': True, 'attempts': 1, 'hold_ms': 1}
    equal('its end', worker.once(job, key='a', fails=True, **options).ends(),
          'other')
    late = worker.once(job, key='a', **options)
    equal('a later call', (late.ends(), late.has('begins')), ('FAILED', []))
    equal('the next key', [worker.once(job, key='b', **options).ran()
                           for _ in range(2)], [True, False])


def an_interrupted_run(crew: Crew, language: str, job: str) -> None:
    """Work that returns because it was told to stop hasn't finished."""
    one, two = crew.pair(language)
    first = one.once(job, key='a', safe=True, quits=True, backoff_ms=0)
    first.leads()
    second = two.once(job, key='a', safe=True, hold_ms=1, backoff_ms=0)
    crew.joined(job, 2)
    one.order('call', name='handoff', args=[job])
    assert first.ends(), 'the interrupted run reports success'
    equal('the next attempt', second.ran(), True)
    equal('records', runs(crew, job, 'outcome'), [('failed',), ('finished',)])


def a_busy_job(crew: Crew, language: str, job: str) -> None:
    one, two = crew.pair(language)
    first = two.once(job, key='a')
    first.leads()
    for key, safe in (('a', True), ('b', True), ('b', False)):
        equal('a tick during the run',
              one.once(job, key=key, safe=safe, skip_busy=True).ran(), False)
    equal('its end', first.end().ends(), None)
    equal('a tick after the run', one.once(
        job, key='b', safe=True, skip_busy=True, hold_ms=1).ran(), True)


def a_named_time_zone(crew: Crew, language: str, job: str) -> None:
    """The worker's own zone is Tokyo. Honolulu is ten hours behind UTC."""
    def period() -> str:
        local_s = time.time() - 10 * 3600
        return time.strftime('%FT%R', time.gmtime(local_s - local_s % 7200))
    worker = crew.hasty[language]
    options = {'safe': True, 'every_ms': 7200000, 'hold_ms': 1}
    unknown = worker.once(job, time_zone='Europe/Atlantis', **options)
    assert unknown.ends() and not unknown.has('begins'), 'an unknown zone'
    before = period()
    run = worker.once(job, time_zone='Pacific/Honolulu', **options).leads()
    assert run['key'] in (before, period()), run


def warnings_about_a_job(crew: Crew, language: str, job: str) -> None:
    worker = crew.hire(language, REPORTS='1')

    def warnings() -> list[str]:
        return [one['message'] for one in worker.records('report')
                if job in one['message']]
    options = {'safe': True, 'hold_ms': 1}
    for _ in range(3):
        worker.once(job + '-healthy', every_ms=3650 * DAY_MS, **options).ran()
    equal('warnings about a healthy job', warnings(), [])

    def tick() -> list[str]:
        worker.once(job, key='fixed', every_ms=1000, **options).ran()
        return warnings()
    until('a warning about the fixed key', tick, EXPIRY_S)


def attempts_back_off(crew: Crew, language: str, job: str) -> None:
    """The pause holds across replicas, and is no part of a limited wait."""
    one, two = crew.pair(language)
    first = two.once(job, key='a', hold_ms=1, fails=True)
    equal('its end', first.ends(), 'other')
    second = one.once(job, key='a', hold_ms=1, fails=True, wait_ms=1000)
    began_after(second, first, 4900)
    third = one.once(job, key='a', hold_ms=1, safe=True)
    began_after(third, second, 9900)
    equal('the last attempt', third.ran(), True)


def work_that_blocks(crew: Crew, language: str, group: str) -> None:
    worker, other = crew.hire(language), crew.pair(language)[1]
    holder = worker.lead(group, SHORT_MS, safe=True, block_ms=BLOCK_MS)
    holder.leads()
    successor = other.lead(group)
    began_after(successor, holder)
    equal('their ends', [holder.ends(), successor.end().ends()], [None, None])
    for key, safe in (('a', True), ('b', False)):
        run = worker.once(group, SHORT_MS, key=key, safe=safe,
                          block_ms=BLOCK_MS)
        run.leads()
        waiter = other.once(group, key=key, hold_ms=1)
        equal('who ran', [run.ran(), waiter.ran()], [True, False])


def work_that_takes_too_long(crew: Crew, language: str, group: str) -> None:
    worker = crew.regulars[language]
    options = {'safe': True, 'quits': True, 'max_run_ms': 1000}
    for call in (worker.lead(group + '-lock', **options),
                 worker.once(group, key='a', **options)):
        call.leads()
        assert call.ends(), call.name + ' reports success'
    until('the failure is recorded',
          lambda: runs(crew, group, 'outcome') == [('failed',)])
    crew.joined(group + '-lock', 0)


def work_that_hangs(crew: Crew, language: str, group: str) -> None:
    """The work blocks its thread for ever, and the TTL outlasts the test."""
    other = crew.pair(language)[1]
    options = {'safe': True, 'block_ms': ENDLESS_MS, 'max_run_ms': 2000}
    crew.hire(language).lead(group + '-lock', LONG_MS, **options).leads()
    crew.hire(language).once(group, LONG_MS, key='a', **options).leads()
    other.lead(group + '-lock').leads(EXPIRY_S)
    equal('the reason', crew.end_reasons(group + '-lock', 1), ['failed'])
    second = other.once(group, key='a', hold_ms=1)
    part(second.leads(EXPIRY_S), attempt=2)
    equal('its end', second.ends(), None)
    equal('records', runs(crew, group, 'outcome'), [('failed',), ('finished',)])


BUSY = (locks_in_turn, a_nested_lock, a_lost_lock, no_attempt_left,
        an_interrupted_run, a_busy_job, a_named_time_zone,
        warnings_about_a_job, work_that_takes_too_long)
WAITING = (attempts_back_off, work_that_blocks, work_that_hangs)
