"""Tabs of a group on two relays: messages over each backplane, and
presence."""
import contextlib
import re

from gateway import Gateway
from lab import equal, free_port, run, until
from tcp_proxy import TcpProxy
from relay_pair import pair, redis

TABS = {'laptop': ('mail', 'docs'), 'phone': ('app',), 'tablet': ('app',)}
EVERYBODY = {(device, tab) for device, tabs in TABS.items() for tab in tabs}


class Group:
    """A laptop on the first relay, which leads; a phone and a tablet on the
    second. Each knows all the others."""

    def __init__(self, relays):
        self.devices = {}
        for name, tabs in TABS.items():
            device = relays[name != 'laptop'].device(device=name, tabs=tabs)
            grant = device.grant(
                'LEVEL_GROUP' if name == 'laptop' else 'LEVEL_DEVICE')
            self.devices[name] = device
            if name == 'laptop':
                self.leader = (name, tabs[grant.tab - 1])
        whole = {name: len(tabs) for name, tabs in TABS.items()}
        for device in self.devices.values():
            device.knows('the whole group', lambda device=device: whole == {
                name: known['tabs'] for name, known in device.group.items()}
                and device.leader and device.leader.backup_device)
        backup, = {device.leader.backup_device
                   for device in self.devices.values()}
        self.backup = (backup, 'app')

    def meant(self, sender, to):
        """Returns the recipients of a message by the rules of relay.proto."""
        device = to.get('device', sender[0])
        if to['target'] == 'TARGET_TAB':
            return {(device, to['name'])} & EVERYBODY
        if to['target'] == 'TARGET_DEVICE':
            return {one for one in EVERYBODY if one[0] == device} - {sender}
        if to['target'] == 'TARGET_LEADER':
            return {self.leader if 'device' not in to else (device, 'app')}
        if to['target'] == 'TARGET_BACKUP':
            return {self.backup}
        return EVERYBODY - {sender}

    def send(self, sender, to, data):
        device, tab = sender
        return self.devices[device].answer(send=dict(
            to, tab=TABS[device].index(tab) + 1, data=data)).status

    def collect(self, sender):
        """Returns {data: {(device, tab)}} for all deliveries. A last
        message on each path shows that all the others have arrived."""
        found = {}
        for name, device in self.devices.items():
            equal('the last one', self.send(sender, {
                'target': 'TARGET_TAB', 'device': name,
                'name': TABS[name][0]}, b'last'), 'OK')
            device.wait('the last one', lambda got: got.delivery is not None
                        and got.delivery.data == b'last')
            for got in device.heard[:-1]:
                if got.delivery is not None:
                    equal('from', (got.delivery.device, got.delivery.tab),
                          sender)
                    found.setdefault(got.delivery.data, set()).update(
                        (name, TABS[name][tab - 1])
                        for tab in got.delivery.tabs)
            device.heard.clear()
        return found


TARGETS = (
    {'target': 'TARGET_TAB', 'name': 'mail'},
    {'target': 'TARGET_TAB', 'name': 'app'},
    {'target': 'TARGET_TAB', 'device': 'phone', 'name': 'app'},
    {'target': 'TARGET_TAB', 'device': 'laptop', 'name': 'docs'},
    {'target': 'TARGET_TAB', 'device': 'phone', 'name': 'nobody'},
    {'target': 'TARGET_DEVICE'},
    {'target': 'TARGET_DEVICE', 'device': 'laptop'},
    {'target': 'TARGET_DEVICE', 'device': 'tablet'},
    {'target': 'TARGET_LEADER'},
    {'target': 'TARGET_LEADER', 'device': 'tablet'},
    {'target': 'TARGET_BACKUP'},
    {'target': 'TARGET_ALL'},
)


def reaches_whom_it_is_for(lab, backplane):
    group = Group(pair(lab, backplane))
    for sender in (('laptop', 'mail'), ('laptop', 'docs'), ('phone', 'app')):
        wanted = {}
        for to in TARGETS:
            data = repr(to).encode().ljust(4096, b'.')
            whom = group.meant(sender, to)
            equal('%r to %r' % (sender, to), group.send(sender, to, data),
                  'OK' if whom else 'NOT_FOUND')
            if whom:
                wanted[data] = whom
            equal('too long', group.send(sender, to, data.ljust(65537)),
                  'INVALID')
        found = group.collect(sender)
        for data in set(found) | set(wanted):
            equal('%r: %s' % (sender, re.sub(b'[.]+$', b'', data)),
                  found.get(data), wanted.get(data))


def over_the_mesh(lab):
    reaches_whom_it_is_for(lab, 'mesh')


def over_redis(lab):
    reaches_whom_it_is_for(lab, redis(lab))


def lost_messages_are_reported(lab):
    """A message to a phone on an unreachable relay gets an error: a
    temporary one, or without a backplane a final one."""
    to_phone = {'target': 'TARGET_TAB', 'device': 'phone', 'name': 'one',
                'tab': 1, 'data': b'hi'}
    cluster = lab.cluster(size=1)
    for backplane, known, later in (('none', 'NOT_FOUND', 'NOT_FOUND'),
                                    ('mesh', 'OK', 'UNAVAILABLE')):
        near, far = (Gateway(lab, cluster, name, backplane=backplane,
                             ttl_ms=60000).start() for name in ('near', 'far'))
        user = {'user': backplane}
        laptop = near.device(**user)
        far.device(device='phone', **user).grant()
        laptop.knows('the phone', lambda: 'phone' in laptop.group)
        if backplane == 'mesh':
            until('they know how to reach each other',
                  lambda: near.metric('peers') == 1)
        equal(backplane, laptop.answer(send=to_phone).status, known)
        far.process.kill()
        until('%s, later: %s' % (backplane, later), lambda: laptop.answer(
            send=to_phone).status == later)
        equal('%s, from then on' % backplane, {laptop.answer(
            send=to_phone).status for _ in range(300)}, {later})
        near.process.kill()


# --- presence ----------------------------------------------------------------

def presence(lab):
    """A phone on the other relay: activity, sleep and wake-up are reported,
    a page reload isn't, and its end is."""
    relays = pair(lab)
    laptop = relays[0].device()
    phone = relays[1].device(device='phone')

    def is_seen(**known):
        laptop.knows('the phone as %r' % known, lambda: known.items() <= (
            laptop.group.get('phone') or {}).items())
    is_seen(presence='PRESENCE_ACTIVE')
    phone.answer(update={'tab': 1, 'set_activity': True, 'activity': 'typing'})
    is_seen(activity='typing')
    phone.answer(leave={'tab': 1, 'frozen': True})
    is_seen(presence='PRESENCE_FROZEN', activity='typing')
    phone.answer(open=phone.open_of(1, 'one'))
    is_seen(presence='PRESENCE_ACTIVE')
    phone.close()
    laptop.heard.clear()
    phone = relays[0].device(device='phone', secret=phone.secret)
    phone.answer(update={'tab': 1, 'set_activity': True, 'activity': 'back'})
    # It takes its session from the other relay by answering a ping.
    phone.knows('its session', lambda: phone.sessions)
    is_seen(activity='back')
    assert not [got for got in laptop.heard if got.view is not None and any(
        one.presence == 'PRESENCE_OFFLINE' for one in got.view.devices)]
    phone.close()
    laptop.knows('the phone is gone', lambda: 'phone' not in laptop.group, 40.0)


def missed_presence(lab):
    """The phone's relay advertises an address that doesn't work yet. When
    it works, the phone sees the laptop's latest activity."""
    cluster = lab.cluster(size=1)
    inside, outside = free_port(), free_port()
    near = Gateway(lab, cluster, 'near').start()
    far = Gateway(lab, cluster, 'far', mesh_listen='127.0.0.1:%d' % inside,
                  advertise='127.0.0.1:%d' % outside).start()
    laptop = near.device()
    phone = far.device(device='phone')
    laptop.knows('the phone', lambda: 'phone' in laptop.group)
    phone.knows('the laptop', lambda: 'laptop' in phone.group)
    until('it is known to be unreachable', lambda: laptop.answer(send={
        'target': 'TARGET_TAB', 'device': 'phone', 'name': 'one', 'tab': 1,
        'data': b'hi'}).status == 'UNAVAILABLE')
    laptop.answer(update={'tab': 1, 'set_activity': True,
                          'activity': 'typing'})
    with contextlib.closing(TcpProxy('127.0.0.1:%d' % inside,
                                     listen=('127.0.0.1', outside))):
        phone.knows('what the laptop does', lambda: phone.group['laptop'].get(
            'activity') == 'typing')


if __name__ == '__main__':
    run([over_the_mesh, over_redis, lost_messages_are_reported, presence,
         missed_presence])
