/* SPDX-License-Identifier: Apache-2.0 */
/*
 * step.h: what every file of this folder needs while it looks at an event: memory, time, and the beginning of a
 * transaction.
 */
#pragma once

#include "core/model/plan.h"

struct worker;

#define RETRY_MIN_MS 50 /* pause before a refused step is tried again; doubled each time */
#define RETRY_MAX_MS 2000

/* Which request a reply belongs to. */
enum {
	TAG_SYNC,
	TAG_OWN_FOLDER,
	TAG_HOLDER,
	TAG_HOLDER_FOLDER,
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
	TAG_MEND,
	TAG_CHILDREN,
	TAG_CHILD,
	TAG_RENEW,
	TAG_EARLIER,
	TAG_EARLIER_FOLDER,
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
/* Pause before the next attempt at something that was refused; grows until worker->pause_ms is set back. */
int64_t step_pause(struct worker *worker);
/* Whether that time has come. If not, the plan is woken for it. */
bool step_due(struct worker *worker, int64_t at_ms);
/* A multi that is applied only as long as the registration stands: it begins with the check of the own live- znode. */
struct zk_request *step_txn(struct worker *worker, const char *name, uint32_t tag, uint64_t arg);
/* Whether a reply says only that the connection broke: what was asked must be asked again. */
bool step_unanswered(const struct zk_reply *reply);
/* Whether a read must be repeated. Reads pause for a while (worker.reading.at_ms) after a server has shed load. */
bool step_inconclusive(struct worker *worker, const struct zk_reply *reply);
/* FX_PROBE: is that process provably dead? The answer comes as EV_PROBED. */
void step_probe(struct worker *worker, const struct process_id *process);
