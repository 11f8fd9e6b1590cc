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
    """An asyncio client for one Baton namespace. It retries a failed request at
    the next relay, and gives each write an ID so that a retry never applies it
    twice.

    `relays` are URLs, tried in order. The default is the comma-separated list
    in BATON_RELAYS. `token` needs the baton:backend permission, and defaults to
    BATON_BACKEND_TOKEN. It can be a function, which is called for every
    request. `timeout` is how long a call keeps retrying.

    Every duration can be a number of seconds, a timedelta, or a string such as
    '500ms', '30s', '1h30m' or '1d'."""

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
        """Returns a distributed lock. Use it as a context manager, or call
        acquire() and release().

        A background thread renews the lock, so the work may block an event
        loop. Releasing the lock raises TermEnded if it was lost during the
        work. Locks aren't reentrant: a thread or task that already holds the
        lock gets a BatonError with the status INVALID.

        After `max_run`, the lock passes on, even if the work hangs. See lead()
        for the other arguments."""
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
        """Returns a context manager that waits to become the leader, and runs
        its block for one term. When the block ends, the next leader starts
        immediately and receives term.state. With asyncio, the end of the term
        cancels the block, which then raises TermEnded. This is a lower-level
        call, so prefer lock() or elector().

        `timeout` limits the wait, but never interrupts the work. With 0, the
        call doesn't wait for another holder. At the limit, it raises HeldError
        if another process leads, or a BatonError with the status UNAVAILABLE if
        Baton is unreachable. Both are also TimeoutErrors.

        `ttl` is the longest pause that this process can survive without losing
        its lease, from 1 to 240 seconds. Failover after a crash takes up to 1.4
        times as long. `stop_timeout` is how long a hand-off waits for the block
        to end, five minutes by default.

        `device` is this worker's name. `priority` and `features` contribute to
        the score by which Baton ranks candidates. `slots` allows that many
        workers in `pool` to lead at once, like a semaphore. `role` competes
        with the browser tabs that call lead(role), and is required in a
        room."""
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
        call returns the function's result, or None if the function ran
        elsewhere. The function may be `async`. If it has a parameter named
        `run`, it receives the Run. `key` can be a function of the call's
        arguments.

        Without `key`, the job runs once per period of length `every`. Periods
        begin in `time_zone`, at `utc_offset`, or by default in local time. If
        you also pass `key`, `every` only determines when the job is overdue.

        If the function raises an exception, exceeds `max_run` or crashes, a
        waiting or later call makes the next attempt. The delay after a failed
        attempt starts at `backoff`, and doubles up to a minute. When all
        `attempts` have been used, a call raises a BatonError with the status
        FAILED.

        With `skip`, a call returns immediately if this key is running
        elsewhere. With `skip_busy`, it returns immediately if any key of the
        job is running. See lead() for the other arguments.

        The result also works as a context manager. That block runs on every
        replica, so it must test `if run:` before doing the work. It logs an
        error instead of raising one when no attempts are left."""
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
        """Returns all jobs, or only the named job, each with its recent runs,
        newest first."""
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
        """Creates an elector, which takes part in a leader election in a
        background task. The callbacks may be `async`, and `on_elected` is
        cancelled when the term ends. See Client.elector() for details."""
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
        """Runs `work` in a task for each partition that this worker owns, and
        cancels the task when the partition's term ends. To stop the worker,
        cancel this call. See Client.lead_partitions() for details."""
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
        """Yields the namespace's events in order, and reconnects without losing
        any. After a `reset` event, discard what you have learned so far. The
        stream then describes the current leaders and tabs, followed by a
        `synced` event. To resume an earlier watch with the same filters, pass
        the `id` of its last event as `after`."""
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
        """Yields the current leader with its published `value`, and yields
        again whenever either changes. A slow reader gets only the latest
        change."""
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
        """Returns the current leader, its epoch and the next candidate. If
        there is no leader, `holder` is None and `epoch` is 0. With `value`, the
        result includes any value that the leader has published. Concurrent
        calls about users are batched automatically."""
        asked: Fields = {'value': True} if value else {}
        return cast(Leader, await self._read(
            'leader', lambda listed: listed, **named(user), **asked,
            device=device, role=role, consistency=consistency,
            partition=partition, slot=slot, pool=pool))

    async def leaders(self, users: Sequence[str], *,
                      consistency: Consistency | None = None,
                      role: str | None = None) -> list[Leader]:
        """Returns the leaders of up to 1,000 users, in the same order."""
        answer = await self._ask('leader', users=users, role=role,
                                 consistency=consistency)
        return list(answer['leaders'])

    async def verify(self, user: Group, epoch: int, *,
                     device: str | None = None, partition: int | None = None,
                     slot: int | None = None, pool: str | None = None,
                     role: str | None = None) -> bool:
        """Checks whether `epoch` is the current leader's fencing token."""
        # Only /v1/verify records a false claim, so a list can only confirm.
        def confirm(listed: Fields) -> Fields | None:
            leads = listed['holder'] and listed['epoch'] == epoch
            return {'valid': True} if leads and type(epoch) is int else None

        answer = await self._read('verify', confirm, **named(user), epoch=epoch,
                                  device=device, partition=partition, slot=slot,
                                  pool=pool, role=role)
        return bool(answer['valid'])

    async def presence(self, user: Group) -> Presence:
        """Returns the online devices, and the roles that they lead."""
        return cast(Presence, await self._ask('presence', PRESENCE,
                                              **named(user)))

    async def send(self, user: Group, data: Any, *, device: str | None = None,
                   tab: str | None = None, member: str | None = None,
                   to: Literal['leader', 'backup'] | None = None,
                   kind: str | None = None, urgency: str | None = None,
                   id: str | None = None, writer: str | None = None,
                   sequence: int | None = None,
                   role: str | None = None) -> Sent:
        """Sends JSON or bytes to browser tabs. By default, the message goes to
        all devices of the user or room. In a room, `member` restricts it to one
        user."""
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
        """Sends a request to one browser tab, and returns the result of its
        `respond` handler. Pass `role` to ask the leader of a named role. By
        default, the request goes to the leader of lead("user")."""
        wait = seconds_of('wait', wait)
        answer = await self._ask(
            'send', wait, **named(user), data=data, device=device, tab=tab,
            to=to or (None if device else 'leader'), role=role, kind=kind,
            id=id or _new_id(), wait_ms=milliseconds_of('wait', wait))
        return answer.get('data')

    async def get_state(self, user: Group, key: str) -> Version | None:
        """Reads a key of the shared state. Returns None if the key doesn't
        exist."""
        answer = await self._ask('state', op='get', **named(user), key=key)
        return cast(Version, answer) if answer['revision'] else None

    async def list_state(self, user: Group, prefix: str = '') -> list[Version]:
        """Returns the keys that begin with `prefix`, with their values, most
        recently written first."""
        answer = await self._ask('state', op='list', **named(user),
                                 prefix=prefix or None)
        return list(answer['keys'])

    async def state_versions(self, user: Group, key: str) -> list[Version]:
        """Returns the recent versions of a key, newest first."""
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
        """Writes JSON or bytes to the shared state, and returns the new
        revision. With `term`, the write succeeds only if that term is still
        current."""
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
        """Deletes a key. Returns the revision of the deletion, or 0 if the key
        didn't exist."""
        fence = _fenced(user, term, epoch=epoch, partition=partition, slot=slot,
                        pool=pool, role=role)
        answer = await self._ask(
            'state', op='delete', **fence, key=key, if_revision=if_revision,
            id=id or _new_id(), writer=writer, sequence=sequence)
        return int(answer['revision'])

    async def handoff(self, user: Group, *, device: str | None = None,
                      epoch: int | None = None, to: int | None = None,
                      role: str | None = None) -> int:
        """Asks the leader to hand over gracefully, to the session `to` or else
        to the next candidate. Returns the new leader's epoch."""
        scope = dict(device=device, role=role)
        return await self._move('handoff', user, scope, epoch, to=to)

    async def demote(self, user: Group, reason: str, *,
                     device: str | None = None,
                     epoch: int | None = None, partition: int | None = None,
                     slot: int | None = None, pool: str | None = None,
                     role: str | None = None) -> int:
        """Replaces the leader without waiting for its cooperation. Returns the
        new leader's epoch."""
        scope = dict(device=device, partition=partition, slot=slot, pool=pool,
                     role=role)
        return await self._move('demote', user, scope, epoch, reason=reason)

    async def forget(self, user: Group) -> None:
        """Erases a user's or room's data."""
        await self._ask('forget', OPERATOR, **named(user))

    async def admit(self, room: Room, user: str, rights: Sequence[Right], *,
                    ttl: Duration | None = None, id: str | None = None,
                    writer: str | None = None,
                    sequence: int | None = None) -> None:
        """Allows a user to join the room, or replaces the user's permissions
        there."""
        await self._ask('admit', room=room.name, user=user, rights=rights,
                        ttl_ms=milliseconds_of('ttl', ttl), id=id or _new_id(),
                        writer=writer, sequence=sequence)

    async def remove(self, room: Room, user: str, *,
                     ttl: Duration | None = None,
                     id: str | None = None, writer: str | None = None,
                     sequence: int | None = None) -> None:
        """Removes a user from the room until the next admit(), even if the
        user's token grants access."""
        await self._ask('remove', room=room.name, user=user,
                        ttl_ms=milliseconds_of('ttl', ttl), id=id or _new_id(),
                        writer=writer, sequence=sequence)

    async def revoke(self, user: str, *, device: str | None = None,
                     ttl: Duration | None = None) -> None:
        """Revokes all tokens issued so far to a user or device. The revocation
        lasts 30 days by default."""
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
