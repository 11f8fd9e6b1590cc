"""All rules for real browsers, and the verdict on a run."""
import json
import math
import os
import time

import verdict
from judge import Broken
from pages import calls, messages, roles, writes
from pages.records import Run
from users.records import Record

# A run is undecided with less than this for each check.
ENOUGH = {'saved writes': 5, 'messages': 10}


def overdue(run: Run, check: Record) -> list[Broken]:
    """Applies the rules that more time can still satisfy."""
    return [broken for rule in (calls.unended, calls.not_working, writes.lost,
                                messages.lost_by_page, messages.lost_by_device,
                                roles.unanswered)
            for broken in rule(run, check)]


def check(run: Run) -> list[Broken]:
    found = [broken for one in run['check'] for broken in overdue(run, one)]
    for rule in (calls.inner_errors, writes.rejected_but_applied,
                 messages.skipped, messages.out_of_order,
                 messages.repeated_by_device, roles.overlaps,
                 roles.wrong_grants, roles.wrong_handlers):
        found += rule(run)
    return sorted({one.text: one for one in found}.values(),
                  key=lambda one: one.at_us)


def tally(run: Run) -> dict[str, int]:
    """Returns how much the rules had to judge."""
    pages = run.current()
    saved = [call for page in pages for call in writes.promised(page, math.inf)]
    return {
        'checks': len(run['check']), 'tabs': len(run['loads']),
        'saved writes': len(saved),
        'of them left to other tabs': sum(not call.end for call in saved),
        'rejected writes': sum(one['call'] == 'set' for page in pages
                               for one in page['failed']),
        'messages': sum(len(page['heard']) for page in pages),
        'terms of roles': sum(map(len, roles.terms(run).values())),
        'requests to roles': len(run['handles']),
        'finished tasks': len(run['task_finished']),
        'interrupted tasks': len(run['task_lost']),
        'gaps': sum(len(page['gap']) for page in pages),
        'messages in released tabs': sum(
            len(page['heard']) for page in run.pages.values()
            if not page.is_current),
        'failures of the driver': len(run['driver_failed'])}


def write_timeline(path: str, records: list[Record], begin_us: int) -> None:
    """Writes a line for each record, also with the time of the logs."""
    offset_us = verdict.wall_offset()
    with open(path, 'w', encoding='utf-8') as file:
        for one in sorted(records, key=lambda one: one['at_us']):
            rest = dict(one)
            at_us, what = rest.pop('at_us'), rest.pop('what')
            who = [rest.pop(name, '') for name in ('page', 'tab', 'device')]
            if 'voters' in rest:
                rest = {name: rest[name]
                        for name in ('label', 'away', 'silent')}
            print('%8.3f %s %-12s %s' % (
                (at_us - begin_us) / 1e6,
                time.strftime('%T', time.gmtime((at_us + offset_us) / 1e6)),
                next(filter(None, who), 'stage'), what),
                *('%s=%s' % pair for pair in rest.items()), file=file)


def tell(folder: str, command: str, failure: str) -> int:
    """Prints the result and returns the exit code."""
    records = verdict.read_records(folder)
    run = Run(records)
    if not run['start']:
        print('faults: the run didn\'t start: ' + failure)
        return 2
    begin_us, counted, found = run['start'][0]['at_us'], tally(run), check(run)
    if failure:
        found.append(Broken('the run ends',
                            max(one['at_us'] for one in records), failure))
    broken = [one._asdict() for one in found]
    undecided = not broken and any(counted[what] < n * max(1, counted['checks'])
                                   for what, n in ENOUGH.items())
    with open(os.path.join(folder, 'result.json'), 'w',
              encoding='utf-8') as file:
        json.dump(dict(command=command, good=not broken and not undecided,
                       undecided=undecided, counted=counted, broken=broken,
                       faults=[]), file, indent=1)
    path = os.path.join(folder, 'timeline.txt')
    write_timeline(path, records + [dict(one, what='BROKEN') for one in broken],
                   begin_us)
    print('\n' + ', '.join('%d %s' % (n, what) for what, n in counted.items()))
    verdict.print_broken(broken, begin_us)
    print('%s; see %s\nagain: %s' % (
        '%d broken' % len(broken) if broken else
        'undecided: too little happened' if undecided else 'all promises held',
        path, command), flush=True)
    return 1 if broken else 3 if undecided else 0
