"""The parts of ./dev soak: their shares of the time, and their commands."""
import itertools
import math
import random
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import readers
import run
import suite
from checks import catalog
from mutation.builds import STEPS
from rows import CORES, SOAK, Test

# Commands finish the work that they have begun. After this time, they hang.
OVERTIME_SECONDS = 1200
# A shorter swarm can miss a rare situation by chance.
COVERED_SECONDS = 500
# The browser simulator reports only at its end, so Ctrl-C loses one slice.
WEB_SLICE_SECONDS = 20
WEB_SLICE_SEEDS = 10000
WEB_MODES = ('', '--roles', '--bursts', '--roles --slow-apps',
             '--roles --no-locks --without busy-disk')
FAULT_MODES = ('', '--users 3 --workers', '--lasting', '--pages chromium',
               '--nodes 5 --tls')
# A shorter run of faults is often undecided, because too little happens.
FAULT_SECONDS = 160


class Step(NamedTuple):
    """`again` repeats the whole step. readers.py may find a shorter command."""
    test: Test
    again: str


class Part(NamedTuple):
    """`plan` takes the part's seconds and a seed. Its steps fill that time,
    unless `cut_off` is set: then no further step starts when the time is up."""
    name: str
    share: int
    unit: str  # of the count in the summary
    plan: Callable[[float, int], Iterator[Step]]
    cut_off: bool = False


def step(name: str, line: str, seconds: float, read: readers.Reader, *,
         again: str = '', targets: Sequence[str] = (),
         needs: Sequence[str] = (), cores: int = CORES) -> Step:
    return Step(Test('soak/' + name, SOAK, [line.split()], read, targets, needs,
                     seconds=int(seconds) + OVERTIME_SECONDS, cores=cores),
                ' '.join((again or line).split()))


def swarm(name: str, seconds: float, seed: int) -> Iterator[Step]:
    program = 'build/release/sim/' + name
    yield step(name, f'{program} swarm --seeds {seed}..{seed + 100000000} '
               f'--seconds {math.ceil(seconds)} --jobs {CORES}'
               + ' --covered' * (seconds >= COVERED_SECONDS),
               seconds, readers.swarm(program), targets=[program])


def web(seconds: float, seed: int) -> Iterator[Step]:
    rounds = max(math.ceil(seconds / WEB_SLICE_SECONDS), len(WEB_MODES))
    draw = random.Random(seed)
    for mode in itertools.islice(itertools.cycle(WEB_MODES), rounds * CORES):
        first = draw.randrange(1 << 31)  # its seeds have 32 bits
        command = f'node web/test/sim/run.mjs {mode}'.strip()
        yield step(f'web-{first}',
                   f'{command} --seconds {seconds / rounds:.1f} '
                   f'{first}-{first + WEB_SLICE_SEEDS}', seconds,
                   readers.web(command), needs=['modules web'], cores=1)


def mutants(seconds: float, seed: int) -> Iterator[Step]:
    options = f'--from {seed} --minutes {seconds * CORES / 60:g} --jobs {CORES}'
    # It counts CPU time, of which a busy machine gives it less.
    yield step('mutants', f'python3 tests/mutants.py --no-build {options}',
               4 * seconds, readers.mutants, again='./dev mutants ' + options,
               targets=[STEPS])


def fuzzers(seconds: float, _seed: int) -> Iterator[Step]:
    names = [name.removesuffix('_fuzz') for name in catalog.fuzz()]
    each = math.ceil(seconds / math.ceil(len(names) / CORES))
    for name in names:
        program = f'build/fuzz/tests/fuzz/{name}_fuzz'
        again = f'./dev fuzz {name} {each}'
        yield step('fuzz-' + name, again + ' --no-build', each,
                   readers.fuzzer(program), again=again, targets=[program],
                   needs=['fuzz_tools'], cores=1)


def faults(seconds: float, seed: int) -> Iterator[Step]:
    count = min(max(int(seconds / FAULT_SECONDS), 1), len(FAULT_MODES))
    modes = random.Random(seed).sample(FAULT_MODES, count)
    for number, mode in enumerate(modes, seed):
        options = f'{mode} --minutes {seconds / count / 60:g} --seed {number}'
        yield step(f'faults-{number}',
                   'python3 tests/fault/faults.py ' + options,
                   seconds, readers.faults, again='./dev faults ' + options,
                   targets=['bin', 'faults', 'library'],
                   needs=['fault_tools', 'sdk', 'modules web', *suite.CHROMIUM])


def churn(seconds: float, _seed: int) -> Iterator[Step]:
    yield step('churn', f'tests/soak/churn.py --minutes {seconds / 60:g}',
               seconds, readers.churn, targets=['bin'])


def tier(_seconds: float, seed: int) -> Iterator[Step]:
    tests = [test for test in suite.all_tests(run.arguments(['--soak']))
             if test.tier == SOAK]
    random.Random(seed).shuffle(tests)
    for test in tests:
        yield Step(test, './dev test ' + test.title)


PARTS = (
    Part('sim', 20, 'seeds passed', lambda *given: swarm('baton-sim', *given)),
    Part('store', 5, 'seeds passed',
         lambda *given: swarm('baton-sim-lmdb', *given)),
    Part('web', 7, 'seeds passed', web),
    Part('mutants', 20, 'found by the swarm', mutants),
    Part('fuzz', 8, 'inputs', fuzzers),
    Part('faults', 15, 'runs passed', faults),
    Part('churn', 7, 'visits without a leak', churn),
    Part('tests', 18, 'cases passed', tier, cut_off=True))
