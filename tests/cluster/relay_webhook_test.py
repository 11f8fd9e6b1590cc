"""The webhook for devices that aren't connected, with a receiver on
loopback."""
import contextlib
import email.utils
import json
import signal
import time

from authority import Authority
from gateway import Gateway
from lab import Lab, Relay, equal, path_of, run, until
from webhook_receiver import SECRET, Receiver


def remembered(cluster):
    with contextlib.closing(Relay(cluster)) as client:
        keys = client.ask(get_shared={'group': path_of('acme/alice'),
                                      'key': '.baton/devices'}).shared.keys
    return json.loads(keys[0].value) if keys else {}


def visit(relay, name):
    device = relay.device(device=name)
    device.grant()
    leave(device)


def leave(device):
    device.answer(leave={'tab': 1})
    device.close()


def absent_devices(lab):
    cluster, receiver = lab.cluster(size=1), Receiver(lab)
    first, second = (Gateway(lab, cluster, webhook_recheck_ms=0,
                             **receiver.settings).start() for _ in range(2))
    for name in ('phone', 'tablet'):
        visit(first, name)
    laptop, desk = first.device(device='laptop'), second.device(device='desk')
    laptop.grant()
    desk.grant()
    until('all are known', lambda: len(remembered(cluster)) == 4)
    for kind, target in (('direct', {'keep': False}), ('all', {}), (
            'here', {'target': 'TARGET_DEVICE', 'device': 'laptop'})):
        desk.answer(send={'tab': 1, 'target': 'TARGET_ALL', 'keep': True,
                          'kind': kind, 'data': b'secret', **target})
    sent = first.ok('/v1/send', user='alice', device='new', kind='one', data=1)
    until('the calls', lambda: len(receiver.calls) == 3)
    equal('body', [call for call in receiver.calls if call['kind'] == 'one'], [
        {'namespace': 'acme', 'user': 'alice', 'device': 'new', 'kind': 'one',
         'id': sent['id'], 'correlation': sent['correlation'],
         'revision': sent['revision'], 'late': False}])
    equal('hidden', first.ok('/v1/state', op='list', user='alice'), {'keys': []})
    Relay(cluster).command('forget', {'group': path_of('acme/alice')})
    first.ok('/v1/send', user='alice', kind='forgotten', data=1)
    first.ok('/v1/send', user='bob', device='last', kind='last', data=1)
    until('the last call', lambda: receiver.named('last'))
    equal('each once', sorted((call['kind'], call['device'])
                              for call in receiver.calls),
          [('all', 'phone'), ('all', 'tablet'), ('last', 'last'), ('one', 'new')])


def many_and_late_devices(lab):
    cluster, receiver = lab.cluster(size=1), Receiver(lab)
    relay = Gateway(lab, cluster, webhook_recheck_ms=2000,
                    **receiver.settings).start()
    for number in range(34):
        visit(relay, 'old%d' % number)
    phone = relay.device(device='phone')
    phone.grant()
    until('it is known', lambda: 'phone' in remembered(cluster))
    relay.ok('/v1/send', user='alice', kind='k', data=1)
    until('the others', lambda: len(receiver.calls) == 31)
    leave(phone)
    until('the second look', lambda: len(receiver.calls) == 32)
    equal('late', [call['device'] for call in receiver.calls if call['late']],
          ['phone'])


def retries(lab):
    receiver = Receiver(lab)
    relay = Gateway(lab, lab.cluster(size=1), webhook_queue=3,
                    **receiver.settings).start()
    receiver.status = 500
    relay.ok('/v1/send', user='alice', device='0', kind='k', data=1)
    until('three attempts', lambda: relay.metric('webhook_failed_total') == 3)
    first, second, third = receiver.times
    assert second - first > 0.99 and third - second > 1.99, receiver.times
    until('the log', lambda: relay.said('webhook_failed why="HTTP status 500'))
    for name in '123':
        relay.ok('/v1/send', user='alice', device=name, kind='k', data=1)
    until('a full queue', lambda: relay.metric('webhook_dropped_total') == 1)
    receiver.secret, receiver.status = SECRET[::-1], 204
    receiver.write_secret()
    until('the rest', lambda: relay.metric('webhook_delivered_total') == 3)
    equal('the oldest gave way', receiver.named('k'), ['1', '2', '3'])
    equal('queued', relay.metric('webhook_queued'), 0)


def retry_after(lab: Lab) -> None:
    """A long pause doesn't hold up the retries behind it."""
    receiver = Receiver(lab)
    relay = Gateway(lab, lab.cluster(size=1), **receiver.settings).start()
    date = int(time.time()) + 3
    receiver.retry_after = {
        'long': '600', 'seconds': '2', 'nonsense': 'soon',
        'date': email.utils.formatdate(date, usegmt=True),
        'past': email.utils.formatdate(0, usegmt=True)}
    for name in list(receiver.retry_after):
        relay.ok('/v1/send', user='alice', device=name, kind='k', data=1)
    until('the retries', lambda: len(receiver.calls) >= 4)
    equal('retried', receiver.named('k'),
          ['date', 'nonsense', 'past', 'seconds'])
    first, last = dict(reversed(receiver.attempts)), dict(receiver.attempts)
    assert last['seconds'] - first['seconds'] > 1.99, receiver.attempts
    assert last['date'] > date - 0.02, (date, receiver.attempts)
    relay.process.signal(signal.SIGTERM)
    equal('exit code', relay.process.ended(), 0)
    equal('also at a stop', len(receiver.calls), 4)
    assert relay.said('webhook_lost calls=1 '), relay.process.said()


def the_only_relay_stops(lab: Lab) -> None:
    """It makes new calls, a retry and a second look before it exits."""
    cluster, receiver = lab.cluster(size=1), Receiver(lab)
    relay = Gateway(lab, cluster, drain_ms=60000, webhook_recheck_ms=600000,
                    **receiver.settings).start()
    phone = relay.device(device='phone')
    phone.grant()
    visit(relay, 'tablet')
    until('both are known', lambda: len(remembered(cluster)) == 2)
    relay.ok('/v1/send', user='alice', kind='late', data=1)
    until('the first look', lambda: receiver.named('late'))
    leave(phone)
    receiver.retry_after = {'again': '2'}
    relay.ok('/v1/send', user='bob', device='again', kind='retried', data=1)
    until('a failure', lambda: relay.metric('webhook_failed_total') == 1)
    receiver.open.clear()
    for number in range(100):
        relay.ok('/v1/send', user='u%d' % number, device='d', kind='k', data=1)
    relay.process.signal(signal.SIGTERM)
    until('more calls run at once', lambda: len(receiver.times) == 2 + 64)
    receiver.open.set()
    equal('exit code', relay.process.ended(), 0)
    equal('new calls', len(receiver.named('k')), 100)
    equal('the retry', receiver.named('retried'), ['again'])
    equal('the second look', receiver.named('late'), ['phone', 'tablet'])
    assert not relay.said('webhook_lost'), relay.process.said()


def over_tls(lab):
    authority = Authority(lab.folder, 'app')
    cluster, receiver = lab.cluster(size=1), Receiver(lab, authority.issue('a'))
    for ca, metric in (('', 'failed'), (authority.certificate, 'delivered')):
        relay = Gateway(lab, cluster, webhook_ca=ca, **receiver.settings).start()
        relay.ok('/v1/send', user='alice', device=metric, kind='k', data=1)
        until(metric, lambda relay=relay, metric=metric:
              relay.metric('webhook_%s_total' % metric))
    equal('only with its authority', receiver.named('k'), ['delivered'])


if __name__ == '__main__':
    run([absent_devices, many_and_late_devices, retries, retry_after,
         the_only_relay_stops, over_tls])
