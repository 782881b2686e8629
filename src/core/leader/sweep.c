/* SPDX-License-Identifier: Apache-2.0 */
/* One sweep of a queue at a time; when the outcome of a batch is lost, the folder is listed again. */
#include "core/leader/sweep.h"

#include <assert.h>
#include <stdlib.h>

#include "core/leader/txn.h"
#include "core/tree/read.h"
#include "core/util/alloc.h"

#define DELETES_MAX 250 /* znodes removed by one transaction */

#define BATCHES_MAX 8        /* transactions of one sweep that are out */
#define READS_MAX SHARD_SIZE /* children looked at in one sweep */
#define TRIES_MAX 5
#define PAYING_SHARE 4 /* one of so many removed: there is more to be found */

struct sweep {
	struct node folder;
	struct read *list;
	sweep_test *test;
	sweep_end *end;
	void *owner;
	enum zk_request_kind read_kind;
	enum record_kind record_kind;
	struct read **reads; /* of the children, when there is a test */
	bool *doomed;
	int read_count, left, doomed_count;
	int total, strangers;
	int out; /* transactions */
	int tries;
	uint32_t turn; /* which children of a long folder are looked at */
	bool failed, keep_folder, all;
};

static void
forget_reads(struct dispatcher *d, struct sweep *sweep)
{
	for (int i = 0; i < sweep->read_count; i++)
		read_free(d->tree, sweep->reads[i]);
	free(sweep->reads);
	free(sweep->doomed);
	sweep->reads = NULL;
	sweep->doomed = NULL;
	sweep->read_count = sweep->left = sweep->doomed_count = 0;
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
	return sweep->doomed_count > sweep->read_count / PAYING_SHARE;
}

static void
sweep_finish(struct dispatcher *d, struct sweep *sweep, bool gone)
{
	sweep->end(d, sweep->owner, gone); /* frees it */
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
	assert(!sweep->out && !sweep->strangers);
	if (sweep->keep_folder)
		sweep_finish(d, sweep, false);
	else
		txn_delete(txn_new(d, "sweep", on_dir_deleted, sweep), sweep->folder, ANY_VERSION);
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
	else if (sweep->all && !sweep->strangers)
		delete_dir(d, sweep);
	else if (sweep->all || sweep->test)
		sweep_finish(d, sweep, false);
	else {
		sweep->tries = 0; /* it goes on: more than could be out at once */
		read_want(d->tree, sweep->list);
	}
}

/* Sends the deletes of nodes; all: nothing else is left in the folder. */
static void
delete_all(struct dispatcher *d, struct sweep *sweep, const struct node *nodes, int count, bool all)
{
	assert(!sweep->out && !sweep->left);
	assert(count <= sweep->total);
	sweep->failed = false;
	sweep->all = all;
	if (!count) {
		if (all && !sweep->strangers)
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

static void
on_child_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct sweep *sweep = read->owner;
	int doomed = 0;

	assert(sweep->test && sweep->left > 0);
	for (int i = 0; i < sweep->read_count; i++)
		if (sweep->reads[i] == read)
			sweep->doomed[i] = reply->rc == RC_OK && sweep->test(d, sweep->owner, reply);
	if (--sweep->left)
		return;
	struct node *nodes = arena_alloc(&d->plan->arena, (size_t)sweep->read_count * sizeof *nodes);
	for (int i = 0; i < sweep->read_count; i++)
		if (sweep->doomed[i])
			nodes[doomed++] = sweep->reads[i]->node;
	sweep->doomed_count = doomed;
	delete_all(d, sweep, nodes, doomed, doomed == sweep->total);
}

static void
read_children(struct dispatcher *d, struct sweep *sweep, const struct node *nodes, int count)
{
	int most = count < READS_MAX ? count : READS_MAX;

	assert(sweep->test && count > 0);
	assert(!sweep->reads && !sweep->read_count);
	sweep->reads = xcalloc((size_t)most, sizeof *sweep->reads);
	sweep->doomed = xcalloc((size_t)most, sizeof *sweep->doomed);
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
		if (reply->children[i].kind != NODE_STRANGER)
			nodes[count++] = reply->children[i];
	sweep->total = count;
	sweep->strangers = reply->child_count - count;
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
	sweep->folder = conf->folder;
	sweep->test = conf->test;
	sweep->end = conf->end;
	sweep->owner = conf->owner;
	sweep->read_kind = conf->record_kind == REC_NONE ? REQ_EXISTS : REQ_GET;
	sweep->record_kind = conf->record_kind;
	sweep->turn = conf->turn;
	sweep->keep_folder = conf->keep_folder;
	sweep->list = read_start(d->tree, REQ_LIST, conf->folder, REC_NONE, false, on_listed, sweep);
	return sweep;
}
