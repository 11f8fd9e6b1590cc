"""The handles that lock() returns."""
from __future__ import annotations

from typing import Any, TypeVar

from ._background import Call
from ._claim import Claim
from ._term import AsyncTerm, Term
from ._turn import BackgroundTaskTurn, ThreadTurn, Turn

T = TypeVar('T', bound=Turn[Any])


def _take_turn(turns: list[T]) -> T:
    """A shared handle has several holders if it has slots, or after a loss.
    Each releases its own turn, and any other caller releases the oldest."""
    held = turns.copy()
    if not held:
        raise RuntimeError("release() of a lock that isn't acquired")
    turn = next((one for one in reversed(held)
                 if one.mark and one.mark.is_on_caller()), held[0])
    turns.remove(turn)
    return turn


class _Handle:
    def __init__(self, claim: Claim) -> None:
        self._claim = claim
        self._task_turns: list[BackgroundTaskTurn[AsyncTerm]] = []

    async def __aenter__(self) -> AsyncTerm:
        turn = BackgroundTaskTurn(self._claim, AsyncTerm)
        term = await turn.__aenter__()
        self._task_turns.append(turn)
        return term

    async def __aexit__(self, _: object, error: BaseException | None,
                        __: object) -> None:
        await _take_turn(self._task_turns).exit(error)


class AsyncLock(_Handle):
    """A distributed lock, created by AsyncClient.lock(). Use it with `async
    with`, or call acquire() and release(). It is reusable, and tasks can share
    it."""

    async def acquire(self) -> AsyncTerm:
        """Waits for the lock. Unlike `async with`, this doesn't cancel your
        task if the lock is lost, so call term.check() during long work."""
        turn = BackgroundTaskTurn(self._claim, AsyncTerm)
        term = await turn.enter()
        self._task_turns.append(turn)
        return term

    async def release(self) -> None:
        """Releases the lock. Raises TermEnded if it was lost since
        acquire()."""
        await _take_turn(self._task_turns).exit(None)


class Lock(_Handle):
    """A distributed lock, created by Client.lock(). Use it with `with` or
    `async with`, or call acquire() and release(). It is reusable, and threads
    can share it."""

    def __init__(self, claim: Claim, waiting: set[Call[Any]]) -> None:
        super().__init__(claim)
        self._waiting = waiting
        self._turns: list[ThreadTurn[Term]] = []

    def __enter__(self) -> Term:
        return self.acquire()

    def __exit__(self, _: object, error: BaseException | None,
                 __: object) -> None:
        _take_turn(self._turns).exit(error)

    def acquire(self) -> Term:
        """Waits for the lock. Raises HeldError after the lock's `timeout`."""
        turn = ThreadTurn(self._claim, Term)
        term = turn.enter(self._waiting)
        self._turns.append(turn)
        return term

    def release(self) -> None:
        """Releases the lock, from any thread. Raises TermEnded if the lock was
        lost since acquire()."""
        _take_turn(self._turns).exit(None)
