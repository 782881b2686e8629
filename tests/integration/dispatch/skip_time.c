/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A library for LD_PRELOAD that advances CLOCK_BOOTTIME, so that a test need not wait for the leader's timers. The size
 * of the file ZKQ_TEST_SKIPPED is the number of seconds to add. A timer that is already set does not expire earlier.
 */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

static time_t
read_skipped_s(void)
{
	const char *path = getenv("ZKQ_TEST_SKIPPED");
	struct stat status;

	return path && stat(path, &status) == 0 ? (time_t)status.st_size : 0;
}

int
clock_gettime(clockid_t id, struct timespec *now)
{
	const int rc = (int)syscall(SYS_clock_gettime, id, now);

	if (rc == 0 && id == CLOCK_BOOTTIME)
		now->tv_sec += read_skipped_s();
	return rc;
}

/* The dispatcher's only absolute timers are those of CLOCK_BOOTTIME, in src/io/alarm.c. */
int
timerfd_settime(int fd, int flags, const struct itimerspec *value, struct itimerspec *previous)
{
	const time_t skipped_s = read_skipped_s();
	struct itimerspec real = *value;

	if (flags & TFD_TIMER_ABSTIME && real.it_value.tv_sec)
		real.it_value.tv_sec = real.it_value.tv_sec > skipped_s ? real.it_value.tv_sec - skipped_s : 1;
	return (int)syscall(SYS_timerfd_settime, fd, flags, &real, previous);
}
