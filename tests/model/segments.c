/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segments.c: the leader's view of a queue: PROTOCOL.md, "Segments" and "Who deletes what".
 */
#include "dispatchers.h"

#include <string.h>

#define TOLD(...) steps_take(steps, &next, false, __VA_ARGS__)

bool
list_segment(struct state *next, int segment)
{
	bool heals = false;

	for (int task = 0; task < setup.tasks; task++) {
		enum knowledge knows = next->memory[task].knows;
		bool listed = next->task[task].place == PLACE_TASKS;

		if (next->task[task].segment != segment)
			continue;
		next->memory[task].held = next->task[task].hold & HOLD_CONDITION;
		next->memory[task].to = next->task[task].move & MOVE_TO;
		next->memory[task].doubt = 0;
		if (knows == KNOWS_WAITING || knows == KNOWS_CLAIMED)
			continue;
		if (listed) {
			learn_returned(next, task);
			next->memory[task].name = next->task[task].change & CHANGE_NAME;
		} else if (knows == KNOWS_DOUBT)
			learn(next, task, KNOWS_OVER);
		heals = heals || (listed && knows == KNOWS_OVER);
	}
	next->reading[segment] = next->segment[segment] == SEGMENT_CLOSED ? READ_FINAL : READ_OPEN;
	return heals;
}

int
segment_unread(const struct state *state)
{
	int segment = 0;

	while (segment < setup.segments && (state->reading[segment] || !tree_segment_there(state->segment[segment])))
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
	TOLD("leader: closes segment %d", segment);
}

static bool
is_empty(const struct state *state, int segment)
{
	for (int task = 0; task < setup.tasks; task++) {
		enum knowledge knows = state->memory[task].knows;

		if (state->task[task].segment != segment || state->task[task].place == PLACE_NONE)
			continue;
		if (state->task[task].hold || state->task[task].move)
			return false; /* a condition is left */
		if (state->task[task].place == PLACE_TASKS || (knows != KNOWS_NOTHING && knows != KNOWS_OVER))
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
	TOLD("leader: deletes the closed and empty segment %d", segment);
}

/* ---- retention ---- */

static void
mark_results(const struct state *state, struct steps *steps, int segment, enum results as)
{
	struct state next = *state;

	next.results[segment] = (uint8_t)as;
	TOLD("leader: retention marks done/%d before it deletes %s", segment,
	    as == RESULTS_MARKED ? "it" : "some records");
}

static void
remove_record(const struct state *state, struct steps *steps, int task)
{
	struct state next = *state;

	next.task[task].place = PLACE_GONE;
	TOLD("leader: retention deletes what is left of t%d", task);
}

static void
remove_results(const struct state *state, struct steps *steps, int segment)
{
	struct state next = *state;

	next.results[segment] = RESULTS_DELETED;
	TOLD("leader: retention deletes done/%d", segment);
}

static bool
has_result(const struct state *state, int task, int segment)
{
	const struct task *there = &state->task[task];

	return (there->place == PLACE_DONE || there->place == PLACE_FAILED) && there->segment == segment;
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

/* Of a deleted segment; when is not the model's business. */
static void
retention(const struct state *state, struct steps *steps, int segment)
{
	enum results results = state->results[segment];

	if (!is_asked_about(state, segment))
		return;
	if (setup.retmark && (results == RESULTS_STAMPED || results == RESULTS_THINNED))
		mark_results(state, steps, segment, RESULTS_MARKED);
	if (results == RESULTS_MARKED || (!setup.retmark && results != RESULTS_DELETED)) {
		remove_some(state, steps, segment);
		if (!count_left(state, segment))
			remove_results(state, steps, segment);
	}
}

/* Of a closed segment that still has tasks. */
static void
live_retention(const struct state *state, struct steps *steps, int segment)
{
	if (!is_asked_about(state, segment) || !count_left(state, segment))
		return;
	if (setup.retmark && state->results[segment] == RESULTS_OPEN)
		mark_results(state, steps, segment, RESULTS_THINNED);
	else
		remove_some(state, steps, segment);
}

static void
segment_step(const struct state *state, struct steps *steps, int segment, int tail)
{
	enum segment is = state->segment[segment];
	enum reading reading = state->reading[segment];
	bool news = segment == tail || (is == SEGMENT_CLOSED ? reading != READ_FINAL : reading == READ_NOT);

	for (int task = 0; task < setup.tasks; task++)
		news = news ||
		    ((state->memory[task].knows == KNOWS_DOUBT || state->memory[task].doubt) &&
			state->task[task].segment == segment);

	if (tree_segment_there(is) && news)
		list(state, steps, segment);
	if (is == SEGMENT_OPEN && segment < tail) /* no such thing with atomicroll */
		close_segment(state, steps, segment);
	if (is == SEGMENT_CLOSED && reading == READ_FINAL && is_empty(state, segment))
		delete_segment(state, steps, segment);
	if (is == SEGMENT_CLOSED && reading == READ_FINAL)
		live_retention(state, steps, segment);
	if (is == SEGMENT_DELETED)
		retention(state, steps, segment);
}

/* ---- the end of the queue, as people ask for it without force ---- */

/* multi[check candidate, set tasks/<tail> at version 0]: closed, and no other opened */
static void
seal(const struct state *state, struct steps *steps, int tail)
{
	struct state next = *state;

	next.segment[tail] = SEGMENT_CLOSED;
	TOLD("leader: closes segment %d for good, the queue is to be deleted", tail);
}

static bool
has_tasks(const struct state *state)
{
	for (int task = 0; task < setup.tasks; task++)
		if (state->memory[task].knows != KNOWS_NOTHING && state->memory[task].knows != KNOWS_OVER)
			return true;
	return false;
}

/* All that is left goes with it; of results, as retention() does it. */
static void
bury(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	next.queue = QUEUE_DELETED;
	memset(next.request, 0, sizeof next.request);
	for (int task = 0; task < setup.tasks; task++)
		if (next.task[task].place == PLACE_TASKS)
			next.task[task].place = PLACE_NONE;
	for (int segment = 0; segment < setup.segments; segment++)
		if (tree_segment_there(next.segment[segment])) {
			next.segment[segment] = SEGMENT_DELETED;
			next.results[segment] = RESULTS_STAMPED;
		}
	TOLD("leader: deletes the queue");
}

static void
deletion_step(const struct state *state, struct steps *steps, int tail)
{
	bool is_open = tail >= 0 && state->segment[tail] == SEGMENT_OPEN;

	if (is_open && setup.seal)
		seal(state, steps, tail);
	else if (tail < 0 || (!setup.seal && state->reading[tail] && !has_tasks(state)))
		bury(state, steps);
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
