"""With data-key-file, no user's name or value is on a node's disk or in a
snapshot, and the key changes node by node (promise 88)."""
import hashlib
import os
import pathlib
import shutil
import signal

import release
from lab import Relay, equal, no_larger_files, path_of, run, until
from offline import batond, content, flags, recover, restore, says

SMALL = no_larger_files(4 << 20)  # a short journal is searched sooner
A, B, C = (os.urandom(32).hex() for _ in range(3))


def id_of(key):
    return hashlib.sha256(key.encode()).hexdigest()[:16]


def key_file(lab, *keys):
    path = pathlib.Path(lab.folder, 'keys-' + id_of(' '.join(keys)))
    path.write_text(''.join(key + '\n' for key in keys), encoding='ascii')
    return str(path)


class Users:
    """Writes random names and values. LZ4 can't shorten them, so each is whole
    at least once in a block that has it."""

    def __init__(self, cluster):
        self.client = Relay(cluster, ttl_ms=600000)
        self.words = []
        self.values = {}

    def word(self):
        self.words.append('w' + os.urandom(10).hex())
        return self.words[-1]

    def write(self):
        group, key, value = self.word() + '/' + self.word(), self.word(), \
            self.word()
        self.client.open(group + '/' + self.word(), self.word())
        equal('put', self.client.command('put_key', {
            'group': path_of(group), 'key': key,
            'value': value.encode()}).status, 'OK')
        self.values[group, key] = value

    def found_in(self, place):
        """Returns the words whose middle is in a file, or in a folder's."""
        place = pathlib.Path(place)
        data = b''.join(path.read_bytes().rstrip(b'\0')
                        for path in [place, *place.rglob('*')]
                        if path.is_file())
        return [word for word in self.words if any(
            word[at:at + 10].encode() in data for at in (1, 11))]

    def check(self, lab, cluster):
        for (group, key), value in list(self.values.items())[::5]:
            equal('a value', lab.plain(cluster, 'state', 'get', group,
                                       key)[0].strip(), value)


def give_keys(lab, node, *keys):
    node.settings.pop('data-key-file', None)
    if keys:
        node.settings['data-key-file'] = key_file(lab, *keys)


def restart(lab, node, *keys, how=signal.SIGKILL):
    if node.running():
        node.signal(how)
        node.process.ended()
    give_keys(lab, node, *keys)
    equal('its key', node.start(limits=SMALL).status().self.data_key,
          id_of(keys[0]) if keys and keys[0] != 'none' else '')


def keys_change_node_by_node(lab):
    cluster = lab.cluster(start=False, checkpoint_entries=16, reserve_mb=0,
                          log_keep_entries=0)
    for node in cluster:
        restart(lab, node)
    users = Users(cluster)
    users.write()
    cluster.level()
    for node in cluster:
        equal('the search', users.found_in(node.data), users.words)

    def change(node, *keys, away=0):
        """After `away` writes without it, the node needs a snapshot."""
        last = node.status().self.log_last
        if away:
            node.kill()
            for _ in range(away):
                users.write()
        restart(lab, node, *keys,
                how=signal.SIGTERM if node.id == 2 else signal.SIGKILL)
        users.write()
        cluster.level()
        if away:
            assert node.status().self.log_first > last + 1
        if node.status().self.data_key:
            equal('in clear', users.found_in(node.data), [])

    one, two, three = cluster
    change(one, A, away=18)  # from a node without a key
    change(two, B)
    says(lab.plain(cluster, 'status')[0],
         '1: ' + id_of(A), '2: ' + id_of(B), '3: none')
    change(three, away=18)  # to a node without a key
    change(three, C, away=18)  # from a node with another key
    change(one, C, A)
    says(one.said(), 'data_converted from=%s to=%s' % (id_of(A), id_of(C)),
         'unused="%s"' % id_of(A))
    change(one, C)
    equal('keys', sorted(node['data_key'] for node in lab.baton(
        cluster, 'status')['nodes']), sorted(map(id_of, (C, B, C))))
    change(two, 'none', B)
    change(two)
    for _ in range(8):  # up to the next checkpoint
        users.write()
    cluster.same_state()
    users.check(lab, cluster)
    two.kill()
    says(batond('doctor', two.data), 'format 4', 'verdict sound')


def encrypted_node(lab):
    cluster = lab.cluster(size=1, start=False, checkpoint_entries=16,
                          reserve_mb=0)
    restart(lab, cluster.nodes[1], A)
    users = Users(cluster)
    for _ in range(11):
        users.write()
    users.client.close()
    return cluster, cluster.nodes[1], users


def a_wrong_key_is_named(lab):
    cluster, node, users = encrypted_node(lab)
    give_keys(lab, node, B)
    says(batond('--check', *flags(node), code=2), id_of(A), 'wrong keys')
    give_keys(lab, node, B, A)
    batond('--check', *flags(node))
    node.kill()
    equal('in clear', users.found_in(node.data), [])
    before = content(node.data, without=['lock', 'lock.mdb'])
    for keys, words in (((), 'no key was given'),
                        ((B, 'none'), 'wrong keys (%s,none)' % id_of(B))):
        give_keys(lab, node, *keys)
        given = ['--data-key-file', key_file(lab, *keys)] if keys else []
        for text in (batond(*flags(node), code=1),
                     batond('--check', *flags(node), code=2),
                     batond('doctor', node.data, *given, code=4),
                     recover(node, '--yes', code=1)):
            says(text, 'encrypted with key ' + id_of(A), words)
            assert 'damaged' not in text, text
    give_keys(lab, node, A[1:])
    says(batond(*flags(node), code=2), 'data-key-file', ':1: expected a key')
    says(batond('--check', *flags(node), code=2), '1 fault')
    give_keys(lab, node, A)
    says(batond(*flags(node), '--compatible-with', '0.3.0', code=2),
         'finish the upgrade first')
    equal('its files', content(node.data, without=['lock', 'lock.mdb']), before)
    says(batond('doctor', node.data, '--data-key-file', key_file(lab, B, A)),
         'format 5', 'data key ' + id_of(A), '11 sessions', 'verdict sound')
    give_keys(lab, node, B, A)
    recover(node, '--yes')
    equal('after a recovery', users.found_in(node.data), [])
    restart(lab, node, B)
    users.check(lab, cluster)


def a_check_survives_a_damaged_database(lab):
    _, node, _ = encrypted_node(lab)
    node.kill()
    # LMDB's first two pages lead to the others, whose absence is a SIGBUS.
    os.truncate(os.path.join(node.data, 'data.mdb'),
                2 * os.sysconf('SC_PAGESIZE'))
    before = content(node.data)
    batond('--check', *flags(node))
    equal('its files', content(node.data), before)


def the_key_stays_outside_the_data(lab):
    node = lab.cluster(size=1, start=False).nodes[1]
    os.makedirs(node.data, exist_ok=True)
    inside = shutil.copy(key_file(lab, A), node.data)
    says(batond(*flags(node), '--data-key-file', inside, code=2),
         'data-key-file', 'outside `data`')


def snapshots_are_encrypted(lab):
    cluster, node, users = encrypted_node(lab)
    path = pathlib.Path(lab.folder, 'baton.snap')
    with_b = ('--data-key-file', key_file(lab, B))

    def verify(*more, code=4):
        return batond('snapshot', 'verify', path, *more, program='baton',
                      code=code)
    says(lab.baton(cluster, 'snapshot', 'save', path, code=4)['message'],
         '--data-key-file', '--unencrypted')
    equal('files', list(path.parent.glob('baton.snap*')), [])
    lab.baton(cluster, 'snapshot', 'save', path, '--unencrypted')
    equal('the search', users.found_in(path), users.words)
    equal('its key', lab.baton(cluster, 'snapshot', 'save', path,
                               *with_b)['data_key'], id_of(B))
    equal('in clear', users.found_in(path), [])
    says(verify(), id_of(B), 'no key was given')
    says(verify('--data-key-file', key_file(lab, A)), id_of(B), 'wrong keys')
    says(batond('snapshot', 'verify', path, program='baton',
                env={'BATON_DATA_KEY_FILE': with_b[1]}), 'is sound')

    good = path.read_bytes()
    equal('the hash', hashlib.sha256(good[:-32]).digest(), good[-32:])
    for at in (17, 30, 45, 52, 60, len(good) // 2, len(good) - 33):
        forged = good[:at] + bytes([good[at] ^ 4]) + good[at + 1:-32]
        path.write_bytes(forged + hashlib.sha256(forged).digest())
        says(verify(*with_b), 'is damaged')
    path.write_bytes(good)

    node.kill()
    shutil.rmtree(node.data)
    says(restore(node, path, '--yes', code=1), id_of(B), 'wrong keys')
    give_keys(lab, node, C, B)
    with path.open('rb') as file:
        says(restore(node, '-', '--yes', stdin=file), 'data key ' + id_of(C))
    equal('after a restore', users.found_in(node.data), [])
    restart(lab, node, C)
    users.check(lab, cluster)


def backups_get_the_new_key_at_once(lab):
    cluster, node, users = encrypted_node(lab)
    folder = pathlib.Path(lab.folder, 'backups')
    folder.mkdir()
    node.settings.update({'backup-dir': folder, 'backup-every': '1h',
                          'backup-keep': 1})
    for keys in ((A,), (B, A)):
        restart(lab, node, *keys)
        until('a backup', lambda: node.said().count('backup_saved') == len(keys)
              and len(list(folder.iterdir())) == 1)
        path, = folder.iterdir()
        equal('in clear', users.found_in(folder), [])
        equal('its key', lab.baton(
            cluster, 'snapshot', 'verify', path, '--data-key-file',
            key_file(lab, *keys))['data_key'], id_of(keys[0]))


def releases_refuse_it(lab):
    cluster, node, users = encrypted_node(lab)
    path = os.path.join(lab.folder, 'baton.snap')
    lab.baton(cluster, 'snapshot', 'save', path, '--data-key-file',
              key_file(lab, A))
    node.kill()
    give_keys(lab, node)
    before = content(node.data, without=['lock', 'lock.mdb'])
    for version in ('0.1.0', '0.3.0'):
        old = os.path.join(release.programs(version), 'batond')
        says(batond(*flags(node), program=old, code=1), 'format 5')
    says(batond('doctor', node.data, program=old, code=4), 'format 5')
    says(batond('snapshot', 'verify', path, program=old[:-1], code=4),
         'newer format')
    equal('its files', content(node.data, without=['lock', 'lock.mdb']), before)
    restart(lab, node, A)
    users.check(lab, cluster)


if __name__ == '__main__':
    run([keys_change_node_by_node, a_wrong_key_is_named,
         a_check_survives_a_damaged_database, the_key_stays_outside_the_data,
         snapshots_are_encrypted, backups_get_the_new_key_at_once,
         releases_refuse_it])
