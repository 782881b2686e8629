/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "workerd/keeper.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "codec/path.h"
#include "daemon/helper.h"
#include "io/cgroup.h"
#include "io/clock.h"
#include "io/directory.h"
#include "workerd/options.h"

#define RUNNER_ENDS_MS 1000   /* after it has closed its end, which comes before it is seen dead */
#define AGAIN_S 1             /* something does not die */
#define MARKS_MAX 1024        /* that one scan of /proc looks for */
#define UNGUARDED_POLL_MS 100 /* between two checks of the runner while there is no watchdog */
#define LIVES_MAX 64
#define LIVES_SIZE 4096
/* what does not die by then is left to the keeper, and to the coordinator, which keeps its claims */
#define LIFE_MS 1000

bool
keeper_sweep(const char *inc, struct process_sweep *found)
{
	char group[32];

	snprintf(group, sizeof group, "zkq-%s", inc);
	bool gone = cgroup_sweep(group);
	*found = process_sweep(inc);
	return gone && found->found == 0;
}

/* Whether nothing is left of it. */
static bool
kill_incarnation(const char *inc)
{
	int64_t until_ms = clock_boot_ms() + LIFE_MS;
	struct process_sweep found;
	bool gone;

	while (!(gone = keeper_sweep(inc, &found)) && clock_boot_ms() < until_ms)
		usleep(5000);
	return gone;
}

/* ---- the runner's side ---- */

/*
 * What the file "lives" in the state directory says, a line for each: those that may still run, and behind them our
 * own.
 */
static char lives[LIVES_SIZE];
static char *own; /* the last line */
static bool written;
static int state;     /* descriptor of the directory */
static int caller_fd; /* the end of the keeper's packet socket that others send to */
static pid_t (*get_watchdog_pid)(void);

void
keeper_write_incarnations(bool gone)
{
	if (written && !gone)
		return;
	written = directory_write(state, "lives", lives) == 0;
	if (!written)
		log_warning("worker %s: cannot write %s/lives: %s", worker_options.name, worker_options.state_dir,
		    strerror(errno));
}

/* Ends all earlier lives that the file names, whether ZooKeeper still has anything of them or not. */
static void
kill_earlier_incarnations(const char *our_inc)
{
	char before[LIVES_SIZE] = "", *rest = before, *inc;

	own = lives;
	directory_read(state, "lives", before, sizeof before);
	while ((inc = strsep(&rest, "\n"))) {
		if (strlen(inc) != INC_MAX || strspn(inc, "abcdefghijklmnopqrstuvwxyz0123456789") != INC_MAX ||
		    kill_incarnation(inc))
			continue;
		log_warning("worker %s: processes of its earlier life %s do not die", worker_options.name, inc);
		if (own + 2 * (INC_MAX + 1) < lives + sizeof lives)
			own += sprintf(own, "%s\n", inc);
	}
	sprintf(own, "%s\n", our_inc);
	keeper_write_incarnations(true);
}

static void
on_started(void *context, int fd)
{
	static int before = -1;

	(void)context;
	if (before >= 0)
		close(before);
	before = fd;
	/* The socket is new and has room for all of this, so send() does not wait. */
	bool told = send(fd, own, INC_MAX, MSG_NOSIGNAL) == INC_MAX;
	for (const char *inc = lives; told && inc < own; inc += INC_MAX + 1)
		told = send(fd, inc, INC_MAX, MSG_NOSIGNAL) == INC_MAX;
	/* A watchdog announces itself only once, possibly to an earlier keeper. */
	const uint64_t watchdog = (uint64_t)get_watchdog_pid();
	if (told && watchdog)
		told = send(caller_fd, &watchdog, sizeof watchdog, MSG_DONTWAIT | MSG_NOSIGNAL) == sizeof watchdog;
	if (!told)
		log_warning("runner: the keeper does not listen: %s", strerror(errno));
}

struct helper *
keeper_start(struct event_base *base, int state_fd, const char *inc, const int calls[2], pid_t (*watchdog_pid)(void))
{
	state = state_fd;
	caller_fd = calls[1];
	get_watchdog_pid = watchdog_pid;
	kill_earlier_incarnations(inc);
	return helper_new(base,
	    &(struct helper_conf){
		.owner = "runner",
		.argument = HELPER_KEEPER,
		.name = "keeper",
		.listener = calls[0],
		.without_secrets = true,
		.arguments = worker_options_arguments,
		.started = on_started,
	    });
}

/* ---- the process ---- */

struct mark_sweep {
	uint64_t marks[MARKS_MAX];
	int count;
	bool found;
};

static void
kill_if_listed(void *context, pid_t pid, uint64_t mark)
{
	struct mark_sweep *sweep = context;

	for (int i = 0; i < sweep->count; i++) {
		if (sweep->marks[i] == mark && process_signal(pid, mark, SIGKILL) == 0)
			sweep->found = true;
	}
}

/*
 * Kills the processes with the marks that have been received, and keeps a pidfd of the current watchdog in *watchdog.
 * Returns true if the runner is to be killed.
 */
static bool
answer_calls(int calls, const char *inc, int *watchdog)
{
	struct mark_sweep sweep = { .count = 0 };
	const int64_t until_ms = clock_boot_ms() + LIFE_MS;
	uint64_t mark;

	while (sweep.count < MARKS_MAX && recv(calls, &mark, sizeof mark, MSG_DONTWAIT) == sizeof mark) {
		if (mark == 0)
			return true;
		if (mark > INT32_MAX) {
			sweep.marks[sweep.count++] = mark;
			continue;
		}
		if (*watchdog >= 0)
			close(*watchdog);
		*watchdog = (int)syscall(SYS_pidfd_open, (pid_t)mark, 0);
	}
	/* A process may have forked during the scan. */
	for (sweep.found = sweep.count > 0; sweep.found && clock_boot_ms() < until_ms;) {
		sweep.found = false;
		process_each(inc, kill_if_listed, &sweep);
		if (sweep.found)
			usleep(5000);
	}
	return false;
}

/* A stop by a tracer does not count: strace(1) causes many, and a leak checker one after the watchdog has exited. */
static bool
is_stopped(pid_t pid)
{
	struct process process;

	return process_read(pid, &process) && process.state == 'T';
}

/*
 * Works until the runner hangs up (false) or is to be killed (true). A process that does not die may wait for a disk
 * for hours. Its task is not started elsewhere before it has ended.
 */
static bool
guard_runner(int fd, int calls, const char *own_inc)
{
	struct pollfd wanted[] = { { .fd = fd, .events = POLLIN }, { .fd = calls, .events = POLLIN },
		{ .fd = -1, .events = POLLIN } };
	char left[LIVES_MAX][INC_MAX + 1];
	int count = 0, turn = 0;

	for (;;) {
		wanted[0].revents = wanted[1].revents = wanted[2].revents = 0;
		poll(wanted, 3, count ? AGAIN_S * 1000 : -1);
		if ((wanted[1].revents & POLLIN) && answer_calls(calls, own_inc, &wanted[2].fd))
			return true;
		/* The watchdog is dead. The runner kills its tasks and replaces it, unless the runner is stopped. */
		if (wanted[2].revents && !wanted[1].revents) {
			if (is_stopped(getppid()))
				return true;
			poll(wanted, 2, UNGUARDED_POLL_MS);
		}
		if (wanted[0].revents) {
			char *inc = left[count < LIVES_MAX ? count : LIVES_MAX - 1];
			if (recv(fd, inc, INC_MAX, MSG_WAITALL) != INC_MAX)
				return false;
			inc[INC_MAX] = '\0';
			count += count < LIVES_MAX;
		} else if (count) {
			char *inc = left[turn++ % count];
			if (kill_incarnation(inc))
				memmove(inc, left[--count], sizeof left[0]);
		}
	}
}

int
keeper_run(int fd, int calls)
{
	const pid_t runner = getppid();
	char inc[INC_MAX + 1] = "";

	signal(SIGTERM, SIG_IGN);
	signal(SIGINT, SIG_IGN);
	signal(SIGHUP, SIG_IGN);
	if (recv(fd, inc, INC_MAX, MSG_WAITALL) != INC_MAX)
		return EXIT_OK;
	if (guard_runner(fd, calls, inc)) {
		/* A runner that waits in the kernel may take long to exit, but it starts nothing after SIGKILL. */
		if (getppid() == runner)
			kill(runner, SIGKILL);
		send(calls, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
	} else {
		const int64_t until_ms = clock_boot_ms() + RUNNER_ENDS_MS;

		while (getppid() == runner && clock_boot_ms() < until_ms)
			usleep(1000);
		if (getppid() == runner)
			return EXIT_OK;
	}
	while (!kill_incarnation(inc))
		sleep(AGAIN_S);
	return EXIT_OK;
}

/* ---- for coordinators ---- */

void
keeper_kill_runner(int calls)
{
	const uint64_t none = 0;

	send(calls, &none, sizeof none, MSG_DONTWAIT | MSG_NOSIGNAL);
}
