/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq results: prints tasks as CSV, as JSON lines, or as a table of chosen columns.
 */
#include "config.h"

#include "base/exit_codes.h"
#include "base/output.h"
#include "cli/common/progress.h"
#include "cli/common/selector.h"
#include "cli/common/task_view.h"
#include "cli/task/results_csv.h"

#define ENDED_STATES "done,cancelled,skipped," FAILED_STATES

static bool all, ended, as_csv;
static int max_count;

static const struct option_row options[] = {
	SELECTOR_ROWS,
	HISTORY_ROWS,
	{ .letter = 'a', .name = "all", .kind = OPTION_FLAG, .into = &all, .help = "all tasks, ended or not" },
	{ .name = "ended",
	    .kind = OPTION_FLAG,
	    .into = &ended,
	    .help = "only ended tasks; succeed even if there are none" },
	{ .name = "failed",
	    .kind = OPTION_FLAG,
	    .into = &choice.failed,
	    .help = "failed tasks: not DONE, CANCELLED or SKIPPED" },
	{ .name = "count",
	    .argument = "N",
	    .kind = OPTION_NUMBER,
	    .into = &max_count,
	    .max = 100000000,
	    .help = "list at most N tasks, or 0 for all" },
	{ .name = "csv", .kind = OPTION_FLAG, .into = &as_csv, .help = "print the columns of --output as CSV" },
	{ 0 },
};

/* With --json, it has neither a table nor CSV. */
struct printer {
	struct table *table;
	struct csv *csv;
	struct zkq_call *call;
	json_t *reply;
	int64_t count;
	int error, code;
};

static void
print_header(const struct printer *printer)
{
	if (printer->csv && !settings.no_header)
		csv_print_header(printer->csv);
}

static void
on_task(void *context, json_t *task)
{
	struct printer *printer = context;
	int code = task_has_ended(task) ? EXIT_OK : EXIT_NO;

	if (progress_show(task) || (max_count && printer->count == max_count))
		return;
	if (printer->count++ == 0)
		print_header(printer);
	if (json_object_get(task, "error")) {
		code = selector_report_item(task);
		/* Every id gets a line, so that the lines can be pasted beside the ids. */
		if (!settings.json)
			put_string(task, "state", "unknown");
	}

	if (printer->csv && get_bool(task, "tail_masked") && csv_has_column(printer->csv, "tail"))
		code = cli_fail(EXIT_NO, "OutputIncomplete", TASK_ID(task), true,
		    "%s: the tail is left out because it contains part of a secret; 'zkq logs' prints the output",
		    TASK_ID(task));
	if (printer->code == EXIT_OK)
		printer->code = code;
	if (settings.json)
		cli_print_item("task.list", task);
	else if (printer->table)
		task_add_row(printer->table, task);
	else
		csv_print_task(printer->csv, task);
	if (output_broken())
		zkq_call_cancel(printer->call);
}

static void
on_reply(void *context, int error, json_t *reply)
{
	struct printer *printer = context;

	printer->error = error;
	printer->reply = json_incref(reply);
}

static int
print_results(struct printer *printer, json_t *request)
{
	put_string(request, "scope", "all");
	put_bool(request, "earlier_members", true);
	put_bool(request, "newest_first", max_count > 0);
	put_int(request, "count", max_count);
	printer->call = cli_start("task.list", json_incref(request), on_task, on_reply, printer);
	while (!printer->reply)
		cli_poll(-1, -1);
	progress_show(NULL);
	if (printer->error != ZKQ_OK && !output_broken())
		return cli_report(printer->reply);
	if (selector_report_unreadable(printer->reply) && printer->code == EXIT_OK)
		printer->code = EXIT_NO;
	if (printer->count == 0 && !ended)
		return cli_fail(EXIT_NO, "NotFound", NULL, true, "no task matches");
	if (printer->count == 0)
		print_header(printer);
	return printer->code;
}

static int
build_request(int argc, char **argv, json_t *request)
{
	if (ended && choice.states)
		return cli_usage("--ended cannot be combined with --state: use --state alone");
	if (choice.failed && !choice.states)
		choice.states = FAILED_STATES;
	else if (ended)
		choice.states = ENDED_STATES;
	if (argc == 0 && !all && !max_count && !selector_has_filter())
		return selector_missing();
	choice.members = true;
	history_use.automatic = SEARCH_OR_FAIL;
	return selector_request(argv, request);
}

static int
choose_format(struct printer *printer)
{
	if (settings.json && as_csv)
		return cli_usage("--csv cannot be combined with --json");
	if (settings.json)
		return EXIT_OK;
	if (settings.fields && !as_csv)
		return cli_table_new(task_columns, TASK_COLUMNS, &printer->table);
	return csv_new(settings.fields, &printer->csv);
}

static int
cmd_results(int argc, char **argv)
{
	struct printer printer = { 0 };
	json_auto_t *request = progress_request();
	int code = choose_format(&printer);

	if (code == EXIT_OK)
		code = build_request(argc, argv, request);
	if (code == EXIT_OK)
		code = print_results(&printer, request);
	cli_table_print(printer.table);
	csv_destroy(printer.csv);
	json_decref(printer.reply);
	return code;
}

const struct command command_results = {
	.name = "results",
	.about = "print results as CSV or JSON lines",
	.usage = "zkq results [OPTIONS] ID...\n"
		 "zkq results [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.everyday = "Selection: queue name state since failed ended\n"
		    "Output: json csv output",
	.examples = "zkq results --since=1h >results.csv\n"
		    "zkq results --ended --csv -o id,user,date,wait,cpu\n"
		    "zkq results --json last",
	.notes = "ID may be a name, 'last', or '-' for stdin. Without --csv, -o prints a table. Exit status: 1 if "
		 "some tasks have not ended or do not exist, or if the end of an output is left out because it "
		 "contains a secret.",
	.options = options,
	.reads = true,
	.columns = task_columns,
	.column_count = TASK_COLUMNS,
	.run = cmd_results,
};
