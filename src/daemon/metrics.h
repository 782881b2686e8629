/* SPDX-License-Identifier: Apache-2.0 */
/*
 * metrics.h: the daemons' metrics in the Prometheus text format, version 0.0.4. One table defines the name, type,
 * labels and help text of each metric. The manual pages repeat the table, and a test checks that they agree.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/util/histogram.h"

#define METRICS_QUEUES_MAX 100 /* distinct values of the "queue" label; further queues are summed as "other" */
#define METRICS_QUEUE_OTHER "other"
#define METRICS_SCHEDULES_MAX 1000 /* further schedules are not exported */

enum metric {
	/* both daemons */
	METRIC_BUILD_INFO,
	METRIC_ZK_CONNECTED,
	METRIC_ZK_EXPIRATIONS,
	METRIC_ZK_RECONNECTS,
	METRIC_ZK_REQUESTS,
	METRIC_ZK_DURATION,
	METRIC_LOOP_LAG,
	METRIC_HTTP_REQUESTS,
	METRIC_HTTP_CONNECTIONS,
	METRIC_HTTP_DROPPED,
	METRIC_HTTP_SNAPSHOTS,
	METRIC_HTTP_RESTARTS,
	METRIC_LOG_LINES,
	METRIC_CPU,
	METRIC_RSS,
	METRIC_OPEN_FDS,
	METRIC_MAX_FDS,
	METRIC_START_TIME,
	/* dispatcher */
	METRIC_IS_LEADER,
	METRIC_HAS_LEADER,
	METRIC_ELECTIONS,
	/* leading dispatcher only */
	METRIC_EPOCH,
	METRIC_TASKS,
	METRIC_OLDEST,
	METRIC_PAUSED,
	METRIC_LIMIT,
	METRIC_SLOTS_WANTED,
	METRIC_QUEUE_SLOTS_USED,
	METRIC_SLOT_SECONDS,
	METRIC_SHARE,
	METRIC_SHARE_DUE,
	METRIC_BUDGET_USED,
	METRIC_SUBMITTED,
	METRIC_ASSIGNED,
	METRIC_FINISHED,
	METRIC_RETRIES,
	METRIC_SCHEDULES_OVERDUE,
	METRIC_SCHEDULE_DONE,
	METRIC_PROBLEMS,
	METRIC_DISPATCH,
	METRIC_FENCED,
	METRIC_QUARANTINED,
	METRIC_WORKERS,
	METRIC_SLOTS,
	METRIC_SLOTS_USED,
	METRIC_LAST_DISPATCH,
	METRIC_LAST_FINISH,
	/* worker */
	METRIC_WORKER_UP,
	METRIC_WORKER_DRAINING,
	METRIC_WORKER_UNHEALTHY,
	METRIC_WORKER_SLOTS,
	METRIC_WORKER_USED,
	METRIC_STARTED,
	METRIC_ENDED,
	METRIC_SPAWN_FAILURES,
	METRIC_ORPHANED_PROCESSES,
	METRIC_SELF_FENCED,
	METRIC_LOG_BYTES,
	METRIC_LOG_DROPPED,
	METRIC_UPLOADS_PENDING,
	METRIC_UPLOAD_WAIT,
	METRIC_DISK_FREE,
	METRIC_WAIT,
	METRIC_RUN,
	/* store */
	METRIC_STORE_UP,
	METRIC_STORE_BACKEND_UP,
	METRIC_STORE_FREE,
	METRIC_STORE_REQUESTS,
	METRIC_STORE_BYTES,
	METRIC_STORE_DAMAGED,
	METRIC_STORE_HISTORY_RECORDS,
	METRIC_STORE_HISTORY_FAILURES,
	METRICS
};

enum metric_type {
	METRIC_GAUGE,
	METRIC_COUNTER,
	METRIC_HISTOGRAM
};

/* The processes that export a metric. */
enum metric_of {
	OF_BOTH,
	OF_DISPATCHER,
	OF_LEADER,
	OF_WORKER,
	OF_STORE
};

struct metric_row {
	const char *name;
	enum metric_type type;
	enum metric_of of;
	const char *labels[2]; /* label names; unused entries are NULL */
	const char *help;      /* one sentence */
};

extern const struct metric_row metric_rows[METRICS];
const char *metric_type_word(enum metric_type type);

/* A growing buffer of metrics text. A zero-initialized struct is empty. */
struct metrics {
	char *text; /* NUL-terminated when not NULL */
	size_t len, room;
	int last; /* 1 + the last metric appended, whose HELP and TYPE lines are already written */
};

/*
 * Appends one sample. one and two are the values of the metric's labels, or NULL for labels that it does not have. All
 * samples of a metric must be appended consecutively.
 */
void metrics_add(struct metrics *metrics, enum metric metric, double value, const char *one, const char *two);
/* Appends one sample of a metric without labels. */
void metrics_value(struct metrics *metrics, enum metric metric, double value);
/* Appends a histogram, converted to seconds. one is the value of the metric's label, or NULL if it has none. */
void metrics_histogram(struct metrics *metrics, enum metric metric, const struct histogram *histogram, const char *one);
/* Appends len bytes of text that is already formatted. */
void metrics_text(struct metrics *metrics, const char *text, size_t len);
void metrics_free(struct metrics *metrics);
