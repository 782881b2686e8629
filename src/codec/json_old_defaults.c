/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_old_defaults.c: states the old defaults of a stored task as explicit fields; see json_defaults.h.
 */
#include <jansson.h>
#include <string.h>

#include "codec/json_defaults.h"
#include "codec/json_fields.h"
#include "codec/shell_text.h"
#include "core/util/alloc.h"

#define OLD_INTERPRETER "#!/bin/sh\n"

static void
put_shell_with_interpreter(struct arena *arena, json_t *values, bool is_utf8, const char *shell)
{
	const char *whole = arena_printf(arena, OLD_INTERPRETER "%s", shell);
	struct text quoted = { .arena = arena };

	if (is_utf8) {
		jansson_set(values, "shell", json_string(whole));
		return;
	}
	text_base64(&quoted, whole, strlen(whole));
	jansson_set(values, "shell_base64", json_stringn(quoted.data + 1, quoted.len - 2));
}

json_t *
task_list_old_defaults(const json_t *task, const json_t *job)
{
	json_t *values = xcheck(json_object());
	struct arena arena = { 0 };
	struct task_spec spec;
	const char *why;
	size_t len;

	if (!task_has_old_defaults(task))
		return values;

	json_auto_t *whole = xcheck(json_copy((json_t *)task));

	if (json_is_true(json_object_get(task, "job_files")))
		json_object_set(whole, "job_shared", json_object_get(job, "shared"));

	const char *text = jansson_format(&arena, whole, &len);
	const bool is_valid = task_decode(&arena, text, len, &spec, &why);

	if (is_valid && spec.implied.orphans)
		jansson_set(values, "orphans", json_string(spec.orphans));
	if (is_valid && spec.implied.cwd)
		jansson_set(values, "cwd", json_string(spec.cwd));
	if (is_valid && spec.implied.interpreter)
		put_shell_with_interpreter(&arena, values, json_is_string(json_object_get(task, "shell")),
		    spec.argv[SHELL_TEXT_WORD]);
	arena_free(&arena);
	return values;
}

void
task_add_old_defaults_of_schedule(json_t *record)
{
	const json_t *job = json_object_get(record, "job"), *stages = json_object_get(job, "stages");
	json_auto_t *list = xcheck(json_array());
	bool has_old = false;

	for (size_t i = 0; i < (job ? json_array_size(stages) : 1); i++) {
		const json_t *task = json_object_get(job ? json_array_get(stages, i) : record, "task");

		has_old |= task_has_old_defaults(task);
		json_array_append_new(list, task_list_old_defaults(task, job));
	}
	if (has_old)
		jansson_set(record, "old_defaults", json_incref(list));
}
