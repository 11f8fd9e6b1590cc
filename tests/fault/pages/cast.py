"""The devices of a run with real browsers, and the app's backend.

p0 and p1 belong to one user, and p2 to another. All are in one room."""
from __future__ import annotations

import argparse
import http.client
import os
import shutil
import time
from typing import TYPE_CHECKING, Any

import release
import rooms
from lab import until
from pages.records import ROOM
from users.cast import LIBRARY, Actor, token_of

if TYPE_CHECKING:
    from stage import Relay, Stage

HERE = os.path.dirname(os.path.abspath(__file__))
NAMESPACE = 'shop'
USERS = ('ann', 'ann', 'bob')  # of each device
GROUPS = (*sorted(set(USERS)), ROOM)
PLACES = 3  # for tabs, in each browser
# A `gap` would excuse losses, so the cluster keeps many messages.
POLICY = '{"keys_max": 4096, "messages_kept": 1024}'
ORDERS_S = 600.0
BACKEND_S = 180.0


class Device(Actor):
    """A browser on its own host. device.mjs has its orders."""

    def __init__(self, stage: Stage, number: int, options: argparse.Namespace,
                 libraries: dict[str, str]) -> None:
        self.user = USERS[number]
        self.places = [list(libraries)[(number + place) % len(libraries)]
                       for place in range(PLACES)]
        self.orders_n = 0
        name = 'p%d' % number
        super().__init__(stage, name, os.path.join(HERE, 'device.mjs'), {
            'device': name, 'engine': options.pages, 'libraries': libraries,
            'isSlow': options.slow_apps,
            'places': self.places, 'user': self.user, 'room': ROOM,
            'relays': [relay.url('ws') for relay in stage.relays],
            'token': token_of('%s/%s' % (NAMESPACE, self.user),
                              baton_rooms={ROOM: rooms.ALL})})

    def order(self, *words: object) -> None:
        self.orders_n += 1
        super().order('enqueue', self.orders_n, *words)

    def result(self) -> Any:
        """Waits for all orders, and returns the last one's result."""
        deadline = time.monotonic() + ORDERS_S
        while not any(one['number'] == self.orders_n for one in self.views()):
            assert self.process.running() and time.monotonic() < deadline, \
                '%s is stuck: %s' % (self.name, self.process.said()[-500:])
            time.sleep(0.1)
        return self.views()[0].get('result')


class Browsers:
    def __init__(self, stage: Stage, options: argparse.Namespace) -> None:
        self.stage = stage
        # A copy, so that a build during the run changes nothing.
        libraries = {'current': shutil.copytree(os.path.dirname(LIBRARY),
                                                stage.file('library'))}
        if options.released:
            libraries['released'] = release.library(options.released)
        for relay in stage.relays:
            relay.settings['origin'] = 'http://127.0.0.1:*'
        self.devices = [Device(stage, number, options, libraries)
                        for number in range(len(USERS))]
        self.actors = self.devices
        self.workers: list[Actor] = []
        self.token = token_of(NAMESPACE + '/server',
                              baton_scope='baton:backend')

    def start(self) -> None:
        stage = self.stage
        stage.lab.baton(stage.cluster, 'policy', 'set', NAMESPACE, '-',
                        stdin=POLICY, timeout='60s')
        for one in self.devices:
            one.start({'TMPDIR': stage.lab.folder})
        self.order('fill')

    def order(self, *words: object) -> list[Any]:
        """Returns each device's result."""
        for one in self.devices:
            one.order(*words)
        return [one.result() for one in self.devices]

    # --- the backend ---

    def post(self, relay: Relay, path: str,
             **body: Any) -> dict[str, Any] | None:
        """Returns None if the request failed."""
        try:
            status, answer = relay.post(path, body, self.token)
        except (OSError, http.client.HTTPException):
            return None
        return answer if status == 200 else None

    def try_post(self, path: str, **body: Any) -> bool:
        """Asks the relays that run, until one of them succeeds."""
        return any(self.post(relay, path, **body) for relay in self.stage.relays
                   if relay.name not in self.stage.away)

    def admit(self, user: str) -> None:
        until('%s is admitted' % user, lambda: self.try_post(
            '/v1/admit', room=ROOM, user=user, rights=rooms.ALL), BACKEND_S)

    def read(self) -> dict[str, int] | None:
        """Returns the keys of all groups, or None unless each relay works."""
        found = {}
        for relay, group in zip(self.stage.relays, GROUPS, strict=True):
            answer = self.post(relay, '/v1/state', op='list', **naming(group))
            if answer is None:
                return None
            found.update({one['key'].removeprefix('app/'): one['value']
                          for one in answer['keys']})
        return found

    def delete(self, group: str, key: str) -> None:
        self.try_post('/v1/state', op='delete', key='app/' + key,
                      **naming(group))


def naming(group: str) -> dict[str, str]:
    return {'room' if group == ROOM else 'user': group}
