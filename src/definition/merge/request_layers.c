/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request_layers.c: turns the defaults, options and directives of a request into layers for zkq_merge().
 *
 * From the weakest to the strongest, the layers of a task are the defaults, the options, its directives and its own
 * fields. Layers share their values, so an object is copied before it is changed.
 */
#include "config.h"

#include <assert.h>

#include "core/util/alloc.h"
#include "definition/merge/definition.h"
#include "zkq_private.h"

#define LAYERS_MAX 10 /* of a request, with its options; each is read again for every task */

/* Returns a shallow copy of an object, or an empty object in place of another value. */
static json_t *
copy_object(const json_t *object)
{
	return xcheck(json_is_object(object) ? json_copy((json_t *)object) : json_object());
}

/* ---- corrections ---- */

/* Removes the variables that "names" has from a member of a layer, whose value may be shared. */
static void
remove_variables(json_t *layer, const char *key, json_t *names)
{
	const char *name;
	json_t *value;

	if (!json_is_object(json_object_get(layer, key)))
		return;
	json_t *variables = put_value(layer, key, copy_object(json_object_get(layer, key)));

	json_object_foreach (names, name, value)
		json_object_del(variables, name);
	if (json_object_size(variables) == 0)
		json_object_del(layer, key);
}

json_t *
definition_correct_options(const json_t *earlier, const json_t *later)
{
	json_auto_t *kept = copy_object(earlier);

	if (json_object_get(later, "inherited_env"))
		json_object_del(kept, "inherited_env");
	if (json_object_get(later, "override_env"))
		json_object_del(kept, "override_env");
	remove_variables(kept, "override_env", json_object_get(later, "env"));
	return definition_merge(kept, later, ZKQ_MERGE_REPLACE | ZKQ_MERGE_PARTIAL);
}

/* ---- collecting the layers ---- */

/* Appends a copy of a layer, which comes from a file of its own unless it names one. Returns the borrowed copy. */
static json_t *
add_separate_layer(json_t *layers, const json_t *layer, const char *file)
{
	assert(json_is_object(layer));
	json_t *copy = add_value(layers, copy_object(layer));

	if (!json_object_get(copy, "origin"))
		put_string(copy, "origin", file);
	return copy;
}

void
definition_move_job_fields(json_t *layer, json_t *moved)
{
	copy_members(moved, layer, "origin");
	for (enum field_key key = NO_KEY + 1; key < KEY_COUNT; key++) {
		const char *name = definition_fields[key].name;

		if (!definition_fields[key].job || !json_object_get(layer, name))
			continue;
		copy_members(moved, layer, name);
		/* The name of a job is also that of its tasks without a label. */
		if (key != KEY_name)
			json_object_del(layer, name);
	}
}

/* Moves "env" into "override_env", because the variables of options take precedence over those of a task. */
static void
promote_variables(json_t *options)
{
	const json_t *env = json_object_get(options, "env");
	json_t *overrides = json_object_get(options, "override_env");

	if (!json_is_object(env))
		return;
	json_t *joined = copy_object(env);

	if (json_is_object(overrides))
		json_object_update(joined, overrides);
	put_value(options, "override_env", joined);
	json_object_del(options, "env");
}

static bool
is_layer_or_null(const json_t *value)
{
	return json_is_object(value) || json_is_null(value);
}

const char *
definition_collect_layers(json_t *holder, bool is_job)
{
	json_t *defaults = json_object_get(holder, "defaults");
	const json_t *options = json_object_get(holder, "options");
	json_auto_t *given = json_is_array(defaults) ? json_incref(defaults) : json_pack("[O*]", defaults);
	json_auto_t *layers = json_array();
	json_auto_t *job_layers = json_array(); /* the fields of the job as a whole: defaults, its own, and options */

	if (options && !is_layer_or_null(options))
		return "options: must be an object";
	EACH_ITEM (layer, given) {
		if (!is_layer_or_null(layer) || layer_index == LAYERS_MAX)
			return "defaults: must be an object, or an array of a few objects";
		add_value(layers, copy_object(layer));
	}

	if (is_job) {
		EACH_ITEM (layer, layers)
			definition_move_job_fields(layer, add_value(job_layers, json_object()));
		definition_move_job_fields(holder, add_value(job_layers, json_object()));
	}

	if (json_is_object(options)) {
		json_t *layer = add_separate_layer(layers, options, "options");

		promote_variables(layer);
		if (is_job)
			definition_move_job_fields(layer, add_value(job_layers, json_object()));
	}

	json_object_update_new(holder, zkq_merge(job_layers, 0));
	json_object_set(holder, "defaults", layers);
	json_object_del(holder, "options");
	return NULL;
}

static bool
is_in_a_layer(const json_t *layers, const char *key, const char *name)
{
	EACH_ITEM (layer, layers)
		if (json_object_get(json_object_get(layer, key), name))
			return true;
	return false;
}

/* The merge leaves all variables in "env", but the values of inherited ones must not be displayed. */
static void
record_inherited_names(const json_t *layers, json_t *merged)
{
	json_t *lineage = json_object_get(merged, "lineage");
	json_auto_t *names = NULL;
	const char *name;
	json_t *value;

	json_object_foreach (json_object_get(merged, "env"), name, value) {
		if (!is_in_a_layer(layers, "inherited_env", name) || is_in_a_layer(layers, "env", name) ||
		    is_in_a_layer(layers, "override_env", name))
			continue;
		if (!names)
			names = json_array();
		add_string(names, name);
	}
	if (names && (!lineage || json_is_object(lineage)))
		json_object_set(put_value(merged, "lineage", copy_object(lineage)), "inherited", names);
}

json_t *
definition_complete(const json_t *layers, const json_t *task)
{
	const json_t *directives = json_object_get(task, "directives");
	json_auto_t *all = xcheck(layers ? json_copy((json_t *)layers) : json_array());

	if (json_is_object(directives))
		add_separate_layer(all, directives, "directives");
	json_array_append(all, (json_t *)task);
	json_t *merged = zkq_merge(all, 0);
	if (json_is_object(directives))
		json_object_del(merged, "directives");
	record_inherited_names(all, merged);
	return merged;
}
