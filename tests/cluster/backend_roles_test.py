"""Named roles in the HTTP API, with real pages. Each answer must match the
relay's description."""
import concurrent.futures

from backend_calls import App, Page
from lab import BIN, equal, run, until
from openapi import DescribedGateway
from relay_ask_test import OPERATOR
from reports import Reports
from sse import Stream

SYNC = {'user': 'alice', 'role': 'sync'}


def start(lab, **settings):
    cluster = lab.cluster(size=1)
    # Only the cases move batons, however slow the pages are.
    lab.baton(cluster, 'policy', 'set', 'acme', '-', stdin=(
        '{"min_tenure_ms": 600000, "offer_ms": 60000, "yield_ms": 60000}'))
    return DescribedGateway(lab, cluster, **settings).start()


def has(found, **expected):
    equal(found, {name: found.get(name) for name in expected}, expected)


def status_of(relay, route, **body):
    return relay.post('/v1/' + route, body, OPERATOR)[0]


def contend(relay, device, **scope):
    return relay.ok('/v1/sessions', op='open', device=device, ttl_ms=600000,
                    **scope)


def renew_until(relay, session, field):
    def renew():
        session.update(relay.ok(
            '/v1/sessions', op='renew', session=session['session'],
            seen=session['seen'], wait_ms=1000))
        return session.get(field)
    until(field, renew)


def listed(relay, n, **group):
    until('%d roles' % n,
          lambda: len(relay.ok('/v1/presence', **group)['roles']) == n)
    return relay.ok('/v1/presence', **group)['roles']


def names_and_epochs(lab):
    relay = start(lab)
    has(relay.ok('/v1/leader', **SYNC), role='sync', holder=None, epoch=0)
    epoch = contend(relay, 'one', **SYNC)['epoch']
    contend(relay, 'two', **SYNC)
    leader = relay.ok('/v1/leader', **SYNC, value=True)
    has(leader['holder'], device='one')
    has(leader['backup'], device='two')
    slot = relay.ok('/v1/leader', user='alice', pool='sync', slot=0)
    has(slot, epoch=epoch, role=None)
    has(slot['holder'], device='slot')
    many = relay.ok('/v1/leader', users=['bob', 'alice'], role='sync')
    equal('a list', [one['epoch'] for one in many['leaders']], [0, epoch])
    has(listed(relay, 1, user='alice')[0], role='sync', scope='group',
        device='one', epoch=epoch)
    equal('a try',
          status_of(relay, 'sessions', op='open', **SYNC, **{'try': True}), 409)
    equal('a server gets no message',
          status_of(relay, 'send', **SYNC, data=1), 404)

    write = {'op': 'set', 'key': 'k', 'value': 1, 'epoch': epoch}
    for other in ({'user': 'alice'}, dict(SYNC, role='ring'),
                  dict(SYNC, user='bob'), {'room': 'alice', 'role': 'sync'}):
        has(relay.ok('/v1/verify', **other, epoch=epoch), valid=False)
        equal(other, status_of(relay, 'state', **other, **write), 409)
    has(relay.ok('/v1/verify', **SYNC, epoch=epoch), valid=True)
    relay.ok('/v1/state', **SYNC, **write)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        followers = [
            pool.submit(relay.ok, '/v1/leader', user='alice', **scope,
                        seen=leader['seen'], wait_ms=30000)
            for scope in ({'role': 'sync'}, {'pool': 'sync', 'slot': 0})]
        until('they wait',
              lambda: relay.metric('backend_followers_waiting') == 2)
        equal('demoted', status_of(relay, 'demote', **SYNC, reason='test'), 200)
        equal('followers', [one.result()['holder']['device']
                            for one in followers], ['two', 'slot'])
    has(relay.ok('/v1/verify', **SYNC, epoch=epoch), valid=False)
    equal('a late write', status_of(relay, 'state', **SYNC, **write), 409)

    for one, same in (('e\u0301/x', '\xe9/x'), ('"' * 124,) * 2):
        epoch = contend(relay, 'one', user='bob', role=one)['epoch']
        has(relay.ok('/v1/leader', user='bob', role=same), epoch=epoch)
    for pool in ({}, {'pool': 'e\u0301'}, {'pool': 'a\u200b'}):
        opened = relay.ok('/v1/sessions', op='open', user='carol', slots=2,
                          ttl_ms=600000, **pool)
        equal(pool, [one['leads'] for one in opened['sessions']], [True] * 2)
    has(relay.ok('/v1/leader', user='carol', role='slots')['holder'],
        device='backend')
    equal('too long',
          status_of(relay, 'leader', user='bob', role='x' * 125), 400)


def watches(lab):
    reports = Reports(lab)
    relay = start(lab, namespace='acme',
                  **dict(reports.settings, webhook_events='role'))
    usual = Stream(relay.address)
    usual.until('synced')
    first = contend(relay, 'one', **SYNC)
    ring = contend(relay, 'one', user='alice', role='ring')
    stream = Stream(relay.address, '?user=alice&types=role')
    equal('the picture', sorted(
        (one['role'], one['device'], one['epoch'])
        for one in stream.until('synced') if one['type'] == 'role'),
        [('ring', 'one', ring['epoch']), ('sync', 'one', first['epoch'])])
    synced = stream.ids[-1]
    second = contend(relay, 'two', **SYNC)
    relay.ok('/v1/sessions', op='close', session=first['session'])
    changes = stream.until('role', device='two')
    relay.ok('/v1/sessions', op='close', session=second['session'])
    changes += stream.until('role', epoch=0)
    has(changes[-1], **SYNC, scope='group', device=None, tab=None, session=0)
    for one in stream.events:
        relay.description.check(one, {'$ref': '#/components/schemas/Event'}, '')
    resumed = Stream(relay.address, '?user=alice&types=role', synced)
    equal('resumed', resumed.until('synced')[:-1], changes)
    later = Stream(relay.address, '?user=alice&types=role').until('synced')
    equal('a later picture', [one['role'] for one in later[1:-1]], ['ring'])
    relay.ok('/v1/state', op='set', user='alice', key='k', value=1)
    equal('only for readers that ask', len(usual.until('state')), 1)
    until('the webhook', lambda: any(
        one.get('role') == 'ring' for one in reports.events()))
    equal('erased', status_of(relay, 'forget', user='alice'), 200)
    stream.until('forgotten')
    later = Stream(relay.address, '?user=alice&types=role').until('synced')
    equal('the picture after that', later[1:-1], [])


def states(lab):
    """Servers and commands see a role's state as it was left, and slots see
    its stored form."""
    cluster = lab.cluster(size=1)
    relay = DescribedGateway(lab, cluster).start()

    def leave(op, **state):
        held = contend(relay, 'one', **SYNC, stop_ms=60000)
        if op == 'save':
            relay.ok('/v1/sessions', op=op, session=held['session'],
                     epoch=held['epoch'], **state)
        relay.ok('/v1/sessions', op='close', session=held['session'],
                 **(state if op == 'close' else {}))

    def inherit(**scope):
        answer = relay.ok('/v1/sessions', op='open', ttl_ms=600000, **scope)
        held, = answer.get('sessions', [answer])
        relay.ok('/v1/sessions', op='close', session=held['session'])
        return held

    for op in ('close', 'save'):
        for state in ({'state': {'device': 1}}, {'state_base64': '/wA='},
                      {'state': [7]}):
            leave(op, **state)
            has(inherit(**SYNC), **state)
    save = f'"$0/baton" --endpoints {cluster.endpoints()} save'
    for n, end in ((7, save + '; rm "$BATON_STATE_FILE"'), (8, 'true')):
        lab.plain(cluster, 'elect', 'acme/alice', '--role', 'sync', '--',
                  'sh', '-ec', f'test "$(cat "$BATON_STATE_FILE")" = "[{n}]"; '
                  f'echo -n "[{n + 1}]" > "$BATON_STATE_FILE"; {end}', BIN)
        has(inherit(user='alice', pool='sync', slots=1),
            state={'device': [n + 1]})
    equal('too long', relay.post('/v1/sessions', {
        'op': 'close', 'session': contend(relay, 'one', **SYNC)['session'],
        'state': 'x' * 65524})[0], 413)


def check_hand_offs(relay, page, **scope):
    """The state goes from the page to a server, and back."""
    server = contend(relay, 'server', **scope)
    equal('to the server', status_of(relay, 'handoff', **scope), 200)
    renew_until(relay, server, 'leads')
    has(server, state={'from': 'page'})
    until('the page waits', lambda: relay.ok('/v1/leader', **scope)['backup'])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        back = pool.submit(status_of, relay, 'handoff', **scope)
        renew_until(relay, server, 'yield_ms')
        relay.ok('/v1/sessions', op='yield', session=server['session'],
                 epoch=server['epoch'], state=[7])
        equal('to the page', back.result(), 200)
    equal('its state', page.first('inherited'), [7])


def pages(lab):
    app = App(lab)
    relay = start(lab, **app.settings)
    Page(lab, relay, 'phone').first('epoch')
    page = Page(lab, relay, 'laptop')
    equal('vacant', status_of(relay, 'send', **SYNC, data=1), 404)
    epoch = page.call('lead', to='sync')['answer']
    has(relay.ok('/v1/leader', **SYNC)['holder'], device='laptop', tab='one')
    has(relay.ok('/v1/verify', **SYNC, epoch=epoch), valid=True)
    listed(relay, 1, user='alice')
    relay.ok('/v1/send', **SYNC, data='hello')
    equal('a message', page.first('heard'), 'hello')
    has(relay.ok('/v1/send', **SYNC, data=1, wait_ms=30000), device='laptop',
        data=['sync', 1])
    page.call('request', 1, as_leader=True)
    has(app.calls[-1], role='sync', role_epoch=epoch, epoch=0)
    page.call('request', 1)
    has(app.calls[-1], role=None, role_epoch=None)
    check_hand_offs(relay, page, **SYNC)


def devices(lab):
    relay = start(lab)
    for device in ('laptop', 'phone'):
        Page(lab, relay, device).call('lead', to='sync', per='device')
    listed(relay, 2, user='alice')
    picture = Stream(relay.address, '?types=role').until('synced')[1:-1]
    equal('both', sorted((one['scope'], one['device']) for one in picture),
          [('device', 'laptop'), ('device', 'phone')])
    has(relay.ok('/v1/leader', **SYNC), holder=None)
    for device in ('laptop', 'phone'):
        has(relay.ok('/v1/leader', **SYNC, device=device)['holder'],
            device=device, tab='one')
        has(relay.ok('/v1/send', **SYNC, device=device, data=1, wait_ms=30000),
            device=device, data=['sync', 1])


def rooms(lab):
    relay = start(lab)
    host = {'room': 'board', 'role': 'host'}
    relay.ok('/v1/admit', room='board', user='alice',
             rights=['read', 'send', 'lead'])
    page = Page(lab, relay, 'laptop')
    epoch = page.call('lead', to='host', room='board')['answer']
    has(relay.ok('/v1/leader', **host)['holder'], user='alice')
    has(listed(relay, 1, room='board')[0], role='host', user='alice')
    has(Stream(relay.address, '?types=role').until('role')[-1], **host,
        member='alice')
    has(relay.ok('/v1/send', **host, data=1, wait_ms=30000), data=['host', 1])
    relay.ok('/v1/state', op='set', **host, epoch=epoch, key='k', value=1)
    check_hand_offs(relay, page, **host)


if __name__ == '__main__':
    run([names_and_epochs, watches, states, pages, devices, rooms])
