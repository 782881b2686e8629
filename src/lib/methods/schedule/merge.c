/* SPDX-License-Identifier: Apache-2.0 */
/*
 * merge.c: applies options to a schedule, or to one run of it.
 */
#include "config.h"

#include "lib/methods/schedule/merge.h"

#include <stdlib.h>
#include <string.h>

#include "codec/template.h"
#include "core/util/alloc.h"
#include "definition/merge/definition.h"
#include "zkq_private.h"

/* Adds "kept_fields" to the reply: the options that are, at least in part, from earlier requests. */
static void
put_kept_fields(json_t *reply, json_t *all, const json_t *given)
{
	json_auto_t *normal = definition_merge(NULL, given, ZKQ_MERGE_PARTIAL);
	const char *key;
	json_t *value;

	json_object_foreach (all, key, value)
		if (strcmp(key, "origin") != 0 && !json_equal(value, json_object_get(normal, key)))
			add_string(ensure_array(reply, "kept_fields"), key);
}

void
merge_definition(struct zkq_call *call, const json_t *stored)
{
	json_t *request = call->request;
	const json_t *given = json_object_get(stored, "given");

	/* Another client may have written a record without "given". */
	if (!given)
		given = stored;

	json_auto_t *earlier = json_copy(json_object_get(given, "options"));
	json_auto_t *variables = json_copy(json_object_get(earlier, "env"));

	/* The defaults of parameters are added again from the declaration, which may be a new one. */
	EACH_ITEM (parameter, json_object_get(stored, "parameters"))
		json_object_del(variables, get_string_or(parameter, "name", ""));
	json_object_del(earlier, "env");
	if (json_object_size(variables))
		json_object_set(earlier, "env", variables);

	if (!json_object_get(request, "task") && !json_object_get(request, "job"))
		copy_members(request, given, "task job local");
	else if (!json_object_get(request, "job"))
		delete_members(earlier, "max_running max_fails"); /* a task replaces a job */

	json_t *options = definition_correct_options(earlier, json_object_get(request, "options"));
	put_kept_fields(call->reply, options, json_object_get(request, "options"));
	put_value(request, "options", options);
}

int
merge_run_arguments(struct zkq_call *call, const char *name, json_t *task, const json_t *args)
{
	if (json_array_size(args) == 0)
		return ZKQ_OK;

	/* The codec accepts a script only if the task has files. */
	json_auto_t *command =
	    definition_replace_fields(json_pack("{sb}", "job_files", true), task, definition_is_command);
	const char **words = arena_alloc(&call->arena, (json_array_size(args) + 1) * sizeof *words);
	const char *why;
	char *text = xcheck(json_dumps(command, JSON_COMPACT));
	struct task_spec spec;
	size_t len;

	EACH_ITEM (word, args)
		words[word_index] = json_string_value(word);

	const bool valid = task_decode(&call->arena, text, strlen(text), &spec, &why);
	free(text);
	if (!valid)
		return call_fail(call, ZKQ_EINVAL, "%s: %s", name, why);

	/* The references to variables may be in fields other than the command. */
	spec.expand_variables = get_bool(task, "expand_variables");
	why = template_append_arguments(&call->arena, &spec, words);
	if (why)
		return call_fail(call, ZKQ_EINVAL, "%s: %s", name, why);

	json_auto_t *extended = parse_json(task_encode(&call->arena, &spec, &len), 0, NULL);
	definition_replace_fields(task, extended, definition_is_command);
	return ZKQ_OK;
}

int
merge_run_options(struct zkq_call *call, json_t *task)
{
	json_auto_t *changes = copy_members(json_object(), call->request, "env");
	const json_t *args = json_object_get(call->request, "args");
	const int error = merge_run_arguments(call, get_string(call->request, "name"), task, args);

	if (error != ZKQ_OK)
		return error;
	replace_members(task, definition_merge(task, changes, ZKQ_MERGE_REPLACE));
	return ZKQ_OK;
}
