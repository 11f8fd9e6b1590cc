"""Links that recover after a long cut. The cluster must work again as soon as
it can elect a leader.

Each node has its own network namespace, so the kernels on both sides of a cut
act as on real hosts: they retransmit at growing intervals."""
import contextlib
import os
import signal
import subprocess
import sys
import time

sys.path.append(os.path.join(os.path.dirname(__file__), '..', 'fault'))

import hosts
import ws
from gateway import SECRET, Pair
from lab import Relay, Session, Skip, run, until
from redis_server import Server

HERE = os.path.dirname(os.path.abspath(__file__))
PAGE = os.path.join(HERE, 'page.mjs')
WITNESS = os.path.join(HERE, 'backoff_witness.py')
SPACE = None


def networked(lab):
    """Returns a cluster of three nodes, each on its own host."""
    if SPACE is None:
        raise Skip(hosts.missing())
    while len(SPACE.hosts) < 3 * (len(lab.clusters) + 1):
        SPACE.host()
    return lab.cluster(hosts=SPACE.hosts[3 * len(lab.clusters):])


def between(some, others):
    """Returns both directions of each link between the two groups."""
    return {pair for one in some for other in others if one is not other
            for pair in ((one.host, other.host), (other.host, one.host))}


@contextlib.contextmanager
def long_cut(links, host, node):
    """Cuts the links, which include the one from `host` to `node`. Heals them
    after the block, once TCP has backed off."""
    with subprocess.Popen(host.prefix + [sys.executable, WITNESS, node.http],
                          stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as witness:
        witness.stdout.readline()
        SPACE.cut(links)
        yield
    assert witness.returncode == 0, 'TCP did not back off'
    SPACE.cut([])


def nodes_recover(lab):
    """In one cluster, all links are cut. In the other one, a follower is
    cut off, and is needed as soon as it is back."""
    whole, torn = networked(lab), networked(lab)
    relays = [Relay(cluster) for cluster in (whole, torn)]
    for relay in relays:
        relay.open('acme/alice/laptop', 'before')
    leader = whole.leader()
    away, other = whole.followers()
    with long_cut(between(torn, torn) | between([away], [leader, other]),
                  away.host, leader):
        until('all miss their leader', lambda: not any(
            node.status().leader for node in (away, *torn)))
    for relay in relays[1:]:
        relay.open('acme/alice/laptop', 'after')
    until('it follows again', lambda: away.status().leader == leader.id)
    leader.kill()
    relays[0].open('acme/alice/laptop', 'after')
    for cluster in (whole, torn):
        cluster.level()


def by_mesh(lab, cluster, ends):
    """Two relays that connect directly."""
    return Pair(lab, cluster, *({
        'host': end, 'mesh_listen': end.address + ':0'} for end in ends))


def by_redis(lab, cluster, end):
    server = Server(lab, '--protected-mode', 'no', host=end.address,
                    prefix=end.prefix).start()
    return Pair(lab, cluster, *({
        'host': SPACE.host(), 'backplane': server.url()} for _ in range(2)),
                user='bob')


def clients_recover(lab):
    """Other links: between relays, to Redis, from a page to its relay, from
    a client to its nodes."""
    cluster = networked(lab)
    away, server, *ends = [SPACE.host() for _ in range(4)]
    first = lab.session(cluster, 'acme/dave', 'laptop', 'first')
    first.wait(role='leader', scope='acme/dave')
    second = lab.session(cluster, 'acme/dave', 'phone', 'second',
                         '--ttl', '60s', host=away)
    mesh = by_mesh(lab, cluster, ends)
    page = Session(lab, lab.spawn(
        'page', away.prefix + [
            'node', PAGE, 'ws://' + mesh.relays[0].address,
            ws.token(SECRET, 'carol')],
        os.path.join(lab.folder, 'page.log'), stdout=subprocess.PIPE))
    mesh.until('the page is online', lambda: page.find(state='online'))
    redis = by_redis(lab, cluster, server)
    ways = [(pair, sender) for pair in (mesh, redis) for sender in (0, 1)]

    def all_arrive():
        for pair, sender in ways:
            pair.arrives(sender)

    def both(one, others):
        return {pair for other in others
                for pair in ((one, other), (other, one))}

    all_arrive()
    with long_cut(both(ends[0], ends[1:])
                  | both(server, [relay.host for relay in redis.relays])
                  | both(away, ends + [node.host for node in cluster]),
                  away, cluster.nodes[1]):
        # TCP retransmits data sent into a cut at growing intervals.
        for pair, sender in ways:
            pair.devices[sender].send(send=pair.mail(sender))
        page.wait(60, state='offline')
    healed = time.monotonic()
    first.process.signal(signal.SIGTERM)
    all_arrive()
    second.wait(role='leader', scope='acme/dave')
    until('the page is online again', lambda: (
        lambda at, line: line['state'] == 'online' and at > healed)(
            *page.lines[-1]))


if __name__ == '__main__':
    if hosts.enter():
        SPACE = hosts.Space()
    run([nodes_recover, clients_recover])
