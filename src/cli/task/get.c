/* SPDX-License-Identifier: Apache-2.0 */
/* zkq get: fetches the files that a task has returned, or prints its result file. */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "cli/common/local_files.h"
#include "cli/common/selector.h"
#include "cli/common/task_view.h"
#include "cli/submit/files.h"
#include "core/util/alloc.h"

static struct receive_options receive;
static bool result;

static struct {
	int64_t selected;
	bool many; /* the operand is a job, or any number of its members */
	/* The number of members in each group: */
	int64_t fetched, live, unsuccessful; /* the last two have nothing to fetch */
} state;

static const struct option_row options[] = {
	{ .name = "directory",
	    .argument = "DIR",
	    .kind = OPTION_TEXT,
	    .into = &receive.directory,
	    .preset = ".",
	    .help = "write the files to DIR" },
	{ .name = "force",
	    .kind = OPTION_FLAG,
	    .into = &receive.overwrite,
	    .help = "replace files that have other contents, if the task has succeeded" },
	{ .name = "result", .kind = OPTION_FLAG, .into = &result, .help = "print the task's $ZKQ_RESULT_FILE instead" },
	TRUST_FILE_ROW,
	{ 0 },
};

static const struct option_hint hints[] = {
	{ "C", "--directory selects where the files are written" },
	{ "f", "--force replaces existing files" },
	{ 0 },
};

static void
print_data(const char *data, size_t len)
{
	struct terminal_stream out = { .out = stdout, .raw = !isatty(STDOUT_FILENO) };

	terminal_stream_write(&out, data, len);
	terminal_stream_write(&out, NULL, 0);
}

/* Adds the result data that only the worker has to the task. Returns the exit code. */
static int
fetch_withheld_result(json_t *task)
{
	char *data;
	size_t len;
	FILE *file = xcheck(open_memstream(&data, &len));
	const int code = files_download(get_string(task, "id"), "result", file);

	if (fclose(file) != 0)
		out_of_memory();
	if (code == EXIT_OK)
		put_bytes(task, "result", data, len);
	free(data);
	return code;
}

static int
print_result(const json_t *task)
{
	const char *id = TASK_ID(task);
	size_t len;
	char *data = get_bytes(task, "result", &len);

	if (!data)
		return cli_fail(EXIT_NO, "NotFound", id, true, "%s: it wrote nothing to $ZKQ_RESULT_FILE", id);
	if (settings.json)
		cli_print_item("task.get", task);
	else
		print_data(data, len);
	if (state.many && !settings.json && len > 0 && data[len - 1] != '\n')
		putchar('\n');
	free(data);
	return EXIT_OK;
}

static int
fetch_files(const json_t *task)
{
	/* Members usually return files of the same names, so each gets a directory. */
	char *prefix = state.many ? xasprintf("%lld/", get_count(task, "member")) : xstrdup("");
	char *member = xstrndup(prefix, strcspn(prefix, "/"));
	struct receive_options own = receive;
	json_auto_t *names = json_array();

	own.subdirectory = state.many ? member : NULL;
	own.task = json_object_get(task, "return_spec");
	const int code = files_receive(task, &own, names);

	EACH_ITEM (name, names) {
		json_auto_t *item = json_object();

		put_format(item, "file", "%s%s", prefix, json_string_value(name));
		if (settings.json) {
			cli_print_item("task.output", item);
		} else if (!settings.quiet) {
			terminal_print(get_string(item, "file"));
			putchar('\n');
		}
	}
	free(member);
	free(prefix);
	if (code == EXIT_OK && get_bool(task, "files_incomplete"))
		return cli_fail(EXIT_NO, "OutputIncomplete", TASK_ID(task), true,
		    "%s: not all of its files were stored", TASK_ID(task));
	return code == FILES_KEPT ? EXIT_NO : code;
}

static int
get_from(const json_t *task)
{
	const char *id = TASK_ID(task);
	char title[32], outcome[TASK_TEXT_SIZE];

	if (json_object_get(task, "error"))
		return selector_report_item(task);
	if (!task_has_ended(task))
		return cli_fail(EXIT_TEMPORARY, "NotEnded", id, true,
		    "%s: it has not ended yet; run 'zkq wait %s' first", id, id);
	if (!has_string(task, "state", "done"))
		cli_message("warning: %s did not succeed: %s%s%s", id, task_state_title(task, title),
		    *task_outcome(task, outcome) ? ", " : "", outcome);
	if (!result)
		return fetch_files(task);
	json_auto_t *copy = xcheck(json_deep_copy(task));
	int code = json_object_get(task, "result_withheld_bytes") ? fetch_withheld_result(copy) : EXIT_OK;

	if (code == EXIT_OK)
		code = print_result(copy);
	return code;
}

/* A member that is done need not have returned anything, because the stages of a job can differ. */
static int
get_from_selected(const json_t *task)
{
	state.many &= get_string(task, "job_id") || state.selected > 1;
	if (!state.many || json_object_get(task, "error"))
		return get_from(task);
	if (json_object_get(task, result ? "result" : "files_bytes") ||
	    (result && (json_object_get(task, "result_base64") || json_object_get(task, "result_withheld_bytes")))) {
		state.fetched++;
		return get_from(task);
	}
	state.live += !task_has_ended(task);
	state.unsuccessful += task_has_ended(task) && !has_string(task, "state", "done");
	return EXIT_OK;
}

static int
report_members(const char *id)
{
	if (state.live)
		return cli_fail(EXIT_TEMPORARY, "NotEnded", NULL, true,
		    "%s: %lld of %lld members have not ended yet; run 'zkq wait' first", id, (long long)state.live,
		    (long long)state.selected);
	if (state.unsuccessful)
		return cli_fail(EXIT_NO, "NotFound", NULL, true,
		    "%s: %lld of %lld members did not succeed and have returned nothing", id,
		    (long long)state.unsuccessful, (long long)state.selected);
	if (!state.fetched)
		return cli_fail(EXIT_NO, "NotFound", NULL, true, "%s: no member has %s", id,
		    result ? "written to $ZKQ_RESULT_FILE" : "returned files; --return names the files to keep");
	return EXIT_OK;
}

static int
cmd_get(int argc, char **argv)
{
	if (argc != 1)
		return cli_usage("%s",
		    argc ? "name one task or job at a time, and its directory with --directory"
			 : "a task id is missing");
	json_auto_t *request = json_pack("{sb sb}", "members", true, "earlier_members", true);
	int code = selector_request(argv, request);
	const json_t *ids = json_object_get(request, "ids");

	if (code == EXIT_OK && json_array_size(ids) != 1)
		code = cli_usage("%s names %zu tasks; name exactly one", argv[0], json_array_size(ids));
	if (code == EXIT_OK) {
		const char *brackets = strchr(json_string_value(json_array_get(ids, 0)), '[');

		/*
		 * Decide by the form of the operand, so that the directory layout does not depend on how many members a
		 * range matches.
		 */
		state.many = !brackets || strpbrk(brackets, "*,-");
		code = selector_each("task.get", json_incref(request), get_from_selected, &state.selected);
	}
	return code == EXIT_OK && state.many ? report_members(argv[0]) : code;
}

const struct command command_get = {
	.name = "get",
	.about = "download the files that a task has returned",
	.usage = "zkq get [OPTIONS] ID\n"
		 "zkq get [OPTIONS] JOB",
	.examples = "zkq get last\n"
		    "zkq get --directory=results last",
	.notes = "Prints the names of the files. The task must have been submitted with --return, and its worker "
		 "must be reachable. The files of each member of a job go to a directory named after its number.",
	.options = options,
	.hints = hints,
	.reads = true,
	.run = cmd_get,
};
