# Prometheus rules. docs/alerts.md has a runbook for each alert.
# The labels release and component come from the chart's PodMonitor. A node has several targets, so rules count pods, not `up`.
# hikyaku_nodes includes nodes whose pods are gone; releases before 0.3.0 lack it.
groups:
  - name: hikyaku
    rules:
      - alert: HikyakuPodDown
        expr: max by (job, namespace, release, component, pod) (up{job="hikyaku"}) == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} cannot be scraped by Prometheus"
      - alert: HikyakuNodeMissing
        expr: |
          max by (namespace, release) (hikyaku_nodes)
            - count by (namespace, release) (max by (namespace, release, pod) (up{job="hikyaku", component="node"})) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} has no pod for {{ $value }} of its nodes"
      # Every known cluster, unless most nodes are ready, or the unready ones are not needed yet, as in a scale-out.
      # Without any pods, it lasts as long as the chart records that the release is installed.
      - alert: HikyakuQuorumLost
        expr: |
          (group by (namespace, release) (up{job="hikyaku", component="node"})
            or group by (namespace, release) (last_over_time(hikyaku_nodes[1h]))
            or (group by (namespace, release) (last_over_time(ALERTS{alertname="HikyakuQuorumLost", alertstate="firing"}[1h]))
              and on (namespace, release) hikyaku:installed))
          unless 2 * sum by (namespace, release) (hikyaku_ready{component="node"})
            > (max by (namespace, release) (hikyaku_nodes)
              or count by (namespace, release) (max by (namespace, release, pod) (up{job="hikyaku", component="node"})))
          unless (sum by (namespace, release) (hikyaku_ready{component="node"}) > 0
            and min by (namespace, release) (max by (namespace, release, partition) (hikyaku_raft_leader)) == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.release }} has lost quorum: queues are unavailable"
      # The ready nodes are a bare majority of the cluster, or of the replicas of one partition.
      - alert: HikyakuNoFailureTolerated
        expr: |
          2 * ((sum by (namespace, release) (hikyaku_ready{component="node"}) > 0) - 1)
            <= ((max by (namespace, release) (hikyaku_nodes)
              or count by (namespace, release) (max by (namespace, release, pod) (up{job="hikyaku", component="node"}))) > 1)
          or (2 * (min by (namespace, release) (count by (namespace, release, partition) (
                hikyaku_raft_leader and on (namespace, release, pod) hikyaku_ready == 1)) - 1)
              <= max by (namespace, release) (hikyaku_replication_factor)
            and sum by (namespace, release) (hikyaku_ready{component="node"}) < max by (namespace, release) (hikyaku_nodes))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} will lose quorum if one more node fails"
      - alert: HikyakuNotReady
        expr: hikyaku_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} is not ready"
      # While a node is down, all others report peer_unreachable; the alerts above name the cause.
      - alert: HikyakuCondition
        expr: |
          hikyaku_condition{kind!~"peer_unreachable|issuer_unreachable|key_missing|key_service_unreachable"} == 1
          or (hikyaku_condition{kind="peer_unreachable"} == 1
            unless on (namespace, release)
              sum by (namespace, release) (hikyaku_ready{component="node"}) < max by (namespace, release) (hikyaku_nodes))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} reports the health condition {{ $labels.kind }}"
      - alert: HikyakuKeyUnavailable
        expr: max by (namespace, release, kind) (hikyaku_condition{kind=~"key_missing|key_service_unreachable"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.release }} cannot unwrap or create encryption keys: {{ $labels.kind }}"
      # The condition moves with the metadata leader, and is absent until the new one has failed too.
      - alert: HikyakuIssuerUnreachable
        expr: max by (namespace, release) (max_over_time(hikyaku_condition{kind="issuer_unreachable"}[2m])) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} cannot fetch the keys of an issuer"
      # An outage raises one critical alert. This one waits a minute longer than HikyakuQuorumLost, which then suppresses it.
      - alert: HikyakuPartitionWithoutLeader
        expr: |
          count by (namespace, release) (max by (namespace, release, partition) (hikyaku_raft_leader) == 0)
          unless on (namespace, release) ALERTS{alertname="HikyakuQuorumLost", alertstate="firing"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.release }} has no leader for {{ $value }} of its partitions: their queues are unavailable"
      - alert: HikyakuLeadersChange
        expr: max by (namespace, release) (changes(hikyaku_raft_term[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Leaders of {{ $labels.release }} are changing frequently"
      - alert: HikyakuDiskFull
        expr: hikyaku_disk_short == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The volume of {{ $labels.pod }} is too full for new messages"
      # Ignore new volumes, which have too little history for a trend.
      - alert: HikyakuDiskFillsUp
        expr: predict_linear(hikyaku_disk_free_bytes[6h], 86400) < 0 and last_over_time(hikyaku_disk_free_bytes[5h] offset 1h)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The volume of {{ $labels.pod }} will be full within a day"
      - alert: HikyakuMemoryNearlyFull
        expr: hikyaku_state_bytes / hikyaku_state_bytes_max > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} has used {{ $value | humanizePercentage }} of limits.memory_bytes"
      - alert: HikyakuSendsRefused
        expr: sum by (namespace, release, shortage) (rate(hikyaku_sends_refused_total[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.release }} is rejecting sends: not enough {{ $labels.shortage }}"
      # The errors of an outage that has its own alert stay in the rate for five minutes.
      - alert: HikyakuErrors
        expr: |
          sum by (namespace, release) (rate(hikyaku_requests_total{code=~"InternalFailure|ServiceUnavailable"}[5m]))
            / sum by (namespace, release) (rate(hikyaku_requests_total[5m])) > 0.01
          unless on (namespace, release)
            last_over_time(ALERTS{alertname=~"HikyakuQuorumLost|HikyakuPartitionWithoutLeader", alertstate="firing"}[5m])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.release }} is failing {{ $value | humanizePercentage }} of all requests"
      - alert: HikyakuThrottling
        expr: |
          sum by (namespace, release) (rate(hikyaku_requests_total{code="RequestThrottled"}[5m]))
            / sum by (namespace, release) (rate(hikyaku_requests_total[5m])) > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} is throttling {{ $value | humanizePercentage }} of all requests"
      - alert: HikyakuSlowSends
        expr: |
          histogram_quantile(0.99, sum by (namespace, release, le) (
            rate(hikyaku_request_duration_seconds_bucket{action=~"SendMessage|SendMessageBatch"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 send latency of {{ $labels.release }} is {{ $value | humanizeDuration }}"
      - alert: HikyakuDamage
        expr: hikyaku_damage_open > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The volume of {{ $labels.pod }} has unrepaired corruption in {{ $value }} places"
      - alert: HikyakuClientCertificateEnds
        expr: hikyaku_tls_certificate_ends_timestamp_seconds - time() < 7 * 86400
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The client port certificate of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}"
      - alert: HikyakuPeerCertificateEnds
        expr: hikyaku_peer_certificate_ends_timestamp_seconds - time() < 7 * 86400
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The peer certificate of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}"
      - alert: HikyakuCertificateRefused
        expr: hikyaku_tls_certificate_refused == 1 or hikyaku_peer_certificate_refused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} failed to load its new certificate and is still using the old one"
      - alert: HikyakuConnectionsRefused
        expr: sum by (namespace, release, limit) (rate(hikyaku_connections_refused_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} is rejecting connections: limits.{{ $labels.limit }} is reached"
      # Only the metadata leader has these series; `max` keeps the alert pending across a failover.
      - alert: HikyakuTenantNearLimit
        expr: max by (namespace, release, tenant, limit) (hikyaku_tenant_limit_usage / hikyaku_tenant_limit) >= 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Tenant {{ $labels.tenant }} uses {{ $value | humanizePercentage }} of its {{ $labels.limit }} limit"
      - alert: HikyakuTenantThrottled
        expr: sum by (namespace, release, tenant, limit) (rate(hikyaku_tenant_limit_rejections_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Requests of tenant {{ $labels.tenant }} are being rejected by its {{ $labels.limit }} limit"
      - alert: HikyakuAuditRecordsDropped
        expr: |
          sum by (namespace, release, reason) (increase(hikyaku_audit_records_dropped_total{reason!="rate_limit"}[15m])) > 0
          or label_replace(
            sum by (namespace, release) (increase(hikyaku_web_identity_unaudited_sessions_total[15m])) > 0,
            "reason", "sessions", "", "")
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} has dropped audit records ({{ $labels.reason }})"
      # /metrics has one age for all unnamed queues, so it counts only for a node whose /metrics/queues is not scraped.
      - alert: HikyakuOldMessages
        expr: |
          max by (namespace, release, tenant, queue) (
            hikyaku_queue_oldest_message_age_seconds
            or on (namespace, release, pod) hikyaku_oldest_message_age_seconds
            or hikyaku_oldest_message_age_seconds{queue!="_other"}) > 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} of tenant {{ $labels.tenant }} has a message that has been waiting for {{ $value | humanizeDuration }}"
      - alert: HikyakuQueueFull
        expr: max by (namespace, release, tenant, queue) (hikyaku_queue_limit_used_ratio) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} of tenant {{ $labels.tenant }} uses {{ $value | humanizePercentage }} of its limit"
      - alert: HikyakuNewDeadLetters
        expr: min by (namespace, release, tenant, queue) (min_over_time(hikyaku_queue_newest_dead_letter_age_seconds[5m])) < 600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} of tenant {{ $labels.tenant }} has new dead letters"
      - alert: HikyakuDeadLettersExpiring
        expr: |
          min by (namespace, release, tenant, queue) (hikyaku_queue_retention_left_seconds) < 86400
            and on (namespace, release, tenant, queue) hikyaku_queue_takes_dead_letters
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A dead letter in queue {{ $labels.queue }} of tenant {{ $labels.tenant }} expires in {{ $value | humanizeDuration }}"
      - alert: HikyakuVisibilityTimeoutTooShort
        expr: |
          (sum by (namespace, release, tenant, queue) (increase(hikyaku_queue_late_deletes_total[30m])) >= 3)
            / sum by (namespace, release, tenant, queue) (increase(hikyaku_queue_processing_seconds_count[30m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the messages of queue {{ $labels.queue }} of tenant {{ $labels.tenant }} outlast their visibility timeout"
      # The age covers both a backlog that is stuck and one that grows; a large one that drains quickly is harmless.
      - alert: HikyakuTopicBacklog
        expr: max by (namespace, release) (hikyaku_topic_backlog_oldest_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A message published to a topic of {{ $labels.release }} has been waiting for delivery for {{ $value | humanizeDuration }}"
      - alert: HikyakuTopicThrottled
        expr: sum by (namespace, release) (rate(hikyaku_topic_throttled_total[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.release }} is rejecting publishes: the backlog of a subscription is full"
      # The window is longer than `for`, so that a single dropped delivery fires the alert.
      - alert: HikyakuTopicDeliveriesDropped
        expr: sum by (namespace, release) (increase(hikyaku_topic_dropped_total[15m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} has dropped published messages that it could not deliver to a subscriber"
      - alert: HikyakuSubscriberSkipped
        expr: sum by (namespace, release) (increase(hikyaku_topic_skipped_total[15m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} has skipped messages for a subscriber that is full"
      # A burst of schedules that are due together may take a minute or two.
      - alert: HikyakuTicksLate
        expr: max by (namespace, release) (hikyaku_tick_lateness_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A schedule of {{ $labels.release }} is {{ $value | humanizeDuration }} late"
      - alert: HikyakuReplicasMoveLong
        expr: max by (namespace, release) (hikyaku_moves) > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} has been moving replicas for two hours"
      # The chart records the limit while backups are enabled. The first backup is due two hours after that begins.
      - alert: HikyakuBackupTooOld
        expr: |
          time() - max by (namespace, release) (last_over_time(hikyaku_backup_last_success_timestamp_seconds[1h]))
            > max by (namespace, release) (hikyaku:backup_max_age_seconds)
          or (max by (namespace, release) (hikyaku:backup_max_age_seconds and hikyaku:backup_max_age_seconds offset 2h)
            unless on (namespace, release) last_over_time(hikyaku_backup_last_success_timestamp_seconds[1h]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} has no recent successful backup"
      # The chart records the name of the CronJob, and kube-state-metrics exports its status.
      - alert: HikyakuBackupNotVerified
        expr: |
          hikyaku:backup_verification
          and on (namespace, cronjob) (kube_cronjob_status_last_schedule_time
            unless kube_cronjob_status_last_successful_time >= kube_cronjob_status_last_schedule_time
            unless kube_cronjob_status_active > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the verification of the latest backup of {{ $labels.release }} has failed"
      - alert: HikyakuRestoreUnfinished
        expr: max by (namespace, release) (hikyaku_restores_unfinished) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.release }} has had an unfinished restore for an hour"
