/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq cron set: creates or changes a schedule.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/local_files.h"
#include "cli/cron/cron.h"
#include "cli/submit/files.h"
#include "cli/submit/job_options.h"
#include "cli/submit/script.h"
#include "cli/submit/task_options.h"
#include "cli/yaml/convert.h"
#include "core/util/alloc.h"

static bool dry, replace;
static bool has_command; /* the command line says what to run */

static const struct option_row options[] = {
	{ .name = "replace", .kind = OPTION_FLAG, .into = &replace, .help = "reset all settings that are not given" },
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry, .help = "show the next runs, and change nothing" },
	TRUST_FILE_ROW,
	{ 0 },
};

/* Reports invalid times or an invalid zone as a mistake in their option. */
static int
report_error(json_t *reply, const char *times)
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
	print_fields(out, "; kept: ", has_command ? json_object_get(reply, "kept_fields") : NULL);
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

	if (has_command && json_object_get(reply, "kept_fields"))
		cli_message("%s: to remove the settings that were kept, repeat the command with --replace", name);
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

static int
add_job(json_t *request, char **command)
{
	json_t *job = put_value(request, "job", json_object());
	const int code = convert_job_options(command, job);

	if (!options_given("name") && !get_string(job_options_input()->document, "name"))
		json_object_del(job, "name");
	return code;
}

/* Adds the task or job, or the part of it that the options describe. */
static int
add_definition(json_t *request, char **command)
{
	json_auto_t *job = json_object();

	task_options_warn_unsent_input(false);
	task_options_allow_no_command();
	if (job_options_have_source())
		return add_job(request, command);
	/* Options such as -j alone change an existing job. */
	const int code = job_options_from_command(command, job);
	json_t *task = put_value(request, "task", json_incref(json_object_get(job, "defaults")));
	json_object_del(job, "defaults");
	json_object_update(task, job);
	return code == 0 && has_command && !job_options_used() ? task_options_check(task) : code;
}

/* A new command keeps the sent files, unless it names its own, or the only file is the script that it replaces. */
static bool
keeps_files(const json_t *record)
{
	const json_t *job = json_object_get(record, "job");
	const json_t *task = json_object_get(job ? get_element(job, "stages", 0) : record, "task");
	const json_t *holder = job ? json_object_get(job, "shared") : task;

	if (!has_command)
		return true;
	if (options_given("send") || job_options_input()->document)
		return false;
	json_auto_t *names = files_list_sent(holder);
	return !get_bool(task, "script") || json_array_size(names) != 1 || json_object_get(holder, "inputs");
}

static int
make_request(const char *name, char **command, json_t *request)
{
	json_auto_t *existing = NULL;
	const bool changes_task = task_options_used() || job_options_used();
	int code = cron_add_options(request);

	if (code == 0 && !has_command && !changes_task && json_object_size(request) == 0)
		return cli_usage(
		    "--at and a command are missing, as in zkq cron set %s --at '30 2 * * *' -- ./backup.sh", name);
	/* A pipeline file can name the queue. Without a command, it is that of the existing schedule. */
	if (code == 0 && has_command)
		code = add_definition(request, command);
	cron_queue = has_command || options_given("queue") ? task_options_queue() : NULL;
	if (code || (code = cron_find(name, &existing)))
		return code;
	const bool is_new =
	    replace || !existing || get_bool(existing, "removed") || get_string(existing, "invalid_reason");
	const json_t *record = is_new ? NULL : json_object_get(existing, "schedule");
	if (is_new && has_command && !get_string(request, "times"))
		return cli_usage("--at is missing; give the times to run, such as --at='30 2 * * *' or --at=@daily");
	if (job_options_used() && !job_options_have_source() && !json_object_get(record, "job"))
		return cli_usage("--%s requires a job: add --array, --each, --commands or --file", job_options_used());
	if (!is_new)
		put_string(request, "keep", keeps_files(record) ? "all" : "settings");
	if (!is_new && !has_command && changes_task) {
		files_set_queue(get_string(existing, "queue"), dry);
		code = add_definition(request, command);
	}
	json_object_update_new(request, cron_request(name));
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

	put_bool(request, "dry_run", dry);
	put_bool(request, "check_workers", true);
	if (cli_try("schedule.set", json_incref(request), NULL, NULL, &reply) != ZKQ_OK)
		return report_error(reply, get_string(request, "times"));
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
	char path[PATH_MAX];

	if (argc < 1)
		return cli_usage("the name of the schedule is missing, as in "
				 "zkq cron set nightly --at '30 2 * * *' -- ./backup.sh");
	char **command = argv[1] && strcmp(argv[1], "--") == 0 ? argv + 2 : argv + 1;
	int code = task_options_load_script(command);
	if (code != EXIT_OK)
		return code;
	has_command = command[0] || options_given("shell") || options_given("script") || options_given("file") ||
	    options_given("commands");
	if (command[0] && !options_name_is_certain() && (strchr(argv[0], '/') || cli_in_path(argv[0], path)))
		return cli_usage("'%s' is a program, so the name of the schedule seems to be missing; "
				 "put the name first, as in zkq cron set NAME --at=TIMES -- %s ...",
		    argv[0], argv[0]);
	if (replace && !has_command)
		return cli_usage("--replace requires the whole definition, with the times and the command");
	json_auto_t *request = json_object();
	code = make_request(argv[0], command, request);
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
		 "zkq cron set SCHEDULE OPTIONS",
	.everyday = "Schedule: at every tz overlap dry-run\n"
		    "Task: queue time-limit retries where notify",
	.examples = "zkq cron set nightly --at '30 2 * * *' -- ./backup.sh\n"
		    "zkq cron set sync --every 15m -- rsync -a src:/data /data",
	.notes = "In an existing schedule, only what is given changes, unless you add --replace. The tasks are named "
		 "after the schedule unless --name is given. --idempotency-key cannot be used.",
	.options = options,
	.task_options = task_options,
	.task_starts = cron_options,
	.job_options = job_options,
	.hints = task_hints + TASK_START_HINTS, /* skips the hints about the start time of a single task */
	.more_hints = cron_hints,
	.runs = true,
	.named = true,
	.run = cmd_cron_set,
};
