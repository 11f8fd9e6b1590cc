"""Connects a state machine to the clock and to asyncio."""
from __future__ import annotations

import asyncio
import collections
import contextvars
import math
from typing import Any, Callable, Coroutine, Generic, TypeVar

from ._alarms import Alarms
from ._machine.base import Machine
from ._time import now_ms
from ._types import Fields

M = TypeVar('M', bound=Machine)
Request = Callable[[], Coroutine[Any, Any, None]]

# A loop that has nothing left to wind up closes within this time.
RESTART = 0.02


class Attempt:
    """The task of one request. The end of asyncio.run() cancels all tasks while
    the work may still need its right, so the request then starts again. The
    same applies if a signal handler raises its exit inside this task."""

    def __init__(self, request: Request, context: contextvars.Context) -> None:
        self._request: Request | None = request
        self._context = context
        self._start()

    def cancel(self) -> None:
        self._request = None
        if self.task is not asyncio.current_task():
            self.task.cancel()

    def _start(self) -> None:
        if self._request:
            request = self._request()
            self.task: asyncio.Task[None] = self._context.copy().run(
                lambda: asyncio.create_task(request))
            self.task.add_done_callback(self._restart_if_interrupted)

    def _restart_if_interrupted(self, task: asyncio.Task[None]) -> None:
        try:
            task.result()
        except (asyncio.CancelledError, KeyboardInterrupt, SystemExit):
            if self._request:
                task.get_loop().call_later(RESTART, self._start)


class Driver(Generic[M]):
    """Passes events to a machine. The method `_do_x` carries out the action
    `x`. A driver belongs to the event loop that has created it."""

    def __init__(self, machine: M) -> None:
        self.machine = machine
        # The caller's variables, for its token function and its work.
        self.context = contextvars.copy_context()
        self._alarms = Alarms.here()
        self._alarm, self._alarm_at = 0, math.inf
        self._events: collections.deque[tuple[str, Fields]]
        self._events = collections.deque()
        self._attempt: Attempt | None = None

    def step(self, event: str, /, **fields: Any) -> None:
        """An event that an action causes waits for the remaining actions."""
        self._events.append((event, fields))
        if len(self._events) > 1:
            return
        try:
            while self._events:
                actions = self.machine.step(now_ms(), *self._events[0])
                for action, arguments in actions:
                    getattr(self, '_do_' + action)(**arguments)
                self._events.popleft()
        finally:
            self._events.clear()
            self._set_alarm(self.machine.wake_at)

    def _set_alarm(self, at_ms: float) -> None:
        """An early tick is harmless, so a renewal needn't move the alarm."""
        if self._alarm_at <= at_ms < math.inf:
            return
        self._alarms.cancel(self._alarm)
        self._alarm_at = at_ms
        if at_ms < math.inf:
            self._alarm = self._alarms.set(at_ms, self._tick)

    def _tick(self) -> None:
        self._alarm_at = math.inf
        self.step('tick')

    def _send(self, request: Request) -> None:
        """Replaces the pending request."""
        self._hang_up()
        self._attempt = Attempt(request, self.context)

    def _hang_up(self) -> None:
        if self._attempt:
            self._attempt.cancel()
            self._attempt = None
