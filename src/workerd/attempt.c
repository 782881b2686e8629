/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt.c: starts, warns, stops and evaluates one attempt; see attempt.h.
 */
#include "config.h"

#include "io/timer.h"
#include "workerd/attempt.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "core/limits.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"
#include "io/cgroup.h"
#include "io/clock.h"
#include "io/process.h"
#include "io/spawn.h"
#include "workerd/container.h"
#include "workerd/environment.h"
#include "workerd/gpus.h"
#include "workerd/secrets.h"
#include "workerd/task_io.h"
#include "workerd/terminate.h"
#include "workerd/transfer.h"
#include "workerd/users.h"
#include "workerd/watchdog_client.h"

/*
 * Timeouts in seconds. They are counted in calls of attempt_poll(), so that time during which the runner itself was
 * stalled does not count.
 */
#define TERMINATE_POLLS 2   /* after this, the thread that sends SIGTERM is assumed to be blocked */
#define SLOW_DISK_POLLS 2   /* after this, slow file operations trigger a check of the state directory */
#define PREPARE_POLLS 6     /* after this, the start is abandoned so that another worker can run the task */
#define FINISH_POLLS 11     /* after this, the result is reported without the rest of the output */
#define UNPACK_POLLS 60     /* timeout for unpacking sent files, which are at most 64 MiB */
#define PACK_POLLS 600      /* timeout for packing at most 1 GiB, possibly from a network file system */
#define UNKILLABLE_POLLS 60 /* a process that survives SIGKILL this long is blocked in the kernel */
/*
 * A margin that is added to a per-process memory limit. RLIMIT_DATA also counts writable pages that are never touched,
 * such as most of the stack of each thread.
 */
#define UNTOUCHED_MIB 128
#define REUSE_GROUP_SECONDS 0.1   /* a longer task gains nothing from reusing a cgroup */
#define CHDIR_MAX_S 30            /* timeout for entering the directory and opening --stdout and --stderr */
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
enter_phase(struct attempt *attempt, enum attempt_phase phase)
{
	attempt->phase = phase;
	attempt->polls = 0;
}

bool
attempt_is_alive(const struct attempt *attempt)
{
	return attempt->phase < ATTEMPT_FINISHING;
}

static void
abort_transfer(struct attempt *attempt)
{
	transfer_abort(attempt->transfer);
	attempt->transfer = NULL;
}

/* Sets the outcome of an attempt that never had a process, and moves it to ENDED. */
static void
end_without_process(struct attempt *attempt, enum task_state state, enum end_reason reason)
{
	struct outcome *outcome = &attempt->outcome;

	abort_transfer(attempt);
	task_io_abandon(attempt->io);
	attempt->io = NULL;
	enter_phase(attempt, ATTEMPT_ENDED);
	outcome->state = state;
	outcome->reason_code = reason;
	outcome->ended_wall_ms = clock_wall_ms();
	outcome->log_complete = true;
}

/*
 * Ends the attempt as lost because this machine cannot start it. The task can run elsewhere or later. See
 * classify_spawn_error() for the values of reason.
 */
static void
refuse_start(struct attempt *attempt, enum end_reason reason, const char *why)
{
	log_error("task %s: cannot start a process: %s", attempt->id, why);
	end_without_process(attempt, STATE_LOST, reason);
	attempt->not_started = true;
}

static void
on_delay_over(void *context)
{
	notify_host(context, NEWS_DUE);
}

bool
attempt_delay_end(struct attempt *attempt)
{
	if (!attempt->not_started)
		return false;
	attempt->delay = timer_new(attempt->host->base, on_delay_over, attempt);
	timer_set(attempt->delay, NOT_STARTED_DELAY_MS);
	return true;
}

/* ---- sent and returned files ---- */

static const char *
working_directory(const struct attempt *attempt)
{
	return attempt->spec.cwd ? attempt->spec.cwd : task_io_setup(attempt->io)->directory;
}

static bool
has_files_to_collect(const struct task_spec *spec)
{
	return spec->returns || spec->stdout_path || spec->stderr_path;
}

static mode_t
umask_of(const struct task_spec *spec)
{
	return spec->umask ? (mode_t)strtoul(spec->umask, NULL, 8) : 022;
}

/*
 * Returns the user and groups that a child must switch to, or NULL to keep the runner's. Tasks that run as root keep
 * the runner's, because some containers have no other user and even forbid setgroups(2).
 */
static const struct identity *
identity_of(const struct user *user)
{
	return user && user->identity.uid != 0 ? &user->identity : NULL;
}

/* Returns a message for the result, in the attempt's arena. why may contain any bytes. */
static const char *
describe_transfer_error(struct attempt *attempt, const char *what, const char *why)
{
	char text[TARBALL_MESSAGE_SIZE];

	utf8_copy(why, strlen(why), text, sizeof text);
	return arena_printf(&attempt->arena, "cannot %s on %s: %s", what, attempt->claim.worker, text);
}

/* Ends the packing of returned files and starts to finish the output. why is an error message, or NULL. */
static void
end_packing(struct attempt *attempt, const char *why)
{
	abort_transfer(attempt);
	if (why && attempt->spec.returns)
		attempt->return_error = describe_transfer_error(attempt, "return its files", why);
	attempt->polls = 0;
	task_io_finish(attempt->io);
}

static void
on_packed(void *context, const struct transfer_report *transfer)
{
	const struct tarball_report *report = &transfer->archive;
	struct attempt *attempt = context;
	char message[TARBALL_MESSAGE_SIZE];

	/* The message may name a file, and the task may have built that name from a secret. */
	memcpy(message, report->message, sizeof message);
	if (report->status == TARBALL_OK && report->left_out > 1)
		snprintf(message, sizeof message, "%.450s (and %u more)", report->message, report->left_out - 1);
	task_io_mask(attempt->io, message);
	attempt->transfer = NULL;
	task_io_add_tail(attempt->io, transfer->tail, transfer->tail_len, attempt->output_files[1] != NULL);
	attempt->outcome.files_bytes = report->bytes;
	attempt->outcome.files_crc32 = report->crc32;
	attempt->return_unmatched = report->status == TARBALL_OK && !report->left_out;
	end_packing(attempt, message[0] ? message : NULL);
}

/*
 * Starts packing the files that the task returns, if any, and after a failure reading the end of its output files. All
 * processes are gone, so the files no longer change. The task_io is finished afterwards.
 */
static void
pack_files(struct attempt *attempt)
{
	const bool runs_again = attempt->fenced || (attempt->stopping && attempt->stop_state == STATE_LOST);
	const bool reads_output = (attempt->status != 0 || attempt->stopping) && attempt->error->stage == SPAWN_EXEC &&
	    (attempt->output_files[0] || attempt->output_files[1]);

	if (!(attempt->spec.returns || reads_output) || attempt->error->error || (runs_again && attempt->status != 0)) {
		end_packing(attempt, NULL);
		return;
	}
	attempt->transfer = transfer_start(&(struct transfer_conf){
	    .directory = working_directory(attempt),
	    .collects = true,
	    .patterns = attempt->spec.returns,
	    .output_files = reads_output ? attempt->output_files : NULL,
	    .archive_fd = task_io_setup(attempt->io)->archive_fd,
	    .identity = attempt->identity,
	    .on_done = on_packed,
	    .context = attempt,
	});
	if (!attempt->transfer)
		end_packing(attempt, strerror(errno));
}

/* Marks the attempt as failed if its files or its result file could not be kept, even if its exit code was 0. */
static void
apply_return_error(struct attempt *attempt)
{
	struct outcome *outcome = &attempt->outcome;

	/* A command that failed is not expected to have written all its files, so keep its own error. */
	if (!attempt->return_error || (outcome->state != STATE_DONE && attempt->return_unmatched))
		return;
	outcome->files_incomplete = true;
	if (outcome->reason_code != END_NONE)
		return;
	outcome->state = STATE_FAILED;
	outcome->reason_code = END_RETURN_FAILED;
	outcome->reason = attempt->return_error;
}

/*
 * Marks a task for one worker as failed if it lost processes. It has probably restarted a daemon, which is now dead, so
 * a rolling run must not continue with the next machine.
 */
static void
apply_killed_orphans(struct attempt *attempt)
{
	struct outcome *outcome = &attempt->outcome;

	if (!attempt->fails_with_orphans || !outcome->orphans_killed || outcome->state != STATE_DONE)
		return;
	outcome->state = STATE_FAILED;
	outcome->reason_code = END_ORPHANS_KILLED;
}

/* ---- stopping ---- */

/* Signals the task's process group, or only the child if it has not created its group yet. */
static void
send_signal(const struct attempt *attempt, int number)
{
	if (kill(-attempt->pid, number) != 0 && errno == ESRCH)
		kill(attempt->pid, number);
}

static void
kill_processes(struct attempt *attempt)
{
	if (!attempt->killed)
		attempt->polls = 0;
	attempt->killed = true;
	attempt->paused = false;
	if (attempt->group[0])
		cgroup_kill(attempt->host->cgroup, attempt->group);
	if (attempt->phase == ATTEMPT_RUNNING)
		send_signal(attempt, SIGKILL);
	else
		notify_host(attempt, NEWS_KILLED);
}

static void
terminate_group(const struct attempt *attempt)
{
	if (attempt->phase != ATTEMPT_RUNNING)
		return;
	send_signal(attempt, SIGTERM);
	send_signal(attempt, SIGCONT);
}

static void
terminate_processes(struct attempt *attempt)
{
	if (attempt->terminated || attempt->killed)
		return;
	/*
	 * A container runtime forwards the signal. Signaling every process would deliver it several times, and would
	 * end the helpers that provide the container's file system during the grace period.
	 */
	if (attempt->in_container && attempt->phase == ATTEMPT_RUNNING) {
		attempt->terminated = true;
		attempt_send_signal(attempt, SIGTERM);
		return;
	}
	struct termination_conf conf = {
		.inc = attempt->host->inc,
		.mark = attempt->mark,
		.group = attempt->phase == ATTEMPT_RUNNING ? attempt->pid : 0,
		.members = attempt->group[0] ? cgroup_open_members(attempt->host->cgroup, attempt->group) : -1,
	};
	for (enum capture_stream stream = 0; stream < CAPTURE_STREAMS; stream++)
		conf.output_pipes[stream] = process_pipe(getpid(), task_io_setup(attempt->io)->fds[stream]);
	attempt->terminated = true;
	attempt->polls = 0;
	attempt->termination = termination_start(&conf);
	if (!attempt->termination)
		terminate_group(attempt);
}

/*
 * Orders the watchdog to kill all processes of the attempt after grace_ms. If it already has an earlier deadline, that
 * one remains in effect.
 */
static void
begin_grace(struct attempt *attempt, int64_t grace_ms)
{
	attempt->in_grace = true;
	send_order(attempt,
	    (struct watchdog_message){ .kind = WATCHDOG_STOP, .at_ms = clock_boot_ms() + grace_ms + (grace_ms > 0) });
	if (grace_ms == 0 || attempt->paused)
		kill_processes(attempt);
}

static void
set_stop_outcome(struct attempt *attempt, enum task_state state, enum end_reason reason)
{
	attempt->stop_state = state;
	attempt->stop_reason = reason;
}

void
attempt_stop(struct attempt *attempt, enum task_state state, enum end_reason reason, int64_t grace_ms)
{
	if (attempt->phase == ATTEMPT_PREPARING) {
		end_without_process(attempt, state, reason);
		notify_host(attempt, NEWS_ENDED);
		return;
	}
	/*
	 * A cancellation or an immediate kill aborts the packing of returned files. Other stops let it finish, which
	 * saves running the task again.
	 */
	if (attempt->transfer && (state == STATE_CANCELLED || grace_ms == 0)) {
		if (!attempt->stopping)
			set_stop_outcome(attempt, state, reason);
		attempt->stopping = true;
		end_packing(attempt, NULL);
	}
	if (!attempt_is_alive(attempt))
		return;
	if (!attempt->stopping && attempt->phase == ATTEMPT_RUNNING) {
		attempt->stopping = true;
		set_stop_outcome(attempt, state, reason);
	}
	begin_grace(attempt, grace_ms < 0 ? attempt->kill_grace_ms : grace_ms);
	terminate_processes(attempt);
}

static void
on_warn_timer(void *context)
{
	struct attempt *attempt = context;

	if (attempt->stop_due)
		attempt_stop(attempt, attempt->stop_state, attempt->stop_reason, -1);
	else
		attempt_warn(attempt, 0);
}

void
attempt_send_signal(struct attempt *attempt, int number)
{
	/* Only the main process gets the signal: its children may not handle it, and would die. */
	if (attempt->phase != ATTEMPT_RUNNING)
		log_warning("task %s: cannot send signal %d: its main process is not running", attempt->id, number);
	else if (kill(attempt->pid, number) != 0)
		log_warning("task %s: cannot send signal %d: %s", attempt->id, number, strerror(errno));
}

void
attempt_warn(struct attempt *attempt, int64_t left_ms)
{
	if (!attempt->warn_signal || attempt->phase > ATTEMPT_RUNNING || attempt->stopping ||
	    (attempt->warned && left_ms > 0))
		return;
	if (left_ms > attempt->warn_before_ms || attempt->phase == ATTEMPT_PREPARING) {
		int64_t in_ms = left_ms > attempt->warn_before_ms ? left_ms - attempt->warn_before_ms : 0;
		int64_t at_ms = clock_boot_ms() + in_ms;

		/* Both the time limit and a drain deadline can schedule a warning. The earlier one takes effect. */
		if (attempt->warn_at_ms == 0 || at_ms < attempt->warn_at_ms)
			attempt->warn_at_ms = at_ms;
		if (attempt->warn_at_ms == at_ms && attempt->phase == ATTEMPT_RUNNING)
			timer_set(attempt->warn_timer, in_ms);
		return;
	}
	attempt->warned = true;
	if (!attempt->stop_due)
		timer_stop(attempt->warn_timer);
	attempt_send_signal(attempt, attempt->warn_signal);
}

void
attempt_warn_of_drain(struct attempt *attempt, int64_t left_ms)
{
	attempt->drain_at_ms = clock_boot_ms() + left_ms;
	attempt_warn(attempt, left_ms);
}

void
attempt_stop_warned(struct attempt *attempt, enum task_state state, enum end_reason reason)
{
	if (!attempt->warn_signal || attempt->phase != ATTEMPT_RUNNING || attempt->stopping || attempt->paused) {
		attempt_stop(attempt, state, reason, -1);
		return;
	}
	if (attempt->stop_due)
		return;
	attempt_warn(attempt, 0);
	attempt->stop_due = true;
	set_stop_outcome(attempt, state, reason);
	timer_set(attempt->warn_timer, attempt->warn_before_ms);
	begin_grace(attempt, attempt->warn_before_ms + attempt->kill_grace_ms);
}

/* ---- outcome ---- */

/*
 * Classifies a failure to execute the command. END_SPAWN_FAILED is a problem of the worker that may affect every task.
 * END_UNAVAILABLE is a problem of this machine with a path of this task, such as a mount whose server is gone.
 * END_CANNOT_EXECUTE is a problem of the task, which would occur on any worker.
 */
static enum end_reason
classify_spawn_error(const struct attempt *attempt, const struct spawn_error *error)
{
	if (error->stage == SPAWN_SETUP || (error->stage == SPAWN_CHDIR && attempt->own_cwd))
		return END_SPAWN_FAILED;
	switch (error->error) {
	case EAGAIN:
		/*
		 * From execve(), this means that the task's user has too many processes. Other users are not affected.
		 */
		return error->stage == SPAWN_EXEC ? END_UNAVAILABLE : END_SPAWN_FAILED;
	case ENOMEM:
	case ENFILE:
	case EMFILE:
		return END_SPAWN_FAILED;
	case E2BIG:
	case EACCES:
	case EFAULT:
	case EINVAL:
	case EISDIR:
	case ELIBBAD:
	case ELOOP:
	case ENAMETOOLONG:
	case ENOENT:
	case ENOEXEC:
	case ENOTDIR:
	case EPERM:
	case ETXTBSY:
		return END_CANNOT_EXECUTE;
	case EDQUOT:
	case ENOSPC:
	case ENXIO:
	case EROFS:
		return error->stage == SPAWN_OUTPUT ? END_CANNOT_EXECUTE : END_UNAVAILABLE;
	default:
		return END_UNAVAILABLE;
	}
}

/* Returns advice to append to the message for a failed start, or "". */
static const char *
spawn_error_hint(const struct attempt *attempt, const struct spawn_error *error)
{
	if (error->stage == SPAWN_CHDIR)
		return "; create it, or choose another working directory";
	if (error->stage == SPAWN_NICE)
		return "; a negative value requires root, or LimitNICE= in the worker's service";
	if (error->stage == SPAWN_EXEC && error->error == ENOENT && !error->file_exists)
		return attempt->hint;
	if (error->stage == SPAWN_EXEC && error->error == EAGAIN)
		return "; the task's user has too many processes";
	return "";
}

/*
 * Sets the outcome after the child has failed to execute the program. The reason names the worker, because users read
 * it on another machine.
 */
static void
record_spawn_error(struct attempt *attempt)
{
	struct outcome *outcome = &attempt->outcome;
	const struct spawn_error *error = attempt->error;
	const char *hint = spawn_error_hint(attempt, error);
	char where[WORKER_NAME_MAX + 8], why[SPAWN_ERROR_TEXT_SIZE], text[sizeof attempt->reason];

	snprintf(where, sizeof where, " on %s", attempt->claim.worker);
	snprintf(text, sizeof text, "%s%s", spawn_error_text(error, where, why), hint);
	utf8_copy(text, strlen(text), attempt->reason, sizeof attempt->reason);
	outcome->reason_code = classify_spawn_error(attempt, error);
	outcome->reason = attempt->reason;
	attempt->failed_at = (int)error->stage;
	if (outcome->reason_code != END_CANNOT_EXECUTE) {
		log_error("task %s: cannot start: %s", attempt->id, attempt->reason);
		outcome->state = STATE_LOST;
		attempt->not_started = true;
		return;
	}
	outcome->state = STATE_FAILED;
	outcome->has_exit = true;
	outcome->exit_code = error->stage == SPAWN_EXEC && error->error == ENOENT ? 127 : 126;
}

/*
 * Returns whether the main process was killed by SIGKILL. A shell exits with 128 + SIGKILL instead if the signal
 * reaches its child first.
 */
static bool
died_of_sigkill(const struct attempt *attempt)
{
	const int status = attempt->status;

	return WIFSIGNALED(status) ? WTERMSIG(status) == SIGKILL : WEXITSTATUS(status) == 128 + SIGKILL;
}

static bool
tail_contains(const struct attempt *attempt, const char *text)
{
	return attempt->tail && memmem(attempt->tail, attempt->outcome.tail_len, text, strlen(text));
}

/*
 * Returns a possible cause of a failure, or NULL. It is guessed from the output, so it must not get a reason code or
 * influence any decision.
 */
static const char *
find_hint(struct attempt *attempt)
{
	const struct outcome *outcome = &attempt->outcome;
	const bool crashed = outcome->signal == SIGABRT || outcome->signal == SIGSEGV || outcome->signal == SIGTRAP;

	/* A shell or env(1) cannot find a program such as "python3\r". It prints the name literally, or in quotes. */
	if (outcome->exit_code == 127 &&
	    (tail_contains(attempt, "\r: ") || tail_contains(attempt, "\\r'") || tail_contains(attempt, "\\r\u2019")))
		return "possibly " SPAWN_CARRIAGE_RETURN;
	/* Under a per-process limit, allocations fail, and programs either crash or print a message about memory. */
	if (!attempt->process_memory_max ||
	    !(crashed || tail_contains(attempt, "emory") || tail_contains(attempt, "bad_alloc") ||
		tail_contains(attempt, " allocate ")))
		return NULL;
	snprintf(attempt->reason, sizeof attempt->reason,
	    "possibly out of memory: each process was limited to %llu MiB plus a margin of %d MiB; raise --mem",
	    (unsigned long long)(attempt->process_memory_max >> 20), UNTOUCHED_MIB);
	return attempt->reason;
}

static void
evaluate_exit(struct attempt *attempt)
{
	struct outcome *outcome = &attempt->outcome;
	int status = attempt->status;

	if (WIFEXITED(status)) {
		outcome->has_exit = true;
		outcome->exit_code = WEXITSTATUS(status);
	} else if (WIFSIGNALED(status)) {
		outcome->signal = WTERMSIG(status);
	}
	bool success = outcome->has_exit && outcome->exit_code == 0;
	if (attempt->stopping || (attempt->stop_due && !success)) {
		outcome->state = attempt->stop_state;
		outcome->reason_code = attempt->stop_reason;
	} else if ((attempt->timed_out || attempt->fenced) && died_of_sigkill(attempt)) {
		outcome->state = attempt->timed_out ? STATE_TIMEOUT : STATE_LOST;
		outcome->reason_code = attempt->timed_out ? END_TIME_LIMIT : END_LEASE_EXPIRED;
	} else {
		outcome->orphans_killed = attempt->orphan_count > 0;
		outcome->state = success ? STATE_DONE : STATE_FAILED;
		if (!success && attempt->out_of_memory)
			outcome->reason_code = END_OUT_OF_MEMORY;
		else if (!success)
			outcome->reason = find_hint(attempt);
	}
}

/* Completes the outcome once the output is finished and the watchdog has reported all that it did. */
static void
end_when_finished(struct attempt *attempt)
{
	struct outcome *outcome = &attempt->outcome;
	const struct spawn_error *error = attempt->error;

	if (attempt->phase != ATTEMPT_FINISHING || attempt->io || attempt->awaits_reports)
		return;
	if (!attempt->killed)
		attempt->orphan_count = 0; /* the orphaned processes exited by themselves */
	if (error->stage == SPAWN_SETUP && error->error == ETIME) {
		outcome->state = STATE_LOST;
		outcome->reason_code = END_LEASE_EXPIRED;
		outcome->started_wall_ms = 0;
	} else if (error->error && !attempt->stopping) {
		record_spawn_error(attempt);
	} else {
		evaluate_exit(attempt);
		apply_killed_orphans(attempt);
		apply_return_error(attempt);
	}
	arena_free(&attempt->spec_arena);
	spawn_release(attempt->error);
	attempt->error = NULL;
	outcome->ended_wall_ms = clock_wall_ms();
	outcome->run_seconds -= outcome->paused_seconds < outcome->run_seconds ? outcome->paused_seconds : 0;
	outcome->cpu_seconds = (double)(attempt->usage.ru_utime.tv_sec + attempt->usage.ru_stime.tv_sec) +
	    (double)(attempt->usage.ru_utime.tv_usec + attempt->usage.ru_stime.tv_usec) / 1e6;
	outcome->max_rss_bytes = (uint64_t)attempt->usage.ru_maxrss * 1024;
	outcome->message = attempt->message;
	enter_phase(attempt, ATTEMPT_ENDED);
	if (attempt->orphan_count)
		log_info("task %s: killed orphaned processes: %d", attempt->id, attempt->orphan_count);
	notify_host(attempt, NEWS_ENDED);
}

static void
copy_message(struct attempt *attempt)
{
	free(attempt->message);
	attempt->message = xstrdup(task_io_message(attempt->io));
}

static void
copy_result_file(struct attempt *attempt)
{
	const char *data;
	const ssize_t len = task_io_result_file(attempt->io, &data);

	if (len > 0 && len <= RESULT_FILE_BYTES && !data) {
		attempt->outcome.result_withheld_bytes = (uint32_t)len;
	} else if (len > 0 && len <= RESULT_FILE_BYTES) {
		attempt->outcome.result = arena_copy(&attempt->arena, data, (size_t)len);
		attempt->outcome.result_len = (size_t)len;
	} else if (len != 0) {
		attempt->return_unmatched = false;
		attempt->return_error = len < 0
		    ? "cannot read or store $ZKQ_RESULT_FILE"
		    : "it wrote more than 4096 bytes to $ZKQ_RESULT_FILE; use --return for larger results";
	}
}

static void
collect_output(struct attempt *attempt)
{
	const struct capture_result *captured = task_io_result(attempt->io);
	struct outcome *outcome = &attempt->outcome;

	if (captured->tail_len > 0) {
		outcome->tail = attempt->tail = xmemdup(captured->tail, captured->tail_len);
		outcome->tail_len = captured->tail_len;
	}
	outcome->tail_masked = captured->tail_masked;
	outcome->stdout_bytes = captured->bytes[CAPTURE_STDOUT];
	outcome->stderr_bytes = captured->bytes[CAPTURE_STDERR];
	outcome->dropped_bytes = captured->dropped;
	outcome->log_complete = captured->complete;
	attempt->output_lost = captured->error != 0;
	if (captured->error)
		log_warning("task %s: cannot write its output: %s", attempt->id, strerror(captured->error));
	copy_message(attempt);
	copy_result_file(attempt);
	attempt->io = NULL;
}

static void
abandon_output(struct attempt *attempt)
{
	log_warning("task %s: writing its output has timed out; the output is incomplete", attempt->id);
	task_io_abandon(attempt->io);
	attempt->io = NULL;
	attempt->output_lost = true;
	end_when_finished(attempt);
}

void
attempt_main_ended(struct attempt *attempt, bool success)
{
	/* The main process may be a shell that died of the warning signal, while the program that it ran continues. */
	if (attempt->warned && !success && !attempt->terminated) {
		begin_grace(attempt, attempt->kill_grace_ms);
		terminate_processes(attempt);
	}
	if (attempt->group[0])
		return;
	/* As long as the process is a zombie, the id of its group cannot be reused. */
	if (attempt->killed)
		kill(-attempt->pid, SIGKILL);
	send_order(attempt, (struct watchdog_message){ .kind = WATCHDOG_REAPING });
	watchdog_client_flush(attempt->host->watchdog);
}

void
attempt_reaped(struct attempt *attempt, int status, const struct rusage *usage)
{
	attempt->phase = ATTEMPT_CLEARING;
	attempt->status = status;
	attempt->usage = *usage;
	attempt->out_of_memory =
	    status != 0 && attempt->group[0] && cgroup_out_of_memory(attempt->host->cgroup, attempt->group);
	attempt->outcome.run_seconds = clock_boot_seconds() - attempt->started;
	if (attempt->warn_timer)
		timer_stop(attempt->warn_timer);
}

static int
count_members(const struct attempt *attempt)
{
	int members = cgroup_open_members(attempt->host->cgroup, attempt->group);
	int count = cgroup_each(members, NULL, NULL);

	close(members);
	return count;
}

/*
 * Returns whether a later task may use the attempt's cgroup. A short, successful task that was never signaled leaves
 * nothing in it that could affect the next one.
 */
static bool
can_reuse_group(const struct attempt *attempt)
{
	return attempt->group[0] && attempt->default_group && attempt->status == 0 && !attempt->in_grace &&
	    !attempt->killed && attempt->outcome.run_seconds < REUSE_GROUP_SECONDS &&
	    cgroup_is_unused(attempt->host->cgroup, attempt->group);
}

bool
attempt_clear(struct attempt *attempt)
{
	const bool reuse = attempt->orphans == 0 && can_reuse_group(attempt);
	const bool empty = reuse || !attempt->group[0] || cgroup_remove(attempt->host->cgroup, attempt->group);
	const bool had_orphans = attempt->in_grace && !attempt->stopping;

	if (!empty)
		attempt->orphans += count_members(attempt);
	if (attempt->orphans > 0 && !attempt->killed) {
		attempt->orphan_count = attempt->orphans;
		if (!attempt->terminated)
			begin_grace(attempt,
			    attempt->kill_grace_ms < ORPHAN_GRACE_MS ? attempt->kill_grace_ms : ORPHAN_GRACE_MS);
	}
	if (!empty || attempt->orphans > 0)
		return false;
	enter_phase(attempt, ATTEMPT_FINISHING);
	termination_end(attempt->termination);
	attempt->termination = NULL;
	pack_files(attempt);
	/*
	 * The cgroup is reused only after the watchdog's reply (WATCHDOG_RELEASED). Until then, the watchdog may still
	 * freeze or kill it on behalf of this attempt.
	 */
	send_order(attempt,
	    (struct watchdog_message){ .kind = WATCHDOG_REMOVE, .group = reuse ? attempt->group_number : 0 });
	/*
	 * The watchdog's report of a kill can arrive after the processes have died. Send a ping, whose reply follows
	 * all such reports, and wait for it before deciding the outcome.
	 */
	attempt->awaits_reports = (died_of_sigkill(attempt) || had_orphans) &&
	    send_order(attempt, (struct watchdog_message){ .kind = WATCHDOG_PING });
	return true;
}

/* ---- watchdog reports ---- */

static bool
main_process_runs(const struct attempt *attempt)
{
	siginfo_t info = { .si_pid = 0 };

	return attempt->phase == ATTEMPT_RUNNING &&
	    waitid(P_PID, (id_t)attempt->pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 && info.si_pid == 0;
}

static void
handle_pause(struct attempt *attempt)
{
	if (attempt->phase != ATTEMPT_RUNNING || attempt->killed)
		return;
	if (!attempt->paused)
		log_warning(
		    "task %s: paused: the lease is expiring because ZooKeeper is not responding; the task resumes "
		    "when its claim is confirmed",
		    attempt->id);
	attempt->paused = true;
	attempt->warn_at_ms = 0;
	if (attempt->warn_timer)
		timer_stop(attempt->warn_timer);
	notify_host(attempt, NEWS_PAUSED);
}

static void
handle_resume(struct attempt *attempt, const struct watchdog_message *report)
{
	const double paused_seconds = (double)report->paused_ms / 1000;

	log_info("task %s: resumed after %.1f s", attempt->id, paused_seconds - attempt->outcome.paused_seconds);
	attempt->outcome.paused_seconds = paused_seconds;
	attempt->paused = false;
	if (report->at_ms != INT64_MAX && report->at_ms > clock_boot_ms())
		attempt_warn(attempt, report->at_ms - clock_boot_ms());
	notify_host(attempt, NEWS_MESSAGE);
}

/* Records a new time limit and reschedules the warning signal. timeout_at_ms is when the limit ends, or INT64_MAX. */
static void
handle_limit_set(struct attempt *attempt, int64_t time_limit_ms, int64_t timeout_at_ms)
{
	const int64_t now_ms = clock_boot_ms();
	const int64_t end_ms = attempt->drain_at_ms > now_ms && attempt->drain_at_ms < timeout_at_ms
	    ? attempt->drain_at_ms
	    : timeout_at_ms;

	log_info("task %s: time limit changed to %.15g s", attempt->id, (double)time_limit_ms / 1000);
	attempt->outcome.limit = (struct limit_change){ .applied = true, .time_limit_ms = time_limit_ms };
	if (attempt->warn_timer && !attempt->stop_due && !attempt->paused) {
		timer_stop(attempt->warn_timer);
		attempt->warn_at_ms = 0;
		/*
		 * If the new limit leaves more than warn_before_ms, warn again, even if the task was warned of the old
		 * limit.
		 */
		attempt->warned &= end_ms - now_ms <= attempt->warn_before_ms;
		if (end_ms != INT64_MAX && end_ms > now_ms)
			attempt_warn(attempt, end_ms - now_ms);
	}
	notify_host(attempt, NEWS_MESSAGE);
}

void
attempt_set_limit(struct attempt *attempt, int64_t time_limit_ms)
{
	attempt->spec.time_limit_ms = time_limit_ms;
	if (attempt->phase == ATTEMPT_PREPARING) /* the watchdog receives the limit when the process starts */
		handle_limit_set(attempt, time_limit_ms, INT64_MAX);
	else if (attempt_is_alive(attempt))
		send_order(attempt,
		    (struct watchdog_message){ .kind = WATCHDOG_LIMIT, .time_limit_ms = time_limit_ms });
}

void
attempt_fence(struct attempt *attempt, const char *why)
{
	if (!attempt->fenced && !attempt->killed)
		log_warning("task %s: killed: %s", attempt->id, why);
	attempt->fenced = true;
	if (attempt_is_alive(attempt))
		begin_grace(attempt, 0);
	attempt->killed = true;
}

static void
handle_kill(struct attempt *attempt, const struct watchdog_message *report)
{
	attempt->outcome.paused_seconds = (double)report->paused_ms / 1000;
	if (report->kind == WATCHDOG_FENCED)
		attempt_fence(attempt, attempt->paused ? "paused for longer than --pause-limit" : ATTEMPT_LEASE_ENDED);
	else if (attempt_is_alive(attempt))
		kill_processes(attempt);
	attempt->killed = true;
}

void
attempt_on_report(struct attempt *attempt, const struct watchdog_message *report)
{
	switch (report->kind) {
	case WATCHDOG_TIMEOUT:
		/* Check whether the task still runs: if the runner was delayed, it may have ended before its limit. */
		attempt->timed_out = true;
		if (main_process_runs(attempt))
			attempt_stop(attempt, STATE_TIMEOUT, END_TIME_LIMIT, -1);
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
	default: /* WATCHDOG_PONG */
		attempt->awaits_reports = false;
		end_when_finished(attempt);
		break;
	}
}

void
attempt_thaw(struct attempt *attempt, const struct lease *lease)
{
	if (attempt->paused)
		send_order(attempt, (struct watchdog_message){ .kind = WATCHDOG_THAW, .lease = *lease });
}

/* ---- startup ---- */

/*
 * Limits the attempt's memory to the amount that the task requested, and sets its CPU weight. Without a cgroup limit,
 * the writable memory of each process is limited instead. The address space is not limited, because runtimes such as
 * Java reserve far more of it than they use.
 */
static void
limit_memory(struct attempt *attempt, struct spawn *request)
{
	static bool logged;
	uint64_t memory = (uint64_t)amount_of(&attempt->grant.need.resources, MEMORY);
	int64_t share = attempt->grant.need.slots;

	/*
	 * The scheduler ignores niceness between cgroups, so convert it to a weight. As within a cgroup, each step of
	 * niceness changes the share by a factor of 1.25.
	 */
	for (int step = request->nice; step != 0; step += step < 0 ? 1 : -1)
		share = step < 0 ? share * 5 / 4 : share * 4 / 5;
	if (attempt->group[0] && cgroup_limit(attempt->host->cgroup, attempt->group, memory, share))
		return;
	if (!memory)
		return;
	attempt->process_memory_max = memory;
	request->memory_max = memory + ((uint64_t)UNTOUCHED_MIB << 20);
	request->environ = environment_add_memory_limit(&attempt->arena, request->environ, memory);
	if (!logged)
		log_info(
		    "runner: the cgroup memory controller is unavailable; limiting the memory of each process instead");
	logged = true;
}

static void
create_cgroup(struct attempt *attempt, struct spawn *request)
{
	const struct need *need = &attempt->grant.need;

	if (!attempt->host->cgroup)
		return;
	attempt->default_group = !amount_of(&need->resources, MEMORY) && need->slots == UNIT && request->nice == 0;
	attempt->group_number = cgroup_next_number(attempt->host->cgroup, attempt->default_group);
	snprintf(attempt->group, sizeof attempt->group, "%llu", (unsigned long long)attempt->group_number);
	request->cgroup_fd = cgroup_create_child(attempt->host->cgroup, attempt->group);
	/* The task can run without a cgroup. Its orphaned processes are then found by their mark (io/process.h). */
	if (request->cgroup_fd < 0) {
		log_warning("task %s: cannot create its cgroup: %s", attempt->id, strerror(errno));
		attempt->group[0] = '\0';
		attempt->group_number = 0;
	}
}

/* The watchdog must know the attempt before it has a process, so that no delay lets it run without deadlines. */
static bool
register_with_watchdog(const struct attempt *attempt)
{
	return send_order(attempt,
		   (struct watchdog_message){
		       .kind = WATCHDOG_ADD,
		       .exclusive = attempt->exclusive,
		       .group = attempt->group_number,
		       .lease = attempt->host->lease,
		       .at_ms = clock_boot_ms() + 1, /* rounded up */
		       .time_limit_ms = attempt->spec.time_limit_ms,
		       .grace_ms = attempt->kill_grace_ms,
		   }) &&
	    watchdog_client_flush(attempt->host->watchdog);
}

static void
choose_output_files(struct attempt *attempt, struct spawn *request)
{
	const struct node *claim = &attempt->claim;
	const struct task_id id = task_id_of(claim->queue, claim->seg, claim->task.token);

	task_output_files(&attempt->spec_arena, &attempt->spec, &id, claim->run, request->cwd, attempt->output_files);
	memcpy(request->output_paths, attempt->output_files, sizeof request->output_paths);
	if (attempt->spec.restart)
		request->existing_output = SPAWN_APPEND;
	else if (claim->run > 1 || attempt->spec.retry_of)
		request->existing_output = SPAWN_RENAME;
}

/* Starts the task's main process. Returns 0, or -1 with errno, which is ESRCH if there is no watchdog. */
static int
spawn_task(struct attempt *attempt, const struct user *user, const char *const *environment, const char *path)
{
	const struct attempt_host *host = attempt->host;
	const struct task_spec *spec = &attempt->spec;
	const char *work_dir = host->work_dir, *home = user ? user->home : "/", *cwd = working_directory(attempt);
	const char *default_cwd = work_dir[0] ? work_dir : home;
	struct spawn request = {
		.argv = spec->argv,
		.environ = environment,
		.path = path,
		.cwd = cwd ? cwd : default_cwd,
		.in = spawn_input(spec->input, spec->input ? spec->input_len : 0),
		.out = task_io_setup(attempt->io)->fds[CAPTURE_STDOUT],
		.err = task_io_setup(attempt->io)->fds[CAPTURE_STDERR],
		.cgroup_fd = -1,
		.make_cwd = !cwd && work_dir[0] && !user,
		.may_lack_cwd = !cwd && !work_dir[0],
		.task = true,
		.mark = attempt->mark,
		.start_by_ms = attempt->start_by_ms,
		.dies_with_parent = true,
		.nice = spec->nice,
		.umask = umask_of(spec),
		.identity = identity_of(user),
	};

	if (request.in < 0)
		return -1;
	attempt->own_cwd = !spec->cwd;
	choose_output_files(attempt, &request);
	create_cgroup(attempt, &request);
	limit_memory(attempt, &request);
	/*
	 * A process started through sudo(8) survives the runner, and only a cgroup can find it. So forbid gaining
	 * privileges if the attempt has no cgroup.
	 */
	request.no_new_privileges = user && user->identity.uid != 0 && !attempt->group[0];
	attempt->only_uid = request.no_new_privileges ? user->identity.uid : (uid_t)-1;
	attempt->started = clock_boot_seconds();
	const bool watched = register_with_watchdog(attempt);
	const pid_t pid = watched ? spawn(&request, &attempt->error) : -1;
	const int error = watched ? errno : ESRCH;
	close(request.in);
	if (request.cgroup_fd >= 0)
		close(request.cgroup_fd);
	if (pid > 0) {
		attempt->pid = pid;
		send_order(attempt,
		    (struct watchdog_message){
			.kind = WATCHDOG_STARTED, .pid = pid, .pause_limit_ms = spec->pause_limit_ms });
		return 0;
	}
	send_order(attempt, (struct watchdog_message){ .kind = WATCHDOG_REMOVE });
	if (attempt->group[0])
		cgroup_remove(host->cgroup, attempt->group);
	errno = error;
	return -1;
}

/*
 * Returns advice for a program that was not found. Users often expect a shell to parse the command, or the task to
 * start in their current directory.
 */
static const char *
not_found_hint(const char *program)
{
	if (strchr(program, ' '))
		return "; use --shell to run a command line";
	if (!strchr(program, '/'))
		return "; check PATH, or use the full path";
	return program[0] != '/' ? "; use --send, or set the working directory" : "";
}

/* Finds the user that the task runs as. Returns false after ending the attempt if there is none. */
static bool
find_user(struct attempt *attempt, const struct user **user)
{
	const char *why;

	*user = NULL;
	if (!attempt->host->users || users_get_for_queue(attempt->host->users, attempt->claim.queue, user, &why))
		return true;
	/* The queue cannot be served here: the leader's data is stale, or the claim was written by hand. */
	log_warning("task %s: not started, queue %s: %s", attempt->id, attempt->claim.queue, why);
	end_without_process(attempt, STATE_LOST, END_UNAVAILABLE);
	attempt->not_started = true;
	return false;
}

static void
fail_to_spawn(struct attempt *attempt, int error)
{
	if (error == ESRCH)
		refuse_start(attempt, END_UNAVAILABLE, "the watchdog is being restarted");
	else
		refuse_start(attempt, END_SPAWN_FAILED, strerror(error));
	attempt->failed_at = attempt->started > 0 ? SPAWN_FORK : SPAWN_SETUP;
}

/* Adds secrets, GPUs and the container to the environment and command. Returns false after ending the attempt. */
static bool
apply_features(struct attempt *attempt, const char *const **environment)
{
	const struct task_io_setup *setup = task_io_setup(attempt->io);
	struct task_spec *spec = &attempt->spec;
	struct arena *arena = &attempt->spec_arena;

	if (setup->secret_error) {
		log_error("task %s: %s", attempt->id, setup->secret_error);
		attempt->outcome.reason =
		    arena_printf(&attempt->arena, "worker %s %s", attempt->claim.worker, setup->secret_error);
		attempt->outcome.has_exit = true;
		attempt->outcome.exit_code = 126;
		end_without_process(attempt, STATE_FAILED, END_CANNOT_EXECUTE);
		return false;
	}
	if (setup->secret_variables)
		*environment = environment_override(arena, *environment, setup->secret_variables);
	if (attempt->has_gpus)
		*environment = environment_override(arena, *environment, gpus_variables(arena, &attempt->grant));
	if (!spec->image)
		return true;
	/*
	 * The leader assigns such a task only to a worker with an image-command, but the configuration may have been
	 * reloaded since.
	 */
	const char *image_command = users_settings(attempt->host->users, attempt->claim.queue)->image_command;
	if (!image_command) {
		refuse_start(attempt, END_UNAVAILABLE, "this worker has no image-command for its queue");
		return false;
	}
	*environment = environment_add_names(arena, *environment, spec->env);
	*environment = environment_override(arena, *environment,
	    (const char *[]){ arena_printf(arena, "ZKQ_IMAGE=%s", spec->image), NULL });
	spec->argv = container_command(arena, image_command, spec->image, spec->argv);
	attempt->in_container = true;
	return true;
}

/* Copies the identity, because a reload may change the queue's user before the returned files are packed. */
static void
copy_identity(struct attempt *attempt, const struct identity *identity)
{
	struct arena *arena = &attempt->spec_arena;
	struct identity *copy = arena_alloc(arena, sizeof *copy);
	gid_t *groups = arena_alloc(arena, (size_t)identity->group_count * sizeof *groups + 1);

	for (int i = 0; i < identity->group_count; i++)
		groups[i] = identity->groups[i];
	*copy = *identity;
	copy->groups = groups;
	attempt->identity = copy;
}

/* Starts the process once the pipes and all files exist. Leaves the attempt RUNNING or ENDED. */
static void
start_process(struct attempt *attempt)
{
	const struct task_io_setup *setup = task_io_setup(attempt->io);
	const struct task_spec *spec = &attempt->spec;
	const struct user *user;
	const char *path;

	if (!find_user(attempt, &user))
		return;
	/* Casting away const is safe, because the decoder has allocated argv in spec_arena. */
	if (spec->script && spec->cwd)
		((const char **)spec->argv)[0] =
		    arena_printf(&attempt->spec_arena, "%s/%s", setup->directory, spec->argv[0]);
	const char *const *environment =
	    environment_build(&attempt->spec_arena, &attempt->claim, &attempt->grant, spec, user, setup, &path);
	attempt->hint = not_found_hint(spec->argv[0]);
	if (!apply_features(attempt, &environment))
		return;
	if (spawn_task(attempt, user, environment, path) != 0) {
		fail_to_spawn(attempt, errno);
		return;
	}
	enter_phase(attempt, ATTEMPT_RUNNING);
	attempt->outcome.started_wall_ms = clock_wall_ms();
	if (attempt->warn_at_ms)
		timer_set(attempt->warn_timer,
		    attempt->warn_at_ms > clock_boot_ms() ? attempt->warn_at_ms - clock_boot_ms() : 0);
	if (spec->time_limit_ms > 0)
		attempt_warn(attempt, spec->time_limit_ms);
}

/* Notifies the host that PREPARING is over, and frees the task's spec unless it is needed to collect files. */
static void
report_start(struct attempt *attempt)
{
	if (!has_files_to_collect(&attempt->spec)) {
		arena_free(&attempt->spec_arena);
		attempt->spec = (struct task_spec){ .noop = false };
	}
	notify_host(attempt, attempt->phase == ATTEMPT_RUNNING ? NEWS_STARTED : NEWS_ENDED);
}

static void
on_unpacked(void *context, const struct transfer_report *transfer)
{
	const struct tarball_report *report = &transfer->archive;
	struct attempt *attempt = context;

	attempt->transfer = NULL;
	if (report->status == TARBALL_OK) {
		start_process(attempt);
	} else {
		attempt->outcome.reason = describe_transfer_error(attempt, "unpack its files", report->message);
		if (report->status == TARBALL_FAILED)
			refuse_start(attempt, END_UNAVAILABLE, attempt->outcome.reason);
		else
			end_without_process(attempt, STATE_FAILED, END_INVALID);
	}
	report_start(attempt);
}

/* Starts a transfer that unpacks the sent files. Returns false with errno. */
static bool
unpack_files(struct attempt *attempt)
{
	const int fd = spawn_input(attempt->spec.files, attempt->spec.files_len);

	if (fd < 0)
		return false;
	attempt->transfer = transfer_start(&(struct transfer_conf){
	    .directory = task_io_setup(attempt->io)->directory,
	    .archive_fd = fd,
	    .identity = attempt->identity,
	    .umask = umask_of(&attempt->spec) & ~(mode_t)S_IRWXU,
	    .on_done = on_unpacked,
	    .context = attempt,
	});
	close(fd);
	return attempt->transfer != NULL;
}

static void
on_io_ready(struct attempt *attempt)
{
	const int error = task_io_setup(attempt->io)->error;

	if (error)
		fail_to_spawn(attempt, error);
	else if (!attempt->spec.files)
		start_process(attempt);
	else if (!unpack_files(attempt))
		fail_to_spawn(attempt, errno);
	if (!attempt->transfer)
		report_start(attempt);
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
		collect_output(attempt);
		end_when_finished(attempt);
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
	return true;
}

static void
prepare(struct attempt *attempt, const struct message *message)
{
	const struct attempt_host *host = attempt->host;
	const struct task_spec *spec = &message->start.spec;
	struct task_io_conf conf = {
		.logs_fd = host->logs_fd,
		.scratch_fd = host->scratch_fd,
		.scratch_path = host->scratch_path,
		.inc = host->inc,
		.needs_directory = spec->files || (spec->returns && !spec->cwd),
		.returns_files = spec->returns != NULL,
		.id = attempt->id,
		.run = attempt->claim.run,
		.service = spec->restart != NULL,
		.on_event = on_io_event,
		.context = attempt,
	};

	if (!find_user(attempt, &conf.user))
		return;
	if ((spec->files || has_files_to_collect(spec)) && identity_of(conf.user))
		copy_identity(attempt, identity_of(conf.user));
	/*
	 * An exclusive task must start before the current lease ends. A later lease is no proof that the task is still
	 * ours: the leader may have revoked the claim, and the worker registered again.
	 */
	attempt->start_by_ms = attempt->exclusive ? host->lease.kill_by_ms : 0;
	attempt->kill_grace_ms = spec->kill_grace_ms >= 0 ? spec->kill_grace_ms : KILL_GRACE_MS;
	attempt->fails_with_orphans = spec->when.on != NULL;
	attempt->has_gpus = message->start.has_gpus;
	attempt->warn_signal = spec->warn_signal;
	attempt->warn_before_ms = spec->warn_before_ms;
	if (spec->warn_signal)
		attempt->warn_timer = timer_new(host->base, on_warn_timer, attempt);
	if (!copy_spec(attempt, message))
		fail_to_spawn(attempt, EINVAL);
	else if (spec->secrets &&
	    !(conf.secrets = secrets_select(users_settings(host->users, attempt->claim.queue)->secrets, spec->secrets)))
		refuse_start(attempt, END_UNAVAILABLE,
		    "one of its secrets is not configured for its queue on this worker");
	else if (!(attempt->io = task_io_open(host->base, &conf)))
		fail_to_spawn(attempt, errno);
	attempt->prepared = attempt->phase == ATTEMPT_PREPARING;
}

static void
copy_grant(struct attempt *attempt, const struct grant *grant)
{
	static const struct grant one = { .need.slots = UNIT };

	attempt->grant = grant ? *grant : one;
	for (int i = 0; i < attempt->grant.need.resources.count; i++)
		attempt->grant.units[i] = arena_string(&attempt->arena, attempt->grant.units[i]);
}

struct attempt *
attempt_new(const struct attempt_host *host, const struct message *message)
{
	struct attempt *attempt = xcalloc(1, sizeof *attempt);
	const struct node *claim = &message->start.claim;
	const struct task_spec *spec = &message->start.spec;
	const struct task_id id = task_id_of(claim->queue, claim->seg, claim->task.token);

	attempt->host = host;
	attempt->failed_at = SPAWN_STAGES;
	attempt->claim = *claim;
	id_write(&id, attempt->id);
	attempt->mark = process_mark(claim->inc, claim->n);
	attempt->exclusive = message->start.exclusive;
	copy_grant(attempt, message->start.grant);
	if (message->start.invalid) {
		end_without_process(attempt, STATE_FAILED, END_INVALID);
		attempt->outcome.reason = arena_string(&attempt->arena, message->start.invalid);
	} else if (attempt->exclusive && !lease_holds(&host->lease, clock_boot_ms())) {
		end_without_process(attempt, STATE_LOST, END_LEASE_EXPIRED);
	} else if (spec->noop || !spec->argv) {
		end_without_process(attempt, STATE_DONE, END_NONE);
		attempt->outcome.has_exit = true;
		attempt->outcome.started_wall_ms = attempt->outcome.ended_wall_ms;
	} else {
		prepare(attempt, message);
	}
	return attempt;
}

void
attempt_free(struct attempt *attempt)
{
	if (!attempt)
		return;
	timer_free(attempt->delay);
	timer_free(attempt->warn_timer);
	abort_transfer(attempt);
	task_io_abandon(attempt->io);
	termination_end(attempt->termination);
	spawn_release(attempt->error);
	arena_free(&attempt->spec_arena);
	arena_free(&attempt->arena);
	free(attempt->message);
	free(attempt->tail);
	free(attempt);
}

/* ---- timeouts ---- */

static void
poll_processes(struct attempt *attempt)
{
	const enum spawn_stage stage = attempt->error->stage;

	/* The child is still blocked on its working directory or output file, probably on a hung mount. */
	if ((stage == SPAWN_CHDIR || stage == SPAWN_OUTPUT) && !attempt->error->error && !attempt->killed &&
	    clock_boot_seconds() > attempt->started + CHDIR_MAX_S)
		attempt_stop(attempt, STATE_LOST,
		    stage == SPAWN_CHDIR && attempt->own_cwd ? END_SPAWN_FAILED : END_UNAVAILABLE, 0);
	if (attempt->termination && attempt->polls >= TERMINATE_POLLS && termination_cancel_group(attempt->termination))
		terminate_group(attempt);
	if (!attempt->killed)
		return;
	kill_processes(attempt);
	if (attempt->polls == UNKILLABLE_POLLS) {
		attempt->unkillable = true;
		log_error("task %s: a process is still running after SIGKILL; the task cannot end until it exits",
		    attempt->id);
		notify_host(attempt, NEWS_UNKILLABLE);
	}
}

static void
poll_transfer(struct attempt *attempt)
{
	if (attempt->phase == ATTEMPT_FINISHING &&
	    attempt->polls >= (attempt->spec.returns ? PACK_POLLS : FINISH_POLLS)) {
		end_packing(attempt, "reading them has timed out");
	} else if (attempt->phase == ATTEMPT_PREPARING && attempt->polls >= UNPACK_POLLS) {
		refuse_start(attempt, END_UNAVAILABLE, "unpacking its files has timed out");
		notify_host(attempt, NEWS_ENDED);
	}
}

void
attempt_poll(struct attempt *attempt)
{
	attempt->polls++;
	if (attempt->phase == ATTEMPT_RUNNING || attempt->phase == ATTEMPT_CLEARING) {
		poll_processes(attempt);
	} else if (attempt->transfer) {
		poll_transfer(attempt);
	} else if (attempt->io && attempt->polls == SLOW_DISK_POLLS) {
		notify_host(attempt, NEWS_SLOW_DISK);
	} else if (attempt->phase == ATTEMPT_PREPARING && attempt->polls == PREPARE_POLLS) {
		refuse_start(attempt, END_UNAVAILABLE,
		    attempt->spec.secrets ? "reading its secrets or creating its files has timed out"
					  : "creating its files in the state directory has timed out");
		notify_host(attempt, NEWS_ENDED);
	} else if (attempt->io && attempt->polls == FINISH_POLLS) {
		abandon_output(attempt);
	}
}
