"""`restore --together` after the members have changed, with outdated settings,
and with commands that are killed: one cluster results, or none."""
import os
import shutil
import signal
from typing import Any

import members
import release
from disk import preload
from lab import (BIN, Cluster, Lab, Node, Process, equal, no_larger_files, run,
                 until)
from offline import batond, flags, generation_in, says
from restore_test import ends, save

SMALL_JOURNAL = no_larger_files(1 << 20)


def begin(lab: Lab, node: Node, path: str, *more: str,
          **options: Any) -> Process:
    log = os.path.join(lab.folder, 'restore%d.log' % len(lab.processes))
    return lab.spawn('restore %d' % node.id, [
        os.path.join(BIN, 'batond'), 'restore', path, '--together', '--yes',
        *map(str, flags(node)), *more], log, limits=SMALL_JOURNAL, **options)


def waits(command: Process, words: str) -> None:
    until(words, lambda: words in command.said() or not command.running())
    assert command.running(), command.said()


def grow(lab: Lab, cluster: Cluster, number: int, votes: bool = True) -> Node:
    """The newcomer's settings have only the founders and itself."""
    asked = cluster.running()
    node = members.newcomer(lab, cluster, number)
    node.programs = asked[0].programs
    members.add(lab, cluster, node.start(), asked)
    if votes:
        members.promote(lab, cluster, node, asked)
    cluster.level()
    return node


def stop(cluster: Cluster, *wiped: Node) -> None:
    for node in cluster.running():
        node.kill()
    for node in wiped:
        shutil.rmtree(node.data)


def cannot_start(node: Node) -> None:
    says(batond(*flags(node), code=1), 'unfinished', 'restore.pending')
    says(batond('doctor', node.data, code=4), 'again on all nodes')


def one_cluster(lab: Lab, cluster: Cluster, commands: list[Process],
                voters: int) -> None:
    equal('generations', len(set(map(generation_in, ends(commands, 0)))), 1)
    cluster.start().level()
    status = lab.baton(cluster, 'status', '--wait', '10s')
    equal('voters and members', (status['voters'], len(status['nodes'])),
          (voters, len(cluster.nodes)))
    equal('a key', lab.plain(cluster, 'state', 'get', 'acme/alice',
                             'theme')[0].strip(), 'dark')


def grown_with_a_learner_and_a_moved_node(lab: Lab) -> None:
    cluster = lab.cluster(size=1, reserve_mb=0)
    first, second = cluster.nodes[1], grow(lab, cluster, 2)
    grow(lab, cluster, 3, votes=False)
    path = save(lab, cluster, 'dark')
    stop(cluster, *cluster)
    moved = members.newcomer(lab, cluster, 3)
    alone = begin(lab, first, path)
    waits(alone, 'for node 2, node 3:')
    alone.kill()
    cannot_start(first)
    one_cluster(lab, cluster, [
        begin(lab, node, path) for node in (first, second, moved)], voters=2)


def grown_after_the_snapshot(lab: Lab) -> None:
    cluster = lab.cluster(size=1, reserve_mb=0)
    path = save(lab, cluster, 'dark')
    first, second, third = (cluster.nodes[1], grow(lab, cluster, 2),
                            grow(lab, cluster, 3))
    stop(cluster, first)
    commands = [begin(lab, second, path)]
    waits(commands[0], 'for node 1, node 3:')
    cannot_start(second)
    commands.append(begin(lab, first, path))
    waits(commands[1], 'for node 3:')
    one_cluster(lab, cluster, commands + [begin(lab, third, path)], voters=3)


def grown_under_a_release_without_members_in_snapshots(lab: Lab) -> None:
    cluster = lab.cluster(size=1, start=False, reserve_mb=0)
    first = cluster.nodes[1]
    first.programs = release.programs('0.4.0')
    second = grow(lab, cluster.start(), 2)
    path = save(lab, cluster, 'dark')
    stop(cluster, *cluster)
    first.programs = second.programs = BIN
    alone = begin(lab, first, path)
    waits(alone, 'for node 2:')
    one_cluster(lab, cluster, [alone, begin(lab, second, path)], voters=2)


def replaced_and_then_lost(lab: Lab) -> None:
    cluster = lab.cluster(size=2, reserve_mb=0)
    first, third = cluster.nodes[1], grow(lab, cluster, 3)
    lab.baton(cluster, 'member', 'remove', 2)
    cluster.nodes.pop(2).kill()
    cluster.leader()
    path = save(lab, cluster, 'dark')
    stop(cluster, *cluster)
    commands = [begin(lab, node, path) for node in (first, third)]
    one_cluster(lab, cluster, commands, voters=2)
    says(ends(commands, 0)[0], 'left out node 2')

    stop(cluster)
    del cluster.nodes[3]
    says(ends([begin(lab, first, path, '--without', '2,x')], 2)[0], '4,5')
    one_cluster(lab, cluster, [begin(lab, first, path, '--without', '2,3')],
                voters=1)


def shrunk_after_the_snapshot(lab: Lab) -> None:
    cluster = lab.cluster(size=2, reserve_mb=0)
    path = save(lab, cluster, 'dark')
    removed, = cluster.followers()
    lab.baton(cluster, 'member', 'remove', removed.id)
    stop(cluster)
    del cluster.nodes[removed.id]
    one_cluster(lab, cluster, [begin(lab, node, path) for node in cluster],
                voters=1)


def a_founder_is_left_out_of_peers(lab: Lab) -> None:
    cluster = lab.cluster(size=2, reserve_mb=0)
    path = save(lab, cluster, 'dark')
    stop(cluster, *cluster)
    del cluster.nodes[2]
    first, = cluster
    for name in ('peers', 'clients', 'http'):
        first.settings[name] = first.settings[name].split(',')[0]
    one_cluster(lab, cluster, [begin(lab, first, path)], voters=1)


def a_command_is_killed(lab: Lab) -> None:
    cluster = lab.cluster(size=2, reserve_mb=0)
    first, second = cluster
    path = save(lab, cluster, 'dark')
    stop(cluster)
    env = {'LD_PRELOAD': preload(lab, 'crash_preload'),
           'ASAN_OPTIONS': os.environ.get('ASAN_OPTIONS', '')
           + ':verify_asan_link_order=0'}

    def crash(at: int) -> list[str]:
        doomed = begin(lab, second, path,
                       env=dict(env, CRASH_AT_RENAME=str(at)))
        equal('its end', doomed.ended(), -signal.SIGKILL)
        return os.listdir(second.data)

    # While it writes, the other one waits, and takes up each new attempt.
    other, at = begin(lab, first, path), 1
    while 'restore.pending' not in crash(at):
        until('it is prepared',
              lambda: 'restore.pending' in os.listdir(first.data))
        cannot_start(first)
        at += 1
    assert at > 1
    ends([other], 0)
    cannot_start(second)

    # While it moves the files, both a repeat and a start finish that.
    other = begin(lab, first, path)
    assert 'recovery.out' in crash(at + 1)
    ends([other], 0)
    ends([begin(lab, node, path) for node in cluster], 0)
    other = begin(lab, first, path)
    assert 'recovery.out' in crash(at + 2)
    one_cluster(lab, cluster, [other], voters=2)


if __name__ == '__main__':
    run([grown_with_a_learner_and_a_moved_node, grown_after_the_snapshot,
         grown_under_a_release_without_members_in_snapshots,
         replaced_and_then_lost, shrunk_after_the_snapshot,
         a_founder_is_left_out_of_peers, a_command_is_killed])
