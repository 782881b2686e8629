/* SPDX-License-Identifier: Apache-2.0 */
/* Tests how a process finds the limits of its cgroup, with files in place of /proc and of the hierarchies. */
#include "config.h"

#include <check.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "io/cgroup.h"
#include "io/directory.h"

#define V1_MOUNTS(top) \
	"1 0 0:1 " top " ./cpuset rw - cgroup cgroup rw,cpuset\n" \
	"2 0 0:2 " top " ./covered rw - cgroup cgroup rw,memory\n" \
	"3 0 0:3 " top " ./cpu rw shared:1 - cgroup cgroup rw,cpu,cpuacct\n" \
	"4 0 0:2 " top " ./memory rw - cgroup cgroup rw,memory\n"
#define V1_GROUPS(group) "4:name=nocpu:/other\n3:cpuset:/other\n2:cpu,cpuacct:" group "\n1:memory:" group "\n"
#define V2_MOUNT "5 0 0:5 / ./unified rw - cgroup2 cgroup2 rw\n"
#define QUOTA(group, quota) group "/cpu.cfs_quota_us", quota "\n", group "/cpu.cfs_period_us", "50000\n"

static const struct {
	const char *mounts, *groups;
	const char *files[17]; /* pairs of a path and its content */
	uint64_t cpus, memory;
} machines[] = {
	/* A container sees its own group at the top. */
	{ V1_MOUNTS("/docker/a"), V1_GROUPS("/docker/a"),
	    { QUOTA("cpu", "175000"), "memory/memory.limit_in_bytes", "4096\n" }, 3, 4096 },
	{ V1_MOUNTS("/"), V1_GROUPS("/"), { QUOTA("cpu", "1000") }, 1, 0 },
	/* The smallest limit of the ancestors counts, and a v2 hierarchy without controllers hides none. */
	{ V2_MOUNT V1_MOUNTS("/"), V1_GROUPS("/a/b") "0::/a/b\n",
	    { QUOTA("cpu", "400000"), QUOTA("cpu/a", "100000"), QUOTA("cpu/a/b", "-1"),
		"memory/a/memory.limit_in_bytes", "9223372036854771712\n", "memory/a/b/memory.limit_in_bytes",
		"8192\n" },
	    2, 8192 },
	{ V1_MOUNTS("/"), V1_GROUPS("/"), { QUOTA("cpu", "-1") }, 0, 0 },
	{ V1_MOUNTS("/"), V1_GROUPS("/"), { "cpu/cpu.cfs_quota_us", "1000\n" }, 0, 0 },
	{ V2_MOUNT, "0::/a/b\n",
	    { "unified/a/cpu.max", "250000 100000\n", "unified/a/b/cpu.max", "max 100000\n", "unified/a/memory.max",
		"max\n", "unified/a/b/memory.max", "4096\n" },
	    2, 4096 },
	/* Each controller has its own version. */
	{ V1_MOUNTS("/") V2_MOUNT, "1:memory:/\n0::/\n",
	    { "unified/cpu.max", "400000 100000\n", "memory/memory.limit_in_bytes", "4096\n" }, 4, 4096 },
	{ "", V1_GROUPS("/"), { QUOTA("cpu", "1000") }, 0, 0 },
	{ V1_MOUNTS("/"), NULL, { QUOTA("cpu", "1000") }, 0, 0 },
};
static int current;

FILE *__real_fopen(const char *path, const char *mode);
FILE *__wrap_fopen(const char *path, const char *mode);
int __wrap_statfs(const char *path, struct statfs *system);

FILE *
__wrap_fopen(const char *path, const char *mode)
{
	if (strncmp(path, "/proc/", strlen("/proc/")) != 0)
		return __real_fopen(path, mode);

	const char *text = strstr(path, "mountinfo") ? machines[current].mounts : machines[current].groups;
	return text ? fmemopen((char *)text, strlen(text) + 1, "r") : NULL;
}

int
__wrap_statfs(const char *path, struct statfs *system)
{
	system->f_type = strcmp(path, "./unified") == 0 ? CGROUP2_SUPER_MAGIC : CGROUP_SUPER_MAGIC;
	if (strcmp(path, "./covered") == 0)
		system->f_type = TMPFS_MAGIC;
	return 0;
}

START_TEST(finds_limits)
{
	static const char *const groups[] = { "cpu", "cpu/a", "cpu/a/b", "memory", "memory/a", "memory/a/b", "unified",
		"unified/a", "unified/a/b" };
	char top[] = "/tmp/zkq-cgroup-XXXXXX";

	current = _i;
	ck_assert(mkdtemp(top) && chdir(top) == 0);
	for (size_t i = 0; i < sizeof groups / sizeof *groups; i++)
		ck_assert_int_eq(mkdir(groups[i], 0700), 0);
	for (const char *const *pair = machines[_i].files; *pair; pair += 2) {
		FILE *file = fopen(pair[0], "w");

		ck_assert(file && fputs(pair[1], file) >= 0 && fclose(file) == 0);
	}

	const uint64_t cpus = cgroup_cpus(), memory = cgroup_memory();

	ck_assert(directory_remove_contents(top) && rmdir(top) == 0);
	ck_assert_uint_eq(cpus, machines[_i].cpus);
	ck_assert_uint_eq(memory, machines[_i].memory);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("cgroup_limits");
	TCase *cases = tcase_create("cgroup_limits");

	tcase_set_timeout(cases, 60);
	tcase_add_loop_test(cases, finds_limits, 0, sizeof machines / sizeof *machines);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_set_fork_status(runner, CK_FORK); /* cgroup.c remembers its group */
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
