/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt_outcome.c: evaluates how an attempt ended; see attempt_outcome.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/attempt_outcome.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "base/log.h"
#include "codec/shell_text.h"
#include "core/model/limits.h"
#include "core/util/alloc.h"
#include "core/util/utf8.h"
#include "workerd/root/runner/attempt/task_io.h"
#include "workerd/root/runner/attempt/transfer_client.h"

#define MASKED_SIZE 400 /* a sentence with a long path */
#define HINT_SIZE 80    /* room for the longest advice of spawn_error_hint() */

void
attempt_outcome_set(struct attempt *attempt, enum task_state state, enum end_reason reason)
{
	assert(attempt->state.phase != ATTEMPT_ENDED);
	attempt->outcome.state = state;
	attempt->outcome.reason_code = reason;
}

void
attempt_outcome_refuse(struct attempt *attempt, enum end_reason reason, const char *why)
{
	assert(!attempt->main.pid && (reason == END_SPAWN_FAILED || reason == END_UNAVAILABLE));
	log_error("task %s: cannot start a process: %s", attempt->id, why);
	attempt_outcome_set(attempt, STATE_LOST, reason);
}

void
attempt_outcome_refuse_errno(struct attempt *attempt, enum spawn_stage stage, int error)
{
	attempt_outcome_refuse(attempt, END_SPAWN_FAILED, strerror(error));
	attempt->failed_at = (int)stage;
}

bool
attempt_outcome_is_refusal(const struct attempt *attempt)
{
	assert(attempt->state.phase == ATTEMPT_ENDED);
	return attempt->outcome.reason_code == END_SPAWN_FAILED || attempt->outcome.reason_code == END_UNAVAILABLE;
}

/* ---- commands that could not be executed ---- */

/*
 * Classifies a failure to execute the command. END_SPAWN_FAILED is a problem of the worker that may affect every task.
 * END_UNAVAILABLE is a problem of this machine with a path of this task, such as a mount whose server is gone.
 * END_CANNOT_EXECUTE is a problem of the task, which would occur on any worker.
 */
static enum end_reason
classify_spawn_error(const struct attempt *attempt, const struct spawn_error *error)
{
	if (error->stage == SPAWN_SETUP || (error->stage == SPAWN_CHDIR && !task_own_directory(&attempt->spec)))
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

/* Returns advice to append to the message for a failed start, or "". */
static const char *
spawn_error_hint(const struct attempt *attempt, const struct spawn_error *error)
{
	if (error->stage == SPAWN_CHDIR)
		return "; create it, or choose another working directory";
	if (error->stage == SPAWN_NICE)
		return "; a negative value requires root, or LimitNICE= in the worker's service";
	if (error->stage == SPAWN_EXEC && error->error == ENOENT && !error->file_exists)
		return not_found_hint(attempt->spec.argv[0]);
	if (error->stage == SPAWN_EXEC && error->is_noexec)
		return "; move the program, or for a sent one, the worker's --state-dir";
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
	const struct spawn_error *error = attempt->main.error;
	const char *hint = spawn_error_hint(attempt, error);
	char where[WORKER_NAME_MAX + 8], why[SPAWN_ERROR_TEXT_SIZE], text[sizeof why + HINT_SIZE];
	char *reason = arena_alloc(&attempt->arena, sizeof text);

	snprintf(where, sizeof where, " on %s", attempt->claim.worker);
	snprintf(text, sizeof text, "%s%s", spawn_error_text(error, where, why), hint);
	utf8_copy(text, strlen(text), reason, sizeof text);
	outcome->reason_code = classify_spawn_error(attempt, error);
	outcome->reason = reason;
	attempt->failed_at = (int)error->stage;
	if (outcome->reason_code != END_CANNOT_EXECUTE) {
		log_error("task %s: cannot start: %s", attempt->id, reason);
		outcome->state = STATE_LOST;
		return;
	}
	outcome->state = STATE_FAILED;
	outcome->has_exit = true;
	outcome->exit_code = error->stage == SPAWN_EXEC && error->error == ENOENT ? 127 : 126;
}

/* ---- exit status ---- */

/* A task that has lost a process to the OOM killer may have drawn a wrong conclusion, so its exit is a failure. */
static bool
has_nothing_to_do(const struct attempt *attempt)
{
	return attempt->spec.skip_on && attempt->outcome.has_exit &&
	    attempt->outcome.exit_code == attempt->spec.skip_on && !attempt->main.out_of_memory;
}

void
attempt_outcome_name_background(struct attempt *attempt, const char *names, bool is_at_limit, bool is_requested)
{
	const char *remedy = is_at_limit ? "raise the limit and add --orphans=wait" : "add --orphans=wait";

	attempt->outcome.reason = arena_printf(&attempt->arena,
	    "its command succeeded, but background processes (%s) still ran %s, and were killed; %s, or --orphans=kill "
	    "if their work does not matter",
	    names, is_at_limit ? "at the time limit" : "two minutes later", is_requested ? "raise the limit" : remedy);
}

static void
evaluate_exit(struct attempt *attempt)
{
	struct outcome *outcome = &attempt->outcome;
	const int status = attempt->main.status;
	const struct verdict *verdict = attempt_state_verdict(&attempt->state, status);

	if (WIFEXITED(status)) {
		outcome->has_exit = true;
		outcome->exit_code = WEXITSTATUS(status);
	} else if (WIFSIGNALED(status)) {
		outcome->signal = WTERMSIG(status);
	}
	outcome->orphans_killed = !verdict && attempt->orphan_count > 0;
	if (verdict) {
		attempt_outcome_set(attempt, verdict->state, verdict->reason);
	} else if (has_nothing_to_do(attempt)) {
		attempt_outcome_set(attempt, STATE_SKIPPED, END_NOTHING_TO_DO);
	} else if (status != 0) {
		attempt_outcome_set(attempt, STATE_FAILED, attempt->main.out_of_memory ? END_OUT_OF_MEMORY : END_NONE);
	} else if (outcome->orphans_killed && attempt->spec.when.on) {
		/*
		 * A task for one worker has probably restarted a daemon, which is now dead, so a rolling run must not
		 * continue with the next machine.
		 */
		attempt_outcome_set(attempt, STATE_FAILED, END_ORPHANS_KILLED);
	} else {
		attempt_outcome_set(attempt, STATE_DONE, END_NONE);
	}
}

void
attempt_outcome_evaluate(struct attempt *attempt)
{
	const struct spawn_error *error = attempt->main.error;

	assert(error && attempt->state.phase >= ATTEMPT_CLEARING);
	if (error->stage == SPAWN_SETUP && error->error == ETIME) {
		attempt_outcome_set(attempt, STATE_LOST, END_LEASE_EXPIRED);
		attempt->outcome.started_wall_ms = 0;
	} else if (error->error && attempt->state.verdict.condition != VERDICT_ALWAYS) {
		record_spawn_error(attempt);
	} else {
		evaluate_exit(attempt);
	}
}

/* ---- sent and returned files ---- */

/* Returns a message for the result, in the attempt's arena. why may contain any bytes. */
static const char *
describe_transfer_error(struct attempt *attempt, const char *what, const char *why)
{
	char text[MANIFEST_MESSAGE_SIZE];

	utf8_copy(why, strlen(why), text, sizeof text);
	return arena_printf(&attempt->arena, "cannot %s on %s: %s", what, attempt->claim.worker, text);
}

void
attempt_outcome_fail_unpacking(struct attempt *attempt, const struct transfer_report *report)
{
	assert(report->files.status != MANIFEST_OK);
	attempt->outcome.reason = describe_transfer_error(attempt, "unpack its files", report->files.message);
	if (report->out_of_memory)
		attempt_outcome_set(attempt, STATE_FAILED, END_OUT_OF_MEMORY);
	else if (report->files.status == MANIFEST_FAILED)
		attempt_outcome_refuse(attempt, END_UNAVAILABLE, attempt->outcome.reason);
	else
		attempt_outcome_set(attempt, STATE_FAILED, END_INVALID);
}

void
attempt_outcome_fail_download(struct attempt *attempt, enum end_reason reason, const char *why)
{
	assert(reason == END_INPUT_LOST || reason == END_INPUT_UNAVAILABLE);
	attempt_outcome_set(attempt, reason == END_INPUT_LOST ? STATE_FAILED : STATE_LOST, reason);
	attempt->outcome.reason = describe_transfer_error(attempt, "get its files", why);
	log_warning("task %s: %s", attempt->id, attempt->outcome.reason);
}

void
attempt_outcome_skip(struct attempt *attempt, const char *why)
{
	char *reason = arena_alloc(&attempt->arena, MANIFEST_MESSAGE_SIZE);

	utf8_copy(why, strlen(why), reason, MANIFEST_MESSAGE_SIZE);
	attempt_outcome_set(attempt, STATE_SKIPPED, END_DEPENDENCY);
	attempt->outcome.reason = reason;
}

/* Marks the attempt as failed because its files or its result file could not be kept, even if its exit code was 0. */
static void
fail_return(struct attempt *attempt, const char *reason, bool machine_at_fault)
{
	attempt->outcome.files_incomplete = true;
	if (attempt->outcome.reason_code != END_NONE)
		return;
	attempt->outcome.machine_at_fault = machine_at_fault && attempt->outcome.state == STATE_DONE;
	attempt_outcome_set(attempt, STATE_FAILED, END_RETURN_FAILED);
	attempt->outcome.reason = reason;
}

/* Returns valid UTF-8 in the attempt's arena. The text may name a file whose name the task has built from a secret. */
static const char *
copy_masked(struct attempt *attempt, const char *text)
{
	char *masked = arena_string(&attempt->arena, text), *valid = arena_alloc(&attempt->arena, MASKED_SIZE);

	task_io_mask(attempt->io, masked);
	utf8_copy(masked, strlen(masked), valid, MASKED_SIZE);
	return valid;
}

/* A command that has failed may have filled the disk itself, and keeping its directory would keep the disk full. */
bool
attempt_outcome_blames_machine(const struct attempt *attempt, const struct transfer_report *report)
{
	return attempt->spec.returns && attempt->outcome.state == STATE_DONE &&
	    report->files.status == MANIFEST_FAILED && !report->out_of_memory;
}

bool
attempt_outcome_note_delay(struct attempt *attempt, const struct transfer_report *report)
{
	char *message = xasprintf("waiting to return its files: %s", copy_masked(attempt, report->files.message));
	const bool changed = !attempt->message || strcmp(attempt->message, message) != 0;

	if (changed)
		log_warning("task %s: %s", attempt->id, message);
	free(attempt->message);
	attempt->message = message;
	return changed;
}

void
attempt_outcome_add_files(struct attempt *attempt, const struct transfer_report *transfer)
{
	const struct manifest_report *report = &transfer->files;
	char message[MANIFEST_MESSAGE_SIZE];

	assert(attempt->state.phase == ATTEMPT_PACKING);
	task_io_add_tail(attempt->io, transfer->tail, transfer->tail_len, attempt->output_files[1] != NULL);
	attempt->outcome.files_bytes = transfer->bytes;
	attempt->outcome.files_on_worker = transfer->bytes && !transfer->in_store;
	if (transfer->bytes)
		strcpy(attempt->outcome.files_sha256, transfer->sha256);
	if (transfer->warning[0] && attempt->outcome.state == STATE_DONE)
		attempt->outcome.reason =
		    arena_printf(&attempt->arena, "warning: %s", copy_masked(attempt, transfer->warning));
	if (transfer->damaged[0] && attempt->outcome.state == STATE_DONE) {
		attempt_outcome_set(attempt, STATE_FAILED, END_RETURN_FAILED);
		attempt->outcome.reason = arena_printf(&attempt->arena,
		    "this task or another has changed the shared file %s; use --send for files that tasks change",
		    copy_masked(attempt, transfer->damaged));
	}
	if (!attempt->spec.returns || !report->message[0])
		return;
	/* A command that failed is not expected to have written all its files, so ignore a pattern without a match. */
	if (attempt->outcome.state != STATE_DONE && report->status == MANIFEST_OK && !report->left_out)
		return;
	memcpy(message, report->message, sizeof message);
	if (report->status == MANIFEST_OK && report->left_out > 1)
		snprintf(message, sizeof message, "%.450s (and %u more)", report->message, report->left_out - 1);
	fail_return(attempt, describe_transfer_error(attempt, "return its files", copy_masked(attempt, message)),
	    attempt_outcome_blames_machine(attempt, transfer));
}

/* ---- output ---- */

static void
add_result_file(struct attempt *attempt)
{
	const char *data;
	const ssize_t len = task_io_result_file(attempt->io, &data);

	if (len < 0) {
		fail_return(attempt, "cannot read or store $ZKQ_RESULT_FILE", true);
	} else if (len > RESULT_FILE_BYTES) {
		fail_return(attempt,
		    "it wrote more than 4096 bytes to $ZKQ_RESULT_FILE; use --return for larger results", false);
	} else if (!data) {
		attempt->outcome.result_withheld_bytes = (uint32_t)len;
	} else if (len > 0) {
		attempt->outcome.result = arena_copy(&attempt->arena, data, (size_t)len);
		attempt->outcome.result_len = (size_t)len;
	}
}

static bool
tail_contains(const struct attempt *attempt, const char *text)
{
	return attempt->outcome.tail && memmem(attempt->outcome.tail, attempt->outcome.tail_len, text, strlen(text));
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

	if (attempt->spec.shell && outcome->exit_code == 128 + SIGPIPE &&
	    shell_text_has_pipe(attempt->spec.argv[SHELL_TEXT_WORD]))
		return "a command in a pipe got SIGPIPE, because the next one, such as head or grep -q, stopped "
		       "reading; use sed -n 1,10p in place of head, or write 'set +o pipefail' before it";
	/* A shell or env(1) cannot find a program such as "python3\r". It prints the name literally, or in quotes. */
	if (outcome->exit_code == 127 &&
	    (tail_contains(attempt, "\r: ") || tail_contains(attempt, "\\r'") || tail_contains(attempt, "\\r\u2019")))
		return "possibly " SPAWN_CARRIAGE_RETURN;
	/* Under a per-process limit, allocations fail, and programs either crash or print a message about memory. */
	if (!attempt->main.memory_max ||
	    !(crashed || tail_contains(attempt, "emory") || tail_contains(attempt, "bad_alloc") ||
		tail_contains(attempt, " allocate ")))
		return NULL;
	return arena_printf(&attempt->arena,
	    "possibly out of memory: each process was limited to %llu MiB plus a margin of %d MiB; raise --mem",
	    (unsigned long long)(attempt->confinement.memory_bytes >> 20), UNTOUCHED_MIB);
}

void
attempt_outcome_add_output(struct attempt *attempt)
{
	const struct capture_result *captured = task_io_result(attempt->io);
	struct outcome *outcome = &attempt->outcome;

	assert(attempt->state.phase == ATTEMPT_FINISHING);
	if (captured->tail_len > 0) {
		outcome->tail = attempt->tail = xmemdup(captured->tail, captured->tail_len);
		outcome->tail_len = captured->tail_len;
	}
	outcome->tail_masked = captured->tail_masked;
	outcome->stdout_bytes = captured->bytes[CAPTURE_STDOUT];
	outcome->stderr_bytes = captured->bytes[CAPTURE_STDERR];
	outcome->dropped_bytes = captured->dropped;
	outcome->log_complete = captured->complete;
	if (captured->error) {
		log_warning("task %s: cannot write its output: %s", attempt->id, strerror(captured->error));
		attempt->output = OUTPUT_LOST;
	}
	add_result_file(attempt);
	if (outcome->state == STATE_FAILED && outcome->reason_code == END_NONE)
		outcome->reason = find_hint(attempt);
}
