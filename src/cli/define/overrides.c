/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overrides.c: compares the settings of files with those of corrections. Both are first given their normal form, in
 * which "mem" is a resource, for example. A table of settings has an array of values for each.
 */
#include "config.h"

#include "cli/define/overrides.h"

#include <string.h>

#include "base/duration.h"
#include "base/words.h"
#include "cli/define/task_options.h"
#include "cli/trust/declared.h"
#include "zkq_private.h"

#define COMMAND "shell"     /* the setting for all ways to give the command */
#define ENV_FILE "env-file" /* among the hashes: the table of the variables from that file */

/* ---- tables of settings ---- */

static json_t *
normalize(json_t *fields)
{
	json_auto_t *layers = json_pack("[O*]", fields);

	return zkq_merge(layers, ZKQ_MERGE_PARTIAL);
}

static const char *
name_option(const char *field)
{
	const struct option_row *row = task_options_find_field(field);

	if (has_word("argv shell", field))
		return COMMAND;
	return row ? row->name : field;
}

/* Returns table. */
static json_t *
add_settings(json_t *table, json_t *fields)
{
	json_auto_t *normal = normalize(fields);
	const char *field, *name;
	json_t *value, *member;

	json_object_foreach (normal, field, value) {
		if (!json_is_object(value))
			json_array_append(ensure_array(table, name_option(field)), value);
		json_object_foreach (value, name, member) {
			json_auto_t *setting = json_sprintf("%s.%s", name_option(field), name);

			if (setting)
				json_array_append(ensure_array(table, json_string_value(setting)), member);
		}
	}
	return table;
}

static void
add_file_layers(json_t *table, const struct stack *stack)
{
	static const char *const commands[] = { "shell", "command", "script", NULL };

	EACH_LAYER (layer, stack) {
		if (!layer_location(layer, "") && !layer->is_confined)
			continue;
		add_settings(table, layer->fields);
		for (const char *const *name = commands; *name; name++)
			EACH_ITEM (word, layer_values(layer, *name))
				json_array_append(ensure_array(table, COMMAND), word);
	}
}

static json_t *
list_layer_settings(const struct definition *definition)
{
	json_t *table = json_object();

	add_file_layers(table, &definition->stack);
	for (size_t i = 0; i < definition->stage_count; i++)
		add_file_layers(table, &definition->stages[i]);
	return table;
}

/* Adds the variables of --env-file, and returns table. */
static json_t *
add_variables(json_t *table, const struct definition *definition)
{
	json_auto_t *variables = json_pack("{sO*}", "env", definition->variables);

	return add_settings(table, variables);
}

/* Replaces each array of a table by its hash, and returns the table. */
static json_t *
hash_table(json_t *table)
{
	char hash[DECLARED_HASH_SIZE];
	const char *setting;
	json_t *values;

	json_object_foreach (table, setting, values)
		put_format(table, setting, "%.8s", declared_hash(values, hash));
	return table;
}

json_t *
overrides_hash_settings(const struct definition *definition)
{
	json_t *hashes = hash_table(list_layer_settings(definition));

	if (definition->variables)
		put_value(hashes, ENV_FILE, hash_table(add_variables(json_object(), definition)));
	return hashes;
}

/* ---- hidden edits ---- */

/* Returns a new table of the corrections that override the files, and that the command line does not give again. */
static json_t *
list_overriding(const struct definition *definition, json_t *corrections)
{
	json_auto_t *given = add_settings(json_object(), definition->changes);
	json_auto_t *all = add_settings(json_object(), corrections);
	json_t *table = json_object(), *values;
	const char *setting;

	json_object_del(all, "secret"); /* those of a correction are added to those of the files */
	json_object_foreach (all, setting, values)
		if (!json_object_get(given, setting) && !options_given(setting))
			json_object_set(table, setting, values);
	return table;
}

/* Returns one of the values, which may be NULL, that differs from a correction, or NULL. */
static json_t *
find_other_value(const json_t *values, const json_t *correction)
{
	EACH_ITEM (value, values)
		if (!json_equal(value, correction))
			return value;
	return values ? NULL : json_null();
}

static bool
has_same_hash(const json_t *one, const json_t *other, const char *setting)
{
	return strcmp(get_string_or(one, setting, ""), get_string_or(other, setting, "")) == 0;
}

/* A file that the command line names in place of another has not been edited. */
static bool
is_edited(const json_t *recorded, const json_t *hashes, const char *setting)
{
	if (!has_same_hash(recorded, hashes, setting))
		return true;
	return !options_given(ENV_FILE) &&
	    !has_same_hash(json_object_get(recorded, ENV_FILE), json_object_get(hashes, ENV_FILE), setting);
}

json_t *
overrides_find_hidden(const struct definition *definition, const json_t *recorded, json_t *corrections)
{
	json_auto_t *overriding = list_overriding(definition, corrections);
	json_auto_t *hashes = overrides_hash_settings(definition);
	json_auto_t *present = add_variables(list_layer_settings(definition), definition);
	json_t *hidden = json_object(), *values;
	const char *setting;

	json_object_foreach (overriding, setting, values) {
		json_t *correction = json_array_get(values, 0);
		json_t *other = find_other_value(json_object_get(present, setting), correction);

		if (recorded && other && is_edited(recorded, hashes, setting))
			put_value(hidden, setting, json_pack("{sO sO}", "retry", correction, "file", other));
	}
	return hidden;
}

/* The lines of a file of tasks are no layers, and a correction of the command hides all edits of a script. */
json_t *
overrides_list_unknown(const struct definition *definition, const json_t *recorded, json_t *corrections)
{
	const bool has_lines = definition->file && !definition->input.document;
	json_auto_t *overriding = list_overriding(definition, corrections);
	json_t *unknown = json_array(), *values;
	const char *setting;

	json_object_foreach (overriding, setting, values)
		if (!recorded || has_lines || strcmp(setting, COMMAND) == 0)
			add_string(unknown, setting);
	return unknown;
}

/* ---- changing fields ---- */

void
overrides_apply(json_t *fields, json_t *stronger)
{
	json_auto_t *layers = json_pack("[OO]", fields, stronger);

	replace_members(fields, zkq_merge(layers, ZKQ_MERGE_PARTIAL | ZKQ_MERGE_REPLACE));
}

void
overrides_remove_group(json_t *fields, const char *key)
{
	json_auto_t *removal = json_pack("{sn}", key);

	if (!json_is_object(fields))
		return;
	overrides_apply(fields, removal);
	json_object_del(fields, key);
}

bool
overrides_remove(json_t *fields, const char *setting)
{
	const char *name = strchr(setting, '.');
	json_auto_t *normal = normalize(fields);
	const char *field;
	json_t *value;

	json_object_foreach (normal, field, value) {
		json_auto_t *alone = json_pack("{sO}", field, value);
		json_auto_t *table = add_settings(json_object(), alone);

		if (!json_object_get(table, setting))
			continue;
		replace_members(fields, json_deep_copy(normal));
		if (json_object_size(value) > 1)
			json_object_del(json_object_get(fields, field), name + 1);
		else
			overrides_remove_group(fields, field);
		return true;
	}
	return false;
}

/* ---- options ---- */

/* Returns the option that takes the stored value of a setting, or NULL. A forged lineage must not propose --send. */
static const struct option_row *
find_plain_option(const char *setting)
{
	const size_t len = strcspn(setting, ".");

	EACH_LOCAL_OPTION (option)
		if (option->reads & READS_INPUT && strlen(option->name) == len && has_prefix(setting, option->name))
			return NULL;

	/* The argument of --warn-signal fills two fields. */
	for (const struct option_row *row = task_options; row->name; row++)
		if (strlen(row->name) == len && has_prefix(setting, row->name))
			return row->kind == OPTION_FLAG || strcmp(setting, "warn-signal") == 0 ? NULL : row;
	return NULL;
}

/* Returns the argument for a string or a number, or NULL. */
static const char *
format_scalar(const struct option_row *row, const json_t *value, char text[DURATION_SIZE])
{
	if (!json_is_number(value))
		return json_string_value(value);
	if (row->kind == OPTION_TIME)
		return duration_exact((int64_t)(json_number_value(value) * 1000 + 0.5), text);
	snprintf(text, DURATION_SIZE, "%.15g", json_number_value(value));
	return text;
}

bool
overrides_format(json_t *words, const char *setting, const json_t *value)
{
	const struct option_row *row = find_plain_option(setting);
	const char *name = strchr(setting, '.');
	char number[DURATION_SIZE];

	if (!row)
		return false;

	/* The words of a command are not the arguments of several options. */
	if (json_is_array(value)) {
		EACH_ITEM (item, value)
			if (strcmp(setting, COMMAND) == 0 || !overrides_format(words, setting, item))
				return false;
		return json_array_size(value) > 0;
	}

	const char *text = format_scalar(row, value, number);

	if (text && name)
		add_value(words,
		    json_sprintf("--%s=%s%c%s", row->name, name + 1, has_word("env res", row->name) ? '=' : ':', text));
	else if (text)
		add_value(words, json_sprintf("--%s=%s", row->name, text));
	return text != NULL;
}
