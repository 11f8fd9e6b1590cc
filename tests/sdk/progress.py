"""The rules for connections and retries (docs/internals/server-libraries.md):
calls, sessions and watches go on while a working path exists."""
from __future__ import annotations

import os
import pathlib
import signal

import partitions
from balancer import SILENCE, UNAVAILABLE, Balancer, answer
from crew import EXPIRY_S, SHORT_MS, Crew, Hand, token, until
from lab import equal, free_port
from net import Net
from workers import HERE, LANGUAGES, now_us

TTL_MS = 8000
NOT_FOUND = answer(404, '404 page not found')


class App:
    """A worker with a holder, a standby, partitions and a watch."""

    def __init__(self, crew: Crew, worker: Hand, group: str) -> None:
        self.crew, self.worker, self.group = crew, worker, group
        self.holder = worker.lead(group, TTL_MS)
        self.share = worker.share(group + '-parts', 2, TTL_MS)
        self.watch = worker.order(
            'watch', options={'users': [group], 'types': ['state']})
        self.holder.leads(EXPIRY_S)
        self.standby = worker.lead(group, TTL_MS)
        self.held = partitions.settle([self.share], [2], EXPIRY_S)
        until('it watches', lambda: worker.events(self.watch, 'synced'),
              EXPIRY_S)
        crew.joined(group, 2)

    def renews(self) -> None:
        beyond_us = now_us() + TTL_MS * 1375
        for one in (self.holder, self.share):
            one.lasts('until_us', beyond_us)
        equal('its partitions', [self.share.held()], self.held)

    def goes_on(self) -> None:
        self.renews()
        self.worker.call('set_state', self.group, 'a/b', 1)
        until('its watch advances',
              lambda: self.worker.events(self.watch, 'state'), EXPIRY_S)
        equal('its end', self.holder.end(state=1).ends(), None)
        equal('the state', self.standby.leads().get('state'), 1)
        self.crew.kill(self.worker)


def reports(worker: Hand, words: str, times: int = 1) -> None:
    until('%s reports %r' % (worker.name, words), lambda: times <= sum(
        words in one['message'] for one in worker.records('report')))


def fill_pool(worker: Hand, group: str) -> None:
    """Revocations take a while, so each leaves an idle connection."""
    for n in [worker.order('call', name='revoke', args=[group + '-nobody'])
              for _ in range(16)]:
        worker.result(n)


def forgotten_connections(crew: Crew, language: str, group: str) -> None:
    nat = Balancer(crew.relay.address)
    app = App(crew, crew.hire(language, nat.url), group)
    fill_pool(app.worker, group)
    nat.spoil(SILENCE)
    app.goes_on()


def forgotten_with_http2(crew: Crew) -> None:
    """Also with the app's own agent or HTTP client."""
    port, file = free_port(), crew.authority.certificate
    proxy = crew.lab.spawn(
        'http2', ['node', os.path.join(HERE, 'http2.mjs'), str(port),
                  crew.secure.settings['tls-cert'], crew.relay.url],
        os.path.join(crew.lab.folder, 'http2.log'))
    until('it listens', lambda: 'listening' in proxy.said(), EXPIRY_S)
    nat = Balancer('127.0.0.1:%d' % port)
    workers = [crew.hire(language, 'https://' + nat.address, OWN_CLIENT=own,
                         SSL_CERT_FILE=file, NODE_EXTRA_CA_CERTS=file)
               for language, own in (('go', ''), ('go', 'plain'),
                                     ('go', 'default'), ('node', 'plain'))]
    apps = [App(crew, one, one.name) for one in workers]
    fill_pool(workers[-1], 'http2')
    nat.spoil(SILENCE)
    for app in apps:
        app.goes_on()


def abandoned_writes(crew: Crew, language: str, group: str) -> None:
    """After an ordinary close, TCP would go on sending the write, and could
    deliver it after later ones. A reset drops it."""
    file = crew.authority.certificate
    for scheme, relay, own in (('http://', crew.relay, ''),
                               ('https://', crew.secure, ''),
                               ('https://', crew.secure, 'plain')):
        link = Balancer(relay.address)
        worker = crew.hire(language, scheme + link.address, OWN_CLIENT=own,
                           SSL_CERT_FILE=file, NODE_EXTRA_CA_CERTS=file)
        for ending in ({}, {'cancel_ms': 1000}):
            worker.call('set_state', group, 'a/b', 1)
            stream = link.spoil(SILENCE)[-1]
            worker.result(worker.order('call', name='set_state',
                                       args=[group, 'a/b', 2], **ending))
            until('it resets the connection', lambda: stream.was_reset)
        crew.kill(worker)


def a_bad_relay_behind_a_balancer(crew: Crew, language: str,
                                  group: str) -> None:
    """Only a new connection leads to another relay."""
    balancer = Balancer(crew.relay.address)
    app = App(crew, crew.hire(language, balancer.url), group)
    fill_pool(app.worker, group)
    balancer.spoil(UNAVAILABLE)
    app.goes_on()


def relays_that_stay_bad(crew: Crew, language: str, group: str) -> None:
    """The first two are bad from the start, and the others later."""
    no_keys = answer(401, '{"error": "NOT_ALLOWED", "message": "no such key"}')
    ways = [Balancer(crew.relay.address, says)
            for says in (NOT_FOUND, no_keys, None, None, None)]
    app = App(crew, crew.hire(language, *(way.url for way in ways)), group)
    ways[2].switch(UNAVAILABLE)
    ways[3].switch(SILENCE)
    app.goes_on()


def hasty_callers(crew: Crew) -> None:
    """Each call is cancelled before the library would leave the relay."""
    silent = Balancer(crew.relay.address, SILENCE)
    for language in ('node', 'asyncio', 'go'):
        worker = crew.hire(language, silent.url, crew.relay.url)
        until(language + ' gets an answer', lambda: 'value' in worker.result(
            worker.order('call', name='leader', args=['x'], cancel_ms=1000)))


def foreign_answers(crew: Crew, language: str, group: str) -> None:
    proxy = Balancer(crew.relay.address, NOT_FOUND)
    worker = crew.hire(language, proxy.url, REPORTS='1')
    equal('a wrong URL', (worker.lead(group).ends(),
                          worker.share(group, 2).ends(),
                          worker.result(worker.order('watch'))['error']['code'],
                          worker.refusal('leader', group)['code'],
                          worker.records('report')),
          ('INVALID', 'INVALID', 404, 404, []))
    proxy.switch(None)
    app = App(crew, worker, group)
    for says, words in (
            (answer(410, '{"error": "Gone", "message": "moved"}'), ' 410'),
            (answer(403, '<h1>Forbidden</h1>'), ' 403'),
            (answer(200, '{"status": "ok"}'), "no relay's"),
            (NOT_FOUND, ' 404')):
        app.renews()
        proxy.switch(says)
        if says == NOT_FOUND:
            late = worker.lead(group + '-late')
            call = worker.order('call', name='leader', args=[group])
        reports(worker, words, 12)
        proxy.switch(None)
    late.leads()
    assert 'error' not in worker.result(call), worker.result(call)
    app.goes_on()


def failing_tokens(crew: Crew, language: str, group: str) -> None:
    file = pathlib.Path(crew.lab.folder, group)

    def give(text: str) -> None:
        file.with_suffix('.new').write_text(text)
        file.with_suffix('.new').rename(file)
    proxy = Balancer(crew.relay.address)
    worker = crew.hire(language, proxy.url, TOKEN_FILE=str(file), REPORTS='1')
    equal('no token at the start', worker.lead(group).ends(), 'other')
    give('wrong')
    equal('a wrong one', worker.lead(group).ends(), 'NOT_ALLOWED')
    give(token())
    app = App(crew, worker, group)

    file.unlink()
    proxy.switch(None)  # so that the watch needs a token, too
    reports(worker, str(file), 8)
    app.renews()
    equal('a call', worker.refusal('leader', group)['status'], 'other')

    give('hang')
    late = worker.lead(group + '-late')
    reports(worker, 'gives no token')
    app.renews()
    give(token())
    late.leads()

    give(token(exp=1))
    proxy.switch(None)
    reports(worker, 'expired', 12)
    give(token())
    app.goes_on()


def a_slow_cluster(crew: Crew) -> None:
    """Each answer takes 0.8 s, and a session's move needs several."""
    cluster = crew.lab.cluster(size=1, start=False)
    net = Net(cluster, 'client', {1: 0})
    cluster.start()
    relays = [crew.new_relay(cluster) for _ in range(3)]
    workers = [crew.hire(language, *(relay.url for relay in relays))
               for language in LANGUAGES]
    holders = [one.lead(one.name, 20000) for one in workers]
    for holder in holders:
        holder.leads(EXPIRY_S)
    net.delays[1] = 0.4
    relays[0].process.signal(signal.SIGSTOP)
    beyond_us = now_us() + 20000 * 1375
    for holder in holders:
        holder.lasts('until_us', beyond_us, EXPIRY_S)
    for lead in [one.lead(one.name + '-late', 20000) for one in workers]:
        lead.leads(EXPIRY_S)
    for one in workers:
        crew.kill(one)


def a_slow_link(crew: Crew, language: str, group: str) -> None:
    """The round trip exceeds the first timeouts, but the TTL allows it."""
    link = Balancer(crew.relay.address)
    link.round_trip_s = 2.5
    worker = crew.hire(language, link.url)
    holder = worker.lead(group, TTL_MS)
    holder.leads(EXPIRY_S)
    holder.lasts('until_us', now_us() + TTL_MS * 1375, EXPIRY_S)
    crew.kill(worker)


def grants_that_come_too_late(crew: Crew, language: str, group: str) -> None:
    """The requests keep the session of 5 s alive, but no term can begin."""
    link = Balancer(crew.relay.address)
    link.round_trip_s = 4.4
    slow = crew.hire(language, link.url)
    slow.lead(group, SHORT_MS)
    until('its session is open', lambda: crew.sessions(group), EXPIRY_S)
    crew.pair(language)[1].lead(group).leads(EXPIRY_S)
    crew.kill(slow)


def a_link_too_slow_for_partitions(crew: Crew, language: str,
                                   group: str) -> None:
    """The session lasts, but each term expires before its renewal returns."""
    link = Balancer(crew.relay.address)
    slow = crew.hire(language, link.url, REPORTS='1')
    shares = [slow.share(group, 3, SHORT_MS, weight=2),
              crew.pair(language)[1].share(group, 3)]
    partitions.settle(shares, [2, 1], EXPIRY_S)
    link.round_trip_s = 2.7
    partitions.settle(shares, [0, 3], EXPIRY_S)
    reports(slow, 'too long to lead')
    link.round_trip_s = 0
    partitions.settle(shares, [2, 1], EXPIRY_S)
    crew.kill(slow)


EACH = (foreign_answers, failing_tokens, forgotten_connections,
        abandoned_writes, a_bad_relay_behind_a_balancer, relays_that_stay_bad,
        a_slow_link, grants_that_come_too_late, a_link_too_slow_for_partitions)
ALL = (a_slow_cluster, forgotten_with_http2, hasty_callers)
