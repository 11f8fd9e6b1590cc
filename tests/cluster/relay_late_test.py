"""Messages and reports keep their order while a node or a relay is paused. The
devices give no sequences, like older libraries."""
import signal

import ws
from gateway import SECRET, Gateway
from lab import Cluster, Lab, equal, run, until
from shared_data import cursor_of, data_of, join, keep, start


def first_of_each(device: ws.Device) -> list[bytes]:
    """The messages as a library shows them: each id once."""
    return list({got.delivery.id: got.delivery.data
                 for got in device.heard if got.delivery}.values())


def seated(device: ws.Device) -> ws.Device:
    device.knows('its session', lambda: any(
        got.state and got.state.session for got in device.heard))
    return device


def settle(relay: Gateway, *devices: ws.Device) -> None:
    """Returns when the relay has handled the frames that it had, and the
    devices have what came of them."""
    marker = seated(join(relay, 'marker'))
    marker.answer(update={'tab': 1, 'set_activity': True, 'activity': 'last'})
    for device in devices:
        device.knows('the marker', lambda device=device: device.group.get(
            'marker', {}).get('activity') == 'last')


def session_of(lab: Lab, cluster: Cluster, device: str) -> dict:
    (found,) = [one for one in lab.sessions(cluster, 'acme')
                if one['device'] == device]
    return {name: found[name]
            for name in ('session', 'lease', 'role', 'score', 'features')}


def a_stalled_cluster_keeps_the_order(lab: Lab) -> None:
    cluster, (one, two) = start(lab)
    laptop = join(one, 'laptop')
    phone = join(two, 'phone')
    for device in (laptop, phone):
        device.knows('both', lambda device=device: len(device.group) == 2)
    (node,) = cluster
    node.signal(signal.SIGSTOP)
    texts = [b'1', b'2', b'3']
    asked = [laptop.send(want_answer=True, send={
        'tab': 1, 'target': 'TARGET_ALL', 'keep': True, 'id': int(text),
        'data': text}) for text in texts]

    def phone_has(count: int) -> bool:
        laptop.stay()
        phone.stay()
        return len(data_of(phone)) >= count

    until('early copies', lambda: phone_has(3))
    equal('answers without the cluster',
          [got.status for got in laptop.heard if got.re in asked], [])
    node.signal(signal.SIGCONT)
    for number in asked:
        got = laptop.wait('an answer', lambda got, re=number: got.re == re)
        equal('kept', (got.status, got.sent.revision > 0), ('OK', True))
    until('kept messages', lambda: phone_has(6))
    equal('copies, then kept ones', data_of(phone), texts + texts)


def a_full_cluster_refuses(lab: Lab) -> None:
    cluster, (one, _) = start(lab)
    for n in range(18):
        lab.baton(cluster, 'state', 'set', 'notes/u%d' % n, 'doc', '0' * 60000)
    lab.baton(cluster, 'limits', 'set', 'shared_bytes_max=1MiB')
    laptop, phone = seated(join(one, 'laptop')), join(one, 'phone')
    for device in (laptop, phone):
        device.knows('both', lambda device=device: len(device.group) == 2)
    got = laptop.answer(send={'tab': 1, 'target': 'TARGET_ALL', 'keep': True,
                              'data': b'paid'})
    equal('the answer', (got.status, got.retry_ms > 0), ('LIMIT', True))
    phone.knows('an early copy', lambda: data_of(phone) == [b'paid'])


def report(text: str, observer: bool, battery: int) -> dict:
    return {'tab': 1, 'set_activity': True, 'activity': text,
            'set_features': True, 'features': [text],
            'set_observer': True, 'observer': observer,
            'capabilities': [{'key': 'BATTERY', 'value': battery}]}


def a_woken_relay_undoes_nothing(lab: Lab) -> None:
    cluster, (one, two) = start(lab)
    desk, phone = seated(join(one, 'desk')), join(two, 'phone')
    desk.knows('the phone', lambda: 'phone' in desk.group)
    late = one.device(device='desk', hello=False, sessions=desk.sessions,
                      secret=desk.secret)
    direct = {'tab': 1, 'target': 'TARGET_ALL'}
    one.process.signal(signal.SIGSTOP)
    desk.send(update=report('old', True, 10))
    desk.send(send=dict(direct, id=1, data=b'old'))
    desk.send(send=dict(direct, id=2, data=b'kept', keep=True))
    late.send(hello={
        'version': 1, 'token': ws.token(SECRET), 'device': 'desk',
        'tabs': [dict(late.open_of(1, 'one'), idle=True, features=['old'])]})
    late.send(update=report('old', True, 10))

    moved = seated(join(two, 'desk', cursor_of(desk), sessions=desk.sessions,
                        secret=desk.secret))
    equal('the update', moved.answer(update=report('new', False, 90)).status,
          'OK')
    keep(moved, b'kept', id=2)
    keep(moved, b'new', id=3)
    phone.knows('the report', lambda: b'new' in data_of(phone) and
                phone.group['desk']['features'] == ['new'])
    before = session_of(lab, cluster, 'desk')
    one.process.signal(signal.SIGCONT)
    settle(one, moved, phone)
    equal('the session', session_of(lab, cluster, 'desk'), before)
    equal('activities', {view.activity for got in phone.heard if got.view
                         for view in got.view.devices}, {'', 'new', 'last'})
    equal('messages', first_of_each(phone), [b'kept', b'new'])


if __name__ == '__main__':
    run([a_stalled_cluster_keeps_the_order, a_full_cluster_refuses,
         a_woken_relay_undoes_nothing])
