/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue_create.c: creates and deletes queues.
 */
#include <string.h>

#include "lib/handle/error.h"
#include "lib/handle/handle.h"
#include "lib/handle/loop.h"
#include "lib/handle/reads.h"

struct queue_operation {
	struct zkq *handle;
	struct arena arena;
	struct reads reads;
	int64_t deadline;
	bool tree;
	enum rc queue, retired, written; /* of the last answers */
	int32_t version, retired_version;
	struct rec_queue conf;
	const char *json;
	size_t json_len;
	bool readable; /* the record */
	bool there[QUEUE_PARTS];
	bool whole, used; /* it has "tasks"; it had tasks, or that is not known */
	uint32_t first;   /* segment of a new queue */
	int64_t held;     /* what there is in it: tasks, results ... */
	struct plan next;
};

static void
on_reply(void *context, const struct zk_reply *reply)
{
	struct queue_operation *work = context;
	struct record record;
	const char *why;

	if (reply->kind == REQ_MULTI) {
		work->written = reply->rc;
	} else if (reply->node.kind == NODE_ROOT) {
		work->tree = reply->rc == RC_OK;
	} else if (reply->node.kind == NODE_RETIRED) {
		work->retired = reply->rc;
		work->first = reply->rc == RC_OK && !reply->bad ? reply->record.tail.tail : 0;
		work->retired_version = reply->stat.version;
	} else if (reply->node.kind == NODE_QUEUE) {
		work->queue = reply->rc;
		work->conf = (struct rec_queue){ 0 };
		work->readable = false;
		if (reply->rc != RC_OK)
			return;
		work->version = reply->stat.version;
		work->json_len = reply->record.bytes.len;
		work->json = arena_copy(&work->arena, reply->record.bytes.data, work->json_len);
		work->readable =
		    work->json && record_decode(&work->arena, REC_QUEUE, work->json, work->json_len, &record, &why);
		if (work->readable)
			work->conf = record.queue;
	}
}

/* The queue's record, and with it whether there is a tree. */
static int
read_queue_record(struct queue_operation *work, const char *name)
{
	plan_exists(&work->reads.plan, 0, 0, node_plain(NODE_ROOT), false);
	plan_get(&work->reads.plan, 0, 0, node_of_queue(NODE_QUEUE, name), REC_BYTES, false);
	plan_get(&work->reads.plan, 0, 0, node_of_queue(NODE_RETIRED, name), REC_TAIL, false);
	int error = loop_read(work->handle, &work->reads, on_reply, work, work->deadline);
	if (error != ZKQ_OK)
		return error;
	if (work->queue != RC_OK && work->queue != RC_NONODE)
		return error_of_rc(work->queue);
	return work->tree ? ZKQ_OK : ZKQ_ENOTREE;
}

static int
run_request(struct queue_operation *work)
{
	return loop_read(work->handle, &work->reads, on_reply, work, work->deadline);
}

static int
finish(struct queue_operation *work, int error)
{
	reads_free(&work->reads);
	plan_free(&work->next);
	arena_free(&work->arena);
	return error;
}

/* ---- its beginning ---- */

/*
 * Notes which folders there are, and whether they were ever used: if no child was ever created in a folder, its pzxid
 * is that of its own creation.
 */
static void
on_part(void *context, const struct zk_reply *reply)
{
	struct queue_operation *work = context;
	const struct znode_stat *stat = &reply->stat;

	if (reply->node.kind == NODE_TASKS)
		work->whole = reply->rc != RC_NONODE;
	for (int i = 0; i < QUEUE_PARTS; i++) {
		const struct node part = queue_part(reply->node.queue, i);

		if (part.kind != reply->node.kind || reply->rc == RC_NONODE)
			continue;
		work->there[i] = true;
		if (reply->rc != RC_OK || (part.kind != NODE_INBOX && (stat->children || stat->pzxid != stat->czxid)))
			work->used = true;
	}
}

/*
 * Whether the existing queue is one that somebody began to make by hand: it has no folder "tasks", and never had a task
 * except in its inbox. Only such a queue can be completed without losing anything or using an id twice.
 */
static int
inspect_parts(struct queue_operation *work, const char *name)
{
	work->whole = work->used = false;
	plan_sync(&work->reads.plan, 0, 0, node_of_queue(NODE_QUEUE, name)); /* what was made just now, too */
	plan_exists(&work->reads.plan, 0, 0, node_of_queue(NODE_TASKS, name), false);
	for (int i = 0; i < QUEUE_PARTS; i++)
		plan_exists(&work->reads.plan, 0, 0, queue_part(name, i), false);
	int error = loop_read(work->handle, &work->reads, on_part, work, work->deadline);
	if (error != ZKQ_OK)
		return error;
	return work->whole || work->used || (work->json_len && !work->readable) ? ZKQ_EEXIST : ZKQ_OK;
}

static void
add_config(struct queue_operation *work, struct zk_request *multi, const char *name)
{
	struct plan *plan = &work->reads.plan;
	struct node queue = node_of_queue(NODE_QUEUE, name);
	struct record config = { .kind = REC_QUEUE,
		.queue = { .retain_age_ms = RETAIN_AGE_MS,
		    .retain_count = RETAIN_COUNT,
		    .retain_bytes = RETAIN_BYTES,
		    .waiting_max = WAITING_DEFAULT_MAX } };

	if (work->queue == RC_NONODE)
		add_create(plan, multi, queue, 0, &config);
	else if (!work->json_len)
		add_set(plan, multi, queue, work->version, &config);
	else
		add_check(plan, multi, queue, work->version);
}

/* Makes the queue in one transaction, so that nobody ever sees a part of it. */
static void
plan_queue(struct queue_operation *work, const char *name)
{
	static const enum node_kind firsts[] = { NODE_SEGMENT, NODE_RETRY_SEG, NODE_DONE_SEG, NODE_DEAD_SEG };
	struct record tail = { .kind = REC_TAIL, .tail.tail = work->first };
	struct plan *plan = &work->reads.plan;
	struct zk_request *multi = plan_multi(plan, "create-queue", 0, 0);

	add_config(work, multi, name);
	add_create(plan, multi, node_of_queue(NODE_TASKS, name), 0, &tail);
	for (int i = 0; i < QUEUE_PARTS; i++)
		if (!work->there[i])
			add_create(plan, multi, queue_part(name, i), 0, NULL);
	for (size_t i = 0; i < sizeof firsts / sizeof *firsts; i++)
		add_create(plan, multi, node_of_segment(firsts[i], name, work->first), 0, NULL);
	if (work->retired == RC_OK) /* of the one before: it must be what was read */
		add_check(plan, multi, node_of_queue(NODE_RETIRED, name), work->retired_version);
}

static int
create_queue(struct queue_operation *work, const char *name)
{
	int error;

	do {
		memset(work->there, 0, sizeof work->there);
		error = read_queue_record(work, name);
		if (error != ZKQ_OK)
			return error;
		if (work->conf.deleted || work->conf.deleting)
			return ZKQ_EBUSY;
		if (work->queue == RC_OK && (error = inspect_parts(work, name)) != ZKQ_OK)
			return error;
		if (work->retired != RC_OK && work->retired != RC_NONODE)
			return error_of_rc(work->retired);
		plan_queue(work, name);
		error = run_request(work);
		if (error != ZKQ_OK)
			return error;
		/*
		 * Tries again if a record was written meanwhile, or if the queue was made meanwhile or our server did
		 * not know it yet.
		 */
	} while (work->written == RC_BADVERSION || (work->written == RC_NODEEXISTS && work->queue == RC_NONODE));
	return work->written == RC_NODEEXISTS ? ZKQ_EEXIST
	    : work->written == RC_NONODE      ? ZKQ_ENOTREE
	    : work->written == RC_UNKNOWN     ? ZKQ_EUNKNOWN
					      : error_of_rc(work->written);
}

int
zkq_queue_create_sync(struct zkq *handle, const char *name, int timeout_ms)
{
	struct queue_operation work = { .handle = handle, .deadline = loop_deadline(timeout_ms) };

	if (handle->inside || !name || !queue_name_ok(name))
		return ZKQ_EINVAL;
	return finish(&work, create_queue(&work, name));
}

/* ---- its end ---- */

static void
on_held(void *context, const struct zk_reply *reply)
{
	struct queue_operation *work = context;
	bool folder =
	    reply->node.kind == NODE_TASKS || reply->node.kind == NODE_DONE_ALL || reply->node.kind == NODE_DEAD_ALL;

	if (reply->rc != RC_OK)
		return;
	if (!folder) {
		work->held += reply->stat.children;
		return;
	}
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind != NODE_STRANGER)
			plan_exists(&work->next, 0, 0, reply->children[i], false);
}

/* ZKQ_EBUSY if anything is in the queue: live tasks, tasks in the inbox, results, dead letters or schedules. */
static int
count_held(struct queue_operation *work, const char *name)
{
	static const enum node_kind kinds[] = { NODE_TASKS, NODE_DONE_ALL, NODE_DEAD_ALL };
	struct plan *plan = &work->reads.plan, used;

	work->held = 0;
	plan_exists(plan, 0, 0, node_of_queue(NODE_INBOX, name), false);
	plan_exists(plan, 0, 0, node_of_queue(NODE_SCHEDULES, name), false);
	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
		plan_list(plan, 0, 0, node_of_queue(kinds[i], name), false);
	int error = loop_read(work->handle, &work->reads, on_held, work, work->deadline);
	if (error != ZKQ_OK)
		return error;
	used = *plan;
	*plan = work->next;
	work->next = used;
	error = loop_read(work->handle, &work->reads, on_held, work, work->deadline);
	return error != ZKQ_OK ? error : work->held ? ZKQ_EBUSY : ZKQ_OK;
}

static int
mark_deleting(struct queue_operation *work, const char *name, bool force)
{
	const char *text = queue_text_deleting(&work->arena, work->json, force, work->handle->by, link_wall_ms());

	if (!text)
		return work->arena.failed ? ZKQ_ENOMEM : ZKQ_EINVAL;
	struct record record = { .kind = REC_BYTES, .bytes = { text, strlen(text) } };
	struct plan *plan = &work->reads.plan;
	add_set(plan, plan_multi(plan, "configure", 0, 0), node_of_queue(NODE_QUEUE, name), work->version, &record);
	return run_request(work);
}

static int
delete_queue(struct queue_operation *work, const char *name, bool force)
{
	bool marked = false;
	int error;

	for (;;) {
		error = read_queue_record(work, name);
		if (error != ZKQ_OK)
			return marked && error == ZKQ_EUNREACHABLE ? ZKQ_ETIMEOUT : error;
		if (work->queue == RC_NONODE)
			return marked ? ZKQ_OK : ZKQ_ENOQUEUE;
		bool done = work->conf.deleted || (work->conf.deleting && (work->conf.delete_force || !force));
		if (!done && !force && (error = count_held(work, name)) != ZKQ_OK)
			return error;
		if (!done && (error = mark_deleting(work, name, force)) != ZKQ_OK)
			return error;
		if (!done && work->written != RC_OK && work->written != RC_BADVERSION && work->written != RC_UNKNOWN &&
		    work->written != RC_NONODE)
			return error_of_rc(work->written);
		marked |= done || work->written == RC_OK;
		if (link_now_ms() >= work->deadline)
			return ZKQ_ETIMEOUT;
		loop_wait_briefly(work->handle, work->deadline);
	}
}

int
zkq_queue_delete_sync(struct zkq *handle, const char *name, int force, int timeout_ms)
{
	struct queue_operation work = { .handle = handle, .deadline = loop_deadline(timeout_ms) };

	if (handle->inside || !name || !queue_name_ok(name))
		return ZKQ_EINVAL;
	return finish(&work, delete_queue(&work, name, force));
}
