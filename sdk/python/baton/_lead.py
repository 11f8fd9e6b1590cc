"""A candidate waits for a grant, renews its right, and closes its session."""
from __future__ import annotations

import asyncio
import os
import secrets
import socket
from typing import Any, Callable, Sequence

from ._relays import PATIENCE, Relays, Route, passes
from ._term import Right
from ._time import milliseconds, now, start, within
from ._types import BatonError, Fields

PATH = '/v1/sessions'
# Timers stand still while the machine sleeps, so we read the clock this often.
LOOK = 0.25


class Candidate:
    """Has one session, or one in each slot until it has won one. Call win(),
    and then in any case leave()."""

    def __init__(self, relays: Relays, group: str, ttl: float,
                 device: str | None, slots: int | None, **more: Any) -> None:
        if not 1 <= ttl <= 240:
            raise ValueError(f'expected a ttl of 1 to 240 seconds, not {ttl}')
        if device is None and not slots:
            device = f'{socket.gethostname()}-{os.getpid()}'
        # The session's TTL is a quarter longer than the caller's, and a renewal
        # waits for a tenth of it. So the right never falls below the caller's.
        self._ttl = ttl * 1.25
        self._wait = self._ttl / 10
        self._patience = min(self._wait + 0.5, PATIENCE)
        self._opening = dict(
            more, op='open', user=group, device=device, slots=slots,
            id=secrets.token_hex(16), ttl_ms=milliseconds(self._ttl),
            long_right=True)
        self._route = Route(relays)
        self._sessions: dict[int, str] = {}  # by slot
        self._opened: asyncio.Future[Fields] | None = None
        self._tasks: list[asyncio.Future[None]] = []
        self._right = Right(0)
        self._leaving = False
        # Is called in the event loop, once the term has ended.
        self.on_end: Callable[[], object] = lambda: None

    async def win(self, timeout: float | None) -> tuple[int, int, Any, Right]:
        """Returns the parts of a term, and renews it from now on."""
        won = await within(timeout, self._contend())
        self._right.until = won['until']
        self._tasks = [start(self._keep(won)), start(self._guard())]
        return won['epoch'], won['slot'], won.get('state'), self._right

    async def leave(self, state: Any) -> Exception | None:
        """Closes all sessions. Returns the error if the state was refused."""
        self._right.end('closed')
        # The close overtakes the waiting renewal, which saves its connection.
        self._leaving = True
        try:
            if self._opened and not self._opened.done():
                await asyncio.wait([self._opened])
            if state is not None:
                return await self._hand_over(self._sessions.popitem()[1], state)
            await self._close_others(None, [])
            return None
        finally:
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)

    def _right_until(self, sent: float, leads_ms: int) -> float:
        """Leaves a margin for late timers."""
        return sent + leads_ms / 1000 - self._ttl / 100

    async def _open(self) -> Fields:
        """Also renews the living sessions."""
        answer = await self._route.post(PATH, self._opening, PATIENCE)
        roles = answer.get('sessions', [answer])
        self._sessions.update((slot, role['session']) for slot, role
                              in enumerate(roles) if 'error' not in role)
        return {'sessions': roles}

    async def _ask(self, opens: bool) -> Fields:
        if opens:
            # Only its answer tells which sessions to close.
            self._opened = start(self._open())
            return await asyncio.shield(self._opened)
        # Without `seen`, each answer with a grant also has its state.
        return await self._route.post(PATH, {
            'op': 'renew', 'wait_ms': milliseconds(self._wait),
            'sessions': [one for _, one in sorted(self._sessions.items())],
        }, self._wait + self._patience)

    async def _contend(self) -> Fields:
        """Returns a grant. Only its session is left then."""
        complete = False
        while True:
            sent, opens = now(), not complete
            try:
                answer = await self._ask(opens)
            except BatonError as error:
                await self._route.retry(error)
                continue
            roles = [dict(role, slot=slot)
                     for slot, role in enumerate(answer['sessions'])]
            grants = [role for role in roles if role.get('leads')]
            if grants:
                won = max(grants, key=lambda role: 'state' in role)
                await self._close_others(won['slot'], roles)
                until = self._right_until(sent, won['leads_ms'])
                if until - now() > self._wait:
                    return dict(won, until=until)
            complete = not grants and not any('error' in role for role in roles)
            if grants or answer.get('crowded') or (opens and not complete):
                await asyncio.sleep(min(self._wait, 1))

    async def _guard(self) -> None:
        """Ends the term in time, whatever the renewals wait for."""
        try:
            while left := self._right.left():
                await asyncio.sleep(min(left, LOOK))
        finally:
            self.on_end()

    async def _keep(self, last: Fields) -> None:
        """Renews until the work has returned, or the baton is gone."""
        right, epoch = self._right, last['epoch']
        wait = 0.0  # the grant's right may have begun a whole wait ago
        while not self._leaving and now() < right.until:
            if 'yield_ms' in last:
                right.end('handoff')
                self.on_end()
            sent = now()
            try:
                last = await self._route.post(PATH, {
                    'op': 'renew', 'session': last['session'],
                    'seen': last['seen'], 'wait_ms': milliseconds(wait) or None,
                }, wait + self._patience)
            except Exception as error:
                if self._leaving or (isinstance(error, BatonError)
                                     and error.code == 410):
                    break
                # The right holds, and another relay may renew it.
                await self._route.move_on(error)
                wait = 0
                continue
            if last['epoch'] != epoch:
                break
            # An earlier right holds even if a later answer gives less.
            right.until = max(right.until,
                              self._right_until(sent, last['leads_ms']))
            wait = self._wait
            if last.get('crowded') and 'yield_ms' not in last:
                await asyncio.sleep(min(wait, 1))
        right.end('lost' if right.left() else 'expired')
        self.on_end()

    async def _close(self, **fields: Any) -> Exception | None:
        """Returns a refusal. Without an answer, the sessions expire."""
        relays = self._route.relays
        try:
            await Route(relays, self._route.relay).call(
                PATH, dict(fields, op='close'), 0,
                min(self._ttl, relays.timeout))
        except Exception as error:
            if not passes(error):
                relays.report(error)
                return error
        return None

    async def _hand_over(self, session: str, state: Any) -> Exception | None:
        """Closes a session even if its state is refused."""
        refused = await self._close(session=session, state=state)
        if refused:
            await self._close(session=session)
        return refused

    async def _close_others(self, kept: int | None,
                            roles: Sequence[Fields]) -> None:
        """Passes on the states of further slots that were granted."""
        for role in roles:
            if role['slot'] != kept and 'state' in role:
                await self._hand_over(role['session'], role['state'])
        others = [slot for slot in self._sessions if slot != kept]
        if others:
            await self._close(sessions=[self._sessions[n] for n in others])
        for slot in others:
            self._sessions.pop(slot, None)
