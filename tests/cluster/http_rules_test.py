"""RFC 9110 and 9112 at real nodes and relays, with and without TLS.
http_crowds_test.py has the limits that need many clients or much time."""
import email.utils
import socket
import ssl
import time

from lab import equal, run
from raw_http import (BODY, LAST, LENGTH, PROBE, Site, answers, head, post,
                      rest_of, statuses)

# Behind a row's statuses: the connection takes another request.
OPEN = 200
CHUNKED = 'Transfer-Encoding: chunked'
OLD = b'GET /healthz HTTP/1.0\r\n'
H2C = ('Connection: Upgrade, HTTP2-Settings', 'Upgrade: h2c',
       'HTTP2-Settings: AAAA')


def probe(*headers):
    return head('GET /healthz', *headers)


def padded(n):
    return probe('Cookie: ' + 'c' * (n - len(probe('Cookie: '))))


def chunk(data, extension=b''):
    return b'%x%s\r\n%s\r\n' % (len(data), extension, data)


# what, request, statuses, and words of the first answer
HEADS = [
    ('pipelining', PROBE + head('GET /none') + PROBE, [200, 404, 200, OPEN]),
    ('a long pipeline', PROBE * 1000, [200] * 1000 + [OPEN]),
    ('empty lines first', b'\r\n\r\n' + PROBE, [200, OPEN]),
    ('HEAD', head('HEAD /healthz'), [200, OPEN]),
    ('a refused HEAD', head('HEAD /%zz'), [400]),
    ('absolute form', head('GET http://y:1/healthz?'), [200, OPEN]),
    ('an empty body', probe('Content-Length: 0'), [200, OPEN]),
    ('an offer of HTTP/2', probe(*H2C), [200, OPEN]),
    ('odd values', probe('A:', 'B:\t\u00e4\t', 'Proxy: 1'), [200, OPEN]),
    ('close', probe('Connection: Close'), [200]),
    ('close in a list', probe('TE: gzip', 'Connection: TE, close'), [200]),
    ('close before a tab', probe('Connection: close\t, TE'), [200]),
    ('HTTP/1.0', OLD + b'\r\n', [200]),
    ('its keep-alive', OLD + b'Connection: Keep-Alive\r\n\r\n', [200, OPEN]),
    ('no Host', b'GET /healthz HTTP/1.1\r\n\r\n', [400], 'Host'),
    ('two of them', probe('Host: x'), [400], 'Host'),
    ('HTTP/2', b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', [505], 'HTTP/1.1'),
    ('no version', b'GET /healthz\r\n\r\n', [505], 'HTTP/1.1'),
    ('RTSP', PROBE.replace(b'HTTP', b'RTSP'), [505], 'HTTP/1.1'),
    ('a tunnel', head('CONNECT x:1'), [400]),
    ('a bad escape', head('GET /%4'), [400], 'hex digits'),
    ('an escaped NUL', head('GET /healthz%00'), [400], 'control character'),
    ('another Expect', probe('Expect: more'), [417], '100-continue'),
    ('a body', probe('Content-Length: %d' % len(PROBE)) + PROBE, [413], 'body'),
    ('chunks', probe(CHUNKED) + chunk(PROBE) + chunk(b''), [413], 'body'),
    ('the longest target', head('GET /none?' + 'a' * 4090), [404, OPEN]),
    ('one more', head('GET /none?' + 'a' * 4091), [414], '4096 bytes'),
    ('an endless target', b'GET /' + b'a' * 100000, [414], '4096 bytes'),
    ('the longest head', padded(40960), [200, OPEN]),
    ('one more', padded(40961), [431], '40960 bytes'),
    ('many headers', probe(*['Accept: a'] * 4000), [431], '40960 bytes'),
] + [(method, head(method + ' /healthz'), [405], 'only GET and HEAD')
     for method in 'POST PUT PATCH DELETE OPTIONS TRACE BREW get'.split()]

WHOLE = chunk(BODY) + chunk(b'')
LARGEST = BODY.ljust(262144)
BODIES = [
    ('a length', post(LENGTH) + BODY, [200, OPEN]),
    ('a tab', post(LENGTH.replace(' ', '\t')) + BODY, [200, OPEN]),
    ('pipelining', (post(LENGTH) + BODY + b'\r\n' + post(CHUNKED) + WHOLE) * 2,
     [200] * 4 + [OPEN]),
    ('chunks of a byte', post('transfer-encoding: Chunked') + b''.join(
        chunk(bytes([one])) for one in BODY) + b'000\r\n\r\n', [200, OPEN]),
    ('extensions', post(CHUNKED) + chunk(BODY, b';c="d e";a=b')
     + chunk(b'', b';z'), [200, OPEN]),
    ('many chunks', post(CHUNKED) + chunk(b' ') * 20000 + WHOLE, [200, OPEN]),
    ('long extensions', post(CHUNKED) + chunk(b' ', b';' + b'a' * 999) * 50
     + WHOLE, [413], '40960 bytes'),
    ('a long trailer', post(CHUNKED) + chunk(BODY) + b'0\r\nA: ' + b'b' * 50000
     + b'\r\n\r\n', [413], '40960 bytes'),
    ('trailers', post(CHUNKED) + chunk(BODY)
     + b'0\r\nContent-Encoding: gzip\r\nHost: y\r\n\r\n', [200, OPEN]),
    ('an offer of HTTP/2', post(LENGTH, *H2C) + BODY, [200, OPEN]),
    ('close', post(CHUNKED, 'Connection: close') + WHOLE, [200]),
    ('no body', post(), [400, OPEN]),
    ('Expect', post(LENGTH, 'Expect: 100-Continue') + BODY, [100, 200, OPEN]),
    ('Expect in HTTP/1.0', post(LENGTH, 'Expect: 100-continue').replace(
        b'HTTP/1.1', b'HTTP/1.0') + BODY, [200]),
    ('Expect, refused', head('POST /v1/state', LENGTH, 'Expect: 100-continue'),
     [401]),
    ('a refused body is no request', head(
        'POST /v1/state', 'Content-Length: %d' % len(PROBE)) + PROBE,
     [401, OPEN]),
    ('nor are refused chunks', head('POST /v1/state', CHUNKED) + chunk(PROBE)
     + chunk(b''), [401, OPEN]),
    ('another coding', post('Transfer-Encoding: gzip, chunked') + WHOLE, [501],
     'chunked'),
    ('the longest body', post('Content-Length: 262144') + LARGEST, [200, OPEN]),
    ('one more', post('Content-Length: 262145') + LARGEST + b' ', [413, OPEN],
     '262144 bytes'),
    ('one more in chunks', post(CHUNKED) + chunk(LARGEST) + chunk(b' ')
     + chunk(b''), [413, OPEN], '262144 bytes'),
    ('an endless body', post('Content-Length: %d' % 2**63), [413], '262144'),
    ('a long goodbye', head('POST /?leave', CHUNKED) + chunk(LARGEST)
     + chunk(b''), [413, OPEN], 'a goodbye is at most'),
]

# A proxy could see the end of these requests elsewhere. Each must get one 400.
SMUGGLED = [(repr(lines), post(*lines) + WHOLE, [400]) for lines in (
    (LENGTH, CHUNKED), (CHUNKED, LENGTH), (LENGTH, 'Content-Length: 1'),
    ('Content-Length: 1, 1',), ('Content-Length: +1',), ('Content-Length:',),
    ('Content-Length: -1',), ('Content-Length: 0x1',), ('Content-Length : 1',),
    ('Content-Length: 1 1',), ('Content-Length: %d' % (2**64 + 1),),
    ('Transfer-Encoding : chunked',), ('Transfer-Encoding\t: chunked',),
    ('Transfer-Encoding: xchunked',), ('Transfer-Encoding: chunked, gzip',),
    ('Transfer-Encoding: \vchunked',), ('Transfer-Encoding:', LENGTH),
    ('Transfer-Encoding: identity', LENGTH), ('Transfer-Encoding:', ' chunked'),
    ('A: b', ' ' + CHUNKED), ('A: b\n' + CHUNKED,), ('A: b\r' + CHUNKED,),
    ('A:\r' + CHUNKED,), ('\rX' + CHUNKED,), ('\r' + CHUNKED,), ('A: \0',),
    (': b',), ('A b: c',), ('A',))
] + [(repr(body), post(CHUNKED) + body.replace(b'@', b'2f').replace(b'$', BODY),
      [400]) for body in (
    b'@\n$\r\n0\r\n\r\n', b'@\r$\r\n0\r\n\r\n', b'@\rX$\r\n0\r\n\r\n',
    b'@\r\n$\n0\r\n\r\n', b'@\r\n$XX0\r\n\r\n', b'@\r\n$0\r\n\r\n',
    b'@;a\n$\r\n0\r\n\r\n', b'@;a\nb\r\n$\r\n0\r\n\r\n',
    b'@;a="\n"\r\n$\r\n0\r\n\r\n', b'0x@\r\n$\r\n0\r\n\r\n',
    b' @\r\n$\r\n0\r\n\r\n', b'-@\r\n$\r\n0\r\n\r\n', b'\r\n$\r\n0\r\n\r\n',
    b'100000000000000@\r\n$\r\n0\r\n\r\n', b'@\r\n$\r\n0\n\n',
    b'@\r\n$\r\n0\r\n\n', b'@\r\n$\r\n0\r\n\rX', b'@\r\n$\r\n0\r\nA: b\n\r\n',
    b'@\r\n$\r\n0\r\nA:\n\r\n', b'@\r\n$\r\n0\r\nA: b\r\n\n',
    b'@\r\n$\r\n0\r\nA:\rX\r\n', b'@\r\n$\r\n0\r\n')
] + [('chunks in HTTP/1.0', post(CHUNKED).replace(b'/1.1', b'/1.0') + WHOLE,
      [400]),
     ('bare line feeds', PROBE.replace(b'\r', b''), [400]),
     ('a blank in a target', head('GET /healthz x'), [400]),
     ('a tab in a target', head('GET /healthz\t'), [400])]


def faults_of(server, table):
    """Sends each short request twice: at once, and in pieces."""
    for what, request, expected, *words in table:
        in_pieces = len(request) < 1000 and server.tls is None
        for piece in (1 << 30, 3) if in_pieces else (1 << 30,):
            got = server.talk(request, piece)
            if statuses(got) != expected or not all(
                    word.encode() in got[0].body for word in words):
                yield '%s: %s: %r %r' % (server.name, what, statuses(got)[:9],
                                         got and got[0].body)
                break


def check_headers(server):
    kept, last = server.talk(OLD + b'Connection: keep-alive\r\n\r\n')
    equal('kept', (kept.headers['connection'], kept.headers['keep-alive']),
          ('keep-alive', 'timeout=620'))
    equal('last', last.headers['connection'], 'close')
    refused, = server.talk(head('PUT /healthz'))
    equal('Allow', refused.headers['allow'], 'get, head')
    for one in (kept, refused):
        date = email.utils.parsedate_to_datetime(one.headers['date'])
        equal('Date', email.utils.format_datetime(date, True).lower(),
              one.headers['date'])
        assert abs(date.timestamp() - time.time()) < 600, date
    equal('the length for HEAD',
          server.talk(head('HEAD /healthz'))[0].headers['content-length'],
          kept.headers['content-length'])


def check_utf8(site):
    body = BODY.replace(b'"k"', '"\u00e4\u20ac"'.encode())
    site.relay.talk(post('Content-Length: %d' % len(body)) + body)
    for key, status in (('\u00e4\u20ac', 200), ('%C3%A4%e2%82%ac', 200),
                        ('\u00f6', 404)):
        equal(key, site.node.talk(head('GET /v1/state/acme/alice/' + key))[0]
              .status, status)


def check_continue(relay):
    with relay.connect(post(LENGTH, 'Expect: 100-continue')) as one:
        equal('before the body', one.recv(99), b'HTTP/1.1 100 Continue\r\n\r\n')
        one.sendall(BODY + LAST)
        equal('after it', statuses(answers(rest_of(one))), [200, OPEN])


def after_close_notify(server, said):
    """Sends the handshake's end, `said` and close_notify in one piece."""
    received, unsent = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = server.tls.wrap_bio(received, unsent, server_hostname='127.0.0.1')
    with server.connect(plain=True) as one:
        while tls.version() is None:
            try:
                tls.do_handshake()
            except ssl.SSLWantReadError:
                one.sendall(unsent.read())
                received.write(one.recv(1 << 16) or b'the end came early')
        tls.write(said)
        try:
            tls.unwrap()
        except ssl.SSLWantReadError:
            one.sendall(unsent.read())
        received.write(rest_of(one))
    got = b''
    try:
        while more := tls.read(1 << 16):
            got += more
    except ssl.SSLZeroReturnError:
        pass
    return got


def after_fin(server, said):
    with server.connect(said + PROBE[:9]) as one:
        socket.socket.shutdown(one, socket.SHUT_WR)
        return rest_of(one)


def check_half_close(server, slow):
    """`slow`: a read that waits for the cluster."""
    for way in [after_fin] + [after_close_notify] * (server.tls is not None):
        equal(way.__name__,
              statuses(answers(way(server, slow + PROBE + slow))), [200] * 3)


def check_half_closed_write(relay):
    """A relay may refuse it only if it has waited for 100 ms, which the kernel
    measures in steps of up to 10 ms."""
    sent = time.monotonic()
    answer, = answers(after_fin(relay, post(LENGTH) + BODY))
    if answer.status != 200:
        assert b'could undo a later write' in answer.body, answer
        assert time.monotonic() - sent > 0.09, 'refused too early'


def check_all(site):
    faults = [*faults_of(site.node, HEADS),
              *faults_of(site.relay, HEADS + BODIES + SMUGGLED)]
    assert not faults, '\n'.join(faults)
    check_headers(site.node)
    check_headers(site.relay)
    check_utf8(site)
    check_continue(site.relay)
    check_half_close(site.node, head('GET /v1/state/acme/alice'))
    read = b'{"op":"get","user":"alice","key":"k"}'
    check_half_close(site.relay, post('Content-Length: %d' % len(read)) + read)
    check_half_closed_write(site.relay)


def plain(lab):
    check_all(Site(lab))


def with_tls(lab):
    check_all(Site(lab, tls=True))


def idle_connections_end(lab):
    site = Site(lab, shared={'http_idle_ms': 1000})
    began = time.monotonic()
    for one in [server.connect(PROBE) for server in (site.node, site.relay)]:
        with one:
            answer, = answers(rest_of(one))
        equal('announced', answer.headers['keep-alive'], 'timeout=1')
        assert time.monotonic() - began > 0.99, 'closed too early'


if __name__ == '__main__':
    run([plain, with_tls, idle_connections_end])
