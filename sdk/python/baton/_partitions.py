"""Drives a PartitionsMachine for each session of a worker."""
from __future__ import annotations

import asyncio
import collections
import dataclasses
import math
import os
import secrets
import socket
from typing import Any, Callable

from . import _exit
from ._driver import Driver
from ._durations import Duration
from ._log import LOG
from ._machine.partitions import PartitionsFailure, PartitionsMachine
from ._relays import Relays
from ._route import Route, code_of, passes
from ._session import (EXPECTED, Session, SessionOptions, process_name,
                       without_newer_fields)
from ._term import PATH, AsyncTerm
from ._time import Backoff, now, now_ms, start
from ._types import Fields, Reason, TermEnded, describe

# The key that shows a failure outlasts three of the longest pauses.
FAILING_MS = 90000


class Worker:
    """One call of lead_partitions(). `begin` starts the work for a term. If it
    returns a task, the term's end cancels that task."""

    def __init__(self, relays: Relays, term_class: type[AsyncTerm],
                 begin: Callable[[Any], asyncio.Future[Any]], group: str,
                 count: int, *, ttl: Duration, weight: int, name: str | None,
                 keep: bool, retry: bool, repartition: bool,
                 stop_timeout: Duration | None) -> None:
        if keep and not name:
            raise ValueError('keep needs a name')
        unique = f'{os.getpid()}@{socket.gethostname()}.{secrets.token_hex(3)}'
        self.options = SessionOptions(
            group, ttl, stop_timeout, partitions=count, weight=weight,
            tab=name or unique, repartition=repartition or None)
        self.route = Route(relays)
        self.process = name or process_name()
        self.term_class, self.begin = term_class, begin
        self.weight = 1 if weight is None else weight
        self.keep, self.retry = keep, retry
        self.failures = _FailureKeys(self.route, group)
        self._driver: PartitionsDriver | None = None
        self._is_leaving = False
        self._cause: BaseException | None = None

    async def run(self) -> BaseException | None:
        """Returns why the worker has left."""
        # Only the end of asyncio.run() cancels this task, with all others.
        self.loop_end = start(asyncio.Event().wait())
        try:
            while not self._is_leaving:
                self._driver = driver = PartitionsDriver(self)
                driver.step('start')
                await driver.done.wait()
        except asyncio.CancelledError as error:
            await asyncio.sleep(0)  # lets the cancellation reach `loop_end`
            self.leave(error)
            await driver.done.wait()
        finally:
            self.loop_end.cancel()
            self.failures.cancel()
        return self._cause

    def leave(self, cause: BaseException | None = None) -> None:
        self._is_leaving, self._cause = True, self._cause or cause
        if self._driver:
            self._driver.step('stop')

    def is_working(self) -> bool:
        """Any thread may ask."""
        return bool(self._driver and self._driver.works)


@dataclasses.dataclass
class _Work:
    """The work on one partition, until the machine learns of its return."""
    term: AsyncTerm
    future: asyncio.Future[Any]
    retry_timer: asyncio.TimerHandle | None = None  # after a failure


class PartitionsDriver(Driver[PartitionsMachine]):
    def __init__(self, worker: Worker) -> None:
        self._worker, self._route = worker, worker.route
        self._options = worker.options
        super().__init__(PartitionsMachine(
            self._options.ttl_ms, self._route.relays.timeout * 1000,
            worker.weight, worker.keep))
        self.done = asyncio.Event()
        self.works: dict[int, _Work] = {}
        self._session = Session(self._route, self._options,
                                {'process': worker.process})
        self._backoffs: dict[int, Backoff] = collections.defaultdict(Backoff)
        self._refusal: BaseException | None = None  # the last one

    # Requests

    def _do_send(self, request: Fields) -> None:
        self._send(lambda: self._exchange(request))

    def _do_cancel(self) -> None:
        self._hang_up()

    async def _exchange(self, request: Fields) -> None:
        """Makes one attempt, and passes its result to the machine."""
        sent = now_ms()
        try:
            role = await self._post(request)
        except Exception as error:
            if older := without_newer_fields(request, error):
                await self._exchange(older)
            else:
                self.step('failed', failure=await self._recover(request, error))
        else:
            self.step('answered', sent=sent, role=role,
                      crowded=role.get('crowded', False))

    async def _post(self, request: Fields) -> Fields:
        op, until = request['op'], self.machine.until / 1000
        if op == 'open':
            return await self._session.open(math.inf)
        # Parsing thousands of partitions for each yield would delay the next.
        return await self._route.post(
            PATH, self._session.numbered(self._addressed(request)),
            wait=request.get('wait_ms', 0) / 1000,
            least=self._options.renewal_patience,
            deadline=until if now() < until else math.inf,
            expects=b'{' if op == 'save' else EXPECTED,
            skips=op in ('save', 'yield'))

    def _addressed(self, request: Fields) -> Fields:
        return dict(request, session=self.machine.session)

    async def _recover(self, request: Fields,
                       error: Exception) -> PartitionsFailure:
        code = code_of(error)
        if code == 410:
            return 'gone'
        has_state = request['op'] == 'save' or request.get('state') is not None
        refusal: BaseException | None = error
        if not has_state or passes(error) or code == 401:
            # A right outlasts any error, and another relay may renew it.
            refusal = await self._route.recover(
                error, insists=now_ms() < self.machine.until)
        if not refusal:
            return 'retry'
        self._refusal = refusal
        return 'conflict' if code == 409 else 'refused'

    def _do_close(self, requests: list[Fields]) -> None:
        async def close() -> None:
            await self._session.close(list(map(self._addressed, requests)))
            self.step('closed')

        self._send(close)

    def _do_done(self, outcome: str) -> None:
        if outcome == 'refused':
            self._worker.leave(self._refusal)
        self.done.set()

    # The work

    def _do_begin(self, partition: int, epoch: int, state: Any, had_state: bool,
                  until: float) -> None:
        assert self.machine.session
        term = self._worker.term_class(epoch, state, until / 1000,
                                       partition=partition)
        term._had_state |= had_state
        term._linked = self._session.link(self.machine.session,
                                          partition=partition)
        try:
            future = self._worker.begin(term)
        except Exception as error:
            future = asyncio.Future()
            future.set_exception(error)
        work = self.works[partition] = _Work(term, future)
        future.add_done_callback(lambda _: self._judge(work))

    def _do_extend(self, until: float) -> None:
        for work in self.works.values():
            work.term._until = max(work.term._until, until / 1000)

    def _do_end(self, partition: int, reason: Reason, why: str) -> None:
        if not (work := self.works.get(partition)):
            return  # it has just returned
        work.term._end(reason, why)
        if work.retry_timer:
            work.retry_timer.cancel()
            self._return(work, runs_again=True)
        elif (isinstance(work.future, asyncio.Task)
              and not self._worker.loop_end.done()):
            # After the loop's cancellation, ours would interrupt the clean-up.
            work.future.cancel()

    def _judge(self, work: _Work) -> None:
        term, worker = work.term, self._worker
        error = (asyncio.CancelledError() if work.future.cancelled()
                 else work.future.exception())
        has_lasted = term._left() > 0
        term._end('closed')
        # At the loop's end, work may catch its cancellation and return.
        term._finished = has_lasted and not worker.loop_end.done() and (
            error is None or _exit.is_success(error))
        if has_lasted and worker.retry and isinstance(error, Exception):
            self._retry_later(work, error)
            return
        if has_lasted and error:
            worker.leave(error)
        elif isinstance(error, Exception) and not isinstance(error, TermEnded):
            self._route.relays.report(error)
        self._return(work, runs_again=term._error().reason == 'expired')

    def _retry_later(self, work: _Work, error: Exception) -> None:
        backoff = self._backoffs[work.term.partition]
        pause = backoff.failed()
        work.retry_timer = asyncio.get_running_loop().call_later(
            pause, lambda: self._return(work, runs_again=True))
        LOG.error('baton: partition %d of %s runs again in %.1f s: %s',
                  work.term.partition, self._options.name, pause, error,
                  exc_info=error)
        self._worker.failures.show(work.term, error, backoff.failures)

    def _return(self, work: _Work, runs_again: bool) -> None:
        del self.works[work.term.partition]
        self.step('returned', partition=work.term.partition, expired=runs_again,
                  **work.term._take_result()._asdict())

    # Reports

    def _do_late(self, took_ms: float) -> None:
        self._session.report_late(took_ms)

    def _do_report(self) -> None:
        assert self._refusal
        self._route.relays.report(self._refusal)

    def _do_unsaved(self, count: int) -> None:
        LOG.warning("baton: the states of %d partitions of %s weren't handed "
                    'over', count, self._options.name)


class _FailureKeys:
    """Writes the keys that `baton partitions` prints: one at a time, because
    thousands of partitions can fail together."""

    def __init__(self, route: Route, group: str) -> None:
        self._route, self._group = route, group
        self._unwritten: dict[int, Fields] = {}
        self._writing: asyncio.Future[None] | None = None

    def show(self, term: AsyncTerm, error: Exception, failures: int) -> None:
        self._unwritten[term.partition] = {
            'op': 'set', 'user': self._group, 'partition': term.partition,
            'epoch': term.epoch, 'key': f'failing/partition-{term.partition}',
            'ttl_ms': FAILING_MS,
            'value': {'error': describe(error), 'failures': failures}}
        if not self._writing or self._writing.done():
            self._writing = start(self._write())

    def cancel(self) -> None:
        if self._writing:
            self._writing.cancel()

    async def _write(self) -> None:
        relays = self._route.relays
        while self._unwritten:
            write = self._unwritten.pop(next(iter(self._unwritten)))
            try:
                await self._route.fork().call('/v1/state', write, 0,
                                              relays.timeout)
            except Exception as error:
                relays.report(error)
