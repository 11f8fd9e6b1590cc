"""Workers that share partitions over /v1/sessions. The cases share one
cluster."""
import concurrent.futures
import os
import time

from gateway import Gateway
from lab import equal, run, until

PATH = '/v1/sessions'
N = 8


class Worker:
    """Does what a library does. `held` has the epochs by partition, `rights`
    the times that it could work under each, and `states` what it was handed."""

    def __init__(self, relay, user, tab, **options):
        self.relay, self.tab = relay, tab
        self.held, self.rights, self.states = {}, {}, {}
        body = dict({'op': 'open', 'user': user, 'tab': tab, 'partitions': N,
                     'long_right': True, 'id': os.urandom(8).hex()}, **options)
        # After a crash, its name is in use for a TTL.
        until('its name is free', lambda: relay.post(PATH, body)[0] != 409)
        self.session = self.ask(body)['session']

    def ask(self, body):
        sent = time.monotonic()
        self.last = self.relay.ok(PATH, **body)
        self.held = {one['partition']: one['epoch']
                     for one in self.last['partitions']}
        for key in self.held.items():
            right = self.rights.setdefault(key, [time.monotonic(), 0])
            right[1] = max(right[1], sent + self.last['leads_ms'] / 1000)
        return self.last

    def do(self, op, **fields):
        return self.ask(dict(fields, op=op, session=self.session))

    def step(self):
        for one in self.do('renew')['partitions']:
            number, epoch = one['partition'], one['epoch']
            if 'yield_ms' in one:
                self.do('yield', partition=number, epoch=epoch,
                        state=[self.tab, number])
                self.rights[number, epoch][1] = 0
            elif 'state_bytes' in one and number not in self.states:
                self.states.update(
                    (got['partition'], got['state'])
                    for got in self.do('renew', partition=number)['partitions']
                    if 'state' in got)


def settle(workers, shares):
    def settled():
        for worker in workers:
            worker.step()
        return [len(worker.held) for worker in workers] == shares
    until('the shares %r' % shares, settled, 30)
    for worker in workers:
        worker.step()


def check_rights(*workers):
    rights = sorted(item for one in workers for item in one.rights.items())
    for (old, ends), (new, begins) in zip(rights, rights[1:]):
        assert old[0] != new[0] or ends[1] <= begins[0], (old, new)


def hand_offs(lab, cluster, one, two):
    a = Worker(one, 'moves', 'a')
    settle([a], [N])
    before = dict(a.held)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(a.do, 'renew', seen=a.last['seen'], wait_ms=5000)
        until('it waits', lambda: one.metric('backend_renewals_waiting'))
        b = Worker(two, 'moves', 'b', weight=3)
        assert any('yield_ms' in item
                   for item in waiting.result()['partitions'])
    settle([a, b], [2, 6])
    equal('states', b.states, {number: ['a', number] for number in b.held})
    assert a.held.items() <= before.items(), (a.held, before)

    number, epoch = min(b.held.items())
    scope = {'user': 'moves', 'device': 'partition-%d' % number}
    equal('the leader', one.ok('/v1/leader', **scope)['epoch'], epoch)
    equal('valid epochs', [one.ok('/v1/verify', epoch=asked, **scope)['valid']
                           for asked in (before[number], epoch)], [False, True])

    kept = dict(b.held)
    b.relay = one
    equal('at another relay', (b.do('renew')['leads'], b.held), (True, kept))
    b.do('update', weight=0)
    settle([a, b], [N, 0])
    equal('states', a.states, {number: ['b', number] for number in kept})
    check_rights(a, b)


def restarts(lab, cluster, one, two):
    a = Worker(one, 'restarts', 'a', ttl_ms=60000)
    b = Worker(two, 'restarts', 'b', ttl_ms=2000)
    settle([a, b], [4, 4])
    before = dict(a.held)
    for leaves in (True, False):
        old = b
        if leaves:
            two.ok(PATH, op='close', session=b.session, detach=True)
        b = Worker(one, 'restarts', 'b', ttl_ms=2000)
        settle([a, b], [4, 4])
        equal('the other worker', a.held, before)
        assert all(b.held[n] > epoch for n, epoch in old.held.items())
    check_rights(old, b)
    settle([a], [N])
    check_rights(a, b)


def silent_holders(lab, cluster, one, two):
    """Each loses partitions in one way, and confirms nothing."""
    pairs = {}
    for user in ('join', 'demote', 'forget'):
        silent = Worker(one, user, 'a', ttl_ms=4000)
        settle([silent], [N])
        other = Worker(two, user, 'b', weight=int(user == 'join'))
        pairs[user] = [silent, other]
    lab.baton(cluster, 'forget', 'acme/forget')
    pairs['forget'][1] = Worker(two, 'forget', 'b')
    pairs['demote'][1].do('update', weight=1)
    lab.baton(cluster, 'demote', 'acme/demote/partition-7', '--reason', 'test')
    settle([other for _, other in pairs.values()], [N] * 3)
    for pair in pairs.values():
        check_rights(*pair)


def bad_requests(lab, cluster, one, two):
    worker = Worker(one, 'bad', 'a').session
    other = one.ok(PATH, op='open', user='bad', tab='t')['session']
    opened = {'op': 'open', 'user': 'bad', 'partitions': N}
    for body in (
            dict(opened, partitions=0), dict(opened, partitions=4097),
            dict(opened, weight=1001), dict(opened, slots=2),
            dict(opened, device='d'), dict(opened, observer=True),
            {'op': 'open', 'user': 'bad', 'weight': 1},
            {'op': 'renew', 'sessions': [worker]},
            {'op': 'renew', 'session': worker, 'partition': 4096},
            {'op': 'yield', 'session': worker, 'epoch': 1},
            {'op': 'update', 'session': worker, 'observer': True},
            {'op': 'renew', 'session': other, 'partition': 0},
            {'op': 'update', 'session': other, 'weight': 1},
            {'op': 'close', 'session': other, 'detach': True}):
        equal(body, one.post(PATH, body)[0], 400)
    for body, code in ((dict(opened, partitions=N + 1), 400),
                       (dict(opened, tab='a'), 409)):
        equal(body, two.post(PATH, body)[0], code)


def workers_over_http(lab):
    cluster = lab.cluster(size=1)
    lab.baton(cluster, 'policy', 'set', 'acme', '-',
              stdin='{"holder_grace_ms": 3000}')
    relays = [Gateway(lab, cluster, name, backend_requests_per_second=0).start()
              for name in ('one', 'two')]
    for case in (hand_offs, restarts, silent_holders, bad_requests):
        case(lab, cluster, *relays)


run([workers_over_http])
