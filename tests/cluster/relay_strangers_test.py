"""Clients without a token can neither block others nor hold resources for
long."""
import base64
import select
import signal
import socket

import ws
from gateway import SECRET, Gateway
from lab import equal, run, until

HERE, ELSEWHERE = '127.0.0.1', '127.0.0.2'


def connect(relay, said, source=HERE):
    """Opens a plain connection and sends `said`."""
    host, port = relay.address.rsplit(':', 1)
    made = socket.create_connection((host, int(port)), 10.0, (source, 0))
    made.sendall(said)
    return made


def has_ended(one):
    """True if the relay has closed the connection. Earlier data is dropped."""
    while select.select([one], [], [], 0)[0]:
        try:
            if not one.recv(1 << 16):
                return True
        except OSError:
            return True
    return False


def answer(relay, said):
    """Returns everything received until the relay closes the connection."""
    with connect(relay, said) as one:
        one.settimeout(20.0)
        got = b''
        while True:
            try:
                more = one.recv(1 << 16)
            except ConnectionResetError:
                return got
            if not more:
                return got
            got += more


def welcomed(device):
    device.wait('welcome', lambda got: got.welcome is not None)
    return device


def half_requests(lab):
    """The number of unfinished requests for each address is limited. The
    relay closes the excess, keeps the first ones, and accepts new ones once
    they're gone."""
    relay = Gateway(lab, lab.cluster(size=1), connects_per_second=50).start()
    half = [connect(relay, b'GET / HTTP/1.1\r\nHost: x') for _ in range(520)]
    until('the last is closed', lambda: has_ended(half[-1]))
    equal('ended, of the first', sum(map(has_ended, half[:512])), 0)
    with connect(relay, b'GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n',
                 ELSEWHERE) as other:
        other.settimeout(10.0)
        assert other.recv(100).startswith(b'HTTP/1.1 200 '), 'elsewhere'
    for one in half:
        one.close()
    until('there is room again', lambda: answer(
        relay, b'GET /healthz HTTP/1.0\r\n\r\n').startswith(b'HTTP/1.1 200'))
    # WebSockets don't count.
    for at in range(3):
        welcomed(relay.device(device='d%d' % at))


def half_hellos(lab):
    """Unfinished hellos share a separate memory budget. A new one replaces
    the oldest."""
    relay = Gateway(lab, lab.cluster(size=1), hello_ms=600000).start()
    known = welcomed(relay.device())
    long = ws.frame(ws.BINARY, bytes(60000))
    half = []
    for _ in range(300):
        half.append(ws.Socket(relay.address))
    for one in half:
        one.send_raw(long[:40000])
    # The oldest is the one that the relay read first, which may be any of
    # them.
    ended = until('one is ended', lambda: [
        one for one in half if select.select([one.sock], [], [], 0)[0]])
    end = ended[0].until_closed()
    equal('an old one', (end.code, end.reason),
          (4003, 'too many messages are on their way at once'))
    welcomed(relay.device(device='phone', tabs=['%0100d' % at
                                                for at in range(40)]))
    equal('known', known.answer(send={
        'tab': 1, 'target': 'TARGET_ALL', 'data': bytes(4000)}).status, 'OK')


def hellos_full_of_messages(lab):
    """Messages in refused hellos don't count towards the limit of their
    address."""
    relay = Gateway(lab, lab.cluster(size=1),
                    address_messages_per_second=5).start()
    known = welcomed(relay.device())

    def hello(token, sends):
        one = relay.device(hello=False)
        one.send(hello={
            'version': 1, 'token': token, 'device': 'phone',
            'sends': [{'tab': 1, 'target': 'TARGET_ALL'}] * sends})
        return one.socket.until_closed().code
    equal('without a token', hello('', 100), 4101)
    equal('too many', hello(ws.token(SECRET), 5000), 4202)
    without = relay.device(hello=False)
    without.send(send={'tab': 1, 'target': 'TARGET_ALL'})
    equal('before a hello', without.socket.until_closed().code, 4202)
    for _ in range(50):
        equal('known', known.answer(update={'tab': 1}).status, 'OK')


def other_protocols(lab):
    """The relay answers a request for HTTP/2 by HTTP/1.1, and opens no
    tunnel."""
    relay = Gateway(lab, lab.cluster(size=1)).start()
    settings = base64.urlsafe_b64encode(bytes(6)).decode()
    said = answer(relay, (
        'GET /healthz HTTP/1.1\r\nHost: x\r\n'
        'Connection: Upgrade, HTTP2-Settings, close\r\n'
        'Upgrade: h2c\r\nHTTP2-Settings: %s\r\nSec-WebSocket-Protocol: '
        'baton.v1\r\n\r\n' % settings).encode())
    assert b'HTTP/1.1 200 ' in said[:13], said
    said = answer(relay, b'CONNECT x:1 HTTP/1.1\r\nHost: x\r\n\r\n')
    assert b' 200 ' not in said, said


def upgrades_without_a_key(lab):
    """A refused upgrade doesn't change the number of clients. On SIGTERM,
    the relay still tells its device to reconnect."""
    relay = Gateway(lab, lab.cluster(size=1)).start()
    device = welcomed(relay.device())
    said = answer(relay, b'GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\n'
                  b'Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n'
                  b'Sec-WebSocket-Protocol: baton.v1\r\n\r\n')
    assert b' 101 ' not in said, said
    relay.process.signal(signal.SIGTERM)
    equal('told', device.socket.until_closed(20.0).code, 4006)


if __name__ == '__main__':
    run([half_requests, half_hellos, hellos_full_of_messages, other_protocols,
         upgrades_without_a_key])
