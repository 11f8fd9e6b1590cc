"""What only the library for Python has: forks, timeouts, Ctrl-C and tasks. It
takes the relay from the environment, and must print nothing."""
import asyncio
import contextlib
import logging
import os
import signal
import sys
import threading
import warnings

sys.path.insert(0, os.path.join(os.path.dirname(__file__), '../../sdk/python'))
import baton  # noqa: E402

GROUP = 'python-rules'
ABANDONED = ['%s-%d' % (GROUP, n) for n in range(12)]
LONG = {'ttl': 240}


@contextlib.contextmanager
def raises(kind):
    try:
        yield
    except kind:
        return
    raise AssertionError('no %s' % kind.__name__)


def alone(client):
    """A wait that has ended leaves no session."""
    assert client.leader(GROUP)['backup'] is None


def interrupt(client):
    for event in client.watch(users=[GROUP]):
        if event.get('device') == 'interrupted':
            return os.kill(os.getpid(), signal.SIGINT)


def threads(client):
    with client.lead(GROUP, **LONG) as term:
        with raises(TimeoutError), client.lead(GROUP, device='b', timeout=0.2):
            pass
        alone(client)
        threading.Thread(target=interrupt, args=(client,)).start()
        with raises(KeyboardInterrupt), \
                client.lead(GROUP, device='interrupted', **LONG):
            pass
        alone(client)
    with raises(baton.TermEnded):
        term.check()
    with raises(TypeError), client.lead(GROUP, **LONG) as term:
        term.state = object()
    assert client.leader(GROUP)['holder'] is None


def forks(client):
    """A child uses the client, and leaves the block without closing for it."""
    with client.lead(GROUP, **LONG) as term:
        with warnings.catch_warnings():
            warnings.simplefilter('ignore')  # about our thread
            child = os.fork()
        if child:
            assert os.waitpid(child, 0)[1] == 0
        assert client.verify(GROUP, term.epoch)
    if not child:
        os._exit(0)


async def tasks():
    async def token():
        return os.environ['BATON_BACKEND_TOKEN']

    async def work(began):
        async with client.lead(GROUP, **LONG):
            began.set()
            await asyncio.Event().wait()

    async with baton.AsyncClient(token=token) as client:
        for kind in (asyncio.CancelledError, baton.TermEnded):
            began = asyncio.Event()
            task = asyncio.create_task(work(began))
            await began.wait()
            if kind is baton.TermEnded:
                await client.forget(GROUP)
            else:
                task.cancel()
            with raises(kind):
                await task
            assert (await client.leader(GROUP))['holder'] is None
        watches = [client.watch(users=[GROUP]) for _ in range(16)]
        for events in watches:
            assert (await events.__anext__())['type'] == 'reset'
    return watches  # the loop's end closes them in any order, and quietly


def exits(client):
    """Neither error of a partition's thread may reach the shared loop."""
    for kind, work in ((SystemExit, sys.exit),
                       (RuntimeError, lambda _: next(iter(())))):
        with raises(kind):
            client.lead_partitions(GROUP + '-parts', 2, work, **LONG)


def last_states(client: baton.Client) -> None:
    """Only an interrupted block leaves its state for the next run."""
    async def catches_cancellation() -> None:
        async with baton.AsyncClient() as own, own.lead(group, **LONG) as term:
            term.state = 'caught'
            asyncio.current_task().cancel()
            with raises(asyncio.CancelledError):
                await asyncio.Event().wait()

    def inherited() -> object:
        with client.lead(group, **LONG) as term:
            return term.state

    group = GROUP + '-states'
    for error, state in ((SystemExit(0), None), (SystemExit(1), 'last'),
                         (KeyboardInterrupt(), 'last')):
        with raises(type(error)), client.lead(group, **LONG) as term:
            term.state = 'last'
            raise error
        assert inherited() == state, error
    if sys.version_info >= (3, 11):
        asyncio.run(catches_cancellation())
        assert inherited() == 'caught'


async def abandons(tidied):
    """The loop's end cancels all tasks, in any order. Each work still gets to
    tidy up, and each session is closed."""
    async def work(_):
        try:
            began.release()
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0.01)
            tidied.append(True)

    async def lead(group):
        async with baton.AsyncClient() as client:
            async with client.lead(group, **LONG) as term:
                await work(term)

    async def share(group):
        async with baton.AsyncClient() as client:
            await client.lead_partitions(group, 2, work, **LONG)

    began = asyncio.Semaphore(0)
    tasks = [asyncio.create_task(one(group))
             for group in ABANDONED for one in (lead, share)]
    for _ in range(3 * len(ABANDONED)):
        await began.acquire()
    return tasks


def outlives_main():
    """Python shuts its pools of threads down when the main thread ends."""
    threading.main_thread().join()
    with baton.Client(token=lambda: os.environ['BATON_BACKEND_TOKEN']) as own:
        own.leader(GROUP)


logging.getLogger('baton').disabled = True
# A busy machine makes it warn of slow callbacks.
logging.getLogger('asyncio').setLevel(logging.ERROR)
signal.signal(signal.SIGINT, signal.default_int_handler)
with baton.Client() as shared:
    threads(shared)
    forks(shared)
    exits(shared)
    last_states(shared)
    ends = []
    asyncio.run(abandons(ends))
    assert len(ends) == 3 * len(ABANDONED), len(ends)
    for name in ABANDONED:
        assert not shared.leader(name)['epoch']
        assert not shared.leader(name, device='partition-0')['epoch']
asyncio.run(tasks())
threading.Thread(target=outlives_main).start()
