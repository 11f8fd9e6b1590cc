"""Measures a million users with settings, of whom 50,000 are connected.

    tests/bench/run.sh million                the table of tests/bench/README.md
    tests/bench/run.sh million --shrink 100   a trial with 10,000 users

One user in twenty is connected, through four relays. The rows have 1,000 users,
then a million with as few connections, and then with all of them."""
import argparse
import os
import resource
import select
import subprocess
import sys
import time
from typing import Any, Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'cluster'))
from gateway import Gateway  # noqa: E402
from lab import Lab, clean_environment, until  # noqa: E402
from relay import (DEFAULTS, PROGRAMS, counted, cpu_seconds, line,  # noqa: E402
                   machine, memory_of, readline)
from users import MIB, MILLION, PATIENCE, fill  # noqa: E402

FEW = 1000
CONNECTED_EVERY = 20
RELAYS = 4
# Users with two devices, whose waits are measured (load_million.c).
PROBES = 25
SAMPLES = 1000
# A relay's descriptors for other things than devices, with room to spare.
FILES_KEPT = 2000
# that of users.fill()
NAMESPACE = 'notes'
COLUMNS = ['users', 'connected', 'memory of a node', 'its disk',
           'memory of a relay', 'cores of all nodes', 'of all relays',
           'a write, p50 / p99', 'succession, p50 / p99', 'lost']
Row = dict[str, Any]


class Devices:
    """A `load million` process. Its users have one device at each of the
    given relays, or at two of them."""

    def __init__(self, lab: Lab, relays: list[Gateway], users: range) -> None:
        self.process = subprocess.Popen(
            [os.path.join(PROGRAMS, 'load'), 'million',
             ','.join(relay.address for relay in relays),
             relays[0].settings['secret-file'], NAMESPACE, str(users.start),
             str(users.step), str(len(users)), str(min(len(relays), 2))],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
            env=clean_environment())
        lab.undo.append(self.process.kill)

    def answer(self) -> Any:
        assert select.select([self.process.stdout], [], [], PATIENCE)[0], \
            'the devices wait for an answer'
        return readline(self.process)

    def sample(self, samples: int) -> Any:
        assert self.process.stdin
        self.process.stdin.write(b'%d\n' % samples)
        return self.answer()

    def end(self) -> None:
        self.process.communicate(timeout=PATIENCE)
        assert self.process.returncode == 0


def disk_bytes(folder: str) -> int:
    return sum(entry.stat().st_blocks * 512 for entry in os.scandir(folder))


class Service:
    """Three nodes with the users' settings, the relays, and the probes."""

    def __init__(self, lab: Lab, users: int) -> None:
        self.lab = lab
        self.users = users
        self.cluster = lab.cluster(**DEFAULTS)
        fill(self.cluster.leader(), users, 0, 1)
        self.relays = [Gateway(lab, self.cluster).start()
                       for _ in range(RELAYS)]
        until('the relays are ready', lambda: all(
            relay.get('/readyz')[0] == 200 for relay in self.relays))
        self.online = range(0, users, CONNECTED_EVERY)
        self.probes = Devices(lab, self.relays, self.online[:PROBES])
        self.probes.answer()
        self.connected = PROBES
        self.crowds: list[Devices] = []

    def connect(self, connected: int) -> None:
        """A process for each relay needs no more descriptors than the relay."""
        users = self.online[self.connected:connected]
        crowds = [Devices(self.lab, [relay], users[at::RELAYS])
                  for at, relay in enumerate(self.relays) if users[at::RELAYS]]
        for crowd in crowds:
            self.connected += crowd.answer()['connected']
        self.crowds += crowds

    def measure(self, samples: int) -> Row:
        pids = {'nodes': [node.process.pid for node in self.cluster],
                'relays': [relay.process.pid for relay in self.relays]}
        before = {kind: cpu_seconds(pids[kind]) for kind in pids}
        begun = time.monotonic()
        row: Row = self.probes.sample(samples)
        took = time.monotonic() - begun
        for kind in pids:
            row[kind] = {
                'cores': (cpu_seconds(pids[kind]) - before[kind]) / took,
                'bytes': max(map(memory_of, pids[kind]))}
        row['lost'] += sum(crowd.sample(0)['lost'] for crowd in self.crowds)
        return dict(row, users=self.users, connected=self.connected,
                    disk=max(disk_bytes(node.data) for node in self.cluster))


def measure(users: int, steps: list[int], samples: int) -> Iterator[Row]:
    """Yields a row for each number of connected users."""
    lab = Lab()
    try:
        service = Service(lab, users)
        for connected in steps:
            service.connect(connected)
            yield service.measure(samples)
        lab.check()
        for devices in [service.probes] + service.crowds:
            devices.end()
    except Exception:
        lab.print_logs(15)
        raise
    finally:
        lab.end()


def cells(row: Row) -> list[str]:
    sizes = row['nodes']['bytes'], row['disk'], row['relays']['bytes']
    return ([counted(row['users']), counted(row['connected'])]
            + ['%s MiB' % counted(size / MIB) for size in sizes]
            + ['%.2f' % row[kind]['cores'] for kind in ('nodes', 'relays')]
            + ['%.1f / %.1f ms' % (row[kind]['p50_us'] / 1e3,
                                   row[kind]['p99_us'] / 1e3)
               for kind in ('write', 'succession')] + [counted(row['lost'])])


def main() -> None:
    parser = argparse.ArgumentParser(
        prog='./dev bench million', description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--shrink', type=int, default=1, metavar='N',
                        help='a trial with 1/N of the million')
    shrink = parser.parse_args().shrink
    if not 1 <= shrink <= MILLION // FEW:
        parser.error('--shrink must be 1 to %d' % (MILLION // FEW))
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    few, many = FEW // CONNECTED_EVERY, MILLION // shrink // CONNECTED_EVERY
    possible = max(RELAYS * (files_max - FILES_KEPT), few)
    about = machine()
    print(line(COLUMNS), line(['---'] * len(COLUMNS)), sep='\n', flush=True)
    for users, steps in ((FEW, [few]),
                         (MILLION // shrink, [few, min(many, possible)])):
        for row in measure(users, steps, max(SAMPLES // shrink, PROBES)):
            print(line(cells(row)), flush=True)
    print('\n%(cpu)s, %(cores)d cores, %(memory_gb)d GB; Linux %(linux)s; load '
          'average before the run: %(load_before).1f.' % about)
    if possible < many:
        print('The hard limit of %s descriptors allowed only %s of %s '
              'connected users.'
              % (counted(files_max), counted(possible), counted(many)))


if __name__ == '__main__':
    main()
