/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue_hooks.h: the hooks of whole queues, which the worker must know when it records the end of a task.
 *
 * The record of a queue is read along with its first task, and is then watched. So a task costs no request.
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
};

/* Whether the current hooks of the queue are known. If not, they are requested. The worker must be connected. */
bool queue_hooks_known(struct worker *worker, const char *queue);
/* The hooks of the queue as last read, or NULL if it has none. */
const struct hooks *queue_hooks_of(const struct worker *worker, const char *queue);
void queue_hooks_reply(struct worker *worker, const struct zk_reply *reply);
/* The record of the queue may have changed. queue NULL = all queues. */
void queue_hooks_invalidate(struct worker *worker, const char *queue);
void queue_hooks_free(struct worker *worker);
