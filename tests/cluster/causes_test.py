"""For each fault of `./dev faults --lasting`, the first finding names the true
cause: in `baton status`, `baton doctor`, and on the working nodes' pages.

    causes_test.py --play KIND...   plays only these faults

Most of the time is waiting, so several clusters run at once, each in its own
network."""
import json
import os
import random
import subprocess
import sys
import time
from types import SimpleNamespace

import wire
from health import on_page
from lab import BIN, Lab, Skip, clean_environment, equal, run, until

sys.path.insert(0, os.path.join(wire.ROOT, 'tests', 'fault'))
import faults  # noqa: E402
import hosts  # noqa: E402
from lasting.causes import CAUSES, Finding  # noqa: E402
from lasting.kinds import KINDS, Victims  # noqa: E402
from stage import Relay, Stage  # noqa: E402

LANES = 6
PATIENCE_S = 90
LOOK_S = 0.5
# Each has two connections. A relay takes fewer than three silent ones for one
# user's lost network.
PAGES = 2


class Site:
    """Three nodes, three relays, and a user's machine."""

    def __init__(self, lab):
        options = faults.options_of(['--lasting'])
        options.users = 0
        self.lab = lab
        stage = self.stage = Stage(lab, hosts.Space(), lab.folder, options)
        self.user = SimpleNamespace(name='user', host=stage.host())
        self.user.host.mount(stage.dns.files)
        # Next to the nodes, as in a whole run.
        stage.space.numbers = iter(range(4, 7))
        stage.relays = [Relay(stage, number, stage.host(), fast=False)
                        for number in range(3)]
        stage.hosts.update({one.name: one.host
                            for one in stage.relays + [self.user]})
        stage.start()
        stage.devices, stage.cast = [self.user], SimpleNamespace(workers=[])

    def ask(self, *words, nodes=None):
        made = subprocess.run(
            self.lab.command(self.stage.cluster, words, nodes, '1s'),
            capture_output=True, text=True, env=clean_environment(),
            check=False)
        return json.loads(made.stdout or '{}')

    def probe(self, relay, *more):
        log = self.stage.file('probe-%d.log' % len(self.lab.processes))
        return self.lab.spawn('probe', self.user.host.prefix + [
            os.path.join(BIN, 'baton'), 'probe', '--json',
            relay.url('ws', relay.host_name) + '/ws', '--secret-file',
            relay.settings['secret-file'], *more], log)

    def hold(self, relay):
        """Returns a probe that has done its steps, and stays connected."""
        def deletions():
            return [one for one in self.lab.plain(
                self.stage.cluster, 'events', 'baton-probe', '--from', 1)[0]
                .splitlines() if 'key_deleted' in one]
        before = len(deletions())
        process = self.probe(relay, '--timeout', '60s', '--hold', '10m')
        look_until('the probe holds', deletions, lambda all: len(all) > before)
        return process

    def mail(self):
        """Sends a message between two relays. An idle link shows no cut."""
        one, two = [relay.device('carol', relay.name)
                    for relay in self.stage.relays[:2]]
        two.grant()
        one.grant()
        one.knows('the other', lambda: 'r1' in one.group)
        # Its answer would come from the other relay, over the cut link.
        one.send(send={'target': 'TARGET_TAB', 'name': 'one', 'tab': 1,
                       'device': 'r1', 'data': b'1'})
        one.answer(leave={'tab': 1})
        one.close()
        two.close()

    def calm(self):
        def look():
            self.ask('state', 'set', 'acme/alice', 'key', 1)
            return self.ask('status')
        look_until('no fault is left', look, lambda status: (
            status.get('health') == 'healthy' and len(status['relays']) == 3
            and not any(one['name'].startswith('relay')
                        for one in status['findings'])))


def look_until(what, look, test):
    seen = []

    def passes():
        pause_s = LOOK_S if seen else 0
        time.sleep(pause_s)  # tidy: sleeps, because each look starts programs
        seen.append(look())
        return test(seen[-1])
    try:
        until(what, passes, PATIENCE_S)
    except AssertionError as error:
        raise AssertionError('%s: %r' % (error, seen[-1])) from error
    return seen[-1]


def blames(report, names, kind, victims):
    if not report.get('findings'):
        return False
    first, node = report['findings'][0], victims.nodes[0]
    if KINDS[kind].track == 'relays':
        about = any(one.name in first.get('relay', '') + first['text']
                    for one in victims.relays)
    else:
        about = str(node.id) in first['nodes'] or (
            first['name'] != 'down' and 'node %d' % node.id in first['text'])
    return about and first['name'] in names


def check_finding(site, kind, victims):
    cause = CAUSES[kind]
    others = [one for one in site.stage.cluster if one not in victims.nodes]

    def look():
        # Only work shows a disk's fault, and an erasure needs the database.
        site.ask('state', 'set', 'acme/bob', 'key', 1, nodes=others)
        if kind == 'hung-database':
            site.ask('forget', 'acme/bob', nodes=others)
        return site.ask('status'), [on_page(one) for one in others]

    def agree(seen):
        status, pages = seen
        return blames(status, cause.names, kind, victims) and all(
            page['health'] == status['health']
            and blames(page, cause.names + cause.on_page, kind, victims)
            for page in pages)
    status, _ = look_until('status and pages name it', look, agree)
    look_until('doctor names it',
               lambda: site.ask('doctor', '--skip', 'clock_rate'),
               lambda report: blames(report, cause.names, kind, victims))
    return '{name}: {text}'.format(**status['findings'][0])


def check_probe(site, kind, held):
    cause = CAUSES[kind]
    process = held[0] if held else site.probe(
        site.stage.relays[0], '--timeout', '2s' if cause.step else '60s')
    until('the probe ends', lambda: not process.running(), PATIENCE_S)
    result = json.loads(process.said().splitlines()[0])
    said = result.get('likely_cause') or result.get('warning', '')
    assert result.get('failed', '') == cause.step, result
    assert cause.words in said, result
    site.calm()
    return said


def play(site, kind):
    stage, cause, dice = site.stage, CAUSES[kind], random.Random(kind)
    victims = Victims([dice.choice(list(stage.cluster))], stage.relays[1:],
                      dice)
    site.calm()
    pages_n = PAGES if kind == 'relay-client' else cause[0] == 'hold'
    held = [site.hold(victims.relays[0]) for _ in range(pages_n)]
    steps = KINDS[kind].begin(stage, victims)
    next(steps)
    if kind == 'relay-relay':
        site.mail()
    began = time.monotonic()
    said = check_finding(site, kind, victims) if isinstance(cause, Finding) \
        else check_probe(site, kind, held)
    print('%s, after %.0f s: %s' % (kind, time.monotonic() - began, said),
          flush=True)
    next(steps, None)
    for process in held:
        process.end()
    if held:
        # Only a page ends the finding that a relay hears none.
        site.probe(victims.relays[0], '--timeout', '60s').ended()


def play_all(kinds):
    assert hosts.enter()
    lab = Lab()
    try:
        site = Site(lab)
        for kind in kinds:
            try:
                play(site, kind)
            except AssertionError as error:
                sys.exit('%s: %s' % (kind, error))
        assert not lab.broken(), lab.broken()
    finally:
        lab.end()


def each_fault_has_a_cause(_lab):
    equal('tests/fault/lasting/causes.py', list(CAUSES), list(KINDS))


def the_first_finding_names_it(_lab):
    if hosts.missing():
        raise Skip(hosts.missing())
    lanes = [subprocess.Popen(
        [sys.executable, __file__, '--play', *list(KINDS)[at::LANES]],
        stderr=subprocess.PIPE, text=True) for at in range(LANES)]
    errors = [lane.communicate()[1] for lane in lanes]
    assert not any(lane.returncode for lane in lanes), ''.join(errors)


if __name__ == '__main__':
    if sys.argv[1:2] == ['--play']:
        play_all(sys.argv[2:])
    else:
        run([each_fault_has_a_cause, the_first_finding_names_it])
