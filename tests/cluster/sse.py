"""Reads /v1/watch as an app's server does."""
import contextlib
import http.client
import json
import socket
import time
from typing import Any

from gateway import backend_token
from lab import PATIENCE, equal

Event = dict[str, Any]
Table = dict[tuple[str, ...], Event]


def table_of(events: list[Event]) -> Table:
    """Applies events as the reference says. The rows lack `revision` and the
    reasons, which depend on when a relay loaded them."""
    table: Table = {}
    for one in events:
        row = {name: one[name] for name in one
               if name not in ('revision', 'end_reason', 'win_reason')}
        if one['type'] == 'reset':
            table.clear()
            continue
        if one['type'] == 'leader':
            key = (one['user'], 'leader',
                   one['device'] if one['scope'] == 'device' else '')
        elif one['type'] == 'presence':
            key = (one['user'], 'presence', one['device'], one['tab'])
        else:
            continue
        table[key] = row
        if one.get('epoch') == 0 or one.get('status') == 'offline':
            del table[key]
    return table


class Stream:
    """`events` has all that were read, and `ids` the last id after each.
    `narrow`: the socket buffers little."""

    def __init__(self, address: str, query: str = '', after: str | None = None,
                 token: str | None = None, narrow: bool = False) -> None:
        host, port = address.split(':')
        self.connection = http.client.HTTPConnection(address)
        self.connection.sock = sock = socket.socket()
        if narrow:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        sock.settimeout(PATIENCE)
        sock.connect((host, int(port)))
        headers = {'Authorization': 'Bearer ' + (token or backend_token())}
        if after is not None:
            headers['Last-Event-ID'] = after
        self.connection.request('GET', '/v1/watch' + query, headers=headers)
        self.answer = self.connection.getresponse()
        self.events: list[Event] = []
        self.ids: list[str | None] = []
        self.last_id = after
        self.rest = b''
        self.blocks: list[bytes] = []

    def refusal(self) -> tuple[int, str]:
        with contextlib.closing(self):
            assert self.answer.status != 200
            return self.answer.status, json.load(self.answer)['error']

    def block(self) -> dict[str, str]:
        """Returns the fields up to the next empty line. A comment has the
        name ''."""
        equal('status', self.answer.status, 200)
        while not self.blocks:
            more = self.answer.read1(65536)
            assert more, 'the stream has ended after %r' % self.events[-3:]
            *whole, self.rest = (self.rest + more).split(b'\n\n')
            self.blocks = whole[::-1]
        fields = dict(line.split(': ', 1)
                      for line in self.blocks.pop().decode().split('\n'))
        self.last_id = fields.get('id', self.last_id)
        if 'data' in fields:
            self.events.append(json.loads(fields['data']))
            self.ids.append(self.last_id)
            equal('type', self.events[-1]['type'], fields['event'])
        return fields

    def until(self, kind: str, **fields: Any) -> list[Event]:
        """Returns the next events, up to the first of that kind."""
        start, deadline = len(self.events), time.monotonic() + PATIENCE
        wanted = dict(fields, type=kind).items()
        while not ('data' in self.block()
                   and wanted <= self.events[-1].items()):
            assert time.monotonic() < deadline, (wanted, self.events[-3:])
        return self.events[start:]

    def ends(self) -> tuple[int, str]:
        last = self.until('end')[-1]
        equal('after the end', self.answer.read(), b'')
        return last['code'], last['error']

    def close(self) -> None:
        self.answer.close()
        self.connection.close()
