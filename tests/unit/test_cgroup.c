/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that no process escapes the kill or freeze of its cgroup, even on an old kernel. */
#include "config.h"

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "io/cgroup.h"
#include "io/spawn.h"
#include "support.h"

#define SKIPPED 77
#define NESTING 5
#define HOPS_BEFORE_KILL 20
#define HOPS_MAX 2000 /* bounds the load if the kill fails */

static char name[32];
static struct cgroup *cgroup;
static int task_fd;

static void
setup(void)
{
	cgroup = cgroup_new(name);
	ck_assert_ptr_nonnull(cgroup);
	task_fd = cgroup_create_child(cgroup, "task");
	ck_assert_int_eq(spawn_init(), 0);
}

static void
teardown(void)
{
	unsetenv("ZKQ_TEST_HIDDEN_FILES");
	while (!cgroup_sweep(name))
		usleep(1000);
	cgroup_free(cgroup);
}

/* Starts a process in the group that keeps changing its pid and session. Returns when it is doing so. */
static void
start_hopper(int group)
{
	int ready[2];
	char byte;

	ck_assert_int_eq(pipe(ready), 0);
	if (fork() == 0) {
		if (write(openat(group, "cgroup.procs", O_WRONLY), "0", 1) != 1)
			_exit(1);
		for (int hop = 0; hop < HOPS_MAX; hop++) {
			if (fork() > 0 || (hop == HOPS_BEFORE_KILL && write(ready[1], "", 1) != 1))
				_exit(0);
			setsid();
		}
		sleep(120);
		_exit(0);
	}
	close(ready[1]);
	ck_assert_int_eq(read(ready[0], &byte, 1), 1);
}

START_TEST(kills_nested_and_forking_processes)
{
	int nested = task_fd, killed = 0, status;

	setenv("ZKQ_TEST_HIDDEN_FILES", "cgroup.kill,cgroup.freeze", 1);
	prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0);
	for (int depth = 0; depth < NESTING; depth++) {
		ck_assert_int_eq(mkdirat(nested, "inner", 0755), 0);
		nested = openat(nested, "inner", O_RDONLY);
	}
	start_hopper(task_fd);
	start_hopper(nested);
	while (!(_i == 0 ? cgroup_kill(cgroup, "task") : cgroup_sweep(name)))
		usleep(1000);
	while (wait(&status) > 0)
		killed += WIFSIGNALED(status);
	ck_assert_int_ge(killed, 2);
}
END_TEST

static pid_t
spawn_true(void)
{
	const char *const argv[] = { "/bin/true", NULL };
	const struct spawn wanted = {
		.argv = argv, .environ = argv + 1, .in = -1, .out = -1, .err = -1, .cgroup_fd = task_fd
	};
	struct spawn_error *error;
	pid_t pid;

	/* While the spawn thread is still busy, spawn() needs another, which refuse_clone3() may prevent. */
	while ((pid = spawn(&wanted, &error)) < 0)
		usleep(1000);
	return pid;
}

static int
wait_for(pid_t pid)
{
	int status;

	ck_assert_int_eq(waitpid(pid, &status, 0), pid);
	return status;
}

/* Makes clone3 fail in all threads. The spawn thread is created first, because glibc needs the call for that. */
static void
refuse_clone3(unsigned error)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clone3, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};
	const struct sock_fprog program = { .len = sizeof code / sizeof *code, .filter = code };

	ck_assert_int_eq(wait_for(spawn_true()), 0);
	prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
	ck_assert_int_eq(syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_TSYNC, &program), 0);
}

START_TEST(child_that_joins_after_the_kill_dies)
{
	static const unsigned errors[] = { 0, ENOSYS, EPERM, E2BIG };

	if (errors[_i])
		refuse_clone3(errors[_i]);
	ck_assert_int_eq(wait_for(spawn_true()), 0);
	while (!cgroup_is_unused(cgroup, "task"))
		usleep(1000);
	ck_assert(cgroup_kill(cgroup, "task"));
	ck_assert_int_eq(wait_for(spawn_true()), SIGKILL);
}
END_TEST

START_TEST(child_that_joins_after_the_freeze_waits)
{
	if (!cgroup_can_freeze(cgroup)) {
		print_skipped("child_that_joins_after_the_freeze_waits", "needs cgroup.freeze");
		return;
	}
	refuse_clone3(ENOSYS);
	cgroup_freeze(cgroup, "task", true);
	const pid_t pid = spawn_true();
	const int members = cgroup_open_members(cgroup, "task");
	while (cgroup_each(members, NULL, NULL) == 0 || !cgroup_is_frozen(cgroup, "task"))
		usleep(1000);
	setenv("ZKQ_TEST_HIDDEN_FILES", "cgroup.kill", 1);
	cgroup_kill(cgroup, "task");
	ck_assert_int_eq(wait_for(pid), SIGKILL);
}
END_TEST

int
main(void)
{
	snprintf(name, sizeof name, "zkq-test-%d", (int)getpid());
	cgroup = cgroup_new(name);
	if (!cgroup) {
		puts(cgroup_failure());
		return SKIPPED;
	}
	cgroup_free(cgroup);
	Suite *suite = suite_create("cgroup");
	TCase *cases = tcase_create("cgroup");

	tcase_set_timeout(cases, 60);
	tcase_add_checked_fixture(cases, setup, teardown);
	tcase_add_loop_test(cases, kills_nested_and_forking_processes, 0, 2);
	tcase_add_loop_test(cases, child_that_joins_after_the_kill_dies, 0, 4);
	tcase_add_test(cases, child_that_joins_after_the_freeze_waits);
	suite_add_tcase(suite, cases);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
