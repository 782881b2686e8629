/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inherited.c: a task has all of its variables in "env". Only the layers that it was made of tell where each is from.
 */
#include "config.h"

#include "definition/text/inherited.h"

#include <string.h>

#include "base/words.h"
#include "codec/field_rules.h"

#define ESCAPED_BRACE "{{}"

/* Returns whether the merge can have made stored of original. It escapes braces in an array, and references. */
static bool
is_made_of(const char *stored, const char *original)
{
	if (strcmp(stored, original) == 0)
		return true;
	for (; *original && !has_prefix(original, TASK_REFERENCE); original++) {
		if (*stored != *original)
			return false;
		stored += has_prefix(stored, ESCAPED_BRACE) ? strlen(ESCAPED_BRACE) : 1;
	}
	return *original || !*stored;
}

/* Returns whether the member key of a layer has this variable. */
static bool
has_variable(const json_t *layers, const char *key, const char *name, const char *value)
{
	EACH_ITEM (layer, layers) {
		const char *original = get_string(json_object_get(layer, key), name);

		if (original && is_made_of(value, original))
			return true;
	}
	return false;
}

static bool
is_inherited(const json_t *task, const json_t *layers, const char *name, const char *value)
{
	if (has_variable(layers, "env", name, value) || has_variable(layers, "override_env", name, value))
		return false;

	/* The origin of a single task has only the names, instead of a second copy of the values. */
	EACH_ITEM (layer, layers)
		if (contains_string(json_object_get(layer, "inherited"), name))
			return true;
	return contains_string(json_object_get(json_object_get(task, "lineage"), "inherited"), name) ||
	    has_variable(layers, "inherited_env", name, value);
}

static bool
inherits(const json_t *layers)
{
	EACH_ITEM (layer, layers)
		if (json_object_get(layer, "inherited_env"))
			return true;
	return false;
}

json_t *
inherited_list_layers(const json_t *definition)
{
	const json_t *lineage = json_object_get(definition, "lineage");
	json_t *origin = json_object_get(lineage, "origin");
	json_t *layers = json_pack("[O* O* O* O*]", origin, json_object_get(origin, "fields"),
	    json_object_get(lineage, "options"), json_object_get(lineage, "corrections"));

	if (!inherits(layers))
		json_array_clear(layers);
	return layers;
}

json_t *
inherited_list_names(const json_t *task, const json_t *layers)
{
	json_t *names = NULL;
	const char *name;
	json_t *value;

	json_object_foreach (json_object_get(task, "env"), name, value) {
		if (!json_is_string(value) || !is_inherited(task, layers, name, json_string_value(value)))
			continue;
		if (!names)
			names = json_array();
		add_string(names, name);
	}
	return names;
}

/* Returns a new array of the layers of a schedule's task, or of the stage with this position among the given tasks. */
static json_t *
list_given_layers(const json_t *record, size_t position)
{
	const json_t *given = json_object_get(record, "given");
	const json_t *job = json_object_get(given, "job");
	json_t *own = job ? get_element(job, "tasks", position) : json_object_get(given, "task");
	json_t *defaults = json_object_get(job, "defaults");
	json_t *layers = json_pack("[O* O* O* O*]", own, json_object_get(own, "directives"), defaults,
	    json_object_get(given, "options"));

	json_array_extend(layers, defaults); /* they are one layer, or an array of layers */
	return layers;
}

/* holder is the record itself, or one of its stages. Its task may be shared, so a masked copy replaces it. */
static void
mask_task(const json_t *record, json_t *holder)
{
	json_auto_t *layers = list_given_layers(record, (size_t)get_count(holder, "index"));
	json_auto_t *names = inherited_list_names(json_object_get(holder, "task"), layers);

	if (!names)
		return;

	json_t *task = put_value(holder, "task", json_deep_copy(json_object_get(holder, "task")));
	EACH_ITEM (name, names)
		put_bool(json_object_get(task, "env"), json_string_value(name), true);
}

json_t *
inherited_mask_schedule(const json_t *record)
{
	json_t *copy = json_copy((json_t *)record);
	json_t *job = json_object_get(record, "job");

	mask_task(record, copy);
	if (!job)
		return copy;

	json_t *stages = put_value(put_value(copy, "job", json_copy(job)), "stages", json_array());
	EACH_ITEM (stage, json_object_get(job, "stages"))
		mask_task(record, add_value(stages, json_copy(stage)));
	return copy;
}
