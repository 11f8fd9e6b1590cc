"""The libraries of sdk/, and @baton/client in Node.js, connect although the
first name server is silent, or only the last address of a name works."""
from __future__ import annotations

import concurrent.futures
import contextlib
import os
import socket
import struct
import sys
import threading
from typing import Any, Iterator

import alone
import ws
from gateway import SECRET
from lab import Lab, Process, free_port

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path += [os.path.join(TESTS, name) for name in ('sdk', 'fault')]
import workers  # noqa: E402
from balancer import SILENCE, UNAVAILABLE, Balancer  # noqa: E402
from crew import EXPIRY_S, Crew, until  # noqa: E402
from progress import App  # noqa: E402

# Resolvers keep this order, because all are equally near to 127.0.0.1.
ADDRESSES = OFF, STUCK, REFUSING, GOOD = ['127.0.0.%d' % n for n in range(4, 8)]
TYPE_A = 1


def name_server(address: str) -> socket.socket:
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind((address, 53))
    return server


def resolve_to_loopback(server: socket.socket) -> None:
    while True:
        query, client = server.recvfrom(512)
        question = query[12:query.index(0, 12) + 5]
        found = question[-3] == TYPE_A
        record = struct.pack('>HHHIH4B', 0xc00c, TYPE_A, 1, 0, 4, 127, 0, 0, 1)
        server.sendto(query[:2] + struct.pack('>5H', 0x8180, 1, found, 0, 0)
                      + question + record * found, client)


def slow_names(crew: Crew, language: str) -> None:
    """Each look-up takes 5 s, and yet the terms survive a change of relays."""
    ways = [Balancer(crew.relay.address) for _ in range(2)]
    worker = crew.hire(language, *(
        way.url.replace('127.0.0.1', 'relay-%d.test' % n)
        for n, way in enumerate(ways)))
    app = App(crew, worker, worker.name)
    ways[0].switch(SILENCE)
    app.goes_on()


@contextlib.contextmanager
def mostly_bad_name(crew: Crew) -> Iterator[str]:
    port = free_port()
    for host, says in ((STUCK, SILENCE), (REFUSING, UNAVAILABLE), (GOOD, None)):
        Balancer(crew.relay.address, says, (host, port))
    # With a full backlog, it is as silent as a machine that is off.
    with socket.create_server((OFF, port), backlog=0), \
            socket.create_connection((OFF, port)):
        yield 'relays.test:%d' % port


def bad_addresses(crew: Crew, language: str) -> None:
    with mostly_bad_name(crew) as name:
        worker = crew.hire(language, 'http://' + name)
        worker.call('leader', worker.name)
        App(crew, worker, worker.name).goes_on()


def online_page(crew: Crew, name: str) -> Process:
    user = 'page-%d' % next(crew.numbers)
    page = crew.lab.spawn(
        user, ['node', os.path.join(workers.HERE, 'page.mjs'),
               'ws://' + name, ws.token(SECRET, user)],
        os.path.join(crew.lab.folder, user + '.log'))
    until('it connects', lambda: 'state=online' in page.said(), EXPIRY_S)
    return page


def page_with_slow_names(crew: Crew) -> None:
    way = Balancer(crew.relay.address)
    page = online_page(crew, way.address.replace('127.0.0.1', 'one.test'))
    way.switch(None)
    until('it reconnects', lambda: page.said().count('state=online') > 1,
          EXPIRY_S)


def page_with_bad_addresses(crew: Crew) -> None:
    with mostly_bad_name(crew) as name:
        online_page(crew, name)


def libraries_connect(lab: Lab) -> None:
    workers.build()
    alone.Hosts(lab, relays=ADDRESSES)
    crew = Crew(lab)
    with open('/etc/resolv.conf', 'w', encoding='ascii') as file:
        file.write('nameserver 127.0.0.2\nnameserver 127.0.0.3\n')
    threading.Thread(target=resolve_to_loopback, daemon=True,
                     args=(name_server('127.0.0.3'),)).start()
    chosen: list[tuple[Any, ...]] = [
        (play, language) for play in (slow_names, bad_addresses)
        for language in workers.LANGUAGES]
    chosen += [(page_with_slow_names,), (page_with_bad_addresses,)]
    with name_server('127.0.0.2'), \
            concurrent.futures.ThreadPoolExecutor(len(chosen)) as pool:
        plays = {(play.__name__, *how): pool.submit(play, crew, *how)
                 for play, *how in chosen}
    failed = {name: one.exception() for name, one in plays.items()
              if one.exception()}
    assert not failed, failed
    crew.judge()


if __name__ == '__main__':
    alone.run([libraries_connect])
