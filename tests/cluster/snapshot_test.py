"""Snapshots: saved online, verified, and restored into a new cluster whose
epochs are above all earlier ones."""
import hashlib
import json
import os
import re
import shlex
import shutil
import stat
import subprocess

import wire
from lab import (BIN, Relay, clean_environment, equal, no_larger_files,
                 path_of, run, until)
from offline import batond, content, flags, generation_in, restore, says

SECRET = b'0123456789abcdef'
GROUP = path_of('acme/alice')
# No session ends while a test waits for a busy machine.
POLICY = '{"margin": 77, "session_grace_ms": 600000}'


def put(client, key, value):
    answer = client.command('put_key', {'group': GROUP, 'key': key,
                                        'value': value})
    equal('put', answer.status, 'OK')
    return answer.reply.id


def events(lab, cluster):
    return lab.baton(cluster, 'events', '--from', 1)


def wipe(cluster):
    for node in cluster.running():
        node.kill()
    for node in cluster:
        shutil.rmtree(node.data, ignore_errors=True)


def first_part(node, **watch):
    stream = wire.Stream(node.client)
    try:
        return stream.call(watch=watch).watch
    finally:
        stream.close()


def a_restore_has_everything_and_higher_epochs(lab):
    cluster = lab.cluster(checkpoint_entries=16)
    path = os.path.join(lab.folder, 'baton.snap')
    lab.baton(cluster, 'policy', 'set', 'acme', '-', stdin=POLICY)
    lab.baton(cluster, 'limits', 'set', 'sessions_max=5000')
    client = Relay(cluster, ttl_ms=600000)
    session = client.open('acme/alice/laptop', 'one', SECRET).id
    client.open('acme/needle/laptop', 'one')
    lab.baton(cluster, 'forget', 'acme/needle')
    for number in range(12):  # more than one page
        put(client, 'big/%d' % number, bytes([number]) * 60000)
    held = client.leader('acme/alice').epoch
    last = put(client, 'theme', b'dark')
    saved = lab.baton(cluster, 'snapshot', 'save', path,
                      nodes=cluster.followers()[:1])
    assert int(saved['revision']) >= last and not saved['stale'], saved
    equal('the mode', stat.S_IMODE(os.stat(path).st_mode), 0o600)
    equal('verify', lab.baton(cluster, 'snapshot', 'verify', path), saved)
    cluster.level()
    history = [one for one in events(lab, cluster)
               if int(one['revision']) <= int(saved['revision'])]
    equal('events in the file', saved['events'], len(history))

    client.command('close_session', {'session': session})
    client.open('acme/alice/phone', 'lost')
    highest = put(client, 'theme', b'lost')
    ids = {cluster.leader().status().cluster}
    node = cluster.nodes[2]
    for _ in range(2):
        client.close()
        wipe(cluster)
        says(restore(node, path, '--yes'), '1 sessions', '13 keys')
        node.start()
        ids.add(cluster.leader().status().cluster)
        client = Relay(cluster, ttl_ms=600000)
        equal('detached', [(one['tab'], one['state'])
                           for one in lab.sessions(cluster, 'acme')],
              [('one', 'detached')])
        lab.baton(cluster, 'verify', 'acme/alice', held, code=4)
        equal('the history', events(lab, cluster)[:len(history)], history)
        answer = client.command('attach_session',
                                {'session': session, 'secret': SECRET})
        equal('attached', answer.status, 'OK')
        leader = client.leader('acme/alice')
        equal('the holder', leader.session, session)
        assert highest < client.lease < leader.epoch < 2 ** 53, leader

        for revision in (2, int(saved['revision']) + 1, highest + 1):
            assert first_part(node, **{'from': revision}).reset, revision
        equal('changes since a lost revision', client.ask(get_shared={
            'group': GROUP, 'keys': True, 'since': highest}).status, 'INVALID')
        assert client.ask(get_shared={'group': GROUP, 'messages': True,
                                      'since': highest}).shared.gap
        equal('a key', lab.plain(cluster, 'state', 'get', 'acme/alice',
                                 'theme')[0].strip(), 'dark')
        equal('all keys', len(lab.baton(cluster, 'state', 'get', 'acme/alice')),
              13)
        for number in range(40):  # checkpoints don't drop the history
            highest = put(client, 'count', b'%d' % number)
        equal('still', events(lab, cluster)[:len(history)], history)
    equal('identities', len(ids), 3)
    says(json.dumps(lab.baton(cluster, 'policy', 'get', 'acme')),
         '"margin": 77')
    equal('a limit', lab.baton(cluster, 'limits')['sessions_max'], 5000)
    assert 'needle' not in json.dumps(history)
    again = lab.baton(cluster, 'snapshot', 'save', path)
    assert int(again['revision']) >= highest and again['events_from'] == '1'
    client.close()


def without_a_majority_only_stale(lab):
    cluster = lab.cluster()
    path = os.path.join(lab.folder, 'baton.snap')
    lab.baton(cluster, 'state', 'set', 'acme/alice', 'theme', 'dark')
    fresh = lab.baton(cluster, 'snapshot', 'save', path)
    cluster.level()
    cluster.nodes[1].kill()
    cluster.nodes[2].kill()
    refused = lab.baton(cluster, 'snapshot', 'save', path, code=3,
                        timeout='500ms')
    says(refused['message'], '--stale')
    equal('the earlier file', lab.baton(cluster, 'snapshot', 'verify', path),
          fresh)
    stale = lab.baton(cluster, 'snapshot', 'save', path, '--stale')
    assert stale['stale'] and int(stale['revision']) >= int(fresh['revision'])
    says(lab.plain(cluster, 'snapshot', 'verify', path)[0], 'STALE')
    wipe(cluster)
    says(restore(cluster.nodes[1], path, code=1), 'STALE', 'give --yes')
    equal('files', [name for name in os.listdir(lab.folder) if 'snap' in name],
          ['baton.snap'])


def a_save_is_of_one_revision(lab):
    cluster = lab.cluster(size=1, checkpoint_entries=16)
    node = cluster.nodes[1]
    client = Relay(cluster, ttl_ms=600000)
    for number in range(8):
        seen = put(client, 'big/%d' % number, b'x' * 60000)
    saver, other = wire.Stream(node.client), wire.Stream(node.client)

    def begin(stream):
        return stream.call(get_snapshot={'seen': seen}).snapshot

    def go_on(stream, page):
        return stream.call(get_snapshot={'checkpoint': page.index,
                                         'after': page.rows[-1].key})
    first = until('the first page', lambda: begin(saver))
    assert not first.last
    equal('a second save', other.call(get_snapshot={}).status, 'BUSY')
    for number in range(20):
        put(client, 'count', b'%d' % number)
    equal('the same rows', go_on(saver, first).snapshot.hash, first.hash)
    saver.close()
    until('checkpoints go on', lambda: put(client, 'count', b'more')
          and node.status().self.checkpoint > first.index)
    equal('too late', go_on(other, first).status, 'CONFLICT')
    equal('a long key', other.call(get_snapshot={'after': b'k' * 600}).status,
          'INVALID')
    other.close()
    client.close()


def identities_guard_and_survive(lab):
    cluster = lab.cluster(size=1)
    path, root, reader, saver = (
        os.path.join(lab.folder, name)
        for name in ('baton.snap', 'root', 'reader', 'saver'))
    says(lab.baton(cluster, 'auth', 'role', 'saves', '--allow', 'acme=snapshot',
                   code=1), "need '*' alone")
    lab.baton(cluster, 'auth', 'role', 'saves', '--allow', '*=snapshot')
    lab.baton(cluster, 'auth', 'add', 'saver', '--role', 'saves', '--out',
              saver)
    lab.baton(cluster, 'auth', 'add', 'root', '--role', 'admin', '--out', root)
    lab.baton(cluster, 'auth', 'role', 'reads', '--allow', '*=read')
    lab.baton(cluster, 'auth', 'add', 'reader', '--role', 'reads', '--out',
              reader)
    lab.baton(cluster, '--token-file', root, 'auth', 'enable')
    for stale in ([], ['--stale']):
        says(lab.baton(cluster, '--token-file', reader, 'snapshot', 'save',
                       path, *stale, code=4)['message'], 'verb snapshot')
        lab.baton(cluster, '--token-file', saver, 'snapshot', 'save', path,
                  *stale)
    for other in (['policy', 'get', 'acme'], ['transfer', 1],
                  ['state', 'set', 'acme/alice', 'theme', 'dark']):
        lab.baton(cluster, '--token-file', saver, *other, code=4)
    lab.baton(cluster, '--token-file', root, 'snapshot', 'save', path)
    wipe(cluster)
    restore(cluster.nodes[1], path, '--yes')
    cluster.start()
    lab.baton(cluster, 'policy', 'get', 'acme', code=4)
    lab.baton(cluster, '--token-file', reader, 'policy', 'get', 'acme')


def damaged_files_are_refused(lab):
    cluster = lab.cluster(size=1)
    node = cluster.nodes[1]
    path = os.path.join(lab.folder, 'baton.snap')
    lab.baton(cluster, 'state', 'set', 'acme/alice', 'theme', 'dark')
    saved = lab.baton(cluster, 'snapshot', 'save', path)
    with open(path, 'rb') as file:
        good = file.read()
    equal('the hash', hashlib.sha256(good[:-32]).hexdigest(), saved['sha256'])
    says(batond('--endpoints', node.client, 'snapshot', 'save', path,
                program='baton', code=4, preexec_fn=no_larger_files(100),
                restore_signals=False), "can't be written")
    for target in (lab.folder, os.path.join(lab.folder, 'absent', 'file')):
        lab.baton(cluster, 'snapshot', 'save', target, code=4)
    equal('after failed saves', lab.baton(cluster, 'snapshot', 'verify', path),
          saved)
    says(restore(node, path, '--yes', code=1), 'stop the node first')
    node.kill()
    before = content(node.data, without=['lock'])
    says(restore(node, path, '--yes', code=1), "has a node's data")
    equal('its files', content(node.data, without=['lock']), before)
    wipe(cluster)

    def flipped(data, at):
        return data[:at] + bytes([data[at] ^ 4]) + data[at + 1:]
    places = [0, 15, 17, 20, len(good) - 33, len(good) - 32, len(good) - 1,
              *range(30, len(good), len(good) // 12)]
    forged = flipped(good[:-32], good.index(b'dark'))
    bad = [good[:at] for at in places] + [flipped(good, at) for at in places] \
        + [good + b'\n', forged + hashlib.sha256(forged).digest()]
    for number, data in enumerate(bad):
        with open(path, 'wb') as file:
            file.write(data)
        text = lab.plain(cluster, 'snapshot', 'verify', path, code=4)[1]
        assert 'is damaged' in text or "isn't a snapshot" in text, text
        if number % 5 == 4 or data is bad[-1]:
            restore(node, path, '--yes', code=1)
            assert not os.path.exists(node.data)


def piped(lab, cluster, script, code=0):
    """Runs bash, in which `baton` knows the cluster. Returns its output."""
    made = subprocess.run(
        ['bash', '-e', '-o', 'pipefail', '-c', script], cwd=lab.folder,
        env=clean_environment({'BATON_ENDPOINTS': cluster.endpoints(),
                               'PATH': BIN + ':' + os.environ['PATH']}),
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, timeout=60, check=False)
    equal('exit code of %s: %s' % (script, made.stdout), made.returncode, code)
    return made.stdout


def snapshots_pass_through_pipes(lab):
    cluster = lab.cluster(size=1)
    node = cluster.nodes[1]
    client = Relay(cluster)
    for number in range(4):  # more than a pipe holds
        put(client, 'big/%d' % number, b'x' * 60000)
    client.close()
    before = lab.baton(cluster, 'state', 'get', 'acme/alice', 'big/0')
    os.mkfifo(os.path.join(lab.folder, 'fifo'))
    for script in ('save - | verify -', 'save - 2>&1 | verify /dev/stdin',
                   'save /dev/stdout >file; verify - <file',
                   'save /dev/fd/3 3>file; verify <(cat file)',
                   'save fifo & verify fifo; wait $!'):
        says(piped(lab, cluster, re.sub('save|verify', r'baton snapshot \g<0>',
                                        script)), 'is sound', 'cluster lab (')
    for script, words in (
            ('baton snapshot save - | head -c 1', 'Broken pipe'),
            ('baton snapshot save - >&-', "can't be written"),
            ('head -c -1 file | baton snapshot verify -', 'cut short'),
            ('(cat file; echo) | baton snapshot verify -', 'bytes follow'),
            ('baton snapshot verify - </dev/zero', "isn't a snapshot")):
        says(piped(lab, cluster, script, code=4), words)

    wipe(cluster)
    piped(lab, cluster, 'baton --timeout 100ms snapshot save - >none', code=3)
    equal('a failed save', os.path.getsize(lab.folder + '/none'), 0)
    restores = ' | baton snapshot restore - ' + shlex.join(
        str(flag) for flag in flags(node))
    says(piped(lab, cluster, 'head -c -1 file' + restores + ' --yes', code=1),
         'standard input is damaged')
    assert not os.path.exists(node.data)
    says(piped(lab, cluster, 'cat file' + restores, code=1), 'give --yes')
    piped(lab, cluster, 'cat file' + restores + ' --yes')
    cluster.start()
    after = lab.baton(cluster, 'state', 'get', 'acme/alice', 'big/0')
    for field in ('value', 'revision', 'wall_ms'):
        equal(field, after[field], before[field])


def nothing_to_restore_still_jumps(lab):
    cluster = lab.cluster(size=1, start=False, join=1)
    node = cluster.nodes[1].start()
    node.status()
    node.kill()
    says(batond('restore', *flags(node), code=2), '--empty')
    first = generation_in(batond('restore', '--empty', '--yes', *flags(node)))
    cluster.start()
    lease = Relay(cluster).lease
    assert lease > first * 4096
    wipe(cluster)

    above = lease + 10 ** 13
    second = generation_in(batond('restore', '--empty', '--yes', '--above',
                                  above, *flags(node)))
    cluster.start()
    assert Relay(cluster).lease > above
    node.kill()
    says(batond('recover', '--force-new-cluster', '--yes', *flags(node),
                code=1), 'beyond the clock', '--above')
    wipe(cluster)
    node.settings['generation'] = second
    says(batond('restore', '--empty', '--yes', *flags(node), code=1),
         'beyond the clock')


if __name__ == '__main__':
    run([a_restore_has_everything_and_higher_epochs,
         without_a_majority_only_stale, a_save_is_of_one_revision,
         identities_guard_and_survive, damaged_files_are_refused,
         snapshots_pass_through_pipes, nothing_to_restore_still_jumps])
