"""The kinds of faults that need users. kinds.py has the others."""
import random
import signal
from typing import Callable, Iterator

from kinds import both, cuts, kind
from lab import until
from stage import Stage, names
from users.cast import Cast
from users.records import Record

HOLDS = 'the rules for pages'
HOUR_MS = 3600000
Steps = Iterator[None]
Move = Callable[[Cast, Record], None]
MOVES: dict[str, tuple[Move, str]] = {
    'takeover': (Cast.prefer, 'a better device takes over'),
    'handoff': (Cast.hand_off, 'an operator hands off'),
    'demote': (Cast.demote, 'an operator demotes')}


def of_relays(name: str, words: str, *needs: str) -> Callable:
    return kind(name, words, HOLDS, ['users', *needs], track='relays')


def of_devices(name: str, words: str, *needs: str) -> Callable:
    return kind(name, words, HOLDS, ['users', *needs], track='devices')


# --- the cluster ---

@kind('pause-all', 'all nodes are paused (SIGSTOP), then resumed', HOLDS,
      ['users'])
def pause_all(stage: Stage, _dice: random.Random, _owner: int) -> Steps:
    for node in stage.cluster:
        stage.pause(node)
    yield
    for node in stage.cluster:
        stage.resume(node)


@kind('shared-full', 'the cluster has no room for more shared data', HOLDS,
      ['users'])
def shared_full(stage: Stage, _dice: random.Random, _owner: int) -> Steps:
    def limit(size: str) -> None:
        until('the limit is ' + size, lambda: stage.asked(
            'limits', 'set', 'shared_bytes_max=' + size), 60)
    stage.write('full')
    limit('1KiB')
    yield
    limit('256MiB')  # the default
    stage.write('room')


# --- relays ---

@of_relays('drain-relay', 'a relay gets SIGTERM, and starts again')
def drain_relay(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    relay = dice.choice(stage.relays)
    stage.away[relay.name] = 'drains'
    relay.process.signal(signal.SIGTERM)
    yield
    stage.restart(relay)


@cuts('relay-hidden', 'neither devices nor the backend reach a relay', HOLDS,
      ['users'], 'relays')
def relay_hidden(stage: Stage, dice: random.Random) -> list[tuple[str, str]]:
    return both([dice.choice(stage.relays).name], names(stage.actors))


@cuts('relay-alone', 'a relay reaches neither nodes nor other relays', HOLDS,
      ['users'], 'relays')
def relay_alone(stage: Stage, dice: random.Random) -> list[tuple[str, str]]:
    return both([dice.choice(stage.relays).name],
                names(stage.cluster) + names(stage.relays))


@of_relays('relay-replaced', 'the busiest relay reaches no node, and is then '
           'killed with all that it holds', 'network')
def relay_replaced(stage: Stage, _dice: random.Random, owner: int) -> Steps:
    used = [view['relay'] for user in stage.cast.users
            for view in stage.cast.pages(user)]
    relay = max(stage.relays, key=lambda relay: used.count(relay.name))
    stage.cut(owner, both([relay.name], names(stage.cluster)))
    yield
    stage.kill(relay)
    stage.cut(owner, [])
    stage.restart(relay)


# --- batons ---

def successors(cast: Cast, dice: random.Random, relay: str = '') -> list[Record]:
    """Returns a page of each group that doesn't lead. With `relay`, only for
    groups whose leader is there, and only pages elsewhere."""
    found = []
    for user in cast.groups:
        leader = cast.leader(user) or {'relay': '', 'device': ''}
        others = [view for view in cast.pages(user) if view['relay'] != relay
                  and view['device'] != leader['device']]
        if others and relay in ('', leader['relay']):
            found.append(dice.choice(others))
    return found


def moves(name: str, move: Move, words: str) -> None:
    """Defines faults that move batons: in calm, and while the holder can't
    hear of it."""
    @of_devices(name, words)
    def in_calm(stage: Stage, dice: random.Random, _owner: int) -> Steps:
        for view in successors(stage.cast, dice):
            move(stage.cast, view)
        yield

    @of_relays(name + '-cut', words + ' while the leader\'s relay reaches no '
               'node', 'network')
    def relay_cut(stage: Stage, dice: random.Random, owner: int) -> Steps:
        chances = {relay: successors(stage.cast, dice, relay)
                   for relay in dice.sample(names(stage.relays),
                                            len(stage.relays))}
        relay = max(chances, key=lambda relay: len(chances[relay]))
        stage.cut(owner, both([relay], names(stage.cluster)))
        for view in chances[relay]:
            move(stage.cast, view)
        yield
        stage.cut(owner, [])

    @of_devices(name + '-paused', words + ' while the leading device is paused '
                '(SIGSTOP)')
    def leader_paused(stage: Stage, dice: random.Random, _owner: int) -> Steps:
        device = dice.choice(stage.cast.leading())
        chosen = successors(stage.cast, dice)
        stage.pause(device)
        for view in chosen:
            if view['user'] in (device.user, device.room):
                move(stage.cast, view)
        yield
        stage.resume(device)


for move_name, (function, move_words) in MOVES.items():
    moves(move_name, function, move_words)


# --- devices ---

@of_devices('block-tabs', 'a leading device blocks its thread for 2 to 9 s, as '
            'confirm() does')
def block_tabs(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    dice.choice(stage.cast.leading()).order(
        'block', dice.choice((2000, 5000, 8000, 9000)))
    yield


@of_devices('reload-tabs', 'a device closes its tabs and opens new ones')
def reload_tabs(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    device = dice.choice(stage.devices)
    device.order('reopen', 'close', device.user)
    yield


@of_devices('set-clock', 'a device\'s wall clock is set by an hour, and back; '
            'its connections break', 'network')
def set_clock(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    device = dice.choice(stage.devices)
    device.order('clock', dice.choice((-HOUR_MS, HOUR_MS)))
    device.host.end_streams()
    yield
    device.order('clock', 0)
    device.host.end_streams()


@of_devices('switch-user', 'a device reconnects with another user\'s token; '
            'later that user signs out', 'network')
def switch_user(stage: Stage, dice: random.Random, owner: int) -> Steps:
    """The order makes the pages work while they are cut off, so that data of
    the first user waits for the next connection."""
    device = dice.choice(stage.devices)
    stage.cut(owner, both([device.name], names(stage.relays)))
    device.order('token', dice.choice(
        [user for user in stage.cast.users if user != device.user]))
    device.obeyed()
    device.host.end_streams()
    stage.cut(owner, [])
    yield
    device.order('reopen', 'signOut', device.user)


# --- workers ---

@of_devices('kill-worker', 'kill -9 of the worker that leads', 'workers')
def kill_worker(stage: Stage, _dice: random.Random, _owner: int) -> Steps:
    worker = max(stage.cast.workers, key=lambda one: one.led_us())
    stage.kill(worker)
    yield
    stage.restart(worker)


@of_devices('pause-worker', 'the worker that leads is paused (SIGSTOP), then '
            'resumed', 'workers')
def pause_worker(stage: Stage, _dice: random.Random, _owner: int) -> Steps:
    worker = max(stage.cast.workers, key=lambda one: one.led_us())
    stage.pause(worker)
    yield
    stage.resume(worker)
