"""The steps that build the targets of the chosen tests. Each variant is a step
of its own, so that tests can start while other variants still compile."""
import re
import sys

from commands import Ended
from results import Result, explain
from rows import CORES, QUICK, Test

# The targets that SCons doesn't build.
OTHER_STEPS = {
    'library': ['bash', 'dev', 'web', '--if-changed'],
    'quick-library': ['bash', 'dev', 'web', '--if-changed', '--quick'],
    'old-releases': [sys.executable, 'tests/cluster/release.py'],
}
INSTALLED = ('stage', 'deb')
# If a run builds the whole browser library, these steps use it.
AFTER_LIBRARY = ('installed', 'quick-library')
# The tests with real servers take longest, so their programs come first.
ORDER = ('plain', 'release', 'library', 'old-releases', 'debug', 'installed')


def step_of(target: str) -> str:
    """Returns the title of the step that builds a target."""
    if target in OTHER_STEPS:
        return 'build/' + target
    if target in INSTALLED:
        return 'build/installed'
    if target == 'compile_commands.json':
        return 'build/debug'
    variant = re.match(r'(?:build/|bin-)([^/]+)', target)
    return 'build/' + (variant.group(1) if variant else 'release')


def read_build(ended: Ended, result: Result) -> None:
    if ended.code != 0:
        result.fail('main', explain(ended))


def step(name: str, targets: list[str]) -> Test:
    made = Test('build/' + name, QUICK, [], read_build, seconds=7200)
    if name in AFTER_LIBRARY:
        made.targets = ['library']
    if name in OTHER_STEPS:
        made.commands = [OTHER_STEPS[name]]
        return made
    made.commands = [['scons', '-Q', '-k', '-j', str(CORES), 'werror=1',
                      *targets]]
    made.lock = 'scons'
    return made


def steps_for(tests: list[Test]) -> list[Test]:
    by_step: dict[str, list[str]] = {name: [] for name in ORDER}
    for target in sorted({target for test in tests for target in test.targets}):
        by_step.setdefault(step_of(target).split('/')[1], []).append(target)
    return [step(name, targets) for name, targets in by_step.items() if targets]
