"""The libraries of sdk/ connect although the first name server is silent, and
only the last address of their relay's name works."""
from __future__ import annotations

import concurrent.futures
import os
import socket
import struct
import sys
import threading

import alone
from lab import Lab, free_port

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path += [os.path.join(TESTS, name) for name in ('sdk', 'fault')]
import workers  # noqa: E402
from balancer import SILENCE, UNAVAILABLE, Balancer  # noqa: E402
from crew import Crew  # noqa: E402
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


def bad_addresses(crew: Crew, language: str) -> None:
    port = free_port()
    for host, says in ((STUCK, SILENCE), (REFUSING, UNAVAILABLE), (GOOD, None)):
        Balancer(crew.relay.address, says, (host, port))
    # With a full backlog, it is as silent as a machine that is off.
    with socket.create_server((OFF, port), backlog=0), \
            socket.create_connection((OFF, port)):
        worker = crew.hire(language, 'http://relays.test:%d' % port)
        worker.call('leader', worker.name)
        App(crew, worker, worker.name).goes_on()


def libraries_connect(lab: Lab) -> None:
    workers.build()
    alone.Hosts(lab, relays=ADDRESSES)
    crew = Crew(lab)
    with open('/etc/resolv.conf', 'w', encoding='ascii') as file:
        file.write('nameserver 127.0.0.2\nnameserver 127.0.0.3\n')
    threading.Thread(target=resolve_to_loopback, daemon=True,
                     args=(name_server('127.0.0.3'),)).start()
    with name_server('127.0.0.2'), \
            concurrent.futures.ThreadPoolExecutor(8) as pool:
        plays = {(play.__name__, language): pool.submit(play, crew, language)
                 for play in (slow_names, bad_addresses)
                 for language in workers.LANGUAGES}
    failed = {name: one.exception() for name, one in plays.items()
              if one.exception()}
    assert not failed, failed
    crew.judge()


if __name__ == '__main__':
    alone.run([libraries_connect])
