"""Runs real nodes and clients in a temporary folder, and injects faults.

A test is a function that takes a Lab and asserts. run() gives each test a new
Lab, ends the processes that the test started, and prints `ok NAME` or
`not ok NAME: why` with the ends of all logs.

Tests never sleep for a fixed time: until() polls a condition up to a
deadline."""
import http.client
import json
import os
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback

import wire
from ports import free_port

BIN = os.environ.get('BATON_BIN') or os.path.join(wire.ROOT, 'build', 'bin')
PATIENCE = 15.0      # default deadline, long enough for a busy machine
ELECTION_MS = 300
# For a test that floods the leader and expects it to stay. On busy cores, the
# flood delays heartbeats for longer than ELECTION_MS.
FLOOD_ELECTION_MS = 2000
SETTINGS = {'cluster': 'lab', 'election-ms': ELECTION_MS, 'heartbeat-ms': 50,
            'map-mb': 64, 'reserve-mb': 1}
# Each election timeout is random, from one to two times ELECTION_MS.
ELECTION_S = 2 * ELECTION_MS / 1000
# This alarm comes whenever a test fills a limit, and reports no fault.
FULL = 'four fifths of a quota'


class Skip(Exception):
    """The machine can't run this test. The text has the reason."""


def until(what, condition, patience=PATIENCE, pause_s=0.01):
    """Polls `condition` until it returns a true value, and returns that."""
    deadline = time.monotonic() + patience
    while True:
        found = condition()
        if found:
            return found
        if time.monotonic() > deadline:
            raise AssertionError('%s: not within %.1f s' % (what, patience))
        time.sleep(pause_s)


def equal(what, found, expected):
    assert found == expected, '%s: %r, not %r' % (what, found, expected)


def clean_environment(extra=None):
    env = {key: value for key, value in os.environ.items()
           if not key.startswith('BATON_')}
    # The user's chosen context must not reach a test.
    env['XDG_CONFIG_HOME'] = os.path.join(wire.ROOT, 'build', 'config')
    env.update(extra or {})
    return env


class Process:
    """A running process with its output in a file."""

    def __init__(self, name, log, popen):
        self.name = name
        self.log = log
        self.popen = popen
        self.pid = popen.pid
        self.told_to_end = False

    def running(self):
        return self.popen.poll() is None

    def signal(self, number):
        if number in (signal.SIGKILL, signal.SIGTERM, signal.SIGINT):
            self.told_to_end = True
        self.popen.send_signal(number)

    def kill(self):
        """Sends SIGKILL and waits for the end."""
        self.signal(signal.SIGKILL)
        self.popen.wait(PATIENCE)

    def ended(self, patience=PATIENCE):
        """Waits for the end and returns the exit code."""
        self.told_to_end = True
        try:
            return self.popen.wait(patience)
        except subprocess.TimeoutExpired as error:
            raise AssertionError('%s: still runs after %.1f s'
                                 % (self.name, patience)) from error

    def end(self):
        """Ends the process in any state."""
        if self.running():
            self.popen.kill()
            self.popen.wait()

    def said(self):
        with open(self.log, 'rb') as file:
            return file.read().decode('utf-8', 'replace')


def await_log(process, *parts):
    """Waits until a running process has logged all parts. Nodes and relays
    write their logs in a separate thread, so a line can appear after the
    answer or metric that belongs to it."""
    for part in parts:
        until('%r in the log of %s' % (part, process.name),
              lambda part=part: part in process.said())


class Node:
    """A batond process with its data and its ports. `host`: its network
    namespace (tests/fault/hosts.py)."""

    def __init__(self, lab, number, folder, host=None):
        self.lab = lab
        self.id = number
        self.folder = folder
        self.data = os.path.join(folder, 'n%d' % number)
        self.log = os.path.join(folder, 'n%d.log' % number)
        self.admin = os.path.join(self.data, 'admin.sock')
        self.host = host
        self.peer, self.client, self.http = (
            '%s:%d' % (host.address if host else '127.0.0.1', free_port())
            for _ in range(3))
        self.process = None
        self.programs = BIN  # the folder of its batond
        self.settings = {}

    def start(self, env=None, limits=None, **settings):
        """`settings` apply to this start only and have _ for -. `limits`
        runs in the new process before the program."""
        flags = dict(self.settings)
        flags.update({key.replace('_', '-'): value
                      for key, value in settings.items()})
        command = (self.host.prefix if self.host else []) + [
            os.path.join(self.programs, 'batond')]
        for key, value in flags.items():
            command += ['--' + key, str(value)]
        self.process = self.lab.spawn('batond %d' % self.id, command, self.log,
                                      env, limits)
        return self

    def running(self):
        return self.process is not None and self.process.running()

    def kill(self):
        self.process.kill()

    def signal(self, number):
        self.process.signal(number)

    def said(self):
        with open(self.log, 'rb') as file:
            return file.read().decode('utf-8', 'replace')

    def ask(self, patience=2.0):
        """Returns the StatusResult from the admin socket, or None without
        an answer."""
        try:
            return wire.ask_admin(self.admin, patience, status={}).status_result
        except (wire.Closed, wire.Late):
            return None

    def status(self):
        return until('admin socket of node %d' % self.id, self.ask)

    def metrics(self):
        """Returns {name: value} for all metrics except histograms."""
        text = wire.ask_admin(self.admin, metrics={}).metrics
        return {line.split()[0]: float(line.split()[1])
                for line in text.splitlines() if not line.startswith('#')}

    def get(self, path, patience=PATIENCE):
        """Sends an HTTP request. Returns (status, content type, text)."""
        connection = http.client.HTTPConnection(self.http, timeout=patience)
        try:
            connection.request('GET', path)
            answer = connection.getresponse()
            return (answer.status, answer.getheader('Content-Type'),
                    answer.read().decode())
        finally:
            connection.close()


class Cluster:
    """A cluster, by default of three nodes."""

    def __init__(self, lab, size=3, name='c', hosts=None, **settings):
        self.lab = lab
        folder = os.path.join(lab.folder, name)
        os.mkdir(folder)
        self.nodes = {
            number: Node(lab, number, folder,
                         hosts[number - 1] if hosts else None)
            for number in range(1, size + 1)}
        shared = dict(SETTINGS)
        shared.update({key.replace('_', '-'): value
                       for key, value in settings.items()})
        for name in ('peer', 'client', 'http'):
            shared[{'peer': 'peers', 'client': 'clients'}.get(name, name)] = \
                ','.join('%d=%s' % (node.id, getattr(node, name))
                         for node in self)
        for node in self:
            node.settings = dict(shared, id=node.id, data=node.data)

    def __iter__(self):
        return iter(self.nodes.values())

    def start(self):
        for node in self:
            node.start()
        self.leader()
        return self

    def endpoints(self, nodes=None):
        return ','.join(node.client for node in nodes or self)

    def running(self):
        return [node for node in self if node.running()]

    def find_leader(self, nodes):
        """Returns the leader if all of `nodes` agree on it, else None."""
        said = [(node, node.ask(0.5)) for node in nodes]
        if not said or any(status is None for _, status in said):
            return None
        leaders = {status.leader for _, status in said}
        leading = [node for node, status in said
                   if status.self.role == 'leader']
        if len(leading) == 1 and leaders == {leading[0].id}:
            return leading[0]
        return None

    def leader(self, nodes=None, patience=PATIENCE):
        """Waits until all of `nodes` agree on a leader. Default: the
        running ones."""
        return until('one leader', lambda: self.find_leader(
            nodes or self.running()), patience)

    def followers(self):
        leader = self.leader()
        return [node for node in self.running() if node is not leader]

    def level(self, nodes=None):
        """Waits until all nodes have applied the whole log."""
        def same():
            said = [node.status().self for node in nodes or self.running()]
            highest = max(one.log_last for one in said)
            return all(one.applied == highest for one in said)
        until('all nodes applied the same', same)

    def same_state(self, nodes=None):
        """Waits until all checkpoints have the same index, then compares
        their state hashes."""
        nodes = nodes or self.running()

        def hashes():
            said = [node.status() for node in nodes]
            if len({one.state_hash_index for one in said}) != 1:
                return None
            return [one.state_hash for one in said]
        found = until('checkpoints at the same index', hashes)
        assert found[0] != 0 and len(set(found)) == 1, \
            'state hashes differ: %r' % found


class Session:
    """A `baton session open` process and its output."""

    def __init__(self, lab, process):
        self.lab = lab
        self.process = process
        self.lines = []
        self.thread = threading.Thread(target=self.read, daemon=True)
        self.thread.start()

    def read(self):
        for line in self.process.popen.stdout:
            self.lines.append((time.monotonic(), json.loads(line)))

    def find(self, **fields):
        """Returns (time, line) of the first line with these fields, or
        None."""
        for at, line in list(self.lines):
            if all(line.get(key) == value for key, value in fields.items()):
                return at, line
        return None

    def wait(self, patience=PATIENCE, **fields):
        def there():
            found = self.find(**fields)
            if found is None and not self.process.running():
                raise AssertionError('%s ended with %r after %r, without %r: %s'
                                     % (self.process.name,
                                        self.process.popen.returncode,
                                        self.lines, fields,
                                        self.process.said()))
            return found
        try:
            return until('%s prints %r' % (self.process.name, fields), there,
                         patience)[1]
        except AssertionError as error:
            raise AssertionError('%s; it printed %r' % (
                error, [line for _, line in self.lines])) from error

    @property
    def id(self):
        return self.wait(event='opened')['session']

    def kill(self):
        self.process.kill()


class Lab:
    """The clusters, clients and files of one test."""

    def __init__(self):
        self.folder = tempfile.mkdtemp(prefix='baton-lab-')
        self.processes = []
        self.clusters = []
        self.undo = []
        self.alarms_expected = ()  # texts of alarms that the test causes
        self.flags = []  # for each `baton` command

    # --- processes ---

    def spawn(self, name, command, log, env=None, limits=None, stdout=None):
        with open(log, 'ab') as file:
            # Python ignores SIGXFSZ, and `limits` may need that to stay so.
            popen = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=stdout or file,
                stderr=file, env=clean_environment(env), preexec_fn=limits,
                restore_signals=limits is None)
        process = Process(name, log, popen)
        self.processes.append(process)
        return process

    def cluster(self, size=3, start=True, **settings):
        cluster = Cluster(self, size, 'c%d' % len(self.clusters), **settings)
        self.clusters.append(cluster)
        return cluster.start() if start else cluster

    def command(self, cluster, arguments, nodes=None, timeout='5s'):
        return [os.path.join(BIN, 'baton'), '--json', '--endpoints',
                cluster.endpoints(nodes), '--timeout', timeout] + self.flags \
            + [str(one) for one in arguments]

    def background(self, cluster, *arguments, nodes=None, env=None, host=None):
        """Starts a `baton` command that keeps running. Returns it as a
        Session, with its JSON lines. `host`: a network namespace."""
        name = 'baton %s' % ' '.join(str(one) for one in arguments)
        log = os.path.join(self.folder, 'p%d.log' % len(self.processes))
        process = self.spawn(name, (host.prefix if host else [])
                             + self.command(cluster, arguments, nodes),
                             log, env, stdout=subprocess.PIPE)
        return Session(self, process)

    def session(self, cluster, group, device, tab, *more, nodes=None,
                host=None):
        session = self.background(
            cluster, 'session', 'open', '--group', group, '--device', device,
            '--tab', tab, *more, nodes=nodes, host=host)
        session.wait(event='opened')
        return session

    def baton(self, cluster, *arguments, code=0, nodes=None, timeout='5s',
              stdin=None):
        """Runs `baton --json` and returns its object, or a list of several.
        For a failure, that includes the error; for wrong usage (1), it's
        the text."""
        made = subprocess.run(
            self.command(cluster, arguments, nodes, timeout), input=stdin,
            stdin=subprocess.DEVNULL if stdin is None else None,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
            env=clean_environment(), timeout=60, check=False)
        assert made.returncode == code, 'baton %s: exit code %d, not %d: %s%s' \
            % (' '.join(str(one) for one in arguments), made.returncode, code,
               made.stdout, made.stderr)
        if code == 1:
            return made.stderr
        lines = [json.loads(line) for line in made.stdout.splitlines()]
        if code != 0:
            lines += [json.loads(line) for line in made.stderr.splitlines()
                      if line.startswith('{')]
        return lines[0] if len(lines) == 1 else lines

    def transfer(self, cluster, number, *flags, nodes=None, timeout='5s'):
        """Makes a node the Raft leader, and returns the answer. The leader
        gives a transfer up after one election timeout, which a single sync of
        a shared disk can exceed. Any other failure ends the test."""
        def accepted():
            made = subprocess.run(
                self.command(cluster, [*flags, 'transfer', number], nodes,
                             timeout),
                capture_output=True, text=True, env=clean_environment(),
                timeout=60, check=False)
            assert made.returncode == 0 or 'was given up' in made.stderr, made
            return made.returncode == 0 and json.loads(made.stdout)
        return until('the transfer to node %d' % number, accepted)

    def plain(self, cluster, *arguments, code=0, nodes=None, timeout='5s'):
        """Runs `baton` without --json. Returns (stdout, stderr)."""
        command = self.command(cluster, arguments, nodes, timeout)
        command.remove('--json')
        made = subprocess.run(
            command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE, text=True, env=clean_environment(),
            timeout=60, check=False)
        equal('exit code of %s: %s' % (' '.join(command), made.stderr),
              made.returncode, code)
        return made.stdout, made.stderr

    def sessions(self, cluster, *arguments, **options):
        """Returns the output of `baton sessions`, always as a list."""
        found = self.baton(cluster, 'sessions', *arguments, **options)
        return found if isinstance(found, list) else [found]

    # --- the end ---

    def broken(self):
        """Returns the first broken assertion or sanitizer report of any
        process, or an empty text."""
        for process in self.processes:
            for line in process.said().splitlines():
                if any(word in line for word in (
                        'assert_failed', 'Sanitizer', 'runtime error')):
                    return '%s: %s' % (process.name, line.strip())
        return ''

    def check(self):
        """Checks what holds for every test: no broken invariant, and no
        unexpected alarm."""
        assert not self.broken(), self.broken()
        for cluster in self.clusters:
            for node in cluster:
                assert node.process is None or node.running() \
                    or node.process.told_to_end, 'node %d ended' % node.id
                alarms = node.status().alarms if node.running() else []
                strange = [text for text in alarms if not any(
                    words in text for words in (*self.alarms_expected, FULL))]
                assert not strange, 'node %d: alarms %r' % (node.id, strange)

    def end(self):
        for process in reversed(self.processes):
            process.end()
        for undo in reversed(self.undo):
            undo()
        shutil.rmtree(self.folder, ignore_errors=True)

    def print_logs(self, lines=40):
        seen = set()
        for process in self.processes:
            if process.log in seen or not os.path.exists(process.log):
                continue
            seen.add(process.log)
            said = process.said().splitlines()
            if said:
                print('--- %s, pid %d: the last of %d lines' % (
                    process.name, process.pid, len(said)))
                print('\n'.join('  ' + line for line in said[-lines:]))


class Relay:
    """A client that speaks the wire protocol. It has one lease, numbers its
    commands, and repeats each under the same number until it's answered."""

    def __init__(self, cluster, ttl_ms=60000, label=''):
        self.cluster = cluster
        self.ttl_ms = ttl_ms
        self.label = label
        self.streams = {}
        self.at = None
        self.sequence = 0
        self.renewals = 0
        self.lease = self.ask(command={'open_lease': {
            'nonce': os.urandom(16), 'ttl_ms': ttl_ms,
            'label': label}}).reply.id

    def stream(self, node):
        if node.id not in self.streams:
            self.streams[node.id] = wire.Stream(node.client, 2.0)
        return self.streams[node.id]

    def drop(self, node):
        stream = self.streams.pop(node.id, None)
        if stream is not None:
            stream.close()

    def close(self):
        """Closes the connections. The lease expires by itself."""
        for node in list(self.cluster):
            self.drop(node)

    def try_once(self, patience, **request):
        """Asks one node. Returns None if that can't answer now, and moves
        on to the next."""
        nodes = list(self.cluster)
        self.at = self.at or nodes[0]
        node = self.at
        following = nodes[node.id % len(nodes)]
        try:
            message = self.stream(node).call(patience, **request)
        except (wire.Closed, wire.Late):
            self.drop(node)
            self.at = following
            return None
        if message.status == 'NOT_LEADER':
            self.at = self.cluster.nodes.get(message.leader, following)
            return None
        if message.status in ('UNAVAILABLE', 'NO_QUORUM', 'UNKNOWN', 'BUSY'):
            self.at = following
            return None
        return message

    def ask(self, patience=PATIENCE, each=2.0, **request):
        """Repeats the request until the leader answers."""
        return until('an answer to %r' % request,
                     lambda: self.try_once(each, **request), patience)

    def command(self, op, fields, sequence=None, patience=PATIENCE):
        """Sends a numbered command and returns the answer."""
        if sequence is None:
            self.sequence += 1
            sequence = self.sequence
        return self.ask(patience, command={
            'lease': self.lease, 'sequence': sequence, op: fields})

    def renew(self):
        self.renewals += 1
        return self.ask(renew={'lease': self.lease, 'number': self.renewals})

    def open(self, path, tab, secret=None, **more):
        """Opens a session at `path` (NS/GROUP/DEVICE) and returns the
        Reply."""
        message = self.command('open_session', dict(
            path=path_of(path), tab=tab, secret=secret or os.urandom(16),
            **more))
        assert message.status == 'OK', message
        return message.reply

    def leader(self, path):
        """Returns the linearizable LeaderResult, or None if the scope has
        no leader."""
        message = self.ask(get_leader={'scope': path_of(path)})
        return message.leader_result if message.status == 'OK' else None


def path_of(text):
    names = ('namespace', 'group', 'device')
    return dict(zip(names, text.split('/')))


def no_larger_files(bytes_max):
    """For Node.start(limits=...): writes beyond this size fail, as on a
    full disk."""
    def limit():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (bytes_max, bytes_max))
    return limit


def one(test):
    """Runs a test. Returns True if it passed."""
    lab = Lab()
    started = time.monotonic()
    name = test.__name__
    try:
        test(lab)
        lab.check()
        print('ok %s' % name, flush=True)
        return True
    except Skip as reason:
        print('skip %s: %s' % (name, reason), flush=True)
        return True
    except Exception as error:  # any failure: the next test runs
        traceback.print_exc(file=sys.stdout)
        lab.print_logs()
        why = ' '.join((lab.broken() or str(error)).split()) \
            or type(error).__name__
        print('not ok %s: %s' % (name, why[:400]), flush=True)
        return False
    finally:
        lab.end()
        print('    %s took %.1f s' % (name, time.monotonic() - started),
              flush=True)


def run(tests):
    """Runs all tests, or those named on the command line."""
    sys.stdout.reconfigure(line_buffering=True)
    names = sys.argv[1:]
    chosen = [test for test in tests if not names or test.__name__ in names]
    results = [one(test) for test in chosen]
    sys.exit(0 if all(results) else 1)
