# Alerts for Prometheus. Each one says in a sentence what to do; docs/monitoring.md has the metrics.
# The job name is that of your scrape configuration.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNodeDown
        expr: up{job="holdfast"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          action: "Start the node. After --repair-after (15 min), its data is rebuilt on other nodes."

      - alert: HoldfastGroupWithoutLeader
        expr: sum by (group) (holdfast_group_leader{job="holdfast"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "metadata group {{ $labels.group }} has no leader: its objects cannot be read or written"
          action: "Start the missing nodes or drives: holdfast admin status lists them."

      - alert: HoldfastDriveOut
        expr: holdfast_drive_up{job="holdfast"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "drive {{ $labels.path }} of {{ $labels.instance }} is offline"
          action: "holdfast admin status shows the reason. Replace the disk, or restart the node to try again."

      - alert: HoldfastRedundancyNotFull
        expr: min(holdfast_full_redundancy{job="holdfast"}) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "some data has fewer shards than it should for an hour"
          action: "holdfast admin repair status shows what is being rebuilt, and what it waits for."

      - alert: HoldfastRepairFails
        expr: increase(holdfast_repair_failed_total{job="holdfast"}[30m]) > 0 and on() min(holdfast_full_redundancy{job="holdfast"}) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "rebuilding data fails on {{ $labels.instance }}"
          action: "Bring back drives that are unreachable, or add drives."

      - alert: HoldfastDriveNearlyFull
        expr: holdfast_drive_free_bytes{job="holdfast"} / holdfast_drive_total_bytes{job="holdfast"} < 0.1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "drive {{ $labels.path }} of {{ $labels.instance }} has less than 10 % free"
          action: "Add drives or delete objects before the drive refuses writes."

      - alert: HoldfastDriveFull
        expr: holdfast_drive_read_only{job="holdfast"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "drive {{ $labels.path }} of {{ $labels.instance }} is full and takes no new data"
          action: "Add drives, or delete objects."

      - alert: HoldfastDamageFound
        expr: increase(holdfast_scrub_damaged_shards_total{job="holdfast"}[1d]) + increase(holdfast_shards_damaged_total{job="holdfast"}[1d]) > 100
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found over 100 damaged or missing shards in a day; they are rebuilt"
          action: "Look at the disks of the node that holds them: smartctl, dmesg."

      - alert: HoldfastWrongBytes
        expr: increase(holdfast_scrub_wrong_shards_total{job="holdfast"}[1d]) + increase(holdfast_shards_mended_total{job="holdfast"}[1d]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} found shards that were stored with wrong bytes; they are rebuilt"
          action: "If the cluster ran 0.2.0: holdfast admin scrub --deep. Else look at the memory of the nodes: docs/troubleshooting.md."

      - alert: HoldfastObjectsDamaged
        expr: holdfast_scrub_undecided_data{job="holdfast"} > 0 or holdfast_scrub_damaged_objects{job="holdfast"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has objects whose shards contradict each other, or their checksum"
          action: "holdfast admin scrub --deep decides where a checksum can; the logs name the others. Restore those from a backup."

      - alert: HoldfastObjectsLost
        expr: holdfast_lost_data{job="holdfast"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has objects that cannot be read, because too many drives are lost"
          action: "holdfast admin lost lists them. Bring missing drives back if you can: docs/lost-drives.md."

      - alert: HoldfastScrubOverdue
        expr: time() - holdfast_last_scrub_timestamp_seconds{job="holdfast"} > 21 * 86400 and holdfast_last_scrub_timestamp_seconds{job="holdfast"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not verified all of its data for three weeks"
          action: "holdfast admin scrub status; the default interval is a week."

      - alert: HoldfastCertificateExpires
        expr: holdfast_certificate_expiry_timestamp_seconds{job="holdfast"} - time() < 7 * 86400
        labels: {severity: critical}
        annotations:
          summary: "clients will refuse the certificate of {{ $labels.instance }} within a week"
          action: "Replace its file; the server loads it without a restart. holdfast admin status names the file."

      - alert: HoldfastServerErrors
        expr: |
          sum by (instance) (rate(holdfast_s3_requests_total{job="holdfast",code=~"5.."}[5m]))
            / sum by (instance) (rate(holdfast_s3_requests_total{job="holdfast"}[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "over 1 % of the requests to {{ $labels.instance }} fail"
          action: "holdfast admin status; 503 means that nodes, drives or memory are missing."

      - alert: HoldfastEventsBehind
        expr: max by (target) (holdfast_events_backlog_seconds{job="holdfast"}) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the target {{ $labels.target }} of events or replication is over 15 minutes behind"
          action: "holdfast admin target status and holdfast admin replication status show the last error."

      - alert: HoldfastEventsDropped
        expr: increase(holdfast_events_dropped_total{job="holdfast"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "events for {{ $labels.target }} were dropped because its backlog was full"
          action: "Make the target reachable. Replicated buckets are looked through again by themselves; receivers of events have to look themselves."

      - alert: HoldfastReplicationFailed
        expr: sum by (target) (increase(holdfast_replication_failed_total{job="holdfast"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "versions could not be replicated to {{ $labels.target }}, and are not retried"
          action: "holdfast admin replication status --count shows the reasons. If the author of the rules was deleted or lacks a permission, put the rules again."

      - alert: HoldfastReplicationFailed
        expr: sum by (target) (increase(holdfast_replication_failed_total{job="holdfast"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "versions could not be replicated to {{ $labels.target }}, and are not retried"
          action: "holdfast admin replication status --count shows the reasons. If the author of the rules was deleted or lacks a permission, put the rules again."

      - alert: HoldfastAuditLogShort
        expr: holdfast_audit_coverage_seconds{job="holdfast"} < holdfast_audit_min_coverage_seconds{job="holdfast"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the audit log of {{ $labels.instance }} has reads and denied requests only for the last {{ $value | humanizeDuration }}"
          action: "Check for a flood with holdfast admin audit search. Otherwise raise --audit-log-size, or lower --audit-log-min-coverage."

      - alert: HoldfastAuditChangesShort
        expr: holdfast_audit_changes_coverage_seconds{job="holdfast"} < holdfast_audit_min_coverage_seconds{job="holdfast"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the audit log of {{ $labels.instance }} has changes only for the last {{ $value | humanizeDuration }}"
          action: "Raise --audit-log-size. If an --audit-target stores the log, lower --audit-log-min-coverage instead."
