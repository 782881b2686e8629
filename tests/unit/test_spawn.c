/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes every C library call between spawn() and the new program fail, once and permanently, with each possible error.
 * The caller must learn the stage and the cause, from the parent or through the child's message, and no message slot
 * may leak.
 */
#include "config.h"

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/keyctl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include "io/spawn.h"
#include "support.h"

static bool privileged; /* the process can switch to another user */

enum call {
	FORK,
	SETSID,
	OPEN,
	DUP2,
	FCNTL,
	CLOSE_RANGE,
	SETRLIMIT,
	PRCTL,
	CHDIR,
	EXECVE,
	MEMFD_CREATE,
	WRITE,
	IDENTITY,
	CALLS
};

static enum call failing = CALLS;
static int number, at, seen; /* errno; which of them; how many there were */
static bool ever;

static bool
fails(enum call call)
{
	if (call != failing || ++seen < at || (seen > at && !ever))
		return false;
	errno = number;
	return true;
}

int __real_clone(int (*run)(void *), void *stack, int flags, void *context, ...);
int __wrap_clone(int (*run)(void *), void *stack, int flags, void *context);
static bool killed_at_birth;
static int
die(void *context)
{
	(void)context;
	kill(getpid(), SIGKILL);
	return 0;
}
int
__wrap_clone(int (*run)(void *), void *stack, int flags, void *context)
{
	return fails(FORK) ? -1 : __real_clone(killed_at_birth ? die : run, stack, flags, context);
}
pid_t __real_setsid(void);
pid_t __wrap_setsid(void);
pid_t
__wrap_setsid(void)
{
	return fails(SETSID) ? -1 : __real_setsid();
}
int __real_dup2(int from, int to);
int __wrap_dup2(int from, int to);
int
__wrap_dup2(int from, int to)
{
	return fails(DUP2) ? -1 : __real_dup2(from, to);
}
int __real_open(const char *path, int flags, ...);
int __wrap_open(const char *path, int flags, ...);
int
__wrap_open(const char *path, int flags, ...)
{
	return fails(OPEN) ? -1 : __real_open(path, flags);
}
int __real_fcntl(int fd, int command, ...);
int __wrap_fcntl(int fd, int command, int arg);
int
__wrap_fcntl(int fd, int command, int arg)
{
	return fails(FCNTL) ? -1 : __real_fcntl(fd, command, arg);
}
int __real_setrlimit(int what, const struct rlimit *limit);
int __wrap_setrlimit(int what, const struct rlimit *limit);
int
__wrap_setrlimit(int what, const struct rlimit *limit)
{
	return fails(SETRLIMIT) ? -1 : __real_setrlimit(what, limit);
}
int __real_prctl(int option, unsigned long a, unsigned long b, unsigned long c, unsigned long d);
int __wrap_prctl(int option, unsigned long a, unsigned long b, unsigned long c, unsigned long d);
int
__wrap_prctl(int option, unsigned long a, unsigned long b, unsigned long c, unsigned long d)
{
	return fails(PRCTL) ? -1 : __real_prctl(option, a, b, c, d);
}
int __real_chdir(const char *path);
int __wrap_chdir(const char *path);
int
__wrap_chdir(const char *path)
{
	return fails(CHDIR) ? -1 : __real_chdir(path);
}
int __real_execve(const char *file, char *const *argv, char *const *environment);
int __wrap_execve(const char *file, char *const *argv, char *const *environment);
int
__wrap_execve(const char *file, char *const *argv, char *const *environment)
{
	/* Its file server does not answer. */
	while (strcmp(file, "/stuck") == 0)
		pause();
	return fails(EXECVE) ? -1 : __real_execve(file, argv, environment);
}
int __real_memfd_create(const char *name, unsigned flags);
int __wrap_memfd_create(const char *name, unsigned flags);
int
__wrap_memfd_create(const char *name, unsigned flags)
{
	return fails(MEMFD_CREATE) ? -1 : __real_memfd_create(name, flags);
}
ssize_t __real_write(int fd, const void *data, size_t len);
ssize_t __wrap_write(int fd, const void *data, size_t len);
ssize_t
__wrap_write(int fd, const void *data, size_t len)
{
	return fails(WRITE) ? -1 : __real_write(fd, data, len);
}

long __real_syscall(long what, ...);
long __wrap_syscall(long what, long a, long b, long c, long d, long e, long f);
long
__wrap_syscall(long what, long a, long b, long c, long d, long e, long f)
{
	bool identity = what == SYS_setgroups || what == SYS_setresgid || what == SYS_setresuid || what == SYS_capset;

	/* Closing the descriptors fails only if the fallback does too. */
	if ((what == SYS_close_range && failing == CLOSE_RANGE) || (what == SYS_getdents64 && fails(CLOSE_RANGE)))
		return -1;
	return identity && fails(IDENTITY) ? -1 : __real_syscall(what, a, b, c, d, e, f);
}

/* Some number that nobody has. */
#define STRANGER 54321
static const gid_t groups[] = { 54322, 54323 };
static const struct identity stranger = { .uid = STRANGER, .gid = STRANGER + 3, .groups = groups, .group_count = 2 };

static void
fail_at(enum call call, int error, int n, bool for_ever)
{
	failing = call;
	number = error;
	at = n;
	ever = for_ever;
	seen = 0;
}

/* A child that would exit 0; what became of it. */
static enum spawn_stage
try(int *error_number, int *status)
{
	static const char *const argv[] = { "true", NULL }, *const environment[] = { NULL };
	int pass[SPAWN_PASS_MAX] = { 1, 2 };
	struct spawn wanted = { .argv = argv,
		.environ = environment,
		.path = "/nowhere:/bin:/usr/bin",
		.cwd = "/",
		.in = -1,
		.out = 1,
		.err = 2,
		.task = true,
		.dies_with_parent = true,
		.cgroup_fd = -1,
		.identity = privileged ? &stranger : NULL };
	struct spawn_error *error;

	memcpy(wanted.pass, pass, sizeof pass);
	*status = 0;
	pid_t pid = spawn(&wanted, &error);
	if (pid < 0) {
		*error_number = errno;
		return SPAWN_FORK;
	}
	ck_assert_int_eq(waitpid(pid, status, 0), pid);
	enum spawn_stage stage = error->stage;
	*error_number = error->error;
	spawn_release(error);
	return stage;
}

static const struct {
	enum call call;
	enum spawn_stage stage;
	int errors[6];
} stages[] = {
	{ FORK, SPAWN_FORK, { EAGAIN, ENOMEM, ENOSYS } }, { SETSID, SPAWN_SETUP, { EPERM } },
	{ OPEN, SPAWN_SETUP, { EMFILE, ENFILE, ENOENT, EACCES, EINTR, ENOMEM } },
	{ DUP2, SPAWN_SETUP, { EBADF, EMFILE, EINTR } }, { FCNTL, SPAWN_SETUP, { EMFILE, EINVAL } },
	{ CLOSE_RANGE, SPAWN_SETUP, { ENOSYS, EMFILE, ENOMEM } }, { SETRLIMIT, SPAWN_SETUP, { EPERM, EINVAL } },
	{ PRCTL, SPAWN_SETUP, { EINVAL } }, { CHDIR, SPAWN_CHDIR, { ENOENT, EACCES, EIO, ENOMEM, ELOOP } },
	{ EXECVE, SPAWN_EXEC, { E2BIG, EIO, EMFILE, ENOMEM, ENOEXEC, ETXTBSY } },
	{ IDENTITY, SPAWN_SETUP, { EPERM, EAGAIN } }, /* of root only; the last */
};

/* From the first call of the kind to the one that is not made any more. */
static void
each(enum call call, enum spawn_stage stage, int error, bool for_ever)
{
	for (int n = 1;; n++) {
		int told, status;

		ck_assert_int_lt(n, 40);
		fail_at(call, error, n, for_ever);
		enum spawn_stage reached = try(&told, &status);
		if (told == 0) {
			ck_assert_int_eq(status, 0);
			ck_assert_int_gt(n, 1);
			return;
		}
		ck_assert_msg(reached == stage && told == error, "call %d, number %d: stage %s, %s", call, n,
		    spawn_stage_word(reached), strerror(told));
		ck_assert(reached == SPAWN_FORK || (WIFEXITED(status) && WEXITSTATUS(status) == 127));
	}
}

START_TEST(test_failure_at_each_stage)
{
	for (size_t i = 0; i < sizeof stages / sizeof *stages - !privileged; i++)
		for (int e = 0; e < 6 && stages[i].errors[e]; e++)
			for (int for_ever = 0; for_ever < 2; for_ever++)
				each(stages[i].call, stages[i].stage, stages[i].errors[e], for_ever);
}
END_TEST

/* There are more failures than slots for the children's messages. */
START_TEST(test_message_slots_are_not_leaked)
{
	int told, status;

	fail_at(FORK, EAGAIN, 1, true);
	for (int i = 0; i < 10000; i++)
		ck_assert(try(&told, &status) == SPAWN_FORK && told == EAGAIN);
	fail_at(CALLS, 0, 0, false);
	try(&told, &status);
	ck_assert_int_eq(told, 0);
	ck_assert_int_eq(status, 0);
}
END_TEST

/* A start that was delayed past its deadline, such as the end of a lease, executes nothing. */
START_TEST(test_late_start)
{
	static const char *const argv[] = { "/bin/true", NULL };
	struct spawn wanted = { .argv = argv, .environ = argv + 1, .in = -1, .out = -1, .err = -1, .cgroup_fd = -1 };
	struct spawn_error *error;
	int status;

	fail_at(CALLS, 0, 0, false);
	wanted.start_by_ms = 1;
	pid_t pid = spawn(&wanted, &error);
	ck_assert_int_eq(waitpid(pid, &status, 0), pid);
	ck_assert_int_ne(status, 0);
	ck_assert_int_eq(error->stage, SPAWN_SETUP);
	ck_assert_int_eq(error->error, ETIME);
	spawn_release(error);
}
END_TEST

/* Each of these children would block forever. Neither the parent nor the next child waits for it. */
START_TEST(test_stuck_before_exec)
{
	static const char *const argv[] = { "/stuck", NULL };
	struct spawn wanted = { .argv = argv, .environ = argv + 1, .in = -1, .out = -1, .err = -1, .cgroup_fd = -1 };
	struct spawn_error *errors[5];
	int told, status;
	pid_t pids[5];

	fail_at(CALLS, 0, 0, false);
	for (int i = 0; i < 5; i++)
		ck_assert_int_gt(pids[i] = spawn(&wanted, &errors[i]), 0);
	try(&told, &status);
	ck_assert(told == 0 && status == 0);
	for (int i = 0; i < 5; i++) {
		kill(pids[i], SIGKILL);
		ck_assert_int_eq(waitpid(pids[i], &status, 0), pids[i]);
		spawn_release(errors[i]);
	}
	try(&told, &status);
	ck_assert(told == 0 && status == 0);
}
END_TEST

/* The child dies before it reports that it exists, and the next child is not mistaken for it. */
START_TEST(test_child_killed_before_reporting)
{
	int told, status;

	fail_at(CALLS, 0, 0, false);
	for (int i = 0; i < 1000; i++) {
		killed_at_birth = i % 3 > 0;
		try(&told, &status);
		ck_assert(killed_at_birth ? WIFSIGNALED(status) : told == 0 && status == 0);
	}
}
END_TEST

/* Starts a shell with this line as the stranger. Takes out, for its output. */
static pid_t
begin(const char *line, bool no_new_privileges, int out)
{
	const char *const argv[] = { "/bin/sh", "-c", line, NULL }, *const environment[] = { NULL };
	struct spawn wanted = { .argv = argv,
		.environ = environment,
		.cwd = "/",
		.in = -1,
		.out = out,
		.err = -1,
		.task = true,
		.dies_with_parent = true,
		.cgroup_fd = -1,
		.identity = &stranger,
		.no_new_privileges = no_new_privileges };
	struct spawn_error *error;

	pid_t pid = spawn(&wanted, &error);
	ck_assert_int_gt(pid, 0);
	close(out);
	return pid;
}

/* The child keeps no root privileges. sudo(8) works unless that is disabled. */
START_TEST(test_privileges_are_dropped)
{
	static const char line[] =
	    "while read name rest; do case $name in Uid:|Gid:|Groups:|NoNewPrivs:) echo -n $rest '';;"
	    "CapInh:|CapPrm:|CapEff:|CapAmb:) echo -n $((0x$rest)) '';; esac; done </proc/self/status; grep "
	    "zkq-test-key /proc/keys";
	char text[256], wanted[256];

	fail_at(CALLS, 0, 0, false);
	syscall(SYS_keyctl, KEYCTL_JOIN_SESSION_KEYRING, NULL);
	syscall(SYS_add_key, "user", "zkq-test-key", "x", 1, KEY_SPEC_SESSION_KEYRING);
	for (int fixed = 0; fixed < 2; fixed++) {
		size_t len = 0;
		ssize_t got;
		int ends[2];

		ck_assert_int_eq(pipe(ends), 0);
		pid_t pid = begin(line, fixed, ends[1]);
		while ((got = read(ends[0], text + len, sizeof text - 1 - len)) > 0)
			len += (size_t)got;
		text[len] = '\0';
		close(ends[0]);
		ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
		snprintf(wanted, sizeof wanted,
		    "54321 54321 54321 54321 54324 54324 54324 54324 54322 54323 0 0 0 0 %d ", fixed);
		ck_assert_str_eq(text, wanted);
	}
}
END_TEST

/* A niceness that the user may not set is refused before the task starts. */
START_TEST(test_niceness)
{
	static const char *const argv[] = { "/bin/sh", "-c", "[ $(nice) = 7 ]", NULL },
				 *const environment[] = { "PATH=/bin:/usr/bin", NULL };
	struct spawn wanted = { .argv = argv,
		.environ = environment,
		.in = -1,
		.out = -1,
		.err = -1,
		.cgroup_fd = -1,
		.nice = 7,
		.identity = privileged ? &stranger : NULL };
	struct spawn_error *error;
	char why[SPAWN_ERROR_TEXT_SIZE];
	int status;

	fail_at(CALLS, 0, 0, false);
	ck_assert_int_eq(waitpid(spawn(&wanted, &error), &status, 0) > 0 ? status : -1, 0);
	spawn_release(error);
	wanted.nice = -20;
	ck_assert_int_gt(waitpid(spawn(&wanted, &error), &status, 0), 0);
	ck_assert(error->stage == SPAWN_NICE && error->error == EACCES);
	ck_assert_str_eq(spawn_error_text(error, " on w1", why), "cannot set niceness -20 on w1: Permission denied");
	spawn_release(error);
}
END_TEST

/* Until exec, the child shares the parent's memory, which other processes of its user must not be able to read. */
START_TEST(test_memory_is_guarded)
{
	static const char *const argv[] = { "/stuck", NULL };
	struct spawn wanted = { .argv = argv,
		.environ = argv + 1,
		.in = -1,
		.out = -1,
		.err = -1,
		.cgroup_fd = -1,
		.identity = &stranger };
	struct spawn_error *error;
	char path[64];
	int status;

	fail_at(CALLS, 0, 0, false);
	pid_t pid = spawn(&wanted, &error);
	while (error->stage != SPAWN_EXEC)
		usleep(1000);
	pid_t other = fork();
	if (other == 0) {
		snprintf(path, sizeof path, "/proc/%d/mem", (int)pid);
		_exit(setresgid(stranger.gid, stranger.gid, stranger.gid) != 0 ||
			    setresuid(STRANGER, STRANGER, STRANGER) != 0 || kill(pid, 0) != 0
			? 2
			: access(path, F_OK) == 0 && __real_open(path, O_RDONLY) >= 0);
	}
	ck_assert_int_eq(waitpid(other, &status, 0), other);
	ck_assert_int_eq(WEXITSTATUS(status), spawn_guards_memory() ? 0 : 1);
	kill(pid, SIGKILL);
	waitpid(pid, NULL, 0);
}
END_TEST

/* The kernel clears the parent-death signal when the user changes. */
START_TEST(test_child_of_another_user_dies_with_parent)
{
	int ends[2];
	char byte;

	fail_at(CALLS, 0, 0, false);
	ck_assert_int_eq(pipe(ends), 0);
	pid_t parent = fork();
	if (parent == 0) {
		begin("echo; exec sleep 60", false, ends[1]);
		pause();
	}
	close(ends[1]);
	ck_assert_int_eq(read(ends[0], &byte, 1), 1);
	kill(parent, SIGKILL);
	waitpid(parent, NULL, 0);
	/* The last one that could write has gone. */
	struct pollfd end = { .fd = ends[0] };
	ck_assert_int_eq(poll(&end, 1, 10000), 1);
	close(ends[0]);
}
END_TEST

START_TEST(test_input)
{
	static const int errors[] = { EIO, ENOSPC, ENOMEM, EMFILE };
	char got[8];

	for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
		fail_at(MEMFD_CREATE, errors[i], 1, false);
		ck_assert_int_eq(spawn_input("text", 4), -1);
		ck_assert_int_eq(errno, errors[i]);
		fail_at(WRITE, errors[i], 1, true);
		ck_assert_int_eq(spawn_input("text", 4), -1);
		ck_assert_int_eq(errno, errors[i]);
	}
	/* Interrupted: nothing is lost. */
	fail_at(WRITE, EINTR, 1, false);
	int fd = spawn_input("text", 4);
	fail_at(CALLS, 0, 0, false);
	ck_assert_int_eq(read(fd, got, sizeof got), 4);
	close(fd);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("spawn");
	TCase *tcase = tcase_create("spawn");

	if (spawn_init() != 0)
		return 1;
	tcase_add_test(tcase, test_failure_at_each_stage);
	tcase_add_test(tcase, test_message_slots_are_not_leaked);
	tcase_add_test(tcase, test_late_start);
	tcase_add_test(tcase, test_stuck_before_exec);
	tcase_add_test(tcase, test_child_killed_before_reporting);
	tcase_add_test(tcase, test_input);
	tcase_add_test(tcase, test_niceness);
	privileged = can_switch_user();
	if (privileged) {
		tcase_add_test(tcase, test_privileges_are_dropped);
		tcase_add_test(tcase, test_memory_is_guarded);
		tcase_add_test(tcase, test_child_of_another_user_dies_with_parent);
	} else {
		print_skipped("tests that run as another user", "needs root with CAP_SETUID and CAP_SETGID");
	}
	tcase_set_timeout(tcase, 60);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
