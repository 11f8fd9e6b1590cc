"""Rooms for backends and operators: the HTTP API, watches, the command line,
and erasing. Each answer must match the relay's description."""
from gateway import Gateway
from lab import equal, run, until
from openapi import DescribedGateway
from relay_ask_test import OPERATOR, refusal
from reports import Reports
from room_members import (FORBIDDEN, FORGOTTEN, GROUP, REMOVED, ROOM, enter,
                          meet, put, say)
from rooms import ALL, PREFIX, Guest
from sse import Stream

IN_ROOM = ('acme', '--room', ROOM)


def start(lab, **settings):
    cluster = lab.cluster(size=1)
    return cluster, DescribedGateway(lab, cluster, **settings).start()


def knock(relay, user, claim=None):
    return Guest(relay, user, claim).join(ROOM).until_closed().code


def operate(relay, path, **body):
    status, answer = relay.post(path, body, OPERATOR)
    equal(answer, status, 200)
    return answer


def admissions(lab):
    cluster, api = start(lab)
    relay = Gateway(lab, cluster, 'pages').start()
    bob = {'room': ROOM, 'user': 'bob'}
    equal('a stranger', knock(relay, 'bob'), FORBIDDEN)
    api.ok('/v1/admit', **bob, rights=['read', 'send'], id='first')
    member = enter(relay, 'bob', {})
    equal('no right to write', put(member).status, 'NOT_ALLOWED')
    api.ok('/v1/admit', **bob, rights=['read', 'write'])
    until('he may write', lambda: put(member).status == 'OK')
    equal('hidden', api.ok('/v1/state', op='list', user='bob'), {'keys': []})
    equal('a removal with that id',
          api.ok('/v1/remove', **bob, id='first')['repeated'], False)
    equal('he is out', member.until_closed().code, REMOVED)
    equal('a late retry', api.ok('/v1/admit', **bob, rights=['read', 'send'],
                                 id='first')['repeated'], True)
    equal('despite his claim', knock(relay, 'bob', {ROOM: ALL}), REMOVED)
    api.ok('/v1/remove', **bob, ttl_ms=1000)
    until('the removal ends', lambda: knock(relay, 'bob') == FORBIDDEN)
    enter(relay, 'bob')
    api.ok('/v1/admit', room='r' * 117, user='u' * 111, rights=['read'])
    for wrong in ({'room': 'r' * 118}, {'user': 'u' * 112}):
        equal(wrong, refusal(api, '/v1/remove', **{**bob, **wrong}),
              (400, 'INVALID'))


def a_full_namespace_removes(lab):
    """Otherwise a member could stay by filling the room's state."""
    cluster, api = start(lab)
    member = enter(api, 'bob')
    equal('his write', put(member).status, 'OK')
    lab.baton(cluster, 'quota', 'set', 'acme', 'shared_bytes=1')
    equal('an admission', refusal(api, '/v1/admit', room=ROOM, user='carol',
                                  rights=ALL), (429, 'LIMIT'))
    api.ok('/v1/remove', room=ROOM, user='bob')
    equal('he is out', member.until_closed().code, REMOVED)


def routes(lab):
    cluster, relay = start(lab)
    alice = enter(relay, 'alice@example.com')
    epoch = alice.grant(GROUP).epoch
    bob = enter(relay, 'bob')
    meet(alice, bob)
    leader = relay.ok('/v1/leader', room=ROOM)
    equal('leader', (leader['room'], leader['holder']['user'],
                     leader['backup']['user'], leader['epoch']),
          (ROOM, 'alice@example.com', 'bob', epoch))
    assert relay.ok('/v1/verify', room=ROOM, epoch=epoch)['valid']
    equal('presence', {one['device']: one['user'] for one in relay.ok(
        '/v1/presence', room=ROOM)['devices']},
        {alice.name: 'alice@example.com', bob.name: 'bob'})
    for data, to in enumerate(({'user': 'bob'}, {'to': 'leader'},
                               {'device': bob.name}, {})):
        relay.ok('/v1/send', room=ROOM, data=data, **to)
    equal('messages', [one.delivery().data for one in [alice] * 2 + [bob] * 3],
          [b'1', b'3', b'0', b'2', b'3'])
    assert not any(got.delivery for got in bob.guest.heard)
    put(bob)
    relay.ok('/v1/state', op='set', room=ROOM, key='colour', value=1)
    equal('writers', [one.get('user') for one in relay.ok(
        '/v1/state', op='versions', room=ROOM, key='colour')['versions']],
        [None, 'bob'])
    equal('the user of that name',
          relay.ok('/v1/state', op='list', user=ROOM), {'keys': []})
    equal('its group', refusal(relay, '/v1/state', op='list',
                               user=PREFIX + ROOM), (400, 'INVALID'))

    def baton(*words, **more):
        return lab.baton(cluster, *words, **more)
    equal('baton leader', baton('leader', *IN_ROOM)['user'],
          'alice@example.com')
    equal('of a device', baton('leader', *IN_ROOM, bob.name)['user'], 'bob')
    assert '\nuser      alice@example.com\n' in lab.plain(
        cluster, 'leader', *IN_ROOM)[0]
    equal('baton sessions',
          sorted(one['user'] for one in baton('sessions', *IN_ROOM)),
          ['alice@example.com', 'bob'])
    equal('baton state', lab.plain(cluster, 'state', 'get', *IN_ROOM,
                                   'colour')[0].strip(), '1')
    assert 'NAMESPACE alone' in baton('forget', 'acme/bob', '--room', ROOM,
                                      code=1)
    assert 'NAMESPACE alone' in baton('sessions', '--room', ROOM, code=1)
    assert 'no option --room' in baton('revoke', *IN_ROOM, code=1)
    assert '117 bytes' in baton('forget', 'acme', '--room', 'r' * 118, code=1)
    equal('demoted', operate(relay, '/v1/demote', room=ROOM, reason='slow')[
        'session'], bob.sessions[1])


def watches(lab):
    receiver = Reports(lab)
    _, relay = start(lab, namespace='acme', **receiver.settings)
    put(enter(relay, 'alice'))
    stream = Stream(relay.address, '?room=' + ROOM)
    picture = stream.until('synced')[1:-1]
    equal('picture', sorted((one['type'], one['member']) for one in picture),
          [('leader', 'alice')] * 2 + [('presence', 'alice')])
    until('the report', lambda: any(
        (one.get('room'), one.get('member')) == (ROOM, 'alice')
        for one in receiver.events()))
    bob = enter(relay, 'bob')
    relay.ok('/v1/state', op='set', user=ROOM, key='own', value=1)
    relay.ok('/v1/send', room=ROOM, user='absent', data=1)
    put(bob)
    equal('state', stream.until('state')[-1]['key'], 'colour')
    operate(relay, '/v1/forget', room=ROOM)
    stream.until('forgotten')
    described = relay.description
    for one in stream.events:
        described.check(one, {'$ref': '#/components/schemas/Event'}, 'event')
        assert 'user' not in one, one
        assert one['type'] in ('reset', 'synced') or one['room'] == ROOM, one
    until('the last report', lambda: any(
        one['type'] == 'forgotten' for one in receiver.events()))
    for query in ('?user=' + PREFIX + ROOM, '?room=', '?room=' + 'r' * 118):
        equal(query, Stream(relay.address, query).refusal(), (400, 'INVALID'))


def erasing(lab):
    cluster, relay = start(lab)
    relay.ok('/v1/admit', room=ROOM, user='alice', rights=ALL)
    alice = enter(relay, 'alice', {})
    alice.grant(GROUP)
    bob = enter(relay, 'bob')
    enter(relay, 'alice', {}, device='phone').answer(leave={'tab': 1})
    put(alice)
    say(alice, b'hello', keep=True)

    def traces():
        fresh = Stream(relay.address)
        return repr([lab.baton(cluster, 'events', '--from', 1),
                     lab.sessions(cluster, 'acme'), fresh.until('synced'),
                     relay.ok('/v1/presence', room=ROOM)])
    assert 'alice@' in traces()
    lab.baton(cluster, 'forget', 'acme/alice')
    equal('her device', alice.guest.socket.until_closed().code, FORGOTTEN)
    bob.grant(GROUP)
    meet(bob)
    left = traces()
    assert 'alice' not in left and 'bob@' in left, left
    equal('her admission', knock(relay, 'alice'), FORBIDDEN)
    version = relay.ok('/v1/state', op='get', room=ROOM, key='colour')
    assert version['revision'] and 'alice' not in repr(version), version

    lab.baton(cluster, 'forget', *IN_ROOM)
    equal('the room', bob.until_closed().code, FORGOTTEN)
    equal('its state', relay.ok('/v1/state', op='list', room=ROOM),
          {'keys': []})
    left = traces()
    assert ROOM not in left and 'bob@' not in left, left


if __name__ == '__main__':
    run([admissions, a_full_namespace_removes, routes, watches, erasing])
