"""A client of a relay's HTTP links, which ws.Device can use as its socket."""
import http.client
import struct
import threading
import time

import wire
import ws
from lab import PATIENCE

CLOSE_BIT = 1 << 31


def begin(address, step, body=b'', patience=PATIENCE, **headers):
    """Sends a request, and returns its connection."""
    connection = http.client.HTTPConnection(address, timeout=patience)
    connection.request('POST', '/ws?link=any&step=' + step, body,
                       {'Connection': 'close', **headers})
    return connection


def post(*request, **headers):
    """Returns the answer, with its body still unread."""
    return begin(*request, **headers).getresponse()


def records(*frames):
    return b''.join(struct.pack('>I', len(one)) + one for one in frames)


def take(answer):
    """Returns the answer's next record, or None at its end. Raises the
    close."""
    head = answer.read(4)
    if not head:
        return None
    n, = struct.unpack('>I', head)
    data = answer.read(n % CLOSE_BIT)
    if n >= CLOSE_BIT:
        raise ws.Closed(struct.unpack_from('>H', data)[0], data[2:].decode())
    return data


class Link:
    """Polls only within receive(), so a test decides when it reads."""
    protocol = 'baton.v1'

    def __init__(self, address, **headers):
        self.address = address
        self.headers = headers
        with post(address, 'open', **headers) as answer:
            if answer.status != 200:
                raise ws.Refused(answer.status, answer.read().decode())
            key = take(answer)
        self.id, self.secret = key[:16].decode(), key[16:]
        self.written = self.read = 0
        self.arrived = []
        self.reading, self.writing = threading.RLock(), threading.RLock()

    def ask(self, step, place, body=b'', patience=PATIENCE):
        return post(self.address, '%s.%s.%d' % (step, self.id, place),
                    self.secret + body, patience, **self.headers)

    def status(self, step, place, body=b''):
        with self.ask(step, place, body) as answer:
            return answer.status

    def send(self, *frames, step='write'):
        status = self.status(step, self.written, records(*frames))
        assert status == 200, status
        self.written += len(frames)

    def poll(self, patience):
        try:
            with self.ask('poll', self.read, patience=patience) as answer:
                assert answer.status == 200, answer.status
                while (record := take(answer)) is not None:
                    self.read += record and 4 + len(record) or 0
                    self.arrived += [record] if record else []
        except TimeoutError as error:
            raise wire.Late('nothing came in time') from error
        except ws.Closed as closed:
            self.arrived.append(closed)

    def receive(self, patience=PATIENCE):
        deadline = time.monotonic() + patience
        while not self.arrived:
            self.poll(max(deadline - time.monotonic(), 0.01))
        if isinstance(self.arrived[0], ws.Closed):
            raise self.arrived[0]
        return ws.BINARY, self.arrived.pop(0)

    until_closed = ws.Socket.until_closed

    def abort(self):
        self.send(step='close')
