"""A group's shared state, by the command line, the protocol and HTTP."""
import json
import os
import subprocess

import wire
from lab import Lab, Relay, clean_environment, equal, path_of, run, until
from members import add, newcomer

GROUP = 'acme/alice'


class State:
    """`baton state` for one group."""

    def __init__(self, lab, cluster):
        self.lab = lab
        self.cluster = cluster

    def __call__(self, action, *more, **options):
        return self.lab.baton(self.cluster, 'state', action, GROUP, *more,
                              **options)

    def set(self, key, value, *more):
        return self('set', key, value, *more)['revision']

    def refused(self, *arguments, **options):
        return self(*arguments, code=4, **options)

    def values(self, *more, **options):
        found = self('get', *more, **options)
        return {one['key']: one['value']
                for one in (found if isinstance(found, list) else [found])}

    def raw(self, *arguments, stdin=b''):
        """Runs it without --json, and returns the bytes that it prints."""
        command = self.lab.command(self.cluster, ('state',) + arguments)
        command.remove('--json')
        return subprocess.run(command, input=stdin, stdout=subprocess.PIPE,
                              env=clean_environment(), check=True).stdout


def put(relay, key, value, **more):
    message = relay.command('put_key', dict(
        group=path_of(GROUP), key=key, value=value, **more))
    equal('status of %s' % key, message.status, 'OK')
    return message.reply.id


def versions_and_conditions(lab):
    cluster = lab.cluster()
    state = State(lab, cluster)
    equal('at first', state('get', 'prefs/theme', code=2)['error'], 'NOT_FOUND')
    first = state.set('prefs/theme', '"dark"', '--if-revision', 0)
    refusal = state.refused('set', 'prefs/theme', 'x', '--if-revision', 0)
    assert refusal['error'] == 'CONFLICT' and first in refusal['message']
    state.set('prefs/theme', '-1', '--if-revision', first, '--writer', 'bob')
    state('delete', 'prefs/theme')
    state('get', 'prefs/theme', code=2)
    equal('history', [(one['value'], one['writer'])
                      for one in state('history', 'prefs/theme')],
          [('"dark"', 'baton'), ('-1', 'bob'), (None, 'baton')])
    assert 'state get has no option --ttl' in state(
        'get', 'prefs/theme', '--ttl', '1s', code=1)
    state('restore', 'prefs/theme', 1, code=2)
    state('restore', 'prefs/theme', first)
    state.set('other', '--', '--json')
    equal('all', state.values(), {'prefs/theme': '"dark"', 'other': '--json'})
    equal('by prefix', list(state.values('prefs/', '--prefix')),
          ['prefs/theme'])
    equal('under a name that looks the same', lab.baton(
        cluster, 'state', 'get', GROUP + ' ', 'other')['value'], '--json')
    noise = os.urandom(65535) + b'\xff'
    state.raw('set', GROUP, 'noise', '-', stdin=noise)
    assert state.raw('get', GROUP, 'noise') == noise
    assert state('get', 'noise')['value_hex'] == noise.hex()


def keys_of_the_leader(lab):
    cluster = lab.cluster(1)
    state = State(lab, cluster)
    relay = Relay(cluster)
    relay.open(GROUP + '/laptop', 'a')
    relay.open(GROUP + '/phone', 'b')
    old = relay.leader(GROUP).epoch
    state.set('cursor', '1', '--epoch', old, '--leader-only')
    equal('without an epoch', state.refused('delete', 'cursor')['error'],
          'NOT_ALLOWED')
    new = lab.baton(cluster, 'resign', GROUP, old)['epoch']
    equal('with the old one', state.refused(
        'set', 'cursor', '2', '--epoch', old)['error'], 'STALE_EPOCH')
    state.set('cursor', '3', '--epoch', new)
    assert state('get', 'cursor')['leader_only']


def refusals_name_the_limit(lab):
    cluster = lab.cluster(1)
    state = State(lab, cluster)
    limits = {'keys_max': 2, 'value_bytes_max': 1000, 'shared_bytes_max': 2000,
              'versions_kept': 2}
    policy = lab.baton(cluster, 'policy', 'set', 'acme', '-',
                       stdin=json.dumps(limits))
    equal('policy', {name: policy[name] for name in limits}, limits)
    for value in ('1', '2', 'x' * 1000):
        state.set('a', value)
    equal('versions', len(state('history', 'a')), 2)

    def message(key, value):
        return state.refused('set', key, '-', stdin=value)['message']
    assert 'value_bytes_max' in message('b', 'x' * 1001)
    assert 'value_bytes_max' in message('b', 'x' * 70000)
    assert 'shared_bytes_max' in message('b', 'x' * 1000)
    state.set('b', 'x')
    assert 'keys_max' in message('c', 'x')
    metrics = cluster.leader().metrics()
    equal('keys', metrics['baton_shared_keys'], 2)
    assert metrics['baton_shared_bytes'] > 1000


def old_versions_give_way_to_others(lab):
    cluster = lab.cluster(1)
    node = cluster.leader()
    lab.baton(cluster, 'limits', 'set', 'shared_bytes_max=64KiB')
    relay = Relay(cluster)

    def write(user, value):
        return relay.command('put_key', {'group': path_of('notes/u%d' % user),
                                         'key': 'k', 'value': value})
    for value in range(10):
        for user in range(20):
            equal('a change', write(user, b'%d' % value * 500).status, 'OK')
    assert node.metrics()['baton_shared_old_bytes'] > 40000
    node.kill()
    cluster.start()
    State(lab, cluster).set('theme', 'x' * 2000)
    refusal = next(answer for answer in (write(user, b'x' * 500)
                                         for user in range(20, 100))
                   if answer.status != 'OK')
    assert "namespace's" in refusal.message and 'share' in refusal.message
    State(lab, cluster).set('font', 'x' * 500)
    equal('a current value',
          lab.baton(cluster, 'state', 'get', 'notes/u0', 'k')['value'],
          '9' * 500)


def a_watch_outlives_the_leader(lab):
    """It prints each change once, and the next leader ends a time to live."""
    cluster = lab.cluster()
    state = State(lab, cluster)
    state.set('a', '1')
    watch = lab.background(cluster, 'state', 'watch', GROUP)
    watch.wait(event='synced')
    state.set('brief', '2', '--ttl', '1s')
    watch.wait(event='set', key='brief')
    cluster.leader().kill()
    watch.wait(event='expired')
    state.set('a', '3')
    watch.wait(value='3')
    lab.baton(cluster, 'forget', GROUP)
    watch.wait(event='deleted')
    equal('lines', [(line['event'], line.get('key')) for _, line in watch.lines],
          [('state', 'a'), ('synced', None), ('set', 'brief'),
           ('expired', 'brief'), ('set', 'a'), ('deleted', 'a')])


def an_expiry_fails_no_read(lab):
    cluster = lab.cluster()
    relay = Relay(cluster)
    leader = cluster.leader()
    for _ in range(5):
        put(relay, 'brief', b'1', ttl_ms=30)
        status = 200
        while status == 200:
            status = leader.get('/v1/state/%s/brief' % GROUP)[0]
        equal('status', status, 404)


def state_outlives_the_nodes(lab):
    """It's in the log, in checkpoints, and in a new member's snapshot."""
    cluster = lab.cluster(checkpoint_entries=16, log_keep_entries=0)
    three = list(cluster)
    state = State(lab, cluster)
    relay = Relay(cluster)
    values = {'key-%d' % at: chr(ord('a') + at) * 65536 for at in range(15)}
    for key, value in values.items():
        put(relay, key, value.encode())
    for at in range(40):
        put(relay, 'count', b'%d' % at)
    values['count'] = '39'
    for node in three:
        node.kill()
    cluster.start()
    assert state.values() == values
    node = newcomer(lab, cluster, 4).start()
    add(lab, cluster, node, three)
    cluster.level()
    assert node.metrics()['baton_snapshots_installed_total'] >= 1
    for _ in range(16):
        put(relay, 'count', b'39')
    cluster.level()
    cluster.same_state()
    for one in three:
        one.kill()
    assert state.values('--stale', nodes=[node]) == values
    equal('without a majority', state(
        'get', nodes=[node], timeout='300ms', code=3)['error'], 'NO_QUORUM')


def reads_by_the_protocol(lab):
    cluster = lab.cluster(lease_reads=1, client_queue_mb=1)
    relay = Relay(cluster)
    for at in range(4):
        last = put(relay, 'key-%d' % at, b'x' * 60000)
    leader = wire.Stream(cluster.leader().client)
    follower = wire.Stream(cluster.followers()[0].client)
    get = {'group': path_of(GROUP), 'keys': True}
    cluster.level()

    def answer(stream, pass_on=False, **more):
        message = stream.call(pass_on=pass_on, get_shared=dict(get, **more))
        return message.status, message.shared and len(message.shared.keys)
    equal('by the lease', answer(leader, consistency='LEASE'), ('OK', 4))
    equal('stale', answer(follower, consistency='STALE'), ('OK', 4))
    equal('at a follower', answer(follower)[0], 'NOT_LEADER')
    equal('passed on', answer(follower, True, since=last - 1), ('OK', 1))
    equal('ahead of a follower', answer(
        follower, consistency='STALE', seen=last + 100)[0], 'UNAVAILABLE')
    for wrong in ({'since': last + 100}, {'key': 'k' * 256}, {'key': 'a\nb'},
                  {'group': path_of(GROUP + '/laptop')},
                  {'group': path_of('acme')}):
        equal('status of %r' % wrong, answer(leader, **wrong)[0], 'INVALID')
    # More than the node may queue for one connection, which must stay open.
    before = cluster.leader().metrics()['baton_reads_total']
    asked = [leader.send(get_shared=get) for _ in range(100)]
    until('all are served', lambda: cluster.leader().metrics()[
        'baton_reads_total'] >= before + len(asked))
    equal('answers', {leader.next(one).status for one in asked}, {'OK', 'BUSY'})


def reads_by_http(lab):
    cluster = lab.cluster(1)
    relay = Relay(cluster)

    def get(rest, expected=200):
        status, _, text = cluster.nodes[1].get('/v1/state/' + GROUP + rest)
        equal('status of %s' % rest, status, expected)
        return json.loads(text)

    def values(rest):
        return [one['value'] for one in get(rest)['keys']]
    first = put(relay, 'prefs/thème', b'"dark"')
    put(relay, 'prefs/thème', b'"light"')
    equal('one', values('/prefs/th%C3%A8me'), ['"light"'])
    equal('versions', values('/prefs/?prefix=1&versions=1'),
          ['"dark"', '"light"'])
    equal('changes', values('?versions=1&since=%d' % first), ['"light"'])
    equal('absent', get('/prefs', 404)['error'], 'NOT_FOUND')
    for wrong in ('/', '?limit=1', '?prefix=yes', '/a%FF', '?since=99999'):
        get(wrong, 400)
    # JSON needs six bytes for each of these.
    for at in range(3):
        put(relay, 'large-%d' % at, b'\x01' * 65536)
    page = get('?consistency=stale')
    keys = page['keys']
    while page['next'] != '0':
        page = get('?cursor=' + page['next'])
        keys += page['keys']
    equal('sizes', [len(one['value']) for one in keys], [7] + [65536] * 3)


def text_cannot_falsify_output(lab: Lab) -> None:
    cluster, key = lab.cluster(size=1), 'a\u202eb\u2028c'
    State(lab, cluster).set(key, '\x9b')
    for command in (('state', 'get', GROUP), ('state', 'history', GROUP),
                    ('events', '--from', '1')):
        text = lab.plain(cluster, *command)[0]
        assert text.isascii() and r'a\xe2\x80\xaeb' in text, text
        text = lab.plain(cluster, '--json', *command)[0]
        assert text.isascii() and json.dumps(key) in text, text


run([versions_and_conditions, keys_of_the_leader, refusals_name_the_limit,
     old_versions_give_way_to_others, a_watch_outlives_the_leader,
     an_expiry_fails_no_read, state_outlives_the_nodes, reads_by_the_protocol,
     reads_by_http, text_cannot_falsify_output])
