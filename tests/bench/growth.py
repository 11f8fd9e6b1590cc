"""Measures how Baton behaves as it grows, on real nodes with default settings.

    tests/bench/run.sh growth            all of it
    tests/bench/run.sh growth --docs     and writes tables and picture
    tests/bench/run.sh growth waits tabs some parts
    tests/bench/run.sh growth --table    writes the last figures to README.md

The part `waits` measures a client's longest wait during the load of others, and
`browsers` the same at a relay. The other parts are the picture's panels: the
cost of an operation over one size. Figures and picture go to build/bench/."""
import argparse
import contextlib
import dataclasses
import json
import os
import resource
import signal
import statistics
import subprocess
import sys
from typing import Any, Callable, Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'cluster'))
import growth_plot  # noqa: E402
import wire  # noqa: E402
from gateway import Gateway  # noqa: E402
from lab import Lab, Node, clean_environment, until  # noqa: E402
from relay import (DEFAULTS, END, NO_LIMITS, PAGE, PROGRAMS,  # noqa: E402
                   line, machine)

PICTURE = os.path.join(wire.ROOT, 'tests/bench/growth.svg')
BEGIN = '<!-- ./dev bench growth --docs makes this table: %s -->\n'
COLUMNS = ['meanwhile', 'lasts', 'read: p99', 'longest', 'write: p99',
           'longest', 'longest work of the loop', 'longest in any round',
           'longest sync of that round']
MILLION = 1000000
# A round of writes spans several checkpoints. All rounds together change enough
# rows for a merge of the layers.
REPLACES = 8192
READS = 100000
ROUNDS = 3
# The disk is calm after so long without a slower sync.
CALM_MS = 5000
CALM_SYNC_US = 25000
CALM_TRIES = 12
# About as long as all loads together: it shows the machine's own stalls.
CONTROL_MS = 180000
STATE_BYTES_A_ROUND = 32 << 20

Figures = dict[str, Any]


class Load:
    """A fresh cluster, and the program that loads it (load_growth.c)."""

    def __init__(self, lab: Lab, nodes: int) -> None:
        self.lab = lab
        self.rows: list[Figures] = []
        self.cluster = lab.cluster(nodes, **DEFAULTS)
        self.leader = self.cluster.leader()
        self.term = self.leader.status().self.term
        pids = [str(node.process.pid)
                for node in [self.leader] + self.cluster.followers()]
        self.program = subprocess.Popen(
            [os.path.join(PROGRAMS, 'load'), 'growth',
             os.path.join(lab.folder, 'synced'),
             self.leader.client.split(':')[1]] + pids,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            env=clean_environment())
        lab.undo += [self.program.wait, self.program.kill]

    def order(self, *words: object) -> Figures:
        print(*words, file=self.program.stdin, flush=True)
        answer = self.program.stdout.readline()
        assert answer, 'load growth failed at %r' % (words,)
        assert self.leader.status().self.term == self.term, \
            'the Raft leader was deposed at %r' % (words,)
        return json.loads(answer)

    def situation(self, short: str, what: str, *order: object) -> None:
        """Adds a row with the probes' waits during the order."""
        row = dict(self.order('probe', *order), short=short, what=what)
        self.rows.append(row)
        print(line(cells(row)), flush=True)

    def start_relay(self, **settings: object) -> None:
        """From now on, the probes are its devices. They ask more often than
        the default limits allow."""
        relay = Gateway(self.lab, self.cluster, **NO_LIMITS, **settings).start()
        until('the relay is ready', lambda: relay.get('/readyz')[0] == 200)
        self.order('relay', relay.address.split(':')[1], relay.process.pid,
                   relay.settings['secret-file'])

    def wait_for_calm(self, ms: int) -> None:
        """The files and the memory of an earlier cluster keep the disk busy."""
        for _ in range(CALM_TRIES):
            syncs = self.order('probe', 'idle', 0, ms)['disk']
            if syncs['longest_us'] < CALM_SYNC_US:
                return
        print('the disk stalls without load, too', flush=True)

    def leave_behind(self, sessions: int) -> Node:
        """Returns a follower that has missed so many opens."""
        follower = self.cluster.followers()[0]
        follower.signal(signal.SIGSTOP)
        self.order('open', 1, sessions, 1, 1, 10)
        self.order('end', 1, 0)
        follower.signal(signal.SIGCONT)
        return follower


@contextlib.contextmanager
def loaded(nodes: int = 3) -> Iterator[Load]:
    lab = Lab()
    try:
        yield Load(lab, nodes)
    except Exception:
        lab.print_logs(15)
        raise
    finally:
        lab.end()


# --- waits ---

def longest_us(row: Figures) -> int:
    return max(row['read']['longest_us'], row['write']['longest_us'])


def medians(rounds: list[Figures]) -> Figures:
    """Sums up a situation's rounds. `worst` has the figures of the round with
    the longest wait."""
    row = dict(rounds[0], worst=max(rounds, key=longest_us), rounds=len(rounds),
               took_us=statistics.median_high(r['took_us'] for r in rounds))
    for probe in ('read', 'write', 'disk'):
        row[probe] = {key: statistics.median_high(r[probe][key] for r in rounds)
                      for key in row[probe]}
    return row


def cells(row: Figures) -> list[str]:
    read, write, worst = row['read'], row['write'], row.get('worst', row)
    times_us = [read['p99_us'], read['longest_us'], write['p99_us'],
                write['longest_us'], max(read['loop_us'], write['loop_us']),
                longest_us(worst), worst['disk']['longest_us']]
    return [row['what'], '%.2f s' % (row['took_us'] / 1e6)] + [
        '%.1f ms' % (us / 1e3) for us in times_us]


def round_of_waits(shrink: int) -> list[Figures]:
    """Each session has a group and a device of its own: that makes the most
    rows and events."""
    sessions, policies, clients, more, leaders, devices = (
        max(n // shrink, 1)
        for n in (MILLION, 10000, 4000, 200000, 1000, 60000))
    revisions, watched, states, questions, replaced, leases = (
        max(n // shrink, 1) for n in (200000, 5000, 4000, 1000, 300000, 500000))
    flooders, missed = (max(n // shrink, 1) for n in (50, 30000))
    with loaded() as load:
        situation = load.situation
        load.wait_for_calm(CALM_MS // shrink)
        situation('idle for 3 min', 'nothing, in an empty cluster', 'idle', 0,
                  CONTROL_MS // shrink)
        situation('sessions open', f'{sessions:,} sessions open, 1,000 in '
                  'flight', 'open', 0, sessions, 1, 1, 10)
        situation('no load', 'nothing', 'idle', 0, max(3000 // shrink, 100))
        # The watches end with this event of the first group.
        load.order('replace', 0, 1, 0)
        situation('history', f'20 clients search {revisions:,} revisions, by '
                  'pages or a watch', 'search', 0, 20, revisions)
        situation('lists', '10 clients list all sessions', 'list', 0, 10)
        situation('watches begin', '4 watches get the state of all sessions',
                  'sync', 0, 4)
        situation('policies are set', f'{policies:,} empty namespaces get a '
                  'policy', 'policies', 0, policies)
        situation('clients start', f'{clients:,} clients connect and start '
                  'their lease watch', 'clients', 0, clients)
        situation('clients resume', f'the same, from {missed:,} revisions back',
                  'clients', 0, clients, missed)
        situation('100 watches', f'{watched:,} more open and expire, and '
                  '100 watches get each event', 'show', 1, watched, 1, 1, 10)
        situation('8,000 in flight', f'{more:,} more open, 8,000 in flight',
                  'rush', 1, more, 1, 1, 10)
        load.order('end', 1, 0)
        situation('a flood', f'{flooders} clients have 8,000 opens in flight '
                  'each', 'flood', 0, flooders)
        situation('a snapshot', f'{more:,} more open while the leader sends a '
                  'snapshot', 'save', 1, more, 1, 1, 10)
        load.order('end', 1, 0)
        follower = load.leave_behind(more // 4 + 1)
        situation('a node catches up', f'{2 * more:,} more open while a '
                  'follower gets a snapshot', 'open', 1, 2 * more, 1, 1, 10)
        # On a slow machine, the follower still loads its rows.
        until('the follower has the snapshot', lambda: shrink > 1
              or 'snapshot_installed' in follower.said(), 60)
        load.order('end', 1, 0)
        load.order('open', 1, 1000, 1, 5, 10)
        situation('large states', f'{states:,} leaders close with a state of '
                  '64 KB', 'replace', 1, states, 65536)
        load.order('end', 1, 0)
        load.order('open', 1, 1, devices, 1, 1)
        situation('explanations', f'a group of {devices:,} devices is explained'
                  f' {questions:,} times at once', 'explain', 1, questions)
        situation('one long list', '10 clients list its sessions', 'list', 1, 10)
        situation('leaders close', f'{leaders:,} leaders of a group of '
                  f'{devices:,} devices close at once', 'close', 1, leaders)
        load.order('end', 1, 0)
        load.order('open', 1, 1, 1, 1, leases)
        situation('identities', 'identities are listed again and again, '
                  f'beside {leases:,} leases', 'identities', 1,
                  max(20 // shrink, 1))
        load.order('end', 1, 0)
        situation('scattered writes', f'{replaced:,} leaders of scattered '
                  'groups are replaced', 'replace', 0, replaced, 0)
        load.order('idle', 0, 0)
        situation('all leases end', f'the leases of {sessions:,} sessions end',
                  'end', 0, 1)
    return load.rows


def round_of_browsers(shrink: int) -> list[Figures]:
    """One user's bursts are as large as a relay's default limits allow."""
    sessions, users, devices = (max(n // shrink, 2) for n in (MILLION, 4000, 60))
    with loaded() as load:
        situation = load.situation
        load.order('open', 0, sessions, 1, 1, 10)
        load.wait_for_calm(CALM_MS // shrink)
        load.start_relay(**{} if shrink == 1 else {'profile': 'fast'})
        situation('no load', 'nothing', 'idle', 0, max(10000 // shrink, 100))
        situation('slots', f'{devices} devices of a user contend for 256 slots '
                  'each, and are cut off', 'cut', 1, 1, devices, 1, 256)
        situation('tabs', f'{devices} devices of a user open 64 tabs each, '
                  'and freeze', 'freeze', 1, 1, devices, 64, 0)
        situation('messages', f'{devices} devices of a user send 160 messages '
                  'each to all', 'talk', 1, 1, devices, 1, 160)
        situation('users', f'{users:,} users connect at once, and are cut off',
                  'cut', 1, users, 1, 1, 0)
        situation('a namespace', 'the same in the namespace of the '
                  f'{sessions:,} sessions', 'cut', 0, users, 1, 1, 0)
        situation('all leases end', 'their leases end', 'end', 0, 1)
    return load.rows


TABLES = {'waits': round_of_waits, 'browsers': round_of_browsers}


def waits(name: str, shrink: int, rounds_n: int) -> list[Figures]:
    print(line(COLUMNS), flush=True)
    rounds = [TABLES[name](shrink) for _ in range(rounds_n)]
    rows = [medians(list(same)) for same in zip(*rounds)]
    print('medians of %d rounds:' % rounds_n, line(COLUMNS),
          *(line(cells(row)) for row in rows), sep='\n', flush=True)
    return rows


# --- costs ---

@dataclasses.dataclass(frozen=True)
class Point:
    """A cluster and its crowd (crowd.h)."""
    groups: int = 1000
    devices: int = 2
    tabs: int = 5
    leases: int = 10
    nodes: int = 3
    state_bytes: int = 0


@dataclasses.dataclass(frozen=True)
class Panel:
    sizes: list[int]
    point: Callable[[int], Point]


# Crowds have at least 1,000 sessions, so that as many commands are in flight.
PANELS = {
    'sessions': Panel([1000, 10000, 100000, MILLION],
                      lambda n: Point(groups=n // 10)),
    'groups': Panel([1000, 10000, 100000, MILLION],
                    lambda n: Point(groups=n, devices=1, tabs=1)),
    'tabs': Panel([2, 10, 100, 1000, 10000, 60000],
                  lambda n: Point(max(10000 // n, 1), devices=1, tabs=n)),
    'devices': Panel([2, 10, 100, 1000, 10000, 60000],
                     lambda n: Point(max(10000 // n, 1), devices=n, tabs=1)),
    'relays': Panel([1, 10, 100, 1000, 10000], lambda n: Point(leases=n)),
    'nodes': Panel([1, 3, 5, 7], lambda n: Point(nodes=n)),
    'values': Panel([0, 1024, 4096, 16384, 65536],
                    lambda n: Point(devices=1, state_bytes=n)),
}


def cost(load: Load, point: Point, shrink: int) -> Figures:
    """Returns processor time in microseconds: a write's mean for one node, and
    a read's median for all together."""
    sessions = point.groups * point.devices * point.tabs
    replaces = max(min(max(REPLACES // shrink, sessions // 8),
                       STATE_BYTES_A_ROUND // (point.state_bytes + 1)), 1)
    reads = max(READS // shrink, 1000)
    load.order('open', 0, point.groups, point.devices, point.tabs, point.leases)
    write_us = statistics.mean(
        load.order('replace', 0, replaces, point.state_bytes)['used_us']
        for _ in range(ROUNDS))
    read_us = statistics.median(load.order('read', 0, reads)['used_us']
                                for _ in range(ROUNDS))
    return {'write_us': write_us / replaces / point.nodes,
            'read_us': read_us / reads}


def costs(name: str, shrink: int) -> list[Figures]:
    panel = PANELS[name]
    rows = []
    sizes = panel.sizes if shrink == 1 else panel.sizes[:2]
    with contextlib.ExitStack() as clusters:
        nodes = 0
        for size in sizes:
            point = panel.point(size)
            if point.nodes == nodes:
                load.order('end', 0, 0)
            else:
                clusters.close()
                nodes = point.nodes
                load = clusters.enter_context(loaded(nodes))
            rows.append(dict(cost(load, point, shrink), size=size))
            print('%s %s: a new leader %.1f us, who leads %.2f us' % (
                name, format(size, ','), rows[-1]['write_us'],
                rows[-1]['read_us']), flush=True)
    return rows


# --- results ---

PARTS = list(TABLES) + list(PANELS)


def write(path: str, text: str) -> None:
    os.makedirs(os.path.dirname(os.path.abspath(path)), exist_ok=True)
    with open(path, 'w', encoding='utf-8') as file:
        file.write(text)


def saved(path: str) -> Figures:
    if not os.path.exists(path):
        return {}
    with open(path, encoding='utf-8') as file:
        return json.load(file)


def picture(results: Figures) -> str:
    return growth_plot.draw({name: results[name]['rows'] for name in PARTS})


def write_docs(results: Figures) -> None:
    missing = [name for name in PARTS
               if results.get(name, {}).get('shrink') != 1]
    if missing:
        sys.exit('no figures of full size yet: run ./dev bench growth %s'
                 % ' '.join(missing))
    for name in TABLES:
        write_table(name, results[name])
    write(PICTURE, picture(results))


def write_table(name: str, part: Figures) -> None:
    about = dict(part['machine'], rounds=part['rows'][0]['rounds'])
    lines = [line(COLUMNS), line(['---'] * len(COLUMNS))]
    lines += [line(cells(row)) for row in part['rows']]
    lines += ['', '%(rounds)d rounds; %(cpu)s, %(cores)d cores, %(memory_gb)d '
              'GB; Linux %(linux)s; load average before the run: '
              '%(load_before).1f.' % about]
    with open(PAGE, encoding='utf-8') as file:
        before, rest = file.read().split(BEGIN % name)
    write(PAGE, '%s%s\n%s\n\n%s' % (before, BEGIN % name, '\n'.join(lines),
                                    rest[rest.index(END):]))


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog='./dev bench growth', description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('parts', nargs='*', metavar='PART',
                        help=', '.join(PARTS))
    parser.add_argument('--docs', action='store_true',
                        help='write table and picture to docs/ afterwards')
    parser.add_argument('--table', action='store_true',
                        help='the same with the last figures, without a run')
    parser.add_argument('--shrink', type=int, default=1, metavar='N',
                        help='a trial: 1/N of the load, two sizes in a panel')
    parser.add_argument('--rounds', type=int, default=ROUNDS, metavar='N',
                        help='of the waits, each with a fresh cluster')
    parser.add_argument('--out', metavar='FILE', help='the figures, as JSON',
                        default=os.path.join(wire.ROOT,
                                             'build/bench/growth.json'))
    given = parser.parse_args()
    for name in given.parts:
        if name not in PARTS:
            parser.error('unknown part %s: choose from %s'
                         % (name, ', '.join(PARTS)))
    if min(given.shrink, given.rounds) < 1:
        parser.error('--shrink and --rounds must be at least 1')
    return given


def main() -> None:
    given = arguments()
    # Each client takes a file in the load program, and one in the node.
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    results = saved(given.out)
    for name in [] if given.table else given.parts or PARTS:
        about = machine()
        rows = (waits(name, given.shrink, given.rounds) if name in TABLES
                else costs(name, given.shrink))
        results[name] = {'machine': about, 'shrink': given.shrink, 'rows': rows}
        write(given.out, json.dumps(results, indent=2))
    if all(name in results for name in PARTS):
        path = os.path.splitext(given.out)[0] + '.svg'
        write(path, picture(results))
        print('the picture:', os.path.relpath(path))
    if given.docs or given.table:
        write_docs(results)


if __name__ == '__main__':
    main()
