/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list_live.c: the live tasks of a list. The snapshot has their states and reasons; definitions and times are read for
 * a page of tasks at a time.
 *
 * A candidate is a task that the snapshot alone does not rule out. It counts in list->matching at once, and deliver()
 * subtracts it again if its details do not match.
 */
#include "config.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/tree/claim.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/waiting.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "lib/handle/connect.h"
#include "lib/reader/describe.h"
#include "lib/reader/list.h"

/* Bounds the memory for definitions. */
#define PAGE_TASKS 1000

struct candidate {
	const struct task *task;
	enum reason reason;
	json_t *object; /* while it is in the page */
	bool ended;     /* its result has appeared since the snapshot was taken */
};

struct candidates {
	struct task_list *list;
	struct candidate *items;
	int count, room;
	int certain;      /* how many of them match whatever their details are */
	int page_end;     /* the index after the last candidate of the current page */
	bool omits_ended; /* leave out the tasks that end before their definitions are read */
};

static bool
may_match(const struct filter *filter, const struct task *task)
{
	if (!filter_allows_id(filter, task->segment->queue->name, task->segment->seg, task->token))
		return false;
	/* The state of a job depends on its record, which has not been read yet. */
	if (task->is_job)
		return !filter->members;
	if (!filter->members && token_is_member(task->token, NULL, NULL))
		return false;
	if (filter->worker &&
	    (task->phase != TASK_CLAIMED || strcmp(task->aux.claim->worker->name, filter->worker) != 0))
		return false;
	return filter_allows_state(filter, task_state_word(waiting_state(task)));
}

static int
compare_segments(const void *a, const void *b)
{
	const struct segment *one = *(const struct segment *const *)a;
	const struct segment *other = *(const struct segment *const *)b;

	return (one->seg > other->seg) - (one->seg < other->seg);
}

/* Returns the segments of the queue, the oldest first. The caller frees the array. */
static const struct segment **
sorted_segments(const struct queue *queue)
{
	const struct segment **segments = xcalloc(HASH_COUNT(queue->segments), sizeof *segments);
	size_t count = 0;

	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		segments[count++] = segment;
	qsort(segments, count, sizeof *segments, compare_segments);
	return segments;
}

/* Counts a task that may match, and keeps it unless it is certainly beyond the limit. */
static void
add_candidate(struct candidates *candidates, const struct task *task)
{
	struct task_list *list = candidates->list;
	const bool needs_definition = filter_needs_definition(&list->filter);
	const bool matches_for_certain = !needs_definition && !task->is_job;

	if (list->max_examined && needs_definition && !task->is_job) {
		if (list->examined_live == list->max_examined) {
			list->unexamined++;
			return;
		}
		list->examined_live++;
	}

	list->matching++;
	if (matches_for_certain) {
		if (list->max && candidates->certain >= list->max)
			return;
		candidates->certain++;
	}

	struct candidate *added = array_add(&candidates->items, &candidates->count, &candidates->room, sizeof *added);
	added->task = task;
}

/* Visits the tasks in the order in which they start: by priority, segment and sequence number. */
static void
add_queue(struct candidates *candidates, const struct queue *queue)
{
	const struct segment **segments = sorted_segments(queue);
	const size_t count = HASH_COUNT(queue->segments);

	for (int priority = PRIORITY_MAX; priority >= PRIORITY_MIN; priority--)
		for (size_t i = 0; i < count; i++)
			for (uint32_t k = 0; k < segments[i]->task_count; k++) {
				const struct task *task = segments[i]->tasks[k];

				if (task->requested_priority == priority && may_match(&candidates->list->filter, task))
					add_candidate(candidates, task);
			}
	free(segments);
}

static int
compare_ids(const void *a, const void *b)
{
	const struct task *one = ((const struct candidate *)a)->task, *other = ((const struct candidate *)b)->task;
	const struct task_id first = task_id_of(one->segment->queue->name, one->segment->seg, one->token);
	const struct task_id second = task_id_of(other->segment->queue->name, other->segment->seg, other->token);

	return filter_compare_ids(&first, &second);
}

/* Visits the tasks in the order of their ids, and stops at the segment that fills the page. */
static void
add_by_id(struct candidates *candidates, const struct queue *queue)
{
	const struct task_list *list = candidates->list;
	const struct segment **segments = sorted_segments(queue);

	candidates->certain = 0; /* the queues come in another order than their ids */
	for (size_t i = 0; i < HASH_COUNT(queue->segments) && (!list->max || candidates->certain < list->max); i++) {
		struct candidate *tasks = xcalloc(segments[i]->task_count + 1, sizeof *tasks);
		size_t count = 0;

		for (uint32_t k = 0; k < segments[i]->task_count; k++)
			if (may_match(&list->filter, segments[i]->tasks[k]))
				tasks[count++].task = segments[i]->tasks[k];
		qsort(tasks, count, sizeof *tasks, compare_ids);
		for (size_t k = 0; k < count; k++)
			add_candidate(candidates, tasks[k].task);
		free(tasks);
	}
	free(segments);
}

/* Iterates over the tasks of one queue, the newest first. */
struct queue_cursor {
	const struct segment **segments; /* from sorted_segments() */
	size_t segment;                  /* index of the current segment; initially their number */
	uint32_t remaining;              /* tasks of the current segment that have not been visited */
};

/* Returns the next task that may match, or NULL. */
static const struct task *
cursor_next(struct queue_cursor *cursor, const struct filter *filter)
{
	while (cursor->remaining > 0 || cursor->segment > 0) {
		if (cursor->remaining == 0) {
			cursor->remaining = cursor->segments[--cursor->segment]->task_count;
			continue;
		}
		const struct task *task = cursor->segments[cursor->segment]->tasks[--cursor->remaining];

		if (may_match(filter, task))
			return task;
	}
	return NULL;
}

/* Takes the newest remaining task from each queue in turn, so that a long queue does not fill a limited list. */
static void
add_newest_first(struct candidates *candidates, const struct queue *const *queues)
{
	struct queue_cursor *cursors = NULL;
	int count = 0;
	int room = 0;

	for (; *queues; queues++) {
		struct queue_cursor *cursor = array_add(&cursors, &count, &room, sizeof *cursors);

		*cursor = (struct queue_cursor){ sorted_segments(*queues), HASH_COUNT((*queues)->segments), 0 };
	}

	while (count > 0) {
		int kept = 0;

		for (int i = 0; i < count; i++) {
			const struct task *task = cursor_next(&cursors[i], &candidates->list->filter);

			if (task) {
				add_candidate(candidates, task);
				cursors[kept++] = cursors[i];
			} else {
				free(cursors[i].segments);
			}
		}
		count = kept;
	}
	free(cursors);
}

static void
find_reasons(void *context)
{
	struct candidates *candidates = context;

	for (int i = 0; i < candidates->count; i++)
		candidates->items[i].reason =
		    tree_snapshot_reason(&candidates->list->snapshot, candidates->items[i].task);
}

/* ---- definitions and claims ---- */

/* Returns whether the definition is in the znode of a batch. If so, sets its token and the index of the task. */
static bool
is_in_batch(const struct task *task, char batch[TOKEN_MAX + 1], uint32_t *index)
{
	return !task->whole && token_is_batch(task->token, batch, index);
}

/* A batch is parsed as plain JSON, because a list does not need validated tasks. The block of a job is decoded. */
static void
take_batch(struct candidates *candidates, int first, const struct zk_reply *reply)
{
	const struct record *record = &reply->record;
	json_t *definitions = NULL;
	char batch[TOKEN_MAX + 1];
	uint32_t index;

	if (record->kind == REC_BYTES)
		definitions = parse_json_bytes(record->bytes.data, record->bytes.len, JSON_ALLOW_NUL, NULL);

	for (int i = first; i < candidates->page_end; i++) {
		const struct candidate *candidate = &candidates->items[i];

		if (candidate->task->segment != candidates->items[first].task->segment ||
		    !is_in_batch(candidate->task, batch, &index) || strcmp(batch, reply->node.batch) != 0)
			continue;
		if (record->kind == REC_BATCH && index < (uint32_t)record->batch.count) {
			describe_definition(candidate->object, record->batch.tasks[index].text,
			    record->batch.tasks[index].len, reply->stat.ctime_ms);
		} else if (index < json_array_size(definitions)) {
			put_value(candidate->object, "task", json_incref(json_array_get(definitions, index)));
			describe_definition(candidate->object, NULL, 0, reply->stat.ctime_ms);
		}
	}
	json_decref(definitions);
}

static void
on_details(void *context, const struct zk_reply *reply)
{
	struct candidates *candidates = context;
	json_t *object = candidates->items[reply->arg].object;

	assert(reply->arg < (uint64_t)candidates->page_end);
	if (reply->rc != RC_OK)
		return; /* the task has ended; see find_ended() */
	if (reply->node.kind == NODE_CLAIM) {
		put_time(object, "claimed", reply->stat.ctime_ms);
		if (!reply->bad)
			put_string(object, "message", reply->record.started.message);
		if (!reply->bad && reply->record.started.waits_for_background)
			put_bool(object, "waits_for_background", true);
	} else if (reply->node.kind == NODE_JOB && !reply->bad) {
		describe_live_job(object, &reply->record.job);
	} else if (reply->node.kind == NODE_BATCH && !reply->bad) {
		take_batch(candidates, (int)reply->arg, reply);
	} else if (reply->node.kind == NODE_TASK && reply->record.bytes.len) {
		describe_definition(object, reply->record.bytes.data, reply->record.bytes.len, reply->stat.ctime_ms);
	}
}

/* Requests the znode with the definition of a task. batches is the set of the batches that were requested before. */
static void
fetch_definition(struct plan *plan, uint64_t arg, const struct task *task, json_t *batches)
{
	const char *queue = task->segment->queue->name;
	char batch[TOKEN_MAX + 1], key[ID_MAX + 1];

	if (!is_in_batch(task, batch, NULL)) {
		plan_get(plan, 0, arg, task_node(task), REC_BYTES, false);
		return;
	}

	snprintf(key, sizeof key, "%s.%u.%s", queue, task->segment->seg, batch);
	if (json_object_get(batches, key))
		return;
	put_bool(batches, key, true);

	const enum record_kind kind = token_is_member(task->token, NULL, NULL) ? REC_BATCH : REC_BYTES;
	plan_get(plan, 0, arg, node_batch(queue, task->segment->seg, batch), kind, false);
}

static bool
needs_definitions(const struct task_list *list)
{
	return !list->brief || filter_needs_definition(&list->filter);
}

static int
read_details(struct candidates *candidates, int first)
{
	struct zkq_call *call = candidates->list->call;
	json_t *batches = json_object();

	for (int i = first; i < candidates->page_end; i++) {
		const struct task *task = candidates->items[i].task;

		if (task->is_job)
			plan_get(&call->plan, 0, (uint64_t)i,
			    node_job(NODE_JOB, task->segment->queue->name, task->token), REC_JOB, false);
		if (!needs_definitions(candidates->list))
			continue;
		if (task->phase == TASK_CLAIMED)
			plan_get(&call->plan, 0, (uint64_t)i, claim_node(task->aux.claim), REC_STARTED, false);
		fetch_definition(&call->plan, (uint64_t)i, task, batches);
	}
	json_decref(batches);
	return call_read(call, on_details, candidates);
}

static void
on_result_checked(void *context, const struct zk_reply *reply)
{
	struct candidates *candidates = context;

	candidates->items[reply->arg].ended = reply->rc == RC_OK;
}

/*
 * Marks the tasks of the page that have ended since the snapshot, and whose definitions were therefore gone. They would
 * be listed as live and without a name. If the list includes results, the search that follows finds them.
 *
 * A missing definition alone does not prove the end, because a change of priority renames the znode of a task.
 */
static int
find_ended(struct candidates *candidates, int first)
{
	struct zkq_call *call = candidates->list->call;

	for (int i = first; i < candidates->page_end; i++) {
		const struct task *task = candidates->items[i].task;
		const struct task_id id = task_id_of(task->segment->queue->name, task->segment->seg, task->token);

		if (!json_object_get(candidates->items[i].object, "task"))
			plan_exists(&call->plan, 0, (uint64_t)i, node_result(&id), false);
	}
	return call_read(call, on_result_checked, candidates);
}

static json_t *
describe_candidate(const struct tree_snapshot *snapshot, const struct candidate *candidate)
{
	const struct task *task = candidate->task;
	json_t *object = describe_live(task, candidate->reason);

	put_time(object, "delayed_until", tree_snapshot_delayed_until(snapshot, task));
	if (task->phase != TASK_CLAIMED && task->runs)
		put_int(object, "attempt", task->runs);
	return object;
}

static void
deliver(struct task_list *list, json_t *task)
{
	if (!filter_matches(&list->filter, task)) {
		list->matching--;
		return;
	}

	if (list->live_ids)
		put_bool(list->live_ids, get_string(task, "id"), true);
	if (list->max && list->listed >= list->max)
		return;
	list->listed++;
	list->each(list->context, task);
}

static int
list_page(struct candidates *candidates, int first)
{
	struct task_list *list = candidates->list;
	struct candidate *items = candidates->items;
	int error = list->call->cancelled ? ZKQ_ECANCELLED : ZKQ_OK;

	candidates->page_end = MIN(first + PAGE_TASKS, candidates->count);
	for (int i = first; i < candidates->page_end; i++)
		items[i].object = describe_candidate(&list->snapshot, &items[i]);
	if (error == ZKQ_OK)
		error = read_details(candidates, first);
	if (error == ZKQ_OK && candidates->omits_ended && needs_definitions(list))
		error = find_ended(candidates, first);
	for (int i = first; i < candidates->page_end; i++) {
		if (items[i].ended)
			list->matching--;
		else if (error == ZKQ_OK)
			deliver(list, items[i].object);
		json_decref(items[i].object);
	}
	return error;
}

/* Unlike other lists, a page does not count the tasks beyond its limit. */
static bool
is_page_full(const struct task_list *list)
{
	return list->filter.after_id && list->max && list->listed >= list->max;
}

static int
list_candidates(struct candidates *candidates)
{
	int error = ZKQ_OK;

	if (candidates->count)
		observer_evaluate(candidates->list->snapshot.observer, find_reasons, candidates);
	for (int first = 0; error == ZKQ_OK && first < candidates->count && !is_page_full(candidates->list);
	     first += PAGE_TASKS)
		error = list_page(candidates, first);
	free(candidates->items);
	return error;
}

static int
list_live_tasks(struct task_list *list, const struct queue *const *queues)
{
	struct candidates candidates = { .list = list, .omits_ended = true };

	if (list->filter.id_prefix)
		add_newest_first(&candidates, queues);
	else
		for (; *queues; queues++)
			(list->filter.after_id ? add_by_id : add_queue)(&candidates, *queues);
	if (list->filter.after_id && candidates.count > 0)
		qsort(candidates.items, (size_t)candidates.count, sizeof *candidates.items, compare_ids);
	return list_candidates(&candidates);
}

static int
compare_names(const void *a, const void *b)
{
	return strcmp((*(const struct queue *const *)a)->name, (*(const struct queue *const *)b)->name);
}

int
list_find_queues(const struct task_list *list, const struct queue ***found)
{
	const struct tree *tree = tree_snapshot_tree(&list->snapshot);
	const struct queue **queues = *found = xcalloc(HASH_COUNT(tree->queues) + 1, sizeof *queues);
	const char *only = list->filter.queue;
	bool denied = false;
	size_t count = 0;

	for (const struct queue *queue = tree->queues; queue; queue = queue->hh.next) {
		if (queue->gone || (only && strcmp(queue->name, only) != 0))
			continue;
		/* Omit the queues that cannot be read, unless that is all of them. */
		if (queue->broken == RC_NOAUTH || !call_sees_queue(list->call, queue->name))
			denied = true;
		else
			queues[count++] = queue;
	}

	qsort(queues, count, sizeof *queues, compare_names);
	if (count > 0)
		return ZKQ_OK;

	if (only && !call_sees_queue(list->call, only))
		return ZKQ_ENOQUEUE; /* see explain_missing_queue() */
	if (denied)
		return ZKQ_ENOAUTH;
	return only ? ZKQ_ENOQUEUE : ZKQ_OK;
}

int
list_snapshot_tasks(struct task_list *list)
{
	const struct queue **queues;
	int error = list_find_queues(list, &queues);

	if (error == ZKQ_OK && filter_allows_live(&list->filter))
		error = list_live_tasks(list, queues);
	free(queues);
	return error;
}

static void
append_task(void *array, json_t *task)
{
	add_value(array, json_incref(task));
}

int
list_given_tasks(struct task_list *list, const struct task *const *tasks, int count, json_t *array)
{
	struct candidates candidates = { .list = list };

	list->filter = filter_parse(NULL, SELECT_ALL);
	list->each = append_task;
	list->context = array;
	for (int i = 0; i < count; i++)
		add_candidate(&candidates, tasks[i]);
	return list_candidates(&candidates);
}
