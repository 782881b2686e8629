/* SPDX-License-Identifier: Apache-2.0 */
/*
 * selection.h: turns the selector of task.retry into the tasks and jobs to retry.
 */
#pragma once

#include "core/model/turn.h"
#include "lib/methods/retry/retry_set.h"

/*
 * Adds the named tasks to the set, and either selects each or records its outcome. Members stand for their job, and a
 * job for the retry that has left them out. Appends the names of these tasks to the array "named" in the order of the
 * request, and an error item for each id that names nothing. Blocks, and returns an error of select_tasks().
 */
int retry_select(struct retry_set *set, json_t *named);
/* Sets *turn for the retry of a schedule's run. Returns false if the task is no such run. */
bool retry_make_turn(const struct retry_task *task, struct turn *turn);
