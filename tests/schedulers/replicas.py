"""Runs the code of the manual's page about schedulers on three replicas.

Each job gets a copy of that code. A copy differs from the page only in the
job's name and work, the time zone, and shorter times."""
from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import time
from pathlib import Path

import redis_server
from lab import BIN, Lab, Process
from manual_blocks import ROOT, blocks

HERE = Path(__file__).resolve().parent
PAGE = 'docs/build/schedulers.md'
TABLE, INVOICE = blocks('docs/build/nightly-job.md', 'sql')
REPLICAS_N = 3
# It's noon there, so the date doesn't change during the test.
ZONE = 'Etc/GMT%+d' % (time.gmtime().tm_hour - 12)
# A job's name, and whether the scheduler saw a success.
Outcome = tuple[str, bool]


def adapt(code: str, changes: dict[str, str]) -> str:
    for old, new in changes.items():
        assert old in code, '%s no longer has %r' % (PAGE, old)
        code = code.replace(old, new)
    return code


def max_run_s(job: str) -> int:
    return 10 if job == 'hangs' else 3600


class Replicas:
    """The replicas share the app's folder."""
    name: str

    def __init__(self, lab: Lab, jobs: list[str], env: dict[str, str]) -> None:
        self.lab, self.jobs = lab, jobs
        self.env = dict(env, SCHEDULER=self.name)
        self.home = Path(lab.folder, self.name)
        self.app = self.home / 'app'
        shutil.copytree(HERE, self.app,
                        ignore=shutil.ignore_patterns('node_modules'))
        (self.app / 'invoice.sql').write_text(INVOICE)
        (self.app / 'outcomes').touch()

    def spawn(self, command: str, **env: str) -> Process:
        process = self.lab.spawn(
            self.name, ['setsid', 'env', '-C', self.app, 'sh', '-c',
                        'exec ' + command], self.home / 'log', self.env | env)

        def kill_children() -> None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        self.lab.undo.append(kill_children)
        return process

    def outcomes(self) -> list[Outcome]:
        lines = (self.app / 'outcomes').read_text().split('\n')[:-1]
        return [(job, code == '0') for job, code in map(str.split, lines)]


class Cron(Replicas):
    name = 'cron'

    def start(self) -> None:
        (self.app / '.baton').mkdir()
        (self.app / '.baton/jobs').write_text(''.join(
            "export %s='%s'\n" % pair for pair in self.env.items()))
        crontab = (f'MAILTO=""\nHOME={self.home}\nTZ={ZONE}\n'
                   f'SHELL={self.app}/shell.sh\n')
        for job in self.jobs:
            crontab += f'JOB={job}\n' + adapt(*blocks(PAGE, 'crontab'), {
                '/usr/local/bin': os.path.abspath(BIN), '0 3 *': '* * *',
                'jobs/report': f'jobs/cron-{job}', '1h': f'{max_run_s(job)}s',
                'report.sh': f'work.sh {job}'})
        (self.app / 'crontab').write_text(crontab)
        for _ in range(REPLICAS_N):
            self.spawn('"$DAEMON" crontab', DAEMON=str(HERE / 'cron.sh'))


class Celery(Replicas):
    name = 'celery'

    def start(self) -> None:
        code = adapt(*blocks(PAGE, 'python'), {
            'Europe/Berlin': ZONE, 'hour=3, minute=0': ''})
        head, mark, task = code.partition('@app.task')
        head += 'app.conf.result_extended = True\n'  # stores the task's name
        (self.app / 'tasks.py').write_text(head + ''.join(
            adapt(mark + task, {
                "'report'": f"'celery-{job}'", '3600': str(max_run_s(job)),
                'work.report(': f"work.perform('{job}', ", 'report': job})
            for job in self.jobs))
        self.redis = redis_server.Server(self.lab).start()
        url = self.redis.url(path='/0')
        # Only Debian's own Python finds Debian's Celery.
        command = '/usr/bin/' + blocks(PAGE + '#Celery', 'sh')[0].strip()
        for n in range(REPLICAS_N):
            self.spawn(f'{command} --hostname replica{n} --schedule beat{n} '
                       f'--concurrency {len(self.jobs)}',
                       CELERY_BROKER_URL=url, CELERY_RESULT_BACKEND=url,
                       PYTHONPATH=str(ROOT / 'sdk/python'))

    def outcomes(self) -> list[Outcome]:
        keys = self.redis.said('keys', 'celery-task-meta-*').split()
        lines = self.redis.said('mget', *keys).splitlines() if keys else []
        return [(task['name'].removeprefix('tasks.'),
                 task['status'] == 'SUCCESS')
                for task in map(json.loads, lines)]


class NodeCron(Replicas):
    """Each job has its own processes, since it may block or kill them."""
    name = 'node-cron'

    def start(self) -> None:
        modules = self.app / 'node_modules'
        (modules / '@baton').mkdir(parents=True)
        (modules / '@baton/server').symlink_to(ROOT / 'sdk/node')
        (modules / 'node-cron').symlink_to(HERE / 'node_modules/node-cron')
        self.processes = []
        for n, job in enumerate(self.jobs):
            # node-cron drops a tick that is late, so the jobs start at other
            # seconds than each other and than those of cron and Celery.
            (self.app / f'{job}.mjs').write_text(adapt(*blocks(PAGE, 'js'), {
                'Europe/Berlin': ZONE,
                '0 3 *': f'{10 + 2 * n},{40 + 2 * n} * * *',
                '"report"': f'"node-cron-{job}"',
                '3_600_000': str(1000 * max_run_s(job)),
                'work.report(': f'work.perform("{job}", ',
            }) + f'work.recordOutcomes("{job}", task);\n')
            self.processes += [(job, self.spawn(f'node {job}.mjs'))
                               for _ in range(REPLICAS_N)]

    def outcomes(self) -> list[Outcome]:
        return super().outcomes() + [
            (job, process.ended() == 0) for job, process in self.processes
            if not process.running()]
