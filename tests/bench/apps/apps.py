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
import subprocess
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'peers'))
from compare import ROUNDS, some  # noqa: E402
import pages  # noqa: E402
import wire  # noqa: E402
from goals import Rounds, Row, about_machine, number, table  # noqa: E402
from sides import new_lab  # noqa: E402
from works import BRIEF, BUSY, LONG, Works  # noqa: E402

RESULTS = os.path.join(wire.ROOT, 'build/bench/apps.json')
BEGIN = '<!-- ./dev bench apps --docs makes this table -->\n'
START_GAP_S = 1.5  # between long works, whose starts need the cores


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
    Row('idle', 'idle leading devices for each core of a relay', 'per_core',
        ' devices', least=100000),
    Row('idle', "the relay's memory for each connection", 'bytes', ' bytes'))
WORKS = tuple(dict.fromkeys(row.work for row in ROWS))


def quote(whole: str) -> str:
    return pages.excerpt(whole, lambda line: bool(line.goal), 4)


def write_table(rounds: Rounds, run: str, about: str) -> None:
    """A work keeps its old lines unless all of its rounds were measured."""
    pages.store(pages.dated(table(ROWS, {
        work: found for work, found in rounds.items()
        if len(found) >= ROUNDS}), run), WORKS, BEGIN, about)
    whole = pages.stored(BEGIN)
    pages.write('docs/reference/sizing.md', pages.excerpt(
        whole, lambda line: line.work in ('leaders', 'idle'), 2), BEGIN)
    pages.write(pages.MANUAL, quote(whole), BEGIN)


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
    run, about = pages.this_run(), about_machine()
    rounds = measure(options)
    os.makedirs(os.path.dirname(os.path.abspath(options.out)), exist_ok=True)
    with open(options.out, 'w', encoding='utf-8') as file:
        json.dump(rounds, file, indent=2)
    print('\n%s\n\n%s' % (table(ROWS, rounds), about))
    if options.docs:
        write_table(rounds, run, about)
    failed = [work for work in rounds if len(rounds[work]) < options.rounds]
    if failed:
        sys.exit('these failed, so the table lacks their rounds, and no page '
                 'has their figures: ' + ','.join(failed))


if __name__ == '__main__':
    main(options_of(sys.argv[1:]))
