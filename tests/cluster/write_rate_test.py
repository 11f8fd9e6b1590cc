"""A namespace at its write rate limit: refusals say when to retry, while
repeats and the end of work always pass."""
from typing import Any

from lab import Lab, equal, run, until
from openapi import DescribedGateway


class Namespace:
    def __init__(self, lab: Lab) -> None:
        self.lab, self.cluster = lab, lab.cluster(size=1)
        self.relay = DescribedGateway(lab, self.cluster).start()

    def limit(self) -> None:
        self.lab.baton(self.cluster, 'quota', 'set', 'acme',
                       'writes_per_second=1')

    def ok(self, route: str, **body: Any) -> Any:
        return self.relay.ok('/v1/' + route, **body)

    def open(self, user: str, **more: Any) -> Any:
        return self.ok('sessions', op='open', user=user,
                       ttl_ms=60000, stop_ms=1000, **more)

    def at_limit(self, route: str, **body: Any) -> Any:
        """Uses up the quota, and sends the request."""
        until('the quota', lambda: self.relay.post('/v1/state', {
            'op': 'set', 'user': 'other', 'key': 'k', 'value': 1})[0] == 429)
        return self.relay.post('/v1/' + route, body)[1]

    def passes(self, route: str, **body: Any) -> Any:
        answer = self.at_limit(route, **body)
        assert 'error' not in answer, (body, answer)
        return answer

    def refuses(self, route: str, **body: Any) -> None:
        equal(body, until('a refusal', lambda: self.at_limit(
            route, **body).get('retry_ms')), 1000)


def refusals_say_when_to_retry(lab: Lab) -> None:
    ns = Namespace(lab)
    ns.limit()
    ns.refuses('state', op='set', user='u', key='k', value=1)
    ns.refuses('send', user='u', data=1)
    ns.refuses('sessions', op='open', user='u', device='d')

    def post(**body: Any) -> Any:
        return ns.relay.post('/v1/sessions', dict(body, op='open'))[1]

    slots = until('a slot', lambda: post(user='pool', slots=8).get('sessions'))
    equal('in a list', {one.get('retry_ms') for one in slots}, {None, 1000})
    until('an open without its features is no definite refusal', lambda: post(
        user='half', features=['gpu']).get('error') == 'UNKNOWN')


def repeats_pass(lab: Lab) -> None:
    ns = Namespace(lab)
    key = {'user': 'u', 'key': 'k'}
    requests: list[tuple[str, dict[str, Any]]] = [
        ('state', dict(key, op='set', value=1, id='set')),
        ('state', dict(key, op='set', value=2, writer='w', sequence=1)),
        ('state', dict(key, op='delete', id='delete')),
        ('admit', {'room': 'r', 'user': 'u', 'rights': ['read'], 'id': 'in'}),
        ('send', {'user': 'u', 'data': 1, 'id': 'kept'})]
    for route, body in requests:
        ns.ok(route, **body)
    for n in range(12):  # more than a key keeps versions
        ns.ok('state', op='set', value=n, **key)
    lock = ns.open('lock', id='open')
    term = {'session': lock['session'], 'epoch': lock['epoch'], 'sequence': 1}
    ns.ok('sessions', op='save', state=1, **term)
    ns.ok('sessions', op='publish', value=1, **term)
    ns.limit()
    for route, body in requests:
        assert ns.passes(route, **body)['repeated'], body
    ns.passes('sessions', op='save', state=1, **term)
    ns.passes('sessions', op='publish', value=1, **term)
    equal('an open', ns.open('lock', id='open')['session'], lock['session'])


def the_end_of_work_passes(lab: Lab) -> None:
    ns = Namespace(lab)
    lock, worker = ns.open('job'), ns.open('shards', partitions=1)
    term = {'session': lock['session'], 'epoch': lock['epoch']}
    job = {'job': 'job', 'epoch': lock['epoch']}
    held = until('a partition', lambda: ns.ok(
        'sessions', op='renew', session=worker['session'])['partitions'])[0]
    for n in range(16 + 256):  # the next begin also writes an archive page
        ns.ok('jobs', op='begin', key=str(n), **job)
        ns.ok('jobs', op='finish', key=str(n), **job)
    ns.ok('sessions', op='save', state=1, **term)
    ns.limit()
    until('a begin with two writes', lambda: ns.relay.post(
        '/v1/jobs', dict(job, op='begin', key='last'))[0] == 200)
    ns.passes('jobs', op='finish', key='last', **job)
    ns.refuses('sessions', op='save', state=2, **term)
    ns.passes('sessions', op='save', state_base64='', **term)
    ns.passes('sessions', op='close', session=lock['session'], state=3)

    last = dict(held, op='save', session=worker['session'], stopped=True)
    ns.passes('sessions', state=1, **last)
    ns.refuses('sessions', state=2, **last)
    ns.passes('sessions', op='update', session=worker['session'], weight=0)


if __name__ == '__main__':
    run([refusals_say_when_to_retry, repeats_pass, the_end_of_work_passes])
