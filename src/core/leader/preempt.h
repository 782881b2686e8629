/* SPDX-License-Identifier: Apache-2.0 */
/* preempt.h: stops running tasks to make room for a more urgent one that has waited too long. */
#pragma once

#include "core/leader/rule.h"

struct preempt_rule {
	int64_t check_ms; /* the time of the next check; 0 = after the next round */
};

/* Call this after a placement round. */
void preempt_run(struct dispatcher *d);
