# Alerts for Baton's nodes and relays, as scraped by prometheus.yml.
#
# critical: wake someone. warning: can wait for the morning.
# The metrics baton_finding and baton_node_finding come from the rules of
# `baton status`. Nodes have them from release 0.5.0 on.
# The annotation `finding` names what `baton doctor` reports for that trouble.
# Each alert has an entry in runbook.md. If you publish that page, replace the
# beginning of each runbook_url.
groups:
  - name: baton-cluster
    rules:
      - alert: BatonClusterDown
        expr: |
          max by (baton_cluster) (up{job="baton"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'No node of {{ $labels.baton_cluster }} answers Prometheus.'
          finding: down
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonclusterdown

      - alert: BatonNoLeader
        expr: |
          max by (baton_cluster) (baton_raft_has_leader) == 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.baton_cluster }} has no Raft leader, so it takes no writes.'
          finding: no_leader
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonnoleader

      - alert: BatonAlarm
        expr: |
          max without (finding, level) (baton_node_finding{finding="alarm"}) == 1
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} has an alarm; baton status shows it.'
          finding: alarm
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonalarm

      - alert: BatonQuarantined
        expr: |
          max without (finding, level) (baton_node_finding{finding="quarantined"}) == 1
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} keeps out of the cluster, because its data is wrong.'
          finding: quarantined
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonquarantined

      - alert: BatonCriticalFinding
        expr: |
          max by (baton_cluster, finding) (baton_finding{finding=~"relays?_.*|certificate",level="critical"}) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.baton_cluster }} has the finding {{ $labels.finding }}; baton status explains it.'
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batoncriticalfinding

      - alert: BatonFinding
        expr: |
          max by (baton_cluster, finding) (baton_finding{finding!~"no_leader|alarm|quarantined|disk_.*|backup_fails|certificate|limit|quota|job_overdue|commands_.*|.*tls_refused|stranger_refused|access_refused|erasure_pending|.*memory|relay_(certificate|calls_fail|messages_lost|pages_slow)"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.baton_cluster }} has the finding {{ $labels.finding }}; baton status explains it.'
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonfinding

      - alert: BatonFrequentElections
        expr: |
          sum by (baton_cluster) (increase(baton_raft_elections_won_total[1h])) > 6
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.baton_cluster }} had {{ $value | printf "%.0f" }} elections in an hour.'
          finding: elections
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonfrequentelections

      - alert: BatonCommandsSlow
        expr: |
          histogram_quantile(0.99, sum by (baton_cluster, le) (rate(baton_command_duration_seconds_bucket[5m]))) > 0.256
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'One in a hundred commands in {{ $labels.baton_cluster }} takes over {{ $value | humanizeDuration }}.'
          finding: commands_slow
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batoncommandsslow

      - alert: BatonCommandsTimeOut
        expr: |
          sum by (baton_cluster) (rate(baton_unknown_total[2m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Commands in {{ $labels.baton_cluster }} reach their deadline without a result.'
          finding: commands_time_out
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batoncommandstimeout

      - alert: BatonLimitNear
        expr: |
          (
            label_replace(max by (baton_cluster) (baton_sessions / baton_sessions_max), "limit", "sessions_max", "", "")
            or label_replace(max by (baton_cluster) (baton_leases / baton_leases_max), "limit", "leases_max", "", "")
            or label_replace(max by (baton_cluster) (baton_namespaces / baton_namespaces_max), "limit", "namespaces_max", "", "")
            or label_replace(max by (baton_cluster) (baton_shared_bytes / baton_shared_bytes_max), "limit", "shared_bytes_max", "", "")
          ) > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.baton_cluster }} uses {{ $value | humanizePercentage }} of {{ $labels.limit }}.'
          finding: limit
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonlimitnear

      - alert: BatonQuotaNear
        expr: |
          max by (baton_cluster, baton_namespace, quota) (baton_namespace_used / baton_namespace_limit) > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.baton_namespace }} in {{ $labels.baton_cluster }} uses {{ $value | humanizePercentage }} of its {{ $labels.quota }}.'
          finding: quota
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonquotanear

      - alert: BatonJobOverdue
        expr: |
          max by (baton_cluster, baton_namespace, baton_job) (baton_job_overdue_seconds) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The job {{ $labels.baton_namespace }}/{{ $labels.baton_job }} in {{ $labels.baton_cluster }} is overdue by {{ $value | humanizeDuration }}.'
          finding: job_overdue
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonjoboverdue

      - alert: BatonFalseClaims
        expr: |
          max by (baton_cluster) (increase(baton_claims_rejected_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: 'A client of {{ $labels.baton_cluster }} acted as a leader without the baton.'
          finding: false_claim
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonfalseclaims

  - name: baton-nodes
    rules:
      - alert: BatonNodeDown
        expr: |
          up{job="baton"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} does not answer Prometheus.'
          finding: down
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonnodedown

      - alert: BatonNodeRestarts
        expr: |
          changes(baton_process_start_time_seconds[30m]) > 3
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} restarted {{ $value }} times in 30 minutes.'
          finding: restarts
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonnoderestarts

      - alert: BatonNodeCutOff
        expr: |
          baton_raft_has_leader == 0
          and on (baton_cluster) max by (baton_cluster) (baton_raft_has_leader) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} knows no Raft leader, but other nodes do.'
          finding: cut_off
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonnodecutoff

      - alert: BatonPeerMissing
        expr: |
          baton_peers_connected < baton_raft_voters + baton_raft_learners - 1
          and on (baton_cluster) min by (baton_cluster) (up{job="baton"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} does not reach all other members.'
          finding: no_link
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonpeermissing

      - alert: BatonFollowerLags
        expr: |
          max by (baton_cluster, follower) (baton_follower_lag_entries) > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Node {{ $labels.follower }} of {{ $labels.baton_cluster }} lacks {{ $value }} entries.'
          finding: behind
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonfollowerlags

      - alert: BatonApplyLags
        expr: |
          baton_raft_commit_index - baton_raft_applied_index > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has not applied {{ $value }} committed entries.'
          finding: behind
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonapplylags

      - alert: BatonLoopStalls
        expr: |
          increase(baton_loop_stalls_total[15m]) > 2
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} was paused {{ $value | printf "%.0f" }} times in 15 minutes.'
          finding: stalls
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonloopstalls

      - alert: BatonDiskHangs
        expr: |
          max without (finding, level) (baton_node_finding{finding="disk_hangs"}) == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: 'The disk of {{ $labels.instance }} does not answer.'
          finding: disk_hangs
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batondiskhangs

      - alert: BatonDiskSlow
        expr: |
          histogram_quantile(0.99, sum by (baton_cluster, instance, le) (rate(baton_store_commit_seconds_bucket[5m]))) > 0.0512
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'One in a hundred writes of {{ $labels.instance }} takes over {{ $value | humanizeDuration }}.'
          finding: disk_slow
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batondiskslow

      - alert: BatonDiskAlmostFull
        expr: |
          max without (finding, level) (baton_node_finding{finding=~"disk_low|disk_full"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'The disk of {{ $labels.instance }} is almost full.'
          finding: disk_low
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batondiskalmostfull

      - alert: BatonDiskFillsUp
        expr: |
          predict_linear(baton_disk_free_bytes[6h], 86400) < 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within a day.'
          finding: disk_low
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batondiskfillsup

      - alert: BatonMemoryHigh
        expr: |
          baton_process_anonymous_memory_bytes / baton_process_memory_limit_bytes > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory.'
          finding: memory
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonmemoryhigh

      - alert: BatonErasurePending
        expr: |
          baton_erasures_pending > 0 unless increase(baton_erasure_passes_total[2m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The stored events of {{ $labels.instance }} still name forgotten groups.'
          finding: erasure_pending
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonerasurepending

      - alert: BatonBackupOverdue
        expr: |
          max without (finding, level) (baton_node_finding{finding="backup_fails"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has no recent backup.'
          finding: backup_fails
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonbackupoverdue

      - alert: BatonCertificateEnds
        expr: |
          max without (finding, level) (baton_node_finding{finding="certificate"}) == 1
        labels:
          severity: warning
        annotations:
          summary: 'A certificate, authority or revocation list of {{ $labels.instance }} ends soon, or has ended.'
          finding: certificate
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batoncertificateends

      - alert: BatonTlsRefused
        expr: |
          max without (finding, level) (baton_node_finding{finding="tls_refused"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'TLS handshakes keep failing at {{ $labels.instance }}.'
          finding: tls_refused
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batontlsrefused

      - alert: BatonStrangerRefused
        expr: |
          rate(baton_streams_refused_proof_total[5m]) + rate(baton_streams_refused_cluster_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} keeps refusing a wrong secret, or another cluster.'
          finding: stranger_refused
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonstrangerrefused

      - alert: BatonAccessRefused
        expr: |
          rate(baton_access_refused_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} keeps refusing a client for its identity or role.'
          finding: access_refused
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonaccessrefused

  - name: baton-relays
    rules:
      - alert: BatonRelayDown
        expr: |
          up{job="baton-relay"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'The relay {{ $labels.instance }} does not answer Prometheus.'
          finding: relay_vanished
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaydown

      - alert: BatonRelayStale
        expr: |
          baton_relay_stale == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: 'The relay {{ $labels.instance }} reaches no majority of the cluster.'
          finding: relay_not_ready
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaystale

      - alert: BatonRelayCallsFail
        expr: |
          rate(baton_relay_calls_failed_total[5m]) / rate(baton_relay_calls_total[5m]) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests of {{ $labels.instance }} to the cluster fail.'
          finding: relay_calls_fail
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaycallsfail

      - alert: BatonRelayNoMail
        expr: |
          baton_relay_receives_mail == 0 or baton_relay_sends_mail == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Messages between other relays and {{ $labels.instance }} do not arrive.'
          finding: relay_no_link
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaynomail

      - alert: BatonRelayLosesMessages
        expr: |
          rate(baton_relay_messages_lost_total[5m]) + rate(baton_relay_messages_unkept_total[5m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Devices at {{ $labels.instance }} keep missing messages.'
          finding: relay_messages_lost
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaylosesmessages

      - alert: BatonRelayWebhookDrops
        expr: |
          increase(baton_relay_webhook_dropped_total[10m]) + increase(baton_relay_webhook_lookups_dropped_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} gave up calls of the webhook.'
          finding: relay_webhook_drops
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaywebhookdrops

      - alert: BatonRelayTokensRefused
        expr: |
          rate(baton_relay_refused_token_total[5m]) / rate(baton_relay_accepted_total[5m]) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} refuses the tokens of {{ $value | humanizePercentage }} of its connections.'
          finding: relay_tokens
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaytokensrefused

      - alert: BatonRelayTokenWithoutKey
        expr: |
          increase(baton_relay_unproven_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} refused a valid token that came without the key of its device.'
          finding: relay_token_without_key
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaytokenwithoutkey

      - alert: BatonRelayKeysOld
        expr: |
          baton_relay_keys_age_seconds > 7200
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has had no keys from keys-url for {{ $value | humanizeDuration }}.'
          finding: relay_keys
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaykeysold

      - alert: BatonRelayPagesSlow
        expr: |
          histogram_quantile(0.99, sum by (baton_cluster, instance, le) (rate(baton_relay_echo_seconds_bucket[5m]))) > 1.024
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'One in a hundred pings of {{ $labels.instance }} waits over {{ $value | humanizeDuration }}.'
          finding: relay_pages_slow
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaypagesslow

      - alert: BatonRelayAlmostFull
        expr: |
          sum without (cluster) (baton_relay_connections) / baton_relay_connections_max > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanizePercentage }} of the connections that it accepts.'
          finding: relay_full
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelayalmostfull

      - alert: BatonRelayMemoryHigh
        expr: |
          baton_relay_process_anonymous_memory_bytes / baton_relay_process_memory_limit_bytes > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The relay {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory.'
          finding: relay_memory
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaymemoryhigh

      - alert: BatonRelayCertificateEnds
        expr: |
          max by (baton_cluster) (baton_finding{finding="relay_certificate"}) == 1
        labels:
          severity: warning
        annotations:
          summary: 'A certificate of a relay of {{ $labels.baton_cluster }} ends soon; baton status names it.'
          finding: relay_certificate
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaycertificateends

      - alert: BatonRelayTlsRefused
        expr: |
          rate(baton_relay_cluster_tls_refused_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'TLS handshakes of {{ $labels.instance }} with nodes or relays keep failing.'
          finding: relay_tls_refused
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonrelaytlsrefused

      - alert: BatonProbeFails
        expr: |
          baton_probe_success == 0 or up{job="baton-probe"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'The probe at {{ $labels.instance }} fails or does not answer, so pages may not be served.'
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonprobefails

  - name: baton-monitoring
    rules:
      - alert: BatonNotScraped
        expr: |
          absent(up{job="baton"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Prometheus has no target in the job baton.'
          runbook_url: file:///usr/share/doc/baton/docs/operate/runbook.md#batonnotscraped
