/* SPDX-License-Identifier: Apache-2.0 */
/*
 * give_up.h: the parameter "skip" of task.retry, which lets unsuccessful members count as done without running them.
 *
 * The functions that return an int return ZKQ_OK or an error for job_retry().
 */
#pragma once

#include "lib/methods/retry/rebuild.h"

/* Sets rebuild->given_up from the lineage and the request. Call it before actions_choose(). */
int give_up_read(struct rebuild *rebuild);
/*
 * Fails if a member would run although all members whose files it needs are given up. The details of the old job then
 * have the names that "skip" lacks. Call it after actions_choose().
 */
int give_up_check_receivers(const struct rebuild *rebuild);
/* Adds the given-up members to "kept" in the lineage, after changed_check_kept(). earlier is its old value. */
int give_up_record(const struct rebuild *rebuild, const json_t *earlier);
/* Returns a new task that takes the place of this one in its job, but needs no resources and runs nothing. */
json_t *give_up_make_task(const json_t *task);
/* Adds "given_up", "not_failed" and "followers" to the details of the old job, if members are given up. Blocks. */
int give_up_describe(const struct rebuild *rebuild);
