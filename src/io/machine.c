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
#include <sys/param.h>
#include <unistd.h>

#include "io/clock.h"
#include "io/directory.h"

#define CPU_INTERVAL_MIN_MS 1000 /* the kernel counts in ticks of 10 ms, so a shorter interval gives mostly noise */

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

/* Returns the busy fraction of all CPUs in the last completed interval, or -1 if there is none yet. */
static double
measure_cpu(void)
{
	static unsigned long long all_before, idle_before;
	static int64_t next_ms;
	static double busy = -1;
	unsigned long long all, idle;

	if (clock_boot_ms() < next_ms || !read_ticks(&all, &idle))
		return busy;
	if (all_before && all > all_before) {
		/* The kernel's idle count (through iowait) can decrease slightly between reads. */
		const double idle_ticks = idle > idle_before ? (double)(idle - idle_before) : 0;

		busy = MAX(0, 1 - idle_ticks / (double)(all - all_before));
	}
	all_before = all;
	idle_before = idle;
	next_ms = clock_boot_ms() + CPU_INTERVAL_MIN_MS;
	return busy;
}

void
machine_load(struct machine_load *load)
{
	char text[8192];

	memset(load, 0, sizeof *load);
	load->load1 = load->run_queue = -1;
	load->cpu_busy = measure_cpu();
	if (directory_read(AT_FDCWD, "/proc/loadavg", text, sizeof text) > 0) {
		load->load1 = strtod(text, NULL);
		if (sscanf(text, "%*s %*s %*s %d/", &load->run_queue) == 1 && load->run_queue > 0)
			load->run_queue--;
	}
	if (load->cpu_busy < 0 && load->load1 >= 0) {
		const long cpus = sysconf(_SC_NPROCESSORS_ONLN);

		load->cpu_busy = MIN(1, load->load1 / (double)MAX(1, cpus));
	}
	if (directory_read(AT_FDCWD, "/proc/meminfo", text, sizeof text) > 0) {
		load->mem_total_bytes = meminfo(text, "MemTotal:");
		load->mem_free_bytes = meminfo(text, "MemAvailable:");
	}
}
