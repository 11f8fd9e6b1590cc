"""`baton setup` and `baton auth` keep the folder of `baton init` in step with
the cluster. The drill runs the same commands from the manual, under load."""
import json
import os
import shutil
import subprocess

from disk import preload
from home_folder import baton, says, write
from init_site import Site, machine_of
from init_test import files_in, read
from lab import BIN, Lab, Node, clean_environment, equal, run


def save(site: Site, name: str) -> None:
    site.ask('snapshot', 'save', name, '--data-key-file',
             site.path('authority/data.key'))


def verify(lab: Lab, *words: str, code: int = 0, **env: str) -> str:
    """A live node's variable must not reach the temporary one."""
    scratch = lab.folder + '/scratch'
    os.makedirs(scratch, exist_ok=True)
    said = baton(lab, 'setup', 'verify', *words, code=code, TMPDIR=scratch,
                 BATON_DATA=scratch + '/live', **env)
    equal('left behind', os.listdir(scratch), [])
    return said


def restart_with(site: Site, keys: str) -> None:
    node, = site.cluster
    node.kill()
    write(site.lab, os.path.dirname(node.data) + '/data.key', keys)
    site.cluster.start()


def growing_can_be_repeated(lab: Lab) -> None:
    site = Site(lab, 1)
    first, = site.cluster.start()
    shutil.copytree(site.dir, lab.folder + '/stale')
    new = [Node(lab, number, first.folder) for number in (2, 3)]
    grow = ('setup', 'grow', ','.join(map(machine_of, new)))
    baton(lab, 'context', 'add', 'copy', 'cluster/admin')
    baton(lab, 'context', 'add', 'other', '--endpoints', first.client)
    says(baton(lab, 'setup', 'grow', 'a.example', code=4), 'Move a node')
    says(baton(lab, *grow), 'baton setup join 2 3')
    shutil.rmtree(site.path('node3'))
    says(baton(lab, *grow), 'baton setup join 2 3')
    for node in new:
        site.cluster.nodes[node.id] = node
        site.copy(node)
    new[0].start().status()
    says(baton(lab, 'setup', 'join', '2', '3', '--wait', '1s', code=3),
         'repeat this command')
    equal('voters while one is missing',
          json.loads(site.ask('--json', 'status'))['voters'], 1)
    new[1].start()
    says(baton(lab, 'setup', 'join', '2', '3'), 'promoted node 2',
         'promoted node 3')
    says(baton(lab, 'setup', 'join', '2', '3'), 'votes already')
    for name in ('admin/baton.conf', 'relay1/baton-relay.conf',
                 'node1/batond.conf'):
        says(read(site.path(name)), new[1].client)
    stored = lab.folder + '/.config/baton/contexts/%s.conf'
    says(read(stored % 'copy'), new[1].client)
    assert new[1].client not in read(stored % 'other')

    save(site, 'three.snap')
    says(verify(lab, 'three.snap', '--dir', 'stale', code=4), 'node 3 has none')
    baton(lab, 'setup', 'sync', '--dir', 'stale')
    equal('the members', read(lab.folder + '/stale/authority/cluster.conf'),
          read(site.path('authority/cluster.conf')))
    site.ask('member', 'remove', '3')
    site.cluster.nodes.pop(3).kill()
    site.cluster.leader()
    says(baton(lab, 'setup', 'sync', code=4), 'delete cluster/node3')
    shutil.rmtree(site.path('node3'))
    baton(lab, 'setup', 'sync')
    assert new[1].peer not in read(site.path('node1/batond.conf'))


def the_folder_opens_every_snapshot(lab: Lab) -> None:
    site = Site(lab, 1)
    site.cluster.start()
    old, new = ('shop-node%d-000001-%d0101T000000Z.snap' % one
                for one in ((2, 2025), (1, 2026)))
    save(site, old)
    shutil.copytree(site.dir, lab.folder + '/stale')
    baton(lab, 'setup', 'rekey')
    keys = read(site.path('authority/data.key'))
    shutil.copy(lab.folder + '/stale/node1/data.key', site.path('node1'))
    says(baton(lab, 'setup', 'rekey'), 'no key was added')
    equal('the keys', read(site.path('node1/data.key')), keys)
    says(baton(lab, 'setup', 'sync', code=4), "node 1 doesn't use")
    restart_with(site, keys)
    baton(lab, 'setup', 'sync')
    says(baton(lab, 'setup', 'rekey', '--dir', 'stale', code=4),
         "can't open the snapshots of node 1")
    save(site, new)

    site.cluster.nodes[1].kill()
    os.utime(os.path.join(lab.folder, old))
    write(lab, 'other-node1-000001-20300101T000000Z.snap', '')
    before = files_in(site.dir)
    assert 'WARNING' not in verify(lab, old)
    says(verify(lab, old, LD_PRELOAD=preload(lab, 'clock_preload'),
                CLOCK_WALL_S=str(90 * 86400 + 60)), 'is 90 days old')
    says(verify(lab, '.'), new, 'identity admin', 'identity relay')
    equal('the folder', files_in(site.dir), before)
    says(verify(lab, '.', '--dir', 'stale', code=4), 'wrong keys',
         'stale/authority/data.key')
    os.truncate(os.path.join(lab.folder, new), 200)
    says(verify(lab, '.', code=4), new, 'Copy it again')
    says(verify(lab, 'stale', code=4), 'has no *.snap')
    shutil.rmtree(site.path('node1'))
    baton(lab, '--timeout', '200ms', 'setup', 'sync', code=3)
    equal('the keys', read(site.path('node1/data.key')), keys)


def the_folder_keeps_working_tokens(lab: Lab) -> None:
    site = Site(lab, 1)
    node, = site.cluster.start()

    def tokens() -> list[str]:
        return [read(site.path(name)) for name in (
            'admin/admin.token', 'authority/relay.token', 'relay1/relay.token')]
    first = tokens()
    baton(lab, 'cert', 'issue', 'relay', '127.0.0.1')
    site.ask('auth', 'add', 'tenant', '--role', 'relay', '--out', 'tenant')
    shutil.copy(lab.folder + '/tenant', site.path('relay2/relay.token'))
    save(site, 'old.snap')
    shutil.copytree(site.dir, lab.folder + '/stale')
    for name in ('admin', 'relay'):
        site.ask('auth', 'rotate', name)
        site.ask('auth', 'retire', name, '--newest')
    equal('after rotations that were taken back', tokens(), first)
    for name in ('admin', 'relay'):
        site.ask('auth', 'rotate', name, '--out', name)
        site.ask('--token-file', 'admin', 'auth', 'retire', name)
    equal('the tokens', tokens(), [read(os.path.join(lab.folder, name))
                                   for name in ('admin', 'relay', 'relay')])
    save(site, 'new.snap')
    says(verify(lab, 'new.snap'), 'identity tenant')
    says(verify(lab, 'new.snap', '--dir', 'stale', code=4),
         'refuses stale/admin/admin.token',
         'refuses stale/authority/relay.token')
    says(verify(lab, 'old.snap', code=4), 'accepts cluster/admin/admin.token.1')
    lab.baton(lab.cluster(1, cluster='shop'), 'snapshot', 'save',
              lab.folder + '/no-rules.snap')
    says(verify(lab, 'no-rules.snap', code=4), 'refuses cluster/admin')

    node.kill()
    shutil.rmtree(node.data)
    subprocess.run([BIN + '/batond', 'restore', lab.folder + '/old.snap',
                    '--yes', '--config', node.settings['config']], check=True,
                   stdout=subprocess.DEVNULL, env=clean_environment())
    site.cluster.start()
    baton(lab, 'setup', 'sync')
    equal('after the restore', tokens(), first)
    says(read(site.path('node1/batond.conf')), '\ngeneration = ')


def relays_take_the_options_of_init(lab: Lab) -> None:
    init = ('init', '--nodes', '127.0.0.1')
    for words in (('--origin', 'app.example'), ('--origin', 'https://a/b'),
                  ('--wss-cert', '/a'), ('--wss-cert', 'a', '--wss-key', 'b'),
                  ('--wss-cert', "/a'", '--wss-key', '/b'), ('--issuer', ''),
                  ('--audience', 'a\nb'), ('--forwarded', '17')):
        says(baton(lab, *init, *words, code=1), words[0])
    equal('files', os.listdir(lab.folder), [])
    given = {'origin': 'https://a.example,capacitor://localhost',
             'forwarded': '2', 'keys-url': 'https://login.example/keys',
             'issuer': 'login', 'audience': 'shop', 'namespace': 'acme'}
    baton(lab, *init, *('--%s=%s' % one for one in given.items()))
    settings = lab.folder + '/cluster/relay1/baton-relay.conf'
    says(read(settings), *('\n%s = %s\n' % one for one in given.items()))
    subprocess.run([BIN + '/baton-relay', '--check', '--config', settings],
                   check=True, env=clean_environment())
    for wrong in ('', 'grow', 'grow a:0', 'join 7', 'verify', 'rekey now',
                  'sync --context other'):
        baton(lab, 'setup', *wrong.split(), code=1)


if __name__ == '__main__':
    run([growing_can_be_repeated, the_folder_opens_every_snapshot,
         the_folder_keeps_working_tokens, relays_take_the_options_of_init])
