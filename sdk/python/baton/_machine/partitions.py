"""One session of a worker of partitions. It sends one request at a time,
because each answer lists all its partitions: the last answer is the truth."""
from __future__ import annotations

import dataclasses
from math import inf
from typing import Any, Literal

from .._types import Fields, Reason
from .base import Machine
from .session import Request, Result, Role, Timing

# A worker that can't save its states waits this long for each request to yield.
LEAVE_MS = 5000

PartitionsState = Literal[
    'opening',
    'serving',
    'leaving',  # the worker stops, and hands its partitions over
    'draining',  # the session is of no more use, but some work still runs
    'closing',
    'closed']
Phase = Literal[
    'unread',  # the predecessor's state is still in the cluster
    'ready',  # the work can begin with the next fresh right
    'working',
    'stopping',  # the term has ended, but the work hasn't returned
    'resting']  # the work has returned
PartitionsFailure = Literal['retry', 'gone', 'conflict', 'refused']


@dataclasses.dataclass(eq=False)
class Part:
    """A partition under one epoch, from its grant until it is passed on."""
    partition: int
    epoch: int
    phase: Phase
    result: Result = Result()
    until: float = 0  # the end of its term's right
    over: Literal['handoff', 'lost', None] = None  # why it must be yielded
    # The outcome of leaving its state in the cluster for the next holder.
    save: Literal['saved', 'refused', None] = None
    # It was lost while its work was still stopping for a hand-off.
    is_overdue: bool = False

    @property
    def is_running(self) -> bool:
        return self.phase in ('working', 'stopping')

    @property
    def needs_save(self) -> bool:
        return not self.save and (self.result.state is not None
                                  or self.result.must_erase)

    @property
    def is_unsaved(self) -> bool:
        return self.phase == 'unread' or self.needs_save

    def next_request(self) -> Request:
        """For a partition that is unread, or must be yielded."""
        if self.phase == 'unread':
            return {'op': 'renew', 'partition': self.partition}
        # The session may still hold a partition that has vanished from an
        # answer. No hand-off waits then, so a yield alone would drop the state.
        if self.result.must_erase or (self.over == 'lost' and self.needs_save):
            return self.save_request(finished=False)
        return {'op': 'yield', 'partition': self.partition, 'epoch': self.epoch,
                'state': self.result.state}

    def save_request(self, finished: bool) -> Request:
        """Leaves the state for the next holder, or erases the saved state."""
        save = {'op': 'save', 'partition': self.partition, 'epoch': self.epoch}
        if self.result.state is None:
            return save
        return dict(save, state=self.result.state, stopped=True,
                    finished=finished or None)


class PartitionsMachine(Machine):
    def __init__(self, ttl_ms: int, timeout_ms: float, weight: int,
                 keep: bool = False) -> None:
        self.state: PartitionsState = 'opening'
        self.session: str | None = None
        self.until = 0.0  # the end of the longest right so far
        self.timing = Timing(ttl_ms)
        self._timeout_ms, self._weight, self._keep = timeout_ms, weight, keep
        self._outcome: Literal['stopped', 'refused', None] = None
        # The session is alive, but a new session has to replace it.
        self._is_replaced = False

        self._parts: dict[int, Part] = {}  # in the order of their grants
        self._yielded: dict[int, int] = {}  # each partition's last such epoch
        self._begun: dict[str, int] = {}  # likewise
        self._expires_at = inf  # no term expires before this time

        self._pending: Request = {}
        self._resume_at = inf  # the end of the pause before the next request
        self._seen: str | None = None
        # The last answer had no news, so the next renewal may wait.
        self._is_calm = False
        self._listed_at = 0.0  # when the last list of partitions arrived
        # A yield makes the cluster ask for a partition that this list lacks.
        self._has_yielded = False
        # None after an update without an answer.
        self._weight_in_cluster: int | None = weight
        # Once all work has stopped: since when no state has gone out.
        self._stalled_at = inf

    @property
    def wake_at(self) -> float:
        return min(self._resume_at, self._expires_at)

    # Events

    def _handle(self, event: str, fields: Fields) -> None:
        if self._now >= self._expires_at:
            self._expire_terms()
        if self._now >= self._resume_at:
            self._resume_at = inf
        if event not in ('start', 'tick'):
            super()._handle(event, fields)
        if not self._pending and self._resume_at == inf:
            self._advance()

    def _on_answered(self, sent: float = 0, role: Role | None = None,
                     crowded: bool = False) -> None:
        request, self._pending = self._pending, {}
        if request['op'] == 'yield':
            del self._parts[request['partition']]
            self._yielded[request['partition']] = request['epoch']
            self._has_yielded = True
            self._note_passed_on()
            return
        if request['op'] == 'save':
            self._note_save(self._parts[request['partition']], 'saved')
            return
        assert role is not None
        if request['op'] == 'open':
            self.session = role['session']
            self.state = 'leaving' if self._outcome else 'serving'
        elif request['op'] == 'update':
            self._weight_in_cluster = request['weight']
        if self.timing.note_latency(self._now - sent):
            self._emit('late', took_ms=self._now - sent)
        self._is_calm = role.get('seen') == self._seen
        self._seen = role.get('seen')
        if crowded and self._is_calm:
            self._resume_at = self._now + self.timing.pause_ms
        self._take_list(role, self.timing.right_until(sent, role),
                        request.get('partition'))

    def _on_failed(self, failure: PartitionsFailure) -> None:
        request, self._pending = self._pending, {}
        if failure == 'retry':
            return
        if failure == 'gone':
            self._drain()
        elif request['op'] == 'save':
            self._note_refused_save(self._parts[request['partition']], failure)
        elif request['op'] == 'yield' and request['state'] is not None:
            # The next attempt goes without the refused state.
            self._parts[request['partition']].result = Result()
            self._emit('report')
        elif request['op'] == 'open' and failure == 'conflict':
            # Another worker has our name, or the others have another count.
            self._resume_at = self._now + self.timing.pause_ms
            self._emit('report')
        else:
            self._outcome = 'refused'
            self._on_stop()
            self._drain()

    def _on_returned(self, partition: int, expired: bool = False,
                     **result: Any) -> None:
        part = self._parts[partition]
        part.phase = 'ready' if expired else 'resting'
        part.result = Result(**result)
        self._interrupt()

    def _on_stop(self) -> None:
        """Renewals go on, because the work needs its right while it stops."""
        self._outcome = self._outcome or 'stopped'
        if self.state == 'serving':
            self.state = 'leaving'
        self._end_all_terms('stopped')
        self._interrupt()

    def _on_closed(self) -> None:
        self.state = 'closed'
        self._emit('done', outcome=self._outcome or 'reopen')

    def _interrupt(self) -> None:
        """Ends a pause or a waiting renewal, as a request may be due now."""
        self._resume_at = inf
        if self._pending.get('wait_ms'):
            self._pending = {}
            self._emit('cancel')

    # Terms

    def _take_list(self, role: Role, until: float, read: int | None) -> None:
        """Begins, extends and ends terms. The request has asked for the state
        of the partition `read`."""
        grants, why = role.get('partitions', []), role.get('end_reason', '')
        epochs = {grant['partition']: grant['epoch'] for grant in grants}
        self._listed_at, self._has_yielded = self._now, False
        self.until = max(self.until, until)
        if epochs.items() & self._yielded.items():
            # A relay had lost the cluster. An earlier attempt to yield may
            # still take effect, so only a new session can work safely.
            self._is_replaced = True
            self._drain()
            return
        for part in list(self._parts.values()):
            if epochs.get(part.partition) != part.epoch:
                self._lose(part, why)
        if grants:
            self._emit('extend', until=until)
        for grant in grants:
            part = self._part_for(grant)
            if part.epoch != grant['epoch']:
                continue
            if part.partition == read:
                part.phase, part.result = 'ready', Result(grant.get('state'))
            part.until = max(part.until, until)
            if grant.get('yield_ms'):
                part.over = 'handoff'
                self._end_term(part, 'handoff', why)
            elif part.phase == 'ready' and not part.over:
                self._begin_term(part, until)
        self._expire_terms()

    def _part_for(self, grant: Fields) -> Part:
        partition = grant['partition']
        if partition not in self._parts:
            phase: Phase = 'unread' if grant.get('state_bytes') else 'ready'
            self._parts[partition] = Part(partition, grant['epoch'], phase)
        return self._parts[partition]

    def _lose(self, part: Part, why: str) -> None:
        part.is_overdue |= part.over == 'handoff' and part.phase == 'stopping'
        part.over = 'lost'
        self._end_term(part, 'lost', why)
        if part.phase == 'unread':
            # A yield could complete a hand-off without the unread state.
            del self._parts[part.partition]

    def _begin_term(self, part: Part, until: float) -> None:
        if self.state == 'serving' and self.timing.is_fresh(self._now, until):
            part.phase, part.until = 'working', until
            self._begun[str(part.partition)] = part.epoch
            self._emit('begin', partition=part.partition, epoch=part.epoch,
                       state=part.result.state,
                       had_state=part.result.had_state, until=until)

    def _end_term(self, part: Part, reason: Reason, why: str = '') -> None:
        if part.phase == 'working':
            part.phase = 'stopping'
            self._emit('end', partition=part.partition, reason=reason, why=why)

    def _end_all_terms(self, reason: Reason) -> None:
        for part in self._parts.values():
            self._end_term(part, reason)
        self._expires_at = inf

    def _expire_terms(self) -> None:
        self._expires_at = inf
        for part in self._parts.values():
            if self._now >= part.until:
                self._end_term(part, 'expired')
            elif part.phase == 'working':
                self._expires_at = min(self._expires_at, part.until)

    def _drain(self) -> None:
        self.state = 'draining'
        self._end_all_terms('lost')

    # Requests

    def _advance(self) -> None:
        """Sends the most urgent request."""
        if self.state == 'opening' and self._outcome:
            self._on_closed()
        elif self.state == 'opening':
            self._send({'op': 'open'})
        elif self.state == 'serving':
            self._send(self._next_request(has_stopped=False))
        elif self.state == 'leaving':
            has_stopped = self._is_idle()
            if has_stopped and not self._owes_states():
                self._close()
            else:
                self._send(self._next_request(has_stopped))
        elif self.state == 'draining' and self._is_idle():
            self._close()

    def _is_idle(self) -> bool:
        return not any(part.is_running for part in self._parts.values())

    def _next_request(self, has_stopped: bool) -> Request:
        is_leaving = self.state == 'leaving'
        sheds = (is_leaving and not self._keep) or self.timing.is_too_slow
        weight = 0 if sheds else self._weight
        if weight != self._weight_in_cluster:
            self._weight_in_cluster = None
            return {'op': 'update', 'weight': weight}
        for part in self._parts.values():
            if part.over and not part.is_running:
                return part.next_request()
        for part in self._parts.values():
            if part.phase == 'unread':
                return part.next_request()
        if has_stopped and not self._has_yielded:
            for part in self._parts.values():
                if part.needs_save:
                    return part.save_request(part.result.finished)
        if not self._is_calm:
            return {'op': 'renew'}
        wait_ms = self.timing.pause_ms if is_leaving else self.timing.wait_ms
        return {'op': 'renew', 'seen': self._seen, 'wait_ms': wait_ms}

    def _send(self, request: Request) -> None:
        self._pending, self._is_calm = request, False
        self._emit('send', request=request)

    def _note_refused_save(self, part: Part,
                           failure: PartitionsFailure) -> None:
        # A lost partition takes no save, and older relays have none to erase.
        is_lost = part.over == 'lost'
        is_moot = part.result.must_erase or (is_lost and failure == 'conflict')
        if is_lost and not is_moot:
            self._emit('report')
        elif part.is_overdue and not part.result.must_erase:
            self._emit('unsaved', count=1)
        self._note_save(part, 'saved' if is_moot else 'refused')

    def _note_save(self, part: Part, save: Literal['saved', 'refused']) -> None:
        part.save = save
        part.result = part.result._replace(had_state=False)
        self._note_passed_on()

    def _note_passed_on(self) -> None:
        """Yields and saves bring no right, so a long row needs renewals."""
        self._stalled_at = inf
        if self._now - self._listed_at > self.timing.wait_ms / 2:
            self._send({'op': 'renew'})

    def _owes_states(self) -> bool:
        """True while a worker that has stopped may still hand a state over."""
        parts = self._parts.values()
        self._stalled_at = min(self._stalled_at, self._now)
        stalled_ms = self._now - self._stalled_at
        if any(part.is_unsaved or (part.save == 'refused' and part.over)
               for part in parts):
            return stalled_ms <= max(LEAVE_MS, self._timeout_ms)
        # A successor may still ask for a state that the cluster didn't keep.
        return (not self._keep and stalled_ms <= LEAVE_MS
                and any(part.save == 'refused' for part in parts))

    def _close(self) -> None:
        parts = self._parts.values()
        count = sum(part.is_unsaved for part in parts)
        if count and self.state == 'leaving':
            self._emit('unsaved', count=count)
        if any(part.save == 'refused' for part in parts):
            self._emit('report')
        if not self.session:
            self._on_closed()
            return
        # The next session runs even finished work again.
        saves = [part.save_request(finished=False) for part in parts
                 if self._is_replaced and part.needs_save]
        close = {'op': 'close', 'begun': self._begun,
                 'detach': bool(self._keep and self._outcome)}
        self.state = 'closing'
        self._emit('close', requests=[*saves, close])
