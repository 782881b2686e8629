/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prefetch.h: assigns workers enough short tasks in advance to keep them busy while there is no leader.
 */
#pragma once

#include "core/leader/rule.h"

struct prefetch_rule {
	/* the only class with waiting tasks after the last round, or NULL; never dereferenced */
	const struct class *class;
	int slots; /* the total slots of all workers at that time */
};

struct prefetch_worker {
	bool active;           /* the worker has more tasks than it asked for */
	int64_t not_before_ms; /* the worker gets no such additional tasks before this time */
};

/* Call this after a placement round. Sets how much each worker may prefetch in the next one. */
void prefetch_run(struct dispatcher *d);
