/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the proof that a process has exited (being invisible is not enough), and the search for the orphaned processes
 * of a dead incarnation.
 */
#include "config.h"

#include <check.h>
#include <errno.h>
#include <linux/capability.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "io/process.h"
#include "io/process_mark.h"
#include "io/random.h"
#include "support.h"

#define NOBODY 65534
#define SKIPPED 77

static void
passed_or_skipped(int code, const char *test)
{
	if (code == SKIPPED)
		print_skipped(test, "cannot create a namespace or mount /proc (needs CAP_SYS_ADMIN)");
	else
		ck_assert_int_eq(code, 0);
}

static struct process parent;

/* Runs looks() in a child, beside which this process lives; its exit code. */
static int
in_child(int (*looks)(void))
{
	int status;

	ck_assert(process_read(getpid(), &parent));
	pid_t pid = fork();
	if (pid == 0)
		_exit(looks());
	ck_assert_int_eq(waitpid(pid, &status, 0), pid);
	ck_assert(WIFEXITED(status));
	return WEXITSTATUS(status);
}

START_TEST(ended_process_is_gone)
{
	struct process child;
	siginfo_t info;

	pid_t pid = fork();
	if (pid == 0)
		for (;;)
			pause();
	ck_assert(process_read(pid, &child));
	ck_assert(!process_gone(pid, child.start));
	ck_assert(process_gone(pid, child.start + 1)); /* its number has been given to another */
	kill(pid, SIGKILL);
	ck_assert_int_eq(waitid(P_PID, (id_t)pid, &info, WEXITED | WNOWAIT), 0);
	ck_assert(process_gone(pid, child.start));
	ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
	ck_assert(process_gone(pid, child.start));
}
END_TEST

static void *
stay(void *context)
{
	(void)context;
	for (;;)
		pause();
	return NULL;
}

/* The process's first thread is a zombie, but another thread is still running. */
START_TEST(first_thread_ended)
{
	struct process child = { .state = 'R' };

	pid_t pid = fork();
	if (pid == 0) {
		pthread_t thread;
		pthread_create(&thread, NULL, stay, NULL);
		pthread_exit(NULL);
	}
	while (child.state != 'Z')
		ck_assert(process_read(pid, &child));
	ck_assert(!process_gone(pid, child.start));
	kill(pid, SIGKILL);
	ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
}
END_TEST

static int
without_descriptors(void)
{
	struct rlimit none = { 0, 0 };

	setrlimit(RLIMIT_NOFILE, &none);
	return process_gone(parent.pid, parent.start);
}

/* Another user where /proc shows everybody only what is his. */
static int
behind_hidepid(void)
{
	struct process process;

	if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", "", MS_REC | MS_PRIVATE, "") != 0 ||
	    mount("proc", "/proc", "proc", 0, "hidepid=2") != 0 || setresgid(NOBODY, NOBODY, NOBODY) != 0 ||
	    setresuid(NOBODY, NOBODY, NOBODY) != 0 || process_read(parent.pid, &process))
		return SKIPPED;
	return process_gone(parent.pid, parent.start);
}

START_TEST(invisible_process_is_not_gone)
{
	ck_assert_int_eq(in_child(without_descriptors), 0);
	int code = in_child(behind_hidepid);
	passed_or_skipped(code, "hidden");
}
END_TEST

static char outside[BOOT_ID_SIZE];

/* The first process of a container: 0 when it knows that numbers from outside mean nothing to it. */
static int
first_inside(void)
{
	char inside[BOOT_ID_SIZE];

	if (process_boot_id(inside) || errno != ENXIO)
		return 1;
	if (mount("none", "/", "", MS_REC | MS_PRIVATE, "") != 0 || mount("proc", "/proc", "proc", 0, "") != 0)
		return SKIPPED;
	return !process_boot_id(inside) || strcmp(inside, outside) == 0;
}

static int
container(void)
{
	return unshare(CLONE_NEWPID | CLONE_NEWNS) == 0 ? in_child(first_inside) : SKIPPED;
}

/* Start times are others there. */
static int
first_in_time(void)
{
	char inside[BOOT_ID_SIZE];

	return !process_boot_id(inside) || strcmp(inside, outside) == 0;
}

static int
other_time(void)
{
	return unshare(CLONE_NEWTIME) == 0 ? in_child(first_in_time) : SKIPPED;
}

START_TEST(container_has_its_own_boot_id)
{
	char again[BOOT_ID_SIZE];

	ck_assert(process_boot_id(outside) && process_boot_id(again));
	ck_assert_str_eq(outside, again);
	int code = in_child(container);
	passed_or_skipped(code, "PID namespace");
	code = in_child(other_time);
	passed_or_skipped(code, "time namespace");
}
END_TEST

static bool privileged; /* the process can switch to another user */
static char life[9];    /* nobody else's: the same test may run beside */

/*
 * In a new session, with that environment. Marked: by its limit. Ours: we may end it, even where we are root and the
 * sweeper is not. Its process id.
 */
static pid_t
left_behind(const char *program, char *const *environment, bool marked, bool ours)
{
	struct process process = { .state = 0 };
	struct rlimit mark;

	pid_t pid = fork();
	if (pid == 0) {
		getrlimit(RLIMIT_LOCKS, &mark);
		if (marked)
			mark.rlim_cur = process_mark(life, 7);
		setrlimit(RLIMIT_LOCKS, &mark);
		setsid();
		if (ours && privileged &&
		    (setresgid(NOBODY, NOBODY, NOBODY) != 0 || setresuid(NOBODY, NOBODY, NOBODY) != 0))
			_exit(1);
		execve(program, (char *[]){ (char *)program, "1000", NULL }, environment);
		_exit(1);
	}
	while (!process_read(pid, &process) || process.session != pid || process.state != 'S')
		ck_assert(!process_ended(&process));
	return pid;
}

static int
sweeps(void)
{
	if (privileged && (setresgid(NOBODY, NOBODY, NOBODY) != 0 || setresuid(NOBODY, NOBODY, NOBODY) != 0))
		return SKIPPED;
	char other[sizeof life];
	memcpy(other, life, sizeof other);
	other[7] = other[7] == 'a' ? 'b' : 'a';
	struct process_sweep none = process_sweep(other), found = process_sweep(life);
	return none.found * 100 + found.refused * 10 + found.found;
}

START_TEST(finds_orphaned_processes)
{
	char dir[] = "/tmp/zkq-process-XXXXXX", program[sizeof dir + 8], command[256], mark[64];
	siginfo_t info;

	privileged = can_switch_user();
	int refused = privileged;
	random_word(life, sizeof life - 1);
	ck_assert_ptr_nonnull(mkdtemp(dir));
	snprintf(program, sizeof program, "%s/sleep", dir);
	snprintf(command, sizeof command, "cp $(command -v sleep) %s && chmod 755 %s && chmod 4755 %s", program, dir,
	    program);
	ck_assert_int_eq(system(command), 0);
	/* A program that runs as root for another user shows him no environment; su(1) sets all limits anew. */
	snprintf(mark, sizeof mark, PROCESS_MARK_NAME "=%llu", (unsigned long long)process_mark(life, 7));
	pid_t pids[] = { left_behind(program, (char *[]){ NULL }, true, true),
		left_behind("/bin/sleep", (char *[]){ "HOME=/", mark, NULL }, false, true),
		left_behind("/bin/sleep", (char *[]){ NULL }, true, false) };
	unlink(program);
	rmdir(dir);
	int first = in_child(sweeps);
	for (int i = 0; i < 3; i++) {
		if (i == 2 || first != 3 + 10 * refused)
			kill(pids[i], SIGKILL);
		ck_assert_int_eq(waitid(P_PID, (id_t)pids[i], &info, WEXITED | WNOWAIT), 0);
	}
	ck_assert_int_eq(first, 3 + 10 * refused);
	/* What is dead and only not yet waited for is no left-over. */
	ck_assert_int_eq(in_child(sweeps), 0);
}
END_TEST

/* Drops CAP_SYS_RESOURCE, and marks a process of another user. Returns 0 if only a task's mark is permanent. */
static int
restore_without_capability(void)
{
	struct __user_cap_header_struct header = { .version = _LINUX_CAPABILITY_VERSION_3 };
	struct __user_cap_data_struct sets[2];
	struct process_facts facts = { .pid = left_behind("/bin/sleep", (char *[]){ NULL }, false, true) };
	const uint64_t marks[] = { process_mark_unidentified(life), process_mark(life, 7),
		process_mark_unidentified(life) };
	int wrong = 0;

	syscall(SYS_capget, &header, sets);
	sets[0].effective = sets[0].permitted &= ~(1U << CAP_SYS_RESOURCE);
	syscall(SYS_capset, &header, sets);
	for (int i = 0; i < 3; i++) {
		process_restore_marks(&facts.pid, 1, marks[i]);
		process_inspect(&facts, 1);
		wrong += facts.mark != marks[i > 0];
	}
	kill(facts.pid, SIGKILL);
	return wrong;
}

START_TEST(marks_processes_of_other_users)
{
	privileged = can_switch_user();
	random_word(life, sizeof life - 1);
	ck_assert_int_eq(in_child(restore_without_capability), 0);
}
END_TEST

#define BLOCKED_COUNT 25 /* more than one scan waits for */

static const char *const blocking_files[] = { "environ", "stat" };
static const char *blocking_file;

/* Opening a FIFO without a writer blocks, as the files of a process that waits for a hung mount do. */
static int
sweep_past_blocked_processes(void)
{
	pid_t pids[BLOCKED_COUNT + 1];
	struct process_sweep sweep;
	char path[64];
	int found = 0, killed = 0;

	if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", "", MS_REC | MS_PRIVATE, "") != 0 ||
	    mount("tmpfs", "/tmp", "tmpfs", 0, "") != 0 || mkfifo("/tmp/fifo", 0600) != 0)
		return SKIPPED;
	for (int i = 0; i <= BLOCKED_COUNT; i++) {
		pids[i] = left_behind("/bin/sleep", (char *[]){ NULL }, i == BLOCKED_COUNT, false);
		snprintf(path, sizeof path, "/proc/%d/%s", (int)pids[i], blocking_file);
		ck_assert_int_eq(mount("/tmp/fifo", path, "", MS_BIND, ""), 0);
	}
	do {
		sweep = process_sweep(life);
		found += sweep.found;
	} while (!sweep.complete);
	for (int i = 0; i <= BLOCKED_COUNT; i++) {
		int status;

		kill(pids[i], SIGTERM);
		killed += waitpid(pids[i], &status, 0) > 0 && status == SIGKILL;
	}
	return found > 0 && killed == 1 ? 0 : 1;
}

START_TEST(blocked_processes_do_not_stop_a_sweep)
{
	random_word(life, sizeof life - 1);
	blocking_file = blocking_files[_i];
	const int result = in_child(sweep_past_blocked_processes);
	if (result == SKIPPED)
		print_skipped("blocked_processes_do_not_stop_a_sweep", "needs CAP_SYS_ADMIN");
	else
		ck_assert_int_eq(result, 0);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("process");
	TCase *tcase = tcase_create("process");
	SRunner *runner = srunner_create(suite);

	tcase_add_test(tcase, ended_process_is_gone);
	tcase_add_test(tcase, first_thread_ended);
	tcase_add_test(tcase, invisible_process_is_not_gone);
	tcase_add_test(tcase, container_has_its_own_boot_id);
	tcase_add_test(tcase, finds_orphaned_processes);
	tcase_add_test(tcase, marks_processes_of_other_users);
	tcase_add_loop_test(tcase, blocked_processes_do_not_stop_a_sweep, 0, 2);
	tcase_set_timeout(tcase, 60);
	suite_add_tcase(suite, tcase);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
