/* SPDX-License-Identifier: Apache-2.0 */
/*
 * graph.c: orders the tasks of a job so that each comes after those that it waits for, numbers them, and replaces
 * labels by member numbers. Tasks keep their order unless a dependency moves them forward.
 */
#include "config.h"

#include "lib/methods/job/graph.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "core/model/numbers.h"
#include "core/util/alloc.h"
#include "lib/methods/store/input.h"
#include "lib/methods/task/submit.h"

#define LABEL_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-."
#define LABEL_BYTES_MAX 64
#define CYCLE_SHOWN 20 /* labels of a cycle in the error message */

struct vertex {
	json_t *given;
	enum {
		VERTEX_NEW,
		VERTEX_OPEN, /* the vertex is on the current path of the search */
		VERTEX_NUMBERED,
	} state;
	size_t edge;           /* the next of its dependencies to visit */
	struct vertex *parent; /* on the path: the task that waits for it */
	uint32_t first, last;  /* the numbers of its members */
};

struct graph {
	struct zkq_call *call;
	json_t *defaults, *stages, *shared;
	json_t *labels; /* the position of each labeled task */
	struct vertex *vertices;
	size_t count;
	int64_t last; /* the highest number so far, or -1 */
};

static int __attribute__((format(printf, 3, 4)))
reject(const struct graph *graph, const struct vertex *vertex, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	char *why = xvasprintf(format, list);
	va_end(list);
	put_int(graph->call->error, "index", vertex - graph->vertices);
	const int error = submit_reject(graph->call, why);
	free(why);
	return error;
}

/* ---- labels ---- */

static bool
looks_like_id(const char *text)
{
	struct task_id id;

	return id_parse(text, &id) || strchr(text, '[');
}

/* Returns the task that an element of "after" names, or NULL if it is no label. */
static struct vertex *
find_label(const struct graph *graph, const json_t *name)
{
	const json_t *position = json_is_string(name) ? json_object_get(graph->labels, json_string_value(name)) : NULL;

	return position ? &graph->vertices[json_integer_value(position)] : NULL;
}

static int
add_label(struct graph *graph, struct vertex *vertex)
{
	const char *label = get_string(vertex->given, "label");

	if (!json_is_object(vertex->given))
		return reject(graph, vertex, "not a JSON object");
	if (!label)
		return ZKQ_OK;
	if (!*label || label[strspn(label, LABEL_CHARACTERS)] || strlen(label) > LABEL_BYTES_MAX ||
	    looks_like_id(label))
		return reject(graph, vertex, "label: must be 1 to 64 letters, digits, '_', '-' or '.', and not an id");
	if (json_object_get(graph->labels, label))
		return reject(graph, vertex, "label: an earlier task already has the label %s", label);
	put_int(graph->labels, label, vertex - graph->vertices);
	return ZKQ_OK;
}

static int
check_dependencies(const struct graph *graph, const struct vertex *vertex, const char *key)
{
	const json_t *names = json_object_get(vertex->given, key);

	if (names && !json_is_array(names) && !json_is_null(names))
		return reject(graph, vertex, "%s: must be an array of labels or ids, such as [\"extract\"]", key);
	if (json_array_size(names) && get_bool(vertex->given, "final") && strcmp(key, "after_any") != 0)
		return reject(graph, vertex, "%s: a final task runs in any case, so it can only have after_any", key);
	EACH_ITEM (name, names) {
		const struct vertex *source = find_label(graph, name);
		const char *text = json_string_value(name);

		if (!source && text && !looks_like_id(text))
			return reject(graph, vertex, "%s: '%s' is neither the label of a task in this job nor an id",
			    key, text);
		if (source && strcmp(key, "after_fail") == 0)
			return reject(graph, vertex,
			    "after_fail: takes only ids; to handle a failure of %s, use on_fail or a final task", text);
		if (source && get_bool(source->given, "final") && !get_bool(vertex->given, "final"))
			return reject(graph, vertex,
			    "%s: cannot wait for %s, which is final and so runs after all others", key, text);
	}
	return ZKQ_OK;
}

static int
check_task(const struct graph *graph, const struct vertex *vertex)
{
	static const char *const keys[] = { "after", "after_any", "after_fail" };
	const json_t *array = json_object_get(vertex->given, "array"), *items = json_object_get(vertex->given, "items");
	int error = ZKQ_OK;

	if (json_object_get(vertex->given, "needs") || json_object_get(vertex->given, "needs_any"))
		return reject(graph, vertex, "needs: is set by zkq; use after or after_any with labels");
	if (array && items)
		return reject(graph, vertex, "array: cannot be combined with items");
	if (array && (!json_is_string(array) || numbers_count(json_string_value(array)) == 0))
		return reject(graph, vertex,
		    "array: must be ascending numbers and ranges up to 9999999, such as \"1,5-9,20-100:5\"");
	if (items && json_array_size(items) == 0)
		return reject(graph, vertex, "items: must be an array that is not empty");
	for (size_t i = 0; error == ZKQ_OK && i < sizeof keys / sizeof *keys; i++)
		error = check_dependencies(graph, vertex, keys[i]);
	return error;
}

/* ---- stages ---- */

/* Removes the defaults that would contradict a field of the task. */
static void
drop_replaced_defaults(json_t *task, const json_t *given)
{
	static const char *const groups[][5] = {
		{ "argv", "argv_base64", "noop", "script" },
		{ "start_at", "start_in" },
	};

	for (size_t i = 0; i < sizeof groups / sizeof *groups; i++) {
		bool replaced = false;

		for (const char *const *key = groups[i]; *key; key++)
			replaced |= json_object_get(given, *key) != NULL;
		for (const char *const *key = groups[i]; replaced && *key; key++)
			json_object_del(task, *key);
	}
}

/* Returns a new array with the elements of both values. Any other value than an array counts as one element. */
static json_t *
join_names(json_t *first, json_t *second)
{
	json_t *names = json_is_array(first) ? json_copy(first) : json_pack("[O]", first);

	(json_is_array(second) ? json_array_extend : json_array_append)(names, second);
	return names;
}

/*
 * Returns a new task. Objects such as env and limits are merged by name, and so are secrets and mutex, which add to
 * those two. The files of the defaults are stored once, in shared.
 */
static json_t *
apply_defaults(const struct graph *graph, json_t *given)
{
	json_t *task = xcheck(graph->defaults ? json_copy(graph->defaults) : json_object());
	const char *key;
	json_t *value;

	if (inputs_include(given, INPUT_ARCHIVE)) {
		inputs_move(task, INPUT_ARCHIVE, NULL);
	} else if (inputs_include(task, INPUT_ARCHIVE)) {
		inputs_move(task, INPUT_ARCHIVE, graph->shared);
		put_bool(task, "job_files", true);
	}
	if (inputs_include(given, INPUT_STDIN))
		inputs_move(task, INPUT_STDIN, NULL);
	drop_replaced_defaults(task, given);
	if (get_bool(given, "final"))
		json_object_del(task, "start_by");
	put_string(task, "name", get_string(given, "label"));
	json_object_foreach (given, key, value) {
		json_t *base = json_object_get(task, key);

		if (json_is_object(base) && json_is_object(value))
			json_object_update(put_value(task, key, json_copy(base)), value);
		else if (json_is_array(value) && strcmp(key, "inputs") == 0)
			inputs_append(task, value);
		else if (base && !json_is_null(base) && !json_is_null(value) && has_word("secrets mutex", key))
			put_value(task, key, join_names(base, value));
		else
			put_value(task, key, json_incref(value));
	}
	json_object_del(task, "array");
	json_object_del(task, "items");
	return task;
}

static int
compare_ranges(const void *a, const void *b)
{
	return (int)((const struct number_range *)a)->first - (int)((const struct number_range *)b)->first;
}

/* Moves the labels in the field "key" to the field "needs_key", as numbers. Ids stay. */
static void
replace_labels(const struct graph *graph, json_t *task, const char *key, const char *needs_key)
{
	json_t *names = json_object_get(task, key), *name;
	struct number_list needs = { 0 };
	size_t i, count = 0;

	if (!json_is_array(names))
		return;
	struct number_range *ranges = xcalloc(json_array_size(names), sizeof *ranges);
	json_t *ids = json_array();
	json_array_foreach (names, i, name) {
		const struct vertex *source = find_label(graph, name);

		if (source)
			ranges[count++] = (struct number_range){ source->first, source->last, 1 };
		else
			add_value(ids, json_incref(name));
	}
	qsort(ranges, count, sizeof *ranges, compare_ranges);
	for (i = 0; i < count; i++)
		if (i == 0 || ranges[i].first != ranges[i - 1].first)
			numbers_add(&graph->call->arena, &needs, ranges[i].first, ranges[i].last);
	put_string(task, needs_key, needs.text);
	if (json_array_size(put_value(task, key, ids)) == 0)
		json_object_del(task, key);
	free(ranges);
}

/* Returns the indices plus offset, as a new string. */
static json_t *
shift_indices(const char *indices, uint32_t offset, struct vertex *vertex)
{
	struct number_range range;
	char *text;
	size_t size;
	FILE *out = xcheck(open_memstream(&text, &size));

	while (*indices && numbers_read(&indices, &range)) {
		vertex->last = range.last + offset;
		fprintf(out, "%u", range.first + offset);
		if (range.last > range.first)
			fprintf(out, range.step > 1 ? "-%u:%u" : "-%u", vertex->last, range.step);
		fputs(*indices ? "," : "", out);
	}
	if (fclose(out) != 0)
		out_of_memory();
	json_t *numbers = json_string(text);
	free(text);
	return numbers;
}

/*
 * Adds the stage for a task, and numbers its members. The numbers are the task's array indices, or 1 to N, shifted up
 * if necessary so that they lie above those of all earlier stages.
 */
static int
add_stage(struct graph *graph, struct vertex *vertex)
{
	json_t *items = json_object_get(vertex->given, "items"), *stage = add_value(graph->stages, json_object());
	const char *array = get_string(vertex->given, "array");
	char range[32];

	assert(vertex->state == VERTEX_OPEN);
	snprintf(range, sizeof range, "1-%zu", items ? json_array_size(items) : 1);
	const int64_t first_index = array ? atoi(array) : 1;
	const uint32_t offset = first_index > graph->last ? 0 : (uint32_t)(graph->last + 1 - first_index);
	put_value(stage, "numbers", shift_indices(array ? array : range, offset, vertex));
	if (vertex->last > MEMBER_NUMBER_MAX || json_array_size(items) > MEMBER_NUMBER_MAX)
		return reject(graph, vertex, "the members of the job would have numbers above %d", MEMBER_NUMBER_MAX);
	vertex->first = (uint32_t)first_index + offset;
	vertex->state = VERTEX_NUMBERED;
	graph->last = vertex->last;
	put_int(stage, "index", vertex - graph->vertices);
	json_t *task = put_value(stage, "task", apply_defaults(graph, vertex->given));
	replace_labels(graph, task, "after", "needs");
	replace_labels(graph, task, "after_any", "needs_any");
	if (array || items) {
		put_bool(stage, "expand", true);
		put_int(stage, "offset", offset);
	}
	if (items)
		put_value(stage, "items", json_incref(items));
	graph->call->json_bytes += estimate_memory(stage);
	return call_check_memory(graph->call);
}

/* ---- the order ---- */

/* Returns the next task that the vertex waits for and that has no numbers yet, or NULL. */
static struct vertex *
next_dependency(const struct graph *graph, struct vertex *vertex)
{
	const json_t *after = json_object_get(vertex->given, "after");
	const json_t *after_any = json_object_get(vertex->given, "after_any");
	const size_t split = json_array_size(after);

	while (vertex->edge < split + json_array_size(after_any)) {
		const size_t i = vertex->edge++;
		struct vertex *source =
		    find_label(graph, i < split ? json_array_get(after, i) : json_array_get(after_any, i - split));

		if (source && source->state != VERTEX_NUMBERED)
			return source;
	}
	return NULL;
}

/* vertex waits for source, which is earlier on the path. The arrows point in the order of execution. */
static int
reject_cycle(const struct graph *graph, const struct vertex *vertex, const struct vertex *source)
{
	const char *start = get_string(source->given, "label"), *path = start;
	const struct vertex *at = vertex;

	assert(source->state == VERTEX_OPEN && start);
	for (int shown = 0; at != source && shown < CYCLE_SHOWN; at = at->parent, shown++)
		path = arena_printf(&graph->call->arena, "%s -> %s", path, get_string(at->given, "label"));
	return reject(graph, vertex, "after: these tasks wait for each other in a cycle: %s -> %s%s", path,
	    at == source ? "" : "... -> ", start);
}

/* A depth-first search without recursion, because a chain may be as long as the job. */
static int
add_with_dependencies(struct graph *graph, struct vertex *vertex)
{
	int error = ZKQ_OK;

	while (vertex && error == ZKQ_OK) {
		vertex->state = VERTEX_OPEN;
		struct vertex *source = next_dependency(graph, vertex);

		if (source && source->state == VERTEX_OPEN)
			return reject_cycle(graph, vertex, source);
		if (source)
			source->parent = vertex;
		else
			error = add_stage(graph, vertex);
		vertex = source ? source : vertex->parent;
	}
	return error;
}

static int
add_stages(struct graph *graph)
{
	int error = ZKQ_OK;

	for (size_t i = 0; error == ZKQ_OK && i < graph->count; i++)
		error = add_label(graph, &graph->vertices[i]);
	for (size_t i = 0; error == ZKQ_OK && i < graph->count; i++)
		error = check_task(graph, &graph->vertices[i]);
	for (int final = 0; final <= 1; final++)
		for (size_t i = 0; error == ZKQ_OK && i < graph->count; i++) {
			struct vertex *vertex = &graph->vertices[i];

			if (vertex->state == VERTEX_NEW && get_bool(vertex->given, "final") == final)
				error = add_with_dependencies(graph, vertex);
		}
	return error;
}

/* The size is part of each task, so that it stays the same in a retry, which has fewer members. */
static void
add_job_size(json_t *stages)
{
	int64_t size = 0;

	EACH_ITEM (stage, stages)
		size += numbers_count(get_string(stage, "numbers"));
	EACH_ITEM (stage, stages)
		put_int(json_object_get(stage, "task"), "job_size", size);
}

int
graph_number(struct zkq_call *call, json_t *job)
{
	const json_t *tasks = json_object_get(job, "tasks");
	struct graph graph = {
		.call = call, .defaults = json_object_get(job, "defaults"), .count = json_array_size(tasks), .last = -1
	};

	if (graph.defaults && !json_is_object(graph.defaults))
		return submit_reject(call, "defaults: must be an object");
	graph.stages = put_value(job, "stages", json_array());
	graph.shared = put_value(job, "shared", json_object());
	graph.labels = json_object();
	graph.vertices = xcalloc(graph.count, sizeof *graph.vertices);
	for (size_t i = 0; i < graph.count; i++)
		graph.vertices[i].given = json_array_get(tasks, i);
	const int error = add_stages(&graph);
	if (error == ZKQ_OK)
		add_job_size(graph.stages);
	free(graph.vertices);
	json_decref(graph.labels);
	json_object_del(job, "defaults");
	json_object_del(job, "tasks");
	return error;
}
