/* SPDX-License-Identifier: Apache-2.0 */
/*
 * metrics.c: the table of metrics, and the Prometheus text format; see metrics.h.
 */
#include "config.h"

#include "daemon/metrics.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

#define VALUE_SIZE 128 /* buffer for an escaped label value: a keyword, a name or a version */

const struct metric_row metric_rows[METRICS] = {
	[METRIC_BUILD_INFO] = { "zkq_build_info", METRIC_GAUGE, OF_BOTH, { "version" },
	    "Always 1; the label has the version." },
	[METRIC_ZK_CONNECTED] = { "zkq_zookeeper_connected", METRIC_GAUGE, OF_BOTH, { 0 },
	    "1 while connected to ZooKeeper, else 0." },
	[METRIC_ZK_EXPIRATIONS] = { "zkq_zookeeper_session_expirations_total", METRIC_COUNTER, OF_BOTH, { 0 },
	    "ZooKeeper sessions that expired." },
	[METRIC_ZK_RECONNECTS] = { "zkq_zookeeper_reconnects_total", METRIC_COUNTER, OF_BOTH, { 0 },
	    "Reconnections to ZooKeeper." },
	[METRIC_ZK_REQUESTS] = { "zkq_zookeeper_requests_total", METRIC_COUNTER, OF_BOTH, { "op", "result" },
	    "Requests to ZooKeeper: ok, refused by the server, connloss (outcome unknown, or never sent), error." },
	[METRIC_ZK_DURATION] = { "zkq_zookeeper_request_duration_seconds", METRIC_HISTOGRAM, OF_BOTH, { "op" },
	    "Time from a request to ZooKeeper to its answer." },
	[METRIC_LOOP_LAG] = { "zkq_loop_lag_seconds", METRIC_HISTOGRAM, OF_BOTH, { 0 },
	    "How late the main loop ran a timer, measured every 15 seconds." },
	[METRIC_HTTP_REQUESTS] = { "zkq_http_requests_total", METRIC_COUNTER, OF_BOTH, { "path", "code" },
	    "HTTP requests answered." },
	[METRIC_HTTP_CONNECTIONS] = { "zkq_http_connections", METRIC_GAUGE, OF_BOTH, { 0 }, "Open HTTP connections." },
	[METRIC_HTTP_DROPPED] = { "zkq_http_connections_dropped_total", METRIC_COUNTER, OF_BOTH, { 0 },
	    "HTTP connections closed because they were slow, or idle while there were too many." },
	[METRIC_HTTP_SNAPSHOTS] = { "zkq_http_snapshots_dropped_total", METRIC_COUNTER, OF_BOTH, { 0 },
	    "Metrics updates skipped because the HTTP process had not read the previous one." },
	[METRIC_HTTP_RESTARTS] = { "zkq_http_restarts_total", METRIC_COUNTER, OF_BOTH, { 0 },
	    "Restarts of the HTTP process." },
	[METRIC_LOG_LINES] = { "zkq_log_lines_dropped_total", METRIC_COUNTER, OF_BOTH, { "process" },
	    "Log lines dropped because the log reader was blocked or the disk was full." },
	[METRIC_CPU] = { "process_cpu_seconds_total", METRIC_COUNTER, OF_BOTH, { 0 },
	    "CPU time used by the main process." },
	[METRIC_RSS] = { "process_resident_memory_bytes", METRIC_GAUGE, OF_BOTH, { 0 }, "Memory of the main process." },
	[METRIC_OPEN_FDS] = { "process_open_fds", METRIC_GAUGE, OF_BOTH, { 0 },
	    "Open file descriptors of the main process." },
	[METRIC_MAX_FDS] = { "process_max_fds", METRIC_GAUGE, OF_BOTH, { 0 },
	    "Maximum number of open file descriptors of the main process." },
	[METRIC_START_TIME] = { "process_start_time_seconds", METRIC_GAUGE, OF_BOTH, { 0 },
	    "When the main process started, in seconds since 1970." },

	[METRIC_IS_LEADER] = { "zkq_dispatcher_is_leader", METRIC_GAUGE, OF_DISPATCHER, { 0 },
	    "1 if this dispatcher is the leader, else 0; the sum over all dispatchers must be 1." },
	[METRIC_HAS_LEADER] = { "zkq_dispatcher_has_leader", METRIC_GAUGE, OF_DISPATCHER, { 0 },
	    "1 if this dispatcher is the leader or is ready to take over, else 0." },
	[METRIC_ELECTIONS] = { "zkq_dispatcher_elections_total", METRIC_COUNTER, OF_DISPATCHER, { "result" },
	    "Times that this dispatcher became the leader (won) or lost leadership (lost)." },

	[METRIC_EPOCH] = { "zkq_dispatcher_leader_epoch", METRIC_GAUGE, OF_LEADER, { 0 },
	    "Leader part of the fencing tokens; increases with every new leader." },
	[METRIC_TASKS] = { "zkq_tasks", METRIC_GAUGE, OF_LEADER, { "queue", "state" },
	    "Live tasks: waiting, held, blocked (until other tasks have ended), delayed, or running (assigned to a "
	    "worker)." },
	[METRIC_OLDEST] = { "zkq_queue_oldest_pending_age_seconds", METRIC_GAUGE, OF_LEADER, { "queue" },
	    "Age of the oldest waiting task; a new leader may underestimate it at first." },
	[METRIC_PAUSED] = { "zkq_queue_paused", METRIC_GAUGE, OF_LEADER, { "queue" },
	    "1 if the queue is paused, else 0." },
	[METRIC_LIMIT] = { "zkq_queue_limit", METRIC_GAUGE, OF_LEADER, { "queue" },
	    "Maximum number of waiting tasks in the queue." },
	[METRIC_SLOTS_WANTED] = { "zkq_queue_slots_wanted", METRIC_GAUGE, OF_LEADER, { "queue" },
	    "Additional slots that the tasks of the queue could use now." },
	[METRIC_QUEUE_SLOTS_USED] = { "zkq_queue_slots_used", METRIC_GAUGE, OF_LEADER, { "queue" },
	    "Slots that the running tasks of the queue take." },
	[METRIC_SLOT_SECONDS] = { "zkq_queue_slot_seconds_total", METRIC_COUNTER, OF_LEADER, { "queue" },
	    "Time for which the tasks of the queue have held slots, including running tasks and services." },
	[METRIC_SHARE] = { "zkq_queue_share_ratio", METRIC_GAUGE, OF_LEADER, { "queue" },
	    "Part that the queue holds of the workers for which several queues wait; see zkq-sharing(7)." },
	[METRIC_SHARE_DUE] = { "zkq_queue_share_due_ratio", METRIC_GAUGE, OF_LEADER, { "queue" },
	    "Part of those workers that is due to the queue by its weight; 0 if it does not compete for them." },
	[METRIC_BUDGET_USED] = { "zkq_queue_budget_used_ratio", METRIC_GAUGE, OF_LEADER, { "queue", "account" },
	    "Used part of the memory that the queue can get for tasks, keys, random_keys or schedules; at 1, it "
	    "refuses more." },
	[METRIC_SUBMITTED] = { "zkq_tasks_submitted_total", METRIC_COUNTER, OF_LEADER, { "queue" },
	    "New tasks since this dispatcher became the leader." },
	[METRIC_ASSIGNED] = { "zkq_tasks_assigned_total", METRIC_COUNTER, OF_LEADER, { "queue" },
	    "Tasks assigned to workers." },
	[METRIC_FINISHED] = { "zkq_tasks_finished_total", METRIC_COUNTER, OF_LEADER, { "queue", "result" },
	    "Ended tasks: done, failed (also a timeout, a cancel or a loss that a worker reports), "
	    "cancelled, expired, skipped or lost." },
	[METRIC_RETRIES] = { "zkq_task_retries_total", METRIC_COUNTER, OF_LEADER, { "queue", "cause" },
	    "Attempts after which the task waits again: failed, timeout, worker_lost." },
	[METRIC_SCHEDULES_OVERDUE] = { "zkq_schedules_overdue", METRIC_GAUGE, OF_LEADER, { "queue" },
	    "Active schedules whose last successful task is older than expected." },
	[METRIC_SCHEDULE_DONE] = { "zkq_schedule_last_done_timestamp_seconds", METRIC_GAUGE, OF_LEADER,
	    { "queue", "schedule" },
	    "Unix time of the schedule's last successful task, or of its creation if there is none; updated once a "
	    "minute." },
	[METRIC_PROBLEMS] = { "zkq_problems", METRIC_GAUGE, OF_LEADER, { "code", "level" },
	    "Problems that the leader sees without reading results; zkq status lists them." },
	[METRIC_DISPATCH] = { "zkq_dispatch_duration_seconds", METRIC_HISTOGRAM, OF_LEADER, { 0 },
	    "Time from when the leader first sees a task until the task is assigned." },
	[METRIC_FENCED] = { "zkq_fenced_operations_total", METRIC_COUNTER, OF_LEADER, { "kind" },
	    "Writes that ZooKeeper refused: election (no longer the leader), other (the tree had changed in the "
	    "meantime)." },
	[METRIC_QUARANTINED] = { "zkq_quarantined_znodes", METRIC_GAUGE, OF_LEADER, { 0 },
	    "Tasks that are quarantined because they cannot be read, moved or deleted." },
	[METRIC_WORKERS] = { "zkq_workers", METRIC_GAUGE, OF_LEADER, { "state" },
	    "Workers: up, draining, or lost (without a session, and not removed yet)." },
	[METRIC_SLOTS] = { "zkq_worker_slots", METRIC_GAUGE, OF_LEADER, { 0 }, "Slots of all workers that are up." },
	[METRIC_SLOTS_USED] = { "zkq_worker_slots_used", METRIC_GAUGE, OF_LEADER, { 0 },
	    "Slots that assigned tasks take on the workers that are up." },
	[METRIC_LAST_DISPATCH] = { "zkq_last_dispatch_timestamp_seconds", METRIC_GAUGE, OF_LEADER, { 0 },
	    "When this leader last assigned a task, in seconds since 1970; 0 = not yet." },
	[METRIC_LAST_FINISH] = { "zkq_last_finish_timestamp_seconds", METRIC_GAUGE, OF_LEADER, { 0 },
	    "When this leader last learned that a task had ended, in seconds since 1970; 0 = not yet." },

	[METRIC_WORKER_UP] = { "zkq_worker_up", METRIC_GAUGE, OF_WORKER, { 0 },
	    "1 if the worker is registered, else 0." },
	[METRIC_WORKER_DRAINING] = { "zkq_worker_draining", METRIC_GAUGE, OF_WORKER, { 0 },
	    "1 if the worker is draining and accepts no new tasks, else 0." },
	[METRIC_WORKER_UNHEALTHY] = { "zkq_worker_unhealthy", METRIC_GAUGE, OF_WORKER, { 0 },
	    "1 if the worker accepts no new tasks because of its load, memory, disk or health, else 0." },
	[METRIC_WORKER_SLOTS] = { "zkq_worker_slots", METRIC_GAUGE, OF_WORKER, { 0 }, "Slots of this worker." },
	[METRIC_WORKER_USED] = { "zkq_worker_slots_used", METRIC_GAUGE, OF_WORKER, { 0 }, "Running tasks." },
	[METRIC_STARTED] = { "zkq_worker_tasks_started_total", METRIC_COUNTER, OF_WORKER, { 0 },
	    "Tasks that were started." },
	[METRIC_ENDED] = { "zkq_worker_tasks_finished_total", METRIC_COUNTER, OF_WORKER, { "result" },
	    "Attempts that ended, including no-ops and attempts that were refused." },
	[METRIC_SPAWN_FAILURES] = { "zkq_worker_spawn_failures_total", METRIC_COUNTER, OF_WORKER, { "stage" },
	    "Attempts that could not be started." },
	[METRIC_ORPHANED_PROCESSES] = { "zkq_worker_orphaned_processes_total", METRIC_COUNTER, OF_WORKER, { 0 },
	    "Processes that outlived their task and were killed." },
	[METRIC_SELF_FENCED] = { "zkq_worker_self_fenced_total", METRIC_COUNTER, OF_WORKER, { 0 },
	    "Exclusive tasks killed because the lease had ended." },
	[METRIC_LOG_BYTES] = { "zkq_worker_log_bytes_total", METRIC_COUNTER, OF_WORKER, { 0 },
	    "Output of ended tasks, in bytes." },
	[METRIC_LOG_DROPPED] = { "zkq_worker_log_dropped_bytes_total", METRIC_COUNTER, OF_WORKER, { 0 },
	    "Bytes of task output dropped because of the quota or a full disk." },
	[METRIC_UPLOADS_PENDING] = { "zkq_worker_uploads_pending", METRIC_GAUGE, OF_WORKER, { 0 },
	    "Attempts whose output has not reached the store yet." },
	[METRIC_UPLOAD_WAIT] = { "zkq_worker_oldest_upload_seconds", METRIC_GAUGE, OF_WORKER, { 0 },
	    "Time for which the oldest pending upload has waited since the worker started." },
	[METRIC_DISK_FREE] = { "zkq_worker_disk_free_bytes", METRIC_GAUGE, OF_WORKER, { 0 },
	    "Free disk space where output is kept." },
	[METRIC_WAIT] = { "zkq_task_wait_seconds", METRIC_HISTOGRAM, OF_WORKER, { 0 },
	    "Time from when the worker first sees a task until the task starts." },
	[METRIC_RUN] = { "zkq_task_run_seconds", METRIC_HISTOGRAM, OF_WORKER, { 0 }, "Run time of ended tasks." },

	[METRIC_STORE_UP] = { "zkq_store_up", METRIC_GAUGE, OF_STORE, { 0 },
	    "1 if the instance is announced in ZooKeeper, else 0." },
	[METRIC_STORE_BACKEND_UP] = { "zkq_store_backend_up", METRIC_GAUGE, OF_STORE, { 0 },
	    "1 if the directory or bucket works and is not full, else 0." },
	[METRIC_STORE_FREE] = { "zkq_store_free_bytes", METRIC_GAUGE, OF_STORE, { 0 },
	    "Space left for files in the directory; absent for a bucket." },
	[METRIC_STORE_REQUESTS] = { "zkq_store_requests_total", METRIC_COUNTER, OF_STORE, { "code" },
	    "HTTP requests answered." },
	[METRIC_STORE_BYTES] = { "zkq_store_transferred_bytes_total", METRIC_COUNTER, OF_STORE, { "direction" },
	    "Bytes of files that were received or sent." },
	[METRIC_STORE_DAMAGED] = { "zkq_store_damaged_pieces_total", METRIC_COUNTER, OF_STORE, { 0 },
	    "Stored pieces of input that no longer matched their checksum." },
	[METRIC_STORE_HISTORY_RECORDS] = { "zkq_store_history_records_total", METRIC_COUNTER, OF_STORE, { 0 },
	    "Records of results that this instance has added to the histories of the queues." },
	[METRIC_STORE_HISTORY_FAILURES] = { "zkq_store_history_failures_total", METRIC_COUNTER, OF_STORE, { 0 },
	    "Attempts to add results to a history that have failed; the log has the cause." },
};

const char *
metric_type_word(enum metric_type type)
{
	static const char *const words[] = { "gauge", "counter", "histogram" };

	return words[type];
}

static void __attribute__((format(printf, 2, 3))) metrics_print(struct metrics *metrics, const char *format, ...)
{
	va_list list;

	for (;;) {
		size_t left = metrics->room - metrics->len;

		va_start(list, format);
		int len = vsnprintf(metrics->text ? metrics->text + metrics->len : NULL, left, format, list);
		va_end(list);
		assert(len >= 0);
		if ((size_t)len < left) {
			metrics->len += (size_t)len;
			return;
		}
		metrics->room = (metrics->room + (size_t)len) * 2 + 4096;
		metrics->text = xrealloc(metrics->text, metrics->room);
	}
}

/* Writes the HELP and TYPE lines if this is the metric's first sample. */
static void
metrics_begin(struct metrics *metrics, enum metric metric)
{
	const struct metric_row *row = &metric_rows[metric];

	if (metrics->last == (int)metric + 1)
		return;
	metrics->last = (int)metric + 1;
	metrics_print(metrics, "# HELP %s %s\n# TYPE %s %s\n", row->name, row->help, row->name,
	    metric_type_word(row->type));
}

static const char *
metrics_escape(char buffer[VALUE_SIZE], const char *value)
{
	size_t len = 0;

	for (; *value && len < VALUE_SIZE - 3; value++) {
		if (*value == '"' || *value == '\\' || *value == '\n')
			buffer[len++] = '\\';
		if (*value == '\n')
			buffer[len++] = 'n';
		else /* The format cannot escape other characters, and names are ASCII. */
			buffer[len++] = *value >= ' ' && *value <= '~' ? *value : '?';
	}
	buffer[len] = '\0';
	return buffer;
}

void
metrics_add(struct metrics *metrics, enum metric metric, double value, const char *one, const char *two)
{
	const struct metric_row *row = &metric_rows[metric];
	char first[VALUE_SIZE], second[VALUE_SIZE];

	assert(!one == !row->labels[0] && !two == !row->labels[1]);
	metrics_begin(metrics, metric);
	if (two)
		metrics_print(metrics, "%s{%s=\"%s\",%s=\"%s\"} %.15g\n", row->name, row->labels[0],
		    metrics_escape(first, one), row->labels[1], metrics_escape(second, two), value);
	else if (one)
		metrics_print(metrics, "%s{%s=\"%s\"} %.15g\n", row->name, row->labels[0], metrics_escape(first, one),
		    value);
	else
		metrics_print(metrics, "%s %.15g\n", row->name, value);
}

void
metrics_value(struct metrics *metrics, enum metric metric, double value)
{
	metrics_add(metrics, metric, value, NULL, NULL);
}

void
metrics_histogram(struct metrics *metrics, enum metric metric, const struct histogram *histogram, const char *one)
{
	const struct metric_row *row = &metric_rows[metric];
	char value[VALUE_SIZE], label[2 * VALUE_SIZE] = "", braced[2 * VALUE_SIZE + 2] = "";
	uint64_t below = 0;

	assert(row->type == METRIC_HISTOGRAM && !one == !row->labels[0]);
	if (one) {
		snprintf(label, sizeof label, "%s=\"%s\",", row->labels[0], metrics_escape(value, one));
		snprintf(braced, sizeof braced, "{%.*s}", (int)strlen(label) - 1, label);
	}
	metrics_begin(metrics, metric);
	for (int i = 0; i < HISTOGRAM_LIMITS; i++) {
		below += histogram->counts[i];
		metrics_print(metrics, "%s_bucket{%sle=\"%g\"} %llu\n", row->name, label,
		    (double)histogram_limits_ms[i] / 1000, (unsigned long long)below);
	}
	below += histogram->counts[HISTOGRAM_LIMITS];
	metrics_print(metrics, "%s_bucket{%sle=\"+Inf\"} %llu\n", row->name, label, (unsigned long long)below);
	metrics_print(metrics, "%s_sum%s %.15g\n", row->name, braced, (double)histogram->sum_ms / 1000);
	metrics_print(metrics, "%s_count%s %llu\n", row->name, braced, (unsigned long long)below);
}

void
metrics_text(struct metrics *metrics, const char *text, size_t len)
{
	metrics_print(metrics, "%.*s", (int)len, text);
}

void
metrics_free(struct metrics *metrics)
{
	free(metrics->text);
	memset(metrics, 0, sizeof *metrics);
}
