"""A cluster that runs from the folders that `baton init` writes."""
import http.client
import os
import shutil
import signal
import ssl

import wire
from home_folder import baton
from lab import ELECTION_MS, Lab, Node, free_port, until


def machine_of(node: Node) -> str:
    return ':'.join([node.peer, node.client.split(':')[1],
                     node.http.split(':')[1]])


class Site:
    """The folders of `baton init`, and a cluster that runs from copies."""

    def __init__(self, lab: Lab, size: int = 3, name: str = 'cluster'):
        self.lab = lab
        self.dir = os.path.join(lab.folder, name)
        self.cluster = lab.cluster(size, start=False)
        self.relay = '127.0.0.1:%d' % free_port()
        self.said = baton(
            lab, 'init', '--dir', name, '--cluster', 'shop', '--nodes',
            ','.join(map(machine_of, self.cluster)), '--relays',
            '%s:%d' % (self.relay, free_port()))
        for node in self.cluster:
            self.copy(node)

    def path(self, name: str) -> str:
        return os.path.join(self.dir, name)

    def copy(self, node: Node) -> None:
        folder = os.path.join(node.folder, 'm%d' % node.id)
        shutil.copytree(self.path('node%d' % node.id), folder)
        node.data = folder + '/data'
        node.admin = node.data + '/admin.sock'
        node.settings = {'config': folder + '/batond.conf', 'map-mb': 64,
                         'election-ms': ELECTION_MS, 'reserve-mb': 1}

    def copy_certificates(self) -> None:
        for node in self.cluster:
            before = node.said().count('reloaded what=certificate')
            for name in ('ca.pem', 'node.pem'):
                shutil.copy(self.path('node%d/%s' % (node.id, name)),
                            os.path.dirname(node.data))
            node.signal(signal.SIGHUP)
            until('the node has read them', lambda one=node, n=before:
                  one.said().count('reloaded what=certificate') > n)

    def ask(self, *words: str, code: int = 0, as_: str = 'admin') -> str:
        return baton(self.lab, '--context', self.path(as_), *words, code=code)

    def tls(self, check_hostname: bool = True) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.path('admin/ca.pem'))
        context.verify_flags |= ssl.VERIFY_X509_STRICT  # as in Python 3.13
        context.load_cert_chain(self.path('admin/client.pem'))
        context.check_hostname = check_hostname
        return context

    def https(self, node: Node, token: str = '') -> int:
        connection = http.client.HTTPSConnection(node.http, context=self.tls(),
                                                 timeout=15)
        try:
            connection.request('GET', '/status',
                               headers={'Authorization': 'Bearer ' + token})
            return connection.getresponse().status
        finally:
            connection.close()

    def answers_to_a_stranger(self, node: Node) -> set[str]:
        """The stranger has a certificate, but no identity."""
        stream = wire.Stream(node.client, 5.0, self.tls(False))
        scope = {'namespace': 'acme', 'group': 'alice'}
        try:
            return {stream.call(5.0, **request).status for request in (
                {'command': {'open_lease': {'nonce': os.urandom(16),
                                            'ttl_ms': 5000}}},
                {'get_leader': {'scope': scope, 'consistency': 'STALE'}},
                {'get_sessions': {'consistency': 'STALE'}},
                {'get_access': {'all': True}},
                {'watch': {'namespace': 'acme'}})}
        finally:
            stream.close()
