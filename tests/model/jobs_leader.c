/* SPDX-License-Identifier: Apache-2.0 */
/* jobs_leader.c: what the leader reads and decides in the model of jobs. It decides by struct leader alone. */
#include <string.h>

#include "jobs.h"

/* Takes a step that only reads, unless the leader learns nothing from it. */
static void
take_read(const struct state *state, struct steps *steps, const struct state *next, const char *what, int number)
{
	if (memcmp(&state->leader, &next->leader, sizeof next->leader) != 0)
		steps_take(steps, next, false, "the leader reads %s %d", what, number);
}

/* ---- reads ---- */

static void
read_claims(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	next.leader.claims_read = true;
	for (int member = 0; member < MEMBERS; member++)
		if (state->place[member] == PLACE_CLAIMED)
			next.leader.view[member] = VIEW_CLAIMED;
	steps_take(steps, &next, false, "the leader reads the claims");
}

static void
note_gone(struct leader *leader, int member)
{
	leader->view[member] = setup.list_end_marks ? VIEW_GONE : VIEW_ENDED;
}

static void
read_report(const struct state *state, struct steps *steps, int member)
{
	struct state next = *state;

	if (state->leader.view[member] != VIEW_CLAIMED && state->leader.view[member] != VIEW_DOUBT)
		return;
	if (is_live(state, member))
		next.leader.view[member] = state->place[member] == PLACE_CLAIMED ? VIEW_CLAIMED : VIEW_WAITING;
	else
		note_gone(&next.leader, member);
	take_read(state, steps, &next, "the report about member", member);
}

static void
list_tasks(const struct state *state, struct steps *steps, int segment)
{
	struct state next = *state;
	struct leader *leader = &next.leader;

	leader->listed[segment] = true;
	for (int member = 0; member < MEMBERS; member++) {
		if (segment_of(member) != segment)
			continue;
		if (is_live(state, member) && leader->view[member] == VIEW_UNSEEN)
			leader->view[member] = VIEW_WAITING;
		else if (!is_live(state, member) && leader->view[member] == VIEW_WAITING)
			note_gone(leader, member);
	}
	if (segment == 0) {
		leader->listed_closed = state->closed;
	} else {
		leader->entry_listed = state->entry == PLACE_WAITING;
		leader->conditions = state->conditions;
	}
	take_read(state, steps, &next, "the tasks of segment", segment);
}

static void
list_marks(const struct state *state, struct steps *steps, int segment)
{
	struct state next = *state;

	if (setup.marks_after_tasks && !state->leader.listed[segment])
		return;
	next.leader.marks_listed[segment] = true;
	for (int member = 0; member < MEMBERS; member++) {
		if (segment_of(member) != segment)
			continue;
		next.leader.mark[member] = state->mark[member];
		if (next.leader.view[member] == VIEW_GONE)
			next.leader.view[member] = VIEW_ENDED;
	}
	take_read(state, steps, &next, "the marks of segment", segment);
}

static bool
has_seen_job(const struct leader *leader)
{
	for (int member = 0; member < MEMBERS; member++)
		if (leader->view[member] != VIEW_UNSEEN || leader->mark[member])
			return true;
	return leader->entry_listed;
}

static void
read_record(const struct state *state, struct steps *steps)
{
	const struct leader *leader = &state->leader;
	struct state next = *state;

	if (setup.record_after_listing && !has_seen_job(leader))
		return;
	/* The commit deletes the znode and creates it again, so its watch reports a deletion. */
	if (!setup.reread && leader->record == RECORD_EPHEMERAL && state->record == RECORD_ACCEPTED)
		next.leader.record = RECORD_NONE;
	else
		next.leader.record = state->record;
	take_read(state, steps, &next, "jobs/<job>, and finds stage", next.leader.record);
}

/* ---- what the leader concludes ---- */

static bool
is_known(const struct leader *leader)
{
	return leader->entry_listed && leader->record == RECORD_ACCEPTED &&
	    (setup.list_closed_segments ? leader->listed_closed : leader->listed[0]) && leader->marks_listed[0] &&
	    leader->marks_listed[1];
}

static bool
has_ended(const struct leader *leader, int member)
{
	return leader->view[member] == VIEW_UNSEEN || leader->view[member] == VIEW_ENDED;
}

static bool
has_too_many_failures(const struct leader *leader)
{
	int failed = 0;

	for (int member = 0; member < MEMBERS; member++)
		failed += leader->mark[member] == OUTCOME_FAILED;
	return failed > setup.max_fails;
}

static bool
has_started(const struct leader *leader)
{
	const enum outcome last_with_run = setup.unneeded_started ? OUTCOME_UNNEEDED : OUTCOME_FAILED;

	for (int member = 0; member < MEMBERS && setup.started; member++)
		if (has_ended(leader, member)
			? leader->mark[member] <= last_with_run
			: leader->view[member] == VIEW_CLAIMED || leader->view[member] == VIEW_DOUBT)
			return true;
	return leader->has_assigned;
}

/* A cancel overrides the hold of a job that has started, so that its final members run. */
static bool
is_held(const struct leader *leader)
{
	return leader->conditions.held && !(leader->cancelled && has_started(leader));
}

/* Returns how a waiting member must end without running, or OUTCOME_DONE if it may still run. */
static enum outcome
outcome_without_run(const struct state *state, int member)
{
	const struct leader *leader = &state->leader;

	if (leader->cancelled && (!is_final(member) || (setup.cancel_held_final && is_held(leader))))
		return OUTCOME_CANCELLED;
	if (state->deadline_passed && !has_started(leader))
		return OUTCOME_EXPIRED;
	if (!is_final(member) && has_too_many_failures(leader))
		return OUTCOME_SKIPPED;
	if (needs_first(member) && !setup.any && has_ended(leader, 0) && leader->mark[0] != OUTCOME_DONE)
		return leader->mark[0] == OUTCOME_UNNEEDED && setup.inherit_unneeded ? OUTCOME_UNNEEDED
										     : OUTCOME_SKIPPED;
	return OUTCOME_DONE;
}

static bool
may_start(const struct leader *leader, int member)
{
	int admitted = 0;

	for (int other = 0; other < MEMBERS; other++) {
		const enum view view = leader->view[other];

		if (other != member && (is_final(member) || (needs_first(member) && other == 0)) &&
		    !has_ended(leader, other))
			return false;
		admitted += view == VIEW_CLAIMED || (view == VIEW_DOUBT && setup.unknown_assign_counts) ||
		    (view == VIEW_ENDING && setup.ending_counts) || (view == VIEW_GONE && setup.count_until_known);
	}
	return !is_held(leader) && (!leader->conditions.limit || admitted < leader->conditions.limit) &&
	    (!leader->changing || !setup.wait_for_change);
}

/* ---- transactions ---- */

static void
assign(const struct state *state, struct steps *steps, int member, enum loss loss)
{
	struct state next = *state;

	if (state->place[member] != PLACE_WAITING || (loss != LOSS_NONE && !spend(&next, FAULT_LOST_LEADER)))
		return;
	if (loss != LOSS_REQUEST) {
		steps->violation = claim_violation(state, member);
		next.place[member] = PLACE_CLAIMED;
	}
	next.leader.view[member] = loss == LOSS_NONE ? VIEW_CLAIMED : VIEW_DOUBT;
	next.leader.has_assigned = setup.budget[FAULT_START_BY] > 0;
	steps_take(steps, &next, loss != LOSS_NONE, "the leader assigns member %d%s", member, loss_text(loss));
}

static void
end_member(const struct state *state, struct steps *steps, int member, enum outcome outcome)
{
	struct state next = *state;

	if (state->place[member] != PLACE_WAITING)
		return;
	member_end(&next, member, outcome);
	note_gone(&next.leader, member);
	steps_take(steps, &next, false, "the leader ends member %d without a run", member);
}

static void
remove_member(const struct state *state, struct steps *steps, int member)
{
	struct state next = *state;

	if (state->place[member] != PLACE_WAITING)
		return;
	next.place[member] = PLACE_NONE;
	next.leader.view[member] = VIEW_ENDED;
	steps_take(steps, &next, false, "the leader removes member %d of the abandoned job", member);
}

static void
give_up(const struct state *state, struct steps *steps, int member)
{
	struct state next = *state;

	next.leader.view[member] = VIEW_ENDING;
	next.leader.has_assigned = setup.budget[FAULT_START_BY] > 0;
	if (spend(&next, FAULT_WORKER_DOWN))
		steps_take(steps, &next, true, "the leader finds that the worker of member %d is down", member);
}

static void
decide_member(const struct state *state, struct steps *steps, int member)
{
	const struct leader *leader = &state->leader;

	if (leader->view[member] == VIEW_ENDING)
		end_member(state, steps, member, OUTCOME_FAILED);
	if (leader->view[member] != VIEW_WAITING)
		return;
	if (leader->record == RECORD_NONE) {
		remove_member(state, steps, member);
		return;
	}
	if (setup.accepted && !is_known(leader))
		return;
	/* A member that has disappeared may have run, or have expired. */
	if (state->deadline_passed && !has_started(leader) && memchr(leader->view, VIEW_GONE, MEMBERS))
		return;
	const enum outcome outcome = outcome_without_run(state, member);
	if (outcome != OUTCOME_DONE)
		end_member(state, steps, member, outcome);
	if (outcome != OUTCOME_DONE || !may_start(leader, member))
		return;
	for (enum loss loss = LOSS_NONE; loss < LOSSES; loss++)
		assign(state, steps, member, loss);
	give_up(state, steps, member);
}

/* Returns the invariant that the result of the job would violate, or NULL. */
static const char *
result_violation(const struct state *state)
{
	const bool may_fail = state->used[FAULT_FAIL] || state->used[FAULT_WORKER_DOWN] || state->used[FAULT_CANCEL] ||
	    state->used[FAULT_START_BY];

	for (int member = 0; member < MEMBERS; member++) {
		const enum outcome mark = state->leader.mark[member];

		if (mark != state->outcome[member])
			return "J5: the result of a job has wrong counts";
		if (mark != OUTCOME_DONE && mark != OUTCOME_UNNEEDED && !may_fail)
			return "J5: a job is not done, although nothing has failed";
	}
	return NULL;
}

static void
end_job(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	if (!is_known(&state->leader) || state->entry != PLACE_WAITING)
		return;
	for (int member = 0; member < MEMBERS; member++)
		if (!has_ended(&state->leader, member))
			return;
	steps->violation = result_violation(state);
	next.entry = PLACE_ENDED;
	next.record = RECORD_NONE;
	steps_take(steps, &next, false, "the leader ends the job");
}

/* A segment without tasks is deleted together with its marks. */
static void
delete_marks(const struct state *state, struct steps *steps, int member)
{
	const struct leader *leader = &state->leader;
	struct state next = *state;

	for (int other = 0; other < MEMBERS; other++)
		if (segment_of(other) == segment_of(member) && is_live(state, other))
			return;
	if (!leader->mark[member] || !state->mark[member] ||
	    (setup.keep_end_marks ? leader->record != RECORD_NONE : leader->record == RECORD_ACCEPTED))
		return;
	next.mark[member] = OUTCOME_DONE;
	steps_take(steps, &next, false, "the leader deletes the mark of member %d", member);
}

/* ---- requests ---- */

static void
apply_request(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	if (state->entry == PLACE_ENDED || (state->leader.cancelled && !setup.keep_cancel)) {
		next.cancel_confirmed |= state->request == REQUEST_CANCEL;
		next.request = REQUEST_NONE;
		steps_take(steps, &next, false, "the leader drops the request");
	} else if (state->request == REQUEST_CANCEL) {
		next.leader.cancelled = true;
		take_read(state, steps, &next, "the cancel request about the entry in segment", 1);
	} else {
		if (state->request == REQUEST_LOWER)
			next.conditions.limit = 1;
		else
			next.conditions.held = state->request == REQUEST_HOLD;
		next.request = REQUEST_NONE;
		next.leader.changing = true;
		steps_take(steps, &next, false, "the leader changes the conditions of the entry");
	}
}

/* The reply tells the outcome, or a listing does if the reply was lost. */
static void
note_change(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	next.leader.changing = false;
	next.leader.conditions = state->conditions;
	steps_take(steps, &next, false, "the leader learns that the conditions have changed");
}

void
leader_step(const struct state *state, struct steps *steps)
{
	const struct leader *leader = &state->leader;
	struct state next = *state;

	next.leader = (struct leader){ .record = RECORD_UNREAD };
	if (spend(&next, FAULT_NEW_LEADER))
		steps_take(steps, &next, true, "another dispatcher takes over");
	if (!leader->claims_read)
		read_claims(state, steps);
	if (!leader->claims_read && setup.claims_first)
		return;
	for (int segment = 0; segment < SEGMENTS; segment++) {
		list_tasks(state, steps, segment);
		list_marks(state, steps, segment);
	}
	read_record(state, steps);
	for (int member = 0; member < MEMBERS; member++) {
		read_report(state, steps, member);
		decide_member(state, steps, member);
		delete_marks(state, steps, member);
	}
	end_job(state, steps);
	if (leader->changing)
		note_change(state, steps);
	else if (state->request != REQUEST_NONE && (leader->entry_listed || state->entry == PLACE_ENDED))
		apply_request(state, steps);
}
