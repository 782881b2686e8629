/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedules.h: evaluates schedules by the results of their runs, for cluster.overview and the brief schedule.list.
 */
#pragma once

#include "lib/methods/view/failures.h"

/*
 * Adds the problem of each schedule to the list, and as "problem" to the schedule. schedules come from
 * describe_schedules() with a history and without states. Removes the failures that the table of their
 * schedule does not have as open. snapshot and failures are not used if no schedule has a run. Returns an error of
 * call_read().
 */
int schedules_evaluate(struct zkq_call *call, const struct tree_snapshot *snapshot, json_t *schedules,
    struct open_failures *failures, struct problem_list *list);
/* Returns whether any of the schedules has a run in its member "last". */
bool schedules_have_runs(const json_t *schedules);
/*
 * Completes the runs in "last": with their state and start if they are live in the snapshot, or else with the facts
 * from their results. Each run costs up to one read. Returns an error of call_read().
 */
int schedules_read_runs(struct zkq_call *call, const struct tree_snapshot *snapshot, const json_t *schedules);
