"""A device that reconnects gets each leader that it missed, from the same
relay or another one, or learns that the list is incomplete."""
import signal

from gateway import Gateway
from lab import equal, run, until


def led(device):
    """Returns the epochs of the group leaders that were reported to the
    device."""
    return [got.view.leader.epoch for got in device.heard
            if got.view is not None and got.view.leader is not None
            and got.view.leader.session]


def watcher(relay, seen=None):
    """Returns a device without tabs, and its first complete View, which is
    its cursor."""
    device = relay.device(device='watcher', tabs=(), seen=seen)
    view = device.wait('all of a view', lambda got: got.view is not None
                       and got.view.revision).view
    return device, view


def leader(lab, cluster):
    said = lab.baton(cluster, 'leader', 'acme/alice')
    return said['device'], int(said['epoch'])


def pass_on(lab, cluster, devices):
    """Closes the leading tab. Returns the epoch of the next leader."""
    name, epoch = leader(lab, cluster)
    devices.pop(name).send(leave={'tab': 1})
    until('another one leads', lambda: leader(lab, cluster)[1] > epoch)
    return leader(lab, cluster)[1]


def gather(relay, names):
    """Opens one after the other, so that the first one leads."""
    devices = {}
    for name in names:
        devices[name] = relay.device(device=name)
        devices[name].wait('a session', lambda got: got.state is not None
                           and got.state.session)
    return devices


def each_leader_is_reported_once(lab):
    cluster = lab.cluster()
    relay = Gateway(lab, cluster).start()
    devices = gather(relay, ['one', 'two', 'three', 'four', 'five'])
    devices['one'].grant('LEVEL_GROUP')
    away, _ = watcher(relay)
    here, _ = watcher(relay)
    here.knows('the leader', lambda: led(here))
    away.knows('the leader', lambda: led(away)[-1:] == led(here)[-1:])
    seen = [got.view for got in away.heard
            if got.view is not None and got.view.revision][-1]
    away.close()
    epochs = [pass_on(lab, cluster, devices) for _ in range(4)]
    back, view = watcher(relay, seen)
    back.knows('the current leader', lambda: led(back)[-1:] == epochs[-1:])
    equal('told', led(back), epochs)
    equal('all of them', view.recovered, True)
    here.knows('the current leader', lambda: led(here)[-1:] == epochs[-1:])
    equal('reported to a connected device', led(here)[-4:], epochs)


def cursors_work_at_other_relays(lab):
    cluster = lab.cluster()
    one = Gateway(lab, cluster, 'one').start()
    devices = gather(one, ['laptop', 'phone'])
    epoch = devices['laptop'].grant('LEVEL_GROUP').epoch
    device, seen = watcher(one)
    device.knows('the leader', lambda: led(device)[-1:] == [epoch])
    seen = [got.view for got in device.heard
            if got.view is not None and got.view.revision][-1]
    # The view has the full state, which shows that no other session has led
    # since.
    two = Gateway(lab, cluster, 'two').start()
    _, view = watcher(two, seen)
    equal('nothing missed', (view.whole, view.recovered), (True, True))
    epoch = pass_on(lab, cluster, devices)
    for relay in (one, two):
        _, view = watcher(relay, seen)
        equal('all told', view.recovered, True)
    # The group is empty, and this relay has never seen it, but the nodes have.
    devices['phone'].send(leave={'tab': 1})
    until('it is gone', lambda: not lab.sessions(cluster, 'acme'))
    back, view = watcher(Gateway(lab, cluster, 'three').start(), seen)
    equal('told', (led(back), view.recovered), ([epoch], True))


def a_node_that_has_started_since_knows_no_leaders(lab):
    cluster = lab.cluster(size=1, checkpoint_entries=100)
    node = cluster.nodes[1]
    one = Gateway(lab, cluster, 'one').start()
    devices = gather(one, ['laptop', 'phone'])
    devices['laptop'].grant('LEVEL_GROUP')
    _, seen = watcher(one)
    epoch = pass_on(lab, cluster, devices)
    # A start applies the entries after the checkpoint again.
    for n in range(100):
        one.ok('/v1/state', op='set', user='bob', key='k', value=n)
    until('a checkpoint', lambda: node.status().state_hash_index > epoch)
    node.signal(signal.SIGTERM)
    node.process.ended()
    node.start()
    _, view = watcher(Gateway(lab, cluster, 'two').start(), seen)
    equal('some missed', (view.whole, view.recovered), (True, False))


if __name__ == '__main__':
    run([each_leader_is_reported_once, cursors_work_at_other_relays,
         a_node_that_has_started_since_knows_no_leaders])
