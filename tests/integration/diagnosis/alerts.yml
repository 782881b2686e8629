# Unit tests of etc/monitoring/zkq-alerts.yml, for "promtool test rules"; run by test_prometheus.py.
# The series have one sample a minute: "0x4 1x9" is 0 until minute 4, and 1 from minute 5 to minute 14.
rule_files:
  - ../../../etc/monitoring/zkq-alerts.yml
tests:
  - name: the leader resigns
    interval: 1m
    input_series:
      - {series: 'zkq_dispatcher_is_leader{instance="d1"}', values: 1x4 0x9}
      - {series: 'zkq_dispatcher_is_leader{instance="d2"}', values: 0x14}
    alert_rule_test:
      - {eval_time: 5m, alertname: ZkqNoLeader, exp_alerts: []}
      - eval_time: 6m
        alertname: ZkqNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "No dispatcher is the leader, so no tasks are being assigned."

  - name: all dispatchers are gone
    interval: 1m
    input_series:
      - {series: 'zkq_dispatcher_is_leader{instance="d1"}', values: 1x4 stale}
    alert_rule_test:
      - {eval_time: 5m, alertname: ZkqNoLeader, exp_alerts: []}
      - eval_time: 6m
        alertname: ZkqNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "No dispatcher is the leader, so no tasks are being assigned."

  - name: tasks wait beside free slots until their queue is paused
    interval: 1m
    input_series:
      - {series: 'zkq_tasks{instance="d1", queue="q", state="waiting"}', values: 3x20}
      - {series: 'zkq_queue_paused{instance="d1", queue="q"}', values: 0x14 1x5}
      - {series: 'zkq_last_dispatch_timestamp_seconds{instance="d1"}', values: 0x20}
      - {series: 'zkq_worker_slots{instance="d1"}', values: 4x20}
      - {series: 'zkq_worker_slots_used{instance="d1"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 10m, alertname: ZkqNothingDispatched, exp_alerts: []}
      - eval_time: 11m
        alertname: ZkqNothingDispatched
        exp_alerts:
          - exp_labels: {severity: critical, instance: d1}
            exp_annotations:
              summary: "Tasks are waiting and slots are free, but no task has been assigned for 5 minutes."
      - {eval_time: 15m, alertname: ZkqNothingDispatched, exp_alerts: []}

  - name: tasks wait because all slots are in use
    interval: 1m
    input_series:
      - {series: 'zkq_tasks{instance="d1", queue="q", state="waiting"}', values: 3x20}
      - {series: 'zkq_queue_paused{instance="d1", queue="q"}', values: 0x20}
      - {series: 'zkq_last_dispatch_timestamp_seconds{instance="d1"}', values: 0x20}
      - {series: 'zkq_worker_slots{instance="d1"}', values: 4x20}
      - {series: 'zkq_worker_slots_used{instance="d1"}', values: 4x20}
    alert_rule_test:
      - {eval_time: 15m, alertname: ZkqNothingDispatched, exp_alerts: []}

  - name: tasks wait while others are assigned
    interval: 1m
    input_series:
      - {series: 'zkq_tasks{instance="d1", queue="q", state="waiting"}', values: 3x20}
      - {series: 'zkq_queue_paused{instance="d1", queue="q"}', values: 0x20}
      - {series: 'zkq_last_dispatch_timestamp_seconds{instance="d1"}', values: 0+60x20}
      - {series: 'zkq_worker_slots{instance="d1"}', values: 4x20}
      - {series: 'zkq_worker_slots_used{instance="d1"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 15m, alertname: ZkqNothingDispatched, exp_alerts: []}

  - name: a worker loses its connection
    interval: 1m
    input_series:
      - {series: 'zkq_zookeeper_connected{instance="w1"}', values: 1x4 0x4 1x4}
    alert_rule_test:
      - {eval_time: 6m, alertname: ZkqZooKeeperLost, exp_alerts: []}
      - eval_time: 7m
        alertname: ZkqZooKeeperLost
        exp_alerts:
          - exp_labels: {severity: critical, instance: w1}
            exp_annotations:
              summary: "w1 has no connection to ZooKeeper."
      - {eval_time: 10m, alertname: ZkqZooKeeperLost, exp_alerts: []}

  - name: a daemon is down
    interval: 1m
    input_series:
      - {series: 'up{job="zkq", instance="w1"}', values: 1x4 0x9}
      - {series: 'up{job="other", instance="w1"}', values: 0x14}
    alert_rule_test:
      - {eval_time: 9m, alertname: ZkqDaemonDown, exp_alerts: []}
      - eval_time: 10m
        alertname: ZkqDaemonDown
        exp_alerts:
          - exp_labels: {severity: warning, job: zkq, instance: w1}
            exp_annotations:
              summary: "w1 cannot be scraped."

  - name: the last worker leaves
    interval: 1m
    input_series:
      - {series: 'zkq_workers{state="up"}', values: 2x4 0x9}
    alert_rule_test:
      - {eval_time: 9m, alertname: ZkqNoWorker, exp_alerts: []}
      - eval_time: 10m
        alertname: ZkqNoWorker
        exp_alerts:
          - exp_labels: {severity: warning, state: up}
            exp_annotations:
              summary: "No worker is up."

  - name: workers are lost for a single scrape
    interval: 1m
    input_series:
      - {series: 'zkq_workers{state="lost"}', values: 0x4 2 0x20}
    alert_rule_test:
      - {eval_time: 4m, alertname: ZkqWorkerLost, exp_alerts: []}
      - eval_time: 10m
        alertname: ZkqWorkerLost
        exp_alerts:
          - exp_labels: {severity: warning, state: lost}
            exp_annotations:
              summary: "2 workers have lost their ZooKeeper sessions in the last 15 minutes."
      - {eval_time: 21m, alertname: ZkqWorkerLost, exp_alerts: []}

  - name: a disconnected worker kills a task
    interval: 1m
    input_series:
      - {series: 'zkq_worker_self_fenced_total{instance="w1"}', values: 0x4 1x20}
    alert_rule_test:
      - {eval_time: 4m, alertname: ZkqWorkerFenced, exp_alerts: []}
      - eval_time: 5m
        alertname: ZkqWorkerFenced
        exp_alerts:
          - exp_labels: {severity: warning, instance: w1}
            exp_annotations:
              summary: "w1 has killed tasks because it lost contact with ZooKeeper."
      - {eval_time: 21m, alertname: ZkqWorkerFenced, exp_alerts: []}

  - name: schedules are overdue
    interval: 1m
    input_series:
      - {series: 'zkq_schedules_overdue{queue="q"}', values: 0x4 2x4}
    alert_rule_test:
      - {eval_time: 4m, alertname: ZkqScheduleOverdue, exp_alerts: []}
      - eval_time: 5m
        alertname: ZkqScheduleOverdue
        exp_alerts:
          - exp_labels: {severity: warning, queue: q}
            exp_annotations:
              summary: "2 schedules of queue q are overdue. List them with: zkq cron list"

  - name: idempotency keys accumulate beside a large job
    interval: 1m
    input_series:
      - {series: 'zkq_queue_budget_used_ratio{queue="q", account="keys"}', values: 0.79x4 0.8x5}
      - {series: 'zkq_queue_budget_used_ratio{queue="q", account="tasks"}', values: 0.86x10}
    alert_rule_test:
      - {eval_time: 5m, alertname: ZkqQueueNearlyFull, exp_alerts: []}
      - eval_time: 6m
        alertname: ZkqQueueNearlyFull
        exp_alerts:
          - exp_labels: {severity: warning, queue: q, account: keys}
            exp_annotations:
              summary: "Queue q is running out of memory for keys. Run: zkq doctor"

  - name: results stay stuck
    interval: 1m
    input_series:
      - {series: 'zkq_problems{code="ResultsStuck", level="warning"}', values: 0x4 1x4}
      - {series: 'zkq_problems{code="QueuePaused", level="warning"}', values: 1x9}
    alert_rule_test:
      - {eval_time: 5m, alertname: ZkqResultsStuck, exp_alerts: []}
      - eval_time: 6m
        alertname: ZkqResultsStuck
        exp_alerts:
          - exp_labels: {severity: warning, code: ResultsStuck, level: warning}
            exp_annotations:
              summary: "Results that no store records fill ZooKeeper, so new work will be refused. Run: zkq doctor"

  - name: a history loses records
    interval: 1m
    input_series:
      - {series: 'zkq_problems{code="HistoryIncomplete", level="warning"}', values: 0x4 2x4}
      - {series: 'zkq_problems{code="QueuePaused", level="warning"}', values: 1x9}
    alert_rule_test:
      - {eval_time: 4m, alertname: ZkqHistoryIncomplete, exp_alerts: []}
      - eval_time: 5m
        alertname: ZkqHistoryIncomplete
        exp_alerts:
          - exp_labels: {severity: warning, code: HistoryIncomplete, level: warning}
            exp_annotations:
              summary: "2 queues have lost results that the store had not yet recorded. Run: zkq doctor"

  - name: tasks stay quarantined
    interval: 1m
    input_series:
      - {series: 'zkq_quarantined_znodes', values: 0x4 2x14}
    alert_rule_test:
      - {eval_time: 14m, alertname: ZkqQuarantined, exp_alerts: []}
      - eval_time: 15m
        alertname: ZkqQuarantined
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "2 tasks cannot be read, moved or deleted."

  - name: the leadership moves between two dispatchers
    interval: 1m
    input_series:
      - {series: 'zkq_dispatcher_leader_epoch{instance="d1"}', values: 1 stale 3 stale 5 stale 7x70}
      - {series: 'zkq_dispatcher_leader_epoch{instance="d2"}', values: _ 2 stale 4 stale 6 stale}
    alert_rule_test:
      - {eval_time: 5m, alertname: ZkqLeaderChanges, exp_alerts: []}
      - eval_time: 6m
        alertname: ZkqLeaderChanges
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "The leader has changed more than 5 times within an hour."
      - {eval_time: 70m, alertname: ZkqLeaderChanges, exp_alerts: []}

  - name: a disk fills up
    interval: 1m
    input_series:
      - {series: 'zkq_worker_disk_free_bytes{instance="w1"}', values: 2000000000x4 900000000x9}
    alert_rule_test:
      - {eval_time: 9m, alertname: ZkqDiskLow, exp_alerts: []}
      - eval_time: 10m
        alertname: ZkqDiskLow
        exp_alerts:
          - exp_labels: {severity: warning, instance: w1}
            exp_annotations:
              summary: "w1 has less than 1 GB of disk space left for task output."

  - name: the store fails
    interval: 1m
    input_series:
      - {series: 'zkq_store_up{instance="s1"}', values: 1x4 0x9}
      - {series: 'zkq_store_backend_up{instance="s1"}', values: 1x4 0x9}
      - {series: 'zkq_store_free_bytes{instance="s1"}', values: 6000000000x4 4000000000x9}
      - {series: 'zkq_worker_oldest_upload_seconds{instance="w1"}', values: 600+60x13}
      - {series: 'zkq_store_damaged_pieces_total{instance="s1"}', values: 0x4 1x9}
    alert_rule_test:
      - {eval_time: 6m, alertname: ZkqStoreDown, exp_alerts: []}
      - eval_time: 7m
        alertname: ZkqStoreDown
        exp_alerts:
          - exp_labels: {severity: critical, instance: s1}
            exp_annotations:
              summary: "The store at s1 is not announced in ZooKeeper, and serves no files."
      - {eval_time: 6m, alertname: ZkqStoreFailing, exp_alerts: []}
      - eval_time: 7m
        alertname: ZkqStoreFailing
        exp_alerts:
          - exp_labels: {severity: critical, instance: s1}
            exp_annotations:
              summary: "The directory or bucket of s1 fails or is full. Run: zkq doctor"
      - {eval_time: 9m, alertname: ZkqStoreDiskLow, exp_alerts: []}
      - eval_time: 10m
        alertname: ZkqStoreDiskLow
        exp_alerts:
          - exp_labels: {severity: warning, instance: s1}
            exp_annotations:
              summary: "The store at s1 has less than 5 GB of disk space left."
      - {eval_time: 5m, alertname: ZkqUploadBacklog, exp_alerts: []}
      - eval_time: 6m
        alertname: ZkqUploadBacklog
        exp_alerts:
          - exp_labels: {severity: warning, instance: w1}
            exp_annotations:
              summary: "Output on w1 has not reached the store for 15 minutes. See the worker's log."
      - {eval_time: 4m, alertname: ZkqStoreDamaged, exp_alerts: []}
      - eval_time: 5m
        alertname: ZkqStoreDamaged
        exp_alerts:
          - exp_labels: {severity: warning, instance: s1}
            exp_annotations:
              summary: "The store at s1 has found damaged files. Check its disk."
