"""One call of lead() or lock(): it waits for a baton or a slot, holds it for
one term, and passes it on."""
from __future__ import annotations

from math import inf
from typing import Any, Literal

from .._types import Fields, Reason
from .base import Machine
from .session import Request, Result, Role, Timing

# With this `seen`, a close leaves a grant's state to the next holder.
NOTHING_SEEN = '0.0.0'
# A lock that is released within this time costs no renewal.
BRIEF_MS = 20
# A holder wants its next answer while this much of the TTL is left.
RESERVE_PERCENT = 87

LockState = Literal[
    'opening',  # its sessions
    'waiting',  # another session holds the baton
    'choosing',  # it has won a slot, and closes its sessions for the others
    'granted',  # the right is too short to begin, and needs a renewal
    'leading',  # the work runs
    'stopping',  # the term has ended, but the work still has the right
    'lost',  # the work has no right any more, and hasn't returned yet
    'closing',
    'closed']
# The first three follow a term.
LockOutcome = Literal['released', 'lost', 'expired',
                      'held', 'unavailable', 'refused', 'cancelled']
LockFailure = Literal['retry', 'gone', 'held', 'refused']


class LockMachine(Machine):
    """`wait_until` ends the wait for another holder, and `retry_until` the wait
    for an answer from one of the `relays`."""

    def __init__(self, ttl_ms: int, relays: int, wait_until: float = inf,
                 retry_until: float | None = None) -> None:
        self.state: LockState = 'opening'
        self.timing = Timing(ttl_ms)
        self._relays = relays
        self._wait_until = wait_until
        self._retry_until = wait_until if retry_until is None else retry_until
        # The open sessions: one for each slot until a grant, then only one.
        self._roles: list[Role] = []
        self._until = 0.0  # the end of the right
        self._resume_at = inf  # the end of the pause before the next request
        # Attempts in a row that showed neither a holder nor a usable grant.
        self._undecided = 0
        # Another session may have led, so the term's state is outdated.
        self._has_moved = False
        # Without an outcome, the machine queues again after a close.
        self._outcome: LockOutcome | None = None

    @property
    def holds(self) -> bool:
        return self.state in ('leading', 'stopping')

    @property
    def wake_at(self) -> float:
        return min(self._resume_at, self._until if self.holds else inf)

    @property
    def _contends(self) -> bool:
        return self.state in ('opening', 'waiting', 'granted')

    def extend_steadily(self, now: float, sent: float,
                        role: Role) -> tuple[float, float] | None:
        """A cheap form of the event `answered` for a holder without news, which
        a process with many locks gets thousands of times a second. It stands
        for the actions `extend` and `renew`, and returns their times. After
        any other answer, it returns None and has changed nothing."""
        timing, took_ms = self.timing, now - sent
        if (self.state != 'leading' or now >= self._until
                or timing.is_late(took_ms) or role.get('yield_ms')
                or role.get('epoch') != self._roles[0]['epoch']
                or role.get('seen') != self._roles[0].get('seen')):
            return None
        timing.note_latency(took_ms)
        self._now = now
        self._until = max(self._until, timing.right_until(sent, role))
        return self._until, self._answer_by()

    # Events

    def _handle(self, event: str, fields: Fields) -> None:
        if self._now >= self._until and self.holds:
            self._lose('expired')
        super()._handle(event, fields)

    def _on_start(self) -> None:
        self._request()

    def _on_tick(self) -> None:
        if self._now >= self._resume_at:
            self._request()

    def _on_answered(self, sent: float, roles: list[Role],
                     crowded: bool = False) -> None:
        took_ms = self._now - sent
        if (self.holds or self._contends) and self.timing.note_latency(took_ms):
            self._emit('late', took_ms=took_ms)
        if self.holds:
            self._keep(sent, roles[0], crowded)
        elif self.state == 'granted':
            self._confirm(sent, roles[0])
        elif self._contends:
            self._choose(sent, roles, crowded)
        elif self.state == 'lost':
            self._has_moved |= roles[0].get('epoch') != self._roles[0]['epoch']

    def _on_failed(self, failure: LockFailure) -> None:
        if self.holds and failure == 'gone':
            self._lose('lost')
        elif self.holds:
            # A right outlasts any error, and another relay may renew it.
            self._request(at_once=True)
        elif not self._contends:
            return
        elif failure == 'retry':
            self._try_again()
        elif failure == 'gone':
            self._roles = []
            self._queue_again()
        else:
            self._withdraw(failure)

    def _on_stop(self) -> None:
        is_open_pending = self.state == 'opening' and self._resume_at == inf
        if self.holds:
            self._end_term('stopped')
        elif self._contends and not is_open_pending:
            self._withdraw('cancelled')
        else:
            # Only the answer to an `open` tells which sessions to close.
            self._outcome = self._outcome or 'cancelled'

    def _on_returned(self, **result: Any) -> None:
        self._outcome = self._outcome or 'released'
        self._close(self._hand_over(Result(**result)))

    def _on_closed(self) -> None:
        if self.state == 'choosing':
            self._use_grant()
        elif self._outcome:
            self.state = 'closed'
            self._emit('done', outcome=self._outcome)
        else:
            self.state = 'opening'
            self._emit('open', new_id=True)

    # Before the term

    def _choose(self, sent: float, roles: list[Role], crowded: bool) -> None:
        """Looks for a grant, and prefers one with a predecessor's state."""
        # Only an `open` numbers the slots, and its failed items lack a session.
        known = {n: role['session'] for n, role in enumerate(self._roles)}
        self._roles = [{'slot': n, 'session': known.get(n), **role}
                       for n, role in enumerate(roles)]
        grants = [role for role in self._roles if role.get('leads')]
        if self._outcome:
            self._withdraw()
        elif grants:
            won = max(grants, key=lambda role: role.get('state') is not None)
            others = [role for role in self._roles if role is not won]
            self._roles = [won]
            self._until = self.timing.right_until(sent, won)
            self._close(_unused_closes(others), 'choosing')
        elif any('error' in role for role in roles):
            # Another `open` renews the living sessions, and replaces the rest.
            pauses = self.state == 'opening'
            self.state = 'opening'
            self._try_again(pauses)
        elif self._now >= self._wait_until:
            self._withdraw('held')
        else:
            self.state = 'waiting'
            self._undecided = 0
            self._proceed(crowded)

    def _confirm(self, sent: float, role: Role) -> None:
        """Takes the renewal of a grant whose right was too short."""
        grant = self._roles[0]
        if role.get('epoch') == grant['epoch']:
            self._roles = [
                dict(role, slot=grant['slot'], state=grant.get('state'))]
            self._until = self.timing.right_until(sent, role)
            self._use_grant()
        else:
            self._roles = [role]
            self._queue_again()

    def _use_grant(self) -> None:
        grant = self._roles[0]
        is_fresh = self.timing.is_fresh(self._now, self._until)
        if (self._outcome or grant.get('yield_ms')
                or (not is_fresh and self.timing.is_too_slow)):
            self._queue_again()  # the grant is of no use here, so pass it on
        elif is_fresh:
            self.state = 'leading'
            self._resume_at = self._now + BRIEF_MS
            self._emit('begin', session=grant['session'], slot=grant['slot'],
                       epoch=grant['epoch'], state=grant.get('state'),
                       until=self._until)
        else:
            pauses = self.state == 'granted'
            self.state = 'granted'
            self._try_again(pauses)

    def _count_undecided(self) -> None:
        """However short the wait is, each relay gets an attempt. One more makes
        up for an idle connection that has died."""
        self._undecided += 1
        if self._undecided > self._relays and self._now >= self._retry_until:
            self._outcome = self._outcome or 'unavailable'

    def _try_again(self, pauses: bool = False) -> None:
        self._count_undecided()
        if self._outcome:
            self._withdraw()
        else:
            self._proceed(pauses, at_once=True)

    def _queue_again(self) -> None:
        self._count_undecided()
        self._withdraw()

    def _withdraw(self, outcome: LockOutcome | None = None) -> None:
        """Closes the sessions before any work has begun."""
        self._outcome = self._outcome or outcome
        self._close(_unused_closes(self._roles))

    # During the term

    def _keep(self, sent: float, role: Role, crowded: bool) -> None:
        if role.get('epoch') != self._roles[0]['epoch']:
            self._has_moved = True
            self._lose('lost', role.get('end_reason', ''))
            return
        self._roles[0]['seen'] = role.get('seen')
        # An earlier right holds even if a later answer gives less.
        self._until = max(self._until, self.timing.right_until(sent, role))
        self._emit('extend', until=self._until)
        if role.get('yield_ms'):
            self._end_term('handoff', role.get('end_reason', ''))
        self._proceed(crowded)

    def _end_term(self, reason: Reason, why: str = '') -> None:
        """Renewals go on, because the work needs its right while it stops."""
        if self.state == 'leading':
            self.state = 'stopping'
            self._emit('end', reason=reason, why=why)

    def _lose(self, reason: Literal['lost', 'expired'], why: str = '') -> None:
        """Further renewals would keep the baton from the other candidates."""
        self._end_term(reason, why)
        self.state = 'lost'
        self._outcome = reason
        self._resume_at = inf

    def _hand_over(self, result: Result) -> list[Request]:
        session, epoch = self._roles[0]['session'], self._roles[0]['epoch']
        if self._has_moved:
            return _unused_closes([{'session': session}])
        close = {'op': 'close', 'session': session}
        if result.failed or self._outcome == 'expired':
            close['end_reason'] = 'failed' if result.failed else 'lease_expired'
        if result.state is not None:
            return [dict(close, epoch=epoch, state=result.state,
                         finished=result.finished or None)]
        if result.must_erase:
            return [{'op': 'save', 'session': session, 'epoch': epoch}, close]
        return [close]

    # Requests

    def _proceed(self, pauses: bool, at_once: bool = False) -> None:
        if not pauses:
            self._request(at_once)
            return
        self._resume_at = self._now + self.timing.pause_ms
        if not self.holds and self._now < self._wait_until:
            self._resume_at = min(self._resume_at, self._wait_until)

    def _request(self, at_once: bool = False) -> None:
        """With `at_once`, a renewal doesn't wait for news."""
        self._resume_at = inf
        if self.state == 'opening':
            self._emit('open', new_id=False)
            return
        # Without `seen`, each answer with a grant also contains its state.
        self._emit('renew', sessions=[role['session'] for role in self._roles],
                   seen=self._roles[0].get('seen') if self.holds else None,
                   answer_by=self._now if at_once else self._answer_by())

    def _answer_by(self) -> float:
        """Returns until when the next renewal may wait for news."""
        wait_ms = self.timing.wait_ms
        if self.holds:
            reserve_ms = self.timing.ttl_ms * RESERVE_PERCENT / 100
            wanted = max(self._until - reserve_ms, self._now + wait_ms / 10)
        else:
            wanted = max(self._wait_until, self._now)
        return min(wanted, self._now + wait_ms)

    def _close(self, requests: list[Request],
               state: LockState = 'closing') -> None:
        self.state = state
        self._resume_at = inf
        if state == 'closing':
            self._roles = []
        if requests:
            self._emit('close', requests=requests,
                       hurry=self._outcome == 'unavailable')
        else:
            self._on_closed()


def _unused_closes(roles: list[Role]) -> list[Request]:
    """Sessions without a term pass their grants' states on, seen or not."""
    closes, sessions = [], []
    for role in roles:
        if role.get('state') is not None:
            closes.append({'op': 'close', 'session': role['session'],
                           'epoch': role['epoch'], 'state': role['state']})
        elif role['session']:
            sessions.append({'session': role['session'], 'seen': NOTHING_SEEN})
    if sessions:
        closes.append({'op': 'close', 'sessions': sessions})
    return closes
