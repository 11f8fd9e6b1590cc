"""The kinds of faults that need real browsers."""
import contextlib
import random
from typing import Callable, Iterator

from kinds import KINDS, both, kind
from pages.cast import PLACES, Device
from pages.records import ROOM
from stage import Stage, names
from users.kinds import HOLDS, Steps

# The other kinds that such a run draws.
OF_SERVERS = ('kill-leader', 'pause-all', 'shared-full', 'kill-relay',
              'drain-relay', 'pause-relay', 'relay-off')
# These keep a device offline or a tab frozen while the others are judged.
STAYING = ('stay-frozen', 'stay-offline')


def all_kinds() -> list[str]:
    return [name for name, one in KINDS.items()
            if name in OF_SERVERS or 'pages' in one.needs]


def of_pages(track: str, name: str, words: str, *needs: str) -> Callable:
    return kind(name, words, HOLDS, ['pages', *needs], track=track)


def any_tab(stage: Stage, dice: random.Random) -> Callable[..., None]:
    """Returns a function that calls a method of one Tab of device.mjs."""
    device, place = dice.choice(stage.devices), dice.randrange(PLACES)
    return lambda *words: device.order('tab', place, *words)


@contextlib.contextmanager
def offline(stage: Stage, device: Device, owner: int,
            resets: bool = True) -> Iterator[None]:
    """The device reaches neither relays nor the app's server, until it has
    carried out its orders."""
    device.order('offline', True)
    device.result()
    stage.cut(owner, both([device.name], names(stage.relays)))
    if resets:
        device.host.end_streams('not', 'dst', '127.0.0.1')
    stage.write('offline', device=device.name)
    yield
    device.order('offline', False)
    device.result()
    stage.write('online', device=device.name)
    stage.cut(owner, [])


# --- tabs ---

@of_pages('tabs', 'show-tab', 'a tab opens, or comes to the front')
def show_tab(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    any_tab(stage, dice)('show')
    yield


@of_pages('tabs', 'resign-roles',
          'the tabs of a device resign their named roles')
def resign_roles(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    dice.choice(stage.devices).order('tabs', 'ask', 'resign')
    yield


@of_pages('tabs', 'block-tab', 'a tab blocks its thread for 2 to 11 s')
def block_tab(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    any_tab(stage, dice)('block', dice.choice((2000, 6000, 8000, 11000)))
    yield


@of_pages('tabs', 'freeze-tab', 'a tab writes, and is frozen', 'Chromium')
def freeze_tab(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    tab = any_tab(stage, dice)
    tab('freeze')
    yield
    tab('wake')


@of_pages('tabs', 'reload-tab', 'a tab reloads, perhaps while storage is busy')
def reload_tab(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    any_tab(stage, dice)('reload', dice.random() < 0.5)
    yield


@of_pages('tabs', 'close-tab', 'a tab closes, perhaps after close()')
def close_tab(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    tab = any_tab(stage, dice)
    tab('ask', dice.choice(('work', 'save', 'close')))
    tab('end', 'close')
    yield


@of_pages('tabs', 'kill-tab', 'a tab\'s process dies, and a new tab opens')
def kill_tab(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    tab = any_tab(stage, dice)
    tab('ask', dice.choice(('work', 'save')))
    tab('end', 'kill')
    yield
    tab('show')


# --- devices ---

@of_pages('devices', 'offline', 'a device loses its network, perhaps silently')
def go_offline(stage: Stage, dice: random.Random, owner: int) -> Steps:
    with offline(stage, dice.choice(stage.devices), owner, dice.random() < 0.5):
        yield


@of_pages('devices', 'offline-reload', 'offline, a tab reloads while storage '
          'is busy')
def offline_reload(stage: Stage, dice: random.Random, owner: int) -> Steps:
    device = dice.choice(stage.devices)
    with offline(stage, device, owner):
        device.order('tab', dice.randrange(2), 'reload', True)
        yield


@of_pages('devices', 'offline-start', 'offline, all tabs close, and new ones '
          'open, perhaps with another list of relays')
def offline_start(stage: Stage, dice: random.Random, owner: int) -> Steps:
    device = dice.choice(stage.devices)
    with offline(stage, device, owner):
        device.order('tabs', 'ask', 'save')
        device.order('tabs', 'end', 'close')
        if dice.random() < 0.5:
            device.order('changeRelays')
        device.order('fill')
        device.order('tabs', 'ask', 'opened')
        device.order('tabs', 'ask', 'work')
        yield


@of_pages('devices', 'kill-browser', 'kill -9 of a browser')
def kill_browser(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    device = dice.choice(stage.devices)
    device.order('tabs', 'ask', 'save')
    device.order('kill')
    yield
    device.order('fill')


@of_pages('devices', 'offline-kill', 'offline, kill -9 of a browser, perhaps '
          'soon after its first visit')
def offline_kill(stage: Stage, dice: random.Random, owner: int) -> Steps:
    device = dice.choice(stage.devices)
    if dice.random() < 0.5:
        device.order('forgetSite')
        device.order('fill')
        device.order('tabs', 'ask', 'opened')
    with offline(stage, device, owner):
        device.order('tabs', 'ask', 'save')
        device.order('kill')
        yield
    device.order('fill')


@of_pages('devices', 'pause-browser',
          'a browser is paused (SIGSTOP) for 3 to 12 s')
def pause_browser(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    device = dice.choice(stage.devices)
    device.order('tabs', 'ask', 'work')
    device.order('sleep', dice.choice((3000, 7000, 12000)))
    yield


# --- servers ---

@of_pages('relays', 'kill-relays', 'kill -9 of all relays')
def kill_relays(stage: Stage, _dice: random.Random, _owner: int) -> Steps:
    for relay in stage.relays:
        stage.kill(relay)
    yield
    for relay in stage.relays:
        stage.restart(relay)


@of_pages('nodes', 'remove-member', 'a user is removed from the room while it '
          'writes, and admitted at the end of the round')
def remove_member(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    device = dice.choice(stage.devices)
    stage.write('removing', user=device.user)
    device.result()
    device.order('tabs', 'ask', 'work')
    device.obeyed()
    stage.cast.try_post('/v1/remove', room=ROOM, user=device.user)
    yield


# --- faults that stay ---

@of_pages('', 'stay-frozen',
          'a tab stays frozen until the others have caught up', 'Chromium')
def stay_frozen(stage: Stage, dice: random.Random, _owner: int) -> Steps:
    """A frozen tab of a released library is known to block the others."""
    device = dice.choice(stage.devices)
    place = device.places.index('current')
    device.order('tab', place, 'freeze')
    yield
    device.order('tab', place, 'wake')


@of_pages('', 'stay-offline', 'a device silently loses its network until its '
          'tabs report that')
def stay_offline(stage: Stage, dice: random.Random, owner: int) -> Steps:
    with offline(stage, dice.choice(stage.devices), owner, resets=False):
        yield
