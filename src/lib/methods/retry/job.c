/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.c: builds the job that continues an ended job.
 *
 * The new job is made of the stages of the old one or of a correction, and the numbers of the members to repeat. That
 * works after retention has removed results of members. The result of a large job lacks its first stages. Unless the
 * file store has them, each of their unsuccessful members becomes a stage of its own, made from the task in its result.
 */
#include "config.h"

#include "lib/methods/retry/job.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "codec/signature.h"
#include "core/util/alloc.h"
#include "lib/methods/job/lineage.h"
#include "lib/methods/job/submit.h"
#include "lib/methods/retry/correction.h"
#include "lib/methods/retry/lost_files.h"
#include "lib/methods/retry/order.h"
#include "lib/methods/task/dismiss.h"
#include "lib/methods/task/receive.h"
#include "lib/reader/locate.h"
#include "lib/reader/member_names.h"
#include "lib/reader/retry_key.h"

#define SLICE_SIZE 250      /* results that are read together */
#define NAMES_MAX 100       /* stages that an item offers for "from" */
#define INDEXES_SHOWN 60    /* bytes of a list of changed members */
#define KEPT_BYTES_MAX 1024 /* a longer list of kept members is recorded as their whole stage */
#define INVALID_MESSAGE "its stored stages are invalid; submit it again"
#define SUCCEEDED_MESSAGE "it has succeeded; to repeat a stage and all that depends on it, add --from=STAGE"

/* What the new job does with a member. */
enum action {
	MEMBER_OMIT, /* its earlier success still counts */
	MEMBER_RUN,
	MEMBER_LEAVE_OUT, /* it has not succeeded, but is not selected */
	MEMBER_SKIP,      /* it needs a member that is left out */
};

struct rebuild {
	struct zkq_call *call;
	struct retry_set *set;
	const struct retry_task *old;
	const json_t *request; /* NULL if the job is retried only as a dependent */
	const char *key;       /* see retry_set_signing_key() */
	bool is_corrected;
	struct job_info job;
	json_t *next;   /* the entry, "shared" and "stages" of the new job, at first with all members */
	json_t *stored; /* the stages whose definitions are known; "stages" may have recreated ones before them */
	uint32_t first_stored; /* the lowest number in the stored stages */
	/* By member number: */
	uint8_t *states;  /* the end state of an unsuccessful member, or 0 */
	uint8_t *changed; /* the bits of lineage_compare() */
	bool *was_kept;   /* an earlier retry has kept its result although it had changed */
	uint8_t *actions; /* enum action */
	struct number_list left_out;
	/* While results are read: */
	struct location slice[SLICE_SIZE];
	json_t *slice_stages[SLICE_SIZE];
	int slice_count, error;
};

static json_t *
get_stages(const struct rebuild *rebuild)
{
	return json_object_get(rebuild->next, "stages");
}

static json_t *
get_shared(const struct rebuild *rebuild)
{
	return json_object_get(rebuild->next, "shared");
}

static json_t *
get_table(const struct rebuild *rebuild)
{
	return json_object_get(json_object_get(rebuild->next, "lineage"), "digests");
}

/* Returns the names of a set of members, which may be NULL, in the arena of the call. */
static const char *
name_members(const struct rebuild *rebuild, const char *numbers)
{
	json_auto_t *stages = names_make_stages(rebuild->next);

	return names_format_set(&rebuild->call->arena, stages, numbers);
}

static const char *
name_member(const struct rebuild *rebuild, uint32_t number)
{
	return name_members(rebuild, arena_printf(&rebuild->call->arena, "%u", number));
}

/* Returns whether the stored stages are all stages of the job. */
static bool
has_all_stages(const struct rebuild *rebuild)
{
	const char *numbers = get_string(json_array_get(get_table(rebuild), 0), "numbers");

	return numbers && rebuild->first_stored == (uint32_t)atoi(numbers);
}

/* ---- reading the old job ---- */

static void
on_member_result(void *context, const struct zk_reply *reply)
{
	struct rebuild *rebuild = context;
	const struct task_id *id = &rebuild->slice[reply->arg].id;
	const struct rec_result *result = &reply->record.result;
	uint32_t number;

	if (!has_record(reply) || result->outcome.state == STATE_DONE || !token_is_member(id->token, NULL, &number))
		return;
	rebuild->states[number] = (uint8_t)result->outcome.state;
	if (number >= rebuild->first_stored || !result->task || rebuild->error != ZKQ_OK)
		return;
	if (rebuild->key && !signature_verify_task(rebuild->key, id, result->task)) {
		rebuild->error =
		    call_fail(rebuild->call, ZKQ_EINVAL, "member %s: " UNSIGNED_MESSAGE, name_member(rebuild, number));
		return;
	}
	struct arena arena = { 0 };
	json_auto_t *task = parse_json(task_text_of_result(&arena, result), 0, NULL);

	arena_free(&arena);
	if (!json_is_object(task))
		return;
	if (result->priority >= 0)
		put_int(task, "priority", result->priority);
	if (result->held)
		put_bool(task, "hold", true);
	rebuild->slice_stages[reply->arg] = json_pack("{sO so}", "task", task, "numbers", json_sprintf("%u", number));
}

static int
read_slice(struct rebuild *rebuild)
{
	const int error =
	    locate_tasks(rebuild->call, rebuild->slice, rebuild->slice_count, REC_RESULT, on_member_result, rebuild);

	for (int i = 0; i < rebuild->slice_count; i++)
		if (rebuild->slice_stages[i])
			add_value(get_stages(rebuild), rebuild->slice_stages[i]);
	rebuild->slice_count = 0;
	return error == ZKQ_OK ? rebuild->error : error;
}

static int
add_to_slice(void *context, const struct task_id *id)
{
	struct rebuild *rebuild = context;

	rebuild->slice_stages[rebuild->slice_count] = NULL;
	rebuild->slice[rebuild->slice_count++] = (struct location){ .id = *id };
	return rebuild->slice_count == SLICE_SIZE ? read_slice(rebuild) : ZKQ_OK;
}

/* Returns how many of the unsuccessful members are in none of the stages, or have an unknown number. */
static int
count_missing(const struct rebuild *rebuild, const json_t *stages)
{
	int missing = rebuild->job.summary->size - rebuild->job.summary->counts[STATE_DONE];

	EACH_ITEM (stage, stages)
		EACH_NUMBER (number, get_string(stage, "numbers"))
			missing -= rebuild->states[number] != 0;
	return missing;
}

/* Reads the results of the unsuccessful members. */
static int
read_members(struct rebuild *rebuild)
{
	json_auto_t *selector =
	    json_pack("{so}", "states", split_list("failed,timeout,lost,expired,cancelled,skipped"));
	const struct filter filter = filter_parse(selector, SELECT_ALL);
	struct member_search search = {
		.job = &rebuild->job, .filter = &filter, .each = add_to_slice, .context = rebuild
	};
	const int error = job_members(rebuild->call, &search);

	return error == ZKQ_OK ? read_slice(rebuild) : error;
}

/* Takes ownership of stages. */
static void
set_stored(struct rebuild *rebuild, json_t *stages)
{
	const char *first = get_string(json_array_get(stages, 0), "numbers");

	json_decref(rebuild->stored);
	rebuild->stored = stages;
	rebuild->first_stored = first ? (uint32_t)atoi(first) : UINT32_MAX;
}

/* Returns whether the "numbers" of the rows are valid, ascend throughout, and are few enough for one job. */
static bool
has_valid_numbers(const json_t *rows)
{
	uint32_t total = 0, lowest = 0;

	EACH_ITEM (row, rows) {
		const char *numbers = get_string_or(row, "numbers", "");
		const uint32_t count = numbers_count(numbers);

		total += count;
		if (count == 0 || total > JOB_SIZE_MAX)
			return false;
		EACH_NUMBER (number, numbers) {
			if (number < lowest)
				return false;
			lowest = number + 1;
		}
	}
	return true;
}

static bool
is_absent_or_valid(const char *numbers)
{
	return !numbers || numbers_count(numbers) > 0;
}

/* A submitter can forge all of these lists. The loops over them do not yield, and rely on their order. */
static int
check_numbers(const struct rebuild *rebuild)
{
	const json_t *kept = json_object_get(json_object_get(rebuild->next, "lineage"), "kept");

	if (has_valid_numbers(rebuild->stored) && has_valid_numbers(get_table(rebuild)) && has_valid_numbers(kept) &&
	    is_absent_or_valid(get_string(get_shared(rebuild), "left_out")) &&
	    is_absent_or_valid(get_string(get_shared(rebuild), "unstored_after_any")))
		return ZKQ_OK;
	return call_fail(rebuild->call, ZKQ_EINVAL, INVALID_MESSAGE);
}

static int
read_stages(struct rebuild *rebuild)
{
	const struct rec_job_data *data = &rebuild->job.summary->data;
	json_t *lineage = lineage_edit(rebuild->next), *loaded;

	if (rebuild->key && !signature_verify_job(rebuild->key, &rebuild->old->id, data))
		return call_fail(rebuild->call, ZKQ_EINVAL, UNSIGNED_MESSAGE);
	put_value(rebuild->next, "shared",
	    xcheck(parse_json(data->shared ? data->shared : "{}", JSON_ALLOW_NUL, NULL)));
	put_value(rebuild->next, "stages", json_array());
	set_stored(rebuild, xcheck(parse_json(data->stages ? data->stages : "[]", JSON_ALLOW_NUL, NULL)));
	if ((loaded = lineage_load_stages(rebuild->call, rebuild->old->id.queue, lineage)))
		set_stored(rebuild, loaded);
	EACH_ITEM (stage, rebuild->stored)
		if (!json_is_object(json_object_get(stage, "task")))
			return call_fail(rebuild->call, ZKQ_EINVAL, INVALID_MESSAGE);
	int error = check_numbers(rebuild);

	if (error == ZKQ_OK && count_missing(rebuild, rebuild->stored))
		error = read_members(rebuild);
	json_array_extend(get_stages(rebuild), rebuild->stored);
	return error;
}

/* ---- corrections ---- */

/* Without all stages, the table cannot be computed again. Its sums for the tasks then match no later definition. */
static void
invalidate_table(struct rebuild *rebuild)
{
	EACH_ITEM (row, get_table(rebuild)) {
		json_object_del(row, "task");
		EACH_NUMBER (number, get_string(row, "numbers"))
			if (number < rebuild->first_stored)
				rebuild->changed[number] |= 1 << DIGEST_TASK;
	}
}

static int
replace_table(struct rebuild *rebuild, const struct digests *digests)
{
	const json_t *old = get_table(rebuild);
	json_auto_t *table = lineage_make_table(rebuild->stored, digests);

	if (!lineage_same_members(old, table))
		return call_fail(rebuild->call, ZKQ_EINVAL,
		    "the new definition has other stages, another order or another number of members than the old one; "
		    "submit it as a new job");
	/* The items that are unknown are those that the job had before. */
	EACH_ITEM (row, table)
		json_object_update_missing_new(row,
		    copy_members(json_object(), json_array_get(old, row_index), "items"));
	json_object_set(json_object_get(rebuild->next, "lineage"), "digests", table);
	return ZKQ_OK;
}

/* Applies the corrections, and finds the members whose definitions they change. */
static int
correct_job(struct rebuild *rebuild)
{
	struct zkq_call *call = rebuild->call;
	const char *queue = rebuild->old->id.queue;
	const bool is_whole = correction_is_whole(call, rebuild->old);
	struct digests old, new = { 0 };

	rebuild->is_corrected = is_whole || json_object_size(json_object_get(rebuild->request, "changes"));
	if (!rebuild->is_corrected)
		return ZKQ_OK;
	/* The table stands in for digests that cannot be computed. A successful job has lost its common files. */
	lineage_compute_digests(call, queue, rebuild->next, &old);
	json_object_clear(call->error);
	for (uint32_t number = 0; rebuild->old->result.outcome.state == STATE_DONE && number < old.count; number++)
		old.members[number][DIGEST_TASK] = 0;
	/* A schedule that was written by hand has no table. */
	if (!get_table(rebuild))
		put_value(lineage_edit(rebuild->next), "digests", lineage_make_table(get_stages(rebuild), &old));
	int error = correction_apply_to_job(call, rebuild->old, rebuild->next);

	if (error == ZKQ_OK && is_whole) {
		set_stored(rebuild, json_incref(get_stages(rebuild)));
		error = check_numbers(rebuild);
	}
	if (error == ZKQ_OK)
		error = lineage_compute_digests(call, queue, rebuild->next, &new);
	lineage_compare(get_table(rebuild), &old, &new, rebuild->changed);
	if (error == ZKQ_OK && (is_whole || has_all_stages(rebuild)))
		error = replace_table(rebuild, &new);
	else if (correction_affects_results(call))
		invalidate_table(rebuild);
	free(old.members);
	free(new.members);
	return error;
}

/* Missing members would count as done, and those that wait for them would start. */
static int
check_missing(const struct rebuild *rebuild)
{
	const struct rec_job *summary = rebuild->job.summary;
	const int missing = count_missing(rebuild, get_stages(rebuild));

	if (!missing)
		return ZKQ_OK;
	return call_fail(rebuild->call, ZKQ_EINVAL,
	    "the tasks of %d of its %d unsuccessful members are no longer stored; %s", missing,
	    summary->size - summary->counts[STATE_DONE],
	    summary->has_members ? "add --reread to read the definition again" : "submit them again");
}

/* ---- deciding what runs ---- */

static bool
is_final(const json_t *stage)
{
	return get_bool(json_object_get(stage, "task"), "final");
}

/* Returns whether a member in the field "needs" or "needs_any" of a stage has this action. */
static bool
waits_for(const struct rebuild *rebuild, const json_t *stage, const char *field, enum action action)
{
	const char *rest = get_string_or(json_object_get(stage, "task"), field, "");
	struct number_range range;

	while (*rest && numbers_read(&rest, &range))
		if (memchr(rebuild->actions + range.first, action, range.last - range.first + 1))
			return true;
	return false;
}

static bool
gets_new_input(const struct rebuild *rebuild, const json_t *stage)
{
	return is_final(stage) || waits_for(rebuild, stage, "needs", MEMBER_RUN) ||
	    waits_for(rebuild, stage, "needs_any", MEMBER_RUN);
}

static bool
is_selected(const struct rebuild *rebuild, uint32_t number)
{
	char text[sizeof "4294967295"];

	snprintf(text, sizeof text, "%u", number);
	return rebuild->states[number] && (!rebuild->old->members || get_bool(rebuild->old->members, text));
}

/* "from" also takes this name, because the label of a stage may have been generated. */
static const char *
get_task_name(const json_t *stage)
{
	return get_string_or(json_object_get(stage, "task"), "name", lineage_name_stage(stage));
}

static bool
is_start(const struct rebuild *rebuild, const json_t *stage)
{
	const json_t *from = json_object_get(rebuild->request, "from");

	return contains_string(from, lineage_name_stage(stage)) || contains_string(from, get_task_name(stage));
}

/* Checks that "from" names stored stages, and lists the names that it can take. */
static int
check_start(const struct rebuild *rebuild)
{
	json_auto_t *names = json_object();
	json_t *list = put_value(rebuild->old->details, "stage_names", json_array());

	EACH_ITEM (stage, rebuild->stored) {
		if (!get_bool(names, lineage_name_stage(stage)) && json_array_size(list) < NAMES_MAX)
			add_string(list, lineage_name_stage(stage));
		put_bool(names, lineage_name_stage(stage), true);
	}
	EACH_ITEM (stage, rebuild->stored)
		put_bool(names, get_task_name(stage), true);
	EACH_ITEM (name, json_object_get(rebuild->request, "from")) {
		const char *text = json_string_value(name);

		if (get_bool(names, text))
			continue;
		EACH_ITEM (row, get_table(rebuild))
			if (has_string(row, "stage", text) || (!get_string(row, "stage") && !has_all_stages(rebuild)))
				return call_fail(rebuild->call, ZKQ_EINVAL,
				    "stage %s cannot run again: " UNSTORED_MESSAGE, text);
		return call_fail(rebuild->call, ZKQ_EINVAL,
		    "it has no stage named '%s'; 'zkq show %s' lists the stages", text, rebuild->job.name);
	}
	return ZKQ_OK;
}

/* The stages must be visited in their order. Returns whether a member runs because the request names it. */
static bool
choose_actions(struct rebuild *rebuild, const json_t *stage)
{
	const bool start = is_start(rebuild, stage), whole = start || gets_new_input(rebuild, stage);
	const bool blocked =
	    waits_for(rebuild, stage, "needs", MEMBER_LEAVE_OUT) || waits_for(rebuild, stage, "needs", MEMBER_SKIP);
	bool named = start;

	EACH_NUMBER (number, get_string(stage, "numbers")) {
		uint8_t *action = &rebuild->actions[number];
		const bool selected = is_selected(rebuild, number) ||
		    (!rebuild->states[number] && rebuild->changed[number] &&
			get_bool(rebuild->request, "rerun_changed"));
		const bool was_behind_failure = rebuild->states[number] == STATE_SKIPPED && *action != MEMBER_LEAVE_OUT;

		named |= selected;
		if (whole || selected || was_behind_failure)
			*action = blocked ? MEMBER_SKIP : MEMBER_RUN;
		else if (rebuild->states[number])
			*action = MEMBER_LEAVE_OUT;
	}
	return named && !blocked;
}

/* Sets rebuild->left_out, and checks that the new job would obey the rules of the old one. */
static int
check_left_out(struct rebuild *rebuild)
{
	struct number_list *list = &rebuild->left_out;
	const int max_fails = rebuild->job.summary->max_fails;
	int failures = 0;

	EACH_ITEM (stage, get_stages(rebuild))
		EACH_NUMBER (number, get_string(stage, "numbers"))
			if (rebuild->actions[number] == MEMBER_LEAVE_OUT && (!list->text || number > list->last)) {
				numbers_add(&rebuild->call->arena, list, number, number);
				failures += task_state_is_failure(rebuild->states[number]);
			}
	if (list->len > MEMBER_LISTS_MAX || (max_fails >= 0 && failures > max_fails))
		return call_fail(rebuild->call, ZKQ_EINVAL,
		    "more of its failed members would be left out than %s; to retry them all: zkq retry %s",
		    list->len > MEMBER_LISTS_MAX ? "can be recorded" : "its --max-fails allows", rebuild->job.name);
	return ZKQ_OK;
}

/* Returns the first member that has succeeded and must run again, but whose stage is not stored; or -1. */
static int64_t
find_unstored_member(const struct rebuild *rebuild)
{
	const uint8_t *first_run = memchr(rebuild->actions, MEMBER_RUN, MEMBER_NUMBER_MAX + 1);

	if (has_all_stages(rebuild))
		return -1;
	EACH_NUMBER (number, get_string(get_shared(rebuild), "unstored_after_any"))
		if (rebuild->actions[number] == MEMBER_OMIT && rebuild->actions + number > first_run)
			return number;
	EACH_ITEM (row, get_bool(rebuild->request, "rerun_changed") ? get_table(rebuild) : NULL)
		EACH_NUMBER (number, get_string(row, "numbers"))
			if (rebuild->actions[number] == MEMBER_OMIT && rebuild->changed[number])
				return number;
	return -1;
}

/* The table has the digests of the present definition, also for the members that an earlier retry has kept. */
static void
read_kept(const struct rebuild *rebuild)
{
	EACH_ITEM (record, json_object_get(json_object_get(rebuild->next, "lineage"), "kept"))
		EACH_NUMBER (number, get_string(record, "numbers")) {
			rebuild->was_kept[number] = true;
			if (get_bool(rebuild->request, "rerun_changed"))
				rebuild->changed[number] |= 1 << DIGEST_TASK;
		}
}

static int
plan_members(struct rebuild *rebuild)
{
	bool any = false;

	read_kept(rebuild);
	EACH_NUMBER (number, get_string(get_shared(rebuild), "left_out"))
		rebuild->actions[number] = rebuild->states[number] ? MEMBER_LEAVE_OUT : MEMBER_OMIT;
	EACH_ITEM (stage, get_stages(rebuild))
		any |= choose_actions(rebuild, stage);
	if (!any && rebuild->old->result.outcome.state == STATE_DONE)
		return call_fail(rebuild->call, ZKQ_EINVAL, SUCCEEDED_MESSAGE);
	if (!any)
		return call_fail(rebuild->call, ZKQ_EINVAL,
		    "the selected members have succeeded, do not exist, or need members that have failed; retry the "
		    "whole job, with --from=STAGE to repeat a stage that has succeeded");
	const int64_t unstored = find_unstored_member(rebuild);

	if (unstored >= 0)
		return call_fail(rebuild->call, ZKQ_EINVAL, "member %s has to run again, but " UNSTORED_MESSAGE,
		    name_member(rebuild, (uint32_t)unstored));
	return check_left_out(rebuild);
}

/* ---- kept results ---- */

/* Describes the members in a row of the table that keep their results although they have changed. */
static void
find_changed(const struct rebuild *rebuild, const json_t *row, json_t *changed)
{
	struct number_list indexes = { 0 };
	int kept = 0, count = 0, parts = 0;

	EACH_NUMBER (number, get_string(row, "numbers")) {
		const uint32_t index = number - (uint32_t)get_count(row, "offset");

		kept += rebuild->actions[number] == MEMBER_OMIT;
		if (rebuild->actions[number] != MEMBER_OMIT || !rebuild->changed[number])
			continue;
		count++;
		parts |= rebuild->changed[number];
		if (indexes.len < INDEXES_SHOWN)
			numbers_add(&rebuild->call->arena, &indexes, index, index);
	}
	if (count == 0)
		return;
	json_t *entry = add_value(changed, copy_members(json_object(), row, "stage"));

	put_int(entry, "members", count);
	if (!(parts & 1 << DIGEST_TASK) || count < kept || !get_string(row, "stage"))
		put_format(entry, "indexes", "%s%s", indexes.text,
		    (int)numbers_count(indexes.text) < count ? ",..." : "");
	if (parts & 1 << DIGEST_ITEM)
		put_bool(entry, "items", true);
}

static int
refuse_changed(const struct rebuild *rebuild, json_t *changed)
{
	struct arena *arena = &rebuild->call->arena;
	const json_t *first = json_array_get(changed, 0);
	const size_t others = json_array_size(changed) - 1;
	const char *name = get_string_or(first, "stage", ""), *indexes = get_string(first, "indexes");

	json_object_set(rebuild->old->details, "changed", changed);
	return call_fail(rebuild->call, ZKQ_EINVAL,
	    "%s%s succeeded with %s; add --%s%s to run %s again, or --keep-results to keep the old results",
	    indexes ? arena_printf(arena, "%s[%s]", name, indexes) : arena_printf(arena, "stage %s", name),
	    others ? arena_printf(arena, " and %zu more stage%s", others, others > 1 ? "s" : "") : "",
	    get_bool(first, "items") ? "other items or files" : "another definition or other files",
	    indexes || others ? "rerun-changed" : "from=", indexes || others ? "" : name,
	    others || get_count(first, "members") > 1 ? "them" : "it");
}

/* Returns the members of a row that keep the result of another definition, in the arena of the call, or NULL. */
static const char *
list_outdated(const struct rebuild *rebuild, const json_t *row)
{
	struct number_list list = { 0 };

	EACH_NUMBER (number, get_string(row, "numbers")) {
		if (rebuild->actions[number] == MEMBER_OMIT && (rebuild->changed[number] || rebuild->was_kept[number]))
			numbers_add(&rebuild->call->arena, &list, number, number);
		if (list.len > KEPT_BYTES_MAX)
			return get_string(row, "numbers");
	}
	return list.text;
}

/* Refuses to keep the results of changed members unless the request says so, and records that choice in the job. */
static int
check_kept(const struct rebuild *rebuild)
{
	json_t *lineage = json_object_get(rebuild->next, "lineage");
	json_auto_t *changed = json_array(), *records = json_array();

	EACH_ITEM (row, get_table(rebuild)) {
		const size_t before = json_array_size(changed);
		const char *outdated = list_outdated(rebuild, row);

		if (!outdated)
			continue;
		find_changed(rebuild, row, changed);
		json_t *record = json_array_get(changed, before);

		if (record) {
			record = add_value(records, json_copy(record));
			put_string(record, "by", rebuild->call->by);
			put_time(record, "at", link_wall_ms());
			put_string(record, "numbers", outdated);
			continue;
		}
		EACH_ITEM (earlier, json_object_get(lineage, "kept"))
			if (strcmp(get_string_or(earlier, "stage", ""), get_string_or(row, "stage", "")) == 0 &&
			    json_is_object(earlier)) {
				put_string(add_value(records, json_copy(earlier)), "numbers", outdated);
				break;
			}
	}
	if (json_array_size(changed) && !get_bool(rebuild->request, "keep_results"))
		return refuse_changed(rebuild, changed);
	if (json_array_size(changed))
		json_object_set(rebuild->old->details, "kept", changed);
	json_object_del(lineage, "kept");
	if (json_array_size(records))
		json_object_set(lineage, "kept", records);
	return ZKQ_OK;
}

/* Returns the name of a final stage that has run, and so may have removed what the kept members left on a disk. */
static const char *
find_final_stage(const struct rebuild *rebuild)
{
	bool keeps = false;

	EACH_ITEM (row, get_table(rebuild))
		EACH_NUMBER (number, get_string(row, "numbers"))
			keeps |= rebuild->actions[number] == MEMBER_OMIT;
	EACH_ITEM (stage, keeps ? rebuild->stored : NULL)
		EACH_NUMBER (number, is_final(stage) ? get_string(stage, "numbers") : NULL) {
			const enum task_state state = rebuild->states[number];

			if (state != STATE_SKIPPED && state != STATE_EXPIRED &&
			    (state != STATE_CANCELLED || rebuild->job.summary->started_ms))
				return lineage_name_stage(stage);
		}
	return NULL;
}

/* ---- removed workers ---- */

/* Returns whether each stage is for one worker, and none relies on the success of another, as with "all_workers". */
static bool
is_run_on_workers(const json_t *stages)
{
	EACH_ITEM (stage, stages) {
		const json_t *task = json_object_get(stage, "task");

		if (!get_string(task, "on") || get_string(task, "needs"))
			return false;
	}
	return json_array_size(stages) > 0;
}

/*
 * Drops the stages of workers that are neither registered nor in the roster, and adds their names to "removed_workers"
 * of the new job. A worker that is only down keeps its stage, because the command may be what took it down.
 */
static int
leave_out_removed_workers(struct zkq_call *call, json_t *job)
{
	json_t *stages = json_object_get(job, "stages");

	if (!is_run_on_workers(stages))
		return ZKQ_OK;
	const struct zk_reply *workers = call_list(call, node_plain(NODE_WORKERS));
	const struct zk_reply *roster = call_list(call, node_plain(NODE_ROSTER));
	const int error = call_await(call);

	/* If a listing has failed, the absence of a name proves nothing. */
	if (error != ZKQ_OK || workers->rc != RC_OK || roster->rc != RC_OK)
		return error;
	json_auto_t *known = json_object();
	EACH_CHILD (child, workers, NODE_WORKER)
		put_bool(known, child->worker, true);
	EACH_CHILD (child, roster, NODE_ROSTER_WORKER)
		put_bool(known, child->worker, true);
	for (size_t i = 0; i < json_array_size(stages);) {
		const char *worker = get_string(json_object_get(json_array_get(stages, i), "task"), "on");
		const char *earlier = get_string(job, "removed_workers");

		if (get_bool(known, worker)) {
			i++;
			continue;
		}
		put_format(job, "removed_workers", "%s%s%s", earlier ? earlier : "", earlier ? " " : "", worker);
		json_array_remove(stages, i);
	}
	if (json_array_size(stages) == 0)
		return call_fail(call, ZKQ_EINVAL, "it has succeeded on all workers except those that were removed: %s",
		    get_string(job, "removed_workers"));
	return error;
}

/* ---- the new job ---- */

/*
 * Appends what the new job has of a stage. As in the retry of a single task, the start times and the hold are kept only
 * for members that were skipped.
 */
static int
add_remainder(struct rebuild *rebuild, json_t *old, json_t *stages)
{
	struct number_list numbers = { 0 };
	json_auto_t *items = json_array();
	size_t position = 0;
	bool skipped = false;

	EACH_NUMBER (number, get_string(old, "numbers")) {
		json_t *item = get_element(old, "items", position++);

		if (rebuild->actions[number] == MEMBER_OMIT)
			continue;
		numbers_add(&rebuild->call->arena, &numbers, number, number);
		if (json_is_null(item))
			return call_fail(rebuild->call, ZKQ_EINVAL,
			    "the item of member %s is no longer stored; give all items again with --each",
			    name_member(rebuild, number));
		json_array_append(items, item);
		skipped |= rebuild->states[number] == STATE_SKIPPED;
	}
	if (!numbers.text)
		return ZKQ_OK;
	json_t *stage = add_value(stages, xcheck(json_copy(old)));
	json_t *task = put_value(stage, "task", xcheck(json_copy(json_object_get(old, "task"))));

	put_string(stage, "numbers", numbers.text);
	if (json_array_size(items))
		json_object_set(stage, "items", items);
	if (!skipped || rebuild->set->no_deps)
		delete_members(task, "hold start_at start_in start_by");
	if (rebuild->set->no_deps)
		delete_members(task, "after after_any after_fail");
	put_string(task, "retry_of", rebuild->job.name);
	put_time(task, "at", link_wall_ms());
	put_string(task, "by", rebuild->call->by);
	return order_follow_retries(rebuild->set, task, "after after_any after_fail receive receive_each");
}

static void
describe_job(const struct rebuild *rebuild, const json_t *job, json_t *details)
{
	json_t *counts = put_value(details, "stages", json_object());

	EACH_ITEM (stage, json_object_get(job, "stages"))
		EACH_NUMBER (number, get_string(stage, "numbers"))
			if (rebuild->actions[number] == MEMBER_RUN)
				add_int(counts, lineage_name_stage(stage), 1);
	put_string(details, "left_out", name_members(rebuild, rebuild->left_out.text));
	copy_members(details, job, "removed_workers");
	put_string(details, "final", find_final_stage(rebuild));
}

/* A client cannot read items again that came from its standard input. */
static void
describe_items(const struct rebuild *rebuild, json_t *details)
{
	if (json_array_size(get_table(rebuild)) != 1)
		return;
	put_int(details, "size", numbers_count(get_string_or(json_array_get(get_table(rebuild), 0), "numbers", "")));
	copy_members(details, json_array_get(rebuild->stored, 0), "items");
}

/* The result of a successful job has its lineage, but neither its stages nor its files. */
static int
check_success(const struct rebuild *rebuild)
{
	if (rebuild->old->result.outcome.state != STATE_DONE)
		return ZKQ_OK;
	if (!get_element(rebuild->request, "from", 0) && !get_bool(rebuild->request, "rerun_changed"))
		return call_fail(rebuild->call, ZKQ_EINVAL, SUCCEEDED_MESSAGE);
	if (!correction_is_whole(rebuild->call, rebuild->old))
		return call_fail(rebuild->call, ZKQ_EINVAL,
		    "it has succeeded, so its definition is no longer stored; give it again with --file");
	return ZKQ_OK;
}

/* Records what a list needs to show the new job in place of its earlier tries. */
static void
count_try(const struct rebuild *rebuild)
{
	json_t *lineage = json_object_get(rebuild->next, "lineage");
	int64_t kept = get_count(lineage, "kept_members") + rebuild->job.size;

	EACH_ITEM (stage, get_stages(rebuild))
		kept -= numbers_count(get_string(stage, "numbers"));
	put_int(lineage, "kept_members", kept > 0 ? kept : 0);
	put_int(lineage, "try", get_int(lineage, "try", 1) + 1);
}

static int
build_job(struct rebuild *rebuild)
{
	const struct rec_job *summary = rebuild->job.summary;
	json_t *job = rebuild->next;

	delete_members(job, "noop v");
	if (summary->max_running > 0)
		put_int(job, "max_running", summary->max_running);
	if (summary->max_fails >= 0)
		put_int(job, "max_fails", summary->max_fails);
	int error = correct_job(rebuild);

	if (error == ZKQ_OK)
		error = check_missing(rebuild);
	if (error == ZKQ_OK)
		error = check_start(rebuild);
	if (error == ZKQ_OK)
		error = plan_members(rebuild);
	if (error == ZKQ_OK)
		error = check_kept(rebuild);
	if (error != ZKQ_OK)
		return error;
	json_auto_t *all = json_incref(get_stages(rebuild));
	json_t *remaining = put_value(job, "stages", json_array());

	EACH_ITEM (stage, all)
		if (error == ZKQ_OK)
			error = add_remainder(rebuild, stage, remaining);
	count_try(rebuild);
	lineage_keep_first_try(job, rebuild->old->name);
	put_value(job, "definition", json_incref(rebuild->stored));
	json_object_del(get_shared(rebuild), "left_out");
	put_string(get_shared(rebuild), "left_out", rebuild->left_out.text);
	return error == ZKQ_OK ? leave_out_removed_workers(rebuild->call, job) : error;
}

/* Returns whether the first failed member of a stage that receives files could not get them. */
static bool
has_lost_input(const struct rebuild *rebuild)
{
	EACH_ITEM (stage, get_stages(rebuild)) {
		struct task_id id;
		bool found = false;

		if (!json_object_get(json_object_get(stage, "task"), "receive_stages"))
			continue;
		EACH_NUMBER (number, get_string(stage, "numbers"))
			found = found ||
			    (rebuild->states[number] == STATE_FAILED && job_member_id(&rebuild->job, number, &id));
		const struct zk_reply *reply = found
		    ? call_get(rebuild->call, node_of_token(NODE_RESULT, id.queue, id.seg, id.token), REC_RESULT)
		    : NULL;

		if (reply && call_await(rebuild->call) == ZKQ_OK && has_record(reply) &&
		    reply->record.result.outcome.reason_code == END_INPUT_LOST)
			return true;
	}
	return false;
}

static int
submit_job(const struct rebuild *rebuild, json_t *job, json_t *reply)
{
	struct zkq_call *call = rebuild->call;
	char key[RETRY_KEY_SIZE];
	struct job_plan plan;

	retry_key_write(&rebuild->old->id, key);
	put_string(job, "idempotency_key", key);
	int error = has_all_stages(rebuild) || rebuild->is_corrected
	    ? lineage_store_stages(call, rebuild->old->id.queue, has_all_stages(rebuild) ? rebuild->stored : NULL,
		  json_object_get(job, "lineage"))
	    : ZKQ_OK;

	if (error == ZKQ_OK)
		error = job_prepare(call, rebuild->old->id.queue, job, TASK_STORED, &plan, NULL);
	/* In a dry run, the sources of a dependent job still have their failed results. */
	if (error == ZKQ_OK && (!rebuild->set->dry_run || rebuild->old->named))
		error = receive_prepare_job(call, rebuild->old->id.queue, job, &plan,
		    has_lost_input(rebuild) ? lost_files_search : lost_files_sample);
	if (error == ZKQ_OK)
		describe_job(rebuild, job, rebuild->old->details);
	copy_members(rebuild->old->details, call->error, "from");
	json_object_del(job, "idempotency_key");
	if (error != ZKQ_OK || rebuild->set->dry_run)
		return error;
	plan.replaces = rebuild->old->id;
	plan.kept_members = MIN(get_count(json_object_get(job, "lineage"), "kept_members"), JOB_SIZE_MAX);
	error = job_submit(call, rebuild->old->id.queue, &plan, reply);
	if (error == ZKQ_EKEYREUSED)
		return call_fail(call, ZKQ_EBUSY, "it has just been retried in another way, as %s; wait for that job",
		    get_string_or(call->error, "existing_id", "a new job"));
	/* If this fails, retention only keeps the failed members for longer. */
	if (error == ZKQ_OK)
		label_members(call, &rebuild->job, LABEL_RETRIED);
	return error;
}

int
job_retry(struct retry_set *set, const struct retry_task *old, json_t *job, json_t *reply)
{
	struct rebuild *rebuild = xcalloc(1, sizeof *rebuild);
	int error = job_read(set->call, &old->id, &rebuild->job);

	rebuild->call = set->call;
	rebuild->set = set;
	rebuild->old = old;
	rebuild->request = old->named ? set->call->request : NULL;
	rebuild->key = retry_set_signing_key(set, old);
	rebuild->states = job_member_states(&rebuild->job);
	rebuild->actions = xcalloc(MEMBER_NUMBER_MAX + 1, sizeof *rebuild->actions);
	rebuild->changed = xcalloc(MEMBER_NUMBER_MAX + 1, sizeof *rebuild->changed);
	rebuild->was_kept = xcalloc(MEMBER_NUMBER_MAX + 1, sizeof *rebuild->was_kept);
	rebuild->next = job;
	if (error == ZKQ_OK)
		error = rebuild->job.summary ? read_stages(rebuild) : ZKQ_EBUSY;
	if (error == ZKQ_OK && set->dry_run && !correction_is_whole(set->call, old))
		describe_items(rebuild, old->details);
	if (error == ZKQ_OK)
		error = check_success(rebuild);
	if (error == ZKQ_OK)
		error = build_job(rebuild);
	if (error == ZKQ_OK)
		error = submit_job(rebuild, job, reply);
	job_info_free(&rebuild->job);
	json_decref(rebuild->stored);
	free(rebuild->was_kept);
	free(rebuild->changed);
	free(rebuild->actions);
	free(rebuild->states);
	free(rebuild);
	return error;
}
