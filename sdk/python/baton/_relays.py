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

from ._http import BROKEN, Connection
from ._time import now, within
from ._types import BatonError, Fields

Token = Union[str, Callable[[], Union[str, Awaitable[str]]]]

# A relay that adds this much to a request's own waiting counts as failed.
PATIENCE = 2.0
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


def _refusal(relay: str, code: int, body: bytes) -> Exception:
    try:
        said = json.loads(body)
        return BatonError(said['error'], said['message'], code,
                          said.get('revision'))
    except (ValueError, KeyError, TypeError):  # a proxy has answered
        if code >= 500 or code == 429:
            return ConnectionError(f'HTTP {code}')
        return BatonError('INVALID', f'{relay} says HTTP {code}', code)


class Relays:
    """The shared state of a client's calls."""

    def __init__(self, relays: str | Sequence[str] | None, token: Token | None,
                 timeout: float, tls: ssl.SSLContext | None) -> None:
        if not relays:
            relays = os.environ.get('BATON_RELAYS', '')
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
        # By event loop, so that a forked child leaves its parent's alone.
        self._idle: dict[tuple[object, int], list[Connection]] = {}

    def report(self, error: Exception) -> None:
        loud = now() >= self._quiet_until
        if loud:
            self._quiet_until = now() + 10
        logging.getLogger('baton').log(
            logging.WARNING if loud else logging.DEBUG, 'baton: %s', error)

    def close(self) -> None:
        for relay in range(len(self.urls)):
            for connection in self._idle.pop(self._place(relay), []):
                connection.close()

    def _place(self, relay: int) -> tuple[object, int]:
        return asyncio.get_running_loop(), relay

    async def authorization(self) -> str:
        token = self._token if isinstance(self._token, str) else self._token()
        return 'Bearer ' + (token if isinstance(token, str)
                            else await token).strip()

    async def connect(self, relay: int) -> Connection:
        idle = self._idle.get(self._place(relay))
        while idle:
            connection = idle.pop()
            if connection.is_idle():
                return connection
            connection.close()
        return await Connection.open(self.urls[relay], self._tls)

    def release(self, relay: int, connection: Connection) -> None:
        if connection.is_idle():
            self._idle.setdefault(self._place(relay), []).append(connection)
        else:
            connection.close()


class Exchange:
    """One request and its answer. In its block, a failure of the connection
    becomes a BatonError.

    It must not be an asynchronous generator. The end of an event loop closes
    those in any order, also one that a watch is still using."""

    def __init__(self, relays: Relays, relay: int) -> None:
        self._relays = relays
        self._relay = relay
        self._name = relays.urls[relay].geturl()
        self._begun = False  # before that, errors come from the app's token
        self._connection: Connection | None = None

    def __enter__(self) -> Exchange:
        return self

    def __exit__(self, _: object, error: BaseException | None,
                 __: object) -> None:
        if self._connection:
            self._relays.release(self._relay, self._connection)
        if self._begun and isinstance(error, BROKEN):
            raise BatonError('UNKNOWN' if self._connection else 'UNAVAILABLE',
                             f'no answer from {self._name}: {error}') from error

    async def ask(self, path: str, headers: dict[str, str], body: bytes | None,
                  limit: float) -> Connection:
        """Returns an answer with the code 200."""
        headers = dict(headers,
                       Authorization=await self._relays.authorization())
        if not all(value.isprintable() for value in headers.values()):
            raise ValueError('a token or id has a control character')
        self._begun = True
        deadline = now() + limit
        connection = await within(min(limit, PATIENCE), self._connect())
        code = await within(deadline - now(),
                            connection.request(path, headers, body))
        if code != 200:
            raise _refusal(self._name, code,
                           await within(PATIENCE, connection.rest()))
        return connection

    async def _connect(self) -> Connection:
        """Keeps the connection even if a cancellation drops the result."""
        self._connection = await self._relays.connect(self._relay)
        return self._connection


class Route:
    """One caller's way through the relays. It stays at a relay while that
    answers, because moving a session costs a write in the cluster."""

    def __init__(self, relays: Relays, relay: int | None = None) -> None:
        self.relays = relays
        self.relay = relays.current if relay is None else relay
        self._failures = 0
        self._token_refused = False
        self._we_paused = False

    def succeeded(self) -> None:
        self._failures = 0
        self._token_refused = False

    async def post(self, path: str, fields: Fields, limit: float,
                   skips: bool = False) -> Fields:
        """Makes one attempt. With `skips`, it returns an empty answer."""
        sent = now()
        try:
            with Exchange(self.relays, self.relay) as exchange:
                connection = await exchange.ask(path, {}, encode(fields), limit)
                text = await within(PATIENCE, connection.rest())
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
