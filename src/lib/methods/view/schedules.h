/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schedules.h: evaluates schedules by the results of their runs, for cluster.overview and the brief schedule.list.
 */
#pragma once

#include "lib/handle/snapshot.h"

/*
 * Adds "problem" to each schedule that needs attention. schedules come from describe_schedules() with a history and
 * without states. failures is the reply of failures_describe(), which also finds the tasks that were run by hand.
 * snapshot and failures are not used if no schedule has a run. Returns an error of call_read().
 */
int schedules_evaluate(struct zkq_call *call, const struct tree_snapshot *snapshot, json_t *schedules,
    const json_t *failures);
/* Adds the step "zkq cron VERB" for one of the schedules. With changes, it has the action schedule.VERB. */
void put_schedule_step(json_t *row, json_t *schedules, const json_t *schedule, const char *verb, bool changes);
