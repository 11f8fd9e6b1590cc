"""The files of build/dist/, as their users run them. ./dev dist --test prepares
the plain Debians, Node.js and qemu, and starts this as root. With
NATIVE_ONLY=1, there are only this machine's files."""
import base64
import glob
import hashlib
import http.server
import json
import os
import platform
import re
import shlex
import signal
import subprocess
import sys
import tarfile
import threading
import time
import urllib.parse
import urllib.request

from roots import ROOT, VERSION, Root, enter_network, output

import installs
import ws
from chromium import PATIENCE, Page
from dist import NPM_CPU, file_names, package_name, tarball_name
from lab import BIN, Skip, equal, run, until
from manual_blocks import blocks
from owned_names import NAMES

DIST = ROOT + '/build/dist/'
NATIVE = platform.machine()
OTHER, = set(NPM_CPU) - {NATIVE}
MACHINES = [NATIVE] if os.environ.get('NATIVE_ONLY') == '1' else [OTHER, NATIVE]
IMAGE = NAMES['image'] + ':' + VERSION
SEEDS = range(1, 11)
# make_debian of dev.d/fresh.sh creates it.
USER = '1000:1000'


def emulator():
    if OTHER not in MACHINES:
        raise Skip('built for this machine alone')
    path = '%s/build/portable/qemu/usr/bin/qemu-%s' % (ROOT, OTHER)
    return path + '-static' if os.path.exists(path + '-static') else path


def checksums_cover_all_files(_lab):
    said = output('sha256sum', '--check', 'SHA256SUMS', cwd=DIST)
    equal('files', sorted(re.findall(r'(\S+): OK', said) + ['SHA256SUMS']),
          sorted(os.listdir(DIST)))


def nothing_is_missing(_lab):
    wanted = [name for machine in MACHINES for name in file_names(machine)]
    wanted += map(package_name, ('cli', 'client', 'server', 'socket.io'))
    wanted.append('%s-%s-py3-none-any.whl' % (NAMES['python'], VERSION))
    equal('missing', set(wanted) - set(os.listdir(DIST)), set())
    for end, file in (('chart.tgz', 'baton/Chart.yaml'),
                      ('site.tar.gz', '-site/index.html'),
                      ('go.tar.gz', '/@v/v%s.zip' % VERSION)):
        with tarfile.open('%sbaton-%s-%s' % (DIST, VERSION, end)) as archive:
            assert any(name.endswith(file) for name in archive.getnames()), end


def the_parser_is_that_of_debian_13(_lab):
    """Debian 12 has llhttp 8, which gets no fixes."""
    for machine in MACHINES:
        with open('%sbaton-%s-libraries-%s.txt' % (DIST, VERSION, machine),
                  encoding='utf-8') as file:
            assert int(re.search(r'libllhttp-dev +(\d+)', file.read())[1]) >= 9


def check_tarball(machine, **more):
    made = subprocess.run(
        [sys.executable, '-B', ROOT + '/tests/deploy/tarball_test.py'],
        check=False,
        env=dict(os.environ, TARBALL=DIST + tarball_name(machine), **more),
        stdout=subprocess.PIPE,
        text=True)
    print(re.sub('^', '    ', made.stdout.rstrip(), flags=re.MULTILINE))
    equal('exit code of tarball_test', made.returncode, 0)


def this_machines_tarball(_lab):
    check_tarball(NATIVE)


def the_other_tarball_under_qemu(_lab):
    check_tarball(OTHER, EMULATOR=emulator())


def seeds_give_the_same_results_on_both(lab):
    programs, qemu = {}, emulator()
    for machine in (NATIVE, OTHER):
        with tarfile.open(DIST + tarball_name(machine)) as archive:
            archive.extractall(lab.folder + '/' + machine)
        programs[machine] = '%s/%s/baton-%s/bin/baton-sim' % (
            lab.folder, machine, VERSION)
    for seed in SEEDS:
        # Under qemu, a long seed takes minutes.
        here, there = (
            json.loads(output(*command, 'replay', str(seed), '--json',
                              timeout=900))
            for command in ([programs[NATIVE]], [qemu, programs[OTHER]]))
        for key in ('trace', 'verdict', 'commits', 'coverage'):
            equal('%s of seed %d' % (key, seed), there[key], here[key])
        print('    seed %d: trace %s, %d commits' % (seed, here['trace'],
                                                     here['commits']))


# --- a new user on a plain Debian ---------------------------------------------


class Registry(http.server.BaseHTTPRequestHandler):
    """Serves the packages of build/dist/ as npm's registry would."""

    def do_GET(self):
        name = urllib.parse.unquote(self.path[1:])
        self.server.asked.append(name)
        if name.endswith('.tgz'):
            with open(DIST + os.path.basename(name), 'rb') as file:
                body = file.read()
        elif not os.path.exists(DIST + package_name(name.split('/')[-1])):
            self.send_error(404)
            return
        else:
            body = json.dumps({
                'name': name,
                'dist-tags': {
                    'latest': VERSION
                },
                'versions': {
                    VERSION: self.manifest(name)
                }
            }).encode()
        self.send_response(200)
        self.send_header('Content-Length', str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def manifest(self, name):
        path = package_name(name.split('/')[-1])
        with tarfile.open(DIST + path) as archive:
            found = json.load(archive.extractfile('package/package.json'))
        assert 'scripts' not in found
        with open(DIST + path, 'rb') as file:
            digest = base64.b64encode(hashlib.sha512(file.read()).digest())
        return dict(found, dist={
            'tarball': 'http://%s/%s' % (self.headers['Host'], path),
            'integrity': 'sha512-' + digest.decode()})

    def log_message(self, *_):
        pass


def open_pages(lab, page, screen):
    """The page that `baton dev` has printed, and then its demo."""
    with open(lab.folder + '/page.html', 'w', encoding='utf-8') as file:
        file.write(re.search('(?s)<script.*</script>', screen)[0])
    page.open('file://' + file.name)
    page.wait('body', 'This tab leads')
    page.open(re.search(r'http://\S+/demo/', screen)[0])
    until('the demo', lambda: page.run(
        '[...document.querySelectorAll("iframe")].some('
        '(frame) => frame.contentWindow.demo?.state.user)'), PATIENCE)


def leads_a_tab(lab, suite, script):
    """Runs the script as a user, and pastes the lines that it prints into a
    page. Ends it as Ctrl-C does."""
    root = Root(lab, '%s/build/fresh/dist-%s' % (ROOT, suite), USER)
    assert not glob.glob(root.folder + '/usr/bin/*cc'), 'it has a compiler'
    os.chmod(lab.folder, 0o755)
    page, began = Page(lab), time.monotonic()
    process = lab.spawn('the user', ['setsid'] + root.inside(
        'env', '-i', 'PATH=/usr/bin:/bin', 'sh', '-ec',
        'export HOME=$(mktemp -d); cd; ' + script), lab.folder + '/screen')
    lab.undo.append(lambda: subprocess.run(
        ['kill', '-KILL', '--', '-%d' % process.pid],
        capture_output=True,
        check=False))
    until('baton dev', lambda: '</script>' in process.said()
          or not process.running(), PATIENCE)
    open_pages(lab, page, process.said())
    print('    both pages ran after %.1f s' % (time.monotonic() - began))
    os.killpg(process.pid, signal.SIGINT)
    process.ended()
    until('the ports close', lambda: ':7401' not in output('ss', '-Hltn'))


def from_the_tarball(lab, suite):
    output('cp', DIST + tarball_name(NATIVE), lab.folder)
    leads_a_tab(lab, suite, 'tar -xf %s/%s; exec baton-%s/bin/baton dev' % (
        lab.folder, tarball_name(NATIVE), VERSION))


def from_npx(lab, suite):
    registry = http.server.ThreadingHTTPServer(('127.0.0.1', 0), Registry)
    registry.asked = []
    threading.Thread(target=registry.serve_forever, daemon=True).start()
    lab.undo.append(registry.shutdown)
    output('cp', '-a', ROOT + '/build/portable/node/node_modules', lab.folder)
    leads_a_tab(lab, suite, (
        'export PATH=$PATH:%s/node_modules/.bin '
        'LD_LIBRARY_PATH=%s/node_modules/.libatomic/usr/lib/%s-linux-gnu '
        'npm_config_update_notifier=false '
        'npm_config_audit=false npm_config_registry=http://127.0.0.1:%d; '
        'exec npx --yes @baton/cli dev'
        % (lab.folder, lab.folder, NATIVE, registry.server_port)))
    equal('downloads',
          sorted(name for name in registry.asked if '.tgz' in name), [
              'baton-cli-%s.tgz' % VERSION,
              'baton-cli-linux-%s-%s.tgz' % (NPM_CPU[NATIVE], VERSION)
          ])


def tarball_on_debian_12(lab):
    from_the_tarball(lab, 'bookworm')


def tarball_on_debian_13(lab):
    from_the_tarball(lab, 'trixie')


def npx_on_debian_12(lab):
    from_npx(lab, 'bookworm')


def npx_on_debian_13(lab):
    from_npx(lab, 'trixie')


# --- the image ----------------------------------------------------------------

# Podman's default limits may exceed a machine's hard ones, crun refuses hybrid
# cgroups, and systemd may be absent.
PODMAN = {'CONTAINERS_CONF': '''
[containers]
default_ulimits = ["nofile=20000:20000", "nproc=4096:4096"]
cgroups = "no-conmon"
[network]
network_backend = "netavark"
network_config_dir = "FOLDER/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
tmp_dir = "FOLDER/tmp"
''', 'CONTAINERS_STORAGE_CONF': '''
[storage]
driver = "vfs"
graphroot = "FOLDER/storage"
runroot = "FOLDER/run"
'''}


def load_images(lab):
    """Returns the variables of a Podman that has only these."""
    env = {'PATH': os.environ['PATH'], 'HOME': lab.folder}
    for name, text in PODMAN.items():
        env[name] = lab.folder + '/' + name
        with open(env[name], 'w', encoding='utf-8') as file:
            file.write(text.replace('FOLDER', lab.folder))
    for machine in MACHINES:
        output('podman', 'load', '--input',
               '%sbaton-%s-image-%s.tar' % (DIST, VERSION, machine), env=env)
        print('    ' + output('podman', 'image', 'inspect', IMAGE, '--format',
                              '{{.Architecture}}: {{.Size}} bytes',
                              env=env).strip())
    return env


def baton_dev_runs_in_podman(lab):
    """By the manual's command. All its users are outside the container."""
    env = load_images(lab)
    text = blocks('docs/operate/install.md#macOS and Windows', 'sh')[0]
    words = shlex.split(text.splitlines()[-1])[1:]
    dev = lab.spawn('baton dev', ['podman', *words],
                    lab.folder + '/screen', env)
    lab.undo.append(lambda: output('podman', 'rm', '--force', '--all', env=env))
    until('baton dev', lambda: '</script>' in dev.said() or not dev.running(),
          PATIENCE)
    screen = dev.said()
    assert dev.running(), screen
    equal('published at', set(re.findall(r'-> (\S+):', output(
        'podman', 'port', 'baton', env=env))), {'127.0.0.1'})
    for url in re.search(r'http +(\S+)', screen)[1].split(','):
        urllib.request.urlopen(url + '/metrics', timeout=PATIENCE).close()
    output(BIN + '/baton', 'status', '--wait', '60s',
           '--endpoints', re.search(r'clients +(\S+)', screen)[1])
    installs.follow(lab, screen, env)
    open_pages(lab, Page(lab), screen)
    dev.signal(signal.SIGINT)
    equal('exit code', dev.ended(), 0)


def compose_runs_in_podman(lab):
    env = load_images(lab)

    def podman(*arguments):
        return output('podman', *arguments, env=env)

    def compose(*arguments):
        return output('podman-compose', '--file', ROOT + '/deploy/compose.yaml',
                      *arguments, env=env)

    def soon(*arguments):
        until(' '.join(arguments), lambda: subprocess.run(
            ['podman', *arguments], env=env, capture_output=True,
            check=False).returncode == 0, PATIENCE)

    lab.undo.append(lambda: compose('down', '--volumes'))
    compose('up', '--detach')
    for node in ('node1', 'node2', 'node3'):
        soon('healthcheck', 'run', 'deploy_%s_1' % node)
    soon('exec', 'deploy_node1_1', 'baton', 'state', 'set', 'acme/bob', 'k',
         'kept')
    token = podman('exec', 'deploy_relay_1', 'baton-token', 'sign', '--keys',
                   '/var/lib/baton/keys.json', '--ns', 'acme', '--user',
                   'alice')
    ws.Device('127.0.0.1:7401', token.strip()).grant(patience=PATIENCE)
    compose('down')
    compose('up', '--detach')
    soon('exec', 'deploy_node2_1', 'sh', '-c',
         'baton state get acme/bob k | grep kept')


if __name__ == '__main__':
    enter_network()
    run([checksums_cover_all_files, nothing_is_missing,
         the_parser_is_that_of_debian_13, this_machines_tarball,
         the_other_tarball_under_qemu, seeds_give_the_same_results_on_both,
         tarball_on_debian_12, tarball_on_debian_13, npx_on_debian_12,
         npx_on_debian_13, baton_dev_runs_in_podman, compose_runs_in_podman])
