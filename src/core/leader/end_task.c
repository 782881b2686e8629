/* SPDX-License-Identifier: Apache-2.0 */
/* end_task.c: a task that no worker has ends: somebody cancelled it, or it can never start any more. */
#include <assert.h>

#include "core/leader/request_apply.h"
#include "core/model/retry.h"
#include "core/model/task_end.h"
#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/counters.h"
#include "core/tree/quarantine.h"
#include "core/tree/queue.h"

static uint64_t *
number_ended(struct queue_counts *counts, enum task_state state)
{
	return state == STATE_EXPIRED ? &counts->expired
	    : state == STATE_SKIPPED  ? &counts->skipped
				      : &counts->cancelled;
}

static const enum end_reason reason_by_state[STATES] = {
	[STATE_CANCELLED] = END_CANCELLED,
	[STATE_EXPIRED] = END_START_DEADLINE,
	[STATE_SKIPPED] = END_DEPENDENCY,
};

static struct txn *
end_begin(struct dispatcher *d, txn_done *done)
{
	return txn_new(d, "end", done, NULL);
}

/* The task goes into the result, so that it can be retried; what cannot be read keeps nobody from ending it. */
static void
end_add(struct dispatcher *d, struct txn *txn, const struct request_item *asked)
{
	const struct task *task = asked->task;
	struct segment *segment = task->segment;
	struct rec_result result = task_payload_result(d->tree, asked->text, task);

	assert(reason_by_state[asked->request->end] != END_NONE);
	assert(asked->out);
	result.outcome.state = asked->request->end;
	result.outcome.reason_code = reason_by_state[result.outcome.state];
	result_set_remark(&d->plan->arena, &result, asked->request->wanted.by, asked->request->wanted.reason);
	result.attempt = task->runs;
	result.held = result.outcome.state == STATE_SKIPPED && condition_holds(task);
	result.by = d->by;
	if (segment->closing.done_missing)
		txn_create(txn, segment_dir(segment, NODE_DONE_SEG), NULL);
	segment->closing.done_missing = false;
	add_task_end(d->plan, txn->multi,
	    &(struct task_ending){ .source = task_node(task),
		.has_retry = task->retry_there,
		.result = &result,
		.task_hooks = asked->text->hooks,
		.queue_hooks = segment->queue->hooks });
	for (const struct condition_znode *znode = task->conditions ? task->conditions->znodes : NULL; znode;
	     znode = znode->next)
		txn_delete(txn, condition_node(task->conditions, znode), ANY_VERSION);
}

static void
end_made(struct dispatcher *d, struct request_item *asked)
{
	const enum task_state state = asked->request->end;
	struct task *task = asked->task;

	plan_note(d->plan, NOTE_INFO, "task %s: %s while it waited", task_words(d->tree, task), task_state_word(state));
	counters_end(d->tree, number_ended(&task->segment->queue->counts, state));
	asked->request->cancelled++;
	condition_forget(d->tree, task->conditions);
	task_gone(d->tree, task); /* what else was asked of it is over */
}

static bool
end_refused(struct dispatcher *d, struct request_item *asked, const struct zk_reply *reply)
{
	struct task *task = asked->task;

	if (reply_refused(reply, OP_CREATE, NODE_RESULT, RC_NONODE)) {
		task->segment->closing.done_missing = true;
		return false;
	}
	if (reply_refused(reply, OP_CREATE, NODE_DONE_SEG, RC_NODEEXISTS))
		return false;
	task_quarantine(d->tree, task, arena_printf(&d->plan->arena, "it cannot be ended: %s", rc_word(reply->rc)));
	return true;
}

const struct request_action end_work = { end_begin, end_add, end_made, end_refused };
