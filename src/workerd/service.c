/* SPDX-License-Identifier: Apache-2.0 */
/*
 * service.c: the main process of zkq-worker: the runner, which starts tasks and keeps their outcomes until a
 * coordinator has recorded them. It stays until a coordinator says that the worker is done.
 *
 * Without a coordinator tasks go on, and their ends wait here. What can be lost:
 *
 * - exclusive tasks, when no coordinator reaches ZooKeeper and renews the lease in time: they are paused or
 *   killed;
 * - orders under way to a coordinator that ends: it did not carry them out, and the next one reads them in ZooKeeper;
 * - ends that were told to it: they are kept until a coordinator says that they are recorded, so the next one hears
 *   them, too;
 * - all that runs, when the runner dies: its tasks die with it.
 */
#include "config.h"

#include "io/random.h"
#include "io/timer.h"
#include "workerd/service.h"

#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "base/notify.h"
#include "base/options.h"
#include "core/worker.h"
#include "daemon/helper.h"
#include "daemon/http_process.h"
#include "daemon/options.h"
#include "daemon/service_manager.h"
#include "io/loop.h"
#include "io/self.h"
#include "workerd/coordinators.h"
#include "workerd/directories.h"
#include "workerd/health.h"
#include "workerd/keeper.h"
#include "workerd/log_feed.h"
#include "workerd/message.h"
#include "workerd/options.h"
#include "workerd/runner.h"
#include "workerd/users.h"

#define LEAVE_MS 5000 /* for the coordinator to close its session; after a second signal, to do anything */

static struct event_base *loop;
static struct runner *runner;
static struct helper *keeper;
/* Packet sockets that outlive their users. The keeper or watchdog has end 0, and those that call it have end 1. */
static int keeper_socket[2], watchdog_socket[2];
static struct users *users;
static struct directories *folders;
static struct timer *late; /* the end does not wait for ever */
static int signals;
static int stopping;   /* 1 = drains, 2 = stops now, 3 = gives up */
static bool had_tasks; /* when late was last set */
static bool leaving;
static int exit_code;

/* The users of tasks are known now, or others than before: so other queues can be served. */
static void
on_users(void *context)
{
	(void)context;
	if (runner)
		runner_send_queues(runner);
}

static void
serve_queues(void)
{
	users_serve(users, worker_options.served, worker_options.served_count);
}

/*
 * An attached coordinator reads its configuration by itself, but the users of tasks are the runner's business, so it
 * reads the files, too.
 */
static void
read_users(void)
{
	if (worker_options_reload())
		serve_queues();
}

static void
on_heard(void *context)
{
	(void)context;
	coordinators_heard();
	directories_check(folders, false);
}

/* A task failed, could not be started or lost output. */
static void
on_trouble(void *context)
{
	(void)context;
	directories_check(folders, true);
}

static bool
is_helper(void *context, pid_t pid)
{
	(void)context;
	return pid == coordinators_pid() || pid == helper_pid(keeper) || pid == http_process_pid(log_feed_process()) ||
	    pid == worker_health_pid() || pid == users_pid(users);
}

static void
on_helper_ended(void *context, pid_t pid, int status)
{
	(void)context;
	if (pid == coordinators_pid())
		coordinators_ended(status);
	else if (pid == helper_pid(keeper))
		helper_ended(keeper, status);
	else if (pid == users_pid(users))
		users_ended(users, status);
	else if (pid == worker_health_pid())
		worker_health_ended(status);
	else
		http_process_ended(log_feed_process(), status);
	if (leaving && !coordinators_pid())
		loop_stop(loop);
}

/* Nothing runs any more. The coordinator may still be closing its session. */
static void
on_finished(void *context, int code)
{
	(void)context;
	leaving = true;
	exit_code = code;
	coordinators_leave();
	helper_leave(keeper);
	http_process_leave(log_feed_process());
	if (!coordinators_pid())
		loop_stop(loop);
	/*
	 * A coordinator that is leaving goes on to close its session by itself. Any other one sees the end of the
	 * connection, and ends.
	 */
	runner_detach(runner);
	timer_set(late, LEAVE_MS);
}

static void
note_running(void *running, const struct message *message)
{
	(void)message;
	*(bool *)running = true;
}

/* After a second request to stop, tasks have their kill grace, and then the coordinator has LEAVE_MS to return them. */
static bool
waits_for_tasks(void)
{
	static int waited_ms;
	const bool before = had_tasks;

	had_tasks = false;
	runner_each_log(runner, note_running, &had_tasks);
	waited_ms += LEAVE_MS;
	return stopping == 2 && before && waited_ms <= STOP_GRACE_MAX_MS + LEAVE_MS;
}

static void
on_late(void *context)
{
	(void)context;
	if (leaving) {
		coordinators_kill();
		loop_stop(loop);
	} else if (waits_for_tasks()) {
		runner_stop(runner); /* a coordinator that has just started knows only of the first request */
		timer_set(late, LEAVE_MS);
	} else {
		log_warning("worker %s: stops without telling ZooKeeper", worker_options.name);
		runner_abandon(runner, EXIT_OK);
	}
}

static void
stop_service(int how)
{
	if (leaving || how <= stopping)
		return;
	stopping = how;
	notify_send("STOPPING=1\nSTATUS=%s", how == 1 ? "draining: running tasks can finish" : "stops now");
	if (how == 1) {
		log_info("worker %s: draining: no new tasks start, and running tasks can finish", worker_options.name);
	} else if (how == 2) {
		log_info("worker %s: stops now", worker_options.name);
		runner_each_log(runner, note_running, &had_tasks);
		timer_set(late, LEAVE_MS);
	} else {
		on_late(NULL);
		return;
	}
	runner_stop(runner);
	coordinators_stop();
}

static void
on_stop_signal(void *context)
{
	(void)context;
	stop_service(++signals);
}

/* An attached coordinator gets the signals, and has read the files last. */
static void
on_request(void *context, const struct message *message)
{
	(void)context;
	if (message->kind == MSG_STOP) {
		stop_service((int)message->number);
		return;
	}
	if (message->kind == MSG_SERVE) {
		log_feed_set_token(message->serve.token);
		return;
	}
	read_users();
	log_set_level((enum log_level)message->settings.log_level);
	log_set_format((enum log_format)message->settings.log_format);
	http_process_send_snapshot(log_feed_process());
}

/* The coordinator has its first session, or another one. */
static void
on_registering(void *context)
{
	(void)context;
	service_manager_ready();
	if (!stopping)
		notify_send("STATUS=registered as worker %s", worker_options.name);
	worker_health_report();
}

static void
on_reload_signal(void *context)
{
	struct message message = { .kind = MSG_SETTINGS };

	(void)context;
	log_info("worker %s: reads its configuration again", worker_options.name);
	if (!worker_options_reload())
		return;
	message.settings.log_level = log_get_level();
	message.settings.log_format = log_get_format();
	message.settings.drain_deadline_ms = worker_options.drain_deadline_ms;
	if (!worker_options.runner && daemon_keys_read("worker")) /* an attached coordinator reads them itself */
		message.settings.keys = daemon_options.credential.keys;
	message.settings.open = daemon_options.open;
	runner_send(runner, &message);
	http_process_send_snapshot(log_feed_process());
	serve_queues();
}

/* ---- life ---- */

/*
 * Root's rights are given to nobody who is not said to have them. And once at each start the log tells what the users
 * mean, and what root has allowed.
 */
static bool
check_users(void)
{
	const struct served *served = worker_options.served, *end = served + worker_options.served_count;
	const struct passwd *own = geteuid() != 0 ? getpwuid(geteuid()) : NULL;
	bool named = false;

	if (geteuid() != 0) {
		log_info("worker %s: all tasks run as %s: whoever can submit here can read the tasks of the "
			 "others",
		    worker_options.name, own ? own->pw_name : "this user");
		return true;
	}
	for (; served < end; served++) {
		named |= served->user != NULL;
		if (served->user && strcmp(served->user, "root") == 0)
			log_warning("worker %s: tasks of queue %s run as root: whoever can submit to it is root "
				    "here",
			    worker_options.name, served->queue);
	}
	if (!named)
		log_error("worker %s: root starts it, so it must know as which user tasks run: write user = NAME under "
			  "[worker] in "
			  "%s, or use --user=NAME; --user=root lets them do everything here",
		    worker_options.name, options_file());
	return named;
}

/* What the runner needs before it can run anything. */
static bool
open_runner(const char *log_token, const char *scratch_path)
{
	struct runner_conf conf = {
		.name = worker_options.name,
		.host = worker_options.host,
		.work_dir = worker_options.work_dir,
		.log_token = log_token,
		.logs_fd = directories_logs(folders),
		.scratch_fd = directories_scratch(folders),
		.scratch_path = scratch_path,
		.log_event = log_feed_send,
		.listen = log_feed_listen,
		.snapshot = log_feed_send,
		.registers = on_registering,
		.finished = on_finished,
		.asked = on_request,
		.detached = coordinators_detached,
		.is_helper = is_helper,
		.heard = on_heard,
		.trouble = on_trouble,
		.helper_ended = on_helper_ended,
	};

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, keeper_socket) != 0 ||
	    socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, watchdog_socket) != 0)
		return false;
	conf.coordinator_fd = watchdog_socket[0];
	conf.keeper_fd = keeper_socket[1];
	if (!(loop = loop_new()))
		return false;
	conf.users = users = users_new(loop, on_users, NULL);
	if (!(runner = runner_new(loop, &conf)))
		return false;
	log_feed_begin(loop, runner);
	late = timer_new(loop, on_late, NULL);
	service_manager_begin(loop);
	return worker_health_begin(loop, runner) && loop_signal(loop, SIGTERM, on_stop_signal, NULL) == 0 &&
	    loop_signal(loop, SIGINT, on_stop_signal, NULL) == 0 &&
	    loop_signal(loop, SIGHUP, on_reload_signal, NULL) == 0;
}

static pid_t
get_watchdog_pid(void)
{
	return runner_watchdog_pid(runner);
}

/* Starts the other processes. */
static bool
open_service(void)
{
	/* Looking up the name of the address may take minutes. Now nobody waits for us yet. */
	if (worker_options.http_address)
		log_feed_listen(NULL, NULL);
	serve_queues();
	keeper = keeper_start(loop, directories_state(folders), runner_inc(runner), keeper_socket, get_watchdog_pid);
	return coordinators_begin(loop, runner, keeper_socket[1], watchdog_socket[1], read_users);
}

int
service_run(void)
{
	char log_token[33], scratch[sizeof worker_options.state_dir + 8], scratch_path[PATH_MAX];
	int code = EXIT_SYSTEM;

	self_hide();
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN); /* a file at our size limit is a full disk */
	if (!(folders = worker_health_open()) || !check_users())
		return EXIT_CONFIG;
	/* Tasks run in other directories, and get paths below this one: so it must be absolute. */
	snprintf(scratch, sizeof scratch, "%s/scratch", worker_options.state_dir);
	if (!realpath(scratch, scratch_path)) {
		log_error("worker %s: cannot use %s: %s", worker_options.name, scratch, strerror(errno));
		return EXIT_CONFIG;
	}
	random_word(log_token, sizeof log_token - 1);
	if (open_runner(log_token, scratch_path) && open_service() && loop_run(loop) == 0) {
		code = exit_code;
		log_info("worker %s: ends", worker_options.name);
	} else {
		log_error("worker %s: the system does not let the runner start: %s", worker_options.name,
		    strerror(errno));
	}
	coordinators_end();
	http_process_free(log_feed_process());
	helper_free(keeper);
	worker_health_end();
	users_free(users);
	timer_free(late);
	runner_free(runner);
	loop_free(loop);
	return code;
}
