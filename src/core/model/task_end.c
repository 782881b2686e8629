/* SPDX-License-Identifier: Apache-2.0 */
#include "core/model/task_end.h"

#include <assert.h>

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

	assert(outcome->state >= STATE_DONE && outcome->state < STATES);
	outcome->reason = end_reason_text(outcome->reason_code, outcome->reason);
	add_create(plan, multi, node_of_token(kind, id->queue, id->seg, id->token), 0, &record);
}
