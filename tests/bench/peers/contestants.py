"""The works of the comparison, and Baton as a contestant. stores.py and
edges.py have the others.

Each class does the same work with the load generator that suits it best. A work
is a method that returns its figures by name (ROWS in compare.py). Stores have
the works of Contestant; some have these:

    lookup      time of a linearizable look-up, one at a time
    alive       processor time for keeping LIVE sessions alive for a minute
    kill        time without a committed write after kill -9 of the leader
    succession  the leaders of SCOPES scopes close at once: time until a
                successor knows that it leads
    relay       the leases of many sessions expire: successors told in a second
    watchers    time from a change until one of many watchers has it
    restart     time from the start of a follower after kill -9 until it answers
                a client from its own data"""
import contextlib
import glob
import json
import os
import re
import shutil
import signal
import statistics
import subprocess
import sys
import time
from typing import NamedTuple, Sequence

BENCH = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [BENCH, os.path.join(BENCH, '..', 'cluster')]
import wire  # noqa: E402
from lab import BIN, Lab, Process, clean_environment, path_of, until  # noqa: E402
from relay import DEFAULTS  # noqa: E402
from secured import Certificates, Secured  # noqa: E402

PROGRAMS = os.path.join(wire.ROOT, 'build/peers')
LOAD = os.path.join(wire.ROOT, 'build/release/tests/bench/load')
TICKS = os.sysconf('SC_CLK_TCK')
MINUTE_S = 60
LIVE = 100000       # sessions to keep alive
CROWD_READS = 250000  # of the work `crowd`, at its full length
GROUPS = 10000      # whose leaders `baton bench leader` looks up
SCOPES = 100        # whose leaders go at once
AUDIENCE = (10, 100)  # connections, and watches of each
QUIET_S = 0.3       # three times etcd's interval between commits
SETTLE_S = 1.5      # before a kill: a node gives no vote for 1 s after its start
PATIENCE_S = 300
# Memory grows by huge pages of 2 MiB, and a server may have some to spare from
# its start. This many sessions need more than 10 MiB.
STORED_MIN = 30000
STORING = ('memory', 'restart')  # the works that share their sessions

Figures = dict[str, float]


class Sizes(NamedTuple):
    """How large the runs are. Figures depend on the numbers of sessions and
    clients, so only a quick run has fewer of them."""
    share: float             # of the requests
    successions: int         # rounds
    changes: int             # for the watchers
    stored: int = 1000000    # sessions for the memory and the restart
    relayed: int = 100000    # sessions of the relay that dies
    kills: int = 3           # of the leader, and for the restart
    window_s: float = 12     # for the processor time
    idle: int = 5000         # connections of a relay
    idle_tls: int = 2000     # fewer, because handshakes take long
    crowd: int = 200         # clients with one look-up each
    words: str = ''          # of the command, for these sizes

    @property
    def seconds(self) -> int:
        """Returns the length of a run that the clock ends."""
        return max(round(8 * self.share), 1)

    @classmethod
    def of(cls, share: float) -> 'Sizes':
        return cls(share, max(round(100 * share), 2),
                   max(round(1000 * share), 10),
                   words='' if share == 1 else ' --percent %g' % (100 * share))

    @classmethod
    def quick(cls, share: float) -> 'Sizes':
        less = cls.of(share / 2)
        # The window holds two renewals of each lease.
        return less._replace(
            share=share, stored=max(round(less.stored * share / 4), STORED_MIN),
            relayed=max(round(less.relayed * less.share), 100), kills=1,
            window_s=6.7, idle=max(round(less.idle * share), 100),
            idle_tls=max(round(less.idle_tls * share), 20),
            crowd=max(round(less.crowd * share), 10),
            words=' quick --percent %g' % (100 * share))


def own_counters(folder: str) -> list[str]:
    """Returns the file with the counters of the folder's device, if it has
    one."""
    device = os.stat(folder).st_dev
    return glob.glob('/sys/dev/block/%d:%d/stat'
                     % (os.major(device), os.minor(device)))


def disk_bytes(folder: str) -> int:
    """Returns the bytes that the folder's disk has got from anybody. The count
    of a process is higher: it has whole runs of pages, of which one changed. A
    file system without a device of its own counts as all disks."""
    os.sync()
    total = 0
    for path in own_counters(folder) or glob.glob('/sys/block/[svxn]*/stat'):
        with open(path, encoding='ascii') as file:
            total += 512 * int(file.read().split()[6])
    return total


def output_of(command):
    return subprocess.run(command, env=clean_environment(), check=True,
                          stdout=subprocess.PIPE, timeout=600).stdout.decode()


def result_of(command):
    """Returns the JSON object in the last line of a load generator."""
    return json.loads(output_of(command).strip().splitlines()[-1])


def version_by(*command: str) -> str:
    """Returns the first version number that a command prints."""
    said = subprocess.run(command, check=True, text=True, timeout=60,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
    found = re.search(r'\d+(\.\d+)+', said)
    assert found, '%s names no version: %s' % (command[0], said)
    return found[0]


def proc_number(process: Process, file_name: str, field: str) -> int:
    with open('/proc/%d/%s' % (process.pid, file_name),
              encoding='utf-8') as file:
        return int(file.read().split('\n%s:' % field)[1].split()[0])


def await_line(load: Process, line: str) -> None:
    until('%s from %s' % (line, load.name),
          lambda: line in load.said() or not load.running(), PATIENCE_S)
    assert load.running(), 'the load ended early: ' + load.said()


def system_program(name: str, folder: str) -> str:
    """Returns the program's path in that folder of build/, else in PATH. An
    empty text: there is none."""
    return (shutil.which(name, path=os.path.join(wire.ROOT, 'build', folder))
            or shutil.which(name) or '')


class Entrant:
    """A service that does some works in a lab's folder. Classes with the same
    name share a column of the results."""
    name = ''
    works: tuple[str, ...] = ()

    def __init__(self, lab: Lab, sizes: Sizes, works: Sequence[str]) -> None:
        self.lab = lab
        self.sizes = sizes
        self.chosen = works
        self.certificates = Certificates(lab)

    @classmethod
    def lacks(cls) -> str | None:
        """Returns a program that it needs and this machine doesn't have."""
        return None

    @classmethod
    def version(cls) -> str:
        """Returns the version of a peer's server."""
        return ''

    def background(self, name: str, command: list[str]) -> Process:
        return self.lab.spawn(name, command, os.path.join(
            self.lab.folder, '%s%d.log' % (name, len(self.lab.processes))))


class Contestant(Entrant):
    """The servers of a store. `many` is how many writes take about ten
    seconds, of which this run makes a share."""
    many = 0

    def __init__(self, lab: Lab, sizes: Sizes, works: Sequence[str]) -> None:
        super().__init__(lab, sizes, works)
        self.many = round(self.many * sizes.share)
        self.filled = False
        self.servers = []   # processes
        self.started = []   # how to start them again
        self.start()

    def start(self):
        raise NotImplementedError

    def load(self, work, clients, pipeline, total):
        """Returns the result of a load generator."""
        raise NotImplementedError

    def spawn(self, name, command):
        self.started.append((
            name, command, os.path.join(self.lab.folder, name + '.log')))
        self.servers.append(self.lab.spawn(*self.started[-1]))

    def written(self) -> int:
        """Returns how many bytes the disk has got, once the servers have
        stopped writing."""
        def total() -> int:
            return sum(proc_number(server, 'io', 'write_bytes')
                       for server in self.servers)

        def quiet() -> bool:
            before = total()
            time.sleep(QUIET_S)
            return total() == before and not self.rewrites()
        until('the end of the writes', quiet, PATIENCE_S)
        return disk_bytes(self.lab.folder)

    def rewrites(self) -> bool:
        """True while another process writes for a server."""
        return False

    def written_finally(self) -> int:
        """Like written(), with the writes that wait for more load."""
        return self.written()

    def cpu(self):
        """Returns the processor seconds that the servers have used."""
        total = 0
        for server in self.servers:
            with open('/proc/%d/stat' % server.pid, encoding='ascii') as file:
                fields = file.read().rsplit(')', 1)[1].split()
            total += int(fields[11]) + int(fields[12])
        return total / TICKS

    def cpu_of_a_minute(self, load):
        """Measures for a few seconds, then ends the load."""
        before = self.cpu()
        try:
            load.popen.wait(self.sizes.window_s)
        except subprocess.TimeoutExpired:
            used = self.cpu() - before
            load.end()
            return used * MINUTE_S / self.sizes.window_s
        raise AssertionError('the load ended early: ' + load.said())

    def open(self):
        """New durable sessions, 1,000 in flight."""
        before = self.written()
        per_second, total = self.open_and_keep()
        return {'open': per_second, 'bytes': (self.written_finally() - before)
                / total / len(self.servers)}

    def open_and_keep(self) -> tuple[float, int]:
        """Returns the rate, and the sessions with those of the warm-up."""
        return (self.keep(10, 100, self.many)['per_second'],
                self.many + self.many // 10)

    def keep(self, clients: int, pipeline: int, total: int) -> Figures:
        """Opens sessions that outlast the measurement."""
        return self.load('open', clients, pipeline, total)

    def one(self):
        """A new durable session, one at a time."""
        done = self.load('open', 1, 1, max(self.many // 100, 100))
        return {'one': done['p50_us'] / 1000}

    def leader(self):
        """Linearizable look-ups, 1,000 in flight."""
        done = self.load('leader', 10, 100, self.reads())
        return {'leader': done['per_second']}

    def reads(self):
        return self.many

    def crowd(self) -> Figures:
        """Look-ups of many clients, with one in flight each."""
        done = self.load('leader', self.sizes.crowd, 1,
                         round(CROWD_READS * self.sizes.share))
        return {'crowd': done['per_second']}

    def memory(self) -> Figures:
        """Memory of a server for each live session: its own, and with the
        pages of files, which the kernel can reclaim."""
        before = self.footprint()
        self.fill_once()
        return {row: (after - before[row]) / self.sizes.stored
                for row, after in self.footprint().items()}

    def footprint(self) -> Figures:
        """Returns the bytes of an average server, by row."""
        return {row: 1024 * statistics.mean(proc_number(server, 'status', field)
                                            for server in self.servers)
                for row, field in (('memory', 'RssAnon'), ('resident', 'VmRSS'))}

    def fill(self) -> None:
        """Opens sizes.stored sessions that stay."""
        raise NotImplementedError

    def fill_once(self) -> None:
        if not self.filled:
            self.fill()
            self.written()
            self.filled = True


class Replicated(Contestant):
    """A cluster whose load generator has the work `gap`."""
    clients: list[str]  # the servers' addresses

    def leads(self) -> int:
        """Waits until all servers are up, and returns the leader's index."""
        raise NotImplementedError

    def gap_command(self) -> list[str]:
        raise NotImplementedError

    def revive(self, at: int) -> Process:
        return self.lab.spawn(*self.started[at])

    def kill(self) -> Figures:
        gaps = []
        for _ in range(self.sizes.kills):
            at = self.leads()
            load = self.background('gap', self.gap_command())
            await_line(load, 'ready')
            time.sleep(SETTLE_S)
            self.servers[at].kill()
            load.signal(signal.SIGTERM)
            assert load.ended(60) == 0, load.said()
            gaps.append(json.loads(load.said().splitlines()[-1])['gap_ms'])
            self.servers[at] = self.revive(at)
        return {'kill': statistics.median(gaps) / 1000}


class Baton(Replicated):
    """A secured cluster. Each session has a user of its own."""
    name = 'Baton'
    works = ('open', 'one', 'leader', 'lookup', 'crowd', 'succession',
             'watchers', 'alive', 'kill', 'relay', 'memory', 'restart')
    many = 500000
    map_mb = 4096
    last_path = 'bench/last/device'

    def start(self):
        self.secured = Secured(self.lab, self.certificates, map_mb=self.map_mb)
        self.cluster = self.secured.cluster
        self.servers = [node.process for node in self.cluster]

    def acting_as(self, identity: str) -> list[str]:
        return self.secured.acting_as(identity)

    def command(self, *arguments):
        return self.acting_as('bench') + [
            os.path.join(BIN, 'baton'), '--json', '--endpoints',
            self.cluster.endpoints(), 'bench'] + [
                str(one) for one in arguments] + ['--tabs=1', '--devices=1']

    def load(self, work, clients, pipeline, total):
        return result_of(self.command(
            work, '--clients', clients, '--pipeline', pipeline,
            '--total', total, '--sessions', min(GROUPS, total)))

    def keep(self, clients: int, pipeline: int, total: int) -> Figures:
        return result_of(self.command(
            'open', '--clients', clients, '--pipeline', pipeline, '--total',
            total, '--keep', '--ttl', '10m'))

    def written_finally(self) -> int:
        """The last part of the journal goes to LMDB only when more follows, or
        when the node stops. So this stops the nodes, and starts a new cluster
        for the next work."""
        self.cluster.level()
        for server in self.servers:
            server.signal(signal.SIGTERM)
        for server in self.servers:
            assert server.ended() == 0, server.said()
        total = disk_bytes(self.lab.folder)
        if self.chosen[-1] != 'open':
            self.start()
        return total

    def reads(self):
        return 5 * self.many

    def lookup(self) -> Figures:
        done = self.load('leader', 1, 1, max(self.many // 20, 100))
        return {'lookup': done['p50_us'] / 1000}

    def notice(self, *arguments: object) -> Figures:
        return result_of(self.acting_as('notice')
                         + [LOAD, 'notice', self.cluster.leader().client]
                         + [str(one) for one in arguments])

    def succession(self) -> Figures:
        done = self.notice('succession', SCOPES, self.sizes.successions)
        return {'succession': done['p99_us'] / 1000}

    def relay(self) -> Figures:
        rate = self.notice('relay', self.sizes.relayed)['per_second']
        return {'relay': rate, 'revoke': rate}

    def watchers(self) -> Figures:
        done = self.notice('watchers', *AUDIENCE, self.sizes.changes)
        return {'watchers': done['p99_us'] / 1000}

    def alive(self):
        process = self.lab.spawn('renewals', self.command(
            'renew', '--clients', 10, '--sessions', LIVE // 10, '--seconds',
            300, '--ttl', '10s'), os.path.join(self.lab.folder, 'renew.log'))
        until('all sessions', lambda:
              self.cluster.leader().status().sessions >= LIVE, 120)
        return {'alive': self.cpu_of_a_minute(process)}

    def leads(self) -> int:
        self.cluster.level()
        return list(self.cluster).index(self.cluster.leader())

    def gap_command(self) -> list[str]:
        return self.acting_as('notice') + [
            LOAD, 'notice', self.cluster.endpoints(), 'gap']

    def revive(self, at: int) -> Process:
        node = list(self.cluster)[at]
        node.start()
        return node.process

    def fill(self) -> None:
        # The warm-up opens a tenth more, and the last session has a known name.
        self.keep(4, 250, (self.sizes.stored - 1) * 10 // 11)
        self.secured.open([self.last_path])
        self.cluster.level()

    def restart(self) -> Figures:
        self.fill_once()
        return {'restart': statistics.median(
            self.restart_once() for _ in range(self.sizes.kills))}

    def restart_once(self) -> float:
        node = self.cluster.followers()[0]
        node.kill()
        start = time.monotonic()
        node.start()
        until('the last session', lambda: self.serves(node.client), PATIENCE_S)
        return time.monotonic() - start

    def serves(self, address: str) -> bool:
        try:
            with contextlib.closing(wire.Stream(
                    address, tls=self.secured.context)) as stream:
                return stream.call(get_leader={
                    'scope': path_of(self.last_path),
                    'consistency': 'STALE'}).status == 'OK'
        except (wire.Closed, wire.Late):
            return False


class Plain(Baton):
    """The same without TLS, secret and access control."""
    name = 'Baton, plain'
    works = ('open', 'one', 'leader', 'lookup', 'crowd')

    def start(self):
        self.cluster = self.lab.cluster(**dict(DEFAULTS, map_mb=self.map_mb))
        self.servers = [node.process for node in self.cluster]

    def acting_as(self, identity: str) -> list[str]:
        return []


class Overloaded(Exception):
    """The servers couldn't keep up. New ones get less work."""
