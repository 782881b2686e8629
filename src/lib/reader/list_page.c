/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list_page.c: finds the tasks with the lowest ids after filter.after_id, at a cost that does not depend on the others.
 *
 * Ids are ordered by queue and segment. A page therefore searches ranges of segments, which it selects with after_id
 * and before_id, until it is full. The ranges grow, so that a selective filter needs few of them.
 *
 * A task moves from its segment to its result, and from there to the history. The reads of a range follow that order,
 * so they cannot miss it. Live tasks need a snapshot, whose cost grows with the cluster. They are therefore listed at
 * most once, for all queues, when the first range can have some.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/array.h"
#include "lib/handle/connect.h"
#include "lib/history/reach.h"
#include "lib/history/scan.h"
#include "lib/reader/list.h"

#define LIVE_GROWTH 4 /* each snapshot reads this many times as many segments as the one before */

struct page {
	struct task_list *list;
	const char *start; /* the ended tasks up to this text have been searched */
	int64_t size;
	int64_t ended_count;
	bool has_listed_live;
	bool has_queue; /* some queue could be searched */
};

/* Returns a text that precedes the ids of a segment, and follows all lower ones. */
static const char *
format_bound(struct zkq_call *call, const char *queue, int64_t seg)
{
	return arena_printf(&call->arena, "%s.%" PRId64 ".", queue, seg);
}

/* ---- live tasks ---- */

struct live_range {
	const struct filter *filter;
	int64_t segments_max; /* in each queue */
	json_t *counts;       /* by queue: the segments that are read */
	json_t *ends;         /* by queue: the first segment that is left out */
};

/* The observer asks for the segments of a queue in ascending order. */
static bool
wants_segment(const void *context, const char *queue, uint32_t seg)
{
	const struct live_range *range = context;
	const struct filter *filter = range->filter;

	if (filter->queue && strcmp(queue, filter->queue) != 0)
		return false;
	if (filter_needs_job_entries(filter))
		return true;
	if (!filter_allows_id(filter, queue, seg, NULL))
		return false;
	add_int(range->counts, queue, 1);
	if (get_count(range->counts, queue) > range->segments_max && !json_object_get(range->ends, queue))
		put_int(range->ends, queue, seg);
	return seg < get_int(range->ends, queue, INT64_MAX);
}

/* Returns the bound of the lowest segment that was left out, or NULL. */
static const char *
find_live_end(struct zkq_call *call, json_t *ends)
{
	const char *lowest = NULL, *queue;
	json_t *seg;

	json_object_foreach (ends, queue, seg) {
		const char *bound = format_bound(call, queue, json_integer_value(seg));

		if (!lowest || strverscmp(bound, lowest) < 0)
			lowest = bound;
	}
	return lowest;
}

static int
list_live(struct page *page)
{
	struct task_list *list = page->list;
	struct filter *filter = &list->filter;
	/* The page can begin at the end of one segment, and end at the beginning of another. */
	int64_t segments_max = page->size / SEGMENT_SIZE + 2;
	int error = ZKQ_OK;

	page->has_listed_live = true;
	for (filter->after_id = page->start; error == ZKQ_OK && filter->after_id && list->listed < page->size;
	     segments_max *= LIVE_GROWTH) {
		json_auto_t *counts = json_object(), *ends = json_object();
		const struct live_range range = { filter, segments_max, counts, ends };

		filter->before_id = NULL;
		list->snapshot.conf =
		    (struct observer_conf){ .segments_max = 1, .wants = wants_segment, .context = &range };
		error = tree_snapshot_load(list->call, &list->snapshot);
		filter->before_id = find_live_end(list->call, ends);
		if (error == ZKQ_OK)
			error = list_snapshot_tasks(list);
		tree_snapshot_free(&list->snapshot);
		filter->after_id = filter->before_id;
	}
	return error;
}

/* ---- ended tasks ---- */

/* Returns how many more tasks the page needs after page->start. */
static int64_t
count_missing(const struct page *page)
{
	int64_t count = page->size - page->ended_count;
	const char *id;
	json_t *value;

	json_object_foreach (page->list->live_ids, id, value)
		count -= strverscmp(id, page->start) < 0;
	return count;
}

struct queue_search {
	struct page *page;
	const char *name;
	const struct zk_reply *live; /* the listing of the segments that can have live tasks */
	bool has_setting;            /* as for list_ended_tasks() */
	int64_t next;                /* the first segment that has not been searched completely */
	uint32_t *segments;          /* later ones that have results or records; one can appear repeatedly */
	int count, room;
};

static void
select_range(const struct page *page, const char *end)
{
	page->list->filter.after_id = page->start;
	page->list->filter.before_id = end;
}

static bool
may_have_live_tasks(const struct queue_search *queue)
{
	const struct filter *filter = &queue->page->list->filter;

	EACH_CHILD (child, queue->live, NODE_SEGMENT)
		if (filter_allows_id(filter, queue->name, child->seg, NULL))
			return filter_allows_live(filter);
	return false;
}

/* Searches the segments from queue->next up to and including last. */
static int
search_range(struct queue_search *queue, uint32_t last)
{
	struct page *page = queue->page;
	struct task_list *list = page->list;
	const char *end = format_bound(list->call, queue->name, (int64_t)last + 1);
	json_auto_t *names = json_pack("[s]", queue->name);
	int error = ZKQ_OK;

	select_range(page, end);
	if (!page->has_listed_live && may_have_live_tasks(queue))
		error = list_live(page);
	if (error != ZKQ_OK)
		return error;

	select_range(page, end);
	list->only_segment = queue->next == last ? &last : NULL;
	error = list_ended_tasks(list, names, queue->has_setting, count_missing(page));
	list->only_segment = NULL;
	page->ended_count += list->matching_ended;
	page->start = end;
	queue->next = (int64_t)last + 1;
	return error;
}

static void
add_segment(void *context, uint32_t seg)
{
	struct queue_search *queue = context;

	if (filter_allows_id(&(struct filter){ .after_id = queue->page->start }, queue->name, seg, NULL))
		*(uint32_t *)array_add(&queue->segments, &queue->count, &queue->room, sizeof seg) = seg;
}

static int
compare_segments(const void *a, const void *b)
{
	const uint32_t one = *(const uint32_t *)a, other = *(const uint32_t *)b;

	return (one > other) - (one < other);
}

/* Each range has as many segments as all before it. The last one extends to the end of the queue. */
static int
search_ranges(struct queue_search *queue)
{
	int count = 0, error = ZKQ_OK;

	if (queue->count > 0)
		qsort(queue->segments, (size_t)queue->count, sizeof *queue->segments, compare_segments);
	for (int i = 0; i < queue->count; i++)
		if (count == 0 || queue->segments[i] != queue->segments[count - 1])
			queue->segments[count++] = queue->segments[i];
	for (int end = 1; error == ZKQ_OK && queue->next <= UINT32_MAX && count_missing(queue->page) > 0; end *= 2)
		error = search_range(queue, end < count ? queue->segments[end - 1] : UINT32_MAX);
	return error;
}

/* Finds the segments of the history, unless the rest of the cursor's segment fills the page, as it mostly does. */
static int
add_recorded_segments(struct queue_search *queue, bool has_cursor)
{
	struct task_list *list = queue->page->list;
	const int error = has_cursor ? search_range(queue, (uint32_t)queue->next) : ZKQ_OK;

	if (error != ZKQ_OK || count_missing(queue->page) <= 0)
		return error;
	return history_list_segments(list->call, queue->name, list->filter.since_ms, list->filter.until_ms, add_segment,
	    queue);
}

static int
search_queue(struct page *page, const char *name)
{
	struct zkq_call *call = page->list->call;
	const struct reach reach = reach_request(call, name);
	struct queue_search queue = { page, name, .live = call_list(call, node_of_queue(NODE_TASKS, name)) };
	const struct zk_reply *done = call_list(call, node_of_queue(NODE_DONE_ALL, name));
	struct task_id cursor;
	const bool has_cursor = id_parse(page->start, &cursor) && strcmp(cursor.queue, name) == 0;
	int error = call_await(call);

	/* Like other lists, a page omits the queues that have been removed or cannot be read. */
	if (error != ZKQ_OK || reach.settings->rc == RC_NONODE || queue.live->rc == RC_NOAUTH ||
	    (has_record(reach.settings) && reach.settings->record.queue.deleted))
		return error;
	page->has_queue = true;
	queue.has_setting = reach_has_history(reach);
	queue.next = has_cursor ? cursor.seg : 0;
	if (page->list->filter.history == HISTORY_ALWAYS && reach_has_records(call, reach, 0))
		error = add_recorded_segments(&queue, has_cursor);
	EACH_CHILD (child, done, NODE_DONE_SEG)
		add_segment(&queue, child->seg);
	if (error == ZKQ_OK)
		error = search_ranges(&queue);
	free(queue.segments);
	return error;
}

static int
compare_queues(const void *a, const void *b)
{
	return filter_compare_ids(a, b);
}

static int
search_queues(struct page *page)
{
	struct zkq_call *call = page->list->call;
	const struct filter *filter = &page->list->filter;
	const struct zk_reply *listing = call_list(call, node_plain(NODE_QUEUES));
	int error = call_await(call);
	struct task_id *queues = arena_alloc(&call->arena, ((size_t)listing->child_count + 1) * sizeof *queues);
	size_t count = 0;

	EACH_CHILD (child, listing, NODE_QUEUE)
		if ((!filter->queue || strcmp(child->queue, filter->queue) == 0) &&
		    call_sees_queue(call, child->queue) && filter_allows_id(filter, child->queue, UINT32_MAX, NULL))
			queues[count++] = task_id_of(child->queue, 0, "");
	qsort(queues, count, sizeof *queues, compare_queues);
	for (size_t i = 0; error == ZKQ_OK && i < count && count_missing(page) > 0; i++)
		error = search_queue(page, queues[i].queue);
	return error;
}

int
list_page_of_tasks(struct task_list *list)
{
	const char *after_id = list->filter.after_id;
	struct page page = { list, after_id, .size = list->max ? list->max : INT32_MAX };
	int error = filter_allows_ended(&list->filter) ? search_queues(&page) : ZKQ_OK;

	/* If no queue could be searched, this returns the reason. */
	if (error == ZKQ_OK && !page.has_queue)
		error = list_live(&page);
	list->filter.after_id = after_id;
	list->filter.before_id = NULL;
	return error;
}
