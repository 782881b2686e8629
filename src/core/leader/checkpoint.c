/* SPDX-License-Identifier: Apache-2.0 */
/*
 * checkpoint.c: saves the checkpoints of core/tree/clock.h, which measure the age of znodes without a wall clock, in
 * the data of the znode "candidates". Ages therefore keep growing when the leader changes. Errors are ignored: a
 * missing checkpoint only delays the expiry of old results.
 */
#include <assert.h>

#include "core/leader/txn.h"
#include "core/tree/read.h"

#define SAVE_MS (2 * 60 * 1000) /* a change of leader delays expiry by at most this, plus the time without a leader */

static void
on_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	assert(tree->leader->rules.checkpoint.read == read);
	(void)read;
	if (reply->rc == RC_OK && !reply->bad)
		clock_restore(tree, &reply->record.clock);
	tree->leader->rules.checkpoint.save_ms = tree->now_ms + SAVE_MS;
}

void
checkpoint_run(struct dispatcher *d)
{
	const struct node node = node_plain(NODE_CANDIDATES);

	if (d->tree->ready && !d->rules.checkpoint.read) {
		d->rules.checkpoint.read = read_start(d->tree, REQ_GET, node, REC_CLOCK, false, on_read, NULL);
	}
	if (!d->rules.checkpoint.save_ms)
		return;
	if (d->now_ms >= d->rules.checkpoint.save_ms) {
		const struct record record = { .kind = REC_CLOCK, .clock = clock_save(d->tree) };

		txn_set(txn_new(d, "checkpoint", NULL, NULL), node, ANY_VERSION, &record);
		d->rules.checkpoint.save_ms = d->now_ms + SAVE_MS;
	}
	plan_wake(d->plan, d->rules.checkpoint.save_ms);
}
