"""Installs the libraries of sdk/ outside the checkout, by the commands of their
READMEs, and runs the examples there. Then follows docs/build/servers.md."""
import concurrent.futures
import http.client
import json
import pathlib
import re
import shutil
import signal
import subprocess
import sys

from gateway import Gateway, backend_token
from lab import BIN, clean_environment, equal, free_port, run, until
from manual_blocks import ROOT, blocks

STARTS = {'node': 'npm init --yes', 'go': 'go mod init example',
          'python': '/usr/bin/python3 -m venv --without-pip '
                    '--system-site-packages venv'}
RUNS = {'.mjs': 'node %s', '.py': 'python3 -X dev %s', '.go': 'go run %s'}


class Desk:
    """Has a repository with the working tree's libraries, and their packages.
    Its tools are offline, and change no settings of the user."""

    def __init__(self, lab):
        self.lab = lab
        self.folder = pathlib.Path(lab.folder)
        self.repository = self.folder / 'repository'
        self.cluster = lab.cluster(size=1)
        self.relay = Gateway(lab, self.cluster).start()
        for name in STARTS:
            shutil.copytree(ROOT / 'sdk' / name, self.repository / 'sdk' / name,
                            ignore=shutil.ignore_patterns(
                                'node_modules', 'dist', '__pycache__'))
        shutil.copy(ROOT / 'package.json', self.repository)
        self.shell(self.repository,
                   'git init && git add . && '
                   'git -c user.name=test -c user.email= commit -m all')
        subprocess.run([sys.executable, ROOT / 'sdk/pack.py',
                        self.repository / 'build/sdk'], check=True)

    def environment(self, folder):
        return {
            'BATON': str(self.repository),
            'BATON_RELAYS': 'http://' + self.relay.address,
            'BATON_BACKEND_TOKEN': backend_token(ns=folder.name),
            'BATON_ENDPOINTS': self.cluster.endpoints(),
            'PATH': '%s/venv/bin:%s:%s' % (folder, BIN,
                                           clean_environment()['PATH']),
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
            '%s.%s.log' % (folder, command[-3:]), self.environment(folder))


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
        equal('warnings', made.stderr, '')
    if name == 'node':
        desk.shell(folder, 'node -e \'new (require("@baton/server").Baton)\'; '
                   'test -f node_modules/@baton/server/dist/index.d.ts')
    elif name == 'python':
        desk.shell(folder, 'test -f venv/lib/*/site-packages/baton/py.typed')
    sys.stdout.write('ok %s\n' % folder.name)


def follow_manual(desk):
    """Express and pip come from the machine, and the route has a free port."""
    page, port = 'docs/build/servers.md', free_port()
    folder = desk.folder / 'acme'
    folder.mkdir()
    for name, text in zip(('server.mjs', 'worker.py', 'main.go'),
                          blocks(page, 'js', 'python', 'go')):
        (folder / name).write_text(text.replace('3000', str(port)))
    _, node, _, go, hand_off, *_ = blocks(page, 'sh')
    desk.shell(folder, '\n'.join([
        node.splitlines()[0].replace(' express', ''),
        'ln -s %s/examples/chat/node_modules/express node_modules/' % ROOT,
        STARTS['python'], blocks('sdk/python/README.md', 'sh')[0],
        go.replace(' && ./reports &', '')]))

    def put(epoch):
        route = http.client.HTTPConnection('127.0.0.1', port)
        try:
            route.request('PUT', '/reports/nightly',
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
    backup = until('Go waits', lambda: desk.relay.ok(
        '/v1/leader', user='nightly')['backup'], 60)
    desk.shell(folder, hand_off.replace('17', str(backup['session'])))
    step, epoch = until('Go leads', lambda: steps(second))[0]
    equal('the next step', step, steps(first)[-1][0] + 1)
    equal('writes', [put(steps(first)[0][1]), put(epoch)], [409, 200])
    second.kill()
    until('Python leads again', lambda: steps(first)[-1][1] > epoch, 60)
    sys.stdout.write('ok manual\n')


def follow_partitions(desk):
    """The manual's last programs, in a namespace with a short grace."""
    page, folder = 'docs/build/servers.md', desk.folder / 'mail'
    *_, install, steps = blocks(page, 'sh')
    build, *starts = [line.partition(' &')[0] for line in steps.splitlines()]
    folder.mkdir()
    (folder / 'mail.py').write_text(blocks(page, 'python')[-1])
    (folder / 'mail.go').write_text(blocks(page, 'go')[-1])
    desk.shell(folder, '\n'.join([
        STARTS['python'], blocks('sdk/python/README.md', 'sh')[0],
        *install.splitlines()[2:], build]))
    desk.lab.baton(desk.cluster, 'policy', 'set', 'mail', '-',
                   stdin='{"holder_grace_ms": 100, "yield_ms": 30000}')

    def taken(worker, n):
        def lines():
            found = re.findall(r'takes partition (\d) at message \d+\n',
                               worker.said())
            return len(found) >= n and sorted(found[n - 4:n])
        return until('%d partitions are taken' % n, lines, 60)

    first = desk.start(folder, starts[0])
    taken(first, 8)
    second = desk.start(folder, starts[1])
    moved = taken(second, 4)
    second.signal(signal.SIGTERM)
    equal('handed back', taken(first, 12), moved)
    second = desk.start(folder, starts[1] + ' two')  # with a log of its own
    moved = taken(second, 4)
    second.kill()
    equal('taken over', taken(first, 16), moved)
    sys.stdout.write('ok partitions\n')


def from_empty_folders(lab):
    desk = Desk(lab)
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for done in [pool.submit(follow_manual, desk),
                     pool.submit(follow_partitions, desk)] + [
                pool.submit(follow_readme, desk, name, way)
                for name in STARTS for way in (0, 1)]:
            done.result()


if __name__ == '__main__':
    run([from_empty_folders])
