/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pairs.h: checks that a schedule fits the one that it follows (its source), and those that follow it.
 *
 * The functions return ZKQ_OK, ZKQ_EINVAL after call_fail(), or an error of call_read(). The first two take the new
 * record from the reply of schedule_encode(), and add the next pair of runs of each follower to "pairs" in that reply.
 */
#pragma once

#include "lib/handle/method.h"
#include "lib/reader/schedule_table.h"

/* Checks the pairings that a change makes or alters, and blocks. old is the record that it replaces, or NULL. */
int pairs_check_stored(struct zkq_call *call, const char *queue, const json_t *old);
/* Checks the schedule against this record of its source, which need not be stored yet. */
int pairs_check_planned(struct zkq_call *call, const json_t *source);
/*
 * Refuses new tries of the named source at these times if their dates have released a follower's try that has not
 * ended. That try would go ahead even if they fail. Blocks.
 */
int pairs_check_repetition(struct zkq_call *call, const char *queue, const char *name,
    const struct loaded_schedule *source, const int64_t *times_ms, int count);
