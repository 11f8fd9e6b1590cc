"""A worker sends one request at a time, because each renews its session and
lists all its partitions: so the last answer is the truth."""
from __future__ import annotations

import asyncio
import os
import secrets
import socket
from typing import Any, Callable

from ._relays import Relays
from ._route import code_of, passes
from ._session import Part, Session
from ._term import AsyncTerm
from ._time import now, start
from ._types import Fields, TermEnded

# A worker that leaves waits this long for each request to yield. Other
# hand-offs can delay one by the policy's yield_ms, and the last worker gets
# none.
LEAVE = 5.0


class Worker(Session):
    """`begin` starts the work for a term of the class `kind`. If it returns a
    task, the term's end cancels that."""

    def __init__(self, relays: Relays, group: str, ttl: float, keep: bool,
                 kind: type[AsyncTerm],
                 begin: Callable[[Any], asyncio.Future[Any]],
                 **more: Any) -> None:
        if keep and not more['tab']:
            raise ValueError('keep needs a name')
        more['tab'] = more['tab'] or (
            f'{os.getpid()}@{socket.gethostname()}.{secrets.token_hex(3)}')
        super().__init__(relays, group, ttl, **more)
        self._keep, self._kind, self._begin = keep, kind, begin
        self._yielded: dict[int, int] = {}  # each partition's last such epoch
        self._unanswered = False  # a cancellation has cut a request short
        self._weightless = False
        self._give_up: float | None = None
        self._failure: BaseException | None = None
        self._woken: asyncio.Future[None] | None = None

    async def run(self) -> BaseException | None:
        """Returns why the worker has left. It runs in the caller's task, so it
        can hand over also when the loop's end cancels all tasks at once."""
        self._route.relays.prefetch()
        self._guard()
        # Nothing but the loop's end cancels this task.
        witness = start(asyncio.Event().wait())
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
            self._timer.cancel()
        return self._failure

    def leave(self, failure: BaseException | None = None) -> None:
        self._failure = self._failure or failure
        self._leaving = True
        for part in self._parts.values():
            part.end('stopped')
        self._wake()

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
        while any(part.term for part in self._parts.values()):
            self._woken = asyncio.Future()
            await self._woken
        if self._last:
            await self._close(session=self._last['session'],
                              detach=self._keep and self._leaving)
        self._parts, self._yielded, self._last = {}, {}, {}
        self._opening['id'] = secrets.token_hex(16)

    async def _step(self) -> bool:
        """Makes one request. False: the session is of no more use."""
        self._woken = woken = asyncio.get_running_loop().create_future()
        fields, part = self._next()
        if not fields:
            return False
        waits = self._calm and fields['op'] == 'renew' and not part
        # Thousands of partitions in each answer would make later yields late.
        skips = fields['op'] == 'yield' and now() - self._sent < self._wait / 2
        request = start(self._post(fields, waits, skips))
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
            return await self._survives(
                error, None if fields.get('state') is None else part)
        self._weightless |= fields['op'] == 'update'
        if part and fields['op'] == 'yield':
            del self._parts[part.number]
            self._yielded[part.number], self._give_up = part.epoch, None
        return skips or self._take(part)

    def _next(self) -> tuple[Fields, Part | None]:
        """Returns the most urgent request and its part. The request is empty
        if the worker can close."""
        parts = self._parts.values()
        if self._leaving and not any(part.term for part in parts):
            self._give_up = self._give_up or now() + LEAVE
            owes = self._unanswered or any(
                (part.unread or part.state is not None)
                and (part.over or not self._keep) for part in parts)
            if not owes or now() > self._give_up:
                return {}, None
        if not self._last:
            return self._opening, None
        if self._leaving and not self._keep and not self._weightless:
            return {'op': 'update', 'weight': 0}, None
        due = ([part for part in parts if part.over and not part.term]
               or [part for part in parts if part.unread])
        if not due:
            return {'op': 'renew'}, None
        if (part := due[0]).unread:
            return {'op': 'renew', 'partition': part.number}, part
        return {'op': 'yield', 'partition': part.number, 'epoch': part.epoch,
                'state': part.state}, part

    async def _survives(self, error: Exception, carrier: Part | None) -> bool:
        """Prepares the next attempt. `carrier` has sent its state."""
        code = code_of(error)
        if code == 410:
            return False
        if code == 409 and not self._last:  # another worker has our name
            self._route.relays.report(error)
            await asyncio.sleep(self._pause)
        elif carrier and not passes(error) and code != 401:
            self._route.relays.report(error)
            carrier.state = None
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
                              or part.over):
                self._start(part, until)
        for part in gone:
            part.end('lost')
            part.state, part.unread = None, False
        return True

    def _start(self, part: Part, until: float) -> None:
        def returned(work: asyncio.Future[Any]) -> None:
            error = (asyncio.CancelledError() if work.cancelled()
                     else work.exception())
            lasted = term.right() > 0
            term._end('closed')
            part.term = part.cancel = None
            part.state, part.done = term.state, term._reasons[0] != 'expired'
            if error and lasted:
                self.leave(error)
            elif (isinstance(error, Exception)
                  and not isinstance(error, TermEnded)):
                self._route.relays.report(error)
            self._wake()

        term = self._kind(part.epoch, part.state, until, partition=part.number)
        work = self._begin(term)
        work.add_done_callback(returned)
        part.term = term
        part.cancel = work.cancel if isinstance(work, asyncio.Task) else None
