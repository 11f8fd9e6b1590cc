"""`baton admin`, `baton policy list`, and logs as JSON."""
import json
import os
import re
import signal
import subprocess

from gateway import Gateway
from lab import (BIN, Lab, Relay, await_log, clean_environment, equal, run,
                 until)
from manual_blocks import blocks


def admin(place, *arguments, code=0, variable=None):
    """Returns the output. `variable` names the place instead of --socket."""
    made = subprocess.run(
        [os.path.join(BIN, 'baton'), 'admin', *arguments]
        + ([] if variable else ['--socket', place]),
        env=clean_environment({variable: place} if variable else None),
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60,
        check=False)
    equal('exit code after ' + made.stdout + made.stderr, made.returncode, code)
    return made.stdout if code == 0 else made.stderr


def a_node_answers_without_a_majority(lab):
    cluster = lab.cluster()
    Relay(cluster).open('acme/alice/laptop', 'tab')
    cluster.level()
    node, *others = cluster
    for other in others:
        other.kill()
    until('it has no leader', lambda: node.status().leader == 0)
    for place, variable in ((node.data, None), (node.admin, None),
                            (node.data, 'BATON_DATA'),
                            (node.admin, 'BATON_ADMIN')):
        said = admin(place, 'status', variable=variable)
        assert node.client in said and 'no leader   sessions 1' in said, said
    status = json.loads(admin(node.data, 'status', '--json'))
    equal('status', (status['nodes'][0]['id'], status['sessions']), ('1', 1))
    metrics = admin(node.data, 'metrics')
    assert '\nbaton_sessions 1\n' in metrics and 'microseconds' not in metrics
    assert 'microseconds' in admin(node.data, 'metrics', '--deprecated')


def every_report_is_clean_on_a_healthy_cluster(lab: Lab) -> None:
    for size in (1, 3, 5):
        cluster = lab.cluster(size, election_ms=1000)
        until('each node reaches all others', lambda: all(
            node.metrics()['baton_peers_connected'] == size - 1
            for node in cluster))
        cluster.level()
        lab.baton(cluster, 'status', '--wait', '60s')
        expected = {'health': 'healthy', 'voters': size, 'voters_up': size,
                    'may_fail': size // 2, 'findings': []}
        reports = [lab.baton(cluster, 'status')]
        if size > 1:
            reports.append(lab.baton(cluster, 'health'))
        else:  # `health` asks whether the cluster can spare a node
            report = lab.baton(cluster, 'health', code=4)[0]
            equal('the verdict', report['health'], 'healthy')
            equal('findings', [one['name'] for one in report['findings']],
                  ['few_voters'])
        # `doctor` also lists risks in the setup, such as the lack of backups.
        doctor = lab.baton(cluster, 'doctor', '--skip', 'clock_rate', code=4)
        equal('the verdict of doctor', doctor['health'], 'healthy')
        texts = [lab.plain(cluster, verb)[0] for verb in ('status', 'top')]
        for node in cluster:
            reports.append(json.loads(admin(node.data, 'status', '--json')))
            equal('the listed nodes',
                  [one['endpoint'] for one in reports[-1]['nodes']],
                  [node.client])
            reports.append(json.loads(node.get('/overview')[2])['verdict'])
            texts.append(admin(node.data, 'status'))
        for report in reports:
            equal(report, {key: report[key] for key in expected}, expected)
        for text in texts:
            assert 'HEALTHY' in text and 'CRITICAL' not in text, text
        for node in cluster:
            node.kill()


def the_status_reports_a_lost_peer(lab: Lab) -> None:
    cluster = lab.cluster()
    lost, follower = cluster.followers()
    survivors = (cluster.leader(), follower)
    lost.kill()
    for node in survivors:
        until('two voters', lambda: 'Voters up: 2 of 3; none may fail'
              in admin(node.data, 'status'))
        assert 'HEALTHY' not in admin(node.data, 'status')


def the_log_level_changes_until_a_restart(lab):
    cluster = lab.cluster(1)
    node = cluster.leader()
    equal('level', admin(node.data, 'log-level'), 'info\n')
    equal('answer', admin(node.data, 'log-level', 'DEBUG'),
          'debug until the node restarts; it was info\n')
    lab.baton(cluster, 'status')
    until('a line for debugging', lambda: ' debug node=1 request ' in node.said())
    await_log(node.process, 'log_level_set level=debug before=info')
    equal('JSON', json.loads(admin(node.data, '--json', 'log-level', 'warn')),
          {'level': 'warn', 'before': 'debug'})
    node.kill()
    node.start().status()
    equal('level', admin(node.data, 'log-level'), 'info\n')


def each_failure_says_what_to_do(lab):
    node = lab.cluster(1).leader()
    for arguments, words in (
            ((), 'expected status, metrics or log-level'),
            (('log-level', 'loud'), 'must be error, warn, info or debug'),
            (('status', 'now'), 'too many arguments'),
            (('status', '--deprecated'), 'only for metrics'),
            (('status', '--endpoints', node.client), 'use --socket')):
        assert words in admin(node.data, *arguments, code=1), arguments
    assert 'neither a socket' in admin(node.log, 'status', code=1)
    assert 'start the node, or name' in admin(lab.folder, 'status', code=3)
    node.signal(signal.SIGSTOP)
    os.waitpid(node.process.pid, os.WUNTRACED)
    assert node.admin in admin(node.data, 'status', '--timeout', '300ms', code=3)
    node.kill()
    assert 'is the node running?' in admin(node.data, 'status', code=3)


def the_guide_shows_real_output(lab: Lab) -> None:
    """Runs docs/operate/admin-socket.md. Only the numbers in a status may
    differ from the page."""
    healthy, outage, metrics, levels = blocks('docs/operate/admin-socket.md',
                                              'console')
    cluster = lab.cluster(election_ms=1000)
    cluster.level()
    node, followers = cluster.leader(), cluster.followers()
    env = clean_environment({'PATH': BIN + os.pathsep + os.environ['PATH']})

    def shapes(command: str, lines: list[str]) -> list[list[str]]:
        if ' status ' in command:
            lines = [re.sub(r'\d[\d.]*( (ms|s)\b)?', 'N', one) for one in lines]
        return [one.split() for one in lines if one != '...']

    def matches(block: str) -> bool:
        for step in block.split('$ ')[1:]:
            command, *shown = step.splitlines()
            out = subprocess.run(
                ['bash', '-c', command.replace('.baton/n1', node.data)],
                env=env, stdin=subprocess.DEVNULL, capture_output=True,
                text=True, timeout=60, check=True).stdout
            remaining = iter(shapes(command, out.splitlines()))
            if not all(line in remaining for line in shapes(command, shown)):
                return False
        return True

    for block in (healthy, metrics, levels):
        until(block, lambda: matches(block))
    for follower in followers:
        follower.kill()
    until(outage, lambda: matches(outage))


def policies_are_listed(lab):
    cluster = lab.cluster()
    equal('none', lab.plain(cluster, 'policy', 'list')[0],
          'no namespace has a policy of its own\n')
    client = Relay(cluster)
    client.open('without/alice/laptop', 'tab')
    client.open('shop/alice/laptop', 'tab')
    lab.baton(cluster, 'policy', 'set', 'shop', '-', stdin=json.dumps(
        {'margin': 77, 'feature_weights': {'gpu': 5}}))
    head, row = lab.plain(cluster, 'policy', 'list')[0].splitlines()
    assert head.startswith('NAMESPACE'), head
    equal('row', row.split()[:1] + row.split()[2:],
          ['shop', '1', '1', 'feature_weights.gpu=5', 'margin=77'])
    equal('the whole policy', lab.baton(cluster, 'policy', 'list')['policy'],
          lab.baton(cluster, 'policy', 'get', 'shop'))
    assert 'too many' in lab.baton(cluster, 'policy', 'list', 'shop', code=1)
    cluster.level()
    node, *others = cluster
    for other in others:
        other.kill()
    lab.baton(cluster, 'policy', 'list', code=3, timeout='300ms')
    stale = lab.baton(cluster, 'policy', 'list', '--stale', nodes=[node])
    equal('stale', (stale['namespace'], stale['consistency']),
          ('shop', 'stale'))


def a_long_list_has_each_policy_once(lab):
    """A late namespace takes a free slot before those of the others."""
    cluster = lab.cluster(1, checkpoint_entries=16)
    client = Relay(cluster)
    early = client.open('early/alice/laptop', 'tab')
    names = ['team-%d' % at for at in range(300)]
    for name in names:
        if name == names[260]:
            equal('close', client.command('close_session', {
                'session': early.id, 'attachment': 1}).status, 'OK')
        equal(name, client.command('set_policy', {
            'namespace': name, 'policy': {'margin': 77}}).status, 'OK')
    equal('list', [one['namespace']
                   for one in lab.baton(cluster, 'policy', 'list')], names)
    page = client.ask(get_policies={'limit': 2}).policies
    page = client.ask(get_policies={'limit': 1, 'cursor': page.next}).policies
    equal('page', [one.namespace for one in page.policies], [names[2]])


def events_of(process):
    """All lines must be JSON. The last one may be incomplete."""
    lines = [json.loads(line) for line in process.said().split('\n')[:-1]]
    return {line['event']: line for line in lines}


def logs_are_json_from_the_first_line(lab):
    cluster = lab.cluster(1, start=False, log_format='json', log_level='debug')
    node = cluster.nodes[1].start(env={'BATON_ELECTOIN_MS': '1'})
    relay = Gateway(lab, cluster, 'the "far" west', log_format='json')
    relay.said = lambda _: 'started' in events_of(relay.process)
    device = relay.start().device()
    device.grant()
    device.close()
    for process in (relay.process, node.process):
        process.signal(signal.SIGTERM)
        equal('exit code', process.ended(), 0)
    events = events_of(node.process)
    equal('warning', events['unknown_variable']['fields']['did_you_mean'],
          'BATON_ELECTION_MS')
    started = events['started']
    equal('start', (started['level'], started['node'], started['fields']['data']),
          ('info', '1', node.data))
    equal('relay', events_of(relay.process)['stopped']['relay'], 'the "far" west')
    node.start(log_format='xml')
    equal('exit code', node.process.ended(), 2)
    assert 'log-format: expected text or json' in node.said()


run([a_node_answers_without_a_majority, the_log_level_changes_until_a_restart,
     every_report_is_clean_on_a_healthy_cluster, the_status_reports_a_lost_peer,
     each_failure_says_what_to_do, the_guide_shows_real_output,
     policies_are_listed, a_long_list_has_each_policy_once,
     logs_are_json_from_the_first_line])
