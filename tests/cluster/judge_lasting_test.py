"""`./dev faults --lasting` judges progress. Each rule must pass a history with
a long outage, and find a client that stays stuck."""
import itertools
import os
import sys
from typing import Any, Callable

from lab import Lab, equal, run

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))), 'fault'))

from lasting import rounds, waits  # noqa: E402
from lasting.kinds import KINDS  # noqa: E402
from users.records import History, Record  # noqa: E402

USER, JOB, PARTITION = 'shop/ann', 'job/own/0', 'part/parts/0'
BEGIN, END = 20, 90


def us(seconds: float) -> int:
    return round(seconds * 1000000)


def record(at: float, page: str, what: str, **fields: Any) -> Record:
    return dict(what=what, at_us=us(at), page=page, device=page, user=USER,
                **fields)


def second(n: int) -> list[Record]:
    """p0 and the worker write. p1, p2 and the worker's watch see that."""
    return [
        record(n, 'p0', 'asks', call='set', n=n),
        record(n, 'p0', 'asks', call='send', n=n, to=''),
        *(record(n + 0.1, 'p0', 'done', call=call, n=n)
          for call in ('set', 'send')),
        *(record(n + 0.2, page, what, writer='p0', n=n)
          for page in ('p1', 'p2') for what in ('sees', 'heard')),
        record(n, 'go', 'orders', n=n, asked_us=us(n)),
        record(n + 0.1, 'go', 'result', n=n, value=100 + n),
        record(n + 0.2, 'go', 'event', event={'revision': 100 + n}),
        *(record(n, 'go', 'right', scope=scope, term=scope, epoch=1, by='',
                 from_us=us(n), until_us=us(n + 1))
          for scope in (JOB, PARTITION)),
        *(record(n, '', 'readiness', name=name, asked_us=us(n), ready=True,
                 applied=n) for name in ('n1', 'n2'))]


def good(kept: tuple[str, ...] = ()) -> list[Record]:
    """p2's only relay and n2 may be broken. Records go on after the repair."""
    return [one for n in range(1, END + 10) for one in second(n)] + [
        record(0, 'p2', 'status', state='online', stale=False),
        record(END, '', 'phase', since_us=us(BEGIN), until_us=us(END),
               label='hung-leader, slow-dns', workers=['go'], connected=['n1'],
               pages=[{'page': page, 'user': USER, 'served': page != 'p2'}
                      for page in ('p0', 'p1', 'p2')],
               scopes=dict.fromkeys((JOB, PARTITION), us(13)), kept=kept)]


def changed(change: Callable[[Record], Record], seconds: float,
            since: float = BEGIN, **fields: Any) -> list[Record]:
    """Changes the records with these fields for some time."""
    return [dict(one, **change(one)) if fields.items() <= one.items()
            and us(since) <= one['at_us'] < us(since + seconds) else one
            for one in good()]


def delayed(seconds: float, since: float = BEGIN,
            **fields: Any) -> list[Record]:
    end = us(since + seconds)
    return changed(lambda _: {'at_us': end, 'from_us': end}, seconds, since,
                   **fields)


def phases_of(records: list[Record]) -> list:
    return waits.longest(sorted(records, key=lambda one: one['at_us']))


def broken(records: list[Record]) -> set[str]:
    return {one.promise
            for one in waits.check(History(records), phases_of(records))}


def each_wait_has_its_limit(_lab: Lab) -> None:
    equal('good', broken(good()), set())
    calls = {'calls end', 'calls succeed'}
    for rules, limit, fields in (
            (calls, 30, dict(what='done', call='set')),
            (calls, 30, dict(what='result')),
            ({'state advances'}, 30, dict(what='sees', page='p1')),
            ({'messages advance'}, 30, dict(what='heard', page='p1')),
            ({'a stuck page is told'}, 30, dict(what='sees', page='p2')),
            ({'watches advance'}, 30, dict(what='event')),
            ({'roles get a holder'}, 43, dict(scope=JOB)),
            ({'partitions get a holder'}, 43, dict(scope=PARTITION))):
        for seconds, since, expected in (
                (limit - 1, BEGIN, set()), (limit + 1, BEGIN, rules),
                (limit + 9, BEGIN - 10, set()), (limit + 1, BEGIN + 20, rules),
                (1000, 0, rules), (1000, END - limit + 1, set())):
            equal('%s for %d s from %d' % (fields, seconds, since),
                  broken(delayed(seconds, since, **fields)), expected)


def failing_is_no_progress(_lab: Lab) -> None:
    equal('page', broken(changed(lambda _: {'what': 'failed'}, 31,
                                 what='done')), {'calls succeed'})
    for status, seconds, expected in (('UNKNOWN', 29, set()),
                                      ('UNKNOWN', 31, {'calls succeed'}),
                                      ('other', 1, {'no inner error'})):
        equal(status, broken(changed(
            lambda _: {'value': None, 'error': {'status': status}}, seconds,
            what='result')), expected)


def update_may_lose_but_not_rest(_lab: Lab) -> None:
    for times, expected in (((40, 65), set()), ((30, 65), {'calls end'}),
                            ((40,), {'calls end', 'calls succeed'})):
        equal(str(times), broken(good() + [
            record(at, 'p1', 'asks' if at == BEGIN else 'attempts',
                   call='count', n=1) for at in (BEGIN, *times)]), expected)


def status_excuses_only_a_page_without_a_relay(_lab: Lab) -> None:
    for page, expected in (('p1', {'state advances'}), ('p2', set())):
        equal(page, broken(delayed(1000, what='sees', page=page) + [
            record(BEGIN + 5, page, 'status', state='online', stale=True)]),
            expected)


def wrong_readiness_is_found(_lab: Lab) -> None:
    wrong = {'readiness is true'}
    for name, ready, seconds, expected in (
            ('n2', True, 29, set()), ('n2', True, 33, wrong),
            ('n2', False, 1000, set()), ('n1', False, 29, set()),
            ('n1', False, 31, wrong)):
        equal('%s %s %d' % (name, ready, seconds), broken(changed(
            lambda _: {'ready': ready, 'applied': BEGIN}, seconds, name=name)),
            expected)


def lost_term_is_found(_lab: Lab) -> None:
    for kept, at, expected in (((JOB,), END - 1, {'a term survives'}),
                               ((JOB,), END + 1, set()), ((), END - 1, set())):
        equal(str(at), broken(good(kept) + [
            record(at, 'go', 'right_ends', scope=JOB, term=JOB)]), expected)


def stall_excuses_only_its_length(_lab: Lab) -> None:
    late = {'watches advance'}
    for at, seconds, expected in ((30, 4, set()), (30, 2, late), (70, 4, late)):
        equal(str(at), broken(delayed(33, what='event') + [
            record(at, '', 'late', for_us=us(seconds))]), expected)


def summary_has_the_longest_waits(_lab: Lab) -> None:
    rows = waits.by_kind(phases_of(delayed(12.1, what='event')))
    equal('watches', {kind: row['watches advance'] for kind, row
                      in rows.items()}, {'hung-leader': 12, 'slow-dns': 12})


def rounds_cover_all_kinds(_lab: Lab) -> None:
    drawn, again = (list(itertools.islice(rounds.draw(1, list(KINDS)), 20))
                    for _ in range(2))
    equal('the same seed', drawn, again)
    equal('kinds', {name for one in drawn for name in one.kinds}, set(KINDS))
    equal('alone', {len(one.kinds) for one in drawn
                    if rounds.ALONE in one.kinds}, {1})


if __name__ == '__main__':
    run([each_wait_has_its_limit, failing_is_no_progress,
         update_may_lose_but_not_rest,
         status_excuses_only_a_page_without_a_relay, wrong_readiness_is_found,
         lost_term_is_found, stall_excuses_only_its_length,
         summary_has_the_longest_waits, rounds_cover_all_kinds])
