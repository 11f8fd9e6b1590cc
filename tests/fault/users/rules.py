"""Checks what pages and the backend recorded. Like judge.py, the rules share no
code with Baton."""
import collections
import itertools
from typing import Iterator

from judge import Broken
from users import messages, rights, views, writes
from users.records import History, Record

# The statuses that the library's manual tells an app to expect in an outage.
EXPECTED = ('UNKNOWN', 'UNAVAILABLE', 'NO_QUORUM', 'BUSY')
# A page whose user changes may also be refused and closed.
LEAVING = ('NOT_ALLOWED', 'closed')
# Each user needs this much in each minute, or the rules have judged too little.
# A calm machine does about ten times as much.
ENOUGH = {'writes': 20, 'counts': 6, 'activities': 6, 'reads': 5,
          'messages': 40, 'successions': 1.5}


def check_owners(history: History) -> Iterator[Broken]:
    """No page sees the data of another user, or of a room that it isn't in,
    and no group's state has any."""
    sights = history['heard'] + history['activity'] + history['shows'] + [
        dict(one, of=value['user']) for one in history['read']
        for value in one['state'].values() if value['user'] != one['user']]
    words = {'heard': 'a message', 'activity': 'an activity',
             'shows': 'a value', 'read': 'a stored value'}
    told = set()
    for one in sights:
        key = (one['page'], one['what'], one['of'])
        if one['of'] != one['user'] and key not in told:
            told.add(key)
            yield Broken('no data of another user', one['at_us'], '%s: %s got %s '
                         'of %s' % (one['user'], one['page'], words[one['what']],
                                    one['of']))


def is_expected(history: History, error: Record) -> bool:
    if error['status'] == 'LIMIT':
        return any(full['at_us'] < error['at_us']
                   and (not room or error.get('asked_us', 0) < room['at_us'])
                   for full, room in itertools.zip_longest(history['full'],
                                                           history['room']))
    if 'code' in error:
        return error['code'] == 503 or \
            error['code'] == 410 and error['call'].startswith('/v1/sessions')
    return error['status'] in EXPECTED + (LEAVING if error.get('leaving') else ())


def check_errors(history: History) -> Iterator[Broken]:
    for one in history['failed']:
        if not is_expected(history, one):
            yield Broken('no inner error', one['at_us'], '%s: %s failed with %s: '
                         '%s' % (one.get('page', one['device']), one['call'],
                                 one['status'] or 'no status', one['message']))


def check(history: History) -> list[Broken]:
    return [broken for rule in (rights.check, writes.check, messages.check,
                                views.check, check_owners, check_errors)
            for broken in rule(history)]


def tally(history: History) -> dict[str, collections.Counter]:
    """Returns for each user how much the rules had to judge."""
    found = {user: collections.Counter() for one in history['rest']
             for user in [*one['devices'].values(), *one['rooms'].values()]}

    def count(user: str, what: str) -> None:
        found.setdefault(user, collections.Counter())[what] += 1
    words = {'set': 'writes', 'count': 'counts', 'activity': 'activities'}
    for one in history['done']:
        if one['call'] in words and one['device'] != 'backend':
            count(one['user'], words[one['call']])
    for one in history['read']:
        count(one['user'], 'reads')
    for fate in messages.fates(history):
        if fate.what in ('arrived', 'gap'):
            count(fate.call.asks['user'],
                  'messages' if fate.what == 'arrived' else 'in gaps')
    for scope, each in rights.rights(history).items():
        for old, new in itertools.pairwise(each):
            if old.page != new.page and scope.count('/') == 1:
                count(scope, 'successions')
    return found


def too_little(counted: dict[str, collections.Counter],
               minutes: float) -> list[str]:
    """Successions count for all users together, because the faults of a short
    run may spare one."""
    counts = [(user, what, mine[what]) for user, mine in sorted(counted.items())
              for what in ENOUGH if what != 'successions']
    if counted:
        counts.append(('the users', 'successions', sum(
            mine['successions'] for mine in counted.values())))
    return ['%s had %d %s' % (who, n, what) for who, what, n in counts
            if n < max(1, int(ENOUGH[what] * minutes))]
