"""The requests that open and close the sessions of a lock or a worker."""
from __future__ import annotations

import contextlib
import itertools
import os
import secrets
import socket
from typing import Any, Sequence

from ._durations import Duration, milliseconds_of, seconds_of
from ._http import PATIENCE
from ._log import LOG
from ._route import Route, code_of, passes
from ._term import PATH, Link
from ._time import now
from ._types import BatonError, Fields, Group, Room, named

# Each answer about sessions has this text, except those to close and save.
EXPECTED = b'"session'
# By default, a hand-off waits this long for work that is stopping.
STOP_TIMEOUT = 300
# Older relays refuse these fields, and the requests also work without them.
NEWER_FIELDS = {'close': ('begun', 'epoch', 'finished', 'end_reason'),
                'save': ('finished',)}


def process_name() -> str:
    return f'{socket.gethostname()}-{os.getpid()}'


class SessionOptions:
    """The caller's checked options. `fields` are those of an `open`."""

    def __init__(self, group: Group, ttl: Duration,
                 stop_timeout: Duration | None, **fields: Any) -> None:
        ttl = seconds_of('ttl', ttl)
        if not 1 <= ttl <= 240:
            raise ValueError(f'expected a ttl of 1 to 240 seconds, not {ttl:g}')
        self.stop_timeout = seconds_of('stop_timeout', stop_timeout)
        if not 0 <= (self.stop_timeout or 0) <= 86400:
            raise ValueError('expected a stop_timeout of 0 to 86,400 seconds, '
                             f'not {stop_timeout}')
        self.group = group
        self.name = group.name if isinstance(group, Room) else group
        # The session's TTL is a quarter longer than the caller's, and a renewal
        # waits for a tenth of it. So the right never falls below the caller's.
        self.ttl_ms = round(ttl * 1250)
        self.renewal_patience = min(ttl / 8 + 0.5, PATIENCE)
        self.fields = dict(
            fields, **named(group), ttl_ms=self.ttl_ms, long_right=True,
            stop_ms=milliseconds_of('stop_timeout', stop_timeout) or None)


def without_newer_fields(request: Fields, error: Exception) -> Fields | None:
    """Returns the request for an older relay, if that can cure the error."""
    newer = [name for name in NEWER_FIELDS.get(request['op'], ())
             if request.get(name) is not None]
    if newer and code_of(error) == 400:
        return {**request, **dict.fromkeys(newer)}
    return None


class Session:
    """`defaults` are the fields of an `open` that the library adds by itself.
    Relays of 0.4.0 refuse them, and the session can do without them."""

    def __init__(self, route: Route, options: SessionOptions,
                 defaults: Fields, **fields: Any) -> None:
        self._route, self._options, self._defaults = route, options, defaults
        if options.stop_timeout is None:
            self._defaults['stop_ms'] = STOP_TIMEOUT * 1000
        self._opening = {**options.fields, **fields, 'op': 'open'}
        self._sequence = itertools.count(1)
        self.change_id()
        route.relays.prefetch()

    def change_id(self) -> None:
        """An `open` with the same id would return the same session."""
        self._opening['id'] = secrets.token_hex(16)

    def link(self, session: str, **scope: Any) -> Link:
        return Link(self._route, session,
                    dict(scope, **named(self._options.group)), self._sequence)

    def numbered(self, request: Fields) -> Fields:
        if request['op'] != 'save':
            return request
        return dict(request, sequence=next(self._sequence))

    def report_late(self, took_ms: float) -> None:
        self._route.relays.report(BatonError(
            'UNAVAILABLE', f'an answer took {took_ms:.0f} ms, too long to lead '
            'without interruption: raise ttl'))

    async def open(self, deadline: float) -> Fields:
        """Makes one attempt."""
        try:
            return await self._post({**self._opening, **self._defaults},
                                    deadline)
        except BatonError as error:
            if code_of(error) != 400 or not self._defaults:
                raise
        return await self._post(self._opening, deadline)

    async def close(self, requests: Sequence[Fields],
                    hurry: bool = False) -> Exception | None:
        """Sends the last requests. A session closes even if its state is
        refused; this then returns the refusal. Without an answer, the session
        expires."""
        relays, refusal = self._route.relays, None
        timeout = min(self._options.ttl_ms / 1000, relays.timeout)
        is_silent = False
        for request in requests:
            if is_silent and request['op'] == 'save':
                continue
            try:
                await self._call(self.numbered(request),
                                 0 if hurry else timeout)
            except Exception as error:
                relays.report(error)
                if passes(error):
                    is_silent = True
                    self._warn_of_state(request, error)
                elif request['op'] == 'close' and 'state' in request:
                    refusal = error
                    with contextlib.suppress(Exception):
                        await self._call({'op': 'close', 'session':
                                          request['session']}, timeout)
        return refusal

    def _warn_of_state(self, request: Fields, error: Exception) -> None:
        """An unanswered close may or may not have passed its state on."""
        topic = (f'the state of {self._options.name} may not have been '
                 'handed over')
        if request['op'] == 'close' and request.get('state') is not None:
            self._route.relays.warn(topic, f'{topic}: {error}')

    async def _post(self, opening: Fields, deadline: float) -> Fields:
        try:
            return await self._route.post(PATH, opening, wait=0,
                                          deadline=deadline, expects=EXPECTED)
        except BatonError as error:
            # The HTTP API calls every group a user.
            if error.message.startswith('user:'):
                error.message = (f'the name {self._options.name!r}'
                                 + error.message.removeprefix('user'))
                error.args = error.status, error.message, error.code
            raise

    async def _call(self, request: Fields, timeout: float) -> None:
        relays, queued_at = self._route.relays, now()
        async with relays.limit('close'):
            # The time in the queue only counts while no relay answers.
            deadline = max(queued_at, relays.succeeded_at) + timeout
            if now() > deadline + PATIENCE:
                raise BatonError('UNAVAILABLE', 'no relay has closed the '
                                 f'session of {self._options.name} in time')
            try:
                answer = await self._route.fork().call(PATH, request, 0,
                                                       deadline - now())
            except BatonError as error:
                if not (older := without_newer_fields(request, error)):
                    raise
                answer = await self._route.fork().call(PATH, older, 0, timeout)
        if lost := answer.get('states_lost'):
            LOG.warning('baton: states of %s lost without a successor: %d; '
                        'unless the term had already ended, raise the '
                        "policy's keys_max, shared_bytes_max or "
                        'value_bytes_max', self._options.name, lost)
