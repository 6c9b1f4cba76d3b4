# Scrapes three nodes that were started with `--listen-metrics`. cluster/docs/metrics.md explains the metrics and the alerts.
global:
  # The alerts on lag look back 20 s, so this must not be more than 10 s.
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - rules.yml

scrape_configs:
  # One job for each cluster, named `cluster` or `cluster-…`.
  - job_name: cluster
    static_configs:
      - targets: ["127.0.0.1:7201", "127.0.0.1:7202", "127.0.0.1:7203"]
