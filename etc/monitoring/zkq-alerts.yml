# zkq-alerts.yml: alerting rules for Prometheus; see zkq-metrics(7).
#
# The rules require scraping every daemon. Cluster-wide metrics come from the leader, with its instance label.
# zkq-prometheus.yml is a matching scrape configuration.
groups:
  - name: zkq
    rules:
      - alert: ZkqNoLeader
        expr: sum(zkq_dispatcher_is_leader) < 1 or absent(zkq_dispatcher_is_leader)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No dispatcher is the leader, so no tasks are being assigned.

      - alert: ZkqNothingDispatched
        expr: |
          sum by (instance) (zkq_tasks{state="waiting"} unless on (instance, queue) zkq_queue_paused == 1) > 0
          and on (instance) time() - zkq_last_dispatch_timestamp_seconds > 300
          and on (instance) zkq_worker_slots > zkq_worker_slots_used
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Tasks are waiting and slots are free, but no task has been assigned for 5 minutes.

      - alert: ZkqZooKeeperLost
        expr: zkq_zookeeper_connected == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no connection to ZooKeeper."

      # A daemon whose main loop hangs fails its scrapes, too.
      - alert: ZkqDaemonDown
        expr: up{job="zkq"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."

      - alert: ZkqNoWorker
        expr: zkq_workers{state="up"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No worker is up.

      # A worker counts as lost only until its tasks are reassigned, by default for 30 seconds.
      - alert: ZkqWorkerLost
        expr: max_over_time(zkq_workers{state="lost"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workers have lost their ZooKeeper sessions in the last 15 minutes."

      - alert: ZkqWorkerFenced
        expr: increase(zkq_worker_self_fenced_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has killed tasks because it lost contact with ZooKeeper."

      # zkq-schedules(7) defines when a schedule is overdue. For an earlier alert, add a rule such as
      # time() - zkq_schedule_last_done_timestamp_seconds{schedule="nightly"} > 26 * 3600
      - alert: ZkqScheduleOverdue
        expr: zkq_schedules_overdue > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} schedules of queue {{ $labels.queue }} are overdue. List them with: zkq cron list"

      # The threshold for tasks is higher, because a single job may take 86% of their room.
      - alert: ZkqQueueNearlyFull
        expr: zkq_queue_budget_used_ratio{account!="tasks"} >= 0.8 or zkq_queue_budget_used_ratio >= 0.9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} is running out of memory for {{ $labels.account }}. Run: zkq doctor"

      - alert: ZkqResultsStuck
        expr: zkq_problems{code="ResultsStuck"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Results that no store records fill ZooKeeper, so new work will be refused. Run: zkq doctor"

      # The problem lasts for a day after the last loss.
      - alert: ZkqHistoryIncomplete
        expr: zkq_problems{code="HistoryIncomplete"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} queues have lost results that the store had not yet recorded. Run: zkq doctor"

      - alert: ZkqQuarantined
        expr: zkq_quarantined_znodes > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks cannot be read, moved or deleted."

      # The counter of elections would miss a leader that crashes repeatedly, because each new process counts from 0.
      - alert: ZkqLeaderChanges
        expr: changes(max(zkq_dispatcher_leader_epoch)[1h:]) > 5
        labels: {severity: warning}
        annotations:
          summary: The leader has changed more than 5 times within an hour.

      - alert: ZkqDiskLow
        expr: zkq_worker_disk_free_bytes < 1e9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 1 GB of disk space left for task output."

      - alert: ZkqStoreDown
        expr: zkq_store_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The store at {{ $labels.instance }} is not announced in ZooKeeper, and serves no files."

      - alert: ZkqStoreFailing
        expr: zkq_store_backend_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The directory or bucket of {{ $labels.instance }} fails or is full. Run: zkq doctor"

      - alert: ZkqStoreDiskLow
        expr: zkq_store_free_bytes < 5e9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The store at {{ $labels.instance }} has less than 5 GB of disk space left."

      - alert: ZkqUploadBacklog
        expr: zkq_worker_oldest_upload_seconds > 900
        labels: {severity: warning}
        annotations:
          summary: "Output on {{ $labels.instance }} has not reached the store for 15 minutes. See the worker's log."

      - alert: ZkqStoreDamaged
        expr: increase(zkq_store_damaged_pieces_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The store at {{ $labels.instance }} has found damaged files. Check its disk."
