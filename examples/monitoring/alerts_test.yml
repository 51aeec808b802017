# promtool test rules alerts_test.yml
#
# The package gossip/transport/swim/internal/tests/alerts tests every alert against real nodes. These cases add
# what it lacks: brief faults, earlier releases, other jobs, and failed scrapes.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: faults that end soon, and series that show no fault
    interval: 1m
    input_series:
      - {series: 'up{job="other",instance="d:1"}', values: "0x30"}
      - {series: 'scuttlebutt_pending{node="a"}', values: "0 5 0 5 0 5x20"}
      - {series: 'scuttlebutt_transport_total{node="a",counter="reject_malformed"}', values: "0+5x30"}
      - {series: 'scuttlebutt_reload_failed{node="a",source="access"}', values: "0 1 0x10"}
      - {series: 'scuttlebutt_lag_seconds{node="a"}', values: "0 40 0 40 1x20"}
      - {series: 'scuttlebutt_peer_unreachable{node="a",peer="c"}', values: "_ _ 1x4 stale"}
      - {series: 'scuttlebutt_members{job="kv",node="a",state="failed"}', values: "0x5 1x3 0x10"}
      - {series: 'scuttlebutt_problems{node="a",kind="seed"}', values: "1x4 0x10"}
      - {series: 'scuttlebutt_underreplicated_blobs{job="kv",node="a"}', values: "5x10 0x19"}
      - {series: 'scuttlebutt_limit_used_ratio{job="kv",node="a",limit="names"}', values: "0.79x30"}
      - {series: 'scuttlebutt_majority_lost{job="kv",node="a"}', values: "0x5 1x3 0x6"}
      - {series: 'scuttlebutt_dead_data_held_for{job="kv",node="a",peer="c"}', values: "_ _ 1 1 stale"}
      - {series: 'scuttlebutt_certificate_expiry_timestamp_seconds{node="a",use="gossip",overdue="false"}', values: "600x10"}
    promql_expr_test:
      - {eval_time: 13m, expr: 'count_over_time(ALERTS{alertstate="firing"}[14m])', exp_samples: []}
  - name: nodes of a release that exports neither RemoveAfter nor the current type conflicts
    interval: 1m
    input_series:
      - {series: 'scuttlebutt_stable_lag_seconds{node="a"}', values: "0+60x80"}
      - {series: 'scuttlebutt_group_stable_lag_seconds{node="a"}', values: "0+60x80"}
      - {series: 'scuttlebutt_type_conflicts_total{node="a"}', values: "0x70 1x10"}
    promql_expr_test:
      - {eval_time: 65m, expr: 'ALERTS{alertstate="firing"}', exp_samples: []}
      - eval_time: 75m
        expr: group by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="DeletesWait"}', value: 1}
          - {labels: '{alertname="GroupDeletesWait"}', value: 1}
          - {labels: '{alertname="ModelTypeConflict"}', value: 1}
  # The only seed of a is down for good, that of b has left, and c is of an earlier release.
  # The only peer of e crashes, and restarts after two minutes.
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_failed_seeds{node="a"}', values: "1x10"}
      - {series: 'scuttlebutt_problems{node="a",kind="alone"}', values: "1x10"}
      - {series: 'scuttlebutt_failed_seeds{node="b"}', values: "1x10"}
      - {series: 'scuttlebutt_problems{node="b",kind="alone"}', values: "0x10"}
      - {series: 'scuttlebutt_failed_seeds{node="c"}', values: "1x10"}
      - {series: 'scuttlebutt_failed_seeds{node="e"}', values: "0x3 1 1 1 0x3"}
      - {series: 'scuttlebutt_problems{node="e",kind="alone"}', values: "0x4 1 1 0x3"}
    alert_rule_test:
      - eval_time: 6m
        alertname: NodeAlone
        exp_alerts:
          - exp_labels: {severity: critical, node: a}
            exp_annotations:
              summary: a cannot reach any of its seeds
              description: &alone The node has only its own state, and a new node waits to sync. Its log says why each address in Config.Join failed.
          - exp_labels: {severity: critical, node: c}
            exp_annotations: {summary: c cannot reach any of its seeds, description: *alone}
  - name: members that disappear
    interval: 1m
    input_series:
      # All pods stop.
      - {series: 'scuttlebutt_members{job="gone",node="a",state="alive"}', values: "3x39 stale"}
      # A rolling update adds a pod for a while, or removes one for a while.
      - {series: 'scuttlebutt_members{job="surge",node="a",state="alive"}', values: "3x29 4x9 3x60"}
      - {series: 'scuttlebutt_members{job="surge",node="d",state="alive"}', values: "_x30 4x9 stale"}
      - {series: 'scuttlebutt_members{job="restart",node="a",state="alive"}', values: "3x39 2x9 3x50"}
    alert_rule_test:
      - {eval_time: 50m, alertname: MembersMissing, exp_alerts: []}
      - eval_time: 90m
        alertname: MembersMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: gone}
            exp_annotations:
              summary: 3 members have disappeared and have not been replaced
              description: Look for pods that are pending, and machines that are down. If the smaller size is intended, silence this alert for a day.
  - name: a node that has no room for updates
    interval: 1m
    input_series:
      - {series: 'scuttlebutt_problems{node="a",kind="incomplete"}', values: "1x10"}
    alert_rule_test:
      - eval_time: 6m
        alertname: NodeHasProblem
        exp_alerts:
          - exp_labels: {severity: warning, node: a, kind: incomplete}
            exp_annotations:
              summary: a has a problem of the kind incomplete
              description: Its log, status, and debug page name the address and the cause.
  # A busy, healthy node does not hide a slow one that has the same name in another cluster.
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_staleness_seconds_bucket{job="fast",node="a",le="10"}', values: "0+10000x20"}
      - {series: 'scuttlebutt_staleness_seconds_bucket{job="fast",node="a",le="1"}', values: "0+10000x20"}
      - {series: 'scuttlebutt_staleness_seconds_bucket{job="fast",node="a",le="+Inf"}', values: "0+10000x20"}
      - {series: 'scuttlebutt_staleness_seconds_bucket{job="slow",node="a",le="10"}', values: "0x20"}
      - {series: 'scuttlebutt_staleness_seconds_bucket{job="slow",node="a",le="1"}', values: "0x20"}
      - {series: 'scuttlebutt_staleness_seconds_bucket{job="slow",node="a",le="+Inf"}', values: "0+10x20"}
    alert_rule_test:
      - eval_time: 15m
        alertname: NewsIsOld
        exp_alerts:
          - exp_labels: {severity: warning, job: slow, node: a}
            exp_annotations: {summary: The 99th percentile of replication delay on a is 10s}
  # A failed reload still counts after it has locked Prometheus out, but not if it ended before the node stopped.
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_reload_failed{job="kv",instance="a:1",node="a",source="access"}', values: "0 1 stale _x7 0"}
      - {series: 'up{job="kv",instance="a:1"}', values: "1 1 0x7 1"}
      - {series: 'scuttlebutt_reload_failed{job="kv",instance="b:1",node="b",source="access"}', values: "1 0 stale"}
      - {series: 'up{job="kv",instance="b:1"}', values: "1 1 0x10"}
    alert_rule_test:
      - eval_time: 9m
        alertname: ReloadFails
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, instance: "a:1", node: a, source: access}
            exp_annotations:
              summary: a cannot reload access
              description: A change, such as a revocation, may not be in force. The node's log and status give the cause.
      - {eval_time: 10m, alertname: ReloadFails, exp_alerts: []}
