/* SPDX-License-Identifier: Apache-2.0 */
/*
 * read.c: scheduling, sending and retrying of reads.
 */
#include "core/tree/read.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

#include "core/util/alloc.h"

struct read *
read_new(struct tree *tree, enum zk_request_kind kind, struct node node, enum record_kind record_kind, bool watch,
    read_callback *callback, void *owner)
{
	struct read *read = xcalloc(1, sizeof *read);

	assert(kind == REQ_GET || kind == REQ_LIST || kind == REQ_EXISTS);
	assert(kind == REQ_GET || record_kind == REC_NONE);
	assert(callback);
	read->kind = kind;
	read->node = node;
	read->node.text = read->text = xstrdup(node.text);
	read->record_kind = record_kind;
	read->watch = watch;
	read->callback = callback;
	read->owner = owner;
	read->id = ++tree->next_id;
	HASH_ADD(hh, tree->reads, id, sizeof read->id, read);
	return read;
}

static void
enqueue(struct tree *tree, struct read *read)
{
	assert(read->dirty && !read->queued && !read->busy);
	read->queued = true;
	if (read->late || !tree->send_queue_late)
		DL_APPEND(tree->send_queue, read);
	else
		DL_PREPEND_ELEM(tree->send_queue, tree->send_queue_late, read);
	if (read->late && !tree->send_queue_late)
		tree->send_queue_late = read;
}

static void
dequeue(struct tree *tree, struct read *read)
{
	assert(read->queued);
	if (read == tree->send_queue_late)
		tree->send_queue_late = read->next;
	DL_DELETE(tree->send_queue, read);
	read->queued = false;
}

void
read_set_late(struct tree *tree, struct read *read, bool late)
{
	const bool queued = read->queued;

	if (read->late == late)
		return;
	if (queued)
		dequeue(tree, read);
	read->late = late;
	if (queued)
		enqueue(tree, read);
}

static void
set_denied(struct tree *tree, struct read *read, bool denied)
{
	assert(!read->denied || tree->denied > 0);
	tree->denied += denied - read->denied;
	tree->known_due |= denied != read->denied;
	read->denied = denied;
}

void
read_free(struct tree *tree, struct read *read)
{
	if (!read)
		return;
	assert(!read->busy || tree->reads_out > 0);
	if (read->queued)
		dequeue(tree, read);
	if (read->busy)
		tree->reads_out--;
	set_denied(tree, read, false);
	HASH_DEL(tree->reads, read);
	free(read->text);
	free(read);
}

void
read_free_all(struct tree *tree)
{
	struct read *read, *next;

	HASH_ITER (hh, tree->reads, read, next)
		read_free(tree, read);
	tree->reads_out = 0;
	assert(tree->reads_out == 0 && tree->denied == 0);
	assert(!tree->send_queue && !tree->send_queue_late);
}

void
read_want(struct tree *tree, struct read *read)
{
	if (!read)
		return;
	read->dirty = true;
	if (!read->busy && !read->queued)
		enqueue(tree, read);
}

struct read *
read_start(struct tree *tree, enum zk_request_kind kind, struct node node, enum record_kind record_kind, bool watch,
    read_callback *callback, void *owner)
{
	struct read *read = read_new(tree, kind, node, record_kind, watch, callback, owner);

	read_want(tree, read);
	return read;
}

void
read_postpone(struct read *read, int64_t at_ms)
{
	if (read && read->not_before_ms < at_ms)
		read->not_before_ms = at_ms;
}

void
read_want_at(struct tree *tree, struct read *read, int64_t at_ms)
{
	read_postpone(read, at_ms);
	read_want(tree, read);
}

static void
read_send(struct tree *tree, struct read *read)
{
	const uint32_t tag = TAG_OF_READ(tree);
	const bool watch = read->watch && !tree->once;

	assert(tree->connected);
	assert(read->dirty && !read->busy);
	assert(read->not_before_ms <= tree->now_ms);
	dequeue(tree, read);
	read->dirty = false;
	read->busy = true;
	read->sent++;
	tree->reads_out++;
	if (read->kind == REQ_GET)
		plan_get(tree->plan, tag, read->id, read->node, read->record_kind, watch)->signing_key =
		    arena_string(&tree->plan->arena, read->signing_key);
	else if (read->kind == REQ_LIST)
		plan_list(tree->plan, tag, read->id, read->node, watch);
	else
		plan_exists(tree->plan, tag, read->id, read->node, watch);
}

bool
read_idle(const struct tree *tree)
{
	if (tree->reads_out)
		return false;
	for (const struct read *read = tree->send_queue; read; read = read->next)
		if (read->not_before_ms <= tree->now_ms)
			return false;
	return true;
}

bool
read_all_answered(const struct tree *tree)
{
	for (const struct read *read = tree->reads; read; read = read->hh.next)
		if (read->answered != read->sent)
			return false;
	return true;
}

void
read_run(struct tree *tree)
{
	if (!tree->connected)
		return;
	for (struct read *read = tree->send_queue, *next; read; read = next) {
		next = read->next;
		if (tree->reads_out >= (read->late ? LATE_READS_MAX : tree->reads_max))
			return;
		if (read->not_before_ms > tree->now_ms)
			plan_wake(tree->plan, read->not_before_ms);
		else
			read_send(tree, read);
	}
}

void
read_reply(struct tree *tree, const struct zk_reply *reply)
{
	struct read *read;
	uint64_t id = reply->arg;

	HASH_FIND(hh, tree->reads, &id, sizeof id, read);
	if (!read)
		return;
	assert(read->busy && !read->queued);
	assert(read->answered < read->sent);
	assert(tree->reads_out > 0);
	read->busy = false;
	tree->reads_out--;
	/*
	 * Retry after an inconclusive reply. That includes an unrecognized error, which an overloaded server may
	 * return.
	 */
	if (reply->rc == RC_UNKNOWN || reply->rc == RC_NOTSENT || reply->rc == RC_OTHER) {
		read_want_at(tree, read, tree->now_ms + ASK_AGAIN_PAUSE_MS);
		return;
	}
	if (reply->rc == RC_NOAUTH && read->essential) {
		read_denied(tree, read->essential);
		return;
	}
	if (read->kind == REQ_LIST && !tree->once)
		read->not_before_ms = tree->now_ms + list_pause_ms(reply->child_count);
	if (read->kind == REQ_GET && reply->rc == RC_OK)
		clock_learn_upper_bound(tree, read, reply);
	read->answered = read->sent;
	set_denied(tree, read, reply->rc == RC_NOAUTH || (reply->rc == RC_UNTRUSTED && read->node.kind == NODE_QUEUE));
	read->callback(tree, read, reply);
	HASH_FIND(hh, tree->reads, &id, sizeof id, read);
	if (read && read->dirty && !read->busy && !read->queued)
		enqueue(tree, read);
}

/* ---- invalidation of the tree ---- */

void
read_abandon(struct tree *tree, const char *why)
{
	assert(why);
	tree->abandon_reason = why;
}

void
read_denied(struct tree *tree, const char *what)
{
	read_abandon(tree, what);
	tree->refused = true;
}

void
read_queue_recreated(struct tree *tree, const char *queue)
{
	read_abandon(tree,
	    arena_printf(&tree->plan->arena,
		"queue %s, or a part of it, was deleted and created again; reloading the cluster state", queue));
}

bool
read_same(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	bool same = !read->czxid || read->czxid == reply->stat.czxid;

	assert(reply->rc == RC_OK);
	read->czxid = reply->stat.czxid;
	if (!same)
		read_queue_recreated(tree, read->node.queue);
	return same;
}
