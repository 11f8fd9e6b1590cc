"""Drives a RunMachine for one call of once()."""
from __future__ import annotations

import asyncio
import dataclasses
import datetime
import time
from typing import cast

from ._claim import Claim, ClaimDriver
from ._lead import LockDriver
from ._log import LOG
from ._machine.run import RunFailure, RunMachine, RunOutcome, WorkEnd
from ._route import Route, code_of
from ._session import process_name
from ._term import AsyncRun
from ._time import now
from ._types import BatonError, Fields, describe

PATH = '/v1/jobs'
INTERRUPTED = ('the work returned after it was told to stop, and counts as '
               'finished; the decorator @once counts that as a failed attempt')


@dataclasses.dataclass(frozen=True)
class JobOptions:
    fields: Fields  # of `begin`
    zone: datetime.tzinfo | None  # by default, local time
    skip: bool
    skip_busy: bool

    def begin_request(self, key: str | None) -> Fields:
        """Reads the clock once, so that a wait can't change the period."""
        request = dict(self.fields, op='begin', key=key,
                       device=self.fields['device'] or process_name())
        if key is None:
            at = time.time()
            request['time_ms'] = int(at * 1000)
            if request['utc_offset_ms'] is None:
                utc = datetime.datetime.fromtimestamp(at, datetime.timezone.utc)
                offset = utc.astimezone(self.zone).utcoffset()
                request['utc_offset_ms'] = (
                    round(offset.total_seconds() * 1000) if offset else 0)
        return request


class RunDriver(ClaimDriver[RunMachine]):
    _lock: LockDriver  # from the state `locking` on
    _run: AsyncRun  # that lock's term

    def __init__(self, claim: Claim, route: Route, run_class: type[AsyncRun],
                 job: JobOptions, key: str | None) -> None:
        relays = claim.relays
        super().__init__(RunMachine(
            len(relays.pools), relays.timeout * 1000,
            wait_until=(now() + claim.timeout) * 1000,
            retry_until=(now() + max(claim.timeout, relays.timeout)) * 1000,
            skip=job.skip, skip_busy=job.skip_busy, safe=claim.is_safe),
            claim, route)
        self._run_class, self._job = run_class, job
        self._begin = job.begin_request(key)
        self._answer: Fields = {}  # the last answer to `begin`
        self._failure: str | None = None  # of the work

    # The caller's side

    def stop(self) -> None:
        if self.machine.state == 'running':
            self._lock.stop()
        super().stop()

    def release(self, failure: str | None = None) -> None:
        if self.machine.state != 'running':
            self.stop()
            return
        self._run._end('closed')
        ended = self._run._error()
        self._failure = failure or describe(ended)
        how: WorkEnd = 'succeeded'
        if failure:
            how = 'overran' if self._overrun else 'threw'
        elif self._run._end_seen and ended.reason != 'closed':
            # Even in a `with` block, work that an exit cuts short has failed.
            is_exit = ended.reason == 'stopped' and not self.claim.is_safe
            how = 'threw' if is_exit else 'interrupted'
        self.step('returned', how=how)

    def _end_without_work(self, outcome: str) -> AsyncRun:
        if outcome not in ('finished', 'failed', 'running'):
            super()._end_without_work(outcome)
        if outcome == 'failed':
            text = (f'the job {self.options.name} has failed for '
                    f'{self._answer["key"]}, and has no attempt left')
            if self.claim.is_safe:
                raise BatonError('FAILED', text)
            LOG.error('baton: %s; the decorator @once raises an error for that',
                      text)
        return self._run_class._omitted(dict(self._answer, status=outcome))

    def _error_after_work(self, outcome: str) -> Exception | None:
        if outcome == 'interrupted':
            return self._run._error()
        if outcome == 'unrecorded':
            self._log_unrecorded()
            return BatonError('UNKNOWN', "the work has run, but its end isn't "
                              f'recorded: {self._error_text()}')
        return self._error_for_state(self._lock.state_refusal)

    # The job's lock

    def _do_lock(self, wait_until: float) -> None:
        claim = Claim(self.claim.relays, self.options,
                      timeout=wait_until / 1000 - now())
        self._lock = LockDriver(claim, self.route.fork(), self._run_class,
                                insists=True)
        self._lock.begun.add_done_callback(self._note_locked)
        self._lock.done.add_done_callback(self._note_unlocked)
        self._lock.step('start')

    def _note_locked(self, _: object) -> None:
        self._run = cast(AsyncRun, self._lock.begun.result())
        self.route = self._lock.route.fork()
        self.step('locked')

    def _note_unlocked(self, done: asyncio.Future[str]) -> None:
        if done.result() in ('refused', 'unavailable'):
            self.error = self._lock.error
        if self.machine.state != 'running':  # otherwise its loop has closed
            self.step('unlocked', outcome=done.result())

    def _do_unlock(self) -> None:
        self._hang_up()
        self._lock.release()

    # The job's record

    def _do_ask(self) -> None:
        self._send(lambda: self._exchange(self._begin))

    def _do_begin(self) -> None:
        request = dict(self._begin, epoch=self._run.epoch)
        self._send(lambda: self._exchange(request))

    def _do_finish(self, how: WorkEnd) -> None:
        self._send(lambda: self._exchange({
            'op': 'finish', 'job': self.options.name, 'key': self._run.key,
            'epoch': self._run.epoch,
            'error': None if how == 'succeeded' else self._failure}))

    async def _exchange(self, request: Fields) -> None:
        """Makes one attempt, and passes its result to the machine."""
        is_finish = request['op'] == 'finish'
        try:
            if is_finish:
                event, fields = 'answered', await self._post(request, b'{')
                self._run.status = 'failed' if request['error'] else 'finished'
            else:
                self._answer = await self._post_begin(request)
                event, fields = 'answered', self._answer
        except Exception as error:
            event, fields = 'failed', {
                'failure': await self._recover(error, is_finish),
                'holds': is_finish and self._lock.machine.holds}
        if self.machine.state == 'beginning' and not self._run._left():
            self.step('ended')
        self.step(event, **fields)

    async def _recover(self, error: Exception, is_finish: bool) -> RunFailure:
        # Relays before 0.6.0 don't mark a rate limit as temporary.
        refusal = await self.route.recover(
            error, insists=is_finish and code_of(error) == 429)
        self.error = refusal or error
        if isinstance(refusal, BatonError) and refusal.status == 'STALE_EPOCH':
            return 'stale'
        return 'refused' if refusal else 'retry'

    async def _post_begin(self, request: Fields) -> Fields:
        """Relays before 0.6.0 refuse `backoff_ms`, and never say `busy`."""
        try:
            return await self._post(request, b'"status"')
        except BatonError as error:
            if code_of(error) != 400:
                raise
        answer = await self._post(dict(request, backoff_ms=None), b'"status"')
        if self._job.skip_busy and answer['status'] == 'due':
            listed = await self._post({'op': 'list', 'job': self.options.name},
                                      b'"jobs"')
            answer['busy'] = any(run['outcome'] == 'running'
                                 for job in listed['jobs']
                                 for run in job['runs'][:1])
        return answer

    async def _post(self, request: Fields, expects: bytes) -> Fields:
        deadline = now() + max(self.claim.timeout, self.claim.relays.timeout)
        return await self.route.post(PATH, request, wait=0, deadline=deadline,
                                     expects=expects)

    # The other actions

    def _do_work(self) -> None:
        self._run._begin(self._answer)
        self._begin_work(self._run)

    def _do_warn(self, code: str, message: str) -> None:
        job, key = self.options.name, self._answer['key']
        self.claim.relays.warn(
            (job, code), f'the job {job}, key {key}: {message or INTERRUPTED}')

    def _do_report(self) -> None:
        if self.begun.done():
            self._log_unrecorded()
        elif self.error:
            self.claim.relays.report(self.error)

    def _log_unrecorded(self) -> None:
        LOG.error('baton: the end of the job %s for %s is not recorded, so it '
                  'may run again: %s', self.options.name, self._run.key,
                  self.error)

    def _do_done(self, outcome: RunOutcome) -> None:
        self._hang_up()
        self.done.set_result(outcome)
