"""Shared rooms at relays: rights, verified users, removal, limits, and a
crowd."""
import json
import os
import subprocess

import wire
import ws
from gateway import Gateway
from goodbyes import ORIGIN, post
from lab import BIN, PATIENCE, Relay, equal, path_of, run, until
from relay_pair import pair
from room_members import (ANY, BUSY, FORBIDDEN, FORGOTTEN, GROUP, PROTOCOL,
                          RATE, REMOVED, ROOM, ROOMS, TOKEN, enter, meet, put,
                          refusal, say, start)
from rooms import ALL, PREFIX, Guest, admission_key, token


def admit(backend, user, rights, room=ROOM):
    """Writes the key as a relay does. None deletes it."""
    value = {'erase': True} if rights is None else {'value': rights.encode()}
    equal('admission', backend.command('put_key', {
        'group': path_of('acme/' + user), 'key': admission_key(room, user),
        **value}).status, 'OK')


def cursor_of(member):
    member.knows('its cursor', lambda: any(got.kept for got in member.heard))
    kept = [got.kept for got in member.heard if got.kept][-1]
    return {'stream': kept.stream, 'revision': kept.revision}


def two_users_share_a_room(lab):
    one, two = pair(lab)
    alice = enter(one, 'alice')
    epoch = alice.grant(GROUP).epoch
    bob = enter(two, 'bob', protocol='baton.v1.json')
    phone = enter(one, 'bob', device='phone')
    meet(alice, bob, phone)
    welcome = bob.heard[0].welcome
    equal('welcome', (welcome.group, welcome.device, welcome.token_ms),
          (PREFIX + ROOM, bob.name, 0))
    equal('the leader', (bob.leader.device, bob.leader.epoch),
          (alice.name, epoch))
    for keep in (True, False):
        equal('to a user', say(alice, b'psst', 'TARGET_USER', device='bob',
                               keep=keep).status, 'OK')
        equal('to all', say(alice, b'all', keep=keep).status, 'OK')
        for member in (bob, phone):
            equal('messages', [(got.device, got.data) for got in (
                member.delivery(), member.delivery())],
                [(alice.name, b'psst'), (alice.name, b'all')])
        say(bob, b'own', 'TARGET_USER', device='bob', keep=keep)
        say(bob, b'after', keep=keep)
        equal('only the other user', alice.delivery().data, b'after')
        equal('his other device', [phone.delivery().data for _ in range(2)],
              [b'own', b'after'])
    equal('half a name', say(alice, b'', 'TARGET_USER', device='bo').status,
          'NOT_FOUND')
    alice.answer(subscribe={})
    equal('write', put(bob).status, 'OK')
    equal('writer', alice.wait('the key', lambda got: got.shared is not None
                               and got.shared.keys).shared.keys[0].writer,
          bob.name)
    alice.answer(leave={'tab': 1, 'state': b'half done'})
    grant = bob.grant(GROUP)
    equal('hand-over', (grant.state, grant.epoch > epoch), (b'half done', True))


def nothing_leaves_a_room(lab):
    _, relay = start(lab)
    alice, bob = enter(relay, 'alice'), enter(relay, 'bob')
    other = alice.guest.join('other')
    meet(alice, bob)
    alice.answer(update={
        'tab': 1, 'set_features': True, 'features': ['print'],
        'capabilities': [{'key': 'BATTERY', 'value': 7}],
        'set_activity': True, 'activity': 'typing'})
    alice.guest.answer(update={'tab': 1, 'set_activity': True,
                               'activity': 'private'})
    put(alice.guest, 'private')
    say(alice.guest, b'private')
    say(alice, b'in the room', keep=True, writer=5, sequence=9)
    writer = bob.delivery().writer
    late = enter(relay, 'carol')
    for member in (bob, late):
        member.knows('her activity', lambda member=member: member.group[
            alice.name]['activity'] == 'typing')
        equal('shown', set(member.group[alice.name]),
              {'presence', 'tabs', 'activity'})
        member.answer(subscribe={})
        member.wait('the map', lambda got: got.shared is not None)
        for word in ('laptop', 'private', 'print', 'BATTERY'):
            assert word not in repr(member.heard), word
    # Bob has seen her writer's number, but can't make her messages late.
    for number in (5, writer):
        say(bob, b'', keep=True, writer=number, sequence=99)
        assert alice.delivery().writer != writer
    equal('her next', say(alice, b'', keep=True, writer=5, sequence=10).status,
          'OK')
    # Nor can he use up the id of her next message.
    for member in (bob, alice):
        say(member, member.name.encode(), keep=True, id=77)
    late.wait('hers', lambda got: got.delivery is not None
              and got.delivery.data == alice.name.encode())
    for outside in (alice.guest, bob.guest, other):
        outside.answer(update={'tab': 1})
        assert not any(got.delivery for got in outside.heard)
    equal('her own group', set(alice.guest.group), {'laptop'})
    equal('refused', [
        say(alice, b'', 'TARGET_BACKEND').status,
        alice.answer(claim={'tab': 1, 'key': 'k', 'ttl_ms': 1000}).status,
        alice.answer(open={**alice.open_of(2, 'one'), 'slot': 's/0',
                           'per_device': True}).status,
        say(alice.guest, b'', 'TARGET_USER', device='bob').status],
        ['UNSUPPORTED'] * 3 + ['INVALID'])
    # Even with the secret, a session stays its user's.
    thief = Guest(relay, 'mallory', ANY).join(
        ROOM, sessions=alice.sessions, secret=alice.secret)
    equal('her session', thief.until_closed().code, FORBIDDEN)
    closed = relay.device(PREFIX + ROOM).socket.until_closed()
    equal('a room as the user', closed.code, TOKEN)


def the_claim_gives_each_right(lab):
    _, relay = start(lab)
    rooms = {'acme-*': ['read', 'send'], 'acme-hr*': [], 'acme-hr-all': ALL,
             'notes': 'read write', 'cafe\u0301': 'read', 'blind': ['write']}
    guest = Guest(relay, 'alice', rooms)
    for room, sends, writes, leads in (
            ('acme-1', True, False, False), ('acme-hr-all', True, True, True),
            ('notes', False, True, False), (' caf\u00e9', False, False, False)):
        member = guest.join(room)
        if leads:
            member.grant(GROUP)
        member.knows('a session', lambda member=member: member.sessions)
        equal(room, [say(member, b'').status, put(member).status,
                     member.answer(subscribe={}).status],
              ['OK' if may else 'NOT_ALLOWED' for may in (sends, writes, True)])
        equal('it leads', any(got.grant for got in member.heard), leads)
    for room in ('acme', 'acme-hr-2', 'notes2', 'blind'):
        equal(room, refusal(guest, room).code, FORBIDDEN)
    equal('no claim', refusal(Guest(relay, 'bob')).code, FORBIDDEN)
    for wrong in (['a'], {'a*b': ALL}, {'a': ['admin']}, {'a': True},
                  {'%0100d' % n: [] for n in range(90)}):
        closed = Guest(relay, 'bob', wrong).socket.until_closed()
        equal(repr(wrong)[:30], closed.code, TOKEN)


def the_tool_signs_and_shows_rooms(lab):
    _, relay = start(lab)

    def tool(verb, *arguments):
        return subprocess.run(
            [os.path.join(BIN, 'baton-token'), verb, '--secret-file',
             relay.settings['secret-file'], *arguments],
            capture_output=True, text=True, timeout=PATIENCE, check=False)
    for rooms in ('acme-*=read send,board-7',
                  json.dumps({'acme-*': ['read', 'send'], 'board-7': ALL})):
        text = tool('sign', '--ns', 'acme', '--user', 'al', '--rooms',
                    rooms).stdout.strip()
        equal('check', tool('check', text).stdout.splitlines()[-2:],
              ['room        acme-*: read send',
               'room        board-7: read write send lead'])
    for wrong in (('--user', 'al', '--rooms', 'a=admin'),
                  ('--user', 'al', '--rooms', '{'), ('--user', PREFIX + 'a')):
        equal(repr(wrong), tool('sign', *wrong).returncode, 1)


def a_new_token_narrows_or_ends(lab):
    _, relay = start(lab)
    guest = Guest(relay, 'alice', ANY)
    kept, narrowed, demoted, ended = (guest.join(room) for room in 'abcd')
    demoted.grant(GROUP)
    # A relay takes one token in 2 s. Leaders get a ping every 1.5 s.
    guest.knows('the fourth ping', lambda: sum(
        got.ping is not None for got in guest.heard) >= 4)
    guest.answer(token={'token': token('alice', {
        'a': ALL, 'b': ['read', 'lead'], 'c': ['read']})})
    equal('ends', [demoted.until_closed().code, ended.until_closed().code],
          [TOKEN, FORBIDDEN])
    equal('writes', [put(kept).status, put(narrowed).status,
                     say(narrowed, b'').status],
          ['OK', 'NOT_ALLOWED', 'NOT_ALLOWED'])


def the_backend_admits_and_removes(lab):
    cluster, one = start(lab)
    two = Gateway(lab, cluster, 'two').start()
    backend = Relay(cluster)
    admit(backend, 'bob', 'read write send lead')
    bob = enter(one, 'bob', {})
    epoch = bob.grant(GROUP).epoch
    phone = enter(two, 'bob', device='phone')
    alice = enter(two, 'alice')
    meet(alice, bob, phone)
    limited = enter(one, 'bob', {}, device='screen',
                    claims={'baton_scope': 'session presence read'})
    equal('a restricted token', put(limited).status, 'NOT_ALLOWED')
    admit(backend, 'bob', 'read lead')
    until('he can\'t write', lambda: put(phone).status == 'NOT_ALLOWED')
    admit(backend, 'bob', 'none')
    for member in (bob, phone, limited):
        equal('removed', member.until_closed(1.0).code, REMOVED)
    equal('his claim', refusal(phone.guest).code, REMOVED)
    equal('other rooms', put(phone.guest.join('other')).status, 'OK')
    meet(alice)
    assert alice.grant(GROUP).epoch > epoch
    admit(backend, 'bob', None)
    Guest(one, 'bob', ANY).join(ROOM).grant()
    equal('without a claim', refusal(Guest(one, 'bob')).code, FORBIDDEN)


def a_full_state_prevents_no_removal(lab):
    cluster, relay = start(lab)
    lab.baton(cluster, 'policy', 'set', 'acme', '-', stdin='{"keys_max":1}')
    backend = Relay(cluster)
    admit(backend, 'bob', 'read', 'other')
    bob = enter(relay, 'bob')
    equal('his keys', [put(bob.guest, key).status for key in (
        'a', 'b', admission_key(ROOM, 'bob'))], ['OK', 'LIMIT', 'NOT_ALLOWED'])
    admit(backend, 'bob', 'none')
    equal('removed', bob.until_closed().code, REMOVED)


def no_join_without_the_cluster(lab):
    cluster, relay = start(lab, hello_ms=500)
    alice = enter(relay, 'alice')
    for node in cluster:
        node.kill()
    equal('a join', refusal(alice.guest, 'other').code, BUSY)
    equal('a member stays', say(alice, b'').status, 'OK')


def forget_and_revoke_reach_members(lab):
    cluster, relay = start(lab)
    alice, bob, carol = (enter(relay, user)
                         for user in ('alice', 'bob', 'carol'))
    meet(alice, bob, carol)
    lab.baton(cluster, 'forget', 'acme/alice')
    equal('her device', alice.guest.socket.until_closed().code, FORGOTTEN)
    assert 'alice' not in repr(lab.sessions(cluster, 'acme'))
    say(bob, b'still here')
    equal('the others stay', carol.delivery().data, b'still here')
    bob.grant(GROUP)
    relay.ok('/v1/revoke', user='carol')
    equal('revoked', carol.guest.socket.until_closed().code, TOKEN)
    until('only bob is in', lambda: relay.metric('memberships') == 1)
    lab.baton(cluster, 'forget', 'acme/' + PREFIX + ROOM)
    equal('the room', bob.until_closed().code, FORGOTTEN)
    equal('his own group', put(bob.guest).status, 'OK')


def forget_erases_a_member_from_the_data(lab):
    cluster, relay = start(lab)
    alice, bob = enter(relay, 'alice'), enter(relay, 'bob')
    meet(alice, bob)
    cursor = cursor_of(alice)
    put(bob)
    say(bob, b'from him', keep=True)
    say(alice, b'for him', 'TARGET_USER', device='bob', keep=True)
    say(alice, b'for it', 'TARGET_DEVICE', device=bob.name, keep=True)
    relay.ok('/v1/send', room=ROOM, user='bob', data='for him')
    say(alice, b'for all', keep=True)
    lab.baton(cluster, 'forget', 'acme/bob')
    version = relay.ok('/v1/state', op='get', room=ROOM, key='colour')
    equal('the version', (version['writer'], version.get('user')), ('', None))
    # Even he gets nothing of his past, if he signs up again.
    back = Guest(relay, 'bob', ANY).join(ROOM, tabs=('two',),
                                         more={'kept': cursor})
    equal('the first message', back.delivery().data, b'for all')
    assert any(got.kept and got.kept.gap for got in back.heard)


def a_membership_moves_and_says_goodbye(lab):
    cluster, one = start(lab, origin=ORIGIN, drain_ms=60000)
    two = Gateway(lab, cluster, 'two', origin=ORIGIN).start()
    alice = enter(one, 'alice')
    epoch = alice.grant(GROUP).epoch
    bob = enter(two, 'bob')
    cursor = cursor_of(alice)
    one.process.signal(15)
    alice.guest.wait('go_away', lambda got: got.go_away is not None)
    alice.guest.close()
    equal('its exit', one.process.ended(), 0)
    assert not any(got.go_away for got in alice.heard)
    say(bob, b'meanwhile', keep=True)
    back = Guest(two, 'alice', ANY).join(
        ROOM, sessions=alice.sessions, secret=alice.secret,
        more={'kept': cursor})
    back.knows('the same epoch, and the message', lambda: any(
        got.grant and got.grant.level == GROUP and got.grant.epoch == epoch
        for got in back.heard) and any(got.delivery for got in back.heard))

    def goodbye(user, state):
        return post(two, wire.encode('TabFrame', {'hello': {
            'version': 1, 'token': token(user), 'device': 'laptop',
            'user': 'acme/' + PREFIX + ROOM, 'tabs': [back.open_of(1, 'one')]}})
            + wire.encode('TabFrame', {'leave': {'tab': 1, 'state': state}}))
    goodbye('mallory', b'forged')
    equal('answer', goodbye('alice', b'half done'), 200)
    equal('state', bob.grant(GROUP).state, b'half done')


def limits_have_names(lab):
    _, relay = start(lab, room_connections_max=3, user_connections_max=2,
                     room_messages_per_second=1, memberships_max=104)

    def refused(guest, room, code, words):
        closed = refusal(guest, room)
        equal(words, (closed.code, words in closed.reason), (code, True))
    alice = enter(relay, 'alice')
    alice.guest.join(ROOM, tabs=())
    refused(alice.guest, ROOM, ROOMS, 'user-connections-max')
    bob = enter(relay, 'bob')
    carol = Guest(relay, 'carol', ANY)
    refused(carol, ROOM, ROOMS, 'room-connections-max')
    refused(carol, 'x' * 118, ROOMS, '117 bytes')
    refused(carol, 'a/b', PROTOCOL, 'a room\'s name')
    refused(Guest(relay, 'x' * 112, ANY), 'a', ROOMS, '111 bytes')
    busy = until('the room is busy', lambda: say(bob, b'').message)
    assert 'room-messages-per-second' in busy, busy
    members = [carol.join('%0117d' % n, tabs=()) for n in range(100)]
    refused(carol, 'more', ROOMS, '100 rooms')
    carol.knows('all welcomes', lambda: all(one.heard for one in members))
    bob.guest.join('last')
    refused(bob.guest, 'more', BUSY, 'memberships-max')
    members[0].close()
    carol.join('more').grant(GROUP)
    # A flood ends its membership alone.
    for _ in range(1100):
        members[1].send(update={'tab': 1})
    equal('a flood', members[1].until_closed().code, RATE)
    equal('the device stays', put(carol).status, 'OK')


def wrong_frames(lab):
    _, relay = start(lab)
    hello = {'hello': {'version': 1}}
    for protocol in ('baton.v1', 'baton.v1.json'):
        for room in ({'join': 'a', 'frame': hello},
                     {'number': 1, 'join': 'b', 'frame': hello},
                     {'number': 1, 'frame': {'room': {'number': 1}}}):
            guest = Guest(relay, 'alice', ANY, protocol=protocol)
            guest.join('a')
            guest.send(room=room)
            equal(repr(room), guest.socket.until_closed().code, PROTOCOL)
    guest = Guest(relay, 'bob', ANY)
    for frame in (hello, {'token': {'token': token('bob')}}, {}):
        member = guest.join('a', tabs=())
        member.send(**frame)
        equal(repr(frame), member.until_closed().code, PROTOCOL)
        member.send(echo={'seq': 1})
    equal('the device stays', put(guest).status, 'OK')
    early = ws.Device(relay.address, '', hello=False)
    early.send(room={'number': 1, 'join': 'a', 'frame': hello})
    equal('before the hello', early.socket.until_closed().code, PROTOCOL)


def a_crowd_gets_in(lab):
    """More members than a user may have devices. tests/bench/rooms.py has
    1,000."""
    relays = pair(lab)
    members = [Guest(relays[n % 2], 'u%d' % n, ANY, tabs=()).join(ROOM)
               for n in range(140)]
    for one in members:
        one.knows('all members', lambda: len(one.group) == len(members))
    members[0].send(send={'tab': 1, 'target': 'TARGET_ALL', 'keep': True})
    for one in members[1:]:
        one.delivery()


if __name__ == '__main__':
    run([two_users_share_a_room, nothing_leaves_a_room,
         the_claim_gives_each_right, the_tool_signs_and_shows_rooms,
         a_new_token_narrows_or_ends, the_backend_admits_and_removes,
         a_full_state_prevents_no_removal, no_join_without_the_cluster,
         forget_and_revoke_reach_members, forget_erases_a_member_from_the_data,
         a_membership_moves_and_says_goodbye, limits_have_names, wrong_frames,
         a_crowd_gets_in])
