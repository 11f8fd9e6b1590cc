"""Hands over when the process exits in order. Python freezes daemon threads
after the functions of atexit, so their blocks can still end during those."""
from __future__ import annotations

import atexit
import concurrent.futures
import contextlib
import os
import signal
import threading
import traceback
from typing import Callable

from . import _background
from ._latch import Latch
from ._log import LOG
from ._time import now
from ._types import TermEnded

# Work that never looks at its term must not delay an exit for minutes.
WAIT = 10.0
# Plain locks and partitions often have such work, and get only this long.
BRIEF = 2.0

_blocks: set[Block] = set()
_exiting: threading.Thread | None = None


class Block:
    """A thread's wait for a baton, and its work. An exit calls `stop` in the
    background loop, and waits for end(). SystemExit then ends the thread
    quietly, so that it doesn't contend again."""

    def __init__(self, group: str, stop: Callable[[], object],
                 is_working: Callable[[], bool], wait: float) -> None:
        self.group, self.stop, self.is_working = group, stop, is_working
        self.wait, self.ended = wait, Latch()
        self.process, self.thread = os.getpid(), threading.current_thread()
        _blocks.add(self)
        if _is_another_exiting():
            self.end(TermEnded('stopped'))

    def __enter__(self) -> None:
        pass

    def __exit__(self, _: object, error: BaseException | None,
                 __: object) -> None:
        self.end(error)

    def end(self, error: BaseException | None) -> None:
        _blocks.discard(self)
        self.ended.set()
        if _is_another_exiting() and isinstance(
                error, (TermEnded, concurrent.futures.CancelledError)):
            raise SystemExit


def is_success(error: BaseException | None) -> bool:
    """True for the work's own sys.exit(0), but not for a signal handler's."""
    return (isinstance(error, SystemExit) and error.code in (None, 0)
            and not _exiting and not _comes_from_signal(error))


def is_failure(error: BaseException | None) -> bool:
    """True for an error, and for the work's own sys.exit() with one."""
    return isinstance(error, Exception) or (
        isinstance(error, SystemExit) and error.code not in (None, 0)
        and not _exiting and not _comes_from_signal(error))


def follows_interruption(error: BaseException) -> bool:
    """True if the error was raised while handling Ctrl-C, a cancellation, a
    signal handler's exception or a failing exit. Ordinary exceptions don't
    count, because Click ends each successful command with one."""
    seen = {id(error)}
    while (earlier := error.__context__) and id(earlier) not in seen:
        if (_comes_from_signal(earlier) if isinstance(earlier, Exception)
                else not is_success(earlier)):
            return True
        seen.add(id(error := earlier))
    return False


def _comes_from_signal(error: BaseException) -> bool:
    handlers = [getattr(signal.getsignal(number), '__code__', None)
                for number in signal.valid_signals()]
    caller: object = object()
    for frame, _ in traceback.walk_tb(error.__traceback__):
        # A handler gets the interrupted frame, and gevent passes its exit on.
        values = [one for value in list(frame.f_locals.values())
                  for one in (value if type(value) is tuple else [value])]
        if (frame.f_code in handlers or any(one is caller for one in values)
                or 'gevent' in frame.f_code.co_filename):
            return True
        caller = frame
    return False


def _is_another_exiting() -> bool:
    return _exiting not in (None, threading.current_thread())


def _await_end(block: Block, until: float) -> None:
    while not block.ended.is_set() and now() < until:
        # gevent passes a greenlet's SystemExit on to the main greenlet.
        with contextlib.suppress(SystemExit):
            block.ended.wait(until - now())


@atexit.register
def _hand_over() -> None:
    """Never closes a session itself, because the work may still act."""
    global _exiting
    _exiting, began = threading.current_thread(), now()
    others = set(threading.enumerate()) - {_exiting}
    blocks = [block for block in _blocks.copy()
              if block.process == os.getpid() and block.thread in others]
    for block in blocks:
        _background.call_soon(block.stop)
    for block in blocks:
        _await_end(block, began + block.wait)
        if not block.is_working():
            _await_end(block, began + block.wait + WAIT)
            if not block.ended.is_set():
                LOG.warning('baton: %s is not handed over, because no relay '
                            'has answered in time', block.group)
        else:
            LOG.warning('baton: %s is not handed over after %g s, so its '
                        'successor waits for the TTL; the work must call '
                        'term.check() or term.sleep()', block.group, block.wait)
