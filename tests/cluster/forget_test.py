"""`baton forget` erases a group on every node, and leaves a record."""
import hashlib
import json

from lab import Relay, equal, path_of, run, until

GROUP = 'acme/secret-user'
DIGEST = hashlib.sha256(GROUP.encode()).hexdigest()


def populate(lab, cluster, sessions_n=2):
    """All names of the group contain "secret"."""
    relay = Relay(cluster)
    relay.open('acme/bob/desk', 'mail')
    for at in range(sessions_n):
        relay.open('%s/secret-device-%d' % (GROUP, at), 'secret-tab')
    lab.baton(cluster, 'demote', GROUP, '--reason', 'secret reason')
    lab.baton(cluster, 'state', 'set', GROUP, 'secret-key', 'secret value')
    relay.command('post_message', {'group': path_of(GROUP),
                                   'payload': b'secret message'})
    return relay


def is_erased(lab, cluster, node):
    events = lab.baton(cluster, 'events', '--from', 1, nodes=[node])
    assert 'secret' not in json.dumps(events), events
    assert any(one['tab'] == 'mail' for one in events), events
    assert any(one['event'] == 'key_set' and one['forgotten'] for one in events)
    record = lab.baton(cluster, 'events', GROUP, '--from', 1, nodes=[node])
    equal('record', (record['event'], record['scope'], record['text']),
          ('group_forgotten', 'acme', DIGEST))
    equal('keys', lab.baton(cluster, 'state', 'history', GROUP, '--stale',
                            nodes=[node]), [])
    for page in ('/v1/sessions/acme', '/v1/state/' + GROUP, '/status'):
        assert 'secret' not in node.get(page + '?consistency=stale')[2], page


def has_finished(node):
    until('node %d has erased its events' % node.id,
          lambda: 'history_erased' in node.said()
          and node.metrics()['baton_erasures_pending'] == 0)


def names_leave_every_node(lab):
    cluster = lab.cluster()
    populate(lab, cluster)
    session = lab.session(cluster, GROUP, 'secret-phone', 'secret-app')
    live = lab.background(cluster, 'watch', GROUP, nodes=[cluster.leader()])
    live.wait(event='synced')
    away = cluster.followers()[0]
    cluster.level()
    away.kill()
    lab.baton(cluster, 'forget', GROUP)
    is_erased(lab, cluster, cluster.leader())
    session.wait(event='closed')
    live.wait(event='session_closed', cause='forgotten')
    live.wait(event='group_forgotten', text=DIGEST)
    past = lab.background(cluster, 'watch', 'acme', '--from', 1)
    past.wait(event='group_forgotten')
    assert past.find(tab='mail') and 'secret' not in repr(past.lines)
    past.kill()
    live.kill()
    away.start()
    cluster.level()
    is_erased(lab, cluster, away)
    for node in cluster:
        has_finished(node)
    for node in cluster:
        node.kill()
    # Alone, it can't apply its log again: the answers come from its disk.
    away.start()
    away.status()
    is_erased(lab, cluster, away)


def a_group_can_come_back(lab):
    """Also one whose sessions are closed in parts."""
    cluster = lab.cluster(1)
    relay = populate(lab, cluster, 150)
    lab.baton(cluster, 'forget', GROUP)
    equal('sessions', len(lab.sessions(cluster, 'acme')), 1)
    is_erased(lab, cluster, cluster.nodes[1])
    relay.open(GROUP + '/new', 'tab')
    has_finished(cluster.nodes[1])
    events = lab.baton(cluster, 'events', GROUP, '--from', 1)
    equal('events', [(one['event'], one['device']) for one in events[:2]],
          [('group_forgotten', ''), ('session_opened', 'new')])


run([names_leave_every_node, a_group_can_come_back])
