/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq results: prints tasks as CSV, as JSON lines, or as a table of chosen columns.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/output.h"
#include "cli/common/selector.h"
#include "cli/common/task_view.h"
#include "core/util/alloc.h"

static const struct option_row options[] = { SELECTOR_ROWS, { 0 } };

struct printer {
	struct table *table; /* NULL unless columns were chosen */
	struct zkq_call *call;
	json_t *reply;
	int64_t count;
	int error, code;
};

static void
write_text(FILE *out, const json_t *task, const char *key)
{
	size_t len;
	char *text = get_bytes(task, key, &len);

	if (text)
		output_csv(out, text, len);
	putc(',', out);
	free(text);
}

static void
write_csv(FILE *out, const json_t *task)
{
	const int64_t signal = get_int(task, "signal", 0), code = get_int(task, "exit", -1);
	const char *id = TASK_ID(task);

	output_csv(out, id, strlen(id));
	putc(',', out);
	write_text(out, task, "name");
	write_text(out, task, "state");
	if (signal > 0 || code >= 0)
		fprintf(out, "%d", (int)(signal > 0 ? EXIT_SIGNAL + signal : code));
	putc(',', out);
	if (task_has_ended(task) && get_string(task, "started"))
		fprintf(out, "%.3f", get_real(task, "run_seconds"));
	putc(',', out);
	write_text(out, get_bool(task, "tail_masked") ? NULL : task, "tail");
	fputs(get_bool(task, "orphans_killed") ? "true\n" : "\n", out);
}

static void
print_csv(const json_t *task, bool first)
{
	static bool terminal;
	char *line;
	size_t size;

	if (first)
		terminal = isatty(STDOUT_FILENO);
	if (!terminal) {
		write_csv(stdout, task);
		return;
	}
	FILE *out = xcheck(open_memstream(&line, &size));
	write_csv(out, task);
	fclose(out);
	terminal_write(stdout, line, size, true);
	free(line);
}

static void
print_header(const struct printer *printer)
{
	if (!printer->table && !settings.json && !settings.no_header)
		puts("id,name,state,exit,seconds,tail,orphans_killed");
}

static void
on_task(void *context, json_t *task)
{
	struct printer *printer = context;
	int code = task_has_ended(task) ? EXIT_OK : EXIT_NO;

	if (printer->count++ == 0)
		print_header(printer);
	if (json_object_get(task, "error")) {
		code = selector_report_item(task);
		/* Every id gets a line, so that the lines can be pasted beside the ids. */
		if (!settings.json)
			put_string(task, "state", "unknown");
	}
	if (!settings.json && !printer->table && get_bool(task, "tail_masked"))
		code = cli_fail(EXIT_NO, "OutputIncomplete", TASK_ID(task), true,
		    "%s: the tail is left out because it contains part of a secret; 'zkq logs' prints the output",
		    TASK_ID(task));
	printer->code = printer->code ? printer->code : code;
	if (settings.json)
		cli_print_item("task.list", task);
	else if (printer->table)
		task_add_row(printer->table, task);
	else
		print_csv(task, printer->count == 1);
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
	put_bool(request, "newest_first", false);
	printer->call = cli_start("task.list", json_incref(request), on_task, on_reply, printer);
	while (!printer->reply)
		cli_poll(-1, -1);
	if (printer->error != ZKQ_OK && !output_broken())
		return cli_report(printer->reply);
	if (selector_report_unreadable(printer->reply))
		printer->code = printer->code ? printer->code : EXIT_NO;
	if (printer->count == 0)
		return cli_fail(EXIT_NO, "NotFound", NULL, true, "no task matches");
	return printer->code;
}

static int
cmd_results(int argc, char **argv)
{
	struct printer printer = { 0 };
	json_auto_t *request = json_object();

	choice.members = true;
	int code = argc > 0 || selector_has_filter() ? selector_request(argv, request) : selector_missing();

	if (code == EXIT_OK && settings.fields && !settings.json)
		code = cli_table_new(task_columns, TASK_COLUMNS, &printer.table);
	if (code == EXIT_OK)
		code = print_results(&printer, request);
	cli_table_print(printer.table);
	json_decref(printer.reply);
	return code;
}

const struct command command_results = {
	.name = "results",
	.about = "print results as CSV or JSON lines",
	.usage = "zkq results [OPTIONS] ID...\n"
		 "zkq results [OPTIONS] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.everyday = "Selection: queue name state since\n"
		    "Output: json output",
	.examples = "zkq results --since=1h >results.csv\n"
		    "zkq results --json last",
	.notes = "ID may be a name, 'last', or '-' for stdin. -o prints a table. Exit status: 1 if some tasks have "
		 "not ended or do not exist, or if a tail is left out.",
	.options = options,
	.reads = true,
	.columns = task_columns,
	.column_count = TASK_COLUMNS,
	.run = cmd_results,
};
