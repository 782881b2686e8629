/* SPDX-License-Identifier: Apache-2.0 */
/* zkq cancel: asks for the end of tasks and waits until they have ended. */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf.h"
#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/memory.h"
#include "cli/common/request.h"
#include "cli/common/selector.h"
#include "cli/common/task_info.h"

static const char *reason, *signal_name;
static bool dry_run, yes;

static const struct option_row options[] = {
	SELECTOR_ROWS,
	{ .letter = 'u',
	    .name = "user",
	    .argument = "USER",
	    .kind = OPTION_TEXT,
	    .into = &choice.user,
	    .once = true,
	    .help = "tasks that USER or USER@HOST has submitted" },
	{ .name = "reason",
	    .argument = "TEXT",
	    .kind = OPTION_TEXT,
	    .into = &reason,
	    .help = "why; kept in the result" },
	{ .name = "signal",
	    .argument = "SIGNAL",
	    .kind = OPTION_TEXT,
	    .into = &signal_name,
	    .help = "only send this signal to running tasks: USR1" },
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry_run, .help = "list the tasks, and change nothing" },
	{ .letter = 'y', .name = "yes", .kind = OPTION_FLAG, .into = &yes, .help = "do not ask for confirmation" },
	{ 0 },
};

static void
print_text(const char *id, const char *text, const char *worker)
{
	if (settings.quiet)
		return;
	printf("%s  ", id);
	terminal_print(text);
	if (worker) {
		fputs(" (was on ", stdout);
		terminal_print(worker);
		putchar(')');
	}
	putchar('\n');
}

/* "already FAILED (exit 2)". */
static void
print_ended(const char *id, const char *how, const struct zkq_info *info)
{
	char word[32], outcome[TASK_INFO_TEXT], text[2 * TASK_INFO_TEXT];

	task_info_outcome(info, outcome);
	snprintf(text, sizeof text, "%s %s%s%s%s", how, task_info_state(info, word), *outcome ? " (" : "", outcome,
	    *outcome ? ")" : "");
	print_text(id, text, NULL);
}

static void
print_json(struct jsonout *json, const char *id, int error, const struct zkq_info *info, bool cancelled)
{
	jsonout_object(json, NULL);
	jsonout_string(json, "id", id);
	jsonout_bool(json, "requested", error == ZKQ_OK || error == ZKQ_ETIMEOUT);
	jsonout_bool(json, "cancelled", cancelled);
	if (info && (error == ZKQ_OK || error == ZKQ_EENDED)) {
		jsonout_object(json, "task");
		task_info_json(json, info);
		jsonout_end(json);
	} else if (error != ZKQ_ETIMEOUT) {
		jsonout_object(json, "error");
		jsonout_string(json, "code", cli_error_word(error));
		jsonout_string(json, "message", zkq_strerror(error));
		jsonout_end(json);
	}
	jsonout_end(json);
}

static int
print_outcome(struct jsonout *json, const char *id, int error, const struct zkq_info *info)
{
	bool cancelled = error == ZKQ_OK && info && strcmp(info->state, "cancelled") == 0;

	if (settings.json)
		print_json(json, id, error, info, cancelled);
	if (cancelled) {
		if (!settings.json)
			print_text(id, "cancelled", info->worker);
		return EXIT_OK;
	}
	switch (error) {
	case ZKQ_OK:
		if (!settings.json)
			print_ended(id, "ended before the cancel reached it:", info);
		return EXIT_NO;
	case ZKQ_EENDED:
		if (!settings.json)
			print_ended(id, "already", info);
		return EXIT_NO;
	case ZKQ_ETIMEOUT:
		return EXIT_TEMPORARY;
	default:
		request_print_outcome(id, error, NULL);
		return cli_error_exit(error);
	}
}

static int
send_cancel(struct zkq *handle, const char *const *ids, int count, int timeout_ms)
{
	/* Only JSON shows more of a result than its state. */
	return (settings.json ? zkq_cancel_sync : zkq_cancel_brief_sync)(handle, ids, count, reason, timeout_ms,
	    request_take, NULL);
}

/* A selector may match many more tasks than the user expects, including those of other users. */
static int
confirm_cancel(const struct ids *ids)
{
	if (yes || dry_run || ids->given || !isatty(STDIN_FILENO) ||
	    cli_confirm("%s %d task%s (%d running) of %s? Use --dry-run to list them.",
		signal_name ? "Signal" : "Cancel", ids->count, ids->count == 1 ? "" : "s", selector_running(),
		choice.user ? choice.user : "any user"))
		return 0;
	return cli_fail(EXIT_NO, "NotConfirmed", NULL, true, "no task was %s", signal_name ? "signalled" : "cancelled");
}

static const struct request request = {
	.schema = "zkq.cancel/1",
	.ask = send_cancel,
	.tell = print_outcome,
	.alone = "requested; takes effect when a dispatcher is back",
	.late = "requested; has not ended yet",
	.confirm = confirm_cancel,
	.states = choice_live,
};

/* ---- --signal ---- */

static const char *const running_states[] = { "running", NULL };

/* The tasks that are running, and their positions among all chosen ones. */
static struct {
	const char *const *chosen;
	const char **ids;
	int *positions;
	int count;
} targets;

static int
print_signalled(struct jsonout *json, const char *id, int error, const struct zkq_info *info)
{
	if (settings.json) {
		jsonout_object(json, NULL);
		jsonout_string(json, "id", id);
		jsonout_bool(json, "requested", !dry_run && (error == ZKQ_OK || error == ZKQ_ETIMEOUT));
		jsonout_bool(json, "signalled", !dry_run && error == ZKQ_OK);
		request_json_end(json, error, info);
	} else if (error == ZKQ_OK) {
		print_text(id, dry_run ? "would be signalled" : "signal passed to its worker", NULL);
	} else {
		request_print_outcome(id, error, info);
	}
	return cli_error_exit(error);
}

static void
on_target(void *context, int index, int error, const struct zkq_info *info)
{
	/* A running task has a reason if it has not started yet, or if its worker is lost. */
	const bool runs = error == ZKQ_OK && strcmp(info->state, "running") == 0 &&
	    !(info->reason && has_word("NotStarted WorkerLost", info->reason));

	if (runs && !dry_run) {
		targets.ids[targets.count] = targets.chosen[index];
		targets.positions[targets.count++] = index;
	} else if (error != ZKQ_OK) {
		request_take(NULL, index, error == ZKQ_ETIMEOUT ? ZKQ_EUNREACHABLE : error, NULL);
	} else if (runs || info->ended) {
		request_take(NULL, index, runs ? ZKQ_OK : ZKQ_EENDED, info);
	} else {
		request_take(NULL, index, ZKQ_EINVAL,
		    &(struct zkq_info){ .reason = "not signalled: it is not running; see 'zkq explain'" });
	}
}

static void
on_signalled(void *context, int index, int error, const struct zkq_info *info)
{
	request_take(NULL, targets.positions[index], error, info);
}

static int
send_signal(struct zkq *handle, const char *const *ids, int count, int timeout_ms)
{
	targets.chosen = ids;
	targets.ids = memory_new((size_t)count * sizeof *targets.ids);
	targets.positions = memory_new((size_t)count * sizeof *targets.positions);
	int error = zkq_get_sync(handle, ids, count, cli_left(), on_target, NULL);
	if (targets.count)
		error = zkq_signal_sync(handle, targets.ids, targets.count, zkq_signal_number(signal_name), timeout_ms,
		    on_signalled, NULL);
	free(targets.ids);
	free(targets.positions);
	return error;
}

static const struct request signal_request = {
	.schema = "zkq.signal/1",
	.ask = send_signal,
	.tell = print_signalled,
	.alone = "requested; sent when a dispatcher is back, if the task is still running",
	.late = "requested; not sent yet",
	.confirm = confirm_cancel,
	.states = running_states,
};

/* ---- --dry-run ---- */

static int
print_preview(struct jsonout *json, const char *id, int error, const struct zkq_info *info)
{
	char word[32], text[TASK_INFO_TEXT];

	if (error != ZKQ_OK || info->ended)
		return print_outcome(json, id, error == ZKQ_OK ? ZKQ_EENDED : error, info);
	if (settings.json) {
		jsonout_object(json, NULL);
		jsonout_string(json, "id", id);
		jsonout_bool(json, "requested", false);
		request_json_end(json, error, info);
	} else {
		snprintf(text, sizeof text, "would be cancelled: %s, %s", info->name ? info->name : "no name",
		    task_info_state(info, word));
		print_text(id, text, NULL);
	}
	return EXIT_OK;
}

/* The timeout of a request is shortened when no dispatcher is up, which does not affect reading. */
static int
read_tasks(struct zkq *handle, const char *const *ids, int count, int timeout_ms)
{
	return zkq_get_sync(handle, ids, count, cli_left(), request_take, NULL);
}

static const struct request preview = {
	.schema = "zkq.cancel/1",
	.ask = read_tasks,
	.tell = print_preview,
	.alone = "unknown: no answer in time",
	.late = "unknown: no answer in time",
	.states = choice_live,
};

static int
cmd_cancel(int argc, char **argv)
{
	if (signal_name && !zkq_signal_number(signal_name))
		return cli_usage("option '--signal': '%s': must be the name or number of a signal, such as USR1",
		    signal_name);
	if (signal_name && reason)
		return cli_usage("--reason has no effect with --signal, which does not end the task");
	return cli_request_run(signal_name ? &signal_request : dry_run ? &preview : &request, argv);
}

const struct command command_cancel = {
	.name = "cancel",
	.about = "stop tasks",
	.usage = "zkq cancel [OPTIONS] ID...\n"
		 "zkq cancel [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE] [-u USER]",
	.notes = "'-' reads ids from standard input. Exit code: 0 all are cancelled, 1 some had ended or are "
		 "unknown,\n75 requested, "
		 "but not done yet.",
	.options = options,
	.run = cmd_cancel,
};
