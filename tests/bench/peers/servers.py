"""Compares an app's servers that use sdk/go and a relay with servers that use
etcd's Go client: how soon a successor leads, how changes reach watchers, and
how often a lock can be taken.

    ./dev bench servers                    three rounds, under four minutes
    ./dev bench servers --only succession  or watching, or locking
    ./dev bench servers --hosts 100        each worker has its own client

Both clusters run all the time, and their loads take turns. Without etcd, only
Baton is measured. tests/bench/README.md has the method."""
import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
from typing import Iterator, NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE)
from contestants import (PROGRAMS, SCOPES, Figures, Sizes,  # noqa: E402
                         result_of)
from edges import Relays  # noqa: E402
from gateway import backend_token  # noqa: E402
from lab import Lab  # noqa: E402
from secured import NAMESPACE  # noqa: E402
from stores import Etcd  # noqa: E402

LOAD = os.path.join(PROGRAMS, 'baton_load')
RESULTS = os.path.join(os.path.dirname(PROGRAMS), 'bench/servers.json')
GOAL = 0.5  # Baton's p99 of a succession, as a multiple of etcd's
LOCK_GOAL = 2  # Baton's locks a second, likewise


class Run(NamedTuple):
    """A row of a table. `share`: of the turns that --turns asks for."""
    work: str
    side: str
    how: str
    arguments: tuple[str, ...]
    share: float = 1


STEADY = ('-every', '10ms', 'stream')
LEAD = Run('succession', 'Baton', 'the work of `Lead` returns', ('succeed',))
RESIGN = Run('succession', 'etcd', '`Resign`', ('-way', 'resign', 'succeed'))
CLOSE = Run('succession', 'etcd', '`Close` of its own session',
            ('-way', 'close', 'succeed'))
LOCKS = tuple(
    Run('locking', side, how, ('-hosts', str(contenders), 'lock'), 100)
    for how, contenders in (('alone', 1), ('16 contenders', 16))
    for side in ('Baton', 'etcd'))
RUNS = (
    LEAD, RESIGN, CLOSE,
    Run('succession', 'etcd', "one `Close` of a client's shared session",
        ('-way', 'close-all', 'succeed')),
    Run('watching', 'Baton', '100 a second', STEADY, 0.1),
    Run('watching', 'etcd', '100 a second', STEADY, 0.1),
    Run('watching', 'Baton', 'all at once', ('stream',), 0.2),
    Run('watching', 'etcd', 'all at once', ('stream',), 0.2),
    *LOCKS)

Rounds = dict[Run, list[Figures]]


def pid_flags(lab: Lab, front: int) -> list[str]:
    behind = [str(process.pid) for process in lab.processes
              if process.running() and process.pid != front]
    return ['-front', str(front), '-behind', ','.join(behind)]


class BatonSide:
    """A secured cluster, and a relay with TLS."""

    def __init__(self, lab: Lab) -> None:
        subprocess.run(['go', 'build', '-o', LOAD, 'baton_load.go',
                        'servers.go', 'load.go'], cwd=HERE, check=True)
        self.lab = lab
        self.rig = Relays(lab, Sizes.of(1), ())
        # All of the app's servers have one address here.
        self.relay = self.rig.serve(True, backend_requests_per_second=0)

    def load(self, arguments: list[str]) -> Figures:
        return result_of([
            'env', 'SSL_CERT_FILE=' + self.rig.certificates.ca,
            'BATON_BACKEND_TOKEN=' + backend_token(ns=NAMESPACE), LOAD,
            '-endpoints', 'https://' + self.relay.address,
            *pid_flags(self.lab, self.relay.pids[0]), *arguments])


class EtcdSide:
    """Clients connect to the leader, which saves them a hop."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.rig = Etcd(lab, Sizes.of(1), ('succession',))

    def load(self, arguments: list[str]) -> Figures:
        at = self.rig.leads()
        return result_of(self.rig.command(
            '-clients', 1, *pid_flags(self.lab, self.rig.servers[at].pid),
            *arguments, at=at))


Side = BatonSide | EtcdSide


@contextlib.contextmanager
def new_lab() -> Iterator[Lab]:
    lab = Lab()
    try:
        yield lab
    except BaseException:
        lab.print_logs(15)
        raise
    finally:
        lab.end()


def measure(sides: dict[str, Side], options: argparse.Namespace) -> Rounds:
    found: Rounds = {run: [] for run in RUNS if run.side in sides
                     and options.only in (None, run.work)}
    for number in range(options.rounds):
        for run, rounds in found.items():
            rounds.append(sides[run.side].load([
                '-scopes', str(options.scopes), '-hosts', str(options.hosts),
                '-audience', str(options.watchers),
                '-rounds', str(max(round(options.turns * run.share), 1)),
                *run.arguments]))
            print('round %d, %s, %s, %s: p99 %.1f ms' % (
                number + 1, run.work, run.side, run.how,
                rounds[-1]['p99_us'] / 1000), flush=True)
    return found


def ratios(found: Rounds, *others: Run) -> list[float]:
    """Returns Baton's p99 of each round, divided by the best of the others."""
    return [ours['p99_us'] / min(found[run][at]['p99_us'] for run in others)
            for at, ours in enumerate(found[LEAD])]


def lock_ratios(found: Rounds, etcd: Run) -> list[float]:
    """Returns Baton's rate of each round, divided by etcd's."""
    return [ours['per_second'] / theirs['per_second'] for ours, theirs
            in zip(found[etcd._replace(side='Baton')], found[etcd])]


def spread(values: list[float]) -> str:
    return '%.3g (%.3g to %.3g)' % (statistics.median(values), min(values),
                                    max(values))


def cells(found: Rounds, run: Run) -> list[str]:
    def median(key: str) -> float:
        return statistics.median(one[key] for one in found[run])
    if run.work != 'succession':
        last = format(round(median('per_second')), ',')
    else:
        last = '' if run == LEAD else spread(ratios(found, run))
    return [run.side, run.how, format(round(median('total')), ','),
            *('%.1f ms' % (median(key) / 1000) for key in ('p50_us', 'p99_us')),
            *('%.1f µs' % median(key) for key in ('front_cpu_us', 'cpu_us')),
            last]


def table(found: Rounds, work: str, how: str, last: str) -> str:
    head = [work, how, 'samples', 'p50', 'p99',
            "CPU for one: relay, or etcd's leader", 'all servers', last]
    rows = [cells(found, run) for run in found if run.work == work]
    return ''.join('| %s |\n' % ' | '.join(row)
                   for row in [head, ['---'] * len(head), *rows])


def summary(found: Rounds) -> str:
    parts = []
    if LEAD in found:
        parts.append(table(found, 'succession', 'a holder gives up by',
                           "Baton's p99 by this one"))
    if RESIGN in found:
        each = ratios(found, RESIGN, CLOSE)
        parts.append(
            "Baton's p99 by that of etcd's faster way with a call for each "
            'holder: %s. The goal of at most %g is %s.\n' % (
                spread(each), GOAL,
                'met' if statistics.median(each) <= GOAL else 'missed'))
    if any(run.work == 'watching' for run in found):
        parts += [table(found, 'watching', 'leaders change',
                        'deliveries a second'),
                  'Each watcher got each change once, and in order.\n']
    if LOCKS[0] in found:
        parts.append(table(found, 'locking', 'one lock', 'locks a second'))
    for run in LOCKS:
        if run.side == 'etcd' and run in found:
            each = lock_ratios(found, run)
            parts.append(
                "Baton's rate by that of etcd's `Mutex`, %s: %s. The goal of "
                'at least %g is %s.\n' % (
                    run.how, spread(each), LOCK_GOAL, 'met'
                    if statistics.median(each) >= LOCK_GOAL else 'missed'))
    return '\n'.join(parts)


def options_of(arguments: list[str]) -> argparse.Namespace:
    def positive(text: str) -> int:
        if int(text) < 1:
            raise argparse.ArgumentTypeError('expected at least 1')
        return int(text)
    parser = argparse.ArgumentParser(prog='./dev bench servers')
    parser.add_argument('--only', choices=['succession', 'watching', 'locking'])
    parser.add_argument('--alone', action='store_true', help='without etcd')
    for name, default, meaning in (
            ('rounds', 3, 'runs of each row'),
            ('turns', 12, 'times that a run of successions replaces all '
             'holders; watching takes fewer, and locking 100 locks for each'),
            ('scopes', SCOPES, 'elections'),
            ('hosts', 1, 'clients that the holders are spread over'),
            ('watchers', 100, 'each has its own connection')):
        parser.add_argument('--' + name, type=positive, default=default,
                            metavar='N', help=meaning + ' (%(default)s)')
    parser.add_argument('--out', metavar='FILE', default=RESULTS,
                        help="each round's figures as JSON, "
                        'build/bench/servers.json')
    return parser.parse_args(arguments)


def main(options: argparse.Namespace) -> None:
    with new_lab() as ours, new_lab() as theirs:
        sides: dict[str, Side] = {'Baton': BatonSide(ours)}
        if missing := Etcd.lacks():
            print('etcd is left out: there is no ' + missing)
        elif not options.alone:
            sides['etcd'] = EtcdSide(theirs)
        found = measure(sides, options)
    versions = {'etcd': Etcd.version()} if 'etcd' in sides else {}
    os.makedirs(os.path.dirname(os.path.abspath(options.out)), exist_ok=True)
    with open(options.out, 'w', encoding='utf-8') as file:
        json.dump([{'work': run.work, 'side': run.side, 'how': run.how,
                    'version': versions.get(run.side, ''), 'rounds': rounds}
                   for run, rounds in found.items()], file, indent=2)
    print('\n' + summary(found), end='')
    for name, version in versions.items():
        print('\nThese figures are of %s %s.' % (name, version))


if __name__ == '__main__':
    main(options_of(sys.argv[1:]))
