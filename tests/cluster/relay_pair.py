"""Starts two relays that reach each other."""
import os

from gateway import Gateway
from lab import free_port, until


def redis(lab):
    """Starts a Redis server and returns its URL."""
    port = free_port()
    folder = os.path.join(lab.folder, 'redis')
    os.mkdir(folder)
    server = lab.spawn('redis-server', [
        'redis-server', '--bind', '127.0.0.1', '--port', str(port), '--dir',
        folder, '--save', ''], os.path.join(lab.folder, 'redis.log'))
    until('Redis is there', lambda: 'Ready to accept' in server.said())
    return 'redis://127.0.0.1:%d/lab' % port


def pair(lab, backplane='mesh', cluster=None):
    """Returns two relays that reach each other."""
    cluster = cluster or lab.cluster(size=1)
    relays = [Gateway(lab, cluster, name, backplane=backplane).start()
              for name in ('one', 'two')]
    # A relay's name is its lease, which it opens with its first session.
    sessions = [relay.device(user='first', device=relay.address.replace(
        ':', '-')) for relay in relays]
    for session in sessions:
        session.grant()
    # The mesh connects with its first message.
    needed = 'peers' if backplane == 'mesh' else 'peers_connected'
    until('they know how to reach each other', lambda: all(
        relay.metric(needed) == 1 for relay in relays))
    for session in sessions:
        session.close()
    return relays
