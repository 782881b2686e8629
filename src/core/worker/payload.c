/* SPDX-License-Identifier: Apache-2.0 */
/*
 * payload.c: stores the tasks of claims, and caches batches; see payload.h.
 */
#include "core/worker/payload.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/worker/state.h"

#define IDLE_BATCHES_MAX 4 /* unreferenced batches that stay cached, because a batch is often assigned in parts */

const struct payload *
payload_of(const struct claim *claim)
{
	const struct batch *batch = claim->batch;
	uint32_t index;

	if (batch && batch->reading == READ_COMPLETE && !batch->gone &&
	    token_is_batch(claim->node.task.token, NULL, &index) && index < (uint32_t)batch->count)
		return &batch->items[index];
	return &claim->own;
}

void
payload_keep(struct claim *claim, const struct rec_task *task)
{
	struct payload *own = &claim->own;

	assert(!own->text && !claim->batch);
	own->len = task->text ? task->len : 0;
	own->text = memcpy(xcalloc(own->len + 1, 1), task->text ? task->text : "", own->len);
	own->policy = task->policy ? xmemdup(task->policy, sizeof *task->policy) : NULL;
	own->workload = task->workload;
	own->noop = task->noop;
	own->job_files = task->job_files;
	own->redirects = task->redirects;
	own->hooks = hooks_copy(&claim->own_arena, task->hooks);
	own->start_by_ms = task->when.by_ms;
	own->name = xstrdup(task->name);
	own->submitter = xstrdup(task->submitter);
	own->command = xstrdup(task->command);
	own->item = xstrdup(task->item);
	own->return_spec = xstrdup(task->return_spec);
	own->invalid = xstrdup(task->invalid);
}

/* ---- batches ---- */

static void
free_batch(struct worker *worker, int index)
{
	struct batch *batch = worker->batches.list[index];

	assert(index >= 0 && index < worker->batches.count);
	worker->batches.count--;
	memmove(worker->batches.list + index, worker->batches.list + index + 1,
	    (size_t)(worker->batches.count - index) * sizeof(struct batch *));
	arena_free(&batch->arena);
	free(batch);
}

void
payload_trim(struct worker *worker)
{
	int idle = 0;

	for (int i = worker->batches.count - 1; i >= 0; i--) {
		const struct batch *batch = worker->batches.list[i];

		if (batch->refs == 0 && batch->reading != READ_PENDING && (batch->gone || ++idle > IDLE_BATCHES_MAX))
			free_batch(worker, i);
	}
}

static struct batch *
new_batch(struct worker *worker, const char *queue, uint32_t seg, const char *token)
{
	struct batch *batch = xcalloc(1, sizeof *batch);

	assert(strlen(token) <= TOKEN_MAX);
	step_add(&worker->batches.list, &worker->batches.count, &worker->batches.room, batch);
	batch->id = ++worker->batches.ids;
	strcpy(batch->queue, queue);
	strcpy(batch->token, token);
	batch->seg = seg;
	return batch;
}

/* Returns a new reference to the batch, and makes it the most recently used one. */
static struct batch *
use_batch(struct worker *worker, const char *queue, uint32_t seg, const char *token)
{
	struct batch **list = worker->batches.list, *batch = NULL;
	int place = worker->batches.count;

	while (!batch && place > 0) {
		struct batch *other = list[--place];

		if (other->seg == seg && !strcmp(other->token, token) && !strcmp(other->queue, queue))
			batch = other;
	}
	if (!batch) {
		place = worker->batches.count;
		batch = new_batch(worker, queue, seg, token);
		list = worker->batches.list;
	}
	memmove(list + place, list + place + 1, (size_t)(worker->batches.count - 1 - place) * sizeof(struct batch *));
	list[worker->batches.count - 1] = batch;
	batch->refs++;
	return batch;
}

struct batch *
payload_batch(struct worker *worker, struct claim *claim, const char *token)
{
	if (!claim->batch)
		claim->batch = use_batch(worker, claim->node.queue, claim->node.seg, token);
	return claim->batch;
}

/* The shared fields are cached as a batch with a segment number that no queue can have. */
struct batch *
payload_shared(struct worker *worker, struct claim *claim, const char *job)
{
	if (!claim->shared)
		claim->shared = use_batch(worker, claim->node.queue, UINT32_MAX, job);
	return claim->shared;
}

const char *
payload_text(struct worker *worker, const struct claim *claim, size_t *len)
{
	const struct payload *payload = payload_of(claim);
	const struct batch *job = claim->shared;

	*len = payload->len;
	if (!job || job->reading != READ_COMPLETE || job->gone)
		return payload->text;
	/* task_decode() takes the fields that the task lacks from job_shared. */
	const char *text = arena_printf(&worker->plan->arena, "%.*s,\"job_id\":\"%s.%u.%s\",\"job_shared\":%s}",
	    (int)payload->len - 1, payload->text, job->queue, job->job_seg, job->token,
	    payload->job_files && job->count ? job->items[0].text : "{}");
	*len = strlen(text);
	return text;
}

void
payload_keep_batch(struct batch *batch, const struct rec_batch *record)
{
	struct arena *arena = &batch->arena;

	assert(batch->reading == READ_COMPLETE && !batch->items);
	batch->items = arena_alloc(arena, (size_t)(record->count + 1) * sizeof *batch->items);
	batch->count = record->count;
	for (int i = 0; i < batch->count; i++) {
		const struct rec_task *task = &record->tasks[i];
		size_t len = task->text ? task->len : 0;

		batch->items[i] = (struct payload){ .text = arena_copy(arena, task->text, len),
			.len = len,
			.name = arena_string(arena, task->name),
			.submitter = arena_string(arena, task->submitter),
			.command = arena_string(arena, task->command),
			.item = arena_string(arena, task->item),
			.return_spec = arena_string(arena, task->return_spec),
			.invalid = arena_string(arena, task->invalid),
			.workload = task->workload,
			.noop = task->noop,
			.job_files = task->job_files,
			.redirects = task->redirects,
			.hooks = hooks_copy(arena, task->hooks),
			.start_by_ms = task->when.by_ms,
			.policy = task->policy ? (void *)arena_copy(arena, task->policy, sizeof *task->policy) : NULL };
	}
}

/* ---- cleanup ---- */

void
payload_drop(struct worker *worker, struct claim *claim)
{
	free((char *)claim->own.text);
	free((char *)claim->own.name);
	free((char *)claim->own.submitter);
	free((char *)claim->own.command);
	free((char *)claim->own.item);
	free((char *)claim->own.return_spec);
	free((char *)claim->own.invalid);
	free((void *)claim->own.policy);
	arena_free(&claim->own_arena);
	memset(&claim->own, 0, sizeof claim->own);
	if (!claim->batch && !claim->shared)
		return;
	if (claim->batch)
		claim->batch->refs--;
	if (claim->shared)
		claim->shared->refs--;
	claim->batch = claim->shared = NULL;
	payload_trim(worker);
}

void
payload_free(struct worker *worker)
{
	while (worker->batches.count)
		free_batch(worker, worker->batches.count - 1);
	free(worker->batches.list);
	while (worker->classes.count)
		free(worker->classes.list[--worker->classes.count]);
	free(worker->classes.list);
}
