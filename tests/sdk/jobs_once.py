"""Scenarios for `once`. The group's name is that of the job."""
from __future__ import annotations

import time
from typing import Any

from crew import EXPIRY_S, SHORT_MS, Crew, Once, part, until
from lab import equal
from workers import LANGUAGES

DAY_MS = 86400000


def runs(crew: Crew, job: str, *fields: str) -> list[tuple[Any, ...]]:
    """Returns these fields of the job's runs, the oldest first."""
    (found,) = crew.relay.ok('/v1/jobs', op='list', job=job)['jobs']
    return [tuple(run.get(name) for name in fields)
            for run in reversed(found['runs'])]


def one_has_run(calls: list[Once]) -> None:
    equal('results', sorted(call.outcome() for call in calls),
          [(False, 'finished')] * (len(calls) - 1) + [(True, 'finished')])
    equal('runs', sum(len(call.has('begins')) for call in calls), 1)


def once_for_each_key(crew: Crew, language: str, job: str) -> None:
    one, two = crew.pair(language)
    first = one.once(job, key='a', device='here')
    run = first.leads()
    part(run, key='a', attempt=1)
    waiter = one.once(job, key='a')
    crew.joined(job, 2)
    equal('a try', one.once(job, key='a', wait_ms=0).ends(), 'held')
    first.end()
    one_has_run([first, waiter])
    (listed,) = one.call('jobs', job)
    part(listed, job=job, overdue=False)
    (record,) = listed['runs']
    part(record, key='a', attempt=1, epoch=run['epoch'], device='here',
         outcome='finished')
    assert record['began_ms'] > 0 and record['took_ms'] > 0, record
    assert job in [each['job'] for each in one.call('jobs')]
    # A late replica needs no lock, and the next key doesn't displace its key.
    second = two.once(job, key='b')
    second.leads()
    equal('a late one', one.once(job, key='a').outcome(), (False, 'finished'))
    one_has_run([second.end()])
    assert one.once(job).ends() in ('other', 'INVALID'), 'it needs a key'
    crew.joined(job, 0)


def once_in_all_languages(crew: Crew) -> None:
    """The job is over at once, and all languages make the same keys."""
    workers = list(crew.regulars.values())
    days = ['2027-01-%02d' % day for day in (9, 10, 11)]
    for day in days:
        one_has_run([one.once('dated', date=day, hold_ms=1) for one in workers])
    equal('keys', runs(crew, 'dated', 'key'), [(day,) for day in days])
    one_has_run([one.once('periodic', every_ms=3650 * DAY_MS, hold_ms=1)
                 for one in workers])
    for language in LANGUAGES:
        part(crew.regulars[language].call('jobs', 'periodic')[0],
             every_ms=3650 * DAY_MS, overdue=False)


def once_in_local_time(crew: Crew, language: str, job: str) -> None:
    def period() -> str:
        local_s = time.time() + 9 * 3600
        return time.strftime('%FT%R', time.gmtime(local_s - local_s % 7200))
    before = period()
    run = crew.hasty[language].once(job, every_ms=7200000, hold_ms=1).leads()
    assert run['key'] in (before, period()), run


def once_that_fails(crew: Crew, language: str, job: str) -> None:
    one, two = crew.pair(language)
    first = one.once(job, key='a', attempts=2, backoff_ms=0, fails=True)
    epoch = first.leads()['epoch']
    second = two.once(job, key='a', attempts=2, backoff_ms=0, fails=True)
    crew.joined(job, 2)
    third = one.once(job, key='a', attempts=2, backoff_ms=0)
    crew.joined(job, 3)
    equal('its end', first.end().ends(), 'other')
    part(second.leads(), attempt=2)
    assert second.leads()['epoch'] > epoch
    equal('its end', second.end().ends(), 'other')
    equal('no attempt is left', third.outcome(), (False, 'failed'))
    equal('records', [(outcome, 'the work fails' in error) for outcome, error
                      in runs(crew, job, 'outcome', 'error')],
          [('failed', True)] * 2)
    one_has_run([one.once(job, key='a', attempts=3, backoff_ms=0, hold_ms=1)])


def once_that_skips(crew: Crew, language: str, job: str) -> None:
    """Both callers wait for another key, so both have found theirs due."""
    one, two = crew.pair(language)
    first = two.once(job, key='a')
    first.leads()
    equal('the same key', one.once(job, key='a', skip=True).outcome(),
          (False, 'running'))
    winner = one.once(job, key='b', skip=True)
    crew.joined(job, 2)
    loser = one.once(job, key='b', skip=True)
    crew.joined(job, 3)
    first.end()
    winner.leads()
    equal('the loser', loser.outcome(), (False, 'running'))
    crew.joined(job, 1)
    one_has_run([winner.end()])


def once_with_progress(crew: Crew, language: str, job: str) -> None:
    """A state reaches the next attempt of its key, and no other key."""
    one, two = crew.pair(language)
    for key, state in (('a', {'row_id': 7}), ('b', {'hex': 'ff00'})):
        first = one.once(job, key=key, backoff_ms=0, fails=True)
        part(first.leads(), state=None)
        first.use('save', value=state)
        equal('its end', first.end().ends(), 'other')
        second = two.once(job, key=key, backoff_ms=0, fails=True)
        part(second.leads(), state=state)
        equal('its end', second.end(state='left').ends(), 'other')
        third = one.once(job, key=key, backoff_ms=0)
        part(third.leads(), state='left')
        one_has_run([third.end()])


def once_that_dies(crew: Crew, language: str, job: str) -> None:
    victim = crew.hire(language)
    epoch = victim.once(job, SHORT_MS, key='a').leads()['epoch']
    second = crew.regulars[language].once(job, key='a', hold_ms=1)
    crew.joined(job, 2)
    crew.kill(victim)
    assert second.leads(EXPIRY_S)['epoch'] > epoch
    one_has_run([second])
    equal('records', runs(crew, job, 'attempt', 'outcome'),
          [(1, 'lost'), (2, 'finished')])


def once_with_lost_answers(crew: Crew, language: str, job: str) -> None:
    """Each repeat of a `begin` or `finish` is harmless. A run that can't be
    recorded is an error."""
    path = '/stutters/' + job
    worker = crew.hire(language, crew.proxy.url + path, IMPATIENT='1')
    one_has_run([worker.once(job, key='a', hold_ms=1)])
    equal('records', runs(crew, job, 'attempt', 'outcome'), [(1, 'finished')])
    call = worker.once(job, SHORT_MS, key='b')
    call.leads()
    crew.proxy.closed.add(path)
    call.end()
    until('it gives up', lambda: call.has('result'), EXPIRY_S)
    assert call.ends(), 'the lack of a record has passed silently'
    (result,) = call.has('result')
    assert 'has run' in result['error']['message'], result
    assert result['at_us'] > call.has('right_ends')[0]['at_us'] + 17e6, 'early'
