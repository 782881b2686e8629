/* SPDX-License-Identifier: Apache-2.0 */
/*
 * definition.c: merges layers. Each layer is read into a struct fields and normalized, the layers are folded from
 * the weakest to the strongest, and the result is formatted.
 */
#include "config.h"

#include "lib/definition/definition.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "base/duration.h"
#include "core/placement/where.h"
#include "core/util/alloc.h"
#include "zkq.h"

#define LAYERS_MAX 10 /* of a request, with its options; each is read again for every task */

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

/* Returns a copy of an object, or an empty object in place of another value. */
static json_t *
copy_object(const json_t *object)
{
	return xcheck(json_is_object(object) ? json_copy((json_t *)object) : json_object());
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
		bool repeated = json_is_string(element) && json_object_get(texts, json_string_value(element));

		for (size_t i = 0; json_is_object(element) && i < INPUTS_MAX; i++)
			repeated |= json_equal(element, json_array_get(above, i));
		if (!repeated)
			json_array_append(joined, element);
	}
	json_array_extend(joined, above);
	return joined;
}

static json_t *
join_objects(const json_t *below, json_t *above, bool keeps_lower)
{
	json_t *joined = copy_object(below), *value;
	const char *name;

	json_object_foreach (above, name, value) {
		const json_t *old = json_object_get(joined, name);

		if (!keeps_lower || !json_is_number(old) || json_number_value(value) < json_number_value(old))
			json_object_set(joined, name, value);
	}
	return joined;
}

/* Returns the value of a field that two layers have. */
static json_t *
merge_values(enum merge_rule rule, json_t *below, json_t *above, bool replaces)
{
	const bool has_names = rule == MERGE_BY_NAME || rule == MERGE_LOWEST;
	const json_type type = has_names ? JSON_OBJECT : JSON_ARRAY;

	if (rule == MERGE_STRONGEST || (rule == MERGE_ADD && replaces) || json_is_null(below))
		return json_incref(above);
	/* apply_removals() has removed what this null may remove. */
	if (json_is_null(above))
		return json_incref(rule >= MERGE_ADD && !replaces ? below : above);
	if (json_typeof(below) != type || json_typeof(above) != type)
		return json_incref(json_typeof(above) != type ? above : below);
	return has_names ? join_objects(below, above, rule == MERGE_LOWEST && !replaces) : join_arrays(below, above);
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
	json_t *amount = layer->values[key], *resources = layer->values[KEY_resources];
	const json_t *other = json_object_get(resources, name);

	if ((!json_is_number(amount) && !json_is_null(amount)) || (is_given(resources) && !json_is_object(resources)))
		return;
	if (is_given(other) && is_given(amount) && json_number_value(other) != json_number_value(amount))
		return;
	if (!is_given(other)) {
		set_value(layer, KEY_resources, copy_object(resources));
		json_object_set(layer->values[KEY_resources], name, amount);
	}
	set_value(layer, key, NULL);
}

static void
move_mutexes(struct fields *layer)
{
	json_t *names = layer->values[KEY_mutex], *limits = layer->values[KEY_limits];

	if (!json_is_array(names) || (is_given(limits) && !json_is_object(limits)))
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
		const char *text = layer->values[key] ? json_string_value(layer->values[key]) : NULL;
		int64_t ms;

		if (text && definition_fields[key].type == TYPE_DURATION && !duration_parse(text, &ms))
			set_value(layer, key, ms % 1000 ? json_real((double)ms / 1000) : json_integer(ms / 1000));
		else if (text && (key == KEY_where || key == KEY_mutex || key == KEY_notify))
			set_value(layer, key, json_pack("[O]", layer->values[key]));
	}
	if (!is_zero(layer->values[KEY_mem]))
		move_resource(layer, KEY_mem, "mem");
	move_resource(layer, KEY_gpus, "gpu");
	move_mutexes(layer);
}

/* ---- merging ---- */

static bool
is_from_same_file(const struct fields *one, const struct fields *other)
{
	const json_t *origin = one->values[KEY_origin];

	return origin ? json_equal(origin, other->values[KEY_origin]) : !other->values[KEY_origin];
}

/* A null removes only those restrictions and targets that the same file has set. */
static void
apply_removals(struct fields *first, const struct fields *layer)
{
	EACH_KEY (key) {
		if (!json_is_null(layer->values[key]) || definition_fields[key].merge < MERGE_ADD)
			continue;
		for (struct fields *below = first; below < layer; below++) {
			if (is_from_same_file(below, layer))
				set_value(below, key, NULL);
			if (is_from_same_file(below, layer) && key == KEY_limits)
				set_value(below, KEY_mutex, NULL);
		}
	}
}

/* Returns whether the field has a value that contradicts the other field, which the column "excludes" pairs it with. */
static bool
contradicts(const struct fields *fields, enum field_key key, enum field_key other)
{
	const char *text = json_string_value(fields->values[key]);

	for (size_t i = 0; text && i < sizeof compatible_values / sizeof *compatible_values; i++)
		if (compatible_values[i].key == key && strcmp(compatible_values[i].value, text) == 0 &&
		    (compatible_values[i].other == other || compatible_values[i].other == NO_KEY))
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
		json_t *weaker = below->values[key], *stronger = above->values[key];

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

/*
 * Joins the expressions of "where". An invalid one becomes the whole value, because "a) || (b" would otherwise cancel
 * the others.
 */
static void
join_expressions(struct fields *fields)
{
	const json_t *expressions = fields->values[KEY_where];
	json_auto_t *joined = NULL;
	struct where where;
	const char *why;
	int at;

	EACH_ITEM (expression, expressions) {
		const char *text = json_string_value(expression);

		if (json_array_size(expressions) == 1 || !text || !where_parse(text, &where, &why, &at) ||
		    !where.count) {
			set_value(fields, KEY_where, json_incref(expression));
			return;
		}
		json_auto_t *earlier = joined;
		joined =
		    earlier ? json_sprintf("%s && (%s)", json_string_value(earlier), text) : json_sprintf("(%s)", text);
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
	return !is_given(object) || json_is_object(object);
}

/* Returns a new copy of a value, with each occurrence of text in its strings replaced. */
static json_t *
replace_in_strings(const json_t *value, const char *text, const char *replacement)
{
	const char *rest = json_string_value(value), *name;
	json_t *copy = json_copy((json_t *)value), *member;

	if (rest && strstr(rest, text)) {
		char *result = xmalloc(strlen(rest) * strlen(replacement) + 1), *end = result;

		for (const char *at; (at = strstr(rest, text)); rest = at + strlen(text))
			end = stpcpy(mempcpy(end, rest, (size_t)(at - rest)), replacement);
		strcpy(end, rest);
		json_string_set_nocheck(copy, result);
		free(result);
	}
	EACH_ITEM (element, value)
		json_array_set_new(copy, element_index, replace_in_strings(element, text, replacement));
	json_object_foreach ((json_t *)value, name, member)
		json_object_set_new_nocheck(copy, name, replace_in_strings(member, text, replacement));
	return copy;
}

/* The text of a layer without "expand_variables" must stay literal when another layer sets that field. */
static void
escape_references(struct fields *all, size_t count)
{
	bool expands = false;

	for (size_t i = 0; i < count; i++)
		expands |= json_is_true(all[i].values[KEY_expand_variables]);
	for (struct fields *layer = all; expands && layer < all + count; layer++) {
		if (json_is_true(layer->values[KEY_expand_variables]))
			continue;
		EACH_KEY (key)
			if (layer->values[key] &&
			    (definition_fields[key].expands || key == KEY_inherited_env || key == KEY_override_env))
				set_value(layer, key,
				    replace_in_strings(layer->values[key], TASK_REFERENCE, TASK_DOLLAR "{zkq:"));
	}
}

/* Leaves "env" as the only member with variables. */
static void
join_variables(struct fields *fields)
{
	json_t **values = fields->values, *value;
	const char *name;
	void *next;

	if (!has_only_variables(values[KEY_inherited_env]) || !has_only_variables(values[KEY_override_env]))
		return;
	if (json_is_object(values[KEY_inherited_env]) && is_given(values[KEY_image])) {
		set_value(fields, KEY_inherited_env, copy_object(values[KEY_inherited_env]));
		json_object_foreach_safe(values[KEY_inherited_env], next, name, value)
		{
			if (has_word(SOFTWARE_VARIABLES, name))
				json_object_del(values[KEY_inherited_env], name);
		}
	}
	/* An inherited variable was not written for the job, so it has no replacement strings. */
	if (values[KEY_inherited_env] && (is_given(values[KEY_items]) || is_given(values[KEY_array])))
		set_value(fields, KEY_inherited_env, replace_in_strings(values[KEY_inherited_env], "{", "{{}"));
	json_t *joined = NULL;
	for (const enum field_key *key = (enum field_key[]){ KEY_inherited_env, KEY_env, KEY_override_env, NO_KEY };
	     *key; key++) {
		json_auto_t *earlier = joined;

		if (earlier && is_given(values[*key]))
			joined = merge_values(MERGE_BY_NAME, earlier, values[*key], false);
		else
			joined = json_incref(earlier ? earlier : values[*key]);
		set_value(fields, *key, NULL);
	}
	values[KEY_env] = joined;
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

static json_t *
format_fields(struct fields *fields, bool is_partial)
{
	json_t *object = xcheck(json_object());

	join_expressions(fields);
	if (!is_partial)
		join_variables(fields);
	if (!is_partial && json_is_string(fields->values[KEY_origin]))
		set_value(fields, KEY_origin, NULL);
	EACH_KEY (key) {
		const enum merge_rule rule = definition_fields[key].merge;

		if (!is_partial && (rule == MERGE_BY_NAME || rule == MERGE_LOWEST) &&
		    json_is_object(fields->values[key]))
			drop_removed_names(fields, key);
		if (is_partial ? fields->values[key] != NULL : is_given(fields->values[key]))
			json_object_set_nocheck(object, definition_fields[key].name, fields->values[key]);
	}
	json_object_update(object, fields->unknown);
	return object;
}

json_t *
zkq_merge(const json_t *layers, int flags)
{
	const size_t count = json_array_size(layers);
	struct fields *all = xcalloc(count + 1, sizeof *all);

	EACH_ITEM (layer, layers) {
		read_layer(&all[layer_index], layer);
		apply_removals(all, &all[layer_index]);
	}
	escape_references(all, count);
	normalize_layer(all);
	for (size_t i = 1; i < count; i++) {
		normalize_layer(&all[i]);
		merge_layer(all, &all[i], flags & ZKQ_MERGE_REPLACE);
		free_fields(&all[i]);
	}
	json_t *merged = format_fields(all, flags & ZKQ_MERGE_PARTIAL);
	free_fields(all);
	free(all);
	return merged;
}

json_t *
definition_merge(const json_t *below, const json_t *above, int flags)
{
	json_auto_t *layers = xcheck(json_pack("[O* O*]", below, above));

	return zkq_merge(layers, flags);
}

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
	remove_variables(kept, "env", json_object_get(later, "override_env"));
	remove_variables(kept, "override_env", json_object_get(later, "env"));
	return definition_merge(kept, later, ZKQ_MERGE_REPLACE | ZKQ_MERGE_PARTIAL);
}

/* ---- the layers of a request ---- */

/* Appends a copy of a layer, which comes from a file of its own unless it names one. Returns the borrowed copy. */
static json_t *
add_separate_layer(json_t *layers, const json_t *layer, const char *origin)
{
	json_t *copy = add_value(layers, copy_object(layer));

	if (!json_object_get(copy, "origin"))
		put_string(copy, "origin", origin);
	return copy;
}

void
definition_move_job_fields(json_t *layer, json_t *moved)
{
	copy_members(moved, layer, "origin");
	EACH_KEY (key) {
		const char *name = definition_fields[key].name;

		/* The name of a job is also that of its tasks without a label. */
		if (definition_fields[key].job && json_object_set(moved, name, json_object_get(layer, name)) == 0 &&
		    key != KEY_name)
			json_object_del(layer, name);
	}
}

const char *
definition_collect_layers(json_t *holder, bool is_job)
{
	json_t *defaults = json_object_get(holder, "defaults"), *options = json_object_get(holder, "options");
	json_auto_t *given = json_is_array(defaults) ? json_incref(defaults) : json_pack("[O*]", defaults);
	json_auto_t *layers = json_array(), *job_layers = json_array();

	if (is_given(options) && !json_is_object(options))
		return "options: must be an object";
	EACH_ITEM (layer, given) {
		if ((is_given(layer) && !json_is_object(layer)) || layer_index == LAYERS_MAX)
			return "defaults: must be an object, or an array of a few objects";
		add_value(layers, copy_object(layer));
		if (is_job)
			definition_move_job_fields(json_array_get(layers, layer_index),
			    add_value(job_layers, json_object()));
	}
	if (is_job)
		definition_move_job_fields(holder, add_value(job_layers, json_object()));
	if (is_given(options)) {
		json_t *layer = add_separate_layer(layers, options, "options");

		if (json_is_object(json_object_get(layer, "env"))) {
			put_value(layer, "override_env",
			    join_objects(json_object_get(layer, "env"), json_object_get(layer, "override_env"), false));
			json_object_del(layer, "env");
		}
		if (is_job)
			definition_move_job_fields(layer, add_value(job_layers, json_object()));
	}
	json_object_update_new(holder, zkq_merge(job_layers, 0));
	json_object_set(holder, "defaults", layers);
	json_object_del(holder, "options");
	return NULL;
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
	return merged;
}

const char *
definition_find_invalid(const json_t *normal)
{
	static const char *const messages[] = {
		"directives: must be an object",
		"gpus: must be a number, and resources must not have another one for gpu",
		"inherited_env: must be an object of strings",
		"origin: must be a string",
		"override_env: must be an object of strings",
	};

	for (size_t i = 0; i < sizeof messages / sizeof *messages; i++)
		if (json_object_getn(normal, messages[i], strcspn(messages[i], ":")))
			return messages[i];
	return NULL;
}
