/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coordinator.c: executes the decisions (plans) of the worker's state machine in core/worker.h, as requests to
 * ZooKeeper and messages to the runner. It makes no decisions about tasks itself. If the runner dies, the coordinator
 * exits as soon as no task process is left.
 *
 * An attached coordinator is one that was started as a separate service and has connected to the runner (attach.h). It
 * handles signals, reads the configuration files and notifies the service manager. It can exit without updating
 * ZooKeeper or stopping tasks, because its successor replaces its session and takes over the runner's attempts.
 */
#include "config.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/log.h"
#include "base/notify.h"
#include "codec/json.h"
#include "core/model/lease.h"
#include "core/util/alloc.h"
#include "core/worker.h"
#include "daemon/driver.h"
#include "daemon/helper.h"
#include "daemon/options.h"
#include "daemon/service_manager.h"
#include "daemon/snapshot.h"
#include "daemon/web.h"
#include "io/alarm.h"
#include "io/channel.h"
#include "io/clock.h"
#include "io/loop.h"
#include "io/machine.h"
#include "io/process.h"
#include "io/process_mark.h"
#include "io/random.h"
#include "io/self.h"
#include "io/timer.h"
#include "workerd/common/message.h"
#include "workerd/common/options.h"
#include "workerd/common/processes.h"
#include "workerd/root/keeper/keeper.h"
#include "workerd/root/watchdog/watchdog.h"
#include "workerd/unprivileged/coordinator/coordinator.h"
#include "zk/link.h"

#define LOAD_EVERY_MS 5000     /* interval of load measurements and of pings to the runner, while tasks run */
#define LOAD_IDLE_MS 15000     /* the interval while idle; longer, because each ping wakes both processes */
#define OUTDATED_EVERY_MS 1000 /* the interval while an upgrade is waiting for the worker to become idle */
#define UNRESPONSIVE_MS 5000   /* a runner that takes longer to answer makes the worker unhealthy */
#define SILENT_MIN_MS 30000    /* a runner is killed after a silence of this or twice lost_after, whichever is longer */
#define GONE_POLL_MS 50        /* initial interval between checks for the processes of a dead runner */
#define GONE_POLL_MAX_MS 1000  /* the interval doubles up to this limit while processes remain */
/*
 * How long to wait for the keeper (keeper.h) to clean up after a dead runner. The keeper has more privileges, so it may
 * see processes that the coordinator cannot.
 */
#define KEEPER_WAIT_MS 10000
#define KEEPER_FD HELPER_LISTENER
#define WATCHDOG_FD HELPER_EXTRA
#define FLUSH_MS 5000    /* timeout for sending to the runner, which normally reads within microseconds */
#define SWEEP_PAUSE_MS 5 /* interval between scans for the processes of an earlier incarnation */
#define SWEEP_WARN_PASSES 200
#define TAG_STORE UINT32_MAX /* differs from the tags of the state machine's requests */
#define TAG_RETENTION (TAG_STORE - 1)
/*
 * The descriptors that the runner needs. A task has up to 21 for its I/O thread, pipes, files and transfer, and a few
 * more while it starts or stops. The runner itself has about 30, as many for spare directories and helpers, and more
 * while it checks directories or restarts a helper.
 */
#define DESCRIPTORS_PER_TASK 23
#define DESCRIPTORS_RESERVED 96

struct coordinator {
	struct driver driver;           /* feeds events to the state machine and executes its plans */
	struct worker *worker;          /* the state machine; NULL until MSG_HELLO has arrived */
	char name[WORKER_NAME_MAX + 1]; /* the worker's name, as reported by the runner */
	int64_t drain_deadline_ms;      /* the current value, which a reload can change; < 0 = none */
	struct event_base *base;
	struct channel *channel;
	struct alarm *guard;     /* fires when the lease expires; see on_lease_guard() */
	struct lease lease;      /* the most recent lease */
	int64_t sent_kill_by_ms; /* kill_by_ms of the last lease sent to the watchdog */
	bool watchdog_silent;    /* the watchdog has not answered the last ping */
	bool guard_pinged;       /* the watchdog has been pinged since the lease expired */
	struct timer *load, *sweep, *answer, *gone, *token_expiry;
	struct arena arena; /* holds the message that is being handled */
	char boot[BOOT_ID_SIZE];
	char keys[CREDENTIAL_SIZE]; /* the access keys in use */
	char inc[INC_MAX + 1];      /* the runner's incarnation; "" = not yet known */
	pid_t runner;
	int slots;         /* the configured number, or fewer if the runner lacks descriptors */
	int tasks_max;     /* the number of tasks for which the runner has descriptors; 0 = not yet known */
	bool has_store;    /* a store has been set up, according to the last reply */
	bool address_sent; /* MSG_ATTACH was sent again, with the local address of the ZooKeeper connection */
	/*
	 * connected: a ZooKeeper session is connected. fresh_due: the state machine has not received the EV_CONNECTED
	 * of a new session yet; see replay_session().
	 */
	bool connected, fresh_due;
	struct core_event session; /* the last EV_CONNECTED */
	/* While sweeping is set: the earlier incarnation whose orphaned processes are being killed. */
	char sweep_inc[INC_MAX + 1];
	bool sweeping;
	int sweep_passes;
	/* Disk space for task output. The runner measures it, so that a hung disk cannot block the coordinator. */
	struct disk_space disk;
	int64_t silent_ms;    /* the sum of the intervals of the pings since the last message from the runner */
	int64_t requested_ms; /* when the oldest unanswered message was sent to the runner; 0 = none */
	bool timing_answer, unresponsive; /* the timer "answer" is set; the runner has missed UNRESPONSIVE_MS */
	int64_t runner_gone_ms;           /* when the runner was found dead; 0 = it is alive */
	int64_t gone_poll_ms;             /* delay until the next check for the dead runner's processes */
	/* The warning that the runner is stopped by a signal has been logged. */
	bool stop_logged;
	bool outdated;                   /* attached only: exiting to restart with a newly installed version */
	int stopping;                    /* attached only: number of stop requests; 1 = drain, 2 = stop immediately */
	int64_t stopping_ms;             /* when the first stop request arrived */
	char log_seed[TRUST_MAC_SIZE];   /* the runner's seed for output tokens; "" = it serves no output */
	char log_secret[TRUST_MAC_SIZE]; /* derived from it and the tree's access keys; "" = none is in use */
	unsigned keys_generation;        /* of those keys */
	/*
	 * Number of the ping that was sent to the runner after the latest output token. Its reply confirms that the
	 * runner has the token. 0 = none.
	 */
	uint64_t token_ping;
};

/* ---- effects ---- */

static void
send_to_runner(struct coordinator *c, const struct message *message)
{
	if (message_send(c->channel, message) != 0)
		out_of_memory();
}

static void
send_number(struct coordinator *c, enum message_kind kind, uint64_t number)
{
	send_to_runner(c, &(struct message){ .kind = kind, .number = number });
}

/* Starts the response timer. Call this after sending the runner a message that it must answer. */
static void
expect_answer(struct coordinator *c)
{
	if (!c->requested_ms)
		c->requested_ms = clock_boot_ms();
	if (!c->timing_answer)
		timer_set(c->answer, UNRESPONSIVE_MS);
	c->timing_answer = true;
}

static void
ping_watchdog(struct coordinator *c)
{
	c->watchdog_silent = true;
	watchdog_send_lease(WATCHDOG_FD, &c->lease, true);
}

/* Sends the worker's status line to the service manager, if there is one. */
static void
notify_status(struct coordinator *c)
{
	struct worker_view view = { 0 };
	char limit[DURATION_SIZE] = "with no time limit";

	if (c->worker)
		worker_view(c->worker, &view);
	if (c->stopping == 1 && c->drain_deadline_ms >= 0) {
		int64_t left_ms = c->stopping_ms + c->drain_deadline_ms - clock_boot_ms();
		duration_short(left_ms > 0 ? left_ms : 0, limit);
	}
	if (c->stopping == 1)
		notify_send("STATUS=draining: waiting for running tasks, %s%s; tasks: "
			    "%d",
		    c->drain_deadline_ms >= 0 ? "at most " : "", limit, view.running);
	else
		notify_send("STATUS=%s worker %s; running tasks: %d", c->stopping ? "stopping" : "registered as",
		    c->name, view.running);
}

static void
send_registered(struct coordinator *c, const struct fx_lease *lease)
{
	send_to_runner(c, &(struct message){ .kind = MSG_REGISTERED, .lease = *lease });
	service_manager_ready(); /* does nothing unless the coordinator is attached */
	notify_status(c);
	/*
	 * Each registration of the worker in ZooKeeper has a new number. The runner must receive it before it is used
	 * in ZooKeeper, so that a later coordinator never reuses it.
	 */
	if (channel_flush(c->channel, FLUSH_MS) != 0) {
		log_error("worker: the runner is not responding");
		exit(EXIT_SYSTEM);
	}
}

static void
send_start(struct coordinator *c, const struct effect *effect)
{
	struct message message = { .kind = MSG_START,
		.start = {
		    .claim = effect->start.claim,
		    .grant = effect->start.grant,
		    .exclusive = effect->start.exclusive,
		    .has_gpus = worker_options.capacity.has_gpus,
		} };
	struct arena arena = { 0 };

	if (!task_decode(&arena, effect->start.task, effect->start.task_len, &message.start.spec,
		&message.start.invalid)) {
		memset(&message.start.spec, 0, sizeof message.start.spec);
		if (!message.start.invalid)
			message.start.invalid = "invalid task";
	}
	send_to_runner(c, &message);
	/* The reply to a start can be delayed by the disk, so use a ping to check that the runner is responsive. */
	if (!c->timing_answer) {
		send_number(c, MSG_PING, 0);
		expect_answer(c);
	}
	arena_free(&arena);
}

static void
send_lease(struct coordinator *c, const struct fx_lease *lease)
{
	send_to_runner(c, &(struct message){ .kind = MSG_LEASE, .lease = *lease });
	c->lease = (struct lease){ .kill_by_ms = lease->kill_by_ms, .freeze_ms = lease->freeze_ms };
	/*
	 * A busy worker renews its lease with every result. To save wake-ups, notify the watchdog only if the lease has
	 * grown noticeably.
	 */
	if (lease->kill_by_ms > c->sent_kill_by_ms + lease->freeze_ms / 4) {
		c->sent_kill_by_ms = lease->kill_by_ms;
		watchdog_send_lease(WATCHDOG_FD, &c->lease, false);
	}
	c->guard_pinged = false;
	alarm_set(c->guard, lease->kill_by_ms);
}

/*
 * Scans once for the orphaned processes of an earlier incarnation of this worker, and kills them. Returns true if none
 * was left. *passes counts the scans.
 */
static bool
sweep_once(const struct coordinator *c, const char *inc, int *passes)
{
	struct process_sweep found;
	bool gone = keeper_sweep(inc, &found);

	if (found.found > 0 && *passes == 0)
		log_info("worker %s: killed orphaned processes of an earlier incarnation: %d", c->name, found.found);
	if (++*passes == SWEEP_WARN_PASSES)
		log_warning("worker %s: %d orphaned processes of an earlier incarnation cannot be killed%s", c->name,
		    found.found, found.refused ? ": they belong to other users" : "");
	return gone;
}

static void
on_sweep(void *context)
{
	struct coordinator *c = context;
	struct core_event event = { .kind = EV_SWEPT };

	if (!c->sweeping)
		return;
	if (!sweep_once(c, c->sweep_inc, &c->sweep_passes)) {
		timer_set(c->sweep, SWEEP_PAUSE_MS);
		return;
	}
	c->sweeping = false;
	memcpy(event.swept.inc, c->sweep_inc, sizeof event.swept.inc);
	driver_defer_event(&c->driver, &event);
}

static void
start_sweep(struct coordinator *c, const struct effect *effect)
{
	memcpy(c->sweep_inc, effect->sweep.inc, sizeof c->sweep_inc);
	c->sweeping = true;
	c->sweep_passes = 0;
	timer_set(c->sweep, 0);
}

static void
exit_worker(struct coordinator *c, int code)
{
	if (c->driver.ending)
		return;
	driver_end(&c->driver, code);
	send_number(c, MSG_EXIT, (uint64_t)code);
	channel_flush(c->channel, FLUSH_MS);
}

static void
execute_effect(void *context, const struct effect *effect)
{
	struct coordinator *c = context;

	switch (effect->kind) {
	case FX_EXIT:
		exit_worker(c, c->outdated ? EXIT_TEMPORARY : effect->exit_code);
		break;
	case FX_REGISTERED:
		send_registered(c, &effect->lease);
		break;
	case FX_LEASE:
		send_lease(c, &effect->lease);
		break;
	case FX_THAW:
		send_to_runner(c, &(struct message){ .kind = MSG_THAW, .thaw = effect->thaw });
		break;
	case FX_START:
		send_start(c, effect);
		break;
	case FX_KILL:
		send_to_runner(c, &(struct message){ .kind = MSG_KILL, .kill = effect->kill });
		break;
	case FX_WARN:
		send_to_runner(c, &(struct message){ .kind = MSG_WARN, .warn = effect->warn });
		break;
	case FX_LIMIT:
		send_to_runner(c, &(struct message){ .kind = MSG_LIMIT, .limit = effect->limit });
		break;
	case FX_FORGET:
		send_number(c, MSG_FORGET, effect->kill.n);
		break;
	case FX_PING:
		ping_watchdog(c);
		break;
	case FX_SWEEP:
		start_sweep(c, effect);
		break;
	default: /* the driver executes all other effects */
		break;
	}
}

static void
coordinator_step(struct coordinator *c, struct core_event *event)
{
	if (c->worker)
		driver_step(&c->driver, event);
}

static void
step_kind(struct coordinator *c, enum event_kind kind)
{
	coordinator_step(c, &(struct core_event){ .kind = kind });
}

static void
step_worker(void *context, const struct core_event *event, struct plan *plan)
{
	worker_step(((struct coordinator *)context)->worker, event, plan);
}

/* ---- event loop callbacks ---- */

static void
report_unhealthy(struct coordinator *c, const char *why)
{
	coordinator_step(c, &(struct core_event){ .kind = EV_HEALTH, .health = why });
}

/*
 * Exits once all task processes of a dead runner are gone. Exiting closes the session, which lets the leader reassign
 * the tasks, so it must not happen earlier.
 */
static void
on_gone_poll(void *context)
{
	struct coordinator *c = context;
	struct pollfd keeper = { .fd = KEEPER_FD };
	struct process_sweep found;

	if (c->driver.ending)
		return;
	bool keeper_done = poll(&keeper, 1, 0) == 1 || clock_boot_ms() > c->runner_gone_ms + KEEPER_WAIT_MS;
	if (keeper_done && (!c->inc[0] || keeper_sweep(c->inc, &found))) {
		driver_end(&c->driver, c->stopping ? EXIT_OK : EXIT_SYSTEM);
		return;
	}
	if (keeper_done) {
		report_unhealthy(c, "its runner is dead, and processes of its tasks cannot be killed");
		c->gone_poll_ms = 2 * c->gone_poll_ms < GONE_POLL_MAX_MS ? 2 * c->gone_poll_ms : GONE_POLL_MAX_MS;
	}
	timer_set(c->gone, c->gone_poll_ms);
}

/*
 * Starts waiting for the orphaned processes of a dead runner. The main processes of its tasks died with it, and the
 * keeper kills their descendants. what completes the log message.
 */
static void
handle_runner_exit(struct coordinator *c, const char *what)
{
	if (c->driver.ending || c->runner_gone_ms)
		return;
	if (!c->stopping)
		log_error("worker %s: the runner %s; its tasks are killed", c->name, what);
	c->runner_gone_ms = clock_boot_ms();
	c->gone_poll_ms = GONE_POLL_MS;
	on_gone_poll(c);
}

/* Returns whether a byte has arrived. Stops watching a socket that is hung up, as it would stay readable. */
static bool
read_byte(const struct coordinator *c, int fd)
{
	char byte;
	ssize_t got = recv(fd, &byte, 1, MSG_DONTWAIT);

	if (got == 0)
		loop_remove_readable(c->base, fd);
	return got == 1;
}

static void
on_keeper_readable(void *context, int fd)
{
	struct coordinator *c = context;

	if (read_byte(c, fd))
		handle_runner_exit(c, "was killed");
}

/*
 * Returns whether the runner is stopped by a signal or a debugger, and so may resume later. Returns if_unknown if its
 * state cannot be read.
 */
static bool
runner_is_stopped(const struct coordinator *c, bool if_unknown)
{
	struct process runner;

	return process_read(c->runner, &runner) ? runner.state == 'T' || runner.state == 't' : if_unknown;
}

static void
kill_runner(struct coordinator *c, const char *what)
{
	if (c->driver.ending || c->runner_gone_ms)
		return;
	log_error("worker %s: the runner %s; killing it", c->name, what);
	keeper_kill_runner(KEEPER_FD);
}

/*
 * Called when the lease expires. Normally the watchdog or the runner then stops the exclusive tasks. If neither
 * responds, the keeper is asked to kill the runner and its tasks.
 */
static void
on_lease_guard(void *context)
{
	struct coordinator *c = context;
	const int64_t slack_ms = lease_margin(worker_options.lost_after_ms) - LEASE_KILL_TIME_MS;
	struct worker_view view;

	if (!c->worker || !(c->unresponsive || runner_is_stopped(c, true)) || (c->guard_pinged && !c->watchdog_silent))
		return;
	worker_view(c->worker, &view);
	if (c->guard_pinged && view.running) {
		kill_runner(c, "and the watchdog are not responding, and the lease has expired");
	} else if (view.running) {
		c->guard_pinged = true;
		ping_watchdog(c);
		alarm_set(c->guard, clock_boot_ms() + slack_ms / 2);
	}
}

static void
on_watchdog_readable(void *context, int fd)
{
	struct coordinator *c = context;

	if (!read_byte(c, fd))
		return;
	c->watchdog_silent = false;
	step_kind(c, EV_RUNNER_PONG);
}

static void
on_answer_late(void *context)
{
	struct coordinator *c = context;
	const int64_t left_ms = c->requested_ms + UNRESPONSIVE_MS - clock_boot_ms();
	struct process runner;

	c->timing_answer = c->requested_ms && left_ms > 0;
	if (c->timing_answer)
		timer_set(c->answer, left_ms);
	if (c->timing_answer || !c->requested_ms || c->runner_gone_ms)
		return;
	c->unresponsive = true;
	report_unhealthy(c, "its runner is not responding");
	/* A thread that is blocked in the kernel keeps the sockets of a dead process open. */
	if (process_read(c->runner, &runner) && runner.state == 'Z')
		kill_runner(c, "has died, but cannot exit");
}

/*
 * Kills a runner that has been silent for too long. A runner that an operator has stopped with a signal only causes a
 * warning. every_ms is the interval until the next call. Intervals are added up instead of reading the clock, so that a
 * pause of this process is not blamed on the runner.
 */
static void
watch_runner(struct coordinator *c, int64_t every_ms)
{
	const bool silent = c->silent_ms >= SILENT_MIN_MS && c->silent_ms >= 2 * worker_options.lost_after_ms;

	c->silent_ms += every_ms;
	if (silent && !runner_is_stopped(c, false))
		kill_runner(c, "has hung");
	else if (silent && !c->stop_logged)
		log_warning("worker %s: the runner process is suspended; resume it with kill -CONT %d", c->name,
		    (int)c->runner);
	c->stop_logged = silent;
}

static void
measure_load(struct coordinator *c)
{
	struct core_event event = { .kind = EV_LOAD };
	struct machine_load load;

	machine_load(&load);
	event.load.load1 = load.load1;
	event.load.cpu_busy = load.cpu_busy;
	event.load.run_queue = load.run_queue;
	event.load.mem_total_bytes = load.mem_total_bytes;
	event.load.mem_free_bytes = load.mem_free_bytes;
	event.load.disk_free_bytes = c->disk.free_bytes;
	event.load.disk_total_bytes = c->disk.total_bytes;
	coordinator_step(c, &event);
}

/*
 * Restarts the worker after an upgrade, once it is idle. The runner and the coordinator must run the same version, so
 * both exit together, and the service manager starts the new version. Services (tasks that always restart) do not delay
 * this; the stop moves them to another worker. Returns whether an upgrade is pending.
 */
static bool
restart_when_idle(struct coordinator *c, const struct worker_view *view)
{
	if (!worker_options.attach || c->stopping || c->outdated || !self_outdated(worker_options.argv[0]))
		return false;
	if (!view->registered || view->running > view->services || view->unstarted || view->ending ||
	    !notify_send("STATUS=" NEW_VERSION))
		return true;
	log_info("worker %s: " NEW_VERSION, c->name);
	c->outdated = true;
	step_kind(c, EV_STOP);
	return true;
}

static void
on_load(void *context)
{
	struct coordinator *c = context;
	struct worker_view view = { 0 };

	if (c->worker)
		worker_view(c->worker, &view);
	bool outdated = restart_when_idle(c, &view);
	int64_t every_ms = view.running ? LOAD_EVERY_MS : LOAD_IDLE_MS;
	if (outdated)
		every_ms = OUTDATED_EVERY_MS;
	if ((view.registered || c->stopping) && !c->outdated)
		notify_status(c);
	timer_set(c->load, every_ms);
	watch_runner(c, every_ms);
	/*
	 * Repeat an unanswered ping. The state machine orders only one, and a watchdog may have died between reading
	 * the ping and answering it.
	 */
	if (c->watchdog_silent)
		ping_watchdog(c);
	send_number(c, MSG_PING, 0);
	expect_answer(c);
	measure_load(c);
}

/*
 * Delivers EV_CONNECTED to the core as a new session. This is deferred if the session connects before the runner's
 * MSG_HELLO, because the core's state does not exist until then.
 */
static void
replay_session(struct coordinator *c)
{
	if (!c->worker || !c->connected || !c->fresh_due)
		return;
	struct core_event event = c->session;
	event.session.fresh = true;
	c->fresh_due = false;
	coordinator_step(c, &event);
}

static void
attach(struct coordinator *c)
{
	struct message message = { .kind = MSG_ATTACH, .attach.servers = daemon_options.hosts };
	char address[64];

	if (c->connected && zk_local_address(link_zk(c->driver.link), address, sizeof address))
		message.attach.address = address;
	send_to_runner(c, &message);
}

/* ---- metrics and health ---- */

static void
collect_metrics(const struct coordinator *c, struct snapshot *snapshot)
{
	struct metrics *metrics = &snapshot->metrics;
	struct worker_view view = { 0 };

	if (c->worker)
		worker_view(c->worker, &view);
	connectivity_collect(c->driver.connectivity, snapshot);
	snapshot_check(snapshot, "registered", view.registered, "not registered with ZooKeeper");
	const char *problem = view.disk_full ? "its disk is full" : view.unhealthy_reason;
	if (view.draining)
		problem = "draining";
	snapshot_check(snapshot, "takes tasks", !problem, problem);
	metrics_value(metrics, METRIC_WORKER_UP, view.registered);
	metrics_value(metrics, METRIC_WORKER_DRAINING, view.draining);
	metrics_value(metrics, METRIC_WORKER_UNHEALTHY, view.unhealthy_reason || view.disk_full);
	metrics_value(metrics, METRIC_WORKER_SLOTS, c->slots);
	metrics_value(metrics, METRIC_WORKER_USED, view.running);
	metrics_histogram(metrics, METRIC_WAIT, &view.wait, NULL);
	metrics_value(metrics, METRIC_DISK_FREE, (double)c->disk.free_bytes);
}

/* Sends the coordinator's metrics and health to the runner, which forwards them to the HTTP process. */
static void
send_snapshot(struct coordinator *c)
{
	struct message message = { .kind = MSG_SNAPSHOT };
	struct snapshot snapshot = { 0 };

	collect_metrics(c, &snapshot);
	char *data = snapshot_encode(&snapshot, &message.snapshot.len);
	message.snapshot.source = WEB_SECOND;
	message.snapshot.data = data;
	send_to_runner(c, &message);
	free(data);
	snapshot_free(&snapshot);
}

/* ---- ZooKeeper session ---- */

/*
 * A watch on the data would fire with each heartbeat of the store. A reset deletes the znode, which also fires a watch
 * on its children.
 */
static void
watch_store(struct coordinator *c)
{
	const enum zk_request_kind kind = c->has_store ? REQ_LIST : REQ_EXISTS;

	link_request(c->driver.link,
	    &(struct zk_request){ .kind = kind, .tag = TAG_STORE, .node = node_plain(NODE_STORE), .watch = true });
}

/* Keeps the runner informed of whether a store has been set up. Returns true if the event concerns nothing else. */
static bool
track_store(struct coordinator *c, const struct core_event *event)
{
	const bool changed = event->kind == EV_WATCH && event->watch.node.kind == NODE_STORE;

	if (changed || event->kind == EV_CONNECTED)
		watch_store(c);
	if (event->kind != EV_REPLY || event->reply.tag != TAG_STORE)
		return changed;
	const struct store_access access = {
		.exists = event->reply.rc == RC_OK && event->reply.stat.length > 0,
		.hosts = daemon_options.hosts,
		.root = daemon_options.root,
		.keys = c->keys,
		.open = daemon_options.open,
	};
	if (event->reply.rc != RC_OK && event->reply.rc != RC_NONODE)
		return true;
	send_to_runner(c, &(struct message){ .kind = MSG_STORE, .store = access });
	if (c->has_store != access.exists) {
		c->has_store = access.exists;
		watch_store(c);
	}
	return true;
}

/*
 * Passes the retention time of each queue that the state machine reads on to the runner. After a change, the state
 * machine would read the queue again only for its next task. Returns true if the event concerns nothing else.
 */
static bool
track_retention(struct coordinator *c, const struct core_event *event)
{
	const struct zk_reply *reply = &event->reply;

	if (event->kind == EV_WATCH && event->watch.node.kind == NODE_QUEUE)
		link_request(c->driver.link,
		    &(struct zk_request){ .kind = REQ_GET,
			.tag = TAG_RETENTION,
			.node = event->watch.node,
			.record_kind = REC_QUEUE,
			.watch = true });
	if (event->kind != EV_REPLY)
		return false;
	if (reply->kind == REQ_GET && reply->rc == RC_OK && !reply->bad && reply->record.kind == REC_QUEUE) {
		struct message message = { .kind = MSG_KEEP, .keep.age_ms = reply->record.queue.retain_age_ms };

		strcpy(message.keep.queue, reply->node.queue);
		send_to_runner(c, &message);
	}
	return reply->tag == TAG_RETENTION;
}

static void
on_link(void *context, const struct core_event *event)
{
	struct coordinator *c = context;
	struct core_event copy = *event;

	if (track_store(c, event) || track_retention(c, event))
		return;
	if (event->kind == EV_CONNECTED) {
		char uuid[UUID_LEN + 1];
		memcpy(uuid, c->session.session.uuid, sizeof uuid);
		c->session = *event;
		if (!event->session.fresh)
			memcpy(c->session.session.uuid, uuid, sizeof uuid);
		c->connected = true;
		timer_stop(c->token_expiry);
		if (event->session.fresh)
			c->fresh_due = true;
		if (!c->worker && *c->inc && !c->address_sent) {
			c->address_sent = true;
			attach(c);
		}
		if (c->fresh_due) {
			replay_session(c);
			return;
		}
	} else if (event->kind == EV_DISCONNECTED || event->kind == EV_EXPIRED) {
		/*
		 * The client library notices a silent server after two thirds of the session timeout, so the session
		 * may expire after the remaining third.
		 */
		if (c->connected)
			timer_set(c->token_expiry, c->session.session.timeout_ms / 3);
		c->connected = false;
	}
	coordinator_step(c, &copy);
}

/* ---- messages from the runner ---- */

/*
 * Replaces the secret of the output tokens, which HTTP clients need to read task output, when the access keys of the
 * tree have changed. A client whose key was revoked does not know the new tokens.
 */
static void
on_keys(void *context, const struct keys *keys)
{
	struct coordinator *c = context;
	const unsigned generation = zk_keys_generation(link_zk(c->driver.link));
	char secret[TRUST_MAC_SIZE];

	if (!c->log_seed[0] || !keys->format || (c->log_secret[0] && generation == c->keys_generation))
		return;
	c->keys_generation = generation;
	trust_output_secret(c->log_seed, keys, secret);
	if (strcmp(secret, c->log_secret) == 0)
		return;
	strcpy(c->log_secret, secret);
	send_to_runner(c, &(struct message){ .kind = MSG_SERVE, .serve.token = secret });
	send_number(c, MSG_PING, ++c->token_ping);
}

/*
 * Publishes the output tokens. Call this only after the runner has confirmed their secret, because clients take the
 * publication as proof that the old tokens are revoked.
 */
static void
publish_token(struct coordinator *c)
{
	if (!c->log_secret[0])
		return;
	worker_set_log_secret(c->worker, c->log_secret);
	step_kind(c, EV_TICK);
}

/*
 * Withdraws the token for reading task output when the ZooKeeper session may have expired. Without a session, the
 * worker would not notice that an access key was revoked, and the command that revokes it would not wait for this
 * worker to replace the token.
 */
static void
on_token_expiry(void *context)
{
	struct coordinator *c = context;

	if (!c->log_secret[0])
		return;
	c->log_secret[0] = '\0';
	send_to_runner(c, &(struct message){ .kind = MSG_SERVE });
}

static void
create_worker(struct coordinator *c, const struct message *hello)
{
	const struct worker_options *options = &worker_options;
	struct process process = { 0 };
	struct worker_conf conf = {
		.name = c->name,
		.slots = c->slots,
		.tasks_max = c->tasks_max,
		.resources = options->capacity.resources,
		.resource_count = options->capacity.resource_count,
		.labels = options->capacity.labels,
		.weight = options->weight,
		.location = options->location,
		.lost_after_ms = options->lost_after_ms,
		.drain_deadline_ms = c->drain_deadline_ms,
		.idle_exit_ms = options->idle_exit_ms,
		.log = hello->hello.log,
		.derive_token = trust_output_token,
		.decode_batch = batch_decode,
		.version = PACKAGE_VERSION,
		.unenforced = hello->hello.unenforced,
		.seed = random_number(),
		.health = { options->max_load * self_cpus(), options->min_memory_bytes, options->min_disk_bytes },
		.health_command = options->health_command != NULL,
	};
	struct core_event event = { .kind = EV_RUNNER_HELLO };
	char marks[KEY_FINGERPRINTS_MAX];

	acl_key_fingerprints(daemon_options.credential.keys, marks, sizeof marks);
	conf.keys = marks;
	process_read(getpid(), &process);
	conf.process.host = options->host;
	conf.process.boot = c->boot;
	conf.process.pid = getpid();
	conf.process.start = process.start;
	c->worker = worker_new(&conf);
	if (hello->hello.log && hello->hello.log_token)
		snprintf(c->log_seed, sizeof c->log_seed, "%s", hello->hello.log_token);
	memcpy(event.hello.inc, hello->hello.inc, sizeof event.hello.inc);
	event.hello.r = hello->hello.r;
	event.hello.process = hello->hello.process;
	event.hello.attempts = hello->hello.attempts;
	event.hello.count = hello->hello.count;
	coordinator_step(c, &event);
	on_load(c);
	if (hello->hello.stopping)
		step_kind(c, EV_STOP);
	replay_session(c);
}

static bool
find_worker_key(const struct credential *credential, struct access_key *key)
{
	for (int i = 0, len; i < credential->count; i++)
		if (acl_parse_name(credential_name(credential, i, &len), key) && key->role == ROLE_WORKER)
			return true;
	return false;
}

/* Returns a copy of the item with this index in a comma-separated list, or NULL if there is none. */
static char *
copy_list_item(const char *list, int index)
{
	for (; list && index > 0; index--)
		if ((list = strchr(list, ',')))
			list++;
	return list ? xstrndup(list, strcspn(list, ",")) : NULL;
}

/*
 * Offers only the queue of the worker's access key, if that is valid for one queue. The leader enforces the same, but
 * other clients go by the worker's record.
 */
static void
restrict_to_key(const struct coordinator *c, struct ev_queues *queues)
{
	const struct credential *credential = &daemon_options.credential;
	static const char *only[2];
	static char *user;
	struct access_key key;

	if (!credential_is_limited(credential->keys) || !find_worker_key(credential, &key))
		key.queue[0] = '\0';
	if (c->worker)
		worker_set_key_queue(c->worker, key.queue);
	if (!key.queue[0])
		return;
	only[0] = NULL;
	for (const char *const *name = queues->names; *name; name++)
		if (strcmp(*name, key.queue) == 0) {
			only[0] = *name;
			free(user);
			user = copy_list_item(queues->users, (int)(name - queues->names));
		} else {
			log_warning("worker %s: does not serve queue %s, because its access key is %s.worker", c->name,
			    *name, key.queue);
		}
	queues->names = only;
	queues->users = only[0] ? user : NULL;
}

/* Offers no more than the runner can run with its descriptors. */
static void
limit_slots(struct coordinator *c, int open_files_max)
{
	c->tasks_max = MAX(1, (open_files_max - DESCRIPTORS_RESERVED) / DESCRIPTORS_PER_TASK);
	const int needed = DESCRIPTORS_RESERVED + c->slots * DESCRIPTORS_PER_TASK;

	if (open_files_max >= needed)
		return;
	log_warning("worker %s: offering %d of %d slots, because the runner is limited to %d file descriptors; raise "
		    "its limit on open files (ulimit -n, LimitNOFILE) to %d",
	    c->name, c->tasks_max, c->slots, open_files_max, needed);
	c->slots = c->tasks_max;
}

static void
handle_hello(struct coordinator *c, const struct message *message)
{
	if (c->worker)
		return;
	memcpy(c->inc, message->hello.inc, sizeof c->inc);
	if (message->hello.name && strcmp(message->hello.name, c->name) != 0) {
		log_warning("worker %s: cannot change its name to %s while its runner is running; stop the worker and "
			    "start it again",
		    message->hello.name, c->name);
		snprintf(c->name, sizeof c->name, "%s", message->hello.name);
	}
	c->runner = (pid_t)message->hello.process.pid;
	c->disk = message->hello.disk;
	if (!c->tasks_max)
		limit_slots(c, message->hello.open_files_max);
	/*
	 * Use the runner's boot id. Both processes always run in the same boot, but some sandboxes show the machine's
	 * boot id to one of them and the container's to the other.
	 */
	if (message->hello.process.boot)
		snprintf(c->boot, sizeof c->boot, "%s", message->hello.process.boot);
	/*
	 * By default, output is served on the local address of the ZooKeeper connection. A new runner does not know
	 * that address yet, so repeat MSG_ATTACH once we are connected.
	 */
	if (!message->hello.log && message->hello.count == 0 && !c->address_sent) {
		if (message->hello.stopping) {
			exit_worker(c, EXIT_OK);
			return;
		}
		if (c->connected) {
			c->address_sent = true;
			attach(c);
		}
		return;
	}
	const char *given = message->hello.given_gpus;
	if (given)
		log_info("worker %s: GPUs allowed by *_VISIBLE_DEVICES: %s", c->name, *given ? given : "none");
	const char *why = capacity_add_gpus(&worker_options.capacity, message->hello.gpus, given);
	if (why)
		log_warning("worker %s: cannot offer all its GPUs: %s", c->name, why);
	create_worker(c, message);
}

static void
apply_keys(struct coordinator *c, const char *keys)
{
	char marks[KEY_FINGERPRINTS_MAX];

	const bool changed = driver_set_keys(&c->driver, keys, marks);
	snprintf(c->keys, sizeof c->keys, "%s", keys);
	watch_store(c); /* its reply passes the new settings on to the stager */
	if (!changed)
		return;
	log_info("worker %s: now using the access keys %s", c->name, marks[0] ? marks : "(none)");
	if (c->worker)
		worker_set_keys(c->worker, marks);
	step_kind(c, EV_TICK);
}

static void
apply_settings(struct coordinator *c, const struct message *message)
{
	log_set_level((enum log_level)message->settings.log_level);
	log_set_format((enum log_format)message->settings.log_format);
	c->drain_deadline_ms = message->settings.drain_deadline_ms;
	if (c->worker)
		worker_set_drain_deadline(c->worker, c->drain_deadline_ms);
	if (!message->settings.keys)
		return;
	daemon_options.open = message->settings.open;
	apply_keys(c, message->settings.keys);
}

static void
handle_message(struct coordinator *c, const struct message *message)
{
	struct core_event event = { 0 };

	switch (message->kind) {
	case MSG_HELLO:
		handle_hello(c, message);
		return;
	case MSG_STARTED:
		event.more = true;
		event.kind = EV_RUNNER_STARTED;
		event.attempt.n = message->number;
		break;
	case MSG_ENDED:
		event.more = true;
		event.kind = EV_RUNNER_ENDED;
		event.attempt = message->ended;
		break;
	case MSG_PROGRESS:
		event.kind = EV_RUNNER_PROGRESS;
		event.progress = message->progress;
		break;
	case MSG_UNKILLABLE:
		event.kind = EV_RUNNER_UNKILLABLE;
		event.unkillable = message->unkillable;
		break;
	case MSG_HEALTH:
		event.kind = EV_HEALTH;
		event.health = message->text;
		break;
	case MSG_PAUSED:
		event.kind = EV_RUNNER_PAUSED;
		event.attempt.n = message->number;
		break;
	case MSG_PONG:
		if (message->number && message->number == c->token_ping)
			publish_token(c);
		return;
	case MSG_SERVER:
		if (c->worker)
			worker_set_server(c->worker, message->server.pin, message->server.occupied_port);
		return;
	case MSG_QUEUES:
		event.kind = EV_QUEUES;
		event.queues = message->queues;
		restrict_to_key(c, &event.queues);
		break;
	case MSG_UPLOADING:
		if (c->worker)
			worker_set_uploads(c->worker, (enum upload_status)message->number);
		event.kind = EV_TICK;
		break;
	case MSG_DISK_FREE:
		c->disk = message->disk;
		measure_load(c);
		return;
	case MSG_SETTINGS:
		apply_settings(c, message);
		return;
	case MSG_GET_SNAPSHOT:
		send_snapshot(c);
		return;
	case MSG_STOP:
		if (!c->worker)
			exit_worker(c, EXIT_OK);
		event.kind = EV_STOP;
		break;
	default:
		log_error("worker: unexpected message type %d from the runner", (int)message->kind);
		return;
	}
	coordinator_step(c, &event);
}

static void
on_frame(void *context, const char *data, size_t len)
{
	struct coordinator *c = context;
	struct message message;

	c->silent_ms = 0;
	c->requested_ms = 0;
	/*
	 * The worker was reported as unhealthy while the runner was silent. MSG_REGISTERED makes the runner send its
	 * actual health again.
	 */
	if (c->unresponsive)
		send_to_runner(c, &(struct message){ .kind = MSG_REGISTERED });
	c->unresponsive = false;
	arena_reset(&c->arena);
	if (message_decode(&c->arena, data, len, &message))
		handle_message(c, &message);
	else
		log_error("worker: invalid message from the runner");
}

/*
 * Lets the state machine make its decisions once after a batch of messages from the runner, instead of after each
 * message.
 */
static void
on_idle(void *context)
{
	struct coordinator *c = context;

	if (c->driver.decisions_pending)
		step_kind(c, EV_TICK);
}

static void
on_closed(void *context)
{
	handle_runner_exit(context, "has died");
}

/* ---- attached coordinator ---- */

static void
send_settings(struct coordinator *c)
{
	struct message message = { .kind = MSG_SETTINGS };

	message.settings.log_level = log_get_level();
	message.settings.log_format = log_get_format();
	message.settings.drain_deadline_ms = c->drain_deadline_ms;
	send_to_runner(c, &message);
}

static void
on_reload(void *context)
{
	struct coordinator *c = context;

	log_info("worker %s: reloading the configuration", c->name);
	if (!worker_options_reload())
		return;
	c->drain_deadline_ms = worker_options.drain_deadline_ms;
	if (c->worker)
		worker_set_drain_deadline(c->worker, c->drain_deadline_ms);
	send_settings(c);
	if (daemon_keys_read("worker"))
		apply_keys(c, daemon_options.credential.keys);
}

/* Sends a stop request to the runner, which echoes it as MSG_STOP and repeats it to any later coordinator. */
static void
request_stop(struct coordinator *c)
{
	if (!c->stopping++)
		c->stopping_ms = clock_boot_ms();
	send_number(c, MSG_STOP, (uint64_t)c->stopping);
	notify_status(c);
}

static void
on_drain(void *context)
{
	request_stop(context);
}

/*
 * Handles SIGTERM by exiting, or by escalating a stop that is in progress. Exiting loses nothing, because all state is
 * in ZooKeeper or in the runner.
 */
static void
on_terminate(void *context)
{
	struct coordinator *c = context;

	if (c->stopping) {
		request_stop(c);
		return;
	}
	log_info("worker %s: the coordinator is exiting; running tasks continue", c->name);
	exit(EXIT_OK);
}

static bool
start_service_mode(struct coordinator *c)
{
	service_manager_begin(c->base);
	if (loop_signal(c->base, SIGTERM, on_terminate, c) != 0 || loop_signal(c->base, SIGINT, on_drain, c) != 0 ||
	    loop_signal(c->base, SIGHUP, on_reload, c) != 0)
		return false;
	service_manager_connecting();
	send_settings(c);
	return true;
}

/* ---- setup and teardown ---- */

static bool
open_all(struct coordinator *c, int fd)
{
	static const struct channel_callbacks callbacks = { .frame = on_frame, .rest = on_idle, .closed = on_closed };
	const struct driver_conf conf = {
		.host = worker_options.host,
		.boot = c->boot,
		.session_timeout_ms = worker_options.session_timeout_ms,
		.context = c,
		.step = step_worker,
		.execute_effect = execute_effect,
		.on_link = on_link,
		.on_keys = on_keys,
		.is_worker = true,
	};

	c->base = loop_new();
	if (!c->base || !process_boot_id(c->boot))
		return false;
	c->channel = channel_new(c->base, fd, &callbacks, c);
	c->guard = alarm_new(c->base, on_lease_guard, c);
	c->load = timer_new(c->base, on_load, c);
	c->sweep = timer_new(c->base, on_sweep, c);
	c->answer = timer_new(c->base, on_answer_late, c);
	c->gone = timer_new(c->base, on_gone_poll, c);
	c->token_expiry = timer_new(c->base, on_token_expiry, c);
	return c->channel && c->guard && loop_readable(c->base, KEEPER_FD, on_keeper_readable, c) == 0 &&
	    loop_readable(c->base, WATCHDOG_FD, on_watchdog_readable, c) == 0 &&
	    driver_open(&c->driver, c->base, &conf) && (!worker_options.attach || start_service_mode(c));
}

int
coordinator_run(int fd)
{
	struct coordinator *c = xcalloc(1, sizeof *c);

	/*
	 * A terminal sends signals to all processes of the worker, but only the runner acts on them and notifies the
	 * coordinator. An attached coordinator installs its own handlers in start_service_mode().
	 */
	signal(SIGTERM, SIG_IGN);
	signal(SIGINT, SIG_IGN);
	signal(SIGHUP, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN); /* treat the file size limit like a full disk */
	const char *why_root = self_drop_privileges(WORKER_USER, true);
	if (why_root)
		log_warning(
		    "worker %s: the coordinator keeps running as root, because it cannot become the user " WORKER_USER
		    ": %s",
		    worker_options.name, why_root);
	snprintf(c->name, sizeof c->name, "%s", worker_options.name);
	c->drain_deadline_ms = worker_options.drain_deadline_ms;
	c->slots = worker_options.slots;
	memcpy(c->keys, daemon_options.credential.keys, sizeof c->keys);
	if (!open_all(c, fd)) {
		log_error("worker: cannot start the coordinator: out of system resources; check the limits on open "
			  "files and memory");
		return EXIT_SYSTEM;
	}
	attach(c);
	send_snapshot(c); /* the HTTP process may have requested a snapshot before the coordinator started */
	timer_set(c->load, LOAD_EVERY_MS);
	int code = driver_run(&c->driver);
	driver_close(&c->driver);
	worker_free(c->worker);
	arena_free(&c->arena);
	timer_free(c->load);
	timer_free(c->sweep);
	timer_free(c->answer);
	timer_free(c->gone);
	timer_free(c->token_expiry);
	alarm_free(c->guard);
	channel_free(c->channel);
	loop_free(c->base);
	free(c);
	return code;
}
