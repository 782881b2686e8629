/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mutant.h: the run-time part of an instrumented source file; see instrument.py.
 *
 * All processes of one test share a map. It selects the active mutant, and records each mutant that is reached. The
 * soft limit RLIMIT_RTTIME carries the number of the map, because tests and tasks clear their environment, while limits
 * are inherited. That limit affects only real-time processes.
 */
#pragma once

#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>

/* trials.py has the same name and layout. */
#define MUTANT_MAP_FORMAT "/dev/shm/zkq-mutants-%llu"

struct mutant_map {
	int active; /* 0 for none */
	unsigned char reached[1 << 18];
};

/* Every instrumented file defines these, and the linker keeps one copy for each program or library. */
#define MUTANT_SHARED __attribute__((weak, visibility("hidden")))
MUTANT_SHARED struct mutant_map mutant_unused_map;
MUTANT_SHARED struct mutant_map *mutant_map;

/* Records that the mutant would change the behavior here, and returns whether it is to do so. */
#define MUTANT(number) (mutant_map->reached[number] = 1, mutant_map->active == (number))

__attribute__((constructor(101))) static void
mutant_open_map(void)
{
	struct rlimit limit;
	char path[64];

	if (mutant_map)
		return;
	mutant_map = &mutant_unused_map;
	if (getrlimit(RLIMIT_RTTIME, &limit) != 0)
		return;
	snprintf(path, sizeof path, MUTANT_MAP_FORMAT, (unsigned long long)limit.rlim_cur);

	FILE *file = fopen(path, "r+e");

	if (!file)
		return;

	void *map = mmap(NULL, sizeof *mutant_map, PROT_READ | PROT_WRITE, MAP_SHARED, fileno(file), 0);

	fclose(file);
	if (map != MAP_FAILED)
		mutant_map = map;
}
