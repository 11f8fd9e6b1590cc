"""Concurrent reads share requests, and no call notices that. sdk_python_test.py
runs these rules against a relay, those for threads also under gevent."""
from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import http.client
import http.server
import json
import logging
import os
import sys
import threading
import unittest
import warnings
from typing import Any, Awaitable, Callable, Iterable, TypeVar
from unittest import mock
from urllib.parse import urlsplit

import baton
from baton._route import Route

T = TypeVar('T')

CALLERS = 64
PATIENCE = 60
TOKEN = os.environ['BATON_BACKEND_TOKEN']


class Forwarding(http.server.BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'
    server: Proxy

    def do_POST(self) -> None:
        asked = self.rfile.read(int(self.headers['Content-Length']))
        with contextlib.closing(http.client.HTTPConnection(
                urlsplit(os.environ['BATON_RELAYS']).netloc)) as relay:
            relay.request('POST', self.path, asked,
                          {'Authorization': self.headers['Authorization']})
            answer = relay.getresponse()
            code, body = answer.status, answer.read()
        self.server.requests.append(request := json.loads(asked))
        if 'users' in request and self.server.faults:
            fault = self.server.faults.pop()
            self.server.affected = request['users']
            code = fault() or code
        self.send_response(code)
        self.send_header('Content-Length', str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


class Proxy(http.server.ThreadingHTTPServer):
    """A fault runs before the delivery of one list's answer, and may return
    another HTTP status for it."""
    request_queue_size = 2 * CALLERS

    def __init__(self) -> None:
        super().__init__(('127.0.0.1', 0), Forwarding)
        self.url = f'http://127.0.0.1:{self.server_port}'
        self.requests: list[dict[str, Any]] = []
        self.faults: list[Callable[[], int | None]] = []
        self.affected: list[str] = []  # by the latest fault
        self.holds, self.resume = threading.Event(), threading.Event()
        self.process = os.getpid()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def get_request(self) -> tuple[Any, Any]:
        # Under gevent, this thread survives a fork. The child's copy must not
        # take a connection that the parent is about to accept.
        if os.getpid() != self.process:
            threading.Event().wait()
        return super().get_request()

    def hold(self) -> None:
        self.holds.set()
        self.resume.wait()

    def has_listed(self, user: str) -> bool:
        return any(user in one.get('users', ()) for one in self.requests)

    def handle_error(self, *_: object) -> None:
        pass  # a caller has hung up


class Case(unittest.TestCase):
    def setUp(self) -> None:
        # On a busy machine, timeouts would add to the counted requests.
        self.patience = mock.patch.object(Route, 'patience',
                                          lambda *_: PATIENCE)
        self.patience.start()
        self.addCleanup(self.patience.stop)
        self.users = [f'{self.id()}-{n}' for n in range(CALLERS)]
        self.proxy, self.direct = Proxy(), baton.Client()
        self.addCleanup(self.direct.close)
        self.addCleanup(self.proxy.server_close)
        self.addCleanup(self.proxy.shutdown)
        self.addCleanup(self.proxy.resume.set)

    def lead(self, user: str, role: str | None = None) -> int:
        lock = self.direct.lock(user, ttl=240, role=role)
        self.addCleanup(lock.release)
        return lock.acquire().epoch


def together(calls: Iterable[Awaitable[T]]) -> asyncio.Future[list[Any]]:
    return asyncio.gather(*calls, return_exceptions=True)


class Tasks(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)  # it is far slower
        self.client = baton.AsyncClient(self.proxy.url, timeout=PATIENCE)
        self.addAsyncCleanup(self.client.aclose)

    async def hold_a_list(self) -> list[asyncio.Task[baton.Leader]]:
        self.proxy.faults.append(self.proxy.hold)
        calls = [asyncio.create_task(self.client.leader(user))
                 for user in self.users]
        self.assertTrue(
            await asyncio.to_thread(self.proxy.holds.wait, PATIENCE))
        return calls

    def assert_answered(self, leaders: list[Any], users: list[str]) -> None:
        self.assertEqual([one['user'] if isinstance(one, dict) else one
                          for one in leaders], users)

    async def test_a_lone_call_has_the_single_form(self) -> None:
        await self.client.leader('alice')
        await self.client.verify('alice', 0)
        self.assertEqual(self.proxy.requests,
                         [{'user': 'alice'}, {'user': 'alice', 'epoch': 0}])

    async def test_many_calls_make_few_requests(self) -> None:
        users, epoch = self.users * 20, self.lead(self.users[7])
        leaders = await together(map(self.client.leader, users))
        self.assert_answered(leaders, users)
        self.assertEqual([one['epoch'] for one in leaders],
                         [epoch * (user == self.users[7]) for user in users])
        self.assertIsNot(leaders[7]['holder'], leaders[7 + CALLERS]['holder'])
        self.assertEqual(await together(self.client.verify(users[7], epoch)
                                        for _ in users), [True] * len(users))
        self.assertLess(len(self.proxy.requests), 16)

    async def test_each_call_keeps_its_options(self) -> None:
        async def read(options: dict[str, Any]) -> object:
            leader = await self.client.leader(user, **options)
            return leader['epoch'], leader['holder'], sorted(leader)

        user = self.users[0]
        self.lead(user)
        self.lead(user, role='sync')
        kinds: list[dict[str, Any]] = [
            {}, {'role': 'sync'}, {'consistency': 'stale'}, {'value': True},
            {'device': 'phone'}, {'slot': 0}, {'partition': 0}]
        alone = [await read(options) for options in kinds]
        self.assertEqual(await together(map(read, kinds * 4)), alone * 4)

    async def test_a_read_joins_no_earlier_request(self) -> None:
        older = await self.hold_a_list()
        epoch = self.lead(self.users[7])
        later = await together(map(self.client.leader, self.users))
        self.assertEqual(later[7]['epoch'], epoch)
        self.proxy.resume.set()
        self.assert_answered(await together(older), self.users)

    async def test_a_bad_name_fails_alone(self) -> None:
        (alone,) = await together([self.client.leader('a/b')])
        *leaders, error = await together(
            map(self.client.leader, [*self.users, 'a/b']))
        self.assertTrue(self.proxy.has_listed('a/b'))
        self.assertEqual(repr(error), repr(alone))
        self.assert_answered(leaders, self.users)

    async def test_a_lost_list_is_repeated(self) -> None:
        self.proxy.faults.append(lambda: 502)
        self.assert_answered(
            await together(map(self.client.leader, self.users)), self.users)
        self.assertFalse(self.proxy.faults)

    async def test_a_silent_list_is_repeated(self) -> None:
        self.patience.stop()
        self.proxy.faults.append(self.proxy.hold)
        users = self.users[:4]
        self.assert_answered(await together(map(self.client.leader, users)),
                             users)

    async def test_cancelled_calls_leave(self) -> None:
        *cancelled, last = await self.hold_a_list()
        for call in cancelled:
            call.cancel()
        await asyncio.wait(cancelled)
        self.proxy.resume.set()
        self.assert_answered([await last], self.users[-1:])

    async def test_tenants_share_no_request(self) -> None:
        async def read(token: str) -> int:
            tenant.set(token)
            return (await client.leader(self.users[0]))['epoch']

        tenant: contextvars.ContextVar[str] = contextvars.ContextVar('tenant')
        epoch, tokens = self.lead(self.users[0]), [
            TOKEN, os.environ['OTHER_TOKEN']]
        async with baton.AsyncClient(self.proxy.url, tenant.get) as client:
            self.assertEqual(await together(map(read, tokens * 32)),
                             [epoch, 0] * 32)
        self.assertTrue(self.proxy.has_listed(self.users[0]))

    async def test_a_false_claim_is_recorded(self) -> None:
        user = self.users[-1]
        epoch = self.lead(user)
        with contextlib.closing(self.direct.watch(users=[user])) as events:
            next(one for one in events if one['type'] == 'synced')
            valid = await together(self.client.verify(user, claimed)
                                   for claimed in (epoch, epoch, epoch + 1, 0))
            self.assertEqual(valid, [True, True, False, False])
            self.assertTrue(self.proxy.has_listed(user))
            claim = next(one for one in events if one['type'] == 'false_claim')
        self.assertEqual(claim['epoch'], epoch + 1)


class Threads(Case):
    def setUp(self) -> None:
        super().setUp()
        self.client = baton.Client(self.proxy.url, timeout=PATIENCE)
        self.addCleanup(self.client.close)
        self.pool = concurrent.futures.ThreadPoolExecutor(CALLERS)
        self.addCleanup(self.pool.shutdown)

    def read_together(self) -> list[concurrent.futures.Future[baton.Leader]]:
        def read(user: str) -> baton.Leader:
            start.wait(PATIENCE)
            return self.client.leader(user)

        start = threading.Barrier(CALLERS)
        return [self.pool.submit(read, user) for user in self.users]

    def hold_a_list(self) -> list[concurrent.futures.Future[baton.Leader]]:
        """The scheduler decides which calls share a request. Returns once all
        other calls have their answers."""
        self.proxy.faults.append(self.proxy.hold)
        for _ in range(100):
            calls = self.read_together()
            while waiting := concurrent.futures.wait(calls, 0.02).not_done:
                if (self.proxy.holds.is_set()
                        and len(waiting) == len(self.proxy.affected)):
                    return calls
        self.fail('no calls have shared a request')

    def test_each_thread_gets_its_answer(self) -> None:
        epoch, calls = self.lead(self.users[7]), self.hold_a_list()
        self.proxy.resume.set()
        self.assertEqual([call.result()['user'] for call in calls], self.users)
        self.assertEqual(calls[7].result()['epoch'], epoch)

    def test_close_cancels_the_calls(self) -> None:
        calls = self.hold_a_list()
        self.client.close()
        self.assertIn(concurrent.futures.CancelledError,
                      [type(call.exception()) for call in calls])

    def test_a_child_joins_no_list_of_its_parent(self) -> None:
        calls = self.hold_a_list()
        with warnings.catch_warnings():
            warnings.simplefilter('ignore')  # about our threads
            child = os.fork()
        if not child:
            try:
                os._exit(self.client.leader('child')['user'] != 'child')
            finally:
                os._exit(2)
        self.assertEqual(os.waitpid(child, 0)[1], 0)
        self.proxy.resume.set()
        self.assertEqual([call.result()['user'] for call in calls], self.users)


if __name__ == '__main__':
    logging.getLogger('baton').disabled = True
    # A busy machine makes it warn of slow callbacks.
    logging.getLogger('asyncio').setLevel(logging.ERROR)
    unittest.main(argv=[sys.argv[0], '-v', *sys.argv[1:]])
