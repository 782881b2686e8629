/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "io/timer.h"
#include "workerd/coordinators.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "base/notify.h"
#include "daemon/helper.h"
#include "daemon/service_manager.h"
#include "io/loop.h"
#include "io/self.h"
#include "workerd/attach.h"
#include "workerd/coordinator.h"
#include "workerd/options.h"
#include "workerd/runner.h"

#define ALONE_MS 4000  /* a restart takes one or two; leases end after some twenty */
#define WATCH_MS 60000 /* a coordinator silent for all of one such span hangs: it speaks every few seconds */

static struct event_base *loop;
static struct runner *runner;
static struct helper *own;          /* NULL = somebody else starts it */
static pid_t peer;                  /* the one that is attached, or was */
static int sockets[ATTACH_SOCKETS]; /* by which it reaches the keeper and the watchdog */
static int door = -1;               /* where others attach */
static void (*on_attached)(void);
static struct timer *watch, *alone; /* alone: no coordinator has said anything since it was set */
static bool is_alone;
static bool dismissed; /* own is to end, and another one waits */
static bool heard;     /* since watch was set */
static bool stopping, leaving;

static void
on_started(void *context, int fd)
{
	(void)context;
	if (own)
		peer = helper_pid(own);
	if (runner_attach(runner, fd) != 0) {
		log_error("runner: cannot watch the socket of the coordinator");
		exit(EXIT_SYSTEM);
	}
}

/* Starts a coordinator of our own, unless there is one. */
static void
start_own_coordinator(void)
{
	const struct helper_conf conf = {
		.owner = "runner",
		.argument = HELPER_COORDINATOR,
		.name = "coordinator",
		.listener = sockets[0],
		.extra = sockets[1],
		.arguments = worker_options_arguments,
		.started = on_started,
	};

	if (own || runner_attached(runner))
		return;
	if (stopping && !runner_holds(runner))
		runner_abandon(runner, EXIT_OK);
	else
		own = helper_new(loop, &conf);
}

void
coordinators_detached(void *context)
{
	(void)context;
	if (own || leaving)
		return;
	if (stopping) {
		start_own_coordinator();
		return;
	}
	notify_send("STATUS=waits for a coordinator: systemctl start zkq-worker");
	if (!is_alone)
		timer_set(alone, ALONE_MS);
	is_alone = true;
}

/* No coordinator has come for seconds, as when the configuration is wrong which it reads when it starts. */
static void
on_no_coordinator(void *context)
{
	(void)context;
	is_alone = false;
	if (leaving || own || runner_attached(runner) || !runner_holds(runner))
		return;
	log_warning("worker %s: no coordinator comes for the running tasks, so the runner starts one with its own "
		    "configuration; "
		    "systemctl status zkq-worker tells why",
	    worker_options.name);
	start_own_coordinator();
}

static void
forget_own(void)
{
	dismissed = false;
	helper_free(own);
	own = NULL;
	if (!runner_attached(runner))
		coordinators_detached(NULL);
}

/* Ends our own coordinator, which has stood in for the one that comes now. */
static void
stop_own_coordinator(void)
{
	dismissed = true;
	helper_leave(own);
	helper_kill(own);
	if (!helper_pid(own))
		forget_own();
}

/* A coordinator has connected to our socket. It is refused while there is another one, and tries again. */
static void
on_connection(void *context, int listener)
{
	const char *refusal = NULL;
	char other[80];

	(void)context;
	/*
	 * A newer program is installed: we end, the service manager starts it, and the coordinator tries again there.
	 */
	if (!leaving && !runner_holds(runner) && !runner_attached(runner) && self_outdated(worker_options.argv[0]) &&
	    notify_send("STATUS=" NEW_VERSION)) {
		log_info("worker %s: " NEW_VERSION, worker_options.name);
		runner_abandon(runner, EXIT_TEMPORARY);
	}
	if (own && !stopping && !leaving)
		stop_own_coordinator();
	if (stopping || leaving) {
		refusal = "it is about to end";
	} else if (own || runner_attached(runner)) {
		snprintf(other, sizeof other, "another coordinator is attached, pid %d", (int)peer);
		refusal = other;
	}
	int fd = attach_accept(listener, refusal, sockets, &peer);
	if (fd < 0)
		return;
	log_debug("runner: coordinator %d attaches", (int)peer);
	on_attached();
	on_started(NULL, fd);
}

/*
 * A hanging coordinator would keep its session, and so its claims, for ever: its ZooKeeper client has threads of its
 * own.
 */
static void
on_watch(void *context)
{
	(void)context;
	if (!heard && runner_attached(runner)) {
		log_error("runner: the coordinator does not answer; it is started again");
		if (own) {
			helper_kill(own);
		} else if (!attach_kill_peer()) {
			runner_detach(runner);
			coordinators_detached(NULL);
		}
	}
	heard = false;
	timer_set(watch, WATCH_MS);
}

static bool
open_socket(void)
{
	const char *why;

	door = attach_listen(worker_options.runner, &why);
	if (door < 0) {
		log_error("runner: cannot listen at %s: %s", worker_options.runner, why);
		exit(EXIT_SYSTEM);
	}
	service_manager_ready();
	coordinators_detached(NULL);
	return loop_readable(loop, door, on_connection, NULL) == 0;
}

bool
coordinators_begin(struct event_base *base, struct runner *of, int keeper_fd, int watchdog_fd, void (*attached)(void))
{
	loop = base;
	runner = of;
	sockets[0] = keeper_fd;
	sockets[1] = watchdog_fd;
	on_attached = attached;
	watch = timer_new(base, on_watch, NULL);
	alone = timer_new(base, on_no_coordinator, NULL);
	timer_set(watch, WATCH_MS);
	if (worker_options.runner)
		return open_socket();
	service_manager_connecting();
	start_own_coordinator();
	return own != NULL;
}

void
coordinators_heard(void)
{
	heard = true;
	if (is_alone)
		timer_stop(alone);
	is_alone = false;
}

void
coordinators_stop(void)
{
	stopping = true;
	start_own_coordinator();
}

void
coordinators_leave(void)
{
	leaving = true;
	helper_leave(own);
}

void
coordinators_kill(void)
{
	helper_kill(own);
}

pid_t
coordinators_pid(void)
{
	return helper_pid(own);
}

void
coordinators_ended(int status)
{
	helper_ended(own, status);
	if (dismissed)
		forget_own();
}

void
coordinators_end(void)
{
	if (door >= 0)
		unlink(worker_options.runner);
	helper_free(own);
	timer_free(watch);
	timer_free(alone);
}
