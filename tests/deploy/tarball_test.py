"""A tarball's programs in an empty root.

It is this machine's in build/dist/, unless TARBALL names another. EMULATOR
names the qemu for a tarball of another machine."""
import json
import os
import platform
import re
import shutil
import signal
import tarfile
import urllib.request

from roots import PATIENCE, ROOT, VERSION, Dns, Root, enter_network, output

import installs
import ws
from authority import Authority
from gateway import Gateway
from lab import Skip, equal, run, until
from login_service import Login
from webhook_receiver import Receiver

TARBALL = os.environ.get('TARBALL') or (
    '%s/build/dist/baton-%s-linux-%s.tar.gz'
    % (ROOT, VERSION, platform.machine()))
EMULATOR = os.environ.get('EMULATOR')
BYTES_MAX = 25_000_000
FEDORAS_AUTHORITIES = '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem'


class Named(Authority):
    """Its certificates are also for NAME.test."""

    def issue(self, name, **_):
        return super().issue(name, address='127.0.0.1,DNS:%s.test' % name)


def one_node(lab, programs, **settings):
    cluster = lab.cluster(size=1, start=False, **settings)
    cluster.nodes[1].programs = programs
    return cluster.start()


def is_small(_lab):
    assert os.path.getsize(TARBALL) < BYTES_MAX, os.path.getsize(TARBALL)


def has_its_licences(_lab):
    top = 'baton-%s/share/' % VERSION
    with tarfile.open(TARBALL) as archive:
        names = set(archive.getnames())
        notice = archive.extractfile(
            top + 'doc/baton/licenses/README').read().decode()
    packages = set(re.findall(r'^  (\S+) +\d', notice, re.MULTILINE))
    assert packages >= {'libc6-dev', 'libunistring-dev', 'libssl-dev', 'curl',
                        'libnng-dev', 'liblmdb-dev', 'libllhttp-dev'}, notice
    wanted = ['doc/baton/licenses/' + name for name in (
        'LICENSE', 'LGPL-2.1', 'LGPL-3', 'GPL-3',
        *(package + '.txt' for package in packages))]
    wanted += ['doc/baton/docs/README.md', 'man/man1/baton.1']
    equal('missing', [path for path in wanted if top + path not in names], [])


def each_program_runs(lab):
    programs = Root(lab).install(TARBALL, EMULATOR)
    equal('programs', sorted(os.listdir(programs)),
          ['baton', 'baton-relay', 'baton-sim', 'baton-token', 'batond'])
    for name in os.listdir(programs):
        said = output(programs + '/' + name, '--version')
        assert re.match(
            r'%s %s .*build (source-)?[0-9a-f]{12}' % (name, VERSION),
            said), said
    assert output(programs + '/baton-sim', 'list'), 'no scenarios'


def names_and_authorities_are_the_systems(lab):
    """As on Fedora, but its modules for names and for OpenSSL are missing."""
    root = Root(lab)
    programs, dns = root.install(TARBALL, EMULATOR), Dns(lab)
    ours, theirs = Named(lab.folder, 'ours'), Named(lab.folder, 'theirs')
    root.write('/etc/resolv.conf', 'nameserver 127.0.0.1\n')
    root.write('/etc/nsswitch.conf', 'hosts: myhostname resolve\n')
    root.write(
        '/usr/lib/ssl/openssl.cnf', 'openssl_conf = a\n[a]\nproviders = b\n'
        '[b]\nnull = c\n[c]\nactivate = 1\n')
    root.write(FEDORAS_AUTHORITIES, '')
    shutil.copy(ours.certificate, root.folder + FEDORAS_AUTHORITIES)

    def named(text, name):
        return text.replace('127.0.0.1', name + '.test')

    def start_relay(login, name):
        relay = Gateway(lab, cluster, program=programs + '/baton-relay',
                        keys_url=named(login.url, name), **hook.settings)
        del relay.settings['secret-file']
        relay.settings['endpoints'] = named(cluster.endpoints(), 'node')
        return relay.start()

    cluster, hook = one_node(lab, programs), Receiver(lab, ours.issue('hook'))
    hook.settings['webhook_url'] = named(hook.settings['webhook_url'], 'hook')
    login = Login(lab, ours, 'login')
    relay = start_relay(login, 'login')
    equal('the library', relay.get('/baton/client.js')[0], 200)
    device = ws.Device(relay.address, login.token())
    device.grant()
    device.answer(send={'tab': 1, 'target': 'TARGET_DEVICE', 'device': 'phone',
                        'keep': True, 'kind': 'wake', 'data': b'1'})
    until('the webhook', lambda: hook.named('wake'))
    assert dns.asked >= {'node', 'login', 'hook'}, dns.asked

    stranger = Login(lab, theirs, 'stranger')
    relay = start_relay(stranger, 'stranger')
    until('the refusal', lambda: relay.said('unable to get local issuer'))
    equal('requests to a stranger', stranger.asked, 0)


def programs_start_each_other(lab):
    if EMULATOR:
        raise Skip('the kernel starts no program of another machine')
    programs = Root(lab).install(TARBALL)
    cluster = one_node(lab, programs)
    node, file = cluster.nodes[1], lab.folder + '/snapshot'
    baton = [programs + '/baton', '--endpoints', cluster.endpoints()]
    output(*baton, 'state', 'set', 'acme/alice', 'k', 'kept')
    output(*baton, 'snapshot', 'save', file)
    node.kill()
    shutil.rmtree(node.data)
    flags = [word for key, value in node.settings.items()
             for word in ('--' + key, str(value))]
    output(programs + '/baton', 'snapshot', 'restore', file, '--yes',
           *flags, env={'PATH': '/usr/sbin:/usr/bin'})
    node.start()
    cluster.leader()
    assert 'kept' in output(*baton, 'state', 'get', 'acme/alice', 'k')


def baton_dev_serves_a_device(lab):
    if EMULATOR:
        raise Skip('the kernel starts no program of another machine')
    programs = Root(lab).install(TARBALL)
    dev = lab.spawn('baton dev', [programs + '/baton', 'dev', '--json'],
                    lab.folder + '/screen')
    ready = json.loads(until('baton dev', lambda: re.search(
        r'^\{.*\}$', dev.said(), re.MULTILINE), PATIENCE)[0])
    for path in ('/demo/', '/demo/manual/index.html'):
        with urllib.request.urlopen(ready['url'] + path) as page:
            equal(path, page.status, 200)
    ws.Device(ready['url'].removeprefix('http://'), ready['token']).grant()
    dev.signal(signal.SIGTERM)
    equal('exit code', dev.ended(), 0)


def printed_commands_install_the_libraries(lab):
    if EMULATOR:
        raise Skip('the kernel starts no program of another machine')
    with tarfile.open(TARBALL) as archive:
        archive.extractall(lab.folder + '/any folder')
    dev = lab.spawn('baton dev', [
        '%s/any folder/baton-%s/bin/baton' % (lab.folder, VERSION), 'dev',
        '--free-ports', '--data', lab.folder + '/data'], lab.folder + '/screen')
    until('baton dev', lambda: '</script>' in dev.said(), PATIENCE)
    installs.follow(lab, dev.said())


if __name__ == '__main__':
    enter_network()
    run([is_small, has_its_licences, each_program_runs,
         names_and_authorities_are_the_systems, programs_start_each_other,
         baton_dev_serves_a_device, printed_commands_install_the_libraries])
