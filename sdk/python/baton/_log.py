"""The library's logger. The background loop passes its records to another
thread, so that a blocked log handler can't stop the renewals."""
from __future__ import annotations

import functools
import logging
import os
import queue

from . import _background
from ._latch import Latch

LOG = logging.getLogger('baton')
# The loop waits this long for a record to be written, so that a warning
# normally appears before its call returns and the process exits.
WRITE_WAIT = 1.0
BACKLOG_MAX = 10000


class _Writer:
    def __init__(self) -> None:
        self._backlog: queue.SimpleQueue[tuple[logging.LogRecord, Latch]]
        self._backlog = queue.SimpleQueue()
        self._written = Latch()  # the latest record
        self._written.set()
        _background.start_thread(self._run)

    def write(self, record: logging.LogRecord) -> None:
        if self._backlog.qsize() < BACKLOG_MAX:
            was_idle, self._written = self._written.is_set(), Latch()
            self._backlog.put((record, self._written))
            if was_idle:
                self._written.wait(WRITE_WAIT)

    def _run(self) -> None:
        while True:
            record, written = self._backlog.get()
            try:
                LOG.handle(record)
            except Exception:
                logging.Handler().handleError(record)
            written.set()


@functools.cache
def _writer_of(process: int) -> _Writer:
    return _Writer()


def _divert(record: logging.LogRecord) -> bool:
    """A log filter. Returns True if the calling thread writes the record."""
    if not _background.is_current():
        return True
    try:
        _writer_of(os.getpid()).write(record)
    except RuntimeError:  # Python starts no thread while it exits
        return True
    return False


LOG.addFilter(_divert)
