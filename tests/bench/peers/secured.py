"""Certificates, and a cluster that is secured as docs/operate/tls.md and
security.md say: mutual TLS, the nodes' secret, and a role for each program."""
import hashlib
import os
import ssl
import subprocess
from typing import Any

import wire
from lab import BIN, Lab, Node, Relay
from net import Net
from relay import DEFAULTS

NAMESPACE = 'load'  # of the devices in load_device.c
# The bits of enum access_verb.
READ, REGISTER, LEAD, WRITE, PASS, POLICY = (1 << at for at in range(6))
# An identity for each load, with the verbs that it needs on each namespace.
RIGHTS = {
    'bench': {'bench': READ | REGISTER | LEAD},
    'notice': {'*': READ, 'notice-*': REGISTER | LEAD | POLICY},
    'relay': {NAMESPACE: READ | REGISTER | LEAD | WRITE | PASS,
              'baton-relays': READ | REGISTER,
              'baton-claims': READ | REGISTER | POLICY}}


class Certificates:
    """An authority, one certificate for all servers, and one for all clients.
    The files `server` and `client` have the key, too."""

    def __init__(self, lab: Lab) -> None:
        self.folder = lab.folder
        self.ca = self.make('ca', 'keyUsage=critical,keyCertSign,cRLSign')
        self.server = self.make('server', 'subjectAltName=IP:127.0.0.1',
                                'extendedKeyUsage=serverAuth,clientAuth')
        self.client = self.make('client', 'extendedKeyUsage=clientAuth')

    def make(self, name: str, *extensions: str) -> str:
        path = os.path.join(self.folder, name + '.pem')
        key = os.path.join(self.folder, name + '.key')
        command = ['openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt',
                   'ec_paramgen_curve:P-256', '-nodes', '-days', '2', '-subj',
                   '/CN=' + name, '-keyout', key, '-out', path]
        if name != 'ca':
            command += ['-CA', self.ca, '-CAkey',
                        os.path.join(self.folder, 'ca.key')]
            extensions += ('basicConstraints=CA:FALSE',)
        for extension in extensions:
            command += ['-addext', extension]
        subprocess.run(command, check=True, capture_output=True)
        if name != 'ca':
            with open(path, 'ab') as both, open(key, 'rb') as file:
                both.write(file.read())
        return path

    def context(self) -> ssl.SSLContext:
        """Returns the TLS settings of a client in Python."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(self.ca)
        context.load_cert_chain(self.client)
        return context


def write_file(lab: Lab, name: str, text: str) -> str:
    """Returns the path. Only the owner can read the file: it may be secret."""
    path = os.path.join(lab.folder, name)
    with open(path, 'w', encoding='utf-8') as file:
        os.fchmod(file.fileno(), 0o600)
        file.write(text)
    return path


class Secured:
    """Three running nodes of the folder `programs`. The clients' certificate
    stands for an admin, unless a client has the token of an identity.
    `delay_s`: of each direction between clients and nodes."""

    def __init__(self, lab: Lab, certificates: Certificates,
                 programs: str = BIN, delay_s: float = 0,
                 **settings: Any) -> None:
        self.certificates = certificates
        self.context = certificates.context()
        self.cluster = lab.cluster(
            start=False, tls_ca=certificates.ca,
            tls_cert_key=certificates.server,
            secret_file=write_file(lab, 'secret', os.urandom(16).hex()),
            **{**DEFAULTS, **settings})
        for node in self.cluster:
            node.programs = programs
        if delay_s:
            Net(self.cluster, 'client',
                dict.fromkeys(self.cluster.nodes, delay_s))
        self.cluster.start()
        self.tokens: dict[str, str] = {}  # the file of each identity
        with Admin(self) as nobody:
            nobody.change('ADD_IDENTITY', name='root', roles=['admin'],
                          certificate='client')
            # Access control would take this lease from its unnamed owner.
            nobody.command('close_lease', {})
        with Admin(self) as root:
            for name in RIGHTS:
                token = os.urandom(32).hex()
                self.tokens[name] = write_file(lab, name + '.token', token)
                root.add_identity(name, token)
            root.change('ENABLE')

    def acting_as(self, identity: str) -> list[str]:
        """Returns the words before a client's command."""
        return ['env', 'BATON_TLS_CA=' + self.certificates.ca,
                'BATON_TLS_CERT_KEY=' + self.certificates.client,
                'BATON_TOKEN_FILE=' + self.tokens[identity]]

    def open(self, paths: list[str]) -> None:
        """Opens a session at each path, which outlasts the measurement."""
        with Admin(self) as root:
            for path in paths:
                root.open(path, 'tab')

    def elect(self, devices: dict[str, str]) -> dict[str, int]:
        """Lets one device lead each group, and returns the groups' epochs."""
        self.open(['%s/%s' % pair for pair in devices.items()])
        with Admin(self) as root:
            return {group: root.leader(group).epoch for group in devices}


class Admin(Relay):
    """The lab's client, with the admin's certificate."""

    def __init__(self, secured: Secured) -> None:
        self.context = secured.context
        super().__init__(secured.cluster, ttl_ms=600000)

    def __enter__(self) -> 'Admin':
        return self

    def __exit__(self, *_error: object) -> None:
        self.close()

    def change(self, what: str, **fields: object) -> None:
        answer = self.command('change_access',
                              dict(fields, change='ACCESS_' + what))
        assert answer.status == 'OK', answer

    def add_identity(self, name: str, token: str) -> None:
        self.change('SET_ROLE', name=name, grants=[
            {'namespaces': namespaces, 'verbs': verbs}
            for namespaces, verbs in RIGHTS[name].items()])
        self.change('ADD_IDENTITY', name=name, roles=[name],
                    token_hash=hashlib.sha256(token.encode()).digest())

    def stream(self, node: Node) -> wire.Stream:
        if node.id not in self.streams:
            self.streams[node.id] = wire.Stream(node.client, 2.0, self.context)
        return self.streams[node.id]
