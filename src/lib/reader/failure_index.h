/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failure_index.h: finds the failures among the results, and remembers them in the handle.
 *
 * The name of a result does not show whether the task failed, so each result is read once. Dead letters and the members
 * of jobs that are marked or listed as failed come first, together with single tasks. The other members have succeeded;
 * they are read last, and only for their earlier attempts. A segment that is closed and fully read costs no more
 * requests, unless it has dead letters.
 */
#pragma once

#include "lib/handle/method.h"
#include "lib/reader/describe.h"

enum failure_kind {
	FAILURE_FINAL,   /* the task has ended as a failure */
	FAILURE_ATTEMPT, /* the task ran again after this attempt */
	FAILURE_JOB,     /* a job with failed members; only id and has_skipped are set */
};

/* The strings may be NULL, except for line. */
struct failure {
	enum failure_kind kind;
	struct task_id id;
	enum task_state task_state; /* STATE_WAITING for any live task */
	bool done_elsewhere;        /* the task has then succeeded on another worker */
	bool has_skipped;           /* members of the job were skipped */
	struct rec_attempt attempt; /* the attempt that failed; its reason is not kept */
	const char *line, *name, *schedule;
	char hash[ERROR_HASH_SIZE];
};

struct failure_scan {
	/* Set by the caller: */
	struct zkq_call *call;
	const char *queue; /* NULL = all */
	int64_t since_ms;
	int64_t budget; /* the most results to read; the scan subtracts what it uses */

	/* Results: */
	int64_t examined;
	int64_t unexamined;          /* results that may be failures, but were not read */
	int64_t unexamined_attempts; /* unread records that can only contain earlier attempts */
	struct failure *live;        /* the failed attempts of live tasks; the caller frees the array */
	int live_count, live_room;

	/* Private: */
	struct unread_result *unread;
	int unread_count, unread_room;
	int retry_records;
	json_t *backlogs; /* the number of unread results of each queue */
	int error;
};

/* Returns the budget for a scan by this call. */
int64_t failure_scan_budget(const struct zkq_call *call);
/* Brings the index up to date. Returns an error of call_read(), ZKQ_ENOTREE, ZKQ_ENOQUEUE or ZKQ_ENOAUTH. */
int failure_scan_run(struct failure_scan *scan);
/* Calls each for the jobs, and for the failures since scan->since_ms. It must not block, or keep the pointer. */
void failure_scan_each(const struct failure_scan *scan, void (*each)(void *context, const struct failure *failure),
    void *context);
/*
 * Returns when a task or job of the schedule with this name, or else with this name of its own, last ended as done, or
 * 0. Only the results that scans have read count.
 */
int64_t failure_last_success(const struct zkq *handle, const char *queue, const char *name);
