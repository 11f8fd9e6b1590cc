"""The rules for locks and jobs that only Python needs. sdk_python_test.py runs
them against a relay, some also under gevent."""
from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import datetime
import gc
import inspect
import logging
import os
import queue
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest
import warnings
from typing import Any, AsyncIterator, Callable, Iterator
from unittest import mock

import baton
from baton import _background
from baton._route import Route

PATIENCE = 60
LOG = logging.getLogger('baton')


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, 'not in time'
        time.sleep(0.02)


def before_requests(hook: Callable[[dict[str, Any]], object]) -> Any:
    async def post(route: Route, path: str, fields: Any, **more: Any) -> Any:
        hook(fields)
        return await real(route, path, fields, **more)

    real = Route.post
    return mock.patch.object(Route, 'post', post)


def refusing(op: str, errors: list[baton.BatonError]) -> Any:
    def refuse(fields: dict[str, Any]) -> None:
        if fields.get('op') == op and errors:
            raise errors.pop(0)
    return before_requests(refuse)


def fork() -> int:
    with warnings.catch_warnings():
        warnings.simplefilter('ignore')  # about our threads
        return os.fork()


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.name, self.client = self.id(), baton.Client()
        self.addCleanup(self.client.close)

    def is_free(self) -> bool:
        return not self.client.leader(self.name)['holder']

    def outcomes(self) -> list[str]:
        return [run['outcome']
                for run in self.client.jobs(self.name)[0]['runs']]

    @contextlib.contextmanager
    def logs(self, words: str) -> Iterator[None]:
        with self.assertLogs(LOG) as logs:
            yield
            until(lambda: words in ''.join(logs.output))


class Finalizers(Case):
    def test_collection_in_the_background_loop(self) -> None:
        def stream(block: Any) -> Iterator[None]:
            with block:
                yield

        gc.disable()
        self.addCleanup(gc.enable)
        for block in (baton.lead(self.name), baton.lock(self.name),
                      baton.once(self.name, key=1)):
            cycle: list[Any] = [stream(block)]
            cycle.append(cycle)
            next(cycle[0])
            del cycle, block
            _background.call_soon(gc.collect)
            until(self.is_free)
        self.assertEqual(self.outcomes(), ['failed'])

    def test_calls_in_the_background_loop(self) -> None:
        def finalize() -> None:
            elector.stop()
            baton.Client().close()
            try:
                self.client.leader(self.name)
            except baton.BatonError as error:
                statuses.put(error.status)

        statuses: queue.Queue[str] = queue.Queue()
        elector = self.client.elector(self.name).start()
        until(lambda: elector.is_leader)
        _background.call_soon(finalize)
        self.assertEqual(statuses.get(timeout=PATIENCE), 'INVALID')
        until(self.is_free)

    def test_a_signal_inside_a_log_handler(self) -> None:
        """The release logs a retry, while its caller has the handler's lock."""
        class Handler(logging.Handler):
            def emit(self, record: logging.LogRecord) -> None:
                if record.msg == 'the app logs':
                    signal.raise_signal(signal.SIGUSR1)

        lock = self.client.lock(self.name)
        lock.acquire()
        signal.signal(signal.SIGUSR1, lambda *_: lock.release())
        with mock.patch.object(LOG, 'handlers', [Handler()]), refusing(
                'close', [baton.BatonError('UNAVAILABLE', 'no majority', 503)]):
            LOG.warning('the app logs')
        self.assertTrue(self.is_free())

    def test_a_signal_during_a_sleep(self) -> None:
        """Under gevent, the handler runs in the hub."""
        lock = self.client.lock(self.name)
        term = lock.acquire()
        signal.signal(signal.SIGALRM, lambda *_: lock.release())
        signal.setitimer(signal.ITIMER_REAL, 0.05)
        self.assertRaises(baton.TermEnded, term.sleep, PATIENCE)
        until(self.is_free)


class Locks(Case):
    def test_threads_share_a_handle(self) -> None:
        def work() -> None:
            with lock as term:
                epochs.append(term.epoch)
                epochs.append(self.client.leader(self.name)['epoch'])

        epochs: list[int] = []
        lock = baton.lock(self.name)
        threads = [threading.Thread(target=work) for _ in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual((epochs, len(epochs)), (sorted(epochs), 8))
        self.assertRaises(RuntimeError, lock.release)

    def test_reentry(self) -> None:
        with baton.lock(self.name):
            self.assertRaisesRegex(baton.BatonError, 'INVALID',
                                   self.client.lock(self.name).acquire)
            with self.logs('already holds'), self.assertRaises(TimeoutError), \
                    baton.lead(self.name, timeout='1ms'):
                pass
        pool = baton.lock(self.name, slots=2)
        with pool, pool:
            self.assertRaisesRegex(baton.BatonError, 'INVALID', pool.acquire)

    def test_a_child_leaves_its_parent_alone(self) -> None:
        @baton.once(self.name, key=1)
        def job() -> int:
            with baton.lock(self.name + '-lock') as term:
                if child := fork():
                    self.assertEqual(os.waitpid(child, 0)[1], 0)
                    self.assertEqual(self.outcomes(), ['running'])
                    self.assertTrue(term.verify())
            return child

        if job() == 0:
            os._exit(0)
        self.assertEqual(self.outcomes(), ['finished'])

    def test_a_child_outlives_the_lock(self) -> None:
        for leave in (lambda: None, sys.exit):
            ours, theirs = socket.socketpair()
            child, status = -1, 1
            try:
                with self.client.lock(self.name):
                    if (child := fork()) == 0:
                        theirs.recv(1)
                        leave()
            except baton.TermEnded:
                status = 0
            finally:
                if child == 0:
                    os._exit(status)
            with ours, theirs:
                ours.send(b'x')
                self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_a_long_wait_for_the_own_process(self) -> None:
        def wait() -> None:
            with client.lock(self.name):
                pass

        with baton.Client(timeout=2) as client:
            waiter = threading.Thread(target=wait)
            with client.lock(self.name), self.logs('this process holds'):
                waiter.start()
            waiter.join()

    def test_a_long_wait_for_the_parent(self) -> None:
        class Handler(logging.Handler):
            def emit(self, record: logging.LogRecord) -> None:
                if 'parent process' in record.getMessage():
                    os._exit(0)

        with baton.Client(timeout=2) as client, client.lock(self.name):
            if (child := fork()) == 0:
                try:
                    LOG.addHandler(Handler())
                    client.lock(self.name, timeout=PATIENCE).acquire()
                finally:
                    os._exit(1)
            self.assertEqual(os.waitpid(child, 0)[1], 0)

    def test_lead_warns_of_work_that_outlives_its_term(self) -> None:
        with self.logs('outlived'), baton.lead(self.name) as term:
            self.client.forget(self.name)
            term._ended.wait(PATIENCE)

    def test_lead_decorates(self) -> None:
        work = baton.lead(self.name)(self.is_free)  # type: ignore[operator]
        self.assertEqual([work(), work(), self.is_free()], [False, False, True])

    def test_a_short_wait_skips_a_silent_relay(self) -> None:
        with socket.create_server(('127.0.0.1', 0)) as silent:
            urls = ['http://127.0.0.1:%d' % silent.getsockname()[1],
                    os.environ['BATON_RELAYS']]
            with baton.Client(urls) as client, self.logs('no answer'), \
                    client.lock(self.name, timeout=1):
                pass

    def test_a_wrong_name(self) -> None:
        self.assertRaisesRegex(baton.BatonError, "INVALID: the name 'a/b'",
                               baton.lock('a/b').acquire)


class Tasks(Case):
    def test_reentry(self) -> None:
        async def take() -> None:
            async with baton.lock(self.name):
                pass

        async def main() -> None:
            async with baton.lock(self.name):
                with self.assertRaisesRegex(baton.BatonError, 'INVALID'):
                    await asyncio.create_task(take())
                detached = asyncio.create_task(take())
            await asyncio.gather(detached, take(), take())

        asyncio.run(main())

    def test_a_wait_that_would_block_the_holder(self) -> None:
        async def other(holding: asyncio.Event) -> None:
            await holding.wait()
            self.assertRaisesRegex(
                baton.BatonError, 'INVALID.*async with',
                baton.lock(self.name, timeout=PATIENCE).acquire)
            self.assertRaises(baton.HeldError,
                              baton.lock(self.name, timeout=0).acquire)

        async def main(is_async: bool) -> None:
            task = asyncio.create_task(other(holding := asyncio.Event()))
            async with contextlib.AsyncExitStack() as stack:
                if is_async:
                    await stack.enter_async_context(baton.lock(self.name))
                else:
                    stack.enter_context(baton.lock(self.name))
                holding.set()
                await task

        for is_async in (False, True):
            asyncio.run(main(is_async))

    def test_a_wait_that_would_block_an_earlier_waiter(self) -> None:
        async def wait() -> None:
            async with baton.lock(self.name):
                pass

        async def main() -> None:
            waiter = asyncio.create_task(wait())
            await asyncio.to_thread(until, lambda: 2 == sum(
                device['tabs']
                for device in self.client.presence(self.name)['devices']))
            held.release()
            self.assertRaisesRegex(
                baton.BatonError, 'INVALID.*async with',
                baton.lock(self.name, timeout=PATIENCE).acquire)
            await waiter
            with baton.lock(self.name):
                pass

        # The tasks must not inherit this lock.
        held = self.client.lock(self.name)
        contextvars.Context().run(held.acquire)
        asyncio.run(main())

    def test_the_token_function_stays_in_its_loop(self) -> None:
        async def token() -> str:
            threads.add(threading.current_thread())
            return os.environ['BATON_BACKEND_TOKEN']

        async def main() -> None:
            async with baton.AsyncClient(token=token) as client, \
                    client.lock(self.name) as term:
                first = time.monotonic() + term.right()
                until(lambda: time.monotonic() + term.right() > first + 0.5)

        threads: set[threading.Thread] = set()
        asyncio.run(main())
        self.assertEqual(threads, {threading.main_thread()})

    def test_shared_renewals(self) -> None:
        """Locks share a request with the others of their namespace, and the
        loss of one lock leaves the rest alone."""
        async def hold(lock: baton.AsyncLock, token: str) -> baton.AsyncTerm:
            tokens.set(token)
            return await lock.acquire()

        async def main() -> None:
            locks = [client.lock(f'{self.name}-{n}', ttl=16) for n in range(80)]
            terms = await asyncio.gather(*map(hold, locks, both * 40))
            self.client.forget(f'{self.name}-0')
            await asyncio.to_thread(until, lambda: not terms[0].right())
            await asyncio.to_thread(
                until, lambda: sum(size >= 5 for size in sizes) >= 4)
            with self.assertRaises(baton.TermEnded):
                await locks[0].release()
            await asyncio.gather(*(lock.release() for lock in locks[1:]))
            await client.aclose()

        both = [os.environ['BATON_BACKEND_TOKEN'], os.environ['OTHER_TOKEN']]
        tokens = contextvars.ContextVar[str]('token')
        client = baton.AsyncClient(token=tokens.get)
        sizes: list[int] = []
        with before_requests(
                lambda fields: sizes.append(len(fields.get('sessions', ())))):
            asyncio.run(main())


class Jobs(Case):
    def test_arguments_and_values(self) -> None:
        @baton.once(self.name, key=lambda day, **_: day)
        def bill(day: int, run: baton.Run, cents: int = 1) -> object:
            return day, run.key, cents

        @baton.once(self.name, key=str)
        async def mail(day: int) -> int:
            return day

        self.assertEqual([bill(1), bill(1), bill(day=2, cents=3)],
                         [(1, '1', 1), None, (2, '2', 3)])
        self.assertEqual([asyncio.run(mail(n)) for n in (2, 3)], [None, 3])
        # Celery checks a task's arguments this way.
        self.assertEqual(inspect.getfullargspec(bill).args, ['day', 'cents'])

    def test_each_call_reads_the_clock(self) -> None:
        tick = baton.once(self.name, every='1s')(lambda run: run.key)
        first = tick()
        until(lambda: tick() not in (None, first))

    def test_decorating_needs_no_environment(self) -> None:
        subprocess.run([sys.executable, '-c',
                        'import baton; baton.once("j", key=1)(lambda: 1)'],
                       env=dict(os.environ, BATON_RELAYS=''), check=True)

    def test_work_that_would_run_later(self) -> None:
        once = baton.once(self.name, key=1)
        self.assertRaises(TypeError, once, lambda: (yield))
        self.assertRaises(TypeError, once(lambda: asyncio.sleep(0)))
        self.assertEqual(self.outcomes(), ['failed'])

    def test_results_whose_work_is_still_to_do(self) -> None:
        async def stream() -> AsyncIterator[None]:
            yield

        async def forward(start: Callable[[], object]) -> object:
            return start()

        once = baton.once(self.name, key=1, attempts=20, backoff=0)
        starts: list[Callable[[], object]] = [
            lambda: asyncio.sleep(0), lambda: (yield), stream,
            concurrent.futures.Future]
        for start in starts:
            self.assertRaises(TypeError, once(lambda: start()))
        starts.append(lambda: asyncio.create_task(asyncio.sleep(0)))
        for start in starts:
            self.assertRaises(TypeError, asyncio.run, once(forward)(start))
        self.assertEqual(self.outcomes(), ['failed'] * 9)
        done: concurrent.futures.Future[int] = concurrent.futures.Future()
        done.set_result(1)
        self.assertIs(once(lambda: done)(), done)

    def test_an_exit_after_an_interruption(self) -> None:
        def throw(error: BaseException) -> None:
            raise error

        @baton.once(self.name, key=1, attempts=9, backoff=0)
        def job(work: Callable[[], object]) -> None:
            try:
                work()
            finally:
                sys.exit(0)

        signal.signal(signal.SIGUSR1, lambda *_: throw(RuntimeError('stop')))
        with self.logs('failed attempt'):
            for work in (lambda: throw(KeyboardInterrupt()),
                         lambda: signal.raise_signal(signal.SIGUSR1),
                         lambda: sys.exit(1)):
                self.assertRaises(SystemExit, job, work)
        # Click ends each successful command this way.
        self.assertRaises(SystemExit, job, lambda: throw(RuntimeError('exit')))
        self.assertEqual(self.outcomes(), ['finished'] + ['failed'] * 3)

    def test_a_swallowed_cancellation(self) -> None:
        @baton.once(self.name, key=1, backoff=0)
        async def job(cancel: Callable[[], object],
                      leave: Callable[[], object]) -> None:
            with contextlib.suppress(asyncio.CancelledError):
                asyncio.get_running_loop().call_soon(cancel)
                await asyncio.sleep(PATIENCE)
            leave()

        async def main(leave: Callable[[], object], error: Any) -> None:
            task: Any = asyncio.current_task()
            with self.assertRaises(error):
                await job(task.cancel, leave)

        asyncio.run(main(lambda: None, asyncio.CancelledError))
        asyncio.run(main(sys.exit, SystemExit))
        self.assertEqual(self.outcomes(), ['failed'] * 2)

    def test_the_end_of_the_loop_cancels_a_job_once(self) -> None:
        @baton.once(self.name, key=1)
        async def job(began: asyncio.Event) -> None:
            with contextlib.suppress(asyncio.CancelledError):
                began.set()
                await asyncio.sleep(PATIENCE)
            await asyncio.sleep(0.01)
            steps.append('cleaned up')

        async def main() -> object:
            task = asyncio.create_task(job(began := asyncio.Event()))
            await began.wait()
            return task

        steps: list[str] = []
        asyncio.run(main())
        self.assertEqual((steps, self.outcomes()), (['cleaned up'], ['failed']))

    def test_a_timeout_inside_a_job(self) -> None:
        """Many libraries cancel their own task, and never call uncancel()."""
        @baton.once(self.name, key=1)
        async def job() -> str:
            task: Any = asyncio.current_task()
            with contextlib.suppress(asyncio.CancelledError):
                task.cancel()
                await asyncio.sleep(PATIENCE)
            return 'done'

        self.assertEqual((asyncio.run(job()), self.outcomes()),
                         ('done', ['finished']))

    def test_a_period_is_no_key(self) -> None:
        for key in ('1d', '@1d', 'daily', '@Daily', '1h30m', '500ms', '1.5 h',
                    '2 weeks', '1M', '0 3 * * *'):
            with self.assertRaisesRegex(ValueError, 'every='):
                baton.once(self.name, key=key)(lambda: None)
            with self.assertRaisesRegex(ValueError, 'every='):
                baton.once(self.name, key=str)(lambda _: None)(key)
        for key in ('012345d', '42', 'd', 'v1d', 'daily-7', '@alice'):
            self.assertTrue(baton.once(self.name, key=key)(lambda: True)())
        with baton.once(self.name, key='daily') as run:
            self.assertTrue(run)

    def test_a_forgotten_if(self) -> None:
        with self.logs('without testing'):
            for _ in range(2):
                with baton.once(self.name, key=1):
                    pass

    def test_durations(self) -> None:
        for every in ('1h30m', '90 min', 5400, datetime.timedelta(hours=1.5)):
            baton.once(self.name, key=f'v-{every}', every=every, ttl='8s',
                       timeout=every, utc_offset='-5h')(lambda: None)()
            self.assertEqual(self.client.jobs(self.name)[0]['every_ms'], 54e5)
        for wrong in ('', '5', 'daily', '1M', float('nan'), float('inf')):
            with self.assertRaisesRegex(ValueError, 'every: expected'):
                baton.once(self.name, every=wrong)

    def test_finish_at_the_rate_limit_of_an_older_relay(self) -> None:
        with refusing('finish', [baton.BatonError('LIMIT', 'too fast', 429)]):
            baton.once(self.name, key=1)(lambda: None)()
        self.assertEqual(self.outcomes(), ['finished'])

    def test_skip_busy_at_an_older_relay(self) -> None:
        def refuse(fields: dict[str, Any]) -> None:
            if fields.get('backoff_ms') is not None:
                raise baton.BatonError('INVALID', 'a field is unknown', 400)

        tick = baton.once(self.name, key=2, skip_busy=True)(lambda: 'ran')
        with before_requests(refuse):
            with baton.once(self.name, key=1):
                self.assertIsNone(contextvars.Context().run(tick))
            self.assertEqual(tick(), 'ran')


class Electors(Case):
    def test_a_refused_value_is_published_later(self) -> None:
        errors = [baton.BatonError('LIMIT', 'it is full', 429)] * 100
        with self.logs("can't publish"), refusing('publish', errors), \
                self.client.elector(self.name, value=7) as elector:
            until(lambda: elector.is_leader)
            errors.clear()
            until(lambda: 'value' in self.client.leader(self.name, value=True))

    def test_the_parent_of_a_reloader_warns(self) -> None:
        def restart_with_reloader() -> None:  # as in Werkzeug and Django
            until(lambda: "reloader's parent" in ''.join(logs.output))

        with self.assertLogs(LOG) as logs, self.client.elector(self.name):
            restart_with_reloader()


if __name__ == '__main__':
    # Under `-m gevent.monkey`, this module isn't the real __main__.
    chosen = unittest.TestSuite(
        unittest.defaultTestLoader.loadTestsFromTestCase(case)
        for case in Case.__subclasses__()
        if case.__name__ in sys.argv or not sys.argv[1:])
    result = unittest.TextTestRunner(verbosity=2).run(chosen)
    sys.exit(not result.testsRun or not result.wasSuccessful())
