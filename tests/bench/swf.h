/* SPDX-License-Identifier: Apache-2.0 */
/*
 * swf.h: the jobs of a cluster, read from a file in the Standard Workload Format of the Parallel Workloads Archive, or
 * generated. All times are in seconds.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct job {
	int64_t submit_s, run_s;
	int64_t limit_s; /* the requested time, which is at least run_s; 0 = none */
	int slots;
	int user;
	int queue;       /* set by the replay */
	int64_t start_s; /* set by a scheduler */
};

/* Jobs in the order of their submission. The caller frees list. */
struct jobs {
	struct job *list;
	int count;
};

/*
 * Reads a file. Jobs without a run time or processors are omitted, and so are those that need more than slots_max. A
 * job ends at its requested time. Prints an error and returns false if the file is unreadable or invalid.
 */
bool swf_read(const char *path, int slots_max, struct jobs *jobs);
/* Generates count jobs of up to slots_max slots, from users who submit similar jobs in bursts. */
void swf_generate(int count, int slots_max, uint64_t seed, struct jobs *jobs);
