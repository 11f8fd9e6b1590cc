"""If a node is out of date or unreachable, clients get their answer from
another one."""
import signal

import wire
from lab import Relay, equal, run, until
from members import add, newcomer
from leases import let_a_lease_expire
from net import CLIENTS, Net


def networked(lab, **settings):
    # A cut delays the old leader's messages until the link recovers. The node
    # reports them by this alarm, which is no fault.
    lab.alarms_expected = ('a deposed leader is still sending',)
    cluster = lab.cluster(start=False, **settings)
    net = Net(cluster)
    cluster.start()
    return cluster, net


def members_come_from_the_leader(lab):
    """The first endpoint is cut off and has an old list of members."""
    cluster, net = networked(lab)
    away = cluster.followers()[0]
    others = [node for node in cluster if node is not away]
    net.isolate(away, others)
    until('it misses the leader', lambda: away.status().leader == 0)
    cluster.leader(others)
    lab.baton(cluster, 'member', 'add', 4, '--peer', '127.0.0.1:1',
              '--client', '127.0.0.1:2', nodes=others)
    lab.baton(cluster, 'member', 'remove', 4, nodes=[away] + others)
    equal('members', len(lab.baton(cluster, 'member', 'list', nodes=others)),
          3)


def holder_does_not_reach_the_leader(lab):
    """Its heartbeats and requests reach the leader through any other node."""
    cluster = lab.cluster(start=False)
    net = Net(cluster, 'client')
    cluster.start()
    leader = cluster.leader()
    holder = lab.session(cluster, 'acme/a', 'd', 't', '--ttl', '3s')
    holder.wait(event='role', role='leader', scope='acme/a')
    second = lab.session(cluster, 'acme/a', 'e', 't', '--ttl', '3s')
    net.cut(CLIENTS, leader.id)
    net.cut(leader.id, CLIENTS)
    let_a_lease_expire(leader, 9000, via=cluster.followers()[0])
    for one in (holder, second):
        assert one.process.running(), one.process.said()
        assert one.find(event='lost') is None, one.lines
    equal('leader', cluster.leader(), leader)
    # A new client finds its way, too.
    said = lab.baton(cluster, 'leader', 'acme/a')
    equal('holder', said['session'], holder.id)
    holder.process.signal(signal.SIGINT)
    equal('exit code', holder.process.ended(), 0)
    second.wait(event='role', role='leader', scope='acme/a')
    net.heal()
    assert sum(node.metrics()['baton_passed_on_total'] for node in cluster
               if node is not leader) > 0


def a_slow_link_gets_more_time(lab):
    """The round trip exceeds the first timeouts of a dial and of a request."""
    cluster = lab.cluster(size=1, start=False)
    net = Net(cluster, 'client', {1: 0})
    cluster.start()
    net.delays[1] = 0.9
    lab.baton(cluster, 'policy', 'get', 'acme', timeout='40s')
    net.delays[1] = 0


def watch_leaves_a_node_that_is_cut_off(lab):
    """A node that hears no leader can't report events, so the watch moves
    to another one."""
    cluster, net = networked(lab)
    away = cluster.followers()[0]
    others = [node for node in cluster if node is not away]
    watch = lab.background(cluster, 'watch', 'acme', nodes=[away] + others)
    watch.wait(event='synced')
    # A client prefers the leader if it knows it, so this one begins with only
    # the node that is cut off.
    lone = lab.background(cluster, 'watch', 'acme', nodes=[away])
    lone.wait(event='synced')
    net.isolate(away, others)
    relay = Relay(cluster)
    relay.at = cluster.leader(others)
    opened = relay.open('acme/a/d', 't').id
    watch.wait(event='session_opened', session=str(opened))
    net.heal()
    lone.wait(event='session_opened', session=str(opened))
    equal('restarted', [line for one in (watch, lone)
                         for _, line in one.lines
                         if line['event'] == 'reset'], [])


def watch_leaves_a_node_that_skipped_events(lab):
    """A node that got a snapshot lacks the events before it, but others have
    them."""
    cluster, net = networked(lab, checkpoint_entries=64, log_keep_entries=16,
                             election_ms=1000)
    away = cluster.followers()[0]
    others = [node for node in cluster if node is not away]
    watch = lab.background(cluster, 'watch', 'acme', nodes=[away] + others)
    watch.wait(event='synced')
    relay = Relay(cluster)
    relay.at = cluster.leader()
    opened = [relay.open('acme/first/d', 'tab').id]
    watch.wait(event='session_opened', session=str(opened[0]))
    net.isolate(away, others)
    opened += [relay.open('acme/g%d/d' % at, 'tab').id for at in range(300)]
    # Otherwise, the leader's messages would arrive late, and no snapshot.
    until('the leader gives up the stream', lambda:
          'peer_down node=%d' % away.id in cluster.leader(others).process.said())
    net.heal()
    until('a snapshot', lambda:
          away.metrics()['baton_snapshots_installed_total'] >= 1)
    watch.wait(event='session_opened', session=str(opened[-1]))
    equal('reported', [int(line['session']) for _, line in watch.lines
                       if line['event'] == 'session_opened'], opened)


def history_from_a_node_that_has_it(lab):
    """The first endpoint joined late and has no early history."""
    cluster = lab.cluster(checkpoint_entries=64, log_keep_entries=16)
    three = list(cluster)
    relay = Relay(cluster)
    for at in range(100):
        relay.open('acme/g%d/d' % at, 'tab')
    late = newcomer(lab, cluster, 4).start()
    add(lab, cluster, late, three)
    until('it has caught up', lambda: late.status().self.applied
          >= three[0].status().self.applied > 100)
    refused = lab.baton(cluster, 'events', 'acme', '--from', 1, nodes=[late],
                        code=4)
    equal('error', refused['error'], 'COMPACTED')
    assert 'from revision ' in refused['message'], refused
    found = lab.baton(cluster, 'events', 'acme', '--from', 1,
                      nodes=[late] + three)
    equal('opened', len([one for one in found
                         if one['event'] == 'session_opened']), 100)
    watch = lab.background(cluster, 'watch', 'acme', '--from', 1,
                           nodes=[late] + three)
    until('all are reported', lambda: len([
        1 for _, line in watch.lines
        if line['event'] == 'session_opened']) == 100)
    assert watch.find(event='reset') is None


def writes_during_a_transfer(lab):
    """During a transfer to a node that doesn't answer, the leader refuses
    writes with BUSY, and clients retry."""
    cluster = lab.cluster(election_ms=1000, heartbeat_ms=100)
    leader = cluster.leader()
    target = cluster.followers()[0]
    relay = Relay(cluster)
    relay.at = leader
    stream = wire.Stream(leader.client)
    target.signal(signal.SIGSTOP)
    asked = stream.send(3000, transfer={'node': target.id})
    refused = stream.call(3.0, command={
        'lease': relay.lease, 'sequence': 1, 'open_session': {
            'path': {'namespace': 'acme', 'group': 'a', 'device': 'd'},
            'tab': 't', 'secret': bytes(16)}})
    equal('status', refused.status, 'BUSY')
    assert 'handed to node %d' % target.id in refused.message, refused.message
    lab.session(cluster, 'acme/a', 'd', 't').kill()
    target.signal(signal.SIGCONT)
    stream.next(asked)


if __name__ == '__main__':
    run([members_come_from_the_leader, holder_does_not_reach_the_leader,
         watch_leaves_a_node_that_is_cut_off,
         watch_leaves_a_node_that_skipped_events, history_from_a_node_that_has_it,
         writes_during_a_transfer, a_slow_link_gets_more_time])
