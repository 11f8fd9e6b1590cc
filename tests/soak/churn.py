#!/usr/bin/env python3
"""Checks that the memory and descriptors of three nodes and two relays level
off while users, rooms, roles, jobs, watches and namespaces come and go.

Small settings let the nodes' buffers fill during a warm-up
(docs/internals/soak.md lists them). Steady growth after that is a leak. The
test counts visits instead of time, so a slow machine only makes it longer."""
import argparse
import os
import sys
import time

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path += [os.path.join(TESTS, 'cluster'), os.path.join(TESTS, 'fault')]

import sizes  # noqa: E402
from gateway import Gateway  # noqa: E402
from lab import Lab, one  # noqa: E402
from visits import VISITS_PER_NAMESPACE, use_namespace  # noqa: E402

SETTINGS = {'events_mb': 1, 'pending_max': 256, 'checkpoint_entries': 256,
            'log_keep_entries': 256, 'events_keep': 1000, 'capacity_percent': 1,
            'election_ms': 3000}
# The buffers are full after half of these.
VISITS_MIN = 1200
# No setting shortens a node's lists of deduplication records and tombstones,
# and filling them would take hours. A visit adds 11 and 2 of them.
RECORDS_KB_PER_VISIT = 1.4

# A process's sizes after each namespace.
Samples = list[dict[str, int]]


def leaks(name: str, samples: Samples, expected_kb: float) -> list[str]:
    """Prints the sizes in the second half of the run, and returns those that
    grew. The memory may grow by `expected_kb` for each visit."""
    judged = samples[len(samples) // 2:]
    # From the middle of the first part to the middle of the last part.
    visits = len(judged) * VISITS_PER_NAMESPACE * (1 - 1 / sizes.PARTS)
    found = []
    for what, expected in (('memory_kb', expected_kb * visits),
                           ('descriptors', 0)):
        levels = sizes.levels(judged, what)
        growth = min(sizes.steady(levels), levels[-1] - levels[0])
        limit = expected + sizes.STEADY[what]
        print(f'{name:9} {what:11}', *(f'{level:6.0f}' for level in levels),
              f' steady growth {growth:.0f}, limit {limit:.0f}')
        if growth > limit:
            found.append(f'{what} of {name} grew by {growth:.0f} '
                         f'in {visits:.0f} visits')
    return found


def churn(lab: Lab, minutes: float) -> None:
    deadline = time.monotonic() + minutes * 60
    cluster = lab.cluster(**SETTINGS)
    relays = [Gateway(lab, cluster, name, backend_requests_per_second=0).start()
              for name in ('one', 'two')]
    samples: dict[object, Samples] = {server: []
                                      for server in (*cluster, *relays)}
    visits = 0
    while visits < VISITS_MIN or time.monotonic() < deadline:
        use_namespace(lab, cluster, relays, visits // VISITS_PER_NAMESPACE)
        visits += VISITS_PER_NAMESPACE
        for server, measured in samples.items():
            measured.append(sizes.measure(server))
    entries = cluster.leader().status().self.applied
    print(f'{visits} visits, {entries} log entries')
    found = []
    for node in cluster:
        found += leaks(f'node {node.id}', samples[node], RECORDS_KB_PER_VISIT)
    for relay in relays:
        found += leaks('relay ' + relay.settings['label'], samples[relay], 0)
    assert not found, '; '.join(found)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--minutes', type=float, default=0, help='continue for '
                        'at least this long, which detects smaller leaks')
    minutes = parser.parse_args().minutes

    def memory_levels_off(lab: Lab) -> None:
        churn(lab, minutes)
    return 0 if one(memory_levels_off) else 1


if __name__ == '__main__':
    sys.exit(main())
