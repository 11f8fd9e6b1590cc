"""Builds a simulator with planted bugs. It compiles only the files that the
patches affect, and links them with the other objects of the plain variant."""
import functools
import json
import os
import re
import shlex
import shutil

from commands import ROOT
from mutation.cpu import Budget
from mutation.patches import Broken, Mutant

# sim/SConscript writes the sources and the command of each built file here.
STEPS = 'build/plain/sim/steps.json'


def unchanged(mutant: Mutant) -> str:
    """Returns the path of the mutant's simulator without any planted bug."""
    return 'build/plain/sim/' + mutant.simulator


@functools.cache
def steps() -> dict[str, dict]:
    with open(os.path.join(ROOT, STEPS), encoding='utf-8') as file:
        return json.load(file)


@functools.cache
def includes(path: str) -> list[str]:
    with open(os.path.join(ROOT, path), encoding='utf-8') as file:
        names = re.findall(r'^#\s*include "(.+?)"', file.read(), re.M)
    return [name for name in names if os.path.exists(os.path.join(ROOT, name))]


@functools.cache
def files_read_by(source: str) -> set[str]:
    """Returns the source and all of the project's headers that it includes."""
    found, waiting = set(), [source]
    while waiting:
        path = waiting.pop()
        if path not in found:
            found.add(path)
            waiting += includes(path)
    return found


class Build:
    """`folder` gets the patched and rebuilt files under their usual paths.
    `program` is the result, which took `seconds` of CPU time."""

    def __init__(self, mutants: list[Mutant], folder: str,
                 budget: Budget) -> None:
        self.folder = folder
        self.budget = budget
        self.seconds = 0.0
        self.changed: dict[str, str] = {}
        for path in {path for mutant in mutants for path in mutant.files}:
            shutil.copy(os.path.join(ROOT, path), self.replace(path))
        for mutant in mutants:
            mutant.apply(folder)
        self.program = self.link(unchanged(mutants[0]))

    def replace(self, path: str) -> str:
        """Returns a new path, which later commands use in place of `path`."""
        self.changed[path] = os.path.join(self.folder, path)
        os.makedirs(os.path.dirname(self.changed[path]), exist_ok=True)
        return self.changed[path]

    def make(self, target: str, command: list[str]) -> None:
        self.replace(target)
        done = self.budget.run(
            [self.changed.get(word, word) for word in command],
            # No later build has these paths, so caching would only cost time.
            dict(os.environ, CCACHE_DISABLE='1'))
        self.seconds += done.seconds
        if done.code != 0:
            raise Broken('does not build:\n' + done.output)

    def compile(self, target: str) -> None:
        step = steps()[target]
        if self.changed.keys() & files_read_by(step['sources'][0]):
            # A planted bug may cause warnings.
            self.make(target, shlex.split(step['command'])
                      + ['-w', '-iquote', self.folder])

    def archive(self, target: str) -> None:
        """The simulator replaces some of the product's files by the order of
        the archives, so a new object must take the place of the old object."""
        members = steps()[target]['sources']
        for member in members:
            self.compile(member)
        if self.changed.keys() & members:
            self.make(target, ['ar', 'qcs', target, *members])

    def link(self, target: str) -> str:
        command = shlex.split(steps()[target]['command'])
        for path in (steps().keys() - {target}) & set(command):
            if path.endswith('.a'):
                self.archive(path)
            else:
                self.compile(path)
        if not self.changed.keys() & command:
            raise Broken('changes no source of ' + target)
        self.make(target, command)
        return self.changed[target]
