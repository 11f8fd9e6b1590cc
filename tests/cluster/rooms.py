"""Devices in shared rooms (TabRoom of relay.proto).

    alice = Guest(relay, 'alice', {'board-*': ALL})
    board = alice.join('board-7')      a Member, with the methods of a Device
"""
import hashlib
import time

import ws
from gateway import SECRET

ALL = ['read', 'write', 'send', 'lead']
PREFIX = 'baton-room:'


def admission_key(room, user):
    """As in client/names/room_names.h."""
    path = '%s/%s' % (room, user)
    return '.baton/room/' + hashlib.sha256(path.encode()).hexdigest()[:32]


def device_name(room, user, device='laptop'):
    path = '%s/%s/%s' % (room, user, device)
    return '%s@%s' % (user, hashlib.sha256(path.encode()).hexdigest()[:16])


def token(user, rooms=None, **claims):
    if rooms is not None:
        claims['baton_rooms'] = rooms
    return ws.token(SECRET, user, **claims)


class Guest(ws.Device):
    """A device that can join rooms. `rooms` is its token's claim, and `claims`
    has further ones."""

    def __init__(self, relay, user, rooms=None, device='laptop', claims=None,
                 **options):
        self.user = user
        self.device = device
        self.members = {}
        super().__init__(relay.address, token(user, rooms, **(claims or {})),
                         device, **options)

    def join(self, room, tabs=('one',), **options):
        """Sends the hello, and doesn't wait. `options` are a Device's
        `sessions`, `secret` and `more`."""
        with self.socket.writing:  # no ping is handled before it's listed
            member = Member(self, len(self.members) + 1, room, tabs, **options)
            self.members[member.number] = member
        return member

    def echo(self, got):
        if got.room is None:
            super().echo(got)
        elif got.room.frame is not None and got.room.number in self.members:
            self.members[got.room.number].echo(got.room.frame)

    def take(self, got):
        if got.room is None:
            return super().take(got)
        member = self.members[got.room.number]
        if got.room.frame is not None:
            member.take(got.room.frame)
        if got.room.closed:
            member.ended = ws.Closed(got.room.closed, got.room.reason)
        return got


class Member(ws.Device):
    """A membership. Waiting raises ws.Closed once it has ended."""

    def __init__(self, guest, number, room, tabs, sessions=None, secret=None,
                 more=None):
        self.guest = guest
        self.number = number
        self.name = device_name(room, guest.user, guest.device)
        self.ended = None
        self.begin(sessions, secret)
        guest.send(room={'number': number, 'join': room, 'frame': {'hello': {
            'version': 1, 'device': guest.device, 'user': '*',
            'tabs': [self.open_of(tab, name) for tab, name
                     in enumerate(tabs, 1)], **(more or {})}}})

    def write(self, fields):
        self.guest.send(room={'number': self.number, 'frame': fields})

    def next(self, patience=10.0):
        deadline = time.monotonic() + patience
        before = len(self.heard)
        while len(self.heard) == before:
            if self.ended:
                raise self.ended
            self.guest.next(max(deadline - time.monotonic(), 0))
        return self.heard[-1]

    def until_closed(self, patience=10.0):
        """Returns the ws.Closed of the membership's end."""
        self.guest.knows('the membership ends', lambda: self.ended, patience)
        return self.ended

    def users(self):
        return sorted(name.rsplit('@', 1)[0] for name in self.group)

    def delivery(self, patience=15.0):
        return self.wait('a message', lambda got: got.delivery is not None,
                         patience).delivery

    def close(self):
        self.guest.send(room={'number': self.number, 'leave': True})
