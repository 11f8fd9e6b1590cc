#!/usr/bin/env python3
"""Tests the verdicts of ./dev mutants, with scripted results in place of a
simulator."""
import sys

import cases
from cases import must
from mutation import patches, times
from mutation.cpu import Budget
from mutation.runs import Outcome, Run, Runner
from mutation.search import Search, Space

# The rules that each program breaks with each seed, in their order.
Broken = dict[tuple[str, int], list[str]]


class Scripted(Runner):
    def __init__(self, broken: Broken) -> None:
        super().__init__(Budget())
        self.broken = broken

    def simulate(self, run: Run) -> Outcome:
        for rule in self.broken.get((run.program, run.seed), []):
            if not run.rules or rule in run.rules:
                return Outcome('unsafe', rule, '', {}, 1)
        return Outcome('pass', '', '', {}, 1)


def search(broken: Broken, seconds: float = 60) -> tuple[Search, list[int]]:
    """Searches for a bug that R2 must detect. Also returns the findings."""
    reported: list[int] = []
    made = Search(Scripted(broken), Space((), range(1, 10), seconds), 'product',
                  lambda run, _: reported.append(run.seed))
    made.for_bug(patches.named('02-vote-before-disk'), 'mutant')
    return made, reported


def a_seed_that_the_product_fails_is_a_finding(_: None) -> None:
    made, reported = search({('mutant', 2): ['R2'], ('product', 2): ['L4']})
    must(not made.found and reported == [2], (made.found, reported))


def the_named_rule_may_fail_second(_: None) -> None:
    made, _ = search({('mutant', 3): ['L4', 'R2']})
    must(made.found == ('L4', 3, 3) and not made.missing, made.missing)


def another_rule_alone_is_not_enough(_: None) -> None:
    made, _ = search({('mutant', 3): ['L4']})
    must(made.missing == 'L4 detects it, but not R2', made.missing)


def a_search_stops_at_its_time(_: None) -> None:
    made, _ = search({('mutant', 5): ['R2']}, seconds=4)
    must(not made.found and made.seconds == 4, made.seconds)


def samples_rotate_through_the_proven_mutants(_: None) -> None:
    proven = {str(number): times.Times('1', '10') for number in range(20)}
    costs = times.eligible(proven | {'missed': times.Times('>60', '-'),
                                     'rare': times.Times('50', '51')})
    samples = [times.sample(costs, str(commit)) for commit in range(50)]
    must(samples[7] == times.sample(costs, '7'), 'a commit has one sample')
    must({len(sample) for sample in samples} == {6}, 'each takes a minute')
    must(set().union(*samples) == set(proven), 'all take their turn')


if __name__ == '__main__':
    sys.exit(cases.run_with(
        None, a_seed_that_the_product_fails_is_a_finding,
        the_named_rule_may_fail_second, another_rule_alone_is_not_enough,
        a_search_stops_at_its_time, samples_rotate_through_the_proven_mutants))
