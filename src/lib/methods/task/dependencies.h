/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dependencies.h: checks that the dependencies of new tasks exist, and replaces "JOB[17]" by the id of that
 * member. Tasks are objects or strings, as for submit_prepare(), which reports whatever is malformed.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * Looks up all dependencies of an array of tasks, and records in the object "found" what each id stands for.
 * Connects only if there are dependencies. Returns ZKQ_OK or an error of call_connect() or call_read().
 */
int dependencies_find(struct zkq_call *call, const json_t *tasks, json_t *found);
/*
 * Replaces the task at index by one with expanded dependencies. Returns ZKQ_OK, ZKQ_ENOENT, or ZKQ_EINVAL if there are
 * too many. Adds to the "warnings" of the reply if a task in after_any no longer exists.
 */
int dependencies_expand(struct zkq_call *call, json_t *tasks, size_t index, const json_t *found);
