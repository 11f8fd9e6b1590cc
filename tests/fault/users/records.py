"""The records of pages and of the backend, indexed for the rules.

Each has `device`, and most have `page` and its `user`. A page is one client
under one user; the backend is one page for each user. `of` is the user whom a
piece of data names, and `writer` and `n` identify the call that made it.

    page            a page begins
    right           it may lead `scope` from `from_us` to `until_us` ...
    right_ends      ... unless it ends that `term` before
    asks, done, failed    call number `n` of its kind, and its end
    attempts        an update() computes its value, again after each conflict
    heard, gap      a message; the event `gap`
    activity        a device's activity, seen over the connection `link`
    shows           the page's state has a value of that user
    sees            the page's state has that write
    read, versions  the backend's linearizable reads

The stage adds `killing` before it kills a process, `full` and `room` around a
time without room for shared data, `rest` when the faults and the writes are
over, and at last the pages' `views`.

A process records `asks` before a call, and all else after it happened. So a
late process makes calls look longer, and no rule concludes anything from that."""
import collections
import dataclasses
import math
from typing import Any, Iterable

Record = dict[str, Any]


@dataclasses.dataclass
class Call:
    asks: Record
    done: Record | None = None

    @property
    def asked_us(self) -> int:
        return self.asks['at_us']

    @property
    def done_us(self) -> float:
        """Infinite if the call was never acknowledged."""
        return self.done['at_us'] if self.done else math.inf


def grouped(records: Iterable[Record], *fields: str) -> dict[Any, list[Record]]:
    """The key is the field's value, or a tuple for several fields."""
    found = collections.defaultdict(list)
    for one in records:
        key = tuple(one[field] for field in fields)
        found[key if len(key) > 1 else key[0]].append(one)
    return found


class History:
    def __init__(self, records: list[Record]) -> None:
        """`records` are sorted by time."""
        self.kinds = grouped(records, 'what')
        # kind of call: {(page, n): Call}, in the order of their beginnings
        self.calls: dict[str, dict[tuple[str, int], Call]] = \
            collections.defaultdict(dict)
        for one in self['asks']:
            self.calls[one['call']][one['page'], one['n']] = Call(one)
        for one in self['done']:
            self.calls[one['call']][one['page'], one['n']].done = one

    def __getitem__(self, what: str) -> list[Record]:
        return self.kinds.get(what, [])

    def acknowledged(self, call: str, page: str, n: int) -> bool:
        found = self.calls[call].get((page, n))
        return bool(found and found.done)
