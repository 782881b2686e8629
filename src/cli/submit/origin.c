/* SPDX-License-Identifier: Apache-2.0 */
/*
 * origin.c: stores, validates and corrects the options of an earlier command line.
 */
#include "config.h"

#include "cli/submit/origin.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "base/exit_codes.h"
#include "base/manifest.h"
#include "cli/common/local_files.h"
#include "cli/submit/job_options.h"
#include "cli/submit/task_options.h"

const char *const origin_path_options[] = { "script", "stdin", "env-file", "send", "share", "each", "commands", "file",
	NULL };

/* Returns NULL unless the option is a part of an origin. */
static const struct option_row *
find_option(const char *name)
{
	static const struct option_row operands[] = { { .name = "argv", .kind = OPTION_LIST },
		{ .name = "args", .kind = OPTION_LIST }, { 0 } };

	return options_find(&(struct options){ .tables = { operands, task_options, job_options } }, name);
}

static bool
is_replaced(const char *name, const json_t *given)
{
	json_auto_t *stack = json_pack("[O]", given);

	if (find_option(name)->kind == OPTION_LIST && !has_word("argv args", name))
		return false;
	if (layer_text(given, "file") && has_word(LAYER_COMMANDS " args " LAYER_MEMBERS, name))
		return true;
	return stack_find(stack, layer_group(name)) ||
	    (strcmp(name, "ignore-directives") == 0 && stack_find(stack, "file " LAYER_COMMANDS)) ||
	    (has_word("null colsep", name) && !layer_text(given, "each") && stack_find(stack, "file " LAYER_MEMBERS)) ||
	    (strcmp(name, "args") == 0 && stack_find(stack, "argv shell"));
}

static int
check_path(const char *name, const char *path, bool has_items)
{
	const bool is_stdin = job_input_is_stdin(path);

	if (is_stdin && !(has_items && strcmp(name, "each") == 0))
		return cli_fail(EXIT_NO_INPUT, "NoInput", NULL, true,
		    "--%s came from standard input, which cannot be read again; add --%s=FILE", name, name);
	/* The packing confines the paths that items are a part of. */
	if (is_stdin || (strcmp(name, "send") == 0 && strchr(path, '{')) || local_is_permitted(path))
		return 0;
	return cli_fail(EXIT_NO_INPUT, "NoInput", NULL, true,
	    "cannot read %s again, the earlier argument of --%s: %s; run this command in the same directory as before",
	    path, name, local_strerror());
}

static int
read_option(const char *name, const json_t *values, bool has_items, json_t *layer)
{
	const struct option_row *row = find_option(name);
	int code = 0;

	EACH_ITEM (value, values) {
		const char *text = json_string_value(value);

		if (!text || options_validate(row, text))
			return cli_fail(EXIT_DATA, "Invalid", NULL, true,
			    "the stored option --%s is invalid; submit a new task", name);
		for (const char *const *path = origin_path_options; code == 0 && *path; path++)
			if (strcmp(*path, name) == 0)
				code = check_path(name, text, has_items);
		layer_add_local(layer, name, text, row->kind == OPTION_LIST);
	}
	return code;
}

int
origin_read(const json_t *origin, const json_t *given, bool has_items, json_t *layer)
{
	const char *name;
	json_t *values;
	int code = 0;

	if (layer_text(given, "script") && layer_text(origin, "argv") && layer_text(origin, "args") &&
	    !layer_text(given, "args"))
		return cli_usage(
		    "the script would lose the arguments of the old command, %s; use --send to replace a file",
		    layer_text(origin, "argv"));
	json_object_update_new(layer_fields(layer), json_deep_copy(layer_fields(origin)));
	json_object_foreach (json_object_get(origin, "local"), name, values)
		if (code == 0 && find_option(name) && !is_replaced(name, given))
			code = read_option(name, values, has_items, layer);
	return code;
}

json_t *
origin_combine(const json_t *stored, const json_t *given)
{
	json_auto_t *both = json_pack("[OO]", stored, given);
	json_t *layer = copy_members(json_deep_copy(stored), given, "locations"), *values;
	json_auto_t *fields = stack_merge(both, ZKQ_MERGE_PARTIAL | ZKQ_MERGE_REPLACE);
	const char *name;

	put_value(layer, "fields", json_deep_copy(fields));
	json_object_foreach (json_object_get(given, "local"), name, values)
		EACH_ITEM (value, values)
			if (!has_word("send share exclude", name) ||
			    !contains_string(layer_values(layer, name), json_string_value(value)))
				layer_add_local(layer, name, json_string_value(value), true);
	return layer;
}

json_t *
origin_describe(const json_t *layer, const json_t *loaded)
{
	json_auto_t *origin = copy_members(json_object(), layer, "fields");
	json_t *local = ensure_object(origin, "local"), *values;
	const char *env_file = layer_text(layer, "env-file"), *name;

	json_object_foreach (json_object_get(layer, "local"), name, values)
		if (find_option(name))
			json_object_set(local, name, values);
	/* Such a file could not be read again. */
	if (env_file && (!path_is_below(env_file) || !local_is_permitted(env_file))) {
		json_object_del(local, "env-file");
		copy_members(layer_fields(origin), layer_fields(loaded), "env");
	}
	return json_dumpb(origin, NULL, 0, 0) ? json_deep_copy(origin) : NULL;
}
