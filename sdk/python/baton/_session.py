"""The common base of candidates and of the workers of partitions."""
from __future__ import annotations

import secrets
from typing import Any

from ._relays import PATIENCE, Relays, Route, passes
from ._time import milliseconds

PATH = '/v1/sessions'
# Timers stand still while the machine sleeps, so we read the clock this often.
LOOK = 0.25


class Session:
    def __init__(self, relays: Relays, group: str, ttl: float,
                 **more: Any) -> None:
        if not 1 <= ttl <= 240:
            raise ValueError(f'expected a ttl of 1 to 240 seconds, not {ttl}')
        # The session's TTL is a quarter longer than the caller's, and a renewal
        # waits for a tenth of it. So the right never falls below the caller's.
        self._ttl = ttl * 1.25
        self._wait = self._ttl / 10
        self._patience = min(self._wait + 0.5, PATIENCE)
        self._opening = dict(
            more, op='open', user=group, id=secrets.token_hex(16),
            ttl_ms=milliseconds(self._ttl), long_right=True)
        self._route = Route(relays)
        self._leaving = False

    def _right_until(self, sent: float, leads_ms: int) -> float:
        """Leaves a margin for late timers."""
        return sent + leads_ms / 1000 - self._ttl / 100

    async def _close(self, **fields: Any) -> Exception | None:
        """Returns a refusal. Without an answer, the sessions expire."""
        relays = self._route.relays
        try:
            await Route(relays, self._route.relay).call(
                PATH, dict(fields, op='close'), 0,
                min(self._ttl, relays.timeout))
        except Exception as error:
            if not passes(error):
                relays.report(error)
                return error
        return None
