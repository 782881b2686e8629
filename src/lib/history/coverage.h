/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coverage.h: whether a list needs the history of a queue, and whether that history is complete for its period.
 *
 * The functions read only ZooKeeper, and block. Call them after the search of the results, so that they account for the
 * removals during that search. They find nothing for a queue that has no records (reach.h), has been removed, or may
 * not be read. They return an error of call_await(). Times are in milliseconds since 1970, and 0 means no bound.
 */
#pragma once

#include "lib/handle/call.h"

/*
 * If tasks that have ended at or after since_ms may be only in the history, sets *horizon_ms to the latest possible end
 * of such a task. Otherwise sets it to 0.
 */
int history_find_horizon(struct zkq_call *call, const char *queue, int64_t since_ms, int64_t *horizon_ms);
/*
 * Appends an object with "queue", "until" and perhaps "since" to the array losses for each known loss of records that
 * overlaps a period. The time before the history began is no loss, and neither is a time whose records have expired.
 */
int history_find_losses(struct zkq_call *call, const char *queue, int64_t since_ms, int64_t until_ms, json_t *losses);
