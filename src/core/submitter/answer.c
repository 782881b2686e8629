/* SPDX-License-Identifier: Apache-2.0 */
/*
 * answer.c: adds the submitter's answers to a plan; see answer.h.
 */
#include "core/submitter/answer.h"

#include <assert.h>

#include "core/model/retry.h"

void
answer_emit(struct plan *plan, const struct answer *answer)
{
	struct answer *copy = arena_alloc(&plan->arena, sizeof *copy);

	assert(answer->index >= 0);
	*copy = *answer;
	plan_effect(plan, FX_ANSWER)->answer = copy;
}

void
answer_result(struct plan *plan, uint64_t call_id, int index, const struct task_id *id, const struct zk_reply *reply)
{
	struct answer answer = { .kind = ANSWER_RESULT, .call_id = call_id, .index = index, .task_id = *id };

	assert(reply->rc == RC_OK && reply->node.kind == NODE_RESULT);
	if (reply->bad) {
		answer.kind = ANSWER_REFUSED;
		answer.code = REFUSED_OTHER;
		answer.text = "the result record is invalid; see zkq admin fsck";
	} else {
		/* The record's strings belong to the event, but the answer must live as long as the plan. */
		result_copy(&plan->arena, &reply->record.result, &answer.result);
	}
	answer_emit(plan, &answer);
}

enum refused_code
answer_refusal(enum rc rc, const char **text)
{
	assert(rc != RC_OK);
	if (rc != RC_NOAUTH && rc != RC_QUOTA)
		return REFUSED_OTHER;
	*text = NULL;
	return rc == RC_NOAUTH ? REFUSED_NOAUTH : REFUSED_QUOTA;
}
