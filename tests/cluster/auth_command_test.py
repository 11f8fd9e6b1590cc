"""Access control as its users see it: `baton auth`, programs and relays."""
import os
import shutil
import stat
import threading

from authority import Authority
from gateway import Gateway
from lab import Skip, equal, free_port, run, until
from tenants import Tenants

WORKER = ('read', 'register', 'lead')


def events(lab, cluster, flags, kind):
    return [event for event in lab.baton(cluster, *flags, 'events', '--from', 1)
            if event['event'] == kind]


def from_open_to_closed_and_back(lab):
    cluster = lab.cluster(election_ms=1000)
    root, worker, spare = (os.path.join(lab.folder, name)
                           for name in ('root', 'worker', 'spare'))
    as_root = ('--token-file', root)

    def auth(*arguments, **options):
        return lab.baton(cluster, *as_root, 'auth', *arguments, **options)

    lab.baton(cluster, 'auth', 'add', 'root', '--role', 'admin', '--out', root)
    equal('mode', stat.S_IMODE(os.stat(root).st_mode), 0o600)
    assert 'exists already' in auth('add', 'other', '--role', 'admin', '--out',
                                    root, code=4)['message']
    assert 'no verb "led"' in auth('role', 'jobs', '--allow', 'jobs=led', code=1)
    auth('role', 'jobs', '--allow', 'jobs=read,register,lead')
    token = auth('add', 'worker', '--role', 'jobs')['token']
    with open(worker, 'w', encoding='utf-8') as file:
        file.write(token + '\r\n')
    assert 'lock you out' in lab.baton(cluster, 'auth', 'enable',
                                       code=4)[-1]['message']
    nameless = lab.session(cluster, 'jobs/a', 'd', 't', '--ttl', '5s')
    named = lab.session(cluster, 'jobs/b', 'd', 't', '--token-file', worker)
    assert '--force' in auth('enable', code=4)['message']
    auth('enable', '--force')
    equal('exit code', nameless.process.ended(), 4)
    assert 'has no token' in nameless.process.said()
    assert named.process.running()
    for verb in ('transfer', 0), ('member', 'remove', 3):
        refused = lab.baton(cluster, '--token-file', worker, *verb, code=4)
        assert 'Identity "worker" lacks the verb admin' in refused['message']
    equal('whoami', lab.baton(cluster, '--token-file', worker, 'auth',
                              'whoami')[2],
          {'role': 'jobs', 'allows': ['jobs=read,register,lead']})
    assert 'lock you out' in auth('remove', 'root', code=4)['message']
    assert 'your own token' in auth('rotate', 'worker', '--out', root,
                                    code=4)['message']
    # The admin's token is lost.
    os.remove(root)
    assert 'of node %d' % cluster.leader().id in auth(
        'recover', '--socket', cluster.followers()[0].data, '--out', spare,
        code=4)['message']
    auth('recover', '--socket', cluster.leader().data, '--out', root)
    auth('disable')
    cluster.level()
    equal('history', [(event.get('actor'), event['text']) for event in events(
        lab, cluster, (), 'access_changed')], [
            (None, 'identity root added: roles=admin'),
            ('root', 'role jobs set: jobs=read,register,lead'),
            ('root', 'identity worker added: roles=jobs'),
            ('root', 'access control enabled'),
            ('socket:admin',
             'identity recovery made an admin by the admin socket'),
            ('recovery', 'access control disabled')])
    assert all(token not in node.said() for node in cluster)


def rotation_under_load(lab):
    cluster = lab.cluster()
    tenants = Tenants(lab, cluster)
    tenants.add('worker', {'jobs': WORKER + ('write',)})
    path = tenants.file('worker')
    as_worker = ('--token-file', path)
    holder = lab.session(cluster, 'jobs/g', 'd', 't', *as_worker)
    epoch = holder.wait(event='role', role='leader', scope='jobs/g')['epoch']
    watch = lab.background(cluster, 'watch', 'jobs', env={
        'BATON_TOKEN_FILE': path}, nodes=cluster.followers())
    watch.wait(event='synced')
    written, failures, done = [], [], threading.Event()

    def write():
        while not done.is_set() and not failures:
            key = 'k%d' % len(written)
            try:
                lab.baton(cluster, *as_worker, 'state', 'set', 'jobs/s%d'
                          % len(written), key, '1', timeout='15s')
                written.append(key)
            except AssertionError as error:
                failures.append(error)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        for _ in range(3):
            shutil.copy(path, path + '.old')
            before = len(written)
            tenants.auth('rotate', 'worker', '--out', path)
            lab.baton(cluster, '--token-file', path + '.old', 'leader', 'jobs/g')
            tenants.auth('retire', 'worker')
            lab.baton(cluster, '--token-file', path + '.old', 'leader', 'jobs/g',
                      code=4)
            until('more writes', lambda before=before: failures
                  or len(written) > before + 1)
    finally:
        done.set()
        writer.join()
    equal('failures', failures, [])
    watch.wait(event='key_set', text=written[-1])
    equal('events', [line['text'] for _, line in watch.lines
                     if line['event'] == 'key_set'], written)
    equal('epoch', lab.baton(cluster, *as_worker, 'leader', 'jobs/g')['epoch'],
          epoch)
    holder.process.signal(15)
    holder.wait(event='closed')


def programs_say_why_they_are_refused(lab):
    cluster = lab.cluster(size=1)
    tenants = Tenants(lab, cluster)
    tenants.add('worker', {'jobs': ('register', 'lead'), 'news': ('read',)})
    as_worker = ('--token-file', tenants.file('worker'))
    refused = lab.baton(cluster, *as_worker, 'elect', 'games/g', '--', 'true',
                        code=4)
    assert 'verbs register,lead on namespace "games"' in refused['message']
    assert 'name a namespace' in lab.baton(cluster, *as_worker, 'watch',
                                           code=4)['message']
    for verb in ('status',), ('member', 'list'):
        assert 'has no token' in lab.baton(cluster, *verb, code=4)['message']
    assert 'expected one token' in lab.baton(
        cluster, '--token-file', cluster.nodes[1].data + '/lock', 'status',
        code=1)
    elect = lab.background(cluster, *as_worker, 'elect', 'jobs/g', '--ttl', '6s',
                           '--', 'sh', '-c', 'echo \'{"event": "runs"}\'; '
                           'exec sleep 600')
    elect.wait(event='runs')
    watch = lab.background(cluster, *as_worker, 'watch', 'news')
    watch.wait(event='synced')
    tenants.auth('remove', 'worker')
    for program in elect, watch:
        equal('exit code', program.process.ended(), 4)
        assert "No identity has this client's token" in program.process.said()


def certificates_are_identities(lab):
    if shutil.which('openssl') is None:
        raise Skip('openssl makes the certificates')
    authority = Authority(lab.folder, 'ca')
    cluster = lab.cluster(election_ms=1000, tls_ca=authority.certificate,
                          tls_cert_key=authority.issue('node'))
    ops, app = (('--tls-ca', authority.certificate, '--tls-cert-key',
                 authority.issue(name)) for name in ('ops.example', 'app'))
    running = lab.session(cluster, 'app/g', 'd', 't', *app)
    lab.baton(cluster, *app, 'policy', 'set', 'app', '-', stdin='{"margin": 7}')
    for arguments in (
            ('add', 'ops', '--role', 'admin', '--certificate', 'ops.example'),
            ('role', 'app', '--allow', 'app=register,lead'),
            ('add', 'app', '--role', 'app', '--certificate', 'app'),
            ('enable',)):
        lab.baton(cluster, *ops, 'auth', *arguments)
    assert 'Identity "app" lacks' in lab.baton(
        cluster, *app, 'leader', 'app/g', code=4)['message']
    # Its lease is from before its certificate had an identity.
    running.process.signal(15)
    running.wait(event='closed')
    lab.baton(cluster, *ops, 'auth', 'set', 'app', '--certificate', 'new')
    assert 'No identity has the certificate "app"' in lab.baton(
        cluster, *app, 'leader', 'app/g', code=4)['message']
    lab.baton(cluster, *ops, 'limits', 'set', 'leases_max=500')
    target = cluster.followers()[0].id
    lab.transfer(cluster, target, *ops)
    cluster.leader()
    lab.baton(cluster, *ops, 'member', 'add', 4, '--peer',
              '127.0.0.1:%d' % free_port(), '--client',
              '127.0.0.1:%d' % free_port())
    lab.baton(cluster, *ops, 'member', 'remove', 4)
    cluster.level()
    policy, = events(lab, cluster, ops, 'policy_set')
    equal('policy', (policy['actor'], policy['policy']['margin']),
          ('cert:app', 7))
    equal('actions', [(event['actor'], event['text']) for kind in (
        'limits_set', 'cluster_changed') for event in events(
            lab, cluster, ops, kind)], [
                ('ops', 'leases_max=500'),
                ('ops', 'transfer requested to node %d' % target),
                ('ops', 'add node 4'), ('ops', 'remove node 4')])


def a_relay_is_confined(lab):
    cluster = lab.cluster(size=1)
    tenants = Tenants(lab, cluster)
    tenants.add('relay', {
        'acme': WORKER + ('write', 'pass'), 'baton-relays': ('read', 'register'),
        'baton-claims': ('read', 'register', 'policy')})
    path = tenants.file('relay')
    relay = Gateway(lab, cluster, cluster_token_file=path).start()
    until('ready', lambda: relay.get('/readyz')[0] == 200)
    relay.device().grant()
    relay.ok('/v1/state', op='set', user='alice', key='k', value=1)
    stranger = relay.device(claims={'ns': 'games'})
    refused = stranger.wait('a refusal', lambda got: got.state is not None
                            and got.status != 'OK')
    equal('status', refused.status, 'NOT_ALLOWED')
    assert 'on namespace "games"' in refused.message, refused
    status, answer = relay.post('/v1/state', {
        'op': 'get', 'user': 'alice', 'key': 'k'}, ns='games')
    equal(answer['message'], status, 403)
    # While the relay's own token is wrong, its pages wait.
    tenants.auth('retire', 'relay', '--newest')
    waiting = relay.device('bob')
    until('a line in the log',
          lambda: relay.said("No identity has this client's token"))
    tenants.auth('rotate', 'relay', '--out', path)
    waiting.grant()


if __name__ == '__main__':
    run([from_open_to_closed_and_back, rotation_under_load,
         programs_say_why_they_are_refused, certificates_are_identities,
         a_relay_is_confined])
