"""Runs the manual's jobs on three replicas under cron, Celery and node-cron,
with work that blocks, throws, hangs, forks and gets killed.

The test judges rows in PostgreSQL and what the schedulers see, and never reads
Baton's own records. No constraint protects those rows from a repeated run."""
import collections
import subprocess
import sys
from typing import NamedTuple

from gateway import Gateway, backend_token
from lab import Lab, run, until
from manual_blocks import ROOT
from postgres import Server, Session

sys.path += [str(ROOT / 'tests' / name) for name in ('schedulers', 'sdk')]
from replicas import (REPLICAS_N, TABLE, Celery, Cron, NodeCron,  # noqa: E402
                      Replicas)
from workers import build_node  # noqa: E402

PATIENCE_S = 360
TABLES = '''CREATE TABLE attempts (job text, began timestamptz);
            CREATE TABLE effects (job text, key date);'''
# The number of attempts that each job needs.
ATTEMPTS = {'blocks': 1, 'throws': 2, 'always_throws': 3, 'hangs': 2,
            'forks': 1, 'is_killed': 2, 'is_killed_after_commit': 2,
            'is_stopped': 2}


class Seen(NamedTuple):
    job: str
    successes: int
    failures: int
    attempts: int
    effects: int

    def violation(self) -> str:
        if self.effects > 1:
            return 'the effect is repeated'
        if self.successes and not self.effects:
            return 'the scheduler sees a success without an effect'
        if self.attempts > ATTEMPTS[self.job]:
            return 'the work began too often'
        if self.job != 'always_throws' and self.failures >= ATTEMPTS[self.job]:
            return 'a healthy call has failed'
        return ''

    def is_complete(self) -> bool:
        """True once the scheduler has seen each failed attempt, and a call of
        a later tick has ended."""
        return (self.successes + self.failures > REPLICAS_N
                and self.attempts == ATTEMPTS[self.job]
                and self.failures >= self.attempts - self.effects)


def observe(schedulers: list[Replicas], database: Session) -> dict[str, Seen]:
    # The rows are read last, so they include the effect of each success.
    outcomes = {one: one.outcomes() for one in schedulers}
    effects, attempts = (collections.Counter(
        database.run(f'SELECT job FROM {table};')[1].split())
        for table in ('effects', 'attempts'))
    found = {}
    for scheduler, ends in outcomes.items():
        for job in scheduler.jobs:
            name = f'{scheduler.name}/{job}'
            found[name] = Seen(job, ends.count((job, True)),
                               ends.count((job, False)), attempts[name],
                               effects[name])
    return found


def judge(schedulers: list[Replicas], database: Session) -> None:
    problems: dict[str, str] = {}
    jobs: dict[str, Seen] = {}

    def all_are_decided() -> bool:
        jobs.update(observe(schedulers, database))
        for name, seen in jobs.items():
            if seen.violation():
                problems.setdefault(name, seen.violation())
        return all(name in problems or seen.is_complete()
                   for name, seen in jobs.items())
    try:
        until('all jobs complete', all_are_decided, PATIENCE_S, pause_s=1)
    finally:
        for name, seen in jobs.items():
            if not seen.is_complete():
                problems.setdefault(name, 'the job is incomplete')
            print(f'not ok {name}: {problems[name]}: {seen}' if name in problems
                  else f'ok {name}')
    assert not problems, 'failed jobs: ' + ', '.join(problems)


def can_run_cron() -> bool:
    return subprocess.run(
        [ROOT / 'tests/schedulers/cron.sh', '--check'],
        capture_output=True, check=False).returncode == 0


def effects_appear_once_or_failures_show(lab: Lab) -> None:
    build_node()
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster).start()
    with Server() as url:
        database = Session(lab, url)
        database.run(TABLES + TABLE)
        env = {'BATON_ENDPOINTS': cluster.endpoints(),
               'BATON_RELAYS': 'http://' + relay.address,
               'BATON_BACKEND_TOKEN': backend_token(ns='jobs'),
               'PSQL': str(ROOT / 'build/postgres/bin/psql'),
               'DATABASE_URL': url}
        # Only `baton once` passes a SIGTERM on to the work.
        jobs = [job for job in ATTEMPTS if job != 'is_stopped']
        schedulers = [Celery(lab, jobs, env), NodeCron(lab, jobs, env)]
        if can_run_cron():
            schedulers.append(Cron(lab, list(ATTEMPTS), env))
        else:
            print('skip cron: this system forbids namespaces')
        for scheduler in schedulers:
            scheduler.start()
        judge(schedulers, database)


if __name__ == '__main__':
    run([effects_appear_once_or_failures_show])
