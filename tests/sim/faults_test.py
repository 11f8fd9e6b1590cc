"""Faults have the described effect, and expectations about roles work."""
import json
import os
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, 'tests'))

from cases import must, run_in_folders  # noqa: E402

PROGRAM = os.path.join(ROOT, 'build', 'bin', 'baton-sim')


def run(folder, story):
    """Returns the exit code and the result."""
    path = os.path.join(folder, 'x.scn')
    with open(path, 'w', encoding='utf-8') as file:
        file.write('nodes 3\nclients 2 rate 20\nsettle off\n' + story)
    ran = subprocess.run([PROGRAM, 'run', path, '--json'], check=False,
                         stdout=subprocess.PIPE, timeout=120,
                         universal_newlines=True)
    return ran.returncode, json.loads(ran.stdout)


def slow(folder):
    """Clients get no answer while a link is too narrow or a processor too
    slow, and only then."""
    for fault in ('narrow clients <-> nodes to 50',
                  'slow nodes 50000'):
        code, seen = run(folder, 'last 25s\nat 5s %s for 8s\n'
                         'at 20s expect answers within 1s\n' % fault)
        must(code == 0 and 6000 < seen['unavailable_ms'] < 14000,
             '%s: %s' % (fault, seen))
    for fault in ('narrow clients <-> nodes to 1000000', 'slow nodes 2'):
        code, seen = run(folder, 'last 25s\nat 5s %s for 8s\n' % fault)
        must(code == 0 and seen['unavailable_ms'] < 1000,
             '%s: %s' % (fault, seen))


def held_by(folder):
    """A client holds the scope only if it runs."""
    story = 'at 0s crash c1\nat 1s expect held-by %s g0/d1 within 20s\n'
    code, seen = run(folder, story % 'c0')
    must(code == 0, seen)
    code, seen = run(folder, story % 'c1')
    must(code == 2 and 'expected c1 to hold the scope' in seen['text'], seen)


def majority_lost_its_data(folder):
    """If a majority has lost its data, the verdict says so, because no
    guarantee holds then."""
    for steps, wanted in [('at 5s crash n{0}\nat 5s wipe n{0}\n'
                           'at 6s restart n{0}\n', True),
                          ('at 5s crash n{0}\n', False)]:
        code, seen = run(folder, steps.format(1) + steps.format(2)
                         + 'at 8s expect leader within 3s\n')
        must(code in (1, 2), seen)
        must(('but 2 of 3 voters had lost their data' in seen['text'])
             == wanted, seen)


def clock_beyond_its_drift(folder):
    """The verdict also names clocks that were wrong by more than the
    configured drift."""
    story = ('last 40s\nat 5s clock leader drift 10%\n'
             'every 4s from 8s to 36s cut clients <-> nodes for 2900ms\n')
    code, seen = run(folder, story)
    must(code == 1 and 'but a clock was wrong by 10%' in seen['text'], seen)
    code, seen = run(folder, 'set drift 10%\n' + story)
    must(code == 0, seen)


def half_an_hour_late(folder):
    """After half an hour, all delayed events arrive at once. That must not
    cause a failure."""
    for fault in ('suspend', 'pause'):
        code, seen = run(folder, 'at 5s %s leader for 30m\n' % fault)
        must(code == 0, seen)


def overload(folder):
    """Tiny queues and injected refusals cause BUSY, and clients retry."""
    for setting, counter in [('buffers 4', 'buffers_full'),
                             ('refusals 30%', 'refusals_injected')]:
        code, seen = run(folder, 'set %s\nlast 8s\n'
                         'at 2s disk nodes slow 150 for 3s\n' % setting)
        must(code == 0 and seen['coverage'][counter] > 0
             and seen['coverage']['ops_unknown'] == 0, seen)


def reset_of_clients(folder):
    """A reset also breaks the connections that a client opened."""
    story = 'last 6s\nat 3s cut nodes -> clients for 300ms\n'
    code, seen = run(folder, story + 'at 3301ms reset clients -> leader\n')
    must(code == 0 and not seen['idle'], seen)
    must(seen['trace'] != run(folder, story)[1]['trace'], 'no effect')
    _, seen = run(folder, 'last 6s\nat 3s reset leader -> c0\n')
    must('there is no stream' in seen['idle'][0]['why'], seen)


if __name__ == '__main__':
    sys.exit(run_in_folders(slow, held_by, majority_lost_its_data,
                            clock_beyond_its_drift, half_an_hour_late,
                            overload, reset_of_clients))
