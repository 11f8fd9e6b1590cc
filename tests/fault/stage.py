"""A running cluster with its clients, each on its own host, and a record of the
faults injected into them.

Nodes are n1, n2, ...; clients are c0, c1, ...; relays are r0, r1, ... After each
change, one line records the new state: the cut directions, and the processes
that don't work.
judge.py knows faults only from these lines."""
import itertools
import json
import os
import re
import signal
import subprocess
import sys
import threading
import time

import hosts
import wire
import ws
from certificates import ShortAuthority
from disk import Disk, preload
from gateway import SECRET, Gateway
from lab import clean_environment, until
from lasting.names import BALANCER, RELAY_PORT, NameServers
from members import add, newcomer
from pages.cast import Browsers
from users.cast import Cast
from jobs.replicas import Replicas

TTL_MS = 2000
RELAY_TTL_MS = 3000  # the minimum of the profile `fast`
ELECTION_MS = 1000
POLICY = {'holder_grace_ms': 500, 'session_grace_ms': 5000, 'cooldown_ms': 1000}
CONTENDER = os.path.join(wire.ROOT, 'build', 'release', 'tests', 'fault',
                         'contender')
HERE = os.path.dirname(os.path.abspath(__file__))


def now_us():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000


def names(ones):
    return [one.name for one in ones]


def path_of(number, clients):
    """At least two clients share each device, and two devices each group."""
    groups = max(1, clients // 4)
    return 'faults/g%d/d%d' % (number % groups, number // groups % 2
                               if clients >= 4 else 0)


class Client:
    """A contender, restarted whenever a fault kills it."""

    def __init__(self, stage, number, host):
        self.stage = stage
        self.name = 'c%d' % number
        self.number = number
        self.host = host
        self.path = path_of(number, stage.clients_n)
        self.more = []
        self.process = None

    def start(self, env=None):
        stage = self.stage
        self.process = stage.lab.spawn(
            'contender %d' % self.number, (self.host.prefix if self.host else [])
            + [CONTENDER, '--endpoints', stage.cluster.endpoints(), '--path',
               self.path, '--number', str(self.number), '--register',
               stage.register_path, '--out', stage.file(self.name + '.jsonl'),
               '--ttl-ms', str(TTL_MS), '--rate', str(stage.rate)]
            + stage.tls + self.more,
            stage.file(self.name + '.log'), env)


class Load(Client):
    """Opens and closes sessions at a constant rate, in a separate
    namespace."""

    def __init__(self, stage, number, host, rate):
        super().__init__(stage, number, host)
        self.name = 'l%d' % number
        self.path = 'load/%s/d' % self.name
        self.more = ['--load', '--rate', str(rate)]


class Relay(Gateway):
    """A relay that connects tabs to the cluster. Unless it is `fast`, it has
    the default settings."""

    def __init__(self, stage, number, host, fast):
        self.name = 'r%d' % number
        pages = os.path.join(stage.lab.folder, 'pages')
        os.makedirs(pages, exist_ok=True)
        with open(os.path.join(pages, 'empty.html'), 'w',
                  encoding='utf-8') as file:
            file.write('<!doctype html><title>a tab</title>')
        super().__init__(
            stage.lab, stage.cluster, self.name, host,
            mesh_listen='%s:0' % (host.address if host else '127.0.0.1'),
            **{'cluster_' + name[2:]: value for name, value
               in zip(stage.tls[::2], stage.tls[1::2])})
        if fast:
            self.settings.update({'ttl-ms': RELAY_TTL_MS, 'profile': 'fast',
                                  'origin': '*', 'demo': pages})
        elif host:
            # Each device has an address of its own, so the limits can stay.
            self.settings = {name: value for name, value in self.settings.items()
                             if not name.endswith('-per-second')}
        self.log = stage.file(self.name + '.log')
        self.host_name = self.name + '.test'
        if stage.dns:
            self.address = self.settings['listen'] = '%s:%d' % (
                host.address, RELAY_PORT)
            stage.dns.addresses.update(
                dict.fromkeys((self.host_name, BALANCER), host.address))
        self.secure = stage.secure_relays
        if self.secure:
            own = stage.authority.issue(
                self.name, address='%s,DNS:%s,DNS:%s' % (
                    self.address.rsplit(':', 1)[0], self.host_name, BALANCER))
            self.settings.update({'tls-cert': own, 'tls-key': own})

    def url(self, scheme, name=None):
        return '%s%s://%s' % (
            scheme, 's' if self.secure else '',
            '%s:%d' % (name, RELAY_PORT) if name else self.address)

    def start(self, env=None):
        return super().start()


class Tabs(Client):
    """A device with two tabs, which lead through the browser client, in
    Node.js or Chromium."""

    def __init__(self, stage, number, host, chromium=False):
        super().__init__(stage, number, host)
        self.chromium = chromium
        self.path = 'faults/user/%s' % self.name

    def start(self, env=None):
        stage = self.stage
        relays = ','.join(relay.url('ws') for relay in stage.relays)
        self.process = stage.spawn_node(
            self, ['node', os.path.join(HERE, 'tabs.mjs'), relays,
                   ws.token(SECRET, 'user', ns='faults'), self.name,
                   str(self.number), stage.register_path,
                   stage.file(self.name + '.jsonl')]
            + (['chromium', stage.lab.folder] if self.chromium else []), env)


class Stage:
    PROXY_PORT = 9

    def __init__(self, lab, space, folder, options):
        self.lab = lab
        self.space = space
        self.folder = folder
        self.clients_n = options.clients
        self.seed = options.seed
        self.rate = options.rate
        self.slowdown = options.slowdown
        self.slept_us = max(0, now_us() - time.monotonic_ns() // 1000)
        self.silent = {}  # owner of a cut: {(from, to)}
        self.away = {}    # name: reason why it doesn't work
        self.next_id = options.nodes + 1
        self.authority = ShortAuthority(lab.folder, 'authority') \
            if options.tls else None
        # TLS options for clients.
        self.tls = ['--tls-ca', self.authority.certificate, '--tls-cert-key',
                    self.authority.issue('client')] if options.tls else []
        lab.flags = self.tls
        # Chromium doesn't know our authority.
        self.secure_relays = options.tls and not options.browsers
        self.dns = NameServers(lab.folder) if options.lasting else None
        self.notes = open(self.file('faults.jsonl'), 'a', encoding='utf-8')
        self.cluster = lab.cluster(
            options.nodes, start=False,
            hosts=[self.host() for _ in range(options.nodes)],
            election_ms=ELECTION_MS, heartbeat_ms=100, log_level='info',
            **options.settings)
        for node in self.cluster:
            self.adopt(node)
        self.register_path = os.path.join(lab.folder, 'register')
        lab.spawn('register', [sys.executable, os.path.join(
            HERE, 'register.py'), self.register_path, self.file(
                'register.jsonl')], self.file('register.log'))
        until('the register', lambda: os.path.exists(self.register_path))
        self.clients = [Client(self, number, self.host())
                        for number in range(options.clients)]
        devices = options.tabs + options.browsers
        self.browser = options.pages
        has_app = options.users or options.pages or options.keys
        self.relays = [
            Relay(self, number, self.host(), fast=not has_app)
            for number in range(3 if has_app else 2 if devices else 0)]
        self.tabs = [Tabs(self, options.clients + at, self.host(),
                          chromium=at >= options.tabs)
                     for at in range(devices)]
        if self.dns:
            # A resolver sorts addresses by the bits that they share with its
            # own. From here on, all nodes and relays are equally far away.
            space.numbers = itertools.count(64)
        self.cast = self.cast_for(options)
        self.devices = self.cast.devices if self.cast else self.tabs
        self.actors = self.cast.actors + self.cast.workers if self.cast else []
        for one in self.actors if self.dns else []:
            one.host.mount(self.dns.files)
        self.loads = []
        self.truth = None  # a watch from the first revision
        self.hosts = {one.name: one.host for one in list(self.cluster)
                      + self.clients + self.relays + self.tabs + self.actors}

    def cast_for(self, options):
        if options.users:
            return Cast(self, options.users, options.workers)
        if options.pages:
            return Browsers(self, options)
        return Replicas(self, options.keys) if options.keys else None

    def host(self):
        return self.space.host() if self.space else None

    def has(self):
        """Returns the features of this stage that faults may need."""
        found = {'network': self.space, 'relays': self.relays,
                 'tls': self.authority, 'clients': self.clients,
                 'users': self.cast, 'workers': self.cast and self.cast.workers,
                 'pages': self.browser, 'Chromium': self.browser == 'chromium',
                 'five nodes': len(self.cluster.nodes) >= 5}
        return {name for name, there in found.items() if there}

    def file(self, name):
        return os.path.join(self.folder, name)

    def spawn_node(self, one, command, env):
        """Starts a Node.js process whose records have the run's clock
        (records.mjs)."""
        if self.secure_relays:
            env = dict(env or {},
                       NODE_EXTRA_CA_CERTS=self.authority.certificate)
        return self.lab.spawn(
            one.name, (one.host.prefix if one.host else []) + command,
            self.file(one.name + '.log'),
            dict(env or {}, SLEPT_US=str(self.slept_us),
                 SLOWDOWN=str(self.slowdown)))

    def adopt(self, node):
        """Gives a node a name, a persistent log file, and a disk that can
        fail."""
        node.name = 'n%d' % node.id
        node.log = self.file(node.name + '.log')
        node.disk = Disk(self.lab, node.name, power=True)
        node.since = 1  # first revision of its history
        if self.authority:
            node.settings.update({
                'tls-ca': self.authority.certificate,
                'tls-cert-key': self.authority.issue(node.name)})

    def start(self):
        for node in self.cluster:
            self.launch(node)
        self.cluster.leader()
        for relay in self.relays:
            relay.start()
        if self.cast:
            self.cast.start()
        if self.clients:
            self.start_clients()
        self.note('start', label='start', slowdown=self.slowdown)

    def start_clients(self):
        self.lab.baton(self.cluster, 'policy', 'set', 'faults', '-',
                       stdin=json.dumps(POLICY))
        self.truth = self.lab.background(self.cluster, 'watch', 'faults',
                                         '--from', 1)
        for one in self.clients + self.tabs:
            one.start()
        scopes = {scope for one in self.clients + self.tabs
                  for scope in (one.path, one.path.rsplit('/', 1)[0])}
        until('every scope has a leader', lambda: self.led() >= scopes, 60)

    def load(self, share):
        """Measures how many sessions a second the cluster can open and
        close, and applies this share of it. Returns the rate in calls a
        second."""
        made = subprocess.run(
            self.lab.command(self.cluster, ['bench', 'churn', '--total', 40000]),
            capture_output=True, text=True, env=clean_environment(),
            check=True)
        rate = int(json.loads(made.stdout)['per_second'] * share)
        self.loads = [Load(self, number, self.host(), max(1, rate // 2))
                      for number in range(2)]
        for one in self.loads:
            one.start()
        return rate

    def led(self):
        """Returns the scopes that clients have recorded as led."""
        made = subprocess.run(
            ['grep', '-ohE', '"what":"leads".*"scope":"[^"]*"']
            + [self.file(one.name + '.jsonl')
               for one in self.clients + self.tabs],
            capture_output=True, text=True, check=False)
        return set(re.findall('"scope":"([^"]*)"', made.stdout))

    # --- faults ---

    def note(self, what, **more):
        """Records the current state."""
        self.write(
            what, silent=sorted(set().union(*self.silent.values())),
            away=self.away, voters=names(self.cluster),
            clients={one.name: one.path for one in self.clients + self.tabs},
            relays=names(self.relays), tabs=names(self.tabs), **more)

    def write(self, what, **fields):
        """Writes one line. Any thread may call it."""
        self.notes.write(json.dumps(dict(what=what, at_us=now_us(), **fields))
                         + '\n')
        self.notes.flush()

    def cut(self, owner, pairs):
        """Replaces the directions that `owner` cuts: [('n1', 'c2'), ...]."""
        self.silent[owner] = set(pairs)
        self.apply_cuts()

    def apply_cuts(self, without=None):
        pairs = set().union(*(each for owner, each in self.silent.items()
                              if owner != without))
        self.space.cut({(self.hosts[source], self.hosts[target])
                        for source, target in pairs})

    def flap(self, owner, pairs, period):
        """Cuts and restores these directions in turns until the generator
        is closed. The record shows them as cut."""
        stop = threading.Event()

        def run():
            on = True
            while not stop.wait(period):
                on = not on
                self.apply_cuts(without=None if on else owner)
        self.cut(owner, pairs)
        thread = threading.Thread(target=run)
        thread.start()
        yield
        stop.set()
        thread.join()
        self.cut(owner, [])

    def proxy(self, node, how, seed):
        """Starts slow.py on the node's host."""
        log = self.file('proxy-%d.log' % seed)
        process = self.lab.spawn(
            'proxy', node.host.prefix + [
                sys.executable, os.path.join(HERE, 'slow.py'),
                str(self.PROXY_PORT), str(hosts.MARK), str(seed), how], log)
        until('the proxy is ready', lambda: 'ready' in process.said(), 60)
        return process

    def join(self):
        """Adds a new node as a voter."""
        asked = self.working()
        node = newcomer(self.lab, self.cluster, self.next_id,
                        self.space.host() if self.space else None)
        self.next_id += 1
        self.adopt(node)
        self.hosts[node.name] = node.host
        self.launch(node)
        add(self.lab, self.cluster, node, asked)
        until('it votes', lambda: self.asked('member', 'promote', node.id))
        node.since = self.last_revision()
        return node

    def leave(self, node):
        """Removes a node from the cluster and ends its process."""
        until('it is removed', lambda: self.asked('member', 'remove', node.id))
        node.process.end()
        self.cluster.nodes.pop(node.id)

    def asked(self, *words):
        """Returns True if the command succeeded. A node may refuse it
        temporarily."""
        made = subprocess.run(
            self.lab.command(self.cluster, words, self.working()),
            capture_output=True, env=clean_environment(), check=False)
        return made.returncode == 0

    def working(self):
        return [node for node in self.cluster if node.name not in self.away]

    def measured(self):
        """Returns the processes whose sizes must not grow over time."""
        return self.working() + self.relays + self.loads

    def leader(self, nodes=None):
        """Returns the Raft leader, or the first working node if none leads."""
        nodes = nodes or self.working()
        said = [(node, node.ask(0.5)) for node in nodes]
        leading = [(status.self.term, node.id, node) for node, status in said
                   if status and status.self.role == 'leader']
        return max(leading)[2] if leading else nodes[0]

    def followers(self):
        leader = self.leader()
        return [node for node in self.cluster
                if node is not leader and node.name not in self.away]

    def holders(self):
        """Returns the working clients whose last records show them leading,
        or all working clients if none does."""
        working = [one for one in self.clients if one.name not in self.away]

        def leads(client):
            made = subprocess.run(['tail', '-n', '40', self.file(
                client.name + '.jsonl')], capture_output=True, text=True,
                check=False)
            return '"what":"leads"' in made.stdout
        return [one for one in working if leads(one)] or working

    def kill(self, one):
        self.away[one.name] = 'killed'
        self.write('killing', name=one.name, pid=one.process.pid)
        one.process.kill()

    def launch(self, one, clock_ppm=0):
        """Starts a process, optionally with a fast clock."""
        env = dict(one.disk.env) if hasattr(one, 'disk') else {}
        if clock_ppm:
            env['CLOCK_PPM'] = str(clock_ppm)
            env['LD_PRELOAD'] = ':'.join(filter(None, [
                env.get('LD_PRELOAD'), preload(self.lab, 'clock_preload')]))
        one.start(env=env)

    def restart(self, one, clock_ppm=0):
        """Works in any state: running, paused or ended."""
        one.process.end()
        self.launch(one, clock_ppm)
        self.away.pop(one.name, None)

    def pause(self, one):
        self.away[one.name] = 'paused'
        one.process.signal(signal.SIGSTOP)

    def resume(self, one):
        one.process.signal(signal.SIGCONT)
        self.away.pop(one.name, None)

    # --- the end ---

    def events(self, node, since):
        """Returns the node's history from revision `since`."""
        told = self.lab.baton(self.cluster, 'events', 'faults', '--from', since,
                              nodes=[node], timeout='20s')
        return told if isinstance(told, list) else [told]

    def settle(self):
        """Stops the calls. Returns {source: events}: `watch` has the whole
        history, nodes have its end. It is empty without clients."""
        for one in self.clients + self.relays + self.tabs + self.actors:
            assert one.process.running(), '%s exited unexpectedly: %s' % (
                one.name, one.process.said()[-300:])
        if self.cast:
            self.cast.settle()
        if not self.clients:
            return {}
        for client in self.clients:
            client.process.signal(signal.SIGUSR1)
        for one in self.loads:
            one.process.signal(signal.SIGTERM)
        self.cluster.leader()
        self.cluster.level()
        told = {node.name: self.events(node, max(node.since, self.recent()))
                for node in self.cluster}
        # Meanwhile, the leases of killed clients expire.
        last = min(int(events[-1]['revision']) for events in told.values())
        until('the watch reports all events',
              lambda: self.last_revision() >= last)
        told['watch'] = [line for _, line in list(self.truth.lines)]
        told = {name: [one for one in events if int(one['revision']) <= last]
                for name, events in told.items()}
        until('all watches report all events', lambda: all(
            self.last_seen(client) >= last for client in self.clients))
        return told

    def recent(self):
        """Returns a revision that all nodes still keep, and that leaves
        enough history to compare them."""
        return max(1, self.last_revision() - 20000)

    def last_revision(self):
        return int(self.truth.lines[-1][1]['revision'])

    def last_seen(self, client):
        """Returns the last revision that the client's watch reported."""
        made = subprocess.run(
            ['sh', '-c', 'tac "$0" | grep -m 1 -E \'"what":"(seen|synced)"\'',
             self.file(client.name + '.jsonl')],
            capture_output=True, text=True, check=False)
        return json.loads(made.stdout)['revision'] if made.stdout else 0

    def finish(self):
        for client in self.clients + self.tabs + self.actors:
            client.process.signal(signal.SIGTERM)
        for client in self.clients + self.tabs + self.actors:
            client.process.ended()
        self.notes.close()
