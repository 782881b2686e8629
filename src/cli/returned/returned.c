/* SPDX-License-Identifier: Apache-2.0 */
/*
 * returned.c: prepares the delivery of each result, orders the versions of several members, and reports the outcome.
 */
#include "config.h"

#include "cli/returned/returned.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uthash.h>

#include "base/confine.h"
#include "base/exit_codes.h"
#include "base/manifest_merge.h"
#include "base/return_pattern.h"
#include "base/words.h"
#include "cli/common/local_inputs.h"
#include "cli/common/task_view.h"
#include "cli/returned/delivery.h"
#include "cli/returned/edits.h"
#include "cli/returned/fetch.h"
#include "cli/returned/path_list.h"
#include "cli/returned/permit.h"
#include "cli/returned/snapshot.h"
#include "cli/submit/files.h"
#include "cli/submit/files_stored.h"
#include "codec/task_fields.h"
#include "core/util/alloc.h"

#define DEPENDENCY_FIELDS "after after_any after_fail final needs needs_any receive receive_each receive_stages"
#define WILDCARDS_MAX 100 /* each costs a listing in the search for remaining files */

/* A member of an earlier try. */
struct kept_member {
	UT_hash_handle hh;
	char mark[HISTORY_MARK_LEN + 1];
	struct timespec submitted;
	bool is_corrected; /* see returned_keep() */
};

static struct {
	struct manifest_merge chosen; /* the newest version of each path that a task of this command has */
	json_t *ids;                  /* of its sources */
	struct kept_member *kept;     /* by mark */
	json_t *own_files;          /* the array of the tasks that have "send_each", until those are among the inputs */
	bool receives_from_outside; /* a task receives files from one that is not part of its job */
	bool has_foreign_sender;    /* such a task was not submitted from this directory */
	json_t *files;              /* see find_files() */
	json_t *created;            /* the set of the paths for delivery.has_created */
	/* For returned_finish(): */
	json_t *known;    /* the set of the paths that were sent or returned */
	json_t *patterns; /* the set of the patterns of the results */
	json_t *excludes; /* the array of their patterns of --exclude */
	json_t *sent;     /* the subset of files that belongs to the current task or job */
	struct path_list skipped;
	size_t deleted;
	struct timespec submitted; /* for returned_finish_downloads(): that of the earliest try */
} state;

static void
add_to_set(json_t **set, const char *key)
{
	if (!*set)
		*set = json_object();
	json_object_set_new_nocheck(*set, key, json_true());
}

/* ---- versions ---- */

/* Returns the number of a new source of state.chosen. */
static int
add_source(const char *id)
{
	if (!state.ids)
		state.ids = json_array();
	add_string(state.ids, id);
	return (int)json_array_size(state.ids) - 1;
}

static const char *
get_source_id(int source)
{
	return json_string_value(json_array_get(state.ids, (size_t)source));
}

/* Adds one entry, unless it conflicts. */
static void
add_version(struct manifest_merge *merge, const struct manifest_entry *entry, int source)
{
	const struct manifest one = { .entries = (struct manifest_entry *)entry, .count = 1 };

	manifest_merge_add(merge, &one, source, &(struct manifest_report){ 0 });
}

static bool
has_created(const char *path)
{
	return json_object_get(state.created, path) != NULL;
}

static int
load_result(const json_t *ended, struct delivery *delivery)
{
	delivery->id = get_string(ended, "id");
	delivery->ended = ended;
	delivery->has_created = has_created;
	const int code = fetch_returned(ended, &delivery->returned, false);

	delivery->changes = xcalloc(delivery->returned.count + 1, sizeof *delivery->changes);
	EACH_CHANGE (change, delivery)
		change->entry = &delivery->returned.entries[change - delivery->changes];
	return code;
}

static void
set_patterns(struct delivery *delivery, const json_t *task)
{
	delivery->patterns = json_object_get(task, "return");
	delivery->script_patterns = (size_t)get_count(task, "script_returns");
}

static void
free_delivery(struct delivery *delivery)
{
	if (delivery->directory_fd >= 0)
		close(delivery->directory_fd);
	manifest_free(&delivery->returned);
	manifest_free(&delivery->sent);
	free(delivery->changes);
}

/* ---- messages ---- */

/* Returns whether a decision prevents all changes, because the others alone would leave a tree that never existed. */
static bool
is_blocking(const struct delivery *delivery, enum decision decision, bool is_done)
{
	if (delivery->is_download)
		return decision == DECISION_COLLISION || decision == DECISION_UNFINISHED ||
		    decision == DECISION_CONFLICT || (decision == DECISION_EXISTS && is_done);
	return decision >= DECISION_CONFLICT && decision <= DECISION_OBSTACLE;
}

static void
print_collision(const char *id, const char *path)
{
	int source;

	manifest_merge_find(&state.chosen, path, &source);
	cli_message("%s: %s was also changed by %s, differently; use another name in each task or member", id, path,
	    get_source_id(source));
}

static void
print_problem(const struct delivery *delivery, const struct change *change)
{
	static const char *const texts[] = {
		[DECISION_CONFLICT] = "was changed both here and by the task",
		[DECISION_EXISTS] = "already exists with other contents or permissions",
		[DECISION_ELSEWHERE] = "was sent from the directory of the YAML file, which is not the current one",
		[DECISION_UNFINISHED] = "is an input of the job, which has not succeeded as a whole",
		[DECISION_EXCLUDED] =
		    "is excluded, like all else that its pattern matches; give --return the pattern of --exclude",
		[DECISION_SENT_TARGET] =
		    "is a symbolic link whose target was sent in its place, and the task has changed that copy; "
		    "give the target's own path to --send and --return",
		[DECISION_HARD_LINK] =
		    "is a hard link to another sent file, but the task had two separate copies and changed only "
		    "this one; replace the link by a copy or by a symbolic link",
		[DECISION_OBSTACLE] =
		    "cannot be written, because a file of another type, a directory with other files, or "
		    "a symbolic link is in the way (a link is followed only with --trust-file, or if "
		    "--return names it)",
		[DECISION_PROTECTED] = "is a hidden name at the top, is in a .git, or is a link to either",
		[DECISION_LINK_LEAVES] = "would lead out of the directory",
		[DECISION_LINK_UNREQUESTED] = "would lead to a file that was not requested",
		[DECISION_THROUGH_LINK] = "is below a symbolic link, through which nothing is deleted",
		[DECISION_INPUT] =
		    "differs from the returned copy of an input file; to get that version, move yours away, or give its exact name to --return",
		[DECISION_NO_DIRECTORY] = "stays, because --return names no directory above it",
		[DECISION_SUCCESSOR] = "stays, because a task that follows others deletes no local files",
		[DECISION_INCOMPLETE] =
		    "stays, because not all that the task has written has arrived; widen --return, or narrow --exclude",
	};
	const struct manifest_entry *entry = change->entry;
	const char *text = texts[change->decision];

	if (change->decision == DECISION_COLLISION)
		print_collision(TASK_ID(delivery->ended), entry->path);
	else if (change->decision == DECISION_LINK_LEAVES || change->decision == DECISION_LINK_UNREQUESTED)
		cli_message("%s: the link %s -> %s %s; create it with ln -s if you want it", TASK_ID(delivery->ended),
		    entry->path, entry->link, text);
	else
		cli_message("%s: %s%s %s", TASK_ID(delivery->ended), entry->path,
		    entry->type == ENTRY_DELETED ? ", which the task has deleted," : "", text);
}

/* Prints the blocking problems, or else all. Returns them as a set of bits, with their number in *count. */
static unsigned
print_problems(const struct delivery *delivery, bool only_blocking, bool is_done, size_t *count)
{
	unsigned found = 0;

	*count = 0;
	EACH_CHANGE (change, delivery) {
		if (change->decision < DECISION_CONFLICT ||
		    (only_blocking && !is_blocking(delivery, change->decision, is_done)))
			continue;
		found |= 1U << change->decision;
		if (++*count <= PATHS_SHOWN)
			print_problem(delivery, change);
	}
	return found;
}

/* place is the directory of the delivery. */
static int
report_left_out(const struct delivery *delivery, const char *place, bool is_done)
{
	const unsigned links = 1U << DECISION_LINK_LEAVES | 1U << DECISION_LINK_UNREQUESTED;
	const unsigned deletions = ~0U << DECISION_THROUGH_LINK;
	const char *id = delivery->id;
	size_t count;
	const unsigned found = print_problems(delivery, false, is_done, &count);
	char *quoted = shell_quote(place), *advice;

	if (found & 1U << DECISION_PROTECTED)
		advice =
		    xasprintf("; if you trust the task, %swrite all of its files with: zkq get --force --trust-file "
			      "--directory=%s %s",
			delivery->is_download
			    ? ""
			    : "run it with --trust-file next time, which also applies its deletions, and now ",
			quoted, id);
	else if (found & ~(links | deletions))
		advice = xasprintf("%s; 'zkq get --directory=DIR %s' fetches the task's files",
		    is_done ? "" : ", because a task that did not succeed replaces no file", id);
	else
		advice = xstrdup(found & deletions
			? "; check that their contents have arrived before you delete the files yourself"
			: "");
	const int code = !found ? 0
				: cli_fail(found & 1U << DECISION_OBSTACLE ? EXIT_IO : EXIT_NO, "OutputIncomplete", id,
				      !cli_has_accepted(), "%s: %zu change%s left out%s", TASK_ID(delivery->ended),
				      count, count == 1 ? " was" : "s were", print_advice(advice));

	free(advice);
	free(quoted);
	return code;
}

static int
report_blocked(const struct delivery *delivery, bool is_done)
{
	const char *id = delivery->id;
	size_t count;

	const unsigned found = print_problems(delivery, true, is_done, &count);

	if (!found)
		return 0;
	if (count > PATHS_SHOWN)
		cli_message("%s: the same holds for %zu more files", TASK_ID(delivery->ended), count - PATHS_SHOWN);
	if (found & 1U << DECISION_UNFINISHED)
		return cli_fail(EXIT_NO, "Exists", id, true,
		    "%s: nothing was written, because a retry would process these files again; choose another --directory, or complete the job with 'zkq retry --follow'",
		    TASK_ID(delivery->ended));
	if (delivery->is_foreign)
		return cli_fail(EXIT_NO, "Exists", id, false,
		    "%s: nothing was written, because a task that you have not submitted from this directory, or "
		    "whose returned paths were changed elsewhere, replaces no file; "
		    "use 'zkq get --directory=DIR %s', or 'zkq get --force %s' to replace yours",
		    TASK_ID(delivery->ended), id, id);
	if (delivery->is_download)
		return cli_fail(EXIT_NO, "Exists", id, true,
		    "%s: nothing was written; use --force to replace files, or choose another --directory",
		    TASK_ID(delivery->ended));
	return cli_fail(EXIT_NO, "Conflict", id, false,
	    "%s: none of its changes were applied; 'zkq get --directory=DIR %s' fetches its files",
	    TASK_ID(delivery->ended), id);
}

static void
warn_about_modes(const struct delivery *delivery)
{
	size_t count = 0;

	EACH_CHANGE (change, delivery) {
		const struct manifest_entry *entry = change->entry;
		const struct manifest_entry *sent =
		    change->is_done ? manifest_find(&delivery->sent, entry->path) : NULL;

		if (sent && change->decision == DECISION_WRITE && change->local.type == entry->type &&
		    sent->mode != entry->mode && (entry->mode & ~change->mode) != 0 && ++count <= PATHS_SHOWN)
			cli_message(
			    "warning: %s has the mode %o in place of the task's %o, because a returned file never "
			    "becomes more readable; use chmod to change it",
			    entry->path, (unsigned)change->mode, (unsigned)entry->mode);
	}
}

static void
warn_about_deletions(const struct delivery *delivery)
{
	const char *first = NULL;
	size_t count = 0;
	struct stat file;

	EACH_ENTRY (entry, &delivery->returned)
		if (entry->type == ENTRY_DELETED &&
		    fstatat(delivery->directory_fd, entry->path, &file, AT_SYMLINK_NOFOLLOW) == 0 && count++ == 0)
			first = entry->path;
	if (count)
		cli_message("warning: %s has deleted %zu file%s that you still have, such as %s; %s deletes nothing, "
			    "so use %s to get exactly its files",
		    TASK_ID(delivery->ended), count, plural((long long)count), first,
		    delivery->is_foreign ? "a task that you have not submitted from this directory" : "zkq get",
		    print_advice(delivery->is_foreign ? "'zkq get --directory=DIR'" : "a new --directory"));
}

/* ---- delivering ---- */

/* Plans and applies a delivery. *is_applied is false if nothing has changed, because of an error. */
static int
deliver(struct delivery *delivery, const char *place, bool is_done, json_t *names, bool *is_applied)
{
	int code = delivery_plan(delivery);

	*is_applied = false;
	if (code || (code = report_blocked(delivery, is_done)))
		return code;
	code = delivery_apply(delivery);
	bool has_changed = false, has_conflict = false;
	EACH_CHANGE (change, delivery) {
		has_changed |= change->is_done;
		has_conflict |= change->decision == DECISION_CONFLICT;
	}
	if (!has_changed && (code || has_conflict))
		return code ? code : report_blocked(delivery, is_done);
	*is_applied = true;
	EACH_CHANGE (change, delivery) {
		const struct manifest_entry *entry = change->entry;

		if (entry->type == ENTRY_DELETED)
			state.deleted += change->is_done && change->local.type != ENTRY_DIRECTORY;
		else if (entry->type != ENTRY_DIRECTORY && (change->is_done || change->decision == DECISION_PRESENT))
			add_value(names, json_string_nocheck(entry->path));
		else if (change->is_done && change->local.type != ENTRY_DIRECTORY)
			add_to_set(&state.created, entry->path);
		if (delivery->is_foreign && change->is_done && change->local.type == ENTRY_DELETED)
			add_to_set(&state.created, entry->path);
	}
	if (delivery->hidden)
		files_warn_about_hidden(delivery->hidden, "return");
	warn_about_modes(delivery);
	if (delivery->is_download)
		warn_about_deletions(delivery);
	const int left_out = report_left_out(delivery, place, is_done);
	return code ? code : left_out;
}

/* ---- zkq run and --follow ---- */

/* Replaces each variable by its value in the task, or by a wildcard if only the worker knows that. */
static char *
expand_pattern(const json_t *task, const char *pattern)
{
	char *text = xstrdup("");

	for (const char *start, *end; get_bool(task, "expand_variables") && (start = strstr(pattern, TASK_REFERENCE)) &&
	     (end = strchr(start, '}'));
	     pattern = end + 1) {
		const char *name = start + strlen(TASK_REFERENCE);
		const char *value =
		    json_string_value(json_object_getn(json_object_get(task, "env"), name, (size_t)(end - name)));
		char *longer = xasprintf("%s%.*s%s", text, (int)(start - pattern), pattern,
		    value && !strstr(value, TASK_REFERENCE) ? value : "*");

		free(text);
		text = longer;
	}
	char *whole = xasprintf("%s%s", text, pattern);

	free(text);
	return whole;
}

/* Returns the fields that describe sent files as a borrowed object, which all members with these files share. */
static json_t *
find_files(const json_t *task)
{
	json_auto_t *files = copy_members(json_object(), task, "files_base64 files_digest inputs");
	json_auto_t *identity = copy_members(json_object(), files,
	    get_string(files, "files_digest") ? "files_digest" : "files_base64 inputs");
	char *key = xcheck(json_dumps(identity, JSON_COMPACT));

	if (!state.files)
		state.files = json_object();
	json_t *found = json_object_get(state.files, key);
	if (!found)
		found = put_value(state.files, key, json_incref(files));
	if (!state.sent)
		state.sent = json_object();
	json_object_set(state.sent, key, found);
	free(key);
	return found;
}

/* Records the tasks outside its job from which a task receives files. */
static void
add_senders(const json_t *task, const char *field)
{
	EACH_ITEM (item, json_object_get(task, field)) {
		const char *text = json_is_string(item) ? json_string_value(item) : "";
		char *id = xstrndup(text, strcspn(text, "/["));

		state.receives_from_outside = true;
		state.has_foreign_sender |= permit_get_start(id).tv_sec == 0;
		free(id);
	}
}

json_t *
returned_expect(const json_t *task, const json_t *shared)
{
	json_t *files = find_files(get_bool(task, "job_files") ? shared : task);
	json_auto_t *dependencies = copy_members(json_object(), task, DEPENDENCY_FIELDS);

	add_senders(task, "receive");
	add_senders(task, "receive_each");
	if (!state.own_files)
		state.own_files = json_array();
	add_value(state.own_files, copy_members(json_object(), task, "send_each send_each_base64"));
	if (json_array_size(json_object_get(task, "return")) == 0 || get_bool(task, "intermediate"))
		return NULL;
	json_t *expected =
	    copy_members(json_object(), task, "script_returns send_each send_each_base64 excluded share");

	EACH_ITEM (item, json_object_get(task, "return")) {
		if (!json_is_string(item))
			continue;
		char *pattern = expand_pattern(task, json_string_value(item));

		snapshot_add(pattern);
		add_string(ensure_array(expected, "return"), pattern);
		free(pattern);
	}
	put_value(expected, "files", json_incref(files));
	put_bool(expected, "has_predecessor", json_object_size(dependencies) > 0);
	return expected;
}

void
returned_keep(const json_t *ended, bool is_corrected)
{
	struct kept_member *member = xcalloc(1, sizeof *member);

	history_mark_task(get_string_or(ended, "id", ""), member->mark);
	member->submitted = permit_get_start(get_string(ended, "job_id"));
	/* For a scheduled run, or a retry from another client, only the clock of the cluster is left. */
	if (member->submitted.tv_sec == 0)
		member->submitted.tv_sec = get_time(ended, "submitted") / 1000;
	member->is_corrected = is_corrected;
	HASH_ADD_STR(state.kept, mark, member);
}

static const struct kept_member *
find_kept(const char *mark)
{
	struct kept_member *member;

	HASH_FIND_STR(state.kept, mark, member);
	return member;
}

/* Finds the entries that an earlier try has made. A stage that has run again can pass those on, too. */
static void
mark_kept_entries(struct delivery *delivery)
{
	char mark[HISTORY_MARK_LEN + 1];

	history_mark_task(get_string_or(delivery->ended, "id", ""), mark);
	const struct kept_member *sender = find_kept(mark);

	EACH_ENTRY (entry, &delivery->returned) {
		const struct kept_member *maker = sender ? sender : find_kept(history_get_last_mark(entry));

		if (!maker)
			continue;
		delivery->changes[entry - delivery->returned.entries].submitted = &maker->submitted;
		/* The correction may be older than this file, which must not hide it from make. */
		if (maker->is_corrected && entry->history && compare_times(entry->mtime, maker->submitted) > 0)
			entry->mtime = maker->submitted;
	}
}

/* path is or is below a .git. */
static bool
is_repository_excluded(const struct delivery *delivery, const char *path)
{
	for (size_t len = strcspn(path, "/");; len += 1 + strcspn(path + len + 1, "/")) {
		char *top = xstrndup(path, len);
		const bool is_repository = confine_is_protected(top, false);
		const bool is_excluded = path_is_excluded(delivery->excludes, top);

		free(top);
		if (is_repository || !path[len])
			return is_excluded;
	}
}

/* An excluded path is written only if a pattern that is itself excluded, such as build/app or *.o, asks for it. */
static bool
is_skipped(const struct delivery *delivery, const char *path)
{
	bool is_requested = false;

	if (!path_is_excluded(delivery->excludes, path) || manifest_find(&delivery->sent, path))
		return false;
	/* A repository needs all of its files, even that of a branch with the name "build". */
	if (confine_is_protected(path, false) && !is_repository_excluded(delivery, path))
		return false;
	EACH_ITEM (item, delivery->patterns) {
		char *pattern = path_normalize(json_string_value(item));

		if (pattern[0] && return_pattern_covers(pattern, path))
			is_requested |= path_is_excluded(delivery->excludes, pattern) ||
			    contains_string(delivery->excludes, pattern);
		free(pattern);
	}
	return !is_requested;
}

/* This comes after the submission has saved the inputs, which the files of all members would make too large. */
static void
add_own_files_to_inputs(void)
{
	EACH_ITEM (task, state.own_files) {
		EACH_ITEM (path, json_object_get(task, "send_each"))
			if (json_is_string(path))
				local_inputs_add(json_string_value(path));
		if (json_object_get(task, "send_each_base64"))
			local_inputs_add("."); /* as for any name that is not UTF-8, more than necessary */
	}
	json_array_clear(state.own_files);
}

/* Writing a file also creates its directories, which need not be part of the result. */
static bool
writes_to_input(const char *path)
{
	char *created = xstrdup(path);
	bool found = local_inputs_contain(created);

	for (char *slash = strrchr(created, '/'); slash && !found; slash = strrchr(created, '/')) {
		*slash = '\0';
		found = local_inputs_contain(created) && access(created, F_OK) != 0;
	}
	free(created);
	return found;
}

static bool
changes_inputs(const struct delivery *delivery)
{
	add_own_files_to_inputs();
	EACH_CHANGE (change, delivery) {
		const struct manifest_entry *entry = change->entry;
		const struct versions versions = { .sent = manifest_find(&delivery->sent, entry->path),
			.returned = entry,
			.is_from_here = delivery->is_from_here };

		if (change->decision == DECISION_SKIP || rule_is_unchanged(&versions))
			continue;
		if (history_has_base(entry) || writes_to_input(entry->path))
			return true;
	}
	return false;
}

/* Compares an entry with that of an earlier member. The local directory shows whether their modes conflict. */
static void
order_change(struct change *change)
{
	const struct manifest_entry *entry = change->entry;
	int source;
	const struct manifest_entry *other = manifest_merge_find(&state.chosen, entry->path, &source);

	if (other && (entry->type != ENTRY_DIRECTORY || other->type != ENTRY_DIRECTORY)) {
		const enum entry_order order = manifest_merge_order(entry, other);

		change->earlier = other;
		change->decision = order == ORDER_CONFLICT ? DECISION_COLLISION : DECISION_KEEP;
		change->is_decided = order != ORDER_NEWER || manifest_same(entry, other);
	}
}

/* The user expects something from each pattern, and would otherwise go on with the files of an earlier run. */
static void
check_skipped_pattern(struct delivery *delivery, const char *pattern)
{
	struct change *skipped = NULL;

	EACH_CHANGE (change, delivery) {
		if (change->entry->type == ENTRY_DIRECTORY || !return_pattern_covers(pattern, change->entry->path))
			continue;
		if (change->decision != DECISION_SKIP)
			return;
		skipped = change;
	}
	if (skipped && !return_pattern_names(pattern, ""))
		skipped->decision = DECISION_EXCLUDED;
}

static void
prepare_changes(struct delivery *delivery)
{
	mark_kept_entries(delivery);
	EACH_CHANGE (change, delivery) {
		if (change->entry->type != ENTRY_DELETED && is_skipped(delivery, change->entry->path)) {
			change->decision = DECISION_SKIP;
			change->is_decided = true;
		} else {
			order_change(change);
		}
	}
	EACH_ITEM (pattern, delivery->patterns)
		check_skipped_pattern(delivery, json_string_value(pattern));
}

/* A directory stands for its contents. */
static void
record_skipped(const struct delivery *delivery)
{
	const char *last = NULL;

	EACH_CHANGE (change, delivery) {
		if (change->decision != DECISION_SKIP || (last && path_is_within(change->entry->path, last)))
			continue;
		last = change->entry->path;
		path_list_add(&state.skipped, last);
	}
}

static void
record_for_edits(const struct delivery *delivery)
{
	EACH_CHANGE (change, delivery) {
		const struct manifest_entry *entry = change->entry;

		if (change->is_done && entry->type == ENTRY_FILE)
			edits_add_written(entry->path);
		else if (change->decision == DECISION_PRESENT)
			edits_add_returned(entry->path);
	}
}

static void
record_delivery(const struct delivery *delivery, const json_t *ended)
{
	const int source = add_source(TASK_ID(delivery->ended));

	EACH_ITEM (pattern, json_object_get(json_object_get(ended, "return_spec"), "return"))
		if (json_is_string(pattern))
			add_to_set(&state.patterns, json_string_value(pattern));
	if (!state.excludes)
		state.excludes = json_array();
	EACH_ITEM (pattern, delivery->excludes)
		if (json_is_string(pattern) && !contains_string(state.excludes, json_string_value(pattern)))
			json_array_append(state.excludes, pattern);
	EACH_ENTRY (entry, &delivery->sent) {
		const struct manifest_entry *returned = manifest_find(&delivery->returned, entry->path);

		if (!returned || returned->type != ENTRY_DELETED)
			add_to_set(&state.known, entry->path);
	}
	EACH_CHANGE (change, delivery) {
		const struct manifest_entry *entry = change->entry;

		if (change->decision == DECISION_SKIP)
			continue;
		if (entry->type != ENTRY_DELETED || change->decision >= DECISION_CONFLICT)
			add_to_set(&state.known, entry->path);
		if (entry->history && change->decision < DECISION_CONFLICT)
			add_version(&state.chosen, entry, source);
	}
	record_skipped(delivery);
	if (!delivery->is_foreign)
		record_for_edits(delivery);
}

static int
write_back(struct delivery *delivery, const json_t *expected, const struct write_back *options, json_t *names)
{
	bool is_applied = false;

	if (load_result(delivery->ended, delivery) != 0)
		return RETURNED_UNREADABLE;
	if (!delivery->is_foreign && fetch_sent(options->queue, expected, &delivery->sent) != 0)
		return RETURNED_UNREADABLE;
	prepare_changes(delivery);
	if (options->spares_inputs && !delivery->is_foreign && changes_inputs(delivery))
		return RETURNED_POSTPONED;

	int code = files_open_directory(".", NULL, &delivery->directory_fd);

	if (code == 0)
		code = deliver(delivery, ".", true, names, &is_applied);
	if (is_applied)
		record_delivery(delivery, delivery->ended);
	return code;
}

int
returned_write_back(const json_t *ended, const json_t *expected, const struct write_back *options, json_t *names)
{
	const bool is_foreign = options->is_foreign && !settings.trust_file;
	struct delivery delivery = { .directory_fd = -1,
		.excludes = json_object_get(expected, "excluded"),
		.shared = json_object_get(expected, "share"),
		.is_download = is_foreign,
		.is_foreign = is_foreign,
		.ended = ended,
		.is_from_here = !is_foreign && !state.has_foreign_sender,
		.has_own_bases = !state.receives_from_outside,
		.has_predecessor = get_bool(expected, "has_predecessor"),
		.lacks_output = options->lacks_output };

	set_patterns(&delivery, expected);
	const int code = write_back(&delivery, expected, options, names);

	free_delivery(&delivery);
	return code;
}

struct remaining {
	bool spares_top; /* the pattern says nothing about the other files of the current directory */
	struct path_list paths;
};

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
	if ((remaining->spares_top && !strchr(path, '/')) || is_kept_local(path))
		return false;
	char *shown = xasprintf("%s%s", path, S_ISDIR(file->st_mode) ? "/" : "");

	path_list_add(&remaining->paths, shown);
	free(shown);
	add_to_set(&state.known, path);
	return false;
}

static void
warn_about_remaining(void)
{
	struct remaining remaining = { 0 };
	const char *pattern;
	const json_t *value;
	int wildcards = 0;

	json_object_foreach (state.patterns, pattern, value) {
		remaining.spares_top = pattern[0] == '*';
		if (!strpbrk(pattern, "*?[") || ++wildcards <= WILDCARDS_MAX)
			walk_pattern(pattern, check_remaining, &remaining);
	}
	const size_t count = path_list_count(&remaining.paths);

	if (count)
		cli_message("warning: %zu local file%s among the returned ones, but %s not part of the result: %s; "
			    "check for leftovers from an earlier run",
		    count, count == 1 ? " remains" : "s remain", count == 1 ? "is" : "are", remaining.paths.text);
	path_list_clear(&remaining.paths);
}

/* The files of all stages count, because the result may depend on any of them. */
static void
find_edits(const char *queue)
{
	const char *key;
	const json_t *files;

	json_object_foreach (state.sent, key, files) {
		struct manifest sent = { 0 };
		int source;

		if (files_load_sent(queue, files, &sent) == 0) {
			EACH_ENTRY (entry, &sent)
				if (!manifest_merge_find(&state.chosen, entry->path, &source))
					edits_compare(entry);
		}
		manifest_free(&sent);
	}
}

void
returned_finish(const char *queue)
{
	if (state.deleted)
		cli_message("deleted %zu file%s", state.deleted, plural((long long)state.deleted));
	if (path_list_count(&state.skipped) > 0)
		cli_message("excluded, and therefore not written: %s; to receive such a path, name it with --return",
		    state.skipped.text);
	warn_about_remaining();
	if (edits_has_written())
		find_edits(queue);
	edits_finish(snapshot_get_start());

	state.deleted = 0;
	state.receives_from_outside = false;
	state.has_foreign_sender = false;
	path_list_clear(&state.skipped);
	json_object_clear(state.patterns);
	json_object_clear(state.sent);
}

/* ---- zkq get ---- */

static int
fail_merge(const struct manifest_report *report)
{
	return cli_fail(EXIT_NO, "Conflict", NULL, true,
	    "%s and %s: %s, so nothing was written; add --directory='DIR/{}' to give each member its own directory",
	    get_source_id(state.chosen.conflict[0]), get_source_id(state.chosen.conflict[1]), report->message);
}

int
returned_merge(const json_t *ended)
{
	struct manifest_report report = { 0 };
	struct manifest returned = { 0 };

	state.chosen.submitted_ms = get_time(ended, "submitted");
	/* returned_download() reports a result that cannot be read. */
	if (!ended)
		manifest_merge_finish(&state.chosen, &report);
	else if (fetch_returned(ended, &returned, true) == 0)
		manifest_merge_add(&state.chosen, &returned, add_source(TASK_ID(ended)), &report);
	manifest_free(&returned);
	return report.status == MANIFEST_OK ? 0 : fail_merge(&report);
}

/* Leaves out the versions of which another member has a newer one. Its directories may be needed for other files. */
static void
choose_versions(struct delivery *delivery)
{
	EACH_CHANGE (change, delivery) {
		struct manifest_entry *entry = &delivery->returned.entries[change - delivery->changes];
		int source;
		const struct manifest_entry *chosen = manifest_merge_find(&state.chosen, entry->path, &source);

		if (chosen && entry->type == ENTRY_DIRECTORY && chosen->type == ENTRY_DIRECTORY)
			entry->mode = chosen->mode;
		else
			change->is_decided = chosen && strcmp(get_source_id(source), TASK_ID(delivery->ended)) != 0;
	}
}

/* Returns whether a download goes to the directory from which the task was submitted, and if so, loads its inputs. */
static bool
load_submission(const json_t *ended, const char *place)
{
	const char *id = get_string_or(ended, "job_id", get_string(ended, "id"));
	char *relative = path_relative_to(".", place);
	const bool is_current = relative && !relative[0];

	free(relative);
	if (!is_current)
		return false;
	const struct timespec submitted = permit_get_start(id);

	if (submitted.tv_sec == 0)
		return false;
	if (state.submitted.tv_sec == 0 || compare_times(submitted, state.submitted) < 0) {
		state.submitted = submitted;
		permit_load_inputs(id);
	}
	return true;
}

int
returned_download(const json_t *ended, const struct download *options, json_t *names)
{
	const bool is_done = has_string(ended, "state", "done");
	struct delivery delivery = { .directory_fd = -1,
		.is_nested = options->subdirectory != NULL,
		.is_download = true,
		.force = options->force && is_done };
	char *place = xasprintf("%s/%s", options->directory, options->subdirectory ? options->subdirectory : "");
	bool is_applied = false;
	int code = files_open_directory(options->directory, options->subdirectory, &delivery.directory_fd);

	delivery.is_from_here = load_submission(ended, place);
	delivery.spares_inputs = options->spares_inputs && delivery.is_from_here;
	set_patterns(&delivery, json_object_get(ended, "return_spec"));
	if (code == 0 && (code = load_result(ended, &delivery)) == 0) {
		choose_versions(&delivery);
		code = deliver(&delivery, place, is_done, names, &is_applied);
	}
	if (is_applied && delivery.is_from_here)
		record_for_edits(&delivery);
	free_delivery(&delivery);
	free(place);
	return code;
}

void
returned_finish_downloads(void)
{
	edits_finish(state.submitted);
}
