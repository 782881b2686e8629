/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failure_index.h: finds the failed tasks, jobs and attempts. It does not read the results of tasks that have succeeded
 * at once.
 */
#pragma once

#include "lib/handle/method.h"
#include "lib/reader/describe.h"

enum failure_kind {
	FAILURE_FINAL,   /* the task has ended as a failure */
	FAILURE_ATTEMPT, /* the task ran again after this attempt */
	FAILURE_JOB,     /* a job that has not succeeded; it may have no line */
};

/* The strings may be NULL, except for line. */
struct failure {
	enum failure_kind kind;
	struct task_id id;
	enum task_state task_state; /* STATE_WAITING for any live task */
	bool done_elsewhere;        /* the task has then succeeded on another worker */
	bool has_skipped;           /* members of the job were skipped */
	int64_t scheduled_ms;       /* for the run of a schedule: its time; otherwise 0 */
	bool dismissed;             /* a user has acknowledged the failure */
	bool retried;               /* its result has LABEL_RETRIED */
	struct rec_attempt attempt; /* the attempt that failed; its reason is not kept */
	const char *line, *name, *schedule;
	const char *stage; /* as in struct result_summary */
	char hash[ERROR_HASH_SIZE];
};

struct failure_scan {
	/* Set by the caller: */
	struct zkq_call *call;
	const char *queue; /* NULL = all */
	int64_t since_ms;

	/* Results: */
	int64_t examined;
	int64_t unexamined;          /* results that may be failures, but were not read */
	int64_t unexamined_attempts; /* unread records that can only contain earlier attempts */
	struct failure *failures;    /* the caller frees the array; the strings are in the arena of the call */
	int count, room;
};

/*
 * Finds the failures since scan->since_ms. A call that uses the cache may leave some unexamined; its next scan
 * continues. Returns an error of call_read(), ZKQ_ENOTREE, ZKQ_ENOQUEUE or ZKQ_ENOAUTH.
 */
int failure_scan_run(struct failure_scan *scan);
