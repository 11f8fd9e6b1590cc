"""Nodes that join and leave a running cluster."""
import shutil

from lab import Node, Relay, equal, run, until
from members import add, newcomer, promote, tell


def move(lab, node):
    """Gives the node new addresses."""
    place = Node(lab, node.id, node.folder)
    node.peer, node.client, node.http = place.peer, place.client, place.http


def fourth_node_joins(lab):
    cluster = lab.cluster(checkpoint_entries=64, log_keep_entries=16)
    three = list(cluster)
    relay = Relay(cluster)
    opened = {relay.open('acme/g%d/d' % at, 'tab').id for at in range(100)}
    node = newcomer(lab, cluster, 4).start()
    add(lab, cluster, node, three)
    until('it has caught up', lambda: node.status().self.applied
          >= three[0].status().self.applied > 100)
    equal('role', node.status().self.role, 'learner')
    promote(lab, cluster, node, three)
    until('it votes', lambda: node.status().self.role == 'follower')
    lab.baton(cluster, 'member', 'remove', 1, nodes=three[1:])
    until('the rest agree', lambda: cluster.find_leader(
        three[1:] + [node]))
    three[0].kill()
    equal('leader', lab.transfer(cluster, 4, nodes=three[1:])['leader'], '4')
    found = {int(one['session'])
             for one in lab.sessions(cluster, 'acme', nodes=[node])}
    equal('sessions', found, opened)
    # The new node counts towards majorities: one of the three may be down.
    three[1].kill()
    cluster.leader([three[2], node])
    listed = lab.sessions(cluster, 'acme', nodes=[three[2], node])
    equal('sessions', len(listed), 100)


def wiped_node_is_replaced(lab):
    """By hand: remove the node, then add it with an empty directory."""
    lab.alarms_expected = ('another data directory',)
    cluster = lab.cluster()
    relay = Relay(cluster)
    for at in range(20):
        relay.open('acme/g%d/d' % at, 'tab')
    lost = cluster.followers()[0]
    others = [node for node in cluster if node is not lost]
    lost.kill()
    shutil.rmtree(lost.data)
    lost.start()
    for one in others:
        until('an alarm on node %d' % one.id,
              lambda one=one: one.status().alarms)
    lost.kill()
    lab.baton(cluster, 'member', 'remove', lost.id, nodes=others)
    del cluster.nodes[lost.id]
    # The old node id works again, because removed nodes are forgotten.
    node = newcomer(lab, cluster, lost.id).start()
    add(lab, cluster, node, others)
    until('it has caught up', lambda: node.status().self.applied
          >= others[0].status().self.applied > 20)
    promote(lab, cluster, node, others)
    until('three agree', lambda: cluster.find_leader(others + [node]))
    for one in others:
        until('the alarm is over on node %d' % one.id,
              lambda one=one: not one.status().alarms)
    cluster.level(others + [node])
    others[0].kill()
    equal('sessions', len(lab.sessions(cluster, 'acme',
                                       nodes=[others[1], node])), 20)


def lagging_learner_stays_one(lab):
    """A voter without the log would leave the cluster one failure away from
    a standstill."""
    cluster = lab.cluster()
    three = list(cluster)
    relay = Relay(cluster)
    node = newcomer(lab, cluster, 4)
    add(lab, cluster, node, three)
    for at in range(1100):
        relay.open('acme/g%d/d' % at, 'tab')
    refused = lab.baton(cluster, 'member', 'promote', 4, nodes=three, code=4)
    assert 'caught up' in refused['message'], refused
    node.start()
    until('it has caught up', lambda: node.status().self.applied
          >= three[0].status().self.applied > 1100)
    promote(lab, cluster, node, three)


def wrong_removal_is_refused(lab):
    """One of three nodes is lost. Removing another one by mistake is
    refused, because no leader would be possible without it."""
    cluster = lab.cluster()
    lost = cluster.followers()[0]
    others = [node for node in cluster if node is not lost]
    lost.kill()
    for one in others:
        refused = lab.baton(cluster, 'member', 'remove', one.id, nodes=others,
                            code=4)
        assert 'need node %d' % lost.id in refused['message'], refused
    lab.baton(cluster, 'member', 'remove', lost.id, nodes=others)
    cluster.leader(others)


def one_node_moves(lab):
    """Only the moved node's settings have its new address. The others learn
    it from the node."""
    cluster = lab.cluster(checkpoint_entries=16)
    relay = Relay(cluster)
    for at in range(40):
        relay.open('acme/g%d/d' % at, 'tab')
    one, other = cluster.followers()
    one.kill()
    move(lab, one)
    tell(one.settings, one)
    one.start()
    cluster.leader()
    cluster.level()
    # With the other follower down, a majority needs the moved node. After a
    # restart, the others still find it.
    other.kill()
    cluster.leader()
    listed = lab.sessions(cluster, 'acme')
    equal('sessions', len(listed), 40)
    for node in cluster.running():
        node.kill()
    for node in cluster:
        node.start()
    cluster.leader()


def all_nodes_move(lab):
    """All machines get new addresses at once, after the log has recorded
    the old ones."""
    cluster = lab.cluster(checkpoint_entries=16)
    three = list(cluster)
    relay = Relay(cluster)
    node = newcomer(lab, cluster, 4).start()
    add(lab, cluster, node, three)
    promote(lab, cluster, node, three)
    for at in range(40):
        relay.open('acme/g%d/d' % at, 'tab')
    for one in cluster:
        one.kill()
        move(lab, one)
    for one in cluster:
        for other in cluster:
            tell(one.settings, other)
    cluster.start()
    cluster.level()
    equal('sessions', len(lab.sessions(cluster, 'acme')), 40)


def members_survive_a_restart(lab):
    """The log kept from before a checkpoint may begin before the known
    configuration."""
    cluster = lab.cluster(checkpoint_entries=64, log_keep_entries=1000)
    three = list(cluster)
    relay = Relay(cluster)
    for at in range(80):
        relay.open('acme/g%d/d' % at, 'tab')
    node = newcomer(lab, cluster, 4).start()
    add(lab, cluster, node, three)
    for at in range(80, 160):
        relay.open('acme/g%d/d' % at, 'tab')
    for one in three + [node]:
        one.kill()
    for one in three + [node]:
        one.start()
    cluster.leader()
    cluster.level()
    equal('sessions', len(lab.sessions(cluster, 'acme')), 160)
    equal('role', node.status().self.role, 'learner')


if __name__ == '__main__':
    run([fourth_node_joins, wiped_node_is_replaced,
     lagging_learner_stays_one, wrong_removal_is_refused, one_node_moves,
     all_nodes_move, members_survive_a_restart])
