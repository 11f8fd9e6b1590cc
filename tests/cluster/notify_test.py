"""What batond and baton-relay tell systemd, with a socket in its place."""
import os
import signal
import socket
import time

from gateway import Gateway
from lab import PATIENCE, equal, run, until

# Far below the units' period, so that a test sees several.
WATCHDOG_USEC = 400000


class Manager:
    """The socket that NOTIFY_SOCKET names."""

    def __init__(self, lab, abstract=False):
        self.name = os.path.join(lab.folder, 'notify')
        self.abstract = abstract
        self.env = {'NOTIFY_SOCKET': '@' * abstract + self.name,
                    'WATCHDOG_USEC': str(WATCHDOG_USEC)}
        self.socket = None
        self.listen()
        lab.undo.append(self.close)

    def listen(self):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind('\0' * self.abstract + self.name)
        self.socket.settimeout(PATIENCE)

    def close(self):
        self.socket.close()
        if os.path.exists(self.name):
            os.unlink(self.name)

    def next(self):
        return dict(line.split('=', 1)
                    for line in self.socket.recv(4096).decode().split('\n'))

    def wait(self, name, words):
        """Returns the first datagram whose field `name` has the words. It
        doesn't pause, because a full socket would drop the last one."""
        deadline = time.monotonic() + PATIENCE
        while True:
            said = self.next()
            if words in said.get(name, ''):
                return said
            assert time.monotonic() < deadline, (name, words, said)

    def pings_in_time(self):
        """The machine may delay some pings, but not all."""
        def in_time():
            self.next()
            started = time.monotonic()
            said = [self.next() for _ in range(4)]
            equal('pings', {one['WATCHDOG'] for one in said}, {'1'})
            return time.monotonic() - started < 2 * WATCHDOG_USEC / 1e6
        until('four pings in two periods', in_time)


def node_without_majority_is_started(lab):
    manager = Manager(lab)
    cluster = lab.cluster(start=False)
    node = cluster.nodes[1].start(env=manager.env)
    first = manager.next()
    equal('the first datagram', (first['READY'], first['WATCHDOG']), ('1', '1'))
    assert 'no Raft leader' in first['STATUS'], first
    equal('/healthz, at once', node.get('/healthz')[0], 200)
    manager.pings_in_time()
    cluster.nodes[2].start()
    cluster.nodes[3].start()
    manager.wait('STATUS', ' leads term ')
    node.signal(signal.SIGTERM)
    equal('exit code', node.process.ended(), 0)


def stop_is_announced(lab):
    manager = Manager(lab, abstract=True)
    del manager.env['WATCHDOG_USEC']
    node = lab.cluster(1, start=False).nodes[1].start(env=manager.env)
    manager.wait('READY', '1')
    node.signal(signal.SIGTERM)
    assert 'READY' not in manager.wait('STOPPING', '1')
    equal('exit code', node.process.ended(), 0)


def failed_start_is_not_ready(lab):
    manager = Manager(lab)
    node = lab.cluster(1, start=False).nodes[1]
    host, port = node.client.split(':')
    with socket.create_server((host, int(port))):
        equal('exit code', node.start(env=manager.env).process.ended(), 1)
    manager.socket.setblocking(False)
    try:
        raise AssertionError('it said %r' % manager.next())
    except BlockingIOError:
        pass


def manager_may_be_away(lab):
    """The node keeps serving, and finds a new socket of the same name."""
    manager = Manager(lab)
    cluster = lab.cluster(1, start=False)
    node = cluster.nodes[1].start(env=manager.env)
    manager.wait('READY', '1')
    manager.close()
    until('a warning', lambda: 'notify_failed' in node.said())
    cluster.leader()
    manager.listen()
    manager.wait('READY', '1')


def wrong_socket_is_a_warning(lab):
    for name in ('relative', '/' + 'x' * 200):
        cluster = lab.cluster(1, start=False)
        node = cluster.nodes[1].start(env={'NOTIFY_SOCKET': name})
        cluster.leader()
        until('a warning', lambda node=node: 'notify_failed' in node.said())


def relay_without_cluster_is_started(lab):
    manager = Manager(lab)
    cluster = lab.cluster(1, start=False)
    Gateway(lab, cluster).start(env=manager.env)
    first = manager.next()
    equal('READY', first['READY'], '1')
    assert 'clusters reached: 0 of 1' in first['STATUS'], first
    manager.pings_in_time()
    cluster.nodes[1].start()
    manager.wait('STATUS', 'clusters reached: 1 of 1')


def relay_asks_for_its_drain_window(lab):
    manager = Manager(lab)
    del manager.env['WATCHDOG_USEC']
    relay = Gateway(lab, lab.cluster(1), drain_ms=120000).start(env=manager.env)
    manager.wait('READY', '1')
    relay.process.signal(signal.SIGTERM)
    last = manager.wait('STOPPING', '1')
    assert int(last['EXTEND_TIMEOUT_USEC']) > 120e6, last
    equal('exit code', relay.process.ended(), 0)


if __name__ == '__main__':
    run([node_without_majority_is_started, stop_is_announced,
         failed_start_is_not_ready, manager_may_be_away,
         wrong_socket_is_a_warning, relay_without_cluster_is_started,
         relay_asks_for_its_drain_window])
