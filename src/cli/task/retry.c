/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq retry: continues tasks and jobs that have not succeeded, and may correct them.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/last_id.h"
#include "base/output.h"
#include "base/words.h"
#include "cli/common/local_files.h"
#include "cli/common/request.h"
#include "cli/common/task_view.h"
#include "cli/submit/definition.h"
#include "cli/submit/files.h"
#include "cli/submit/follow_job.h"
#include "cli/submit/job_options.h"
#include "cli/submit/task_options.h"
#include "cli/task/wait.h"
#include "core/util/alloc.h"

#define STAGES_TEXT_SIZE 200 /* the list of the stages that run is cut after a few lines */

static bool again, all_runs, dry_run, no_deps, allow_unsigned, wait_for, follow;
static struct option_list from;

static const struct option_row options[] = {
	{ .name = "failed",
	    .kind = OPTION_FLAG,
	    .into = &choice.failed,
	    .help = "all failed tasks: not DONE, CANCELLED or SKIPPED" },
	SELECTOR_ROWS,
	{ .name = "again", .kind = OPTION_FLAG, .into = &again, .help = "include tasks that were already retried" },
	{ .name = "all-runs",
	    .kind = OPTION_FLAG,
	    .into = &all_runs,
	    .help = "repeat every selected run of a schedule, not only the latest" },
	{ .name = "from",
	    .argument = "STAGE",
	    .kind = OPTION_LIST,
	    .into = &from,
	    .help = "also repeat this stage of the job, and all that depends on it" },
	{ .name = "file",
	    .argument = "FILE",
	    .kind = OPTION_TEXT,
	    .once = true,
	    .help = "take the stages of the job and their scripts from this corrected file" },
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry_run, .help = "show what would run, and change nothing" },
	{ .letter = 'w',
	    .name = "wait",
	    .kind = OPTION_FLAG,
	    .into = &wait_for,
	    .help = "wait for the new tasks, and exit with their exit code" },
	FOLLOW_ROW(follow),
	{ .name = "no-deps",
	    .kind = OPTION_FLAG,
	    .into = &no_deps,
	    .help = "start them at once, and do not retry the tasks that were skipped because of them" },
	{ .name = "unsigned",
	    .kind = OPTION_FLAG,
	    .into = &allow_unsigned,
	    .help = "also retry the given ids if their signature is missing or invalid" },
	TRUST_FILE_ROW,
	{ 0 },
};

static struct {
	bool by_options;    /* the tasks are selected by options instead of ids */
	bool sent_files;    /* a new task has the files of the old one */
	bool new_files;     /* the request replaces files */
	bool returns;       /* a selected task returns files */
	json_t *new_stages; /* the tasks of --file, or NULL */
	int items, dependents, before, refused, superseded;
	json_t *created; /* pairs of an old and a new id */
	json_t *preview; /* for --follow: the items of a dry run, by the old id */
} state;

/* ---- corrections ---- */

/* item is an item of a dry run, or one of its stages. */
static bool
returns_files(const json_t *item)
{
	EACH_ITEM (stage, json_object_get(json_object_get(item, "job"), "stages"))
		if (returns_files(stage))
			return true;
	return json_object_get(json_object_get(item, "task"), "return") != NULL;
}

/* Adds the corrections to the request. A dry run shows the old files, and the queue that stores the new ones. */
static int
add_corrections(json_t *request)
{
	const bool file = options_given("file");
	json_auto_t *items = json_array();
	json_t *reply;

	if (wait_for || file || task_options_used()) {
		json_t *preview = json_copy(request);

		put_bool(preview, "dry_run", true);
		put_bool(preview, "no_deps", true);
		if (cli_try("task.retry", preview, NULL, NULL, &reply) != ZKQ_OK)
			return cli_report(reply);
		json_array_extend(items, json_object_get(reply, "items"));
	}
	struct definition definition = { .dry_run = true, .partial = !file };
	EACH_ITEM (item, items)
		if (get_string(item, "queue")) {
			definition.queue = get_string(item, "queue");
			definition.dry_run = dry_run;
		}
	const int code = definition_build(&definition, (char *[]){ NULL });

	json_object_set(definition.job, "options", definition.options);
	json_object_set(request, file ? "job" : "changes", file ? definition.job : definition.merged);
	EACH_ITEM (item, items)
		state.returns |= returns_files(item);
	state.new_stages = json_incref(json_object_get(definition.job, "tasks"));
	state.new_files = file || files_are_sent(definition.merged);
	definition_free(&definition);
	return code;
}

/* Following requires the new definitions, which only a dry run of the complete request returns. */
static int
complete_request(json_t *request)
{
	const int code = add_corrections(request);
	json_t *reply;

	if (code != EXIT_OK || !follow)
		return code;
	json_t *preview = json_copy(request);
	put_bool(preview, "dry_run", true);
	if (cli_try("task.retry", preview, NULL, NULL, &reply) != ZKQ_OK)
		return cli_report(reply);
	EACH_ITEM (item, json_object_get(reply, "items"))
		json_object_set(state.preview, get_string(item, "id"), item);
	return EXIT_OK;
}

/* ---- outcomes ---- */

static void
print_failure(const json_t *item)
{
	const char *id = TASK_ID(item), *message = get_string(json_object_get(item, "error"), "message");

	if (get_string(item, "unconfirmed_id"))
		cli_message("%s: %s%s; look for %s", id,
		    has_prefix(message, "outcome unknown") ? "" : "outcome unknown: ", message,
		    get_string(item, "unconfirmed_id"));
	else if (request_has_error(item, "NotFound"))
		cli_message("%s: %s", id, message);
	else
		cli_message("%s: not retried: %s", id, message);
}

/* running has the labels of the stages that run. */
static void
print_kept_stages(const json_t *running)
{
	char list[STAGES_TEXT_SIZE] = "";

	EACH_ITEM (stage, state.new_stages)
		if (get_string(stage, "label") && !json_object_get(running, get_string(stage, "label")))
			append_format(list, sizeof list, ", ", "%s", get_string(stage, "label"));
	if (list[0])
		cli_message("keeping the results of %s; to repeat such a stage, use --from=STAGE", list);
}

static void
print_retry(const json_t *item)
{
	json_t *stages = json_object_get(item, "stages"), *count;
	char list[STAGES_TEXT_SIZE] = "";
	const char *name;

	json_object_foreach (stages, name, count)
		append_format(list, sizeof list, ", ", "%s (%lld)", name, (long long)json_integer_value(count));
	if (dry_run)
		request_print(item, "would run %s",
		    stages ? list : get_string_or(json_object_get(item, "task"), "name", "again"));
	else if (!settings.json)
		follow_print_id(get_string(item, "retried_as"), follow);
	fflush(stdout);
	if (!dry_run && !settings.quiet && !settings.json && json_object_size(stages) > 1)
		cli_message("continuing with %s", list);
	if (!settings.quiet && !settings.json && !get_bool(item, "dependent"))
		print_kept_stages(stages);
	if (get_string(item, "left_out"))
		cli_message("warning: %s has other unsuccessful members, which are skipped, so the new job will end as "
			    "FAILED; retry it afterwards to run them",
		    TASK_ID(item));
	if (get_string(item, "removed_workers"))
		cli_message("warning: leaving out removed workers: %s", get_string(item, "removed_workers"));
	if (get_string(item, "changed_schedule"))
		cli_message_once("warning: schedule %s has changed, but a retry has the old command and files; "
				 "'zkq cron run' uses the new ones",
		    get_string(item, "changed_schedule"));
}

static int
report_retry(const json_t *item)
{
	const json_t *error = json_object_get(item, "error");
	const char *new_id = get_string(item, "retried_as");
	const bool dependent = get_bool(item, "dependent"), impossible = request_has_error(item, "Invalid");

	state.items++;
	if (error && !settings.json)
		print_failure(item);
	if (get_bool(item, "superseded")) {
		state.superseded++;
		return EXIT_OK;
	}
	if (!error && !get_bool(item, "existed")) {
		if (!dry_run) {
			cli_accepted();
			add_value(state.created, json_pack("[ss]", get_string(item, "id"), new_id));
		}
		state.dependents += dependent;
		state.sent_files |= get_bool(item, "sent_files");
		print_retry(item);
		return EXIT_OK;
	}
	/* A dependent task that another failure still blocks, or that was just retried, is no error of this command. */
	if (dependent && (!error || impossible))
		return EXIT_OK;
	if (error) {
		state.refused++;
		return impossible ? EXIT_NO : cli_exit_code(error);
	}
	state.before++;
	if (!state.by_options && !settings.json)
		cli_message("%s: already retried as %s; use --again to retry it once more", TASK_ID(item), new_id);
	return state.by_options ? EXIT_OK : EXIT_NO;
}

/* Saves the last new id. If the new ids may not have reached the reader, repeats them on standard error. */
static void
keep_new_ids(void)
{
	const size_t count = json_array_size(state.created);
	const bool unread = count && output_unread();

	for (size_t i = 0; i < count; i++) {
		const json_t *pair = json_array_get(state.created, i);
		const char *new_id = json_string_value(json_array_get(pair, 1));

		if (unread)
			cli_message("%s: retried as %s", json_string_value(json_array_get(pair, 0)), new_id);
		if (i == count - 1)
			last_id_save(settings.zk, settings.root, new_id);
	}
}

static void
print_summary(void)
{
	const size_t created = json_array_size(state.created);

	if (dry_run)
		cli_message("nothing was submitted");
	else if (state.dependents)
		cli_message("%zu retried, including %d that had been skipped as a result", created, state.dependents);
	else
		cli_message("%zu retried", created);
	if (state.before)
		cli_message("%d had already been retried; use --again to include them", state.before);
	if (state.superseded)
		cli_message("only the latest run of a schedule is repeated; use --all-runs to include %d more",
		    state.superseded);
	if (state.refused)
		cli_message("%d not retried", state.refused);
}

/* Returns whether the retry of a job leaves out members that return files. job may be NULL. */
static bool
keeps_returned_files(const json_t *job)
{
	json_auto_t *repeated = json_object();

	EACH_ITEM (stage, json_object_get(job, "stages"))
		put_bool(repeated, get_string_or(stage, "numbers", ""), true);
	EACH_ITEM (stage, json_object_get(job, "definition"))
		if (returns_files(stage) && !get_bool(repeated, get_string_or(stage, "numbers", "")))
			return true;
	return false;
}

/* Follows the new tasks one after the other, so that their output does not mix. Returns the exit code of zkq wait. */
static int
follow_new_tasks(void)
{
	int result = EXIT_OK;

	EACH_ITEM (created, state.created) {
		const char *id = json_string_value(json_array_get(created, 1));
		const json_t *item = json_object_get(state.preview, json_string_value(json_array_get(created, 0)));
		const json_t *job = json_object_get(item, "job");
		const struct follow_options watch = {
			.output = true, .stored = item, .queue = get_string(item, "queue")
		};
		const int code = job ? follow_job(id, job, &watch) : follow_task(id, NULL, &watch);

		if (follow_has_stopped())
			return code;
		/* Those members may have returned the old versions of files that the user has corrected since. */
		if (keeps_returned_files(job))
			cli_message("the files of members that had already succeeded were not downloaded; "
				    "'zkq get --directory=DIR %s' fetches all files",
			    id);
		if (code == EXIT_ZKQ_ERROR)
			result = code;
		else if (code != EXIT_OK && result != EXIT_ZKQ_ERROR)
			result = result == EXIT_OK || result == code ? code : EXIT_NO;
	}
	return result;
}

/* Waits for the new tasks. code is the exit code of the retry itself, whose failure takes precedence. */
static int
wait_for_new_tasks(int code)
{
	if (follow) {
		const int result = follow_new_tasks();

		return code == EXIT_OK ? result : EXIT_ZKQ_ERROR;
	}
	json_t *ids = json_array();

	EACH_ITEM (pair, state.created)
		json_array_append(ids, json_array_get(pair, 1));
	/* As in zkq wait, a signal ends the command, and the tasks continue. */
	cli_catch_signals(SIG_DFL);
	fflush(stdout);
	const int result = wait_for_ids(ids);

	/* Unlike --follow, this leaves the files of the failed attempt in the user's directory. */
	if (result == EXIT_OK && state.returns && !settings.quiet && !settings.json)
		cli_message("to download the returned files: zkq get %s",
		    json_array_size(state.created) == 1 ? "last" : "ID");
	return code == EXIT_OK ? result : EXIT_ZKQ_ERROR;
}

static int
cmd_retry(int argc, char **argv)
{
	const struct request_command command = { .method = "task.retry",
		.may_be_empty = argc == 0 && (choice.failed || choice.since),
		.complete = complete_request,
		.report = report_retry };

	wait_for |= follow;
	if (wait_for)
		cli_set_as_task();
	if (choice.failed && argc > 0)
		return cli_usage("--failed selects all failed tasks; unexpected argument '%s'", argv[0]);
	if (allow_unsigned && argc == 0)
		return cli_usage("--unsigned requires the ids of the tasks; check each with 'zkq show' first");
	if (choice.failed && !choice.states)
		choice.states = FAILED_STATES;
	json_t *request = json_object();
	put_bool(request, "again", again);
	put_bool(request, "all_runs", all_runs || argc > 0);
	put_bool(request, "dry_run", dry_run);
	for (int i = 0; i < from.count; i++)
		add_string(ensure_array(request, "from"), from.items[i]);
	put_bool(request, "no_deps", no_deps);
	put_bool(request, "unsigned", allow_unsigned);
	state.by_options = argc == 0;
	state.created = json_array();
	state.preview = json_object();
	int code = request_run(&command, argv, request);
	keep_new_ids();
	if (!settings.json && !settings.quiet && state.items > (state.by_options ? 0 : 1))
		print_summary();
	if (!settings.json && !settings.quiet && state.sent_files && !state.new_files)
		cli_message("the retry uses the script and files as they were submitted");
	if (!cli_signal)
		code =
		    wait_for && json_array_size(state.created) ? wait_for_new_tasks(code) : cli_error_exit_code(code);
	json_decref(state.new_stages);
	json_decref(state.created);
	json_decref(state.preview);
	return code;
}

const struct command command_retry = {
	.name = "retry",
	.about = "continue failed tasks and jobs, with corrections",
	.usage = "zkq retry [OPTIONS] ID...\n"
		 "zkq retry --failed [--since=TIME] [-Q QUEUE] [--name=PATTERN] [-s STATE]",
	.everyday = "Options: failed from dry-run follow\n"
		    "Corrections: send file mem time-limit\n"
		    "Selection: queue name since",
	.examples = "zkq retry --mem=8G last\n"
		    "zkq retry --send=transform.sh last\n"
		    "zkq retry --failed --since=1h",
	.notes = "ID may be a name, 'last', or '-' for stdin. Prints the ids of the new tasks. Exit status: 0 if all "
		 "were retried, 1 if some have not ended, do not exist or were already retried, 75 if the outcome "
		 "is unknown; with --wait, that of zkq wait.",
	.options = options,
	.task_options = task_options,
	.states = FAILED_STATES ",cancelled,skipped",
	.run = cmd_retry,
};
