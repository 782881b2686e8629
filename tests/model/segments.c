/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segments.c: the leader's view of a queue: PROTOCOL.md, "Segments" and "Who deletes what".
 */
#include "dispatchers.h"

#include <string.h>

#define TAKE_STEP(...) steps_take(steps, &next, false, __VA_ARGS__)

bool
list_segment(struct state *next, int segment)
{
	bool heals = false;

	for (int task = 0; task < setup.tasks; task++) {
		enum known_status status = next->memory[task].status;
		bool listed = next->task[task].place == PLACE_TASKS;

		if (next->task[task].segment != segment)
			continue;
		next->memory[task].held = next->task[task].hold & HOLD_CONDITION;
		next->memory[task].to = next->task[task].move & MOVE_TO;
		next->memory[task].conditions_unknown = 0;
		if (status == STATUS_WAITING || status == STATUS_CLAIMED)
			continue;
		if (listed) {
			note_returned(next, task);
			next->memory[task].name = next->task[task].change & CHANGE_NAME;
		} else if (status == STATUS_UNCERTAIN)
			set_status(next, task, STATUS_ENDED);
		heals = heals || (listed && status == STATUS_ENDED);
	}
	next->reading[segment] = next->segment[segment] == SEGMENT_CLOSED ? READ_FINAL : READ_OPEN;
	return heals;
}

int
segment_unread(const struct state *state)
{
	int segment = 0;

	while (segment < setup.segments && (state->reading[segment] || !tree_segment_exists(state->segment[segment])))
		segment++;
	return segment;
}

static void
list(const struct state *state, struct steps *steps, int segment)
{
	struct state next = *state;

	bool heals = list_segment(&next, segment);
	steps_take(steps, &next, heals, "leader: lists segment %d%s", segment,
	    heals ? ", and finds what it had forgotten" : "");
}

static void
close_segment(const struct state *state, struct steps *steps, int segment)
{
	struct state next = *state;

	next.segment[segment] = SEGMENT_CLOSED;
	TAKE_STEP("leader: closes segment %d", segment);
}

static bool
is_empty(const struct state *state, int segment)
{
	for (int task = 0; task < setup.tasks; task++) {
		enum known_status status = state->memory[task].status;

		if (state->task[task].segment != segment || state->task[task].place == PLACE_NONE)
			continue;
		if (state->task[task].hold || state->task[task].move)
			return false; /* a condition is left */
		if (state->task[task].place == PLACE_TASKS || (status != STATUS_UNLISTED && status != STATUS_ENDED))
			return false;
	}
	return true;
}

static void
delete_segment(const struct state *state, struct steps *steps, int segment)
{
	struct state next = *state;

	next.segment[segment] = SEGMENT_DELETED;
	next.creates[segment] = next.reading[segment] = 0;
	/* A mark stays: some results may be gone. */
	next.results[segment] = state->results[segment] == RESULTS_OPEN ? RESULTS_STAMPED : RESULTS_THINNED;
	TAKE_STEP("leader: deletes the closed and empty segment %d", segment);
}

/* ---- retention ---- */

static void
mark_results(const struct state *state, struct steps *steps, int segment, enum results as)
{
	struct state next = *state;

	next.results[segment] = (uint8_t)as;
	TAKE_STEP("leader: retention marks done/%d before it deletes %s", segment,
	    as == RESULTS_MARKED ? "it" : "some records");
}

static void
remove_record(const struct state *state, struct steps *steps, int task)
{
	struct state next = *state;

	next.task[task].place = PLACE_GONE;
	TAKE_STEP("leader: retention deletes what is left of t%d", task);
}

static void
remove_results(const struct state *state, struct steps *steps, int segment)
{
	struct state next = *state;

	next.results[segment] = RESULTS_DELETED;
	TAKE_STEP("leader: retention deletes done/%d", segment);
}

static bool
has_result(const struct state *state, int task, int segment)
{
	const struct task *stored = &state->task[task];

	return (stored->place == PLACE_DONE || stored->place == PLACE_FAILED) && stored->segment == segment;
}

static int
count_left(const struct state *state, int segment)
{
	int count = 0;

	for (int task = 0; task < setup.tasks; task++)
		count += has_result(state, task, segment);
	return count;
}

/* The results go one by one and in any order, which includes that open failures outlast the others. */
static void
remove_some(const struct state *state, struct steps *steps, int segment)
{
	for (int task = 0; task < setup.tasks; task++)
		if (has_result(state, task, segment))
			remove_record(state, steps, task);
}

/* Else what is left of it does not matter any more. */
static bool
is_asked_about(const struct state *state, int segment)
{
	for (int submitter = 0; submitter < SUBMITTERS; submitter++)
		if (state->step[submitter] != FINISHED && state->tail[submitter] <= segment)
			return true;
	return false;
}

/* Applies retention to a deleted segment, at any time. */
static void
retention(const struct state *state, struct steps *steps, int segment)
{
	enum results results = state->results[segment];

	if (!is_asked_about(state, segment))
		return;
	if (setup.retention_marks && (results == RESULTS_STAMPED || results == RESULTS_THINNED))
		mark_results(state, steps, segment, RESULTS_MARKED);
	if (results == RESULTS_MARKED || (!setup.retention_marks && results != RESULTS_DELETED)) {
		remove_some(state, steps, segment);
		if (!count_left(state, segment))
			remove_results(state, steps, segment);
	}
}

/* Applies retention to a closed segment that still has tasks. */
static void
live_retention(const struct state *state, struct steps *steps, int segment)
{
	if (!is_asked_about(state, segment) || !count_left(state, segment))
		return;
	if (setup.retention_marks && state->results[segment] == RESULTS_OPEN)
		mark_results(state, steps, segment, RESULTS_THINNED);
	else
		remove_some(state, steps, segment);
}

static void
segment_step(const struct state *state, struct steps *steps, int segment, int tail)
{
	enum segment is = state->segment[segment];
	enum reading reading = state->reading[segment];
	bool has_changed = segment == tail || (is == SEGMENT_CLOSED ? reading != READ_FINAL : reading == READ_NOT);

	for (int task = 0; task < setup.tasks; task++)
		has_changed = has_changed ||
		    ((state->memory[task].status == STATUS_UNCERTAIN || state->memory[task].conditions_unknown) &&
			state->task[task].segment == segment);

	if (tree_segment_exists(is) && has_changed)
		list(state, steps, segment);
	if (is == SEGMENT_OPEN && segment < tail) /* impossible with atomic_roll */
		close_segment(state, steps, segment);
	if (is == SEGMENT_CLOSED && reading == READ_FINAL && is_empty(state, segment))
		delete_segment(state, steps, segment);
	if (is == SEGMENT_CLOSED && reading == READ_FINAL)
		live_retention(state, steps, segment);
	if (is == SEGMENT_DELETED)
		retention(state, steps, segment);
}

/* ---- the end of the queue, as users ask for it without force ---- */

/* multi[check candidate, set tasks/<tail> at version 0]: closed, and no other opened */
static void
seal(const struct state *state, struct steps *steps, int tail)
{
	struct state next = *state;

	next.segment[tail] = SEGMENT_CLOSED;
	TAKE_STEP("leader: closes segment %d permanently, the queue is to be deleted", tail);
}

static bool
has_tasks(const struct state *state)
{
	for (int task = 0; task < setup.tasks; task++)
		if (state->memory[task].status != STATUS_UNLISTED && state->memory[task].status != STATUS_ENDED)
			return true;
	return false;
}

/* All that is left goes with it; of results, as retention() does it. */
static void
finish_queue_deletion(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	next.queue = QUEUE_DELETED;
	memset(next.request, 0, sizeof next.request);
	for (int task = 0; task < setup.tasks; task++)
		if (next.task[task].place == PLACE_TASKS)
			next.task[task].place = PLACE_NONE;
	for (int segment = 0; segment < setup.segments; segment++)
		if (tree_segment_exists(next.segment[segment])) {
			next.segment[segment] = SEGMENT_DELETED;
			next.results[segment] = RESULTS_STAMPED;
		}
	TAKE_STEP("leader: deletes the queue");
}

static void
deletion_step(const struct state *state, struct steps *steps, int tail)
{
	bool is_open = tail >= 0 && state->segment[tail] == SEGMENT_OPEN;

	if (is_open && setup.seal)
		seal(state, steps, tail);
	else if (tail < 0 || (!setup.seal && state->reading[tail] && !has_tasks(state)))
		finish_queue_deletion(state, steps);
}

void
segments_step(const struct state *state, struct steps *steps)
{
	int tail = tree_tail(state);

	if (state->queue == QUEUE_DELETING)
		deletion_step(state, steps, tail);

	for (int segment = 0; segment < setup.segments; segment++)
		segment_step(state, steps, segment, tail);
}
