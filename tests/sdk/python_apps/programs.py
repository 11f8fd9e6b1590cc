"""Programs whose loops, forks and exits sdk_python_test.py judges.

    programs.py NAME [gevent]"""
import sys

if sys.argv[2:] == ['gevent']:
    from gevent import monkey
    monkey.patch_all()

import asyncio
import contextlib
import datetime
import gc
import os
import pickle
import queue
import signal
import threading
import time
import unittest
import warnings
from unittest import mock

import baton
from baton import _background
from baton._route import Route

GROUP = os.environ['GROUP']
LONG = {'ttl': 240, 'stop_timeout': 60}
check = unittest.TestCase()


def descriptors():
    return len(os.listdir('/proc/self/fd'))


def a_loop_for_each_task():
    async def lead():
        async with client.lead(GROUP, **LONG):
            await asyncio.sleep(0.03)

    async def job(key):
        async with client.once(GROUP, key=key // 2, **LONG) as run:
            return bool(run)

    client, before = baton.AsyncClient(), descriptors()
    for _ in range(5):
        asyncio.run(lead())
        check.assertEqual(descriptors(), before)
    for n in range(20):
        check.assertEqual(asyncio.run(job(n)), n % 2 == 0)
    # Jobs share the background loop's three descriptors and two connections.
    check.assertLessEqual(descriptors(), before + 5)
    before = descriptors()
    # These loops end without closing their generators, or never.
    warnings.simplefilter('ignore', ResourceWarning)
    for closes, most in ((True, 1), (False, 40)):
        for _ in range(30):
            loop = asyncio.new_event_loop()
            loop.run_until_complete(client.leader(GROUP))
            if closes:
                loop.close()
        gc.collect()
        check.assertLessEqual(descriptors(), before + most)
    os._exit(0)


def in_background(work, *arguments, **keywords):
    threading.Thread(target=work, args=arguments, kwargs=keywords,
                     daemon=True).start()


def serve():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    print('ready', flush=True)
    while True:
        time.sleep(0.05)


def daemons():
    """A holder, a waiter, a job and partitions, all in daemon threads."""
    def work(term):
        try:
            began.release()
            term.sleep()
        finally:
            term.state = ['still mine', term.verify()]

    def lead():
        while True:
            with contextlib.suppress(baton.TermEnded), \
                    baton.lead(GROUP, **LONG) as term:
                work(term)

    def job():
        with baton.once(GROUP + '-job', key='k', **LONG) as run:
            work(run)

    began = threading.Semaphore(0)
    for one in (lead, lead, job):
        in_background(one)
    in_background(baton.lead_partitions, GROUP + '-parts', 1, work, **LONG)
    for _ in range(3):
        began.acquire()
    serve()


def a_signal_in_the_loop():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with baton.Client() as client:
        with check.assertRaises(SystemExit), client.lead(GROUP, **LONG) as term:
            _background.call_soon(lambda: signal.raise_signal(signal.SIGTERM))
            term.sleep()
        check.assertFalse(client.verify(GROUP, term.epoch))


def deaf_work():
    def lead():
        with baton.lead(GROUP, ttl=240):
            began.set()
            threading.Event().wait()

    began = threading.Event()
    in_background(lead)
    began.wait()


def jobs_at_an_exit():
    """Both blocks end normally, but only one because its term has ended."""
    def job(name, wait):
        with baton.once(name, key='k', **LONG) as run, \
                contextlib.suppress(baton.TermEnded):
            began.release()
            wait(run)

    began = threading.Semaphore(0)
    in_background(job, 'cut-short', lambda run: run.sleep())
    in_background(job, 'complete', lambda run: run._ended.wait())
    for _ in range(2):
        began.acquire()


def exits_in_a_job():
    def handler(*_):
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        sys.exit(0)

    signal.signal(signal.SIGTERM, handler)
    for end, given, status in ((signal.raise_signal, signal.SIGTERM, 'failed'),
                               (sys.exit, 1, 'failed'),
                               (sys.exit, 0, 'finished')):
        with check.assertRaises(SystemExit), \
                baton.once(GROUP, key='k', backoff=0, **LONG) as run:
            end(given)
        check.assertEqual(run.status, status)


def before_requests(hook):
    async def post(route, path, fields, **more):
        await hook(fields)
        return await real(route, path, fields, **more)

    real = Route.post
    return mock.patch.object(Route, 'post', post)


def a_slow_begin():
    """The right ends while the first attempt is being recorded."""
    async def expire(fields):
        if fields['op'] == 'begin' and 'epoch' in fields and not expired:
            expired.append(True)
            once._task_turn._driver._run._end('expired')

    async def main():
        async with client, once as run:
            check.assertEqual((run.attempt, run.right() > 0), (2, True))

    client, expired = baton.AsyncClient(), []
    once = client.once(GROUP, key='k', **LONG)
    with before_requests(expire):
        asyncio.run(main())


def a_limit_in_an_outage():
    """The relay is back for a third attempt, but that would be too late."""
    async def fail(_):
        if errors:
            await asyncio.sleep(0.02)
            raise errors.pop()

    errors = [baton.BatonError('UNAVAILABLE', 'no majority', 503)] * 2
    with before_requests(fail), check.assertRaises(TimeoutError), \
            baton.lead(GROUP, timeout=0.01):
        pass


def last_states():
    """None erases the progress, a 401 loses no state, and a loss is logged."""
    def work(term, last):
        found.append(term.state)
        term.save(500)
        term.state = last

    async def fail(fields):
        if fields.get('stopped') and errors:
            raise errors.pop()

    def share(client, last):
        with client, before_requests(fail), check.assertRaises(SystemExit):
            client.lead_partitions(GROUP + '-parts', 1, lambda term: sys.exit(
                work(term, last)), name='it', keep=True, **LONG)

    found, errors = [], [baton.BatonError('NOT_ALLOWED', 'expired', 401)]
    for last in (None, 7, None):
        with baton.lead(GROUP, **LONG) as term:
            work(term, last)
        share(baton.Client(), last)
    check.assertEqual(found, [None] * 4 + [7] * 2)
    errors = [baton.BatonError('UNAVAILABLE', 'no majority', 503)] * 1000
    with check.assertLogs('baton') as logs:
        share(baton.Client(timeout=5), 8)
    check.assertIn("weren't handed over", ''.join(logs.output))


def fork():
    with warnings.catch_warnings():
        warnings.simplefilter('ignore')  # about our threads
        return os.fork()


def a_forked_elector():
    """The child neither leads nor hands over for its parent."""
    client, terms = baton.Client(), queue.Queue()
    with client.elector(GROUP, on_elected=terms.put, **LONG) as elector:
        term = terms.get()
        if not (child := fork()):
            with check.assertLogs('baton'):
                assert not elector.is_leader
            elector.start()
            while client.presence(GROUP)['devices'][1:] == []:
                time.sleep(0.02)
            sys.exit()
        check.assertEqual(os.waitpid(child, 0)[1], 0)
        assert elector.is_leader and term.verify()
        check.assertIsNone(client.leader(GROUP)['backup'])


def a_waiter_with_a_child():
    """The child lives until its parent's session has ended."""
    client = baton.Client()
    client.elector(GROUP, **LONG).start()
    while not client.leader(GROUP)['backup']:
        time.sleep(0.02)
    if fork():
        serve()
    while client.leader(GROUP)['backup']:
        time.sleep(0.1)


def callbacks():
    """The first term's callback fails, and the second one's stops."""
    def elected(_):
        if not reasons:
            raise KeyError('the work fails')
        return elector.stop()

    def lost(reason):
        reasons.append((reason, elector.is_leader))
        if reason == 'stopped':
            done.set()

    async def with_asyncio():
        nonlocal done
        done = asyncio.Event()
        async with elector:
            await done.wait()

    for client in (baton.Client(), baton.AsyncClient()):
        elector = client.elector(GROUP, on_elected=elected, on_lost=lost,
                                 **LONG)
        for _ in ('starts', 'starts again'):
            reasons, done = [], threading.Event()
            with check.assertLogs('baton') as logs:
                if isinstance(elector, baton.AsyncElector):
                    asyncio.run(with_asyncio())
                else:
                    with client, elector:
                        done.wait()
            check.assertIn('the work fails', ''.join(logs.output))
            check.assertEqual(reasons, [('closed', False), ('stopped', False)])


def the_end_of_a_loop():
    """The elector renews while its work winds up, and then ends, although the
    work swallows its cancellation."""
    async def main():
        async def work(term):
            with contextlib.suppress(asyncio.CancelledError):
                began.set()
                await asyncio.Event().wait()
            until = time.monotonic() + term.right()
            while time.monotonic() + term.right() < until + 0.5:
                term.check()
                await asyncio.sleep(0.05)

        began = asyncio.Event()
        baton.AsyncClient().elector(GROUP, on_elected=work, ttl=16,
                                    on_lost=reasons.append).start()
        await began.wait()

    reasons = []
    asyncio.run(main())
    check.assertEqual(reasons, ['stopped'])
    with baton.Client() as client:
        check.assertIsNone(client.leader(GROUP)['holder'])


def mistakes():
    circle = []
    circle.append(circle)
    with baton.Client() as client, client.lead(GROUP, **LONG) as term:
        for kind, mistake in (
                (ValueError, lambda: client.once('j')),
                (ValueError, lambda: client.once('j', key=1, stop_timeout=-1)),
                (TypeError, lambda: client.once('j', key=str).__enter__()),
                (TypeError,
                 lambda: client.once('j', key=datetime.datetime.now())),
                (TypeError, lambda: client.elector('e', value=object())),
                (TypeError, lambda: client.elector('e', on_lost=asyncio.sleep)),
                (ValueError, lambda: client.set_state('x', 'a', 1, term=term)),
                (ValueError, lambda: term.save(float('nan'))),
                (ValueError, lambda: term.save(circle))):
            check.assertRaises(kind, mistake)
        check.assertIsNone(term.state)
        with check.assertRaises(TimeoutError) as caught, \
                client.lead(GROUP, timeout=0):
            pass
        copy = pickle.loads(pickle.dumps(caught.exception))
        check.assertEqual((type(copy), copy.code), (baton.HeldError, 409))


def time_zones():
    """These zones are 26 hours apart, so their dates always differ."""
    os.environ['TZ'] = 'EAST-14'
    time.tzset()
    day, keys = datetime.timedelta(days=1), []
    with baton.Client() as client:
        for offset in (-day / 2, None):
            before = str(datetime.date.today())
            with client.once(GROUP, every=day, utc_offset=offset) as run:
                keys.append(run.key)
    assert keys[0] < before <= keys[1], (before, keys)


def values():
    """The module json alone fails for these."""
    deep = inner = {'a "\\,:]': [1.5, None, True, {}, '\ud83d я', 7 ** 6000]}
    for _ in range(2000):
        deep = [deep]
    with baton.Client() as client:
        client.set_state(GROUP, 'a/deep', deep)
        (found,) = [one['value'] for one in client.list_state(GROUP)]
    for _ in range(2000):
        (found,) = found
    assert found == inner


globals()[sys.argv[1]]()
