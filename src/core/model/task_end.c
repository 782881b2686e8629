/* SPDX-License-Identifier: Apache-2.0 */
#include "core/model/task_end.h"

#include <assert.h>
#include <string.h>

static struct node *
last_mark(struct zk_request *multi)
{
	for (int i = multi->op_count - 1; i >= 0; i--)
		if (multi->ops[i].node.kind == NODE_MARK)
			return &multi->ops[i].node;
	return NULL;
}

/* Consecutive members that end alike share a mark, so a large job that is cancelled leaves few of them. */
static void
add_mark(struct plan *plan, struct zk_request *multi, const struct task_id *id, uint32_t number, enum task_state state)
{
	struct node mark = node_of_token(NODE_MARK, id->queue, id->seg, id->token);
	struct node *last = last_mark(multi);

	mark.state = state;
	mark.last = number;
	if (last && last->last + 1 == number && last->state == state && last->seg == id->seg &&
	    strncmp(last->task.token, id->token, TOKEN_LEN) == 0 && strcmp(last->queue, id->queue) == 0)
		last->last = number;
	else
		add_create(plan, multi, mark, 0, NULL);
}

void
add_task_end(struct plan *plan, struct zk_request *multi, const struct task_ending *end)
{
	const struct node *source = &end->source;

	assert(source->kind == NODE_TASK || source->kind == NODE_DEAD || source->kind == NODE_STRANGER);
	assert(source->kind == NODE_TASK || !end->has_retry);
	assert(source->kind != NODE_STRANGER || end->result);
	if (source->kind != NODE_STRANGER)
		add_delete(plan, multi, *source, ANY_VERSION);
	if (end->has_retry)
		add_delete(plan, multi, node_of_token(NODE_RETRY, source->queue, source->seg, source->task.token),
		    ANY_VERSION);
	if (!end->result)
		return;

	struct record record = { .kind = REC_RESULT, .result = *end->result };
	const struct task_id *id = &record.result.id;
	struct outcome *outcome = &record.result.outcome;
	const enum node_kind kind = outcome->state == STATE_DEAD ? NODE_DEAD : NODE_RESULT;
	uint32_t number;

	assert(outcome->state >= STATE_DONE && outcome->state < STATES);
	outcome->reason = end_reason_text(outcome->reason_code, outcome->reason);
	add_create(plan, multi, node_of_token(kind, id->queue, id->seg, id->token), 0, &record);
	if (outcome->state != STATE_DONE && source->kind != NODE_DEAD && token_is_member(id->token, NULL, &number))
		add_mark(plan, multi, id, number, outcome->state);
}
