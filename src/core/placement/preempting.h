/* SPDX-License-Identifier: Apache-2.0 */
/*
 * preempting.h: the requests for reservations that preemption (core/leader/preempt.h) passes to the following rounds.
 *
 * Each round reserves these workers, however long their tasks have waited, until the requests are cleared. A line can
 * have several workers. All are reserved in the name of its first task, which starts on the one that has room first.
 */
#pragma once

#include "core/placement/round.h"

/*
 * Requests the worker for one more task of the line. Add the required requests first, for at most RESERVED_MAX workers.
 * Another request is ignored if it would displace a reservation.
 */
void preempting_add(struct round *round, const struct round_line *line, int priority, const struct place_worker *worker,
    bool required);
/*
 * Notes that the line will get these slots from its own victims on the worker, so that its reservation need not keep
 * the slots that were freed for other tasks. Pass a negative number when such a victim has ended. Does nothing unless
 * the worker is requested for this line.
 */
void preempting_add_stopping(struct round *round, const struct round_line *line, const struct place_worker *worker,
    int64_t slots);
/* Returns how many of the slots that a task of the line needs must be kept free on the worker. */
int64_t preempting_reduce_kept_slots(const struct round *round, const struct round_line *line,
    const struct place_worker *worker, int64_t slots);
void preempting_clear(struct round *round);
/* Returns the request for the worker, or NULL. */
const struct round_preempting *preempting_find(const struct round *round, const struct place_worker *worker);
/*
 * Notes that a task of the line has been assigned to the worker. If the line has a required request, this sets
 * round->preempting_outdated, and the requests must be renewed before the next round.
 */
void preempting_note_assigned(struct round *round, const struct round_line *line, int priority,
    struct place_worker *worker);
