/* SPDX-License-Identifier: Apache-2.0 */
/*
 * waiting.h: determines why a task is not running, using the same functions that would assign it.
 *
 * Unless noted otherwise, call these functions after match_run() in the same step. Every task that could be assigned
 * then has a claim, and each remaining task has a reason to wait. Observers (observer.h) use them, and tests also call
 * them on a leader.
 */
#pragma once

#include "core/placement/reason.h"
#include "core/tree/tree.h"

struct class;
struct task;

/* Returns the state of a live task: waiting, held, blocked, delayed, running or stopping. May be called at any time. */
enum task_state waiting_state(const struct task *task);
/* Returns why the task is not running; REASON_NONE if it is. */
enum reason waiting_reason(struct tree *tree, const struct task *task);
/*
 * Returns why a task in an inbox waits: there is no leader, the leader is still reading, or it has not moved the task
 * yet. May be called at any time.
 */
enum reason waiting_in_inbox(const struct tree *tree);
/* Returns whether the round has picked the task, so that it would start next if the leader assigned it now. */
bool waiting_is_next(const struct task *task);
/* Returns whether the task is in STATE_RUNNING, but its worker reports that it still waits for a slot. */
bool waiting_is_prefetched(const struct task *task);
