"""Gives each worker calls, a watch and a job of its own, and records whether
the nodes say that they are ready. Pages work by themselves."""
import contextlib
import threading
from typing import Any

from lab import until
from stage import Stage, now_us
from users import jobs

EVERY_S = 2.0
USER = 'probe'
# So many dead connections outlast a term, if each retry takes the next one.
BURST = 16


def own_job(worker: jobs.Worker) -> str:
    return 'own-' + worker.name


class Probes(threading.Thread):
    def __init__(self, stage: Stage) -> None:
        super().__init__(daemon=True)
        self.stage = stage
        self.workers = stage.cast.workers
        self.stopping = threading.Event()
        self.quiet_until_us = 0
        for one in self.workers:
            one.order('lead', group=own_job(one), hold_ms=10 ** 9,
                      options={'ttl_ms': one.ttl_ms})
            # A relay feeds the streams of a user and of a namespace apart.
            users = {'users': [USER]} if one.balanced else {}
            one.order('watch', options={'types': ['state'], **users})
        until('each worker watches', lambda: all(
            one.records('event') for one in self.workers), 120)

    def call(self, worker: jobs.Worker) -> int:
        asked_us = now_us()
        n = worker.order('call', name='set_state', args=[USER, worker.name, 1])
        self.stage.write('orders', page=worker.name, n=n, asked_us=asked_us)
        return n

    def fill_pools(self) -> None:
        """Leaves each worker that has a single URL with many idle connections.
        Its calls then pause, because they would use those up before its
        renewals do."""
        calls = [(one, self.call(one)) for one in self.workers if one.balanced
                 for _ in range(BURST)]
        until('the workers\' calls end', lambda: all(
            one.records('result', n) for one, n in calls), 120)
        self.quiet_until_us = now_us() + jobs.DEFAULT_TTL_MS * 1000

    def look_at(self, node: Any) -> None:
        """Reads the index last, so that a delay can't make it look old."""
        asked_us, ready = now_us(), False
        with contextlib.suppress(OSError):
            ready = node.get('/readyz', EVERY_S)[0] == 200
        status = node.ask(EVERY_S) if ready else None
        self.stage.write('readiness', name=node.name, asked_us=asked_us,
                         ready=bool(status),
                         applied=status.self.applied if status else 0)

    def run(self) -> None:
        while not self.stopping.wait(EVERY_S):
            for worker in self.workers:
                if not worker.balanced or now_us() > self.quiet_until_us:
                    self.call(worker)
            for node in self.stage.cluster:
                self.look_at(node)

    def stop(self) -> None:
        self.stopping.set()
        self.join()
