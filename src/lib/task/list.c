/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "lib/task/list.h"

#include <stdlib.h>
#include <string.h>

#include "core/tree/queue.h"
#include "core/util/alloc.h"

static bool
needs_live_tasks(const struct task_list *list)
{
	return filter_allows_live(&list->filter) || list->all_counts;
}

/* Of other queues, the first segment is enough to predict which workers will be busy. */
static bool
wants_segment(const void *context, const char *queue, uint32_t seg)
{
	const struct task_list *list = context;

	return needs_live_tasks(list) && (!list->filter.queue || strcmp(queue, list->filter.queue) == 0);
}

static int
compare_names(const void *a, const void *b)
{
	return strcmp((*(const struct queue *const *)a)->name, (*(const struct queue *const *)b)->name);
}

static int
find_queues(const struct task_list *list, const struct queue **queues)
{
	const char *only = list->filter.queue;
	size_t count = 0;

	for (const struct queue *queue = tree_snapshot_tree(&list->snapshot)->queues; queue; queue = queue->hh.next) {
		if (queue->gone || (only && strcmp(queue->name, only) != 0))
			continue;
		if (queue->broken == RC_NOAUTH)
			return ZKQ_ENOAUTH;
		queues[count++] = queue;
	}
	qsort(queues, count, sizeof *queues, compare_names);
	return only && count == 0 ? ZKQ_ENOQUEUE : ZKQ_OK;
}

int
list_tasks(struct task_list *list)
{
	if (list->filter.queue || !needs_live_tasks(list))
		list->snapshot.conf =
		    (struct observer_conf){ .segments_max = 1, .wants = wants_segment, .context = list };
	int error = tree_snapshot_load(list->call, &list->snapshot);
	if (error != ZKQ_OK)
		return error;
	const struct queue **queues =
	    xcalloc(HASH_COUNT(tree_snapshot_tree(&list->snapshot)->queues) + 1, sizeof *queues);
	/* A task that ends during the listing must not appear twice. */
	list->live_ids = filter_allows_ended(&list->filter) && !list->sample ? json_object() : NULL;
	error = find_queues(list, queues);
	if (error == ZKQ_OK && filter_allows_live(&list->filter))
		error = list_live_tasks(list, queues);
	if (error == ZKQ_OK && filter_allows_ended(&list->filter))
		error = list_ended_tasks(list, queues);
	json_decref(list->live_ids);
	free(queues);
	return error;
}
