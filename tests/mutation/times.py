"""Keeps the measured times in times.txt, and draws CI's sample from them."""
import os
import random
from typing import NamedTuple

PATH = os.path.join(os.path.dirname(os.path.abspath(__file__)), 'times.txt')
HEADER = '''\
# CPU seconds for each mutant, written by `./dev mutants --record`.
# swarm: until a seed from 1 on detected it; ">N": no seed did within N seconds.
# test: its whole test in --sample, including the build; "-": it didn't pass.
# mutant                                swarm    test
'''
SAMPLE_SECONDS = 60
# Any change of behaviour alters what the fixed seeds do. A mutant that was
# found this quickly stays far within the bounds in seeds even then.
TEST_SECONDS_MAX = 15


class Times(NamedTuple):
    swarm: str
    test: str


def read() -> dict[str, Times]:
    with open(PATH, encoding='utf-8') as file:
        rows = [line.split() for line in file if not line.startswith('#')]
    return {name: Times(swarm, test) for name, swarm, test in rows}


def write(table: dict[str, Times]) -> None:
    with open(PATH, 'w', encoding='utf-8') as file:
        file.write(HEADER + ''.join(
            f'{name:37} {swarm:>7} {test:>7}\n'
            for name, (swarm, test) in sorted(table.items())))


def eligible(table: dict[str, Times]) -> dict[str, float]:
    """Returns the mutants that a sample may contain, with their costs."""
    return {name: float(test) for name, (_, test) in table.items()
            if test != '-' and float(test) <= TEST_SECONDS_MAX}


def sample(costs: dict[str, float], commit: str) -> list[str]:
    names = sorted(costs)
    random.Random(commit).shuffle(names)
    while sum(costs[name] for name in names) > SAMPLE_SECONDS:
        names.pop()
    return names
