"""Tokens that are bound to a device's key, and that key in the history."""
import json
import os
import subprocess

import links
import release
import wire
import ws
from device_key import Key, hash_of, thumbprint
from gateway import SECRET, Gateway, backend_token
from goodbyes import ORIGIN, body_of, post
from lab import BIN, Relay, clean_environment, equal, path_of, run, until
from room_members import ANY, ROOM, enter, put, say
from rooms import Guest
from sse import Stream

OWN, OTHER = Key(), Key()
GROUP = 'LEVEL_GROUP'


def bound(key=OWN, **claims):
    return ws.token(SECRET, cnf={'jkt': key.jkt}, **claims)


def offer(relay, token, **options):
    return ws.Device(relay.address, 'DPoP ' + token, **options)


def proven(relay, token=None, **options):
    token = token or bound()
    device = offer(relay, token, **options)
    device.send(proof=OWN.answer(device, token))
    device.wait('a welcome', lambda got: got.welcome is not None)
    return device


def refused(what, device, words, code=4101):
    """Returns the frames that came before the end."""
    before = len(device.heard)
    try:
        device.wait(what, lambda got: False)
    except ws.Closed as end:
        equal(what, (end.code, words in end.reason or end.reason), (code, True))
    return device.heard[before:]


def never_admitted(what, device, words, code=4101):
    refused(what, device, words, code)
    assert all(got.challenge is not None for got in device.heard), device.heard


def a_copied_token_is_refused(lab):
    cluster = lab.cluster(size=1)
    relay, other = (Gateway(lab, cluster, name, hello_ms=ms).start()
                    for name, ms in (('one', 60000), ('two', 1000)))
    token = bound()
    owner = offer(relay, token)
    recorded = OWN.answer(owner, token)
    owner.send(open=owner.open_of(2, 'two'))  # it waits behind the hello
    owner.send(proof=recorded)
    owner.knows('both sessions', lambda: len(owner.sessions) == 2)
    assert owner.heard[1].welcome.features & 2048, owner.heard

    # @baton/client 0.4.0 looks for "device's key" and "cnf.jkt" in a reason.
    never_admitted('as a bearer', ws.Device(relay.address, token),
                   "device's key: expected a proof by a page with "
                   'deviceKey, or device-keys = lenient')
    never_admitted('unbound', offer(relay, ws.token(SECRET)),
                   'cnf.jkt is missing')
    never_admitted('no proof', offer(other, token),
                   "no proof of the device's key", 4007)
    for what, words, make in (
            ('another key', 'cnf.jkt, not by another one',
             lambda nonce: OTHER.proof('baton-proof', hash_of(token), nonce)),
            ('its signature', 'a new proof', lambda nonce: dict(
                OTHER.proof('baton-proof', hash_of(token), nonce),
                key=OWN.public)),
            ('replayed', 'a new proof', lambda nonce: recorded),
            ('another token', 'a new proof', lambda nonce: OWN.proof(
                'baton-proof', hash_of(bound(jti='x')), nonce)),
            ("a goodbye's", 'a new proof',
             lambda nonce: OWN.proof('baton-goodbye', hash_of(token), nonce)),
            ('no signature', 'a new proof', lambda nonce: {'key': OWN.public}),
            ('a short key', '65 bytes', lambda nonce: {'key': b'\4'})):
        copy = offer(relay, token, device='copy')
        copy.send(proof=make(copy.next().challenge.nonce))
        never_admitted(what, copy, words)

    flood = offer(relay, token, device='copy')
    for _ in range(5):
        flood.send(leave={'tab': 1, 'state': bytes(65000)})
    never_admitted('too much behind the hello', flood, 'too many', 4003)
    equal('devices', {one['device'] for one in lab.sessions(cluster, 'acme')},
          {'laptop'})
    owner.send(proof=recorded)
    refused('a second answer', owner, 'no challenge')
    proven(relay, device='json', protocol='baton.v1.json').grant()


def a_renewal_keeps_its_key(lab):
    relay = Gateway(lab, lab.cluster(size=1)).start()
    good, swaps, drops, replays = (
        proven(relay, device=name) for name in 'abcd')
    adds = relay.device(device='e')
    adds.grant()
    adds.obey_token_limit()  # it connected last

    def renew(device, token, key):
        number = device.send(True, token={'token': 'DPoP ' + token})
        return number, key.answer(device, token)

    token = bound(ttl=7200)
    number, proof = renew(good, token, OWN)
    equal('meanwhile', good.answer(update={'tab': 1}).status, 'OK')
    assert all(got.re != number for got in good.heard), good.heard
    good.send(proof=proof)
    welcome = good.wait('its time', lambda got: got.re == number).welcome
    assert welcome.token_ms > 7000000, welcome

    renew(replays, token, OWN)
    replays.send(proof=proof)
    refused('a replayed proof', replays, 'a new proof')
    swaps.send(proof=renew(swaps, bound(OTHER), OTHER)[1])
    refused('another key', swaps, "can't change")
    adds.send(proof=renew(adds, token, OWN)[1])
    refused('a first key', adds, "can't change")
    drops.send(token={'token': ws.token(SECRET)})
    refused('no key', drops, "can't change the device's key")


def a_goodbye_needs_its_proof(lab):
    relay = Gateway(lab, lab.cluster(size=1), origin=ORIGIN).start()
    token = bound()
    laptop = proven(relay, token)
    laptop.grant(GROUP)
    phone = relay.device(device='phone')
    phone.grant()
    session = laptop.sessions[1]
    body = body_of(laptop, token='DPoP ' + token)

    def signed(key=OWN, of=token, number=session, device='laptop'):
        return body + wire.encode('TabFrame', {'proof': key.proof(
            'baton-goodbye', hash_of(of), number, device)})

    for what, wrong, status in (
            ('as a bearer', body_of(laptop, token=token), 403),
            ('no proof', body, 403), ('key', signed(key=OTHER), 403),
            ('token', signed(of=bound(jti='x')), 403),
            ('session', signed(number=session + 1), 403),
            ('device', signed(device='phone'), 403),
            ('more', signed() + b'\0', 400)):
        equal(what, post(relay, wrong), status)
    equal('the tab stays', laptop.answer(update={'tab': 1}).status, 'OK')
    equal('its own', post(relay, signed()), 200)
    equal('state', phone.grant(GROUP).state, b'half done')


def baton_token(*arguments):
    made = subprocess.run(
        [os.path.join(BIN, 'baton-token'), *arguments], check=False,
        env=clean_environment(), capture_output=True, text=True, timeout=60)
    return made.returncode, made.stdout.strip() or made.stderr


def the_setting_decides(lab):
    equal('the example of RFC 9449', thumbprint(
        'l8tFrhx-34tV3hRICRDY9zCkDlpBhF42UQUfWVAWBFs',
        '9VE4jf_Ok_o64zbTTlcuNJajHmt6v9TDVrU0CdvGRDA'),
        '0ZcOCORZNYy-DWpqq30jZyJGHTN0d2HglBV3uiguA4I')
    cluster = lab.cluster(size=1)
    check, require, lenient = (
        Gateway(lab, cluster, name, device_keys=name).start()
        for name in ('check', 'require', 'lenient'))
    secret = ('--secret-file', check.settings['secret-file'])
    sign = ('sign', *secret, '--ns', 'acme', '--user', 'alice', '--jkt')
    token = baton_token(*sign, OWN.jkt)[1]
    code, shown = baton_token('check', *secret, token)
    equal('check', (code, 'device key  ' + OWN.jkt in shown), (0, True))
    equal('no thumbprint', baton_token(*sign, OWN.jkt + '=')[0], 1)

    for number, relay in enumerate((check, require, lenient)):
        proven(relay, token, device='proven-%d' % number).close()
        copy = offer(relay, token)
        copy.send(proof=OTHER.answer(copy, token))
        never_admitted('a wrong proof', copy, 'not by another one')
        equal('a backend', relay.post('/v1/leader', {'user': 'alice'})[0], 200)
        for path_token in (backend_token(cnf={'jkt': OWN.jkt}), token):
            status, answer = relay.post('/v1/leader', {'user': 'a'}, path_token)
            equal('bound, by HTTP',
                  status == 401 and 'device-keys = lenient' in str(answer),
                  relay is not lenient)
        if relay is not lenient:
            equal('a watch', relay.get(
                '/v1/watch', Authorization='Bearer ' + backend_token(
                    cnf={'jkt': OWN.jkt}))[0], 401)
            never_admitted('an HTTP link', ws.Device(
                relay.address, token, way=links.Link), 'deviceKey')
    ws.Device(lenient.address, token, 'bearer').grant()
    for number, cnf in enumerate(({'x5t#S256': OWN.jkt}, {'jwk': {}}, 'text')):
        claims = {'cnf': cnf}
        check.device('other-%d' % number, claims=claims).grant()
        never_admitted(cnf, require.device(claims=claims), 'device-keys')
    for jkt in ('', None, 7, OWN.jkt + 'A', OWN.public.hex()):
        never_admitted(jkt, check.device(claims={'cnf': {'jkt': jkt}}),
                       '43 characters')


def an_older_relay_admits_no_key(lab):
    """web/src/wire/older-relays.ts knows these relays by their words."""
    cluster = lab.cluster(size=1, compatible_with=release.FIRST)
    for version, words in ((release.FIRST, "isn't taken here"),
                           ('0.3.0', 'a header of JSON')):
        program = os.path.join(release.programs(version), 'baton-relay')
        relay = Gateway(lab, cluster, version, program=program)
        never_admitted(version, offer(relay.start(), bound()), words)


def the_history_follows_a_session(lab):
    cluster = lab.cluster(size=1)
    relay, other = (Gateway(lab, cluster, name).start()
                    for name in ('one', 'two'))
    stream = Stream(relay.address, '?types=presence,message')
    usual = Stream(relay.address)
    stream.until('synced')
    usual.until('synced')
    first = proven(relay, device='secret-pc', tabs=('secret-tab',))
    first.grant()
    session = first.sessions[1]
    page = proven(other, device='secret-pc', tabs=('secret-tab',),
                  sessions=first.sessions, secret=first.secret)
    page.grant()
    equal('sent', page.answer(send={
        'tab': 1, 'target': 'TARGET_ALL', 'keep': True, 'id': 7007,
        'kind': 'secret-kind', 'data': b'1'}).status, 'OK')
    posted = relay.ok('/v1/send', user='alice', data=1, kind='secret-news')
    equal('put', page.answer(put={'key': 'k', 'id': 1}).status, 'OK')

    def history():
        names = ('event', 'text', 'sender', 'sender_tab', 'sender_session',
                 'message_id', 'device_key')
        return [[str(one[name]) for name in names if one.get(name)]
                for one in lab.baton(cluster, 'events', 'acme', '--from', 1)
                if 'sender' in one or 'device_key' in one]

    equal('history', history(), [
        ['session_opened', OWN.jkt], ['session_attached', OWN.jkt],
        ['message_kept', 'secret-kind', 'secret-pc', 'secret-tab',
         str(session), '7007', OWN.jkt],
        ['message_kept', 'secret-news', 'server', posted['id']],
        ['key_set', 'k', 'secret-pc', OWN.jkt]])
    line = ('secret-kind  id 7007  sender secret-pc/secret-tab  session %d  '
            'key %s' % (session, OWN.jkt))
    assert line in lab.plain(cluster, 'events', 'acme', '--from', 1)[0]
    *seen, kept = stream.until('message')
    equal('presence', [one['device_key'] for one in seen], [OWN.jkt] * 2)
    equal('message', dict(kept, revision=0), {
        'type': 'message', 'user': 'alice', 'sender': 'secret-pc',
        'tab': 'secret-tab', 'session': session, 'kind': 'secret-kind',
        'message_id': '7007', 'device_key': OWN.jkt, 'revision': 0})
    assert all(one['type'] != 'message' for one in usual.until('state'))

    equal('a long name', Relay(cluster).command('post_message', {
        'group': path_of('acme/alice'), 'sender': 'x' * 129}).status, 'INVALID')
    lab.baton(cluster, 'forget', 'acme/alice')
    equal('left', history(), [])
    left = json.dumps(lab.baton(cluster, 'events', '--from', 1))
    for name in ('secret', 'alice', '"7007"', posted['id'], OWN.jkt):
        assert name not in left, (name, left)


def each_connection_is_in_the_history(lab):
    """The tab returns to its relay: with its key, with another, and without."""
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster).start()
    page = proven(relay)
    page.grant()
    wanted = [('session_opened', 'laptop', OWN.jkt)]

    def recorded():
        return wanted == [
            (one['event'], one['device'], one.get('device_key'))
            for one in lab.baton(cluster, 'events', 'acme', '--from', 1)
            if one['event'].startswith('session_')]

    for key, way in ((OWN, ws.Socket), (OTHER, links.Link), (None, ws.Socket)):
        same = {'sessions': page.sessions, 'secret': page.secret, 'way': way}
        if key:
            token = bound(key)
            page = offer(relay, token, **same)
            page.send(proof=key.answer(page, token))
        else:
            page = relay.device(**same)
        wanted.append(('session_attached', 'laptop', key and key.jkt))
        until('its event', recorded)


def a_room_has_the_key_until_its_user_is_erased(lab):
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster).start()
    token = bound(baton_rooms=ANY)
    guest = Guest(relay, 'alice', hello=False)
    guest.send(hello={'version': 1, 'token': 'DPoP ' + token,
                      'device': 'laptop'})
    alice = guest.join(ROOM)  # it waits behind the hello
    guest.send(proof=OWN.answer(guest, token))
    alice.knows('its session', lambda: alice.sessions)
    bob = enter(relay, 'bob')
    for member in (alice, bob):
        equal('sent', say(member, b'1', keep=True).status, 'OK')
        equal('put', put(member).status, 'OK')

    def senders():
        return [(one['sender'], one.get('device_key'))
                for one in lab.baton(cluster, 'events', '--from', 1)
                if 'sender' in one]

    his = [(bob.name, None)] * 2
    equal('senders', senders(), [(alice.name, OWN.jkt)] * 2 + his)
    lab.baton(cluster, 'forget', 'acme/alice')
    equal('left', senders(), his)
    left = json.dumps(lab.baton(cluster, 'events', '--from', 1))
    assert 'alice' not in left and OWN.jkt not in left, left


if __name__ == '__main__':
    run([a_copied_token_is_refused, a_renewal_keeps_its_key,
         a_goodbye_needs_its_proof, the_setting_decides,
         an_older_relay_admits_no_key, the_history_follows_a_session,
         each_connection_is_in_the_history,
         a_room_has_the_key_until_its_user_is_erased])
