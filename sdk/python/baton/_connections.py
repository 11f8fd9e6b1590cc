"""Look-ups, new connections and idle connections."""
from __future__ import annotations

import asyncio
import collections
import contextlib
import ipaddress
import itertools
import os
import socket
import ssl
import sys
import weakref
from typing import Any, AsyncGenerator
from urllib.parse import SplitResult

from ._stream import Address, Connection
from ._time import now, start

# A connection waits this long for a look-up, if an earlier one has addresses.
FRESH = 0.25
# The next address is tried beside one that is silent for this long (RFC 8305).
HEAD_START = 0.25
# Balancers commonly forget an idle connection after a minute.
IDLE = 60.0
IDLE_MAX = 1024
# Among more loops than this, one that stands still counts as abandoned.
LOOPS_MAX = 8

_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()


def _leave_to_parent() -> None:
    """A forked child's copy would keep a connection open, and hide the parent's
    end from the relay. The descriptors stay taken, because their objects will
    close them."""
    for sock in _sockets:
        with contextlib.suppress(OSError), socket.socket() as unconnected:
            if sock.fileno() >= 0:
                os.dup2(unconnected.fileno(), sock.fileno(), inheritable=False)


if hasattr(os, 'register_at_fork'):
    os.register_at_fork(after_in_child=_leave_to_parent)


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
    _sockets.add(sock)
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


class _Idle:
    """The idle connections of one event loop. They end with the loop, because a
    task queue may give each task a new one."""

    # By process, too, so that a forked child leaves its parent's alone.
    _all: dict[tuple[int, asyncio.AbstractEventLoop], _Idle] = {}

    def __init__(self) -> None:
        self.pools: dict[object, collections.deque[tuple[Connection, float]]]
        self.pools = {}
        self.closed = False
        # asyncio has no callback for a loop's end, but closes its generators
        # then. The loop's finalizer would leave a task in an abandoned loop.
        self._closer = self._close_with_loop()
        hooks = sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(finalizer=lambda _: None)
        next(self._closer.asend(None).__await__(), None)
        sys.set_asyncgen_hooks(*hooks)

    @classmethod
    def here(cls) -> _Idle:
        key = os.getpid(), asyncio.get_running_loop()
        if not (idle := cls._all.get(key)):
            cls._sweep()
            idle = cls._all[key] = cls()
        return idle

    @classmethod
    def close_everywhere(cls, pool: object) -> None:
        for (process, loop), idle in cls._all.copy().items():
            if process == os.getpid() and pool in idle.pools:
                with contextlib.suppress(RuntimeError):  # left to the sweep
                    loop.call_soon_threadsafe(idle.close_pool, pool)

    def close_pool(self, pool: object) -> None:
        for connection, _ in self.pools.pop(pool, ()):
            connection.close()

    @classmethod
    def _sweep(cls) -> None:
        """Finds the loops that have ended without closing their generators."""
        for key in cls._all.copy():
            process, loop = key
            ended = process == os.getpid() and (loop.is_closed() or (
                len(cls._all) > LOOPS_MAX and not loop.is_running()))
            if ended and (idle := cls._all.pop(key, None)):
                try:
                    # If it never runs again, the garbage collector does this.
                    loop.call_soon_threadsafe(idle._close)
                except RuntimeError:
                    idle._close()

    async def _close_with_loop(self) -> AsyncGenerator[None, None]:
        try:
            yield
        finally:
            self._close()

    def _close(self) -> None:
        self.closed = True
        for pool in list(self.pools):
            self.close_pool(pool)


class Pool:
    """The connections to one URL."""

    def __init__(self, url: SplitResult, tls: ssl.SSLContext | None) -> None:
        self.url = url
        self._tls = tls if url.scheme == 'https' else None
        self.resolver = Resolver(url.hostname,
                                 url.port or (443 if self._tls else 80))
        # Stands for the pool, so that a client that the app drops is freed.
        self._key = object()
        weakref.finalize(self, _Idle.close_everywhere, self._key).atexit = False

    def take_idle(self) -> Connection | None:
        idle = _Idle.here().pools.get(self._key)
        while idle and now() - idle[0][1] > IDLE:
            idle.popleft()[0].close()
        while idle:
            one, _ = idle.pop()
            if one.is_usable():
                return one
            one.close()
        return None

    async def connect(self) -> Connection:
        sock, address = await _race(await self.resolver.addresses())
        try:
            _, connection = await asyncio.get_running_loop().create_connection(
                lambda: Connection(sock, address), sock=sock, ssl=self._tls,
                server_hostname=self.url.hostname if self._tls else None)
        except BaseException:
            self.resolver.avoid(address)  # its handshake fails or hangs
            raise
        return connection

    def put(self, connection: Connection) -> None:
        here = _Idle.here()
        idle = here.pools.setdefault(self._key, collections.deque())
        idle.append((connection, now()))
        if here.closed or len(idle) > IDLE_MAX:
            idle.popleft()[0].close()

    def close_idle(self) -> None:
        _Idle.here().close_pool(self._key)

    def close_idle_everywhere(self) -> None:
        """Other loops close their connections as soon as they run."""
        self.close_idle()
        _Idle.close_everywhere(self._key)
