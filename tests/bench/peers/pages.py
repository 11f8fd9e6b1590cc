"""Writes the tables of peers, apps and servers to tests/bench/README.md. That
page is the only store of figures: the quotes and the chart are made from it.

A run replaces all lines of the works that it has measured, so a ratio never
joins two runs. Each row names its run, and each quote the runs that it uses."""
import os
import re
import time
from typing import Callable, Iterable, Iterator, NamedTuple, Sequence

import chart
import wire

PAGE = 'tests/bench/README.md'
MANUAL = 'docs/start/performance.md'
BEGIN = '<!-- ./dev bench peers --table makes this table -->\n'
SERVERS_BEGIN = '<!-- ./dev bench servers --docs makes this table -->\n'
END = '<!-- end -->'
COLUMNS = ('Baton', 'etcd', 'ZooKeeper', 'NATS', 'Redis', 'Valkey')
ONE_NODE = ('Redis', 'Valkey')
# The rows that each page quotes, with its words for them.
QUOTES = {
    MANUAL: {
        'open': 'pipelined durable writes, 1,000 in flight',
        'one': 'a single write, median',
        'leader': 'pipelined linearizable reads, 1,000 in flight',
        'crowd': 'reads by 200 clients, one in flight each',
        'http': 'reads by HTTP at a node, 64 connections',
        'set': 'writes of state by HTTP at a relay, 64 connections',
        'succession': '100 leaders close, until a successor knows, p99',
        'watchers': 'a change reaches 1,000 watchers, p99',
        'kill': '`kill -9` of the leading node, until the next write',
        'alive': 'processor time to keep 100,000 sessions for a minute',
        'resident': "a node's memory for each of 1,000,000 sessions",
        'restart': 'a node with 1,000,000 sessions restarts'}}
CHART = 'docs/img/peers.svg'
# Each panel has these rows of servers.py, with a suffix for their bars' names.
LIBRARY_PANELS = {
    'Node.js: who leads? 64 callers': {
        '`leader()` in Node.js, 64 callers': ''},
    'Go: who leads? 64 callers': {'`leader()` in Go, 64 callers': ''},
    'Python: who leads? 64 callers': {
        '`leader()` in Python with asyncio, 64 callers': ', asyncio',
        '`leader()` in Python with threads, 64 callers': ', threads'},
    'Go: take and release one lock': {
        'one Go client takes and releases a lock': ', 1 client',
        '16 Go clients take turns at one lock': ', 16 clients'}}
CLUSTER_PANELS = {
    'open': 'Pipelined durable writes, 1,000 in flight',
    'leader': 'Pipelined reads, 1,000 in flight',
    'one': 'A single durable write',
    'resident': 'Memory for each of a million sessions',
    'succession': '100 leaders close: a successor knows',
    'kill': 'The leading node is killed: the next write'}


class Line(NamedTuple):
    """A line of a table in PAGE. Its title, work and run may be those of a line
    above. Its figures are only the medians."""
    title: str
    work: str
    run: str
    cells: list[str]
    goal: str


def this_run() -> str:
    return time.strftime('%Y-%m-%d %H:%M', time.gmtime())


def line_of(cells: list[str]) -> str:
    return '| %s |' % ' | '.join(cells)


def cells_of(line: str) -> list[str]:
    return [cell.strip() for cell in line.split('|')[1:-1]]


def lines_of(table: str) -> Iterator[Line]:
    title = work = run = ''
    for line in table.splitlines()[2:]:
        *cells, _ratio, goal, _met, command, own_run = cells_of(line)
        title = cells[0] or title
        if command:
            work, run = re.findall(r'--only (\w+)', command)[0], own_run
        yield Line(title, work, run, [
            re.sub(r' \(\S+ to \S+\)$', '', cell) for cell in cells], goal)


# --- the tables in PAGE ------------------------------------------------------

def dated(table: str, run: str) -> str:
    """Adds a column that names the run beside each command."""
    head, rule, *lines = table.splitlines()
    return '\n'.join([head + ' run |', rule + ' --- |', *(
        '%s %s |' % (line, run if cells_of(line)[-1] else '')
        for line in lines)])


def merged(old: str, new: str, works: Sequence[str]) -> str:
    """Returns `old`, with all lines of the works in `new` replaced."""
    def by_work(table: str) -> dict[str, list[str]]:
        found: dict[str, list[str]] = {}
        for text, line in zip(table.splitlines()[2:], lines_of(table)):
            found.setdefault(line.work, []).append(text)
        return found
    lines = by_work(old) | by_work(new)
    return '\n'.join(new.splitlines()[:2] + [
        line for work in works for line in lines.get(work, [])])


def parts(path: str, begin: str = BEGIN) -> tuple[str, str, str]:
    """Returns a page's text before its table, the table, and the rest."""
    with open(os.path.join(wire.ROOT, path), encoding='utf-8') as file:
        before, rest = file.read().split(begin)
    table, after = rest.split(END, 1)
    return before, table.strip(), after


def write(path: str, table: str, begin: str = BEGIN) -> None:
    before, _, after = parts(path, begin)
    with open(os.path.join(wire.ROOT, path), 'w', encoding='utf-8') as file:
        file.write('%s%s\n%s\n\n%s%s' % (before, begin, table, END, after))


def stored(begin: str = BEGIN) -> str:
    """Returns a table of PAGE without the line about the machine."""
    return parts(PAGE, begin)[1].split('\n\n')[0]


def store(table: str, works: Sequence[str], begin: str = BEGIN,
          about: str = '') -> None:
    """`table` is dated, and `works` has the order of all works."""
    whole = merged(stored(begin), table, works)
    write(PAGE, (whole + '\n\n' + about).strip(), begin)


# --- the quotes --------------------------------------------------------------

def caption(lines: Iterable[Line]) -> str:
    runs = sorted({line.run for line in lines})
    if len(runs) > 1:
        return ('Measured in %d runs: %s. Each row is from one run.'
                % (len(runs), ', '.join(runs)))
    return 'Measured in one run: %s.' % runs[0] if runs else 'Not measured.'


def excerpt(table: str, wanted: Callable[[Line], bool], columns: int) -> str:
    """Returns the first columns of some lines."""
    lines = list(filter(wanted, lines_of(table)))
    rows = [*map(cells_of, table.splitlines()[:2]),
            *(line.cells for line in lines)]
    return '\n'.join([*(line_of(row[:columns]) for row in rows), '',
                      caption(lines)])


def place_of(service: str) -> int:
    return COLUMNS.index(re.split('[ ,]', service)[0])


def by_service(lines: list[Line], title: str) -> dict[str, str]:
    """Returns the figures of a row of the comparison."""
    figures: dict[str, str] = {}
    for _, ours, peer, theirs in (line.cells for line in lines
                                  if line.title == title):
        figures.setdefault('Baton', ours)
        name = peer.partition(' ')[0]
        if name in COLUMNS:
            figures[peer + (', one node' if name in ONE_NODE else '')] = theirs
    return dict(sorted(figures.items(), key=lambda item: place_of(item[0])))


def rows_of(table: str, words: dict[str, str], titles: dict[str, str]
            ) -> tuple[dict[str, dict[str, str]], str]:
    """Returns the rows of `words`, each with its figures by service and
    version, and their caption. `titles` has their first cells in `table`."""
    lines = [line for line in lines_of(table)
             if line.title in map(titles.get, words)]
    return ({text: by_service(lines, titles[key])
             for key, text in words.items()}, caption(lines))


def quote(table: str, words: dict[str, str], titles: dict[str, str]) -> str:
    """Returns the rows of `words` with a column for each service."""
    rows, runs = rows_of(table, words, titles)
    services = sorted({name for row in rows.values() for name in row},
                      key=place_of)
    return '\n'.join([*map(line_of, [
        ['work', *services], ['---'] * (1 + len(services)),
        *([text, *(row.get(name, '') for name in services)]
          for text, row in rows.items())]), '', runs])


# --- the chart ---------------------------------------------------------------

def library_section(table: str) -> chart.Section:
    panels: dict[str, dict[str, str]] = {}
    used = []
    for head, rows in LIBRARY_PANELS.items():
        for line in lines_of(table):
            if line.title in rows:
                used.append(line)
                _, ours, peer, theirs = line.cells
                bars = panels.setdefault(head, {})
                bars.setdefault('Baton' + rows[line.title], ours)
                if peer:
                    bars[peer.split()[0] + rows[line.title]] = theirs
    return chart.Section(
        'What an app gets through its library',
        ['One process with TLS and default options. Baton and etcd have three '
         'nodes; the Redis clients read from one Valkey node.', caption(used)],
        panels)


def chart_of(peers: str, servers: str, titles: dict[str, str]) -> str:
    panels, runs = rows_of(peers, CLUSTER_PANELS, titles)
    return chart.draw([library_section(servers), chart.Section(
        'What the servers can do under a load generator',
        ['With TLS, and without a relay. Pipelined clients send many requests '
         'without waiting for the answers.', runs], panels)])


def write_chart(titles: dict[str, str]) -> None:
    with open(os.path.join(wire.ROOT, CHART), 'w', encoding='utf-8') as file:
        file.write(chart_of(stored(), stored(SERVERS_BEGIN), titles))
