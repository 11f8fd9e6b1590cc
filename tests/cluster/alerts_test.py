"""Each alert fires for its trouble and for no other, by `promtool test rules`,
and has its entry in the runbook."""
import json
import os
import re

import wire
from lab import equal, run
from prometheus import MONITORING, promtool, shipped

MINUTES = 70  # a series has one sample a minute, and the longest `for` is 1 h
DAY = 86400
GIB = 2 ** 30


def rising(step, start=0):
    return '%d%+dx%d' % (start, step, MINUTES)


def histogram(name, bound):
    """All values are just below `bound`."""
    return {'%s_bucket{le="%s"}' % (name, le): rising(step) for le, step in (
        (bound / 2, 0), (bound, 60), ('+Inf', 60))}


SHOP = '{baton_namespace="shop",quota="sessions"}'
# What Prometheus gets from a node or a relay, by default on a good day.
NODE = {
    'up': 1, 'raft_has_leader': 1,
    'raft_elections_won_total': 3, 'unknown_total': 2, 'loop_stalls_total': 5,
    'claims_rejected_total': 4, 'process_start_time_seconds': 1,
    'sessions': 70, 'sessions_max': 100, 'leases': 70, 'leases_max': 100,
    'namespaces': 70, 'namespaces_max': 100,
    'shared_bytes': 70, 'shared_bytes_max': 100,
    'namespace_used' + SHOP: 70, 'namespace_limit' + SHOP: 100,
    'peers_connected': 2, 'raft_voters': 3, 'raft_learners': 0,
    'follower_lag_entries{follower="3"}': 900,
    'raft_commit_index': 50000, 'raft_applied_index': 49000,
    'disk_free_bytes': 9 * GIB,
    'process_anonymous_memory_bytes': 70, 'process_memory_limit_bytes': 100,
    'erasures_pending': 0,
    'tls_refused_total': 7, 'streams_refused_proof_total': 1,
    'streams_refused_cluster_total': 1, 'access_refused_total': 1,
    **histogram('command_duration_seconds', 0.256),
    **histogram('store_commit_seconds', 0.0512)}
RELAY = {
    'up': 1, 'stale': 0, 'receives_mail': 1, 'sends_mail': 1,
    'keys_age_seconds': 3600,
    'calls_total': rising(100), 'calls_failed_total': rising(1),
    'accepted_total': rising(100), 'refused_token_total': rising(10),
    'messages_lost_total': 3, 'messages_unkept_total': 3, 'unproven_total': 3,
    'webhook_dropped_total': 1, 'webhook_lookups_dropped_total': 1,
    'connections{cluster="*"}': 40, 'connections{cluster="shop"}': 30,
    'connections_max': 100, 'cluster_tls_refused_total': 2,
    'process_anonymous_memory_bytes': 70, 'process_memory_limit_bytes': 100,
    'certificate_ends_seconds': 20 * DAY, 'cluster_certificate_ends_seconds': 0,
    **histogram('echo_seconds', 1.024)}


def one_node(**changes):
    return [('baton', {**NODE, **changes})]


def one_relay(**changes):
    return [('baton-relay', {**RELAY, **changes})]


def found(name, level='critical', metric='node_finding', value=1):
    return one_node(
        **{'%s{finding="%s",level="%s"}' % (metric, name, level): value})


def slower(job, healthy, name, bound):
    others = {key: value for key, value in healthy.items()
              if not key.startswith(name)}
    return [(job, {**others, **histogram(name, bound)})]


GONE = [('baton', {'up': 0})]
# (the alerts that fire in the end, the targets of one cluster)
CASES = [
    ('', one_node() + one_node() + one_relay()),
    ('', found('disk_hangs', value=0)),
    ('', found('disk_hangs', metric='finding')),  # at another node
    # Trouble that has only just begun.
    ('', one_node() + one_node(up='1x%d 0' % (MINUTES - 1))),
    ('BatonClusterDown BatonNodeDown', GONE + GONE),
    ('BatonNodeDown', one_node(peers_connected=1) + GONE),
    ('BatonNoLeader', one_node(raft_has_leader=0) * 2),
    ('BatonNodeCutOff', one_node(raft_has_leader=0) + one_node()),
    ('BatonAlarm', found('alarm')),
    ('BatonQuarantined', found('quarantined')),
    ('BatonCriticalFinding', found('certificate', metric='finding')),
    ('BatonCriticalFinding BatonFinding',
     found('relay_refused', metric='finding')),
    ('BatonCriticalFinding BatonFinding',
     found('relays_stopped', metric='finding')),
    ('', found('job_overdue', 'warning', 'finding')),  # it has its own alert
    ('BatonFinding', found('data_keys_differ', 'warning', 'finding')),
    ('BatonFrequentElections', one_node(raft_elections_won_total=rising(1))),
    ('BatonCommandsSlow',
     slower('baton', NODE, 'command_duration_seconds', 0.512)),
    ('BatonCommandsTimeOut', one_node(unknown_total=rising(1))),
    ('BatonLimitNear', one_node(sessions=81)),
    ('BatonLimitNear', one_node(leases=81)),
    ('BatonLimitNear', one_node(namespaces=81)),
    ('BatonLimitNear', one_node(shared_bytes=81)),
    ('BatonQuotaNear', one_node(**{'namespace_used' + SHOP: 81})),
    ('BatonJobOverdue', one_node(**{
        'job_overdue_seconds{baton_namespace="shop",baton_job="bills"}': 9})),
    ('BatonFalseClaims', one_node(claims_rejected_total='0x65 1x4')),
    ('BatonNodeRestarts', one_node(process_start_time_seconds=rising(60))),
    ('BatonPeerMissing', one_node(raft_learners=1)),
    ('BatonFollowerLags',
     one_node(**{'follower_lag_entries{follower="3"}': 10001})),
    ('BatonApplyLags', one_node(raft_applied_index=39999)),
    ('BatonLoopStalls', one_node(loop_stalls_total=rising(1))),
    ('BatonDiskHangs', found('disk_hangs')),
    ('BatonDiskSlow', slower('baton', NODE, 'store_commit_seconds', 0.1024)),
    ('BatonDiskAlmostFull', found('disk_low', 'warning')),
    ('BatonDiskAlmostFull', found('disk_full')),
    ('BatonDiskFillsUp', one_node(disk_free_bytes=rising(-10 ** 7, 9 * GIB))),
    ('BatonMemoryHigh', one_node(process_anonymous_memory_bytes=81)),
    ('BatonErasurePending', one_node(erasures_pending=1)),
    ('BatonBackupOverdue', found('backup_fails', 'warning')),
    ('BatonCertificateEnds', found('certificate', 'warning')),
    ('BatonTlsRefused', found('tls_refused', 'warning')),
    ('', one_node(tls_refused_total=rising(1))),  # a load balancer's check
    ('BatonStrangerRefused', one_node(streams_refused_proof_total=rising(1))),
    ('BatonStrangerRefused', one_node(streams_refused_cluster_total=rising(1))),
    ('BatonAccessRefused', one_node(access_refused_total=rising(1))),
    ('', [('baton-probe', {'up': 1, 'success': 1})]),
    ('BatonProbeFails', [('baton-probe', {'up': 1, 'success': 0})]),
    ('BatonProbeFails', [('baton-probe', {'up': 0})]),
    ('BatonRelayDown', [('baton-relay', {'up': 0})]),
    ('BatonRelayStale', one_relay(stale=1)),
    ('BatonRelayCallsFail', one_relay(calls_failed_total=rising(6))),
    ('BatonRelayNoMail', one_relay(receives_mail=0)),
    ('BatonRelayNoMail', one_relay(sends_mail=0)),
    ('BatonRelayLosesMessages', one_relay(messages_lost_total=rising(1))),
    ('BatonRelayLosesMessages', one_relay(messages_unkept_total=rising(1))),
    ('BatonRelayWebhookDrops', one_relay(webhook_dropped_total=rising(1))),
    ('BatonRelayWebhookDrops',
     one_relay(webhook_lookups_dropped_total=rising(1))),
    ('BatonRelayTokensRefused', one_relay(refused_token_total=rising(26))),
    ('BatonRelayTokenWithoutKey', one_relay(unproven_total=rising(1))),
    ('BatonRelayKeysOld', one_relay(keys_age_seconds=7201)),
    ('BatonRelayPagesSlow',
     slower('baton-relay', RELAY, 'echo_seconds', 2.048)),
    ('BatonRelayAlmostFull', one_relay(connections_max=80)),
    ('BatonRelayMemoryHigh', one_relay(process_anonymous_memory_bytes=81)),
    ('BatonRelayCertificateEnds',
     found('relay_certificate', 'warning', 'finding')),
    ('', one_relay(certificate_ends_seconds=6 * DAY)),  # a short-lived one
    ('BatonRelayTlsRefused', one_relay(cluster_tls_refused_total=rising(1))),
]
WITHOUT_TARGETS = 'BatonNotScraped'


def series_of(cluster, targets):
    for at, (job, metrics) in enumerate(targets):
        for metric, values in metrics.items():
            name, _, labels = metric.rstrip('}').partition('{')
            prefix = '' if name == 'up' else job.replace('-', '_') + '_'
            yield {
                'series': '%s%s{job="%s",baton_cluster="%s",instance="%s-%d",%s}'
                % (prefix, name, job, cluster, cluster, at, labels),
                'values': values if isinstance(values, str)
                else '%s+0x%d' % (values, MINUTES)}


def firing(series, minutes, labels):
    """A test for promtool: exactly the alerts with these labels fire."""
    return {'interval': '1m', 'input_series': series, 'promql_expr_test': [{
        'expr': 'group by (alertname, baton_cluster) '
                '(ALERTS{alertstate="firing"})',
        'eval_time': '%dm' % minutes,
        'exp_samples': [{'labels': '{%s}' % one, 'value': 1}
                        for one in labels]}]}


def alert_names():
    return re.findall(r'- alert: (\w+)', shipped('alerts.yml'))


def each_alert_fires(lab):
    """All cases run at once, each as a cluster of its own."""
    series, labels = [], []
    for at, (alerts, targets) in enumerate(CASES):
        series += series_of('case%d' % at, targets)
        labels += ['alertname="%s",baton_cluster="case%d"' % (name, at)
                   for name in alerts.split()]
    equal('alerts without a case', set(alert_names()) - {
        name for alerts, _ in CASES for name in alerts.split()},
        {WITHOUT_TARGETS})
    with open(os.path.join(lab.folder, 'cases.yml'), 'w',
              encoding='utf-8') as file:
        json.dump({
            'rule_files': [os.path.join(MONITORING, 'alerts.yml')],
            'evaluation_interval': '1m',
            'tests': [firing(series, MINUTES, labels),
                      firing([], 6, ['alertname="%s"' % WITHOUT_TARGETS])]},
            file)
    code, said = promtool('test', 'rules', file.name)
    assert code == 0, said


def alerts_and_runbook_agree(_lab):
    with open(os.path.join(wire.ROOT, 'docs/operate/runbook.md'),
              encoding='utf-8') as file:
        entries = dict(re.findall(r'^### (Baton\w+)\n(.*?)(?=^#)', file.read(),
                                  re.M | re.S))
    equal('entries', list(entries), alert_names())
    for rule in shipped('alerts.yml').split('- alert: ')[1:]:
        name = rule.split()[0]
        assert '/doc/baton/docs/operate/runbook.md#%s\n' % name.lower() in rule, rule
        equal(name + ' is critical', '**Critical.**' in entries[name],
              'severity: critical' in rule)
        for part in ('Diagnose', 'Fix'):
            assert '\n- **%s:** ' % part in entries[name], (name, part)


def each_alert_has_a_finding(_lab):
    """Otherwise an alert wakes an operator, and `baton doctor` is green."""
    with open(os.path.join(wire.ROOT, 'health/finding_types.c'),
              encoding='utf-8') as file:
        known = set(re.findall(r'\[FINDING_\w+\] =\s+\{"(\w+)"', file.read()))
    without = [rule.split()[0]
               for rule in shipped('alerts.yml').split('- alert: ')[1:]
               if not known.intersection(re.findall(r' finding: (\w+)\n', rule))]
    # The first two stand for any finding. The others are about the monitoring's
    # own tools.
    equal('alerts without a finding', without, [
        'BatonCriticalFinding', 'BatonFinding', 'BatonProbeFails',
        WITHOUT_TARGETS])


def the_sample_is_valid(_lab):
    code, said = promtool('check', 'config', '--lint=all', '--lint-fatal',
                          os.path.join(MONITORING, 'prometheus.yml'))
    assert code == 0, said


run([each_alert_fires, alerts_and_runbook_agree, each_alert_has_a_finding,
     the_sample_is_valid])
