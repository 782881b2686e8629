/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_key.h: the idempotency key that links a retried task to the task that replaces it. The label "retried"
 * of the old result has a copy of its record.
 */
#pragma once

#include "codec/path.h"
#include "core/model/plan.h"

#define RETRY_KEY_SIZE (sizeof "retry of " + ID_MAX)

/* Writes the key for the retry of a task, and returns its hash. */
uint64_t retry_key_write(const struct task_id *id, char key[RETRY_KEY_SIZE]);
/* Adds a read of that key to the plan. */
void retry_key_fetch(struct plan *plan, uint64_t arg, const struct task_id *id);
/* Adds a read of the label, which is enough for a task that has a result. */
void retry_label_fetch(struct plan *plan, uint64_t arg, const struct task_id *id);
/* Evaluates the reply to either read. Returns the id of the new task. Its token is empty if there was no retry. */
struct task_id retry_key_read(const struct zk_reply *reply, const struct task_id *id);
