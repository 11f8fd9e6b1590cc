"""Relays that reach each other through Redis. Mail arrives; while it can't,
the log and /readyz report that."""
import os
import re
import shutil
import socket

import release
import wire
from authority import Authority
from gateway import Gateway, Pair
from lab import Lab, Skip, equal, free_port, run, until
from redis_server import REDIS, Server, pair_by

SLOTS = 16384
USER = 'relay:PASSWORD@'


class Shards:
    """A Redis Cluster of three masters, each with this many replicas."""

    def __init__(self, lab, replicas=0, **options):
        self.servers = [Server(
            lab, '--cluster-enabled', 'yes', '--cluster-node-timeout', '1000',
            '--cluster-port', str(free_port()), **options).start()
            for _ in range(3 + 3 * replicas)]
        first = self.servers[0]
        made = first.said(
            '--cluster', 'create', *('%s:%d' % (one.host, one.port)
                                     for one in self.servers),
            '--cluster-replicas', str(replicas), '--cluster-yes')
        assert 'All %d slots covered' % SLOTS in made, made
        until('the cluster is made', lambda: all(
            'cluster_state:ok' in one.said('cluster', 'info')
            for one in self.servers))
        until('replicas are in sync', lambda: all(
            'master_link_status:up' in one.said('info', 'replication')
            for one in self.servers[3:]))

    def owner(self, slot):
        """Returns the master of the slot, according to the running servers."""
        for one in self.servers:
            if one.process.running():
                for line in one.said('cluster', 'nodes').splitlines():
                    words = line.split()
                    ranges = [part.split('-') for part in words[8:]
                              if part[0] != '[']
                    if 'fail' not in words[2].split(',') and any(
                            int(part[0]) <= slot <= int(part[-1])
                            for part in ranges):
                        port = int(words[1].split('@')[0].split(':')[-1])
                        return next(other for other in self.servers
                                    if other.port == port)
        return None

    def move(self, slot, target):
        name = target.said('cluster', 'myid')
        source = self.owner(slot)
        for one in [target, source] + self.servers:
            equal('moved', one.said('cluster', 'setslot', str(slot), 'node',
                                    name), 'OK')


def ready(*relays: Gateway) -> None:
    until('they are ready', lambda: all(
        relay.get('/readyz')[2] == b'ok\n' for relay in relays))


def all_arrive(pair: Pair) -> None:
    """Between ready relays, not even the first message is lost."""
    pair.until('they know each other', lambda: all(
        relay.metric('peers') == 1 and relay.metric('receives_mail') == 1
        for relay in pair.relays))
    ready(*pair.relays)
    for sender in (0, 1) * 5:
        mail = pair.mail(sender)
        equal('sent', pair.devices[sender].answer(send=mail).status, 'OK')
        pair.devices[1 - sender].wait(
            'it', lambda got, mail=mail: got.delivery is not None
            and got.delivery.data == mail['data'])


def not_ready(relay: Gateway, cause: str) -> None:
    until('the log names ' + cause, lambda: re.search(
        'redis_down .*' + cause, relay.process.said()))
    until('/readyz points to it', lambda: b'redis_down' in relay.get(
        '/readyz')[2])
    equal('/readyz', relay.get('/readyz')[0], 503)


def slots_move(lab):
    """When a slot moves, Redis ends the subscriptions of its channels."""
    shards = Shards(lab)
    pair = pair_by(lab, shards.servers[0].url())
    pair.arrives()
    channel = 'lab:%d' % pair.relays[1].metric('lease')
    slot = int(shards.servers[0].said('cluster', 'keyslot', channel))
    for target in shards.servers * 2:
        if target is not shards.owner(slot):
            shards.move(slot, target)
            pair.arrives()


def told(relay, words, mail):
    """Checks what the log, /readyz and /metrics report about mail."""
    until('it says ' + words, lambda: relay.said(words))
    until('/readyz says so', lambda: ("don't reach this one" in relay.get(
        '/readyz')[2].decode()) != mail)
    if mail:
        ready(relay)
    else:
        equal('/readyz', relay.get('/readyz')[0], 503)
    equal('receives', relay.metric('receives_mail'), int(mail))


def masters_die(lab):
    """Kills the master of a relay's channel, then the one that the relays
    were configured with. Replicas replace them."""
    shards = Shards(lab, replicas=1)
    told_of = shards.servers[0]
    pair = pair_by(lab, told_of.url())
    channel = 'lab:%d' % pair.relays[1].metric('lease')
    slot = int(told_of.said('cluster', 'keyslot', channel))
    pair.arrives()
    owner = shards.owner(slot)
    owner.process.kill()
    pair.until('a replica leads', lambda: shards.owner(slot)
               not in (owner, None))
    pair.arrives()
    owner.start()
    pair.until('it is back', lambda: 'master_link_status:up'
               in owner.said('info', 'replication'))
    told_of.process.kill()
    pair.until('a replica leads', lambda: shards.owner(slot)
               not in (told_of, None))
    pair.arrives()


def a_server_restarts(lab):
    server = Server(lab).start()
    pair = pair_by(lab, server.url())
    for _ in range(3):
        pair.arrives()
        server.process.kill()
        for relay in pair.relays:
            told(relay, 'redis_down', False)
        server.start()
    pair.arrives()
    for relay in pair.relays:
        told(relay, 'redis_up', True)


def rights_are_taken(lab):
    """An ACL changes at run time. The rights that docs/reference/redis.md lists are
    enough."""
    server = Server(lab).start()

    def may(*rules):
        equal('ACL', server.said('acl', 'setuser', 'relay', 'reset', 'on',
                                 '>word', *rules), 'OK')
    commands = ('+ping', '+spublish', '+ssubscribe', '+sunsubscribe',
                '+cluster|slots')
    may(*commands, '&lab:*')
    pair = pair_by(lab, server.url('relay:word@'))
    one, two = pair.relays
    pair.arrives()
    for relay in pair.relays:
        assert not relay.said('redis_down'), relay.process.said()
    may(*commands)
    told(two, 'use=receive why="NOPERM', False)
    may(*commands, '&lab:*')
    pair.arrives()
    told(two, 'redis_up', True)
    may('+ssubscribe', '+sunsubscribe', '+ping', '&lab:*')
    until('the log has it', lambda: pair.devices[0].answer(send={
        'target': 'TARGET_TAB', 'device': 'two', 'name': 'one', 'tab': 1,
        'data': b'x'}) and re.search('use=send why="NOPERM .*spublish',
                                     one.process.said()))
    equal('connected', one.metric('peers_connected'), 0)
    not_ready(one, 'NOPERM')
    equal('sends', one.metric('sends_mail'), 0)
    equal('the sender knows', pair.devices[0].answer(
        send=pair.mail(0)).status, 'UNAVAILABLE')
    may(*commands, '&lab:*')
    pair.arrives()
    until('connected', lambda: one.metric('peers_connected') == 1)
    for relay in pair.relays:
        lines = relay.process.said().count('redis_down')
        assert lines < 10, relay.process.said()


def managed_servers(lab: Lab) -> None:
    """They lack commands, and their URLs name a database."""
    server = Server(lab, '--rename-command', 'CLUSTER', '',
                    '--rename-command', 'HELLO', '').start()
    server.allow()
    pair = pair_by(lab, server.url(USER, '/0'), server.url(USER, ''))
    all_arrive(pair)
    other = Gateway(lab, lab.cluster(size=1),
                    backplane=server.url(USER, '/3')).start()
    ready(other)
    equal('channels', server.channels(), ['baton', 'baton', 'baton:3'])
    for relay in pair.relays + [other]:
        assert not relay.said('redis_down'), relay.process.said()


def numbers_were_prefixes(lab: Lab) -> None:
    """A relay of the first release takes /0 for the prefix `0`. Its ACL may
    allow nothing else."""
    older = os.path.join(release.programs(release.FIRST), 'baton-relay')
    server = Server(lab).start()
    for rules in (['&0:*'], ['resetchannels', '&0:*']):
        server.allow(*rules)
        settings = {'backplane': server.url(USER, '/0')}
        for first in ({'program': older}, {}):
            pair = Pair(lab, lab.cluster(size=1), {**settings, **first},
                        settings)
            pair.arrives(0)
            pair.arrives(1)
            ready(*pair.relays)


def loopback_six() -> str:
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(('::1', 0))
    except OSError as error:
        raise Skip('this machine has no IPv6') from error
    return '::1'


def find_shards(lab: Lab, **options: str) -> None:
    """Both channels are in other shards than that of the URL, and the relays
    have only the manual's rights."""
    shards = Shards(lab, **options)
    first, *others = shards.servers
    for server in shards.servers:
        server.allow()
    pair = pair_by(lab, first.url(USER, ''))
    all_arrive(pair)
    slots = [int(first.said('cluster', 'keyslot',
                            'baton:%d' % relay.metric('lease')))
             for relay in pair.relays]
    for slot, target in zip(slots, others):
        if target is not shards.owner(slot):
            shards.move(slot, target)
    pair.until('they listen there', lambda: all(
        server.channels() == ['baton'] for server in others))
    all_arrive(pair)

    # One shard turns the relays away; the URL's node still answers.
    equal('ACL', others[1].said('acl', 'deluser', 'relay'), '1')
    not_ready(pair.relays[0], ':%d use=send why="WRONGPASS' % others[1].port)
    equal('the sender knows', pair.devices[0].answer(
        send=pair.mail(0)).status, 'UNAVAILABLE')
    others[1].allow()
    all_arrive(pair)


def shards_on_ipv6(lab: Lab) -> None:
    find_shards(lab, host=loopback_six())


def sentinel(lab: Lab, program: str = REDIS) -> Server:
    settings = os.path.join(lab.folder, 'sentinel.conf')
    with open(settings, 'w', encoding='utf-8'):
        pass
    return Server(lab, settings, '--sentinel', program=program).start()


def useless_servers(lab: Lab) -> None:
    """A relay that can't deliver isn't ready, even before its first mail."""
    cluster = lab.cluster(size=1)
    watcher = sentinel(lab)
    mute, deaf = Server(lab).start(), Server(lab).start()
    mute.allow('-spublish')
    deaf.allow('-ssubscribe')
    old = Server(lab, '--rename-command', 'SPUBLISH', '',
                 '--rename-command', 'AUTH', '').start()
    empty = Server(lab, '--cluster-enabled', 'yes', '--cluster-port',
                   str(free_port())).start()
    relays = [(Gateway(lab, cluster, backplane=url, mesh=number).start(), cause)
              for number, (url, cause) in enumerate([
                  (watcher.url(), 'Sentinel'),
                  (watcher.url(USER), 'Sentinel'),
                  (mute.url(USER, ''), "NOPERM .*'spublish'"),
                  (deaf.url(USER, ''), "NOPERM .*'ssubscribe'"),
                  (deaf.url(USER), 'NOPERM .*channel'),
                  (deaf.url('relay:other@'), 'WRONGPASS'),
                  (old.url(), 'SPUBLISH is unknown'),
                  (old.url(USER), 'AUTH is unknown'),
                  (empty.url(), 'CLUSTERDOWN')])]
    for relay, cause in relays:
        not_ready(relay, cause)
        assert not relay.said('PASSWORD'), relay.process.said()
    lenient = Gateway(lab, cluster, backplane=mute.url(USER, ''),
                      ready_without_redis=1).start()
    until('ready, with a remark', lambda: re.match(
        b'ok, but .*redis_down', lenient.get('/readyz')[2]))
    equal('/readyz', lenient.get('/readyz')[0], 200)


def a_primary_becomes_a_replica(lab: Lab) -> None:
    """Its connections stay open, but messages to it reach nobody else."""
    old, new = Server(lab).start(), Server(lab).start()
    relay = Gateway(lab, lab.cluster(size=1), backplane=old.url()).start()
    ready(relay)
    old.said('replicaof', new.host, str(new.port))
    not_ready(relay, 'it is a replica')
    old.said('replicaof', 'no', 'one')
    ready(relay)


def relays_on_two_databases(lab: Lab) -> None:
    server = Server(lab).start()
    pair = pair_by(lab, server.url(path='/0'), server.url(path='/1'))
    ready(*pair.relays)
    for sender in 0, 1:
        pair.until('the sender learns of the loss', lambda sender=sender: (
            pair.devices[sender].answer(send=pair.mail(sender)).status
            == 'UNAVAILABLE'))


def its_own_authority(lab: Lab) -> None:
    authority = Authority(lab.folder, 'redis')
    pem, port = authority.issue('server'), free_port()
    Server(lab, '--tls-port', str(port), '--tls-cert-file', pem,
           '--tls-key-file', pem, '--tls-ca-cert-file',
           authority.certificate).start()
    cluster, url = lab.cluster(size=1), 'rediss://localhost:%d' % port
    settings = {'backplane': url, 'redis_ca': authority.certificate,
                'redis_cert_key': pem}
    all_arrive(Pair(lab, cluster, settings, settings))
    not_ready(Gateway(lab, cluster, backplane=url).start(),
              'its certificate is refused')


def valkey(lab: Lab) -> None:
    program = shutil.which('valkey-server') or shutil.which(
        os.path.join(wire.ROOT, 'build', 'valkey', 'bin', 'valkey-server'))
    if program is None:
        raise Skip('valkey-server needs Debian 13 or micromamba')
    not_ready(Gateway(lab, lab.cluster(size=1), backplane=sentinel(
        lab, program).url().replace('redis', 'valkey')).start(), 'Sentinel')
    find_shards(lab, program=program)


if __name__ == '__main__':
    run([slots_move, masters_die, a_server_restarts, rights_are_taken,
         managed_servers, numbers_were_prefixes, shards_on_ipv6,
         useless_servers, a_primary_becomes_a_replica, relays_on_two_databases,
         its_own_authority, valkey])
