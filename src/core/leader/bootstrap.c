/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bootstrap.c: creates the missing top-level znodes of the tree before the election. The creates are pipelined as
 * separate transactions, so that existing znodes are left unchanged. A final read of the root verifies the result.
 */
#include <assert.h>

#include "core/leader/election.h"

#define EXIT_NO_TREE 78 /* EX_CONFIG: an administrator must create the tree and choose its permissions */
/* The arg of the final read of the root. Its reply comes after those of all creates that were actually sent. */
#define BOOT_ROOT (TREE_PARTS + 1)

static void
retry_later(struct dispatcher *d)
{
	d->candidacy = CANDIDACY_RETRY;
	d->booted = false;
	d->election_retry_ms = d->now_ms + RETRY_PAUSE_MS + (int64_t)rng_below(&d->rng, RETRY_PAUSE_MS);
}

void
bootstrap_start(struct dispatcher *d)
{
	char cluster[TOKEN_LEN + 1];
	struct record root = { .kind = REC_ROOT };

	assert(!d->tree->worker_list); /* this dispatcher is not the leader */
	d->candidacy = CANDIDACY_BOOT;
	d->election_turn = (d->election_turn + 1) & GENERATION_MASK;
	d->boot_again = false;
	rng_token(&d->rng, cluster, TOKEN_LEN);
	root.root.format = TREE_FORMAT;
	root.root.cluster = arena_string(&d->plan->arena, cluster);
	uint32_t tag = TAG(TAG_ELECTION, d->election_turn);
	d->boot_pending = 0;
	for (int i = 0; i < TREE_PARTS; i++) {
		const struct node part = tree_part(i);

		if (part.kind == NODE_ROOT && d->no_tree)
			continue; /* if the root is missing, the other creates fail too */
		struct zk_request *multi = plan_multi(d->plan, "create-tree", tag, (uint64_t)i + 1);

		add_create(d->plan, multi, part, 0, part.kind == NODE_ROOT ? &root : NULL);
		d->boot_pending++;
	}
	plan_get(d->plan, tag, BOOT_ROOT, node_plain(NODE_ROOT), REC_ROOT, false);
}

static void
handle_missing_root(struct dispatcher *d)
{
	assert(d->no_tree);
	if (d->logged_boot_error != RC_NONODE)
		plan_note(d->plan, NOTE_ERROR, "dispatcher %s: %s", d->name, d->no_tree);
	d->logged_boot_error = RC_NONODE;
	if (d->waits_for_tree) {
		retry_later(d);
	} else {
		d->exit_code = EXIT_NO_TREE;
		d->stopping = true;
	}
}

/* Handles the final read of the root. Returns true if the tree is complete and usable. */
static bool
handle_root_reply(struct dispatcher *d, const struct zk_reply *reply)
{
	assert(d->candidacy == CANDIDACY_BOOT);
	if (reply->rc == RC_NONODE && d->no_tree) {
		handle_missing_root(d);
		return false;
	}
	if (reply->rc == RC_OK && !reply->bad && reply->record.root.format == TREE_FORMAT && !d->boot_again &&
	    d->boot_pending == 0) {
		d->booted = d->waits_for_tree = true;
		d->logged_boot_error = RC_OK;
		return true;
	}
	/* The driver reports a root that has no record of zkq, and refuses the creates below it. */
	if (reply->rc == RC_OK && !reply->bad && reply->record.root.format == 0 && reply->record.root.cluster)
		plan_note(d->plan, NOTE_WARNING,
		    "tree: an import has not finished; waiting. If it was interrupted, run the same import again");
	retry_later(d);
	return false;
}

bool
bootstrap_reply(struct dispatcher *d, const struct zk_reply *reply)
{
	bool lost = reply->rc == RC_UNKNOWN || reply->rc == RC_NOTSENT;

	if (d->candidacy != CANDIDACY_BOOT || (lost && !d->tree->connected))
		return false; /* the bootstrap restarts after the reconnection */
	if (reply->arg == BOOT_ROOT)
		return handle_root_reply(d, reply);
	assert(d->boot_pending > 0);
	d->boot_pending--;
	if (reply->rc == RC_OK) {
		if (reply->arg == 1)
			plan_note(d->plan, NOTICE, "tree: created");
	} else if (reply->rc != RC_NODEEXISTS) {
		d->boot_again = true;
		if (reply->rc == RC_NONODE && d->no_tree)
			return false; /* handle_root_reply() reports the missing root */
		if (!lost && d->logged_boot_error != reply->rc)
			plan_note(d->plan, reply->rc == RC_NOAUTH ? NOTE_DENIED : NOTE_ERROR,
			    "tree: cannot be created: %s%s; retrying", rc_word(reply->rc),
			    reply->rc == RC_NONODE && reply->arg == 1 ? " (the parent of the root is missing)" : "");
		if (!lost)
			d->logged_boot_error = reply->rc;
	}
	return false;
}
