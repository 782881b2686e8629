/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request_apply.h: the actions that fulfil user requests about tasks. request_apply.c chooses an action for each task
 * and batches many tasks into one transaction; end_task.c, update.c, condition.c and order.c implement the actions.
 */
#pragma once

#include "core/leader/txn.h"
#include "core/tree/request.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

/*
 * The callbacks of one kind of action. Ending and updating apply only to unclaimed tasks, orders only to claimed ones,
 * and condition changes to both.
 */
struct request_action {
	struct txn *(*begin)(struct dispatcher *d, txn_done *done);
	/* Adds the operations for one task. */
	void (*add)(struct dispatcher *d, struct txn *txn, const struct request_item *item);
	/*
	 * Called when the transaction has succeeded. The task is either claimed or in TASK_UNREAD; this callback must
	 * advance it to its next phase.
	 */
	void (*applied)(struct dispatcher *d, struct request_item *item);
	/*
	 * Called when an operation for this task has made the transaction fail. Returns true if it has dealt with the
	 * task, or false if the caller must retry.
	 */
	bool (*refused)(struct dispatcher *d, struct request_item *item, const struct zk_reply *reply);
};
extern const struct request_action end_work, update_work, condition_work, order_work;

/* Returns whether the task's payload must be read before its priority or time limit can be changed. */
bool update_wants_text(const struct request_item *item);
/* Returns why the task cannot be updated, or NULL if it can. The payload must have been read. */
const char *update_obstacle(struct dispatcher *d, const struct request_item *item);
/*
 * Returns whether the request needs a transaction that creates or deletes condition znodes of the task, such as a hold
 * or a start time.
 */
bool condition_wanted(const struct request_item *item);
