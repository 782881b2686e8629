/* SPDX-License-Identifier: Apache-2.0 */
/*
 * limit.c: reads and watches the znodes below limits/.
 */
#include "core/tree/limit.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/tree/read.h"
#include "core/util/alloc.h"

struct limit_set {
	char name[QUEUE_NAME_MAX + 1];
	UT_hash_handle hh;
	struct read *read;
	bool in_tree, known;
	int64_t max;
};

static void
limit_free(struct tree *tree, struct limit_set *limit)
{
	read_free(tree, limit->read);
	HASH_DEL(tree->limits, limit);
	free(limit);
}

static const char *
describe_error(const struct zk_reply *reply)
{
	if (reply->rc != RC_OK)
		return rc_word(reply->rc);
	return reply->stat.version > 0 ? "its znode was modified directly" : "not a limit record";
}

/*
 * An unreadable limit counts as not set, so each task's own value applies. zkq changes a limit by deleting and
 * recreating its znode, so data that was modified in place is not from zkq, and the previous value is kept.
 */
static void
on_limit_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct limit_set *limit = read->owner;

	assert(limit->read == read);
	tree->place_due = true;
	if (reply->rc == RC_NONODE) {
		limit_free(tree, limit);
		return;
	}
	if (limit->known && reply->rc == RC_OK && reply->stat.version > 0) {
		plan_note(tree->plan, NOTE_WARNING,
		    "limit %s: ignoring a direct change of its znode; the limit stays at %lld; use zkq limit set",
		    limit->name, (long long)limit->max);
		return;
	}
	limit->known = reply->rc == RC_OK && !reply->bad;
	limit->max = limit->known ? reply->record.limit.max : 0;
	if (limit->known)
		return;
	plan_note(tree->plan, NOTE_WARNING, "limit %s: ignored: %s; the values in the tasks apply", limit->name,
	    describe_error(reply));
	if (reply->rc != RC_OK)
		read_want_at(tree, read, tree->now_ms + REREAD_DELAY_MS);
}

static struct limit_set *
limit_new(struct tree *tree, const char *name)
{
	struct limit_set *limit = xcalloc(1, sizeof *limit);

	memcpy(limit->name, name, strlen(name) + 1);
	HASH_ADD_STR(tree->limits, name, limit);
	limit->read = read_start(tree, REQ_GET, node_of_queue(NODE_LIMIT, name), REC_LIMIT, true, on_limit_read, limit);
	return limit;
}

static void
on_limits_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct limit_set *limit, *next;

	assert(tree->limit_list == read);
	if (reply->rc != RC_OK) {
		/* The parent znode is missing or unreadable. Do not block assignment; retry later. */
		tree->limits_listed = true;
		tree->place_due = true;
		read_want_at(tree, read, tree->now_ms + REREAD_DELAY_MS);
		return;
	}
	HASH_ITER (hh, tree->limits, limit, next)
		limit->in_tree = false;
	for (int i = 0; i < reply->child_count; i++) {
		const char *name = reply->children[i].queue;

		if (reply->children[i].kind != NODE_LIMIT)
			continue;
		HASH_FIND_STR(tree->limits, name, limit);
		if (!limit)
			limit = limit_new(tree, name);
		limit->in_tree = true;
	}
	HASH_ITER (hh, tree->limits, limit, next)
		if (!limit->in_tree)
			limit_free(tree, limit);
	tree->limits_listed = true;
	tree->place_due = true;
}

void
limit_start(struct tree *tree)
{
	assert(!tree->limit_list && !tree->limits);
	tree->limit_list = read_start(tree, REQ_LIST, node_plain(NODE_LIMITS), REC_NONE, true, on_limits_listed, NULL);
}

void
limit_end(struct tree *tree)
{
	struct limit_set *limit, *next;

	HASH_ITER (hh, tree->limits, limit, next)
		limit_free(tree, limit);
	tree->limit_list = NULL; /* freed by read_free_all() */
	tree->limits_listed = false;
}

void
limit_notify(struct tree *tree, const struct node *node)
{
	struct limit_set *limit;

	assert(node->kind == NODE_LIMITS || node->kind == NODE_LIMIT);
	if (node->kind == NODE_LIMITS) {
		read_want(tree, tree->limit_list);
		return;
	}
	HASH_FIND_STR(tree->limits, node->queue, limit);
	if (limit)
		read_want(tree, limit->read);
}

bool
limit_fill_round(const struct tree *tree, struct round *round, struct arena *arena)
{
	struct round_limit *limits = arena_alloc(arena, (HASH_COUNT(tree->limits) + 1) * sizeof *limits);

	round->limits = limits;
	round->limit_count = 0;
	for (struct limit_set *limit = tree->limits; limit; limit = limit->hh.next) {
		struct round_limit *one = &limits[round->limit_count];

		if (!limit->read->sent || (!limit->known && limit->read->busy))
			return false;
		if (!limit->known)
			continue;
		memcpy(one->name, limit->name, sizeof one->name);
		one->max = limit->max;
		round->limit_count++;
	}
	return tree->limits_listed;
}
