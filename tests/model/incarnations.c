/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Models the leader's view of worker incarnations: their claims, their reports, and their loss. See "Two copies never
 * run at once" in PROTOCOL.md.
 */
#include "dispatchers.h"

#include <string.h>

#define TAKE_STEP(...) steps_take(steps, &next, false, __VA_ARGS__)

void
list_claims(struct state *next, int assignment)
{
	if (!tree_has(next, assignment, ASSIGNMENT_EXISTS))
		return;
	for (int task = 0; task < setup.tasks; task++) {
		struct claim claim = next->task[task].claim;

		if (!claim_in(claim, assignment))
			continue;
		note_claim(next, task, claim);
		if (next->highest_claim[assignment] < claim.n)
			next->highest_claim[assignment] = claim.n;
	}
}

/* What the report says of a claim that it calls resolved. A new leader has yet to list the segments: they tell. */
static enum known_status
resolved_as(const struct state *state, int assignment, int n)
{
	if (state->phase != PHASE_LEADS)
		return STATUS_UNLISTED;
	return setup.returned && tree_returned(state, assignment, n) ? STATUS_WAITING : STATUS_ENDED;
}

static void
note_resolved(struct state *next, int task, int assignment, int n)
{
	enum known_status status = resolved_as(next, assignment, n);

	if (status == STATUS_WAITING)
		note_returned(next, task);
	else
		set_status(next, task, status);
}

void
read_report(struct state *next, int assignment)
{
	int highest = tree_highest_resolved(next, assignment);

	if (!tree_has(next, assignment, ASSIGNMENT_EXISTS))
		return;
	if (next->highest_claim[assignment] < highest)
		next->highest_claim[assignment] = (uint8_t)highest;
	for (int task = 0; task < setup.tasks; task++) {
		int n = next->memory[task].claim.n;

		if (has_known_claim(next, task, assignment) && tree_resolved(next, assignment, n))
			note_resolved(next, task, assignment, n);
	}
}

static void
observe_worker(const struct state *state, struct steps *steps, int worker)
{
	struct state next = *state;
	int incarnation = tree_registered(state, worker);

	if (state->worker[worker] == incarnation)
		return;
	next.worker[worker] = (uint8_t)incarnation;
	if (incarnation)
		next.missing[tree_assignment(worker, incarnation)] =
		    next.loss_version[tree_assignment(worker, incarnation)] = 0;
	TAKE_STEP("leader: sees worker %d %s", worker, incarnation ? "registered" : "gone");
}

static void
observe_report(const struct state *state, struct steps *steps, int assignment)
{
	struct state next = *state;

	read_report(&next, assignment);
	if (memcmp(next.memory, state->memory, sizeof next.memory) != 0)
		TAKE_STEP("leader: reads the report of %d.%d", tree_worker(assignment), tree_incarnation(assignment));
}

static bool
is_present(const struct state *state, int assignment, uint8_t version_plus_1)
{
	return version_plus_1 == state->assignment[assignment].version + 1;
}

static bool
is_loss_version_current(const struct state *state, int assignment)
{
	return is_present(state, assignment, state->loss_version[assignment]);
}

/* First live-<r> is found missing ... */
static void
find_missing(const struct state *state, struct steps *steps, int assignment)
{
	struct state next = *state;

	if (tree_has(state, assignment, ASSIGNMENT_LIVE) || is_loss_version_current(state, assignment) ||
	    is_present(state, assignment, state->missing[assignment]))
		return;
	next.missing[assignment] = state->assignment[assignment].version + 1;
	TAKE_STEP("leader: finds that %d.%d has no session", tree_worker(assignment), tree_incarnation(assignment));
}

/*
 * ... then the assignment znode is read, and its version becomes the loss version, unless it has registered meanwhile.
 * lost_after begins.
 */
static void
read_loss_version(const struct state *state, struct steps *steps, int assignment)
{
	struct state next = *state;

	if (!state->missing[assignment])
		return;
	next.missing[assignment] = 0;
	if (!setup.version_after_loss || is_present(state, assignment, state->missing[assignment]))
		next.loss_version[assignment] = state->assignment[assignment].version + 1;
	TAKE_STEP("leader: reads the assignment znode of %d.%d: %s", tree_worker(assignment),
	    tree_incarnation(assignment),
	    next.loss_version[assignment] ? "lost_after begins" : "it has registered again");
}

/*
 * Whether lost_after may have passed since the loss was observed: not while it guards the lease of the session that was
 * lost.
 */
static bool
lost_after_is_over(const struct state *state, int assignment)
{
	return !is_loss_version_current(state, assignment) || !tree_has(state, assignment, ASSIGNMENT_LEASE) ||
	    tree_has(state, assignment, ASSIGNMENT_LIVE);
}

static void
take_claim(struct state *next, int task)
{
	struct task *revoked = &next->task[task];
	bool lost = task == setup.at_most_once && revoked->flags & TASK_STARTED;

	tree_record_run(next, task, false);
	tree_unclaim(next, task);
	if (revoked->place != PLACE_TASKS)
		return;
	if (task == setup.hold_on_lost)
		revoked->hold = setup.atomic_revoke_hold ? HOLD_CONDITION : HOLD_OWED;
	if (lost)
		revoked->place = PLACE_DONE;
}

/*
 * Revoke: multi[check candidate, check the assignment znode at the loss version, delete claim, retry record]; a marked
 * claim of an at-most-once task ends as lost.
 */
static void
revoke(const struct state *state, struct steps *steps, int assignment, int task, enum loss loss)
{
	struct state next = *state;
	bool refused = setup.revoke_checks_version && !is_loss_version_current(state, assignment);

	if (loss) {
		next.budget[FAULT_LOST_LEADER]--;
		next.unknown_revoke = setup.read_after_revoke ? (uint8_t)(assignment + 1) : 0;
		next.memory[task].conditions_unknown = setup.list_conditions && task == setup.hold_on_lost;
	}
	if (refused && !loss)
		next.loss_version[assignment] = 0;
	if (!refused && loss != LOSS_REQUEST)
		take_claim(&next, task);
	if (!refused && !loss) {
		set_status(&next, task, next.task[task].place == PLACE_TASKS ? STATUS_WAITING : STATUS_ENDED);
		next.memory[task].held = next.task[task].hold & HOLD_CONDITION;
	}
	steps_take(steps, &next, loss, "leader: revoke of the claim of t%d of %d.%d: %s%s", task,
	    tree_worker(assignment), tree_incarnation(assignment),
	    refused ? "refused, the worker has registered again" : "applied", loss_text(loss));
}

/*
 * After an unknown outcome: listing and report of the assignment znode; a claim in neither is gone, and the status of
 * its task is uncertain.
 */
static void
resolve_unknown_revoke(const struct state *state, struct steps *steps, int assignment)
{
	struct state next = *state;

	next.unknown_revoke = 0;
	for (int task = 0; task < setup.tasks; task++) {
		struct claim claim = state->memory[task].claim;

		if (!has_known_claim(state, task, assignment) || claim_same(state->task[task].claim, claim))
			continue;
		if (tree_resolved(state, assignment, claim.n))
			note_resolved(&next, task, assignment, claim.n);
		else
			set_status(&next, task, STATUS_UNCERTAIN);
	}
	TAKE_STEP("leader: reads listing and report of %d.%d after the unknown revoke", tree_worker(assignment),
	    tree_incarnation(assignment));
}

static void
handle_lost_worker(const struct state *state, struct steps *steps, int assignment)
{
	bool over = lost_after_is_over(state, assignment);

	for (int task = 0; task < setup.tasks; task++) {
		bool exists = claim_same(state->task[task].claim, state->memory[task].claim);

		if (!has_known_claim(state, task, assignment))
			continue;
		if (!exists || (setup.wait_lost_after && task != setup.overlap && !over))
			continue;
		revoke(state, steps, assignment, task, LOSS_NONE);
		if (state->budget[FAULT_LOST_LEADER] && !state->unknown_revoke) {
			revoke(state, steps, assignment, task, LOSS_REPLY);
			revoke(state, steps, assignment, task, LOSS_REQUEST);
		}
	}
}

static bool
is_empty(const struct state *state, int assignment)
{
	for (int task = 0; task < setup.tasks; task++)
		if (claim_in(state->task[task].claim, assignment) || has_known_claim(state, task, assignment))
			return false;
	return true;
}

/*
 * multi[check candidate, delete the assignment znode at the loss version]. It can come back: an incarnation that
 * registers again makes it anew. Then its versions begin anew as well, but the loss version has gone with the
 * assignment znode.
 */
static void
delete_assignment(const struct state *state, struct steps *steps, int assignment)
{
	struct state next = *state;
	struct assignment *deleted = &next.assignment[assignment];

	deleted->flags &= (uint8_t)~ASSIGNMENT_EXISTS;
	memset(deleted->resolved, 0, sizeof deleted->resolved);
	memset(deleted->returned, 0, sizeof deleted->returned);
	next.missing[assignment] = next.loss_version[assignment] = 0;
	if (!setup.continue_numbers)
		next.highest_claim[assignment] = 0;
	TAKE_STEP("leader: deletes the assignment znode of %d.%d", tree_worker(assignment),
	    tree_incarnation(assignment));
}

static bool
is_dead(const struct state *state, int assignment)
{
	if (!setup.keep_live_assignment)
		return state->worker[tree_worker(assignment)] != tree_incarnation(assignment);
	return !tree_has(state, assignment, ASSIGNMENT_LIVE) && is_loss_version_current(state, assignment) &&
	    lost_after_is_over(state, assignment);
}

static void
assignment_step(const struct state *state, struct steps *steps, int assignment)
{
	if (!tree_has(state, assignment, ASSIGNMENT_EXISTS))
		return;
	observe_report(state, steps, assignment);
	find_missing(state, steps, assignment);
	read_loss_version(state, steps, assignment);
	if (has_unknown_revoke(state, assignment)) {
		resolve_unknown_revoke(state, steps, assignment);
		return;
	}
	if (state->loss_version[assignment])
		handle_lost_worker(state, steps, assignment);
	if (is_dead(state, assignment) && is_empty(state, assignment))
		delete_assignment(state, steps, assignment);
}

void
incarnations_step(const struct state *state, struct steps *steps)
{
	for (int worker = 0; worker < WORKERS; worker++)
		observe_worker(state, steps, worker);
	for (int assignment = 0; assignment < setup_assignments(); assignment++)
		assignment_step(state, steps, assignment);
}
