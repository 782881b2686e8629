/* SPDX-License-Identifier: Apache-2.0 */
/* The invariants of the protocol model, and the goal that must be reachable from every state. */
#include "model.h"

#include "tree.h"

static const char *
task_violation(const struct state *state, int index)
{
	const struct task *task = &state->task[index];
	int running = 0;

	for (int worker = 0; worker < WORKERS; worker++)
		running += state->attempt[worker][index] == ATTEMPT_RUNS;
	if (task->claim.assignment && task->place != PLACE_TASKS && index != setup.removable)
		return "a claim for a task that is not live";
	if (task->flags & TASK_ACCEPTED && task->place == PLACE_NONE)
		return "an accepted task is lost";
	if (task->claim.assignment && task->hold & HOLD_CONDITION)
		return "a claimed task is held";
	if (task->place == PLACE_TASKS && !tree_segment_exists(state->segment[task->segment]))
		return "a segment was deleted under a task";
	if (running > 1 && setup_exclusive(index))
		return "two copies of an exclusive task run at once";
	if (index == setup.at_most_once && task->starts > 1)
		return "an at-most-once task was started twice";
	return NULL;
}

const char *
invariant_violation(const struct state *state)
{
	int open = 0;

	for (int task = 0; task < setup.tasks; task++) {
		const char *violation = task_violation(state, task);

		if (violation)
			return violation;
	}
	for (int assignment = 0; assignment < setup_assignments(); assignment++)
		if (tree_has(state, assignment, ASSIGNMENT_LIVE) && !tree_has(state, assignment, ASSIGNMENT_EXISTS))
			return "a registered worker without its assignment znode";
	for (int segment = 0; segment < setup.segments; segment++)
		open += state->segment[segment] == SEGMENT_OPEN;
	if (setup.atomic_roll && open != 1 && !(state->queue && !open))
		return "not exactly one open segment";
	return NULL;
}

bool
invariant_drained(const struct state *state)
{
	for (int submitter = 0; submitter < SUBMITTERS; submitter++)
		if (state->step[submitter] != FINISHED)
			return false;
	for (int task = 0; task < setup.tasks; task++)
		if (state->task[task].place == PLACE_TASKS || state->task[task].claim.assignment ||
		    state->task[task].hold || state->task[task].move)
			return false;
	if (state->request[0].tasks || state->queue == QUEUE_DELETING ||
	    (setup.inbox_task != NO_TASK && state->inbox != INBOX_LEFT))
		return false;
	for (int segment = 0; segment < setup.segments; segment++)
		if (state->segment[segment] == SEGMENT_CLOSED)
			return false;
	for (int assignment = 0; assignment < setup_assignments(); assignment++)
		if (tree_has(state, assignment, ASSIGNMENT_EXISTS) && !tree_has(state, assignment, ASSIGNMENT_LIVE))
			return false;
	return true;
}
