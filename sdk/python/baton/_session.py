"""A session renews the right to its parts, and ends their terms in time. A
candidate has one part, and a worker has one for each of its partitions."""
from __future__ import annotations

import asyncio
import dataclasses
import itertools
import math
import os
import secrets
import socket
from typing import Any, Awaitable, Callable, TypeVar

from ._http import PATIENCE
from ._relays import LOG, Relays
from ._route import Route, code_of, passes
from ._term import PATH, AsyncTerm, Link, is_empty
from ._time import Backoff, milliseconds, now
from ._types import BatonError, Fields, Group, Reason, Room, named

T = TypeVar('T')

# Each answer about sessions has this text, except those to close and save.
EXPECTED = b'"session'
# Timers stand still while the machine sleeps, so we read the clock this often.
LOOK = 0.25
# By default, a hand-off waits this long for work that is stopping.
STOP_TIMEOUT = 300.0
# One late answer may be due to a pause or an election.
LATE_ANSWERS = 2


def process_name() -> str:
    return f'{socket.gethostname()}-{os.getpid()}'


@dataclasses.dataclass(eq=False)
class Part:
    """One slot or partition under one epoch, from its grant to its yield."""
    number: int
    epoch: int
    unread: bool = False  # the predecessor's state is still in the cluster
    state: Any = None
    term: AsyncTerm | None = None  # while the work runs
    cancel: Callable[[], object] | None = None  # interrupts the work, once
    done: bool = False  # the work has returned, and not because it expired
    finished: bool = False  # the work has succeeded while its term lasted
    over: bool = False  # asked for or gone, so a yield is due
    vanished: bool = False  # an answer has lacked this partition
    task: asyncio.Task[Any] | None = None  # runs a candidate's block
    backoff: Backoff = dataclasses.field(default_factory=Backoff)
    resting: bool = False  # the work has failed, and waits for its retry
    saved: bool = False  # the cluster keeps the last state for the successor
    save_refused: bool = False
    had_state: bool = False  # a term began with one, or has saved one

    def must_erase(self) -> bool:
        """A yield or close without a state would leave the saved one."""
        return self.had_state and is_empty(self.state)

    def end(self, reason: Reason, why: str = '') -> None:
        self.over = self.over or reason in ('handoff', 'lost')
        if self.term:
            self.term._end(reason, why)
        if self.cancel:
            self.cancel()
            self.cancel = None

    def follow(self, role: Fields, until: float) -> None:
        """Takes an answer that still has this part under its epoch."""
        if self.term:
            # An earlier right holds even if a later answer gives less.
            self.term._until = max(self.term._until, until)
        if 'yield_ms' in role:
            self.end('handoff', role.get('end_reason', ''))


class Session:
    def __init__(self, relays: Relays, group: Group, ttl: float,
                 stop_timeout: float | None, **more: Any) -> None:
        if not 1 <= ttl <= 240:
            raise ValueError(f'expected a ttl of 1 to 240 seconds, not {ttl}')
        if stop_timeout is not None and not 0 <= stop_timeout <= 86400:
            raise ValueError('expected a stop_timeout of 0 to 86,400 seconds, '
                             f'not {stop_timeout}')
        self.group = group.name if isinstance(group, Room) else group
        self.stop_timeout = stop_timeout
        self._named = named(group)
        # The session's TTL is a quarter longer than the caller's, and a renewal
        # waits for a tenth of it. So the right never falls below the caller's.
        self._ttl = ttl * 1.25
        self._wait = self._ttl / 10
        self._pause = min(self._wait, 1)
        self._patience = min(self._wait + 0.5, PATIENCE)
        self._opening = dict(
            more, op='open', **self._named, id=secrets.token_hex(16),
            ttl_ms=milliseconds(self._ttl), long_right=True,
            stop_ms=milliseconds(stop_timeout) or None)
        # Further fields of the opening, which the session can do without.
        self._defaults: Fields = {}
        if stop_timeout is None:
            self._defaults['stop_ms'] = milliseconds(STOP_TIMEOUT)
        self._has_defaults = True
        self._sequence = itertools.count(1)
        self._route = Route(relays)
        self._parts: dict[int, Part] = {}
        self._last: Fields = {}  # the last answer
        self._sent = 0.0  # its request's time
        self._calm = False  # it had no news, so a renewal may wait
        self._late_answers = 0  # since the last prompt answer
        self._leaving = False

    async def _open(self, post: Callable[[Fields], Awaitable[T]]) -> T:
        """Makes one attempt. Relays of 0.4.0 refuse the defaults."""
        try:
            self._has_defaults = True
            return await post({**self._opening, **self._defaults})
        except BatonError as error:
            if code_of(error) != 400 or not self._defaults:
                raise
        self._has_defaults = False
        return await post(self._opening)

    def _link(self, **scope: Any) -> Link:
        return Link(self._route, self._last['session'],
                    dict(scope, **self._named), self._sequence)

    def _save(self, part: Part) -> Fields:
        """Without a state, it erases. Older relays and clusters refuse it."""
        return {'op': 'save', 'session': self._last['session'],
                'epoch': part.epoch, 'sequence': next(self._sequence)}

    def _until(self) -> float:
        """The end of the last answer's right, less a margin for late timers."""
        leads_ms: int = self._last.get('leads_ms', 0)
        return self._sent + leads_ms / 1000 - self._ttl / 100

    def _is_fresh(self) -> bool:
        """True if that right is long enough to begin a term."""
        return self._until() - now() > self._wait

    def _is_too_slow(self) -> bool:
        """True while answers take too long to renew a right in time."""
        return self._late_answers >= LATE_ANSWERS

    def _note_latency(self, took: float) -> None:
        """A right must last for two requests: its own, and the next renewal."""
        if took < self._ttl / 3:
            self._late_answers = 0
        elif took > self._ttl / 2:
            self._late_answers += 1
            self._route.relays.report(BatonError(
                'UNAVAILABLE', f'an answer took {milliseconds(took)} ms, too '
                'long to lead without interruption: raise ttl'))

    def _guard(self) -> None:
        """Ends the terms in time, whatever the renewals wait for, until _timer
        is cancelled. It is no task, because the loop's end cancels those."""
        look = min(LOOK, self._wait)
        for part in self._parts.values():
            if part.term and (left := part.term._left()):
                look = min(look, left)
            elif part.term:
                part.end('expired')
        self._timer = asyncio.get_running_loop().call_later(look, self._guard)

    async def _post(self, fields: Fields, waits: bool,
                    skips: bool = False) -> None:
        """Makes one attempt. With `skips`, its answer isn't read."""
        wait = (self._pause if self._leaving else self._wait) if waits else 0
        fields = dict(fields, session=self._last.get('session'))
        if waits:
            fields.update(seen=self._last['seen'], wait_ms=milliseconds(wait))
            if self._last.get('crowded'):
                await asyncio.sleep(self._pause)
        sent, self._calm = now(), False
        answer = await self._route.post(
            PATH, fields, wait=wait, least=self._patience,
            deadline=self._until() if sent < self._until() else math.inf,
            expects=b'{' if fields['op'] == 'save' else EXPECTED, skips=skips)
        self._note_latency(now() - sent)
        if not skips:
            self._calm = answer['seen'] == self._last.get('seen')
            self._last, self._sent = answer, sent

    async def _close(self, **fields: Any) -> Exception | None:
        """Returns a refusal. Without an answer, the sessions expire."""
        relays = self._route.relays
        try:
            answer = await self._route.fork().call(
                PATH, dict(fields, op='close'), 0,
                min(self._ttl, relays.timeout))
            if lost := answer.get('states_lost'):
                LOG.warning('baton: states of %s lost without a successor: %d; '
                            "raise the policy's keys_max, shared_bytes_max or "
                            'value_bytes_max', self.group, lost)
        except Exception as error:
            # Relays refuse `begun` before 0.5.0, and the others before 0.6.0.
            newer = [name for name in ('begun', 'epoch', 'finished')
                     if fields.pop(name, None) is not None]
            if newer and code_of(error) == 400:
                return await self._close(**fields)
            if not passes(error):
                relays.report(error)
                return error
        return None
