"""Measures one room of 1,000 users over two relays, and the same with two
Socket.IO servers and their Redis adapter.

    tests/bench/run.sh rooms

Prints the table of tests/bench/README.md, and fails if a target is missed. Both
rooms are measured in turns; each figure is the median of the rounds."""
import statistics
import sys
import time
from typing import Any

# relay.py puts tests/cluster on the path.
from relay import (Groups, Relays, Rival, counted, cpu_seconds, line,
                   machine)
from lab import Lab
from relay_pair import redis

MEMBERS = 1000
SENDERS = 10
ROUNDS = 3
SECONDS = 3
P99_US_MAX = 100_000
GAIN_MIN = 2
COLUMNS = ['servers', 'all have joined', 'one sender: p50', 'p99',
           'deliveries a second', '%d senders: p50' % SENDERS, 'p99',
           'deliveries a second', 'CPU for one']


class SocketIo:
    """Two servers of rivals.mjs that share a Redis."""

    def __init__(self, lab: Lab) -> None:
        url = redis(lab).rsplit('/', 1)[0]
        servers = [Rival(lab, 'socket.io', redis=url) for _ in range(2)]
        self.pids = [server.process.pid for server in servers]
        self.address = ','.join(server.address for server in servers)
        self.scheme = ''
        self.more: list[str] = []
        self.servers = servers

    def end(self) -> None:
        """Before Redis ends, which they would report."""
        for server in self.servers:
            server.process.kill()


class Room:
    """The members at some servers, and their results by senders."""

    def __init__(self, lab: Lab, kind: str, servers: Any) -> None:
        began = time.monotonic()
        self.load = Groups(lab, kind, servers, MEMBERS, MEMBERS)
        self.joined_s = time.monotonic() - began
        self.pids = servers.pids
        self.runs: dict[int, list[dict[str, float]]] = {1: [], SENDERS: []}

    def measure(self) -> None:
        for senders, runs in self.runs.items():
            before = cpu_seconds(self.pids)
            found = self.load.talk(senders, SECONDS)
            assert found['lost'] == 0, found
            found['cpu_us'] = (1e6 * (cpu_seconds(self.pids) - before)
                               / found['deliveries'])
            runs.append(found)

    def median(self, senders: int, name: str) -> float:
        return statistics.median(run[name] for run in self.runs[senders])

    def cells(self) -> list[str]:
        cells = ['%.1f s' % self.joined_s]
        for senders in self.runs:
            cells += ['%.1f ms' % (self.median(senders, name) / 1e3)
                      for name in ('p50_us', 'p99_us')]
            cells.append(counted(self.median(senders, 'per_second')))
        return cells + ['%.1f us' % self.median(SENDERS, 'cpu_us')]


def measure(lab: Lab) -> bool:
    about = machine()
    relays = Relays(lab, 2)
    baton = Room(lab, 'room', relays)
    frames = sum(relay.metric('frames_out_total') for relay in relays.relays)
    servers = SocketIo(lab)
    rival = Room(lab, 'socket.io', servers)
    for _ in range(ROUNDS):
        baton.measure()
        rival.measure()
    baton.load.end()
    rival.load.end()
    servers.end()
    print(line(COLUMNS), line(['---'] * len(COLUMNS)),
          line(['two relays'] + baton.cells()),
          line(['two Socket.IO servers, Redis'] + rival.cells()), sep='\n')
    print('\nThe relays sent %s frames until each member knew all others.'
          % counted(frames))
    print('%(cpu)s, %(cores)d cores; Linux %(linux)s, Node.js %(node)s; load '
          'average before: %(load_before).1f.' % about)
    return (max(baton.median(n, 'p99_us') for n in baton.runs) < P99_US_MAX
            and baton.median(SENDERS, 'per_second')
            >= GAIN_MIN * rival.median(SENDERS, 'per_second'))


def main() -> None:
    lab = Lab()
    try:
        if not measure(lab):
            sys.exit('a target is missed')
    except Exception:
        lab.print_logs(15)
        raise
    finally:
        lab.end()


if __name__ == '__main__':
    main()
