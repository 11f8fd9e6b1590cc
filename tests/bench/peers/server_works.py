"""The works of servers.py. A call of a work is one round, in which the sides
take turns. It returns the figures of each run, with the run's name in front."""
import argparse
import contextlib
import functools
import json
import os
import subprocess
import threading
import time
from typing import Callable, TypeVar

import relay
import stores
from contestants import Entrant, Figures, result_of
from goals import Found
from lab import Lab, clean_environment
from sides import BatonSide, EtcdSide, Plan, ValkeySide, new_lab

LANGUAGES = {'node': 'Node.js', 'asyncio': 'Python with asyncio',
             'threads': 'Python with threads', 'go': 'Go'}
HOLDERS = ('node', 'asyncio', 'go')  # 10,000 threads would measure the kernel
CONTENDERS = 16
LOCKS_A_TURN = 75
HOLD_PATIENCE_S = 60

Side = TypeVar('Side')


def named(run: str, figures: Figures) -> Found:
    in_ms = {key.replace('_us', '_ms'): figures[key] / 1000
             for key in ('p50_us', 'p99_us') if key in figures}
    return {'%s_%s' % (run, key): figure
            for key, figure in (figures | in_ms).items()}


def faster_way(found: Found) -> Found:
    """The goal faces etcd's better way with a call for each holder."""
    return {'etcd_' + key: min(found['resign_' + key], found['close_' + key])
            for key in ('p50_ms', 'p99_ms', 'cpu_us')}


def connections_of(pid: int) -> int:
    """Counts the TCP sockets among a process's descriptors."""
    own = set()
    for entry in os.scandir('/proc/%d/fd' % pid):
        with contextlib.suppress(FileNotFoundError):  # closed meanwhile
            own.add(os.readlink(entry))
    with open('/proc/%d/net/tcp' % pid, encoding='ascii') as file:
        return len(own & {'socket:[%s]' % line.split()[9] for line in file})


def observe_holder(language: str, command: list[str],
                   seconds: float) -> Figures:
    """Measures from outside, so that all languages have one instrument. The
    first third of the time lets the burst of the opens pass. The process is
    killed at the end, and its locks expire."""
    with subprocess.Popen(
            command, env=clean_environment(), text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE) as load:
        assert load.stdin and load.stdout
        patience = threading.Timer(HOLD_PATIENCE_S + seconds, load.kill)
        patience.start()
        try:
            began = time.monotonic()
            assert load.stdout.readline() == 'held\n', \
                '%s failed, or needed over %d s' % (language, HOLD_PATIENCE_S)
            taking_s = time.monotonic() - began
            time.sleep(seconds / 3)
            began, before = time.monotonic(), relay.cpu_seconds([load.pid])
            time.sleep(2 * seconds / 3)
            used = relay.cpu_seconds([load.pid]) - before
            figures = {'percent': 100 * used / (time.monotonic() - began),
                       'connections': connections_of(load.pid),
                       'taking_s': taking_s}
            load.stdin.close()
            said = load.stdout.readline()
            assert said, 'the load did not count its locks'
            return figures | json.loads(said)
        finally:
            patience.cancel()
            load.kill()


class Works:
    """A side starts when a work first needs it, and ends with `labs`."""

    def __init__(self, labs: contextlib.ExitStack,
                 options: argparse.Namespace) -> None:
        self.labs = labs
        self.options = options
        self.versions: Found = {}
        self.baton = BatonSide(labs.enter_context(new_lab()))

    def rival(self, server: type[Entrant],
              side: Callable[[Lab], Side]) -> Side | None:
        if self.options.alone:
            return None
        if missing := server.lacks():
            print('%s is left out: there is no %s' % (server.name, missing))
            return None
        self.versions[server.name.lower()] = server.version()
        return side(self.labs.enter_context(new_lab()))

    @functools.cached_property
    def etcd(self) -> EtcdSide | None:
        return self.rival(stores.Etcd, EtcdSide)

    @functools.cached_property
    def valkey(self) -> ValkeySide | None:
        return self.rival(stores.Valkey, ValkeySide)

    def run(self, name: str, side: BatonSide | EtcdSide | None, share: float,
            *arguments: str) -> Found:
        """Runs a work of servers.go. `share`: of the turns."""
        given = self.options
        return {} if side is None else named(name, side.load([
            '-scopes', str(given.scopes), '-hosts', str(given.hosts),
            '-audience', str(given.watchers),
            '-rounds', str(max(round(given.turns * share), 1)), *arguments]))

    def in_both(self, name: str, share: float, *arguments: str) -> Found:
        return (self.run('baton_' + name, self.baton, share, *arguments)
                | self.run('etcd_' + name, self.etcd, share, *arguments))

    def succession(self) -> Found:
        found = self.run('baton', self.baton, 1, 'succeed')
        for way in ('resign', 'close', 'close-all'):
            found |= self.run(way, self.etcd, 1, '-way', way, 'succeed')
        return found | (faster_way(found) if self.etcd else {})

    def watching(self) -> Found:
        return (self.in_both('steady', 0.125, '-every', '10ms', 'stream')
                | self.in_both('burst', 0.25, 'stream'))

    def locking(self) -> Found:
        return (self.in_both('alone', LOCKS_A_TURN, '-hosts', '1', 'lock')
                | self.in_both('contended', LOCKS_A_TURN, '-hosts',
                               str(CONTENDERS), 'lock'))

    def plan(self, language: str, callers: int) -> Plan:
        """Node.js compiles its hot paths while they run, so it warms up for
        longer."""
        seconds = self.options.seconds
        return {'leaders': self.baton.leaders, 'callers': callers,
                'warm_s': seconds * (1 if language == 'node' else 0.2),
                'seconds': seconds}

    def calls(self, language: str, callers: int, *works: str) -> Found:
        found: Found = {}
        for work in works:
            found |= named('%s_%s' % (language, work), result_of(
                self.baton.command(language, work,
                                   self.plan(language, callers))))
        return found

    def reading(self) -> Found:
        callers = self.options.callers
        found: Found = {}
        for language in LANGUAGES:
            found |= self.calls(language, callers, 'leader', 'verify')
            if self.valkey and language in self.valkey.clients:
                found[language + '_client'] = self.valkey.clients[language]
                found |= named(language + '_get', self.valkey.get(
                    language, self.plan(language, callers)))
        if self.etcd:
            found |= named('etcd_get', self.etcd.get(self.plan('go', callers)))
        return found

    def calling(self) -> Found:
        found: Found = {}
        for language in LANGUAGES:
            found |= self.calls(language, 1, 'leader', 'bare')
        return found

    def holding(self) -> Found:
        plan = {'locks': self.options.locks}
        found: Found = {}
        for language in HOLDERS:
            found |= named(language, observe_holder(
                language, self.baton.command(language, 'hold', plan),
                self.options.hold))
        return found
