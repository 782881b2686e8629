/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/handle/pending.h"

#include <stdlib.h>

#include "lib/handle/error.h"
#include "lib/handle/submission.h"
#include "lib/task/info.h"

/* ---- answers ---- */

static void
take_answered(struct pending_call *pending, int index)
{
	pending->answered[index] = true;
	pending->left--;
}

/* Tells the caller that one of its tasks or ids will get no answer. */
static void
deliver_error(struct pending_call *pending, int index, int error, const char *id)
{
	if (pending->answered[index])
		return;
	take_answered(pending, index);
	if (pending->on_answer)
		pending->on_answer(pending->context, index, error, NULL);
	else if (pending->on_submit)
		pending->on_submit(pending->context, index, error, id, 0, NULL);
	else if (pending->on_info)
		pending->on_info(pending->context, index, error, NULL);
}

static void
deliver_submit(struct zkq *handle, struct pending_call *pending, int index, const struct answer *answer)
{
	char id[ID_MAX + 1] = "";
	int error = ZKQ_OK;

	if (answer->kind == ANSWER_REFUSED)
		error = error_of_refusal(answer);
	else
		id_write(&answer->task_id, id);
	if (answer->kind == ANSWER_UNKNOWN)
		error = ZKQ_EUNKNOWN;
	if (handle->closing && error == ZKQ_EUNREACHABLE)
		error = ZKQ_ECANCELLED;
	pending->on_submit(pending->context, index, error, id, answer->kind == ANSWER_EXISTS, answer->text);
}

static void
deliver_info(struct pending_call *pending, int index, const struct answer *answer)
{
	struct info_room room;
	struct zkq_info info;
	struct arena arena = { 0 };

	if (answer->kind == ANSWER_CANCELLED) {
		info_of_id(&info, &room, &answer->task_id);
		info.state = task_state_word(STATE_CANCELLED);
		info.ended = 1;
		pending->on_info(pending->context, index, ZKQ_OK, &info);
		return;
	}
	if (answer->kind != ANSWER_RESULT) {
		pending->on_info(pending->context, index,
		    answer->kind == ANSWER_REFUSED ? error_of_refusal(answer) : ZKQ_ENOENT, NULL);
		return;
	}
	info_of_result(&info, &room, &answer->task_id, &answer->result, answer->dead);
	struct record record = { .kind = REC_RESULT, .result = answer->result };
	size_t len;
	info.json = record_encode(&arena, &record, &len);
	pending->on_info(pending->context, index, ZKQ_OK, &info);
	arena_free(&arena);
}

static struct pending_call **
find_call(struct zkq *handle, uint64_t id)
{
	struct pending_call **at = &handle->calls[id % CALL_BUCKETS];

	while (*at && (*at)->call.id != id)
		at = &(*at)->next;
	return at;
}

static void
drop_call(struct zkq *handle, uint64_t id)
{
	struct pending_call **at = find_call(handle, id), *pending = *at;

	if (!pending)
		return;
	*at = pending->next;
	pending_free(pending);
}

void
pending_answer(struct zkq *handle, const struct answer *answer)
{
	struct pending_call *pending = *find_call(handle, answer->call_id);

	if (!pending)
		return;
	int index = pending->index ? pending->index[answer->index] : answer->index;
	if (pending->answered[index])
		return;
	take_answered(pending, index);
	bool last = pending->left == 0;
	if (pending->on_answer)
		pending->on_answer(pending->context, index, ZKQ_OK, answer);
	else if (pending->call.kind == CALL_SUBMIT)
		deliver_submit(handle, pending, index, answer);
	else
		deliver_info(pending, index, answer);
	if (last)
		drop_call(handle, answer->call_id);
}

/* ---- steps ---- */

void
pending_fail_all(struct zkq *handle, int error)
{
	handle->broken = error;
	for (int i = 0; i < CALL_BUCKETS; i++) {
		while (handle->calls[i]) {
			struct pending_call *pending = handle->calls[i];

			handle->calls[i] = pending->next;
			for (int k = 0; k < pending->count; k++)
				deliver_error(pending, k,
				    pending->call.kind == CALL_SUBMIT && error == ZKQ_ENOMEM ? ZKQ_EUNKNOWN : error,
				    "");
			pending_free(pending);
		}
	}
}

static void
begin_call(struct zkq *handle, struct pending_call *pending)
{
	uint64_t id = pending->call.id;
	struct core_event event = {
		.kind = EV_CALL, .now_ms = link_now_ms(), .wall_ms = link_wall_ms(), .call = &pending->call
	};
	int count = pending->call.kind == CALL_SUBMIT ? pending->call.submit.count : pending->call.ids.count;

	struct pending_call **at = &handle->calls[id % CALL_BUCKETS];
	pending->next = *at;
	*at = pending;
	for (int i = 0; pending->refused && i < pending->count; i++)
		if (pending->refused[i] != ZKQ_OK)
			deliver_error(pending, i, pending->refused[i], "");
	if (handle->broken) {
		for (int i = 0; i < pending->count; i++)
			deliver_error(pending, i, handle->broken, "");
		count = 0;
	}
	if (count)
		submissions_step(handle, &event);
	else
		drop_call(handle, id);
}

/* Takes out the next one that is to be begun; NULL = there is none. */
static struct pending_call *
next_queued(struct zkq *handle)
{
	struct pending_call *pending = handle->queued;

	if (pending)
		handle->queued = pending->next;
	if (!handle->queued)
		handle->queued_last = &handle->queued;
	return pending;
}

void
pending_work(struct zkq *handle)
{
	struct pending_call *pending;

	while ((pending = next_queued(handle)))
		begin_call(handle, pending);
}

/* ---- calls ---- */

struct pending_call *
pending_make(enum call_kind kind, int count)
{
	struct pending_call *pending = calloc(1, sizeof *pending);

	if (!pending)
		return NULL;
	pending->call.kind = kind;
	pending->count = pending->left = count;
	pending->answered = arena_alloc(&pending->arena, (size_t)count * sizeof *pending->answered);
	if (!pending->answered) {
		pending_free(pending);
		return NULL;
	}
	return pending;
}

void
pending_free(struct pending_call *pending)
{
	if (!pending)
		return;
	arena_free(&pending->arena);
	free(pending);
}

int
pending_set_ids(struct pending_call *pending, const char *const *ids, int count)
{
	struct task_id *list = arena_alloc(&pending->arena, (size_t)count * sizeof *list);
	int good = 0;

	pending->index = arena_alloc(&pending->arena, (size_t)count * sizeof *pending->index);
	pending->refused = arena_alloc(&pending->arena, (size_t)count * sizeof *pending->refused);
	if (!list || !pending->index || !pending->refused)
		return ZKQ_ENOMEM;
	for (int i = 0; i < count; i++) {
		if (!ids[i] || !id_parse(ids[i], &list[good])) {
			pending->refused[i] = ZKQ_EINVAL;
			continue;
		}
		pending->index[good++] = i;
	}
	pending->call.ids.ids = list;
	pending->call.ids.count = good;
	return ZKQ_OK;
}

uint64_t
pending_begin(struct zkq *handle, struct pending_call *pending)
{
	pending->call.id = ++handle->calls_drawn;
	pending->next = NULL;
	*handle->queued_last = pending;
	handle->queued_last = &pending->next;
	return pending->call.id;
}

void
pending_forget(struct zkq *handle, uint64_t call_id)
{
	struct call call = { .kind = CALL_FORGET, .id = call_id };
	struct core_event event = {
		.kind = EV_CALL, .now_ms = link_now_ms(), .wall_ms = link_wall_ms(), .call = &call
	};

	bool inside = handle->inside;
	handle->inside = true;
	pending_work(handle);
	submissions_step(handle, &event);
	drop_call(handle, call_id);
	handle->inside = inside;
}

/* A submit is told whether its tasks may be in the tree, so the submitter has to give these calls up itself. */
void
pending_end_all(struct zkq *handle)
{
	struct core_event gone = { .kind = EV_DISCONNECTED, .now_ms = link_now_ms(), .wall_ms = link_wall_ms() };

	submissions_step(handle, &gone); /* so that giving one call up does not send the next */
	for (int i = 0; i < CALL_BUCKETS; i++) {
		while (handle->calls[i]) {
			struct pending_call *pending = handle->calls[i];
			uint64_t id = pending->call.id;
			struct call call = { .kind = CALL_FORGET, .id = id };
			struct core_event event = {
				.kind = EV_CALL, .now_ms = link_now_ms(), .wall_ms = link_wall_ms(), .call = &call
			};

			if (pending->call.kind == CALL_SUBMIT)
				submissions_step(handle, &event);
			if (*find_call(handle, id) != pending)
				continue;
			for (int k = 0; k < pending->count; k++)
				deliver_error(pending, k, ZKQ_ECANCELLED, "");
			drop_call(handle, id);
		}
	}
	for (struct pending_call *pending; (pending = next_queued(handle));) {
		for (int k = 0; k < pending->count; k++)
			deliver_error(pending, k, ZKQ_ECANCELLED, "");
		pending_free(pending);
	}
}
