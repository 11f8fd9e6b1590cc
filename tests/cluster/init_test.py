"""`baton init` and `baton cert` write folders from which a secure cluster
starts."""
import glob
import hashlib
import json
import os
import re
import shutil
import socket
import ssl
import stat
import subprocess
import threading

import wire
import ws
from home_folder import baton, says, write
from init_site import Site, machine_of
from lab import (BIN, Lab, Node, Skip, clean_environment, equal, free_port, run,
                 until)

GO_CLIENT = '''package main

import ("crypto/tls"; "crypto/x509"; "log"; "os")

func main() {
    roots := x509.NewCertPool()
    pem, _ := os.ReadFile(os.Args[1])
    roots.AppendCertsFromPEM(pem)
    own, err := tls.LoadX509KeyPair(os.Args[2], os.Args[2])
    if err != nil { log.Fatal(err) }
    leaf, _ := x509.ParseCertificate(own.Certificate[0])
    _, err = leaf.Verify(x509.VerifyOptions{Roots: roots,
        KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
    if err != nil { log.Fatal(err) }
    _, err = tls.Dial("tcp", os.Args[3], &tls.Config{RootCAs: roots,
        Certificates: []tls.Certificate{own}})
    if err != nil { log.Fatal(err) }
}
'''


def read(path: str) -> str:
    with open(path, encoding='utf-8') as file:
        return file.read()


def files_in(folder: str) -> dict[str, str]:
    return {os.path.relpath(os.path.join(at, name), folder):
            read(os.path.join(at, name))
            for at, _, names in os.walk(folder) for name in names}


def copy_start_done(lab):
    site = Site(lab)
    says(site.said, 'batond --config cluster/node3/batond.conf',
         'baton context add shop cluster/admin', 'cluster/authority')
    key = read(site.path('authority/ca.key')).split('PRIVATE KEY-----')[1]
    token = read(site.path('admin/admin.token')).strip()
    for name, text in files_in(site.dir).items():
        equal('the key in ' + name, key in text, name == 'authority/ca.key')
        equal('the token in ' + name, token in text,
              name == 'admin/admin.token')
        equal('the mode of ' + name,
              stat.S_IMODE(os.stat(site.path(name)).st_mode), 0o600)
    for node in site.cluster:
        node.start()
    baton(lab, 'context', 'add', 'shop', 'cluster/admin')
    baton(lab, 'status', '--wait', '30s')
    baton(lab, 'state', 'set', 'acme/alice', 'key', 'confidential')
    for node in site.cluster:
        with open(node.data + '/journal', 'rb') as file:
            assert b'confidential' not in file.read()
    says(baton(lab, '--token-file', '', 'sessions', code=4), 'No identity')
    node = site.cluster.leader()
    until('a snapshot', lambda: glob.glob(node.data + '/../backups/*.snap'))
    equal('HTTP without a token', site.https(node), 401)
    equal('HTTP with it',
          site.https(node, read(site.path('admin/http.token')).strip()), 200)

    relay = lab.spawn('baton-relay', [
        os.path.join(BIN, 'baton-relay'), '--config',
        site.path('relay1/baton-relay.conf')], lab.folder + '/relay.log')
    until('the relay starts', lambda: ' started ' in relay.said())
    secret = read(site.path('authority/relay-users.secret')).strip().encode()
    ws.Device(site.relay, ws.token(secret)).grant('LEVEL_GROUP')
    assert 'refused' not in relay.said(), relay.said()

    baton(lab, 'cert', 'issue', 'client', 'worker')
    elect = ('elect', 'jobs/nightly', '--', 'true')
    says(site.ask(*elect, as_='client-worker', code=4), 'No identity')
    baton(lab, 'auth', 'role', 'jobs', '--allow', 'jobs=register,lead')
    baton(lab, 'auth', 'add', 'worker', '--role', 'jobs', '--certificate',
          'worker')
    site.ask(*elect, as_='client-worker')


def the_cluster_is_never_open(lab):
    site = Site(lab)
    first, *others = site.cluster
    says(first.start().status().self.note, 'closed')
    equal('before the founding', site.answers_to_a_stranger(first),
          {'UNAVAILABLE'})
    said = site.ask('doctor', code=3)
    says(said, 'only when all its nodes run')
    assert 'half' not in said and 'not_examined' not in said, said
    for node in others:
        node.start().status()

    def refused():
        answers = set().union(*map(site.answers_to_a_stranger, site.cluster))
        assert answers <= {'UNAVAILABLE', 'NOT_LEADER', 'NOT_ALLOWED'}, answers
        return 'NOT_ALLOWED' in answers and 'UNAVAILABLE' not in answers
    until('all nodes have the rules', refused)
    events = site.ask('--json', 'events', '--from', '1').splitlines()
    equal('the first change', next(
        one['text'] for one in map(json.loads, events)
        if one['event'] in ('access_changed', 'lease_opened')),
          "access control enabled by the nodes' settings for admin and relay")


def a_revoked_first_identity_stays_revoked(lab):
    site = Site(lab)
    cluster = site.cluster.start()
    site.ask('auth', 'add', 'ann', '--role', 'admin', '--out', 'ann.token')
    ann = ('--token-file', 'ann.token')
    for name in ('admin', 'relay'):
        site.ask(*ann, 'auth', 'remove', name)

    def still_revoked():
        for token in ('admin/admin.token', 'relay1/relay.token'):
            says(site.ask('--token-file', site.path(token), 'sessions', code=4),
                 'No identity')
    for node in cluster:
        node.kill()
    cluster.start()
    still_revoked()

    cluster.nodes.pop(3).kill()
    new = cluster.nodes[4] = Node(lab, 4, cluster.nodes[1].folder)
    said = baton(lab, 'cert', 'issue', 'node', machine_of(new), '--replaces',
                 '3')
    site.copy(new)
    new.start().status()
    equal('an empty node', site.answers_to_a_stranger(new), {'UNAVAILABLE'})
    cluster.leader([cluster.nodes[1], cluster.nodes[2]])
    for verb in ('health', 'doctor'):
        text = site.ask('--endpoints', cluster.endpoints(), verb, code=4)
        assert 'No identity' in text and 'leader' not in text, text
    site.ask(*ann, *re.search(r'baton (member replace .*)', said)[1].split())
    site.ask(*ann, 'transfer', '4')
    equal('the leader', cluster.leader(), new)
    still_revoked()


def missing_disks_found_no_second_cluster(lab):
    """It would repeat epochs, and take the first tokens again."""
    lab.alarms_expected = ('no node in `peers` has data',)
    site = Site(lab, 2)
    joined = {node: os.path.dirname(node.data) + '/joined'
              for node in site.cluster.start()}
    site.ask('state', 'set', 'acme/alice', 'key', 'kept')
    for path in joined.values():
        until('the note', lambda at=path: os.path.exists(at) and read(at))
    for node in joined:
        node.kill()
        os.rename(node.data, node.data + '.away')
    for node, path in joined.items():
        says(node.start().status().self.note, 'no data')
        until('the advice', lambda one=node, at=path: at in one.said())
    said = site.ask('doctor', code=3)
    assert 'mount' in said and 'stranger' not in said, said

    for node, path in joined.items():
        node.kill()
        write(lab, path, '')
    node = site.cluster.start().leader()
    assert 'kept' not in site.ask('state', 'get', 'acme/alice')
    assert 'no_join' not in site.ask('doctor', code=4)
    node.kill()
    for path, part in ((lab.folder + '/gone/joined', "can't be written"),
                       (node.data + '/joined', 'outside `data`'),
                       (lab.folder, 'expected a file')):
        equal('exit code', node.start(joined_file=path).process.ended(), 2)
        says(node.said().splitlines()[-1], 'joined-file', part)


def an_empty_generation_admits_nobody(lab):
    """Nobody knows which tokens the lost data had revoked."""
    site = Site(lab, 1)
    node, = site.cluster
    subprocess.run([os.path.join(BIN, 'batond'), 'restore', '--empty', '--yes',
                    '--config', node.settings['config']], check=True,
                   stdout=subprocess.DEVNULL, env=clean_environment())
    site.cluster.start()
    baton(lab, 'auth', 'recover', '--socket', node.data, '--out', 'new.token')
    says(site.ask('sessions', code=4), 'No identity')
    site.ask('--token-file', 'new.token', 'sessions')


def impostor(lab: Lab, certificate: str) -> tuple[str, list[bytes]]:
    """A server with this certificate. Returns its address, and a list that gets
    what its clients send after the handshake."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    server = socket.create_server(('127.0.0.1', free_port()))
    received: list[bytes] = []

    def serve():
        while True:
            try:
                plain = server.accept()[0]
            except OSError:
                return
            try:
                with context.wrap_socket(plain, server_side=True) as secure:
                    received.append(secure.recv(100))
            except OSError:
                pass
    threading.Thread(target=serve, daemon=True).start()
    lab.undo.append(lambda: server.shutdown(socket.SHUT_RDWR))
    return '127.0.0.1:%d' % server.getsockname()[1], received


def only_a_node_passes_as_one(lab):
    site = Site(lab, 1)
    status = ('--timeout', '1s', 'status', '--endpoints')
    address, received = impostor(lab, site.path('node1/node.pem'))
    site.ask(*status, address, code=3)
    assert received, 'the server with a node\'s certificate got nothing'
    address, received = impostor(lab, site.path('admin/client.pem'))
    says(site.ask(*status, address, code=3), 'its certificate is refused')
    equal('sent to a client', received, [])
    address, received = impostor(lab, site.path('relay1/relay.pem'))
    says(site.ask(*status, address, code=3), "it isn't a node's", 'CN=relay1')
    relay = lab.spawn('baton-relay', [
        os.path.join(BIN, 'baton-relay'), '--endpoints', address, '--config',
        site.path('relay1/baton-relay.conf')], lab.folder + '/relay.log')
    until('the relay refuses it', lambda: "it isn't a node's" in relay.said())
    equal('sent to a relay', received, [])

    node, = site.cluster
    node.start(tls_cert_key=site.path('relay1/relay.pem'))
    equal('a node with it', node.process.ended(), 2)
    says(node.said(), 'tls-cert-key', "it isn't a node's")
    node.start().status()
    try:
        wire.Stream(node.peer, 5.0, site.tls(False))
    except (wire.Closed, OSError):
        pass
    until('the peer port refuses a client',
          lambda: "it isn't a node's (CN=admin" in node.said())


def settings_for_tls_are_named(lab):
    site, other = Site(lab, 1), Site(lab, 1, 'other')
    secure = ('--endpoints', site.cluster.start().endpoints())
    plain = ('--endpoints', lab.cluster(1).endpoints())
    says(baton(lab, *secure, '--timeout', '200ms', 'member', 'replace', '1',
               code=3), 'TLS are missing')
    for verb in ('status', 'sessions'):
        words = ('--timeout', '500ms', verb)
        for said, parts in (
                (baton(lab, *secure, *words, code=3),
                 ('probably needs TLS', 'TLS are missing', '--tls-ca')),
                (site.ask(*plain, *words, code=3),
                 ("doesn't speak TLS", 'tls-ca (', 'baton.conf:3')),
                (other.ask(*secure, *words, code=3),
                 ('its certificate is refused', 'other/admin/baton.conf:3')),
                (site.ask('--tls-ca', 'gone', *words, code=3),
                 ('tls-ca (--tls-ca): gone',)),
                (site.ask('--tls-cert-key', 'other/admin/client.pem', *words,
                          code=3), ('tls-cert-key (--tls-cert-key)',))):
            says(said, *parts)
            assert 'shutdown' not in said, said


def served(site: Site, node: Node) -> bytes:
    host, port = node.client.split(':')
    with socket.create_connection((host, int(port)), 15) as plain, \
            site.tls().wrap_socket(plain, server_hostname=host) as secure:
        return secure.getpeercert(binary_form=True)


def certificates_and_authority_are_replaced(lab):
    site = Site(lab, 1)
    node, = site.cluster.start()
    shutil.copytree(site.path('admin'), lab.folder + '/stolen')
    first, before = served(site, node), files_in(site.dir)
    os.chmod(site.path('node1/node.pem'), 0o640)
    baton(lab, 'cert', 'renew', 'node1', '--days', '30')
    equal('changed', [name for name, text in files_in(site.dir).items()
                      if text != before[name]], ['node1/node.pem'])
    equal('its mode',
          stat.S_IMODE(os.stat(site.path('node1/node.pem')).st_mode), 0o640)
    site.copy_certificates()
    assert served(site, node) != first
    baton(lab, 'cert', 'rotate')
    says(baton(lab, 'cert', 'retire', code=4), 'baton cert renew')
    for step in ('renew', 'retire'):
        site.copy_certificates()
        site.ask('sessions')
        baton(lab, 'cert', step)
        site.ask('sessions')
    site.copy_certificates()
    site.ask('sessions')
    says(baton(lab, '--context', './stolen', '--timeout', '500ms', 'sessions',
               code=3), 'no TLS connection')
    shutil.copytree(lab.folder + '/stolen', site.path('stolen'))
    before = files_in(site.dir)
    says(baton(lab, 'cert', 'renew', code=4), 'stolen/client.pem')
    equal('after a refusal', files_in(site.dir), before)


def go_accepts_the_certificates(lab):
    if shutil.which('go') is None:
        raise Skip('Go is missing')
    site = Site(lab, 1)
    node, = site.cluster.start()
    subprocess.run(['go', 'run', write(lab, 'main.go', GO_CLIENT),
                    site.path('admin/ca.pem'), site.path('admin/client.pem'),
                    node.client], check=True, cwd=lab.folder, timeout=120)


def names_addresses_and_ports(lab):
    """Starts nothing."""
    baton(lab, 'init', '--nodes', 'a.example, a.example,[fd00::1]:8000',
          '--relays', 'r.example')
    files = files_in(lab.folder + '/cluster')
    says(files['node2/batond.conf'],
         'peers = 1=a.example:7101,2=a.example:7102,3=[fd00::1]:8000\n',
         'clients = 1=a.example:7201,2=a.example:7202,3=[fd00::1]:8100\n',
         'listen-http = :7302\n', 'joined-file = $HERE/joined\n',
         'first-admin = ' + hashlib.sha256(
             files['admin/admin.token'].strip().encode()).hexdigest())
    says(files['relay1/baton-relay.conf'], 'advertise = r.example:7501\n')
    says(baton(lab, 'cert', 'issue', 'node', '--replaces', '3'), 'generation')
    baton(lab, 'cert', 'issue', 'node', 'a.example', '--id', '9')
    says(baton(lab, 'cert', 'issue', 'relay', '10.0.0.6'), 'cluster/relay2')
    says(read(lab.folder + '/cluster/node9/batond.conf'), '\njoin = 1\n',
         'peers = 1=a.example:7101,2=a.example:7102,4=[fd00::1]:8000,'
         '9=a.example:7103\n')


def mistakes_change_nothing(lab):
    for nodes in ('', 'a:0', 'a:65500', 'a:1:2', 'a:1:2:3:4', '::1', '[::]',
                  '0.0.0.0', '10.0.0', 'a;b', '-a', 'a' * 101, 'a:1:1:2',
                  'a:7101,A:7201', ','.join('a' * 17)):
        baton(lab, 'init', '--nodes', nodes, code=1)
    for words in (('--cluster', 'a b'), ('--days', '0'), ('--days', '9999'),
                  ('--relays', 'a:7101'), ('surplus',)):
        baton(lab, 'init', '--nodes', 'a', *words, code=1)
    says(baton(lab, 'cert', 'renew', code=4), '--dir')
    equal('files', os.listdir(lab.folder), [])
    baton(lab, 'init', '--nodes', 'a,b,c')
    baton(lab, 'cert', 'issue', 'client', 'x')
    before = files_in(lab.folder)
    says(baton(lab, 'init', '--nodes', 'a,b,c', code=4), "isn't empty")
    for words, code in ((('issue', 'client', 'x'), 4),
                        (('issue', 'client', '../y'), 1),
                        (('issue', 'client', 'y', '--id', '4'), 1),
                        (('issue', 'node'), 1),
                        (('issue', 'node', 'a:7101'), 1),
                        (('issue', 'node', 'd', '--id', '2'), 1),
                        (('issue', 'node', '--replaces', '7'), 1),
                        (('renew', 'node1', 'node7'), 4),
                        (('revoke',), 1)):
        baton(lab, 'cert', *words, code=code)
    equal('files', files_in(lab.folder), before)


def wrong_hashes_stop_a_node(lab):
    node, = lab.cluster(1, start=False)
    for settings, part in (
            ({'first_admin': 'baton_' + 'a' * 64}, '64 hex digits'),
            ({'first_admin': '0' * 64}, '64 hex digits'),
            ({'first_relay': 'a' * 64}, 'needs first-admin'),
            ({'first_admin': 'a' * 64, 'first_relay': 'A' * 64}, 'another'),
            ({'first_admin': 'a' * 64, 'compatible_with': '0.3.0'}, 'too new')):
        equal('exit code', node.start(**settings).process.ended(), 2)
        says(node.said().splitlines()[-1], part)
    assert 'baton_a' not in node.said()


if __name__ == '__main__':
    run([copy_start_done, the_cluster_is_never_open,
         a_revoked_first_identity_stays_revoked,
         missing_disks_found_no_second_cluster,
         an_empty_generation_admits_nobody, only_a_node_passes_as_one,
         settings_for_tls_are_named, certificates_and_authority_are_replaced,
         go_accepts_the_certificates, names_addresses_and_ports,
         mistakes_change_nothing, wrong_hashes_stop_a_node])
