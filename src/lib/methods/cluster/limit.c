/* SPDX-License-Identifier: Apache-2.0 */
/*
 * limit.c: named limits, which bound the number of tasks that run at once.
 *
 * A limit that an operator has set is listed once, for all queues. Any other is listed for each queue whose running
 * tasks use it.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/util/array.h"
#include "lib/handle/method.h"
#include "lib/handle/snapshot.h"
#include "lib/methods/cluster/setting.h"

#define LIMIT_VALUE_MAX 1000000000

struct limit_usage {
	const char *name;
	const char *queue;                /* NULL = an operator has set the limit, so all queues share it */
	const struct snapshot_limit *set; /* the value that an operator has set; NULL = only tasks define the limit */
	int64_t smallest;                 /* the smallest value that a running task declares for this limit */
	int64_t running;
};

struct limit_list {
	struct limit_usage *items;
	int count, room;
};

static struct limit_usage *
find_or_add(struct limit_list *list, const char *name, const char *queue)
{
	for (int i = 0; i < list->count; i++)
		if (strcmp(list->items[i].name, name) == 0 && (!list->items[i].queue || list->items[i].queue == queue))
			return &list->items[i];

	struct limit_usage *usage = array_add(&list->items, &list->count, &list->room, sizeof *usage);
	*usage = (struct limit_usage){ .name = name, .queue = queue, .smallest = INT64_MAX };
	return usage;
}

static void
count_running(struct limit_list *list, const struct class *class)
{
	if (class->round.claims == 0)
		return;

	for (int i = 0; i < class->round.place.placing.limit_count; i++) {
		const struct limit *limit = &class->round.place.placing.limits[i];
		struct limit_usage *usage = find_or_add(list, limit->name, class->queue->name);

		usage->running += class->round.claims;
		if (limit->max < usage->smallest)
			usage->smallest = limit->max;
	}
}

static int
compare_names(const void *a, const void *b)
{
	const struct limit_usage *one = a;
	const struct limit_usage *other = b;
	const int order = strcmp(one->name, other->name);

	if (order != 0 || !one->queue)
		return order;
	return strcmp(one->queue, other->queue);
}

static json_t *
describe(const struct limit_usage *usage)
{
	json_t *item = json_object();

	put_string(item, "name", usage->name);
	put_string_or_null(item, "queue", usage->queue);
	put_int(item, "max", usage->set ? usage->set->max : usage->smallest);
	put_bool(item, "set", usage->set != NULL);
	put_int(item, "running", usage->running);
	put_string_or_null(item, "by", usage->set ? usage->set->by : NULL);
	if (usage->set)
		put_time(item, "at", usage->set->mtime_ms);
	return item;
}

static void
emit_limits(struct zkq_call *call, const struct tree_snapshot *snapshot)
{
	struct limit_list list = { 0 };

	for (const struct snapshot_limit *set = snapshot->limits; set; set = set->hh.next)
		find_or_add(&list, set->name, NULL)->set = set;

	for (const struct queue *queue = tree_snapshot_tree(snapshot)->queues; queue; queue = queue->hh.next)
		for (const struct class *class = queue->classes; class; class = class->hh.next)
			count_running(&list, class);
	if (list.count)
		qsort(list.items, (size_t)list.count, sizeof *list.items, compare_names);

	for (int i = 0; i < list.count; i++)
		call_emit(call, describe(&list.items[i]));
	free(list.items);
}

static int
list_limits(struct zkq_call *call, const json_t *request)
{
	struct tree_snapshot snapshot = { .conf.no_queues = true };
	const int error = tree_snapshot_load(call, &snapshot);

	if (error == ZKQ_OK)
		emit_limits(call, &snapshot);
	tree_snapshot_free(&snapshot);
	return error;
}

static int
set_limit(struct zkq_call *call, const json_t *request)
{
	const struct record record = { .kind = REC_LIMIT,
		.limit = { .max = get_count(request, "max"), .by = call->by, .at_wall_ms = link_wall_ms() } };

	put_string(call->reply, "name", get_string(request, "name"));
	put_int(call->reply, "max", record.limit.max);
	return setting_store(call, node_of_queue(NODE_LIMIT, get_string(request, "name")), &record);
}

static int
remove_limit(struct zkq_call *call, const json_t *request)
{
	const char *name = get_string(request, "name");
	const int error = setting_store(call, node_of_queue(NODE_LIMIT, name), NULL);

	put_string(call->reply, "name", name);
	if (error == ZKQ_ENOENT)
		return call_fail(call, error, "%s: this limit is not set", name);
	return error;
}

const struct method method_limit_list = {
	.name = "limit.list",
	.run = list_limits,
	.reads = true,
	.items = true,
};

const struct method method_limit_remove = {
	.name = "limit.remove",
	.params =
	    (const struct param[]){
		{ "name", PARAM_STRING, .required = true, .check = check_queue_name },
		{ 0 },
	    },
	.run = remove_limit,
};

const struct method method_limit_set = {
	.name = "limit.set",
	.params =
	    (const struct param[]){
		{ "name", PARAM_STRING, .required = true, .check = check_queue_name },
		{ "max", PARAM_INTEGER, .required = true, .max = LIMIT_VALUE_MAX },
		{ 0 },
	    },
	.run = set_limit,
};
