"""Starts a relay, and acts as devices that use a group's shared data."""

from gateway import Gateway
from lab import equal

ALL_FEATURES = 255


def start(lab, **settings):
    cluster = lab.cluster(size=1)
    return cluster, [Gateway(lab, cluster, name, **settings).start()
                     for name in ('one', 'two')]


def join(relay, name, cursor=None, **options):
    """Connects a device, and waits until it has what it missed."""
    device = relay.device(device=name, more={
        'features': ALL_FEATURES, 'kept': cursor or {}}, **options)
    device.wait('its cursor', lambda got: got.kept and got.kept.current)
    return device


def cursor_of(device):
    cursor = {}
    for got in device.heard:
        if got.kept is not None:
            cursor = {'stream': got.kept.stream, 'revision': got.kept.revision}
        elif got.delivery is not None and got.delivery.revision:
            cursor['revision'] = got.delivery.revision
    return cursor


def data_of(device):
    return [got.delivery.data for got in device.heard if got.delivery]


def keep(device, data, **more):
    got = device.answer(send=dict(more, tab=1, target='TARGET_ALL', keep=True,
                                  data=data))
    equal('the answer', got.status, 'OK')
    return got.sent.revision


def open_tab(device, number, name, **more):
    device.send(open=dict(device.open_of(number, name), **more))


def works(device, tab, level):
    """Waits for a grant that is a right to work."""
    return device.wait('work for tab %d' % tab, lambda got: got.grant and (
        got.grant.tab, got.grant.level, got.grant.idle) == (
            tab, level, False)).grant
