"""Draws rounds of lasting faults from a seed, and plays them.

    faults begin --> a phase --> repair --> a phase without faults --> ...

A phase has a least length. It then goes on until each wait of that time has
ended or has passed its limit, so no repair rescues a client that is stuck."""
import argparse
import glob
import itertools
import json
import random
import time
from typing import Iterator, NamedTuple

import judge
from lab import until
from lasting import probes, waits
from lasting.kinds import KINDS, Victims, make_leader
from lasting.names import BALANCER
from stage import Stage, names, now_us
from users import jobs
from users.kinds import successors
from users.records import Record

# Longer than leases and their grace, so that their ends fall into the phase.
HOLD_S = 30.0
CALM_S = 1.0
LOOK_S = 2.5
# The share of rounds in which a track has a fault.
TRACK_SHARE = 0.65
# The share of rounds that break the nodes with the most watches.
BUSIEST_SHARE = 0.75
# It gets a round for itself, because no worker's term may end in it.
ALONE = 'forgotten'
# The defaults of a relay's lease and of holder_grace_ms.
RELAY_TTL_MS, GRACE_MS = 10000, 5000


class Round(NamedTuple):
    kinds: list[str]
    seed: int  # selects the victims


def deck(kinds: list[str], dice: random.Random) -> Iterator[str]:
    """No kind repeats before each has had its turn."""
    while True:
        yield from dice.sample(kinds, len(kinds))


def draw(seed: int, kinds: list[str]) -> Iterator[Round]:
    dice = random.Random(seed)
    decks = [deck(list(each), dice) for _, each in itertools.groupby(
        (name for name in KINDS if name in kinds),
        lambda name: KINDS[name].track)]
    while True:
        drawn = [next(one) for one in decks if dice.random() < TRACK_SHARE]
        for _, each in itertools.groupby(drawn, lambda name: name == ALONE):
            yield Round(list(each), dice.randrange(1 << 30))


class Player:
    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        self.records: list[Record] = []  # since the last phase began
        self.offsets: dict[str, int] = {}
        self.started = time.monotonic()
        self.probes = probes.Probes(stage)
        until('every member is in its room', lambda: all(
            one.room in [view['user'] for view in one.views()]
            for one in stage.devices if one.room), 120)

    def say(self, text: str) -> None:
        print('%6.1f s  %s' % (time.monotonic() - self.started, text),
              flush=True)

    def read(self) -> None:
        for path in glob.glob(self.stage.file('*.jsonl')):
            with open(path, 'rb') as file:
                at = file.seek(self.offsets.get(path, 0))
                text = file.read()
            text = text[:text.rfind(b'\n') + 1]
            self.offsets[path] = at + len(text)
            self.records += map(json.loads, text.splitlines())
        self.records.sort(key=judge.time_of)

    def promised(self, kinds: list[str], victims: Victims) -> Record:
        """Returns the fixed fields of the record `phase` (waits.py)."""
        stage, workers = self.stage, self.stage.cast.workers
        served = [one for one in stage.devices
                  if set(one.relays) - set(victims.relays)]
        own = ['job/%s/0' % probes.own_job(one) for one in workers]
        ttls_ms = [
            (RELAY_TTL_MS, stage.cast.groups),
            (RELAY_TTL_MS, ['%s/%s' % (one.user, one.name) for one in served]),
            (jobs.DEFAULT_TTL_MS, own + jobs.SCOPES)]
        return {
            'label': ', '.join(kinds) or waits.CALM,
            'pages': [{'page': view['page'], 'user': view['user'],
                       'served': one in served}
                      for one in stage.devices for view in one.views()],
            'workers': names(workers),
            'scopes': {scope: (ms + GRACE_MS) * 1000
                       for ms, scopes in ttls_ms for scope in scopes},
            'kept': own if kinds == [ALONE] else []}

    def connected(self, victims: Victims) -> list[str]:
        """Returns the nodes that must be ready. A victim may stay the Raft
        leader without a node of the majority, which is then rightly not."""
        leader = self.stage.leader(list(self.stage.cluster)).name
        cut = [set(pair) for each in self.stage.silent.values()
               for pair in each]
        return [node.name for node in self.stage.cluster
                if node not in victims.nodes and {node.name, leader} not in cut]

    def hold(self, kinds: list[str], victims: Victims, seconds: float) -> None:
        phase = dict(self.promised(kinds, victims), since_us=now_us())
        time.sleep(seconds)
        least_us = now_us()
        while True:
            time.sleep(LOOK_S)
            phase.update(connected=self.connected(victims), until_us=now_us())
            self.read()
            found = waits.of_phase(phase, self.records)
            if not any(one.is_open and one.since < least_us and not one.is_late
                       for one in found):
                break
        self.stage.write('phase', **phase)
        self.records = waits.recent(self.records, phase['since_us'])
        worst = max(found, key=lambda one: (one.is_late, one.us))
        self.say('  %s: %s' % (
            phase['label'], 'STUCK: %s' % str(worst) if worst.is_late
            else 'waits of up to %.1f s' % (worst.us / 1e6)))

    def note(self, name: str, phase: str) -> None:
        self.stage.note('fault', label='%s %s' % (name, phase), kind=name,
                        phase=phase, fault=name, track=KINDS[name].track)

    def play(self, one: Round, seconds: float) -> None:
        stage, dice = self.stage, random.Random(one.seed)
        nodes = dice.sample(list(stage.cluster), len(stage.cluster.nodes))
        if dice.random() < BUSIEST_SHARE:
            nodes.sort(key=lambda node: -node.metrics()['baton_watches'])
        relay, *others = dice.sample(stage.relays, len(stage.relays))
        victims = Victims(nodes[:len(nodes) // 2], others, dice)
        self.say('%s; all but %s may break' % (', '.join(one.kinds), ', '.join(
            names([node for node in nodes if node not in victims.nodes]
                  + [relay]))))
        make_leader(stage, dice.choice(nodes + victims.nodes))
        if any(name.endswith('forgotten') for name in one.kinds):
            self.probes.fill_pools()
        stage.dns.addresses[BALANCER] = relay.host.address
        running = {}
        for name in one.kinds:
            running[name] = KINDS[name].begin(stage, victims)
            next(running[name])
            self.note(name, 'begins')
        for view in successors(stage.cast, dice):
            stage.cast.prefer(view)
        self.hold(one.kinds, victims, seconds)
        for name, steps in running.items():
            next(steps, None)
            self.note(name, 'ends')

    def calm(self) -> None:
        self.hold([], Victims([], [], random.Random()), CALM_S)


def play(stage: Stage, options: argparse.Namespace) -> None:
    player = Player(stage)
    player.probes.start()
    player.calm()
    for one in itertools.islice(
            draw(options.seed, options.only or list(KINDS)), options.rounds):
        player.play(one, options.hold)
        player.calm()
        if time.monotonic() - player.started > options.minutes * 60:
            break
    player.probes.stop()
