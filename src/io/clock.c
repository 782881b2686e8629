/* SPDX-License-Identifier: Apache-2.0 */
/*
 * clock.c: the monotonic clock and the wall clock.
 */
#include "config.h"

#include "io/clock.h"

#include <time.h>

static int64_t
milliseconds(clockid_t id)
{
	struct timespec now;

	clock_gettime(id, &now);
	return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int64_t
clock_boot_ms(void)
{
	return milliseconds(CLOCK_BOOTTIME);
}

int64_t
clock_wall_ms(void)
{
	return milliseconds(CLOCK_REALTIME);
}

double
clock_boot_seconds(void)
{
	struct timespec now;

	clock_gettime(CLOCK_BOOTTIME, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}
