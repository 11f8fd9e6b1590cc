"""etcd, ZooKeeper, NATS, Redis and Valkey, each started as its users would for
durable data, on loopback. Clients and replication use mutual TLS."""
import json
import os
import socket
import statistics
import subprocess
import time
import urllib.request

from contestants import (AUDIENCE, GROUPS, LIVE, PATIENCE_S, PROGRAMS, QUIET_S,
                         SCOPES, STORING, Contestant, Figures, Overloaded,
                         Replicated, await_line, output_of, result_of,
                         system_program, version_by)
from lab import free_port, until
from secured import Certificates, write_file

# Debian's zookeeper.jar doesn't name all parts of Netty that TLS needs.
ZOOKEEPER = ':'.join('/usr/share/java/%s.jar' % name for name in (
    'zookeeper', 'netty-codec', 'netty-resolver',
    'netty-transport-native-unix-common', 'jctools-core'))
# Debian's runtime has the module of jcmd, but not the command.
JCMD = ['java', '-m', 'jdk.jcmd/sun.tools.jcmd.JCmd']
RENEWALS = 18  # of a session in a minute, with a TTL of 10 s


def first_missing(*paths: str) -> str | None:
    return next((path for path in paths if not os.path.exists(path)), None)


def addresses() -> list[str]:
    return ['127.0.0.1:%d' % free_port() for _ in range(3)]


def go_command(program: str, files: Certificates, endpoints: list[str],
               *arguments: object) -> list[str]:
    """Returns the command of a load generator with the flags of load.go."""
    return [program, '-endpoints', ','.join(endpoints), '-ca', files.ca,
            '-cert', files.client] + [str(one) for one in arguments]


class Etcd(Replicated):
    name = 'etcd'
    works = ('open', 'one', 'leader', 'succession', 'watchers', 'alive', 'kill',
             'relay', 'memory', 'restart')
    program = os.path.join(PROGRAMS, 'etcd_load')
    server = os.path.join(PROGRAMS, 'etcd/usr/bin/etcd')
    many = 100000
    leases = LIVE // 10   # more would need more than two cores
    batch = 25            # keys in a transaction of etcd_load's `fill`

    @classmethod
    def lacks(cls) -> str | None:
        return first_missing(cls.server, cls.program)

    @classmethod
    def version(cls) -> str:
        return version_by(cls.server, '--version')

    def start(self) -> None:
        # A snapshot follows 100,000 entries. With batches, it has to follow as
        # many keys, or etcd would keep them all in its log and read that at a
        # restart.
        snapshot_count = 100000 // (
            self.batch if set(self.chosen) <= set(STORING) else 1)
        peers = ['https://' + address for address in addresses()]
        self.clients = addresses()
        files = self.certificates
        tls = [prefix + flag for prefix in ('--', '--peer-') for flag in (
            'cert-file=' + files.server, 'key-file=' + files.server,
            'trusted-ca-file=' + files.ca, 'client-cert-auth')]
        for at, (peer, client) in enumerate(zip(peers, self.clients)):
            self.spawn('e%d' % at, [
                self.server, '--name', 'e%d' % at,
                '--data-dir', os.path.join(self.lab.folder, 'e%d' % at),
                '--listen-peer-urls', peer,
                '--initial-advertise-peer-urls', peer,
                '--listen-client-urls', 'https://' + client,
                '--advertise-client-urls', 'https://' + client,
                '--initial-cluster', ','.join(
                    'e%d=%s' % pair for pair in enumerate(peers)),
                '--logger', 'zap', '--log-level', 'error',
                '--snapshot-count', str(snapshot_count),
                '--quota-backend-bytes', str(8 << 30)] + tls)
        self.load('leader', 1, 1, 10)

    def command(self, *arguments: object, at: int | None = None) -> list[str]:
        """`at`: the only server to connect to."""
        return go_command(self.program, self.certificates, self.clients
                          if at is None else [self.clients[at]], *arguments)

    def load(self, work: str, clients: int, pipeline: int,
             total: int) -> Figures:
        return result_of(self.command(
            '-clients', clients, '-pipeline', pipeline, '-total', total, work))

    def alive(self) -> Figures:
        load = self.lab.spawn('keepalives', self.command(
            '-clients', 10, '-leases', self.leases // 10, '-seconds', 300,
            'renew'), os.path.join(self.lab.folder, 'keepalives.log'))
        until('all leases', lambda: 'granted' in load.said()
              or not load.running(), 120)
        try:
            return {'alive': self.cpu_of_a_minute(load) * LIVE / self.leases}
        except AssertionError as error:
            if 'has ended' not in load.said() or self.leases < LIVE // 40:
                raise
            Etcd.leases //= 2
            raise Overloaded('etcd lost leases: again with %d'
                             % self.leases) from error

    def leads(self) -> int:
        return int(result_of(self.command('-clients', 1, 'leads'))['leads'])

    def gap_command(self) -> list[str]:
        return self.command('-clients', 1, 'gap')

    def notice(self, *arguments: object) -> Figures:
        return result_of(self.command(*arguments, at=self.leads()))

    def succession(self) -> Figures:
        done = self.notice('-clients', 2, '-scopes', SCOPES, '-rounds',
                           self.sizes.successions, 'succession')
        return {'succession': done['p99_us'] / 1000}

    def relay(self) -> Figures:
        """etcd revokes expired leases at a fixed rate, so a tenth suffices."""
        one = self.notice('-clients', 2, '-total', self.sizes.relayed, 'relay')
        each = self.notice('-clients', 2, '-total',
                           max(self.sizes.relayed // 10, 3000), 'leases')
        return {'relay': each['per_second'], 'revoke': one['per_second']}

    def watchers(self) -> Figures:
        done = self.notice('-clients', AUDIENCE[0], '-watches', AUDIENCE[1],
                           '-rounds', self.sizes.changes, 'watchers')
        return {'watchers': done['p99_us'] / 1000}

    def fill(self) -> None:
        output_of(self.command('-clients', 4, '-total', self.sizes.stored,
                               'fill', at=self.leads()))

    def restart(self) -> Figures:
        self.fill_once()
        return {'restart': statistics.median(
            self.restart_once() for _ in range(self.sizes.kills))}

    def restart_once(self) -> float:
        at = (self.leads() + 1) % len(self.servers)
        self.servers[at].kill()
        start = time.monotonic()
        self.servers[at] = self.revive(at)
        output_of(self.command('-clients', 1, '-total', self.sizes.stored,
                               'serves', at=at))
        return time.monotonic() - start


class ZooKeeper(Replicated):
    """Debian's C client lacks TLS, and the Java client would take much of the
    servers' cores. So HAProxy adds TLS to the C client's connections."""
    name = 'ZooKeeper'
    works = ('open', 'one', 'leader', 'succession', 'kill', 'memory')
    many = 40000
    program = os.path.join(PROGRAMS, 'zookeeper_load')
    tunnel = system_program('haproxy', 'proxies/usr/sbin')

    @classmethod
    def lacks(cls) -> str | None:
        return first_missing(cls.program) if cls.tunnel else 'haproxy'

    @classmethod
    def version(cls) -> str:
        return version_by('dpkg-query', '--show', 'libzookeeper-java')

    def start(self) -> None:
        files = self.certificates
        shared = [
            'tickTime=2000', 'initLimit=10', 'syncLimit=5', 'maxClientCnxns=0',
            'admin.enableServer=false', 'secureClientPortAddress=127.0.0.1',
            'serverCnxnFactory='
            'org.apache.zookeeper.server.NettyServerCnxnFactory',
            'sslQuorum=true']
        for prefix in ('ssl', 'ssl.quorum'):
            shared += ['%s.keyStore.location=%s' % (prefix, files.server),
                       '%s.trustStore.location=%s' % (prefix, files.ca)]
        shared += ['server.%d=%s:%d' % (at, address, free_port())
                   for at, address in enumerate(addresses(), 1)]
        self.secure = addresses()
        for at, address in enumerate(self.secure, 1):
            folder = os.path.join(self.lab.folder, 'z%d' % at)
            os.mkdir(folder)
            write_file(self.lab, 'z%d/myid' % at, '%d\n' % at)
            settings = write_file(self.lab, 'z%d/zoo.cfg' % at, '\n'.join(
                shared + ['dataDir=' + folder,
                          'secureClientPort=' + address.split(':')[1]]))
            self.spawn('z%d' % at, [
                'java', '-Xmx2g', '-cp', ZOOKEEPER,
                'org.apache.zookeeper.server.quorum.QuorumPeerMain', settings])
        self.start_tunnel()
        self.leads()

    def start_tunnel(self) -> None:
        self.clients = addresses()
        lines = ['global', 'nbthread 1', 'maxconn 100', 'defaults', 'mode tcp',
                 'retries 0', 'timeout connect 5s', 'timeout client 1h',
                 'timeout server 1h']
        for at, (plain, secure) in enumerate(zip(self.clients, self.secure)):
            lines += ['listen z%d' % at, 'bind ' + plain,
                      'server z %s ssl ca-file %s crt %s' % (
                          secure, self.certificates.ca,
                          self.certificates.client)]
        self.background('tunnel', [self.tunnel, '-f', write_file(
            self.lab, 'haproxy.cfg', '\n'.join(lines) + '\n')])

    def mode(self, address: str) -> str:
        """Returns `leader` or `follower`; an empty text if it doesn't serve."""
        host, port = address.split(':')
        try:
            with socket.create_connection((host, int(port)), 2) as stream:
                stream.sendall(b'srvr')
                with stream.makefile(encoding='utf-8') as answer:
                    return answer.read().partition('Mode: ')[2].split('\n')[0]
        except OSError:
            return ''

    def leads(self) -> int:
        def modes() -> list[str]:
            found = [self.mode(address) for address in self.clients]
            return found if all(found) and 'leader' in found else []
        return until('ZooKeeper to answer', modes, 60).index('leader')

    def command(self, *arguments: object, at: int | None = None) -> list[str]:
        """`at`: the only server to connect to."""
        return [self.program,
                ','.join(self.clients) if at is None else self.clients[at]] + [
                    str(one) for one in arguments]

    def load(self, work: str, clients: int, pipeline: int,
             total: int) -> Figures:
        return result_of(self.command(work, clients, pipeline, total))

    def keep(self, clients: int, pipeline: int, total: int) -> Figures:
        load = self.background('keep', self.command(
            'keep', clients, pipeline, total))
        await_line(load, 'kept')
        return json.loads(load.said().splitlines()[-2])

    def gap_command(self) -> list[str]:
        return self.command('gap')

    def succession(self) -> Figures:
        done = result_of(self.command(
            'succession', SCOPES, self.sizes.successions, at=self.leads()))
        return {'succession': done['p99_us'] / 1000}

    def footprint(self) -> Figures:
        """A JVM fills whatever heap it may have with garbage. So each server
        first collects it, and returns the free heap to the system."""
        script = os.path.join(self.lab.folder, 'collect.jcmd')
        with open(script, 'w', encoding='ascii') as file:
            file.write('VM.set_flag MinHeapFreeRatio 0\n'
                       'VM.set_flag MaxHeapFreeRatio 10\n'
                       'GC.run\n'
                       'VM.set_flag MaxHeapFreeRatio 70\n'
                       'VM.set_flag MinHeapFreeRatio 40\n')
        for server in self.servers:
            output_of(JCMD + [str(server.pid), '-f', script])
        footprint = super().footprint

        def returned() -> bool:
            """A thread returns the heap in the background."""
            before = footprint()['memory']
            time.sleep(QUIET_S)
            return footprint()['memory'] >= before
        until('the return of the heap', returned, PATIENCE_S)
        return footprint()

    def fill(self) -> None:
        await_line(self.background('fill', self.command(
            'fill', 4, self.sizes.stored, at=self.leads())), 'kept')


class Nats(Contestant):
    """A bucket of the key-value store with three replicas. It has no reads to
    compare, because they may be stale."""
    name = 'NATS'
    works = ('open', 'one')
    many = 10000
    program = os.path.join(PROGRAMS, 'nats_load')
    server = os.path.join(PROGRAMS, 'nats/usr/sbin/nats-server')

    @classmethod
    def lacks(cls) -> str | None:
        return first_missing(cls.server, cls.program)

    @classmethod
    def version(cls) -> str:
        return version_by(cls.server, '--version')

    def start(self) -> None:
        files = self.certificates
        tls = {'cert_file': files.server, 'key_file': files.server,
               'ca_file': files.ca, 'verify': True}
        self.clients, routes, monitors = addresses(), addresses(), addresses()
        for at in range(3):
            settings = {
                'server_name': str(at), 'listen': self.clients[at],
                'http': monitors[at], 'tls': tls,
                'jetstream': {
                    'store_dir': os.path.join(self.lab.folder, 'n%d' % at),
                    'sync_interval': 'always'},
                'cluster': {'name': 'bench', 'listen': routes[at], 'tls': tls,
                            'routes': ['nats://' + one for one in routes]}}
            self.spawn('n%d' % at, [self.server, '--config', write_file(
                self.lab, 'n%d.conf' % at, json.dumps(settings, indent=1))])
        for server, monitor in zip(self.servers, monitors):
            await_line(server, 'Server is ready')
            with urllib.request.urlopen('http://%s/jsz' % monitor) as answer:
                assert json.load(answer)['config'].get('sync_always'), \
                    "this NATS doesn't sync each write"
        self.load('open', 1, 1, 10)

    def load(self, work: str, clients: int, pipeline: int,
             total: int) -> Figures:
        return result_of(go_command(
            self.program, self.certificates, self.clients, '-clients', clients,
            '-pipeline', pipeline, '-total', total))


class Redis(Contestant):
    """One server, which replicates nothing."""
    name = 'Redis'
    works: tuple[str, ...] = ('open', 'one', 'leader', 'alive', 'memory')
    many = 2000000
    commands = {'open': 'SET session:__rand_int__ %s NX PX 60000' % ('x' * 256),
                'fill': 'SET session:__rand_int__ ' + 'x' * 256,
                'leader': 'GET session:__rand_int__',
                'renew': 'PEXPIRE session:__rand_int__ 10000'}

    @classmethod
    def program(cls, job: str) -> str:
        name = cls.name.lower()
        return system_program('%s-%s' % (name, job), name + '/bin')

    @classmethod
    def lacks(cls) -> str | None:
        return None if cls.program('server') else cls.name.lower() + '-server'

    @classmethod
    def version(cls) -> str:
        return version_by(cls.program('server'), '--version')

    def start(self) -> None:
        self.port = str(free_port())
        files = self.certificates
        self.spawn(self.name, [
            self.program('server'), '--port', '0', '--tls-port', self.port,
            '--tls-cert-file', files.server, '--tls-key-file', files.server,
            '--tls-ca-cert-file', files.ca, '--bind', '127.0.0.1',
            '--dir', self.lab.folder, '--appendonly', 'yes', '--appendfsync',
            'always', '--save', ''])
        until(self.name + ' to answer', self.answers)

    def command(self, job: str, *arguments: object) -> list[str]:
        files = self.certificates
        return [self.program(job), '-p', self.port, '--tls', '--cacert',
                files.ca, '--cert', files.client, '--key', files.client] + [
                    str(one) for one in arguments]

    def answers(self) -> bool:
        return subprocess.run(self.command('cli', 'ping'), check=False,
                              capture_output=True).stdout == b'PONG\n'

    def load(self, work: str, clients: int, pipeline: int,
             total: int) -> Figures:
        # The range of keys is large, or SET NX would refuse most of them. GET
        # needs keys that exist.
        keys = min(GROUPS, total // 10) if work == 'leader' else 2000000000
        if work == 'leader':
            self.benchmark('fill', keys, 10, 100, 10 * keys)
        return self.benchmark(work, keys, clients, pipeline, total)

    def benchmark(self, work: str, keys: int, clients: int, pipeline: int,
                  total: int) -> Figures:
        said = output_of(self.command(
            'benchmark', '-c', clients, '-P', pipeline, '-n', total, '-r', keys,
            '--csv', *self.flags(clients), *self.commands[work].split()))
        words = said.strip().splitlines()[-1].split(',')
        per_second, p50_ms, p99_ms = (
            float(words[at].strip('"')) for at in (-7, -4, -2))
        return {'per_second': per_second, 'p50_us': 1000 * p50_ms,
                'p99_us': 1000 * p99_ms}

    def flags(self, clients: int) -> list[str]:
        """Returns further options of the load generator."""
        return []

    def reads(self) -> int:
        return 2 * self.many

    def rewrites(self) -> bool:
        said = output_of(self.command('cli', 'info', 'persistence'))
        return 'aof_rewrite_in_progress:0' not in said

    def open_and_keep(self) -> tuple[float, int]:
        """redis-benchmark has no warm-up."""
        return self.keep(10, 100, self.many)['per_second'], self.many

    def fill(self) -> None:
        self.keep(10, 100, self.sizes.stored)

    def alive(self) -> Figures:
        self.benchmark('fill', LIVE, 10, 100, 8 * LIVE)
        before = self.cpu()
        self.benchmark('renew', LIVE, 10, 100, LIVE * RENEWALS)
        return {'alive': self.cpu() - before}


class Valkey(Redis):
    name = 'Valkey'
    works = (*Redis.works, 'crowd')

    def flags(self, clients: int) -> list[str]:
        """`baton bench` connects before it measures. A crowd's TLS handshakes
        would count here without the warm-up, which Valkey 8 lacks."""
        said = subprocess.run([self.program('benchmark'), '--help'], text=True,
                              check=False, capture_output=True).stdout
        return (['--warmup', '1'] if clients > 10 and '--warmup' in said
                else [])
