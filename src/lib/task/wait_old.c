/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wait.c: waits for results.
 */
#include <stdlib.h>
#include <string.h>

#include "lib/handle/loop.h"
#include "lib/handle/pending.h"

static int
wait_begin(struct zkq *handle, const char *const *ids, int count, zkq_info_fn *callback, void *context,
    uint64_t *call_id)
{
	if (!ids || count < 1 || !callback)
		return ZKQ_EINVAL;
	struct pending_call *pending = pending_make(CALL_WAIT, count);
	if (!pending)
		return ZKQ_ENOMEM;
	pending->on_info = callback;
	pending->context = context;
	int error = pending_set_ids(pending, ids, count);
	if (error != ZKQ_OK) {
		pending_free(pending);
		return error;
	}
	*call_id = pending_begin(handle, pending);
	return ZKQ_OK;
}

int
zkq_wait(struct zkq *handle, const char *const *ids, int count, zkq_info_fn *callback, void *context)
{
	uint64_t call_id;

	return wait_begin(handle, ids, count, callback, context, &call_id);
}

struct wait_result {
	bool done;
	int error;
	zkq_info_fn *callback;
	void *context;
};

static void
on_one_result(void *context, int index, int error, const struct zkq_info *info)
{
	struct wait_result *waited = context;

	waited->done = true;
	waited->error = error;
	if (error == ZKQ_OK && waited->callback)
		waited->callback(waited->context, index, error, info);
}

int
zkq_wait_sync(struct zkq *handle, const char *id, int timeout_ms, zkq_info_fn *callback, void *context)
{
	struct wait_result waited = { .callback = callback, .context = context };
	int64_t deadline = loop_deadline(timeout_ms);
	uint64_t call_id;

	if (handle->inside)
		return ZKQ_EINVAL;
	int error = wait_begin(handle, &id, 1, on_one_result, &waited, &call_id);
	if (error != ZKQ_OK)
		return error;
	while (!waited.done) {
		if (!loop_turn(handle, deadline, NULL, 0)) {
			pending_forget(handle, call_id);
			return waited.done ? waited.error : loop_late(handle);
		}
	}
	return waited.error;
}
