"""Each finding of `baton doctor` that health_test.py doesn't provoke."""
import glob
import os
import re
import shutil
import subprocess
import tempfile

import wire
from authority import Authority, openssl
from check_test import check
from disk import Disk, preload
from health import asked, names, survives
from init_site import Site
from lab import Relay, Skip, equal, run, until
from members import add, newcomer, promote
from wrong_files_test import write

# A cluster with default settings has these.
OPEN = ['no_tls', 'no_secret', 'no_access_control', 'http_open', 'no_backup',
        'unencrypted']
# These depend on the machine that runs the test.
MACHINE = ['no_sync', 'disk_low']


def doctor(lab, cluster, expected, skip=(*OPEN, *MACHINE, 'clock_rate')):
    """Waits for exactly these findings. Returns their texts."""
    reports = []

    def there():
        reports.append(asked(lab, cluster, 'doctor', '--skip', ','.join(skip)))
        return names(reports[-1]) == expected
    try:
        until('the findings %r' % expected, there)
    except AssertionError as error:
        raise AssertionError('%s: %r' % (error, reports[-1])) from error
    equal('exit code', reports[-1]['code'], 4 if expected else 0)
    return ' '.join(one['text'] for one in reports[-1]['findings'])


def append(path, other):
    with open(path, 'ab') as file, open(other, 'rb') as more:
        file.write(more.read())


def fresh_from_init(lab):
    site = Site(lab)
    for node in site.cluster:
        equal('warnings', check('batond', '--config', node.settings['config'],
                                code=0), [])
    site.cluster.start()
    site.ask('health', '--wait', '15s')
    assert 'No findings' in site.ask('doctor', '--skip', ','.join(MACHINE))
    # With access control and TLS, from the same folder.
    lab.alarms_expected = ('another data directory',)
    node = site.cluster.followers()[0]
    node.kill()
    shutil.rmtree(node.data)
    node.start().status()
    site.ask('member', 'replace', str(node.id), '--wait', '15s')
    site.ask('health', '--wait', '15s')


def unsafe_settings(lab):
    cluster = lab.cluster()
    everywhere = [1, 2, 3]
    doctor(lab, cluster, {
        'no_tls': everywhere, 'no_secret': everywhere, 'http_open': everywhere,
        'no_access_control': [], 'no_backup': [], 'unencrypted': everywhere},
        (*MACHINE, 'clock_rate'))
    said = lab.plain(cluster, 'doctor', '--skip', 'clock_rate', code=4)[0]
    assert 'WARNING  no_tls on nodes 1, 2, 3' in said and 'To do: Set tls-ca' \
        in said and max(map(len, said.splitlines())) <= 80, said
    assert 'no_tsl' in lab.baton(cluster, 'doctor', '--skip', 'no_tsl', code=1)
    doctor(lab, cluster, {})
    lab.alarms_expected = ('settings differ',)
    node = cluster.followers()[0]
    node.kill()
    node.start(events_keep_hours=1, checkpoint_entries=64,
               other_secret_file=write(lab, 'other', b'x' * 40))
    texts = doctor(lab, cluster, {
        'alarm': everywhere, 'settings_differ': [], 'two_secrets': [node.id],
        'no_join': [node.id]})
    assert '1 on node %d' % node.id in texts and '168 on' in texts, texts


def members_and_limits(lab):
    cluster = lab.cluster()
    three = list(cluster)
    node = newcomer(lab, cluster, 4).start()
    doctor(lab, cluster, {'stranger': [4]})
    add(lab, cluster, node, three)
    doctor(lab, cluster, {'learner': [4]})
    promote(lab, cluster, node, three)
    lab.baton(cluster, 'limits', 'set', 'sessions_max=10')
    relay = Relay(cluster)
    for at in range(9):
        relay.open('acme/g%d/d' % at, 'tab')
    assert '9 of the 10' in doctor(
        lab, cluster, {'even_voters': [], 'limit': [], 'quota': []})


def clocks_and_space(lab):
    disk = Disk(lab)
    disk.set('free 500')
    cluster = lab.cluster(start=False)
    clock = dict(disk.env, LD_PRELOAD=preload(lab, 'clock_preload'))
    for node, env in zip(cluster, (disk.env, dict(clock, CLOCK_WALL_S='-30'),
                                   dict(clock, CLOCK_PPM='200000'))):
        node.start(env=env)
    survives(lab, cluster)
    texts = doctor(lab, cluster, {'clock_offset': [2], 'clock_rate': [3]},
                   (*OPEN, *MACHINE))
    assert 'faster' in texts and re.search(r'\d s behind', texts), texts
    assert 1 in names(asked(lab, cluster, 'doctor', '--skip', 'clock_rate'))[
        'disk_low']


def backups(lab):
    disk = Disk(lab)
    folder = os.path.join(lab.folder, 'backups')
    cluster = lab.cluster(size=1, start=False, backup_dir=folder,
                          backup_every='100ms')
    node = cluster.nodes[1].start(env=dict(disk.env, DISK_ONLY=folder))
    cluster.leader()
    skip = (*set(OPEN) - {'no_backup'}, *MACHINE, 'few_voters')
    until('the reason', lambda: 'No such file' in doctor(
        lab, cluster, {'backup_fails': [1]}, skip))
    os.mkdir(folder)
    until('a backup', lambda: node.status().backup.file)
    doctor(lab, cluster, {}, skip)
    disk.stall()
    until('it is overdue', lambda: 'due every 100 ms' in doctor(
        lab, cluster, {'backup_fails': [1]}, skip))
    disk.release()


def data_in_memory(lab):
    kind = subprocess.run(['stat', '-f', '-c', '%T', '/dev/shm'], text=True,
                          capture_output=True, check=False).stdout
    if kind != 'tmpfs\n' or not os.access('/dev/shm', os.W_OK):
        raise Skip('/dev/shm is no tmpfs that this user may write')
    folder = tempfile.mkdtemp(prefix='baton-lab-', dir='/dev/shm')
    lab.undo.append(lambda: shutil.rmtree(folder))
    cluster = lab.cluster(size=1, start=False)
    node = cluster.nodes[1]
    node.start(data=folder, admin=os.path.join(lab.folder, 'admin'))
    node.admin = os.path.join(lab.folder, 'admin')
    cluster.leader()
    until('the finding', lambda: names(asked(lab, cluster, 'doctor')).get(
        'no_sync') == [1])


def certificates_and_rights(lab):
    """Less than a quarter of the certificate's lifetime is left."""
    authority = Authority(lab.folder, 'authority')
    both = authority.issue('node', 5 * 3600)
    lab.flags = ['--tls-ca', authority.certificate, '--tls-cert-key', both]
    cluster = lab.cluster(
        size=1, tls_ca=authority.certificate, tls_cert_key=both,
        http_tls_cert_key=authority.issue('http', -60),
        secret_file=write(lab, 'secret', b'x' * 40),
        http_token_file=write(lab, 'tokens', b'y' * 40))
    tokens = {name: os.path.join(lab.folder, name) for name in ('root', 'shop')}
    lab.baton(cluster, 'auth', 'role', 'shop', '--allow', 'shop=read')
    for name, role in (('root', 'admin'), ('shop', 'shop')):
        lab.baton(cluster, 'auth', 'add', name, '--role', role, '--out',
                  tokens[name])
    lab.flags += ['--token-file', tokens['root']]
    lab.baton(cluster, 'auth', 'enable')
    skip = (*MACHINE, 'few_voters', 'no_backup', 'unencrypted')
    texts = doctor(lab, cluster, {'certificate': [1]}, skip)
    assert ' tls-cert-key ends in 4' in texts \
        and 'http-tls-cert-key has ended' in texts, texts
    lab.flags[-1] = tokens['shop']
    doctor(lab, cluster, {'certificate': [1], 'not_examined': [1]}, skip)
    del lab.flags[-2:]
    lab.baton(cluster, 'doctor', code=4)
    lab.baton(cluster, 'health', '--wait', code=4)


def authorities_and_revocation_lists(lab):
    """The authority ends in eight hours, and its certificate in 100 days."""
    authority = Authority(lab.folder, 'authority', age_h=40)
    both = authority.issue('node')
    base = both[:-len('.pem')]
    openssl('x509', '-req', '-in', base + '.csr', '-CA', authority.certificate,
            '-CAkey', authority.key, '-days', '100', '-out', both)
    append(both, base + '.key')
    trusted = shutil.copy(authority.certificate, lab.folder)
    lab.flags = ['--tls-ca', authority.certificate, '--tls-cert-key', both]
    cluster = lab.cluster(size=1, tls_ca=trusted, tls_cert_key=both)
    config = write(lab, 'ca.cnf', b'[ca]\ndefault_ca=it\n[it]\ndatabase=%s\n'
                   b'default_md=sha256\n' % write(lab, 'index', b'').encode())
    # The second list renews the first one.
    for hours, words in ((5, 'The revocation list in'), (500, 'The authority')):
        openssl('ca', '-config', config, '-gencrl', '-crlhours', str(hours),
                '-cert', authority.certificate, '-keyfile', authority.key,
                '-out', base + '.crl')
        append(trusted, base + '.crl')
        until(words, lambda words=words: words in doctor(
            lab, cluster, {'certificate': [1]},
            (*OPEN, *MACHINE, 'few_voters')))


def short_lives_and_unused_authorities(lab):
    """One node with fresh certificates of two days has no finding."""
    authority = Authority(lab.folder, 'authority')
    both = authority.issue('node')
    trusted = shutil.copy(authority.certificate, lab.folder)
    lab.flags = ['--tls-ca', authority.certificate, '--tls-cert-key', both]
    cluster = lab.cluster(size=1, tls_ca=trusted, tls_cert_key=both)
    doctor(lab, cluster, {})
    append(trusted, Authority(lab.folder, 'former', age_h=40).certificate)
    said = doctor(lab, cluster, {'certificate': [1]})
    assert 'from another authority' in said


def overdue_and_flapping_work(lab):
    cluster = lab.cluster(size=1)
    lab.plain(cluster, 'once', 'acme/report', '--every', '1s', '--', 'true')
    assert 'acme/report is overdue' in doctor(lab, cluster, {'job_overdue': []})
    equal('the verdict',
          lab.baton(cluster, 'status', '--wait', '15s')['health'],
          'degraded')
    for _ in range(10):
        lab.plain(cluster, 'elect', 'acme/steady', '--', 'true')
        lab.plain(cluster, 'elect', 'acme/sync', '--', 'false', code=1)
    texts = doctor(lab, cluster, {'job_overdue': [], 'flapping': []})
    assert 'acme/sync has lost its leader 10 times' in texts, texts
    assert 'steady' not in texts, texts
    for name in ('acme/report', 'acme/sync'):
        lab.baton(cluster, 'forget', name)
    doctor(lab, cluster, {})


def a_node_keeps_restarting(lab):
    cluster = lab.cluster()
    node = cluster.followers()[0]
    for _ in range(4):
        node.kill()
        node.start()
        lab.baton(cluster, 'status', '--wait', '30s')
    until('the note', lambda: names(lab.baton(cluster, 'status')).get(
        'restarts') == [node.id])


def each_has_a_test_and_a_row(_lab):
    def read(*path):
        with open(os.path.join(wire.ROOT, *path), encoding='utf-8') as file:
            return file.read()
    kinds = re.findall(r'\[FINDING_\w+\] =\s+\{"(\w+)",\s+"(\w+)"',
                       read('health', 'finding_types.c'))
    equal('the reference', re.findall(
        r'^\| `(\w+)` \| (critical|warning|note) \|',
        read('docs', 'reference', 'status.md'), re.M), kinds)
    units = glob.glob(os.path.join(wire.ROOT, 'tests/unit/health/*.c'))
    tests = (read(os.path.abspath(__file__)) + ''.join(map(read, units))
             + read('tests', 'cluster', 'health_test.py')
             + read('tests', 'cluster', 'jobs_namespace_test.py'))
    # That test expects FINDING:RELAY.
    of_relays = re.findall(r'(relay_\w+):\w',
                           read('tests', 'unit', 'node', 'relay_table_test.c'))
    equal('without a test', [name for name, _ in kinds if name not in of_relays
                             and not re.search(r'([\'"]|; )%s\b' % name,
                                               tests)], [])


if __name__ == '__main__':
    run([fresh_from_init, unsafe_settings, members_and_limits, clocks_and_space,
         backups, data_in_memory, certificates_and_rights,
         authorities_and_revocation_lists, short_lives_and_unused_authorities,
         overdue_and_flapping_work, a_node_keeps_restarting,
         each_has_a_test_and_a_row])
