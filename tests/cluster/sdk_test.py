"""The libraries of sdk/ pass the same scenarios (tests/sdk/), all at once on
one cluster. At the end, no two of their rights may have overlapped.

    sdk_test.py [NAME...]    a NAME is a scenario, its module, a language,
                             SCENARIO-LANGUAGE or MODULE-LANGUAGE"""
import concurrent.futures
import os
import sys
import traceback

from lab import run

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path += [os.path.join(TESTS, name) for name in ('sdk', 'fault')]
import progress  # noqa: E402
import safe_forms  # noqa: E402
import scenarios  # noqa: E402
import workers  # noqa: E402
from crew import Crew  # noqa: E402

NAMES = set(sys.argv[1:])
del sys.argv[1:]


def play(crew, scenario, *language):
    name = '-'.join((scenario.__name__,) + language)
    try:
        scenario(crew, *(language and language + (name,)))
        sys.stdout.write('ok %s\n' % name)
        return True
    except Exception as error:  # any failure: the others go on
        sys.stdout.write('%snot ok %s: %s\n' % (
            traceback.format_exc(), name, ' '.join(repr(error).split())[:400]))
        return False


def is_chosen(scenario, *language):
    return not NAMES or NAMES & {
        scenario.__name__, scenario.__module__, *language,
        '-'.join((scenario.__name__,) + language),
        '-'.join((scenario.__module__,) + language)}


def in_each_language(chosen):
    return [(scenario, language) for scenario in chosen
            for language in workers.LANGUAGES]


def rights_never_overlap(lab):
    workers.build()
    crew = Crew(lab)
    good = []
    for threads, plays in (
            (1, in_each_language(scenarios.ALONE)),
            (12, in_each_language(scenarios.BUSY + safe_forms.BUSY)),
            (64, [(scenario,) for scenario in scenarios.ALL]
             + in_each_language(scenarios.WAITING + safe_forms.WAITING)),
            (64, [(scenario,) for scenario in scenarios.ALL_SLOW]
             + in_each_language(scenarios.SLOW)),
            (64, [(scenario,) for scenario in progress.ALL]
             + in_each_language(progress.EACH)),
            (12, [(scenarios.python_rules,), (scenarios.go_rules,)]
             + in_each_language(scenarios.ERASING))):
        chosen = [one for one in plays if is_chosen(*one)]
        if good and chosen:
            crew.replace_workers()
        with concurrent.futures.ThreadPoolExecutor(threads) as pool:
            good += pool.map(lambda one: play(crew, *one), chosen)
    crew.judge()
    assert all(good), 'a scenario has failed'


if __name__ == '__main__':
    run([rights_never_overlap])
