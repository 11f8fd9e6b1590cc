"""Server libraries and relays of different releases work together, even with
many concurrent locks and reads, which today's libraries combine into lists."""
import os
import sys
from concurrent.futures import ThreadPoolExecutor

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


def passes_on(holder: Hand, successor: Hand, crew: Crew, group: str) -> None:
    """The holder renews, and its state reaches the successor."""
    first = holder.lead(group, TTL_MS)
    epoch = first.leads()['epoch']
    second = successor.lead(group, TTL_MS)
    crew.joined(group, 2)
    for worker in (holder, successor):
        equal('the epoch', worker.call('leader', group)['epoch'], epoch)
        equal('claims', ask_together(worker, 'verify', [
            [group, epoch], [group, epoch + 1]]), [True, False])
    first.renews()
    equal('the end', first.end(state=group).ends(), None)
    equal('the state', second.leads()['state'], group)
    equal('the old claim', holder.call('verify', group, epoch), False)


def released_libraries_use_new_relays(lab: Lab) -> None:
    workers.build()
    crew = Crew(lab, with_regulars=False)
    today = crew.hire('go')
    pairs = []
    for version in VERSIONS:
        tree = os.path.join(lab.folder, version)
        os.mkdir(tree)
        release.unpack(release.commit_of(version), tree, 'sdk', 'tests/sdk',
                       'tests/fault', 'web/src')
        workers.build_released(tree)
        for language in workers.LANGUAGES:
            released = crew.hire(language, tree=tree)
            pairs += [(released, today), (today, released)]
    with ThreadPoolExecutor(len(pairs)) as pool:
        for done in [pool.submit(passes_on, *pair, crew, 'group-%d' % n)
                     for n, pair in enumerate(pairs)]:
            done.result()
    crew.judge()


if __name__ == '__main__':
    run([new_libraries_use_released_relays, released_libraries_use_new_relays])
