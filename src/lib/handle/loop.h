/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loop.h: runs a handle: zkq_dispatch(), and functions that block until something has happened. Callbacks must not call
 * any of these.
 */
#pragma once

#include <poll.h>

#include "lib/handle/query.h"

#define LOOP_EXTRA_MAX 2

/* The moment, by link_now_ms(), when this time is over: NEVER when timeout_ms < 0. */
int64_t loop_deadline(int timeout_ms);
/* Finer than link_now_ms(), and of no use to compare with it. */
double loop_precise_ms(void);
/* Waits until something happens on the handle, or on one of the count descriptors of extra, and does what is
 * due on the handle. False: the deadline had passed before, or zkq_interrupt() was called. */
bool loop_turn(struct zkq *handle, int64_t deadline_ms, struct pollfd *extra, int count);
/*
 * Waits between two looks at something that others have to do, at most until the deadline. Other calls of the handle go
 * on.
 */
void loop_wait_briefly(struct zkq *handle, int64_t deadline_ms);
/* What it means that a deadline passed: ZKQ_EUNREACHABLE without a session, else ZKQ_ETIMEOUT. */
int loop_late(const struct zkq *handle);
/* Blocks until every request of the plan is answered: ZKQ_OK, or ZKQ_EUNREACHABLE, ZKQ_ETIMEOUT, ZKQ_ENOMEM; then some
 * replies were not handled. The plan is empty afterwards. An empty plan is ZKQ_OK at once. */
int loop_read(struct zkq *handle, struct reads *reads, reads_fn *on_reply, void *context, int64_t deadline_ms);
/*
 * The second half of a blocking call, after its asynchronous form has begun a query and returned begun. Blocks until
 * the query, the last one of the handle, has ended. Gives it up when it makes no progress for as long as the deadline
 * is away now. Returns begun if that is an error, else the query's error. *total, which may be NULL, is what done would
 * get.
 */
int loop_query(struct zkq *handle, int begun, int64_t deadline_ms, int *total);

/* For open.c: what the link tells. */
void loop_event(void *context, const struct core_event *event);
