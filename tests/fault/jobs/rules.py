"""The rules for jobs, locks, slow stops and saved progress. users/rights.py
finds runs that overlap. Besides the workers' records, these rules read:

    listed    a worker has said that `key` has finished. `runs` has the key,
              epoch and outcome of each run that the cluster listed then
    saves     the order `n` of the worker `page` saves `value`
    history   the cluster's `events` about the lock and the slow partitions

A partition's state is its worker, number and epoch. A saved one also has the
time of its order."""
import collections
import math
from typing import Any, Iterator, NamedTuple

from judge import Broken
from users.records import History, Record, grouped

NAMESPACE = 'shop'
JOB, LOCK, SLOW = 'nightly', 'lock', 'slow'
# Longer than the policy's yield_ms, and far below the libraries' own limit.
STOP_MS = 5000
# A run without one of each is undecided.
NEEDED = ('keys', 'turns after a wait', 'slow hand-offs', 'saves')


def terms(history: History, what: str, group: str) -> list[Record]:
    return [one for one in history[what] if one['scope'].split('/')[1] == group]


def successes(history: History) -> dict[tuple[str, int], Record]:
    return {(one['page'], one['n']): one for one in history['result']
            if not one.get('error')}


def events(history: History, kind: str) -> list[Record]:
    return [dict(event, at_us=one['at_us']) for one in history['history']
            for event in one['events'] if event.get('event') == kind]


def revisions(history: History, kind: str) -> dict[str, int]:
    """Returns the revision of each session's first event of that kind."""
    return {one['session']: int(one['revision'])
            for one in reversed(events(history, kind))}


# --- once ---

def check_once(history: History) -> Iterator[Broken]:
    recorded = collections.defaultdict(set)
    for one in history['listed']:
        for key, epoch, outcome in one['runs']:
            if outcome == 'finished':
                recorded[key].add(epoch)
    runs = grouped(terms(history, 'begins', JOB), 'key')
    results = successes(history)
    ended = {(one['page'], one['term']) for one in history['right_ends']}
    for one in history['listed']:
        key, epochs = one['key'], sorted(recorded[one['key']])
        complete = [run['epoch'] for run in runs[key]
                    if (run['page'], run['term']) in ended]
        claimed = [run['epoch'] for run in runs[key] if results.get(
            (run['page'], run['n']), {}).get('value', {}).get('ran')]
        if len(epochs) != 1 or complete.count(epochs[0]) != 1 \
                or claimed not in ([], epochs):
            yield Broken('each key finishes once', one['at_us'], '%s is '
                         'recorded as finished under the epochs %s; its work '
                         'ended under %s, and calls succeeded under %s' % (
                             key, epochs, complete, claimed))
        for run in runs[key]:
            if epochs and run['epoch'] > epochs[0]:
                yield Broken('a finished key never runs', run['at_us'], '%s ran'
                             ' %s under epoch %d; it had finished under %d' % (
                                 run['page'], key, run['epoch'], epochs[0]))


# --- order ---

def turns(history: History) -> list[Record]:
    return [one for one in events(history, 'granted')
            if one['scope'] == '%s/%s' % (NAMESPACE, LOCK)]


def check_order(history: History) -> Iterator[Broken]:
    """A session's id is the revision of its opening. A session that lost its
    relay can't lead, and may hold up the others of its device."""
    closed = revisions(history, 'session_closed')
    detached = revisions(history, 'session_detached')
    coming = collections.deque(one for one in events(history, 'session_opened')
                               if one['scope'].split('/')[1] == LOCK)
    live: list[Record] = []
    for turn in turns(history):
        revision = int(turn['revision'])
        while coming and int(coming[0]['revision']) <= revision:
            live.append(coming.popleft())
        live = [one for one in live
                if closed.get(one['session'], math.inf) > revision]
        away = {one['device'] for one in live if one['session'] in detached}
        older = [one['session'] for one in live if one['device'] not in away
                 and int(one['session']) < int(turn['session'])]
        if older:
            yield Broken('waiters are served in order', turn['at_us'],
                         'session %s got the lock at revision %d, before %s' % (
                             turn['session'], revision, ', '.join(older)))


# --- slow stops ---

class HandOff(NamedTuple):
    grant: Record
    old: Record
    new: Record


def hand_offs(history: History) -> list[HandOff]:
    """Returns those between two terms whose work began, if the first one's
    session went on renewing."""
    began = {('%s/%s/partition-%d' % (NAMESPACE, SLOW, one['partition']),
              str(one['epoch'])): one for one in terms(history, 'takes', SLOW)}
    detached = revisions(history, 'session_detached')
    found = []
    for grant in events(history, 'partition_granted'):
        old = began.get((grant['scope'], grant['previous_epoch']))
        new = began.get((grant['scope'], grant['epoch']))
        if old and new and grant['reason'] == 'handoff' and detached.get(
                grant['previous_session'], math.inf) > int(grant['revision']):
            found.append(HandOff(grant, old, new))
    return found


def check_stops(history: History) -> Iterator[Broken]:
    ends = {(one['page'], one['term']): one['at_us']
            for one in history['right_ends']}
    for grant, old, new in hand_offs(history):
        if grant['cause'] == 'lapsed' or \
                ends.get((old['page'], old['term']), 0) > new['at_us']:
            yield Broken('a hand-off waits for the work', new['at_us'],
                         '%s went to %s under epoch %d, while %s was stopping'
                         % (new['scope'], new['page'], new['epoch'],
                            old['page']))


# --- saved progress ---

def saved(history: History) -> list[Record]:
    """Returns the acknowledged saves, each with the time of its answer."""
    results = successes(history)
    return [dict(one, at_us=results[one['page'], one['n']]['at_us'])
            for one in history['saves'] if (one['page'], one['n']) in results]


def recency(state: list[Any]) -> tuple[int, float]:
    """A term hands its state over after all of its saves."""
    return state[2], state[3] if len(state) > 3 else math.inf


def check_progress(history: History) -> Iterator[Broken]:
    saves = saved(history)
    for term in terms(history, 'takes', SLOW):
        due = max((one['value'] for one in saves
                   if one['value'][1] == term['partition']
                   and one['value'][2] < term['epoch']
                   and one['at_us'] < term['at_us']), key=recency, default=None)
        state = term.get('state')
        if due and (not state or state[1] != due[1]
                    or recency(state) < recency(due)):
            yield Broken('saved progress is kept', term['at_us'], '%s: %s began'
                         ' from %s under epoch %d, but %s was saved' % (
                             term['scope'], term['page'], state, term['epoch'],
                             due))


def check(history: History) -> list[Broken]:
    return [broken for rule in (check_once, check_order, check_stops,
                                check_progress) for broken in rule(history)]


def tally(history: History) -> dict[str, int]:
    """Returns how much the rules had to judge; nothing without such work."""
    if not terms(history, 'takes', SLOW):
        return {}
    return {
        'keys': len(history['listed']),
        'runs': len(terms(history, 'begins', JOB)),
        'turns after a wait': sum(one['session'] != one['revision']
                                  for one in turns(history)),
        'slow hand-offs': len(hand_offs(history)),
        'saves': len(saved(history)),
        'terms from saved progress': sum(
            len(one.get('state') or ()) > 3
            for one in terms(history, 'takes', SLOW))}


def too_little(counted: dict[str, int]) -> list[str]:
    return ['the workers had no ' + what for what in NEEDED
            if counted.get(what) == 0]
