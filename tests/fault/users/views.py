"""After the last fault and the last write, all pages of a user show the same:
the cluster's state, the devices that are there with their last activity and
priority, and one leader."""
from typing import Iterator

from judge import Broken
from users.records import History, Record, grouped


def of_page(view: Record, pages: list[Record], backend: Record) -> Iterator[str]:
    if not view['relay'] or view['stale']:
        yield 'isn\'t online at a relay that has the cluster'
    if view['waiting']:
        yield 'still waits for its call of %s' % ', '.join(view['waiting'])
    truth = backend.get('state', {})
    for key in sorted(set(view['state']) | set(truth)):
        if view['state'].get(key) != truth.get(key):
            yield 'shows %s for key %s, and the cluster has %s' % (
                view['state'].get(key), key, truth.get(key))
    # A session of the backend whose answer was lost stays for its TTL.
    shown = set(view['devices']) - {'backend'}
    there = {one['device'] for one in pages}
    if shown != there:
        yield 'shows the devices %s, not %s' % (sorted(shown), sorted(there))
    for other in pages:
        seen = view['devices'].get(other['device'])
        due = dict(other['said'], presence='active')
        if '/baton-room:' in view['user']:
            due['priority'] = 0  # a room shows no capabilities
        for field, said in due.items():
            if seen and other['sends'] and seen[field] != said:
                yield 'shows the %s of %s as %r, not %r' % (
                    field, other['device'], seen[field], said)
    leaders = ['%(device)s/%(tab)s' % one for one in pages if one['leads']]
    if leaders != [view['holder']]:
        yield 'shows the leader %r, and %s lead' % (view['holder'], leaders)
    for other in pages + [backend]:
        if other['sends'] and other is not view \
                and other['page'] not in view['rested']:
            yield 'doesn\'t hear %s' % other['page']


def differences(homes: dict[str, str], rooms: dict[str, str],
                views: list[Record]) -> Iterator[str]:
    """`homes` and `rooms`: each device's user, and each member's room."""
    for view in views:
        if not view['resting']:
            yield '%s: %s hasn\'t ended its work' % (view['user'], view['page'])
    there = {(view['device'], view['user']) for view in views}
    for device, user in [*homes.items(), *rooms.items()]:
        for name in (device, 'backend'):
            if (name, user) not in there:
                yield '%s: %s has no page' % (user, name)
    for user, each in grouped(views, 'user').items():
        pages = [view for view in each if view['device'] != 'backend']
        for backend in (view for view in each if view not in pages):
            for view in pages:
                for text in of_page(view, pages, backend):
                    yield '%s: %s %s' % (user, view['page'], text)


def check(history: History) -> Iterator[Broken]:
    for rest, last in zip(history['rest'], history['views']):
        for text in differences(rest['devices'], rest['rooms'], last['views']):
            yield Broken('pages converge', last['at_us'], text)
