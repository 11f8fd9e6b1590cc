"""The HTTP API for servers' work: locks, slow stops, saved progress, published
values and their followers. Most cases share one cluster with two relays."""
import contextlib
import functools
import hashlib
import http.client
import itertools
import json
import os
import signal
from collections.abc import Callable
from typing import Any

import release
import ws
from gateway import SECRET, Gateway, backend_token
from lab import BIN, PATIENCE, Lab, equal, run, until
from net import Net
from openapi import DescribedGateway

Json = dict[str, Any]
SESSIONS, LEADER = '/v1/sessions', '/v1/leader'
# No case waits for these times.
LONG = {'ttl_ms': 600000, 'long_right': True, 'stop_ms': 600000}
WAIT_MS = 30000
HELD, STALE = (409, 'CONFLICT', True), (409, 'STALE_EPOCH', None)
TRY = {'try': True}


def outcome(relay: Gateway, path: str, **body: Any) -> tuple[int, Any, Any]:
    status, answer = relay.post(path, body)
    return status, answer.get('error'), answer.get('held')


def opening(user: str, **options: Any) -> Json:
    """An option that is None is left out."""
    body = {'op': 'open', 'user': user, **LONG, **options}
    return {name: value for name, value in body.items() if value is not None}


def operate(relay: Gateway, verb: str, **body: Any) -> None:
    status, answer = relay.post('/v1/' + verb, body, ws.token(
        SECRET, 'admin', baton_scope='baton:backend baton:' + verb))
    equal(answer, status, 200)


class Pending:
    """A request whose answer is read later, or never."""

    def __init__(self, relay: Gateway, path: str, **body: Any) -> None:
        self.connection = http.client.HTTPConnection(relay.address,
                                                     timeout=PATIENCE)
        self.connection.request('POST', path, json.dumps(body),
                                {'Authorization': 'Bearer ' + backend_token()})

    def answer(self) -> Json:
        with contextlib.closing(self.connection):
            answer: Json = json.load(self.connection.getresponse())
        return answer


def await_waiting(relay: Gateway, kind: str, n: int) -> None:
    until(f'{n} {kind} wait',
          lambda: relay.metric(f'backend_{kind}_waiting') == n)


class Session:
    """With `slots`, the first slot's contender."""

    def __init__(self, relay: Gateway, user: str, **options: Any) -> None:
        answer = relay.ok(SESSIONS, **opening(user, **options))
        self.relay = relay
        self.last: Json = answer.get('sessions', [answer])[0]
        self.handle = self.last['session']
        self.id = int(self.handle.split('.')[0])

    def do(self, op: str, **fields: Any) -> Json:
        self.last = self.relay.ok(SESSIONS, op=op, session=self.handle,
                                  **fields) or self.last
        return self.last

    def write(self, op: str, relay: Gateway, **fields: Any) -> tuple[Any, ...]:
        return outcome(relay, SESSIONS, **{
            'op': op, 'session': self.handle, 'epoch': self.last['epoch'],
            **fields})

    def renew_until(self, holds: Callable[[Json], Any]) -> Json:
        until('its role changes', lambda: holds(self.last) or holds(
            self.do('renew', seen=self.last['seen'], wait_ms=1000)), 60)
        return self.last

    def lead(self) -> Json:
        return self.renew_until(lambda role: role['leads'])

    def epochs(self, n: int) -> dict[int, int]:
        self.renew_until(lambda role: len(role['partitions']) == n)
        return {one['partition']: one['epoch']
                for one in self.last['partitions']}

    def fetch(self, partition: int) -> Any:
        return next(one.get('state') for one
                    in self.do('renew', partition=partition)['partitions']
                    if one['partition'] == partition)

    def hang_up(self, meanwhile: Callable[[], Any] = lambda: None) -> None:
        renewal = Pending(self.relay, SESSIONS, op='renew', session=self.handle,
                          seen=self.last['seen'], wait_ms=WAIT_MS)
        await_waiting(self.relay, 'renewals', 1)
        meanwhile()
        renewal.connection.close()
        await_waiting(self.relay, 'renewals', 0)


class Site:
    def __init__(self, lab: Lab) -> None:
        self.cluster = lab.cluster(size=1)
        self.one, self.two = (
            DescribedGateway(lab, self.cluster, name,
                             backend_requests_per_second=0).start()
            for name in ('one', 'two'))
        self.baton = functools.partial(lab.baton, self.cluster)
        self.sessions = functools.partial(lab.sessions, self.cluster)

    def ids(self, user: str) -> set[int]:
        return {int(row['session']) for row in self.sessions('acme/' + user)}

    def follow(self, n: int = 1, **scope: Any) -> list[Pending]:
        """Takes `seen` from one relay, and waits at the other."""
        seen = self.one.ok(LEADER, value=True, **scope)['seen']
        followers = [Pending(self.two, LEADER, seen=seen, wait_ms=WAIT_MS,
                             **scope) for _ in range(n)]
        await_waiting(self.two, 'followers', n)
        # When this one's time is over, the others are past their first read.
        equal('no news',
              self.two.ok(LEADER, seen=seen, wait_ms=50, **scope)['seen'], seen)
        return followers


def tried_locks(site: Site) -> None:
    attempt = opening('try', device='b', **TRY)
    first = Session(site.one, 'try', id='first', **TRY)
    assert first.last['leads'], first.last
    equal('held', outcome(site.two, SESSIONS, **attempt), HELD)
    equal('sessions', site.ids('try'), {first.id})
    for options in (TRY, {'stop_ms': 0, 'in_order': True}):
        again = Session(site.two, 'try', id='first', **options)
        equal('a repeat', (again.handle, again.last['epoch']),
              (first.handle, first.last['epoch']))
    first.do('close')
    assert site.one.ok(SESSIONS, **attempt)['leads']

    # The scope is vacant now, but its former holder still has a right.
    operate(site.one, 'forget', user='try')
    watcher = Session(site.one, 'try', observer=True)
    equal('still held', outcome(site.two, SESSIONS, **attempt), HELD)
    until('no session is left', lambda: site.ids('try') == {watcher.id})


def tried_slots(site: Site) -> None:
    attempt = opening('free', slots=3, **TRY)
    Session(site.one, 'free', slots=1).lead()
    equal('slots', [(one['slot'], one['leads']) for one
                    in site.two.ok(SESSIONS, **attempt)['sessions']],
          [(1, True), (2, True)])
    equal('all held', outcome(site.one, SESSIONS, **attempt), HELD)


def waiters_in_order(site: Site) -> None:
    queue = [Session(site.one if device == 'a' else site.two, 'queue',
                     device=device, in_order=True) for device in 'abaab']
    for turn, session in enumerate(queue):
        equal('state', session.lead().get('state', 0), turn)
        session.do('close', state=turn + 1)


def unseen_states(site: Site) -> None:
    first, unaware, unread, begins, last = (
        Session(relay, 'pool', slots=1)
        for relay in (site.one, site.two, site.one, site.two, site.one))
    first.do('close', state='row 7')
    unaware.do('close')
    unread.lead()
    site.two.ok(SESSIONS, op='close',
                sessions=[{'session': unread.handle, 'seen': '0.0.0'}])
    equal('passed on twice', begins.lead()['state'], 'row 7')
    site.one.ok(SESSIONS, op='close', session=begins.handle)
    assert 'state' not in last.lead(), last.last


def waiters_that_hang_up(site: Site) -> None:
    holder, gone, returns = (Session(site.one, 'gone', device=name)
                             for name in 'abc')
    released = Session(site.one, 'gone', device='d', stop_ms=0)
    holder.hang_up()
    released.hang_up()
    returns.hang_up(lambda: returns.do('renew'))
    gone.hang_up()
    assert holder.do('renew')['leads']
    holder.do('close', state='row 7')
    equal('state', returns.lead()['state'], 'row 7')
    returns.hang_up()
    Session(site.one, 'gone', device='e').hang_up()
    until('only the waiter is closed',
          lambda: site.ids('gone') == {returns.id, released.id})
    equal('ended',
          outcome(site.two, SESSIONS, op='renew', session=gone.handle)[0], 410)


def saved_progress(site: Site) -> None:
    for options in ({}, {'slots': 1}):
        first = Session(site.one, 'saves', **options)
        first.lead()
        renewal = Pending(site.one, SESSIONS, op='renew', session=first.handle,
                          seen=first.last['seen'], wait_ms=WAIT_MS)
        await_waiting(site.one, 'renewals', 1)
        for relay, row in ((site.one, 1), (site.two, 3), (site.one, 2)):
            equal('save',
                  first.write('save', relay, state=row, sequence=row)[0], 200)
        first.do('close')
        equal('the session stayed at its relay', renewal.answer()['error'],
              'EXPIRED')
        second = Session(site.two, 'saves', **options)
        equal('progress', second.lead()['state'], 3)
        equal('ended', first.write('save', site.one, state=4), STALE)
        equal('erase', second.write('save', site.one)[0], 200)
        second.do('close')
        assert 'state' not in Session(site.one, 'saves', **options).lead()


def refused_writes(site: Site) -> None:
    holder, waiter = (Session(site.one, 'refused') for _ in 'ab')
    epoch = holder.last['epoch']
    wrong = holder.handle.replace(holder.handle.split('.')[1], '0' * 32)
    for op, field, most in (('save', 'state', 65536),
                            ('publish', 'value', 4096)):
        for relay in (site.one, site.two):
            equal('epoch', holder.write(op, relay, epoch=epoch + 1), STALE)
            equal('waiter', waiter.write(op, relay, epoch=epoch), STALE)
            equal('handle', holder.write(op, relay, session=wrong), STALE)
            equal('namespace', relay.post(SESSIONS, {
                'op': op, 'session': holder.handle, 'epoch': epoch},
                ns='other')[0], 409)
        equal('sizes', [holder.write(op, site.one, **{field: 'x' * n})[0]
                        for n in (most - 2, most - 1)], [200, 413])


def stopping_workers(site: Site) -> None:
    first = Session(site.one, 'mail', partitions=2, process='host 1')
    other = opening('mail', partitions=3)
    equal('another number', [
        outcome(site.two, SESSIONS, **other, repartition=waits)[0]
        for waits in (False, True)], [400, 409])
    epochs = first.epochs(2)
    second = Session(site.two, 'mail', partitions=2, weight=0)
    third = Session(site.one, 'mail', partitions=2, weight=0)
    # One partition's higher sequence doesn't void the other's save.
    for number, relay in ((1, site.one), (0, site.two)):
        equal('save', first.write(
            'save', relay, partition=number, epoch=epochs[number],
            sequence=number + 1, state=[number], stopped=True)[0], 200)
    first.do('close')
    second.do('update', weight=1)
    epochs = second.epochs(2)
    equal('state', second.fetch(1), [1])
    second.do('save', partition=1, epoch=epochs[1], state='on', stopped=True)
    second.do('close')
    third.do('update', weight=1)
    third.epochs(2)
    equal('states', [third.fetch(0), third.fetch(1)], [[0], 'on'])
    third.do('close')
    Session(site.two, 'mail', partitions=3, repartition=True).epochs(3)


def workers_that_leave_no_states(lab: Lab) -> None:
    """Each has fetched two of three states, and worked on partition 1."""
    site = Site(lab)
    for user, relay, tells, passed in (('stays', site.one, False, [0]),
                                       ('moves', site.two, False, []),
                                       ('tells', site.two, True, [0, 2])):
        first = Session(site.one, user, partitions=3)
        for number, epoch in first.epochs(3).items():
            first.do('save', partition=number, epoch=epoch, state=[number],
                     stopped=True)
        second, third = (Session(site.one, user, partitions=3, weight=0)
                         for _ in 'ab')
        first.do('close')
        second.do('update', weight=1)
        epochs = second.epochs(3)
        begun = {'begun': {'1': epochs[1]}} if tells else {}
        equal('fetched', [second.fetch(1), second.fetch(2)], [[1], [2]])
        relay.ok(SESSIONS, op='close', session=second.handle, **begun)
        third.do('update', weight=1)
        third.epochs(3)
        equal(user, sorted(one['partition'] for one in third.last['partitions']
                           if 'state_bytes' in one), passed)
    for wrong in ([1], {'4096': 1}, {'x': 1}, {'1': 0}, {'1': 'x'}):
        equal(wrong, outcome(site.one, SESSIONS, op='close',
                             session=third.handle, begun=wrong)[0], 400)


def leave_states(worker: Session, n: int) -> Json:
    for number, epoch in worker.epochs(n).items():
        worker.do('save', partition=number, epoch=epoch, state=[number],
                  stopped=True)
    answer: Json = worker.relay.ok(SESSIONS, op='close', session=worker.handle)
    return answer


def the_last_worker_fetches_nothing(lab: Lab) -> None:
    relay = Site(lab).one
    first = Session(relay, 'mail', partitions=1)
    epoch = first.epochs(1)[0]
    last = Session(relay, 'mail', partitions=1)
    first.do('update', weight=0)
    first.renew_until(lambda role: 'yield_ms' in role['partitions'][0])
    first.do('yield', partition=0, epoch=epoch, state=7)
    first.do('close')
    equal('lost', relay.ok(SESSIONS, op='close', session=last.handle), {})
    for state in (7, None):  # a term uses it up
        later = Session(relay, 'mail', partitions=1)
        later.epochs(1)
        equal('the state', later.fetch(0), state)
        later.do('close')


def a_yield_without_a_handoff(lab: Lab) -> None:
    """The yield is harmless. Only a save with `stopped` keeps the state."""
    site = Site(lab)
    first = Session(site.one, 'mail', partitions=3)
    epochs = first.epochs(3)
    second = Session(site.one, 'mail', partitions=3, weight=0)
    first.do('yield', partition=0, epoch=epochs[0], state='ignored')
    first.do('save', partition=0, epoch=epochs[0], state='saved')
    first.do('yield', partition=1, epoch=epochs[1], state='ignored')
    equal('a lost partition', first.write(
        'save', site.one, partition=1, epoch=epochs[1] - 1, state='outdated',
        stopped=True)[0], 409)
    for first.relay in (site.one, site.two):
        first.do('save', partition=2, epoch=epochs[2], state='last',
                 stopped=True)
        first.do('yield', partition=2, epoch=epochs[2], state='last')
    first.do('close')
    second.do('update', weight=1)
    second.epochs(3)
    equal('the states', [second.fetch(n) for n in range(3)],
          ['saved', None, 'last'])


def a_worker_detaches_before_a_fetch(lab: Lab) -> None:
    relay = Site(lab).one
    leave_states(Session(relay, 'mail', partitions=2), 2)
    worker = Session(relay, 'mail', partitions=2, tab='a')
    worker.epochs(2)
    equal('fetched', worker.fetch(0), [0])
    worker.do('close', detach=True)
    worker = Session(relay, 'mail', partitions=2, tab='a')
    worker.epochs(2)
    equal('the states', [worker.fetch(0), worker.fetch(1)], [None, [1]])


def why_says(site: Site, user: str, words: str) -> int:
    changes = site.baton('why', 'acme/' + user)['changes']
    said = [one for one in changes if words in one['text']]
    assert all(one.get('states_lost') for one in said), said
    return len(said)


def lost_states_are_reported(lab: Lab) -> None:
    site = Site(lab)
    relay = site.one
    lab.baton(site.cluster, 'policy', 'set', 'acme', '-',
              stdin='{"keys_max": 2, "value_bytes_max": 100}')
    first = Session(relay, 'mail', partitions=3)
    last = Session(relay, 'mail', partitions=3, weight=0)
    equal('a worker remains', leave_states(first, 3), {})
    equal('the last one', last.do('close'), {'states_lost': 2})
    until('the log', lambda: relay.said(f'session={last.id} states=2 '))
    for user, options in (('baton', {}), ('slot', {'slots': 1}), ('saves', {})):
        for holder, answer in [(Session(relay, user, **options), answer)
                               for answer in ({}, {'states_lost': 1})]:
            epoch = holder.lead()['epoch']
            if user == 'saves':
                holder.do('save', epoch=epoch, state=1)
            equal(user, relay.ok(SESSIONS, op='close', session=holder.handle,
                                 state='x' * 200), answer)
    for user, words in (('mail', "couldn't keep the state of 2 partitions"),
                        ('baton', "couldn't keep the state for"),
                        ('slot', "couldn't keep the state for")):
        assert why_says(site, user, words), user
        equal('a second report', why_says(site, user, 'was discarded'), 0)


def a_successor_never_shows_up(lab: Lab) -> None:
    """It gets a state, and then its lease runs out."""
    site = Site(lab)
    relay = site.one
    for user, options in (('baton', {}), ('slot', {'slots': 1}), ('saves', {})):
        first = Session(relay, user, **options)
        epoch = first.lead()['epoch']
        frozen = Session(relay, user, **options)
        if user == 'saves':
            first.do('save', epoch=epoch, state='row 6')
        first.do('close', state='row 7')
        equal(user, frozen.lead()['state'], 'row 7')
        third = Session(relay, user, **options)
        frozen.do('close', end_reason='lease_expired')
        equal(user, third.lead().get('state'),
              'row 7' if user == 'saves' else None)
        equal(user, why_says(site, user, 'without passing on the state'),
              int(user != 'saves'))
    leave_states(Session(relay, 'mail', partitions=2), 2)
    leave_states(Session(relay, 'post', partitions=2), 2)
    closes, hangs = (Session(relay, 'mail', partitions=2),
                     Session(relay, 'post', partitions=2, ttl_ms=2000))
    for worker in (hangs, closes):
        worker.epochs(2)
        equal('fetched', [worker.fetch(0), worker.fetch(1)], [[0], [1]])
    closes.do('close', end_reason='failed')
    equal('closed', why_says(site, 'mail', 'on the state of 2 partitions'), 1)
    until('each partition has a report', lambda: why_says(
        site, 'post', 'without passing on the state') == 2, 60)
    equal('its reason', why_says(site, 'post', ": it didn't return in time"), 2)


def the_last_session_takes_a_state_with_it(lab: Lab) -> None:
    site = Site(lab)
    relay = site.one
    for name, options in (('baton', {}), ('slot', {'slots': 1})):
        holder = Session(relay, name, stop_ms=None, **options)
        holder.lead()
        equal(name, holder.do('close', state='row 7'), {'states_lost': 1})
        equal(name, why_says(site, name, 'was discarded'), 1)
        for suffix, opened, closed in (
                ('-kept', {}, {'state': 'row 7'}),
                ('-done', {'stop_ms': None}, {'state': 1, 'finished': True}),
                ('-empty', {'stop_ms': None}, {})):
            user = name + suffix
            holder = Session(relay, user, **options, **opened)
            holder.lead()
            equal(user, relay.ok(SESSIONS, op='close', session=holder.handle,
                                 **closed), {})
            equal(user, why_says(site, user, 'was discarded'), 0)


def a_state_comes_after_its_term(lab: Lab) -> None:
    site = Site(lab)
    relay = site.one
    for user, options, scope in (('baton', {}, {}),
                                 ('slot', {'slots': 1}, {'slot': 0})):
        slow = Session(relay, user, **options)
        epoch = slow.lead()['epoch']
        successor = Session(relay, user, **options)
        operate(relay, 'demote', user=user, reason='stuck', **scope)
        equal(user, relay.ok(SESSIONS, op='close', session=slow.handle,
                             epoch=epoch, state='row 7'), {'states_lost': 1})
        equal(user, successor.lead().get('state'), None)
        equal(user, why_says(site, user, 'was discarded'), 1)
    for state, lost in (('row 6', {}), ('row 7', {'states_lost': 1})):
        user = 'saved-' + state[-1]
        slow, successor = (Session(relay, user, device=name) for name in 'ab')
        epoch = slow.lead()['epoch']
        slow.do('save', epoch=epoch, state='row 6')
        operate(relay, 'demote', user=user, reason='stuck')
        equal(user, relay.ok(SESSIONS, op='close', session=slow.handle,
                             epoch=epoch, state=state), lost)
        equal(user, successor.lead().get('state'), 'row 6')
    # This close only repeats the state of a hand-off.
    site.baton('policy', 'set', 'acme', '-', stdin='{"min_tenure_ms": 1000}')
    first = Session(relay, 'twice', slots=1, priority=-100)
    epoch = first.lead()['epoch']
    second = Session(relay, 'twice', slots=1, priority=100)
    first.renew_until(lambda role: 'yield_ms' in role)
    first.do('yield', epoch=epoch, state='row 7')
    equal('repeated', relay.ok(SESSIONS, op='close', session=first.handle,
                               state='row 7'), {})
    equal('state', second.lead()['state'], 'row 7')
    equal('reports', why_says(site, 'twice', 'was discarded'), 0)


def ignored_states_are_reported(lab: Lab) -> None:
    site = Site(lab)
    site.baton('policy', 'set', 'acme', '-', stdin='{"min_tenure_ms": 1000}')

    def is_ignored(session: Session, op: str, **fields: Any) -> bool:
        return site.one.ok(SESSIONS, op=op, session=session.handle,
                           **fields).get('state_ignored', False)

    for user, is_late in (('late', True), ('punctual', False)):
        first = Session(site.one, user, slots=1, priority=-100, stop_ms=None)
        epoch = first.lead()['epoch']
        assert is_ignored(first, 'yield', epoch=epoch, state='too early')
        second = Session(site.two, user, slots=1, priority=100)
        if is_late:
            first.renew_until(lambda role: not role['leads'])
        else:
            first.renew_until(lambda role: 'yield_ms' in role)
        equal(user, is_ignored(first, 'yield', epoch=epoch, state='row 7'),
              is_late)
        equal(user, second.lead().get('state'), None if is_late else 'row 7')
        assert is_ignored(first, 'yield', epoch=epoch, state='row 7')
        assert not is_ignored(first, 'yield', epoch=epoch)

    expired = Session(site.one, 'expired', ttl_ms=2000)
    expired.lead()
    successor = Session(site.two, 'expired')
    successor.lead()
    assert is_ignored(expired, 'close', state='row 7')
    assert not is_ignored(expired, 'close')
    assert not is_ignored(successor, 'close', state='row 8')
    assert is_ignored(successor, 'close', state='row 8')


def a_close_at_a_former_relay(lab: Lab) -> None:
    """The close comes while the answer to the relay's attach is on its way."""
    cluster = lab.cluster(size=1, start=False)
    net = Net(cluster, 'client', delays={1: 0.3})
    (node,) = cluster
    far = Gateway(lab, cluster, 'far')
    node.client = net.targets[node.id]
    cluster.start()
    far.start()
    near = Gateway(lab, cluster, 'near').start()
    first, second, third = (Session(relay, 'lock', device=name) for relay, name
                            in ((near, 'a'), (far, 'b'), (near, 'c')))

    def leases() -> set[str]:
        return {row['lease'] for row in lab.sessions(cluster, 'acme/lock')}

    first.do('close', state='old')
    second.relay = near
    equal('its state', second.lead()['state'], 'old')
    renewal = Pending(far, SESSIONS, op='renew', session=second.handle)
    until('it has returned', lambda: len(leases()) == 2)
    far.ok(SESSIONS, op='close', session=second.handle, state='new')
    renewal.answer()
    equal("its successor's", third.lead()['state'], 'new')


def a_close_after_a_missed_grant(lab: Lab) -> None:
    """The caller regains the baton, but never reads the answer that says so."""
    site = Site(lab)
    site.baton('policy', 'set', 'acme', '-', stdin='{"cooldown_ms": 1000}')
    scopes: list[tuple[Json, Json]] = [({}, {}), ({'slots': 1}, {'slot': 0})]
    for n, ((options, scope), relay, state) in enumerate(itertools.product(
            scopes, (site.one, site.two), ('new', None))):
        user = f'missed-{n}'
        first, second = (Session(site.one, user, **options or {'device': name})
                         for name in 'ab')
        epoch = first.lead()['epoch']
        operate(site.one, 'demote', user=user, reason='test', **scope)
        first.do('yield', epoch=epoch)
        second.do('close', epoch=second.lead()['epoch'], state=state)
        assert first.lead()['epoch'] > epoch
        first.relay = relay
        first.do('close', epoch=epoch, state='old')
        equal(user, Session(relay, user, **options).lead().get('state'), state)
    for named in ({'session': Session(site.one, 'a', partitions=1).handle},
                  {'session': Session(site.one, 'b', device_baton=True).handle},
                  {'sessions': [Session(site.one, 'c').handle]}):
        equal(named, outcome(site.one, SESSIONS, op='close', epoch=1,
                             **named)[0], 400)


def states_cross_an_upgrade(lab: Lab) -> None:
    """Before each node's upgrade, one state is handed over and one is left."""
    cluster = lab.cluster(start=False, checkpoint_entries=16)
    for node in cluster:
        node.programs = release.programs('0.5.0')
    cluster.start()
    relay = Gateway(lab, cluster, program=os.path.join(
        release.programs('0.5.0'), 'baton-relay')).start()
    for node in cluster:
        first, second = (Session(relay, f'handed-{node.id}', device=name)
                         for name in 'ab')
        first.do('close', state=node.id)
        leave_states(Session(relay, f'left-{node.id}', partitions=1), 1)
        node.kill()
        node.programs = BIN
        node.start()
        lab.plain(cluster, 'health', '--wait')
        second.do('close')
    relay = Gateway(lab, cluster, 'new').start()
    for node in cluster:
        equal('handed', Session(relay, f'handed-{node.id}').lead()['state'],
              node.id)
        worker = Session(relay, f'left-{node.id}', partitions=1)
        worker.epochs(1)
        equal('left', worker.fetch(0), [0])
    Session(relay, 'done').do('close', state=1, finished=True)
    assert 'state' not in Session(relay, 'done').lead(), 'the old rules apply'
    cluster.same_state()


def other_scopes(site: Site) -> None:
    for options, scope in (({'partitions': 1}, {'partition': 0}),
                           ({'slots': 1, 'pool': 'p'},
                            {'slot': 0, 'pool': 'p'})):
        holder = Session(site.one, 'scopes', **options)
        epoch = holder.lead()['epoch'] or holder.epochs(1)[0]
        backup = Session(site.two, 'scopes', **options)
        claim = {'user': 'scopes', 'epoch': epoch, **scope}
        writes = [{'op': 'set', 'key': 'k', 'value': 1, **claim},
                  {'op': 'delete', 'key': 'k', **claim}]
        assert site.two.ok('/v1/verify', **claim)['valid']
        for write in writes:
            assert site.two.ok('/v1/state', **write)['revision']
        (follower,) = site.follow(user='scopes', **scope)
        operate(site.one, 'demote', reason='a test', **claim)
        equal('successor', follower.answer()['holder']['session'], backup.id)
        assert not site.two.ok('/v1/verify', **claim)['valid']
        for write in writes:
            equal(write, outcome(site.two, '/v1/state', **write), STALE)
        holder.do('close')
        (follower,) = site.follow(user='scopes', **scope)
        backup.do('close')
        equal('vacant', follower.answer()['holder'], None)


def published_values(site: Site) -> None:
    for options, scope in (({}, {}), ({'slots': 1}, {'slot': 0})):
        follow = functools.partial(site.follow, user='web', **scope)
        (follower,) = follow()
        first, second = (Session(site.one, 'web', **options) for _ in 'ab')
        equal('holder', follower.answer()['holder']['session'], first.id)
        for n, value in enumerate(({'url': 'é'}, None, False), 2):
            (follower,) = follow()
            first.do('publish', epoch=first.last['epoch'], value=value,
                     sequence=n)
            equal('news', follower.answer().get('value'), value)
            equal('late', first.write('publish', site.two, value='late',
                                      sequence=n - 1)[0], 200)
            equal('value', site.one.ok(LEADER, user='web', value=True,
                                       **scope).get('value'), value)
        assert not {'value', 'seen'} & set(
            site.one.ok(LEADER, user='web', **scope))
        (follower,) = follow()
        first.do('close')
        news = follower.answer()
        equal('the value ends with its term', (news['epoch'], 'value' in news),
              (second.lead()['epoch'], False))
        second.do('close')


def hidden_values(site: Site) -> None:
    def is_stored() -> bool:
        return 'the URL' in str(site.baton('state', 'get', 'acme/hidden'))

    holder = Session(site.one, 'hidden')
    holder.do('publish', epoch=holder.last['epoch'], value='the URL')
    equal('a list', [one.get('value') for one in site.two.ok(
        LEADER, users=['nobody', 'hidden'], value=True)['leaders']],
        [None, 'the URL'])
    equal('keys', site.two.ok('/v1/state', op='list', user='hidden'),
          {'keys': []})
    assert is_stored()
    site.two.ok(SESSIONS, op='close', session=holder.handle)
    until('the key is deleted', lambda: not is_stored())


def values_of_slots(site: Site) -> None:
    def stored(group: str = 'shards') -> str:
        return str(site.baton('state', 'get', 'acme/' + group))

    holders = site.one.ok(SESSIONS,
                          **opening('shards', slots=2, **TRY))['sessions']
    # Only a session's own relay deletes the key, so the second one is left.
    for slot, relay in enumerate((site.one, site.two)):
        (follower,) = site.follow(user='shards', slot=slot)
        relay.ok(SESSIONS, op='publish', session=holders[slot]['session'],
                 epoch=holders[slot]['epoch'], value=f'URL {slot}')
        equal('news', follower.answer()['value'], f'URL {slot}')
    for slot in range(2):
        digest = hashlib.sha256(f'shards/slots/{slot}'.encode()).hexdigest()
        group = '#slot-' + digest[:32]
        assert '.baton/leader/' + group in stored()
        assert 'URL' not in stored(group)
        equal('baton leader',
              site.baton('leader', f'acme/{group}/slot')['value'],
              f'URL {slot}')
    for holder in holders:
        site.one.ok(SESSIONS, op='close', session=holder['session'])
    until('the first key is deleted', lambda: 'URL 0' not in stored())
    assert 'URL 1' in stored()
    operate(site.one, 'forget', user='shards')
    until('the leftover is erased', lambda: 'URL' not in stored())


def many_followers(site: Site) -> None:
    """They are more than the relay's 512 working requests."""
    holder = Session(site.one, 'crowd')
    followers = site.follow(600, user='crowd')
    followers.pop().connection.close()
    await_waiting(site.two, 'followers', 599)
    holder.do('publish', epoch=holder.last['epoch'], value=7)
    equal('values', {one.answer()['value'] for one in followers}, {7})


def requests(lab: Lab) -> None:
    site = Site(lab)
    for case in (tried_locks, tried_slots, waiters_in_order, unseen_states,
                 waiters_that_hang_up, saved_progress, refused_writes,
                 stopping_workers, other_scopes, published_values,
                 hidden_values, values_of_slots, many_followers):
        case(site)


def followers_in_trouble(lab: Lab) -> None:
    site = Site(lab)
    (node,) = site.cluster
    holder = Session(site.one, 'web')
    (follower,) = site.follow(user='web')
    site.two.process.signal(signal.SIGSTOP)
    node.kill()
    node.start()
    until('the node is back',
          lambda: holder.write('publish', site.one, value=1)[0] == 200)
    site.two.process.signal(signal.SIGCONT)
    news = follower.answer()
    equal('a change during a broken watch', news['value'], 1)

    node.signal(signal.SIGSTOP)
    equal('a silent cluster', outcome(
        site.two, LEADER, user='web', seen=news['seen'], wait_ms=1)[0], 503)
    node.signal(signal.SIGCONT)
    until('the node is back', lambda: all(
        outcome(relay, LEADER, user='web')[0] == 200
        for relay in (site.one, site.two)))

    (follower,) = site.follow(user='web')
    site.two.process.signal(signal.SIGTERM)
    equal('a stopping relay', follower.answer()['seen'], news['seen'])


def a_refused_watch(lab: Lab) -> None:
    site = Site(lab)
    site.baton('quota', 'set', 'acme', 'watches=1')
    (follower,) = site.follow(user='web')
    wait = {'user': 'web',
            'seen': site.one.ok(LEADER, user='web', value=True)['seen']}
    equal('reported', outcome(site.one, LEADER, wait_ms=WAIT_MS, **wait),
          (503, 'BUSY', None))
    follower.connection.close()
    until('the watch is free',
          lambda: outcome(site.one, LEADER, wait_ms=500, **wait)[0] == 200)


def a_slow_stop(lab: Lab) -> None:
    """A relay doubts a hand-off to a contender with a short right after
    13 s."""
    site = Site(lab)
    site.baton('policy', 'set', 'acme', '-', stdin='{"min_tenure_ms": 1000}')
    holder = Session(site.one, 'slow', slots=1, priority=-100)
    better = Session(site.two, 'slow', slots=1, priority=100, long_right=False)
    holder.renew_until(lambda role: 'yield_ms' in role)
    holder.renew_until(lambda role: role['yield_ms'] < LONG['stop_ms'] - 15000)
    assert not better.do('renew')['leads']
    holder.do('yield', epoch=holder.last['epoch'], state='row 7')
    equal('state', better.lead()['state'], 'row 7')


def a_try_behind_a_dead_relay(lab: Lab) -> None:
    """The dead relay's waiter keeps its device's baton, but holds no lock."""
    site = Site(lab)
    site.baton('policy', 'set', 'acme', '-', stdin=json.dumps(
        {'holder_grace_ms': 120000, 'session_grace_ms': 120000}))
    holder = Session(site.one, 'lock', device='a')
    Session(site.two, 'lock', device='b', long_right=False)
    site.two.process.kill()
    until('the waiter is detached', lambda: any(
        row['state'] == 'detached' for row in site.sessions('acme/lock')), 60)
    holder.do('close')
    equal('holder', site.one.ok(LEADER, user='lock')['holder'], None)
    status, answer = site.one.post(SESSIONS, opening('lock', device='b', **TRY))
    assert status == 503 or answer.get('leads'), answer


def a_silent_worker_returns(lab: Lab) -> None:
    site = Site(lab)
    site.baton('policy', 'set', 'acme', '-', stdin=json.dumps(
        {'holder_grace_ms': 600000, 'session_grace_ms': 600000}))
    first = Session(site.one, 'silent', partitions=1)
    first.do('save', partition=0, epoch=first.epochs(1)[0], state='row 7',
             stopped=True)
    second = Session(site.one, 'silent', partitions=1, ttl_ms=2000)
    first.do('close')
    second.epochs(1)
    until('it is detached',
          lambda: site.sessions('acme/silent')[0]['state'] == 'detached')
    second.do('renew')
    second.epochs(1)
    equal('state', second.fetch(0), 'row 7')


def a_released_relay(lab: Lab) -> None:
    program = os.path.join(release.programs('0.4.0'), 'baton-relay')
    site = Site(lab)
    old = Gateway(lab, site.cluster, 'old', program=program).start()
    holder = Session(site.one, 'mixed', id='x', in_order=True, **TRY)
    again = Session(old, 'mixed', id='x', stop_ms=None)
    equal('session', (again.handle, again.do('renew')['epoch']),
          (holder.handle, holder.last['epoch']))
    equal('save', holder.write('save', site.two, state=1)[0], 200)
    again.do('close')
    equal('progress', Session(old, 'mixed', stop_ms=None).lead()['state'], 1)


if __name__ == '__main__':
    run([requests, followers_in_trouble, a_refused_watch, a_slow_stop,
         a_try_behind_a_dead_relay, a_silent_worker_returns,
         the_last_worker_fetches_nothing, a_worker_detaches_before_a_fetch,
         lost_states_are_reported, a_successor_never_shows_up,
         the_last_session_takes_a_state_with_it, a_state_comes_after_its_term,
         ignored_states_are_reported, a_close_at_a_former_relay,
         a_yield_without_a_handoff, a_close_after_a_missed_grant,
         states_cross_an_upgrade,
         workers_that_leave_no_states, a_released_relay])
