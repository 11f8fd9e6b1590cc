"""An event that is safe in finalizers and signal handlers."""
from __future__ import annotations

import contextlib
import threading


class Latch:
    """Like threading.Event, but set() never blocks. An Event has an internal
    lock, which the code that a signal handler interrupts may be holding."""

    def __init__(self) -> None:
        self._is_set = False
        self._waiters: list[threading.Lock] = []

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        self._is_set = True
        for waiter in self._waiters.copy():
            with contextlib.suppress(RuntimeError):  # another set() was first
                waiter.release()

    def wait(self, seconds: float | None = None) -> bool:
        waiter = threading.Lock()
        waiter.acquire()
        self._waiters.append(waiter)
        try:
            if not self._is_set:
                waiter.acquire(
                    timeout=-1 if seconds is None else max(seconds, 0))
        finally:
            self._waiters.remove(waiter)
        return self._is_set
