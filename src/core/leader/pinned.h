/* SPDX-License-Identifier: Apache-2.0 */
/* pinned.h: tasks that can run on one worker only, and the drains that they ask for. */
#pragma once

#include "core/leader/rule.h"

struct pinned_rule {
	int64_t check_ms; /* the tasks are checked again at this time at the latest */
};

/* What R/drain/<worker> says. It is read only when the worker drains, or when a task wants it drained. */
struct pinned_worker {
	bool known, drained;
	struct task_id task; /* for which the leader has drained the worker; token "" = none */
	char tag[WORKER_NAME_MAX + 1];
	bool after_failure; /* as in struct rec_drain */
	bool failed;        /* that task has ended, and the drain stays */
	bool writing;
};

void pinned_run(struct dispatcher *d);
