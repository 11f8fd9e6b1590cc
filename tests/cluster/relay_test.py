"""Tabs, relays and a cluster: elections, a relay's death, and a cluster
that is down."""
import shutil
import signal

from gateway import Gateway
from lab import equal, run, until


def opened(device, tab=1):
    """Waits for the tab's session and returns its TabState."""
    return device.wait('a session', lambda got: got.state is not None
                       and got.state.tab == tab and got.state.session).state


def leader(lab, cluster, scope='acme/alice'):
    return lab.baton(cluster, 'leader', scope)


def hello_to_grant(lab):
    cluster = lab.cluster()
    relay = Gateway(lab, cluster).start()
    device = relay.device()
    welcome = device.wait('welcome', lambda got: got.welcome is not None)
    equal('group', (welcome.welcome.namespace, welcome.welcome.group,
                    welcome.welcome.device), ('acme', 'alice', 'laptop'))
    session = opened(device).session
    grant = device.grant()
    assert grant.epoch > 0 and 0 < grant.right_ms < 60000, grant
    group = device.grant('LEVEL_GROUP')
    said = leader(lab, cluster)
    equal('session', int(said['session']), session)
    equal('epoch', int(said['epoch']), group.epoch)
    equal('metric', relay.metric('sessions'), 1)


def closing_a_tab_passes_it_on(lab):
    cluster = lab.cluster()
    relay = Gateway(lab, cluster).start()
    device = relay.device(tabs=('one', 'two'))
    first = device.grant()
    other = 3 - first.tab
    until('a backup', lambda: leader(
        lab, cluster, 'acme/alice/laptop').get('backup', '0') != '0')
    draft = b'draft' * 13000  # the longest: 65,000 bytes
    device.send(leave={'tab': first.tab, 'state': draft})
    second = device.grant()
    equal('tab', second.tab, other)
    assert second.epoch > first.epoch, (first, second)
    assert second.state == draft, len(second.state)
    # The same tab also gets the group's baton, with the same state.
    group = device.grant('LEVEL_GROUP')
    equal('tab', group.tab, other)
    assert group.state == draft, len(group.state)


def other_device_sees_the_leader(lab):
    cluster = lab.cluster()
    one = Gateway(lab, cluster, 'one').start()
    two = Gateway(lab, cluster, 'two').start()
    laptop = one.device()
    epoch = laptop.grant('LEVEL_GROUP').epoch
    phone = two.device(device='phone')
    seen = phone.wait('the leader', lambda got: got.view is not None
                      and got.view.leader is not None
                      and got.view.leader.session)
    equal('leader', (seen.view.leader.device, seen.view.leader.epoch),
          ('laptop', epoch))
    # The first messages may get lost before the relays are connected.
    def told():
        phone.send(send={'tab': 1, 'target': 'TARGET_LEADER', 'data': b'hi'})
        try:
            return laptop.wait('a message', lambda got:
                               got.delivery is not None, 1.0)
        except AssertionError:
            return None
    delivery = until('a message comes over', told).delivery
    equal('message', (delivery.device, delivery.data), ('phone', b'hi'))


def resume_after_kill(lab):
    """The relay dies without notice. Its tabs reconnect to another one and
    keep leading under the same epoch."""
    cluster = lab.cluster()
    one = Gateway(lab, cluster, 'one').start()
    two = Gateway(lab, cluster, 'two').start()
    device = one.device()
    session = opened(device).session
    epoch = device.grant('LEVEL_GROUP').epoch
    one.process.kill()
    equal('close', device.socket.until_closed().code, 1006)
    back = two.device(sessions=device.sessions, secret=device.secret)
    state = opened(back)
    equal('session', (state.session, state.resumed), (session, True))
    equal('epoch', back.grant('LEVEL_GROUP').epoch, epoch)


def state_follows(lab):
    """The next leader gets the last one's state, on any relay."""
    cluster = lab.cluster(size=1)
    one = Gateway(lab, cluster, 'one').start()
    two = Gateway(lab, cluster, 'two').start()
    device = one.device(tabs=('one', 'two'))
    first = device.grant()
    until('a backup', lambda: leader(
        lab, cluster, 'acme/alice/laptop').get('backup', '0') != '0')
    device.send(leave={'tab': first.tab, 'state': b'draft'})
    epoch = device.grant().epoch
    one.process.kill()
    back = two.device(tabs=('one', 'two'), sessions=device.sessions,
                      secret=device.secret)
    for level in ('LEVEL_DEVICE', 'LEVEL_GROUP'):
        grant = back.grant(level)
        equal(level, (grant.tab, grant.state), (3 - first.tab, b'draft'))
        assert grant.epoch >= epoch, (grant, epoch)


def paused_relay_takes_nothing_back(lab):
    """While a relay was stopped, its tab moved to another one. After
    SIGCONT, the old relay still sees an open connection, but must not take
    the tab back."""
    cluster = lab.cluster()
    one = Gateway(lab, cluster, 'one', ttl_ms=4000).start()
    two = Gateway(lab, cluster, 'two').start()
    device = one.device()
    epoch = device.grant('LEVEL_GROUP').epoch
    device.wait('a ping', lambda got: got.ping is not None)
    device.answer(update={'tab': 1})  # it has read the echo, too
    one.process.signal(signal.SIGSTOP)
    until('its lease has ended', lambda: any(
        event.get('event') == 'session_detached'
        for event in lab.baton(cluster, 'events', 'acme', '--from', 1)))
    back = two.device(sessions=device.sessions, secret=device.secret)
    equal('epoch', back.grant('LEVEL_GROUP').epoch, epoch)
    one.process.signal(signal.SIGCONT)
    back.knows('the old connection is given up',
               lambda: one.metric('tabs') == 0)
    back.answer(update={'tab': 1})
    equal('told to stop', [got for got in back.heard if got.revoke], [])
    said = leader(lab, cluster)
    equal('leader', (int(said['session']), int(said['epoch'])),
          (device.sessions[1], epoch))


def listed(relays):
    """Waits until the relays know each other."""
    for relay in relays:
        until('it knows the others',
              lambda relay=relay: relay.metric('peers') == len(relays) - 1)


def resume_after_drain(lab):
    cluster = lab.cluster()
    one = Gateway(lab, cluster, 'one', drain_ms=2000).start()
    two = Gateway(lab, cluster, 'two').start()
    listed([one, two])
    device = one.device()
    session = opened(device).session
    epoch = device.grant('LEVEL_GROUP').epoch
    one.process.signal(signal.SIGTERM)
    away = device.wait('GoAway', lambda got: got.go_away is not None).go_away
    assert 0 < away.window_ms <= 2000, away
    back = two.device(sessions=device.sessions, secret=device.secret)
    state = opened(back)
    equal('session', (state.session, state.resumed), (session, True))
    equal('epoch', back.grant('LEVEL_GROUP').epoch, epoch)
    device.close()
    equal('exit code', one.process.ended(), 0)
    equal('no other leader', int(leader(lab, cluster)['epoch']), epoch)


def drain_closes_the_rest(lab):
    cluster = lab.cluster()
    one = Gateway(lab, cluster, 'one', drain_ms=300).start()
    two = Gateway(lab, cluster, 'two').start()
    listed([one, two])
    device = one.device()
    opened(device)
    one.process.signal(signal.SIGTERM)
    equal('code', device.socket.until_closed().code, 4006)
    equal('exit code', one.process.ended(), 0)


def last_relay_stops_at_once(lab):
    """No other relay is left, so the relay exits at once despite a window
    of ten minutes."""
    cluster = lab.cluster()
    relays = [Gateway(lab, cluster, name, drain_ms=600000).start()
              for name in ('one', 'two')]
    listed(relays)
    devices = [relay.device(user='u%d' % at)
               for at, relay in enumerate(relays)]
    for device in devices:
        opened(device)
    relays[0].process.signal(signal.SIGTERM)
    devices[0].wait('GoAway', lambda got: got.go_away is not None)
    devices[0].send(id=7, update={'tab': 1})
    devices[0].wait('an answer, because it waits while another relay runs',
                    lambda got: got.re == 7)
    relays[1].process.signal(signal.SIGTERM)
    for relay, device in zip(relays, devices):
        equal('code', device.socket.until_closed().code, 4006)
        equal('exit code', relay.process.ended(), 0)


def tab_that_forgot_its_session(lab):
    """A tab without its session id gets the session back by its name and
    secret."""
    cluster = lab.cluster()
    relay = Gateway(lab, cluster).start()
    device = relay.device()
    session = opened(device).session
    device.close()
    back = relay.device(secret=device.secret)
    equal('session', opened(back).session, session)
    stranger = relay.device(device='laptop')
    refused = stranger.wait('a refusal', lambda got: got.state is not None)
    equal('refusal', (refused.status, refused.state.session), ('CONFLICT', 0))


def silent_tab_loses_it(lab):
    """Its socket answers pings, but its JavaScript doesn't."""
    cluster = lab.cluster()
    relay = Gateway(lab, cluster, profile='fast').start()
    device = relay.device(tabs=('frozen',))
    first = device.grant('LEVEL_GROUP')
    other = relay.device(device='phone')
    opened(other)
    device.echoing = False
    second = other.grant('LEVEL_GROUP')
    assert second.epoch > first.epoch
    gone = device.wait('told', lambda got: got.state is not None
                       and got.state.session == 0)
    equal('status', gone.status, 'EXPIRED')


def one_gets_the_claim(lab):
    cluster = lab.cluster()
    relays = [Gateway(lab, cluster, name).start() for name in ('one', 'two')]
    devices = [relays[at % 2].device(device='d%d' % at) for at in range(6)]
    for device in devices:
        opened(device)
    asked = [device.send(want_answer=True, claim={
        'tab': 1, 'key': 'notify:42', 'ttl_ms': 30000}) for device in devices]
    said = [device.wait('an answer', lambda got, n=number: got.re == n)
            for device, number in zip(devices, asked)]
    equal('winners', sum(got.claimed.won for got in said
                         if got.claimed is not None), 1)
    again = devices[0].answer(claim={'tab': 1, 'key': 'notify:43',
                                     'ttl_ms': 30000})
    equal('another key', again.claimed.won, True)
    won = next(at for at, got in enumerate(said)
               if got.claimed is not None and got.claimed.won)
    devices[won].send(open=devices[won].open_of(2, 'two'))
    opened(devices[won], 2)
    ask = {'key': 'notify:42', 'ttl_ms': 30000}
    equal('the same device, another tab', devices[won].answer(
        claim={'tab': 2, **ask}).claimed.won, False)
    # A tab that lost the answer with its connection asks again at another
    # relay.
    devices[won].close()
    back = relays[1 - won % 2].device(
        device='d%d' % won, tabs=('one', 'two'),
        sessions=devices[won].sessions, secret=devices[won].secret)
    equal('the same tab again', [back.answer(
        claim={'tab': tab, **ask}).claimed.won for tab in (1, 2)],
          [True, False])


def correlation_reaches_the_logs(lab):
    """The log of the node that executed a user's request has its
    correlation id."""
    cluster = lab.cluster(log_level='debug')
    device = Gateway(lab, cluster).start().device()
    epoch = device.grant('LEVEL_GROUP').epoch
    for first, op in ((0xa0, {'resign': {'tab': 1, 'level': 'LEVEL_GROUP',
                                         'epoch': epoch}}),
                      (0xb0, {'leave': {'tab': 1}})):
        number = bytes(range(first, first + 16))
        device.send(correlation_id=number, **op)
        until('it is in a log', lambda number=number: any(
            'correlation=' + number.hex() in node.said() for node in cluster))


def old_epoch_is_fenced(lab):
    cluster = lab.cluster()
    relay = Gateway(lab, cluster).start()
    laptop = relay.device()
    epoch = laptop.grant('LEVEL_GROUP').epoch
    phone = relay.device(device='phone')
    opened(phone)
    # A grant may come before the relay knows the group, which messages need.
    laptop.knows('the phone', lambda: 'phone' in laptop.group)
    until('a backup', lambda: leader(lab, cluster).get('backup', '0') != '0')
    laptop.answer(resign={'tab': 1, 'level': 'LEVEL_GROUP', 'epoch': epoch})
    granted = phone.grant('LEVEL_GROUP').epoch
    late = laptop.answer(send={
        'tab': 1, 'target': 'TARGET_ALL', 'data': b'old', 'epoch': epoch,
        'level': 'LEVEL_GROUP'})
    equal('status', late.status, 'STALE_EPOCH')
    laptop.send(send={'tab': 1, 'target': 'TARGET_ALL', 'data': b'new'})
    phone.wait('what comes behind it', lambda got: got.delivery is not None
               and got.delivery.data == b'new')
    assert not [got for got in phone.heard if got.delivery is not None
                and got.delivery.data == b'old'], 'it was delivered'
    record, = until('it is on record', lambda: [
        one for one in lab.baton(cluster, 'events', 'acme', '--from', 1)
        if one.get('event') == 'claim_rejected'])
    equal('cause', record['cause'], 'stale_claim')
    equal('both claims', [(int(one['session']), int(one['epoch']))
                          for one in record['claims']],
          [(laptop.sessions[1], epoch), (phone.sessions[1], granted)])


def cluster_comes_later(lab):
    """A relay may start before its cluster."""
    cluster = lab.cluster(start=False)
    relay = Gateway(lab, cluster).start()
    equal('readyz', relay.get('/readyz')[0], 503)
    device = relay.device()
    device.wait('welcome', lambda got: got.welcome is not None)
    cluster.start()
    device.grant('LEVEL_GROUP', 30.0)
    until('ready', lambda: relay.get('/readyz')[0] == 200)


def cluster_away_and_back(lab):
    cluster = lab.cluster()
    relay = Gateway(lab, cluster).start()
    device = relay.device()
    opened(device)
    epoch = device.grant('LEVEL_GROUP').epoch
    away = [node for node in cluster][:2]
    for node in away:
        node.kill()
    device.wait('stale', lambda got: got.cluster is not None
                and got.cluster.stale, 30.0)
    until('the log has it', lambda: relay.said('cluster_away'))
    equal('readyz', relay.get('/readyz')[0], 503)
    equal('healthz', relay.get('/healthz')[0], 200)
    # A new client sees the last leader and that the data may be old. No tab
    # gets a new right.
    late = relay.device(device='phone')
    late.wait('stale', lambda got: got.cluster is not None
              and got.cluster.stale)
    late.knows('the last leader', lambda: late.leader is not None)
    equal('leader', (late.leader.device, late.leader.epoch), ('laptop', epoch))
    claim = late.answer(claim={'tab': 1, 'key': 'k', 'ttl_ms': 1000})
    assert claim.claimed is None and claim.retry_ms > 0, claim
    assert not [got for got in late.heard if got.grant is not None]
    for node in away:
        node.start()
    cluster.leader()
    device.wait('not stale', lambda got: got.cluster is not None
                and not got.cluster.stale, 30.0)
    opened(late)
    until('ready', lambda: relay.get('/readyz')[0] == 200)
    assert int(leader(lab, cluster)['epoch']) >= epoch


def another_cluster_in_its_place(lab):
    """After all data was lost, relays and clients must forget the old
    cluster's state, though the new one counts revisions the same way."""
    cluster = lab.cluster()
    relay = Gateway(lab, cluster).start()
    device = relay.device()
    device.grant('LEVEL_GROUP')
    # Views and grants come from two watches, in either order.
    device.knows('the leader', lambda: device.leader and device.leader.session)
    seen = [got.view for got in device.heard if got.view is not None][-1]
    assert seen.revision, seen
    for node in cluster:
        node.kill()
    for node in cluster:
        shutil.rmtree(node.data)
        node.start(cluster='another')
    cluster.leader()
    before = len(device.heard)
    device.knows('it leads in the new one', lambda: any(
        got.grant is not None and got.grant.level == 'LEVEL_GROUP'
        for got in device.heard[before:]), 30.0)
    equal('leader', int(leader(lab, cluster)['session']), device.sessions[1])
    device.knows('the whole group', lambda: any(
        got.view is not None and got.view.whole
        and got.view.stream != seen.stream for got in device.heard[before:]))
    phone = relay.device(device='phone', seen=seen)
    view = phone.wait('a view', lambda got: got.view is not None).view
    equal('all of it', (view.whole, view.recovered), (True, False))
    assert view.stream not in (1, seen.stream), (view, seen)


if __name__ == '__main__':
    run([hello_to_grant, closing_a_tab_passes_it_on,
         other_device_sees_the_leader, resume_after_kill, state_follows,
         paused_relay_takes_nothing_back, resume_after_drain,
         drain_closes_the_rest, last_relay_stops_at_once,
         tab_that_forgot_its_session, silent_tab_loses_it, one_gets_the_claim,
         correlation_reaches_the_logs, old_epoch_is_fenced,
         cluster_comes_later, cluster_away_and_back,
         another_cluster_in_its_place])
