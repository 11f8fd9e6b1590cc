"""A write or message that arrives late undoes no later one of its writer: a
backend, a page, or the `baton` command. A late open leaves no session."""
import concurrent.futures
import json
import signal
import socket
import subprocess
import threading
import time
from typing import Any

import ws
from gateway import Gateway, backend_token
from lab import PATIENCE, Cluster, Lab, equal, run, until
from tcp_proxy import Connection, TcpProxy

STALE = 'stale-value'
SESSIONS = '/v1/sessions'
KEY = {'user': 'alice', 'key': 'k'}
# More than a key's kept versions, and than the messages that start() keeps.
LATER = 12
# Beyond the time for which an open connection shows a waiting caller.
FORSAKEN_S = 1.2


class Snared(Connection):
    def __init__(self, snare: 'Snare') -> None:
        self.snare = snare

    def on_data(self, data: bytes, up: bool) -> None:
        stale = up and STALE.encode() in data
        if stale:
            self.snare.caught.set()
        if up and self.snare.caught.is_set():
            self.snare.released.wait()
        self.forward(data, up)
        if stale:
            self.snare.passed.set()

    def on_end(self, up: bool) -> None:
        """The node doesn't learn that the client has hung up."""


class Snare(TcpProxy):
    """A proxy for a node. Once a client sends STALE, it holds back all that
    clients send, even if they hang up, until release()."""

    def __init__(self, lab: Lab, cluster: Cluster) -> None:
        self.caught = threading.Event()
        self.released = threading.Event()
        self.passed = threading.Event()
        super().__init__(cluster.endpoints(), lambda: Snared(self))
        lab.undo.append(self.close)

    def endpoints(self) -> str:
        return self.address

    def release(self) -> None:
        self.released.set()
        assert self.passed.wait(PATIENCE)


def start(lab: Lab) -> tuple[Cluster, Gateway]:
    cluster = lab.cluster(size=1)
    lab.baton(cluster, 'policy', 'set', 'acme', '-',
              stdin='{"messages_kept": 4, "keys_max": 2}')
    return cluster, Gateway(lab, cluster, 'other').start()


def ask(relay: Gateway, path: str, **body: Any) -> socket.socket:
    """Sends a request, and doesn't wait for the answer."""
    host, port = relay.address.split(':')
    text = json.dumps(body)
    caller = socket.create_connection((host, int(port)), PATIENCE)
    caller.sendall((
        'POST %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n'
        'Content-Length: %d\r\n\r\n%s' % (path, backend_token(), len(text),
                                          text)).encode())
    return caller


def status_of(caller: socket.socket) -> int:
    with caller:
        return int(caller.recv(65536).split()[1])


def put(relay: Gateway, value: Any, key: str = 'k', **more: Any) -> dict:
    return relay.ok('/v1/state', op='set', user='alice', key=key, value=value,
                    **more)


def value_of(relay: Gateway, key: str = 'k') -> Any:
    return relay.ok('/v1/state', op='get', user='alice', key=key).get('value')


def join(relay: Gateway, name: str, **more: Any) -> ws.Device:
    device = relay.device(device=name, more={'features': 255, 'kept': {}},
                          **more)
    device.wait('its cursor', lambda got: got.kept and got.kept.current)
    return device


def heard_until(device: ws.Device, last: bytes) -> list[bytes]:
    device.wait('the last', lambda got: got.delivery
                and got.delivery.data == last)
    return [got.delivery.data for got in device.heard if got.delivery]


def a_woken_relay_drops_old_requests(lab: Lab) -> None:
    cluster, other = start(lab)
    paused = Gateway(lab, cluster, 'paused').start()
    put(paused, 0)
    paused.process.signal(signal.SIGSTOP)
    ask(paused, '/v1/state', op='set', value=STALE, **KEY).close()
    ask(paused, '/v1/send', user='alice', data=STALE).close()
    forsaken = ask(paused, '/v1/state', op='set', value=STALE, **KEY)
    patient = ask(paused, '/v1/state', op='set', user='bob', key='k', value=1)
    for n in range(LATER):
        put(other, n)
    phone = join(other, 'phone')
    time.sleep(FORSAKEN_S)  # tidy: sleeps, because the requests must age
    paused.process.signal(signal.SIGCONT)
    equal('answers', (status_of(forsaken), status_of(patient)), (503, 200))
    until('refusals', lambda: paused.metric('backend_late_total') == 3)
    paused.ok('/v1/send', user='alice', data=1)
    equal('the key', value_of(paused), LATER - 1)
    equal('messages', heard_until(phone, b'1'), [b'1'])


def a_woken_relay_drops_an_old_save(lab: Lab) -> None:
    cluster, other = start(lab)
    paused = Gateway(lab, cluster, 'paused').start()
    role = other.ok(SESSIONS, **opening('saver'))
    term = {'op': 'save', 'session': role['session'], 'epoch': role['epoch']}
    paused.ok(SESSIONS, state=0, **term)
    paused.process.signal(signal.SIGSTOP)
    gone = ask(paused, SESSIONS, state=STALE, **term)
    gone.shutdown(socket.SHUT_WR)
    other.ok(SESSIONS, state=1, **term)
    time.sleep(FORSAKEN_S)  # tidy: sleeps, because the request must age
    paused.process.signal(signal.SIGCONT)
    equal('the answer', status_of(gone), 503)
    other.ok(SESSIONS, op='close', session=role['session'])
    equal('progress', other.ok(SESSIONS, **dict(
        opening('saver'), id='successor'))['state'], 1)


def a_request_on_its_way_passes_no_later_one(lab: Lab) -> None:
    cluster, other = start(lab)
    snare = Snare(lab, cluster)
    cut = Gateway(lab, snare, 'cut').start()
    put(cut, 0)
    callers = [ask(cut, '/v1/state', op='set', value=STALE, **KEY),
               ask(cut, '/v1/state', op='delete', **KEY),
               ask(cut, '/v1/state', op='set', user='alice', key='gone',
                   value=STALE),
               ask(cut, '/v1/send', user='alice', data=STALE)]
    assert snare.caught.wait(PATIENCE)
    until('all are taken', lambda: cut.metric('backend_requests_total') == 5)
    for caller in callers:
        caller.close()
    phone = join(other, 'phone')
    put(other, 1)
    other.ok('/v1/state', op='delete', user='alice', key='gone')
    other.ok('/v1/send', user='alice', data=1)
    snare.release()
    cut.ok('/v1/send', user='alice', data=2)
    equal('keys', (value_of(cut), value_of(cut, 'gone')), (1, None))
    equal('messages', heard_until(phone, b'2'), [b'1', b'2'])


def ids_outlive_versions_and_messages(lab: Lab) -> None:
    cluster, relay = start(lab)
    first = put(relay, STALE, id='w')
    sent = relay.ok('/v1/send', user='alice', data=STALE, id='m')
    for key in ('k', 'a', 'b', 'c'):  # the deletion of k gives way, too
        for n in range(LATER):
            put(relay, n, key)
        relay.ok('/v1/state', op='delete', user='alice', key=key)
        relay.ok('/v1/send', user='alice', data=key)
    node, = cluster
    node.kill()
    node.start()
    until('the cluster is back', lambda: relay.post(
        '/v1/state', dict(KEY, op='get'))[0] == 200)
    equal('a write', put(relay, STALE, id='w'), dict(first, repeated=True))
    equal('a message', relay.ok('/v1/send', user='alice', data=STALE, id='m'),
          dict(sent, repeated=True))
    equal('the key', value_of(relay), None)


def a_lower_sequence_changes_nothing(lab: Lab) -> None:
    _, relay = start(lab)
    second = put(relay, 2, writer='orders', sequence=2)
    equal('a repeat', put(relay, 2, writer='orders', sequence=2),
          dict(second, repeated=True))
    for path, body in (('/v1/state', dict(KEY, op='set', value=1)),
                       ('/v1/state', dict(KEY, op='delete')),
                       ('/v1/send', {'user': 'alice', 'data': 1})):
        status, answer = relay.post(path, dict(body, writer='orders',
                                               sequence=1))
        equal(path, (status, answer['error'], answer['sequence']),
              (409, 'CONFLICT', 2))
    equal('the key', value_of(relay), 2)
    message = {'user': 'alice', 'data': 3, 'writer': 'orders', 'sequence': 3}
    sent = relay.ok('/v1/send', **message)
    equal('a message', relay.ok('/v1/send', **message),
          dict(sent, repeated=True))
    put(relay, 1, writer='billing', sequence=1)
    for wrong in ({'writer': 'w'}, {'sequence': 1},
                  {'writer': True, 'sequence': 1},
                  {'writer': 'w', 'sequence': 0}):
        equal(wrong, relay.post('/v1/state', dict(KEY, op='delete', **wrong))[0],
              400)


def waiting_callers_get_through(lab: Lab) -> None:
    cluster, other = start(lab)
    relays = [other, Gateway(lab, cluster).start()]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(lambda n: put(relays[n % 2], n), range(200)))
    equal('versions', len({answer['revision'] for answer in answers}), 200)


def a_page_that_has_moved_on_is_not_undone(lab: Lab) -> None:
    cluster, other = start(lab)
    left = Gateway(lab, cluster, 'left').start()
    phone, before = join(other, 'phone'), join(left, 'laptop')
    message = {'tab': 1, 'target': 'TARGET_ALL', 'keep': True}
    equal('first', before.answer(put={'key': 'k', 'value': b'0'}).status, 'OK')
    before.echoing = False  # the page leaves this connection
    after = join(other, 'laptop', tabs=('two',))
    for n in range(LATER):
        after.answer(put={'key': 'k', 'value': b'%d' % n})
    after.answer(send=dict(message, data=b'1'))
    # These frames were on their way when the page moved.
    before.send(put={'key': 'k', 'value': b'-1'})
    before.send(send=dict(message, data=b'0'))
    until('the write is judged', lambda: value_of(other) == -1
          or left.metric('writes_late_total') == 1)
    before.close()
    until('the connection ends', lambda: left.metric('connections') == 0)
    left.ok('/v1/send', user='alice', data=2)
    equal('the key', value_of(other), LATER - 1)
    equal('messages', heard_until(phone, b'2'), [b'1', b'2'])

    # A connection that still answers is no late one.
    both = [after, join(left, 'laptop', tabs=('three',))]
    for n in range(4):
        equal('in turns', both[n % 2].answer(
            put={'key': 'k', 'value': b'%d' % n}).status, 'OK')
    numbered = {'key': 'k', 'value': b'5', 'writer': 9}
    equal('numbers', [after.answer(put=dict(numbered, sequence=n)).status
                      for n in (2, 1)], ['OK', 'CONFLICT'])


def a_call_that_ended_unknown_passes_no_later_one(lab: Lab) -> None:
    cluster, relay = start(lab)
    snare = Snare(lab, cluster)
    command = lab.command(cluster, ('state', 'set', 'acme/alice', 'k', STALE),
                          timeout='1s')
    command[command.index('--endpoints') + 1] = snare.address
    said = subprocess.run(command, capture_output=True, text=True, check=False,
                          timeout=PATIENCE)
    assert 'UNKNOWN' in said.stderr, said
    lab.baton(cluster, 'state', 'set', 'acme/alice', 'k', '1')
    node, = cluster
    refused = node.metrics()['baton_commands_refused_total']
    snare.release()
    until('the write is judged', lambda: value_of(relay) != 1
          or node.metrics()['baton_commands_refused_total'] != refused)
    equal('the key', value_of(relay), 1)


def opening(user: str, **more: Any) -> dict[str, Any]:
    """No test outlasts this session's TTL."""
    return dict(op='open', user=user, id=user, ttl_ms=600000, **more)


def a_woken_relay_opens_no_session_for_nobody(lab: Lab) -> None:
    cluster, relay = start(lab)
    relay.ok(SESSIONS, **opening('first'))
    relay.process.signal(signal.SIGSTOP)
    gone = [ask(relay, SESSIONS, **opening('gone%d' % n, **more))
            for n, more in enumerate(({}, {'long_right': True}, {'slots': 2},
                                      {'partitions': 4}))]
    patient = ask(relay, SESSIONS, **opening('patient'))
    for caller in gone:
        caller.shutdown(socket.SHUT_WR)
    time.sleep(FORSAKEN_S)  # tidy: sleeps, because the requests must age
    relay.process.signal(signal.SIGCONT)
    equal('answers', [status_of(one) for one in (patient, *gone)],
          [200, 503, 503, 503, 503])
    equal('sessions', len(lab.sessions(cluster, 'acme')), 2)


def a_hang_up_undoes_an_open_under_way(lab: Lab) -> None:
    cluster, other = start(lab)
    snare = Snare(lab, cluster)
    slow = Gateway(lab, snare, 'slow').start()
    known = slow.ok(SESSIONS, **opening('known', tab='t'))
    gone = [ask(slow, SESSIONS, **opening(STALE, tab='t'))]
    assert snare.caught.wait(PATIENCE)
    gone += [ask(slow, SESSIONS, **opening(user, tab='t'))
             for user in ('known', 'moved', 'repeated')]
    half = ask(slow, SESSIONS, **opening('half', tab='t'))
    half.shutdown(socket.SHUT_WR)
    moved = other.ok(SESSIONS, **opening('moved', tab='t'))
    time.sleep(FORSAKEN_S)  # tidy: sleeps, because the requests must age
    for caller in gone:
        caller.close()
    repeated = ask(slow, SESSIONS, **opening('repeated', tab='t'))
    snare.release()
    equal('answers', (status_of(half), status_of(repeated)), (200, 200))
    until('only the abandoned session ends', lambda: sorted(
        one['group'] for one in lab.sessions(cluster, 'acme'))
        == ['acme/half', 'acme/known', 'acme/moved', 'acme/repeated'])
    for relay, role in ((slow, known), (other, moved)):
        equal('the epoch', relay.ok(SESSIONS, op='renew', session=role[
            'session'])['epoch'], role['epoch'])


if __name__ == '__main__':
    run([a_woken_relay_drops_old_requests, a_woken_relay_drops_an_old_save,
         a_request_on_its_way_passes_no_later_one,
         ids_outlive_versions_and_messages, a_lower_sequence_changes_nothing,
         waiting_callers_get_through, a_page_that_has_moved_on_is_not_undone,
         a_call_that_ended_unknown_passes_no_later_one,
         a_woken_relay_opens_no_session_for_nobody,
         a_hang_up_undoes_an_open_under_way])
