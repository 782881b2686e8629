/* SPDX-License-Identifier: Apache-2.0 */
/*
 * leftovers.c: finds local files that match --return, but were neither sent nor returned.
 */
#include "config.h"

#include "cli/returned/leftovers.h"

#include <stdlib.h>
#include <string.h>

#include "base/timestamp.h"
#include "cli/common/cli.h"
#include "cli/returned/path_list.h"
#include "cli/returned/snapshot.h"
#include "core/util/alloc.h"
#include "files/confine.h"

#define WILDCARDS_MAX 100 /* each costs a listing in the search for remaining files */

struct remaining {
	bool spares_top; /* the pattern says nothing about the other files of the current directory */
	struct timespec submitted;
	struct path_list old, new; /* the files from before the submission, and the others */
};

static struct {
	json_t *known;    /* the set of the paths that were sent, returned or reported */
	json_t *patterns; /* the set of the patterns of the results */
	json_t *excludes; /* the array of their patterns of --exclude */
} state;

void
leftovers_record(const struct delivery *delivery)
{
	EACH_ITEM (pattern, json_object_get(json_object_get(delivery->ended, "return_spec"), "return"))
		if (json_is_string(pattern))
			path_set_add(&state.patterns, json_string_value(pattern));

	if (!state.excludes)
		state.excludes = json_array();
	EACH_ITEM (pattern, delivery->excludes)
		if (json_is_string(pattern) && !contains_string(state.excludes, json_string_value(pattern)))
			json_array_append(state.excludes, pattern);

	EACH_ENTRY (entry, &delivery->sent) {
		const struct manifest_entry *returned = manifest_find(&delivery->returned, entry->path);

		if (!returned || returned->type != ENTRY_DELETED)
			path_set_add(&state.known, entry->path);
	}
	EACH_CHANGE (change, delivery) {
		const struct manifest_entry *entry = change->entry;

		if (change->decision == DECISION_SKIP)
			continue;
		if (entry->type != ENTRY_DELETED || change->decision >= DECISION_CONFLICT)
			path_set_add(&state.known, entry->path);
	}
}

/* An excluded file, such as .venv, is no leftover, unless the task has returned the excluded directory above it. */
static bool
is_kept_local(const char *path)
{
	const char *slash = strrchr(path, '/');
	char *parent = xstrndup(path, slash ? (size_t)(slash - path) : 0);
	const bool is_kept =
	    path_is_excluded(state.excludes, path) && !(slash && path_is_excluded(state.excludes, parent));

	free(parent);
	return is_kept;
}

static bool
check_remaining(void *context, int parent, const char *name, const char *path, const struct stat *file)
{
	struct remaining *remaining = context;

	if (json_object_get(state.known, path))
		return true;
	if ((remaining->spares_top && !strchr(path, '/')) || is_kept_local(path) || confine_is_trash(name))
		return false;
	char *shown = xasprintf("%s%s", path, S_ISDIR(file->st_mode) ? "/" : "");
	const bool is_new = timestamp_compare(file->st_ctim, remaining->submitted) > 0;

	path_list_add(is_new ? &remaining->new : &remaining->old, shown);
	free(shown);
	path_set_add(&state.known, path);
	return false;
}

static void
warn_about_remaining(struct path_list *paths, const char *advice)
{
	const size_t count = path_list_count(paths);

	if (count)
		cli_message("warning: %zu local file%s among the returned ones, but %s not part of the result: %s; %s",
		    count, count == 1 ? " remains" : "s remain", count == 1 ? "is" : "are", paths->text, advice);
	path_list_clear(paths);
}

void
leftovers_report(struct timespec submitted)
{
	struct remaining remaining = { .submitted = submitted };
	const char *pattern;
	const json_t *value;
	int wildcards = 0;

	json_object_foreach (state.patterns, pattern, value) {
		remaining.spares_top = pattern[0] == '*';
		if (!strpbrk(pattern, "*?[") || ++wildcards <= WILDCARDS_MAX)
			walk_pattern(pattern, check_remaining, &remaining);
	}
	warn_about_remaining(&remaining.old, "check for leftovers from an earlier run");
	warn_about_remaining(&remaining.new, "added or changed here after the submission");
	json_object_clear(state.patterns);
}
