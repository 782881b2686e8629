/* SPDX-License-Identifier: Apache-2.0 */
/*
 * machine.c: reads the CPU load and memory of this machine from /proc.
 */
#include "config.h"

#include "io/machine.h"

#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "io/directory.h"

static uint64_t
meminfo(const char *text, const char *field)
{
	const char *line = strstr(text, field);
	unsigned long long kib;

	return line && sscanf(line + strlen(field), " %llu kB", &kib) == 1 ? kib * 1024 : 0;
}

/* Reads the total and the idle CPU ticks since boot, summed over all CPUs. Idle time includes iowait. */
static bool
read_ticks(unsigned long long *all, unsigned long long *idle)
{
	char text[512];
	unsigned long long ticks[8];

	if (directory_read(AT_FDCWD, "/proc/stat", text, sizeof text) <= 0 ||
	    sscanf(text, "cpu %llu %llu %llu %llu %llu %llu %llu %llu", &ticks[0], &ticks[1], &ticks[2], &ticks[3],
		&ticks[4], &ticks[5], &ticks[6], &ticks[7]) != 8)
		return false;
	*all = 0;
	for (int i = 0; i < 8; i++)
		*all += ticks[i];
	*idle = ticks[3] + ticks[4];
	return true;
}

static double
cpu_busy(void)
{
	static unsigned long long all_before, idle_before;
	unsigned long long all, idle;
	double busy = -1;

	if (!read_ticks(&all, &idle))
		return -1;
	/* The kernel's idle count (through iowait) can decrease slightly between reads. */
	if (all_before && all > all_before)
		busy = idle < idle_before ? 1 : 1 - (double)(idle - idle_before) / (double)(all - all_before);
	all_before = all;
	idle_before = idle;
	return busy < 0 && busy > -1 ? 0 : busy;
}

void
machine_load(struct machine_load *load)
{
	char text[8192];

	memset(load, 0, sizeof *load);
	load->load1 = load->run_queue = -1;
	load->cpu_busy = cpu_busy();
	if (directory_read(AT_FDCWD, "/proc/loadavg", text, sizeof text) > 0) {
		load->load1 = strtod(text, NULL);
		if (sscanf(text, "%*s %*s %*s %d/", &load->run_queue) == 1 && load->run_queue > 0)
			load->run_queue--;
	}
	if (directory_read(AT_FDCWD, "/proc/meminfo", text, sizeof text) > 0) {
		load->mem_total_bytes = meminfo(text, "MemTotal:");
		load->mem_free_bytes = meminfo(text, "MemAvailable:");
	}
}
