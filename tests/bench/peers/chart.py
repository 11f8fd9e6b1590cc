"""Draws figures of the comparison as one SVG, with a panel of bars for each
work. Like growth_plot.py, it follows the reader's light or dark scheme."""
import re
from typing import NamedTuple

from growth_plot import box, picture, text

WIDTH, MARGIN, GAP = 800, 16, 12
CARD_W = (WIDTH - 2 * MARGIN - GAP) / 2
NOTE_H, HEAD_H, LINE_H = 16, 58, 22
# A bar lies between the service's name and its figure.
NAME_W, BAR_W = 156, 135


class Section(NamedTuple):
    """`panels`: for each panel's title, the figures by service."""
    title: str
    notes: list[str]
    panels: dict[str, dict[str, str]]


def number_of(figure: str) -> float:
    return float(re.sub(r'[^\d.]', '', figure))


def panel(title: str, figures: dict[str, str], height: float) -> list[str]:
    """The axis is linear and begins at 0, so the bars' lengths compare."""
    most = max(map(number_of, figures.values()))
    better = 'more' if next(iter(figures.values())).endswith('/s') else 'less'
    parts = [box(0, 0, (CARD_W, height), 'card', 8),
             text(14, 26, title, 'ink head'),
             text(14, 44, better + ' is better')]
    for line, (name, figure) in enumerate(figures.items()):
        y = HEAD_H + line * LINE_H
        length = max(BAR_W * number_of(figure) / most, 1)
        bar, words = (('write', 'ink value') if name.startswith('Baton')
                      else ('soft faint', 'soft'))
        parts += [text(14, y + 11, name, words),
                  box(NAME_W, y, (length, 14), bar),
                  text(NAME_W + length + 6, y + 11, figure, words)]
    return parts


def section(one: Section, top: float) -> tuple[list[str], float]:
    """Returns its parts, and the place below it."""
    parts = [text(MARGIN, top + 20, one.title, 'ink head')]
    y = top + 24
    for note in one.notes:
        y += NOTE_H
        parts.append(text(MARGIN, y, note))
    y += GAP
    panels = list(one.panels.items())
    for first in range(0, len(panels), 2):
        pair = panels[first:first + 2]
        height = HEAD_H + LINE_H * max(len(bars) for _, bars in pair) + 6
        for column, (head, bars) in enumerate(pair):
            parts += ['<g transform="translate(%g %g)">'
                      % (MARGIN + column * (CARD_W + GAP), y),
                      *panel(head, bars, height), '</g>']
        y += height + GAP
    return parts, y


def draw(sections: list[Section]) -> str:
    parts: list[str] = []
    y: float = GAP
    for one in sections:
        if one.panels:
            more, y = section(one, y)
            parts += more
    return picture('Baton beside other services, on one machine',
                   (WIDTH, round(y) - GAP + MARGIN), parts)
