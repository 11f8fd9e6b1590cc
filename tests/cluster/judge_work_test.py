"""`./dev faults` judges jobs, locks, slow stops and saved progress. Each rule
must pass a correct history, and find a planted violation."""
import os
import sys
from typing import Any

from lab import Lab, equal, run

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))), 'fault'))

from users.records import History, Record  # noqa: E402
from jobs import rules  # noqa: E402

ONCE, AGAIN = 'each key finishes once', 'a finished key never runs'


def record(at_us: int, what: str, epoch: int = 0, **fields: Any) -> Record:
    """Each epoch has a worker, an order and a term of its own."""
    return dict(what=what, at_us=at_us, page='w%d' % epoch, n=epoch, term=epoch,
                epoch=epoch, **fields)


def event(revision: int, kind: str, session: int, scope: str = 'shop/lock',
          **fields: str) -> Record:
    return dict(revision=str(revision), event=kind, session=str(session),
                scope=scope, device='d%d' % (session % 2), **fields)


def finds(records: list[Record], *promises: str) -> None:
    equal('broken', [one.promise for one in rules.check(History(records))],
          list(promises))


def attempt(epoch: int) -> list[Record]:
    """A killed worker leaves only the first of these records, or two."""
    return [record(epoch, 'begins', epoch, scope='job/nightly/0', key='k'),
            record(epoch, 'right_ends', epoch),
            record(epoch, 'result', epoch, value={'ran': True})]


def listed(*epochs: int) -> list[Record]:
    return [record(9, 'listed', key='k', runs=[['k', 1, 'lost']] + [
        ['k', epoch, 'finished'] for epoch in epochs])]


def takes(at_us: int, epoch: int, state: object = None) -> Record:
    return record(at_us, 'takes', epoch, scope='part/slow/0', partition=0,
                  state=state)


def once(_lab: Lab) -> None:
    finds(attempt(1)[:2] + attempt(2) + listed(2))
    finds(attempt(2)[:2] + listed(2))
    finds(attempt(2) + listed(), ONCE)
    finds(attempt(2)[:1] + listed(2), ONCE)
    finds(attempt(1) + attempt(2) + listed(2), ONCE)
    finds(attempt(2) + attempt(3)[:1] + listed(2), AGAIN)
    finds(attempt(2) + attempt(3) + listed(2, 3), ONCE, AGAIN)


def order(_lab: Lab) -> None:
    def turn_of(session: int, *before: Record) -> list[Record]:
        return [record(9, 'history', events=[
            *(event(n, 'session_opened', n) for n in (1, 2, 3)), *before,
            event(5, 'granted', session), event(5, 'session_closed', 1)])]
    finds(turn_of(2))
    finds(turn_of(3), 'waiters are served in order')
    finds(turn_of(3, event(4, 'session_closed', 2)))
    finds(turn_of(3, event(4, 'session_detached', 2)))


def slow_stops(_lab: Lab) -> None:
    def moved(ended_us: int, cause: str, *before: Record) -> list[Record]:
        return [takes(1, 1), takes(5, 7), record(ended_us, 'right_ends', 1),
                record(9, 'history', events=[*before, event(
                    7, 'partition_granted', 2, 'shop/slow/partition-0',
                    epoch='7', previous_epoch='1', previous_session='1',
                    reason='handoff', cause=cause)])]
    finds(moved(4, 'none'))
    finds(moved(6, 'none'), 'a hand-off waits for the work')
    finds(moved(4, 'lapsed'), 'a hand-off waits for the work')
    finds(moved(6, 'lapsed', event(3, 'session_detached', 1)))


def progress(_lab: Lab) -> None:
    save = record(2, 'saves', 3, value=['w3', 0, 3, 20])
    saved = [save, record(3, 'result', 3)]
    for good in (['w3', 0, 3, 20], ['w3', 0, 3, 21], ['w3', 0, 3]):
        finds(saved + [takes(5, 4, good)])
    for bad in (None, ['w3', 0, 3, 19], ['w2', 0, 2], ['w3', 1, 3, 20]):
        finds(saved + [takes(5, 4, bad)], 'saved progress is kept')
    finds(saved + [takes(5, 2)])
    finds([save, record(3, 'result', 3, error={'status': 'lost'}), takes(5, 4)])


def too_little_is_no_pass(_lab: Lab) -> None:
    equal('without workers', rules.too_little(rules.tally(History([]))), [])
    equal('idle workers', rules.too_little(rules.tally(History([takes(1, 1)]))),
          ['the workers had no ' + what for what in rules.NEEDED])


if __name__ == '__main__':
    run([once, order, slow_stops, progress, too_little_is_no_pass])
