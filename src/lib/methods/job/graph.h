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
