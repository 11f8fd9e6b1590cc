"""GET /v1/watch: the events, resuming, slow and many readers, and the ends of
a stream."""
import signal
import urllib.parse

import ws
from gateway import SECRET, Gateway, backend_token
from lab import Relay, equal, path_of, run, until
from offline import recover
from sse import Stream, table_of
from tenants import VERBS, Tenants

SLOT = '#slot-' + '0' * 32


def kinds(events):
    return [one['type'] for one in events]


def changes(events):
    return [one for one in events if one['type'] != 'synced']


def mark(relay, key, user='alice'):
    relay.ok('/v1/state', op='set', user=user, key=key, value=1)


def synced(relay, *arguments, **options):
    stream = Stream(relay.address, *arguments, **options)
    stream.until('synced')
    return stream


def events_and_filters(lab):
    cluster = lab.cluster(size=1)
    relay, client = Gateway(lab, cluster).start(), Relay(cluster)
    first = client.open('acme/alice/laptop', 'one').id
    client.open('acme/%s/slot' % SLOT, 'hidden')
    client.open('other/alice/laptop', 'foreign')
    stream = synced(relay)
    equal('type', stream.answer.getheader('Content-Type'), 'text/event-stream')
    equal('first', stream.events[0], {'type': 'reset', 'reason': 'start'})
    tab = {'user': 'alice', 'device': 'laptop', 'tab': 'one', 'session': first}
    equal('picture', table_of(stream.events), {
        ('alice', 'leader', ''): dict(
            tab, type='leader', scope='group', epoch=first),
        ('alice', 'leader', 'laptop'): dict(
            tab, type='leader', scope='device', epoch=first),
        ('alice', 'presence', 'laptop', 'one'): dict(
            tab, type='presence', status='online')})
    some = synced(relay, '?' + urllib.parse.urlencode(
        {'user': ['be\u0301a b', 'carol'], 'types': 'presence,state'}, True))
    equal('its picture', kinds(some.events), ['reset', 'synced'])

    other = Relay(cluster)
    second = other.open('acme/alice/phone', 'two').id
    client.command('close_session', {'session': first})
    epoch = client.leader('acme/alice').epoch
    client.ask(claim={'scope': path_of('acme/alice'), 'session': first,
                      'epoch': first, 'lease': client.lease})
    claim = stream.until('false_claim')[-1]
    equal('claim', (claim['scope'], claim['epoch'], claim['current_epoch']),
          ('group', first, epoch))
    equal('successor', table_of(stream.events)['alice', 'leader', ''], {
        'type': 'leader', 'user': 'alice', 'scope': 'group', 'device': 'phone',
        'tab': 'two', 'session': second, 'epoch': epoch})
    other.command('close_lease', {'detach': True})
    stream.until('presence', tab='two', status='away')
    equal('a later picture', table_of(synced(relay, '?user=alice').events)[
        'alice', 'presence', 'phone', 'two']['status'], 'away')

    client.command('put_key', {'group': path_of('acme/alice'),
                               'key': '.baton/devices'})
    client.open('acme/%s/slot' % SLOT, 'hidden too')
    client.open('acme/b\xe9a b/desk', 'three')
    mark(relay, 'k')
    gone = relay.ok('/v1/state', op='delete', user='alice', key='k')
    equal('state', stream.until('state', deleted=True)[-1], {
        'type': 'state', 'user': 'alice', 'key': 'k', 'deleted': True,
        'revision': gone['revision']})
    assert 'hidden' not in str(stream.events), stream.events
    assert '.baton' not in str(stream.events), stream.events
    mark(relay, 'last', 'carol')
    equal('filtered',
          [(one['type'], one['user']) for one in some.until('state')],
          [('presence', 'b\xe9a b'), ('state', 'carol')])
    before = some.last_id
    mark(relay, 'unseen')
    until('a comment with an id', lambda: '' in some.block()
          and some.last_id != before)

    for query in ('?user=', '?user=a/b', '?types=', '?types=reset', '?users=a',
                  '?' + 'user=a&' * 101):
        equal(query, Stream(relay.address, query).refusal(), (400, 'INVALID'))
    for token, status in (('x', 401), (ws.token(SECRET), 403),
                          (backend_token(ns='baton-claims'), 403)):
        equal('token', Stream(relay.address, token=token).refusal(),
              (status, 'NOT_ALLOWED'))
    equal('POST', relay.get('/v1/watch', 'POST')[0], 405)
    with open(relay.settings['secret-file'], 'wb') as file:
        file.write(SECRET + b', replaced')
    relay.process.signal(signal.SIGHUP)
    equal('its key was removed', stream.ends(), (401, 'NOT_ALLOWED'))


def resumes_at_another_relay(lab):
    cluster = lab.cluster()
    first, second = (Gateway(lab, cluster).start() for _ in range(2))
    client = Relay(cluster)
    client.open('acme/alice/laptop', 'kept')
    cluster.level()
    whole = synced(first)
    start = len(whole.events)
    for user in ('bob', 'carol'):
        session = client.open('acme/%s/laptop' % user, 'tab').id
        client.command('close_session', {'session': session})
    mark(first, 'seen')
    whole.until('state', key='seen')
    first.process.kill()
    # more than a page of the history
    missed = [client.command('put_key', {
        'group': path_of('acme/u%d' % number), 'key': 'missed'}).reply.id
        for number in range(300)]
    cluster.level()
    resumed = synced(second, after=whole.last_id)
    equal('missed', [one['revision'] for one in changes(resumed.events)],
          missed)
    for cut, last_id in enumerate(whole.ids):
        again = synced(second, after=last_id)
        if cut < start - 1:
            equal('within the picture', again.events[0]['type'], 'reset')
            equal('table', table_of(again.events), table_of(whole.events))
        else:
            equal('after %s' % last_id, changes(again.events),
                  whole.events[cut + 1:] + changes(resumed.events))
        again.close()
    until('closed streams are gone',
          lambda: second.metric('watch_streams') == 1)
    cluster.leader().kill()
    client.open('acme/dave/laptop', 'tab')
    equal('after an election', kinds(resumed.until('leader', scope='group')),
          ['presence', 'leader', 'leader'])


def resets(lab):
    cluster = lab.cluster(size=1, events_keep=50, checkpoint_entries=64,
                          log_keep_entries=16)
    node = cluster.leader()
    relay, client = Gateway(lab, cluster).start(), Relay(cluster)
    for user in ('alice', 'needle'):
        client.open('acme/%s/laptop' % user, 'tab')
    live = synced(relay)
    old_id = live.last_id

    def reason(last_id):
        events = synced(relay, after=last_id).events
        assert 'needle' not in str(events), events
        assert ('alice', 'presence', 'laptop', 'tab') in table_of(events)
        return events[0]['reason']

    client.command('forget', {'group': path_of('acme/needle')})
    live.until('forgotten', user='needle')
    assert 'needle' not in str(table_of(live.events))
    equal('forgotten', reason(old_id), 'forgotten')
    equal('not an id', reason('1-x'), 'start')
    for _ in range(400):
        client.command('put_key', {'group': path_of('other/g'), 'key': 'k'})
    later = int(old_id.split('-')[1]) + 10
    until('the history is trimmed',
          lambda: client.ask(get_events={'from': later}).status == 'COMPACTED')
    equal('compacted', reason(old_id), 'compacted')

    mark(relay, 'k')
    live.until('state')
    old_id = live.last_id
    node.kill()
    equal('without a cluster', live.ends(), (503, 'NO_QUORUM'))
    recover(node, '--yes')
    node.start()
    until('the relay has followed', lambda: relay.post(
        '/v1/state', {'op': 'get', 'user': 'alice', 'key': 'k'})[0] == 200)
    Stream(relay.address, after=old_id).until('reset', reason='recovered')
    equal('recovered', reason(old_id), 'recovered')


def open_many(client, node, first, count):
    """Opens sessions whose names make long events."""
    long = '"' * 120
    stream = client.stream(node)
    asked = [stream.send(command={
        'lease': client.lease, 'sequence': number + 1,
        'first_outstanding': first + 1, 'open_session': {
            'path': path_of('acme/%s%d/%s' % (long, number, long)), 'tab': long,
            'secret': bytes(16)}}) for number in range(first, first + count)]
    for one in asked:
        equal('opened', stream.next(one).status, 'OK')


def a_slow_reader(lab):
    cluster = lab.cluster(size=1)
    relay, node = Gateway(lab, cluster).start(), cluster.leader()
    client = Relay(cluster, ttl_ms=600000)
    slow, fast = synced(relay, narrow=True), synced(relay)
    opened = 0
    while relay.metric('watch_overruns_total') == 0:
        assert opened < 12000
        assert relay.metric('watch_backlog_bytes') <= 16 << 20
        open_many(client, node, opened, 250)
        opened += 250
        mark(relay, 'k')
        assert 'reset' not in kinds(fast.until('state'))
    slow.until('reset', reason='slow')

    # The picture doesn't fit the sockets, so these changes come meanwhile.
    picture = table_of(fast.events)
    client.sequence = opened
    for row in fast.events[-31:-1:3]:
        client.command('close_session', {'session': row['session']})
    mark(relay, 'last')
    fast.until('state', key='last')
    equal('rows', len(slow.until('synced')) - 1, 3 * opened)
    assert table_of(slow.events) == picture
    equal('changes', slow.until('state', key='last'), fast.events[-31:])

    # A reader that waits doesn't keep the relay from dropping a forgotten name.
    stuck = Stream(relay.address, narrow=True)
    stuck.until('reset')
    client.open('acme/needle/laptop', 'tab')
    client.command('forget', {'group': path_of('acme/needle')})
    fast.until('forgotten')
    until('the backlog is empty',
          lambda: relay.metric('watch_backlog_bytes') == 0)
    stuck.until('reset', reason='forgotten')
    assert 'needle' not in str(stuck.events)

    relay.process.signal(signal.SIGTERM)
    equal('stopping', fast.ends(), (503, 'UNAVAILABLE'))
    equal('exit code', relay.process.ended(), 0)


def a_hundred_readers(lab):
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster, drain_ms=600000).start()
    client = Relay(cluster)
    streams = []
    for number in range(100):
        streams.append(Stream(relay.address))
        session = client.open('acme/u%d/d' % (number % 7), 't%d' % number).id
        if number % 3 == 0:
            client.command('close_session', {'session': session})
    mark(relay, 'last')
    for stream in streams:
        stream.until('state')
        equal('resets', kinds(stream.events).count('reset'), 1)
        equal('table', table_of(stream.events), table_of(streams[0].events))
    for number in range(7):
        equal('epoch', client.leader('acme/u%d' % number).epoch, table_of(
            streams[0].events)['u%d' % number, 'leader', '']['epoch'])
    equal('watches', relay.metric('watch_namespaces'), 1)
    relay.process.signal(signal.SIGTERM)
    for stream in streams:
        equal('stopping', stream.ends(), (503, 'UNAVAILABLE'))
    equal('exit code', relay.process.ended(), 0)


def a_paused_relay(lab):
    """Its stream continues without a gap, there and at another relay."""
    cluster = lab.cluster(size=1)
    paused, other = (Gateway(lab, cluster).start() for _ in range(2))
    client = Relay(cluster)
    whole, stream = synced(other), synced(paused)
    paused.process.signal(signal.SIGSTOP)
    session = client.open('acme/alice/laptop', 'tab').id
    client.command('close_session', {'session': session})
    mark(other, 'last')
    missed = whole.until('state')
    equal('elsewhere',
          changes(synced(other, after=stream.last_id).events), missed)
    paused.process.signal(signal.SIGCONT)
    equal('there', stream.until('state'), missed)


def too_many_streams(lab):
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster).start()
    streams = []
    for _ in range(512):
        streams.append(Stream(relay.address))
    equal('one more', Stream(relay.address).refusal(), (503, 'BUSY'))
    mark(relay, 'k')
    streams.pop().close()
    until('its place is free', lambda: relay.metric('watch_streams') == 511)
    synced(relay)
    for stream in streams:
        stream.until('state')


def tokens_and_access(lab):
    cluster = lab.cluster(size=1)
    tenants = Tenants(lab, cluster)
    own = {'baton-relays': ['read', 'register'],
           'baton-claims': ['read', 'register', 'policy']}
    tenants.add('relay', dict(own, acme=VERBS[:5]))
    relay = Gateway(lab, cluster, leeway_s=0,
                    cluster_token_file=tenants.file('relay')).start()
    stays = synced(relay)
    short = synced(relay, token=backend_token(ttl=4))
    token = ws.token(SECRET, 'worker', baton_scope='baton:backend')
    revoked = synced(relay, token=token)
    relay.ok('/v1/revoke', user='worker')
    mark(relay, 'secret')
    equal('revoked', revoked.ends(), (401, 'NOT_ALLOWED'))
    assert 'secret' not in str(revoked.events), revoked.events
    equal('again', Stream(relay.address, token=token).refusal(),
          (401, 'NOT_ALLOWED'))
    equal('expired', short.ends(), (401, 'NOT_ALLOWED'))
    stays.until('state')
    equal('another namespace', Stream(
        relay.address, token=backend_token(ns='other')).refusal(),
        (403, 'NOT_ALLOWED'))
    tenants.allow('relay', own)
    equal('without the verb', stays.ends(), (403, 'NOT_ALLOWED'))


if __name__ == '__main__':
    run([events_and_filters, resumes_at_another_relay, resets, a_slow_reader,
         a_hundred_readers, a_paused_relay, too_many_streams,
         tokens_and_access])
