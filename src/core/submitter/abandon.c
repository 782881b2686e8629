/* SPDX-License-Identifier: Apache-2.0 */
/*
 * abandon.c: deletes the ephemeral znode of a job whose submission has failed, so that the leader removes its members.
 *
 * The end of the session does that too, but a program may keep its session for months. A submission often fails because
 * the connection is down, so the request is repeated until it has an answer.
 */
#include <stdlib.h>
#include <utlist.h>

#include "core/submitter/state.h"
#include "core/util/alloc.h"

struct abandoned {
	struct abandoned *next;
	struct node node;
	uint64_t series; /* 0 = no request in flight */
};

void
abandon_job(struct submitter *s, const char *queue, const char *token)
{
	struct abandoned *job = xcalloc(1, sizeof *job);

	job->node = node_job(NODE_JOB, queue, token);
	LL_PREPEND(s->abandoned, job);
}

/*
 * Sends the pending deletions. They require version 0, so the znode of a job that was accepted after all, which has
 * another version, is not deleted.
 */
void
abandon_pump(struct submitter *s, struct plan *plan)
{
	for (struct abandoned *job = s->abandoned; job; job = job->next) {
		if (job->series)
			continue;
		job->series = series_new(s);
		struct zk_request *multi = plan_multi(plan, "abandon-job", TAG_ABANDON, job->series);

		add_delete(plan, multi, job->node, 0);
	}
}

void
abandon_reply(struct submitter *s, const struct core_event *event)
{
	struct abandoned *job;

	LL_SEARCH_SCALAR(s->abandoned, job, series, event->reply.arg);
	if (job && series_unanswered(s, event)) {
		job->series = 0;
	} else if (job) {
		LL_DELETE(s->abandoned, job);
		free(job);
	}
}

void
abandon_free(struct submitter *s)
{
	struct abandoned *job, *next;

	LL_FOREACH_SAFE(s->abandoned, job, next)
	free(job);
}
