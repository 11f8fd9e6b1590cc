"""A candidate waits for a grant, renews its right, and closes its session."""
from __future__ import annotations

import asyncio
import contextlib
import math
import secrets
from typing import Any, TypeVar

from . import _exit
from ._http import PATIENCE
from ._relays import Relays
from ._route import code_of
from ._session import EXPECTED, Part, Session, process_name
from ._term import PATH, AsyncTerm
from ._time import milliseconds, now, start
from ._turn import Turn
from ._types import BatonError, Fields, Group, HeldError, Unreachable

T = TypeVar('T', bound=AsyncTerm)

# A close with this `seen` leaves any granted state for the next holder.
NEVER_LED = '0.0.0'
# A lock that is held more briefly needs no renewal, and no second connection.
FIRST_RENEWAL = 0.02
# A grant from just before the wait's limit has this long to arrive.
LATE = 0.25


class Candidate(Session, Turn[AsyncTerm]):
    """Has one session, or one in each slot until it has won one."""

    _kind = AsyncTerm
    exit_wait = _exit.BRIEF
    _moved = False  # another may have led, so the term's state is outdated

    def __init__(self, relays: Relays, group: Group, ttl: float,
                 timeout: float | None, **more: Any) -> None:
        super().__init__(relays, group, ttl, **more)
        if more.get('device') is None and not more.get('slots'):
            self._opening['device'] = process_name()
            self._defaults['in_order'] = True
        self._timeout = math.inf if timeout is None else timeout
        # If so, the relays get the client's timeout, whatever the limit is.
        self.insists = self._timeout <= 0
        if self._timeout <= 0:
            self._defaults['try'] = True
        self._limit = math.inf  # of the wait for the holder
        self._deadline = math.inf  # of the wait for a relay
        self._roles: dict[int, Fields] = {}  # of the living sessions, by slot
        self._opened: asyncio.Future[Fields] | None = None
        self._keeping: asyncio.Future[None] | None = None

    async def win(self, kind: type[T]) -> T:
        relays = self._route.relays
        relays.prefetch()
        self._limit = self._deadline = now() + self._timeout
        if self.insists:
            self._deadline = max(self._limit, now() + relays.timeout)
        await self._contend()
        slot = self._last['slot']
        term = kind(self._last['epoch'], self._last.get('state'), self._until(),
                    slot=slot)
        term._linked = (self._link(slot=slot, pool=self._opening['pool'])
                        if self._opening.get('slots')
                        else self._link(role=self._opening.get('role')))
        self._term: AsyncTerm = term
        self.part = self._parts[0] = Part(slot, term.epoch, term=term)
        self._start_keeping(self.part)
        self._timer = asyncio.get_running_loop().call_later(0, self._guard)
        return term

    async def leave(self, failure: BaseException | None) -> Exception | None:
        """Closes all sessions. Returns the error if the state was refused."""
        # The close overtakes the waiting renewal, which saves its connection.
        self._leaving = True
        if self.part:
            self._timer.cancel()
            self.part.end('closed')
            role = self._roles[self._term.slot]
            if self._moved:
                role.update(state=None, seen=NEVER_LED)
            else:
                role['state'] = self.part.state = self._term._stored()
                role['finished'] = self._term._finished or None
                self.part.had_state = self._term._had_state
        try:
            if self.part:
                await self._erase_if_emptied(self.part)
            if self._opened and not self._opened.done():
                await asyncio.wait([self._opened])
            return await self._close_all_but(None)
        finally:
            if self._keeping:
                self._keeping.cancel()
                await asyncio.wait([self._keeping])

    async def _erase_if_emptied(self, part: Part) -> None:
        if part.must_erase():
            with contextlib.suppress(Exception):  # the close reports it
                await self._route.fork().call(
                    PATH, dict(self._save(part), state=part.state), 0,
                    min(self._ttl, self._route.relays.timeout))

    async def _ask(self, fields: Fields, wait: float = 0) -> Fields:
        answer = await self._route.post(
            PATH, fields, wait=wait, least=self._patience if wait else PATIENCE,
            deadline=self._deadline, expects=EXPECTED)
        for n, role in enumerate(answer.setdefault('sessions', [dict(answer)])):
            role.setdefault('slot', n)
            if 'error' not in role:
                self._roles[role['slot']] = role
        return answer

    async def _await_grant(self) -> Fields:
        wait = max(0, min(self._wait, self._limit - now()))
        # Without `seen`, each grant comes with its state.
        return await self._ask({
            'op': 'renew', 'wait_ms': milliseconds(wait),
            'sessions': [self._roles[slot]['session']
                         for slot in sorted(self._roles)]}, wait)

    async def _contend(self) -> None:
        """Ends with a fresh grant as the last answer, and only its session."""
        complete = False
        while True:
            self._sent, opens = now(), not complete
            # Even the shortest limit must leave the time to get a free baton.
            latest = self._deadline + LATE if self._opened else math.inf
            try:
                if opens:
                    # This also renews the living sessions. Only its answer
                    # tells which sessions to close.
                    self._opened = start(self._open(self._ask))
                    answer = await asyncio.shield(self._opened)
                else:
                    answer = await self._await_grant()
            except BatonError as error:
                await self._route.retry(error)
                self._check_deadline(error.message)
                continue
            self._note_latency(now() - self._sent)
            roles = answer['sessions']
            grants = [role for role in roles if role.get('leads')]
            if grants:
                self._last = max(grants, key=lambda role: 'state' in role)
                await self._close_all_but(self._last['slot'])
                if self._is_fresh() and now() < latest:
                    return
                if self._is_too_slow():
                    # The grant is of no use here, so pass it on.
                    await self._close_all_but(None)
                    self._opening['id'] = secrets.token_hex(16)
            complete = not grants and not any('error' in role for role in roles)
            if not complete:
                self._check_deadline('no relay has given a right in time')
            elif now() >= self._limit:
                raise HeldError('CONFLICT', f'another holds {self.group}', 409)
            if grants or answer.get('crowded') or (opens and not complete):
                await asyncio.sleep(self._pause)

    def _check_deadline(self, why: str) -> None:
        if now() >= self._deadline:
            raise Unreachable('UNAVAILABLE', why)

    def _start_keeping(self, part: Part) -> None:
        # The loop's end cancels all tasks, while the block may still tidy up.
        def restart(keeping: asyncio.Future[None]) -> None:
            if (keeping.cancelled() and not self._leaving
                    and part.task and not part.task.done()):
                self._start_keeping(part)

        self._keeping = start(self._keep(part, self._term))
        self._keeping.add_done_callback(restart)

    async def _keep(self, part: Part, term: AsyncTerm) -> None:
        """Renews until the work has returned, or the baton is gone."""
        part.follow(self._last, term._until)
        await asyncio.sleep(FIRST_RENEWAL)
        while not self._leaving and now() < term._until:
            try:
                await self._post({'op': 'renew', 'seen': self._last['seen']},
                                 self._calm)
            except Exception as error:
                if self._leaving or code_of(error) == 410:
                    break
                # The right holds, and another relay may renew it.
                await self._route.retry(error, insists=True)
                continue
            if self._last['epoch'] != part.epoch:
                self._moved = True
                break
            part.follow(self._last, self._until())
        part.end('lost' if term._left() else 'expired',
                 self._last.get('end_reason', ''))

    async def _close_all_but(self, slot: int | None) -> Exception | None:
        """Passes on each granted state. A session is closed even if its state
        is refused; then this returns the error."""
        refused = None
        others = {n: role for n, role in self._roles.items() if n != slot}
        for n, role in others.items():
            if role.get('state') is not None:
                refused = await self._close(session=role['session'],
                                            state=role['state'],
                                            epoch=role['epoch'],
                                            finished=role.get('finished'))
                if not refused:
                    del self._roles[n]
        if rest := [role for n, role in self._roles.items() if n != slot]:
            await self._close(sessions=[
                {'session': role['session'],
                 'seen': role['seen'] if self.part else NEVER_LED}
                for role in rest])
        self._roles = {} if slot is None else {slot: self._roles[slot]}
        return refused
