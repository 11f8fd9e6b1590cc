"""`--check` finds what a start would, all at once, and changes nothing.
wrong_files_test.py compares the two for each file."""
import os
import subprocess

from authority import Authority
from lab import BIN, clean_environment, equal, free_port, run, until
from wrong_files_test import flags, write

# Reserved for documentation, so that no machine has it.
FOREIGN = '192.0.2.1:7101'


def check(program, *arguments, code=2):
    """Returns the lines about faults and warnings."""
    made = subprocess.run(
        [os.path.join(BIN, program), '--check', *map(str, arguments)],
        capture_output=True, text=True, env=clean_environment(), timeout=20,
        check=False)
    equal('exit code: ' + made.stderr, made.returncode, code)
    equal('verdict', 'are fine' in made.stdout, code == 0)
    return made.stderr.splitlines()[:-1 if code else None]


def each_once(lines, *expected):
    equal('lines for each of %r in %r' % (expected, lines),
          [sum(words in line for line in lines) for words in expected],
          [1] * len(expected))
    equal('lines in %r' % lines, len(lines), len(expected))


def files_in(folder):
    return {os.path.join(at, name): os.stat(os.path.join(at, name)).st_mtime_ns
            for at, folders, names in os.walk(folder)
            for name in ['.'] + folders + names}


def every_fault_of_a_node(lab):
    absent = os.path.join(lab.folder, 'absent')
    path = write(lab, 'batond.conf', '\n'.join([
        'id = 1', 'cluster = shop # ours', 'electon-ms = 500', 'map-mb = many',
        'peers = 1=localhost:7101,2=localhost', 'clients = 1=localhost:x',
        'listen-http = ' + FOREIGN, 'log-level = loud', 'log-format = xml',
        'data = %s/data' % absent, 'tls-ca = %s.ca' % absent,
        'tls-cert-key = %s.pem' % absent,
        'secret-file = ' + write(lab, 'short', b'short'),
        'other-secret-file = ' + write(lab, 'open', b'x' * 40, 0o644),
        'http-tls-cert-key = ' + write(lab, 'no-key', b'text'),
        'http-token-file = ' + write(lab, 'token', b'short'), '']).encode())
    before = files_in(lab.folder)
    lines = check('batond', '--config', path, '--spin-us', 'x', 'stray')
    each_once(lines, ':2: a comment', 'did you mean election-ms', ':4: map-mb',
              ':5: peers', ':6: clients', 'no such address', ':8: log-level',
              ':9: log-format', 'cannot be made', ': tls-ca:',
              ': tls-cert-key:', ': secret-file:', 'chmod o=',
              'http-tls-cert-key:', 'http-token-file:', 'spin-us', 'stray')
    assert all('correct the path' in line for line in lines
               if absent in line), lines
    equal('files', files_in(lab.folder), before)
    each_once(check('batond'), 'id: needed', 'data: needed', 'cluster: needed',
              'peers: needed')
    each_once(check('batond', '--config', absent), absent)


def beside_a_node(lab):
    cluster = lab.cluster(size=1, start=False)
    node = cluster.nodes[1]

    def with_settings(code, **more):
        return check('batond', *flags({**node.settings, **more}), code=code)
    equal('before the first start', with_settings(0), [])
    assert not os.path.exists(node.data)
    cluster.start()
    equal('while it runs', with_settings(0), [])
    each_once(with_settings(2, cluster='other'), 'belongs to another cluster')
    each_once(with_settings(2, generation=7), 'is of generation 0')
    each_once(with_settings(2, data=lab.folder), 'holds other files')
    each_once(with_settings(2, admin=node.log), "isn't a socket")
    each_once(with_settings(2, admin=node.data + '/no/admin'), 'No such file')
    each_once(with_settings(2, id=2, peers='2=' + node.peer, http='',
                            clients='2=' + node.client), 'its own directory')
    node.status()
    node.kill()
    os.remove(os.path.join(node.data, 'data.mdb'))
    before = files_in(node.data)
    each_once(with_settings(2), 'data.mdb is missing')
    equal('files', files_in(node.data), before)


def relays(lab):
    absent = os.path.join(lab.folder, 'absent')
    both = Authority(lab.folder, 'authority').issue('relay')
    os.chmod(both, 0o600)
    good = {'listen': '127.0.0.1:%d' % free_port(), 'tls-cert': both,
            'tls-key': both, 'endpoints': '127.0.0.1:%d' % free_port(),
            'secret-file': write(lab, 'secret', b'x' * 40)}
    relay = lab.spawn('relay', [os.path.join(BIN, 'baton-relay'), *flags(good)],
                      os.path.join(lab.folder, 'relay.log'))
    until('it has started', lambda: ' started ' in relay.said())
    equal('beside it', check('baton-relay', *flags(good), code=0), [])
    each_once(check('baton-relay', *flags({
        **good, 'listen': FOREIGN, 'mesh-listen': '0.0.0.0:0', 'ttl-ms': '1000',
        'origin': 'shop', 'device-keys': 'some', 'keys': absent + '.keys',
        'secret-file': absent + '.secret', 'tls-key': absent + '.key',
        'cluster-token-file': write(lab, 'token', b'short'),
        'cluster-tls-ca': both, 'webhook-url': 'ftp://localhost',
        'webhook-secret-file': write(lab, 'hook', b'short')})),
        'no such address', "can't dial", 'ttl-ms', 'origin:', 'device-keys',
        '.keys', '.secret', '.key:', 'cluster-token-file',
        'needs cluster-tls-cert-key', 'webhook-url', 'at least 32 bytes, such')


if __name__ == '__main__':
    run([every_fault_of_a_node, beside_a_node, relays])
