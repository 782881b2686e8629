/* SPDX-License-Identifier: Apache-2.0 */
/*
 * step.h: helpers that all files of the worker's step function use, for lists, time and transactions.
 */
#pragma once

#include "core/model/plan.h"

struct worker;

#define RETRY_MIN_MS 50 /* initial delay before a failed request is retried; doubled after each failure */
#define RETRY_MAX_MS 2000

/* Request tags, which route a reply to its handler. */
enum {
	TAG_SYNC,
	TAG_RESTORE,
	TAG_OWN_REPORT,
	TAG_HOLDER,
	TAG_HOLDER_REPORT,
	TAG_DUPLICATE_READ,
	TAG_DUPLICATE,
	TAG_REGISTER,
	TAG_NAME,
	TAG_LOGKEY,
	TAG_VERIFY,
	TAG_LEAVE,
	TAG_FORGET,
	TAG_LEFT_LIST,
	TAG_LEFT_RETURN,
	TAG_LIST,
	TAG_TASK,
	TAG_BATCH,
	TAG_RETRY,
	TAG_CLASS,
	TAG_MARK,
	TAG_FINISH,
	TAG_REPAIR,
	TAG_CHILDREN,
	TAG_CHILD,
	TAG_RENEW,
	TAG_EARLIER,
	TAG_EARLIER_REPORT,
	TAG_EARLIER_LIST,
	TAG_EARLIER_CLAIM,
	TAG_EARLIER_RETRY,
	TAG_EARLIER_CLASS,
	TAG_EARLIER_RETURN,
	TAG_EARLIER_VOUCH,
	TAG_PROGRESS,
	TAG_DRAIN,
	TAG_ORDER,
	TAG_QUEUE,
};

/* Appends item to a list of pointers; see core/util/array.h. */
void step_add(void *list, int *count, int *room, void *item);
void step_exit(struct worker *worker, int code);
/* Returns the delay before retrying a failed request. It doubles with each call until worker->pause_ms is reset. */
int64_t step_pause(struct worker *worker);
/* Returns whether the time at_ms has been reached. If not, schedules a wake-up for it. */
bool step_due(struct worker *worker, int64_t at_ms);
/*
 * Begins a transaction with a check of the worker's registration znode (live-<r>), so that it commits only while the
 * registration is valid. name is for logs; tag and arg are returned in the reply.
 */
struct zk_request *step_txn(struct worker *worker, const char *name, uint32_t tag, uint64_t arg);
/* Returns whether the request failed because the connection was lost, and so must be repeated. */
bool step_unanswered(const struct zk_reply *reply);
/* Returns whether a read must be repeated. If a server has shed load, also delays all reads (worker.reading.at_ms). */
bool step_inconclusive(struct worker *worker, const struct zk_reply *reply);
/* Asks the driver whether a process is certainly dead (FX_PROBE). The answer arrives as EV_PROBED. */
void step_probe(struct worker *worker, const struct process_id *process);
