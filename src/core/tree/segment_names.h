/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segment_names.h: the task names and batch names in a listing of a segment.
 */
#pragma once

#include "core/model/plan.h"

struct segment_names {
	struct task_name *tasks; /* sorted by segment_order() */
	char (*batches)[TOKEN_MAX + 1];
	int task_count, batch_count;
};

/* Fills names from the children in a successful reply. The arrays are allocated in arena. */
void segment_names_of(struct segment_names *names, struct arena *arena, const struct zk_reply *reply);
/* Returns the name with this sequence number and token, or NULL. */
const struct task_name *segment_names_find(const struct segment_names *names, uint32_t seq, const char *token);
