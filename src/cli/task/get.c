/* SPDX-License-Identifier: Apache-2.0 */
/* zkq get: fetches the files that a task has returned, or prints its result file. */
#include "config.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "cli/common/selector.h"
#include "cli/common/task_view.h"
#include "cli/submit/files.h"

static struct receive_options receive;
static bool result;

static const struct option_row options[] = {
	{ .letter = 'C',
	    .name = "directory",
	    .argument = "DIR",
	    .kind = OPTION_TEXT,
	    .into = &receive.directory,
	    .preset = ".",
	    .help = "write the files to DIR" },
	{ .letter = 'f',
	    .name = "force",
	    .kind = OPTION_FLAG,
	    .into = &receive.overwrite,
	    .help = "replace files that have other contents" },
	{ .name = "result",
	    .kind = OPTION_FLAG,
	    .into = &result,
	    .help = "instead, print what it wrote to $ZKQ_RESULT_FILE" },
	{ 0 },
};

static void
print_data(const char *data, size_t len)
{
	struct terminal_stream out = { .out = stdout, .raw = !isatty(STDOUT_FILENO) };

	terminal_stream_write(&out, data, len);
	terminal_stream_write(&out, NULL, 0);
}

static int
print_result(const json_t *task)
{
	const char *id = get_string(task, "id");
	size_t len;
	char *data = get_bytes(task, "result", &len);

	if (!data)
		return cli_fail(EXIT_NO, "NotFound", id, true, "%s: it wrote nothing to $ZKQ_RESULT_FILE", id);
	if (settings.json)
		cli_print_item("task.get", task);
	else
		print_data(data, len);
	free(data);
	return EXIT_OK;
}

static int
fetch_files(const json_t *task)
{
	json_t *names = json_array(), *name;
	size_t i;
	const int code = files_receive(get_string(task, "id"), &receive, names);

	json_array_foreach (names, i, name) {
		json_t *item = json_pack("{sO}", "file", name);

		if (settings.json) {
			cli_print_item("task.output", item);
		} else if (!settings.quiet) {
			terminal_print(json_string_value(name));
			putchar('\n');
		}
		json_decref(item);
	}
	json_decref(names);
	return code;
}

static int
get_from(const json_t *task)
{
	const char *id = get_string(task, "id");
	char state[32], outcome[TASK_TEXT_SIZE];

	if (json_object_get(task, "error"))
		return selector_report_item(task);
	if (!task_has_ended(task))
		return cli_fail(EXIT_TEMPORARY, "NotEnded", id, true,
		    "%s: it has not ended yet; run 'zkq wait %s' first", id, id);
	if (!has_string(task, "state", "done"))
		cli_message("warning: %s did not succeed: %s%s%s", id, task_state_title(task, state),
		    *task_outcome(task, outcome) ? ", " : "", outcome);
	return result ? print_result(task) : fetch_files(task);
}

static int
cmd_get(int argc, char **argv)
{
	if (argc != 1)
		return cli_usage("%s",
		    argc ? "name one task at a time, and its directory with -C" : "a task id is missing");
	json_t *request = json_object(), *reply;
	int code = selector_request(argv, request);

	if (code == EXIT_OK)
		code = cli_call("task.get", json_incref(request), &reply);
	json_decref(request);
	if (code != EXIT_OK)
		return code;
	json_t *items = json_incref(json_object_get(reply, "items"));
	if (json_array_size(items) == 1)
		code = get_from(json_array_get(items, 0));
	else
		code = cli_usage("%s names %zu tasks; name exactly one", argv[0], json_array_size(items));
	json_decref(items);
	return code;
}

const struct command command_get = {
	.name = "get",
	.about = "fetch the files that a task has returned",
	.usage = "zkq get [OPTIONS] ID",
	.notes = "Prints the names of the files. They come from the worker that ran the task, which must have been\n"
		 "submitted with --return.",
	.options = options,
	.reads = true,
	.run = cmd_get,
};
