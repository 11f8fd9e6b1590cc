"""One event loop in a background thread does the work of all clients for
threads, so renewals go on whatever the callers do."""
from __future__ import annotations

import asyncio
import concurrent.futures
import os
import threading
from typing import Any, Callable, Coroutine, TypeVar

from . import _gevent

T = TypeVar('T')

# By process id: a forked child has no thread for its parent's loop.
_loops: dict[int, asyncio.AbstractEventLoop] = {}


class _Threads(concurrent.futures.ThreadPoolExecutor):
    """Gives each job a thread. A real pool would limit the partitions, and
    refuse names to resolve and tokens once the main thread has ended."""

    def submit(self, job: Callable[..., T], /, *args: Any,
               **kwargs: Any) -> concurrent.futures.Future[T]:
        def run() -> None:
            try:
                future.set_result(job(*args, **kwargs))
            except StopIteration as error:  # asyncio's futures refuse it
                future.set_exception(RuntimeError(error))
            except BaseException as error:
                future.set_exception(error)

        future: concurrent.futures.Future[T] = concurrent.futures.Future()
        future.set_running_or_notify_cancel()
        threading.Thread(target=run, daemon=True).start()
        return future


def _loop() -> asyncio.AbstractEventLoop:
    loop = _loops.get(os.getpid())
    if loop is None:
        # Without a lock, which a fork could leave held.
        new = (_gevent.Loop() if _gevent.has_patched()
               else asyncio.new_event_loop())
        new.set_default_executor(_Threads())
        loop = _loops.setdefault(os.getpid(), new)
        if loop is new:
            threading.Thread(target=loop.run_forever, name='baton',
                             daemon=True).start()
        else:
            new.close()
    return loop


def is_running() -> bool:
    return os.getpid() in _loops


def call_soon(function: Callable[[], object]) -> None:
    _loop().call_soon_threadsafe(function)


def submit(work: Coroutine[Any, Any, T]) -> concurrent.futures.Future[T]:
    return asyncio.run_coroutine_threadsafe(work, _loop())


def run(work: Coroutine[Any, Any, T],
        waiting: set[concurrent.futures.Future[Any]] | None = None) -> T:
    """Waits for the result. Meanwhile, another thread can cancel the work
    through `waiting`."""
    waiting = set() if waiting is None else waiting
    future = submit(work)
    waiting.add(future)
    try:
        return future.result()
    finally:
        waiting.discard(future)
        future.cancel()  # after Ctrl-C
