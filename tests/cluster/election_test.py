"""Elections of the Raft leader, and what survives them."""
import json
import os
import signal
import time

import wire
from lab import Relay, await_log, equal, path_of, run, until
from leases import let_a_lease_expire
from load import Load


def first_election(lab):
    cluster = lab.cluster()
    leader = cluster.leader()
    status = lab.baton(cluster, 'status')
    equal('leader', status['leader'], str(leader.id))
    equal('nodes', sorted(node['id'] for node in status['nodes']),
          ['1', '2', '3'])
    for node in status['nodes']:
        real = cluster.nodes[int(node['id'])]
        equal('endpoint', node['endpoint'], real.client)
        equal('http', node['http'], real.http)
        equal('role', node['role'],
              'leader' if real is leader else 'follower')
        assert int(node['term']) >= 1 and int(node['commit']) >= 1, node
        assert int(node['applied']) >= 1, node
    for field in ('sessions', 'leases', 'scopes'):
        equal(field, status[field], 0)
    equal('alarms', status['alarms'], [])


def kill_leader_under_load(lab):
    """sim/scenarios/leader-killed.scn checks how long the failover takes."""
    cluster = lab.cluster()
    load = Load(cluster)
    load.each_opened(20)
    old = cluster.leader()
    old.kill()
    cluster.leader()
    load.each_opened_after(time.monotonic())
    load.finish()
    load.check(lab)
    old.start()
    cluster.leader()
    cluster.level()


def killed_leader_is_missed_early(lab):
    """The followers notice that the streams have closed
    (docs/internals/design/consensus.md)."""
    cluster = lab.cluster(election_ms=3000, heartbeat_ms=50)
    old = cluster.leader()
    cluster.level()
    followers = cluster.followers()
    old.kill()
    cluster.leader()
    until('a follower logs the reason', lambda: any(
        'the stream to it broke' in node.said() for node in followers))


def kill_all_and_restart(lab):
    cluster = lab.cluster()
    relay = Relay(cluster)
    opened = [relay.open('acme/alice/laptop', 'tab-%d' % number).id
              for number in range(50)]
    before = relay.leader('acme/alice/laptop')
    for node in cluster:
        node.signal(signal.SIGKILL)
    for node in cluster:
        node.process.ended()
    relay.close()
    for node in cluster:
        node.start()
    cluster.leader()
    found = {int(one['session']) for one in lab.sessions(cluster, 'acme')}
    equal('sessions', found, set(opened))
    after = relay.leader('acme/alice/laptop')
    equal('epoch', (after.epoch, after.session), (before.epoch, before.session))
    equal('renewal', relay.renew().status, 'OK')


def minority_refuses(lab):
    cluster = lab.cluster()
    relay = Relay(cluster)
    session = relay.open('acme/alice/laptop', 'tab-1').id
    cluster.level()
    alone = cluster.leader()
    for node in cluster.followers():
        node.kill()
    patient = lab.spawn('a patient request', lab.command(
        cluster, ['leader', 'acme/alice'], timeout='10m'),
        os.path.join(lab.folder, 'patient.log'))
    lab.baton(cluster, 'leader', 'acme/alice', code=3, timeout='1s')
    lab.baton(cluster, 'resign', 'acme/alice', session, code=3, timeout='1s')
    lab.baton(cluster, 'sessions', 'acme', code=3, timeout='1s')
    assert patient.running(), 'only --timeout may end the requests'
    until('it is no leader any more',
          lambda: alone.status().self.role != 'leader')
    one = lab.baton(cluster, 'leader', 'acme/alice', '--stale')
    equal('session', one['session'], str(session))
    equal('consistency', one['consistency'], 'stale')
    until('its age grows with time', lambda: lab.baton(
        cluster, 'leader', 'acme/alice', '--stale')['age_ms']
        > one['age_ms'] + 100)
    equal('sessions', [one['session'] for one in lab.sessions(
        cluster, 'acme', '--stale')], [str(session)])
    status = lab.baton(cluster, 'status', code=3, timeout='1s')
    found = {node['endpoint']: node['id'] for node in status[0]['nodes']}
    gone = [node.client for node in cluster if node is not alone]
    equal('known nodes', found, {
        alone.client: str(alone.id), gone[0]: None, gone[1]: None})
    out, _ = lab.plain(cluster, 'status', code=3, timeout='1s')
    for address in gone:
        equal('its line', [line.split()[:3] for line in out.splitlines()
                           if address in line.split()],
              [['-', address, 'unreachable']])


def unreachable_but_known(lab):
    """`status` shows an unreachable node's id from the leader's list.
    `--live` remembers it from earlier answers."""
    cluster = lab.cluster()
    one, other = cluster.followers()
    live = lab.background(cluster, 'status', '--live')
    live.wait(leader=str(cluster.leader().id))
    one.kill()
    nodes = lab.baton(cluster, 'status')['nodes']
    equal('of one', [(node['id'], node['endpoint']) for node in nodes
                     if node['role'] == 'unreachable'],
          [(str(one.id), one.client)])
    other.kill()

    def both():
        rows = [line['nodes'] for _, line in list(live.lines)]
        return [row for row in rows if {
            node['id'] for node in row if node['role'] == 'unreachable'
        } == {str(one.id), str(other.id)}]
    until('both are shown by number', both)


def one_nodes_view_is_marked(lab):
    """Without a majority, every verb marks its answer as one node's view:
    on stderr for people, by fields in JSON."""
    cluster = lab.cluster()
    relay = Relay(cluster)
    relay.open('acme/alice/laptop', 'tab-1')
    epoch = relay.leader('acme/alice').epoch
    cluster.level()
    alone = cluster.leader()
    out, said = lab.plain(cluster, 'status')
    assert 'leader %d' % alone.id in out and said == '', (out, said)
    for node in cluster.followers():
        node.kill()
    until('it is no leader any more',
          lambda: alone.status().self.role != 'leader')
    for code, arguments in (
            (0, ['sessions', 'acme', '--stale']),
            (0, ['sessions', 'nobody', '--stale']),
            (0, ['leader', 'acme/alice', '--stale']),
            (2, ['leader', 'acme/nobody', '--stale']),
            (0, ['explain', 'acme/alice', '--stale']),
            (0, ['verify', 'acme/alice', epoch, '--stale']),
            (3, ['status'])):
        out, said = lab.plain(cluster, *arguments, code=code, timeout='1s')
        assert 'as one node knew it' in said, (arguments, out, said)
        assert 'as one node' not in out, (arguments, out, said)
        if arguments[0] not in ('explain', 'verify'):
            assert 'heard of a leader' in said, (arguments, said)
    refused = lab.baton(cluster, 'leader', 'acme/nobody', '--stale', code=2)
    equal('consistency', refused['consistency'], 'stale')
    assert refused['age_ms'] > 0, refused
    watch = lab.background(cluster, 'watch', 'acme')
    watch.wait(event='synced')
    assert '"age_ms"' in watch.process.said(), watch.process.said()
    for arguments in (['sessions', 'acme', '--stale'],
                      ['leader', 'acme/alice', '--stale']):
        def ages(words):
            rows = lab.baton(cluster, *words)
            rows = rows if isinstance(rows, list) else [rows]
            equal('consistency', {row['consistency'] for row in rows},
                  {'stale'})
            return min(row['age_ms'] for row in rows)
        before = ages(arguments)
        until('its age grows with time',
              lambda: ages(arguments) > before + 100)
    until('the history is marked as old', lambda: 'as one node knew it'
          in lab.plain(cluster, 'events', 'acme', '--from', '1')[1])
    status = lab.baton(cluster, 'status', code=3, timeout='1s')[0]
    equal('consistency', status['consistency'], 'stale')
    assert status['age_ms'] > 100, status


def restarted_alone(lab):
    """After a restart without a majority, the age of the data is unknown.
    All answers say so until a leader is there."""
    cluster = lab.cluster()
    relay = Relay(cluster)
    relay.open('acme/alice/laptop', 'tab-1')
    cluster.level()
    for node in cluster:
        node.kill()
    alone, other = list(cluster)[:2]
    alone.start()
    alone.status()
    view = 'as one node knew it, which has not heard of a leader since it'
    for code, arguments in (
            (2, ['leader', 'acme/alice', '--stale']),
            (0, ['sessions', 'acme', '--stale']),
            (0, ['events', 'acme', '--from', '1']),
            (3, ['status'])):
        out, said = lab.plain(cluster, *arguments, code=code, nodes=[alone],
                              timeout='1s')
        assert view in said, (arguments, out, said)
    refused = lab.baton(cluster, 'leader', 'acme/alice', '--stale', code=2,
                        nodes=[alone])
    equal('age of leader', refused['age_ms'], None)
    status = lab.baton(cluster, 'status', code=3, nodes=[alone],
                       timeout='1s')[0]
    equal('age of status', status['age_ms'], None)
    watch = lab.background(cluster, 'watch', 'acme', nodes=[alone])
    watch.wait(event='synced')
    assert '"age_ms":null' in watch.process.said(), watch.process.said()
    for path in ('/v1/leader/acme/alice', '/v1/sessions/acme'):
        _, _, text = alone.get(path + '?consistency=stale')
        equal('age by HTTP of ' + path, json.loads(text)['age_ms'], None)
    other.start()
    until('it has heard of a leader', lambda: json.loads(
        alone.get('/v1/sessions/acme?consistency=stale')[2])['age_ms']
          is not None)
    until('reads work again', lambda: lab.baton(
        cluster, 'sessions', 'acme', '--stale', nodes=[alone]))


def transfer(lab):
    cluster = lab.cluster(election_ms=2000)
    old = cluster.leader()
    new = cluster.followers()[0]
    moved = lab.baton(cluster, 'transfer', new.id)
    equal('leader', moved['leader'], str(new.id))
    assert cluster.leader() is new
    assert int(moved['term']) > 1
    assert old.status().self.role == 'follower'
    refused = lab.baton(cluster, 'transfer', 9, code=2)
    assert 'no such node' in refused['message'], refused


def transfer_after_a_restart(lab):
    """The node is up to date, but hasn't got a heartbeat yet. A rolling
    restart must not wait for one."""
    cluster = lab.cluster(election_ms=3000, heartbeat_ms=1000)
    node = cluster.followers()[0]
    node.kill()
    node.start()
    cluster.leader()
    cluster.level()
    equal('leader', lab.baton(cluster, 'transfer', node.id)['leader'],
          str(node.id))


def sigterm_hands_over(lab):
    """tests/script/turn/stop.txt checks the timing, with a fake clock."""
    cluster = lab.cluster(election_ms=5000, heartbeat_ms=100)
    old = cluster.leader(patience=40)
    others = cluster.followers()
    old.signal(signal.SIGTERM)
    equal('exit code', old.process.ended(), 0)
    await_log(cluster.leader(others).process, "at the leader's request")
    for node in others:
        node.signal(signal.SIGTERM)
    for node in others:
        equal('exit code of %d' % node.id, node.process.ended(), 0)


def sigterm_of_all(lab):
    cluster = lab.cluster()
    Relay(cluster).open('acme/alice/laptop', 'tab-1')
    for node in cluster:
        node.signal(signal.SIGTERM)
    for node in cluster:
        equal('exit code of %d' % node.id, node.process.ended(), 0)
    for node in cluster:
        node.start()
    cluster.leader()
    equal('sessions', len(lab.sessions(cluster, 'acme')), 1)


def paused_leader(lab):
    """SIGSTOP for longer than the TTL: another node leads, no client is
    disturbed, and the old leader follows after SIGCONT."""
    cluster = lab.cluster()
    session = lab.session(cluster, 'acme/alice', 'laptop', 'tab-1',
                          '--ttl', '2s')
    epoch = session.wait(role='leader', scope='acme/alice')['epoch']
    cluster.level()
    old = cluster.leader()
    others = cluster.followers()
    old.signal(signal.SIGSTOP)
    new = cluster.leader(others)
    let_a_lease_expire(new, 3000)
    old.signal(signal.SIGCONT)
    until('the old leader follows', lambda:
          old.status().leader == new.id
          and old.status().self.role == 'follower')
    cluster.level()
    now = lab.baton(cluster, 'leader', 'acme/alice')
    equal('holder', (now['session'], now['epoch']), (session.id, epoch))
    assert session.find(event='lost') is None, session.lines
    assert session.process.running()
    for node in cluster:
        equal('leases expired on %d' % node.id,
              node.metrics()['baton_leases_expired_total'], int(node is new))


def paused_leader_gives_no_old_answer(lab):
    """Requests that arrive while the leader is stopped must not be answered
    from its old state."""
    cluster = lab.cluster()
    relay = Relay(cluster)
    session = relay.open('acme/alice/laptop', 'tab-1').id
    cluster.level()
    old = cluster.leader()
    others = cluster.followers()
    stream = wire.Stream(old.client)
    old.signal(signal.SIGSTOP)
    request = stream.send(get_leader={'scope': path_of('acme/alice')})
    new = cluster.leader(others)
    relay.drop(old)
    relay.at = new
    equal('close', relay.command('close_session', {
        'session': session, 'attachment': 1}).status, 'OK')
    old.signal(signal.SIGCONT)
    answer = stream.next(request)
    assert answer.status != 'OK', 'an answer from before: %r' % answer


if __name__ == '__main__':
    run([first_election, kill_leader_under_load,
         killed_leader_is_missed_early, kill_all_and_restart,
         minority_refuses, unreachable_but_known, one_nodes_view_is_marked,
         restarted_alone, transfer, transfer_after_a_restart,
         sigterm_hands_over, sigterm_of_all, paused_leader,
         paused_leader_gives_no_old_answer])
