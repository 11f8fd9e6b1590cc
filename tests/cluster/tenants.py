"""A cluster with access control: its admin, and clients that have a token."""
import hashlib
import os

import wire
from lab import equal, path_of, until

VERBS = ('read', 'register', 'lead', 'write', 'pass', 'policy', 'admin')


class Client:
    """One stream with a token, and a lease once it needs one. Its node passes
    requests on if another one leads."""

    def __init__(self, node, token=None):
        self.stream = wire.Stream(node.client)
        self.own_lease = None
        self.sequence = 0
        if token is not None:
            self.stream.send(authenticate={'token': token.encode()})

    def ask(self, **request):
        """Repeats the request while the node isn't ready for it."""
        def once():
            message = self.stream.call(pass_on=True, **request)
            return None if message.status in (
                'BUSY', 'UNAVAILABLE', 'NOT_LEADER', 'NO_QUORUM',
                'UNKNOWN') else message
        return until('an answer to %r' % request, once)

    def open_lease(self, label=''):
        return self.ask(command={'open_lease': {
            'nonce': os.urandom(16), 'ttl_ms': 600000, 'label': label}})

    @property
    def lease(self):
        if self.own_lease is None:
            self.own_lease = ok(self.open_lease()).reply.id
        return self.own_lease

    def command(self, op, fields, **more):
        self.sequence += 1
        return self.ask(command=dict(
            {'lease': self.lease, 'sequence': self.sequence, op: fields},
            **more))

    def open(self, path, tab='tab', **more):
        return self.command('open_session', dict(
            path=path_of(path), tab=tab, secret=bytes(16), **more))

    def watch(self, **fields):
        """Returns the id of a watch that has delivered its state."""
        def synced():
            watch = self.stream.send(watch=fields)
            message = self.stream.next(watch)
            while message.status == 'OK' and not message.watch.synced:
                message = self.stream.next(watch)
            assert message.status in ('OK', 'UNAVAILABLE'), message
            return message.status == 'OK' and watch
        return until('a watch', synced)


def ok(message):
    equal(message.message, message.status, 'OK')
    return message


def is_forbidden(message):
    """True for a refusal by access control."""
    return message.status == 'NOT_ALLOWED' and message.message.startswith(
        ('Identity "', 'No identity has', 'Access control is on'))


def token_of(name):
    return 'a-token-that-every-test-knows-of-' + name


class Tenants:
    """Turns access control on, with the admin `root`."""

    def __init__(self, lab, cluster):
        self.lab = lab
        self.cluster = cluster
        self.root = ['--token-file', self.file('root')]
        lab.baton(cluster, 'auth', 'add', 'root', '--role', 'admin', '--from',
                  self.file('root'))
        self.auth('enable')
        self.admin = self.client('root')

    def file(self, name):
        path = os.path.join(self.lab.folder, name + '.token')
        if not os.path.exists(path):
            with open(path, 'w', encoding='utf-8') as file:
                file.write(token_of(name) + '\n')
        return path

    def auth(self, *arguments, **options):
        return self.lab.baton(self.cluster, *self.root, 'auth', *arguments,
                              **options)

    def client(self, name, node=None):
        return Client(node or self.cluster.leader(), token_of(name))

    def change(self, change, **fields):
        ok(self.admin.command('change_access',
                              dict(change='ACCESS_' + change, **fields)))

    def allow(self, name, grants):
        """Sets the role `name`; `grants` is {pattern: verbs}."""
        self.change('SET_ROLE', name=name, grants=[
            {'namespaces': pattern,
             'verbs': sum(1 << VERBS.index(verb) for verb in verbs)}
            for pattern, verbs in grants.items()])

    def add(self, name, grants):
        """Adds an identity with a role of its own. Returns its client."""
        self.allow(name, grants)
        self.change('ADD_IDENTITY', name=name, roles=[name],
                    token_hash=hashlib.sha256(token_of(name).encode()).digest())
        return self.client(name)
