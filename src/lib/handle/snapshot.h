/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.h: the state of the cluster at one moment. It is read by an observer (core/observer.h), and also keeps the
 * members of worker, queue and limit records that the leader does not need.
 */
#pragma once

#include "core/observer.h"
#include "core/tree/worker.h"
#include "lib/handle/requests.h"

/* The report of one incarnation of a worker. */
struct snapshot_report {
	char key[WORKER_NAME_MAX + 1 + INC_MAX + 1]; /* "<worker>.<inc>" */
	UT_hash_handle hh;
	struct rec_report report;
	bool bad; /* the report is invalid, and 'report' is empty */
	int64_t mtime_ms;
};

/* The record of a worker, and its drain. A whole struct rec_worker would take 5 kB, mostly for unused labels. */
struct snapshot_record {
	char name[WORKER_NAME_MAX + 1];
	UT_hash_handle hh;
	bool bad; /* the record is invalid, and the next four members are empty */
	const char *json;
	char inc[INC_MAX + 1];
	int slots;
	const char *unserved;
	int64_t ctime_ms;
	struct rec_drain drain; /* the drain that an operator has requested; zero = none */
};

/* A limit that an operator has set. */
struct snapshot_limit {
	char name[LIMIT_NAME_MAX + 1];
	UT_hash_handle hh;
	int64_t max;
	const char *by;
	int64_t mtime_ms;
};

/* The record of a queue, and its pause. */
struct snapshot_queue {
	char name[QUEUE_NAME_MAX + 1];
	UT_hash_handle hh;
	struct rec_queue conf; /* zero if the record is invalid */
	const char *json;
	int64_t mtime_ms;
	struct rec_pause pause; /* zero if the pause znode holds no valid record */
	int64_t paused_ms;      /* the mtime of that znode */
};

struct tree_snapshot {
	struct observer *observer;
	struct observer_conf conf; /* set by the caller */
	struct arena arena;
	struct snapshot_report *reports; /* hash by key */
	struct snapshot_record *records; /* hash by name */
	struct snapshot_limit *limits;   /* hash by name of the limits that were read */
	struct snapshot_queue *queues;   /* hash by name of the queues that were read */
	struct zkq_call *call;
	int64_t bytes; /* as reported to call_count_snapshot() */
};

/*
 * Reads the cluster state into snapshot, which must be zero except for conf. Returns an error of call_read(),
 * ZKQ_ENOTREE or ZKQ_ENOAUTH. In any case, call tree_snapshot_free() afterwards.
 */
int tree_snapshot_load(struct zkq_call *call, struct tree_snapshot *snapshot);
/*
 * Waits until the call may hold a snapshot, which tree_snapshot_load() otherwise does by itself. Returns an error of
 * call_wait(). In any case, call tree_snapshot_free() afterwards.
 */
int tree_snapshot_reserve(struct zkq_call *call, struct tree_snapshot *snapshot);

void tree_snapshot_free(struct tree_snapshot *snapshot);

/* The following functions may be used after tree_snapshot_load(). */
struct tree *tree_snapshot_tree(const struct tree_snapshot *snapshot);
struct task *tree_snapshot_task(const struct tree_snapshot *snapshot,
    const struct task_id *id); /* NULL if the task is not live */
/* Returns the worker's report, or NULL if it was not read. */
const struct snapshot_report *tree_snapshot_report(const struct tree_snapshot *snapshot, const struct worker *worker);
/* Returns the worker's record if it belongs to this incarnation and the incarnation has a session; otherwise NULL. */
const struct snapshot_record *tree_snapshot_record(const struct tree_snapshot *snapshot, const struct worker *worker);
/* Returns why the worker is unhealthy and takes no tasks, e.g. "its disk is full", or NULL if it is healthy. */
const char *tree_snapshot_unhealthy(const struct tree_snapshot *snapshot, const struct worker *worker);
/* Returns the earliest start of the task on the servers' clock, or 0 if it is claimed or may start now. */
int64_t tree_snapshot_delayed_until(const struct tree_snapshot *snapshot, const struct task *task);
/* Returns why the task waits. Call this only within observer_evaluate(). */
enum reason tree_snapshot_reason(const struct tree_snapshot *snapshot, const struct task *task);
