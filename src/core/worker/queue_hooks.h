/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue_hooks.h: caches the hooks of queues, which the worker needs when it records the end of a task. The same record
 * has the limit on priorities, which the worker needs to order its prefetched tasks.
 *
 * A queue's record is read together with its first task, and is then watched, so later tasks cost no request.
 */
#pragma once

#include "core/model/plan.h"

struct worker;

struct queue_hooks {
	char queue[QUEUE_NAME_MAX + 1];
	bool reading;
	int64_t valid_until_ms;    /* 0 = the record must be read again */
	const struct hooks *hooks; /* in arena; NULL = none */
	struct arena arena;
	int max_priority; /* PRIORITY_MAX = no limit */
};

/* Returns whether the queue's current hooks are known, and requests them if not. The worker must be connected. */
bool queue_hooks_known(struct worker *worker, const char *queue);
/* Returns the hooks of the queue as last read, or NULL if it has none. */
const struct hooks *queue_hooks_of(const struct worker *worker, const char *queue);
/* Returns the limit on the priorities of the queue as last read, or PRIORITY_MAX if it has none or is not known. */
int queue_hooks_max_priority(const struct worker *worker, const char *queue);
void queue_hooks_reply(struct worker *worker, const struct zk_reply *reply);
/* Invalidates the cached hooks of a queue whose record may have changed. queue NULL = all queues. */
void queue_hooks_invalidate(struct worker *worker, const char *queue);
void queue_hooks_free(struct worker *worker);
