"""Runs the libraries of sdk/ through worker.mjs, worker.py and worker.go.

A worker reads orders from its input, one JSON object a line. Each has a number
`n`, runs beside the others, and ends with the record `result`: its `value` or
its `error`. Bytes are {"hex": TEXT}, a room is {"room": NAME}, and times are
ms.

    do       fields
    lead     group, options. It sets `state` when it begins. With `hold_ms`, it
             leaves after that time, and contends again. If its term ends, the
             work goes on for `stop_ms`. `fails` is as for a once
    once     job, options. Its work is that of a lead whose group is the job,
             but returns for good after `hold_ms` (1 or more), and with `fails`
             throws "the work fails" at its end. `date` (2027-01-31) is the key,
             in the language's type for a day if it has one. The value is
             {ran, status, key}; the status is `finished`, also after its own
             run, `running` or `failed`
    elect    group, options: starts an elector. Each term's work is that of a
             lead. The order ends when `end` has stopped the elector
    share    group, count, options. The work on each partition sets `state`, or
             its worker, partition and epoch. Then it `returns`, `fails`, or
             goes on until `stop_ms` after its term. With `failures`, the work
             on partition 0 throws "the work fails" so many times at first
    end      ends the order `of`, whether that waits or leads; optional: `state`
    term     uses the latest term of the order `of` (a share's: on `partition`),
             also after its end. `name` is `save` or `publish`, with `value`;
             `verify`; `right`; or `set_state`, with `group`, `key` and `value`,
             which the term fences
    leading  the value is whether the elector of the order `of` leads
    observe  group. Records `observed` for each leader, with `epoch` (0 for
             none) and `value` (null or absent for none)
    watch    options
    call     name, args and options of a method, as Python has them. It is
             cancelled after `cancel_ms`, except with threads. `jobs` takes no
             or one name, and gives the list of the HTTP API
    copy     group, key, to: reads a key into the language's ordinary values,
             and writes those to the key `to`
    keys     group: lists its state. The value has only the keys' names
    sign     secret or keys (a file's text), user
    hook     secret, header, body
    rules    only in Go: the value lists the broken rules of go_rules.go

    field     of a lead or a once
    safe      calls `lock`, one time even with `hold_ms`, or the safe form of
              `once`, whose value may have only `ran`
    handle    acquires and releases the lock in two calls
    nested    the work calls `lock` again, and passes its error on
    block_ms  the work blocks its thread that long, and ignores its term
    exits     after that, it exits with this status (not in Go)
    quits     the work returns without an error when its term ends

    option                          of
    wait_ms                         lead, once: limits the wait; 0 tries
    stop_timeout_ms                 lead, once, elect, share
    key, every_ms, attempts, skip   once
    skip_busy, time_zone            once
    backoff_ms                      once: 0 turns the backoff off
    max_run_ms                      once, and a safe lead
    value                           elect: to publish. `leader`: true reads it
    role                            lead, elect, observe, and calls
    retry, repartition              share
    partition, slot, pool           verify, leader, demote, set_state and
                                    delete_state

A lead records `begins`, with the `key` and `attempt` of a once, and a share
`takes`. Both record `right` and `right_ends` for the judge of
tests/fault/users/rights.py. An elector records `lost` from that callback. A
watch records each `event`.

An error's `status` is Baton's, or the reason of a term's end, or `held` if
another has the baton, or `cancelled`, or `other`.

    variable     effect
    IMPATIENT    calls time out after 3 s
    TOKEN_FILE   a function reads each token there, and hangs if it reads `hang`
    REPORTS      records each `report` of the client, with its `message`
    OWN_CLIENT   the app's own agent or HTTP client: `plain`, or Go's `default`
"""
import collections
import fcntl
import functools
import itertools
import json
import os
import pathlib
import re
import subprocess
import sys
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
GO_WORKER = 'build/sdk-test/worker'
# Set WORKER_PYTHON to try another version.
PYTHON = [os.environ.get('WORKER_PYTHON', sys.executable), '-B']


def commands(tree: str) -> dict[str, list[str]]:
    """Returns the workers of a source tree, by language."""
    python = PYTHON + [os.path.join(tree, 'tests/sdk/worker.py')]
    return {'node': ['node', os.path.join(tree, 'tests/sdk/worker.mjs')],
            'python': python + ['threads'],
            'asyncio': python + ['asyncio'],
            'go': [os.path.join(tree, GO_WORKER)]}


COMMANDS = commands(ROOT)
LANGUAGES = tuple(COMMANDS)


def now_us():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000


def build_node():
    """Leaves a current build alone, because another test may be loading it."""
    folder = pathlib.Path(ROOT, 'sdk', 'node')
    with open(folder / 'tsconfig.json', 'rb') as settings:
        fcntl.flock(settings, fcntl.LOCK_EX)
        sources = [settings.name, *folder.glob('src/**/*.ts')]
        built = folder / 'dist/index.js'
        if not built.exists() or os.path.getmtime(built) < max(
                map(os.path.getmtime, sources)):
            subprocess.run(['npm', 'run', '--silent', 'prepare'], check=True,
                           cwd=folder)


def build_go(tree: str) -> None:
    subprocess.run(['go', 'build', '-buildvcs=false', '-o',
                    os.path.join(tree, GO_WORKER)], check=True,
                   cwd=os.path.join(tree, 'tests/sdk'),
                   env=dict(os.environ, GOPROXY='off'))


@functools.cache
def build():
    build_node()
    build_go(ROOT)


def build_released(tree: str) -> None:
    """Builds the workers of an unpacked release with today's compilers."""
    folder = pathlib.Path(tree, 'sdk', 'node')
    (folder / 'node_modules').symlink_to(ROOT + '/sdk/node/node_modules')
    subprocess.run(['npm', 'run', '--silent', 'prepare'], check=True,
                   cwd=folder)
    build_go(tree)


def snake_case(fields):
    return {re.sub('[A-Z]', lambda big: '_' + big[0].lower(), name): value
            for name, value in fields.items()}


class Worker:
    """`base` is the path of its files, without their endings. `host`: its
    network namespace (tests/fault/hosts.py). `tree`: its sources."""

    def __init__(self, lab, language, base, urls, token, env=None, host=None,
                 tree=ROOT):
        self.lab = lab
        self.language = language
        self.name = os.path.basename(base)
        self.base = base
        self.host = host
        self.command = commands(tree)[language]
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
                + self.command, self.base + '.log',
                dict(self.env, SLEPT_US=str(slept_us), **(env or {})),
                stdout=records)
        return self

    def order(self, do, **fields):
        """Returns the order's number."""
        with self.lock:
            n = next(self.numbers)
            line = json.dumps(dict(fields, do=do, n=n)).encode() + b'\n'
            while line:
                line = line[self.orders.write(line):]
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
