/* SPDX-License-Identifier: Apache-2.0 */
/*
 * return_pattern.c: matches paths against the patterns of returned files.
 */
#include "config.h"

#include "files/return_pattern.h"

#include <fnmatch.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>

#include "files/manifest.h"

static bool
matches(const char *pattern, const char *path, bool with_wildcards)
{
	char *normal = path_normalize(pattern);
	const bool found = path_is_within(path, normal) ||
	    ((with_wildcards || !glob_pattern_p(normal, true)) &&
		fnmatch(normal, path, FNM_PATHNAME | FNM_PERIOD | FNM_LEADING_DIR) == 0);

	free(normal);
	return found;
}

bool
return_pattern_covers(const char *pattern, const char *path)
{
	return matches(pattern, path, true);
}

bool
return_pattern_names(const char *pattern, const char *path)
{
	return matches(pattern, path, false);
}

bool
return_patterns_cover(const json_t *patterns, size_t first, const char *path)
{
	EACH_ITEM (pattern, patterns)
		if (pattern_index >= first && json_is_string(pattern) &&
		    return_pattern_covers(json_string_value(pattern), path))
			return true;
	return false;
}

void
return_pattern_generalize(char *pattern)
{
	for (char *start = strchr(pattern, '{'); start; start = strchr(start, '{')) {
		char *end = strchr(start, '}');

		if (!end)
			return;
		*end = '*';
		memmove(start, end, strlen(end) + 1);
	}
}
