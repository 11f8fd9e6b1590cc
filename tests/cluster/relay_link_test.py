"""HTTP links and slow links, as docs/reference/relay-protocol.md has them."""
import os
import signal

import links
import wire
import ws
from device_key import Key
from gateway import SECRET, Gateway
from lab import equal, run, until
from rooms import ALL, Guest

PAGE = 'https://app.example'
MARKS = {'features': 4096}
BULK_BYTES = 4000


def start(lab, **settings):
    return Gateway(lab, lab.cluster(size=1), **settings).start()


def letter(data, to='phone', **more):
    return {'tab': 1, 'target': 'TARGET_DEVICE', 'device': to, 'data': data,
            **more}


def frame(data):
    return wire.encode('TabFrame', {'send': letter(data)})


def meet(*devices):
    for device in devices:
        device.knows('all', lambda device=device: device.sessions and all(
            device.group.get(name, {}).get('tabs')
            for name in ('laptop', 'phone')))
    return devices


def delivered(device, last):
    """Returns the messages up to that one."""
    device.wait('it', lambda got: got.delivery and got.delivery.data == last)
    return [got.delivery.data for got in device.heard if got.delivery]


def closed(socket):
    how = socket.until_closed()
    return how.code, how.reason


def repeated_and_late_requests_do_nothing(lab):
    relay = start(lab)
    laptop, phone = meet(relay.device(way=links.Link),
                         relay.device(device='phone'))
    link = laptop.socket
    at = link.written
    one, two, three = frame(b'1'), frame(b'2'), frame(b'3')
    for place, frames, status in (
            (at, [one], 200), (at, [one], 200), (at + 2, [three], 400),
            (at, [one, two], 200), (at + 1, [two, three], 200),
            (at, [one], 200), (at + 3, [one] * 257, 400)):
        equal('a write', link.status('write', place, links.records(*frames)),
              status)
    equal('half a record',
          link.status('write', at + 3, links.records(one, two)[:-1]), 400)
    link.written += 3
    link.send(frame(b'end'))
    equal('up', delivered(phone, b'end'), [b'1', b'2', b'3', b'end'])

    before = link.read
    phone.answer(send=letter(b'4', 'laptop'))
    link.ask('poll', link.read).read()  # this answer gets lost
    phone.answer(send=letter(b'end', 'laptop'))
    equal('down', delivered(laptop, b'end'), [b'4', b'end'])
    laptop.answer(update={'tab': 1})
    for place in (before, link.read + 1000000):
        equal('a read elsewhere', link.status('read', place), 400)

    link.send(wire.encode('TabFrame', {'leave': {'tab': 1}}), step='close')
    equal('the successor', phone.grant('LEVEL_GROUP').tab, 1)
    equal('after the close', link.status('write', link.written), 410)
    equal('links', relay.metric('http_links'), 0)


def only_its_client_uses_a_link(lab):
    relay = start(lab, origin=PAGE + ',https://too.example')
    other = Gateway(lab, lab.clusters[0], 'other').start()
    laptop = relay.device(way=links.Link, Origin=PAGE)
    laptop.grant()
    link = laptop.socket
    step = 'close.%s.%d' % (link.id, link.written)
    for address, body, origin, status in (
            (relay.address, b'', PAGE, 403),
            (relay.address, b'0' * 32, PAGE, 403),
            (relay.address, link.secret, 'https://too.example', 403),
            (other.address, link.secret, PAGE, 409)):
        with links.post(address, step, body, Origin=origin) as answer:
            equal('status', answer.status, status)
            equal('CORS', answer.getheader('access-control-allow-origin'),
                  origin)
    for step in ('open.1', 'read', 'read.1.0', 'read.%s' % link.id,
                 'read.%s.-1' % link.id, 'sing.%s.0' % link.id):
        equal(step, links.post(relay.address, step).status, 400)
    equal('too long', link.status('write', link.written, bytes(131072)), 413)
    equal('misrouted', other.metric('http_links_misrouted_total'), 1)
    equal('undisturbed', laptop.answer(update={'tab': 1}).status, 'OK')
    try:
        links.Link(relay.address, Origin='https://other.example')
        raise AssertionError('another Origin has a link')
    except ws.Closed as refusal:
        equal('another Origin', refusal.code, 4201)


def a_link_closes_like_a_websocket(lab):
    relay = start(lab, hello_ms=500, messages_per_second=10, drain_ms=100)
    equal('silent', closed(links.Link(relay.address)),
          (4007, 'no hello came in time'))
    stranger = ws.Device(relay.address, 'no token', way=links.Link)
    equal('token', closed(stranger.socket)[0], 4101)
    for name, frames, code in (('garbled', [b'\xff'], 4202),
                               ('long', [bytes(75777)], 4204),
                               ('hasty', [frame(b'x')] * 200, 4004)):
        link = relay.device(device=name, way=links.Link).socket
        link.send(*frames)
        equal(name, closed(link)[0], code)
        equal('a repeated read', link.status('poll', link.read), 200)
        link.abort()
    until('none is left', lambda: relay.metric('connections') == 0)
    device = relay.device(way=links.Link)
    device.grant()
    with device.socket.ask('read', device.socket.read) as stream:
        relay.process.signal(signal.SIGTERM)
        try:
            while links.take(stream) is not None:
                pass
            raise AssertionError('the stream has no close')
        except ws.Closed as how:
            equal('a stop', how.code, 4006)
    equal('exit code', relay.process.ended(), 0)


def flood(sender, n, to='phone', urgency='URGENCY_BULK'):
    """Returns how many of n direct messages the relay has accepted."""
    return sum(sender.answer(send=letter(
        b'%*d' % (BULK_BYTES, at), to, urgency=urgency)).status == 'OK'
        for at in range(n))


def an_unread_link_holds_little(lab):
    """Its client asks for a stream, but never confirms it."""
    relay = start(lab, queue_kb=16)
    laptop, phone = meet(relay.device(),
                         relay.device(device='phone', way=links.Link))
    with phone.socket.ask('read', phone.socket.read) as stream:
        accepted = flood(laptop, 100)
        assert 32 < accepted < 64, accepted
        assert len(stream.read()) < 140000
    last = b'%*d' % (BULK_BYTES, accepted - 1)
    equal('all', [int(one) for one in delivered(phone, last)],
          list(range(accepted)))


def urgent_messages_overtake(lab):
    """The phone reads nothing meanwhile. The kernel would take all of it."""
    relay = start(lab)
    for user, options in (('binary', {}), ('http', {'way': links.Link}),
                          ('json', {'protocol': 'baton.v1.json'})):
        laptop, phone = meet(relay.device(user),
                             relay.device(user, 'phone', more=MARKS, **options))
        equal('accepted', flood(laptop, 100), 100)
        laptop.answer(send=letter(b'-1', urgency='URGENCY_URGENT'))
        order = list(map(int, delivered(phone, b'%*d' % (BULK_BYTES, 99))))
        assert order.index(-1) <= 6, (user, order)
        equal('the others', [at for at in order if at >= 0], list(range(100)))
        phone.answer(update={'tab': 1})
        phone.knows('no backlog', lambda phone=phone: [
            got.mark.waiting_bytes for got in phone.heard if got.mark][-1] == 0)
        assert max(got.mark.waiting_bytes
                   for got in phone.heard if got.mark) > 90 * BULK_BYTES
    laptop.send(mark={})
    equal('an invented mark', closed(laptop.socket)[0], 4202)


def urgent_messages_overtake_in_a_room(lab):
    relay = start(lab)
    alice, bob = (
        Guest(relay, user, {'board': ALL}, more=MARKS, way=way).join('board')
        for user, way in (('alice', ws.Socket), ('bob', links.Link)))
    for member in (alice, bob):
        member.knows('both', lambda member=member: member.sessions and all(
            member.group.get(one.name, {}).get('tabs') for one in (alice, bob)))
    equal('accepted', flood(alice, 100, bob.name), 100)
    alice.answer(send=letter(b'-1', bob.name, urgency='URGENCY_URGENT'))
    order = list(map(int, delivered(bob, b'%*d' % (BULK_BYTES, 99))))
    assert order.index(-1) <= 6, order
    equal('the others', [at for at in order if at >= 0], list(range(100)))


def holding_back_refuses_nothing(lab):
    """Beyond its room in the relay, bulk goes to the kernel."""
    relay = start(lab, queue_kb=16)
    laptop, phone = meet(relay.device(),
                         relay.device(device='phone', more=MARKS))
    equal('accepted', flood(laptop, 50), 50)
    equal('all', len(delivered(phone, b'%*d' % (BULK_BYTES, 49))), 50)


def a_polling_link_takes_what_a_websocket_would(lab):
    """Between two polls, no kernel buffers for the phone."""
    relay = start(lab)
    laptop, phone = meet(relay.device(),
                         relay.device(device='phone', way=links.Link))
    equal('accepted', flood(laptop, 50, urgency='URGENCY_URGENT'), 50)
    equal('all', len(delivered(phone, b'%*d' % (BULK_BYTES, 49))), 50)


def an_urgent_kept_message_passes_direct_ones(lab):
    relay = start(lab)
    laptop, phone = meet(relay.device(),
                         relay.device(device='phone', more=MARKS))
    flood(laptop, 100)
    before = relay.metric('messages_delivered_total')
    for data, urgency in ((b'-2', 'URGENCY_BULK'), (b'-1', 'URGENCY_URGENT')):
        laptop.answer(send=letter(data, keep=True, urgency=urgency))
    until('both wait for the phone',
          lambda: relay.metric('messages_delivered_total') == before + 2)
    order = list(map(int, delivered(phone, b'%*d' % (BULK_BYTES, 99))))
    assert order.index(-2) + 1 == order.index(-1) <= 7, order


def writes_wait_for_a_busy_relay(lab):
    """The frames behind a proof wait for the end of their turn."""
    relay = start(lab)
    key = Key()
    token = ws.token(SECRET, cnf={'jkt': key.jkt})
    device = ws.Device(relay.address, 'DPoP ' + token, way=links.Link)
    link = device.socket
    frames = [wire.encode('TabFrame', {'proof': key.answer(device, token)})] + [
        wire.encode('TabFrame', {'id': number, 'update': {'tab': 1}})
        for number in range(1, 513)]
    relay.process.signal(signal.SIGSTOP)
    os.waitpid(relay.process.pid, os.WUNTRACED)
    asked = [links.begin(relay.address,
                         'write.%s.%d' % (link.id, link.written + at),
                         link.secret + links.records(*frames[at:at + 256]))
             for at in (0, 256, 512)]
    relay.process.signal(signal.SIGCONT)
    equal('answers', [one.getresponse().status for one in asked],
          [200, 200, 429])
    link.written += 512
    link.send(frames[512])
    device.wait('the last answer', lambda got: got.re == 512)
    equal('each once', [got.re for got in device.heard if got.re],
          list(range(1, 513)))


def presence_merges_on_a_slow_link(lab):
    relay = start(lab)
    laptop, phone = meet(relay.device(),
                         relay.device(device='phone', more=MARKS))
    flood(laptop, 10)
    for text in map(str, range(30)):
        laptop.send(update={'tab': 1, 'set_activity': True, 'activity': text})
        laptop.knows('its activity', lambda text=text:
                     laptop.group['laptop']['activity'] == text)
    phone.heard.clear()
    phone.knows('the last', lambda: phone.group['laptop']['activity'] == '29')
    views = [got.view for got in phone.heard if got.view]
    assert len(views) < 10, len(views)
    assert all(view.recovered or not view.whole for view in views), views


if __name__ == '__main__':
    run([repeated_and_late_requests_do_nothing, only_its_client_uses_a_link,
         a_link_closes_like_a_websocket, an_unread_link_holds_little,
         urgent_messages_overtake, urgent_messages_overtake_in_a_room,
         holding_back_refuses_nothing,
         a_polling_link_takes_what_a_websocket_would,
         an_urgent_kept_message_passes_direct_ones,
         writes_wait_for_a_busy_relay, presence_merges_on_a_slow_link])
