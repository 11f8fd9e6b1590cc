"""The records of a run with real browsers, indexed for the rules.

A `tab` is one load of app.js, such as p0.7. Its pages are its client, under the
same name, and each membership of the room, such as p0.7.hall1. The tabs of one
`storage` are one device to the library.

    page                  a page of `group` begins, with the current or a
                          released `library`
    asks, done, failed    its call number `n`, and the call's end
    heard                 it got the message of call `n` of the page `writer`
    gap, status, error    its events
    contends              for a role, `among` its group, its device, or the
                          device's clients without a URL
    right, right_ends     of its `term` of that role, by the wall clock
    task_finished,        with --slow-apps: how that term's first task ended.
    task_lost             Only a term that has finished it handles requests
    handles               that term got the request `id`
    uncaught              an exception that no code of the app could catch
    gone                  the tab has certainly ended

The stage adds `offline` and `online` for a device, `full` and `room` around a
time without room for shared data, `removing` for a user of the room, and
`check`. A check began at `since_us`, when the faults were over. It has the
cluster's `keys`, and the `views` of the pages that run. All their records up to
`until_us` had arrived.

A tab that ends can lose its last records, but none before those."""
import collections
import dataclasses
import itertools
import math

from users.records import Record, grouped

ROOM = 'hall'


@dataclasses.dataclass
class Page:
    name: str
    device: str
    storage: str
    user: str
    group: str
    is_current: bool
    since_us: int
    gone_us: float
    last_us: int = 0  # of its last record
    records: dict[str, list[Record]] = dataclasses.field(
        default_factory=lambda: collections.defaultdict(list))
    calls: list['Call'] = dataclasses.field(default_factory=list)

    def __getitem__(self, what: str) -> list[Record]:
        return self.records[what]


@dataclasses.dataclass
class Call:
    page: Page
    kind: str
    n: int
    asked_us: int
    asks: Record
    end: Record | None = None

    @property
    def done_us(self) -> float:
        """Infinite unless the call succeeded."""
        return self.end['at_us'] if self.end and not self.failed else math.inf

    @property
    def failed(self) -> bool:
        return self.end is not None and self.end['what'] == 'failed'

    def __str__(self) -> str:
        return '%s() %d of %s' % (self.kind, self.n, self.page.name)


class Run:
    def __init__(self, records: list[Record]) -> None:
        """Each page's records are in their order, and so are the stage's."""
        self.kinds = grouped(records, 'what')
        gone = {one.get('tab'): one['at_us'] for one in self['gone']}
        self.pages = {one['page']: Page(
            one['page'], one['device'], one['storage'], one['user'],
            one['group'], one['library'] == 'current', one['at_us'],
            gone.get(one['tab'], math.inf)) for one in self['page']}
        for one in records:
            if page := self.pages.get(one.get('page')):
                page[one['what']].append(one)
                page.last_us = one['at_us']
        self.calls: dict[tuple[str, int], Call] = {}
        for one in self['asks']:
            page = self.pages[one['page']]
            page.calls.append(
                Call(page, one['call'], one['n'], one['at_us'], one))
            self.calls[page.name, one['n']] = page.calls[-1]
        for one in self['done'] + self['failed']:
            self.calls[one['page'], one['n']].end = one

    def __getitem__(self, what: str) -> list[Record]:
        return self.kinds.get(what, [])

    def current(self) -> list[Page]:
        """The rules judge only these pages."""
        return [page for page in self.pages.values() if page.is_current]

    def siblings(self, page: Page) -> list[Page]:
        """Returns the pages of its storage and group, with itself."""
        return [one for one in self.pages.values()
                if (one.storage, one.group) == (page.storage, page.group)]

    def is_offline(self, device: str, since_us: float, until_us: float) -> bool:
        """True if the device had no network for all of that time."""
        return any(off['device'] == device and off['at_us'] <= since_us
                   and (not on or until_us <= on['at_us']) for off, on
                   in itertools.zip_longest(self['offline'], self['online']))

    def connected(self, check: Record) -> list[Page]:
        """Returns the current pages that ran and had a network in the check."""
        at_us = check['until_us']
        pages = [self.pages[view['page']] for view in check['views']]
        return [page for page in pages if page.is_current
                and not self.is_offline(page.device, at_us, at_us)]

    def round_end(self, at_us: float) -> float:
        return next((one['at_us'] for one in self['check']
                     if one['at_us'] >= at_us), math.inf)

    def horizon(self, check: Record) -> int:
        """Earlier checks have judged the calls before this time."""
        earlier = [one['since_us'] for one in self['check']
                   if one['round'] <= check['round'] - 3]
        return max(earlier, default=0)

    def removals(self, page: Page) -> list[tuple[int, float]]:
        """Returns the times in which its device may have erased the room."""
        return [(one['at_us'], self.round_end(self.round_end(one['at_us']) + 1))
                for one in self['removing']
                if page.group == ROOM and one['user'] == page.user]
