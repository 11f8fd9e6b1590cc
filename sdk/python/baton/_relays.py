"""A client's relays."""
from __future__ import annotations

import asyncio
import logging
import os
import ssl
import weakref
from typing import Hashable, Sequence
from urllib.parse import urlsplit

from ._connections import Pool
from ._log import LOG
from ._stream import Connection
from ._time import now
from ._tokens import Token

# A busy relay must not get a new connection for each of its refusals.
RECONNECT = 1.0
# A warning is repeated after this time, or after so many other warnings.
WARN_AGAIN, WARNINGS_MAX = 60.0, 1000
# Thousands of locks that open or close together share so many connections.
CONCURRENT_MAX = 64


class Relays:
    """The shared state of a client's calls."""

    def __init__(self, relays: str | Sequence[str] | None, token: Token | None,
                 timeout: float, tls: ssl.SSLContext | None) -> None:
        relays = relays or os.getenv('BATON_RELAYS') or ''
        urls = [urlsplit(url.strip().rstrip('/')) for url in (
            relays.split(',') if isinstance(relays, str) else relays)]
        if not all(url.scheme in ('http', 'https') and url.hostname
                   and url.port != 0 for url in urls):
            raise ValueError('expected http(s) URLs in relays or '
                             f'BATON_RELAYS, not {relays!r}')
        self.token: Token = token or os.getenv('BATON_BACKEND_TOKEN') or ''
        if not self.token:
            raise ValueError('expected a token in token or BATON_BACKEND_TOKEN')
        if tls is None and any(url.scheme == 'https' for url in urls):
            tls = ssl.create_default_context()
        self.pools = [Pool(url, tls) for url in urls]
        # Equal for clients that are known to reach the same namespace.
        self.key = (frozenset(urls), self.token if isinstance(self.token, str)
                    else id(self.token))
        self.timeout = timeout
        self.current = 0  # where new requests begin
        self.round_trip = 0.0  # the latest estimate of any caller
        self.has_succeeded = False  # so the URLs and the token were right
        self.succeeded_at = 0.0
        self._prefetched = False
        self._quiet_until = self._reconnect_at = 0.0
        self._warn_again_at: dict[Hashable, float] = {}
        self._limits: weakref.WeakValueDictionary[Hashable, asyncio.Semaphore]
        self._limits = weakref.WeakValueDictionary()

    def report(self, error: BaseException) -> None:
        loud = now() >= self._quiet_until
        if loud:
            self._quiet_until = now() + 10
        LOG.log(logging.WARNING if loud else logging.DEBUG, 'baton: %s', error)

    def warn(self, topic: Hashable, text: str) -> None:
        """Points out a mistake. No other topic or report can suppress it."""
        if now() >= self._warn_again_at.get(topic, 0):
            if len(self._warn_again_at) >= WARNINGS_MAX:
                self._warn_again_at.clear()
            self._warn_again_at[topic] = now() + WARN_AGAIN
            LOG.warning('baton: %s', text)

    def limit(self, op: str) -> asyncio.Semaphore:
        """Limits the running loop's concurrent requests of this kind."""
        key = op, id(asyncio.get_running_loop())
        return self._limits.setdefault(key, asyncio.Semaphore(CONCURRENT_MAX))

    def prefetch(self) -> None:
        """A holder that must change relays has no time for a slow look-up."""
        if not self._prefetched:
            self._prefetched = True
            for pool in self.pools:
                pool.resolver.prefetch()

    def close_idle(self) -> None:
        """A NAT or balancer that has forgotten one connection has forgotten
        all."""
        for pool in self.pools:
            pool.close_idle()

    def leave(self, relay: int, connection: Connection | None) -> int:
        """Returns the relay to try after this one has failed. Its URL may stand
        for several relays, of which only a new connection reaches another."""
        if connection:
            self.pools[relay].resolver.avoid(connection.address)
        if now() >= self._reconnect_at:
            self._reconnect_at = now() + RECONNECT
            self.close_idle()
        if self.current == relay:
            self.current = (relay + 1) % len(self.pools)
        return self.current
