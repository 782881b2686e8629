/* SPDX-License-Identifier: Apache-2.0 */
/* zkq cron set: makes a schedule, or changes it. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/memory.h"
#include "cli/common/task_info.h"
#include "cli/cron/cron.h"
#include "cli/cron/dialect.h"
#include "cli/submit/task_options.h"

#define NEXT_SHOWN 3 /* times that the answer names */

static struct zkq_schedule schedule = { .size = sizeof schedule };
static int64_t every_ms;
static char *translated_times;
static bool dry;

static const struct option_row options[] = {
	{ .name = "at",
	    .argument = "TIMES",
	    .kind = OPTION_TEXT,
	    .into = &schedule.times,
	    .help = "when, as in crontab(5): '30 2 * * *', @daily;\nor 02:30, 'mon..fri 08:00'" },
	{ .name = "every",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &every_ms,
	    .min = 1000,
	    .max = 366 * 86400000LL,
	    .help = "run at this interval instead: 5m, 1h30m" },
	{ .name = "tz",
	    .argument = "ZONE",
	    .kind = OPTION_TEXT,
	    .into = &schedule.zone,
	    .help = "time zone: Europe/Berlin (that of this machine)" },
	{ .name = "overlap",
	    .argument = "WHAT",
	    .kind = OPTION_TEXT,
	    .into = &schedule.overlap,
	    .help = "if the task before has not ended: skip this time,\nallow both, queue or replace (skip)" },
	{ .name = "catch-up",
	    .argument = "WHICH",
	    .kind = OPTION_TEXT,
	    .into = &schedule.catch_up,
	    .help = "make up for times that passed while no dispatcher\nran: last, all or none (last)" },
	{ .name = "start-within",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &schedule.start_within_ms,
	    .min = 1,
	    .max = 1000000000000,
	    .help = "do not start a task more than TIME late" },
	{ .name = "dry-run",
	    .kind = OPTION_FLAG,
	    .into = &dry,
	    .help = "say what would come of it, and write nothing" },
	{ 0 },
};

/* What is wrong, by the option that has said it. */
static int
report_invalid_option(const char *why)
{
	static const char *const named[][2] = { { "times", "at" }, { "zone", "tz" }, { "overlap", "overlap" },
		{ "catch_up", "catch-up" }, { "key", "idempotency-key" } };
	const bool torn = schedule.times[0] != '@' && !strchr(schedule.times, ' ');

	for (size_t i = 0; i < sizeof named / sizeof named[0]; i++)
		if (strncmp(why, named[i][0], strlen(named[i][0])) == 0 && why[strlen(named[i][0])] == ':')
			return cli_usage("option '--%s'%s%s", named[i][1], why + strlen(named[i][0]),
			    i == 0 && torn ? "; all in quotes" : "");
	return strncmp(why, "name: ", 6) == 0
	    ? cli_usage("the name of a schedule %s", why + 6)
	    : cli_fail(EXIT_DATA, "Invalid", NULL, false, "invalid schedule: %s", why);
}

static void
add_next(struct jsonout *json, const char *name, const char *record)
{
	struct zkq_instant instant = { .at_ms = cli_wall() };

	jsonout_array(json, "next");
	for (int i = 0; i < NEXT_SHOWN && zkq_schedule_next(name, record, instant.at_ms, &instant) == ZKQ_OK; i++)
		jsonout_time(json, NULL, instant.at_ms);
	jsonout_end(json);
}

/* What is dropped as times or zone are others: what was due, and nobody has seen to. */
static void
print_dropped(const struct zkq_schedule_info *before, const char *zone)
{
	char time[CRON_TEXT];

	if (before->next_ms && before->next_ms <= cli_wall() &&
	    (strcmp(before->times, schedule.times) != 0 || strcmp(before->zone, zone) != 0))
		cli_message("%s: the old times from %s (%s) until now %s made up for: no dispatcher led then",
		    before->name, cron_clock_there(before, before->next_ms, time), before->zone,
		    dry ? "would not be" : "are not");
}

static void
print_set(struct zkq *handle, const char *name, const char *record, bool same, const struct zkq_schedule_info *before)
{
	const char *word = same ? "unchanged"
	    : before            ? (dry ? "would be changed" : "changed")
	    : dry               ? "would be set"
				: "set";
	const bool leads = cron_has_leader(handle);
	char next[CRON_NEXT_TEXT], zone[CRON_ZONE], parts[CRON_CHANGED];
	struct jsonout json;

	cron_zone(record, zone);
	if (settings.json) {
		task_info_json_done(&json, "zkq.cron.set/1", name);
		jsonout_bool(&json, "changed", !same);
		jsonout_string(&json, "zone", zone);
		add_next(&json, name, record);
		jsonout_bool(&json, "leader", leads);
		jsonout_end(&json);
		return;
	}
	if (settings.quiet)
		return;
	cli_message("%s: %s%s; next in %s: %s", name, word,
	    before && !same ? cron_changed(before->json, record, parts) : "", zone,
	    cron_next_text(name, record, cli_wall(), NEXT_SHOWN, next));
	if (strncmp(zone, "Etc/GMT", 7) == 0 && (zone[7] == '+' || zone[7] == '-') && zone[8] != '0')
		cli_message("%s: %s is %s hours %s UTC: the sign in these zone names is inverted", name, zone, zone + 8,
		    zone[7] == '+' ? "behind" : "ahead of");
	if (before && !same)
		print_dropped(before, zone);
	if (before && before->paused)
		cli_message("%s: it is paused: zkq cron resume %s", name, name);
	if (!leads)
		cli_message("%s: no dispatcher leads: tasks are made when one does", name);
}

/* Reads the schedule of that name in cron_queue; *existing NULL = there is none. Returns 0 or the exit code. */
static int
read_existing(struct zkq *handle, const char *name, const struct zkq_schedule_info **existing)
{
	const int error = cron_read(handle, name);

	*existing = error == ZKQ_OK && crons.count && !crons.items[0].removed ? crons.items : NULL;
	if (error == ZKQ_EINVAL)
		return 0; /* zkq_schedule_json() explains an invalid name */
	return error == ZKQ_OK ? cron_check_unique(name) : cron_fail(handle, error, cron_queue, name);
}

static int
store_schedule(struct zkq *handle, const char *queue, const char *name, const struct zkq_task *task,
    const struct zkq_schedule_info *existing)
{
	struct zkq_schedule wanted = schedule;
	char *record = NULL;
	int code = 0;

	wanted.task = task;
	int error = zkq_schedule_json(handle, name, &wanted, &record);
	if (error != ZKQ_OK) {
		code =
		    error == ZKQ_EINVAL && record ? report_invalid_option(record) : cli_fail_error(error, name, record);
		zkq_free(record);
		return code;
	}
	error = zkq_schedule_set_sync(handle, queue, name, record, dry, cli_left());
	if (error == ZKQ_EFULL)
		code = cli_fail(EXIT_DATA, "TooMany", NULL, true, CRON_FULL, queue);
	else if (error != ZKQ_OK && error != ZKQ_EEXIST)
		code = cron_fail(handle, error, queue, name);
	else
		print_set(handle, name, record, error == ZKQ_EEXIST, existing);
	zkq_free(record);
	return code;
}

static int
store_with_old_task(struct zkq *handle, const char *name, const struct zkq_schedule_info *old)
{
	if (!old)
		return cli_usage("a command is missing: there is no schedule %s whose times could be changed", name);
	if (!old->task_json)
		return cli_fail(EXIT_DATA, "Invalid", NULL, false, "%s: invalid schedule (%s); set it with a command",
		    name, old->wrong);
	const struct zkq_task task = { .size = sizeof task, .json = old->task_json, .priority = -1 };

	schedule.times = schedule.times ? schedule.times : old->times;
	schedule.zone = schedule.zone ? schedule.zone : old->zone;
	schedule.overlap = schedule.overlap ? schedule.overlap : old->overlap;
	schedule.catch_up = schedule.catch_up ? schedule.catch_up : old->catch_up;
	schedule.start_within_ms = schedule.start_within_ms ? schedule.start_within_ms : old->start_within_ms;
	return store_schedule(handle, old->queue, name, &task, old);
}

/* Changes the given options of an existing schedule, and keeps its task and its other options. */
static int
change_schedule(const char *name)
{
	const struct zkq_schedule_info *existing;
	struct zkq *handle;

	for (const struct option_row *row = task_options; row->name; row++)
		if (options_given(row->name) && strcmp(row->name, "queue") != 0)
			return cli_usage("option '--%s' changes the task, which is replaced as a whole: repeat the "
					 "command and its other options, which 'zkq cron show %s' prints",
			    row->name, name);
	if (!schedule.times && !schedule.zone && !schedule.overlap && !schedule.catch_up && !schedule.start_within_ms)
		return cli_usage(
		    "--at and a command are missing, as in zkq cron set %s --at '30 2 * * *' -- ./backup.sh", name);
	cron_queue = options_given("queue") ? task_options_queue() : NULL;
	int code = cli_check_queue(cron_queue);
	if (code == 0)
		code = cli_open(&handle, true);
	if (code)
		return code;
	code = read_existing(handle, name, &existing);
	if (code == 0)
		code = store_with_old_task(handle, name, existing);
	zkq_close(handle);
	return code;
}

static int
replace_schedule(const char *name, char **command)
{
	const struct zkq_schedule_info *existing;
	char path[PATH_MAX];
	struct zkq *handle;

	if (!schedule.times)
		return cli_usage("--at is missing: it says when, such as --at='30 2 * * *' or --at=@daily");
	if (command[0] && !options_name_is_certain() && (strchr(name, '/') || cli_in_path(name, path)))
		return cli_usage("'%s' is a program, so the name of the schedule seems to be missing; "
				 "put the name first, as in zkq cron set NAME --at=TIMES -- %s ...",
		    name, name);
	json_t *task = json_object();
	int code = task_options_make(command, task);
	if (!get_string(task, "name"))
		put_string(task, "name", name);
	if (code == 0)
		code = task_options_check(task);
	if (code == 0)
		code = cli_open(&handle, true);
	char *text = json_dumps(task, JSON_COMPACT | JSON_REAL_PRECISION(15));
	json_decref(task);
	if (code) {
		free(text);
		return code;
	}
	cron_queue = task_options_queue();
	code = read_existing(handle, name, &existing);
	if (code == 0)
		code = store_schedule(handle, cron_queue, name,
		    &(struct zkq_task){ .size = sizeof(struct zkq_task), .json = text, .priority = -1 }, existing);
	free(text);
	zkq_close(handle);
	return code;
}

/* Sets schedule.times from --at or --every, if given. Returns 0, or the exit code after printing an error. */
static int
read_times(void)
{
	char interval[DURATION_SIZE], *advice = NULL;

	if (every_ms && schedule.times)
		return cli_usage("--at and --every both give the times: leave out one of the two");
	if (every_ms % 1000)
		return cli_usage("option '--every': must be a whole number of seconds");
	if (every_ms)
		translated_times = memory_print("@every %s", duration_exact(every_ms, interval));
	else if (schedule.times)
		translated_times = dialect_translate(schedule.times, &advice);
	const int code = advice ? cli_usage("option '--at': %s", advice) : 0;
	free(advice);
	schedule.times = translated_times;
	return code;
}

static int
cmd_cron_set(int argc, char **argv)
{
	if (argc < 1)
		return cli_usage("the name of the schedule is missing, as in "
				 "zkq cron set nightly --at '30 2 * * *' -- ./backup.sh");
	char **command = argv[1] && strcmp(argv[1], "--") == 0 ? argv + 2 : argv + 1;
	const int code = read_times();
	if (code)
		return code;
	return command[0] || options_given("shell") ? replace_schedule(argv[0], command) : change_schedule(argv[0]);
}

const struct command command_cron_set = {
	.name = "cron set",
	.about = "run a command again and again, at given times",
	.usage = "zkq cron set NAME --at=TIMES [OPTIONS] [--] COMMAND [ARG]...\n"
		 "zkq cron set NAME --every=TIME [OPTIONS] [--] COMMAND [ARG]...\n"
		 "zkq cron set NAME [--at=TIMES | --every=TIME] [--tz=ZONE]",
	.notes = "Example:\n"
		 "  zkq cron set nightly --at '30 2 * * *' -- ./backup.sh\n"
		 "\n"
		 "With a command, a schedule of that name is replaced as a whole. Without one, only the given\n"
		 "options of the first list change, and the task stays as it is.\n"
		 "Its tasks are named NAME, unless --name says otherwise. --idempotency-key cannot be used.",
	.options = options,
	.task_options = task_options,
	.hints = task_hints + TASK_START_HINTS,
	.more_hints = cron_hints,
	.runs = true,
	.named = true,
	.run = cmd_cron_set,
};
