"""Finds callers that ask for a lock which they already hold."""
from __future__ import annotations

import contextvars
import os
from typing import Hashable

# The marks of the locks that this process holds, by lock and slot.
_marks: dict[tuple[Hashable, int], Mark] = {}
# A context never forgets a variable, so released marks pass theirs on.
_spare_variables: list[contextvars.ContextVar[Mark]] = []

if hasattr(os, 'register_at_fork'):
    os.register_at_fork(after_in_child=_marks.clear)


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
        _marks[self._key] = self

    def is_on_caller(self) -> bool:
        return self._variable.get(None) is self

    def remove(self) -> None:
        if _marks.get(self._key) is self:
            _marks.pop(self._key, None)
        _spare_variables.append(self._variable)


def is_held_by_caller(lock: Hashable, slots: int) -> bool:
    """True if the caller holds every slot, and so would wait for itself."""
    marks = (_marks.get((lock, slot)) for slot in range(slots))
    return all(mark and mark.is_on_caller() for mark in marks)
