/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.h: the leader's writes for running jobs: orders for claimed members, and the progress record.
 */
#pragma once

#include "core/leader/rule.h"

struct job_rule {
	int64_t look_ms; /* the time of the next check of the claims and the progress of all jobs */
	bool unwritten;  /* the last progress may not have been written */
};

/* Must run after requests have been applied, and before tasks are assigned. */
void job_run(struct dispatcher *d);
