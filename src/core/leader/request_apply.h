/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request_apply.h: how what people ask of tasks is done. request_apply.c goes through it and sends what is ready, many
 * tasks in one transaction; end_task.c, update.c, condition.c and order.c say what that is.
 */
#pragma once

#include "core/leader/txn.h"
#include "core/tree/request.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

/* One way to do something about a task that no worker has, or, of a condition, that one has. */
struct request_action {
	struct txn *(*begin)(struct dispatcher *d, txn_done *done);
	/* Adds the operations for one task. */
	void (*add)(struct dispatcher *d, struct txn *txn, const struct request_item *asked);
	/* They were applied. The task is in no phase, or has a claim: says what becomes of it. */
	void (*applied)(struct dispatcher *d, struct request_item *asked);
	/* One of them was refused. False: the task is looked at again; else it has been said what becomes of it. */
	bool (*refused)(struct dispatcher *d, struct request_item *asked, const struct zk_reply *reply);
};
extern const struct request_action end_work, update_work, condition_work, order_work;

/* Whether the text of the task must be read before its priority or time limit is changed. */
bool update_wants_text(const struct request_item *asked);
/* Why it cannot be changed, or NULL; when the text has been read. */
const char *update_obstacle(struct dispatcher *d, const struct request_item *asked);
/* Whether a condition is missing that is asked for, or one is there that is to go. */
bool condition_wanted(const struct request_item *asked);
