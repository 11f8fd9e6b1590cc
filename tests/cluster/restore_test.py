"""`restore --together`: one command on each node makes one cluster, or changes
nothing."""
import hashlib
import os
import pathlib
import shutil
import signal

from lab import BIN, Relay, equal, no_larger_files, run, until
from offline import batond, content, generation_in, says


def with_files(lab, cluster):
    """Moves each node's settings into a file, and adds a secret."""
    secret = os.path.join(lab.folder, 'secret')
    with open(secret, 'w', encoding='utf-8') as file:
        file.write('this is no secret: every test knows it\n')
    for node in cluster:
        path = node.data + '.conf'
        with open(path, 'w', encoding='utf-8') as file:
            file.write('# ours\nsecret-file = %s\n' % secret + '\n'.join(
                '%s = %s' % item for item in node.settings.items()))
        node.settings = {'config': path}
    return cluster.start()


def settings_of(node):
    with open(node.settings['config'], encoding='utf-8') as file:
        return file.read()


def begin(lab, node, path, *more, limits=None):
    log = os.path.join(lab.folder, 'restore%d.log' % len(lab.processes))
    return lab.spawn('restore %d' % node.id, [
        os.path.join(BIN, 'baton'), 'snapshot', 'restore', path, '--together',
        '--yes', '--config', node.settings['config'], *more], log,
        limits=limits)


def ends(commands, code):
    """Returns the output of each, with single blanks between all words."""
    for one in commands:
        equal('exit code of ' + one.name, one.ended(), code)
    return [' '.join(one.said().split()) for one in commands]


def save(lab, cluster, value):
    path = os.path.join(lab.folder, value + '.snap')
    lab.baton(cluster, 'state', 'set', 'acme/alice', 'theme', value)
    lab.baton(cluster, 'snapshot', 'save', path)
    return path


def one_command_on_each_node(lab):
    cluster = with_files(lab, lab.cluster(start=False, checkpoint_entries=16))
    first, second, third = cluster
    client = Relay(cluster, ttl_ms=600000)
    client.open('acme/alice/laptop', 'one')
    lab.plain(cluster, 'once', 'acme/report', '--key', 'first', '--', 'true')
    path = save(lab, cluster, 'dark')
    written = settings_of(first)
    for attempt in (1, 2):
        client.open('acme/bob/laptop', 'lost')
        highest = client.leader('acme/bob').epoch
        client.close()
        for node in cluster:
            node.kill()
        old = content(first.data)
        shutil.rmtree(second.data)
        with open(os.path.join(third.data, 'identity'), 'wb') as file:
            file.write(b'damaged')
        said = ends([begin(lab, node, path) for node in cluster], 0)
        assert 'and these: acme/report' in said[0], said[0]
        generation, = {generation_in(text) for text in said}
        equal('the settings', settings_of(first),
              written + '\ngeneration = %d\n' % generation)
        folder = os.path.join(first.data, 'before-recovery.%d' % attempt)
        says(said[0], folder)
        aside = content(folder)
        assert 'data.mdb' in aside and aside.items() <= old.items(), aside

        second.start()
        third.start()
        cluster.leader()  # a majority suffices
        first.start()
        client = Relay(cluster, ttl_ms=600000)
        assert highest < client.lease < 2 ** 53
        equal('voters', lab.baton(cluster, 'status', '--wait', '10s')['voters'],
              3)
        for node in cluster:
            equal('the history of node %d' % node.id, lab.baton(
                cluster, 'events', '--from', 1, nodes=[node])[0]['revision'],
                lab.baton(cluster, 'events', '--from', 1)[0]['revision'])
        equal('a key', lab.plain(cluster, 'state', 'get', 'acme/alice',
                                 'theme')[0].strip(), 'dark')
        for number in range(16):
            client.open('acme/carol/laptop', 'tab%d' % number)
        cluster.level()
        cluster.same_state()
    client.close()


def nothing_changes_without_agreement(lab):
    cluster = with_files(lab, lab.cluster(start=False))
    first, second, third = cluster
    dark, light = save(lab, cluster, 'dark'), save(lab, cluster, 'light')
    first.kill()
    second.kill()

    def all_files():
        return [(content(node.data, without=['lock']), settings_of(node))
                for node in (first, second)]
    before = all_files()
    waiting = [begin(lab, node, dark) for node in (first, second)]
    until('they wait for the running node', lambda: all(
        'for node 3:' in one.said() for one in waiting))
    until('they name the reason', lambda: all(
        'batond still runs' in one.said() for one in waiting))
    says(ends([begin(lab, third, dark)], 1)[0], 'stop the node first')
    waiting[1].signal(signal.SIGINT)
    waiting[1].ended()
    until('the offer is withdrawn',
          lambda: 'for node 2, node 3' in waiting[0].said())
    third.kill()
    waiting[1:] = [begin(lab, second, dark), begin(lab, third, light)]
    for text in ends(waiting, 1):
        says(text, 'nothing was changed')
        assert 'peer_down' not in text and 'of cluster' not in text, text
    says(waiting[2].said(), 'another snapshot', 'copy one file')
    equal('the files', all_files(), before)
    says(ends([begin(lab, first, dark, '--cluster', 'other')], 1)[0],
         'another cluster')
    says(batond('recover', '--force-new-cluster', '--together', code=2),
         'only one node')

    # A failure after the agreement is one of all nodes, too.
    waiting = [begin(lab, node, dark) for node in (first, second)]
    full = begin(lab, third, dark, limits=no_larger_files(8192))
    says(ends([full], 1)[0], 'again on all nodes')
    ends(waiting, 1)
    equal('the files', all_files(), before)

    # One node's knowledge of high epochs counts for all.
    above = 10 ** 15
    ends([begin(lab, first, '--empty'), begin(lab, second, '--empty'),
          begin(lab, third, '--empty', '--above', str(above))], 0)
    cluster.start()
    assert Relay(cluster).lease > above


def an_encrypted_backup_restores_all_nodes(lab):
    key, folder = (pathlib.Path(lab.folder, name) for name in ('key', 'saved'))
    key.touch(0o600)
    key.write_text(os.urandom(32).hex() + '\n')
    folder.mkdir()
    cluster = with_files(lab, lab.cluster(
        start=False, data_key_file=key, backup_dir=folder,
        backup_every='300ms'))
    lab.baton(cluster, 'state', 'set', 'acme/needle', 'theme', 'dark')
    written = cluster.leader().status().self.commit
    follower = cluster.followers()[0]
    until('a backup', lambda: follower.status().backup.revision >= written)
    path = folder / follower.status().backup.file
    for node in cluster:
        node.kill()
    ends([begin(lab, node, path) for node in cluster], 0)
    for one in (*folder.iterdir(), *pathlib.Path(follower.data).rglob('*')):
        assert not one.is_file() or b'needle' not in one.read_bytes(), one
    cluster.start()
    equal('a key', lab.plain(cluster, 'state', 'get', 'acme/needle',
                             'theme')[0].strip(), 'dark')


def each_node_restores_under_its_own_key(lab):
    cluster = lab.cluster(start=False, reserve_mb=0, checkpoint_entries=16)
    old, lost, new = (os.urandom(32).hex() for _ in range(3))

    def give_keys(node, *keys):
        path = pathlib.Path(node.data + '.keys')
        path.touch(0o600)
        path.write_text('\n'.join(keys) + '\n')
        return path
    for node in cluster:
        node.settings['data-key-file'] = give_keys(node, lost)
    first, second, third = with_files(lab, cluster)
    path = os.path.join(lab.folder, 'baton.snap')
    lab.baton(cluster, 'state', 'set', 'acme/needle', 'theme', 'dark')
    lab.baton(cluster, 'snapshot', 'save', path, '--data-key-file',
              give_keys(first, old))
    for node in cluster:
        node.kill()
    give_keys(second, 'none', old)
    before = content(third.data)
    waiting = [begin(lab, node, path) for node in (first, second)]
    says(ends([begin(lab, third, path)], 1)[0], 'wrong keys')
    equal('its files', content(third.data), before)

    # The others still wait, and no node needs the key of its old data.
    give_keys(third, new, old)
    ends(waiting + [begin(lab, third, path)], 0)
    for node, key in ((first, old), (second, None), (third, new)):
        for file in pathlib.Path(node.data).glob('*'):
            assert not key or not file.is_file() or \
                b'needle' not in file.read_bytes(), file
        give_keys(node, key or 'none')
        equal('its key', node.start().status().self.data_key,
              hashlib.sha256(key.encode()).hexdigest()[:16] if key else '')
    client = Relay(cluster)
    for number in range(16):
        client.open('acme/carol/laptop', 'tab%d' % number)
    cluster.level()
    cluster.same_state()
    equal('a key', lab.plain(cluster, 'state', 'get', 'acme/needle',
                             'theme')[0].strip(), 'dark')


if __name__ == '__main__':
    run([one_command_on_each_node, nothing_changes_without_agreement,
         an_encrypted_backup_restores_all_nodes,
         each_node_restores_under_its_own_key])
