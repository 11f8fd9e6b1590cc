"""Tokens from a function of the app, which may fail or hang."""
from __future__ import annotations

import asyncio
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


class NoToken(BatonError):
    """The function hangs, or has raised the __cause__."""


def _no_token() -> NoToken:
    return NoToken('UNAVAILABLE', 'the token function gives no token')


def _checked(token: str) -> str:
    if not token.strip().isprintable():
        raise ValueError('a token has a control character')
    return token.strip()


class Tokens:
    """One caller's tokens. The last one stands in while the function fails or
    hangs."""

    def __init__(self, token: Token,
                 report: Callable[[Exception], None]) -> None:
        self._token, self._report = token, report
        self._last: str | None = None
        self._running: asyncio.Future[Exception | None] | None = None
        self._began = 0.0

    def discard(self) -> None:
        """A relay has refused the last token."""
        self._last = None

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
            token = function()
            self._last = _checked(token if isinstance(token, str)
                                  else await within(CANCEL, token))
        except Exception as error:
            if self._last is None:
                return error
            self._report(error)
        return None
