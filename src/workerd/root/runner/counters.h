/* SPDX-License-Identifier: Apache-2.0 */
/*
 * counters.h: statistics about attempts since the runner started, which are exported as metrics.
 */
#pragma once

#include <stdint.h>

#include "core/model/record.h"
#include "core/util/histogram.h"
#include "io/spawn.h"

struct attempt;
struct metrics;

struct worker_counters {
	uint64_t started;                      /* attempts whose process was started */
	uint64_t ended[STATES];                /* ended attempts, by final state */
	uint64_t not_started[SPAWN_STAGES];    /* failed starts, by the step that failed */
	uint64_t orphan_count, self_fenced;    /* orphaned processes killed; attempts lost through attempt_fence() */
	uint64_t log_bytes, log_dropped_bytes; /* output of ended attempts; log_bytes includes the dropped bytes */
	struct histogram run;                  /* run times of the attempts whose process was started */
};

/* Adds an attempt that has ENDED to the counters. */
void worker_counters_end(struct worker_counters *counts, const struct attempt *attempt);
/* Appends the counters to metrics. */
void worker_counters_collect(const struct worker_counters *counts, struct metrics *metrics);
