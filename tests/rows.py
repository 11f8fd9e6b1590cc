"""A row in the table of tests (suite.py)."""
import dataclasses
import fnmatch
import os
import re
from collections.abc import Callable, Sequence

from commands import Ended
from results import Result, read_lines

QUICK, FULL, SOAK = 'quick', 'full', 'soak'
CORES = max(2, len(os.sched_getaffinity(0)))


@dataclasses.dataclass(eq=False)
class Test:
    """A test, or a step of the build before it."""
    title: str  # KIND/NAME
    tier: str
    # They run one after the other, and `read` finds the cases in each output.
    commands: list[list[str]]
    read: Callable[[Ended, Result], None] = read_lines
    # Targets of SCons, or the other steps in builds.py.
    targets: Sequence[str] = ()
    # Each is a function need_NAME in dev.d/ with its arguments, which installs
    # something: 'modules web' calls `need_modules web`.
    needs: Sequence[str] = ()
    env: dict[str, str] = dataclasses.field(default_factory=dict)
    # The time limit of each command. It only has to catch a test that hangs.
    seconds: int = 900
    # True if the test has servers or timeouts on the real clock. Other tests
    # only compute, and give way to it.
    real_time: bool = False
    # True if it downloads packages, so it can't have its own network.
    online: bool = False
    # The cores to reserve. By default, the recorded durations decide.
    cores: float = 0
    # Tests with the same lock write the same files, and never run together.
    lock: str = ''
    # Other titles that choose this test.
    aliases: Sequence[str] = ()

    def matches(self, pattern: str) -> bool:
        names = []
        for title in (self.title, *self.aliases):
            short = re.sub(r'_(test|script|fuzz)$', '', title)
            names += [title, short, *title.split('/'), *short.split('/')]
        return any(fnmatch.fnmatchcase(name, pattern) for name in names)
