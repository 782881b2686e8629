/* SPDX-License-Identifier: Apache-2.0 */
/*
 * clock.h: estimates the current time on the ZooKeeper servers, whose clock sets the timestamps of znodes.
 *
 * That clock may be wrong now, or may have been wrong when a znode was written. Deletion by age therefore needs a
 * second measure that no wall clock affects: checkpoints. Each pairs a zxid (ZooKeeper's transaction number) with the
 * total time for which a leader has been running since that transaction.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/model/record.h"

struct read;
struct znode_stat;
struct tree;
struct zk_reply;

struct clock {
	bool known;
	int64_t ahead_ms;     /* the accepted estimate of server clock minus now_ms */
	int64_t mzxid;        /* latest known write; only later writes can reveal a clock jump */
	int64_t since_ms;     /* when clock_begin() was called */
	int64_t jump_seen_ms; /* when a forward jump that is not accepted yet was first seen; 0 = none */
	int64_t jump_ms;      /* size of that jump */
	int64_t back_mzxid;   /* first write seen after the last backward jump; older writes are ignored */
	struct checkpoint {
		int64_t zxid;
		int64_t at_ms;          /* on the scale of now_ms, as if this process had always been the leader */
	} checkpoints[CHECKPOINTS_MAX]; /* oldest first */
	int checkpoint_count;
};

/*
 * Update the estimate from the stat of a znode that this process has just written: clock_begin() for the first write,
 * and clock_learn_exact() for each later one.
 */
void clock_begin(struct tree *tree, const struct znode_stat *stat);
void clock_learn_exact(struct tree *tree, const struct znode_stat *stat);
/* Refines the estimate from the stat of any znode, whose mtime is a lower bound for the server time. */
void clock_learn(struct tree *tree, const struct znode_stat *stat);
/*
 * Detects a backward jump of the server clock from the reply to a repeated GET. If the znode has changed, it was
 * written after the previous GET was sent, so its mtime is an upper bound for the server time at that moment.
 */
void clock_learn_upper_bound(struct tree *tree, struct read *read, const struct zk_reply *reply);
/* Returns the server time in ms since 1970, or 0 if it is not known. */
int64_t clock_now(const struct tree *tree);
/* Like clock_now(), but accepts a forward jump after a minute instead of an hour. Use it for start times. */
int64_t clock_for_deadlines(const struct tree *tree);
/* Returns the age in ms of a server timestamp, or 0 if it is in the future. */
int64_t clock_age(const struct tree *tree, int64_t dated_ms);
/*
 * Whether the transaction zxid, which has the timestamp dated_ms, is older than age_ms by both the servers' clock and
 * the checkpoints. Time without a leader does not count. A wrong clock can shorten age_ms by a fifth at most.
 */
bool clock_is_old(const struct tree *tree, int64_t zxid, int64_t dated_ms, int64_t age_ms);
/* Adds the checkpoints that the previous leader saved. Call it once, after clock_begin(). */
void clock_restore(struct tree *tree, const struct rec_clock *saved);
/* Returns the checkpoints as a record, in the arena of the plan. */
struct rec_clock clock_save(const struct tree *tree);
