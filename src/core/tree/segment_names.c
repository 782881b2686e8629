/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segment_names.c: extracts and sorts the names in a listing of a segment.
 */
#include "core/tree/segment_names.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/tree/segment.h"

static int
compare_names(const void *a, const void *b)
{
	const struct task_name *x = a, *y = b;

	return segment_order(x->seq, x->token, y->seq, y->token);
}

/*
 * Sorts the tasks in linear time by using the sequence number as an index; within one segment, the numbers have few
 * gaps. Returns false if there are too many gaps or a number occurs twice.
 */
static bool
place_by_number(struct segment_names *names, struct arena *arena, const struct zk_reply *reply)
{
	uint32_t first = UINT32_MAX, last = 0;
	int to = 0;

	for (int i = 0; i < names->task_count; i++) {
		first = names->tasks[i].seq < first ? names->tasks[i].seq : first;
		last = names->tasks[i].seq > last ? names->tasks[i].seq : last;
	}
	if (!names->task_count || last - first >= 4 * (uint32_t)names->task_count)
		return !names->task_count;
	const struct task_name **places = arena_alloc(arena, (last - first + 1) * sizeof *places);
	for (int i = 0; i < reply->child_count; i++) {
		if (reply->children[i].kind != NODE_TASK)
			continue;
		const struct task_name **place = &places[reply->children[i].task.seq - first];

		if (*place)
			return false;
		*place = &reply->children[i].task;
	}
	for (uint32_t i = 0; i <= last - first; i++)
		if (places[i])
			names->tasks[to++] = *places[i];
	return true;
}

void
segment_names_of(struct segment_names *names, struct arena *arena, const struct zk_reply *reply)
{
	const size_t most = (size_t)reply->child_count + 1;

	assert(reply->rc == RC_OK);
	*names = (struct segment_names){ .tasks = arena_alloc(arena, most * sizeof *names->tasks),
		.batches = arena_alloc(arena, most * sizeof *names->batches) };
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_TASK)
			names->tasks[names->task_count++] = reply->children[i].task;
		else if (reply->children[i].kind == NODE_BATCH)
			memcpy(names->batches[names->batch_count++], reply->children[i].batch, sizeof *names->batches);
	if (!place_by_number(names, arena, reply))
		qsort(names->tasks, (size_t)names->task_count, sizeof *names->tasks, compare_names);
}

const struct task_name *
segment_names_find(const struct segment_names *names, uint32_t seq, const char *token)
{
	struct task_name key = { .seq = seq };

	strcpy(key.token, token);
	return bsearch(&key, names->tasks, (size_t)names->task_count, sizeof key, compare_names);
}
