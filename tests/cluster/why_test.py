"""`baton why` and /v1/why tell who led, and why that changed."""
import hashlib
import json
import time
from typing import Any

import ws
from gateway import Gateway
from lab import Cluster, Lab, Relay, equal, run, until
from rooms import ALL, Guest

GROUP = 'LEVEL_GROUP'


def ended(lab: Lab, cluster: Cluster, *scope: str) -> Any:
    """Waits until the first term has ended, and returns it."""
    def first() -> Any:
        return next((term for term in lab.baton(cluster, 'why', *scope)['terms']
                     if term['level'] == 'group' and 'to_ms' in term), None)
    return until('the end of a term in %s' % (scope,), first)


def says(text: str, *parts: str) -> None:
    at = 0
    for part in parts:
        assert part in text[at:], 'no "%s" in its place in:\n%s' % (part, text)
        at = text.index(part, at) + len(part)


def announce(relay: Relay, device: str) -> Any:
    """Opens the session by which a browser shows the holder of its role."""
    def digest(text: str) -> str:
        return hashlib.sha256(text.encode()).hexdigest()[:32]
    slot = digest('bob/\x01' + digest(device + '/sound/0'))
    return relay.open(
        'acme/#slot-%s/slot' % slot, '#' + digest(device), parent='bob',
        transport='TRANSPORT_HTTP',
        contender={'pool': 'sound', 'device': device, 'tab': 'app',
                   'is_role': True, 'per_device': True}).id


def a_relay_gives_each_reason(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster, 'west').start()
    until('ready', lambda: relay.get('/readyz')[0] == 200)
    tabs = {}

    def leader(reason: str, **options: Any) -> ws.Device:
        tab: ws.Device = relay.device(reason, **options)
        tab.grant(GROUP)
        tabs[reason] = tab
        return tab
    leader('closed').send(leave={'tab': 1})
    leader('frozen').send(leave={'tab': 1, 'frozen': True})
    dead = leader('crashed', protocol='baton.v1, baton.socket.io')
    leader('crashed', sessions=dead.sessions, secret=dead.secret).send(
        leave={'tab': 1, 'crashed': True})
    leader('disconnected').close()
    leader('refused').send(hello={'version': 1})
    leader('silent').echoing = False
    leader('token_revoked')
    lab.baton(cluster, 'revoke', 'acme/token_revoked')
    relay.ok('/v1/sessions', op='open', user='worker', device='box',
             ttl_ms=2000)
    member = Guest(relay, 'alice', {'board': ALL}).join('board')
    member.grant(GROUP)
    lab.baton(cluster, 'revoke', 'acme/alice')

    for reason in tabs:
        equal('reason', ended(lab, cluster, 'acme/' + reason)['end_reason'],
              reason)
    equal('HTTP', ended(lab, cluster, 'acme/worker')['end_reason'], 'silent')
    for user, way in (('closed', 'WebSocket'), ('crashed', 'Socket.IO'),
                      ('worker', 'the HTTP API')):
        says(lab.plain(cluster, 'why', 'acme/' + user)[0],
             'connected by %s to the relay west' % way, 'Nobody leads.')
    crash = lab.plain(cluster, 'why', 'acme/crashed')[0]
    assert 'reconnected' not in crash, crash
    room = ('acme', '--room', 'board')
    ended(lab, cluster, *room)
    says(lab.plain(cluster, 'why', *room)[0], 'alice@', 'by WebSocket',
         'began to lead the room board', 'its token was revoked')

    def events() -> str:
        return json.dumps(lab.baton(cluster, 'events', 'acme', '--from', 1))
    assert '"end_reason": "token_revoked"' in events()
    for user in (*tabs, 'worker', 'alice'):
        lab.baton(cluster, 'forget', 'acme/' + user)
    left = events()
    for word in ('end_reason', 'win_reason', 'transport', 'west', 'laptop'):
        assert word not in left, (word, left)
    story = lab.baton(cluster, 'why', 'acme/silent')
    equal('after forget', story['sessions'] + story['terms'], [])
    says(story['changes'][0]['text'], 'was erased')
    lab.baton(cluster, 'why', *room, code=2)


def successors_roles_and_jobs(lab: Lab) -> None:
    cluster = lab.cluster()
    lab.baton(cluster, 'policy', 'set', 'acme', '-',
              stdin='{"min_tenure_ms": 600000}')
    relay = Relay(cluster, ttl_ms=600000, label='east')
    ids = [relay.open('acme/alice/' + device, 'app', transport='TRANSPORT_HTTP',
                      capabilities=[{'key': 'BATTERY', 'value': battery}]).id
           for device, battery in (('a', 50), ('b', 10), ('c', 10), ('d', 90))]
    for session in (ids[0], ids[3]):
        relay.command('close_session', {'session': session,
                                        'end_reason': 'END_SLOW'})
    lab.baton(cluster, 'resign', 'acme/alice',
              lab.baton(cluster, 'leader', 'acme/alice')['epoch'])
    relay.command('close_session', {
        'session': announce(relay, 'a'),
        'end_reason': 'END_CLOSED'})
    announce(relay, 'b')
    relay.command('close_lease', {})
    lab.plain(cluster, 'elect', 'acme/alice', '--role', 'sync', '--', 'true')
    lab.plain(cluster, 'once', 'jobs/report', '--key', 'may', '--', 'false',
              code=1)
    cluster.level()
    says(lab.plain(cluster, 'why', 'acme/alice')[0],
         'a/app connected by the HTTP fallback to the relay east.',
         'a/app began to lead acme/alice: it was the only candidate.',
         'a/app left: it read too slowly', 'So a/app stopped leading',
         'd/app, the backup, began to lead acme/alice: its score was higher',
         'mostly for its battery.', 'b/app, the backup,', 'it was the oldest',
         'b/app stopped leading acme/alice: an operator or another program',
         'c/app left: its relay was stopped.', 'No candidate was left.',
         'began to lead the role sync',
         'stopped leading the role sync: its command finished.')
    says(lab.plain(cluster, 'why', 'acme/bob')[0],
         'the role sound on a: its browser elected it.',
         'the role sound on a: its browser ended the term.\n',
         'its relay was stopped. It may have gone on offline.')
    says(lab.plain(cluster, 'why', 'jobs/report')[0],
         'connected by libbaton (baton once)', 'began to lead jobs/report',
         'The run may began', 'The run may failed', 'its work failed')

    story = lab.baton(cluster, 'why', 'acme/alice')
    for node in cluster:
        equal('over HTTP', json.loads(node.get('/v1/why/acme/alice')[2])[
            'changes'], story['changes'])
    minute = time.gmtime(story['changes'][0]['wall_ms'] // 1000)
    for node in cluster.followers():
        node.kill()
    says(lab.plain(cluster, 'why', 'acme/alice', '--at',
                   time.strftime('%H:%M UTC', minute))[0],
         '> ', 'a/app led acme/alice', 'since', 'until', 'read too slowly')
    lab.baton(cluster, 'why', 'acme/alice', '--at', '2h', code=2)
    says(lab.baton(cluster, 'why', 'acme/alice', '--at', '25:00', code=1),
         'such as 14:02')


def a_leader_outlasts_the_history(lab: Lab) -> None:
    cluster = lab.cluster(size=1, events_keep=50, checkpoint_entries=64,
                          log_keep_entries=64)
    relay = Relay(cluster, ttl_ms=600000)
    relay.open('acme/alice/laptop', 'old')

    def compacted() -> bool:
        for _ in range(32):
            relay.command('close_session', {
                'session': relay.open('acme/bob/phone', 'app').id})
        return bool(lab.baton(cluster, 'why', 'acme/alice')['compacted'])
    until('compaction', compacted)
    says(lab.plain(cluster, 'why', 'acme/alice')[0], 'was compacted',
         'laptop/old leads acme/alice')
    says(lab.plain(cluster, 'why', 'acme/alice', '--at', '1h', code=4)[1],
         'was compacted')
    story = json.loads(cluster.leader().get('/v1/why/acme/alice')[2])
    equal('over HTTP', (story['compacted'], story['terms'][0]['who']),
          (True, 'laptop/old'))


if __name__ == '__main__':
    run([a_relay_gives_each_reason, successors_roles_and_jobs,
         a_leader_outlasts_the_history])
