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


logging.getLogger('baton').disabled = True
signal.signal(signal.SIGINT, signal.default_int_handler)
with baton.Client() as shared:
    threads(shared)
    forks(shared)
asyncio.run(tasks())
