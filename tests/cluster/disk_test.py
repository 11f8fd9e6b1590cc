"""Disk failures and damaged data. The node exits with a clear message and a
non-zero code, and no acknowledged change is lost."""
import os
import shutil
import signal
import subprocess

import wire
from disk import Disk
from lab import (PATIENCE, Relay, Skip, clean_environment, equal,
                 no_larger_files, run, until)
from load import Load


def refuses_to_start(node, *words, **settings):
    """Expects the node to exit with an error that has these words. Returns
    its output."""
    before = len(node.said())
    node.start(**settings)
    code = node.process.ended()
    said = node.said()[before:]
    assert code not in (0, 2) and code > 0, 'exit code %d: %s' % (code, said)
    last = [line for line in said.splitlines() if ' error ' in line]
    assert last, 'no error in: %s' % said
    for word in words:
        assert word in ' '.join(last), 'without "%s": %s' % (word, last)
    return said


def with_data(lab):
    """Returns a cluster with ten sessions, and a follower that has them
    all."""
    cluster = lab.cluster()
    relay = Relay(cluster)
    for at in range(10):
        relay.open('acme/alice/laptop', 'needle-%d' % at)
    cluster.level()
    return cluster, cluster.followers()[0]


def in_use(lab):
    cluster, node = with_data(lab)
    first = node.process
    refuses_to_start(node, str(first.pid))
    assert first.running()
    node.process = first
    equal('status', node.status().node, node.id)
    cluster.level()


def foreign_directory(lab):
    cluster, node = with_data(lab)
    node.kill()
    refuses_to_start(node, 'cluster', cluster='another')
    other = cluster.nodes[node.id % 3 + 1]
    refuses_to_start(node, 'node', id=other.id,
                     listen_peer=node.peer, listen_client=node.client)
    node.start()
    cluster.leader()
    cluster.level()
    # A directory with other files must not become a data directory.
    node.kill()
    strange = os.path.join(lab.folder, 'strange')
    os.mkdir(strange)
    with open(os.path.join(strange, 'letter.txt'), 'w',
              encoding='utf-8') as file:
        file.write('Dear Sir or Madam')
    refuses_to_start(node, strange, data=strange)
    equal('untouched', os.listdir(strange), ['letter.txt'])


def database_lost(lab):
    """With an identity but no database, the node has lost data that it
    acknowledged, so it must not start."""
    cluster, node = with_data(lab)
    node.kill()
    os.remove(os.path.join(node.data, 'data.mdb'))
    refuses_to_start(node, 'data')
    refuses_to_start(node, 'data')
    equal('the others', len(lab.sessions(cluster, 'acme')), 10)


def identity_lost(lab):
    cluster, node = with_data(lab)
    node.kill()
    os.remove(os.path.join(node.data, 'identity'))
    refuses_to_start(node, 'identity')
    with open(os.path.join(node.data, 'identity'), 'w',
              encoding='utf-8') as file:
        file.write('baton-identity 2\ncluster 42\n')
    refuses_to_start(node, 'identity')
    equal('the others', len(lab.sessions(cluster, 'acme')), 10)


def damaged_record(lab):
    """One byte of an acknowledged entry has changed."""
    cluster, node = with_data(lab)
    node.signal(signal.SIGTERM)
    equal('stopped', node.process.ended(), 0)
    path = os.path.join(node.data, 'data.mdb')
    with open(path, 'rb') as file:
        bytes_ = file.read()
    assert b'needle-7' in bytes_
    with open(path, 'wb') as file:
        file.write(bytes_.replace(b'needle-7', b'needle-8'))
    refuses_to_start(node, 'log entry', 'damaged')
    with open(path, 'wb') as file:
        file.write(bytes_)
    node.start()
    cluster.leader()
    cluster.level()


def wiped_directory(lab):
    """A node that lost its directory may have forgotten votes. The others
    refuse it and raise an alarm."""
    lab.alarms_expected = ('another data directory',)
    cluster, node = with_data(lab)
    others = [one for one in cluster if one is not node]
    node.kill()
    shutil.rmtree(node.data)
    node.start()
    for other in others:
        until('an alarm on node %d' % other.id, lambda one=other: any(
            'node %d ' % node.id in text for text in one.status().alarms))
    assert node.status().self.applied <= 1, 'the cluster accepted it'
    leader = cluster.leader(others)
    Relay(cluster).open('acme/alice/laptop', 'after')
    leader.kill()
    rest = others[0] if leader is others[1] else others[1]
    until('no majority', lambda: rest.status().leader == 0)
    equal('it leads nothing', node.status().self.role != 'leader', True)
    status = lab.baton(cluster, 'status', nodes=[rest], code=3,
                       timeout='1s')[0]
    assert status['alarms'], status
    leader.start()
    cluster.leader(others)
    equal('sessions', len(lab.sessions(cluster, 'acme', nodes=others)), 11)


def older_image(lab):
    """A restored older copy of the directory misses entries that the node
    acknowledged."""
    lab.alarms_expected = ('an older image',)
    cluster, node = with_data(lab)
    node.kill()
    image = os.path.join(lab.folder, 'image')
    shutil.copytree(node.data, image, ignore=lambda *_: ['admin.sock'])
    for _ in range(2):
        node.start()
        cluster.leader()
        cluster.level()
        node.kill()
    shutil.rmtree(node.data)
    shutil.copytree(image, node.data)
    node.start()
    others = [one for one in cluster if one is not node]
    for other in others:
        until('an alarm on node %d' % other.id, lambda one=other: any(
            'older' in text for text in one.status().alarms))
    equal('sessions', len(lab.sessions(cluster, 'acme', nodes=others)), 10)


# --- the disk itself ---------------------------------------------------------

def lead(lab, cluster, node):
    """Makes the node the Raft leader. A node that has just restarted may
    refuse at first."""
    def leads():
        made = subprocess.run(
            lab.command(cluster, ['transfer', node.id]),
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
            env=clean_environment(), timeout=30, check=False)
        return made.returncode == 0 and cluster.leader() is node
    until('node %d leads' % node.id, leads)


def faulty_leader(lab, fault, **settings):
    """Returns a cluster in which only the leader uses the faulty disk."""
    cluster = lab.cluster(**settings)
    leader = cluster.leader()
    leader.kill()
    cluster.leader()
    leader.start(env=fault.env)
    cluster.leader()
    lead(lab, cluster, leader)
    return cluster, leader


def ended_with(node, *words, patience=PATIENCE):
    code = node.process.ended(patience)
    assert code not in (0, -signal.SIGABRT, -signal.SIGSEGV), code
    errors = [line for line in node.said().splitlines() if ' error ' in line]
    for word in words:
        assert word.lower() in ' '.join(errors).lower(), \
            'without "%s": %s' % (word, errors)


def failing_sync(lab):
    fault = Disk(lab)
    cluster, leader = faulty_leader(lab, fault)
    load = Load(cluster)
    load.each_opened(10)
    fault.set('error 5')
    ended_with(leader, 'Input/output error')
    load.each_opened(len(load.openers[0].acknowledged) + 5)
    load.finish()
    load.check(lab)
    fault.set('')
    leader.start(env=fault.env)
    cluster.leader()
    cluster.level()


def failing_sync_everywhere(lab):
    """All disks fail at once and all nodes exit. After a restart, every
    acknowledged change is there."""
    fault = Disk(lab)
    cluster = lab.cluster(start=False)
    for node in cluster:
        node.start(env=fault.env)
    cluster.leader()
    relay = Relay(cluster)
    opened = [relay.open('acme/alice/laptop', 'tab-%d' % at).id
              for at in range(50)]
    fault.set('error 28')
    late = relay.try_once(1.0, command={
        'lease': relay.lease, 'sequence': 51, 'open_session': {
            'path': {'namespace': 'acme', 'group': 'alice', 'device': 'd'},
            'tab': 'late', 'secret': bytes(16)}})
    assert late is None or late.status != 'OK', late
    ended_with(ended_first(cluster), 'full')
    for node in cluster.running():
        node.kill()
    fault.set('')
    relay.close()
    for node in cluster:
        node.start()
    cluster.leader()
    found = {int(one['session']) for one in lab.sessions(cluster, 'acme')}
    equal('acknowledged, and lost', set(opened) - found, set())
    assert len(found) <= 51


def ended_first(cluster):
    return until('a node stops', lambda: next(
        (node for node in cluster if not node.running()), None))


def full_disk(lab):
    """A real disk of 16 MiB. The leader exits cleanly and the others
    continue. With free space, it works again."""
    if os.getuid() != 0:
        raise Skip('mounting a small disk takes root')
    cluster = lab.cluster(start=False, log_keep_entries=100000, reserve_mb=2)
    small = cluster.nodes[1]
    os.mkdir(small.data, 0o700)
    mounted = subprocess.run(
        ['mount', '-t', 'tmpfs', '-o', 'size=16m', 'none', small.data],
        stderr=subprocess.PIPE, text=True, check=False)
    if mounted.returncode != 0:
        raise Skip('mounting is not allowed: ' + mounted.stderr.strip())
    lab.undo.append(lambda: subprocess.run(['umount', small.data],
                                           check=False))
    for node in cluster:
        node.start()
    cluster.leader()
    lead(lab, cluster, small)
    kept = Relay(cluster)
    first = kept.open('acme/alice/laptop', 'tab-1').id
    bench = lab.spawn('bench', lab.command(
        cluster, ['bench', 'open', '--clients', 2, '--total', 200000,
                  '--pipeline', 100, '--ttl', '10m']),
        os.path.join(lab.folder, 'bench.log'))
    ended_with(small, 'full', patience=4 * PATIENCE)
    bench.end()
    after = kept.open('acme/alice/laptop', 'tab-2').id
    found = {int(one['session'])
             for one in lab.sessions(cluster, 'acme')}
    equal('sessions', found, {first, after})
    subprocess.run(['mount', '-o', 'remount,size=200m', small.data],
                   check=True)
    small.start()
    cluster.leader()
    cluster.level()


def file_size_limit(lab):
    """A limit on file sizes acts like a disk that gets full during a write."""
    cluster = lab.cluster(start=False)
    small = cluster.nodes[1]
    for node in cluster:
        node.start(limits=no_larger_files(2 << 20) if node is small else None)
    load = Load(cluster)
    # A busy machine takes long to write 2 MiB.
    ended_with(small, 'writing or syncing failed', patience=8 * PATIENCE)
    load.each_opened(len(load.openers[0].acknowledged) + 5)
    load.finish()
    load.check(lab)
    small.start()
    cluster.leader()
    cluster.level()


def hanging_leader(lab):
    """The node reports the stall on its admin socket, and stops leading."""
    fault = Disk(lab)
    cluster, leader = faulty_leader(lab, fault)
    load = Load(cluster)
    load.each_opened(10)
    fault.stall()
    others = [node for node in cluster if node is not leader]
    new = cluster.leader(others)
    assert new is not leader
    status = wire.ask_admin(leader.admin, 1.0, status={}).status_result
    equal('answers', status.node, leader.id)
    until('it knows how long the disk has hung',
          lambda: leader.status().self.disk_ms > 500)
    assert leader.status().self.role != 'leader'
    assert leader.metrics()['baton_store_oldest_wait_microseconds'] > 500000
    load.each_opened(len(load.openers[0].acknowledged) + 5)
    fault.release()
    load.finish()
    load.check(lab)
    cluster.leader()
    cluster.level()
    equal('its disk works', leader.status().self.disk_ms < 500, True)


def hanging_follower(lab):
    """A stalled follower doesn't slow the cluster down, and SIGTERM still
    ends it while its disk hangs."""
    fault = Disk(lab)
    cluster, slow = faulty_leader(lab, fault)
    lead(lab, cluster, cluster.followers()[0])
    load = Load(cluster)
    load.each_opened(10)
    fault.stall()
    load.each_opened(len(load.openers[0].acknowledged) + 100)
    load.finish()
    load.check(lab)
    slow.signal(signal.SIGTERM)
    equal('exit code', slow.process.ended(), 0)
    fault.release()
    slow.start()
    cluster.leader()
    cluster.level()


if __name__ == '__main__':
    run([in_use, foreign_directory, database_lost, identity_lost,
         damaged_record, wiped_directory, older_image, failing_sync,
         failing_sync_everywhere, full_disk, file_size_limit,
         hanging_leader, hanging_follower])
