/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.c: reads the requests of a queue and finds their tasks.
 */
#include "core/tree/request.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/tree/job.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/request_queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/util/alloc.h"

struct node
request_node(const struct request *request)
{
	return node_of_token(NODE_REQUEST, request->queue->name, request->key.seg, request->key.token);
}

/* ---- freeing requests ---- */

void
request_free_payload(struct tree *tree, struct request_item *item)
{
	if (item->text)
		task_payload_free(tree, item->text);
	free(item->text);
	item->text = NULL;
}

static void
set_stage(struct request_item *item, enum stage stage)
{
	int *unfound = &item->request->queue->requests.unfound;

	*unfound -= item->stage == ITEM_AWAITS_TAIL || item->stage == ITEM_AWAITS_LISTING;
	item->stage = stage;
	*unfound += item->stage == ITEM_AWAITS_TAIL || item->stage == ITEM_AWAITS_LISTING;
	assert(*unfound >= 0);
}

static void
free_items(struct tree *tree, struct request *request)
{
	for (int i = 0; i < request->count; i++) {
		struct request_item *item = &request->items[i];
		struct task *task = item->task;

		assert(!item->out);
		if (item->stage != ITEM_COMPLETE) {
			set_stage(item, ITEM_ATTACHED);
			request_queue_complete(item);
		}
		request_queue_detach(item);
		if (task)
			task_check_requests(tree, task);
	}
	if (!request->own)
		arena_reset(&request->arena);
	free(request->items);
	request->items = NULL;
	request->count = request->left = 0;
}

static void
mark_known(struct tree *tree, struct request *request)
{
	struct requests *requests = &request->queue->requests;

	assert(request->known || requests->unread > 0);
	requests->unread -= !request->known;
	request->known = true;
	if (requests->unread)
		return;
	if (!requests->read && requests->listed)
		requests->read = tree->place_due = true;
	if (requests->again)
		read_want(tree, requests->list);
	requests->again = false;
}

void
request_free(struct tree *tree, struct request *request)
{
	struct requests *requests = &request->queue->requests;

	if (request->gone)
		read_want(tree, requests->list); /* a new request may have the same name */
	mark_known(tree, request);
	free_items(tree, request);
	if (request->touched)
		DL_DELETE(requests->touched, request);
	if (request->own)
		DL_DELETE2(requests->own, request, own_prev, own_next);
	else
		HASH_DEL(requests->all, request);
	read_free(tree, request->get);
	retry_record_free(request->retry_record);
	arena_free(&request->arena);
	free(request->own_reason);
	free(request);
}

/* Cancels the pending reads of a request and frees it. */
static void
abandon_reads(struct tree *tree, struct request *request)
{
	for (int i = 0; i < request->count; i++) {
		request->items[i].out = false;
		request_free_payload(tree, &request->items[i]);
	}
	request_free(tree, request);
}

void
request_end(struct tree *tree, struct queue *queue)
{
	struct requests *requests = &queue->requests;
	struct request *request, *next;

	requests->ending = true;
	HASH_ITER (hh, requests->all, request, next)
		abandon_reads(tree, request);
	while (requests->own)
		abandon_reads(tree, requests->own);
	read_free(tree, requests->list);
	*requests = (struct requests){ 0 };
}

/* ---- task lookup ---- */

/* Attaches the item to its task, or requests the listing that shows whether the task exists. */
static void
find_task(struct tree *tree, struct request_item *item)
{
	struct queue *queue = item->request->queue;
	struct segment *segment = segment_find(queue, item->request->key.seg);
	struct task *task = segment && !segment->gone ? segment_by_token(segment, item->token) : NULL;

	assert(!item->task && item->stage != ITEM_COMPLETE);
	assert(queue->tail);
	if (task) {
		set_stage(item, ITEM_ATTACHED);
		request_queue_attach(item, task);
		if (task->is_job && task->job)
			job_changed(tree, task->job);
		/*
		 * Take the task out of the ready heap, so that it is not assigned before the request has been applied.
		 */
		if (task->phase == TASK_WAITING)
			task_move(tree, task, TASK_UNREAD);
		if (item->stage != ITEM_COMPLETE) /* a later request may already have superseded the item */
			request_queue_add(item);
	} else if (segment && !segment->gone && segment->list) {
		set_stage(item, ITEM_AWAITS_LISTING);
		item->mark = segment->list->sent;
		read_want(tree, segment->list);
	} else {
		set_stage(item, ITEM_AWAITS_TAIL);
		item->mark = queue->tail->sent;
		/* An observer may skip the segment on purpose (queue.partial); no listing would help then. */
		if (!segment || !queue->partial)
			read_want(tree, queue->tail);
	}
}

/* Repeats the lookup of a request's unknown tasks after a new listing of the segment or of tasks/. */
static void
recheck(struct tree *tree, struct request *request)
{
	struct queue *queue = request->queue;
	struct segment *segment = segment_find(queue, request->key.seg);

	for (int i = 0; i < request->count; i++) {
		struct request_item *item = &request->items[i];
		const bool in_list = item->stage == ITEM_AWAITS_LISTING;

		if (!in_list && item->stage != ITEM_AWAITS_TAIL)
			continue;
		const struct read *segment_list = segment ? segment->list : NULL;
		const struct read *listing = in_list ? segment_list : queue->tail;
		bool decided = !listing || listing->answered > item->mark;
		if (segment && !segment->gone && (!in_list || segment_by_token(segment, item->token))) {
			find_task(tree, item);
		} else if (decided || (in_list && segment->gone)) {
			set_stage(item, ITEM_ATTACHED);
			request_queue_complete(item);
		}
	}
}

void
request_run(struct tree *tree)
{
	for (struct queue *queue = tree->queues; queue; queue = queue->hh.next) {
		for (struct request *request = queue->requests.all; request && queue->requests.unfound;
		     request = request->hh.next) {
			const struct segment *segment = segment_find(queue, request->key.seg);

			if (queue->requests.tail_listed || (segment && segment->relisted))
				recheck(tree, request);
		}
		queue->requests.tail_listed = false;
	}
	struct segment *segment;
	DL_FOREACH2 (tree->changed, segment, changed_next)
		segment->relisted = false;
}

/* ---- reading ---- */

static void
handle_withdrawn(struct tree *tree, struct request *request)
{
	request->gone = true;
	if (request->out || request->busy)
		request_queue_touch(request); /* free the request after the pending reply */
	else
		request_free(tree, request);
}

/* Stores a copy of the request's contents, and looks up its tasks. */
static void
store_request(struct tree *tree, struct request *request, const struct rec_request *wanted)
{
	const int count = wanted->task_count ? wanted->task_count : 1;
	const char *token;

	assert(!request->out && !request->busy);
	assert(!request->own);
	free_items(tree, request);
	request->items = xcalloc((size_t)count, sizeof *request->items);
	request->wanted = *wanted;
	request->wanted.by = arena_string(&request->arena, wanted->by);
	request->wanted.reason = arena_string(&request->arena, wanted->reason);
	request->wanted.worker = arena_string(&request->arena, wanted->worker);
	request->wanted.invalid = arena_string(&request->arena, wanted->invalid);
	request->wanted.tasks = NULL;
	snprintf(request->max_running, sizeof request->max_running, "%d", wanted->max_running);
	request->wanted.task_count = 0;
	request->count = request->left = request->written = count;
	for (int i = 0; (token = request_token(wanted, request->key.token, i)); i++) {
		struct request_item *item = &request->items[i];

		*item = (struct request_item){
			.request = request, .stage = ITEM_ATTACHED, .token = arena_string(&request->arena, token)
		};
		find_task(tree, item);
	}
}

static void
on_request_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct request *request = read->owner;
	const bool same = reply->rc == RC_OK && request->known && request->version == reply->stat.version &&
	    request->czxid == reply->stat.czxid;

	assert(request->get == read);
	if (reply->rc == RC_NONODE) {
		handle_withdrawn(tree, request);
		return;
	}
	if (request->out || request->busy) { /* a pending transaction may change the request, so read it again later */
		read_want_at(tree, read, tree->now_ms + ASK_AGAIN_PAUSE_MS);
		return;
	}
	if (reply->rc == RC_OK && !same) {
		request->version = reply->stat.version;
		request->czxid = reply->stat.czxid;
		request->ctime_ms = reply->stat.ctime_ms;
		request->unprotected = reply->unprotected;
		store_request(tree, request, &reply->record.request);
		if (request->wanted.invalid)
			plan_note(tree->plan, NOTE_WARNING,
			    "queue %s: request %u.%s is not valid, so its tasks do not start: %s", request->queue->name,
			    request->key.seg, request->key.token, request->wanted.invalid);
	}
	if (same)
		request_queue_touch(request); /* the request may be complete, and need only be deleted */
	if (reply->rc == RC_UNTRUSTED) {      /* also discard what was read before the znode became untrusted */
		free_items(tree, request);
		request->czxid = 0;
	}
	if (reply->rc != RC_OK) {
		if (!request->logged)
			plan_note(tree->plan, NOTE_WARNING, "queue %s: request %u.%s cannot be read: %s",
			    request->queue->name, request->key.seg, request->key.token, rc_word(reply->rc));
		request->logged = true;
		read_want_at(tree, read, tree->now_ms + REREAD_DELAY_MS);
	}
	mark_known(tree, request);
}

void
request_read(struct tree *tree, struct request *request)
{
	read_want(tree, request->get);
}

void
request_invalidate(struct tree *tree, struct request *request)
{
	assert(!request->own);
	request->queue->requests.unread += request->known;
	request->known = false;
	request_read(tree, request);
}

static struct request *
request_new(struct tree *tree, struct queue *queue, const struct node *node)
{
	struct request *request = xcalloc(1, sizeof *request);

	assert(node->kind == NODE_REQUEST);
	request->queue = queue;
	request->end = STATE_CANCELLED;
	request->key.seg = node->seg;
	strcpy(request->key.token, node->task.token);
	HASH_ADD(hh, queue->requests.all, key, sizeof request->key, request);
	queue->requests.unread++;
	request->get = read_start(tree, REQ_GET, *node, REC_REQUEST, false, on_request_read, request);
	return request;
}

static struct request *
request_find(const struct queue *queue, const struct node *node)
{
	struct request_key key = { .seg = node->seg };
	struct request *request;

	memcpy(key.token, node->task.token, sizeof key.token);
	HASH_FIND(hh, queue->requests.all, &key, sizeof key, request);
	return request;
}

static void
on_requests_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct queue *queue = read->owner;
	struct requests *requests = &queue->requests;
	struct request *request, *next;

	if (queue->gone)
		return;
	requests->listed = true; /* even on error, or no task of the queue would ever be assigned */
	if (reply->rc != RC_OK) {
		if (reply->rc == RC_NONODE)
			queue_incomplete(queue, false);
		else
			plan_note(tree->plan, NOTE_WARNING, "queue %s: its requests cannot be listed: %s", queue->name,
			    rc_word(reply->rc));
		read_want_at(tree, read, tree->now_ms + REREAD_DELAY_MS);
	}
	HASH_ITER (hh, requests->all, request, next)
		request->in_tree = reply->rc != RC_OK && reply->rc != RC_NONODE;
	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++) {
		if (reply->children[i].kind != NODE_REQUEST)
			continue;
		request = request_find(queue, &reply->children[i]);
		if (!request)
			request = request_new(tree, queue, &reply->children[i]);
		request->in_tree = true;
	}
	HASH_ITER (hh, requests->all, request, next)
		if (!request->in_tree && !request->gone)
			handle_withdrawn(tree, request);
	if (!requests->read && !requests->unread)
		requests->read = tree->place_due = true;
}

void
request_start(struct tree *tree, struct queue *queue)
{
	assert(queue->ready);
	if (!queue->requests.list)
		queue->requests.list = read_new(tree, REQ_LIST, node_of_queue(NODE_REQUESTS, queue->name), REC_NONE,
		    true, on_requests_listed, queue);
	read_want(tree, queue->requests.list);
}

void
request_notify(struct tree *tree, struct queue *queue, const struct node *node)
{
	struct request *request = node->kind == NODE_REQUEST ? request_find(queue, node) : NULL;

	if (node->kind == NODE_REQUESTS && queue->requests.unread)
		queue->requests.again = true;
	else if (node->kind == NODE_REQUESTS)
		read_want(tree, queue->requests.list);
	else if (request)
		request_read(tree, request);
}
