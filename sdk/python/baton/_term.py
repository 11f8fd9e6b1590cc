from __future__ import annotations

import threading
from typing import Any

from ._time import now
from ._types import Reason, TermEnded


class AsyncTerm:
    """One time as the leader. Any thread may look at it.

    `epoch` rises with each leader; let your storage refuse lower ones. `slot`
    and `partition` count from 0, and are 0 if they don't apply. `state` comes
    from the predecessor, or is None. The successor gets it when the work
    ends."""

    def __init__(self, epoch: int, state: Any, until: float, *, slot: int = 0,
                 partition: int = 0) -> None:
        self.epoch, self.state = epoch, state
        self.slot, self.partition = slot, partition
        self._until = until
        self._reasons: list[Reason] = []  # if threads race, the first counts
        self._ended = threading.Event()

    def right(self) -> float:
        """Returns for how many seconds no other worker can lead, or 0 after
        the end."""
        # Reads the clock, because the work may resume before a timer.
        left = self._until - now()
        if left <= 0:
            self._end('expired')
        return 0.0 if self._reasons else left

    def check(self) -> None:
        """Raises TermEnded once the term has ended."""
        if not self.right():
            raise TermEnded(self._reasons[0])

    def _end(self, reason: Reason) -> None:
        if not self._reasons:
            self._reasons.append(reason)
            self._ended.set()


class Term(AsyncTerm):
    """One time as the leader, for threads."""

    def sleep(self, seconds: float | None = None) -> None:
        """Sleeps, but raises TermEnded as soon as the term ends. Without
        `seconds`, it only waits for that."""
        self._ended.wait(seconds)
        self.check()
