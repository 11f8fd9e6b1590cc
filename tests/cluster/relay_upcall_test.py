"""Pages send to the backend and ask it: the real library in Node.js, real
relays, and an app on loopback."""
import base64
import os
import signal
import subprocess

import ws
from backend_calls import App, Page
from gateway import SECRET, Gateway
from lab import BIN, PATIENCE, equal, free_port, run, until


def error(status, maybe_done, **more):
    return dict(more, status=status, maybeDone=maybe_done)


def bytes_of(call):
    return base64.b64decode(call['data_base64'])


def is_valid(relay, call):
    return relay.ok('/v1/verify', user='alice', epoch=call['epoch'])['valid']


def check_responses(app, page):
    for kind, expected in (
            ('echo', {'answer': {'ü': [1]}}),
            ('empty', {}),
            ('text', {'answer': 'fine'}),
            ('bytes', {'bytes': [49, 50]}),
            ('longest', {'answer': 'x' * 65536}),
            ('too long', error('FAILED', True, httpStatus=200)),
            ('refuse', error('REFUSED', False, httpStatus=402,
                             data={'why': 'no credit'})),
            ('crash', error('FAILED', True, httpStatus=500)),
            ('hang up', error('UNKNOWN', True))):
        equal(kind, page.call('request', {'ü': [1]}, kind=kind), expected)
        accepted = expected.get('httpStatus') == 200 or 'status' not in expected
        equal(kind, page.call('send', kind=kind), {} if accepted else expected)
        equal('each once', [call['type'] for call in app.of(kind)],
              ['request', 'message'])
    for verb in ('send', 'request'):
        page.call(verb, bytes=[49, 50])
        equal('bytes', bytes_of(app.calls[-1]), b'12')
    many = [page.begin('request', kind='longest') for _ in range(12)]
    equal('no long answer is dropped',
          {len(page.outcome(number)['answer']) for number in many}, {65536})
    assert 'Warning' not in page.process.said()


def check_json_protocol(app, relay):
    device = relay.device('bob', protocol='baton.v1.json')
    send = {'tab': 1, 'target': 'TARGET_BACKEND', 'request': 1, 'data': b'[7]',
            'device': 'other', 'name': 'other'}
    epoch = device.grant('LEVEL_GROUP').epoch
    got = device.answer(send=send)
    equal('reply', (got.status, got.reply.http_status, got.reply.data),
          ('OK', 200, b'[7]'))
    call = app.calls[-1]
    equal('sender', [call[name] for name in ('user', 'device', 'tab', 'epoch')],
          ['bob', 'laptop', 'one', epoch])
    assert call['id'] != '0'
    for data in (b'1,"user":"alice"', b'"\xff"', b'1\0'):
        device.answer(send=dict(send, data=data))
        call = app.calls[-1]
        equal('no JSON', (call['user'], bytes_of(call)), ('bob', data))
    claim = dict(send, level='LEVEL_GROUP', epoch=epoch + 1)
    equal('a false claim', device.answer(send=claim).status, 'STALE_EPOCH')
    mute = relay.device('carol', claims={'baton_scope': 'session lead'})
    equal('permission', mute.answer(send=send).status, 'NOT_ALLOWED')
    assert app.calls[-1] is call, 'nothing was sent'


def check_a_term_that_ends(app, relay, leader, successor):
    held = leader.begin('send', kind='hold', as_leader=True)
    late = leader.begin('send', kind='late', as_leader=True)
    until('one waits', lambda: app.of('hold')
          and relay.metric('upcalls_waiting') == 1)
    token = ws.token(SECRET, 'admin', baton_scope='baton:backend baton:demote')
    demote = {'user': 'alice', 'reason': 'test'}
    equal('demoted', relay.post('/v1/demote', demote, token)[0], 200)
    successor.first('epoch')
    app.go.set()
    equal('under way', leader.outcome(held), {})
    equal('waiting', leader.outcome(late), error('STALE_EPOCH', False))
    assert not app.of('late') and not is_valid(relay, app.of('hold')[0])


def calls(lab):
    app = App(lab)
    # On a busy machine, neither the lease nor a held call may run out.
    relay = Gateway(lab, lab.cluster(size=1), ttl_ms=60000,
                    backend_timeout_ms=60000, **app.settings).start()
    laptop = Page(lab, relay, 'laptop')
    epoch = laptop.first('epoch')
    namesake = Page(lab, relay, 'backend')
    equal('answer', laptop.call('request', 7, kind='buy'), {'answer': 7})
    call = app.calls[0]
    leader = relay.ok('/v1/leader', user='alice')
    equal('body', call, {
        'type': 'request', 'namespace': 'acme', 'user': 'alice',
        'device': 'laptop', 'tab': 'one',
        'session': leader['holder']['session'], 'epoch': epoch,
        'device_epoch': 0,  # the page has no work for that scope
        'kind': 'buy', 'id': call['id'],
        'correlation': call['correlation'], 'data': 7})
    assert is_valid(relay, call)
    namesake.call('send')
    equal('it does not lead', app.calls[1]['epoch'], 0)
    laptop.call('send', 'hello', to={'device': 'backend'})
    equal('a device with that name', (namesake.first('heard'), len(app.calls)),
          ('hello', 2))
    check_responses(app, laptop)
    check_json_protocol(app, relay)
    until('failures are logged', lambda: relay.said('upcall_failed'))
    equal('failures', relay.metric('upcalls_failed_total'), 5)
    app.new_secret()
    until('the new secret signs', lambda: laptop.call('send') == {})
    check_a_term_that_ends(app, relay, laptop, namesake)


def a_relay_stops(lab):
    """The only relay would otherwise close its connections at once."""
    app = App(lab)
    relay = Gateway(lab, lab.cluster(size=1), drain_ms=60000,
                    backend_timeout_ms=60000, **app.settings).start()
    device = relay.device('carol')
    number = device.send(want_answer=True, send={
        'tab': 1, 'target': 'TARGET_BACKEND', 'kind': 'hold'})
    until('it runs', lambda: app.calls)
    relay.process.signal(signal.SIGTERM)
    device.wait('the notice', lambda got: got.go_away is not None)
    app.go.set()
    got = device.wait('the answer', lambda got: got.re == number)
    equal('accepted', got.status, 'OK')
    device.close()
    until('the relay stops', lambda: not relay.process.running())


def a_slow_app_and_a_lost_relay(lab):
    app = App(lab)
    relay = Gateway(lab, lab.cluster(size=1), backend_timeout_ms=60000,
                    **app.settings).start()
    alice, bob = Page(lab, relay, 'laptop'), Page(lab, relay, 'phone', 'bob')
    asked = [alice.begin('request', kind='hold') for _ in range(10)]
    until('eight run', lambda: len(app.calls) == 8
          and relay.metric('upcalls_waiting') == 2)
    equal('another user', bob.call('request', 1), {'answer': 1})
    sent = [bob.begin('send', n, kind='' if n else 'hold') for n in range(20)]
    until('they wait for the first', lambda: len(app.calls) == 10
          and relay.metric('upcalls_waiting') == 2 + 19)
    relay.process.signal(signal.SIGKILL)
    for number in asked:
        equal('no repeat', alice.outcome(number), error('UNKNOWN', True))
    app.go.set()
    until('the relay has ended', lambda: not relay.process.running())
    relay.log += '.again'
    relay.start()
    equal('all accepted', [bob.outcome(number) for number in sent], [{}] * 20)
    got = [call for call in app.calls if call['type'] == 'message']
    equal('in order', [call['data'] for call in got], [0] + list(range(20)))
    equal('ids', (got[0]['id'], len({call['id'] for call in got})),
          (got[1]['id'], 20))
    equal('requests', sum(call['user'] == 'alice' for call in app.calls), 8)


def without_an_answer(lab):
    app, cluster = App(lab), lab.cluster(size=1)
    secret = {'webhook_secret_file': app.secret_file}
    nobody = 'http://127.0.0.1:%d' % free_port()
    for name, settings, expected, words in (
            ('unset', dict(secret, webhook_url=app.url),
             error('UNSUPPORTED', False), 'backend-url'),
            ('down', dict(secret, backend_url=nobody),
             error('UNAVAILABLE', False), "can't reach"),
            ('slow', dict(app.settings, backend_timeout_ms=1000),
             error('UNKNOWN', True), 'in time')):
        relay = Gateway(lab, cluster, name, **settings).start()
        page = Page(lab, relay, name, name)
        for verb in ('send', 'request'):
            equal(name, page.call(verb, kind='hold'), expected)
            assert words in page.message, page.message
    until('the app has read a call', lambda: app.calls)
    equal('no webhook', {call['user'] for call in app.calls}, {'slow'})
    app.go.set()
    command = [os.path.join(BIN, 'baton-relay'), '--secret-file',
               app.secret_file, '--backend-url']
    for flags, words in (
            ([app.url], 'needs webhook-secret-file'),
            (['app', '--webhook-secret-file', app.secret_file], 'https://')):
        done = subprocess.run(command + flags, capture_output=True, text=True,
                              timeout=PATIENCE)
        assert done.returncode == 2 and words in done.stderr, done


if __name__ == '__main__':
    run([calls, a_slow_app_and_a_lost_relay, a_relay_stops, without_an_answer])
