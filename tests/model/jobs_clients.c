/* SPDX-License-Identifier: Apache-2.0 */
/* jobs_clients.c: the submitter, the workers and a user, in the model of jobs. */
#include "jobs.h"

static const char *const step_words[] = { "begin-job", "the first part", "the second part", "the commit" };

/* ---- the submitter ---- */

static bool
is_refused(const struct state *state)
{
	if (state->submit_step == SUBMIT_BEGIN)
		return state->record != RECORD_NONE;
	return state->record != RECORD_EPHEMERAL && (state->submit_step != SUBMIT_COMMIT || setup.commit_checks_job);
}

static void
apply_submit(struct state *next, struct steps *steps)
{
	const int segment = next->submit_step - SUBMIT_FIRST_PART;

	if (next->submit_step == SUBMIT_BEGIN) {
		next->record = RECORD_EPHEMERAL;
	} else if (next->submit_step == SUBMIT_COMMIT) {
		next->record = RECORD_ACCEPTED;
		next->entry = PLACE_WAITING;
		next->conditions = (struct conditions){ (uint8_t)setup.submitted_held, (uint8_t)setup.limit };
	}
	for (int member = 0; member < MEMBERS; member++) {
		if (segment_of(member) != segment)
			continue;
		if (next->place[member] != PLACE_NONE)
			steps->violation = "J2: a member is created twice";
		next->place[member] = PLACE_WAITING;
		next->closed |= segment > 0;
	}
}

static void
submit(const struct state *state, struct steps *steps, enum loss loss)
{
	struct state next = *state;

	/* After a lost begin-job the submitter starts again with another token, which is another job. */
	if (loss != LOSS_NONE && (state->submit_step == SUBMIT_BEGIN || !spend(&next, FAULT_LOST_SUBMIT)))
		return;
	if (loss != LOSS_REQUEST && !is_refused(state))
		apply_submit(&next, steps);
	if (loss == LOSS_NONE)
		next.submit_step = is_refused(state) ? SUBMIT_REFUSED : state->submit_step + 1;
	next.submit_unknown = loss != LOSS_NONE;
	steps_take(steps, &next, loss != LOSS_NONE, "the submitter sends %s%s", step_words[state->submit_step],
	    loss_text(loss));
}

/* Looks for the first member of the part, or for the entry, among tasks and results. */
static void
look_up_outcome(const struct state *state, struct steps *steps)
{
	const int first = state->submit_step == SUBMIT_FIRST_PART ? 0 : MEMBERS - 1;
	const uint8_t place = state->submit_step == SUBMIT_COMMIT ? state->entry : state->place[first];
	struct state next = *state;

	next.submit_unknown = false;
	next.submit_step += setup.search_before_resend && place != PLACE_NONE;
	steps_take(steps, &next, false, "the submitter searches for %s", step_words[state->submit_step]);
}

static void
abort_job(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	if (!spend(&next, FAULT_ABORT))
		return;
	if (state->record == RECORD_EPHEMERAL || !setup.version)
		next.record = RECORD_NONE;
	next.submit_step =
	    state->submit_step == SUBMIT_COMMIT && state->submit_unknown ? SUBMIT_UNKNOWN : SUBMIT_REFUSED;
	next.submit_unknown = false;
	steps_take(steps, &next, true, "the submitter gives up, and sends abort-job");
}

static void
end_session(const struct state *state, struct steps *steps, enum fault fault)
{
	struct state next = *state;

	if (!spend(&next, fault))
		return;
	if (state->record == RECORD_EPHEMERAL && setup.ephemeral)
		next.record = RECORD_NONE;
	if (fault == FAULT_KILL_SUBMITTER) {
		next.submit_step = SUBMIT_UNKNOWN;
		next.submit_unknown = false;
	}
	steps_take(steps, &next, true, "the session of the submitter ends%s",
	    fault == FAULT_KILL_SUBMITTER ? ", because it was killed" : "");
}

static void
submitter_step(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	if (state->submit_step >= SUBMIT_ACCEPTED)
		return;
	if (state->submit_unknown)
		look_up_outcome(state, steps);
	else
		for (enum loss loss = LOSS_NONE; loss < LOSSES; loss++)
			submit(state, steps, loss);
	abort_job(state, steps);
	end_session(state, steps, FAULT_EXPIRE_SUBMITTER);
	end_session(state, steps, FAULT_KILL_SUBMITTER);
	if (!setup.new_token && state->record == RECORD_NONE && state->submit_step > SUBMIT_BEGIN) {
		next.record = RECORD_EPHEMERAL;
		steps_take(steps, &next, false, "the submitter creates jobs/<job> again");
	}
}

/* ---- workers ---- */

static void
finish(const struct state *state, struct steps *steps, int member, enum outcome outcome)
{
	static const char *const words[] = { [OUTCOME_DONE] = "is done",
		[OUTCOME_FAILED] = "fails",
		[OUTCOME_UNNEEDED] = "has nothing to do",
		[OUTCOME_CANCELLED] = "is killed" };
	struct state next = *state;

	if (outcome == OUTCOME_FAILED && !spend(&next, FAULT_FAIL))
		return;
	if (outcome == OUTCOME_UNNEEDED && !spend(&next, FAULT_SKIP_ON))
		return;
	member_end(&next, member, outcome);
	if (!setup.atomic_end_mark && outcome != OUTCOME_DONE) {
		next.mark[member] = OUTCOME_DONE;
		next.mark_due[member] = true;
	}
	steps_take(steps, &next, outcome == OUTCOME_FAILED || outcome == OUTCOME_UNNEEDED, "member %d %s", member,
	    words[outcome]);
}

static void
worker_step(const struct state *state, struct steps *steps, int member)
{
	struct state next = *state;

	if (state->mark_due[member]) {
		next.mark[member] = state->outcome[member];
		next.mark_due[member] = false;
		steps_take(steps, &next, false, "the mark of member %d is created", member);
	}
	if (state->place[member] != PLACE_CLAIMED)
		return;
	finish(state, steps, member, OUTCOME_DONE);
	finish(state, steps, member, OUTCOME_FAILED);
	finish(state, steps, member, OUTCOME_UNNEEDED);
	if (state->request == REQUEST_CANCEL && !is_final(member))
		finish(state, steps, member, OUTCOME_CANCELLED);
	next.place[member] = PLACE_WAITING;
	if (spend(&next, FAULT_RETURN))
		steps_take(steps, &next, true, "the claim of member %d is returned", member);
}

/* ---- a user, and the clock ---- */

static void
make_request(const struct state *state, struct steps *steps, enum request request, enum fault fault, const char *words)
{
	struct state next = *state;

	next.request = (uint8_t)request;
	if (spend(&next, fault))
		steps_take(steps, &next, true, "a user asks to %s", words);
}

/* The leader applies requests about one task in order, so the model has one at a time. */
static void
user_step(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	if (state->entry != PLACE_WAITING || state->request != REQUEST_NONE)
		return;
	make_request(state, steps, REQUEST_CANCEL, FAULT_CANCEL, "cancel the job");
	make_request(state, steps, REQUEST_HOLD, FAULT_HOLD, "hold the job");
	make_request(state, steps, REQUEST_LOWER, FAULT_LOWER, "set max-running to 1");
	next.request = REQUEST_RELEASE;
	if (state->conditions.held)
		steps_take(steps, &next, false, "a user asks to release the job");
}

void
clients_step(const struct state *state, struct steps *steps)
{
	struct state next = *state;

	submitter_step(state, steps);
	for (int member = 0; member < MEMBERS; member++)
		worker_step(state, steps, member);
	user_step(state, steps);
	next.deadline_passed = true;
	if (state->entry == PLACE_WAITING && spend(&next, FAULT_START_BY))
		steps_take(steps, &next, true, "the start-by time passes");
}
