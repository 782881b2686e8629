/* SPDX-License-Identifier: Apache-2.0 */
/*
 * budget_record.c: reads and copies the published memory budget.
 */
#include "core/tree/budget_record.h"

#include <assert.h>
#include <string.h>

#include "core/model/budget.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"

void
budget_record_set(struct tree *tree, const struct rec_budget *record)
{
	struct arena *arena = &tree->budget_arena;

	assert(record != &tree->budget);
	arena_free(arena);
	struct rec_usage *usage = arena_alloc(arena, ((size_t)record->usage_count + 1) * sizeof *usage);

	tree->place_due |= tree->any_throttled; /* the back pressure may have ended */
	tree->any_throttled = false;
	for (int i = 0; i < record->usage_count; i++) {
		usage[i] = record->usage[i];
		usage[i].queue = arena_string(arena, usage[i].queue);
		tree->any_throttled |= usage[i].throttled;
	}
	tree->place_due |= tree->any_throttled;
	tree->budget = *record;
	tree->budget.usage = usage;
	for (struct queue *queue = tree->queues; queue; queue = queue->hh.next) {
		const enum halt halt = budget_of_queue(&tree->budget, queue->name).halt;

		queue->halt_changed |= halt != queue->halt;
		queue->halt = halt;
	}
}

bool
budget_record_throttles(const struct tree *tree, const char *queue)
{
	if (!tree->any_throttled)
		return false;
	for (int i = 0; i < tree->budget.usage_count; i++)
		if (tree->budget.usage[i].throttled && strcmp(tree->budget.usage[i].queue, queue) == 0)
			return true;
	return false;
}

static void
on_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	if (reply->rc == RC_OK && !reply->bad)
		budget_record_set(tree, &reply->record.budget);
	tree->budget_read = tree->size_changed = true;
	read_free(tree, read);
}

void
budget_record_start(struct tree *tree)
{
	read_start(tree, REQ_GET, node_plain(NODE_QUEUES), REC_BUDGET, false, on_read, NULL);
}
