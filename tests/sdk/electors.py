"""Scenarios for a leader in the background, and for its followers."""
from __future__ import annotations

import os
import subprocess
from typing import Any

from balancer import SILENCE, Balancer
from crew import EXPIRY_S, SHORT_MS, Crew, Hand, part, token, until
from lab import equal
from workers import HERE

URL = 'http://host-7:8000/?a=<é>&b'


class Observer:
    def __init__(self, worker: Hand, group: str) -> None:
        self.worker, self.n = worker, worker.order('observe', group=group)

    def seen(self) -> list[tuple[int, Any]]:
        return [(one['epoch'], one.get('value'))
                for one in self.worker.records('observed', self.n)]

    def sees(self, epoch: int, value: Any) -> None:
        until('%s observes %r' % (self.worker.name, (epoch, value)),
              lambda: self.seen()[-1:] == [(epoch, value)], EXPIRY_S)
        seen = self.seen()
        assert all(a != b for a, b in zip(seen, seen[1:])), seen


def an_elector(crew: Crew, language: str, group: str) -> None:
    """It contends again after a hand-off, and hands over when it stops."""
    one, two = crew.pair(language)
    elector = one.elect(group, 20000, state='mine', value=URL)
    elector.leads()
    equal('it leads', elector.is_leader(), True)
    observer = Observer(two, group)
    observer.sees(elector.leads()['epoch'], URL)
    other = two.lead(group)
    crew.joined(group, 2)
    one.call('handoff', group)
    part(other.leads(), state='mine')
    observer.sees(other.leads()['epoch'], None)
    equal('it leads', elector.is_leader(), False)
    until('its callback', lambda: elector.has('lost'))
    crew.joined(group, 2)
    other.end(state='back')
    part(elector.leads_again(), state='back')
    observer.sees(elector.leads_again()['epoch'], URL)
    follower = one.elect(group)
    crew.joined(group, 2)
    equal('a follower stops', follower.end().ends(), None)
    equal('its callbacks', follower.has('begins') + follower.has('lost'), [])
    crew.joined(group, 1)
    last = two.lead(group)
    crew.joined(group, 2)
    equal('its end', elector.end().ends(), None)
    equal('its ends', len(elector.has('lost')), 2)
    part(last.leads(), state='mine')
    crew.joined(group, 1)


def published_values(crew: Crew, language: str, group: str) -> None:
    one, two = crew.pair(language)
    observer = Observer(two, group)
    observer.sees(0, None)
    holder = one.lead(group)
    epoch = holder.leads()['epoch']
    for value in (URL, None, 0, {'base_url': 'я' * 2000}):
        holder.use('publish', value=value)
        part(two.call('leader', group, value=True), epoch=epoch, value=value)
        observer.sees(epoch, value)
    part(holder.refusal('publish', value='x' * 5000), code=413)
    equal('the keys of the app', one.call('list_state', group), [])
    equal('its end', holder.end().ends(), None)
    observer.sees(0, None)
    epoch = one.lead(group).leads()['epoch']
    assert holder.refusal('publish', value='late')
    part(two.call('leader', group, value=True), epoch=epoch, value=None)


def an_elector_that_is_cut_off(crew: Crew, language: str, group: str) -> None:
    balancer = Balancer(crew.relay.address)
    worker = crew.hire(language, balancer.url)
    elector = worker.elect(group, SHORT_MS, value=URL)
    observer = Observer(worker, group)
    observer.sees(elector.leads()['epoch'], URL)
    balancer.switch(SILENCE)
    until('its callback', lambda: elector.has('lost'), EXPIRY_S)
    equal('it leads', elector.is_leader(), False)
    balancer.switch(None)
    observer.sees(elector.leads_again()['epoch'], URL)
    crew.kill(worker)


def a_stop_during_an_outage(crew: Crew, language: str, group: str) -> None:
    """The app learns of each last state that the cluster hasn't confirmed."""
    place = '/' + group
    worker = crew.hire(language, crew.proxy.url + place, IMPATIENT='1',
                       REPORTS='1')
    holders = {'elector': worker.elect(group + '-elector', state='last'),
               'slot': worker.lead(group + '-slot', state='last', slots=1),
               'stateless': worker.elect(group + '-stateless')}
    for holder in holders.values():
        holder.leads()
    crew.proxy.closed.add(place)
    for holder in holders.values():
        holder.end()

    def warned() -> list[str]:
        return [name for name in holders for one in worker.records('report')
                if 'handed over' in one['message']
                and '%s-%s' % (group, name) in one['message']]
    for holder in holders.values():
        until('it stops', lambda one=holder: one.has('result'), EXPIRY_S)
        equal('its end', holder.ends(), None)
    until('the warnings', lambda: len(warned()) >= 2)
    equal('the warnings', warned(), ['elector', 'slot'])
    crew.kill(worker)


def a_waiter_that_has_gone(crew: Crew, language: str, group: str) -> None:
    """Its session would last for minutes."""
    staying = crew.regulars[language]
    holder = staying.lead(group)
    holder.leads()
    balancer = Balancer(crew.relay.address)
    going = crew.hire(language, balancer.url)
    going.lead(group)
    until('its renewal waits', lambda: any(
        b'wait_ms' in stream.last_request for stream in balancer.connections))
    successor = staying.lead(group)
    crew.joined(group, 3)
    crew.kill(going)
    # A grant before the hang-up has reached the relay would bring a right.
    balancer.switch(SILENCE)
    holder.end(state=1)
    part(successor.leads(), state=1)


def node_rules(crew: Crew) -> None:
    made = subprocess.run(
        ['node', os.path.join(HERE, 'node_rules.mjs')],
        env=dict(os.environ, **crew.regulars['node'].env,
                 OTHER_TENANT_TOKEN=token(ns='patient'),
                 SECURE=crew.secure.url, CA_FILE=crew.authority.certificate),
        timeout=6 * EXPIRY_S, capture_output=True, text=True, check=False)
    assert made.returncode == 0, made.stdout + made.stderr
