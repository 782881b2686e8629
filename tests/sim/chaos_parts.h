/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declarations shared by the files of a random run: chaos.c, fault.c and work.c.
 *
 * Each fault and each user action has a number, its own random generator, and a time that depends only on the seed.
 * Omitting one therefore does not change the others, so a failing run can be shrunk one item at a time.
 */
#ifndef ZKQ_SIM_CHAOS_PARTS_H
#define ZKQ_SIM_CHAOS_PARTS_H

#include "chaos.h"
#include "swarm.h"

#define INBOX_LAST 8 /* tasks of which one is removed by hand now and then */

struct chaos {
	const struct chaos_conf *conf;
	struct cluster *cluster;
	struct library *library; /* NULL unless the mode is SWARM_LIBRARY */
	struct swarm swarm;
	uint64_t faults, work;     /* numbers of the next ones */
	int64_t fault_us, work_us; /* when these are due */
	struct rng strike_rng;
	uint64_t strikes;
	uint64_t losses;
	enum {
		RESTORE_NONE,
		RESTORE_COPIED,
		RESTORE_UNRECORDED /* no other fault begins; see fault.c */
	} restore;
	uint64_t absent;     /* bits: the actors that were not connected at the last restore */
	int64_t restored_ms; /* the time that the restored root records */
	bool slow;
	struct ensemble_conf fast; /* as it was before the ensemble became slow */
	uint64_t tasks, looks;
	bool paused;
	uint64_t inbox_last[INBOX_LAST];
};

/* The generator of one numbered thing. */
struct rng rng_of(uint64_t seed, char what, uint64_t number);
int64_t pick(struct rng *rng, int64_t from, int64_t to); /* both included */
bool odds(struct rng *rng, int percent);
/* Each power of two as often as any other: short ones, and now and then a very long one. */
int64_t span(struct rng *rng, int64_t from_us, int64_t to_us);
/* One of a kind; NULL when there is none. */
struct actor *any(struct chaos *chaos, struct rng *rng, enum actor_kind kind);

/* ---- fault.c ---- */

void fault_do(struct chaos *chaos, struct rng *rng, enum fault fault);
/* One that hits the author of a commit between the commit and its reply, or shortly afterwards. */
void fault_strike(struct chaos *chaos, struct rng *rng, struct actor *actor);
/* The ensemble is as fast as before. */
void fault_fast(struct chaos *chaos);

/* ---- work.c ---- */

void work_do(struct chaos *chaos, struct rng *rng);

#endif
