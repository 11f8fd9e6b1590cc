"""A named role has one holder at a time, which alone handles its requests."""
import collections
from typing import Iterator, NamedTuple

from judge import Broken
from pages.records import Run
from users.records import Record, grouped

# Browsers round their clocks, and add jitter.
CLOCK_MS = 2


class Term(NamedTuple):
    since_ms: float
    epoch: float
    until_ms: float
    page: str
    at_us: int


def scope_of(run: Run, one: Record) -> str:
    page = run.pages[one['page']]
    return 'the %s role of %s' % (
        one['among'], page.group if one['among'] == 'group' else page.storage)


def terms(run: Run) -> dict[str, list[Term]]:
    """A right lasts as long as it was promised, unless its tab ends it. Without
    a record of the end, the tab may have died right after its last record."""
    ends = {(one['page'], one['term']): one['until_ms']
            for one in run['right_ends']}
    found = collections.defaultdict(list)
    for term, each in grouped(run['right'], 'page', 'term').items():
        first, last = each[0], each[-1]
        until_ms = min(last['until_ms'], ends.get(term, last['from_ms']))
        found[scope_of(run, first)].append(Term(
            first['from_ms'], first['epoch'], until_ms, first['page'],
            first['at_us']))
    return found


def overlaps(run: Run) -> Iterator[Broken]:
    for scope, each in terms(run).items():
        each.sort()
        for old, new in zip(each, each[1:]):
            said = '%s: %s led under epoch %s, then %s under %s' % (
                scope, old.page, old.epoch, new.page, new.epoch)
            if old.until_ms > new.since_ms + CLOCK_MS:
                yield Broken('one right at a time', new.at_us, said)
            if new.epoch < old.epoch or (
                    new.epoch == old.epoch and new.page != old.page):
                yield Broken('epochs rise', new.at_us, said)


def wrong_grants(run: Run) -> Iterator[Broken]:
    for one in run['right']:
        is_local = one['among'] != 'group'
        if one['local'] != is_local or (0 < one['epoch'] < 1) != is_local:
            yield Broken('only the cluster grants its roles', one['at_us'],
                         '%s led %s under epoch %s' % (
                             one['page'], scope_of(run, one), one['epoch']))


def wrong_handlers(run: Run) -> Iterator[Broken]:
    asked = {'%s:%d' % (one['page'], one['n']): scope_of(run, one)
             for one in run['asks'] if one['call'] == 'request'}
    for name, each in grouped(run['handles'], 'id').items():
        last, scope = each[-1], scope_of(run, each[-1])
        if (len(each) > 1 or not last['holds']
                or asked.get(name, scope) != scope):
            yield Broken('one holder handles a request', last['at_us'],
                         '%s handled %s' % (
                             ' and '.join(one['page'] for one in each), name))


def unanswered(run: Run, check: Record) -> Iterator[Broken]:
    """Only a role of a user or room needs the network."""
    for view in check['views']:
        page = run.pages[view['page']]
        answered = {call.asks['among'] for call in page.calls
                    if call.kind == 'request'
                    and check['since_us'] < call.asked_us
                    and call.done_us <= check['at_us']}
        for one in page['contends']:
            is_owed = (view['state'] == 'online' if one['among'] == 'group'
                       else view['state'] != 'closed')
            if (is_owed and one['at_us'] < check['until_us']
                    and one['among'] not in answered):
                yield Broken('roles answer', check['since_us'],
                             'after round %d, %s gets no answer from %s' % (
                                 check['round'], page.name, scope_of(run, one)))
