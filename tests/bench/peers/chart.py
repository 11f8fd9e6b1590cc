"""Draws figures of the comparison as one SVG, with a panel of bars for each
work. Like growth_plot.py, it follows the reader's light or dark scheme."""
import re

from growth_plot import box, picture, text

WIDTH, MARGIN, GAP, TOP = 800, 16, 12, 48
CARD_W = (WIDTH - 2 * MARGIN - GAP) / 2
HEAD_H, LINE_H = 58, 22
# A bar lies between the service's name and its figure.
NAME_W, BAR_W = 156, 135


def number_of(figure: str) -> float:
    return float(re.sub(r'[^\d.]', '', figure))


def panel(title: str, figures: dict[str, str], height: float) -> list[str]:
    """The axis is linear and begins at 0, so the bars' lengths compare."""
    most = max(map(number_of, figures.values()))
    better = 'more' if figures['Baton'].endswith('/s') else 'less'
    parts = [box(0, 0, (CARD_W, height), 'card', 8),
             text(14, 26, title, 'ink head'),
             text(14, 44, better + ' is better')]
    for line, (name, figure) in enumerate(figures.items()):
        y = HEAD_H + line * LINE_H
        length = max(BAR_W * number_of(figure) / most, 1)
        bar, words = (('write', 'ink value') if name == 'Baton'
                      else ('soft faint', 'soft'))
        parts += [text(14, y + 11, name, words),
                  box(NAME_W, y, (length, 14), bar),
                  text(NAME_W + length + 6, y + 11, figure, words)]
    return parts


def draw(works: dict[str, dict[str, str]]) -> str:
    """`works`: for each panel's title, the figures by service."""
    title = 'Baton beside other services: one run on one machine, all with TLS'
    parts = [text(MARGIN, 31, title, 'ink lead')]
    panels = list(works.items())
    y = TOP
    for first in range(0, len(panels), 2):
        pair = panels[first:first + 2]
        height = HEAD_H + LINE_H * max(len(bars) for _, bars in pair) + 6
        for column, (head, bars) in enumerate(pair):
            parts += ['<g transform="translate(%g %g)">'
                      % (MARGIN + column * (CARD_W + GAP), y),
                      *panel(head, bars, height), '</g>']
        y += height + GAP
    return picture(title, (WIDTH, y - GAP + MARGIN), parts)
