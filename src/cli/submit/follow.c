/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "cli/submit/follow.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/memory.h"
#include "base/output.h"
#include "cli/common/cli.h"
#include "cli/common/output_stream.h"
#include "cli/common/task_info.h"

#define WAITING_MS 3000   /* who waits for longer wants to know why */
#define WAITING_LOOKED 16 /* of many tasks, so many are looked at */

static struct {
	char id[ZKQ_ID_SIZE];
	bool owner;
	volatile sig_atomic_t interrupted; /* by this signal: the cancel is asked for */
	unsigned cancel_s;                 /* how long a cancel may take */
	int code;
	bool ended;
	uint64_t shown[2]; /* bytes of the last attempt's standard output and standard error that were passed on */
	bool output;       /* the output is wanted */
	bool mixed;        /* standard output also holds the output of an earlier attempt */
	char *incomplete;  /* why the output of the last attempt is incomplete; NULL if it is complete */
} state;

/* Another process asks for the cancel, so that this one can go on following until the task has ended. Safe in a signal
 * handler: only alarm, _Fork, execve and write. */
static void
request_cancel(const char *reason)
{
	char *argv[16] = { "zkq-cancel", "--quiet", "--reason", (char *)reason, "-z", (char *)settings.zk, "--root",
		(char *)settings.root };
	int count = 8;

	if (settings.auth_file) {
		argv[count++] = "--auth-file";
		argv[count++] = (char *)settings.auth_file;
	}
	if (settings.config) { /* keys lie beside it */
		argv[count++] = "--config";
		argv[count++] = (char *)settings.config;
	}
	argv[count++] = "--";
	argv[count] = state.id;
	alarm(state.cancel_s);
	pid_t pid = _Fork();
	if (pid != 0)
		return;
	signal(SIGINT, SIG_IGN);
	execve("/proc/self/exe", argv, environ);
	_exit(EXIT_SOFTWARE);
}

/* Nobody has fulfilled the cancel: its dispatchers or its worker are down. */
static void
on_alarm(int signal_number)
{
	static const char late[] =
	    "zkq: the task has not ended: it is cancelled when a dispatcher and its worker are back\n";

	if (write(STDERR_FILENO, late, sizeof late - 1) < 0)
		_exit(EXIT_OURS);
	_exit(EXIT_OURS);
}

static void
on_signal(int signal_number)
{
	static const char cancelling[] =
	    "zkq: cancelling the task; press Ctrl-C again to exit without waiting for its end\n";
	static const char goes_on[] = "zkq: the task goes on\n";
	static const char ending[] = "zkq: the task is being cancelled; it ends within its kill grace\n";
	int saved = errno;

	if (!state.owner || state.interrupted) {
		bool asked = state.interrupted;

		if (write(STDERR_FILENO, asked ? ending : goes_on, (asked ? sizeof ending : sizeof goes_on) - 1) < 0)
			saved = errno;
		_exit(EXIT_SIGNAL + signal_number);
	}
	state.interrupted = signal_number;
	if (write(STDERR_FILENO, cancelling, sizeof cancelling - 1) < 0)
		saved = errno;
	request_cancel("interrupted");
	errno = saved;
}

static void
catch_signals(void)
{
	struct sigaction action = { .sa_handler = on_signal, .sa_flags = SA_RESTART };

	sigemptyset(&action.sa_mask);
	sigaddset(&action.sa_mask, SIGINT);
	sigaddset(&action.sa_mask, SIGTERM);
	sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
	action.sa_handler = on_alarm;
	sigaction(SIGALRM, &action, NULL);
}

static uint64_t
bytes_shown(void)
{
	return state.shown[0] + state.shown[1];
}

/* Separates the output of a new attempt from that of the previous one. */
static void
begin_attempt(int attempt)
{
	output_stream_end();
	state.mixed |= !output_stream_discard(state.shown[0], state.shown[1]);
	cli_message("%s: started again, attempt %d%s", state.id, attempt,
	    bytes_shown() ? "; the output so far is of an earlier one" : "");
	state.shown[0] = state.shown[1] = 0;
}

/* Returns why the output that was passed on is not what the task wrote, or NULL. The caller frees the text. */
static char *
find_missing_output(const struct zkq_info *info)
{
	const uint64_t size = info->stdout_bytes + info->stderr_bytes;
	const char *worker = info->worker ? info->worker : "?";
	/* Each stream is compared separately, because the tail in a result mixes the two. */
	const bool missing = state.shown[0] < info->stdout_bytes || state.shown[1] < info->stderr_bytes;

	/* Even if the worker stored nothing, the tail in the result may hold all of a short output. */
	if (info->dropped_bytes && (missing || size > info->tail_size))
		return memory_print("%" PRIu64 " bytes were dropped because %s; write large output to a file",
		    info->dropped_bytes, task_info_drop_cause(info));
	if (!missing)
		return NULL;
	return memory_print("it could not be fetched from worker %s (%" PRIu64 " of %" PRIu64
			    " bytes are shown%s); check the worker's output port with 'zkq doctor'",
	    worker, bytes_shown(), size, state.shown[0] > info->stdout_bytes ? ", all on standard output" : "");
}

static void
on_output(void *context, int stream, const void *data, size_t size)
{
	if (stream == 0) {
		begin_attempt((int)size);
		return;
	}
	state.shown[stream - 1] += size;
	output_stream_show(stream, data, size);
	/*
	 * On this host it would die of SIGPIPE, as yes(1) before head(1) must; what prints nothing more goes on, there
	 * as here.
	 */
	if (output_broken() && !state.interrupted) {
		state.interrupted = SIGPIPE;
		cli_message("%s: nobody reads its output any more: cancelling the task", state.id);
		request_cancel("nobody reads its output");
	}
}

void
follow_warn_of_orphans(const struct zkq_info *info)
{
	if (info->orphans_killed)
		cli_message("%s: warning: processes that outlived the main process were killed, so their work may be "
			    "incomplete; make the task wait for them (see ORPHANED PROCESSES in zkq(7))",
		    info->id);
}

void
follow_print_failure(const struct zkq_info *info)
{
	char word[32], outcome[TASK_INFO_TEXT];
	char *line = task_info_last_line(info);

	task_info_outcome(info, outcome);
	cli_message("%s%s%s%s: %s%s%s%s%.200s", info->id, info->name ? " (" : "", info->name ? info->name : "",
	    info->name ? ")" : "", task_info_state(info, word), *outcome ? ": " : "", outcome, *line ? ": " : "", line);
	free(line);
}

void
follow_message(const struct zkq_info *info)
{
	char word[32], outcome[TASK_INFO_TEXT];
	const int code = task_info_exit(info);
	/*
	 * A program that was not found, perhaps by the shell: who has not seen what that said would look for it in his
	 * own.
	 */
	const bool odd = (code == EXIT_NOT_FOUND || code == EXIT_NOT_EXECUTABLE) && !bytes_shown();
	const bool plain =
	    code != EXIT_OURS && info->signal == 0 && !info->reason && strcmp(info->state, "timeout") != 0 && !odd;

	if (settings.quiet || (plain && !settings.verbose))
		return;
	char *line = info->reason ? NULL : task_info_last_line(info);
	task_info_outcome(info, outcome);
	cli_message("%s: %s%s%s%s%s", info->id, task_info_state(info, word), *outcome ? ": " : "", outcome,
	    odd && line && *line ? ": " : "", odd && line ? line : "");
	free(line);
}

static void
on_result(void *context, int index, int error, const struct zkq_info *info)
{
	struct jsonout json;

	state.ended = true;
	if (error != ZKQ_OK) {
		state.code =
		    cli_fail(EXIT_OURS, cli_error_word(error), state.id, true, "%s: %s", state.id, zkq_strerror(error));
		return;
	}
	state.code = task_info_exit(info);
	/*
	 * It has no code of its own, or said 0 after being told to stop: as a command on this host that was
	 * interrupted.
	 */
	if (state.interrupted && state.code == EXIT_OURS && strcmp(info->state, "cancelled") == 0)
		state.code = EXIT_SIGNAL + state.interrupted;
	if (state.output)
		state.incomplete = find_missing_output(info);
	if (settings.json) {
		task_info_json_line(&json, "zkq.wait/1");
		task_info_json(&json, info);
		jsonout_end(&json);
	}
	follow_warn_of_orphans(info);
	follow_message(info);
}

static struct {
	struct zkq *handle;
	const char *const *ids;
	int count;
	bool said;
} waiting;

static void
on_waiting(void *context, int index, int error, const struct zkq_info *info)
{
	if (waiting.said || error != ZKQ_OK || info->ended || !info->reason || state.interrupted ||
	    strcmp(info->state, "running") == 0 || strcmp(info->state, "stopping") == 0)
		return;
	waiting.said = true;
	cli_message("%s waits: %s; zkq explain %s tells why", info->id, info->reason, info->id);
}

static void
inspect_waiting(void *context)
{
	if (!bytes_shown())
		zkq_get(waiting.handle, waiting.ids, waiting.count, on_waiting, NULL, NULL);
}

void
follow_waiting(struct zkq *handle, const char *const *ids, int count)
{
	if (settings.quiet || !isatty(STDERR_FILENO))
		return;
	waiting.handle = handle;
	waiting.ids = ids;
	waiting.count = count < WAITING_LOOKED ? count : WAITING_LOOKED;
	zkq_set_timer(handle, WAITING_MS, inspect_waiting, NULL);
}

int
follow_task(struct zkq *handle, const char *id, bool output, bool owner, int64_t kill_grace_ms)
{
	int64_t cancel_s = (kill_grace_ms + settings.timeout_ms) / 1000 + 1;
	int timeout_ms = settings.timeout_given ? cli_left() : -1, missed = 0;
	int error;

	snprintf(state.id, sizeof state.id, "%s", id);
	state.owner = owner;
	state.output = output;
	state.cancel_s = cancel_s < INT_MAX ? (unsigned)cancel_s : INT_MAX;
	output_stream_begin(false);
	catch_signals();
	follow_waiting(handle, &(const char *){ state.id }, 1);
	if (output)
		error = zkq_follow_sync(handle, id, timeout_ms, on_output, on_result, NULL, &missed);
	else
		error = zkq_wait_sync(handle, id, timeout_ms, on_result, NULL);
	output_stream_end();
	while (waitpid(-1, NULL, WNOHANG) > 0)
		;
	/* A script must not continue with a truncated file. After an interrupt, the exit code reports that instead. */
	if (state.incomplete && state.interrupted)
		cli_message("%s: the output is incomplete: %s", id, state.incomplete);
	else if (state.incomplete)
		state.code = cli_fail(EXIT_OURS, "OutputIncomplete", id, false,
		    "%s: the task ended with exit status %d, but its output is incomplete: %s", id, state.code,
		    state.incomplete);
	else if (state.mixed && !state.interrupted)
		state.code = cli_fail(EXIT_OURS, "OutputMixed", id, false,
		    "%s: standard output also holds the output of an earlier attempt; 'zkq logs %s' prints only the "
		    "last attempt, and 'zkq wait %s' returns its exit status",
		    id, id, id);
	else if (missed > 0)
		cli_message("%s: some output could not be fetched from the worker of an earlier attempt", id);
	free(state.incomplete);
	if (state.ended)
		return state.code;
	if (error == ZKQ_ETIMEOUT)
		return cli_fail_timeout(id, "%s: not ended in time; the task goes on", id);
	cli_fail_error(error, id, NULL);
	cli_message("the task goes on: zkq wait %s", id);
	return EXIT_OURS;
}
