"""Tokens from a function of the app, which may fail or hang."""
from __future__ import annotations

import asyncio
import base64
import json
from typing import Awaitable, Callable, Union

from ._http import PATIENCE
from ._time import now, start, within
from ._types import BatonError

TokenFunction = Callable[[], Union[str, Awaitable[str]]]
Token = Union[str, TokenFunction]

# A request waits this long for a new token, if it has an earlier one.
FRESH = 0.25
# After these times, a call of the function counts as hung, and is cancelled.
HUNG = 5.0
CANCEL = 60.0
# These claims differ between the tokens of one caller.
PASSING_CLAIMS = ('exp', 'iat', 'nbf', 'jti')


class NoToken(BatonError):
    """The function hangs, or has raised the __cause__."""


def _no_token() -> NoToken:
    return NoToken('UNAVAILABLE', 'the token function gives no token')


def _checked(token: str) -> str:
    if not token.strip().isprintable():
        raise ValueError('a token has a control character')
    return token.strip()


def _identity_of(token: str) -> str:
    try:
        claims = json.loads(
            base64.urlsafe_b64decode(token.split('.')[1] + '=='))
        return repr({**claims, **dict.fromkeys(PASSING_CLAIMS)})
    except (IndexError, TypeError, ValueError):
        return token


class InThread:
    """A token function that may block."""

    def __init__(self, function: Callable[[], str]) -> None:
        self._function = function

    def __call__(self) -> Awaitable[str]:
        return asyncio.to_thread(self._function)


async def _fetch(function: TokenFunction) -> str:
    token = function()
    return token if isinstance(token, str) else await token


class Tokens:
    """One caller's tokens. The last one stands in while the function fails or
    hangs. With `app_loop`, the function runs in that event loop."""

    def __init__(self, token: Token, report: Callable[[Exception], None],
                 app_loop: asyncio.AbstractEventLoop | None) -> None:
        self._token, self._report = token, report
        self._app_loop = None if isinstance(token, InThread) else app_loop
        # Equal for callers that can use each other's tokens. A function may
        # give each caller a token for another namespace.
        self.identity = ''
        self._last: str | None = None
        self._running: asyncio.Future[Exception | None] | None = None
        self._began = 0.0

    def discard(self) -> None:
        """A relay has refused the last token."""
        self._last = None

    def follow(self, other: Tokens) -> None:
        if other._last and other.identity == self.identity:
            self._last = other._last

    async def next(self, limit: float) -> str:
        if isinstance(self._token, str):
            return _checked(self._token)
        if (self._last is not None
                and self._running and not self._running.done()):
            age = now() - self._began
            if age > PATIENCE:
                self._report(_no_token())
            if age < HUNG:
                return self._last
        self._running = call = start(self._call(self._token))
        self._began = now()
        await asyncio.wait([call], timeout=(
            min(limit, HUNG) if self._last is None else FRESH))
        if self._last is None:
            ended = call.done() and not call.cancelled()
            raise _no_token() from (call.result() if ended else None)
        return self._last

    async def _call(self, function: TokenFunction) -> Exception | None:
        """A late token still serves the next request."""
        try:
            token = _checked(await within(CANCEL, self._start(function)))
            if token != self._last:
                self._last, self.identity = token, _identity_of(token)
        except Exception as error:
            if self._last is None:
                return error
            self._report(error)
        return None

    def _start(self, function: TokenFunction) -> Awaitable[str]:
        if not self._app_loop or self._app_loop.is_closed():
            return _fetch(function)
        return asyncio.wrap_future(
            asyncio.run_coroutine_threadsafe(_fetch(function), self._app_loop))
