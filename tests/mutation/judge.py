"""Decides which searches a mutant gets, and what their results mean."""
import math
import os
import re
import shutil
from pathlib import Path
from typing import NamedTuple

from commands import ROOT
from mutation import builds, patches
from mutation.cpu import Budget
from mutation.patches import Broken, Mutant
from mutation.runs import Outcome, Run, Runner
from mutation.search import Search, Space
from mutation.times import Times

SWARM_SEEDS = 2000
SCENARIO_SEEDS = 400


def seeds_of(scenario: str) -> range:
    """A scenario from `baton-sim shrink` is made for the seed that it names."""
    only = re.search(r'^seeds (\d+)$', Path(ROOT, scenario).read_text('utf-8'),
                     re.M)
    return (range(int(only[1]), int(only[1]) + 1) if only
            else range(1, SCENARIO_SEEDS + 1))


class Plan(NamedTuple):
    first_seed: int  # of the swarm; scenarios and sweeps have fixed seeds
    seeds_max: int
    seconds: float  # for each search
    # Runs a scenario or sweep even if the swarm has found the mutant.
    always_script: bool


class Verdict(NamedTuple):
    """`word` is ok, slow, waits, open (more time may decide it) or not ok.
    `final` is false if the swarm hasn't had its full time yet."""
    word: str
    text: str
    times: Times = Times('-', '-')
    final: bool = True


class Judge:
    """Threads may judge different mutants at once. The programs are built below
    `folder`. `findings` has the failures of the unchanged product, by the
    command that repeats them."""

    def __init__(self, plan: Plan, folder: str, budget: Budget) -> None:
        self.plan = plan
        self.folder = folder
        self.budget = budget
        self.runner = Runner(budget)
        self.builds: dict[str, list[builds.Build]] = {}
        self.findings: dict[str, str] = {}

    def report(self, run: Run, outcome: Outcome) -> None:
        command = ' '.join(run.command())
        self.findings[command] = f'{outcome.rule}: {outcome.text}'

    def programs(self, mutant: Mutant) -> list[str]:
        if mutant.name not in self.builds:
            sets = [[mutant]]
            if mutant.noticed_with:
                victim = patches.named(mutant.noticed_with)
                sets = [[victim], [victim, mutant]]
            self.builds[mutant.name] = [
                builds.Build(planted, os.path.join(
                    self.folder, mutant.name, str(number)), self.budget)
                for number, planted in enumerate(sets)]
        return [build.program for build in self.builds[mutant.name]]

    def discard(self, mutant: Mutant) -> None:
        shutil.rmtree(os.path.join(self.folder, mutant.name),
                      ignore_errors=True)

    def search(self, mutant: Mutant, space: Space) -> Search:
        space = space._replace(seeds=space.seeds[:self.plan.seeds_max])
        search = Search(self.runner, space, builds.unchanged(mutant),
                        self.report)
        programs = self.programs(mutant)
        if mutant.noticed_with:
            search.for_disabled_rule(patches.named(mutant.noticed_with),
                                     *programs)
        elif mutant.counter:
            search.for_disabled_fault(mutant.counter, *programs)
        else:
            search.for_bug(mutant, *programs)
        return search

    def swarm(self, mutant: Mutant, seconds: float) -> Search:
        first = self.plan.first_seed
        return self.search(mutant, Space(
            ('replay',), range(first, first + self.plan.seeds_max), seconds))

    def script(self, mutant: Mutant, seconds: float) -> Search | None:
        """Searches the mutant's scenario or sweep, if it has either."""
        owner = patches.named(mutant.noticed_with or mutant.name)
        if owner.sweep:
            return self.search(mutant, Space(
                ('sweep', owner.sweep, '--seed'), range(1, 2), seconds))
        if owner.scenario:
            return self.search(mutant, Space(
                ('run', owner.scenario, '--seed'), seeds_of(owner.scenario),
                seconds))
        return None

    def test(self, mutant: Mutant) -> Verdict:
        """For CI: the result doesn't depend on the speed of the machine."""
        try:
            search = (self.script(mutant, math.inf)
                      or self.swarm(mutant, math.inf))
        except Broken as why:
            return Verdict('not ok', str(why))
        return Verdict('not ok' if search.missing else 'ok', search.missing)

    def measure(self, mutant: Mutant, seconds: float) -> Verdict:
        """Gives the swarm `seconds`, which may be a part of the plan's time.
        With always_script, this includes every run that test() makes."""
        try:
            swarm = self.swarm(mutant, seconds)
            script = (self.script(mutant, self.plan.seconds)
                      if swarm.missing or self.plan.always_script else None)
        except Broken as why:
            return Verdict('not ok', str(why))
        proof = script or swarm
        final = seconds >= self.plan.seconds or bool(
            swarm.found and (script or not swarm.missing))
        text = 'swarm ' + describe(swarm)
        if script:
            name = script.space.words[1].removeprefix('sim/scenarios/')
            text += f'; {name} {describe(script)}'
        if not proof.missing:
            word = 'ok' if swarm.found else 'slow'
        elif mutant.waits:
            word, text = 'waits', 'needs ' + mutant.waits
        else:
            word = 'not ok' if final or script else 'open'
            text += '; ' + proof.missing
        cost = proof.seconds + sum(one.seconds
                                   for one in self.builds[mutant.name])
        return Verdict(word, text, Times(
            f'{swarm.found.seconds:.1f}' if swarm.found
            else f'>{swarm.seconds:.0f}',
            '-' if proof.missing else f'{cost:.1f}'), final)


def describe(search: Search) -> str:
    if not search.found:
        return f'missed it for {search.seconds:.0f} s'
    rule, seed, seconds = search.found
    return f'{seconds:.1f} s ({rule}, seed {seed})'
