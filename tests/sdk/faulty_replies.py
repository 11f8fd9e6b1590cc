"""A proxy that spoils the nth reply to one worker."""
from __future__ import annotations

import contextlib
import enum
import itertools
import json
import select
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from gateway import Gateway
from proxy import Forwarding, Proxy

# Longer than a call of an IMPATIENT worker may take.
OUTAGE_S = 3.5


class Fault(enum.Enum):
    REFUSED = 'the request gets 503'
    RATE_LIMITED = 'the request gets 429 with retry_ms'
    DROPPED = 'the connection closes instead of the reply'
    REPLACED = "a load balancer's 502 replaces the reply"
    DELAYED = 'the reply is late'
    DROPPED_AT_QUOTA = 'the reply is dropped, and a write quota begins'
    DROPPED_THEN_FULL = 'the reply is dropped, and the retry gets a final 429'
    DROPPED_THEN_DOWN = 'the reply is dropped, and the relay is down'


# A single retry overcomes these.
BRIEF = (Fault.REFUSED, Fault.RATE_LIMITED, Fault.DROPPED, Fault.REPLACED)


class Plan:
    """One fault, for the nth request from now."""

    def __init__(self, fault: Fault, n: int) -> None:
        self.fault, self.n = fault, n
        self.numbers = itertools.count(1)
        self.requests: list[dict[str, Any]] = []
        self.victim = ''  # the route and op of the nth request
        self.refuses_retry = False
        self.down_until = 0.0


class Spoiling(Forwarding):
    server: FaultyProxy
    wbufsize = -1  # sends each reply in one packet, which saves CPU time

    def forward(self, place: str, path: str, asked: bytes) -> None:
        plan, request = self.server.plan, json.loads(asked)
        if plan is None:
            self.answer(*self.ask_relay(path, asked))
            return
        plan.requests.append(request)
        kind = ('%s %s' % (path, request.get('op', ''))).strip()
        if next(plan.numbers) == plan.n:
            plan.victim = kind
            self.spoil(plan, path, asked)
        elif time.monotonic() < plan.down_until:
            self.refuse(503, 'UNAVAILABLE', 'no majority')
        elif plan.refuses_retry and kind == plan.victim:
            plan.refuses_retry = False
            self.refuse(429, 'LIMIT', 'the namespace is full')
        else:
            self.answer(*self.ask_relay(path, asked))

    def spoil(self, plan: Plan, path: str, asked: bytes) -> None:
        if plan.fault is Fault.REFUSED:
            self.refuse(503, 'UNAVAILABLE', 'no majority')
            return
        if plan.fault is Fault.RATE_LIMITED:
            self.refuse(429, 'LIMIT', 'too many writes', retry_ms=50)
            return
        with self.server.lock:
            if (plan.fault is Fault.DROPPED_AT_QUOTA
                    and plan is self.server.plan):
                self.server.set_quota(1)
        reply = self.ask_relay(path, asked)
        if plan.fault is Fault.REPLACED:
            self.answer(502, b'<h1>Bad Gateway</h1>')
        elif plan.fault is Fault.DELAYED:
            # The wait ends early if the worker hangs up.
            select.select([self.connection], [], [], OUTAGE_S)
            self.answer(*reply)
        else:
            plan.refuses_retry = plan.fault is Fault.DROPPED_THEN_FULL
            if plan.fault is Fault.DROPPED_THEN_DOWN:
                plan.down_until = time.monotonic() + OUTAGE_S
            self.close_connection = True


class FaultyProxy(Proxy):
    def __init__(self, relay: Gateway,
                 set_quota: Callable[[object], None]) -> None:
        self.set_quota = set_quota
        self.lock = threading.Lock()  # so that no quota outlasts its plan
        self.plan: Plan | None = None
        super().__init__(relay, Spoiling)

    @contextlib.contextmanager
    def following(self, plan: Plan) -> Iterator[None]:
        self.plan = plan
        try:
            yield
        finally:
            with self.lock:
                self.plan = None
            if plan.fault is Fault.DROPPED_AT_QUOTA and plan.victim:
                self.set_quota('none')
