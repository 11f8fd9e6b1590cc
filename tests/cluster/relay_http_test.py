"""HTTP of relays and nodes in difficult cases: many cookies, clients that
stop reading, upgrades to unknown protocols."""
import os
import socket
import ssl
import time

import ws
from authority import Authority
from gateway import Gateway
from lab import equal, run, until

HEAD_MAX = 40960


def exchange(address, request, tls=None, until=None):
    """Returns everything received until the connection closes, or up to
    `until`."""
    host, port = address.rsplit(':', 1)
    with socket.create_connection((host, int(port)), 15) as plain:
        sock = tls.wrap_socket(plain, server_hostname=host) if tls else plain
        sock.sendall(request)
        said = b''
        while True:
            try:
                more = sock.recv(1 << 16)
            except ssl.SSLEOFError:
                more = b''
            said += more
            if not more or (until is not None and until in said):
                return said.decode('latin-1')


def get(path, *headers):
    return ('GET %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n%s\r\n' % (
        path, ''.join(header + '\r\n' for header in headers))).encode()


def upgraded(relay, tls=None, **headers):
    """Returns the status of a WebSocket upgrade."""
    try:
        ws.Socket(relay.address, tls=tls, **headers).close()
        return 101
    except ws.Refused as answer:
        return answer.status


def heads():
    """Returns [(headers, whether they fit)]: long, many and unknown
    headers."""
    cookie = 'Cookie: a=' + 'x' * 32768
    short = ['a%d: b' % number for number in range(1500)]
    long = ['x-forwarded-thing-%d: %s' % (number, 'y' * 1000)
            for number in range(30)]
    # Longer names of known headers begin like these.
    begun = ['Proxy: x', 'If: y', 'X-Forwarded: z']
    return ((['Accept: */*'], True), (begun, True), ([cookie], True), (long, True),
            (short, True), ([cookie, 'A: ' + 'b' * 6000], True),
            ([cookie] + long, False), (short * 3, False),
            (['Cookie: a=' + 'x' * 500000], False),
            (['A: ' + 'b' * HEAD_MAX], False))


def many_cookies(lab):
    """A browser sends all cookies of a host with each request, whichever
    application set them."""
    ours = Authority(lab.folder, 'ours')
    certificate = ours.issue('relay')
    tls = ssl.create_default_context(cafile=ours.certificate)
    cluster = lab.cluster(size=1)
    plain = Gateway(lab, cluster, 'plain').start()
    secure = Gateway(lab, cluster, 'secure', tls_cert=certificate,
                     tls_key=certificate).start()
    for headers, fits in heads():
        what = '%d bytes in %d headers' % (sum(map(len, headers)),
                                           len(headers))
        for address, with_tls in ((plain.address, None), (secure.address, tls),
                                  (cluster.nodes[1].http, None)):
            said = exchange(address, get('/healthz', *headers), with_tls)
            assert said, '%s at %s: no answer' % (what, address)
            equal('%s at %s' % (what, address), said.split()[1],
                  '200' if fits else '431')
            assert fits or str(HEAD_MAX) in said, said
    for relay, with_tls in ((plain, None), (secure, tls)):
        equal('upgrade', upgraded(relay, with_tls, Cookie='x' * 32768), 101)
        equal('too much', upgraded(relay, with_tls, Cookie='x' * 50000), 431)
        until('the log has it',
              lambda relay=relay: relay.said('headers_refused'))
    both = get('/healthz').replace(b'close', b'keep-alive') + get('/healthz')
    for address, with_tls in ((plain.address, None), (secure.address, tls),
                              (cluster.nodes[1].http, None)):
        said = exchange(address, both, with_tls)
        equal('pipelined', said.count('HTTP/1.1 200'), 2)


def requests_during_an_answer(lab):
    """Each request has a TLS record of its own, and the end of the stream
    follows at once. All wait until the answers before them are complete."""
    ours = Authority(lab.folder, 'ours')
    certificate = ours.issue('server')
    tls = ssl.create_default_context(cafile=ours.certificate)
    cluster = lab.cluster(size=1, http_tls_cert_key=certificate)
    relay = Gateway(lab, cluster, tls_cert=certificate,
                    tls_key=certificate).start()
    request = get('/healthz').replace(b'close', b'keep-alive')
    for address in (relay.address, cluster.nodes[1].http):
        host, port = address.rsplit(':', 1)
        with socket.create_connection((host, int(port)), 15) as plain, \
                tls.wrap_socket(plain, server_hostname=host) as sock:
            # The records leave in one packet.
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            for _ in range(3):
                sock.sendall(request)
            socket.socket.shutdown(sock, socket.SHUT_WR)
            said = b''
            while said.count(b'HTTP/1.1 200') < 3:
                more = sock.recv(65536)
                assert more, said
                said += more


def cpu_s(process):
    """Returns the CPU time used so far."""
    with open('/proc/%d/stat' % process.pid, encoding='utf-8') as file:
        ticks = file.read().rsplit(')', 1)[1].split()[11:13]
    return sum(map(int, ticks)) / os.sysconf('SC_CLK_TCK')


def idles(what, process):
    """Compares the CPU time with that of a busy loop here, so that the
    machine's load doesn't matter."""
    before = cpu_s(process)
    began = time.process_time()
    while time.process_time() < began + 0.4:
        pass
    used = cpu_s(process) - before
    assert used < 0.12, '%s costs %.2f s of 0.4 s' % (what, used)


def unread(address, requests, half):
    """A client that sends as many requests as possible, reads one byte, and
    optionally closes its sending side."""
    host, port = address.split(':')
    sock = socket.socket()
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    sock.connect((host, int(port)))
    sock.setblocking(False)
    try:
        while requests:
            requests = requests[sock.send(requests):]
    except BlockingIOError:
        pass
    sock.settimeout(15)
    sock.recv(1)
    if half:
        sock.shutdown(socket.SHUT_WR)
    return sock


def unread_answers_cost_nothing(lab):
    """A client requests a page but doesn't read it, then half-closes the
    connection or sends more requests."""
    web = os.path.join(lab.folder, 'web')
    os.mkdir(web)
    with open(os.path.join(web, 'big.js'), 'wb') as file:
        file.write(os.urandom(1 << 20) * 15)
    cluster = lab.cluster(size=1)
    node = cluster.nodes[1]
    relay = Gateway(lab, cluster, web=web, demo=web).start()
    asked = b'GET /baton/big.js HTTP/1.1\r\nHost: x\r\n\r\n'
    small = b'GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n' * 3000
    for what, process, address, requests, half in (
            ('a page', relay.process, relay.address, asked, False),
            ('half a connection', relay.process, relay.address, asked, True),
            ('two pages', relay.process, relay.address, asked * 2, True),
            ('many', relay.process, relay.address, small, False),
            ('many of a node', node.process, node.http, small, False),
            ('and half a connection', node.process, node.http, small, True)):
        with unread(address, requests, half) as sock:
            idles(what, process)
            if requests == asked and half:
                # The client still gets the page when it reads.
                rest = 0
                while rest < 15 << 20:
                    more = sock.recv(1 << 20)
                    assert more, 'the page ends after %d bytes' % rest
                    rest += len(more)
    equal('the relay', relay.get('/healthz')[0], 200)
    equal('the node', node.get('/healthz')[0], 200)


def unknown_upgrades(lab):
    """They are ignored."""
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster).start()
    node = cluster.nodes[1]
    for address in (relay.address, node.http):
        for other in ('foo', 'TLS/1.0', 'h2c', 'websocketx', 'web socket', '',
                      'x' * 3000):
            request = get('/healthz', 'Upgrade: ' + other).replace(
                b'close', b'Upgrade')
            for _ in range(20):
                said = exchange(address, request, until=b'\r\n\r\n')
                equal('Upgrade: %.20s' % other, said.split()[1], '200')
    equal('the relay lives', relay.get('/healthz')[0], 200)
    equal('the node lives', node.get('/healthz')[0], 200)
    relay.device().grant()


if __name__ == '__main__':
    run([many_cookies, requests_during_an_answer, unread_answers_cost_nothing,
         unknown_upgrades])
