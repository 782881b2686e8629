/* SPDX-License-Identifier: Apache-2.0 */
/*
 * layer.c: stores and looks up the options of layers.
 */
#include "config.h"

#include "cli/submit/layer.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf.h"
#include "cli/common/local_files.h"
#include "core/util/alloc.h"

json_t *
layer_new(const char *directory)
{
	return xcheck(json_pack("{s{} s{} s{} so*}", "fields", "local", "locations", "directory",
	    json_string_nocheck(directory)));
}

json_t *
layer_fields(const json_t *layer)
{
	return json_object_get(layer, "fields");
}

bool
layer_locate(json_t *layer, const char *name, const char *location)
{
	json_t *locations = json_object_get(layer, "locations");
	const bool is_new = !json_object_get(locations, name);

	put_value(locations, name, json_string_nocheck(location));
	return is_new;
}

const char *
layer_location(const json_t *layer, const char *name)
{
	const json_t *locations = json_object_get(layer, "locations");
	const char *location = get_string_or(locations, name, get_string_or(locations, "", ""));

	return location[0] ? location : NULL;
}

int
layer_fail(const json_t *layer, const char *name, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *problem = xvasprintf(format, list);
	va_end(list);
	const char *previous = cli_set_location(layer_location(layer, name));
	const int code = name[0] ? cli_option_error(name, "%s", problem) : cli_usage("%s", problem);
	cli_set_location(previous);
	free(problem);
	return code;
}

void
layer_add_local(json_t *layer, const char *name, const char *text, bool append)
{
	json_t *local = json_object_get(layer, "local");

	add_value(append ? ensure_array(local, name) : put_value(local, name, json_array()), json_string_nocheck(text));
}

json_t *
layer_values(const json_t *layer, const char *name)
{
	return json_object_get(json_object_get(layer, "local"), name);
}

const char *
layer_text(const json_t *layer, const char *name)
{
	return json_string_value(json_array_get(layer_values(layer, name), 0));
}

char *
layer_path(const json_t *layer, const char *text)
{
	const char *directory = get_string(layer, "directory");

	return directory && text[0] && text[0] != '/' ? xasprintf("%s/%s", directory, text) : xstrdup(text);
}

int
layer_check_path(const json_t *layer, const char *name, const char *text)
{
	if (!get_string(layer, "file"))
		return 0;
	char *path = layer_path(layer, text);
	const int fd = local_open(path, O_PATH);
	const char *why = fd >= 0 && access(path, R_OK) == 0 ? NULL : local_strerror();

	if (fd >= 0)
		close(fd);
	free(path);
	return why ? layer_fail(layer, name, "'%s': %s", text, why) : 0;
}

/* ---- stacks ---- */

const char *
layer_group(const char *name)
{
	static const char *const groups[] = { LAYER_COMMANDS, LAYER_MEMBERS, LAYER_TIMES, "stdin stdin-text" };

	for (size_t i = 0; i < sizeof groups / sizeof *groups; i++)
		if (has_word(groups[i], name))
			return groups[i];
	return name;
}

json_t *
stack_push(const json_t *stack, json_t *layer)
{
	json_t *result = json_array(), *cleared = json_object_get(layer, "cleared"), *value;
	const char *name;

	EACH_ITEM (weaker, stack) {
		if (!cleared || !has_string(weaker, "file", get_string(layer, "file"))) {
			json_array_append(result, weaker);
			continue;
		}
		json_t *copy = add_value(result, json_copy(weaker));
		json_t *local = put_value(copy, "local", json_copy(json_object_get(weaker, "local")));
		json_t *fields = put_value(copy, "fields", json_copy(layer_fields(weaker)));

		json_object_foreach (cleared, name, value)
			json_object_del(local, name);
		json_object_foreach (layer_fields(layer), name, value)
			if (json_is_null(value))
				json_object_del(fields, name);
	}
	json_array_append(result, layer);
	return result;
}

json_t *
stack_find(const json_t *stack, const char *names)
{
	json_t *found = NULL, *values;
	const char *name;

	EACH_ITEM (layer, stack)
		json_object_foreach (json_object_get(layer, "local"), name, values)
			if (has_word(names, name))
				found = layer;
	return found;
}

const char *
stack_text(const json_t *stack, const char *name)
{
	return layer_text(stack_find(stack, layer_group(name)), name);
}

json_t *
stack_list_fields(const json_t *stack)
{
	json_t *list = json_array();

	EACH_ITEM (layer, stack)
		json_array_append(list, layer_fields(layer));
	return list;
}

json_t *
stack_merge(const json_t *stack, int flags)
{
	json_auto_t *list = stack_list_fields(stack);

	return zkq_merge(list, flags);
}
