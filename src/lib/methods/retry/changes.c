/* SPDX-License-Identifier: Apache-2.0 */
/*
 * changes.c: applies the corrections of a retry. The caller has verified the signatures of the old definitions.
 */
#include "config.h"

#include "lib/methods/retry/changes.h"

#include "base/words.h"
#include "codec/task_fields.h"
#include "core/util/alloc.h"
#include "lib/methods/job/submit.h"
#include "lib/methods/store/attach.h"

#define FILE_FIELDS "files files_base64 files_digest inputs"
#define HOOK_FIELDS "on_fail on_done on_end notify"
#define COMMAND_FIELDS "argv argv_base64 script"
#define OPTION_KEY(key, ...) #key " "

int
changes_check(struct zkq_call *call, json_t *changes)
{
	static const char allowed[] = TASK_FIELDS(OPTION_KEY, OPTION_KEY, OPTION_KEY, TASK_SKIP) COMMAND_FIELDS
	    " " FILE_FIELDS " mode script_returns stdin_base64 warn_before";
	const char *key;
	json_t *value;

	json_object_foreach (changes, key, value)
		if (!has_word(allowed, key) || has_word("name idempotency_key receive receive_each", key))
			return submit_reject(call,
			    arena_printf(&call->arena, "%s: a retry cannot change this; submit a new task instead",
				key));
	return ZKQ_OK;
}

static int
merge_files(struct zkq_call *call, const char *queue, json_t *task, const json_t *changes)
{
	return attach_merge(call, queue, task, changes, get_bool(call->request, "dry_run"));
}

/* Returns whether changes has a script without arguments, which takes over those of the old script. */
static bool
is_bare_script(const json_t *changes)
{
	return get_bool(changes, "script") && json_array_size(json_object_get(changes, "argv")) == 1;
}

static bool
has_same_program(const json_t *task, const json_t *other)
{
	return json_equal(get_element(task, "argv", 0), get_element(other, "argv", 0));
}

static int
change_command(struct zkq_call *call, json_t *task, const json_t *changes)
{
	const bool is_expanded = json_object_get(task, "index") != NULL;
	json_t *argv = json_object_get(task, "argv");

	if (!json_object_get(changes, "argv") && !json_object_get(changes, "argv_base64"))
		return ZKQ_OK;
	if (is_bare_script(changes) && argv && (get_bool(task, "script") || has_same_program(task, changes))) {
		json_array_set(argv, 0, get_element(changes, "argv", 0));
		put_bool(task, "script", true);
		return ZKQ_OK;
	}
	const bool is_shell = json_array_size(argv) == 3 && contains_string(argv, "-c");

	if (is_expanded || (is_bare_script(changes) && json_array_size(argv) != 1 && !is_shell))
		return call_fail(call, ZKQ_EINVAL,
		    "the new command would lose the old arguments; use --send to replace a file, or submit it again");
	delete_members(task, COMMAND_FIELDS " noop");
	copy_members(task, changes, COMMAND_FIELDS);
	return ZKQ_OK;
}

/* Objects such as env are merged by name, and secrets are added. null removes a field. */
static void
change_field(json_t *task, const char *key, json_t *value)
{
	json_t *old = json_object_get(task, key);

	if (json_is_null(value)) {
		json_object_del(task, key);
	} else if (json_is_object(old) && json_is_object(value) && !has_word("spread", key)) {
		json_object_update(old, value);
	} else if (json_is_array(old) && json_is_array(value) && has_word("secrets", key)) {
		EACH_ITEM (name, value)
			if (!json_is_string(name) || !contains_string(old, json_string_value(name)))
				json_array_append(old, name);
	} else {
		put_value(task, key, xcheck(json_deep_copy(value)));
	}
}

/* Removes the old fields that are another form of the new ones. */
static void
drop_replaced(json_t *task, const json_t *changes)
{
	if (json_object_get(changes, "mem") || json_object_get(json_object_get(changes, "resources"), "mem")) {
		json_object_del(task, "mem");
		json_object_del(json_object_get(task, "resources"), "mem");
	}
	EACH_ITEM (name, json_object_get(changes, "mutex"))
		json_object_del(json_object_get(task, "limits"), json_string_value(name));
	if (json_object_get(changes, "return"))
		json_object_del(task, "script_returns");
}

int
changes_apply_to_task(struct zkq_call *call, const char *queue, json_t *task, json_t *changes)
{
	struct submit_task checked;
	const char *key;
	json_t *value;

	if (json_object_size(changes) == 0)
		return ZKQ_OK;
	drop_replaced(task, changes);
	json_object_foreach (changes, key, value) {
		if (json_object_get(task, "index") && has_word("cwd stdout stderr return", key))
			return call_fail(call, ZKQ_EINVAL,
			    "%s: cannot be changed, because the job was too large to keep its items; submit it again",
			    key);
		if (!has_word(COMMAND_FIELDS " " FILE_FIELDS, key))
			change_field(task, key, value);
	}
	int error = change_command(call, task, changes);

	if (error == ZKQ_OK)
		error = merge_files(call, queue, task, changes);
	return error == ZKQ_OK ? submit_prepare(call, task, TASK_NEW, &checked) : error;
}

/* ---- jobs ---- */

/* A new command must have one meaning. A script that a stage already runs needs none, and is removed from changes. */
static int
check_command(struct zkq_call *call, const json_t *stages, const bool *chosen, json_t *changes)
{
	const json_t *first = NULL;
	bool differ = false;

	EACH_ITEM (stage, stages) {
		const json_t *task = json_object_get(stage, "task");

		if (is_bare_script(changes) && has_same_program(task, changes))
			delete_members(changes, COMMAND_FIELDS);
		if (!chosen[stage_index])
			continue;
		first = first ? first : task;
		if (is_bare_script(changes) && get_bool(task, "script"))
			differ |= !has_same_program(task, first);
		else
			differ |= !json_equal(json_object_get(task, "argv"), json_object_get(first, "argv"));
	}
	if (differ && (json_object_get(changes, "argv") || json_object_get(changes, "argv_base64")))
		return call_fail(call, ZKQ_EINVAL,
		    "the new command would replace several different ones; select one member, or use --send or --file");
	return ZKQ_OK;
}

int
changes_apply_to_job(struct zkq_call *call, const char *queue, json_t *job, const bool *chosen, json_t *changes)
{
	json_auto_t *specific = xcheck(json_copy(changes)), *files = json_object();
	json_auto_t *common = copy_members(json_object(), changes, "env secrets cwd");
	int error = check_command(call, json_object_get(job, "stages"), chosen, specific);

	if (error == ZKQ_OK)
		error = attach_spill(call, queue, specific, get_bool(call->request, "dry_run"));
	inputs_move(specific, INPUT_ARCHIVE, files);
	copy_members(job, changes, HOOK_FIELDS);
	delete_members(specific, HOOK_FIELDS);
	if (error == ZKQ_OK)
		error = merge_files(call, queue, json_object_get(job, "shared"), files);
	EACH_ITEM (stage, json_object_get(job, "stages")) {
		json_t *task = json_object_get(stage, "task");

		if (error == ZKQ_OK && inputs_include(task, INPUT_ARCHIVE))
			error = merge_files(call, queue, task, files);
		else if (chosen[stage_index] && inputs_include(files, INPUT_ARCHIVE))
			put_bool(task, "job_files", true);
		if (error == ZKQ_OK)
			error = changes_apply_to_task(call, queue, task, chosen[stage_index] ? specific : common);
	}
	return error;
}

/* Returns a new array with what identifies the members of each stage. */
static json_t *
list_members(const json_t *job)
{
	json_t *list = json_array();

	EACH_ITEM (stage, json_object_get(job, "stages"))
		copy_members(add_value(list, copy_members(json_object(), stage, "numbers offset items")),
		    json_object_get(stage, "task"), "label needs needs_any final");
	return list;
}

int
changes_replace_stages(struct zkq_call *call, json_t *job, const json_t *given)
{
	json_auto_t *numbered = NULL;
	struct job_plan plan;
	const int error = job_prepare(call, given, TASK_NEW, &plan, &numbered);
	json_auto_t *old = list_members(job), *new = list_members(numbered);

	if (error != ZKQ_OK)
		return error;
	if (!json_equal(old, new))
		return call_fail(call, ZKQ_EINVAL,
		    "the new definition has other stages, items or dependencies than the stored one; submit it as a "
		    "new job");
	EACH_ITEM (stage, json_object_get(job, "stages")) {
		json_t *task = json_object_get(get_element(numbered, "stages", stage_index), "task");

		/* The members of a scheduled job get their time from the shared data. */
		if (get_string(job, "schedule"))
			copy_members(task, json_object_get(stage, "task"), "schedule job_files");
		json_object_set(stage, "task", task);
	}
	delete_members(json_object_get(job, "shared"), FILE_FIELDS);
	json_object_update(json_object_get(job, "shared"), json_object_get(numbered, "shared"));
	copy_members(job, numbered, HOOK_FIELDS " max_running max_fails source");
	return ZKQ_OK;
}
