"""A worker sends one request at a time, because each renews its session and
lists all its partitions: so the last answer is the truth."""
from __future__ import annotations

import asyncio
import os
import secrets
import socket
from typing import Any, Callable

from . import _exit
from ._relays import LOG, Relays
from ._route import code_of, passes
from ._session import Part, Session, process_name
from ._term import PATH, AsyncTerm
from ._time import now, start
from ._types import Fields, TermEnded, describe

# A worker that can't save its states waits this long for each request to yield.
# The last worker gets none.
LEAVE = 5.0
# The key that shows a failure outlasts three of the longest pauses.
FAILING_MS = 90000


class Worker(Session):
    """`begin` starts the work for a term of the class `kind`. If it returns a
    task, the term's end cancels that."""

    def __init__(self, relays: Relays, group: str, ttl: float, keep: bool,
                 kind: type[AsyncTerm],
                 begin: Callable[[Any], asyncio.Future[Any]],
                 retry: bool, **more: Any) -> None:
        if keep and not more['tab']:
            raise ValueError('keep needs a name')
        process = more['tab'] or process_name()
        more['tab'] = more['tab'] or (
            f'{os.getpid()}@{socket.gethostname()}.{secrets.token_hex(3)}')
        super().__init__(relays, group, ttl, **more)
        self._keep, self._kind, self._begin = keep, kind, begin
        self._defaults['process'] = process
        self._retry = retry
        self._unshown: dict[int, Fields] = {}  # each partition's last failure
        self._showing: asyncio.Future[None] | None = None
        self._yielded: dict[int, int] = {}  # each partition's last such epoch
        # Likewise. The close passes on the states of all other grants.
        self._begun: dict[str, int] = {}
        self._epoch_returned = False  # an answer has listed a yielded epoch
        self._unanswered = False  # a cancellation has cut a request short
        weight = self._opening.get('weight')
        self._weight: int = 1 if weight is None else weight
        # None after an update without an answer.
        self._told_weight: int | None = self._weight
        self._op = ''  # of the last request
        self._stalled: float | None = None  # since when no state has gone out
        self._failure: BaseException | None = None
        self._woken: asyncio.Future[None] | None = None

    async def run(self) -> BaseException | None:
        """Returns why the worker has left. It runs in the caller's task, so it
        can hand over also when the loop's end cancels all tasks at once."""
        self._route.relays.prefetch()
        self._guard()
        # Nothing but the loop's end cancels this task.
        self._witness = witness = start(asyncio.Event().wait())
        try:
            while not self._leaving:
                await self._serve()
        except asyncio.CancelledError as error:
            await asyncio.sleep(0)
            if witness.done():
                # The work is cancelled already. A second cancellation would
                # break into its clean-up.
                for part in self._parts.values():
                    part.cancel = None
            self.leave(error)
            await self._serve()
        finally:
            witness.cancel()
            if self._showing:
                self._showing.cancel()
            self._timer.cancel()
        return self._failure

    def leave(self, failure: BaseException | None = None) -> None:
        self._failure = self._failure or failure
        self._leaving = True
        for part in self._parts.values():
            part.end('stopped')
        self._wake()

    def is_working(self) -> bool:
        """Any thread may ask."""
        return any(part.term for part in self._parts.copy().values())

    def _wake(self) -> None:
        if self._woken and not self._woken.done():
            self._woken.set_result(None)

    async def _serve(self) -> None:
        """Lasts for one session."""
        try:
            while await self._step():
                pass
        except Exception as error:
            self.leave(error)
        for part in self._parts.values():
            part.end('lost')
        while self.is_working():
            self._woken = asyncio.Future()
            await self._woken
        if self._epoch_returned:
            await self._leave_states()
            self._epoch_returned = False
        if self._last:
            await self._close(session=self._last['session'], begun=self._begun,
                              detach=self._keep and self._leaving)
        self._parts, self._yielded, self._begun, self._last = {}, {}, {}, {}
        self._told_weight = self._weight
        self._opening['id'] = secrets.token_hex(16)

    async def _leave_states(self) -> None:
        """Leaves the states for the session that replaces this one."""
        route = self._route.fork()
        for part in self._parts.values():
            if part.unread:
                part.saved = True  # the close passes its state on
            if not self._is_unsaved(part):
                continue
            part.finished = False  # the next session runs the work again
            try:
                await route.call(PATH, self._last_save(part), 0,
                                 min(self._ttl, route.relays.timeout))
                part.saved = True
            except Exception as error:
                if passes(error):
                    break
        self._report_unsaved()

    async def _step(self) -> bool:
        """Makes one request. False: the session is of no more use."""
        self._woken = woken = asyncio.get_running_loop().create_future()
        fields, part = self._next()
        if not fields:
            self._report_unsaved()
            return False
        self._op = fields['op']
        if self._op == 'update':
            self._told_weight = None
        waits = self._calm and fields['op'] == 'renew' and not part
        # Thousands of partitions in each answer would make later yields late.
        skips = fields['op'] == 'save' or (
            fields['op'] == 'yield' and not self._must_renew())
        request = start(
            self._post(fields, waits, skips) if self._last
            else self._open(lambda opening: self._post(opening, False)))
        self._unanswered = True
        try:
            await asyncio.wait([request, woken] if waits else [request],
                               return_when=asyncio.FIRST_COMPLETED)
        finally:
            request.cancel()
        self._unanswered = False
        if not request.done():
            return True
        try:
            request.result()
        except Exception as error:
            if (not part or fields['op'] != 'save' or passes(error)
                    or code_of(error) == 401):
                return await self._survives(
                    error, None if fields.get('state') is None else part)
            if fields.get('finished') and code_of(error) == 400:
                part.finished = False  # relays before 0.6.0 refuse the field
                return True
            is_lost = part.vanished and code_of(error) == 409  # STALE_EPOCH
            if not part.must_erase() and not is_lost:
                self._route.relays.report(error)
                part.save_refused = True
                return True
        if fields['op'] == 'update':
            self._told_weight = fields['weight']
        if part and fields['op'] == 'yield':
            del self._parts[part.number]
            self._yielded[part.number], self._stalled = part.epoch, None
        elif part and fields['op'] == 'save':
            part.saved, part.had_state, self._stalled = True, False, None
        return skips or self._take(part)

    def _must_renew(self) -> bool:
        return now() - self._sent >= self._wait / 2

    def _next(self) -> tuple[Fields, Part | None]:
        """Returns the most urgent request and its part. The request is empty
        if the worker can close."""
        parts = self._parts.values()
        stopped = self._leaving and not any(part.term for part in parts)
        if stopped:
            self._stalled = self._stalled or now()
            if now() >= self._stalled + self._grace():
                return {}, None
        if not self._last:
            return self._opening, None
        # Without stop_ms, the hand-offs wouldn't wait for the work.
        leaves = (self._leaving and not self._keep
                  and (stopped or self._has_defaults))
        weight = 0 if leaves or self._is_too_slow() else self._weight
        if weight != self._told_weight:
            return {'op': 'update', 'weight': weight}, None
        due = ([part for part in parts if part.over and not part.term]
               or [part for part in parts if part.unread])
        if not due:
            return self._next_save() if stopped else ({'op': 'renew'}, None)
        if (part := due[0]).unread:
            return {'op': 'renew', 'partition': part.number}, part
        if part.must_erase():
            return self._last_save(part), part
        if part.vanished and self._is_unsaved(part) and self._can_save(part):
            # The session may still hold the partition. No hand-off waits then,
            # so the yield alone would drop the state.
            part.finished = False  # the next holder runs the work again
            return self._last_save(part), part
        return {'op': 'yield', 'partition': part.number, 'epoch': part.epoch,
                'state': part.state}, part

    def _grace(self) -> float:
        """A worker that leaves has this long to pass the next state on."""
        grace = LEAVE if self._unanswered else 0
        for part in filter(self._owes, self._parts.values()):
            if part.over or part.unread or self._can_save(part):
                return max(LEAVE, self._route.relays.timeout)
            grace = LEAVE
        return grace

    def _report_unsaved(self) -> None:
        if n := sum(map(self._is_unsaved, self._parts.values())):
            LOG.warning("baton: the states of %d partitions of %s weren't "
                        'handed over', n, self.group)

    def _is_unsaved(self, part: Part) -> bool:
        return not part.saved and (part.unread or part.state is not None
                                   or part.must_erase())

    def _owes(self, part: Part) -> bool:
        """True if the part has a state that can still reach a successor."""
        return (self._is_unsaved(part)
                and (part.over or not self._keep or self._can_save(part)))

    def _can_save(self, part: Part) -> bool:
        return part.must_erase() or self._has_defaults and not part.save_refused

    def _next_save(self) -> tuple[Fields, Part | None]:
        """Leaves a state that nobody has asked for in the cluster. A save
        doesn't renew, so a long row has renewals in between."""
        part = next((part for part in self._parts.values()
                     if self._owes(part) and self._can_save(part)), None)
        if not part or (self._op == 'save' and self._must_renew()):
            return {'op': 'renew'}, None
        return self._last_save(part), part

    def _last_save(self, part: Part) -> Fields:
        save = dict(self._save(part), partition=part.number)
        if part.must_erase():
            return save
        return dict(save, state=part.state, stopped=True,
                    finished=part.finished or None)

    async def _survives(self, error: Exception, carrier: Part | None) -> bool:
        """Prepares the next attempt. `carrier` has sent its state."""
        code = code_of(error)
        if code == 410:
            return False
        if code == 409 and not self._last:
            # Another worker has our name, or another number of partitions.
            self._route.relays.report(error)
            await asyncio.sleep(self._pause)
        elif carrier and not passes(error) and code != 401:
            self._route.relays.report(error)
            carrier.state, carrier.had_state = None, False
        else:
            # A right outlasts any error, and another relay may renew it.
            await self._route.retry(error, insists=now() < self._until())
        return True

    def _take(self, asked: Part | None) -> bool:
        """Follows the answer to a request that named the part `asked`."""
        until, fresh = self._until(), self._is_fresh() and not self._leaving
        gone = set(self._parts.values())
        for item in self._last['partitions']:
            number, epoch = item['partition'], item['epoch']
            if self._yielded.get(number) == epoch:
                # A relay had lost the cluster. An earlier attempt to yield may
                # still take effect, so only a new session can work safely.
                self._epoch_returned = True
                return False
            if number not in self._parts:
                self._parts[number] = Part(number, epoch, 'state_bytes' in item)
            if (part := self._parts[number]).epoch != epoch:
                continue
            gone.discard(part)
            if part is asked:
                part.state, part.unread = item.get('state'), False
            part.follow(item, until)
            if fresh and not (part.term or part.unread or part.done
                              or part.over or part.resting):
                self._start(part, until)
        for part in gone:
            part.vanished = True
            part.end('lost')
            if part.unread:
                # A yield could complete a hand-off without the unread state.
                del self._parts[part.number]
        return True

    def _start(self, part: Part, until: float) -> None:
        def returned(work: asyncio.Future[Any]) -> None:
            error = (asyncio.CancelledError() if work.cancelled()
                     else work.exception())
            lasted = term.right() > 0
            term._end('closed')
            part.term = part.cancel = None
            part.had_state |= term._had_state
            part.state, part.done = term.state, term._reasons[0] != 'expired'
            # At the loop's end, work may catch its cancellation and return.
            part.finished = lasted and not self._witness.done() and (
                error is None or _exit.is_success(error))
            if isinstance(error, Exception) and lasted and self._retry:
                self._retry_later(part, error)
            elif error and lasted:
                self.leave(error)
            elif (isinstance(error, Exception)
                  and not isinstance(error, TermEnded)):
                self._route.relays.report(error)
            self._wake()

        term = self._kind(part.epoch, part.state, until, partition=part.number)
        term._linked = self._link(partition=part.number)
        self._begun[str(part.number)] = part.epoch
        work = self._begin(term)
        work.add_done_callback(returned)
        part.term = term
        part.cancel = work.cancel if isinstance(work, asyncio.Task) else None

    def _retry_later(self, part: Part, error: Exception) -> None:
        def resume() -> None:
            part.resting = False
            self._wake()

        pause = part.backoff.failed()
        part.done, part.resting = False, True
        asyncio.get_running_loop().call_later(pause, resume)
        LOG.error('baton: partition %d of %s runs again in %.1f s: %s',
                  part.number, self.group, pause, error, exc_info=error)
        self._unshown[part.number] = {
            'op': 'set', 'user': self.group, 'partition': part.number,
            'epoch': part.epoch, 'key': f'failing/partition-{part.number}',
            'ttl_ms': FAILING_MS, 'value': {
                'error': describe(error), 'failures': part.backoff.failures}}
        if not self._showing or self._showing.done():
            self._showing = start(self._show_failures())

    async def _show_failures(self) -> None:
        """Writes the keys that `baton partitions` prints: one at a time,
        because thousands of partitions can fail together."""
        relays = self._route.relays
        while self._unshown:
            write = self._unshown.pop(next(iter(self._unshown)))
            try:
                await self._route.fork().call('/v1/state', write, 0,
                                              relays.timeout)
            except Exception as error:
                relays.report(error)
