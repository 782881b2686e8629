/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.c: builds the job that continues an ended job.
 *
 * The new job is made of the stages in the result of the old one, and the numbers of the members to repeat. That takes
 * little memory at any size, and works after retention has removed results of members. The result of a large job lacks
 * its first stages. Each of their unsuccessful members becomes a stage of its own, made from the task in its result.
 */
#include "config.h"

#include "lib/methods/retry/job.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/signature.h"
#include "core/model/numbers.h"
#include "core/util/alloc.h"
#include "lib/methods/job/submit.h"
#include "lib/methods/retry/changes.h"
#include "lib/methods/retry/order.h"
#include "lib/methods/store/input.h"
#include "lib/methods/task/dismiss.h"
#include "lib/methods/task/receive.h"
#include "lib/reader/locate.h"
#include "lib/reader/members.h"
#include "lib/reader/retry_key.h"

#define SLICE_SIZE 250 /* results that are read together */

/* Declares number. text may be NULL. */
#define EACH_NUMBER(number, text) \
	for (struct numbers number##_set = { .rest = (text) }; number##_set.rest; number##_set.rest = NULL) \
		for (uint32_t number; numbers_next(&number##_set, &number);)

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
	struct job_info job;
	json_t *stored, *shared; /* from the job's result */
	uint32_t first_stored;   /* the lowest number in the stored stages */
	json_t *stages;          /* those from the results of members, followed by the stored ones */
	uint8_t *states;         /* by member number: the end state of an unsuccessful member, or 0 */
	uint8_t *actions;        /* by member number: enum action */
	struct number_list left_out;
	/* While results are read: */
	struct location slice[SLICE_SIZE];
	json_t *slice_stages[SLICE_SIZE];
	int slice_count, error;
};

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
		rebuild->error = call_fail(rebuild->call, ZKQ_EINVAL, "member %u: " UNSIGNED_MESSAGE, number);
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
			add_value(rebuild->stages, rebuild->slice_stages[i]);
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

static int
read_stages(struct rebuild *rebuild)
{
	const struct rec_job *summary = rebuild->job.summary;

	if (rebuild->key && !signature_verify_job(rebuild->key, &rebuild->old->id, &summary->data))
		return call_fail(rebuild->call, ZKQ_EINVAL, UNSIGNED_MESSAGE);
	rebuild->stored = xcheck(parse_json(summary->data.stages ? summary->data.stages : "[]", JSON_ALLOW_NUL, NULL));
	rebuild->shared = xcheck(parse_json(summary->data.shared ? summary->data.shared : "{}", JSON_ALLOW_NUL, NULL));
	EACH_ITEM (stage, rebuild->stored)
		if (!json_is_object(json_object_get(stage, "task")) ||
		    !numbers_count(get_string_or(stage, "numbers", "")))
			return call_fail(rebuild->call, ZKQ_EINVAL, "its stored stages are invalid; submit it again");
	const char *first = get_string(json_array_get(rebuild->stored, 0), "numbers");

	rebuild->first_stored = first ? (uint32_t)atoi(first) : UINT32_MAX;
	const int error = count_missing(rebuild, rebuild->stored) ? read_members(rebuild) : ZKQ_OK;

	json_array_extend(rebuild->stages, rebuild->stored);
	const int missing = count_missing(rebuild, rebuild->stages);

	/* Missing members would count as done, and those that wait for them would start. */
	if (error == ZKQ_OK && missing)
		return call_fail(rebuild->call, ZKQ_EINVAL,
		    "the tasks of %d of its %d unsuccessful members are no longer stored: submit them again", missing,
		    summary->size - summary->counts[STATE_DONE]);
	return error;
}

/* ---- deciding what runs ---- */

static const char *
name_stage(const json_t *stage)
{
	const json_t *task = json_object_get(stage, "task");

	return get_string_or(task, "label", get_string_or(task, "name", get_string(stage, "numbers")));
}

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

static bool
is_start(const struct rebuild *rebuild, const json_t *stage)
{
	return contains_string(json_object_get(rebuild->request, "from"), name_stage(stage));
}

/* Checks that "from" names stored stages, and that it is given if a final stage may have removed files. */
static int
check_start(const struct rebuild *rebuild)
{
	const json_t *from = json_object_get(rebuild->request, "from");
	json_auto_t *names = json_object();
	const char *final = NULL;

	EACH_ITEM (stage, rebuild->stored) {
		put_bool(names, name_stage(stage), true);
		EACH_NUMBER (number, is_final(stage) ? get_string(stage, "numbers") : NULL) {
			const enum task_state state = rebuild->states[number];

			if (state != STATE_SKIPPED && state != STATE_EXPIRED &&
			    (state != STATE_CANCELLED || rebuild->job.summary->started_ms))
				final = name_stage(stage);
		}
	}
	EACH_ITEM (name, from)
		if (!get_bool(names, json_string_value(name)))
			return call_fail(rebuild->call, ZKQ_EINVAL,
			    "its result holds no stage named '%s': 'zkq show %s' lists the stages, but the first ones "
			    "are not kept if the definition exceeds 64 KiB",
			    json_string_value(name), rebuild->job.name);
	if (final && json_array_size(from) == 0)
		return call_fail(rebuild->call, ZKQ_EINVAL,
		    "its final stage '%s' has run, and may have removed the output of other stages; use --from=STAGE "
		    "with the first stage whose output is gone, or --from=%s if nothing is gone",
		    final, final);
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
		const bool selected = is_selected(rebuild, number);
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

	EACH_ITEM (stage, rebuild->stages)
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

static int
plan_members(struct rebuild *rebuild)
{
	bool any = false;

	EACH_NUMBER (number, get_string(rebuild->shared, "left_out"))
		rebuild->actions[number] = rebuild->states[number] ? MEMBER_LEAVE_OUT : MEMBER_OMIT;
	EACH_ITEM (stage, rebuild->stages)
		any |= choose_actions(rebuild, stage);
	if (!any)
		return call_fail(rebuild->call, ZKQ_EINVAL,
		    "the selected members have succeeded, do not exist, or need members that have failed; retry the "
		    "whole job, with --from=STAGE to repeat a stage that has succeeded");
	const uint8_t *first_run = memchr(rebuild->actions, MEMBER_RUN, MEMBER_NUMBER_MAX + 1);

	EACH_NUMBER (number, get_string(rebuild->shared, "unstored_after_any"))
		if (rebuild->actions[number] == MEMBER_OMIT && rebuild->actions + number > first_run)
			return call_fail(rebuild->call, ZKQ_EINVAL,
			    "member %u may have run on incomplete input, but the definition was too large to keep "
			    "it; submit the job again",
			    number);
	return check_left_out(rebuild);
}

/* ---- corrections ---- */

/* Returns whether the stage has a selected member that was neither skipped nor cancelled. */
static bool
has_failed(const struct rebuild *rebuild, const json_t *stage)
{
	EACH_NUMBER (number, get_string(stage, "numbers"))
		if (is_selected(rebuild, number) && rebuild->states[number] != STATE_SKIPPED &&
		    rebuild->states[number] != STATE_CANCELLED)
			return true;
	return false;
}

static bool
runs_first(const struct rebuild *rebuild, const json_t *stage)
{
	EACH_NUMBER (number, get_string(stage, "numbers"))
		if (rebuild->actions[number] == MEMBER_RUN)
			return !gets_new_input(rebuild, stage);
	return false;
}

/*
 * Corrects the stages that have failed or that "from" names. In a rolling run or a list of commands, each member is a
 * stage, so those with the same label or none count as one. If nothing has failed, corrects the stages that run first.
 */
static int
correct_stages(struct rebuild *rebuild, json_t *job)
{
	json_t *changes = json_object_get(rebuild->request, "changes");
	json_auto_t *labels = json_object();

	if (json_object_size(changes) == 0)
		return ZKQ_OK;
	bool *chosen = arena_alloc(&rebuild->call->arena, json_array_size(rebuild->stages) * sizeof *chosen);

	EACH_ITEM (stage, rebuild->stages) {
		chosen[stage_index] = has_failed(rebuild, stage) || (is_start(rebuild, stage) && !is_final(stage));
		if (chosen[stage_index])
			put_bool(labels, get_string_or(json_object_get(stage, "task"), "label", ""), true);
	}
	EACH_ITEM (stage, rebuild->stages)
		if (json_object_size(labels) == 0 ||
		    get_bool(labels, get_string_or(json_object_get(stage, "task"), "label", "")))
			chosen[stage_index] |= runs_first(rebuild, stage);
	return changes_apply_to_job(rebuild->call, rebuild->old->id.queue, job, chosen, changes);
}

/* ---- removed workers ---- */

/* Returns whether each stage is for one worker, and none relies on the success of another, as with "all_workers". */
static bool
is_run_on_workers(const json_t *stages)
{
	for (size_t i = 0; i < json_array_size(stages); i++) {
		const json_t *task = json_object_get(json_array_get(stages, i), "task");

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
	put_string(task, "by", rebuild->call->handle->by);
	return order_follow_retries(rebuild->set, task, "after after_any after_fail receive receive_each");
}

static void
describe_job(const struct rebuild *rebuild, const json_t *job, json_t *details)
{
	json_t *counts = put_value(details, "stages", json_object());

	EACH_ITEM (stage, json_object_get(job, "stages"))
		EACH_NUMBER (number, get_string(stage, "numbers"))
			if (rebuild->actions[number] == MEMBER_RUN)
				add_int(counts, name_stage(stage), 1);
	put_string(details, "left_out", rebuild->left_out.text);
	copy_members(details, job, "removed_workers");
	if (inputs_include(rebuild->shared, INPUT_ARCHIVE))
		put_bool(details, "sent_files", true);
}

static int
build_job(struct rebuild *rebuild, json_t *job)
{
	const struct rec_job *summary = rebuild->job.summary;
	const json_t *replacement = json_object_get(rebuild->request, "job");

	delete_members(job, "noop v");
	put_value(job, "stages", json_incref(rebuild->stages));
	put_value(job, "definition", json_incref(rebuild->stored));
	put_value(job, "shared", json_incref(rebuild->shared));
	if (summary->max_running > 0)
		put_int(job, "max_running", summary->max_running);
	if (summary->max_fails >= 0)
		put_int(job, "max_fails", summary->max_fails);
	int error = json_is_object(replacement) ? changes_replace_stages(rebuild->call, job, replacement) : ZKQ_OK;

	if (error == ZKQ_OK)
		error = plan_members(rebuild);
	if (error == ZKQ_OK)
		error = correct_stages(rebuild, job);
	json_t *remaining = put_value(job, "stages", json_array());

	EACH_ITEM (stage, rebuild->stages)
		if (error == ZKQ_OK)
			error = add_remainder(rebuild, stage, remaining);
	json_object_del(rebuild->shared, "left_out");
	put_string(rebuild->shared, "left_out", rebuild->left_out.text);
	return error == ZKQ_OK ? leave_out_removed_workers(rebuild->call, job) : error;
}

static int
submit_job(const struct rebuild *rebuild, json_t *job, json_t *reply)
{
	struct zkq_call *call = rebuild->call;
	char key[RETRY_KEY_SIZE];
	struct job_plan plan;

	retry_key_write(&rebuild->old->id, key);
	put_string(job, "idempotency_key", key);
	int error = job_prepare(call, job, TASK_STORED, &plan, NULL);

	/* In a dry run, the sources of a dependent job still have their failed results. */
	if (error == ZKQ_OK && (!rebuild->set->dry_run || rebuild->old->named))
		error = receive_prepare_job(call, rebuild->old->id.queue, job, &plan);
	describe_job(rebuild, job, rebuild->old->details);
	json_object_del(job, "idempotency_key");
	if (error != ZKQ_OK || rebuild->set->dry_run)
		return error;
	plan.replaces = rebuild->old->id;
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
	rebuild->stages = json_array();
	if (error == ZKQ_OK)
		error = rebuild->job.summary ? read_stages(rebuild) : ZKQ_EBUSY;
	if (error == ZKQ_OK)
		error = check_start(rebuild);
	if (error == ZKQ_OK)
		error = build_job(rebuild, job);
	if (error == ZKQ_OK)
		error = submit_job(rebuild, job, reply);
	job_info_free(&rebuild->job);
	json_decref(rebuild->stages);
	json_decref(rebuild->stored);
	json_decref(rebuild->shared);
	free(rebuild->actions);
	free(rebuild->states);
	free(rebuild);
	return error;
}
