/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sent_paths.c: finds a literal pattern by its hash, because each member of a large array can have its own. Only
 * wildcards need a look at every path.
 */
#include "config.h"

#include "lib/methods/job/sent_paths.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "core/util/alloc.h"

/* The date has no slash, and is so common in patterns that needless sources would slow many arrays. */
#define DATE_VARIABLE "${zkq:ZKQ_DATE}"

static int
join_owners(int one, int other)
{
	if (one == OWNER_NONE || other == OWNER_NONE)
		return one == OWNER_NONE ? other : one;
	return one == other ? one : OWNER_ANY;
}

static int
get_owner(const json_t *owners, const char *path, size_t len)
{
	const json_t *owner = json_object_getn(owners, path, len);

	return owner ? (int)json_integer_value(owner) : OWNER_NONE;
}

static void
add_owner(json_t **owners, const char *path, size_t len, int owner)
{
	if (!*owners)
		*owners = json_object();
	json_object_setn_new_nocheck(*owners, path, len,
	    json_integer(join_owners(get_owner(*owners, path, len), owner)));
}

void
sent_paths_add(struct sent_paths *sent, const char *path, int owner)
{
	char *normal = path_normalize(path);

	add_owner(&sent->tops, normal, strlen(normal), owner);
	add_owner(&sent->parents, "", 0, owner);
	for (const char *slash = normal; (slash = strchr(slash, '/')); slash++)
		add_owner(&sent->parents, normal, (size_t)(slash - normal), owner);
	free(normal);
}

void
sent_paths_add_common(struct sent_paths *sent, const struct manifest *manifest)
{
	const char *top = NULL;

	EACH_ENTRY (entry, manifest) {
		if (entry->flags & (ENTRY_MEMBER | ENTRY_PROGRAM) || (top && path_is_within(entry->path, top)))
			continue;
		top = entry->path;
		sent_paths_add(sent, top, OWNER_ANY);
	}
}

static int
find_literal(const struct sent_paths *sent, const char *path)
{
	const size_t len = strlen(path);
	int owner = join_owners(get_owner(sent->tops, path, len), get_owner(sent->parents, path, len));

	for (const char *slash = path; (slash = strchr(slash, '/')); slash++)
		owner = join_owners(owner, get_owner(sent->tops, path, (size_t)(slash - path)));
	return owner;
}

/* Returns whether a pattern matches the path or a directory above it, or may match something below it. */
static bool
may_match(char *pattern, const char *path)
{
	bool matches = fnmatch(pattern, path, FNM_PATHNAME | FNM_LEADING_DIR) == 0;

	for (char *slash = pattern; !matches && (slash = strchr(slash, '/')); slash++) {
		*slash = '\0';
		matches = fnmatch(pattern, path, FNM_PATHNAME) == 0;
		*slash = '/';
	}
	return matches;
}

/* Replaces the variables of a pattern by wildcards, in place. After a value with a slash, any path can follow. */
static void
widen_variables(char *pattern)
{
	char *variable = strstr(pattern, "${");

	while (variable && has_prefix(variable, DATE_VARIABLE))
		variable = strstr(variable + 1, "${");
	if (variable)
		strcpy(variable, "*");
	path_generalize_pattern(pattern);
}

int
sent_paths_find_owner(const struct sent_paths *sent, const char *pattern)
{
	char *general = path_normalize(pattern);
	int owner = find_literal(sent, general);
	const json_t *value;
	const char *path;

	widen_variables(general);
	if (strpbrk(general, "*?[\\"))
		json_object_foreach (sent->tops, path, value)
			if (owner != OWNER_ANY && may_match(general, path))
				owner = join_owners(owner, (int)json_integer_value(value));
	free(general);
	return owner;
}

/* Returns whether a pattern matches a key of owners. The flags are those of fnmatch(). */
static bool
matches_any(const char *pattern, json_t *owners, int flags)
{
	const json_t *value;
	const char *path;

	json_object_foreach (owners, path, value)
		if (fnmatch(pattern, path, flags) == 0)
			return true;
	return false;
}

bool
sent_paths_are_exceeded(const struct sent_paths *sent, const char *pattern)
{
	char *normal = path_normalize(pattern);
	const bool has_wildcard = strpbrk(normal, "*?[") != NULL, has_variable = strstr(normal, "${") != NULL;
	bool is_wider = json_object_get(sent->parents, normal) != NULL;

	/* The value of a variable can contain slashes, so FNM_PATHNAME does not apply to it. */
	path_generalize_pattern(normal);
	if (has_variable)
		is_wider = is_wider || matches_any(normal, sent->parents, 0);
	if (has_wildcard)
		is_wider =
		    is_wider || matches_any(normal, sent->tops, FNM_LEADING_DIR | (has_variable ? 0 : FNM_PATHNAME));
	free(normal);
	return is_wider;
}

void
sent_paths_clear(struct sent_paths *sent)
{
	json_decref(sent->tops);
	json_decref(sent->parents);
	*sent = (struct sent_paths){ 0 };
}
