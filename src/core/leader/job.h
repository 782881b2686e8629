/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.h: the leader's writes for running jobs: orders to the workers that have tasks of a job, and the job's progress
 * record.
 */
#pragma once

#include "core/leader/rule.h"

struct job_rule {
	int64_t next_check_ms; /* the time of the next check of the claims and the progress of all jobs */
	bool unwritten; /* a write of progress has failed or has an unknown outcome, so the records are read again */
};

/* Must run after requests have been applied, and before tasks are assigned. */
void job_run(struct dispatcher *d);
