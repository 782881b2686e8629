/* SPDX-License-Identifier: Apache-2.0 */
/* segment_names.h: the names that a listing of a segment shows: its tasks, and the payloads that they share. */
#pragma once

#include "core/model/plan.h"

struct segment_names {
	struct task_name *tasks; /* in the order of segment_order() */
	char (*batches)[TOKEN_MAX + 1];
	int task_count, batch_count;
};

/* Of the children of a reply; what it points to is in arena. */
void segment_names_of(struct segment_names *names, struct arena *arena, const struct zk_reply *reply);
/* NULL = it is not there. */
const struct task_name *segment_names_find(const struct segment_names *names, uint32_t seq, const char *token);
