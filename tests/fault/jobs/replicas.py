"""--keys: one replica of a server for each language, and no pages. The replicas
are killed at random until all keys of their job have finished."""
from __future__ import annotations

import random
import time
from typing import TYPE_CHECKING

from users import jobs
from users.cast import WORKERS_USER, token_of
from jobs.scheduler import Scheduler

if TYPE_CHECKING:
    from stage import Stage

LANGUAGES = ('node', 'python', 'go')
# Each kill of a holder or a waiter delays the job by this time.
TTL_MS = 2000
KEYS_BETWEEN_KILLS = (1, 9)
# A key takes about this long, so a kill can hit each of its steps.
KEY_S = 0.1


class Replicas:
    """The cast of such a stage."""

    def __init__(self, stage: Stage, keys_n: int) -> None:
        self.stage, self.keys_n = stage, keys_n
        self.devices: list[object] = []
        self.actors: list[object] = []
        self.workers = jobs.hire(stage, token_of(
            WORKERS_USER, baton_scope='baton:backend'), LANGUAGES)
        self.scheduler = Scheduler(stage, self.workers, 0, keys_n)

    def start(self) -> None:
        for one in self.workers:
            one.ttl_ms = TTL_MS
            one.start()
        self.scheduler.begin()

    def play(self) -> None:
        """Kills follow the keys instead of the clock, so that a slow machine
        gets no more of them."""
        stage, dice = self.stage, random.Random(self.stage.seed)
        at = dice.randint(*KEYS_BETWEEN_KILLS)
        while at < self.keys_n:
            self.scheduler.await_keys(at)
            time.sleep(dice.uniform(0, KEY_S))
            victim = dice.choice(self.workers)
            print('key %4d  kill -9 of %s' % (at, victim.name), flush=True)
            stage.kill(victim)
            stage.restart(victim)
            at += dice.randint(*KEYS_BETWEEN_KILLS)

    def settle(self) -> None:
        self.scheduler.settle()
