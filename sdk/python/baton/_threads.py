"""The client for threads. One event loop in a background thread does the work
of all such clients, so renewals go on whatever the callers do."""
from __future__ import annotations

import asyncio
import atexit
import concurrent.futures
import contextlib
import functools
import os
import ssl
import sys
import threading
from typing import (TYPE_CHECKING, Any, AsyncGenerator, Callable, Coroutine,
                    Generator, Iterator, Sequence, TypeVar)

from ._asyncio import AsyncClient
from ._lead import Candidate
from ._partitions import Worker
from ._term import Term
from ._types import Event

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec
    P = ParamSpec('P')
A = TypeVar('A')
T = TypeVar('T')

# By process id: a forked child has no thread for its parent's loop.
_loops: dict[int, asyncio.AbstractEventLoop] = {}


class _Threads(concurrent.futures.ThreadPoolExecutor):
    """Gives each job a thread. A real pool would limit the partitions, and
    refuse names to resolve and tokens once the main thread has ended."""

    def submit(self, job: Callable[..., T], /, *args: Any,
               **kwargs: Any) -> concurrent.futures.Future[T]:
        def run() -> None:
            try:
                future.set_result(job(*args, **kwargs))
            except StopIteration as error:  # asyncio's futures refuse it
                future.set_exception(RuntimeError(error))
            except BaseException as error:
                future.set_exception(error)

        future: concurrent.futures.Future[T] = concurrent.futures.Future()
        future.set_running_or_notify_cancel()
        threading.Thread(target=run, daemon=True).start()
        return future


def _loop() -> asyncio.AbstractEventLoop:
    loop = _loops.get(os.getpid())
    if loop is None:
        # Without a lock, which a fork could leave held.
        new = asyncio.new_event_loop()
        new.set_default_executor(_Threads())
        loop = _loops.setdefault(os.getpid(), new)
        if loop is new:
            threading.Thread(target=loop.run_forever, name='baton',
                             daemon=True).start()
        else:
            new.close()
    return loop


def _submit(work: Coroutine[Any, Any, T]) -> concurrent.futures.Future[T]:
    return asyncio.run_coroutine_threadsafe(work, _loop())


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


class Client:
    """Has the options and methods of AsyncClient. Any thread may use it, and
    so may a forked child. A function as `token` runs in a thread of its own."""

    def __init__(self, relays: str | Sequence[str] | None = None,
                 token: str | Callable[[], str] | None = None, *,
                 timeout: float = 10,
                 tls: ssl.SSLContext | None = None) -> None:
        self._client = AsyncClient(
            relays, (lambda: asyncio.to_thread(token)) if callable(token)
            else token, timeout=timeout, tls=tls)
        self._waiting: set[concurrent.futures.Future[Any]] = set()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the idle connections. Calls that wait in other threads raise
        concurrent.futures.CancelledError; terms go on."""
        for future in self._waiting.copy():
            future.cancel()
        self._close_idle()

    def lead_partitions(self, group: str, count: int,
                        work: Callable[[Term], object], *, ttl: float = 8,
                        weight: int = 1, name: str | None = None,
                        keep: bool = False) -> None:
        """Shares `count` partitions with the group's other workers, by their
        weights. Runs `work` in a thread for each one that this worker gets.
        The partition moves when `work` has ended; if that returns earlier, the
        partition rests.

        Ctrl-C, SystemExit, close() or an error of `work` stops all work, hands
        the partitions over with their states, and is raised. With `keep`, they
        wait for a restart under `name` instead, and lose their states."""
        def begin(term: Term) -> asyncio.Future[object]:
            return asyncio.get_running_loop().run_in_executor(None, work, term)

        async def has_left() -> None:
            await asyncio.wait([asyncio.wrap_future(running)])

        worker = Worker(self._client._relays, group, ttl, keep, Term, begin,
                        partitions=count, weight=weight, tab=name)
        running = _submit(worker.run())
        try:
            self._run(has_left())
        finally:
            _loop().call_soon_threadsafe(worker.leave)
            failure = running.result()
        if failure:
            raise failure

    def _run(self, work: Coroutine[Any, Any, T]) -> T:
        future = _submit(work)
        self._waiting.add(future)
        try:
            return future.result()
        finally:
            self._waiting.discard(future)
            future.cancel()  # after Ctrl-C

    @contextlib.contextmanager
    def _hold(self, candidate: Candidate) -> Iterator[Term]:
        refused, owner = None, os.getpid()
        try:
            yield self._run(candidate.win(Term))
        finally:
            if os.getpid() == owner and not sys.is_finalizing():
                refused = _submit(candidate.leave()).result()
        if refused:
            raise refused

    def _iterate(self, events: AsyncGenerator[Event, None]
                 ) -> Generator[Event, None, None]:
        # The loop that begins a generator also closes it once it is dropped.
        async def step() -> Event:
            return await events.__anext__()
        while True:
            yield self._run(step())

    lead = _adapted(AsyncClient.lead, _hold)
    watch = _adapted(AsyncClient.watch, _iterate)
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
        if os.getpid() in _loops:
            _submit(self._client.aclose()).result()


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


# With the relays and the token of the environment.
lead = _of_default(Client.lead)
lead_partitions = _of_default(Client.lead_partitions)
