"""`./dev faults --users` judges what pages and the backend recorded. Each rule
must pass a correct history, also a late one, and find a planted violation."""
import contextlib
import copy
import io
import json
import os
import sys
from typing import Any

from lab import Lab, equal, run

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))), 'fault'))

import verdict
from users import rules
from users.records import History, Record

USER, OTHER, ROOM = 'shop/ann', 'game/ann', 'shop/baton-room:hall'
BACKEND = 'backend.' + USER
DEVICES = {'p0.1': 'p0', 'p0.2': 'p0', 'p1.1': 'p1', BACKEND: 'backend'}
SECONDS = 60


def us(seconds: float) -> int:
    return round(seconds * 1000000)


def record(at: float, page: str, what: str, **fields: Any) -> Record:
    return dict(what=what, at_us=us(at), page=page, device=DEVICES[page],
                user=USER, pid=1, **fields)


def right(page: str, epoch: int, since: float, until: float,
          by: str = 'right()') -> Record:
    return record(since, page, 'right', scope=USER, epoch=epoch, term=epoch,
                  from_us=us(since), until_us=us(until), by=by)


def value(n: int, writer: str = 'p0.1') -> Record:
    return {'user': USER, 'writer': writer, 'n': n}


def state_at(n: int) -> Record:
    return {'p0': value(n), 'count': {'user': USER, 'by': {'p0': n}}}


def second(n: int) -> list[Record]:
    """p0 makes one call of each kind; p1 and the backend see the effects."""
    calls = {'set': {'key': 'p0'}, 'count': {}, 'send': {'to': ''},
             'activity': {}}
    seen = {'of': USER, 'writer': 'p0.1', 'n': n}
    return [record(n, 'p0.1', 'asks', call=call, n=n, **more)
            for call, more in calls.items()] + [
        record(n + 0.1, 'p0.1', 'done', call=call, n=n, by={'p0': n})
        for call in calls] + [
        record(n + 0.2, 'p1.1', 'heard', **seen),
        record(n + 0.2, 'p1.1', 'activity', link=1, **seen),
        record(n + 0.5, BACKEND, 'read', asked_us=us(n + 0.4), state=state_at(n)),
        record(n + 0.6, BACKEND, 'versions', key='p0', writes=[
            ['p0.1', old] for old in range(max(1, n - 9), n + 1)])]


def last_views() -> list[Record]:
    said = {'activity': 'last', 'priority': 0}
    shared = {'user': USER, 'sends': True, 'resting': True,
              'state': state_at(SECONDS)}
    return json.loads(json.dumps([dict(
        shared, page=page, device=DEVICES[page], tab='t', relay='r0', stale=False,
        leads=page == 'p1.1', holder='p1/t', waiting=[], said=said,
        rested=[other for other in DEVICES if other != page],
        devices={name: dict(said, presence='active') for name in ('p0', 'p1')})
        for page in ('p0.1', 'p1.1')]
        + [dict(shared, page=BACKEND, device='backend')]))


def good() -> list[Record]:
    """p0 leads and hands over early; the backend's right runs out; p1 leads."""
    stage = {'silent': [], 'away': {}, 'voters': ['n1'], 'clients': {},
             'relays': ['r0']}
    return [one for n in range(1, SECONDS + 1) for one in second(n)] + [
        dict(stage, what='start', at_us=0, label='start'),
        record(0, 'p0.1', 'page'), record(0, 'p1.1', 'page'),
        record(0, 'p0.1', 'status', state='online', relay='r0', stale=False),
        record(1, 'p1.1', 'shows', of=USER),
        right('p0.1', 5, 1, 13), record(10, 'p0.1', 'right_ends', term=5),
        right(BACKEND, 7, 10.01, 13, 'leads_ms'),
        right('p1.1', 9, 13, 60, 'signal'),
        dict(stage, what='end', at_us=us(61), label='end'),
        {'what': 'rest', 'at_us': us(61), 'devices': {'p0': USER, 'p1': USER},
         'rooms': {}},
        {'what': 'views', 'at_us': us(63), 'views': last_views()}]


def find(records: list[Record], what: str, **fields: Any) -> Record:
    return next(one for one in records if one['what'] == what and all(
        one.get(name) == wanted for name, wanted in fields.items()))


def finds(records: list[Record], *promises: str) -> None:
    """The rules find exactly these promises broken."""
    found = rules.check(History(sorted(records, key=lambda one: one['at_us'])))
    equal(found, {one.promise for one in found}, set(promises))


def good_one_passes(_lab: Lab) -> None:
    finds(good())


def overlaps_are_found(_lab: Lab) -> None:
    for by in ('right()', 'signal', 'leads_ms'):
        records = good()
        find(records, 'right', epoch=7).update(until_us=us(13.001), by=by)
        finds(records, 'one right at a time')
    finds(good() + [right('p0.1', 9, 20, 21)], 'one right at a time')
    finds(good() + [right('p0.1', 8, 60, 61)], 'epochs rise')


def right_lasts_as_promised(_lab: Lab) -> None:
    """A paused page ends its term late, and a killed one never."""
    records = good()
    find(records, 'right_ends')['at_us'] = us(12)
    finds(records, 'one right at a time')
    killing = {'what': 'killing', 'at_us': us(10), 'name': 'p0', 'pid': 2}
    finds(records + [killing], 'one right at a time')
    finds(records + [dict(killing, pid=1)])


def lost_write_is_found(_lab: Lab) -> None:
    records = good()
    read = find(records, 'read', asked_us=us(20.4))
    read['state']['p0'] = value(19)
    finds(records, 'no write is lost')
    del read['state']['p0']
    finds(records, 'no write is lost')
    read['state']['p0'] = value(19)
    read['asked_us'] = us(20.05)
    finds(records)


def former_writer_may_be_late(_lab: Lab) -> None:
    """But only with a write that was still under way."""
    records = good() + [record(0.5, 'p0.2', 'asks', call='set', n=1, key='p0')]
    find(records, 'read', asked_us=us(20.4))['state']['p0'] = value(1, 'p0.2')
    finds(records)
    finds(records + [record(0.6, 'p0.2', 'done', call='set', n=1)],
          'no write is lost')


def undone_write_is_found(_lab: Lab) -> None:
    records = good()
    find(records, 'versions', at_us=us(20.6))['writes'].insert(5, ['p0.1', 1])
    finds(records, 'no write is undone')


def wrong_count_is_found(_lab: Lab) -> None:
    for count in (0, 19, 21):
        records = good()
        read = find(records, 'read', asked_us=us(20.4))
        read['state']['count']['by']['p0'] = count
        finds(records, 'each update counts once')
    records = good()
    find(records, 'done', call='count', n=SECONDS)['by']['p0'] = SECONDS - 1
    find(records, 'read', at_us=us(SECONDS + 0.5))['state']['count']['by'] = {
        'p0': SECONDS - 1}
    finds(records, 'each update counts once')


def unanswered_calls_may_have_counted(_lab: Lab) -> None:
    records = [one for one in good() if one['what'] != 'done' or one['n'] != 20]
    finds(records)
    find(records, 'read', asked_us=us(20.4))['state'] = state_at(19)
    records.remove(find(records, 'heard', n=20))
    finds(records)


def undone_activity_is_found(_lab: Lab) -> None:
    old = record(20.3, 'p1.1', 'activity', of=USER, writer='p0.1', n=3, link=1)
    finds(good() + [old], 'no activity is undone')
    finds(good() + [dict(old, link=2)])


def lost_message_is_found(_lab: Lab) -> None:
    for n in (10, SECONDS):
        records = good()
        records.remove(find(records, 'heard', n=n))
        finds(records, 'no message is lost')
        finds(records + [record(n + 0.9, 'p1.1', 'gap')])
        finds(records + [record(n - 0.1, 'p1.1', 'gap')], 'no message is lost')
        finds(records + [record(n + 0.9, 'p0.1', 'gap')], 'no message is lost')
        find(records, 'asks', call='send', n=n)['to'] = 'p2'
        finds(records)


def late_gap_excuses_nothing(_lab: Lab) -> None:
    records = good()
    records.remove(find(records, 'heard', n=10))
    finds(records + [record(50, 'p1.1', 'gap')], 'no message is lost')


def ended_page_is_owed_no_more(_lab: Lab) -> None:
    heard = [record(n + 0.2, 'p0.2', 'heard', of=USER, writer='p0.1', n=n)
             for n in range(5, 50)]
    finds(good() + heard)
    finds(good() + heard[:3] + heard[4:], 'no message is lost')


def repeated_message_is_found(_lab: Lab) -> None:
    records = good()
    finds(records + [dict(find(records, 'heard', n=10), at_us=us(30))],
          'messages arrive once')


def overtaken_message_is_found(_lab: Lab) -> None:
    records = good()
    find(records, 'heard', n=10)['at_us'] = us(12.3)
    finds(records, 'messages keep their order')


def late_page_breaks_nothing(_lab: Lab) -> None:
    """For 40 s, p1 records nothing, and then all that it has missed."""
    records = good()
    for one in records:
        if one.get('page') == 'p1.1' and us(14) < one['at_us'] < us(54):
            one['at_us'] = us(54) + one['at_us'] // 1000
    finds(records)


def different_views_are_found(_lab: Lab) -> None:
    devices = last_views()[0]['devices']
    changes = [{'state': state_at(3)}, {'state': {}}, {'relay': ''},
               {'stale': True}, {'waiting': ['set']}, {'holder': 'p0/t'},
               {'leads': True}, {'rested': ['p1.1']}, {'resting': False},
               {'user': OTHER}, {'devices': {'p0': devices['p0']}},
               {'devices': dict(devices, p7=devices['p0'])}]
    changes += [{'devices': dict(devices, p1=dict(devices['p1'], **other))}
                for other in ({'activity': 'old'}, {'priority': 100},
                              {'presence': 'frozen'})]
    for change in changes:
        records = good()
        find(records, 'views')['views'][0].update(copy.deepcopy(change))
        finds(records, 'pages converge')
    records = good()
    find(records, 'rest')['rooms'] = {'p0': ROOM}
    finds(records, 'pages converge')


def foreign_data_is_found(_lab: Lab) -> None:
    for what in ('heard', 'activity', 'shows'):
        for group in (OTHER, ROOM):
            finds(good() + [record(9, 'p1.1', what, of=group, writer='x', n=1,
                                   link=1)], 'no data of another user')
    records = good()
    find(records, 'read')['state']['p5'] = dict(value(1, 'x'), user=OTHER)
    finds(records, 'no data of another user')


def inner_error_is_found(_lab: Lab) -> None:
    def failing(**fields: Any) -> list[Record]:
        return good() + [record(9, 'p0.1', 'failed', message='why', **fields)]
    for status in ('NOT_FOUND', 'EXPIRED', ''):
        finds(failing(call='send', status=status, leaving=True), 'no inner error')
    finds(failing(call='status', status='closed'), 'no inner error')
    finds(failing(call='status', status='closed', leaving=True))
    finds(failing(call='count', status='UNKNOWN'))
    finds(failing(call='/v1/state set', status='EXPIRED', code=410),
          'no inner error')
    finds(failing(call='/v1/sessions renew', status='EXPIRED', code=410))
    finds(failing(call='/v1/send', status='NO_QUORUM', code=503))
    limit = failing(call='send', status='LIMIT', asked_us=us(7))
    for room, promises in ((6, ['no inner error']), (8, [])):
        finds(limit + [{'what': 'full', 'at_us': us(5)},
                       {'what': 'room', 'at_us': us(room)}], *promises)


def exit_code(lab: Lab, records: list[Record]) -> int:
    with open(os.path.join(lab.folder, 'all.jsonl'), 'w',
              encoding='utf-8') as file:
        file.writelines(json.dumps(one) + '\n' for one in records)
    with contextlib.redirect_stdout(io.StringIO()):
        return verdict.tell(lab.folder, './dev faults', {}, '')


def too_little_is_no_pass(lab: Lab) -> None:
    equal('good', exit_code(lab, good()), 0)
    for missing in ('done', 'read', 'heard', 'right'):
        equal(missing, exit_code(lab, [
            one for one in good() if one['what'] != missing]), 3)


def stalled_machine_excuses_only_lateness(lab: Lab) -> None:
    stall = [{'what': 'late', 'at_us': us(62), 'for_us': us(5)}]
    equal('good', exit_code(lab, good() + stall), 0)
    equal('overlap', exit_code(
        lab, good() + stall + [right('p0.1', 11, 59, 60)]), 1)
    records = good()
    find(records, 'views')['views'][0]['relay'] = ''
    equal('different', exit_code(lab, records), 1)
    equal('different after a stall', exit_code(lab, records + stall), 3)


if __name__ == '__main__':
    run([good_one_passes, overlaps_are_found, right_lasts_as_promised,
         lost_write_is_found, former_writer_may_be_late, undone_write_is_found,
         wrong_count_is_found, unanswered_calls_may_have_counted,
         undone_activity_is_found, lost_message_is_found,
         late_gap_excuses_nothing, ended_page_is_owed_no_more,
         repeated_message_is_found, overtaken_message_is_found,
         late_page_breaks_nothing, different_views_are_found,
         foreign_data_is_found, inner_error_is_found, too_little_is_no_pass,
         stalled_machine_excuses_only_lateness])
