"""Draws the figures of growth.py as one SVG: a panel for each size, and one for
the waits. The picture has its own background, and follows the reader's light or
dark scheme."""
import dataclasses
import math
from typing import Any, Callable
from xml.sax.saxutils import escape

Rows = list[dict[str, Any]]

WIDTH, HEIGHT = 960, 1100
MARGIN, TOP, GAP = 20, 104, 12
CARD_W = (WIDTH - 2 * MARGIN - 2 * GAP) / 3
CARD_H = 250
WAITS_H = HEIGHT - TOP - MARGIN - 2 * (CARD_H + GAP)
# All panels share one logarithmic axis, so that their slopes compare.
LOW_US, HIGH_US = 0.1, 1000
BOUND_MS = 50

LIGHT = {'page': '#ffffff', 'card': '#f6f8fa', 'grid': '#d8dee4',
         'ink': '#1f2328', 'soft': '#59636e', 'write': '#0969da',
         'read': '#bc4c00', 'bound': '#cf222e'}
DARK = {'page': '#0d1117', 'card': '#161b22', 'grid': '#30363d',
        'ink': '#f0f6fc', 'soft': '#9198a1', 'write': '#58a6ff',
        'read': '#ffa657', 'bound': '#ff7b72'}
LAYOUT = '''
text{font-family:system-ui,"Segoe UI",Helvetica,Arial,sans-serif;font-size:12px}
.title{font-size:24px;font-weight:700}.lead{font-size:14px}
.head{font-size:15px;font-weight:700}.value{font-weight:700}
.middle{text-anchor:middle}.end{text-anchor:end}
path{fill:none;stroke-linecap:round;stroke-linejoin:round}
.curve{stroke-width:2.5}.dashed{stroke-width:1.2;stroke-dasharray:3 4}
.faint{opacity:.35}.wash{opacity:.09}
'''


def count(n: int) -> str:
    for unit, letter in ((10 ** 6, 'M'), (1000, 'k')):
        if n >= unit:
            return '%g%s' % (n / unit, letter)
    return str(n)


def kilobytes(n: int) -> str:
    return '%d KB' % (n // 1024) if n else '0'


@dataclasses.dataclass(frozen=True)
class Axis:
    title: str
    note: str
    label: Callable[[int], str] = count
    # Where a size lies, in any unit.
    place: Callable[[int], float] = math.log10


AXES = {
    'sessions': Axis('Sessions', 'ten for each user'),
    'groups': Axis('Groups', 'one session in each'),
    'tabs': Axis('Tabs', 'of one group, on one device'),
    'devices': Axis('Devices', 'of one user, with one tab each'),
    'relays': Axis('Relays', 'leases that share 10,000 sessions'),
    'nodes': Axis('Nodes', 'a write on each node; a read on all'),
    'values': Axis('Values', 'state for the successor', kilobytes,
                   lambda n: math.log10(max(n, 256))),
}


def colours(scheme: dict[str, str]) -> str:
    return ''.join('.%s{fill:%s}path.%s{fill:none;stroke:%s}'
                   % (name, colour, name, colour)
                   for name, colour in scheme.items())


def text(x: float, y: float, words: str, kind: str = 'soft') -> str:
    return '<text x="%.1f" y="%.1f" class="%s">%s</text>' % (x, y, kind,
                                                             escape(words))


def path(points: list[tuple[float, float]], kind: str) -> str:
    return '<path d="M%s" class="%s"/>' % (
        'L'.join('%.1f %.1f' % point for point in points), kind)


def area(points: list[tuple[float, float]], kind: str) -> str:
    return '<polygon points="%s" class="%s"/>' % (
        ' '.join('%.1f,%.1f' % point for point in points), kind)


def box(x: float, y: float, size: tuple[float, float], kind: str,
        radius: float = 2) -> str:
    return ('<rect x="%.1f" y="%.1f" width="%.1f" height="%.1f" rx="%g" '
            'class="%s"/>' % (x, y, *size, radius, kind))


def dot(x: float, y: float, kind: str) -> str:
    return '<circle cx="%.1f" cy="%.1f" r="3.5" class="%s"/>' % (x, y, kind)


def picture(title: str, size: tuple[int, int], parts: list[str]) -> str:
    return '\n'.join([
        '<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" '
        'viewBox="0 0 %d %d" role="img">' % (*size, *size),
        '<title>%s</title>' % escape(title),
        '<style>%s%s\n@media (prefers-color-scheme:dark){%s}\n</style>'
        % (LAYOUT, colours(LIGHT), colours(DARK)),
        box(0, 0, size, 'page', 12), *parts, '</svg>\n'])


def figure(value: float) -> str:
    return '%.*f' % (1 if value < 10 else 0, value)


def card(column: int, row: int, columns: int, parts: list[str]) -> str:
    return '<g transform="translate(%.1f %.1f)">\n%s\n%s\n</g>' % (
        MARGIN + column * (CARD_W + GAP), TOP + row * (CARD_H + GAP),
        box(0, 0, (columns * (CARD_W + GAP) - GAP,
                   WAITS_H if columns > 1 else CARD_H), 'card', 10),
        '\n'.join(parts))


def growth(name: str, rows: Rows) -> str:
    """Says how the cost of a write grows from the first size to the last."""
    first, last = rows[0], rows[-1]
    if name == 'values':
        return '+%.1f ns a byte' % (
            1e3 * (last['write_us'] - first['write_us']) / last['size'])
    return 'size \u00d7%s: cost \u00d7%.1f' % (
        count(last['size'] // first['size']),
        last['write_us'] / first['write_us'])


def cost_panel(name: str, rows: Rows) -> list[str]:
    axis = AXES[name]
    left, right, top, bottom = 68, CARD_W - 26, 58, CARD_H - 32
    first, last = (axis.place(rows[i]['size']) for i in (0, -1))

    def x_of(place: float) -> float:
        return left + (right - left) * (place - first) / (last - first)

    def y_of(us: float) -> float:
        share = math.log(max(us, LOW_US) / LOW_US, HIGH_US / LOW_US)
        return bottom - (bottom - top) * min(share, 1.08)

    parts = [text(14, 25, axis.title, 'head ink'), text(14, 42, axis.note),
             text(CARD_W - 14, 25, growth(name, rows), 'value write end')]
    for us, label in ((0.1, '0.1 \u00b5s'), (1, '1 \u00b5s'),
                      (10, '10 \u00b5s'), (100, '100 \u00b5s'), (1000, '1 ms')):
        parts += [path([(left - 8, y_of(us)), (right + 12, y_of(us))], 'grid'),
                  text(left - 13, y_of(us) + 4, label, 'soft end')]
    xs = [x_of(axis.place(row['size'])) for row in rows]
    for x, row in zip(xs, rows):
        parts += [path([(x, bottom), (x, bottom + 4)], 'grid'),
                  text(x, bottom + 19, axis.label(row['size']), 'soft middle')]
    if name != 'values':
        start_us = rows[0]['write_us']
        decades = min(last - first, math.log10(HIGH_US / start_us))
        linear = [(left, y_of(start_us)),
                  (x_of(first + decades), y_of(start_us * 10 ** decades))]
        measured = [(x, y_of(row['write_us'])) for x, row in zip(xs, rows)]
        parts += [area(linear + [(right, linear[1][1])] + measured[::-1],
                       'write wash'), path(linear, 'soft dashed')]
    for kind in ('read', 'write'):
        values = [row[kind + '_us'] for row in rows]
        points = [(x, y_of(us)) for x, us in zip(xs, values)]
        parts.append(path(points, 'curve ' + kind))
        parts += [dot(x, y, kind) for x, y in points]
        for (x, y), us in ((points[i], values[i]) for i in (0, -1)):
            # The box hides a grid line behind the figure.
            parts += [box(x - 13, y + 7, (26, 13), 'card'),
                      text(x, y + 18, figure(us), 'value middle ' + kind)]
    return parts


def waits_panel(rows: Rows) -> list[str]:
    width = 2 * CARD_W + GAP
    left, right, top, bottom = 132, width - 64, 58, WAITS_H - 32
    longest_ms = max(row[kind]['longest_us'] / 1e3 for row in rows
                     for kind in ('read', 'write'))
    step_ms = BOUND_MS // 2 * math.ceil(longest_ms / (4 * BOUND_MS))
    end_ms = step_ms * math.ceil(max(longest_ms, BOUND_MS) / step_ms)

    def x_of(ms: float) -> float:
        return left + (right - left) * ms / end_ms

    parts = [text(14, 25, 'A client\u2019s waits beside a million sessions',
                  'head ink'),
             text(14, 42, 'solid: 99 % of its requests; faint: the longest '
                  '(medians of the rounds)')]
    for ms in range(0, end_ms + 1, step_ms):
        parts += [path([(x_of(ms), top), (x_of(ms), bottom + 4)], 'grid'),
                  text(x_of(ms), bottom + 19, '%d ms' % ms, 'soft middle')]
    parts += [path([(x_of(BOUND_MS), top), (x_of(BOUND_MS), bottom)],
                   'bound dashed'),
              text(width - 14, 25, 'goal: %d ms' % BOUND_MS, 'value bound end')]
    pitch = (bottom - top) / len(rows)
    for i, row in enumerate(rows):
        y = top + (i + 0.5) * pitch
        parts.append(text(left - 10, y + 4, row['short'], 'ink end'))
        for kind, y_bar in (('write', y - 7), ('read', y)):
            for key, shade in (('longest_us', ' faint'), ('p99_us', '')):
                length = max(x_of(row[kind][key] / 1e3) - left, 2)
                parts.append(box(left, y_bar, (length, 6), kind + shade))
        ms = max(row[kind]['longest_us'] for kind in ('read', 'write')) / 1e3
        parts.append(text(width - 14, y + 4, figure(ms) + ' ms',
                          'value ink end'))
    return parts


def heading() -> list[str]:
    parts = [text(MARGIN, 40, 'The cost of an operation as Baton grows',
                  'title ink'),
             text(MARGIN, 62, 'Processor time of real nodes, including network '
                  'and disk. Both axes are logarithmic.', 'lead soft')]
    for x, kind, words in (
            (0, 'curve write', 'write: a leader closes, and a new tab opens'),
            (CARD_W + GAP, 'curve read', 'read: who leads, linearizable'),
            (2 * (CARD_W + GAP), 'soft dashed', 'if the cost grew linearly')):
        parts += [path([(MARGIN + x + 2, 85), (MARGIN + x + 22, 85)], kind),
                  text(MARGIN + x + 30, 89, words, 'ink')]
    return parts


def draw(rows: dict[str, Rows]) -> str:
    """`rows`: those of each name in AXES, and of 'waits'."""
    cards = [card(i % 3, i // 3, 1, cost_panel(name, rows[name]))
             for i, name in enumerate(AXES)]
    cards.append(card(1, 2, 2, waits_panel(rows['waits'])))
    return picture('The cost of an operation as Baton grows', (WIDTH, HEIGHT),
                   heading() + cards)
