"""One event loop in a background thread serves all clients for threads, and
all locks and jobs, so renewals go on whatever the callers do.

A finalizer or signal handler can call the library on any thread, between any
two lines. Two rules prevent a deadlock: the loop takes no lock that another
thread may hold, and code that has interrupted the loop never waits for it."""
from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import os
import sys
import threading
from typing import Any, Callable, Coroutine, Generic, TypeVar

from . import _gevent
from ._latch import Latch
from ._time import start
from ._types import BatonError

T = TypeVar('T')

# By process id: a forked child has no thread for its parent's loop.
_loops: dict[int, asyncio.AbstractEventLoop] = {}
# The loop is blocked until these threads have started.
_starting: set[threading.Thread] = set()

if hasattr(os, 'register_at_fork'):
    os.register_at_fork(after_in_child=_starting.clear)


def start_thread(run: Callable[[], object]) -> None:
    def begin() -> None:
        _starting.discard(thread)
        run()

    thread = threading.Thread(target=begin, name='baton', daemon=True)
    _starting.add(thread)
    try:
        thread.start()
    finally:
        _starting.discard(thread)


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
        start_thread(run)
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
            start_thread(loop.run_forever)
        else:
            new.close()
    return loop


def is_running() -> bool:
    return os.getpid() in _loops


def is_current() -> bool:
    return is_running() and asyncio._get_running_loop() is _loop()


def can_wait() -> bool:
    """False if the loop can't go on until the caller has returned."""
    return not (is_current() or _gevent.is_in_hub() or sys.is_finalizing()
                or any(thread.ident == threading.get_ident()
                       for thread in _starting.copy()))


def call_soon(function: Callable[[], object]) -> None:
    _loop().call_soon_threadsafe(function)


class Call(Generic[T]):
    """Runs a coroutine in the loop. Unlike a concurrent.futures.Future, it
    shares no lock with the waiting thread."""

    # A loop has only weak references to its tasks.
    _running: set[Call[Any]] = set()

    def __init__(self, work: Coroutine[Any, Any, T]) -> None:
        self.done = Latch()
        self._process = os.getpid()
        self._awaiting: list[asyncio.Future[None]] = []
        call_soon(lambda: self._start(work))

    def cancel(self) -> None:
        if not self.done.is_set() and self._process == os.getpid():
            call_soon(lambda: self.task.cancel())

    def result(self) -> T:
        self.done.wait()
        if self.task.cancelled():
            raise concurrent.futures.CancelledError
        return self.task.result()

    async def result_async(self) -> T:
        """Waits in the app's event loop."""
        woken = asyncio.get_running_loop().create_future()
        self._awaiting.append(woken)
        if not self.done.is_set():
            await woken
        return self.task.result()

    def _start(self, work: Coroutine[Any, Any, T]) -> None:
        self._running.add(self)
        self.task = start(work)
        self.task.add_done_callback(self._finish)

    def _finish(self, _: object) -> None:
        self._running.discard(self)
        self.done.set()
        for woken in self._awaiting:
            with contextlib.suppress(RuntimeError):  # its loop has closed
                woken.get_loop().call_soon_threadsafe(_wake, woken)


def _wake(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


def run(work: Coroutine[Any, Any, T],
        waiting: set[Call[Any]] | None = None) -> T:
    """Waits for the result. Meanwhile, another thread can cancel the work
    through `waiting`."""
    if not can_wait():
        work.close()
        raise BatonError('INVALID', 'this finalizer or signal handler has '
                         "interrupted the library, so it can't wait for a "
                         'call; make the call in another thread')
    waiting = set() if waiting is None else waiting
    call = Call(work)
    waiting.add(call)
    try:
        return call.result()
    finally:
        waiting.discard(call)
        call.cancel()  # after Ctrl-C


def finish(work: Coroutine[Any, Any, T]) -> T | None:
    """Runs a clean-up, which nothing cancels. Waits for it if that is safe."""
    call = Call(work)
    return call.result() if can_wait() else None
