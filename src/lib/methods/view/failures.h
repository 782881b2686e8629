/* SPDX-License-Identifier: Apache-2.0 */
/* failures.h: finds the recent failures that are still open: neither dismissed nor retried with success. */
#pragma once

#include "core/model/problem.h"
#include "lib/handle/method.h"
#include "lib/handle/snapshot.h"

/* Initialize it with zeros. The strings are in the arena of the call. */
struct open_failures {
	json_t *reply; /* as of failure.list, without outputs */
	struct failure_facts *list;
	int count, room;
	json_t *whole_jobs; /* the set of those jobs in the list that must be retried as a whole, by job_lookup_key() */
};

/*
 * Reads the failures of the last PROBLEM_PERIOD_MS, and calls tree_snapshot_load(). If the request of the call has a
 * queue, only its results are read. Results that may not be read make "unexamined" in the reply positive. Returns an
 * error of tree_snapshot_load(), or ZKQ_ENOQUEUE. In any case, call open_failures_free() and tree_snapshot_free().
 */
int failures_load_with_snapshot(struct zkq_call *call, struct open_failures *failures, struct tree_snapshot *snapshot);
/*
 * A retry by error runs members alone, which neither starts the skipped members of their job nor counts as a run of
 * its schedule. If such a job has the "error_hash" of the row, this replaces the row's next step by a retry of ids.
 */
void failures_propose_job_retry(const struct open_failures *failures, json_t *row);
void open_failures_free(struct open_failures *failures);
