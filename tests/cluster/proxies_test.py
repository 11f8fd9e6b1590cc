"""Two relays behind Debian's nginx and HAProxy, with the settings of
docs/operate/relays.md. ./dev test unpacks both proxies into build/."""
import http.client
import os
import signal
import socket
import ssl
import sys
from collections.abc import Callable

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)),
                             '..', 'drill'))

import manual
import wire
import ws
from gateway import SECRET, Gateway
from lab import PATIENCE, Lab, equal, free_port, run, until
from sse import Stream
from tls_test import Authority

PROGRAMS = os.path.join(wire.ROOT, 'build', 'proxies', 'usr', 'sbin')
# The recipe belongs into `http`. One process, with all its files in a folder.
NGINX = '''daemon off; master_process off; pid nginx.pid; events {}
http {
access_log off;
client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi;
uwsgi_temp_path uwsgi; scgi_temp_path scgi;
%s}
'''
LIBRARY = b'// the library\n'


class Proxy:
    """The manual's recipe, with this test's addresses and certificate."""

    def __init__(self, lab: Lab, relays: list[Gateway]) -> None:
        self.lab = lab
        self.port = free_port()
        self.address = '127.0.0.1:%d' % self.port
        authority = Authority(lab.folder, 'authority')
        self.tls = ssl.create_default_context(cafile=authority.certificate)
        self.places = {'10.0.0.5:7401': relays[0].address,
                       '10.0.0.6:7401': relays[1].address,
                       '/etc/ssl/private/app.pem': authority.issue('app')}

    def recipe(self, heading: str, port: str) -> str:
        text, = manual.blocks('operate/relays.md#' + heading, heading.lower())
        for theirs, ours in {port: ' %s ' % self.address,
                             **self.places}.items():
            assert theirs in text, theirs
            text = text.replace(theirs, ours)
        assert '10.0.0.' not in text, text
        return text

    def start(self, name: str, settings: str, *flags: str) -> None:
        path = os.path.join(self.lab.folder, name + '.conf')
        with open(path, 'w', encoding='utf-8') as file:
            file.write(settings)
        process = self.lab.spawn(
            name, [os.path.join(PROGRAMS, name), *flags, path], path + '.log')

        def listens() -> bool:
            assert process.running(), process.said()
            with socket.socket() as probe:
                return probe.connect_ex(('127.0.0.1', self.port)) == 0
        until(name + ' listens', listens)

    def ask(self, path: str, body: bytes | None = None) -> tuple[int, bytes]:
        connection = http.client.HTTPSConnection(
            self.address, timeout=PATIENCE, context=self.tls)
        try:
            connection.request('GET' if body is None else 'POST', path, body)
            answer = connection.getresponse()
            return answer.status, answer.read()
        finally:
            connection.close()

    def device(self, before: ws.Device | None = None) -> ws.Device:
        """Connects a page of the proxy's own origin. It tries only once."""
        return ws.Device(
            self.address, ws.token(SECRET), tls=self.tls,
            sessions=before and before.sessions,
            secret=before and before.secret, Origin='https://' + self.address)

    def serves(self, leader: ws.Device) -> None:
        """Each relay has several turns at both kinds of request. The leader
        answers its pings meanwhile."""
        for _ in range(4):
            leader.stay()
            equal('the library', self.ask('/baton/client.js'), (200, LIBRARY))
        for _ in range(4):
            leader.stay()
            ws.Socket(self.address, tls=self.tls).close()


def start_nginx(proxy: Proxy) -> None:
    proxy.start('nginx', NGINX % proxy.recipe('nginx', ' 443 '),
                '-e', 'stderr', '-p', proxy.lab.folder, '-c')


def start_haproxy(proxy: Proxy) -> None:
    proxy.start('haproxy', 'global\n    maxconn 100\n'
                + proxy.recipe('HAProxy', ' :443 '), '-db', '-f')


def await_ready(relay: Gateway) -> None:
    until('the relay is ready', lambda: relay.get('/readyz')[0] == 200)


def two_relays(lab: Lab) -> list[Gateway]:
    """Each drains until its last client has left."""
    web = os.path.join(lab.folder, 'web')
    os.mkdir(web)
    with open(os.path.join(web, 'client.js'), 'wb') as file:
        file.write(LIBRARY)
    cluster = lab.cluster(size=1)
    return [Gateway(lab, cluster, name, forwarded=1, web=web,
                    drain_ms=600000).start() for name in ('one', 'two')]


def rolling_restart(lab: Lab, start: Callable[[Proxy], None]) -> None:
    """Stops the leader's relay as soon as the other one is ready. No request
    fails meanwhile, and the leader keeps its epoch."""
    relays = two_relays(lab)
    proxy = Proxy(lab, relays)
    start(proxy)
    for relay in relays:
        await_ready(relay)
    for path in ('/metrics', '/v1/state', '/baton/../metrics', '/ws/../metrics',
                 '/baton/%2e%2e/metrics', '/baton/..%2fmetrics'):
        status, text = proxy.ask(path)
        assert status in (403, 404) and b'baton' not in text, (path, status)
    equal('a malformed goodbye', proxy.ask('/ws?leave', b'\xff')[0], 400)
    device = proxy.device()
    epoch = device.grant('LEVEL_GROUP').epoch
    for relay in sorted(relays, key=lambda one: -one.metric('sessions')):
        until('it knows the other relay', lambda relay=relay: (
            device.stay(), relay.metric('peers') == 1)[1])
        relay.process.signal(signal.SIGTERM)
        device.wait('GoAway', lambda got: got.go_away is not None)
        proxy.serves(device)
        moved = proxy.device(device)
        equal('epoch', moved.grant('LEVEL_GROUP').epoch, epoch)
        device.close()
        device = moved
        equal('exit code', relay.process.ended(), 0)
        proxy.serves(device)
        os.unlink(relay.log)  # start() waits for a line in it
        await_ready(relay.start())


def behind_nginx(lab: Lab) -> None:
    rolling_restart(lab, start_nginx)


def events_pass_nginx_at_once(lab: Lab) -> None:
    """Buffered, these few bytes wouldn't come for minutes."""
    relay = Gateway(lab, lab.cluster(size=1)).start()
    proxy = Proxy(lab, [relay, relay])
    server = 'server { listen %s; location / { proxy_pass http://%s; } }' % (
        proxy.address, relay.address)
    proxy.start('nginx', NGINX % server, '-e', 'stderr', '-p', lab.folder, '-c')
    stream = Stream(proxy.address)
    stream.until('synced')
    relay.ok('/v1/state', op='set', user='alice', key='k', value=1)
    stream.until('state', key='k')


def behind_haproxy(lab: Lab) -> None:
    rolling_restart(lab, start_haproxy)


if __name__ == '__main__':
    run([behind_nginx, events_pass_nginx_at_once, behind_haproxy])
