# The cases of alerts_test.py, in the format of `promtool test rules`. Each alert has one in which it fires and one in
# which it does not. A value holds until the next one, and `stale` or `_` means that a scrape lacks the series.
tests:
  - name: VarveBrokerDown fires
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b1:9644"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveBrokerDown
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: 'varved on b1:9644 does not answer'
              runbook: docs/operations/alerts.md#varvebrokerdown
  - name: VarveBrokerDown is silent
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b1:9644"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveBrokerDown
        exp_alerts: []
  - name: VarveBrokerMissing fires
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b1:9644"}', values: '1x4 stale'}
      - {series: 'varve_peer_live{job="varve", instance="b2:9644", peer="1"}', values: '1x4 0'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveBrokerMissing
        exp_alerts:
          - exp_labels: {job: varve, node: '1', severity: critical}
            exp_annotations:
              summary: 'broker 1 is unreachable, and Prometheus has no target for it'
              runbook: docs/operations/alerts.md#varvebrokermissing
  - name: VarveBrokerMissing is silent
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b1:9644"}', values: '1x4 stale'}
      - {series: 'varve_peer_live{job="varve", instance="b2:9644", peer="1"}', values: '1x4 0'}
      - {series: 'varve_peer_in_maintenance{job="varve", instance="b2:9644", cluster="c", peer="1"}', values: '1x4'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveBrokerMissing
        exp_alerts: []
  - name: VarveBrokersGone fires
    interval: 15s
    input_series:
      - {series: 'varve_ready{job="varve", instance="b1:9644"}', values: '1x8 stale'}
      - {series: 'varve_node_info{job="varve", instance="b1:9644", cluster="c", node="1"}', values: '1x8 stale'}
    alert_rule_test:
      - eval_time: 7m
        alertname: VarveBrokersGone
        exp_alerts:
          - exp_labels: {job: varve, severity: critical}
            exp_annotations:
              summary: 'Prometheus has no target left for the brokers of this cluster'
              runbook: docs/operations/alerts.md#varvebrokersgone
  - name: VarveBrokersGone is silent
    interval: 15s
    input_series:
      - {series: 'varve_ready{job="varve", instance="b1:9644"}', values: '1x8 stale'}
      - {series: 'varve_node_info{job="varve", instance="b1:9644", cluster="c", node="1"}', values: '1x8 stale'}
      - {series: 'up{job="varve", instance="b1:9644"}', values: '1x8 0'}
    alert_rule_test:
      - eval_time: 7m
        alertname: VarveBrokersGone
        exp_alerts: []
  - name: VarveNotReady fires
    interval: 15s
    input_series:
      - {series: 'varve_ready{job="varve", instance="b1:9644"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 3m
        alertname: VarveNotReady
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: 'varved on b1:9644 has not been ready for 2 minutes'
              runbook: docs/operations/alerts.md#varvenotready
  - name: VarveNotReady is silent
    interval: 15s
    input_series:
      - {series: 'varve_ready{job="varve", instance="b1:9644"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 3m
        alertname: VarveNotReady
        exp_alerts: []
  - name: VarveLeaderless fires
    interval: 15s
    input_series:
      - {series: 'varve_unserved_partitions{job="varve", instance="b1:9644"}', values: '3x20'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b2:9644"}', values: '2x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveLeaderless
        exp_alerts:
          - exp_labels: {job: varve, severity: critical}
            exp_annotations:
              summary: '3 partitions have no leader and cannot be written or read'
              runbook: docs/operations/alerts.md#varveleaderless
  - name: VarveLeaderless is silent
    interval: 15s
    input_series:
      - {series: 'varve_unserved_partitions{job="varve", instance="b1:9644"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveLeaderless
        exp_alerts: []
  - name: VarveUnderReplicated fires
    interval: 15s
    input_series:
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b1:9644"}', values: '1x40'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b1:9644"}', values: '0x60'}
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b2:9644"}', values: '2x40'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b2:9644"}', values: '0x60'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveUnderReplicated
        exp_alerts:
          - exp_labels: {job: varve, severity: warning}
            exp_annotations:
              summary: '3 partitions have fewer replicas in sync than they should'
              runbook: docs/operations/alerts.md#varveunderreplicated
  - name: VarveUnderReplicated is silent
    interval: 15s
    input_series:
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b1:9644"}', values: '0x40'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b1:9644"}', values: '0x60'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveUnderReplicated
        exp_alerts: []
  - name: VarveNoController fires
    interval: 15s
    input_series:
      - {series: 'varve_controller_is_leader{job="varve", instance="b1:9644"}', values: '0x20'}
      - {series: 'varve_controller_is_leader{job="varve", instance="b2:9644"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveNoController
        exp_alerts:
          - exp_labels: {job: varve, severity: critical}
            exp_annotations:
              summary: 'the cluster has no controller: topics cannot be created or changed'
              runbook: docs/operations/alerts.md#varvenocontroller
  - name: VarveNoController is silent
    interval: 15s
    input_series:
      - {series: 'varve_controller_is_leader{job="varve", instance="b1:9644"}', values: '0x20'}
      - {series: 'varve_controller_is_leader{job="varve", instance="b2:9644"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveNoController
        exp_alerts: []
  - name: VarvePeerUnheard fires
    interval: 15s
    input_series:
      - {series: 'varve_peer_live{job="varve", instance="b1:9644", peer="3"}', values: '0x20'}
      - {series: 'varve_peer_live{job="varve", instance="b1:9644", peer="2"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 4m
        alertname: VarvePeerUnheard
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, peer: '3', severity: warning}
            exp_annotations:
              summary: 'b1:9644 gets no heartbeats from broker 3'
              runbook: docs/operations/alerts.md#varvepeerunheard
  - name: VarvePeerUnheard is silent
    interval: 15s
    input_series:
      - {series: 'varve_peer_live{job="varve", instance="b1:9644", peer="3"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 4m
        alertname: VarvePeerUnheard
        exp_alerts: []
  - name: VarveLeadersMove fires
    interval: 15s
    input_series:
      - {series: 'varve_raft_failovers_total{job="varve", instance="b1:9644"}', values: '0+1x80'}
    alert_rule_test:
      - eval_time: 16m
        alertname: VarveLeadersMove
        exp_alerts:
          - exp_labels: {job: varve, severity: warning}
            exp_annotations:
              summary: 'leaders have been changing for 10 minutes'
              runbook: docs/operations/alerts.md#varveleadersmove
  - name: VarveLeadersMove is silent
    interval: 15s
    input_series:
      - {series: 'varve_raft_failovers_total{job="varve", instance="b1:9644"}', values: '5x80'}
    alert_rule_test:
      - eval_time: 16m
        alertname: VarveLeadersMove
        exp_alerts: []
  - name: VarveElections fires
    interval: 15s
    input_series:
      - {series: 'varve_raft_unplanned_elections_total{job="varve", instance="b1:9644"}', values: '0+1x80'}
    alert_rule_test:
      - eval_time: 16m
        alertname: VarveElections
        exp_alerts:
          - exp_labels: {job: varve, instance: 'b1:9644', severity: warning}
            exp_annotations:
              summary: 'replicas on b1:9644 have been starting elections for 10 minutes'
              runbook: docs/operations/alerts.md#varveelections
  - name: VarveElections is silent
    interval: 15s
    input_series:
      - {series: 'varve_raft_unplanned_elections_total{job="varve", instance="b1:9644"}', values: '5x80'}
    alert_rule_test:
      - eval_time: 16m
        alertname: VarveElections
        exp_alerts: []
  # These cases list every alert that has fired at any time.
  - name: a broker that is cut off fires only the alerts that name it
    interval: 15s
    input_series:
      - {series: 'varve_ready{job="varve", instance="b1"}', values: '0x60'}
      - {series: 'varve_ready{job="varve", instance="b2"}', values: '1x60'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b1"}', values: '42x60'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b2"}', values: '0x60'}
      - {series: 'varve_peer_live{job="varve", instance="b1", peer="2"}', values: '0x60'}
      - {series: 'varve_peer_live{job="varve", instance="b2", peer="1"}', values: '0x60'}
      - {series: 'varve_raft_unplanned_elections_total{job="varve", instance="b1"}', values: '0+9x60'}
    promql_expr_test:
      - expr: &fired count by (alertname) (max_over_time(ALERTS{alertstate="firing", severity!="info"}[1d]))
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="VarveNotReady"}', value: 1}
          - {labels: '{alertname="VarvePeerUnheard"}', value: 1}
  - name: the targets of all brokers vanish
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b1"}', values: '1x8 stale'}
      - {series: 'varve_ready{job="varve", instance="b1"}', values: '1x8 stale'}
      - {series: 'varve_node_info{job="varve", instance="b1", cluster="c", node="1"}', values: '1x8 stale'}
      - {series: 'up{job="varve", instance="b2"}', values: '1x8 stale'}
      - {series: 'varve_ready{job="varve", instance="b2"}', values: '1x8 stale'}
      - {series: 'varve_node_info{job="varve", instance="b2", cluster="c", node="2"}', values: '1x8 stale'}
    promql_expr_test:
      - expr: *fired
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="VarveBrokersGone"}', value: 1}
  - name: the target of a decommissioned broker vanishes
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b1"}', values: '1x8 stale'}
      - {series: 'varve_ready{job="varve", instance="b1"}', values: '1x8 stale'}
      - {series: 'varve_node_info{job="varve", instance="b1", cluster="c", node="1"}', values: '1x8 stale'}
      - {series: 'up{job="varve", instance="b2"}', values: '1x8'}
      - {series: 'varve_ready{job="varve", instance="b2"}', values: '1x8'}
      - {series: 'varve_node_info{job="varve", instance="b2", cluster="c", node="2"}', values: '1x8'}
    promql_expr_test:
      - expr: *fired
        eval_time: 8m
        exp_samples: []
  - name: one ready broker is enough to call a partition leaderless
    interval: 15s
    input_series:
      - {series: 'varve_ready{job="varve", instance="b1"}', values: '1x4'}
      - {series: 'varve_ready{job="varve", instance="b2"}', values: '1x4'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b1"}', values: '1x4'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b2"}', values: '0x4'}
    promql_expr_test:
      - expr: *fired
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="VarveLeaderless"}', value: 1}
  - name: without a ready broker the others are believed
    interval: 15s
    input_series:
      - {series: 'varve_ready{job="varve", instance="b1"}', values: '0x4'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b1"}', values: '42x4'}
    promql_expr_test:
      - expr: *fired
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="VarveNotReady"}', value: 1}
          - {labels: '{alertname="VarveLeaderless"}', value: 1}
  - name: new topics, transfers and moves fire nothing
    interval: 15s
    input_series:
      - {series: 'varve_leaderless_partitions{job="varve", instance="b1"}', values: '9x60'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b1"}', values: '0x60'}
      - {series: 'varve_raft_elections_total{job="varve", instance="b1"}', values: '0+9x60'}
      - {series: 'varve_raft_leader_changes_total{job="varve", instance="b1"}', values: '0+9x60'}
      - {series: 'varve_raft_unplanned_elections_total{job="varve", instance="b1"}', values: '2x60'}
      - {series: 'varve_raft_failovers_total{job="varve", instance="b1"}', values: '2x60'}
      - {series: 'varve_conditions{job="varve", instance="b1", code="planned_copy", level="note"}', values: '3x60'}
      - {series: 'varve_conditions{job="varve", instance="b1", code="shared_rack", level="warning"}', values: '3x60'}
      - {series: 'varve_rebalance_moves_total{job="varve", instance="b1"}', values: '0+1x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 15m
        exp_samples: []
  - name: failovers, and a shared rack that nothing repairs, still fire
    interval: 15s
    input_series:
      - {series: 'varve_raft_unplanned_elections_total{job="varve", instance="b1"}', values: '0+1x60'}
      - {series: 'varve_raft_failovers_total{job="varve", instance="b1"}', values: '0+1x60'}
      - {series: 'varve_conditions{job="varve", instance="b1", code="shared_rack", level="warning"}', values: '3x60'}
      - {series: 'varve_rebalance_moves_total{job="varve", instance="b1"}', values: '7x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="VarveLeadersMove"}', value: 1}
          - {labels: '{alertname="VarveElections"}', value: 1}
          - {labels: '{alertname="VarveCondition"}', value: 1}
  - name: a majority on one machine fires, also while replicas move
    interval: 15s
    input_series:
      - {series: 'varve_conditions{job="varve", instance="b1", code="essential_machine", level="warning"}', values: '1x60'}
      - {series: 'varve_rebalance_moves_total{job="varve", instance="b1"}', values: '0+1x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="VarveCondition"}', value: 1}
  - name: a rolling restart without pauses fires nothing
    interval: 15s
    input_series:
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b9"}', values: '5x60'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b9"}', values: '0x60'}
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b1"}', values: '1x8 2x60'}
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b2"}', values: '1x16 2x60'}
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b3"}', values: '1x24 2x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples: []
  - name: replicas that stay behind after a rolling restart fire
    interval: 15s
    input_series:
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b9"}', values: '5x60'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b9"}', values: '0x60'}
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b1"}', values: '1x8 2x60'}
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b2"}', values: '1x16 2x60'}
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b3"}', values: '1x24 2x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="VarveUnderReplicated"}', value: 1}
  - name: a broker that is down for maintenance fires nothing
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b3"}', values: '1 0x60'}
      - {series: 'varve_node_info{job="varve", instance="b3", cluster="c", node="3"}', values: '1 stale'}
      - {series: 'varve_peer_in_maintenance{job="varve", instance="b1", cluster="c", peer="3"}', values: '1x60'}
      - {series: 'varve_peer_live{job="varve", instance="b1", peer="3"}', values: '0x60'}
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b1"}', values: '5x60'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b1"}', values: '5x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 15m
        exp_samples: []
  - name: maintenance excuses no other broker
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b3"}', values: '1 0x60'}
      - {series: 'varve_node_info{job="varve", instance="b3", cluster="c", node="3"}', values: '1 stale'}
      - {series: 'varve_peer_in_maintenance{job="varve", instance="b1", cluster="c", peer="2"}', values: '1x60'}
      - {series: 'varve_peer_live{job="varve", instance="b1", peer="3"}', values: '0x60'}
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b1"}', values: '5x60'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b1"}', values: '4x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="VarveBrokerDown"}', value: 1}
          - {labels: '{alertname="VarvePeerUnheard"}', value: 1}
          - {labels: '{alertname="VarveUnderReplicated"}', value: 1}
  - name: a rolling update that replaces each pod in two minutes fires nothing
    interval: 15s
    input_series:
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b9"}', values: '0 5x26 0x20'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b9"}', values: '0x60'}
      - {series: 'up{job="varve", instance="b1"}', values: '1x0 stale _x4 0 0 1x40'}
      - {series: 'varve_ready{job="varve", instance="b1"}', values: '1x0 stale _x6 0 1x40'}
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b1"}', values: '1x0 stale _x6 2x40'}
      - {series: 'varve_peer_live{job="varve", instance="b9", peer="1"}', values: '1x0 0x7 1x40'}
      - {series: 'up{job="varve", instance="b2"}', values: '1x9 stale _x4 0 0 1x40'}
      - {series: 'varve_ready{job="varve", instance="b2"}', values: '1x9 stale _x6 0 1x40'}
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b2"}', values: '1x9 stale _x6 2x40'}
      - {series: 'varve_peer_live{job="varve", instance="b9", peer="2"}', values: '1x9 0x7 1x40'}
      - {series: 'up{job="varve", instance="b3"}', values: '1x18 stale _x4 0 0 1x40'}
      - {series: 'varve_ready{job="varve", instance="b3"}', values: '1x18 stale _x6 0 1x40'}
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b3"}', values: '1x18 stale _x6 2x40'}
      - {series: 'varve_peer_live{job="varve", instance="b9", peer="3"}', values: '1x18 0x7 1x40'}
    promql_expr_test:
      - expr: *fired
        eval_time: 10m
        exp_samples: []
  - name: a pod that does not return fires
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b1"}', values: '1 stale'}
      - {series: 'varve_peer_live{job="varve", instance="b2", peer="1"}', values: '1 0x30'}
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b2"}', values: '0 5x30'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b2"}', values: '0x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="VarveBrokerMissing"}', value: 1}
          - {labels: '{alertname="VarvePeerUnheard"}', value: 1}
          - {labels: '{alertname="VarveUnderReplicated"}', value: 1}
  - name: a second failure during maintenance fires
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b3"}', values: '1 0x30'}
      - {series: 'varve_node_info{job="varve", instance="b3", cluster="c", node="3"}', values: '1 stale'}
      - {series: 'varve_peer_in_maintenance{job="varve", instance="b1", cluster="c", peer="3"}', values: '1x30'}
      - {series: 'up{job="varve", instance="b2"}', values: '1x4 0x30'}
      - {series: 'varve_node_info{job="varve", instance="b2", cluster="c", node="2"}', values: '1x4 stale'}
      - {series: 'varve_ready{job="varve", instance="b1"}', values: '1x30'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b1"}', values: '0x4 2x30'}
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b1"}', values: '5x30'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b1"}', values: '5x4 3x30'}
    promql_expr_test:
      - expr: *fired
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="VarveBrokerDown"}', value: 1}
          - {labels: '{alertname="VarveLeaderless"}', value: 1}
          - {labels: '{alertname="VarveUnderReplicated"}', value: 1}
  - name: a controller that moves twice fires nothing
    interval: 15s
    input_series:
      - {series: 'varve_controller_is_leader{job="varve", instance="b1"}', values: '1x7 0x20'}
      - {series: 'varve_controller_is_leader{job="varve", instance="b2"}', values: '0x7 1x1 0x20'}
      - {series: 'varve_controller_is_leader{job="varve", instance="b3"}', values: '0x9 1x20'}
    promql_expr_test:
      - expr: *fired
        eval_time: 8m
        exp_samples: []
  - name: a lost majority fires
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b1"}', values: '1x4 0x20'}
      - {series: 'varve_node_info{job="varve", instance="b1", cluster="c", node="1"}', values: '1x4 stale'}
      - {series: 'varve_controller_is_leader{job="varve", instance="b1"}', values: '1x4 stale'}
      - {series: 'varve_ready{job="varve", instance="b2"}', values: '1x4 0x20'}
      - {series: 'varve_controller_is_leader{job="varve", instance="b2"}', values: '0x20'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b2"}', values: '0x4 9x20'}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="VarveBrokerDown"}', value: 1}
          - {labels: '{alertname="VarveNotReady"}', value: 1}
          - {labels: '{alertname="VarveLeaderless"}', value: 1}
          - {labels: '{alertname="VarveNoController"}', value: 1}
  - name: a problem that one scrape sees fires nothing
    interval: 15s
    input_series:
      - {series: 'varve_unserved_partitions{job="varve", instance="b1"}', values: '0x3 9 0x20'}
      - {series: 'varve_shards_stalled{job="varve", instance="b1"}', values: '0x3 1 0x20'}
      - {series: 'varve_ready{job="varve", instance="b1"}', values: '1x3 0 stale _x5 1x20'}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples: []
  - name: VarveClustersShareLabels fires
    interval: 15s
    input_series:
      - {series: 'varve_node_info{job="varve", instance="b1", cluster="c", node="1"}', values: '1x60'}
      - {series: 'varve_node_info{job="varve", instance="b2", cluster="d", node="1"}', values: '1x60'}
    alert_rule_test:
      - eval_time: 11m
        alertname: VarveClustersShareLabels
        exp_alerts:
          - exp_labels: {job: varve, severity: warning}
            exp_annotations:
              summary: 'the targets of 2 clusters have the same labels, so one cluster can hide the problems of another'
              runbook: docs/operations/alerts.md#varveclusterssharelabels
  # The cluster was deleted and created again.
  - name: VarveClustersShareLabels is silent
    interval: 15s
    input_series:
      - {series: 'varve_node_info{job="varve", instance="b1", cluster="c", node="1"}', values: '1x4 stale'}
      - {series: 'varve_node_info{job="varve", instance="b1", cluster="d", node="1"}', values: '_x5 1x60'}
      - {series: 'varve_node_info{job="varve", instance="b2", cluster="d", node="2"}', values: '_x5 1x60'}
    alert_rule_test:
      - {eval_time: 15m, alertname: VarveClustersShareLabels, exp_alerts: []}
  - name: a lost majority fires although another cluster has the same labels
    interval: 15s
    input_series:
      - {series: 'varve_node_info{job="varve", instance="b1", cluster="c", node="1"}', values: '1x20'}
      - {series: 'varve_ready{job="varve", instance="b1"}', values: '0x20'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b1"}', values: '9x20'}
      - {series: 'varve_controller_is_leader{job="varve", instance="b1"}', values: '0x20'}
      - {series: 'varve_node_info{job="varve", instance="b2", cluster="d", node="1"}', values: '1x20'}
      - {series: 'varve_unserved_partitions{job="varve", instance="b2"}', values: '0x20'}
      - {series: 'varve_controller_is_leader{job="varve", instance="b2"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveLeaderless
        exp_alerts:
          - exp_labels: {job: varve, severity: critical}
            exp_annotations:
              summary: '9 partitions have no leader and cannot be written or read'
              runbook: docs/operations/alerts.md#varveleaderless
      - eval_time: 2m
        alertname: VarveNoController
        exp_alerts:
          - exp_labels: {job: varve, severity: critical}
            exp_annotations:
              summary: 'the cluster has no controller: topics cannot be created or changed'
              runbook: docs/operations/alerts.md#varvenocontroller
  - name: planned work in another cluster excuses nothing
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b1"}', values: '0x30'}
      - {series: 'varve_node_info{job="varve", instance="b1", cluster="c", node="1"}', values: '1 stale'}
      - {series: 'varve_node_info{job="varve", instance="b2", cluster="c", node="2"}', values: '1x30'}
      - {series: 'varve_under_replicated_partitions{job="varve", instance="b2"}', values: '5x30'}
      - {series: 'varve_partitions_awaiting_maintenance{job="varve", instance="b2"}', values: '0x60'}
      - {series: 'varve_node_info{job="varve", site="other", instance="b1", cluster="d", node="1"}', values: '1x30'}
      - {series: 'varve_node_info{job="varve", site="other", instance="b2", cluster="d", node="2"}', values: '1x30'}
      - {series: 'varve_peer_in_maintenance{job="varve", site="other", instance="b2", cluster="d", peer="1"}', values: '1x30'}
      - {series: 'varve_start_timestamp_seconds{job="varve", site="other", instance="b1"}', values: '1x4 2x30'}
      - {series: 'varve_start_timestamp_seconds{job="varve", site="other", instance="b2"}', values: '1x8 2x30'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveBrokerDown
        exp_alerts:
          - exp_labels: {instance: b1, job: varve, severity: critical}
            exp_annotations:
              summary: 'varved on b1 does not answer'
              runbook: docs/operations/alerts.md#varvebrokerdown
      - eval_time: 5m
        alertname: VarveUnderReplicated
        exp_alerts:
          - exp_labels: {job: varve, severity: warning}
            exp_annotations:
              summary: '5 partitions have fewer replicas in sync than they should'
              runbook: docs/operations/alerts.md#varveunderreplicated
  - name: VarveLongMaintenance fires
    interval: 1h
    input_series:
      - {series: 'varve_conditions{job="varve", instance="b1", code="in_maintenance", level="warning"}', values: '1x13'}
    alert_rule_test:
      - {eval_time: 11h, alertname: VarveLongMaintenance, exp_alerts: []}
      - eval_time: 12h
        alertname: VarveLongMaintenance
        exp_alerts:
          - exp_labels: {job: varve, severity: warning}
            exp_annotations:
              summary: 'maintenance has been on for 12 hours'
              runbook: docs/operations/alerts.md#varvelongmaintenance
  - name: VarveLongMaintenance is silent
    interval: 15s
    input_series:
      - {series: 'varve_conditions{job="varve", instance="b1", code="in_maintenance", level="warning"}', values: '1x60'}
    promql_expr_test:
      - expr: *fired
        eval_time: 15m
        exp_samples: []
  - name: a clean stop excuses a broker only while its peers say so
    interval: 15s
    input_series:
      - {series: 'up{job="varve", instance="b3"}', values: '1 0x20'}
      - {series: 'varve_node_info{job="varve", instance="b3", cluster="c", node="3"}', values: '1 stale'}
      - {series: 'varve_peer_in_maintenance{job="varve", instance="b1", cluster="c", peer="3"}', values: '0x20'}
      - {series: 'varve_peer_restarting{job="varve", instance="b1", cluster="c", peer="3"}', values: '0 1x11 0x8'}
    promql_expr_test:
      - expr: *fired
        eval_time: 3m
        exp_samples: []
      - expr: *fired
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="VarveBrokerDown"}', value: 1}
  - name: VarveCrashesOften fires
    interval: 1m
    input_series:
      - {series: 'varve_unclean_stops_total{job="varve", instance="b1"}', values: '0 1 1 _ 2'}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="VarveCrashesOften"}', value: 1}
  - name: VarveCrashesOften is silent
    interval: 1m
    input_series:
      - {series: 'varve_unclean_stops_total{job="varve", instance="b1"}', values: '7 7 _ 8 8'}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples: []
  - name: VarveRestartsOften fires
    interval: 1m
    input_series:
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b1"}', values: '1+1x4'}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="VarveRestartsOften"}', value: 1}
  - name: VarveRestartsOften is silent
    interval: 1m
    input_series:
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b1"}', values: '1 2 3 3 3'}
    promql_expr_test:
      - expr: *fired
        eval_time: 5m
        exp_samples: []
  - name: VarveClockOff fires
    interval: 15s
    input_series:
      - {series: 'varve_clock_off_seconds{job="varve", instance="b1:9644"}', values: '-1.5x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveClockOff
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'the clock of b1:9644 is 1.5 s from the median of the brokers'
              runbook: docs/operations/alerts.md#varveclockoff
  - name: VarveClockOff is silent
    interval: 15s
    input_series:
      - {series: 'varve_clock_off_seconds{job="varve", instance="b1:9644"}', values: '-0.9x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveClockOff
        exp_alerts: []
  - name: VarveRetentionPaused fires
    interval: 15s
    input_series:
      - {series: 'varve_retention_paused{job="varve", instance="b1:9644"}', values: '1x40'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveRetentionPaused
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'deletion by age is paused on b1:9644: its clock jumped'
              runbook: docs/operations/alerts.md#varveretentionpaused
  - name: VarveRetentionPaused is silent
    interval: 15s
    input_series:
      - {series: 'varve_retention_paused{job="varve", instance="b1:9644"}', values: '0x40'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveRetentionPaused
        exp_alerts: []
  - name: VarveBackupLate fires
    interval: 15s
    input_series:
      - {series: 'varve_backup_age_seconds{job="varve", instance="b1:9644"}', values: '0+15x80'}
    alert_rule_test:
      - eval_time: 17m
        alertname: VarveBackupLate
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'the controller b1:9644 has made no complete restore point for 15 minutes'
              runbook: docs/operations/alerts.md#varvebackuplate
  - name: VarveBackupLate is silent
    interval: 15s
    input_series:
      - {series: 'varve_backup_age_seconds{job="varve", instance="b1:9644"}', values: '60x80'}
    alert_rule_test:
      - eval_time: 17m
        alertname: VarveBackupLate
        exp_alerts: []
  - name: VarveBackupDamaged fires
    interval: 15s
    input_series:
      - {series: 'varve_backup_damaged_objects{job="varve", instance="b1:9644"}', values: '1x40'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveBackupDamaged
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'the controller b1:9644 has found damaged objects in the backup'
              runbook: docs/operations/alerts.md#varvebackupdamaged
  - name: VarveBackupDamaged is silent
    interval: 15s
    input_series:
      - {series: 'varve_backup_damaged_objects{job="varve", instance="b1:9644"}', values: '0x40'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveBackupDamaged
        exp_alerts: []
  - name: VarveBackupUnverified fires
    interval: 15s
    input_series:
      - {series: 'varve_backup_verification_age_seconds{job="varve", instance="b1:9644"}', values: '700000x40'}
      - {series: 'varve_conditions{job="varve", instance="b1:9644", code="backup_unverified", level="warning"}', values: '1x40'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveBackupUnverified
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'the controller b1:9644 has not verified the backup within its period'
              runbook: docs/operations/alerts.md#varvebackupunverified
  - name: VarveBackupUnverified is silent
    interval: 15s
    input_series:
      - {series: 'varve_backup_verification_age_seconds{job="varve", instance="b1:9644"}', values: '700000x40'}
      - {series: 'varve_conditions{job="varve", instance="b1:9644", code="backup_unverified", level="warning"}', values: '0x40'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveBackupUnverified
        exp_alerts: []
  - name: VarveMirrorBehind fires
    interval: 15s
    input_series:
      - {series: 'varve_mirror_lag_seconds{job="varve", instance="b1:9644", mirror="old"}', values: '0+15x80'}
    alert_rule_test:
      - eval_time: 8m
        alertname: VarveMirrorBehind
        exp_alerts:
          - exp_labels: {job: varve, mirror: old, severity: warning}
            exp_annotations:
              summary: 'mirror old is over 5 minutes behind its source'
              runbook: docs/operations/alerts.md#varvemirrorbehind
  - name: VarveMirrorBehind is silent
    interval: 15s
    input_series:
      - {series: 'varve_mirror_lag_seconds{job="varve", instance="b1:9644", mirror="old"}', values: '1x80'}
    alert_rule_test:
      - eval_time: 8m
        alertname: VarveMirrorBehind
        exp_alerts: []
  - name: VarveArchiveBehind fires
    interval: 15s
    input_series:
      - {series: 'varve_archive_lag_seconds{job="varve", instance="b1:9644"}', values: '0+15x80'}
    alert_rule_test:
      - eval_time: 8m
        alertname: VarveArchiveBehind
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'segments on b1:9644 have waited over 5 minutes for the object store'
              runbook: docs/operations/alerts.md#varvearchivebehind
  - name: VarveArchiveBehind is silent
    interval: 15s
    input_series:
      - {series: 'varve_archive_lag_seconds{job="varve", instance="b1:9644"}', values: '20x80'}
    alert_rule_test:
      - eval_time: 8m
        alertname: VarveArchiveBehind
        exp_alerts: []
  - name: VarveArchiveReadsFail fires
    interval: 15s
    input_series:
      - {series: 'varve_archive_reads_failed_total{job="varve", instance="b1:9644"}', values: '0+1x80'}
    alert_rule_test:
      - eval_time: 8m
        alertname: VarveArchiveReadsFail
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'b1:9644 cannot read tiered records from the object store'
              runbook: docs/operations/alerts.md#varvearchivereadsfail
  - name: VarveArchiveReadsFail is silent
    interval: 15s
    input_series:
      - {series: 'varve_archive_reads_failed_total{job="varve", instance="b1:9644"}', values: '0x10 3x70'}
    alert_rule_test:
      - eval_time: 8m
        alertname: VarveArchiveReadsFail
        exp_alerts: []
  - name: VarveSuspectReplica fires
    interval: 15s
    input_series:
      - {series: 'varve_suspect_replicas{job="varve", instance="b1:9644"}', values: '4x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveSuspectReplica
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: '4 replicas on b1:9644 lost acknowledged data and do not vote'
              runbook: docs/operations/alerts.md#varvesuspectreplica
  - name: VarveSuspectReplica is silent
    interval: 15s
    input_series:
      - {series: 'varve_suspect_replicas{job="varve", instance="b1:9644"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveSuspectReplica
        exp_alerts: []
  - name: VarveDamagedReplica fires
    interval: 15s
    input_series:
      - {series: 'varve_damaged_replicas{job="varve", instance="b1:9644"}', values: '1x60'}
    alert_rule_test:
      - eval_time: 11m
        alertname: VarveDamagedReplica
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: '1 replicas on b1:9644 are damaged and could not be repaired from other replicas'
              runbook: docs/operations/alerts.md#varvedamagedreplica
  - name: VarveDamagedReplica is silent
    interval: 15s
    input_series:
      - {series: 'varve_damaged_replicas{job="varve", instance="b1:9644"}', values: '1x20 0x40'}
    alert_rule_test:
      - eval_time: 11m
        alertname: VarveDamagedReplica
        exp_alerts: []
  - name: VarveShardStalled fires
    interval: 15s
    input_series:
      - {series: 'varve_shards_stalled{job="varve", instance="b1:9644"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveShardStalled
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: 'a thread of varved on b1:9644 is stalled'
              runbook: docs/operations/alerts.md#varveshardstalled
  - name: VarveShardStalled is silent
    interval: 15s
    input_series:
      - {series: 'varve_shards_stalled{job="varve", instance="b1:9644"}', values: '0 1 0 0 1 0x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveShardStalled
        exp_alerts: []
  - name: VarveDiskFailed fires
    interval: 15s
    input_series:
      - {series: 'varve_disk_failed{job="varve", instance="b1:9644"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveDiskFailed
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: 'the disk of varved on b1:9644 reported an error; writes are refused'
              runbook: docs/operations/alerts.md#varvediskfailed
  - name: VarveDiskFailed is silent
    interval: 15s
    input_series:
      - {series: 'varve_disk_failed{job="varve", instance="b1:9644"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveDiskFailed
        exp_alerts: []
  - name: VarveDiskFilling fires
    interval: 15s
    input_series:
      - {series: 'varve_disk_free_bytes{job="varve", instance="b1:9644"}', values: '14x40'}
      - {series: 'varve_disk_total_bytes{job="varve", instance="b1:9644"}', values: '100x40'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveDiskFilling
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'less than 15 % of the disk of b1:9644 is free'
              runbook: docs/operations/alerts.md#varvediskfilling
  - name: VarveDiskFilling is silent
    interval: 15s
    input_series:
      - {series: 'varve_disk_free_bytes{job="varve", instance="b1:9644"}', values: '16x40'}
      - {series: 'varve_disk_total_bytes{job="varve", instance="b1:9644"}', values: '100x40'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveDiskFilling
        exp_alerts: []
  - name: VarveSlowSyncs fires
    interval: 15s
    input_series:
      - {series: 'varve_journal_sync_seconds_bucket{job="varve", instance="b1:9644", le="0.1024"}', values: '0+10x80'}
      - {series: 'varve_journal_sync_seconds_bucket{job="varve", instance="b1:9644", le="0.2048"}', values: '0+100x80'}
      - {series: 'varve_journal_sync_seconds_bucket{job="varve", instance="b1:9644", le="+Inf"}', values: '0+100x80'}
    alert_rule_test:
      - eval_time: 16m
        alertname: VarveSlowSyncs
        exp_alerts:
          - exp_labels: {job: varve, instance: 'b1:9644', severity: warning}
            exp_annotations:
              summary: '1 % of the syncs of b1:9644 take over 100 ms'
              runbook: docs/operations/alerts.md#varveslowsyncs
  - name: VarveSlowSyncs is silent
    interval: 15s
    input_series:
      - {series: 'varve_journal_sync_seconds_bucket{job="varve", instance="b1:9644", le="0.0032"}', values: '0+100x80'}
      - {series: 'varve_journal_sync_seconds_bucket{job="varve", instance="b1:9644", le="+Inf"}', values: '0+100x80'}
    alert_rule_test:
      - eval_time: 16m
        alertname: VarveSlowSyncs
        exp_alerts: []
  - name: VarveDiskNearlyFull fires
    interval: 15s
    input_series:
      - {series: 'varve_disk_free_bytes{job="varve", instance="b1:9644"}', values: '4x20'}
      - {series: 'varve_disk_total_bytes{job="varve", instance="b1:9644"}', values: '100x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveDiskNearlyFull
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: 'less than 5 % of the disk of b1:9644 is free'
              runbook: docs/operations/alerts.md#varvedisknearlyfull
  - name: VarveDiskNearlyFull is silent
    interval: 15s
    input_series:
      - {series: 'varve_disk_free_bytes{job="varve", instance="b1:9644"}', values: '6x20'}
      - {series: 'varve_disk_total_bytes{job="varve", instance="b1:9644"}', values: '100x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveDiskNearlyFull
        exp_alerts: []
  - name: VarveDiskFull fires
    interval: 15s
    input_series:
      - {series: 'varve_disk_full{job="varve", instance="b1:9644"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveDiskFull
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: 'the disk of b1:9644 is full; appends are refused'
              runbook: docs/operations/alerts.md#varvediskfull
  - name: VarveDiskFull is silent
    interval: 15s
    input_series:
      - {series: 'varve_disk_full{job="varve", instance="b1:9644"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 1m
        alertname: VarveDiskFull
        exp_alerts: []
  - name: VarveDiskSlow fires
    interval: 15s
    input_series:
      - {series: 'varve_disk_slow{job="varve", instance="b1:9644"}', values: '0x20'}
      - {series: 'varve_disk_stalls_total{job="varve", instance="b1:9644"}', values: '0 0 0 1x17'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveDiskSlow
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'the disk of b1:9644 stalls for seconds'
              runbook: docs/operations/alerts.md#varvediskslow
  - name: VarveDiskSlow is silent
    interval: 15s
    input_series:
      - {series: 'varve_disk_slow{job="varve", instance="b1:9644"}', values: '0x20'}
      - {series: 'varve_disk_stalls_total{job="varve", instance="b1:9644"}', values: '2x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveDiskSlow
        exp_alerts: []
  - name: VarveDamagedSegment fires
    interval: 15s
    input_series:
      - {series: 'varve_scrub_damaged_total{job="varve", instance="b1:9644"}', values: '0 0 1x18'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveDamagedSegment
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: 'a segment of b1:9644 has failed its checksum within the last hour'
              runbook: docs/operations/alerts.md#varvedamagedsegment
  - name: VarveDiskUnreadable fires
    interval: 15s
    input_series:
      - {series: 'varve_scrub_errors_total{job="varve", instance="b1:9644"}', values: '0 0 1x18'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveDiskUnreadable
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: 'the disk of b1:9644 has refused to read a segment'
              runbook: docs/operations/alerts.md#varvediskunreadable
  - name: VarveDiskUnreadable is silent
    interval: 15s
    input_series:
      - {series: 'varve_scrub_errors_total{job="varve", instance="b1:9644"}', values: '0 0 1 1 0x16'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveDiskUnreadable
        exp_alerts: []
  - name: VarveDamagedSegment is silent
    interval: 15s
    input_series:
      - {series: 'varve_scrub_damaged_total{job="varve", instance="b1:9644"}', values: '1x20'}
      - {series: 'varve_scrub_errors_total{job="varve", instance="b1:9644"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveDamagedSegment
        exp_alerts: []
  - name: VarveRestarted fires
    interval: 15s
    input_series:
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b1:9644"}', values: '100 100 100 160x17'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveRestarted
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: info}
            exp_annotations:
              summary: 'varved on b1:9644 restarted within the last 5 minutes'
              runbook: docs/operations/alerts.md#varverestarted
  - name: VarveRestarted is silent
    interval: 15s
    input_series:
      - {series: 'varve_start_timestamp_seconds{job="varve", instance="b1:9644"}', values: '100x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveRestarted
        exp_alerts: []
  - name: VarveErrors fires
    interval: 15s
    input_series:
      - {series: 'varve_request_errors_total{job="varve", instance="b1:9644", method="m", reason="NO_SPACE"}', values: '0+2x60'}
      - {series: 'varve_requests_total{job="varve", instance="b1:9644", method="m"}', values: '0+100x60'}
    alert_rule_test:
      - eval_time: 12m
        alertname: VarveErrors
        exp_alerts:
          - exp_labels: {job: varve, instance: 'b1:9644', severity: warning}
            exp_annotations:
              summary: 'more than 1 % of the requests to b1:9644 fail on the broker''s side'
              runbook: docs/operations/alerts.md#varveerrors
  - name: VarveErrors is silent
    interval: 15s
    input_series:
      - {series: 'varve_request_errors_total{job="varve", instance="b1:9644", method="m", reason="NOT_LEADER"}', values: '0+50x60'}
      - {series: 'varve_requests_total{job="varve", instance="b1:9644", method="m"}', values: '0+100x60'}
    alert_rule_test:
      - eval_time: 12m
        alertname: VarveErrors
        exp_alerts: []
  - name: VarveSlowProduce fires
    interval: 15s
    input_series:
      - {series: 'varve_produce_seconds_bucket{job="varve", instance="b1:9644", le="0.1024"}', values: '0+10x80'}
      - {series: 'varve_produce_seconds_bucket{job="varve", instance="b1:9644", le="0.2048"}', values: '0+100x80'}
      - {series: 'varve_produce_seconds_bucket{job="varve", instance="b1:9644", le="+Inf"}', values: '0+100x80'}
    alert_rule_test:
      - eval_time: 16m
        alertname: VarveSlowProduce
        exp_alerts:
          - exp_labels: {job: varve, instance: 'b1:9644', severity: warning}
            exp_annotations:
              summary: '5 % of the batches sent to b1:9644 wait over 100 ms for their acknowledgement'
              runbook: docs/operations/alerts.md#varveslowproduce
  - name: VarveSlowProduce is silent
    interval: 15s
    input_series:
      - {series: 'varve_produce_seconds_bucket{job="varve", instance="b1:9644", le="0.0512"}', values: '0+100x80'}
      - {series: 'varve_produce_seconds_bucket{job="varve", instance="b1:9644", le="+Inf"}', values: '0+100x80'}
    alert_rule_test:
      - eval_time: 16m
        alertname: VarveSlowProduce
        exp_alerts: []
  - name: VarveBatchesRepeated fires
    interval: 15s
    input_series:
      - {series: 'varve_batches_repeated_total{job="varve", instance="b1:9644", topic="t"}', values: '0+2x80'}
      - {series: 'varve_batches_in_total{job="varve", instance="b1:9644", topic="t"}', values: '0+100x80'}
    alert_rule_test:
      - eval_time: 16m
        alertname: VarveBatchesRepeated
        exp_alerts:
          - exp_labels: {job: varve, instance: 'b1:9644', severity: warning}
            exp_annotations:
              summary: 'more than 1 % of the batches sent to b1:9644 are duplicates, because acknowledgements are lost or late'
              runbook: docs/operations/alerts.md#varvebatchesrepeated
  - name: VarveBatchesRepeated is silent
    interval: 15s
    input_series:
      - {series: 'varve_batches_repeated_total{job="varve", instance="b1:9644", topic="t"}', values: '0x20 500x60'}
      - {series: 'varve_batches_in_total{job="varve", instance="b1:9644", topic="t"}', values: '0+100x80'}
      - {series: 'varve_batches_repeated_total{job="varve", instance="b2:9644", topic="t"}', values: '0+1x80'}
      - {series: 'varve_batches_in_total{job="varve", instance="b2:9644", topic="t"}', values: '0+200x80'}
    alert_rule_test:
      - eval_time: 8m
        alertname: VarveBatchesRepeated
        exp_alerts: []
      - eval_time: 16m
        alertname: VarveBatchesRepeated
        exp_alerts: []
  - name: VarveGroupFallsBehind fires
    interval: 15s
    input_series:
      - {series: 'varve_group_lag_seconds{job="varve", instance="b1:9644", group="billing"}', values: '0+15x200'}
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="billing"}', values: '0+100x200'}
    alert_rule_test:
      - eval_time: 40m
        alertname: VarveGroupFallsBehind
        exp_alerts:
          - exp_labels: {job: varve, group: billing, severity: warning}
            exp_annotations:
              summary: 'group billing falls behind: a record has waited for 40m 0s'
              runbook: docs/operations/alerts.md#varvegroupfallsbehind
  - name: VarveGroupFallsBehind is silent
    interval: 15s
    input_series:
      - {series: 'varve_group_lag_seconds{job="varve", instance="b1:9644", group="billing"}', values: '900x200'}
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="billing"}', values: '50000-100x200'}
    alert_rule_test:
      - eval_time: 40m
        alertname: VarveGroupFallsBehind
        exp_alerts: []
  - name: VarveGroupStandsStill fires
    interval: 15s
    input_series:
      - {series: 'varve_group_commits_total{job="varve", instance="b1:9644", group="billing"}', values: '7x100'}
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="billing"}', values: '0+10x100'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveGroupStandsStill
        exp_alerts:
          - exp_labels: {job: varve, group: billing, severity: warning}
            exp_annotations:
              summary: 'group billing has committed nothing for 10 minutes while records come in'
              runbook: docs/operations/alerts.md#varvegroupstandsstill
  - name: VarveGroupStandsStill is silent
    interval: 15s
    input_series:
      - {series: 'varve_group_commits_total{job="varve", instance="b1:9644", group="billing"}', values: '7x100'}
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="billing"}', values: '40x100'}
      - {series: 'varve_group_commits_total{job="varve", instance="b1:9644", group="audit"}', values: '0+1x100'}
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="audit"}', values: '0+10x100'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveGroupStandsStill
        exp_alerts: []
  - name: VarveGroupRecordWaits fires
    interval: 1m
    input_series:
      - {series: 'varve_group_lag_seconds{job="varve", instance="b1:9644", group="billing"}', values: '0+60x100'}
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="billing"}', values: '1x100'}
      - {series: 'varve_group_members{job="varve", instance="b1:9644", group="billing"}', values: '2x100'}
    alert_rule_test:
      - eval_time: 70m
        alertname: VarveGroupFallsBehind
        exp_alerts: []
      - eval_time: 70m
        alertname: VarveGroupRecordWaits
        exp_alerts:
          - exp_labels: {job: varve, group: billing, severity: warning}
            exp_annotations:
              summary: 'a record has waited for group billing for 1h 10m 0s'
              runbook: docs/operations/alerts.md#varvegrouprecordwaits
  - name: VarveGroupRecordWaits is silent
    interval: 1m
    input_series:
      - {series: 'varve_group_lag_seconds{job="varve", instance="b1:9644", group="billing"}', values: '0+60x55 0+60x100'}
      - {series: 'varve_group_lag_seconds{job="varve", instance="b1:9644", group="read"}', values: '0x200'}
    alert_rule_test:
      - eval_time: 70m
        alertname: VarveGroupRecordWaits
        exp_alerts: []
  - name: VarveGroupWithoutMembers fires
    interval: 15s
    input_series:
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="billing"}', values: '40x100'}
      - {series: 'varve_group_members{job="varve", instance="b1:9644", group="billing"}', values: '0x100'}
      - {series: 'varve_group_commits_total{job="varve", instance="b1:9644", group="billing"}', values: '7x100'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveGroupWithoutMembers
        exp_alerts:
          - exp_labels: {job: varve, group: billing, severity: warning}
            exp_annotations:
              summary: 'group billing has no members, and 40 records wait for it'
              runbook: docs/operations/alerts.md#varvegroupwithoutmembers
  - name: VarveGroupWithoutMembers is silent
    interval: 15s
    input_series:
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="read"}', values: '0x100'}
      - {series: 'varve_group_members{job="varve", instance="b1:9644", group="read"}', values: '0x100'}
      - {series: 'varve_group_commits_total{job="varve", instance="b1:9644", group="read"}', values: '7x100'}
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="has-members"}', values: '40x100'}
      - {series: 'varve_group_members{job="varve", instance="b1:9644", group="has-members"}', values: '1x100'}
      - {series: 'varve_group_commits_total{job="varve", instance="b1:9644", group="has-members"}', values: '7x100'}
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="commits-alone"}', values: '40x100'}
      - {series: 'varve_group_members{job="varve", instance="b1:9644", group="commits-alone"}', values: '0x100'}
      - {series: 'varve_group_commits_total{job="varve", instance="b1:9644", group="commits-alone"}', values: '0+1x100'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveGroupWithoutMembers
        exp_alerts: []
  - name: VarveGroupNeverSettles fires
    interval: 1m
    input_series:
      - {series: 'varve_group_rebalances_total{job="varve", instance="b1:9644", group="billing"}', values: '0x4 1x4 2x4 3x4 4x4 5x4 6x4 7x4 8x4 9x4 10x4'}
    alert_rule_test:
      - eval_time: 45m
        alertname: VarveGroupNeverSettles
        exp_alerts:
          - exp_labels: {job: varve, group: billing, severity: warning}
            exp_annotations:
              summary: 'partitions of group billing have been rebalancing for half an hour'
              runbook: docs/operations/alerts.md#varvegroupneversettles
  - name: VarveGroupNeverSettles is silent
    interval: 1m
    input_series:
      - {series: 'varve_group_rebalances_total{job="varve", instance="b1:9644", group="billing"}', values: '0+10x10 100x40'}
      - {series: 'varve_group_rebalances_total{job="varve", instance="b1:9644", group="_other"}', values: '0+10x50'}
    alert_rule_test:
      - eval_time: 15m
        alertname: VarveGroupNeverSettles
        exp_alerts: []
      - eval_time: 45m
        alertname: VarveGroupNeverSettles
        exp_alerts: []
  - name: VarveTransactionHoldsBack fires
    interval: 15s
    input_series:
      - {series: 'varve_held_back_seconds{job="varve", instance="b1:9644"}', values: '0+15x100'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveTransactionHoldsBack
        exp_alerts:
          - exp_labels: {job: varve, instance: "b1:9644", severity: warning}
            exp_annotations:
              summary: 'read-committed consumers wait on b1:9644 for a transaction that has been open for 20m 0s'
              runbook: docs/operations/alerts.md#varvetransactionholdsback
  - name: VarveTransactionHoldsBack is silent
    interval: 15s
    input_series:
      - {series: 'varve_held_back_seconds{job="varve", instance="b1:9644"}', values: '0+15x40 0x40'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveTransactionHoldsBack
        exp_alerts: []
  - name: VarveTransactionsTimeOut fires
    interval: 15s
    input_series:
      - {series: 'varve_transactions_total{job="varve", instance="b1:9644", outcome="aborted", by="timeout"}', values: '0+1x100'}
      - {series: 'varve_transactions_total{job="varve", instance="b2:9644", outcome="aborted", by="successor"}', values: '0+1x100'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveTransactionsTimeOut
        exp_alerts:
          - exp_labels: {job: varve, by: timeout, severity: warning}
            exp_annotations:
              summary: 'producers leave transactions open until their timeout aborts them'
              runbook: docs/operations/alerts.md#varvetransactionstimeout
          - exp_labels: {job: varve, by: successor, severity: warning}
            exp_annotations:
              summary: 'producers leave transactions open until their successor aborts them'
              runbook: docs/operations/alerts.md#varvetransactionstimeout
  - name: VarveTransactionsTimeOut is silent
    interval: 15s
    input_series:
      - {series: 'varve_transactions_total{job="varve", instance="b1:9644", outcome="aborted", by="timeout"}', values: '3x100'}
      - {series: 'varve_transactions_total{job="varve", instance="b1:9644", outcome="aborted", by="producer"}', values: '0+5x100'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveTransactionsTimeOut
        exp_alerts: []
  - name: VarveMarkersMissing fires
    interval: 15s
    input_series:
      - {series: 'varve_transaction_markers_missing{job="varve", instance="b1:9644"}', values: '0x10 3x40'}
      - {series: 'varve_transactions_total{job="varve", instance="b1:9644", outcome="committed", by="producer"}', values: '0+15x50'}
    alert_rule_test:
      - eval_time: 7m
        alertname: VarveMarkersMissing
        exp_alerts: []
      - eval_time: 8m
        alertname: VarveMarkersMissing
        exp_alerts:
          - exp_labels: {job: varve, instance: 'b1:9644', severity: warning}
            exp_annotations:
              summary: '3 partitions still lack transaction markers from b1:9644'
              runbook: docs/operations/alerts.md#varvemarkersmissing
  # One broker ends 100 transactions a second, another one now and then a large one.
  - name: VarveMarkersMissing is silent
    interval: 15s
    input_series:
      - {series: 'varve_transaction_markers_missing{job="varve", instance="b1:9644"}', values: '5x60'}
      - {series: 'varve_transactions_total{job="varve", instance="b1:9644", outcome="committed", by="producer"}', values: '0+1500x60'}
      - {series: 'varve_transaction_markers_missing{job="varve", instance="b2:9644"}', values: '900x10 0x3 900x10 0x3 900x10 0x3 900x20'}
      - {series: 'varve_transactions_total{job="varve", instance="b2:9644", outcome="committed", by="producer"}', values: '0+1x60'}
    alert_rule_test:
      - eval_time: 7m
        alertname: VarveMarkersMissing
        exp_alerts: []
      - eval_time: 12m
        alertname: VarveMarkersMissing
        exp_alerts: []
  - name: VarveProducersFenced fires
    interval: 15s
    input_series:
      - {series: 'varve_request_errors_total{job="varve", instance="b1:9644", method="m", reason="PRODUCER_FENCED"}', values: '0+1x80'}
    alert_rule_test:
      - eval_time: 16m
        alertname: VarveProducersFenced
        exp_alerts:
          - exp_labels: {job: varve, severity: warning}
            exp_annotations:
              summary: 'producers keep sending after newer instances have fenced them'
              runbook: docs/operations/alerts.md#varveproducersfenced
  - name: VarveProducersFenced is silent
    interval: 15s
    input_series:
      - {series: 'varve_request_errors_total{job="varve", instance="b1:9644", method="m", reason="PRODUCER_FENCED"}', values: '0x20 100x60'}
      - {series: 'varve_request_errors_total{job="varve", instance="b1:9644", method="m", reason="NOT_LEADER"}', values: '0+5x80'}
    alert_rule_test:
      - eval_time: 8m
        alertname: VarveProducersFenced
        exp_alerts: []
      - eval_time: 16m
        alertname: VarveProducersFenced
        exp_alerts: []
  - name: VarveCompactionFails fires
    interval: 15s
    input_series:
      - {series: 'varve_compactions_failed_total{job="varve", instance="b1:9644"}', values: '0x10 1x30'}
    alert_rule_test:
      - eval_time: 5m
        alertname: VarveCompactionFails
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'compaction of a log failed on b1:9644'
              runbook: docs/operations/alerts.md#varvecompactionfails
  - name: VarveCompactionFails is silent
    interval: 15s
    input_series:
      - {series: 'varve_compactions_failed_total{job="varve", instance="b1:9644"}', values: '3x40'}
    alert_rule_test:
      - eval_time: 5m
        alertname: VarveCompactionFails
        exp_alerts: []
  - name: VarveCompactionBehind fires
    interval: 1m
    input_series:
      - {series: 'varve_compactions_due{job="varve", instance="b1:9644"}', values: '2x150'}
    alert_rule_test:
      - eval_time: 121m
        alertname: VarveCompactionBehind
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: '2 logs on b1:9644 have been due for compaction for 2 hours'
              runbook: docs/operations/alerts.md#varvecompactionbehind
  - name: VarveCompactionBehind is silent
    interval: 1m
    input_series:
      - {series: 'varve_compactions_due{job="varve", instance="b1:9644"}', values: '1x60 0 1x80'}
    alert_rule_test:
      - eval_time: 121m
        alertname: VarveCompactionBehind
        exp_alerts: []
  - name: VarveCertificateExpiring fires
    interval: 1m
    input_series:
      - {series: 'varve_tls_expiry_timestamp_seconds{job="varve", instance="b1:9644", file="cert"}', values: '1123200x15'}
      - {series: 'varve_tls_expiry_timestamp_seconds{job="varve", instance="b1:9644", file="external_cert"}', values: '1123200x15'}
    alert_rule_test:
      - eval_time: 10m
        alertname: VarveCertificateExpiring
        exp_alerts:
          - exp_labels: {file: cert, instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'tls.cert of b1:9644 expires within 14 days, or has expired'
              runbook: docs/operations/alerts.md#varvecertificateexpiring
          - exp_labels: {file: external_cert, instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'external.tls.cert of b1:9644 expires within 14 days, or has expired'
              runbook: docs/operations/alerts.md#varvecertificateexpiring
  - name: VarveCertificateExpiring is critical from a day before the end
    interval: 1m
    input_series:
      - {series: 'varve_tls_expiry_timestamp_seconds{job="varve", instance="b1:9644", file="cert"}', values: '87000x15'}
      - {series: 'varve_conditions{job="varve", instance="b1:9644", code="certificate_expires_today", level="critical"}', values: '0x9 1x5'}
    alert_rule_test:
      - eval_time: 7m
        alertname: VarveCertificateExpiring
        exp_alerts:
          - exp_labels: {file: cert, instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'tls.cert of b1:9644 expires within 14 days, or has expired'
              runbook: docs/operations/alerts.md#varvecertificateexpiring
      - eval_time: 13m
        alertname: VarveCertificateExpiring
        exp_alerts:
          - exp_labels: {file: cert, instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'tls.cert of b1:9644 expires within 14 days, or has expired'
              runbook: docs/operations/alerts.md#varvecertificateexpiring
          - exp_labels: {file: cert, instance: 'b1:9644', job: varve, severity: critical}
            exp_annotations:
              summary: 'tls.cert of b1:9644 expires within a day, or has expired'
              runbook: docs/operations/alerts.md#varvecertificateexpiring
      - {eval_time: 13m, alertname: VarveCriticalCondition, exp_alerts: []}
  - name: VarveCertificateExpiring is silent
    interval: 1m
    input_series:
      - {series: 'varve_tls_expiry_timestamp_seconds{job="varve", instance="b1:9644", file="cert"}', values: '1296000x15'}
      - {series: 'varve_tls_expiry_timestamp_seconds{job="varve", instance="b2:9644", file="cert"}', values: '0x15'}
    alert_rule_test:
      - eval_time: 10m
        alertname: VarveCertificateExpiring
        exp_alerts: []
  - name: VarveCertificateNotReloaded fires
    interval: 1m
    input_series:
      - {series: 'varve_tls_reload_failed{job="varve", instance="b1:9644"}', values: '1x15'}
    alert_rule_test:
      - eval_time: 10m
        alertname: VarveCertificateNotReloaded
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'the TLS files of b1:9644 are not valid, and it would not restart with them'
              runbook: docs/operations/alerts.md#varvecertificatenotreloaded
  - name: VarveCertificateNotReloaded is silent
    interval: 1m
    input_series:
      - {series: 'varve_tls_reload_failed{job="varve", instance="b1:9644"}', values: '0x7 1x7'}
    alert_rule_test:
      - eval_time: 10m
        alertname: VarveCertificateNotReloaded
        exp_alerts: []
  - name: VarveQueueNotDrained fires
    interval: 1m
    input_series:
      - {series: 'varve_queue_stalled_seconds{job="varve", instance="b1:9644", queue="jobs"}', values: '0+60x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueNotDrained
        exp_alerts:
          - exp_labels: {job: varve, queue: jobs, severity: warning}
            exp_annotations:
              summary: 'nobody has taken a message from queue jobs for 20m 0s'
              runbook: docs/operations/alerts.md#varvequeuenotdrained
  - name: VarveQueueNotDrained is silent
    interval: 1m
    input_series:
      - {series: 'varve_queue_stalled_seconds{job="varve", instance="b1:9644", queue="jobs"}', values: '0+60x12 0+60x12'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueNotDrained
        exp_alerts: []
  - name: VarveGroupLostRecords fires
    interval: 1m
    input_series:
      - {series: 'varve_group_records_lost_total{job="varve", instance="b1:9644", group="billing"}', values: '0x65 500x5'}
      - {series: 'varve_group_records_lost_total{job="varve", instance="b1:9644", group="jobs"}', values: '0x70'}
      - {series: 'varve_share_deleted_records_total{job="varve", instance="b1:9644", group="jobs"}', values: '0x65 9x5'}
      - {series: 'varve_share_deleted_records_total{job="varve", instance="b1:9644", group="new"}', values: '_x65 9x5'}
    alert_rule_test:
      - eval_time: 70m
        alertname: VarveGroupLostRecords
        exp_alerts:
          - exp_labels: {job: varve, group: billing, severity: warning}
            exp_annotations:
              summary: 'records were deleted before group billing had read them'
              runbook: docs/operations/alerts.md#varvegrouplostrecords
          - exp_labels: {job: varve, group: jobs, severity: warning}
            exp_annotations:
              summary: 'records were deleted before group jobs had read them'
              runbook: docs/operations/alerts.md#varvegrouplostrecords
          - exp_labels: {job: varve, group: new, severity: warning}
            exp_annotations:
              summary: 'records were deleted before group new had read them'
              runbook: docs/operations/alerts.md#varvegrouplostrecords
  # The coordinator stops before a scrape has seen the loss.
  - name: VarveGroupLostRecords fires after a change of coordinator
    interval: 1m
    input_series:
      - {series: 'varve_group_records_lost_total{job="varve", instance="b1:9644", group="billing"}', values: '0x20 stale'}
      - {series: 'varve_group_records_lost_total{job="varve", instance="b2:9644", group="billing"}', values: '_x21 500x20'}
    alert_rule_test:
      - eval_time: 30m
        alertname: VarveGroupLostRecords
        exp_alerts:
          - exp_labels: {job: varve, group: billing, severity: warning}
            exp_annotations:
              summary: 'records were deleted before group billing had read them'
              runbook: docs/operations/alerts.md#varvegrouplostrecords
  # The alert ends an hour after the last loss, and a new coordinator does not repeat it.
  - name: VarveGroupLostRecords is silent
    interval: 1m
    input_series:
      - {series: 'varve_group_records_lost_total{job="varve", instance="b1:9644", group="moved"}', values: '500x40 stale'}
      - {series: 'varve_group_records_lost_total{job="varve", instance="b2:9644", group="moved"}', values: '_x41 500x30'}
      - {series: 'varve_group_records_lost_total{job="varve", instance="b1:9644", group="_other"}', values: '0x70'}
      - {series: 'varve_group_records_lost_total{job="varve", instance="b2:9644", group="_other"}', values: '7x70'}
      - {series: 'varve_group_records_lost_total{job="varve", instance="b1:9644", group="billing"}', values: '0x4 500x65'}
      - {series: 'varve_share_deleted_records_total{job="varve", instance="b1:9644", group="jobs"}', values: '_x4 9x65'}
    alert_rule_test:
      - {eval_time: 70m, alertname: VarveGroupLostRecords, exp_alerts: []}
  # The first scrape of "new" has its letters, and the coordinator of "moved" stops before a scrape has seen them.
  - name: VarveGroupDeadLetters fires
    interval: 1m
    input_series:
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b1:9644", group="billing"}', values: '0x65 1x5'}
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b1:9644", group="new"}', values: '_x65 100x5'}
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b1:9644", group="moved"}', values: '3x60 stale'}
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b2:9644", group="moved"}', values: '_x61 9x9'}
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b1:9644", group="healthy"}', values: '0x70'}
    alert_rule_test:
      - eval_time: 70m
        alertname: VarveGroupDeadLetters
        exp_alerts:
          - exp_labels: {job: varve, group: billing, severity: warning}
            exp_annotations:
              summary: 'records of group billing have become dead letters'
              runbook: docs/operations/alerts.md#varvegroupdeadletters
          - exp_labels: {job: varve, group: moved, severity: warning}
            exp_annotations:
              summary: 'records of group moved have become dead letters'
              runbook: docs/operations/alerts.md#varvegroupdeadletters
          - exp_labels: {job: varve, group: new, severity: warning}
            exp_annotations:
              summary: 'records of group new have become dead letters'
              runbook: docs/operations/alerts.md#varvegroupdeadletters
  # The alert ends an hour after the last letter, and neither a new coordinator nor a restart repeats it.
  - name: VarveGroupDeadLetters is silent
    interval: 1m
    input_series:
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b1:9644", group="billing"}', values: '0x4 500x95'}
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b1:9644", group="moved"}', values: '500x70 stale'}
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b2:9644", group="moved"}', values: '_x71 500x30'}
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b1:9644", group="restarted"}', values: '5x10 stale _x60 5x30'}
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b1:9644", group="new"}', values: '_x95 0x5'}
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b1:9644", group="_other"}', values: '0x100'}
      - {series: 'varve_group_dead_letters_total{job="varve", instance="b2:9644", group="_other"}', values: '7x100'}
    alert_rule_test:
      - {eval_time: 100m, alertname: VarveGroupDeadLetters, exp_alerts: []}
  - name: VarveShareGroupSkipsRecords fires
    interval: 1m
    input_series:
      - {series: 'varve_share_delivery_limit_records_total{job="varve", instance="b1:9644", group="jobs"}', values: '0x80 1x20'}
      - {series: 'varve_share_delivery_limit_records_total{job="varve", instance="b1:9644", group="new"}', values: '_x80 1x20'}
    alert_rule_test:
      - eval_time: 90m
        alertname: VarveShareGroupSkipsRecords
        exp_alerts:
          - exp_labels: {job: varve, group: new, severity: warning}
            exp_annotations:
              summary: 'share group new has skipped records that reached the delivery limit'
              runbook: docs/operations/alerts.md#varvesharegroupskipsrecords
          - exp_labels: {job: varve, group: jobs, severity: warning}
            exp_annotations:
              summary: 'share group jobs has skipped records that reached the delivery limit'
              runbook: docs/operations/alerts.md#varvesharegroupskipsrecords
  - name: VarveShareGroupSkipsRecords is silent
    interval: 1m
    input_series:
      - {series: 'varve_share_delivery_limit_records_total{job="varve", instance="b1:9644", group="jobs"}', values: '3x100'}
    alert_rule_test:
      - eval_time: 90m
        alertname: VarveShareGroupSkipsRecords
        exp_alerts: []
  - name: VarveQueueDeadLettersDropped fires
    interval: 1m
    input_series:
      - {series: 'varve_queue_discarded_messages_total{job="varve", instance="b1:9644", reason="dead_letter_cycle"}', values: '0x10 1x20'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueDeadLettersDropped
        exp_alerts:
          - exp_labels: {job: varve, instance: 'b1:9644', reason: dead_letter_cycle, severity: warning}
            exp_annotations:
              summary: 'b1:9644 has dropped dead letters (dead_letter_cycle)'
              runbook: docs/operations/alerts.md#varvequeuedeadlettersdropped
  - name: VarveQueueDeadLettersDropped is silent
    interval: 1m
    input_series:
      - {series: 'varve_queue_discarded_messages_total{job="varve", instance="b1:9644", reason="expired"}', values: '0+10x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueDeadLettersDropped
        exp_alerts: []
  - name: VarveQueueDeadLettersRefused fires
    interval: 1m
    input_series:
      - {series: 'varve_queue_refused_dead_letters{job="varve", instance="b1:9644", queue="jobs"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueDeadLettersRefused
        exp_alerts:
          - exp_labels: {job: varve, queue: jobs, severity: warning}
            exp_annotations:
              summary: 'dead letters of queue jobs cannot be published'
              runbook: docs/operations/alerts.md#varvequeuedeadlettersrefused
  - name: VarveQueueDeadLettersRefused is silent
    interval: 1m
    input_series:
      - {series: 'varve_queue_refused_dead_letters{job="varve", instance="b1:9644", queue="jobs"}', values: '5x10 0x20'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueDeadLettersRefused
        exp_alerts: []
  - name: VarveQueueStuck fires
    interval: 1m
    input_series:
      - {series: 'varve_queue_critical_problems{job="varve", instance="b1:9644", queue="jobs"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 10m
        alertname: VarveQueueStuck
        exp_alerts:
          - exp_labels: {job: varve, queue: jobs, severity: critical}
            exp_annotations:
              summary: 'clients of queue jobs cannot make progress'
              runbook: docs/operations/alerts.md#varvequeuestuck
  - name: VarveQueueStuck is silent
    interval: 1m
    input_series:
      - {series: 'varve_queue_critical_problems{job="varve", instance="b1:9644", queue="jobs"}', values: '0x7 1x3 0x10'}
    alert_rule_test:
      - eval_time: 10m
        alertname: VarveQueueStuck
        exp_alerts: []
  - name: VarveQueueLoops fires
    interval: 30s
    input_series:
      - {series: 'varve_queue_problems{job="varve", instance="b1:9644", queue="jobs"}', values: '1x30'}
      - {series: 'varve_queue_critical_problems{job="varve", instance="b1:9644", queue="jobs"}', values: '0x30'}
    alert_rule_test:
      - eval_time: 10m
        alertname: VarveQueueLoops
        exp_alerts:
          - exp_labels: {job: varve, queue: jobs, severity: warning}
            exp_annotations:
              summary: 'queue jobs delivers the same message again and again'
              runbook: docs/operations/alerts.md#varvequeueloops
  - name: VarveQueueLoops is silent
    interval: 30s
    input_series:
      - {series: 'varve_queue_problems{job="varve", instance="b1:9644", queue="jobs"}', values: '1x30'}
      - {series: 'varve_queue_critical_problems{job="varve", instance="b1:9644", queue="jobs"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 10m
        alertname: VarveQueueLoops
        exp_alerts: []
  - name: VarveQueueBehind fires
    interval: 1m
    input_series:
      - {series: 'varve_queue_oldest_age_seconds{job="varve", instance="b1:9644", queue="jobs"}', values: '3600x30'}
      - {series: 'varve_queue_acknowledged_total{job="varve", instance="b1:9644", queue="jobs"}', values: '0+10x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueBehind
        exp_alerts:
          - exp_labels: {job: varve, queue: jobs, severity: warning}
            exp_annotations:
              summary: 'the consumers of queue jobs are 1h 0m 0s behind'
              runbook: docs/operations/alerts.md#varvequeuebehind
  - name: VarveQueueBehind is silent
    interval: 1m
    input_series:
      - {series: 'varve_queue_oldest_age_seconds{job="varve", instance="b1:9644", queue="jobs"}', values: '3600x30'}
      - {series: 'varve_queue_acknowledged_total{job="varve", instance="b1:9644", queue="jobs"}', values: '7x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueBehind
        exp_alerts: []
  - name: VarveQueueRedelivers fires
    interval: 1m
    input_series:
      - {series: 'varve_queue_redelivered_total{job="varve", instance="b1:9644", queue="jobs"}', values: '0+9x30'}
      - {series: 'varve_queue_delivered_total{job="varve", instance="b1:9644", queue="jobs"}', values: '0+10x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueRedelivers
        exp_alerts:
          - exp_labels: {job: varve, queue: jobs, severity: warning}
            exp_annotations:
              summary: 'most deliveries of queue jobs are redeliveries'
              runbook: docs/operations/alerts.md#varvequeueredelivers
  - name: VarveQueueRedelivers is silent
    interval: 1m
    input_series:
      - {series: 'varve_queue_redelivered_total{job="varve", instance="b1:9644", queue="jobs"}', values: '0+1x30'}
      - {series: 'varve_queue_delivered_total{job="varve", instance="b1:9644", queue="jobs"}', values: '0+10x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueRedelivers
        exp_alerts: []
  - name: VarveQueueDeadLetters fires
    interval: 1m
    input_series:
      - {series: 'varve_queue_dead_letters_total{job="varve", instance="b1:9644", queue="jobs"}', values: '0+1x30'}
      - {series: 'varve_queue_delivered_total{job="varve", instance="b1:9644", queue="jobs"}', values: '0+10x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueDeadLetters
        exp_alerts:
          - exp_labels: {job: varve, queue: jobs, severity: warning}
            exp_annotations:
              summary: 'messages of queue jobs keep becoming dead letters'
              runbook: docs/operations/alerts.md#varvequeuedeadletters
  - name: VarveQueueDeadLetters is silent
    interval: 1m
    input_series:
      - {series: 'varve_queue_dead_letters_total{job="varve", instance="b1:9644", queue="jobs"}', values: '0+1x30'}
      - {series: 'varve_queue_delivered_total{job="varve", instance="b1:9644", queue="jobs"}', values: '0x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueDeadLetters
        exp_alerts: []
  - name: VarveQueueLostRecords fires
    interval: 1m
    input_series:
      - {series: 'varve_queue_topic_records_lost_total{job="varve", instance="b1:9644", queue="jobs"}', values: '0x10 50x20'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueLostRecords
        exp_alerts:
          - exp_labels: {job: varve, queue: jobs, severity: critical}
            exp_annotations:
              summary: 'records were deleted from the topic of queue jobs before the queue copied them'
              runbook: docs/operations/alerts.md#varvequeuelostrecords
  - name: VarveQueueLostRecords is silent
    interval: 1m
    input_series:
      - {series: 'varve_queue_topic_records_lost_total{job="varve", instance="b1:9644", queue="jobs"}', values: '50x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VarveQueueLostRecords
        exp_alerts: []
  - name: VarveCriticalCondition fires
    interval: 15s
    input_series:
      - {series: 'varve_conditions{job="varve", instance="b1:9644", code="replicas_lost", level="critical"}', values: '2x10'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveCriticalCondition
        exp_alerts:
          - exp_labels: {job: varve, code: replicas_lost, severity: critical}
            exp_annotations:
              summary: 'varve doctor reports replicas_lost'
              runbook: docs/operations/alerts.md#varvecriticalcondition
  - name: VarveCriticalCondition is silent
    interval: 15s
    input_series:
      - {series: 'varve_conditions{job="varve", instance="b1:9644", code="replicas_lost", level="critical"}', values: '0x10'}
      - {series: 'varve_conditions{job="varve", instance="b1:9644", code="leaderless", level="critical"}', values: '1x10'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveCriticalCondition
        exp_alerts: []
  - name: VarveCondition fires
    interval: 15s
    input_series:
      - {series: 'varve_conditions{job="varve", instance="b1:9644", code="backup_failing", level="warning"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveCondition
        exp_alerts:
          - exp_labels: {job: varve, code: backup_failing, severity: warning}
            exp_annotations:
              summary: 'varve doctor reports backup_failing'
              runbook: docs/operations/alerts.md#varvecondition
  - name: VarveCondition is silent
    interval: 15s
    input_series:
      - {series: 'varve_conditions{job="varve", instance="b1:9644", code="catching_up", level="warning"}', values: '1x10 0x20'}
      - {series: 'varve_conditions{job="varve", instance="b1:9644", code="clock_off", level="warning"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveCondition
        exp_alerts: []
  - name: VarveBackupLate allows for a long interval
    interval: 15s
    input_series:
      - {series: 'varve_backup_age_seconds{job="varve", instance="b1:9644"}', values: '3000x10'}
      - {series: 'varve_conditions{job="varve", instance="b1:9644", code="backup_late", level="warning"}', values: '0x10'}
    alert_rule_test:
      - eval_time: 2m
        alertname: VarveBackupLate
        exp_alerts: []
  - name: VarveDiskFilling spares a large disk of other files
    interval: 15s
    input_series:
      - {series: 'varve_disk_free_bytes{job="varve", instance="b1:9644"}', values: '100000000000x40'}
      - {series: 'varve_disk_total_bytes{job="varve", instance="b1:9644"}', values: '1000000000000x40'}
      - {series: 'varve_log_size_bytes{job="varve", instance="b1:9644", topic="t"}', values: '1000x40'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveDiskFilling
        exp_alerts: []
  - name: VarveDiskFilling fires for a large disk of logs
    interval: 15s
    input_series:
      - {series: 'varve_disk_free_bytes{job="varve", instance="b1:9644"}', values: '100000000000x40'}
      - {series: 'varve_disk_total_bytes{job="varve", instance="b1:9644"}', values: '1000000000000x40'}
      - {series: 'varve_log_size_bytes{job="varve", instance="b1:9644", topic="t"}', values: '900000000000x40'}
    alert_rule_test:
      - eval_time: 6m
        alertname: VarveDiskFilling
        exp_alerts:
          - exp_labels: {instance: 'b1:9644', job: varve, severity: warning}
            exp_annotations:
              summary: 'less than 15 % of the disk of b1:9644 is free'
              runbook: docs/operations/alerts.md#varvediskfilling
  - name: VarveGroupFallsBehind outlasts a scrape without a lag
    interval: 15s
    input_series:
      - {series: 'varve_group_lag_seconds{job="varve", instance="b1:9644", group="billing"}', values: '600x39 stale 600x40'}
      - {series: 'varve_group_lag_records{job="varve", instance="b1:9644", group="billing"}', values: '0+100x39 stale 4100+100x40'}
    alert_rule_test:
      - eval_time: 17m
        alertname: VarveGroupFallsBehind
        exp_alerts:
          - exp_labels: {job: varve, group: billing, severity: warning}
            exp_annotations:
              summary: 'group billing falls behind: a record has waited for 10m 0s'
              runbook: docs/operations/alerts.md#varvegroupfallsbehind
