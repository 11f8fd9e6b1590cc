"""Plays the faults in rounds. After each, the pages get time to catch up, so
that no later reload hides a page that is stuck."""
import argparse
import itertools
import json
import random
import time
from typing import Callable

import schedule
from kinds import KINDS
from pages import rules
from pages.kinds import STAYING, all_kinds
from pages.records import Run
from stage import Stage, now_us
from users.records import Record

ROUND_S = 40.0
TRACKS_S = {'nodes': 37.0, 'relays': 19.0, 'devices': 15.0, 'tabs': 8.0}
# Pages may need so many polls, a second apart. A poll counts only if each tab
# answers and each relay reaches the cluster, so a busy machine gets more time.
POLLS = 60
CHECK_S = 600.0

Play = Callable[[Stage, list[schedule.Fault], float], None]


class Checker:
    """Follows the records while they are written."""

    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        self.cast = stage.cast
        self.records: list[Record] = []
        self.offsets = {stage.file(name + '.jsonl'): 0 for name in
                        ['faults', *(one.name for one in stage.devices)]}
        self.known: set[str] = set()  # needn't be waited for again
        self.rounds = itertools.count()
        self.admitted_n = 0

    def read(self) -> list[Record]:
        for path, offset in self.offsets.items():
            with open(path, 'rb') as file:
                file.seek(offset)
                lines = [line for line in file if line.endswith(b'\n')]
            self.offsets[path] += sum(map(len, lines))
            self.records += map(json.loads, lines)
        return self.records

    def repair(self) -> None:
        self.cast.order('rest', True)
        self.cast.order('tabs', 'wake')
        self.cast.order('fill')
        removals = [one for one in self.read() if one['what'] == 'removing']
        for one in removals[self.admitted_n:]:
            self.cast.admit(one['user'])
        self.admitted_n = len(removals)

    def poll(self, number: int) -> Record | None:
        until_us = now_us()
        views = sum(self.cast.order('probe', number), [])
        keys = self.cast.read()
        if keys is None or None in views:
            return None
        return dict(round=number, until_us=until_us, views=views, keys=keys)

    def check(self) -> bool:
        """Waits until nothing is overdue, and records the `check`. Returns
        False if it gave up."""
        number, since_us, polls = next(self.rounds), now_us(), 0
        while polls < POLLS:
            assert now_us() - since_us < CHECK_S * 1e6, \
                'a tab or a relay doesn\'t answer'
            time.sleep(1)
            if found := self.poll(number):
                polls += 1
                found['since_us'] = since_us
                check = dict(found, what='check', at_us=now_us())
                run = Run(self.read() + [check])
                late = {one.text for one in rules.overdue(run, check)}
                late -= self.known
                if not late:
                    break
        self.stage.write('check', **found)
        self.known |= late
        print('round %d: %s after %.0f s' % (
            number, '%d OVERDUE' % len(late) if late else 'caught up',
            (now_us() - since_us) / 1e6),
            *sorted(late)[:3], sep='\n    ', flush=True)
        if late:
            self.cast.order('tabs', 'ask', 'snapshot')
        # Keeps the maps small. These keys are written only once.
        for key in found['keys']:
            page, _, suffix = key.partition(':')
            if suffix.isdigit() and page in run.pages:
                self.cast.delete(run.pages[page].group, key)
        return not late


def chosen(stage: Stage, only: list[str] | None) -> list[str]:
    kinds = [name for name in only or all_kinds()
             if KINDS[name].needs <= stage.has()]
    assert kinds, 'no fault is left'
    return kinds


def faults_of(seed: int, kinds: list[str], number: int) -> list[schedule.Fault]:
    """Returns a round's part of the seed's schedule. The first round is 1."""
    begin, end = (number - 1) * ROUND_S, number * ROUND_S
    return [schedule.Fault(one.at - begin, one.kind, one.seconds, one.seed)
            for track, period in TRACKS_S.items()
            for one in schedule.draw(
                '%d, %s' % (seed, track), 0, end + period,
                [name for name in kinds if KINDS[name].track == track], period,
                schedule.TRACK_LENGTHS_S)
            if begin <= one.at < end]


def play(stage: Stage, options: argparse.Namespace, play_faults: Play) -> None:
    kinds, dice = chosen(stage, options.only), random.Random(options.seed)
    staying = itertools.cycle([name for name in STAYING if name in kinds])
    checker = Checker(stage)
    checker.check()
    end = time.monotonic() + options.minutes * 60
    for number in itertools.count(1):
        stage.cast.order('rest', False)
        seconds = min(ROUND_S, options.minutes * 60)
        faults = faults_of(options.seed, kinds, number)
        play_faults(stage, [one for one in faults if one.at < seconds], seconds)
        checker.repair()
        # Never twice in a row, so that each page is judged soon.
        name = next(staying, None) if number % 2 else None
        steps = KINDS[name].begin(stage, dice, -1) if name else iter(())
        next(steps, None)
        caught_up = checker.check()
        next(steps, None)
        if not caught_up:
            stage.cast.order('tabs', 'reload', False)
        if time.monotonic() > end:
            break
    checker.check()
