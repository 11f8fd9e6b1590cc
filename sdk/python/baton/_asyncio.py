from __future__ import annotations

import asyncio
import datetime
import json
import math
import secrets
import ssl
from typing import (Any, AsyncGenerator, Callable, Coroutine, Literal, Sequence,
                    cast)
from urllib.parse import urlencode

from ._elector import AsyncElector
from ._http import fields_of
from ._lead import Candidate
from ._once import Key, Once, text_of
from ._partitions import Worker
from ._relays import Relays
from ._route import Route
from ._session import process_name
from ._term import AsyncTerm
from ._time import milliseconds, now, within
from ._tokens import Token
from ._types import (BatonError, Consistency, Event, Fields, Group, Job, Leader,
                     Presence, Reason, Right, Room, Sent, Version, named)

# How long a relay may work on these calls before it answers.
PRESENCE = 5.0
REVOKE = 2.0
OPERATOR = 30.0
# A relay sends a watch a line each second, and refuses it within 6 s, which
# the patience on top covers.
SILENCE = 5.0
# An observer leaves a silent relay after this wait and the patience.
OBSERVE = 5.0


def _new_id() -> str:
    return secrets.token_hex(16)


def _fenced(group: Group, term: AsyncTerm | None, **fence: Any) -> Fields:
    """Names the group, and the scope whose epoch a write depends on."""
    if term is None:
        return dict(fence, **named(group))
    if any(one is not None for one in fence.values()):
        raise ValueError(
            'term takes the place of epoch, role, partition and slot')
    if not named(group).items() <= term._link.scope.items():
        raise ValueError('a term fences only the keys of its own group')
    return dict(term._link.scope, epoch=term.epoch)


def _event_of(block: bytes, last_id: str) -> tuple[Any, str]:
    """Returns a watch's event, which may be empty, and the id to resume at."""
    said = fields_of(block.decode().split('\n'), ':')
    event = json.loads(said.get('data', '{}'))
    if event.get('type') == 'end':
        raise BatonError(event['error'], event['message'], event['code'])
    return event, said.get('id', last_id)


class AsyncClient:
    """Talks to the relays of one namespace. It repeats a failed request at the
    next relay, and gives each write an id, so that it takes effect once.

    `relays` are tried in their order; the default is BATON_RELAYS, with commas.
    `token` has the permission baton:backend, and may be a function that is
    called for each request; the default is BATON_BACKEND_TOKEN. A call begins
    no retry after `timeout`. All times are in seconds."""

    def __init__(self, relays: str | Sequence[str] | None = None,
                 token: Token | None = None, *, timeout: float = 10,
                 tls: ssl.SSLContext | None = None) -> None:
        self._relays = Relays(relays, token, timeout, tls)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Closes the idle connections."""
        self._relays.close_idle()

    def lead(self, group: Group, *, ttl: float = 8, device: str | None = None,
             priority: int | None = None, features: Sequence[str] | None = None,
             slots: int | None = None, pool: str | None = None,
             timeout: float | None = None,
             stop_timeout: float | None = None,
             role: str | None = None) -> Candidate:
        """A context manager that waits until this worker leads, and runs its
        block for one term. When the block ends, the successor leads at once,
        and gets term.state. With asyncio, the term's end cancels the block,
        which then raises TermEnded.

        `ttl` is the longest pause that a term survives, from 1 to 240. A dead
        holder is replaced after up to 1.4 times as long. `device` names the
        worker; `priority` and `features` count towards its score. `slots` lets
        that many workers of `pool` lead at once. A hand-off waits up to
        `stop_timeout` for the block's end: by default, five minutes.

        With `role`, it contends for that role instead of the group's baton,
        also with pages. A room needs one.

        `timeout` limits only the wait, and 0 tries. Then it raises HeldError if
        another has the baton, or else a BatonError with the status UNAVAILABLE.
        Both are TimeoutErrors."""
        return Candidate(self._relays, group, ttl, timeout, device=device,
                         priority=priority, features=features, slots=slots,
                         pool=pool, role=role, stop_timeout=stop_timeout)

    def once(self, job: str, *, key: Key | None = None,
             every: float | datetime.timedelta | None = None,
             utc_offset: float | datetime.timedelta | None = None,
             attempts: int = 3, skip: bool = False,
             timeout: float | None = None, ttl: float = 8,
             device: str | None = None,
             stop_timeout: float | None = None) -> Once:
        """A context manager whose run is true on one replica for each `key`.
        Work only `if run:`. If that block raises or its process dies, a waiting
        or later caller gets the next of the `attempts`.

        Without `key`, the key is the present period of the length `every`, in
        local time or at `utc_offset`. With `key`, `every` only says when the
        job is overdue. With `skip`, the caller doesn't wait while this key runs
        elsewhere. lead() explains the other keywords."""
        return Once(self._relays, {
            'job': job, 'key': text_of(key), 'every_ms': milliseconds(every),
            'utc_offset_ms': milliseconds(utc_offset), 'attempts': attempts,
            'device': device or process_name(),
        }, skip, timeout, ttl=ttl, device=device, stop_timeout=stop_timeout)

    async def jobs(self, job: str | None = None) -> list[Job]:
        """Returns all jobs or one, each with its last runs, newest first."""
        return list((await self._ask('jobs', op='list', job=job))['jobs'])

    def elector(self, group: Group, *, value: Any = None,
                on_elected: Callable[[AsyncTerm], object] | None = None,
                on_lost: Callable[[Reason], object] | None = None,
                ttl: float = 8, device: str | None = None,
                priority: int | None = None,
                features: Sequence[str] | None = None,
                slots: int | None = None, pool: str | None = None,
                stop_timeout: float | None = None,
                role: str | None = None) -> AsyncElector:
        """Returns an elector that contends in a task. The callbacks may be
        `async`, and the term's end cancels `on_elected`. Client.elector()
        explains the rest."""
        return AsyncElector(lambda: self.lead(
            group, ttl=ttl, device=device, priority=priority, features=features,
            slots=slots, pool=pool, role=role, stop_timeout=stop_timeout),
            value, on_elected, on_lost)

    async def lead_partitions(
            self, group: str, count: int,
            work: Callable[[AsyncTerm], Coroutine[Any, Any, object]], *,
            ttl: float = 8, weight: int = 1, name: str | None = None,
            keep: bool = False, retry: bool = False, repartition: bool = False,
            stop_timeout: float | None = None) -> None:
        """Runs `work` in a task for each partition that this worker gets, and
        cancels that when its term ends. Cancel this call to stop the worker.
        Client.lead_partitions() explains the rest."""
        failure = await Worker(
            self._relays, group, ttl, keep, AsyncTerm,
            lambda term: asyncio.create_task(work(term)), retry,
            partitions=count, weight=weight, tab=name,
            repartition=repartition or None, stop_timeout=stop_timeout).run()
        if failure:
            raise failure

    async def watch(self, *, users: Sequence[str] = (),
                    rooms: Sequence[str] = (), types: Sequence[str] = (),
                    after: str = '') -> AsyncGenerator[Event, None]:
        """Yields changes in order, and resumes at another relay without a gap.
        `reset` voids all earlier events; the present leaders and tabs follow,
        then `synced`. `after` is the last `id` of an equal watch."""
        if any(isinstance(one, str) for one in (users, rooms, types)):
            raise TypeError('expected lists as users, rooms and types')
        path = '/v1/watch?' + urlencode(
            {'user': users, 'room': rooms, 'types': ','.join(types) or ()},
            doseq=True)
        route = Route(self._relays)
        while True:
            headers, rest = {'Last-Event-ID': after} if after else {}, b''
            try:
                with await route.exchange(headers) as stream:
                    await stream.ask(path, b'', SILENCE, route.patience())
                    while piece := await within(SILENCE, stream.read()):
                        *blocks, rest = (rest + piece).split(b'\n\n')
                        for block in blocks:
                            event, after = _event_of(block, after)
                            if event:
                                route.succeeded()
                                yield cast(Event, dict(event, id=after))
                    raise EOFError('the stream has ended')
            except BatonError as error:
                await route.retry(error)

    async def observe(self, user: Group, *,
                      role: str | None = None) -> AsyncGenerator[Leader, None]:
        """Yields the leader with its `value`: at once, and whenever the holder,
        the epoch or the value has changed. A slow reader gets the newest."""
        route, seen = Route(self._relays), None
        while True:
            wait, sent = OBSERVE if seen else 0, now()
            try:
                answer = await route.post('/v1/leader', dict(
                    named(user), role=role, value=True, seen=seen,
                    wait_ms=milliseconds(wait) or None),
                    wait=wait, deadline=math.inf, expects=b'"seen"')
            except BatonError as error:
                await route.retry(error)
                continue
            if answer['seen'] != seen:
                seen = answer.pop('seen')
                yield cast(Leader, answer)
            else:  # a crowded or stopping relay doesn't wait
                await asyncio.sleep(sent + 1 - now())

    async def leader(self, user: Group, *, device: str | None = None,
                     consistency: Consistency | None = None,
                     value: bool = False, partition: int | None = None,
                     slot: int | None = None,
                     pool: str | None = None,
                     role: str | None = None) -> Leader:
        """Without a holder, the epoch is 0. With `value`, the answer has the
        value that the holder has published, if any."""
        asked: Fields = {'value': True} if value else {}
        return cast(Leader, await self._ask(
            'leader', **named(user), **asked, device=device, role=role,
            consistency=consistency, partition=partition, slot=slot, pool=pool))

    async def leaders(self, users: Sequence[str], *,
                      consistency: Consistency | None = None,
                      role: str | None = None) -> list[Leader]:
        """Takes up to 1,000 users, and keeps their order."""
        answer = await self._ask('leader', users=users, role=role,
                                 consistency=consistency)
        return list(answer['leaders'])

    async def verify(self, user: Group, epoch: int, *,
                     device: str | None = None, partition: int | None = None,
                     slot: int | None = None, pool: str | None = None,
                     role: str | None = None) -> bool:
        """True if the scope is led under this epoch now."""
        answer = await self._ask('verify', **named(user), epoch=epoch,
                                 device=device, partition=partition, slot=slot,
                                 pool=pool, role=role)
        return bool(answer['valid'])

    async def presence(self, user: Group) -> Presence:
        """Returns the devices that are online, and the held roles."""
        return cast(Presence, await self._ask('presence', PRESENCE,
                                              **named(user)))

    async def send(self, user: Group, data: Any, *, device: str | None = None,
                   tab: str | None = None, member: str | None = None,
                   to: Literal['leader', 'backup'] | None = None,
                   kind: str | None = None, urgency: str | None = None,
                   id: str | None = None, writer: str | None = None,
                   sequence: int | None = None,
                   role: str | None = None) -> Sent:
        """Sends JSON or bytes: by default, to all of the group's devices.
        In a room, `member` chooses those of one user."""
        whom: Fields = {'user': member, **named(user)}
        return cast(Sent, await self._ask(
            'send', **whom, data=data, device=device, tab=tab, to=to, kind=kind,
            role=role, urgency=urgency, id=id or _new_id(), writer=writer,
            sequence=sequence))

    async def request(self, user: Group, data: Any, *, wait: float = 10,
                      device: str | None = None, tab: str | None = None,
                      to: Literal['leader', 'backup'] | None = None,
                      kind: str | None = None, id: str | None = None,
                      role: str | None = None) -> Any:
        """Returns a page's answer: by default, the leader's."""
        answer = await self._ask(
            'send', wait, **named(user), data=data, device=device, tab=tab,
            to=to or (None if device else 'leader'), role=role, kind=kind,
            id=id or _new_id(), wait_ms=milliseconds(wait))
        return answer.get('data')

    async def get_state(self, user: Group, key: str) -> Version | None:
        """Returns None for an absent key."""
        answer = await self._ask('state', op='get', **named(user), key=key)
        return cast(Version, answer) if answer['revision'] else None

    async def list_state(self, user: Group, prefix: str = '') -> list[Version]:
        """Returns the group's keys, newest first."""
        answer = await self._ask('state', op='list', **named(user),
                                 prefix=prefix or None)
        return list(answer['keys'])

    async def state_versions(self, user: Group, key: str) -> list[Version]:
        """Returns the kept versions of a key, newest first."""
        answer = await self._ask('state', op='versions', **named(user),
                                 key=key)
        return list(answer['versions'])

    async def set_state(self, user: Group, key: str, value: Any, *,
                        if_revision: int | None = None,
                        epoch: int | None = None, ttl: float | None = None,
                        leader_only: bool = False, id: str | None = None,
                        writer: str | None = None,
                        sequence: int | None = None,
                        term: AsyncTerm | None = None,
                        partition: int | None = None,
                        slot: int | None = None,
                        pool: str | None = None,
                        role: str | None = None) -> int:
        """Writes JSON or bytes, and returns the revision. With `term`, it
        writes only while that term's epoch leads."""
        fence = _fenced(user, term, epoch=epoch, partition=partition, slot=slot,
                        pool=pool, role=role)
        answer = await self._ask(
            'state', op='set', **fence, key=key, value=value,
            if_revision=if_revision, ttl_ms=milliseconds(ttl),
            leader_only=leader_only or None, id=id or _new_id(), writer=writer,
            sequence=sequence)
        return int(answer['revision'])

    async def delete_state(self, user: Group, key: str, *,
                           if_revision: int | None = None,
                           epoch: int | None = None, id: str | None = None,
                           writer: str | None = None,
                           sequence: int | None = None,
                           term: AsyncTerm | None = None,
                           partition: int | None = None,
                           slot: int | None = None,
                           pool: str | None = None,
                           role: str | None = None) -> int:
        """Returns the revision of the deletion, or 0 if the key was absent."""
        fence = _fenced(user, term, epoch=epoch, partition=partition, slot=slot,
                        pool=pool, role=role)
        answer = await self._ask(
            'state', op='delete', **fence, key=key, if_revision=if_revision,
            id=id or _new_id(), writer=writer, sequence=sequence)
        return int(answer['revision'])

    async def handoff(self, user: Group, *, device: str | None = None,
                      epoch: int | None = None, to: int | None = None,
                      role: str | None = None) -> int:
        """Asks the holder to hand over, to a session or the backup. Returns
        the new epoch."""
        scope = dict(device=device, role=role)
        return await self._move('handoff', user, scope, epoch, to=to)

    async def demote(self, user: Group, reason: str, *,
                     device: str | None = None,
                     epoch: int | None = None, partition: int | None = None,
                     slot: int | None = None, pool: str | None = None,
                     role: str | None = None) -> int:
        """Takes the baton away without asking. Returns the new epoch."""
        scope = dict(device=device, partition=partition, slot=slot, pool=pool,
                     role=role)
        return await self._move('demote', user, scope, epoch, reason=reason)

    async def forget(self, user: Group) -> None:
        """Erases a user or a room."""
        await self._ask('forget', OPERATOR, **named(user))

    async def admit(self, room: Room, user: str, rights: Sequence[Right], *,
                    ttl: float | None = None, id: str | None = None,
                    writer: str | None = None,
                    sequence: int | None = None) -> None:
        """Lets a user join the room, or replaces the user's rights there."""
        await self._ask('admit', room=room.name, user=user, rights=rights,
                        ttl_ms=milliseconds(ttl), id=id or _new_id(),
                        writer=writer, sequence=sequence)

    async def remove(self, room: Room, user: str, *, ttl: float | None = None,
                     id: str | None = None, writer: str | None = None,
                     sequence: int | None = None) -> None:
        """Puts a user out of the room until the next admit(), whatever the
        token says."""
        await self._ask('remove', room=room.name, user=user,
                        ttl_ms=milliseconds(ttl), id=id or _new_id(),
                        writer=writer, sequence=sequence)

    async def revoke(self, user: str, *, device: str | None = None,
                     ttl: float | None = None) -> None:
        """Refuses the tokens that a user or device has got so far: by default,
        for 30 days."""
        await self._ask('revoke', REVOKE, user=user, device=device,
                        ttl_ms=milliseconds(ttl))

    async def _move(self, verb: str, user: Group, scope: Fields,
                    epoch: int | None, **more: Any) -> int:
        """Always names an epoch, so that a retry can't move the baton twice."""
        if epoch is None:
            epoch = (await self.leader(user, **scope))['epoch']
        if not epoch:
            raise BatonError('NOT_FOUND', 'this scope has no holder', 404)
        answer = await self._ask(verb, OPERATOR, **named(user), **scope,
                                 epoch=epoch, **more)
        return int(answer['epoch'])

    async def _ask(self, route: str, wait: float = 0, **fields: Any) -> Any:
        return await Route(self._relays).call('/v1/' + route, fields, wait,
                                              self._relays.timeout)
