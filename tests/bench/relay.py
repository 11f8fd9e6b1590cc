"""Measures a relay's costs and its behaviour at restarts, and compares it with
a plain `ws` server and Socket.IO on the same machine.

    tests/bench/run.sh relay           all figures
    tests/bench/run.sh relay restart   one of restart and messages
    tests/bench/run.sh relay --table   writes the last figures to
                                       tests/bench/README.md

The figures go to build/bench/relay.json. The load generators are written in C
(load_relay.c, load_group.c), so that they cost less than the servers.
peers/edges.py uses the same servers and clients with TLS."""
import json
import os
import shutil
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'cluster'))
import wire  # noqa: E402
from gateway import Gateway  # noqa: E402
from lab import Lab, clean_environment, until  # noqa: E402

PROGRAMS = os.path.join(wire.ROOT, 'build/release/tests/bench')
RIVALS = os.path.join(wire.ROOT, 'tests/bench/rivals.mjs')
RIVAL_BUN = os.path.join(wire.ROOT, 'tests/bench/rival_bun.mjs')
BUN = (shutil.which('bun', path=os.path.join(wire.ROOT, 'build/bun/bin'))
       or shutil.which('bun'))
RESULTS = os.path.join(wire.ROOT, 'build/bench/relay.json')
PAGE = os.path.join(wire.ROOT, 'tests/bench/README.md')
BEGIN = '<!-- tests/bench/run.sh relay --table makes this table -->\n'
END = '<!-- end -->'
DEFAULTS = {'election_ms': 1000, 'heartbeat_ms': 100, 'map_mb': 1024,
            'reserve_mb': 16}
# One client sends as fast as possible.
NO_LIMITS = {'messages_per_second': 1000000,
             'user_messages_per_second': 1000000,
             'room_messages_per_second': 1000000,
             'address_messages_per_second': 0}
RESTART_CLIENTS = 10000
ROUND_S = 60
TALK_CLIENTS = 1000
TALK_GROUP = 10
TALK_S = 5
BUSY_GROUPS = 50
WINDOW_MS = 5000


def cpu_seconds(pids):
    """Reads each process's clock, as clock_getcpuclockid() names it on Linux.
    The ticks in /proc are too coarse for an idle server."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def counted(n):
    return format(round(n), ',')


def readline(process):
    line = process.stdout.readline()
    assert line, '%s ended' % process.args[0]
    return json.loads(line)


# --- all relays restart ------------------------------------------------------

def terms(cluster):
    return {node.id: node.status().self.term for node in cluster}


def restart_all(relays, number):
    """Restarts each relay as soon as it has ended, as a supervisor does."""
    for relay in relays:
        relay.process.signal(number)
    waiting = list(relays)

    def one_ended():
        return next((relay for relay in waiting
                     if not relay.process.running()), None)
    while waiting:
        relay = until('a relay ends', one_ended)
        waiting.remove(relay)
        relay.start()


def restart(lab):
    cluster = lab.cluster(**DEFAULTS)
    # A slow load generator must not be demoted, because that would change the
    # leader.
    lab.baton(cluster, 'policy', 'set', 'load', '-',
              stdin='{"demote_after_ms":0}')
    relays = [Gateway(lab, cluster, name, drain_ms=WINDOW_MS).start()
              for name in ('one', 'two')]
    load = subprocess.Popen(
        [os.path.join(PROGRAMS, 'load'), 'relay',
         ','.join(relay.address for relay in relays), str(RESTART_CLIENTS),
         relays[0].settings['secret-file'], '3', str(3 * ROUND_S)],
        stdout=subprocess.PIPE, env=clean_environment())
    lab.undo.append(load.kill)
    before = terms(cluster)
    readline(load)
    for what, number, bound in (
            ('SIGTERM, a window of %d s' % (WINDOW_MS / 1000), signal.SIGTERM,
             '%d s' % (WINDOW_MS / 1000 + 2)),
            ('SIGKILL', signal.SIGKILL, '')):
        restart_all(relays, number)
        found = readline(load)
        found['relays_cpu_s'] = cpu_seconds(
            relay.process.pid for relay in relays)
        found['elections'] = sum(after - before[node] for node, after
                                 in terms(cluster).items())
        told, lost = found['told_to_lead_ms'], found['lost_to_lead_ms']
        for never in ('leaderless', 'overlaps', 'elections', 'new_epochs'):
            assert found[never] == 0, (never, found)
        yield {
            'cells': [what, '%.1f s' % (told['p50'] / 1e3),
                      '%.1f s' % (told['p99'] / 1e3), bound,
                      '%.1f s' % (lost['p99'] / 1e3),
                      '%.1f s' % found['relays_cpu_s'],
                      '%s of %s' % (counted(found['resumed']),
                                    counted(found['clients']))],
            'found': found}


# --- servers and their clients -----------------------------------------------

class Relays:
    """One or two baton-relay processes. `certificate`: a file with it and its
    key, for TLS. `settings` go to Gateway; None leaves one out."""

    def __init__(self, lab, number=1, certificate=None, cluster=None,
                 **settings):
        cluster = cluster or lab.cluster(**DEFAULTS)
        settings = {name: value for name, value
                    in {**NO_LIMITS, **settings}.items() if value is not None}
        if certificate:
            settings.update(tls_cert=certificate, tls_key=certificate)
        self.relays = [Gateway(lab, cluster, 'r%d' % at, **settings).start()
                       for at in range(number)]
        for relay in self.relays:
            until('it has its lease',
                  lambda relay=relay: relay.said('lease_opened'))
        self.pids = [relay.process.pid for relay in self.relays]
        self.address = ','.join(relay.address for relay in self.relays)
        self.scheme = 'wss://' if certificate else ''
        self.more = [self.relays[0].settings['secret-file']]

    def tidy(self):
        """Without garbage collection, there is nothing to do."""


class Rival:
    """A server of rivals.mjs, or with the kind `bun` that of rival_bun.mjs."""

    def __init__(self, lab, kind, certificate=None, redis=''):
        command = ([BUN, RIVAL_BUN] if kind == 'bun'
                   else ['node', '--expose-gc', RIVALS, kind])
        self.process = subprocess.Popen(
            command + ([certificate] if certificate else []),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=clean_environment({'REDIS_URL': redis, 'DO_NOT_TRACK': '1'}))
        lab.undo.append(self.process.kill)
        self.pids = [self.process.pid]
        self.address = '127.0.0.1:%d' % readline(self.process)
        self.scheme = 'wss://' if certificate else ''
        self.more = []

    def tidy(self):
        """Collects the garbage, so that it doesn't count."""
        self.process.stdin.write(b'gc\n')
        self.process.stdin.flush()
        readline(self.process)


class Groups:
    """A `load group` process with all its clients connected."""

    def __init__(self, lab, kind, server, clients, group):
        self.process = subprocess.Popen(
            [os.path.join(PROGRAMS, 'load'), 'group', kind,
             server.scheme + server.address, str(clients), str(group)]
            + server.more, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=clean_environment())
        lab.undo.append(self.process.kill)
        readline(self.process)

    def end(self):
        self.process.stdin.close()
        assert self.process.wait(ROUND_S) == 0

    def talk(self, groups, seconds=TALK_S):
        self.process.stdin.write(b'%d %d\n' % (groups, seconds))
        self.process.stdin.flush()
        return readline(self.process)


# --- an idle connection ------------------------------------------------------

def memory_of(pid):
    """Returns the resident memory in bytes."""
    with open('/proc/%d/smaps_rollup' % pid, encoding='ascii') as file:
        return 1024 * int(file.read().split('\nRss:')[1].split()[0])


def idle_memory(lab, kind, server, clients):
    """Returns the bytes for each client."""
    server.tidy()
    before = memory_of(server.pids[0])
    load = Groups(lab, kind, server, clients, TALK_GROUP)
    server.tidy()
    after = memory_of(server.pids[0])
    load.end()
    return (after - before) / clients


# --- messages ----------------------------------------------------------------

def messages(lab):
    devices = '%d devices of a user' % TALK_GROUP
    for what, kind, group, make in (
            ('two tabs of a device, one relay', 'baton', 1, Relays),
            (devices + ', one relay', 'baton', TALK_GROUP, Relays),
            (devices + ', two relays', 'baton', TALK_GROUP,
             lambda lab: Relays(lab, 2)),
            ('%d clients, Node.js with `ws`' % TALK_GROUP, 'ws', TALK_GROUP,
             lambda lab: Rival(lab, 'ws')),
            ('%d clients, Socket.IO' % TALK_GROUP, 'socket.io', TALK_GROUP,
             lambda lab: Rival(lab, 'socket.io'))):
        server = make(lab)
        load = Groups(lab, kind, server, TALK_CLIENTS, group)
        one = load.talk(1)
        before = cpu_seconds(server.pids)
        many = load.talk(BUSY_GROUPS)
        many['cpu_us'] = (1e6 * (cpu_seconds(server.pids) - before)
                          / many['deliveries'])
        load.end()
        assert one['lost'] == many['lost'] == 0, (one, many)
        yield {
            'cells': [what, '%.2f ms' % (one['p50_us'] / 1e3),
                      '%.2f ms' % (one['p99_us'] / 1e3),
                      counted(many['per_second']),
                      '%.1f ms' % (many['p99_us'] / 1e3),
                      '%.0f us' % many['cpu_us']],
            'found': {'kind': kind, 'one': one, 'many': many}}


# --- the table ---------------------------------------------------------------

FIGURES = {'restart': restart, 'messages': messages}
COLUMNS = {
    'restart': ['both relays restart by', 'p50', 'p99', 'target',
                'without a connection, p99', 'CPU of the relays',
                'sessions that continued'],
    'messages': ['receivers', 'p50', 'p99',
                 'deliveries a second, %d groups at once' % BUSY_GROUPS,
                 'their p99', 'CPU for one']}


def line(cells):
    return '| %s |' % ' | '.join(cells)


def machine():
    """Describes the machine. The load average shows whether it was idle."""
    with open('/proc/cpuinfo', encoding='utf-8') as file:
        model = next((line.split(':')[1].strip() for line in file
                      if line.startswith('model name')), 'unknown')
    memory_gb = (os.sysconf('SC_PAGE_SIZE') * os.sysconf('SC_PHYS_PAGES')
                 / 1e9)
    node = subprocess.run(['node', '--version'], check=True,
                          stdout=subprocess.PIPE, text=True).stdout.strip()
    return {'cpu': model, 'cores': os.cpu_count(),
            'memory_gb': round(memory_gb), 'linux': os.uname().release.split('-')[0],
            'node': node, 'load_before': os.getloadavg()[0]}


def saved():
    if not os.path.exists(RESULTS):
        return {}
    with open(RESULTS, encoding='utf-8') as file:
        return json.load(file)


def measure(names):
    for name in names or FIGURES:
        about = machine()
        rows = []
        print(line(COLUMNS[name]), flush=True)
        lab = Lab()
        try:
            for row in FIGURES[name](lab):
                rows.append(row)
                print(line(row['cells']), flush=True)
        except BaseException:
            lab.print_logs(15)
            raise
        finally:
            lab.end()
        results = saved()
        results[name] = {'machine': about, 'rows': rows}
        os.makedirs(os.path.dirname(RESULTS), exist_ok=True)
        with open(RESULTS, 'w', encoding='utf-8') as file:
            json.dump(results, file, indent=2)


def write_table():
    results = saved()
    assert results, 'no figures yet: ./dev bench relay'
    lines = []
    for name in (name for name in FIGURES if name in results):
        lines += [line(COLUMNS[name]), line(['---'] * len(COLUMNS[name]))]
        lines += [line(row['cells']) for row in results[name]['rows']] + ['']
    about = next(iter(results.values()))['machine']
    loads = ', '.join('%.1f' % results[name]['machine']['load_before']
                      for name in FIGURES if name in results)
    lines += ['%s, %d cores, %d GB; Linux %s, Node.js %s; load average '
              'before each part: %s.' % (
                  about['cpu'], about['cores'], about['memory_gb'],
                  about['linux'], about['node'], loads)]
    with open(PAGE, encoding='utf-8') as file:
        before, rest = file.read().split(BEGIN)
    with open(PAGE, 'w', encoding='utf-8') as file:
        file.write('%s%s\n%s\n\n%s' % (before, BEGIN, '\n'.join(lines),
                                       rest[rest.index(END):]))


def main(names):
    unknown = [name for name in names if name not in FIGURES]
    if names == ['--table']:
        write_table()
    elif unknown:
        sys.exit('unknown figure %s: choose from %s'
                 % (unknown[0], ', '.join(FIGURES)))
    else:
        measure(names)


if __name__ == '__main__':
    main(sys.argv[1:])
