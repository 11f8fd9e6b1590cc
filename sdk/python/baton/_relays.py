"""Requests to several relays, and the rules for repeating them."""
from __future__ import annotations

import asyncio
import base64
import json
import logging
import os
import random
import ssl
from typing import Any, Awaitable, Callable, Sequence, Union
from urllib.parse import urlsplit

from ._http import PATIENCE, Exchange, Idle
from ._time import now, within
from ._types import BatonError, Fields

Token = Union[str, Callable[[], Union[str, Awaitable[str]]]]

BYTES = '_base64'


def encode(fields: Fields) -> bytes:
    body = {}
    for name, value in fields.items():
        if isinstance(value, (bytes, bytearray)):
            body[name + BYTES] = base64.b64encode(value).decode()
        elif value is not None or name in ('data', 'value'):
            body[name] = value
    return json.dumps(body, separators=(',', ':'), allow_nan=False).encode()


def with_bytes(answer: Fields) -> Fields:
    """Decodes fields such as data_base64, but none in an app's own values."""
    for name in ('data', 'value', 'state'):
        if name + BYTES in answer:
            answer[name] = base64.b64decode(answer.pop(name + BYTES))
    for name in ('sessions', 'partitions', 'keys', 'versions'):
        for item in answer.get(name, ()):
            with_bytes(item)
    return answer


def passes(error: Exception) -> bool:
    """True if a repeat can succeed."""
    return isinstance(error, BatonError) and (
        error.code in (0, 503) or (error.code, error.status) == (429, 'BUSY'))


class Relays:
    """The shared state of a client's calls."""

    def __init__(self, relays: str | Sequence[str] | None, token: Token | None,
                 timeout: float, tls: ssl.SSLContext | None) -> None:
        relays = relays or os.getenv('BATON_RELAYS') or ''
        self.urls = [urlsplit(url.strip().rstrip('/')) for url in (
            relays.split(',') if isinstance(relays, str) else relays)]
        if not all(url.scheme in ('http', 'https') and url.hostname
                   and url.port != 0 for url in self.urls):
            raise ValueError('expected http(s) URLs in relays or '
                             f'BATON_RELAYS, not {relays!r}')
        self._token: Token = token or os.getenv('BATON_BACKEND_TOKEN') or ''
        if not self._token:
            raise ValueError('expected a token in token or BATON_BACKEND_TOKEN')
        if tls is None and any(url.scheme == 'https' for url in self.urls):
            tls = ssl.create_default_context()
        self._tls = tls
        self.timeout = timeout
        self.current = 0  # where new requests begin
        self._quiet_until = 0.0
        self._idle: Idle = {}

    def report(self, error: Exception) -> None:
        loud = now() >= self._quiet_until
        if loud:
            self._quiet_until = now() + 10
        logging.getLogger('baton').log(
            logging.WARNING if loud else logging.DEBUG, 'baton: %s', error)

    def close(self) -> None:
        for url in self.urls:
            for _, one in self._idle.pop((asyncio.get_running_loop(), url), []):
                one.transport.abort()

    async def exchange(self, relay: int, headers: dict[str, str]) -> Exchange:
        """An error of the app's token is no fault of the relay."""
        token = self._token if isinstance(self._token, str) else self._token()
        token = token if isinstance(token, str) else await token
        headers = dict(headers, Authorization='Bearer ' + token.strip())
        if not all(value.isprintable() for value in headers.values()):
            raise ValueError('a token or id has a control character')
        return Exchange(self.urls[relay], self._tls, self._idle, headers)


class Route:
    """One caller's way through the relays. It stays at a relay while that
    answers, because moving a session costs a write in the cluster."""

    def __init__(self, relays: Relays, relay: int | None = None) -> None:
        self.relays = relays
        self.relay = relays.current if relay is None else relay
        self._we_paused = False
        self.succeeded()

    def succeeded(self) -> None:
        self._failures = 0
        self._token_refused = False

    async def post(self, path: str, fields: Fields, limit: float,
                   skips: bool = False) -> Fields:
        """Makes one attempt. With `skips`, it returns an empty answer."""
        sent, body = now(), encode(fields)
        try:
            with await self.relays.exchange(self.relay, {}) as exchange:
                await exchange.ask(path, body, limit)
                text = await within(PATIENCE, exchange.rest())
                answer = {} if skips else json.loads(text)
        finally:
            self._we_paused = now() - sent > 1.5 * limit
        self.succeeded()
        return with_bytes(answer)

    async def call(self, path: str, fields: Fields, wait: float,
                   timeout: float) -> Any:
        """Repeats a request until it is answered, or the time is over."""
        deadline = now() + wait + timeout
        unknown = None
        while True:
            try:
                return await self.post(path, fields, wait + PATIENCE)
            except BatonError as error:
                unknown = error if error.status == 'UNKNOWN' else unknown
                await self.retry(error)
                if now() >= deadline:
                    raise unknown or error

    async def retry(self, error: BatonError) -> None:
        """Prepares the next attempt, or raises the error that forbids one."""
        if error.code == 401 and not self._token_refused:
            self._token_refused = True  # it may have expired on its way
        elif passes(error):
            await self.move_on(error)
        else:
            raise error

    async def move_on(self, error: Exception) -> None:
        """Takes the next relay, and pauses once all of them have failed."""
        relays = self.relays
        if self._we_paused:
            return  # the timeout says nothing about the relay
        relays.report(error)
        if relays.current == self.relay:
            relays.current = (self.relay + 1) % len(relays.urls)
        self.relay = relays.current
        self._failures += 1
        if self._failures >= len(relays.urls):
            await asyncio.sleep(min(0.05 * self._failures, 0.5)
                                * random.uniform(0.5, 1))
