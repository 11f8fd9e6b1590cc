"""The backend asks who leads and who is present, reaches a leading page, and
acts as an operator. Each answer must match the relay's description."""
import base64
import concurrent.futures
import http.client
import json
import os
import signal
import subprocess
import time

import ws
from gateway import SECRET
from lab import BIN, equal, run, until
from openapi import DescribedGateway
from tenants import Tenants

HERE = os.path.dirname(os.path.abspath(__file__))
VERBS = ('handoff', 'demote', 'forget')
OPERATOR = ws.token(SECRET, 'admin', baton_scope=' '.join(
    'baton:' + word for word in ('backend',) + VERBS))


def refusal(relay, path, token=None, **body):
    status, answer = relay.post(path, body, token)
    return status, answer.get('error')


class Page:
    """The real library, in Node.js."""

    def __init__(self, lab, relay, device):
        self.process = lab.spawn('page', [
            'node', os.path.join(HERE, 'answering_page.mjs'),
            'ws://' + relay.address, ws.token(SECRET), device],
            os.path.join(lab.folder, device + '.log'))
        until('the page is ready', lambda: self.got('ready'))

    def got(self, event):
        whole = self.process.said().split('\n')[:-1]
        lines = [json.loads(line) for line in whole if line.startswith('{')]
        return [line for line in lines if line['event'] == event]

    def data(self, event):
        return [line['data'] for line in self.got(event)]


def leaders(lab):
    cluster = lab.cluster(size=1)
    relay = DescribedGateway(lab, cluster).start()
    vacant = {'user': 'alice', 'holder': None, 'epoch': 0, 'backup': None,
              'since_ms': 0, 'handing_over': False}
    equal('vacant', relay.ok('/v1/leader', user='alice'), vacant)
    equal('nobody', relay.ok('/v1/leader', users=[]), {'leaders': []})
    for device in ('laptop', 'phone'):
        lab.session(cluster, 'acme/alice', device, 'one')
    first = relay.ok('/v1/leader', user='alice')
    equal('roles', (first['holder']['device'], first['backup']['device']),
          ('laptop', 'phone'))
    equal('as the command', first['epoch'],
          int(lab.baton(cluster, 'leader', 'acme/alice')['epoch']))
    phone = relay.ok('/v1/leader', user='alice', device='phone')
    equal('device', phone['holder'], first['backup'])
    users = [str(n) for n in range(999)] + ['alice']
    rows = relay.ok('/v1/leader', users=users)['leaders']
    equal('all, in order', [(row['user'], row['epoch']) for row in rows],
          list(zip(users, [0] * 999 + [first['epoch']])))
    equal('too many', refusal(relay, '/v1/leader', users=users + ['x']),
          (400, 'INVALID'))
    equal('other namespace',
          relay.post('/v1/leader', {'user': 'alice'}, ns='shop'), (200, vacant))

    def verify(epoch):
        return relay.ok('/v1/verify', user='alice', epoch=epoch)

    def claims():
        return [(event['cause'], int(event['previous_epoch']))
                for event in lab.baton(cluster, 'events', '--from', 1)
                if event['event'] == 'claim_rejected']

    def costs_no_entry():
        before = cluster.leader().status().self.commit
        equal('true', verify(first['epoch']),
              {'valid': True, 'epoch': first['epoch']})
        return cluster.leader().status().self.commit == before

    until('a true claim costs no entry', costs_no_entry)
    demote = {'user': 'alice', 'reason': 'slow', 'epoch': first['epoch']}
    status, second = relay.post('/v1/demote', demote, OPERATOR)
    equal('demoted', (status, second['session']),
          (200, first['backup']['session']))
    equal('a repeat', refusal(relay, '/v1/demote', OPERATOR, **demote),
          (409, 'STALE_EPOCH'))
    for epoch in (first['epoch'], 0, 2 ** 50):
        equal('false', verify(epoch),
              {'valid': False, 'epoch': second['epoch']})
    until('both are recorded', lambda: len(claims()) == 2)
    equal('claims', claims(), [('stale_claim', first['epoch']),
                               ('forged_claim', 2 ** 50)])
    equal('no such user', relay.ok('/v1/verify', user='bob', epoch=3),
          {'valid': False, 'epoch': 0})


def without_a_majority(lab):
    cluster = lab.cluster()
    relay = DescribedGateway(lab, cluster).start()
    survivor = cluster.leader()
    lab.session(cluster, 'acme/alice', 'laptop', 'one')
    epoch = relay.ok('/v1/leader', user='alice')['epoch']
    relay.ok('/v1/presence', user='alice')
    for node in cluster:
        if node is not survivor:
            node.kill()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        refused = [pool.submit(refusal, relay, path, user='alice', **more)
                   for path, more in (('/v1/leader', {}),
                                      ('/v1/verify', {'epoch': epoch}))]
        equal('no answer', [one.result()[0] for one in refused], [503, 503])
    old = relay.ok('/v1/leader', user='alice', consistency='stale')
    assert old['epoch'] == epoch and old['age_ms'] > 0, old
    until('presence says so',
          lambda: relay.ok('/v1/presence', user='alice')['stale'])


def pages(lab):
    cluster = lab.cluster(size=1)
    near, far = (DescribedGateway(lab, cluster, name, backplane='mesh').start()
                 for name in ('near', 'far'))
    equal('nobody', far.ok('/v1/presence', user='alice'),
          {'devices': [], 'roles': [], 'stale': False})
    equal('no leader', refusal(far, '/v1/send', user='alice', to='leader',
                               id='once', data=0), (404, 'NOT_FOUND'))
    laptop, phone = (Page(lab, near, device) for device in ('laptop', 'phone'))

    def by_name(devices):
        return {one['device']: {key: value for key, value in one.items()
                                if key != 'sessions'} for one in devices}

    def agrees(relay):
        seen = by_name(laptop.got('presence')[-1]['devices'])
        told = by_name(relay.ok('/v1/presence', user='alice')['devices'])
        # An activity doesn't go through the log, so it can arrive before the
        # entry that makes the tab a candidate, and its device the backup.
        return told == seen and len(seen) == 2 and all(
            one['activity'] and one['epoch'] for one in seen.values())

    until('presence is as in the page',
          lambda: laptop.got('presence') and agrees(near))
    until('also at a relay without pages', lambda: agrees(far))
    equal('leader', far.ok('/v1/leader', user='alice')['holder']['device'],
          'laptop')

    def ask(relay, **fields):
        return relay.post('/v1/send',
                          {'user': 'alice', 'wait_ms': 20000, **fields})

    blob = base64.b64encode(b'7').decode()
    for relay in (near, far):
        for target, device in (({'to': 'leader'}, 'laptop'),
                               ({'to': 'backup'}, 'phone'),
                               ({'device': 'phone'}, 'phone'),
                               ({'device': 'phone', 'tab': 'one'}, 'phone')):
            answer = ask(relay, data={'n': 1}, **target)[1]
            equal((target, answer), (answer.get('device'), answer.get('data')),
                  (device, {'n': 1}))
        answer = ask(relay, to='leader', data_base64=blob)[1]
        equal('bytes', answer['data_base64'], blob)
        answer = ask(relay, to='backup', data='x' * 65000)[1]
        equal('long', len(answer['data']), 65000)
        status, answer = ask(relay, to='leader', data='throw')
        equal('thrown', (status, answer['error']), (502, 'FAILED'))
        assert answer['message'].endswith('out of paper'), answer
        equal('silent',
              ask(relay, to='backup', data='hang', wait_ms=50)[0], 504)
    equal('sender', {one['device'] for one in laptop.got('request')}, {''})
    equal('no such tab', ask(far, device='phone', tab='two', data=1)[0], 404)

    message = {'user': 'alice', 'to': 'leader', 'id': 'once', 'data': 'once'}
    sent = far.ok('/v1/send', **message)
    equal('first', sent['repeated'], False)
    equal('a request', ask(far, to='leader', id='job', data='job')[0], 200)
    status, moved = far.post('/v1/handoff', {'user': 'alice'}, OPERATOR)
    now = near.ok('/v1/leader', user='alice')
    equal('handed over', (status, moved), (200, {
        'from': now['backup']['session'], 'to': now['holder']['session'],
        'epoch': now['epoch']}))
    for n in range(12):  # more than a key keeps versions
        relay = (near, far)[n % 2]
        equal(n, ask(relay, to='leader', id='id %d' % n, data=n)[0], 200)
    equal('a repeat', near.ok('/v1/send', **message), dict(sent, repeated=True))
    equal('of a request', ask(near, to='leader', id='job', data='job')[0], 409)
    near.ok('/v1/send', user='alice', device='phone', to='leader', data='last')
    until('the last one arrives', lambda: phone.data('message'))
    equal('once', (laptop.data('message'), phone.data('message')),
          (['once'], ['last']))
    requests = laptop.data('request') + phone.data('request')
    equal('done once', requests.count('job'), 1)
    equal('no keys', near.ok('/v1/state', op='list', user='alice'),
          {'keys': []})

    old = near.device('bob')
    old.grant('LEVEL_GROUP')
    for relay in (near, far):
        until('a client without requests', lambda relay=relay: (
            ask(relay, user='bob', to='leader', data=1)[0] == 502))

    def presence():
        return refusal(far, '/v1/presence', user='alice')

    crowd = [http.client.HTTPConnection(far.address) for _ in range(256)]
    for caller in crowd:
        caller.request('POST', '/v1/send', json.dumps({
            'user': 'alice', 'device': 'phone', 'wait_ms': 60000,
            'data': 'hang'}), {'Authorization': 'Bearer ' + OPERATOR})
    until('all wait', lambda: phone.data('request').count('hang') == 2 + 256)
    equal('no place', presence(), (503, 'BUSY'))
    far.ok('/v1/leader', user='alice')
    for caller in crowd:
        caller.close()
    until('callers that left take no place', lambda: presence()[0] == 200)

    def placed(token):
        """The crowd's places come free one by one."""
        answer = refusal(far, '/v1/send', token, user='alice', device='laptop',
                         wait_ms=60000, data='hang')
        return answer != (503, 'BUSY') and answer

    with concurrent.futures.ThreadPoolExecutor() as pool:
        def waiting(token):
            before = laptop.data('request').count('hang')
            future = pool.submit(until, 'a place', lambda: placed(token))
            until('it waits',
                  lambda: laptop.data('request').count('hang') > before)
            return future

        revoked = waiting(ws.token(SECRET, 'cron', baton_scope='baton:backend',
                                   iat=int(time.time()) - 5))
        stopped = waiting(None)
        near.ok('/v1/revoke', user='cron')
        equal('revoked', revoked.result(), (401, 'NOT_ALLOWED'))
        far.process.signal(signal.SIGTERM)
        equal('stopped', stopped.result(), (504, 'UNKNOWN'))
    equal('exit code', far.process.ended(), 0)


def permissions(lab):
    cluster = lab.cluster(size=1)
    tenants = Tenants(lab, cluster)
    own = {'baton-relays': ['read', 'register'],
           'baton-claims': ['read', 'register', 'policy']}
    tenants.add('relay', {'acme': ['read', 'register', 'lead', 'write', 'pass'],
                          'shop': ['read', 'register', 'lead', 'write'], **own})
    relay = DescribedGateway(
        lab, cluster, cluster_token_file=tenants.file('relay')).start()
    lab.flags = tenants.root
    for device in ('laptop', 'phone'):
        lab.session(cluster, 'acme/alice', device, 'one')
    bodies = {'leader': {}, 'verify': {'epoch': 1}, 'presence': {},
              'send': {'to': 'leader', 'data': 1}, 'handoff': {},
              'demote': {'reason': 'slow'}, 'forget': {}}

    def status(route, token):
        body = dict(bodies[route], user='alice')
        return relay.post('/v1/' + route, body, token)[0]

    def sign(words, namespace='acme'):
        return subprocess.run(
            [os.path.join(BIN, 'baton-token'), 'sign', '--backend',
             '--ns', namespace, '--scope', words,
             '--secret-file', relay.settings['secret-file']],
            capture_output=True, text=True, check=False).stdout.strip()

    equal("a user's word", sign('lead'), '')
    every = ' '.join('baton:' + verb for verb in VERBS)
    for what, token, code in (
            ('no token', 'x', 401), ('a user', ws.token(SECRET), 403),
            ('without baton:backend', ws.token(SECRET, baton_scope=every), 403),
            ("beyond the relay's role", sign(every, 'games'), 403)):
        equal(what, {route: status(route, token) for route in bodies},
              dict.fromkeys(bodies, code))
    for verb in VERBS:
        others = every.replace('baton:' + verb, '')
        equal(verb, [status(verb, token) for token in (
            None, sign(others), sign(every, 'shop'))], [403] * 3)
    equal('reads', [status(route, None)
                    for route in ('leader', 'verify', 'presence')], [200] * 3)
    until('the claim is recorded', lambda: any(
        event['event'] == 'claim_rejected'
        for event in lab.baton(cluster, 'events', '--from', 1)))
    page = relay.device('bob')
    page.grant('LEVEL_GROUP')
    until('it is sent', lambda: refusal(
        relay, '/v1/send', user='bob', to='leader', id='a', data=1)[0] == 200)
    message = page.wait('it', lambda got: got.delivery is not None).delivery
    assert message.backend, message
    other = relay.device('bob', 'phone')
    other.grant()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        offered = pool.submit(refusal, relay, '/v1/handoff', OPERATOR,
                              user='bob', to=other.sessions[1])
        offer = other.wait('an offer', lambda got: got.offer is not None).offer
        other.send(ready={'tab': 1, 'level': offer.level, 'offer': offer.offer})
        equal('declined', offered.result(), (409, 'CONFLICT'))
    equal('no holder', refusal(relay, '/v1/handoff', OPERATOR, user='carol'),
          (404, 'NOT_FOUND'))
    relay.ok('/v1/state', op='set', user='alice', key='k', value=1)
    crowd = tenants.client('relay')
    for n in range(70):  # more than one entry closes
        equal('opened', crowd.open('acme/alice/d%d' % (n // 10), str(n),
                                   observer=True).status, 'OK')
    equal('allowed', [status(verb, sign('baton:' + verb)) for verb in VERBS],
          [200] * 3)
    equal('sessions', lab.sessions(cluster, 'acme/alice'), [])
    equal('keys', relay.ok('/v1/state', op='list', user='alice'), {'keys': []})


def a_repeat_confirms_only_what_was_sent(lab):
    cluster = lab.cluster(size=1)
    relay = DescribedGateway(lab, cluster, ttl_ms=60000).start()
    page = Page(lab, relay, 'laptop')
    message = {'user': 'alice', 'to': 'leader', 'id': 'first', 'data': 'first'}
    until('a leader', lambda: relay.post('/v1/send', message)[0] == 200)
    # The node records the id after the relay has given up.
    late = dict(message, id='late', data='late')
    node = cluster.leader()
    node.process.signal(signal.SIGSTOP)
    equal('no answer', refusal(relay, '/v1/send', **late), (503, 'UNKNOWN'))
    node.process.signal(signal.SIGCONT)
    status = relay.post('/v1/send', late)[0]
    lab.baton(cluster, 'quota', 'set', 'acme', 'writes_per_second=1')
    last = dict(message, id='last', data='last')
    relay.ok('/v1/send', **last)
    assert relay.ok('/v1/send', **last)['repeated']
    until('the last one arrives', lambda: 'last' in page.data('message'))
    equal('the repeat', status, 200 if 'late' in page.data('message') else 504)


if __name__ == '__main__':
    run([leaders, without_a_majority, pages, permissions,
         a_repeat_confirms_only_what_was_sent])
