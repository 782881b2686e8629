/* SPDX-License-Identifier: Apache-2.0 */
/*
 * patch.c: compares two JSON values. The patch is small for typical changes of a view, but not minimal.
 */
#include "config.h"

#include "web/patch.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

/* A row that has moved further counts as removed. Without a limit, replacing all rows would take quadratic time. */
#define LOOKAHEAD_ROWS 200

static void diff_values(json_t *patch, const char *path, json_t *from, json_t *to);

static void
add_operation(json_t *patch, const char *operation, const char *path, json_t *value)
{
	add_value(patch, json_pack("{ss ss sO*}", "op", operation, "path", path, "value", value));
}

/* Returns a new JSON pointer (RFC 6901). */
static char *
join_path(const char *path, const char *key)
{
	char *joined = xmalloc(strlen(path) + 2 * strlen(key) + 2), *end = stpcpy(stpcpy(joined, path), "/");

	for (; *key; key++) {
		if (*key == '~' || *key == '/')
			end = stpcpy(end, *key == '~' ? "~0" : "~1");
		else
			*end++ = *key;
	}
	*end = '\0';
	return joined;
}

/* Either value is NULL if the member or element exists only on the other side. Frees path. */
static void
diff_child(json_t *patch, char *path, json_t *from, json_t *to)
{
	if (from && to)
		diff_values(patch, path, from, to);
	else
		add_operation(patch, to ? "add" : "remove", path, to);
	free(path);
}

static void
diff_objects(json_t *patch, const char *path, json_t *from, json_t *to)
{
	const char *key;
	json_t *value;

	json_object_foreach (from, key, value)
		diff_child(patch, join_path(path, key), value, json_object_get(to, key));
	json_object_foreach (to, key, value)
		if (!json_object_get(from, key))
			diff_child(patch, join_path(path, key), NULL, value);
}

/* Returns what identifies a row across updates, or NULL if only its position does. */
static const json_t *
identify_row(const json_t *row)
{
	static const char *const keys[] = { "id", "name", "start" };

	for (size_t i = 0; i < sizeof keys / sizeof *keys; i++)
		if (json_object_get(row, keys[i]))
			return json_object_get(row, keys[i]);
	return json_array_get(row, 0);
}

static bool
has_row(const json_t *array, size_t start, const json_t *identity)
{
	for (size_t i = start; i < json_array_size(array) && i < start + LOOKAHEAD_ROWS; i++)
		if (json_equal(identify_row(json_array_get(array, i)), identity))
			return true;
	return false;
}

/* Rows are matched by their identity, so that removing the first one does not change all the others. */
static void
diff_arrays(json_t *patch, const char *path, json_t *from, json_t *to)
{
	for (size_t i = 0, k = 0; i < json_array_size(from) || k < json_array_size(to);) {
		json_t *old = json_array_get(from, i), *new = json_array_get(to, k);
		const json_t *identity = identify_row(old);

		if (identity && new && !json_equal(identity, identify_row(new))) {
			if (has_row(to, k, identity))
				old = NULL;
			else
				new = NULL;
		}
		diff_child(patch, xasprintf("%s/%zu", path, k), old, new);
		i += old != NULL;
		k += new != NULL;
	}
}

static void
diff_values(json_t *patch, const char *path, json_t *from, json_t *to)
{
	if (json_equal(from, to))
		return;
	json_auto_t *changes = json_array();
	if (json_is_object(from) && json_is_object(to))
		diff_objects(changes, path, from, to);
	if (json_is_array(from) && json_is_array(to))
		diff_arrays(changes, path, from, to);
	if (json_array_size(changes) &&
	    json_dumpb(changes, NULL, 0, JSON_COMPACT) < json_dumpb(to, NULL, 0, JSON_COMPACT))
		json_array_extend(patch, changes);
	else
		add_operation(patch, "replace", path, to);
}

json_t *
patch_create(json_t *from, json_t *to)
{
	json_t *patch = json_array();

	diff_objects(patch, "", from, to);
	return patch;
}
