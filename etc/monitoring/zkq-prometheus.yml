# An example configuration for Prometheus; see zkq-metrics(7).
#
# List every dispatcher, worker and store of a cluster in one job. A worker serves its metrics on port 9797, and a store
# on port 9796.
# A dispatcher needs a fixed address in the section [dispatcher] of zkq.conf, such as "http-address = 0.0.0.0:9798".
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - zkq-alerts.yml

scrape_configs:
  - job_name: zkq
    static_configs:
      - targets: ["head1:9798", "head2:9798", "head1:9796", "node01:9797", "node02:9797"]
