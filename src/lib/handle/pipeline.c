/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/handle/pipeline.h"

#include <stdlib.h>

#include "lib/handle/loop.h"
#include "zk/request.h"

/*
 * One request that is not answered yet. It belongs to its handle, as its answer may come when the pipeline has ended.
 */
struct pending_request {
	struct pending_request *prev, *next;
	struct pipeline *pipeline; /* NULL: nobody waits for the answer */
	struct zkq *handle;
	struct raw_request *request;
	uint64_t arg;
	bool sent, repeated;
};

static void
pipeline_forget(struct pending_request *pending)
{
	if (pending->prev)
		pending->prev->next = pending->next;
	else
		pending->handle->requests = pending->next;
	if (pending->next)
		pending->next->prev = pending->prev;
	free(pending->request);
	free(pending);
}

static bool
is_lost(enum rc rc)
{
	return rc == RC_NOTSENT || rc == RC_UNKNOWN || rc == RC_NOMEM;
}

static void
on_raw_reply(void *context, const struct raw_reply *reply)
{
	struct pending_request *pending = context;
	struct pipeline *pipeline = pending->pipeline;

	if (pipeline && is_lost(reply->rc)) {
		pending->sent = false;
		pending->repeated = pending->repeated || reply->rc == RC_UNKNOWN;
		pipeline->unsent++;
		pipeline->again_ms = link_now_ms() + READ_AGAIN_MS;
		return;
	}
	if (pipeline) {
		pipeline->answered_ms = link_now_ms();
		pipeline->count--;
		pipeline->on_reply(pipeline->context, pending->arg, pending->request, reply, pending->repeated);
	}
	pipeline_forget(pending);
}

static void
send_now(struct pending_request *pending)
{
	pending->sent = true;
	pending->pipeline->unsent--;
	link_raw(pending->handle->link, pending->request, on_raw_reply, pending);
}

void
pipeline_begin(struct pipeline *pipeline, struct zkq *handle, int stall_ms, pipeline_fn *on_reply, void *context)
{
	*pipeline = (struct pipeline){ .handle = handle,
		.on_reply = on_reply,
		.context = context,
		.stall_ms = stall_ms,
		.answered_ms = link_now_ms() };
}

void
pipeline_send(struct pipeline *pipeline, const struct raw_request *request, uint64_t arg)
{
	struct zkq *handle = pipeline->handle;

	if (!request_bytes(request)) {
		struct raw_reply refused = { .rc = RC_INVALID, .failed_op = -1 };

		pipeline->on_reply(pipeline->context, arg, request, &refused, false);
		return;
	}
	struct pending_request *pending = calloc(1, sizeof *pending);
	if (!pending || !(pending->request = request_copy(request))) {
		free(pending);
		pipeline->failed = true;
		return;
	}
	pending->pipeline = pipeline;
	pending->handle = handle;
	pending->arg = arg;
	pending->next = handle->requests;
	if (pending->next)
		pending->next->prev = pending;
	handle->requests = pending;
	pipeline->count++;
	pipeline->unsent++;
	if (handle->connected)
		send_now(pending);
}

void
pipeline_request(struct pipeline *pipeline, enum zk_request_kind kind, const char *path, uint64_t arg)
{
	struct raw_request request = { .kind = kind, .path = path };

	pipeline_send(pipeline, &request, arg);
}

static void
send_unsent(struct pipeline *pipeline)
{
	struct pending_request *next;

	for (struct pending_request *pending = pipeline->handle->requests; pending; pending = next) {
		next = pending->next;
		if (pending->pipeline == pipeline && !pending->sent)
			send_now(pending);
	}
}

int
pipeline_wait(struct pipeline *pipeline, int most)
{
	struct zkq *handle = pipeline->handle;

	while (pipeline->count > most && !pipeline->failed && !handle->broken) {
		int64_t now = link_now_ms(),
			stalled = pipeline->stall_ms < 0 ? NEVER : pipeline->answered_ms + pipeline->stall_ms;

		if (now >= stalled)
			return loop_late(handle);
		if (pipeline->unsent && handle->connected && now >= pipeline->again_ms)
			send_unsent(pipeline);
		/* Nothing wakes us when the connection is back, so look again soon. */
		loop_turn(handle, pipeline->unsent && now + READ_AGAIN_MS < stalled ? now + READ_AGAIN_MS : stalled,
		    NULL, 0);
	}
	return handle->broken ? handle->broken : pipeline->failed ? ZKQ_ENOMEM : ZKQ_OK;
}

void
pipeline_end(struct pipeline *pipeline)
{
	struct pending_request *next;

	for (struct pending_request *pending = pipeline->handle->requests; pending; pending = next) {
		next = pending->next;
		if (pending->pipeline != pipeline)
			continue;
		pending->pipeline = NULL;
		if (!pending->sent)
			pipeline_forget(pending);
	}
	pipeline->count = pipeline->unsent = 0;
}

int
pipeline_one(struct zkq *handle, const struct raw_request *request, int stall_ms, pipeline_fn *on_reply, void *context)
{
	struct pipeline pipeline;

	pipeline_begin(&pipeline, handle, stall_ms, on_reply, context);
	pipeline_send(&pipeline, request, 0);
	int error = pipeline_wait(&pipeline, 0);
	pipeline_end(&pipeline);
	return error;
}

void
pipeline_forget_all(struct zkq *handle)
{
	while (handle->requests)
		pipeline_forget(handle->requests);
}
