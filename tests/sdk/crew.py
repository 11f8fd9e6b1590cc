"""What the scenarios share: a cluster, relays, and workers whose rights are
judged at the end."""
import hashlib
import itertools
import json
import os
import subprocess
import threading
import time

import ws
from authority import Authority
from gateway import SECRET, Gateway
from lab import PATIENCE, clean_environment, equal
from proxy import Proxy
from users import rights
from users.records import History
from workers import LANGUAGES, ROOT, Worker, now_us

PERMISSIONS = 'baton:backend baton:handoff baton:demote baton:forget'
# A renewal waits for 30 s then, longer than any scenario does. So a scenario
# that passes with this TTL has needed neither polling nor an expiry.
LONG_MS = 240000
SHORT_MS = 4000
# For a relay's lease and the grace, on a busy machine.
EXPIRY_S = 60
# These fields of an order are about the work, and no options of the library.
OF_THE_WORK = ('state', 'date', 'hold_ms', 'stop_ms', 'returns', 'fails',
               'failures', 'safe', 'block_ms', 'quits', 'nested', 'handle',
               'exits')


def token(user='server', **claims):
    return ws.token(SECRET, user, baton_scope=PERMISSIONS, **claims)


def until(what, condition, patience=PATIENCE):
    """Polls more slowly than lab.py, because dozens of scenarios do."""
    deadline = time.monotonic() + patience
    while not (found := condition()):
        assert time.monotonic() < deadline, '%s: not in time' % what
        time.sleep(0.05)
    return found


def let_pass(seconds):
    """For the length of a fault."""
    time.sleep(seconds)


def part(found, **expected):
    equal('fields of %r' % (found,),
          {name: found.get(name) for name in expected}, expected)


class Lead:
    """One order to lead."""

    def __init__(self, worker, group, ttl_ms=LONG_MS, **options):
        self.worker, self.ttl_ms = worker, ttl_ms
        self.name = '%s in %s' % (worker.name, group)
        work = {name: options.pop(name) for name in OF_THE_WORK
                if name in options}
        self.n = self.order(group, **work, options=dict(options, ttl_ms=ttl_ms))

    def order(self, group, **fields):
        return self.worker.order('lead', group=group, **fields)

    def use(self, name, **fields):
        """Calls a method of the term."""
        return self.worker.value('term', of=self.n, name=name, **fields)

    def refusal(self, name, **fields):
        return self.worker.result(self.worker.order(
            'term', of=self.n, name=name, **fields)).get('error', {})

    def has(self, what):
        return self.worker.records(what, self.n)

    def leads(self, *patience):
        until(self.name + ' leads',
              lambda: self.has('begins') or self.has('result'), *patience)
        assert self.has('begins'), (self.name, self.has('result'))
        return self.has('begins')[0]

    def ends(self):
        """Returns the error's status, or None."""
        (result,) = until(self.name + ' ends', lambda: self.has('result'))
        return result.get('error', {}).get('status')

    def end(self, **state):
        self.worker.order('end', of=self.n, **state)
        return self

    def lasts(self, field, at_us, *patience):
        """Waits for a right whose `field` is later than that time."""
        until(self.name + ' goes on', lambda: self.has('result') or any(
            one[field] > at_us for one in self.has('right')), *patience)
        equal('the end of ' + self.name, self.has('result'), [])

    def renews(self):
        """Waits for a right that no request so far can have brought."""
        self.lasts('until_us', now_us() + self.ttl_ms * 1375)

    def outlasts(self):
        """Waits until all rights so far are over."""
        self.lasts('from_us', now_us() + self.ttl_ms * 1375)


class Once(Lead):
    """One order to run a job."""

    def order(self, group, **fields):
        return self.worker.order('once', job=group, **fields)

    def value(self):
        result = self.worker.result(self.n)
        assert 'error' not in result, (self.name, result['error'])
        return result['value']

    def ran(self):
        return self.value()['ran']

    def outcome(self):
        """Returns whether it ran, and the key's status."""
        return self.ran(), self.value()['status']


class Elector(Lead):
    """One order to start an elector."""

    def order(self, group, **fields):
        return self.worker.order('elect', group=group, **fields)

    def is_leader(self):
        return self.worker.value('leading', of=self.n)

    def leads_again(self):
        return until(self.name + ' leads again',
                     lambda: self.has('begins')[1:], EXPIRY_S)[0]


class Share(Lead):
    """One order to share partitions."""

    def __init__(self, worker, group, count, *more, **options):
        self.count = count
        super().__init__(worker, group, *more, **options)

    def order(self, group, **fields):
        return self.worker.order('share', group=group, count=self.count,
                                 **fields)

    def held(self):
        """Returns the terms whose work runs, by partition."""
        taken = self.has('takes')
        ended = {one['term'] for one in self.has('right_ends')}
        return {one['partition']: one for one in taken
                if one['term'] not in ended}

    def stop(self):
        equal('the end of ' + self.name, self.end().ends(), None)
        equal('its work', self.held(), {})


class Hand(Worker):
    def share(self, group, *more, **options):
        return Share(self, group, *more, **options)

    def lead(self, group, *more, **options):
        return Lead(self, group, *more, **options)

    def once(self, job, *more, **options):
        return Once(self, job, *more, **options)

    def elect(self, group, *more, **options):
        return Elector(self, group, *more, **options)

    def result(self, n):
        return until('%s answers order %d' % (self.name, n),
                     lambda: self.records('result', n), 30)[0]

    def value(self, do, **fields):
        result = self.result(self.order(do, **fields))
        assert 'error' not in result, (self.name, fields, result['error'])
        return result.get('value')

    def call(self, name, *args, **options):
        return self.value('call', name=name, args=args, options=options)

    def refusal(self, name, *args, **options):
        return self.result(self.order(
            'call', name=name, args=args, options=options)).get('error', {})

    def events(self, n, kind):
        return [one['event'] for one in self.records('event', n)
                if one['event']['type'] == kind]

    def watch(self, **options):
        n = self.order('watch', options=options)
        until(self.name + ' watches', lambda: self.events(n, 'synced'))
        return n


class Crew:
    def __init__(self, lab, with_regulars=True):
        self.lab = lab
        self.cluster = lab.cluster(size=1)
        lab.baton(self.cluster, 'policy', 'set', 'acme', '-',
                  stdin='{"holder_grace_ms": 1000, "state_bytes_max": 1000, '
                        '"offer_ms": 30000, "yield_ms": 30000}')
        lab.baton(self.cluster, 'policy', 'set', 'patient', '-',
                  stdin='{"holder_grace_ms": 120000, "yield_ms": 30000, '
                        '"session_grace_ms": 120000}')
        lab.baton(self.cluster, 'policy', 'set', 'hasty', '-',
                  stdin='{"offer_ms": 30000, "yield_ms": 1000}')
        self.numbers = itertools.count()
        self.workers, self.kills = [], []
        self.relay = self.new_relay()
        self.proxy = Proxy(self.relay)
        self.authority = Authority(lab.folder, 'authority')
        own = self.authority.issue('relay')
        self.secure = self.new_relay(tls_cert=own, tls_key=own)
        self.secure.url = 'https://' + self.secure.address
        self.hiring = threading.Semaphore(2)
        if with_regulars:
            self.replace_workers()

    def replace_workers(self):
        """Scenarios leave their work running. Over a whole test, that would
        take the processor from the later ones."""
        for worker in self.workers:
            if worker.process.running():
                self.kill(worker)
        # For scenarios that neither harm a worker nor need special settings.
        self.regulars = {name: self.hire(name) for name in LANGUAGES}
        # These have little time to yield, and are nine hours ahead of UTC.
        self.hasty = {name: self.hire(name, bearer=token(ns='hasty'),
                                      TZ='Asia/Tokyo')
                      for name in LANGUAGES}

    def new_relay(self, cluster=None, **settings):
        relay = Gateway(self.lab, cluster or self.cluster,
                        'r%d' % next(self.numbers),
                        backend_requests_per_second=0, **settings)
        relay.url = 'http://' + relay.address
        return relay.start()

    def hire(self, language, *urls, bearer=None, tree=ROOT, **env):
        name = '%s-%d' % (language, next(self.numbers))
        worker = Hand(self.lab, language, os.path.join(self.lab.folder, name),
                      urls or [self.relay.url], bearer or token(), env,
                      tree=tree)
        # Many starts at once would delay the renewals of the others.
        with self.hiring:
            worker.start().value('hook', secret='', header='', body='')
        self.workers.append(worker)
        return worker

    def pair(self, language):
        """Returns regular workers of this language and of another one."""
        return (self.regulars[language],
                self.regulars[LANGUAGES[LANGUAGES.index(language) - 1]])

    def kill(self, worker):
        worker.process.kill()
        self.kills.append({'what': 'killing', 'name': worker.name,
                           'pid': worker.process.pid, 'at_us': now_us()})

    def sessions(self, group):
        return sum(device['tabs'] for device in self.relay.ok(
            '/v1/presence', user=group)['devices'])

    def contenders(self, group, slot):
        digest = hashlib.sha256(b'%s/slots/%d' % (group.encode(), slot))
        return len(self.lab.sessions(
            self.cluster, 'acme/#slot-' + digest.hexdigest()[:32]))

    def end_reasons(self, group, n):
        """Waits until `baton why` tells the ends of the first n terms."""
        def reasons():
            told = subprocess.run(
                self.lab.command(self.cluster, ['why', 'acme/' + group]),
                capture_output=True, env=clean_environment(), timeout=EXPIRY_S,
                check=False).stdout
            found = [term.get('end_reason')
                     for term in json.loads(told or '{}').get('terms', [])
                     if term['level'] == 'group'][:n]
            return len(found) == n and None not in found and found
        return until('%d terms of %s end' % (n, group), reasons, EXPIRY_S)

    def joined(self, group, n):
        until('%s has %d sessions' % (group, n),
              lambda: self.sessions(group) == n)

    def judge(self):
        history = History(sorted(
            sum((one.records() for one in self.workers), self.kills),
            key=lambda one: one['at_us']))
        assert history['right'], 'no worker has led'
        broken = [str(one) for one in rights.check(history)]
        assert not broken, broken[:3]
