from __future__ import annotations

import asyncio
import random
import sys
import time
from typing import Awaitable, TypeVar

T = TypeVar('T')

BACKOFF_MIN, BACKOFF_MAX = 0.5, 30.0


def now() -> float:
    """Monotonic seconds that also count while the machine sleeps."""
    if sys.platform == 'linux':
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    elif sys.platform == 'darwin':
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    else:
        return time.monotonic()


def now_ms() -> float:
    """The time of the state machines."""
    return now() * 1000


def start(work: Awaitable[T]) -> asyncio.Future[T]:
    """Returns a task whose error needn't be fetched."""
    task = asyncio.ensure_future(work)
    task.add_done_callback(lambda _: task.cancelled() or task.exception())
    return task


async def within(seconds: float | None, work: Awaitable[T]) -> T:
    """Like asyncio.wait_for(), which can lose a cancellation before 3.12."""
    task = start(work)
    try:
        await asyncio.wait([task], timeout=seconds)
        if not task.done():
            raise TimeoutError('timeout')
        return task.result()
    finally:
        task.cancel()


class Backoff:
    """The pauses between the attempts of work that keeps failing."""

    def __init__(self) -> None:
        self.failures = 0  # in a row
        self._pause = self._forget_at = 0.0

    def failed(self) -> float:
        """Returns the pause before the next attempt."""
        if now() > self._forget_at:
            self.failures, self._pause = 0, 0
        self.failures += 1
        self._pause = min(max(2 * self._pause, BACKOFF_MIN), BACKOFF_MAX)
        self._forget_at = now() + self._pause + 2 * BACKOFF_MAX
        return self._pause * random.uniform(0.5, 1)
