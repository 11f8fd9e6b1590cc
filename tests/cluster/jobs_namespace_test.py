"""Users who are named like a job or lock: the setting backend-namespaces keeps
them away, and `baton doctor` finds them elsewhere. Also runs the manual's
recipes for operators of jobs."""
import json
import pathlib
import re
import shlex
import subprocess
import time
from typing import Any

import ws
from backend_calls import Page
from gateway import SECRET, Gateway
from lab import BIN, PATIENCE, Lab, clean_environment, equal, run, until
from links import Link
from manual_blocks import ROOT

FORBIDDEN = 4201


class Site:
    """A node, and a relay that reserves two namespaces."""

    def __init__(self, lab: Lab, **node_settings: Any) -> None:
        self.lab = lab
        self.cluster = lab.cluster(1, **node_settings)
        self.relay = Gateway(lab, self.cluster,
                             backend_namespaces='jobs, caf\u00e9').start()

    def baton(self, line: str, code: int = 0) -> str:
        return ''.join(
            self.lab.plain(self.cluster, *shlex.split(line), code=code))

    def follow(self, page: str, line: str) -> None:
        """Runs a command from the manual."""
        assert '$ baton ' + line in (ROOT / 'docs' / page).read_text(), line
        self.baton(line)

    def post(self, route: str, ns: str, **body: Any) -> Any:
        status, answer = self.relay.post('/v1/' + route, body, ns=ns)[:2]
        equal(answer, status, 200)
        return answer

    def server(self, name: str, ns: str = 'acme', **more: Any) -> Any:
        return self.post('sessions', ns, op='open', user=name, ttl_ms=600000,
                         **more)

    def begin(self, **more: Any) -> Any:
        return self.post('jobs', 'jobs', op='begin', job='report', **more)

    def page(self, user: str, role: str = 'user') -> None:
        Page(self.lab, self.relay, user, user, role).first('epoch')

    def findings(self) -> dict[str, str]:
        said = json.loads(self.baton('doctor --json', code=4))
        return {one['name']: one['text'] for one in said['findings']}

    def collisions(self) -> dict[str, list[str]]:
        return {name: sorted(re.findall(r'\w+/[^ ,.]+', text))
                for name, text in self.findings().items()
                if name.endswith('_collision')}


def program(lab: Lab, name: str, *words: str, code: int = 0) -> str:
    made = subprocess.run(
        [pathlib.Path(BIN, name).resolve(), *words], cwd=lab.folder, text=True,
        capture_output=True, check=False, timeout=PATIENCE,
        env=clean_environment())
    equal(made.stderr, made.returncode, code)
    return made.stdout + made.stderr


def browser_tokens_are_refused(lab: Lab) -> None:
    site = Site(lab)
    refused: list[dict[str, Any]] = [
        {'ns': 'jobs'}, {'ns': ' jobs'}, {'ns': 'cafe\u0301'},
        {'ns': 'jobs', 'scope': 'session lead baton:backend'}]
    for way in (ws.Socket, Link):
        for claims in refused:
            token = ws.token(SECRET, 'report', **claims)
            try:
                ws.Device(site.relay.address, token, way=way).grant()
                raise AssertionError(f'{claims} was admitted')
            except ws.Closed as closed:
                equal(claims, closed.code, FORBIDDEN)
                assert 'backend-namespaces' in closed.reason, closed.reason
            equal('the HTTP API',
                  site.relay.post('/v1/jobs', {'op': 'list'}, token)[0], 403)
        ws.Device(site.relay.address, ws.token(SECRET, ns='jobs-2'),
                  way.__name__, way=way).grant()
    site.page('report')
    epoch = site.server('report', 'jobs', **{'try': True})['epoch']
    equal('the job', site.begin(key='v1', epoch=epoch)['status'], 'begun')
    equal('collisions', site.collisions(), {})


def init_reserves_jobs(lab: Lab) -> None:
    def check(folder: str, *words: str, code: int = 0) -> str:
        token = program(
            lab, 'baton-token', 'sign', '--ns=jobs', '--user=report', *words,
            f'--secret-file={folder}/authority/relay-users.secret').split()[0]
        return program(lab, 'baton-token', 'check', token,
                       f'--config={folder}/relay1/baton-relay.conf', code=code)

    init = ['baton', 'init', '--nodes=127.0.0.1', '--relays=127.0.0.1']
    program(lab, *init, '--dir=shop')
    assert 'backend-namespaces' in check('shop', code=2)
    check('shop', '--backend')
    program(lab, *init, '--dir=careers', '--namespace=jobs')
    check('careers')
    for wrong in ('jobs-*', 'a/b', ','.join(map(str, range(65)))):
        assert 'up to 64 names' in program(
            lab, 'baton-relay', '--config=shop/relay1/baton-relay.conf',
            '--backend-namespaces', wrong, code=2)


def doctor_finds_jobs(lab: Lab) -> None:
    site = Site(lab)
    for job in ('report', 'mail', 'backup'):
        site.baton(f'once acme/{job} --key v1 -- true')
    site.server('backup', capabilities={'visible': True})
    equal('without pages', site.collisions(), {})
    site.page('report', role='sync')
    fallback = ws.Device(site.relay.address, ws.token(SECRET, 'mail'), way=Link)
    fallback.grant()
    equal('with pages', site.collisions(),
          {'job_collision': ['acme/mail', 'acme/report']})


def doctor_finds_locks(lab: Lab) -> None:
    site = Site(lab)
    site.page('web')
    site.server('web', role='sync')
    site.server('web', slots=2)
    site.server('web', observer=True)
    site.server('web', priority=-1)
    site.server('web', capabilities={'kind': 'server'})
    site.relay.device('web').grant()
    site.server('migrate')
    site.server('migrate', capabilities={'kind': 'server'})
    equal('shared on purpose', site.collisions(), {})
    skip = ','.join(site.findings())
    site.server('web', stop_ms=1000, priority=5)
    equal('an elector', site.collisions(), {'lock_collision': ['acme/web']})
    assert 'lock_collision' in site.baton(f'doctor --skip {skip}')


def doctor_needs_no_history(lab: Lab) -> None:
    site = Site(lab, events_keep=50, checkpoint_entries=64, log_keep_entries=16)
    site.page('web')
    site.server('web')
    site.server('migrate')
    site.server('migrate', capabilities={'kind': 'server'})

    def trimmed() -> bool:
        for _ in range(32):
            site.post('sessions', 'acme', op='close',
                      session=site.server('bob')['session'])
        story = lab.baton(site.cluster, 'why', 'acme/web')
        return story['compacted'] and 'WebSocket' not in str(story)
    until('the history is trimmed', trimmed)
    equal('collisions', site.collisions(), {'lock_collision': ['acme/web']})


def a_moved_job_skips_its_finished_period(lab: Lab) -> None:
    site = Site(lab)
    daily = {'every_ms': 86400000, 'time_ms': int(time.time() * 1000)}
    site.baton(f'once jobs/report {site.begin(**daily)["key"]} -- true')
    equal('today', site.begin(**daily)['status'], 'finished')


def a_hung_job_is_freed_and_rerun(lab: Lab) -> None:
    site = Site(lab)
    hung = site.server('report', 'jobs', device='one', stop_ms=300000)
    site.begin(key='v1', epoch=hung['epoch'])
    waiter = site.server('report', 'jobs', device='two')['session']
    site.follow('operate/runbook.md',
                "demote jobs/report --reason 'the run hangs'")
    epoch = until('the successor', lambda: site.post(
        'sessions', 'jobs', op='renew', session=waiter)['epoch'])
    last = {'key': 'v1', 'attempts': 1, 'epoch': epoch}
    equal('used up', site.begin(**last)['status'], 'failed')
    site.follow('operate/runbook.md', 'jobs jobs/report --retire')
    equal('retired', site.begin(**last)['status'], 'begun')


if __name__ == '__main__':
    run([browser_tokens_are_refused, init_reserves_jobs, doctor_finds_jobs,
         doctor_finds_locks, doctor_needs_no_history,
         a_moved_job_skips_its_finished_period, a_hung_job_is_freed_and_rerun])
