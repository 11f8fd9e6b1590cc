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
COLUMNS = ('Baton', 'etcd', 'ZooKeeper', 'NATS', 'Redis', 'Valkey')
ONE_NODE = ('Redis', 'Valkey')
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


def peer_of(cell: str) -> tuple[str, str]:
    """Returns a peer's name, and its version if the cell has one."""
    named = re.fullmatch(r'(.*) (\d[\d.]*)', cell)
    return (named[1], named[2]) if named else (cell, '')


def unfolded(lines: list[str]) -> list[list[str]]:
    """Returns each line's cells, with the work, Baton's figure and the command
    that it shares with the line above."""
    rows: list[list[str]] = []
    for cells in map(cells_of, lines):
        rows.append(cells if cells[0] else
                    rows[-1][:2] + cells[2:-1] + rows[-1][-1:])
    return rows


def with_other_peers(old: list[str], new: list[str]) -> list[str]:
    """Returns a work's new lines. A peer that didn't run keeps its line, under
    Baton's figure of its own run, unless that run had no TLS."""
    rows = unfolded(new)
    titles = [row[0] for row in rows]
    measured = {(row[0], peer_of(row[2])[0]) for row in rows}
    rows += [row for row in unfolded(old)
             if row[0] in titles and row[2] and PLAIN not in row[-1]
             and (row[0], peer_of(row[2])[0]) not in measured]
    rows.sort(key=lambda row: titles.index(row[0]))
    return [line_of(['', '', *row[2:-1], ''] if row[:2] == above[:2] else row)
            for above, row in zip([['']] + rows, rows)]


def updated(old: str, new: str, order: list[str]) -> str:
    """Returns the old table with the works of the new one."""
    works = by_work(old)
    for work, lines in by_work(new).items():
        works[work] = with_other_peers(works.get(work, []), lines)
    return '\n'.join(new.splitlines()[:2] + [
        line for work in order for line in works.get(work, [])])


def column(name: str, figures: list[tuple[str, str]]) -> list[str]:
    """Returns a service's column for its figures and their versions. The head
    has the first version, and a figure of another one names its own."""
    first = next(version for figure, version in figures if figure)
    head = ('%s %s' % (name, first)).strip()
    return [head + (', one node' if name in ONE_NODE else ''), '---'] + [
        '%s (%s %s)' % (figure, name, version) if figure and version != first
        else figure for figure, version in figures]


def quote(table: str, words: dict[str, str], titles: dict[str, str]) -> str:
    """Returns the rows of `words` with a column for each service. `titles` has
    their first cells in `table`. Of several runs of a work, only the first
    counts: the others had another figure for Baton."""
    figures: dict[str, dict[str, tuple[str, str]]] = {}
    plain = set()
    for line in table.splitlines()[2:]:
        title, ours, peer, theirs, *_, command = cells_of(line)
        if title:
            row = {'Baton': (ours, '')}
            figures.setdefault(title, row)
        if PLAIN in command:
            plain.add(title)
        name, version = peer_of(peer)
        row[name] = (theirs, version)
    rows = {text + (' (%s)' % PLAIN if titles[key] in plain else ''):
            figures[titles[key]]
            for key, text in words.items() if titles[key] in figures}
    columns = [['work', '---', *rows]] + [
        column(name, [row.get(name, ('', '')) for row in rows.values()])
        for name in COLUMNS if any(name in row for row in rows.values())]
    return '\n'.join(line_of(list(cells)) for cells in zip(*columns))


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


def write_all(new: str, order: list[str], titles: dict[str, str]) -> None:
    table = updated(parts(PAGE)[1], new, order)
    write(PAGE, table)
    for path, words in QUOTES.items():
        write(path, quote(table, words, titles))
