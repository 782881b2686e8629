/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output_path.c: compares the paths of output files.
 */
#include "config.h"

#include "files/output_path.h"

#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "core/util/alloc.h"

/* Returns the path without empty components and ".", and with ".." applied to the component before it. */
static char *
normalize_path(const char *path)
{
	char *normal = xcalloc(1, strlen(path) + 3), *end = normal;

	if (path[0] != '/')
		*end++ = '.';
	for (size_t len; *path; path += len + (path[len] == '/')) {
		char *last = memrchr(normal, '/', (size_t)(end - normal));

		len = strcspn(path, "/");
		if (len == 2 && strncmp(path, "..", 2) == 0 && last && strcmp(last, "/..") != 0)
			end = last;
		else if (len > 1 || (len == 1 && path[0] != '.'))
			end = mempcpy(stpcpy(end, "/"), path, len);
		*end = '\0';
	}
	return normal;
}

bool
output_path_is_device(const char *path)
{
	return (strncmp(path, "/dev/", 5) == 0 && strncmp(path, "/dev/shm/", 9) != 0) ||
	    strncmp(path, "/proc/", 6) == 0;
}

bool
output_path_uses(const char *path, const char *placeholders)
{
	bool found = false;

	while (!found && (path = strpbrk(path, "%{"))) {
		char *word = xstrndup(path, *path == '%' ? 2 : strcspn(path, "}") + 1);

		found = has_word(placeholders, word);
		path += strcmp(word, "%%") == 0 ? 2 : 1;
		free(word);
	}
	return found;
}

char *
output_path_canonical(const char *path, const char *current)
{
	char *normal = normalize_path(path), *slash = strrchr(normal, '/');
	const size_t len = current ? strlen(current) : 0;

	if (len <= 1 || strncmp(normal, current, len) != 0 || normal[len] != '/')
		return normal;
	*slash = '\0';
	char *real = realpath(normal, NULL), *canonical = xasprintf("%s/%s", real ? real : normal, slash + 1);
	free(real);
	free(normal);
	return canonical;
}
