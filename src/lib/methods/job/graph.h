/* SPDX-License-Identifier: Apache-2.0 */
/*
 * graph.h: turns the tasks of a job into stages. A stage is one task definition together with the numbers of the
 * members that run it.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * Replaces the members "defaults", "options" and "tasks" of job by "stages" and "shared" (zkq-api(7)). Each stage has
 * the position of its task as "index". The values in job are not changed, so it may be a shallow copy. Does not block.
 * Returns ZKQ_OK, or ZKQ_EINVAL after setting the "message" and the "index" of call->error.
 */
int graph_number(struct zkq_call *call, json_t *job);
/* Returns whether the stage other is an array with the same indexes as the stage. */
bool graph_has_same_indexes(const json_t *stage, const json_t *other);
/* Returns from how many members of its job one member of the task of a stage receives files. */
int64_t graph_count_sources(const json_t *task);
