"""The same conversation in both subprotocols: baton.v1 (protobuf) and
baton.v1.json have the same messages."""
import signal

import wire
from backend_calls import App
from gateway import Gateway
from lab import equal, run, until
from relay_link_test import MARKS
from relay_proof_test import bound, offer

TAB = {'tab': 1}
GROUP = dict(TAB, level='LEVEL_GROUP')
# One for both conversations, because a challenge has its hash.
BOUND = bound()


def heard(who, kind, name):
    """Stands for a number that the device `who` has received before."""
    return who, kind, name


# Each step: the sender and its frame, then each recipient with the kind of
# frame and the fields that it must have. None: the sender connects.
CONVERSATION = (
    ('laptop', None, (
        ('laptop', 'welcome', {'version': 1, 'namespace': 'acme',
                               'device': 'laptop', 'relay': 'words'}),
        ('laptop', 'state', {'tab': 1, 'resumed': False}),
        ('laptop', 'grant', {'tab': 1, 'level': 'LEVEL_DEVICE'}),
        ('laptop', 'grant', {'tab': 1, 'level': 'LEVEL_GROUP'}),
        ('laptop', 'ping', {}))),
    ('phone', None, (
        ('phone', 'welcome', {'device': 'phone'}),
        ('phone', 'grant', {'level': 'LEVEL_DEVICE'}))),
    ('laptop', {'open': dict(TAB, tab=2, name='two', secret=b'0123456789abcdef',
                             capabilities=[{'key': 'PRIORITY', 'value': -7}])},
     (('laptop', 'answer', {'status': 'OK'}),)),
    ('laptop', {'open': dict(TAB, tab=3, name='a/b', secret=bytes(16))},
     (('laptop', 'answer', {'status': 'INVALID'}),)),
    ('laptop', {'update': dict(TAB, set_activity=True,
                               activity='tippt "Grüße" \\ \U0001f600')},
     (('laptop', 'answer', {'status': 'OK'}),)),
    ('phone', {'send': dict(TAB, target='TARGET_TAB', device='laptop',
                            name='two', data=bytes(range(256)))},
     (('phone', 'answer', {'status': 'OK'}),
      ('laptop', 'delivery', {'tabs': [2], 'device': 'phone', 'tab': 'one',
                              'data': bytes(range(256))}))),
    ('laptop', {'send': dict(GROUP, target='TARGET_DEVICE', device='phone',
                             data=b'x', epoch=heard('laptop', 'grant',
                                                    'epoch'))},
     (('laptop', 'answer', {'status': 'OK'}),
      ('phone', 'delivery', {'level': 'LEVEL_GROUP'}))),
    ('phone', {'send': dict(GROUP, target='TARGET_ALL', data=b'x',
                            epoch=heard('laptop', 'grant', 'epoch'))},
     (('phone', 'answer', {'status': 'STALE_EPOCH'}),)),
    ('laptop', {'send': dict(TAB, target='TARGET_DEVICE', device='phone',
                             data=b'later', keep=True, kind='chat')},
     (('laptop', 'sent', {}), ('laptop', 'kept', {'current': False}),
      ('phone', 'delivery', {'data': b'later', 'kind': 'chat'}))),
    ('phone', {'send': dict(TAB, target='TARGET_BACKEND', data=b'7',
                            request=1, id=1)},
     (('phone', 'reply', {'http_status': 200, 'data': b'7'}),)),
    ('laptop', {'put': {'key': 'prefs/größe', 'value': b'\x00\xff', 'id': 1}},
     (('laptop', 'written', {}),)),
    ('phone', {'subscribe': {'stream': 0}},
     (('phone', 'shared', {'whole': True}),)),
    ('phone', {'history': {'key': 'prefs/größe'}},
     (('phone', 'versions', {'more': False}),)),
    ('phone', {'claim': dict(TAB, key='mail:1', ttl_ms=60000)},
     (('phone', 'claimed', {'won': True}),)),
    ('laptop', {'claim': dict(TAB, key='mail:1', ttl_ms=60000)},
     (('laptop', 'claimed', {'won': False, 'device': 'phone'}),)),
    ('laptop', {'resign': dict(GROUP, to_device='phone', reason='bedtime',
                               epoch=heard('laptop', 'grant', 'epoch'))},
     (('phone', 'offer', {'level': 'LEVEL_GROUP'}),)),
    ('phone', {'ready': dict(GROUP, accept=True,
                             offer=heard('phone', 'offer', 'offer'))},
     (('laptop', 'revoke', {'level': 'LEVEL_GROUP'}),)),
    ('laptop', {'yielded': dict(GROUP, state=b'\x00\xffdraft',
                                epoch=heard('laptop', 'revoke', 'epoch'))},
     (('phone', 'grant', {'level': 'LEVEL_GROUP', 'state': b'\x00\xffdraft'}),)),
    ('laptop', {'leave': dict(TAB, tab=2, frozen=True)},
     (('laptop', 'answer', {'status': 'OK'}),)),
    ('laptop', {'leave': dict(TAB, tab=2)},
     (('laptop', 'answer', {'status': 'NOT_FOUND'}),)),
)
# Ids must be present in both. Times and counts may differ.
IDS = {name for fields in wire.MESSAGES.values()
       for name, (_, type_name, _) in fields.items()
       if type_name in ('fixed64', 'uint64')}
TIMES = {'seq', 'echoes', 're', 'right_ms', 'next_ms', 'token_ms', 'age_ms',
         'deadline_ms', 'left_ms'}


def shape(value, name=''):
    if isinstance(value, wire.Message):
        return {field: shape(one, field)
                for field, one in value.plain().items()}
    if isinstance(value, list):
        return [shape(one) for one in value]
    if name == 'nonce':
        return len(value)
    if isinstance(value, int) and name in (*TIMES, 'waiting_bytes'):
        return 'a number'
    return value != 0 if isinstance(value, int) and name in IDS else value


class Talk:
    """Two devices of a user that use one subprotocol."""

    def __init__(self, protocol):
        self.protocol = protocol
        self.user = protocol.replace('.', '-')
        self.devices = {}
        self.last = {}
        self.said = []

    def hears(self, who, kind, fields, number=0):
        def test(got):
            if kind == 'answer' or kind == 'claimed':
                return got.re == number
            body = getattr(got, kind)
            return body is not None and fields.items() <= body.plain().items()
        got = self.devices[who].wait('%s receives %s %r' % (who, kind, fields),
                                     test)
        body = got if kind == 'answer' else getattr(got, kind)
        plain = body.plain()
        equal('%s receives %s (%s)' % (who, kind, got.message),
              {name: plain[name] for name in fields}, fields)
        self.last[who, kind] = body
        self.said.append((who, kind, shape(got)))

    def says(self, who, frame):
        (op, fields), = frame.items()
        fields = {name: getattr(self.last[value[:2]], value[2])
                  if isinstance(value, tuple) else value
                  for name, value in fields.items()}
        return self.devices[who].send(want_answer=True, **{op: fields})

    def go_through(self, relay):
        for who, frame, answers in CONVERSATION:
            if frame is None:
                self.devices[who] = relay.device(
                    user=self.user, device=who, protocol=self.protocol,
                    more={'kept': {}})
            elif frame.get('send', {}).get('name') == 'two':
                # Messages follow the view, which isn't ordered with answers.
                sender = self.devices[who]
                sender.knows('the tab', lambda at=sender: at.group.get(
                    'laptop', {}).get('tabs') == 2)
            number = self.says(who, frame) if frame else 0
            for answer in answers:
                self.hears(*answer, number=number)
        phone = self.devices['phone']
        phone.knows('the activity', lambda: phone.group['laptop']['activity'])
        seen = phone.group['laptop']
        equal('activity', seen['activity'], 'tippt "Grüße" \\ \U0001f600')

    def try_options(self, relay):
        """Gets the frames that only some devices get."""
        self.says('laptop', {'room': {'number': 1, 'join': 'board-7'}})
        self.hears('laptop', 'room', {'number': 1, 'closed': 4201})
        self.devices['bound'] = offer(relay, BOUND, protocol=self.protocol)
        self.hears('bound', 'challenge', {})
        self.devices['paced'] = relay.device(
            user=self.user + '-paced', protocol=self.protocol, more=MARKS)
        self.devices['paced'].grant()
        for _ in range(4):
            self.says('paced', {'send': dict(
                TAB, target='TARGET_TAB', name='one', data=bytes(30000))})
        self.hears('paced', 'mark', {})
        for name in ('bound', 'paced'):
            self.devices.pop(name).close()


def same_conversation(lab):
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster, 'words', drain_ms=500,
                    **App(lab).settings).start()
    talks = []
    for protocol in ('baton.v1', 'baton.v1.json'):
        # A device echoes only while it's read, so an idle one loses its tab.
        talk = Talk(protocol)
        talks.append(talk)
        talk.go_through(relay)
        talk.try_options(relay)
    for node in cluster:
        node.kill()
    for talk in talks:
        talk.hears('laptop', 'cluster', {'stale': True})
    for node in cluster:
        node.start()
    for talk in talks:
        talk.hears('laptop', 'cluster', {'stale': False})
    relay.process.signal(signal.SIGTERM)
    for talk in talks:
        talk.hears('laptop', 'go_away', {'window_ms': 500})
        closed = talk.devices['laptop'].socket.until_closed()
        equal('closed', (closed.code, closed.reason),
              (4006, 'this relay stops'))
    protobuf, json = (talk.said for talk in talks)
    for one, other in zip(protobuf, json):
        names = one[2].get('welcome'), other[2].get('welcome')
        for welcome in names if names[0] else ():
            assert welcome.pop('group') in [talk.user for talk in talks]
            welcome.pop('stream')  # 0 while the relay asks for the cluster's id
        equal('as JSON', other, one)
    # The conversation has every kind of frame.
    kinds = {kind for _, kind, _ in protobuf} | {'answer', 'view'}
    equal('kinds', {name for name, field in wire.MESSAGES['RelayFrame'].items()
                    if field[1] in wire.MESSAGES} - kinds, set())
    until('it has ended', lambda: not relay.process.running())


if __name__ == '__main__':
    run([same_conversation])
