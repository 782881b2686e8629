/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reported.c: the markers of reported problems. A queue normally has few, so they are kept in an unsorted array.
 */
#include "core/leader/reported.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/leader/txn.h"
#include "core/util/array.h"

#define NEW_CAUSE_MINUTES 60 /* the error of a schedule may differ in every run */

struct node
reported_marker(const char *queue, const char *subject, enum problem_code code, const char *target)
{
	struct node marker = node_schedule(NODE_REPORTED, queue, subject);

	assert(code < PROBLEM_CODES);
	marker.problem = code;
	marker.hash = name_hash(target);
	return marker;
}

static void
add_marker(struct reported *reported, const struct node *marker)
{
	struct node *added = array_add(&reported->markers, &reported->count, &reported->room, sizeof *added);

	*added = *marker;
}

void
reported_load(struct reported *reported, const struct zk_reply *listing)
{
	reported->count = 0;
	for (int i = 0; i < listing->child_count; i++)
		if (listing->children[i].kind == NODE_REPORTED)
			add_marker(reported, &listing->children[i]);
}

void
reported_free(struct reported *reported)
{
	free(reported->markers);
	*reported = (struct reported){ 0 };
}

static bool
has_same_topic_and_target(const struct node *one, const struct node *other)
{
	return one->hash == other->hash && one->variant == other->variant && strcmp(one->subject, other->subject) == 0;
}

/* A report from the future, after the clock was set back, would hide later changes. */
static bool
is_outdated(const struct node *known, const struct node *marker, int64_t changed_ms)
{
	return known->report.at_ms < (uint64_t)changed_ms ||
	    (known->report.at_ms > marker->report.at_ms && marker->report.at_ms);
}

static bool
may_report_cause(const struct node *known, const struct node *marker)
{
	return known->problem == marker->problem && known->report.cause != marker->report.cause &&
	    marker->report.minute - known->report.minute > NEW_CAUSE_MINUTES;
}

bool
reported_covers(const struct reported *reported, const struct node *marker, int64_t changed_ms)
{
	for (int i = 0; i < reported->count; i++) {
		const struct node *known = &reported->markers[i];

		if (has_same_topic_and_target(known, marker) && known->problem == marker->problem &&
		    !is_outdated(known, marker, changed_ms) &&
		    !(marker->report.at_ms && may_report_cause(known, marker)))
			return true;
	}
	return false;
}

int64_t
reported_time(const struct reported *reported, const struct node *marker)
{
	for (int i = 0; i < reported->count; i++)
		if (has_same_topic_and_target(&reported->markers[i], marker) &&
		    reported->markers[i].problem == marker->problem)
			return (int64_t)reported->markers[i].report.at_ms;
	return 0;
}

bool
reported_begin(struct reported *reported, struct txn *txn, struct node marker, int64_t changed_ms)
{
	const uint32_t minute = marker.report.minute;

	if (reported_covers(reported, &marker, changed_ms))
		return false;
	marker.report.minute = 0;
	for (int i = reported->count - 1; i >= 0; i--) {
		struct node *known = &reported->markers[i];

		if (!has_same_topic_and_target(known, &marker) || known->problem != marker.problem)
			continue;
		marker.report.minute = is_outdated(known, &marker, changed_ms) ? known->report.minute : minute;
		txn_delete(txn, *known, ANY_VERSION);
		*known = reported->markers[--reported->count];
	}
	txn_create(txn, marker, NULL);
	add_marker(reported, &marker);
	return true;
}

bool
reported_end(struct reported *reported, struct txn *txn, const struct node *marker)
{
	const struct node ended = *marker; /* marker may point into the array */
	const int before = reported->count;

	for (int i = before - 1; i >= 0; i--) {
		struct node *known = &reported->markers[i];
		const bool of_schedule =
		    problem_is_of_schedule(known->problem) && problem_is_of_schedule(ended.problem);

		if (!has_same_topic_and_target(known, &ended) || (known->problem != ended.problem && !of_schedule))
			continue;
		txn_delete(txn, *known, ANY_VERSION);
		*known = reported->markers[--reported->count];
	}
	return reported->count < before;
}

const struct node *
reported_find_schedule(const struct reported *reported, const char *schedule, int64_t variant)
{
	for (int i = 0; i < reported->count; i++)
		if (strcmp(reported->markers[i].subject, schedule) == 0 && reported->markers[i].variant == variant &&
		    problem_is_of_schedule(reported->markers[i].problem))
			return &reported->markers[i];
	return NULL;
}
