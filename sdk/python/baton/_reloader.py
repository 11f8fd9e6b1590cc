"""The reloaders of Flask and Django run the app in two processes. The parent
only watches files, so an elector there keeps leading with outdated code."""
from __future__ import annotations

import asyncio
import sys
import threading
import traceback

from . import _background
from ._latch import Latch
from ._log import LOG

# An app starts its elector first, and the reloader some time later.
PAUSE_MAX = 32


def _is_watching_files() -> bool:
    main = sys._current_frames().get(threading.main_thread().ident or 0)
    return any(frame.f_code.co_name == 'restart_with_reloader'
               for frame, _ in traceback.walk_stack(main))


def warn_in_parent(group: str, stopped: Latch) -> None:
    """Only warns, because some apps start their elector nowhere else."""
    def check(pause: float) -> None:
        if stopped.is_set():
            return
        if _is_watching_files():
            LOG.warning(
                "baton: the elector of %s runs in the reloader's parent "
                'process, which never loads your edits; turn the reloader off, '
                'or call start() only in its child, where Flask sets '
                'WERKZEUG_RUN_MAIN and Django sets RUN_MAIN', group)
        elif pause <= PAUSE_MAX:
            asyncio.get_running_loop().call_later(pause, check, 2 * pause)

    _background.call_soon(lambda: check(0.5))
