/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.c: the common part of cancel, hold, retry and the other commands that change tasks.
 *
 * The method emits one item for each task. Once it has emitted any, an error no longer replaces the output, because the
 * user must learn which tasks were changed.
 */
#include "config.h"

#include "cli/task/request.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "cli/common/task_view.h"

/* Progress is shown in steps of this many tasks. */
#define PROGRESS_STEP 250

static struct {
	int items, not_requested;
	int code;
	bool progress_shown;
	struct json_stream json;
} state;

/* ---- items ---- */

bool
request_has_error(const json_t *item, const char *code)
{
	return has_string(json_object_get(item, "error"), "code", code);
}

void
request_print(const json_t *item, const char *format, ...)
{
	va_list list;

	if (settings.quiet || settings.json)
		return;
	va_start(list, format);
	char *text = terminal_message(format, list);
	va_end(list);
	wrap_begin(2);
	print_out("%s  %s\n", TASK_ID(item), text);
	wrap_end();
	free(text);
}

const char *
request_result_text(const json_t *item)
{
	static char text[TASK_TEXT_SIZE + 64];
	char title[32], outcome[TASK_TEXT_SIZE];
	const json_t *task = json_object_get(item, "task");

	task_outcome(task, outcome);
	task_state_title(task, title);
	if (*outcome)
		snprintf(text, sizeof text, "%s (%s)", title, outcome);
	else
		snprintf(text, sizeof text, "%s", title);
	return text;
}

int
request_report(const json_t *item)
{
	const json_t *error = json_object_get(item, "error");
	const char *id = TASK_ID(item);
	const char *message = get_string(error, "message");
	const char *warning = get_string(json_object_get(item, "warning"), "message");

	if (request_has_error(item, "Unreachable") || request_has_error(item, "OutcomeUnknown")) {
		state.not_requested++;
		request_print(item, "%s", message);
	} else if (!error && !warning) {
		request_print(item, "%s", get_string(item, "message"));
	} else if (request_has_error(item, "Ended") && !settings.json) {
		cli_message("%s: already %s", id, request_result_text(item));
	} else if (!settings.json) {
		cli_message("%s: %s", id, print_advice(error ? message : warning));
	}

	if (error)
		return cli_exit_code(error);
	return get_bool(item, "pending") ? EXIT_TEMPORARY : EXIT_OK;
}

/* Ranks an exit code. When tasks have different outcomes, the command exits with the first code of the highest rank. */
static int
severity(int code)
{
	switch (code) {
	case EXIT_OK:
		return 0;
	case EXIT_NO:
		return 1;
	case EXIT_TEMPORARY:
		return 2;
	default:
		return 3;
	}
}

static void
merge_exit_code(int code)
{
	if (severity(code) > severity(state.code))
		state.code = code;
}

/* The progress is needed only if the user does not see the items themselves. */
static void
show_progress(void)
{
	if (!settings.quiet && isatty(STDERR_FILENO) && !isatty(STDOUT_FILENO))
		state.progress_shown = print_format(stderr, "\r%d tasks processed", state.items) > 0;
}

static void
clear_progress(void)
{
	if (state.progress_shown)
		print_format(stderr, "\r\x1b[K");
	state.progress_shown = false;
}

static void
on_item(void *context, json_t *item)
{
	const struct request_command *command = context;

	if (get_bool(item, "requested") || request_has_error(item, "OutcomeUnknown"))
		cli_accepted();
	if (json_object_get(item, "error"))
		clear_progress();
	if (settings.json)
		json_stream_add(&state.json, item);
	if (command->report)
		merge_exit_code(command->report(item));
	else
		merge_exit_code(request_report(item));

	state.items++;
	if (state.items % PROGRESS_STEP == 0)
		show_progress();
}

/* ---- selecting in advance ---- */

struct candidates {
	json_t *ids;
	int running;
};

static void
on_candidate(void *context, json_t *task)
{
	struct candidates *candidates = context;

	add_string(candidates->ids, get_string(task, "id"));
	if (!task_has_ended(task) && get_string(task, "worker"))
		candidates->running++;
}

/* Replaces the conditions of the selector with the ids of the tasks that meet them now. */
static int
resolve_selector(const struct request_command *command, json_t *selector)
{
	json_t *request = json_copy(selector);
	json_t *reply;

	json_object_clear(selector);
	put_bool(selector, "literal_ids", true);
	struct candidates candidates = { .ids = put_value(selector, "ids", json_array()) };
	put_string(request, "scope", command->scope);
	if (cli_try("task.select", request, on_candidate, &candidates, &reply) != ZKQ_OK)
		return cli_report(reply);
	history_use_report(reply, NULL);

	const int count = (int)json_array_size(candidates.ids);
	if (count == 0)
		return EXIT_OK;
	return command->confirm(count, candidates.running);
}

static int
add_selector(const struct request_command *command, char **operands, json_t *request)
{
	if (!operands[0] && !selector_has_filter())
		return selector_missing();

	json_t *selector = json_object();
	int code = selector_request(operands, selector);
	if (code == EXIT_OK && !operands[0] && command->confirm)
		code = resolve_selector(command, selector);
	json_object_update_new(request, selector);
	if (code == EXIT_OK && command->complete)
		code = command->complete(request);
	return code;
}

/* ---- the command ---- */

int
request_command_run(const struct request_command *command, char **operands, json_t *request)
{
	json_t *reply;
	const int code = add_selector(command, operands, request);

	if (code != EXIT_OK) {
		json_decref(request);
		return code;
	}

	cli_cancel_on_signal();
	const int error = cli_try(command->method, request, on_item, (void *)command, &reply);
	clear_progress();
	history_use_report(reply, NULL);

	if (state.items == 0) {
		const bool may_be_mistyped =
		    choice.name || choice.user || choice.worker || choice.schedule || choice.error;

		if (error != ZKQ_OK)
			return cli_report(reply);
		if (!command->may_be_empty || may_be_mistyped)
			return cli_fail(EXIT_NO, "NotFound", NULL, true, "no task matches");
		if (!settings.quiet)
			cli_message("no task matches");
	}

	if (settings.json)
		json_stream_print(&state.json, reply);
	if (state.not_requested)
		cli_message("%d of %d not requested: %s; run the command again", state.not_requested, state.items,
		    cli_signal ? "interrupted" : "no answer from ZooKeeper");
	if (cli_signal)
		return EXIT_SIGNAL + cli_signal;
	if (error != ZKQ_OK) {
		cli_message("%s", print_advice(get_string(json_object_get(reply, "error"), "message")));
		state.code = cli_exit_code(json_object_get(reply, "error"));
	}

	/* EXIT_UNAVAILABLE promises that nothing was sent, so it must not be used once tasks have been accepted. */
	if (state.code == EXIT_UNAVAILABLE && cli_has_accepted())
		return EXIT_TEMPORARY;
	return state.code;
}
