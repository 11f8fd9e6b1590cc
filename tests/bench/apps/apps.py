"""Measures the calls that apps make, with default options and TLS, and prints
each figure beside its goal.

    ./dev bench apps                   three rounds of all works
    ./dev bench apps --docs            also writes the tables
    ./dev bench apps --only room,keys  some works
    ./dev bench apps --build FOLDER    another build's bin/ and web/

works.py has the works, and tests/bench/README.md their method."""
import argparse
import json
import os
import re
import statistics
import subprocess
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'peers'))
from compare import ROUNDS, some  # noqa: E402
import pages  # noqa: E402
import wire  # noqa: E402
from relay import machine  # noqa: E402
from servers import new_lab  # noqa: E402
from works import BRIEF, BUSY, LONG, Found, Works  # noqa: E402

RESULTS = os.path.join(wire.ROOT, 'build/bench/apps.json')
BEGIN = '<!-- ./dev bench apps --docs makes this table -->\n'
START_GAP_S = 1.5  # between long works, whose starts need the cores

Rounds = dict[str, list[Found]]  # by work


class Row(NamedTuple):
    """`ours` and `theirs` name figures of the work. The texts may name its
    sizes and versions. With `theirs`, the goal is for the ratio."""
    work: str
    text: str
    ours: str
    unit: str
    most: float | None = None
    least: float | None = None
    theirs: str = ''
    peer: str = ''


def beside_bun(work: str, text: str) -> list[Row]:
    def row(text: str, key: str, unit: str, least: float | None) -> Row:
        return Row(work, text, 'baton_' + key, unit, least=least,
                   theirs='bun_' + key, peer='Bun {bun}')
    return [row(text + ': direct deliveries', 'rate', '/s', 1),
            row("the server's processor time for each", 'us', ' µs', None),
            row("the load's", 'load_us', ' µs', None)]


SOCKET_IO = 'socket.io-client {socket_io}'
ROWS = (
    *beside_bun('room', 'a room of {clients:,} with ten senders'),
    *beside_bun('devices', 'users with four devices'),
    Row('messages', "a room of {members}: the servers' processor time for a "
        'kept delivery', 'kept_servers_us', ' µs', 1.5,
        theirs='direct_servers_us', peer='a direct one'),
    Row('messages', "the library's processor time to receive a kept message",
        'kept_us', ' µs', 1.5, theirs='rival_us', peer=SOCKET_IO),
    Row('messages', 'the same for a direct one', 'direct_us', ' µs', 1,
        theirs='rival_us', peer=SOCKET_IO),
    Row('burst', '120 kept messages at once, the cluster 80 ms away', 'ms',
        ' ms', 500),
    Row('keys', '200 keys set at once, the relay 100 ms away', 'trips',
        ' round trips', 4),
    Row('update', 'ten members `update()` one key five times each, at once',
        'trips', ' round trips', 15),
    Row('cursor', 'a cursor at 144 Hz, with `latest`: its lag after '
        '{seconds} s', 'latest_lag_ms', ' ms', 100),
    Row('cursor', 'a write of its sender', 'latest_write_ms', ' ms', 100),
    Row('cursor', 'the lag without `latest`', 'every_lag_ms', ' ms'),
    Row('cursor', 'the write without `latest`', 'every_write_ms', ' ms', 100),
    Row('encrypt', 'a busy leader with `encrypt`: terms lost in {seconds} s',
        'lost', '', 0),
    Row('encrypt', 'the longest lag of its messages', 'lag_ms', ' ms'),
    Row('radio', 'an idle device that leads alone, with `failover: 60_000`: '
        'packets', 'quiet', '/min', 10),
    Row('radio', 'the same by default', 'usual', '/min'),
    Row('page', 'a page in {browser} joins a room of {members:,}', 'join_ms',
        ' ms'),
    Row('page', 'its processor time for a kept message', 'kept_us', ' µs'),
    Row('page', 'for a direct one', 'direct_us', ' µs'),
    Row('page', "for a member's new activity", 'activity_us', ' µs'),
    Row('leaders', "a relay's load with {users:,} idle users that lead",
        'percent', ' % of a core'),
    Row('idle', "a relay's load with {users:,} simulated ones", 'percent',
        ' % of a core'),
    Row('idle', 'at that rate, one core keeps', 'per_core', ' devices'),
    Row('idle', "the relay's memory for each connection", 'bytes', ' bytes'))
WORKS = tuple(dict.fromkeys(row.work for row in ROWS))
HEAD = ['work', 'Baton', 'beside', '', 'ratio', 'goal', 'met', 'command']


# --- the table ---------------------------------------------------------------

def number(value: float) -> str:
    return format(round(value), ',') if value >= 100 else '%.3g' % value


def spread(values: list[float], unit: str = '') -> str:
    return '%s%s (%s to %s)' % (number(statistics.median(values)), unit,
                                number(min(values)), number(max(values)))


def goal_cells(row: Row, judged: list[float]) -> list[str]:
    value = statistics.median(judged)
    if row.most is not None:
        goal, met = 'at most %g' % row.most, value <= row.most
    elif row.least is not None:
        goal, met = 'at least %g' % row.least, value >= row.least
    else:
        return ['', '']
    return [goal, 'yes' if met else 'no']


def cells(row: Row, rounds: list[Found]) -> list[str]:
    """A ratio is the median of the rounds' ratios, because a busy machine slows
    a whole round. Without its peer, a row has no goal."""
    text = row.text.format(**rounds[0])
    ours = [found[row.ours] for found in rounds]
    if row.theirs not in rounds[0]:
        return [text, spread(ours, row.unit), '', '', '',
                *(['', ''] if row.theirs else goal_cells(row, ours))]
    theirs = [found[row.theirs] for found in rounds]
    ratios = [one / other for one, other in zip(ours, theirs)]
    return [text, number(statistics.median(ours)) + row.unit,
            row.peer.format(**rounds[0]),
            number(statistics.median(theirs)) + row.unit, spread(ratios),
            *goal_cells(row, ratios)]


def table(rounds: Rounds) -> str:
    lines = [HEAD, ['---'] * len(HEAD)]
    last = None
    for row in ROWS:
        if rounds.get(row.work):
            lines.append(cells(row, rounds[row.work]) + [
                '' if row.work == last else '`--only %s`' % row.work])
            last = row.work
    return '\n'.join(map(pages.line_of, lines))


def write_table(rounds: Rounds, about: str) -> None:
    """A work keeps its old lines unless all of its rounds were measured. The
    manual quotes the medians."""
    new = table({work: found for work, found in rounds.items()
                 if len(found) >= ROUNDS})
    old = pages.parts(pages.PAGE, BEGIN)[1].split('\n\n')[0]
    works = pages.by_work(old) | pages.by_work(new)
    lines = new.splitlines()[:2] + [
        line for work in WORKS for line in works.get(work, [])]
    pages.write(pages.PAGE, '\n'.join(lines + ['', about]), BEGIN)
    idle = works.get('leaders', []) + works.get('idle', [])
    goals = [line for line in lines[2:]
             if pages.cells_of(line)[HEAD.index('goal')]]
    for path, quoted, columns in (('docs/reference/sizing.md', idle, 2),
                                  ('docs/start/performance.md', goals, 4)):
        pages.write(path, '\n'.join(
            pages.line_of([re.sub(r' \(\S+ to \S+\)$', '', cell)
                           for cell in pages.cells_of(line)[:columns]])
            for line in lines[:2] + quoted), BEGIN)


# --- the rounds --------------------------------------------------------------

def measure(options: argparse.Namespace) -> Rounds:
    """A failed work gets no further rounds, and leaves the others' figures."""
    rounds: Rounds = {work: [] for work in options.only}
    failed: set[str] = set()

    def once(work: str) -> None:
        if work in failed:
            return
        began = time.monotonic()
        try:
            with new_lab() as lab:
                works = Works(lab, options.build, options.small)
                found = getattr(works, work)()
        except (AssertionError, OSError, subprocess.SubprocessError):
            traceback.print_exc()
            failed.add(work)
            return
        rounds[work].append(found)
        print('%s took %.0f s: %s' % (
            work, time.monotonic() - began, ', '.join(
                number(found[row.ours]) + row.unit
                for row in ROWS if row.work == work)), flush=True)

    def turns(works: tuple[str, ...]) -> list[str]:
        return [work for work in works if work in rounds] * options.rounds

    for work in turns(BUSY):
        once(work)
    with ThreadPoolExecutor(len(LONG) * options.rounds) as pool:
        running = []
        for work in sorted(turns(LONG), key=LONG.index):
            running.append(pool.submit(once, work))
            time.sleep(START_GAP_S)
        for work in turns(BRIEF):
            once(work)
        for one in running:
            one.result()
    return rounds


def options_of(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog='./dev bench apps')
    parser.add_argument('--only', metavar='WORK,...', type=some(WORKS),
                        default=WORKS, help='some of ' + ', '.join(WORKS))
    parser.add_argument('--rounds', metavar='N', type=int, default=ROUNDS,
                        choices=range(1, 10), help='1 to 9 (%(default)s)')
    parser.add_argument('--build', metavar='FOLDER',
                        help='has the bin/ and web/ to measure')
    parser.add_argument('--small', action='store_true',
                        help='a trial with few clients and short runs')
    parser.add_argument('--docs', action='store_true',
                        help='write the table, and its quotes in the manual')
    parser.add_argument('--out', metavar='FILE', default=RESULTS,
                        help="each round's figures, build/bench/apps.json")
    options = parser.parse_args(arguments)
    if options.docs and (options.small or options.rounds < ROUNDS):
        parser.error('--docs needs %d rounds at full size' % ROUNDS)
    return options


def main(options: argparse.Namespace) -> None:
    about = ('%(cpu)s, %(cores)d cores; Linux %(linux)s, Node.js %(node)s; '
             'load average before the last run: %(load_before).1f.' % machine())
    rounds = measure(options)
    os.makedirs(os.path.dirname(os.path.abspath(options.out)), exist_ok=True)
    with open(options.out, 'w', encoding='utf-8') as file:
        json.dump(rounds, file, indent=2)
    print('\n%s\n\n%s' % (table(rounds), about))
    if options.docs:
        write_table(rounds, about)
    failed = [work for work in rounds if len(rounds[work]) < options.rounds]
    if failed:
        sys.exit('these failed, so the table lacks their rounds, and no page '
                 'has their figures: ' + ','.join(failed))


if __name__ == '__main__':
    main(options_of(sys.argv[1:]))
