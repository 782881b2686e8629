/* SPDX-License-Identifier: Apache-2.0 */
/* Declarations shared by the files that model the leader. */
#ifndef ZKQ_TESTS_MODEL_PROTOCOL_DISPATCHERS_H
#define ZKQ_TESTS_MODEL_PROTOCOL_DISPATCHERS_H

#include "steps.h"
#include "tree.h"

static inline void
set_status(struct state *next, int task, enum known_status status)
{
	next->memory[task].status = (uint8_t)status;
	next->memory[task].claim = (struct claim){ 0, 0 };
	next->memory[task].record = 0;
}

static inline void
note_claim(struct state *next, int task, struct claim claim)
{
	next->memory[task].status = STATUS_CLAIMED;
	next->memory[task].claim = claim;
	next->memory[task].record = 0;
	next->memory[task].name = next->task[task].change & CHANGE_CLAIM ? CHANGE_NAME : 0;
}

/* The task waits again, and its retry record has yet to be read. */
static inline void
note_returned(struct state *next, int task)
{
	set_status(next, task, STATUS_WAITING);
	next->memory[task].record =
	    setup.read_retry_record && (setup.delays || setup.hold_on_lost != NO_TASK) ? RECORD_UNREAD : 0;
}

/* Whether the leader takes the task as claimed in that assignment znode. */
static inline bool
has_known_claim(const struct state *state, int task, int assignment)
{
	return state->memory[task].status == STATUS_CLAIMED && claim_in(state->memory[task].claim, assignment);
}

/* Whether nothing may be decided about that assignment znode's claims until listing and report of it have been read. */
static inline bool
has_unknown_revoke(const struct state *state, int assignment)
{
	return state->unknown_revoke == assignment + 1;
}

/* ---- segments.c ---- */
/* True: it found a task that the leader thought to be over. That heals what was forgotten, but must not be needed. */
bool list_segment(struct state *next, int segment);
/* The first segment that exists and has not been listed; setup.segments: none. */
int segment_unread(const struct state *state);
void segments_step(const struct state *state, struct steps *steps);
/* ---- requests.c ---- */
/* Whether the leader knows of a request about the task; read: REQUEST_READ, or one that was there before it. */
bool request_waits(const struct state *state, int task, int read);
void list_requests(struct state *next);
void read_request(struct state *next, int r);
void requests_step(const struct state *state, struct steps *steps);

/* ---- inbox.c ---- */
void inbox_users_step(const struct state *state, struct steps *steps);
void inbox_step(const struct state *state, struct steps *steps);

/* ---- incarnations.c ---- */
void list_claims(struct state *next, int assignment);
void read_report(struct state *next, int assignment);
void incarnations_step(const struct state *state, struct steps *steps);

/* ---- assign.c ---- */
enum assign_outcome {
	ASSIGN_APPLIED,
	ASSIGN_NO_WORKER,
	ASSIGN_NO_TASK
};
enum assign_outcome assign_outcome(const struct state *state, int task, struct claim claim);
void assign_apply(struct state *next, struct steps *steps, int task, struct claim claim);
void assign_clear(struct state *next);
void assign_step(const struct state *state, struct steps *steps);

#endif
