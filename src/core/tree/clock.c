/* SPDX-License-Identifier: Apache-2.0 */
#include "core/tree/clock.h"

#include <assert.h>
#include <string.h>

#include "core/tree/read.h"

/*
 * clock.c: estimates the clock of the ZooKeeper servers. The estimate starts from the mtime of a write and advances
 * with the local monotonic clock. But a server's clock may be changed, or a server with a different clock may become
 * the ensemble's leader, and a wrong time could make results expire early.
 *
 * A backward jump is accepted at once. It shows when a znode that changed after our previous read has an mtime before
 * the time of that read; writes from before the jump are then ignored. A forward jump is accepted only after writes
 * have confirmed it for an hour.
 */
#define JUMP_MS 60000 /* smaller forward steps are accepted at once, as clocks drift and are corrected */
#define JUMP_LASTS_MS (3600 * 1000)
#define JUMP_DEADLINES_MS 60000 /* start times accept a jump sooner; at worst, a task starts too early */
#define CHECKPOINT_GAP 4        /* the gap between two checkpoints may grow to their age divided by this */

/* ---- checkpoints ---- */

static void
drop_checkpoint(struct clock *clock, int index)
{
	assert(index > 0 && index < clock->checkpoint_count); /* the oldest checkpoint always stays */
	clock->checkpoint_count--;
	memmove(clock->checkpoints + index, clock->checkpoints + index + 1,
	    (size_t)(clock->checkpoint_count - index) * sizeof *clock->checkpoints);
}

/* Appends a checkpoint unless it is out of order, and thins out the older ones. */
static void
add_checkpoint(struct tree *tree, int64_t zxid, int64_t at_ms)
{
	struct clock *clock = &tree->clock;
	struct checkpoint *all = clock->checkpoints;
	const struct checkpoint *last = clock->checkpoint_count ? &all[clock->checkpoint_count - 1] : NULL;

	if (last && (zxid <= last->zxid || at_ms < last->at_ms))
		return;
	for (int i = clock->checkpoint_count - 2; i > 0; i--)
		if (all[i + 1].at_ms - all[i - 1].at_ms <= (tree->now_ms - all[i + 1].at_ms) / CHECKPOINT_GAP)
			drop_checkpoint(clock, i);
	if (clock->checkpoint_count == CHECKPOINTS_MAX)
		drop_checkpoint(clock, 1);
	assert(clock->checkpoint_count < CHECKPOINTS_MAX);
	all[clock->checkpoint_count++] = (struct checkpoint){ zxid, at_ms };
}

void
clock_restore(struct tree *tree, const struct rec_clock *saved)
{
	const struct clock own = tree->clock;

	assert(own.known && own.checkpoint_count > 0);
	tree->clock.checkpoint_count = 0;
	/* Skip checkpoints with a zxid above the current one: the data was copied from another ensemble. */
	for (int i = 0; i < saved->checkpoint_count; i++)
		if (saved->checkpoints[i].zxid < own.checkpoints[0].zxid)
			add_checkpoint(tree, saved->checkpoints[i].zxid, own.since_ms - saved->checkpoints[i].age_ms);
	for (int i = 0; i < own.checkpoint_count; i++)
		add_checkpoint(tree, own.checkpoints[i].zxid, own.checkpoints[i].at_ms);
}

struct rec_clock
clock_save(const struct tree *tree)
{
	const struct clock *clock = &tree->clock;
	struct rec_checkpoint *saved = arena_alloc(&tree->plan->arena, CHECKPOINTS_MAX * sizeof *saved);

	for (int i = 0; i < clock->checkpoint_count; i++)
		saved[i] =
		    (struct rec_checkpoint){ clock->checkpoints[i].zxid, tree->now_ms - clock->checkpoints[i].at_ms };
	return (struct rec_clock){ saved, clock->checkpoint_count };
}

/* Returns an upper bound for the time that leaders have run since the transaction zxid. */
static int64_t
observed_age_ms(const struct tree *tree, int64_t zxid)
{
	const struct clock *clock = &tree->clock;
	int i = clock->checkpoint_count - 1;

	while (i > 0 && clock->checkpoints[i].zxid > zxid)
		i--;
	return i < 0 ? 0 : tree->now_ms - clock->checkpoints[i].at_ms;
}

/* ---- the server clock ---- */

void
clock_begin(struct tree *tree, const struct znode_stat *stat)
{
	tree->clock.known = true;
	tree->clock.ahead_ms = stat->mtime_ms - tree->now_ms;
	tree->clock.mzxid = stat->mzxid;
	tree->clock.since_ms = tree->now_ms;
	tree->clock.jump_seen_ms = 0;
	tree->clock.checkpoint_count = 0;
	add_checkpoint(tree, stat->mzxid, tree->now_ms);
}

void
clock_learn(struct tree *tree, const struct znode_stat *stat)
{
	int64_t ahead = stat->mtime_ms - tree->now_ms, more = ahead - tree->clock.ahead_ms;

	if (!tree->clock.known || stat->mtime_ms <= 0 || stat->mzxid < tree->clock.back_mzxid)
		return;
	if (stat->mzxid <= tree->clock.mzxid) {
		if (more > 0 && more <= JUMP_MS)
			tree->clock.ahead_ms = ahead;
		return;
	}
	tree->clock.mzxid = stat->mzxid;
	if (more <= JUMP_MS) {
		tree->clock.jump_seen_ms = 0;
	} else if (!tree->clock.jump_seen_ms) {
		tree->clock.jump_seen_ms = tree->now_ms;
		plan_note(tree->plan, NOTE_WARNING,
		    "tree: the clock of the ZooKeeper servers has jumped forward by %lld s; this does not "
		    "make results expire early",
		    (long long)more / 1000);
	}
	tree->clock.jump_ms = more;
	if (more > 0 && (more <= JUMP_MS || tree->now_ms >= tree->clock.jump_seen_ms + JUMP_LASTS_MS)) {
		tree->clock.ahead_ms = ahead;
		tree->clock.jump_ms = 0;
	}
}

void
clock_learn_exact(struct tree *tree, const struct znode_stat *stat)
{
	int64_t ahead = stat->mtime_ms - tree->now_ms;

	clock_learn(tree, stat);
	add_checkpoint(tree, stat->mzxid, tree->now_ms);
	if (tree->clock.known && ahead < tree->clock.ahead_ms)
		tree->clock.ahead_ms = ahead;
}

void
clock_learn_upper_bound(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	int64_t upper_bound_ms = reply->stat.mtime_ms - read->requested_ms;

	assert(reply->rc == RC_OK);
	assert(read->kind == REQ_GET);
	if (read->mzxid && reply->stat.mzxid > read->mzxid && upper_bound_ms < tree->clock.ahead_ms &&
	    tree->clock.known) {
		tree->clock.ahead_ms = upper_bound_ms;
		tree->clock.back_mzxid = reply->stat.mzxid;
		tree->record_due = true; /* writing the candidate znode gives the exact time */
	}
	read->mzxid = reply->stat.mzxid;
	read->requested_ms = reply->sent_ms;
}

int64_t
clock_now(const struct tree *tree)
{
	return tree->clock.known ? tree->now_ms + tree->clock.ahead_ms : 0;
}

int64_t
clock_for_deadlines(const struct tree *tree)
{
	const bool jumped = tree->clock.jump_seen_ms && tree->now_ms >= tree->clock.jump_seen_ms + JUMP_DEADLINES_MS;

	return clock_now(tree) + (jumped ? tree->clock.jump_ms : 0);
}

int64_t
clock_age(const struct tree *tree, int64_t dated_ms)
{
	int64_t now = clock_now(tree);

	return now > dated_ms ? now - dated_ms : 0;
}

bool
clock_is_old(const struct tree *tree, int64_t zxid, int64_t dated_ms, int64_t age_ms)
{
	return clock_age(tree, dated_ms) > age_ms && observed_age_ms(tree, zxid) > age_ms;
}
