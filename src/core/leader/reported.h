/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reported.h: the leader's copy of a queue's markers (NODE_REPORTED). A marker shows that one notification target has
 * been sent the beginning of one problem. See "Alerts" in PROTOCOL.md.
 */
#pragma once

#include "core/model/plan.h"
#include "core/model/problem.h"

struct txn;

/* A zeroed struct is empty. */
struct reported {
	struct node *markers;
	int count, room;
};

/* Returns the marker for a problem and a target. subject is as in struct rec_hook. */
struct node reported_marker(const char *queue, const char *subject, enum problem_code code, const char *target);
/* Replaces the copy with the markers in a listing of the queue's "hooks". */
void reported_load(struct reported *reported, const struct zk_reply *listing);
void reported_free(struct reported *reported);
/*
 * Returns whether the target knows of the problem. A report from before changed_ms, which may be 0, does not count.
 * If marker->report is set, with the present minute, a new cause can be news too.
 */
bool reported_covers(const struct reported *reported, const struct node *marker, int64_t changed_ms);
/* Returns report.at_ms of the marker for the same problem and target, or 0 if there is none. */
int64_t reported_time(const struct reported *reported, const struct node *marker);

/* The next two functions change the copy at once, so it must be loaded again if txn fails. */

/* Unless reported_covers() the marker, adds its creation to txn, in place of an older one, and returns true. */
bool reported_begin(struct reported *reported, struct txn *txn, struct node marker, int64_t changed_ms);
/*
 * Adds the deletion of the marker to txn, and returns whether it existed. The problems of a schedule end together, so
 * for one of them, this applies to all markers of that schedule, variant and target.
 */
bool reported_end(struct reported *reported, struct txn *txn, const struct node *marker);

/* Returns any marker of this variant of the schedule, or NULL. It is valid until the copy changes. */
const struct node *reported_find_schedule(const struct reported *reported, const char *schedule, int64_t variant);
