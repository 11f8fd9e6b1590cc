"""Scheduled snapshots: verified, kept, reported, and harmless when they
fail."""
import errno
import os
import re
import shutil
import signal
import stat

from disk import Disk
from lab import Relay, await_log, equal, path_of, run, until
from offline import batond, flags, restore, says

OURS = re.compile(r'lab-node\d-\d{6}-\d{8}T\d{6}Z\.snap')


def folder_in(lab, name='backups'):
    path = os.path.join(lab.folder, name)
    os.mkdir(path)
    return path


def files_of(folder, node):
    return sorted(name for name in os.listdir(folder) if OURS.fullmatch(name)
                  and name.startswith('lab-node%d-' % node.id))


def backup(node, what, condition):
    """Returns the node's BackupStatus, once it meets the condition."""
    def met():
        found = node.status().backup
        return found if condition(found) else None
    return until('node %d: %s' % (node.id, what), met)


def serial(name):
    return int(name.split('-')[2]) if name else 0


def each_node_saves_and_keeps_its_own(lab):
    folder = folder_in(lab)
    strangers = ['notes.txt', 'lab-node1-000001.snap',
                 'lab-node11-000001-20260101T000000Z.snap',
                 'lab2-node1-000001-20260101T000000Z.snap',
                 'lab-node1-000001-20260101T000000Z.snap.gpg']
    for name in strangers:
        with open(os.path.join(folder, name), 'wb'):
            pass
    cluster = lab.cluster(backup_dir=folder, backup_every='400ms',
                          backup_keep=2)
    root = os.path.join(lab.folder, 'root')
    lab.baton(cluster, 'auth', 'add', 'root', '--role', 'admin', '--out', root)
    client = Relay(cluster)
    for number in range(8):  # more than one page
        written = client.command('put_key', {
            'group': path_of('acme/alice'), 'key': 'big/%d' % number,
            'value': b'x' * 60000}).reply.revision
    client.close()
    lab.flags = ['--token-file', root]
    lab.baton(cluster, 'auth', 'enable', '--force')
    last = {node: backup(node, 'its fourth backup', lambda one: serial(
        one.file) >= 4 and one.revision > written) for node in cluster}

    def texts():
        return [(one['actor'], one['text'])
                for one in lab.baton(cluster, 'events', '--from', 1)
                if one['event'] == 'cluster_changed']
    for node, one in last.items():
        equal('its error', one.error, '')
        event = ('node:%d' % node.id,
                 'backup %s saved at revision %d' % (one.file, one.revision))
        until('the event', lambda event=event: event in texts())
        await_log(node.process, 'backup_saved file=' + one.file)
        assert node.metrics()['baton_backup_last_success_timestamp_seconds'] \
            >= one.saved_ms // 1000
    says(lab.plain(cluster, 'status')[0], 'backup of node 2: lab-node2-')
    for one in lab.baton(cluster, 'status')['nodes']:
        equal('in JSON', one['backup']['keep'], 2)

    follower = cluster.followers()[0]
    for node in cluster:
        node.kill()
    for node in cluster:
        # A third one is there for a moment, until the oldest is deleted.
        assert len(files_of(folder, node)) in (2, 3), os.listdir(folder)
    assert set(strangers) < set(os.listdir(folder))
    path = os.path.join(folder, files_of(folder, follower)[-1])
    equal('the mode', stat.S_IMODE(os.stat(path).st_mode), 0o600)
    assert not lab.baton(cluster, 'snapshot', 'verify', path)['stale']
    shutil.rmtree(follower.data)
    says(restore(follower, path, '--yes'), '8 keys')


def a_restart_keeps_the_schedule(lab):
    folder = folder_in(lab)
    cluster = lab.cluster(size=1, backup_dir=folder, backup_keep=3)
    node = cluster.nodes[1]
    first = backup(node, 'a backup', lambda one: one.file)
    equal('the default', first.every_ms, 3600000)
    node.kill()
    with open(os.path.join(folder, 'lab-node1.part'), 'wb'):
        pass
    cluster.start()
    found = backup(node, 'the old one', lambda one: one.file)
    equal('its time', found.saved_ms, first.saved_ms)
    # This takes the same steps as a backup that the start had made due.
    lab.baton(cluster, 'snapshot', 'save', os.path.join(lab.folder, 'by-hand'))
    equal('the files', os.listdir(folder), [first.file])

    # The last good file is recent, but doesn't hide a damaged one after it.
    node.kill()
    damaged = first.file.replace('-000001-', '-000002-')
    os.truncate(shutil.copy(os.path.join(folder, first.file),
                            os.path.join(folder, damaged)), first.bytes - 1)
    node.start()
    backup(node, 'a new one', lambda one: serial(one.file) == 3)
    await_log(node.process, 'backup_failed', damaged + ' is damaged')


def waits_for(disk, node):
    """True if the node waits for the lock of a stalled disk."""
    with open('/proc/locks', encoding='utf-8') as file:
        return re.search(r'-> FLOCK .* %d \S+:%d ' % (
            node.process.pid, os.stat(disk.path).st_ino), file.read())


def a_failure_is_reported_and_harms_nothing(lab):
    folder = os.path.join(lab.folder, 'backups')
    cluster = lab.cluster(size=1, start=False, backup_dir=folder, reserve_mb=0,
                          backup_every='100ms', backup_keep=1)
    disk = Disk(lab)
    node = cluster.nodes[1].start(
        env=dict(disk.env, DISK_ONLY=os.path.realpath(folder)))
    says(backup(node, 'a failure', lambda one: one.error).error,
         folder, 'No such file')
    await_log(node.process, 'backup_failed')
    says(lab.plain(cluster, 'status', '--wait', '10s')[0], 'none yet; FAILED')
    assert node.metrics()['baton_backup_failures_total'] > 0
    assert not os.path.exists(folder)
    os.mkdir(folder)
    backup(node, 'a backup', lambda one: one.file and not one.error)

    disk.set('error %d' % errno.ENOSPC)
    good = backup(node, 'a full disk', lambda one: 'No space' in one.error).file
    equal('the files', files_of(folder, node), [good])
    lab.baton(cluster, 'snapshot', 'verify', os.path.join(folder, good))
    lab.baton(cluster, 'snapshot', 'save', os.path.join(lab.folder, 'by-hand'))

    # While the folder hangs, the node works, and the part gets damaged.
    disk.stall()
    part = os.path.join(folder, 'lab-node1.part')
    until('the write hangs', lambda: waits_for(disk, node))
    lab.baton(cluster, 'state', 'set', 'acme/alice', 'theme', 'dark')
    os.truncate(part, 1 << 20)
    disk.release()
    until('the refusal', lambda: 'the new file is damaged' in node.said())
    backup(node, 'a backup', lambda one: one.file > good and not one.error)
    disk.stall()
    until('the write hangs', lambda: waits_for(disk, node))
    node.signal(signal.SIGTERM)
    equal('its exit code', node.process.ended(), 0)
    disk.release()


def a_cut_off_node_displaces_nothing(lab):
    folder = folder_in(lab)
    cluster = lab.cluster(start=False, backup_every='100ms', backup_keep=1)
    node = cluster.nodes[1]
    node.settings['backup-dir'] = folder
    cluster.start()
    backup(node, 'a backup', lambda one: one.file)
    cluster.nodes[2].kill()
    cluster.nodes[3].kill()
    failed = backup(node, 'a failure', lambda one: 'no majority' in one.error)
    equal('the files', files_of(folder, node), [failed.file])


def wrong_settings_are_named(lab):
    node = lab.cluster(size=1, start=False).nodes[1]
    for name, value, words in (('every', '60', 'such as 30m'),
                               ('every', '0s', 'from 100ms'),
                               ('keep', '0', 'from 1'),
                               ('dir', node.data + '/saved', 'outside `data`')):
        says(batond(*flags(node), '--backup-' + name, value, code=2),
             'backup-' + name, words)


if __name__ == '__main__':
    run([each_node_saves_and_keeps_its_own, a_restart_keeps_the_schedule,
         a_failure_is_reported_and_harms_nothing,
         a_cut_off_node_displaces_nothing, wrong_settings_are_named])
