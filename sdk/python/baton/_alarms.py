"""Timers that count a machine's sleep, which those of asyncio don't."""
from __future__ import annotations

import asyncio
import heapq
import itertools
import math
import weakref
from typing import Callable

from ._time import now_ms

# We read the clock at least this often, to notice the end of a sleep.
LOOK_MS = 250


class Alarms:
    """All alarms of an event loop. They share one of its timers."""

    # By the loop's id, so that an abandoned loop can be freed.
    _all: weakref.WeakValueDictionary[int, Alarms]
    _all = weakref.WeakValueDictionary()

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._numbers = itertools.count(1)
        self._callbacks: dict[int, Callable[[], object]] = {}
        self._heap: list[tuple[float, int]] = []  # includes cancelled alarms
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = math.inf

    @classmethod
    def here(cls) -> Alarms:
        key = id(asyncio.get_running_loop())
        return cls._all.get(key) or cls._all.setdefault(key, cls())

    def set(self, at_ms: float, callback: Callable[[], object]) -> int:
        """Returns a number above 0 for cancel()."""
        number = next(self._numbers)
        self._callbacks[number] = callback
        heapq.heappush(self._heap, (at_ms, number))
        if at_ms < self._timer_at:
            self._set_timer()
        return number

    def cancel(self, number: int) -> None:
        self._callbacks.pop(number, None)
        if len(self._heap) > 2 * len(self._callbacks):
            self._heap = sorted(alarm for alarm in self._heap
                                if alarm[1] in self._callbacks)

    def _set_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer, self._timer_at = None, math.inf
        if self._heap:
            self._timer_at = min(self._heap[0][0], now_ms() + LOOK_MS)
            self._timer = self._loop.call_later(
                (self._timer_at - now_ms()) / 1000, self._ring)

    def _ring(self) -> None:
        now = now_ms()
        try:
            while self._heap and self._heap[0][0] <= now:
                _, number = heapq.heappop(self._heap)
                if callback := self._callbacks.pop(number, None):
                    callback()
        finally:
            self._set_timer()
