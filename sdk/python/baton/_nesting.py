"""Finds callers that would wait for a lock which they hold themselves, or whose
release they would block."""
from __future__ import annotations

import asyncio
import contextlib
import contextvars
import os
from typing import Hashable, Iterator

# The marks of the locks that this process holds, by lock and slot. A forked
# child also has those that its parent held at the fork.
_marks: dict[tuple[Hashable, int], Mark] = {}
# A context never forgets a variable, so released marks pass theirs on.
_spare_variables: list[contextvars.ContextVar[Mark]] = []
# How many tasks wait for a lock, by lock and event loop.
_waiting: dict[tuple[Hashable, object], int] = {}


class Mark:
    """Marks the calling thread or task as a lock's holder. The tasks that it
    starts inherit the mark. Any thread can remove it."""

    def __init__(self, lock: Hashable, slot: int) -> None:
        try:
            self._variable = _spare_variables.pop()
        except IndexError:
            self._variable = contextvars.ContextVar('baton')
        self._variable.set(self)
        self._key = lock, slot
        self._process, self._loop = os.getpid(), asyncio._get_running_loop()
        _marks[self._key] = self

    def is_on_caller(self) -> bool:
        return self._variable.get(None) is self and not self.is_inherited()

    def is_in_callers_loop(self) -> bool:
        return (self._loop is not None and not self.is_inherited()
                and self._loop is asyncio._get_running_loop())

    def is_inherited(self) -> bool:
        return self._process != os.getpid()

    def is_current(self) -> bool:
        return _marks.get(self._key) is self

    def remove(self) -> None:
        if self.is_current():
            _marks.pop(self._key, None)
        _spare_variables.append(self._variable)


def holders_of(lock: Hashable, slots: int) -> list[Mark]:
    """Returns the mark of each slot, or nothing if any slot has no mark."""
    marks = []
    for slot in range(slots):
        if not (mark := _marks.get((lock, slot))):
            return []
        marks.append(mark)
    return marks


@contextlib.contextmanager
def task_waits_for(lock: Hashable) -> Iterator[None]:
    key = lock, asyncio.get_running_loop()
    _waiting[key] = _waiting.get(key, 0) + 1
    try:
        yield
    finally:
        _waiting[key] -= 1
        if not _waiting[key]:
            del _waiting[key]


def is_held_up_by_callers_loop(lock: Hashable, slots: int) -> bool:
    """True if tasks of the caller's event loop hold all slots, or will get them
    before the caller does."""
    marks = (_marks.get((lock, slot)) for slot in range(slots))
    holding = sum(1 for mark in marks if mark and mark.is_in_callers_loop())
    waiting = _waiting.get((lock, asyncio._get_running_loop()), 0)
    return holding + waiting >= slots
