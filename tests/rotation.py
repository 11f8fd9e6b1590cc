"""Keeps CI within its time limit. Some tests of the full tier repeat others in
a different environment, or need a costly build of their own. They form groups,
and ./dev test --ci runs one group a day. ./dev test --all runs every group.

The day is that of the last commit. So a clone repeats what CI ran, and a second
attempt on the same day can't avoid a test that has failed."""
from rows import Test

# Patterns of titles. The groups take about the same time, with their builds.
GROUPS = (
    ('tsan/*',),
    ('browser/firefox', 'browser/webkit'),
    ('browser/recipes', 'check/cost', 'lmdb/debug', 'sim/builds_test',
     'sim/debug'),
)
DAY_SECONDS = 86400


def resting(commit_time: int | None) -> list[str]:
    """Returns the patterns of the tests whose turn it isn't. Without a commit,
    there are none."""
    if commit_time is None:
        return []
    today = GROUPS[commit_time // DAY_SECONDS % len(GROUPS)]
    return [pattern for group in GROUPS if group != today for pattern in group]


def without(tests: list[Test], patterns: list[str]) -> list[Test]:
    return [test for test in tests if not any(map(test.matches, patterns))]
