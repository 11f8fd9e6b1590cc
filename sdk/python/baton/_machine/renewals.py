"""Combines the renewals of many similar locks into a few requests."""
from __future__ import annotations

from math import ceil, inf
from typing import Hashable, Literal, NamedTuple

from .base import Machine


class Limits(NamedTuple):
    requests: int  # may be pending before renewals have to gather
    sessions: int  # in one request


HOLDERS = Limits(requests=4, sessions=1024)
# News for one session ends the wait of its whole list, and waiters expect news.
WAITERS = Limits(requests=32, sessions=64)
GATHER_MS = 20


class RenewalsMachine(Machine):
    def __init__(self, wait_ms: int, holders: bool = False) -> None:
        self._grid_ms = min(wait_ms, 1000)
        self._holders = holders
        self._limits = HOLDERS if holders else WAITERS
        # Each lock's `sessions` and `answer_by`, in the order of arrival.
        self._queue: dict[Hashable, tuple[int, float]] = {}
        self._queued_at = 0.0
        self._due_at = inf  # the earliest `answer_by` since the queue was empty
        self._rest_until = 0.0
        self._pending = 0  # requests

    @property
    def state(self) -> Literal['idle', 'prompt', 'gathering']:
        if self._pending >= self._limits.requests:
            return 'gathering'
        return 'prompt' if self._pending or self._queue else 'idle'

    @property
    def wake_at(self) -> float:
        """Only a `tick` sends, so the locks of one answer stay in one list."""
        if not self._queue:
            return inf
        gather_ms = GATHER_MS if self.state == 'gathering' else 0
        return max(self._queued_at + gather_ms,
                   min(self._rest_until, self._due_at))

    def _on_add(self, lock: Hashable, sessions: int, answer_by: float) -> None:
        self._on_add_all({lock: (sessions, answer_by)})

    def _on_add_all(self, locks: dict[Hashable, tuple[int, float]]) -> None:
        """The same as an `add` for each lock."""
        if not self._queue:
            self._queued_at, self._due_at = self._now, inf
        self._queue.update(locks)
        self._due_at = min(self._due_at, *(by for _, by in locks.values()))

    def _on_remove(self, lock: Hashable) -> None:
        self._queue.pop(lock, None)

    def _on_settled(self, sent: float, sessions: int) -> None:
        self._pending -= 1
        if self._holders:
            # Each release ends the wait of a list. Without a rest, frequent
            # releases would have all the other locks renewed continuously.
            self._rest_until = max(self._rest_until, sent + sessions // 2)

    def _on_tick(self) -> None:
        if self._now >= self.wake_at:
            while self._queue:
                self._send_list()

    def _send_list(self) -> None:
        locks: list[Hashable] = []
        room, end = self._limits.sessions, inf
        for lock, (sessions, answer_by) in self._queue.items():
            if locks and sessions > room:
                break
            locks.append(lock)
            room -= sessions
            end = min(end, answer_by)
        for lock in locks:
            del self._queue[lock]
        # Short lists end on a common grid, so they return together and merge.
        if self.state == 'gathering' and room > self._limits.sessions / 2:
            end = min(end, (self._now // self._grid_ms + 1) * self._grid_ms)
        self._pending += 1
        self._emit('send', locks=locks, wait_ms=max(ceil(end - self._now), 0))
