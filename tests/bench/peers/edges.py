"""The contestants that serve HTTP and WebSockets. Their works are:

    http      who leads, at a node
    state     writes and reads of shared state by HTTP, at a relay
    messages  deliveries within groups of devices, with TLS
    idle      memory of a server for each idle WebSocket, with and without TLS

Baton's cluster is always secured. HTTP has a token but no TLS, as behind a
proxy."""
import json
import os
import shutil
import socket
from typing import Any

import relay
import wire
from contestants import (Entrant, Figures, result_of, system_program,
                         version_by)
from gateway import backend_token
from lab import BIN, free_port, until
from secured import NAMESPACE, Secured, write_file

SCRIPT = os.path.join(os.path.dirname(os.path.abspath(__file__)),
                      'requests.lua')
CONNECTIONS = 64
USERS = 256  # more than connections, so that no two requests share a user
GROUPS = ['%s/u%d' % (NAMESPACE, user) for user in range(USERS)]
LOOKUPS = ['/v1/leader/' + group for group in GROUPS]
HTTP_TOKEN = '0123456789abcdef' * 4


class Http(Entrant):
    @classmethod
    def lacks(cls) -> str | None:
        return None if shutil.which('wrk') else 'wrk'

    def rate(self, address: str, token: str, requests: list[str]) -> float:
        """Returns the answers in a second. All must be successes, and each
        user must have had a request."""
        done = result_of([
            'wrk', '--threads', '1', '--connections', str(CONNECTIONS),
            '--duration', str(self.sizes.seconds), '--script', SCRIPT,
            '--header', 'Authorization: Bearer ' + token, 'http://' + address,
            '--', write_file(self.lab, 'requests', '\n'.join(requests))])
        assert done['failed'] == 0 and done['total'] > USERS, done
        return done['per_second']


class Sockets(Entrant):
    kind = ''  # of `load group`
    warms_up = False
    works: tuple[str, ...] = ('messages', 'idle')

    def serve(self, tls: bool) -> Any:
        """Returns a new server, as relay.Groups needs it."""
        raise NotImplementedError

    def messages(self) -> Figures:
        groups = min(relay.BUSY_GROUPS, self.sizes.idle_tls // relay.TALK_GROUP)
        load = relay.Groups(self.lab, self.kind, self.serve(True),
                            groups * relay.TALK_GROUP, relay.TALK_GROUP)
        if self.warms_up:
            load.talk(groups, 1)
        done = load.talk(groups, self.sizes.seconds)
        load.end()
        assert done['lost'] == 0, done
        return {'messages': done['per_second']}

    def idle(self) -> Figures:
        return {row: relay.idle_memory(self.lab, self.kind, self.serve(tls),
                                       getattr(self.sizes, row))
                for row, tls in (('idle', False), ('idle_tls', True))}


class Relays(Sockets):
    name = 'Baton'
    kind = 'baton'
    programs = BIN

    def serve(self, tls: bool, **settings: Any) -> relay.Relays:
        """Each relay gets a new cluster, because it would copy the sessions of
        earlier relays."""
        files = self.certificates
        self.secured = Secured(self.lab, files, self.programs)
        return relay.Relays(
            self.lab, cluster=self.secured.cluster,
            certificate=files.server if tls else None,
            program=os.path.join(self.programs, 'baton-relay'),
            cluster_tls_ca=files.ca, cluster_tls_cert_key=files.server,
            cluster_token_file=self.secured.tokens['relay'], **settings)


class Api(Http, Relays):
    works: tuple[str, ...] = ('http', 'state')

    def http(self) -> Figures:
        secured = Secured(
            self.lab, self.certificates, self.programs,
            http_token_file=write_file(self.lab, 'http-tokens', HTTP_TOKEN))
        secured.open([group + '/device' for group in GROUPS])
        return {'http': self.rate(secured.cluster.leader().http, HTTP_TOKEN,
                                  LOOKUPS)}

    def state(self) -> Figures:
        def requests(**fields: str) -> list[str]:
            return ['/v1/state ' + json.dumps(
                dict(fields, user='u%d' % user, key='prefs/theme'))
                for user in range(USERS)]
        address = self.serve(False, backend_requests_per_second=0).address
        token = backend_token(ns=NAMESPACE)
        writes = self.rate(address, token, requests(op='set', value='dark')
                           + requests(op='set', value='light'))
        return {'set': writes,
                'get': self.rate(address, token, requests(op='get'))}


class Release(Api):
    """compare.py sets the folder of its programs."""
    name = 'release def7b1d'
    works = ('state', 'idle')

    def serve(self, tls: bool, **settings: Any) -> relay.Relays:
        """That release has no limit for rooms."""
        return super().serve(tls, room_messages_per_second=None, **settings)


class Nginx(Http):
    """One worker, whose fixed text is about as long as a node's answer."""
    name = 'nginx'
    works = ('http',)
    program = system_program('nginx', 'proxies/usr/sbin')
    text = 'x' * 176

    @classmethod
    def lacks(cls) -> str | None:
        return super().lacks() if cls.program else 'nginx'

    @classmethod
    def version(cls) -> str:
        return version_by(cls.program, '-v')

    def http(self) -> Figures:
        port = free_port()
        settings = write_file(self.lab, 'nginx.conf', '''
            daemon off; master_process off; pid nginx.pid; events {}
            http {
                access_log off; keepalive_requests 1000000000; %s
                server { listen 127.0.0.1:%d; return 200 %s; }
            }''' % (' '.join(kind + '_temp_path temp;' for kind in (
            'client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi')), port,
            self.text))
        self.background('nginx', [self.program, '-e', 'stderr', '-p',
                                  self.lab.folder, '-c', settings])

        def listens() -> bool:
            with socket.socket() as probe:
                return probe.connect_ex(('127.0.0.1', port)) == 0
        until('nginx to listen', listens)
        return {'http': self.rate('127.0.0.1:%d' % port, HTTP_TOKEN, LOOKUPS)}


class Ws(Sockets):
    name = 'Node.js with ws'
    kind = 'ws'
    warms_up = True  # Node.js compiles its hot paths while they run

    @classmethod
    def lacks(cls) -> str | None:
        folder = os.path.join('tests/bench/node_modules', cls.kind)
        if not os.path.exists(os.path.join(wire.ROOT, folder)):
            return folder
        return None if shutil.which('node') else 'node'

    @classmethod
    def version(cls) -> str:
        with open(os.path.join(wire.ROOT, 'tests/bench/node_modules', cls.kind,
                               'package.json'), encoding='utf-8') as file:
            return json.load(file)['version']

    def serve(self, tls: bool) -> relay.Rival:
        return relay.Rival(self.lab, self.kind,
                           self.certificates.server if tls else None)


class SocketIo(Ws):
    name = 'Socket.IO'
    kind = 'socket.io'
