# A profile for Snakemake 7 that runs each job as a zkq task; see zkq-workflows(7).
cluster: zkq-snakemake-submit
cluster-status: zkq-snakemake-status
cluster-cancel: zkq-snakemake-cancel
jobscript: zkq-snakemake-job
jobs: 100
# zkq enforces mem_mb as a limit, so a rule that requests no memory must not get Snakemake's estimate.
default-resources: [mem_mb=None]
# Seconds to wait for output files to appear on a network file system.
latency-wait: 30
