"""Gives each worker three kinds of work, each in a group of its own:

    JOB    all workers get each key, as from their own crontabs
    LOCK   two calls of each worker keep taking a lock
    SLOW   partitions that save their progress, and stop slowly

rules.py describes the records."""
from __future__ import annotations

import random
import threading
import time
from typing import TYPE_CHECKING, Any

from lab import Session, until
from users import jobs
from users.records import Record
from jobs.rules import JOB, LOCK, NAMESPACE, SLOW, STOP_MS

if TYPE_CHECKING:
    from stage import Stage

POLL_S = 0.02
RUN_MS = 20
LOCK_MS = 400
SLOW_PARTITIONS = 4
SAVE_EVERY_US = 500000
# The most that a job may have. No key meets so many faults.
ATTEMPTS = 100
FAILING_SHARE = 0.05
# With the default of 5 s, most faults would meet an idle job.
BACKOFF_MS = 50
# These calls name any earlier key, like a replica whose clock is behind.
LATE_SHARE = 0.1


class Order:
    """An order that is over with its result, or with its process."""

    def __init__(self, worker: jobs.Worker, do: str, **fields: object) -> None:
        self.worker, self.process = worker, worker.process
        self.n = worker.order(do, **fields)

    def result(self) -> Record | None:
        return next(iter(self.worker.records('result', self.n)), None)

    def value(self) -> Any:
        return (self.result() or {}).get('value')

    def is_over(self) -> bool:
        return bool(self.result()) or self.worker.process is not self.process


class Scheduler(threading.Thread):
    def __init__(self, stage: Stage, crew: list[jobs.Worker],
                 pause_s: float, keys_max: int | None = None) -> None:
        """`pause_s` lies between two keys."""
        super().__init__(daemon=True)
        self.stage, self.crew = stage, crew
        self.pause_s, self.keys_max = pause_s, keys_max
        self.dice = random.Random(stage.seed)
        self.keys_n = 0  # that have finished
        self.calls: dict[str, Order] = {}
        self.saves: dict[str, Order] = {}
        self.saved_us = 0
        self.watches: list[Session] = []

    def begin(self) -> None:
        """The first worker takes all partitions before the others join, so
        that each run has slow hand-offs."""
        self.watches = [
            self.stage.lab.background(self.stage.cluster, 'watch',
                                      '%s/%s' % (NAMESPACE, group), '--from', 1)
            for group in (LOCK, SLOW)]
        for one in self.crew:
            options = {'ttl_ms': one.ttl_ms}
            one.keep('share', group=SLOW, count=SLOW_PARTITIONS,
                     stop_ms=STOP_MS, options=options)
            until('%s has all slow partitions' % self.crew[0].name,
                  lambda: len(self.taken()) == SLOW_PARTITIONS, jobs.TURN_S)
            for _ in range(2):
                one.keep('lead', group=LOCK, hold_ms=LOCK_MS, options=options)
        self.await_shares()
        self.start()

    def taken(self) -> set[int]:
        return {term['partition'] for one in self.crew
                for term in one.held(SLOW)}

    def await_shares(self) -> None:
        def are_shared() -> bool:
            self.save_if_due()
            return len(self.taken()) == SLOW_PARTITIONS and all(
                one.held(SLOW) for one in self.crew)
        until('the workers share the slow partitions', are_shared, jobs.TURN_S)

    def idle(self, orders: dict[str, Order]) -> list[jobs.Worker]:
        return [one for one in self.crew if one.name not in self.stage.away
                and (one.name not in orders or orders[one.name].is_over())]

    def save_if_due(self) -> None:
        now_us = jobs.workers.now_us()
        if now_us < self.saved_us + SAVE_EVERY_US:
            return
        self.saved_us = now_us
        for one in self.idle(self.saves):
            if terms := one.held(SLOW):
                term = self.dice.choice(terms)
                value = [one.name, term['partition'], term['epoch'], now_us]
                order = self.saves[one.name] = Order(
                    one, 'term', of=term['n'], partition=term['partition'],
                    name='save', value=value)
                self.stage.write('saves', page=one.name, n=order.n, value=value)

    def pause(self, seconds: float = POLL_S) -> None:
        self.save_if_due()
        time.sleep(seconds)

    def call_once(self, worker: jobs.Worker) -> Order:
        late = self.dice.random() < LATE_SHARE
        number = self.dice.randint(0, self.keys_n) if late else self.keys_n
        return Order(worker, 'once', job=JOB, hold_ms=RUN_MS,
                     fails=self.dice.random() < FAILING_SHARE,
                     options={'key': 'k%d' % number, 'attempts': ATTEMPTS,
                              'backoff_ms': BACKOFF_MS,
                              'ttl_ms': worker.ttl_ms})

    def finish_key(self, key: str) -> None:
        """Returns as soon as one worker says that the key has finished. The
        other calls go on, beside those for the next key."""
        calls: list[Order] = []
        while not any(
                (value.get('key'), value.get('status')) == (key, 'finished')
                for value in (call.value() or {} for call in calls)):
            idle = self.idle(self.calls)
            for one in self.dice.sample(idle, len(idle)):
                calls.append(self.call_once(one))
                self.calls[one.name] = calls[-1]
            self.pause()

    def list_runs(self, key: str) -> None:
        """The cluster lists only a job's last runs, so each key needs this."""
        while True:
            order = Order(self.dice.choice(self.idle({}) or self.crew), 'call',
                          name='jobs', args=[JOB], options={})
            while not order.is_over():
                self.pause()
            if (listed := order.value()) is not None:
                self.stage.write('listed', key=key, runs=[
                    [run['key'], run['epoch'], run['outcome']]
                    for job in listed for run in job['runs']])
                return

    def run(self) -> None:
        while self.keys_max is None or self.keys_n < self.keys_max:
            key = 'k%d' % self.keys_n
            self.finish_key(key)
            self.list_runs(key)
            self.keys_n += 1
            self.pause(self.pause_s)

    def await_keys(self, n: int) -> None:
        until('%d keys have finished' % n, lambda: self.keys_n >= n,
              jobs.TURN_S)

    def settle(self) -> None:
        """The key under way must finish, and each worker get its share."""
        self.keys_max = self.keys_max or self.keys_n + 1
        self.await_keys(self.keys_max)
        self.join(jobs.TURN_S)
        self.await_shares()
        for watch in self.watches:
            assert watch.process.running(), watch.process.said()
        self.stage.write('history', events=[
            line for watch in self.watches for _, line in list(watch.lines)])
