/* SPDX-License-Identifier: Apache-2.0 */
/*
 * machine.h: reads the CPU load and memory of this machine from /proc.
 */
#pragma once

#include <stdint.h>

/* A sample of the machine's load. Unknown values are -1, except for the memory sizes, where they are 0. */
struct machine_load {
	double load1, cpu_busy; /* 1-minute load average; busy fraction of all CPUs, from 0 to 1 */
	int run_queue;          /* runnable processes, excluding this one */
	uint64_t mem_total_bytes, mem_free_bytes;
};

/*
 * Takes a sample. cpu_busy covers the time between two calls that are at least a second apart; until there are two, it
 * is estimated from the load average. Call this from one thread only.
 */
void machine_load(struct machine_load *load);
