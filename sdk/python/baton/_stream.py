"""An open connection. Unlike asyncio's streams, it limits a read without a
task, which would cost more than the rest of a request."""
from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
from typing import Any, cast

from ._time import now

# The limit for a line or a head, and for bytes that no caller has asked for.
BUFFERED_MAX = 65536

Address = tuple[socket.AddressFamily, tuple[Any, ...]]


class Connection(asyncio.Protocol):
    """Only one task may read at a time."""

    def __init__(self, sock: socket.socket, address: Address) -> None:
        self._sock, self.address = sock, address
        self._loop = asyncio.get_running_loop()
        self._buffer = bytearray()
        self._reader: asyncio.Future[None] | None = None
        self._deadline, self._is_late = 0.0, False
        self._is_paused = self._has_ended = False
        self._error: Exception | None = None

    # The transport's side

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        if not self._reader and len(self._buffer) > BUFFERED_MAX:
            self._is_paused = True
            self._transport.pause_reading()
        self._wake()

    def eof_received(self) -> None:
        self.connection_lost(None)

    def connection_lost(self, error: Exception | None) -> None:
        if not self._has_ended:
            self._has_ended, self._error = True, error
            self._wake()

    # The caller's side

    def is_usable(self) -> bool:
        return not (self._has_ended or self._buffer
                    or self._transport.is_closing())

    def write(self, data: bytes) -> None:
        self._transport.write(data)

    def limit(self, seconds: float) -> None:
        """Reads raise TimeoutError if they have to wait beyond this time."""
        self._deadline, self._is_late = now() + seconds, False

    async def read_until(self, mark: bytes) -> bytes:
        while (at := self._buffer.find(mark)) < 0:
            if len(self._buffer) > BUFFERED_MAX:
                raise ValueError('a line is too long')
            if not await self._receive():
                raise EOFError('the connection has closed')
        return self._take(at + len(mark))

    async def read_exactly(self, size: int) -> bytes:
        if size < 0:
            raise ValueError('a length is negative')
        while len(self._buffer) < size:
            if not await self._receive():
                raise EOFError('the connection has closed')
        return self._take(size)

    async def read_some(self) -> bytes:
        """Returns nothing at the end of the connection."""
        while not self._buffer and await self._receive():
            pass
        return self._take(len(self._buffer))

    def close(self) -> None:
        try:
            self._transport.abort()
        except RuntimeError:  # its loop is closed
            self._sock.close()

    def reset(self) -> None:
        """Closes, and drops the unsent bytes. Otherwise TCP could deliver an
        abandoned write after later ones."""
        with contextlib.suppress(OSError):  # it may be closed already
            self._sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER,
                                  struct.pack('ii', 1, 0))
        self.close()

    def _take(self, size: int) -> bytes:
        piece = bytes(self._buffer[:size])
        del self._buffer[:size]
        return piece

    async def _receive(self) -> bool:
        """Waits for a change. Returns False if no more bytes can come."""
        if self._error:
            raise self._error
        if self._has_ended:
            return False
        if self._is_late:
            raise TimeoutError('timeout')
        if self._is_paused:
            self._is_paused = False
            self._transport.resume_reading()
        self._reader = self._loop.create_future()
        timer = self._loop.call_later(self._deadline - now(), self._time_out)
        try:
            await self._reader
        finally:
            self._reader = None
            timer.cancel()
        return True

    def _time_out(self) -> None:
        self._is_late = True
        self._wake()

    def _wake(self) -> None:
        if self._reader and not self._reader.done():
            self._reader.set_result(None)
