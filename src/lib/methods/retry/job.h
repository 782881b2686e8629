/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.h: retries a job as a new job, or one of its members as a task of its own.
 */
#pragma once

#include "lib/reader/members.h"

struct job_retry {
	const struct task_id *id; /* the old job, which has ended */
	const char *entry;        /* the JSON of the task that stands for the new job */
	const char *key;          /* the idempotency key of the new job, or NULL */
	const char *signing_key;  /* the key with which the stored tasks are verified; NULL = accept unsigned ones */
	const char *lock;         /* as in struct submit_task */
	bool hold;
	bool no_deps; /* members lose their dependencies on tasks outside the job, their start times and their holds */
};

/*
 * Submits a job with the members that are not done, under their old numbers, and with all final members (those that run
 * at the end in any case). Returns as job_submit() does. A job that cannot be retried gives ZKQ_EINVAL or ZKQ_EBUSY,
 * and a message in call->error. Members for workers that were removed are left out, and reply gets "removed_workers".
 */
int job_retry(struct zkq_call *call, const struct job_retry *retry, json_t *reply);
/*
 * Returns the JSON of a task that repeats a member outside its job, in arena. job is empty if it no longer exists.
 * Returns NULL if the task needs the job's files, and these are gone.
 */
const char *job_detach_member(struct arena *arena, const struct job_info *job, const char *text);
