# Alert rules for varve. docs/operations/alerts.md says what to do about each.
#
# The comment on each alert names the conditions that `varve doctor` reports while it fires. doctor looks at one
# moment, so it has none for a trend or a past event, and those alerts are never critical.
#
# Scrapes may be a minute apart. A window therefore spans at least 90 s, or 3 minutes for a rate, and a wait outlasts
# a single scrape. Rules that wait for minutes read gauges with last_over_time, because a value that is missing from
# one scrape would restart the wait.
#
# Targets may have any labels, and alerts keep them. Rules therefore use `without` and `ignoring`. An alert about a
# whole cluster drops instance, pod and node. Other labels may differ between brokers too, so a rule in which one
# broker excuses another goes by the cluster's id.
#
# If a target has the label `group`, the name of a consumer group is in `exported_group`.
groups:
  - name: varve
    rules:
      # Each broker of the last 24 hours, with its target's labels, its node id in `node` and its cluster's id in
      # `cluster_id`. The value is 1 while it answers. If a target has the label `cluster` or `node`, Prometheus
      # gives the broker's own the prefix `exported_`. With honor_labels, the id replaces the target's `cluster`
      # instead, so that the series no longer matches its target. The last part then derives an id from the labels,
      # with the value 0.
      - record: varve:broker_info
        expr: >-
          max without (exported_cluster, exported_node) (
          label_replace(label_replace(label_replace(label_replace(
          varve_node_info or 0 * max_over_time(varve_node_info[24h]),
          "cluster_id", "$1", "cluster", "(.+)"),
          "cluster_id", "$1", "exported_cluster", "(.+)"),
          "cluster", "", "exported_cluster", ""),
          "node", "$1", "exported_node", "(.+)"))
          or ignoring (cluster_id, node)
          label_join(0 * max without (node) (max_over_time(varve_ready[24h])), "cluster_id", "/", "cluster", "namespace", "service", "job")
      # The brokers that are in maintenance or restarting, according to the other brokers.
      - record: varve:broker_excused
        expr: >-
          varve:broker_info and on (cluster_id, node)
          label_replace(label_replace(label_replace(
          last_over_time(varve_peer_in_maintenance[90s]) == 1 or last_over_time(varve_peer_restarting[90s]) == 1,
          "cluster_id", "$1", "cluster", "(.+)"),
          "cluster_id", "$1", "exported_cluster", "(.+)"),
          "node", "$1", "peer", "(.+)")
      # The brokers that still have a target, whether it answers or not. The last line is for honor_labels.
      - record: varve:broker_scraped
        expr: >-
          (varve:broker_info and ignoring (cluster_id, node) (up or last_over_time(varve_ready[90s])))
          or (varve:broker_info{cluster=""} and ignoring (cluster_id, node, cluster) (up or last_over_time(varve_ready[90s])))
      - alert: VarveClustersShareLabels  # doctor: none
        expr: >-
          count without (cluster_id) (max without (instance, pod, node) (
          varve:broker_info == 1 and ignoring (cluster_id, node) last_over_time(varve_ready[2m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the targets of {{ $value }} clusters have the same labels, so one cluster can hide the problems of another"
          runbook: "docs/operations/alerts.md#varveclusterssharelabels"
      - alert: VarveCriticalCondition  # doctor: any
        expr: >-
          sum without (instance, pod, node, level) (last_over_time(varve_conditions{level="critical",
          code!~"broker_unreachable|not_ready|leaderless|suspect|damaged|damage_found|disk_failed|disk_nearly_full|disk_full|certificate_expires_today"}[90s])) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "varve doctor reports {{ $labels.code }}"
          runbook: "docs/operations/alerts.md#varvecriticalcondition"
      - alert: VarveCondition  # doctor: any
        expr: >-
          sum without (instance, pod, node, level) (last_over_time(varve_conditions{level="warning",
          code!~"under_replicated|in_maintenance|clock_off|deletion_paused|backup_late|backup_damaged|backup_unverified|archive_behind|mirror_behind|disk_filling|disk_slow|transaction_hanging|certificate_expiring|certificate_not_reloaded"}[2m])) > 0
          unless sum without (instance, pod, node, level) (last_over_time(varve_conditions{code="shared_rack"}[2m])
          and ignoring (code, level) increase(varve_rebalance_moves_total[30m]) > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "varve doctor reports {{ $labels.code }}"
          runbook: "docs/operations/alerts.md#varvecondition"
      # In a job of another name, a target counts if it has been a broker. The last line is for honor_labels.
      - alert: VarveBrokerDown  # doctor: broker_unreachable
        expr: >-
          (up{job="varve"} == 0 or (up == 0 and ignoring (cluster_id, node) varve:broker_info))
          unless ignoring (cluster_id, node) varve:broker_excused
          unless ignoring (cluster_id, node, cluster) varve:broker_excused{cluster=""}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "varved on {{ $labels.instance }} does not answer"
          runbook: "docs/operations/alerts.md#varvebrokerdown"
      # Service discovery drops the target of a pending pod, so `up` ends instead of becoming 0. The second
      # product is for honor_labels.
      - alert: VarveBrokerMissing  # doctor: broker_unreachable
        expr: >-
          max without (instance, pod, cluster_id) ((varve:broker_info and on (cluster_id, node)
          label_replace(
          (last_over_time(varve_peer_live[90s]) == 0) * ignoring (cluster_id, node, peer) group_left (cluster_id) (varve:broker_info == 1)
          or (last_over_time(varve_peer_live[90s]) == 0) * ignoring (cluster_id, node, peer, cluster) group_left (cluster_id) (varve:broker_info{cluster=""} == 1),
          "node", "$1", "peer", "(.+)"))
          unless on (cluster_id, node) varve:broker_excused
          unless on (cluster_id, node) varve:broker_scraped)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "broker {{ $labels.node }} is unreachable, and Prometheus has no target for it"
          runbook: "docs/operations/alerts.md#varvebrokermissing"
      # The last line is for a new cluster that has taken the old one's place.
      - alert: VarveBrokersGone  # doctor: broker_unreachable
        expr: >-
          max without (instance, pod, node, cluster_id) (
          (varve:broker_info and ignoring (cluster_id, node) max_over_time(varve_ready[24h]))
          unless on (cluster_id) varve:broker_scraped)
          unless max without (instance, pod, node) (last_over_time(varve_ready[90s]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no target left for the brokers of this cluster"
          runbook: "docs/operations/alerts.md#varvebrokersgone"
      - alert: VarveNotReady  # doctor: not_ready
        expr: >-
          last_over_time(varve_ready[90s]) == 0
          unless ignoring (cluster_id, node) varve:broker_excused
          unless ignoring (cluster_id, node, cluster) varve:broker_excused{cluster=""}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "varved on {{ $labels.instance }} has not been ready for 2 minutes"
          runbook: "docs/operations/alerts.md#varvenotready"
      - alert: VarveLongMaintenance  # doctor: in_maintenance
        expr: sum without (instance, pod, node, code, level) (max_over_time(varve_conditions{code="in_maintenance"}[2m])) > 0
        for: 12h
        labels: {severity: warning}
        annotations:
          summary: "maintenance has been on for 12 hours"
          runbook: "docs/operations/alerts.md#varvelongmaintenance"
      # A broker that is not ready may be cut off, so it counts only if no broker is ready.
      - alert: VarveLeaderless  # doctor: leaderless
        expr: >-
          max without (instance, pod, node) (varve_unserved_partitions
          unless (varve_ready == 0 and ignoring (cluster_id, node)
          (varve:broker_info and on (cluster_id) (varve:broker_info and ignoring (cluster_id, node) varve_ready == 1)))) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader and cannot be written or read"
          runbook: "docs/operations/alerts.md#varveleaderless"
      # In a rolling restart, several brokers restart once each, and one of them is always missing.
      - alert: VarveUnderReplicated  # doctor: under_replicated
        expr: >-
          sum without (instance, pod, node) (
          (last_over_time(varve_under_replicated_partitions[2m]) - last_over_time(varve_partitions_awaiting_maintenance[2m]))
          unless ignoring (cluster_id, node) (varve:broker_info and on (cluster_id)
          count by (cluster_id) (varve:broker_info and ignoring (cluster_id, node)
          (changes(varve_start_timestamp_seconds[7m]) > 0 and changes(varve_start_timestamp_seconds[30m]) == 1)) > 1)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have fewer replicas in sync than they should"
          runbook: "docs/operations/alerts.md#varveunderreplicated"
      # When the controller moves, the next scrape of its successor may be a minute away.
      - alert: VarveNoController  # doctor: leaderless
        expr: >-
          max without (instance, pod, node) (last_over_time(varve_controller_is_leader[90s]) == 0
          unless ignoring (cluster_id, node) (varve:broker_info and on (cluster_id)
          (varve:broker_info and ignoring (cluster_id, node) varve_controller_is_leader == 1)))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the cluster has no controller: topics cannot be created or changed"
          runbook: "docs/operations/alerts.md#varvenocontroller"
      - alert: VarvePeerUnheard  # doctor: broker_unreachable
        expr: >-
          last_over_time(varve_peer_live[90s]) == 0
          unless ignoring (exported_cluster) last_over_time(varve_peer_in_maintenance{exported_cluster!=""}[90s]) == 1
          unless ignoring (cluster) last_over_time(varve_peer_in_maintenance{exported_cluster=""}[90s]) == 1
          unless ignoring (peer) last_over_time(varve_ready[90s]) == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets no heartbeats from broker {{ $labels.peer }}"
          runbook: "docs/operations/alerts.md#varvepeerunheard"
      - alert: VarveLeadersMove  # doctor: trend
        expr: >-
          sum without (instance, pod, node, cause) (increase(varve_raft_failovers_total[5m])
          or increase(varve_raft_step_downs_total{cause="disk"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "leaders have been changing for 10 minutes"
          runbook: "docs/operations/alerts.md#varveleadersmove"
      - alert: VarveElections  # doctor: trend
        expr: >-
          increase(varve_raft_unplanned_elections_total[5m]) > 0
          unless max_over_time(varve_ready[2m]) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "replicas on {{ $labels.instance }} have been starting elections for 10 minutes"
          runbook: "docs/operations/alerts.md#varveelections"
      - alert: VarveClockOff  # doctor: clock_off
        expr: abs(last_over_time(varve_clock_off_seconds[90s])) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the clock of {{ $labels.instance }} is {{ $value }} s from the median of the brokers"
          runbook: "docs/operations/alerts.md#varveclockoff"
      - alert: VarveRetentionPaused  # doctor: deletion_paused clock_off
        expr: last_over_time(varve_retention_paused[2m]) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "deletion by age is paused on {{ $labels.instance }}: its clock jumped"
          runbook: "docs/operations/alerts.md#varveretentionpaused"
      - alert: VarveBackupLate  # doctor: backup_late
        expr: varve_backup_age_seconds > 900 unless ignoring (code, level) varve_conditions{code="backup_late"} == 0
        labels: {severity: warning}
        annotations:
          summary: "the controller {{ $labels.instance }} has made no complete restore point for 15 minutes"
          runbook: "docs/operations/alerts.md#varvebackuplate"
      - alert: VarveBackupDamaged  # doctor: backup_damaged
        expr: last_over_time(varve_backup_damaged_objects[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the controller {{ $labels.instance }} has found damaged objects in the backup"
          runbook: "docs/operations/alerts.md#varvebackupdamaged"
      - alert: VarveBackupUnverified  # doctor: backup_unverified
        expr: >-
          last_over_time(varve_backup_verification_age_seconds[2m])
          and ignoring (code, level) last_over_time(varve_conditions{code="backup_unverified"}[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the controller {{ $labels.instance }} has not verified the backup within its period"
          runbook: "docs/operations/alerts.md#varvebackupunverified"
      - alert: VarveMirrorBehind  # doctor: mirror_behind
        expr: max without (instance, pod, node) (varve_mirror_lag_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "mirror {{ $labels.mirror }} is over 5 minutes behind its source"
          runbook: "docs/operations/alerts.md#varvemirrorbehind"
      - alert: VarveArchiveBehind  # doctor: archive_behind
        expr: varve_archive_lag_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: "segments on {{ $labels.instance }} have waited over 5 minutes for the object store"
          runbook: "docs/operations/alerts.md#varvearchivebehind"
      - alert: VarveArchiveReadsFail  # doctor: archive_failing
        expr: increase(varve_archive_reads_failed_total[3m]) > 0
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot read tiered records from the object store"
          runbook: "docs/operations/alerts.md#varvearchivereadsfail"
      - alert: VarveSuspectReplica  # doctor: suspect
        expr: varve_suspect_replicas > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} lost acknowledged data and do not vote"
          runbook: "docs/operations/alerts.md#varvesuspectreplica"
      - alert: VarveDamagedReplica  # doctor: damaged
        expr: last_over_time(varve_damaged_replicas[2m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} are damaged and could not be repaired from other replicas"
          runbook: "docs/operations/alerts.md#varvedamagedreplica"
      - alert: VarveShardStalled  # doctor: broker_unreachable
        expr: varve_shards_stalled > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "a thread of varved on {{ $labels.instance }} is stalled"
          runbook: "docs/operations/alerts.md#varveshardstalled"
      - alert: VarveDiskFailed  # doctor: disk_failed
        expr: varve_disk_failed == 1
        labels: {severity: critical}
        annotations:
          summary: "the disk of varved on {{ $labels.instance }} reported an error; writes are refused"
          runbook: "docs/operations/alerts.md#varvediskfailed"
      - alert: VarveDiskFilling  # doctor: disk_filling disk_nearly_full disk_full
        expr: >-
          last_over_time(varve_disk_free_bytes[2m]) / last_over_time(varve_disk_total_bytes[2m]) < 0.15
          and (last_over_time(varve_disk_free_bytes[2m]) < 10 * 1024 ^ 3
          or last_over_time(varve_disk_free_bytes[2m]) < sum without (topic, partition) (last_over_time(varve_log_size_bytes[2m])))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "less than 15 % of the disk of {{ $labels.instance }} is free"
          runbook: "docs/operations/alerts.md#varvediskfilling"
      - alert: VarveSlowSyncs  # doctor: trend
        expr: histogram_quantile(0.99, rate(varve_journal_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1 % of the syncs of {{ $labels.instance }} take over 100 ms"
          runbook: "docs/operations/alerts.md#varveslowsyncs"
      - alert: VarveDiskNearlyFull  # doctor: disk_nearly_full disk_full
        expr: last_over_time(varve_disk_free_bytes[90s]) / last_over_time(varve_disk_total_bytes[90s]) < 0.05
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "less than 5 % of the disk of {{ $labels.instance }} is free"
          runbook: "docs/operations/alerts.md#varvedisknearlyfull"
      - alert: VarveDiskFull  # doctor: disk_full
        expr: varve_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full; appends are refused"
          runbook: "docs/operations/alerts.md#varvediskfull"
      - alert: VarveDiskSlow  # doctor: disk_slow
        expr: varve_disk_slow == 1 or increase(varve_disk_stalls_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} stalls for seconds"
          runbook: "docs/operations/alerts.md#varvediskslow"
      - alert: VarveDamagedSegment  # doctor: damage_found
        expr: increase(varve_scrub_damaged_total[1h]) > 0 and varve_scrub_damaged_total > 0
        labels: {severity: critical}
        annotations:
          summary: "a segment of {{ $labels.instance }} has failed its checksum within the last hour"
          runbook: "docs/operations/alerts.md#varvedamagedsegment"
      - alert: VarveDiskUnreadable  # doctor: damaged
        expr: increase(varve_scrub_errors_total[1h]) > 0 and varve_scrub_errors_total > 0
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} has refused to read a segment"
          runbook: "docs/operations/alerts.md#varvediskunreadable"
      - alert: VarveRestarted  # doctor: past event
        expr: changes(varve_start_timestamp_seconds[5m]) > 0
        labels: {severity: info}
        annotations:
          summary: "varved on {{ $labels.instance }} restarted within the last 5 minutes"
          runbook: "docs/operations/alerts.md#varverestarted"
      - alert: VarveCrashesOften  # doctor: past event
        expr: >-
          increase(varve_unclean_stops_total[1h]) > 0
          and last_over_time(varve_unclean_stops_total[1h]) - min_over_time(varve_unclean_stops_total[24h]) > 1
        labels: {severity: warning}
        annotations:
          summary: "varved on {{ $labels.instance }} has crashed or been killed more than once in 24 hours"
          runbook: "docs/operations/alerts.md#varvecrashesoften"
      - alert: VarveRestartsOften  # doctor: past event
        expr: changes(varve_start_timestamp_seconds[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "varved on {{ $labels.instance }} has restarted {{ $value }} times in 30 minutes"
          runbook: "docs/operations/alerts.md#varverestartsoften"
      - alert: VarveErrors  # doctor: trend
        expr: >-
          sum without (api, method, reason) (rate(varve_request_errors_total{reason=~"INTERNAL|DATA_LOSS|DISK_FAILED|NO_SPACE|OVERLOADED"}[5m]))
          > 0.01 * sum without (api, method) (rate(varve_requests_total[5m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "more than 1 % of the requests to {{ $labels.instance }} fail on the broker's side"
          runbook: "docs/operations/alerts.md#varveerrors"
      - alert: VarveSlowProduce  # doctor: trend
        expr: histogram_quantile(0.95, rate(varve_produce_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "5 % of the batches sent to {{ $labels.instance }} wait over 100 ms for their acknowledgement"
          runbook: "docs/operations/alerts.md#varveslowproduce"
      - alert: VarveBatchesRepeated  # doctor: trend
        expr: >-
          sum without (api, topic) (rate(varve_batches_repeated_total[5m]))
          > 0.01 * sum without (api, topic) (rate(varve_batches_in_total[5m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "more than 1 % of the batches sent to {{ $labels.instance }} are duplicates, because acknowledgements are lost or late"
          runbook: "docs/operations/alerts.md#varvebatchesrepeated"
      - alert: VarveGroupFallsBehind  # doctor: trend
        expr: >-
          max without (instance, pod, node) (last_over_time(varve_group_lag_seconds[2m])) > 300
          and max without (instance, pod, node) (deriv(varve_group_lag_records[15m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "group {{ or $labels.exported_group $labels.group }} falls behind: a record has waited for {{ $value | humanizeDuration }}"
          runbook: "docs/operations/alerts.md#varvegroupfallsbehind"
      - alert: VarveGroupStandsStill  # doctor: trend
        expr: >-
          sum without (instance, pod, node) (increase(varve_group_commits_total[10m])) == 0
          and max without (instance, pod, node) (delta(varve_group_lag_records[10m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "group {{ or $labels.exported_group $labels.group }} has committed nothing for 10 minutes while records come in"
          runbook: "docs/operations/alerts.md#varvegroupstandsstill"
      - alert: VarveGroupRecordWaits  # doctor: trend
        expr: max without (instance, pod, node) (last_over_time(varve_group_lag_seconds[2m])) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a record has waited for group {{ or $labels.exported_group $labels.group }} for {{ $value | humanizeDuration }}"
          runbook: "docs/operations/alerts.md#varvegrouprecordwaits"
      - alert: VarveGroupWithoutMembers  # doctor: trend
        expr: >-
          max without (instance, pod, node) (last_over_time(varve_group_lag_records[2m])) > 0
          and max without (instance, pod, node) (last_over_time(varve_group_members[2m])) == 0
          and sum without (instance, pod, node) (increase(varve_group_commits_total[5m])) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "group {{ or $labels.exported_group $labels.group }} has no members, and {{ $value }} records wait for it"
          runbook: "docs/operations/alerts.md#varvegroupwithoutmembers"
      - alert: VarveGroupNeverSettles  # doctor: trend
        expr: sum without (instance, pod, node) (increase(varve_group_rebalances_total{group!="_other", exported_group!="_other"}[15m])) >= 2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "partitions of group {{ or $labels.exported_group $labels.group }} have been rebalancing for half an hour"
          runbook: "docs/operations/alerts.md#varvegroupneversettles"
      - alert: VarveGroupLostRecords  # doctor: past event
        # increase() misses a series that begins above 0. That of a share group may, and a consumer group's
        # next coordinator goes on with its count.
        expr: >-
          sum without (instance, pod, node) (increase(varve_group_records_lost_total[1h]) > 0
          or increase(varve_share_deleted_records_total[1h]) > 0
          or (max_over_time(varve_share_deleted_records_total[1h]) > 0
          unless last_over_time(varve_share_deleted_records_total[10m] offset 1h)))
          or max without (instance, pod, node) (last_over_time(varve_group_records_lost_total{group!="_other", exported_group!="_other"}[2m]))
          > min without (instance, pod, node) (min_over_time(varve_group_records_lost_total[1h]))
        labels: {severity: warning}
        annotations:
          summary: "records were deleted before group {{ or $labels.exported_group $labels.group }} had read them"
          runbook: "docs/operations/alerts.md#varvegrouplostrecords"
      - alert: VarveGroupDeadLetters  # doctor: past event
        # The next coordinator goes on with the count, and the series of a new group may begin above 0.
        expr: >-
          sum without (instance, pod, node) (increase(varve_group_dead_letters_total[1h]) > 0)
          or max without (instance, pod, node) (last_over_time(varve_group_dead_letters_total{group!="_other", exported_group!="_other"}[2m]))
          > min without (instance, pod, node) (min_over_time(varve_group_dead_letters_total[1h]))
          or (max without (instance, pod, node) (last_over_time(varve_group_dead_letters_total[2m])) > 0
          unless max without (instance, pod, node) (last_over_time(varve_group_dead_letters_total[24h] offset 1h)))
        labels: {severity: warning}
        annotations:
          summary: "records of group {{ or $labels.exported_group $labels.group }} have become dead letters"
          runbook: "docs/operations/alerts.md#varvegroupdeadletters"
      - alert: VarveShareGroupSkipsRecords  # doctor: past event
        # A new series may begin above 0, which increase() does not count.
        expr: >-
          sum without (instance, pod, node) (increase(varve_share_delivery_limit_records_total[1h])) > 0
          or sum without (instance, pod, node) (max_over_time(varve_share_delivery_limit_records_total[1h])
          unless last_over_time(varve_share_delivery_limit_records_total[10m] offset 1h)) > 0
        labels: {severity: warning}
        annotations:
          summary: "share group {{ or $labels.exported_group $labels.group }} has skipped records that reached the delivery limit"
          runbook: "docs/operations/alerts.md#varvesharegroupskipsrecords"
      - alert: VarveTransactionHoldsBack  # doctor: transaction_hanging
        expr: last_over_time(varve_held_back_seconds[90s]) > 900
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "read-committed consumers wait on {{ $labels.instance }} for a transaction that has been open for {{ $value | humanizeDuration }}"
          runbook: "docs/operations/alerts.md#varvetransactionholdsback"
      - alert: VarveTransactionsTimeOut  # doctor: trend
        expr: sum without (instance, pod, node, outcome) (increase(varve_transactions_total{outcome="aborted", by=~"timeout|successor"}[10m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "producers leave transactions open until their {{ $labels.by }} aborts them"
          runbook: "docs/operations/alerts.md#varvetransactionstimeout"
      # Under load some markers are always pending, so the threshold is one second's worth of transactions.
      - alert: VarveMarkersMissing  # doctor: trend
        expr: >-
          last_over_time(varve_transaction_markers_missing[2m])
          > sum without (outcome, by) (rate(varve_transactions_total[3m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions still lack transaction markers from {{ $labels.instance }}"
          runbook: "docs/operations/alerts.md#varvemarkersmissing"
      - alert: VarveProducersFenced  # doctor: trend
        expr: sum without (instance, pod, node, api, method, reason) (increase(varve_request_errors_total{reason="PRODUCER_FENCED"}[5m])) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "producers keep sending after newer instances have fenced them"
          runbook: "docs/operations/alerts.md#varveproducersfenced"
      - alert: VarveCompactionFails  # doctor: past event
        expr: increase(varve_compactions_failed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "compaction of a log failed on {{ $labels.instance }}"
          runbook: "docs/operations/alerts.md#varvecompactionfails"
      - alert: VarveCompactionBehind  # doctor: trend
        expr: last_over_time(varve_compactions_due[2m]) > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} logs on {{ $labels.instance }} have been due for compaction for 2 hours"
          runbook: "docs/operations/alerts.md#varvecompactionbehind"
      - alert: VarveCertificateExpiring  # doctor: certificate_expiring
        expr: (last_over_time(varve_tls_expiry_timestamp_seconds[2m]) > 0) - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ print "tls." $labels.file | reReplaceAll "tls.external_" "external.tls." }} of {{ $labels.instance }} expires within 14 days, or has expired'
          runbook: "docs/operations/alerts.md#varvecertificateexpiring"
      - alert: VarveCertificateExpiring  # doctor: certificate_expires_today
        expr: (last_over_time(varve_tls_expiry_timestamp_seconds[90s]) > 0) - time() < 86400
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ print "tls." $labels.file | reReplaceAll "tls.external_" "external.tls." }} of {{ $labels.instance }} expires within a day, or has expired'
          runbook: "docs/operations/alerts.md#varvecertificateexpiring"
      - alert: VarveCertificateNotReloaded  # doctor: certificate_not_reloaded
        expr: last_over_time(varve_tls_reload_failed[2m]) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the TLS files of {{ $labels.instance }} are not valid, and it would not restart with them"
          runbook: "docs/operations/alerts.md#varvecertificatenotreloaded"
      - alert: VarveQueueNotDrained  # doctor: queue_not_drained
        expr: max without (instance, pod, node) (last_over_time(varve_queue_stalled_seconds[90s])) > 900
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "nobody has taken a message from queue {{ $labels.queue }}{{ with $labels.vhost }} in virtual host {{ . }}{{ end }} for {{ $value | humanizeDuration }}"
          runbook: "docs/operations/alerts.md#varvequeuenotdrained"
      - alert: VarveQueueStuck  # doctor: queue_feed_stopped queue_publishers_blocked queue_unacknowledged_limit queue_messages_unreadable
        expr: max without (instance, pod, node) (max_over_time(varve_queue_critical_problems[90s])) > 0
        for: 6m
        labels: {severity: critical}
        annotations:
          summary: "clients of queue {{ $labels.queue }}{{ with $labels.vhost }} in virtual host {{ . }}{{ end }} cannot make progress"
          runbook: "docs/operations/alerts.md#varvequeuestuck"
      - alert: VarveQueueLoops  # doctor: queue_redelivery_loop
        expr: >-
          max without (instance, pod, node) (last_over_time(varve_queue_problems[90s]) - last_over_time(varve_queue_critical_problems[90s])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "queue {{ $labels.queue }}{{ with $labels.vhost }} in virtual host {{ . }}{{ end }} delivers the same message again and again"
          runbook: "docs/operations/alerts.md#varvequeueloops"
      - alert: VarveQueueBehind  # doctor: trend
        expr: >-
          max without (instance, pod, node) (last_over_time(varve_queue_oldest_age_seconds[2m])) > 1800
          and sum without (instance, pod, node) (rate(varve_queue_acknowledged_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the consumers of queue {{ $labels.queue }}{{ with $labels.vhost }} in virtual host {{ . }}{{ end }} are {{ $value | humanizeDuration }} behind"
          runbook: "docs/operations/alerts.md#varvequeuebehind"
      - alert: VarveQueueRedelivers  # doctor: trend
        expr: >-
          sum without (instance, pod, node) (rate(varve_queue_redelivered_total[5m]))
          > 0.5 * sum without (instance, pod, node) (rate(varve_queue_delivered_total[5m]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "most deliveries of queue {{ $labels.queue }}{{ with $labels.vhost }} in virtual host {{ . }}{{ end }} are redeliveries"
          runbook: "docs/operations/alerts.md#varvequeueredelivers"
      # Queues that nobody consumes pass their messages on by design, after a TTL.
      - alert: VarveQueueDeadLetters  # doctor: trend
        expr: >-
          sum without (instance, pod, node) (increase(varve_queue_dead_letters_total[10m])) > 0
          and sum without (instance, pod, node) (increase(varve_queue_delivered_total[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "messages of queue {{ $labels.queue }}{{ with $labels.vhost }} in virtual host {{ . }}{{ end }} keep becoming dead letters"
          runbook: "docs/operations/alerts.md#varvequeuedeadletters"
      - alert: VarveQueueDeadLettersDropped  # doctor: past event
        expr: increase(varve_queue_discarded_messages_total{reason=~"dead_letter_.*"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has dropped dead letters ({{ $labels.reason }})"
          runbook: "docs/operations/alerts.md#varvequeuedeadlettersdropped"
      - alert: VarveQueueDeadLettersRefused  # doctor: queue_not_drained
        expr: sum without (instance, pod, node) (max_over_time(varve_queue_refused_dead_letters[90s])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "dead letters of queue {{ $labels.queue }}{{ with $labels.vhost }} in virtual host {{ . }}{{ end }} cannot be published"
          runbook: "docs/operations/alerts.md#varvequeuedeadlettersrefused"
      - alert: VarveQueueLostRecords  # doctor: queue_lost_records
        expr: sum without (instance, pod, node) (increase(varve_queue_topic_records_lost_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "records were deleted from the topic of queue {{ $labels.queue }}{{ with $labels.vhost }} in virtual host {{ . }}{{ end }} before the queue copied them"
          runbook: "docs/operations/alerts.md#varvequeuelostrecords"
