"""Takes the orders of workers.py with the library for Python.

    worker.py threads|asyncio"""
import asyncio
import concurrent.futures
import contextlib
import datetime
import json
import logging
import os
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), '../../sdk/python'))
import baton  # noqa: E402

NAME = os.environ['WORKER']
CANCELLED = (asyncio.CancelledError, concurrent.futures.CancelledError)
ends, terms, electors = {}, {}, {}


def now_us():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000


def note(what, order, **fields):
    os.write(1, json.dumps(
        dict(fields, what=what, n=order['n'], at_us=now_us(), page=NAME,
             device=NAME, pid=os.getpid()),
        default=lambda raw: {'hex': raw.hex()}).encode() + b'\n')


class Reports(logging.Handler):
    def emit(self, record):
        note('report', {'n': 0}, message=record.getMessage())


def read_token():
    with open(os.environ['TOKEN_FILE'], encoding='ascii') as file:
        return file.read()


def token():
    text = read_token()
    return threading.Event().wait() if text == 'hang' else text


def token_async():
    text = read_token()
    return asyncio.Event().wait() if text == 'hang' else text


def new(kind):
    function = token if kind is baton.Client else token_async
    return kind(token=function if 'TOKEN_FILE' in os.environ else None,
                **{'timeout': 3} if 'IMPATIENT' in os.environ else {})


def read(line):
    order = json.loads(line, object_hook=lambda one: (
        bytes.fromhex(one['hex']) if 'hex' in one
        else baton.Room(one['room']) if 'room' in one else one))
    order['options'] = dict(
        (name[:-3], value / 1000) if name.endswith('_ms') else (name, value)
        for name, value in order.get('options', {}).items())
    if order['do'] in ('lead', 'once') and 'wait' in order['options']:
        order['options']['timeout'] = order['options'].pop('wait')
    if 'date' in order:
        order['options']['key'] = datetime.date.fromisoformat(order['date'])
    if 'job' in order:
        order['group'] = order['job']
    return order


@contextlib.contextmanager
def result(order):
    found = {}
    try:
        yield found
    except baton.HeldError:
        found['error'] = {'status': 'held'}
    except baton.BatonError as error:
        found['error'] = vars(error)
    except baton.TermEnded as error:
        found['error'] = {'status': error.reason, 'why': error.why}
    except CANCELLED:
        found['error'] = {'status': 'cancelled'}
    except Exception as error:
        found['error'] = {'status': 'other', 'message': repr(error)}
    note('result', order, **found)


def plain(order):
    """Takes the orders that don't wait."""
    if order['do'] == 'end':
        ends[order['of']](order.get('state'))
        return None
    if order['do'] == 'leading':
        return electors[order['of']].is_leader
    if order['do'] == 'sign':
        return baton.sign_token(order['secret'], order['user'],
                                namespace='acme', permissions=['baton:backend'])
    return baton.check_webhook(order['secret'], order['header'],
                               order['body'].encode())


def use_term(client, order):
    """With asyncio, it returns an awaitable."""
    term = terms[order['of'], order.get('partition', 0)]
    if order['name'] == 'right':
        return (term.right() if isinstance(term, baton.Term)
                else asyncio.sleep(0, term.right()))
    if order['name'] == 'verify':
        return term.verify()
    if order['name'] == 'set_state':
        return client.set_state(order['group'], order['key'], order['value'],
                                term=term)
    return getattr(term, order['name'])(order.get('value'))


def observed(order, leader):
    note('observed', order, epoch=leader['epoch'], value=leader.get('value'))


def outcome(run):
    return {'ran': bool(run), 'status': run.status, 'key': run.key}


def new_elector(client, order, work, stopped):
    def end(state):
        if state is not None and elector.term:
            elector.term.state = state
        stopped.set()

    elector = electors[order['n']] = client.elector(
        order['group'], on_elected=lambda term: work(order, term),
        on_lost=lambda reason: note('lost', order, reason=reason),
        **order['options'])
    ends[order['n']] = end
    return elector


class Work:
    """Records a term. `ended` is an event of threading or of asyncio."""

    def __init__(self, order, term, ended):
        self.order, self.term, self.ended = order, term, ended
        self.names = {'term': '%d-%d' % (order['n'], term.epoch),
                      'scope': 'job/%s/%d' % (order['group'], term.slot),
                      'epoch': term.epoch}
        self.last = now_us() + order.get('hold_ms', 1e12) * 1000

    def __enter__(self):
        if self.order['do'] != 'elect':
            ends[self.order['n']] = self.end
        terms[self.order['n'], 0] = term = self.term
        inherited, term.state = term.state, self.order.get('state', term.state)
        note('begins', self.order, **self.names, slot=term.slot,
             state=inherited, **{'key': term.key, 'attempt': term.attempt}
             if self.order['do'] == 'once' else {})
        return self

    def __exit__(self, *_):
        note('right_ends', self.order, **self.names)

    def end(self, state):
        self.term.state = self.term.state if state is None else state
        self.ended.set()

    def pause(self):
        return min(self.order['options']['ttl'] / 40,
                   (self.last - now_us()) / 1e6)

    def goes_on(self):
        until_us = now_us() + int(self.term.right() * 1e6)
        note('right', self.order, **self.names, from_us=now_us(),
             until_us=until_us, by='right()')
        return not self.ended.is_set() and now_us() < self.last


@contextlib.contextmanager
def serving(order, term):
    """Yields the pauses of the work on a partition."""
    def pauses():
        while not order.get('returns'):
            until_us = now_us() + int(term.right() * 1e6)
            note('right', order, **names, from_us=now_us(), until_us=until_us,
                 by='right()')
            yield order['options']['ttl'] / 4

    names = {'term': '%d-%d-%d' % (order['n'], term.partition, now_us()),
             'scope': 'part/%s/%d' % (order['group'], term.partition),
             'epoch': term.epoch}
    terms[order['n'], term.partition] = term
    inherited = term.state
    term.state = order.get('state', [NAME, term.partition, term.epoch])
    note('takes', order, **names, partition=term.partition, state=inherited)
    try:
        assert not order.get('fails'), 'the work fails'
        if term.partition == 0 and order.get('failures'):
            order['failures'] -= 1
            raise RuntimeError('the work fails')
        yield pauses()
    finally:
        note('right_ends', order, **names)


def share(order):
    def work(term):
        with serving(order, term) as pauses:
            try:
                for pause in pauses:
                    term.sleep(pause)
            finally:
                time.sleep(order.get('stop_ms', 0) / 1000)

    with new(baton.Client) as client, contextlib.suppress(*CANCELLED):
        ends[order['n']] = lambda _: client.close()
        client.lead_partitions(order['group'], order['count'], work,
                               **order['options'])


async def share_async(client, order):
    async def work(term):
        with serving(order, term) as pauses:
            try:
                for pause in pauses:
                    await asyncio.sleep(pause)
            finally:
                await asyncio.sleep(order.get('stop_ms', 0) / 1000)

    task = asyncio.current_task()
    ends[order['n']] = lambda _: task.cancel()
    with contextlib.suppress(*CANCELLED):
        await client.lead_partitions(order['group'], order['count'], work,
                                     **order['options'])


def survives(order):
    return contextlib.suppress(*[baton.TermEnded] * ('hold_ms' in order))


def blocks(order, term):
    """Work that neither yields nor looks at its term."""
    with Work(order, term, threading.Event()):
        time.sleep(order['block_ms'] / 1000)
    if order.get('exits'):
        sys.exit(order['exits'])
    assert not order.get('fails'), 'the work fails'


def hold(order, term):
    def wake():
        with contextlib.suppress(baton.TermEnded):
            term.sleep()
        work.ended.set()

    if 'block_ms' in order:
        return blocks(order, term)
    with Work(order, term, threading.Event()) as work:
        if order.get('nested'):
            order['client'].lock(order['group']).acquire()
        threading.Thread(target=wake, daemon=True).start()
        try:
            while work.goes_on():
                work.ended.wait(work.pause())
            term.check()
        except baton.TermEnded:
            time.sleep(order.get('stop_ms', 0) / 1000)
            if not order.get('quits'):
                raise
        assert not order.get('fails'), 'the work fails'


def lock(client, order):
    order['client'] = client
    handle = client.lock(order['group'], **order['options'])
    if not order.get('handle'):
        with handle as term:
            return hold(order, term)
    term = handle.acquire()
    try:
        hold(order, term)
    finally:
        handle.release()


def lead(client, order):
    ends[order['n']] = lambda _: client.close()
    if order.get('safe'):
        return lock(client, order)
    while True:
        with survives(order), \
                client.lead(order['group'], **order['options']) as term:
            hold(order, term)
        if 'hold_ms' not in order:
            return


def once(client, order):
    ends[order['n']] = lambda _: client.close()
    if order.get('safe'):
        @client.once(order['job'], **order['options'])
        def job(run):
            hold(order, run)
            return True
        return {'ran': bool(job())}
    with client.once(order['job'], **order['options']) as run:
        if run:
            hold(order, run)
    return outcome(run)


def obey(client, order):
    with result(order) as found:
        if order['do'] == 'lead':
            lead(client, order)
        elif order['do'] == 'share':
            share(order)
        elif order['do'] == 'once':
            found['value'] = once(client, order)
        elif order['do'] == 'elect':
            with new_elector(client, order, hold, stopped := threading.Event()):
                stopped.wait()
        elif order['do'] == 'term':
            found['value'] = use_term(client, order)
        elif order['do'] == 'observe':
            for leader in client.observe(order['group'], **order['options']):
                observed(order, leader)
        elif order['do'] == 'copy':
            old = client.get_state(order['group'], order['key'])
            client.set_state(order['group'], order['to'], old['value'])
        elif order['do'] == 'keys':
            found['value'] = [
                one['key'] for one in client.list_state(order['group'])]
        elif order['do'] == 'watch':
            for event in client.watch(**order['options']):
                note('event', order, event=event)
        elif order['do'] == 'call':
            found['value'] = getattr(client, order['name'])(
                *order['args'], **order['options'])
        else:
            found['value'] = plain(order)


async def hold_async(order, term):
    """Never calls check(), so only the cancellation can end its work."""
    if 'block_ms' in order:
        return blocks(order, term)
    with Work(order, term, asyncio.Event()) as work:
        if order.get('nested'):
            await order['client'].lock(order['group']).acquire()
        try:
            while work.goes_on():
                with contextlib.suppress(asyncio.TimeoutError):
                    await asyncio.wait_for(work.ended.wait(), work.pause())
        except asyncio.CancelledError:
            await asyncio.sleep(order.get('stop_ms', 0) / 1000)
            if not order.get('quits'):
                raise
        assert not order.get('fails'), 'the work fails'


async def lock_async(client, order):
    order['client'] = client
    handle = client.lock(order['group'], **order['options'])
    if not order.get('handle'):
        async with handle as term:
            return await hold_async(order, term)
    term = await handle.acquire()
    try:
        # A handle cancels no task by itself.
        work = asyncio.create_task(hold_async(order, term))
        while term.right() and not work.done():
            await asyncio.wait([work], timeout=0.1)
        work.cancel()
        await work
    finally:
        await handle.release()


async def lead_async(client, order):
    task = asyncio.current_task()
    ends[order['n']] = lambda _: task.cancel()
    if order.get('safe'):
        return await lock_async(client, order)
    while True:
        with survives(order):
            async with client.lead(order['group'], **order['options']) as term:
                await hold_async(order, term)
        if 'hold_ms' not in order:
            return


async def once_async(client, order):
    task = asyncio.current_task()
    ends[order['n']] = lambda _: task.cancel()
    if order.get('safe'):
        @client.once(order['job'], **order['options'])
        async def job(run):
            await hold_async(order, run)
            return True
        return {'ran': bool(await job())}
    async with client.once(order['job'], **order['options']) as run:
        if run:
            await hold_async(order, run)
    return outcome(run)


async def obey_async(client, order):
    with result(order) as found:
        if order['do'] == 'lead':
            await lead_async(client, order)
        elif order['do'] == 'share':
            await share_async(client, order)
        elif order['do'] == 'once':
            found['value'] = await once_async(client, order)
        elif order['do'] == 'elect':
            stopped = asyncio.Event()
            async with new_elector(client, order, hold_async, stopped):
                await stopped.wait()
        elif order['do'] == 'term':
            found['value'] = await use_term(client, order)
        elif order['do'] == 'observe':
            async for leader in client.observe(order['group'],
                                               **order['options']):
                observed(order, leader)
        elif order['do'] == 'copy':
            old = await client.get_state(order['group'], order['key'])
            await client.set_state(order['group'], order['to'], old['value'])
        elif order['do'] == 'keys':
            found['value'] = [
                one['key'] for one in await client.list_state(order['group'])]
        elif order['do'] == 'watch':
            async for event in client.watch(**order['options']):
                note('event', order, event=event)
        elif order['do'] == 'call':
            if 'cancel_ms' in order:
                asyncio.get_running_loop().call_later(
                    order['cancel_ms'] / 1000, asyncio.current_task().cancel)
            found['value'] = await getattr(client, order['name'])(
                *order['args'], **order['options'])
        else:
            found['value'] = plain(order)


async def serve_async():
    client, tasks = new(baton.AsyncClient), []
    while line := await asyncio.to_thread(sys.stdin.readline):
        tasks.append(asyncio.create_task(obey_async(client, read(line))))


def serve():
    client = new(baton.Client)
    for line in sys.stdin:
        threading.Thread(target=obey, args=(client, read(line)),
                         daemon=True).start()


if 'REPORTS' in os.environ:
    logging.getLogger('baton').setLevel(logging.DEBUG)
    logging.getLogger('baton').addHandler(Reports())
if sys.argv[1] == 'asyncio':
    asyncio.run(serve_async())
else:
    serve()
