"""The cost of requests: instructions and allocations of three nodes that open
10,000 sessions, and look up their leaders (tests/bench/turn_bench.c), with and
without access control. Valgrind counts both exactly, so a busy machine doesn't
matter."""
import collections
import os
import re
import subprocess
import sys

from cases import Skip, must, run_in_folders

PROGRAM = 'build/release/tests/bench/turn_bench'
# Counting is switched on in a node's turn, and off again in the client that
# reads its answers.
TOGGLES = ('turn_begin', 'turn_input', 'turn_store', 'turn_end', 'answered')
# Instructions for each request, on all three nodes, by this compiler. If a
# change saves some, write the new figure here. If it needs more, say what for.
COMPILER = 'gcc 16'
# The program's phases in their order: name, requests, instructions.
# About 13,000 of an open are for its three records in the timeline.
PHASES = (('open', 10000, 77900),
          ('look-up', 10000, 2135),
          ('look-up by HTTP', 200, 7340),
          ('look-up by HTTP at a follower', 200, 7640),
          ('the end of a checkpoint', 0, 0),
          ('turning access control on', 0, 0),
          ('open with access control, without a checkpoint', 1000, 68200),
          ('look-up with access control', 1000, 2130))
TOLERANCE = 0.03
ALLOCATORS = ('malloc', 'calloc', 'realloc', 'aligned_alloc')


def compiler():
    said = subprocess.run(['gcc', '-dumpversion'], stdout=subprocess.PIPE,
                          text=True, check=True)
    return 'gcc ' + said.stdout.strip().split('.')[0]


def counted(folder):
    """Runs the program. Returns the files with the counts of its phases."""
    path = os.path.join(folder, 'counts')
    subprocess.run(
        ['valgrind', '--tool=callgrind', '--callgrind-out-file=' + path,
         '--dump-before=next_phase*']
        + ['--toggle-collect=' + name for name in TOGGLES] + [PROGRAM],
        stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=True)
    return ['%s.%d' % (path, i + 1) for i in range(len(PHASES))]


def allocations(lines):
    """Returns {file: allocations} of those that the nodes' own code makes.
    Callgrind names a file or function once, and uses its number from then
    on."""
    names, found = {}, collections.Counter()
    file = called = ''
    for line in lines:
        named = re.match(r'(f[lie]|cf[li]|c?fn)=\((\d+)\)(?: (.*))?$', line)
        if named:
            what, number, name = named.groups()
            name = names.setdefault((what.endswith('n'), number), name)
            if what == 'cfn':
                called = name
            elif what in ('fl', 'fi', 'fe'):
                file = name
        elif line.startswith('calls=') and called in ALLOCATORS:
            found[file] += int(line[len('calls='):].split()[0])
    return {file: n for file, n in found.items()
            if re.search(
                r'(^|/)(node|raft|store|session|host|domain|proto|util)'
                r'/.*\.[ch]$', file)}


def instructions(path):
    """Returns those of a phase. Nothing may be allocated."""
    with open(path, encoding='utf-8') as file:
        lines = file.read().splitlines()
    made = allocations(lines)
    must(not made, 'allocations: %s' % made)
    return next(int(line.split()[1]) for line in lines
                if line.startswith(('summary:', 'totals:')))


def opens_and_look_ups(folder):
    found = [(name, instructions(path) // requests, expected)
             for (name, requests, expected), path
             in zip(PHASES, counted(folder)) if requests > 0]
    said = '; '.join('%s: %d instructions, known: %d' % one for one in found)
    if compiler() != COMPILER:
        raise Skip('%s; but those are for %s' % (said, COMPILER))
    must(all(abs(n - expected) <= TOLERANCE * expected
             for _, n, expected in found), said)


if __name__ == '__main__':
    sys.exit(run_in_folders(opens_and_look_ups))
