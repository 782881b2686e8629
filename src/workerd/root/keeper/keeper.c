/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keeper.c: the keeper process, and the runner's list of incarnations; see keeper.h.
 */
#include "config.h"

#include "workerd/root/keeper/keeper.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "codec/path.h"
#include "daemon/helper.h"
#include "io/cgroup.h"
#include "io/clock.h"
#include "io/directory.h"
#include "io/process.h"
#include "workerd/common/options.h"
#include "workerd/common/processes.h"

#define RUNNER_ENDS_MS 1000   /* how long to wait for the runner to exit after its socket has closed */
#define RETRY_S 1             /* retry interval while processes survive SIGKILL */
#define UNGUARDED_POLL_MS 100 /* interval between checks of the runner while there is no watchdog */
#define INCARNATIONS_MAX 64
#define INCARNATIONS_SIZE 4096
/*
 * How long to wait for killed processes to die. The keeper retries later for any that survive. Until they are dead, the
 * coordinator keeps the claims of their tasks, so that these do not start elsewhere.
 */
#define KILL_WAIT_MS 1000

bool
keeper_sweep(const char *inc, struct process_sweep *found)
{
	char group[32];

	assert(inc[0]);
	snprintf(group, sizeof group, "zkq-%s", inc);
	bool gone = cgroup_sweep(group);
	*found = process_sweep(inc);
	return gone && found->complete && found->found == 0;
}

/* Kills all processes of an incarnation, for up to KILL_WAIT_MS. Returns whether they are all gone. */
static bool
kill_incarnation(const char *inc)
{
	int64_t until_ms = clock_boot_ms() + KILL_WAIT_MS;
	struct process_sweep found;
	bool gone;

	while (!(gone = keeper_sweep(inc, &found)) && clock_boot_ms() < until_ms)
		usleep(5000);
	return gone;
}

/* ---- runner ---- */

/*
 * The contents of the file "lives" in the state directory, with one incarnation per line: the earlier ones that may
 * still have processes, followed by the current one.
 */
static char incarnations[INCARNATIONS_SIZE];
static char *own; /* points to the last line of incarnations */
static bool written;
static int state; /* descriptor of the state directory */

void
keeper_write_incarnations(bool gone)
{
	if (written && !gone)
		return;
	written = directory_write(state, "lives", incarnations) == 0;
	if (!written)
		log_warning("worker %s: cannot write %s/lives: %s", worker_options.name, worker_options.state_dir,
		    strerror(errno));
}

/*
 * Kills the processes of all earlier incarnations in the file, even if ZooKeeper no longer has a record of them. Then
 * rewrites the file with the survivors and our_inc.
 */
static void
kill_earlier_incarnations(const char *our_inc)
{
	char before[INCARNATIONS_SIZE] = "", *rest = before, *inc;

	assert(strlen(our_inc) == INC_MAX);
	own = incarnations;
	directory_read(state, "lives", before, sizeof before);
	while ((inc = strsep(&rest, "\n"))) {
		if (strlen(inc) != INC_MAX || strspn(inc, "abcdefghijklmnopqrstuvwxyz0123456789") != INC_MAX ||
		    kill_incarnation(inc))
			continue;
		log_warning("worker %s: processes of earlier incarnation %s cannot be killed", worker_options.name,
		    inc);
		if (own + 2 * (INC_MAX + 1) < incarnations + sizeof incarnations)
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
	bool sent = send(fd, own, INC_MAX, MSG_NOSIGNAL) == INC_MAX;
	for (const char *inc = incarnations; sent && inc < own; inc += INC_MAX + 1)
		sent = send(fd, inc, INC_MAX, MSG_NOSIGNAL) == INC_MAX;
	if (!sent)
		log_warning(
		    "runner: cannot initialize the keeper process: %s; orphaned task processes may not be killed",
		    strerror(errno));
}

struct helper *
keeper_start(struct event_base *base, int state_fd, const char *inc, int calls, int watchdog)
{
	state = state_fd;
	kill_earlier_incarnations(inc);
	return helper_new(base,
	    &(struct helper_conf){
		.owner = "runner",
		.argument = HELPER_KEEPER,
		.name = "keeper",
		.listener = calls,
		.extra = watchdog,
		.without_secrets = true,
		.arguments = worker_options_arguments,
		.started = on_started,
	    });
}

/* ---- keeper process ---- */

/*
 * Returns whether the process is stopped by a signal. A stop by a tracer does not count: strace(1) causes many, and a
 * leak checker causes one after the watchdog has exited.
 */
static bool
is_stopped(pid_t pid)
{
	struct process process;

	return process_read(pid, &process) && process.state == 'T';
}

/*
 * The keeper's main loop. Returns false when the runner closes its socket, or true if the runner must be killed. It
 * keeps trying to kill the processes of earlier incarnations, because a process can be blocked on a disk for hours, and
 * its task cannot start elsewhere until it has died.
 */
static bool
guard_runner(int fd, int calls, int watchdog)
{
	struct pollfd fds[] = { { .fd = fd, .events = POLLIN }, { .fd = calls, .events = POLLIN }, { .fd = watchdog } };
	char left[INCARNATIONS_MAX][INC_MAX + 1], request;
	int count = 0, turn = 0;

	for (;;) {
		fds[0].revents = fds[1].revents = fds[2].revents = 0;
		poll(fds, 3, count ? RETRY_S * 1000 : -1);
		if ((fds[1].revents & POLLIN) && recv(calls, &request, sizeof request, MSG_DONTWAIT) > 0)
			return true;
		/* The watchdog is dead. The runner kills its tasks and replaces it, unless the runner is stopped. */
		if (fds[2].revents) {
			if (is_stopped(getppid()))
				return true;
			poll(fds, 2, UNGUARDED_POLL_MS);
		}
		if (fds[0].revents) {
			char *inc = left[count < INCARNATIONS_MAX ? count : INCARNATIONS_MAX - 1];
			if (recv(fd, inc, INC_MAX, MSG_WAITALL) != INC_MAX)
				return false;
			inc[INC_MAX] = '\0';
			count += count < INCARNATIONS_MAX;
		} else if (count) {
			char *inc = left[turn++ % count];
			if (kill_incarnation(inc))
				memmove(inc, left[--count], sizeof left[0]);
		}
	}
}

int
keeper_run(int fd, int calls, int watchdog)
{
	const pid_t runner = getppid();
	char inc[INC_MAX + 1] = "";

	signal(SIGTERM, SIG_IGN);
	signal(SIGINT, SIG_IGN);
	signal(SIGHUP, SIG_IGN);
	if (recv(fd, inc, INC_MAX, MSG_WAITALL) != INC_MAX)
		return EXIT_OK;
	if (guard_runner(fd, calls, watchdog)) {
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
		sleep(RETRY_S);
	return EXIT_OK;
}

/* ---- coordinator ---- */

void
keeper_kill_runner(int calls)
{
	send(calls, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}
