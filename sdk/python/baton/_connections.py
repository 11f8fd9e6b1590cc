"""Look-ups, new connections and idle connections."""
from __future__ import annotations

import asyncio
import collections
import contextlib
import ipaddress
import itertools
import socket
import ssl
import struct
from typing import Any, NamedTuple
from urllib.parse import SplitResult

from ._time import now, start

# A connection waits this long for a look-up, if an earlier one has addresses.
FRESH = 0.25
# The next address is tried beside one that is silent for this long (RFC 8305).
HEAD_START = 0.25
# Balancers commonly forget an idle connection after a minute.
IDLE = 60.0
IDLE_MAX = 1024

Address = tuple[socket.AddressFamily, tuple[Any, ...]]


class Connection(NamedTuple):
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    sock: socket.socket
    address: Address

    def close(self) -> None:
        self.writer.transport.abort()

    def reset(self) -> None:
        """Closes, and drops the unsent bytes. Otherwise TCP could deliver an
        abandoned write after later ones."""
        with contextlib.suppress(OSError):  # it may be closed already
            self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER,
                                 struct.pack('ii', 1, 0))
        self.close()


class Resolver:
    """Resolves one host. A look-up outlives the attempt that began it, because
    a silent name server delays it by seconds."""

    def __init__(self, host: str | None, port: int) -> None:
        self._host, self._port = host, port
        self._known: list[Address] = []
        self._failed: dict[Address, float] = {}  # with the time
        self._running: asyncio.Future[None] | None = None
        self._began = 0.0
        with contextlib.suppress(ValueError, OSError):
            ipaddress.ip_address(host or '')
            self._take(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))
        self._is_literal = bool(self._known)

    def prefetch(self) -> None:
        """Begins a look-up for a later connection."""
        if not self._is_literal:
            self._refresh()

    def avoid(self, address: Address) -> None:
        """New connections try this address last."""
        self._failed[address] = now()

    async def addresses(self) -> list[Address]:
        if not self._is_literal:
            running = self._refresh()
            await asyncio.wait([running], timeout=(
                self._began + FRESH - now() if self._known else None))
            if running.done() and not running.cancelled() and not self._known:
                running.result()
        return sorted(self._known, key=lambda one: self._failed.get(one, 0))

    def _refresh(self) -> asyncio.Future[None]:
        running = self._running
        if (not running or running.done()
                or running.get_loop() is not asyncio.get_running_loop()):
            running = self._running = start(self._look_up())
            self._began = now()
        return running

    async def _look_up(self) -> None:
        try:
            self._take(await asyncio.get_running_loop().getaddrinfo(
                self._host, self._port, type=socket.SOCK_STREAM))
        except socket.gaierror as error:
            # The addresses of a deleted name may be a stranger's by now.
            if error.errno == socket.EAI_NONAME:
                self._known = []
            raise

    def _take(self, found: list[Any]) -> None:
        """Lets IPv6 and IPv4 alternate, because either may be broken."""
        families = collections.defaultdict(list)
        for family, *_, address in found:
            families[family].append((family, address))
        self._known = [one for row in itertools.zip_longest(*families.values())
                       for one in row if one]
        self._failed = {one: self._failed.get(one, 0) for one in self._known}


async def _dial(address: Address) -> socket.socket:
    # asyncio sets TCP_NODELAY only if the socket names its protocol.
    sock = socket.socket(address[0], socket.SOCK_STREAM, socket.IPPROTO_TCP)
    try:
        sock.setblocking(False)
        await asyncio.get_running_loop().sock_connect(sock, address[1])
    except BaseException:
        sock.close()
        raise
    return sock


async def _race(addresses: list[Address]) -> tuple[socket.socket, Address]:
    """Returns the first connection that opens."""
    dials: dict[asyncio.Future[socket.socket], Address] = {}
    failure = OSError('the name has no address')
    try:
        while addresses or dials:
            if addresses:
                address, *addresses = addresses
                dials[start(_dial(address))] = address
            done, _ = await asyncio.wait(
                dials, timeout=HEAD_START if addresses else None,
                return_when=asyncio.FIRST_COMPLETED)
            for dial in done:
                address = dials.pop(dial)
                try:
                    return dial.result(), address
                except OSError as error:
                    failure = error
        raise failure
    finally:
        for dial in dials:
            if not (dial.cancel() or dial.cancelled() or dial.exception()):
                dial.result().close()


class Pool:
    """The connections to one URL."""

    def __init__(self, url: SplitResult, tls: ssl.SSLContext | None) -> None:
        self.url = url
        self._tls = tls if url.scheme == 'https' else None
        self.resolver = Resolver(url.hostname,
                                 url.port or (443 if self._tls else 80))
        # By event loop, so that a forked child leaves its parent's alone.
        self._idle: dict[object, collections.deque[tuple[Connection, float]]]
        self._idle = collections.defaultdict(collections.deque)

    async def take(self) -> Connection:
        idle = self._idle[asyncio.get_running_loop()]
        while idle and now() - idle[0][1] > IDLE:
            idle.popleft()[0].close()
        while idle:
            one, _ = idle.pop()
            if not one.reader.at_eof() and not one.writer.is_closing():
                return one
            one.close()
        sock, address = await _race(await self.resolver.addresses())
        try:
            reader, writer = await asyncio.open_connection(
                sock=sock, ssl=self._tls,
                server_hostname=self.url.hostname if self._tls else None)
        except BaseException:
            self.resolver.avoid(address)  # its handshake fails or hangs
            raise
        return Connection(reader, writer, sock, address)

    def put(self, connection: Connection) -> None:
        idle = self._idle[asyncio.get_running_loop()]
        idle.append((connection, now()))
        if len(idle) > IDLE_MAX:
            idle.popleft()[0].close()

    def close_idle(self) -> None:
        for connection, _ in self._idle.pop(asyncio.get_running_loop(), ()):
            connection.close()
