/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A random run. The seed determines the enabled kinds of faults, the faults themselves and the users' actions.
 * Afterwards all faults end, and every accepted task must finish within a bounded time.
 */
#ifndef ZKQ_SIM_CHAOS_H
#define ZKQ_SIM_CHAOS_H

#include <stdbool.h>
#include <stdint.h>

#include "cluster.h"
#include "swarm.h"

struct chaos_conf {
	uint64_t seed;
	enum swarm_mode mode;
	bool verbose; /* trace to standard output */
	bool quiet;   /* what is left of a stuck run is not printed */
	struct narrow narrow;
};

struct chaos_result {
	bool failed;
	char why[4400];
	const void *kind; /* equal for two failures of the same invariant */
	int64_t virtual_us;
	int64_t failed_us; /* when something broke, or everything was to have ended */
	uint64_t steps, faults, tasks;
	uint64_t looks; /* at the tree, compared with what the leader says */
	struct invariant_counts counts;
	struct reached reached;
	/* So many there were to choose from. */
	uint64_t fault_numbers, strike_numbers, loss_numbers, work_numbers;
	struct swarm swarm;
};

/* One run. */
void chaos_run(const struct chaos_conf *conf, struct chaos_result *result);

#endif
