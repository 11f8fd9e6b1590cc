"""Attempts and retries, by the rules of docs/internals/server-libraries.md."""
from __future__ import annotations

import asyncio
import math
import random
from typing import Any, Awaitable, Hashable

from ._http import PATIENCE, Exchange, ForeignAnswer
from ._json import BYTES, decode, encode, with_bytes
from ._relays import Relays
from ._time import now
from ._tokens import NoToken, Tokens
from ._types import BatonError, Fields

PATIENCE_MAX = 10.0
# A relay needs several round trips to the cluster to take a session over.
ROUND_TRIPS = 6
# A call that is cancelled after so much silence counts against its relay.
SUSPECT = 0.25
# With these codes, a proxy may refuse one request for its size or content.
ABOUT_THE_REQUEST = (400, 403, 413, 414, 431)


def code_of(error: Exception) -> int | None:
    """Returns a relay's HTTP status, or 0 for the lack of an answer."""
    if isinstance(error, BatonError) and not isinstance(error, ForeignAnswer):
        return error.code
    return None


def passes(error: Exception) -> bool:
    """True if a repeat can succeed."""
    if isinstance(error, ForeignAnswer):
        return error.code not in ABOUT_THE_REQUEST
    return isinstance(error, BatonError) and (
        error.code in (0, 503) or (error.code, error.status) == (429, 'BUSY')
        or error._retry_after > 0)


def _is_read(path: str, fields: Fields) -> bool:
    return (path in ('/v1/leader', '/v1/verify', '/v1/presence')
            or fields.get('op') in ('get', 'list', 'versions'))


def _proves_no_effect(error: Exception, path: str, fields: Fields) -> bool:
    """True if this refusal also holds for an earlier, unanswered attempt."""
    if passes(error):
        return False
    if _is_read(path, fields) or code_of(error) in (400, 413):
        return True
    # This route recognizes a repeat before it checks its conditions. But a
    # writer's later request may have overtaken the repeat.
    return (code_of(error) == 409 and path == '/v1/state'
            and not fields.get('writer'))


class Route:
    """One caller's way through the relays. It stays at a relay while that
    answers, because moving a session costs a write in the cluster."""

    def __init__(self, relays: Relays,
                 app_loop: asyncio.AbstractEventLoop | None = None) -> None:
        self.relays = relays
        self._relay = relays.current
        self._tokens = Tokens(relays.token, relays.report, app_loop)
        self._round_trip = relays.round_trip
        self._has_succeeded = False
        self._is_call = False  # a call has an end, unlike a session or a watch
        self._unknown: BatonError | None = None  # a call may have taken effect
        # Since the last success:
        self._failures = self._refusals = 0
        self._backoff = 1.0
        self._token_refused = False
        # Of the last attempt:
        self._exchange: Exchange | None = None
        self._we_paused = False

    def fork(self) -> Route:
        """Returns a route for a request beside this one's."""
        route = Route(self.relays)
        route._relay, route._tokens = self._relay, self._tokens
        return route

    def destination(self) -> Hashable:
        """Equal for routes that can share a request."""
        return id(self.relays), self._relay, self._tokens.identity

    def follow(self, other: Route) -> None:
        """Takes over what another route has learned from a shared request."""
        self._relay, self._round_trip = other._relay, other._round_trip
        self._failures, self._refusals = other._failures, other._refusals
        self._backoff, self._exchange = other._backoff, other._exchange
        self._tokens.follow(other._tokens)

    def catch_up(self) -> None:
        """Skips the relays that have failed while a first request queued."""
        if not self._exchange:
            self._relay = self.relays.current

    def succeeded(self) -> None:
        self._has_succeeded = self.relays.has_succeeded = True
        self.relays.succeeded_at = now()
        self._failures = self._refusals = 0
        self._backoff = 1.0
        self._token_refused = False

    def patience(self, least: float = PATIENCE,
                 left: float = math.inf) -> float:
        """A relay that adds this much to a request's own waiting counts as
        failed."""
        left = min(left, 2 * PATIENCE_MAX)
        seen = min(ROUND_TRIPS * self._round_trip, PATIENCE_MAX)
        if not self._failures and self._backoff == 1:
            # Even with little time left, a move is slower than an answer.
            answer = min(1.5 * self._round_trip, seen)
            return max(least, answer, min(seen, left / 3))
        usual = max(least, seen)
        untried = len(self.relays.pools) - self._failures
        return max(usual, min(usual * self._backoff, left / max(untried, 2)))

    async def exchange(self, headers: dict[str, str],
                       deadline: float = math.inf, token: str = '') -> Exchange:
        """Begins an attempt. Without a `token`, it gets the next one."""
        self._exchange, self._we_paused = None, False
        if not all(value.isprintable() for value in headers.values()):
            raise ValueError('an id has a control character')
        token = token or await self._next_token(deadline)
        headers = dict(headers, Authorization='Bearer ' + token)
        self._exchange = Exchange(self.relays.pools[self._relay], headers)
        return self._exchange

    def _next_token(self, deadline: float) -> Awaitable[str]:
        return self._tokens.next(max(PATIENCE, (deadline - now()) / 2))

    async def post(self, path: str, fields: Fields, *, wait: float,
                   deadline: float, least: float = PATIENCE,
                   expects: bytes = b'{', skips: bool = False,
                   token: str = '') -> Fields:
        """Makes one attempt, for which the relay itself may `wait`. An answer
        is of no use after `deadline`, and no relay's without `expects`. With
        `skips`, it returns an empty answer."""
        body = encode(fields)
        with await self.exchange({}, deadline, token) as exchange:
            sent = now()
            patience = self.patience(least, deadline - sent - wait)
            try:
                await exchange.ask(path, body, wait, patience)
            finally:
                took = now() - sent
                self._we_paused = took > 1.5 * (wait + patience)
            text = await exchange.rest(max(patience, PATIENCE))
            answer = {} if skips else decode(text)
            if not isinstance(answer, dict) or expects not in text:
                raise ValueError("the body is no relay's")
        # A wait that news has ended tells nothing about the round trip.
        if took >= wait and not self._we_paused:
            self._round_trip = (self._round_trip + took - wait) / 2
            self.relays.round_trip = self._round_trip
        self.succeeded()
        return with_bytes(answer) if BYTES.encode() in text else answer

    async def call(self, path: str, fields: Fields, wait: float,
                   timeout: float, expects: bytes = b'{') -> Any:
        """Repeats a request until it is answered, or the time is over. Any
        error but UNKNOWN means that no attempt has taken effect."""
        self._is_call = True
        try:
            return await self._repeat(path, fields, wait,
                                      now() + wait + timeout, expects)
        except Exception as error:
            unknown = self._unknown
            if (unknown is None or unknown is error
                    or _proves_no_effect(error, path, fields)):
                raise
            raise BatonError(
                'UNKNOWN', f'{unknown.message}; the retry failed with {error}',
                unknown.code) from error

    async def _repeat(self, path: str, fields: Fields, wait: float,
                      deadline: float, expects: bytes) -> Fields:
        while True:
            began = now()
            try:
                return await self._attempt(path, fields, wait=wait,
                                           deadline=deadline, expects=expects)
            except asyncio.CancelledError:
                # Otherwise callers with short timeouts stay at a silent relay.
                if self._exchange and now() - began > wait + SUSPECT:
                    self.relays.leave(self._relay, self._exchange.connection)
                raise
            except BatonError as error:
                if error.status == 'UNKNOWN':
                    self._unknown = error
                if error._retry_after > max(deadline - now(), 0):
                    raise
                await self.retry(error)
                if now() >= deadline:
                    raise

    def _attempt(self, path: str, fields: Fields,
                 **how: Any) -> Awaitable[Fields]:
        return self.post(path, fields, **how)

    async def retry(self, error: Exception, insists: bool = False) -> None:
        """Takes the next relay, and pauses once all of them have failed. Raises
        an error that a repeat can't cure, unless the caller `insists`."""
        relays, exchange = self.relays, self._exchange
        if isinstance(error, BatonError) and error._retry_after:
            # All relays share the namespace's rate limit.
            relays.report(error)
            await asyncio.sleep(error._retry_after * random.uniform(1, 1.25))
            return
        if isinstance(error, BatonError) and error.code == 401:
            self._tokens.discard()
            if not self._token_refused:
                self._token_refused = True  # it may have expired on its way
                return
        shown = isinstance(error, NoToken) and error.__cause__ or error
        if not insists and not self._outlasts(error):
            raise shown
        if exchange and exchange.timed_out:
            self._backoff *= 2
            relays.close_idle()
        if self._we_paused:
            return  # the timeout says nothing about the relay
        relays.report(shown)
        if exchange:
            self._relay = relays.leave(self._relay, exchange.connection)
        self._failures += 1
        if self._failures >= len(relays.pools) or not exchange:
            await asyncio.sleep(min(0.05 * self._failures, 0.5)
                                * random.uniform(0.5, 1))

    async def recover(self, error: Exception,
                      insists: bool = False) -> Exception | None:
        """Like retry(), but returns the error that a repeat can't cure."""
        try:
            await self.retry(error, insists)
        except Exception as refusal:
            return refusal
        return None

    def _outlasts(self, error: Exception) -> bool:
        """Until the client's first success, an error may mean a wrong URL or
        token."""
        relays = self.relays
        awaits_token = (relays.has_succeeded and not self._is_call
                        and callable(relays.token))
        if isinstance(error, NoToken):
            return awaits_token or not error.__cause__
        if isinstance(error, ForeignAnswer):
            passing = self._has_succeeded or (relays.has_succeeded
                                              and passes(error))
        elif code_of(error) == 401:
            passing = awaits_token
        else:
            return passes(error)
        self._refusals += 1
        return passing or self._refusals < len(relays.pools)
