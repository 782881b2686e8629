/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq usage: prints what the ended tasks of a period have used, by queue, user, name or worker.
 */
#include "config.h"

#include <ctype.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/output.h"
#include "base/timestamp.h"
#include "cli/common/progress.h"
#include "cli/common/selector.h"

static const char *by;
static bool as_csv;

static const struct option_row options[] = {
	{ .name = "by",
	    .argument = "GROUP",
	    .kind = OPTION_TEXT,
	    .into = &by,
	    .preset = "queue",
	    .words = USAGE_KEYWORDS(KEYWORD_TEXT),
	    .help = "one row for each queue, user, name or worker" },
	SELECTOR_ROW(0, "since", "TIME", since, "tasks that ended since this time; 0 = all", .preset = "30d"),
	SELECTOR_ROW(0, "until", "TIME", until, "tasks that ended before this time"),
	SELECTOR_ROW('Q', "queue", "QUEUE", queue, "tasks of this queue"),
	{ .name = "csv", .kind = OPTION_FLAG, .into = &as_csv, .help = "print CSV" },
	{ 0 },
};

/* The first column is named after --by. The fields of the others are members of a group in the reply. */
static const struct table_column columns[] = {
	{ .field = "key", .least = 12 },
	{ .title = "TASKS", .field = "tasks", .right = true },
	{ .title = "FAILURES", .field = "failures", .right = true },
	{ .title = "SLOT HOURS", .field = "slot_hours", .right = true },
	{ .title = "GPU HOURS", .field = "gpu_hours", .right = true },
	{ .title = "CPU HOURS", .field = "cpu_hours", .right = true },
	{ .field = "unknown_attempts" },
	{ .field = "old_results" },
};

#define CSV_COLUMNS ((int)(sizeof columns / sizeof *columns))
#define TABLE_COLUMNS 6 /* the messages below a table have the totals of the others */
#define NUMBER_SIZE 48
#define KEYWORD_ITEM(value, word) word,

static const char *
format_number(const json_t *group, int column, int decimals, char text[NUMBER_SIZE])
{
	const json_t *value = json_object_get(group, columns[column].field);

	snprintf(text, NUMBER_SIZE, "%.*f", json_is_real(value) ? decimals : 0, json_number_value(value));
	return text;
}

static void
print_csv(const json_t *reply)
{
	char text[NUMBER_SIZE];

	if (!settings.no_header) {
		print_out("%s", by);
		for (int i = 1; i < CSV_COLUMNS; i++)
			print_out(",%s", columns[i].field);
		print_out("\n");
	}
	EACH_ITEM (group, json_object_get(reply, "groups")) {
		const char *key = get_string_or(group, "key", "");

		output_csv(stdout, key, strlen(key));
		for (int i = 1; i < CSV_COLUMNS; i++)
			print_out(",%s", format_number(group, i, 6, text));
		print_out("\n");
	}
}

static void
add_row(struct table *table, const char *key, const json_t *group)
{
	char texts[TABLE_COLUMNS][NUMBER_SIZE];
	const char *cells[TABLE_COLUMNS] = { key };

	for (int i = 1; i < TABLE_COLUMNS; i++)
		cells[i] = format_number(group, i, 2, texts[i]);
	table_row(table, cells);
}

static void
print_table(const json_t *reply)
{
	const json_t *groups = json_object_get(reply, "groups");
	struct table_column shown[TABLE_COLUMNS];
	char title[16] = "";

	for (size_t i = 0; by[i] && i + 1 < sizeof title; i++)
		title[i] = (char)toupper((unsigned char)by[i]);
	memcpy(shown, columns, sizeof shown);
	shown[0].title = title;
	struct table *table = table_new(shown, TABLE_COLUMNS);

	EACH_ITEM (group, groups)
		add_row(table, get_string(group, "key"), group);
	/* A program that reads rows without a header would add the total to its own sum. */
	if (json_array_size(groups) > 1 && !settings.no_header)
		add_row(table, "(total)", json_object_get(reply, "total"));
	cli_table_print(table);
}

/* The period is printed because it has a default, and so that a misread time is noticed. */
static void
print_period(const json_t *reply)
{
	const int64_t since_ms = get_time(reply, "since"), until_ms = get_time(reply, "until");
	char since[32], until[32];

	cli_message("%s from %s to %s", get_element(reply, "groups", 0) ? "tasks that ended" : "no task ended",
	    strcmp(choice.since, "0") == 0 ? "the beginning" : timestamp_format(since_ms, settings.utc, since),
	    until_ms ? timestamp_format(until_ms, settings.utc, until) : "now");
}

static void
on_progress(void *context, json_t *item)
{
	progress_show(item);
}

static bool
is_grouping(const char *word)
{
	static const char *const words[] = { USAGE_KEYWORDS(KEYWORD_ITEM) };

	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (strcmp(word, words[i]) == 0)
			return true;
	return false;
}

static int
cmd_usage(int argc, char **argv)
{
	json_auto_t *request = progress_request();
	json_t *reply;

	if (settings.json && as_csv)
		return cli_usage("--csv cannot be combined with --json");
	if (!is_grouping(by))
		return cli_usage("option '--by': '%s': must be queue, user, name or worker", by);
	const int code = selector_request(NULL, request);

	if (code != EXIT_OK)
		return code;
	if (choice.until && get_time(request, "until") <= get_time(request, "since"))
		return cli_usage("--until must be later than --since, which is '%s'", choice.since);
	put_string(request, "by", by);
	const int error = cli_try("cluster.usage", json_incref(request), on_progress, NULL, &reply);

	progress_show(NULL);
	if (error != ZKQ_OK)
		return cli_report(reply);
	if (settings.json) {
		cli_print_json(reply);
		return EXIT_OK;
	}

	if (as_csv)
		print_csv(reply);
	else
		print_table(reply);
	fflush(stdout);
	if (!as_csv && !settings.quiet)
		print_period(reply);
	/* These qualify the figures, so even --quiet prints them. */
	EACH_ITEM (missing, json_object_get(reply, "missing"))
		cli_message("%s", print_advice(get_string_or(missing, "message", "")));
	return EXIT_OK;
}

const struct command command_usage = {
	.name = "usage",
	.about = "add up the tasks and hours of each queue, user, name or worker",
	.usage = "zkq usage [--since=TIME] [--until=TIME] [--by=GROUP] [OPTIONS]",
	.everyday = "Options: since until by queue csv json",
	.examples = "zkq usage --since=30d --by=user\n"
		    "zkq usage --since=2026-03-01 --until=2026-04-01 -Q render --by=name --csv",
	.notes = "A task counts wholly in the period of its end. Messages state what the figures lack.",
	.options = options,
	.operand = "",
	.reads = true,
	.run = cmd_usage,
};
