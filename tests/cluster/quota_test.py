"""Quotas and shares: a tenant at each of its limits leaves the others alone,
also behind one relay, and operators see who uses what."""
import json
import time

from gateway import Gateway
from lab import equal, path_of, run, until
from tenants import Client, Tenants, is_forbidden, ok


def refused(message, words, status='LIMIT'):
    equal(message.message, message.status, status)
    assert words in message.message, message.message


def put(client, group, key='k', value=b'v'):
    return client.command('put_key', {'group': path_of(group), 'key': key,
                                      'value': value})


def works(client, group):
    """Writes, watches, and passes a baton on."""
    ok(put(client, group))
    namespace, name = group.split('/')
    client.watch(namespace=namespace, group=name)
    first, second = (ok(client.open(group + '/d', tab)).reply.id
                     for tab in ('one', 'two'))
    ok(client.command('close_session', {'session': first}))
    equal('the successor', ok(client.ask(get_leader={
        'scope': path_of(group)})).leader_result.session, second)


def at_once(client, op, all_fields):
    """Sends the commands without retries. Returns their answers."""
    lease, first = client.lease, client.sequence + 1
    client.sequence += len(all_fields)
    calls = [client.stream.send(30000, command={
        'lease': lease, 'sequence': first + at, 'first_outstanding': first,
        op: fields}) for at, fields in enumerate(all_fields)]
    return [client.stream.next(call, 60) for call in calls]


def put_all(client, writes):
    """`writes`: (group, bytes of its value)."""
    for at in range(0, len(writes), 100):
        for answer in at_once(client, 'put_key', [
                {'group': path_of(group), 'key': 'k', 'value': bytes(size)}
                for group, size in writes[at:at + 100]]):
            ok(answer)


def fill_two_pages(client):
    """Gives `shop` more groups with data than a page of GetUsage looks at. The
    largest is on the second page, and the next one on the first."""
    put_all(client, [('shop/u%d' % n, 1000 + n if n % 4200 == 7 else 1)
                     for n in range(4300)])


def shares_need_no_setting(lab):
    cluster = lab.cluster(size=1, watches_max=66)
    lab.baton(cluster, 'limits', 'set', 'sessions_max=99')
    big, small = Client(cluster.leader()), Client(cluster.leader())
    for n in range(96):
        ok(big.open('big/g/d', str(n)))
    refused(big.open('big/g/d'), 'share of the cluster is 96 sessions')
    watches = [big.watch(namespace='big', group='idle') for _ in range(64)]
    refused(big.ask(watch={'namespace': 'big'}), 'leases, is 64')
    works(small, 'small/g')
    for watch in watches[:2]:
        big.stream.send(unwatch={'id': watch})
    big.watch(namespace='big')
    equal('its use', lab.baton(cluster, 'usage', 'big')['watches'],
          {'used': 63, 'quota': None, 'limit': 64})


def a_quota_beyond_the_cluster_shows_the_room(lab):
    cluster = lab.cluster(size=1)
    lab.baton(cluster, 'limits', 'set', 'sessions_max=4',
              'shared_bytes_max=1MiB')
    lab.baton(cluster, 'quota', 'set', 'big', 'sessions=100',
              'shared_bytes=64MiB')
    client = Client(cluster.leader())
    for path, tab in ('small/g/d', 'a'), ('big/g/d', 'a'), ('big/g/d', 'b'):
        ok(client.open(path, tab))
    use = lab.baton(cluster, 'usage', 'big')
    equal('sessions', use['sessions'], {'used': 2, 'quota': 100, 'limit': 3})
    equal('bytes', use['shared_bytes']['limit'], 1 << 20)
    assert '2/~3' in lab.plain(cluster, 'namespaces')[0]


def each_quota_stops_only_its_namespace(lab):
    cluster = lab.cluster()
    lab.baton(cluster, 'quota', 'set', 'big', 'sessions=2', 'watches=1',
              'shared_bytes=4KiB')
    # Its commands are passed on.
    big, small = Client(cluster.followers()[0]), Client(cluster.leader())
    sessions = [ok(big.open('big/g/d', tab)).reply for tab in 'ab']
    refused(big.open('big/g/d'), 'quota allows 2 sessions')
    cluster.level()
    big.watch(namespace='big')
    refused(big.ask(watch={'namespace': 'big'}), 'quota allows 1 watches')
    ok(put(big, 'big/g', value=bytes(2000)))
    refused(put(big, 'big/h', value=bytes(2000)), 'quota allows 4096 bytes')
    works(small, 'small/one')

    lab.baton(cluster, 'quota', 'set', 'big', 'writes_per_second=1')
    cluster.leader().kill()
    big, small = Client(cluster.leader()), Client(cluster.leader())
    for session in sessions:
        ok(big.command('attach_session', {'session': session.id,
                                          'secret': bytes(16)}))
    began, logged = time.monotonic(), cluster.leader().metrics()
    answers = at_once(big, 'put_key', [{'group': path_of('big/g'),
                                        'key': 'k'}] * 50)
    passed = sum(one.status == 'OK' for one in answers)
    assert 1 <= passed <= 2 + time.monotonic() - began, passed
    busy = next(one for one in answers if one.status != 'OK')
    refused(busy, 'quota allows 1 writes a second', 'BUSY')
    equal('retry', busy.retry_ms, 1000)
    now = cluster.leader().metrics()
    equal('logged, throttled', [now[name] - logged[name] for name in (
        'baton_commands_total', 'baton_commands_throttled_total')],
        [passed, 50 - passed])
    equal('giving up', [one.status for one in at_once(
        big, 'close_session', [{'session': one.id} for one in sessions])],
        ['OK', 'OK'])
    ok(big.stream.call(renew={'lease': big.lease, 'number': 1}))
    works(small, 'small/two')
    # libbaton waits for the next token.
    lab.baton(cluster, 'state', 'set', 'big/g', 'k', '1', timeout='30s')


def a_full_namespace_cannot_fill_the_log_with_refusals(lab):
    cluster = lab.cluster(size=1)
    node = cluster.leader()
    big = Client(node)
    ok(big.open('big/g/d'))
    ok(put(big, 'big/g', value=bytes(2000)))
    lab.baton(cluster, 'quota', 'set', 'big', 'sessions=1', 'shared_bytes=1')
    group, sizes = {'group': path_of('big/g')}, iter((1500, 1000, 500))
    for op, fields, words in (
            ('put_key', dict(group, key='new'), 'limit of 1 bytes'),
            ('post_message', dict(group, payload=b'm'), 'limit of 1 bytes'),
            ('open_session', {'path': path_of('big/g/d'), 'tab': 'new',
                              'secret': bytes(16)}, 'limit of 1 sessions')):
        began = time.monotonic()
        answers = [one for _ in range(40)
                   for one in at_once(big, op, [fields] * 50)]
        logged = sum(one.status == 'LIMIT' for one in answers)
        assert logged <= 200 + 200 * (time.monotonic() - began), logged
        for one in answers:
            if one.status != 'LIMIT':
                refused(one, words, 'BUSY')
        equal('a change that needs no room', at_once(
            big, 'put_key', [dict(group, key='k', value=bytes(next(sizes)))]
        )[0].status, 'OK')
    works(Client(node), 'small/g')
    refused(big.open('big/g/d', 'last'), 'quota allows 1 sessions')


def one_relay_carries_both(lab):
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster, messages_per_second=10000,
                    user_messages_per_second=10000).start()

    def device(namespace, user, **more):
        return relay.device(user, claims={'ns': namespace}, **more)

    def write(number, value=b'1'):
        return {'key': 'k%d' % number, 'value': value, 'id': number + 1}

    def post(key, value):
        return relay.post('/v1/state', {'op': 'set', 'user': 'u', 'key': key,
                                        'value': value}, ns='big')

    def exhaust():
        until('the quota', lambda: post('k', 1)[0] == 429)

    lab.baton(cluster, 'quota', 'set', 'big', 'sessions=2', 'shared_bytes=4KiB')
    big = device('big', 'u', tabs=('one', 'two'))
    big.knows('both sessions', lambda: len(big.sessions) == 2)
    refused(device('big', 'v').wait('its state', lambda got: got.state),
            'quota allows 2 sessions')
    refused(big.answer(put=write(0, bytes(5000))), 'quota allows 4096 bytes')
    status, answer = post('large', 'x' * 5000)
    assert status == 429 and 'allows 4096 bytes' in answer['message'], answer

    lab.baton(cluster, 'quota', 'set', 'big', 'writes_per_second=1',
              'sessions=none', 'shared_bytes=none')
    calls = [big.send(want_answer=True, put=write(n)) for n in range(200)]
    small = device('small', 'u', tabs=('one', 'two'))
    leader = small.grant().tab
    equal('a write', small.answer(put=write(0)).status, 'OK')
    small.send(leave={'tab': leader})
    equal('the successor', small.grant().tab, 3 - leader)
    # The relay keeps none of them waiting: the page repeats them.
    big.knows('all answers',
              lambda: set(calls) <= {got.re for got in big.heard})
    busy = next(got for got in big.heard if got.status == 'BUSY')
    assert 'quota allows 1 writes a second' in busy.message and busy.retry_ms
    assert 'writes a second' in until('the quota', lambda: post('k', 1)[1].get(
        'message'))
    until('a refused message', lambda: 'writes a second' in big.answer(send={
        'tab': 1, 'target': 'TARGET_ALL', 'keep': True, 'data': b'x'}).message)
    users = iter(range(1000))
    until('a refused session', lambda: 'writes a second' in device(
        'big', 'w%d' % next(users)).wait('its state', lambda got: got.state
                                         ).message)

    # A throttled update isn't lost, and a tab can always leave.
    exhaust()
    big.send(update={'tab': 1, 'set_observer': True, 'observer': True})

    def roles():
        return sorted(one['role'] for one in lab.sessions(cluster, 'big/u'))
    until('the update', lambda: roles() == ['leader', 'observer'], 60)
    exhaust()
    big.send(update={'tab': 2, 'set_observer': True, 'observer': True})
    big.send(leave={'tab': 2})
    until('the tab has left', lambda: roles() == ['observer'])
    equal('failed calls', relay.metric('calls_failed_total'), 0)


def operators_see_the_use(lab):
    cluster = lab.cluster(size=1)
    node = cluster.leader()
    client = Client(node)
    assert 'no namespace' in lab.plain(cluster, 'namespaces')[0]
    # More than a page of namespaces.
    put_all(client, [('n%d/g' % n, 1) for n in range(600)])
    fill_two_pages(client)
    for at, user in enumerate('abbcccccc'):
        ok(client.open('shop/%s/d%d' % (user, at % 2), str(at)))
    equal('alarms', node.status().alarms, [])
    lab.baton(cluster, 'quota', 'set', 'shop', 'sessions=10')

    listed = lab.baton(cluster, 'namespaces')
    equal('all, the fullest first', (len(listed), listed[0]['namespace']),
          (601, 'shop'))
    equal('all bytes', sum(one['shared_bytes']['used'] for one in listed),
          lab.baton(cluster, 'limits')['shared_bytes'])
    usage = lab.baton(cluster, 'usage', 'shop', '--stale')
    equal('sessions', usage['sessions'], {'used': 9, 'quota': 10, 'limit': 10})
    equal('by sessions', [(one['group'], one['used']) for one in usage[
        'largest']['sessions']], [('c', 6), ('b', 2), ('a', 1)])
    by_bytes = [one['group'] for one in usage['largest']['shared_bytes']]
    equal('by bytes', (len(by_bytes), set(by_bytes[:2])), (10, {'u7', 'u4207'}))
    assert '9/10' in lab.plain(cluster, 'namespaces')[0].splitlines()[1]
    equal('as text', lab.plain(cluster, 'usage', 'shop')[0].split()[5:10],
          ['sessions', '9', '10', '90%', 'quota'])

    assert 'four fifths' in until('an alarm', lambda: node.status().alarms)[0]
    equal('its kind', node.status().alarm_kinds, ['ALARM_QUOTA'])
    metrics = node.metrics()
    equal('health', lab.baton(cluster, 'status')['health'], 'healthy')
    shop = '{baton_namespace="shop",quota="sessions"}'
    equal('metrics', [metrics['baton_' + name] for name in (
        'namespace_used' + shop, 'namespace_limit' + shop, 'alarms')],
        [9, 10, 0])
    equal('bounded', sum('namespace_used' in name for name in metrics), 16 * 4)
    equal('the page', json.loads(node.get('/overview')[2])['status'][
        'overview']['fullest'][0]['namespace'], 'shop')
    events = lab.baton(cluster, 'events', 'shop', '--from', node.status(
        ).self.applied - 5)
    equal('history', events[-1]['text'], 'quota sessions=10')
    assert 'forgotten' not in events[-1], events[-1]

    for wrong in (['shop'], ['shop', 'sessions=0'], ['shop', 'users=1'],
                  ['shop/g', 'sessions=1'], ['shop', 'watches=1KiB'],
                  ['shop', 'watches=1', 'watches=2']):
        lab.baton(cluster, 'quota', 'set', *wrong, code=1)


def http_has_the_use_in_pages(lab):
    cluster = lab.cluster(election_ms=1000)
    # A new leader answers BUSY until it has logged its nodes' versions.
    cluster.level()
    client = Client(cluster.leader())
    fill_two_pages(client)
    for at, user in enumerate(['a', 'b"\\', 'b"\\']):
        ok(client.open('shop/%s/d' % user, str(at)))
    ok(client.open('other/c/d'))
    lab.baton(cluster, 'quota', 'set', 'shop', 'sessions=10')
    largest = lab.baton(cluster, 'usage', 'shop')['largest']

    def get(node, rest, expected=200):
        status, _, text = node.get('/v1/usage/' + rest)
        equal(rest + ': ' + text, status, expected)
        return json.loads(text)

    for node in cluster:
        first = get(node, 'shop')
        last = get(node, 'shop?cursor=%(next)s&place=%(place)d' % first)
        equal('the end', last['next'], '0')
        equal('sessions', [int(last['usage'][part]['sessions'])
                           for part in ('used', 'quota', 'limit')], [3, 10, 10])
        equal('by sessions', [one['largest']['sessions'] for one in (
            first, last)], [largest['sessions'], []])
        equal('by bytes', [one['largest']['shared_bytes'][0] for one in (
            last, first)], largest['shared_bytes'][:2])
        equal('ten', len(first['largest']['shared_bytes']), 10)

    equal('unused', get(node, 'none')['largest'],
          {'sessions': [], 'shared_bytes': []})
    for cursor in (1, 2**64 - 1):
        get(node, 'shop?cursor=%d&place=%d' % (cursor, 2**32 - 1))
    for wrong in ('', 'shop/a', 'shop?limit=1', 'shop?place=%d' % 2**32):
        equal(wrong, get(node, wrong, 400)['error'], 'INVALID')
    cluster.level()
    for other in cluster.running():
        if other is not node:
            other.kill()
    equal('without a majority', get(node, 'shop?consistency=stale')['largest'],
          first['largest'])


def a_tenant_sees_its_own_and_raises_nothing(lab):
    cluster = lab.cluster(size=1)
    node = cluster.leader()
    tenants = Tenants(lab, cluster)
    for name in ('shop', 'secret'):
        lab.baton(cluster, *tenants.root, 'quota', 'set', name, 'sessions=1')
    shop = tenants.add('shop', {'shop': ['read', 'register', 'lead', 'policy']})
    assert is_forbidden(shop.command('set_quota', {
        'namespace': 'shop', 'quota': {'sessions': 9}, 'fields': 1}))
    ok(shop.command('set_policy', {'namespace': 'shop',
                                   'policy': {'sessions_max': 9}}))
    ok(shop.open('shop/g/d', 'one'))
    refused(shop.open('shop/g/d', 'two'), 'quota allows 1 sessions')
    own = ['--token-file', tenants.file('shop')]
    equal('listed', lab.baton(cluster, *own, 'namespaces')['namespace'], 'shop')
    lab.baton(cluster, *own, 'usage', 'secret', code=4)
    until('an alarm', lambda: node.status().alarms)
    shown = [node.get('/metrics')[2], node.get('/overview')[2],
             repr(shop.ask(get_status={'overview': True}))]
    assert 'baton_namespace="hidden/2"' in shown[0]
    equal('names', [text for text in shown if '"secret"' in text
                    or "'secret'" in text], [])

    tenants.allow('shop', {'shop': ['read', 'write', 'pass', 'policy']})
    for who, left in ((own, 1), (tenants.root, None)):
        lab.baton(cluster, *who, 'forget', 'shop', '--yes')
        equal('the quota after forget', lab.baton(
            cluster, *own, 'usage', 'shop')['sessions']['quota'], left)


if __name__ == '__main__':
    run([shares_need_no_setting, a_quota_beyond_the_cluster_shows_the_room,
         each_quota_stops_only_its_namespace,
         a_full_namespace_cannot_fill_the_log_with_refusals,
         one_relay_carries_both, operators_see_the_use,
         http_has_the_use_in_pages, a_tenant_sees_its_own_and_raises_nothing])
