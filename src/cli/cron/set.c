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
#include "cli/cron/advice.h"
#include "cli/cron/cron.h"
#include "cli/returned/permit.h"
#include "cli/submit/job_options.h"
#include "cli/submit/layer.h"
#include "cli/submit/script.h"
#include "cli/submit/task_options.h"
#include "core/util/alloc.h"

static bool dry, replace;
static bool has_command; /* the command line has a command, script or pipeline */
static bool has_input;   /* it has a command, or changes the members or the files, so all files are read */

struct change {
	struct definition definition; /* the first member, so that on_queue() can reach the others */
	const char *name;
	json_t *existing;     /* the item of schedule.list, or NULL */
	const json_t *record; /* the existing record, unless it is replaced as a whole */
	json_t *request;
	json_t *fields; /* of definition.stored; the library keeps the other options */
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

	if (has_command && json_object_get(reply, "kept_fields"))
		cli_message("%s: to remove the settings that were kept, repeat the command with --replace", name);
	if (has_prefix(used, "Etc/GMT") && (used[7] == '+' || used[7] == '-') && used[8] != '0')
		cli_message("%s: %s is %s hours %s UTC: the sign in these zone names is inverted", name, used, used + 8,
		    used[7] == '+' ? "behind" : "ahead of");
	if (script && get_bool(reply, "changed"))
		cli_message("%s: the schedule keeps a copy of %s; repeat this command after you change the script",
		    name, script);
	if (get_bool(reply, "paused"))
		cli_message("%s: the schedule is paused; to resume it: zkq cron resume %s -Q %s", name, name, queue);
	if (!get_bool(reply, "has_leader"))
		cli_message("%s: no dispatcher is the leader; tasks will be created once there is one", name);
}

/* Returns the origin of the existing schedule, without its fields. */
static struct origin
get_origin(const struct change *change)
{
	const json_t *given = json_object_get(json_object_get(change->existing, "schedule"), "given");
	struct origin origin = { .kind = PERMIT_SCHEDULE,
		.name = change->name,
		.queue = get_string(change->existing, "queue"),
		.local = json_object_get(given, "local") };
	json_t *items = json_object_get(get_element(json_object_get(given, "job"), "tasks", 0), "items");

	/* The stored items have already been split. */
	if (!options_given("colsep") && !options_given("null") && origin_accepts_items(origin.local, items))
		origin.items = items;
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
	if (!has_input) {
		definition->stored.fields = change->fields = origin_copy_directory(change->record);
		return job_options_check_mutex(json_object_get(json_object_get(change->record, "job"), "lineage"));
	}
	definition->stored = get_origin(change);
	if (!definition->stored.local)
		return cli_usage(
		    "%s was not set from a command line, so its other files and settings would be lost; "
		    "change its file and use 'zkq cron apply', or give the whole definition with --replace",
		    change->name);
	const json_t *earlier = json_object_get(json_object_get(change->record, "given"), "options");

	/* These options decide what a relative output file means, and which variables of --env-file apply. */
	definition->stored.fields = change->fields = copy_members(json_object(), earlier, "cwd env");
	return 0;
}

/* Mistakes in the times are reported without connecting. */
static int
on_queue(struct definition *definition, struct layer *layer)
{
	struct change *change = (struct change *)definition;
	const int code = cron_add_options(STACK(layer), change->request);

	if (code == 0 && !has_command && !task_options_used() && !job_options_used() &&
	    !json_object_size(change->request))
		return cli_usage(
		    "--at and a command are missing, as in zkq cron set %s --at '30 2 * * *' -- ./backup.sh",
		    change->name);
	return code ? code : find_schedule(change);
}

/* Returns whether the command line has the command and all paths of the schedule. */
static bool
is_complete(const struct change *change)
{
	return has_command && !change->definition.uses_stored_paths;
}

/* A complete command line in another directory takes the schedule over. */
static void
add_origin(const struct change *change)
{
	const struct origin earlier = get_origin(change);
	json_t *local = json_object_get(change->definition.origin, "local");

	if (!local)
		return;
	origin_set_token(local, is_complete(change) && !origin_is_own(&earlier) ? NULL : &earlier);
	json_object_set(change->request, "local", local);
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
	if (has_command || definition->stored.local) {
		cron_add_definition(definition, request);
		add_origin(change);
	}
	if (has_input || task_options_used() || job_options_used())
		put_value(request, "options", definition_omit_stored(definition, definition->options));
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

static void
report_effects(const json_t *reply)
{
	json_auto_t *names = json_pack("[s]", get_string(reply, "name"));

	advice_report_change(reply, dry);
	if (advice_is_moved(reply))
		advice_report_moves(get_string(reply, "queue"), names, dry);
}

/* A partial change inherits the ownership of a schedule, and never creates it. */
static void
save_permits(const struct change *change)
{
	const struct origin earlier = get_origin(change);
	const bool has_own_paths = is_complete(change) || (has_input && origin_is_own(&earlier));
	const bool was_own = permit_load_schedule(replace ? NULL : change->existing);
	json_auto_t *own = definition_list_own(&change->definition);

	declared_add(permit_get_declared(), own);
	if (has_own_paths)
		origin_save(&(struct origin){ .kind = PERMIT_SCHEDULE,
		    .queue = cron_queue ? cron_queue : earlier.queue,
		    .local = json_object_get(change->request, "local") });
	if (was_own || has_own_paths)
		cron_save_permit(change->name, NULL);
	else if (change->existing && !has_input)
		cron_save_permit(change->name, change->existing);
}

static int
store(const struct change *change)
{
	const struct definition *definition = &change->definition;
	const char *name = change->name;
	json_t *request = change->request, *reply;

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
	json_auto_t *outcome = json_incref(reply); /* keeps the reply during further calls */
	if (!settings.json)
		report_effects(outcome);
	const bool existed = get_bool(reply, "existed");
	if (!dry)
		save_permits(change);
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
	has_command = command[0] || options_given("shell") || local_option_find_given(READS_COMMANDS);
	has_input = has_command || local_option_find_given(READS_INPUT);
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
		code = store(&change);
	}
	definition_free(&change.definition);
	json_decref(change.existing);
	json_decref(change.fields);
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
