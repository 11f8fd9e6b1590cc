"""Writes the comparison's table to tests/bench/README.md, and the tables that
quote it. That page is the only store of figures: a work that wasn't measured
keeps its lines there, and the quotes are made from the page."""
import os
import re

import wire

PAGE = 'tests/bench/README.md'
BEGIN = '<!-- ./dev bench peers --table makes this table -->\n'
END = '<!-- end -->'
# In the last cell of lines from a run without TLS and access control.
PLAIN = 'without TLS'
COLUMNS = {'Baton': 'Baton', 'etcd': 'etcd', 'ZooKeeper': 'ZooKeeper',
           'NATS': 'NATS', 'Redis': 'Redis, one node',
           'Valkey': 'Valkey, one node'}
# The rows that each page quotes, with its words for them.
QUOTES = {
    'README.md': {
        'open': 'durable writes, 1,000 in flight',
        'leader': 'linearizable reads, 1,000 in flight',
        'one': 'a single write'},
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


def updated(old: str, new: str, order: list[str]) -> str:
    """Returns the old table with the works of the new one."""
    works = by_work(old) | by_work(new)
    return '\n'.join(new.splitlines()[:2] + [
        line for work in order for line in works.get(work, [])])


def quote(table: str, words: dict[str, str], titles: dict[str, str]) -> str:
    """Returns the rows of `words` with a column for each service. `titles` has
    their first cells in `table`. Of several runs of a work, only the first
    counts: the others had another figure for Baton."""
    figures: dict[str, dict[str, str]] = {}
    plain = set()
    for line in table.splitlines()[2:]:
        title, ours, peer, theirs, *_, command = cells_of(line)
        if title:
            row = {'Baton': ours}
            figures.setdefault(title, row)
        if PLAIN in command:
            plain.add(title)
        row[peer] = theirs
    rows = {text + (' (%s)' % PLAIN if titles[key] in plain else ''):
            figures[titles[key]]
            for key, text in words.items() if titles[key] in figures}
    names = [name for name in COLUMNS
             if any(name in row for row in rows.values())]
    return '\n'.join(map(line_of, [
        ['work'] + [COLUMNS[name] for name in names],
        ['---'] * (1 + len(names)),
        *([text] + [row.get(name, '') for name in names]
          for text, row in rows.items())]))


def parts(path: str) -> tuple[str, str, str]:
    """Returns a page's text before its table, the table, and the rest."""
    with open(os.path.join(wire.ROOT, path), encoding='utf-8') as file:
        before, rest = file.read().split(BEGIN)
    table, after = rest.split(END, 1)
    return before, table.strip(), after


def write(path: str, table: str) -> None:
    before, _, after = parts(path)
    with open(os.path.join(wire.ROOT, path), 'w', encoding='utf-8') as file:
        file.write('%s%s\n%s\n\n%s%s' % (before, BEGIN, table, END, after))


def write_all(new: str, order: list[str], titles: dict[str, str]) -> None:
    table = updated(parts(PAGE)[1], new, order)
    write(PAGE, table)
    for path, words in QUOTES.items():
        write(path, quote(table, words, titles))
