# zkq-alerts.yml: alerting rules for Prometheus; see METRICS in zkq-dispatcher(8) and zkq-worker(8).
#
# The rules require scraping every dispatcher and worker. Cluster-wide metrics come from the leader, with its instance label.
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

      - alert: ZkqNoWorker
        expr: zkq_workers{state="up"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No worker is up.

      - alert: ZkqWorkerLost
        expr: zkq_workers{state="lost"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workers have lost their ZooKeeper sessions; their tasks will be reassigned."

      - alert: ZkqWorkerFenced
        expr: increase(zkq_worker_self_fenced_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has killed tasks because it lost contact with ZooKeeper."

      - alert: ZkqDeadLetters
        expr: increase(zkq_tasks_finished_total{result="dead"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} has new dead letters. List them with: zkq status -s dead"

      # zkq-cron(1) defines when a schedule is overdue. For an earlier alert, add a rule such as
      # time() - zkq_schedule_last_done_timestamp_seconds{schedule="nightly"} > 26 * 3600
      - alert: ZkqScheduleOverdue
        expr: zkq_schedules_overdue > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} schedules of queue {{ $labels.queue }} are overdue. List them with: zkq cron list"

      - alert: ZkqQuarantined
        expr: zkq_quarantined_znodes > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks cannot be read, moved or deleted."

      - alert: ZkqLeaderChanges
        expr: sum(increase(zkq_dispatcher_elections_total{result="won"}[1h])) > 5
        labels: {severity: warning}
        annotations:
          summary: The leader has changed more than 5 times within an hour.

      - alert: ZkqDiskLow
        expr: zkq_worker_disk_free_bytes < 1e9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 1 GB of disk space left for task output."
