/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.c: what running tasks say of themselves goes into their claims, for people who ask how far they are. It is
 * worth little and each is a write of the ensemble: seldom for one task, those of all tasks together, and never waited
 * for. A claim that carries a message is marked as started by that, which is true: only what runs can say something.
 * The time for which a running task has been paused, and changes of its time limit, are published in the same way.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/worker/state.h"

#define PROGRESS_PAUSE_MS 1000 /* between two multis: so more tasks go into one */

void
progress_received(struct worker *worker, const struct ev_progress *progress)
{
	struct claim *claim = claim_find(worker, progress->n);

	if (!claim || claim->state != CLAIM_RUNNING)
		return;
	free(claim->message);
	claim->message = xstrdup(progress->text);
	claim->paused_seconds = progress->paused_seconds;
	if (progress->limit.applied != claim->limit.applied || progress->limit.refused != claim->limit.refused ||
	    progress->limit.time_limit_ms != claim->limit.time_limit_ms)
		claim->message_at_ms = 0; /* a user is waiting for this */
	claim->limit = progress->limit;
	claim->message_due = true;
	worker->progress.wanted = true;
}

/* Message: multi[ check live-<r>, set claim ... ]. */
static void
add_claim(struct worker *worker, struct zk_request *multi, struct claim *claim)
{
	struct record record = { .kind = REC_STARTED,
		.started = { .paused_seconds = claim->paused_seconds, .limit = claim->limit } };

	assert(worker->progress.count < PROGRESS_MAX);
	/* A copy: the task may say something else before this is sent. */
	if (claim->message)
		record.started.message = arena_string(&worker->plan->arena, claim->message);
	multi->item = worker->progress.count;
	add_set(worker->plan, multi, claim->node, ANY_VERSION, &record);
	worker->progress.claims[worker->progress.count++] = claim->node.n;
	claim->message_due = false;
	claim->message_at_ms = worker->now_ms + MESSAGE_EVERY_MS;
}

void
progress_drive(struct worker *worker)
{
	struct zk_request *multi = NULL;
	bool left = false;

	if (!worker->progress.wanted || worker->progress.busy || !step_due(worker, worker->progress.at_ms))
		return;
	worker->progress.count = 0;
	for (int i = 0; i < worker->claims.count; i++) {
		struct claim *claim = worker->claims.list[i];

		if (!claim->message_due || claim->state != CLAIM_RUNNING)
			continue;
		left = true;
		if (worker->progress.count == PROGRESS_MAX || !step_due(worker, claim->message_at_ms) ||
		    range_split(worker, claim))
			continue;
		if (!multi)
			multi = step_txn(worker, "message", TAG_PROGRESS, 0);
		add_claim(worker, multi, claim);
	}
	worker->progress.wanted = left;
	if (!multi)
		return;
	worker->progress.busy = true;
	worker->progress.at_ms = worker->now_ms + PROGRESS_PAUSE_MS;
}

/* Nothing of the multi was written: all its messages are due again. */
static void
resend_all(struct worker *worker)
{
	for (int i = 0; i < worker->progress.count; i++) {
		struct claim *claim = claim_find(worker, worker->progress.claims[i]);

		if (claim)
			claim->message_due = worker->progress.wanted = true;
	}
}

void
progress_reply(struct worker *worker, const struct zk_reply *reply)
{
	assert(worker->progress.busy);
	worker->progress.busy = false;
	if (reply->rc == RC_OK)
		return;
	if (step_unanswered(reply)) {
		resend_all(worker); /* written twice it says the same */
	} else if (reply_refused(reply, OP_CHECK, NODE_LIVE, RC_NONODE)) {
		resend_all(worker);
		worker->reg.lost = true;
	} else if (reply_refused(reply, OP_SET, NODE_CLAIM, RC_NONODE)) {
		/* That claim has been revoked, or left in the meantime; the listing tells. */
		resend_all(worker);
		struct claim *claim = claim_find(worker, worker->progress.claims[reply->refused.item]);
		if (claim)
			claim->message_due = false;
		worker->listing.wanted = true;
	}
	/* Refused for good: it is not worth more trouble. What the tasks say next is tried again. */
}
