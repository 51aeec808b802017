# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_members{job="kv",node="a",state="failed"}', values: "0x5 1x20"}
      - {series: 'up{job="kv",instance="b:1"}', values: "1x30"}
      - {series: 'up{job="kv",instance="c:1"}', values: "1x9 0x20"}
      - {series: 'up{job="other",instance="d:1"}', values: "0x30"}
      - {series: 'scuttlebutt_synced{job="kv",instance="b:1",node="b"}', values: "1x30"}
      - {series: 'scuttlebutt_synced{job="kv",instance="c:1",node="c"}', values: "1x9"}
      - {series: 'scuttlebutt_transport_total{node="b",counter="reject_certificate"}', values: "0+5x30"}
      - {series: 'scuttlebutt_clock_ahead_seconds{node="a"}', values: "0x30"}
      - {series: 'scuttlebutt_clock_ahead_seconds{node="b"}', values: "-3600x30"}
      - {series: 'scuttlebutt_quota_refused_total{node="a",space="settings"}', values: "0x9 1 2 3x20"}
      - {series: 'scuttlebutt_pending{node="a"}', values: "0 5 0 5 0 5x20"}
      - {series: 'scuttlebutt_transport_total{node="a",counter="reject_key"}', values: "0+5x30"}
      - {series: 'scuttlebutt_transport_total{node="a",counter="reject_malformed"}', values: "0+5x30"}
      - {series: 'scuttlebutt_reload_failed{node="a",source="access"}', values: "0 1 0 0 1x10"}
      - {series: 'scuttlebutt_lag_seconds{node="a"}', values: "0 40 0 40 1x20"}
      - {series: 'scuttlebutt_lag_seconds{node="c"}', values: "0+45x30"}
      - {series: 'scuttlebutt_peer_lag_seconds{job="kv",node="a",peer="c"}', values: "0+45x30"}
      - {series: 'scuttlebutt_peer_lag_seconds{job="kv",node="b",peer="c"}', values: "0+40x30"}
      - {series: 'scuttlebutt_peer_lag_seconds{job="kv",node="c",peer=""}', values: "0x30"}
      - {series: 'scuttlebutt_peer_unreachable{node="a",peer="c"}', values: "_ _ 1x8 stale"}
      - {series: 'scuttlebutt_peer_unreachable{node="b",peer=""}', values: "0x30"}
    alert_rule_test:
      - {eval_time: 5m, alertname: NodeLagging, exp_alerts: []}
      - eval_time: 8m
        alertname: NodeLagging
        exp_alerts:
          - exp_labels: {severity: warning, node: c}
            exp_annotations:
              summary: c is 6m 0s behind its peers
              description: It receives updates more slowly than the cluster writes them, so its reads are stale.
      - eval_time: 8m
        alertname: PeerLagging
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, peer: c}
            exp_annotations: {summary: "c is 6m 0s behind, according to its peers"}
      - {eval_time: 6m, alertname: PeerUnreachable, exp_alerts: []}
      - eval_time: 8m
        alertname: PeerUnreachable
        exp_alerts:
          - exp_labels: {severity: warning, node: a, peer: c}
            exp_annotations:
              summary: a reaches c only through other nodes
              description: Both are running. Check the firewalls and routes between them.
      - {eval_time: 12m, alertname: PeerUnreachable, exp_alerts: []}
      - {eval_time: 1m, alertname: ReloadFails, exp_alerts: []}
      - eval_time: 6m
        alertname: ReloadFails
        exp_alerts:
          - exp_labels: {severity: critical, node: a, source: access}
            exp_annotations:
              summary: a cannot reload access
              description: A change, such as a revocation, may not be in force. The node's log and status give the cause.
      - {eval_time: 9m, alertname: NodeFailed, exp_alerts: []}
      - eval_time: 12m
        alertname: NodeFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: kv}
            exp_annotations:
              summary: 1 members are down or unreachable
              description: >-
                Restart them. A failed member is removed after Config.RemoveAfter (kv -remove-after), which clears
                this alert. NodeGone also reports nodes that are down.
      - {eval_time: 10m, alertname: NodeGone, exp_alerts: []}
      - eval_time: 20m
        alertname: NodeGone
        exp_alerts:
          - exp_labels: {severity: critical, job: kv, instance: "c:1"}
            exp_annotations:
              summary: c:1 is not responding to scrapes
              description: If it is running, read its log. An unreadable access file or an expired certificate also fails scrapes.
      - eval_time: 10m
        alertname: CertificateRefused
        exp_alerts:
          - exp_labels: {severity: critical, node: b, counter: reject_certificate}
            exp_annotations:
              summary: b is rejecting a certificate, or its own is being rejected
              description: Its log names the other node and the reason, such as an expired certificate.
      - eval_time: 10m
        alertname: ClockWrong
        exp_alerts:
          - exp_labels: {severity: warning, node: b}
            exp_annotations: {summary: The clock of b is off by 1h 0m 0s}
      - {eval_time: 9m, alertname: SpaceFull, exp_alerts: []}
      - eval_time: 12m
        alertname: SpaceFull
        exp_alerts:
          - exp_labels: {severity: critical, node: a, space: settings}
            exp_annotations: {summary: "a is rejecting writes: the space settings is full"}
      - {eval_time: 13m, alertname: NodeBehind, exp_alerts: []}
      - eval_time: 16m
        alertname: NodeBehind
        exp_alerts:
          - exp_labels: {severity: warning, node: a}
            exp_annotations: {summary: a is missing updates that its peers have}
      - eval_time: 10m
        alertname: StrangersRefused
        exp_alerts:
          - exp_labels: {severity: warning, node: a, counter: reject_key}
            exp_annotations: {summary: "a is rejecting messages that use a different key or cluster name"}
  # The only seed of a is down for good, that of b has left, and c is of an earlier release. A seed of d
  # never answers. The only peer of e crashes, and restarts after two minutes.
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_failed_seeds{node="a"}', values: "1x10"}
      - {series: 'scuttlebutt_problems{node="a",kind="alone"}', values: "1x10"}
      - {series: 'scuttlebutt_failed_seeds{node="b"}', values: "1x10"}
      - {series: 'scuttlebutt_problems{node="b",kind="alone"}', values: "0x10"}
      - {series: 'scuttlebutt_failed_seeds{node="c"}', values: "1x10"}
      - {series: 'scuttlebutt_problems{node="d",kind="seed"}', values: "1x10"}
      - {series: 'scuttlebutt_failed_seeds{node="e"}', values: "0x3 1 1 1 0x3"}
      - {series: 'scuttlebutt_problems{node="e",kind="alone"}', values: "0x4 1 1 0x3"}
    alert_rule_test:
      - eval_time: 6m
        alertname: NodeAlone
        exp_alerts:
          - exp_labels: {severity: critical, node: a}
            exp_annotations:
              summary: a cannot reach any of its seeds
              description: &alone The node is isolated and serves only its own state. Its log says why each address in Config.Join failed.
          - exp_labels: {severity: critical, node: c}
            exp_annotations: {summary: c cannot reach any of its seeds, description: *alone}
      - {eval_time: 4m, alertname: NodeHasProblem, exp_alerts: []}
      - eval_time: 6m
        alertname: NodeHasProblem
        exp_alerts:
          - exp_labels: {severity: warning, node: d, kind: seed}
            exp_annotations:
              summary: d has a problem of the kind seed
              description: Its log, status, and debug page name the address and the cause.
  - name: members that disappear
    interval: 1m
    input_series:
      # A pod leaves, and its successor stays pending.
      - {series: 'scuttlebutt_members{job="pending",node="a",state="alive"}', values: "3x39 2x60"}
      - {series: 'scuttlebutt_members{job="pending",node="c",state="alive"}', values: "3x39 stale"}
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
          - exp_labels: {severity: warning, job: pending}
            exp_annotations:
              summary: 1 members have disappeared and have not been replaced
              description: &missing Look for pods that are pending. If you removed the members on purpose, silence this alert for a day.
          - exp_labels: {severity: warning, job: gone}
            exp_annotations: {summary: 3 members have disappeared and have not been replaced, description: *missing}
  - name: blobs with too few copies
    interval: 1m
    input_series:
      # Two stores count the same blobs, and the third node has no store.
      - {series: 'scuttlebutt_underreplicated_blobs{job="full",node="a"}', values: "2x30"}
      - {series: 'scuttlebutt_underreplicated_blobs{job="full",node="b"}', values: "2x30"}
      - {series: 'scuttlebutt_underreplicated_blobs{job="full",node="c"}', values: "0x30"}
      - {series: 'scuttlebutt_underreplicated_blobs{job="repaired",node="a"}', values: "5x10 0x19"}
    alert_rule_test:
      - {eval_time: 10m, alertname: BlobsUnderreplicated, exp_alerts: []}
      - eval_time: 16m
        alertname: BlobsUnderreplicated
        exp_alerts:
          - exp_labels: {severity: warning, job: full}
            exp_annotations:
              summary: 2 blobs have too few readable copies, or none
              description: The logs of the blob stores name them. Add stores or room, or unpin a blob that is lost.
  # A limit raises one alert for the cluster, before it is reached.
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_limit_used_ratio{job="kv",node="a",limit="names"}', values: "0.79x9 0.8x20"}
      - {series: 'scuttlebutt_limit_used_ratio{job="kv",node="b",limit="names"}', values: "0.79x9 0.8x20"}
      - {series: 'scuttlebutt_limit_used_ratio{job="kv",node="a",limit="replicas"}', values: "0.1x30"}
      - {series: 'scuttlebutt_problems{job="kv",node="a",kind="limit"}', values: "0x9 1x20"}
    alert_rule_test:
      - {eval_time: 9m, alertname: LimitNear, exp_alerts: []}
      - {eval_time: 16m, alertname: NodeHasProblem, exp_alerts: []}
      - eval_time: 16m
        alertname: LimitNear
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, limit: names}
            exp_annotations:
              summary: 80% of the limit on names is used
              description: See "Near a limit" in gossip/docs/limits.md.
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
  # A crash raises an alert only if the member is not replaced.
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_members{job="replaced",node="a",state="alive"}', values: "3x29 2 3x30"}
      - {series: 'scuttlebutt_members{job="replaced",node="a",state="failed"}', values: "0x29 1x10 0x20"}
      - {series: 'scuttlebutt_stable_lag_seconds{job="replaced",node="a"}', values: "0x29 0+60x10 0x20"}
      - {series: 'scuttlebutt_members{job="lost",node="a",state="alive"}', values: "3x29 2x30"}
      - {series: 'scuttlebutt_members{job="lost",node="a",state="failed"}', values: "0x29 1x10 0x20"}
    alert_rule_test:
      - {eval_time: 40m, alertname: DeletesWait, exp_alerts: []}
      - eval_time: 38m
        alertname: NodeFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: lost}
            exp_annotations:
              summary: 1 members are down or unreachable
              description: >-
                Restart them. A failed member is removed after Config.RemoveAfter (kv -remove-after), which clears
                this alert. NodeGone also reports nodes that are down.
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
  # A lost majority raises one alert for its cluster, unless it returns soon.
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_majority_lost{job="lost",node="a"}', values: "1x10 0x5"}
      - {series: 'scuttlebutt_majority_lost{job="lost",node="b"}', values: "1x10 0x5"}
      - {series: 'scuttlebutt_majority_lost{job="brief",node="a"}', values: "0x5 1x3 0x6"}
    alert_rule_test:
      - eval_time: 8m
        alertname: MajorityLost
        exp_alerts:
          - exp_labels: {severity: warning, job: lost}
            exp_annotations:
              summary: The majority is lost on 2 nodes, so deleted keys are not collected
              description: >-
                Bring the missing nodes back or, if they are gone for good, call RetireUnreachable (kv retire -unreachable).
                Config.ExcludeAfter (kv -exclude-after), if set, excludes them automatically.
      - {eval_time: 12m, alertname: MajorityLost, exp_alerts: []}
  # Dead data raises one alert for each node that causes it, unless that node recovers soon.
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_dead_data_held_for{job="sick",node="a",peer="c"}', values: "1x5 stale"}
      - {series: 'scuttlebutt_dead_data_held_for{job="sick",node="b",peer="c"}', values: "1x5 stale"}
      - {series: 'scuttlebutt_dead_data_held_for{job="brief",node="a",peer="c"}', values: "_ _ 1 1 stale"}
      - {series: 'scuttlebutt_dead_data_held_for{job="healthy",node="a"}', values: "0x10"}
    alert_rule_test:
      - eval_time: 3m
        alertname: DeadDataHeld
        exp_alerts:
          - exp_labels: {severity: warning, job: sick, peer: c}
            exp_annotations:
              summary: Dead data outweighs live data on 2 nodes that wait for c
              description: Deleted and expired keys use memory until they are collected. Restart or retire that node, or give it more bandwidth.
      - {eval_time: 7m, alertname: DeadDataHeld, exp_alerts: []}
  # Only an overdue certificate raises the alert, however soon the others expire.
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_certificate_expiry_timestamp_seconds{node="a",use="gossip",overdue="true"}', values: "864000x5 stale"}
      - {series: 'scuttlebutt_certificate_expiry_timestamp_seconds{node="b",use="gossip",overdue="false"}', values: "600x10"}
    alert_rule_test:
      - eval_time: 3m
        alertname: CertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, node: a, use: gossip, overdue: "true"}
            exp_annotations:
              summary: a uses a certificate or CA that is valid only until 1970-01-11 00:00:00 +0000 UTC
              description: Renew it. The node's log names its subject.
      - {eval_time: 7m, alertname: CertificateExpiring, exp_alerts: []}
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
  # A group that cannot collect raises the alert, but one that holds tombstones for ten minutes does not.
  - interval: 1m
    input_series:
      - {series: 'scuttlebutt_group_stable_lag_seconds{job="app",node="a"}', values: "0+60x80 0x10"}
      - {series: 'scuttlebutt_group_stable_lag_seconds{job="app",node="b"}', values: "600x90"}
    alert_rule_test:
      - {eval_time: 65m, alertname: GroupDeletesWait, exp_alerts: []}
      - eval_time: 75m
        alertname: GroupDeletesWait
        exp_alerts:
          - exp_labels: {severity: warning, job: app, node: a}
            exp_annotations:
              summary: A group on a has been unable to collect deleted keys for 1h 15m 0s
              description: The node's log names the group and its missing members. Restart them, or call Host.Forget for each copy that is gone for good.
      - {eval_time: 82m, alertname: GroupDeletesWait, exp_alerts: []}
