/* SPDX-License-Identifier: Apache-2.0 */
/*
 * member_names.c: the names come from the table in the "lineage" of a job's entry. Unlike the stored stages, that table
 * is complete in a retry, in a large job, and after a success.
 *
 * call->jobs caches "id", "name", "stages" and "layers" under the job_lookup_key() of each job. An empty object there
 * stands for a job that could not be read, so that its other members do not cause the same reads again.
 */
#include "config.h"

#include "lib/reader/member_names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "codec/json_defaults.h"
#include "codec/json_numbers.h"
#include "definition/text/inherited.h"
#include "lib/reader/locate.h"

/* Looking up the job of a member costs a request for each later segment if that job has ended. */
#define JOBS_LOADED_MAX 100
#define STAGES_SHOWN 12 /* in an error message */
/* The reason that core/tree/task.c gives. The leader does not know the names. */
#define SKIPPED_FORMAT "member %7u of its job%n"

/* ---- reading the stages ---- */

/*
 * A row without a label is named after its task, or else after its numbers. The name of a task need not be unique, or
 * fit the notation JOB/STAGE. uses counts the rows for each name.
 */
static bool
has_own_name(const json_t *row, const json_t *uses)
{
	const char *name = get_string_or(row, "stage", "");

	/* Even a label may be forged, and commands are proposed with the name in single quotes. */
	if (!*name || strpbrk(name, "/[],'"))
		return false;
	if (get_bool(row, "labeled"))
		return true;
	return get_count(uses, name) == 1 && numbers_count(name) == 0;
}

json_t *
names_make_stages(const json_t *entry)
{
	const json_t *table = member_table_of(entry);
	json_auto_t *uses = json_object();
	json_t *stages = json_array();

	if (json_array_size(table) == 1 && !get_bool(json_array_get(table, 0), "labeled"))
		return stages;
	EACH_ITEM (row, table)
		add_int(uses, get_string_or(row, "stage", ""), 1);
	EACH_ITEM (row, table) {
		json_t *stage = add_value(stages, copy_members(json_object(), row, "offset"));
		const char *numbers = get_string_or(row, "numbers", "");

		if (has_own_name(row, uses))
			put_string(stage, "name", get_string(row, "stage"));
		put_int(stage, "size", numbers_count(numbers));
		if (get_count(stage, "size") > 1)
			put_int(stage, "offset", get_int(row, "offset", 0));
		put_int(stage, "first", atoi(numbers));
		for (struct number_range range; numbers_read(&numbers, &range);)
			put_int(stage, "last", range.last);
	}
	return stages;
}

static void
on_entry(void *entry, const struct zk_reply *reply)
{
	if (!has_record(reply))
		return;
	json_auto_t *record = parse_json_bytes(reply->record.bytes.data, reply->record.bytes.len, JSON_ALLOW_NUL, NULL);
	const char *key = reply->tag == TAG_HISTORY ? "task_excerpt" : "task";

	*(json_t **)entry = json_incref(reply->node.kind == NODE_RESULT ? json_object_get(record, key) : record);
}

/* Leaves *found NULL if the entry is missing, or has just moved to its result. */
static int
read_entry(struct zkq_call *call, const struct task_id *id, json_t **found)
{
	struct location entry = { .id = *id };
	const int error = locate_tasks(call, &entry, 1, REC_BYTES, on_entry, found);

	if (error != ZKQ_OK || entry.place != LOCATION_LIVE)
		return error;

	plan_get(&call->plan, 0, 0, node_task(id->queue, id->seg, &entry.name), REC_BYTES, false);
	return call_read(call, on_entry, found);
}

const json_t *
names_find(const struct zkq_call *call, const struct task_id *id)
{
	char key[ID_MAX + 1];

	return json_object_get(json_object_get(call->jobs, job_lookup_key(id, key)), "stages");
}

const char *
names_find_job_name(const struct zkq_call *call, const struct task_id *id)
{
	char key[ID_MAX + 1];

	return get_string(json_object_get(call->jobs, job_lookup_key(id, key)), "name");
}

/*
 * A schedule from before 2.0 may have --here, and its runs do not record which variables come from that. --here always
 * gives a directory and PATH.
 */
static bool
may_inherit_all(const json_t *definition)
{
	return get_string(definition, "schedule") && task_has_old_defaults(definition) &&
	    get_string(definition, "cwd") && get_string(json_object_get(definition, "env"), "PATH");
}

void
names_describe_inherited(const struct zkq_call *call, const struct task_id *member, json_t *task)
{
	const json_t *definition = json_object_get(task, "task");
	json_auto_t *layers = NULL;
	char key[ID_MAX + 1];

	if (may_inherit_all(definition))
		layers = json_pack("[{sO}]", "inherited_env", json_object_get(definition, "env"));
	else if (member)
		layers =
		    json_incref(json_object_get(json_object_get(call->jobs, job_lookup_key(member, key)), "layers"));
	else
		layers = inherited_list_layers(definition);
	json_object_set_new(task, "inherited_variables", inherited_list_names(definition, layers));
}

/* Returns the new element of call->jobs for a job or member. */
static json_t *
remember_job(struct zkq_call *call, const struct task_id *id)
{
	char key[ID_MAX + 1];

	if (!call->jobs)
		call->jobs = json_object();
	return put_value(call->jobs, job_lookup_key(id, key), json_object());
}

int
names_load(struct zkq_call *call, const struct job_info *job, const json_t **stages)
{
	json_auto_t *found = NULL;

	*stages = names_find(call, &job->id);
	if (*stages)
		return ZKQ_OK;
	int error = read_entry(call, &job->id, &found);

	/* An entry moves to its result only once, so the second read finds it. */
	if (error == ZKQ_OK && !found)
		error = read_entry(call, &job->id, &found);
	if (error != ZKQ_OK)
		return error;

	json_t *known = remember_job(call, &job->id);

	put_string(known, "id", job->name);
	put_string(known, "name", get_string(found, "name"));
	put_value(known, "layers", inherited_list_layers(found));
	*stages = put_value(known, "stages", names_make_stages(found));
	call->json_bytes += estimate_memory(known);
	return ZKQ_OK;
}

const char *
names_load_for_member(struct zkq_call *call, const struct task_id *id)
{
	struct job_info job = { 0 };
	const json_t *stages;
	char key[ID_MAX + 1];

	if (!token_is_member(id->token, NULL, NULL))
		return NULL;
	job_lookup_key(id, key);
	if (!json_object_get(call->jobs, key) && json_object_size(call->jobs) < JOBS_LOADED_MAX) {
		remember_job(call, id);
		if (job_read_of_member(call, id, &job) == ZKQ_OK)
			names_load(call, &job, &stages);
		job_info_free(&job);
	}
	return get_string(json_object_get(call->jobs, key), "id");
}

/* ---- from numbers to names ---- */

static const json_t *
find_stage(const json_t *stages, uint32_t number)
{
	EACH_ITEM (stage, stages)
		if (number <= get_count(stage, "last"))
			return number >= get_count(stage, "first") ? stage : NULL;
	return NULL;
}

const char *
names_format(struct arena *arena, const json_t *stages, uint32_t number)
{
	const json_t *stage = find_stage(stages, number);
	const char *name = get_string(stage, "name");

	if (stages && json_array_size(stages) == 0)
		return arena_printf(arena, "[%u]", number);
	if (!name || !json_object_get(stage, "offset"))
		return arena_string(arena, name);
	return arena_printf(arena, "%s[%u]", name, number - (uint32_t)get_count(stage, "offset"));
}

/* Adds shift to the numbers, and returns those that then lie between first and last, or NULL if none does. */
static const char *
shift_numbers(struct arena *arena, const char *numbers, int64_t shift, int64_t first, int64_t last)
{
	struct number_list list = { 0 };

	for (struct number_range range; numbers_read(&numbers, &range);) {
		const int64_t from = MAX(range.first + shift, first);
		const int64_t to = MIN(range.last + shift, last);

		if (from > to)
			continue;
		if (range.step == 1) {
			numbers_add(arena, &list, (uint32_t)from, (uint32_t)to);
			continue;
		}
		for (int64_t number = range.first + shift; number <= to; number += range.step)
			if (number >= from)
				numbers_add(arena, &list, (uint32_t)number, (uint32_t)number);
	}
	return list.text;
}

static int
compare_ranges(const void *a, const void *b)
{
	const struct number_range *one = a;
	const struct number_range *other = b;

	return (one->first > other->first) - (one->first < other->first);
}

/*
 * Returns the union of ranges without steps as an ascending list, or NULL if there are none. The conditions of a member
 * come in any order, and may overlap.
 */
static const char *
merge_ranges(struct arena *arena, const char *numbers)
{
	struct number_range *ranges = arena_alloc(arena, (strlen(numbers) / strlen("1,") + 2) * sizeof *ranges);
	struct number_list list = { 0 };
	size_t count = 0;

	while (numbers_read(&numbers, &ranges[count]))
		count++;
	qsort(ranges, count, sizeof *ranges, compare_ranges);

	for (size_t i = 0; i < count; i++) {
		const uint32_t first = list.text ? MAX(ranges[i].first, list.last + 1) : ranges[i].first;

		if (first <= ranges[i].last)
			numbers_add(arena, &list, first, ranges[i].last);
	}
	return list.text;
}

const char *
names_format_set(struct arena *arena, const json_t *stages, const char *numbers)
{
	const char *text = NULL;

	if (!numbers)
		return NULL;

	EACH_ITEM (stage, stages) {
		const char *name = get_string(stage, "name");
		const int64_t offset = name ? (uint32_t)get_count(stage, "offset") : 0;
		const int64_t first = get_count(stage, "first") - offset;
		const int64_t last = get_count(stage, "last") - offset;
		const char *indexes = shift_numbers(arena, numbers, -offset, first, last);

		if (!indexes)
			continue;
		if (!name)
			name = arena_printf(arena, "_%s", indexes);
		else if (numbers_count(indexes) < get_count(stage, "size"))
			name = arena_printf(arena, "%s[%s]", name, indexes);
		text = text ? arena_printf(arena, "%s, %s", text, name) : arena_string(arena, name);
	}
	return text ? text : numbers;
}

/* Replaces the number of the failed member in the reason of a skipped one by its name. */
static void
name_failed_member(struct arena *arena, const json_t *stages, json_t *task)
{
	const char *reason = get_string_or(task, "reason", "");
	unsigned failed;
	int len = 0;

	if (sscanf(reason, SKIPPED_FORMAT, &failed, &len) != 1 || len == 0)
		return;
	const char *name = names_format(arena, stages, failed);

	if (name)
		put_format(task, "reason", "%s%s", name, reason + len);
}

void
names_describe(const json_t *stages, json_t *task)
{
	struct arena arena = { 0 };

	if (!stages || !json_object_get(task, "member") || get_string(task, "member_name"))
		return;
	put_string(task, "member_name", names_format(&arena, stages, (uint32_t)get_count(task, "member")));
	put_string(task, "needs",
	    names_format_set(&arena, stages, merge_ranges(&arena, get_string_or(task, "needs", ""))));
	put_string(task, "needs_any",
	    names_format_set(&arena, stages, merge_ranges(&arena, get_string_or(task, "needs_any", ""))));
	if (has_string(task, "state", "skipped"))
		name_failed_member(&arena, stages, task);
	arena_free(&arena);
}

/* ---- from names to numbers ---- */

/* Returns the message for a problem, followed by the names that the user can choose from. */
static const char *
list_stages(struct arena *arena, const char *problem, const json_t *stages)
{
	const char *text = problem;
	int count = 0;

	EACH_ITEM (stage, stages) {
		const char *name = get_string(stage, "name");

		if (!name)
			continue;
		if (count == STAGES_SHOWN)
			return arena_printf(arena, "%s, ...", text);
		text = arena_printf(arena, "%s%s%s", text, count ? ", " : "; its stages are ", name);
		count++;
	}

	if (count == 0)
		return arena_printf(arena, "%s; its stages have no labels, so use the ids of its members", problem);
	return text;
}

/* indexes is NULL for the whole stage. */
static const char *
select_in_stage(struct arena *arena, const json_t *stage, const char *indexes, const char **numbers)
{
	const long long first = get_count(stage, "first");
	const long long last = get_count(stage, "last");
	const long long offset = (uint32_t)get_count(stage, "offset");

	if (indexes && !json_object_get(stage, "offset"))
		return "this stage is not an array; leave out the brackets";
	*numbers = shift_numbers(arena, indexes ? indexes : ALL_NUMBERS, offset, first, last);
	if (*numbers)
		return NULL;
	return arena_printf(arena, "the stage has no such member; its indexes are from %lld to %lld", first - offset,
	    last - offset);
}

const char *
names_parse(struct arena *arena, const json_t *stages, const char *text, const char **numbers)
{
	const char *brackets = strchrnul(text, '[');
	const char *indexes = NULL;

	if (*brackets && strcmp(brackets, "[*]") != 0) {
		indexes = arena_copy(arena, brackets + 1, strcspn(brackets + 1, "]"));
		if (strlen(indexes) + strlen("[]") != strlen(brackets) || numbers_count(indexes) == 0)
			return "invalid members; expected [17], ascending ranges such as [1-3,7], or [*]";
	}

	*numbers = indexes;
	const bool is_pipeline = json_array_size(stages) > 0;

	if (*text != '/') {
		if (is_pipeline && indexes)
			return list_stages(arena, "a member of a pipeline is JOB/STAGE or JOB/STAGE[INDEX]", stages);
		return NULL;
	}

	if (!is_pipeline)
		return "the job is not a pipeline; name its members as JOB[INDEX]";

	const char *name = arena_copy(arena, text + 1, (size_t)(brackets - text - 1));

	EACH_ITEM (stage, stages)
		if (has_string(stage, "name", name))
			return select_in_stage(arena, stage, indexes, numbers);
	return list_stages(arena, "the job has no such stage", stages);
}
