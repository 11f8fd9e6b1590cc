from __future__ import annotations

import asyncio
import contextlib
from typing import Any, Callable, Iterator, NamedTuple, TypeVar

from . import _background
from ._durations import Duration, seconds_of
from ._json import with_bytes, without_bytes
from ._latch import Latch
from ._machine.session import Result
from ._route import Route, passes
from ._time import now
from ._types import BatonError, Fields, Reason, Status, TermEnded

R = TypeVar('R', bound='AsyncRun')

PATH = '/v1/sessions'


def _is_empty(state: Any) -> bool:
    return state is None or (
        isinstance(state, (bytes, bytearray, memoryview)) and not state)


class Link(NamedTuple):
    """A term's way to its session."""
    route: Route
    session: str
    scope: Fields  # names the group, and the role, partition or slot
    sequence: Iterator[int]  # so that a late repeat undoes no later write

    async def call(self, path: str, **fields: Any) -> Any:
        return await self.route.fork().call(path, fields, 0,
                                            self.route.relays.timeout)


class AsyncTerm:
    """One uninterrupted period in which this process holds a lock, runs a job,
    leads an election or owns a partition. Any thread may inspect it.

    `epoch` is the fencing token, which increases with each term. Send it with
    your writes, so that your database can reject a former leader.

    `state` is the value left by the previous leader, or None. The next leader
    receives the value that it has when your work ends. `slot` and `partition`
    count from 0, and are 0 if they don't apply."""

    _linked: Link | None = None
    _block_loop: asyncio.AbstractEventLoop | None = None  # of `async with`
    _has_published = False  # so an elector's own value is outdated
    _is_state_final = False  # it is on its way, and would replace a later save

    def __init__(self, epoch: int, state: Any, until: float, *, slot: int = 0,
                 partition: int = 0) -> None:
        self.epoch, self.state = epoch, state
        self.slot, self.partition = slot, partition
        self._until = until
        self._had_state = state is not None  # so the cluster may have saved one
        self._end_seen = False  # the work may have stopped early
        # The work ran to completion, so a later run must not inherit its state.
        self._finished = False
        self._failed = False  # it failed while the term lasted
        self._reasons: list[Reason] = []  # if threads race, the first counts
        self._whys: dict[Reason, str] = {}  # as a relay explains them
        self._ended = Latch()

    def right(self) -> float:
        """Returns the remaining lease time in seconds, or 0 if the term has
        ended. No other worker can lead during that time."""
        left = self._left()
        if not left:
            self._end_seen = True
        return left

    def _left(self) -> float:
        # Reads the clock, because the work may resume before a timer.
        left = self._until - now()
        if left <= 0:
            self._end('expired')
        return 0.0 if self._reasons else left

    def check(self) -> None:
        """Raises TermEnded once the term has ended."""
        if not self.right():
            raise self._error()

    async def save(self, state: Any) -> None:
        """Sets `state` and stores it in the cluster, so that it survives a
        crash. None erases it. You can still save after being told to stop,
        until your work returns or leadership has passed on."""
        former, self.state = self.state, state
        self._had_state |= state is not None
        try:
            # After the assignment, because another thread may take the result.
            if self._is_state_final:
                raise BatonError('STALE_EPOCH', 'the work has returned, so its '
                                 'state is final', 409)
            await self._write('save', state=self._stored(),
                              partition=self._link.scope.get('partition'))
        except Exception as error:
            # The hand-over would refuse this state, too.
            if not passes(error) and self.state is state:
                self.state = former
            raise

    async def publish(self, value: Any) -> None:
        """Publishes up to 4 KiB of JSON, such as the leader's URL, for leader()
        and observe(). The value disappears when the term ends, or when you
        publish None."""
        self._has_published = True
        await self._write('publish', value=value)

    async def verify(self) -> bool:
        """Asks the cluster whether this term is still current."""
        return bool(self.epoch and (await self._link.call(
            '/v1/verify', **self._link.scope, epoch=self.epoch))['valid'])

    @property
    def _link(self) -> Link:
        if not self._linked:
            raise RuntimeError('this caller has no term: check `if run:` first')
        return self._linked

    async def _write(self, op: str, **fields: Any) -> None:
        link = self._link
        await link.call(PATH, op=op, session=link.session, epoch=self.epoch,
                        sequence=next(link.sequence), **fields)

    def _stored(self) -> Any:
        """Returns the state as the cluster keeps it."""
        return self.state

    def _take_result(self) -> Result:
        self._is_state_final = True
        state = self._stored()
        self._is_state_final = self._had_state or not _is_empty(state)
        return Result(None if _is_empty(state) else state, self._had_state,
                      self._finished, self._failed)

    def _note_failure(self) -> None:
        """Work that raises after its term has ended may only pass that on."""
        self._failed = self._failed or self._left() > 0

    def _error(self) -> TermEnded:
        reason = self._reasons[0]
        return TermEnded(reason, why=self._whys.get(reason, ''))

    def _end(self, reason: Reason, why: str = '') -> None:
        if not self._reasons:
            self._whys[reason] = why
            self._reasons.append(reason)
            self._ended.set()
            if self._block_loop and reason != 'closed':
                with contextlib.suppress(RuntimeError):  # it has closed
                    self._block_loop.call_soon_threadsafe(self._at_end)

    def _call_at_end(self, loop: asyncio.AbstractEventLoop,
                     callback: Callable[[], None]) -> None:
        self._at_end, self._block_loop = callback, loop
        if self._reasons:
            loop.call_soon(callback)


class Term(AsyncTerm):
    """The blocking version of AsyncTerm, for use in threads."""

    def sleep(self, seconds: Duration | None = None) -> None:
        """Sleeps, but raises TermEnded as soon as the term ends. Without
        `seconds`, it sleeps until then."""
        self._ended.wait(seconds_of('seconds', seconds))
        self.check()

    def save(self, state: Any) -> None:  # type: ignore[override]
        _background.run(super().save(state))

    def publish(self, value: Any) -> None:  # type: ignore[override]
        _background.run(super().publish(value))

    def verify(self) -> bool:  # type: ignore[override]
        return _background.run(super().verify())


class AsyncRun(AsyncTerm):
    """One attempt at a job's `key`. `attempt` counts from 1.

    In a `with once(...)` block, the run is falsy if this caller must not do the
    work. `status` then gives the reason: the key is `finished`, is `running`
    elsewhere, or has `failed` in all its attempts. If this caller did the work,
    `status` holds the outcome after the block."""

    key = ''
    attempt = 0
    status: Status = 'running'
    _is_tested = False

    def __bool__(self) -> bool:
        self._is_tested = True
        return self.epoch != 0

    def _begin(self, answer: Fields) -> None:
        """All keys share the job's lock, so a stored state names its key. Until
        this call, any state passes on unchanged."""
        self.key, self.attempt = answer['key'], answer['attempt']
        stored, self.state = self.state, None
        if isinstance(stored, dict) and stored.get('key') == self.key:
            with contextlib.suppress(ValueError, TypeError):  # it is no run's
                self.state = with_bytes(stored).get('state')
        self._had_state = self.state is not None

    def _stored(self) -> Any:
        if self.state is None or not self.key:
            return self.state
        return without_bytes({'key': self.key, 'state': self.state})

    @classmethod
    def _omitted(cls: type[R], answer: Fields) -> R:
        run = cls(0, None, 0)
        run._end('closed')
        run.key, run.status = answer['key'], answer['status']
        run.attempt = answer.get('attempt', 0)
        return run


class Run(Term, AsyncRun):
    """The blocking version of AsyncRun, for use in threads."""
