"""Shared state, kept messages, requests, idle scopes and slots at two relays
of a real cluster."""
import os

from lab import equal, run, until
from shared_data import cursor_of, data_of, join, keep, open_tab, start, works

LARGE = 65536


def has_gap(device):
    return any(got.kept.gap for got in device.heard if got.kept)


def messages_survive_their_relay(lab):
    cluster, (one, two) = start(lab, log_level='debug')
    laptop, phone = join(one, 'laptop'), join(one, 'phone')
    keep(laptop, b'seen')
    phone.wait('the message', lambda got: got.delivery)
    phone.close()
    missed = [b'%d' % n for n in range(11)] + [b'x' * LARGE]
    marks = [os.urandom(16) for _ in missed]
    revisions = [keep(laptop, data, id=n + 1, correlation_id=marks[n])
                 for n, data in enumerate(missed)]
    one.process.kill()

    laptop = join(two, 'laptop', cursor_of(laptop), sessions=laptop.sessions,
                  secret=laptop.secret)
    equal('a repeat', keep(laptop, missed[-1], id=len(missed)), revisions[-1])
    back = join(two, 'phone', cursor_of(phone), sessions=phone.sessions,
                secret=phone.secret)
    keep(laptop, b'live')
    back.knows('the last message', lambda: b'live' in data_of(back))
    equal('in order and once', data_of(back), missed + [b'live'])
    equal('gaps, own messages', (has_gap(back), data_of(laptop)), (False, []))
    for relay, step in ((one, 'sent'), (one, 'kept'), (two, 'recovered')):
        line = 'step=%s correlation=%s' % (step, marks[0].hex())
        until(line, lambda relay=relay, line=line: relay.said(line))

    # The history is short.
    for _ in range(5):
        keep(laptop, b'y' * LARGE)
    late = join(two, 'tablet', cursor_of(phone))
    equal('a gap, then the rest', (has_gap(late), data_of(late)),
          (True, [b'y' * LARGE] * 3))

    beyond = dict(cursor_of(phone), revision=2 ** 60)
    equal('a cursor beyond the log', has_gap(join(two, 'radio', beyond)), True)

    lab.baton(cluster, 'forget', 'acme/alice')
    equal('forgotten', late.socket.until_closed().code, 4205)
    equal('afterwards', data_of(join(two, 'tv', cursor_of(phone))), [])


class Map:
    """A client's copy of the shared state, by the rules of relay.proto."""

    def __init__(self, device, seen=None):
        self.device = device
        self.keys = dict(seen.keys) if seen else {}
        self.stream, self.revision = \
            (seen.stream, seen.revision) if seen else (0, 0)
        equal('subscribed', device.answer(subscribe={
            'stream': self.stream, 'revision': self.revision}).status, 'OK')
        self.last = self.update()

    def update(self):
        """Applies the next update, and returns its keys."""
        parts = []
        while not parts or not parts[-1].revision:
            parts.append(self.device.wait('a part', lambda got: got.shared)
                         .shared)
        if parts[0].whole:
            self.keys = {}
        else:
            equal('since', parts[0].since, self.revision)
        changed = [key for part in parts for key in part.keys]
        self.keys.update({key.key: key for key in changed})
        self.keys = {name: key for name, key in self.keys.items()
                     if not key.deleted and
                     (not parts[-1].prune or key.revision in parts[-1].live)}
        self.stream, self.revision = parts[-1].stream, parts[-1].revision
        return [key.key for key in changed]

    def reaches(self, values):
        while {name: key.value for name, key in self.keys.items()} != values:
            self.update()


def state_is_whole_at_each_relay(lab):
    _, (one, two) = start(lab, queue_kb=16)
    laptop = join(one, 'laptop')
    values = {'big/%d' % n: bytes([n]) * LARGE for n in range(12)}
    for key, value in values.items():
        equal(key, laptop.answer(put={'key': key, 'value': value}).status, 'OK')
    phone = Map(join(one, 'phone'))
    equal('the first update', phone.last, list(values))

    put = {'key': 'theme', 'value': b'dark', 'id': 7, 'conditional': True}
    revision = laptop.answer(put=put).written.revision
    phone.reaches(dict(values, theme=b'dark'))
    equal('the writer', phone.keys['theme'].writer, 'laptop')
    one.process.kill()

    tablet = join(two, 'tablet')
    equal('a repeat', tablet.answer(put=put).written.revision, revision)
    lost = tablet.answer(put=dict(put, id=8))
    equal('a conflict', (lost.status, lost.written.revision),
          ('CONFLICT', revision))
    tablet.answer(put={'key': 'theme', 'value': b'light'})
    tablet.answer(put={'key': 'big/0', 'deleted': True})
    phone = Map(join(two, 'phone', tabs=('two',)), phone)
    equal('only the changes', phone.last, ['theme', 'big/0'])

    del values['big/0']
    tablet.answer(put={'key': 'typing', 'value': b'1', 'ttl_ms': 300})
    phone.update()
    phone.reaches(dict(values, theme=b'light'))
    number = tablet.send(True, history={'key': 'theme'})
    tablet.wait('the end', lambda got: got.re == number
                and not got.versions.more)
    equal('versions', [version.value for got in tablet.heard if got.versions
                       for version in got.versions.versions],
          [b'light', b'dark'])
    full = [tablet.answer(put={'key': 'more/%d' % n, 'value': b'x' * LARGE})
            for n in range(6)][-1]
    assert full.status == 'LIMIT' and 'shared_bytes_max' in full.message, full


def requests_and_presence_cross_relays(lab):
    _, (one, two) = start(lab)
    laptop = join(one, 'laptop')
    laptop.knows('its lead', lambda: laptop.leader and laptop.leader.session)
    phone = join(two, 'phone')
    phone.knows('both', lambda: len(phone.group) == 2 and phone.sessions)
    laptop.knows('both', lambda: len(laptop.group) == 2)
    ask = {'tab': 1, 'target': 'TARGET_LEADER', 'request': 5,
           'data': b'q' * LARGE}
    until('the request leaves', lambda: phone.answer(send=ask).status == 'OK')
    asked = laptop.wait('the request', lambda got: got.delivery).delivery
    laptop.answer(send={
        'tab': 1, 'target': 'TARGET_TAB', 'device': asked.device,
        'name': asked.tab, 'answers': asked.request, 'data': asked.data})
    answer = phone.wait('the answer', lambda got: got.delivery).delivery
    equal('the answer', (answer.answers, answer.data), (5, ask['data']))

    laptop.close()
    until('the relay notices', lambda: one.metric('connections') == 0)
    phone.answer(send=dict(ask, request=6))
    answer = phone.wait('the failure', lambda got: got.delivery).delivery
    equal('not done', (answer.answers, answer.failed),
          (6, 'FAILURE_UNDELIVERED'))
    phone.knows('that the laptop is gone', lambda: 'laptop' not in phone.group)


def each_scope_goes_to_a_tab_with_work(lab):
    _, (one, two) = start(lab)
    laptop = join(one, 'laptop', tabs=())
    open_tab(laptop, 1, 'old', idle_group=True, features=['print'])
    equal('without work', laptop.grant('LEVEL_GROUP').idle, True)
    open_tab(laptop, 2, 'new', idle_device=True)
    first = works(laptop, 2, 'LEVEL_GROUP')

    # The group's holder moves to another relay without its device's leader.
    moved = join(two, 'laptop', tabs=(), secret=laptop.secret)
    open_tab(moved, 2, 'new', idle_device=True, session=laptop.sessions[2])
    equal('the same epoch', works(moved, 2, 'LEVEL_GROUP').epoch, first.epoch)
    moved.knows('the features', lambda: moved.group.get('laptop', {}).get(
        'features') == ['print'])
    equal('a write as the leader', moved.answer(put={
        'tab': 2, 'key': 'k', 'epoch': first.epoch,
        'leader_only': True}).status, 'OK')
    equal('one of another tab', laptop.answer(put={'key': 'k'}).status,
          'NOT_ALLOWED')

    for idle in (True, False):
        moved.send(update={'tab': 2, 'set_idle': True, 'idle_device': True,
                           'idle_group': idle})
    assert works(moved, 2, 'LEVEL_GROUP').epoch > first.epoch


def a_slot_passes_on_with_its_state(lab):
    _, (one, two) = start(lab)
    laptop, phone = join(one, 'laptop'), join(two, 'phone')
    open_tab(laptop, 2, 'one', slot='jobs/1')
    first = works(laptop, 2, 'LEVEL_DEVICE')
    open_tab(phone, 2, 'one', slot='jobs/1')
    phone.wait('its place', lambda got: got.state and got.state.slot)
    laptop.send(leave={'tab': 2, 'state': b'half done'})
    second = works(phone, 2, 'LEVEL_DEVICE')
    equal('the successor', (second.state, second.epoch > first.epoch),
          (b'half done', True))
    phone.knows('both', lambda: len(phone.group) == 2)
    equal('tabs', {name: known['tabs'] for name, known in phone.group.items()},
          {'laptop': 1, 'phone': 1})


def a_refused_device_gets_no_slot(lab):
    cluster, (one, _) = start(lab)
    lab.baton(cluster, 'policy', 'set', 'acme', '-',
              stdin='{"devices_per_group_max": 1}')
    laptop = join(one, 'laptop')
    phone = one.device(device='phone')
    phone.wait('a refusal', lambda got: got.status == 'LIMIT')
    open_tab(phone, 2, 'one', slot='jobs/1')
    phone.answer(claim={'key': 'the relay has read the open', 'ttl_ms': 1})
    open_tab(laptop, 2, 'one', slot='jobs/2')
    works(laptop, 2, 'LEVEL_DEVICE')
    equal('contenders', sum(one['device'] == 'slot'
                            for one in lab.sessions(cluster, 'acme')), 1)


if __name__ == '__main__':
    run([messages_survive_their_relay, state_is_whole_at_each_relay,
         requests_and_presence_cross_relays, each_scope_goes_to_a_tab_with_work,
         a_slot_passes_on_with_its_state, a_refused_device_gets_no_slot])
