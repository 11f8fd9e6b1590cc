"""The app's side of a lock or a job: a thread or task waits for its turn, does
the work, and leaves. The driver usually runs in the background loop."""
from __future__ import annotations

import asyncio
import contextlib
import os
import sys
from typing import Any, Callable, Generic, Iterator, TypeVar, cast

from . import _background, _exit, _nesting
from ._alarms import Alarms
from ._claim import Claim, ClaimDriver
from ._lead import LockDriver
from ._log import LOG
from ._route import Route
from ._term import AsyncRun, AsyncTerm, Term
from ._time import now_ms
from ._types import BatonError, TermEnded, describe

T = TypeVar('T', bound=AsyncTerm)


class Turn(Generic[T]):
    term: T

    def __init__(self, claim: Claim, term_class: type[T],
                 new_driver: Callable[..., ClaimDriver[Any]] = LockDriver
                 ) -> None:
        self.claim = claim
        self.mark: _nesting.Mark | None = None  # while the work holds the lock
        self._term_class, self._new_driver = term_class, new_driver
        self._driver: ClaimDriver[Any] | None = None
        self.was_cancelled = False  # by the caller of an async job
        self._is_stopped = False
        self._ahead: list[_nesting.Mark] = []  # the holders in this process

    # In the driver's loop

    def stop(self) -> None:
        """Cancels the wait, or ends the term."""
        self._is_stopped = True
        if self._driver:
            self._driver.stop()

    async def _win(self, app_loop: asyncio.AbstractEventLoop | None) -> T:
        self._driver = None
        if self._is_stopped:
            raise asyncio.CancelledError
        self._driver = self._new_driver(
            self.claim, Route(self.claim.relays, app_loop), self._term_class)
        if not (self._ahead and self.claim.is_safe):
            return cast(T, await self._driver.win())
        alarms = Alarms.here()
        alarm = alarms.set(now_ms() + self.claim.relays.timeout * 1000,
                           self._warn_of_long_wait)
        try:
            return cast(T, await self._driver.win())
        finally:
            alarms.cancel(alarm)

    def _warn_of_long_wait(self) -> None:
        """The holder may be waiting for this thread or child process."""
        if all(mark.is_current() for mark in self._ahead):
            name = self.claim.options.name
            holder = ('the parent process held at the fork'
                      if self._ahead[0].is_inherited()
                      else 'this process holds')
            self.claim.relays.warn(
                (name, 'waiting'), f'a call is still waiting for {name}, which '
                f'{holder}; check for a missing release() or a nested lock')

    async def _leave(self, failure: str | None) -> Exception | None:
        return await self._driver.leave(failure) if self._driver else None

    # In the app's thread or task

    def _prepare(self) -> None:
        self._process = os.getpid()
        claim, name = self.claim, self.claim.options.name
        self._ahead = _nesting.holders_of(
            claim.lock_key(), claim.options.fields.get('slots') or 1)
        if self._ahead and all(mark.is_on_caller() for mark in self._ahead):
            text = (f'this thread or task already holds {name}, and locks are '
                    'not re-entrant')
            if claim.is_safe:
                raise BatonError('INVALID', text)
            if claim.timeout > 0:
                claim.relays.warn((name, 'nested'), f'{text}, so the nested '
                                  'call waits for itself; lock() refuses that')

    def _begin_work(self, term: T) -> T:
        self.term = term
        if term.epoch:
            self.mark = _nesting.Mark(self.claim.lock_key(), term.slot)
        return term

    def _end_work(self, error: BaseException | None) -> str | None:
        """Ends the term, and describes the work's failure, if any."""
        failure = None if error is None else self._failure_for(error)
        if self.mark:
            self.mark.remove()
            self.mark = None
            self.term._finished = not failure and self.term._left() > 0
            if _exit.is_failure(error):
                self.term._note_failure()
            self.term._end('closed')
        return failure

    def _failure_for(self, error: BaseException) -> str | None:
        if not _exit.is_success(error):
            return describe(error)
        if self.claim.is_safe and (self.was_cancelled
                                   or _exit.follows_interruption(error)):
            if self.mark and isinstance(self.term, AsyncRun):
                LOG.warning('baton: the job %s exits with status 0 after an '
                            'interruption, which counts as a failed attempt',
                            self.claim.options.name)
            return 'exited after an interruption'
        return None

    def _may_leave(self) -> bool:
        """A forked child must not release its parent's lock."""
        return not sys.is_finalizing() and os.getpid() == self._process

    def _check_inherited_term(self, error: BaseException | None) -> None:
        """A forked child gets no renewals and no news, so only the cluster can
        tell whether its parent has held the lock until now."""
        if (self.claim.is_safe and self.mark and not sys.is_finalizing()
                and (error is None or _exit.is_success(error))):
            try:
                is_held = _background.run(AsyncTerm.verify(self.term))
            except BatonError as failure:
                raise TermEnded('expired') from failure
            if not is_held:
                raise TermEnded('lost')


class ThreadTurn(Turn[T]):
    def enter(self, waiting: set[_background.Call[Any]] | None = None,
              exit_wait: float = _exit.BRIEF) -> T:
        """An exit waits up to `exit_wait` for the work of a daemon thread."""
        options = self.claim.options
        self._prepare()
        self._refuse_to_block_holder()
        self._block = _exit.Block(
            options.name, self.stop, lambda: self.mark is not None,
            max(exit_wait, options.stop_timeout or 0))
        try:
            return self._begin_work(_background.run(self._win(None), waiting))
        except BaseException as error:
            self.exit(error)
            raise

    def _refuse_to_block_holder(self) -> None:
        """A try doesn't wait, and a job may be finished or skipped."""
        claim = self.claim
        if (claim.is_safe and claim.timeout > 0 and self._term_class is Term
                and _nesting.is_held_up_by_callers_loop(
                    claim.lock_key(), claim.options.fields.get('slots') or 1)):
            raise BatonError(
                'INVALID', 'another task of this event loop holds or awaits '
                f"{claim.options.name}, and can't release it while this call "
                'blocks the loop; use `async with`')

    def exit(self, error: BaseException | None) -> None:
        """Takes the work's error. It is safe in finalizers, on any thread."""
        if not self._may_leave():
            self._check_inherited_term(error)
            return
        try:
            problem = _background.finish(self._leave(self._end_work(error)))
        finally:
            self._block.end(error)
        if problem:
            raise problem

    @contextlib.contextmanager
    def held(self, waiting: set[_background.Call[Any]] | None = None,
             exit_wait: float = _exit.BRIEF) -> Iterator[T]:
        term = self.enter(waiting, exit_wait)
        try:
            yield term
        except BaseException as error:
            self.exit(error)
            raise
        self.exit(None)


class TaskTurn(Turn[T]):
    """`async with` cancels its block at the term's end, as asyncio.timeout()
    does at its deadline. The driver runs in the task's own loop, so a leader
    whose loop hangs is replaced."""

    _task: asyncio.Task[Any] | None = None  # that runs the block
    _may_cancel = _has_cancelled = False

    async def __aenter__(self) -> T:
        term = await self.enter()
        self._task = task = cast('asyncio.Task[Any]', asyncio.current_task())
        self._may_cancel, self._has_cancelled = True, False
        if sys.version_info >= (3, 11):
            self._earlier_cancellations = task.cancelling()
        term._call_at_end(task.get_loop(), self._cancel_block)
        return term

    async def __aexit__(self, _: object, error: BaseException | None,
                        __: object) -> None:
        await self.exit(error)

    async def enter(self) -> T:
        self._prepare()
        self._task = None
        try:
            return self._begin_work(await self._await_term())
        except BaseException as error:
            await self.exit(error)
            raise

    async def exit(self, error: BaseException | None) -> None:
        self.spare_block()
        if not self._may_leave():
            self._check_inherited_term(error)
            return
        ended = None
        is_cancelled_by_app = self._is_cancelled_by_app()
        if (self._has_cancelled and not is_cancelled_by_app
                and isinstance(error, asyncio.CancelledError)):
            ended = self.term._error()
        failure = self._end_work(ended or error)
        if is_cancelled_by_app:
            # The block may have caught that cancellation, and returned early.
            self.term._finished = False
        problem = await self._await_leave(failure)
        if raised := ended or problem:
            raise raised

    def note_cancellation(self) -> None:
        self.was_cancelled = True

    def spare_block(self) -> None:
        """From now on, the term's end doesn't cancel the block."""
        self._may_cancel = False

    def _cancel_block(self) -> None:
        if self._may_cancel and self._task and self.term.epoch:
            self._may_cancel, self._has_cancelled = False, True
            self.term._end_seen = True
            self._task.cancel()

    def _is_cancelled_by_app(self) -> bool:
        """Withdraws our own cancellation, and looks for others."""
        if sys.version_info >= (3, 11) and self._task:
            if self._has_cancelled:
                self._task.uncancel()
            return self._task.cancelling() > self._earlier_cancellations
        return False

    async def _await_term(self) -> T:
        return await self._win(None)

    async def _await_leave(self, failure: str | None) -> Exception | None:
        return await self._leave(failure)


class BackgroundTaskTurn(TaskTurn[T]):
    """The driver runs in the background, so the work may block its loop."""

    async def _await_term(self) -> T:
        call = _background.Call(self._win(asyncio.get_running_loop()))
        try:
            with _nesting.task_waits_for(self.claim.lock_key()):
                return await call.result_async()
        finally:
            call.cancel()

    async def _await_leave(self, failure: str | None) -> Exception | None:
        call = _background.Call(self._leave(failure))
        try:
            return await call.result_async()
        except asyncio.CancelledError:
            # The process may be about to exit, and an unrecorded job would run
            # again. A second cancellation does end this wait.
            await call.result_async()
            raise
