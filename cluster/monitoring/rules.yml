# Recording rules and alerts for the reference cluster. A job is one cluster, and an instance is one node.
# `promtool test rules rules.test.yml` tests them.
groups:
  - name: cluster-lag
    # Only a node itself knows what it has committed and applied. The nodes are scraped at different instants, so
    # these can be off by the writes of one scrape interval, and no alert uses them.
    rules:
      - record: instance:cluster_commit_lag:entries
        expr: max by (job) (cluster_commit_index) - on (job) group_right () cluster_commit_index
      - record: instance:cluster_apply_lag:entries
        expr: max by (job) (cluster_commit_index) - on (job) group_right () cluster_applied_index

  - name: cluster-alerts
    rules:
      # This starts from `up`, so that it also fires when every node is down.
      - alert: ClusterNoLeader
        expr: count by (job) (up{job=~"cluster(-.+)?"}) unless on (job) cluster_role{role="leader"} == 1
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has no leader that can be scraped."
          action: Start the nodes that are down, and check the network between the nodes. If a majority has lost its data, see `harness help operations`.

      - alert: ClusterNodeDown
        expr: up{job=~"cluster(-.+)?"} == 0
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          action: Read the end of the node's log, and start it again. If its data is lost, use `harness client members replace`; see `harness help operations`.

      # The two alerts on lag compare with an earlier commit index. A number of entries would mean seconds in one
      # cluster and days in another.
      - alert: ClusterFollowerLagging
        expr: cluster_follower_match_index < on (job, instance) group_left () cluster_commit_index offset 20s
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.follower }} of {{ $labels.job }} has not stored what was committed 20 s ago."
          action: Check that the node runs, then its disk and its link to the leader. Stop no other node until it has caught up.

      - alert: ClusterApplyLagging
        expr: cluster_applied_index < on (job) group_left () max by (job) (cluster_commit_index offset 20s)
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has not applied what was committed 20 s ago."
          action: Send no stale reads or watches to this node. Ask its /ready for the reason, and check its disk, processor and network.

      # One slow sync stays in the window for a minute, so it alone does not fire this alert.
      - alert: ClusterDiskSlow
        expr: histogram_quantile(0.99, rate(cluster_log_sync_duration_seconds_bucket[1m])) > 0.1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "More than 1 % of the syncs of {{ $labels.instance }} take over 100 ms."
          action: Move other programs off this disk, or the node to a faster one. If the node leads, run `harness client transfer`.

      - alert: ClusterDiskHung
        expr: cluster_log_sync_running_seconds > 5
        labels: { severity: critical }
        annotations:
          summary: "A sync of {{ $labels.instance }} has been running for more than 5 s."
          action: Look for errors of the device in the kernel's log. If the disk does not recover, use `harness client members replace`; see `harness help operations`.

      - alert: ClusterDiskAlmostFull
        expr: cluster_disk_free_bytes / cluster_disk_size_bytes < 0.1
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "Less than 10 % of the disk of {{ $labels.instance }} is free."
          action: Free space or enlarge the disk, so that a snapshot and a segment of the log fit. Delete nothing in the data directory.

      - alert: ClusterDiskFull
        expr: cluster_disk_full == 1
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no space for its log."
          action: Free space or enlarge the disk; the node then continues by itself. Delete nothing in the data directory.
