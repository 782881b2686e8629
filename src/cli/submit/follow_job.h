/* SPDX-License-Identifier: Apache-2.0 */
/*
 * follow_job.h: waits for a job that was just submitted, and shows the output of its members.
 */
#pragma once

#include "cli/common/call.h"

struct follow_options {
	bool output;     /* show the output of each member when it has ended */
	bool owner;      /* as for follow_task() */
	bool tag;        /* start each line with the member's item */
	bool keep_order; /* show members in the order of their numbers */
};

/* Returns whether follow_job() needs the items of job.submit for this job. */
bool follow_job_needs_members(const json_t *job, const struct follow_options *options);
/* Records such an item. This is a zkq_json_item_fn without a context. */
void follow_job_add_member(void *context, json_t *member);
/* Like follow_task(). job is the JSON that was submitted. */
int follow_job(const char *id, const json_t *job, const struct follow_options *options);
