"""Promise 87: `baton health` succeeds only if any one node may fail. Also the
findings that it shares with `baton doctor`."""
import shutil
import subprocess

import release
from disk import Disk
from health import asked, names, on_page, survives
from lab import equal, run, until
from members import add, newcomer, promote
from net import Net


def finds(lab, cluster, expected, code=4, nodes=None):
    """Waits for exactly these findings, apart from expected alarms."""
    reports = []

    def there():
        reports.append(asked(lab, cluster, 'health', nodes=nodes))
        found = names(reports[-1])
        if lab.alarms_expected:
            found.pop('alarm', None)
        return found == expected
    try:
        until('the findings %r' % expected, there)
    except AssertionError as error:
        raise AssertionError('%s: %r' % (error, reports[-1])) from error
    equal('exit code', reports[-1]['code'], code)
    equal('survives', reports[-1]['survives'], code == 0)
    return reports[-1]


def from_one_node_to_five(lab):
    """Learners don't count, and the one endpoint leads to all members."""
    cluster = lab.cluster(size=1)
    first = list(cluster)
    finds(lab, cluster, {'few_voters': []}, nodes=first)
    more = [newcomer(lab, cluster, number) for number in range(2, 6)]
    for node in more:
        add(lab, cluster, node.start(), first)
    promote(lab, cluster, more[0], first)
    finds(lab, cluster, {'few_voters': []}, nodes=first)
    promote(lab, cluster, more[1], first)
    survives(lab, cluster, more[:1])
    more[3].kill()
    finds(lab, cluster, {'down': [5]}, 0, more[:1])
    more[3].start()
    for node in more[2:]:
        promote(lab, cluster, node, first)
    equal('of five', finds(lab, cluster, {}, 0)['may_fail'], 2)
    more[3].kill()
    equal('of four', finds(lab, cluster, {'down': [5]}, 0)['may_fail'], 1)
    more[2].kill()
    finds(lab, cluster, {'down': [4, 5]}, nodes=more[:1])
    said, error = lab.plain(cluster, 'health', code=4)
    assert 'CRITICAL  down on node' in said and 'To do: Start' in said \
        and 'none may fail' in said and 'stop none' in error, (said, error)
    more[1].kill()
    finds(lab, cluster, {'no_leader': [], 'down': [3, 4, 5]}, 3, more[:1])
    for node in cluster.running():
        node.kill()
    equal('no answer', asked(lab, cluster, 'health')['code'], 3)
    command = lab.command(cluster, ['health', '--wait'], timeout='500ms')
    command.remove('--json')
    waiting = lab.spawn('baton health', command, lab.folder + '/waiting.log')
    until('it says why', lambda: 'no node answers yet (' in waiting.said())
    waiting.kill()


def networks(lab):
    cluster = lab.cluster(start=False)
    net = Net(cluster)
    clients = Net(cluster, 'client')
    cluster.start()
    lab.plain(cluster, 'health', '--wait')
    leader = cluster.leader()
    one, other = cluster.followers()
    # The leader hears both, but neither could succeed it.
    net.cut(one.id, other.id)
    finds(lab, cluster, {'no_link': sorted([one.id, other.id])})
    equal('status', lab.baton(cluster, 'status')['health'], 'degraded')
    net.isolate(one, [leader, other])
    finds(lab, cluster, {'cut_off': [one.id]}, nodes=[one])
    waiting = lab.background(cluster, 'health', '--wait')
    net.heal()
    waiting.wait(survives=True)
    equal('exit code', waiting.process.ended(), 0)
    clients.cut(0, one.id)
    report, _ = lab.baton(cluster, 'health', timeout='500ms', code=4)
    assert one.id in names(report)['unreachable'], report


def disks(lab):
    lab.alarms_expected = ('another data directory',)
    disk = Disk(lab)
    cluster = lab.cluster()
    node = cluster.followers()[0]
    node.kill()
    disk.set('free 10')
    node.start(env=disk.env)
    finds(lab, cluster, {'disk_full': [node.id]})
    for verb in ('status', 'top'):
        said = lab.plain(cluster, verb)[0]
        assert 'NEEDS ATTENTION' in said and 'disk is full' in said \
            and '3 of 3; none may fail' in said, said
    for one in cluster:
        until('its page agrees', lambda one=one: on_page(one)['health']
              == 'needs_attention'
              and names(on_page(one)).get('disk_full') == [node.id])
        metrics = one.metrics()
        equal('its metrics', [
            metrics['baton_%s{finding="disk_full",level="critical"}' % name]
            for name in ('finding', 'node_finding')], [1, one is node])
    disk.stall()
    lab.baton(cluster, 'limits', 'set', 'sessions_max=1000')
    finds(lab, cluster, {'disk_hangs': [node.id]})
    disk.release()
    node.kill()
    shutil.rmtree(node.data)
    node.start(join=1)
    finds(lab, cluster, {'no_data': [node.id]})
    # It founds a cluster of four, so its log differs from the first entry on.
    stranger = newcomer(lab, cluster, 4)
    lab.alarms_expected += ('log differs',)
    add(lab, cluster, stranger.start(join=0),
        [one for one in cluster if one not in (node, stranger)])
    finds(lab, cluster, {'no_data': [node.id], 'quarantined': [4]})


def lag_and_a_change(lab):
    """Node 2 leads with a long timeout, so it takes no silent node for
    down."""
    lab.alarms_expected = ('settings differ',)
    cluster = lab.cluster(start=False, election_ms=60000)
    net = Net(cluster)
    first, second, third = cluster
    first.settings['election-ms'] = 300
    cluster.start()
    until('node 2 leads', lambda: first.status().leader == 2 or subprocess.run(
        lab.command(cluster, ['transfer', 2]), capture_output=True,
        check=False).returncode == 0)
    survives(lab, cluster)
    net.cut(2, 3)
    lab.plain(cluster, 'bench', 'open', '--total', 10000, '--keep', '--ttl',
              '10m', nodes=[second])
    finds(lab, cluster, {'behind': [3]})
    net.heal()
    until('node 3 has acknowledged all', lambda: all(
        one.match >= second.status().self.commit
        for one in second.status().nodes))
    survives(lab, cluster)
    # The new voters are 2 and 3, so the change can't end without node 3.
    net.cut(2, 3)
    lab.background(cluster, 'member', 'remove', 1)
    finds(lab, cluster, {'changing': []})
    third.kill()


def older_nodes(lab):
    """A rolling upgrade from 0.3.0, guarded by health alone."""
    cluster = lab.cluster(start=False)
    new = cluster.nodes[1].programs
    for node in cluster:
        node.programs = release.programs('0.3.0')
    cluster.start()
    for node in list(cluster)[:2]:
        survives(lab, cluster, cluster.followers()[:1])
        node.kill()
        cluster.leader()
        finds(lab, cluster, {'down': [node.id]})
        node.programs = new
        node.start(compatible_with='0.3.0')
    survives(lab, cluster)
    until('a page judges by the leader',
          lambda: on_page(cluster.nodes[1])['health'] == 'healthy')
    assert 'peer_frame_refused' not in cluster.nodes[3].said()
    found = names(asked(lab, cluster, 'doctor', '--skip', 'clock_rate'))
    equal('findings', [found[name] for name in (
        'versions', 'upgrade_open', 'not_examined')], [[1, 2, 3], [1, 2], [3]])


if __name__ == '__main__':
    run([from_one_node_to_five, networks, disks, lag_and_a_change, older_nodes])
