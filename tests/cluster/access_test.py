"""Access control on the wire: each request against each verb, and what one
tenant learns of another."""
import os
import re

import wire
from lab import equal, path_of, run, until
from tenants import VERBS, Client, Tenants, is_forbidden, ok, token_of

ALL = VERBS[:-1]
GROUP = path_of('acme/g')
ADMIN = {'admin'}


def requests(session, epoch):
    """Returns (the verbs that it needs on acme, operation, fields). `session`
    leads acme/g under `epoch`, and belongs to another identity. No allowed
    request changes that."""
    read, lead = {'read'}, {'lead'}
    return [
        (read, 'get_leader', {'scope': GROUP}),
        (read, 'get_leader', {'scope': GROUP, 'consistency': 'STALE'}),
        (read, 'get_sessions', {'namespace': 'acme'}),
        (read, 'get_sessions', {'session': session}),
        (read, 'get_explain', {'scope': GROUP}),
        (read, 'get_verify', {'scope': GROUP, 'epoch': epoch}),
        (read, 'get_policy', {'namespace': 'acme'}),
        (read, 'get_usage', {'namespace': 'acme'}),
        (read, 'get_jobs', {'namespace': 'acme'}),
        (read, 'get_events', {'namespace': 'acme'}),
        (read, 'get_shared', {'group': GROUP, 'keys': True}),
        (read, 'watch', {'namespace': 'acme', 'group': 'g'}),
        (ADMIN, 'get_sessions', {}),
        (ADMIN, 'get_events', {}),
        (ADMIN, 'watch', {}),
        (lead, 'claim', {'scope': GROUP, 'session': session, 'epoch': epoch}),
        (lead, 'get_state', {'scope': GROUP, 'session': session,
                             'epoch': epoch}),
        (set(), 'renew', {'number': 1}),
        (set(), 'get_status', {}),
        (set(), 'get_policies', {}),
        (set(), 'get_namespaces', {}),
        (set(), 'get_access', {}),
        (ADMIN, 'get_access', {'all': True}),
        (ADMIN, 'get_snapshot', {'confirm': True}),
        (ADMIN, 'drop_log', {}),
        (ADMIN, 'transfer', {'node': 1}),
        (ADMIN, 'change_members', {'remove': [9]}),
        ({'register'}, 'open_session', {
            'path': path_of('acme/o/d'), 'tab': 't', 'secret': bytes(16),
            'observer': True}),
        ({'register', 'lead'}, 'open_session', {
            'path': path_of('acme/c/d'), 'tab': 't', 'secret': bytes(16)}),
        ({'register'}, 'update_session', {'session': session}),
        ({'register', 'lead'}, 'update_session', {
            'session': session, 'set_observer': True}),
        ({'register', 'lead'}, 'attach_session', {
            'session': session, 'secret': os.urandom(16)}),
        (set(), 'close_session', {'session': session}),
        (lead, 'answer_offer', {'scope': GROUP, 'session': session}),
        (lead, 'yield', {'scope': GROUP, 'session': session, 'epoch': epoch}),
        (set(), 'stopped', {'scope': GROUP, 'session': session, 'epoch': epoch}),
        ({'lead', 'write'}, 'save_state', {'scope': GROUP, 'epoch': epoch}),
        ({'pass'}, 'handoff', {'scope': GROUP}),
        ({'pass'}, 'handoff', {'scope': GROUP, 'epoch': epoch}),
        ({'pass'}, 'demote', {'scope': GROUP, 'epoch': epoch}),
        ({'pass'}, 'resign', {'scope': GROUP, 'epoch': 1 << 40}),
        ({'write'}, 'put_key', {'group': GROUP, 'key': 'k'}),
        ({'write'}, 'post_message', {'group': GROUP, 'payload': b'x'}),
        ({'write', 'pass'}, 'forget', {'group': path_of('acme/gone')}),
        ({'read', 'write', 'pass', 'policy'}, 'forget_namespace',
         {'namespace': 'gone'}),
        ({'write', 'pass'}, 'revoke', {'whose': path_of('acme/gone')}),
        (ADMIN, 'revoke', {'user': 1}),
        (ADMIN, 'get_revocations', {}),
        (set(), 'get_cluster_map', {'namespace': 'acme'}),
        (ADMIN, 'get_cluster_map', {}),
        (ADMIN, 'set_cluster_map', {'current': {}, 'expected': 1 << 40}),
        ({'policy'}, 'set_policy', {'namespace': 'acme', 'policy': {}}),
        (ADMIN, 'set_limits', {'leases_max': 1000}),
        (ADMIN, 'set_quota', {'namespace': 'acme', 'fields': 1}),
        (ADMIN, 'change_access', {'change': 'ACCESS_REMOVE_ROLE', 'name': 'x'}),
        (set(), 'close_lease', {}),
    ]


def operations():
    """Returns the names of all requests, and of all commands of clients."""
    with open(os.path.join(wire.ROOT, 'session', 'ops.c'),
              encoding='utf-8') as file:
        commands = re.findall(r'OP\((\w+)\) = \{OP_(?:CLIENT|EITHER)',
                              file.read())
    return {name for name, (_, kind, _) in wire.MESSAGES['ClientRequest'].items()
            if kind in wire.MESSAGES} | {name.lower() for name in commands}


def send(client, op, fields):
    if op in wire.MESSAGES['Command']:
        return client.command(op, fields)
    if op == 'renew':
        fields = dict(fields, lease=client.lease)
    return client.ask(**{op: fields})


def every_request_against_every_verb(lab):
    tenants = Tenants(lab, lab.cluster(size=1))
    holder = tenants.add('holder', {'acme': ALL})
    session = ok(holder.open('acme/g/d')).reply.id
    table = requests(session, session)
    equal('requests without a row', operations() - {row[1] for row in table},
          {'hello', 'command', 'authenticate', 'unwatch', 'open_lease'})
    sets = [{verb} for verb in ALL] + [set(ALL) - {verb} for verb in ALL]
    for number, verbs in enumerate(sets + [set(ALL), ADMIN]):
        name = 'i%d' % number
        client = tenants.add(name, {'*': ADMIN} if verbs == ADMIN else {
            'acme': verbs, 'gone': verbs, 'elsewhere': ALL})
        for needs, op, fields in table:
            message = send(client, op, fields)
            allowed = verbs == ADMIN or needs <= verbs
            assert is_forbidden(message) != allowed, (verbs, op, message)
            if not allowed and needs != ADMIN:
                lacks = ','.join(verb for verb in ALL if verb in needs - verbs)
                assert re.match(
                    'Identity "%s" lacks the verbs? %s on namespace "%s"'
                    % (name, lacks, fields.get('namespace', 'acme')),
                    message.message), (verbs, op, message)
    leader = tenants.cluster.leader()
    for stranger in Client(leader), Client(leader, token_of('nobody')), \
            Client(leader, token_of('root') + 'x' * 300):
        stranger.own_lease = holder.lease
        assert is_forbidden(stranger.open_lease())
        for _, op, fields in table:
            equal('%s without an identity' % op,
                  is_forbidden(send(stranger, op, fields)),
                  (op, fields) != ('get_access', {}))
    assert is_forbidden(tenants.add('reader', {'*': ['read']}).open_lease())
    equal('the holder', ok(holder.ask(
        get_leader={'scope': GROUP})).leader_result.epoch, session)


def a_holder_moves_only_its_own_baton(lab):
    tenants = Tenants(lab, lab.cluster(size=1))
    first = tenants.add('worker', {'acme': ['register', 'lead']})
    second = tenants.client('worker')
    epoch = ok(first.open('acme/g/one')).reply.id
    ok(second.open('acme/g/two'))
    for group in 'g', 'g ':  # the same name
        assert is_forbidden(second.command('resign', {
            'scope': dict(GROUP, group=group), 'epoch': epoch}))
    moved = ok(first.command('resign', {'scope': GROUP, 'epoch': epoch})).reply
    first.sequence -= 1
    equal('a retry', ok(first.command(
        'resign', {'scope': GROUP, 'epoch': epoch})).reply.epoch, moved.epoch)


def tenants_stay_apart(lab):
    tenants = Tenants(lab, lab.cluster(size=1))
    games = tenants.add('games', {'games': ALL})
    shop = tenants.add('shop', {'shop*': ALL})
    theirs = ok(games.open('games/secret/d')).reply.id
    ok(games.command('set_policy', {'namespace': 'games',
                                    'policy': {'margin': 7}}))
    own = ok(shop.open('shop-eu/g/d')).reply.id
    ok(shop.command('set_policy', {'namespace': 'shop',
                                   'policy': {'margin': 9}}))
    for request in (
            {'renew': {'lease': games.lease, 'number': 1}},
            {'watch': {'lease': games.lease, 'namespace': 'shop'}},
            {'claim': {'scope': path_of('shop-eu/g'), 'session': own,
                       'epoch': 1, 'lease': games.lease}},
            {'command': {'lease': games.lease, 'sequence': 1,
                         'close_lease': {}}}):
        message = shop.ask(**request)
        assert is_forbidden(message) and 'may not use lease' in message.message
    for op, fields in (('get_sessions', {}), ('update_session', {}),
                       ('close_session', {}),
                       ('attach_session', {'secret': bytes(16)})):
        foreign, missing = (send(shop, op, dict(fields, session=session))
                            for session in (theirs, 1))
        equal(op, (foreign.status, foreign.message),
              ('NOT_FOUND', missing.message))
    # The evidence of a false claim has the names of the claimed session.
    hidden = ok(games.open('games/secret/games-device', 'games-tab')).reply.id
    shop.ask(claim={'scope': path_of('shop-eu/g'), 'session': hidden,
                    'epoch': 1, 'lease': shop.lease})
    evidence = until('the evidence', lambda: history(tenants, 'CLAIM_REJECTED'))
    assert 'games' not in repr(evidence), evidence
    status = ok(shop.ask(get_status={})).status_result
    equal('batons', sorted(baton.scope for baton in status.batons),
          ['shop-eu/g', 'shop-eu/g/d'])
    for request in ({'get_status': {'overview': True}}, {'get_access': {}},
                    {'get_policies': {}}):
        answer = repr(ok(shop.ask(**request)))
        assert 'games' not in answer, answer
    equal('policies', [one.namespace for one in ok(shop.ask(
        get_policies={})).policies.policies], ['shop'])
    ok(games.command('close_lease', {}))
    equal('the past of a lease that is gone', shop.ask(
        watch={'lease': games.lease, 'from': 1}).status, 'NOT_FOUND')


def end_of(client, watch):
    """Returns the message that ends the watch, and its events before."""
    events = []
    while True:
        message = client.stream.next(watch)
        if message.status != 'OK':
            return message, events
        events += [event for batch in message.watch.batches
                   for event in batch.events]


def revocation_reaches_open_streams(lab):
    cluster = lab.cluster()
    tenants = Tenants(lab, cluster)
    shop = tenants.add('shop', {'a': ALL, 'b': ALL})
    cluster.level()
    watchers = [tenants.client('shop', node) for node in cluster]
    watches = [(one.watch(namespace='a'), one.watch(namespace='b'))
               for one in watchers]
    # Enough sessions that the node remembers its verdict on the lease.
    for number in range(70):
        ok(shop.open('b/g/d', 't%d' % number))
    in_a = ok(shop.open('a/g/d')).reply.id
    tenants.allow('shop', {'b': ALL})
    ok(tenants.admin.open('a/late/d'))
    for watcher, (of_a, _) in zip(watchers, watches):
        assert 'late' not in [event.group for event in end_of(watcher, of_a)[1]]
        assert is_forbidden(watcher.ask(watch={'namespace': 'a'}))
    for _ in range(2):
        refused = shop.ask(renew={'lease': shop.lease, 'number': 1})
        assert 'on namespace "a", where its lease' in refused.message, refused
    assert is_forbidden(shop.open('b/more/d'))
    ok(shop.command('close_session', {'session': in_a}))
    ok(shop.ask(renew={'lease': shop.lease, 'number': 2}))
    ok(shop.open('b/more/d'))
    tenants.change('REMOVE_IDENTITY', name='shop')
    assert is_forbidden(shop.ask(renew={'lease': shop.lease, 'number': 3}))
    for watcher, (_, of_b) in zip(watchers, watches):
        assert 'more' in [event.group for event in end_of(watcher, of_b)[1]]
    # A stream that changes its token loses the watches of the old one.
    watch = tenants.admin.watch()
    tenants.admin.stream.send(authenticate={})
    assert is_forbidden(end_of(tenants.admin, watch)[0])


def look_ups_follow_the_rules(lab):
    """Without pass_on, they take the shortcut of node/reads/node_lookup.h."""
    tenants = Tenants(lab, lab.cluster(size=1))
    shop = tenants.add('shop', {'a': ['read'], 'ab': ['register']})

    def refused(*spaces):
        return [is_forbidden(shop.stream.call(get_leader={
            'scope': {'namespace': space, 'group': 'g'}})) for space in spaces]
    equal('at first', refused('a', 'a', 'ab', 'b', 'a'),
          [False, False, True, True, False])
    tenants.allow('shop', {'b': ['read']})
    equal('by new rules', refused('a', 'b'), [True, False])
    shop.stream.send(authenticate={})
    equal('without a token', refused('b'), [True])


def history(tenants, kind):
    return [event for batch in ok(tenants.admin.ask(get_events={})).events.batches
            for event in batch.events if event.kind == kind]


def a_follower_passes_the_identity_on(lab):
    cluster = lab.cluster(election_ms=1000)
    tenants = Tenants(lab, cluster)
    tenants.add('shop', {'shop': ALL})
    follower = cluster.followers()[0]
    shop = tenants.client('shop', follower)
    ok(shop.command('set_policy', {'namespace': 'shop',
                                   'policy': {'margin': 7}}, actor='root'))
    ok(shop.ask(renew={'lease': shop.lease, 'number': 1}))
    assert 'Identity "shop" lacks' in shop.open('games/g/d').message
    assert is_forbidden(Client(follower).open_lease())
    assert follower.metrics()['baton_passed_on_total'] > 0
    equal('the actor, whatever the client says',
          [(event.actor, event.policy.margin)
           for event in history(tenants, 'POLICY_SET')], [('shop', 7)])


def rules_survive_snapshots_and_restarts(lab):
    cluster = lab.cluster(checkpoint_entries=16, log_keep_entries=16)
    tenants = Tenants(lab, cluster)
    away = next(node for node in cluster
                if node.id != tenants.admin.stream.hello.node)
    away.kill()
    shop = tenants.add('shop', {'shop': ALL})
    for number in range(80):
        ok(shop.open('shop/g/d', 't%d' % number))
    away.start()
    cluster.level()
    until('a snapshot',
          lambda: away.metrics()['baton_snapshots_installed_total'] > 0)
    for node in cluster:
        node.kill()
    cluster.start().level()
    for node in cluster:
        stale = {'namespace': 'shop', 'consistency': 'STALE'}
        assert is_forbidden(Client(node).ask(get_sessions=stale))
        equal('sessions', len(ok(tenants.client('shop', node).ask(
            get_sessions=stale)).sessions.sessions), 80)
        with open(os.path.join(node.data, 'data.mdb'), 'rb') as file:
            assert token_of('shop').encode() not in file.read()
    ok(tenants.client('shop').ask(renew={'lease': shop.lease, 'number': 1}))


if __name__ == '__main__':
    run([every_request_against_every_verb, a_holder_moves_only_its_own_baton,
         tenants_stay_apart, revocation_reaches_open_streams,
         look_ups_follow_the_rules,
         a_follower_passes_the_identity_on,
         rules_survive_snapshots_and_restarts])
