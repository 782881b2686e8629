/* SPDX-License-Identifier: Apache-2.0 */
/* prefetch.h: gives workers enough short tasks to keep running while no dispatcher leads. */
#pragma once

#include "core/leader/rule.h"

struct prefetch_rule {
	const struct class *class; /* the only class that waited after the last round, or NULL; never dereferenced */
	int slots;                 /* the total slots of all workers at that time */
};

struct prefetch_worker {
	bool active;           /* the worker has more tasks than it asked for */
	int64_t not_before_ms; /* the worker does not prefetch again before this time */
};

/* Call this after a placement round. Sets how much each worker may prefetch in the next one. */
void prefetch_run(struct dispatcher *d);
