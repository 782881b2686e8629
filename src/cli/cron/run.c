/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq cron run: submits the task of a schedule immediately.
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

static bool wait_for, follow;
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
	    .help = "repeat an earlier run: 2026-12-22, 'last tue' or 'yesterday 14:00'" },
	{ .letter = 'e',
	    .name = "env",
	    .argument = "VARIABLE[=VALUE]",
	    .kind = OPTION_LIST,
	    .help = "set an environment variable for this run" },
	TRUST_FILE_ROW,
	CRON_QUEUE_ROW,
	{ 0 },
};

/* Like all times of a schedule, the date is in the schedule's time zone. */
static int
add_date(json_t *request, const json_t *schedule)
{
	const char *text = has_prefix(date, "last ") ? date + strlen("last ") : date;
	int64_t wall_ms, today_ms;

	setenv("TZ", get_string_or(schedule, "zone", "UTC"), true);
	tzset();
	/* On a Tuesday, "last tuesday" is a week ago. */
	timestamp_parse("today", false, cli_wall(), &today_ms);
	const char *why = timestamp_parse(text, false, text == date ? cli_wall() : today_ms - 1, &wall_ms);
	if (why || wall_ms <= 0)
		return cli_option_error("date", "'%s': %s", date, why ? why : "too early");
	timestamp_parse("today", false, wall_ms, &today_ms);
	put_time(request, wall_ms == today_ms && !strchr(text, ':') ? "day" : "scheduled_time", wall_ms);
	return 0;
}

static int
add_options(json_t *request, char **arguments)
{
	json_auto_t *layer = layer_new(NULL);
	int count, code = 0;
	const struct option_use *variables = options_uses(&count);

	for (int i = 0; code == 0 && i < count; i++)
		code = task_options_set(layer, task_options_find_field("env"), variables[i].argument);
	copy_members(request, json_object_get(layer, "fields"), "env");
	for (; code == 0 && *arguments; arguments++)
		if (json_array_append_new(ensure_array(request, "args"), json_string(*arguments)) != 0)
			code = cli_usage("the argument '%s' is not UTF-8", *arguments);
	return code;
}

static int
cmd_cron_run(int argc, char **argv)
{
	char id[ZKQ_ID_SIZE], time[CRON_TEXT];
	json_t *reply;

	if (wait_for || follow)
		cli_set_as_task();
	if (argc < 1)
		return cli_usage("the name of a schedule is missing");
	if (argc > 1 && !cli_has_separator(argv + 1))
		return cli_usage("specify only one schedule; arguments for its command must follow '--'");
	json_auto_t *request = cron_request(argv[0]);
	json_auto_t *schedule = NULL;
	int code = add_options(request, argv + 1);
	if (code == 0 && (date || follow))
		code = cron_find(argv[0], &schedule);
	if (code == 0 && date)
		code = add_date(request, schedule);
	if (code || (code = cli_call("schedule.run", json_incref(request), &reply)))
		return code;
	if (date && !settings.quiet)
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
		.is_foreign = follow && !permit_load_schedule(json_object_get(schedule, "schedule")) };
	return is_job ? follow_job(id, json_object_get(watch.stored, "job"), &watch) : follow_task(id, NULL, &watch);
}

const struct command command_cron_run = {
	.name = "cron run",
	.about = "run the command of a schedule now",
	.usage = "zkq cron run [OPTIONS] SCHEDULE [-- ARG...]",
	.examples = "zkq cron run --follow nightly\n"
		    "zkq cron run --date 'last tue' -e REGION=eu report -- --draft",
	.notes = "The task gets the date in $ZKQ_INSTANT, and the arguments after its own. "
		 "Prints the id of the task. It waits for an unfinished run, unless the schedule allows "
		 "overlaps. A paused schedule stays paused.",
	.options = options,
	.run = cmd_cron_run,
};
