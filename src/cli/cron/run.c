/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq cron run and cancel: submit the task of a schedule for now or for past times, and cancel such a backfill.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/exit_codes.h"
#include "base/last_id.h"
#include "base/timestamp.h"
#include "base/words.h"
#include "cli/common/local_files.h"
#include "cli/cron/cron.h"
#include "cli/returned/permit.h"
#include "cli/submit/follow.h"
#include "cli/submit/follow_job.h"
#include "cli/submit/layer.h"
#include "cli/submit/task_options.h"
#include "cli/task/wait.h"
#include "core/util/alloc.h"

#define DAY_MS 86400000LL

static bool wait_for, follow, again, dry_run;
static int max_running;
static const char *date;

static const struct option_row options[] = {
	{ .letter = 'w',
	    .name = "wait",
	    .kind = OPTION_FLAG,
	    .into = &wait_for,
	    .help = "wait for the task, and exit with its exit code" },
	FOLLOW_ROW(follow),
	{ .name = "date",
	    .argument = "WHEN",
	    .kind = OPTION_TEXT,
	    .into = &date,
	    .help = "run for a past time, such as 2026-12-22 or 'last tue', or backfill a range FIRST..LAST" },
	{ .letter = 'j',
	    .name = "max-running",
	    .argument = "N",
	    .kind = OPTION_NUMBER,
	    .into = &max_running,
	    .preset = "1",
	    .min = 1,
	    .max = 100,
	    .last_wins = true,
	    .help = "run at most N times of the range at once" },
	{ .name = "again",
	    .kind = OPTION_FLAG,
	    .into = &again,
	    .help = "include times that have succeeded or are no longer remembered" },
	{ .name = "dry-run",
	    .kind = OPTION_FLAG,
	    .into = &dry_run,
	    .help = "list the times that would run, but submit nothing" },
	{ .letter = 'e',
	    .name = "env",
	    .argument = "VARIABLE[=VALUE]",
	    .kind = OPTION_LIST,
	    .help = "set an environment variable for this run" },
	TRUST_FILE_ROW,
	CRON_QUEUE_ROW,
	{ 0 },
};

/* Returns the offset of the local time zone from UTC at a time, in milliseconds. */
static int64_t
local_offset_ms(int64_t wall_ms)
{
	const time_t seconds = (time_t)(wall_ms / 1000);
	struct tm tm = { 0 };

	localtime_r(&seconds, &tm);
	return (int64_t)tm.tm_gmtoff * 1000;
}

/* Returns the first or last time at which the local clock reads as at wall_ms. They differ if the clock moves back. */
static int64_t
choose_occurrence(int64_t wall_ms, bool last)
{
	const int64_t offset_ms = local_offset_ms(last ? wall_ms + DAY_MS : wall_ms - DAY_MS);
	const int64_t other_ms = wall_ms + local_offset_ms(wall_ms) - offset_ms;

	return local_offset_ms(other_ms) == offset_ms ? other_ms : wall_ms;
}

/* Sets *wall_ms to a time, or to the start of a day. is_end marks the end of a range. Returns an exit code. */
static int
parse_date(const char *given, bool is_end, int64_t *wall_ms, bool *is_day)
{
	const char *text = has_prefix(given, "last ") ? given + strlen("last ") : given;
	const char *clock = strchr(text, ':');
	int64_t today_ms;

	/* On a Tuesday, "last tuesday" is a week ago. */
	timestamp_parse("today", false, cli_wall(), &today_ms);
	const char *why = timestamp_parse(text, false, text == given ? cli_wall() : today_ms - 1, wall_ms);
	if (why || *wall_ms <= 0)
		return cli_option_error("date", "'%s': %s", given, why ? why : "too early");
	timestamp_parse("today", false, *wall_ms, &today_ms);
	*is_day = *wall_ms == today_ms && !clock;
	/* Without an offset, the time may occur twice, and mktime() returns either occurrence. */
	if (clock && !strpbrk(clock, "Z+-"))
		*wall_ms = choose_occurrence(*wall_ms, is_end);
	return 0;
}

/* Like all times of a schedule, the dates are in the schedule's time zone. A range includes its end. */
static int
add_date(json_t *request, const json_t *schedule)
{
	const char *dots = strstr(date, "..");
	char *first = xasprintf("%.*s", (int)(dots ? (size_t)(dots - date) : strlen(date)), date);
	int64_t wall_ms;
	bool is_day = false;

	setenv("TZ", get_string_or(schedule, "zone", "UTC"), true);
	tzset();
	int code = parse_date(first, false, &wall_ms, &is_day);
	free(first);
	if (code == 0 && !dots)
		put_time(request, is_day ? "day" : "scheduled_time", wall_ms);
	if (code || !dots)
		return code;
	put_time(request, "since", wall_ms);
	if ((code = parse_date(dots + 2, true, &wall_ms, &is_day)))
		return code;
	if (is_day)
		timestamp_parse("today", false, wall_ms + DAY_MS * 3 / 2, &wall_ms);
	put_time(request, "until", is_day ? wall_ms : wall_ms + 1000);
	put_int(request, "max_running", max_running);
	put_bool(request, "again", again);
	return 0;
}

static int
add_options(json_t *request, char **arguments)
{
	struct layer *layer = layer_new(NULL);
	int count, code = 0;
	const struct option_use *variables = options_uses(&count);

	for (int i = 0; code == 0 && i < count; i++)
		code = task_options_set(layer, task_options_find_field("env"), variables[i].argument);
	copy_members(request, layer->fields, "env");
	for (; code == 0 && *arguments; arguments++)
		if (json_array_append_new(ensure_array(request, "args"), json_string(*arguments)) != 0)
			code = cli_usage("the argument '%s' is not UTF-8", *arguments);
	return code;
}

static void
print_left_out(const json_t *reply)
{
	if (get_count(reply, "succeeded"))
		cli_message("left out %lld that had succeeded; --again includes them", get_count(reply, "succeeded"));
	if (get_count(reply, "forgotten"))
		cli_message("left out %lld whose outcome, or that of the followed run, is too old or precedes a change "
			    "of the times or the time zone; --again includes them",
		    get_count(reply, "forgotten"));
	if (get_count(reply, "unfinished"))
		cli_message("left out %lld that are already waiting or running", get_count(reply, "unfinished"));
}

/* Prints the ids of a backfill, or the times of a dry run, and waits for the runs if that is wanted. */
static int
finish_runs(const char *name, json_t *reply)
{
	json_auto_t *runs =
	    json_object_get(reply, "runs") ? json_incref(json_object_get(reply, "runs")) : json_pack("[O]", reply);
	json_auto_t *ids = json_array();
	const size_t count = json_array_size(runs);
	char time[CRON_TEXT];

	if (settings.json)
		cli_print_json(reply);
	EACH_ITEM (run, runs) {
		cron_clock(get_string(run, "scheduled_time"), time);
		add_string(ids, dry_run ? time : get_string(run, "id"));
		if (!settings.json)
			puts(dry_run ? time : get_string(run, "id"));
		if (get_string(run, "detail") && !settings.quiet && !settings.json)
			cli_message("%s: %s %s", name, time, get_string(run, "detail"));
	}
	fflush(stdout);
	if (!settings.quiet && !settings.json) {
		cli_message("%s: %zu run%s %ssubmitted", name, count, plural((int64_t)count),
		    dry_run ? "would be " : "");
		print_left_out(reply);
		if (count > 1 && !dry_run)
			cli_message("'zkq cron show %s' shows the progress, and 'zkq cron cancel %s' cancels the rest",
			    name, name);
	}
	if (dry_run || count == 0)
		return EXIT_OK;
	cli_accepted();
	return wait_for ? wait_for_ids(json_incref(ids)) : EXIT_OK;
}

static int
cmd_cron_run(int argc, char **argv)
{
	char id[ZKQ_ID_SIZE], time[CRON_TEXT];
	json_t *reply;

	const bool is_range = date && strstr(date, "..");

	if ((wait_for || follow) && !is_range)
		cli_set_as_task();
	if (follow && is_range)
		return cli_usage("--follow shows only one run; use --wait with a range");
	if (options_given("max-running") && !is_range)
		return cli_usage("--max-running requires a range, such as --date 2026-11-01..2026-11-30");
	if (argc < 1)
		return cli_usage("the name of a schedule is missing");
	if (argc > 1 && !cli_has_separator(argv + 1))
		return cli_usage("specify only one schedule; arguments for its command must follow '--'");
	json_auto_t *request = cron_request(argv[0]);
	json_auto_t *schedule = NULL;
	put_bool(request, "dry_run", dry_run);
	int code = add_options(request, argv + 1);
	if (code == 0 && (date || follow))
		code = cron_find(argv[0], &schedule);
	if (code == 0 && date)
		code = add_date(request, schedule);
	if (code || (code = cli_call("schedule.run", json_incref(request), &reply)))
		return code;
	if (is_range || dry_run)
		return finish_runs(argv[0], reply);
	if (get_string(reply, "detail") && !settings.quiet)
		cli_message("%s: the run %s", argv[0], get_string(reply, "detail"));
	else if (date && !settings.quiet)
		cli_message("%s: running for %s", argv[0], cron_clock(get_string(reply, "scheduled_time"), time));
	snprintf(id, sizeof id, "%s", get_string(reply, "id"));
	const bool is_job = json_object_get(reply, "size") != NULL;
	if (settings.json)
		cli_print_json(reply);
	else
		follow_print_id(id, follow);
	fflush(stdout);
	last_id_save(settings.zk, settings.root, id);
	cli_accepted();
	if (!wait_for && !follow)
		return EXIT_OK;
	const struct follow_options watch = { .output = follow,
		.stored = json_object_get(schedule, "schedule"),
		.queue = get_string(schedule, "queue"),
		.is_foreign = follow && !permit_load_schedule(schedule) };
	return is_job ? follow_job(id, json_object_get(watch.stored, "job"), &watch) : follow_task(id, NULL, &watch);
}

const struct command command_cron_run = {
	.name = "cron run",
	.about = "run a schedule now, or for past times",
	.usage = "zkq cron run [OPTIONS] SCHEDULE [-- ARG...]",
	.examples = "zkq cron run --follow nightly\n"
		    "zkq cron run --date 'last tue' -e REGION=eu report -- --draft\n"
		    "zkq cron run --date 2026-11-01..2026-11-30 -j 3 load",
	.notes = "The task gets the date in $ZKQ_DATE, and the arguments after its own. "
		 "Prints the id of the task. It waits for an unfinished run, unless the schedule allows "
		 "overlaps. A range runs the times that have not succeeded. A paused schedule stays paused.",
	.options = options,
	.run = cmd_cron_run,
};

/* ---- zkq cron cancel ---- */

static const struct option_row cancel_options[] = { CRON_QUEUE_ROW, { 0 } };

static int
cmd_cron_cancel(int argc, char **argv)
{
	json_t *request = cron_request(argv[0]), *reply;

	put_int(request, "history", 2); /* a history includes the waiting runs */
	int code = cli_call("schedule.list", request, &reply);
	if (code)
		return code;
	if (get_element(reply, "items", 1))
		return cli_usage("several queues have a schedule %s; add --queue", argv[0]);
	json_auto_t *ids = json_incref(json_object_get(get_element(reply, "items", 0), "backfill"));
	if (!ids) {
		cli_message("%s: no run of a backfill is waiting; 'zkq cancel ID' cancels any other run, "
			    "and 'zkq cron show %s' lists the ids",
		    argv[0], argv[0]);
		return EXIT_NO;
	}
	request = json_pack("{sO ss}", "ids", ids, "reason", "the rest of its backfill was cancelled");
	if ((code = cli_call("task.cancel", request, &reply)))
		return code;
	if (settings.json)
		cli_print_json(reply);
	EACH_ITEM (item, json_object_get(reply, "items"))
		if (json_object_get(item, "error")) {
			cli_message("%s: %s", get_string(item, "id"),
			    get_string(json_object_get(item, "error"), "message"));
			code = cli_exit_code(json_object_get(item, "error"));
		}
	if (code == EXIT_OK && !settings.quiet && !settings.json)
		cli_message("%s: cancelled %zu waiting run%s; those that have started continue, "
			    "and repeating the backfill runs the rest",
		    argv[0], json_array_size(ids), plural((int64_t)json_array_size(ids)));
	return code;
}

const struct command command_cron_cancel = {
	.name = "cron cancel",
	.about = "cancel the rest of a backfill",
	.usage = "zkq cron cancel [OPTIONS] SCHEDULE",
	.examples = "zkq cron cancel load",
	.options = cancel_options,
	.operand = "schedule",
	.run = cmd_cron_cancel,
};
