/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine.h: runs the leader's placement rounds (core/placement/round.h) on hypothetical workers and tasks, in virtual
 * time. ZooKeeper, failures and network latency are not modeled. The benchmarks round and replay use it, and so do
 * tests/unit/test_round and test_share.
 */
#pragma once

#include "core/placement/round.h"

struct simulate_queue {
	const char *name;
	enum policy policy;
	int weight;    /* 0 is treated as 1 */
	int64_t limit; /* 0 = no limit */
};

struct simulate_worker {
	const char *name;
	struct rec_worker record; /* slots, queues, resources, labels, weight, location */
	/* Relative speed: a worker with speed 2 runs a task in half the time. 0 is treated as 1. */
	double speed;
};

struct simulate_class {
	int queue; /* index into simulate_input.queues */
	struct placing placing;
};

struct simulate_task {
	int64_t at_ms;  /* submission time; tasks must be sorted by it */
	int64_t run_ms; /* run time on a worker with speed 1 */
	int class;      /* index into simulate_input.classes */
	int priority;
	uint64_t key; /* hash of the affinity key; 0 = none */
};

struct simulate_input {
	const struct simulate_queue *queues;
	const struct simulate_worker *workers;
	const struct simulate_class *classes;
	const struct simulate_task *tasks;
	int queue_count, worker_count, class_count, task_count;
	const struct round_limit *limits; /* the named limits that an operator has set */
	int limit_count;
	uint64_t seed;
	/* The simulation ends at this time, which started() may lower. 0 = when all tasks have ended. */
	int64_t until_ms;
	/* Minimum time between two rounds, which models the delay until a free slot is reused. 0 = no delay. */
	int64_t pause_ms;
	/* Called for each task that starts, in order of time. May be NULL. */
	void (*started)(void *context, int task, int worker, int64_t now_ms);
	void *context;
};

struct simulate_result {
	int64_t makespan_ms; /* from the first arrival to the last end */
	/*
	 * Lower bound on the makespan: the larger of work / capacity, and the latest end if every task started on
	 * arrival on the fastest worker.
	 */
	double bound_ms;
	int64_t wait_median_ms;
	double imbalance;   /* utilisation of the busiest worker, divided by the mean */
	int started, never; /* number of tasks that started, and that did not */
	int oversubscribed; /* starts without enough free resources; nonzero indicates a placement bug */
};

/* Runs the simulation and fills result. Returns false if a class is invalid. */
bool simulate(const struct simulate_input *input, struct simulate_result *result);
