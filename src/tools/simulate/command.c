/* SPDX-License-Identifier: Apache-2.0 */
/*
 * command.c: the "zkq simulate" command, which predicts how a workload would run under each placement policy.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "cli/common/call.h"

static const char *workers_file, *tasks_file, *policy;
static int seed;

static const struct option_row rows[] = {
	{ .name = "workers",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &workers_file,
	    .help = "the workers, one JSON object per line" },
	{ .name = "tasks",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .into = &tasks_file,
	    .help = "the tasks, one JSON object per line; '-' is standard input" },
	{ .name = "policy",
	    .argument = "NAME",
	    .kind = OPTION_TEXT,
	    .into = &policy,
	    .preset = "all",
	    .help = "placement policy to simulate; see zkq-queue(1)" },
	{ .name = "seed",
	    .argument = "N",
	    .kind = OPTION_NUMBER,
	    .into = &seed,
	    .preset = "1",
	    .min = 0,
	    .max = 2147483647,
	    .help = "random seed for policies that use one" },
	{ 0 },
};

static const struct table_column columns[] = {
	{ .title = "POLICY", .field = "policy" },
	{ .title = "MAKESPAN", .field = "makespan", .right = true },
	{ .title = "BOUND", .field = "bound", .right = true },
	{ .title = "WAIT 50%", .field = "wait", .right = true },
	{ .title = "WAIT 95%", .field = "wait95", .right = true },
	{ .title = "USED", .field = "used", .right = true },
	{ .title = "IMBALANCE", .field = "imbalance", .right = true },
};

/* Adds the contents of a file to the request. Returns 0, or the exit code after printing an error. */
static int
put_file(json_t *request, const char *key, const char *name)
{
	FILE *file = strcmp(name, "-") == 0 ? stdin : fopen(name, "re");
	char *text = NULL;
	size_t room = 0;
	int code = EXIT_OK;

	if (!file)
		return cli_fail_file(EXIT_NO_INPUT, "read", name);
	const ssize_t len = getdelim(&text, &room, '\0', file);
	if (len > 0 && text[len - 1] == '\0')
		code = cli_fail(EXIT_DATA, "Invalid", NULL, false, "%s: contains a NUL byte", name);
	else if (!feof(file))
		code = cli_fail_file(EXIT_IO, "read", name);
	else
		put_string(request, key, len > 0 ? text : "");
	free(text);
	if (file != stdin)
		fclose(file);
	return code;
}

static void
format_result(const json_t *result, json_t *cells)
{
	put_format(cells, "makespan", "%.1fs", get_real(result, "makespan_seconds"));
	put_format(cells, "bound", "%.1fs", get_real(result, "bound_seconds"));
	put_format(cells, "wait", "%.1fs", get_real(result, "wait_median_seconds"));
	put_format(cells, "wait95", "%.1fs", get_real(result, "wait_p95_seconds"));
	put_format(cells, "used", "%.0f%%", get_real(result, "utilisation") * 100);
	put_format(cells, "imbalance", "%.2f", get_real(result, "imbalance"));
}

static const struct item_table layout = { columns, sizeof columns / sizeof *columns, format_result, NULL };

/* Prints a line such as "tasks.jsonl:3: 20 tasks never start: NoMatch: gpu: has 1, needs 2 (node-4)". */
static void
print_misfit(const json_t *misfit)
{
	const long long tasks = get_int(misfit, "tasks", 0);
	const char *lacks = get_string(misfit, "lacks"), *worker = get_string(misfit, "worker");

	cli_message("%s:%lld: %lld %s: %s%s%s%s%s%s", tasks_file, (long long)get_int(misfit, "line", 0), tasks,
	    tasks == 1 ? "task never starts" : "tasks never start", get_string(misfit, "reason"), lacks ? ": " : "",
	    lacks ? lacks : "", worker ? " (" : "", worker ? worker : "", worker ? ")" : "");
}

/* Reports an error. A message about an invalid line starts with a request member; show the file name instead. */
static int
report_error(json_t *reply)
{
	json_t *error = json_object_get(reply, "error");
	const char *message = get_string(error, "message");

	if (get_string(error, "input"))
		put_format(error, "message", "%s%s", has_string(error, "input", "workers") ? workers_file : tasks_file,
		    message + strcspn(message, ":"));
	return cli_report(reply);
}

static int
cmd_simulate(int argc, char **argv)
{
	struct table *table = NULL;
	json_t *reply;

	if (!workers_file || !tasks_file)
		return cli_usage("--%s is missing", workers_file ? "tasks" : "workers");
	if (!strcmp(workers_file, "-") && !strcmp(tasks_file, "-"))
		return cli_usage("--workers and --tasks cannot both read standard input");
	json_t *request = json_object();
	put_string(request, "policy", strcmp(policy, "all") ? policy : NULL);
	put_int(request, "seed", seed);
	int code = put_file(request, "workers", workers_file);
	if (code == EXIT_OK)
		code = put_file(request, "tasks", tasks_file);
	if (code == EXIT_OK)
		code = cli_table_new(layout.columns, layout.count, &table);
	if (code == EXIT_OK && cli_try("cluster.simulate", json_incref(request), NULL, NULL, &reply) != ZKQ_OK)
		code = report_error(reply);
	json_decref(request);
	if (code != EXIT_OK) {
		cli_table_print(table);
		return code;
	}
	const json_t *items = json_object_get(reply, "items"), *misfits = json_object_get(reply, "never");
	if (settings.json)
		cli_print_json(reply);
	for (size_t i = 0; !settings.json && i < json_array_size(items); i++)
		cli_table_add(table, &layout, json_array_get(items, i));
	cli_table_print(table);
	for (size_t i = 0; !settings.json && i < json_array_size(misfits); i++)
		print_misfit(json_array_get(misfits, i));
	return json_array_size(misfits) ? EXIT_NO : EXIT_OK;
}

const struct command command_simulate = {
	.name = "simulate",
	.about = "compare placement policies on a workload without running it",
	.usage = "zkq simulate --workers FILE --tasks FILE [OPTIONS]",
	.examples = "zkq simulate --workers nodes.jsonl --tasks night.jsonl",
	.options = rows,
	.reads = true,
	.local = true,
	.lists = true,
	.operand = "",
	.run = cmd_simulate,
};
