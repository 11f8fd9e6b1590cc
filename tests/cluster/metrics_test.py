"""The metrics of nodes and relays tell the truth, pass promtool, and feed all
alerts and panels in a real Prometheus."""
import contextlib
import http.client
import json
import os
import re
import socket
import ssl

from authority import Authority
from disk import Disk
from gateway import Gateway
from lab import Relay, equal, free_port, run, until
from login_service import Login
from prometheus import Prometheus, promtool, shipped
from webhook_receiver import Receiver

# The names that were served before any was deprecated. None may disappear.
OLDER_NAMES = os.path.join(os.path.dirname(__file__), 'data', 'older-metrics.txt')
DEPRECATED = {'baton_store_oldest_wait_microseconds'}


def samples(text):
    return {name: float(value) for name, value in (
        line.rsplit(' ', 1) for line in text.splitlines() if line[0] != '#')}


def of_relay(relay):
    return samples(relay.get('/metrics')[2].decode())


def relay_with_everything(lab, cluster):
    return Gateway(lab, cluster, keys_url=Login(lab).url,
                   **Receiver(lab).settings).start()


def promtool_finds_nothing_and_no_name_is_lost(lab):
    cluster = lab.cluster()
    relay = relay_with_everything(lab, cluster)
    leader = cluster.leader()
    lab.baton(cluster, 'quota', 'set', 'a"\\b', 'sessions=10')
    until('the disk answers', lambda: 'baton_disk_free_bytes' in leader.metrics())
    until('a namespace', lambda: 'namespace_used{' in leader.get('/metrics')[2])
    current = leader.get('/metrics?a=b&deprecated=0')[2]
    relayed = relay.get('/metrics')[2].decode()
    for text in (current, relayed,
                 cluster.followers()[0].get('/metrics?deprecated=0')[2]):
        equal('promtool', promtool('check', 'metrics', stdin=text), (0, ''))
    served = set(samples(leader.get('/metrics')[2]))
    # The fullest namespaces may change between two answers.
    before, after = ({re.sub(r'\{baton_namespace=.*', '', name)
                      for name in names}
                     for names in (samples(current), served))
    equal('deprecated', {name for name in after - before
                         if 'follower' not in name}, DEPRECATED)
    with open(OLDER_NAMES, encoding='utf-8') as file:
        older = set(file.read().split())
    equal('lost', older - {re.sub(r'_info\{.*', '_info', name)
                           for name in served | set(samples(relayed))}, set())


def memory_and_disk_are_those_of_the_system(lab):
    cluster = lab.cluster(1)
    node = cluster.leader()
    relay = Gateway(lab, cluster).start()
    for prefix, read, pid in (
            ('baton_process_', node.metrics, node.process.pid),
            ('baton_relay_process_', lambda: of_relay(relay),
             relay.process.pid)):
        def agrees(prefix=prefix, read=read, pid=pid):
            told = read()[prefix + 'resident_memory_bytes']
            with open('/proc/%d/statm' % pid, encoding='ascii') as file:
                pages = int(file.read().split()[1])
            return 0.8 < told / (pages * os.sysconf('SC_PAGESIZE')) < 1.25
        until('resident memory', agrees)
        said = read()
        assert 0 < said[prefix + 'anonymous_memory_bytes'] \
            < said[prefix + 'resident_memory_bytes'] \
            < said[prefix + 'memory_limit_bytes'], said
        assert said[prefix + 'cpu_seconds_total'] > 0
    until('the disk answers', lambda: 'baton_disk_size_bytes' in node.metrics())
    said, disk = node.metrics(), os.statvfs(node.data)
    assert 0.9 < said['baton_disk_size_bytes'] / (
        disk.f_blocks * disk.f_frsize) < 1.1, said
    assert 0 < said['baton_disk_free_bytes'] < said['baton_disk_size_bytes']


def a_hung_disk_shows_and_blocks_no_scrape(lab):
    """A command that waits for the disk counts with its whole time."""
    disk = Disk(lab)
    cluster = lab.cluster(1, start=False, election_ms=2000)
    node = cluster.nodes[1].start(env=disk.env)
    client = Relay(cluster)
    before = node.metrics()
    disk.stall()
    stream = client.stream(node)
    message = stream.call(10, timeout_ms=300, command={'open_lease': {
        'nonce': os.urandom(16), 'ttl_ms': 60000}})
    equal('answer', message.status, 'UNKNOWN')
    until('the disk is silent', lambda: samples(node.get('/metrics')[2])[
        'baton_disk_answer_age_seconds'] > 2.5)
    until('a write waits',
          lambda: node.metrics()['baton_store_oldest_wait_seconds'] > 0.3)
    said = node.metrics()
    name = 'baton_command_duration_seconds'
    equal('commands, and fast ones', [
        said[name + end] - before[name + end]
        for end in ('_count', '_bucket{le="0.256"}')], [1, 0])
    assert said[name + '_sum'] >= 0.3
    disk.release()
    until('the disk answers',
          lambda: node.metrics()['baton_disk_answer_age_seconds'] < 2)


def the_leader_tells_each_followers_lag(lab):
    cluster = lab.cluster()
    client = Relay(cluster)
    away = cluster.followers()[0]
    away.kill()
    for at in range(20):
        client.open('acme/alice/laptop', 'tab-%d' % at)

    def lag(name, node):
        return cluster.leader().metrics().get(
            'baton_follower_%s{follower="%d"}' % (name, node.id), -1)
    until('it lags', lambda: lag('lag_entries', away) >= 20
          and lag('apply_lag_entries', away) >= 20
          and lag('last_contact_seconds', away) > 0.3)
    until('the other does not',
          lambda: lag('lag_entries', cluster.followers()[0]) == 0)
    away.start()
    until('it has caught up', lambda: all(
        lag('lag_entries', node) == 0 and lag('apply_lag_entries', node) == 0
        for node in cluster.followers()))


def a_relay_counts_refused_handshakes(lab):
    ours, strange = (Authority(lab.folder, name) for name in ('ours', 'strange'))
    cluster = lab.cluster(1, tls_ca=ours.certificate,
                          tls_cert_key=ours.issue('node'))
    base = ours.issue('relay')[:-len('.pem')]
    relay = Gateway(lab, cluster, tls_cert=base + '.crt', tls_key=base + '.key',
                    cluster_tls_ca=strange.certificate,
                    cluster_tls_cert_key=strange.issue('relay')).start()
    host, port = relay.address.split(':')

    def connect(authority):
        trust = ssl.create_default_context(cafile=authority.certificate)
        return trust.wrap_socket(socket.create_connection((host, int(port)), 15),
                                 server_hostname=host,
                                 do_handshake_on_connect=False)

    def refused(side):
        with connect(ours) as sock:
            sock.sendall(b'GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n')
            answer = http.client.HTTPResponse(sock)
            answer.begin()
            return samples(answer.read().decode())[
                'baton_relay_%stls_refused_total' % side]
    until('nodes are refused', lambda: refused('cluster_') > 0)
    socket.create_connection((host, int(port)), 15).close()  # a probe
    # It stays open, because a reset could overtake the alert.
    with connect(strange) as browser:
        with contextlib.suppress(ssl.SSLCertVerificationError):
            browser.do_handshake()
        until('a browser has refused', lambda: refused('') > 0)
    equal('refusals', refused(''), 1)


# --- in Prometheus -----------------------------------------------------------

def board_queries():
    board = json.loads(shipped('grafana.json'))
    return [target['expr'].replace('$cluster', 'main').replace(
        '$__rate_interval', '1m')
        for panel in board['panels'] for target in panel.get('targets', [])]


def whatever_the_values(expression):
    """Makes comparisons keep all series, so that only a wrong name or label
    leaves the result empty."""
    inner = re.fullmatch(r'absent\((.*)\)', expression)
    return inner[1] if inner else re.sub(r' (==|<|>) ', r' \1 bool ', expression)


def prometheus_feeds_all_alerts_and_panels(lab):
    cluster = lab.cluster()
    relay = relay_with_everything(lab, cluster)
    device = relay.device()
    device.grant()
    until('the relay has timed a command', lambda: of_relay(relay)[
        'baton_relay_command_duration_seconds_count'] > 0)
    device.close()
    lab.baton(cluster, 'quota', 'set', 'shop', 'sessions=10')
    lab.baton(cluster, 'once', 'shop/bills', '--every', '1s', '--', 'true')
    probe = '127.0.0.1:%d' % free_port()
    # It finds no relay, and so answers within any scrape's time.
    lab.background(cluster, 'probe', 'ws://127.0.0.1:%d' % free_port(),
                   '--token', 'a.b.c', '--listen', probe)
    server = Prometheus(lab, [node.http for node in cluster], [relay.address],
                        [probe])
    rules = server.rules()
    equal('rules', len(rules), shipped('alerts.yml').count('- alert: '))
    wanted = {whatever_the_values(expression) for expression in (
        board_queries() + [rule['query'] for rule in rules.values()])}
    # `or` would hide a wrong name.
    wanted |= {name for one in wanted for name in re.findall(
        r'\bbaton_(?!cluster\b|namespace\b|job\b)\w+', one)}
    for expression in sorted(wanted):
        until(expression, lambda one=expression: server.query(one), 60)
    equal("the board's clusters", server.get('label/baton_cluster/values'),
          ['main'])
    equal('deprecated names', [name for name in DEPRECATED
                               if server.query(name)], [])

    gone, other, _ = cluster
    gone.kill()
    other.kill()

    def summaries(name):
        return {alert['annotations']['summary']
                for alert in server.rules()[name]['alerts']}
    until('an alert for each node', lambda: summaries('BatonNodeDown') == {
        '%s does not answer Prometheus.' % node.http for node in (gone, other)},
        60)
    until('an alert for the cluster', lambda: summaries('BatonNoLeader') == {
        'main has no Raft leader, so it takes no writes.'}, 60)
    equal('broken rules', [rule for rule in server.rules().values()
                           if rule['health'] == 'err'], [])


def no_panel_covers_another(_lab):
    panels = json.loads(shipped('grafana.json'))['panels']
    equal('ids', len({panel['id'] for panel in panels}), len(panels))
    cells = [(place['x'] + x, place['y'] + y)
             for place in (panel['gridPos'] for panel in panels)
             for x in range(place['w']) for y in range(place['h'])]
    equal('cells', len(set(cells)), len(cells))
    equal('columns', max(x for x, _ in cells) + 1, 24)


run([promtool_finds_nothing_and_no_name_is_lost,
     memory_and_disk_are_those_of_the_system,
     a_hung_disk_shows_and_blocks_no_scrape,
     the_leader_tells_each_followers_lag, a_relay_counts_refused_handshakes,
     prometheus_feeds_all_alerts_and_panels, no_panel_covers_another])
