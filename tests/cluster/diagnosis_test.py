"""For each common fault, `baton doctor` or one `baton probe` names the cause.

Each case starts what `baton init` sets up, with a network namespace for each
server, and with users and a worker. It injects one fault, and waits until the
first finding or the probe names it. After the repair, there must be no finding.
The output shows what the tools said, and when."""
import contextlib
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import wire
import ws
from authority import Authority
from disk import Disk
from gateway import Gateway
from home_folder import baton, write
from lab import (BIN, Lab, Node, Skip, clean_environment, equal, free_port, run,
                 until)

sys.path.append(os.path.join(wire.ROOT, 'tests', 'fault'))
import hosts  # noqa: E402

ORIGIN = 'https://app.example'
# These findings depend on the machine that runs the test.
MACHINE = 'no_sync,disk_low'
PATIENCE_S = 120
# An operator would miss a finding that comes and goes.
LOOKS_IN_A_ROW = 3
WRITE_EVERY_S = 0.5
SPACE = None


class Browser(threading.Thread):
    """A device that keeps writing, and messages the user's other devices. After
    a failure it connects to the next relay, as it would behind a load
    balancer."""

    def __init__(self, site: 'Site', user: str, number: int) -> None:
        super().__init__(daemon=True)
        self.site, self.user, self.turn = site, user, number
        self.key = 'key%d' % number
        self.stopping = threading.Event()
        self.latencies_s: list[float] = []
        self.failures = 0

    def run(self) -> None:
        while not self.stopping.wait(WRITE_EVERY_S):
            try:
                self.visit(self.site.relays[self.turn % 2])
            except (AssertionError, OSError, wire.Late, ws.Closed, ws.Refused):
                self.failures += 1
                self.turn += 1

    def visit(self, relay: Gateway) -> None:
        # Under its former name, it would wait for its old session to expire.
        device = self.site.connect(relay, self.user, os.urandom(4).hex())
        with contextlib.closing(device):
            device.grant()
            while not self.stopping.wait(WRITE_EVERY_S):
                started = time.monotonic()
                equal('the write', device.answer(put={
                    'key': self.key, 'value': b'1'}).status, 'OK')
                self.latencies_s.append(time.monotonic() - started)
                device.answer(send={'tab': 1, 'target': 'TARGET_ALL',
                                    'data': b'1'})


class Site:
    """Three nodes, two relays with wss, two users with a device at each relay,
    and a worker. `settings` are for the nodes."""

    def __init__(self, lab: Lab, **settings: str) -> None:
        if SPACE is None:
            raise Skip(hosts.missing())
        self.lab = lab
        self.cluster = lab.cluster(
            start=False, hosts=[SPACE.host() for _ in range(3)])
        self.relays = [Gateway(lab, self.cluster, name, SPACE.host())
                       for name in ('relay1', 'relay2')]
        self.authority = Authority(lab.folder, 'public')
        self.tls = ssl.create_default_context(cafile=self.authority.certificate)
        self.init()
        self.disks = {node: Disk(lab, 'disk%d' % node.id)
                      for node in self.cluster}
        self.start_nodes(settings)
        self.start_relays()
        self.start_users()
        self.await_health()
        self.began = time.monotonic()

    def path(self, name: str) -> str:
        return os.path.join(self.lab.folder, 'cluster', name)

    def init(self) -> None:
        baton(self.lab, 'init', '--origin', ORIGIN, '--nodes', ','.join(
            '%s:%s:%s' % (node.peer, port_of(node.client), port_of(node.http))
            for node in self.cluster), '--relays', ','.join(
            '%s:%d' % (relay.address, free_port()) for relay in self.relays))
        with open(self.path('authority/relay-users.secret'), 'rb') as file:
            self.secret = file.read().strip()
        self.lab.flags = ['--context', self.path('admin')]

    def start_nodes(self, settings: dict[str, str]) -> None:
        for node in self.cluster:
            folder = self.path('node%d' % node.id)
            node.data = folder + '/data'
            node.admin = node.data + '/admin.sock'
            node.settings = {'config': folder + '/batond.conf', 'map-mb': 64,
                             'reserve-mb': 1}
            # Without this capability, root obeys the modes of files.
            node.host.prefix += ['setpriv', '--bounding-set=-dac_override']
            node.start(self.disks[node].env, **settings)
        self.baton('health', '--wait', '60s')

    def start_relays(self) -> None:
        for relay in self.relays:
            name = relay.settings['label']
            pem = self.authority.issue(name, address=relay.host.address)
            # `baton auth rotate` updates the tokens in the original folder.
            folder = shutil.copytree(self.path(name),
                                     os.path.join(self.lab.folder, name))
            relay.settings = {'config': folder + '/baton-relay.conf',
                              'listen': relay.address, 'label': name,
                              'tls-cert': pem, 'tls-key': pem}
            relay.start()

    def start_users(self) -> None:
        self.browsers = [Browser(self, user, number)
                         for user in ('alice', 'bob') for number in range(2)]
        for browser in self.browsers:
            browser.start()
            self.lab.undo.append(browser.stopping.set)
        self.lab.session(self.cluster, 'jobs/worker', 'server', 'worker')

    def connect(self, relay: Gateway, user: str, device: str) -> ws.Device:
        return ws.Device(relay.address, ws.token(self.secret, user), device,
                         tls=self.tls, Origin=ORIGIN)

    def baton(self, *words: Any, code: int = 0) -> str:
        return baton(self.lab, *self.lab.flags, *map(str, words), code=code)

    def report(self, *words: str) -> tuple[int, Any]:
        """Returns the exit code and the JSON output of a command."""
        made = subprocess.run(
            [os.path.join(BIN, 'baton'), '--json', *words], text=True,
            stdin=subprocess.DEVNULL, capture_output=True, timeout=60,
            env=clean_environment(), check=False)
        assert made.stdout, made
        return made.returncode, json.loads(made.stdout)

    def doctor(self) -> str:
        """Returns a line for each finding: NAME on TARGET: TEXT To do: ..."""
        code, said = self.report(*self.lab.flags, 'doctor', '--skip', MACHINE)
        found = [one for one in said['findings'] if one['level'] != 'note']
        equal('doctor fails', code != 0, bool(found))
        return '\n'.join('%s on %s: %s To do: %s' % (
            one['name'],
            one.get('relay') or ','.join(one['nodes']) or 'the cluster',
            one['text'], one['action']) for one in found)

    def probe(self, relay: Gateway) -> str:
        """Returns STEP: ERROR Likely cause: ..., or nothing after a success."""
        code, said = self.report(
            'probe', 'wss://%s/ws' % relay.address, '--origin', ORIGIN,
            '--tls-ca', self.authority.certificate,
            '--token', ws.token(self.secret, 'baton-probe', 'probes'))
        equal('exit code', code, 0 if said['ok'] else 4)
        return '' if said['ok'] else \
            '%(failed)s: %(message)s Likely cause: %(likely_cause)s' % said

    def show(self, tool: str, text: str) -> None:
        print('    %5.1f s %s: %s' % (time.monotonic() - self.began, tool,
                                      text.replace('\n', '\n\t') or 'all well'))

    def await_text(self, tool: str, ask: Callable[[], str],
                   pattern: str) -> None:
        """Waits until the first line of the tool's answers fits the pattern."""
        answers: list[str] = []

        def fits() -> bool:
            answers.append(ask())
            last = [re.sub(r'[\d.]+ m?s\b', '', one) for one in answers[-2:]]
            if len(answers) == 1 or last[0] != last[1]:
                self.show(tool, answers[-1])
            return len(answers) >= LOOKS_IN_A_ROW and all(
                re.match(pattern, one) for one in answers[-LOOKS_IN_A_ROW:])
        until('%s says %r' % (tool, pattern), fits, PATIENCE_S, 0.5)

    def doctor_names(self, pattern: str) -> None:
        self.await_text('doctor', self.doctor, pattern)

    def probe_names(self, relay: Gateway, pattern: str) -> None:
        self.await_text('probe', lambda: self.probe(relay), pattern)

    def await_writes(self) -> None:
        before = [len(one.latencies_s) for one in self.browsers]
        until('all users write', lambda: all(
            len(one.latencies_s) > count
            for one, count in zip(self.browsers, before)), PATIENCE_S)

    def await_health(self) -> None:
        self.await_writes()
        try:
            until('no finding', lambda: not self.doctor()
                  and not any(map(self.probe, self.relays)), PATIENCE_S, 0.5)
        except AssertionError as error:
            raise AssertionError('%s: %r' % (error, [
                self.doctor(), *map(self.probe, self.relays)])) from error

    @contextlib.contextmanager
    def fault(self, repair: Callable[[], Any]) -> Iterator[None]:
        """The block injects a fault, and checks what the tools say."""
        self.began = time.monotonic()
        for browser in self.browsers:
            browser.latencies_s, browser.failures = [], 0
        try:
            yield
        finally:
            self.show('users', self.experience())
            repair()
        self.await_health()
        self.show('after the repair', '')

    def experience(self) -> str:
        took = sorted(seconds for one in self.browsers
                      for seconds in one.latencies_s)
        text = '%d failures, %d writes' % (
            sum(one.failures for one in self.browsers), len(took))
        return text + ''.join(
            ', p%d %d ms' % (rank, 1000 * took[(len(took) - 1) * rank // 100])
            for rank in (50, 90, 99, 100) if took)

    @contextlib.contextmanager
    def misconfigured(self, relays: list[Gateway],
                      settings: dict[str, str]) -> Iterator[None]:
        """Restarts the relays with wrong settings for the block."""
        right = {relay: relay.settings for relay in relays}

        def restart(changes: dict[str, str]) -> None:
            stop(relays)
            for relay in relays:
                relay.settings = {**right[relay], **changes}
                # Gateway.start() looks for the start in the whole log.
                relay.log += '.next'
                relay.start()
        with self.fault(lambda: restart({})):
            restart(settings)
            self.began = time.monotonic()
            yield


def port_of(address: str) -> str:
    return address.split(':')[1]


def stop(relays: list[Gateway]) -> None:
    for relay in relays:
        relay.process.signal(signal.SIGTERM)
    for relay in relays:
        equal('exit code', relay.process.ended(60), 0)


def cut(one: Node | Gateway, *others: Node | Gateway) -> None:
    SPACE.cut([pair for other in others
               for pair in ((one.host, other.host), (other.host, one.host))])


def mend() -> None:
    SPACE.cut([])


def drop(*matches: str) -> None:
    """Drops the packets that any nftables expression matches. The rules are
    on the bridge, because a sender would notice a drop in its own firewall."""
    hosts.run('nft', '-f', '-', stdin='table bridge lossy {\n%s}\n' % ''.join(
        'chain %s { type filter hook %s priority 0; %s drop; }\n'
        % (hook, hook, ' drop; '.join(matches))
        for hook in ('input', 'forward', 'output')))


def stop_dropping() -> None:
    hosts.run('nft', 'delete', 'table', 'bridge', 'lossy')


def no_fault(lab: Lab) -> None:
    """The writes outlast the delay of each finding that other cases expect."""
    site = Site(lab)

    def has_served() -> bool:
        equal('findings', site.doctor(), '')
        equal('probes', list(map(site.probe, site.relays)), ['', ''])
        return all(len(one.latencies_s) > 120 for one in site.browsers)
    until('the users have written', has_served, 300, 1)
    site.show('users', site.experience())


# --- nodes ---

def node_killed(lab: Lab) -> None:
    site = Site(lab)
    node = site.cluster.leader()
    with site.fault(node.start):
        node.kill()
        site.doctor_names('down on %d: .*refused' % node.id)


def node_paused(lab: Lab) -> None:
    site = Site(lab)
    node = site.cluster.leader()
    with site.fault(lambda: node.signal(signal.SIGCONT)):
        node.signal(signal.SIGSTOP)
        site.doctor_names('down on %d: (?!.*refused).*paused' % node.id)


def disk_full(lab: Lab) -> None:
    site = Site(lab)
    node = site.cluster.leader()
    with site.fault(lambda: site.disks[node].set('')):
        site.disks[node].set('free 0')
        site.doctor_names('disk_full on %d:' % node.id)


def disk_hung(lab: Lab) -> None:
    site = Site(lab)
    node = site.cluster.leader()
    with site.fault(site.disks[node].release):
        site.disks[node].stall()
        site.doctor_names('disk_hangs on %d:' % node.id)


def disk_slow(lab: Lab) -> None:
    site = Site(lab)
    node = site.cluster.leader()
    with site.fault(lambda: site.disks[node].set('')):
        site.disks[node].set('slow 300')
        site.doctor_names('disk_slow on %d:' % node.id)


def link_between_nodes_cut(lab: Lab) -> None:
    """The finding may name one end, and its text the other."""
    site = Site(lab)
    ends = site.cluster.leader(), site.cluster.followers()[0]
    with site.fault(mend):
        cut(*ends)
        site.doctor_names(
            'no_link on {0},{1}:|cut_off on {0}: .*node {1}|'
            'cut_off on {1}: .*node {0}'.format(
                *sorted(node.id for node in ends)))


def packet_loss_at_the_leader(lab: Lab) -> None:
    """No finding names this fault, so the users must be served through it."""
    site = Site(lab)
    node = site.cluster.leader()
    with site.fault(stop_dropping):
        drop(*('ip %s %s numgen random mod 100 < 20' % (end, node.host.address)
               for end in ('saddr', 'daddr')))
        for _ in range(40):
            site.await_writes()
        site.show('doctor', site.doctor())


def backup_folder_unwritable(lab: Lab) -> None:
    site = Site(lab, backup_every='10s')
    folder = site.path('node2/backups')
    with site.fault(lambda: os.chmod(folder, 0o700)):
        os.chmod(folder, 0o500)
        site.doctor_names('backup_fails on 2: .*Permission denied')


# --- relays ---

def relay_killed(lab: Lab) -> None:
    """The nodes can't tell a dead relay from one that is cut off. So doctor
    names the relay, and a probe of that relay names the cause."""
    site = Site(lab)
    relay = site.relays[1]
    with site.fault(relay.start):
        relay.process.kill()
        site.doctor_names('relay_vanished on relay2: .*died')
        site.probe_names(relay, 'connect: .*the relay is down')


def relay_cut_from_the_nodes(lab: Lab) -> None:
    site = Site(lab)
    relay = site.relays[1]
    with site.fault(mend):
        cut(relay, *site.cluster)
        site.doctor_names('relay_vanished on relay2: .*reaches no node')
        site.probe_names(relay, '.*no majority .* answers the relay')


def relay_token_wrong(lab: Lab) -> None:
    """The token is well-formed, but belongs to another cluster."""
    site = Site(lab)
    baton(lab, 'init', '--dir', 'other', '--nodes', '127.0.0.1')
    with site.misconfigured(site.relays[1:], {'cluster-token-file': (
            os.path.join(lab.folder, 'other/relay1/relay.token'))}):
        site.doctor_names('relay_refused on relay2: .*token.* To do')


def relay_token_revoked(lab: Lab) -> None:
    """A rotation has missed one relay."""
    site = Site(lab)
    new = site.path('authority/relay.token')
    site.baton('auth', 'rotate', 'relay', '--out', new)
    shutil.copy(new, os.path.join(lab.folder, 'relay1'))
    # After a restart, this relay is sure to use the new token.
    stop(site.relays[:1])
    site.relays[0].start()
    site.await_health()
    with site.fault(lambda: shutil.copy(new, lab.folder + '/relay2')):
        site.baton('auth', 'retire', 'relay')
        site.doctor_names('relay_refused on relay2: .*token.* To do')


def link_between_relays_cut(lab: Lab) -> None:
    site = Site(lab)
    with site.fault(mend):
        cut(*site.relays)
        site.doctor_names(r"relay_no_link on relay\d: .*don't reach relay")


def all_relays_stopped(lab: Lab) -> None:
    site = Site(lab)
    with site.fault(lambda: [relay.start() for relay in site.relays]):
        stop(site.relays)
        site.doctor_names('relays_stopped on the cluster:')


def wrong_secret(site: Site, relays: list[Gateway], names: str) -> None:
    """Doctor names the relay, and a probe of that relay names the reason. The
    finding needs ten refusals in a minute, so new visitors keep arriving."""
    def after_a_visitor() -> str:
        for relay in relays:
            site.connect(relay, 'carol', 'laptop').socket.until_closed()
        return site.doctor()
    with site.misconfigured(relays, {
            'secret-file': write(site.lab, 'wrong.secret', 'x' * 40)}):
        site.probe_names(relays[0], 'hello: .*signature')
        site.await_text('doctor', after_a_visitor, 'relay_tokens on ' + names)


def wrong_secret_at_both_relays(lab: Lab) -> None:
    site = Site(lab)
    wrong_secret(site, site.relays, 'relay[12]')


def wrong_secret_at_one_relay(lab: Lab) -> None:
    site = Site(lab)
    wrong_secret(site, site.relays[1:], 'relay2')


def wrong_origin(lab: Lab) -> None:
    site = Site(lab)
    with site.misconfigured(site.relays, {'origin': 'https://old.example'}):
        site.probe_names(site.relays[0], 'hello: .*origin.* Likely cause')
        site.doctor_names('relay_origins on relay[12]')


def certificate_for_another_name(lab: Lab) -> None:
    site = Site(lab)
    pem = site.authority.issue('misnamed', address='127.0.0.2')
    with site.misconfigured(site.relays, {'tls-cert': pem, 'tls-key': pem}):
        site.probe_names(site.relays[0], 'connect: .*mismatch.*for this name')
        site.show('doctor', site.doctor())


def firewall_at_the_public_port(lab: Lab) -> None:
    site = Site(lab)
    with site.fault(stop_dropping):
        drop(*('tcp dport ' + port_of(relay.address) for relay in site.relays))
        site.probe_names(site.relays[0], 'connect: .*firewall drops')
        site.show('doctor', site.doctor())


# --- apps ---

def quota_reached(lab: Lab) -> None:
    """Another namespace has more sessions, but is far from its quota."""
    site = Site(lab)
    site.baton('quota', 'set', 'acme', 'sessions=100')
    site.baton('quota', 'set', 'shop', 'sessions=2')
    with site.fault(lambda: site.baton('quota', 'set', 'shop', 'sessions=100')):
        for user in ('carol', 'dave'):
            lab.session(site.cluster, 'shop/' + user, 'laptop', 'tab')
        site.doctor_names(r'quota on the cluster: .*\bshop\b')


def job_failed_and_overdue(lab: Lab) -> None:
    site = Site(lab)
    job = 'once', 'jobs/report', '--every', '5s', '--attempts', '1', '--'
    site.baton(*job, 'true')

    def fails() -> bool:
        """A run is skipped until the next period begins."""
        return subprocess.run(lab.command(site.cluster, [*job, 'false']),
                              capture_output=True, env=clean_environment(),
                              timeout=60, check=False).returncode != 0
    with site.fault(lambda: site.baton('forget', 'jobs/report')):
        until('a run fails', fails, PATIENCE_S, 0.5)
        site.doctor_names('job_overdue on the cluster: .*jobs/report')


if __name__ == '__main__':
    if hosts.enter():
        SPACE = hosts.Space()
    run([no_fault, node_killed, node_paused, disk_full, disk_hung, disk_slow,
         link_between_nodes_cut, packet_loss_at_the_leader,
         backup_folder_unwritable, relay_killed, relay_cut_from_the_nodes,
         relay_token_wrong, relay_token_revoked, link_between_relays_cut,
         all_relays_stopped, wrong_secret_at_both_relays,
         wrong_secret_at_one_relay, wrong_origin, certificate_for_another_name,
         firewall_at_the_public_port, quota_reached, job_failed_and_overdue])
