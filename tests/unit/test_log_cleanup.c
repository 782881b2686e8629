/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the removal of old output by age, size and free space: oldest first, and never that of a running task. */
#include "config.h"

#include <check.h>
#include <dirent.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "io/log_cleanup.h"

#define DAY 86400
#define FOLDERS 200

static char dir[] = "/tmp/zkq-oldlogs-XXXXXX";
static int logs;

static void
setup(void)
{
	ck_assert_ptr_nonnull(mkdtemp(dir));
	logs = open(dir, O_RDONLY | O_DIRECTORY);
}

static void
teardown(void)
{
	char command[64];

	close(logs);
	snprintf(command, sizeof command, "rm -rf %s", dir);
	ck_assert_int_eq(system(command), 0);
}

/* A task's folder with one file of that size, last written so many seconds ago. */
static void
put(const char *name, size_t size, time_t ago)
{
	char path[64];
	struct timespec times[2] = { { .tv_sec = time(NULL) - ago }, { .tv_sec = time(NULL) - ago } };
	static char zeros[64 * 1024];

	ck_assert_int_eq(mkdirat(logs, name, 0700), 0);
	snprintf(path, sizeof path, "%s/1.stdout", name);
	int fd = openat(logs, path, O_WRONLY | O_CREAT, 0600);
	ck_assert_int_eq(write(fd, zeros, size), (ssize_t)size);
	futimens(fd, times);
	close(fd);
	utimensat(logs, name, times, 0);
}

/* The n-th directory cannot be opened; 0 = all can. */
static int fails_at;

DIR *__real_fdopendir(int fd);
DIR *__wrap_fdopendir(int fd);
DIR *
__wrap_fdopendir(int fd)
{
	return fails_at && --fails_at == 0 ? NULL : __real_fdopendir(fd);
}

static bool
there(const char *name)
{
	struct stat stat;

	return fstatat(logs, name, &stat, 0) == 0;
}

/* Returns how many tasks' output went. */
static uint64_t
run(struct log_cleanup logs_wanted)
{
	const char *in_use[] = { "zebra", "running", "anybody" };

	logs_wanted.fd = logs;
	logs_wanted.age_max_s = 7 * DAY;
	logs_wanted.in_use = in_use;
	logs_wanted.in_use_count = 3;
	if (!logs_wanted.listed_ms)
		logs_wanted.listed_ms = log_cleanup_now_ms();
	log_cleanup_run(&logs_wanted);
	return logs_wanted.removed;
}

/* What a folder with one file of a page takes here. */
static uint64_t
size_of(const char *name)
{
	struct stat folder, file;
	char path[64];

	snprintf(path, sizeof path, "%s/1.stdout", name);
	ck_assert(fstatat(logs, name, &folder, 0) == 0 && fstatat(logs, path, &file, 0) == 0);
	return (uint64_t)(folder.st_blocks + file.st_blocks) * 512;
}

START_TEST(by_age)
{
	put("young", 4096, DAY);
	put("old", 4096, 8 * DAY);
	put("running", 4096, 9 * DAY);
	ck_assert_int_eq(run((struct log_cleanup){ .bytes_max = 1 << 30 }), 1);
	ck_assert(there("young"));
	ck_assert(!there("old"));
	ck_assert(there("running"));
}
END_TEST

START_TEST(by_age_of_queue)
{
	log_cleanup_set_age(logs, "long", 30 * DAY);
	log_cleanup_set_age(logs, "short", DAY);
	put("long.0.a", 4096, 30 * DAY - 3600);
	put("longer.0.a", 4096, 8 * DAY);
	put("short.0.a", 4096, 2 * DAY);
	ck_assert_int_eq(run((struct log_cleanup){ .bytes_max = 1 << 30 }), 2);
	ck_assert(there("long.0.a"));
	log_cleanup_set_age(logs, "long", 0);
	ck_assert_int_eq(run((struct log_cleanup){ .bytes_max = 1 << 30 }), 1);
}
END_TEST

/* The cleanup may begin long after the list of the running tasks was made. */
START_TEST(task_that_began_after_the_list_stays)
{
	put("earlier", 4096, 3600);
	put("later", 4096, 60);
	run((struct log_cleanup){ .free_bytes = 1 << 30, .listed_ms = log_cleanup_now_ms() - 120000 });
	ck_assert(!there("earlier"));
	ck_assert(there("later"));
}
END_TEST

START_TEST(last_resort_goes_last)
{
	const char *names[] = { "refused2", "refused1" };
	struct log_cleanup cleanup = { .bytes_max = 1 << 30, .last_resort = names, .last_resort_count = 2 };

	put("young", 4096, 60);
	put("refused1", 4096, 9 * DAY);
	put("refused2", 4096, 8 * DAY);
	ck_assert_int_eq(run(cleanup), 0);
	cleanup.free_bytes = 1;
	ck_assert_int_eq(run(cleanup), 1);
	ck_assert(!there("young"));
	cleanup.free_bytes = 0;
	cleanup.bytes_max = size_of("refused2");
	ck_assert_int_eq(run(cleanup), 1);
	ck_assert(there("refused2"));
}
END_TEST

/* One every 50 minutes, the youngest first. */
static void
put_many(void)
{
	char name[32];

	for (int i = 0; i < FOLDERS; i++) {
		snprintf(name, sizeof name, "t%d", i);
		put(name, 4096, i * 3000);
	}
	put("running", 4096, 6 * DAY);
}

/* About so many of the youngest stay, and no other: ages are sorted to within a sixteenth. */
static void
check_stay(int count)
{
	char name[32];

	for (int i = 0; i < FOLDERS; i++) {
		snprintf(name, sizeof name, "t%d", i);
		if (i < count - count / 16 - 2)
			ck_assert_msg(there(name), "%s", name);
		if (i > count + 2)
			ck_assert_msg(!there(name), "%s", name);
	}
	ck_assert(there("running"));
}

START_TEST(by_size)
{
	put_many();
	run((struct log_cleanup){ .bytes_max = 50 * size_of("t0") });
	check_stay(50);
}
END_TEST

/* The disk is smaller than the retention limit: first in bytes, then in inodes, including directories. */
START_TEST(by_free_space)
{
	put_many();
	run((struct log_cleanup){ .bytes_max = 1 << 30, .free_bytes = 80 * size_of("t0") });
	check_stay(120);
	run((struct log_cleanup){ .bytes_max = 1 << 30, .free_inodes = 2 * 60 });
	check_stay(60);
	/* More than there is. */
	run((struct log_cleanup){ .bytes_max = 1 << 30, .free_bytes = 1 << 30 });
	check_stay(0);
}
END_TEST

/* Logs that cannot be examined for lack of memory or descriptors may be recent. */
START_TEST(unreadable_logs_are_kept)
{
	put("young", 4096, DAY);
	for (int n = 1; n < 8; n++) {
		put("old", 4096, 8 * DAY);
		fails_at = n;
		while (run((struct log_cleanup){ .bytes_max = 1 << 30 }) == 0)
			;
		ck_assert_msg(there("young"), "opening %d", n);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("oldlogs");
	TCase *tcase = tcase_create("oldlogs");
	SRunner *runner = srunner_create(suite);

	tcase_add_checked_fixture(tcase, setup, teardown);
	tcase_add_test(tcase, by_age);
	tcase_add_test(tcase, by_age_of_queue);
	tcase_add_test(tcase, task_that_began_after_the_list_stays);
	tcase_add_test(tcase, last_resort_goes_last);
	tcase_add_test(tcase, by_size);
	tcase_add_test(tcase, by_free_space);
	tcase_add_test(tcase, unreadable_logs_are_kept);
	suite_add_tcase(suite, tcase);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
