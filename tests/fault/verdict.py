"""The verdict on a run: runs all checks, then writes the picture, a file
for other programs, and a summary."""
import collections
import glob
import json
import os
import subprocess
import time

import judge
import picture
import sizes
import jobs.rules
from lab import BIN
from lasting import waits
from users import rules
from users.records import History


def read_records(folder):
    """Returns all lines of all histories, except those that a kill
    truncated."""
    records = []
    for path in sorted(glob.glob(os.path.join(folder, '*.jsonl'))):
        with open(path, encoding='utf-8') as file:
            for line in file:
                try:
                    records.append(json.loads(line))
                except ValueError:
                    pass
    return records


def judge_answers(folder, records):
    """Checks all calls with the simulator's checker. Returns (correct,
    explanation)."""
    path = os.path.join(folder, 'calls')
    with open(path, 'w', encoding='utf-8') as file:
        for one in records:
            if one['what'] == 'call':
                file.write(json.dumps(one) + '\n')
    made = subprocess.run([os.path.join(BIN, 'baton-sim'), 'judge', path],
                          capture_output=True, text=True, check=False)
    return made.returncode == 0, (made.stdout or made.stderr).strip()


def logs_of(folder):
    logs = {}
    for path in glob.glob(os.path.join(folder, 'n*.log')):
        with open(path, encoding='utf-8', errors='replace') as file:
            logs[os.path.basename(path)[:-len('.log')]] = file.read()
    return logs


def wall_offset():
    """Returns the difference between the wall clock and the records' clock,
    in us."""
    return (time.time_ns() - time.clock_gettime_ns(time.CLOCK_BOOTTIME)) \
        // 1000


# A run is undecided if the machine stalled during more than this share of its
# faults.
UNSURE = 0.1
SHOWN = 3  # cases of each broken promise in the summary
# It is also undecided if it can't tell whether these hold.
ENDS = ('the run ends', 'flat under load', 'pages converge', 'a term survives')


def sort_out(records, found):
    """Returns (broken promises, those that a slow machine may explain)."""
    held, filled = judge.held_up(records), sizes.filled(records)
    unsure = [one for one in found if judge.undecided(one, held)
              or one.promise == 'flat under load' and not filled]
    return [one for one in found if one not in unsure], unsure


def doubt(unsure, faults, lacking):
    """Returns why a run without broken promises is undecided, or an empty
    text."""
    if any(one.promise in ENDS for one in unsure) \
            or sum(one['undecided'] for one in faults) > len(faults) * UNSURE:
        return 'the machine was too busy'
    return 'too little happened: ' + ', '.join(lacking) if lacking else ''


def judged(counted, worked):
    """Summarizes what the rules for pages and workers had to judge."""
    total = sum(counted.values(), collections.Counter())
    pages = '%d users and rooms: %s' % (len(counted), ', '.join(
        '%d %s' % (total[what], what) for what in [*rules.ENOUGH, 'in gaps']))
    workers = 'workers: ' + ', '.join(
        '%d %s' % (n, what) for what, n in worked.items())
    return '\n'.join(filter(None, [counted and pages, worked and workers]))


def flatness(broken, unsure):
    """Summarizes the growth check of a soak."""
    for found, words in ((broken, 'NOT flat'), (
            unsure, 'growth undecided: too few calls, because the machine was '
            'busy or the run short')):
        if any(one.promise == 'flat under load' for one in found):
            return words
    return 'flat: memory, descriptors, files, data and logs'


def tell(folder, command, histories, failure, soak=False):
    """Prints the result and returns the exit code. `histories` is None if
    the run stopped early because of `failure`."""
    records = sorted(read_records(folder), key=judge.time_of)
    states = [one['at_us'] for one in records if 'voters' in one]
    if not states:
        print('the cluster didn\'t start: ' + failure)
        return 2
    begin = states[0]
    history = History(records)
    counted, worked = rules.tally(history), jobs.rules.tally(history)
    slowdown = max(one.get('slowdown', 1) for one in records)
    lacking = rules.too_little(counted, (states[-1] - begin) / 60e6 / slowdown)
    lacking += jobs.rules.too_little(worked)
    fits, said = (True, judged(counted, worked)) if counted or worked \
        else judge_answers(folder, records)
    phases = waits.longest(records)
    broken = rules.check(history) + list(waits.check(history, phases))
    broken += jobs.rules.check(history)
    if not fits:
        broken.append(judge.Broken('answers fit', begin, said))
    if failure:
        broken.append(judge.Broken('the run ends', judge.time_of(records[-1]),
                                   failure))
    times = judge.Times()
    broken += judge.check(records, histories or {}, times)
    if soak:
        broken += sizes.check(records)
    broken, unsure = sort_out(records, sorted(broken, key=lambda one: one.at_us))
    # The rules for pages have no deadlines after each fault.
    faults = [] if counted else judge.told_by_fault(records, broken)
    why = '' if broken else doubt(unsure, faults, lacking)
    undecided = bool(why)
    good = not broken and not undecided
    result = dict(
        command=command, good=good, undecided=undecided, why=why, users=counted,
        workers=worked, waits=waits.by_kind(phases),
        growth=sizes.growth(records) if soak else [],
        flat=flatness(broken, unsure) if soak else '',
        calls=sum(one['what'] == 'call' for one in records),
        faults=faults, broken=[
        dict(one._asdict(), at_s=(one.at_us - begin) / 1e6) for one in broken])
    with open(os.path.join(folder, 'result.json'), 'w',
              encoding='utf-8') as file:
        json.dump(result, file, indent=1)
    path = os.path.join(folder, 'picture.html')
    with open(path, 'w', encoding='utf-8') as file:
        file.write(picture.page(records, logs_of(folder), broken, {
            'title': 'All promises held' if good else
                     'Undecided: ' + why if undecided else
                     '%d broken: %s' % (
                len(broken), broken[0].promise), 'about': said,
            'command': command, 'wall_us': wall_offset(), 'times': times}))
    print_result(result, said, begin, path)
    return 0 if good else 3 if undecided else 1


def print_result(result, said, begin, path):
    print('\n%s' % said)
    kinds = {}
    for one in result['faults']:
        kinds.setdefault(one['kind'], []).append(one)
    for kind, each in sorted(kinds.items()):
        print('%-16s %d runs; no leader for up to %4.1f s, no answer for up '
              'to %4.1f s' % (kind, len(each), *(
                  max(one[name] for one in each) / 1000
                  for name in ('leaderless_ms', 'answerless_ms'))))
    if result['waits']:
        print(waits.table(result['waits']))
    if result['flat']:
        print_growth(result)
    print_leaders(result)
    print_broken(result['broken'], begin)
    print('%s; see %s\nagain: %s' % (
        'all promises held' if result['good'] else
        'undecided: ' + result['why'] if result['undecided'] else
        '%d broken' % len(
            result['broken']), path, result['command']), flush=True)


def print_broken(broken, begin):
    """Prints the first cases of each promise, so that a frequent one hides no
    other."""
    seen = collections.Counter()
    for one in broken:
        seen[one['promise']] += 1
        if seen[one['promise']] <= SHOWN:
            print('BROKEN at %.1f s, %s: %s' % (
                (one['at_us'] - begin) / 1e6, one['promise'], one['text'][:600]))
    for promise, n in seen.items():
        if n > SHOWN:
            print('and %d more of "%s"' % (n - SHOWN, promise))


def print_growth(result):
    """Prints each process's sizes at the beginning and the end of the last
    half, then the verdict."""
    print('in the last half:  from       to steadily')
    for name, what, was, now, risen in result['growth']:
        print('%-4s %-11s %7d  %7d  %7d' % (name, what, was, now, risen))
    print(result['flat'])


def print_leaders(result):
    """Prints whether every scope got a leader in time, which most runs are
    for."""
    sure = [one for one in result['faults'] if not one['undecided']]
    late = sum(one['promise'] == 'a leader again in time'
               for one in result['broken'])
    if sure:
        print('%s after each of %d faults%s' % (
            '%d times NO leader in time' % late if late else
            'every scope that could have a leader had one again in time',
            len(sure), '; %d more are undecided, the machine stalled' % (
                len(result['faults']) - len(sure))
            if len(sure) < len(result['faults']) else ''))
