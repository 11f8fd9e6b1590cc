"""`baton why` remembers through writes, reboots, new nodes and restores, and
tells when the cluster itself was down."""
import json
import os
import shutil
import signal
import time

from lab import PATIENCE, Relay, await_log, equal, path_of, run, until
from members import add, newcomer
from net import Net
from offline import generation_in, recover, restore, says

# The history has 500 entries, and a node that misses 100 needs a snapshot.
FORGETFUL = {'events_keep': 500, 'checkpoint_entries': 32,
             'log_keep_entries': 32}
# The log's times follow the Raft leader's clock this closely (session/wall.c).
WALL_SLACK_MS = 100
PEER_TIMELINE = 25  # node/node_state.h


def fail_over(relay, user):
    laptop = relay.open('acme/%s/laptop' % user, 'app').id
    phone = relay.open('acme/%s/phone' % user, 'app').id
    relay.command('close_session', {'session': laptop,
                                    'end_reason': 'END_CRASHED'})
    relay.command('close_session', {'session': phone,
                                    'end_reason': 'END_CLOSED'})


def write(relay, count):
    for _ in range(count):
        answer = relay.command('put_key', {'group': path_of('acme/writer'),
                                           'key': 'k', 'value': b'1'})
        equal('a write', answer.status, 'OK')


def story_at(node, user):
    code, _, body = node.get('/v1/why/acme/' + user)
    return json.loads(body) if code == 200 else {'changes': [], 'terms': []}


def ends_in(story):
    return [(term['who'], term.get('end_reason')) for term in story['terms']
            if term['level'] == 'group']


def remembers(node, *users):
    """Waits until the node itself has copied their failovers."""
    for user in users:
        until('node %d remembers %s' % (node.id, user),
              lambda user=user: ends_in(story_at(node, user)) == [
                  ('laptop/app', 'crashed'), ('phone/app', 'closed')])


def reboot(cluster, node, meanwhile):
    """The node misses so much that it needs a snapshot."""
    node.kill()
    others = cluster.running()
    had = max(other.status().self.log_last for other in others)
    meanwhile()
    # After an interrupted snapshot transfer, a Raft leader keeps its log for
    # 10 s (LOAD_MS in node_catchup.c).
    until('the others have dropped that log', lambda: all(
        other.status().self.log_first > had + 1 for other in others),
        PATIENCE + 10)
    node.start().status()
    cluster.level()
    assert node.metrics()['baton_snapshots_installed_total'] > 0


def a_story_outlasts_writes_and_every_node(lab):
    lab.alarms_expected = ('another data directory',)
    cluster = lab.cluster(**FORGETFUL)
    relay = Relay(cluster, ttl_ms=600000)
    users = ['alice']
    fail_over(relay, 'alice')
    for node in cluster:
        users.append('missed-by-%d' % node.id)
        reboot(cluster, node,
               lambda: (fail_over(relay, users[-1]), write(relay, 200)))
    says(lab.baton(cluster, 'events', 'acme/alice', '--from', 1,
                   code=4)['error'], 'COMPACTED')
    for node in cluster:
        remembers(node, *users)
    for node in cluster:
        node.kill()
        shutil.rmtree(node.data)
        node.start(join=1).status()
        lab.baton(cluster, 'member', 'replace', node.id)
        until('the copy is logged', lambda node=node: 'timeline_copied'
              in node.said().split(' started ')[-1])
    old = list(cluster)
    fourth = newcomer(lab, cluster, 4).start()
    fourth.status()
    add(lab, cluster, fourth, old)
    remembers(fourth, *users)
    story = lab.baton(cluster, 'why', 'acme/alice', nodes=[fourth])
    equal('compacted', story['compacted'], False)


def a_replacement_waits_for_the_copy(lab):
    """The only node's history is large, and the node is removed at once."""
    cluster = lab.cluster(size=1, checkpoint_entries=1024, log_keep_entries=32)
    old, = cluster
    fail_over(Relay(cluster), 'alice')
    lab.plain(cluster, 'bench', 'churn', '--total', 50000, timeout='30s')
    new = newcomer(lab, cluster, 2).start()
    new.status()
    lab.baton(cluster, 'member', 'replace', 1, '--client', new.client,
              nodes=[old])
    old.kill()
    await_log(new.process, 'timeline_copied from=1 ')
    remembers(new, 'alice')


def why_waits_for_the_copy(lab):
    """The only node that is asked has just installed a snapshot."""
    cluster = lab.cluster(checkpoint_entries=1024, log_keep_entries=32)
    fail_over(Relay(cluster), 'alice')
    away = cluster.followers()[0]
    others = [node for node in cluster if node is not away]
    away.kill()
    lab.baton(cluster, 'bench', 'churn', '--total', 50000, timeout='30s',
              nodes=others)
    away.start()
    until('it has the snapshot', lambda: 'snapshot_installed' in away.said())
    story = lab.baton(cluster, 'why', 'acme/alice', timeout='30s', nodes=[away])
    equal('compacted', story['compacted'], False)
    equal('terms', len(ends_in(story)), 2)


def why_says_that_the_copy_is_unfinished(lab):
    """The node's requests for the missing history get no answer."""
    cluster = lab.cluster(start=False, **FORGETFUL)
    net = Net(cluster, lost_types={PEER_TIMELINE})
    cluster.start()
    relay = Relay(cluster, ttl_ms=600000)
    away = cluster.followers()[0]
    reboot(cluster, away, lambda: (fail_over(relay, 'alice'), write(relay, 200),
                                   relay.open('acme/bob/laptop', 'app')))
    for user, code in (('alice', 2), ('bob', 0)):
        told = ''.join(lab.plain(cluster, 'why', 'acme/' + user, code=code,
                                 nodes=[away], timeout='1s'))
        says(told, 'still copying the history before')
        assert 'compacted' not in told, told
    net.lost_types.clear()
    remembers(away, 'alice')


def a_node_erases_what_was_forgotten_while_it_was_away(lab):
    cluster = lab.cluster(**FORGETFUL)
    relay = Relay(cluster, ttl_ms=600000)
    for user in ('alice', 'bob'):
        fail_over(relay, user)
    away = cluster.followers()[0]
    write(relay, 100)
    remembers(away, 'alice', 'bob')
    reboot(cluster, away, lambda: (lab.baton(cluster, 'forget', 'acme/bob'),
                                   write(relay, 200)))
    assert 'laptop' not in json.dumps(story_at(away, 'bob'))
    remembers(away, 'alice')
    until('it has erased', lambda: 'history_erased' in away.said())
    equal('what is left',
          [one['text'] for one in story_at(away, 'bob')['changes']],
          ['Everything before this was erased (baton forget).'])


def a_restore_keeps_the_story_and_says_so(lab):
    for comes_back in (restore, recover):
        cluster = lab.cluster(size=1, **FORGETFUL)
        node, = cluster
        relay = Relay(cluster, ttl_ms=600000)
        for user in ('alice', 'bob'):
            fail_over(relay, user)
        relay.open('acme/carol/laptop', 'app')
        write(relay, 600)
        lab.baton(cluster, 'forget', 'acme/bob')
        path = os.path.join(lab.folder, comes_back.__name__ + '.snap')
        lab.baton(cluster, 'snapshot', 'save', path)
        node.kill()
        if comes_back is restore:
            shutil.rmtree(node.data)
        source = [path] if comes_back is restore else []
        said = comes_back(node, *source, '--yes')
        node.start(generation=generation_in(said))
        cluster.leader()
        remembers(node, 'alice')
        assert 'laptop' not in json.dumps(story_at(node, 'bob'))
        story = lab.baton(cluster, 'why', 'acme/carol')
        equal('the term', ends_in(story), [('laptop/app', 'restored')])
        equal('outages', [one['restored'] for one in story['outages']], [True])
        says(lab.plain(cluster, 'why', 'acme/carol')[0],
             'The history ends here', 'The cluster was restored')
        says(lab.plain(cluster, 'why', 'acme/nobody', code=2)[1],
             'until the restore', 'a session of that time is unknown')


def outages_are_told_with_their_times(lab):
    def now_ms():
        return int(time.time() * 1000)

    def stop(nodes):
        for node in nodes:
            node.signal(signal.SIGTERM)
            node.process.ended()
        return lambda: [node.start() for node in nodes]

    def pause(nodes):
        for node in nodes:
            node.signal(signal.SIGSTOP)
        return lambda: [node.signal(signal.SIGCONT) for node in nodes]

    for size, fault in ((1, stop), (1, pause), (3, stop), (3, pause)):
        cluster = lab.cluster(size=size)
        Relay(cluster, ttl_ms=600000).open('acme/alice/laptop', 'app')
        cluster.level()
        equal('outages', lab.baton(cluster, 'why', 'acme/alice')['outages'], [])
        end_fault = fault(cluster.followers() or list(cluster))
        began_ms = now_ms()
        until('the outage has lasted', lambda at=began_ms: now_ms() > at + 3000)
        ended_ms = now_ms()
        end_fault()
        outage = until('the outage is told', lambda at=cluster: lab.baton(
            at, 'why', 'acme/alice')['outages'])[0]
        # A leader notices the loss of its followers only after a timeout.
        assert outage['from_ms'] <= began_ms + 1000 < ended_ms
        assert ended_ms <= outage['to_ms'] + WALL_SLACK_MS
        during_ms = began_ms + 2000
        says(lab.plain(cluster, 'why', 'acme/alice', '--at', during_ms)[0],
             'was last known to work', 'worked again', 'had an outage between',
             'laptop/app led acme/alice')
        lab.baton(cluster, 'why', 'acme/nobody', code=2)
        for node in cluster:
            node.kill()


def a_restarted_node_does_not_deny_a_session(lab):
    """It applies its log only once it has heard a Raft leader."""
    cluster = lab.cluster()
    Relay(cluster, ttl_ms=600000).open('acme/alice/laptop', 'app')
    cluster.level()
    for node in cluster:
        node.kill()
    first, *others = cluster
    first.start().status()
    says(lab.plain(cluster, 'why', 'acme/alice', code=3)[1],
         'no leader with a majority answered')
    for node in others:
        node.start()
    cluster.level()
    says(lab.plain(cluster, 'why', 'acme/alice')[0], 'laptop/app leads')


if __name__ == '__main__':
    run([a_story_outlasts_writes_and_every_node,
         a_replacement_waits_for_the_copy,
         why_waits_for_the_copy,
         why_says_that_the_copy_is_unfinished,
         a_node_erases_what_was_forgotten_while_it_was_away,
         a_restore_keeps_the_story_and_says_so,
         a_restarted_node_does_not_deny_a_session,
         outages_are_told_with_their_times])
