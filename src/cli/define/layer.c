/* SPDX-License-Identifier: Apache-2.0 */
/*
 * layer.c: stores and looks up the options of layers.
 */
#include "config.h"

#include "cli/define/layer.h"

#include <assert.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/words.h"
#include "cli/files/local_files.h"
#include "core/util/alloc.h"
#include "zkq_private.h"

static struct layer *all_layers;

struct layer *
layer_new(const char *directory)
{
	struct layer *layer = xmalloc(sizeof *layer);

	*layer = (struct layer){ .fields = json_object(),
		.local = json_object(),
		.starts = json_object(),
		.sources = json_object(),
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
	json_object_update(copy->starts, layer->starts);
	json_object_update(copy->sources, layer->sources);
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
	if (!layer)
		return NULL;

	const char *of_layer = get_string_or(layer->locations, "", "");
	const char *location = get_string_or(layer->locations, name, of_layer);

	return location[0] ? location : NULL;
}

static int __attribute__((format(printf, 3, 0)))
print_error(const struct layer *layer, const char *name, const char *format, va_list list)
{
	const char *previous = cli_set_location(layer_location(layer, name));
	const int code = cli_vusage(name[0] ? name : NULL, format, list);

	cli_set_location(previous);
	return code;
}

int
layer_fail(const struct layer *layer, const char *name, const char *format, ...)
{
	va_list list;

	va_start(list, format);

	const int code = print_error(layer, name, format, list);
	va_end(list);
	return code;
}

_Noreturn void
layer_fatal(const struct layer *layer, const char *name, const char *format, ...)
{
	va_list list;

	va_start(list, format);

	const int code = print_error(layer, name, format, list);
	va_end(list);
	cli_exit(code);
}

void
layer_record_start(struct layer *layer, const char *name, const char *text)
{
	if (has_word(LAYER_STARTS " receive", name))
		add_string(ensure_array(layer->starts, name), text);
}

void
layer_add_local(struct layer *layer, const char *name, const char *text, bool append)
{
	if (!append)
		put_value(layer->local, name, json_array());
	add_value(ensure_array(layer->local, name), json_string_nocheck(text));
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
	const bool is_relative = text[0] && text[0] != '/';

	if (directory && is_relative)
		return xasprintf("%s/%s", directory, text);
	return xstrdup(text);
}

void
layer_check_path(const struct layer *layer, const char *name, const char *text)
{
	if (!layer || !layer->file)
		return;

	char *path = layer_path(layer, text);
	const int fd = local_open(path, O_PATH);

	if (fd < 0 || access(path, R_OK) != 0)
		layer_fatal(layer, name, "'%s': %s", text, local_strerror());
	close(fd);
	free(path);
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
