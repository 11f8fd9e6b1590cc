"""Sends HTTP byte for byte, to real nodes and relays with and without TLS."""
import os
import socket
import ssl
from typing import Any, NamedTuple, Optional

from authority import openssl
from gateway import Gateway, backend_token
from lab import PATIENCE, Lab


class Answer(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes


class Server(NamedTuple):
    name: str
    address: str
    tls: Optional[ssl.SSLContext] = None

    def connect(self, said: bytes = b'', source: str = '127.0.0.1',
                plain: bool = False) -> socket.socket:
        host, port = self.address.split(':')
        made = socket.create_connection((host, int(port)), PATIENCE,
                                        (source, 0))
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.tls is not None and not plain:
            made = self.tls.wrap_socket(made, server_hostname=host)
        made.sendall(said)
        return made

    def talk(self, said: bytes, piece: int = 1 << 30) -> list[Answer]:
        """Sends LAST behind `said`. So a connection that stays open has one
        more answer, and no test waits to find that out."""
        with self.connect() as one:
            for at in range(0, len(said + LAST), piece):
                one.sendall((said + LAST)[at:at + piece])
            return answers(rest_of(one), said.startswith(b'HEAD '))


def head(line: str, *headers: str) -> bytes:
    return '\r\n'.join([line + ' HTTP/1.1', 'Host: x', *headers, '',
                        '']).encode()


def post(*headers: str) -> bytes:
    """The head of a backend's request."""
    return head('POST /v1/state', 'Authorization: Bearer ' + backend_token(),
                *headers)


PROBE = head('GET /healthz')
LAST = head('GET /healthz', 'Connection: close')
BODY = b'{"op":"set","user":"alice","key":"k","value":1}'
LENGTH = 'Content-Length: %d' % len(BODY)


def rest_of(one: socket.socket) -> bytes:
    """Reads until the server closes the connection."""
    parts = []
    try:
        while more := one.recv(1 << 16):
            parts.append(more)
    except ConnectionResetError:
        pass
    return b''.join(parts)


def answers(data: bytes, first_is_head: bool = False) -> list[Answer]:
    found: list[Answer] = []
    while data:
        lines, data = data.split(b'\r\n\r\n', 1)
        first, *others = lines.decode().split('\r\n')
        assert first.startswith('HTTP/1.1 '), first
        headers = dict(line.lower().split(': ', 1) for line in others)
        n = 0 if first_is_head and not found else int(
            headers.get('content-length', 0))
        found.append(Answer(int(first.split()[1]), headers, data[:n]))
        data = data[n:]
    return found


def statuses(found: list[Answer]) -> list[int]:
    return [one.status for one in found]


def self_signed(lab: Lab) -> str:
    """Returns a file with a certificate and its key. Making a key of RSA and
    shaking hands with it would take most of a test's time."""
    path = os.path.join(lab.folder, 'site.pem')
    openssl('req', '-x509', '-newkey', 'ec', '-pkeyopt',
            'ec_paramgen_curve:P-256', '-nodes', '-keyout', path, '-out', path,
            '-subj', '/CN=site', '-addext', 'subjectAltName=IP:127.0.0.1',
            '-addext', 'keyUsage=critical,digitalSignature,keyCertSign')
    return path


class Site:
    """A node and a relay. Both get `shared`, the relay also `settings`."""

    def __init__(self, lab: Lab, tls: bool = False,
                 shared: Optional[dict[str, Any]] = None,
                 **settings: Any) -> None:
        of_node = dict(shared or {})
        settings.update(of_node)
        trust = self.authority = None
        if tls:
            pem = self.authority = self_signed(lab)
            of_node.update(http_tls_cert_key=pem)
            settings.update(tls_cert=pem, tls_key=pem)
            trust = ssl.create_default_context(cafile=pem)
        cluster = lab.cluster(size=1, **of_node)
        self.gateway = Gateway(lab, cluster, **settings).start()
        suffix = ' with TLS' if tls else ''
        self.node = Server('node' + suffix, cluster.leader().http, trust)
        self.relay = Server('relay' + suffix, self.gateway.address, trust)
