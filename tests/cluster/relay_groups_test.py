"""A relay watches only the groups that it serves."""
import signal

import release
import ws
from gateway import Gateway
from lab import Relay, equal, run, until
from sse import Stream

# more than libbaton sends in one request
MANY = 520


def watched(nodes):
    return sum(node.metrics()['baton_watched_groups'] for node in nodes)


def wholes(device):
    return sum(got.view is not None and got.view.whole for got in device.heard)


def viewer(relay, user):
    device = relay.device(user, 'viewer', ())
    device.knows('a view', lambda: wholes(device))
    return device


def the_set_moves_to_another_node_without_a_gap(lab):
    cluster = lab.cluster()
    relay, client = Gateway(lab, cluster).start(), Relay(cluster)
    client.open('acme/bob/laptop', 'one')
    others = [relay.device('user%d' % n, tabs=()) for n in range(MANY)]
    alice = viewer(relay, 'alice')
    equal('groups', watched(cluster), len(others) + 1)
    next(node for node in cluster if watched([node])).kill()
    client.open('acme/alice/phone', 'one')
    alice.knows('the phone', lambda: 'phone' in alice.group)
    equal('whole views', wholes(alice), 1)
    equal('groups', watched(cluster.running()), len(others) + 1)
    lab.baton(cluster, 'forget', 'acme/alice')
    try:
        alice.knows('the end', lambda: False)
    except ws.Closed as closed:
        equal('reason', closed.reason, 'the user was erased')


def a_full_node_refuses_only_further_groups(lab):
    """The relay's lease and its list of relays take two watches."""
    cluster = lab.cluster(size=1, watches_max=3)
    relay, client = Gateway(lab, cluster).start(), Relay(cluster)
    alice = viewer(relay, 'alice')
    others = [relay.device('user%d' % n, tabs=()) for n in range(3 * 16)]
    until('the relay tells', lambda: relay.said('raise watches-max'))
    client.open('acme/alice/phone', 'one')
    alice.knows('the phone', lambda: 'phone' in alice.group)
    equal('whole views', wholes(alice), 1)
    cluster.nodes[1].kill()
    cluster.nodes[1].start(watches_max=4)
    for other in others:
        other.knows('a view', lambda other=other: wholes(other))


def a_relay_says_that_the_quota_leaves_it_no_watch(lab):
    cluster = lab.cluster(size=1)
    lab.baton(cluster, 'quota', 'set', 'acme', 'watches=1')
    relay = Gateway(lab, cluster).start()
    stream = Stream(relay.address, '?user=bob')
    stream.until('synced')
    alice = relay.device('alice', 'viewer', ())
    until('the relay tells', lambda: relay.said('quota allows 1 watches'))
    stream.close()
    alice.knows('a view', lambda: wholes(alice))


def a_stream_of_one_user_has_the_namespaces_ids(lab):
    cluster = lab.cluster(size=1)
    relay, client = Gateway(lab, cluster).start(), Relay(cluster)
    for user in ('alice', 'bob', 'carol'):
        client.open('acme/%s/laptop' % user, 'one')
    of_bob = Stream(relay.address, '?user=bob')
    of_bob.until('synced')
    equal('groups', watched(cluster), 1)
    equal('rows', relay.metric('watch_rows'), 3)
    of_all = Stream(relay.address)
    of_all.until('synced')
    # One revision ends the sessions of all three.
    client.command('close_lease', {})
    relay.ok('/v1/state', op='set', user='bob', key='end', value=1)
    equal('events', of_bob.until('state'), [
        one for one in of_all.until('state') if one.get('user') == 'bob'])


def older_nodes_send_the_whole_namespace(lab):
    older = release.programs('0.3.0')
    hold = {'compatible_with': '0.3.0'}
    cluster = lab.cluster(size=1, start=False)
    node = cluster.nodes[1].start(**hold)
    relay, client = Gateway(lab, cluster).start(), Relay(cluster)
    alice = viewer(relay, 'alice')
    for programs, name, settings in ((older, 'older', {}),
                                     (node.programs, 'newer', hold)):
        node.signal(signal.SIGTERM)
        node.process.ended()
        node.programs = programs
        node.start(**settings)
        # The state of this group needs several parts.
        for n in range(130):
            client.open('acme/%s/d%d' % (name, n), 'one')
        other = viewer(relay, name)
        other.knows('the state', lambda other=other: len(other.group) == 130)
        for device, user in ((alice, 'alice'), (other, name)):
            client.open('acme/%s/%s' % (user, name), 'one')
            device.knows('the event', lambda d=device, n=name: n in d.group)
        stream = Stream(relay.address, '?types=presence&user=alice')
        equal('users', {one.get('user') for one in stream.until('synced')},
              {'alice', None})
        stream.close()
    equal('whole views', wholes(alice), 1)


if __name__ == '__main__':
    run([the_set_moves_to_another_node_without_a_gap,
         a_full_node_refuses_only_further_groups,
         a_relay_says_that_the_quota_leaves_it_no_watch,
         a_stream_of_one_user_has_the_namespaces_ids,
         older_nodes_send_the_whole_namespace])
