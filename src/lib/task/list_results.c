/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list_results.c: the results in a list. Lists each segment of results for the names, and then reads each result.
 */
#include <stdlib.h>
#include <string.h>

#include "core/tree/queue.h"
#include "core/util/array.h"
#include "lib/task/info.h"
#include "lib/task/list_old.h"

#define NEWEST_LEAST 20    /* look at so many results of each queue, however many queues there are */
#define NEWEST_SEGMENTS 32 /* ... in so many segments, those that have changed last */

/* Notes that so many segments or results are not looked at, although they might match. */
static void
count_omitted(struct list *list, int count)
{
	if (list->counts && count > 0)
		list->counts->partial = 1;
}

static int
earlier_first(const void *a, const void *b)
{
	uint32_t one = ((const struct result_segment *)a)->seg, other = ((const struct result_segment *)b)->seg;

	return one < other ? -1 : one > other;
}

static int
later_first(const void *a, const void *b)
{
	return earlier_first(b, a);
}

static int
last_changed_first(const void *a, const void *b)
{
	const struct result_segment *one = a, *other = b;

	if (one->changed_zxid != other->changed_zxid)
		return one->changed_zxid > other->changed_zxid ? -1 : 1;
	return later_first(a, b);
}

/*
 * Keeps the segments with the newest results. Segment numbers do not identify them: priorities, delays and retries make
 * tasks of any segment end at any time.
 */
static void
keep_newest_segments(struct list *list)
{
	struct result_segment *segments = list->result_segments;
	int count = 0;

	for (int i = 0; i < list->result_segment_count; i++)
		if (segments[i].changed_zxid && !segments[i].stale)
			segments[count++] = segments[i];
	if (count)
		qsort(segments, (size_t)count, sizeof *segments, last_changed_first);
	count_omitted(list, count - NEWEST_SEGMENTS);
	list->result_segment_count = count < NEWEST_SEGMENTS ? count : NEWEST_SEGMENTS;
}

static void
on_segment_stat(void *context, const struct zk_reply *reply)
{
	struct list *list = context;
	struct result_segment *segment = &list->result_segments[reply->arg];

	if (reply->rc != RC_OK)
		return;
	if (reply->stat.children && reply->stat.pzxid > segment->changed_zxid)
		segment->changed_zxid = reply->stat.pzxid;
	/* The leader stamps done/<seg> after the last task of the segment has ended. */
	if (reply->node.kind == NODE_DONE_SEG)
		segment->stale = reply->stat.version > 0 && reply->stat.mtime_ms < list->since_ms;
}

static void
on_result_segments(void *context, const struct zk_reply *reply)
{
	struct list *list = context;

	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++) {
		enum node_kind kind = reply->children[i].kind;

		if (kind != NODE_DONE_SEG && kind != NODE_DEAD_SEG)
			continue;
		struct result_segment *segment = array_add(&list->result_segments, &list->result_segment_count,
		    &list->result_segment_room, sizeof *segment);
		if (!segment) {
			list->failed = true;
			return;
		}
		*segment = (struct result_segment){ .seg = reply->children[i].seg };
	}
}

static void
on_result_names(void *context, const struct zk_reply *reply)
{
	struct list *list = context;

	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++) {
		const struct node *child = &reply->children[i];

		if (child->kind != NODE_RESULT && child->kind != NODE_DEAD)
			continue;
		struct ended *row = array_add(&list->ended, &list->ended_count, &list->ended_room, sizeof *row);
		if (!row) {
			list->failed = true;
			return;
		}
		memcpy(row->id.queue, child->queue, sizeof row->id.queue);
		row->id.seg = child->seg;
		memcpy(row->id.token, child->task.token, sizeof row->id.token);
		row->dead = child->kind == NODE_DEAD;
	}
}

static void
on_result(void *context, const struct zk_reply *reply)
{
	struct list *list = context;
	struct ended *row = &list->ended[reply->arg];
	struct record record;
	const char *why;

	if (reply->rc != RC_OK)
		return; /* removed meanwhile */
	row->json_len = reply->record.bytes.len;
	row->json = arena_copy(&list->arena, reply->record.bytes.data, row->json_len);
	row->ended_ms = reply->stat.ctime_ms;
	row->bad = !row->json || !record_decode(&list->arena, REC_RESULT, row->json, row->json_len, &record, &why);
	if (!row->bad)
		row->result = record.result;
}

static int
oldest_first(const void *a, const void *b)
{
	const struct ended *one = a, *other = b;

	if (one->ended_ms != other->ended_ms)
		return one->ended_ms < other->ended_ms ? -1 : 1;
	return strcmp(one->id.token, other->id.token);
}

static int
newest_first(const void *a, const void *b)
{
	return oldest_first(b, a);
}

/* Whether only some results are wanted. Then the total counts those that are given, else all that were listed. */
static bool
is_filtered(const struct list *list)
{
	return *list->worker || list->name || list->state_count || list->only_failed || list->since_ms > 0;
}

/* Whether results are still wanted. */
static bool
room_left(const struct list *list)
{
	if (list->results_limit)
		return list->results_given < list->results_limit;
	return !list->limit || list->given < list->limit;
}

static bool
is_wanted(const struct list *list, const struct zkq_info *info)
{
	if (*list->worker && !(info->worker && !strcmp(info->worker, list->worker)))
		return false;
	if (list->only_failed &&
	    (!strcmp(info->state, "done") || !strcmp(info->state, "cancelled") || !strcmp(info->state, "skipped") ||
		!strcmp(info->state, "discarded")))
		return false;
	return info->ended_ms >= list->since_ms && list_filter_state(list, info->state) &&
	    list_filter_name(list, info->name);
}

static void
deliver_result(struct list *list, const struct ended *row)
{
	struct info_room room;
	struct zkq_info info;

	if (!row->json)
		return;
	if (list->counts)
		list->counts->looked++;
	if (row->bad) {
		info_of_id(&info, &room, &row->id);
		info.ended = 1;
		info.dead = row->dead;
		info.state = row->dead ? "dead" : "unknown";
		info.reason = "unreadable";
		info.ended_ms = row->ended_ms;
	} else {
		info_of_result(&info, &room, &row->id, &row->result, row->dead);
	}
	info.json = row->json;
	info_set_retried(&info, &room, &row->retried_as);
	if (!is_wanted(list, &info))
		return;
	list->query.total += is_filtered(list);
	if (list->counts)
		list->counts->matching++;
	if (!room_left(list))
		return;
	list->results_given++;
	list_filter_deliver(list, &info);
}

/* ---- the share of each queue, when only about so many of the newest results are looked at ---- */

/*
 * Returns how many rows remain if each queue keeps at most share of them. With keep it also moves these to the front.
 * The rows of a queue stand side by side.
 */
static int
with_share(struct list *list, int share, bool keep)
{
	int count = 0, of_queue = 0;

	for (int i = 0; i < list->ended_count; i++) {
		bool same = i > 0 && !strcmp(list->ended[i].id.queue, list->ended[i - 1].id.queue);

		of_queue = same ? of_queue + 1 : 1;
		if (of_queue > share)
			continue;
		if (keep && count != i)
			list->ended[count] = list->ended[i];
		count++;
	}
	return count;
}

/* Finds the largest share for which the total fits. Queues with few results leave room for the others. */
static void
keep_shares(struct list *list)
{
	int share = NEWEST_LEAST, too_much = list->newest + 1;

	while (share + 1 < too_much) {
		int middle = share + (too_much - share) / 2;

		if (with_share(list, middle, false) <= list->newest)
			share = middle;
		else
			too_much = middle;
	}
	int count = with_share(list, share, true);
	count_omitted(list, list->ended_count - count);
	list->ended_count = count;
}

/* ---- steps ---- */

/* Goes to the next queue. If only the newest results are wanted, those of all queues are read together at the end. */
int
list_results_fetch_queue(struct query *query)
{
	struct list *list = (struct list *)query;

	if (list->failed)
		return ZKQ_ENOMEM;
	if (list->newest)
		keep_shares(list);
	if (list->queue_at == list->queue_count) {
		query->at = list->newest ? LIST_RESULTS : LIST_STEPS;
		return ZKQ_OK;
	}
	const struct queue *queue = list->queues[list->queue_at++];
	list->in = queue->name;
	list->result_segment_count = list->result_segment_at = 0;
	if (!list->only_dead)
		plan_list(&query->reads.plan, 0, 0, node_of_queue(NODE_DONE_ALL, list->in), false);
	plan_list(&query->reads.plan, 0, 0, node_of_queue(NODE_DEAD_ALL, list->in), false);
	query_request(query, on_result_segments, query);
	return ZKQ_OK;
}

static bool
latest_first(const struct list *list)
{
	return list->latest || list->limit || list->results_limit || list->newest;
}

/* Drops doubles, and sorts the segments in the order in which their results are given. */
static void
sort_result_segments(struct list *list)
{
	struct result_segment *segments = list->result_segments;
	int n = 0;

	if (!list->result_segment_count)
		return;
	qsort(segments, (size_t)list->result_segment_count, sizeof *segments,
	    latest_first(list) ? later_first : earlier_first);
	for (int i = 0; i < list->result_segment_count; i++)
		if (!n || segments[n - 1].seg != segments[i].seg)
			segments[n++] = segments[i];
	list->result_segment_count = n;
}

/* If only the newest results are wanted, finds out when each segment last got one. */
int
list_results_fetch_dates(struct query *query)
{
	struct list *list = (struct list *)query;

	sort_result_segments(list);
	for (int i = 0; list->newest && i < list->result_segment_count; i++) {
		const uint32_t seg = list->result_segments[i].seg;

		plan_exists(&query->reads.plan, 0, (uint64_t)i, node_of_segment(NODE_DONE_SEG, list->in, seg), false);
		plan_exists(&query->reads.plan, 0, (uint64_t)i, node_of_segment(NODE_DEAD_SEG, list->in, seg), false);
	}
	query_request(query, on_segment_stat, query);
	return ZKQ_OK;
}

static void
fetch_segment_names(struct list *list)
{
	struct plan *plan = &list->query.reads.plan;
	uint32_t seg = list->result_segments[list->result_segment_at++].seg;

	plan_list(plan, 0, 0, node_of_segment(NODE_DEAD_SEG, list->in, seg), false);
	if (!list->only_dead)
		plan_list(plan, 0, 0, node_of_segment(NODE_DONE_SEG, list->in, seg), false);
}

/*
 * Takes one segment after the other, as there may be many results. If only the newest are wanted, takes all chosen ones
 * at once.
 */
int
list_results_fetch_segment(struct query *query)
{
	struct list *list = (struct list *)query;

	if (list->newest)
		keep_newest_segments(list);

	if (list->result_segment_at == list->result_segment_count || (is_filtered(list) && !room_left(list))) {
		count_omitted(list, list->result_segment_count - list->result_segment_at);
		query->at = LIST_QUEUE;
		return ZKQ_OK;
	}
	if (!list->newest)
		list->ended_count = 0;
	do
		fetch_segment_names(list);
	while (list->newest && list->result_segment_at < list->result_segment_count);
	if (list->newest)
		query->at = LIST_QUEUE;
	query_request(query, on_result_names, query);
	return ZKQ_OK;
}

int
list_results_fetch(struct query *query)
{
	struct list *list = (struct list *)query;

	if (!is_filtered(list))
		query->total += list->ended_count;
	if (!room_left(list))
		count_omitted(list, list->ended_count);
	for (int i = 0; room_left(list) && i < list->ended_count; i++) {
		const struct ended *row = &list->ended[i];

		plan_get(&query->reads.plan, 0, (uint64_t)i,
		    node_of_token(row->dead ? NODE_DEAD : NODE_RESULT, row->id.queue, row->id.seg, row->id.token),
		    REC_BYTES, false);
	}
	query_request(query, on_result, query);
	return ZKQ_OK;
}

static void
on_retry_key(void *context, const struct zk_reply *reply)
{
	struct ended *row = &((struct list *)context)->ended[reply->arg];

	info_read_retry(reply, &row->id, &row->retried_as);
}

/* Only a result that contains its task can have been retried. */
int
list_results_fetch_retries(struct query *query)
{
	struct list *list = (struct list *)query;

	for (int i = 0; i < list->ended_count; i++) {
		const struct ended *row = &list->ended[i];

		if (row->result.task && list_filter_state(list, task_state_word(row->result.outcome.state)))
			info_fetch_retry(&query->reads.plan, (uint64_t)i, &row->id);
	}
	query_request(query, on_retry_key, query);
	return ZKQ_OK;
}

int
list_results_deliver(struct query *query)
{
	struct list *list = (struct list *)query;

	if (list->ended_count)
		qsort(list->ended, (size_t)list->ended_count, sizeof *list->ended,
		    latest_first(list) ? newest_first : oldest_first);
	for (int i = 0; i < list->ended_count; i++)
		deliver_result(list, &list->ended[i]);
	bool failed = list->failed || list->arena.failed;
	arena_reset(&list->arena);
	query->at = list->newest ? LIST_STEPS : LIST_SEGMENT;
	return failed ? ZKQ_ENOMEM : ZKQ_OK;
}
