"""Installs the libraries of sdk/ outside the checkout, by the commands of their
READMEs, and runs the examples there. Then follows the guides for servers, and
the jobs of the main README."""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time

from gateway import Gateway, backend_token
from lab import BIN, clean_environment, equal, free_port, run, until
from manual_blocks import ROOT, blocks, without_delays

STARTS = {'node': 'npm init --yes', 'go': 'go mod init example',
          'python': '/usr/bin/python3 -m venv --without-pip '
                    '--system-site-packages venv'}
# In the order of the guides' tabs.
LANGUAGES = ('js', 'python', 'go')
RUNS = {'.mjs': 'node %s', '.py': 'python3 -X dev %s', '.go': 'go run %s'}


class Desk:
    """Has a repository with the working tree's libraries, and their packages.
    Its tools are offline, and change no settings of the user."""

    def __init__(self, lab):
        self.lab = lab
        # It's noon there, so the date doesn't change during the test.
        self.zone = 'NOON%+d' % (time.gmtime().tm_hour - 12)
        self.logs = itertools.count()
        self.folder = pathlib.Path(lab.folder)
        self.repository = self.folder / 'repository'
        self.cluster = lab.cluster(size=1)
        self.relay = Gateway(lab, self.cluster).start()
        for name in STARTS:
            # Links stay links, as in a clone.
            shutil.copytree(ROOT / 'sdk' / name, self.repository / 'sdk' / name,
                            symlinks=True, ignore=shutil.ignore_patterns(
                                'node_modules', 'dist', '__pycache__'))
        shutil.copy(ROOT / 'package.json', self.repository)
        self.shell(self.repository,
                   'git init && git add . && '
                   'git -c user.name=test -c user.email= commit -m all')
        subprocess.run([sys.executable, ROOT / 'sdk/pack.py',
                        self.repository / 'build/sdk', *STARTS], check=True)

    def environment(self, folder):
        return {
            'BATON': str(self.repository),
            'BATON_RELAYS': 'http://' + self.relay.address,
            'BATON_BACKEND_TOKEN': backend_token(ns=folder.name),
            'BATON_ENDPOINTS': self.cluster.endpoints(),
            'PATH': '%s/venv/bin:%s:%s' % (folder, BIN,
                                           clean_environment()['PATH']),
            'BATON_CLI': '%s/baton' % pathlib.Path(BIN).resolve(),
            'TZ': self.zone,
            'GIT_CONFIG_GLOBAL': '%s.gitconfig' % folder,
            # Go would read GIT_ALLOW_PROTOCOL before git has replaced the URL.
            'GIT_CONFIG_COUNT': '2',
            'GIT_CONFIG_KEY_0': 'protocol.allow', 'GIT_CONFIG_VALUE_0': 'never',
            'GIT_CONFIG_KEY_1': 'protocol.file.allow',
            'GIT_CONFIG_VALUE_1': 'always',
            'GOMODCACHE': '%s.modules' % folder, 'GOFLAGS': '-modcacherw',
            'GOPROXY': 'off', 'npm_config_offline': 'true',
            # pip reads this 0 as "no isolation", and uses Debian's setuptools.
            'PIP_NO_BUILD_ISOLATION': '0', 'PIP_NO_INDEX': '1'}

    def shell(self, folder, script):
        made = subprocess.run(
            ['bash', '-ec', script], cwd=folder, capture_output=True, text=True,
            env=clean_environment(self.environment(folder)), timeout=600,
            check=False)
        assert made.returncode == 0, (script, made.stdout, made.stderr)
        return made

    def start(self, folder, command):
        return self.lab.spawn(
            command, ['bash', '-c', 'cd "$0" && exec ' + command, folder],
            '%s.%d.log' % (folder, next(self.logs)), self.environment(folder))


def follow_readme(desk, name, way):
    page = 'sdk/%s/README.md' % name
    folder = desk.folder / ('%s-%s' % (name, ('package', 'git')[way]))
    folder.mkdir()
    files = []
    for text in blocks(page, 'js', 'python', 'go'):
        files.append(folder / text.split()[1])  # its first comment names it
        files[-1].write_text(text)
    desk.shell(folder, STARTS[name])
    desk.shell(folder, blocks(page, 'sh')[way])
    for file in files:
        made = desk.shell(folder, RUNS[file.suffix] % file.name)
        equal('steps', re.findall(r'step (\d) under epoch [1-9]', made.stdout),
              ['0', '1', '2'])
        equal('warnings', without_delays(made.stderr), '')
    if name == 'node':
        desk.shell(folder, 'node -e \'new (require("@baton/server").Baton)\'; '
                   'test -f node_modules/@baton/server/dist/index.d.ts')
    elif name == 'python':
        desk.shell(folder, 'test -f venv/lib/*/site-packages/baton/py.typed')
    sys.stdout.write('ok %s\n' % folder.name)


def guide(section, kind):
    return blocks('docs/build/servers.md#' + section, kind)[0]


def install_for_guide(desk, name):
    """Returns a new folder with the libraries and the guides' programs. Express
    and pip come from the machine."""
    folder = desk.folder / name
    folder.mkdir()
    script = ''.join(blocks('docs/build/setup.md#Install a library', 'sh'))
    script = re.sub(r'(~|\$HOME)/baton/share/baton', '$BATON/build', script)
    desk.shell(folder, script.replace('python3 -m venv venv', STARTS['python']))
    (folder / 'node_modules/express').symlink_to(
        ROOT / 'examples/chat/node_modules/express')
    for page in ('nightly-job.md', 'migration.md#Lock, check, migrate',
                 'consumers.md', 'testing.md#Kill the leader'):
        for text in blocks('docs/build/' + page, *LANGUAGES):
            (folder / text.split()[1]).write_text(text)
    return folder


def follow_jobs(desk, folder):
    """Each example runs on three replicas at once, and then on a late one."""
    page = 'README.md#Run a job once on many servers'
    (folder / 'readme.py').write_text(
        'def report(fence): print("under epoch", fence)\n'
        + blocks(page, 'python')[0])
    (folder / 'report.sh').write_text(
        '#!/bin/sh\necho under epoch $BATON_EPOCH')
    (folder / 'report.sh').chmod(0o755)
    crontab, = blocks('docs/build/workers.md', 'crontab')
    line = crontab.splitlines()[-1].split(maxsplit=5)[5].strip()
    assert line in (ROOT / 'README.md').read_text(), line
    for command in ('python3 readme.py', line + '.sh'):
        made = desk.shell(folder, (
            'for n in 1 2 3; do {0} & pids+=($!); done\n'
            'for pid in ${{pids[@]}}; do wait $pid; done; {0}').format(command))
        assert re.fullmatch(r'under epoch [1-9]\d*\n', made.stdout), made
    sys.stdout.write('ok jobs\n')


def follow_nightly(desk, folder):
    *starts, show = blocks('docs/build/nightly-job.md', 'sh')
    for start in starts:
        made = desk.shell(folder, start + start + show)
        equal(start, re.findall(r'page (\d) under', made.stdout), list('01234'))
        assert re.search(r'^(jobs/)?report .*finished', made.stdout, re.M), made
        assert not re.search('Traceback|Error', made.stderr), made
    sys.stdout.write('ok nightly\n')
    # These come afterwards, because one builds the same program.
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda start: desk.shell(folder, start),
                      blocks('docs/build/testing.md', 'sh')))
    sys.stdout.write('ok failover\n')


def follow_lock(desk, folder):
    page = 'docs/build/migration.md'
    for start in blocks(page, 'sh'):
        made = desk.shell(folder, start + 'rm schema-v2')
        equal(start, made.stdout.split(), ['migrating'] + ['serving'] * 3)
    (folder / 'lock.py').write_text(blocks(page, 'python')[-1])
    made = desk.shell(folder, 'python3 lock.py\n'
                      'baton elect jobs/reindex -- python3 lock.py')
    assert re.fullmatch(r'reindexing under epoch \d+\nanother replica .*\n',
                        made.stdout), made
    sys.stdout.write('ok lock\n')


def follow_elector(desk, folder):
    (folder / 'web.mjs').write_text(guide('A leader inside a web server', 'js'))
    one, two = free_port(), free_port()

    def shows(leads, leader):
        route = http.client.HTTPConnection('127.0.0.1', two, timeout=60)
        with contextlib.suppress(ConnectionRefusedError):
            route.request('GET', '/')
            return json.load(route.getresponse()) == {
                'leads': leads, 'leader': 'http://127.0.0.1:%d' % leader}

    first = desk.start(folder, 'node web.mjs %d' % one)
    until('the first leads', lambda: 'reminders' in first.said(), 60)
    second = desk.start(folder, 'node web.mjs %d' % two)
    until('the second follows', lambda: shows(False, one), 60)
    first.signal(signal.SIGTERM)
    equal('exit code', first.ended(60), 0)
    assert 'abort' not in first.said().lower(), first.said()
    until('the second leads',
          lambda: 'reminders' in second.said() and shows(True, two), 60)
    second.kill()
    sys.stdout.write('ok elector\n')


def follow_progress(desk, folder):
    """The first attempt kills itself in the work of its fourth page."""
    (folder / 'batches.py').write_text(
        'import os\n' + (folder / 'report.py').read_text().replace(
            'report', 'batches').replace(
            'time.sleep', '(run.attempt, page) == (1, 3) and os._exit'))
    made = desk.shell(folder, 'python3 batches.py || python3 batches.py')
    equal('pages', ''.join(re.findall(r'page (\d)', made.stdout)), '012334')
    sys.stdout.write('ok progress\n')


def follow_manual(desk, folder):
    """The route, on a free port, and the workers that take turns."""
    port = free_port()
    for name, text in (
            ('server.mjs', guide('A route that refuses a former leader', 'js')),
            ('worker.py', guide('A worker in Python', 'python')),
            ('main.go', guide('A worker in Go', 'go'))):
        (folder / name).write_text(text.replace('3000', str(port)))
    hand_off = guide('Transfer leadership', 'sh')
    desk.shell(folder,
               guide('A worker in Go', 'sh').replace(' && ./reports &', ''))

    def put(epoch):
        route = http.client.HTTPConnection('127.0.0.1', port)
        try:
            route.request('PUT', '/reports/sales',
                          json.dumps({'epoch': epoch}),
                          {'Content-Type': 'application/json'})
            return route.getresponse().status
        except ConnectionRefusedError:
            return None

    def steps(worker):
        return [tuple(map(int, found)) for found in re.findall(
            r'step (\d+) under epoch (\d+)\n', worker.said())]

    desk.start(folder, 'node server.mjs')
    until('the route refuses', lambda: put(1) == 409, 60)
    first = desk.start(folder, 'python3 worker.py')
    until('Python leads', lambda: steps(first), 60)
    second = desk.start(folder, './reports')
    backup = until('Go waits', lambda: desk.relay.post(
        '/v1/leader', {'user': 'sales'}, ns='jobs')[1]['backup'], 60)
    desk.shell(folder, hand_off.replace('17', str(backup['session'])))
    step, epoch = until('Go leads', lambda: steps(second))[0]
    equal('the next step', step, steps(first)[-1][0] + 1)
    equal('writes', [put(steps(first)[0][1]), put(epoch)], [409, 200])
    second.kill()
    until('Python leads again', lambda: steps(first)[-1][1] > epoch, 60)
    sys.stdout.write('ok manual\n')


def follow_partitions(desk):
    """The consumers, in a namespace with a short grace."""
    folder = install_for_guide(desk, 'mail')
    node, python, build, go = re.findall(
        r'^([^#\n].*?)(?: &)?$',
        ''.join(blocks('docs/build/consumers.md', 'sh')), re.M)
    desk.shell(folder, build)
    desk.lab.baton(desk.cluster, 'policy', 'set', 'mail', '-',
                   stdin='{"holder_grace_ms": 100, "yield_ms": 30000}')

    def taken(worker, n):
        def lines():
            found = re.findall(r'takes partition (\d) at message \d+\n',
                               worker.said())
            return len(found) >= n and sorted(found[n - 4:n])
        return until('%d partitions are taken' % n, lines, 60)

    first = desk.start(folder, python)
    taken(first, 8)
    second = desk.start(folder, go)
    moved = taken(second, 4)
    second.signal(signal.SIGTERM)
    equal('handed back', taken(first, 12), moved)
    second = desk.start(folder, go)
    moved = taken(second, 4)
    second.kill()
    equal('taken over', taken(first, 16), moved)
    third = desk.start(folder, node)
    taken(third, 4)
    first.signal(signal.SIGTERM)
    taken(third, 8)
    third.signal(signal.SIGTERM)
    equal('exit codes', [first.ended(60), third.ended(60)], [0, 0])
    sys.stdout.write('ok partitions\n')


def from_empty_folders(lab):
    desk = Desk(lab)
    folder = install_for_guide(desk, 'jobs')
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for done in [pool.submit(follow_partitions, desk)] + [
                pool.submit(follow, desk, folder)
                for follow in (follow_nightly, follow_manual, follow_jobs,
                               follow_lock, follow_elector,
                               follow_progress)] + [
                pool.submit(follow_readme, desk, name, way)
                for name in STARTS for way in (0, 1)]:
            done.result()


if __name__ == '__main__':
    run([from_empty_folders])
