/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list.c: lists tasks. A look at the tree (snapshot.h) says most about live ones. For the rest, such as times and what
 * they are to run, many are read at once before they are given. list_results.c adds the results.
 */
#include "lib/task/list_old.h"

#include <stdlib.h>
#include <string.h>

#include "core/tree/claim.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/tree/waiting.h"
#include "core/util/array.h"
#include "lib/cluster/worker.h"
#include "lib/handle/loop.h"
#include "lib/task/live_task.h"

#define PAYLOADS_MAX 1000 /* are in memory at once */

/* ---- which tasks ---- */

static const char *
worker_of(const struct task *task)
{
	return task->phase == TASK_CLAIMED ? task->aux.claim->worker->name : "";
}

static void
list_keep(struct list *list, struct chosen *chosen, const struct task *task)
{
	const struct task **kept;

	if (list->limit && !list->name && chosen->count >= list->limit)
		return;
	if ((kept = array_add(&chosen->tasks, &chosen->count, &chosen->room, sizeof *kept)))
		*kept = task;
	else
		list->failed = true;
}

static bool
is_wanted(const struct list *list, const struct task *task)
{
	return (!*list->worker || !strcmp(worker_of(task), list->worker)) &&
	    (!list->state_count || list_filter_state(list, task_state_word(waiting_state(task))));
}

static int
compare_by_number(const void *a, const void *b)
{
	const struct segment *one = *(const struct segment *const *)a, *other = *(const struct segment *const *)b;

	return one->seg < other->seg ? -1 : one->seg > other->seg;
}

/*
 * Counts all tasks that are wanted, and keeps as many as may be given; all of them if names matter, as these are not
 * known yet. They are kept in the order in which they start: by priority, segment and sequence (task_order()).
 */
static void
choose_queue(struct list *list, const struct queue *queue)
{
	const struct segment **segments = calloc(HASH_COUNT(queue->segments) + 1, sizeof *segments);
	struct chosen chosen[PRIORITY_MAX + 1] = { 0 };
	int count = 0;

	for (const struct segment *segment = queue->segments; segments && segment; segment = segment->hh.next)
		segments[count++] = segment;
	if (count)
		qsort(segments, (size_t)count, sizeof *segments, compare_by_number);
	for (int i = 0; i < count; i++)
		for (uint32_t at = 0; at < segments[i]->task_count; at++) {
			const struct task *task = segments[i]->tasks[at];

			if (!is_wanted(list, task))
				continue;
			list->query.total++;
			list_keep(list, &chosen[task->priority], task);
		}
	for (int priority = PRIORITY_MAX; priority >= PRIORITY_MIN; priority--) {
		for (int i = 0; i < chosen[priority].count; i++)
			list_keep(list, &list->chosen, chosen[priority].tasks[i]);
		free(chosen[priority].tasks);
	}
	list->failed |= !segments;
	free(segments);
}

static void
list_evaluate(void *context)
{
	struct list *list = context;

	for (int i = 0; i < list->chosen.count; i++)
		list->reasons[i] = (uint8_t)tree_snapshot_reason(&list->look, list->chosen.tasks[i]);
}

/* ---- what else is read of them ---- */

static bool
has_own_payload(const struct task *task, char batch[TOKEN_LEN + 1])
{
	return task->whole || !token_is_batch(task->token, batch, NULL);
}

static void
take_batch(struct list *list, int first, const struct zk_reply *reply)
{
	char batch[TOKEN_LEN + 1];
	uint32_t index;

	for (int i = first; i < list->shown_end; i++) {
		const struct task *task = list->chosen.tasks[i];
		struct task_details *shown = &list->shown[i - list->shown_at];

		if (task->segment != list->chosen.tasks[first]->segment || has_own_payload(task, batch) ||
		    strcmp(batch, reply->node.batch) != 0 || !token_is_batch(task->token, NULL, &index) ||
		    index >= (uint32_t)reply->record.batch.count)
			continue;
		shown->ctime_ms = reply->stat.ctime_ms; /* they were created together */
		shown->json_len = reply->record.batch.tasks[index].len;
		shown->json = arena_copy(&list->arena, reply->record.batch.tasks[index].text, shown->json_len);
	}
}

static void
take_task(struct list *list, struct task_details *shown, const struct zk_reply *reply)
{
	shown->ctime_ms = reply->stat.ctime_ms;
	if (!reply->record.bytes.len)
		return;
	shown->json_len = reply->record.bytes.len;
	shown->json = arena_copy(&list->arena, reply->record.bytes.data, shown->json_len);
}

static void
on_payload(void *context, const struct zk_reply *reply)
{
	struct list *list = context;
	struct task_details *shown = &list->shown[(int)reply->arg - list->shown_at];

	if (reply->rc != RC_OK)
		return;
	if (reply->node.kind == NODE_BATCH && !reply->bad)
		take_batch(list, (int)reply->arg, reply);
	else if (reply->node.kind == NODE_TASK)
		take_task(list, shown, reply);
	else if (reply->node.kind == NODE_CLAIM)
		shown->claimed_ms = reply->stat.ctime_ms;
	if (reply->node.kind == NODE_CLAIM && !reply->bad)
		shown->message = arena_string(&list->arena, reply->record.started.message);
}

/* Whether an earlier task in hand asks for this batch. */
static bool
list_batch_before(const struct list *list, int index, const char *batch)
{
	char other[TOKEN_LEN + 1];

	for (int i = index - 1; i >= list->shown_at; i--)
		if (list->chosen.tasks[i]->segment == list->chosen.tasks[index]->segment &&
		    !has_own_payload(list->chosen.tasks[i], other) && !strcmp(other, batch))
			return true;
	return false;
}

/* A batch is read once. */
static void
fetch_payload(struct list *list, struct plan *plan, int i)
{
	const struct task *task = list->chosen.tasks[i];
	char batch[TOKEN_LEN + 1];

	if (task->phase == TASK_CLAIMED)
		plan_get(plan, 0, (uint64_t)i, claim_node(task->aux.claim), REC_STARTED, false);
	if (has_own_payload(task, batch))
		plan_get(plan, 0, (uint64_t)i, task_node(task), REC_BYTES, false);
	else if (!list_batch_before(list, i, batch))
		plan_get(plan, 0, (uint64_t)i, node_batch(task->segment->queue->name, task->segment->seg, batch),
		    REC_BATCH, false);
}

static void
deliver_task(struct list *list, int i)
{
	const struct task *task = list->chosen.tasks[i];
	const struct task_details *shown = &list->shown[i - list->shown_at];
	struct info_room room;
	struct zkq_info info;

	live_task_fill(&info, &room, task, list->reasons[i]);
	info.submitted_ms = shown->ctime_ms;
	info.claimed_ms = shown->claimed_ms;
	info.message = shown->message;
	live_task_fill_dependencies(&info, &list->arena, task);
	info.delayed_until_ms = tree_snapshot_delayed_until(&list->look, task);
	if (task->phase != TASK_CLAIMED)
		info.attempt = (int)task->runs;
	info_of_task(&info, &list->arena, shown->json, shown->json_len);
	if (!list_filter_name(list, info.name))
		list->query.total--;
	else if (!list->limit || list->given < list->limit)
		list_filter_deliver(list, &info);
}

/* ---- steps ---- */

static int
compare_by_name(const void *a, const void *b)
{
	return strcmp((*(const struct queue *const *)a)->name, (*(const struct queue *const *)b)->name);
}

/* The queues that are wanted, or that one. */
static int
find_queues(struct list *list)
{
	const struct tree *tree = tree_snapshot_tree(&list->look);

	list->queues = calloc(HASH_COUNT(tree->queues) + 1, sizeof *list->queues);
	if (!list->queues)
		return ZKQ_ENOMEM;
	for (const struct queue *queue = tree->queues; queue; queue = queue->hh.next) {
		if (queue->gone || (*list->queue && strcmp(queue->name, list->queue) != 0))
			continue;
		if (queue->broken == RC_NOAUTH)
			return ZKQ_ENOAUTH;
		list->queues[list->queue_count++] = queue;
	}
	if (*list->queue && !list->queue_count)
		return ZKQ_ENOQUEUE;
	if (list->queue_count)
		qsort(list->queues, (size_t)list->queue_count, sizeof *list->queues, compare_by_name);
	return ZKQ_OK;
}

/* Tells what else the look has seen. */
static int
list_begin(struct query *query)
{
	struct list *list = (struct list *)query;
	int error = find_queues(list);

	if (error == ZKQ_OK && list->each_worker)
		error = worker_deliver_all(query, list->each_worker);
	if (!list->others.callback)
		query->at = LIST_CHOOSE;
	return error;
}

static int
list_choose(struct query *query)
{
	struct list *list = (struct list *)query;

	query->total = 0; /* of tasks */
	for (int i = 0; list->live && i < list->queue_count; i++)
		choose_queue(list, list->queues[i]);
	list->reasons = calloc((size_t)list->chosen.count + 1, sizeof *list->reasons);
	list->shown = calloc(PAYLOADS_MAX, sizeof *list->shown);
	if (list->failed || !list->reasons || !list->shown)
		return ZKQ_ENOMEM;
	observer_evaluate(list->look.observer, list_evaluate, list);
	return ZKQ_OK;
}

/* Asks for the rest about the next tasks. */
static int
fetch_details(struct query *query)
{
	struct list *list = (struct list *)query;

	list->shown_at = list->shown_end;
	list->shown_end =
	    list->chosen.count - list->shown_at > PAYLOADS_MAX ? list->shown_at + PAYLOADS_MAX : list->chosen.count;
	memset(list->shown, 0, PAYLOADS_MAX * sizeof *list->shown);
	for (int i = list->shown_at; i < list->shown_end && !list->brief; i++)
		fetch_payload(list, &query->reads.plan, i);
	query_request(query, on_payload, query);
	return ZKQ_OK;
}

static int
deliver_live(struct query *query)
{
	struct list *list = (struct list *)query;

	for (int i = list->shown_at; i < list->shown_end; i++)
		deliver_task(list, i);
	bool failed = list->arena.failed;
	arena_reset(&list->arena);
	if (list->shown_end < list->chosen.count)
		query->at = LIST_MORE;
	else if (!list->results)
		query->at = LIST_STEPS;
	return failed ? ZKQ_ENOMEM : ZKQ_OK;
}

static query_step_fn *const steps[] = {
	SNAPSHOT_STEPS,
	[LIST_BEGIN] = list_begin,
	[LIST_COUNTS] = QUEUE_STEPS,
	[LIST_CHOOSE] = list_choose,
	[LIST_MORE] = fetch_details,
	[LIST_LIVE] = deliver_live,
	[LIST_QUEUE] = list_results_fetch_queue,
	[LIST_DATES] = list_results_fetch_dates,
	[LIST_SEGMENT] = list_results_fetch_segment,
	[LIST_RESULTS] = list_results_fetch,
	[LIST_RETRIES] = list_results_fetch_retries,
	[LIST_ENDED] = list_results_deliver,
	[LIST_STEPS] = NULL,
};

/* ---- calls ---- */

static void
free_list(struct query *query)
{
	struct list *list = (struct list *)query;

	tree_snapshot_free_query(query);
	arena_free(&list->arena);
	free(list->states);
	free(list->name);
	free(list->queues);
	free(list->chosen.tasks);
	free(list->reasons);
	free(list->shown);
	free(list->ended);
	free(list->result_segments);
}

static bool
parse_states(struct list *list, const char *const *states)
{
	int count = 0;

	while (states && states[count])
		count++;
	if (!count)
		return true;
	list->states = calloc((size_t)count, sizeof *list->states);
	for (int i = 0; list->states && i < count; i++)
		strncpy(list->states[i], states[i], sizeof list->states[i] - 1);
	list->state_count = count;
	return list->states;
}

/* Of other queues their first tasks are enough to see which workers will be busy. */
static bool
wants_segment(const void *context, const char *queue, uint32_t seg)
{
	const struct list *list = context;

	(void)seg;
	return (list->live || list->others.callback) && !strcmp(queue, list->queue);
}

static bool
options_ok(const struct zkq_list_options *options)
{
	return options->size == sizeof *options && options->limit >= 0 && options->ended_limit >= 0 &&
	    options->newest >= 0 && options->ended >= 0 && options->ended <= 2 &&
	    (!options->queue || queue_name_ok(options->queue)) && (!options->worker || worker_name_ok(options->worker));
}

int
zkq_list(struct zkq *handle, const struct zkq_list_options *options, zkq_info_fn *callback, zkq_done_fn *done,
    void *context)
{
	static const struct zkq_list_options all = { .size = sizeof all };
	struct zkq_list_options known = { .size = 0 };

	if (!options)
		options = &all;
	/* a program built with an earlier zkq.h has no more */
	if (options->size >= offsetof(struct zkq_list_options, each_worker)) {
		memcpy(&known, options, options->size < sizeof known ? options->size : sizeof known);
		known.size = sizeof known;
	}
	options = &known;
	if (!callback || !options_ok(options))
		return ZKQ_EINVAL;
	struct list *list = query_new(sizeof *list, handle, steps, context);
	if (!list)
		return ZKQ_ENOMEM;
	list->query.free = free_list;
	list->query.look = &list->look;
	list->callback = callback;
	list->live = options->ended < 2;
	list->results = options->ended > 0;
	list->only_failed = options->failed;
	list->brief = options->brief && !options->name;
	list->latest = options->latest;
	list->since_ms = options->since_ms;
	list->limit = options->limit;
	list->results_limit = options->ended_limit;
	list->newest = options->newest;
	list->counts = options->counts;
	list->each_worker = options->each_worker;
	list->others = (struct queues){ .only = list->queue, .callback = options->each_queue };
	list->query.queues = &list->others;
	if (list->counts)
		memset(list->counts, 0, sizeof *list->counts);
	if (options->queue)
		memcpy(list->queue, options->queue, strlen(options->queue) + 1);
	if (options->worker)
		memcpy(list->worker, options->worker, strlen(options->worker) + 1);
	if (options->queue || (!list->live && !options->each_queue))
		list->look.conf = (struct observer_conf){ .segments_max = 1, .wants = wants_segment, .context = list };
	list->name = options->name ? strdup(options->name) : NULL;
	if ((options->name && !list->name) || !parse_states(list, options->states)) {
		query_discard(&list->query);
		return ZKQ_ENOMEM;
	}
	list->only_dead = list->state_count == 1 && !strcmp(list->states[0], "dead");
	query_begin(&list->query, done);
	return ZKQ_OK;
}

int
zkq_list_sync(struct zkq *handle, const struct zkq_list_options *options, int timeout_ms, zkq_info_fn *callback,
    void *context, int *total)
{
	return loop_query(handle, zkq_list(handle, options, callback, NULL, context), loop_deadline(timeout_ms), total);
}
