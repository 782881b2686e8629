/* SPDX-License-Identifier: Apache-2.0 */
/*
 * runner.c: connects the runner's attempts with its coordinator; see runner.h.
 */
#include "config.h"

#include "io/random.h"
#include "workerd/root/runner/runner.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "codec/connect.h"
#include "core/model/lease.h"
#include "core/util/alloc.h"
#include "io/alarm.h"
#include "io/capture.h"
#include "io/cgroup.h"
#include "io/channel.h"
#include "io/clock.h"
#include "io/process.h"
#include "io/process_mark.h"
#include "io/self.h"
#include "io/spawn.h"
#include "workerd/common/secrets.h"
#include "workerd/root/runner/attempt/attempt_outcome.h"
#include "workerd/root/runner/attempt/gpus.h"
#include "workerd/root/runner/attempt/scratch.h"
#include "workerd/root/runner/attempt/uploads.h"
#include "workerd/root/runner/attempt/watchdog_client.h"
#include "workerd/root/runner/attempts.h"
#include "workerd/root/user_lookup/users.h"

#define STALE_REMOVAL_BYTES (256 << 20) /* memory limit for removing files whose task is no longer known */
#define UNREAD_WAIT_MS 5                /* delay that lets the loop read pending lease renewals */

#define UNCHECKED_MAX_BYTES (256 * 1024) /* short tasks could fill a disk between two regular checks */

struct runner {
	struct runner_conf conf;
	char inc[INC_MAX + 1];
	char boot[BOOT_ID_SIZE];
	uint64_t start;
	int open_files_max; /* as raised by spawn_init() */
	uint32_t r;         /* the highest number with which a coordinator has registered this worker in ZooKeeper */
	struct attempts attempts; /* also holds the lease, in host.lease */
	uint64_t unchecked_bytes; /* that attempts have left on the disk since the last check_directories() */
	struct alarm *lease_alarm;
	char unenforced[800];    /* describes the limits that this machine cannot enforce; "" = none */
	struct channel *channel; /* to the coordinator; NULL = none attached */
	bool greeted;            /* MSG_HELLO has been sent, so further events are sent as they occur */
	struct arena arena;      /* for the message being handled */
	struct worker_counters counts;
	struct disk_space disk; /* the last MSG_DISK_FREE, for the next coordinator */
	bool stopping, leaving;
	int exit_code;
};

const char *
runner_inc(const struct runner *runner)
{
	return runner->inc;
}

const struct worker_counters *
runner_counts(const struct runner *runner)
{
	return &runner->counts;
}

static struct message
log_message(const struct attempt *attempt, enum message_kind kind, uint32_t stream)
{
	return (struct message){ .kind = kind, .log = { attempt->id, attempt->claim.run, stream } };
}

static void
log_event(struct runner *runner, const struct attempt *attempt, enum message_kind kind, uint32_t stream)
{
	struct message message = log_message(attempt, kind, stream);

	if (runner->conf.log_event)
		runner->conf.log_event(runner->conf.context, &message);
}

/* Passes a MSG_PROCESS for the present state of the attempt to receive, which may be NULL. */
static void
describe_process(const struct attempt *attempt, void (*receive)(void *context, const struct message *message),
    void *context)
{
	struct message message = { .kind = MSG_PROCESS, .process = { .id = attempt->id, .run = attempt->claim.run } };
	char group[PATH_MAX];

	if (attempt_state_has_main(&attempt->state)) {
		message.process.pid = attempt->main.pid;
		message.process.cgroup = confinement_group_path(&attempt->confinement, group) ? group : NULL;
		message.process.cpu_before_us = attempt->main.cpu_before_us;
	}
	if (receive)
		receive(context, &message);
}

void
runner_each_log(struct runner *runner, void (*each)(void *context, const struct message *message), void *context)
{
	for (struct attempt *attempt = runner->attempts.all; attempt; attempt = attempt->hh.next) {
		struct message message = log_message(attempt, MSG_LOG_BEGIN, 0);
		if (attempt->state.phase != ATTEMPT_ENDED)
			each(context, &message);
		if (attempt_state_has_main(&attempt->state))
			describe_process(attempt, each, context);
	}
}

void
runner_remove_stale(struct runner *runner, struct scratch_directory *removal)
{
	const struct attempt_host *host = &runner->attempts.host;

	scratch_release(removal, host->base, host->scratch_path,
	    &(struct confinement){
		.inc = host->inc, .parent = host->cgroup, .memory_bytes = STALE_REMOVAL_BYTES, .slots = UNIT });
}

/* ---- messages to the coordinator ---- */

static void
send_message(struct runner *runner, const struct message *message)
{
	if (runner->channel && runner->greeted && message_send(runner->channel, message) != 0)
		out_of_memory();
}

static void
send_number(struct runner *runner, enum message_kind kind, uint64_t number)
{
	send_message(runner, &(struct message){ .kind = kind, .number = number });
}

static void
send_progress(struct runner *runner, const struct attempt *attempt)
{
	const bool waits = attempt->background_message != NULL;

	send_message(runner,
	    &(struct message){ .kind = MSG_PROGRESS,
		.progress = { .n = attempt->claim.n,
		    .text = waits ? attempt->background_message : attempt->message,
		    .paused_seconds = attempt->outcome.paused_seconds,
		    .limit = attempt->outcome.limit,
		    .waits_for_background = waits } });
}

static void
send_unkillable(struct runner *runner, const struct attempt *attempt)
{
	send_message(runner,
	    &(struct message){ .kind = MSG_UNKILLABLE, .unkillable = { attempt->claim.n, attempt->main.pid } });
}

/*
 * Returns the features of the queues (images and secrets) in the format of the worker's record, allocated in arena, or
 * NULL if there are none.
 */
static const char *
list_features(struct arena *arena, const struct users *users, const char *const *queues)
{
	const char *list = "";

	for (; *queues; queues++) {
		const struct served *served = users_settings(users, *queues);
		struct secret_file secret;

		if (served->image_command)
			list = arena_printf(arena, "%s,%s:" FEATURE_IMAGE, list, *queues);
		for (const char *rest = served->secrets; secrets_next(&rest, &secret);)
			list = arena_printf(arena, "%s,%s:" FEATURE_SECRET "%s", list, *queues, secret.name);
	}
	return *list ? list + 1 : NULL;
}

void
runner_send_queues(struct runner *runner)
{
	struct users *users = runner->conf.users;
	struct message message = { .kind = MSG_QUEUES }, server = { .kind = MSG_SERVER };
	struct arena arena = { 0 };

	if (!users || !(message.queues.names = users_queues(users, &message.queues.unserved, &message.queues.users)))
		return;
	if (runner->conf.describe_server) {
		if (!runner->conf.describe_server(runner->conf.context, &server))
			return;
		send_message(runner, &server);
	}
	message.queues.features = list_features(&arena, users, message.queues.names);
	send_message(runner, &message);
	arena_free(&arena);
}

static void
send_hello(struct runner *runner, const char *address)
{
	const struct runner_conf *conf = &runner->conf;
	struct held_attempt *held = xcalloc(HASH_COUNT(runner->attempts.all) + 1, sizeof *held);
	struct arena arena = { 0 };
	const int gpus = gpus_count();
	struct message message = { .kind = MSG_HELLO,
		.hello = {
		    .name = conf->name,
		    .r = runner->r,
		    .process = { .host = conf->host, .boot = runner->boot, .pid = getpid(), .start = runner->start },
		    .log = conf->listen ? conf->listen(conf->context, address) : NULL,
		    .log_token = conf->log_token,
		    .unenforced = runner->unenforced[0] ? runner->unenforced : NULL,
		    .disk = runner->disk,
		    .open_files_max = runner->open_files_max,
		    .gpus = gpus,
		    .given_gpus = gpus_given(&arena, gpus),
		    .stopping = runner->stopping,
		    .attempts = held,
		} };

	for (const struct attempt *attempt = runner->attempts.all; attempt; attempt = attempt->hh.next) {
		if (!attempt->forgotten)
			held[message.hello.count++] = (struct held_attempt){ .claim = attempt->claim,
				.grant = &attempt->grant,
				.ended = attempt->state.phase == ATTEMPT_ENDED,
				.outcome = attempt->outcome };
	}
	memcpy(message.hello.inc, runner->inc, sizeof message.hello.inc);
	runner->greeted = true;
	send_message(runner, &message);
	arena_free(&arena);
	free(held);
	if (uploads_status() != UPLOADS_NONE)
		send_number(runner, MSG_UPLOADING, uploads_status());
	runner_send_queues(runner);
	for (const struct attempt *attempt = runner->attempts.all; attempt; attempt = attempt->hh.next) {
		if (!attempt_state_is_alive(&attempt->state))
			continue;
		if ((attempt->message || attempt->background_message || attempt->outcome.paused_seconds > 0 ||
			attempt->outcome.limit.applied || attempt->outcome.limit.refused) &&
		    !attempt->forgotten)
			send_progress(runner, attempt);
		if (attempt->state.phase == ATTEMPT_PAUSED)
			send_number(runner, MSG_PAUSED, attempt->claim.n);
		if (attempt_state_is_unkillable(&attempt->state))
			send_unkillable(runner, attempt);
	}
}

/* ---- lease ---- */

static void
renew_lease(struct runner *runner, const struct fx_lease *renewal)
{
	struct lease *lease = &runner->attempts.host.lease;

	lease_renew(lease, renewal->kill_by_ms);
	lease->freeze_ms = renewal->freeze_ms;
	alarm_set(runner->lease_alarm, lease->kill_by_ms);
	for (struct attempt *attempt = runner->attempts.all; attempt; attempt = attempt->hh.next)
		attempt_renew_lease(attempt);
}

/*
 * Kills any exclusive attempt that still runs when the lease expires. This is a fallback: unless the watchdog hangs, it
 * has already paused or killed them all.
 */
static void
on_lease_end(void *context)
{
	struct runner *runner = context;

	/*
	 * If the runner was suspended, the lease may have been renewed in messages that it has not read yet. The
	 * watchdog has received these renewals, so read them before killing anything.
	 */
	if (runner->channel && channel_has_input(runner->channel))
		alarm_set(runner->lease_alarm, clock_boot_ms() + UNREAD_WAIT_MS);
	else if (!lease_holds(&runner->attempts.host.lease, clock_boot_ms()))
		attempts_fence(&runner->attempts);
}

/* ---- attempt events ---- */

static void
finish_if_idle(struct runner *runner)
{
	if (!runner->leaving || runner->attempts.unended > 0)
		return;
	runner->leaving = false;
	if (runner->conf.finished)
		runner->conf.finished(runner->conf.context, runner->exit_code);
}

static void
report_end(struct runner *runner, struct attempt *attempt)
{
	assert(attempt->state.phase == ATTEMPT_ENDED);
	if (attempt->forgotten)
		attempts_drop(&runner->attempts, attempt);
	else
		send_message(runner,
		    &(struct message){ .kind = MSG_ENDED, .ended = { attempt->claim.n, attempt->outcome } });
}

static void
check_directories(struct runner *runner)
{
	runner->unchecked_bytes = 0;
	if (runner->conf.on_task_failure)
		runner->conf.on_task_failure(runner->conf.context);
}

static void
handle_end(struct runner *runner, struct attempt *attempt)
{
	const struct outcome *outcome = &attempt->outcome;

	if (attempt->output != OUTPUT_NONE)
		log_event(runner, attempt, MSG_LOG_END, 0);
	worker_counters_end(&runner->counts, attempt);
	runner->unchecked_bytes += outcome->stdout_bytes + outcome->stderr_bytes;
	if (outcome->files_on_worker)
		runner->unchecked_bytes += outcome->files_bytes;
	if (attempt_outcome_is_refusal(attempt) || attempt->output == OUTPUT_LOST || outcome->state == STATE_FAILED ||
	    runner->unchecked_bytes >= UNCHECKED_MAX_BYTES)
		check_directories(runner);
	if (!attempt_delay_end(attempt))
		report_end(runner, attempt);
	finish_if_idle(runner);
}

static void
on_attempt_event(void *context, struct attempt *attempt, enum attempt_event event)
{
	struct runner *runner = context;

	switch (event) {
	case NEWS_PREPARING:
		/* The HTTP process must know of the attempt before it can find its files. */
		log_event(runner, attempt, MSG_LOG_BEGIN, 0);
		break;
	case NEWS_STARTED:
		runner->counts.started++;
		describe_process(attempt, runner->conf.log_event, runner->conf.context);
		send_number(runner, MSG_STARTED, attempt->claim.n);
		break;
	case NEWS_REAPED:
		/* Another task can get the process id and the cgroup long before this attempt has ended. */
		describe_process(attempt, runner->conf.log_event, runner->conf.context);
		break;
	case NEWS_STDOUT:
	case NEWS_STDERR:
		log_event(runner, attempt, MSG_LOG_FILE, event == NEWS_STDOUT ? CAPTURE_STDOUT : CAPTURE_STDERR);
		break;
	case NEWS_MESSAGE:
		if (!attempt->forgotten)
			send_progress(runner, attempt);
		break;
	case NEWS_PAUSED:
		send_number(runner, MSG_PAUSED, attempt->claim.n);
		break;
	case NEWS_SLOW_DISK:
		check_directories(runner);
		break;
	case NEWS_UNKILLABLE:
		send_unkillable(runner, attempt);
		break;
	case NEWS_ENDED:
		handle_end(runner, attempt);
		break;
	case NEWS_DUE:
		report_end(runner, attempt);
		break;
	case NEWS_KILLED: /* handled by attempts.c */
		break;
	}
}

static bool
is_helper(void *context, pid_t pid)
{
	const struct runner *runner = context;

	return runner->conf.is_helper && runner->conf.is_helper(runner->conf.context, pid);
}

static void
on_helper_ended(void *context, pid_t pid, int status)
{
	const struct runner *runner = context;

	runner->conf.helper_ended(runner->conf.context, pid, status);
}

/* ---- messages from the coordinator ---- */

static void
forget_attempt(struct runner *runner, uint64_t n)
{
	struct attempt *attempt = attempts_find(&runner->attempts, n);

	if (!attempt)
		return;
	if (attempt->state.phase == ATTEMPT_ENDED) {
		attempts_drop(&runner->attempts, attempt);
		return;
	}
	attempt->forgotten = true;
	attempt_stop(attempt, STATE_LOST, END_REVOKED, 0);
}

void
runner_abandon(struct runner *runner, int exit_code)
{
	attempts_kill(&runner->attempts, END_DRAINED);
	runner->leaving = true;
	runner->exit_code = exit_code;
	finish_if_idle(runner);
}

/*
 * Forbids tasks to listen on the ports of the ZooKeeper servers. Clients send their access keys to whichever process
 * listens there, so a task could collect keys while a server on this machine is down.
 */
static void
guard_ports(const struct runner *runner, const char *servers)
{
	struct server_name server;
	size_t len;

	if (!runner->attempts.host.cgroup || geteuid() != 0)
		return;
	for (const char *at = servers; at && *at; at += len + (at[len] == ',')) {
		len = strcspn(at, ",");
		if (!server_name_parse(at, len, &server) ||
		    cgroup_forbid_port(runner->attempts.host.cgroup, server.tls ? TUNNEL_PORT : server.port))
			continue;
		log_info("runner: cannot block tasks from listening on the ZooKeeper ports (%s); do not run tasks on "
			 "ZooKeeper servers",
		    strerror(errno));
		return;
	}
}

static void
handle_message(struct runner *runner, const struct message *message)
{
	struct attempt *attempt;

	switch (message->kind) {
	case MSG_ATTACH:
		guard_ports(runner, message->attach.servers);
		send_hello(runner, message->attach.address);
		break;
	case MSG_REGISTERED:
		if (message->lease.r > runner->r)
			runner->r = message->lease.r;
		if (runner->conf.registers)
			runner->conf.registers(runner->conf.context);
		break;
	case MSG_LEASE:
		renew_lease(runner, &message->lease);
		break;
	case MSG_THAW:
		attempt = attempts_find(&runner->attempts, message->thaw.n);
		if (attempt)
			attempt_thaw(attempt, &message->thaw.lease);
		break;
	case MSG_START:
		/*
		 * The keeper finds orphaned processes by the incarnation in their claim, so it must be this runner's.
		 */
		if (strcmp(message->start.claim.inc, runner->inc) != 0)
			log_error("runner: ignoring a claim of incarnation %s", message->start.claim.inc);
		else if (!attempts_find(&runner->attempts, message->start.claim.n) && !runner->leaving)
			attempts_start(&runner->attempts, message);
		break;
	case MSG_KILL:
		attempt = attempts_find(&runner->attempts, message->kill.n);
		if (attempt && message->kill.warn)
			attempt_stop_warned(attempt, message->kill.state, message->kill.reason);
		else if (attempt)
			attempt_stop(attempt, message->kill.state, message->kill.reason, message->kill.grace_ms);
		break;
	case MSG_WARN:
		attempt = attempts_find(&runner->attempts, message->warn.n);
		if (attempt && message->warn.signal)
			attempt_send_signal(attempt, message->warn.signal);
		else if (attempt)
			attempt_warn_of_drain(attempt, message->warn.left_ms);
		break;
	case MSG_LIMIT:
		attempt = attempts_find(&runner->attempts, message->limit.n);
		if (attempt)
			attempt_set_limit(attempt, message->limit.time_limit_ms);
		break;
	case MSG_FORGET:
		forget_attempt(runner, message->number);
		break;
	case MSG_PING:
		send_number(runner, MSG_PONG, message->number);
		break;
	case MSG_SNAPSHOT:
		if (runner->conf.snapshot)
			runner->conf.snapshot(runner->conf.context, message);
		break;
	case MSG_EXIT:
		runner_abandon(runner, (int)message->number);
		break;
	case MSG_STOP:
	case MSG_SETTINGS:
	case MSG_SERVE:
	case MSG_KEEP:
	case MSG_STORE:
		if (runner->conf.on_request)
			runner->conf.on_request(runner->conf.context, message);
		break;
	default:
		log_error("runner: unexpected message type %d from the coordinator", (int)message->kind);
	}
}

static void
on_frame(void *context, const char *data, size_t len)
{
	struct runner *runner = context;
	struct message message;

	if (runner->conf.on_message)
		runner->conf.on_message(runner->conf.context);
	arena_reset(&runner->arena);
	if (message_decode(&runner->arena, data, len, &message))
		handle_message(runner, &message);
	else
		log_error("runner: invalid message from the coordinator");
}

static void
on_closed(void *context)
{
	struct runner *runner = context;

	runner_detach(runner);
	if (runner->conf.detached)
		runner->conf.detached(runner->conf.context);
}

int
runner_attach(struct runner *runner, int fd)
{
	static const struct channel_callbacks callbacks = { .frame = on_frame, .closed = on_closed };

	assert(fd >= 0);
	channel_free(runner->channel);
	runner->greeted = false;
	runner->channel = channel_new(runner->attempts.host.base, fd, &callbacks, runner);
	return runner->channel ? 0 : -1;
}

void
runner_detach(struct runner *runner)
{
	channel_free(runner->channel);
	runner->channel = NULL;
}

bool
runner_attached(const struct runner *runner)
{
	return runner->channel != NULL;
}

bool
runner_has_attempts(const struct runner *runner)
{
	return runner->attempts.all != NULL;
}

void
runner_stop(struct runner *runner)
{
	runner->stopping = true;
	send_number(runner, MSG_STOP, 0);
}

void
runner_send(struct runner *runner, const struct message *message)
{
	if (message->kind == MSG_DISK_FREE)
		runner->disk = message->disk;
	send_message(runner, message);
}

/* ---- setup and teardown ---- */

static void
add_unenforced(struct runner *runner, const char *text)
{
	size_t len = strlen(runner->unenforced);

	snprintf(runner->unenforced + len, sizeof runner->unenforced - len, "%s%s", len ? "; " : "", text);
	log_info("runner: %s", text);
}

/* Logs what cannot be enforced on this machine, and keeps the text for the worker's record. */
static void
report_unenforced(struct runner *runner)
{
	const struct cgroup *cgroup = runner->attempts.host.cgroup;

	if (!cgroup) {
		char *text = xasprintf("%s: an outage kills tasks instead of pausing them, %sand a process that evades "
				       "tracking can outlive its task",
		    runner->conf.without_cgroup ? "cgroups are disabled" : cgroup_failure(),
		    geteuid() == 0 ? "sudo is blocked in tasks, " : "");

		add_unenforced(runner, text);
		free(text);
	}
	if (process_others_hidden())
		add_unenforced(runner, "/proc hides the processes of other users: sudo is blocked in tasks");
	if (cgroup && !cgroup_can_freeze(cgroup))
		add_unenforced(runner, "no cgroup.freeze (Linux 5.2): an outage kills tasks instead of pausing them");
	if (cgroup && !cgroup_can_kill_any_user(cgroup))
		add_unenforced(runner,
		    "no cgroup.kill (Linux 5.14), and the worker is not root: sudo is blocked in tasks");
	if (!cgroup || !cgroup_has_controller(cgroup, "memory"))
		add_unenforced(runner, "no memory controller is delegated: --mem does not limit a task as a whole");
	if (!cgroup || !cgroup_has_controller(cgroup, "pids"))
		add_unenforced(runner,
		    "no pids controller is delegated: processes are limited only per user, not per task");
}

struct runner *
runner_new(struct event_base *base, const struct runner_conf *conf)
{
	struct runner *runner = xcalloc(1, sizeof *runner);
	struct process self;
	char group[32];

	runner->conf = *conf;
	random_word(runner->inc, INC_MAX);
	runner->lease_alarm = alarm_new(base, on_lease_end, runner);
	runner->attempts = (struct attempts){
		.host = { .base = base,
		    .inc = runner->inc,
		    .logs_fd = conf->logs_fd,
		    .scratch_fd = conf->scratch_fd,
		    .scratch_path = conf->scratch_path,
		    .work_dir = conf->work_dir,
		    .users = conf->users },
		.coordinator_fd = conf->coordinator_fd,
		.context = runner,
		.on_event = on_attempt_event,
		.is_helper = is_helper,
		.helper_ended = on_helper_ended,
	};
	bool known = process_boot_id(runner->boot);
	if (!known && errno == ENXIO)
		log_error("runner: /proc belongs to another PID namespace; mount it again (mount -t proc proc /proc)");
	if (!process_can_mark())
		log_error("runner: the hard limit of file locks (ulimit -H -x) must be unlimited, because the worker "
			  "uses it to identify task processes");
	if (!known || !process_can_mark() || !runner->lease_alarm || !attempts_begin(&runner->attempts) ||
	    !process_read(getpid(), &self) || spawn_init() != 0) {
		runner_free(runner);
		return NULL;
	}
	runner->start = self.start;
	runner->open_files_max = self_max_open_files();
	snprintf(group, sizeof group, "zkq-%s", runner->inc);
	if (!conf->without_cgroup)
		runner->attempts.host.cgroup = cgroup_new(group);
	/* Tasks must not start processes that we cannot kill. The threads that spawn them will inherit this flag. */
	if (runner->attempts.host.cgroup && !cgroup_can_kill_any_user(runner->attempts.host.cgroup))
		prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
	report_unenforced(runner);
	return runner;
}

int
runner_watchdog_pipe(const struct runner *runner)
{
	return watchdog_client_pipe(runner->attempts.host.watchdog);
}

void
runner_free(struct runner *runner)
{
	if (!runner)
		return;
	attempts_free(&runner->attempts);
	channel_free(runner->channel);
	alarm_free(runner->lease_alarm);
	cgroup_free(runner->attempts.host.cgroup);
	arena_free(&runner->arena);
	free(runner);
}
