/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coordinators.c: starts, accepts and supervises the runner's coordinator; see coordinators.h.
 */
#include "config.h"

#include "io/timer.h"
#include "workerd/root/runner/coordinators.h"

#include <assert.h>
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
#include "workerd/common/attach.h"
#include "workerd/common/options.h"
#include "workerd/common/processes.h"
#include "workerd/root/runner/runner.h"

#define ALONE_MS 4000  /* wait for a coordinator this long: a restart takes 1-2 s, and a lease lasts about 20 s */
#define WATCH_MS 60000 /* a coordinator pings every few seconds, so one that is silent for this long has hung */

static struct event_base *loop;
static struct runner *runner;
static struct helper *own;          /* the coordinator that the runner started; NULL = none */
static pid_t peer;                  /* pid of the current or most recent coordinator */
static int sockets[ATTACH_SOCKETS]; /* the coordinator's sockets to the keeper and the watchdog */
static int listen_fd = -1;          /* the Unix socket on which coordinators attach */
static void (*on_attached)(void);
static struct timer *watch, *alone; /* timers: watch detects a hung coordinator, and alone a missing one */
static bool is_alone;
static bool dismissed; /* the runner's own coordinator is being killed so that a separate one can attach */
static bool heard;     /* a message from the coordinator has arrived since the timer watch was last set */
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

/* Starts a coordinator as a child of the runner, unless there already is a coordinator. */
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
	if (stopping && !runner_has_attempts(runner))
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
	notify_send("STATUS=waiting for a coordinator: systemctl start zkq-worker");
	if (!is_alone)
		timer_set(alone, ALONE_MS);
	is_alone = true;
}

/*
 * Starts the runner's own coordinator as a substitute when no separately started one has attached for ALONE_MS, for
 * example because its configuration is invalid.
 */
static void
on_no_coordinator(void *context)
{
	(void)context;
	is_alone = false;
	if (leaving || own || runner_attached(runner) || !runner_has_attempts(runner))
		return;
	log_warning("worker %s: no coordinator has attached while tasks are running; starting one with the runner's "
		    "configuration; see systemctl status zkq-worker",
	    worker_options.name);
	start_own_coordinator();
}

static void
free_own_coordinator(void)
{
	dismissed = false;
	helper_free(own);
	own = NULL;
	if (!runner_attached(runner))
		coordinators_detached(NULL);
}

/* Kills the runner's substitute coordinator, so that a separately started one can attach. */
static void
stop_own_coordinator(void)
{
	assert(own);
	dismissed = true;
	helper_disable_restart(own);
	helper_kill(own);
	if (!helper_pid(own))
		free_own_coordinator();
}

/* Handles a connection to the runner's socket. While another coordinator exists, the new one is refused and retries. */
static void
on_connection(void *context, int listener)
{
	const char *refusal = NULL;
	char other[80];

	(void)context;
	/*
	 * If a new version is installed and the runner is idle, exit. The service manager starts the new version, and
	 * the coordinator retries with it.
	 */
	if (!leaving && !runner_has_attempts(runner) && !runner_attached(runner) &&
	    self_outdated(worker_options.argv[0]) && notify_send("STATUS=" NEW_VERSION)) {
		log_info("worker %s: " NEW_VERSION, worker_options.name);
		runner_abandon(runner, EXIT_TEMPORARY);
	}
	if (own && !stopping && !leaving)
		stop_own_coordinator();
	if (stopping || leaving) {
		refusal = "the runner is shutting down";
	} else if (own || runner_attached(runner)) {
		snprintf(other, sizeof other, "another coordinator is attached, pid %d", (int)peer);
		refusal = other;
	}
	int fd = attach_accept(listener, refusal, sockets, &peer);
	if (fd < 0)
		return;
	log_debug("runner: coordinator %d attached", (int)peer);
	on_attached();
	on_started(NULL, fd);
}

/*
 * Replaces a coordinator that has hung. It would otherwise keep its session and its claims forever, because the
 * ZooKeeper client sends heartbeats from its own threads.
 */
static void
on_watch(void *context)
{
	(void)context;
	if (!heard && runner_attached(runner)) {
		log_error("runner: the coordinator is not responding; restarting it");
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

	listen_fd = attach_listen(worker_options.runner, &why);
	if (listen_fd < 0) {
		log_error("runner: cannot listen at %s: %s", worker_options.runner, why);
		exit(EXIT_SYSTEM);
	}
	service_manager_ready();
	coordinators_detached(NULL);
	return loop_readable(loop, listen_fd, on_connection, NULL) == 0;
}

bool
coordinators_begin(struct event_base *base, struct runner *owner, int keeper_fd, int watchdog_fd,
    void (*attached)(void))
{
	assert(!runner && keeper_fd > 0 && watchdog_fd > 0);
	loop = base;
	runner = owner;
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
coordinators_on_message(void)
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
coordinators_disable(void)
{
	leaving = true;
	helper_disable_restart(own);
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
	assert(own);
	helper_ended(own, status);
	if (dismissed)
		free_own_coordinator();
}

void
coordinators_end(void)
{
	if (listen_fd >= 0)
		unlink(worker_options.runner);
	helper_free(own);
	timer_free(watch);
	timer_free(alone);
}
