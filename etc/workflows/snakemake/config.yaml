# A profile for Snakemake 7 that runs each job as a zkq task; see zkq-workflows(7).
cluster: zkq-snakemake-submit
cluster-status: zkq-snakemake-status
cluster-cancel: zkq-snakemake-cancel
jobscript: zkq-snakemake-job
jobs: 100
# Seconds to wait for output files to appear on a network file system.
latency-wait: 30
