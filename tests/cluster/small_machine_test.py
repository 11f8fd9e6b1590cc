"""Nodes with little memory. RLIMIT_DATA counts the mappings that strict
overcommit counts; RLIMIT_AS also counts the database's map."""
import os
import re
import resource
import signal

import wire
from gateway import Gateway
from lab import BIN, Lab, Relay, Skip, equal, path_of, run, until

MIB = 1 << 20
# The settings and the size of a small machine in docs/reference/settings.md.
SMALL = {'capacity_percent': 1, 'map_mb': 64, 'queue_mb': 16, 'entries_mb': 8,
         'events_mb': 4, 'pending_max': 4096}
SMALL_MIB = 2048
NAMESPACES_FIT = 327  # 1 % of 32,768


def limited(kind, mib):
    if BIN.endswith('debug/bin'):
        raise Skip('the sanitizers need terabytes of address space')
    return lambda: resource.setrlimit(kind, (mib * MIB, mib * MIB))


def mapped_bytes(node):
    with open('/proc/%d/statm' % node.process.pid, encoding='utf-8') as file:
        return int(file.read().split()[0]) * resource.getpagesize()


def refusal_names_the_setting(lab):
    cluster = lab.cluster(size=1, start=False)
    node = cluster.nodes[1]
    for kind in (resource.RLIMIT_DATA, resource.RLIMIT_AS):
        for mib in (1024, 8192):  # too little for the store, for the registry
            node.start(limits=limited(kind, mib), capacity_percent=100)
            equal('exit code', node.process.ended(), 1)
            failure = re.findall('start_failed.*', node.said())[-1]
            assert 'capacity-percent' in failure, failure
    node.start(limits=limited(resource.RLIMIT_AS, 8192), map_mb=8192)
    equal('exit code', node.process.ended(), 1)
    assert 'map-mb' in re.findall('start_failed.*', node.said())[-1]


def small_node_runs(lab):
    cluster = lab.cluster(size=1, start=False)
    node = cluster.nodes[1]
    for count, kind in enumerate((resource.RLIMIT_DATA, resource.RLIMIT_AS), 1):
        node.start(limits=limited(kind, SMALL_MIB), **SMALL)
        Relay(cluster).open('acme/g%d/d' % count, 'tab')
        equal('sessions', len(lab.sessions(cluster, 'acme')), count)
        node.kill()


def full_map_ends_with_a_sentence(lab):
    limited(resource.RLIMIT_AS, 0)
    cluster = lab.cluster(size=1, map_mb=16, queue_mb=16)
    node = cluster.nodes[1]
    relay = Relay(cluster, ttl_ms=600000)
    most = mapped_bytes(node) + 28 * MIB
    resource.prlimit(node.process.pid, resource.RLIMIT_AS, (most, most))
    written = None

    def write():
        nonlocal written
        relay.sequence += 1
        answer = relay.try_once(15, command={
            'lease': relay.lease, 'sequence': relay.sequence,
            'first_outstanding': relay.sequence, 'put_key': {
                'group': path_of('acme/g'), 'key': 'k',
                'value': os.urandom(65536)}})
        if answer is not None and answer.status == 'OK':
            written = answer.reply.id
        return not node.running()
    until('the map is full', write, 120)
    equal('exit code', node.process.ended(), 1)
    assert 'allow more' in node.said(), node.said()
    cluster.start()
    kept = lab.baton(cluster, 'state', 'get', 'acme/g', 'k')
    assert int(kept['revision']) >= written, (kept['revision'], written)


def unequal_nodes(lab, **small):
    """Returns a cluster, and its one small node, which follows."""
    cluster = lab.cluster(start=False, checkpoint_entries=64)
    node = cluster.nodes[3]
    node.settings.update({key.replace('_', '-'): value for key, value
                          in (small or {'capacity_percent': 1}).items()})
    if cluster.start().leader() is node:
        lab.transfer(cluster, 1)
    return cluster, node


def flood(relay, op, fields_of, most, at_once=8):
    """Sends up to `most` commands, and stops after a refusal. Returns how many
    were accepted, and the first refusal or None."""
    stream = relay.stream(relay.cluster.leader())
    accepted = 0
    for first in range(0, most, at_once):
        oldest = relay.sequence + 1
        commands = [{'lease': relay.lease, 'sequence': oldest + at,
                     'first_outstanding': oldest, op: fields_of(first + at)}
                    for at in range(min(at_once, most - first))]
        relay.sequence += len(commands)
        sent = [stream.send(command=command) for command in commands]
        answers = [stream.next(one, 30) for one in sent]
        answers = [answer if answer.status in ('OK', 'LIMIT')
                   else relay.ask(command=command)
                   for answer, command in zip(answers, commands)]
        refused = [answer for answer in answers if answer.status != 'OK']
        accepted += len(answers) - len(refused)
        if refused:
            equal('status', refused[0].status, 'LIMIT')
            return accepted, refused[0]
    return accepted, None


def large_value(at):
    return {'group': path_of('acme/u%d' % (at // 8)), 'key': 'k%d' % (at % 8),
            'value': os.urandom(64000)}


def in_own_namespace(at):
    return {'path': path_of('n%d/g/d' % at), 'tab': 'tab',
            'secret': os.urandom(16)}


def lowered(lab, cluster, limit):
    return lab.baton(cluster, 'limits', nodes=[cluster.leader()]).get(
        limit + '_lowered')


def check_refusal(refusal, node, limit, setting):
    assert refusal is not None, 'nothing was refused'
    for words in ('Node %d has room' % node.id, limit, setting):
        assert words in refusal.message, refusal.message


def check_serves(lab, cluster, group):
    """Reads, elections and deletions work, and a deletion makes room."""
    relay = Relay(cluster)
    session = relay.open('acme/%s/d' % group, 'tab').id
    equal('leader', relay.leader('acme/%s/d' % group).session, session)
    lab.baton(cluster, 'state', 'get', 'acme/' + group, 'k0')
    lab.baton(cluster, 'forget', 'acme/' + group)
    lab.baton(cluster, 'state', 'set', 'acme/' + group, 'k', 'x' * 60000)


def small_follower_lowers_the_limits(lab):
    cluster, small = unequal_nodes(lab)
    equal('why', until('a lower limit', lambda: lowered(
        lab, cluster, 'namespaces_max')),
        {'from': 32768, 'node': 3, 'setting': 'capacity-percent'})
    assert 'by capacity-percent of node 3' in lab.plain(
        cluster, 'limits', nodes=[cluster.leader()])[0]
    relay = Relay(cluster)
    _, refusal = flood(relay, 'put_key', large_value, 400)
    check_refusal(refusal, small, 'shared_bytes_max', 'capacity-percent')
    check_serves(lab, cluster, 'u0')
    # A leader that has never heard the small node keeps to its room.
    relay.close()
    small.kill()
    for node in cluster.running():
        node.kill()
        node.start()
    count, refusal = flood(relay, 'open_session', in_own_namespace, 400)
    equal('namespaces', count, NAMESPACES_FIT)
    check_refusal(refusal, small, 'namespaces_max', 'capacity-percent')
    small.start()
    cluster.level(list(cluster))
    cluster.same_state(list(cluster))
    small.kill()
    small.start(capacity_percent=2)
    until('the limit has risen', lambda: lab.baton(cluster, 'limits')[
        'namespaces_max'] == 2 * NAMESPACES_FIT + 1)
    lab.baton(cluster, 'member', 'remove', 3)
    until('the limit is as set', lambda: not lowered(
        lab, cluster, 'namespaces_max'))


def older_commands_get_advice(lab):
    lab.alarms_expected = ('capacity-percent',)
    cluster, small = unequal_nodes(lab, capacity_percent=1,
                                   compatible_with='0.3.0')
    alarm = until('advice on all four limits', lambda: next(
        (text for text in small.status().alarms if 'shared_bytes' in text),
        None))
    lab.baton(cluster, *alarm.split('run baton ')[1].split())
    until('the alarm is over', lambda: not small.status().alarms)
    equal('namespaces', flood(Relay(cluster), 'open_session', in_own_namespace,
                              400)[0], NAMESPACES_FIT)
    cluster.level(list(cluster))
    cluster.same_state(list(cluster))


def identities_have_one_limit(lab):
    cluster, _ = unequal_nodes(lab)
    for at in range(40):
        lab.baton(cluster, 'auth', 'role', 'r%d' % at, '--allow', 'shop=read')
    # past a checkpoint
    flood(Relay(cluster), 'open_session', in_own_namespace, 64)
    cluster.level(list(cluster))
    cluster.same_state(list(cluster))


def outgrown_node_stops_and_returns(lab):
    """A node that restarts too small for the data doesn't block the others."""
    cluster, small = unequal_nodes(lab, capacity_percent=2)
    relay = Relay(cluster)
    count = NAMESPACES_FIT + 70
    equal('namespaces',
          flood(relay, 'open_session', in_own_namespace, count), (count, None))
    cluster.level(list(cluster))
    cluster.same_state(list(cluster))
    small.signal(signal.SIGTERM)
    small.process.ended()
    equal('exit code', small.start(capacity_percent=1).process.ended(), 1)
    assert 'more namespaces than capacity-percent = 1' in small.said()
    more = flood(relay, 'open_session',
                 lambda at: in_own_namespace(count + at), 64)
    equal('past a checkpoint', more, (64, None))
    small.start()
    cluster.level(list(cluster))
    cluster.same_state(list(cluster))


def peak_mib(node):
    with open('/proc/%d/status' % node.process.pid, encoding='utf-8') as file:
        return int(re.findall(r'VmHWM:\s*(\d+)', file.read())[0]) // 1024


def memory_limits_the_data(lab):
    limited(resource.RLIMIT_AS, 0)
    cluster = lab.cluster(size=1, memory_mb=128)
    node = cluster.nodes[1]
    count, refusal = flood(Relay(cluster), 'put_key', large_value, 4000)
    check_refusal(refusal, node, 'shared_bytes_max', 'memory-mb')
    assert count * 64000 > 16 * MIB, count
    assert peak_mib(node) < 128, peak_mib(node)
    check_serves(lab, cluster, 'u0')
    node.kill()
    cluster.start()
    check_serves(lab, cluster, 'u1')


def memory_limits_the_watched_groups(lab):
    limited(resource.RLIMIT_AS, 0)
    node = lab.cluster(size=1, memory_mb=128).leader()
    stream = wire.Stream(node.client)
    # Kept groups have no state to read; the watch waits for the last of them.
    watch = stream.call(watch={'namespace': 'acme', 'set': True,
                               'from': 1 << 40}).id
    for batch in range(32):
        stream.last_id = watch - 1
        answer = stream.call(watch={'namespace': 'acme', 'change': {
            'keep': ['%0128d' % (batch * 1024 + at) for at in range(1024)],
            'more': True}})
        if answer.watch.refused:
            break
    assert batch > 8 and 'memory' in answer.message, (batch, answer.message)


def defaults_fit_the_address_space(lab):
    cluster = lab.cluster(size=1, start=False)
    node = cluster.nodes[1]
    node.start(limits=limited(resource.RLIMIT_AS, SMALL_MIB))
    relay = Relay(cluster)
    _, refusal = flood(relay, 'put_key', large_value, 4000)
    check_refusal(refusal, node, 'shared_bytes_max', 'capacity-percent')
    check_serves(lab, cluster, 'u0')
    relay.close()
    node.kill()
    node.start(limits=limited(resource.RLIMIT_DATA, SMALL_MIB))
    _, refusal = flood(relay, 'put_key', large_value, 4000)
    check_refusal(refusal, node, 'shared_bytes_max', 'capacity-percent')
    check_serves(lab, cluster, 'u1')


def log_and_history_give_way(lab):
    """Each alone would outgrow the database's map."""
    limited(resource.RLIMIT_AS, 0)
    cluster = lab.cluster(size=1, **dict(SMALL, map_mb=16))
    node = cluster.nodes[1]
    most_mib = mapped_bytes(node) // MIB + 40
    node.kill()
    node.start(limits=limited(resource.RLIMIT_AS, most_mib))
    relay = Relay(cluster)
    equal('values', flood(relay, 'put_key', lambda at: large_value(0), 1000),
          (1000, None))
    equal('the history', relay.ask(get_events={'from': 5}).status, 'OK')
    names = [os.urandom(60).hex() for _ in range(256)]
    equal('keys', flood(relay, 'put_key', lambda at: {
        'group': path_of('acme/' + names[at % 16]), 'value': b'1',
        'key': names[at % 256] + names[at % 256 - 1]}, 10000, 128),
        (10000, None))
    until('old events are gone',
          lambda: relay.ask(get_events={'from': 5}).status == 'COMPACTED')


def two_gib_hold_a_million_users(lab):
    """Their settings take 0.9 GiB, beside 50,000 sessions."""
    cluster = lab.cluster(size=1, memory_mb=2048)
    limits = lab.baton(cluster, 'limits', 'set', 'shared_bytes_max=1GiB')
    equal('shared data', limits['shared_bytes_max'], 1024 * MIB)
    assert limits['sessions_max'] > 800000, limits  # with the longest names


def small_relay_serves_backends(lab: Lab) -> None:
    relay = Gateway(lab, lab.cluster(size=1))
    relay.start(limits=limited(resource.RLIMIT_DATA, 256))
    relay.device().grant()
    pid, write = relay.process.pid, {'user': 'alice', 'kind': 'k', 'data': 1}
    with open('/proc/%d/status' % pid, encoding='ascii') as file:
        used = int(re.findall(r'VmData:\s*(\d+)', file.read())[0]) << 10
    # The first call needs a thread, whose stack no longer fits.
    resource.prlimit(pid, resource.RLIMIT_DATA, (used + 2 * MIB, 256 * MIB))
    status, answer = relay.post('/v1/send', write)
    assert status == 503 and 'memory' in answer['message'], answer
    until('it logs why', lambda: relay.said('client_not_opened'))
    resource.prlimit(pid, resource.RLIMIT_DATA, (256 * MIB, 256 * MIB))
    relay.ok('/v1/send', **write)


if __name__ == '__main__':
    run([refusal_names_the_setting, small_node_runs,
         full_map_ends_with_a_sentence, small_follower_lowers_the_limits,
         older_commands_get_advice, identities_have_one_limit,
         outgrown_node_stops_and_returns, memory_limits_the_data,
         defaults_fit_the_address_space, log_and_history_give_way,
         memory_limits_the_watched_groups, two_gib_hold_a_million_users,
         small_relay_serves_backends])
