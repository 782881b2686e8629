/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reference.h: textbook schedulers, with which tests/bench/replay compares zkq. They share no code with it. Each starts
 * a job on the worker that the job fills best.
 */
#pragma once

#include "tests/bench/swf.h"

#define REFERENCE_QUEUES_MAX 16

enum reference {
	REFERENCE_FCFS,   /* first come, first served: a job that does not fit blocks all later ones */
	REFERENCE_GREEDY, /* every job that fits starts, oldest first */
	REFERENCE_EASY,   /* EASY backfilling (Lifka, 1995): a job starts if that does not delay the oldest one */
	REFERENCE_MAXMIN, /* among the jobs that fit, one of the queue that holds the fewest slots starts */
};

/* Sets start_s of all jobs. slots has the size of each worker, and every job must fit on one. */
void reference_schedule(enum reference reference, const int *slots, int worker_count, struct jobs *jobs);
