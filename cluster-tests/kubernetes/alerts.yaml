# Each alert in a situation in which it must fire: promtool test rules alerts.yaml
# Labels are those that Prometheus gives to pods of the chart's PodMonitor.
rule_files: [../../helm/hikyaku/files/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: one of three nodes is down
    interval: 1m
    input_series:
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-0"}', values: 0x30}
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-1"}', values: 1x30}
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-2"}', values: 1x30}
      - {series: 'hikyaku_ready{job="hikyaku", namespace="n", release="q", component="node", pod="q-1"}', values: 1x30}
      - {series: 'hikyaku_ready{job="hikyaku", namespace="n", release="q", component="node", pod="q-2"}', values: 1x30}
    alert_rule_test:
      - alertname: HikyakuPodDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: hikyaku, namespace: n, release: q, component: node, pod: q-0}
            exp_annotations: {summary: q-0 cannot be scraped by Prometheus}
      - alertname: HikyakuNoFailureTolerated
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: q will lose quorum if one more node fails}
      - {alertname: HikyakuQuorumLost, eval_time: 20m, exp_alerts: []}

  - name: two of three nodes are not ready, and a partition has no leader
    interval: 1m
    input_series:
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-0"}', values: 1x30}
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-1"}', values: 1x30}
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-2"}', values: 0x30}
      - {series: 'hikyaku_ready{job="hikyaku", namespace="n", release="q", component="node", pod="q-0"}', values: 1x30}
      - {series: 'hikyaku_ready{job="hikyaku", namespace="n", release="q", component="node", pod="q-1"}', values: 0x30}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", pod="q-0", partition="7"}', values: 0x30}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", pod="q-1", partition="7"}', values: 0x30}
    alert_rule_test:
      - alertname: HikyakuQuorumLost
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q}
            exp_annotations: {summary: "q has lost quorum: queues are unavailable"}
      - alertname: HikyakuNotReady
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: hikyaku, namespace: n, release: q, component: node, pod: q-1}
            exp_annotations: {summary: q-1 is not ready}
      - {alertname: HikyakuPartitionWithoutLeader, eval_time: 20m, exp_alerts: []}

  - name: the quorum is lost for twenty minutes under load, and the leaders go before the readiness
    interval: 1m
    input_series:
      - {series: 'hikyaku_nodes{namespace="n", release="q", component="node", pod="q-0"}', values: 3x40}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-0"}', values: 1x5 0x19 1x14}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-1"}', values: 1x5 0x19 1x14}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", pod="q-0", partition="7"}', values: 1x4 0x21 1x13}
      - {series: 'hikyaku_requests_total{namespace="n", release="q", pod="q-0", code="ServiceUnavailable"}', values: 0x4 60+60x22 1380x12}
    promql_expr_test:
      - expr: group by (alertname) (last_over_time(ALERTS{severity="critical", alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="HikyakuQuorumLost"}', value: 1}]
    alert_rule_test: []

  - name: two partitions have no leader while most nodes are ready, and another release has lost its quorum
    interval: 1m
    input_series:
      - {series: 'up{job="hikyaku", namespace="n", release="other", component="node", pod="other-0"}', values: 0x30}
      - {series: 'hikyaku_nodes{namespace="n", release="q", component="node", pod="q-0"}', values: 3x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-0"}', values: 1x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-1"}', values: 1x30}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", pod="q-0", partition="6"}', values: 1x30}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", pod="q-0", partition="7"}', values: 0x30}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", pod="q-0", partition="8"}', values: 0x30}
      - {series: 'hikyaku_requests_total{namespace="n", release="q", pod="q-0", code="ServiceUnavailable"}', values: 0+60x30}
    alert_rule_test:
      - alertname: HikyakuPartitionWithoutLeader
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q}
            exp_annotations: {summary: "q has no leader for 2 of its partitions: their queues are unavailable"}
      - {alertname: HikyakuErrors, eval_time: 20m, exp_alerts: []}

  - name: a partition has no leader, and the quorum comes and goes every minute
    interval: 1m
    input_series:
      - {series: 'hikyaku_nodes{namespace="n", release="q", component="node", pod="q-0"}', values: 3x10}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-0"}', values: 1x10}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-1"}', values: 1 0 1 0 1 0 1 0 1 0 1}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", pod="q-0", partition="7"}', values: 0x10}
    alert_rule_test:
      - alertname: HikyakuPartitionWithoutLeader
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q}
            exp_annotations: {summary: "q has no leader for 1 of its partitions: their queues are unavailable"}

  - name: a queue that metrics.queues names has an old message, but is not among those of /metrics/queues
    interval: 1m
    input_series:
      - {series: 'hikyaku_oldest_message_age_seconds{namespace="n", release="q", pod="q-0", tenant="2", queue="orders"}', values: 90000x20}
      - {series: 'hikyaku_queue_oldest_message_age_seconds{namespace="n", release="q", pod="q-0", tenant="1", queue="jobs"}', values: 0x20}
    alert_rule_test:
      - alertname: HikyakuOldMessages
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, tenant: "2", queue: orders}
            exp_annotations: {summary: Queue orders of tenant 2 has a message that has been waiting for 1d 1h 0m 0s}

  - name: a dead letter is old, and later a message of another queue
    interval: 1m
    input_series:
      - {series: 'hikyaku_oldest_message_age_seconds{namespace="n", release="q", pod="q-0", tenant="_other", queue="_other"}', values: 172800x30}
      - {series: 'hikyaku_queue_oldest_message_age_seconds{namespace="n", release="q", pod="q-0", tenant="1", queue="failed"}', values: 172800x30}
      - {series: 'hikyaku_queue_oldest_message_age_seconds{namespace="n", release="q", pod="q-0", tenant="2", queue="orders"}', values: 0x14 90000x15}
    alert_rule_test:
      - alertname: HikyakuOldMessages
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, tenant: "1", queue: failed}
            exp_annotations: {summary: Queue failed of tenant 1 has a message that has been waiting for 2d 0h 0m 0s}
          - exp_labels: {severity: warning, namespace: n, release: q, tenant: "2", queue: orders}
            exp_annotations: {summary: Queue orders of tenant 2 has a message that has been waiting for 1d 1h 0m 0s}

  - name: no node answers
    interval: 1m
    input_series:
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-0"}', values: 0x30}
    alert_rule_test:
      - alertname: HikyakuQuorumLost
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q}
            exp_annotations: {summary: "q has lost quorum: queues are unavailable"}

  - name: all is well
    interval: 1m
    input_series:
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-0"}', values: 1x30}
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-1"}', values: 1x30}
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-2"}', values: 1x30}
      - {series: 'hikyaku_ready{job="hikyaku", namespace="n", release="q", component="node", pod="q-0"}', values: 1x30}
      - {series: 'hikyaku_ready{job="hikyaku", namespace="n", release="q", component="node", pod="q-1"}', values: 1x30}
      - {series: 'hikyaku_ready{job="hikyaku", namespace="n", release="q", component="node", pod="q-2"}', values: 1x30}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", pod="q-0", partition="7"}', values: 0x30}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", pod="q-1", partition="7"}', values: 1x30}
    alert_rule_test:
      - {alertname: HikyakuPodDown, eval_time: 20m, exp_alerts: []}
      - {alertname: HikyakuQuorumLost, eval_time: 20m, exp_alerts: []}
      - {alertname: HikyakuNoFailureTolerated, eval_time: 20m, exp_alerts: []}
      - {alertname: HikyakuNotReady, eval_time: 20m, exp_alerts: []}
      - {alertname: HikyakuPartitionWithoutLeader, eval_time: 20m, exp_alerts: []}

  - name: a node alone is well
    interval: 1m
    input_series:
      - {series: 'up{job="hikyaku", namespace="n", release="q", component="node", pod="q-0"}', values: 1x30}
      - {series: 'hikyaku_ready{job="hikyaku", namespace="n", release="q", component="node", pod="q-0"}', values: 1x30}
    alert_rule_test:
      - {alertname: HikyakuQuorumLost, eval_time: 20m, exp_alerts: []}
      - {alertname: HikyakuNoFailureTolerated, eval_time: 20m, exp_alerts: []}

  - name: a volume is full, and so is the memory
    interval: 1m
    input_series:
      - {series: 'hikyaku_disk_short{namespace="n", release="q", pod="q-0"}', values: 1x30}
      - {series: 'hikyaku_state_bytes{namespace="n", release="q", pod="q-0"}', values: 900x30}
      - {series: 'hikyaku_state_bytes_max{namespace="n", release="q", pod="q-0"}', values: 1000x30}
      - {series: 'hikyaku_sends_refused_total{namespace="n", release="q", pod="q-0", shortage="disk"}', values: 0+60x30}
    alert_rule_test:
      - alertname: HikyakuDiskFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q, pod: q-0}
            exp_annotations: {summary: The volume of q-0 is too full for new messages}
      - alertname: HikyakuMemoryNearlyFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, pod: q-0}
            exp_annotations: {summary: q-0 has used 90% of limits.memory_bytes}
      - alertname: HikyakuSendsRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q, shortage: disk}
            exp_annotations: {summary: "q is rejecting sends: not enough disk"}

  - name: a volume that loses a gigabyte in ten minutes
    interval: 10m
    input_series:
      - {series: 'hikyaku_disk_free_bytes{namespace="n", release="q", pod="q-0"}', values: 100000000000-1000000000x60}
    alert_rule_test:
      - alertname: HikyakuDiskFillsUp
        eval_time: 8h
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, pod: q-0}
            exp_annotations: {summary: The volume of q-0 will be full within a day}

  - name: leaders change every minute
    interval: 1m
    input_series:
      - {series: 'hikyaku_raft_term{namespace="n", release="q", pod="q-0", partition="7"}', values: 1+1x40}
    alert_rule_test:
      - alertname: HikyakuLeadersChange
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: Leaders of q are changing frequently}

  - name: half of all requests fail, a quarter is throttled, sends are slow
    interval: 1m
    input_series:
      - {series: 'hikyaku_requests_total{namespace="n", release="q", pod="q-0", action="SendMessage", code="OK"}', values: 0+60x40}
      - {series: 'hikyaku_requests_total{namespace="n", release="q", pod="q-0", action="SendMessage", code="ServiceUnavailable"}', values: 0+120x40}
      - {series: 'hikyaku_requests_total{namespace="n", release="q", pod="q-0", action="SendMessage", code="RequestThrottled"}', values: 0+60x40}
      - {series: 'hikyaku_request_duration_seconds_bucket{namespace="n", release="q", pod="q-0", action="SendMessage", le="0.5"}', values: 0+30x40}
      - {series: 'hikyaku_request_duration_seconds_bucket{namespace="n", release="q", pod="q-0", action="SendMessage", le="2.5"}', values: 0+60x40}
      - {series: 'hikyaku_request_duration_seconds_bucket{namespace="n", release="q", pod="q-0", action="SendMessage", le="+Inf"}', values: 0+60x40}
    alert_rule_test:
      - alertname: HikyakuErrors
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q}
            exp_annotations: {summary: q is failing 50% of all requests}
      - alertname: HikyakuThrottling
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: q is throttling 25% of all requests}
      - alertname: HikyakuSlowSends
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: The p99 send latency of q is 2.46s}

  - name: certificates end in an hour, and new ones are no good
    interval: 1m
    input_series:
      - {series: 'hikyaku_tls_certificate_ends_timestamp_seconds{namespace="n", release="q", pod="q-0"}', values: 4800x30}
      - {series: 'hikyaku_peer_certificate_ends_timestamp_seconds{namespace="n", release="q", pod="q-0"}', values: 4800x30}
      - {series: 'hikyaku_peer_certificate_refused{namespace="n", release="q", pod="q-0"}', values: 1x30}
      - {series: 'hikyaku_tls_certificate_refused{namespace="n", release="q", pod="q-0"}', values: 0x30}
    alert_rule_test:
      - alertname: HikyakuClientCertificateEnds
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q, pod: q-0}
            exp_annotations: {summary: The client port certificate of q-0 expires in 1h 0m 0s}
      - alertname: HikyakuPeerCertificateEnds
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q, pod: q-0}
            exp_annotations: {summary: The peer certificate of q-0 expires in 1h 0m 0s}
      - alertname: HikyakuCertificateRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, pod: q-0}
            exp_annotations: {summary: q-0 failed to load its new certificate and is still using the old one}

  - name: damage, too many connections, an old message, a move without an end
    interval: 1m
    input_series:
      - {series: 'hikyaku_damage_open{namespace="n", release="q", pod="q-0"}', values: 3x180}
      - {series: 'hikyaku_connections_refused_total{namespace="n", release="q", pod="q-0", limit="connections"}', values: 0+60x180}
      - {series: 'hikyaku_oldest_message_age_seconds{namespace="n", release="q", pod="q-0", tenant="000000000000", queue="orders"}', values: 172800x180}
      - {series: 'hikyaku_moves{namespace="n", release="q", pod="q-0"}', values: 1x180}
    alert_rule_test:
      - alertname: HikyakuDamage
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, pod: q-0}
            exp_annotations: {summary: The volume of q-0 has unrepaired corruption in 3 places}
      - alertname: HikyakuConnectionsRefused
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, limit: connections}
            exp_annotations: {summary: "q is rejecting connections: limits.connections is reached"}
      - alertname: HikyakuOldMessages
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, tenant: "000000000000", queue: orders}
            exp_annotations: {summary: Queue orders of tenant 000000000000 has a message that has been waiting for 2d 0h 0m 0s}
      - alertname: HikyakuReplicasMoveLong
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: q has been moving replicas for two hours}

  - name: one of five nodes has vanished with one of three replicas
    interval: 1m
    input_series:
      - {series: 'up{namespace="n", release="q", component="node", pod="q-0", job="hikyaku"}', values: 1x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-0"}', values: 1x30}
      - {series: 'up{namespace="n", release="q", component="node", pod="q-1", job="hikyaku"}', values: 1x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-1"}', values: 1x30}
      - {series: 'up{namespace="n", release="q", component="node", pod="q-2", job="hikyaku"}', values: 1x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-2"}', values: 1x30}
      - {series: 'up{namespace="n", release="q", component="node", pod="q-3", job="hikyaku"}', values: 1x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-3"}', values: 1x30}
      - {series: 'hikyaku_nodes{namespace="n", release="q", component="node", pod="q-0"}', values: 5x30}
      - {series: 'hikyaku_replication_factor{namespace="n", release="q", component="node", pod="q-0"}', values: 3x30}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", component="node", pod="q-0", partition="7"}', values: 1x30}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", component="node", pod="q-1", partition="7"}', values: 0x30}
      - {series: 'hikyaku_condition{namespace="n", release="q", component="node", pod="q-0", kind="peer_unreachable"}', values: 1x30}
      - {series: 'hikyaku_condition{namespace="n", release="q", component="node", pod="q-1", kind="join_stalled"}', values: 1x30}
    alert_rule_test:
      - alertname: HikyakuNodeMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: "q has no pod for 1 of its nodes"}
      - alertname: HikyakuNoFailureTolerated
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: "q will lose quorum if one more node fails"}
      - alertname: HikyakuCondition
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, component: node, pod: q-1, kind: join_stalled, namespace: n, release: q}
            exp_annotations: {summary: "q-1 reports the health condition join_stalled"}
      - {alertname: HikyakuQuorumLost, eval_time: 20m, exp_alerts: []}

  - name: a link is broken while all nodes are ready
    interval: 1m
    input_series:
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-0"}', values: 1x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-1"}', values: 1x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-2"}', values: 1x30}
      - {series: 'hikyaku_nodes{namespace="n", release="q", component="node", pod="q-0"}', values: 3x30}
      - {series: 'hikyaku_condition{namespace="n", release="q", component="node", pod="q-0", kind="peer_unreachable"}', values: 1x30}
    alert_rule_test:
      - alertname: HikyakuCondition
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, component: node, pod: q-0, kind: peer_unreachable, namespace: n, release: q}
            exp_annotations: {summary: "q-0 reports the health condition peer_unreachable"}

  - name: all pods have vanished
    interval: 1m
    input_series:
      - {series: 'hikyaku_nodes{namespace="n", release="q", component="node", pod="q-0"}', values: 3x5}
    alert_rule_test:
      - alertname: HikyakuQuorumLost
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q}
            exp_annotations: {summary: "q has lost quorum: queues are unavailable"}

  - name: all pods have been gone for hours, and one of the releases is uninstalled
    interval: 1m
    input_series:
      - {series: 'hikyaku_nodes{namespace="n", release="q", component="node", pod="q-0"}', values: 3x5}
      - {series: 'hikyaku:installed{namespace="n", release="q"}', values: 1x150}
      - {series: 'hikyaku_nodes{namespace="n", release="gone", component="node", pod="gone-0"}', values: 3x5}
      - {series: 'hikyaku:installed{namespace="n", release="gone"}', values: 1x5}
      - {series: 'hikyaku:installed{namespace="n", release="never-scraped"}', values: 1x150}
    alert_rule_test:
      - alertname: HikyakuQuorumLost
        eval_time: 150m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q}
            exp_annotations: {summary: "q has lost quorum: queues are unavailable"}

  - name: one node serves while two new ones copy its replicas
    interval: 1m
    input_series:
      - {series: 'hikyaku_nodes{namespace="n", release="q", component="node", pod="q-0"}', values: 3x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-0"}', values: 1x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-1"}', values: 0x30}
      - {series: 'hikyaku_ready{namespace="n", release="q", component="node", pod="q-2"}', values: 0x30}
      - {series: 'hikyaku_raft_leader{namespace="n", release="q", component="node", pod="q-0", partition="7"}', values: 1x30}
    alert_rule_test:
      - {alertname: HikyakuQuorumLost, eval_time: 20m, exp_alerts: []}

  - name: a new volume preallocates its log, and one election skips many terms
    interval: 1m
    input_series:
      - {series: 'hikyaku_disk_free_bytes{namespace="n", release="q", component="node", pod="q-0"}', values: 20000000000x4 17000000000x40}
      - {series: 'hikyaku_raft_term{namespace="n", release="q", component="node", pod="q-0", partition="7"}', values: 1x10 1002x20}
    alert_rule_test:
      - {alertname: HikyakuDiskFillsUp, eval_time: 40m, exp_alerts: []}
      - {alertname: HikyakuLeadersChange, eval_time: 20m, exp_alerts: []}

  - name: one tenant is near a limit across a failover, and another is throttled
    interval: 1m
    input_series:
      - {series: 'hikyaku_tenant_limit{namespace="n", release="q", pod="q-0", tenant="1", limit="queues"}', values: 100x10 stale}
      - {series: 'hikyaku_tenant_limit_usage{namespace="n", release="q", pod="q-0", tenant="1", limit="queues"}', values: 95x10 stale}
      - {series: 'hikyaku_tenant_limit{namespace="n", release="q", pod="q-1", tenant="1", limit="queues"}', values: _x11 100x20}
      - {series: 'hikyaku_tenant_limit_usage{namespace="n", release="q", pod="q-1", tenant="1", limit="queues"}', values: _x11 95x20}
      - {series: 'hikyaku_tenant_limit{namespace="n", release="q", pod="q-1", tenant="2", limit="queues"}', values: 100x30}
      - {series: 'hikyaku_tenant_limit_usage{namespace="n", release="q", pod="q-1", tenant="2", limit="queues"}', values: 89x30}
      - {series: 'hikyaku_tenant_limit_rejections_total{namespace="n", release="q", pod="q-0", tenant="1", limit="queues"}', values: 7x30}
      - {series: 'hikyaku_tenant_limit_rejections_total{namespace="n", release="q", pod="q-0", tenant="2", limit="connections"}', values: 1+60x30}
    alert_rule_test:
      - alertname: HikyakuTenantNearLimit
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, tenant: "1", limit: queues}
            exp_annotations: {summary: Tenant 1 uses 95% of its queues limit}
      - alertname: HikyakuTenantThrottled
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, tenant: "2", limit: connections}
            exp_annotations: {summary: Requests of tenant 2 are being rejected by its connections limit}

  - name: a subscription's backlog is stuck across a failover, and then full
    interval: 1m
    input_series:
      - {series: 'hikyaku_topic_backlog_oldest_seconds{namespace="n", release="q", pod="q-0"}', values: 0+60x12 0x17}
      - {series: 'hikyaku_topic_backlog_oldest_seconds{namespace="n", release="q", pod="q-1"}', values: 0x12 780+60x17}
      - {series: 'hikyaku_topic_throttled_total{namespace="n", release="q", pod="q-1"}', values: 0x20 60+60x9}
    alert_rule_test:
      - alertname: HikyakuTopicBacklog
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: A message published to a topic of q has been waiting for delivery for 20m 0s}
      - {alertname: HikyakuTopicThrottled, eval_time: 20m, exp_alerts: []}
      - alertname: HikyakuTopicThrottled
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q}
            exp_annotations: {summary: "q is rejecting publishes: the backlog of a subscription is full"}

  - name: a backlog drains after a short outage, and a single delivery is dropped
    interval: 1m
    input_series:
      - {series: 'hikyaku_topic_backlog_oldest_seconds{namespace="n", release="q", pod="q-0"}', values: 0+60x12 1x30}
      - {series: 'hikyaku_topic_dropped_total{namespace="n", release="q", pod="q-0"}', values: 0x10 1x30}
    alert_rule_test:
      - {alertname: HikyakuTopicBacklog, eval_time: 12m, exp_alerts: []}
      - {alertname: HikyakuTopicBacklog, eval_time: 20m, exp_alerts: []}
      - alertname: HikyakuTopicDeliveriesDropped
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: q has dropped published messages that it could not deliver to a subscriber}
      - {alertname: HikyakuTopicDeliveriesDropped, eval_time: 30m, exp_alerts: []}

  - name: a single copy is skipped
    interval: 1m
    input_series:
      - {series: 'hikyaku_topic_skipped_total{namespace="n", release="q", pod="q-0"}', values: 0x10 1x30}
    alert_rule_test:
      - alertname: HikyakuSubscriberSkipped
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: q has skipped messages for a subscriber that is full}
      - {alertname: HikyakuSubscriberSkipped, eval_time: 30m, exp_alerts: []}

  - name: audit records are dropped once, and those of rejected requests all the time
    interval: 1m
    input_series:
      - {series: 'hikyaku_audit_records_dropped_total{namespace="n", release="q", pod="q-0", reason="buffer_full"}', values: 0x10 1x30}
      - {series: 'hikyaku_audit_records_dropped_total{namespace="n", release="q", pod="q-0", reason="rate_limit"}', values: 0+100x40}
      - {series: 'hikyaku_web_identity_unaudited_sessions_total{namespace="n", release="q", pod="q-1"}', values: 0x10 1x30}
    alert_rule_test:
      - {alertname: HikyakuAuditRecordsDropped, eval_time: 10m, exp_alerts: []}
      - alertname: HikyakuAuditRecordsDropped
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, reason: buffer_full}
            exp_annotations: {summary: q has dropped audit records (buffer_full)}
          - exp_labels: {severity: warning, namespace: n, release: q, reason: sessions}
            exp_annotations: {summary: q has dropped audit records (sessions)}
      - {alertname: HikyakuAuditRecordsDropped, eval_time: 30m, exp_alerts: []}

  - name: a queue with one full partition (runaway), a short burst (burst), and a queue with room (quiet)
    interval: 1m
    input_series:
      - {series: 'hikyaku_queue_limit_used_ratio{namespace="n", release="q", pod="q-0", tenant="1", queue="runaway"}', values: 1x10}
      - {series: 'hikyaku_queue_limit_used_ratio{namespace="n", release="q", pod="q-1", tenant="1", queue="runaway"}', values: 0.1x10}
      - {series: 'hikyaku_queue_limit_used_ratio{namespace="n", release="q", pod="q-0", tenant="1", queue="burst"}', values: 0x6 1x3}
      - {series: 'hikyaku_queue_limit_used_ratio{namespace="n", release="q", pod="q-0", tenant="1", queue="quiet"}', values: 0.79x10}
    alert_rule_test:
      - alertname: HikyakuQueueFull
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, tenant: "1", queue: runaway}
            exp_annotations: {summary: Queue runaway of tenant 1 uses 100% of its limit}

  - name: a first dead letter (failed), and an earlier one whose series has a gap (old)
    interval: 1m
    input_series:
      - {series: 'hikyaku_queue_newest_dead_letter_age_seconds{namespace="n", release="q", pod="q-0", tenant="1", queue="failed"}', values: _x21 0+60x30}
      - {series: 'hikyaku_queue_newest_dead_letter_age_seconds{namespace="n", release="q", pod="q-0", tenant="1", queue="old"}', values: 1000+60x5 stale _x2 1600+60x40}
    alert_rule_test:
      - {alertname: HikyakuNewDeadLetters, eval_time: 20m, exp_alerts: []}
      - alertname: HikyakuNewDeadLetters
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, tenant: "1", queue: failed}
            exp_annotations: {summary: Queue failed of tenant 1 has new dead letters}
      - {alertname: HikyakuNewDeadLetters, eval_time: 40m, exp_alerts: []}

  - name: messages near their expiry in a dead-letter queue (failed) and another one (ticks), and recent dead letters (fresh)
    interval: 1m
    input_series:
      - {series: 'hikyaku_queue_retention_left_seconds{namespace="n", release="q", pod="q-0", tenant="1", queue="failed"}', values: 4200-60x10}
      - {series: 'hikyaku_queue_takes_dead_letters{namespace="n", release="q", pod="q-1", tenant="1", queue="failed"}', values: 1x10}
      - {series: 'hikyaku_queue_retention_left_seconds{namespace="n", release="q", pod="q-0", tenant="1", queue="ticks"}', values: 60x10}
      - {series: 'hikyaku_queue_retention_left_seconds{namespace="n", release="q", pod="q-0", tenant="1", queue="fresh"}', values: 300000x10}
      - {series: 'hikyaku_queue_takes_dead_letters{namespace="n", release="q", pod="q-0", tenant="1", queue="fresh"}', values: 1x10}
    alert_rule_test:
      - alertname: HikyakuDeadLettersExpiring
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, tenant: "1", queue: failed}
            exp_annotations: {summary: A dead letter in queue failed of tenant 1 expires in 1h 0m 0s}

  - name: many late deletes (slow), few among many (busy), and a single one (rare)
    interval: 1m
    input_series:
      - {series: 'hikyaku_queue_late_deletes_total{namespace="n", release="q", pod="q-0", tenant="1", queue="slow"}', values: 0+1x40}
      - {series: 'hikyaku_queue_processing_seconds_count{namespace="n", release="q", pod="q-0", tenant="1", queue="slow"}', values: 0+10x40}
      - {series: 'hikyaku_queue_late_deletes_total{namespace="n", release="q", pod="q-0", tenant="1", queue="busy"}', values: 0+1x40}
      - {series: 'hikyaku_queue_processing_seconds_count{namespace="n", release="q", pod="q-0", tenant="1", queue="busy"}', values: 0+100x40}
      - {series: 'hikyaku_queue_late_deletes_total{namespace="n", release="q", pod="q-0", tenant="1", queue="rare"}', values: 0x20 1x20}
      - {series: 'hikyaku_queue_processing_seconds_count{namespace="n", release="q", pod="q-0", tenant="1", queue="rare"}', values: 0x20 1x20}
    alert_rule_test:
      - alertname: HikyakuVisibilityTimeoutTooShort
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q, tenant: "1", queue: slow}
            exp_annotations: {summary: 10% of the messages of queue slow of tenant 1 outlast their visibility timeout}

  - name: a burst of ticks drains (burst), or ticks stay late across a failover (q)
    interval: 1m
    input_series:
      - {series: 'hikyaku_tick_lateness_seconds{namespace="n", release="burst", pod="q-0"}', values: 0x6 60+60x3 0x5}
      - {series: 'hikyaku_tick_lateness_seconds{namespace="n", release="q", pod="q-0"}', values: 0+60x7 0x7}
      - {series: 'hikyaku_tick_lateness_seconds{namespace="n", release="q", pod="q-1"}', values: 0x7 480+60x7}
    alert_rule_test:
      - alertname: HikyakuTicksLate
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: A schedule of q is 10m 0s late}

  - name: backups succeed (fresh), stop (stale), never succeed (never), or were disabled (disabled)
    interval: 1m
    input_series:
      - {series: 'hikyaku:backup_max_age_seconds{namespace="n", release="fresh"}', values: 10800x240}
      - {series: 'hikyaku:backup_max_age_seconds{namespace="n", release="stale"}', values: 10800x240}
      - {series: 'hikyaku:backup_max_age_seconds{namespace="n", release="never"}', values: 10800x240}
      - {series: 'hikyaku_backup_last_success_timestamp_seconds{namespace="n", release="fresh", pod="q-0"}', values: _x60 3600x119 10800x60}
      - {series: 'hikyaku_backup_last_success_timestamp_seconds{namespace="n", release="fresh", pod="q-1"}', values: _x60 60x180}
      - {series: 'hikyaku_backup_last_success_timestamp_seconds{namespace="n", release="stale", pod="q-0"}', values: 60x240}
      - {series: 'hikyaku_backup_last_success_timestamp_seconds{namespace="n", release="disabled", pod="q-0"}', values: 60x240}
    alert_rule_test:
      - {alertname: HikyakuBackupTooOld, eval_time: 2h, exp_alerts: []}
      - alertname: HikyakuBackupTooOld
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: never}
            exp_annotations: {summary: never has no recent successful backup}
      - alertname: HikyakuBackupTooOld
        eval_time: 4h
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: never}
            exp_annotations: {summary: never has no recent successful backup}
          - exp_labels: {severity: warning, namespace: n, release: stale}
            exp_annotations: {summary: stale has no recent successful backup}

  - name: a verification has passed, has failed, has never passed, or is running
    interval: 1m
    input_series:
      - {series: 'hikyaku:backup_verification{namespace="n", cronjob="passed-verify", release="passed"}', values: 1x20}
      - {series: 'kube_cronjob_status_last_schedule_time{namespace="n", cronjob="passed-verify"}', values: 100x20}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="n", cronjob="passed-verify"}', values: 200x20}
      - {series: 'kube_cronjob_status_active{namespace="n", cronjob="passed-verify"}', values: 0x20}
      - {series: 'hikyaku:backup_verification{namespace="n", cronjob="failed-verify", release="failed"}', values: 1x20}
      - {series: 'kube_cronjob_status_last_schedule_time{namespace="n", cronjob="failed-verify"}', values: 100x20}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="n", cronjob="failed-verify"}', values: 50x20}
      - {series: 'kube_cronjob_status_active{namespace="n", cronjob="failed-verify"}', values: 0x20}
      - {series: 'hikyaku:backup_verification{namespace="n", cronjob="never-verify", release="never"}', values: 1x20}
      - {series: 'kube_cronjob_status_last_schedule_time{namespace="n", cronjob="never-verify"}', values: 100x20}
      - {series: 'kube_cronjob_status_active{namespace="n", cronjob="never-verify"}', values: 0x20}
      - {series: 'hikyaku:backup_verification{namespace="n", cronjob="running-verify", release="running"}', values: 1x20}
      - {series: 'kube_cronjob_status_last_schedule_time{namespace="n", cronjob="running-verify"}', values: 100x20}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="n", cronjob="running-verify"}', values: 50x20}
      - {series: 'kube_cronjob_status_active{namespace="n", cronjob="running-verify"}', values: 1x20}
    alert_rule_test:
      - alertname: HikyakuBackupNotVerified
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: failed, cronjob: failed-verify}
            exp_annotations: {summary: the verification of the latest backup of failed has failed}
          - exp_labels: {severity: warning, namespace: n, release: never, cronjob: never-verify}
            exp_annotations: {summary: the verification of the latest backup of never has failed}

  - name: one restore ends, and another does not
    interval: 1m
    input_series:
      - {series: 'hikyaku_restores_unfinished{namespace="n", release="ended", pod="q-0"}', values: 1x50 0x20}
      - {series: 'hikyaku_restores_unfinished{namespace="n", release="q", pod="q-0"}', values: 1x70}
    alert_rule_test:
      - {alertname: HikyakuRestoreUnfinished, eval_time: 50m, exp_alerts: []}
      - alertname: HikyakuRestoreUnfinished
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: q has had an unfinished restore for an hour}

  - name: an issuer is down across a failover, and that of another release only briefly
    interval: 1m
    input_series:
      - {series: 'hikyaku_condition{namespace="n", release="q", pod="q-0", kind="issuer_unreachable"}', values: 1x4 0x25}
      - {series: 'hikyaku_condition{namespace="n", release="q", pod="q-1", kind="issuer_unreachable"}', values: 0x5 1x9 0x14}
      - {series: 'hikyaku_condition{namespace="n", release="r", pod="r-0", kind="issuer_unreachable"}', values: 0x8 1x4 0x16}
    alert_rule_test:
      - alertname: HikyakuIssuerUnreachable
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, release: q}
            exp_annotations: {summary: q cannot fetch the keys of an issuer}
      - {alertname: HikyakuCondition, eval_time: 12m, exp_alerts: []}
      - {alertname: HikyakuIssuerUnreachable, eval_time: 20m, exp_alerts: []}

  - name: two pods cannot reach the key service, and one briefly lacks a key
    interval: 1m
    input_series:
      - {series: 'hikyaku_condition{namespace="n", release="q", pod="q-0", kind="key_service_unreachable"}', values: 1x30}
      - {series: 'hikyaku_condition{namespace="n", release="q", pod="q-1", kind="key_service_unreachable"}', values: 1x30}
      - {series: 'hikyaku_condition{namespace="n", release="q", pod="q-1", kind="key_missing"}', values: 0x19 1 0x10}
    alert_rule_test:
      - alertname: HikyakuKeyUnavailable
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: n, release: q, kind: key_service_unreachable}
            exp_annotations: {summary: "q cannot unwrap or create encryption keys: key_service_unreachable"}
      - {alertname: HikyakuCondition, eval_time: 20m, exp_alerts: []}
