/* SPDX-License-Identifier: Apache-2.0 */
/* How long a task waits until a rewrite of its files would be noticed, on an imitated file system in virtual time. */
#include "config.h"

#include <check.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "workerd/unprivileged/transfer/changes.h"

#define COUNT(rows) ((int)(sizeof(rows) / sizeof *(rows)))
#define SCRATCH_FD 1000
#define US_PER_S 1000000
#define START_S 1000 /* on the clock of the file system, which is far from that of this machine */
#define PROBES_MAX 100

static struct {
	int64_t tick_us; /* the resolution of its times */
	int64_t now_us;  /* since START_S */
	int probes;
	int failing_probe; /* from 1; 0 = none */
} disk;

int __real_fstat(int fd, struct stat *file);
int __wrap_fstat(int fd, struct stat *file);
int __wrap_futimens(int fd, const struct timespec times[2]);
int __wrap_usleep(useconds_t pause_us);

int
__wrap_fstat(int fd, struct stat *file)
{
	if (fd != SCRATCH_FD)
		return __real_fstat(fd, file);
	const int64_t us = disk.now_us / disk.tick_us * disk.tick_us;

	*file = (struct stat){ .st_ctim = { START_S + us / US_PER_S, us % US_PER_S * 1000 } };
	return 0;
}

int
__wrap_futimens(int fd, const struct timespec times[2])
{
	ck_assert(fd == SCRATCH_FD && !times); /* otherwise NFS would not use the clock of the server */
	return ++disk.probes == disk.failing_probe ? -1 : 0;
}

int
__wrap_usleep(useconds_t pause_us)
{
	disk.now_us += pause_us;
	return 0;
}

#define GIVEN(kind, ctime_s, ...) \
	{ \
		.path = "out/a", .type = kind, .ctime.tv_sec = ctime_s, __VA_ARGS__ \
	}

static const struct {
	struct manifest_entry given;
	const char *pattern;
	int64_t tick_us, least_us, most_us;
	int failing_probe;
} waits[] = {
	{ GIVEN(ENTRY_FILE, START_S), "out", 4000, 4000, .most_us = 4500 },
	{ GIVEN(ENTRY_LINK, START_S), ".", 4000, 4000, .most_us = 4500 },
	{ GIVEN(ENTRY_FILE, START_S), "*/a", 2 * US_PER_S, 2 * US_PER_S, .most_us = 2250000 },
	/* These cannot be affected: */
	{ GIVEN(ENTRY_FILE, START_S), NULL, .tick_us = US_PER_S },
	{ GIVEN(ENTRY_FILE, START_S), "other", .tick_us = US_PER_S },
	{ GIVEN(ENTRY_DIRECTORY, START_S), ".", .tick_us = US_PER_S },
	{ GIVEN(ENTRY_FILE, START_S, .inode = 7), ".", .tick_us = US_PER_S },
	{ GIVEN(ENTRY_FILE, START_S - 1), ".", .tick_us = US_PER_S },
	/* The clock has been set back, or the file is on another server. */
	{ GIVEN(ENTRY_FILE, START_S + 3600), ".", .tick_us = US_PER_S },
	/* The file system refuses the probe. */
	{ GIVEN(ENTRY_FILE, START_S), ".", US_PER_S, .failing_probe = 1 },
	{ GIVEN(ENTRY_FILE, START_S), ".", US_PER_S, .failing_probe = 2 },
};

/* Returns the time that has passed. */
static int64_t
await_tick(struct manifest_entry given, const char *pattern, int64_t tick_us)
{
	disk.tick_us = tick_us;
	disk.now_us = disk.probes = 0;
	changes_await_tick(&(struct manifest){ .entries = &given, .count = 1 }, (char *[]){ (char *)pattern, NULL },
	    SCRATCH_FD);
	ck_assert_int_le(disk.probes, pattern ? PROBES_MAX : 0);
	return disk.now_us;
}

START_TEST(test_only_affected_tasks_wait)
{
	disk.failing_probe = waits[_i].failing_probe;
	const int64_t waited_us = await_tick(waits[_i].given, waits[_i].pattern, waits[_i].tick_us);

	ck_assert_int_ge(waited_us, waits[_i].least_us);
	ck_assert_int_le(waited_us, waits[_i].most_us);
}
END_TEST

START_TEST(test_stuck_clock_delays_only_one_task)
{
	disk.failing_probe = 0;
	const int64_t waited_us = await_tick(waits[0].given, ".", INT64_MAX);

	ck_assert_int_gt(waited_us, 2 * US_PER_S);
	ck_assert_int_le(waited_us, 3 * US_PER_S);
	ck_assert_int_eq(await_tick(waits[0].given, ".", INT64_MAX), 0);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("changes");
	TCase *tcase = tcase_create("tick");

	tcase_set_timeout(tcase, 120);
	tcase_add_loop_test(tcase, test_only_affected_tasks_wait, 0, COUNT(waits));
	tcase_add_test(tcase, test_stuck_clock_delays_only_one_task);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
