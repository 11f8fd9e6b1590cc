"""Two clusters behind one map: the command and relays pick the cluster by
the namespace, and one cluster's outage leaves the other's tabs alone."""
import os
import signal

from gateway import Gateway
from lab import equal, free_port, run, until

# A namespace of the default cluster, and one of the mapped cluster.
HOME, AWAY = 'acme', 'team-red'


def two_clusters(lab):
    """Returns the default cluster, the mapped one, and the map."""
    clusters = [lab.cluster(size=1, start=False, cluster=name)
                for name in ('first', 'second')]
    for cluster in clusters:
        cluster.nodes[1].start()
    for cluster in clusters:
        cluster.leader()
    return (*clusters, 'shop|team-*=' + clusters[1].endpoints())


def namespaces(lab, cluster, *more):
    """Returns the namespaces with sessions, without the relays' own."""
    return {one['group'].split('/')[0]
            for one in lab.sessions(cluster, *more)} - {'baton-relays'}


def the_command_picks_the_cluster(lab):
    first, second, text = two_clusters(lab)
    by_environment = lab.background(
        first, 'session', 'open', '--group', 'shop/alice', '--device', 'pc',
        '--tab', 'one', env={'BATON_CLUSTER_MAP': text})
    by_environment.wait(event='opened')
    lab.flags = ['--cluster-map', text]
    lab.session(first, HOME + '/alice', 'pc', 'one')
    equal('leader', lab.baton(first, 'leader', 'shop/alice')['session'],
          by_environment.id)
    lab.baton(first, 'policy', 'set', 'shop', '-', stdin='{"margin": 77}')
    # COMMAND asks the second cluster itself, without the map.
    lab.plain(first, 'elect', AWAY + '/job', '--', 'sh', '-c',
              '"$0" --endpoints "$1" verify "$BATON_SCOPE" "$BATON_EPOCH"',
              lab.command(first, [])[0], second.endpoints())
    equal('--cluster-of', namespaces(lab, first, '--cluster-of', AWAY),
          {'shop'})
    assert 'leave out --cluster-of' in lab.baton(
        first, 'leader', 'shop/alice', '--cluster-of', HOME, code=1)
    lab.flags = []
    equal('first', namespaces(lab, first), {HOME})
    equal('second', namespaces(lab, second), {'shop'})
    assert '77' in lab.plain(second, 'policy', 'get', 'shop')[0]
    assert '--cluster-map: "shop" is given twice' in lab.baton(
        first, 'leader', 'shop/alice', '--cluster-map',
        text + ',shop=' + first.endpoints(), code=1)


class Site:
    """Two relays, and in each namespace alice's devices `one` and `two` at
    the relays of those names. `one` leads."""

    def __init__(self, lab, first, text, **settings):
        self.relays = [
            Gateway(lab, first, name, cluster_map=text, **settings).start()
            for name in ('one', 'two')]
        self.devices = {HOME: [], AWAY: []}
        self.epochs = {}
        for namespace, devices in self.devices.items():
            for relay in self.relays:
                devices.append(relay.device(device=relay.settings['label'],
                                            claims={'ns': namespace}))
                grant = devices[-1].grant(
                    'LEVEL_DEVICE' if devices[1:] else 'LEVEL_GROUP')
                self.epochs.setdefault(namespace, grant.epoch)

    def until(self, what, condition):
        """Waits while all devices receive their frames."""
        def looked():
            for devices in self.devices.values():
                for device in devices:
                    device.stay()
            return condition()
        return until(what, looked)

    def heard(self, namespace, field):
        return [getattr(got, field) for device in self.devices[namespace]
                for got in device.heard if getattr(got, field) is not None]

    def mail_arrives(self, namespace, data):
        """The first messages may get lost before the relays are connected."""
        def arrived():
            if any(one.data == data
                   for one in self.heard(namespace, 'delivery')):
                return True
            self.devices[namespace][1].answer(send={
                'tab': 1, 'target': 'TARGET_LEADER', 'data': data})
            return False
        self.until('mail in ' + namespace, arrived)

    def mail_stays_in_its_namespace(self):
        for namespace in self.devices:
            self.mail_arrives(namespace, namespace.encode())
        for namespace in self.devices:
            equal('mail', {one.data for one in self.heard(namespace,
                                                          'delivery')},
                  {namespace.encode()})


def of_both(relay, name):
    return [relay.metric('%s{cluster="%s"}' % (name, cluster))
            for cluster in ('*', 'shop')]


def one_cluster_is_away(lab):
    first, second, text = two_clusters(lab)
    site = Site(lab, first, text)
    relay = site.relays[0]
    equal('first', namespaces(lab, first), {HOME})
    equal('second', namespaces(lab, second), {AWAY})
    site.mail_stays_in_its_namespace()
    equal('sessions', of_both(relay, 'sessions'), [1, 1])
    site.until('ready', lambda: relay.get('/readyz')[2] == b'ok\n')

    second.nodes[1].kill()
    site.until('its tabs learn of it', lambda: site.heard(AWAY, 'cluster')
               and relay.said(' cluster=shop cluster_away '))
    equal('stale', of_both(relay, 'stale'), [0, 1])
    status, _, body = relay.get('/readyz')
    equal('readyz', status, 200)
    assert b'cluster shop: no majority' in body, body
    equal('by namespace', [relay.get('/readyz/' + namespace)[0]
                           for namespace in (HOME, AWAY)], [200, 503])
    site.mail_arrives(HOME, b'still here')
    for field in ('cluster', 'go_away', 'revoke'):
        equal(field, site.heard(HOME, field), [])
    equal('epoch', int(lab.baton(first, 'leader', HOME + '/alice')['epoch']),
          site.epochs[HOME])
    newcomer = relay.device(user='bob')
    newcomer.grant('LEVEL_GROUP')
    newcomer.close()

    second.nodes[1].start()
    site.until('it is back', lambda: relay.said(' cluster=shop cluster_back'))
    newcomer = relay.device(user='bob', claims={'ns': 'shop'})
    newcomer.grant('LEVEL_GROUP')
    newcomer.close()


def relays_share_redis_and_stop(lab):
    """New clusters give out the same small leases, which name the channels."""
    port = free_port()
    server = lab.spawn('redis-server', [
        'redis-server', '--bind', '127.0.0.1', '--port', str(port), '--dir',
        lab.folder, '--save', ''], os.path.join(lab.folder, 'redis.log'))
    first, _, text = two_clusters(lab)
    until('Redis is there', lambda: 'Ready to accept' in server.said())
    site = Site(lab, first, text, backplane='redis://127.0.0.1:%d' % port)
    site.mail_stays_in_its_namespace()

    one, two = site.relays
    one.process.signal(signal.SIGTERM)
    for namespace, (old, _) in site.devices.items():
        old.wait('go away', lambda got: got.go_away is not None)
        old.close()
        moved = two.device(device='one', claims={'ns': namespace},
                           sessions=old.sessions, secret=old.secret)
        equal('epoch', moved.grant('LEVEL_GROUP').epoch,
              site.epochs[namespace])
    equal('exit code', one.process.ended(), 0)
    for cluster in ('*', 'shop'):
        assert one.said(' cluster=%s cluster_left sessions=handed_over'
                        % cluster), one.process.said()


run([the_command_picks_the_cluster, one_cluster_is_away,
     relays_share_redis_and_stop])
