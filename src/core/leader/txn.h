/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txn.h: the leader's transactions, which ZooKeeper applies atomically. Every write of the leader is one. Each begins
 * with a check that the leader's candidate znode still exists, which fences a deposed leader.
 */
#pragma once

#include "core/leader/leader.h"

/*
 * Called with the reply, after which txn is freed. reply_refused() identifies the operation that failed. Not called if
 * the leader has been deposed.
 */
typedef void txn_done(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply);

struct txn {
	uint64_t id;
	UT_hash_handle hh;
	struct plan *plan;
	struct zk_request *multi; /* valid only until the next effect is added to the plan */
	txn_done *done;
	void *owner;
	void **items; /* from txn_item(); the transaction owns the array, but not the items */
	int item_count, item_room;
	bool flag; /* for the caller's use */
};

struct node txn_own_node(const struct dispatcher *d); /* returns this dispatcher's candidate znode */
/*
 * Adds a transaction to the current plan. name is its name under "Transactions" in PROTOCOL.md. done may be NULL if the
 * outcome does not matter.
 */
struct txn *txn_new(struct dispatcher *d, const char *name, txn_done *done, void *owner);
/*
 * Associates the operations added from now on with item. If one of them fails, reply->refused.item is the item's index
 * in txn->items.
 */
void txn_item(struct txn *txn, void *item);
/* Associates the operations added from now on with no item. */
void txn_no_item(struct txn *txn);
/*
 * Signs the tasks and hook records that are added from now on with the queue's key. None of their commands may come
 * from a znode that a worker can write, unless it has been verified.
 */
void txn_sign(struct txn *txn, const struct queue *queue);
/*
 * Each of these adds one operation. version is the required data version, or ANY_VERSION. record is NULL for no data;
 * the strings that it points to must live as long as the plan.
 */
void txn_check(struct txn *txn, struct node node, int32_t version);
void txn_create(struct txn *txn, struct node node, const struct record *record);
/* Creates a sequential znode: ZooKeeper appends a sequence number to the name. */
void txn_create_next(struct txn *txn, struct node node, const struct record *record);
void txn_set(struct txn *txn, struct node node, int32_t version, const struct record *record);
void txn_delete(struct txn *txn, struct node node, int32_t version);

void txn_reply(struct dispatcher *d, const struct zk_reply *reply);
/* Cancels the callbacks of the owner's pending transactions. Call this before the owner is freed. */
void txn_disown(struct dispatcher *d, const void *owner);
void txn_free_all(struct dispatcher *d);
