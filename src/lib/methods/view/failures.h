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
};

/*
 * Reads the failures of the last PROBLEM_PERIOD_MS, and calls tree_snapshot_load(). If the request of the call has a
 * queue, only its results are read. Results that may not be read make "unexamined" in the reply positive. Returns an
 * error of tree_snapshot_load(), or ZKQ_ENOQUEUE. In any case, call open_failures_free() and tree_snapshot_free().
 */
int failures_load_with_snapshot(struct zkq_call *call, struct open_failures *failures, struct tree_snapshot *snapshot);
void open_failures_free(struct open_failures *failures);
