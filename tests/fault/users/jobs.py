"""Workers with the libraries of sdk/, which take turns at one job and share
partitions. The rules for rights judge their records, too."""
from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING

from lab import until
from lasting.names import BALANCER
from users.records import Record

sys.path.append(os.path.join(os.path.dirname(__file__), '..', '..', 'sdk'))
import workers  # noqa: E402

if TYPE_CHECKING:
    from stage import Stage

# Some faults are longer than the TTL, and most terms meet one.
TTL_MS = 4000
# The libraries' own. It leaves time for a slow name server.
DEFAULT_TTL_MS = 8000
HOLD_MS = 2000
PARTITIONS = 8
SCOPES = ['job/job/0'] + ['part/parts/%d' % at for at in range(PARTITIONS)]
# Longer than a session outlives its worker and its relay.
TURN_S = 120.0


class Worker(workers.Worker):
    """Each begins at another relay. A `balanced` one has a single URL, and
    only the work of lasting/probes.py."""

    def __init__(self, stage: Stage, language: str, token: str,
                 balanced: bool) -> None:
        self.standing: list[tuple[str, dict[str, object]]] = []
        self.balanced = balanced
        self.ttl_ms = DEFAULT_TTL_MS if stage.dns else TTL_MS
        urls = [stage.relays[0].url('http', BALANCER)] if balanced else [
            relay.url('http', stage.dns and relay.host_name)
            for relay in stage.relays]
        first = workers.LANGUAGES.index(language) % len(urls)
        trust = dict.fromkeys(('SSL_CERT_FILE', 'NODE_EXTRA_CA_CERTS'),
                              stage.authority.certificate
                              ) if stage.secure_relays else {}
        super().__init__(stage.lab, language,
                         stage.file(language + '-balanced' * balanced),
                         urls[first:] + urls[:first], token, trust,
                         stage.host())

    def start(self, env: dict[str, str] | None = None) -> None:
        super().start(env)
        for do, fields in self.standing:
            self.order(do, **fields)

    def keep(self, do: str, **fields: object) -> None:
        """Gives an order now, and after each restart."""
        self.standing.append((do, fields))
        self.order(do, **fields)

    def take_turns(self) -> None:
        if not self.balanced:
            self.keep('lead', group='job', hold_ms=HOLD_MS,
                      options={'ttl_ms': self.ttl_ms})
            self.keep('share', group='parts', count=PARTITIONS,
                      options={'ttl_ms': self.ttl_ms, 'name': self.name})

    def held(self, group: str) -> list[Record]:
        """Returns its terms on the group's partitions whose work runs."""
        return [one for one in self.records('takes')
                if self.process and one['pid'] == self.process.pid
                and one['scope'].startswith('part/%s/' % group)
                and all(end['term'] != one['term']
                        for end in self.records('right_ends', one['n']))]

    def led_us(self) -> int:
        """Returns when its last term began, or 0."""
        return max((one['at_us'] for one in self.records('begins')
                    if one['scope'] in SCOPES), default=0)

    def has_partition(self, since_us: int) -> bool:
        return any(one['scope'].startswith('part/parts/')
                   and since_us < one['from_us'] < one['until_us']
                   for one in self.records('right'))


def hire(stage: Stage, token: str,
         languages: tuple[str, ...] = workers.LANGUAGES) -> list[Worker]:
    workers.build()
    return [Worker(stage, language, token, balanced)
            for balanced in ([False, True] if stage.dns else [False])
            for language in languages]


def await_turns(crew: list[Worker], since_us: int) -> None:
    for one in (one for one in crew if not one.balanced):
        until('the worker %s leads again' % one.name,
              lambda: one.led_us() > since_us, TURN_S)
        until('the worker %s has a partition again' % one.name,
              lambda: one.has_partition(since_us), TURN_S)
