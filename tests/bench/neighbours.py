"""Measures whether a relay's cost follows its own users.

    tests/bench/run.sh neighbours         both parts
    tests/bench/run.sh neighbours relay   a relay beside the sessions of others
    tests/bench/run.sh neighbours nodes   the nodes' work for more relays

It prints the tables of tests/bench/README.md."""
import argparse
import os
import resource
import statistics
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'cluster'))
from gateway import Gateway  # noqa: E402
from growth import MILLION, Load, loaded  # noqa: E402
from lab import Lab, equal, until  # noqa: E402
from relay import (DEFAULTS, NO_LIMITS, Groups, Relays, line,  # noqa: E402
                   machine)

USERS = 4000
FIRST_WRITES = 21
REPLACES = 50000
BUSY_MS = 3000
DEVICES = 10000
RELAYS = (2, 8, 32)
# that of the load's first crowd (load_growth.c)
NAMESPACE = 'app'


def cpu_ms(pids: list[int]) -> float:
    """Sums the threads' times, which are exact, unlike the process's ticks."""
    total_ns = 0
    for pid in pids:
        for thread in os.listdir('/proc/%d/task' % pid):
            with open('/proc/%d/task/%s/schedstat' % (pid, thread),
                      encoding='ascii') as file:
                total_ns += int(file.read().split()[0])
    return total_ns / 1e6


def peak_mib(pid: int) -> float:
    with open('/proc/%d/status' % pid, encoding='ascii') as file:
        return int(file.read().split('VmHWM:')[1].split()[0]) / 1024


def ready_relay(load: Load) -> Gateway:
    relay = Gateway(load.lab, load.cluster, **NO_LIMITS).start()
    until('the relay is ready', lambda: relay.get('/readyz')[0] == 200)
    return relay


def first_write_ms(load: Load, user: str) -> float:
    """From the hello at a new relay, until the write is confirmed and the
    device has its first view."""
    relay = ready_relay(load)
    began = time.monotonic()
    device = relay.device(user, claims={'ns': NAMESPACE})
    written = device.answer(60, put={'key': 'k', 'value': b'1'})
    equal('the write', written.status, 'OK')
    device.knows('a view', lambda: any(got.view for got in device.heard), 60)
    took_ms = 1e3 * (time.monotonic() - began)
    device.close()
    relay.process.end()
    return took_ms


def beside(others: int, shrink: int) -> list[str]:
    with loaded() as load:
        load.order('open', 0, max(others, 1), 1, 1, 10 if others else 1)
        load.order('idle', 0, BUSY_MS // shrink)
        write_ms = statistics.median(
            first_write_ms(load, 'first%d' % n)
            for n in range(max(FIRST_WRITES // shrink, 1)))
        relay = ready_relay(load)
        pids = [relay.process.pid]
        load.order('relay', relay.address.split(':')[1], pids[0],
                   relay.settings['secret-file'])
        before_ms = cpu_ms(pids)
        load.order('cut', 0, USERS // shrink, 1, 1, 0)
        load.order(*(('replace', 0, REPLACES // shrink, 0) if others
                     else ('idle', 0, BUSY_MS // shrink)))
        return [format(others, ','), '%.1f MiB' % peak_mib(pids[0]),
                '%.0f ms' % (cpu_ms(pids) - before_ms), '%.1f ms' % write_ms]


def spread(relays_n: int, shrink: int) -> list[str]:
    lab = Lab()
    try:
        cluster = lab.cluster(**DEFAULTS)
        relays = Relays(lab, relays_n, cluster=cluster)
        pids = [node.process.pid for node in cluster]
        before_ms = cpu_ms(pids), cpu_ms(relays.pids)
        # The two devices of a user are at different relays.
        users = Groups(lab, 'baton', relays, DEVICES // shrink, 2)
        cluster.level()
        cells = [str(relays_n), '%.0f ms' % (cpu_ms(pids) - before_ms[0]),
                 '%.0f ms' % (cpu_ms(relays.pids) - before_ms[1])]
        users.end()
        return cells
    finally:
        lab.end()


def table(columns: list[str], rows: list[list[str]]) -> None:
    print(line(columns), line(['---'] * len(columns)), *map(line, rows), '',
          sep='\n', flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog='./dev bench neighbours', description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('part', nargs='?', choices=('relay', 'nodes'))
    parser.add_argument('--shrink', type=int, default=1, metavar='N',
                        help='a trial with 1/N of the load')
    given = parser.parse_args()
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    about = machine()
    if given.part != 'nodes':
        table(['sessions of other relays', 'memory', 'processor time',
               'first write'],
              [beside(n // given.shrink, given.shrink) for n in (0, MILLION)])
    if given.part != 'relay':
        table(['relays', 'processor time of the nodes', 'of all relays'],
              [spread(n, given.shrink) for n in RELAYS])
    print('%(cpu)s, %(cores)d cores, %(memory_gb)d GB; Linux %(linux)s; load '
          'average before the run: %(load_before).1f.' % about)


if __name__ == '__main__':
    main()
