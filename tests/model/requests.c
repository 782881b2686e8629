/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Models how the leader handles requests for tasks and the resulting conditions; see "Requests about tasks" and
 * "Conditions" in PROTOCOL.md. One transaction applies a request and a later one deletes it, so if the leader dies in
 * between, the request is applied again.
 */
#include "dispatchers.h"

#include <string.h>

#define TOLD(...) steps_take(steps, &next, false, __VA_ARGS__)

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

/* The older one goes first. Otherwise the next leader would fulfil it again, and undo the younger one. */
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
	const struct task *there = &state->task[task];
	int wants = state->request[r].wants;

	if (there->place != PLACE_TASKS)
		return NULL;
	if (wants & WANTS_END)
		return "a request to cancel was dropped while its task lived";
	if (is_superseded(state, r, task))
		return NULL;
	if (wants & WANTS_HOLD && !(there->hold & HOLD_CONDITION))
		return "a request to hold was dropped, and its task is not held";
	if (wants & WANTS_RELEASE && there->hold)
		return "a request to release was dropped, and its task is held";
	return NULL;
}

/* multi[check candidate, set or delete requests/...] */
static void
drop(const struct state *state, struct steps *steps, int r, int task, const char *why)
{
	struct state next = *state;

	steps->broken = dropped_early(state, r, task);
	take_task_out(&next, r, task);
	TOLD("leader: takes t%d out of request %d, %s", task, r, why);
}

/* Its segment is listed after the request was read: there is no such task, or here it is. */
static void
look_for_task(const struct state *state, struct steps *steps, int r, int task)
{
	struct state next = *state;

	if (state->task[task].place != PLACE_TASKS || !setup.requestlist) {
		drop(state, steps, r, task, "which has ended");
		return;
	}
	list_segment(&next, state->task[task].segment);
	steps_take(steps, &next, state->memory[task].knows == KNOWS_OVER,
	    "leader: is asked something of t%d, and lists it", task);
}

/* ---- conditions ---- */

/* multi[check candidate, check task, create or delete conditions] */
static void
set_conditions(const struct state *state, struct steps *steps, int task, int hold, int to, const char *broken)
{
	enum loss losses = state->budget[FAULT_LOST_LEADER] ? LOSSES : LOSS_ANSWER;

	for (enum loss loss = LOSS_NONE; loss < losses; loss++) {
		struct state next = *state;
		struct task *there = &next.task[task];
		bool applied = there->place == PLACE_TASKS && loss != LOSS_REQUEST;

		if (applied) {
			there->hold = (uint8_t)hold;
			there->move = (uint8_t)((there->move & MOVE_ORDER) | to);
			steps->broken = broken;
		}
		if (loss) {
			next.budget[FAULT_LOST_LEADER]--;
			next.memory[task].doubt = setup.conditionlist;
		} else if (applied) {
			next.memory[task].held = hold & HOLD_CONDITION;
			next.memory[task].to = (uint8_t)to;
			next.memory[task].record &= (uint8_t)~RECORD_HOLDS;
		} else {
			learn(&next, task, KNOWS_OVER);
		}
		steps_take(steps, &next, loss, "leader: t%d is %sheld and %sbound%s", task, hold ? "" : "not ",
		    to ? "" : "not ", loss_words(loss));
	}
}

/* Whether somebody asked for the opposite later, and was told that it is done. */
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
	TOLD("leader: orders %s of t%d", what, task);
}

/* ---- what is asked for ---- */

/* multi[check candidate, delete task and its conditions, create done] */
static void
end_waiting(const struct state *state, struct steps *steps, int task, enum loss loss)
{
	struct state next = *state;
	struct task *there = &next.task[task];
	bool applied = there->place == PLACE_TASKS;

	if (loss)
		next.budget[FAULT_LOST_LEADER]--;
	if (applied && there->claim.folder)
		steps->broken = "a cancel ended a claimed task";
	if (applied) {
		there->place = PLACE_DONE;
		there->hold = there->move = 0;
	}
	learn(&next, task, loss ? KNOWS_DOUBT : KNOWS_OVER);
	steps_take(steps, &next, loss, "leader: ends the waiting t%d as cancelled: %s%s", task,
	    applied ? "applied" : "refused", loss_words(loss));
}

static void
end_task(const struct state *state, struct steps *steps, int task)
{
	if (state->memory[task].knows == KNOWS_CLAIMED) {
		order(state, steps, task, TASK_KILL, "the end");
		return;
	}
	end_waiting(state, steps, task, LOSS_NONE);
	if (state->budget[FAULT_LOST_LEADER])
		end_waiting(state, steps, task, LOSS_ANSWER);
}

static void
hold_task(const struct state *state, struct steps *steps, int r, int task)
{
	const struct memory *memory = &state->memory[task];

	if (memory->knows == KNOWS_CLAIMED && setup.holdwaits)
		order(state, steps, task, TASK_RELEASE, "the return, if it has not started,");
	else if (memory->held)
		drop(state, steps, r, task, "which is held");
	else
		set_conditions(state, steps, task, HOLD_CONDITION, memory->to,
		    is_outdated(state, r, task, WANTS_RELEASE) ? "a release was undone by an older hold" : NULL);
}

/*
 * Of a task that a worker has there is nothing to release. But the worker may have given it back to be held: so its
 * claim is checked.
 */
static void
release_task(const struct state *state, struct steps *steps, int r, int task)
{
	const struct memory *memory = &state->memory[task];

	if (memory->held)
		set_conditions(state, steps, task, 0, memory->to,
		    is_outdated(state, r, task, WANTS_HOLD) ? "a hold was undone by an older release" : NULL);
	else if (memory->knows != KNOWS_CLAIMED || !setup.releaseclaim ||
	    claim_same(state->task[task].claim, memory->claim))
		drop(state, steps, r, task, "which is not held");
}

/* multi[check candidate, delete task, create task] */
static void
rename_task(const struct state *state, struct steps *steps, int task, enum loss loss)
{
	struct state next = *state;
	struct task *there = &next.task[task];
	bool applied = there->place == PLACE_TASKS && tree_named(state, task, state->memory[task].name);

	if (loss)
		next.budget[FAULT_LOST_LEADER]--;
	if (loss != LOSS_REQUEST && applied) {
		there->change ^= CHANGE_NAME;
		if (!setup.renameone)
			there->place = PLACE_NONE; /* the other half is yet to come */
	}
	if (loss && setup.renamelist)
		learn(&next, task, KNOWS_DOUBT);
	else if (!loss && applied)
		next.memory[task].name ^= CHANGE_NAME;
	else if (!loss)
		learn(&next, task, KNOWS_OVER);
	steps_take(steps, &next, loss, "leader: gives t%d another name: %s%s", task, applied ? "applied" : "refused",
	    loss_words(loss));
}

static void
change_task(const struct state *state, struct steps *steps, int r, int task)
{
	const struct memory *memory = &state->memory[task];

	if (memory->name == !!(state->request[r].to & TO_NAME)) {
		drop(state, steps, r, task, "which has that name");
	} else if (memory->knows == KNOWS_CLAIMED && setup.renamewaits) {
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

	if (memory->to == to || (memory->knows == KNOWS_CLAIMED && tree_worker(claim_folder(memory->claim)) == to - 1))
		drop(state, steps, r, task, "which is bound as asked");
	else
		set_conditions(state, steps, task, memory->held, to, NULL);
}

static void
fulfil(const struct state *state, struct steps *steps, int r, int task)
{
	const struct memory *memory = &state->memory[task];
	const struct request *request = &state->request[r];

	if (memory->knows == KNOWS_DOUBT || memory->doubt)
		return; /* a listing tells first */
	if (memory->knows == KNOWS_NOTHING || memory->knows == KNOWS_OVER)
		look_for_task(state, steps, r, task);
	else if (request->wants & WANTS_END)
		end_task(state, steps, task);
	else if ((setup.readall && !listing_is_read(state)) || memory->record & (RECORD_UNREAD | RECORD_HOLDS))
		return;
	else if (is_superseded(state, r, task) && setup.olderfirst)
		drop(state, steps, r, task, "for which there is a later one");
	else if (has_older(state, r, task) && setup.olderfirst)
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
tend_bound(const struct state *state, struct steps *steps, int task)
{
	const struct memory *memory = &state->memory[task];
	int to = memory->to - 1;
	bool claimed = memory->knows == KNOWS_CLAIMED,
	     there = claimed && tree_worker(claim_folder(memory->claim)) == to;

	if (there || !state->worker[to] || (claimed && !setup.movestands))
		set_conditions(state, steps, task, memory->held, 0,
		    there || !state->worker[to] ? NULL : "a task is not bound any more, and another worker has it");
	else if (claimed && !(state->task[task].move & MOVE_ORDER) &&
	    claim_same(state->task[task].claim, memory->claim)) {
		struct state next = *state;

		next.task[task].move |= MOVE_ORDER;
		TOLD("leader: orders t%d back, to run on worker %d", task, to);
	}
}

/* A listing shows a condition without its task. */
static void
delete_left(const struct state *state, struct steps *steps, int task)
{
	struct state next = *state;

	next.task[task].hold = next.task[task].move = 0;
	next.memory[task].held = next.memory[task].to = 0;
	TOLD("leader: deletes the conditions that t%d has left", task);
}

/* With holdborn and losthold there is nothing to be made up for. */
static void
make_owed_hold(const struct state *state, struct steps *steps, int task)
{
	struct state next = *state;

	next.task[task].hold = HOLD_CONDITION;
	TOLD("the hold of t%d is made", task);
}

static void
conditions_step(const struct state *state, struct steps *steps, int task)
{
	const struct task *there = &state->task[task];
	const struct memory *memory = &state->memory[task];
	bool known = (memory->knows == KNOWS_WAITING || memory->knows == KNOWS_CLAIMED) && !memory->doubt;

	if (there->hold & HOLD_OWED)
		make_owed_hold(state, steps, task);
	if (there->place != PLACE_TASKS && !there->claim.folder && (there->hold || there->move))
		delete_left(state, steps, task);
	else if (known && memory->to)
		tend_bound(state, steps, task);
}

/* ---- retry records ---- */

static void
read_record(const struct state *state, struct steps *steps, int task)
{
	struct state next = *state;

	next.memory[task].record = (uint8_t)((state->task[task].delayed ? RECORD_DELAYS : 0) |
	    (state->task[task].hold & HOLD_RECORD && setup.recordholds ? RECORD_HOLDS : 0));
	TOLD("leader: reads the retry record of t%d%s%s", task, state->task[task].delayed ? ", which is delayed" : "",
	    state->task[task].hold & HOLD_RECORD ? ", which is to be held" : "");
}

/* multi[check candidate, check task, create condition, set retry record] */
static void
record_step(const struct state *state, struct steps *steps, int task)
{
	const struct memory *memory = &state->memory[task];

	if (memory->record & RECORD_UNREAD)
		read_record(state, steps, task);
	else if (memory->record & RECORD_HOLDS && !memory->doubt)
		set_conditions(state, steps, task, HOLD_CONDITION, memory->to, NULL);
}

void
requests_step(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	list_requests(&next);
	if (memcmp(next.request, state->request, sizeof next.request) != 0)
		TOLD("leader: lists the requests");
	for (int r = 0; r < REQUESTS_MAX; r++) {
		if (state->request[r].read & REQUEST_LISTED) {
			next = *state;
			read_request(&next, r);
			TOLD("leader: reads request %d", r);
		}
		for (int task = 0; task < setup.tasks; task++)
			if (is_about(state, r, task) && state->request[r].read & REQUEST_READ)
				fulfil(state, steps, r, task);
	}
	for (int task = 0; task < setup.tasks; task++) {
		record_step(state, steps, task);
		conditions_step(state, steps, task);
	}
}
