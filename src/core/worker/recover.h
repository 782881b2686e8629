/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recover.h: returns to the leader the claims that earlier incarnations (runs) of this worker left behind when they
 * died.
 */
#pragma once

#include "core/worker/claim.h"
#include "core/worker/resolved.h"

enum recover_state {
	RECOVER_NONE,
	RECOVER_DIR,      /* reading the incarnation's report */
	RECOVER_PROBING,  /* checking that its runner is dead */
	RECOVER_SWEEPING, /* killing its orphaned processes */
	RECOVER_VOUCHING, /* some processes cannot be killed; re-registering it so that its tasks do not run twice */
	RECOVER_LISTING,
	RECOVER_READING, /* reading whether its claims have started, and their retry records and classes */
	RECOVER_RETURNING,
};

struct recover_claim {
	struct node node;
	/* gone: already deleted; for_leader: not returned here, but left for the leader to revoke */
	bool gone, for_leader;
	int32_t version; /* version of the claim's znode; 1 or more = marked as started */
	bool has_retry;
	struct rec_retry retry_record; /* the retry record; its strings are in recovery.arena */
	enum class_mode mode;
	enum on_lost on_lost;
	uint32_t crash_limit;
	bool service;
};

/* Incarnations are recovered one at a time. inc is the current one, and incs lists those that remain. */
struct recovery {
	bool wanted, busy; /* the incarnations must be listed; that listing is in flight */
	char (*incs)[INC_MAX + 1];
	int count;

	enum recover_state state;
	char inc[INC_MAX + 1];
	uint32_t epoch;  /* incremented whenever the recovery starts over, so that stale replies can be dropped */
	int32_t version; /* version of the incarnation's assignment znode */
	struct rec_report report; /* the incarnation's report; its strings are in arena */
	struct arena arena;
	struct resolved resolved;
	uint32_t live[8]; /* numbers of its registration znodes (live-<r>) that still exist */
	int live_count;
	struct orders orders;
	struct recover_claim *claims;
	int claim_count, waiting;
	int sent_from, sent_count; /* the range of claims in the transaction in flight */
	int attempts;
	bool swept;
	int64_t vouch_at_ms; /* when to re-register the old incarnation if its processes are still alive */
};

void recover_drive(struct worker *worker);
void recover_reply(struct worker *worker, const struct zk_reply *reply);
void recover_probed(struct worker *worker, bool dead);
void recover_swept(struct worker *worker, const char *inc);
bool recover_idle(const struct worker *worker); /* returns whether no recovery work remains */
void recover_restart(struct worker *worker);    /* restarts the recovery, as after a lost session */
void recover_free(struct worker *worker);
