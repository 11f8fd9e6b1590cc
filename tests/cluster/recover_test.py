"""A survivor founds a new cluster: with all that it had, with higher epochs,
without the old nodes, and whenever the command is killed."""
import itertools
import json
import os
import pty
import shutil
import signal

import members
from disk import preload
from gateway import Gateway
from lab import Relay, equal, no_larger_files, run, until
from offline import batond, content, flags, generation_in, recover, says

LONG_GRACE = '{"session_grace_ms": 600000}'
SMALL_JOURNAL = no_larger_files(1 << 20)


def tabs(lab, cluster, **options):
    return {one['tab'] for one in lab.sessions(cluster, 'acme', **options)}


def fill(lab, cluster):
    """Returns a client whose sessions outlast the test."""
    lab.baton(cluster, 'policy', 'set', 'acme', '-', stdin=LONG_GRACE)
    client = Relay(cluster, ttl_ms=600000)
    client.open('acme/alice/laptop', 'kept')
    return client


def typed(node, answer, code):
    ours, theirs = pty.openpty()
    os.write(ours, answer)
    try:
        return recover(node, stdin=theirs, code=code)
    finally:
        os.close(ours)
        os.close(theirs)


def a_survivor_founds_a_cluster(lab):
    cluster = lab.cluster()
    survivor, *lost = cluster
    client = fill(lab, cluster)
    client.open('acme/needle/laptop', 'forgotten')
    lab.baton(cluster, 'forget', 'acme/needle')
    client.open('acme/bob/laptop', 'last')
    cluster.level()
    says(recover(survivor, '--yes', code=1), 'stop the node first')
    survivor.kill()
    client.open('acme/carol/laptop', 'lost')
    highest = client.leader('acme/carol').epoch
    client.close()
    for node in lost:
        node.kill()

    before = content(survivor.data, without=['lock'])
    says(batond('recover', '--yes', *flags(survivor), code=2),
         '--force-new-cluster')
    says(batond('recover', '--force-new-cluster', '--yes', *flags(survivor),
                '--cluster', 'other', code=1), 'another cluster')
    says(recover(survivor, code=1), 'voters 1 2 3', '2 sessions',
         'Every change after revision', 'give --yes')
    says(typed(survivor, b'no\n', 1), 'nothing was changed')
    says(recover(survivor, '--yes', code=1, restore_signals=False,
                 preexec_fn=no_larger_files(8192)), 'nothing was changed')
    equal('its files', content(survivor.data, without=['lock']), before)
    generation = generation_in(typed(survivor, b'yes\n', 0))

    # The old majority returns, and runs beside the new cluster.
    for node in cluster:
        node.start()
    cluster.leader([survivor])
    cluster.leader(lost)
    until('the refusal', lambda: 'it was recovered' in lost[0].said())
    equal('its sessions', tabs(lab, cluster, nodes=[survivor]),
          {'kept', 'last'})
    history = json.dumps(lab.baton(cluster, 'events', '--from', 1,
                                   nodes=[survivor]))
    assert 'bob' in history and 'needle' not in history, history
    assert '"session_grace_ms": 600000' in history, history
    for node in lost:
        node.kill()
    client = Relay(cluster, ttl_ms=600000)
    client.open('acme/carol/laptop', 'new')
    assert highest < client.leader('acme/carol').epoch < 2 ** 53
    client.close()

    for node in lost:
        node.settings['generation'] = generation
        equal('with old data', node.start().process.ended(), 1)
        says(node.said(), 'from before the recovery')
        says(recover(node, '--yes', code=1), 'from before the recovery')
        shutil.rmtree(node.data)
        node.start()
        members.add(lab, cluster, node, [survivor])
        until('it has caught up', lambda node=node:
              node.status().self.applied > generation * 4096)
        members.promote(lab, cluster, node, [survivor])
    cluster.level()
    saved = lab.baton(cluster, 'snapshot', 'save',
                      os.path.join(lab.folder, 'baton.snap'), nodes=lost)
    equal("the founder's history", saved['events_from'], '1')
    survivor.kill()
    cluster.leader()
    equal('without the founder', tabs(lab, cluster), {'kept', 'last', 'new'})


def running_clients_move_and_never_return(lab):
    cluster = lab.cluster()
    old, lost, survivor = cluster
    lab.baton(cluster, 'policy', 'set', 'acme', '-', stdin=LONG_GRACE)
    relay = Gateway(lab, cluster).start()

    def get(key):
        return relay.post('/v1/state', {'op': 'get', 'user': 'bob',
                                        'key': key})[0]
    watch = lab.background(cluster, 'watch', 'acme')
    keys = lab.background(cluster, 'state', 'watch', 'acme/bob')
    lab.baton(cluster, 'state', 'set', 'acme/bob', 'before', '1')
    keys.wait(key='before')
    watch.wait(event='synced')
    cluster.level()
    survivor.kill()
    cluster.leader()
    floor = generation_in(recover(survivor, '--yes')) * 4096
    device = relay.device()
    assert device.grant().epoch < floor
    survivor.start()
    lost.kill()

    # One old node still runs, and is the first one in the list.
    device.wait('a new epoch', lambda got: got.grant
                and got.grant.epoch > floor, 30)
    device.close()
    watch.wait(event='reset')
    lab.baton(cluster, 'state', 'set', 'acme/bob', 'after', '2')
    keys.wait(key='after')
    until('the relay reads the new state', lambda: get('after') == 200)

    # The old cluster works again, and the new one is away.
    survivor.kill()
    lost.start()
    cluster.leader([old, lost])
    lab.baton(cluster, 'state', 'set', 'acme/bob', 'old', '3')
    equal('the relay asks no old node', get('old'), 503)
    assert not keys.find(key='old')


def a_crash_leaves_the_old_data_or_the_new(lab):
    cluster = lab.cluster(size=1, start=False, reserve_mb=0)
    node = cluster.nodes[1].start(limits=SMALL_JOURNAL)
    fill(lab, cluster).close()
    old_id = node.status().cluster
    node.kill()
    image = node.data + '.image'
    os.rename(node.data, image)
    env = {'LD_PRELOAD': preload(lab, 'crash_preload'),
           'ASAN_OPTIONS': os.environ.get('ASAN_OPTIONS', '')
           + ':verify_asan_link_order=0'}
    results = []
    for at in itertools.count(1):
        shutil.rmtree(node.data, ignore_errors=True)
        shutil.copytree(image, node.data,
                        ignore=shutil.ignore_patterns('*.sock', 'reserve'))
        code, text = recover(node, '--yes', code=None, restore_signals=False,
                             preexec_fn=SMALL_JOURNAL,
                             env=dict(env, CRASH_AT_RENAME=str(at)))
        assert code in (0, -signal.SIGKILL), text
        if 'recovery.tmp' in os.listdir(node.data):
            says(batond('doctor', node.data), 'before it changed anything')
        elif code != 0:
            says(batond('doctor', node.data, code=4), 'Start the node')
        node.start(limits=SMALL_JOURNAL)
        cluster.leader()
        equal('after rename %d' % at, tabs(lab, cluster), {'kept'})
        results.append(node.status().cluster != old_id)
        node.kill()
        if at == 2:
            recover(node, '--yes')
        if code == 0:
            break
    assert results == sorted(results) and results.count(True) > 5, results
    assert not results[0]
    batond('doctor', os.path.join(node.data, 'before-recovery.1'))


if __name__ == '__main__':
    run([a_survivor_founds_a_cluster, running_clients_move_and_never_return,
         a_crash_leaves_the_old_data_or_the_new])
