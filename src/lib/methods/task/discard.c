/* SPDX-License-Identifier: Apache-2.0 */
/*
 * discard.c: the "discard" transaction of PROTOCOL.md. If its reply is lost, the tree shows the outcome. A lost
 * transaction that is applied later is harmless, because the repetition does the same.
 */
#include "config.h"

#include "lib/methods/task/discard.h"

#include <sys/param.h>

#include "core/model/task_end.h"

/* Dead letters that are handled together. This bounds memory, and leaves server capacity for the daemons. */
#define BATCH_MAX 250

struct letter {
	const struct zk_reply *result, *dead; /* of the current round */
	int unconfirmed;                      /* transactions that may have been applied */
	bool no_result;                       /* retention has removed done/<seg>, so the dead letter is only deleted */
	bool finished;
};

struct discard {
	struct zkq_call *call;
	const struct task_id *ids;
	const char *reason;
	discard_fn *on_outcome;
	void *context;
	int first, count, unfinished; /* of the current batch */
	struct letter letters[BATCH_MAX];
};

static void
finish_letter(struct discard *discard, int i, int error, const struct zk_reply *reply)
{
	discard->letters[i].finished = true;
	discard->unfinished--;
	call_progress(discard->call);
	if (discard->on_outcome)
		discard->on_outcome(discard->context, discard->first + i, error, reply);
}

static int
read_letters(struct discard *discard)
{
	for (int i = 0; i < discard->count; i++) {
		const struct task_id *id = &discard->ids[discard->first + i];
		struct letter *letter = &discard->letters[i];

		if (letter->finished)
			continue;
		/* In this order, a dead letter that is discarded between the reads is not missed. */
		letter->dead =
		    call_get(discard->call, node_of_token(NODE_DEAD, id->queue, id->seg, id->token), REC_RESULT);
		letter->result =
		    call_get(discard->call, node_of_token(NODE_RESULT, id->queue, id->seg, id->token), REC_RESULT);
	}
	return call_await(discard->call);
}

/* Finishes a task if the reads show that there is nothing to write. */
static void
check_letter(struct discard *discard, int i, bool synced)
{
	const struct letter *letter = &discard->letters[i];
	const struct zk_reply *result = letter->result, *dead = letter->dead;

	if (letter->unconfirmed && has_record(result) && result->record.result.outcome.state == STATE_DISCARDED)
		finish_letter(discard, i, ZKQ_OK, NULL);
	else if (result->rc == RC_OK)
		finish_letter(discard, i, ZKQ_EENDED, result);
	else if (result->rc == RC_NOAUTH || dead->rc == RC_NOAUTH)
		finish_letter(discard, i, ZKQ_EINVAL, result->rc == RC_NOAUTH ? result : dead);
	else if (result->rc == RC_NONODE && dead->rc == RC_NONODE && synced)
		finish_letter(discard, i, letter->unconfirmed && letter->no_result ? ZKQ_OK : ZKQ_ENOENT, NULL);
}

/* An invalid dead letter can be discarded too. Its result then contains only the id. */
static void
plan_discard(struct discard *discard, int i)
{
	struct letter *letter = &discard->letters[i];
	struct rec_result record =
	    letter->dead->bad ? (struct rec_result){ .priority = -1 } : letter->dead->record.result;
	struct plan *plan = &discard->call->plan;

	record.id = discard->ids[discard->first + i];
	add_discard(plan, plan_multi(plan, "discard", 0, (uint64_t)i), &record, !letter->no_result, END_DISCARDED,
	    discard->reason, discard->call->handle->by, link_wall_ms());
	letter->unconfirmed++;
}

static void
on_discarded(void *context, const struct zk_reply *reply)
{
	struct discard *discard = context;
	struct letter *letter = &discard->letters[reply->arg];

	if (reply->rc == RC_UNKNOWN || discard->call->handle->broken)
		return;
	letter->unconfirmed--;
	if (reply_refused(reply, OP_CREATE, NODE_RESULT, RC_NONODE))
		letter->no_result = true;
	else if (!reply_refused(reply, OP_DELETE, NODE_DEAD, RC_NONODE))
		finish_letter(discard, (int)reply->arg, reply->rc == RC_OK ? ZKQ_OK : ZKQ_EINVAL, reply);
}

/* With sync, a task that is not found does not exist. Otherwise our server may not know it yet. */
static int
discard_round(struct discard *discard, bool sync)
{
	struct zkq_call *call = discard->call;
	const int64_t session = call->handle->session_id;
	enum rc sync_rc;

	if (sync)
		plan_sync(&call->plan, 0, 0, node_plain(NODE_ROOT));
	int error = call_result(call, &sync_rc);

	if (error == ZKQ_OK)
		error = read_letters(discard);
	if (error != ZKQ_OK || call->handle->broken)
		return error != ZKQ_OK ? error : call->handle->broken;
	for (int i = 0; i < discard->count; i++)
		if (!discard->letters[i].finished)
			check_letter(discard, i, sync_rc == RC_OK && session == call->handle->session_id);
	if (!discard->unfinished || (error = call_await_writable(call)) != ZKQ_OK)
		return error;
	for (int i = 0; i < discard->count; i++)
		if (!discard->letters[i].finished && discard->letters[i].dead->rc == RC_OK)
			plan_discard(discard, i);
	return call_read(call, on_discarded, discard);
}

static int
discard_batch(struct discard *discard)
{
	struct zkq_call *call = discard->call;
	const bool polling = call->polling;
	int error = ZKQ_OK;

	discard->unfinished = discard->count;
	for (int round = 0; error == ZKQ_OK && discard->unfinished; round++) {
		const struct arena_mark mark = arena_mark(&call->arena);

		error = discard_round(discard, round > 0);
		arena_release(&call->arena, mark);
		/* Without failures, two rounds are enough. */
		if (error == ZKQ_OK && discard->unfinished && round > 0)
			error = call_sleep(call, RESEND_DELAY_MS);
	}
	for (int i = 0; i < discard->count; i++)
		if (!discard->letters[i].finished && discard->letters[i].unconfirmed)
			finish_letter(discard, i, ZKQ_EUNKNOWN, NULL);
	call->polling = polling;
	return error;
}

int
discard_letters(struct zkq_call *call, const struct task_id *ids, int count, const char *reason, discard_fn *on_outcome,
    void *context)
{
	int error = ZKQ_OK;

	for (int first = 0; error == ZKQ_OK && first < count; first += BATCH_MAX)
		error = discard_batch(&(struct discard){
		    call, ids, reason, on_outcome, context, first, .count = MIN(count - first, BATCH_MAX) });
	return error;
}
