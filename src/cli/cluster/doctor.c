/* SPDX-License-Identifier: Apache-2.0 */
/* zkq doctor: looks at the whole cluster and says what is wrong and what to do about it. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/table.h"
#include "cli/common/cli.h"
#include "cli/common/task_info.h"

static bool no_write;
static struct jsonout json;
static int counts[ZKQ_LEVEL_ERROR + 1];
static struct table *table; /* who may do what, until it is printed */

static const struct option_row rows[] = {
	{ .name = "no-write",
	    .kind = OPTION_FLAG,
	    .into = &no_write,
	    .help = "only read; do not check permissions and clocks" },
	{ 0 },
};

static const struct {
	const char *word;
	int sgr;
} levels[] = {
	[ZKQ_LEVEL_OK] = { "ok", 32 },
	[ZKQ_LEVEL_NOTE] = { "note", 36 },
	[ZKQ_LEVEL_WARNING] = { "warning", 33 },
	[ZKQ_LEVEL_ERROR] = { "error", 31 },
};

#define COLUMNS 4
static const struct table_column columns[COLUMNS] = {
	{ .title = "QUEUE", .least = 12 },
	{ .title = "MAY SUBMIT", .least = 12 },
	{ .title = "TASKS RUN AS", .least = 12 },
	{ .title = "ON WORKERS" },
};

static void
add_access(const struct zkq_access *access)
{
	char workers[512] = "-";
	int len = access->worker_count > 1 ? snprintf(workers, sizeof workers, "%d: ", access->worker_count) : 0;

	for (int i = 0; i < access->worker_count && len < (int)sizeof workers; i++)
		len += snprintf(workers + len, sizeof workers - (size_t)len, "%s%s", i ? ", " : "", access->workers[i]);
	if (!table)
		table = table_new(columns, COLUMNS);
	table_row(table,
	    (const char *[COLUMNS]){ access->queue, access->submitters,
		access->user && !access->user[0] ? "the worker's user" : access->user,
		access->worker_count ? workers : "none" });
}

static void
print_access(void)
{
	if (!table)
		return;
	putchar('\n');
	table_print(table, stdout, true, terminal_color(stdout, settings.color), terminal_columns(stdout));
	putchar('\n');
	table_free(table);
	table = NULL;
}

static void
add_access_json(const struct zkq_access *access)
{
	jsonout_string(&json, "queue", access->queue);
	jsonout_string(&json, "submitters", access->submitters);
	jsonout_string(&json, "user", access->user);
	jsonout_array(&json, "workers");
	for (int i = 0; i < access->worker_count; i++)
		jsonout_string(&json, NULL, access->workers[i]);
	jsonout_end(&json);
}

static void
add_json(const struct zkq_finding *finding)
{
	jsonout_object(&json, NULL);
	jsonout_string(&json, "level", levels[finding->level].word);
	jsonout_string(&json, "check", finding->check);
	jsonout_string(&json, "what", finding->what);
	jsonout_string(&json, "value", finding->value);
	if (finding->next)
		jsonout_string(&json, "next", finding->next);
	if (finding->access)
		add_access_json(finding->access);
	jsonout_end(&json);
}

/* level  what: value
 *          -> what to do */
static void
print_finding(const struct zkq_finding *finding)
{
	bool color = terminal_color(stdout, settings.color);

	if (settings.quiet && finding->level < ZKQ_LEVEL_WARNING)
		return;
	if (finding->access) {
		add_access(finding->access);
		return;
	}
	print_access();
	if (color)
		printf("\033[%dm%-9s\033[0m", levels[finding->level].sgr, levels[finding->level].word);
	else
		printf("%-9s", levels[finding->level].word);
	terminal_print(finding->what);
	fputs(": ", stdout);
	terminal_print(finding->value);
	if (finding->next) {
		fputs("\n         -> ", stdout);
		terminal_print(finding->next);
	}
	putchar('\n');
}

static void
on_finding(void *context, const struct zkq_finding *finding)
{
	counts[finding->level]++;
	if (settings.json)
		add_json(finding);
	else
		print_finding(finding);
}

static void
print_counts(void)
{
	print_access();
	if (!settings.quiet)
		printf("%d error%s, %d warning%s, %d note%s\n", counts[ZKQ_LEVEL_ERROR],
		    counts[ZKQ_LEVEL_ERROR] == 1 ? "" : "s", counts[ZKQ_LEVEL_WARNING],
		    counts[ZKQ_LEVEL_WARNING] == 1 ? "" : "s", counts[ZKQ_LEVEL_NOTE],
		    counts[ZKQ_LEVEL_NOTE] == 1 ? "" : "s");
}

static int
run_checks(struct zkq *handle)
{
	if (settings.json)
		task_info_json_begin(&json, "zkq.doctor/1");
	int error = zkq_doctor_sync(handle, no_write ? ZKQ_DOCTOR_NO_WRITE : 0, cli_left(), on_finding, NULL);
	bool told = error == ZKQ_OK || error == ZKQ_EUNREACHABLE || error == ZKQ_ESASL;
	if (settings.json) {
		jsonout_end(&json);
		task_info_json_finish(&json, told);
	} else if (told) {
		print_counts();
	}
	if (error != ZKQ_OK)
		return told ? cli_error_exit(error) : cli_fail_error(error, NULL, NULL);
	return counts[ZKQ_LEVEL_ERROR] ? EXIT_NO : EXIT_OK;
}

static int
cmd_doctor(int argc, char **argv)
{
	struct zkq *handle;

	int code = cli_open(&handle, false);
	if (code)
		return code;
	code = run_checks(handle);
	zkq_close(handle);
	return code;
}

const struct command command_doctor = {
	.name = "doctor",
	.about = "find what is wrong with the cluster, and tell what to do",
	.usage = "zkq doctor [--no-write] [OPTIONS]",
	.options = rows,
	.reads = true,
	.operand = "",
	.run = cmd_doctor,
};
