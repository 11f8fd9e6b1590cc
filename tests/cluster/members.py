"""Nodes that are added to a running cluster."""
from lab import Cluster, Node, free_port, until


def tell(settings, node):
    """Sets the node's current addresses in these settings."""
    for name, address in (('peers', node.peer), ('clients', node.client),
                          ('http', node.http)):
        kept = [part for part in settings[name].split(',')
                if not part.startswith('%d=' % node.id)]
        settings[name] = ','.join(kept + ['%d=%s' % (node.id, address)])


def advertise_elsewhere(cluster: Cluster, nodes: list[Node]) -> None:
    """Lets these nodes name a closed port for clients, as behind a NAT. A
    client then reaches them only if they are among its endpoints."""
    for node in nodes:
        closed = '127.0.0.1:%d' % free_port()
        node.settings['listen-client'] = node.client
        for one in cluster:
            one.settings['clients'] = one.settings['clients'].replace(
                node.client, closed)


def newcomer(lab, cluster, number, host=None):
    """Creates a node that waits until the cluster adds it."""
    model = next(iter(cluster))
    node = Node(lab, number, model.folder, host)
    node.settings = dict(model.settings, id=number, data=node.data, join=1)
    tell(node.settings, node)
    cluster.nodes[number] = node
    return node


def add(lab, cluster, node, asked):
    return lab.baton(cluster, 'member', 'add', node.id, '--peer', node.peer,
                     '--client', node.client, '--http', node.http,
                     nodes=asked)


def promote(lab, cluster, node, asked):
    """Waits for the leader's view of the learner: a learner may apply
    entries before it has acknowledged them."""
    def acknowledged():
        status = cluster.leader(asked).status()
        return any(one.id == node.id and one.match >= status.self.commit
                   for one in status.nodes)
    until('the leader knows that it has caught up', acknowledged)
    lab.baton(cluster, 'member', 'promote', node.id, nodes=asked)
