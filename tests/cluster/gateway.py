"""Starts baton-relay for tests, and makes tokens for its clients."""
import http.client
import json
import os

import ws
from lab import BIN, PATIENCE, free_port, until

SECRET = b'this is no secret: every test knows it'


def backend_token(**claims):
    return ws.token(SECRET, 'server', baton_scope='baton:backend', **claims)


class Gateway:
    """A baton-relay process. `host`: its network namespace
    (tests/fault/hosts.py)."""

    def __init__(self, lab, cluster, name='relay', host=None, program=None,
                 **settings):
        self.lab = lab
        self.host = host
        self.address = '%s:%d' % (host.address if host else '127.0.0.1',
                                  free_port())
        self.log = os.path.join(lab.folder, '%s-%s.log' % (
            name, self.address.rsplit(':', 1)[1]))
        secret = os.path.join(lab.folder, 'token-secret')
        if not os.path.exists(secret):
            with open(secret, 'wb') as file:
                file.write(SECRET + b'\n')
        self.settings = {
            'endpoints': cluster.endpoints(), 'listen': self.address,
            'secret-file': secret, 'label': name, 'connects-per-second': 0,
            'user-connects-per-second': 0, 'address-messages-per-second': 0}
        self.settings.update({key.replace('_', '-'): value
                              for key, value in settings.items()})
        self.program = program or os.path.join(BIN, 'baton-relay')
        self.process = None

    def start(self, limits=None, env=None):
        """`limits` runs in the new process before the program."""
        command = (self.host.prefix if self.host else []) + [self.program]
        for key, value in self.settings.items():
            command += ['--' + key, str(value)]
        self.process = self.lab.spawn('baton-relay', command, self.log,
                                      env, limits)
        until('the relay starts', lambda: self.said(' started ')
              or not self.process.running())
        assert self.process.running(), self.process.said()
        return self

    def said(self, words):
        return words in self.process.said()

    def get(self, path, method='GET', **headers):
        """(status, {header: value}, body)"""
        connection = http.client.HTTPConnection(self.address, timeout=PATIENCE)
        try:
            connection.request(method, path, headers={
                name.replace('_', '-'): value
                for name, value in headers.items()})
            answer = connection.getresponse()
            return answer.status, {name.lower(): value for name, value
                                   in answer.getheaders()}, answer.read()
        finally:
            connection.close()

    def post(self, path, body, token=None, **claims):
        """Asks the backend's API. Returns (status, answer)."""
        token = token or backend_token(**claims)
        connection = http.client.HTTPConnection(self.address, timeout=PATIENCE)
        try:
            connection.request(
                'POST', path,
                body if isinstance(body, bytes) else json.dumps(body),
                {'Authorization': 'Bearer ' + token})
            answer = connection.getresponse()
            return answer.status, json.loads(answer.read())
        finally:
            connection.close()

    def ok(self, path, **body):
        status, answer = self.post(path, body)
        assert status == 200, (path, status, answer)
        return answer

    def metric(self, name):
        text = self.get('/metrics')[2].decode()
        found = [line for line in text.splitlines()
                 if line.startswith('baton_relay_%s ' % name)]
        assert len(found) == 1, (name, found)
        return int(found[0].split()[1])

    def device(self, user='alice', device='laptop', tabs=('one',), **more):
        """Connects a device and sends its hello. The token gets `claims`;
        other options go to ws.Device."""
        claims = more.pop('claims', {})
        return ws.Device(self.address, ws.token(SECRET, user, **claims),
                         device, tabs, **more)


class Pair:
    """Two relays with the labels `one` and `two`, and a device of the same
    user at each."""

    def __init__(self, lab, cluster, one, two, user='alice'):
        self.relays = [
            Gateway(lab, cluster, name, **settings).start()
            for name, settings in (('one', one), ('two', two))]
        self.devices = [relay.device(user, relay.settings['label'])
                        for relay in self.relays]
        for device in self.devices:
            device.grant()
        for device, other in zip(self.devices, ('two', 'one')):
            device.knows('the other', lambda device=device, name=other:
                         name in device.group)
        self.sent = 0

    def until(self, what, condition):
        """Waits while both devices receive their frames."""
        def looked():
            for device in self.devices:
                device.stay()
            return condition()
        until(what, looked, 60)

    def mail(self, sender):
        """Returns a message from one device to the other, with a new text
        each time."""
        self.sent += 1
        return {'target': 'TARGET_TAB', 'name': 'one', 'tab': 1,
                'device': self.relays[1 - sender].settings['label'],
                'data': b'%d' % self.sent}

    def arrives(self, sender=0):
        """Waits until a message arrives. The first ones may be lost."""
        def once():
            mail = self.mail(sender)
            status = self.devices[sender].answer(send=mail).status
            assert status in ('OK', 'UNAVAILABLE'), status
            try:
                self.devices[1 - sender].wait(
                    'it', lambda got: got.delivery is not None
                    and got.delivery.data == mail['data'], 0.3)
                return True
            except AssertionError:
                return False
        until('mail arrives', once)
