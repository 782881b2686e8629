/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recover.h: earlier lives of this worker, whose claims are handed back.
 */
#pragma once

#include "core/worker/claim.h"
#include "core/worker/resolved.h"

enum recover_state {
	RECOVER_NONE,
	RECOVER_DIR,      /* its report is being read */
	RECOVER_PROBING,  /* is its runner provably dead? */
	RECOVER_SWEEPING, /* what it left running is being killed */
	RECOVER_VOUCHING, /* ... and does not die in time: so its claims are kept */
	RECOVER_LISTING,
	RECOVER_READING, /* what must be known of each claim */
	RECOVER_RETURNING,
};

struct recover_claim {
	struct node node;
	bool gone, leave_it; /* leave_it: for the leader to decide */
	int32_t version;     /* 1 or more: marked as started */
	bool has_retry;
	struct rec_retry past; /* strings in the life's arena */
	enum class_mode mode;
	enum on_lost on_lost;
	uint32_t crash_limit;
	bool service;
};

/* One after the other: the one whose claims are being handed back, and those still to come. */
struct recovery {
	bool wanted, busy; /* a listing of all of them */
	char (*incs)[INC_MAX + 1];
	int count;

	enum recover_state state;
	char inc[INC_MAX + 1];
	uint32_t epoch;           /* replies to an earlier attempt at this life are dropped */
	int32_t version;          /* of its folder */
	struct rec_report report; /* strings in arena */
	struct arena arena;
	struct resolved resolved;
	uint32_t live[8]; /* registrations of it that are still there */
	int live_count;
	struct orders orders;
	struct recover_claim *claims;
	int claim_count, waiting;
	int sent_from, sent_count; /* the claims in the multi under way */
	int attempts;
	bool swept;
	int64_t vouch_at_ms; /* when something of it still runs */
};

void recover_drive(struct worker *worker);
void recover_reply(struct worker *worker, const struct zk_reply *reply);
void recover_probed(struct worker *worker, bool dead);
void recover_swept(struct worker *worker, const char *inc);
bool recover_idle(const struct worker *worker); /* nothing of earlier lives is to be done */
void recover_again(struct worker *worker);      /* the session was lost */
void recover_free(struct worker *worker);
