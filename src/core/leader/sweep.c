/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.c: deletes the children of a znode in batches. If a batch fails or its outcome is unknown, the znode is listed
 * again.
 */
#include "core/leader/sweep.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/leader/txn.h"
#include "core/tree/read.h"
#include "core/util/alloc.h"

#define DELETES_MAX 250 /* znodes removed by one transaction */

#define BATCHES_MAX 8        /* pending transactions per sweep */
#define READS_MAX SHARD_SIZE /* children tested in one sweep */
#define TRIES_MAX 5
#define WORTHWHILE_RATIO 4 /* another sweep is worthwhile if more than one in this many children was deleted */

struct sweep {
	struct node parent_znode;
	struct read *list;
	sweep_test *test;
	sweep_end *end;
	void *owner;
	enum zk_request_kind read_kind;
	enum record_kind record_kind;
	struct read **reads; /* the reads of the children, if there is a test */
	bool *selected;
	int read_count, left, selected_count;
	int total, foreign;
	int out; /* the number of pending transactions */
	int tries;
	uint32_t turn; /* as in struct sweep_conf */
	bool failed, keep_parent, all;
};

static void
forget_reads(struct dispatcher *d, struct sweep *sweep)
{
	for (int i = 0; i < sweep->read_count; i++)
		read_free(d->tree, sweep->reads[i]);
	free(sweep->reads);
	free(sweep->selected);
	sweep->reads = NULL;
	sweep->selected = NULL;
	sweep->read_count = sweep->left = sweep->selected_count = 0;
}

void
sweep_free(struct dispatcher *d, struct sweep *sweep)
{
	if (!sweep)
		return;
	txn_disown(d, sweep);
	forget_reads(d, sweep);
	read_free(d->tree, sweep->list);
	free(sweep);
}

bool
sweep_is_worthwhile(const struct sweep *sweep)
{
	return sweep->selected_count > sweep->read_count / WORTHWHILE_RATIO;
}

static void
sweep_finish(struct dispatcher *d, struct sweep *sweep, bool gone)
{
	sweep->end(d, sweep->owner, gone); /* the callback frees the sweep */
}

static void
restart_sweep(struct dispatcher *d, struct sweep *sweep)
{
	assert(!sweep->out);
	forget_reads(d, sweep);
	if (++sweep->tries > TRIES_MAX) {
		sweep_finish(d, sweep, false);
		return;
	}
	read_want_at(d->tree, sweep->list, d->now_ms + ASK_AGAIN_PAUSE_MS * sweep->tries);
}

static void
on_dir_deleted(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct sweep *sweep = txn->owner;

	if (reply->rc == RC_OK || reply->rc == RC_NONODE)
		sweep_finish(d, sweep, true);
	else
		restart_sweep(d, sweep);
}

static void
delete_dir(struct dispatcher *d, struct sweep *sweep)
{
	assert(!sweep->out && !sweep->foreign);
	if (sweep->keep_parent)
		sweep_finish(d, sweep, false);
	else
		txn_delete(txn_new(d, "sweep", on_dir_deleted, sweep), sweep->parent_znode, ANY_VERSION);
}

static void
on_batch_deleted(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	struct sweep *sweep = txn->owner;

	assert(sweep->out > 0);
	if (reply->rc != RC_OK)
		sweep->failed = true;
	if (--sweep->out)
		return;
	if (sweep->failed)
		restart_sweep(d, sweep);
	else if (sweep->all && !sweep->foreign)
		delete_dir(d, sweep);
	else if (sweep->all || sweep->test)
		sweep_finish(d, sweep, false);
	else {
		sweep->tries = 0; /* continue, because there were more children than the batches could hold */
		read_want(d->tree, sweep->list);
	}
}

/* Sends transactions that delete the nodes. all means that the parent has no other children of zkq's. */
static void
delete_all(struct dispatcher *d, struct sweep *sweep, const struct node *nodes, int count, bool all)
{
	assert(!sweep->out && !sweep->left);
	assert(count <= sweep->total);
	sweep->failed = false;
	sweep->all = all;
	if (!count) {
		if (all && !sweep->foreign)
			delete_dir(d, sweep);
		else
			sweep_finish(d, sweep, false);
		return;
	}
	for (int i = 0; i < count && sweep->out < BATCHES_MAX;) {
		struct txn *txn = txn_new(d, "sweep", on_batch_deleted, sweep);

		for (int k = 0; k < DELETES_MAX && i < count; k++, i++)
			txn_delete(txn, nodes[i], ANY_VERSION);
		sweep->out++;
		if (i < count && sweep->out == BATCHES_MAX)
			sweep->all = false;
	}
}

/* Returns whether the result that a label belongs to is selected or gone. Results precede labels in the reads. */
static bool
is_label_unused(const struct sweep *sweep, const struct node *label)
{
	assert(sweep->turn == 0);
	for (int i = 0; sweep->reads[i]->node.kind == NODE_RESULT; i++)
		if (strcmp(sweep->reads[i]->node.task.token, label->task.token) == 0)
			return sweep->selected[i];
	return true;
}

static void
on_child_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct sweep *sweep = read->owner;
	int selected = 0;

	assert(sweep->test && sweep->left > 0);
	for (int i = 0; i < sweep->read_count; i++)
		if (sweep->reads[i] == read)
			sweep->selected[i] = reply->rc == RC_OK && sweep->test(d, sweep->owner, reply);
	if (--sweep->left)
		return;
	struct node *nodes = arena_alloc(&d->plan->arena, (size_t)sweep->read_count * sizeof *nodes);
	for (int i = 0; i < sweep->read_count; i++) {
		const struct node *node = &sweep->reads[i]->node;

		if (node->kind == NODE_LABEL ? is_label_unused(sweep, node) : sweep->selected[i])
			nodes[selected++] = *node;
	}
	sweep->selected_count = selected;
	delete_all(d, sweep, nodes, selected, selected == sweep->total);
}

static void
read_children(struct dispatcher *d, struct sweep *sweep, const struct node *nodes, int count)
{
	int most = count < READS_MAX ? count : READS_MAX;

	assert(sweep->test && count > 0);
	assert(!sweep->reads && !sweep->read_count);
	sweep->reads = xcalloc((size_t)most, sizeof *sweep->reads);
	sweep->selected = xcalloc((size_t)most, sizeof *sweep->selected);
	for (int i = 0; i < most; i++) {
		const struct node *node = &nodes[(sweep->turn + (uint32_t)i) % (uint32_t)count];
		struct read *read =
		    read_new(d->tree, sweep->read_kind, *node, sweep->record_kind, false, on_child_read, sweep);

		sweep->reads[sweep->read_count++] = read;
		sweep->left++;
		read_want(d->tree, read);
	}
}

static void
on_listed(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct sweep *sweep = read->owner;
	int count = 0;

	assert(sweep->list == read && !sweep->out);
	if (reply->rc != RC_OK) {
		sweep_finish(d, sweep, reply->rc == RC_NONODE);
		return;
	}
	struct node *nodes = arena_alloc(&d->plan->arena, ((size_t)reply->child_count + 1) * sizeof *nodes);
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind != NODE_FOREIGN && reply->children[i].kind != NODE_LABEL)
			nodes[count++] = reply->children[i];
	/* Labels are deleted last, because a failure without its label is missing from lists. */
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_LABEL)
			nodes[count++] = reply->children[i];
	sweep->total = count;
	sweep->foreign = reply->child_count - count;
	if (sweep->test && count)
		read_children(d, sweep, nodes, count);
	else
		delete_all(d, sweep, nodes, count, true);
}

struct sweep *
sweep_new(struct dispatcher *d, const struct sweep_conf *conf)
{
	struct sweep *sweep = xcalloc(1, sizeof *sweep);

	assert(conf->end);
	assert(conf->test || conf->record_kind == REC_NONE);
	sweep->parent_znode = conf->parent_znode;
	sweep->test = conf->test;
	sweep->end = conf->end;
	sweep->owner = conf->owner;
	sweep->read_kind = conf->record_kind == REC_NONE ? REQ_EXISTS : REQ_GET;
	sweep->record_kind = conf->record_kind;
	sweep->turn = conf->turn;
	sweep->keep_parent = conf->keep_parent;
	sweep->list = read_start(d->tree, REQ_LIST, conf->parent_znode, REC_NONE, false, on_listed, sweep);
	return sweep;
}
