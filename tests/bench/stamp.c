/* SPDX-License-Identifier: Apache-2.0 */
/* A task that prints its start time, using the same clock as load.c. */
#include <stdio.h>
#include <time.h>

int
main(void)
{
	struct timespec time;

	clock_gettime(CLOCK_MONOTONIC, &time);
	return printf("%lld.%09ld\n", (long long)time.tv_sec, time.tv_nsec) < 0;
}
