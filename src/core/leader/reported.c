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

bool
reported_is_of_schedule(const struct node *marker)
{
	return strcmp(problem_types[marker->problem].kind, "schedule") == 0;
}

static bool
has_same_subject_and_target(const struct node *one, const struct node *other)
{
	return one->hash == other->hash && strcmp(one->subject, other->subject) == 0;
}

/* A schedule that fails or misses its runs also becomes overdue, which the list of problems does not show either. */
static bool
explains(enum problem_code known, enum problem_code code)
{
	if (code == PROBLEM_SCHEDULE_OVERDUE && (known == PROBLEM_SCHEDULE_FAILED || known == PROBLEM_SCHEDULE_MISSED))
		return true;
	return known == code;
}

bool
reported_covers(const struct reported *reported, const struct node *marker)
{
	for (int i = 0; i < reported->count; i++) {
		const struct node *known = &reported->markers[i];

		if (has_same_subject_and_target(known, marker) && explains(known->problem, marker->problem))
			return true;
	}
	return false;
}

bool
reported_begin(struct reported *reported, struct txn *txn, const struct node *marker)
{
	if (reported_covers(reported, marker))
		return false;
	txn_create(txn, *marker, NULL);
	add_marker(reported, marker);
	return true;
}

bool
reported_end(struct reported *reported, struct txn *txn, const struct node *marker)
{
	const struct node ended = *marker; /* marker may point into the array */
	const int before = reported->count;

	for (int i = before - 1; i >= 0; i--) {
		struct node *known = &reported->markers[i];
		const bool of_schedule = reported_is_of_schedule(known) && reported_is_of_schedule(&ended);

		if (!has_same_subject_and_target(known, &ended) || (known->problem != ended.problem && !of_schedule))
			continue;
		txn_delete(txn, *known, ANY_VERSION);
		*known = reported->markers[--reported->count];
	}
	return reported->count < before;
}

const struct node *
reported_find_schedule(const struct reported *reported, const char *schedule)
{
	for (int i = 0; i < reported->count; i++)
		if (strcmp(reported->markers[i].subject, schedule) == 0 &&
		    reported_is_of_schedule(&reported->markers[i]))
			return &reported->markers[i];
	return NULL;
}
