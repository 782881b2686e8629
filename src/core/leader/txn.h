/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txn.h: a transaction of a leader: operations of which ZooKeeper applies all or none, begun with the check that the
 * own candidate is still there. All that a leader writes goes this way.
 */
#pragma once

#include "core/leader/leader.h"

/* It is answered. What was refused: reply_refused(). */
typedef void txn_done(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply);

struct txn {
	uint64_t id;
	UT_hash_handle hh;
	struct plan *plan;
	struct zk_request *multi; /* valid while it is being made, until the next effect is appended */
	txn_done *done;
	void *owner;
	void **items; /* of any kind, owned as an array */
	int item_count, item_room;
	bool flag; /* of whoever made it */
};

struct node txn_own_node(const struct dispatcher *d); /* the candidate */
/* name is that in zkq-znodes(7), TRANSACTIONS. done may be NULL if the outcome does not matter. */
struct txn *txn_new(struct dispatcher *d, const char *name, txn_done *done, void *owner);
/* The operations that are added from here on are about this item. */
void txn_item(struct txn *txn, void *item);
/* ... about none. */
void txn_no_item(struct txn *txn);
/*
 * Each adds one operation. version: ANY_VERSION, or that which the data must have. record: NULL = no data; it must live
 * as long as the plan.
 */
void txn_check(struct txn *txn, struct node node, int32_t version);
void txn_create(struct txn *txn, struct node node, const struct record *record);
/* ZooKeeper appends a sequence number */
void txn_create_next(struct txn *txn, struct node node, const struct record *record);
void txn_set(struct txn *txn, struct node node, int32_t version, const struct record *record);
void txn_delete(struct txn *txn, struct node node, int32_t version);

void txn_reply(struct dispatcher *d, const struct zk_reply *reply);
/* The owner is freed: what comes of transactions of its that are out does not matter any more. */
void txn_disown(struct dispatcher *d, const void *owner);
void txn_free_all(struct dispatcher *d);
