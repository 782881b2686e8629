/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Models one task that is submitted through the inbox; see "Submitting with any client" in zkq-znodes(7). Any client
 * can overwrite its znode, so the leader accepts it only if it is unchanged since its creation.
 */
#include "dispatchers.h"

static void
put(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	next.inbox = INBOX_CREATED;
	steps_take(steps, &next, false, "somebody creates t%d in the inbox", setup.boxed);
}

static void
spoil(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	next.budget[FAULT_SPOIL]--;
	next.inbox = INBOX_CHANGED;
	steps_take(steps, &next, true, "a stranger writes another task into t%d in the inbox", setup.boxed);
}

void
inbox_people_step(const struct state *state, struct steps *steps)
{
	if (setup.boxed == NO_TASK)
		return;
	if (state->inbox == INBOX_NEVER)
		put(state, steps);
	if (state->inbox == INBOX_CREATED && state->budget[FAULT_SPOIL])
		spoil(state, steps);
}

static void
read_it(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	next.inbox_read = state->inbox;
	steps_take(steps, &next, false, "leader: reads t%d in the inbox", setup.boxed);
}

/*
 * multi[check candidate, check tasks/<tail> at version 0, create the task or its result, delete inbox/... at version
 * 0]
 */
static void
move(const struct state *state, struct steps *steps)
{
	struct state next = *state;
	int tail = tree_tail(state);
	bool changed = state->inbox_read == INBOX_CHANGED && setup.created;

	next.inbox_read = 0;
	if (state->inbox != state->inbox_read && setup.stillcreated) {
		steps_take(steps, &next, false, "leader: t%d was changed since it was read", setup.boxed);
		return;
	}
	if (state->inbox_read == INBOX_CHANGED && !changed)
		steps->broken = "a task is run as a stranger has written it";
	else if (state->inbox != state->inbox_read)
		steps->broken = "a task was changed in the inbox, and nobody is told";
	task_create(&next, steps, setup.boxed, tail);
	next.task[setup.boxed].flags |= TASK_ACCEPTED;
	next.inbox = INBOX_LEFT;
	if (changed)
		next.task[setup.boxed].place = PLACE_FAILED;
	steps_take(steps, &next, false, "leader: moves t%d from the inbox to %s/%d", setup.boxed,
	    changed ? "done" : "tasks", tail);
}

void
inbox_step(const struct state *state, struct steps *steps)
{
	int tail = tree_tail(state);

	if (state->inbox != INBOX_CREATED && state->inbox != INBOX_CHANGED)
		return;
	if (!state->inbox_read)
		read_it(state, steps);
	else if (tail >= 0 && state->segment[tail] == SEGMENT_OPEN)
		move(state, steps);
}
