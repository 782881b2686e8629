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
#include "cli/returned/permit.h"
#include "cli/submit/job_options.h"
#include "cli/submit/layer.h"
#include "cli/submit/script.h"
#include "cli/submit/task_options.h"
#include "core/util/alloc.h"

static bool dry, replace;
static bool has_command; /* the command line has a command, script or pipeline */

struct change {
	struct definition definition; /* the first member, so that on_queue() can reach the others */
	const char *name;
	json_t *existing;     /* the item of schedule.list, or NULL */
	const json_t *record; /* the existing record, unless it is replaced as a whole */
	json_t *request;
	json_t *origin;
};

static const struct option_row options[] = {
	{ .name = "replace", .kind = OPTION_FLAG, .into = &replace, .help = "reset all settings that are not given" },
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry, .help = "show the next runs, and change nothing" },
	TRUST_FILE_ROW,
	{ 0 },
};

static int
report_error(const struct definition *definition, json_t *reply, const char *times)
{
	json_t *error = json_object_get(reply, "error");

	if (has_string(error, "field", "times") && times && times[0] != '@' && !strchr(times, ' '))
		put_format(error, "message", "%s; put the whole expression in quotes", get_string(error, "message"));
	if (has_string(error, "field", "zone"))
		return cli_usage("option '--tz'%s", strchrnul(get_string(error, "message"), ':'));
	return definition_report(definition, reply);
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
print_warnings(const char *queue, const char *name, const char *script, const json_t *reply)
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
	if (script && get_bool(reply, "changed"))
		cli_message("%s: the schedule keeps a copy of %s; repeat this command after you change the script",
		    name, script);
	cron_warn_left_behind(reply, false);
	if (get_bool(reply, "paused"))
		cli_message("%s: the schedule is paused; to resume it: zkq cron resume %s -Q %s", name, name, queue);
	if (!get_bool(reply, "has_leader"))
		cli_message("%s: no dispatcher is the leader; tasks will be created once there is one", name);
}

/* Returns whether the command line changes the members or the files, which are a part of the task or job. */
static bool
changes_inputs(void)
{
	return options_given("send") || options_given("array") || options_given("each") || options_given("colsep") ||
	    options_given("null") || options_given("all-workers") || options_given("env-file") ||
	    options_given("share") || options_given("exclude") || options_given("ignore-directives");
}

/*
 * Returns the new origin of what the command line leaves of a schedule's task or job. The library keeps the other
 * options, and the items stay as they were read.
 */
static json_t *
keep_origin(const json_t *given, struct definition *definition)
{
	json_t *origin = json_object(), *local = ensure_object(origin, "local");

	json_object_update(local, json_object_get(given, "local"));
	json_object_del(local, "stdin");
	/* The working directory decides what a relative output file means. */
	copy_members(ensure_object(origin, "fields"), json_object_get(given, "options"), "cwd");
	if (has_command)
		delete_members(local, LAYER_COMMANDS " args commands file ignore-directives");
	if (options_given("send"))
		json_object_del(local, "send");
	if (options_given("share"))
		json_object_del(local, "share");
	if (options_given("exclude"))
		json_object_del(local, "exclude");
	if (json_object_get(local, "each") && !options_given("colsep") && !options_given("null")) {
		put_value(local, "each", json_pack("[s]", "-"));
		definition->items = json_object_get(get_element(json_object_get(given, "job"), "tasks", 0), "items");
	}
	return origin;
}

/* A pipeline file can choose the queue. Without a command, that is the queue of the existing schedule. */
static int
find_schedule(struct change *change)
{
	struct definition *definition = &change->definition;

	cron_queue = has_command || options_given("queue") ? task_options_queue() : NULL;
	const int code = cron_find(change->name, &change->existing);
	const json_t *existing = change->existing;
	if (code || replace || !existing || get_bool(existing, "removed") || get_string(existing, "invalid_reason"))
		return code;
	change->record = json_object_get(existing, "schedule");
	definition->queue = get_string(existing, "queue");
	if (!has_command && !changes_inputs())
		return job_options_check_mutex(json_object_get(json_object_get(change->record, "job"), "lineage"));
	const json_t *given = json_object_get(change->record, "given");
	if (!has_command && !json_object_get(given, "local"))
		return cli_usage("%s was not set from a command line, so its files and members cannot change alone; "
				 "give its command or --file, too",
		    change->name);
	definition->stored = change->origin = keep_origin(given, definition);
	return 0;
}

/* As options, which are kept by name, the variables of --env-file would stay after they are deleted from the file. */
static void
move_file_variables(const struct definition *definition)
{
	json_t *defaults = json_object_get(definition->job, "defaults");

	if (!layer_text(definition->origin, "env-file"))
		return;
	json_object_set(defaults ? json_array_get(defaults, json_array_size(defaults) - 1) : definition->task,
	    "override_env", json_object_get(definition->options, "env"));
	json_object_del(definition->options, "env");
	copy_members(definition->options, json_object_get(definition->origin, "fields"), "env");
}

/* Mistakes in the times are reported without connecting. */
static int
on_queue(struct definition *definition, json_t *layer)
{
	struct change *change = (struct change *)definition;
	json_auto_t *stack = json_pack("[O]", layer);
	const int code = cron_add_options(stack, change->request);

	if (code == 0 && !has_command && !task_options_used() && !job_options_used() &&
	    !json_object_size(change->request))
		return cli_usage(
		    "--at and a command are missing, as in zkq cron set %s --at '30 2 * * *' -- ./backup.sh",
		    change->name);
	return code ? code : find_schedule(change);
}

static int
make_request(struct change *change, char **command)
{
	struct definition *definition = &change->definition;
	json_t *request = change->request;

	task_options_warn_unsent_input(false);
	const int code = definition_build(definition, command);
	if (code)
		return code;
	if (!change->record && has_command && !get_string(request, "times"))
		return cli_usage("--at is missing; give the times to run, such as --at='30 2 * * *' or --at=@daily");
	if (job_options_used() && !definition->job && (has_command || !json_object_get(change->record, "job")))
		return cli_usage("--%s requires a job: add --array, --each, --commands or --file", job_options_used());
	if (has_command || definition->stored) {
		move_file_variables(definition);
		cron_add_definition(definition, request);
		json_object_set(request, "local", json_object_get(definition->origin, "local"));
	} else if (task_options_used() || job_options_used()) {
		json_object_set(request, "options", definition->options);
	}
	put_bool(request, "keep", change->record);
	json_object_update_new(request, cron_request(change->name));
	return 0;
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
store(const char *name, const struct definition *definition, json_t *request, bool was_own)
{
	json_t *reply;

	put_bool(request, "dry_run", dry);
	put_bool(request, "check_workers", true);
	if (cli_try("schedule.set", json_incref(request), NULL, NULL, &reply) != ZKQ_OK)
		return report_error(definition, reply, get_string(request, "times"));
	if (settings.json) {
		cli_print_json(reply);
	} else if (!settings.quiet) {
		print_outcome(name, reply);
		print_warnings(get_string(request, "queue"), name, definition->script, reply);
	}
	if (!settings.json && get_string(reply, "no_worker"))
		cli_message("warning: no worker can run the tasks of %s now: %s", name, get_string(reply, "no_worker"));
	cron_warn_of_missing(name, reply);
	const bool existed = get_bool(reply, "existed");
	/* The settings that remain of another user's schedule must not get this user's permissions. */
	if (!dry &&
	    (was_own ||
		(has_command && permit_is_needed(request) && !json_array_size(json_object_get(reply, "kept_fields")))))
		cron_save_permit(name);
	if (!dry && cron_queue && !options_given("queue") && !existed)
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
	has_command = command[0] || options_given("shell") || options_given("script") || options_given("file") ||
	    options_given("commands");
	if (command[0] && !options_name_is_certain() && (strchr(argv[0], '/') || cli_in_path(argv[0], path)))
		return cli_usage("'%s' is a program, so the name of the schedule seems to be missing; "
				 "put the name first, as in zkq cron set NAME --at=TIMES -- %s ...",
		    argv[0], argv[0]);
	if (replace && !has_command)
		return cli_usage("--replace requires the whole definition, with the times and the command");
	json_auto_t *request = json_object();
	struct change change = { .name = argv[0],
		.request = request,
		.definition = { .dry_run = dry, .partial = !has_command, .is_schedule = true, .on_queue = on_queue } };
	int code = make_request(&change, command);
	if (code == EXIT_OK) {
		script_note_in_place();
		code = store(argv[0], &change.definition, request,
		    !replace && permit_load_schedule(json_object_get(change.existing, "schedule")));
	}
	definition_free(&change.definition);
	json_decref(change.existing);
	json_decref(change.origin);
	return code;
}

const struct command command_cron_set = {
	.name = "cron set",
	.about = "create or change a schedule",
	.usage = "zkq cron set SCHEDULE --at=TIMES [OPTIONS] [--] COMMAND [ARG]...\n"
		 "zkq cron set SCHEDULE --every=TIME [OPTIONS] [--] COMMAND [ARG]...\n"
		 "zkq cron set SCHEDULE --at=TIMES [OPTIONS] PIPELINE.yaml|--commands=FILE|--file=FILE\n"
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
