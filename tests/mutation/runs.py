"""Runs single seeds in a simulator, and remembers their results. So a search
that is repeated with more time costs only its additional seeds."""
import json
import os
from typing import NamedTuple

from mutation.cpu import Budget
from mutation.patches import Broken

# A planted bug may loop forever. The simulator calls such a run undecided.
RUN_SECONDS_MAX = 30


class Run(NamedTuple):
    """`words` go before the seed on the command line. If `rules` isn't empty,
    the simulator checks only those rules."""
    program: str
    words: tuple[str, ...]
    seed: int
    rules: tuple[str, ...] = ()

    def command(self) -> list[str]:
        return [self.program, *self.words, str(self.seed)]


class Outcome(NamedTuple):
    verdict: str
    rule: str
    text: str
    counters: dict[str, int]
    seconds: float

    @property
    def failed(self) -> bool:
        return self.verdict in ('unsafe', 'not live')

    def breaks(self, rules: list[str]) -> bool:
        """`rules` have the form of a patch's Killed-by field."""
        return self.failed and any(
            name == self.rule and text in self.text
            for name, _, text in (rule.partition(' ') for rule in rules))


class Runner:
    def __init__(self, budget: Budget) -> None:
        self.budget = budget
        self.outcomes: dict[Run, Outcome] = {}

    def outcome(self, run: Run) -> Outcome:
        if run not in self.outcomes:
            self.outcomes[run] = self.simulate(run)
        return self.outcomes[run]

    def simulate(self, run: Run) -> Outcome:
        env = dict(os.environ, BATON_SIM_RULES=' '.join(run.rules))
        if not run.rules:
            del env['BATON_SIM_RULES']
        done = self.budget.run(
            ['prlimit', f'--cpu={RUN_SECONDS_MAX}:', '--core=0', *run.command(),
             '--json'], env)
        # A sweep prints a line for each latency.
        results = [json.loads(line) for line in done.output.splitlines()
                   if line.startswith('{')]
        if not results:
            raise Broken(f'{" ".join(run.command()[1:])} exited with code '
                         f'{done.code}: {done.output.strip()}')
        result = next((one for one in results if one['verdict'] != 'pass'),
                      results[0])
        counters = {name: count for name, count
                    in result.get('coverage', {}).items() if count}
        return Outcome(result['verdict'], result.get('invariant', ''),
                       result.get('text', ''), counters, done.seconds)
