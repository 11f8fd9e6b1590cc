"""The load of the churn test. Each visit uses most features under names that
never return, and then removes its data, so it should leave no memory behind."""
import contextlib
from typing import Any

import rooms
import sse
import ws
from gateway import SECRET, Gateway
from lab import Cluster, Lab, equal

VISITS_PER_NAMESPACE = 20


class Visit:
    def __init__(self, relays: list[Gateway], namespace: str,
                 number: int) -> None:
        self.relays = relays if number % 2 else relays[::-1]
        self.namespace = namespace
        self.number = number
        self.token = ws.token(SECRET, 'server', namespace,
                              baton_scope='baton:backend baton:forget')

    def name(self, kind: str) -> str:
        return f'{kind}-{self.number:08}'

    def post(self, route: str, **body: Any) -> Any:
        status, answer = self.relays[0].post('/v1/' + route, body, self.token)
        assert status == 200, (route, body, status, answer)
        return answer

    def pages(self) -> None:
        """A watched user connects to each relay, and enters a room."""
        user, room = self.name('user'), self.name('room')
        with contextlib.ExitStack() as opened:
            watch = sse.Stream(self.relays[0].address, '?user=' + user,
                               token=self.token)
            opened.callback(watch.close)
            devices = []
            for relay in self.relays:
                guest = rooms.Guest(relay, user, {room: rooms.ALL},
                                    relay.settings['label'],
                                    {'ns': self.namespace})
                opened.callback(guest.close)
                guest.grant()
                devices.append(guest)
            member = guest.join(room)
            member.grant()
            watch.until('leader')
            for device in (member, *devices):
                for request in (
                        {'subscribe': {}},
                        {'open': {**device.open_of(2, 'one'), 'is_role': True,
                                  'slot': self.name('role') + '/0'}},
                        {'put': {'tab': 1, 'key': 'draft',
                                 'value': b'1' * 200}},
                        {'send': {'tab': 1, 'target': 'TARGET_ALL',
                                  'keep': True, 'data': b'1' * 200}},
                        {'leave': {'tab': 2}},
                        {'leave': {'tab': 1, 'state': b'1' * 200}}):
                    equal(str(request), device.answer(**request).status, 'OK')
        self.post('forget', user=user)
        self.post('forget', room=room)

    def job(self) -> None:
        job = self.name('job')
        lock = self.post('sessions', op='open', user=job, ttl_ms=60000)
        for op in ('begin', 'finish'):
            self.post('jobs', op=op, job=job, epoch=lock['epoch'], key='once')
        self.post('sessions', op='close', session=lock['session'])

    def partitions(self) -> None:
        worker = self.post('sessions', op='open', user=self.name('queue'),
                           partitions=4, ttl_ms=60000)
        self.post('sessions', op='close', session=worker['session'])


def use_namespace(lab: Lab, cluster: Cluster, relays: list[Gateway],
                  number: int) -> None:
    """Makes VISITS_PER_NAMESPACE visits to a new namespace, and erases it."""
    namespace = f'app-{number:06}'
    for index in range(VISITS_PER_NAMESPACE):
        visit = Visit(relays, namespace, number * VISITS_PER_NAMESPACE + index)
        visit.pages()
        visit.job()
        visit.partitions()
    lab.baton(cluster, 'forget', namespace, '--yes')
