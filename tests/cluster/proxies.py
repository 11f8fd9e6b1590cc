"""Starts nginx and HAProxy in front of relays, as the manual sets them up."""
import http.client
import os
import socket
import ssl
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)),
                             '..', 'drill'))

import manual  # noqa: E402
import wire  # noqa: E402
import ws  # noqa: E402
from authority import Authority  # noqa: E402
from gateway import SECRET, Gateway  # noqa: E402
from lab import PATIENCE, Lab, equal, free_port, until  # noqa: E402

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
        self.places = {'10.0.0.1:7401': relays[0].address,
                       '10.0.0.2:7401': relays[1].address,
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

    def serves(self) -> None:
        """Each relay has several turns at both kinds of request."""
        for _ in range(4):
            equal('the library', self.ask('/baton/client.js'), (200, LIBRARY))
        for _ in range(4):
            ws.Socket(self.address, tls=self.tls).close()


def start_nginx(proxy: Proxy) -> None:
    proxy.start('nginx', NGINX % proxy.recipe('nginx', ' 443 '),
                '-e', 'stderr', '-p', proxy.lab.folder, '-c')


def start_haproxy(proxy: Proxy) -> None:
    proxy.start('haproxy', 'global\n    maxconn 100\n'
                + proxy.recipe('HAProxy', ' :443 '), '-db', '-f')


def await_ready(relay: Gateway) -> None:
    until('the relay is ready', lambda: relay.get('/readyz')[0] == 200)
