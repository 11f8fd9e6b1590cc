"""One day of trouble: three nodes in network namespaces, with mutual TLS and
under load, go through the procedures of docs/operate/. After each, no
acknowledged session may be lost, and no epoch reused.

One cluster comes from `baton init`, and begins on one machine. Another begins
by hand with the last release, and is upgraded."""
import contextlib
import glob
import os
import re
import shutil
import socket
import ssl
import sys
import time
from collections.abc import Iterator

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path += [os.path.join(TESTS, 'cluster'), os.path.join(TESTS, 'fault')]

import hosts
import manual
import release
from first_tab import Tab, certbot, connect
from lab import Skip, equal, one, until
from machines import Site
from work import Work, context_of

DISKS = 'operate/disks.md#'
NODES = 'operate/nodes.md#'
OWN = 'reference/own-authority.md#'
PRODUCTION = 'operate/production.md#'
SECURITY = 'operate/security.md#'
TLS = 'operate/tls.md#'
UPGRADES = 'operate/upgrades.md#'
RECOVERY = 'operate/recovery.md#'
# Prints the state that it inherits, and leaves one.
JOB = ('baton elect kept/job --stop-timeout 1m -- sh -c '
       """'cat "$BATON_STATE_FILE"; echo inherited >"$BATON_STATE_FILE"'""")


def healthy(site):
    """Waits until all three nodes vote and have caught up."""
    nodes = list(site.cluster)
    mark = site.cluster.leader(nodes, 60).status().self.commit
    until('all nodes have caught up, and have no alarm', lambda: all(
        status.self.applied >= mark and not status.alarms
        and status.self.role in ('leader', 'follower')
        for status in (node.status() for node in nodes)), 60)


def status_says(site, words):
    """Waits until the operator can read this in `baton status`."""
    def said():
        return next((line for line in site.shell(
            site.desk, 'baton status', 0).stdout.splitlines() if words in line),
            None)
    print('    status says: ' + until('status says "%s"' % words, said, 60),
          flush=True)


def lose_disk(machine):
    """The machine crashes, and returns with an empty disk."""
    machine.node.kill()
    shutil.rmtree(machine.node.data)
    os.mkdir(machine.node.data, 0o700)


def set_join(site):
    for machine in site.machines.values():
        with open(machine.config, 'a', encoding='utf-8') as file:
            file.write('join = 1\n')


def start_by_init(site: Site, heading: str, commands_n: int) -> None:
    for node in site.cluster:
        node.settings['backup-every'] = '2s'
    equal('commands', site.follow_for(PRODUCTION + heading, (1, 2, 3), (1, 2)),
          commands_n)
    site.use_admin(site.desk.root + '/cluster/admin')
    site.run(manual.Command('', 'baton status --wait 1m'))
    refused = site.shell(site.desk, "baton --token-file '' sessions", 0)
    assert 'No identity' in refused.stdout, refused.stdout


def start_by_hand(site: Site, without: str = '') -> None:
    """Starts the last release. `without`: a setting of the sample to leave
    out."""
    site.follow(OWN + 'Create a CA')
    for number, machine in site.everyone().items():
        site.variables.update(
            SUBJECT='%s/CN=%s' % ('/OU=baton-node' if machine.node else '',
                                  machine.name),
            USAGE='serverAuth,clientAuth' if machine.node else 'clientAuth')
        site.follow(OWN + 'Issue a certificate', number)
        site.follow(OWN + 'Install a certificate', number)
    site.use_variables()
    site.follow(OWN + 'Secret', block=0)
    for number in site.machines:
        site.follow(OWN + 'Secret', number, 1)
    settings = re.sub(r'(?m)^%s = .*\n' % without, '', manual.blocks(
        NODES + 'Bootstrap a cluster by hand', 'ini')[0])
    for number, machine in site.machines.items():
        with open(machine.config, 'w', encoding='utf-8') as file:
            file.write(machine.local(settings).replace('id = 1',
                                                       'id = %d' % number))
        machine.node.programs = site.versions['old']
        machine.start()
    healthy(site)
    set_join(site)


# --- one machine and its safe folder -----------------------------------------

def leading_tab(site: Site, number: int = 1) -> Tab:
    command, = manual.procedures(PRODUCTION + 'Test the installation')[0]
    token = site.shell(site.desk, command.text, 0).stdout.strip()
    return Tab(until('the relay admits a tab',
                     lambda: connect(site.machines[number], token), 60))


@contextlib.contextmanager
def a_tab_keeps_leading(site: Site) -> Iterator[None]:
    tab = leading_tab(site)
    yield
    equal('the epoch of the tab', int(site.lab.baton(
        site.cluster, 'leader', 'acme/alice')['epoch']), tab.epoch)
    tab.close()


def start_on_one_machine(site: Site) -> None:
    certbot(site.machines[1])
    start_by_init(site, 'One machine', 4)


def grow(site: Site) -> None:
    term = site.machines[1].node.status().self.term
    with a_tab_keeps_leading(site):
        site.follow_for(NODES + 'Add a node', (2, 3))
    equal('the Raft term', site.cluster.leader().status().self.term, term)


def try_a_restore(site: Site) -> str:
    """Returns the snapshot, which is on the operator's machine."""
    os.makedirs(site.desk.root + '/backups', exist_ok=True)
    newest: str = shutil.copy(next_backup(site.machines[2]),
                              site.desk.root + '/backups')
    assert os.path.basename(newest) in site.follow(RECOVERY + 'Try a restore')
    return newest


def change_the_data_key(site: Site) -> None:
    old = try_a_restore(site)
    key = site.cluster.leader().status().self.data_key
    with a_tab_keeps_leading(site):
        site.follow(DISKS + 'Rotate the key', block=0)
        for number in site.machines:
            site.follow(DISKS + 'Rotate the key', number, 1)
    assert all(node.status().self.data_key != key for node in site.cluster)
    site.run(manual.Command('', 'baton setup verify ' + old))
    try_a_restore(site)


def change_the_tokens(site: Site) -> None:
    with a_tab_keeps_leading(site):
        site.follow_for(SECURITY + 'Rotate the admin and relay tokens',
                        relays=[1])
        try_a_restore(site)


def lose_all_machines(site: Site) -> None:
    acknowledged = site.work.opener.acknowledged
    saved_n = len(acknowledged)
    shutil.copy(try_a_restore(site), site.desk.root + '/baton.snap')
    before = leading_tab(site)
    before.close()
    for machine in site.machines.values():
        machine.replace()
    certbot(site.machines[1])
    site.follow_for(RECOVERY + 'All machines are lost', (1, 2, 3))
    del acknowledged[saved_n:]
    site.follow_on_all(RECOVERY + 'Restore a snapshot')
    site.follow_for(RECOVERY + 'All machines are lost', relays=[1], block=1)
    tab = leading_tab(site)
    tab.close()
    assert tab.epoch > before.epoch, (tab.epoch, before.epoch)
    print('    a tab leads again, under epoch %d' % tab.epoch)


# --- upgrades ----------------------------------------------------------------

def each_node(site, heading):
    leader = site.cluster.leader()
    for number in sorted(site.machines,
                         key=lambda at: site.machines[at].node is leader):
        site.follow(UPGRADES + heading, number)
        healthy(site)


def versions(site):
    return {node.status().self.version for node in site.cluster}


def has_new_commands(site: Site) -> bool:
    """The last release keeps the state of a finished job for its next run."""
    runs = [site.shell(site.desk, JOB, 0) for _ in range(2)]
    assert all(run.returncode == 0 for run in runs), runs
    return 'inherited' not in runs[1].stdout


def upgrade(site):
    site.old_versions = versions(site)
    each_node(site, 'Install the new version')
    assert not versions(site) & site.old_versions, versions(site)
    status_says(site, 'keeps the way back open')
    assert not has_new_commands(site)


def go_back(site):
    each_node(site, 'Go back')
    equal('versions', versions(site), site.old_versions)


def upgrade_for_good(site):
    each_node(site, 'Install the new version')
    each_node(site, 'Finish the upgrade')
    until('the new commands work', lambda: has_new_commands(site))


# --- certificates ------------------------------------------------------------

def read(path):
    with open(path, encoding='utf-8') as file:
        return file.read()


def reloads(machine):
    return machine.node.said().count('reloaded what=certificate')


def copy_certificates(site):
    site.run(manual.Command('node1', 'sh cluster/relay1/install.sh'))
    for number, machine in site.machines.items():
        before, settings = reloads(machine), read(machine.config)
        site.follow(TLS + 'Renew certificates', number, 1)
        until('the node has read the files',
              lambda one=machine, n=before: reloads(one) > n)
        equal('the settings', read(machine.config), settings)


def served(site, node):
    host, port = node.client.split(':')
    with socket.create_connection((host, int(port)), 15) as plain, \
            context_of(site).wrap_socket(plain) as secure:
        return secure.getpeercert(binary_form=True)


def renew_certificates(site):
    certbot(site.machines[1])
    site.follow(TLS + 'Renew certificates', block=0)
    copy_certificates(site)
    for number, machine in site.machines.items():
        issued = read('%s/cluster/node%d/node.pem' % (site.desk.root, number))
        assert ssl.DER_cert_to_PEM_cert(served(site, machine.node)) in issued


def replace_authority(site):
    """The later steps restart every connection, so they show that all programs
    have the new files."""
    old = shutil.copytree(os.path.dirname(site.ca), site.desk.root + '/old')
    for command in manual.procedures(TLS + 'Replace the CA')[0]:
        site.run(command)
        copy_certificates(site)
    refused = site.shell(
        site.desk, 'baton --context %s --timeout 1s sessions kept' % old, 0)
    assert 'no TLS connection' in refused.stdout, refused.stdout


def add_a_program(site):
    site.follow(TLS + 'Issue a certificate')
    site.follow(SECURITY + 'Set up roles')
    site.follow(SECURITY + 'Rotate a token')
    site.run(manual.Command('', 'baton --context cluster/client-worker '
                            '--token-file worker.token elect jobs/x -- true'))


# --- lost data ---------------------------------------------------------------

def found_anew(site, heading):
    """Stops all nodes, makes node 1 a new cluster, and adds the others."""
    for machine in site.machines.values():
        machine.stop()
    site.variables['GENERATION'] = re.search(
        r'^\s*generation = (\d+)$', site.follow(RECOVERY + heading), re.M)[1]
    for number in site.machines:
        site.follow(RECOVERY + 'Add the other nodes', number, 0)
    for number in list(site.machines)[1:]:
        site.follow(RECOVERY + 'Add the other nodes', number, 1)


def lose_a_majority(site):
    """The survivor is the Raft leader. A follower may lack the last entries
    that the other two acknowledged, and no recovery could bring them back."""
    _, *lost = site.machines.values()
    until('node 1 leads', lambda: site.shell(
        site.desk, 'baton transfer 1', 0).returncode == 0)
    for machine in lost:
        lose_disk(machine)
    for machine in lost:
        machine.start()
    status_says(site, 'batond recover --force-new-cluster')
    found_anew(site, 'A majority is lost')


def next_backup(machine):
    """Waits for a scheduled snapshot that began after this call."""
    def newest():
        return max(glob.glob(machine.root + '/var/backups/baton/*.snap'),
                   default='')
    for _ in range(2):
        last = newest()
        until('a scheduled snapshot', lambda old=last: newest() > old, 60)
    return newest()


def lose_all_data(site):
    """Only sessions from after the snapshot may be lost."""
    acknowledged = site.work.opener.acknowledged
    site.follow(RECOVERY + 'Save a snapshot')
    saved_n = len(acknowledged)
    shutil.copy(next_backup(site.machines[2]), site.desk.root + '/baton.snap')
    for machine in site.machines.values():
        lose_disk(machine)
    for machine in site.machines.values():
        machine.start()
    status_says(site, 'batond restore')
    del acknowledged[saved_n:]
    site.follow_on_all(RECOVERY + 'Restore a snapshot')


def lose_a_disk(site):
    machine = site.machines[3]
    lose_disk(machine)
    machine.start()
    status_says(site, 'run baton member replace')
    assert 'replaced node 3' in site.follow(NODES + 'Replace a node')


def go_through(site, space, steps):
    """Returns the clients, which have worked through all steps."""
    began = time.monotonic()
    site.work = work = Work(site, space)
    work.goes_on()
    for step in steps:
        name = step.__name__.replace('_', ' ')
        print('drill: ' + name)
        step(site)
        healthy(site)
        print('drill: ok after %.0f s, %s: %s' % (
            time.monotonic() - began, name, work.check()))
    work.finish()
    return work


def main():
    space = hosts.Space()
    three_hosts = [space.host() for _ in range(3)]

    def from_init(lab):
        print('drill: first start, from baton init')
        site = Site(lab, three_hosts, None)
        start_on_one_machine(site)
        work = go_through(site, space, (
            grow, change_the_data_key, change_the_tokens, add_a_program,
            renew_certificates, replace_authority, lose_a_majority,
            lose_all_data, lose_all_machines, lose_a_disk))
        for node in site.cluster:
            node.kill()  # or it deletes old snapshots while grep lists them
        in_clear = site.shell(site.desk, 'grep -rlaF kept %s/node*/var %s' % (
            lab.folder, site.desk.root + '/baton.snap'), 0)
        equal('files with a namespace in clear',
              (in_clear.returncode, in_clear.stdout), (1, ''))
        equal('leases of the opener, of which only a new generation ends one',
              work.opener.leases, 4)

    def from_the_last_release(lab):
        print('drill: first start, with release ' + release.LAST)
        try:
            site = Site(lab, three_hosts, release.programs(release.LAST))
        except Skip as reason:
            raise AssertionError(reason) from reason
        start_by_hand(site)
        work = go_through(site, space, (upgrade, go_back, upgrade_for_good))
        equal('leases of the opener', work.opener.leases, 1)
    try:
        return all([one(from_init), one(from_the_last_release)])
    finally:
        space.close()


if __name__ == '__main__':
    if len(sys.argv) > 1:
        sys.exit('drill: takes no arguments')
    if not os.environ.get(hosts.INSIDE) and hosts.missing():
        sys.exit('drill: can\'t run here: ' + hosts.missing())
    hosts.enter()
    sys.stdout.reconfigure(line_buffering=True)
    sys.exit(0 if main() else 1)
