/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq usage: prints what the ended tasks of a period have used, by queue, user, name, worker, schedule or job.
 */
#include "config.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/exit_codes.h"
#include "base/output.h"
#include "base/timestamp.h"
#include "base/words.h"
#include "cli/common/progress.h"
#include "cli/common/selector.h"

#define DAY_S 86400

static const char *by, *step;
static bool as_csv;

static const struct option_row options[] = {
	{ .name = "by",
	    .argument = "GROUP",
	    .kind = OPTION_TEXT,
	    .into = &by,
	    .preset = "queue",
	    .words = USAGE_KEYWORDS(KEYWORD_TEXT),
	    .help = "one row for each queue, user, name, worker, schedule or job" },
	{ .name = "step",
	    .argument = "PERIOD",
	    .kind = OPTION_TEXT,
	    .into = &step,
	    .words = "day month",
	    .help = "separate rows for each day or month" },
	SELECTOR_ROW(0, "since", "TIME", since, "tasks that ended since this time; 0 = all", .preset = "30d"),
	SELECTOR_ROW(0, "until", "TIME", until, "tasks that ended before this time"),
	SELECTOR_ROW('Q', "queue", "QUEUE", queue, "tasks of this queue"),
	SELECTOR_ROW('u', "user", "NAME", user, "tasks that this user submitted"),
	{ .name = "csv", .kind = OPTION_FLAG, .into = &as_csv, .help = "print CSV" },
	{ 0 },
};

/* The first two columns are named after --step and --by. The fields of the others are members of a group. */
static const struct table_column columns[] = {
	{ .field = "date" },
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
#define FIRST_NUMBER_COLUMN 2
#define TABLE_COLUMNS 7 /* the messages below a table have the totals of the others */
#define NUMBER_SIZE 48
#define TITLE_SIZE 16

static const char *
format_number(const json_t *group, int column, int decimals, char text[NUMBER_SIZE])
{
	const json_t *value = json_object_get(group, columns[column].field);

	snprintf(text, NUMBER_SIZE, "%.*f", json_is_real(value) ? decimals : 0, json_number_value(value));
	return text;
}

/* Returns a new array of the objects whose "groups" are the rows: the steps, or else the reply itself. */
static json_t *
list_periods(json_t *reply)
{
	return step ? json_incref(json_object_get(reply, "steps")) : json_pack("[O]", reply);
}

static void
print_csv_row(const char *date, const json_t *group)
{
	const char *key = get_string_or(group, "key", "");
	char text[NUMBER_SIZE];

	if (date)
		print_out("%s,", date);
	output_csv(stdout, key, strlen(key));
	for (int i = FIRST_NUMBER_COLUMN; i < CSV_COLUMNS; i++)
		print_out(",%s", format_number(group, i, 6, text));
	print_out("\n");
}

static void
print_csv(json_t *reply)
{
	json_auto_t *periods = list_periods(reply);

	if (!settings.no_header) {
		if (step)
			print_out("%s,", step);
		print_out("%s", by);
		for (int i = FIRST_NUMBER_COLUMN; i < CSV_COLUMNS; i++)
			print_out(",%s", columns[i].field);
		print_out("\n");
	}
	EACH_ITEM (period, periods)
		EACH_ITEM (group, json_object_get(period, "groups"))
			print_csv_row(get_string(period, "date"), group);
}

static int
find_first_column(void)
{
	return step ? 0 : 1;
}

static void
add_row(struct table *table, const char *date, const char *key, const json_t *group)
{
	char texts[TABLE_COLUMNS][NUMBER_SIZE];
	const char *cells[TABLE_COLUMNS] = { date, key };

	for (int i = FIRST_NUMBER_COLUMN; i < TABLE_COLUMNS; i++)
		cells[i] = format_number(group, i, 2, texts[i]);
	table_row(table, cells + find_first_column());
}

static const char *
format_title(const char *word, char title[TITLE_SIZE])
{
	snprintf(title, TITLE_SIZE, "%s", word);
	for (char *letter = title; *letter; letter++)
		*letter = (char)toupper((unsigned char)*letter);
	return title;
}

static void
print_table(json_t *reply)
{
	json_auto_t *periods = list_periods(reply);
	struct table_column shown[TABLE_COLUMNS];
	char step_title[TITLE_SIZE], key_title[TITLE_SIZE];

	memcpy(shown, columns, sizeof shown);
	shown[0].title = step ? format_title(step, step_title) : NULL;
	shown[1].title = format_title(by, key_title);
	struct table *table = table_new(shown + find_first_column(), TABLE_COLUMNS - find_first_column());

	EACH_ITEM (period, periods)
		EACH_ITEM (group, json_object_get(period, "groups"))
			add_row(table, get_string(period, "date"), get_string(group, "key"), group);
	/* A program that reads rows without a header would add the total to its own sum. */
	if ((json_array_size(periods) > 1 || get_element(reply, "groups", 1)) && !settings.no_header)
		add_row(table, NULL, "(total)", json_object_get(reply, "total"));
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

/* ---- the time zone of the steps ---- */

/* Appends an element of "utc_offsets". */
static void
add_offset(json_t *offsets, time_t from_s, int offset_s)
{
	const int minutes = offset_s / 60;
	const time_t local_s = from_s + minutes * 60;
	char clock[32];
	struct tm tm;

	strftime(clock, sizeof clock, "%Y-%m-%dT%H:%M:%S", gmtime_r(&local_s, &tm));
	add_value(offsets,
	    json_sprintf("%s%c%02d:%02d", clock, minutes < 0 ? '-' : '+', abs(minutes) / 60, abs(minutes) % 60));
}

static int
find_local_offset(time_t time_s)
{
	struct tm tm;

	return localtime_r(&time_s, &tm) ? (int)tm.tm_gmtoff : 0;
}

/* Returns the first second after before_s that has the same offset as after_s. */
static time_t
find_clock_change(time_t before_s, time_t after_s)
{
	while (after_s - before_s > 1) {
		const time_t middle_s = before_s + (after_s - before_s) / 2;

		if (find_local_offset(middle_s) == find_local_offset(after_s))
			after_s = middle_s;
		else
			before_s = middle_s;
	}
	return after_s;
}

/* Only libc knows the local zone, and it has no list of the changes. No zone changes its offset twice in a day. */
static void
add_local_offsets(json_t *offsets, time_t since_s, time_t until_s)
{
	add_offset(offsets, since_s, find_local_offset(since_s));
	for (time_t time_s = since_s; time_s < until_s; time_s += DAY_S) {
		const int next_offset_s = find_local_offset(time_s + DAY_S);

		if (next_offset_s != find_local_offset(time_s))
			add_offset(offsets, find_clock_change(time_s, time_s + DAY_S), next_offset_s);
	}
}

static int
request_steps(json_t *request)
{
	const int64_t since_ms = get_time(request, "since");
	const time_t since_s = (time_t)(MAX(since_ms, 0) / 1000);
	int since_offset_s = 0, until_offset_s = 0;
	const bool since_has_zone = timestamp_find_offset(choice.since, &since_offset_s);
	const bool until_has_zone = choice.until && timestamp_find_offset(choice.until, &until_offset_s);

	if (!has_word("day month", step))
		return cli_usage("option '--step': '%s': must be day or month", step);
	if (since_has_zone && until_has_zone && since_offset_s != until_offset_s)
		return cli_usage("--step needs one time zone, but --since and --until have different UTC offsets; "
				 "omit the offsets, and choose the zone with TZ");
	put_string(request, "step", step);
	json_t *offsets = put_value(request, "utc_offsets", json_array());

	if (since_has_zone || until_has_zone || settings.utc) {
		add_offset(offsets, since_s, since_has_zone ? since_offset_s : until_offset_s);
		return EXIT_OK;
	}
	const char *why = timestamp_check_zone();

	if (why)
		return cli_usage("option '--step': %s", why);
	add_local_offsets(offsets, since_s, (time_t)(cli_wall() / 1000));
	return EXIT_OK;
}

/* ---- the command ---- */

static int
cmd_usage(int argc, char **argv)
{
	json_auto_t *request = progress_request();
	json_t *reply;

	if (settings.json && as_csv)
		return cli_usage("--csv cannot be combined with --json");
	if (!has_word(USAGE_KEYWORDS(KEYWORD_TEXT), by))
		return cli_usage("option '--by': '%s': must be queue, user, name, worker, schedule or job", by);
	int code = selector_request(NULL, request);

	if (code == EXIT_OK && step)
		code = request_steps(request);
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
	.about = "add up the tasks and hours of each queue, user or other group",
	.usage = "zkq usage [--since=TIME] [--until=TIME] [--by=GROUP] [OPTIONS]",
	.everyday = "Options: since until by step queue user csv json",
	.examples = "zkq usage --since=30d --by=user\n"
		    "zkq usage --since=2026-01-01 --by=schedule --step=month\n"
		    "zkq usage --since=2026-03-01 --until=2026-04-01 -Q render --by=name --csv",
	.notes = "A task counts wholly in the period of its end. Messages state what the figures lack.",
	.options = options,
	.operand = "",
	.reads = true,
	.run = cmd_usage,
};
