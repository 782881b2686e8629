/* SPDX-License-Identifier: Apache-2.0 */
/* Models how the leader assigns waiting tasks to workers; see "Assign" and "Unknown outcomes" in PROTOCOL.md. */
#include "dispatchers.h"

#include <string.h>

/* multi[check candidate, check live-<r>, check task, create claim] */
enum assign_outcome
assign_outcome(const struct state *state, int task, struct claim claim)
{
	int assignment = claim_assignment(claim);

	if (!tree_has(state, assignment, ASSIGNMENT_EXISTS) ||
	    (setup.check_live && !tree_has(state, assignment, ASSIGNMENT_LIVE)))
		return ASSIGN_NO_WORKER;
	if (setup.check_task &&
	    (state->task[task].place != PLACE_TASKS || !tree_named(state, task, state->memory[task].name)))
		return ASSIGN_NO_TASK;
	return ASSIGN_APPLIED;
}

void
assign_apply(struct state *next, struct steps *steps, int task, struct claim claim)
{
	if (next->task[task].claim.assignment)
		steps->violation = "two claims for one task";
	else if (next->task[task].place != PLACE_TASKS)
		steps->violation = "a claim for a task that is not live";
	else if (!tree_has(next, claim_assignment(claim), ASSIGNMENT_LIVE))
		steps->violation = "a claim in the assignment znode of an incarnation that is not alive";
	else if (next->task[task].delayed)
		steps->violation = "a delayed task is assigned before its delay is over";
	else if (next->task[task].hold)
		steps->violation = next->task[task].hold & HOLD_CONDITION ? "a held task is assigned"
									  : "a task that is to be held is assigned";
	else if (next->task[task].move & MOVE_TO &&
	    (next->task[task].move & MOVE_TO) != tree_worker(claim_assignment(claim)) + 1)
		steps->violation = "a task is assigned to another worker than was requested";
	next->task[task].claim = claim;
	if (next->memory[task].name)
		next->task[task].change |= CHANGE_CLAIM;
	if (next->task[task].runs < RUNS_MAX)
		next->task[task].run = next->task[task].runs + 1;
}

void
assign_clear(struct state *next)
{
	memset(next->pending, 0, sizeof next->pending);
}

static int
count_pending(const struct state *state)
{
	int count = 0;

	while (count < PENDING_MAX && state->pending[count].assign)
		count++;
	return count;
}

static void
remove_pending(struct state *next, int at)
{
	for (; at < PENDING_MAX - 1; at++)
		next->pending[at] = next->pending[at + 1];
	next->pending[at] = (struct pending){ 0 };
}

static bool
is_pending(const struct state *state, int task)
{
	for (int i = 0; i < count_pending(state); i++)
		if (state->pending[i].task == task)
			return true;
	return false;
}

static void
send_assign(const struct state *state, struct steps *steps, int assignment, int task, int n)
{
	struct state next = *state;

	next.pending[count_pending(state)] = (struct pending){ ASSIGN_SENT, (uint8_t)task, claim_of(assignment, n) };
	next.highest_claim[assignment] = (uint8_t)n;
	if (request_waits(state, task, REQUEST_OLD))
		steps->violation = "a task is assigned, and a request was made about it while there was no leader";
	steps_take(steps, &next, false, "leader: assigns t%d to %d.%d, claim %d", task, tree_worker(assignment),
	    tree_incarnation(assignment), n);
}

/* The number of the assignment znode's next claim; 0: the model has no more of them. */
static int
next_number(const struct state *state, int assignment)
{
	int from = setup.numbers_per_leader ? state->term * setup_numbers() : 0;
	int to = setup.numbers_per_leader ? from + setup_numbers() : NUMBER_MAX;
	int n = (state->highest_claim[assignment] > from ? state->highest_claim[assignment] : from) + 1;

	return n <= to ? n : 0;
}

/* A retry delay ends by the server clock, and the leader never assigns the task earlier. */
static bool
may_assign(const struct state *state, int task)
{
	const struct memory *memory = &state->memory[task];
	bool delayed = memory->record & RECORD_DELAYS && state->task[task].delayed;

	return memory->status == STATUS_WAITING && !is_pending(state, task) &&
	    !request_waits(state, task, REQUEST_READ) && !(memory->held && setup.honor_hold) &&
	    !memory->conditions_unknown && !(memory->record & (RECORD_UNREAD | RECORD_HOLDS)) &&
	    !(delayed && setup.delay);
}

static void
assign_to_worker(const struct state *state, struct steps *steps, int worker)
{
	int assignment = tree_assignment(worker, state->worker[worker]), held = 0;
	int n = next_number(state, assignment);

	for (int task = 0; task < setup.tasks; task++)
		held += has_known_claim(state, task, assignment);
	for (int i = 0; i < count_pending(state); i++)
		held += claim_in(state->pending[i].claim, assignment);
	if (held >= CLAIMS_MAX || has_unknown_revoke(state, assignment))
		return;
	if (!n) {
		steps->bounds = true;
		return;
	}
	for (int task = 0; task < setup.tasks; task++)
		if (may_assign(state, task) &&
		    (!state->memory[task].to || state->memory[task].to == worker + 1 || !setup.honor_target))
			send_assign(state, steps, assignment, task, n);
}

/* A connection that breaks can lose the transactions behind the first one too, so those count as no further fault. */
static bool
follows_unknown(const struct state *state, int at)
{
	return at > 0 && state->pending[at - 1].assign == ASSIGN_UNKNOWN;
}

/* ZooKeeper processes the assign transaction, and replies. */
static void
deliver_assign(const struct state *state, struct steps *steps, int at, enum loss loss)
{
	struct state next = *state;
	int task = state->pending[at].task;
	struct claim claim = state->pending[at].claim;
	enum assign_outcome outcome = assign_outcome(state, task, claim);

	if (loss && !follows_unknown(state, at))
		next.budget[FAULT_LOST_LEADER]--;
	if (loss != LOSS_REQUEST && outcome == ASSIGN_APPLIED)
		assign_apply(&next, steps, task, claim);
	if (loss) {
		next.pending[at].assign = ASSIGN_UNKNOWN;
		if (!setup.await_assign_outcome) {
			remove_pending(&next, at);
			set_status(&next, task, STATUS_WAITING);
		}
	} else {
		remove_pending(&next, at);
		if (outcome == ASSIGN_APPLIED)
			note_claim(&next, task, claim);
		else if (outcome == ASSIGN_NO_TASK)
			set_status(&next, task, STATUS_ENDED);
		else
			next.worker[tree_worker(claim_assignment(claim))] = 0;
	}
	steps_take(steps, &next, loss, "leader: the assign of t%d is %s%s", task,
	    outcome == ASSIGN_APPLIED ? "applied" : "refused", loss_text(loss));
}

/* After an unknown outcome its task is not reassigned until listing and report have been read. */
static void
resolve_unknown_assign(const struct state *state, struct steps *steps)
{
	struct state next = *state;
	int task = state->pending[0].task;
	struct claim claim = state->pending[0].claim;
	int assignment = claim_assignment(claim);
	const char *what = "not applied";

	remove_pending(&next, 0);
	if (claim_same(state->task[task].claim, claim)) {
		note_claim(&next, task, claim);
		what = "applied";
	} else if (setup.assign_reads_report && tree_resolved(state, assignment, claim.n)) {
		if (tree_returned(state, assignment, claim.n))
			note_returned(&next, task);
		else
			set_status(&next, task, STATUS_ENDED);
		what = "applied and resolved";
	} else {
		set_status(&next, task, STATUS_WAITING);
	}
	steps_take(steps, &next, false, "leader: the unknown assign of t%d was %s", task, what);
}

/* ZooKeeper answers in order, so the reads that resolve an unknown outcome follow all transactions sent before. */
void
assign_step(const struct state *state, struct steps *steps)
{
	const int count = count_pending(state);
	const bool may_send = count < setup.pending && state->pending[0].assign != ASSIGN_UNKNOWN;
	int at = 0;

	for (int worker = 0; worker < WORKERS && may_send; worker++)
		if (state->worker[worker])
			assign_to_worker(state, steps, worker);
	while (at < count && state->pending[at].assign != ASSIGN_SENT)
		at++;
	if (at < count) {
		deliver_assign(state, steps, at, LOSS_NONE);
		if (state->budget[FAULT_LOST_LEADER] || follows_unknown(state, at)) {
			deliver_assign(state, steps, at, LOSS_REPLY);
			deliver_assign(state, steps, at, LOSS_REQUEST);
		}
	} else if (count) {
		resolve_unknown_assign(state, steps);
	}
}
