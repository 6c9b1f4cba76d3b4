# Tests of rules.yml: `promtool test rules rules.test.yml`. Each case reads the firing alerts just before and just after
# the time at which an alert is due. A series `1x3 0x5` is 1 for four samples, and then 0 for six.
rule_files: [rules.yml]
evaluation_interval: 5s

tests:
  - name: an election is no alert, but a lasting lack of a leader is, even if another cluster has one
    interval: 5s
    input_series:
      - { series: 'up{job="cluster", instance="a"}', values: 1x20 }
      - { series: 'cluster_role{job="cluster", instance="a", role="leader"}', values: 1 0 0 1 0x16 }
      - { series: 'cluster_role{job="cluster", instance="a", role="follower"}', values: 0 1 1 0 1x16 }
      - { series: 'up{job="cluster-other", instance="b"}', values: 1x20 }
      - { series: 'cluster_role{job="cluster-other", instance="b", role="leader"}', values: 1x20 }
    promql_expr_test:
      - { eval_time: 10s, expr: &firing 'count by (alertname, job, instance, follower) (ALERTS{alertstate="firing"})' }
      - { eval_time: 30s, expr: *firing }
      - eval_time: 35s
        expr: *firing
        exp_samples: [{ labels: '{alertname="ClusterNoLeader", job="cluster"}', value: 1 }]

  - name: a cluster whose nodes are all down has no leader, and other jobs are ignored
    interval: 5s
    input_series:
      - { series: 'up{job="cluster", instance="a"}', values: 0x20 }
      - { series: 'up{job="database", instance="b"}', values: 0x20 }
    promql_expr_test:
      - eval_time: 25s
        expr: *firing
        exp_samples: [{ labels: '{alertname="ClusterNoLeader", job="cluster"}', value: 1 }]
      - eval_time: 30s
        expr: *firing
        exp_samples:
          - { labels: '{alertname="ClusterNoLeader", job="cluster"}', value: 1 }
          - { labels: '{alertname="ClusterNodeDown", job="cluster", instance="a"}', value: 1 }

  - name: a node that stands still lags, and one that is a scrape behind a heavy load does not
    interval: 5s
    input_series:
      - { series: 'cluster_commit_index{job="cluster", instance="a"}', values: 500000+500000x20 }
      - { series: 'cluster_follower_match_index{job="cluster", instance="a", follower="2"}', values: 490000+500000x20 }
      - { series: 'cluster_follower_match_index{job="cluster", instance="a", follower="3"}', values: 500000x20 }
      - { series: 'cluster_applied_index{job="cluster", instance="b"}', values: 0+500000x20 }
      - { series: 'cluster_commit_index{job="cluster", instance="c"}', values: 500000 600000x19 }
      - { series: 'cluster_applied_index{job="cluster", instance="c"}', values: 500000x20 }
    promql_expr_test:
      - { eval_time: 35s, expr: *firing }
      - eval_time: 40s
        expr: *firing
        exp_samples:
          - { labels: '{alertname="ClusterFollowerLagging", job="cluster", instance="a", follower="3"}', value: 1 }
          - { labels: '{alertname="ClusterApplyLagging", job="cluster", instance="c"}', value: 1 }
      - eval_time: 10s
        expr: 'sum({__name__="instance:cluster_commit_lag:entries", instance="c"})'
        exp_samples: [{ labels: "{}", value: 900000 }]
      - eval_time: 10s
        expr: 'sum({__name__="instance:cluster_apply_lag:entries", instance="c"})'
        exp_samples: [{ labels: "{}", value: 1000000 }]

  - name: a disk is slow if 2 % of its syncs are, but not after one slow sync
    interval: 5s
    input_series:
      - { series: 'cluster_log_sync_duration_seconds_bucket{job="cluster", instance="a", le="0.1"}', values: 0+98x30 }
      - { series: 'cluster_log_sync_duration_seconds_bucket{job="cluster", instance="a", le="0.25"}', values: 0+100x30 }
      - { series: 'cluster_log_sync_duration_seconds_bucket{job="cluster", instance="a", le="+Inf"}', values: 0+100x30 }
      - { series: 'cluster_log_sync_duration_seconds_bucket{job="cluster", instance="b", le="0.1"}', values: 0x30 }
      - { series: 'cluster_log_sync_duration_seconds_bucket{job="cluster", instance="b", le="0.25"}', values: 0 1x29 }
      - { series: 'cluster_log_sync_duration_seconds_bucket{job="cluster", instance="b", le="+Inf"}', values: 0 1x29 }
    promql_expr_test:
      - { eval_time: 60s, expr: *firing }
      - eval_time: 65s
        expr: *firing
        exp_samples: [{ labels: '{alertname="ClusterDiskSlow", job="cluster", instance="a"}', value: 1 }]

  - name: a sync that hangs fires before it ends
    interval: 5s
    input_series:
      - { series: 'cluster_log_sync_running_seconds{job="cluster", instance="a"}', values: 0 4 9 0 }
    promql_expr_test:
      - { eval_time: 5s, expr: *firing }
      - eval_time: 10s
        expr: *firing
        exp_samples: [{ labels: '{alertname="ClusterDiskHung", job="cluster", instance="a"}', value: 1 }]
      - { eval_time: 15s, expr: *firing }

  - name: a disk that fills up warns before it is full
    interval: 5s
    input_series:
      - { series: 'cluster_disk_size_bytes{job="cluster", instance="a"}', values: 100x20 }
      - { series: 'cluster_disk_free_bytes{job="cluster", instance="a"}', values: 11 9x6 0x12 }
      - { series: 'cluster_disk_full{job="cluster", instance="a"}', values: 0x7 1x12 }
    promql_expr_test:
      - { eval_time: 30s, expr: *firing }
      - eval_time: 45s
        expr: *firing
        exp_samples: [{ labels: '{alertname="ClusterDiskAlmostFull", job="cluster", instance="a"}', value: 1 }]
      - eval_time: 50s
        expr: *firing
        exp_samples:
          - { labels: '{alertname="ClusterDiskAlmostFull", job="cluster", instance="a"}', value: 1 }
          - { labels: '{alertname="ClusterDiskFull", job="cluster", instance="a"}', value: 1 }
