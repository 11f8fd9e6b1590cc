"""The users of a stage: their devices, the app's backend, and an operator.

Devices are p0, p1, ... Each user's first device knows only one relay, so it
stays with a relay that the others leave. The second device has two tabs. If
the stage has name servers, the third one knows the relays by their names.

Those two devices of each user are in the room of their namespace. The third
one's token lacks that right. To the rules, a room is a user under the name of
its group."""
from __future__ import annotations

import json
import os
import time
from typing import TYPE_CHECKING, Any

import rooms
import ws
from gateway import SECRET
from lab import BIN, until
from users import jobs, views
from users.records import Record
from jobs.scheduler import Scheduler

if TYPE_CHECKING:
    from stage import Stage

HERE = os.path.dirname(os.path.abspath(__file__))
LIBRARY = os.path.join(os.path.dirname(os.path.abspath(BIN)), 'web', 'node.js')
DEVICES_EACH = 3
MEMBERS_EACH = 2
ROOM = 'hall'
WORKERS_USER = 'shop/worker'
KEY_PAUSE_S = 0.5
TOKEN_S = 7 * 86400
# Batons move more often than by default. The times that protect a holder's
# right keep their defaults.
LIVELY = {'min_tenure_ms': 2000, 'cooldown_ms': 2000, 'demote_for_ms': 5000,
          'breaker_window_ms': 5000, 'breaker_open_ms': 5000}
# A device that is away for long in `game` gets `gap`.
POLICIES = {'shop': LIVELY, 'game': dict(LIVELY, messages_kept=32)}
# Longer than a session outlives its device or its relay.
CONVERGE_S = 90.0


def user_of(number: int) -> str:
    """Each name is a user in both namespaces."""
    return '%s/u%d' % (list(POLICIES)[number % 2], number // 2)


def room_of(user: str) -> str:
    return '%s/%s%s' % (user.split('/')[0], rooms.PREFIX, ROOM)


def token_of(user: str, **claims: Any) -> str:
    namespace, name = user.split('/')
    return ws.token(SECRET, name, namespace, TOKEN_S, **claims)


class Actor:
    """A Node.js process on its own host, which takes orders (post.mjs)."""

    def __init__(self, stage: Stage, name: str, script: str,
                 settings: dict[str, Any]) -> None:
        self.stage = stage
        self.name = name
        self.host = stage.host()
        self.base = stage.file(name)
        self.command = ['node', os.path.join(HERE, script),
                        json.dumps(dict(settings, base=self.base))]
        self.process = None
        self.clear()

    def clear(self) -> None:
        for end, text in (('.orders', ''), ('.taken', ''), ('.view', '[]')):
            with open(self.base + end, 'w', encoding='utf-8') as file:
                file.write(text)

    def start(self, env: dict[str, str] | None = None) -> None:
        self.clear()
        self.process = self.stage.spawn_node(self, self.command, env)

    def order(self, *words: object) -> None:
        with open(self.base + '.orders', 'a', encoding='utf-8') as file:
            file.write(json.dumps(words) + '\n')

    def obeyed(self) -> None:
        """Waits until the process has taken all orders."""
        until('%s takes its orders' % self.name, lambda: os.path.getsize(
            self.base + '.taken') == os.path.getsize(self.base + '.orders'), 60)

    def views(self) -> list[Record]:
        """Returns what each of its pages showed a moment ago."""
        with open(self.base + '.view', encoding='utf-8') as file:
            return json.load(file)


class Device(Actor):
    def __init__(self, stage: Stage, number: int,
                 names: dict[str, list[str]]) -> None:
        user, place = divmod(number, DEVICES_EACH)
        self.user = user_of(user)
        self.relays = stage.relays if place \
            else [stage.relays[user % len(stage.relays)]]
        named = stage.dns and place == DEVICES_EACH - 1
        self.room = room_of(self.user) if place < MEMBERS_EACH else ''
        claim = {ROOM: rooms.ALL} if self.room else {}
        self.members = {
            device: rooms.device_name(ROOM, other.split('/')[1], device)
            for other, devices in names.items()
            for device in devices[:MEMBERS_EACH]
            if room_of(other) == room_of(self.user)}
        super().__init__(stage, 'p%d' % number, 'device.mjs', {
            'library': LIBRARY, 'device': 'p%d' % number, 'home': self.user,
            'relays': [relay.url('ws', named and relay.host_name)
                       for relay in self.relays],
            'tokens': {user: token_of(user, baton_rooms=claim)
                       for user in names},
            'room': {'name': ROOM, 'group': room_of(self.user),
                     'names': self.members},
            'devices': names, 'tabs_n': 2 if place == 1 else 1})


class Cast:
    def __init__(self, stage: Stage, users_n: int, workers: bool) -> None:
        self.stage = stage
        names = {user_of(user): ['p%d' % (user * DEVICES_EACH + place)
                                 for place in range(DEVICES_EACH)]
                 for user in range(users_n)}
        self.users = list(names)
        self.groups = self.users + sorted(set(map(room_of, names)))
        self.devices = [Device(stage, number, names)
                        for number in range(users_n * DEVICES_EACH)]
        self.backend = Actor(stage, 'backend', 'backend.mjs', {
            'relays': {relay.name: relay.url('http')
                       for relay in stage.relays},
            'tokens': {group: token_of(group.replace(rooms.PREFIX, ''),
                                       baton_scope='baton:backend')
                       for group in self.groups}})
        self.actors = self.devices + [self.backend]
        self.workers = jobs.hire(stage, token_of(
            WORKERS_USER, baton_scope='baton:backend')) if workers else []
        # Under lasting faults, the workers run the probes instead.
        self.scheduler = Scheduler(stage, self.workers, KEY_PAUSE_S) \
            if workers and not stage.dns else None

    def start(self) -> None:
        stage = self.stage
        for namespace, policy in POLICIES.items():
            stage.lab.baton(stage.cluster, 'policy', 'set', namespace, '-',
                            stdin=json.dumps(policy), timeout='30s')
        for one in self.devices:
            one.start()
        until('every device is online and every group has a leader', lambda: all(
            one.views() for one in self.devices)
            and all(self.leader(group) for group in self.groups), 120)
        self.backend.start()
        for one in self.workers:
            one.start()
            one.take_turns()
        if self.scheduler:
            self.scheduler.begin()

    def pages(self, user: str) -> list[Record]:
        """Returns the views of the user's pages that work and are online."""
        return [view for one in self.devices if one.name not in self.stage.away
                for view in one.views() if view['user'] == user and view['relay']]

    def leader(self, user: str) -> Record | None:
        """Returns the view of the page that leads, or the backend's."""
        return next((view for view in self.pages(user) + self.backend.views()
                     if view['user'] == user and view.get('leads')), None)

    def leading(self) -> list[Device]:
        """Returns the devices that lead a user, or all if none does."""
        names = {view['device'] for view in map(self.leader, self.users) if view}
        return [one for one in self.devices if one.name in names] or self.devices

    # --- ways to move a user's baton to the page of a view ---

    def prefer(self, view: Record) -> None:
        for one in self.devices:
            if view['user'] in (one.user, one.room):
                one.order('priority', 100 if one.name == view['device'] else 0)

    def hand_off(self, view: Record) -> None:
        """Only a device's leader tab can take the user's baton. Another tab
        gets its device's baton first."""
        self.operate('handoff', view['user'], '--to', view['session'])
        device = next(one for one in self.devices if one.name == view['device'])
        name = device.members[device.name] if view['user'] == device.room \
            else device.name
        self.operate('handoff', view['user'], name, '--to', view['session'])

    def demote(self, view: Record) -> None:
        self.operate('demote', view['user'], '--reason', 'a fault')

    def operate(self, *words: object) -> None:
        """Starts an operator's command, which may well be refused."""
        stage = self.stage
        stage.lab.spawn('baton', stage.lab.command(stage.cluster, words),
                        stage.file('operator.log'))

    # --- the end ---

    def settle(self) -> None:
        """Ends the writes, waits until all views agree, and records them.
        The rules decide about views that still differ."""
        homes = {one.name: one.user for one in self.devices}
        seats = {one.name: one.room for one in self.devices if one.room}
        rested_us = jobs.workers.now_us()
        self.stage.write('rest', devices=homes, rooms=seats)
        for one in self.actors:
            one.order('rest')
        deadline = time.monotonic() + CONVERGE_S
        while True:
            found = [view for one in self.actors for view in one.views()]
            if not any(views.differences(homes, seats, found)) \
                    or time.monotonic() > deadline:
                break
            time.sleep(0.5)
        self.stage.write('views', views=found)
        jobs.await_turns(self.workers, rested_us)
        if self.scheduler:
            self.scheduler.settle()
