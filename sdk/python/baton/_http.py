"""As much of HTTP/1.1 as relays and their proxies need. The standard library
has no client for asyncio."""
from __future__ import annotations

import asyncio
import ssl
from urllib.parse import SplitResult

PIECE_BYTES = 65536
# The errors of a broken connection or a malformed answer.
BROKEN = (OSError, EOFError, ValueError, asyncio.LimitOverrunError)


class Connection:
    """Serves one request at a time."""

    def __init__(self, url: SplitResult, reader: asyncio.StreamReader,
                 writer: asyncio.StreamWriter) -> None:
        self._url = url
        self._reader = reader
        self._writer = writer
        self._chunked = False
        self._left: int | None = 0  # of the body or chunk; None: until the end
        self._reusable = False

    @classmethod
    async def open(cls, url: SplitResult,
                   tls: ssl.SSLContext | None) -> Connection:
        secure = url.scheme == 'https'
        return cls(url, *await asyncio.open_connection(
            url.hostname, url.port or (443 if secure else 80),
            ssl=tls if secure else None))

    def is_idle(self) -> bool:
        return (self._reusable and self._left == 0 and not self._chunked
                and not self._reader.at_eof() and not self._writer.is_closing())

    def close(self) -> None:
        self._writer.transport.abort()

    async def request(self, path: str, headers: dict[str, str],
                      body: bytes | None) -> int:
        """Returns the HTTP status. Without a body, the request is a GET."""
        method = 'GET' if body is None else 'POST'
        lines = [f'{method} {self._url.path}{path} HTTP/1.1',
                 f'Host: {self._url.netloc}']
        if body is not None:
            lines += ['Content-Type: application/json',
                      f'Content-Length: {len(body)}']
        lines += [f'{name}: {value}' for name, value in headers.items()]
        self._reusable = False
        self._writer.write('\r\n'.join(lines + ['', '']).encode()
                           + (body or b''))
        head = await self._reader.readuntil(b'\r\n\r\n')
        first, *rest = head.decode('latin-1').lower().split('\r\n')
        version, code, *_ = first.split()
        said = {name: value.strip() for name, _, value
                in (line.partition(':') for line in rest)}
        self._chunked = 'chunked' in said.get('transfer-encoding', '')
        length = '0' if self._chunked else said.get('content-length')
        self._left = None if length is None else int(length)
        self._reusable = (version == 'http/1.1'
                          and 'close' not in said.get('connection', ''))
        return int(code)

    async def read(self) -> bytes:
        """Returns the next piece of the body, or nothing at its end."""
        reader = self._reader
        if self._left is None:
            return await reader.read(PIECE_BYTES)
        if self._left == 0 and self._chunked:
            # The previous chunk ends with an empty line.
            size = (await reader.readline()).strip() or await reader.readline()
            self._left = int(size.partition(b';')[0], 16)
            self._chunked = self._left > 0
            while not self._chunked and (await reader.readline()).strip():
                pass  # trailers
        if self._left == 0:
            return b''
        piece = await reader.read(self._left)
        if not piece:
            raise EOFError('the answer was cut off')
        self._left -= len(piece)
        return piece

    async def rest(self) -> bytes:
        pieces = []
        while piece := await self.read():
            pieces.append(piece)
        return b''.join(pieces)
