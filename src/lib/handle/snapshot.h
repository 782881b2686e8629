/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.h: the state of the cluster at one moment. It is read by an observer (core/observer.h), and also keeps the
 * members of worker, queue and limit records that the leader does not need.
 */
#pragma once

#include "core/observer.h"
#include "core/tree/worker.h"
#include "lib/handle/requests.h"

/* What a worker's report says: of one life of it. */
struct snapshot_report {
	char key[WORKER_NAME_MAX + 1 + INC_MAX + 1]; /* "<worker>.<inc>" */
	UT_hash_handle hh;
	struct rec_report report;
	bool bad; /* it could not be read, and is empty */
	int64_t mtime_ms;
};

/* What a worker's record says, and why it drains. */
struct snapshot_record {
	char name[WORKER_NAME_MAX + 1];
	UT_hash_handle hh;
	struct rec_worker record;
	bool bad;
	const char *json;
	int64_t ctime_ms;
	struct rec_drain drain; /* what a person wants; zero = nobody does */
};

/* Who has set a limit. */
struct snapshot_limit {
	char name[LIMIT_NAME_MAX + 1];
	UT_hash_handle hh;
	int64_t max;
	const char *by;
	int64_t mtime_ms;
};

/* What a queue's record says. */
struct snapshot_queue {
	char name[QUEUE_NAME_MAX + 1];
	UT_hash_handle hh;
	struct rec_queue conf; /* zero if it is not a record */
	const char *json;
	int64_t mtime_ms;
};

struct tree_snapshot {
	struct observer *observer;
	struct observer_conf conf; /* the caller's */
	struct arena arena;
	struct snapshot_report *reports; /* hash by key */
	struct snapshot_record *records; /* hash by name */
	struct snapshot_limit *limits;   /* hash by name: those that were read */
	struct snapshot_queue *queues;   /* hash by name: as above */
	struct zkq_call *call;
};

/*
 * Reads the cluster state into look, which must be zero except for conf. Returns an error of call_read(), ZKQ_ENOTREE
 * or ZKQ_ENOAUTH. In any case, call tree_snapshot_free() afterwards.
 */
int tree_snapshot_load(struct zkq_call *call, struct tree_snapshot *look);

void tree_snapshot_free(struct tree_snapshot *look);

/* After tree_snapshot_load(): */
struct tree *tree_snapshot_tree(const struct tree_snapshot *look);
struct task *tree_snapshot_task(const struct tree_snapshot *look,
    const struct task_id *id); /* NULL = it is not there */
/* NULL = it was not read */
const struct snapshot_report *tree_snapshot_report(const struct tree_snapshot *look, const struct worker *worker);
/* Only if it belongs to this life of the worker, and its session is there; else NULL. */
const struct snapshot_record *tree_snapshot_record(const struct tree_snapshot *look, const struct worker *worker);
/* Why it takes no tasks although it does not drain: "its disk is full"; NULL = it is well. */
const char *tree_snapshot_unhealthy(const struct tree_snapshot *look, const struct worker *worker);
/* Until when it is not to be started, by the servers' clock; 0 = it has a worker, or may start now. */
int64_t tree_snapshot_delayed_until(const struct tree_snapshot *look, const struct task *task);
/* Only within observer_evaluate(). */
enum reason tree_snapshot_reason(const struct tree_snapshot *look, const struct task *task);
