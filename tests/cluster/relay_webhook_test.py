"""The webhook for devices that aren't connected, with a receiver on
loopback."""
import contextlib
import hashlib
import hmac
import http.server
import json
import os
import ssl
import threading
import time

from gateway import Gateway
from lab import Relay, equal, path_of, run, until
from tls_test import Authority

SECRET = b'the secret of the webhook, for tests only'


class Receiver(http.server.ThreadingHTTPServer):
    """`calls` has the bodies that it accepted, `times` the time of each
    attempt."""

    def __init__(self, lab, pem=None):
        super().__init__(('127.0.0.1', 0), Handler)
        self.calls, self.times, self.status, self.secret = [], [], 204, SECRET
        if pem:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(pem)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.settings = {
            'webhook_url': '%s://127.0.0.1:%d/push' % (
                'https' if pem else 'http', self.server_port),
            'webhook_secret_file': os.path.join(lab.folder, 'webhook-secret')}
        self.write_secret()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def write_secret(self):
        with open(self.settings['webhook_secret_file'], 'wb') as file:
            file.write(self.secret + b'\n')

    def named(self, kind):
        return sorted(call['device'] for call in self.calls
                      if call['kind'] == kind)


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers['Content-Length']))
        said = dict(part.split('=') for part
                    in self.headers['Baton-Signature'].split(','))
        mac = hmac.new(self.server.secret, said['t'].encode() + b'.' + body,
                       hashlib.sha256).hexdigest()
        good = mac == said['v1'] and abs(int(said['t']) - time.time()) < 30
        status = self.server.status if good else 401
        self.server.times.append(time.monotonic())
        if status == 204:
            self.server.calls.append(json.loads(body))
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_):
        pass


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
    run([absent_devices, many_and_late_devices, retries, over_tls])
