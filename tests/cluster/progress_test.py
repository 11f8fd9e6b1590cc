"""Watches and pages go on while a node stays half broken, or they are told."""
from disk import Disk
from gateway import Gateway
from lab import equal, run, until
from members import advertise_elsewhere
from net import Net
from shared_data import data_of, join
from sse import Stream


def lead(lab, cluster, node):
    lab.transfer(cluster, node.id, timeout='20s')
    until('the transfer', lambda: cluster.leader() is node)


def send(relay, data):
    until('a kept message', lambda: relay.post('/v1/send', {
        'user': 'alice', 'data': data, 'id': data})[0] == 200)


def the_leaders_disk_hangs(lab):
    cluster, disk = lab.cluster(start=False), Disk(lab)
    first, *others = cluster
    for node in cluster:
        node.start(env=disk.env if node is first else None)
    lead(lab, cluster, first)
    relay = Gateway(lab, cluster).start()
    stream = Stream(relay.address, '?types=message')
    stream.until('synced')
    assert 'no-transform' in stream.answer.getheader('Cache-Control')
    page = join(relay, 'phone')
    assert first.status().watches >= 2

    disk.stall()
    send(relay, 'before')
    until('another leader', lambda: cluster.find_leader(others))
    send(relay, 'after')
    page.knows('the message', lambda: b'after' in b''.join(data_of(page)))
    stream.until('message')
    stream.until('message')
    equal('/readyz', first.get('/readyz')[::2],
          (503, 'not ready: its disk hangs\n'))
    until('its log', lambda: 'disk, which hangs' in first.said())
    stale = lab.baton(cluster, 'leader', 'acme/alice', '--stale', nodes=[first])
    assert stale['age_ms'] >= 3 * int(first.settings['election-ms']), stale

    disk.release()
    until('it is ready again', lambda: first.get('/readyz')[0] == 200)


def a_follower_hears_but_cannot_answer(lab):
    cluster = lab.cluster(start=False)
    net = Net(cluster)
    first, *others = cluster
    advertise_elsewhere(cluster, others)
    cluster.start()
    lead(lab, cluster, others[0])
    lab.session(cluster, 'acme/alice', 'phone', 'before')
    free, bound = [lab.background(cluster, 'watch', 'acme', nodes=nodes)
                   for nodes in (None, [first])]
    free.wait(tab='before')
    bound.wait(tab='before')

    for other in others:
        net.cut(first.id, other.id)
    until('the watch without another node is told',
          lambda: '"age_ms"' in bound.process.said(), 60)
    lab.session(cluster, 'acme/alice', 'phone', 'after', nodes=others)
    free.wait(tab='after')
    until('it is not ready', lambda: first.get('/readyz')[0] == 503)
    net.heal()
    bound.wait(tab='after')


if __name__ == '__main__':
    run([the_leaders_disk_hangs, a_follower_hears_but_cannot_answer])
