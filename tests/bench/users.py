"""Measures a node that holds the settings of many users (fill.h).

    tests/bench/run.sh users             100,000 users, then 1,000,000
    tests/bench/run.sh users 20000       another number

The node has 2 GiB. A million users have its default limit for shared data, and
fewer users their part of it. Old versions fill the rest of the limit, and one
user in twenty has a session. So all data grows with the users. Prints a line of
JSON for each number. shared_bench.c measures further changes, without a node.
"""
import argparse
import json
import os
import subprocess
import sys
import time
from typing import Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'cluster'))
import members  # noqa: E402
from lab import BIN, Lab, Node, clean_environment, until  # noqa: E402
from relay import DEFAULTS, PROGRAMS  # noqa: E402

MILLION = 1000000
KEYS = 5
KEY_BYTES = 9  # a name and its value
# Until this round, the old versions have overfilled the limit.
FULL_ROUND = 1.5
PATIENCE = 600
MIB = 1 << 20


def fill(node: Node, users: int, begin: float, end: float) -> float:
    """Writes these rounds. Returns the writes per second."""
    said = json.loads(subprocess.check_output(
        [os.path.join(PROGRAMS, 'load'), 'fill', node.client.split(':')[1],
         'notes', str(users), str(begin), str(end)], env=clean_environment()))
    return float(said['writes'] * 1e6 / said['took_us'])


def memory(node: Node, field: str) -> int:
    """Returns a size from the process's status, in bytes."""
    with open('/proc/%d/status' % node.process.pid, encoding='ascii') as file:
        return next(int(line.split()[1]) << 10 for line in file
                    if line.startswith(field + ':'))


def seconds(action: Callable[[], object]) -> float:
    begun = time.monotonic()
    action()
    return round(time.monotonic() - begun, 2)


def wait_for(node: Node, revision: int) -> None:
    def applied() -> bool:
        status = node.ask()
        return status is not None and status.self.applied >= revision
    until('node %d has the data' % node.id, applied, PATIENCE)


def measure(lab: Lab, users: int) -> dict[str, float]:
    cluster = lab.cluster(1, memory_mb=2048, **DEFAULTS)
    node = cluster.leader()
    row: dict[str, float] = {'users': users}

    def baton(*words: object) -> None:
        subprocess.run([os.path.join(BIN, 'baton'), '--endpoints', node.client]
                       + [str(word) for word in words], env=clean_environment(),
                       stdout=subprocess.DEVNULL, check=True, timeout=PATIENCE)

    until('the limit follows the memory',
          lambda: 'shared_bytes_max_lowered' in lab.baton(cluster, 'limits'))
    limit = int(node.metrics()['baton_shared_bytes_max']) * users // MILLION
    if users < MILLION:
        baton('limits', 'set', 'shared_bytes_max=%d' % limit)
    empty = memory(node, 'RssAnon')
    row['first_writes_per_s'] = round(fill(node, users, 0, 1))
    row['first_mib'] = memory(node, 'VmRSS') // MIB
    row['node_bytes_beyond_key'] = round(
        (memory(node, 'RssAnon') - empty) / users / KEYS - KEY_BYTES)
    row['full_writes_per_s'] = round(fill(node, users, 1, FULL_ROUND))
    baton('bench', 'open', '--total', users // 20, '--keep')
    counted = node.metrics()
    assert counted['baton_shared_keys'] == users * KEYS, counted
    assert counted['baton_shared_bytes'] + counted['baton_shared_old_bytes'] \
        > counted['baton_shared_bytes_max'] * 0.99, counted
    row['current_mib'] = counted['baton_shared_bytes'] // MIB
    row['limit_mib'] = counted['baton_shared_bytes_max'] // MIB
    row['full_mib'] = memory(node, 'VmRSS') // MIB
    path = os.path.join(lab.folder, 'snapshot')
    row['snapshot_s'] = seconds(lambda: baton('snapshot', 'save', path))
    row['snapshot_mib'] = os.path.getsize(path) // MIB
    os.remove(path)
    revision = node.status().self.applied
    follower = members.newcomer(lab, cluster, 2).start()
    members.add(lab, cluster, follower, [node])
    row['catch_up_s'] = seconds(lambda: wait_for(follower, revision))
    row['follower_peak_mib'] = memory(follower, 'VmHWM') // MIB
    follower.kill()
    row['peak_mib'] = memory(node, 'VmHWM') // MIB
    node.kill()
    row['restart_s'] = seconds(lambda: wait_for(node.start(), revision))
    row['restarted_peak_mib'] = memory(node, 'VmHWM') // MIB
    return row


def main() -> None:
    parser = argparse.ArgumentParser(
        prog='./dev bench users', description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('users', nargs='*', type=int, metavar='USERS',
                        default=[MILLION // 10, MILLION])
    for users in parser.parse_args().users:
        lab = Lab()
        try:
            print(json.dumps(measure(lab, users)), flush=True)
        except Exception:
            lab.print_logs(15)
            raise
        finally:
            lab.end()


if __name__ == '__main__':
    main()
