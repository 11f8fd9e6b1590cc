"""Kept messages come once and in their sender's order, or `gap` fires.

A page is owed the messages that are sent after its first one has come from
another device. A device is owed all that are sent after its first check, also
while it has no page. A `gap` excuses only messages that were sent before it."""
import math
from typing import Iterator

from judge import Broken
from pages.records import Call, Page, Run
from users.records import Record

# A page that skips a message and ends within this time may lose its `gap`.
GAP_US = 5000000


def has_gap(page: Page, since_us: float, until_us: float) -> bool:
    return any(since_us <= one['at_us'] <= until_us for one in page['gap'])


def counts(sender: Page, page: Page) -> bool:
    """Within a browser, a released library delivers its messages itself."""
    return sender.is_current or sender.device != page.device


def sent_to(run: Run, page: Page, since_us: float,
            until_us: float) -> list[Call]:
    """Returns the messages for it that were sent and confirmed in that time."""
    tab = page['page'][0]['tab']
    return [call for sender in run.pages.values()
            if sender.group == page.group and sender.last_us > since_us
            and sender['page'][0]['tab'] != tab and counts(sender, page)
            for call in sender.calls
            if call.kind == 'send' and call.asks['to'] in ('', page.user)
            and since_us < call.asked_us and call.done_us < until_us]


def unheard(calls: list[Call], pages: list[Page]) -> list[Call]:
    heard = {(one['writer'], one['n'])
             for page in pages for one in page['heard']}
    return [call for call in calls if (call.page.name, call.n) not in heard]


def listens_since(page: Page) -> float:
    return next((one['at_us'] for one in page['heard']
                 if not one['writer'].startswith(page.device + '.')), math.inf)


def skipped_at(page: Page, call: Call) -> float:
    """Returns when the page first got a later message of that sender."""
    return next((one['at_us'] for one in page['heard']
                 if one['writer'] == call.page.name and one['n'] > call.n),
                math.inf)


def loss(who: str, call: Call) -> Broken:
    return Broken('no message is lost', call.asked_us,
                  '%s got neither %s nor gap' % (who, call))


def lost_by_page(run: Run, check: Record) -> Iterator[Broken]:
    """A page that has heard nothing is still owed the messages that follow its
    own first confirmed one."""
    for page in run.connected(check):
        since_us = max(run.horizon(check), min(
            [listens_since(page)]
            + [call.done_us for call in page.calls if call.kind == 'send']))
        owed = sent_to(run, page, since_us, check['until_us'])
        for call in unheard(owed, [page]):
            if not has_gap(page, call.asked_us, check['at_us']):
                yield loss(page.name, call)


def may_have_taken(run: Run, page: Page, call: Call, check: Record) -> bool:
    """True if the page may have taken its device's message without a record."""
    if page.gone_us < call.asked_us or page.since_us > check['at_us']:
        return False
    if not page.is_current:
        return True
    runs = any(view['page'] == page.name for view in check['views'])
    return not runs and skipped_at(page, call) == math.inf \
        and not run.is_offline(page.device, call.asked_us, page.gone_us)


def lost_by_device(run: Run, check: Record) -> Iterator[Broken]:
    for page in {(one.storage, one.group): one
                 for one in run.connected(check)}.values():
        pages = run.siblings(page)
        since_us = max(
            run.horizon(check), run.round_end(min(map(listens_since, pages))),
            *(until for since, until in run.removals(page)
              if since < check['at_us']))
        owed = sent_to(run, page, since_us, check['until_us'])
        for call in unheard(owed, pages):
            if call.page.device != page.device and not any(
                    has_gap(one, call.asked_us, check['at_us'])
                    or may_have_taken(run, one, call, check) for one in pages):
                yield loss('the tabs of ' + page.device, call)


def skipped(run: Run) -> Iterator[Broken]:
    """Also finds the losses of pages that ended before a check."""
    for page in run.current():
        for call in unheard(
                sent_to(run, page, listens_since(page), page.last_us), [page]):
            due_us = max(skipped_at(page, call), call.done_us) + GAP_US
            if call.page.device != page.device and due_us < page.last_us \
                    and not has_gap(page, call.asked_us, run.round_end(due_us)):
                yield loss(page.name, call)


def out_of_order(run: Run) -> Iterator[Broken]:
    for page in run.current():
        seen, newest = set(), {}
        for one in page['heard']:
            writer, n = one['writer'], one['n']
            call = run.calls.get((writer, n))
            if call and n <= newest.get(writer, 0) and counts(call.page, page) \
                    and not has_gap(page, call.asked_us,
                                    run.round_end(one['at_us'])):
                if (writer, n) in seen:
                    yield Broken('messages arrive once', one['at_us'],
                                 '%s got %s twice' % (page.name, call))
                elif call.done_us < math.inf and call.page.is_current:
                    yield Broken('messages keep their order', one['at_us'],
                                 '%s got %s after number %d' % (
                                     page.name, call, newest[writer]))
            seen.add((writer, n))
            newest[writer] = max(n, newest.get(writer, 0))


def repeated_by_device(run: Run) -> Iterator[Broken]:
    """A page gets no message that a former page of its device had before this
    one began."""
    first: dict[tuple[str, str, int], Record] = {}
    for one in sorted(run['heard'], key=lambda one: one['at_us']):
        page = run.pages[one['page']]
        call = run.calls.get((one['writer'], one['n']))
        if not (page.is_current and call and counts(call.page, page)):
            continue
        before = first.setdefault((page.storage, one['writer'], one['n']), one)
        former = run.pages[before['page']]
        if former.last_us < page.since_us and former.gone_us < math.inf \
                and not has_gap(page, 0, run.round_end(one['at_us'])) \
                and not any(since < one['at_us'] and before['at_us'] < until
                            for since, until in run.removals(page)):
            yield Broken('messages arrive once', one['at_us'],
                         '%s got %s, which %s had %.1f s before its end' % (
                             page.name, call, former.name,
                             (former.gone_us - before['at_us']) / 1e6))
