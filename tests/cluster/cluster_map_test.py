"""The stored cluster map: programs follow it, clusters refuse the namespaces of
others, and a change of it is safe wherever it stops."""
import os
import shutil
import subprocess

import release
import ws
from gateway import Gateway
from lab import (Cluster, Lab, await_log, clean_environment, equal, free_port,
                 path_of, run, until)
from offline import recover, restore, says
from tenants import VERBS, Client, Tenants, is_forbidden, ok

DATA = ('state', 'set', 'shop/alice', 'theme', 'dark')


def clusters(lab: Lab, count: int = 2, size: int = 1) -> list[Cluster]:
    """The first one is the default cluster, and has `size` nodes."""
    made = [lab.cluster(size=1 if number else size, start=False,
                        cluster='c%d' % number) for number in range(count)]
    for node in [node for cluster in made for node in cluster]:
        node.start()
    for cluster in made:
        cluster.leader()
    return made


def store(lab: Lab, first: Cluster, text: str, *more: str, **options) -> str:
    return lab.plain(first, 'clusters', 'set', text, *more, **options)[1]


def states(lab: Lab, first: Cluster, code: int = 0) -> list[str]:
    lines = lab.plain(first, 'clusters', code=code)[0].splitlines()
    return [line.split()[-1] for line in lines[1:]]


def serving(all_clusters: list[Cluster], namespace: str) -> list[int]:
    return [number for number, cluster in enumerate(all_clusters)
            if Client(cluster.leader()).ask(
                get_policy={'namespace': namespace}).status == 'OK']


def programs_follow_the_stored_map(lab: Lab) -> None:
    first, second = both = clusters(lab, size=3)
    text = 'shop|team-*=%s,team-red=%s' % (second.endpoints(),
                                           first.endpoints())
    own = ('--cluster-map', text)
    says(lab.plain(first, *own, *DATA)[1], 'baton clusters set MAP')
    equal('a setting stores nothing', serving(both, 'shop'), [0, 1])
    says(lab.plain(first, '--cluster-of', 'shop', 'status', code=1)[1],
         'needs a map')

    store(lab, first, text)
    equal('shown', lab.baton(first, 'clusters'), {'map': text, 'clusters': [
        {'namespaces': '*|team-red', 'endpoints': first.endpoints(),
         'state': 'ok'},
        {'namespaces': 'shop|team-*', 'endpoints': second.endpoints(),
         'state': 'ok'}]})
    for name, owners in (('shop', [1]), (' shop', [1]), ('shops', [0]),
                         ('team-', [1]), ('team-red', [0]),
                         ('baton-claims', [0, 1]), ('baton-relays', [0, 1])):
        equal(name, serving(both, name), owners)
    for flags in (), own:
        equal('with %r' % (flags,), lab.plain(
            first, *flags, 'state', 'get', 'shop/alice', 'theme'),
            lab.plain(second, 'state', 'get', 'shop/alice', 'theme'))
    says(lab.plain(first, '--cluster-of', 'shop', 'status')[0],
         second.endpoints())
    says(lab.plain(first, '--cluster-map', 'games=' + second.endpoints(),
                   *DATA)[1], 'contradicts the stored one')
    says(lab.plain(first, '--cluster-map', 'games=' + second.endpoints(),
                   'leader', 'games/g', code=4)[1],
         'default cluster at ' + first.endpoints(), 'own map')
    says(store(lab, second, '', code=4), "isn't the default cluster")
    first.level()

    # One node of the default cluster is enough to find the other cluster.
    watch = lab.background(first, 'watch', 'shop')
    watch.wait(event='synced')
    for node in first.nodes[1], first.nodes[2]:
        node.kill()
    holder = lab.session(first, 'shop/alice', 'pc', 'one')
    first.nodes[3].kill()
    lab.session(second, 'shop/alice', 'pc', 'two').wait(event='opened')
    watch.wait(tab='two')
    equal('holder', lab.baton(second, 'leader', 'shop/alice')['session'],
          holder.id)


def every_request_is_refused(lab: Lab) -> None:
    first, second = clusters(lab)
    client = Client(first.leader())
    watch = client.watch(namespace='shop')
    store(lab, first, 'shop=' + second.endpoints())
    says(until('the end of the watch',
               lambda: client.stream.next(watch).message), 'is moving')
    group, scope = path_of('shop/g'), {'scope': path_of('shop/g')}
    held = dict(scope, session=1, epoch=1)
    answers = [client.ask(**{op: fields}) for op, fields in (
        ('get_leader', scope), ('get_leader', dict(scope, consistency='STALE')),
        ('get_explain', scope), ('get_verify', dict(scope, epoch=1)),
        ('claim', held), ('get_state', held), ('get_shared', {'group': group}),
        *((op, {'namespace': 'shop'}) for op in (
            'get_sessions', 'get_policy', 'get_events', 'watch')))]
    answers += [client.open('shop/g/d')] + [
        client.command(op, fields) for op, fields in (
            ('handoff', scope), ('demote', scope), ('yield', held),
            ('put_key', {'group': group, 'key': 'k'}),
            ('post_message', {'group': group, 'payload': b'x'}),
            ('forget', {'group': group}), ('revoke', {'whose': group}),
            ('forget_namespace', {'namespace': 'shop'}),
            ('set_policy', {'namespace': 'shop', 'policy': {}}))]
    for answer in answers:
        equal(answer.message, answer.status, 'NOT_ALLOWED')
        says(answer.message, 'cluster at ' + second.endpoints())
    status, _, body = first.nodes[1].get('/v1/leader/shop/g')
    equal(body, (status, second.endpoints() in body), (403, True))


def a_namespace_in_use_moves_only_by_force(lab: Lab) -> None:
    first, second, third = every = clusters(lab, 3)
    store(lab, first, 'shop=' + second.endpoints())
    text = 'shop|acme=' + third.endpoints()
    lab.plain(first, *DATA)
    says(store(lab, first, text, code=4), second.endpoints(), '"shop"',
         '--force')
    equal('taken back', states(lab, first), ['ok', 'ok'])
    equal('acme', serving(every, 'acme'), [0, 2])  # the third is on its own
    lab.plain(first, 'forget', 'shop/alice')
    lab.plain(first, 'quota', 'set', 'acme', 'sessions=1')
    says(store(lab, first, text, code=4), '"acme"', 'quota')
    lab.plain(first, 'quota', 'set', 'acme', 'sessions=none')

    client = Client(second.leader())
    for number in range(70):
        ok(client.open('shop/g%d/d' % number))
    says(store(lab, first, text, code=4), '"shop"')
    forced = lab.background(first, 'clusters', 'set', text, '--force')
    until('the wait', lambda: 'no closed session can' in forced.process.said())
    forced.kill()
    equal('sessions', second.leader().status().sessions, 0)
    equal('in between', serving(every[:2], 'shop'), [])
    equal('in between', states(lab, first, code=4), ['changing', 'differs'])
    says(lab.plain(first, 'leader', 'acme/g', code=4)[1], 'is moving')
    # The closed holders' rights haven't ended.
    again = lab.background(first, 'clusters', 'set', text)
    until('the wait', lambda: 'no closed session can' in again.process.said())
    again.kill()


def stage(cluster: Cluster, current: dict, pending: dict | None = None) -> None:
    client = Client(cluster.leader())
    seen = ok(client.ask(get_cluster_map={})).cluster_map.whole.revision
    ok(client.command('set_cluster_map', dict(
        {'current': current, 'expected': seen},
        **({'next': pending} if pending else {}))))


def any_run_can_follow_an_interrupted_one(lab: Lab) -> None:
    """Takes the first steps of a move of shop from cluster 1 to cluster 2."""
    first, second, third = every = clusters(lab, 3)
    texts = {owner: '%s=%s,%s=%s' % (
        'a|shop' if owner == 1 else 'a', second.endpoints(),
        'b|shop' if owner == 2 else 'b', third.endpoints())
        for owner in range(3)}

    def map_of(owner: int, own: int) -> dict:
        return {'map': texts[owner], 'home': first.endpoints(), 'own': own}
    steps = [(at, map_of(1, at), map_of(2, at)) for at in range(3)] \
        + [(at, map_of(2, at), None) for at in range(3)]
    for taken in range(1, len(steps)):
        for owner in texts:
            store(lab, first, texts[1])
            for at, current, pending in steps[:taken]:
                stage(every[at], current, pending)
            assert len(serving(every, 'shop')) <= 1
            store(lab, first, texts[owner])
            equal('after %d steps' % taken, serving(every, 'shop'), [owner])
    equal('states', states(lab, first), ['ok'] * 3)


def clusters_join_and_leave(lab: Lab) -> None:
    first, second, third = every = clusters(lab, 3)
    text = 'shop=' + second.endpoints()
    alias = first.endpoints().replace('127.0.0.1', 'localhost')
    says(store(lab, first, 'shop=' + alias, code=4), 'this cluster twice')
    store(lab, first, 'shop=127.0.0.1:%d' % free_port(), '--force', code=3,
          timeout='1s')
    store(lab, first, text)
    says(store(lab, third, text, code=4), 'another default cluster')
    lab.plain(first, *DATA)
    # New addresses move nothing.
    store(lab, first, text.replace('127.0.0.1', 'localhost'))
    store(lab, first, 'shop=' + third.endpoints(), '--force')
    equal('shop', serving(every, 'shop'), [2])
    equal('it has left', serving(every, 'acme'), [0])
    says(store(lab, second, '', code=4), '--force')
    store(lab, second, '', '--force')
    equal('on its own', serving(every, 'acme'), [0, 1])
    third.nodes[1].kill()
    says(store(lab, first, '', code=3, timeout='1s'), 'gone for good')
    says(store(lab, first, '', '--force', timeout='1s'), 'keep it stopped')
    equal('back', serving([first], 'shop'), [0])


def a_restore_keeps_the_map_of_its_snapshot(lab: Lab) -> None:
    first, second = both = clusters(lab)
    path = os.path.join(lab.folder, 'saved')
    store(lab, first, 'shop=' + second.endpoints())
    lab.plain(first, 'snapshot', 'save', path)
    text = 'shop|games=' + second.endpoints()
    store(lab, first, text)
    lab.plain(first, 'state', 'set', 'games/g', 'score', '7')
    for node in first.nodes[1], second.nodes[1]:
        node.kill()
    shutil.rmtree(first.nodes[1].data)
    restore(first.nodes[1], path, '--yes')
    recover(second.nodes[1], '--yes')
    for cluster in both:
        cluster.start()
    equal('shop', serving(both, 'shop') + serving(both, 'acme'), [1, 0])
    equal('states', states(lab, first, code=4), ['ok', 'differs'])
    store(lab, first, text)
    says(lab.plain(first, 'state', 'get', 'games/g', 'score')[0], '7')


def tokens_decide_who_reads_and_sets(lab: Lab) -> None:
    first, second = clusters(lab)
    text = 'shop|secret=' + second.endpoints()
    for cluster in first, second:
        tenants = Tenants(lab, cluster)
        shop = tenants.add('shop', {'shop': VERBS[:-1]})
    token = ('--token-file', tenants.file('shop'))
    store(lab, first, text, *token, code=4)
    store(lab, first, text, *tenants.root)
    lab.plain(first, *token, *DATA)
    says(lab.plain(first, *DATA, code=4)[1], 'has no token')
    says(lab.plain(first, *token, 'clusters', code=4)[1], 'baton-claims')
    assert is_forbidden(shop.open('acme/g/d'))
    answer = ok(shop.ask(get_cluster_map={'namespace': 'shop'}))
    assert 'secret' not in repr(answer), answer


def relays_follow_without_a_restart(lab: Lab) -> None:
    first, second, third = clusters(lab, 3)
    relay = Gateway(lab, first, ttl_ms=4000).start()
    staying = relay.device()
    epoch = staying.grant('LEVEL_GROUP').epoch
    idle = relay.device(tabs=(), claims={'ns': 'shop'})
    idle.knows('a view', lambda: any(one.view for one in idle.heard))

    def served_by(cluster: Cluster, at: Gateway, user: str) -> ws.Device:
        device = at.device(user, claims={'ns': 'shop'})
        equal('epoch', device.grant('LEVEL_GROUP').epoch,
              int(lab.baton(cluster, 'leader', 'shop/' + user)['epoch']))
        return device

    def closed(device: ws.Device) -> None:
        def seen() -> int | None:
            try:
                return device.stay()
            except ws.Closed as error:
                return error.code
        equal('close code', until('its connection ends', seen), 4003)

    store(lab, first, 'shop=' + second.endpoints())
    closed(idle)
    moving = served_by(second, relay, 'bob')
    says(store(lab, first, 'shop=' + third.endpoints(), code=4), '"shop"')
    forced = lab.background(first, 'clusters', 'set',
                            'shop=' + third.endpoints(), '--force')
    closed(moving)
    equal('exit code', forced.process.ended(), 0)
    assert any(one.revoke for one in moving.heard), moving.heard
    served_by(third, relay, 'bob').close()
    equal('untouched', int(lab.baton(first, 'leader', 'acme/alice')['epoch']),
          epoch)
    second.nodes[1].kill()

    late = Gateway(lab, first, 'late',
                   cluster_map='games=' + second.endpoints()).start()
    served_by(third, late, 'carol').close()
    await_log(late.process, 'cluster_map_differs')
    until('ready', lambda: late.get('/readyz')[2] == b'ok\n')
    first.nodes[1].kill()
    served_by(third, relay, 'dave').close()


def released_programs_are_refused(lab: Lab) -> None:
    old = release.programs('0.3.0')
    first, second = clusters(lab)
    text = 'shop=' + second.endpoints()
    store(lab, first, text)

    def elect(env: dict[str, str]) -> subprocess.CompletedProcess:
        return subprocess.run(
            [os.path.join(old, 'baton'), '--endpoints', first.endpoints(),
             'elect', 'shop/billing', '--', 'echo', 'leads'], text=True,
            capture_output=True, env=clean_environment(env), timeout=60,
            check=False)
    refused = elect({})
    equal(refused.stderr, (refused.returncode, refused.stdout), (4, ''))
    says(refused.stderr, 'cluster at ' + second.endpoints())
    equal('with its map', elect({'BATON_CLUSTER_MAP': text}).stdout, 'leads\n')

    third = lab.cluster(size=1, start=False, cluster='old')
    third.nodes[1].programs = old
    third.start()
    more = text + ',games=' + third.endpoints()
    says(store(lab, first, more, code=4), third.endpoints(), 'too old')
    equal('states', states(lab, first), ['ok', 'ok'])
    says(lab.plain(first, '--cluster-map', more, 'policy', 'get', 'games')[1],
         "don't store")
    relay = Gateway(lab, third, cluster_map=text).start()
    relay.device(claims={'ns': 'shop'}).grant('LEVEL_GROUP')
    until('a warning', lambda: relay.said('cluster_map_unstored'))


if __name__ == '__main__':
    run([programs_follow_the_stored_map, every_request_is_refused,
         a_namespace_in_use_moves_only_by_force,
         any_run_can_follow_an_interrupted_one, clusters_join_and_leave,
         a_restore_keeps_the_map_of_its_snapshot,
         tokens_decide_who_reads_and_sets, relays_follow_without_a_restart,
         released_programs_are_refused])
