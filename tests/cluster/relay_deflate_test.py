"""Frames with the longest payloads, with and without permessage-deflate."""
import os
import random

import ws
from gateway import Gateway, Pair
from lab import equal, run

BROWSER = {'Sec_WebSocket_Extensions':
           'permessage-deflate; client_max_window_bits'}
AGREED = ('permessage-deflate; server_no_context_takeover; '
          'client_no_context_takeover')
TEXT = b''.join(b'{"row":%d,"done":false},' % n for n in range(3000))[:65536]


def delivered(sender, receiver, data):
    name = next(name for name in sender.group if name != sender.name)
    equal('sent', sender.answer(send={
        'tab': 1, 'target': 'TARGET_DEVICE', 'device': name,
        'data': data}).status, 'OK')
    got = receiver.wait('it', lambda got: got.delivery is not None)
    assert got.delivery.data == data, len(got.delivery.data)


def two(relays, user, first, second):
    devices = [relay.device(user, name, **options) for relay, name, options
               in zip(relays, 'ab', (first, second))]
    for device, name in zip(devices, 'ab'):
        device.name = name
        device.grant()
    for device in devices:
        device.knows('both', lambda device=device: len(device.group) == 2)
    return devices


def longest_payloads(lab):
    pair = Pair(lab, lab.cluster(size=1), {}, {})
    pair.arrives(0)
    pair.arrives(1)
    noise = random.Random(1).randbytes(65536)
    for user, protocol in enumerate(('baton.v1', 'baton.v1.json')):
        plain, packed = two(pair.relays, str(user), {'protocol': protocol},
                            dict(BROWSER, protocol=protocol))
        delivered(plain, packed, b'short')
        equal('small frames', packed.socket.inflated, 0)
        delivered(plain, packed, TEXT)
        equal('a large one', packed.socket.inflated, 1)
        delivered(plain, packed, noise)
        for data in (TEXT, noise):
            delivered(packed, plain, data)
    assert pair.relays[1].metric('deflate_saved_bytes_total') > 100000


def repeated_messages(lab):
    """The relay remembers 32 compressed frames. Others may differ by a byte."""
    relay = Gateway(lab, lab.cluster(size=1)).start()
    plain, packed = two([relay, relay], 'alice', {}, BROWSER)
    noise = random.Random(1).randbytes(2000)
    texts = [TEXT[:2000] + bytes([n]) for n in [0, 1, 0, *range(40), 39, 0]]
    for data in [noise, noise, *texts]:
        delivered(plain, packed, data)
    equal('compressed', packed.socket.inflated, len(texts))


def offers(lab):
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster).start()
    for offer, agreed in (
            ('permessage-deflate', AGREED),
            (AGREED + '; client_max_window_bits="10"', AGREED),
            ('permessage-deflate, permessage-deflate', AGREED),
            ('x-other; a=1, ' * 40 + 'Permessage-Deflate, x-last', AGREED),
            ('permessage-deflate; server_max_window_bits=10', None),
            ('permessage-deflate; server_max_window_bits=10, '
             'permessage-deflate', AGREED),
            ('x-webkit-deflate-frame', None), ('', None)):
        device = relay.device(Sec_WebSocket_Extensions=offer)
        equal(offer, device.socket.extensions, agreed)
        device.wait('a welcome', lambda got: got.welcome is not None)
    off = Gateway(lab, cluster, deflate_bytes=0, payload_kb=1).start()
    device = off.device('bob', **BROWSER)
    equal('off', device.socket.extensions, None)
    device.grant()
    equal('payload-kb', [device.answer(send={
        'tab': 1, 'target': 'TARGET_ALL', 'data': bytes(n)}).status
        for n in (1024, 1025)], ['OK', 'INVALID'])


def wrong_messages(lab):
    relay = Gateway(lab, lab.cluster(size=1)).start()
    for what, payload, code in (
            ('64 MiB of zeros', ws.deflated(bytes(64 << 20), 9), 4204),
            ('one byte too many', ws.deflated(bytes(75777)), 4204),
            ('too long before', os.urandom(90000), 4204),
            ('not compressed', b'\xff' * 20, 4202),
            ('cut', ws.deflated(TEXT)[:3000], 4202)):
        socket = ws.Socket(relay.address, **BROWSER)
        socket.send(payload, rsv=ws.PACKED)
        equal(what, socket.until_closed().code, code)
    device = relay.device(**BROWSER)
    device.grant()
    frame = ws.wire.encode('TabFrame', {'id': 77, 'update': {'tab': 1}})
    packed = ws.deflated(frame)
    device.socket.send(b'', fin=False, rsv=ws.PACKED)
    device.socket.send(packed[:3], ws.CONTINUATION, fin=False)
    device.socket.send(b'', ws.PING)
    device.socket.send(packed[3:], ws.CONTINUATION)
    device.socket.send(frame, rsv=0)
    for what in ('in fragments', 'uncompressed'):
        equal(what, device.wait(what, lambda got: got.re == 77).status, 'OK')


if __name__ == '__main__':
    run([longest_payloads, repeated_messages, offers, wrong_messages])
