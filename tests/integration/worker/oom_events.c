/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Imitates the counters of the OOM killer: fopen() of a cgroup's memory.events opens $ZKQ_TEST_OOM_EVENTS/CGROUP
 * instead. test_memory_shortage.py preloads this file.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

FILE *
fopen(const char *path, const char *mode)
{
	FILE *(*real_fopen)(const char *, const char *) = dlsym(RTLD_NEXT, "fopen");
	const char *directory = getenv("ZKQ_TEST_OOM_EVENTS"), *end = strstr(path, "/memory.events");
	char replacement[PATH_MAX];

	if (!directory || !end)
		return real_fopen(path, mode);

	const char *group = memrchr(path, '/', (size_t)(end - path));

	snprintf(replacement, sizeof replacement, "%s%.*s", directory, (int)(end - group), group);
	return real_fopen(replacement, mode);
}
