/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt.c: drives the state machine of one attempt (attempt_state.h); see attempt.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/attempt.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "core/model/limits.h"
#include "core/util/alloc.h"
#include "io/cgroup.h"
#include "io/clock.h"
#include "io/process.h"
#include "io/process_mark.h"
#include "io/timer.h"
#include "workerd/root/runner/attempt/attempt_outcome.h"
#include "workerd/root/runner/attempt/attempt_start.h"
#include "workerd/root/runner/attempt/background.h"
#include "workerd/root/runner/attempt/left_check.h"
#include "workerd/root/runner/attempt/scratch.h"
#include "workerd/root/runner/attempt/stager_client.h"
#include "workerd/root/runner/attempt/terminate.h"
#include "workerd/root/runner/attempt/uploads.h"
#include "workerd/root/runner/attempt/watchdog_client.h"

#define REUSE_GROUP_SECONDS 0.1   /* a longer task gains nothing from reusing a cgroup */
#define CHDIR_MAX_S 30            /* timeout for entering the directory and opening --stdout and --stderr */
#define QUIET_WAIT_POLLS 2        /* a shorter wait for background processes is not worth a write to ZooKeeper */
#define NOT_STARTED_DELAY_MS 1000 /* keeps a machine that cannot fork from failing tasks in a tight loop */

static void
notify_host(struct attempt *attempt, enum attempt_event event)
{
	attempt->host->on_event(attempt->host->context, attempt, event);
}

static bool
send_order(const struct attempt *attempt, struct watchdog_message order)
{
	order.n = attempt->claim.n;
	return watchdog_client_send(attempt->host->watchdog, &order);
}

static void
start_timer(struct attempt *attempt, void (*on_due)(void *context), int64_t delay_ms)
{
	assert(!attempt->timer);
	attempt->timer = timer_new(attempt->host->base, on_due, attempt);
	timer_set(attempt->timer, delay_ms);
}

struct process_family
attempt_family(const struct attempt *attempt)
{
	struct process_family family = {
		.runner = getpid(),
		.main = attempt_state_has_main(&attempt->state) ? attempt->main.pid : 0,
		.only_uid = attempt->main.only_uid,
		.mark = attempt->mark,
		.group = attempt->confinement.group_number,
		.started = attempt->main.started,
	};

	assert(attempt_state_has_processes(&attempt->state));
	snprintf(family.inc, sizeof family.inc, "%s", attempt->host->inc);
	return family;
}

static struct strays
find_strays(const struct attempt *attempt, enum stray_scope scope)
{
	const struct process_family family = attempt_family(attempt);

	return strays_find(&family, scope);
}

/* ---- the warning signal ---- */

static void
signal_main(struct attempt *attempt, int number)
{
	/* Only the main process gets the signal: its children may not handle it, and would die. */
	if (!attempt_state_has_main(&attempt->state))
		log_warning("task %s: cannot send signal %d: its main process is not running", attempt->id, number);
	else if (kill(attempt->main.pid, number) != 0)
		log_warning("task %s: cannot send signal %d: %s", attempt->id, number, strerror(errno));
}

static bool
may_warn(const struct attempt *attempt)
{
	return attempt->warning.timer && attempt->state.phase == ATTEMPT_RUNNING &&
	    attempt_state_has_main(&attempt->state) && attempt->state.verdict.condition != VERDICT_ALWAYS;
}

static void
send_warning(struct attempt *attempt)
{
	assert(may_warn(attempt));
	attempt->warning.sent = true;
	signal_main(attempt, attempt->spec.warn_signal);
}

/* Returns the time until the warning is due, or INT64_MAX. */
static int64_t
warning_delay_ms(const struct attempt *attempt)
{
	const int64_t end_ms = MIN(attempt->warning.limit_at_ms, attempt->warning.drain_at_ms);

	return end_ms == INT64_MAX ? INT64_MAX : end_ms - attempt->spec.warn_before_ms - clock_boot_ms();
}

/* Sends the warning if it is due, or sets its timer. This is also the timer's callback. */
static void
update_warning(void *context)
{
	struct attempt *attempt = context;

	if (!may_warn(attempt) || attempt->warning.sent)
		return;
	const int64_t delay_ms = warning_delay_ms(attempt);
	if (delay_ms <= 0)
		send_warning(attempt);
	else if (delay_ms != INT64_MAX)
		timer_set(attempt->warning.timer, delay_ms);
}

void
attempt_warn_of_drain(struct attempt *attempt, int64_t left_ms)
{
	attempt->warning.drain_at_ms = clock_boot_ms() + left_ms;
	if (left_ms == 0 && may_warn(attempt))
		send_warning(attempt);
	else
		update_warning(attempt);
}

/* Returns a deadline, or INT64_MAX if it is too late to warn of it. */
static int64_t
unless_past(int64_t at_ms)
{
	return at_ms > clock_boot_ms() ? at_ms : INT64_MAX;
}

/* ---- signals that stop the processes ---- */

/* Signals the task's process group, or only the child if it has not created its group yet. */
static void
signal_group(const struct attempt *attempt, int number)
{
	if (!attempt_state_has_main(&attempt->state))
		return;
	assert(attempt->main.pid > 1);
	if (kill(-attempt->main.pid, number) != 0 && errno == ESRCH)
		kill(attempt->main.pid, number);
}

/* Orders the watchdog to kill all processes after grace_ms. An earlier deadline remains in effect. */
static void
schedule_kill(struct attempt *attempt, int64_t grace_ms)
{
	attempt_state_escalate(&attempt->state, STOP_SCHEDULED);
	send_order(attempt,
	    (struct watchdog_message){ .kind = WATCHDOG_STOP, .at_ms = clock_boot_ms() + grace_ms + (grace_ms > 0) });
}

/* level is STOP_KILLED or STOP_FENCED. It is recorded even if the processes are already gone. */
static void
kill_processes(struct attempt *attempt, enum stop_level level)
{
	assert(level >= STOP_KILLED);
	const bool escalated = attempt_state_escalate(&attempt->state, level);
	if (!attempt_state_has_processes(&attempt->state))
		return;
	if (escalated)
		schedule_kill(attempt, 0);
	/* Search first, because the death of its parent can leave a process unidentified. */
	const struct strays strays = find_strays(attempt, level == STOP_FENCED ? STRAYS_POSSIBLE : STRAYS_CERTAIN);
	signal_group(attempt, SIGKILL);
	confinement_kill(&attempt->confinement);
	strays_kill(strays);
	if (!attempt_state_has_main(&attempt->state))
		notify_host(attempt, NEWS_KILLED);
}

static void
begin_grace(struct attempt *attempt, int64_t grace_ms)
{
	assert(attempt_state_has_processes(&attempt->state));
	if (grace_ms == 0)
		kill_processes(attempt, STOP_KILLED);
	else
		schedule_kill(attempt, grace_ms);
}

static void
terminate_group(const struct attempt *attempt)
{
	signal_group(attempt, SIGTERM);
	signal_group(attempt, SIGCONT);
}

static void
terminate_processes(struct attempt *attempt, int64_t grace_ms)
{
	const struct confinement *confinement = &attempt->confinement;

	begin_grace(attempt, grace_ms);
	if (!attempt_state_escalate(&attempt->state, STOP_TERMINATED))
		return;
	/*
	 * A container runtime forwards the signal. Signaling every process would deliver it several times, and would
	 * end the helpers that provide the container's file system during the grace period.
	 */
	if (attempt->spec.image && attempt_state_has_main(&attempt->state)) {
		signal_main(attempt, SIGTERM);
		return;
	}
	struct termination_conf conf = {
		.family = attempt_family(attempt),
		.members =
		    confinement->group_number ? cgroup_open_members(confinement->parent, confinement->group) : -1,
	};
	for (enum capture_stream stream = 0; stream < CAPTURE_STREAMS; stream++)
		conf.output_pipes[stream] = process_pipe(getpid(), task_io_setup(attempt->io)->fds[stream]);
	assert(!attempt->termination);
	attempt->termination = termination_start(&conf);
	if (!attempt->termination)
		terminate_group(attempt);
}

/* ---- ENDED ---- */

/* Releases everything but the outcome. */
static void
release_resources(struct attempt *attempt)
{
	staging_end(attempt);
	transfer_abort(attempt->transfer);
	attempt->transfer = NULL;
	upload_detach(attempt->upload);
	attempt->upload = NULL;
	task_io_abandon(attempt->io);
	attempt->io = NULL;
	spawn_release(attempt->main.error);
	attempt->main.error = NULL;
	arena_free(&attempt->spec_arena);
	memset(&attempt->spec, 0, sizeof attempt->spec);
}

static void
enter_ended(struct attempt *attempt)
{
	struct outcome *outcome = &attempt->outcome;

	attempt_state_enter(&attempt->state, ATTEMPT_ENDED);
	release_resources(attempt);
	outcome->ended_wall_ms = clock_wall_ms();
	outcome->message = attempt->message;
	if (outcome->paused_seconds < outcome->run_seconds)
		outcome->run_seconds -= outcome->paused_seconds;
	if (!attempt->main.pid)
		outcome->log_complete = true;
}

/* Ends an attempt whose outcome has been set. The host may free it. */
static void
end_attempt(struct attempt *attempt)
{
	enter_ended(attempt);
	notify_host(attempt, NEWS_ENDED);
}

static void
on_delay_over(void *context)
{
	notify_host(context, NEWS_DUE);
}

bool
attempt_delay_end(struct attempt *attempt)
{
	if (!attempt_outcome_is_refusal(attempt))
		return false;
	start_timer(attempt, on_delay_over, NOT_STARTED_DELAY_MS);
	return true;
}

void
attempt_free(struct attempt *attempt)
{
	if (!attempt)
		return;
	release_resources(attempt);
	timer_free(attempt->timer);
	timer_free(attempt->warning.timer);
	termination_end(attempt->termination);
	arena_free(&attempt->arena);
	free(attempt->message);
	free(attempt->background_message);
	free(attempt->tail);
	free(attempt);
}

/* ---- UPLOADING ---- */

static void
on_upload_over(void *context)
{
	struct attempt *attempt = context;

	assert(attempt->state.phase == ATTEMPT_UPLOADING);
	attempt->upload = NULL;
	end_attempt(attempt);
}

/* The result waits only for data that it refers to, and not if the attempt is to be stopped quickly. */
static void
upload_and_end(struct attempt *attempt, const struct upload_marker *marker)
{
	struct outcome *outcome = &attempt->outcome;
	const bool stopped = attempt->forgotten || outcome->state == STATE_LOST || outcome->state == STATE_CANCELLED;

	outcome->stored = marker != NULL;
	if (marker && (outcome->files_on_worker || outcome->result_withheld_bytes) && !stopped) {
		attempt_state_enter(&attempt->state, ATTEMPT_UPLOADING);
		attempt->upload = upload_start(marker, on_upload_over, attempt);
		return;
	}
	if (marker)
		upload_start(marker, NULL, NULL);
	end_attempt(attempt);
}

/* ---- PREPARING and UNPACKING ---- */

static void
start_process(struct attempt *attempt)
{
	if (!attempt_start_process(attempt)) {
		end_attempt(attempt);
		return;
	}
	attempt_state_enter(&attempt->state, ATTEMPT_RUNNING);
	attempt->outcome.started_wall_ms = clock_wall_ms();
	if (attempt->spec.time_limit_ms > 0)
		attempt->warning.limit_at_ms = clock_boot_ms() + attempt->spec.time_limit_ms;
	update_warning(attempt);
	notify_host(attempt, NEWS_STARTED);
}

static void
on_staging_event(struct attempt *attempt, enum staging_event event)
{
	assert(attempt->state.phase == ATTEMPT_UNPACKING);
	if (event == STAGING_MESSAGE)
		notify_host(attempt, NEWS_MESSAGE);
	else if (event == STAGING_DONE)
		start_process(attempt);
	else
		end_attempt(attempt);
}

void
attempt_renew_lease(struct attempt *attempt)
{
	/* A download can outlast many leases. The claim cannot be revoked as long as there is no gap between them. */
	if (attempt->state.phase < ATTEMPT_RUNNING && clock_boot_ms() < attempt->start_by_ms)
		attempt->start_by_ms = attempt->host->lease.kill_by_ms;
}

static void
on_io_ready(struct attempt *attempt)
{
	const int error = task_io_setup(attempt->io)->error;

	assert(attempt->state.phase == ATTEMPT_PREPARING);
	if (error) {
		attempt_outcome_refuse_errno(attempt, SPAWN_SETUP, error);
		end_attempt(attempt);
	} else if (!staging_has_work(attempt)) {
		start_process(attempt);
	} else if (attempt_start_unpacking(attempt, on_staging_event)) {
		attempt_state_enter(&attempt->state, ATTEMPT_UNPACKING);
	} else {
		end_attempt(attempt);
	}
}

static void
copy_message(struct attempt *attempt)
{
	free(attempt->message);
	attempt->message = xstrdup(task_io_message(attempt->io));
}

static void
on_io_event(void *context, enum task_io_event event)
{
	struct attempt *attempt = context;

	if (event == TASK_IO_READY) {
		on_io_ready(attempt);
	} else if (event == TASK_IO_MESSAGE) {
		copy_message(attempt);
		notify_host(attempt, NEWS_MESSAGE);
	} else if (event == TASK_IO_FINISHED) {
		copy_message(attempt);
		attempt_outcome_add_output(attempt);
		left_check_finish(attempt);
		const struct upload_marker *marker = task_io_upload(attempt->io);
		attempt->io = NULL;
		upload_and_end(attempt, marker);
	} else {
		notify_host(attempt, event == TASK_IO_STDOUT ? NEWS_STDOUT : NEWS_STDERR);
	}
}

/* Copies the task, because the process is started after the message is gone. Returns false if it is invalid. */
static bool
copy_spec(struct attempt *attempt, const struct message *message)
{
	struct message copy;
	size_t len;
	const char *data = message_encode(&attempt->spec_arena, message, &len);

	if (!message_decode(&attempt->spec_arena, data, len, &copy))
		return false;
	attempt->spec = copy.start.spec;
	if (attempt->spec.kill_grace_ms < 0)
		attempt->spec.kill_grace_ms = KILL_GRACE_MS;
	return true;
}

static void
copy_grant(struct attempt *attempt, const struct grant *grant)
{
	static const struct grant one = { .need.slots = UNIT };

	attempt->grant = grant ? *grant : one;
	for (int i = 0; i < attempt->grant.need.resources.count; i++)
		attempt->grant.units[i] = arena_string(&attempt->arena, attempt->grant.units[i]);
}

/* Starts to create the attempt's pipes and files. Returns false after setting the outcome if nothing is to run. */
static bool
prepare(struct attempt *attempt, const struct message *message)
{
	if (message->start.invalid) {
		attempt_outcome_set(attempt, STATE_FAILED, END_INVALID);
		attempt->outcome.reason = arena_string(&attempt->arena, message->start.invalid);
	} else if (attempt->exclusive && !lease_holds(&attempt->host->lease, clock_boot_ms())) {
		attempt_outcome_set(attempt, STATE_LOST, END_LEASE_EXPIRED);
	} else if (message->start.spec.noop || !message->start.spec.argv) {
		attempt_outcome_set(attempt, STATE_DONE, END_NONE);
		attempt->outcome.has_exit = true;
		attempt->outcome.started_wall_ms = clock_wall_ms();
	} else if (!copy_spec(attempt, message)) {
		attempt_outcome_refuse_errno(attempt, SPAWN_SETUP, EINVAL);
	} else {
		return attempt_start_io(attempt, on_io_event);
	}
	return false;
}

struct attempt *
attempt_new(const struct attempt_host *host, const struct message *message)
{
	struct attempt *attempt = xcalloc(1, sizeof *attempt);
	const struct node *claim = &message->start.claim;
	const struct task_id id = task_id_of(claim->queue, claim->seg, claim->task.token);

	assert(message->kind == MSG_START);
	attempt->host = host;
	attempt->failed_at = SPAWN_STAGES;
	attempt->claim = *claim;
	id_write(&id, attempt->id);
	attempt->mark = process_mark(claim->inc, claim->n);
	attempt->has_gpus = message->start.has_gpus;
	attempt->exclusive = message->start.exclusive;
	/*
	 * An exclusive task must start before the current lease ends. A lease after a gap is no proof that the task is
	 * still ours: the leader may have revoked the claim, and the worker registered again.
	 */
	attempt->start_by_ms = attempt->exclusive ? host->lease.kill_by_ms : 0;
	attempt->warning.limit_at_ms = attempt->warning.drain_at_ms = INT64_MAX;
	copy_grant(attempt, message->start.grant);
	if (!prepare(attempt, message)) {
		enter_ended(attempt);
		return attempt;
	}
	attempt->output = OUTPUT_KEPT;
	if (attempt->spec.warn_signal)
		attempt->warning.timer = timer_new(host->base, update_warning, attempt);
	return attempt;
}

/* ---- CLEARING, CONFIRMING, PACKING and FINISHING ---- */

static void
finish_output(struct attempt *attempt)
{
	attempt->transfer = NULL;
	attempt_start_check_shared(attempt);
	attempt_state_enter(&attempt->state, ATTEMPT_FINISHING);
	if (stager_client_has_store())
		task_io_plan_upload(attempt->io, &attempt->outcome);
	task_io_finish(attempt->io);
}

static void
on_packed(void *context, const struct transfer_report *report)
{
	struct attempt *attempt = context;

	attempt->transfer = NULL;
	if (attempt->directory)
		attempt->directory->is_restored = report->reusable && attempt_start_may_pass_on(attempt);
	if (!attempt_outcome_blames_machine(attempt, report) || !attempt_state_postpone_packing(&attempt->state)) {
		attempt_outcome_add_files(attempt, report);
		left_check_take_report(attempt, report);
		finish_output(attempt);
	} else if (attempt_outcome_note_delay(attempt, report)) {
		notify_host(attempt, NEWS_MESSAGE);
		notify_host(attempt, NEWS_SLOW_DISK);
	}
}

/* Continues once all processes are gone, so that the files no longer change, and the watchdog's reports are known. */
static void
collect_results(struct attempt *attempt)
{
	if (attempt->state.stop < STOP_KILLED)
		attempt->orphan_count = 0; /* the orphaned processes exited by themselves */
	if (attempt->orphan_count)
		log_info("task %s: killed orphaned processes: %d", attempt->id, attempt->orphan_count);
	attempt_outcome_evaluate(attempt);
	attempt_start_packing(attempt, on_packed);
	if (attempt->transfer)
		attempt_state_enter(&attempt->state, ATTEMPT_PACKING);
	else
		finish_output(attempt);
}

void
attempt_main_ended(struct attempt *attempt, bool success)
{
	assert(attempt_state_has_main(&attempt->state));
	/* The main process may be a shell that died of the warning signal, while the program that it ran continues. */
	if (attempt->warning.sent && !success && attempt->state.stop < STOP_TERMINATED)
		terminate_processes(attempt, attempt->spec.kill_grace_ms);
	if (attempt->confinement.group_number)
		return;
	/* As long as the process is a zombie, the id of its group cannot be reused. */
	if (attempt->state.stop >= STOP_KILLED)
		signal_group(attempt, SIGKILL);
	send_order(attempt, (struct watchdog_message){ .kind = WATCHDOG_REAPING });
	watchdog_client_flush(attempt->host->watchdog);
}

void
attempt_add_cpu_time(struct attempt *attempt, const struct rusage *usage)
{
	attempt->outcome.cpu_seconds += (double)(usage->ru_utime.tv_sec + usage->ru_stime.tv_sec) +
	    (double)(usage->ru_utime.tv_usec + usage->ru_stime.tv_usec) / 1e6;
}

void
attempt_reaped(struct attempt *attempt, int status, const struct rusage *usage)
{
	struct outcome *outcome = &attempt->outcome;
	const int wait_seconds = background_wait_seconds(&attempt->spec);

	if (status == 0 && wait_seconds > 0 && attempt->state.stop < STOP_TERMINATED)
		attempt_state_begin_wait(&attempt->state, wait_seconds);
	else
		attempt_state_enter(&attempt->state, ATTEMPT_CLEARING);
	attempt->main.status = status;
	attempt->main.out_of_memory = status != 0 && confinement_out_of_memory(&attempt->confinement);
	outcome->run_seconds = clock_boot_seconds() - attempt->main.started;
	attempt_add_cpu_time(attempt, usage);
	outcome->max_rss_bytes = (uint64_t)usage->ru_maxrss * 1024;
	timer_free(attempt->timer);
	attempt->timer = NULL;
}

/* ---- background processes ---- */

static bool
main_process_runs(const struct attempt *attempt)
{
	siginfo_t info = { .si_pid = 0 };

	return attempt_state_has_main(&attempt->state) &&
	    waitid(P_PID, (id_t)attempt->main.pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 && info.si_pid == 0;
}

void
attempt_background_reaped(struct attempt *attempt, int status)
{
	/* The report of the watchdog's kill can arrive later, and the main process may be reaped later too. */
	if (attempt_status_is_sigkill(status) && attempt->state.phase != ATTEMPT_CLEARING &&
	    background_wait_seconds(&attempt->spec) > 0 && !main_process_runs(attempt))
		attempt_state_cut_short(&attempt->state);
}

bool
attempt_end_wait(struct attempt *attempt, const pid_t *children, int count)
{
	const bool has_background = background_is_among(attempt, children, count);

	assert(attempt_state_is_waiting(&attempt->state));
	if (has_background && attempt->state.stop < STOP_TERMINATED)
		return false;
	if (has_background)
		attempt_state_cut_short(&attempt->state);
	attempt->outcome.run_seconds = clock_boot_seconds() - attempt->main.started;
	attempt_state_enter(&attempt->state, ATTEMPT_CLEARING);
	if (attempt->background_message) {
		free(attempt->background_message);
		attempt->background_message = NULL;
		notify_host(attempt, NEWS_MESSAGE);
	}
	return true;
}

/* The names are listed only once, because each change would be a write to ZooKeeper. */
static void
announce_wait(struct attempt *attempt)
{
	char *names = background_list_names(attempt);

	attempt->background_message = xasprintf("waiting for its background processes: %s", names);
	free(names);
	notify_host(attempt, NEWS_MESSAGE);
}

/* Only a wait that the user has asked for ends as a timeout, because a retry would repeat the successful command. */
static void
stop_background(struct attempt *attempt, bool is_at_limit)
{
	const bool is_requested = attempt->state.background.seconds == INT_MAX;

	if (attempt->state.verdict.condition != VERDICT_ALWAYS) {
		char *names = background_list_names(attempt);

		attempt_outcome_name_background(attempt, names, is_at_limit, is_requested);
		free(names);
	}
	if (is_requested)
		attempt_stop(attempt, STATE_TIMEOUT, END_TIME_LIMIT, -1);
	else
		attempt_stop(attempt, STATE_FAILED, END_BACKGROUND_KILLED, -1);
}

/* ---- CLEARING ---- */

static int
count_members(const struct attempt *attempt)
{
	int members = cgroup_open_members(attempt->host->cgroup, attempt->confinement.group);
	int count = cgroup_each(members, NULL, NULL);

	close(members);
	return count;
}

/*
 * Returns whether a later task may use the attempt's cgroup. A short, successful task that was never signaled leaves
 * nothing in it that could affect the next one, unless the OOM killer has killed one of its children.
 */
static bool
can_reuse_group(const struct attempt *attempt)
{
	const struct confinement *confinement = &attempt->confinement;

	if (!confinement->group_number || !confinement_is_default(confinement))
		return false;
	return attempt->main.status == 0 && attempt->state.stop == STOP_NONE &&
	    attempt->outcome.run_seconds < REUSE_GROUP_SECONDS &&
	    cgroup_is_unused(confinement->parent, confinement->group) && !confinement_out_of_memory(confinement);
}

/*
 * Returns whether the attempt must wait until the watchdog has forgotten it. The report of a kill can arrive after the
 * processes have died.
 */
static bool
needs_confirmation(const struct attempt *attempt)
{
	return attempt_status_is_sigkill(attempt->main.status) || attempt->orphan_count > 0 ||
	    attempt->state.background.is_cut_short;
}

bool
attempt_clear(struct attempt *attempt)
{
	assert(attempt->state.phase == ATTEMPT_CLEARING);
	const bool reuse = attempt->orphans == 0 && can_reuse_group(attempt);
	/* A cgroup whose own list is empty may have processes in groups below it. */
	if (attempt->contained_orphans > 0 || (!reuse && !confinement_remove_group(&attempt->confinement))) {
		const int members = count_members(attempt);

		attempt->orphans += MAX(members, 1);
	}
	if (attempt->orphans > 0) {
		if (attempt->state.stop < STOP_KILLED)
			attempt->orphan_count = attempt->orphans;
		if (attempt->state.stop < STOP_TERMINATED)
			begin_grace(attempt, MIN(attempt->spec.kill_grace_ms, ORPHAN_GRACE_MS));
		return false;
	}
	termination_end(attempt->termination);
	attempt->termination = NULL;
	/*
	 * The cgroup is reused only after the watchdog's reply (WATCHDOG_RELEASED). Until then, the watchdog may still
	 * freeze or kill it on behalf of this attempt.
	 */
	send_order(attempt,
	    (struct watchdog_message){
		.kind = WATCHDOG_REMOVE, .group = reuse ? attempt->confinement.group_number : 0 });
	if (needs_confirmation(attempt) && send_order(attempt, (struct watchdog_message){ .kind = WATCHDOG_PING }))
		attempt_state_enter(&attempt->state, ATTEMPT_CONFIRMING);
	else
		collect_results(attempt);
	return true;
}

/* ---- requests to stop ---- */

void
attempt_stop(struct attempt *attempt, enum task_state state, enum end_reason reason, int64_t grace_ms)
{
	const enum attempt_action action = attempt_state_stop(&attempt->state, state, reason, grace_ms == 0);

	switch (action) {
	case ACTION_END:
		attempt_outcome_set(attempt, state, reason);
		end_attempt(attempt);
		break;
	case ACTION_TERMINATE:
		terminate_processes(attempt, grace_ms < 0 ? attempt->spec.kill_grace_ms : grace_ms);
		break;
	case ACTION_KILL:
		kill_processes(attempt, STOP_KILLED);
		break;
	case ACTION_DETACH_UPLOAD:
		end_attempt(attempt);
		break;
	case ACTION_ABORT_PACKING:
		transfer_abort(attempt->transfer);
		attempt_outcome_evaluate(attempt); /* again, with the new verdict */
		finish_output(attempt);
		break;
	default:
		assert(action == ACTION_NONE);
	}
}

void
attempt_send_signal(struct attempt *attempt, int number)
{
	/* Without the main process, the others would still get the rest of the kill grace. */
	if (number == SIGKILL && attempt->state.stop != STOP_NONE && attempt_state_has_processes(&attempt->state))
		kill_processes(attempt, STOP_KILLED);
	else
		signal_main(attempt, number);
}

static void
on_stop_due(void *context)
{
	struct attempt *attempt = context;
	const struct verdict *verdict = &attempt->state.verdict;

	assert(attempt_state_has_main(&attempt->state) && verdict->condition >= VERDICT_IF_FAILED);
	attempt_stop(attempt, verdict->state, verdict->reason, -1);
}

void
attempt_stop_warned(struct attempt *attempt, enum task_state state, enum end_reason reason)
{
	if (!may_warn(attempt)) {
		attempt_stop(attempt, state, reason, -1);
	} else if (attempt_state_impose(&attempt->state, (struct verdict){ VERDICT_IF_FAILED, state, reason })) {
		send_warning(attempt);
		start_timer(attempt, on_stop_due, attempt->spec.warn_before_ms);
		begin_grace(attempt, attempt->spec.warn_before_ms + attempt->spec.kill_grace_ms);
	}
}

void
attempt_fence(struct attempt *attempt, const char *why)
{
	if (attempt->state.stop < STOP_KILLED)
		log_warning("task %s: killed: %s", attempt->id, why);
	attempt_state_impose(&attempt->state, (struct verdict){ VERDICT_IF_KILLED, STATE_LOST, END_LEASE_EXPIRED });
	kill_processes(attempt, STOP_FENCED);
}

static void
fence_for_lease(struct attempt *attempt)
{
	attempt_fence(attempt, "the lease expired because ZooKeeper did not respond in time");
}

void
attempt_enforce_lease(struct attempt *attempt)
{
	const struct confinement *confinement = &attempt->confinement;

	if (!attempt->exclusive || !attempt_state_has_processes(&attempt->state) || attempt->state.stop >= STOP_KILLED)
		return;
	if (!confinement->group_number || !cgroup_is_frozen(confinement->parent, confinement->group)) {
		fence_for_lease(attempt);
	} else if (attempt->state.phase != ATTEMPT_PAUSED) {
		/* The watchdog's report is in transit, or the watchdog has stopped before completing the pause. */
		const struct strays strays = find_strays(attempt, STRAYS_POSSIBLE);

		if (strays.count > 0 || !strays.complete)
			fence_for_lease(attempt);
		free(strays.pids);
	}
}

/* ---- the watchdog ---- */

static void
handle_pause(struct attempt *attempt)
{
	if (attempt_state_may_enter(&attempt->state, ATTEMPT_PAUSED)) {
		attempt_state_enter(&attempt->state, ATTEMPT_PAUSED);
		log_warning(
		    "task %s: paused: the lease is expiring because ZooKeeper is not responding; the task resumes "
		    "when its claim is confirmed",
		    attempt->id);
	}
	if (attempt->state.phase == ATTEMPT_PAUSED)
		notify_host(attempt, NEWS_PAUSED);
}

static void
handle_resume(struct attempt *attempt, const struct watchdog_message *report)
{
	const double paused_seconds = (double)report->paused_ms / 1000;

	log_info("task %s: resumed after %.1f s", attempt->id, paused_seconds - attempt->outcome.paused_seconds);
	attempt->outcome.paused_seconds = paused_seconds;
	if (attempt->state.phase == ATTEMPT_PAUSED)
		attempt_state_enter(&attempt->state, ATTEMPT_RUNNING);
	attempt->warning.limit_at_ms = unless_past(report->at_ms);
	update_warning(attempt);
	notify_host(attempt, NEWS_MESSAGE);
}

/* Records a new time limit and reschedules the warning signal. timeout_at_ms is when the limit ends, or INT64_MAX. */
static void
handle_limit_set(struct attempt *attempt, int64_t time_limit_ms, int64_t timeout_at_ms)
{
	struct warning *warning = &attempt->warning;

	log_info("task %s: time limit changed to %.15g s", attempt->id, (double)time_limit_ms / 1000);
	attempt->outcome.limit = (struct limit_change){ .applied = true, .time_limit_ms = time_limit_ms };
	warning->limit_at_ms = unless_past(timeout_at_ms);
	warning->drain_at_ms = unless_past(warning->drain_at_ms);
	/* If the new limit leaves enough time, warn again, even if the task was warned of the old limit. */
	if (attempt->state.stop == STOP_NONE && warning_delay_ms(attempt) > 0)
		warning->sent = false;
	update_warning(attempt);
	notify_host(attempt, NEWS_MESSAGE);
}

void
attempt_set_limit(struct attempt *attempt, int64_t time_limit_ms)
{
	attempt->spec.time_limit_ms = time_limit_ms;
	if (attempt->state.phase < ATTEMPT_RUNNING) /* the watchdog receives the limit when the process starts */
		handle_limit_set(attempt, time_limit_ms, INT64_MAX);
	else if (attempt_state_has_processes(&attempt->state))
		send_order(attempt,
		    (struct watchdog_message){ .kind = WATCHDOG_LIMIT, .time_limit_ms = time_limit_ms });
}

void
attempt_thaw(struct attempt *attempt, const struct lease *lease)
{
	if (attempt->state.phase == ATTEMPT_PAUSED)
		send_order(attempt, (struct watchdog_message){ .kind = WATCHDOG_THAW, .lease = *lease });
}

static void
handle_kill(struct attempt *attempt, const struct watchdog_message *report)
{
	attempt->outcome.paused_seconds = (double)report->paused_ms / 1000;
	/* The runner's own alarm may have killed the attempt already, without seeing this process. */
	if (report->pid)
		log_warning("task %s: cannot be paused, because process %d is outside its cgroup", attempt->id,
		    (int)report->pid);
	if (report->kind == WATCHDOG_KILLED)
		kill_processes(attempt, STOP_KILLED);
	else if (attempt->state.phase == ATTEMPT_PAUSED && !report->pid)
		attempt_fence(attempt, "paused for longer than --pause-limit");
	else
		fence_for_lease(attempt);
}

void
attempt_on_report(struct attempt *attempt, const struct watchdog_message *report)
{
	assert(attempt->main.pid && attempt->state.phase != ATTEMPT_ENDED);
	switch (report->kind) {
	case WATCHDOG_TIMEOUT:
		attempt_state_impose(&attempt->state,
		    (struct verdict){ VERDICT_IF_KILLED, STATE_TIMEOUT, END_TIME_LIMIT });
		/* Check whether the task still runs: if the runner was delayed, it may have ended before its limit. */
		if (main_process_runs(attempt))
			attempt_stop(attempt, STATE_TIMEOUT, END_TIME_LIMIT, -1);
		else if (attempt_state_is_waiting(&attempt->state))
			stop_background(attempt, true);
		break;
	case WATCHDOG_PAUSED:
		handle_pause(attempt);
		break;
	case WATCHDOG_RESUMED:
		handle_resume(attempt, report);
		break;
	case WATCHDOG_LIMIT_SET:
		handle_limit_set(attempt, report->time_limit_ms, report->at_ms);
		break;
	case WATCHDOG_LIMIT_REFUSED:
		attempt->outcome.limit.refused = true;
		notify_host(attempt, NEWS_MESSAGE);
		break;
	case WATCHDOG_KILLED:
	case WATCHDOG_FENCED:
		handle_kill(attempt, report);
		break;
	default:
		assert(report->kind == WATCHDOG_PONG);
		if (attempt->state.phase == ATTEMPT_CONFIRMING)
			collect_results(attempt);
		break;
	}
}

/* ---- timeouts ---- */

/* Kills a child that is still blocked on its working directory or output file, probably on a hung mount. */
static void
check_blocked_start(struct attempt *attempt)
{
	const struct spawn_error *error = attempt->main.error;

	if (error->error || clock_boot_seconds() <= attempt->main.started + CHDIR_MAX_S)
		return;
	if (error->stage == SPAWN_CHDIR && !task_own_directory(&attempt->spec))
		attempt_stop(attempt, STATE_LOST, END_SPAWN_FAILED, 0);
	else if (error->stage == SPAWN_CHDIR || error->stage == SPAWN_OUTPUT)
		attempt_stop(attempt, STATE_LOST, END_UNAVAILABLE, 0);
}

void
attempt_poll(struct attempt *attempt)
{
	if (attempt_state_has_main(&attempt->state) && attempt->state.stop < STOP_KILLED)
		check_blocked_start(attempt);
	if (attempt->staging)
		staging_poll(attempt->staging);
	if (attempt_state_is_waiting(&attempt->state) && attempt->state.polls >= QUIET_WAIT_POLLS &&
	    !attempt->background_message)
		announce_wait(attempt);
	const enum attempt_action action = attempt_state_poll(&attempt->state);
	switch (action) {
	case ACTION_RESTORE_MARKS:
		free(find_strays(attempt, STRAYS_POSSIBLE).pids);
		break;
	case ACTION_STOP_BACKGROUND:
		stop_background(attempt, false);
		break;
	case ACTION_CHECK_DISK:
		notify_host(attempt, NEWS_SLOW_DISK);
		break;
	case ACTION_END:
		attempt_outcome_refuse(attempt, END_UNAVAILABLE,
		    attempt->spec.secrets ? "reading its secrets or creating its files has timed out"
					  : "creating its files in the state directory has timed out");
		end_attempt(attempt);
		break;
	case ACTION_TERMINATE_GROUP:
		if (attempt->termination && termination_cancel_group(attempt->termination))
			terminate_group(attempt);
		break;
	case ACTION_KILL:
		kill_processes(attempt, STOP_KILLED);
		break;
	case ACTION_REPORT_UNKILLABLE:
		log_error("task %s: a process is still running after SIGKILL; the task cannot end until it exits",
		    attempt->id);
		notify_host(attempt, NEWS_UNKILLABLE);
		break;
	case ACTION_PACK:
		attempt_start_packing(attempt, on_packed);
		break;
	case ACTION_ABANDON_OUTPUT:
		log_warning("task %s: writing its output has timed out; the output is incomplete", attempt->id);
		attempt->output = OUTPUT_LOST;
		end_attempt(attempt);
		break;
	default:
		assert(action == ACTION_NONE);
	}
}
