"""The loads of `./dev bench servers` in Python: sdk/python, a bare HTTPS
request, and redis-py. sides.py writes the plan, and sets the variables of the
environment.

    library_load.py asyncio|threads leader|verify|bare|get PLAN
    library_load.py asyncio hold PLAN"""
import asyncio
import http.client
import itertools
import json
import os
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Awaitable, Callable
from urllib.parse import urlsplit

import baton

Fields = dict[str, Any]
# A read asks about one user, and returns whether the answer was right.
Read = Callable[[Fields], bool]
AsyncRead = Callable[[Fields], Awaitable[bool]]


def names(leader: Any, known: Fields) -> bool:
    return (leader['epoch'] == known['epoch']
            and leader['holder']['device'] == known['device'])


def judges(valid: bool, known: Fields) -> bool:
    return valid == (known['claimed'] == known['epoch'])


def bare_headers() -> dict[str, str]:
    return {'Authorization': 'Bearer ' + os.environ['BATON_BACKEND_TOKEN'],
            'Content-Type': 'application/json'}


def valkey_options(plan: Fields) -> Fields:
    valkey = plan['valkey']
    return {'host': valkey['host'], 'port': valkey['port'], 'ssl': True,
            'ssl_certfile': valkey['certificate'],
            'ssl_keyfile': valkey['certificate']}


def keys_of(plan: Fields) -> dict[str, str]:
    return {known['user']: known['device'] for known in plan['leaders']}


class Stopwatch:
    def __init__(self) -> None:
        self.start()

    def start(self) -> None:
        self.began, self.cpu = time.monotonic(), time.process_time()

    def elapsed(self) -> float:
        return time.monotonic() - self.began

    def figures(self, calls: int) -> Fields:
        return {'total': calls, 'per_second': calls / self.elapsed(),
                'caller_cpu_us': 1e6 * (time.process_time() - self.cpu) / calls}


# --- threads -----------------------------------------------------------------

def blocking_read(work: str, plan: Fields) -> Read:
    if work == 'get':
        import redis  # type: ignore[import]
        store = redis.Redis(**valkey_options(plan))
        store.mset(keys_of(plan))
        return lambda known: (store.get(known['user'])
                              == known['device'].encode())
    if work == 'bare':
        connection = http.client.HTTPSConnection(
            urlsplit(os.environ['BATON_RELAYS']).netloc)
        headers = bare_headers()

        def bare(known: Fields) -> bool:
            connection.request('POST', '/v1/leader', json.dumps(
                {'user': known['user']}).encode(), headers)
            return names(json.load(connection.getresponse()), known)
        return bare
    client = baton.Client()
    return {
        'leader': lambda known: names(client.leader(known['user']), known),
        'verify': lambda known: judges(
            client.verify(known['user'], known['claimed']), known)}[work]


def call_in_threads(read: Read, plan: Fields, seconds: float) -> Fields:
    """Each caller makes at least one call."""
    watch = Stopwatch()
    ready = threading.Barrier(plan['callers'], watch.start)
    users = itertools.cycle(plan['leaders'])

    def caller(_: int) -> int:
        ready.wait()
        calls = 0
        while calls == 0 or watch.elapsed() < seconds:
            known = next(users)
            assert read(known), 'a wrong answer about ' + known['user']
            calls += 1
        return calls
    with ThreadPoolExecutor(plan['callers']) as pool:
        return watch.figures(sum(pool.map(caller, range(plan['callers']))))


def with_threads(work: str, plan: Fields) -> Fields:
    read = blocking_read(work, plan)
    call_in_threads(read, plan, plan['warm_s'])
    return call_in_threads(read, plan, plan['seconds'])


# --- asyncio -----------------------------------------------------------------

async def bare_on_streams() -> AsyncRead:
    """The standard library has no HTTP client for asyncio."""
    relay = urlsplit(os.environ['BATON_RELAYS'])
    reader, writer = await asyncio.open_connection(relay.hostname, relay.port,
                                                   ssl=True)
    head = b'POST /v1/leader HTTP/1.1\r\n' + ''.join(
        '%s: %s\r\n' % header
        for header in dict(bare_headers(), Host=relay.netloc).items()).encode()

    async def bare(known: Fields) -> bool:
        body = json.dumps({'user': known['user']}).encode()
        writer.write(b'%sContent-Length: %d\r\n\r\n%s'
                     % (head, len(body), body))
        length, = re.findall(rb'(?i)content-length: (\d+)',
                             await reader.readuntil(b'\r\n\r\n'))
        return names(json.loads(await reader.readexactly(int(length))), known)
    return bare


async def async_read(work: str, plan: Fields) -> AsyncRead:
    if work == 'get':
        import redis.asyncio  # type: ignore[import]
        store = redis.asyncio.Redis(**valkey_options(plan))
        await store.mset(keys_of(plan))

        async def get(known: Fields) -> bool:
            return await store.get(known['user']) == known['device'].encode()
        return get
    if work == 'bare':
        return await bare_on_streams()
    client = baton.AsyncClient()

    async def leader(known: Fields) -> bool:
        return names(await client.leader(known['user']), known)

    async def verify(known: Fields) -> bool:
        return judges(await client.verify(known['user'], known['claimed']),
                      known)
    return {'leader': leader, 'verify': verify}[work]


async def call_in_tasks(read: AsyncRead, plan: Fields,
                        seconds: float) -> Fields:
    """Each caller makes at least one call."""
    watch = Stopwatch()
    users = itertools.cycle(plan['leaders'])

    async def caller() -> int:
        calls = 0
        while calls == 0 or watch.elapsed() < seconds:
            known = next(users)
            assert await read(known), 'a wrong answer about ' + known['user']
            calls += 1
        return calls
    return watch.figures(sum(await asyncio.gather(
        *(caller() for _ in range(plan['callers'])))))


def lasts(term: Any) -> bool:
    if isinstance(term, BaseException):
        return False
    try:
        term.check()
    except baton.TermEnded:
        return False
    return True


async def hold(count: int) -> Fields:
    """Says `held` when each lock is taken or has failed. Counts the locks when
    the input ends."""
    client = baton.AsyncClient()
    locks = [client.lock('lock%d-%d' % (os.getpid(), at))
             for at in range(count)]
    terms = await asyncio.gather(*(lock.acquire() for lock in locks),
                                 return_exceptions=True)
    print('held', flush=True)
    await asyncio.to_thread(sys.stdin.read)
    return {'kept': sum(map(lasts, terms))}


async def with_asyncio(work: str, plan: Fields) -> Fields:
    if work == 'hold':
        return await hold(plan['locks'])
    read = await async_read(work, plan)
    await call_in_tasks(read, plan, plan['warm_s'])
    return await call_in_tasks(read, plan, plan['seconds'])


def main(way: str, work: str, path: str) -> None:
    with open(path, encoding='utf-8') as file:
        plan = json.load(file)
    print(json.dumps(with_threads(work, plan) if way == 'threads'
                     else asyncio.run(with_asyncio(work, plan))), flush=True)


if __name__ == '__main__':
    main(*sys.argv[1:])
