/* SPDX-License-Identifier: Apache-2.0 */
/*
 * layer.c: stores and looks up the options of layers.
 */
#include "config.h"

#include "cli/submit/layer.h"

#include <assert.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf.h"
#include "cli/common/local_files.h"
#include "core/util/alloc.h"

static struct layer *all_layers;

struct layer *
layer_new(const char *directory)
{
	struct layer *layer = xmalloc(sizeof *layer);

	*layer = (struct layer){ .fields = json_object(),
		.local = json_object(),
		.cleared = json_object(),
		.locations = json_object(),
		.directory = xstrdup(directory),
		.next = all_layers };
	all_layers = layer;
	return layer;
}

struct layer *
layer_copy(const struct layer *layer)
{
	struct layer *copy = layer_new(layer->directory);

	json_object_update(copy->fields, layer->fields);
	json_object_update(copy->local, layer->local);
	json_object_update(copy->cleared, layer->cleared);
	json_object_update(copy->locations, layer->locations);
	copy->labels = json_incref(layer->labels);
	copy->file = layer->file;
	copy->is_confined = layer->is_confined;
	return copy;
}

const char *
layer_directory(const struct layer *layer, const char *current)
{
	return layer && layer->directory ? layer->directory : current;
}

bool
layer_locate(struct layer *layer, const char *name, const char *location)
{
	json_t *locations = layer->locations;
	const bool is_new = !json_object_get(locations, name);

	put_value(locations, name, json_string_nocheck(location));
	return is_new;
}

const char *
layer_location(const struct layer *layer, const char *name)
{
	const json_t *locations = layer ? layer->locations : NULL;
	const char *location = get_string_or(locations, name, get_string_or(locations, "", ""));

	return location[0] ? location : NULL;
}

int
layer_fail(const struct layer *layer, const char *name, const char *format, ...)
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
layer_add_local(struct layer *layer, const char *name, const char *text, bool append)
{
	json_t *local = layer->local;

	add_value(append ? ensure_array(local, name) : put_value(local, name, json_array()), json_string_nocheck(text));
}

json_t *
layer_values(const struct layer *layer, const char *name)
{
	return layer ? json_object_get(layer->local, name) : NULL;
}

const char *
layer_text(const struct layer *layer, const char *name)
{
	return json_string_value(json_array_get(layer_values(layer, name), 0));
}

char *
layer_path(const struct layer *layer, const char *text)
{
	const char *directory = layer_directory(layer, NULL);

	return directory && text[0] && text[0] != '/' ? xasprintf("%s/%s", directory, text) : xstrdup(text);
}

int
layer_check_path(const struct layer *layer, const char *name, const char *text)
{
	if (!layer || !layer->file)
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

size_t
stack_count(const struct stack *stack)
{
	size_t count = 0;

	while (stack->layers[count])
		count++;
	return count;
}

void
stack_insert(struct stack *stack, size_t position, struct layer *layer)
{
	const size_t count = stack_count(stack);

	assert(layer && position <= count && count < STACK_LAYERS_MAX);
	for (size_t i = count; i > position; i--)
		stack->layers[i] = stack->layers[i - 1];
	stack->layers[position] = layer;
}

/* Returns the weaker layer, or a copy of it without what the stronger one clears. */
static struct layer *
apply_cleared(struct layer *weaker, const struct layer *stronger)
{
	const bool is_same_file = weaker->file && stronger->file && strcmp(weaker->file, stronger->file) == 0;
	const char *name;
	json_t *value;

	if (!is_same_file || json_object_size(stronger->cleared) == 0)
		return weaker;
	struct layer *copy = layer_copy(weaker);

	json_object_foreach (stronger->cleared, name, value)
		json_object_del(copy->local, name);
	json_object_foreach (stronger->fields, name, value)
		if (json_is_null(value))
			json_object_del(copy->fields, name);
	return copy;
}

struct stack
stack_push(const struct stack *stack, struct layer *layer)
{
	struct stack result = { 0 };
	size_t count = 0;

	EACH_LAYER (weaker, stack)
		result.layers[count++] = apply_cleared(weaker, layer);
	stack_insert(&result, count, layer);
	return result;
}

struct layer *
stack_find(const struct stack *stack, const char *names)
{
	struct layer *found = NULL;
	json_t *values;
	const char *name;

	EACH_LAYER (layer, stack)
		json_object_foreach (layer->local, name, values)
			if (has_word(names, name))
				found = layer;
	return found;
}

const char *
stack_text(const struct stack *stack, const char *name)
{
	return layer_text(stack_find(stack, local_option_group(name)), name);
}

json_t *
stack_list_fields(const struct stack *stack)
{
	json_t *list = json_array();

	EACH_LAYER (layer, stack)
		json_array_append(list, layer->fields);
	return list;
}

json_t *
stack_merge(const struct stack *stack, int flags)
{
	json_auto_t *list = stack_list_fields(stack);

	return zkq_merge(list, flags);
}
