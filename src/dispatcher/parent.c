/* SPDX-License-Identifier: Apache-2.0 */
/*
 * parent.c: the parent process, which restarts a killed dispatcher; see parent.h.
 */
#include "config.h"

#include "dispatcher/parent.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "base/notify.h"
#include "io/clock.h"

#define CANDIDATE_SIZE 64
#define RESTART_INTERVAL_MS 1000 /* minimum time between starts, to avoid a tight crash loop */

static char *candidate; /* name of the candidate znode, in memory shared with the dispatchers */
static int killed_by;   /* signal that killed the previous dispatcher; 0 = none */

/*
 * Waits for one of the signals in wanted. If no dispatcher is running, waits only until until_ms. Returns the signal
 * number, or 0 if none arrived.
 */
static int
next_signal(const sigset_t *wanted, bool running, int64_t until_ms)
{
	int64_t left_ms = until_ms - clock_boot_ms();
	const struct timespec left = { left_ms / 1000, left_ms % 1000 * 1000000 };
	int number = 0;

	if (running)
		number = sigwaitinfo(wanted, NULL);
	else if (left_ms > 0)
		number = sigtimedwait(wanted, NULL, &left);
	return number > 0 ? number : 0;
}

/* Forks a dispatcher. Returns its pid in the parent, 0 if fork() fails, and -1 in the child. */
static pid_t
start_dispatcher(const sigset_t *mask)
{
	const pid_t parent = getpid();
	pid_t child = fork();

	if (child < 0)
		log_error("dispatcher: cannot fork: %s", strerror(errno));
	if (child != 0)
		return child < 0 ? 0 : child;
	/* If the parent is killed, shut down cleanly so that another dispatcher can take over immediately. */
	prctl(PR_SET_PDEATHSIG, SIGTERM, 0, 0, 0);
	if (getppid() != parent)
		_exit(EXIT_OK); /* the parent died before prctl() took effect */
	sigprocmask(SIG_SETMASK, mask, NULL);
	return -1;
}

/* Terminates the parent with the signal that killed the dispatcher. */
static int
exit_by_signal(int number, const sigset_t *mask)
{
	signal(number, SIG_DFL);
	raise(number);
	sigprocmask(SIG_SETMASK, mask, NULL);
	return EXIT_SYSTEM;
}

int
parent_run(void)
{
	static const int forwarded[] = { SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGABRT };
	int64_t start_ms = 0;
	bool stopping = false;
	sigset_t wanted, mask;
	pid_t child = 0;
	int status;

	notify_export();
	candidate = mmap(NULL, CANDIDATE_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (candidate == MAP_FAILED) {
		log_error("dispatcher: cannot allocate shared memory: %s", strerror(errno));
		return EXIT_SYSTEM;
	}
	signal(SIGCHLD, SIG_DFL); /* an inherited SIG_IGN would make waitpid() fail */
	sigemptyset(&wanted);
	sigaddset(&wanted, SIGCHLD);
	for (size_t i = 0; i < sizeof forwarded / sizeof *forwarded; i++)
		sigaddset(&wanted, forwarded[i]);
	sigprocmask(SIG_BLOCK, &wanted, &mask);
	for (;;) {
		if (!child && clock_boot_ms() >= start_ms) {
			start_ms = clock_boot_ms() + RESTART_INTERVAL_MS;
			child = start_dispatcher(&mask);
			if (child < 0)
				return -1;
		}
		int number = next_signal(&wanted, child > 0, start_ms);
		if (number == SIGCHLD && child && waitpid(child, &status, WNOHANG) == child) {
			child = 0;
			if (WIFEXITED(status))
				return WEXITSTATUS(status);
			killed_by = WTERMSIG(status);
			if (stopping)
				return exit_by_signal(killed_by, &mask);
		} else if (number && number != SIGCHLD) {
			stopping |= number != SIGHUP;
			if (child && kill(child, number) == 0 && stopping)
				kill(child, SIGCONT); /* a stopped process would never handle the signal */
			else if (!child && stopping)
				return EXIT_OK;
		}
	}
}

const char *
parent_candidate(void)
{
	return candidate[0] ? candidate : NULL;
}

void
parent_save_candidate(const char *name)
{
	/* A kill during this write leaves a name that matches no znode, which is harmless. */
	snprintf(candidate, CANDIDATE_SIZE, "%s", name);
}

void
parent_log_restart(void)
{
	if (killed_by)
		log_warning("dispatcher: restarted after being killed by signal %d", killed_by);
}
