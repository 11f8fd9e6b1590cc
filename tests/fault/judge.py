"""Checks the records of a run against the promises in docs/reference/guarantees.md. Shares
no code with Baton.

Records are dicts with `what` and a time in us, all by one clock. `baton-sim
judge` checks the answers of single calls."""
import collections
import itertools

# A leader writes a record every 100 ms. A busy machine may delay it.
LATE_US = 500000


class Broken(collections.namedtuple('Broken', 'promise at_us text')):
    """A broken promise, by its name."""


LOST = ('acknowledged is kept',)
UNFENCED = ('fenced writes', 'epochs rise', 'one holder an epoch',
            'the holder stops first')


class Times:
    """How long a scope may have no leader, in us, by docs/reference/guarantees.md.
    The parameters are the run's settings, in ms."""

    def __init__(self, ttl=2000, election=1000, grace=500, cooldown=1000):
        commit, turn = 100, 50
        # V, with one split vote. After a restart, a node doesn't vote for one
        # election timeout.
        elected = election + 2 * (2 * election + 3 * commit)
        gone = elected + ttl + 64 + grace + cooldown + 3 * (turn + commit)
        self.allowed = {
            # The holder's next heartbeat reaches the cluster, possibly through
            # another node.
            'holder there': 1000 * (elected + ttl // 2),
            # The lease ends, the grace ends, and the next candidate gets the
            # baton. If it has just resigned, its cooldown comes first.
            'holder gone': 1000 * gone,
            # A relay's lease is longer, and it detects a silent page after
            # 1,425 ms.
            'tabs': 1000 * (gone + 1000 + 1425)}


def time_of(one):
    return one.get('at_us', one.get('answered_us', 0))


def by_scope(records, *what):
    found = collections.defaultdict(list)
    for one in records:
        if one['what'] in what:
            found[one['scope']].append(one)
    return found


# --- epochs ------------------------------------------------------------------

def check_epochs(records):
    """Each epoch belongs to one session in all records."""
    holders = {}
    for one in records:
        if one['what'] in ('leads', 'write', 'register') and one['epoch']:
            key = (one['scope'], one['epoch'])
            known = holders.setdefault(key, one)
            if known['session'] != one['session']:
                yield Broken('one holder an epoch', one['at_us'],
                             '%s, epoch %d: sessions %d and %d' % (
                                 key + (known['session'], one['session'])))


def rights(records):
    """Returns {scope: [(from, to, epoch, session, client)]}: when each
    client believed that it may lead."""
    found = collections.defaultdict(dict)
    for one in records:
        if one['what'] == 'leads':
            key = (one['epoch'], one['session'], one['client'])
            until = one['at_us'] + 1000 * one['for_ms']
            begin, _ = found[one['scope']].get(key, (one['at_us'], 0))
            found[one['scope']][key] = (begin, until)
        elif one['what'] == 'lost':
            key = (one['epoch'], one['session'], one['client'])
            if key in found[one['scope']]:
                begin, until = found[one['scope']][key]
                found[one['scope']][key] = (begin, min(until, one['at_us']))
    return {scope: sorted((begin, until) + key for key, (begin, until)
                          in each.items()) for scope, each in found.items()}


def check_overlaps(records, truth):
    """The old holder stops before another client begins, however the baton
    moved. Tabs don't record when they give up a right early, so their
    hand-offs are left to users/rights.py."""
    tabs = {name for one in records for name in one.get('tabs', ())}
    moved = {(one['scope'], int(one['epoch'])): one.get('reason', '')
             for one in truth if one['event'] == 'granted'}
    for scope, each in rights(records).items():
        for old, new in itertools.combinations(each, 2):
            if new[0] >= old[1] or new[2] == old[2]:
                continue
            for_ms = (old[1] - new[0]) / 1000
            reason = moved.get((scope, new[2]))
            if new[2] < old[2]:
                yield Broken('epochs rise', new[0], '%s: epoch %d led for '
                             '%.0f ms beside the older %d' % (
                                 scope, new[2], for_ms, old[2]))
            elif reason in ('first', 'succession') or reason is not None \
                    and old[4] != new[4] and 'c%d' % old[4] not in tabs:
                yield Broken('the holder stops first', new[0], '%s: epoch %d '
                             'led for %.0f ms beside %d (%s)' % (
                                 scope, old[2], for_ms, new[2], reason))


def check_register(records):
    """A resource that checks epochs never accepts an old epoch after a
    newer one."""
    for scope, each in by_scope(records, 'register').items():
        accepted = [one for one in each if one['accepted']]
        for before, after in itertools.pairwise(accepted):
            if after['epoch'] <= before['epoch']:
                yield Broken('fenced writes', after['at_us'], '%s: epoch %d '
                             'wrote after epoch %d' % (
                                 scope, after['epoch'], before['epoch']))


# --- acknowledged calls ------------------------------------------------------

def check_acknowledged(records, truth):
    """Each call that was acknowledged is in the history."""
    happened = {(one['event'], int(one.get('session') or 0)) for one in truth}
    expected = {'open': 'session_opened', 'close': 'session_closed'}
    for one in records:
        if one['what'] == 'call' and one['answer'] == 'done' \
                and one['call'] in expected \
                and (expected[one['call']], one['session']) not in happened:
            yield Broken('acknowledged is kept', one['answered_us'],
                         'client %d got OK for %s of session %d, but no node '
                         'has that' % (
                             one['client'], one['call'], one['session']))


def check_nodes(histories):
    """All nodes report the same history from the first revision that all of
    them keep. `histories`: {name: events}"""
    since = max(int(events[0]['revision']) for events in histories.values())
    told = {name: [one for one in events if int(one['revision']) >= since]
            for name, events in histories.items()}
    first, *others = sorted(told)
    for name in others:
        if told[name] != told[first]:
            yield Broken('the same on every node', 0, '%s and %s report '
                         'different histories' % (first, name))


# --- watches -----------------------------------------------------------------

def key_of(one):
    """The same key for an event from a watch and from the history."""
    return (int(one['revision']), (one.get('kind') or one['event']).lower(),
            int(one.get('session') or 0), int(one.get('epoch') or 0))


def check_watch(client, records, truth):
    """After the initial state, a watch reports each event of the history
    once, in order."""
    at, told = None, []
    for one in records:
        if one['what'] == 'synced':
            at, told = one['revision'], []
        elif one['what'] in ('reset', 'watch_failed'):
            yield Broken('no gap in watches', one['at_us'], 'the watch of '
                         'client %s restarted, though the events that it '
                         'needed were kept' % client)
            return
        elif one['what'] == 'seen':
            told.append((key_of(one), one['at_us']))
    if at is None:
        return
    told = [one for one in told if one[0][0] <= truth[-1][0]]
    last = told[-1][0][0] if told else at
    expected = [key for key in truth if at < key[0] <= last]
    for wanted, (found, at_us) in zip(expected, told):
        if wanted != found:
            yield Broken('no gap in watches', at_us, 'client %s got '
                         '%r instead of %r' % (client, found, wanted))
            return
    if len(told) != len(expected):
        yield Broken('no gap in watches', told[-1][1], 'client %s got '
                     '%d events of %d' % (client, len(told), len(expected)))


def check_watches(records, truth):
    keys = [key_of(one) for one in truth]
    mine = collections.defaultdict(list)
    for one in records:
        if one['what'] == 'started':
            yield from check_watch(one['client'], mine.pop(one['client'], []),
                                   keys)
        elif one['what'] in ('seen', 'synced', 'reset', 'watch_failed'):
            mine[one['client']].append(one)
    for client, each in mine.items():
        yield from check_watch(client, each, keys)


# --- time without a leader ---------------------------------------------------

def joined(state, some):
    """Returns {name: set of names}: the working processes that reach each
    other in both directions."""
    silent = {tuple(pair) for pair in state['silent']}
    works = [name for name in some if name not in state['away']]
    return {a: {b for b in works if (a, b) not in silent
                and (b, a) not in silent} for a in works}


def served(state, scope):
    """Returns the clients of a scope that could be served: they reach a
    node that reaches a majority of the voters, directly or through one
    other node. Tabs go through a relay. For `calls`, a client must reach
    every possible Raft leader, because only the Raft leader answers calls."""
    voters, tabs = state['voters'], set(state.get('tabs', ()))
    relays = state.get('relays', [])
    near = joined(state, voters + list(state['clients']) + relays)
    could_lead = [node for node in voters if len(
        near.get(node, set()) & set(voters)) * 2 > len(voters)]
    if not could_lead:
        return set()
    if scope == 'calls':
        return set.intersection(*(near[node] for node in could_lead)) \
            & set(state['clients']) - tabs
    heard = set().union(*(near[other] for node in could_lead
                          for other in near[node] & set(voters)))
    through = set().union(*(near[relay] for relay in heard & set(relays)))
    return {name for name, path in state['clients'].items()
            if name in (through if name in tabs else heard)
            and (path + '/').startswith(scope + '/')}


def gaps(each, until_us):
    """Yields (from, to, last client) for each pause between two records
    that is longer than LATE_US."""
    last = dict(each[0], at_us=until_us)
    for before, after in itertools.pairwise(sorted(
            each + [last], key=time_of)):
        if time_of(after) - time_of(before) > LATE_US:
            yield time_of(before), time_of(after), 'c%d' % before['client']


class Stretch(collections.namedtuple(
        'Stretch', 'scope since to state kind')):
    """A time without a leader although the scope could have had one, under
    one state of the faults. For scope `calls`: without an answer. `kind`
    selects the limit in Times."""

    @property
    def us(self):
        return self.to - self.since

    def allowed(self, times):
        return times.allowed[self.kind]


def needs_majority(one):
    return one['what'] == 'call' and one['answer'] in ('done', 'nobody') \
        and one['call'] not in ('leader_stale', 'granted')


def stretches(records):
    states = [one for one in records if 'voters' in one]
    words = by_scope(records, 'leads')
    words['calls'] = [one for one in records if needs_majority(one)]
    for scope, each in words.items():
        if not each:
            continue
        for begin, until, holder in gaps(each, states[-1]['at_us']):
            for now, following in itertools.pairwise(states):
                since = max(begin, now['at_us'])
                to = min(until, following['at_us'])
                able = served(now, scope)
                if since < to and able:
                    yield Stretch(
                        scope, since, to, now,
                        'tabs' if able & set(now.get('tabs', ())) else
                        'holder there' if scope == 'calls' or holder in able
                        else 'holder gone')


def kept_waiting(records, stretch, allowed):
    """Returns how long the machine stalled while a leader was due."""
    return sum(one['for_us'] for one in records if one['what'] == 'late'
               and stretch.since <= one['at_us'] <= stretch.since + allowed)


TIMELY = ('a leader again in time', 'an answer again in time', 'the run ends',
          'pages converge', 'a term survives')
# Longer than any allowed time without a leader.
NEAR_US = 15000000


def held_up(records, election_us=1000000):
    """Returns the moments when the machine stalled a process for longer
    than an election timeout."""
    return [one['at_us'] for one in records
            if one['what'] == 'late' and one['for_us'] > election_us]


def undecided(broken, held):
    """A missed deadline near such a moment proves nothing about Baton."""
    return broken.promise in TIMELY and any(
        abs(at - broken.at_us) < NEAR_US for at in held)


def check_leaderless(records, times):
    late = [one for one in records if one['what'] == 'late']
    for one in stretches(records):
        allowed = one.allowed(times)
        allowed += kept_waiting(late, one, allowed)
        if one.us > allowed:
            yield Broken('an answer again in time' if one.scope == 'calls'
                         else 'a leader again in time', one.since,
                         '%s: nothing for %.1f s after "%s"; the limit is '
                         '%.1f s' % (one.scope, one.us / 1e6,
                                      one.state['label'], allowed / 1e6))


def told_by_fault(records, broken):
    """Returns a summary of each fault, up to the next one: the longest
    times without a leader and without an answer in ms, lost acknowledged
    calls, and broken fencing. `undecided`: the machine stalled, so the
    times prove nothing."""
    faults, current, held = [], {}, set(held_up(records))
    for one in records:
        if one.get('phase') == 'begins':
            faults.append({'kind': one['kind'], 'leaderless_ms': 0,
                           'answerless_ms': 0, 'lost': 0, 'unfenced': 0,
                           'undecided': False})
        if faults and time_of(one) in held:
            faults[-1]['undecided'] = True
        if 'voters' in one:
            current[one['at_us']] = faults[-1] if faults else {}
    for one in stretches(records):
        fault = current[one.state['at_us']]
        name = 'answerless_ms' if one.scope == 'calls' else 'leaderless_ms'
        fault[name] = max(fault.get(name, 0), one.us // 1000)
    for one in broken:
        fault = current[max((at for at in current if at <= one.at_us),
                            default=min(current))]
        name = 'lost' if one.promise in LOST else 'unfenced'
        if one.promise in LOST + UNFENCED:
            fault[name] = fault.get(name, 0) + 1
    return faults


def check(records, histories, times=None):
    """Returns all broken promises, by time. `histories`: {node: output of
    `baton events --json`}, or empty."""
    records = sorted(records, key=time_of)
    found = [check_epochs(records), check_register(records),
             check_leaderless(records, times or Times())]
    if histories:
        truth = max(histories.values(), key=len)
        found += [check_overlaps(records, truth), check_nodes(histories),
                  check_acknowledged(records, truth),
                  check_watches(records, truth)]
    return sorted(itertools.chain(*found), key=lambda one: one.at_us)
