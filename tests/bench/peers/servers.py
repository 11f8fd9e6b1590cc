"""Measures what an app's servers get through Baton's libraries and a relay,
beside the clients of Valkey and etcd, and prints each figure beside its goal.

    ./dev bench servers                         three rounds of all works
    ./dev bench servers --docs                  also writes the tables and the
                                                chart
    ./dev bench servers --only reading,holding  some works
    ./dev bench servers --hosts 100             each worker has its own client

A missing rival is left out. server_works.py has the works, and
tests/bench/README.md their method."""
import argparse
import contextlib
import json
import os
import subprocess
import sys
import time
import traceback
from typing import Callable

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from compare import ROUNDS, some, titles  # noqa: E402
import goals  # noqa: E402
import pages  # noqa: E402
import wire  # noqa: E402
from contestants import SCOPES  # noqa: E402
from goals import Rounds, Row  # noqa: E402
from server_works import (CONTENDERS, HOLDERS, LANGUAGES,  # noqa: E402
                          LOCKS_A_TURN, Works)

RESULTS = os.path.join(wire.ROOT, 'build/bench/servers.json')
ETCD = 'etcd {etcd}'
CPU = "the servers' CPU time for each"
# The options that change the figures, each with its default and its meaning.
SIZES = {
    'callers': (64, 'that read at once'),
    'seconds': (1.0, 'length of a run of reads, after its warm-up'),
    'locks': (10000, 'that one process holds'),
    'hold': (9.0, 'seconds for which it holds them'),
    'turns': (6, 'times that a run of successions replaces all holders; '
              'watching takes fewer, and locking %d locks for each'
              % LOCKS_A_TURN),
    'scopes': (SCOPES, 'elections'),
    'hosts': (1, 'clients that the holders are spread over'),
    'watchers': (100, 'each has its own connection')}


def reading(call: str, language: str) -> Row:
    return Row('reading', '`%s()` in %s, {callers} callers'
               % (call, LANGUAGES[language]),
               '%s_%s_per_second' % (language, call), '/s', least=1,
               theirs=language + '_get_per_second',
               peer='{%s_client} at Valkey {valkey}' % language)


def calling(language: str) -> Row:
    return Row('calling', "the caller's CPU time for a lone `leader()` in "
               + LANGUAGES[language], language + '_leader_caller_cpu_us', ' µs',
               most=1.5, theirs=language + '_bare_caller_cpu_us',
               peer='a bare HTTPS request')


def holding(language: str, locks: int) -> list[Row]:
    return [Row('holding', 'one process in %s holds %s locks: locks kept'
                % (LANGUAGES[language], goals.number(locks)),
                language + '_kept', '', least=locks),
            Row('holding', 'its connections', language + '_connections', '',
                most=16),
            Row('holding', 'its CPU load', language + '_percent',
                ' % of a core', most=10)]


def beside_etcd(work: str, text: str, key: str, unit: str) -> Row:
    return Row(work, text, 'baton_' + key, unit, theirs='etcd_' + key,
               peer=ETCD)


def rows_for(locks: int) -> list[Row]:
    successor = beside_etcd('succession', '{scopes} holders stop at once, '
                            'until a successor leads, p99', 'p99_ms', ' ms')
    return [
        *(reading('leader', language) for language in LANGUAGES),
        Row('reading', '', 'go_leader_per_second', '/s',
            theirs='etcd_get_per_second', peer=ETCD),
        *(reading('verify', language) for language in LANGUAGES),
        *map(calling, LANGUAGES),
        *(row for language in HOLDERS for row in holding(language, locks)),
        beside_etcd('locking', 'one Go client takes and releases a lock',
                    'alone_per_second', '/s')._replace(least=2),
        beside_etcd('locking', CPU, 'alone_cpu_us', ' µs'),
        beside_etcd('locking', '%d Go clients take turns at one lock'
                    % CONTENDERS, 'contended_per_second',
                    '/s')._replace(least=2),
        beside_etcd('locking', CPU, 'contended_cpu_us', ' µs'),
        successor._replace(most=0.5),
        successor._replace(text='', theirs='close-all_p99_ms',
                           peer=ETCD + ', closing one shared session'),
        beside_etcd('succession', 'the same, p50', 'p50_ms', ' ms'),
        beside_etcd('succession', CPU, 'cpu_us', ' µs'),
        beside_etcd('watching', '100 changes a second reach {watchers} '
                    'watching servers, p99', 'steady_p99_ms', ' ms'),
        beside_etcd('watching', CPU + ' delivery', 'steady_cpu_us', ' µs'),
        beside_etcd('watching', '{scopes} changes at once reach them, p99',
                    'burst_p99_ms', ' ms'),
        beside_etcd('watching', 'deliveries', 'burst_per_second', '/s')]


WORKS = tuple(dict.fromkeys(row.work for row in rows_for(1)))
# The leaders for the reads and the history of 10,000 locks would reach the
# watchers, so the works run in another order than the table's.
ORDER = ('succession', 'watching', 'locking', 'reading', 'calling', 'holding')


def measure(options: argparse.Namespace) -> Rounds:
    """A failed work gets no further rounds, and leaves the others' figures."""
    rounds: Rounds = {work: [] for work in ORDER if work in options.only}
    sizes = {name: getattr(options, name) for name in SIZES}
    with contextlib.ExitStack() as labs:
        works = Works(labs, options)
        for work, found in rounds.items():
            try:
                for number in range(options.rounds):
                    began = time.monotonic()
                    figures = getattr(works, work)()
                    found.append(sizes | works.versions | figures)
                    print('%s, round %d, took %.0f s' % (
                        work, number + 1, time.monotonic() - began), flush=True)
            except (AssertionError, OSError, subprocess.SubprocessError):
                traceback.print_exc()
                works.baton.lab.print_logs(15)
    return rounds


def quote(table: str) -> str:
    """The manual has the rows with a goal, and the watchers' delays."""
    return pages.excerpt(table, lambda line: bool(
        line.goal or line.title.endswith('p99')), 4)


def options_of(arguments: list[str]) -> argparse.Namespace:
    def positive(kind: type) -> Callable[[str], float]:
        def number(text: str) -> float:
            if not kind(text) > 0:
                raise argparse.ArgumentTypeError('expected more than 0')
            return kind(text)
        return number
    parser = argparse.ArgumentParser(prog='./dev bench servers')
    parser.add_argument('--only', metavar='WORK,...', type=some(WORKS),
                        default=WORKS, help='some of ' + ', '.join(WORKS))
    parser.add_argument('--alone', action='store_true',
                        help='without etcd and Valkey')
    parser.add_argument('--rounds', type=positive(int), default=ROUNDS,
                        metavar='N', help='of each work (%(default)s)')
    for name, (default, meaning) in SIZES.items():
        parser.add_argument('--' + name, type=positive(type(default)),
                            default=default, metavar='N',
                            help=meaning + ' (%(default)s)')
    parser.add_argument('--docs', action='store_true',
                        help='write the table, its quote and the chart')
    parser.add_argument('--out', metavar='FILE', default=RESULTS,
                        help="each round's figures as JSON, "
                        'build/bench/servers.json')
    options = parser.parse_args(arguments)
    if options.docs and (options.alone or options.rounds < ROUNDS or any(
            getattr(options, name) != SIZES[name][0] for name in SIZES)):
        parser.error('--docs needs %d rounds with the rivals and the default '
                     'sizes' % ROUNDS)
    return options


def main(options: argparse.Namespace) -> None:
    rows = rows_for(options.locks)
    run, about = pages.this_run(), goals.about_machine()
    rounds = measure(options)
    os.makedirs(os.path.dirname(os.path.abspath(options.out)), exist_ok=True)
    with open(options.out, 'w', encoding='utf-8') as file:
        json.dump(rounds, file, indent=2)
    print('\n%s\n\n%s' % (goals.table(rows, rounds), about))
    whole = {work: found for work, found in rounds.items()
             if len(found) == options.rounds}
    if options.docs:
        begin = pages.SERVERS_BEGIN
        pages.store(pages.dated(goals.table(rows, whole), run), WORKS, begin,
                    about)
        pages.write(pages.MANUAL, quote(pages.stored(begin)), begin)
        pages.write_chart(titles())
    if failed := [work for work in rounds if work not in whole]:
        sys.exit('these failed, so the table lacks their rounds, and no page '
                 'has their figures: ' + ','.join(failed))


if __name__ == '__main__':
    main(options_of(sys.argv[1:]))
