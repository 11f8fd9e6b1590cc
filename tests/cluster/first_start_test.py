"""The manual's recipes for a new cluster, run from its text on the drill's
machines: `baton init`, a start by hand, and a secret that comes later."""
import os
import socket
import ssl
import stat
import subprocess
import sys

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path += [os.path.join(TESTS, 'drill'), os.path.join(TESTS, 'fault')]

import hosts
from drill import (OWN, leading_tab, read, start_by_hand, start_by_init,
                   start_on_one_machine)
from first_tab import certbot
from lab import BIN, Lab, Node, Skip, clean_environment, equal, run, until
from machines import Site
from work import context_of

# The tests share them, because the manual has the first three addresses.
HOSTS: list[hosts.Host] = []


def new_site(lab: Lab) -> Site:
    if not HOSTS:
        raise Skip(hosts.missing())
    return Site(lab, HOSTS, BIN)


def all_connected(site: Site) -> None:
    until('each node reaches the two others', lambda: all(
        node.metrics()['baton_peers_connected'] == 2 for node in site.cluster))


def lacks_a_secret(site: Site) -> bool:
    return 'no secret-file' in site.succeed(
        site.desk, 'baton auth enable 2>&1 || true', 0)


def greets_python(site: Site, node: Node) -> None:
    context = context_of(site)
    context.check_hostname = True
    host, port = node.client.split(':')
    assert context.verify_flags & ssl.VERIFY_X509_STRICT
    with socket.create_connection((host, int(port)), 15) as plain:
        context.wrap_socket(plain, server_hostname=host).close()


def serves_as(site: Site, purpose: str, number: int) -> bool:
    return site.shell(site.desk, 'openssl verify -x509_strict -CAfile ca.pem '
                      '-purpose %s $N.crt' % purpose, number).returncode == 0


def init_installs_for_the_packages(lab: Lab) -> None:
    site = new_site(lab)
    start_by_init(site, 'A secure cluster', 12)
    leading_tab(site, 2).close()
    for machine in site.machines.values():
        greets_python(site, machine.node)
        equal('modes', {stat.S_IMODE(entry.stat().st_mode)
                        for entry in os.scandir(machine.etc)
                        if entry.name != 'joined'}, {0o640})
        until('it has joined', lambda at=machine.etc: read(at + '/joined'))
    machine = site.machines[1]
    before = read(machine.config)
    site.copy('cluster/node2', machine)
    refused = site.shell(machine, 'sh node2/install.sh', 1)
    assert refused.returncode == 1 and 'another node' in refused.stdout, refused
    equal('the settings', read(machine.config), before)


def one_machine_serves_wss(lab: Lab) -> None:
    site = new_site(lab)
    machine = site.machines[1]
    start_on_one_machine(site)
    certbot(machine)
    leading_tab(site).close()
    site.succeed(site.desk, 'cp -r node1 stale; baton setup rekey', 0)
    site.install(machine, 'sh cluster/node1/install.sh --update', 1)
    said = site.install(machine, 'sh cluster/relay1/install.sh --update', 1)
    assert 'replaced' not in said and 'browsers is unchanged' in said, said
    before = read(machine.etc + '/relay.token')
    site.succeed(machine, 'baton init --dir second --nodes 127.0.0.1 '
                 '--relays 127.0.0.1', 1)
    site.copy('second/relay1', machine)
    refused = site.shell(machine, 'sh relay1/install.sh', 1)
    assert refused.returncode == 1 and 'has a relay' in refused.stdout, refused
    equal('the token', read(machine.etc + '/relay.token'), before)
    refused = site.shell(machine, 'sh stale/install.sh --update', 1)
    assert refused.returncode == 1 and 'first key' in refused.stdout, refused
    equal('keys', len(read(machine.etc + '/data.key').split()), 2)


def the_sample_is_safe(lab: Lab) -> None:
    site = new_site(lab)
    start_by_hand(site)
    for machine in site.machines.values():
        greets_python(site, machine.node)
        for name in ('node.pem', 'secret'):
            mode = os.stat(os.path.join(machine.etc, name)).st_mode
            equal('mode of ' + name, stat.S_IMODE(mode), 0o640)
    equal('purposes', [serves_as(site, purpose, number)
                       for number in (1, site.desk_number)
                       for purpose in ('sslserver', 'sslclient')],
          [True, True, False, True])
    assert not lacks_a_secret(site)


def a_secret_comes_later(lab: Lab) -> None:
    """All nodes reach each other after each restart, so the two others have a
    majority during the next one."""
    site = new_site(lab)
    start_by_hand(site, without='secret-file')
    assert lacks_a_secret(site)
    for block in (0, 1):
        for number in site.machines:
            site.follow(OWN + 'Add a secret to a running cluster',
                        number, block)
            all_connected(site)
    site.succeed(site.desk, 'baton --timeout 15s state set a/b key value', 0)
    assert not any('reason=proof' in node.said() for node in site.cluster)
    assert not lacks_a_secret(site)


def one_node_at_the_default_endpoints(lab: Lab) -> None:
    """`baton dev` has one node, and the default names three."""
    if not HOSTS:
        raise Skip(hosts.missing())
    lab.spawn('node', [
        BIN + '/batond', '--id=1', '--data=' + lab.folder + '/data',
        '--peers=1=127.0.0.1:7101', '--clients=1=127.0.0.1:7201',
        '--cluster=dev', '--election-ms=300'], lab.folder + '/log')
    for given, unreachable in (
            ([], 0), (['--endpoints=127.0.0.1:7201,127.0.0.1:7202'], 1)):
        said = subprocess.check_output(
            [BIN + '/baton', *given, 'status', '--wait=15s'], text=True,
            env=clean_environment())
        equal(said, said.count('unreachable'), unreachable)


if __name__ == '__main__':
    if hosts.enter():
        SPACE = hosts.Space()
        HOSTS += [SPACE.host() for _ in range(3)]
    run([init_installs_for_the_packages, one_machine_serves_wss,
         the_sample_is_safe, a_secret_comes_later,
         one_node_at_the_default_endpoints])
