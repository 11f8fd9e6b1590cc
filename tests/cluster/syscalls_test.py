"""The system calls of three nodes for a committed batch. Writes go one at a
time, so each is a batch of its own. Counts don't depend on the machine's load,
except for heartbeats, which are allowed for by the time that passed."""
import collections
import os
import re
import signal
import ssl
import time

import wire
from authority import Authority
from lab import Relay, Skip, run, until

WRITES = 500
HEARTBEAT_MS = 200
# For each batch, on all nodes together. If a change saves some, write the new
# figure here. If it needs more, say what for.
BUDGET = {
    'fdatasync': 3,
    'pwritev': 3,
    'sendmsg': 7,   # two appends, their answers, two commits, and the answer
    'readv': 7,
    # The loops' waits, and the journals' wake-ups of them: usually 16.
    'others': 21,
}
TOLERANCE = 0.03
# A heartbeat and its answer for each follower, and the transport's own pulses.
A_HEARTBEAT = {'fdatasync': 3, 'pwritev': 3, 'sendmsg': 8, 'readv': 8,
               'others': 30}


def trace(lab, node):
    """Returns strace, once it has all threads of the node."""
    path = os.path.join(lab.folder, 'calls-%d' % node.process.pid)
    tracer = lab.spawn('strace', ['strace', '-f', '-c', '-U', 'calls,name', '-o',
                                  path, '-p', str(node.process.pid)],
                       path + '.log')
    until('strace', lambda: 'attached' in tracer.said() or not tracer.running())
    if not tracer.running():
        raise Skip('processes may not be traced here: ' + tracer.said())
    return tracer, path


def counts_of(tracer, path):
    tracer.signal(signal.SIGINT)
    tracer.ended()
    with open(path, encoding='ascii') as file:
        rows = re.findall(r'^ *(\d+) (\w+)$', file.read(), re.MULTILINE)
    counts = collections.Counter()
    for n, name in rows:
        # How often threads meet at a lock depends on the scheduler.
        if name not in ('total', 'futex'):
            counts[name if name in BUDGET else 'others'] += int(n)
    return counts


class TlsRelay(Relay):
    def __init__(self, cluster, context, **more):
        self.context = context
        super().__init__(cluster, **more)

    def stream(self, node):
        if node.id not in self.streams:
            self.streams[node.id] = wire.Stream(node.client, 2.0, self.context)
        return self.streams[node.id]


def calls_for_a_batch(lab):
    cluster = lab.cluster(spin_us=0, heartbeat_ms=HEARTBEAT_MS,
                          election_ms=10 * HEARTBEAT_MS)
    check_budget(lab, cluster, Relay(cluster, ttl_ms=600000))


def tls_adds_no_calls(lab):
    """Each message that passed another thread would add a write to the loop's
    eventfd, a read of it, and a wait."""
    authority = Authority(lab.folder, 'authority')
    own = authority.issue('node')
    cluster = lab.cluster(spin_us=0, heartbeat_ms=HEARTBEAT_MS,
                          election_ms=10 * HEARTBEAT_MS,
                          tls_ca=authority.certificate, tls_cert_key=own)
    context = ssl.create_default_context(cafile=authority.certificate)
    context.check_hostname = False
    context.load_cert_chain(own)
    check_budget(lab, cluster, TlsRelay(cluster, context, ttl_ms=600000))


def check_budget(lab, cluster, relay):
    relay.open('acme/first/device', 'tab')
    cluster.level()
    began = time.monotonic()
    tracers = [trace(lab, node) for node in cluster]
    for number in range(WRITES):
        relay.open('acme/user-%d/device' % number, 'tab')
    counts = sum((counts_of(*one) for one in tracers), collections.Counter())
    heartbeats = 1 + (time.monotonic() - began) * 1000 / HEARTBEAT_MS
    relay.close()
    assert counts['fdatasync'] >= WRITES, counts
    for name, budget in BUDGET.items():
        most = (budget * WRITES * (1 + TOLERANCE)
                + A_HEARTBEAT[name] * heartbeats)
        assert counts[name] <= most, '%s: more than %d: %s' % (name, most, counts)


if __name__ == '__main__':
    run([calls_for_a_batch, tls_adds_no_calls])
