"""RFC 6455 and 7692 at a real relay: the kinds of cases that the Autobahn
suite has, and clients that Baton didn't write."""
import json
import os
import random
import struct
import subprocess
import time
import zlib

import wire
import ws
from gateway import SECRET
from lab import PATIENCE, Skip, equal, run
from raw_http import Site, head, rest_of, statuses
from ws import BINARY, CLOSE, CONTINUATION, PACKED, PING, PONG, TEXT, frame

HERE = os.path.dirname(os.path.abspath(__file__))
JSON = 'baton.v1.json'
OFFER = 'permessage-deflate'
WELCOME = 'welcome'
# Baton's codes for a whole message that is no TabFrame, or is too long
NONSENSE, LARGE = 4202, 4204
NO_TEXT = struct.pack('>H', NONSENSE) + b"the text isn't UTF-8"
JSON_MAX = 151552


def text_of(**fields):
    return json.dumps(wire.to_json('TabFrame', fields))


def hello_of(user, tabs=()):
    return text_of(hello={
        'version': 1, 'token': ws.token(SECRET, user), 'device': 'laptop',
        'tabs': [{'tab': at, 'name': name, 'secret': bytes(16)}
                 for at, name in enumerate(tabs, 1)]})


def close(code, reason=b''):
    return frame(CLOSE, struct.pack('>H', code) + reason)


def fragments(*parts, rsv=0, between=b''):
    return between.join(
        frame(CONTINUATION if at else TEXT, part, at == len(parts) - 1,
              0 if at else rsv) for at, part in enumerate(parts))


def final(data):
    """Compresses into a block with BFINAL."""
    packer = zlib.compressobj(wbits=-15)
    return packer.compress(data) + packer.flush()


HELLO = hello_of('alice').encode()
SMALL = ws.deflated(HELLO)
HI = frame(PING, b'hi')
BEGUN = frame(TEXT, HELLO[:9], fin=False)

# what, frames, and the relay's pongs up to its welcome or its close code
FRAMES = [
    ('%d bytes' % n, frame(TEXT, HELLO.ljust(n)), [WELCOME])
    for n in (len(HELLO), 4096, 65535, 65536, JSON_MAX)
] + [
    ('%d blanks' % n, frame(TEXT, b' ' * n), [NONSENSE]) for n in (0, 125, 126)
] + [
    ('too long', frame(TEXT, HELLO.ljust(JSON_MAX + 1)), [LARGE]),
    ('in fragments', fragments(HELLO.ljust(JSON_MAX), b' '), [LARGE]),
    ('endless', b'\x81\xff\x7f' + b'\xff' * 7 + bytes(5), [LARGE]),
    ('binary', frame(BINARY, HELLO), [NONSENSE]),
    ('a negative length', b'\x81\xff\x80' + bytes(12), [1002]),
    ('a padded length', b'\x81\xfe\0\1' + bytes(5), [1002]),
    ('unmasked', b'\x81\x02{}', [1002]),
    ('pings', frame(PING, b'') + frame(PING, b'\xff' * 125) + HI + close(1000),
     [b'', b'\xff' * 125, b'hi', 1000]),
    ('an unasked pong', frame(PONG, b'x') + HI + close(1000), [b'hi', 1000]),
    ('a long ping', frame(PING, bytes(126)), [1002]),
    ('a ping in fragments', frame(PING, b'', fin=False), [1002]),
    ('fragments of a byte', fragments(*(bytes([one]) for one in HELLO)),
     [WELCOME]),
    ('empty fragments', fragments(b'', HELLO, b''), [WELCOME]),
    ('a burst of pings', HI * 1000 + close(1000), [b'hi'] * 1000 + [1000]),
    ('endless pongs', frame(PONG, b'') * 3000 + close(1000), [1008]),
    ('endless empty fragments', fragments(*[b''] * 3000, HELLO), [1008]),
    ('pings between', fragments(HELLO[:9], HELLO[9:], b'', between=HI),
     [b'hi', b'hi', WELCOME]),
    ('nothing to continue', frame(CONTINUATION, HELLO), [1002]),
    ('a message within one', BEGUN + frame(TEXT, HELLO), [1002]),
    ('a close within one', BEGUN + close(1000), [1000]),
    ('an empty close', frame(CLOSE, b''), [1005]),
    ('half a code', frame(CLOSE, b'\3'), [1002]),
    ('the longest reason', close(1000, b'r' * 123), [1000]),
    ('one more', close(1000, b'r' * 124), [1002]),
    ('a reason without UTF-8', close(1000, b'\xff'), [1007]),
    ('frames behind a close', close(1001) + HI + frame(TEXT, HELLO), [1001]),
    ('a character in two fragments', fragments(b'\xe2\x82', b'\xac'),
     [NONSENSE]),
] + [
    ('opcode %d' % opcode, HI + frame(opcode, b'') + HI, [b'hi', 1002])
    for opcode in (3, 4, 5, 6, 7, 11, 12, 13, 14, 15)
] + [
    ('RSV %d' % rsv, frame(TEXT, HELLO, rsv=rsv), [1002]) for rsv in range(1, 8)
] + [
    ('code %d' % code, close(code), [code]) for code in (
        1002, 1003, 1007, 1011, 1014, 3000, 4999)
] + [
    ('code %d' % code, close(code), [1002]) for code in (
        0, 999, 1004, 1005, 1006, 1015, 1016, 2999, 5000, 65535)
] + [
    (ascii(text), frame(TEXT, text.encode()), [NONSENSE])
    for text in '\0\x80\u07ff\u0800\ud7ff\ue000\uffff\U00010000\U0010ffff'
] + [
    (text, frame(TEXT, bytes.fromhex(text)), [NO_TEXT]) for text in
    '80 c0af c2 c220 e080af e282 eda080 edbfbf f08080af f4908080 f8 ff'.split()
]

COMPRESSED = [
    ('whole', frame(TEXT, SMALL, rsv=PACKED), [WELCOME]),
    ('uncompressed', frame(TEXT, HELLO), [WELCOME]),
    ('stored', frame(TEXT, ws.deflated(HELLO.ljust(JSON_MAX), 0), rsv=PACKED),
     [WELCOME]),
    ('fragments', fragments(b'', SMALL[:20], SMALL[20:], b'', rsv=PACKED,
                            between=HI), [b'hi'] * 3 + [WELCOME]),
    ('two blocks', frame(TEXT, ws.deflated(HELLO[:30]) + ws.TAIL
                         + ws.deflated(HELLO[30:]), rsv=PACKED), [WELCOME]),
    ('BFINAL', frame(TEXT, final(HELLO) + b'\0', rsv=PACKED), [WELCOME]),
    ('blocks behind BFINAL', frame(TEXT, final(HELLO[:30]) + ws.deflated(
        HELLO[30:]), rsv=PACKED), [WELCOME]),
    ('empty', frame(TEXT, b'\0', rsv=PACKED), [NONSENSE]),
    ('cut', frame(TEXT, SMALL[:50], rsv=PACKED), [NONSENSE]),
    ('too long', frame(TEXT, ws.deflated(HELLO.ljust(JSON_MAX + 1)),
                       rsv=PACKED), [LARGE]),
    ('no UTF-8', frame(TEXT, ws.deflated(b'\xff'), rsv=PACKED), [NO_TEXT]),
    ('RSV2', frame(TEXT, SMALL, rsv=PACKED | 2), [1002]),
    ('RSV1 on a ping', frame(PING, b'', rsv=PACKED), [1002]),
    ('RSV1 on a continuation', frame(TEXT, SMALL[:20], False, PACKED)
     + frame(CONTINUATION, SMALL[20:], rsv=PACKED), [1002]),
]

OFFERS = [(OFFER + terms, agreed) for terms, agreed in (
    ('; client_max_window_bits', True), (';client_max_window_bits = 8', True),
    ('; client_max_window_bits=7', False), ('; client_max_window_bits=', False),
    ('; client_max_window_bits=16', False), ('; other', False),
    ('; client_max_window_bits=010', False),
    ('; server_no_context_takeover=1', False),
    ('; client_no_context_takeover' * 2, False))]

UPGRADE = head('GET /ws', 'Connection: keep-alive, Upgrade',
               'Upgrade: WebSocket', 'Sec-WebSocket-Version: 13',
               'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==',
               'Sec-WebSocket-Protocol: other, ' + JSON)
WRONG_UPGRADES = [
    (b'GET', b'POST', 400), (b'keep-alive, Upgrade', b'keep-alive', 400),
    (b'ZQ==', b'', 400), (b', baton.v1.json', b'', 400), (b': 13', b': 8', 426),
    (b'Host', b'Content-Length: 1\r\nHost', 400)]


def heard(socket):
    """Returns the pongs, and then the welcome or the close code."""
    said, deadline = [], time.monotonic() + PATIENCE
    while True:
        got = socket.take_frame()
        if got is None:
            socket.more(deadline)
        elif got[1] == PONG:
            said.append(got[2])
        elif got[1:] == (CLOSE, NO_TEXT):
            return said + [NO_TEXT]
        elif got[1] == CLOSE:
            return said + [int.from_bytes(got[2][:2], 'big') or 1005]
        elif WELCOME in json.loads(got[2]):
            return said + [WELCOME]


def faults_of(relay, table, **headers):
    """Sends the frames of each short case twice: at once, and bytewise."""
    for what, frames, expected in table:
        bytewise = len(frames) < 200 and relay.tls is None
        for piece in (len(frames), 1) if bytewise else (len(frames),):
            socket = ws.Socket(relay.address, JSON, tls=relay.tls, **headers)
            for at in range(0, len(frames), piece):
                socket.send_raw(frames[at:at + piece])
            got = heard(socket)
            if got != expected:
                yield '%s: %r, not %r' % (what, got, expected)
            elif got[-1] not in (WELCOME, LARGE):
                # The server ends the connection first (RFC 6455, 7.1.1). A
                # frame that is too long could swallow this close.
                socket.send_raw(close(1000))
                equal(what + ': behind the close',
                      socket.buffer + rest_of(socket.sock), b'')
            socket.abort()


def check_frames(site):
    faults = [*faults_of(site.relay, FRAMES), *faults_of(
        site.relay, COMPRESSED, Sec_WebSocket_Extensions=OFFER)]
    assert not faults, '\n'.join(faults)


def frames(lab):
    site = Site(lab)
    check_frames(site)
    socket = ws.Socket(site.relay.address, JSON)
    socket.send_raw(HI * 3000 + close(1000))
    equal('endless pings', heard(socket)[-1], 1008)


def frames_with_tls(lab):
    check_frames(Site(lab, tls=True))


def handshakes(lab):
    relay = Site(lab).relay
    with relay.connect(UPGRADE + HI + close(1000)) as one:
        said, early = rest_of(one).split(b'\r\n\r\n')
    for line in (b'Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=',
                 b'Sec-WebSocket-Protocol: baton.v1.json'):
        assert line in said.split(b'\r\n'), said
    equal('frames behind the head', early, b'\x8a\2hi\x88\2\3\xe8')
    for old, new, status in WRONG_UPGRADES:
        got = relay.talk(UPGRADE.replace(old, new))
        equal(old, statuses(got), [status])
        equal('the version', got[0].headers.get('sec-websocket-version'),
              '13' if status == 426 else None)
    for offer, agreed in OFFERS:
        socket = ws.Socket(relay.address, Sec_WebSocket_Extensions=offer)
        equal(offer, socket.extensions is not None, agreed)
        socket.abort()


def inflating_takes_turns(lab):
    """One read can bring a hundred messages that inflate to the limit."""
    relay = Site(lab).gateway
    offer = {'Sec_WebSocket_Extensions': OFFER, 'protocol': JSON}

    def blown_up(text):
        return frame(TEXT, ws.deflated(text.encode().ljust(JSON_MAX)),
                     rsv=PACKED)
    stranger = ws.Socket(relay.address, **offer)
    stranger.send_raw(blown_up('') * 100)
    equal('a stranger', stranger.until_closed().code, NONSENSE)
    equal('inflated', relay.metric('inflated_total'), 1)
    device = relay.device(**offer)
    device.grant()
    device.socket.send_raw(b''.join(
        blown_up(text_of(id=at, update={'tab': 1})) for at in range(1, 41)))
    for at in range(1, 41):
        device.wait('answer %d' % at, lambda got, at=at: got.re == at)
    # Its last message counts, although the connection's end is there already.
    other = relay.device(device='phone')
    other.grant()
    device.socket.send_raw(blown_up(text_of(update={'tab': 1})) * 9 + blown_up(
        text_of(leave={'tab': 1, 'state': b'last'})))
    device.socket.sock.shutdown(1)
    equal('the state', other.grant('LEVEL_GROUP').state, b'last')


def check_client(lab, *command):
    """The client sends to its second tab, with and without compression."""
    data = random.Random(1).randbytes(1000) * 60
    plain, secure = Site(lab), Site(lab, tls=True)
    plans = [{
        'url': '%s://%s/ws' % (scheme, site.relay.address),
        'authority': site.authority, 'compress': compress,
        'hello': hello_of(str(compress), ('one', 'two')),
        'send': text_of(send={'tab': 1, 'target': 'TARGET_ALL', 'data': data}),
    } for scheme, site in (('ws', plain), ('wss', secure))
        for compress in (False, True)]
    # The environment has no proxy, which newer clients would use.
    made = subprocess.run(command, input=json.dumps(plans), text=True,
                          capture_output=True, timeout=60, check=False,
                          env={'PATH': os.environ['PATH']})
    equal(made.stderr, made.returncode, 0)
    equal('delivered and closed', [
        (one['data'] == data.hex(), one['code'])
        for one in json.loads(made.stdout)], [(True, 1000)] * 4)
    equal('inflated', plain.gateway.metric('inflated_total'), 2)
    assert plain.gateway.metric('deflate_saved_bytes_total') > len(data)


def npm_ws(lab):
    if not os.path.exists(os.path.join(HERE, '../bench/node_modules/ws')):
        raise Skip('no ws: ./dev test installs it')
    check_client(lab, 'node', os.path.join(HERE, 'websocket_client.mjs'))


def python_websockets(lab):
    if not os.path.exists('/usr/lib/python3/dist-packages/websockets'):
        raise Skip('no python3-websockets: ./dev test installs it')
    check_client(lab, '/usr/bin/python3',
                 os.path.join(HERE, 'websocket_client.py'))


if __name__ == '__main__':
    run([frames, frames_with_tls, handshakes, inflating_takes_turns, npm_ws,
         python_websockets])
