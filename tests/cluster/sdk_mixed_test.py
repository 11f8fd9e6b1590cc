"""Server libraries and relays of different releases work together, even with
many concurrent locks and reads, which today's libraries combine into lists."""
import os
import sys

import release
from lab import Lab, equal, run

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path += [os.path.join(TESTS, name) for name in ('sdk', 'fault')]
import workers  # noqa: E402
from crew import Crew, Hand  # noqa: E402

# The first server libraries came with 0.4.0.
VERSIONS = ('0.4.0', '0.5.0')
LOCKS = 40
TTL_MS = 8000


def ask_together(worker: Hand, name: str, calls: list[list[object]]) -> list:
    orders = [worker.order('call', name=name, args=args, options={})
              for args in calls]
    return [worker.result(n).get('value') for n in orders]


def new_libraries_use_released_relays(lab: Lab) -> None:
    workers.build()
    crew = Crew(lab, with_regulars=False)
    for version in VERSIONS:
        relay = crew.new_relay(
            program=os.path.join(release.programs(version), 'baton-relay'))
        held = {}
        for language in workers.LANGUAGES:
            worker = crew.hire(language, relay.url)
            groups = ['%s-%d' % (worker.name, n) for n in range(LOCKS)]
            locks = [worker.lead(one, TTL_MS, safe=True) for one in groups]
            epochs = [lock.leads()['epoch'] for lock in locks]
            leaders = ask_together(worker, 'leader', [[one] for one in groups])
            equal('epochs', [one['epoch'] for one in leaders], epochs)
            claims = [[group, epoch + n % 2] for n, (group, epoch)
                      in enumerate(zip(groups, epochs))]
            equal('claims', ask_together(worker, 'verify', claims),
                  [True, False] * (LOCKS // 2))
            held[worker] = locks
        # Each release ends one session of a list, and no other.
        for locks in held.values():
            equal('ends', {lock.end().ends() for lock in locks[::2]}, {None})
        released_us = workers.now_us()
        for worker, locks in held.items():
            for lock in locks[1::2]:
                lock.lasts('from_us', released_us + TTL_MS * 1000, 60)
            crew.kill(worker)
    crew.judge()


if __name__ == '__main__':
    run([new_libraries_use_released_relays])
