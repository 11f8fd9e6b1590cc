"""Slow and silent clients keep out nobody, and each limit that they reach is
refused by name (docs/reference/http.md)."""
import os
import resource
import select
import socket

import ws
from gateway import SECRET
from goodbyes import GROUP, body_of, two_devices
from lab import Skip, equal, run, until
from raw_http import (BODY, LAST, LENGTH, PROBE, Site, answers, head, post,
                      rest_of, statuses)

GOODBYE = head('POST /?leave', 'Content-Length: 70000')
UPGRADE = head('GET /ws', 'Connection: Upgrade', 'Upgrade: websocket',
               'Sec-WebSocket-Version: 13', 'Sec-WebSocket-Protocol: baton.v1',
               'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==')
# above the 1,024 places that a relay has besides connections-max
CROWD = 1100
# for the largest crowds, and the relay's reserve
DESCRIPTORS = 7000


def crowd(lab, server, said, n=CROWD, **more):
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if most < DESCRIPTORS:
        raise Skip('a process may have only %d descriptors' % most)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    made = [server.connect(said, **more) for _ in range(n)]
    lab.undo.append(lambda: [one.close() for one in made])
    return made


def first_answered(sockets):
    poll = select.poll()
    for one in sockets:
        poll.register(one, select.POLLIN)
    fd = until('an answer', lambda: poll.poll(0))[0][0]
    return next(one for one in sockets if one.fileno() == fd)


def check_refusal(one, status, words):
    answer, = answers(rest_of(one))
    assert answer.status == status and words.encode() in answer.body, answer


def check_service(site, user):
    """A page connects and says goodbye, and the backend writes."""
    laptop, phone = two_devices(site.gateway, user=user)
    body = body_of(laptop, token=ws.token(SECRET, user))
    equal(user, statuses(site.relay.talk(
        head('POST /?leave', 'Content-Length: %d' % len(body)) + body
        + post(LENGTH) + BODY)), [200] * 3)
    equal('the state', phone.grant(GROUP).state, b'half done')
    laptop.close()
    phone.close()


def slow_bodies(lab):
    """The relay has room for all of them."""
    site = Site(lab, backend_requests_per_second=0)
    crowd(lab, site.relay, GOODBYE + b'.')
    slow = crowd(lab, site.relay, post(LENGTH) + BODY[:9])
    check_service(site, 'alice')
    slow[0].sendall(BODY[9:] + LAST)
    equal('the slowest', statuses(answers(rest_of(slow[0]))), [200, 200])


def a_full_relay(lab):
    site = Site(lab, connections_max=8, backend_requests_per_second=0,
                hello_ms=600000)
    for user, said in (('goodbyes', GOODBYE + b'.'), ('heads', PROBE[:20]),
                       ('bodies', post(LENGTH) + BODY[:9])):
        slow = crowd(lab, site.relay, said)
        check_service(site, user)
        check_refusal(slow[0], 503, 'this was the slowest')
    # These pages are refused, and never acknowledge the close.
    for user, said in (('idle', PROBE), ('closing', UPGRADE.replace(
            b'Host', b'Origin: https://other.example\r\nHost'))):
        equal(user, {one.recv(12) for one in crowd(lab, site.relay, said)},
              {b'HTTP/1.1 200' if said is PROBE else b'HTTP/1.1 101'})
        check_service(site, user)


def a_full_node(lab):
    site = Site(lab)
    slow = crowd(lab, site.node, PROBE[:20], 300)
    equal('served', statuses(site.node.talk(PROBE)), [200, 200])
    check_refusal(slow[0], 503, 'too many connections')


def one_address(lab):
    """Only 512 connections of an address last without a token."""
    site = Site(lab, connects_per_second=50)
    kept = crowd(lab, site.relay, PROBE, 512)
    assert all(b'keep-alive' in one.recv(999) for one in kept)
    equal('one more', statuses(site.relay.talk(PROBE)), [200])
    equal('with a token', statuses(site.relay.talk(post(LENGTH) + BODY)),
          [200, 200])
    with site.relay.connect(PROBE + LAST, '127.0.0.2') as other:
        equal('another address', statuses(answers(rest_of(other))), [200, 200])
    slow = crowd(lab, site.relay, PROBE[:20], 513, source='127.0.0.3')
    check_refusal(first_answered(slow), 429, 'unfinished requests')


def many_heads(lab):
    site = Site(lab)
    slow = crowd(lab, site.relay, PROBE[:20], 4097)
    check_refusal(first_answered(slow), 503, 'this was the slowest')


def many_sessions_of_tls(lab):
    """An idle session has memory in OpenSSL, like an unfinished one."""
    site = Site(lab, tls=True)
    with site.relay.connect(PROBE) as idle:
        assert b'keep-alive' in idle.recv(999)
        crowd(lab, site.relay, b'\x16', 4096, plain=True)
        equal('served', statuses(site.relay.talk(PROBE)), [200, 200])
        equal('the oldest', rest_of(idle), b'')


def with_a_large_page(lab):
    with open(os.path.join(lab.folder, 'large'), 'wb') as file:
        file.write(bytes(8 << 20))
    return Site(lab, demo=lab.folder)


def memory_of_strangers(lab):
    site = with_a_large_page(lab)
    with site.relay.connect(head('GET /demo/large') + PROBE) as reader:
        first_answered([reader])
        slow = crowd(lab, site.relay, GOODBYE + bytes(66000), 140)
        check_refusal(first_answered(slow), 503, 'on their way at once')
        page, dropped = answers(rest_of(reader))
        equal('a pipeline', (len(page.body), dropped.status), (8 << 20, 503))
    check_service(site, 'alice')


def ten_seconds(lab):
    site = with_a_large_page(lab)
    with site.relay.connect(head('GET /demo/large')) as reader:
        first_answered([reader])
        # With unread input, the relay's close is a reset, which passes the
        # unread answer.
        reader.sendall(PROBE)
        for one in [server.connect(PROBE[:20])
                    for server in (site.node, site.relay)]:
            with one:
                one.settimeout(30)
                check_refusal(one, 408, 'headers took more than 10 s')
        until('the reader is cut off', lambda: reader.getsockopt(
            socket.SOL_SOCKET, socket.SO_ERROR))


if __name__ == '__main__':
    run([slow_bodies, a_full_relay, a_full_node, one_address, many_heads,
         many_sessions_of_tls, memory_of_strangers, ten_seconds])
