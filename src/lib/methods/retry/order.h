/* SPDX-License-Identifier: Apache-2.0 */
/*
 * order.h: keeps the order of retried tasks and jobs. A dependency on a retried task becomes a dependency on its latest
 * retry, whether this call or an earlier one has created that. The functions that return an int block, and return
 * ZKQ_OK or an error of call_read().
 */
#pragma once

#include "lib/methods/retry/retry_set.h"

/* Reads the dependencies of the selected tasks. Unless set->no_deps, also selects the tasks that they made skip. */
int order_select_dependents(struct retry_set *set);
/* Returns whether a selected task must wait until one of its dependencies has been retried by this call. */
bool order_must_wait(const struct retry_set *set, const struct retry_task *task);
/* Follows earlier retries from the task id, as far as the set has them. NULL if the set lacks id itself. */
struct retry_task *order_find_latest(const struct retry_set *set, const struct task_id *id);
/* Sets *when for the retry of a selected task. Returns NULL, or why that could never start. May block. */
const char *order_make_rule(struct retry_set *set, const struct retry_task *task, struct start_rule *when);
/* Replaces the ids in the named fields of a task, which are separated by spaces, by those of their latest retries. */
int order_follow_retries(struct retry_set *set, json_t *task, const char *fields);
