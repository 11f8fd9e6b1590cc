"""Settings for several regions. The Raft leadership returns to the node with
the highest leader-priority, but not at once, and not against an operator."""
import signal

from lab import await_log, equal, run, until
from offline import batond, flags, says

ELECTION_MS = 150
LOOKS = 10


def leads(cluster, node):
    until('node %d leads' % node.id,
          lambda: cluster.find_leader(cluster.running()) is node, 60)


def uptime_ms(node):
    return node.status().self.uptime_ms


def transferred(cluster, node):
    """Returns the node's state if it leads now. A busy machine may be too slow
    for a transfer."""
    code = batond('--endpoints', cluster.endpoints(), 'transfer', node.id,
                  program='baton', code=None)[0]
    status = node.status().self
    return status if code == 0 and status.role == 'leader' else None


def leadership_returns_to_the_preferred_node(lab):
    cluster = lab.cluster(start=False, election_ms=ELECTION_MS, heartbeat_ms=30)
    far, second, near = cluster
    near.settings['leader-priority'] = 2
    second.settings['leader-priority'] = 1
    near_line = 'leader_preferred to=%d' % near.id
    cluster.start()
    leads(cluster, near)
    equal('in the status', [one.get('leader_priority') for one in lab.baton(
        cluster, 'status')['nodes']], [None, 1, 2])

    # It hands over when it stops, and the next best takes its place.
    near.signal(signal.SIGTERM)
    equal('its exit code', near.process.ended(), 0)
    leads(cluster, second)
    lab.baton(cluster, 'state', 'set', 'acme/alice', 'theme', 'dark')
    near.start()
    leads(cluster, near)
    until('the former leader logs it',
          lambda: near_line in second.said() + far.said())
    # A lower bound, which a busy machine can't break.
    assert uptime_ms(near) >= (LOOKS - 1) * ELECTION_MS

    status = until('the transfer', lambda: transferred(cluster, far), 60)
    until('time for two hand-overs',
          lambda: uptime_ms(far) > status.uptime_ms + 3 * LOOKS * ELECTION_MS)
    elected = 'role=leader term=%d ' % status.term
    await_log(far.process, elected)
    chosen = far.said().split(elected)[1]
    assert 'leader_preferred' not in chosen.split(' role ')[0], chosen
    if far.status().self.term == status.term:  # a busy machine may elect
        says(lab.plain(cluster, 'status')[0], 'leads by baton transfer')

    # Without a target, an operator's transfer goes to the preferred node. Raft
    # alone would take the first of two equal followers. A busy machine may make
    # the preferred one lag.
    def goes_to_the_best():
        before = transferred(cluster, far)
        if before is None:
            return False
        last = before.log_last
        until('equal followers', lambda: min(
            one.status().self.applied for one in cluster) >= last)
        batond('--endpoints', cluster.endpoints(), 'transfer', 0,
               program='baton', code=None)
        after = near.status().self
        return after.role == 'leader' and after.term == before.term + 1
    until('the best one leads', goes_to_the_best, 60)


def single_settings_override_the_profile(lab):
    node = lab.cluster(size=1, start=False, profile='regions').nodes[1]
    del node.settings['election-ms'], node.settings['heartbeat-ms']
    for flag, value, words in (
            ('--election-ms', 599, 'heartbeat-ms, which is 200'),
            ('--heartbeat-ms', 667, 'election-ms, which is 2000'),
            ('--profile', 'wan', 'expected default or regions')):
        says(batond(*flags(node), flag, value, code=2), words)


if __name__ == '__main__':
    run([leadership_returns_to_the_preferred_node,
         single_settings_override_the_profile])
