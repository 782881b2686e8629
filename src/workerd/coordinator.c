/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coordinator.c: carries out what core/worker.h wants: requests to ZooKeeper, messages to the runner.
 * It decides nothing about tasks. When the runner is gone, it ends as soon as no process of a task is left.
 *
 * An attached one (attach.h) is a service of its own: it has the signals, the configuration files and the service
 * manager. It ends without a word to ZooKeeper or to tasks: the next one takes its session's place, and all that the
 * runner holds.
 */
#include "config.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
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
#include "io/random.h"
#include "io/self.h"
#include "io/timer.h"
#include "workerd/coordinator.h"
#include "workerd/keeper.h"
#include "workerd/message.h"
#include "workerd/options.h"
#include "workerd/users.h"
#include "workerd/watchdog.h"
#include "zk/link.h"

#define LOAD_EVERY_MS 5000     /* while tasks run; and so often runner and coordinator hear of each other */
#define LOAD_IDLE_MS 15000     /* while none do: each look wakes both */
#define OUTDATED_EVERY_MS 1000 /* while another version waits until nothing runs */
#define UNRESPONSIVE_MS 5000   /* a runner that takes longer to answer makes the worker unhealthy */
#define SILENT_MIN_MS 30000    /* a runner that is silent for so long, and for two lost_after, hangs and is killed */
#define GONE_POLL_MS 50        /* between two checks for the processes of a dead runner */
#define GONE_POLL_MAX_MS 1000  /* the interval doubles up to this while they do not die */
#define KEEPER_WAIT_MS 10000   /* for the keeper of a dead runner, which may see processes that we cannot */
#define KEEPER_FD HELPER_LISTENER
#define WATCHDOG_FD HELPER_EXTRA
#define FLUSH_MS 5000    /* the runner answers in microseconds; after this it hangs */
#define SWEEP_PAUSE_MS 5 /* between two looks at the process table */
#define SWEEP_WARN_PASSES 200

struct coordinator {
	struct driver driver;           /* of worker */
	struct worker *worker;          /* NULL until the runner has said hello */
	char name[WORKER_NAME_MAX + 1]; /* of the worker: the runner's */
	int64_t drain_deadline_ms;      /* of late; the options have the first */
	struct event_base *base;
	struct channel *channel;
	struct alarm *guard;
	struct lease lease;      /* the last one */
	int64_t sent_kill_by_ms; /* of the last one that the watchdog got */
	bool watchdog_silent;    /* it has not answered the last ping */
	bool guard_pinged;       /* it has been pinged since the lease ended */
	struct timer *load, *sweep, *answer, *gone, *token_expiry;
	struct arena arena; /* of the message being handled */
	char boot[BOOT_ID_SIZE];
	char inc[INC_MAX + 1]; /* of the runner; "" = not yet known */
	pid_t runner;
	bool asked_again;          /* the runner was told our address */
	bool connected, fresh_due; /* the session; the core has not heard of it yet */
	struct core_event session; /* the last EV_CONNECTED */
	char sweep_inc[INC_MAX + 1];
	bool sweeping;
	int sweep_passes;
	/* where output is kept, as the runner says: a disk can hang, and we watch whether it does */
	struct disk_space disk;
	int64_t heard_ms; /* when the runner was heard last */
	int64_t asked_ms; /* when it got the first message that it has not answered; 0 = none */
	bool timing_answer, unresponsive;
	int64_t runner_gone_ms; /* since when it is dead; 0 = it is not */
	int64_t gone_poll_ms;   /* until the next check for its processes */
	bool stopped_said;
	bool outdated;                   /* attached: it leaves to become the version that is installed */
	int stopping;                    /* attached: what the runner was asked for, as MSG_STOP has it */
	int64_t stopping_ms;             /* ... since when */
	char log_secret[TRUST_MAC_SIZE]; /* from the runner; "" = it serves no output */
	struct keys token_keys;          /* that the current output token was derived from */
	uint64_t token_ping;             /* the number of the ping that was sent after that token; 0 = none */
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

/* To be called when the runner is sent a message that it answers. */
static void
expect_answer(struct coordinator *c)
{
	if (!c->asked_ms)
		c->asked_ms = clock_boot_ms();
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

/* To the service manager, if it watches us. */
static void
notify_status(struct coordinator *c)
{
	struct worker_view view = { 0 };
	char limit[DURATION_SIZE] = "as long as they take";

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
		notify_send("STATUS=%s worker %s; running tasks: %d", c->stopping ? "stops" : "registered as", c->name,
		    view.running);
}

static void
send_registered(struct coordinator *c, const struct fx_lease *lease)
{
	send_to_runner(c, &(struct message){ .kind = MSG_REGISTERED, .lease = *lease });
	service_manager_ready(); /* who is not attached has no service manager */
	notify_status(c);
	/* The runner must have it before the registration is sent: this number is not to be used twice. */
	if (channel_flush(c->channel, FLUSH_MS) != 0) {
		log_error("worker: the runner does not answer");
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
	/* A start may wait for the disk, so the runner gets a question that it can answer at once. */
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
	/* A busy worker renews its lease with every result, which is not worth waking the watchdog for. */
	if (lease->kill_by_ms > c->sent_kill_by_ms + lease->freeze_ms / 4) {
		c->sent_kill_by_ms = lease->kill_by_ms;
		watchdog_send_lease(WATCHDOG_FD, &c->lease, false);
	}
	c->guard_pinged = false;
	alarm_set(c->guard, lease->kill_by_ms);
}

/*
 * Looks once for processes that an earlier life of this worker has left, and kills them. True when there are none any
 * more.
 */
static bool
sweep_once(const struct coordinator *c, const char *inc, int *passes)
{
	struct process_sweep found;
	bool gone = keeper_sweep(inc, &found);

	if (found.found > 0 && *passes == 0)
		log_info("worker %s: processes left by an earlier life, killed: %d", c->name, found.found);
	if (++*passes == SWEEP_WARN_PASSES)
		log_warning("worker %s: %d processes left by an earlier life do not die%s", c->name, found.found,
		    found.refused ? ": they belong to other users" : "");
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
	driver_answer(&c->driver, &event);
}

static void
coordinator_sweep(struct coordinator *c, const struct effect *effect)
{
	memcpy(c->sweep_inc, effect->sweep.inc, sizeof c->sweep_inc);
	c->sweeping = true;
	c->sweep_passes = 0;
	timer_set(c->sweep, 0);
}

static void
coordinator_leave(struct coordinator *c, int code)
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
		coordinator_leave(c, c->outdated ? EXIT_TEMPORARY : effect->exit_code);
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
		coordinator_sweep(c, effect);
		break;
	default: /* the driver's */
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
worker_step_of(void *context, const struct core_event *event, struct plan *plan)
{
	worker_step(((struct coordinator *)context)->worker, event, plan);
}

/* ---- events of the loop ---- */

static void
report_unhealthy(struct coordinator *c, const char *why)
{
	coordinator_step(c, &(struct core_event){ .kind = EV_HEALTH, .health = why });
}

/* Closing the session lets the leader reassign the tasks, so it needs proof that their processes are gone. */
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
		report_unhealthy(c, "its runner is dead, and processes of its tasks do not die");
		c->gone_poll_ms = 2 * c->gone_poll_ms < GONE_POLL_MAX_MS ? 2 * c->gone_poll_ms : GONE_POLL_MAX_MS;
	}
	timer_set(c->gone, c->gone_poll_ms);
}

/* The main processes of the tasks have died with the runner. The keeper kills what else they had started. */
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
		loop_forget(c->base, fd);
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
 * Whether the runner is stopped by a signal or a debugger, and may go on later. unseen: the answer when its state
 * cannot be read.
 */
static bool
runner_is_stopped(const struct coordinator *c, bool unseen)
{
	struct process runner;

	return process_read(c->runner, &runner) ? runner.state == 'T' || runner.state == 't' : unseen;
}

static void
kill_runner(struct coordinator *c, const char *what)
{
	if (c->driver.ending || c->runner_gone_ms)
		return;
	log_error("worker %s: the runner %s; killing it", c->name, what);
	keeper_kill_runner(KEEPER_FD);
}

/* The lease is over. Either of watchdog and runner stops the exclusive tasks then. If neither can, the keeper does. */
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
		kill_runner(c, "and the watchdog do not answer, and the lease has ended");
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
	const int64_t left_ms = c->asked_ms + UNRESPONSIVE_MS - clock_boot_ms();
	struct process runner;

	c->timing_answer = c->asked_ms && left_ms > 0;
	if (c->timing_answer)
		timer_set(c->answer, left_ms);
	if (c->timing_answer || !c->asked_ms || c->runner_gone_ms)
		return;
	c->unresponsive = true;
	report_unhealthy(c, "its runner does not answer");
	/* A thread that waits in the kernel keeps the sockets of a dead process open. */
	if (process_read(c->runner, &runner) && runner.state == 'Z')
		kill_runner(c, "has died, but cannot exit");
}

/* A runner that is silent, though nobody has stopped it, hangs. It should have sent something within every_ms. */
static void
watch_runner(struct coordinator *c, int64_t every_ms)
{
	int64_t most_ms = 2 * worker_options.lost_after_ms;
	bool silent = clock_boot_ms() > c->heard_ms + every_ms + (most_ms > SILENT_MIN_MS ? most_ms : SILENT_MIN_MS);

	if (silent && !runner_is_stopped(c, false))
		kill_runner(c, "hangs");
	else if (silent && !c->stopped_said)
		log_warning("worker %s: the runner is stopped; kill -CONT %d lets it go on", c->name, (int)c->runner);
	c->stopped_said = silent;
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
 * Runner and coordinator must be of one version. So after an upgrade both go on as they are until no task runs; then
 * they end, and the service manager starts the new version. Tasks that restart always are not waited for: the stop
 * moves them.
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
	int64_t every_ms = outdated ? OUTDATED_EVERY_MS : view.running ? LOAD_EVERY_MS : LOAD_IDLE_MS;
	if ((view.registered || c->stopping) && !c->outdated)
		notify_status(c);
	timer_set(c->load, every_ms);
	watch_runner(c, every_ms);
	/* The core pings only once, and a watchdog may have died between reading the ping and answering it. */
	if (c->watchdog_silent)
		ping_watchdog(c);
	send_number(c, MSG_PING, 0);
	expect_answer(c);
	measure_load(c);
}

/* The session may be older than the core's state, which has to hear of it as of a new one. */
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

/* ---- what the HTTP process is told ---- */

static void
collect_metrics(const struct coordinator *c, struct snapshot *snapshot)
{
	struct metrics *metrics = &snapshot->metrics;
	struct worker_view view = { 0 };

	if (c->worker)
		worker_view(c->worker, &view);
	connectivity_collect(c->driver.reach, snapshot);
	snapshot_check(snapshot, "registered", view.registered, "not yet registered, or no longer");
	snapshot_check(snapshot, "takes tasks", !view.draining && !view.disk_full && !view.unfit,
	    view.draining        ? "drains"
		: view.disk_full ? "its disk is full"
				 : view.unfit);
	metrics_value(metrics, METRIC_WORKER_UP, view.registered);
	metrics_value(metrics, METRIC_WORKER_DRAINING, view.draining);
	metrics_value(metrics, METRIC_WORKER_UNFIT, view.unfit || view.disk_full);
	metrics_value(metrics, METRIC_WORKER_SLOTS, worker_options.slots);
	metrics_value(metrics, METRIC_WORKER_USED, view.running);
	metrics_histogram(metrics, METRIC_WAIT, &view.wait, NULL);
	metrics_value(metrics, METRIC_DISK_FREE, (double)c->disk.free_bytes);
}

/* The runner passes it on to the HTTP process. */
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

/* ---- the session ---- */

static void
on_link(void *context, const struct core_event *event)
{
	struct coordinator *c = context;
	struct core_event copy = *event;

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
		if (!c->worker && *c->inc && !c->asked_again) {
			c->asked_again = true;
			attach(c);
		}
		if (c->fresh_due) {
			replay_session(c);
			return;
		}
	} else if (event->kind == EV_DISCONNECTED || event->kind == EV_EXPIRED) {
		/* The client library notices a silent server after two thirds of the session timeout. */
		if (c->connected)
			timer_set(c->token_expiry, c->session.session.timeout_ms / 3);
		c->connected = false;
	}
	coordinator_step(c, &copy);
}

/* ---- the runner ---- */

/* Replaces the output token when the access keys of the tree have changed. */
static void
on_keys(void *context, const struct keys *keys)
{
	struct coordinator *c = context;
	char token[TRUST_MAC_SIZE];

	if (!c->log_secret[0] || !keys->format || memcmp(keys, &c->token_keys, sizeof *keys) == 0)
		return;
	memcpy(&c->token_keys, keys, sizeof *keys);
	trust_output_token(c->log_secret, keys, token);
	send_to_runner(c, &(struct message){ .kind = MSG_SERVE, .serve.token = token });
	send_number(c, MSG_PING, ++c->token_ping);
}

/* The new token is published only after the runner has it, because that tells others that the old one is revoked. */
static void
publish_token(struct coordinator *c)
{
	char token[TRUST_MAC_SIZE];

	if (!c->token_keys.format)
		return;
	trust_output_token(c->log_secret, &c->token_keys, token);
	worker_set_log_token(c->worker, token);
	step_kind(c, EV_TICK);
}

/* Without a session the worker would not notice a revoked key, and nobody would wait for it to replace its token. */
static void
on_token_expiry(void *context)
{
	struct coordinator *c = context;

	if (!c->token_keys.format)
		return;
	memset(&c->token_keys, 0, sizeof c->token_keys);
	send_to_runner(c, &(struct message){ .kind = MSG_SERVE });
}

static void
make_worker(struct coordinator *c, const struct message *hello)
{
	const struct worker_options *options = &worker_options;
	struct process process = { 0 };
	struct worker_conf conf = {
		.name = c->name,
		.slots = options->slots,
		.resources = options->capacity.resources,
		.resource_count = options->capacity.resource_count,
		.labels = options->capacity.labels,
		.weight = options->weight,
		.location = options->location,
		.lost_after_ms = options->lost_after_ms,
		.drain_deadline_ms = c->drain_deadline_ms,
		.idle_exit_ms = options->idle_exit_ms,
		.log = hello->hello.log,
		.version = PACKAGE_VERSION,
		.unenforced = hello->hello.unenforced,
		.seed = random_number(),
		.health = { options->max_load * self_cpus(), options->min_memory_bytes, options->min_disk_bytes },
		.health_command = options->health_command != NULL,
	};
	struct core_event event = { .kind = EV_RUNNER_HELLO };
	char marks[KEY_MARKS_MAX];

	acl_key_marks(daemon_options.credential.keys, marks, sizeof marks);
	conf.keys = marks;
	process_read(getpid(), &process);
	conf.process.host = options->host;
	conf.process.boot = c->boot;
	conf.process.pid = getpid();
	conf.process.start = process.start;
	c->worker = worker_new(&conf);
	if (hello->hello.log && hello->hello.log_token)
		snprintf(c->log_secret, sizeof c->log_secret, "%s", hello->hello.log_token);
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

static void
coordinator_hello(struct coordinator *c, const struct message *message)
{
	if (c->worker)
		return;
	memcpy(c->inc, message->hello.inc, sizeof c->inc);
	if (message->hello.name && strcmp(message->hello.name, c->name) != 0) {
		log_warning("worker %s: its name cannot change to %s while its runner goes on: stop the worker, and "
			    "start it again",
		    message->hello.name, c->name);
		snprintf(c->name, sizeof c->name, "%s", message->hello.name);
	}
	c->runner = (pid_t)message->hello.process.pid;
	c->disk = message->hello.disk;
	/*
	 * Runner and coordinator always run in the same boot, but some sandboxes show one of them the boot id of the
	 * machine, and the other one that of the container.
	 */
	if (message->hello.process.boot)
		snprintf(c->boot, sizeof c->boot, "%s", message->hello.process.boot);
	/*
	 * By default output is served at the address that we use towards ZooKeeper. A new runner does not know it
	 * before we are connected, so it is asked again then.
	 */
	if (!message->hello.log && message->hello.count == 0 && !c->asked_again) {
		if (message->hello.stopping) {
			coordinator_leave(c, EXIT_OK);
			return;
		}
		if (c->connected) {
			c->asked_again = true;
			attach(c);
		}
		return;
	}
	const char *why = capacity_add_gpus(&worker_options.capacity, message->hello.gpus);
	if (why)
		log_warning("worker %s: cannot offer its %d GPUs: %s", c->name, message->hello.gpus, why);
	make_worker(c, message);
}

static void
present_keys(struct coordinator *c, const char *keys)
{
	char marks[KEY_MARKS_MAX];

	if (!driver_set_keys(&c->driver, keys, marks))
		return;
	log_info("worker %s: presents the keys %s", c->name, marks[0] ? marks : "(none)");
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
	present_keys(c, message->settings.keys);
}

static void
handle_message(struct coordinator *c, const struct message *message)
{
	struct core_event event = { 0 };

	switch (message->kind) {
	case MSG_HELLO:
		coordinator_hello(c, message);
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
		event.kind = EV_RUNNER_SAID;
		event.said = message->progress;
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
	case MSG_QUEUES:
		event.kind = EV_QUEUES;
		event.queues = message->queues;
		break;
	case MSG_DISK_FREE:
		c->disk = message->disk;
		measure_load(c);
		return;
	case MSG_SETTINGS:
		apply_settings(c, message);
		return;
	case MSG_ASK:
		send_snapshot(c);
		return;
	case MSG_STOP:
		if (!c->worker)
			coordinator_leave(c, EXIT_OK);
		event.kind = EV_STOP;
		break;
	default:
		log_error("worker: the runner sent a message that is not for us (%d)", (int)message->kind);
		return;
	}
	coordinator_step(c, &event);
}

static void
on_frame(void *context, const char *data, size_t len)
{
	struct coordinator *c = context;
	struct message message;

	c->heard_ms = clock_boot_ms();
	c->asked_ms = 0;
	/* The runner answers this message with its real health. */
	if (c->unresponsive)
		send_to_runner(c, &(struct message){ .kind = MSG_REGISTERED });
	c->unresponsive = false;
	arena_reset(&c->arena);
	if (message_decode(&c->arena, data, len, &message))
		handle_message(c, &message);
	else
		log_error("worker: a message of the runner cannot be read");
}

/* Several messages in a row are one change for the core: only after the last one is it asked what it wants. */
static void
on_idle(void *context)
{
	struct coordinator *c = context;

	if (c->driver.undriven)
		step_kind(c, EV_TICK);
}

static void
on_closed(void *context)
{
	handle_runner_exit(context, "has died");
}

/* ---- an attached one ---- */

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

	log_info("worker %s: reads its configuration again", c->name);
	if (!worker_options_reload())
		return;
	c->drain_deadline_ms = worker_options.drain_deadline_ms;
	if (c->worker)
		worker_set_drain_deadline(c->worker, c->drain_deadline_ms);
	send_settings(c);
	if (daemon_keys_read("worker"))
		present_keys(c, daemon_options.credential.keys);
}

/* The runner sends this back as MSG_STOP, and also tells a later coordinator. */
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

/* Nothing is lost when it ends: all that it knows is in ZooKeeper, or in the runner. */
static void
on_leave(void *context)
{
	struct coordinator *c = context;

	if (c->stopping) {
		request_stop(c);
		return;
	}
	log_info("worker %s: the coordinator ends; running tasks go on", c->name);
	exit(EXIT_OK);
}

static bool
serve_manager(struct coordinator *c)
{
	service_manager_begin(c->base);
	if (loop_signal(c->base, SIGTERM, on_leave, c) != 0 || loop_signal(c->base, SIGINT, on_drain, c) != 0 ||
	    loop_signal(c->base, SIGHUP, on_reload, c) != 0)
		return false;
	service_manager_connecting();
	send_settings(c);
	return true;
}

/* ---- life ---- */

static bool
open_all(struct coordinator *c, int fd)
{
	static const struct channel_callbacks callbacks = { .frame = on_frame, .rest = on_idle, .closed = on_closed };
	const struct driver_conf conf = {
		.host = worker_options.host,
		.boot = c->boot,
		.session_timeout_ms = worker_options.session_timeout_ms,
		.context = c,
		.step = worker_step_of,
		.carry_out = execute_effect,
		.on_link = on_link,
		.on_keys = on_keys,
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
	    driver_open(&c->driver, c->base, &conf) && (!worker_options.attach || serve_manager(c));
}

int
coordinator_run(int fd)
{
	struct coordinator *c = xcalloc(1, sizeof *c);

	/*
	 * A terminal sends signals to all processes of the worker, but only the runner acts on them, and tells us. An
	 * attached coordinator handles them itself, see serve_manager().
	 */
	signal(SIGTERM, SIG_IGN);
	signal(SIGINT, SIG_IGN);
	signal(SIGHUP, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN); /* a file at our size limit is a full disk */
	if (!self_confine(USERS_OWN, true))
		log_warning("worker %s: the coordinator keeps root's rights, as it cannot become the user " USERS_OWN
			    ": %s",
		    worker_options.name,
		    errno == ENOENT ? "there is none; make it with useradd -r " USERS_OWN : strerror(errno));
	snprintf(c->name, sizeof c->name, "%s", worker_options.name);
	c->drain_deadline_ms = worker_options.drain_deadline_ms;
	if (!open_all(c, fd)) {
		log_error("worker: the system does not let the coordinator start");
		return EXIT_SYSTEM;
	}
	attach(c);
	send_snapshot(c); /* it may have been asked before it was there */
	c->heard_ms = clock_boot_ms();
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
