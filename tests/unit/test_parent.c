/* SPDX-License-Identifier: Apache-2.0 */
/* Tests how the parent process of zkq-dispatcher handles signals and the exit of a dispatcher. */
#include "config.h"

#include <check.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "dispatcher/parent.h"
#include "io/clock.h"

static int said[2]; /* what dispatchers say, a byte each time */

static void
say(int number)
{
	const char byte = number == SIGHUP ? 'h' : number == SIGTERM ? 't' : 'r';

	if (write(said[1], &byte, 1) != 1 || number == SIGTERM)
		_exit(0);
}

static char
heard(void)
{
	char byte = 0;

	ck_assert_int_eq(read(said[0], &byte, 1), 1);
	return byte;
}

/* Starts a parent process, whose dispatchers do that. */
static pid_t
begin(void (*dispatcher)(void))
{
	ck_assert_int_eq(pipe(said), 0);
	pid_t pid = fork();
	if (pid == 0) {
		signal(SIGTERM, SIG_DFL); /* libcheck has a handler */
		int code = parent_run();

		if (code < 0)
			dispatcher();
		_exit(code);
	}
	return pid;
}

static int
end_of(pid_t pid)
{
	int status;

	ck_assert_int_eq(waitpid(pid, &status, 0), pid);
	return status;
}

static void
ends_by_itself(void)
{
	_exit(7);
}

START_TEST(passes_on_the_exit_code)
{
	int status = end_of(begin(ends_by_itself));

	ck_assert(WIFEXITED(status));
	ck_assert_int_eq(WEXITSTATUS(status), 7);
}
END_TEST

static void
is_killed_twice(void)
{
	const char *before = parent_candidate();

	if (before && strcmp(before, "second") == 0)
		_exit(3);
	parent_save_candidate(before ? "second" : "first");
	raise(SIGKILL);
}

/* The new dispatcher is given its predecessor's candidate, and repeated restarts are delayed. */
START_TEST(killed_dispatcher_is_restarted)
{
	const int64_t begun_ms = clock_boot_ms();
	int status = end_of(begin(is_killed_twice));

	ck_assert(WIFEXITED(status));
	ck_assert_int_eq(WEXITSTATUS(status), 3);
	ck_assert_int_ge(clock_boot_ms() - begun_ms, 1900);
}
END_TEST

static void
heeds_signals(void)
{
	signal(SIGHUP, say);
	signal(SIGTERM, say);
	say(0);
	for (;;)
		pause();
}

START_TEST(forwards_signals)
{
	pid_t pid = begin(heeds_signals);

	ck_assert_int_eq(heard(), 'r');
	kill(pid, SIGHUP);
	ck_assert_int_eq(heard(), 'h');
	kill(pid, SIGTERM);
	ck_assert_int_eq(heard(), 't');
	ck_assert_int_eq(end_of(pid), 0);
}
END_TEST

/* Without its parent the dispatcher would be unsupervised, so it shuts down cleanly. */
START_TEST(parent_killed)
{
	pid_t pid = begin(heeds_signals);

	ck_assert_int_eq(heard(), 'r');
	kill(pid, SIGKILL);
	ck_assert_int_eq(heard(), 't');
	end_of(pid);
}
END_TEST

static void
heeds_nothing(void)
{
	say(0);
	for (;;)
		pause();
}

/* A dispatcher that has no signal handler yet is terminated by the signal, and is not restarted. */
START_TEST(ended_by_signal)
{
	pid_t pid = begin(heeds_nothing);

	ck_assert_int_eq(heard(), 'r');
	kill(pid, SIGTERM);
	int status = end_of(pid);
	ck_assert(WIFSIGNALED(status));
	ck_assert_int_eq(WTERMSIG(status), SIGTERM);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("parent");
	TCase *all = tcase_create("all");

	tcase_add_test(all, passes_on_the_exit_code);
	tcase_add_test(all, killed_dispatcher_is_restarted);
	tcase_add_test(all, forwards_signals);
	tcase_add_test(all, parent_killed);
	tcase_add_test(all, ended_by_signal);
	suite_add_tcase(suite, all);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed > 0;
}
