/* SPDX-License-Identifier: Apache-2.0 */
/*
 * jobs.c: explicit-state model of "Jobs" in PROTOCOL.md, with the invariants J1 to J6. It has one job of three
 * members, which is submitted in two parts into two segments.
 *
 *   jobs.h          the state, the protections that can be removed, the shapes of the job and the faults
 *   jobs.c          the invariants
 *   jobs_clients.c  the submitter, the workers and a user
 *   jobs_leader.c   the leader
 *
 * A transaction is one step. So is a read, and its result is used any number of steps later; that covers stale reads.
 *
 * The model relies on what protocol.c shows: a deposed leader writes nothing, a task has at most one claim, a report
 * records the outcome of a claim, and a submitter can determine the outcome of its transaction. The conditions "at" and
 * "after" of an entry act like "hold", and are left out.
 */
#include "jobs.h"

#include <string.h>

_Static_assert(sizeof(struct state) <= PACKED_MAX, "a state must fit");

struct setup setup = {
#define X(name, text) .name = true,
	PROTECTIONS(X)
#undef X
#define X(name, value, text) .name = value,
	    NUMBERS(X)
#undef X
};

const struct protection model_protections[] = {
#define X(name, text) { #name, &setup.name, text },
	PROTECTIONS(X)
#undef X
	    { 0 }
};

const struct number model_numbers[] = {
#define X(name, value, text) { #name, &setup.name, text },
	NUMBERS(X)
#undef X
#define X(constant, name, text) { name, &setup.budget[constant], text },
	    FAULTS(X)
#undef X
		{ 0 }
};

size_t
model_open(bool symmetry)
{
	(void)symmetry;
	return setup.needs < MEMBERS ? sizeof(struct state) : 0;
}

void
model_pack(const struct state *state, uint8_t packed[PACKED_MAX])
{
	memcpy(packed, state, sizeof *state);
}

void
model_pack_initial(uint8_t packed[PACKED_MAX])
{
	model_pack(&(struct state){ .leader.record = RECORD_UNREAD }, packed);
}

const struct state *
model_unpack(const uint8_t *packed)
{
	static struct state state;

	memcpy(&state, packed, sizeof state);
	return &state;
}

void
model_steps(const struct state *state, struct steps *steps)
{
	clients_step(state, steps);
	leader_step(state, steps);
}

void
member_end(struct state *next, int member, enum outcome outcome)
{
	next->place[member] = PLACE_ENDED;
	next->outcome[member] = (uint8_t)outcome;
	next->mark[member] = (uint8_t)outcome;
}

/* ---- invariants ---- */

static const char *
order_violation(const struct state *state, int member)
{
	if (needs_first(member) && state->place[0] != PLACE_ENDED)
		return "J4: a member is assigned before the one that it needs has ended";
	if (needs_first(member) && !setup.any && state->outcome[0] != OUTCOME_DONE)
		return "J4: a member is assigned although the one that it needs is not done";
	for (int other = 0; other < MEMBERS; other++)
		if (is_final(member) && other != member && is_live(state, other))
			return "J4: a final member is assigned before the others have ended";
	return NULL;
}

const char *
claim_violation(const struct state *state, int member)
{
	const int limit = state->conditions.limit;
	int claimed = 0, failed = 0;

	for (int other = 0; other < MEMBERS; other++) {
		claimed += state->place[other] == PLACE_CLAIMED;
		failed += state->outcome[other] == OUTCOME_FAILED || state->leader.view[other] == VIEW_ENDING;
	}
	if (state->entry != PLACE_WAITING)
		return "J1: a member of a job that is not accepted is assigned";
	if (state->conditions.held && !(is_final(member) && state->request == REQUEST_CANCEL))
		return "J1: a member of a held job is assigned";
	if (limit && claimed >= limit)
		return "J3: more members have a claim than max-running allows";
	if (limit && !is_final(member) && failed + claimed >= setup.max_fails + limit)
		return "J3: a member is assigned after too many failures";
	if (state->cancel_confirmed && !is_final(member))
		return "a member is assigned after the cancel was confirmed";
	return order_violation(state, member);
}

const char *
invariant_violation(const struct state *state)
{
	bool expired = false, ran = false;

	if (state->submit_step == (state->entry ? SUBMIT_REFUSED : SUBMIT_ACCEPTED))
		return "J2: the submitter reports the wrong outcome";
	for (int member = 0; member < MEMBERS; member++) {
		if (state->entry && state->place[member] == PLACE_NONE)
			return "J2: an accepted job lacks a member";
		if (state->entry == PLACE_ENDED && is_live(state, member))
			return "J5: a job has ended before a member";
		/* Without atomic_end_mark the search goes on, to show the harm that a missing mark does. */
		if (state->entry == PLACE_WAITING && state->mark[member] != state->outcome[member] &&
		    !state->mark_due[member])
			return "J6: a mark is gone before its job has ended";
		expired |= state->outcome[member] == OUTCOME_EXPIRED;
		ran |= state->place[member] == PLACE_ENDED && state->outcome[member] <= OUTCOME_UNNEEDED;
	}
	return expired && ran ? "a job that has started expires" : NULL;
}

bool
invariant_drained(const struct state *state)
{
	for (int member = 0; member < MEMBERS; member++)
		if (is_live(state, member) || state->mark[member])
			return false;
	return state->submit_step >= SUBMIT_ACCEPTED && state->record == RECORD_NONE && state->entry != PLACE_WAITING &&
	    state->request == REQUEST_NONE;
}
