"""One call of once(). The relay decides whether the key is due, and keeps the
records. The job's lock is a LockMachine, which the driver runs for this one."""
from __future__ import annotations

from math import inf
from typing import Any, Literal, Sequence, cast

from .._types import Fields
from .base import Machine
from .lock import LockOutcome

# A caller that may skip asks about its key at these intervals while it waits.
POLL_FIRST_MS, POLL_LONGEST_MS = 50, 1000
# A run's end is retried for so many of the client's timeouts, even without a
# right.
FINISH_TIMEOUTS = 6

RunState = Literal[
    'asking',  # whether the key is due
    'pausing',  # for the backoff after a failed attempt
    'locking',
    'beginning',  # it records the attempt
    'running',
    'finishing',  # it records the outcome
    'unlocking',
    'done']
# Interrupted work has returned normally, but after it was told to stop.
WorkEnd = Literal['succeeded', 'threw', 'interrupted', 'overran']
RunOutcome = Literal[
    WorkEnd, 'unrecorded',  # this caller ran the work
    'finished', 'failed', 'running',  # the key's status left nothing to run
    'held', 'unavailable', 'refused', 'cancelled']  # it ended before the work
RunFailure = Literal['retry', 'stale', 'refused']


class RunMachine(Machine):
    """With `safe`, interrupted work is a failed attempt."""

    def __init__(self, relays: int, timeout_ms: float, wait_until: float = inf,
                 retry_until: float | None = None, skip: bool = False,
                 skip_busy: bool = False, safe: bool = False) -> None:
        self.state: RunState = 'asking'
        self._relays, self._timeout_ms = relays, timeout_ms
        self._wait_until = wait_until
        self._retry_until = wait_until if retry_until is None else retry_until
        self._skip, self._skip_busy = skip or skip_busy, skip_busy
        self._safe = safe
        self._ask_at = inf
        self._poll_ms = 0
        self._warned: set[str] = set()
        self._failures = 0  # requests in a row without an answer
        self._false_starts = 0  # terms that ended before the work began
        self._was_held = False  # the wait for the lock has reached its limit
        self._how: WorkEnd = 'succeeded'
        self._finish_until = 0.0
        # Without an outcome, the machine asks again after the unlock.
        self._outcome: RunOutcome | None = None

    @property
    def wake_at(self) -> float:
        return self._ask_at

    # Events

    def _on_start(self) -> None:
        self._enter('asking', 'ask')

    def _on_tick(self) -> None:
        if self._now >= self._ask_at:
            is_poll = self.state == 'locking'
            self._enter('locking' if is_poll else 'asking', 'ask')

    def _on_answered(self, status: str = '', retry_ms: int = 0,
                     busy: bool = False, warnings: Sequence[Fields] = (),
                     **_: Any) -> None:
        outcome = self._outcome_of(status, busy)
        self._failures = 0
        for warning in warnings:
            self._warn(warning['code'], warning['message'])
        if self.state == 'asking' and outcome:
            self._done(outcome)
        elif self.state == 'asking':
            self._contend(retry_ms)
        elif self.state == 'locking' and not outcome:
            self._schedule_poll()
        elif self.state == 'beginning' and status == 'begun':
            self._enter('running', 'work')
        elif self.state in ('locking', 'beginning'):
            self._unlock(outcome)
        elif self.state == 'finishing':
            self._unlock(self._how)

    def _on_failed(self, failure: RunFailure, holds: bool = False) -> None:
        may_retry = failure == 'retry'
        if self.state == 'asking' and may_retry:
            self._ask_again()
        elif self.state == 'asking':
            self._done('refused')
        elif self.state == 'locking':
            if not may_retry:
                self._emit('report')
            self._schedule_poll()
        elif self.state == 'beginning' and may_retry:
            # The attempt may be recorded, so the wait limit no longer applies.
            self._enter('beginning', 'begin')
        elif self.state == 'beginning' and failure == 'stale':
            self._start_over()
        elif self.state == 'beginning':
            self._unlock('refused')
        elif self.state == 'finishing':
            if may_retry and (holds or self._now < self._finish_until):
                self._enter('finishing', 'finish', how=self._how)
            else:
                self._leave_unrecorded()

    def _on_locked(self) -> None:
        if self.state == 'locking':
            self._enter('beginning', 'begin')

    def _on_ended(self) -> None:
        if self.state == 'beginning':
            self._start_over()

    def _on_returned(self, how: WorkEnd) -> None:
        if self.state != 'running':
            return
        if how == 'interrupted' and not self._safe:
            self._warn('interrupted')
            how = 'succeeded'
        self._how = how
        self._finish_until = self._now + FINISH_TIMEOUTS * self._timeout_ms
        self._enter('finishing', 'finish', how=how)

    def _on_unlocked(self, outcome: LockOutcome) -> None:
        if self._outcome:
            self._done(self._outcome)
        elif outcome in ('unavailable', 'refused', 'cancelled'):
            self._done(cast(RunOutcome, outcome))
        else:
            # Even after `held`: the holder may just have finished this key.
            self._was_held = outcome == 'held'
            self._enter('asking', 'ask')

    def _on_stop(self) -> None:
        """Nothing cancels `finish`, because the key would then run again."""
        if self.state in ('asking', 'pausing'):
            self._done('cancelled')
        elif self.state in ('locking', 'beginning'):
            self._unlock('cancelled')
        elif self.state == 'unlocking':
            self._outcome = self._outcome or 'cancelled'

    # Decisions

    def _outcome_of(self, status: str, busy: bool) -> RunOutcome | None:
        """Returns an outcome if this caller has nothing to run or wait for."""
        if status in ('finished', 'failed'):
            return cast(RunOutcome, status)
        skips = self._skip if status == 'running' else busy and self._skip_busy
        return 'running' if skips else None

    def _contend(self, retry_ms: int) -> None:
        if retry_ms:
            self.state = 'pausing'
            self._ask_at = self._now + retry_ms
            # A backoff doesn't count against the caller's limit.
            self._wait_until += retry_ms
            self._retry_until += retry_ms
            self._was_held = False
        elif self._was_held:
            self._done('held')
        else:
            self._enter('locking', 'lock', wait_until=self._wait_until)
            # Replicas that start together all find the key due. A poll ends the
            # wait of the losers once the winner has begun.
            if self._skip:
                self._poll_ms = POLL_FIRST_MS
                self._schedule_poll()

    def _schedule_poll(self) -> None:
        self._ask_at = self._now + self._poll_ms
        self._poll_ms = min(2 * self._poll_ms, POLL_LONGEST_MS)

    def _gives_up(self, attempts: int) -> bool:
        """However short the wait is, each relay gets an attempt."""
        return attempts > self._relays and self._now >= self._retry_until

    def _start_over(self) -> None:
        self._false_starts += 1
        gives_up = self._gives_up(self._false_starts)
        self._unlock('unavailable' if gives_up else None)

    def _ask_again(self) -> None:
        self._failures += 1
        if self._gives_up(self._failures):
            self._done('unavailable')
        else:
            self._enter('asking', 'ask')

    def _leave_unrecorded(self) -> None:
        """The work's own failure matters more than a missing record."""
        if self._how == 'succeeded':
            self._unlock('unrecorded')
        else:
            self._emit('report')
            self._unlock(self._how)

    def _warn(self, code: str, message: str = '') -> None:
        if code not in self._warned:
            self._warned.add(code)
            self._emit('warn', code=code, message=message)

    def _unlock(self, outcome: RunOutcome | None) -> None:
        self._outcome = outcome
        self._enter('unlocking', 'unlock')

    def _done(self, outcome: RunOutcome) -> None:
        self._enter('done', 'done', outcome=outcome)

    def _enter(self, state: RunState, action: str, **fields: Any) -> None:
        self.state = state
        self._ask_at = inf
        self._emit(action, **fields)
