/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A campaign is many simulated hours of dense runs. It can be resumed from a file, and ends with a table of the states
 * reached.
 *
 * A run counts for its duration, but for no more hours than its accepted tasks / DENSE_TASKS or its faults /
 * DENSE_FAULTS. Every counted hour therefore has at least that many tasks and faults, on at least DENSE_DISPATCHERS,
 * DENSE_WORKERS and DENSE_SUBMITTERS.
 */
#ifndef ZKQ_SIM_CAMPAIGN_H
#define ZKQ_SIM_CAMPAIGN_H

#include <stdbool.h>
#include <stdint.h>

#include "chaos.h"

struct campaign_conf {
	double hours;
	uint64_t first_seed; /* seeds are drawn from it */
	const char *file;    /* NULL = none: goes on from it if it is there, and is kept up to date */
	int jobs;            /* processes */
};

/* The program's exit status: 0, or 1 after a failure or when a state was never reached in REACHED_HOURS or more. */
int campaign_run(const struct campaign_conf *conf);

#endif
