/* SPDX-License-Identifier: Apache-2.0 */
/* Synthetic workers and tasks for benchmarks. The same seed always gives the same workload. */
#ifndef ZKQ_TESTS_WORKLOAD_H
#define ZKQ_TESTS_WORKLOAD_H

#include "tests/bench/engine.h"

enum workload_kind {
	WORKLOAD_UNIFORM, /* short tasks of one slot on equal workers */
	/*
	 * run times with a heavy tail (Pareto, 1.5), the longest below 5 % of work / capacity; of one slot, on workers
	 * of 2 to 64
	 */
	WORKLOAD_HEAVY,
	WORKLOAD_MIXED, /* tasks of 40 classes: 0.5 to 8 slots, some with memory or GPUs, on workers of 2 to 64 slots */
	WORKLOADS
};

extern const char *const workload_words[WORKLOADS];

/* Everything in input is allocated; workload_free() frees it. All tasks come at once; rounds are 10 ms apart,
 * which is what a report and a multi take. */
void workload_make(struct simulate_input *input, enum workload_kind kind, int workers, int tasks, uint64_t seed);
void workload_free(struct simulate_input *input);
/*
 * The makespan of greedy list scheduling in the same order: each task starts on the worker that can start it first. One
 * slot each only.
 */
int64_t workload_greedy(const struct simulate_input *input);

#endif
