/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_request.c: adds the corrections to the request, asks the user, and checks the result with dry runs.
 */
#include "config.h"

#include "cli/task/retry_request.h"

#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/task_view.h"
#include "cli/define/job_options.h"
#include "cli/define/reread.h"
#include "cli/define/task_options.h"
#include "cli/files/files.h"
#include "cli/task/kept_inputs.h"
#include "cli/task/missing_inputs.h"
#include "cli/task/processed_inputs.h"
#include "cli/task/request.h"
#include "cli/task/retry_state.h"

/* Returns a new array with the items of a dry run of the request. */
static json_t *
preview(json_t *request, bool no_dependents)
{
	json_t *copy = json_copy(request);
	json_t *reply;

	put_bool(copy, "dry_run", true);
	if (no_dependents)
		put_bool(copy, "no_deps", true);
	/* The real call reports an incomplete selection, after it has retried the rest. */
	if (cli_try("task.retry", copy, NULL, NULL, &reply) != ZKQ_OK && !request_has_error(reply, "Incomplete"))
		cli_exit(cli_report(reply));
	return json_incref(json_object_get(reply, "items"));
}

static bool
sends_files(const json_t *item)
{
	const json_t *job = json_object_get(item, "job");

	EACH_ITEM (stage, json_object_get(job, "stages"))
		if (sends_files(stage))
			return true;
	return files_are_sent(job ? json_object_get(job, "shared") : json_object_get(item, "task"));
}

/* Returns the name of an option that changes the script, the sent files or the members, or NULL. */
static const char *
find_file_option(void)
{
	return local_option_find_given(READS_INPUT & ~READS_FIELD);
}

static _Noreturn void
refuse_correction(const json_t *old, const char *why)
{
	cli_exit(cli_fail(EXIT_NO, "Invalid", TASK_ID(old), true, "%s: not retried: %s", TASK_ID(old), why));
}

/* A task without an origin can only get a complete new set of files. */
static void
check_without_origin(const json_t *old, size_t count)
{
	const json_t *job = json_object_get(old, "job");
	const json_t *task = json_object_get(job ? get_element(job, "stages", 0) : old, "task");

	if (json_is_false(json_object_get(json_object_get(old, "lineage"), "origin")))
		refuse_correction(old,
		    "its files were not recorded, because its command line is not UTF-8; submit it again");

	const bool needs_old_paths = sends_files(old) && !find_file_option();

	if (options_given("each") || needs_old_paths || has_string(old, "state", "done"))
		refuse_correction(old,
		    "it was not submitted by this command, so its files are unknown; give all of them with --send, or "
		    "a pipeline with --file");
	if (find_file_option() && count > 1)
		refuse_correction(old, "it has no recorded files to correct; retry it separately");
	if (options_given("script") && json_array_size(json_object_get(task, "argv")) > 1)
		refuse_correction(old, "the script would lose the old arguments; submit a new task");
	if (find_file_option() && sends_files(old))
		cli_message(
		    "warning: %s has not recorded where its files came from, so the given ones replace them all",
		    TASK_ID(old));
}

static const json_t *
get_corrections(const json_t *old)
{
	return json_object_get(json_object_get(old, "lineage"), "corrections");
}

static bool
has_given_up_members(const json_t *old)
{
	EACH_ITEM (record, json_object_get(json_object_get(old, "lineage"), "kept"))
		if (json_object_get(record, "given_up"))
			return true;
	return false;
}

static bool
needs_new_definition(const json_t *old)
{
	const struct origin origin = reread_get_origin(old);
	const bool repeats_success = has_string(old, "state", "done") && (retry.from.count || retry.rerun_changed);

	if (retry.reread || find_file_option() || repeats_success)
		return true;

	/* A stored task does not show which of its variables these options would have to replace. */
	if (options_given("env-file") && origin_text(origin.local, "env-file"))
		return true;
	if (options_given("env-file") && origin.local && json_object_get(get_corrections(old), "override_env"))
		return true;
	if (options_given("here") && origin.local)
		return true;
	return local_option_find_given(READS_FIELD) && reread_is_possible(old);
}

/* Decides where the definition of one selected task comes from. count is the number of these tasks. */
static void
add_correction(json_t *request, const json_t *old, size_t count)
{
	const json_t *local = reread_get_origin(old).local;
	const char *schedule = get_string(old, "schedule");
	const char *option = options_given("here") ? "here" : find_file_option();

	if (schedule && option)
		cli_exit(cli_fail(EXIT_NO, "Invalid", TASK_ID(old), true,
		    "%s: not retried: it is a run of the schedule %s, whose other settings and files --%s would lose; "
		    "correct the schedule with 'zkq cron set' or 'zkq cron apply', and then use: zkq retry --reread %s",
		    TASK_ID(old), schedule, option, get_string(old, "id")));
	if (options_given("here") && !local && json_object_get(get_corrections(old), "inherited_env"))
		refuse_correction(old,
		    "--here cannot replace the variables of an earlier retry; pass single ones "
		    "with -e NAME, or submit a new task with --here");
	if (!needs_new_definition(old)) {
		retry.old_files |= sends_files(old) || origin_has_paths(local) || reread_has_input(old);
		return;
	}

	reread_check_changes(old);
	if (schedule) {
		cli_message_once("the retry uses the command and files that are stored with the schedule %s; after "
				 "editing a file, first repeat 'zkq cron set' or 'zkq cron apply'",
		    schedule);
		put_bool(request, "reread", true);
	} else if (local || options_given("file")) {
		if (retry.skip.count || has_given_up_members(old))
			files_allow_missing();
		reread_add_definition(request, old, retry.own);
	} else {
		check_without_origin(old, count);
	}
}

/* A dry run shows the origin of each task, and the queue that stores its new files. */
static void
add_corrections(json_t *request)
{
	json_auto_t *items = preview(request, true);
	json_auto_t *selected = json_array();
	json_auto_t *others = json_array(); /* the selected tasks that get no new definition */

	EACH_ITEM (item, items)
		if (get_string(item, "queue") && !get_string(item, "stored_job"))
			json_array_append(selected, item);

	EACH_ITEM (old, selected) {
		job_options_check_mutex(json_object_get(old, "lineage"));
		add_correction(request, old, json_array_size(selected));
		if (!json_object_get(json_object_get(request, "definitions"), get_string_or(old, "id", "")))
			json_array_append(others, old);
		json_object_set(retry.old, get_string(old, "id"), old);
		retry.returns |= declared_has_patterns(old);
	}
	retry.definitions = json_incref(json_object_get(request, "definitions"));

	const bool are_all_new = retry.definitions && json_array_size(others) == 0;
	if (task_options_used() && !are_all_new)
		reread_add_changes(request, others, retry.own);
}

/* Returns the first item whose correction changes successful members, or NULL. */
static const json_t *
find_changed(const json_t *items)
{
	EACH_ITEM (item, items)
		if (json_object_get(item, "changed"))
			return item;
	return NULL;
}

/* Lets the user choose what becomes of the members that an item lists as changed. */
static void
ask_about_changes(json_t *request, const json_t *item)
{
	bool may_keep = true;

	EACH_ITEM (stage, json_object_get(item, "changed")) {
		may_keep &= !get_bool(stage, "other_items");
		cli_message("%s%s%s: %lld successful member%s with %s", get_string_or(stage, "stage", TASK_ID(item)),
		    get_string(stage, "indexes") ? ", index " : "", get_string_or(stage, "indexes", ""),
		    get_count(stage, "members"), plural(get_count(stage, "members")),
		    get_bool(stage, "items") ? "other items or files" : "another definition or other files");
	}
	if (may_keep && cli_confirm("Keep the old results, and continue without repeating that work?"))
		put_bool(request, "keep_results", true);
	else if (cli_confirm("Run that work again, and all that depends on it?"))
		put_bool(request, "rerun_changed", true);
	else
		cli_exit(cli_fail(EXIT_NO, "NotConfirmed", NULL, true, "nothing was submitted"));
}

/* After --max-fails or a cancellation, the name of a stage also covers members that might well succeed. */
static void
ask_about_given_up(const json_t *items)
{
	EACH_ITEM (item, items) {
		const long long count = get_count(item, "not_failed");

		if (count == 0 || json_object_get(item, "error"))
			continue;
		cli_message("%s: --skip gives up %s", TASK_ID(item), get_string(item, "given_up"));
		if (!cli_confirm("%lld of these did not fail, but %s skipped or cancelled. Continue?", count,
			count == 1 ? "was" : "were"))
			cli_exit(cli_fail(EXIT_NO, "NotConfirmed", NULL, true, "nothing was submitted"));
	}
}

/*
 * A user who has forgotten --reread repeats the command with the same id. If the retry has failed too, this replaces
 * the id by that of the last retry. One that is live or has succeeded is never repeated.
 */
static void
advance_to_failed_retry(json_t *id)
{
	json_auto_t *next = json_copy(id);
	json_t *reply;

	if (strpbrk(json_string_value(id), "/["))
		return;
	for (int retries = 0; retries <= FOLLOWED_RETRIES_MAX; retries++) {
		if (cli_try("task.get", json_pack("{s[O]}", "ids", next), NULL, NULL, &reply) != ZKQ_OK)
			return;
		const json_t *task = get_element(reply, "items", 0);

		if (!get_string(task, "retried_as")) {
			if (retries > 0 && (task_has_failed(task) || has_string(task, "state", "cancelled")))
				json_string_set(id, json_string_value(next));
			return;
		}
		json_string_set(next, get_string(task, "retried_as"));
	}
}

/* Returns whether an item of a dry run would run the given-up members of a job that has succeeded. */
static bool
completes_success(const json_t *request, const json_t *item)
{
	const json_t *old = json_object_get(retry.old, get_string_or(item, "id", ""));

	return get_bool(request, "rerun_changed") && !json_object_get(item, "error") &&
	    has_string(old, "state", "done") && has_given_up_members(old);
}

int
retry_complete_request(json_t *request)
{
	if (retry.reread && !retry.again)
		EACH_ITEM (id, json_object_get(request, "ids"))
			advance_to_failed_retry(id);
	add_corrections(request);

	const bool has_new_files = retry.definitions || get_bool(request, "reread");
	const bool is_corrected = has_new_files || json_object_get(request, "changes");
	const bool is_interactive = !settings.json && isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
	const bool may_ask = (is_corrected || retry.skip.count) && !retry.dry_run && is_interactive;

	/* The note of the retry needs the exclusions of the schedule's present definition. */
	const bool needs_schedule = retry.returns && get_bool(request, "reread");
	const bool lacks_files = json_object_size(files_get_missing()) > 0;

	if (!may_ask && !retry.follow && !retry.keep_results && !retry.rerun_changed && !needs_schedule && !lacks_files)
		return EXIT_OK;

	json_auto_t *items = preview(request, false);
	const json_t *changed = find_changed(items);

	if (may_ask && changed) {
		ask_about_changes(request, changed);
		json_decref(items);
		items = preview(request, false);
	}
	if (may_ask)
		ask_about_given_up(items);

	EACH_ITEM (item, items) {
		cli_exit_on_error(missing_inputs_check(item));
		if (has_new_files)
			cli_exit_on_error(kept_inputs_check(item));
		if (completes_success(request, item))
			cli_exit_on_error(processed_inputs_check(item));
		json_object_set(retry.preview, get_string(item, "id"), item);
	}
	return EXIT_OK;
}
