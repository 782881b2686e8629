/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_request.c: adds the corrections to the request, asks the user, and checks the result with dry runs.
 */
#include "config.h"

#include "cli/task/retry_request.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/task_view.h"
#include "cli/define/job_options.h"
#include "cli/define/reread.h"
#include "cli/define/task_options.h"
#include "cli/files/files.h"
#include "cli/task/dropped_inputs.h"
#include "cli/task/kept_inputs.h"
#include "cli/task/missing_inputs.h"
#include "cli/task/processed_inputs.h"
#include "cli/task/retry_advice.h"
#include "cli/task/retry_state.h"
#include "cli/task/retry_stored.h"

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

	const bool needs_old_paths = retry_sends_files(old) && !find_file_option();

	if (options_given("each") || needs_old_paths || has_string(old, "state", "done"))
		refuse_correction(old,
		    "it was not submitted by this command, so its files are unknown; give all of them with --send, or "
		    "a pipeline with --file");
	if (find_file_option() && count > 1)
		refuse_correction(old, "it has no recorded files to correct; retry it separately");
	if (options_given("script") && json_array_size(json_object_get(task, "argv")) > 1)
		refuse_correction(old, "the script would lose the old arguments; submit a new task");
}

static const json_t *
get_corrections(const json_t *old)
{
	return json_object_get(json_object_get(old, "lineage"), "corrections");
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

static void
add_definition(json_t *request, const json_t *old, size_t count)
{
	if (retry_allows_missing(old))
		files_allow_missing();

	json_auto_t *hidden = reread_add_definition(request, old, retry.own, &retry.forget);

	if (json_object_size(hidden) > 0)
		retry_refuse_hidden_edits(old, hidden, count == 1);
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
	if (retry.forget.count && (schedule || !local))
		refuse_correction(old,
		    "--forget needs a recorded script or pipeline; give the option again with the value that you want");
	if (!needs_new_definition(old)) {
		retry.old_files |= retry_sends_files(old) || origin_has_paths(local) || reread_has_input(old);
		return;
	}

	reread_check_changes(old);
	if (schedule) {
		cli_message_once("the retry uses the command and files that are stored with the schedule %s; after "
				 "editing a file, first repeat 'zkq cron set' or 'zkq cron apply'",
		    schedule);
		put_bool(request, "reread", true);
	} else if (local || options_given("file")) {
		add_definition(request, old, count);
	} else {
		check_without_origin(old, count);
	}
}

/* A dry run shows the origin of each task, and the queue that stores its new files. */
static void
add_corrections(json_t *request)
{
	json_auto_t *items = retry_preview(request, true);
	json_auto_t *selected = json_array();
	json_auto_t *others = json_array(); /* the selected tasks that get no new definition */

	EACH_ITEM (item, items)
		if (get_string(item, "queue") && !get_string(item, "stored_job"))
			json_array_append(selected, item);
	EACH_ITEM (old, selected)
		json_object_set(retry.old, get_string(old, "id"), old);
	if (!retry.reread && !retry.as_submitted)
		retry_compare_schedules(request);

	EACH_ITEM (old, selected) {
		job_options_check_mutex(json_object_get(old, "lineage"));
		add_correction(request, old, json_array_size(selected));
		if (!json_object_get(json_object_get(request, "definitions"), get_string_or(old, "id", "")))
			json_array_append(others, old);
		retry.returns |= declared_has_patterns(old);
	}
	retry.definitions = json_incref(json_object_get(request, "definitions"));

	const bool are_all_new = retry.definitions && json_array_size(others) == 0;
	if (task_options_used() && !are_all_new)
		reread_add_changes(request, others, retry.own);
	EACH_ITEM (old, others)
		if (find_file_option() && retry_sends_files(old))
			cli_exit_on_error(dropped_inputs_check(old, json_object_get(request, "changes")));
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

	const bool keeps = may_keep && cli_confirm("Keep the old results, and continue without repeating that work?");

	if (!keeps && !cli_confirm("Run that work again, and all that depends on it?"))
		cli_exit(cli_fail(EXIT_NO, "NotConfirmed", NULL, true, "nothing was submitted"));
	put_bool(request, "keep_results", keeps);
	put_bool(request, "rerun_changed", !keeps);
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

static bool
has_succeeded(const json_t *item)
{
	return has_string(json_object_get(retry.old, get_string_or(item, "id", "")), "state", "done");
}

/* After a success, the changed files may be the job's own results, and --rerun-changed must then not be proposed. */
static void
find_processed_inputs(json_t *request, const json_t *items)
{
	json_auto_t *repeating = json_copy(request);
	bool is_needed = false;

	EACH_ITEM (item, items)
		is_needed |= has_succeeded(item) && json_object_get(item, "changed");
	if (!is_needed)
		return;
	put_bool(repeating, "keep_results", false);
	put_bool(repeating, "rerun_changed", true);

	json_auto_t *repeated = retry_preview(repeating, false);

	EACH_ITEM (item, repeated) {
		char *why = NULL;

		if (has_succeeded(item) && !json_object_get(item, "error"))
			cli_exit_on_error(processed_inputs_find(item, &why));
		if (why)
			put_format(retry.processed, get_string(item, "id"), "%s", why);
		free(why);
	}
}

/* Returns the items of a dry run of the request, after the answers of the user have completed it. */
static json_t *
preview_and_ask(json_t *request, bool may_ask)
{
	json_t *items = retry_preview(request, false);

	find_processed_inputs(request, items);
	if (!may_ask)
		return items;

	const json_t *changed = find_changed(items);

	if (changed) {
		ask_about_changes(request, changed);
		json_decref(items);
		items = retry_preview(request, false);
	}
	return items;
}

/* Checks an item of that dry run, and keeps it for the notes and for following. */
static void
check_new_definition(const json_t *request, json_t *item)
{
	cli_exit_on_error(missing_inputs_check(item));
	if (retry.definitions || get_bool(request, "reread"))
		cli_exit_on_error(kept_inputs_check(item));
	if (get_bool(request, "rerun_changed") && has_succeeded(item) && !json_object_get(item, "error"))
		cli_exit_on_error(processed_inputs_check(item));
	json_object_set(retry.preview, get_string(item, "id"), item);
}

int
retry_complete_request(json_t *request)
{
	retry.ids = json_incref(json_object_get(request, "ids"));
	if (retry.reread && !retry.again)
		EACH_ITEM (id, retry.ids)
			advance_to_failed_retry(id);
	add_corrections(request);

	const bool is_corrected =
	    retry.definitions || get_bool(request, "reread") || json_object_get(request, "changes");
	const bool is_interactive = !settings.json && isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
	const bool may_ask = (is_corrected || retry.skip.count) && !retry.dry_run && is_interactive;
	json_auto_t *items = preview_and_ask(request, may_ask);

	if (!retry.as_submitted)
		cli_exit_on_error(retry_check_stored(items));
	if (may_ask)
		ask_about_given_up(items);

	/* The note of the retry needs the exclusions of the schedule's present definition. */
	const bool needs_schedule = retry.returns && get_bool(request, "reread");
	const bool lacks_files = json_object_size(files_get_missing()) > 0;

	if (may_ask || retry.follow || retry.keep_results || retry.rerun_changed || needs_schedule || lacks_files)
		EACH_ITEM (item, items)
			check_new_definition(request, item);
	return EXIT_OK;
}
