/* SPDX-License-Identifier: Apache-2.0 */
/*
 * incomplete.h: reports the work that task.retry cannot repeat, because its results have left ZooKeeper early.
 */
#pragma once

#include "lib/methods/retry/retry_set.h"

/*
 * Finds out whether the request may select tasks whose results are missing, or whether such tasks may have been skipped
 * because of the selected ones. Call it after the dependent tasks have been selected. Blocks, and returns an error of
 * call_read().
 */
int incomplete_check(struct retry_set *set);
/* Call it when all tasks have their outcomes. Returns ZKQ_OK, or fails the call with the code Incomplete. */
int incomplete_report(const struct retry_set *set);
/* If item is the error NotFound for an evicted run of a schedule, explains how to end its problem. Blocks. */
void incomplete_explain_run(struct retry_set *set, json_t *item);
