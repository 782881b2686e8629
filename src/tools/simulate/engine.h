/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine.h: what would become of a workload: the leader's own rounds (core/placement/round.h) on invented workers and
 * tasks, in virtual time.
 * No ZooKeeper, no failures, no time that messages take: it compares policies and finds out what does not fit; tests
 * measure the rounds with it.
 */
#pragma once

#include "core/placement/round.h"

struct simulate_queue {
	const char *name;
	enum policy policy;
	int weight;    /* 0 = 1 */
	int64_t limit; /* 0 = none */
};

struct simulate_worker {
	const char *name;
	struct rec_worker record; /* slots, queues, resources, labels, weight, location */
	/* a task that runs for a second on a worker of speed 1 runs for half a second on one of speed 2; 0 = 1 */
	double speed;
};

struct simulate_class {
	int queue; /* index */
	struct placing placing;
};

struct simulate_task {
	int64_t at_ms;  /* submitted; ascending */
	int64_t run_ms; /* on a worker of speed 1 */
	int class;      /* index */
	int priority;
	uint64_t key; /* hash of the affinity key; 0 = none */
};

struct simulate_input {
	const struct simulate_queue *queues;
	const struct simulate_worker *workers;
	const struct simulate_class *classes;
	const struct simulate_task *tasks;
	int queue_count, worker_count, class_count, task_count;
	uint64_t seed;
	/* at least between two rounds: what ends is reported, and assigned anew, so much later; 0 = at once */
	int64_t pause_ms;
	/* Called for each start, in order of time; NULL = not wanted. */
	void (*started)(void *context, int task, int worker, int64_t now_ms);
	/*
	 * Called at the end for each class of which tasks never started: how many, and why the worker that comes
	 * nearest to taking one does not: place_match(). worker is NULL when there is none. NULL = not wanted.
	 */
	void (*never)(void *context, int class, int tasks, const struct place_class *place,
	    const struct place_worker *worker, enum refusal refusal, const char *what);
	void *context;
};

struct simulate_result {
	int64_t makespan_ms; /* from the first arrival to the last end */
	/* no order is faster: work / capacity, or the end of a task that starts as it comes on the fastest worker */
	double bound_ms;
	double wait_mean_ms;
	int64_t wait_median_ms, wait_p95_ms, wait_max_ms;
	double utilisation; /* share of all slots that was taken, over the makespan */
	double imbalance;   /* the busiest worker's share of its slots, divided by the mean of all */
	int started, never; /* never: fit no worker */
	uint64_t rounds;
	int oversubscribed; /* starts that found less than they need: a mistake of ours if not 0 */
};

/* Returns false if a class is invalid. */
bool simulate(const struct simulate_input *input, struct simulate_result *result);
