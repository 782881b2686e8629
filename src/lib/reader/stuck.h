/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stuck.h: finds the member or dependency that keeps a task waiting.
 *
 * A task is stuck if it is unlikely to start unless a user acts. The functions need the reasons of tasks, so call them
 * from the callback of observer_evaluate(). They do not block, and the tasks that they return belong to the snapshot.
 */
#pragma once

#include "lib/handle/snapshot.h"

/*
 * Returns the member that explains best why a job waits. That is the first one that is stuck, or else ready to start,
 * or else not assigned to a worker, or else prefetched. Returns NULL if there is none, or if entry is no job.
 */
struct task *stuck_find_next_member(const struct tree_snapshot *snapshot, const struct task *entry);
/*
 * Returns the nearest stuck task among start and its direct and indirect dependencies, and sets *stuck_reason to why it
 * waits. A job is represented by its next member. Returns NULL, and sets nothing, if none is found.
 */
struct task *stuck_find_task(const struct tree_snapshot *snapshot, struct task *start, enum reason *stuck_reason);
