"""Runs a block of the app for one term, in a task or in a thread."""
from __future__ import annotations

import abc
import asyncio
import concurrent.futures
import contextlib
import os
import sys
from typing import Any, Generic, Iterator, TypeVar, cast

from . import _background, _exit
from ._session import Part
from ._term import AsyncTerm

T = TypeVar('T', bound=AsyncTerm)
U = TypeVar('U', bound=AsyncTerm)


class Turn(abc.ABC, Generic[T]):
    """Call win(), and then in any case leave(). hold() does both for a thread.
    `async with` does both, and cancels its block at the term's end, as
    asyncio.timeout() does at its deadline."""

    group: str
    stop_timeout: float | None
    part: Part | None = None  # of the term that the block works under
    _kind: type[T]  # of the term for `async with`
    exit_wait = _exit.WAIT  # for a thread's block
    _stopped = _cancelled = _working = False
    _winning: asyncio.Task[Any] | None = None

    @abc.abstractmethod
    async def win(self, kind: type[Any]) -> Any:
        """Returns a term of that class, and renews it from now on."""

    @abc.abstractmethod
    async def leave(self, failure: BaseException | None) -> Exception | None:
        """Takes the block's error. Returns the error to raise without one."""

    def stop(self) -> None:
        """Cancels the wait, or ends the term."""
        if self._winning and not self._stopped:
            self._winning.cancel()
        if self.part:
            self.part.end('stopped')
        self._stopped = True

    def spare_block(self) -> None:
        """From now on, the term's end doesn't cancel the block."""
        if self.part:
            self.part.cancel = None

    async def __aenter__(self) -> T:
        try:
            self._entered = await self._enter(self._kind)
        except BaseException as error:
            await self.leave(error)
            raise
        self._task = cast('asyncio.Task[Any]', asyncio.current_task())
        if sys.version_info >= (3, 11):
            self._others = self._task.cancelling()
        if self.part:
            self.part.cancel, self.part.task = self._cancel, self._task
        return self._entered

    async def __aexit__(self, kind: object, failure: BaseException | None,
                        _: object) -> None:
        self.spare_block()
        ours = self._cancelled
        # The block may have caught its cancellation, and returned early.
        interrupted = False
        if sys.version_info >= (3, 11):
            ours = ours and self._task.uncancel() <= self._others
            interrupted = self._task.cancelling() > self._others
        if not interrupted:
            self._note_outcome(failure)
        if ours and kind is asyncio.CancelledError:
            ended = self._entered._error()
            await self.leave(ended)
            raise ended
        refused = await self.leave(failure)
        if refused and not failure:
            raise refused

    @contextlib.contextmanager
    def hold(self, kind: type[U],
             waiting: set[concurrent.futures.Future[Any]] | None = None
             ) -> Iterator[U]:
        failure, refused, owner = None, None, os.getpid()
        with _exit.awaits(self.group, self.stop, lambda: self._working,
                          max(self.exit_wait, self.stop_timeout or 0)):
            try:
                term = _background.run(self._enter(kind), waiting)
                self._working = True
                yield term
            except BaseException as error:
                failure = error
                raise
            finally:
                self._working = False
                if os.getpid() == owner and not sys.is_finalizing():
                    self._note_outcome(failure)
                    refused = _background.submit(self._leave(failure)).result()
        if refused:
            raise refused

    def _note_outcome(self, failure: BaseException | None) -> None:
        """Work has finished if it succeeds before anything ends its term."""
        if self.part and (term := self.part.term):
            term._finished = term._left() > 0 and (
                failure is None or _exit.is_success(failure))

    async def _enter(self, kind: type[U]) -> U:
        if self._stopped:
            raise asyncio.CancelledError
        self._winning = asyncio.current_task()
        try:
            return cast(U, await self.win(kind))
        finally:
            self._winning = None

    async def _leave(self, failure: BaseException | None) -> Exception | None:
        """A thread stops waiting before its cancellation reaches win()."""
        if winning := self._winning:
            self.stop()
            await asyncio.wait([winning])
        return await self.leave(failure)

    def _cancel(self) -> None:
        self._cancelled = True
        self._task.cancel()
