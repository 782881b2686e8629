/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fence.c: chooses the leader number, which is the first half of every fencing token. The number must exceed those of
 * all earlier leaders, even if the ensemble was rebuilt or restored in between.
 *
 * The root znode stores the last number, and exports include it. That is not enough if the tree was recreated or
 * restored from an old backup, so the number is also at least the creation time of this leader's candidate znode, in
 * microseconds on the servers' clock. No task is assigned until the number has been stored in the root.
 */
#include <assert.h>

#include "core/leader/txn.h"
#include "core/tree/read.h"

static void
on_number_stored(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	assert(d->rules.fence.number == 0); /* the number of a leader never changes */
	(void)txn;
	if (reply->rc == RC_OK) {
		d->rules.fence.number = (uint64_t)d->rules.fence.proposed;
		d->tree->place_due = true;
		clock_begin(d->tree, &reply->stat);
	} else if (reply->rc == RC_NOAUTH) {
		read_denied(d->tree, "write to the root of the tree");
	} else { /* a concurrent write or an unknown outcome: retry, since skipping a number is harmless */
		read_want_at(d->tree, d->rules.fence.root, d->now_ms + RETRY_PAUSE_MS);
	}
}

static void
on_root_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct dispatcher *d = tree->leader;
	struct record record = reply->record;
	struct txn *txn;

	assert(d->rules.fence.root == read);
	assert(d->rules.fence.number == 0);
	if (reply->rc != RC_OK || reply->bad) {
		plan_note(d->plan, NOTE_ERROR, "tree: cannot read the root znode: %s; no tasks are assigned",
		    reply->bad ? "it does not belong to zkq" : rc_word(reply->rc));
		read_want_at(d->tree, read, d->now_ms + REREAD_DELAY_MS);
		return;
	}
	txn = txn_new(d, "lead", on_number_stored, NULL);
	d->rules.fence.first |= record.root.fence == 0;
	record.root.fence++;
	if (record.root.fence < d->candidate_ctime_ms * 1000)
		record.root.fence = d->candidate_ctime_ms * 1000;
	d->rules.fence.proposed = record.root.fence;
	txn_set(txn, node_plain(NODE_ROOT), reply->stat.version, &record);
}

void
fence_start(struct dispatcher *d)
{
	assert(!d->rules.fence.root && d->rules.fence.number == 0);
	d->rules.fence.root = read_new(d->tree, REQ_GET, node_plain(NODE_ROOT), REC_ROOT, false, on_root_read, NULL);
	d->rules.fence.root->essential = "read the root of the tree";
	read_want(d->tree, d->rules.fence.root);
}
