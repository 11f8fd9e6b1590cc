"""A candidate waits for a grant, renews its right, and closes its session."""
from __future__ import annotations

import asyncio
import os
import socket
from typing import Any, Callable, Sequence

from ._relays import PATIENCE, Relays
from ._session import LOOK, PATH, Session
from ._term import Right
from ._time import milliseconds, now, start, within
from ._types import BatonError, Fields


class Candidate(Session):
    """Has one session, or one in each slot until it has won one. Call win(),
    and then in any case leave()."""

    def __init__(self, relays: Relays, group: str, ttl: float,
                 device: str | None, slots: int | None, **more: Any) -> None:
        if device is None and not slots:
            device = f'{socket.gethostname()}-{os.getpid()}'
        super().__init__(relays, group, ttl, device=device, slots=slots, **more)
        self._sessions: dict[int, str] = {}  # by slot
        self._opened: asyncio.Future[Fields] | None = None
        self._keeping: asyncio.Future[None] | None = None
        self._right = Right(0)
        # Is called in the event loop, once the term has ended.
        self.on_end: Callable[[], object] = lambda: None

    async def win(self, timeout: float | None) -> tuple[int, int, Any, Right]:
        """Returns the parts of a term, and renews it from now on."""
        won = await within(timeout, self._contend())
        self._right.until = won['until']
        self._keeping = start(self._keep(won))
        asyncio.get_running_loop().call_soon(self._guard)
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
            if self._keeping:
                self._keeping.cancel()
                await asyncio.wait([self._keeping])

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

    def _guard(self) -> None:
        """Ends the term in time, whatever the renewals wait for. It is no
        task, because the loop's end cancels those in any order."""
        if left := self._right.left():
            asyncio.get_running_loop().call_later(min(left, LOOK), self._guard)
        else:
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
