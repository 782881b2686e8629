/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request_queue.h: what is asked of a task, in order, and which of that is to be looked at next. Whoever leads goes
 * through it: core/leader/request_apply.c.
 */
#pragma once

#include "core/tree/request.h"

struct task;

/* It is to be looked at. */
void request_queue_add(struct request_item *asked);
void request_queue_remove(struct request_item *asked);
/* It can only wait: until a worker gives the task back, or an earlier request is fulfilled. */
void request_queue_stand(struct request_item *asked);
/* Something of its request has changed: the leader looks whether anything is left to do. */
void request_queue_touch(struct request *request);
/* It is asked of this task: behind what was asked before. What that replaces is over. */
void request_queue_attach(struct request_item *asked, struct task *task);
/* The request is gone from the tree, or does not name the task any more. */
void request_queue_detach(struct request_item *asked);
/*
 * It is done, or cannot be. Later requests about the task wait until this one is gone: else a new leader, which does it
 * once more, would undo them.
 */
void request_queue_over(struct request_item *asked);
/*
 * What is asked of the task first: its end before all else, then in the order of the requests; but a hold that waits
 * for the worker stops nothing. It may be over. NULL = nothing.
 */
struct request_item *request_queue_first(const struct task *task);
/* Whether something is left that is asked of the task. */
bool request_queue_left(const struct task *task);
/* What is first is to be looked at. False when nothing is left. */
bool request_queue_add_first(struct task *task);
/* The task has ended. */
void request_queue_ended(struct task *task);
/* A worker gave the task back, and this retry record wants it held. */
void request_queue_hold(struct task *task, const struct rec_retry *retry, int32_t version);
/* For task_end(). */
void request_queue_end(struct task *task, enum task_state state, const char *reason);
/* Whether the task has no open request, other than for the time limit of its running attempt. */
bool request_queue_allows_move(const struct task *task);
