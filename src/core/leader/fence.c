/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fence.c: the number with which the fences of this leader begin: above that of every leader before it, whatever has
 * become of the ensemble since.
 *
 * The root keeps the last one, also in an export. A tree that was begun anew, or is older than the last leader, cannot
 * tell it; then time does: that of the own candidate by the servers' clock, in microseconds. Nothing is assigned
 * before the number stands in the root.
 */
#include <assert.h>

#include "core/leader/txn.h"
#include "core/tree/read.h"

static void
kept_value(struct dispatcher *d, struct txn *txn, const struct zk_reply *reply)
{
	assert(d->rules.fence.number == 0); /* the number of a leader never changes */
	(void)txn;
	if (reply->rc == RC_OK) {
		d->rules.fence.number = (uint64_t)d->rules.fence.proposed;
		d->tree->place_due = true;
		clock_begin(d->tree, &reply->stat);
	} else if (reply->rc == RC_NOAUTH) {
		read_denied(d->tree, "write into the root of the tree");
	} else { /* somebody else wrote there, or the outcome is unknown: then one more is as good */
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
		plan_note(d->plan, NOTE_ERROR, "tree: its root cannot be read: %s; no tasks are assigned",
		    reply->bad ? "it is not zkq's" : rc_word(reply->rc));
		read_want_at(d->tree, read, d->now_ms + CLASS_PAUSE_MS);
		return;
	}
	txn = txn_new(d, "lead", kept_value, NULL);
	d->rules.fence.first |= record.root.fence == 0;
	record.root.fence++;
	if (record.root.fence < d->stood_ms * 1000)
		record.root.fence = d->stood_ms * 1000;
	d->rules.fence.proposed = record.root.fence;
	txn_set(txn, node_plain(NODE_ROOT), reply->stat.version, &record);
}

void
fence_start(struct dispatcher *d)
{
	assert(!d->rules.fence.root && d->rules.fence.number == 0);
	d->rules.fence.root = read_new(d->tree, REQ_GET, node_plain(NODE_ROOT), REC_ROOT, false, on_root_read, NULL);
	d->rules.fence.root->must = "read the root of the tree";
	read_want(d->tree, d->rules.fence.root);
}
