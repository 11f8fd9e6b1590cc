"""Starts a relay with rooms, and acts as the members of a room."""
import os

from gateway import Gateway
from rooms import ALL, Guest

GROUP = 'LEVEL_GROUP'
ROOM = 'board-7'
ANY = {'*': ALL}
RATE, BUSY, TOKEN, FORBIDDEN, PROTOCOL = 4004, 4003, 4101, 4201, 4202
FORGOTTEN, REMOVED, ROOMS = 4205, 4206, 4207


def start(lab, **settings):
    cluster = lab.cluster(size=1)
    return cluster, Gateway(lab, cluster, **settings).start()


def enter(relay, user, rooms=None, room=ROOM, **options):
    """Returns a member that has its session and its view."""
    member = Guest(relay, user, ANY if rooms is None else rooms,
                   **options).join(room, more={'kept': {}})
    member.knows('itself', lambda: member.name in member.group
                 and member.sessions)
    return member


def meet(*members):
    for member in members:
        member.knows('all others', lambda member=member: set(member.group)
                     == {other.name for other in members})


def say(member, data, target='TARGET_ALL', **more):
    return member.answer(send={'tab': 1, 'target': target, 'data': data,
                               **more})


def put(member, key='colour', **more):
    return member.answer(put={'key': key, 'value': b'red',
                              'id': int.from_bytes(os.urandom(6), 'big') + 1,
                              **more})


def refusal(guest, room=ROOM):
    return guest.join(room).until_closed()
