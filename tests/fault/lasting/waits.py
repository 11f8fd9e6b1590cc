"""The rules for progress: no wait outlasts its limit while the faults stay as
they are. Besides the records of users/records.py and of the workers, they read:

    phase       no fault began or ended from `since_us` to `until_us`. It lists
                the `pages`, and whether each is `served` by a working relay;
                the `workers`; the `connected` nodes; the `scopes`, each with
                its holder's TTL and grace; and those whose term must be `kept`
    orders      a worker's call number `n` begins; its `result` has a revision
    readiness   a node's answer to /readyz, and the index that it has applied

A wait that began before a phase counts from the phase's beginning."""
import bisect
import itertools
import math
from typing import Iterable, Iterator, NamedTuple

from judge import Broken, time_of
from users import rights
from users.records import History, Record, grouped
from users.rules import EXPECTED

# docs/reference/guarantees.md
LIMIT_US = 30000000
CALM = 'no fault'
# Each rule, and its column in the summary.
RULES = {'calls end': 'call', 'calls succeed': 'success',
         'state advances': 'state', 'messages advance': 'message',
         'watches advance': 'watch', 'roles get a holder': 'role',
         'partitions get a holder': 'part.', 'a stuck page is told': 'told',
         'readiness is true': 'ready'}

Kinds = dict[str, list[Record]]
# The rule, the one that waits, from when, and until when (or infinite).
Span = tuple[str, str, float, float]


class Wait(NamedTuple):
    rule: str
    who: str
    since: float
    us: float
    limit_us: int
    is_open: bool  # at the phase's end

    @property
    def is_late(self) -> bool:
        return self.us > self.limit_us

    def __str__(self) -> str:
        return '%s %s %.1f s (%s; the limit is %.1f s)' % (
            self.who, 'still waits after' if self.is_open else 'waited',
            self.us / 1e6, self.rule, self.limit_us / 1e6)


class Progress:
    """When a rising number, such as a revision, reached each value."""

    def __init__(self, records: Iterable[Record], field: str) -> None:
        self.records = list(records)
        self.highest = list(itertools.accumulate(
            (one[field] for one in self.records), max))

    def reached(self, value: float) -> float:
        at = bisect.bisect_left(self.highest, value)
        return self.records[at]['at_us'] if at < len(self.records) else math.inf


def calls(who: str, asks: list[Record], done: list[Record],
          failed: list[Record]) -> Iterator[Span]:
    """A call may fail, but then a later one must succeed in time."""
    ends = {one.get('n'): one['at_us'] for one in done + failed}
    successes = Progress(done, 'n')
    for one in asks:
        since = one.get('asked_us', one['at_us'])
        yield 'calls end', who, since, ends.get(one['n'], math.inf)
        # A page sets its priority only once in a round.
        if one.get('call') != 'priority':
            yield 'calls succeed', who, since, successes.reached(one['n'])


def page_calls(phase: Record, kinds: Kinds) -> Iterator[Span]:
    """An update() may lose against faster devices any number of times, so each
    of its attempts is a wait of its own."""
    served = {one['page'] for one in phase['pages'] if one['served']}
    asks, attempts, done, failed = (
        grouped((one for one in kinds[what] if one.get('page') in served),
                'page', 'call')
        for what in ('asks', 'attempts', 'done', 'failed'))
    for key in sorted({*asks, *attempts}):
        who = '%s, %s,' % key
        each = grouped(asks[key] + attempts[key], 'n').values()
        for call in each:
            for before, after in itertools.pairwise(call):
                yield 'calls end', who, before['at_us'], after['at_us']
        yield from calls(who, [call[-1] for call in each], done[key],
                         failed[key])


def told_at(statuses: list[Record], since: float) -> float:
    """Returns the first time from `since` on at which a page's status showed
    an outage."""
    at = max(0, bisect.bisect(statuses, since, key=time_of) - 1)
    return next((max(since, one['at_us']) for one in statuses[at:]
                 if one['state'] != 'online' or one['stale']), math.inf)


def page_news(phase: Record, kinds: Kinds) -> Iterator[Span]:
    """Each acknowledged write and message reaches the other pages, or a later
    one of its writer does."""
    to_all = {(one['page'], one['n']) for one in kinds['asks']
              if one.get('to') == ''}
    statuses = grouped(kinds['status'], 'page')
    for rule, call, what in (('state advances', 'set', 'sees'),
                             ('messages advance', 'send', 'heard')):
        got = grouped(kinds[what], 'page', 'writer')
        made = grouped((
            one for one in kinds['done'] if one['call'] == call
            and (call == 'set' or (one['page'], one['n']) in to_all)), 'page')
        for page, writer in itertools.product(phase['pages'], made):
            name = page['page']
            if name == writer or page['user'] != made[writer][0]['user']:
                continue
            progress = Progress(got[name, writer], 'n')
            for one in made[writer]:
                since = max(one['at_us'], phase['since_us'])
                until = progress.reached(one['n'])
                if page['served']:
                    yield rule, name, since, until
                else:
                    yield 'a stuck page is told', name, since, min(
                        until, told_at(statuses[name], since))


def workers(phase: Record, kinds: Kinds) -> Iterator[Span]:
    written = [one for one in kinds['result'] if one.get('value')]
    asks, done, ends, events = (grouped(each, 'page') for each in (
        kinds['orders'], written, kinds['result'], kinds['event']))
    for name in phase['workers']:
        yield from calls(name, asks[name], done[name], ends[name])
        progress = Progress((
            dict(one, revision=one['event'].get('revision', 0))
            for one in events[name]), 'revision')
        for one in written:
            yield 'watches advance', name, one['at_us'], \
                progress.reached(one['value'])


def holders(phase: Record, kinds: Kinds) -> Iterator[Span]:
    led = rights.rights(History(kinds['right'] + kinds['right_ends']))
    for scope in phase['scopes']:
        rule = '%s get a holder' % (
            'partitions' if scope.startswith('part/') else 'roles')
        vacant = phase['since_us']
        for right in led.get(scope, []):
            yield rule, scope, vacant, right.since
            vacant = max(vacant, right.until)
        yield rule, scope, vacant, math.inf


def readiness(phase: Record, kinds: Kinds) -> Iterator[Span]:
    """A node that says ready has what the others applied some time ago. The
    working nodes that reach the Raft leader do say ready."""
    rule = 'readiness is true'
    cluster = Progress(kinds['readiness'], 'applied')
    for name, each in grouped(kinds['readiness'], 'name').items():
        ready = Progress((one for one in each if one['ready']), 'at_us')
        for one in each:
            if one['ready']:
                yield (rule, name + ', ready but behind,',
                       cluster.reached(one['applied'] + 1),
                       math.inf if one is each[-1] else one['asked_us'])
            elif name in phase['connected']:
                yield (rule, name + ', working but not ready,', one['at_us'],
                       ready.reached(one['at_us']))


def of_phase(phase: Record, records: list[Record]) -> list[Wait]:
    """Returns the phase's waits. `records` are sorted by time. The machine's
    stalls during a wait add to its limit."""
    end = phase['until_us']
    kinds = grouped(records[:bisect.bisect(records, end, key=time_of)], 'what')
    stalls = [one['at_us'] for one in kinds['late']]
    stalled = [0, *itertools.accumulate(one['for_us'] for one in kinds['late'])]
    found = []
    for spans in (page_calls, page_news, workers, holders, readiness):
        for rule, who, since, until in spans(phase, kinds):
            since, to = max(since, phase['since_us']), min(until, end)
            limit = LIMIT_US + phase['scopes'].get(who, 0) \
                + stalled[bisect.bisect(stalls, to)] \
                - stalled[bisect.bisect(stalls, since)]
            if since < to:
                found.append(Wait(rule, who, since, to - since, limit,
                                  until > end))
    return found


def recent(records: list[Record], since_us: int) -> list[Record]:
    """Returns the records that matter after the phase which began then. That
    phase has judged all earlier waits."""
    at = bisect.bisect_left(records, since_us, key=time_of)
    return [one for one in records[:at] if one['what'] == 'status'] \
        + records[at:]


def longest(records: list[Record]) -> list[tuple[Record, list[Wait]]]:
    """Returns each phase with the worst wait of each rule and client."""
    found = []
    for phase in [one for one in records if one['what'] == 'phase']:
        worst = {(one.rule, one.who): one for one in sorted(
            of_phase(phase, records), key=lambda one: (one.is_late, one.us))}
        found.append((phase, list(worst.values())))
        records = recent(records, phase['since_us'])
    return found


def check(history: History,
          phases: list[tuple[Record, list[Wait]]]) -> Iterator[Broken]:
    for phase, each in phases:
        for wait in each:
            if wait.is_late:
                yield Broken(wait.rule, wait.since,
                             '%s: %s' % (phase['label'], wait))
        for one in history['right_ends']:
            if one['scope'] in phase['kept'] \
                    and phase['since_us'] < one['at_us'] < phase['until_us']:
                yield Broken('a term survives', one['at_us'], '%s: %s lost its '
                             'term' % (phase['label'], one['page']))
    for one in history['result'] if phases else []:
        if 'error' in one and one['error']['status'] not in EXPECTED:
            yield Broken('no inner error', one['at_us'], '%(page)s: order '
                         '%(n)d failed with %(error)s' % one)


def by_kind(phases: list[tuple[Record, list[Wait]]]) -> dict[str, Record]:
    """Returns for each kind of fault its number of phases, and each rule's
    longest wait in them, in seconds."""
    rows: dict[str, Record] = {}
    for phase, each in phases:
        for kind in phase['label'].split(', '):
            row = rows.setdefault(kind, dict.fromkeys(['phases', *RULES], 0))
            row['phases'] += 1
            for one in each:
                row[one.rule] = max(row[one.rule], one.us / 1e6)
    return rows


def table(rows: dict[str, Record]) -> str:
    return '\n'.join(
        ['longest waits, s  runs'
         + ''.join('%8s' % column for column in RULES.values())]
        + ['%-17s %4d' % (kind, row['phases'])
           + ''.join('%8.1f' % row[rule] for rule in RULES)
           for kind, row in sorted(rows.items())])
