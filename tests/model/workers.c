/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Models two workers; see "Workers", "Two copies never run at once" and "Paused attempts" in PROTOCOL.md. A worker
 * process may have no session, in which case its tasks continue until their lease expires. A coordinator restart is
 * modelled as the end of a session followed by a registration, and may lose a thaw.
 */
#include "steps.h"
#include "tree.h"

#include <string.h>

#define VERSION_MAX 14

/* One worker as its steps see it. */
struct view {
	const struct state *state;
	struct steps *steps;
	int worker;
	int incarnation; /* of its process; its assignment znode is that of this incarnation */
	int assignment;
	int registered; /* the incarnation that has a live-<r>, 0: none */
	bool can_write; /* the process lives and has a session */
};

static void
forget(struct state *next, int worker, int task)
{
	next->attempt[worker][task] = ATTEMPT_NONE;
	memset(&next->held[worker][task], 0, sizeof next->held[worker][task]);
}

static bool
holds_its_claim(const struct view *view, int task)
{
	return view->state->attempt[view->worker][task] &&
	    claim_same(view->state->task[task].claim, view->state->held[view->worker][task]);
}

/* ---- sessions and processes ---- */

/* Ends the session of a running process, or, without counting as a fault, the session of a dead one. */
static void
session_ends(const struct view *view)
{
	struct state next = *view->state;

	next.assignment[tree_assignment(view->worker, view->registered)].flags &= (uint8_t)~ASSIGNMENT_LIVE;
	if (view->can_write)
		next.budget[FAULT_EXPIRE_WORKER]--;
	steps_take(view->steps, &next, view->can_write, "worker %d.%d: its session ends, %s", view->worker,
	    view->registered, view->can_write ? "its process survives" : "the process was dead");
}

static void
crash(const struct view *view)
{
	struct state next = *view->state;

	if (view->incarnation == setup.incarnations) {
		view->steps->bounds = true;
		return;
	}
	next.budget[FAULT_CRASH]--;
	next.process[view->worker] = 0;
	next.incarnation[view->worker]++;
	for (int task = 0; task < setup.tasks; task++)
		forget(&next, view->worker, task);
	steps_take(view->steps, &next, true, "worker %d.%d: crashes with all its tasks", view->worker,
	    view->incarnation);
}

static void
process_starts(const struct view *view)
{
	struct state next = *view->state;

	next.process[view->worker] = 1;
	steps_take(view->steps, &next, false, "worker %d.%d: its process starts", view->worker, view->incarnation);
}

static bool
is_unstarted(enum attempt attempt)
{
	return attempt == ATTEMPT_SEEN || attempt == ATTEMPT_MARKED;
}

/*
 * Register: multi[delete the live-<r> of a dead incarnation, create live-<r>, create the assignment znode or set its
 * report]. An assignment znode that was deleted is made again, by a coordinator that may know nothing of it.
 */
static void
do_register(const struct view *view)
{
	struct state next = *view->state;
	int worker = view->worker;

	if (view->state->assignment[view->assignment].version && !setup.same_incarnation) {
		if (view->incarnation >= setup.incarnations) {
			view->steps->bounds = true;
			return;
		}
		next.incarnation[worker]++;
	}
	struct assignment *assignment = &next.assignment[tree_assignment(worker, next.incarnation[worker])];
	if (assignment->version >= VERSION_MAX)
		return;
	for (int incarnation = 1; incarnation <= setup.incarnations; incarnation++)
		next.assignment[tree_assignment(worker, incarnation)].flags &= (uint8_t)~ASSIGNMENT_LIVE;
	assignment->flags = ASSIGNMENT_EXISTS | ASSIGNMENT_LIVE | ASSIGNMENT_LEASE;
	assignment->version++;
	for (int task = 0; setup.relist_claims && task < setup.tasks; task++)
		if (is_unstarted(next.attempt[worker][task]))
			forget(&next, worker, task);
	steps_take(view->steps, &next, false,
	    "worker %d: registers as incarnation %d, version %d of its assignment znode", worker,
	    next.incarnation[worker], assignment->version);
}

/*
 * The moment by which exclusive attempts are paused or killed, and after which lost_after is over: that kill_by comes
 * before it is the arithmetic of the lease, which core/model/lease.h does and this model takes for granted.
 */
static void
lease_ends(const struct view *view, int incarnation)
{
	struct state next = *view->state;
	int assignment = tree_assignment(view->worker, incarnation);
	bool kills = setup.lease && !tree_has(view->state, assignment, ASSIGNMENT_RENEWED);

	next.assignment[assignment].flags &= (uint8_t) ~(ASSIGNMENT_LEASE | ASSIGNMENT_RENEWED);
	for (int task = 0; kills && task < setup.tasks; task++) {
		if (!claim_in(view->state->held[view->worker][task], assignment) || !setup_exclusive(task))
			continue;
		if (view->state->attempt[view->worker][task] == ATTEMPT_RUNS)
			next.attempt[view->worker][task] = setup.pauses ? ATTEMPT_PAUSED : ATTEMPT_KILLED;
		else if (view->state->attempt[view->worker][task] == ATTEMPT_THAWING)
			next.attempt[view->worker][task] = ATTEMPT_THAW_LATE;
		else if (setup.start_needs_lease && is_unstarted(view->state->attempt[view->worker][task]))
			forget(&next, view->worker, task);
	}
	steps_take(view->steps, &next, false, "worker %d.%d: kill_by and lost_after are over", view->worker,
	    incarnation);
}

/* A worker makes no conditions: its retry record says that the task is to be held. */
static void
record_lost(struct state *next, int task)
{
	if (task == setup.hold_on_lost && next->task[task].place == PLACE_TASKS)
		next->task[task].hold |= HOLD_RECORD;
}

/*
 * A new incarnation returns the claims of a dead one at once, in multi[check live-<r>, delete claim, create or set
 * retry record, set the old report]. Marked claims of at-most-once tasks it leaves to the leader.
 */
static void
recover_claim(const struct view *view, int task)
{
	struct state next = *view->state;
	struct task *highest_claim = &next.task[task];
	int assignment = claim_assignment(highest_claim->claim);

	if (task == setup.at_most_once && highest_claim->flags & TASK_STARTED)
		return;
	tree_resolve(&next, assignment, highest_claim->claim.n, highest_claim->place == PLACE_TASKS);
	tree_record_run(&next, task, false);
	record_lost(&next, task);
	tree_unclaim(&next, task);
	next.assignment[assignment].version++;
	steps_take(view->steps, &next, false, "worker %d.%d: returns the claim of t%d of its dead incarnation %d",
	    view->worker, view->registered, task, tree_incarnation(assignment));
}

/* ---- from the listing to the end of the attempt ---- */

static void
see(const struct view *view, int task)
{
	struct state next = *view->state;

	next.attempt[view->worker][task] = ATTEMPT_SEEN;
	next.held[view->worker][task] = next.task[task].claim;
	steps_take(view->steps, &next, false, "worker %d.%d: sees claim %d of t%d", view->worker, view->incarnation,
	    next.task[task].claim.n, task);
}

static void
ends(const struct view *view, int task, enum attempt how, const char *why)
{
	struct state next = *view->state;

	next.attempt[view->worker][task] = (uint8_t)how;
	if (how == ATTEMPT_FAILED && !(view->state->task[task].move & MOVE_ORDER))
		next.budget[FAULT_FAIL]--;
	else if (how == ATTEMPT_FINAL)
		next.budget[FAULT_FINAL]--;
	steps_take(view->steps, &next, false, "worker %d.%d: t%d %s", view->worker, view->incarnation, task, why);
}

/* multi[check live-<r>, set claim at version 0]; when it is marked already, it was by ourselves. */
static void
mark(const struct view *view, int task, enum loss loss)
{
	struct state next = *view->state;

	next.task[task].flags |= TASK_STARTED;
	if (loss)
		next.budget[FAULT_LOST_WORKER]--;
	else
		next.attempt[view->worker][task] = ATTEMPT_MARKED;
	steps_take(view->steps, &next, loss, "worker %d.%d: marks the claim of t%d started%s", view->worker,
	    view->incarnation, task, loss_text(loss));
}

static void
start(const struct view *view, int task)
{
	struct state next = *view->state;
	struct task *started = &next.task[task];
	bool owns_claim = holds_its_claim(view, task);

	next.attempt[view->worker][task] = ATTEMPT_RUNS;
	if (started->starts < 2)
		started->starts++;
	if (started->place == PLACE_DONE || started->place == PLACE_FAILED || started->place == PLACE_GONE)
		view->steps->violation = "a task was started after its result was recorded";
	else if (setup_exclusive(task) && !owns_claim && started->place != PLACE_REMOVED)
		view->steps->violation = "an exclusive task was started under a revoked claim";
	else if (owns_claim && setup.runs && started->run && started->ran >> (started->run - 1) & 1)
		view->steps->violation = "two attempts of a task have the same number";
	if (owns_claim && started->run)
		started->ran |= (uint8_t)(1 << (started->run - 1));
	steps_take(view->steps, &next, false, "worker %d.%d: starts t%d", view->worker, view->incarnation, task);
}

/* Return of what has not started: multi[check live-<r>, delete claim, set report]. */
static void
release(const struct view *view, int task)
{
	struct state next = *view->state;
	struct claim claim = view->state->held[view->worker][task];

	if (!(view->state->task[task].flags & TASK_RELEASE))
		next.budget[FAULT_RETURN]--;
	tree_unclaim(&next, task);
	tree_resolve(&next, claim_assignment(claim), claim.n, true);
	forget(&next, view->worker, task);
	steps_take(view->steps, &next, false, "worker %d.%d: returns claim %d of t%d unstarted", view->worker,
	    view->incarnation, claim.n, task);
}

/* Exclusive: while now < kill_by. Overlap: while the last proof is newer than a session can be without one. */
static bool
may_start(const struct view *view, int task)
{
	int needs = setup_exclusive(task) ? ASSIGNMENT_LEASE : ASSIGNMENT_LIVE;

	return !setup.start_needs_lease ||
	    tree_has(view->state, claim_assignment(view->state->held[view->worker][task]), needs);
}

static void
unstarted(const struct view *view, int task)
{
	bool owns_claim = view->can_write && holds_its_claim(view, task);
	bool needs_mark = task == setup.at_most_once && setup.mark_started &&
	    view->state->attempt[view->worker][task] != ATTEMPT_MARKED;

	if (needs_mark && owns_claim) {
		mark(view, task, LOSS_NONE);
		if (view->state->budget[FAULT_LOST_WORKER])
			mark(view, task, LOSS_REPLY);
	}
	if (!needs_mark && may_start(view, task))
		start(view, task);
	if (owns_claim && (view->state->budget[FAULT_RETURN] || view->state->task[task].flags & TASK_RELEASE) &&
	    !(view->state->task[task].flags & TASK_KILL))
		release(view, task);
}

/* ---- paused attempts ---- */

static void
change_attempt(const struct view *view, int task, enum attempt to, bool fault, const char *what)
{
	struct state next = *view->state;

	next.attempt[view->worker][task] = (uint8_t)to;
	steps_take(view->steps, &next, fault, "worker %d.%d: t%d %s", view->worker, view->incarnation, task, what);
}

/*
 * Reaching the pause limit counts as a fault, so the search shows that no task depends on it to finish. It also stands
 * for an attempt that does not freeze in time.
 */
static void
paused(const struct view *view, int task)
{
	const struct task *listed = &view->state->task[task];
	bool confirmed = holds_its_claim(view, task) && !(listed->flags & TASK_KILL) && !(listed->move & MOVE_ORDER);

	if (view->can_write && (confirmed || !setup.thaw_needs_listing))
		change_attempt(view, task, ATTEMPT_THAWING, false, "may resume: a thaw is sent");
	change_attempt(view, task, ATTEMPT_KILLED, true, "is killed at its pause limit");
}

/* The thaw takes any time to reach the watchdog. */
static void
thawing(const struct view *view, int task)
{
	if (view->state->attempt[view->worker][task] == ATTEMPT_THAW_LATE && setup.thaw_needs_lease) {
		change_attempt(view, task, ATTEMPT_PAUSED, false, "stays paused: the thaw is refused");
		return;
	}
	if (!view->can_write)
		change_attempt(view, task, ATTEMPT_PAUSED, true, "stays paused: the thaw is lost with its coordinator");
	if (!holds_its_claim(view, task) && view->state->task[task].place != PLACE_REMOVED)
		view->steps->violation = "an exclusive task was resumed under a revoked claim";
	change_attempt(view, task, ATTEMPT_RUNS, false, "resumes");
}

/* ---- Finish and Return: multi[check live-<r>, (delete claim, delete task, create done) ..., set report] ---- */

static bool
has_ended(enum attempt attempt)
{
	return attempt >= ATTEMPT_OK && attempt <= ATTEMPT_FINAL;
}

/* What it does to the tree, once it is applied. */
static void
record(struct state *next, int task, enum attempt attempt)
{
	struct claim claim = next->task[task].claim;
	bool exists = tree_claimed_task_exists(next, task);
	/* Started at most once means that it ends here, whatever stopped it. */
	bool ends = attempt == ATTEMPT_OK || attempt == ATTEMPT_FINAL ||
	    (attempt == ATTEMPT_KILLED && task == setup.at_most_once);

	if (!ends && (attempt == ATTEMPT_FAILED ? setup.atomic_return : setup.record_attempt))
		tree_record_run(next, task, attempt == ATTEMPT_FAILED);
	if (attempt == ATTEMPT_KILLED && !ends)
		record_lost(next, task);
	tree_unclaim(next, task);
	tree_resolve(next, claim_assignment(claim), claim.n, !ends && exists);
	if (exists && ends)
		next->task[task].place = attempt == ATTEMPT_FINAL ? PLACE_FAILED : PLACE_DONE;
}

static void
finish(const struct view *view, int task, enum loss loss)
{
	struct state next = *view->state;
	enum attempt attempt = view->state->attempt[view->worker][task];
	enum place place = view->state->task[task].place;
	bool exists = tree_claimed_task_exists(view->state, task);
	struct claim claim = view->state->held[view->worker][task];
	bool owns_claim = holds_its_claim(view, task), applied = false;

	if (loss)
		next.budget[FAULT_LOST_WORKER]--;
	if (loss != LOSS_REQUEST && owns_claim) {
		/* Without the task its claim is deleted alone. */
		applied = exists || ((place == PLACE_REMOVED || place == PLACE_TASKS) && setup.finish_without_task);
		if (applied)
			record(&next, task, attempt);
	} else if (!loss && tree_has(view->state, claim_assignment(claim), ASSIGNMENT_EXISTS)) {
		tree_resolve(&next, claim_assignment(claim), claim.n,
		    setup.return_vanished); /* refused; the next report tells */
	}
	if (!view->can_write && applied)
		next.assignment[claim_assignment(claim)].flags |= ASSIGNMENT_RENEWED;
	if (loss)
		next.attempt[view->worker][task] = (uint8_t)(attempt - ATTEMPT_OK + ATTEMPT_OK_SENT);
	else if (!applied && owns_claim)
		next.attempt[view->worker][task] = ATTEMPT_STRANDED;
	else
		forget(&next, view->worker, task);
	steps_take(view->steps, &next, loss, "worker %d.%d: finish of t%d: %s%s", view->worker, view->incarnation, task,
	    applied ? "applied" : "not applied", loss_text(loss));
}

/* All that has ended, in one transaction; refused ones leave it one by one, which finish() shows. */
static void
finish_all(const struct view *view, enum loss loss)
{
	struct state next = *view->state;

	if (loss)
		next.budget[FAULT_LOST_WORKER]--;
	for (int task = 0; task < setup.tasks; task++) {
		enum attempt attempt = view->state->attempt[view->worker][task];

		if (!has_ended(attempt))
			continue;
		record(&next, task, attempt);
		if (loss)
			next.attempt[view->worker][task] = (uint8_t)(attempt - ATTEMPT_OK + ATTEMPT_OK_SENT);
		else
			forget(&next, view->worker, task);
	}
	steps_take(view->steps, &next, loss, "worker %d.%d: finish of all that has ended%s", view->worker,
	    view->incarnation, loss_text(loss));
}

static bool
is_a_batch(const struct view *view)
{
	int count = 0;

	for (int task = 0; task < setup.tasks; task++) {
		if (!has_ended(view->state->attempt[view->worker][task]))
			continue;
		if (!holds_its_claim(view, task) || !tree_claimed_task_exists(view->state, task))
			return false;
		count++;
	}
	return count >= 2;
}

/* Resolves a finish whose outcome is unknown: the worker lists its own assignment znode. */
static void
check_claim(const struct view *view, int task)
{
	struct state next = *view->state;
	bool exists = holds_its_claim(view, task);

	if (exists)
		next.attempt[view->worker][task] -= ATTEMPT_OK_SENT - ATTEMPT_OK;
	else
		forget(&next, view->worker, task);
	steps_take(view->steps, &next, false, "worker %d.%d: after the unknown finish, the claim of t%d is %s",
	    view->worker, view->incarnation, task, exists ? "there" : "gone");
}

/* The claim vanished without the worker's doing. */
static void
stop_revoked(const struct view *view, int task)
{
	struct state next = *view->state;
	struct claim claim = view->state->held[view->worker][task];

	forget(&next, view->worker, task);
	if (tree_has(view->state, claim_assignment(claim), ASSIGNMENT_EXISTS))
		tree_resolve(&next, claim_assignment(claim), claim.n, setup.return_vanished);
	steps_take(view->steps, &next, false, "worker %d.%d: its claim of t%d is gone, stops it", view->worker,
	    view->incarnation, task);
}

/* A claim whose task was removed manually, and which this worker has not seen before. */
static void
drop_taskless(const struct view *view, int task)
{
	struct state next = *view->state;

	tree_resolve(&next, view->assignment, next.task[task].claim.n, false);
	tree_unclaim(&next, task);
	steps_take(view->steps, &next, false, "worker %d.%d: deletes the claim of t%d, which is gone", view->worker,
	    view->incarnation, task);
}

static void
ended(const struct view *view, int task)
{
	finish(view, task, LOSS_NONE);
	if (view->state->budget[FAULT_LOST_WORKER]) {
		finish(view, task, LOSS_REPLY);
		finish(view, task, LOSS_REQUEST);
	}
}

static void
holding(const struct view *view, int task)
{
	enum attempt attempt = view->state->attempt[view->worker][task];
	bool owns_claim = holds_its_claim(view, task);
	bool stops = is_unstarted(attempt) || attempt == ATTEMPT_RUNS || attempt == ATTEMPT_PAUSED;

	if (stops && view->can_write && owns_claim && view->state->task[task].flags & TASK_KILL)
		ends(view, task, ATTEMPT_OK, "is stopped by an order");
	if (stops && view->can_write && owns_claim && view->state->task[task].move & MOVE_ORDER &&
	    (task != setup.at_most_once || is_unstarted(attempt)))
		ends(view, task, ATTEMPT_FAILED, "is stopped, to run elsewhere");
	if (is_unstarted(attempt)) {
		unstarted(view, task);
	} else if (attempt == ATTEMPT_RUNS) {
		ends(view, task, ATTEMPT_OK, "succeeds");
		if (view->state->budget[FAULT_FAIL] && task != setup.at_most_once)
			ends(view, task, ATTEMPT_FAILED, "fails and will be retried");
		if (view->state->budget[FAULT_FINAL])
			ends(view, task, ATTEMPT_FINAL, "fails permanently");
		if (setup.pauses && setup_exclusive(task) && !view->can_write)
			change_attempt(view, task, ATTEMPT_PAUSED, true, "is paused shortly before its lease ends");
	} else if (attempt == ATTEMPT_PAUSED) {
		paused(view, task);
	} else if (attempt == ATTEMPT_THAWING || attempt == ATTEMPT_THAW_LATE) {
		thawing(view, task);
	} else if (has_ended(attempt) && (view->can_write || !setup.renew_checks_live)) {
		ended(view, task);
	} else if (attempt >= ATTEMPT_OK_SENT && attempt <= ATTEMPT_FINAL_SENT && view->can_write) {
		check_claim(view, task);
	}
	if (stops && view->can_write && !owns_claim)
		stop_revoked(view, task);
	if (stops && view->can_write && owns_claim && setup.finish_without_task &&
	    view->state->task[task].place == PLACE_REMOVED)
		ends(view, task, ATTEMPT_OK, "was removed manually, it is stopped");
}

static void
task_step(const struct view *view, int task)
{
	const struct task *stored = &view->state->task[task];
	bool listed = view->can_write && claim_in(stored->claim, view->assignment);

	if (view->state->attempt[view->worker][task])
		holding(view, task);
	else if (listed && !tree_resolved(view->state, view->assignment, stored->claim.n))
		see(view, task);
	if (listed && setup.finish_without_task && stored->place == PLACE_REMOVED &&
	    !view->state->attempt[view->worker][task])
		drop_taskless(view, task);
}

static bool
is_listed(const struct state *state, int assignment, int n)
{
	for (int task = 0; task < setup.tasks; task++)
		if (claim_same(state->task[task].claim, claim_of(assignment, n)))
			return true;
	return false;
}

static bool
is_held(const struct view *view, int n)
{
	for (int task = 0; task < setup.tasks; task++)
		if (claim_same(view->state->held[view->worker][task], claim_of(view->assignment, n)))
			return true;
	return false;
}

/*
 * Claims are made in ascending order: a number below a listed one that is neither listed nor known is over, or was
 * never used. Those of leaders before the one that made the highest are only resolved: it has listed which of them
 * there are.
 */
static void
report_gaps(const struct view *view)
{
	struct state next = *view->state;
	int highest = NUMBER_MAX;
	bool gaps = false;

	while (highest > 0 && !is_listed(view->state, view->assignment, highest))
		highest--;
	for (int n = 1; n < highest; n++) {
		if (is_listed(view->state, view->assignment, n) || is_held(view, n) ||
		    tree_resolved(view->state, view->assignment, n))
			continue;
		bool same_leader = (n - 1) / setup_numbers() == (highest - 1) / setup_numbers();
		tree_resolve(&next, view->assignment, n, same_leader && setup.return_gaps);
		gaps = true;
	}
	if (gaps)
		steps_take(view->steps, &next, false, "worker %d.%d: reports the numbers skipped below %d",
		    view->worker, view->incarnation, highest);
}

static void
process_step(const struct view *view)
{
	const struct state *state = view->state;

	if (view->registered && (!view->can_write || state->budget[FAULT_EXPIRE_WORKER]))
		session_ends(view);
	if (state->process[view->worker] && state->budget[FAULT_CRASH])
		crash(view);
	if (!state->process[view->worker])
		process_starts(view);
	else if (!view->can_write)
		do_register(view);
	if (view->can_write)
		report_gaps(view);
	for (int incarnation = 1; incarnation <= setup.incarnations; incarnation++) {
		int assignment = tree_assignment(view->worker, incarnation);

		if (tree_has(state, assignment, ASSIGNMENT_LEASE) && !tree_has(state, assignment, ASSIGNMENT_LIVE))
			lease_ends(view, incarnation);
	}
}

void
workers_step(const struct state *state, struct steps *steps)
{
	for (int worker = 0; worker < WORKERS; worker++) {
		struct view view = {
			.state = state, .steps = steps, .worker = worker, .incarnation = state->incarnation[worker]
		};

		view.assignment = tree_assignment(worker, view.incarnation);
		view.registered = tree_registered(state, worker);
		view.can_write = state->process[worker] && view.registered == view.incarnation;
		process_step(&view);
		if (!state->process[worker])
			continue;
		for (int task = 0; task < setup.tasks; task++) {
			int assignment = claim_assignment(state->task[task].claim);

			if (setup.recover && view.can_write && assignment >= 0 && tree_worker(assignment) == worker &&
			    tree_incarnation(assignment) < view.registered)
				recover_claim(&view, task);
			task_step(&view, task);
		}
		if (view.can_write && is_a_batch(&view)) {
			finish_all(&view, LOSS_NONE);
			if (state->budget[FAULT_LOST_WORKER])
				finish_all(&view, LOSS_REPLY);
		}
	}
}
