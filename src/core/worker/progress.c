/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.c: writes the progress messages of running tasks into their claim znodes, where users can read them. The
 * paused time of a task and changes of its time limit are published in the same way.
 *
 * Each update is a ZooKeeper write of little importance. So updates are rate-limited per task, batched across tasks,
 * and never waited for. Writing a message also marks the claim as started, which is correct because only a running task
 * has a message.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/worker/state.h"

#define PROGRESS_PAUSE_MS 1000 /* minimum interval between transactions, so that each holds more tasks */

void
progress_received(struct worker *worker, const struct ev_progress *progress)
{
	struct claim *claim = claim_find(worker, progress->n);

	if (!claim || claim->state != CLAIM_RUNNING)
		return;
	free(claim->message);
	claim->message = xstrdup(progress->text);
	claim->paused_seconds = progress->paused_seconds;
	claim->waits_for_background = progress->waits_for_background;
	if (progress->limit.applied != claim->limit.applied || progress->limit.refused != claim->limit.refused ||
	    progress->limit.time_limit_ms != claim->limit.time_limit_ms)
		claim->message_at_ms = 0; /* write at once: a user is waiting for the new time limit */
	claim->limit = progress->limit;
	claim->message_due = true;
	worker->progress.wanted = true;
}

/* Adds the claim's message to the transaction "message": multi[ check live-<r>, set claim ... ]. */
static void
add_claim(struct worker *worker, struct zk_request *multi, struct claim *claim)
{
	struct record record = { .kind = REC_STARTED,
		.started = { .paused_seconds = claim->paused_seconds,
		    .limit = claim->limit,
		    .waits_for_background = claim->waits_for_background } };

	assert(worker->progress.count < PROGRESS_MAX);
	/* Copy the message, because the task may replace it before the request is sent. */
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

/* Marks all messages of a failed transaction as due again. */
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
		resend_all(worker); /* writing a message twice is harmless */
	} else if (reply_refused(reply, OP_CHECK, NODE_LIVE, RC_NONODE)) {
		resend_all(worker);
		worker->reg.lost = true;
	} else if (reply_refused(reply, OP_SET, NODE_CLAIM, RC_NONODE)) {
		/* The claim was revoked or has finished in the meantime. A new listing shows which. */
		resend_all(worker);
		struct claim *claim = claim_find(worker, worker->progress.claims[reply->refused.item]);
		if (claim)
			claim->message_due = false;
		worker->listing.wanted = true;
	}
	/* After any other error the messages are dropped. Later messages are sent as usual. */
}
