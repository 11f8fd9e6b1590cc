"""`baton member replace`, with a new process for each of its steps."""
import json
import shutil
import subprocess

import release
from health import asked, survives
from lab import Relay, clean_environment, equal, run, until
from load import Load
from members import add, newcomer

LOST = ('another data directory',)


def wipe(node, **settings):
    node.kill()
    shutil.rmtree(node.data)
    node.start(**settings).status()


def interrupted(lab, cluster, *arguments, after_each=lambda step: None):
    """With --wait 0, the command ends after one look, and at most one step.
    Returns the steps."""
    steps = []

    def done():
        made = subprocess.run(
            lab.command(cluster,
                        ['member', 'replace', *arguments, '--wait', 0]),
            capture_output=True, text=True, env=clean_environment(), timeout=60,
            check=False)
        assert made.returncode in (0, 3), made
        for line in map(json.loads, made.stdout.splitlines()):
            steps.append('%(step)s %(node)s' % line)
            after_each(steps[-1])
        return made.returncode == 0
    until('the replacement', done)
    return steps


def refused(lab, cluster, words, *arguments):
    """A refusal changes nothing."""
    leader = until('a leader', lambda: next(
        (node for node in cluster.running()
         if node.status().self.role == 'leader'), None))
    before = leader.status().config
    error = lab.baton(cluster, 'member', 'replace', *arguments, code=4)
    assert words in error['message'], error
    equal('configuration', leader.status().config, before)


def each_node_under_its_number(lab):
    """No setting changes. The later nodes must not replay a log in which their
    leader's number had another owner."""
    lab.alarms_expected = LOST
    cluster = lab.cluster()
    load = Load(cluster, clients=1)
    load.each_opened(20)
    wipe(cluster.nodes[3], join=1)
    equal('steps', interrupted(lab, cluster, 3),
          ['removed 3', 'added 3', 'promoted 3', 'kept 3'])
    # These two have no join = 1, so each begins to found a cluster.
    for number, leader in ((2, 3), (1, 2)):
        survives(lab, cluster)
        lab.transfer(cluster, leader)
        wipe(cluster.nodes[number])
        equal('steps', [line['step'] for line in lab.baton(
            cluster, 'member', 'replace', number)],
            ['removed', 'added', 'promoted', 'replaced'])
        assert cluster.nodes[number].metrics()[
            'baton_snapshots_installed_total'] > 0
        assert 'returned with another' not in \
            cluster.nodes[number].said().split(' started ')[-1]
    load.finish()
    for node in cluster:
        node.kill()
    cluster.start()
    survives(lab, cluster)
    load.check(lab)
    lab.alarms_expected = ()


def a_working_leader_moves(lab):
    """The cluster survives any loss after each step. The others keep their
    settings, and still find the new node, even with an empty disk."""
    lab.alarms_expected = LOST
    cluster = lab.cluster()
    Relay(cluster).open('acme/g/d', 'tab')
    old = cluster.leader()
    one, _ = cluster.followers()
    new = newcomer(lab, cluster, 4).start()
    new.status()
    survives(lab, cluster, [one])

    def is_safe(_step):
        equal('may fail', asked(lab, cluster, 'health')['may_fail'], 1)
    equal('steps', interrupted(lab, cluster, old.id, '--client', new.client,
                               after_each=is_safe),
          ['added 4', 'promoted 4', 'removed %d' % old.id,
           'replaced %d' % old.id])
    old.kill()
    del cluster.nodes[old.id]
    lab.transfer(cluster, 4)
    wipe(one, join=1)
    lab.baton(cluster, 'member', 'replace', one.id, '--wait', '15s')
    survives(lab, cluster)
    equal('sessions', len(lab.sessions(cluster, 'acme')), 1)


def killed_and_wiped_again(lab):
    """The new node loses its disk as a learner. Then the command is killed."""
    lab.alarms_expected = LOST
    cluster = lab.cluster()
    leader = cluster.leader()
    node, other = cluster.followers()
    node.kill()
    refused(lab, cluster, 'no new node', node.id)
    # At first, it waits for a node that may still be starting.
    assert 'no new node' in lab.baton(cluster, 'member', 'replace', node.id,
                                      '--wait', 0, code=3)['message']
    refused(lab, cluster, 'has a vote already', node.id, '--client',
            other.client)
    wipe(node, join=1)
    lab.baton(cluster, 'member', 'remove', node.id)
    added = int(add(lab, cluster, node, [leader])['config'])
    until('the leader has recorded it',
          lambda: leader.status().self.applied > added)
    wipe(node, join=1)
    command = lab.background(cluster, 'member', 'replace', node.id)
    command.wait(step='removed')
    command.kill()
    lab.baton(cluster, 'member', 'replace', node.id, '--wait', '15s')
    survives(lab, cluster)


def refusals(lab):
    lab.alarms_expected = (*LOST, 'a second process')
    cluster = lab.cluster(size=5)
    node, other, third, _ = cluster.followers()
    twin = newcomer(lab, cluster, 6)
    twin.start(join=0).status()
    refused(lab, cluster, 'join = 1', node.id, '--client', twin.client)
    twin.kill()
    del cluster.nodes[6]
    other.kill()
    wipe(node, join=1)
    refused(lab, cluster, 'node %d must learn' % other.id, node.id)
    other.start()
    survives(lab, cluster)
    lab.baton(cluster, 'member', 'remove', third.id)
    refused(lab, cluster, 'still has data', third.id)
    for wrong in (['replace'], ['replace', 1, '--http', node.http],
                  ['remove', 1, '--wait', '1s']):
        lab.baton(cluster, 'member', *wrong, code=1)


def in_release_0_3(lab):
    """Its nodes can't free a number, so the machine gets a new one."""
    lab.alarms_expected = LOST
    cluster = lab.cluster(start=False)
    for node in cluster:
        node.programs = release.programs('0.3.0')
    cluster.start()
    node = cluster.followers()[0]
    number = node.id
    wipe(node, join=1)
    refused(lab, cluster, '--peer', number)
    refused(lab, cluster, 'too old to free', number, '--peer', node.peer)
    for name in ('peers', 'clients', 'http'):
        node.settings[name] = node.settings[name].replace('%d=' % number, '4=')
    node.settings['id'] = 4
    wipe(node, join=1)
    equal('steps', interrupted(lab, cluster, number, '--client', node.client,
                               '--peer', node.peer),
          ['removed %d' % number, 'added 4', 'promoted 4',
           'replaced %d' % number])
    survives(lab, cluster)


if __name__ == '__main__':
    run([each_node_under_its_number, a_working_leader_moves,
         killed_and_wiped_again, refusals, in_release_0_3])
