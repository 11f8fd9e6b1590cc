"""The client for threads. It runs an AsyncClient in the background."""
from __future__ import annotations

import asyncio
import atexit
import contextlib
import functools
import inspect
import ssl
from typing import (TYPE_CHECKING, Any, AsyncGenerator, Callable,
                    ContextManager, Coroutine, Generator, Iterator, Sequence,
                    TypeVar)

from . import _background, _exit
from ._asyncio import AsyncClient
from ._durations import Duration
from ._elector import Elector
from ._lock import AsyncLock, Lock
from ._once import Once
from ._partitions import Worker
from ._relays import Relays
from ._term import AsyncTerm, Term
from ._tokens import InThread
from ._turn import TaskTurn, ThreadTurn
from ._types import Group, Reason

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec
    P = ParamSpec('P')
A = TypeVar('A')
T = TypeVar('T')


def _adapted(
    method: Callable[Concatenate[AsyncClient, P], A],
    adapt: Callable[[Client, A], T],
) -> Callable[Concatenate[Client, P], T]:
    """Gives Client a method of AsyncClient, with its signature and text."""
    def call(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return adapt(self, method(self._client, *args, **kwargs))
    functools.update_wrapper(call, method)
    return call


def _blocking(
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Client, P], T]:
    return _adapted(method, lambda client, work: client._run(work))


def _iterating(
    method: Callable[Concatenate[AsyncClient, P], AsyncGenerator[T, None]],
) -> Callable[Concatenate[Client, P], Generator[T, None, None]]:
    return _adapted(method, lambda client, items: client._iterate(items))


class Client:
    """A blocking client for one Baton namespace, with the same arguments and
    methods as AsyncClient. It is thread-safe, and remains usable after a fork.
    A token function runs in a separate thread."""

    def __init__(self, relays: str | Sequence[str] | None = None,
                 token: str | Callable[[], str] | None = None, *,
                 timeout: Duration = 10,
                 tls: ssl.SSLContext | None = None) -> None:
        self._client = AsyncClient(
            relays, InThread(token) if callable(token) else token,
            timeout=timeout, tls=tls)
        self._waiting: set[_background.Call[Any]] = set()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the idle connections. Calls that are waiting in other threads
        raise concurrent.futures.CancelledError. Current terms and electors keep
        running."""
        for call in self._waiting.copy():
            call.cancel()
        self._close_idle()

    def elector(self, group: Group, *, value: Any = None,
                on_elected: Callable[[Term], object] | None = None,
                on_lost: Callable[[Reason], object] | None = None,
                ttl: Duration = 8, device: str | None = None,
                priority: int | None = None,
                features: Sequence[str] | None = None,
                slots: int | None = None, pool: str | None = None,
                stop_timeout: Duration | None = None,
                role: str | None = None) -> Elector:
        """Creates an elector, which takes part in a leader election in a
        background thread, from start() until stop() or the process exits.

        `on_elected` is called when this process becomes the leader. It can
        return immediately, or keep working until the term ends. If it raises an
        exception, the elector gives up leadership and rejoins after a backoff.
        `on_lost` is called when leadership has ended. A hand-off waits for both
        callbacks.

        `value` is JSON to publish while this process leads, such as its URL. If
        publishing fails, the elector still leads, and keeps retrying. See
        lead() for the other arguments."""
        if any(map(inspect.iscoroutinefunction, (on_elected, on_lost))):
            raise TypeError('an async callback needs AsyncClient.elector()')
        return Elector(self._client.lead(
            group, ttl=ttl, device=device, priority=priority, features=features,
            slots=slots, pool=pool, role=role, stop_timeout=stop_timeout).claim,
            value, on_elected, on_lost)

    def lead_partitions(self, group: str, count: int,
                        work: Callable[[Term], object], *, ttl: Duration = 8,
                        weight: int = 1, name: str | None = None,
                        keep: bool = False, retry: bool = False,
                        repartition: bool = False,
                        stop_timeout: Duration | None = None) -> None:
        """Shares `count` partitions among the group's workers, in proportion to
        their `weight`. Runs `work` in a thread for each partition that this
        worker owns. A partition that has to move waits for its `work` to end.
        If `work` returns early, the worker keeps that partition but leaves it
        idle.

        On Ctrl-C, SystemExit, close() or an exception in `work`, the call stops
        all work, hands the partitions over with their states, and raises that
        exception. With `keep`, the partitions instead wait for a worker to
        restart under the same `name`.

        With `retry`, an exception in `work` is logged, and only that partition
        is restarted, with backoff. With `repartition`, the worker waits instead
        of failing while other workers use a different `count`. See lead() for
        the other arguments."""
        def begin(term: Term) -> asyncio.Future[object]:
            return asyncio.get_running_loop().run_in_executor(None, work, term)

        async def has_left() -> None:
            await asyncio.wait([running.task])

        worker = Worker(self._client._relays, Term, begin, group, count,
                        ttl=ttl, weight=weight, name=name, keep=keep,
                        retry=retry, repartition=repartition,
                        stop_timeout=stop_timeout)
        with _exit.Block(group, lambda: worker.leave(SystemExit()),
                         worker.is_working,
                         max(_exit.BRIEF, worker.options.stop_timeout or 0)):
            running = _background.Call(worker.run())
            try:
                self._run(has_left())
            finally:
                _background.call_soon(worker.leave)
                failure = running.result()
        if failure:
            raise failure

    def _run(self, work: Coroutine[Any, Any, T]) -> T:
        return _background.run(work, self._waiting)

    def _lead(self, turn: TaskTurn[AsyncTerm]) -> ContextManager[Term]:
        # As a decorator, it needs a new turn for each call.
        @contextlib.contextmanager
        def lead() -> Iterator[Term]:
            with ThreadTurn(turn.claim, Term).held(self._waiting) as term:
                yield term
        return lead()

    def _lock(self, lock: AsyncLock) -> Lock:
        return Lock(lock._claim, self._waiting)

    def _once(self, once: Once) -> Once:
        once._waiting = self._waiting
        return once

    def _iterate(self,
                 items: AsyncGenerator[T, None]) -> Generator[T, None, None]:
        # The loop that begins a generator also closes it once it is dropped.
        async def step() -> T:
            return await items.__anext__()
        while True:
            yield self._run(step())

    lead = _adapted(AsyncClient.lead, _lead)
    lock = _adapted(AsyncClient.lock, _lock)
    once = _adapted(AsyncClient.once, _once)
    watch = _iterating(AsyncClient.watch)
    observe = _iterating(AsyncClient.observe)
    jobs = _blocking(AsyncClient.jobs)
    leader = _blocking(AsyncClient.leader)
    leaders = _blocking(AsyncClient.leaders)
    verify = _blocking(AsyncClient.verify)
    presence = _blocking(AsyncClient.presence)
    send = _blocking(AsyncClient.send)
    request = _blocking(AsyncClient.request)
    get_state = _blocking(AsyncClient.get_state)
    list_state = _blocking(AsyncClient.list_state)
    state_versions = _blocking(AsyncClient.state_versions)
    set_state = _blocking(AsyncClient.set_state)
    delete_state = _blocking(AsyncClient.delete_state)
    handoff = _blocking(AsyncClient.handoff)
    demote = _blocking(AsyncClient.demote)
    forget = _blocking(AsyncClient.forget)
    admit = _blocking(AsyncClient.admit)
    remove = _blocking(AsyncClient.remove)
    revoke = _blocking(AsyncClient.revoke)

    def _close_idle(self) -> None:
        if _background.is_running():
            _background.finish(self._client.aclose())


@functools.cache
def _default() -> Client:
    client = Client()
    atexit.register(client._close_idle)
    return client


def _of_default(method: Callable[Concatenate[Client, P], T]) -> Callable[P, T]:
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        return method(_default(), *args, **kwargs)
    call.__doc__ = method.__doc__
    return call


class _Deferred(AsyncClient):
    """Reads the environment only when a job runs, so that a module with
    decorated jobs can be imported without it."""

    def __init__(self) -> None:
        pass

    @property
    def _relays(self) -> Relays:  # type: ignore[override]
        return _default()._client._relays


# With the relays and the token of the environment.
lead = _of_default(Client.lead)
lead_partitions = _of_default(Client.lead_partitions)
lock = _of_default(Client.lock)
once = _Deferred().once
elector = _of_default(Client.elector)
