"""Searches seeds for evidence that the simulator detects a mutant."""
from collections.abc import Callable, Iterator
from typing import NamedTuple

from mutation.patches import Mutant
from mutation.runs import Outcome, Run, Runner

# A disabled fault must be absent from this many seeds that normally have it.
COUNTER_SEEDS = 3


class Space(NamedTuple):
    """Where to search, and the CPU seconds after which no seed is started."""
    words: tuple[str, ...]
    seeds: range
    seconds: float


class Found(NamedTuple):
    rule: str
    seed: int
    seconds: float


class Search:
    """One of the three for_ methods does the search. Afterwards, `found` is the
    first detection, and `missing` describes the evidence that is still lacking.
    `report` receives each run that the unchanged simulator `product` fails."""

    def __init__(self, runner: Runner, space: Space, product: str,
                 report: Callable[[Run, Outcome], None]) -> None:
        self.runner = runner
        self.space = space
        self.product = product
        self.report = report
        self.seconds = 0.0
        self.found: Found | None = None
        self.missing = 'no rule detects it'

    def seeds(self) -> Iterator[int]:
        """Begins at the first detection, since earlier seeds broke no rule."""
        deadline = self.seconds + self.space.seconds
        first = self.found.seed if self.found else self.space.seeds.start
        for seed in range(first, self.space.seeds.stop):
            if self.seconds >= deadline:
                return
            yield seed

    def run(self, program: str, seed: int,
            rules: list[str] | None = None) -> Outcome:
        run = Run(program, self.space.words, seed,
                  tuple(rule.split()[0] for rule in rules or ()))
        outcome = self.runner.outcome(run)
        self.seconds += outcome.seconds
        if program == self.product and outcome.failed:
            self.report(run, outcome)
        return outcome

    def product_passes(self, seed: int) -> bool:
        return self.run(self.product, seed).verdict == 'pass'

    def for_bug(self, mutant: Mutant, program: str) -> None:
        """Any rule may be the first to fail, since that depends on the seed.
        The rules that the patch names must then detect the bug on their own."""
        for seed in self.seeds():
            outcome = self.run(program, seed)
            found = Found(outcome.rule, seed, self.seconds)
            if outcome.failed and self.product_passes(seed):
                break
        else:
            return
        self.found, self.missing = found, ''
        for rules in [mutant.killers, *mutant.hides]:
            if not outcome.breaks(rules) and not any(
                    self.run(program, seed, rules).breaks(rules)
                    and self.product_passes(seed) for seed in self.seeds()):
                self.missing = (f'{found.rule} detects it, but not '
                                + ' or '.join(rules))
                return

    def for_disabled_rule(self, victim: Mutant, with_rule: str,
                          without_rule: str) -> None:
        """Both programs contain the bug of `victim`."""
        self.missing = f'it makes no difference to {victim.name}'
        for seed in self.seeds():
            outcome = self.run(with_rule, seed)
            if (outcome.breaks(victim.killers) and self.product_passes(seed)
                    and self.run(without_rule, seed).rule != outcome.rule):
                self.found = Found('no ' + outcome.rule, seed, self.seconds)
                self.missing = ''
                return

    def for_disabled_fault(self, counter: str, program: str) -> None:
        self.missing = f'too few seeds count {counter} even without the patch'
        compared = 0
        for seed in self.seeds():
            if counter not in self.run(self.product, seed).counters:
                continue
            if counter in self.run(program, seed).counters:
                self.missing = f'seed {seed} still counts {counter}'
                return
            compared += 1
            if compared == COUNTER_SEEDS:
                self.found = Found('no ' + counter, seed, self.seconds)
                self.missing = ''
                return
