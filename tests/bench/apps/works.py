"""The works of apps.py. Each starts a secured cluster and a relay with TLS, and
runs its clients: the library (library.mjs), or the load generator in C where
the library would be the limit. A lost message fails the work."""
import json
import os
import time
from typing import Any

import relay
import wire
from contestants import output_of, result_of
from gateway import SECRET, Gateway
from goals import Found
from lab import BIN, Lab, until
from secured import NAMESPACE, Certificates, Secured

HERE = os.path.dirname(os.path.abspath(__file__))
# These measure processor time, so nothing runs beside them.
BUSY = ('room', 'devices', 'messages', 'page', 'leaders', 'idle')
# These mostly wait, so all their rounds run at once. The longest is first.
LONG = ('radio', 'cursor', 'encrypt')
# These wait for round trips. They take turns beside the long ones.
BRIEF = ('burst', 'keys', 'update')
SENDERS = 10
PING_S = 1.5  # an idle relay is measured for whole periods of its pings


class Works:
    def __init__(self, lab: Lab, build: str | None, small: bool) -> None:
        self.lab = lab
        self.small = small
        self.programs = os.path.join(build, 'bin') if build else BIN
        self.web = os.path.abspath(os.path.join(
            build or os.path.join(wire.ROOT, 'build'), 'web'))
        self.files = Certificates(lab)

    def size(self, full: int, small: int) -> int:
        return small if self.small else full

    def settings(self, delay_s: float = 0) -> dict[str, Any]:
        """Starts a cluster, and returns the settings of a relay for it."""
        files = self.files
        secured = Secured(self.lab, files, self.programs, delay_s)
        return dict(
            cluster=secured.cluster, web=self.web,
            program=os.path.join(self.programs, 'baton-relay'),
            cluster_tls_ca=files.ca, cluster_tls_cert_key=files.server,
            cluster_token_file=secured.tokens['relay'])

    def usual_relay(self, delay_s: float = 0) -> Gateway:
        """It has the default limits for messages of a device, user and room."""
        gateway = Gateway(
            self.lab, tls_cert=self.files.server, tls_key=self.files.server,
            **self.settings(delay_s)).start()
        until('it has its lease', lambda: gateway.said('lease_opened'))
        return gateway

    def unlimited_relay(self, **more: Any) -> relay.Relays:
        return relay.Relays(self.lab, certificate=self.files.server,
                            **self.settings(), **more)

    def library(self, work: str, server: Any = None, **sizes: Any) -> Found:
        """Runs a work of library.mjs in a new process."""
        server = server or self.usual_relay()
        return sizes | result_of([
            'env', 'NODE_EXTRA_CA_CERTS=' + self.files.ca, 'node',
            os.path.join(HERE, 'library.mjs'), work, json.dumps(dict(
                sizes, web=self.web, address=server.address, ns=NAMESPACE,
                secret=SECRET.decode(), certificate=self.files.server,
                senders=SENDERS, relay=server.process.pid,
                servers=[process.pid for process in self.lab.processes]))])

    # --- with the load generator ---

    def beside_bun(self, kind: str, group: int, senders: int) -> Found:
        """Bun runs first, so that no cluster shares its cores."""
        found: Found = {'clients': self.size(1000, 40)}

        def talk(name: str, kind: str, server: Any) -> None:
            load = relay.Groups(self.lab, kind, server, found['clients'], group)
            load.talk(senders, 1)  # warms up
            pids = {'_us': server.pids, '_load_us': [load.process.pid]}
            before = {key: relay.cpu_seconds(pids[key]) for key in pids}
            done = load.talk(senders, self.size(2, 1))
            assert done['lost'] == 0 < done['deliveries'], (name, done)
            found[name + '_rate'] = done['per_second']
            for key in pids:
                used = relay.cpu_seconds(pids[key]) - before[key]
                found[name + key] = 1e6 * used / done['deliveries']
            load.end()

        if relay.BUN:
            found['bun'] = output_of([relay.BUN, '--version']).strip()
            bun = relay.Rival(self.lab, 'bun', self.files.server)
            talk('bun', 'ws', bun)
            bun.process.kill()
        else:
            print('Bun is left out: there is no bun')
        talk('baton', kind, self.unlimited_relay())
        return found

    def room(self) -> Found:
        return self.beside_bun('room', self.size(1000, 40), SENDERS)

    def devices(self) -> Found:
        return self.beside_bun('baton', 4, self.size(relay.BUSY_GROUPS, 5))

    def idle(self) -> Found:
        users = self.size(5000, 100)
        server = self.unlimited_relay()
        empty = relay.memory_of(server.pids[0])
        load = relay.Groups(self.lab, 'baton', server, users, 1)
        time.sleep(PING_S)
        before = relay.cpu_seconds(server.pids)
        time.sleep(2 * PING_S)
        cores = (relay.cpu_seconds(server.pids) - before) / (2 * PING_S)
        grown = relay.memory_of(server.pids[0]) - empty
        load.end()
        return {'users': users, 'percent': 100 * cores,
                'per_core': round(users / cores, -3), 'bytes': grown / users}

    # --- with the library ---

    def messages(self) -> Found:
        sizes = dict(members=self.size(100, 12), count=self.size(300, 20))
        rival = relay.Rival(self.lab, 'socket.io', self.files.server)
        theirs = self.library('socketIo', rival, **sizes)
        rival.process.kill()
        return theirs | self.library('messages', **sizes)

    def page(self) -> Found:
        members = self.size(1000, 30)
        server = self.unlimited_relay(demo=os.path.join(HERE, 'page'))
        simulated = members - SENDERS - 1
        load = relay.Groups(self.lab, 'room', server, simulated, simulated)
        found = self.library('page', server.relays[0], members=members,
                             count=self.size(80, 20))
        load.end()
        return found

    def leaders(self) -> Found:
        return self.library('leaders', users=self.size(1000, 20),
                            seconds=2 * PING_S)

    def burst(self) -> Found:
        return self.library('burst', self.usual_relay(delay_s=0.04))

    def keys(self) -> Found:
        return self.library('keys')

    def update(self) -> Found:
        return self.library('update')

    def cursor(self) -> Found:
        return self.library('cursor', seconds=self.size(30, 1))

    def encrypt(self) -> Found:
        return self.library('encrypt', seconds=self.size(15, 1))

    def radio(self) -> Found:
        return self.library('radio', seconds=self.size(60, 3))
