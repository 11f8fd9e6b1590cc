"""What the drivers of a lock and of a job have in common."""
from __future__ import annotations

import abc
import asyncio
import dataclasses
import math
from typing import Hashable, TypeVar

from ._driver import Driver
from ._durations import Duration, seconds_of
from ._log import LOG
from ._machine.base import Machine
from ._relays import Relays
from ._route import Route
from ._session import SessionOptions
from ._term import AsyncTerm
from ._time import now_ms
from ._types import BatonError, HeldError, TermEnded, Unreachable

M = TypeVar('M', bound=Machine)


@dataclasses.dataclass(frozen=True)
class Claim:
    """What a call of lead(), lock() or once() asks for."""
    relays: Relays
    options: SessionOptions
    timeout: float = math.inf  # of the wait
    max_run: float | None = None
    # lock() and the decorator raise errors where the other forms only warn.
    is_safe: bool = False

    def lock_key(self) -> Hashable:
        """Equal for claims that contend with each other."""
        fields = self.options.fields
        pool = (fields.get('pool') or 'slots') if fields.get('slots') else None
        return self.relays.key, self.options.group, fields.get('role'), pool


def timeout_of(timeout: Duration | None) -> float:
    return math.inf if timeout is None else seconds_of('timeout', timeout)


def max_run_of(max_run: Duration | None) -> float | None:
    seconds = seconds_of('max_run', max_run)
    if seconds is not None and seconds <= 0:
        raise ValueError(f'expected a max_run above 0, not {max_run!r}')
    return seconds


class ClaimDriver(Driver[M], abc.ABC):
    """Call win(), do the work, and then in any case call leave()."""

    def __init__(self, machine: M, claim: Claim, route: Route) -> None:
        super().__init__(machine)
        self.claim, self.options, self.route = claim, claim.options, route
        self.begun: asyncio.Future[AsyncTerm] = asyncio.Future()
        self.done: asyncio.Future[str] = asyncio.Future()  # with the outcome
        self.error: BaseException | None = None  # of the last failed request
        self._overrun: Exception | None = None
        self._max_run_alarm = 0

    async def win(self) -> AsyncTerm:
        """Waits until the work may begin."""
        self.step('start')
        ends: list[asyncio.Future[AsyncTerm] | asyncio.Future[str]]
        ends = [self.begun, self.done]
        await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        if self.begun.done():
            return self.begun.result()
        return self._end_without_work(self.done.result())

    async def leave(self, failure: str | None) -> Exception | None:
        """`failure` describes the work's own error. Returns the error that the
        caller raises if the work had none."""
        self._alarms.cancel(self._max_run_alarm)
        self.release(failure)
        outcome = await asyncio.shield(self.done)
        if failure or not self.begun.done():
            return None
        return self._overrun or self._error_after_work(outcome)

    def stop(self) -> None:
        """Cancels the wait, or ends the term."""
        self.step('stop')

    @abc.abstractmethod
    def release(self, failure: str | None = None) -> None:
        """Begins to leave. A second call has no effect."""

    @abc.abstractmethod
    def _error_after_work(self, outcome: str) -> Exception | None:
        """Judges work that has returned normally."""

    def _error_for_state(self, refusal: Exception | None) -> Exception | None:
        """From a safe form, an error would claim that the work hasn't run."""
        if refusal and self.claim.is_safe:
            LOG.warning("baton: the state of %s wasn't handed over: %s",
                        self.options.name, refusal)
            return None
        return refusal

    def _end_without_work(self, outcome: str) -> AsyncTerm:
        if outcome == 'cancelled':
            raise asyncio.CancelledError
        if outcome == 'held':
            raise HeldError('CONFLICT', f'another holds {self.options.name}',
                            409)
        if outcome == 'refused' and self.error:
            raise self.error
        raise Unreachable('UNAVAILABLE', self._error_text()) from self.error

    def _error_text(self) -> str:
        if isinstance(self.error, BatonError):
            return self.error.message
        return str(self.error or 'no relay has given a right in time')

    def _begin_work(self, term: AsyncTerm) -> None:
        self.begun.set_result(term)
        if self.claim.max_run:
            self._max_run_alarm = self._alarms.set(
                now_ms() + self.claim.max_run * 1000, self._end_overrun)

    def _end_overrun(self) -> None:
        """Nothing can interrupt a thread, so the lock passes on without it."""
        term = self.begun.result()
        term._end('expired', 'max_run')
        if term._error().reason == 'closed':
            return  # the work has just returned
        term._failed = True
        self._overrun = TermEnded('expired', 'max_run')
        failure = f'exceeded its maximum run time of {self.claim.max_run:g} s'
        self.release(failure)
        LOG.error('baton: %s has %s, so its lock passes on', self.options.name,
                  failure)
