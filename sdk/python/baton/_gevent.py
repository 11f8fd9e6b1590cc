"""Under gevent, the background thread is a greenlet in the app's own thread."""
from __future__ import annotations

import asyncio
import os
import selectors
import sys
import threading
from typing import Any


def has_patched() -> bool:
    monkey = sys.modules.get('gevent.monkey')
    return bool(monkey and monkey.is_module_patched('threading'))


def is_in_hub() -> bool:
    """The hub schedules all greenlets, so it can't wait for any of them."""
    if not has_patched():
        return False
    gevent = sys.modules['gevent']
    return gevent.getcurrent() is gevent.get_hub()


def halt() -> None:
    """Stops a forked child's copy of a thread for good. It must not return,
    because the module threading has forgotten it."""
    threading.Event().wait()


def _new_selector() -> selectors.BaseSelector:
    """A greenlet survives a fork, unlike a thread. This selector halts the
    child's copy of the loop, which would renew the parent's sessions."""
    # gevent may replace the base class after our import.
    class Selector(selectors.DefaultSelector):
        def select(self, timeout: float | None = None) -> Any:
            ready = super().select(timeout)
            if os.getpid() != owner:
                self.close()
                halt()
            return ready

    owner = os.getpid()
    return Selector()


class Loop(asyncio.SelectorEventLoop):
    """Counts as running only in its own greenlet. asyncio keeps that for each
    thread, and Django refuses all queries while it sees a running loop."""

    def __init__(self) -> None:
        super().__init__(_new_selector())

    def run_forever(self) -> None:
        greenlet = sys.modules['greenlet']
        own, outer = greenlet.getcurrent(), asyncio._get_running_loop()

        # Any lock or log handler can switch, so only a trace sees all switches.
        def on_switch(event: str, between: tuple[object, object]) -> None:
            nonlocal outer
            origin, target = between
            if origin is own:
                asyncio._set_running_loop(outer)
            if target is own:
                outer = asyncio._get_running_loop()
                asyncio._set_running_loop(self)
            if earlier:
                earlier(event, between)

        earlier = greenlet.settrace(on_switch)
        while True:
            asyncio._set_running_loop(None)
            try:
                return super().run_forever()
            except (SystemExit, KeyboardInterrupt) as error:
                # A signal's handler runs in any greenlet. Its exit is for the
                # main one, which needs this loop to hand over.
                sys.modules['gevent'].get_hub().handle_system_error(
                    type(error), error)
