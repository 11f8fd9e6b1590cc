"""Named roles at the command line, and in a node's HTTP reads."""
import hashlib
import json

from lab import Lab, Relay, equal, run, until

SYNC = ('acme/alice', '--role', 'sync')


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:32]


def contend(relay: Relay, parent: str, role: str, device: str,
            per_device: bool = False) -> int:
    """Opens a contender for the device's tab `inbox`, as a relay does."""
    slot = '\x01' + digest(f'{device}/{role}/0') if per_device else f'{role}/0'
    names = {'pool': role, 'device': device, 'tab': 'inbox', 'is_role': True,
             'per_device': per_device}
    return relay.open('acme/#slot-%s/slot' % digest(f'{parent}/{slot}'),
                      '#' + digest(device), parent=parent, contender=names).id


def verbs_take_a_role(lab: Lab) -> None:
    cluster = lab.cluster(1)
    relay = Relay(cluster)
    assert 'role sync' in lab.plain(cluster, 'leader', *SYNC, code=2)[1]
    lab.background(cluster, 'elect', *SYNC, '--', 'sleep', 600)
    first, = until('a holder', lambda: lab.sessions(cluster, *SYNC))
    lab.baton(cluster, 'elect', *SYNC, '--wait', 0, '--', 'true', code=75)
    watch = lab.background(cluster, 'watch', *SYNC)
    watch.wait(event='role', session=first['session'])
    epoch = first['device_epoch']
    write = ('state', 'set', *SYNC, '--epoch', epoch, 'key', 1)
    lab.baton(cluster, 'verify', *SYNC, epoch)
    lab.baton(cluster, *write)

    lab.background(cluster, 'elect', *SYNC, '--', 'sleep', 600)
    second, = until('a backup', lambda: lab.sessions(cluster, *SYNC)[:-1])
    lab.baton(cluster, 'handoff', *SYNC, '--to', second['session'])
    watch.wait(event='role_changed', session=second['session'])
    lab.baton(cluster, 'verify', *SYNC, epoch, code=4)
    lab.baton(cluster, *write, code=4)
    until('one contender', lambda: len(lab.sessions(cluster, *SYNC)) == 1)
    contend(relay, 'alice', 'sync', 'phone')
    lab.baton(cluster, 'demote', *SYNC, '--reason', 'slow')
    for verb in (('leader', *SYNC), ('explain', *SYNC), ('sessions', 'acme'),
                 ('events', 'acme/alice', '--from', 1), ('status',)):
        text, _ = lab.plain(cluster, *verb)
        assert 'acme/alice (role sync)' in text and 'inbox' in text, text
        assert '#slot-' not in text, text
    row, = lab.baton(cluster, 'status')['batons']
    equal('the role', (row['role_of'], row['role']), ('acme/alice', 'sync'))
    lab.baton(cluster, 'verify', row['scope'], row['epoch'])

    contend(relay, 'alice', 'sync', 'laptop', per_device=True)
    equal('the holders', [lab.baton(cluster, 'leader', *SYNC, *more)['device']
                          for more in ([], ['laptop'])], ['phone', 'laptop'])
    for wrong in (('demote', *SYNC, 'laptop', '--reason', 'slow'),
                  ('leader', 'acme/alice', '--role', 'user'),
                  ('leader', 'acme/alice', '--role', 'x' * 125),
                  ('state', 'set', *SYNC, 'key', 1),
                  ('elect', *SYNC, '--slots', 2, '--', 'true')):
        assert 'role' in lab.baton(cluster, *wrong, code=1).splitlines()[0]


def a_follower_lists_contenders_in_pages(lab: Lab) -> None:
    cluster = lab.cluster()
    relay = Relay(cluster)
    for role in 'abcde':
        contend(relay, 'alice', role, 'phone')
    contend(relay, 'bob', 'f', 'phone')
    pools, cursor = '', '0'
    for _ in range(3):
        page = json.loads(cluster.followers()[0].get(
            '/v1/sessions/acme/alice?contenders=1&limit=2&cursor=' + cursor)[2])
        pools += ''.join(one['contender']['pool'] for one in page['sessions'])
        cursor = page['next']
    equal('the list', (pools, cursor), ('edcba', '0'))
    equal('without a group', relay.ask(get_sessions={
        'namespace': 'acme', 'contenders': True}).status, 'INVALID')
    equal('without a namespace', relay.ask(get_sessions={
        'group': 'alice', 'contenders': True}).status, 'INVALID')


def a_forgotten_user_leaves_the_roles_of_rooms(lab: Lab) -> None:
    """The user has more contenders than one entry closes."""
    cluster = lab.cluster(1)
    relay = Relay(cluster)
    contend(relay, 'alice', 'diary', 'phone')
    for room in range(70):
        contend(relay, f'baton-room:{room}', 'host', 'alice@0123456789abcdef')
    bob = contend(relay, 'baton-room:0', 'host', 'bob@0123456789abcdef')
    lab.baton(cluster, 'forget', 'acme/alice')
    equal('sessions', len(lab.sessions(cluster, 'acme')), 1)
    host = lab.baton(cluster, 'leader', 'acme', '--room', 0, '--role', 'host')
    equal('the successor', host['session'], str(bob))
    history = json.dumps(lab.baton(cluster, 'events', '--from', 1))
    equal('names in the history', [name for name in ('alice', 'diary', 'bob')
                                   if name in history], ['bob'])


run([verbs_take_a_role, a_follower_lists_contenders_in_pages,
     a_forgotten_user_leaves_the_roles_of_rooms])
