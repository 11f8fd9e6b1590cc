from __future__ import annotations

import threading
from typing import Any

from ._time import now
from ._types import Reason, TermEnded


class Right:
    """The renewals and the work share this. Any thread may use it."""

    def __init__(self, until: float) -> None:
        self.until = until
        self.reason: Reason | None = None
        self.ended = threading.Event()
        self._lock = threading.Lock()

    def end(self, reason: Reason) -> None:
        with self._lock:
            self.reason = self.reason or reason
        self.ended.set()

    def left(self) -> float:
        """Reads the clock, because the work may resume before a timer."""
        left = self.until - now()
        if left <= 0:
            self.end('expired')
        return 0.0 if self.reason else left


class AsyncTerm:
    """One time as the leader.

    `epoch` rises with each leader; let your storage refuse lower ones. `slot`
    and `partition` count from 0, and are 0 if they don't apply. `state` comes
    from the predecessor, or is None. The successor gets it when the work
    ends."""

    def __init__(self, epoch: int, slot: int, state: Any, right: Right,
                 partition: int = 0) -> None:
        self.epoch = epoch
        self.slot = slot
        self.partition = partition
        self.state = state
        self._right = right

    def right(self) -> float:
        """Returns for how many seconds no other worker can lead, or 0 after
        the end."""
        return self._right.left()

    def check(self) -> None:
        """Raises TermEnded once the term has ended."""
        self._right.left()
        if self._right.reason:
            raise TermEnded(self._right.reason)


class Term(AsyncTerm):
    """One time as the leader, for threads."""

    def sleep(self, seconds: float | None = None) -> None:
        """Sleeps, but raises TermEnded as soon as the term ends. Without
        `seconds`, it only waits for that."""
        self._right.ended.wait(seconds)
        self.check()
