/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_cache.c: see job_cache.h. Other calls can replace an entry whenever this one blocks, so each gets a copy.
 */
#include "config.h"

#include "lib/reader/job_cache.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "lib/handle/handle.h"

#define JOBS_MAX 8 /* each has less than 1 MiB */

struct job_cache {
	struct job_info jobs[JOBS_MAX];
	unsigned next; /* the entry that a new job replaces */
};

static void
free_cache(struct zkq *handle)
{
	for (int i = 0; i < JOBS_MAX; i++)
		job_info_free(&handle->jobs->jobs[i]);
	free(handle->jobs);
}

static struct job_info *
find_job(struct job_cache *cache, const struct task_id *id)
{
	for (struct job_info *job = cache->jobs; job < cache->jobs + JOBS_MAX; job++)
		if (job->id.seg == id->seg && strcmp(job->id.token, id->token) == 0 &&
		    strcmp(job->id.queue, id->queue) == 0)
			return job;
	return NULL;
}

static void
copy_job(struct job_info *copy, const struct job_info *job)
{
	job_info_free(copy);
	*copy = *job;
	copy->arena = (struct arena){ 0 };
	copy->data = job_data_copy(&copy->arena, &job->data);
}

int
job_cache_read(struct zkq_call *call, const struct task_id *id, struct job_info *job)
{
	struct zkq *handle = call->handle;

	if (!handle->jobs) {
		handle->jobs = xcalloc(1, sizeof *handle->jobs);
		handle->free_jobs = free_cache;
	}
	struct job_cache *cache = handle->jobs;

	if (find_job(cache, id)) {
		const struct zk_reply *data = call_exists(call, node_job(NODE_JOB_DATA, id->queue, id->token));
		const int error = call_await(call);
		const struct job_info *known = find_job(cache, id);

		if (error != ZKQ_OK)
			return error;
		if (known && data->rc == RC_OK && data->stat.mzxid == known->data_zxid) {
			copy_job(job, known);
			return ZKQ_OK;
		}
	}

	const int error = job_read(call, id, job);

	if (error == ZKQ_OK && !job->summary) {
		struct job_info *outdated = find_job(cache, id);

		copy_job(outdated ? outdated : &cache->jobs[cache->next++ % JOBS_MAX], job);
	}
	return error;
}
