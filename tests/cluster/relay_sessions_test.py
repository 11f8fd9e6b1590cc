"""/v1/sessions beyond a plain lease: descriptions, waiting renewals, hand-offs,
slots, and long rights that never overlap. The cases share one cluster."""
import concurrent.futures
import http.client
import json
import os
import select
import signal
import socket
import time

import ws
from gateway import SECRET, Gateway, backend_token
from lab import PATIENCE, equal, run, until
from net import CLIENTS, Net

PATH = '/v1/sessions'
# No test waits for this TTL, nor for a renewal's timeout.
LONG = {'ttl_ms': 600000, 'long_right': True}
WAIT = {'wait_ms': 30000}
POOL = concurrent.futures.ThreadPoolExecutor(16)


class Worker:
    """Counts its right as a library does."""

    def __init__(self, relay, user, device, **options):
        self.relay, self.until, self.began = relay, 0, None
        self.last = self.ask(op='open', user=user, device=device, **options)
        self.session = self.last['session']
        self.id = self.session.split('.')[0]

    def ask(self, **body):
        sent = time.monotonic()
        self.last = self.relay.ok(PATH, **body)
        if self.last.get('leads'):
            self.began = self.began or time.monotonic()
            self.until = max(self.until, sent + self.last['leads_ms'] / 1000)
        return self.last

    def do(self, op, **fields):
        return self.ask(op=op, session=self.session, **fields)

    def wait(self, wait_ms=WAIT['wait_ms']):
        return self.do('renew', seen=self.last.get('seen'), wait_ms=wait_ms)

    def lead(self):
        until('it leads',
              lambda: self.last['leads'] or self.wait(5000)['leads'], 60)
        return self.last

    def park(self):
        """Returns the future of a renewal that waits."""
        return park(self.relay, self.wait)


def park(relay, renew):
    before = relay.metric('backend_renewals_waiting')
    future = POOL.submit(renew)
    until('it waits', lambda: relay.metric('backend_renewals_waiting') > before)
    return future


def send(relay, blanks=0, **body):
    """Returns the socket of a request whose answer nobody reads."""
    host, port = relay.address.split(':')
    text = json.dumps(body) + ' ' * blanks
    sock = socket.create_connection((host, int(port)), PATIENCE)
    sock.sendall(('POST %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n'
                  'Content-Length: %d\r\n\r\n%s'
                  % (PATH, backend_token(), len(text), text)).encode())
    return sock


def answer_of(sock):
    answer = http.client.HTTPResponse(sock)
    answer.begin()
    return json.load(answer)


def plain_answers(lab, cluster, one, two):
    first = Worker(one, 'plain', 'a')
    equal('fields', sorted(first.last),
          ['epoch', 'leads', 'leads_ms', 'session', 'ttl_ms'])
    assert 0 < first.last['leads_ms'] < 3000, first.last
    second = Worker(two, 'plain', 'b', ttl_ms=600000)
    waiting = second.park()
    first.do('close', state='next')
    equal('state', waiting.result()['state'], 'next')


def bad_requests(lab, cluster, one, two):
    session = Worker(one, 'bad', 'a', tab='t').session
    opened = {'op': 'open', 'user': 'bad'}
    for body in (
            dict(opened, slots=257), dict(opened, pool='p'),
            dict(opened, slots=2, device='d'), dict(opened, tab='backend-1'),
            dict(opened, capabilities={'speed': 1}), dict(opened, observer=1),
            dict(opened, capabilities={'kind': 5}),
            dict(opened, features=['a b']),
            {'op': 'renew'}, {'op': 'renew', 'sessions': []},
            {'op': 'renew', 'session': session, 'seen': 'x'},
            {'op': 'yield', 'session': session},
            {'op': 'close', 'sessions': [session], 'state': 1}):
        equal(body, one.post(PATH, body)[0], 400)
    equal('long state', one.post(PATH, {
        'op': 'close', 'session': session, 'state': 'x' * 65536})[0], 413)
    number, secret, ttl, traits = session.split('.')
    for relay in (one, two):
        for handle in ((number, '0' * 32, ttl, traits), (number, secret),
                       (number, secret, '20000', traits)):
            equal(handle, relay.post(PATH, {
                'op': 'renew', 'session': '.'.join(handle)})[0], 410)
        equal('another namespace', relay.post(
            PATH, {'op': 'renew', 'session': session}, ns='b')[0], 410)
        equal('its tab',
              relay.post(PATH, dict(opened, device='a', tab='t'))[0], 409)


def descriptions(lab, cluster, one, two):
    options = dict(LONG, id='once', tab='main', device_baton=True,
                   features=['gpu'],
                   capabilities={'kind': 'server', 'charging': True})
    first = Worker(one, 'described', 'host', **options)
    assert first.last['device']['leads'] and first.last['leads_ms'] > 290000
    for relay in (one, two):
        again = Worker(relay, 'described', 'host', **options)
        equal('a repeated open', again.session, first.session)
    (row,) = lab.sessions(cluster, 'acme/described')
    equal('row', (row['tab'], row['features'], row['score']),
          ('main', ['gpu'], 250))
    other = Worker(two, 'described', 'other', observer=True, device_baton=True,
                   **LONG)
    assert not other.last['device']['leads']
    other.do('update', observer=False)
    assert other.last['device']['leads'] and not other.last['leads'], other.last
    first.do('update', capabilities={'idle_group': True}, features=[])
    assert first.last['device']['leads'] and not first.last['leads'], first.last
    other.lead()
    assert not other.do('update', capabilities={'idle_group': True})['leads']


def waiting(lab, cluster, one, two):
    names = ['many-%d' % n for n in range(20)]
    holders = [Worker(one, name, 'a', **LONG) for name in names]
    others = [Worker(two, name, 'b', **LONG).session for name in names]

    def renew():
        return two.ok(PATH, op='renew', sessions=others, **WAIT)['sessions']

    future = park(two, renew)
    holders[7].do('close', state_base64='/wA=')
    for answers in (future.result(), renew()):
        equal('leaders', [n for n, a in enumerate(answers) if a['leads']], [7])
        equal('state', answers[7]['state_base64'], '/wA=')
    others[7] = {'session': others[7], 'seen': answers[7]['seen']}
    for relay, n in ((two, 3), (one, 4)):
        future = park(two, renew)
        relay.ok(PATH, op='close', session=others[n])
        errors = [a.get('error') for a in future.result()]
        assert errors.pop(n) in ('EXPIRED', 'BUSY') and not any(errors), errors
        equal('closed', renew()[n]['error'], 'EXPIRED')
        others[n] = others[0]
    equal('close', one.ok(PATH, op='close', sessions=others), {})
    equal('left', len(lab.sessions(cluster, 'acme/many-0')), 1)


def places(lab, cluster, one, two):
    """Waiting renewals leave room for work, and end with their token."""
    worker = Worker(one, 'places', 'a', observer=True, **LONG)
    renew = dict(WAIT, op='renew', session=worker.session)
    sockets = []
    for n in range(100, 700, 100):
        sockets += [send(one, **renew) for _ in range(100)]
        until('they wait',
              lambda n=n: one.metric('backend_renewals_waiting') == n)
    worker.do('renew')
    for sock in sockets:
        sock.close()
    until('they end', lambda: one.metric('backend_renewals_waiting') == 0)
    opened = dict(LONG, op='open', user='u', observer=True)
    renew['session'] = one.post(PATH, opened, ns='revoked')[1]['session']
    future = park(one, lambda: one.post(PATH, renew, ns='revoked'))
    one.post('/v1/revoke', {'user': 'server'}, ns='revoked')
    equal('revoked', future.result()[0], 401)


def crowds(lab, cluster, one, two):
    """Beyond the memory for waiting renewals, they are answered at once."""
    worker = Worker(one, 'crowds', 'a', observer=True, **LONG)
    renew = dict(WAIT, op='renew', session=worker.session, blanks=260000)
    sockets = [send(one, **renew) for _ in range(200)]
    until('they wait', lambda: one.metric('backend_renewals_waiting') == 200)
    sockets += [send(one, **renew) for _ in range(60)]
    (answered, *_), _, _ = select.select(sockets, [], [], PATIENCE)
    assert answer_of(answered)['crowded']
    assert one.metric('backend_renewals_waiting') * 260000 <= 64 << 20
    for sock in sockets:
        sock.close()
    until('they end', lambda: one.metric('backend_renewals_waiting') == 0)
    assert 'crowded' not in worker.wait(1)


def hand_offs(lab, cluster, one, two):
    for name, scope, devices in (('group', '', 'ab'), ('device', '/a', 'aa')):
        first = Worker(one, name, devices[0], **LONG)
        second = Worker(two, name, devices[1], **LONG)
        told, granted = first.park(), second.park()
        lab.background(cluster, 'handoff', 'acme/' + name + scope,
                       '--to', second.id)
        assert told.result()['yield_ms'] > 0
        epoch = first.last['epoch']
        for first.relay in (two, one):
            assert not first.do('yield', epoch=epoch, state={'at': 7})['leads']
        equal(name, granted.result()['state'], {'at': 7})
        assert 'state' not in second.do('renew', seen=second.last['seen'])
    # A holder that confirms a demotion spares its successor the wait.
    first, second = (Worker(one, 'demoted', name, **LONG) for name in 'ab')
    epoch, told = first.last['epoch'], first.park()
    lab.baton(cluster, 'demote', 'acme/demoted', '--reason', 'a test')
    assert not told.result()['leads'] and not second.do('renew')['leads']
    first.do('yield', epoch=epoch)
    second.lead()


def device_batons(lab, cluster, one, two):
    first, second = (Worker(relay, 'both', 'host', device_baton=True, **LONG)
                     for relay in (one, two))
    told = first.park()
    lab.background(cluster, 'handoff', 'acme/both/host', '--to', second.id)
    role = told.result()
    assert role['yield_ms'] > 0 and role['device']['yield_ms'] > 0, role
    first.do('yield', device_epoch=role['device']['epoch'], state=1)
    answer = second.wait()
    equal('the device only', (answer['device']['state'], answer['leads']),
          (1, False))
    first.do('yield', epoch=role['epoch'])
    second.lead()
    # The device's successor waits for the right, too.
    epoch = second.last['device']['epoch']
    lab.baton(cluster, 'demote', 'acme/both/host', '--reason', 'a test')
    assert not first.wait(200)['device']['leads']
    second.do('yield', device_epoch=epoch)
    assert first.wait()['device']['leads']


def large_states(lab, cluster, one, two):
    """Grants whose states don't fit into one answer come with the next."""
    others = []
    for n in range(17):
        holder = Worker(one, 'large-%d' % n, 'a', **LONG)
        others.append(Worker(one, 'large-%d' % n, 'b', **LONG).session)
        holder.do('close', state='x' * 65534)
    for expected in (16, 1):
        answers = one.ok(PATH, op='renew', sessions=others)['sessions']
        equal('states', sum('state' in a for a in answers), expected)
        others = [{'session': a['session'], 'seen': a['seen']} for a in answers]
    assert all(a['leads'] for a in answers)


def pages(lab, cluster, one, two):
    first = Worker(one, 'paged', 'a', **LONG)
    page = two.device('paged', 'laptop')
    page.grant()
    first.do('close', state={'from': 'worker'})
    equal('its state', json.loads(page.grant('LEVEL_GROUP').state),
          {'from': 'worker'})
    second = Worker(one, 'paged', 'b', **LONG)
    page.send(leave={'tab': 1, 'state': b'"page"'})
    equal('our state', second.lead()['state'], 'page')


def slots(lab, cluster, one, two):
    def contend(relay, name, **more):
        return relay.ok(PATH, op='open', user='video', slots=2, id=name,
                        **LONG, **more)['sessions']

    def renew(relay, answers):
        seen = [{'session': a['session'], 'seen': a['seen']} for a in answers]
        return relay.ok(PATH, op='renew', sessions=seen, **WAIT)['sessions']

    mine = contend(one, 'first')
    equal('both', [(a['slot'], a['leads']) for a in mine],
          [(0, True), (1, True)])
    one.ok(PATH, op='close', sessions=[mine[1]['session']])
    file = os.path.join(lab.folder, 'slot')
    elect = lab.background(
        cluster, 'elect', 'acme/video', '--slots', 2, '--', 'sh', '-c',
        'echo $BATON_SLOT > $0.new; mv $0.new $0; exec sleep 600', file)
    until('baton elect leads', lambda: os.path.exists(file))
    with open(file, encoding='ascii') as text:
        equal('its slot', text.read(), '1\n')
    theirs = contend(two, 'second')
    equal('repeated', contend(one, 'second'), theirs)
    future = park(two, lambda: renew(two, theirs))
    elect.process.signal(signal.SIGTERM)
    theirs = future.result()
    equal('the free one', [a['leads'] for a in theirs], [False, True])
    two.ok(PATH, op='close', sessions=[theirs[0]['session']])
    # A better worker gets both offers, and replaces one holder.
    holders = [mine[0], theirs[1]]
    lab.baton(cluster, 'policy', 'set', 'acme', '-',
              stdin='{"min_tenure_ms": 100}')
    better = contend(two, 'third', priority=100)
    (asked,) = [a for a in renew(one, holders) if 'yield_ms' in a]
    holders_slot = [a['session'] for a in holders].index(asked['session'])
    one.ok(PATH, op='yield', session=asked['session'], epoch=asked['epoch'],
           state=5)
    equal('states', [a['state'] for a in renew(two, better) if a['leads']], [5])
    assert not any('yield_ms' in a for a in one.ok(
        PATH, op='renew', sessions=[a['session'] for a in holders])['sessions'])
    (other,) = [a for a in better if a['slot'] != holders_slot]
    until('the contender whose offer lapsed ends', lambda: two.post(
        PATH, {'op': 'renew', 'session': other['session']})[0] == 410)


def slots_with_a_page(lab, cluster, one, two):
    def contend(name):
        return one.ok(PATH, op='open', user='shared', slots=1, pool='jobs',
                      id=name, **LONG)['sessions'][0]

    first = contend('first')
    assert first['leads'], first
    page = two.device('shared', 'laptop')
    page.grant()
    page.send(open=dict(page.open_of(2, 'one'), slot='jobs/0'))
    page.wait('its place', lambda got: got.state and got.state.slot)
    one.ok(PATH, op='close', session=first['session'], state=1)
    grant = page.wait('the slot',
                      lambda got: got.grant and got.grant.tab == 2).grant
    equal('its state', grant.state, b'1')
    assert grant.epoch > first['epoch']
    second = contend('second')
    assert not second['leads'], second
    page.send(leave={'tab': 2, 'state': b'2'})
    equal('our state', one.ok(PATH, op='renew', session=second['session'],
                              **WAIT)['state'], 2)


def a_wrong_handle(lab, cluster, one, two):
    """Its TTL doesn't stick to the session."""
    worker = Worker(one, 'wrong', 'a', ttl_ms=3000, tab='t')
    handle = worker.session.replace('.3000.', '.600000.')
    equal('refused', two.post(PATH, {'op': 'renew', 'session': handle})[0], 410)
    worker.relay = two
    worker.do('renew')
    Worker(one, 'wrong', 'b', **LONG).lead()


def a_stopping_relay(lab, cluster, one, two):
    worker = Worker(one, 'stopping', 'a', **LONG)
    future = worker.park()
    one.process.signal(signal.SIGTERM)
    epoch = future.result(PATIENCE)['epoch']
    worker.relay = two
    equal('epoch', worker.do('renew')['epoch'], epoch)


def requests(lab):
    cluster = lab.cluster(size=1)
    relays = [Gateway(lab, cluster, name, backend_requests_per_second=0).start()
              for name in ('one', 'two')]
    for case in (plain_answers, bad_requests, descriptions, waiting, places,
                 crowds, hand_offs, device_batons, large_states, pages, slots,
                 slots_with_a_page, a_wrong_handle, a_stopping_relay):
        case(lab, cluster, *relays)


def rights(lab):
    """A holder with a long right goes silent, and its baton moves in each way,
    while its relay lives, dies, pauses or changes. All of them run at once."""
    cluster = lab.cluster(size=1)
    lab.baton(cluster, 'policy', 'set', 'acme', '-',
              stdin='{"yield_ms": 100, "holder_grace_ms": 100}')
    relays = {name: Gateway(lab, cluster, name).start()
              for name in ('lives', 'killed', 'paused', 'changed', 'other')}
    other = relays.pop('other')
    pairs = {}
    for fate, relay in relays.items():
        for move in ('silence', 'demote', 'handoff', 'forget'):
            user = fate + '-' + move
            first = Worker(relay, user, 'a', long_right=True)
            assert first.last['leads_ms'] > 9000, first.last
            pairs[fate, move] = first, Worker(other, user, 'b', **LONG)
    for (fate, _), (first, _) in pairs.items():
        first.wait(20)
        if fate == 'changed':
            # The new relay's answer is lost, so only the old right counts.
            other.ok(PATH, op='update', session=first.session)
    relays['killed'].process.signal(signal.SIGKILL)
    relays['changed'].process.signal(signal.SIGKILL)
    relays['paused'].process.signal(signal.SIGSTOP)
    leading = {}
    for (fate, move), (first, second) in pairs.items():
        user = fate + '-' + move
        if move == 'demote':
            lab.baton(cluster, 'demote', 'acme/' + user, '--reason', 'a test')
        elif move == 'handoff':
            lab.background(cluster, 'handoff', 'acme/' + user,
                           '--to', second.id)
        elif move == 'forget':
            lab.baton(cluster, 'forget', 'acme/' + user)
            second = Worker(other, user, 'b', **LONG)
        leading[user] = first, second, POOL.submit(second.lead)
    for user, (first, second, future) in leading.items():
        future.result()
        assert second.began >= first.until, user
    relays['paused'].process.signal(signal.SIGCONT)
    for move in ('silence', 'demote', 'handoff'):
        status, answer = relays['paused'].post(
            PATH, {'op': 'renew', 'session': pairs['paused', move][0].session})
        assert status in (410, 503) or not answer['leads'], (move, answer)


def a_dead_worker(lab):
    """Its renewal still waits. A kill closes the connection, and a power cut
    doesn't."""
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster).start()
    dead = {}
    for fate in ('cut', 'killed'):
        first = Worker(relay, fate, 'a', ttl_ms=3000, long_right=True)
        second = Worker(relay, fate, 'b', **LONG)
        sent = time.monotonic()
        sock = send(relay, op='renew', session=first.session,
                    seen=first.last['seen'], **WAIT)
        dead[fate] = first, second, sent, sock
    until('both wait, or have waited',
          lambda: select.select([sock], [], [], 0)[0]
          or relay.metric('backend_renewals_waiting') == 2)
    sock.close()
    list(POOL.map(Worker.lead, [second for _, second, _, _ in dead.values()]))
    first, _, sent, sock = dead['cut']
    answer = answer_of(sock)
    assert answer['leads'] and answer['leads_ms'] < 3600, answer
    first.until = sent + answer['leads_ms'] / 1000
    for fate, (first, second, _, _) in dead.items():
        assert second.began >= first.until, fate
    equal('expired', relay.metric('backend_sessions_expired_total'), 2)


def late_answers(lab):
    """The cluster's answers to one relay are held back."""
    cluster = lab.cluster(size=1, start=False)
    net = Net(cluster, 'client')
    cluster.start()
    (node,) = cluster
    slow = Gateway(lab, cluster, 'slow').start()
    other = Gateway(lab, cluster, 'other',
                    endpoints=net.targets[node.id]).start()

    def held_back(user, renew):
        net.cut(node.id, CLIENTS)
        future = POOL.submit(renew)
        until('the node has answered the read', lambda: any(
            user.encode() in link.waiting[False] for link in net.links))
        return future

    # A Forget overtakes a renewal, whose read has still found the holder.
    eraser = ws.token(SECRET, 'admin', baton_scope='baton:backend baton:forget')
    for user, options in (('plain', {}), ('sealed', {'tab': 't'})):
        first = Worker(slow, user, 'a', **options)
        sent = time.monotonic()
        future = held_back(user, lambda first=first: slow.post(
            PATH, {'op': 'renew', 'session': first.session}))
        equal('forget',
              other.post('/v1/forget', {'user': user}, eraser)[0], 200)
        second = Worker(other, user, 'b', **LONG)
        net.heal()
        status, answer = future.result()
        assert status in (200, 410), answer
        second.lead()
        assert second.began >= max(
            first.until, sent + answer.get('leads_ms', 0) / 1000), user

    # A worker gives up, and gets a newer right at its former relay. Only then
    # does the slow relay take the session.
    first, second = (Worker(other, 'late', name) for name in 'ab')
    future = held_back('late', lambda: slow.ok(
        PATH, op='renew', session=first.session))
    first.do('renew', seen='%d.0.0' % first.last['epoch'], wait_ms=1000)
    net.heal()
    future.result()
    lab.baton(cluster, 'demote', 'acme/late', '--reason', 'a test')
    second.lead()
    assert second.began >= first.until, first.until - second.began


if __name__ == '__main__':
    run([requests, rights, a_dead_worker, late_answers])
