/* SPDX-License-Identifier: Apache-2.0 */
/*
 * definition.c: merges layers. Each layer is read into a struct fields and normalized, the layers are folded from
 * the weakest to the strongest, and the result is formatted.
 *
 * Values are shared with the caller's layers, so a function that changes one replaces it by a copy. A value of the
 * wrong type is not repaired: it stays in the result, where the codec refuses it.
 */
#include "config.h"

#include "definition/merge/definition.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "base/duration.h"
#include "core/placement/where.h"
#include "core/util/alloc.h"
#include "zkq_private.h"

/* The inherited variables that locate installed software. An image has its own values. */
#define SOFTWARE_VARIABLES \
	"BASH_ENV CARGO_HOME CLASSPATH CONDA_DEFAULT_ENV CONDA_EXE CONDA_PREFIX CONDA_SHLVL CPATH CUDA_HOME " \
	"CURL_CA_BUNDLE GEM_HOME GEM_PATH GOPATH GOROOT JAVA_HOME LANG LD_LIBRARY_PATH LD_PRELOAD LIBRARY_PATH " \
	"MANPATH NODE_PATH PATH PERL5LIB PKG_CONFIG_PATH PYTHONHOME PYTHONPATH REQUESTS_CA_BUNDLE RUSTUP_HOME " \
	"R_HOME R_LIBS R_LIBS_USER SHELL SSL_CERT_DIR SSL_CERT_FILE VIRTUAL_ENV XDG_CACHE_HOME XDG_CONFIG_HOME " \
	"XDG_DATA_DIRS XDG_DATA_HOME"

#define EACH_KEY(key) for (enum field_key key = NO_KEY + 1; key < KEY_COUNT; key++)

/* A layer, or the result of merging layers. It owns its values. */
struct fields {
	json_t *values[KEY_COUNT]; /* NULL = not given; JSON null = removed */
	json_t *unknown;           /* an object with the members that have no row, or NULL */
};

const struct field_rules definition_fields[KEY_COUNT] = { ALL_FIELD_RULES };

/* The exceptions to the column "excludes": with this value, a field agrees with the other one, or with all. */
static const struct {
	enum field_key key;
	const char *value;
	enum field_key other;
} compatible_values[] = {
	{ KEY_mode, "exclusive", NO_KEY },
	{ KEY_mode, "non-exclusive", NO_KEY },
	{ KEY_on_lost, "fail", KEY_mode },
	{ KEY_on_lost, "requeue", KEY_restart },
	{ KEY_policy, "hash", KEY_affinity },
	{ KEY_policy, "nearest", KEY_near },
};

const struct field_rules *
definition_find_field(const char *name)
{
	EACH_KEY (key)
		if (name[0] == definition_fields[key].name[0] && strcmp(name, definition_fields[key].name) == 0)
			return &definition_fields[key];
	return NULL;
}

bool
definition_is_command(const struct field_rules *rules)
{
	return rules->group == GROUP_COMMAND;
}

json_t *
definition_replace_fields(json_t *to, const json_t *from, bool (*selects)(const struct field_rules *rules))
{
	EACH_KEY (key)
		if (selects(&definition_fields[key])) {
			json_object_del(to, definition_fields[key].name);
			copy_members(to, from, definition_fields[key].name);
		}
	return to;
}

/* ---- values ---- */

/* Takes ownership of value, which may be NULL. */
static void
set_value(struct fields *fields, enum field_key key, json_t *value)
{
	assert(key > NO_KEY && key < KEY_COUNT);
	json_decref(fields->values[key]);
	fields->values[key] = value;
}

static bool
is_given(const json_t *value)
{
	return value && !json_is_null(value);
}

static bool
is_zero(const json_t *value)
{
	return json_is_number(value) && json_number_value(value) == 0;
}

static bool
is_turned_on(const json_t *value)
{
	return is_given(value) && !json_is_false(value) && !is_zero(value);
}

static bool
is_object_if_given(const json_t *value)
{
	return !is_given(value) || json_is_object(value);
}

static bool
merges_by_name(enum merge_rule rule)
{
	return rule == MERGE_BY_NAME || rule == MERGE_LOWEST;
}

/* Restrictions and targets add up: another file cannot take them back, and only a correction replaces them. */
static bool
is_restriction(enum merge_rule rule)
{
	return rule == MERGE_ADD || rule == MERGE_LOWEST;
}

/* Returns a copy of an object, or an empty object in place of another value. */
static json_t *
copy_object(const json_t *object)
{
	return xcheck(json_is_object(object) ? json_copy((json_t *)object) : json_object());
}

/* Only the first INPUTS_MAX elements are compared, so that a huge array does not take quadratic time. */
static bool
contains_object(const json_t *array, const json_t *object)
{
	for (size_t i = 0; i < json_array_size(array) && i < INPUTS_MAX; i++)
		if (json_equal(object, json_array_get(array, i)))
			return true;
	return false;
}

/* Returns the elements of both arrays. An element that both have is at its later position. */
static json_t *
join_arrays(const json_t *below, json_t *above)
{
	json_auto_t *texts = json_object();
	json_t *joined = json_array();

	EACH_ITEM (element, above)
		if (json_is_string(element))
			put_bool(texts, json_string_value(element), true);
	EACH_ITEM (element, below) {
		if (json_is_string(element) && json_object_get(texts, json_string_value(element)))
			continue;
		if (json_is_object(element) && contains_object(above, element))
			continue;
		json_array_append(joined, element);
	}

	json_array_extend(joined, above);
	return joined;
}

/* Returns the members of both objects. For a common name, above counts or, with keeps_lower, the lower number. */
static json_t *
join_objects(const json_t *below, json_t *above, bool keeps_lower)
{
	json_t *joined = copy_object(below);
	json_t *value;
	const char *name;

	json_object_foreach (above, name, value) {
		const json_t *old = json_object_get(joined, name);

		if (!keeps_lower || !json_is_number(old) || json_number_value(value) < json_number_value(old))
			json_object_set(joined, name, value);
	}
	return joined;
}

/* Returns a new reference to the value of a field that two layers have. With replaces, above is a correction. */
static json_t *
merge_values(enum merge_rule rule, json_t *below, json_t *above, bool replaces)
{
	const json_type type = merges_by_name(rule) ? JSON_OBJECT : JSON_ARRAY;

	assert(below && above);
	if (rule == MERGE_STRONGEST || (rule == MERGE_ADD && replaces) || json_is_null(below))
		return json_incref(above);
	/* apply_removals() has removed what this null may remove. */
	if (json_is_null(above))
		return json_incref(is_restriction(rule) && !replaces ? below : above);

	/* A value of the wrong type must reach the codec. */
	if (json_typeof(above) != type)
		return json_incref(above);
	if (json_typeof(below) != type)
		return json_incref(below);

	if (merges_by_name(rule))
		return join_objects(below, above, rule == MERGE_LOWEST && !replaces);
	return join_arrays(below, above);
}

/* ---- one layer ---- */

static void
read_layer(struct fields *fields, const json_t *layer)
{
	const char *name;
	json_t *value;

	json_object_foreach ((json_t *)layer, name, value) {
		const struct field_rules *rules = definition_find_field(name);

		if (rules) {
			fields->values[rules - definition_fields] = json_incref(value);
			continue;
		}
		if (!fields->unknown)
			fields->unknown = json_object();
		json_object_set(fields->unknown, name, value);
	}
}

static void
free_fields(struct fields *fields)
{
	EACH_KEY (key)
		json_decref(fields->values[key]);
	json_decref(fields->unknown);
}

/* Turns "mem" or "gpus" into a resource. If the layer also has another amount for it, both stay and are refused. */
static void
move_resource(struct fields *layer, enum field_key key, const char *name)
{
	json_t *amount = layer->values[key];
	json_t *resources = layer->values[KEY_resources];
	const json_t *other = json_object_get(resources, name);

	if (!json_is_number(amount) && !json_is_null(amount))
		return;
	if (!is_object_if_given(resources))
		return;
	if (is_given(other) && is_given(amount) && json_number_value(other) != json_number_value(amount))
		return;
	if (!is_given(other)) {
		set_value(layer, KEY_resources, copy_object(resources));
		json_object_set(layer->values[KEY_resources], name, amount);
	}

	set_value(layer, key, NULL);
}

/* Turns each mutex into a limit of 1. */
static void
move_mutexes(struct fields *layer)
{
	json_t *names = layer->values[KEY_mutex];
	json_t *limits = layer->values[KEY_limits];

	if (!json_is_array(names) || !is_object_if_given(limits))
		return;
	json_auto_t *moved = copy_object(limits);
	EACH_ITEM (name, names) {
		if (!json_is_string(name))
			return;
		put_int(moved, json_string_value(name), 1);
	}

	set_value(layer, KEY_limits, json_incref(moved));
	set_value(layer, KEY_mutex, NULL);
}

/* Leaves one spelling for each field. A field that adds up becomes an array. */
static void
normalize_layer(struct fields *layer)
{
	EACH_KEY (key) {
		const char *text = json_string_value(layer->values[key]);
		int64_t ms;

		if (!text)
			continue;
		if (definition_fields[key].type == TYPE_DURATION && duration_parse(text, &ms) == NULL)
			set_value(layer, key, ms % 1000 ? json_real((double)ms / 1000) : json_integer(ms / 1000));
		else if (key == KEY_where || key == KEY_mutex || key == KEY_notify)
			set_value(layer, key, json_pack("[O]", layer->values[key]));
	}

	if (!is_zero(layer->values[KEY_mem]))
		move_resource(layer, KEY_mem, "mem");
	move_resource(layer, KEY_gpus, "gpu");
	move_mutexes(layer);
}

/* ---- merging ---- */

/* The field "origin" names the file of a layer. All layers without it count as one file. */
static bool
is_from_same_file(const struct fields *one, const struct fields *other)
{
	const json_t *file = one->values[KEY_origin];
	const json_t *other_file = other->values[KEY_origin];

	if (!file || !other_file)
		return !file && !other_file;
	return json_equal(file, other_file);
}

/* A null removes only those restrictions and targets that the same file has set. */
static void
apply_removals(struct fields *first, const struct fields *layer)
{
	EACH_KEY (key) {
		if (!json_is_null(layer->values[key]) || !is_restriction(definition_fields[key].merge))
			continue;
		for (struct fields *below = first; below < layer; below++) {
			if (!is_from_same_file(below, layer))
				continue;
			set_value(below, key, NULL);
			if (key == KEY_limits)
				set_value(below, KEY_mutex, NULL);
		}
	}
}

static bool
is_compatible_value(enum field_key key, const char *text, enum field_key other)
{
	for (size_t i = 0; i < sizeof compatible_values / sizeof *compatible_values; i++) {
		if (compatible_values[i].key != key || strcmp(compatible_values[i].value, text) != 0)
			continue;
		if (compatible_values[i].other == other || compatible_values[i].other == NO_KEY)
			return true;
	}
	return false;
}

/* Returns whether the field has a value that contradicts the other field, which the column "excludes" pairs it with. */
static bool
contradicts(const struct fields *fields, enum field_key key, enum field_key other)
{
	const char *text = json_string_value(fields->values[key]);

	if (text && is_compatible_value(key, text, other))
		return false;
	return is_turned_on(fields->values[key]);
}

static void
drop_dependents(struct fields *below, enum field_key needed)
{
	EACH_KEY (key)
		if (definition_fields[key].needs == needed)
			set_value(below, key, NULL);
}

/* The null also removes the field from the layers that the result is later merged over. */
static void
drop_if_contradicted(struct fields *below, enum field_key weaker, const struct fields *above, enum field_key stronger)
{
	if (contradicts(below, weaker, stronger) && contradicts(above, stronger, weaker)) {
		set_value(below, weaker, json_null());
		drop_dependents(below, weaker);
	}
}

/* An element of "inputs" is a part of the standard input or of the files. A single named file replaces nothing. */
static enum field_group
group_of_input(const json_t *input)
{
	if (has_string(input, "as", input_kind_name(INPUT_FILE)))
		return NO_GROUP;
	return has_string(input, "as", input_kind_name(INPUT_STDIN)) ? GROUP_STDIN : GROUP_FILES;
}

static void
drop_group(struct fields *below, enum field_group group)
{
	if (group == NO_GROUP)
		return;
	EACH_KEY (key)
		if (definition_fields[key].group == group)
			set_value(below, key, NULL);
	if (json_array_size(below->values[KEY_inputs]) == 0)
		return;
	json_auto_t *kept = json_array();
	EACH_ITEM (input, below->values[KEY_inputs])
		if (group_of_input(input) != group)
			json_array_append(kept, input);
	set_value(below, KEY_inputs, json_array_size(kept) ? json_incref(kept) : NULL);
}

/* Removes the fields of below that cannot stay beside those of above. */
static void
drop_displaced(struct fields *below, const struct fields *above)
{
	EACH_KEY (key) {
		const struct field_rules *rules = &definition_fields[key];
		const json_t *value = above->values[key];

		for (int i = 0; i < EXCLUDED_MAX && rules->excludes[i]; i++) {
			drop_if_contradicted(below, key, above, rules->excludes[i]);
			drop_if_contradicted(below, rules->excludes[i], above, key);
		}
		if (value && !is_turned_on(value))
			drop_dependents(below, key);
		if (value && !json_is_false(value) && !rules->auxiliary)
			drop_group(below, rules->group);
	}

	EACH_ITEM (input, above->values[KEY_inputs])
		drop_group(below, group_of_input(input));
}

static void
merge_layer(struct fields *below, const struct fields *above, bool replaces)
{
	drop_displaced(below, above);
	EACH_KEY (key) {
		json_t *weaker = below->values[key];
		json_t *stronger = above->values[key];

		if (weaker && stronger)
			set_value(below, key, merge_values(definition_fields[key].merge, weaker, stronger, replaces));
		else if (stronger)
			below->values[key] = json_incref(stronger);
	}

	if (above->unknown && below->unknown)
		json_object_update(below->unknown, above->unknown);
	else if (above->unknown)
		below->unknown = json_incref(above->unknown);
}

/* ---- the result ---- */

/* text may be NULL. */
static bool
is_valid_expression(const char *text)
{
	struct where where;
	const char *why;
	int at;

	return text && where_parse(text, &where, &why, &at) && where.count > 0;
}

/*
 * Joins the expressions of "where". An invalid one becomes the whole value, because "a) || (b" would otherwise cancel
 * the others.
 */
static void
join_expressions(struct fields *fields)
{
	const json_t *expressions = fields->values[KEY_where];
	json_auto_t *joined = NULL;

	EACH_ITEM (expression, expressions) {
		const char *text = json_string_value(expression);

		if (json_array_size(expressions) == 1 || !is_valid_expression(text)) {
			set_value(fields, KEY_where, json_incref(expression));
			return;
		}
		json_auto_t *earlier = joined;
		if (earlier)
			joined = json_sprintf("%s && (%s)", json_string_value(earlier), text);
		else
			joined = json_sprintf("(%s)", text);
		if (json_string_length(joined) > PAYLOAD_DEFAULT_MAX)
			break; /* too long to be valid */
	}

	if (joined)
		set_value(fields, KEY_where, json_incref(joined));
}

static bool
has_only_variables(json_t *object)
{
	const char *name;
	json_t *value;

	json_object_foreach (object, name, value)
		if (is_given(value) && !json_is_string(value))
			return false;
	return is_object_if_given(object);
}

/* Changes a string in place. A NUL stays in it, so that validation can still reject it. */
static void
replace_text(json_t *string, const char *text, const char *replacement)
{
	const char *rest = json_string_value(string);
	const char *limit = rest + json_string_length(string);
	const char *at;

	assert(*text && *replacement);
	char *result = xmalloc(json_string_length(string) * strlen(replacement) + 1);
	char *end = result;

	while ((at = memmem(rest, (size_t)(limit - rest), text, strlen(text)))) {
		end = mempcpy(end, rest, (size_t)(at - rest));
		end = stpcpy(end, replacement);
		rest = at + strlen(text);
	}
	end = mempcpy(end, rest, (size_t)(limit - rest));

	json_string_setn_nocheck(string, result, (size_t)(end - result));
	free(result);
}

/* Returns a new copy of a value, with each occurrence of text in its strings replaced. */
static json_t *
replace_in_strings(const json_t *value, const char *text, const char *replacement)
{
	json_t *copy = json_copy((json_t *)value);
	const char *name;
	json_t *member;

	if (json_is_array(value)) {
		EACH_ITEM (element, value)
			json_array_set_new(copy, element_index, replace_in_strings(element, text, replacement));
	} else if (json_is_object(value)) {
		json_object_foreach ((json_t *)value, name, member)
			json_object_set_new_nocheck(copy, name, replace_in_strings(member, text, replacement));
	} else if (json_is_string(value) && strstr(json_string_value(value), text)) {
		replace_text(copy, text, replacement);
	}
	return copy;
}

static void
escape_layer(struct fields *layer)
{
	EACH_KEY (key) {
		const json_t *value = layer->values[key];
		const bool becomes_env = key == KEY_inherited_env || key == KEY_override_env;

		if (value && (definition_fields[key].expands || becomes_env))
			set_value(layer, key, replace_in_strings(value, TASK_REFERENCE, TASK_DOLLAR "{zkq:"));
	}
}

/* The text of a layer without "expand_variables" must stay literal when another layer sets that field. */
static void
escape_references(struct fields *all, size_t count)
{
	bool expands = false;

	for (size_t i = 0; i < count; i++)
		expands |= json_is_true(all[i].values[KEY_expand_variables]);
	if (!expands)
		return;

	for (size_t i = 0; i < count; i++)
		if (!json_is_true(all[i].values[KEY_expand_variables]))
			escape_layer(&all[i]);
}

static void
adapt_inherited_variables(struct fields *fields)
{
	json_t **values = fields->values;

	if (!json_is_object(values[KEY_inherited_env]))
		return;
	if (is_given(values[KEY_image])) {
		set_value(fields, KEY_inherited_env, copy_object(values[KEY_inherited_env]));
		delete_members(values[KEY_inherited_env], SOFTWARE_VARIABLES);
	}

	/* An inherited variable was not written for the job, so it has no replacement strings. */
	if (is_given(values[KEY_items]) || is_given(values[KEY_array]))
		set_value(fields, KEY_inherited_env, replace_in_strings(values[KEY_inherited_env], "{", "{{}"));
}

/* Leaves "env" as the only member with variables. */
static void
join_variables(struct fields *fields)
{
	static const enum field_key weakest_first[] = { KEY_inherited_env, KEY_env, KEY_override_env };
	json_t *joined = NULL;

	if (!has_only_variables(fields->values[KEY_inherited_env]) ||
	    !has_only_variables(fields->values[KEY_override_env]))
		return;
	adapt_inherited_variables(fields);

	for (size_t i = 0; i < sizeof weakest_first / sizeof *weakest_first; i++) {
		json_t *variables = fields->values[weakest_first[i]];

		if (!joined) {
			joined = json_incref(variables);
		} else if (is_given(variables)) {
			json_auto_t *weaker = joined;

			joined = merge_values(MERGE_BY_NAME, weaker, variables, false);
		}
		set_value(fields, weakest_first[i], NULL);
	}

	set_value(fields, KEY_env, joined);
}

/* Removes the members that stand for a removal from an object, and the object if it becomes empty. */
static void
drop_removed_names(struct fields *fields, enum field_key key)
{
	json_auto_t *kept = json_object();
	const char *name;
	json_t *value;

	json_object_foreach (fields->values[key], name, value)
		if (is_given(value) && !(key == KEY_resources && is_zero(value)))
			json_object_set_nocheck(kept, name, value);
	set_value(fields, key, json_object_size(kept) ? json_incref(kept) : NULL);
}

/* Removes what matters only to a further merge: the separate kinds of variables, the name of the file, and nulls. */
static void
finish_fields(struct fields *fields)
{
	join_variables(fields);
	if (json_is_string(fields->values[KEY_origin]))
		set_value(fields, KEY_origin, NULL);

	EACH_KEY (key) {
		if (json_is_null(fields->values[key]))
			set_value(fields, key, NULL);
		else if (merges_by_name(definition_fields[key].merge) && json_is_object(fields->values[key]))
			drop_removed_names(fields, key);
	}
}

static json_t *
format_fields(const struct fields *fields)
{
	json_t *object = xcheck(json_object());

	EACH_KEY (key)
		if (fields->values[key])
			json_object_set_nocheck(object, definition_fields[key].name, fields->values[key]);
	if (fields->unknown)
		json_object_update(object, fields->unknown);
	return object;
}

json_t *
zkq_merge(const json_t *layers, int flags)
{
	const size_t count = json_array_size(layers);
	struct fields *all = xcalloc(count + 1, sizeof *all);
	struct fields *result = &all[0]; /* the weakest layer, which is empty if there is none */

	EACH_ITEM (layer, layers) {
		read_layer(&all[layer_index], layer);
		apply_removals(all, &all[layer_index]);
	}

	escape_references(all, count);

	normalize_layer(result);
	for (size_t i = 1; i < count; i++) {
		normalize_layer(&all[i]);
		merge_layer(result, &all[i], flags & ZKQ_MERGE_REPLACE);
		free_fields(&all[i]);
	}

	join_expressions(result);
	if (!(flags & ZKQ_MERGE_PARTIAL))
		finish_fields(result);
	json_t *merged = format_fields(result);

	free_fields(result);
	free(all);
	return merged;
}

json_t *
definition_merge(const json_t *below, const json_t *above, int flags)
{
	json_auto_t *layers = xcheck(json_pack("[O* O*]", below, above));

	return zkq_merge(layers, flags);
}

const char *
definition_find_invalid(const json_t *normal)
{
	if (json_object_get(normal, "directives"))
		return "directives: must be an object";
	if (json_object_get(normal, "gpus"))
		return "gpus: must be a number, and resources must not have another one for gpu";
	if (json_object_get(normal, "inherited_env"))
		return "inherited_env: must be an object of strings";
	if (json_object_get(normal, "origin"))
		return "origin: must be a string";
	if (json_object_get(normal, "override_env"))
		return "override_env: must be an object of strings";
	return NULL;
}
