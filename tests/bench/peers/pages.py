"""Writes the table of one run of the comparison to tests/bench/README.md. That
page is the only store of figures: the quotes and the chart are made from it."""
import os
import re

import chart
import wire

PAGE = 'tests/bench/README.md'
BEGIN = '<!-- ./dev bench peers --table makes this table -->\n'
END = '<!-- end -->'
COLUMNS = ('Baton', 'etcd', 'ZooKeeper', 'NATS', 'Redis', 'Valkey')
ONE_NODE = ('Redis', 'Valkey')
# The rows that each page quotes, with its words for them.
QUOTES = {
    'docs/start/performance.md': {
        'open': 'durable writes, 1,000 in flight',
        'one': 'a single write, median',
        'leader': 'linearizable reads, 1,000 in flight',
        'http': 'reads by HTTP at a node, 64 connections',
        'set': 'writes of state by HTTP at a relay, 64 connections',
        'succession': '100 leaders close, until a successor knows, p99',
        'watchers': 'a change reaches 1,000 watchers, p99',
        'kill': '`kill -9` of the leading node, until the next write',
        'alive': 'processor time to keep 100,000 sessions for a minute',
        'resident': "a node's memory for each of 1,000,000 sessions",
        'restart': 'a node with 1,000,000 sessions restarts'}}
CHART = 'docs/img/peers.svg'
PANELS = {
    'open': 'Durable writes, 1,000 in flight',
    'one': 'A single durable write',
    'leader': 'Linearizable reads, 1,000 in flight',
    'resident': 'Memory for each of a million sessions',
    'succession': '100 leaders close: a successor knows',
    'kill': 'The leading node is killed: the next write'}


def line_of(cells: list[str]) -> str:
    return '| %s |' % ' | '.join(cells)


def cells_of(line: str) -> list[str]:
    return [cell.strip() for cell in line.split('|')[1:-1]]


def by_work(table: str) -> dict[str, list[str]]:
    """Returns a table's lines, by the work in their command."""
    works: dict[str, list[str]] = {}
    for line in table.splitlines()[2:]:
        command = re.search(r'--only (\w+)', line)
        if command:
            lines = works.setdefault(command[1], [])
        lines.append(line)
    return works


def rows_of(table: str, words: dict[str, str],
            titles: dict[str, str]) -> dict[str, dict[str, str]]:
    """Returns the rows of `words`, each with its figures by service and
    version. `titles` has their first cells in `table`."""
    figures: dict[str, dict[str, str]] = {}
    for line in table.splitlines()[2:]:
        title, ours, peer, theirs, *_ = cells_of(line)
        if title:
            row = figures.setdefault(title, {'Baton': ours})
        name = peer.partition(' ')[0]
        if name in COLUMNS:
            row[peer + (', one node' if name in ONE_NODE else '')] = theirs
    return {text: dict(sorted(figures[titles[key]].items(),
                              key=lambda item: place_of(item[0])))
            for key, text in words.items()}


def place_of(service: str) -> int:
    return COLUMNS.index(re.split('[ ,]', service)[0])


def quote(table: str, words: dict[str, str], titles: dict[str, str]) -> str:
    """Returns the rows of `words` with a column for each service."""
    rows = rows_of(table, words, titles)
    services = sorted({name for row in rows.values() for name in row},
                      key=place_of)
    return '\n'.join(map(line_of, [
        ['work', *services], ['---'] * (1 + len(services)),
        *([text, *(row.get(name, '') for name in services)]
          for text, row in rows.items())]))


def chart_of(table: str, titles: dict[str, str]) -> str:
    return chart.draw(rows_of(table, PANELS, titles))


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


def write_all(table: str, titles: dict[str, str]) -> None:
    write(PAGE, table)
    for path, words in QUOTES.items():
        write(path, quote(table, words, titles))
    with open(os.path.join(wire.ROOT, CHART), 'w', encoding='utf-8') as file:
        file.write(chart_of(table, titles))
