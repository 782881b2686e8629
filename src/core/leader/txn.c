/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txn.c: builds the leader's transactions, and routes their replies.
 */
#include "core/leader/txn.h"

#include <assert.h>
#include <stdlib.h>

#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/util/alloc.h"
#include "core/util/array.h"

struct node
txn_own_node(const struct dispatcher *d)
{
	assert(d->own_candidate);
	return node_of_text(NODE_CANDIDATE, "", 0, d->own_candidate);
}

/* Returns whether operations may still be added. txn->multi becomes invalid when the plan reallocates its effects. */
static inline bool
is_open(const struct txn *txn)
{
	return (uintptr_t)txn->multi - (uintptr_t)txn->plan->effects < (size_t)txn->plan->count * sizeof(struct effect);
}

struct txn *
txn_new(struct dispatcher *d, const char *name, txn_done *done, void *owner)
{
	struct tree *tree = d->tree;
	struct txn *txn = xcalloc(1, sizeof *txn);

	assert(d->candidacy == CANDIDACY_LEADING);
	txn->id = ++d->next_txn;
	txn->done = done;
	txn->owner = owner;
	HASH_ADD(hh, d->txns, id, sizeof txn->id, txn);
	txn->plan = d->plan;
	txn->multi = plan_multi(d->plan, name, TAG(TAG_TXN, tree->generation), txn->id);
	txn_check(txn, txn_own_node(d), ANY_VERSION);
	return txn;
}

void
txn_item(struct txn *txn, void *item)
{
	assert(is_open(txn));
	*(void **)array_add(&txn->items, &txn->item_count, &txn->item_room, sizeof item) = item;
	txn->multi->item = txn->item_count - 1;
}

void
txn_no_item(struct txn *txn)
{
	assert(is_open(txn));
	txn->multi->item = -1;
}

void
txn_sign(struct txn *txn, const struct queue *queue)
{
	assert(is_open(txn));
	txn->multi->signing_key = arena_string(&txn->plan->arena, queue->signing_key);
}

void
txn_check(struct txn *txn, struct node node, int32_t version)
{
	assert(is_open(txn));
	add_check(txn->plan, txn->multi, node, version);
}

void
txn_create(struct txn *txn, struct node node, const struct record *record)
{
	assert(is_open(txn));
	add_create(txn->plan, txn->multi, node, 0, record);
}

void
txn_create_next(struct txn *txn, struct node node, const struct record *record)
{
	assert(is_open(txn));
	assert(node.kind == NODE_TASK);
	add_create(txn->plan, txn->multi, node, CREATE_SEQUENCE, record);
}

void
txn_set(struct txn *txn, struct node node, int32_t version, const struct record *record)
{
	assert(is_open(txn));
	add_set(txn->plan, txn->multi, node, version, record);
}

void
txn_delete(struct txn *txn, struct node node, int32_t version)
{
	assert(is_open(txn));
	add_delete(txn->plan, txn->multi, node, version);
}

static void
txn_free(struct dispatcher *d, struct txn *txn)
{
	HASH_DEL(d->txns, txn);
	free(txn->items);
	free(txn);
}

void
txn_free_all(struct dispatcher *d)
{
	struct txn *txn, *next;

	HASH_ITER (hh, d->txns, txn, next)
		txn_free(d, txn);
}

void
txn_reply(struct dispatcher *d, const struct zk_reply *reply)
{
	struct txn *txn;
	uint64_t id = reply->arg;

	HASH_FIND(hh, d->txns, &id, sizeof id, txn);
	if (!txn)
		return;
	assert(d->candidacy == CANDIDACY_LEADING);
	assert(reply->refused.item < txn->item_count);
	txn->multi = NULL;
	d->refused_total += multi_outcome(reply) == MULTI_REFUSED;
	if (reply_refused(reply, OP_CHECK, NODE_CANDIDATE, RC_NONODE)) {
		d->fenced_total++;
		d->deposed = true;
		return;
	}
	if (reply_refused(reply, OP_CHECK, NODE_CANDIDATE, RC_NOAUTH)) {
		read_denied(d->tree, "read its own candidate");
		return;
	}
	if (reply->rc == RC_NOAUTH)
		/* a write to the candidate shows whether the leader has lost all permissions */
		d->tree->record_due = true;
	if (txn->done)
		txn->done(d, txn, reply);
	txn_free(d, txn);
}

void
txn_disown(struct dispatcher *d, const void *owner)
{
	assert(owner);
	for (struct txn *txn = d->txns; txn; txn = txn->hh.next)
		if (txn->owner == owner)
			txn->done = NULL;
}
