"""What the machines for a lock and for partitions share."""
from __future__ import annotations

from typing import Any, NamedTuple

from .._types import Fields

# A relay's answer about one session, with the fields of the HTTP API.
Role = Fields
# The body of a request to /v1/sessions.
Request = Fields

# One late answer may be due to a pause or an election.
LATE_ANSWERS = 2


class Result(NamedTuple):
    """What the work leaves behind."""
    state: Any = None
    had_state: bool = False  # the term began with a state, or saved one
    finished: bool = False  # the work succeeded while its term lasted
    failed: bool = False  # it failed or ran too long while its term lasted

    @property
    def must_erase(self) -> bool:
        """A yield or close without a state would keep the saved state."""
        return self.had_state and self.state is None


class Timing:
    """The durations that follow from a session's TTL, and the link's speed."""

    def __init__(self, ttl_ms: int) -> None:
        self.ttl_ms = ttl_ms
        # How long a renewal waits for news.
        self.wait_ms = ttl_ms // 10
        # Spaces the requests that a relay doesn't let wait.
        self.pause_ms = min(self.wait_ms, 1000)
        self._late_answers = 0

    def right_until(self, sent: float, role: Role) -> float:
        """A right counts from the request, less a margin for late timers."""
        leads_ms: int = role.get('leads_ms', 0)
        return sent + leads_ms - self.ttl_ms / 100

    def is_fresh(self, now: float, until: float) -> bool:
        """True if a right is long enough to begin a term."""
        return until - now > self.wait_ms

    def is_late(self, took_ms: float) -> bool:
        """A right must last for two requests."""
        return took_ms > self.ttl_ms / 2

    def note_latency(self, took_ms: float) -> bool:
        """True for a late answer."""
        is_late = self.is_late(took_ms)
        if is_late:
            self._late_answers += 1
        elif took_ms < self.ttl_ms / 3:
            self._late_answers = 0
        return is_late

    @property
    def is_too_slow(self) -> bool:
        """True while answers take too long to renew a right in time."""
        return self._late_answers >= LATE_ANSWERS
