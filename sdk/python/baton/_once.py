"""What once() returns: a decorator, and a context manager."""
from __future__ import annotations

import asyncio
import concurrent.futures
import dataclasses
import datetime
import functools
import inspect
import re
import zoneinfo
from typing import Any, Callable, Coroutine, TypeVar, Union, overload

from . import _exit, _subtask
from ._background import Call
from ._claim import Claim
from ._run import JobOptions, RunDriver
from ._term import AsyncRun, Run
from ._turn import BackgroundTaskTurn, ThreadTurn, Turn

Key = Union[str, int, datetime.date]
T = TypeVar('T')

# The same rule as in `baton once`. A commit hash such as 012345d is no period.
PERIOD_LIKE = re.compile(
    r'@?((\d+(ms|s|min|m|h|d))+|(?i:hourly|daily|nightly|weekly|monthly|yearly|'
    r'[\d. ]+(s|sec|seconds|m|min|minutes?|h|hr|hours?|d|days?|w|weeks?|mo|'
    r'months?|y|year)))|.*\* \*.*', re.ASCII)
HASH_LIKE = re.compile('[0-9a-fA-F]{7,}')


def _text_of(key: object) -> str:
    """Writes a key as the other languages do."""
    if isinstance(key, datetime.datetime):
        raise TypeError('a datetime is no key, because each replica reads '
                        'another time; give a date, a str, or every=')
    if isinstance(key, (int, datetime.date)):
        return str(key)
    if isinstance(key, str):
        return key
    raise TypeError(f'expected a str, an int or a date as key, not {key!r}')


def _refuse_period(key: object) -> None:
    if (isinstance(key, str) and PERIOD_LIKE.fullmatch(key)
            and not HASH_LIKE.fullmatch(key)):
        raise ValueError(
            f'the key {key!r} looks like a period, but would run only once; '
            "give a period as in every='1d', or give the key a prefix")


def _refuse_unfinished(value: object) -> None:
    """Raises TypeError if a job's result stands for work that is still to do.
    It stops that work, which would otherwise run without the lock."""
    if inspect.iscoroutine(value):
        value.close()
        raise TypeError('the job has only returned a coroutine; await it, and '
                        'put @once directly above `async def`')
    if (inspect.isgenerator(value) and value.gi_frame
            or inspect.isasyncgen(value) and value.ag_frame):
        raise TypeError('the job has returned a generator, whose body would '
                        'run after the job has ended; consume it in the job')
    if (isinstance(value, (asyncio.Future, concurrent.futures.Future))
            and not value.done()):
        value.cancel()
        raise TypeError("the job has returned a task or future that isn't "
                        'done; wait for it in the job')


def zone_of(zone: str | datetime.tzinfo | None) -> datetime.tzinfo | None:
    if zone is None or isinstance(zone, datetime.tzinfo):
        return zone
    try:
        return zoneinfo.ZoneInfo(zone)
    except (zoneinfo.ZoneInfoNotFoundError, ValueError, OSError):
        raise ValueError(
            f"time_zone: expected a name such as 'Europe/Berlin', not {zone!r}"
            '; if the name is right, install the package tzdata') from None


class _Work:
    """A decorated function. Its callers don't see its parameter `run`."""

    def __init__(self, function: Callable[..., Any]) -> None:
        if (inspect.isgeneratorfunction(function)
                or inspect.isasyncgenfunction(function)):
            raise TypeError("once can't decorate a generator, because its body "
                            'would run after the job has ended')
        self._function = function
        self._full = inspect.signature(function)
        self.signature = self._full.replace(parameters=[
            one for one in self._full.parameters.values() if one.name != 'run'])

    def call(self, run: AsyncRun, args: tuple[Any, ...],
             kwargs: dict[str, Any]) -> Any:
        if parameter := self._full.parameters.get('run'):
            place = list(self._full.parameters).index('run')
            if parameter.kind == parameter.KEYWORD_ONLY or place > len(args):
                kwargs = dict(kwargs, run=run)
            else:
                args = (*args[:place], run, *args[place:])
        return self._function(*args, **kwargs)


class Once:
    """`new_claim` is called for each run, so decorating needs no client."""

    # The calls that Client.close() cancels.
    _waiting: set[Call[Any]] | None = None

    def __init__(self, new_claim: Callable[[], Claim], job: JobOptions,
                 key: Key | Callable[..., Key] | None) -> None:
        if key is None and job.fields['every_ms'] is None:
            raise ValueError('once needs key or every')
        self._new_claim, self._job = new_claim, job
        self._key = key if key is None or callable(key) else _text_of(key)

    def _driver_for(self, key: object) -> Callable[..., RunDriver]:
        text = None if self._key is None else _text_of(key)
        return functools.partial(RunDriver, job=self._job, key=text)

    # As a decorator

    @overload
    def __call__(
        self, function: Callable[..., Coroutine[Any, Any, T | None]],
    ) -> Callable[..., Coroutine[Any, Any, T | None]]:
        ...

    @overload
    def __call__(self, function: Callable[..., T]) -> Callable[..., T | None]:
        ...

    def __call__(self, function: Callable[..., Any]) -> Callable[..., Any]:
        def turn_for(turn_class: type[Any], run_class: type[AsyncRun],
                     args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
            key: object = self._key
            if callable(key):
                _refuse_period(key := key(*args, **kwargs))
            return turn_class(
                dataclasses.replace(self._new_claim(), is_safe=True), run_class,
                self._driver_for(key))

        def in_thread(*args: Any, **kwargs: Any) -> Any:
            turn = turn_for(ThreadTurn, Run, args, kwargs)
            with turn.held(self._waiting, _exit.WAIT) as run:
                value = work.call(run, args, kwargs) if run else None
                _refuse_unfinished(value)
                return value

        async def in_task(*args: Any, **kwargs: Any) -> Any:
            async def attempt() -> Any:
                async with turn as run:
                    value = await work.call(run, args, kwargs) if run else None
                    _refuse_unfinished(value)
                    if turn.was_cancelled:  # the job may have returned early
                        raise asyncio.CancelledError
                    return value

            turn = turn_for(BackgroundTaskTurn, AsyncRun, args, kwargs)
            return await _subtask.run(attempt, turn.note_cancellation)

        _refuse_period(self._key)
        work = _Work(function)
        is_async = inspect.iscoroutinefunction(function)
        wrapper = functools.wraps(function)(in_task if is_async else in_thread)
        setattr(wrapper, '__signature__', work.signature)
        return wrapper

    # As a context manager

    def __enter__(self) -> Run:
        self._turn = ThreadTurn(self._new_claim(), Run,
                                self._driver_for(self._key))
        return self._turn.enter(self._waiting, _exit.WAIT)

    def __exit__(self, _: object, error: BaseException | None,
                 __: object) -> None:
        _warn_if_untested(self._turn)
        self._turn.exit(error)

    async def __aenter__(self) -> AsyncRun:
        self._task_turn = BackgroundTaskTurn(self._new_claim(), AsyncRun,
                                             self._driver_for(self._key))
        return await self._task_turn.__aenter__()

    async def __aexit__(self, _: object, error: BaseException | None,
                        __: object) -> None:
        _warn_if_untested(self._task_turn)
        await self._task_turn.exit(error)


def _warn_if_untested(turn: Turn[Any]) -> None:
    job, run = turn.claim.options.name, turn.term
    if not run.epoch and not run._is_tested:
        turn.claim.relays.warn(
            (job, 'untested'), f"the job {job}, key {run.key}: the key wasn't "
            'due, but the block ran without testing `if run:`, so it runs on '
            'every replica; use the decorator @once')
