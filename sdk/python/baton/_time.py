from __future__ import annotations

import asyncio
import sys
import time
from typing import Awaitable, TypeVar

T = TypeVar('T')


def now() -> float:
    """Monotonic seconds that also count while the machine sleeps."""
    if sys.platform == 'linux':
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    elif sys.platform == 'darwin':
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    else:
        return time.monotonic()


def milliseconds(seconds: float | None) -> int | None:
    return None if seconds is None else round(seconds * 1000)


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
