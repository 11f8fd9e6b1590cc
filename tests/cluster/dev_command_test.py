"""`baton dev`: its start and end, its folder, and the demo's routes. The
browser's scenarios use its links and faults."""
import http.client
import json
import os
import pathlib
import platform
import pty
import shutil
import signal
import socket
import subprocess
import urllib.parse

import ws
from lab import (BIN, PATIENCE, Lab, clean_environment, equal, free_port, run,
                 until)

ROOT = pathlib.Path(__file__).resolve().parents[2]
BATON = os.path.abspath(os.path.join(BIN, 'baton'))


def alive(pid):
    try:
        stat = pathlib.Path('/proc/%d/stat' % pid).read_text()
    except (FileNotFoundError, ProcessLookupError):
        return False
    return stat.rpartition(')')[2].split()[0] != 'Z'


def ask(port, target, body=None, **headers):
    """Returns (status, text, headers)."""
    link = http.client.HTTPConnection('127.0.0.1', port, timeout=PATIENCE)
    try:
        link.request('GET' if body is None else 'POST', target,
                     json.dumps(body) if isinstance(body, dict) else body,
                     headers)
        answer = link.getresponse()
        return answer.status, answer.read().decode(), answer.headers
    finally:
        link.close()


class Dev:
    """A `baton dev` that is ready."""

    def __init__(self, lab, *options, program=BATON, env=None):
        self.process = subprocess.Popen(
            [program, 'dev', '--json', *options], cwd=lab.folder, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=clean_environment(env))
        lab.undo.append(self.stop)
        self.said = json.loads(self.process.stdout.readline())
        self.data = pathlib.Path(self.said['data'])
        self.port = urllib.parse.urlsplit(self.said['url']).port
        self.control = self.port + 200
        self.offset = str(self.port - 7401)

    def pids(self):
        return [int(path.read_text()) for path in self.data.glob('*/pid')]

    def state(self, token, **fields):
        status, text, _ = ask(self.port, '/v1/state',
                              dict(user='alice', key='theme', **fields),
                              Authorization='Bearer ' + token)
        equal(text, status, 200)
        return json.loads(text)

    def stop(self):
        self.process.terminate()
        return self.process.wait(PATIENCE)


def refusal(lab, *options, code=4, program=BATON, env=None):
    made = subprocess.run(
        [program, 'dev', *options], cwd=lab.folder, text=True, check=False,
        stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE,
        env=clean_environment(env))
    equal(made.stderr, (made.returncode, made.stdout), (code, ''))
    return made.stderr


def says(text, part):
    assert part in text, '%r lacks %r' % (text, part)


def data_and_tokens_outlast_a_restart(lab):
    """The folder's path is too long for a socket, and would begin a comment.
    The variables are those of a shell that works with a real cluster."""
    folder = 'my #1 ' + 'long' * 30
    first = Dev(lab, '--free-ports', '--data', folder, env={
        'BATON_TLS_CA': 'missing.pem', 'BATON_TOKEN_FILE': 'missing',
        'BATON_RELAY_SECRET_FILE': 'missing', 'BATON_RELAY_LISTEN': 'wrong'})
    token, pids = first.said['backend_token'], first.pids()
    equal('processes', len(pids), 2)
    first.state(token, op='set', value='dark')
    says(refusal(lab, '--free-ports', '--data', folder),
         'another baton dev (pid %d)' % first.process.pid)
    equal('the secret', (first.data / 'secret').stat().st_mode & 0o077, 0)
    says((first.data / 'env').read_text(), 'BATON_BACKEND_TOKEN=' + token)
    equal('exit code', first.stop(), 0)
    equal('left over', list(filter(alive, pids)) + first.pids(), [])

    cluster = Dev(lab, '--free-ports', '--data', folder, '--nodes', '3')
    equal('processes', len(cluster.pids()), 5)
    cluster.state(token, op='set', value='pink')
    equal('exit code', cluster.stop(), 0)
    again = Dev(lab, '--free-ports', '--data', folder)
    says(json.dumps(again.state(token, op='get')), '"dark"')


def children_end_after_kill_9(lab):
    first = Dev(lab, '--free-ports')
    pids = first.pids()
    os.kill(pids[0], signal.SIGSTOP)
    first.process.kill()
    first.process.wait()
    second = Dev(lab, '--port-offset', first.offset)
    until('their end', lambda: not any(map(alive, pids)))
    equal('folder', second.data, pathlib.Path(lab.folder).resolve() / '.baton')
    equal('for git', (second.data / '.gitignore').read_text(), '*\n')


def a_test_server_ends_with_its_input(lab):
    dev = Dev(lab, '--test')
    pids = dev.pids()
    dev.process.stdin.close()
    equal('exit code', dev.process.wait(PATIENCE), 0)
    equal('left over', (list(filter(alive, pids)), dev.data.exists()),
          ([], False))


def failures_are_named(lab):
    with socket.create_server(('127.0.0.1', 0)) as taken:
        port = taken.getsockname()[1]
        says(refusal(lab, '--port-offset', str(port - 7401)),
             'port %d on 127.0.0.1 is in use' % port)
    said = refusal(lab, '--test', env={'BATON_RELAY_PROFILE': 'hasty',
                                       'TMPDIR': lab.folder})
    says(said, 'r1 ended')
    says(said, 'expected default, fast or regions')
    equal('left over', list(pathlib.Path(lab.folder).glob('baton-dev-*')), [])
    said = refusal(lab, '--test', env={'BATON_RELAY_KEYS': 'lost.json'})
    says(said, 'lost.json')
    said = refusal(lab, '--free-ports', '--data', 'no/such')
    says(said, 'no/such')
    says(said, '--data names another')
    says(refusal(lab, '--test', '--web', '.'), 'has no client.js')
    for wrong in ('--nodes 2', '--port-offset 60000', '--test --data x', 'x',
                  '--free-ports --port-offset 1', '--container --test'):
        refusal(lab, *wrong.split(), code=1)


def an_apps_own_files_stay(lab):
    own = pathlib.Path(lab.folder, 'env')
    own.write_text('mine')
    says(refusal(lab, '--free-ports', '--data', '.'), 'a folder of its own')
    equal('the file', own.read_text(), 'mine')
    own = own.rename(own.with_name('jobs'))
    Dev(lab, '--free-ports', '--data', '.')
    equal('the file', own.read_text(), 'mine')


def only_a_new_folder_reserves_jobs(lab: Lab) -> None:
    def admits_pages(dev: Dev) -> bool:
        says((dev.data / 'jobs').read_text(),
             'BATON_BACKEND_TOKEN=' + dev.said['jobs_token'])
        says((dev.data / 'env').read_text(),
             'BATON_JOBS_TOKEN=' + dev.said['jobs_token'])
        dev.state(dev.said['jobs_token'], op='set', value='dark')
        equal('in acme',
              dev.state(dev.said['backend_token'], op='get')['revision'], 0)
        token = ask(dev.control, '/token?ns=jobs&user=%d' % dev.process.pid)[1]
        try:
            ws.Device('127.0.0.1:%d' % dev.port, token).grant()
            return True
        except ws.Closed as closed:
            says(closed.reason, 'backend-namespaces')
            return False
        finally:
            dev.stop()

    for start in ('first', 'second'):
        assert not admits_pages(Dev(lab, '--free-ports')), start
    assert admits_pages(
        Dev(lab, '--test', env={'BATON_RELAY_BACKEND_NAMESPACES': 'cron'}))
    # A folder of 0.5.0 has neither file.
    for name in ('jobs', 'jobs.reserved'):
        pathlib.Path(lab.folder, '.baton', name).unlink()
    for start in ('first', 'second'):
        assert admits_pages(Dev(lab, '--free-ports')), start


def damaged_data_is_named(lab):
    dev = Dev(lab, '--free-ports')
    dev.stop()
    (dev.data / 'single/identity').write_text('damaged\n')
    says(refusal(lab, '--free-ports'), 'the identity file is damaged')


def a_relays_files_are_in_the_current_folder(lab):
    pathlib.Path(lab.folder, 'hook').write_text('s' * 32)
    Dev(lab, '--test', env={
        'BATON_RELAY_BACKEND_URL': 'http://127.0.0.1:%d/' % free_port(),
        'BATON_RELAY_WEBHOOK_SECRET_FILE': 'hook'})


def launcher(lab):
    """Lays out @baton/cli as npm does. Returns its command."""
    cpu = {'x86_64': 'x64', 'aarch64': 'arm64'}[platform.machine()]
    folder = pathlib.Path(lab.folder, 'node_modules/@baton')
    (folder / 'cli').mkdir(parents=True)
    (folder / 'cli/package.json').write_text(json.dumps(
        {'optionalDependencies': {'@baton/cli-linux-' + cpu: '*'}}))
    (folder / ('cli-linux-' + cpu)).mkdir()
    (folder / ('cli-linux-' + cpu) / 'bin').symlink_to(os.path.dirname(BATON))
    path = shutil.copy(ROOT / 'deploy/npm/baton.cjs', folder / 'cli')
    os.chmod(path, 0o755)
    return path


def it_ends_with_npms_launcher(lab):
    """npm passes SIGTERM only to its shell, which doesn't pass it on."""
    program = launcher(lab)
    shell = pathlib.Path(lab.folder, 'shell')
    shell.write_text('#!/bin/sh\n"%s" "$@"\nexit\n' % program)
    shell.chmod(0o755)
    terminal = pathlib.Path(lab.folder, 'terminal')
    ends = pty.openpty()
    lab.undo.extend(lambda end=end: os.close(end) for end in ends)
    terminal.write_text('#!/bin/sh\nexec setsid --ctty "%s" "$@" <%s\n'
                        % (program, os.ttyname(ends[1])))
    terminal.chmod(0o755)
    for start, number in ((program, signal.SIGKILL), (shell, signal.SIGTERM),
                          (terminal, signal.SIGINT)):
        dev = Dev(lab, '--free-ports', program=start,
                  env={'npm_lifecycle_script': '"baton"'})
        pids = [dev.said['pid']] + dev.pids()
        dev.process.send_signal(number)
        try:
            until('the end after ' + number.name,
                  lambda pids=pids: not any(map(alive, pids)))
        except AssertionError:
            os.kill(pids[0], signal.SIGKILL)
            raise


def it_runs_from_an_installed_tree(lab):
    """It is started by a link, as from a folder in PATH."""
    tree, link = pathlib.Path(lab.folder, 'a/b/tree'), lab.folder + '/baton'
    (tree / 'bin').mkdir(parents=True)
    shutil.copy(BATON, tree / 'bin')
    os.symlink(tree / 'bin/baton', link)
    for name in ('batond', 'baton-relay'):
        says(refusal(lab, '--test', program=link), name + " isn't in")
        (tree / 'bin' / name).symlink_to(os.path.abspath(BIN + '/' + name))
    for name, source in (('web', 'build/web'), ('demo', 'examples/demo')):
        says(refusal(lab, '--test', program=link), 'share/baton/' + name)
        shutil.copytree(ROOT / source, tree / 'share/baton' / name)
    dev = Dev(lab, '--test', program=link, env={'PATH': ''})
    says(ask(dev.port, '/demo/')[1], 'demo.js')
    equal('the library', ask(dev.port, '/baton/client.js')[0], 200)


def it_prints_install_commands_for_any_folder(lab):
    """tests/deploy/installs.py runs those of a release."""
    tree = pathlib.Path(lab.folder, "it's a, $b").resolve()
    (tree / 'bin').mkdir(parents=True)
    shutil.copy(BATON, tree / 'bin')
    for name in ('batond', 'baton-relay'):
        (tree / 'bin' / name).symlink_to(os.path.abspath(BIN + '/' + name))
    sdk = tree / 'share/baton/sdk'
    sdk.mkdir(parents=True)
    (sdk / 'INSTALL').write_text('echo $SDK/a\necho file://$SDK/go\n')
    dev = lab.spawn('baton dev', [
        tree / 'bin/baton', 'dev', '--free-ports', '--data', tree / 'data',
        '--web', ROOT / 'build/web', '--demo', tree], lab.folder + '/screen')
    until('baton dev', lambda: '</script>' in dev.said())
    commands = dev.said().split("app's folder:")[1].split('\n\n')[0]
    equal('paths', subprocess.check_output(['sh', '-ec', commands], text=True),
          '%s/a\n%s/go\n' % (sdk, sdk.as_uri()))
    dev.signal(signal.SIGTERM)
    equal('exit code', dev.ended(), 0)


def routes_refuse_other_sites(lab):
    dev = Dev(lab, '--test')
    pids = dev.pids()
    strangers = [{'Origin': origin} for origin in (
        'null', 'http://other.example', 'http://127.0.0.1:%d' % (dev.port + 1),
        dev.said['url'] + '.example', 'http://other.example:%d' % dev.port)]
    strangers += [{'Host': host % dev.control} for host in (
        'other.example:%d', 'localhost.example:%d', '127.0.0.1:%d0')]
    for headers in strangers:
        for question in (['/token'], ['/events'], ['/kill', {'name': 'n1'}]):
            status, _, answered = ask(dev.control, *question, **headers)
            readers = answered['access-control-allow-origin']
            equal(str((question, headers)), (status, readers), (403, None))
    node = dev.port - 100
    equal('at the node', [ask(node, '/status', Host=host)[0] for host in (
        'other.example:%d' % node, 'localhost:%d' % node)], [403, 200])
    # A page can cause a GET without Origin, but must not run it as a script.
    equal('a GET', ask(dev.control, '/kill?name=n1')[0], 404)
    answered = ask(dev.control, '/token')[2]
    says(answered['content-type'], 'text/plain')
    equal('sniffing', answered['x-content-type-options'], 'nosniff')
    for origin in (dev.said['url'], 'http://localhost:%d' % dev.port):
        status, text, answered = ask(dev.control, '/machines', Origin=origin)
        equal('its own page', (status, answered['access-control-allow-origin']),
              (200, origin))
        equal('states', [one['state'] for one in json.loads(text)], ['up'] * 2)
    for *question, status in (
            ('/token?user=%ff', 400), ('/token?user=%', 400),
            ('/token?seconds=soon', 400), ('/token?user=' + 'a' * 3000, 400),
            ('/events?user=' + 'a' * 200, 400), ('/wires', 400),
            ('/write', '', 400), ('/write', '[1]', 400), ('/write', {}, 400),
            ('/write', ' ' * 5000, 413), ('/kill', {'name': 'n2'}, 400),
            ('/network', {'device': 'a', 'network': 'slow'}, 400),
            ('/network', {'device': 'a', 'network': 'cut', 'ms': 1e99}, 400)):
        equal(str(question)[:60], ask(dev.control, *question)[0], status)
    for line in (b'GET /r2/a HTTP/1.1\r\n\r\n', b'GET /r1/a\r\n', b'\r\n'):
        with socket.create_connection(('127.0.0.1', dev.control + 1),
                                      PATIENCE) as link:
            link.sendall(line)
            equal('a link for %r' % line, link.recv(100), b'')
    equal('processes', list(filter(alive, dev.pids())), pids)
    equal('exit code', dev.stop(), 0)


def the_counter_sees_two_leaders(lab):
    """All browser scenarios rely on this judge."""
    dev = Dev(lab, '--test')
    late = 2 ** 52
    for writer, epoch, leading, sent, status, overlaps in (
            ('a', 5, True, 0, 200, 0), ('b', 7, True, 0, 200, 0),
            ('a', 5, True, 0, 409, 0),      # it was under way
            ('a', 5, False, late, 409, 0),  # it knew better
            ('a', 5, True, late, 409, 1), ('a', 7, True, 0, 409, 2),
            ('b', 7, True, late, 200, 2)):
        got = ask(dev.control, '/write', {
            'user': 'é a', 'writer': writer, 'epoch': epoch, 'leading': leading,
            'sentAt': sent})[0]
        count = json.loads(ask(dev.control, '/count?user=%C3%A9+a')[1])
        equal('write', (got, count['overlaps']), (status, overlaps))
    equal('counts', (count['accepted'], count['fenced']), (3, 3))
    equal('terms', [(one['writer'], one['epoch']) for one in count['terms']],
          [('a', 5), ('b', 7)])


if __name__ == '__main__':
    run([data_and_tokens_outlast_a_restart, children_end_after_kill_9,
         a_test_server_ends_with_its_input, failures_are_named,
         an_apps_own_files_stay, only_a_new_folder_reserves_jobs,
         damaged_data_is_named, a_relays_files_are_in_the_current_folder,
         it_ends_with_npms_launcher, it_runs_from_an_installed_tree,
         it_prints_install_commands_for_any_folder,
         routes_refuse_other_sites, the_counter_sees_two_leaders])
