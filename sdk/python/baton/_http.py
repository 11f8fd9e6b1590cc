"""As much of HTTP/1.1 as relays and their proxies need. The standard library
has no client for asyncio."""
from __future__ import annotations

import asyncio
import dataclasses
import json
import ssl
from urllib.parse import SplitResult

from ._time import now, within
from ._types import BatonError

# A relay that adds this much to a request's own waiting counts as failed.
PATIENCE = 2.0
PIECE_BYTES = 65536
# The errors of a broken connection or a malformed answer.
BROKEN = (OSError, EOFError, ValueError, asyncio.LimitOverrunError)

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]
# Idle connections by event loop and relay, so that a forked child leaves its
# parent's alone.
Idle = dict[object, list[Connection]]


@dataclasses.dataclass
class Exchange:
    """One request and its answer. In its block, a failure of the connection
    becomes a BatonError. It borrows a connection from `idle`, or adds one.

    It must not be an asynchronous generator. The end of an event loop closes
    those in any order, also one that a watch is still using."""
    url: SplitResult
    tls: ssl.SSLContext | None
    idle: Idle
    headers: dict[str, str]
    _writer: asyncio.StreamWriter | None = None
    _chunked = _reusable = _finished = False

    def __enter__(self) -> Exchange:
        return self

    def __exit__(self, _: object, error: object, __: object) -> None:
        if self._writer and self._reusable and self._finished:
            self._spares().append((self._reader, self._writer))
        elif self._writer:
            self._writer.transport.abort()
        if isinstance(error, BROKEN):
            text = f'no answer from {self.url.geturl()}: {error}'
            raise BatonError('UNKNOWN' if self._writer else 'UNAVAILABLE',
                             text) from error

    async def ask(self, path: str, body: bytes, limit: float) -> None:
        """Raises unless the answer has the code 200. Without a body, the
        request is a GET."""
        headers = {'Host': self.url.netloc, **self.headers}
        if body:
            headers['Content-Type'] = 'application/json'
            headers['Content-Length'] = str(len(body))
        lines = [f'{"POST" if body else "GET"} {self.url.path}{path} HTTP/1.1',
                 *map(': '.join, headers.items()), '', '']
        deadline = now() + limit
        writer = await within(min(limit, PATIENCE), self._connect())
        writer.write('\r\n'.join(lines).encode() + body)
        code = await within(deadline - now(), self._read_head())
        if code == 200:
            return
        text = await within(PATIENCE, self.rest())
        try:
            said = json.loads(text)
            raise BatonError(said['error'], said['message'], code,
                             said.get('revision'))
        except (ValueError, KeyError, TypeError):  # a proxy has answered
            if code >= 500 or code == 429:
                raise ConnectionError(f'HTTP {code}') from None
        raise BatonError('INVALID', f'{self.url.netloc} says HTTP {code}', code)

    async def read(self) -> bytes:
        """Returns the next piece of the body, or nothing at its end."""
        reader = self._reader
        if self._finished or not (self._chunked or self._length):
            return b'' if self._finished else await reader.read(PIECE_BYTES)
        if self._chunked:
            size = int((await reader.readline()).partition(b';')[0], 16)
            piece = await reader.readexactly(size)
            while (await reader.readline()).strip():
                pass  # an empty line ends a chunk, and the last one's trailers
        else:
            piece = await reader.readexactly(int(self._length))
        self._finished = not (self._chunked and piece)
        return piece

    async def rest(self) -> bytes:
        pieces = []
        while piece := await self.read():
            pieces.append(piece)
        return b''.join(pieces)

    def _spares(self) -> list[Connection]:
        return self.idle.setdefault((asyncio.get_running_loop(), self.url), [])

    async def _connect(self) -> asyncio.StreamWriter:
        """Keeps the connection even if a cancellation drops the result."""
        while self._spares():
            reader, writer = self._spares().pop()
            if not reader.at_eof() and not writer.is_closing():
                break
            writer.transport.abort()
        else:
            tls = self.tls if self.url.scheme == 'https' else None
            reader, writer = await asyncio.open_connection(
                self.url.hostname, self.url.port or (443 if tls else 80),
                ssl=tls)
        self._reader, self._writer = reader, writer
        return writer

    async def _read_head(self) -> int:
        head = await self._reader.readuntil(b'\r\n\r\n')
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
