"""Runs the libraries of sdk/ through worker.mjs, worker.py and worker.go.

A worker reads orders from its input, one JSON object a line. Each has a number
`n`, runs beside the others, and ends with the record `result`: its `value` or
its `error`. Bytes are {"hex": TEXT}, a room is {"room": NAME}, and times are
ms.

    do      fields
    lead    group, options. It sets `state` when it begins. With `hold_ms`, it
            leaves after that time, and contends again
    share   group, count, options. The work on each partition sets `state`, or
            its worker, partition and epoch. Then it `returns`, `fails`, or
            goes on until `stop_ms` after its term
    end     ends the order `of`, whether that waits or leads; optional: `state`
    watch   options
    call    name, args and options of a method, as Python has them. It is
            cancelled after `cancel_ms`, except with threads
    sign    secret or keys (a file's text), user
    hook    secret, header, body

A lead records `begins`, and a share `takes`. Both record `right` and
`right_ends` for the judge of tests/fault/users/rights.py. A watch records each
`event`.

    variable     effect
    IMPATIENT    calls time out after 3 s
    TOKEN_FILE   a function reads each token there, and hangs if it reads `hang`
    REPORTS      records each `report` of the client, with its `message`
    OWN_CLIENT   the app's own agent or HTTP client: `plain`, or Go's `default`
"""
import collections
import functools
import itertools
import json
import os
import re
import subprocess
import sys
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
GO_WORKER = os.path.join(ROOT, 'build', 'sdk-test', 'worker')
# Set WORKER_PYTHON to try another version.
PYTHON = [os.environ.get('WORKER_PYTHON', sys.executable), '-B']
COMMANDS = {'node': ['node', os.path.join(HERE, 'worker.mjs')],
            'python': PYTHON + [os.path.join(HERE, 'worker.py'), 'threads'],
            'asyncio': PYTHON + [os.path.join(HERE, 'worker.py'), 'asyncio'],
            'go': [GO_WORKER]}
LANGUAGES = tuple(COMMANDS)


def now_us():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000


@functools.cache
def build():
    subprocess.run(['npm', 'run', '--silent', 'prepare'], check=True,
                   cwd=os.path.join(ROOT, 'sdk', 'node'))
    subprocess.run(['go', 'build', '-buildvcs=false', '-o', GO_WORKER],
                   cwd=HERE, check=True, env=dict(os.environ, GOPROXY='off'))


def snake_case(fields):
    return {re.sub('[A-Z]', lambda big: '_' + big[0].lower(), name): value
            for name, value in fields.items()}


class Worker:
    """`base` is the path of its files, without their endings. `host`: its
    network namespace (tests/fault/hosts.py)."""

    def __init__(self, lab, language, base, urls, token, env=None, host=None):
        self.lab = lab
        self.language = language
        self.name = os.path.basename(base)
        self.base = base
        self.host = host
        self.env = dict(env or {}, BATON_RELAYS=','.join(urls),
                        BATON_BACKEND_TOKEN=token, WORKER=self.name)
        self.process = None
        self.numbers = itertools.count(1)
        self.seen = collections.defaultdict(list)
        self.seen_bytes = 0
        self.lock = threading.Lock()
        os.mkfifo(os.path.join(lab.folder, self.name))
        self.orders = open(os.path.join(lab.folder, self.name), 'r+b', 0)

    def start(self, env=None):
        slept_us = max(0, now_us() - time.monotonic_ns() // 1000)
        with open(self.base + '.jsonl', 'ab') as records:
            self.process = self.lab.spawn(
                self.name, (self.host.prefix if self.host else [])
                + ['sh', '-c', 'exec "$@" <"$0"', self.orders.name]
                + COMMANDS[self.language], self.base + '.log',
                dict(self.env, SLEPT_US=str(slept_us), **(env or {})),
                stdout=records)
        return self

    def order(self, do, **fields):
        """Returns the order's number."""
        with self.lock:
            n = next(self.numbers)
            self.orders.write(
                json.dumps(dict(fields, do=do, n=n)).encode() + b'\n')
        return n

    def records(self, what=None, n=None):
        """Returns all records, those of a kind, or those of one order."""
        with self.lock:
            if os.path.getsize(self.base + '.jsonl') > self.seen_bytes:
                self.read()
            return list(self.seen[what, n])

    def read(self):
        with open(self.base + '.jsonl', 'rb') as file:
            file.seek(self.seen_bytes)
            text = file.read()
        text = text[:text.rfind(b'\n') + 1]
        self.seen_bytes += len(text)
        for line in text.splitlines():
            one = json.loads(line, object_hook=snake_case)
            for key in ((None, None), (one['what'], None),
                        (one['what'], one['n'])):
                self.seen[key].append(one)
