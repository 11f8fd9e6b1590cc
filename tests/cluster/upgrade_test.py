"""A rolling upgrade from each release, and the way back, under load, as
docs/operate/upgrades.md describes them. Each change of a format or a command must
pass here."""
import os
import signal
import subprocess
import sys
import threading
import time

import release
import wire
from any_node_test import answer_of, ask, tabs_in_parts
from gateway import Gateway, backend_token
from http_guard_test import OLD, put
from lab import BIN, PATIENCE, Lab, Relay, Session, equal, path_of, run, until
from load import Load
from tenants import Tenants

CHECKPOINT = 32
GROUP = {'namespace': 'acme', 'group': 'g'}
# For each release: a command that it doesn't know, and its words for data that
# a finished upgrade has written. 0.5.0 knows all commands, but not all fields.
NEWER = {'0.1.0': ('put_key', {'group': GROUP, 'key': 'k', 'value': b'v'}),
         '0.3.0': ('revoke', {'whose': GROUP}),
         '0.4.0': ('revoke', {'whose': GROUP, 'lift': True, 'keep_ms': 1})}
TOO_NEW = {'0.1.0': 'format', '0.3.0': 'version', '0.4.0': 'version',
           '0.5.0': 'version'}


class Rivals(threading.Thread):
    """Two devices that pass a baton and its state to each other, so that old
    and new nodes must agree on elections and hand-offs, too."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.relay = Relay(cluster)
        self.epochs = []
        self.stopping = False
        self.error = None
        self.start()

    def run(self):
        try:
            holder = self.relay.open('rivals/g/d0', 'tab').id
            while not self.stopping:
                rival = self.relay.open(
                    'rivals/g/d%d' % ((len(self.epochs) + 1) % 2), 'tab').id
                state = b'state of session %d' % holder
                equal('closing', self.relay.command('close_session', {
                    'session': holder, 'state': state}).status, 'OK')
                leader = self.relay.leader('rivals/g')
                equal('the successor', leader.session, rival)
                equal('its state', self.relay.ask(get_state={
                    'scope': path_of('rivals/g'), 'session': rival,
                    'epoch': leader.epoch}).state.state, state)
                self.epochs.append(leader.epoch)
                holder = rival
        except Exception as error:  # finish() reports it
            self.error = error

    def finish(self):
        self.stopping = True
        self.join(PATIENCE)
        assert self.error is None, self.error
        assert len(self.epochs) > 1
        equal('epochs rise', self.epochs, sorted(set(self.epochs)))


class Upgrade:
    """A cluster of a release, with its clients."""

    def __init__(self, lab, version):
        self.lab = lab
        self.version = version
        self.hold = {'compatible_with': version}
        self.old = release.programs(version)
        self.cluster = lab.cluster(start=False, checkpoint_entries=CHECKPOINT,
                                   log_keep_entries=CHECKPOINT)
        for node in self.cluster:
            node.programs = self.old
        self.cluster.start()
        self.program = Session(lab, lab.spawn(
            'the released baton', [
                os.path.join(self.old, 'baton'), '--json', '--endpoints',
                self.cluster.endpoints(), 'session', 'open', '--group',
                'old/g', '--device', 'd', '--tab', 't', '--ttl', '60s'],
            os.path.join(lab.folder, 'program.log'), stdout=subprocess.PIPE))
        self.program.wait(event='opened')
        self.load = Load(self.cluster, clients=1)
        self.rivals = Rivals(self.cluster)

    @staticmethod
    def stop(node):
        node.signal(signal.SIGTERM)
        equal('exit code of node %d' % node.id, node.process.ended(), 0)

    def start(self, node, programs, **settings):
        """Returns once the node has a checkpoint beyond all that was written
        before. The leader compares its hash with the others'."""
        node.programs = programs
        node.start(**settings)
        mark = max(one.status().self.commit for one in self.cluster.running())
        self.load.until('node %d has caught up' % node.id,
                        lambda: node.status().state_hash_index > mark)
        self.load.each_opened_after(time.monotonic())

    def roll(self, programs, **settings):
        followers = self.cluster.followers()
        for node in followers + [one for one in self.cluster
                                 if one not in followers]:
            self.stop(node)
            self.start(node, programs, **settings)

    def refused_start(self, node):
        """Returns what the release says about the node's data."""
        before = len(node.said())
        node.programs = self.old
        equal('exit code', node.start().process.ended(), 1)
        return node.said()[before:]

    def newer(self):
        """Returns the answer to a command that the release doesn't know."""
        relay = Relay(self.cluster)
        answer = relay.command(*NEWER[self.version])
        relay.close()
        return answer

    def drops_finished_state(self) -> bool:
        """0.5.0 ignores `finished`, so newer nodes beside it must, too."""
        relay = Relay(self.cluster)
        group = 'jobs/%d' % relay.lease
        first = relay.open(group + '/d', 'first', stop_ms=1000).id
        equal('closing', relay.command('close_session', {
            'session': first, 'state': b'3', 'finished': True}).status, 'OK')
        second = relay.open(group + '/d', 'second').id
        dropped = relay.ask(get_state={
            'scope': path_of(group), 'session': second,
            'epoch': relay.leader(group).epoch}).status == 'NOT_FOUND'
        relay.command('close_lease', {})
        relay.close()
        return dropped

    def check(self):
        self.load.finish()
        self.rivals.finish()
        self.load.check(self.lab)
        self.cluster.level()
        self.cluster.same_state()
        equal('the released client\'s session', [
            one['session'] for one in self.lab.sessions(self.cluster, 'old')],
            [self.program.id])
        for node in self.cluster:
            assert 'differs' not in node.said(), node.said()


def from_each_release(case, since=release.FIRST):
    """Returns one case for each release."""
    def from_one(version):
        def made(lab):
            case(lab, version)
        made.__name__ = '%s_%s' % (case.__name__, version)
        return made
    versions = list(release.COMMITS)
    return [from_one(version) for version in versions[versions.index(since):]]


def upgrade_and_back(lab, version):
    up = Upgrade(lab, version)
    up.roll(BIN, **up.hold)
    if version in NEWER:
        refusal = up.newer()
        equal('a newer command', refusal.status, 'UNSUPPORTED')
        assert 'compatible-with' in refusal.message, refusal.message
    else:
        assert not up.drops_finished_state()
    for node in up.cluster:
        assert 'way back' in node.status().self.note

    crashed = up.cluster.followers()[0]
    crashed.kill()
    if version == release.FIRST:
        # It has no journal, so only the new version can empty that.
        assert 'format 2' in up.refused_start(crashed)
    else:
        up.start(crashed, up.old)
        up.stop(crashed)
    up.start(crashed, BIN, **up.hold)

    # The release must read a snapshot that today's version wrote.
    up.stop(crashed)
    leader = up.cluster.leader()
    mark = leader.status().self.log_last
    up.load.until('the others have dropped that log', lambda: all(
        node.status().self.log_first > mark for node in up.cluster.running()))
    up.start(crashed, up.old)

    up.roll(up.old)
    up.check()


def finished_upgrade_is_final(lab, version):
    lab.alarms_expected = ('compatible-with has no effect',)
    up = Upgrade(lab, version)
    up.roll(BIN, **up.hold)
    up.roll(BIN)
    until('newer commands work', lambda: up.newer().status == 'OK'
          if version in NEWER else up.drops_finished_state())
    node = up.cluster.followers()[0]
    mark = up.cluster.leader().status().self.commit
    until('a checkpoint', lambda: node.status().self.checkpoint > mark)
    up.stop(node)
    said = up.refused_start(node)
    assert TOO_NEW[version] in said, said
    up.start(node, BIN, **up.hold)
    until('an alarm', lambda: node.status().alarms)
    up.check()


def http_beside_an_old_leader(lab, version):
    cluster = lab.cluster(start=False, election_ms=1000)
    for node in cluster:
        node.programs = release.programs(version)
    cluster.start()
    relay = Relay(cluster)
    relay.open('acme/alice/laptop', 'tab')
    node = cluster.followers()[0]
    Upgrade.stop(node)
    node.programs = BIN
    node.start(compatible_with=version,
               http_token_file=put(lab, 'tokens', OLD))
    cluster.level()
    if version != release.FIRST:
        equal('the holder', answer_of(node, '/v1/leader/acme/alice')['tab'],
              'tab')
        equal('the list', tabs_in_parts([node]), ['tab'])
        relay.command('close_lease', {})
        Tenants(lab, cluster)
        cluster.level()
    status, answer = ask(node, '/v1/leader/acme/alice')
    if version not in ('0.1.0', '0.3.0'):
        equal('the group has ended with its lease', status, 404)
        return
    equal('the refusal', (status, answer['error'], answer['leader_http']),
          (503, 'NOT_LEADER', cluster.leader().http))


def pass_message(sender, receiver, **more):
    sender.knows('the other device', lambda: len(sender.group) == 2)
    # The relays may not have found each other yet.
    until('a way', lambda: sender.answer(send={
        'tab': 1, 'target': 'TARGET_ALL', 'data': b'hello',
        **more}).status == 'OK')
    got = receiver.wait('the message', lambda got: got.delivery)
    equal('the message', got.delivery.data, b'hello')


def relays_change_between_the_rounds(lab, version):
    """A relay of 0.1.0 reads no kept messages, and the nodes keep none yet."""
    program = os.path.join(release.programs(version), 'baton-relay')
    cluster = lab.cluster(size=1, compatible_with=version)
    old, new = (Gateway(lab, cluster, name) for name in ('old', 'new'))
    old.program = program
    old.start()
    new.start()
    laptop, phone = old.device(device='laptop'), new.device(device='phone')
    laptop.grant()
    phone.grant()
    pass_message(laptop, phone)
    pass_message(phone, laptop, keep=True)


def libraries_and_relays_mix(lab: Lab, version: str) -> None:
    """Python stands for the three libraries, because it needs no build."""
    cluster = lab.cluster(size=1, compatible_with=version)
    old, new = (Gateway(lab, cluster, name) for name in ('old', 'new'))
    old.program = release.programs(version) + '/baton-relay'
    release.unpack(release.COMMITS[version], lab.folder, 'sdk/python')
    code = ('import baton\n'
            'with baton.lead("job") as term: term.state = 1; print(term.epoch)')
    epochs = [int(release.must([sys.executable, '-Bc', code], env={
        'PYTHONPATH': root + '/sdk/python',
        'BATON_RELAYS': 'http://' + relay.start().address,
        'BATON_BACKEND_TOKEN': backend_token()}, timeout=60))
        for root, relay in ((lab.folder, new), (wire.ROOT, old))]
    assert 0 < epochs[0] < epochs[1], epochs


def unknown_release_is_refused(lab):
    node = lab.cluster(size=1, start=False).nodes[1]
    equal('exit code', node.start(compatible_with='0.0.9').process.ended(), 2)
    assert 'such as ' + release.LAST in node.said(), node.said()


if __name__ == '__main__':
    run(from_each_release(upgrade_and_back)
        + from_each_release(finished_upgrade_is_final)
        + from_each_release(relays_change_between_the_rounds)
        + from_each_release(http_beside_an_old_leader)
        + from_each_release(libraries_and_relays_mix, since='0.4.0')
        + [unknown_release_is_refused])
