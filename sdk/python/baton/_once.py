"""Runs a job once for each key. The job's lock is the baton of the group with
its name, and the relays keep its records."""
from __future__ import annotations

import asyncio
import datetime
import math
import time
from typing import Any, TypeVar, Union

from . import _exit
from ._lead import Candidate
from ._relays import LOG, Relays
from ._route import Route, passes
from ._term import AsyncRun
from ._time import now, start
from ._turn import Turn
from ._types import BatonError, Fields, HeldError, Unreachable, describe

Key = Union[str, int, datetime.date]
R = TypeVar('R', bound=AsyncRun)

PATH = '/v1/jobs'
# A caller with `skip` asks this often whether the lock's holder has its key.
POLL_MIN, POLL_MAX = 0.05, 2.0
# A run's end is retried for so many of the client's timeouts, also without a
# right.
FINISH_TIMEOUTS = 6


def text_of(key: Key | None) -> str | None:
    """Writes a key as the other languages do."""
    if isinstance(key, datetime.datetime):
        raise TypeError('a datetime is no key, because each replica reads '
                        'another time; give a date, a str, or every=')
    if isinstance(key, (int, datetime.date)):
        return str(key)
    if key is None or isinstance(key, str):
        return key
    raise TypeError(f'expected a str, an int or a date as key, not {key!r}')


class Once(Turn[AsyncRun]):
    """`job` has the fields of `begin`, and `lock` the keywords of Candidate."""

    _kind = AsyncRun

    def __init__(self, relays: Relays, job: Fields, skip: bool,
                 timeout: float | None, **lock: Any) -> None:
        if job['key'] is None and job['every_ms'] is None:
            raise ValueError('once needs key or every')
        self.group, self.stop_timeout = job['job'], lock['stop_timeout']
        self._relays, self._skip, self._options = relays, skip, lock
        self._begin = dict(job, op='begin')
        self._timeout = math.inf if timeout is None else timeout
        self._new_lock(None)  # refuses wrong options, also if no run is due
        self._lock: Candidate | None = None
        self._run: AsyncRun | None = None  # once its attempt is recorded

    async def win(self, kind: type[R]) -> R:
        self._limit = now() + self._timeout
        if self._begin['key'] is None:
            # A wait into the next period must not change the key.
            at = time.time()
            self._begin['time_ms'] = int(at * 1000)
            if self._begin['utc_offset_ms'] is None:
                local = time.localtime(at)
                self._begin['utc_offset_ms'] = local.tm_gmtoff * 1000
        answer = await self._ask()
        while not self._settles(answer):
            self._lock = lock = self._new_lock(self._limit - now())
            lock.insists = True
            run = await self._take(lock, kind)
            answer = await (self._record(run) if run else self._ask())
            if run and answer['status'] == 'begun' and run.right():
                run._begin(answer)
                self._run, self.part = run, lock.part
                return run
            await lock.leave(None)
            self._lock = None
            if answer['status'] == 'begun':
                answer = await self._ask()
        if answer['status'] == 'failed':
            LOG.error('baton: the job %s has failed for %s, and has no attempt '
                      'left', self.group, answer['key'])
        return kind._omitted(answer)

    async def leave(self, failure: BaseException | None) -> Exception | None:
        unrecorded = None
        if _exit.is_success(failure):
            failure = None
        try:
            if self._run:
                unrecorded = await self._finish(self._run, failure)
        except asyncio.CancelledError:
            # Without the record, another replica would repeat the work.
            if self._run:
                await self._finish(self._run, failure)
            raise
        finally:
            refused = await self._lock.leave(None) if self._lock else None
        return unrecorded or refused

    def _new_lock(self, timeout: float | None) -> Candidate:
        return Candidate(self._relays, self.group, timeout=timeout,
                         **self._options)

    def _settles(self, answer: Fields) -> bool:
        """True if this caller has nothing to run, and nothing to wait for."""
        return (answer['status'] in ('finished', 'failed')
                or self._skip and answer['status'] == 'running')

    async def _ask(self) -> Any:
        """Reads the key's status."""
        try:
            return await Route(self._relays).call(
                PATH, self._begin, 0,
                max(self._limit - now(), self._relays.timeout), b'"status"')
        except BatonError as error:
            if passes(error) and error.status != 'INVALID':
                raise Unreachable('UNAVAILABLE', error.message) from error
            raise

    async def _take(self, lock: Candidate, kind: type[R]) -> R | None:
        """Returns None if the lock isn't needed any more."""
        winning = start(lock.win(kind))
        pause = POLL_MIN
        try:
            while True:
                await asyncio.wait([winning],
                                   timeout=pause if self._skip else None)
                if winning.done():
                    return winning.result()
                if self._settles(await self._ask()):
                    return None
                pause = min(2 * pause, POLL_MAX)
        except HeldError:
            if self._settles(await self._ask()):
                return None
            raise
        finally:
            winning.cancel()

    async def _record(self, run: AsyncRun) -> Any:
        """Begins an attempt. After the lock's loss, it only reads."""
        try:
            return await self._write(run, self._begin, b'"status"')
        except BatonError as error:
            if error.status != 'STALE_EPOCH' and not passes(error):
                raise
            self._relays.report(error)
        if now() > self._limit + self._relays.timeout:
            raise Unreachable('UNAVAILABLE', 'no relay has recorded the run')
        return await self._ask()

    async def _finish(self, run: AsyncRun,
                      failure: BaseException | None) -> Exception | None:
        run._end('closed')
        if failure is None and run._end_seen and run._reasons[0] == 'stopped':
            # The exit has told the work to stop, so it may be incomplete.
            failure = run._error()
        try:
            await self._write(run, {
                'op': 'finish', 'job': self.group, 'key': run.key,
                'error': None if failure is None else describe(failure)},
                timeouts=FINISH_TIMEOUTS)
        except Exception as error:
            LOG.error('baton: the end of the job %s for %s is not recorded, so '
                      'it may run again: %s', self.group, run.key, error)
            if isinstance(error, BatonError):
                return BatonError(error.status, 'the work has run, but its end '
                                  f"isn't recorded: {error.message}",
                                  error.code)
            return error
        run.status = 'finished' if failure is None else 'failed'
        return None

    async def _write(self, run: AsyncRun, fields: Fields,
                     expects: bytes = b'{', timeouts: int = 1) -> Any:
        """Retries for as long as the present right lasts, or as any call."""
        return await run._link.route.fork().call(
            PATH, dict(fields, epoch=run.epoch), 0,
            max(run._until - now(), timeouts * self._relays.timeout), expects)
