/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_defaults.c: the mark that tells which defaults a task has; see json_defaults.h.
 */
#include "codec/json_defaults.h"

#include <jansson.h>
#include <string.h>

#include "codec/json_fields.h"
#include "core/util/alloc.h"
#include "core/util/json_scan.h"

#define PRESENT_DEFAULTS 2
#define MARK_TEXT ",\"lineage\":{\"defaults\":2}"

static bool
has_command(const json_t *task)
{
	return json_is_object(task) && !json_is_true(json_object_get(task, "noop"));
}

bool
task_has_old_defaults(const json_t *task)
{
	return has_command(task) && !json_object_get(json_object_get(task, "lineage"), "defaults");
}

bool
job_has_old_defaults(const json_t *job)
{
	const json_t *stages = json_object_get(job, "stages");

	for (size_t i = 0; i < json_array_size(stages); i++)
		if (task_has_old_defaults(json_object_get(json_array_get(stages, i), "task")))
			return true;
	return false;
}

void
task_set_old_defaults(json_t *task, bool is_old)
{
	json_t *stored = json_object_get(task, "lineage");

	if (!has_command(task) || task_has_old_defaults(task) == is_old)
		return;
	if (stored && !json_is_null(stored) && !json_is_object(stored))
		return;

	json_auto_t *lineage = xcheck(json_is_object(stored) ? json_copy(stored) : json_object());

	if (is_old)
		json_object_del(lineage, "defaults");
	else
		jansson_set(lineage, "defaults", json_integer(PRESENT_DEFAULTS));
	if (json_object_size(lineage) > 0)
		jansson_set(task, "lineage", json_incref(lineage));
	else
		json_object_del(task, "lineage");
}

const char *
task_mark_text(struct arena *arena, const char *text, size_t *len)
{
	if (*len + strlen(MARK_TEXT) > PAYLOAD_HARD_MAX)
		return text;

	/* Most tasks need no parsing. */
	if (!json_scan_has(text, *len, "lineage") && !json_scan_has(text, *len, "noop")) {
		text = arena_printf(arena, "%.*s" MARK_TEXT "}", (int)(strrchr(text, '}') - text), text);
		*len = strlen(text);
		return text;
	}

	json_auto_t *task = json_read_parse(arena, text, *len, NULL);

	if (!task_has_old_defaults(task))
		return text;
	task_set_old_defaults(task, false);
	return jansson_format(arena, task, len);
}
