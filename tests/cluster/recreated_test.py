"""A cluster that starts again with empty disks is a different cluster, although
it has the same name and repeats revisions, lease ids and session ids."""
import os
import shutil
import signal
from typing import Any

import ws
from gateway import Gateway, Pair
from lab import Cluster, Lab, Node, Relay, await_log, equal, run, until
from members import add, newcomer
from offline import restore
from shared_data import cursor_of, join, keep
from sse import Stream

LONG = {'ttl_ms': 600000, 'long_right': True}


def wipe(*nodes: Node) -> None:
    for node in nodes:
        node.kill()
    for node in nodes:
        shutil.rmtree(node.data)


def recreate(cluster: Cluster) -> None:
    wipe(*cluster)
    cluster.start()


def identity(cluster: Cluster) -> int:
    until('all nodes have data', lambda: not any(
        node.status().bootstrap_pending for node in cluster.running()))
    (only,) = {node.status().bootstrap_id for node in cluster.running()}
    return int(only)


def lengthen(cluster: Cluster, entries: int) -> None:
    client = Relay(cluster)
    for number in range(entries):
        client.open('other/user%d/laptop' % number, 'one')


def succeed(relay: Gateway, path: str, **body: Any) -> Any:
    """A request may fail while the relay changes clusters."""
    def attempt() -> Any:
        status, answer = relay.post(path, body)
        return status == 200 and answer
    return until('an answer from ' + path, attempt, 60)


def write(lab: Lab, cluster: Cluster, relay: Gateway, key: str) -> None:
    succeed(relay, '/v1/state', op='set', user='alice', key=key, value=1)
    lab.baton(cluster, 'state', 'get', 'acme/alice', key)


def claims_grace(lab: Lab, cluster: Cluster) -> list[str]:
    text, _ = lab.plain(cluster, 'policy', 'get', 'baton-claims')
    return [line for line in text.splitlines() if 'session_grace_ms' in line]


def gaps(device: ws.Device) -> int:
    return sum(got.kept.gap for got in device.heard if got.kept)


def acknowledged_writes_are_stored(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    lengthen(cluster, 10)
    relay = Gateway(lab, cluster).start()
    write(lab, cluster, relay, 'old')
    last = cluster.leader().status().self.applied
    relay.process.signal(signal.SIGSTOP)
    recreate(cluster)
    # Each of the relay's lease ids now has an owner, and stored replies.
    for number, owner in enumerate([Relay(cluster) for _ in range(last)]):
        for tab in 'abc':
            owner.open('other/user%d/laptop' % number, tab)
    relay.process.signal(signal.SIGCONT)
    write(lab, cluster, relay, 'new')


def connected_clients_start_over(lab: Lab) -> None:
    for size in (1, 3, 5):
        cluster = lab.cluster(size=size)
        lengthen(cluster, 100)
        relay = Gateway(lab, cluster).start()
        stream = Stream(relay.address)
        stream.until('synced')
        page = join(relay, 'laptop')
        page.knows('a leader', lambda: page.leader and page.leader.epoch)
        keep(page, b'old')
        until('ready', lambda: relay.get('/readyz')[0] == 200)
        grace = claims_grace(lab, cluster)
        recreate(cluster)
        page.knows('the new cluster', lambda: gaps(page), 60)
        stream.until('reset')
        stream.until('synced')
        write(lab, cluster, relay, 'new')
        stream.until('state', key='new')
        until('ready', lambda: relay.get('/readyz')[0] == 200)
        equal('the policy for claims', claims_grace(lab, cluster), grace)
        for process in (relay.process, *cluster):
            process.kill()


def a_page_works_with_lower_revisions(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    lengthen(cluster, 200)
    both = Pair(lab, cluster, {}, {})
    page = both.devices[0]
    both.arrives()
    recreate(cluster)
    both.until('new terms', lambda: all(
        any(got.grant and got.grant.epoch < 200 for got in device.heard)
        for device in both.devices))
    both.arrives(0)
    both.arrives(1)
    # The page must prove that its write is newer than its other connection's.
    twin = both.relays[1].device(device='one', tabs=('twin',))
    for device in (twin, page):
        equal('a write',
              device.answer(put={'key': 'k', 'value': b'1'}).status, 'OK')


def old_cursors_are_refused_by_a_longer_log(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    relay = Gateway(lab, cluster).start()
    page, stream = join(relay, 'laptop'), Stream(relay.address)
    page.knows('its session', lambda: page.sessions)
    stream.until('synced')
    view = [got.view for got in page.heard if got.view and got.view.stream][-1]
    relay.process.kill()
    recreate(cluster)
    lengthen(cluster, 50)
    relay = Gateway(lab, cluster).start()
    equal('the stream', Stream(relay.address, after=stream.last_id)
          .until('synced')[0], {'type': 'reset', 'reason': 'recovered'})
    # Its session id is now another user's, whose tab has the same name.
    back = join(relay, 'laptop', cursor_of(page), seen=view, sessions={1: 30})
    equal('gaps', gaps(back), 1)
    back.knows('a new session', lambda: back.sessions[1] != 30)


def a_lock_has_one_holder(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    lengthen(cluster, 20)
    relay = Gateway(lab, cluster).start()

    def lock(count: int) -> dict[str, str]:
        handles = [succeed(relay, '/v1/sessions', op='open', user='job%d' % n,
                           **LONG)['session'] for n in range(count)]
        return {handle.split('.')[0]: handle for handle in handles}

    def leads(handle: str) -> bool:
        return bool(relay.post('/v1/sessions', {
            'op': 'renew', 'session': handle})[1].get('leads'))

    old = lock(10)
    recreate(cluster)
    new = lock(40)
    assert old.keys() & new.keys(), 'no session id was reused'
    equal('old holders', [one for one in old.values() if leads(one)], [])
    equal('locked out', [one for one in new.values() if not leads(one)], [])


def the_identity_outlasts_its_nodes(lab: Lab) -> None:
    cluster = lab.cluster(checkpoint_entries=32, log_keep_entries=16)
    first = identity(cluster)
    assert first != 0
    for node in cluster:
        node.kill()
    equal('without a leader or a checkpoint',
          cluster.nodes[1].start().status().bootstrap_id, first)
    cluster.nodes[1].kill()
    cluster.start()
    relay = Gateway(lab, cluster).start()
    lengthen(cluster, 150)
    lost = cluster.followers()[0]
    wipe(lost)
    lost.start().status()
    write(lab, cluster, relay, 'beside-an-empty-node')
    lab.baton(cluster, 'member', 'replace', lost.id)
    founders = list(cluster)
    added = newcomer(lab, cluster, 4).start()
    add(lab, cluster, added, founders)
    equal('after the catch-up', identity(cluster), first)
    await_log(added.process, 'snapshot_installed')
    assert not relay.said('another cluster')


def an_upgrade_keeps_the_identity(lab: Lab) -> None:
    cluster = lab.cluster(start=False)
    for node in cluster:
        node.start(**({'compatible_with': '0.5.0'} if node.id == 1 else {}))
    relay = Gateway(lab, cluster).start()
    cursor = cursor_of(join(relay, 'laptop'))
    equal('the stream', cursor['stream'], cluster.leader().status().cluster)
    for node in cluster:
        node.kill()
        node.start()
        cluster.leader()
    equal('the id', identity(cluster), 0)
    equal('gaps', gaps(join(relay, 'phone', cursor)), 0)
    recreate(cluster)
    write(lab, cluster, relay, 'new')
    page = join(relay, 'tablet', cursor)
    page.knows('the new cluster', lambda: gaps(page), 60)


def a_leftover_node_misleads_nobody(lab: Lab) -> None:
    cluster = lab.cluster()
    lengthen(cluster, 50)
    cluster.level()
    leftover, *others = cluster
    leftover.kill()
    os.rename(leftover.data, leftover.data + '.old')
    wipe(*others)
    current = identity(cluster.start())
    cluster.level()
    wipe(leftover)
    os.rename(leftover.data + '.old', leftover.data)
    leftover.start()
    until('it runs', lambda: 'another data directory' in leftover.said())
    equal('the others', cluster.leader(others).status().bootstrap_id, current)
    # The leftover node is each client's first endpoint.
    write(lab, cluster, Gateway(lab, cluster).start(), 'new')
    wipe(*cluster)  # their alarms are expected


def restores_and_bootstraps_alternate(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    node, path = cluster.nodes[1], os.path.join(lab.folder, 'backup')
    relay = Gateway(lab, cluster).start()
    lab.baton(cluster, 'snapshot', 'save', path)
    stream = Stream(relay.address)
    stream.until('synced')
    for number, restores in enumerate((True, True, False, True)):
        wipe(node)
        if restores:
            restore(node, path, '--yes')
        cluster.start()
        stream.until('reset')
        stream.until('synced')
        write(lab, cluster, relay, 'key%d' % number)


if __name__ == '__main__':
    run([acknowledged_writes_are_stored, connected_clients_start_over,
         a_page_works_with_lower_revisions,
         old_cursors_are_refused_by_a_longer_log, a_lock_has_one_holder,
         the_identity_outlasts_its_nodes, a_leftover_node_misleads_nobody,
         an_upgrade_keeps_the_identity, restores_and_bootstraps_alternate])
