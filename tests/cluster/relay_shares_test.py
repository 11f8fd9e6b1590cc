"""One tenant or user takes all that a relay gives it, and others are still
served. No tenant reaches Baton's own namespaces."""
import http.client
import json
import resource
import select
from typing import Any

import ws
from backend_calls import App
from gateway import Gateway, backend_token
from lab import PATIENCE, Lab, equal, run, until
from relay_ask_test import Page
from relay_limits_test import closed, welcomed
from room_members import ANY, BUSY, FORBIDDEN, put, refusal, start
from rooms import Guest
from sse import Stream
from webhook_receiver import Receiver

OTHER = {'ns': 'other'}


def begin(relay: Gateway, path: str, body: dict[str, Any], blanks: int = 0
          ) -> http.client.HTTPConnection:
    """Sends a request, and leaves its answer unread."""
    caller = http.client.HTTPConnection(relay.address, timeout=PATIENCE)
    caller.request('POST', path, json.dumps(body) + ' ' * blanks,
                   {'Authorization': 'Bearer ' + backend_token()})
    return caller


def first_answer(crowd: list[http.client.HTTPConnection]) -> dict[str, Any]:
    poll = select.poll()
    callers = {caller.sock.fileno(): caller for caller in crowd}
    for descriptor in callers:
        poll.register(descriptor, select.POLLIN)
    ready = until('an answer', lambda: poll.poll(0))
    return dict(json.load(callers[ready[0][0]].getresponse()))


def waiting_requests(lab: Lab) -> None:
    _, relay = start(lab)
    page = Page(lab, relay, 'phone')
    ask = {'user': 'alice', 'device': 'phone', 'wait_ms': 60000}
    until('it answers',
          lambda: relay.post('/v1/send', dict(ask, data=1))[0] == 200)
    crowd = [begin(relay, '/v1/send', dict(ask, data='hang'))
             for _ in range(257)]
    until('all wait', lambda: page.data('request').count('hang') == 256)
    equal('one more', first_answer(crowd)['error'], 'BUSY')
    equal('another namespace',
          relay.post('/v1/presence', {'user': 'alice'}, **OTHER)[0], 200)
    relay.ok('/v1/presence', user='bob')


def streams(lab: Lab) -> None:
    _, relay = start(lab)
    crowd = [Stream(relay.address, '?user=alice') for _ in range(513)]
    equal('alone', [one.answer.status for one in crowd], [200] * 512 + [503])
    for query, claims in (('?user=bob', {}), ('', OTHER)):
        stream = Stream(relay.address, query, token=backend_token(**claims))
        equal('status', stream.answer.status, 200)
        stream.until('synced')


def renewal(relay: Gateway, wait_ms: int, **claims: str) -> dict[str, Any]:
    _, opened = relay.post('/v1/sessions', {
        'op': 'open', 'user': 'jobs', 'observer': True, 'ttl_ms': 60000,
        'long_right': True}, **claims)
    return {'op': 'renew', 'session': opened['session'], 'wait_ms': wait_ms}


def waiting_renewals(lab: Lab) -> None:
    _, relay = start(lab)
    own, other = renewal(relay, 30000), renewal(relay, 1, **OTHER)
    crowd = [begin(relay, '/v1/sessions', own, 260000) for _ in range(260)]
    assert first_answer(crowd)['crowded']
    status, answer = relay.post(
        '/v1/sessions', json.dumps(other).encode().ljust(261000), **OTHER)
    equal('another namespace', (status, 'crowded' in answer), (200, False))


def descriptors(lab: Lab) -> None:
    relay = Gateway(lab, lab.cluster(size=1)).start(
        lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (400, 400)))
    crowd = [Stream(relay.address)]
    while crowd[-1].answer.status == 200:
        crowd.append(Stream(relay.address))
    welcomed(relay.device(claims=OTHER))
    equal('its backend',
          relay.post('/v1/leader', {'user': 'alice'}, **OTHER)[0], 200)


def connections_and_memberships(lab: Lab) -> None:
    _, relay = start(lab, connections_max=4, memberships_max=4)
    guests = [Guest(relay, user, ANY, tabs=()) for user in 'abcd']
    for guest in guests:
        welcomed(guest.join('board', tabs=()))
    equal('a fifth device', closed(relay.device())[0], BUSY)
    equal('a fifth member', refusal(guests[0], 'more').code, BUSY)
    welcomed(Guest(relay, 'a', ANY, claims=OTHER).join('board'))


def upcalls(lab: Lab) -> None:
    app = App(lab, hold_s=600)
    _, relay = start(lab, backend_timeout_ms=600000, **app.settings)
    request = {'tab': 1, 'target': 'TARGET_BACKEND', 'request': 1}
    crowd: list[ws.Device] = []
    # With half of the places taken, each further user gets one.
    for n in [8] * 16 + [1] * 129:
        crowd.append(relay.device('user%d' % len(crowd)))
        crowd[-1].grant()
        for _ in range(n):
            crowd[-1].send(send=dict(request, kind='hold'))
        crowd[-1].answer(update={'tab': 1})
    until('all places are taken', lambda: len(app.calls) == 256)
    other = relay.device(claims=OTHER)
    other.grant()
    equal('another namespace', other.answer(send=request).status, 'OK')
    equal('the first one', len(app.of('hold')), 256)
    app.go.set()


def webhook(lab: Lab) -> None:
    receiver = Receiver(lab)
    _, relay = start(lab, webhook_queue=24, **receiver.settings)

    def send(user: str, **claims: str) -> None:
        equal('sent', relay.post('/v1/send', {
            'user': user, 'device': user, 'kind': user, 'data': 1},
            **claims)[0], 200)
    receiver.open.clear()
    for user in ['alice'] * 24 + ['bob'] + ['alice'] * 24:
        send(user)
    until('drops', lambda: relay.metric('webhook_dropped_total') == 25)
    send('carol', **OTHER)
    until('an attempt', lambda: 'carol' in dict(receiver.attempts))
    equal('it displaced none', relay.metric('webhook_dropped_total'), 25)
    receiver.open.set()
    until('both arrive',
          lambda: receiver.named('bob') and receiver.named('carol'))


def rooms_of_a_user(lab: Lab) -> None:
    cluster, one = start(lab)
    two = Gateway(lab, cluster, 'two').start()
    lab.baton(cluster, 'quota', 'set', 'acme', 'shared_bytes=256KiB')

    def write(relay: Gateway, user: str, room: str) -> Any:
        guest = Guest(relay, user, ANY, device=room, tabs=())
        answer = put(guest.join(room, tabs=()), value=b'x' * 6000)
        guest.close()
        return answer
    answers = [write((one, two)[n % 2], 'bob', str(n)) for n in range(40)]
    equal('alice', write(one, 'alice', 'new').status, 'OK')
    equal('bob', [answer.status for answer in answers],
          ['OK'] * 37 + ['LIMIT'] * 3)
    assert 'data in rooms' in answers[-1].message, answers[-1].message


def own_namespaces(lab: Lab) -> None:
    cluster, relay = start(lab)
    for name in ('baton-relays', 'baton-claims', ' baton\u2011relays'):
        device = relay.device('relays', claims={'ns': name})
        equal('a page', closed(device)[0], FORBIDDEN)
        equal('a backend',
              relay.post('/v1/leader', {'user': 'relays'}, ns=name)[0], 403)
        for path in (name, name + '/relays'):
            said = lab.plain(cluster, 'forget', '--yes', path, code=4)[1]
            assert "the relays' own" in said, said
    lab.plain(cluster, 'forget', '--yes', 'baton-claims/#' + '0' * 32)
    welcomed(relay.device(claims={'ns': 'baton-relays-2'}))


def an_empty_scope(lab: Lab) -> None:
    _, relay = start(lab, user_connections_max=1)
    nothing = {'baton_scope': ''}
    guest = Guest(relay, 'alice', ANY, claims=nothing, tabs=())
    equal('a room', refusal(guest, 'board').code, FORBIDDEN)
    equal('a second one', closed(relay.device(claims=nothing))[0], 4004)
    reader = Guest(relay, 'alice', ANY, 'phone', {'baton_scope': 'read'},
                   tabs=())
    equal('with a permission', put(reader.join('board')).status, 'OK')


if __name__ == '__main__':
    run([waiting_requests, streams, waiting_renewals, descriptors,
         connections_and_memberships, upcalls, webhook, rooms_of_a_user,
         own_namespaces, an_empty_scope])
