"""Clients learn the members that their endpoints lack, and remember them."""
import pathlib
import signal

from gateway import Gateway
from home_folder import baton, says
from lab import Cluster, Lab, Node, equal, free_port, run, until
from members import add, advertise_elsewhere, newcomer, promote
from net import Net


def context_of(lab: Lab, node: Node) -> pathlib.Path:
    """Stores and chooses a context. Returns its file of members."""
    baton(lab, 'context', 'add', 'one', '--endpoints', node.client)
    settings, = pathlib.Path(lab.folder).rglob('one.conf')
    return settings.with_suffix('.conf.members')


def remembers(file: pathlib.Path, cluster: Cluster) -> bool:
    return file.exists() and all(
        node.client in file.read_text() for node in cluster)


def learn(lab: Lab, file: pathlib.Path, cluster: Cluster) -> None:
    until('the context has all members',
          lambda: baton(lab, 'member', 'list') and remembers(file, cluster))


def serves(relay: Gateway) -> None:
    until('a write', lambda: relay.post('/v1/state', {
        'op': 'set', 'user': 'alice', 'key': 'k', 'value': 1})[0] == 200)
    until('it is ready', lambda: relay.get('/readyz')[0] == 200)


def a_grown_cluster_needs_no_first_node(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    first = cluster.nodes[1]
    file, folder = context_of(lab, first), pathlib.Path(lab.folder)
    (folder / 'relay.conf').write_text('backplane = none\n')
    storing = Gateway(lab, cluster, config=folder / 'relay.conf').start()
    running = Gateway(lab, cluster, 'other', state_dir=folder / 'none').start()
    until('its log', lambda: running.said('members_not_stored'))
    watch = lab.background(cluster, 'watch', 'acme')
    watch.wait(event='synced')
    for number in (2, 3):
        node = newcomer(lab, cluster, number).start()
        add(lab, cluster, node, [first])
        promote(lab, cluster, node, [first])
    learn(lab, file, cluster)
    until('the relay has all members',
          lambda: remembers(folder / 'cluster-0.members', cluster))
    storing.process.kill()
    first.kill()

    serves(running)
    storing.log += '.again'
    serves(storing.start())
    lab.session(cluster, 'acme/alice', 'phone', 'after')
    watch.wait(tab='after')
    says(baton(lab, 'status'), *(node.client for node in cluster))
    baton(lab, 'member', 'remove', '1')
    until('it forgets the removed one', lambda: baton(lab, 'member', 'list')
          and file.read_text().count(first.client) == 1)


def only_members_are_used(lab: Lab) -> None:
    cluster = lab.cluster()
    first, second, _ = cluster
    file = context_of(lab, first)
    file.write_text(f'endpoints {first.client}\nconfig x\n1 2\n\0 3 ')
    learn(lab, file, cluster)
    read = ('--timeout', '500ms', 'sessions', '--stale')
    first.signal(signal.SIGSTOP)
    baton(lab, '--timeout', '15s', 'sessions')
    first.kill()

    # Other endpoints may mean another cluster.
    baton(lab, '--endpoints', first.client, *read, code=3)
    settings = file.with_suffix('')
    before = settings.read_text()
    settings.write_text(f'endpoints = 127.0.0.1:{free_port()}\n')
    baton(lab, *read, code=3)
    settings.write_text(before)

    # A cluster of the same name has the same id.
    for node in cluster.running():
        node.kill()
    other = lab.cluster(size=1, start=False)
    other.nodes[1].start(clients='1=' + second.client)
    other.leader()
    says(baton(lab, *read, code=3), first.client)
    equal('requests to the other cluster',
          other.nodes[1].metrics()['baton_requests_total'], 0)
    baton(lab, 'context', 'remove', 'one')
    assert not file.exists()


def a_client_leaves_its_only_endpoint(lab: Lab) -> None:
    """That node is cut off, and another one's address is unreachable."""
    lab.alarms_expected = ('a deposed leader is still sending',)
    cluster = lab.cluster(start=False)
    first, *others = cluster
    advertise_elsewhere(cluster, others[:1])
    net = Net(cluster)
    cluster.start()
    watch = lab.background(cluster, 'watch', 'acme', nodes=[first])
    watch.wait(event='synced')
    file = context_of(lab, first)
    until('it knows the third', lambda: baton(lab, 'sessions', '--stale')
          and file.exists() and others[1].client in file.read_text())
    net.isolate(first, others)
    cluster.leader(others)
    lab.session(cluster, 'acme/alice', 'phone', 'after', nodes=[first])
    watch.wait(tab='after')


if __name__ == '__main__':
    run([a_grown_cluster_needs_no_first_node, only_members_are_used,
         a_client_leaves_its_only_endpoint])
