"""A write that saved() has covered arrives or is reported. A rejected write has
no effect, unless its status is UNKNOWN.

Each key has one writer, and its value is the number of the call."""
import itertools
import re
from typing import Iterator

from judge import Broken
from pages.records import Call, Page, Run
from users.records import Record

# With these codes, a room reports that it has erased its stored writes.
ERASED = (4201, 4206)


def promised(page: Page, until_us: float) -> list[Call]:
    """Returns the writes that had succeeded or were saved by then."""
    covered = max((call.n for call in page.calls if call.kind == 'saved'
                   and call.done_us < until_us and call.end['result']),
                  default=0)
    return [call for call in page.calls
            if call.kind == 'set' and not call.failed
            and (call.n < covered or call.done_us < until_us)]


def is_reported(run: Run, call: Call) -> bool:
    """Any page of the device may report it."""
    key = re.compile(re.escape(call.asks['key']) + r'\b')
    errors = [one for page in run.pages.values() for one in page['error']
              if page.storage == call.page.storage
              and key.search(one['message'])]
    erasures = [one for page in run.siblings(call.page)
                for one in page['status'] + page['failed']
                if one.get('code') in ERASED]
    return any(one['at_us'] > call.asked_us for one in errors + erasures)


def report_may_be_lost(run: Run, call: Call) -> bool:
    """True if a tab ended while the cluster refused writes. Its last records
    may have had the report."""
    refusing = run.removals(call.page) + [
        (full['at_us'], (room or full)['at_us'])
        for full, room in itertools.zip_longest(run['full'], run['room'])]
    return any(max(since, call.asked_us) < page.gone_us
               <= run.round_end(call.asked_us) and page.last_us < until
               for since, until in refusing for page in run.siblings(call.page))


def lost(run: Run, check: Record) -> Iterator[Broken]:
    arrived: dict[str, int] = {}
    for one in run['check']:
        arrived.update(one['keys'])
    running = {view['page'] for view in check['views']}
    senders = {(page.storage, page.group) for page in run.connected(check)}
    horizon = run.horizon(check)
    for page in run.current():
        if (page.storage, page.group) not in senders or page.last_us < horizon:
            continue
        for call in promised(page, check['until_us']):
            found = arrived.get(call.asks['key'], 0)
            if found >= call.n or call.asked_us < horizon:
                continue
            # A frozen tab hears of a refusal only when it wakes.
            frozen = page.name not in running and page.gone_us > check['at_us']
            if call.end or not (frozen or is_reported(run, call)
                                or report_may_be_lost(run, call)):
                yield Broken('saved writes arrive', call.asked_us,
                             '%s was %s, but key %s has %s' % (
                                 call, 'confirmed' if call.end else 'saved',
                                 call.asks['key'], found or 'no value'))


def rejected_but_applied(run: Run) -> Iterator[Broken]:
    seen = {pair for one in run['check'] for pair in one['keys'].items()}
    for page in run.current():
        for call in page.calls:
            if call.failed and call.end['status'] != 'UNKNOWN' \
                    and (call.asks.get('key'), call.n) in seen:
                yield Broken('rejected writes have no effect',
                             call.end['at_us'],
                             '%s is in the cluster, but failed with %s: %s' % (
                                 call, call.end['status'], call.end['message']))
