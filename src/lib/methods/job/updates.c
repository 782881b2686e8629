/* SPDX-License-Identifier: Apache-2.0 */
/*
 * updates.c: compares what a stage is sent with the patterns of the stages that run before it; see updates.h.
 */
#include "config.h"

#include "lib/methods/job/updates.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "core/model/numbers.h"
#include "core/util/alloc.h"
#include "lib/methods/job/graph.h"
#include "lib/methods/job/sent_paths.h"
#include "lib/methods/store/input.h"
#include "lib/methods/task/submit.h"
#include "lib/reader/sources.h"

#define FILE_FIELDS "files_base64 inputs job_files"

/* Which members of an earlier stage may return what one member of a later stage is sent. */
enum reach {
	REACH_UNKNOWN,
	REACH_NONE,
	REACH_COUNTERPART, /* only the one with the same index */
	REACH_ANY,
};

struct step {
	const json_t *stage;
	json_t *task;
	uint32_t first; /* the number of its first member */
	const char *needs, *needs_any;
	bool returns_files, is_final;
	bool sends_top;       /* it is sent "." */
	bool is_written_back; /* no stage receives it, so its files go to the user's directory */
	enum reach reach;     /* with search.sent */
	uint64_t wide; /* bit N is set if pattern N of a member covers a path of search.sent, and others beside it */
	/* Its relation to the stage whose sources are being searched: */
	bool is_earlier;
	bool is_paired;   /* receive_each leads to it, directly or not */
	bool is_received; /* it is a source already */
};

struct search {
	struct zkq_call *call;
	const char *queue;
	const json_t *shared;
	struct step *steps; /* in the order of their numbers */
	size_t count;
	struct sent_paths sent;
	json_t *sent_fields; /* the FILE_FIELDS of any task for which sent is valid; NULL if members have own files */
};

/* ---- the earlier stages ---- */

/* Returns the first stage whose members have at least this number, or the end of the stages. */
static struct step *
find_step(const struct search *search, uint32_t number)
{
	size_t low = 0, high = search->count;

	while (low < high) {
		const size_t middle = (low + high) / 2;

		if (search->steps[middle].first < number)
			low = middle + 1;
		else
			high = middle;
	}
	return &search->steps[low];
}

static void
mark_needed(const struct search *search, const char *needs)
{
	struct number_range range;

	while (needs && numbers_read(&needs, &range))
		for (struct step *step = find_step(search, range.first), *end = find_step(search, range.last + 1);
		     step < end; step++)
			step->is_earlier = true;
}

static void
mark_sources(const struct search *search, const struct step *receiver, bool is_direct)
{
	EACH_ITEM (entry, json_object_get(receiver->task, "receive_stages")) {
		struct step *source = find_step(search, (uint32_t)atol(get_string(entry, "numbers")));

		if (source >= receiver || get_bool(entry, "sent_only"))
			continue;
		source->is_paired |= json_object_get(entry, "offset") != NULL;
		source->is_received |= is_direct;
	}
}

/* Sets the relation of all stages before this one. Returns whether one that is no source yet returns files. */
static bool
mark_earlier(const struct search *search, struct step *later)
{
	bool found = false;

	for (struct step *step = search->steps; step < later; step++) {
		step->is_earlier = later->is_final && !step->is_final;
		step->is_paired = step->is_received = false;
	}

	mark_needed(search, later->needs);
	mark_needed(search, later->needs_any);
	mark_sources(search, later, true);
	for (struct step *step = later; step-- > search->steps;) {
		if (!step->is_earlier)
			continue;
		mark_needed(search, step->needs);
		mark_needed(search, step->needs_any);
		if (step->is_paired)
			mark_sources(search, step, false);
		found |= step->returns_files && !step->is_received;
	}
	return found;
}

/* ---- the paths ---- */

static bool
has_placeholder(const json_t *paths)
{
	EACH_ITEM (path, paths)
		if (strchr(json_string_value(path), '{'))
			return true;
	return false;
}

/* In a definition that is read again, null stands for the item that the member had. */
static bool
has_unknown_items(const struct step *step)
{
	EACH_ITEM (item, json_object_get(step->stage, "items"))
		if (json_is_null(item))
			return true;
	return false;
}

/* Calls visit for the members of a stage, with only these fields. Unless expand is set, one stands for all. */
static void
visit_members(const struct step *step, const char *fields, bool expand, job_spec_fn *visit, void *context)
{
	json_auto_t *stage = json_pack("{ss s{s[s]}}", "numbers", "1", "task", "argv", "true");

	copy_members(json_object_get(stage, "task"), step->task, fields);
	if (expand)
		copy_members(stage, step->stage, "numbers expand offset items");
	job_stage_visit_specs(stage, visit, context);
}

static bool
add_member_paths(void *context, struct arena *scratch, uint32_t number, const struct task_spec *spec)
{
	struct search *search = context;

	(void)scratch, (void)number;
	for (const char *const *path = spec->send_each; path && *path; path++)
		sent_paths_add(&search->sent, *path, spec->has_index ? spec->index : OWNER_ANY);
	return call_yield(search->call) == ZKQ_OK;
}

/* Makes search->sent describe a stage. Most stages have the files of the previous one, and need no second look. */
static int
load_sent(struct search *search, const struct step *step)
{
	struct zkq_call *call = search->call;
	const json_t *holder = inputs_include(step->task, INPUT_ARCHIVE) ? step->task : search->shared;
	const bool has_own_paths =
	    json_object_get(step->task, "send_each") || json_object_get(step->task, "send_each_base64");
	json_auto_t *fields = copy_members(json_object(), step->task, FILE_FIELDS);
	const uint64_t bytes_before = call->json_bytes;
	struct manifest manifest = { 0 };
	int error = ZKQ_OK;

	if (!has_own_paths && json_equal(fields, search->sent_fields))
		return ZKQ_OK;
	json_decref(search->sent_fields);
	search->sent_fields = has_own_paths ? NULL : json_incref(fields);
	sent_paths_clear(&search->sent);
	for (size_t i = 0; i < search->count; i++)
		search->steps[i].reach = REACH_UNKNOWN;

	/* A dry run has not uploaded the list, and may have no cluster. */
	if (!json_object_get(holder, "inputs") || !(call->reads || get_bool(call->request, "dry_run")))
		error = sent_load(call, search->queue, holder, &manifest);
	sent_paths_add_common(&search->sent, &manifest);
	manifest_free(&manifest);
	call->json_bytes = bytes_before;

	if (has_own_paths)
		visit_members(step, "send_each send_each_base64", true, add_member_paths, search);
	return error;
}

static_assert(RETURN_PATTERNS_MAX <= 64, "step.wide has a bit for each pattern");

struct comparison {
	const struct search *search;
	struct step *earlier;
};

/* Updates the reach and the wide patterns of the earlier stage. */
static bool
compare_member(void *context, struct arena *scratch, uint32_t number, const struct task_spec *spec)
{
	const struct comparison *comparison = context;
	const struct sent_paths *sent = &comparison->search->sent;
	struct step *earlier = comparison->earlier;

	(void)scratch, (void)number;
	for (int i = 0; spec->returns[i]; i++) {
		const int owner =
		    earlier->reach == REACH_ANY ? OWNER_ANY : sent_paths_find_owner(sent, spec->returns[i]);

		if (owner == OWNER_NONE)
			continue;
		earlier->reach = spec->has_index && owner == spec->index ? REACH_COUNTERPART : REACH_ANY;
		if (!(earlier->wide >> i & 1) && sent_paths_are_exceeded(sent, spec->returns[i]))
			earlier->wide |= UINT64_C(1) << i;
	}
	return call_yield(comparison->search->call) == ZKQ_OK;
}

/* Pairs keep the requests of two arrays linear in their size. */
static enum reach
find_reach(const struct search *search, struct step *earlier, const struct step *later)
{
	if (earlier->reach == REACH_UNKNOWN) {
		const bool expand = has_placeholder(json_object_get(earlier->task, "return"));
		const bool is_unknown =
		    (expand && has_unknown_items(earlier)) || (!search->sent_fields && has_unknown_items(later));

		earlier->reach = is_unknown ? REACH_ANY : REACH_NONE;
		earlier->wide = is_unknown ? UINT64_MAX : 0;
		if (!is_unknown)
			visit_members(earlier, "return", expand, compare_member,
			    &(struct comparison){ search, earlier });
	}

	if (earlier->reach != REACH_NONE && earlier->is_paired)
		return REACH_COUNTERPART;
	if (earlier->reach == REACH_COUNTERPART && !graph_has_same_indexes(later->stage, earlier->stage))
		return REACH_ANY;
	return earlier->reach;
}

/* ---- the sources ---- */

/* "optional" lets a worker that does not know "sent_only" start the task, whatever has become of the source. */
static json_t *
add_entry(json_t *task)
{
	json_t *entries = json_object_get(task, "receive_stages");

	entries = put_value(task, "receive_stages", entries ? json_copy(entries) : json_array());
	return add_value(entries, json_pack("{sb sb}", "sent_only", true, "optional", true));
}

/* Returns a new string with the pattern, or with the directory above its first replacement string or variable. */
static json_t *
make_constant(const char *pattern)
{
	const char *brace = strchr(pattern, '{');

	if (!brace)
		return json_string(pattern);

	const char *slash = memrchr(pattern, '/', (size_t)(brace - pattern));
	return slash ? json_stringn(pattern, (size_t)(slash - pattern)) : json_string(".");
}

/*
 * Adds to a set the patterns of a stage that match a sent path, and others beside it. If "gzip a" is returned by ".",
 * the deletion of "a" must not arrive without "a.gz". The set does not grow with the number of members.
 */
static void
add_wide_patterns(const struct step *step, uint64_t wide, json_t *patterns)
{
	EACH_ITEM (item, json_object_get(step->task, "return")) {
		json_auto_t *pattern = make_constant(json_string_value(item));

		if ((wide >> item_index & 1) && !contains_string(patterns, json_string_value(pattern)))
			json_array_append(patterns, pattern);
	}
}

/* One entry stands for all stages that are needed whole, so that a task can follow thousands. */
static int
add_sources(struct search *search, const struct step *later)
{
	struct arena arena = { 0 };
	struct number_list whole = { 0 };
	json_auto_t *patterns = json_array();
	json_t *entry = NULL;

	for (struct step *step = search->steps; step < later; step++) {
		if (!step->is_earlier || !step->returns_files || step->is_received)
			continue;

		/* Other new files are intermediate results, which no run would send with ".". */
		const bool is_in_top = later->sends_top && step->is_written_back;
		const enum reach reach = is_in_top ? REACH_ANY : find_reach(search, step, later);

		if (reach != REACH_NONE)
			add_wide_patterns(step, is_in_top ? UINT64_MAX : step->wide, patterns);
		if (reach == REACH_COUNTERPART)
			copy_members(entry = add_entry(later->task), step->stage, "numbers offset");
		if (reach == REACH_ANY)
			EACH_NUMBER (number, get_string(step->stage, "numbers"))
				numbers_add(&arena, &whole, number, number);
	}
	if (whole.text)
		put_string(entry = add_entry(later->task), "numbers", whole.text);
	if (json_array_size(patterns) > 0)
		json_object_set(entry, "also", patterns);
	arena_free(&arena);

	if (graph_count_sources(later->task) <= SOURCES_MAX)
		return call_check(search->call);
	copy_members(search->call->error, later->stage, "index");
	return submit_reject(search->call,
	    arena_printf(&search->call->arena,
		"send: more than %d earlier tasks may change what this stage is sent; do not send it the files that "
		"they return, or the directories of those",
		SOURCES_MAX));
}

static bool
is_sent_files(const struct step *step)
{
	return !get_bool(step->task, "noop") &&
	    (get_bool(step->task, "job_files") || inputs_include(step->task, INPUT_ARCHIVE));
}

static void
mark_received(const struct search *search, const json_t *receiver)
{
	EACH_ITEM (entry, json_object_get(receiver, "receive_stages"))
		if (!get_bool(entry, "sent_only"))
			find_step(search, (uint32_t)atol(get_string(entry, "numbers")))->is_written_back = false;
}

int
updates_add_sources(struct zkq_call *call, const char *queue, const json_t *job)
{
	const json_t *stages = json_object_get(job, "stages");
	struct search search = { .call = call, .queue = queue, .shared = json_object_get(job, "shared") };
	bool is_any_returned = false;
	int error = ZKQ_OK;

	search.steps = xcalloc(json_array_size(stages) + 1, sizeof *search.steps);
	EACH_ITEM (stage, stages) {
		json_t *task = json_object_get(stage, "task");

		search.steps[search.count++] = (struct step){ .stage = stage,
			.task = task,
			.first = (uint32_t)atol(get_string(stage, "numbers")),
			.needs = get_string(task, "needs"),
			.needs_any = get_string(task, "needs_any"),
			.returns_files = get_element(task, "return", 0) != NULL,
			.is_final = get_bool(task, "final"),
			.sends_top = get_bool(json_object_get(task, "lineage"), "sends_top"),
			.is_written_back = !json_is_false(json_object_get(task, "write_back")) };
		mark_received(&search, task);
	}

	for (struct step *step = search.steps; error == ZKQ_OK && step < search.steps + search.count; step++) {
		const bool waits = step->needs || step->needs_any || step->is_final;

		if (is_any_returned && waits && is_sent_files(step) && mark_earlier(&search, step)) {
			error = load_sent(&search, step);
			if (error == ZKQ_OK)
				error = add_sources(&search, step);
		}
		if (error == ZKQ_OK)
			error = call_yield(call);
		is_any_returned |= step->returns_files;
	}

	sent_paths_clear(&search.sent);
	json_decref(search.sent_fields);
	free(search.steps);
	return error;
}
