"""An app whose pages call only lead("sync"). Every command and route must find
that leader, or point to its role."""
import json
import re
from typing import Any

import ws
from backend_calls import Page
from gateway import SECRET
from lab import Lab, equal, run, until
from manual_blocks import blocks
from openapi import DescribedGateway
from reports import Reports
from sse import Stream

ALICE = 'acme/alice'
OPERATOR = ws.token(SECRET, 'admin', baton_scope=(
    'baton:backend baton:handoff baton:demote baton:forget'))
POINTER = 'role "sync" is elected separately'


class SyncApp:
    """The laptop leads, and the phone is its backup."""

    def __init__(self, lab: Lab, **settings: Any) -> None:
        self.lab = lab
        self.cluster = lab.cluster(1)
        # Only the cases move the role, however slow the pages are.
        lab.baton(self.cluster, 'policy', 'set', 'acme', '-', stdin=json.dumps(
            {'min_tenure_ms': 600000, 'offer_ms': 60000, 'yield_ms': 60000}))
        self.relay = DescribedGateway(lab, self.cluster, **settings).start()
        self.epoch = Page(lab, self.relay, 'laptop', role='sync').first('epoch')
        self.phone = Page(lab, self.relay, 'phone', role='sync')
        until('a backup', lambda: self.post('leader', role='sync')['backup'])

    def post(self, route: str, code: int = 200, **body: Any) -> Any:
        status, answer = self.relay.post(
            '/v1/' + route, dict(body, user='alice'), OPERATOR)[:2]
        equal(answer, status, code)
        return answer

    def text(self, *words: Any, code: int = 0) -> str:
        return ''.join(self.lab.plain(self.cluster, *words, code=code))

    def claims(self, *words: str) -> list[Any]:
        events = self.lab.baton(self.cluster, 'events', *words, '--from', 1)
        return [one for one in events if one['event'] == 'claim_rejected']


def contains(text: str, *parts: str) -> None:
    assert all(part in text for part in parts), text


def commands_point_to_the_role(lab: Lab) -> None:
    app = SyncApp(lab)
    tabs = {one['device']: one for one in lab.sessions(app.cluster, ALICE)}
    phone = tabs['phone']['session']
    for code, words in (
            (2, f'leader {ALICE}'), (2, f'leader {ALICE} laptop'),
            (2, f'leader {ALICE} --role snyc'), (0, f'explain {ALICE}'),
            (0, f'why {ALICE} --role snyc'), (4, f'verify {ALICE} {app.epoch}'),
            (2, f'handoff {ALICE} --to {phone}'),
            (2, f'demote {ALICE} --reason slow'),
            (2, f'resign {ALICE} {app.epoch}'),
            (4, f'state set {ALICE} --epoch {app.epoch} key 1')):
        contains(app.text(*words.split(), code=code), POINTER, '--role')
    assert 'role' not in app.text('leader', 'acme/bob', code=2)

    equal('the built-in role', tabs['laptop']['role'], 'observer')
    equal('the named role', tabs['laptop']['named_roles'], [
        {'name': 'sync', 'per_device': False, 'role': 'leader',
         'epoch': str(app.epoch)}])
    for words, part in ((f'sessions {ALICE}', 'sync leader'),
                        ('sessions acme', 'sync backup'),
                        ('top', 'acme/alice (role sync) laptop/one'),
                        (f'why {ALICE}', 'laptop/one leads the role sync')):
        text = app.text(*words.split())
        assert part in text and not re.search('observer|#slot-', text), text

    app.text('handoff', ALICE, '--role', 'sync', '--to', phone)
    app.phone.call('lead', to='ring')
    text = app.text('why', ALICE, '--role', 'sync')
    assert 'phone/one leads the role sync' in text and 'ring' not in text, text


def routes_point_to_the_role(lab: Lab) -> None:
    app = SyncApp(lab)
    leader = app.post('leader')
    verified = app.post('verify', epoch=app.epoch)
    equal('the built-in role', (leader['holder'], verified['valid']),
          (None, False))
    equal('split brain', app.claims('acme'), [])
    listed = app.relay.ok('/v1/leader', users=['alice', 'bob'])['leaders']
    assert 'hint' not in listed[1], listed
    for answer in (leader, verified, listed[0]):
        contains(answer['hint'], POINTER)
    for answer in (
            app.post('send', 404, to='leader', data=1),
            app.post('send', 404, role='snyc', data=1),
            app.post('handoff', 404), app.post('demote', 404, reason='slow'),
            app.post('state', 409, op='set', key='k', value=1,
                     epoch=app.epoch)):
        contains(answer['message'], POINTER)
    for verb in ('send', 'request'):
        equal(verb, app.phone.call(verb, 1, to='leader')['status'], 'NOT_FOUND')
        contains(app.phone.message, POINTER)

    def from_node(rest: str, code: int) -> Any:
        status, _, body = app.cluster.leader().get('/v1/leader/' + ALICE + rest)
        equal(body, status, code)
        return json.loads(body) if code != 400 else body
    contains(from_node('', 404)['message'], POINTER, '?role=')
    holder = from_node('?role=sync', 200)
    equal('the holder', (holder['device'], holder['tab'], holder['epoch']),
          ('laptop', 'one', str(app.epoch)))
    from_node('/phone?role=sync', 404)
    for wrong in ('', '%01', '%ff', 'x' * 200):
        from_node('?role=' + wrong, 400)
    app.phone.call('lead', to='\xe9', per='device')
    until('both roles', lambda: '(per device)' in app.post('leader')['hint'])
    equal('device', from_node('/phone?role=e%CC%81', 200)['device'], 'phone')

    for letter in 'abcdefghij':
        app.phone.call('lead', to=letter + '"' * 123)
    until('more roles than a hint can list',
          lambda: 'others' in app.post('verify', epoch=app.epoch)['hint'])
    contains(app.post('verify', epoch=app.epoch)['hint'], 'NAME}.')


def the_backend_guide_finds_the_leader(lab: Lab) -> None:
    app = SyncApp(lab)
    guide = ''.join(blocks('docs/build/backend.md#Ask who leads', 'sh'))
    bodies = {route: json.loads(body) for route, body
              in re.findall(r"/v1/(\w+) .* -d '(.*)'", guide)}
    bodies['verify']['epoch'] = app.epoch
    bodies['send']['wait_ms'] = 30000
    for route, field, value in (('leader', 'epoch', app.epoch),
                                ('verify', 'valid', True),
                                ('send', 'device', 'laptop')):
        equal(route, app.post(route, **bodies[route])[field], value)


def a_false_claim_names_its_role(lab: Lab) -> None:
    reports = Reports(lab)
    app = SyncApp(lab, namespace='acme',
                  **dict(reports.settings, webhook_events='false_claim'))
    stream = Stream(app.relay.address, '?user=alice&types=false_claim')
    stream.until('synced')
    until('the webhook has begun', reports.events)
    current = app.post('handoff', role='sync')['epoch']
    for epoch in (app.epoch, 1 << 40):
        assert not app.post('verify', role='sync', epoch=epoch)['valid']
    until('both claims', lambda: len(app.claims(ALICE, '--role', 'sync')) == 2)
    equal('the evidence',
          [side['epoch'] for side in app.claims(ALICE)[0]['claims']],
          [str(app.epoch), str(current)])
    events = [stream.until('false_claim')[-1] for _ in range(2)]
    equal('the claimants',
          [(one['role'], one['device'], one['epoch'], one['current_epoch'])
           for one in events],
          [('sync', 'laptop', app.epoch, current),
           ('sync', None, 1 << 40, current)])
    until('the webhook', lambda: any(
        one.get('role') == 'sync' for one in reports.events()))

    node = app.cluster.leader()
    overview = json.loads(node.get('/overview')[2])['status']['overview']
    equal('on the page', [one['group'] for one in overview['claims']],
          ['alice'] * 2)
    equal('counted once', node.metrics()['baton_claims_rejected_total'], 2)
    app.post('forget')
    history = json.dumps(app.claims('acme'))
    assert not re.search('alice|laptop|sync', history), history


run([commands_point_to_the_role, routes_point_to_the_role,
     the_backend_guide_finds_the_leader, a_false_claim_names_its_role])
