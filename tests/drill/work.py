"""The clients that work all through the drill, and the verdict on them."""
import json
import os
import ssl
import sys
import threading
import time

import judge
import wire
from lab import BIN, Relay, equal, path_of, until
from stage import now_us

FAULT = os.path.join(wire.ROOT, 'tests', 'fault')
CONTENDER = os.path.join(
    wire.ROOT, 'build', 'debug' if BIN.endswith('debug/bin') else 'release',
    'tests', 'fault', 'contender')
POLICIES = {
    # A session that was acknowledged must outlast the drill without a lease.
    'kept': {'session_grace_ms': 86400000},
    # The batons move every two seconds, so each step sees new epochs.
    'led': {'holder_grace_ms': 500, 'session_grace_ms': 5000,
            'cooldown_ms': 1000, 'min_tenure_ms': 1000, 'max_tenure_ms': 2000,
            'breaker_moves': 0}}
# The cluster may have no majority for this long.
OUTAGE_S = 300
OPENS_A_SECOND = 50


class SecureRelay(Relay):
    """Reads the certificates and the token for each connection."""

    def __init__(self, site):
        self.site = site
        super().__init__(site.cluster, ttl_ms=600000)

    def stream(self, node):
        if node.id not in self.streams:
            self.streams[node.id] = wire.Stream(node.client, 2.0,
                                                context_of(self.site))
            if self.site.token:
                with open(self.site.token, 'rb') as file:
                    self.streams[node.id].send(
                        authenticate={'token': file.read().strip()})
        return self.streams[node.id]

    def ask(self, patience=None, each=2.0, **request):
        answer = super().ask(OUTAGE_S, each, **request)
        if answer.status == 'NOT_ALLOWED':  # the file may have a newer token
            self.close()
            answer = super().ask(OUTAGE_S, each, **request)
        return answer


def context_of(site):
    context = ssl.create_default_context(cafile=site.ca)
    context.check_hostname = False
    context.verify_flags |= ssl.VERIFY_X509_STRICT  # as in Python 3.13
    context.load_cert_chain(site.certificate)
    return context


class Opener(threading.Thread):
    """Opens sessions, and records those that were acknowledged."""

    def __init__(self, site):
        super().__init__(daemon=True)
        self.site = site
        self.acknowledged = []  # (session, tab)
        self.leases = 1
        self.stopping = threading.Event()
        self.error = None

    def run(self):
        try:
            relay = SecureRelay(self.site)
            tried = 0
            while not self.stopping.wait(1 / OPENS_A_SECOND):
                tried += 1
                relay.sequence += 1
                answer = relay.ask(command={
                    'lease': relay.lease, 'sequence': relay.sequence,
                    'first_outstanding': relay.sequence, 'open_session': {
                        'path': path_of('kept/g/d%d' % (tried // 500)),
                        'tab': 't%d' % tried, 'secret': os.urandom(16)}})
                if answer.status in ('EXPIRED', 'NOT_FOUND'):
                    relay.close()
                    relay = SecureRelay(self.site)
                    self.leases += 1
                    continue
                equal('opening a session', answer.status, 'OK')
                self.acknowledged.append((str(answer.reply.id), 't%d' % tried))
        except Exception as error:  # Work reports it
            self.error = error


class Work:
    """An opener, and programs with libbaton that compete for batons and write
    to a register that checks epochs."""

    def __init__(self, site, space):
        self.site = site
        self.lab = lab = site.lab
        for name, policy in POLICIES.items():
            lab.baton(site.cluster, 'policy', 'set', name, '-',
                      stdin=json.dumps(policy))
        register = os.path.join(lab.folder, 'register')
        self.files = [register + '.jsonl']
        lab.spawn('register', [sys.executable, FAULT + '/register.py', register,
                               self.files[0]], register + '.log')
        until('the register', lambda: os.path.exists(self.files[0]))
        self.contenders = []
        for number in range(3):
            base = os.path.join(lab.folder, 'c%d' % number)
            self.files.append(base + '.jsonl')
            self.contenders.append(lab.spawn(
                'contender %d' % number, space.host().prefix + [
                    CONTENDER, '--endpoints', site.cluster.endpoints(),
                    '--path', 'led/g/d%d' % (number % 2), '--number',
                    str(number), '--register', register, '--out',
                    self.files[-1], '--ttl-ms', '5000', '--tls-ca', site.ca,
                    '--tls-cert-key', site.certificate],
                base + '.log', {'BATON_TOKEN_FILE': site.token}))
        self.opener = Opener(site)
        self.opener.start()

    def records(self):
        found = []
        for path in filter(os.path.exists, self.files):
            with open(path, encoding='utf-8') as file:
                found += [json.loads(line) for line in file
                          if line.endswith('\n')]
        return sorted(found, key=judge.time_of)

    def goes_on(self):
        """Waits for new sessions, and for a new holder whose write the register
        accepts."""
        count = len(self.opener.acknowledged) + OPENS_A_SECOND
        since = now_us()

        def opened():
            assert self.opener.error is None, self.opener.error
            return len(self.opener.acknowledged) >= count

        def led():
            assert all(one.running() for one in self.contenders)
            with open(self.files[0], encoding='utf-8') as file:
                writes = [json.loads(line) for line in file
                          if line.endswith('\n')]
            return any(one['accepted'] and one['at_us'] > since
                       and one['scope'] == 'led/g' for one in writes)
        until('sessions are opened', opened, 60)
        until('a new holder writes', led, 120)

    def check(self):
        """Checks the promises so far. Returns a line about them."""
        self.goes_on()
        acknowledged = set(self.opener.acknowledged)
        found = {(one['session'], one['tab']) for one
                 in self.lab.sessions(self.site.cluster, 'kept', timeout='15s')}
        equal('acknowledged, and lost', sorted(acknowledged - found), [])
        records = self.records()
        equal('broken promises', [
            *judge.check_epochs(records), *judge.check_register(records),
            *judge.check_overlaps(records, [])], [])
        epochs = {(one['scope'], one['epoch']) for one in records
                  if one['what'] == 'leads'}
        return '%d sessions acknowledged, none lost; %d epochs, none reused' % (
            len(acknowledged), len(epochs))

    def finish(self):
        self.opener.stopping.set()
        self.opener.join(OUTAGE_S)
        assert self.opener.error is None, self.opener.error
