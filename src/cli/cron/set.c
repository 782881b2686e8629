/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq cron set: creates or changes a schedule.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/cron/cron.h"
#include "cli/cron/dialect.h"
#include "cli/submit/job_options.h"
#include "cli/submit/script.h"
#include "cli/submit/task_options.h"
#include "cli/yaml/convert.h"
#include "core/util/alloc.h"
#include "core/util/keywords.h"

static const char *times, *zone, *overlap, *catch_up;
static int64_t every_ms, start_within_ms;
static bool dry;

static const struct option_row options[] = {
	{ .name = "at",
	    .argument = "TIMES",
	    .kind = OPTION_TEXT,
	    .into = &times,
	    .help = "when to run: '30 2 * * *', @daily, 02:30 or 'mon..fri 08:00'" },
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
	    .into = &zone,
	    .help = "time zone, such as Europe/Berlin (default: local)" },
	{ .name = "overlap",
	    .argument = "WHAT",
	    .words = OVERLAP_KEYWORDS(KEYWORD_TEXT),
	    .kind = OPTION_TEXT,
	    .into = &overlap,
	    .help = "if the previous run is still active: skip, allow, queue or replace (default: skip)" },
	{ .name = "catch-up",
	    .argument = "WHICH",
	    .words = CATCH_UP_KEYWORDS(KEYWORD_TEXT),
	    .kind = OPTION_TEXT,
	    .into = &catch_up,
	    .help = "which runs to catch up on after an outage: last, all or none (default: last)" },
	{ .name = "start-within",
	    .argument = "TIME",
	    .kind = OPTION_TIME,
	    .into = &start_within_ms,
	    .min = 1,
	    .max = 1000000000000,
	    .help = "do not start a task more than TIME late" },
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry, .help = "show the next runs, and change nothing" },
	{ 0 },
};

/* Reports invalid times or an invalid zone as a mistake in their option. */
static int
report_error(json_t *reply)
{
	const json_t *error = json_object_get(reply, "error");
	const char *problem = strchrnul(get_string(error, "message"), ':');
	const bool unquoted = times && times[0] != '@' && !strchr(times, ' ');

	if (has_string(error, "field", "times"))
		return cli_usage("option '--at'%s%s", problem, unquoted ? "; put the whole expression in quotes" : "");
	if (has_string(error, "field", "zone"))
		return cli_usage("option '--tz'%s", problem);
	return convert_report(reply);
}

/* Prints the prefix and the names of fields, unless there are none. */
static void
print_fields(FILE *out, const char *prefix, const json_t *fields)
{
	EACH_ITEM (item, fields) {
		const char *field = json_string_value(item);

		fprintf(out, "%s%s", item_index ? ", " : prefix, strcmp(field, "argv") == 0 ? "command" : field);
	}
}

/* Prints a line such as "nightly: changed: times; removed: notify; next in UTC: Thu 2026-12-24 02:30, ...". */
static void
print_outcome(const char *name, const json_t *reply)
{
	const json_t *runs = json_object_get(reply, "upcoming");
	char time[CRON_TEXT], *text;
	size_t size;
	FILE *out = xcheck(open_memstream(&text, &size));

	if (get_bool(reply, "changed"))
		fprintf(out, "%s%s", dry ? "would be " : "", get_bool(reply, "existed") ? "changed" : "set");
	else
		fputs("unchanged", out);
	print_fields(out, ": ", json_object_get(reply, "changes"));
	print_fields(out, "; removed: ", json_object_get(reply, "removed_fields"));
	fprintf(out, "; next in %s", get_string(reply, "zone"));
	EACH_ITEM (run, runs)
		fprintf(out, "%s%s", run_index ? ", " : ": ", cron_clock(get_string(run, "at"), time));
	fclose(out);
	cli_message("%s: %s", name, text);
	free(text);
}

static void
print_warnings(const char *name, const json_t *reply)
{
	const char *used = get_string(reply, "zone");
	char time[CRON_TEXT];

	if (json_array_size(json_object_get(reply, "removed_fields")))
		cli_message("warning: with a command, the whole schedule %s is replaced; to keep the removed settings, "
			    "repeat the command with their options",
		    name);
	if (has_prefix(used, "Etc/GMT") && (used[7] == '+' || used[7] == '-') && used[8] != '0')
		cli_message("%s: %s is %s hours %s UTC: the sign in these zone names is inverted", name, used, used + 8,
		    used[7] == '+' ? "behind" : "ahead of");
	if (cron_clock(get_string(reply, "dropped_since"), time))
		cli_message(
		    "%s: the runs of the old schedule from %s (%s) until now %s caught up: there was no leader at "
		    "that time",
		    name, time, get_string(reply, "dropped_zone"), dry ? "would not be" : "are not");
	if (task_options_sent_script() && get_bool(reply, "changed"))
		cli_message("%s: the schedule keeps a copy of %s; repeat this command after you change the script",
		    name, task_options_sent_script());
	if (get_bool(reply, "paused"))
		cli_message("%s: the schedule is paused; to resume it: zkq cron resume %s", name, name);
	if (!get_bool(reply, "has_leader"))
		cli_message("%s: no dispatcher is the leader; tasks will be created once there is one", name);
}

/* Without a command, the given options of an existing schedule change, and its task stays. */
static int
check_partial_change(const char *name)
{
	if (task_options_used())
		return cli_usage(
		    "option '--%s' changes the task, which is replaced as a whole: repeat the command and its "
		    "other options, which 'zkq cron show %s' prints",
		    task_options_used(), name);
	if (!times && !every_ms && !zone && !overlap && !catch_up && !start_within_ms)
		return cli_usage(
		    "--at and a command are missing, as in zkq cron set %s --at '30 2 * * *' -- ./backup.sh", name);
	return EXIT_OK;
}

static int
add_job(json_t *request, const char *name, char **command)
{
	json_t *job = put_value(request, "job", json_object());
	const int code = convert_job_options(command, job);

	if (!options_given("name"))
		put_string(job, "name", name);
	return code;
}

static int
add_task(json_t *request, const char *name, char **command)
{
	char path[PATH_MAX];

	if (!times && !every_ms)
		return cli_usage("--at is missing; give the times to run, such as --at='30 2 * * *' or --at=@daily");
	if (command[0] && !options_name_is_certain() && (strchr(name, '/') || cli_in_path(name, path)))
		return cli_usage("'%s' is a program, so the name of the schedule seems to be missing; "
				 "put the name first, as in zkq cron set NAME --at=TIMES -- %s ...",
		    name, name);
	task_options_warn_unsent_input(false);
	if (job_options_used())
		return add_job(request, name, command);
	json_t *task = put_value(request, "task", json_object());
	const int code = task_options_make(command, task);
	return code == EXIT_OK ? task_options_check(task) : code;
}

static int
add_times(json_t *request)
{
	char interval[DURATION_SIZE], *advice = NULL;

	if (every_ms && times)
		return cli_usage("--at and --every cannot be combined; use one of them");
	if (every_ms % 1000)
		return cli_usage("option '--every': must be a whole number of seconds");
	if (every_ms)
		put_format(request, "times", "@every %s", duration_exact(every_ms, interval));
	char *translated = times ? dialect_translate(times, &advice) : NULL;
	const int code = advice ? cli_usage("option '--at': %s", advice) : EXIT_OK;
	put_string(request, "times", translated);
	free(translated);
	free(advice);
	return code;
}

/* The default queue can differ between two shells, so a command that was meant to replace a schedule may add one. */
static void
warn_of_namesake(void *context, json_t *schedule)
{
	const char *name = get_string(schedule, "name"), *queue = get_string(schedule, "queue");

	if (strcmp(queue, cron_queue) != 0 && !get_bool(schedule, "removed"))
		cli_message("warning: %s now exists in the queues %s and %s; to remove the older one: "
			    "zkq cron remove -Q %s %s",
		    name, cron_queue, queue, queue, name);
}

static int
store(const char *name, json_t *request)
{
	json_t *reply;

	put_string(request, "zone", zone);
	put_string(request, "overlap", overlap);
	put_string(request, "catch_up", catch_up);
	if (start_within_ms)
		put_ms(request, "start_within_seconds", start_within_ms);
	put_bool(request, "dry_run", dry);
	put_bool(request, "check_workers", true);
	if (cli_try("schedule.set", json_incref(request), NULL, NULL, &reply) != ZKQ_OK)
		return report_error(reply);
	if (settings.json) {
		cli_print_json(reply);
	} else if (!settings.quiet) {
		print_outcome(name, reply);
		print_warnings(name, reply);
	}
	if (!settings.json && get_string(reply, "no_worker"))
		cli_message("warning: no worker can run the tasks of %s now: %s", name, get_string(reply, "no_worker"));
	if (!dry && cron_queue && !options_given("queue") && !get_bool(reply, "existed"))
		cli_try("schedule.list", json_pack("{ss si}", "name", name, "history", 0), warn_of_namesake, NULL,
		    NULL);
	return EXIT_OK;
}

static int
cmd_cron_set(int argc, char **argv)
{
	if (argc < 1)
		return cli_usage("the name of the schedule is missing, as in "
				 "zkq cron set nightly --at '30 2 * * *' -- ./backup.sh");
	char **command = argv[1] && strcmp(argv[1], "--") == 0 ? argv + 2 : argv + 1;
	int code = task_options_load_script(command);
	if (code != EXIT_OK)
		return code;
	const bool has_command = command[0] || options_given("shell") || options_given("script") || job_options_used();

	cron_queue = has_command || options_given("queue") ? task_options_queue() : NULL;
	json_auto_t *request = cron_request(argv[0]);
	code = add_times(request);
	if (code == EXIT_OK && has_command)
		code = add_task(request, argv[0], command);
	else if (code == EXIT_OK)
		code = check_partial_change(argv[0]);
	if (code == EXIT_OK)
		script_note_in_place();
	if (code == EXIT_OK)
		code = store(argv[0], request);
	return code;
}

const struct command command_cron_set = {
	.name = "cron set",
	.about = "create or change a schedule",
	.usage = "zkq cron set SCHEDULE --at=TIMES [OPTIONS] [--] COMMAND [ARG]...\n"
		 "zkq cron set SCHEDULE --every=TIME [OPTIONS] [--] COMMAND [ARG]...\n"
		 "zkq cron set SCHEDULE --at=TIMES [OPTIONS] --commands=FILE|--file=FILE\n"
		 "zkq cron set SCHEDULE [--at=TIMES | --every=TIME] [--tz=ZONE]",
	.everyday = "Schedule: at every tz overlap dry-run\n"
		    "Task: queue time-limit retries where notify",
	.examples = "zkq cron set nightly --at '30 2 * * *' -- ./backup.sh\n"
		    "zkq cron set sync --every 15m -- rsync -a src:/data /data",
	.notes = "With a command, an existing schedule of that name is replaced. Without one, only the given "
		 "schedule options change. The tasks are named NAME unless --name is given. --idempotency-key cannot "
		 "be used.",
	.options = options,
	.task_options = task_options,
	.job_options = job_options,
	.hints = task_hints + TASK_START_HINTS, /* skips the hints about the start time of a single task */
	.more_hints = cron_hints,
	.runs = true,
	.named = true,
	.run = cmd_cron_set,
};
