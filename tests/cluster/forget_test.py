"""`baton forget` erases a group or a namespace on every node."""
import hashlib
import json
import os
import pty
import subprocess

from gateway import Gateway
from lab import (BIN, FLOOD_ELECTION_MS, Relay, clean_environment, equal,
                 path_of, run, until)
from shared_data import open_tab, works
from tenants import Tenants
from webhook_receiver import Receiver

GROUP = 'acme/secret-user'
DIGEST = hashlib.sha256(GROUP.encode()).hexdigest()


def populate(lab, cluster, sessions_n=2):
    """All names of the group contain "secret"."""
    relay = Relay(cluster)
    relay.open('acme/bob/desk', 'mail')
    for at in range(sessions_n):
        relay.open('%s/secret-device-%d' % (GROUP, at), 'secret-tab')
    lab.baton(cluster, 'demote', GROUP, '--reason', 'secret reason')
    lab.baton(cluster, 'state', 'set', GROUP, 'secret-key', 'secret value')
    relay.command('post_message', {'group': path_of(GROUP),
                                   'payload': b'secret message'})
    return relay


def is_erased(lab, cluster, node):
    events = lab.baton(cluster, 'events', '--from', 1, nodes=[node])
    assert 'secret' not in json.dumps(events), events
    assert any(one['tab'] == 'mail' for one in events), events
    assert any(one['event'] == 'key_set' and one['forgotten'] for one in events)
    record = lab.baton(cluster, 'events', GROUP, '--from', 1, nodes=[node])
    equal('record', (record['event'], record['scope'], record['text']),
          ('group_forgotten', 'acme', DIGEST))
    equal('keys', lab.baton(cluster, 'state', 'history', GROUP, '--stale',
                            nodes=[node]), [])
    for page in ('/v1/sessions/acme', '/v1/state/' + GROUP, '/status'):
        assert 'secret' not in node.get(page + '?consistency=stale')[2], page


def has_finished(node):
    until('node %d has erased its events' % node.id,
          lambda: 'history_erased' in node.said()
          and node.metrics()['baton_erasures_pending'] == 0)


def names_leave_every_node(lab):
    cluster = lab.cluster()
    populate(lab, cluster)
    session = lab.session(cluster, GROUP, 'secret-phone', 'secret-app')
    live = lab.background(cluster, 'watch', GROUP, nodes=[cluster.leader()])
    live.wait(event='synced')
    away = cluster.followers()[0]
    cluster.level()
    away.kill()
    lab.baton(cluster, 'forget', GROUP)
    is_erased(lab, cluster, cluster.leader())
    session.wait(event='closed')
    live.wait(event='session_closed', cause='forgotten')
    live.wait(event='group_forgotten', text=DIGEST)
    past = lab.background(cluster, 'watch', 'acme', '--from', 1)
    past.wait(event='group_forgotten')
    assert past.find(tab='mail') and 'secret' not in repr(past.lines)
    past.kill()
    live.kill()
    away.start()
    cluster.level()
    is_erased(lab, cluster, away)
    for node in cluster:
        has_finished(node)
    for node in cluster:
        node.kill()
    # Alone, it can't apply its log again: the answers come from its disk.
    away.start()
    away.status()
    is_erased(lab, cluster, away)


def a_group_can_come_back(lab):
    """Also one whose sessions are closed in parts."""
    cluster = lab.cluster(1)
    relay = populate(lab, cluster, 150)
    lab.baton(cluster, 'forget', GROUP)
    equal('sessions', len(lab.sessions(cluster, 'acme')), 1)
    is_erased(lab, cluster, cluster.nodes[1])
    relay.open(GROUP + '/new', 'tab')
    has_finished(cluster.nodes[1])
    events = lab.baton(cluster, 'events', GROUP, '--from', 1)
    equal('events', [(one['event'], one['device']) for one in events[:2]],
          [('group_forgotten', ''), ('session_opened', 'new')])


def use_everything(lab, cluster, relay, user):
    """All names begin with `user`, or are hashes of such names. Returns the
    user's page, and a worker that holds a slot."""
    group = 'acme/' + user
    worker = ('elect', group, '--slots', 1, '--tab', user + '-worker',
              '--feature', user + '-feature')
    lab.baton(cluster, *worker, '--pool', 'finished', '--', 'true')
    started = os.path.join(lab.folder, user)
    running = lab.background(cluster, *worker, '--', 'sh', '-c',
                             ': > "$0"; exec sleep 600', started)
    until('the worker runs', lambda: os.path.exists(started))
    page = relay.device(user, user + '-device', (user + '-tab',))
    page.grant()
    open_tab(page, 2, user + '-tab', slot='uploads/0', features=[user + '-own'])
    works(page, 2, 'LEVEL_DEVICE')
    for key, ttl_ms in (('-past', 1), ('-key', 600000)):
        page.answer(claim={'tab': 1, 'key': user + key, 'ttl_ms': ttl_ms})
    relay.ok('/v1/state', op='set', user=user, key=user + '-key', value=1)
    return page, running.process


def hashed_groups(events):
    return {one['scope'].split('/')[1] for one in events
            if '/#' in one['scope']}


def one_command_is_enough(lab):
    cluster, receiver = lab.cluster(1), Receiver(lab)
    receiver.status = 500
    pages, dead = (Gateway(lab, cluster, name).start()
                   for name in ('pages', 'dead'))
    # It has no page, so nothing else makes it follow the namespace.
    pushing = Gateway(lab, cluster, 'pushing', **receiver.settings).start()

    def events():
        return lab.baton(cluster, 'events', '--from', 1)

    _, other = use_everything(lab, cluster, pages, 'bob')
    of_bob = hashed_groups(events())
    equal('three slots, and the reservations', len(of_bob), 4)
    page, worker = use_everything(lab, cluster, pages, 'secret')
    gone = dead.device('secret', 'secret-phone')
    gone.grant()
    assert gone.answer(claim={'tab': 1, 'key': 'secret-orphan',
                              'ttl_ms': 600000}).claimed.won
    dead.process.kill()
    for user in ('bob', 'secret'):
        pushing.ok('/v1/send', user=user, device=user + '-away', data=1)
    until('both calls wait', lambda: pushing.metric('webhook_queued') == 2)
    equal('with the user', len(hashed_groups(events())), 8)

    lab.baton(cluster, 'forget', 'acme/secret')
    page.socket.until_closed()
    worker.ended()
    until('the call is dropped', lambda: pushing.metric('webhook_queued') == 1)
    receiver.status = 204
    has_finished(cluster.nodes[1])
    history, sessions = events(), lab.sessions(cluster)
    for shown in (json.dumps(history), json.dumps(sessions),
                  cluster.nodes[1].get('/v1/sessions/baton-claims')[2]):
        assert 'secret' not in shown and 'bob-key' in shown, shown
    equal('hashes in the history', hashed_groups(history), of_bob)
    assert other.running() and 'bob-feature' in json.dumps(sessions), sessions
    until('the other call', lambda: pushing.metric('webhook_queued') == 0, 40)
    equal('called', [call['user'] for call in receiver.calls], ['bob'])


def a_large_pool_ends_in_parts(lab):
    """The user has no session. The parents come from a checkpoint."""
    cluster = lab.cluster(1)
    relay = Relay(cluster)
    for at in range(150):
        relay.command('open_session', {
            'path': path_of('acme/#%d/slot' % (at % 50)), 'secret': bytes(16),
            'tab': 'secret-%d' % at, 'parent': 'secret-user'})
    lab.baton(cluster, 'forget', 'acme/bob')
    has_finished(cluster.nodes[1])
    cluster.nodes[1].kill()
    cluster.nodes[1].start()
    cluster.leader()
    equal('before', len(lab.sessions(cluster, 'acme')), 150)
    lab.baton(cluster, 'forget', GROUP)
    equal('after', lab.sessions(cluster, 'acme'), [])
    events = lab.baton(cluster, 'events', '--from', 1)
    assert 'secret' not in json.dumps(events) and not hashed_groups(events)


def a_tenant_reaches_only_its_own_reservations(lab):
    cluster = lab.cluster(1)
    tenants = Tenants(lab, cluster)
    tenants.add('relay', {'*': ('read', 'register', 'lead', 'policy', 'write')})
    tenants.add('acme', {'acme': ('read', 'write', 'pass')})
    relay = Gateway(lab, cluster,
                    cluster_token_file=tenants.file('relay')).start()
    for space in ('acme', 'games'):
        page = relay.device(claims={'ns': space})
        page.grant()
        assert page.answer(claim={'tab': 1, 'key': 'key-of-' + space,
                                  'ttl_ms': 600000}).claimed.won
    as_acme = ('--token-file', tenants.file('acme'))
    lab.baton(cluster, *as_acme, 'forget', 'acme/alice')
    left = lab.baton(cluster, *tenants.root, 'sessions', 'baton-claims')
    equal('left', left['device'], 'key-of-games')
    for group in ('games/alice', left['group']):
        refusal = lab.baton(cluster, *as_acme, 'forget', group, code=4)
        equal(group, refusal['error'], 'NOT_ALLOWED')
    events = json.dumps(lab.baton(cluster, *tenants.root, 'events', '--from', 1))
    assert 'key-of-games' in events and 'key-of-acme' not in events, events
    tenants.add('owner', {'games': ('read', 'write', 'pass', 'policy')})
    as_owner = ('--token-file', tenants.file('owner'))
    for one in (as_acme, as_owner):
        refusal = lab.baton(cluster, *one, 'forget', 'acme', '--yes', code=4)
        equal('a namespace', refusal['error'], 'NOT_ALLOWED')
    lab.baton(cluster, *as_owner, 'forget', 'games', '--yes')
    equal('left', lab.baton(cluster, *tenants.root, 'sessions',
                            'baton-claims'), [])


def equal_hashes_stay_apart(lab):
    cluster = lab.cluster(1)
    Relay(cluster).open('shop/ulaap4ac/desk', 'mail')
    lab.baton(cluster, 'forget', 'games4027/_-3s__f_')
    has_finished(cluster.nodes[1])
    assert 'ulaap4ac' in json.dumps(lab.baton(cluster, 'events', '--from', 1))


def a_namespace_is_erased_after_a_yes(lab):
    """Also at namespaces_max, which doesn't count its data."""
    cluster = lab.cluster(size=1)
    lab.baton(cluster, 'limits', 'set', 'namespaces_max=1')
    lab.baton(cluster, 'quota', 'set', 'other', 'sessions=1')
    lab.baton(cluster, 'state', 'set', 'shop/ann', 'k', '1')
    for answer, code, words, left in (
            (b'y\n', 1, 'nothing was changed', ['other', 'shop']),
            (b'yes\n', 0, 'shop is forgotten', ['other'])):
        ours, theirs = pty.openpty()
        os.write(ours, answer)
        done = subprocess.run(
            [os.path.join(BIN, 'baton'), '--endpoints', cluster.endpoints(),
             'forget', 'shop '], stdin=theirs, capture_output=True, text=True,
            env=clean_environment(), timeout=60)
        os.close(ours)
        os.close(theirs)
        equal(done.stderr, done.returncode, code)
        assert 'its quotas' in done.stderr, done.stderr
        assert words in done.stdout + done.stderr, done
        equal('left', sorted(row.split()[0] for row in lab.plain(
            cluster, 'namespaces')[0].splitlines()[1:]), left)


def write_for_many(cluster, groups_n):
    relay = Relay(cluster)
    stream = relay.stream(cluster.leader())
    for first in range(1, groups_n, 500):
        asked = [stream.send(command={
            'lease': relay.lease, 'sequence': at, 'first_outstanding': first,
            'put_key': {'group': path_of('acme/secret-%d' % at), 'key': 'k'}})
            for at in range(first, first + 500)]
        equal('answers', {stream.next(one).status for one in asked}, {'OK'})


def the_next_leader_finishes_a_namespace(lab):
    """It has more groups than the history's list has room."""
    cluster = lab.cluster(election_ms=FLOOD_ELECTION_MS)
    relay = populate(lab, cluster, 70)
    relay.open('acme2/kept-user/desk', 'mail')
    lab.baton(cluster, 'state', 'set', 'acme2/kept-user', 'kept-key', '1')
    relay.command('set_policy', {'namespace': 'acme', 'policy': {'margin': 7}})
    write_for_many(cluster, 4500)
    assert '--yes' in lab.baton(cluster, 'forget', 'acme', code=1)
    lab.baton(cluster, 'forget', 'acme/', '--yes', code=1)
    equal('sessions', len(lab.sessions(cluster, 'acme')), 71)
    leader = cluster.leader()
    equal('begun', relay.command('forget_namespace',
                                 {'namespace': 'acme'}).status, 'OK')
    leader.kill()
    until('the next leader finishes it', lambda: not relay.ask(
        get_policy={'namespace': 'acme'}).policy.forgetting)
    leader.start()
    cluster.level()
    for node in cluster:
        has_finished(node)
        metrics = node.metrics()
        equal('left', (metrics['baton_sessions'], metrics['baton_shared_keys']),
              (1, 1))
    events = json.dumps(lab.baton(cluster, 'events', '--from', 1,
                                  nodes=[leader]))
    assert 'secret' not in events and 'bob' not in events, events[:2000]
    assert 'kept-key' in events and 'namespace_forgotten' in events
    equal('policy', lab.baton(cluster, 'policy', 'get', 'acme'),
          lab.baton(cluster, 'policy', 'get', 'unused'))
    relay.open(GROUP + '/new', 'tab')


def a_namespace_leaves_relays_and_watches(lab):
    cluster, receiver = lab.cluster(1), Receiver(lab)
    receiver.status = 500
    pages, dead = (Gateway(lab, cluster, name).start()
                   for name in ('pages', 'dead'))
    pushing = Gateway(lab, cluster, 'pushing', **receiver.settings).start()
    page, worker = use_everything(lab, cluster, pages, 'secret')
    gone = dead.device('secret-too', 'secret-phone')
    gone.grant()
    assert gone.answer(claim={'tab': 1, 'key': 'secret-orphan',
                              'ttl_ms': 600000}).claimed.won
    dead.process.kill()
    pushing.ok('/v1/send', user='secret', device='secret-away', data=1)
    until('the call waits', lambda: pushing.metric('webhook_queued') == 1)
    without_session = pages.device('secret-reader', 'secret-device', ())
    without_session.wait('a view', lambda got: got.view)
    idle = lab.background(cluster, 'watch', 'acme/nobody')
    idle.wait(event='synced')
    done = lab.baton(cluster, 'forget', 'acme', '--yes')
    equal('answer', done['namespace'], 'acme')
    equal('reservations', lab.sessions(cluster, 'baton-claims'), [])
    history = lab.baton(cluster, 'events', '--from', 1)
    assert 'secret' not in json.dumps(history), history
    equal('hashes in the history', hashed_groups(history), set())
    idle.wait(event='namespace_forgotten')
    page.socket.until_closed()
    without_session.socket.until_closed()
    worker.ended()
    until('the call is dropped', lambda: pushing.metric('webhook_queued') == 0)
    pages.device('secret', 'secret-device').grant()


run([names_leave_every_node, a_group_can_come_back, one_command_is_enough,
     a_large_pool_ends_in_parts, a_tenant_reaches_only_its_own_reservations,
     equal_hashes_stay_apart, the_next_leader_finishes_a_namespace,
     a_namespace_is_erased_after_a_yes, a_namespace_leaves_relays_and_watches])
