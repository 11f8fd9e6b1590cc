"""A WebSocket client (RFC 6455) that can also send invalid frames, and a
device that speaks baton.v1 over it."""
import base64
import collections
import contextlib
import hashlib
import hmac
import json
import os
import socket
import ssl
import struct
import threading
import time
import weakref
import zlib

import wire

CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10
# permessage-deflate (RFC 7692): its bit, and the end that messages leave out
PACKED, TAIL = 4, b'\0\0\xff\xff'
GUID = b'258EAFA5-E914-47DA-95CA-C5AB0DC85B11'
# Beyond this, a device that the test doesn't read is a slow consumer.
READ_AHEAD_BYTES = 1 << 16
PING_CHECK_S = 0.1
TOKEN_INTERVAL_S = 2  # TOKEN_SECONDS in relay/edge/


class Refused(Exception):
    """The upgrade was refused."""

    def __init__(self, status, text):
        super().__init__('%d %s' % (status, text))
        self.status = status
        self.text = text


class Closed(Exception):
    """Has the code of the close frame, or 1006 without one."""

    def __init__(self, code, reason=''):
        super().__init__('%d %s' % (code, reason))
        self.code = code
        self.reason = reason


def masked(data, mask):
    n = len(data)
    key = int.from_bytes((mask * (n // 4 + 1))[:n], 'big')
    return (int.from_bytes(data, 'big') ^ key).to_bytes(n, 'big')


def frame(opcode, payload, fin=True, rsv=0):
    """Returns a masked frame, as clients send it."""
    mask = os.urandom(4)
    n = len(payload)
    head = bytes([(0x80 if fin else 0) | rsv << 4 | opcode])
    if n < 126:
        head += bytes([0x80 | n])
    elif n < 65536:
        head += struct.pack('>BH', 0x80 | 126, n)
    else:
        head += struct.pack('>BQ', 0x80 | 127, n)
    return head + mask + masked(payload, mask)


def deflated(payload, level=6):
    packer = zlib.compressobj(level, wbits=-15)
    return (packer.compress(payload)
            + packer.flush(zlib.Z_SYNC_FLUSH))[:-len(TAIL)]


class Socket:
    """A connection. With `protocol` None, it requests no subprotocol."""

    def __init__(self, address, protocol='baton.v1', path='/ws', patience=10.0,
                 tls=None, **headers):
        host, port = address.rsplit(':', 1)
        self.sock = socket.create_connection((host, int(port)), patience)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls is not None:
            self.sock = tls.wrap_socket(self.sock, server_hostname=host)
        self.buffer = b''
        self.ahead = collections.deque()  # frames that peek() has seen
        self.reading, self.writing = threading.RLock(), threading.RLock()
        key = base64.b64encode(os.urandom(16))
        asked = {'Host': address, 'Upgrade': 'websocket',
                 'Connection': 'Upgrade', 'Sec-WebSocket-Version': '13',
                 'Sec-WebSocket-Key': key.decode()}
        if protocol is not None:
            asked['Sec-WebSocket-Protocol'] = protocol
        asked.update({name.replace('_', '-'): value
                      for name, value in headers.items()})
        self.sock.sendall(('GET %s HTTP/1.1\r\n' % path + ''.join(
            '%s: %s\r\n' % item for item in asked.items()) + '\r\n').encode())
        status, said = self.read_head(patience)
        if status != 101:
            text = self.buffer.decode('utf-8', 'replace')
            self.abort()
            raise Refused(status, text)
        accept = base64.b64encode(hashlib.sha1(key + GUID).digest()).decode()
        assert said['sec-websocket-accept'] == accept, said
        self.protocol = said.get('sec-websocket-protocol')
        self.extensions = said.get('sec-websocket-extensions')
        self.inflated = 0

    def more(self, deadline):
        left = deadline - time.monotonic()
        if left <= 0:
            raise wire.Late('nothing came in time')
        self.sock.settimeout(left)
        try:
            data = self.sock.recv(1 << 16)
        except (socket.timeout, ssl.SSLWantReadError) as error:
            raise wire.Late('nothing came in time') from error
        except OSError as error:
            raise Closed(1006, str(error)) from error
        if not data:
            raise Closed(1006, 'end of stream')
        self.buffer += data

    def read_head(self, patience):
        deadline = time.monotonic() + patience
        while b'\r\n\r\n' not in self.buffer:
            self.more(deadline)
        head, self.buffer = self.buffer.split(b'\r\n\r\n', 1)
        lines = head.decode('latin-1').split('\r\n')
        return int(lines[0].split()[1]), {
            name.lower(): value.strip() for name, value in
            (line.split(':', 1) for line in lines[1:])}

    def send(self, payload, opcode=BINARY, **more):
        """Compresses whole messages if the relay has agreed to that."""
        if self.extensions and opcode in (TEXT, BINARY) and not more:
            payload, more = deflated(payload), {'rsv': PACKED}
        self.send_raw(frame(opcode, payload, **more))

    def send_raw(self, data):
        try:
            with self.writing:
                self.sock.sendall(data)
        except OSError as error:
            raise Closed(1006, str(error)) from error

    def take_frame(self):
        """Takes (fin, opcode, payload) from the buffer. Returns None if the
        frame is incomplete."""
        data = self.buffer
        if len(data) < 2:
            return None
        n, at = data[1] & 0x7f, 2
        assert data[1] < 0x80, 'a server does not mask'
        if n == 126:
            n, at = struct.unpack_from('>H', data.ljust(4, b'\0'), 2)[0], 4
        elif n == 127:
            n, at = struct.unpack_from('>Q', data.ljust(10, b'\0'), 2)[0], 10
        if len(data) < at + n:
            return None
        self.buffer = data[at + n:]
        payload = data[at:at + n]
        if data[0] >> 4 & PACKED:
            assert self.extensions, 'compressed without an agreement'
            payload = zlib.decompressobj(-15).decompress(payload + TAIL)
            self.inflated += 1
        return data[0] >= 0x80, data[0] & 0x0f, payload

    def peek(self) -> list[tuple[int, bytes]]:
        """Returns (opcode, payload) of newly arrived frames, and keeps them for
        receive(). Never blocks. The caller holds both locks."""
        if sum(len(one[2]) for one in self.ahead) >= READ_AHEAD_BYTES:
            return []
        timeout = self.sock.gettimeout()
        self.sock.setblocking(False)
        with contextlib.suppress(OSError):
            limit = len(self.buffer) + READ_AHEAD_BYTES
            while len(self.buffer) < limit and (data := self.sock.recv(16384)):
                self.buffer += data
        self.sock.settimeout(timeout)
        frames = list(iter(self.take_frame, None))
        self.ahead.extend(frames)
        return [(opcode, payload) for fin, opcode, payload in frames if fin]

    def receive(self, patience=10.0):
        """Returns (opcode, payload) of the next message. Answers pings."""
        deadline = time.monotonic() + patience
        first, so_far = None, b''
        while True:
            with self.reading:
                got = self.ahead.popleft() if self.ahead else self.take_frame()
                if got is None:
                    self.more(deadline)
                    continue
            fin, opcode, payload = got
            if opcode == PING:
                self.send(payload, PONG)
            elif opcode == CLOSE:
                code = struct.unpack_from('>H', payload)[0] \
                    if len(payload) >= 2 else 1005
                try:
                    self.send(payload, CLOSE)
                except Closed:
                    pass
                self.abort()
                raise Closed(code, payload[2:].decode())
            elif opcode != PONG:
                first = opcode if first is None else first
                so_far += payload
                if fin:
                    return first, so_far

    def until_closed(self, patience=10.0):
        """Returns the Closed exception, and drops all messages before it."""
        deadline = time.monotonic() + patience
        while True:
            try:
                self.receive(deadline - time.monotonic())
            except Closed as closed:
                return closed

    def close(self, code=1000):
        self.send(struct.pack('>H', code), CLOSE)
        self.abort()

    def abort(self):
        with self.writing:
            self.sock.close()


def b64(data):
    return base64.urlsafe_b64encode(data).rstrip(b'=').decode()


def signed(secret, text):
    """Signs a header with claims by HS256."""
    return text + '.' + b64(hmac.new(secret, text.encode(),
                                     hashlib.sha256).digest())


def token(secret, user='alice', ns='acme', ttl=3600, **claims):
    """Returns a token as a login service issues it, signed by HS256. No two are
    equal, so no test can depend on signing twice within a second."""
    said = dict({'sub': user, 'ns': ns, 'exp': int(time.time()) + ttl,
                 'jti': os.urandom(4).hex()}, **claims)
    text = '%s.%s' % (b64(b'{"alg":"HS256","typ":"JWT"}'),
                      b64(json.dumps(said).encode()))
    return signed(secret, text)


# Fields of a DeviceView, by the bits of its mask.
FIELDS = {1: ['presence'], 2: ['tab', 'session', 'epoch'], 4: ['tabs'],
          8: ['activity'], 16: ['capabilities', 'features']}


class PingResponder(threading.Thread):
    """Answers the pings of all devices that the test isn't reading, because a
    relay ends a leading tab after about 3 s of silence."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        # By secret: a device that reconnects abandons its old connection.
        self.devices = weakref.WeakValueDictionary()
        self.lock = threading.Lock()

    def add(self, device: 'Device') -> None:
        with self.lock:
            self.devices[device.secret] = device
            if self.ident is None:
                self.start()

    def run(self) -> None:
        while True:
            time.sleep(PING_CHECK_S)
            self.answer_all()

    def answer_all(self) -> None:
        with self.lock:
            devices = list(self.devices.values())
        for device in devices:
            # The test sees a closed connection at its next read.
            with contextlib.suppress(Closed, OSError):
                device.echo_ahead()


RESPONDER = PingResponder()


class Device:
    """A device with its tabs. It answers pings unless `echoing` is off: on a
    WebSocket at any time, on an HTTP link while the test reads it. All other
    frames take effect only when the test reads them. `heard` has all
    received frames, `frames` those that no wait() has taken yet. `seen`:
    the last View of an earlier connection. `more`: further fields of the
    hello. `way`: the class of its socket."""

    def __init__(self, address, token_text, device='laptop', tabs=('one',),
                 sessions=None, secret=None, hello=True, seen=None, more=None,
                 way=Socket, **options):
        self.socket = way(address, **options)
        self.json = self.socket.protocol == 'baton.v1.json'
        self.begin(sessions, secret)
        if hello:
            self.send(hello={
                'version': 1, 'token': token_text, 'device': device,
                'stream': seen.stream if seen else 0,
                'revision': seen.revision if seen else 0,
                'tabs': [self.open_of(number, name) for number, name
                         in enumerate(tabs, 1)], **(more or {})})
        if isinstance(self.socket, Socket):
            RESPONDER.add(self)

    def begin(self, sessions, secret):
        self.secret = secret or os.urandom(16)
        self.frames = []
        self.echoing = True
        self.echoed = set()
        self.opened_tabs = set()  # by frames that the test hasn't read yet
        self.welcomed_at = None
        self.next_id = 1
        self.sessions = dict(sessions or {})
        self.group = {}
        self.leader = None
        self.roles = {}
        self.heard = []

    def open_of(self, tab, name):
        return {'tab': tab, 'name': name, 'secret': self.secret,
                'session': self.sessions.get(tab, 0)}

    def send(self, want_answer=False, **op):
        """Sends a TabFrame. Returns its id if an answer is wanted."""
        fields = dict(op)
        if want_answer:
            fields['id'] = self.next_id
            self.next_id += 1
        self.write(fields)
        return fields.get('id')

    def write(self, fields):
        if self.json:
            self.socket.send(json.dumps(wire.to_json('TabFrame', fields))
                             .encode(), TEXT)
        else:
            self.socket.send(wire.encode('TabFrame', fields))

    def next(self, patience=10.0):
        """Returns the next RelayFrame. Pings are answered and returned,
        too."""
        with self.socket.reading:
            return self.take(self.decode(*self.socket.receive(patience)))

    def decode(self, opcode, payload, skip=None):
        assert opcode == (TEXT if self.json else BINARY), opcode
        return (wire.from_json('RelayFrame', json.loads(payload))
                if self.json else wire.decode('RelayFrame', payload, skip))

    def echo_ahead(self) -> None:
        """Answers unread pings, unless another thread is using the socket."""
        with contextlib.ExitStack() as held:
            for lock in (self.socket.reading, self.socket.writing):
                if not (self.echoing and lock.acquire(blocking=False)):
                    return
                held.callback(lock.release)
            for opcode, payload in self.socket.peek():
                if opcode in (TEXT, BINARY):
                    self.echo(self.decode(opcode, payload, skip='View'))

    def echo(self, got) -> None:
        """Answers a ping once, although it may see each frame twice."""
        if got.state is not None and got.state.session:
            self.opened_tabs.add(got.state.tab)
        if (got.ping is not None and self.echoing
                and got.ping.seq not in self.echoed):
            self.echoed.add(got.ping.seq)
            self.send(echo={'seq': got.ping.seq, 'tabs': sorted(
                self.opened_tabs.union(self.sessions)) or [1]})

    def take(self, got):
        if got.welcome is not None:
            self.welcomed_at = time.monotonic()
        if got.state is not None and got.state.session:
            self.sessions[got.state.tab] = got.state.session
        if got.view is not None:
            self.look(got.view)
        self.heard.append(got)
        self.echo(got)
        self.opened_tabs.difference_update(self.sessions)
        if got.mark is not None:
            self.send(mark={})
        self.frames.append(got)
        return got

    def look(self, view):
        """Updates the known state of the group by the rules of relay.proto."""
        if view.whole:
            self.group, self.leader = {}, None
        for one in view.devices:
            known = self.group.setdefault(one.device, {})
            for bit, names in FIELDS.items():
                if one.mask & bit:
                    known.update({name: getattr(one, name) for name in names})
            if one.presence == 'PRESENCE_OFFLINE':
                del self.group[one.device]
        self.leader = view.leader or self.leader
        if view.whole or view.roles_whole:
            self.roles = {}
        for role in view.roles:
            key = (role.device, role.name) if role.per_device else role.name
            self.roles[key] = (role.device, role.tab, role.epoch)
            if not role.epoch:
                del self.roles[key]

    def knows(self, what, test, patience=15.0):
        """Receives frames until `test` holds for the known state."""
        deadline = time.monotonic() + patience
        while not test():
            left = deadline - time.monotonic()
            try:
                self.next(max(left, 0))
            except wire.Late as error:
                raise AssertionError('%s: not within %.1f s; known: %r, %r' % (
                    what, patience, self.group, self.leader)) from error

    def wait(self, what, test, patience=15.0):
        """Returns the first frame, old or new, for which `test` holds.
        Drops the frames before it."""
        deadline = time.monotonic() + patience
        while True:
            while self.frames:
                got = self.frames.pop(0)
                if test(got):
                    return got
            left = deadline - time.monotonic()
            if left <= 0:
                raise AssertionError('%s: not within %.1f s' % (what, patience))
            try:
                self.next(left)
            except wire.Late as error:
                raise AssertionError('%s: not within %.1f s' % (
                    what, patience)) from error

    def answer(self, patience=15.0, **op):
        """Sends a request and returns the answer. Until its first view, a
        relay refuses the messages of a tab without a session. This repeats
        such a message."""
        def ask():
            number = self.send(want_answer=True, **op)
            return self.wait('an answer', lambda got: got.re == number,
                             patience)
        got = ask()
        if got.status == 'UNAVAILABLE' and 'know the group yet' in got.message:
            self.knows('a view', lambda: any(
                one.view is not None for one in self.heard), patience)
            got = ask()
        return got

    def grant(self, level='LEVEL_DEVICE', patience=15.0):
        return self.wait('a grant of %s' % level, lambda got:
                         got.grant is not None and got.grant.level == level,
                         patience).grant

    def obey_token_limit(self) -> None:
        """Call this before renewing the token. The protocol leaves the pacing
        to the client: a relay closes a connection that renews too soon."""
        self.knows('a welcome', lambda: self.welcomed_at)
        allowed_at = self.welcomed_at + TOKEN_INTERVAL_S
        time.sleep(max(0, allowed_at - time.monotonic()))

    def stay(self):
        """Receives all pending frames."""
        try:
            while True:
                self.next(0.01)
        except wire.Late:
            pass

    def close(self):
        self.socket.abort()
