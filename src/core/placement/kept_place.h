/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kept_place.h: the places that reservations keep in limits.
 *
 * A wide task needs one of the three places of its queue's --max-running. If small tasks could fill the limit while its
 * slots are being gathered, it would never start. Its reservation therefore keeps one place in each of its limits, from
 * the tasks of other classes at or below its priority. reservation.c decides which reservations do so.
 *
 * A limit that belongs to one queue is not kept from a task that precedes the reserving task in that queue and group.
 * Otherwise a mutex would let the classes take turns after RESERVE_AFTER_MS, instead of starting the oldest task.
 *
 * The functions need round_count_limits(), and the lines in round->reserved must still exist.
 */
#pragma once

#include "core/placement/round.h"

/* A task that wants a place in its limits. */
struct applicant {
	const struct round_class *class;
	int priority;
	const struct round_task *task; /* NULL = its position in the queue does not count */
};

/*
 * Returns round_reserved.claims for the next reservation of the class. A class that preempts can have several, and each
 * task that starts must release only one of their places.
 */
int kept_place_count_claims(const struct round *round, const struct round_class *class);
/* Returns whether the reservation keeps a place from the task in this one of the task's limits (see QUEUE_LIMIT). */
bool kept_place_applies(const struct round *round, const struct round_reserved *reserved, struct applicant applicant,
    int limit);
/* Returns how many places of that limit are neither in use nor kept from the task. The result may be negative. */
int64_t kept_place_count_left(const struct round *round, struct applicant applicant, int limit);
/* Like round_within_limits(), but the kept places count as being in use. */
bool kept_place_admits(const struct round *round, struct applicant applicant);
