/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_stored.c: finds what has changed for each task of a retry, and the commands that would use the new versions.
 *
 * Each task gets a finding with these members:
 *
 *     "item"      its item in a dry run without corrections
 *     "changed"   what has changed, for a message; absent if nothing has
 *     "options"   the options that make a retry use the present versions; absent if there are none
 */
#include "config.h"

#include "cli/task/retry_stored.h"

#include <stdlib.h>

#include "base/exit_codes.h"
#include "cli/common/task_view.h"
#include "cli/define/reread.h"
#include "cli/files/local_files.h"
#include "cli/returned/path_list.h"
#include "cli/task/retry_advice.h"
#include "cli/task/retry_notes.h"
#include "cli/task/retry_state.h"
#include "core/util/alloc.h"

#define TASKS_SHOWN 10

/* ---- schedules ---- */

/* Returns a new object with what a run executes. A change of the schedule's times, for example, leaves it as it is. */
static json_t *
describe_work(const json_t *item)
{
	json_t *work = json_deep_copy(json_object_get(item, json_object_get(item, "job") ? "job" : "task"));

	delete_members(work, "at by definition lineage missed");
	EACH_ITEM (stage, json_object_get(work, "stages"))
		delete_members(json_object_get(stage, "task"), "at by");
	return work;
}

void
retry_compare_schedules(json_t *request)
{
	json_auto_t *present = json_copy(request);
	json_auto_t *ids = json_array();
	const char *id;
	json_t *old;

	json_object_foreach (retry.old, id, old)
		if (get_string(old, "changed_schedule"))
			add_string(ids, id);
	if (json_array_size(ids) == 0)
		return;
	put_bool(present, "reread", true);

	json_auto_t *items = retry_preview(present, true);

	EACH_ITEM (item, items) {
		id = get_string_or(item, "id", "");
		json_auto_t *stored = describe_work(json_object_get(retry.old, id));
		json_auto_t *work = describe_work(item);
		const bool is_usable = work || json_object_get(item, "changed");

		if (contains_string(ids, id))
			put_value(retry.schedules, id,
			    json_pack("{sb sb}", "is_same", json_equal(stored, work), "is_usable", is_usable));
	}
}

/* ---- findings ---- */

struct comparison {
	bool allows_missing; /* the files of members need not exist, because these may be given up */
	struct path_list changed;
	json_t *redirected; /* owned; the path of the standard input if that has changed, or NULL */
	bool has_changed_sent;
	bool has_edited_input; /* the definition may now name other files */
	bool lacks_named;
	bool needs_trust;
};

static void
on_file(void *context, const struct recorded_file *file)
{
	struct comparison *comparison = context;
	const unsigned needed = RECORD_NAMED | (comparison->allows_missing ? 0 : RECORD_MEMBER);

	if (file->state == RECORD_REMOVED)
		comparison->lacks_named |= (file->flags & needed) != 0;
	else if (file->flags & RECORD_NAMED)
		comparison->needs_trust |= !local_is_permitted(file->path);
	if (file->state == RECORD_UNCHANGED)
		return;
	path_list_add(&comparison->changed, file->path);
	if (file->flags & RECORD_REDIRECTED && !comparison->redirected)
		comparison->redirected = json_string_nocheck(file->path);
	comparison->has_changed_sent |= (file->flags & RECORD_SENT) != 0;
	comparison->has_edited_input |= file->state == RECORD_EDITED && file->flags & RECORD_OPENED;
}

/* Returns the new array "options" of a finding, or NULL. */
static json_t *
find_options(const json_t *old, const struct file_record *record, const struct comparison *comparison)
{
	const json_t *schedule = json_object_get(retry.schedules, get_string_or(old, "id", ""));
	const bool has_origin = reread_get_origin(old).local != NULL;
	json_auto_t *words = reread_list_added_files(old, record);

	if (!words || (comparison->lacks_named && !comparison->has_edited_input))
		return NULL;
	if (comparison->redirected)
		add_value(words,
		    json_sprintf("--%s=%s", reread_find_redirected_option(old),
			json_string_value(comparison->redirected)));
	if (has_origin && !reread_has_own_paths(old))
		return NULL;
	if (!has_origin && !get_string(old, "schedule") && retry_sends_files(old))
		return comparison->has_changed_sent || json_array_size(words) == 0 ? NULL : json_incref(words);
	if (schedule && !get_bool(schedule, "is_usable"))
		return NULL;

	json_array_insert_new(words, 0, json_string("--reread"));
	if (has_origin && comparison->needs_trust)
		add_string(words, "--trust-file");
	return json_incref(words);
}

static bool
has_changed_schedule(const json_t *item)
{
	const json_t *compared = json_object_get(retry.schedules, get_string_or(item, "id", ""));

	return get_string(item, "changed_schedule") && !get_bool(compared, "is_same");
}

/* Returns a new finding for an item of a dry run of the complete request. */
static json_t *
examine(json_t *item)
{
	const char *id = get_string_or(item, "id", "");
	json_t *old = get_bool(item, "dependent") ? item : json_object_get(retry.old, id);
	json_t *finding = json_pack("{sO}", "item", old ? old : item);

	struct file_record *record = retry_load_record(id);
	struct comparison comparison = { .allows_missing = retry_allows_missing(old) };

	record_compare(record, on_file, &comparison);
	if (has_changed_schedule(item) && !json_object_get(retry.definitions, id))
		put_format(finding, "changed", "its schedule %s has been changed",
		    get_string(item, "changed_schedule"));
	else if (path_list_count(&comparison.changed) > 0)
		put_format(finding, "changed", "you have changed or removed %s", comparison.changed.text);
	/* With a new definition, the command line already has the options for all but a redirection. */
	if (json_object_get(retry.definitions, id) && !comparison.redirected)
		put_value(finding, "options", json_pack("[s]", "--reread"));
	else
		json_object_set_new(finding, "options", find_options(old, record, &comparison));
	json_decref(comparison.redirected);
	path_list_clear(&comparison.changed);
	record_free(record);
	return finding;
}

/* ---- proposals ---- */

static bool
is_changed(const json_t *finding)
{
	return get_string(finding, "changed") != NULL;
}

static json_t *
get_item(const json_t *finding)
{
	return json_object_get(finding, "item");
}

/* Returns a new array of the changed ones among an array of findings. */
static json_t *
select_changed(const json_t *findings)
{
	json_t *changed = json_array();

	EACH_ITEM (finding, findings)
		if (is_changed(finding))
			json_array_append(changed, finding);
	return changed;
}

/* With the run of a schedule, --reread refuses other tasks unless they have files to read. */
static bool
have_same_options(const json_t *finding, const json_t *other)
{
	return json_equal(json_object_get(finding, "options"), json_object_get(other, "options")) &&
	    !get_string(get_item(finding), "schedule") == !get_string(get_item(other), "schedule");
}

/* Returns the borrowed options with which one command reads all of these tasks again, or NULL. */
static const json_t *
find_common_options(const json_t *findings)
{
	EACH_ITEM (finding, findings)
		if (!have_same_options(finding, json_array_get(findings, 0)))
			return NULL;
	return json_object_get(json_array_get(findings, 0), "options");
}

/* Appends the command for an array of findings to an array of commands. */
static void
add_command(json_t *commands, const json_t *words, enum retry_part kept, const json_t *findings)
{
	json_auto_t *ids = json_array();

	EACH_ITEM (finding, findings) {
		json_auto_t *own = retry_list_ids(get_item(finding));

		json_array_extend(ids, own);
	}

	char *command = retry_format_command(words, kept, ids);

	add_string(commands, command);
	free(command);
}

/* Appends a command for each group of changed tasks that need the same options, and one for the other tasks. */
static void
add_group_commands(json_t *commands, const json_t *selected)
{
	json_auto_t *groups = json_array();
	json_auto_t *others = json_array();

	EACH_ITEM (finding, selected) {
		json_t *found = is_changed(finding) ? NULL : others;

		EACH_ITEM (group, groups)
			if (!found && have_same_options(finding, json_array_get(group, 0)))
				found = group;
		json_array_append(found ? found : add_value(groups, json_array()), finding);
	}

	EACH_ITEM (group, groups)
		add_command(commands, find_common_options(group), RETRY_CORRECTIONS, group);
	if (json_array_size(others) > 0)
		add_command(commands, NULL, RETRY_CORRECTIONS, others);
}

/*
 * Only selected tasks are read again, so the commands select the skipped ones too. Those must not get the corrections,
 * however. They can be left for a second command if the first task has no dependency or hold that --no-deps would drop.
 */
static void
add_dependent_commands(json_t *commands, json_t *selected, const json_t *dependents)
{
	json_auto_t *all = json_copy(selected);
	json_auto_t *changed = select_changed(dependents);
	const json_t *first = json_array_get(selected, 0);
	const bool has_run = has_any(get_item(first), "state", "failed timeout lost");

	json_array_extend(all, changed);
	if (!retry_has_corrections() && find_common_options(all)) {
		add_command(commands, find_common_options(all), RETRY_OTHERS, all);
	} else if (json_array_size(selected) == 1 && has_run && find_common_options(dependents)) {
		json_auto_t *words = json_pack("[s]", "--no-deps");

		if (is_changed(first))
			json_array_extend(words, json_object_get(first, "options"));
		add_command(commands, words, RETRY_SELECTION, NULL);
		add_command(commands, find_common_options(dependents), RETRY_OTHERS, dependents);
	}
}

/* Returns a new array of the commands that retry all tasks with their present files. It is empty if there are none. */
static json_t *
list_commands(const json_t *findings)
{
	json_auto_t *selected = json_array();
	json_auto_t *dependents = json_array();
	json_t *commands = json_array();
	bool has_changed_dependent = false;

	EACH_ITEM (finding, findings) {
		const bool is_dependent = get_bool(get_item(finding), "dependent");

		if (is_changed(finding) && !json_object_get(finding, "options"))
			return commands;
		json_array_append(is_dependent ? dependents : selected, finding);
		has_changed_dependent |= is_dependent && is_changed(finding);
	}

	if (has_changed_dependent)
		add_dependent_commands(commands, selected, dependents);
	else if (find_common_options(selected))
		add_command(commands, find_common_options(selected), RETRY_SELECTION, NULL);
	else
		add_group_commands(commands, selected);
	return commands;
}

static void
propose_reading(const json_t *findings)
{
	json_auto_t *commands = list_commands(findings);
	char *line = NULL;

	EACH_ITEM (command, commands) {
		char *longer = xasprintf("%s%s%s", line ? line : "", line ? " && " : "", json_string_value(command));

		free(line);
		line = longer;
	}

	if (line)
		cli_message("to use the present version: %s", line);
	else
		cli_message("--reread cannot be used here; to use the present version, submit the work again");
	free(line);
}

/* ---- the check ---- */

/* Prints an array of changed findings, and returns the exit code. */
static int
report_changes(const json_t *changed)
{
	const size_t count = json_array_size(changed);
	int code = 0;

	for (size_t i = 0; i < count && i < TASKS_SHOWN; i++) {
		const json_t *finding = json_array_get(changed, i);
		const json_t *item = get_item(finding);
		char *text = xasprintf("%s: not retried: %s since %s submitted", TASK_ID(item),
		    get_string(finding, "changed"), get_bool(item, "dependent") ? "this skipped task was" : "it was");

		if (i == 0)
			code = cli_fail(EXIT_NO, "Changed", TASK_ID(item), true, "%s", text);
		else
			cli_message("%s", text);
		free(text);
	}
	if (count > TASKS_SHOWN)
		cli_message("%zu further tasks have such changes", count - TASKS_SHOWN);
	return code;
}

int
retry_check_stored(const json_t *items)
{
	json_auto_t *findings = json_array();

	EACH_ITEM (item, items)
		if (!json_object_get(item, "error") && !get_bool(item, "existed"))
			add_value(findings, examine(item));

	json_auto_t *changed = select_changed(findings);

	if (json_array_size(changed) == 0)
		return 0;

	const int code = report_changes(changed);

	if (json_array_size(findings) > 1)
		cli_message("nothing was submitted");
	propose_reading(findings);
	retry_propose("to use the stored version", json_pack("[s]", "--as-submitted"));
	return code;
}
