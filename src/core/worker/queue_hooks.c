/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue_hooks.c: reads and caches the hooks of queues; see queue_hooks.h.
 */
#include "core/worker/queue_hooks.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/worker/state.h"

#define UNWATCHED_MS 10000 /* a failed read sets no watch, so its result is cached only this long */

static struct queue_hooks *
find_queue(const struct worker *worker, const char *queue)
{
	for (int i = 0; i < worker->queue_hooks.count; i++)
		if (strcmp(worker->queue_hooks.list[i]->queue, queue) == 0)
			return worker->queue_hooks.list[i];
	return NULL;
}

bool
queue_hooks_known(struct worker *worker, const char *queue)
{
	struct queue_hooks *known = find_queue(worker, queue);

	assert(worker->connected);
	if (!known) {
		known = xcalloc(1, sizeof *known);
		strcpy(known->queue, queue);
		known->max_priority = PRIORITY_MAX;
		step_add(&worker->queue_hooks.list, &worker->queue_hooks.count, &worker->queue_hooks.room, known);
	}
	if (!known->reading && worker->now_ms >= known->valid_until_ms && step_due(worker, worker->reading.at_ms)) {
		known->reading = true;
		known->valid_until_ms = NEVER; /* set now, so that a watch firing before the reply resets it */
		plan_get(worker->plan, TAG_QUEUE, 0, node_of_queue(NODE_QUEUE, queue), REC_QUEUE, true);
	}
	return !known->reading && worker->now_ms < known->valid_until_ms;
}

const struct hooks *
queue_hooks_of(const struct worker *worker, const char *queue)
{
	const struct queue_hooks *known = find_queue(worker, queue);

	return known ? known->hooks : NULL;
}

int
queue_hooks_max_priority(const struct worker *worker, const char *queue)
{
	const struct queue_hooks *known = find_queue(worker, queue);

	return known ? known->max_priority : PRIORITY_MAX;
}

void
queue_hooks_reply(struct worker *worker, const struct zk_reply *reply)
{
	struct queue_hooks *known = find_queue(worker, reply->node.queue);

	assert(known && known->reading);
	known->reading = false;
	if (step_inconclusive(worker, reply)) {
		known->valid_until_ms = 0;
		return;
	}
	arena_free(&known->arena);
	known->hooks = reply->rc == RC_OK && !reply->bad ? hooks_copy(&known->arena, &reply->record.queue.hooks) : NULL;
	if (reply->rc == RC_OK && !reply->bad)
		known->max_priority = queue_max_priority(&reply->record.queue);
	if (reply->rc != RC_OK)
		known->valid_until_ms = worker->now_ms + UNWATCHED_MS;
}

void
queue_hooks_invalidate(struct worker *worker, const char *queue)
{
	for (int i = 0; i < worker->queue_hooks.count; i++)
		if (!queue || strcmp(worker->queue_hooks.list[i]->queue, queue) == 0)
			worker->queue_hooks.list[i]->valid_until_ms = 0;
}

void
queue_hooks_free(struct worker *worker)
{
	for (int i = 0; i < worker->queue_hooks.count; i++) {
		arena_free(&worker->queue_hooks.list[i]->arena);
		free(worker->queue_hooks.list[i]);
	}
	free(worker->queue_hooks.list);
}
