"""Compares a secured Baton with other services at the same work, with itself
without TLS, and with its last release. All run on this machine, one after the
other, in several rounds.

    ./dev bench peers               three rounds
    ./dev bench peers --percent 20  the same with shorter runs
    ./dev bench peers quick         one round with fewer sessions
    ./dev bench peers network       the works that depend on TLS and HTTP, shorter
    ./dev bench peers --only open,leader --beside etcd
    ./dev bench peers --out FILE    writes the figures there, as JSON
    ./dev bench peers --table       writes the last run's works to
                                    tests/bench/README.md and its quotes
    ./dev bench peers --docs        measures, and then does the same

A missing contestant is skipped. Ratios say more than figures: other work on the
machine slows all of them."""
import argparse
import json
import math
import os
import statistics
import subprocess
import sys
import time
import traceback
from collections import namedtuple
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import contestants  # noqa: E402
import edges  # noqa: E402
import pages  # noqa: E402
import release  # noqa: E402
import stores  # noqa: E402
from contestants import Figures, Sizes  # noqa: E402
from lab import Lab, Skip  # noqa: E402

RESULTS = os.path.join(contestants.wire.ROOT, 'build/bench/peers.json')
ROUNDS = 3
FULL = Sizes.of(1)

# A row of the table. `targets`: Baton's figure as a multiple of the other's. If
# `more` is better, the ratio has to reach it, else to stay below. `limit`: the
# most that Baton's own figure may be. `what` may name fields of Sizes.
Row = namedtuple('Row', 'what unit digits more targets limit', defaults=[None])
Result = dict[str, Any]
PLAIN, RELEASE = contestants.Plain.name, edges.Release.name
ROWS = {
    'open': Row('durable session opens, 1,000 in flight', '/s', 0, True,
                {PLAIN: 0.8, 'etcd': 10, 'ZooKeeper': 40, 'NATS': 1,
                 'Redis': 0.5}),
    'bytes': Row('bytes written to disk for each of them, per node', 'bytes', 0,
                 False, {}, 350),
    'one': Row('one durable session open, p50', 'ms', 2, False,
               {PLAIN: 1.25, 'etcd': 0.5}),
    'leader': Row('who leads, linearizable, 1,000 in flight', '/s', 0, True,
                  {PLAIN: 0.8, 'etcd': 80, 'Redis': 1, 'Valkey': 1}),
    'lookup': Row('who leads, one at a time, p50', 'ms', 3, False,
                  {PLAIN: 1.25}),
    'crowd': Row('who leads, {crowd} clients with one in flight each', '/s', 0,
                 True, {PLAIN: 0.8, 'Valkey': 0.8}),
    'http': Row('who leads, by HTTP at a node, 64 connections', '/s', 0, True,
                {'nginx': 0.5}),
    'get': Row('reads of state by HTTP at a relay, 64 connections', '/s', 0,
               True, {RELEASE: 3}),
    'set': Row('writes of state by HTTP at a relay, 64 connections', '/s', 0,
               True, {RELEASE: 3}),
    'messages': Row('deliveries between devices through a relay, with TLS',
                    '/s', 0, True, {edges.Ws.name: 1.5}),
    'idle': Row("a relay's memory for each of {idle:,} idle connections",
                'bytes', 0, False, {RELEASE: 1}),
    'idle_tls': Row('the same for {idle_tls:,} with TLS', 'bytes', 0, False,
                    {RELEASE: 1}),
    'alive': Row('100,000 sessions kept alive for a minute: processor time',
                 's', 2, False, {'etcd': 0.01}),
    'succession': Row('leader closed until its successor knows, 100 scopes at '
                      'once, p99', 'ms', 2, False, {'etcd': 0.2}),
    'relay': Row('a relay with {relayed:,} sessions dies: successors told',
                 '/s', 0, True, {'etcd': 20}),
    'revoke': Row('the same, if all keys share one lease in etcd', '/s', 0,
                  True, {}),
    'kill': Row('kill -9 of the leader: time until the next committed write',
                's', 2, False, {'etcd': 0.7}),
    'memory': Row('anonymous memory for each of {stored:,} sessions, per node',
                  'bytes', 0, False, {'etcd': 0.25}, 450),
    'resident': Row('the same with mapped files: all resident memory', 'bytes',
                    0, False, {'etcd': 0.25}, 450),
    'restart': Row('restart with {stored:,} sessions, until the node serves',
                   's', 2, False, {}, 1),
    'watchers': Row('one change told to 1,000 watchers, p99', 'ms', 2, False,
                    {'etcd': 0.2}),
}
OURS = (contestants.Baton, edges.Api, edges.Relays)
# The peers that the goals for TLS and HTTP name.
NETWORK_PEERS = (contestants.Plain, edges.Release, stores.Etcd, stores.Nats,
                 stores.Valkey, edges.Nginx, edges.Ws)
PEERS = NETWORK_PEERS + (stores.ZooKeeper, stores.Redis, edges.SocketIo)
# For --beside.
SHORT = {PLAIN: 'plain', RELEASE: 'release', edges.Ws.name: 'ws'}
# Each group has its own servers, and runs in this order. `memory` would reuse
# what earlier works have freed, and the sessions that `relay` and `alive` leave
# behind would end during a measurement of latency.
GROUPS = (contestants.STORING, ('relay',),
          ('open', 'one', 'leader', 'lookup', 'crowd', 'succession', 'watchers',
           'alive', 'kill'), ('http',), ('state',), ('messages',), ('idle',))
WORKS = tuple(work for group in GROUPS for work in group)
NETWORK = ('open', 'one', 'leader', 'lookup', 'crowd', 'http', 'state',
           'messages', 'idle')
PERCENT = {None: 100, 'network': 25, 'quick': 20}
# Rows that another row's work measures.
WORK_OF = {'bytes': 'open', 'revoke': 'relay', 'resident': 'memory',
           'get': 'state', 'set': 'state', 'idle_tls': 'idle'}


def measure(contestant, works, sizes):
    """Returns the figures of these works on new servers, by row."""
    lab = Lab()
    found = {}
    try:
        servers = contestant(lab, sizes, works)
        for work in works:
            found.update(getattr(servers, work)())
        return found
    except contestants.Overloaded as error:
        print(error, flush=True)
    except BaseException:
        lab.print_logs(15)
        raise
    finally:
        lab.end()
    return measure(contestant, works, sizes)


def measure_round(present: list[type[contestants.Entrant]], works: list[str],
                  sizes: Sizes, failed: list[str]) -> dict[str, Figures]:
    """Returns the figures by contestant and row. The two figures of a ratio
    are measured close in time. A failure goes to `failed`, and leaves the
    others' figures."""
    found = {'Baton': {}}
    for group in GROUPS:
        for one in present:
            chosen = [work for work in group
                      if work in works and work in one.works]
            if not chosen:
                continue
            what = '%s: %s' % (one.name, ','.join(chosen))
            start = time.monotonic()
            try:
                figures = measure(one, chosen, sizes)
            except (AssertionError, OSError, subprocess.SubprocessError):
                traceback.print_exc()
                failed.append(what)
                continue
            print('%s took %.0f s: %s' % (
                what, time.monotonic() - start, ', '.join(
                    '%s %s' % (key, shown(ROWS[key], figure))
                    for key, figure in measured(figures).items())), flush=True)
            for key in sorted(figures.keys() - measured(figures).keys()):
                print('%s is left out: %g is no usable figure'
                      % (key, figures[key]))
            found.setdefault(one.name, {}).update(figures)
    return found


def shown(row, value):
    return '%s %s' % (format(value, ',.%df' % row.digits), row.unit) \
        if row.unit != '/s' else format(round(value), ',') + '/s'


def work_of(row: Row, sizes: Sizes) -> str:
    return row.what.format(**sizes._asdict())


def alone(key: str, figures: list[float], sizes: Sizes) -> Result:
    """Returns the result of Baton without a peer. A limit for a number of
    sessions is neither met nor missed by a run with another number."""
    row = ROWS[key]
    figure = statistics.median(figures)
    judged = (row.limit is not None
              and work_of(row, sizes) == work_of(row, FULL))
    return {'row': key, 'work': work_of(row, sizes), 'peer': None,
            'baton': figure, 'other': None, 'unit': row.unit, 'ratio': None,
            'least': None, 'most': None, 'target_ratio': None,
            'target': row.limit, 'met': figure <= row.limit if judged else None,
            'words': sizes.words}


def beside(key: str, peer: str, pairs: list[tuple[float, float]],
           sizes: Sizes) -> Result:
    """Returns the result of Baton's and a peer's figures in each round."""
    row = ROWS[key]
    ratios = sorted(ours / theirs for ours, theirs in pairs)
    ratio = statistics.median(ratios)
    target = row.targets.get(peer)
    return {'row': key, 'work': work_of(row, sizes), 'peer': peer,
            'baton': statistics.median(ours for ours, _ in pairs),
            'other': statistics.median(theirs for _, theirs in pairs),
            'unit': row.unit, 'ratio': ratio, 'least': ratios[0],
            'most': ratios[-1], 'target_ratio': target, 'target': None,
            'met': None if target is None else
            (ratio >= target if row.more else ratio <= target),
            'words': sizes.words}


def measured(figures: Figures) -> Figures:
    """Leaves out the figures of runs that were too small for their instrument:
    no clock tick passed, no page was added, or no disk counted. They have no
    ratio, and meet no limit."""
    return {key: figure for key, figure in figures.items()
            if 0 < figure < math.inf}


def compare(rounds: list[dict[str, Figures]],
            sizes: Sizes = FULL) -> list[Result]:
    """Returns a result for each row and peer. A row with a limit, or without a
    peer, begins with a result of Baton alone. `rounds` has the figures by
    contestant for each round."""
    results = []
    rounds = [{name: measured(figures) for name, figures in there.items()}
              for there in rounds]
    for key, row in ROWS.items():
        ours = [there['Baton'][key] for there in rounds
                if key in there['Baton']]
        compared = []
        for peer in (one.name for one in PEERS):
            pairs = [(there['Baton'][key], there[peer][key]) for there in rounds
                     if key in there['Baton'] and key in there.get(peer, {})]
            if pairs:
                compared.append(beside(key, peer, pairs, sizes))
        if ours and (row.limit is not None or not compared):
            results.append(alone(key, ours, sizes))
        results += compared
    return results


def peer_cells(result: Result) -> list[str]:
    if result['peer'] is None:
        return ['', '', '']
    peer = '%s %s' % (result['peer'], result.get('version', ''))
    return [peer.strip(), shown(ROWS[result['row']], result['other']),
            '%.3g (%.3g to %.3g)' % (result['ratio'], result['least'],
                                     result['most'])]


def goal_cells(result: Result) -> list[str]:
    row = ROWS[result['row']]
    if result['target_ratio'] is not None:
        goal = '%s %g' % ('at least' if row.more else 'at most',
                          result['target_ratio'])
    elif result.get('target') is not None:
        goal = 'at most %g %s' % (result['target'], row.unit)
    else:
        return ['', '']
    return [goal, {True: 'yes', False: 'no', None: 'other size'}[result['met']]]


def table(results: list[Result]) -> str:
    lines = ['| work | Baton | beside | | ratio | goal | met | command |',
             '| --- | --- | --- | --- | --- | --- | --- | --- |']
    last = None
    for one in results:
        ours = [one['work'], shown(ROWS[one['row']], one['baton'])]
        command = '`--only %s%s`' % (WORK_OF.get(one['row'], one['row']),
                                     one.get('words', ''))
        lines.append('| %s |' % ' | '.join(
            (['', ''] if ours == last else ours) + peer_cells(one)
            + goal_cells(one) + ['' if ours == last else command]))
        last = ours
    return '\n'.join(lines)


def load(path):
    """Returns the figures of the last run."""
    if not os.path.exists(path):
        return []
    with open(path, encoding='utf-8') as file:
        return json.load(file)['rows']


def save(path, results):
    os.makedirs(os.path.dirname(os.path.abspath(path)), exist_ok=True)
    with open(path, 'w', encoding='utf-8') as file:
        json.dump({'rows': results}, file, indent=2)


def titles() -> dict[str, str]:
    return {key: work_of(row, FULL) for key, row in ROWS.items()}


def write_table(path: str) -> None:
    """Replaces the works that the last run has measured."""
    results = load(path)
    if not results or not all(one.get('run') for one in results):
        sys.exit('the pages need a run without a failure, and without `quick` '
                 'or `network`: ./dev bench peers --docs')
    pages.store(pages.dated(table(results), results[0]['run']),
                list(dict.fromkeys(WORK_OF.get(key, key) for key in ROWS)))
    for page, words in pages.QUOTES.items():
        pages.write(page, pages.quote(pages.stored(), words, titles()))
    pages.write_chart(titles())


def some(allowed):
    """A list of these names for argparse."""
    def parse(text):
        names = text.split(',')
        if not set(names) <= set(allowed):
            raise argparse.ArgumentTypeError(
                'choose from ' + ', '.join(allowed))
        return names
    return parse


def options_of(arguments):
    parser = argparse.ArgumentParser(prog='./dev bench peers')
    names = [SHORT.get(peer.name, peer.name) for peer in PEERS]
    parser.add_argument('kind', nargs='?', choices=['quick', 'network'],
                        help='quick: one round of shorter runs with fewer '
                        'sessions; network: shorter runs of '
                        + ', '.join(NETWORK))
    parser.add_argument('--only', metavar='WORK,...', type=some(WORKS),
                        help='some of ' + ', '.join(WORKS))
    parser.add_argument('--beside', metavar='NAME,...', type=some(names),
                        help='some of ' + ', '.join(names))
    parser.add_argument('--percent', type=float, metavar='N',
                        help='length of the runs; network: 25; quick: 20, and '
                        'the sessions scale with it')
    parser.add_argument('--release', metavar='FOLDER',
                        help='optimized programs of the %s; default: build '
                        'them' % RELEASE)
    parser.add_argument('--docs', action='store_true',
                        help='like --table, after the run')
    parser.add_argument('--out', metavar='FILE', default=RESULTS,
                        help='the figures as JSON, build/bench/peers.json')
    parser.add_argument('--table', action='store_true',
                        help='write the last figures to the pages')
    options = parser.parse_args(arguments)
    if options.docs and options.kind:
        parser.error('--docs needs the full sizes; --only chooses works, and '
                     '--percent shortens them')
    return options


def lacks(one: type[contestants.Entrant], folder: str | None) -> str | None:
    """Returns what a contestant lacks. Builds the release, unless `folder` has
    its programs."""
    if one is edges.Release:
        try:
            one.programs = folder or release.programs('0.3.0', optimized=True)
        except Skip as reason:
            return 'release: %s' % reason
    return one.lacks()


def present_for(works: list[str], options: argparse.Namespace
                ) -> list[type[contestants.Entrant]]:
    peers = NETWORK_PEERS if options.kind == 'network' else PEERS
    if options.beside:
        peers = tuple(one for one in PEERS
                      if SHORT.get(one.name, one.name) in options.beside)
    present = []
    for one in OURS + peers:
        if set(one.works) & set(works):
            missing = lacks(one, options.release)
            if missing:
                print('%s is left out of %s: there is no %s'
                      % (one.name, ','.join(one.works), missing))
            else:
                present.append(one)
    return present


def main(options):
    quick = options.kind == 'quick'
    share = (options.percent or PERCENT[options.kind]) / 100
    sizes = Sizes.quick(share) if quick else Sizes.of(share)
    works = options.only or (NETWORK if options.kind == 'network' else WORKS)
    present = present_for(works, options)
    versions = {one.name: one.version() for one in present}
    run = pages.this_run()
    rounds = []
    failed = []
    for number in range(1 if quick else ROUNDS):
        print('round %d' % (number + 1), flush=True)
        rounds.append(measure_round(present, works, sizes, failed))
        # Storing the sessions takes about as long as all other works.
        works = [work for work in works if work not in contestants.STORING]
    results = [dict(one, version=versions.get(one['peer'], ''),
                    run=None if options.kind or failed else run)
               for one in compare(rounds, sizes)]
    save(options.out, results)
    print(table(results))
    if failed:
        sys.exit('these failed, so the table lacks their rounds, and no page '
                 'was written: ' + '; '.join(failed))
    if options.docs:
        write_table(options.out)


if __name__ == '__main__':
    OPTIONS = options_of(sys.argv[1:])
    if OPTIONS.table:
        write_table(OPTIONS.out)
    else:
        main(OPTIONS)
