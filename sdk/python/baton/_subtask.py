"""Tells an async job's cancellation by its caller from a timeout inside it.

Task.cancelling() can't do that. Python 3.10 lacks it, and it keeps counting the
internal cancellations of TaskGroup (before 3.13) and of older HTTP clients."""
from __future__ import annotations

import asyncio
from typing import Any, Callable, Coroutine, TypeVar

T = TypeVar('T')


class _Waiter(asyncio.Future[None]):
    """Cancelling a task calls cancel() on the future that it awaits."""

    def __init__(self, subtask: asyncio.Task[Any],
                 on_cancel: Callable[[], object]) -> None:
        super().__init__()
        self._subtask, self._on_cancel = subtask, on_cancel
        subtask.add_done_callback(lambda _: self.set_result(None))

    def cancel(self, msg: Any = None) -> bool:
        self._on_cancel()
        return self._subtask.cancel(msg)


async def run(work: Callable[[], Coroutine[Any, Any, T]],
              on_cancel: Callable[[], object]) -> T:
    """Awaits the work in its own task. If the caller is cancelled, it calls
    `on_cancel`, cancels that task, and keeps waiting for it."""
    async def catch_exit() -> T | None:
        try:
            return await work()
        except (SystemExit, KeyboardInterrupt) as error:
            # From a task, these would stop the loop and bypass the caller.
            exits.append(error)
            return None

    exits: list[BaseException] = []
    subtask: asyncio.Task[Any] = asyncio.create_task(catch_exit())
    await _Waiter(subtask, on_cancel)
    if exits:
        raise exits.pop()
    value: T = subtask.result()
    return value
