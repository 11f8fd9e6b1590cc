"""Concurrent calls of leader() and verify() share one request for a list of
users. A read gathers only while an equal read is pending, and only until the
event loop's next turn, so it never waits for another request."""
from __future__ import annotations

import asyncio
import copy
from typing import Any, Callable, Hashable, NamedTuple, Optional

from ._http import ForeignAnswer
from ._relays import Relays
from ._route import Route, passes
from ._time import now, start
from ._types import BatonError, Fields

# A relay reads 64 users at a time, so a longer list would be slow. With these
# limits, a list also fits into a request, however its names are escaped.
USERS_MAX, NAME_MAX = 256, 128
# A list can express a request that has no other fields.
LISTED_FIELDS = {'user', 'role', 'consistency', 'epoch'}

# Turns a user's item into the call's answer, or into None if it can't.
Accept = Callable[[Fields], Optional[Fields]]


class _Key(NamedTuple):
    """Reads with the same key may share a request."""
    loop: int
    relays: int
    relay: int
    token: str
    role: str | None
    is_stale: bool


class _List:
    """One shared request. It takes no more reads once it is sent, so each
    answer is from after the start of its call."""

    def __init__(self, relays: Relays, key: _Key) -> None:
        self.route = Route(relays)
        self.route._relay = key.relay
        self.failure: BatonError | None = None
        self.is_open = True
        self._key = key
        self._users: dict[asyncio.Future[Fields | None], str] = {}
        self._task: asyncio.Future[list[Fields]] | None = None
        self._loop = asyncio.get_running_loop()
        self._loop.call_soon(self._send)

    def add(self, user: str) -> asyncio.Future[Fields | None]:
        """The result is None if the list has no item for the call."""
        item = self._loop.create_future()
        self._users[item] = user
        self.is_open = len(self._users) < USERS_MAX
        return item

    def hang_up_if_abandoned(self) -> None:
        if self._task and all(item.done() for item in self._users):
            self._task.cancel()

    def _send(self) -> None:
        self.is_open = False
        if sum(not item.done() for item in self._users) < 2:
            self._deliver(None)
        else:
            self._task = start(self._post())
            self._task.add_done_callback(self._finish)

    async def _post(self) -> list[Fields]:
        key = self._key
        fields = {'users': list(self._users.values()), 'role': key.role,
                  'consistency': 'stale' if key.is_stale else None}
        answer = await self.route.post(
            '/v1/leader', fields, wait=0, token=key.token,
            deadline=now() + self.route.relays.timeout)
        leaders: list[Fields] = answer['leaders']
        if len(leaders) != len(self._users):
            raise BatonError('UNKNOWN', "the answer is no relay's")
        return leaders

    def _finish(self, task: asyncio.Future[list[Fields]]) -> None:
        error = None if task.cancelled() else task.exception()
        # A refusal may concern one user, so then each call asks for itself.
        if (isinstance(error, BatonError) and passes(error)
                and not isinstance(error, ForeignAnswer)):
            self.failure = error
        self._deliver(None if task.cancelled() or error else task.result())

    def _deliver(self, leaders: list[Fields] | None) -> None:
        for n, item in enumerate(self._users):
            if not item.done():
                item.set_result(leaders[n] if leaders else None)


class _Lane:
    """The pending reads with one key."""

    def __init__(self) -> None:
        self.reads = 0
        self.newest: _List | None = None


_lanes: dict[Hashable, _Lane] = {}


def _fits_list(fields: Fields) -> bool:
    user, role = fields.get('user'), fields.get('role')
    return (type(user) is str and len(user) <= NAME_MAX
            and (role is None or type(role) is str)
            and fields.get('consistency') in (None, 'linearizable', 'stale')
            and all(value is None or name in LISTED_FIELDS
                    for name, value in fields.items()))


class Read(Route):
    """The route of one read. It shares only its first attempt, so each call
    retries by its own deadline."""

    def __init__(self, relays: Relays, accept: Accept) -> None:
        super().__init__(relays)
        self._accept = accept
        self._is_first = True

    async def _attempt(self, path: str, fields: Fields, **how: Any) -> Fields:
        is_first, self._is_first = self._is_first, False
        if not (is_first and _fits_list(fields)):
            return await self.post(path, fields, **how)
        token = await self._next_token(how['deadline'])
        key = _Key(id(asyncio.get_running_loop()), id(self.relays), self._relay,
                   token, fields.get('role'),
                   fields.get('consistency') == 'stale')
        lane = _lanes.get(key) or _lanes.setdefault(key, _Lane())
        lane.reads += 1
        try:
            if lane.reads > 1:
                if not (lane.newest and lane.newest.is_open):
                    lane.newest = _List(self.relays, key)
                item = await self._wait_in(lane.newest, fields['user'])
                if answer := item and self._accept(item):
                    return answer
            return await self.post(path, fields, token=token, **how)
        finally:
            lane.reads -= 1
            if not lane.reads:
                del _lanes[key]

    async def _wait_in(self, shared: _List, user: str) -> Fields | None:
        try:
            item = await shared.add(user)
        except asyncio.CancelledError:
            self._exchange = shared.route._exchange
            shared.hang_up_if_abandoned()
            raise
        if shared.failure:
            self.follow(shared.route)
            self._we_paused = shared.route._we_paused
            raise copy.copy(shared.failure) from shared.failure.__cause__
        return item
