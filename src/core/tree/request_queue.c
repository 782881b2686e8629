/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request_queue.c: the per-task order of requests, and the leader's work lists.
 */
#include "core/tree/request_queue.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/model/retry.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/util/alloc.h"

void
request_queue_touch(struct request *request)
{
	if (!request->touched)
		DL_APPEND(request->queue->requests.touched, request);
	request->touched = true;
}

static void
set_standing(struct request_item *asked, bool standing)
{
	if (asked->standing == standing)
		return;
	asked->standing = standing;
	asked->request->standing += standing ? 1 : -1;
	request_queue_touch(asked->request);
	assert(asked->request->standing >= 0);
}

void
request_queue_add(struct request_item *asked)
{
	set_standing(asked, false);
	if (asked->due || asked->out)
		return;
	asked->due = true;
	DL_APPEND(asked->request->queue->requests.due, asked);
}

void
request_queue_remove(struct request_item *asked)
{
	if (asked->due)
		DL_DELETE(asked->request->queue->requests.due, asked);
	asked->due = false;
}

void
request_queue_block(struct request_item *asked)
{
	request_queue_remove(asked);
	set_standing(asked, true);
}

/* ---- the requests of one task ---- */

/* Returns whether the later request overrides everything that the earlier one has yet to apply. */
static bool
replaces(const struct request_item *later, const struct request_item *earlier)
{
	const struct rec_request *new = &later->request->wanted, *old = &earlier->request->wanted;
	const bool replaceable = !old->cancel && !old->signal && !old->wrong && !earlier->request->own;
	const bool covers_fields = earlier->changed ||
	    ((old->priority < 0 || new->priority >= 0) && (old->time_limit_ms < 0 || new->time_limit_ms >= 0));
	const bool covers_conditions = (old->hold < 0 || new->hold >= 0) && (!old->worker || new->worker) &&
	    (old->start_at_ms < 0 || new->start_at_ms >= 0) && (!old->no_deps || new->no_deps) &&
	    (!old->max_running || new->max_running);

	return replaceable && covers_fields && covers_conditions;
}

void
request_queue_attach(struct request_item *asked, struct task *task)
{
	struct request_item **at = &task->asked;

	assert(!asked->task && !asked->later);
	assert(asked->request->queue == task->segment->queue);
	while (*at && (*at)->request->czxid <= asked->request->czxid)
		at = &(*at)->later;
	asked->later = *at;
	*at = asked;
	asked->task = task;
	for (struct request_item *earlier = task->asked; earlier; earlier = earlier->later)
		for (struct request_item *later = earlier->later; later; later = later->later)
			if (earlier->stage != ITEM_COMPLETE && !earlier->out && replaces(later, earlier))
				request_queue_complete(earlier);
}

void
request_queue_detach(struct request_item *asked)
{
	struct request_item **at = asked->task ? &asked->task->asked : NULL;

	while (at && *at != asked)
		at = &(*at)->later;
	if (at)
		*at = asked->later;
	asked->later = NULL;
	asked->task = NULL;
}

void
request_queue_complete(struct request_item *asked)
{
	assert(asked->stage != ITEM_COMPLETE);
	assert(asked->request->left > 0);
	request_queue_remove(asked);
	set_standing(asked, false);
	asked->stage = ITEM_COMPLETE;
	asked->request->left--;
	request_queue_touch(asked->request);
}

/*
 * Returns whether later requests may overtake this one, because it only waits for a worker to return the task in order
 * to hold it or store its time limit. A later request for the same change would have superseded it.
 */
static bool
awaits_return(const struct request_item *asked)
{
	const struct rec_request *wanted = &asked->request->wanted;

	return asked->standing &&
	    ((wanted->hold > 0 && !wanted->worker) || (asked->ordered && request_is_time_limit(wanted)));
}

bool
request_queue_allows_move(const struct task *task)
{
	for (const struct request_item *asked = task->asked; asked; asked = asked->later)
		if (task->phase != TASK_CLAIMED || !request_is_time_limit(&asked->request->wanted))
			return false;
	return true;
}

struct request_item *
request_queue_first(const struct task *task)
{
	struct request_item *first = task->asked;

	for (struct request_item *asked = task->asked; asked; asked = asked->later)
		if (asked->request->wanted.cancel && asked->stage != ITEM_COMPLETE)
			return asked;
	for (struct request_item *asked = task->asked; asked && asked->later && awaits_return(asked);
	     asked = asked->later)
		if (task->phase == TASK_CLAIMED || asked->later->out)
			first = asked->later;
	return first;
}

bool
request_queue_pending(const struct task *task)
{
	const struct request_item *asked = task->asked;

	while (asked && asked->stage == ITEM_COMPLETE)
		asked = asked->later;
	return asked != NULL;
}

bool
request_queue_add_first(struct task *task)
{
	struct request_item *asked = request_queue_first(task);

	if (asked && asked->stage != ITEM_COMPLETE)
		request_queue_add(asked);
	return request_queue_pending(task);
}

void
request_queue_ended(struct task *task)
{
	while (task->asked) {
		struct request_item *asked = task->asked;

		if (asked->stage != ITEM_COMPLETE)
			request_queue_complete(asked);
		request_queue_detach(asked);
	}
}

/* Creates an internal request for one task. The caller must pass its item to request_queue_attach(). */
static struct request *
own_request(const struct task *task)
{
	struct request *request = xcalloc(1, sizeof *request);
	struct request_item *asked = xcalloc(1, sizeof *asked);

	*request = (struct request){ .queue = task->segment->queue,
		.key.seg = task->segment->seg,
		.own = true,
		.known = true,
		.in_tree = true,
		.asked = asked,
		.count = 1,
		.left = 1,
		.wanted = REQUEST_NOTHING };
	strcpy(request->key.token, task->token);
	*asked = (struct request_item){ .request = request, .token = request->key.token, .stage = ITEM_ATTACHED };
	DL_APPEND2(request->queue->requests.own, request, own_prev, own_next);
	return request;
}

void
request_queue_hold(struct task *task, const struct rec_retry *retry, int32_t version)
{
	assert(retry->hold);
	assert(task->phase == TASK_READING);
	for (struct request_item *asked = task->asked; asked; asked = asked->later)
		if (asked->request->past && asked->stage != ITEM_COMPLETE)
			return; /* a hold is already pending */
	struct request *request = own_request(task);
	request->past = history_new(retry);
	request->version = version;
	request->wanted.hold = 1;
	request_queue_attach(request->asked, task);
}

void
request_queue_end(struct task *task, enum task_state state, const char *reason)
{
	assert(state == STATE_EXPIRED || state == STATE_SKIPPED || state == STATE_LOST || task->job);
	if (task->segment->queue->requests.over)
		return;
	for (const struct request_item *asked = task->asked; asked; asked = asked->later)
		if (asked->request->own && asked->request->wanted.cancel && asked->stage != ITEM_COMPLETE)
			return; /* an end is already pending */
	struct request *request = own_request(task);
	request->end = state;
	request->wanted.cancel = true;
	request->wanted.reason = request->own_reason = xstrdup(reason);
	request_queue_attach(request->asked, task);
}
