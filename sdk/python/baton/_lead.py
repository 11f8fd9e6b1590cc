"""A candidate waits for a grant, renews its right, and closes its session."""
from __future__ import annotations

import asyncio
import math
import os
import socket
import sys
from typing import Any, TypeVar, cast

from ._http import PATIENCE
from ._relays import Relays
from ._route import code_of
from ._session import EXPECTED, PATH, Part, Session
from ._term import AsyncTerm
from ._time import milliseconds, now, start, within
from ._types import BatonError, Fields

T = TypeVar('T', bound=AsyncTerm)


class Candidate(Session):
    """Has one session, or one in each slot until it has won one. Call win(),
    and then in any case leave(). `async with` does both, and cancels its block
    at the term's end, as asyncio.timeout() does at its deadline."""

    def __init__(self, relays: Relays, group: str, ttl: float,
                 timeout: float | None, **more: Any) -> None:
        if more['device'] is None and not more['slots']:
            more['device'] = f'{socket.gethostname()}-{os.getpid()}'
        super().__init__(relays, group, ttl, **more)
        self._timeout = timeout
        self._deadline = math.inf  # of the wait for a grant
        self._roles: dict[int, Fields] = {}  # of the living sessions, by slot
        self._opened: asyncio.Future[Fields] | None = None
        self._keeping: asyncio.Future[None] | None = None

    async def __aenter__(self) -> AsyncTerm:
        try:
            term = await self.win(AsyncTerm)
        except BaseException:
            await self.leave()
            raise
        self._task = cast('asyncio.Task[Any]', asyncio.current_task())
        if sys.version_info >= (3, 11):
            self._others = self._task.cancelling()
        self._parts[0].cancel = self._task.cancel
        return term

    async def __aexit__(self, kind: object, *_: object) -> None:
        ours, self._parts[0].cancel = not self._parts[0].cancel, None
        if sys.version_info >= (3, 11):
            ours = ours and self._task.uncancel() <= self._others
        refused = await self.leave()
        if ours and kind is asyncio.CancelledError:
            self._term.check()
        if refused and not kind:
            raise refused

    async def win(self, kind: type[T]) -> T:
        """Returns a term, and renews it from now on."""
        self._route.relays.prefetch()
        if self._timeout is not None:
            self._deadline = now() + self._timeout
        await within(self._timeout, self._contend())
        term = kind(self._last['epoch'], self._last.get('state'), self._until(),
                    slot=self._last['slot'])
        self._term: AsyncTerm = term
        self._parts[0] = Part(term.slot, term.epoch, term=term)
        self._keeping = start(self._keep(self._parts[0], term))
        self._timer = asyncio.get_running_loop().call_later(0, self._guard)
        return term

    async def leave(self) -> Exception | None:
        """Closes all sessions. Returns the error if the state was refused."""
        # The close overtakes the waiting renewal, which saves its connection.
        self._leaving = True
        if self._keeping:
            self._timer.cancel()
            self._parts[0].end('closed')
            self._roles[self._term.slot]['state'] = self._term.state
        try:
            if self._opened and not self._opened.done():
                await asyncio.wait([self._opened])
            return await self._close_all_but(None)
        finally:
            if self._keeping:
                self._keeping.cancel()
                await asyncio.wait([self._keeping])

    async def _ask(self, fields: Fields, wait: float = 0) -> Fields:
        answer = await self._route.post(
            PATH, fields, wait=wait, least=self._patience if wait else PATIENCE,
            deadline=self._deadline, expects=EXPECTED)
        roles = answer.setdefault('sessions', [dict(answer)])
        self._roles.update((slot, role) for slot, role in enumerate(roles)
                           if 'error' not in role)
        return answer

    async def _contend(self) -> None:
        """Ends with a fresh grant as the last answer, and only its session."""
        complete = False
        while True:
            self._sent, opens = now(), not complete
            try:
                if opens:
                    # This also renews the living sessions. Only its answer
                    # tells which sessions to close.
                    self._opened = start(self._ask(self._opening))
                    answer = await asyncio.shield(self._opened)
                else:
                    # Without `seen`, each grant comes with its state.
                    answer = await self._ask({
                        'op': 'renew', 'wait_ms': milliseconds(self._wait),
                        'sessions': [self._roles[slot]['session']
                                     for slot in sorted(self._roles)],
                    }, self._wait)
            except BatonError as error:
                await self._route.retry(error)
                continue
            roles = answer['sessions']
            grants = [dict(role, slot=slot) for slot, role in enumerate(roles)
                      if role.get('leads')]
            if grants:
                self._last = max(grants, key=lambda role: 'state' in role)
                await self._close_all_but(self._last['slot'])
                if self._is_fresh():
                    return
            complete = not grants and not any('error' in role for role in roles)
            if grants or answer.get('crowded') or (opens and not complete):
                await asyncio.sleep(self._pause)

    async def _keep(self, part: Part, term: AsyncTerm) -> None:
        """Renews until the work has returned, or the baton is gone."""
        part.follow(self._last, term._until)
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
                break
            part.follow(self._last, self._until())
        part.end('lost' if term.right() else 'expired')

    async def _close_all_but(self, slot: int | None) -> Exception | None:
        """Passes on each granted state. A session is closed even if its state
        is refused; then this returns the error."""
        refused = None
        others = {n: role for n, role in self._roles.items() if n != slot}
        for n, role in others.items():
            if role.get('state') is not None:
                refused = await self._close(session=role['session'],
                                            state=role['state'])
                if not refused:
                    del self._roles[n]
        if rest := [n for n in self._roles if n != slot]:
            await self._close(
                sessions=[self._roles[n]['session'] for n in rest])
        self._roles = {} if slot is None else {slot: self._roles[slot]}
        return refused
