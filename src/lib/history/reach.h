/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reach.h: decides in which queues a reader searches the records of the store. These are the queues with a history, and
 * those that have recently spilled results; see "Spilling" in PROTOCOL.md. The functions read only ZooKeeper.
 *
 * A queue can begin to spill at any time. A negative answer therefore holds only for the results that were missed
 * before the question, and must not be cached.
 */
#pragma once

#include "lib/handle/call.h"

/* The replies from which the decision follows. They are in the arena of the call. */
struct reach {
	const struct zk_reply *settings; /* the queue, as REC_QUEUE */
	const struct zk_reply *done;     /* as REC_REMOVALS */
};

/* Plans the reads, whose replies are valid after call_await(). */
struct reach reach_request(struct zkq_call *call, const char *queue);
/* Returns whether the queue has a history. */
bool reach_has_history(struct reach reach);
/*
 * Returns whether the store may have records that a reader must find. Spilled members last as long as their job, so
 * job_ms is the end of a job whose members are wanted, the current time if that job is live, or 0.
 */
bool reach_has_records(const struct zkq_call *call, struct reach reach, int64_t job_ms);
/* Returns the earliest end of a task whose result is still within the keep time of the queue, or 0. */
int64_t reach_kept_since(const struct zkq_call *call, struct reach reach);
/* Reads a queue, and sets *has_records to reach_has_records(). Blocks, and returns an error of call_await(). */
int reach_check_queue(struct zkq_call *call, const char *queue, int64_t job_ms, bool *has_records);
/*
 * Replaces the contents of the array found by those of the queues, an array of names, for which reach_has_records() is
 * true. Blocks, and returns an error of call_await().
 */
int reach_find_queues(struct zkq_call *call, const json_t *queues, json_t *found);
/* Like reach_find_queues(), but also finds the queues that are about to spill. */
int reach_predict_queues(struct zkq_call *call, const json_t *queues, json_t *found);
