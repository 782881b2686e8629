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
	steps_take(steps, &next, false, "a user creates t%d in the inbox", setup.inbox_task);
}

static void
modify_inbox(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	next.budget[FAULT_MODIFY_INBOX]--;
	next.inbox = INBOX_CHANGED;
	steps_take(steps, &next, true, "another client writes another task into t%d in the inbox", setup.inbox_task);
}

void
inbox_users_step(const struct state *state, struct steps *steps)
{
	if (setup.inbox_task == NO_TASK)
		return;
	if (state->inbox == INBOX_NEVER)
		put(state, steps);
	if (state->inbox == INBOX_CREATED && state->budget[FAULT_MODIFY_INBOX])
		modify_inbox(state, steps);
}

static void
read_inbox(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	next.inbox_read = state->inbox;
	steps_take(steps, &next, false, "leader: reads t%d in the inbox", setup.inbox_task);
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
	bool changed = state->inbox_read == INBOX_CHANGED && setup.inbox_unmodified;

	next.inbox_read = 0;
	if (state->inbox != state->inbox_read && setup.move_checks_version) {
		steps_take(steps, &next, false, "leader: t%d was changed since it was read", setup.inbox_task);
		return;
	}
	if (state->inbox_read == INBOX_CHANGED && !changed)
		steps->violation = "a task is run as another client has written it";
	else if (state->inbox != state->inbox_read)
		steps->violation = "a task was changed in the inbox, and that is not reported";
	task_create(&next, steps, setup.inbox_task, tail);
	next.task[setup.inbox_task].flags |= TASK_ACCEPTED;
	next.inbox = INBOX_LEFT;
	if (changed)
		next.task[setup.inbox_task].place = PLACE_FAILED;
	steps_take(steps, &next, false, "leader: moves t%d from the inbox to %s/%d", setup.inbox_task,
	    changed ? "done" : "tasks", tail);
}

void
inbox_step(const struct state *state, struct steps *steps)
{
	int tail = tree_tail(state);

	if (state->inbox != INBOX_CREATED && state->inbox != INBOX_CHANGED)
		return;
	if (!state->inbox_read)
		read_inbox(state, steps);
	else if (tail >= 0 && state->segment[tail] == SEGMENT_OPEN)
		move(state, steps);
}
