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

from ._claim import Claim, max_run_of, timeout_of
from ._durations import Duration, milliseconds_of, seconds_of
from ._elector import AsyncElector
from ._http import fields_of
from ._lock import AsyncLock
from ._once import Key, Once, zone_of
from ._partitions import Worker
from ._reads import Accept, Read
from ._relays import Relays
from ._route import Route
from ._run import JobOptions
from ._session import SessionOptions
from ._term import AsyncTerm
from ._time import now
from ._tokens import Token
from ._turn import TaskTurn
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
    no retry after `timeout`. A duration is a number of seconds, a timedelta, or
    text such as '500ms', '30s', '1h30m' or '1d'."""

    def __init__(self, relays: str | Sequence[str] | None = None,
                 token: Token | None = None, *, timeout: Duration = 10,
                 tls: ssl.SSLContext | None = None) -> None:
        self._relays = Relays(relays, token, seconds_of('timeout', timeout),
                              tls)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Closes the idle connections."""
        for pool in self._relays.pools:
            pool.close_idle_everywhere()

    def lock(self, name: Group, *, timeout: Duration | None = None,
             max_run: Duration | None = None, ttl: Duration = 8,
             device: str | None = None, priority: int | None = None,
             features: Sequence[str] | None = None, slots: int | None = None,
             pool: str | None = None, stop_timeout: Duration | None = None,
             role: str | None = None) -> AsyncLock:
        """A distributed lock: a context manager that also has acquire() and
        release(). It contends with lead(), which explains the other keywords.

        A background thread renews the lock, so the work may block an event
        loop. Releasing it raises TermEnded if it was lost during the work. A
        thread or task that already holds it gets a BatonError with the status
        INVALID.

        After `max_run`, the term ends and the lock passes on, even if the work
        never returns."""
        options = SessionOptions(
            name, ttl, stop_timeout, device=device, priority=priority,
            features=features, slots=slots, pool=pool, role=role)
        return AsyncLock(Claim(self._relays, options, timeout_of(timeout),
                               max_run_of(max_run), is_safe=True))

    def lead(self, group: Group, *, ttl: Duration = 8,
             device: str | None = None,
             priority: int | None = None, features: Sequence[str] | None = None,
             slots: int | None = None, pool: str | None = None,
             timeout: Duration | None = None,
             stop_timeout: Duration | None = None,
             role: str | None = None) -> TaskTurn[AsyncTerm]:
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
        options = SessionOptions(
            group, ttl, stop_timeout, device=device, priority=priority,
            features=features, slots=slots, pool=pool, role=role)
        return TaskTurn(Claim(self._relays, options, timeout_of(timeout)),
                        AsyncTerm)

    def once(self, job: str, *, key: Key | Callable[..., Key] | None = None,
             every: Duration | None = None,
             time_zone: str | datetime.tzinfo | None = None,
             utc_offset: Duration | None = None, attempts: int = 3,
             backoff: Duration = 5, max_run: Duration | None = None,
             skip: bool = False, skip_busy: bool = False,
             timeout: Duration | None = None, ttl: Duration = 8,
             device: str | None = None,
             stop_timeout: Duration | None = None) -> Once:
        """A decorator that runs a function on one replica for each `key`. A
        call returns the function's value, or None if it ran elsewhere. The
        function may be `async`, and gets the Run if it has a parameter `run`.
        `key` may be a function of the call's arguments.

        Without `key`, the key is the present period of the length `every`: in
        `time_zone`, at `utc_offset`, or else in local time. With `key`, `every`
        only says when the job is overdue.

        If the work raises, exceeds `max_run`, or its process dies, a waiting or
        later caller gets the next of the `attempts`. A failed attempt is
        followed by a pause of `backoff`, which doubles up to a minute. With no
        attempt left, a call raises a BatonError with the status FAILED.

        With `skip`, a call doesn't wait while this key runs elsewhere. With
        `skip_busy`, it doesn't wait while any key of the job runs. lead()
        explains the other keywords.

        It also is a context manager, whose block runs on every replica and must
        work only `if run:`. That form only logs the lack of attempts."""
        if time_zone is not None and utc_offset is not None:
            raise ValueError('expected time_zone or utc_offset, not both')
        backoff_ms = milliseconds_of('backoff', backoff)
        if not 0 <= (backoff_ms or 0) <= 86400000:
            raise ValueError('expected a backoff of 0 to 86,400 seconds, '
                             f'not {backoff!r}')
        options = SessionOptions(job, ttl, stop_timeout, device=device)
        limits = timeout_of(timeout), max_run_of(max_run)
        fields = {'job': job, 'every_ms': milliseconds_of('every', every),
                  'utc_offset_ms': milliseconds_of('utc_offset', utc_offset),
                  'attempts': attempts, 'backoff_ms': backoff_ms or 0,
                  'device': device}
        return Once(lambda: Claim(self._relays, options, *limits),
                    JobOptions(fields, zone_of(time_zone), skip, skip_busy),
                    key)

    async def jobs(self, job: str | None = None) -> list[Job]:
        """Returns all jobs or one, each with its last runs, newest first."""
        return list((await self._ask('jobs', op='list', job=job))['jobs'])

    def elector(self, group: Group, *, value: Any = None,
                on_elected: Callable[[AsyncTerm], object] | None = None,
                on_lost: Callable[[Reason], object] | None = None,
                ttl: Duration = 8, device: str | None = None,
                priority: int | None = None,
                features: Sequence[str] | None = None,
                slots: int | None = None, pool: str | None = None,
                stop_timeout: Duration | None = None,
                role: str | None = None) -> AsyncElector:
        """Returns an elector that contends in a task. The callbacks may be
        `async`, and the term's end cancels `on_elected`. Client.elector()
        explains the rest."""
        return AsyncElector(self.lead(
            group, ttl=ttl, device=device, priority=priority, features=features,
            slots=slots, pool=pool, role=role, stop_timeout=stop_timeout).claim,
            value, on_elected, on_lost)

    async def lead_partitions(
            self, group: str, count: int,
            work: Callable[[AsyncTerm], Coroutine[Any, Any, object]], *,
            ttl: Duration = 8, weight: int = 1, name: str | None = None,
            keep: bool = False, retry: bool = False, repartition: bool = False,
            stop_timeout: Duration | None = None) -> None:
        """Runs `work` in a task for each partition that this worker gets, and
        cancels that when its term ends. Cancel this call to stop the worker.
        Client.lead_partitions() explains the rest."""
        failure = await Worker(
            self._relays, AsyncTerm,
            lambda term: asyncio.create_task(work(term)), group, count, ttl=ttl,
            weight=weight, name=name, keep=keep, retry=retry,
            repartition=repartition, stop_timeout=stop_timeout).run()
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
                    while piece := await stream.read(SILENCE):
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
                    wait_ms=milliseconds_of('wait', wait) or None),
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
        value that the holder has published, if any. Concurrent calls about
        users share requests."""
        asked: Fields = {'value': True} if value else {}
        return cast(Leader, await self._read(
            'leader', lambda listed: listed, **named(user), **asked,
            device=device, role=role, consistency=consistency,
            partition=partition, slot=slot, pool=pool))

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
        # Only /v1/verify records a false claim, so a list can only confirm.
        def confirm(listed: Fields) -> Fields | None:
            leads = listed['holder'] and listed['epoch'] == epoch
            return {'valid': True} if leads and type(epoch) is int else None

        answer = await self._read('verify', confirm, **named(user), epoch=epoch,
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

    async def request(self, user: Group, data: Any, *, wait: Duration = 10,
                      device: str | None = None, tab: str | None = None,
                      to: Literal['leader', 'backup'] | None = None,
                      kind: str | None = None, id: str | None = None,
                      role: str | None = None) -> Any:
        """Returns a page's answer: by default, the leader's."""
        wait = seconds_of('wait', wait)
        answer = await self._ask(
            'send', wait, **named(user), data=data, device=device, tab=tab,
            to=to or (None if device else 'leader'), role=role, kind=kind,
            id=id or _new_id(), wait_ms=milliseconds_of('wait', wait))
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
                        epoch: int | None = None, ttl: Duration | None = None,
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
            if_revision=if_revision, ttl_ms=milliseconds_of('ttl', ttl),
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
                    ttl: Duration | None = None, id: str | None = None,
                    writer: str | None = None,
                    sequence: int | None = None) -> None:
        """Lets a user join the room, or replaces the user's rights there."""
        await self._ask('admit', room=room.name, user=user, rights=rights,
                        ttl_ms=milliseconds_of('ttl', ttl), id=id or _new_id(),
                        writer=writer, sequence=sequence)

    async def remove(self, room: Room, user: str, *,
                     ttl: Duration | None = None,
                     id: str | None = None, writer: str | None = None,
                     sequence: int | None = None) -> None:
        """Puts a user out of the room until the next admit(), whatever the
        token says."""
        await self._ask('remove', room=room.name, user=user,
                        ttl_ms=milliseconds_of('ttl', ttl), id=id or _new_id(),
                        writer=writer, sequence=sequence)

    async def revoke(self, user: str, *, device: str | None = None,
                     ttl: Duration | None = None) -> None:
        """Refuses the tokens that a user or device has got so far: by default,
        for 30 days."""
        await self._ask('revoke', REVOKE, user=user, device=device,
                        ttl_ms=milliseconds_of('ttl', ttl))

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

    async def _read(self, route: str, accept: Accept, **fields: Any) -> Any:
        return await Read(self._relays, accept).call('/v1/' + route, fields, 0,
                                                     self._relays.timeout)
