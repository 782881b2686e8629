/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overview.h: the reply of the method task.list, which cluster.watch follows over time.
 */
#pragma once

#include "lib/task/list.h"

/* clang-format off */
#define LIST_PARAMS \
	SELECTOR_PARAMS, \
	{ "brief", .type = PARAM_BOOLEAN }, \
	{ "count", .type = PARAM_INTEGER, .max = INT32_MAX }, \
	{ "newest_first", .type = PARAM_BOOLEAN }, \
	{ "scope", .type = PARAM_STRING, .words = SCOPE_WORDS " recent" }, \
	{ "summary", .type = PARAM_BOOLEAN }
/* clang-format on */

struct overview {
	listed_fn *each; /* receives the tasks */
	void *context;
	json_t *summary;    /* receives the members of the reply */
	json_t *cluster;    /* if not NULL, receives the arrays "dispatchers", "queues" and "workers" of a summary */
	json_t **cache;     /* see struct task_list */
	int64_t elapsed_ms; /* added to the bounds that the request of cluster.watch marks as sliding */
};

/* Lists the tasks that call->request, which has LIST_PARAMS, selects. */
int overview_read(struct zkq_call *call, const struct overview *overview);
