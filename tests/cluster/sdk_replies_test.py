"""Drops, delays or refuses the nth reply to each kind of call, for every n and
in each library. tests/sdk/outcomes.py has the calls and the rule they obey.

    sdk_replies_test.py [LANGUAGE...] [CALL...] [FAULT...]"""
import concurrent.futures
import os
import sys
from collections.abc import Callable, Iterable

from lab import Lab, run

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path += [os.path.join(TESTS, name) for name in ('sdk', 'fault')]
import workers  # noqa: E402
from crew import Crew  # noqa: E402
from faulty_replies import Fault, Plan  # noqa: E402
from outcomes import CALLS, Caller, Trial  # noqa: E402

NAMES = set(sys.argv[1:])
del sys.argv[1:]
REQUESTS_MAX = 40
Call = Callable[[Trial], None]


def chosen(names: Iterable[str]) -> list[str]:
    """Returns the names that the command line has, or else all."""
    return [name for name in names if name in NAMES] or list(names)


def spoil_each_reply(caller: Caller, call: Call, fault: Fault) -> int:
    """Returns the number of replies that the call has."""
    for n in range(1, REQUESTS_MAX):
        plan = Plan(fault, n)
        try:
            call(Trial(caller, call.__name__, plan))
        except AssertionError as error:
            raise AssertionError('%s at request %d (%s): %s' % (
                fault.name, n, plan.victim, error)) from error
        if not plan.victim:
            assert n > 1, 'the call has bypassed the proxy'
            return n - 1
    raise AssertionError('the call sends requests without end')


def check(crew: Crew, language: str, calls: list[Call]) -> bool:
    caller = Caller(crew, language, '%s-%s' % (language, calls[0].__name__))
    passed = True
    for call in calls:
        name = '%s-%s' % (call.__name__, language)
        try:
            faults_n = sum(spoil_each_reply(caller, call, Fault[fault])
                           for fault in chosen(Fault.__members__))
            sys.stdout.write('ok %s\n    %d faults\n' % (name, faults_n))
        except AssertionError as error:
            sys.stdout.write('not ok %s: %s\n' % (name, error))
            passed = False
    return passed


def results_match_effects(lab: Lab) -> None:
    workers.build()
    crew = Crew(lab, with_regulars=False)
    names = chosen([call.__name__ for row in CALLS for call in row])
    rows = [[call for call in row if call.__name__ in names] for row in CALLS]
    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        checks = [pool.submit(check, crew, language, row) for row in rows
                  if row for language in chosen(workers.LANGUAGES)]
    assert all(one.result() for one in checks), 'a call has broken the rule'


if __name__ == '__main__':
    run([results_match_effects])
