"""Named roles of users, devices and rooms, across two relays."""
from lab import Relay, equal, path_of, run
from relay_pair import pair
from room_members import ANY, REMOVED, ROOM
from rooms import Guest, admission_key

ROLES = {'features': 16384 | 16}  # FEATURE_ROLES, FEATURE_REQUESTS
# The relay gives equivalent spellings one form.
SPELLED, NAME = 'cafe\u0301', 'caf\u00e9'


def contend(device, number, tab='one', name=SPELLED, **more):
    return device.answer(open={**device.open_of(number, tab), 'is_role': True,
                               'slot': name + '/0', **more}).status


def frame(device, kind, number):
    """Returns the first frame of that kind for a tab."""
    def found():
        bodies = (getattr(got, kind) for got in device.heard)
        return next((one for one in bodies if one and one.tab == number), None)
    device.knows(kind, found)
    return found()


def shows(device, roles):
    device.knows('the roles %r' % roles, lambda: device.roles == roles)


def ask(sender, **more):
    return sender.answer(send={'tab': 1, 'target': 'TARGET_LEADER',
                               'role': SPELLED, 'request': 7, **more}).status


def delivery(device):
    got = device.wait('a request', lambda got: got.delivery).delivery
    return got.tabs, got.role, got.per_device


def write(device, epoch):
    return device.answer(put={'tab': 1, 'key': 'k', 'value': b'1',
                              'term_slot': SPELLED + '/0',
                              'epoch': epoch}).status


def of_a_user(one, two):
    laptop = one.device(more=ROLES)
    contend(laptop, 5)
    epoch = frame(laptop, 'grant', 5).epoch
    phone = two.device(device='phone', tabs=('one', 'two'), more=ROLES,
                       protocol='baton.v1.json')
    shows(phone, {NAME: ('laptop', 'one', epoch)})
    equal('a request', ask(phone), 'OK')
    equal('the holder', delivery(laptop), ([1], NAME, False))
    equal('writes', [write(laptop, epoch), write(phone, epoch)],
          ['OK', 'STALE_EPOCH'])

    term = {'tab': 5, 'level': 'LEVEL_DEVICE', 'epoch': epoch}
    to_phone = {**term, 'to_device': 'phone'}
    equal('no contender', laptop.answer(resign=to_phone).status, 'NOT_FOUND')
    contend(phone, 5, observer=True)
    contend(phone, 6, 'two')
    contend(phone, 7, per_device=True)
    own = {('phone', NAME): ('phone', 'one', frame(phone, 'grant', 7).epoch)}
    shows(laptop, {NAME: ('laptop', 'one', epoch), **own})
    equal('to a device', ask(laptop, device='phone'), 'OK')
    equal('its holder', delivery(phone), ([1], NAME, True))

    equal('resign', laptop.answer(resign=to_phone).status, 'OK')
    phone.send(ready={'tab': 6, 'level': 'LEVEL_DEVICE', 'accept': True,
                      'offer': frame(phone, 'offer', 6).offer})
    frame(laptop, 'revoke', 5)
    laptop.send(yielded={**term, 'state': b'page 3'})
    grant = frame(phone, 'grant', 6)
    equal('the state', grant.state, b'page 3')
    shows(laptop, {NAME: ('phone', 'two', grant.epoch), **own})
    equal('afterwards', [write(laptop, epoch), ask(laptop)],
          ['STALE_EPOCH', 'OK'])
    equal('the successor', delivery(phone), ([2], NAME, False))

    laptop.answer(leave={'tab': 5})
    phone.send(leave={'tab': 6})
    shows(laptop, own)
    equal('vacant', ask(laptop), 'NOT_FOUND')


def of_a_room(cluster, one, two):
    reader = Guest(two, 'eve', {ROOM: ['read']}).join(ROOM, more=ROLES)
    equal('contenders', [contend(reader, 2 + n, name=SPELLED + 'x' * n)
                         for n in range(65)], ['OK'] * 64 + ['LIMIT'])
    alice = Guest(one, 'alice', ANY).join(ROOM, more=ROLES)
    contend(alice, 5)
    epoch = frame(alice, 'grant', 5).epoch
    bob = Guest(two, 'bob', ANY).join(ROOM, more=ROLES)
    # Even with the secret, a contender stays its member's.
    contend(bob, 5, session=alice.sessions[5], secret=alice.secret)
    assert bob.sessions[5] != alice.sessions[5]
    shows(bob, {NAME: (alice.name, 'one', epoch)})
    equal('requests', [ask(reader), ask(bob)], ['NOT_ALLOWED', 'OK'])
    equal('the holder', delivery(alice), ([1], NAME, False))
    equal('writes', [write(alice, epoch), write(bob, epoch)],
          ['OK', 'STALE_EPOCH'])

    Relay(cluster).command('put_key', {
        'group': path_of('acme/alice'), 'key': admission_key(ROOM, 'alice')})
    equal('removed', alice.until_closed().code, REMOVED)
    shows(bob, {NAME: (bob.name, 'one', frame(bob, 'grant', 5).epoch)})


def roles_span_relays(lab):
    cluster = lab.cluster(size=1)
    relays = pair(lab, cluster=cluster)
    of_a_user(*relays)
    of_a_room(cluster, *relays)


if __name__ == '__main__':
    run([roles_span_relays])
