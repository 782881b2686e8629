/* SPDX-License-Identifier: Apache-2.0 */
/* job.h: what the leader writes about running jobs: orders for members that workers have, and the progress. */
#pragma once

#include "core/leader/rule.h"

struct job_rule {
	int64_t look_ms; /* when the claims and the progress of all jobs are looked at next */
	bool unwritten;  /* the last progress may not have been written */
};

/* Must run after requests have been applied, and before tasks are assigned. */
void job_run(struct dispatcher *d);
