"""Tables of figures beside their goals, for apps.py and servers.py."""
import statistics
from typing import Any, NamedTuple, Sequence

import pages
from relay import machine

Found = dict[str, Any]           # a round's figures, sizes and versions
Rounds = dict[str, list[Found]]  # by work

HEAD = ['work', 'Baton', 'beside', '', 'ratio', 'goal', 'met', 'command']


class Row(NamedTuple):
    """`ours` and `theirs` name figures of the work. The texts may name its
    sizes and versions. With `theirs`, the goal is for the ratio. A row without
    a text adds another peer to the row above."""
    work: str
    text: str
    ours: str
    unit: str
    most: float | None = None
    least: float | None = None
    theirs: str = ''
    peer: str = ''


def number(value: float) -> str:
    return format(round(value), ',') if value >= 100 else '%.3g' % value


def spread(values: list[float], unit: str = '') -> str:
    return '%s%s (%s to %s)' % (number(statistics.median(values)), unit,
                                number(min(values)), number(max(values)))


def goal_cells(row: Row, judged: list[float]) -> list[str]:
    value = statistics.median(judged)
    if row.most is not None:
        goal, met = 'at most ' + number(row.most), value <= row.most
    elif row.least is not None:
        goal, met = 'at least ' + number(row.least), value >= row.least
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
    return [text, text and number(statistics.median(ours)) + row.unit,
            row.peer.format(**rounds[0]),
            number(statistics.median(theirs)) + row.unit, spread(ratios),
            *goal_cells(row, ratios)]


def table(rows: Sequence[Row], rounds: Rounds) -> str:
    lines = [HEAD, ['---'] * len(HEAD)]
    last = None
    for row in rows:
        found = rounds.get(row.work)
        if found and (row.text or row.theirs in found[0]):
            lines.append(cells(row, found) + [
                '' if row.work == last else '`--only %s`' % row.work])
            last = row.work
    return '\n'.join(map(pages.line_of, lines))


def about_machine() -> str:
    return ('%(cpu)s, %(cores)d cores; Linux %(linux)s, Node.js %(node)s; '
            'load average before the last run: %(load_before).1f.' % machine())
