#!/usr/bin/env python3
"""Checks that the files of a part never call each other in a circle. So a
function can't come back into a file whose state is half changed.

    tests/directions.py   prints each part's files, callers before callees

The calls are read from the symbols of the plain objects, so a function
whose address is taken counts, too."""
import glob
import graphlib
import os
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
PARTS = (('client',), ('relay/hub',), ('relay/api', 'relay/webhook'))

# For each file: the names that it defines, and those that it needs.
Symbols = dict[str, tuple[set[str], set[str]]]


def symbols_of(source: str) -> tuple[set[str], set[str]]:
    made = subprocess.run(
        ['nm', '--extern-only', '--format=posix',
         os.path.join(ROOT, 'build/plain', source[:-len('c')] + 'o')],
        stdout=subprocess.PIPE, text=True, check=True)
    pairs = [line.split()[:2] for line in made.stdout.splitlines()]
    return ({name for name, kind in pairs if kind != 'U'},
            {name for name, kind in pairs if kind == 'U'})


def symbols_in(folders: tuple[str, ...]) -> Symbols:
    return {source: symbols_of(source) for folder in folders
            for source in sorted(glob.glob(folder + '/**/*.c', root_dir=ROOT,
                                           recursive=True))
            if '/examples/' not in source}


def order(symbols: Symbols) -> list[str]:
    """Returns the files, callers first. Raises graphlib.CycleError."""
    callers = {callee: [caller for caller, (_, needed) in symbols.items()
                        if needed & defined]
               for callee, (defined, _) in symbols.items()}
    return list(graphlib.TopologicalSorter(callers).static_order())


def circle(symbols: Symbols) -> str:
    """Returns the calls of one circle as text; empty: there is none."""
    try:
        order(symbols)
    except graphlib.CycleError as error:
        files = error.args[1]
        return 'these files call each other in a circle:\n' + ''.join(
            '  %s calls %s of %s\n' % (
                caller, min(symbols[caller][1] & symbols[callee][0]), callee)
            for caller, callee in zip(files, files[1:], strict=False))
    return ''


def check() -> str:
    """Returns the problems as text."""
    return ''.join(circle(symbols_in(part)) for part in PARTS)


if __name__ == '__main__':
    if wrong := check():
        sys.exit(wrong)
    print('\n\n'.join('\n'.join(order(symbols_in(part))) for part in PARTS))
