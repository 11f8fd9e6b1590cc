"""Measures one tenant's writes and elections while another runs into each of
its quotas, directly at the nodes and through the same relay.

    tests/bench/run.sh tenants [ROUNDS]

Prints the table of tests/bench/README.md. The cases take turns in short
rounds, so that a slow moment of the machine doesn't fall on one alone."""
import itertools
import multiprocessing
import os
import sys
import time
from multiprocessing.connection import Connection
from typing import Any, Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'cluster'))
import wire  # noqa: E402
from gateway import Gateway  # noqa: E402
from lab import Lab, path_of  # noqa: E402
from tenants import Client, ok  # noqa: E402

DEFAULTS = {'election_ms': 1000, 'heartbeat_ms': 100, 'map_mb': 1024,
            'reserve_mb': 16}
ROUND_S = 2.0
# The neighbour's attempts a second, on each of its two ways.
ATTEMPTS = 1000
TICK_S = 0.005
# Each refusal for a quota begins like this.
REFUSAL = 'The namespace'
NO_QUOTA = {'sessions': 'none', 'shared_bytes': 'none', 'watches': 'none',
            'writes_per_second': 'none'}
CASES: dict[str, dict[str, int]] = {
    'idle': {}, 'sessions': {'sessions': 10},
    'shared_bytes': {'shared_bytes': 4096}, 'watches': {'watches': 10},
    'writes_per_second': {'writes_per_second': 100}}
WORKS = ('write', 'election', 'write by the relay', 'election by the relay')


class Neighbour:
    """The tenant `big`. It doesn't wait for answers, and never gives up."""

    def __init__(self, node: Any, relay: Gateway, round_number: int) -> None:
        self.client = Client(node)
        self.page = relay.device('u%d' % round_number, claims={'ns': 'big'})
        self.page.grant()
        self.numbers = itertools.count(1)

    def command(self, op: str, fields: dict[str, Any]) -> None:
        self.client.sequence += 1
        self.client.stream.send(command={
            'lease': self.client.lease, 'sequence': self.client.sequence,
            'first_outstanding': max(1, self.client.sequence - 1000),
            op: fields})

    def attempt(self, case: str) -> None:
        n = next(self.numbers)
        if case == 'watches':
            self.client.stream.send(watch={'namespace': 'big', 'group': 'idle'})
        elif case == 'sessions':
            self.command('open_session', {'path': path_of('big/g/d'),
                                          'tab': str(n), 'secret': bytes(16)})
            self.page.send(open=self.page.open_of(2 + n % 32, 't%d' % n))
        elif case != 'idle':
            value = bytes(5000 if case == 'shared_bytes' else 10)
            self.command('put_key', {'group': path_of('big/g'), 'key': 'k',
                                     'value': value})
            self.page.send(want_answer=True, put={
                'key': 'k', 'value': value, 'id': n})

    def count_refusals(self) -> int:
        """Reads what has come, without decoding the node's answers."""
        refusals = 0
        sock = self.client.stream.frames.sock
        sock.setblocking(False)
        try:
            refusals += sock.recv(1 << 20).count(REFUSAL.encode())
        except BlockingIOError:
            pass
        sock.setblocking(True)
        try:
            while True:
                refusals += REFUSAL in self.page.next(0.0002).message
        except wire.Late:
            self.page.frames.clear()
        return refusals


def be_neighbour(neighbour: Neighbour, case: str, pipe: Connection) -> None:
    began, sent, refusals = time.monotonic(), 0, 0
    while not pipe.poll(TICK_S):
        while sent < (time.monotonic() - began) * ATTEMPTS:
            neighbour.attempt(case)
            sent += 1
        refusals += neighbour.count_refusals()
    pipe.send(refusals)


class Tenant:
    """The tenant `small`. Each work returns its seconds."""

    def __init__(self, node: Any, relay: Gateway) -> None:
        self.client = Client(node)
        self.numbers = itertools.count(1)
        self.holder = ok(self.client.open('small/g/d', 'first')).reply.id
        self.page = relay.device('u', claims={'ns': 'small'})
        self.tab = self.page.grant().tab

    def command(self, op: str, fields: dict[str, Any]) -> Any:
        return ok(self.client.command(
            op, fields, first_outstanding=self.client.sequence + 1))

    def write(self) -> float:
        return timed(lambda: self.command('put_key', {
            'group': path_of('small/g'), 'key': 'k', 'value': b'v'}))

    def elect(self) -> float:
        """The entry that closes the holder grants the baton."""
        old, self.holder = self.holder, ok(self.client.open(
            'small/g/d', str(next(self.numbers)))).reply.id
        return timed(lambda: self.command('close_session', {'session': old}))

    def write_by_relay(self) -> float:
        return timed(lambda: ok(self.page.answer(put={
            'key': 'k', 'value': b'v', 'id': next(self.numbers)})))

    def elect_by_relay(self) -> float:
        old, self.tab = self.tab, 3 - self.tab
        self.page.sessions.pop(self.tab, None)
        ok(self.page.answer(open=self.page.open_of(
            self.tab, 't%d' % next(self.numbers))))
        del self.page.sessions[old]

        def succeed() -> None:
            self.page.send(leave={'tab': old})
            self.page.wait('the grant', lambda got: got.grant is not None
                           and got.grant.tab == self.tab)
        self.page.heard.clear()
        return timed(succeed)


def timed(work: Callable[[], Any]) -> float:
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


def one_round(tenant: Tenant, neighbour: Neighbour, case: str,
              times: dict[str, list[float]]) -> int:
    """Returns how often the neighbour was refused."""
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context('fork').Process(
        target=be_neighbour, args=(neighbour, case, theirs), daemon=True)
    process.start()
    theirs.close()
    end = time.monotonic() + ROUND_S
    while time.monotonic() < end:
        for name, work in zip(WORKS, (
                tenant.write, tenant.elect, tenant.write_by_relay,
                tenant.elect_by_relay)):
            times[name].append(work())
    ours.send('stop')
    refusals: int = ours.recv()
    process.join()
    neighbour.client.stream.close()
    neighbour.page.close()
    return refusals


def p99(times: list[float]) -> float:
    return 1000 * sorted(times)[len(times) * 99 // 100]


def measure(lab: Lab, rounds: int) -> None:
    cluster = lab.cluster(**DEFAULTS)
    node = cluster.leader()
    relay = Gateway(lab, cluster, messages_per_second=10 ** 6,
                    user_messages_per_second=10 ** 6).start()
    tenant = Tenant(node, relay)
    times: dict[str, dict[str, list[float]]] = {
        case: {work: [] for work in WORKS} for case in CASES}
    refusals = dict.fromkeys(CASES, 0)

    def set_quota(quota: dict[str, Any]) -> None:
        lab.baton(cluster, 'quota', 'set', 'big',
                  *('%s=%s' % one for one in quota.items()))
    for number, case in enumerate(list(CASES) * rounds):
        set_quota(NO_QUOTA)
        neighbour = Neighbour(node, relay, number)
        set_quota({**NO_QUOTA, **CASES[case]})
        refusals[case] += one_round(tenant, neighbour, case, times[case])
    print('| the neighbour is at | its refusals a second | %s |'
          % ' | '.join(WORKS))
    print('| --- ' * (2 + len(WORKS)) + '|')
    for case in CASES:
        cells = ['%.2f ms (%.1f×)' % (p99(times[case][work]), p99(
            times[case][work]) / p99(times['idle'][work])) for work in WORKS]
        print('| %s | %s | %s |' % (
            case, format(round(refusals[case] / rounds / ROUND_S), ','),
            ' | '.join(cells)))
    print('samples of each:', min(len(one['write']) for one in times.values()))


def main() -> None:
    lab = Lab()
    try:
        measure(lab, int(sys.argv[1]) if len(sys.argv) > 1 else 10)
    finally:
        lab.end()


if __name__ == '__main__':
    main()
