/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Models how the leader handles requests for tasks and the resulting conditions; see "Requests about tasks" and
 * "Conditions" in PROTOCOL.md. One transaction applies a request and a later one deletes it, so if the leader dies in
 * between, the request is applied again.
 */
#include "dispatchers.h"

#include <string.h>

#define TAKE_STEP(...) steps_take(steps, &next, false, __VA_ARGS__)

static bool
is_about(const struct state *state, int r, int task)
{
	return state->request[r].tasks >> task & 1;
}

bool
request_waits(const struct state *state, int task, int read)
{
	for (int r = 0; r < REQUESTS_MAX; r++)
		if (is_about(state, r, task) && state->request[r].read & read)
			return true;
	return false;
}

void
list_requests(struct state *next)
{
	for (int r = 0; r < REQUESTS_MAX; r++)
		if (next->request[r].tasks && !(next->request[r].read & REQUEST_READ))
			next->request[r].read |= REQUEST_LISTED;
}

void
read_request(struct state *next, int r)
{
	next->request[r].read = REQUEST_READ;
}

/* Whether two requests ask for the same of a task, or for the opposite: then their order counts. */
static bool
same_field(const struct request *a, const struct request *b)
{
	int hold = WANTS_HOLD | WANTS_RELEASE;

	return (a->wants & hold && b->wants & hold) || (a->wants & b->wants & WANTS_CHANGE) ||
	    (a->to & TO_WORKER && b->to & TO_WORKER);
}

/* What was asked for later is what counts: nothing is done for the older request any more. */
static bool
is_superseded(const struct state *state, int r, int task)
{
	for (int later = r + 1; later < REQUESTS_MAX; later++)
		if (is_about(state, later, task) && state->request[later].read & REQUEST_READ &&
		    same_field(&state->request[r], &state->request[later]))
			return true;
	return false;
}

/* The older one goes first. Otherwise the next leader would apply it again, and undo the newer one. */
static bool
has_older(const struct state *state, int r, int task)
{
	for (int older = 0; older < r; older++)
		if (is_about(state, older, task) && state->request[older].read & REQUEST_READ &&
		    same_field(&state->request[older], &state->request[r]))
			return true;
	return false;
}

static bool
listing_is_read(const struct state *state)
{
	for (int r = 0; r < REQUESTS_MAX; r++)
		if (state->request[r].tasks && state->request[r].read & REQUEST_LISTED)
			return false;
	return true;
}

/* ---- a request goes ---- */

static void
take_task_out(struct state *next, int r, int task)
{
	struct request *request = &next->request[r];

	request->tasks &= (uint8_t) ~(1 << task);
	request->older &= request->tasks;
	if (request->tasks)
		return;
	memmove(request, request + 1, sizeof *request * (size_t)(REQUESTS_MAX - 1 - r));
	memset(&next->request[REQUESTS_MAX - 1], 0, sizeof *request);
}

static const char *
dropped_early(const struct state *state, int r, int task)
{
	const struct task *stored = &state->task[task];
	int wants = state->request[r].wants;

	if (stored->place != PLACE_TASKS)
		return NULL;
	if (wants & WANTS_END)
		return "a request to cancel was dropped while its task lived";
	if (is_superseded(state, r, task))
		return NULL;
	if (wants & WANTS_HOLD && !(stored->hold & HOLD_CONDITION))
		return "a request to hold was dropped, and its task is not held";
	if (wants & WANTS_RELEASE && stored->hold)
		return "a request to release was dropped, and its task is held";
	return NULL;
}

/* multi[check candidate, set or delete requests/...] */
static void
drop(const struct state *state, struct steps *steps, int r, int task, const char *why)
{
	struct state next = *state;

	steps->violation = dropped_early(state, r, task);
	take_task_out(&next, r, task);
	TAKE_STEP("leader: takes t%d out of request %d, %s", task, r, why);
}

/* Its segment is listed after the request was read: there is no such task, or here it is. */
static void
search_task(const struct state *state, struct steps *steps, int r, int task)
{
	struct state next = *state;

	if (state->task[task].place != PLACE_TASKS || !setup.list_before_drop) {
		drop(state, steps, r, task, "which has ended");
		return;
	}
	list_segment(&next, state->task[task].segment);
	steps_take(steps, &next, state->memory[task].status == STATUS_ENDED,
	    "leader: has a request about t%d, and lists it", task);
}

/* ---- conditions ---- */

/* multi[check candidate, check task, create or delete conditions] */
static void
set_conditions(const struct state *state, struct steps *steps, int task, int hold, int to, const char *violation)
{
	enum loss losses = state->budget[FAULT_LOST_LEADER] ? LOSSES : LOSS_REPLY;

	for (enum loss loss = LOSS_NONE; loss < losses; loss++) {
		struct state next = *state;
		struct task *stored = &next.task[task];
		bool applied = stored->place == PLACE_TASKS && loss != LOSS_REQUEST;

		if (applied) {
			stored->hold = (uint8_t)hold;
			stored->move = (uint8_t)((stored->move & MOVE_ORDER) | to);
			steps->violation = violation;
		}
		if (loss) {
			next.budget[FAULT_LOST_LEADER]--;
			next.memory[task].conditions_unknown = setup.list_conditions;
		} else if (applied) {
			next.memory[task].held = hold & HOLD_CONDITION;
			next.memory[task].to = (uint8_t)to;
			next.memory[task].record &= (uint8_t)~RECORD_HOLDS;
		} else {
			set_status(&next, task, STATUS_ENDED);
		}
		steps_take(steps, &next, loss, "leader: t%d is %sheld and %sbound%s", task, hold ? "" : "not ",
		    to ? "" : "not ", loss_text(loss));
	}
}

/* Whether a user requested the opposite later, and was told that it is done. */
static bool
is_outdated(const struct state *state, int r, int task, enum wants opposite)
{
	if (!(state->request[r].older >> task & 1))
		return false;
	for (int later = 0; later < REQUESTS_MAX; later++)
		if (is_about(state, later, task) && state->request[later].wants & opposite)
			return false;
	return true;
}

/* multi[check candidate, check claim, create order] */
static void
order(const struct state *state, struct steps *steps, int task, enum task_flag flag, const char *what)
{
	struct state next = *state;

	if (state->task[task].flags & flag || !claim_same(state->task[task].claim, state->memory[task].claim))
		return;
	next.task[task].flags |= (uint8_t)flag;
	TAKE_STEP("leader: orders %s of t%d", what, task);
}

/* ---- what is asked for ---- */

/* multi[check candidate, delete task and its conditions, create done] */
static void
end_waiting(const struct state *state, struct steps *steps, int task, enum loss loss)
{
	struct state next = *state;
	struct task *stored = &next.task[task];
	bool applied = stored->place == PLACE_TASKS;

	if (loss)
		next.budget[FAULT_LOST_LEADER]--;
	if (applied && stored->claim.assignment)
		steps->violation = "a cancel ended a claimed task";
	if (applied) {
		stored->place = PLACE_DONE;
		stored->hold = stored->move = 0;
	}
	set_status(&next, task, loss ? STATUS_UNCERTAIN : STATUS_ENDED);
	steps_take(steps, &next, loss, "leader: ends the waiting t%d as cancelled: %s%s", task,
	    applied ? "applied" : "refused", loss_text(loss));
}

static void
end_task(const struct state *state, struct steps *steps, int task)
{
	if (state->memory[task].status == STATUS_CLAIMED) {
		order(state, steps, task, TASK_KILL, "the end");
		return;
	}
	end_waiting(state, steps, task, LOSS_NONE);
	if (state->budget[FAULT_LOST_LEADER])
		end_waiting(state, steps, task, LOSS_REPLY);
}

static void
hold_task(const struct state *state, struct steps *steps, int r, int task)
{
	const struct memory *memory = &state->memory[task];

	if (memory->status == STATUS_CLAIMED && setup.hold_only_waiting)
		order(state, steps, task, TASK_RELEASE, "the return, if it has not started,");
	else if (memory->held)
		drop(state, steps, r, task, "which is held");
	else
		set_conditions(state, steps, task, HOLD_CONDITION, memory->to,
		    is_outdated(state, r, task, WANTS_RELEASE) ? "a release was undone by an older hold" : NULL);
}

/*
 * A claimed task has no hold to release. But the worker may have returned it to be held: so its
 * claim is checked.
 */
static void
release_task(const struct state *state, struct steps *steps, int r, int task)
{
	const struct memory *memory = &state->memory[task];

	if (memory->held)
		set_conditions(state, steps, task, 0, memory->to,
		    is_outdated(state, r, task, WANTS_HOLD) ? "a hold was undone by an older release" : NULL);
	else if (memory->status != STATUS_CLAIMED || !setup.release_checks_claim ||
	    claim_same(state->task[task].claim, memory->claim))
		drop(state, steps, r, task, "which is not held");
}

/* multi[check candidate, delete task, create task] */
static void
rename_task(const struct state *state, struct steps *steps, int task, enum loss loss)
{
	struct state next = *state;
	struct task *stored = &next.task[task];
	bool applied = stored->place == PLACE_TASKS && tree_named(state, task, state->memory[task].name);

	if (loss)
		next.budget[FAULT_LOST_LEADER]--;
	if (loss != LOSS_REQUEST && applied) {
		stored->change ^= CHANGE_NAME;
		if (!setup.atomic_update)
			stored->place = PLACE_NONE; /* the other half is yet to come */
	}
	if (loss && setup.list_after_update)
		set_status(&next, task, STATUS_UNCERTAIN);
	else if (!loss && applied)
		next.memory[task].name ^= CHANGE_NAME;
	else if (!loss)
		set_status(&next, task, STATUS_ENDED);
	steps_take(steps, &next, loss, "leader: gives t%d another name: %s%s", task, applied ? "applied" : "refused",
	    loss_text(loss));
}

static void
change_task(const struct state *state, struct steps *steps, int r, int task)
{
	const struct memory *memory = &state->memory[task];

	if (memory->name == !!(state->request[r].to & TO_NAME)) {
		drop(state, steps, r, task, "which has that name");
	} else if (memory->status == STATUS_CLAIMED && setup.update_only_waiting) {
		drop(state, steps, r, task, "which does not wait");
	} else {
		for (enum loss loss = LOSS_NONE; loss < LOSSES; loss++)
			if (!loss || state->budget[FAULT_LOST_LEADER])
				rename_task(state, steps, task, loss);
	}
}

static void
bind_task(const struct state *state, struct steps *steps, int r, int task)
{
	const struct memory *memory = &state->memory[task];
	int asked = state->request[r].to & TO_WORKER, to = asked == TO_ANY ? 0 : asked;

	if (memory->to == to ||
	    (memory->status == STATUS_CLAIMED && tree_worker(claim_assignment(memory->claim)) == to - 1))
		drop(state, steps, r, task, "which is bound as asked");
	else
		set_conditions(state, steps, task, memory->held, to, NULL);
}

static void
apply_request(const struct state *state, struct steps *steps, int r, int task)
{
	const struct memory *memory = &state->memory[task];
	const struct request *request = &state->request[r];

	if (memory->status == STATUS_UNCERTAIN || memory->conditions_unknown)
		return; /* a listing shows first */
	if (memory->status == STATUS_UNLISTED || memory->status == STATUS_ENDED)
		search_task(state, steps, r, task);
	else if (request->wants & WANTS_END)
		end_task(state, steps, task);
	else if ((setup.read_all_first && !listing_is_read(state)) || memory->record & (RECORD_UNREAD | RECORD_HOLDS))
		return;
	else if (is_superseded(state, r, task) && setup.older_first)
		drop(state, steps, r, task, "for which there is a later one");
	else if (has_older(state, r, task) && setup.older_first)
		return;
	else if (request->wants & WANTS_HOLD)
		hold_task(state, steps, r, task);
	else if (request->wants & WANTS_RELEASE)
		release_task(state, steps, r, task);
	else if (request->wants & WANTS_CHANGE)
		change_task(state, steps, r, task);
	else
		bind_task(state, steps, r, task);
}

/* ---- what a condition asks for ---- */

/* It goes when that worker has the task, or has gone. */
static void
handle_bound_task(const struct state *state, struct steps *steps, int task)
{
	const struct memory *memory = &state->memory[task];
	int to = memory->to - 1;
	bool claimed = memory->status == STATUS_CLAIMED,
	     on_target = claimed && tree_worker(claim_assignment(memory->claim)) == to;

	if (on_target || !state->worker[to] || (claimed && !setup.keep_target))
		set_conditions(state, steps, task, memory->held, 0,
		    on_target || !state->worker[to] ? NULL : "a task is not bound any more, and another worker has it");
	else if (claimed && !(state->task[task].move & MOVE_ORDER) &&
	    claim_same(state->task[task].claim, memory->claim)) {
		struct state next = *state;

		next.task[task].move |= MOVE_ORDER;
		TAKE_STEP("leader: orders t%d back, to run on worker %d", task, to);
	}
}

/* A listing shows a condition without its task. */
static void
delete_orphaned_conditions(const struct state *state, struct steps *steps, int task)
{
	struct state next = *state;

	next.task[task].hold = next.task[task].move = 0;
	next.memory[task].held = next.memory[task].to = 0;
	TAKE_STEP("leader: deletes the conditions that t%d has left", task);
}

/* With atomic_submit_hold and atomic_revoke_hold there is nothing to be made up for. */
static void
make_owed_hold(const struct state *state, struct steps *steps, int task)
{
	struct state next = *state;

	next.task[task].hold = HOLD_CONDITION;
	TAKE_STEP("the hold of t%d is made", task);
}

static void
conditions_step(const struct state *state, struct steps *steps, int task)
{
	const struct task *stored = &state->task[task];
	const struct memory *memory = &state->memory[task];
	bool known =
	    (memory->status == STATUS_WAITING || memory->status == STATUS_CLAIMED) && !memory->conditions_unknown;

	if (stored->hold & HOLD_OWED)
		make_owed_hold(state, steps, task);
	if (stored->place != PLACE_TASKS && !stored->claim.assignment && (stored->hold || stored->move))
		delete_orphaned_conditions(state, steps, task);
	else if (known && memory->to)
		handle_bound_task(state, steps, task);
}

/* ---- retry records ---- */

static void
read_record(const struct state *state, struct steps *steps, int task)
{
	struct state next = *state;

	next.memory[task].record = (uint8_t)((state->task[task].delayed ? RECORD_DELAYS : 0) |
	    (state->task[task].hold & HOLD_RECORD && setup.hold_from_record ? RECORD_HOLDS : 0));
	TAKE_STEP("leader: reads the retry record of t%d%s%s", task,
	    state->task[task].delayed ? ", which is delayed" : "",
	    state->task[task].hold & HOLD_RECORD ? ", which is to be held" : "");
}

/* multi[check candidate, check task, create condition, set retry record] */
static void
record_step(const struct state *state, struct steps *steps, int task)
{
	const struct memory *memory = &state->memory[task];

	if (memory->record & RECORD_UNREAD)
		read_record(state, steps, task);
	else if (memory->record & RECORD_HOLDS && !memory->conditions_unknown)
		set_conditions(state, steps, task, HOLD_CONDITION, memory->to, NULL);
}

void
requests_step(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	list_requests(&next);
	if (memcmp(next.request, state->request, sizeof next.request) != 0)
		TAKE_STEP("leader: lists the requests");
	for (int r = 0; r < REQUESTS_MAX; r++) {
		if (state->request[r].read & REQUEST_LISTED) {
			next = *state;
			read_request(&next, r);
			TAKE_STEP("leader: reads request %d", r);
		}
		for (int task = 0; task < setup.tasks; task++)
			if (is_about(state, r, task) && state->request[r].read & REQUEST_READ)
				apply_request(state, steps, r, task);
	}
	for (int task = 0; task < setup.tasks; task++) {
		record_step(state, steps, task);
		conditions_step(state, steps, task);
	}
}
