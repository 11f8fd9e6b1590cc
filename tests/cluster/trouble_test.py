"""What the nodes and `baton` tell an operator after lost disks and copied
machines, and that the advice works."""
import os
import re
import shutil
import signal
import subprocess

from lab import BIN, Node, Relay, clean_environment, equal, run, until
from members import add, newcomer, tell


def alarm_of(node, words):
    return until('an alarm with "%s" on node %d' % (words, node.id),
                 lambda: next((text for text in node.status().alarms
                               if words in text), None))


def wipe(node):
    node.kill()
    shutil.rmtree(node.data)


def with_sessions(lab, count=5):
    """Returns a cluster whose nodes have all recorded each other's start."""
    cluster = lab.cluster()
    relay = Relay(cluster)
    for at in range(count):
        relay.open('acme/g%d/d' % at, 'tab')
    until('all nodes are recorded', lambda: relay.command('put_key', {
        'group': {'namespace': 'acme', 'group': 'g0'}, 'key': 'k',
        'value': b'v'}).status == 'OK')
    relay.close()
    cluster.level()
    return cluster


def waiting_node_says_so(lab):
    cluster = lab.cluster()
    three = list(cluster)
    node = newcomer(lab, cluster, 4).start()
    assert 'baton member add' in node.status().self.note
    command = 'baton member add 4 --peer %s --client %s --http %s' % (
        node.peer, node.client, node.http)
    until('the command in its log', lambda: command in node.said())
    equal('alarms', list(node.status().alarms), [])
    equal('added', add(lab, cluster, node, three)['added'], '4')
    until('the note is gone', lambda: not node.status().self.note)


def all_data_is_lost(lab):
    """The files have `join = 1`, as the manual asks."""
    cluster = with_sessions(lab)
    for node in cluster:
        wipe(node)
    for node in cluster:
        node.start(join=1)
    for node in cluster:
        assert 'batond restore' in alarm_of(node, 'no node in `peers` has data')
    assert 'ALARM: no node' in lab.plain(cluster, 'status', code=3)[0]
    for node in cluster:
        node.kill()
    first, *others = cluster
    made = subprocess.run(
        [os.path.join(BIN, 'batond'), 'restore', '--empty', '--yes', '--join',
         '1'] + [word for name, value in first.settings.items()
                 for word in ('--' + name, str(value))],
        capture_output=True, text=True, env=clean_environment(), check=False)
    equal('exit code: ' + made.stderr, made.returncode, 0)
    first.start(join=1)
    for node in others:
        shutil.rmtree(node.data)
        node.start(generation=re.search(r'generation = (\d+)', made.stdout)[1])
        add(lab, cluster, node, [first])
    Relay(cluster).open('acme/g/d', 'tab')
    cluster.level()


def advice_fits_the_loss(lab):
    """Without a majority, no node can be removed."""
    lab.alarms_expected = ('another data directory',)
    cluster = with_sessions(lab)
    survivor, second, third = cluster
    wipe(third)
    third.start(join=1)
    assert 'member replace' in alarm_of(survivor, 'node 3 returned')
    wipe(second)
    second.start(join=1)
    for node in (second, third):
        alarm_of(survivor, 'node %d returned with another data directory: '
                 'refused; the voters with data are no majority' % node.id)
    assert all('--force-new-cluster' in text
               for text in survivor.status().alarms)


def stale_reads_prefer_data(lab):
    lab.alarms_expected = ('another data directory', 'no cluster was founded')
    cluster = with_sessions(lab)
    first, second, survivor = cluster
    for node in (first, second):
        wipe(node)
    first.start(join=1).status()
    second.start(join=0).status()
    equal('sessions', len(lab.sessions(cluster, 'acme', '--stale')), 5)
    equal('leader', lab.baton(cluster, '--stale', 'leader', 'acme/g1')['tab'],
          'tab')
    # Without a node that has data, the empty answer counts.
    survivor.kill()
    equal('sessions', lab.sessions(cluster, 'acme', '--stale'), [])


def removal_skips(trouble):
    def test(lab):
        lab.alarms_expected = ('another data directory',)
        cluster = with_sessions(lab)
        lost = cluster.followers()[0]
        others = [node for node in cluster if node is not lost]
        trouble(lost)
        said, _ = lab.plain(cluster, 'member', 'remove', lost.id,
                            nodes=[lost] + others, timeout='15s')
        assert 'removed node %d' % lost.id in said, said
        lost.kill()
    test.__name__ = 'removal_skips_a_%s_node' % trouble.__name__
    return test


def frozen(node):
    node.signal(signal.SIGSTOP)


def wiped(node):
    wipe(node)
    node.start(join=1).status()


def removed_node_is_marked(lab):
    cluster = lab.cluster()
    gone = cluster.followers()[0]
    equal('removed', lab.baton(cluster, 'member', 'remove', gone.id)['removed'],
          str(gone.id))

    def roles():
        cluster.leader([node for node in cluster if node is not gone])
        return {one['id'] for one in lab.baton(cluster, 'status')['nodes']
                if one['role'] == 'removed'}
    equal('removed nodes', until('a removed node', roles), {str(gone.id)})


def twin_of(lab, member, copied):
    """Returns a second node with the member's id, at other addresses."""
    twin = Node(lab, member.id, lab.folder)
    twin.settings = dict(member.settings, data=twin.data)
    tell(twin.settings, twin)
    if copied:
        member.signal(signal.SIGTERM)
        member.process.ended()
        shutil.copytree(member.data, twin.data,
                        ignore=shutil.ignore_patterns('*.sock'))
        member.start()
    return twin


def twin_is_refused(lab, copied):
    lab.alarms_expected = ('a second process',)
    cluster = with_sessions(lab)
    member = cluster.followers()[0]
    others = [node for node in cluster if node is not member]
    twin = twin_of(lab, member, copied)
    cluster.leader()
    until('all are connected', lambda: all(
        node.metrics()['baton_peers_connected'] == 2 for node in cluster))
    before = len(member.said())
    twin.start()
    for node in others:
        text = alarm_of(node, 'claims to be node %d' % member.id)
        assert twin.client in text, text
        equal('alarms', list(node.status().alarms), [text])
    until('the twin learns why', lambda: 'has this id' in twin.said())
    assert 'peer_refused_us' not in member.said()[before:], member.said()
    # The member restarts while the twin goes on dialling.
    member.kill()
    member.start()
    others[0].kill()
    Relay(cluster).open('acme/later/d', 'tab')
    twin.kill()
    until('the alarm is over', lambda: not others[1].status().alarms)


def copied_id_is_refused(lab):
    twin_is_refused(lab, copied=False)


def copied_directory_is_refused(lab):
    twin_is_refused(lab, copied=True)


if __name__ == '__main__':
    run([waiting_node_says_so, all_data_is_lost, advice_fits_the_loss,
         stale_reads_prefer_data, removal_skips(frozen), removal_skips(wiped),
         removed_node_is_marked, copied_id_is_refused,
         copied_directory_is_refused])
