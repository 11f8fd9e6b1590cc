"""Revoked tokens, with two relays."""
import hashlib
import os
import shutil
import signal
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor

import ws
from gateway import SECRET, Gateway, backend_token
from goodbyes import body_of, post
from lab import Cluster, Lab, equal, run, until
from offline import restore

GROUP = 'LEVEL_GROUP'


def login(user: str = 'alice', **claims: object) -> str:
    """Returns a token as most login services issue it, in whole seconds."""
    return ws.token(SECRET, user, iat=int(time.time()), **claims)


def ready(relay: Gateway) -> Gateway:
    until('ready', lambda: relay.get('/readyz')[0] == 200)
    return relay


def two_relays(lab: Lab, cluster: Cluster, **settings: object) -> list[Gateway]:
    return [ready(Gateway(lab, cluster, name, **settings).start())
            for name in ('one', 'two')]


def greeting(relay: Gateway, token: str,
             device: str = 'laptop') -> ws.Device | ws.Closed:
    """Returns the device if it is welcome, else how it was closed."""
    client = ws.Device(relay.address, token, device)
    try:
        client.wait('welcome', lambda got: got.welcome is not None)
        return client
    except ws.Closed as closed:
        return closed


def admitted(relay: Gateway, token: str, device: str = 'laptop') -> ws.Device:
    client = greeting(relay, token, device)
    assert isinstance(client, ws.Device), client
    return client


def is_revoked(closed: object) -> None:
    assert isinstance(closed, ws.Closed), 'a revoked token was admitted'
    equal(closed.reason, closed.code, 4101)
    assert 'the token was revoked' in closed.reason, closed.reason


def ends(client: ws.Device) -> None:
    """Answers pings, so that only its token can end the connection."""
    try:
        client.wait('the end of the connection', lambda got: False, 30.0)
    except ws.Closed as closed:
        is_revoked(closed)


def goes_on(client: ws.Device) -> None:
    assert client.answer(update={'tab': 1}).status in ('OK', 'NOT_FOUND')


def a_user_is_refused_at_every_relay(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    one, two = two_relays(lab, cluster, origin='https://app.example')
    lab.baton(cluster, 'limits', 'set', 'shared_bytes_max=1')
    lab.baton(cluster, 'state', 'set', 'acme/bob', 'full', '1', code=4)
    old = login('ren\u00e9e')
    laptop, phone = admitted(one, old), admitted(two, old, 'phone')
    laptop.grant()
    others = [admitted(two, login('bob')),
              admitted(two, login('ren\u00e9e', ns='shop'))]
    last = login('ren\u00e9e')
    answer = one.ok('/v1/revoke', user='rene\u0301e ')
    fresh = admitted(two, login('ren\u00e9e'), 'tablet')
    equal('30 days', answer['until_ms'] - answer['before_ms'], 30 * 86400000)
    for relay in (two, one):
        is_revoked(greeting(relay, last))
    for client in (laptop, phone):
        ends(client)
    for client in others + [fresh]:
        goes_on(client)
    undated = greeting(two, ws.token(SECRET, 'ren\u00e9e'))
    is_revoked(undated)
    assert 'iat is missing' in undated.reason, undated.reason
    equal('a goodbye', post(two, body_of(laptop, token=old)), 403)
    equal('metric', one.metric('revoked_total'), 2)
    until('a line in the log', lambda: one.said('tokens_revoked connections=1'))
    digest = hashlib.sha256('acme/ren\u00e9e'.encode()).hexdigest()[:16]
    assert 'revoked the tokens of user ' + digest in lab.plain(
        cluster, 'events', '--from', 1)[0]


def a_device_is_refused_under_any_name(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    one, two = two_relays(lab, cluster)
    bound, loose = login(dev='phone'), login()
    laptops = login(dev='laptop')
    phones = [admitted(one, bound, 'phone'), admitted(two, loose, ' phone')]
    laptop = admitted(two, laptops)
    thief = admitted(two, loose, 'disguise')
    tablet, tv = admitted(two, loose, 'tablet'), admitted(two, loose, 'tv')
    said = lab.baton(cluster, 'revoke', 'acme/alice', '--device', 'phone')
    equal('scope', said['scope'], 'acme/alice/phone')
    for phone in phones:
        ends(phone)
    is_revoked(greeting(one, bound, 'phone'))
    is_revoked(greeting(one, loose, 'another'))
    admitted(one, laptops).close()
    admitted(one, login(dev='phone'), 'phone').close()
    for client in (laptop, thief, tablet, tv):
        goes_on(client)
    tv.obey_token_limit()  # it connected last
    equal('renewal', tablet.answer(token={'token': login()}).status, 'OK')
    tv.send(token={'token': loose})
    ends(tv)

    def thief_is_closed() -> bool:
        try:
            thief.stay()
            return False
        except ws.Closed as closed:
            is_revoked(closed)
            return True
    until('the end of the doubtful token', thief_is_closed, 30.0)
    goes_on(laptop)
    goes_on(tablet)


def an_operator_lifts_it(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    relay = ready(Gateway(lab, cluster).start())
    undated = ws.token(SECRET)
    for device in ([], ['--device', 'phone']):
        revoke = ('revoke', 'acme/alice', *device)
        assert 'without iat' in lab.plain(cluster, *revoke)[0]
        refused = greeting(relay, undated)
        is_revoked(refused)
        assert refused.reason.endswith(
            ' '.join(['baton revoke --lift', *device[:1]])), refused.reason
        assert lab.baton(cluster, *revoke, '--lift')['lifted']
        admitted(relay, undated).close()
    assert 'has no revocation' in lab.plain(cluster, *revoke, '--lift')[0]
    lab.baton(cluster, *revoke, '--lift', '--ttl', '1h', code=1)
    assert 'lifted the revocation of user' in lab.plain(
        cluster, 'events', '--from', 1)[0]
    held = lab.cluster(size=1, compatible_with='0.4.0')
    assert 'finish upgrading' in lab.plain(held, *revoke, '--lift', code=4)[1]


def it_outlives_restarts_forget_and_a_restore(lab: Lab) -> None:
    cluster = lab.cluster(size=1, checkpoint_entries=16)
    node, = cluster
    relay = Gateway(lab, cluster)
    tokens = [login('needle'), login('thimble')]

    def refuses_after_a_restart() -> None:
        relay.start()
        for token in tokens:
            is_revoked(greeting(relay, token))
        ready(relay).process.kill()
    lab.baton(cluster, 'forget', 'acme/thimble')
    lab.baton(cluster, 'revoke', 'acme/thimble')
    made = int(lab.baton(cluster, 'revoke', 'acme/needle')['revision'])

    def is_in_a_checkpoint() -> bool:
        lab.baton(cluster, 'forget', 'acme/needle')
        return node.status().self.checkpoint > made
    until('a checkpoint', is_in_a_checkpoint)
    node.kill()
    node.start()
    cluster.leader()
    refuses_after_a_restart()
    history = lab.plain(cluster, 'events', '--from', 1)[0]
    assert 'needle' not in history and 'thimble' not in history, history
    path = os.path.join(lab.folder, 'baton.snap')
    lab.baton(cluster, 'snapshot', 'save', path)
    node.kill()
    shutil.rmtree(node.data)
    restore(node, path, '--yes')
    node.start()
    cluster.leader()
    relay = Gateway(lab, cluster)
    refuses_after_a_restart()


def a_paused_relay_and_an_outage(lab: Lab) -> None:
    cluster = lab.cluster()
    one, two = two_relays(lab, cluster)
    old, servers = login(), backend_token(iat=int(time.time()))
    connected = admitted(two, old)
    late = ws.Device(two.address, old, hello=False)
    two.process.signal(signal.SIGSTOP)
    lab.baton(cluster, 'revoke', 'acme/server')
    lab.baton(cluster, 'revoke', 'acme/alice')
    late.send(hello={'version': 1, 'token': old, 'device': 'late'})
    two.process.signal(signal.SIGCONT)
    ends(late)
    equal('frames for the late hello', late.heard, [])
    ends(connected)
    get = {'op': 'get', 'user': 'bob', 'key': 'k'}
    equal('a backend', two.post('/v1/state', get, servers)[0], 401)
    equal('its new token',
          two.post('/v1/state', get, iat=int(time.time()))[0], 200)
    cluster.level()
    for node in cluster.followers():
        node.kill()
    three = Gateway(lab, cluster, 'three').start()
    until('the list', lambda: three.metric('revocations_total') == 2)
    for relay in (one, three):
        is_revoked(greeting(relay, old))
        admitted(relay, login())


def in_the_background(call: Callable[[], object]) -> Future:
    return ThreadPoolExecutor(1).submit(call)


def a_relay_that_starts_in_an_outage(lab: Lab) -> None:
    """The one node that runs hasn't applied its log, so its list is empty."""
    cluster = lab.cluster()
    old, servers = login(), backend_token(iat=int(time.time()))
    lab.baton(cluster, 'revoke', 'acme/server')
    lab.baton(cluster, 'revoke', 'acme/alice')
    first, *others = cluster
    for node in cluster:
        node.kill()
    first.start()
    relay = Gateway(lab, cluster).start()
    thief = admitted(relay, old)
    phone = ws.Device(relay.address, login(), 'phone',
                      more={'kept': {'stream': 0}})
    gone = admitted(relay, old, 'gone')
    for number, sender in enumerate((thief, gone), 1):
        sender.send(send={'tab': 1, 'target': 'TARGET_ALL', 'keep': True,
                          'data': b'stolen', 'writer': number, 'sequence': 1})
    gone.close()
    put = {'op': 'set', 'user': 'alice', 'key': 'k', 'value': 1}
    refused = in_the_background(lambda: relay.post('/v1/state', put, servers))
    until('an answer', refused.done)
    equal('in the outage', refused.result()[0], 503)
    late = in_the_background(lambda: relay.post('/v1/state', put, servers))
    for node in others:
        node.start()
    ends(thief)
    assert late.result()[0] in (401, 503), late.result()
    phone.grant(GROUP)
    other = admitted(relay, login(), 'tablet')
    other.send(send={'tab': 1, 'target': 'TARGET_ALL', 'keep': True,
                     'data': b'honest'})
    phone.knows('a message', lambda: any(got.delivery for got in phone.heard))
    equal('messages', [got.delivery.data for got in phone.heard
                       if got.delivery], [b'honest'])
    equal('the key', relay.post('/v1/state', {
        'op': 'get', 'user': 'alice', 'key': 'k'},
        iat=int(time.time()))[1]['revision'], 0)


def it_expires_in_its_own_cluster(lab: Lab) -> None:
    home, other = lab.cluster(size=1), lab.cluster(size=1)
    one, two = two_relays(lab, home, cluster_map='shop=' + other.endpoints())
    until('both clusters', lambda: two.get('/readyz')[2] == b'ok\n')
    old = login(ns='shop')
    connected = admitted(two, old)
    status, answer = one.post('/v1/revoke', {'user': 'alice', 'ttl_ms': 3000},
                              ns='shop')
    equal(answer, status, 200)
    ends(connected)
    assert 'revoked' in lab.plain(other, 'events', '--from', 1)[0]
    until('a warning', lambda: two.said('revocation_short'))
    until('its end', lambda: isinstance(greeting(two, old), ws.Device))
    assert time.time() * 1000 > answer['until_ms']


def wrong_requests_are_refused(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    relay = ready(Gateway(lab, cluster).start())
    for body in ({}, {'user': ''}, {'user': 'a/b'}, {'user': 'a', 'device': ''},
                 {'user': 'a', 'tab': 't'}, {'user': 'a', 'op': 'revoke'},
                 {'user': 'a', 'ttl_ms': 999}, {'user': 'a', 'ttl_ms': 2 ** 50}):
        equal(body, relay.post('/v1/revoke', body)[0], 400)
    equal('a user', relay.post('/v1/revoke', {'user': 'bob'}, login())[0], 403)
    for wrong in (['acme'], ['acme/a', 'b'], ['acme/a', '--ttl', '10ms'],
                  ['acme/a', '--device', ''], ['acme/a/d', '--device', 'e']):
        lab.baton(cluster, 'revoke', *wrong, code=1)
    equal('revocations', relay.metric('revocations_total'), 0)


def a_cluster_must_be_upgraded(lab: Lab) -> None:
    cluster = lab.cluster(size=1, compatible_with='0.3.0')
    relay = ready(Gateway(lab, cluster).start())
    status, answer = relay.post('/v1/revoke', {'user': 'alice'})
    equal('answer', (status, answer['error']), (400, 'UNSUPPORTED'))
    assert 'finish upgrading' in answer['message'], answer
    assert 'finish upgrading' in lab.plain(
        cluster, 'revoke', 'acme/alice', code=4)[1]
    admitted(relay, login()).grant(GROUP)


if __name__ == '__main__':
    run([a_user_is_refused_at_every_relay, a_device_is_refused_under_any_name,
         an_operator_lifts_it, it_outlives_restarts_forget_and_a_restore,
         a_paused_relay_and_an_outage, a_relay_that_starts_in_an_outage,
         it_expires_in_its_own_cluster,
         wrong_requests_are_refused, a_cluster_must_be_upgraded])
