"""Electors lead in the background, one term after another."""
from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import inspect
import os
import threading
import weakref
from typing import Any, Callable, Generic, TypeVar

from . import _background, _exit, _gevent, _reloader
from ._claim import Claim
from ._json import encode
from ._latch import Latch
from ._log import LOG
from ._session import STOP_TIMEOUT
from ._term import AsyncTerm, Term
from ._time import Backoff, start, within
from ._turn import TaskTurn, ThreadTurn
from ._types import Reason, TermEnded

T = TypeVar('T', bound=AsyncTerm)

# on_elected waits at most this long for the value to be published.
PUBLISH_WAIT = 2.0

_electors: weakref.WeakSet[_Elector[Any]] = weakref.WeakSet()


def _after_fork() -> None:
    for elector in _electors:
        elector._leave_to_parent()


if hasattr(os, 'register_at_fork'):
    os.register_at_fork(after_in_child=_after_fork)


class _Elector(Generic[T]):
    def __init__(self, claim: Claim, value: Any,
                 on_elected: Callable[[T], object] | None,
                 on_lost: Callable[[Reason], object] | None) -> None:
        # Wrong arguments must fail here, and not in the background.
        encode({'value': value})
        self._claim, self._value = claim, value
        self._group = claim.options.name
        self._stop_timeout = claim.options.stop_timeout or STOP_TIMEOUT
        self._publishing: asyncio.Future[None] | None = None
        self._on_elected, self._on_lost = on_elected, on_lost
        self._term: T | None = None
        self._backoff = Backoff()
        self._started = False  # in this process
        self._inherited = False  # only the parent has started it
        _electors.add(self)

    @property
    def is_leader(self) -> bool:
        """True while this process is the leader. It checks the lease against
        the clock, so it is accurate even after a long pause."""
        return self.term is not None

    @property
    def term(self) -> T | None:
        """The current term, or None if this process isn't the leader."""
        if self._inherited:
            self._inherited = False
            LOG.warning('baton: the elector of %s was started before a fork, '
                        'so only the parent contends; call start() in each '
                        "worker instead, as in gunicorn's post_worker_init",
                        self._group)
        term = self._term
        return term if term and term.right() else None

    def _leave_to_parent(self) -> None:
        self._inherited, self._started = self._started, False
        if self._term:
            # Under gevent, the child has a copy of the running work.
            self._term._until = 0

    async def _begin_publishing(self, term: T) -> None:
        """Waits for the first attempt. A full namespace refuses the value, but
        must not leave the app without a leader."""
        async def publish() -> None:
            backoff = Backoff()
            while term._left() and not term._has_published:
                try:
                    return await term._write('publish', value=self._value)
                except Exception as error:
                    self._claim.relays.warn(
                        (self._group, 'publish'), 'the elector of '
                        f"{self._group} leads, but can't publish its value "
                        f'yet: {error}')
                finally:
                    attempted.set()
                await asyncio.sleep(backoff.failed())
            attempted.set()

        attempted = asyncio.Event()
        self._publishing = start(publish())
        with contextlib.suppress(TimeoutError):
            await within(PUBLISH_WAIT, attempted.wait())

    def _end_publishing(self) -> None:
        if self._publishing:
            self._publishing.cancel()

    def _pause_after(self, error: Exception) -> float:
        pause = self._backoff.failed()
        LOG.error('baton: the elector of %s contends again in %.1f s: %s',
                  self._group, pause, error, exc_info=error)
        return pause

    def _report_slow_stop(self) -> None:
        LOG.warning('baton: the elector of %s still waits for its callbacks to '
                    'return', self._group)


class Elector(_Elector[Term]):
    """Takes part in a leader election in a background thread. Create it with
    Client.elector(). A `with` block starts and stops it."""

    def __enter__(self) -> Elector:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> Elector:
        """Joins the election and returns immediately. Does nothing if the
        elector is already running."""
        if not self._started:
            self._started, self._inherited = True, False
            self._stopped = Latch()
            self._turn = ThreadTurn(self._claim, Term)
            self._thread = threading.Thread(
                target=self._contend, args=(self._stopped,), daemon=True,
                name=f'baton {self._group}')
            self._thread.start()
            _reloader.warn_in_parent(self._group, self._stopped)
        return self

    def stop(self) -> None:
        """Leaves the election. Waits until the callbacks have finished and
        leadership has been handed over, unless called from a callback."""
        if not self._started:
            return
        self._stopped.set()
        if term := self._term:
            term._end('stopped')
        _background.call_soon(self._turn.stop)
        thread = self._thread
        if thread is not threading.current_thread() and _background.can_wait():
            thread.join(self._stop_timeout)
            if thread.is_alive():
                self._report_slow_stop()
                thread.join()

    def _contend(self, stopped: Latch) -> None:
        owner = os.getpid()
        try:
            while os.getpid() == owner:
                # In this order, stop() finds the turn or we find its flag.
                self._turn = ThreadTurn(self._claim, Term)
                if stopped.is_set():
                    return
                try:
                    with self._turn.held(exit_wait=_exit.WAIT) as term:
                        self._lead(term, owner)
                except Exception as error:
                    if not (stopped.is_set() and isinstance(
                            error, concurrent.futures.CancelledError)):
                        stopped.wait(self._pause_after(error))
        finally:
            if os.getpid() == owner:
                self._started = False
            elif _gevent.has_patched():
                _gevent.halt()

    def _lead(self, term: Term, owner: int) -> None:
        if self._value is not None:
            _background.run(self._begin_publishing(term))
        if not term.right():
            return
        self._term = term
        try:
            if self._on_elected:
                self._on_elected(term)
            term.sleep()
        except TermEnded:
            if term.right():  # it is that of another term
                term._note_failure()
                raise
        except Exception:
            term._note_failure()
            raise
        finally:
            term._end('closed')
            if os.getpid() == owner:
                _background.call_soon(self._end_publishing)
                if self._on_lost:
                    self._on_lost(term._error().reason)


async def _call(callback: Callable[[Any], object] | None, given: Any) -> None:
    if callback and inspect.isawaitable(result := callback(given)):
        await result


class AsyncElector(_Elector[AsyncTerm]):
    """Takes part in a leader election in a background task. Create it with
    AsyncClient.elector(). An `async with` block starts and stops it."""

    async def __aenter__(self) -> AsyncElector:
        return self.start()

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    def start(self) -> AsyncElector:
        """Joins the election, using the running event loop. Does nothing if the
        elector is already running."""
        if not self._started or self._task.done():
            loop = asyncio.get_running_loop()
            self._started, self._inherited = True, False
            self._stopped = asyncio.Event()
            self._turn = TaskTurn(self._claim, AsyncTerm)
            self._task: asyncio.Task[None] = loop.create_task(self._contend())
        return self

    async def stop(self) -> None:
        """Leaves the election. Waits until the callbacks have finished and
        leadership has been handed over, unless called from a callback."""
        if not self._started or self._task.done():
            return
        self._stopped.set()
        self._turn.stop()
        task = self._task
        if task is asyncio.current_task():
            return await asyncio.sleep(0)  # takes the term's cancellation
        await asyncio.wait([task], timeout=self._stop_timeout)
        if not task.done():
            self._report_slow_stop()
            await asyncio.wait([task])

    async def _contend(self) -> None:
        # This task shows the loop's end, also if a callback has swallowed its
        # own cancellation.
        ending = start(self._stopped.wait())
        try:
            while not self._stopped.is_set() and not ending.done():
                self._turn = TaskTurn(self._claim, AsyncTerm)
                try:
                    async with self._turn as term:
                        await self._lead(term, ending)
                except Exception as error:
                    await asyncio.wait([ending],
                                       timeout=self._pause_after(error))
        finally:
            ending.cancel()

    async def _lead(self, term: AsyncTerm, ending: asyncio.Future[Any]) -> None:
        try:
            if self._value is not None:
                await self._begin_publishing(term)
            term.check()
            self._term = term
            await _call(self._on_elected, term)
            term.check()
            await asyncio.wait([ending])
            term._end('stopped')
        except (TermEnded, asyncio.CancelledError) as error:
            self._turn.spare_block()
            await asyncio.sleep(0)  # lets the loop's end reach `ending`
            if ending.done():
                term._end('stopped')
            elif term.right():
                term._note_failure()
                raise RuntimeError('on_elected was interrupted while its term '
                                   'lasted') from error
        except Exception:
            term._note_failure()
            raise
        finally:
            self._turn.spare_block()
            term._end('closed')
            self._end_publishing()
            if self._term is term:
                await _call(self._on_lost, term._error().reason)
