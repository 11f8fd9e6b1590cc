"""As much of HTTP/1.1 as relays and their proxies need. The standard library
has no client for asyncio."""
from __future__ import annotations

import contextlib
import dataclasses
import json
import re

from ._connections import Pool
from ._stream import Connection
from ._time import now, within
from ._types import BatonError, Fields, HeldError

# The time that a relay may add to a request's wait, while answers are fast.
PATIENCE = 2.0
# The errors of a broken connection or a malformed answer.
BROKEN = (OSError, EOFError, ValueError)


class ForeignAnswer(BatonError):
    """An answer that is no relay's: a proxy's, or that of a wrong URL."""


def refusal_of(said: Fields, code: int) -> BatonError:
    kind = HeldError if said.get('held') else BatonError
    error = kind(said['error'], said['message'], code, said.get('revision'))
    if error.status == 'LIMIT' and 'retry_ms' in said:
        error._retry_after = max(said['retry_ms'], 1) / 1000
    return error


@dataclasses.dataclass
class Exchange:
    """One request and its answer. In its block, a failure of the connection
    becomes a BatonError. It borrows a connection from the pool.

    It must not be an asynchronous generator. The end of an event loop closes
    those in any order, also one that a watch is still using."""
    pool: Pool
    headers: dict[str, str]
    connection: Connection | None = None
    timed_out = False
    _answered = _chunked = _reusable = _finished = False

    def __enter__(self) -> Exchange:
        return self

    def __exit__(self, _: object, error: object, __: object) -> None:
        if self.connection and self._reusable and self._finished:
            self.pool.put(self.connection)
        elif self.connection and self._answered:
            self.connection.close()
        elif self.connection:
            self.connection.reset()
        # A HeldError is a TimeoutError, too, but it is an answer.
        if isinstance(error, BROKEN) and not isinstance(error, HeldError):
            self.timed_out = isinstance(error, TimeoutError)
            text = f'no answer from {self.pool.url.geturl()}: {error}'
            raise BatonError('UNKNOWN' if self.connection else 'UNAVAILABLE',
                             text) from error

    async def ask(self, path: str, body: bytes, wait: float,
                  patience: float) -> None:
        """Raises unless the answer has the code 200. Without a body, the
        request is a GET."""
        url = self.pool.url
        headers = {'Host': url.netloc, **self.headers}
        if body:
            headers['Content-Type'] = 'application/json'
            headers['Content-Length'] = str(len(body))
        lines = [f'{"POST" if body else "GET"} {url.path}{path} HTTP/1.1',
                 *map(': '.join, headers.items()), '', '']
        deadline = now() + wait + patience
        if not (connection := self.pool.take_idle()):
            connection = await within(patience, self._connect())
        self.connection = self._open = connection
        self._open.write('\r\n'.join(lines).encode() + body)
        self._open.limit(deadline - now())
        code = self._take_head(await self._open.read_until(b'\r\n\r\n'))
        if code == 200:
            return
        text = await self.rest(deadline - now())
        with contextlib.suppress(ValueError, KeyError, TypeError):
            said = json.loads(text)
            if re.fullmatch('[A-Z_]+', said['error']):
                raise refusal_of(said, code)
        if code >= 500 or code == 429:
            raise ConnectionError(f'HTTP {code}')
        raise ForeignAnswer('INVALID', f'{url.netloc} says HTTP {code}', code)

    async def read(self, seconds: float) -> bytes:
        """Returns the next piece of the body, or nothing at its end."""
        self._open.limit(seconds)
        return await self._read_piece()

    async def rest(self, seconds: float) -> bytes:
        self._open.limit(seconds)
        pieces = []
        while not self._finished and (piece := await self._read_piece()):
            pieces.append(piece)
        return b''.join(pieces)

    async def _read_piece(self) -> bytes:
        reader = self._open
        if self._finished or not (self._chunked or self._length):
            return b'' if self._finished else await reader.read_some()
        if self._chunked:
            size = int((await reader.read_until(b'\n')).partition(b';')[0], 16)
            piece = await reader.read_exactly(size)
            while (await reader.read_until(b'\n')).strip():
                pass  # an empty line ends a chunk, and the last one's trailers
        else:
            piece = await reader.read_exactly(int(self._length))
        self._finished = not (self._chunked and piece)
        return piece

    async def _connect(self) -> Connection:
        """Keeps the connection even if a cancellation drops the result."""
        self.connection = await self.pool.connect()
        return self.connection

    def _take_head(self, head: bytes) -> int:
        self._answered = True
        first, *rest = head.decode('latin-1').lower().split('\r\n')
        version, code, *_ = first.split()
        said = fields_of(rest, ':')
        self._chunked = 'chunked' in said.get('transfer-encoding', '')
        self._length = said.get('content-length', '')
        self._reusable = (version == 'http/1.1'
                          and 'close' not in said.get('connection', ''))
        return int(code)


def fields_of(lines: list[str], mark: str) -> dict[str, str]:
    return {name: value.strip()
            for name, _, value in (line.partition(mark) for line in lines)}
