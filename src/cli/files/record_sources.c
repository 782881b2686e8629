/* SPDX-License-Identifier: Apache-2.0 */
/*
 * record_sources.c: reverses the naming of manifest_scan(). The index has a member for the path that each source has in
 * the manifest. Its value is the array of their local paths, with null for a script from a pipe.
 */
#include "config.h"

#include "cli/files/record_sources.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "files/manifest.h"

char *
record_normalize_path(const char *path)
{
	char *relative = path_relative_to(".", path);

	return relative ? relative : xstrdup(path);
}

static char *
join_paths(const char *directory, const char *path)
{
	if (!directory[0] || path[0] == '/')
		return xstrdup(path);
	if (!path[0])
		return xstrdup(directory);
	return xasprintf("%s%s%s", directory, directory[strlen(directory) - 1] == '/' ? "" : "/", path);
}

/* Returns the length of the directory that contains the first len bytes of a normalized path. */
static size_t
measure_parent(const char *path, size_t len)
{
	const char *slash = memrchr(path, '/', len);

	return slash ? (size_t)(slash - path) : 0;
}

/* path is relative to directory, and may be NULL. */
static void
add_source(json_t *index, const char *name, const char *directory, const char *path)
{
	if (!json_object_get(index, name))
		json_object_set_new_nocheck(index, name, json_array());

	char *joined = path ? join_paths(directory, path) : NULL;
	char *local = path ? record_normalize_path(joined) : NULL;

	add_value(json_object_get(index, name), local ? json_string_nocheck(local) : json_null());
	free(local);
	free(joined);
}

/* A path with a replacement string stands for the directory above that string. */
static void
add_unnamed(json_t *index, const char *directory, const char *path)
{
	char *name = path_relative_to(directory[0] ? directory : ".", path);

	if (name) {
		if (strchr(name, '{'))
			name[measure_parent(name, strcspn(name, "{"))] = '\0';
		add_source(index, name, directory, name);
	} else {
		name = path_last_name(path);
		add_source(index, name, directory, path);
	}
	free(name);
}

json_t *
record_index_sources(const json_t *files)
{
	json_t *index = json_object();
	size_t len;

	EACH_ITEM (file, files) {
		char *name = get_bytes(file, "name", &len);
		char *path = get_bytes(file, "path", &len);
		char *directory = get_bytes(file, "directory", &len);

		if (name)
			add_source(index, name, "", path);
		else if (path)
			add_unnamed(index, directory ? directory : "", path);
		free(directory);
		free(path);
		free(name);
	}
	return index;
}

/* Two different files cannot have one name, so if several sources cover it, the first one that has it is right. */
char *
record_find_source(const json_t *index, const char *name, bool *is_named)
{
	char *found = NULL;
	struct stat file;

	*is_named = json_object_get(index, name) != NULL;
	for (size_t len = strlen(name);; len = measure_parent(name, len)) {
		EACH_ITEM (source, json_object_getn(index, name, len)) {
			if (json_is_null(source) || (found && lstat(found, &file) == 0))
				return found;
			free(found);
			found = join_paths(json_string_value(source), name + len + (name[len] == '/'));
		}
		if (len == 0)
			return found;
	}
}
