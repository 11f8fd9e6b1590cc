"""`baton probe` passes at a working address, and names a proxy's faults."""
import contextlib
import os
import signal
import socket
import urllib.request
from typing import Any, Iterator, NamedTuple

import ws
from authority import Authority
from gateway import SECRET, Gateway
from lab import PATIENCE, Lab, equal, free_port, run, until
from proxies import NGINX, Proxy, await_ready, start_nginx
from tcp_proxy import Connection, TcpProxy


class Fault(NamedTuple):
    """What a proxy does wrong."""
    answer: bytes | None = None  # its own, instead of the relay's
    drops: bytes = b'\0'         # the header of the request with this start
    buffers: bool = False        # all that follows the relay's head
    idle_s: float = 60.0


class Faulty(Connection):
    def __init__(self, fault: Fault) -> None:
        self.fault = fault
        self.asked = self.upgraded = False

    def on_data(self, data: bytes, up: bool) -> None:
        if not up:
            if not (self.upgraded and self.fault.buffers):
                self.forward(data, up)
            self.upgraded = True
            self.server.settimeout(self.fault.idle_s)
        elif self.fault.answer is not None:
            self.client.sendall(self.fault.answer)
        elif self.asked:
            self.forward(data, up)
        else:
            self.asked = True
            self.forward(b''.join(line for line in data.splitlines(True)
                                  if not line.startswith(self.fault.drops)), up)


@contextlib.contextmanager
def broken_proxy(relay: Gateway, fault: Fault) -> Iterator[str]:
    proxy = TcpProxy(relay.address, lambda: Faulty(fault))
    with contextlib.closing(proxy):
        yield 'ws://%s/ws' % proxy.address


def answers(head: bytes) -> Fault:
    return Fault(answer=b'HTTP/1.1 %s\r\nContent-Length: 0\r\n\r\n' % head)


class Site:
    """A node and a relay, for all checks."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.cluster = lab.cluster(size=1)
        self.relay = Gateway(lab, self.cluster).start()
        await_ready(self.relay)
        self.url = 'ws://%s/ws' % self.relay.address
        self.secret = ['--secret-file', self.relay.settings['secret-file']]

    def probe(self, url: str, *more: str, code: int = 0,
              timeout: str = '30s') -> Any:
        has_token = any(one.startswith('--token') for one in more)
        return self.lab.baton(self.cluster, 'probe', url, *more,
                              *([] if has_token else self.secret), code=code,
                              timeout=timeout)

    def fails(self, step: str, words: str, url: str, *more: str) -> None:
        said = self.probe(url, *more, code=4)
        assert said['failed'] == step and words in str(said), said

    def times_out(self, step: str, words: str, url: str) -> None:
        """On a busy machine, an earlier step may take the whole time."""
        def named() -> bool:
            said = self.probe(url, code=4, timeout='500ms')
            return said['failed'] == step and words in said['likely_cause']
        until('it names the step ' + step, named, 60)


def passes_and_leaves_nothing(site: Site) -> None:
    equal('steps', [one['step'] for one in site.probe(site.url)['steps']],
          ['connect', 'upgrade', 'hello', 'lead', 'write', 'hear', 'leave'])
    site.lab.baton(site.cluster, 'state', 'get', 'baton-probe/baton-probe',
                   'baton-probe', code=2)
    until('its session and connections end', lambda: site.relay.metric(
        'sessions') + site.relay.metric('connections') == 0)


def checks_its_token(site: Site) -> None:
    path = os.path.join(site.lab.folder, 'alice.jwt')
    with open(path, 'w', encoding='utf-8') as file:
        print(ws.token(SECRET, 'alice'), file=file)
    before = [site.relay.metric(one + '_total')
              for one in ('state_writes', 'opened')]
    site.fails('hello', 'the user alice', site.url, '--token-file', path)
    equal('a real user is left alone', before, [
        site.relay.metric(one + '_total')
        for one in ('state_writes', 'opened')])
    site.probe(site.url, '--token-file', path, '--user', 'alice')
    site.fails('hello', 'refuses the token', site.url, '--token',
               ws.token(b'x' * 40))
    assert "page's token" in site.probe(site.url, '--token', 'baton_x', code=1)
    for url in ('127.0.0.1', 'ws://', 'ws://127.0.0.1:0', site.url + ' x'):
        assert 'URL: ' in site.probe(url, code=1)


def names_faults_of_proxies(site: Site) -> None:
    site.fails('connect', 'Nothing listens', 'ws://127.0.0.1:%d' % free_port())
    site.fails('hello', '--origin', site.url, '--origin', 'https://a.example')
    for fault, words in (
            (Fault(drops=b'Upgrade'), 'drops the header Upgrade'),
            (Fault(drops=b'Connection'), 'drops the header Upgrade'),
            (Fault(drops=b'Sec-WebSocket-P'), 'drops the headers Sec-'),
            (answers(b'502 Bad Gateway'), 'reaches no relay'),
            (answers(b'302 Found\r\nlocation: /login'), 'Found, to /login'),
            (answers(b'200 OK'), 'path is wrong'),
            (answers(b'101 Switching'), "Another server's"),
            (Fault(answer=b'SSH-2.0\r\n'), "isn't HTTP")):
        with broken_proxy(site.relay, fault) as url:
            site.fails('upgrade', words, url)
    for fault, step in ((Fault(answer=b''), 'upgrade'),
                        (Fault(buffers=True), 'hello')):
        with broken_proxy(site.relay, fault) as url:
            site.times_out(step, 'buffers', url)
    with broken_proxy(site.relay, Fault(idle_s=0.5)) as url:
        said = site.probe(url, '--hold', '30s', code=4)
        assert 'time-out for idle' in said['likely_cause'], said


def names_a_firewall(site: Site) -> None:
    """A port whose queue is full drops packets, as a firewall does."""
    with socket.create_server(('127.0.0.1', 0), backlog=0) as full, \
            socket.create_connection(full.getsockname()):
        for scheme in ('ws', 'wss'):
            said = site.probe('%s://%s:%d' % (scheme, *full.getsockname()),
                              code=4, timeout='500ms')
            assert said['failed'] == 'connect', said
            assert 'firewall' in said['likely_cause'], said


def works_behind_nginx(site: Site) -> None:
    proxy = Proxy(site.lab, [site.relay, site.relay])
    start_nginx(proxy)
    url = 'https://%s/ws' % proxy.address
    trust = ['--tls-ca', os.path.join(site.lab.folder, 'authority', 'ca.pem')]
    site.probe(url, *trust)
    site.fails('connect', 'valid certificate', url)
    site.fails('upgrade', 'path is wrong', url[:-2] + 'socket', *trust)
    site.fails('upgrade', 'expects TLS', url.replace('https', 'ws'))
    proxy.port = free_port()
    other = Authority(site.lab.folder, 'other')
    misnamed = '127.0.0.1:%d' % free_port()
    pem = other.issue('misnamed', address='127.0.0.2')
    wrong = (f'server {{ listen {misnamed} ssl; listen 127.0.0.1:{proxy.port}; '
             f'ssl_certificate {pem}; ssl_certificate_key {pem}; '
             f'location / {{ proxy_pass http://{site.relay.address}; }} }}')
    proxy.start('nginx', NGINX % wrong, '-e', 'stderr', '-p', site.lab.folder,
                '-c')
    site.fails('upgrade', 'drops the header Upgrade',
               'ws://127.0.0.1:%d/ws' % proxy.port)
    site.fails('connect', 'has no TLS', 'wss://127.0.0.1:%d' % proxy.port)
    until('its other port', lambda: 'mismatch' in site.probe(
        'wss://' + misnamed, '--tls-ca', other.certificate, code=4)['message'])


def serves_metrics(site: Site) -> None:
    address = '127.0.0.1:%d' % free_port()
    process = site.lab.background(site.cluster, 'probe', site.url, *site.secret,
                                  '--listen', address).process
    until('it listens', lambda: '/metrics' in process.said())
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def scrape() -> bytes:
        with direct.open('http://%s/metrics' % address, None, PATIENCE) as page:
            return bytes(page.read())
    until('success', lambda: b'\nbaton_probe_success 1\n' in scrape())
    for node in site.cluster:
        node.kill()
    site.times_out('lead', 'cluster', site.url)
    site.relay.process.kill()
    until('failure', lambda: b'_failed{step="connect"} 1\n' in scrape())
    process.signal(signal.SIGTERM)
    equal('exit code', process.ended(), 0)


def probes(lab: Lab) -> None:
    site = Site(lab)
    passes_and_leaves_nothing(site)
    checks_its_token(site)
    names_faults_of_proxies(site)
    names_a_firewall(site)
    works_behind_nginx(site)
    serves_metrics(site)


if __name__ == '__main__':
    run([probes])
