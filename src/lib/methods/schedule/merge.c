/* SPDX-License-Identifier: Apache-2.0 */
/*
 * merge.c: changes a part of a schedule's task or job, by the same rules as a retry with corrections.
 */
#include "config.h"

#include "lib/methods/schedule/merge.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "codec/template.h"
#include "core/util/alloc.h"
#include "lib/methods/retry/changes.h"
#include "lib/methods/store/input.h"

#define WORD_FIELDS "argv argv_base64 shell shell_base64 shell_args"
#define COMMAND_FIELDS WORD_FIELDS " script noop"
#define JOB_FIELDS "on_fail on_done on_end notify max_running max_fails"
#define STAGE_FIELDS "v name label needs needs_any receive_stages final schedule job_files job_size"

static bool
has_command(const json_t *task)
{
	return json_object_get(task, "argv") || json_object_get(task, "argv_base64") || json_object_get(task, "shell");
}

/* Unlike in a retry, a new script does not take over the old arguments. */
static void
move_command(json_t *task, json_t *changes)
{
	if (!has_command(changes))
		return;
	delete_members(task, COMMAND_FIELDS);
	copy_members(task, changes, COMMAND_FIELDS);
	delete_members(changes, COMMAND_FIELDS);
}

/* Removes the members of common that differ in other. */
static void
intersect(json_t *common, const json_t *other)
{
	const char *key;
	json_t *value;
	void *next;

	json_object_foreach_safe(common, next, key, value)
	{
		intersect(value, json_object_get(other, key));
		if (json_is_object(value) ? json_object_size(value) == 0
					  : !json_equal(value, json_object_get(other, key)))
			json_object_del(common, key);
	}
}

/* Returns a new task with the files and settings that all tasks of the record have, and those of its job. */
static json_t *
find_common(const json_t *stored)
{
	const json_t *job = json_object_get(stored, "job");
	json_t *common = json_deep_copy(json_object_get(job ? get_element(job, "stages", 0) : stored, "task"));

	EACH_ITEM (stage, json_object_get(job, "stages"))
		intersect(common, json_object_get(stage, "task"));
	copy_members(common, json_object_get(job, "shared"), "files_base64 files_digest");
	inputs_append(common, json_object_get(json_object_get(job, "shared"), "inputs"));
	delete_members(common, job ? STAGE_FIELDS " " JOB_FIELDS : STAGE_FIELDS);
	return copy_members(common, job, JOB_FIELDS);
}

/* Removes the settings from common that task has, possibly in another form. */
static void
drop_given(json_t *common, json_t *task)
{
	const char *key;
	json_t *value;
	void *next;

	if (json_object_get(task, "mem"))
		json_object_del(json_object_get(common, "resources"), "mem");
	EACH_ITEM (name, json_object_get(task, "mutex"))
		if (json_is_string(name))
			json_object_del(json_object_get(common, "limits"), json_string_value(name));
	json_object_foreach_safe(common, next, key, value)
	{
		drop_given(value, json_object_get(task, key));
		if (json_is_object(value) ? json_object_size(value) == 0 : json_object_get(task, key) != NULL)
			json_object_del(common, key);
	}
}

/* The old stages are replaced. What they had in common was probably given as options, and becomes the defaults. */
static int
merge_into_new_job(struct zkq_call *call, const char *queue, json_t *common, json_t *job)
{
	json_auto_t *changes = json_incref(json_object_get(job, "defaults"));

	json_object_update_missing_new(job, copy_members(json_object(), common, JOB_FIELDS));
	delete_members(common, JOB_FIELDS);
	/* A task may give these as "mem" and "mutex", which would contradict a default instead of overriding it. */
	EACH_ITEM (task, json_object_get(job, "tasks")) {
		json_auto_t *amounts = copy_members(json_object(), common, "resources limits"),
			    *own = json_deep_copy(amounts);

		drop_given(own, task);
		drop_given(own, changes);
		json_object_update_recursive(task, own);
	}
	delete_members(common, "resources limits");
	move_command(common, changes);
	if (!has_command(common)) {
		json_object_del(common, "script");
		put_bool(common, "noop", true); /* so that the defaults are a valid task */
	}
	const int error = changes_apply_to_task(call, queue, common, changes);
	json_object_del(common, "noop");
	json_object_set(job, "defaults", common);
	return error;
}

static int
change_job(struct zkq_call *call, const char *queue, json_t *job, json_t *changes)
{
	const size_t count = json_array_size(json_object_get(job, "stages"));
	bool *chosen = memset(arena_alloc(&call->arena, count), true, count);

	copy_members(job, changes, "name max_running max_fails");
	delete_members(changes, count == 1 ? "max_running max_fails" : "name max_running max_fails");
	if (count == 1)
		move_command(json_object_get(get_element(job, "stages", 0), "task"), changes);
	else if (has_command(changes))
		return call_fail(call, ZKQ_EINVAL,
		    "the schedule runs several stages; use --send for a new script, --file, or --replace");
	ensure_object(job, "shared");
	json_object_del(call->request, "task");
	json_object_set(call->request, "job", job);
	return changes_apply_to_job(call, queue, job, chosen, changes);
}

static void
put_kept_fields(struct zkq_call *call, const json_t *common)
{
	json_t *job = json_object_get(call->request, "job"), *value;
	json_auto_t *kept = json_deep_copy(common);
	const char *key;

	drop_given(kept, job ? job : json_object_get(call->request, "task"));
	drop_given(kept, json_object_get(job, "defaults"));
	EACH_ITEM (task, json_object_get(job, "tasks"))
		drop_given(kept, task);
	delete_members(kept, COMMAND_FIELDS " files_base64 files_digest inputs script_returns");
	json_object_foreach (kept, key, value)
		if (strcmp(key, "priority") != 0 || json_integer_value(value) != PRIORITY_DEFAULT)
			add_string(ensure_array(call->reply, "kept_fields"), key);
	if (inputs_include(common, INPUT_ARCHIVE))
		add_string(ensure_array(call->reply, "kept_fields"), "files");
}

int
merge_definition(struct zkq_call *call, const char *queue, json_t *stored)
{
	json_t *task = json_object_get(stored, "task"), *job = json_object_get(stored, "job");
	json_auto_t *changes = json_deep_copy(json_object_get(call->request, "task"));

	if (has_string(call->request, "keep", "settings")) {
		inputs_move(job ? json_object_get(job, "shared") : task, INPUT_ARCHIVE, NULL);
		EACH_ITEM (stage, json_object_get(job, "stages"))
			inputs_move(json_object_get(stage, "task"), INPUT_ARCHIVE, NULL);
	}
	json_auto_t *common = find_common(stored);
	put_kept_fields(call, common);
	if (json_object_get(call->request, "job")) {
		json_t *given = json_object_get(call->request, "job");

		json_object_update_missing_new(given, copy_members(json_object(), job ? job : task, "name"));
		return merge_into_new_job(call, queue, common, given);
	}
	if (job)
		return change_job(call, queue, job, changes);
	move_command(task, changes);
	json_object_set(call->request, "task", task);
	return changes_apply_to_task(call, queue, task, changes);
}

static int
append_arguments(struct zkq_call *call, json_t *task, const json_t *args)
{
	json_auto_t *command = copy_members(json_object(), task, WORD_FIELDS " noop expand_variables");
	const char **words = arena_alloc(&call->arena, (json_array_size(args) + 1) * sizeof *words), *why;
	char *text = xcheck(json_dumps(command, JSON_COMPACT));
	struct task_spec spec;
	size_t len;

	EACH_ITEM (word, args)
		words[word_index] = json_string_value(word);
	const bool valid = task_decode(&call->arena, text, strlen(text), &spec, &why);
	free(text);
	/* The references may be in other fields. */
	spec.expand_variables = get_bool(task, "expand_variables");
	if (!valid || (why = template_append_arguments(&call->arena, &spec, words)))
		return call_fail(call, ZKQ_EINVAL, "%s: %s", get_string(call->request, "name"), why);
	json_auto_t *extended = parse_json(task_encode(&call->arena, &spec, &len), 0, NULL);
	copy_members(task, extended, WORD_FIELDS);
	return ZKQ_OK;
}

int
merge_run_options(struct zkq_call *call, const char *queue, json_t *task)
{
	json_auto_t *changes = copy_members(json_object(), call->request, "env");
	const json_t *args = json_object_get(call->request, "args");
	const int error = json_array_size(args) ? append_arguments(call, task, args) : ZKQ_OK;

	return error != ZKQ_OK ? error : changes_apply_to_task(call, queue, task, changes);
}
