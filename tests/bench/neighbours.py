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
from typing import Callable, Collection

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
DEVICES = 5000
ARRIVALS_A_SECOND = 500
REST_S = 3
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


def memory_mib(pid: int) -> list[float]:
    """Returns the resident memory, and its peak."""
    with open('/proc/%d/status' % pid, encoding='ascii') as file:
        status = file.read()
    return [int(status.split(name)[1].split()[0]) / 1024
            for name in ('VmRSS:', 'VmHWM:')]


def in_turns(cases: Collection[int], rounds: int,
             measure: Callable[[int, int], list[float]]
             ) -> dict[int, list[float]]:
    """Returns the median of each figure, for each case."""
    rows = [[measure(case, n) for case in cases] for n in range(rounds)]
    return {case: [statistics.median(column) for column in zip(*measured)]
            for case, measured in zip(cases, zip(*rows))}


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


def serve(load: Load, others: int, shrink: int) -> list[float]:
    """Returns a new relay's memory and processor time."""
    relay = ready_relay(load)
    pids = [relay.process.pid]
    load.order('relay', relay.address.split(':')[1], pids[0],
               relay.settings['secret-file'])
    before_ms = cpu_ms(pids)
    load.order('cut', 0, USERS // shrink, 1, 1, 0)
    load.order(*(('replace', 0, REPLACES // shrink, 0) if others
                 else ('idle', 0, BUSY_MS // shrink)))
    figures = [*memory_mib(pids[0]), cpu_ms(pids) - before_ms]
    relay.process.end()
    return figures


def beside(rounds: int, shrink: int) -> list[list[str]]:
    """The two clusters take turns, so that both meet the same machine."""
    with loaded() as empty, loaded() as full:
        loads = {0: empty, MILLION // shrink: full}
        for others, load in loads.items():
            load.order('open', 0, max(others, 1), 1, 1, 10 if others else 1)
        full.order('idle', 0, BUSY_MS // shrink)
        writes = in_turns(loads, FIRST_WRITES, lambda others, n: [
            first_write_ms(loads[others], 'first%d' % n)])
        served = in_turns(loads, rounds, lambda others, _: serve(
            loads[others], others, shrink))
    return [[format(others, ','), *(form % figure for form, figure in zip(
        ('%.1f MiB', '%.1f MiB', '%.0f ms', '%.1f ms'),
        served[others] + writes[others]))] for others in loads]


def spread(relays_n: int, shrink: int) -> list[float]:
    """Returns the nodes' share of a core without users, and the processor time
    that the users add."""
    lab = Lab()
    try:
        cluster = lab.cluster(**DEFAULTS)
        relays = Relays(lab, relays_n, cluster=cluster)
        for relay in relays.relays:
            until('it is ready', lambda: relay.get('/readyz')[0] == 200)
        pids = [node.process.pid for node in cluster]
        began, before_ms = time.monotonic(), cpu_ms(pids)
        time.sleep(REST_S / shrink)
        rest = (cpu_ms(pids) - before_ms) / (time.monotonic() - began)
        began, before_ms = time.monotonic(), cpu_ms(pids)
        relays.more.append(str(ARRIVALS_A_SECOND))
        # The two devices of a user are at different relays.
        users = Groups(lab, 'baton', relays, DEVICES // shrink, 2)
        cluster.level()
        total_ms = cpu_ms(pids) - before_ms
        added_ms = total_ms - rest * (time.monotonic() - began)
        users.end()
        return [rest / 10, added_ms, total_ms]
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
    parser.add_argument('--rounds', type=int, default=3, metavar='N')
    given = parser.parse_args()
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    about = machine()
    if given.part != 'nodes':
        table(['sessions of other relays', 'memory', 'its peak',
               'processor time', 'first write'],
              beside(given.rounds, given.shrink))
    if given.part != 'relay':
        figures = in_turns(RELAYS, given.rounds,
                           lambda n, _: spread(n, given.shrink))
        table(['relays', 'the nodes without users', 'added by the users',
               'both together'],
              [[str(n), '%.1f %% of a core' % rest, '%.0f ms' % added,
                '%.0f ms' % total]
               for n, (rest, added, total) in figures.items()])
    print('%(cpu)s, %(cores)d cores, %(memory_gb)d GB; Linux %(linux)s; load '
          'average before the run: %(load_before).1f.' % about)


if __name__ == '__main__':
    main()
