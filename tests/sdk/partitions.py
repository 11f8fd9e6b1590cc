"""Scenarios for partitions; scenarios.py lists them. The work on a partition
leaves its worker's name, the partition and its epoch as the state."""
import signal

from crew import EXPIRY_S, SHORT_MS, token, until
from lab import equal
from workers import LANGUAGES

N = 12


def settle(shares, counts, *patience):
    """Returns the terms of each worker, once they have these numbers."""
    def settled():
        held = [share.held() for share in shares]
        return [len(one) for one in held] == counts and held
    return until('%s: the shares %r' % (shares[0].name, counts), settled,
                 *patience)


def check_moves(before, after, moved):
    """The others have their terms still, and each successor has the state."""
    old, new = ({number: term for one in held for number, term in one.items()}
                for held in (before, after))
    changed = [number for number in old if old[number] != new[number]]
    equal('moves', len(changed), moved)
    for number in changed:
        equal('state', new[number].get('state'), state_of(old[number]))


def state_of(term):
    return [term['page'], term['partition'], term['epoch']]


def shares(crew, language, group):
    """The work is slow to stop, so a yield before its end would overlap."""
    one, two = crew.pair(language)
    first = one.share(group, N, stop_ms=50)
    alone = settle([first], [N])
    second = two.share(group, N, weight=2)
    both = settle([first, second], [4, 8])
    check_moves(alone, both, 8)
    third = one.share(group, N, weight=3)
    three = settle([first, second, third], [2, 4, 6])
    check_moves(both, three, 6)
    equal('another number', one.share(group, N + 1, name='x').ends(),
          'INVALID')
    equal('no number', one.share(group, 0).ends(), 'INVALID')
    equal('no name', one.share(group, N, keep=True).ends(), 'other')
    third.stop()
    again = settle([first, second], [4, 8])
    check_moves(three, again, 6)
    first.stop()
    check_moves(again, settle([second], [N]), 4)


def all_languages(crew):
    """Each joins and leaves. The last one has no successor for its states."""
    everyone, before = [], []
    for language in LANGUAGES:
        everyone.append(crew.regulars[language].share('all', N))
        each = N // len(everyone)
        after = settle(everyone, [each] * len(everyone))
        check_moves(before, after, each if before else 0)
        before = after
    while len(everyone) > 1:
        everyone.pop(0).stop()
        after = settle(everyone, [N // len(everyone)] * len(everyone))
        check_moves(before, after, len(before[0]))
        before = after
    everyone[0].stop()
    crew.joined('all', 0)


def most_partitions(crew, language, group):
    one, two = crew.hire(language), crew.pair(language)[1]
    first = one.share(group, 4096, weight=511)
    alone = settle([first], [4096], EXPIRY_S)
    second = two.share(group, 4096)
    check_moves(alone, settle([first, second], [4088, 8], EXPIRY_S), 8)
    crew.kill(one)


def work_that_ends(crew, language, group):
    """A return lets the partition rest. An error makes the worker leave."""
    one, two = crew.pair(language)
    first = one.share(group, 2, returns=True)
    until('both rest', lambda: len(first.has('right_ends')) == 2)
    second = two.share(group, 2)
    settle([second], [1])
    first.stop()
    (held,) = settle([second], [2])
    equal('states', sorted(term['state'] for term in held.values()),
          sorted(map(state_of, first.has('takes'))))
    failing = one.share(group, 2, fails=True)
    equal('its end', failing.ends(), 'other')
    (term,) = failing.has('takes')
    equal('state', settle([second], [2])[0][term['partition']]['state'],
          state_of(term))


def a_refused_state(crew, language, group):
    one, two = crew.pair(language)
    first = one.share(group, 2, state='x' * 2000)
    settle([first], [2])
    _, held = settle([first, two.share(group, 2)], [1, 1])
    equal('state', [term.get('state') for term in held.values()], [None])


def a_demotion(crew, language, group):
    """The successor begins long before the rights would have run out."""
    one, two = crew.pair(language)
    first = one.share(group, N, stop_ms=50)
    settle([first], [N])
    second = two.share(group, N)
    held, _ = settle([first, second], [6, 6])
    one.call('demote', group, 'slow', device='partition-%d' % min(held))
    settle([first, second], [0, N])


def renewed(shares, before):
    """Waits until all partitions have higher epochs."""
    newest = max(term['epoch'] for one in before for term in one.values())
    until(shares[0].name + ' begins again', lambda: sum(
        term['epoch'] > newest for share in shares
        for term in share.held().values()) == N, EXPIRY_S)


def an_erasure(crew, language, group):
    both = [worker.share(group, N, SHORT_MS, name=worker.name)
            for worker in crew.pair(language)]
    before = settle(both, [6, 6])
    crew.regulars[language].call('forget', group)
    renewed(both, before)
    settle(both, [6, 6])


def epochs_that_return(crew, language, group):
    """No work may run under an epoch whose stop the worker has confirmed. The
    worker opens a new session, which gets all the states."""
    path = '/forgets/' + group
    share = crew.hire(language, crew.proxy.url + path).share(group, N, SHORT_MS)
    before = settle([share], [N])
    crew.proxy.forgets.add(path)
    renewed([share], before)
    check_moves(before, settle([share], [N]), N)


def epochs_that_return_during_work(crew, language, group):
    """The worker sees a yielded epoch again while its other work still runs."""
    path = '/forgets-one/' + group
    share = crew.hire(language, crew.proxy.url + path).share(group, N, SHORT_MS)
    before = settle([share], [N])
    crew.proxy.forgets.add(path)
    renewed([share], before)
    check_moves(before, settle([share], [N]), N)


def epochs_that_return_after_work(crew, language, group):
    path = '/forgets/' + group
    share = crew.hire(language, crew.proxy.url + path).share(
        group, 1, SHORT_MS, returns=True)
    until('the work returns', lambda: share.has('right_ends'))
    crew.proxy.forgets.add(path)
    until('it begins again', lambda: share.has('takes')[1:], EXPIRY_S)
    first, second = share.has('takes')[:2]
    equal('state', second.get('state'), state_of(first))


def epochs_that_return_without_saves(crew, language, group):
    """A refused save must not keep the worker from yielding and going on."""
    path = '/never-saves/' + group
    share = crew.hire(language, crew.proxy.url + path).share(group, N, SHORT_MS)
    before = settle([share], [N])
    crew.proxy.forgets.add(path)
    renewed([share], before)


def lost_workers(crew, language, group):
    """The others take over from a paused worker, and from a killed one."""
    one = crew.hire(language)
    second = crew.pair(language)[1].share(group, N)
    settle([second], [N])
    first = one.share(group, N, SHORT_MS)
    _, kept = settle([first, second], [6, 6])
    one.process.signal(signal.SIGSTOP)
    (held,) = settle([second], [N], EXPIRY_S)
    assert kept.items() <= held.items()
    one.process.signal(signal.SIGCONT)
    settle([second], [6])
    _, kept = settle([first, second], [6, 6])
    crew.kill(one)
    (held,) = settle([second], [N], EXPIRY_S)
    assert kept.items() <= held.items()


def restarts(crew, language, group):
    """Within the grace, a stop, a crash and a long pause move nothing."""
    one, two = (crew.hire(language, bearer=token(ns='patient'))
                for _ in range(2))
    other = two.share(group, N)
    settle([other], [N])
    share = one.share(group, N, name='it', keep=True)
    own, kept = settle([share, other], [6, 6])
    share.stop()
    for worker in (one, two):
        share = worker.share(group, N, SHORT_MS, name='it')
        again, _ = settle([share, other], [6, 6], EXPIRY_S)
        equal('its partitions', sorted(again), sorted(own))
        if worker is one:
            crew.kill(one)
    equal('the others', other.held(), kept)


def a_pause_within_the_grace(crew, language, group):
    """The terms expire, and begin again with their epochs and states."""
    worker = crew.hire(language, bearer=token(ns='patient'))
    share = worker.share(group, N, SHORT_MS)
    (before,) = settle([share], [N])
    worker.process.signal(signal.SIGSTOP)
    until('it is detached', lambda: all(
        row['state'] == 'detached' for row
        in crew.lab.sessions(crew.cluster, 'patient/' + group)), EXPIRY_S)
    worker.process.signal(signal.SIGCONT)
    until('it begins again', lambda: len(share.has('takes')) >= 2 * N)
    (after,) = settle([share], [N])
    for number, term in after.items():
        equal('epoch and state', (term['epoch'], term['state']),
              (before[number]['epoch'], state_of(term)))
