/* SPDX-License-Identifier: Apache-2.0 */
/*
 * start.h: what the routes below /v1/start share. They serve users whose line in the users file has entries QUEUE/JOB;
 * see "Self-service" in zkq-users(7).
 *
 * Only these routes get the access key of such a queue, and they have all rights of that key. So they pass on no
 * request and no reply: each is built from the members that a list names. Before a handler runs, access.c has checked
 * that the user may start the job in the parameters "queue" and "name".
 */
#pragma once

#include "web/exchange.h"

/* start.c */

/* Replies that there is no such job or run, whether or not there is one, and ends the exchange. Returns false. */
bool start_refuse_unknown(struct exchange *exchange);
/* object may be NULL. */
bool start_is_object_of_strings(json_t *object);
/*
 * Reserves the only change that a user may have in progress, until the exchange is freed. Sets exchange->on_free.
 * Returns false after ending the exchange.
 */
bool start_begin_change(struct exchange *exchange);

/* own_runs.c */

/* Calls task.get for the run in the parameter "run". next_step must pass the reply to own_run_take(). */
void own_run_read(struct exchange *exchange, exchange_step_fn *next_step);
/* Returns the borrowed task of that reply if it is the user's own run, and otherwise NULL after ending the exchange. */
const json_t *own_run_take(struct exchange *exchange, const json_t *reply);
/* Returns whether a task, job or member waits, and nothing shows that it has ever been assigned to a worker. */
bool own_run_is_unstarted(const json_t *task);
