"""Programs try every address of a host name, listen on every address, and
look names up again."""
import http.client
import signal
import socket

import alone
from alone import Hosts
from gateway import Gateway
from lab import PATIENCE, equal, free_port, until
from redis_server import Server, pair_by


def named(cluster):
    """Nodes know each other by host names, and listen on 127.0.0.1."""
    listen = {'peers': 'peer', 'clients': 'client'}
    for node in cluster:
        for setting, field in listen.items():
            node.settings[setting] = ','.join(
                '%d=n%d.test:%s' % (one.id, one.id,
                                    getattr(one, field).split(':')[1])
                for one in cluster)
            node.settings['listen-' + field] = getattr(node, field)
    cluster.endpoints = lambda nodes=None: ','.join(
        'n%d.test:%s' % (node.id, node.client.split(':')[1])
        for node in nodes or cluster)
    return cluster


class Silent:
    """An address that doesn't answer a SYN, because its queue is full."""

    def __init__(self, lab, host, port):
        self.sockets = [socket.socket()]
        self.sockets[0].bind((host, port))
        self.sockets[0].listen(0)
        for _ in range(3):
            one = socket.socket()
            one.setblocking(False)
            one.connect_ex((host, port))
            self.sockets.append(one)
        lab.undo.append(self.close)

    def close(self):
        for one in self.sockets:
            one.close()


def every_address_is_tried(lab):
    """Only the last address is the node's. The first one refuses
    connections, the second doesn't answer."""
    addresses = ['::1', '127.0.0.2', '127.0.0.1']
    Hosts(lab, n1=addresses, n2=addresses, n3=addresses, r1=addresses,
          r2=addresses)
    cluster = named(lab.cluster(start=False))
    for node in cluster:
        for address in (node.peer, node.client):
            Silent(lab, '127.0.0.2', int(address.split(':')[1]))
    cluster.start()
    equal('leader', lab.baton(cluster, 'status')['leader'],
          str(cluster.leader().id))
    devices = {}
    for name in ('r1', 'r2'):
        port = free_port()
        relay = Gateway(lab, cluster, name,
                        mesh_listen='127.0.0.1:%d' % port,
                        advertise='%s.test:%d' % (name, port)).start()
        devices[name] = relay.device(device=name)
        devices[name].grant()
    devices['r1'].knows('the other', lambda: 'r2' in devices['r1'].group)
    equal('sent', devices['r1'].answer(send={
        'target': 'TARGET_TAB', 'device': 'r2', 'name': 'one', 'tab': 1,
        'data': b'by name'}).status, 'OK')
    devices['r2'].wait('the message', lambda got: got.delivery is not None
                       and got.delivery.data == b'by name')


def reached(port):
    """Returns the loopback addresses that accept a connection."""
    found = []
    for host in ('127.0.0.1', '::1'):
        try:
            socket.create_connection((host, port), 5).close()
            found.append(host)
        except ConnectionRefusedError:
            pass
    return found


BOTH = ['127.0.0.1', '::1']
PLACES = (('localhost', BOTH), ('', BOTH), ('*', BOTH), ('[::]', BOTH),
          ('dual.test', BOTH), ('0.0.0.0', BOTH[:1]), ('127.0.0.1', BOTH[:1]),
          ('[::1]', BOTH[1:]))


def listens_where_it_says(lab):
    """Nodes and relays listen on every address of the name, at each of
    their ports."""
    Hosts(lab, dual=['127.0.0.1', '::1', '192.0.2.9'])
    for host, expected in PLACES:
        cluster = lab.cluster(size=1, start=False)
        node = cluster.nodes[1]
        for field in ('peer', 'client', 'http'):
            node.settings['listen-' + field] = '%s:%s' % (
                host, getattr(node, field).split(':')[1])
        if '127.0.0.1' not in expected:
            for setting, field in (('peers', 'peer'), ('clients', 'client')):
                node.settings[setting] = '1=[::1]:%s' % getattr(
                    node, field).split(':')[1]
            cluster.endpoints = lambda node=node: node.settings[
                'clients'][2:]
        node.start()
        cluster.leader()
        for field in ('peer', 'client', 'http'):
            equal('%s at %s' % (field, host), reached(
                int(getattr(node, field).split(':')[1])), expected)
        for address in expected:
            connection = http.client.HTTPConnection(
                address, int(node.http.split(':')[1]), timeout=PATIENCE)
            for _ in range(2):
                connection.request('GET', '/healthz')
                answer = connection.getresponse()
                equal('HTTP at ' + address, (answer.status, answer.read()[:2]),
                      (200, b'ok'))
            connection.close()
        mesh = free_port()
        relay = Gateway(lab, cluster, 'relay', advertise='127.0.0.1:%d' % mesh,
                        mesh_listen='%s:%d' % (host, mesh))
        port = int(relay.address.split(':')[1])
        relay.settings['listen'] = '%s:%d' % (host, port)
        relay.start()
        equal('relay at ' + host, reached(port), expected)
        equal('mesh at ' + host, reached(mesh), expected)
        relay.process.kill()
        node.kill()


def a_taken_address_is_an_error(lab):
    """If another program uses one of the addresses, the node doesn't start
    with the rest."""
    Hosts(lab)
    with socket.socket(socket.AF_INET6) as taken:
        taken.bind(('::1', 0))
        taken.listen()
        port = taken.getsockname()[1]
        cluster = lab.cluster(size=1, start=False)
        node = cluster.nodes[1]
        for field in ('peer', 'client', 'http'):
            node.start(**{'listen_' + field: 'localhost:%d' % port})
            equal('exit code', node.process.ended(), 1)
            assert 'localhost:%d' % port in node.said() \
                and 'in use' in node.said(), node.said()


def move(node, host):
    for field in ('peer', 'client'):
        node.settings['listen-' + field] = '%s:%s' % (
            host, getattr(node, field).split(':')[1])


def a_name_is_looked_up_again(lab):
    """Containers restart one after the other with new addresses. Nodes and
    relays find them by name."""
    names = {'n%d' % number: ['127.0.0.%d' % number] for number in (1, 2, 3)}
    hosts = Hosts(lab, **names)
    cluster = named(lab.cluster(start=False))
    for node in cluster:
        move(node, '127.0.0.%d' % node.id)
    cluster.start()
    relay = Gateway(lab, cluster).start()
    until('the cluster answers', lambda: relay.get('/readyz')[0] == 200)
    for node in cluster:
        node.kill()
        address = '127.0.1.%d' % node.id
        hosts.set(**{'n%d' % node.id: [address]})
        move(node, address)
        node.start()
        cluster.leader()
        cluster.level()
    until('the relay found them', lambda: relay.get('/readyz')[0] == 200)
    relay.device().grant()


def no_name_server_answers(lab):
    """A lookup that gets no answer delays nothing else."""
    names = {'n%d' % number: ['127.0.0.1'] for number in (1, 2, 3)}
    hosts = Hosts(lab, **names)
    cluster = named(lab.cluster())
    hosts.set(n3=[])
    with open('/etc/resolv.conf', 'w', encoding='utf-8') as file:
        file.write('nameserver 127.0.0.1\n')
    silent = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    silent.bind(('127.0.0.1', 53))
    lab.undo.append(silent.close)
    for node in cluster:
        node.kill()
    here = [cluster.nodes[1], cluster.nodes[2]]
    for node in here:
        node.start()
    leader = cluster.leader(here)
    until('the third is looked up', lambda: b'\2n3\4test' in silent.recv(512))
    equal('leader', lab.baton(cluster, 'status')['leader'], str(leader.id))
    relay = Gateway(lab, cluster).start()
    relay.device().grant()
    for process in [relay.process] + [node.process for node in here]:
        process.signal(signal.SIGTERM)
        equal('exit code', process.ended(), 0)


def redis_fails_over(lab):
    """The name gets a new address while the old server still runs. When its
    sending connection moves, a relay must not keep listening at the old
    server."""
    hosts = Hosts(lab, redis=['127.0.0.1'])
    old = Server(lab).start()
    new = Server(lab, host='127.0.0.2', port=old.port).start()
    pair = pair_by(lab, 'redis://redis.test:%d/lab' % old.port)
    pair.arrives()
    hosts.set(redis=['127.0.0.2'])
    old.said('client', 'kill', 'type', 'normal')
    pair.until('all listen at the new one', lambda: len(
        new.said('pubsub', 'shardchannels').split()) == 2)
    pair.arrives()


if __name__ == '__main__':
    alone.run([every_address_is_tried, listens_where_it_says,
               a_taken_address_is_an_error, a_name_is_looked_up_again,
               no_name_server_answers, redis_fails_over])
