/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list_ended.c: the results and dead letters of a list. They are read a few segments at a time to bound the memory.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "core/tree/queue.h"
#include "core/util/array.h"
#include "lib/reader/describe.h"
#include "lib/reader/list.h"
#include "lib/reader/retry_key.h"

/* A sample has at least this many results of each queue, however many queues there are. */
#define SAMPLE_PER_QUEUE 20
/* The sample is taken from this many segments of each queue, namely those that changed last. */
#define SAMPLE_SEGMENTS 32
/* A list without a limit reads this many segments together, because each batch waits for three round trips. */
#define BATCH_SEGMENTS 8

struct result_segment {
	uint32_t seg;
	int64_t changed_zxid; /* for a sample; 0 = it has no results */
	bool stale;           /* the segment was closed before filter.since_ms */
};

struct row {
	struct task_id id;
	bool dead;
	int rank;       /* the position among the rows of its queue */
	uint32_t group; /* rows are ordered by this, and then by time: the segment, or 0 in a sample */
	int64_t created_ms;
	json_t *task; /* NULL unless it was read and matches */
};

struct scan {
	struct task_list *list;
	struct result_segment *segments;
	int segment_count, segment_room;
	struct row *rows;
	int row_count, row_room;
	int queue_rows; /* rows of the current queue */
	bool denied;    /* this client may not list done or dead of a queue */
};

static bool
has_room(const struct task_list *list)
{
	if (list->max_ended)
		return list->listed_ended < list->max_ended;
	return !list->max || list->listed < list->max;
}

static bool
is_newest_first(const struct task_list *list)
{
	return list->newest_first || list->max || list->max_ended;
}

/* ---- segments ---- */

static void
on_segment_names(void *context, const struct zk_reply *reply)
{
	struct scan *scan = context;

	scan->denied |= reply->rc == RC_NOAUTH;
	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind != NODE_DONE_SEG && child->kind != NODE_DEAD_SEG)
			continue;
		if (!filter_allows_id(&scan->list->filter, child->queue, child->seg, NULL))
			continue;
		struct result_segment *segment =
		    array_add(&scan->segments, &scan->segment_count, &scan->segment_room, sizeof *segment);
		segment->seg = child->seg;
	}
}

static int
compare_segments(const void *a, const void *b)
{
	const struct result_segment *one = a, *other = b;

	if (one->changed_zxid != other->changed_zxid)
		return one->changed_zxid < other->changed_zxid ? -1 : 1;
	return (one->seg > other->seg) - (one->seg < other->seg);
}

static void
sort_segments(struct scan *scan)
{
	if (scan->segment_count)
		qsort(scan->segments, (size_t)scan->segment_count, sizeof *scan->segments, compare_segments);
}

/* Finds the segments of a queue that have results or dead letters, the oldest first. */
static int
read_segments(struct scan *scan, const char *queue)
{
	struct zkq_call *call = scan->list->call;
	int count = 0;

	scan->segment_count = 0;
	if (!filter_allows_only(&scan->list->filter, "dead"))
		plan_list(&call->plan, 0, 0, node_of_queue(NODE_DONE_ALL, queue), false);
	plan_list(&call->plan, 0, 0, node_of_queue(NODE_DEAD_ALL, queue), false);
	const int error = call_read(call, on_segment_names, scan);
	sort_segments(scan);
	for (int i = 0; i < scan->segment_count; i++)
		if (count == 0 || scan->segments[count - 1].seg != scan->segments[i].seg)
			scan->segments[count++] = scan->segments[i];
	scan->segment_count = count;
	return error;
}

/* ---- results ---- */

/*
 * Records a segment or result that this client may not read. It is not an error, because a team or a worker can create
 * such a znode with any ACL, which must not break the lists of other users.
 */
static void
skip_denied(struct task_list *list, const struct node *node)
{
	const bool dead = node->kind == NODE_DEAD_SEG || node->kind == NODE_DEAD;
	const bool result = node->kind == NODE_RESULT || node->kind == NODE_DEAD;

	if (list->sample)
		list->partial = true;
	else if (list->unreadable && !json_object_get(list->unreadable, node->queue))
		put_format(list->unreadable, node->queue, "%s/%u%s%s", dead ? "dead" : "done", (unsigned)node->seg,
		    result ? "/" : "", result ? node->task.token : "");
}

static void
on_result_names(void *context, const struct zk_reply *reply)
{
	struct scan *scan = context;

	if (reply->rc == RC_NOAUTH)
		skip_denied(scan->list, &reply->node);
	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind != NODE_RESULT && child->kind != NODE_DEAD)
			continue;
		if (!scan->list->filter.members && token_is_member(child->task.token, NULL, NULL))
			continue;
		if (!filter_allows_id(&scan->list->filter, child->queue, child->seg, child->task.token))
			continue;
		struct row *row = array_add(&scan->rows, &scan->row_count, &scan->row_room, sizeof *row);
		row->id = task_id_of(child->queue, child->seg, child->task.token);
		row->dead = child->kind == NODE_DEAD;
		row->group = scan->list->sample ? 0 : child->seg;
		row->rank = scan->queue_rows++;
	}
}

static void
plan_result_names(struct scan *scan, const char *queue, uint32_t seg)
{
	struct plan *plan = &scan->list->call->plan;

	plan_list(plan, 0, 0, node_of_segment(NODE_DEAD_SEG, queue, seg), false);
	if (!filter_allows_only(&scan->list->filter, "dead"))
		plan_list(plan, 0, 0, node_of_segment(NODE_DONE_SEG, queue, seg), false);
}

/* Takes ownership of task. */
static void
examine(struct scan *scan, struct row *row, json_t *task)
{
	struct task_list *list = scan->list;
	const bool matches =
	    filter_matches(&list->filter, task) && !json_object_get(list->live_ids, get_string(task, "id"));

	list->examined++;
	if (!matches) {
		json_decref(task);
		return;
	}
	row->task = task;
	if (list->sample)
		row->created_ms = get_time(task, "ended");
}

static json_t *
describe_row(const struct row *row, const struct zk_reply *reply)
{
	const struct rec_result *result = &reply->record.result;
	json_t *task =
	    reply->bad ? describe_unreadable(&row->id, row->dead) : describe_result(&row->id, result, row->dead);

	if (reply->bad)
		put_time(task, "ended", reply->stat.ctime_ms);
	else if (!json_object_get(task, "attempts"))
		describe_attempts(task, result->attempts, result->attempt_count);
	return task;
}

static void
on_result(void *context, const struct zk_reply *reply)
{
	struct scan *scan = context;
	struct row *row = &scan->rows[reply->arg];

	if (reply->node.kind == NODE_KEY) {
		const struct task_id retried_as = retry_key_read(reply, &row->id);

		put_id(row->task, "retried_as", &retried_as);
	} else if (reply->rc == RC_OK) {
		row->created_ms = reply->stat.ctime_ms;
		examine(scan, row, describe_row(row, reply));
	} else if (reply->rc == RC_NOAUTH) {
		skip_denied(scan->list, &reply->node);
	}
}

static int
read_rows(struct scan *scan)
{
	struct zkq_call *call = scan->list->call;

	for (int i = 0; i < scan->row_count; i++) {
		const struct row *row = &scan->rows[i];

		plan_get(&call->plan, 0, (uint64_t)i,
		    node_of_token(row->dead ? NODE_DEAD : NODE_RESULT, row->id.queue, row->id.seg, row->id.token),
		    REC_RESULT, false);
	}
	const int error = call_read(call, on_result, scan);
	/* Only a result that contains its task can have been retried. */
	for (int i = 0; error == ZKQ_OK && i < scan->row_count; i++)
		if (json_object_get(scan->rows[i].task, "task"))
			retry_key_fetch(&call->plan, (uint64_t)i, &scan->rows[i].id);
	return error == ZKQ_OK ? call_read(call, on_result, scan) : error;
}

static int
compare_rows(const void *a, const void *b)
{
	const struct row *one = a, *other = b;

	if (one->group != other->group)
		return one->group < other->group ? -1 : 1;
	if (one->created_ms != other->created_ms)
		return one->created_ms < other->created_ms ? -1 : 1;
	return strcmp(one->id.token, other->id.token);
}

/* Reads the rows, passes on those that match, and empties the array. */
static int
list_rows(struct scan *scan)
{
	struct task_list *list = scan->list;
	const int error = read_rows(scan);

	if (scan->row_count)
		qsort(scan->rows, (size_t)scan->row_count, sizeof *scan->rows, compare_rows);
	for (int i = 0; i < scan->row_count; i++) {
		json_t *task = scan->rows[is_newest_first(list) ? scan->row_count - 1 - i : i].task;

		/* Whether it was retried was not known when it was examined. */
		if (task && !filter_matches(&list->filter, task)) {
			json_decref(task);
			continue;
		}
		list->matching += task != NULL;
		list->matching_ended += task != NULL;
		if (task && error == ZKQ_OK && has_room(list)) {
			list->listed++;
			list->listed_ended++;
			list->each(list->context, task);
		}
		json_decref(task);
	}
	scan->row_count = 0;
	return error;
}

static int
list_queue(struct scan *scan, const char *queue)
{
	struct task_list *list = scan->list;
	/* If every result matches, the names are enough to count those beyond the limit. */
	const bool all_match = filter_allows_all_results(&list->filter);
	const int batch = list->max || list->max_ended || list->max_examined ? 1 : BATCH_SEGMENTS;
	int error = read_segments(scan, queue);

	for (int i = 0; error == ZKQ_OK && i < scan->segment_count; i++) {
		list->partial |= !has_room(list);
		if (!has_room(list) && !all_match)
			break;
		plan_result_names(scan, queue,
		    scan->segments[is_newest_first(list) ? scan->segment_count - 1 - i : i].seg);
		if ((i + 1) % batch != 0 && i + 1 < scan->segment_count)
			continue;
		error = call_read(list->call, on_result_names, scan);
		if (has_room(list) && list->max_examined && list->examined >= list->max_examined) {
			list->unexamined += scan->row_count;
			scan->row_count = 0;
		}
		if (error == ZKQ_OK && has_room(list))
			error = list_rows(scan);
		list->matching += scan->row_count;
		scan->row_count = 0;
	}
	return error;
}

/* ---- a sample of the newest results ---- */

static void
on_segment_stat(void *context, const struct zk_reply *reply)
{
	struct scan *scan = context;
	struct result_segment *segment = &scan->segments[reply->arg];

	if (reply->rc != RC_OK)
		return;
	if (reply->stat.children && reply->stat.pzxid > segment->changed_zxid)
		segment->changed_zxid = reply->stat.pzxid;
	/* The leader stamps done/SEG after the last task of the segment has ended. */
	if (reply->node.kind == NODE_DONE_SEG)
		segment->stale = reply->stat.version > 0 && reply->stat.mtime_ms < scan->list->filter.since_ms;
}

/* Segment numbers do not identify the newest results, because tasks of any segment can end at any time. */
static int
sample_queue(struct scan *scan, const char *queue)
{
	struct zkq_call *call = scan->list->call;
	int taken = 0, error = read_segments(scan, queue);

	for (int i = 0; error == ZKQ_OK && i < scan->segment_count; i++) {
		plan_exists(&call->plan, 0, (uint64_t)i, node_of_segment(NODE_DONE_SEG, queue, scan->segments[i].seg),
		    false);
		plan_exists(&call->plan, 0, (uint64_t)i, node_of_segment(NODE_DEAD_SEG, queue, scan->segments[i].seg),
		    false);
	}
	if (error == ZKQ_OK)
		error = call_read(call, on_segment_stat, scan);
	if (error != ZKQ_OK)
		return error;
	sort_segments(scan);
	for (int i = scan->segment_count - 1; i >= 0; i--)
		if (scan->segments[i].changed_zxid && !scan->segments[i].stale && taken++ < SAMPLE_SEGMENTS)
			plan_result_names(scan, queue, scan->segments[i].seg);
	scan->list->partial |= taken > SAMPLE_SEGMENTS;
	scan->queue_rows = 0;
	return call_read(call, on_result_names, scan);
}

static int
compare_ranks(const void *a, const void *b)
{
	return ((const struct row *)a)->rank - ((const struct row *)b)->rank;
}

/* Gives each queue the same share of the sample. Queues with few results leave room for the others. */
static void
trim_sample(struct scan *scan)
{
	if (scan->row_count)
		qsort(scan->rows, (size_t)scan->row_count, sizeof *scan->rows, compare_ranks);
	while (scan->row_count > scan->list->sample && scan->rows[scan->row_count - 1].rank >= SAMPLE_PER_QUEUE) {
		scan->row_count--;
		scan->list->partial = true;
	}
}

int
list_ended_tasks(struct task_list *list, const struct queue *const *queues)
{
	struct scan scan = { .list = list };
	int error = ZKQ_OK;

	for (; error == ZKQ_OK && *queues; queues++) {
		error = list->sample ? sample_queue(&scan, (*queues)->name) : list_queue(&scan, (*queues)->name);
		trim_sample(&scan);
	}
	if (error == ZKQ_OK && list->sample)
		error = list_rows(&scan);
	free(scan.segments);
	free(scan.rows);
	/*
	 * With all_counts, the summary names the unreadable parts. Otherwise fail, so that an incomplete list does not
	 * look complete.
	 */
	return error == ZKQ_OK && scan.denied && !list->all_counts ? ZKQ_ENOAUTH : error;
}
