/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submission.c: the driver of the handle's submitter.
 */
#include "config.h"

#include "lib/handle/submission.h"

#include "core/util/alloc.h"
#include "lib/handle/handle.h"

static void
deliver_answer(struct zkq *handle, const struct answer *answer)
{
	struct submission *submission;

	HASH_FIND(hh, handle->submissions, &answer->call_id, sizeof answer->call_id, submission);
	if (!submission)
		return;
	handle->answered |= submission->call->state != CALL_RUNNING; /* otherwise it is not from ZooKeeper */
	submission->unanswered--;
	if (!submission->call->polling)
		call_progress(submission->call);
	call_wake(submission->call);
	submission->on_answer(submission->context, answer);
}

void
submissions_step(struct zkq *handle, const struct core_event *event)
{
	struct plan *plan = &handle->plan;
	struct core_event lost;

	if (handle->broken == ZKQ_EFORMAT && event->kind == EV_REPLY)
		return;
	/*
	 * While the handle refuses the tree, the submitter must not use a reply. The handle may recover, so pass the
	 * reply as lost instead of dropping it, or the submitter would wait forever.
	 */
	if ((handle->broken || handle->root_state != ZK_ROOT_USABLE) && event->kind == EV_REPLY &&
	    event->reply.rc != RC_NOTSENT) {
		lost = *event;
		lost.reply.rc = RC_UNKNOWN;
		lost.reply.refused = NO_OP;
		event = &lost;
	}

	plan_reset(plan);
	submitter_step(handle->submitter, event, plan);
	handle->wake_ms = plan->wake_ms;
	for (int i = 0; i < plan->count; i++)
		if (plan->effects[i].kind == FX_REQUEST)
			link_request(handle->link, &plan->effects[i].request);
	for (int i = 0; i < plan->count; i++)
		if (plan->effects[i].kind == FX_ANSWER)
			deliver_answer(handle, plan->effects[i].answer);
}

static void
pass_work(struct zkq *handle, const struct call *work)
{
	const struct core_event event = {
		.kind = EV_CALL, .now_ms = link_now_ms(), .wall_ms = link_wall_ms(), .call = work
	};

	submissions_step(handle, &event);
}

void
submission_start(struct zkq_call *call, struct submission *submission, struct call work, answer_fn *on_answer,
    void *context)
{
	work.id = ++call->handle->last_call_id;
	*submission = (struct submission){ .call = call,
		.unanswered = work.kind == CALL_SUBMIT ? work.submit.count : work.ids.count,
		.on_answer = on_answer,
		.context = context,
		.id = work.id };
	call->listeners++;
	call->submitted = true;
	HASH_ADD(hh, call->handle->submissions, id, sizeof submission->id, submission);
	if (submission->unanswered)
		pass_work(call->handle, &work);
}

void
submission_stop(struct submission *submission)
{
	if (!submission->call)
		return;
	if (submission->unanswered)
		pass_work(submission->call->handle, &(struct call){ .kind = CALL_FORGET, .id = submission->id });
	HASH_DEL(submission->call->handle->submissions, submission);
	submission->call->listeners--;
	submission->call = NULL;
}
