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
from typing import (TYPE_CHECKING, Any, Awaitable, Callable, Coroutine,
                    Generator, Iterator, Sequence, TypeVar)

from ._asyncio import AsyncClient
from ._lead import Candidate
from ._partitions import Worker
from ._term import Term
from ._types import Event

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec
    P = ParamSpec('P')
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


def _submit(work: Awaitable[T]) -> concurrent.futures.Future[T]:
    async def run() -> T:
        return await work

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
    return asyncio.run_coroutine_threadsafe(run(), loop)


def _in_a_thread(function: Callable[[], str]) -> Callable[[], Awaitable[str]]:
    return lambda: asyncio.to_thread(function)


def _blocking(
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Client, P], T]:
    def call(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._run(method(self._client, *args, **kwargs))
    functools.update_wrapper(call, method)
    return call


class Client:
    """Has the options and methods of AsyncClient. Any thread may use it, and
    so may a forked child. A function as `token` runs in a thread of its own."""

    def __init__(self, relays: str | Sequence[str] | None = None,
                 token: str | Callable[[], str] | None = None, *,
                 timeout: float = 10,
                 tls: ssl.SSLContext | None = None) -> None:
        self._client = AsyncClient(
            relays, _in_a_thread(token) if callable(token) else token,
            timeout=timeout, tls=tls)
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

    @contextlib.contextmanager
    def lead(self, group: str, *, ttl: float = 8, device: str | None = None,
             priority: int | None = None,
             features: Sequence[str] | None = None, slots: int | None = None,
             pool: str | None = None,
             timeout: float | None = None) -> Iterator[Term]:
        """Waits until this worker leads, and runs the block for one term. When
        the block ends, the successor leads at once, and gets term.state.

        `ttl` is the longest pause that a term survives, from 1 to 240. A dead
        holder is replaced after up to 1.4 times as long. `device` names the
        worker; `priority` and `features` count towards its score. `slots` lets
        that many workers of `pool` lead at once. After `timeout` without a
        turn, it raises TimeoutError."""
        candidate = Candidate(self._client._relays, group, ttl, device, slots,
                              pool=pool, priority=priority, features=features)
        term, refused, owner = None, None, os.getpid()
        try:
            term = Term(*self._run(candidate.win(timeout)))
            yield term
        finally:
            if os.getpid() == owner and not sys.is_finalizing():
                refused = _submit(
                    candidate.leave(term.state if term else None)).result()
        if refused:
            raise refused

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

        async def leave() -> None:
            worker.leave()

        worker = Worker(self._client._relays, group, ttl, keep, Term, begin,
                        partitions=count, weight=weight, tab=name)
        running = _submit(worker.run())
        try:
            self._run(has_left())
        finally:
            _submit(leave())
            failure = running.result()
        if failure:
            raise failure

    def watch(self, *, users: Sequence[str] = (), types: Sequence[str] = (),
              after: str = '') -> Generator[Event, None, None]:
        """Yields changes, as AsyncClient.watch() does."""
        events = self._client.watch(users=users, types=types, after=after)

        # The loop that begins a generator also closes it once it is dropped.
        async def step() -> Event:
            return await events.__anext__()
        while True:
            yield self._run(step())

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
    revoke = _blocking(AsyncClient.revoke)

    def _close_idle(self) -> None:
        if os.getpid() in _loops:
            _submit(self._client.aclose()).result()

    def _run(self, work: Awaitable[T]) -> T:
        future = _submit(work)
        self._waiting.add(future)
        try:
            return future.result()
        finally:
            self._waiting.discard(future)
            future.cancel()  # after Ctrl-C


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
