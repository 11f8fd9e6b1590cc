"""Programs connect despite silent or slow name servers, silent addresses and
forgotten connections. Relays trust the system's authorities."""
import contextlib
import ctypes
import http.server
import os
import shutil
import socket
import struct
import threading
import time

import alone
from authority import Authority, openssl
from backend_calls import App, Page
from gateway import Gateway
from lab import Lab, Skip, equal, free_port, until
from login_service import Login
from names_test import Silent, named
from redis_server import Server, pair_by
from webhook_receiver import Receiver

CERTS = '/etc/ssl/certs'


class NameServer:
    """Gives all names the same addresses, after `delay_s`; None: never. Without
    addresses, it says that a name doesn't exist."""

    def __init__(self, lab: Lab, host: str, delay_s: float | None,
                 *addresses: str) -> None:
        self.host, self.delay_s, self.addresses = host, delay_s, addresses
        self.sock = socket.socket(
            socket.AF_INET6 if ':' in host else socket.AF_INET,
            socket.SOCK_DGRAM)
        self.sock.bind((host, 53))
        lab.undo.append(self.sock.close)
        if delay_s is not None:
            threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.answer, daemon=True,
                                 args=self.sock.recvfrom(512)).start()

    def answer(self, query: bytes, to: tuple[str, int]) -> None:
        question = query[12:query.index(0, 12) + 5]
        records = [struct.pack('>HHHIH', 0xc00c, 1, 1, 60, 4)
                   + socket.inet_aton(one)
                   for one in self.addresses if question[-3] == 1]
        head = struct.pack('>5H', 0x8180 if self.addresses else 0x8183, 1,
                           len(records), 0, 0)
        time.sleep(self.delay_s or 0)  # tidy: sleeps, because that's the fault
        with contextlib.suppress(OSError):
            self.sock.sendto(
                query[:2] + head + question + b''.join(records), to)


def resolve_by(lab: Lab, *servers: NameServer) -> None:
    """The system waits longer for each server than any call does."""
    lab.undo.append(alone.replace(
        '/etc/resolv.conf', 'options timeout:30\n' + ''.join(
            'nameserver %s\n' % one.host for one in servers), lab.folder))


def by_name(url: str) -> str:
    return url.replace('127.0.0.1', 'app.test')


def notify(relay: Gateway, kind: str) -> None:
    """Causes one call of the webhook."""
    relay.ok('/v1/send', user='alice', device='absent', kind=kind, data=1)


def only_the_last_name_server_answers(lab: Lab) -> None:
    resolve_by(lab, NameServer(lab, '::1', None),
               NameServer(lab, '127.0.1.2', None),
               NameServer(lab, '127.0.1.3', 0, '127.0.0.1'))
    cluster = named(lab.cluster(start=False)).start()
    lab.baton(cluster, 'state', 'set', 'acme/alice', 'key', '1')
    authority = Authority(lab.folder, 'ours')
    login, app = Login(lab, authority), App(lab)
    mesh = free_port()
    relay = Gateway(
        lab, cluster, keys_url=by_name(login.url),
        keys_url_ca=authority.certificate, backend_url=by_name(app.url),
        webhook_url=by_name(app.url), webhook_secret_file=app.secret_file,
        mesh_listen='127.0.0.1:%d' % mesh, advertise='r.test:%d' % mesh).start()
    other = Gateway(lab, cluster, 'other').start()
    until('the keys', lambda: relay.said('keys_fetched'))
    Page(lab, relay, 'laptop').call('request', 1, kind='asked')
    equal('the upcall', len(app.of('asked')), 1)
    notify(relay, 'hook')
    until('the webhook', lambda: app.of('hook'))
    here, there = other.device('bob', 'here'), relay.device('bob', 'there')
    here.knows('the other', lambda: 'there' in here.group)
    here.answer(send={'target': 'TARGET_TAB', 'device': 'there', 'name': 'one',
                      'tab': 1, 'data': b'1'})
    there.wait('a message by the mesh', lambda got: got.delivery is not None)


def redis_behind_a_silent_server_and_address(lab: Lab) -> None:
    resolve_by(lab, NameServer(lab, '127.0.2.1', None),
               NameServer(lab, '::1', 0, '127.0.0.1', '127.0.0.2'))
    redis = Server(lab, host='127.0.0.2').start()
    Silent(lab, '127.0.0.1', redis.port)
    pair_by(lab, 'redis://redis.test:%d/lab' % redis.port).arrives()


def a_silent_address_never_wins(lab: Lab) -> None:
    """NNG 1.5 calls some attempts connected before they are."""
    resolve_by(lab, NameServer(lab, '127.0.5.1', 0, '127.0.0.1', '127.0.0.2'))
    cluster, port = lab.cluster(size=1, start=False), free_port()
    cluster.nodes[1].settings['listen-client'] = '127.0.0.2:%d' % port
    cluster.nodes[1].client = 'two.test:%d' % port
    cluster.start()
    Silent(lab, '127.0.0.1', port)
    for _ in range(20):
        equal('leader', lab.baton(cluster, 'status')['leader'], '1')


def a_lookup_outlasts_an_attempt(lab: Lab) -> None:
    """The faster server doesn't know the private names."""
    resolve_by(lab, NameServer(lab, '127.0.3.1', 2, '127.0.0.1'),
               NameServer(lab, '127.0.3.2', 0))
    cluster, app = named(lab.cluster(size=1, start=False)).start(), App(lab)
    relay = Gateway(lab, cluster, backend_url=by_name(app.url),
                    backend_timeout_ms=1500,
                    webhook_secret_file=app.secret_file).start()
    equal('leader', lab.baton(cluster, 'status', timeout='20s')['leader'], '1')
    Page(lab, relay, 'laptop').call('request', 1, kind='asked')
    until('the upcall', lambda: app.of('asked'))


def recent_addresses_bridge_a_silence(lab: Lab) -> None:
    server = NameServer(lab, '127.0.4.1', 0, '127.0.0.1')
    resolve_by(lab, server)
    cluster = named(lab.cluster(size=1, start=False)).start()
    relay = Gateway(lab, cluster).start()
    relay.device().grant()
    server.delay_s = 600
    notify(relay, 'by a new connection to the node')


class Balancer(http.server.ThreadingHTTPServer):
    """Keeps connections alive, and never answers on those in `forgotten`. Calls
    wait for `open`. `calls` has the client's port of each."""

    request_queue_size = 128

    def __init__(self, host: str) -> None:
        super().__init__((host, 0), KeptAlive)
        self.calls: list[int] = []
        self.forgotten: set[int] = set()
        self.open = threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def page(self, lab: Lab) -> Page:
        alone.Hosts(lab, app=['127.0.0.1', '127.0.0.2'])
        return Page(lab, Gateway(
            lab, lab.cluster(size=1), backend_timeout_ms=3000,
            backend_url='http://app.test:%d/' % self.server_port,
            webhook_secret_file=App(lab).secret_file).start(), 'laptop')


class KeptAlive(http.server.BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'
    server: Balancer

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers['Content-Length']))
        self.server.calls.append(self.client_address[1])
        self.server.open.wait()
        if self.client_address[1] not in self.server.forgotten:
            self.wfile.write(b'HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n1')


def a_timeout_ends_all_old_connections(lab: Lab) -> None:
    balancer = Balancer('127.0.0.1')
    page = balancer.page(lab)
    numbers = [page.begin('request', 1) for _ in range(3)]
    until('three connections', lambda: len(balancer.calls) == 3)
    balancer.open.set()
    answered = [page.outcome(number) for number in numbers][0]
    balancer.forgotten = set(balancer.calls)
    assert page.call('request', 1) != answered, 'it used no idle connection'
    for _ in range(2):
        equal('after the timeout', page.call('request', 1), answered)
    equal('new connections', len(set(balancer.calls) - balancer.forgotten), 1)


def a_silent_address_is_tried_once(lab: Lab) -> None:
    balancer = Balancer('127.0.0.2')
    silent = Silent(lab, '127.0.0.1', balancer.server_port)
    page = balancer.page(lab)
    balancer.open.set()
    page.call('request', 1)
    equal('calls at the second address', len(balancer.calls), 1)
    silent.close()
    # From now on, the first address would swallow a call.
    with socket.create_server(('127.0.0.1', balancer.server_port)):
        balancer.open.clear()
        for _ in range(2):
            page.begin('request', 1)
        until('another connection', lambda: len(balancer.calls) == 3)


def bytes_read(relay: Gateway) -> int:
    with open('/proc/%d/io' % relay.process.pid, encoding='ascii') as file:
        return int(file.readline().split()[1])


def the_systems_authorities(lab: Lab) -> None:
    """The file and the folder count, and are read only after a change."""
    bundle, padding = CERTS + '/ca-certificates.crt', '#\n' * 500000
    if not os.path.exists(bundle):
        raise Skip('this system keeps its authorities elsewhere')
    libc = ctypes.CDLL(None)
    equal('mount', libc.mount(b'none', CERTS.encode(), b'tmpfs', 0, None), 0)
    lab.undo.append(lambda: libc.umount2(CERTS.encode(), 2))
    ours, other = Authority(lab.folder, 'ours'), Authority(lab.folder, 'other')
    shutil.copy(ours.certificate, bundle)
    with open(bundle, 'a', encoding='ascii') as file:
        file.write(padding)
    receiver = Receiver(lab, ours.issue('app'))
    relay = Gateway(lab, lab.cluster(size=1), **receiver.settings).start()
    notify(relay, 'first')
    until('by the file', lambda: receiver.named('first'))
    before = bytes_read(relay)
    notify(relay, 'second')
    until('by another connection', lambda: receiver.named('second'))
    assert bytes_read(relay) - before < len(padding), 'it read the file again'
    shutil.copy(other.certificate, bundle)
    notify(relay, 'third')
    until('no longer trusted', lambda: relay.metric('webhook_failed_total'))
    shutil.copy(ours.certificate, CERTS)
    openssl('rehash', CERTS)
    until('by the folder', lambda: receiver.named('third'))


if __name__ == '__main__':
    os.environ['no_proxy'] = '.test'
    alone.run([only_the_last_name_server_answers,
               redis_behind_a_silent_server_and_address,
               a_silent_address_never_wins,
               a_lookup_outlasts_an_attempt, recent_addresses_bridge_a_silence,
               a_timeout_ends_all_old_connections,
               a_silent_address_is_tried_once, the_systems_authorities])
