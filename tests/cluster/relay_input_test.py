"""Invalid input for a relay: frames with wrong types, lengths, states and
order, and 10,000 frames with random changes. The relay answers or closes
with a code, and a leader beside it isn't disturbed."""
import json
import os
import random
import struct
import threading

import wire
import ws
from gateway import SECRET, Gateway
from lab import equal, run, until

MUTATED = 10000
MALFORMED = 'expected one TabFrame of relay.proto'


class Bystander:
    """Leads a separate group while others send invalid frames. It reads in
    a thread to keep answering pings."""

    def __init__(self, relay):
        self.device = relay.device(user='bystander')
        self.epoch = self.device.grant('LEVEL_GROUP').epoch
        self.device.knows('itself', lambda: self.device.leader)
        self.device.heard.clear()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        try:
            while True:
                self.device.next(3600.0)
        except ws.Closed:
            pass

    def undisturbed(self):
        """It can still send as the leader, and got only the usual messages."""
        number = self.device.send(want_answer=True, send={
            'tab': 1, 'target': 'TARGET_ALL', 'data': b'I lead',
            'level': 'LEVEL_GROUP', 'epoch': self.epoch})
        said, = until('an answer', lambda: [
            got for got in list(self.device.heard) if got.re == number])
        equal('as the leader', said.status, 'OK')
        for got in list(self.device.heard):
            assert got.revoke is None and got.go_away is None, got
            assert got.state is None or got.state.session, got


def scene(lab, **more):
    relay = Gateway(lab, lab.cluster(size=1), messages_per_second=1000000,
                    user_messages_per_second=1000000,
                    user_connections_max=100000, **more).start()
    return relay, Bystander(relay)


def closes(relay, payload, opcode=ws.BINARY, **options):
    """Returns the close code and reason after a single frame."""
    socket = ws.Socket(relay.address, **options)
    socket.send(payload, opcode)
    return socket.until_closed()


# --- WebSocket ---------------------------------------------------------------

def wrong_frames(lab):
    """Frames that RFC 6455 forbids. The relay closes each connection."""
    relay, bystander = scene(lab)
    head = [ws.frame(ws.BINARY, b'ab', fin=False)]
    cases = {
        'not masked': [b'\x82\x01x'], 'reserved bits': [
            ws.frame(ws.BINARY, b'x', rsv=4)],
        'no such opcode': [ws.frame(3, b'x')],
        'no such control': [ws.frame(11, b'x')],
        'a control in pieces': [ws.frame(ws.PING, b'x', fin=False)],
        'a long ping': [ws.frame(ws.PING, b'x' * 126)],
        'no first fragment': [ws.frame(ws.CONTINUATION, b'x')],
        'a new one within': head + [ws.frame(ws.BINARY, b'cd')],
        'a text within': head + [ws.frame(ws.TEXT, b'cd')],
        'endless': [b'\x82\xff' + b'\x7f' + b'\xff' * 7 + bytes(4)
                    + b'x' * 70000],
        'negative': [b'\x82\xff' + b'\xff' * 8 + bytes(4) + b'x' * 70000],
        'one byte of a close code': [ws.frame(ws.CLOSE, b'x')],
        'not UTF-8': [ws.frame(ws.TEXT, b'\xff\xfe')],
    }
    for what, frames in cases.items():
        socket = ws.Socket(relay.address)
        try:
            for one in frames:
                socket.send_raw(one)
            closed = socket.until_closed(30.0)
        except ws.Closed as error:
            closed = error
        except wire.Late as error:
            raise AssertionError('%s: it stays open' % what) from error
        assert closed.code >= 1002, (what, closed)
    until('all are gone', lambda: relay.metric('connections') == 1)
    bystander.undisturbed()


def pieces_make_a_message(lab):
    """A message in three fragments, each in several writes, with a ping
    between them."""
    relay = Gateway(lab, lab.cluster(size=1)).start()
    device = relay.device(hello=False)
    hello = wire.encode('TabFrame', {'hello': {
        'version': 1, 'token': ws.token(SECRET), 'device': 'd',
        'tabs': [device.open_of(1, 'x' * 100)]}})
    third = len(hello) // 3
    parts = [ws.frame(ws.BINARY, hello[:third], fin=False),
             ws.frame(ws.PING, b'there?'),
             ws.frame(ws.CONTINUATION, hello[third:2 * third], fin=False),
             ws.frame(ws.CONTINUATION, hello[2 * third:])]
    for part in parts:
        for at in range(0, len(part), 50):
            device.socket.send_raw(part[at:at + 50])
    device.wait('welcome', lambda got: got.welcome is not None)
    device.wait('a session', lambda got: got.state is not None
                and got.state.session)


# --- types -------------------------------------------------------------------

PAYLOADS = {wire.VARINT: b'\x01', wire.FIXED64: bytes(8),
            wire.BYTES: b'\x02\x08\x01', wire.FIXED32: bytes(4)}


def wrong_types(message, path=()):
    """Yields (field name, bytes of `message`) for each field at any depth,
    encoded as each wrong type."""
    for name, (number, type_name, repeated) in wire.MESSAGES[message].items():
        inner = type_name in wire.MESSAGES
        right = wire.BYTES if inner else wire.SCALARS.get(type_name,
                                                          wire.VARINT)
        for wire_type, payload in PAYLOADS.items():
            packed = repeated and wire_type == wire.BYTES
            if wire_type != right and not packed:
                yield ('.'.join(path + (name, str(wire_type))),
                       wire.varint(number << 3 | wire_type) + payload)
        # A room's frame can't be for a room.
        if inner and not (name == 'room' and name in path):
            for where, body in wrong_types(type_name, path + (name,)):
                yield where, (wire.varint(number << 3 | wire.BYTES)
                              + wire.varint(len(body)) + body)


def every_field_has_its_type(lab):
    relay, bystander = scene(lab)
    cases = list(wrong_types('TabFrame'))
    assert len(cases) > 200, len(cases)
    for where, payload in cases:
        closed = closes(relay, payload)
        equal(where, (closed.code, closed.reason), (4202, MALFORMED))
    bystander.undisturbed()


def json_is_checked(lab):
    relay, bystander = scene(lab)
    for text, word in (
            ('{', 'line 1'), ('[]', 'object'), ('{"x":1}', 'x'),
            ('{"id":-1}', 'id'), ('{"id":4294967296}', 'id'),
            ('{"id":1.5}', 'id'), ('{"echo":{"tabs":[1,"a"]}}', 'tabs'),
            ('{"correlation_id":"0g"}', 'correlation_id'),
            ('{"send":{"target":"TARGET_MOON"}}', 'target'),
            ('{"echo":{},"claim":{}}', 'claim'),
            ('{"open":{"session":"18446744073709551616"}}', 'session'),
            ('{"echo":{"seq":1,"seq":2}}', 'seq')):
        closed = closes(relay, text.encode(), ws.TEXT, protocol='baton.v1.json')
        equal(text, closed.code, 4202)
        assert word in closed.reason, (text, closed.reason)
    equal('binary', closes(relay, b'{}', protocol='baton.v1.json').code, 4202)
    equal('text', closes(relay, b'{}', ws.TEXT).code, 4202)
    bystander.undisturbed()


# --- lengths, order, states --------------------------------------------------

def long_and_odd(lab):
    """Fields that are a byte too long or have an unknown value. The relay
    refuses the request and keeps the connection."""
    relay, bystander = scene(lab)
    device = relay.device(user='odd', tabs=('one', 'two'))
    epoch = device.grant('LEVEL_GROUP').epoch
    tab = {'tab': 3, 'name': 'three', 'secret': bytes(16)}
    send = {'tab': 1, 'target': 'TARGET_ALL'}
    cases = (
        ('open', dict(tab, tab=0), 'INVALID'),
        ('open', dict(tab, tab=1), 'INVALID'),
        ('open', dict(tab, name=''), 'INVALID'),
        ('open', dict(tab, name='x' * 129), 'INVALID'),
        ('open', dict(tab, name='a/b'), 'INVALID'),
        ('open', dict(tab, name='a\nb'), 'INVALID'),
        ('open', dict(tab, secret=bytes(15)), 'INVALID'),
        ('open', dict(tab, secret=bytes(17)), 'INVALID'),
        ('open', dict(tab, name='one'), 'CONFLICT'),
        ('open', dict(tab, capabilities=[{'key': 99, 'value': 1}]), 'INVALID'),
        ('open', dict(tab, tab=1, name='one', secret=device.secret,
                      capabilities=[{'key': 'KIND', 'value': 6}]), 'INVALID'),
        ('update', {'tab': 1, 'set_activity': True, 'activity': 'x' * 1025},
         'INVALID'),
        ('update', {'tab': 1, 'capabilities': [{'key': 'BATTERY',
                                                'value': 101}]}, 'INVALID'),
        ('update', {'tab': 1, 'capabilities': [{'key': 0, 'value': 1}]},
         'INVALID'),
        ('send', dict(send, data=b'x' * 65537), 'INVALID'),
        ('send', dict(send, target=0), 'INVALID'),
        ('send', dict(send, target=7), 'INVALID'),
        ('send', dict(send, target=6), 'UNSUPPORTED'),
        ('send', dict(send, epoch=5), 'INVALID'),
        ('send', dict(send, epoch=5, level=3), 'INVALID'),
        ('claim', {'tab': 1, 'key': '', 'ttl_ms': 5}, 'INVALID'),
        ('claim', {'tab': 1, 'key': 'k' * 257, 'ttl_ms': 5}, 'INVALID'),
        ('claim', {'tab': 1, 'key': 'k', 'ttl_ms': 0}, 'INVALID'),
        ('claim', {'tab': 1, 'key': 'k', 'ttl_ms': 600001}, 'INVALID'),
        ('resign', {'tab': 1, 'level': 0, 'epoch': 1}, 'INVALID'),
        ('resign', {'tab': 1, 'level': 3, 'epoch': 1}, 'INVALID'),
        ('yielded', {'tab': 1, 'level': 9, 'epoch': 1}, 'INVALID'),
        ('ready', {'tab': 1, 'level': 9, 'offer': 1}, 'INVALID'),
    )
    for op, fields, status in cases:
        said = device.answer(**{op: fields})
        equal('%s %r' % (op, fields), said.status, status)
        assert said.message, (op, fields)
    equal('it still leads', device.answer(send=dict(
        send, level='LEVEL_GROUP', epoch=epoch)).status, 'OK')
    equal('128 bytes', device.answer(open=dict(tab, name='x' * 128)).status,
          'OK')
    equal('64 KiB', device.answer(send=dict(send, data=b'x' * 65536)).status,
          'OK')
    bystander.undisturbed()


def hellos(lab):
    """Invalid hellos end the connection. The reason names the mistake."""
    relay, bystander = scene(lab)
    good = {'version': 1, 'token': ws.token(SECRET, user='odd'), 'device': 'd'}
    for fields, code in (
            (dict(good, version=0), 4203), (dict(good, version=2), 4203),
            (dict(good, device=''), 4202), (dict(good, device='a/b'), 4202),
            (dict(good, device='x' * 129), 4202), (dict(good, token=''), 4101),
            (dict(good, token='x' * 20000), 4101)):
        closed = closes(relay, wire.encode('TabFrame', {'hello': fields}))
        equal('%.80r' % fields, closed.code, code)
        assert closed.reason, fields
    bystander.undisturbed()


def examples(as_json=False):
    """Returns a valid frame of each type, the hello first."""
    secret = bytes(16)
    tab = {'tab': 1, 'name': 'one', 'secret': secret, 'capabilities': [
        {'key': 'BATTERY', 'value': 50}], 'idle_group': True,
        'features': ['print']}
    ops = {
        'hello': {'version': 1, 'token': ws.token(SECRET, user='mutant'),
                  'device': 'd', 'tabs': [tab], 'stream': 7, 'revision': 9,
                  'kept': {'stream': 7, 'revision': 9}},
        'echo': {'seq': 1, 'tabs': [1, 2]}, 'open': tab,
        'update': {'tab': 1, 'capabilities': [{'key': 'VISIBLE', 'value': 1}],
                   'set_activity': True, 'activity': 'typing'},
        'leave': {'tab': 1, 'frozen': True, 'state': b'abc'},
        'ready': {'tab': 1, 'level': 'LEVEL_DEVICE', 'offer': 5,
                  'accept': True},
        'yielded': {'tab': 1, 'level': 'LEVEL_GROUP', 'epoch': 5,
                    'state': b'abc'},
        'resign': {'tab': 1, 'level': 'LEVEL_GROUP', 'epoch': 5,
                   'to_device': 'x', 'reason': 'battery'},
        'send': {'tab': 1, 'target': 'TARGET_ALL', 'data': b'hello',
                 'level': 'LEVEL_DEVICE', 'epoch': 3, 'keep': True,
                 'kind': 'chat', 'had': ['two']},
        'claim': {'tab': 1, 'key': 'k', 'ttl_ms': 1000},
        'subscribe': {'stream': 7, 'revision': 9},
        'put': {'tab': 1, 'key': 'prefs/theme', 'value': b'1', 'id': 4,
                'based_on': 3, 'conditional': True, 'ttl_ms': 1000},
        'history': {'key': 'prefs/theme'},
        'room': {'number': 1, 'join': 'board-7', 'frame': {'hello': {
            'version': 1, 'user': '*', 'tabs': [tab]}}},
        'proof': {'key': bytes(65), 'signature': bytes(64)},
        'mark': {},
        'token': {'token': ws.token(SECRET, user='mutant')},
    }
    assert set(ops) | {'id', 'correlation_id'} == set(wire.MESSAGES['TabFrame'])
    frames = [{'id': 1, 'correlation_id': bytes(16), name: fields}
              for name, fields in ops.items()]
    if as_json:
        return [json.dumps(one, default=bytes.hex).encode() for one in frames]
    return [wire.encode('TabFrame', one) for one in frames]


def wrong_order(lab):
    """Each type of frame before the hello; after it for unknown tabs; and
    answers to nothing."""
    relay, bystander = scene(lab)
    for frame in examples()[1:]:
        closed = closes(relay, frame)
        said = wire.decode('TabFrame', frame)
        equal('before the hello', (closed.code, closed.reason),
              (4101, 'the proof answers no challenge') if said.proof
              else (4202, "a mark that the relay didn't send") if said.mark
              else (4202, closed.reason) if said.token
              else (4202, 'expected a hello first'))
    device = relay.device(user='mutant', device='d')
    epoch = device.grant('LEVEL_GROUP').epoch
    level = {'tab': 1, 'level': 'LEVEL_GROUP'}
    for name, fields, status in (
            ('update', {'tab': 9}, 'NOT_FOUND'),
            ('leave', {'tab': 9}, 'NOT_FOUND'),
            ('ready', dict(level, tab=9), 'NOT_FOUND'),
            ('yielded', dict(level, tab=9), 'NOT_FOUND'),
            ('resign', dict(level, tab=9), 'NOT_FOUND'),
            ('send', {'tab': 9, 'target': 'TARGET_ALL'}, 'NOT_FOUND'),
            ('ready', dict(level, offer=5, accept=True), 'CONFLICT'),
            ('ready', dict(level, offer=0, accept=True), 'CONFLICT'),
            ('yielded', dict(level, epoch=epoch), 'CONFLICT'),
            ('yielded', dict(level, epoch=epoch - 1), 'STALE_EPOCH'),
            ('resign', dict(level, epoch=epoch + 1), 'STALE_EPOCH'),
            ('resign', dict(level, epoch=0), 'STALE_EPOCH'),
            ('resign', dict(level, epoch=epoch, to_device='nowhere'),
             'NOT_FOUND'),
            ('send', dict(level, target='TARGET_ALL', epoch=epoch + 1),
             'STALE_EPOCH')):
        said = device.answer(**{name: fields})
        equal('%s %r' % (name, fields), said.status, status)
        assert said.message, (name, said)
    equal('it still leads', device.answer(send=dict(
        level, target='TARGET_ALL', epoch=epoch)).status, 'OK')
    bystander.undisturbed()


def wrong_after_the_hello(lab):
    """Frames that end a connection even after its hello."""
    relay, bystander = scene(lab)
    for what, frame, code in (
            ('a second hello', examples()[0], 4202),
            ('nothing in it', b'', 4202),
            ('an unknown operation', b'\xfa\x01\x00', 4202),
            ('an echo from the future',
             wire.encode('TabFrame', {'echo': {'seq': 99}}), 4202),
            ('an echo of nothing',
             wire.encode('TabFrame', {'echo': {'seq': 0}}), 4202)):
        device = relay.device(user='mutant', device='d')
        device.wait('welcome', lambda got: got.welcome is not None)
        device.socket.send(frame)
        equal(what, device.socket.until_closed().code, code)
    bystander.undisturbed()


# --- at random ---------------------------------------------------------------

def mutated(dice, good):
    while True:
        bad = mutate(dice, good)
        if bad != good:
            return bad


def mutate(dice, data):
    data = bytearray(data)
    for _ in range(dice.choice((1, 1, 2, 5))):
        at = dice.randrange(len(data)) if data else 0
        what = dice.randrange(6)
        if what == 0 and data:
            data[at] ^= 1 << dice.randrange(8)
        elif what == 1 and data:
            data[at] = dice.choice((0, 0x7f, 0x80, 0xff))
        elif what == 2:
            data[at:at + dice.randrange(1, 9)] = b''
        elif what == 3:
            data[at:at] = bytes(dice.randrange(256)
                                for _ in range(dice.randrange(1, 9)))
        elif what == 4:
            data[at:at] = data[at:at + dice.randrange(1, 99)]
        else:
            data = data[:at]
    return bytes(data)


def send_until_closed(socket, frames):
    """Returns the code with which the relay closes. A final frame of the
    other opcode, which isn't counted, forces that."""
    try:
        for opcode, payload in frames:
            socket.send(payload, opcode)
        socket.send(b'', ws.TEXT + ws.BINARY - frames[0][0])
    except ws.Closed:
        pass
    return socket.until_closed(30.0).code


def mutated_frames(lab):
    """Set BATON_SEED=N to repeat a run."""
    seed = int(os.environ.get('BATON_SEED') or
               struct.unpack('>I', os.urandom(4))[0])
    print('    BATON_SEED=%d' % seed)
    dice = random.Random(seed)
    relay, bystander = scene(lab)
    kinds = [(ws.BINARY, 'baton.v1', examples())] * 3 + [
        (ws.TEXT, 'baton.v1.json', examples(as_json=True))]
    codes = {}
    good_n = 0

    def mutants():
        """Returns how many mutants the relay has read, because it stops
        reading after one that closes the connection. The bystander heard
        one message for each of its own frames."""
        return int(relay.metric('frames_in_total') +
                   relay.metric('malformed_total') - good_n -
                   len(bystander.device.heard))
    while mutants() < MUTATED:
        for _ in range(200):
            opcode, protocol, good = dice.choice(kinds)
            socket = ws.Socket(relay.address, protocol=protocol)
            frames = [(opcode, good[0])] if dice.random() < 0.8 else []
            good_n += len(frames)
            frames += [(opcode, mutated(dice, dice.choice(good)))
                       for _ in range(dice.randrange(1, 12))]
            code = send_until_closed(socket, frames)
            codes[code] = codes.get(code, 0) + 1
        bystander.undisturbed()
    assert relay.process.running()
    assert set(codes) <= set(wire.ENUMS['CloseCode'].values()) \
        and codes.get(4202, 0) > 0, codes
    print('    %d mutants; closed by code: %r' % (mutants(), codes))


if __name__ == '__main__':
    run([wrong_frames, pieces_make_a_message, every_field_has_its_type,
         json_is_checked, long_and_odd, hellos, wrong_order,
         wrong_after_the_hello, mutated_frames])
