/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl_sweep.h: the state of a call of admin.secure, and its passes over the tree.
 *
 * The functions run on the thread of the call. Unless noted, an int result is ZKQ_OK or an error.
 */
#pragma once

#include "lib/methods/admin/key_change.h"
#include "lib/methods/admin/single.h"

#define PASSES_MAX 20 /* another client might keep changing ACLs or the root; then the sweep gives up */
#define POLL_MS 200

enum sweep_mode {
	SWEEP_CLOSE,
	SWEEP_CREATE,
	SWEEP_ROTATE, /* from here on, the tree is expected to be closed, and one of its keys changes */
	SWEEP_REVOKE, /* from here on, a key loses its access */
	SWEEP_REMOVE,
};

enum sweep_pass {
	PASS_ORDINARY,
	PASS_CONTESTED, /* PASSES_MAX passes were not enough, so each znode that still needs a change is reported */
	PASS_FINAL,     /* old output tokens are reported as refused */
};

struct sweep {
	struct zkq_call *call;
	struct zkq *handle;
	struct key_change change;
	struct keys before, keys; /* the access keys that opened the tree, and those that are to open it */
	struct access_key only;   /* the queue of the limited key that changes; no other queue is affected */
	enum sweep_mode mode;
	enum sweep_pass pass;
	bool dry_run, force;
	bool adopt; /* the tree was not closed, so the caller vouches for all that it contains */
	/* Counts of this pass: */
	int64_t znodes;
	int64_t foreign_znodes; /* foreign znodes; they and their descendants are not changed */
	int64_t refused;        /* znodes that we may not change, and output tokens that were not replaced */
	int64_t skipped;        /* znodes that we may not change, but that only cause a warning */
	int64_t assignments;    /* assignment znodes that are limited to one queue, that of "only" */
	json_t *old_tokens;     /* the paths of the output tokens that workers have yet to replace */
	bool repeats_tokens;    /* an earlier final pass has reported those */
	int64_t changed;        /* ACLs, in all passes */
	json_t *reported;       /* has a member for the path of each finding */
	json_t *schedules;      /* during a pass: the mzxid of each schedule to recreate, by path */
	int32_t parent_version; /* of the schedule that is being recreated */
	char **paths;           /* to be processed; each is allocated */
	int count, room;
	int64_t progress_ms;    /* when the next progress item is due */
	struct raw_reply reply; /* the reply to the last single request */
};

/* Unlike call_sleep(), this does not count toward the timeout of the call. */
int acl_sweep_pause_until(struct zkq_call *call, int64_t until_ms);
/* Emits an item about a problem. path may be NULL. */
void acl_sweep_emit_finding(struct zkq_call *call, const char *code, const char *path, const char *message);
/* Builds the ACL for a znode. stat is that of the znode if it is to be sealed, and otherwise NULL. */
void acl_sweep_make_acl(const struct sweep *sweep, enum node_kind kind, const char *queue,
    const struct znode_stat *stat, struct sealed_acl *acl);
/* Visits every znode once, and gives it the ACL for sweep->keys. */
int acl_sweep_run_pass(struct sweep *sweep);
/* Visits the znodes in sweep->old_tokens again, and leaves those there that have not been replaced. */
int acl_sweep_check_tokens(struct sweep *sweep);
