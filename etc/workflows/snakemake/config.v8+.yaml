# A profile for Snakemake 8 and later, which prefer this file to config.yaml; see zkq-workflows(7).
executor: cluster-generic
cluster-generic-submit-cmd: zkq-snakemake-submit
cluster-generic-status-cmd: zkq-snakemake-status
cluster-generic-cancel-cmd: zkq-snakemake-cancel
cluster-generic-sidecar-cmd: zkq-snakemake-sidecar
jobscript: zkq-snakemake-job
jobs: 100
# Seconds to wait for output files to appear on a network file system.
latency-wait: 30
