/* SPDX-License-Identifier: Apache-2.0 */
/*
 * jobs.h: the state of the model of jobs, and its settings. See jobs.c.
 */
#ifndef ZKQ_TESTS_MODEL_JOBS_H
#define ZKQ_TESTS_MODEL_JOBS_H

#include "model.h"

#define MEMBERS 3
#define SEGMENTS 2 /* one for each part: members 0 and 1 are in the first, member 2 and the entry in the second */
#define NEVER 9    /* as a number of failures */

/* The rules that the model can leave out. "exhaust" shows for each what goes wrong without it. */
#define PROTECTIONS(X) \
	X(ephemeral, "Submit: jobs/<job> is ephemeral until the job is accepted") \
	X(commit_checks_job, "Submit: the commit deletes the ephemeral jobs/<job>") \
	X(new_token, "Submit: jobs/<job> is never created again with the same token") \
	X(search_before_resend, "Submit: after an unknown outcome the submitter searches before it repeats a step") \
	X(version, "Submit: the commit sets jobs/<job> to version 1, and an abort requires version 0") \
	X(atomic_end_mark, "End: a mark is created together with the result") \
	X(accepted, "Leader: members wait until the entry is listed") \
	X(list_closed_segments, "Leader: members wait until the earlier segments are listed as closed") \
	X(record_after_listing, "Leader: jobs/<job> is read after something of the job was listed") \
	X(reread, "Leader: a watch event does not prove that jobs/<job> is gone") \
	X(claims_first, "Leader: claims are read first at takeover") \
	X(unknown_assign_counts, "Leader: an assign with an unknown outcome counts towards max-running") \
	X(marks_after_tasks, "Leader: at takeover, marks are listed after the tasks") \
	X(list_end_marks, "Leader: marks are listed after a member has disappeared") \
	X(count_until_known, "Leader: a member counts towards max-running until its outcome is known") \
	X(ending_counts, "Leader: an admitted member counts towards max-running while it is being ended") \
	X(keep_end_marks, "Leader: marks are deleted only when jobs/<job> is known to be gone") \
	X(wait_for_change, "Leader: nothing is assigned while a change of the entry is under way") \
	X(keep_cancel, "Leader: a cancel request stands until the job has ended") \
	X(cancel_held_final, \
	    "Leader: final members of a cancelled job are cancelled too if it is held and has not started") \
	X(started, "Leader: whether a job has started is derived from its members") \
	X(unneeded_started, "Leader: a job with an unneeded member has started") \
	X(inherit_unneeded, "Leader: a member that needs an unneeded one is unneeded too")

/* X(name, default, text) */
#define NUMBERS(X) \
	X(limit, 0, "max-running; 0 = none") \
	X(max_fails, NEVER, "max-fails") \
	X(needs, 0, "this member needs member 0; 0 = none does") \
	X(any, 0, "1 = that condition is needs-any") \
	X(final, 0, "1 = member 2 is final") \
	X(submitted_held, 0, "1 = the job is submitted held")

/* X(constant, name, text); each has a budget, which is 0 by default. */
#define FAULTS(X) \
	X(FAULT_NEW_LEADER, "expire_leader", "another dispatcher takes over") \
	X(FAULT_LOST_LEADER, "lost_leader_write", "a transaction of the leader, or its reply, is lost") \
	X(FAULT_EXPIRE_SUBMITTER, "expire_submitter", "the session of the submitter expires") \
	X(FAULT_KILL_SUBMITTER, "kills", "the submitter is killed") \
	X(FAULT_LOST_SUBMIT, "lost_submit", "a transaction of the submitter, or its reply, is lost") \
	X(FAULT_ABORT, "abort", "the submitter gives up") \
	X(FAULT_FAIL, "fail", "a member fails, or is lost with its worker") \
	X(FAULT_SKIP_ON, "skip_on", "a member exits with the code that means nothing to do") \
	X(FAULT_WORKER_DOWN, "down", "the only worker that may run a member is down when its turn has come") \
	X(FAULT_RETURN, "return", "a claim is returned or revoked") \
	X(FAULT_CANCEL, "cancel", "a user cancels the job") \
	X(FAULT_HOLD, "hold", "a user holds the job, and releases it later") \
	X(FAULT_LOWER, "lower", "a user sets max-running to 1") \
	X(FAULT_START_BY, "late", "the start-by time of the job passes")

enum fault {
#define X(constant, name, text) constant,
	FAULTS(X)
#undef X
	FAULT_KINDS
};

extern struct setup {
#define X(name, text) bool name;
	PROTECTIONS(X)
#undef X
#define X(name, value, text) int name;
	NUMBERS(X)
#undef X
	int budget[FAULT_KINDS];
} setup;

enum place {
	PLACE_NONE, /* not created yet, or removed with its abandoned job */
	PLACE_WAITING,
	PLACE_CLAIMED,
	PLACE_ENDED,
};

enum outcome {
	OUTCOME_DONE, /* which is what the absence of a mark means */
	OUTCOME_FAILED,
	OUTCOME_UNNEEDED, /* as a mark, this stands for the two marks "skipped" and "unneeded" */
	OUTCOME_SKIPPED,
	OUTCOME_CANCELLED,
	OUTCOME_EXPIRED,
};

enum record {
	RECORD_NONE,
	RECORD_EPHEMERAL,
	RECORD_ACCEPTED,
	RECORD_UNREAD, /* only in the leader's view */
};

enum request {
	REQUEST_NONE,
	REQUEST_CANCEL,
	REQUEST_HOLD,
	REQUEST_RELEASE,
	REQUEST_LOWER,
};

enum submit_step {
	SUBMIT_BEGIN,
	SUBMIT_FIRST_PART,
	SUBMIT_SECOND_PART,
	SUBMIT_COMMIT,
	SUBMIT_ACCEPTED, /* what the submitter reports */
	SUBMIT_REFUSED,
	SUBMIT_UNKNOWN, /* ... or it was killed */
};

/* What the leader believes about a member. */
enum view {
	VIEW_UNSEEN, /* in no listing: once the job is known, it has ended */
	VIEW_WAITING,
	VIEW_CLAIMED,
	VIEW_DOUBT,  /* the outcome of its assign is unknown */
	VIEW_ENDING, /* its worker is down, and the transaction that ends it as lost is still to succeed */
	VIEW_GONE,   /* it has ended, and the marks were not listed since */
	VIEW_ENDED,
};

struct conditions {
	uint8_t held, limit;
};

/* A new leader starts with nothing of this. */
struct leader {
	uint8_t claims_read;
	uint8_t listed[SEGMENTS], marks_listed[SEGMENTS];
	uint8_t listed_closed; /* the first segment was listed after it was closed */
	uint8_t view[MEMBERS], mark[MEMBERS];
	uint8_t record, entry_listed, cancelled, has_assigned;
	struct conditions conditions;
	uint8_t changing; /* it has changed the conditions, and not yet learned the outcome */
};

struct state {
	/* The tree. */
	uint8_t place[MEMBERS], outcome[MEMBERS], mark[MEMBERS];
	uint8_t closed; /* the first segment */
	uint8_t record, entry, request;
	struct conditions conditions;
	/* The processes. */
	uint8_t submit_step, submit_unknown; /* the latter: the outcome of that step is unknown */
	uint8_t mark_due[MEMBERS];           /* without atomic_end_mark */
	struct leader leader;
	/* The past, for the invariants. */
	uint8_t deadline_passed, cancel_confirmed;
	uint8_t used[FAULT_KINDS];
};

static inline int
segment_of(int member)
{
	return member / 2;
}

static inline bool
is_final(int member)
{
	return setup.final && member == MEMBERS - 1;
}

static inline bool
needs_first(int member)
{
	return member > 0 && member == setup.needs;
}

static inline bool
is_live(const struct state *state, int member)
{
	return state->place[member] == PLACE_WAITING || state->place[member] == PLACE_CLAIMED;
}

/* Uses the budget of a fault once. Returns false if none is left. */
static inline bool
spend(struct state *next, enum fault fault)
{
	return next->used[fault]++ < setup.budget[fault];
}

/* Writes the result of a member, and its mark. */
void member_end(struct state *next, int member, enum outcome outcome);
/* Returns the invariant that a new claim of this member would violate, or NULL. */
const char *claim_violation(const struct state *state, int member);

/* Each calls steps_take() for every step that its processes can take. */
void clients_step(const struct state *state, struct steps *steps);
void leader_step(const struct state *state, struct steps *steps);

#endif
