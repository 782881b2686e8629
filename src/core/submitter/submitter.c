/* SPDX-License-Identifier: Apache-2.0 */
/*
 * submitter.c: the submitter's step function, which routes events to the components listed in state.h.
 */
#include <stdlib.h>

#include "core/submitter/state.h"
#include "core/submitter/submit_queue.h"
#include "core/util/alloc.h"

struct submitter *
submitter_new(uint64_t seed)
{
	struct submitter *s = xcalloc(1, sizeof *s);

	rng_seed(&s->rng, seed);
	s->wait_due_ms = NEVER;
	return s;
}

void
submitter_new_token(struct submitter *s, char token[TOKEN_LEN + 1])
{
	rng_token(&s->rng, token, TOKEN_LEN);
}

void
submitter_free(struct submitter *s)
{
	if (!s)
		return;
	submit_free(s);
	wait_free(s);
	abandon_free(s);
	free(s);
}

static void
dispatch_call(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	const struct call *call = event->call;

	switch (call->kind) {
	case CALL_SUBMIT:
		submit_call(s, event, plan);
		break;
	case CALL_WAIT:
		wait_call(s, event);
		break;
	case CALL_ABANDON:
		abandon_job(s, call->ids.ids->queue, call->ids.ids->token);
		break;
	case CALL_FORGET:
		submit_forget(s, call->id, plan);
		wait_forget(s, call->id);
		break;
	}
}

static void
dispatch_reply(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	uint32_t tag = event->reply.tag;

	if (tag <= TAG_LOOK_KEY)
		submit_reply(s, event, plan);
	else if (tag <= TAG_WAIT_TASKS)
		wait_reply(s, event, plan);
	else if (tag == TAG_ABANDON)
		abandon_reply(s, event);
}

static void
pump(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	if (!s->connected)
		return;
	if (event->now_ms < s->pause_until_ms) {
		plan_wake(plan, s->pause_until_ms);
		return;
	}
	abandon_pump(s, plan);
	submit_pump(s, event, plan);
	wait_pump(s, event, plan);
}

void
submitter_step(struct submitter *s, const struct core_event *event, struct plan *plan)
{
	switch (event->kind) {
	case EV_CONNECTED:
		/* A watch event may have been lost while disconnected, even if the session survived. */
		wait_recheck(s);
		/* A restore of ZooKeeper can bring back an earlier signing key without any watch event. */
		submit_queue_forget_key(s, NULL);
		s->connected = true;
		s->session = event->session.id;
		s->session_timeout_ms = event->session.timeout_ms;
		s->pause_until_ms = event->now_ms;
		break;
	case EV_DISCONNECTED:
	case EV_EXPIRED:
		s->connected = false;
		break;
	case EV_REPLY:
		dispatch_reply(s, event, plan);
		break;
	case EV_WATCH:
		if (event->watch.node.kind == NODE_SIGNING_KEY)
			submit_queue_forget_key(s, event->watch.node.queue);
		wait_watch(s, event);
		break;
	case EV_CALL:
		dispatch_call(s, event, plan);
		break;
	default:
		break;
	}
	pump(s, event, plan);
}
