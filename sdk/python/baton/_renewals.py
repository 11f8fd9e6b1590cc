"""Drives a RenewalsMachine: one request renews the sessions of many locks."""
from __future__ import annotations

import asyncio
import weakref
from typing import TYPE_CHECKING, Hashable

from ._driver import Attempt, Driver
from ._http import PATIENCE
from ._machine.renewals import RenewalsMachine
from ._session import EXPECTED
from ._term import PATH
from ._time import now_ms
from ._types import BatonError, Fields

if TYPE_CHECKING:
    from ._lead import LockDriver


class _Batch:
    """One pending request."""
    attempt: Attempt

    def __init__(self, locks: list[LockDriver], wait_ms: int) -> None:
        self.sent, self.wait_ms = now_ms(), wait_ms
        self.sessions: list[Fields | str] = []
        # The locks that still want the answer, and where their items begin.
        self.locks: dict[LockDriver, int] = {}
        for lock in locks:
            self.locks[lock] = len(self.sessions)
            self.sessions += lock.to_renew


class Renewals(Driver[RenewalsMachine]):
    """Renews locks that are so alike that any of them could send the request:
    it goes to the first lock's relay, with that lock's token."""

    _all: weakref.WeakValueDictionary[Hashable, Renewals]
    _all = weakref.WeakValueDictionary()

    def __init__(self, wait_ms: int, holders: bool) -> None:
        super().__init__(RenewalsMachine(wait_ms, holders))
        self._holders = holders
        self._batches: dict[LockDriver, _Batch] = {}

    @classmethod
    def of(cls, lock: LockDriver) -> Renewals:
        holds = lock.machine.holds
        key = lock.kind, holds, lock.route.destination()
        return cls._all.get(key) or cls._all.setdefault(
            key, cls(lock.machine.timing.wait_ms, holds))

    def leave(self, lock: LockDriver) -> asyncio.Task[None] | None:
        """Drops the lock's pending answer. Only the last lock of a request
        hangs up, because the relay then closes that request's waiters. Returns
        the cancelled task in that case."""
        if not (batch := self._batches.pop(lock, None)):
            return None
        del batch.locks[lock]
        if batch.locks:
            return None
        self._settle(batch)
        return batch.attempt.task

    def _do_send(self, locks: list[LockDriver], wait_ms: int) -> None:
        batch, sender = _Batch(locks, wait_ms), locks[0]
        self._batches.update(dict.fromkeys(locks, batch))
        batch.attempt = Attempt(lambda: self._renew(batch, sender),
                                sender.context)

    async def _renew(self, batch: _Batch, sender: LockDriver) -> None:
        try:
            answer = await self._post(batch, sender)
        except Exception as error:
            # A right outlasts any error, and another relay may renew it.
            refusal = await sender.route.recover(error, insists=self._holders)
            self._settle(batch)
            for lock in batch.locks:
                lock.route.follow(sender.route)
                lock.fail('refused' if refusal else 'retry', refusal or error)
            return
        self._settle(batch)
        self._deliver(batch, sender, answer)

    def _deliver(self, batch: _Batch, sender: LockDriver,
                 answer: Fields) -> None:
        roles, crowded = answer['sessions'], answer.get('crowded', False)
        # A new token may have moved the sender to other renewals.
        may_stay = self._holders and not crowded and self.of(sender) is self
        at, sent, steady = now_ms(), batch.sent, {}
        for lock, first in batch.locks.items():
            lock.route.follow(sender.route)
            if may_stay and (answer_by := lock.take_steady_renewal(
                    at, sent, roles[first])):
                steady[lock] = 1, answer_by
            else:
                lock.take_renewal(sent, roles[first:first + len(lock.to_renew)],
                                  crowded)
        if steady:
            self.step('add_all', locks=steady)

    async def _post(self, batch: _Batch, sender: LockDriver) -> Fields:
        is_urgent = self._holders or batch.wait_ms
        answer = await sender.route.post(
            PATH, {'op': 'renew', 'sessions': batch.sessions,
                   'wait_ms': batch.wait_ms or None},
            wait=batch.wait_ms / 1000, expects=EXPECTED,
            deadline=min(lock.deadline for lock in batch.locks),
            least=sender.options.renewal_patience if is_urgent else PATIENCE)
        if len(answer.get('sessions', ())) != len(batch.sessions):
            raise BatonError('UNAVAILABLE', "the answer is no relay's")
        return answer

    def _settle(self, batch: _Batch) -> None:
        batch.attempt.cancel()
        for lock in batch.locks:
            del self._batches[lock]
        self.step('settled', sent=batch.sent, sessions=len(batch.sessions))
