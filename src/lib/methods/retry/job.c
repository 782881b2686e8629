/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job.c: builds the job that retries an ended job.
 *
 * The new job is made of the stages of the old one, if its result has them all, and the numbers of the members that did
 * not succeed. That takes little memory at any size, and works after retention has removed results of members.
 * Otherwise, each member becomes a stage of its own, made from the task in its result.
 */
#include "config.h"

#include "lib/methods/retry/job.h"

#include <stdlib.h>
#include <string.h>

#include "codec/signature.h"
#include "core/model/numbers.h"
#include "core/util/alloc.h"
#include "core/util/array.h"
#include "lib/methods/job/submit.h"
#include "lib/methods/retry/retry_set.h"
#include "lib/methods/task/discard.h"
#include "lib/reader/get.h"
#include "lib/reader/retry_key.h"

/* Results that are read together, and dead letters that are discarded together. */
#define SLICE_SIZE 250
/* If more members than this did not succeed, only those that failed are checked for a retry of their own. */
#define CHECKED_MAX 10000
/* Idempotency keys that were written by hand can form a cycle. */
#define CHAIN_MAX 1000

struct old_member {
	struct task_id id, retried_as;
	json_t *task; /* from its result, or NULL */
	bool skipped;
	bool forged; /* the task in its result has no valid signature */
};

struct rebuild {
	struct zkq_call *call;
	const struct job_retry *retry;
	struct job_info job;
	bool from_results;
	uint8_t *states;  /* by member number: the end state of a member that is to be repeated, or 0 */
	int unsuccessful; /* members that did not succeed, less those whose own retries did */
	int accounted;    /* with from_results: how many of these have been found */
	json_t *stages;   /* the stages of the new job */
	struct old_member slice[SLICE_SIZE];
	int slice_count;
	struct task_id *dead_letters;
	int dead_count, dead_room;
};

/* Reads the last of the retries that began with this task. *task is a new reference, or NULL if it is gone. */
static int
read_latest(struct zkq_call *call, const char *id, json_t **task)
{
	int error = get_task(call, id, task);

	for (int i = 0; i < CHAIN_MAX && get_string(*task, "retried_as"); i++) {
		json_t *earlier = *task;

		error = get_task(call, get_string(earlier, "retried_as"), task);
		json_decref(earlier);
	}
	json_object_clear(call->error);
	return error == ZKQ_ENOENT ? ZKQ_OK : error;
}

/* ---- stages ---- */

/* Replaces each dependency on a task outside the job by one on its latest retry. known caches these ids. */
static int
follow_retries(struct zkq_call *call, json_t *ids, json_t *known)
{
	int error = ZKQ_OK;

	for (size_t i = 0; error == ZKQ_OK && json_is_string(json_array_get(ids, i)); i++) {
		const char *id = json_string_value(json_array_get(ids, i));
		json_t *latest = NULL;

		if (!json_object_get(known, id)) {
			error = read_latest(call, id, &latest);
			put_string(known, id, latest ? get_string(latest, "id") : id);
		}
		json_array_set(ids, i, json_object_get(known, id));
		json_decref(latest);
	}
	return error;
}

static int
map_dependencies(const struct rebuild *rebuild)
{
	static const char *const kinds[] = { "after", "after_any", "after_fail" };
	json_t *known = json_object();
	int error = ZKQ_OK;

	for (size_t i = 0; i < json_array_size(rebuild->stages); i++) {
		json_t *task = json_object_get(json_array_get(rebuild->stages, i), "task");

		for (size_t k = 0; error == ZKQ_OK && k < sizeof kinds / sizeof *kinds; k++)
			if (rebuild->retry->no_deps)
				json_object_del(task, kinds[k]);
			else
				error = follow_retries(rebuild->call, json_object_get(task, kinds[k]), known);
	}
	json_decref(known);
	return error;
}

/*
 * Adds a stage to the new job, and takes ownership of it. As in the retry of a single task, the start times and the
 * hold are kept only for members that were skipped.
 */
static void
add_stage(struct rebuild *rebuild, json_t *stage, bool skipped)
{
	static const char *const start_fields[] = { "hold", "start_at", "start_in", "start_by" };

	for (size_t i = 0; i < sizeof start_fields / sizeof *start_fields; i++)
		if (!skipped || rebuild->retry->no_deps)
			json_object_del(json_object_get(stage, "task"), start_fields[i]);
	put_string(json_object_get(stage, "task"), "retry_of", rebuild->job.name);
	put_time(json_object_get(stage, "task"), "at", link_wall_ms());
	put_string(json_object_get(stage, "task"), "by", rebuild->call->handle->by);
	add_value(rebuild->stages, stage);
}

/* Adds what is to be repeated of a stage of the old job. */
static void
add_remainder(struct rebuild *rebuild, json_t *stage)
{
	const json_t *items = json_object_get(stage, "items");
	const bool final = get_bool(json_object_get(stage, "task"), "final");
	struct numbers numbers = { .rest = get_string(stage, "numbers") };
	struct number_list kept = { 0 };
	json_t *kept_items = json_array();
	bool skipped = false;
	uint32_t number;

	for (size_t position = 0; numbers.rest && numbers_next(&numbers, &number); position++) {
		if ((!final && !rebuild->states[number]) || (kept.text && number <= kept.last))
			continue;
		numbers_add(&rebuild->call->arena, &kept, number, number);
		json_array_append(kept_items, json_array_get(items, position));
		skipped |= rebuild->states[number] == STATE_SKIPPED;
	}
	if (items)
		json_object_set(stage, "items", kept_items);
	json_decref(kept_items);
	put_string(stage, "numbers", kept.text);
	if (kept.text && (final || !rebuild->from_results))
		add_stage(rebuild, json_incref(stage), skipped);
}

/* ---- the results of members ---- */

static void
on_member_reply(void *context, const struct zk_reply *reply)
{
	struct rebuild *rebuild = context;
	struct old_member *member = &rebuild->slice[reply->arg];
	const struct rec_result *result = &reply->record.result;

	if (reply->node.kind == NODE_KEY) {
		member->retried_as = retry_key_read(reply, &member->id);
		return;
	}
	if (reply->rc == RC_OK && reply->node.kind == NODE_DEAD)
		*(struct task_id *)array_add(&rebuild->dead_letters, &rebuild->dead_count, &rebuild->dead_room,
		    sizeof member->id) = member->id;
	if (!has_record(reply) || !result->task || member->task || !rebuild->from_results)
		return;
	struct arena arena = { 0 };
	const char *key = rebuild->retry->signing_key;

	member->forged = key && !signature_verify_task(key, &member->id, result->task);
	member->task = json_loads(task_text_of_result(&arena, result), 0, NULL);
	arena_free(&arena);
	member->skipped = result->outcome.state == STATE_SKIPPED;
	if (json_is_object(member->task) && result->priority >= 0)
		put_int(member->task, "priority", result->priority);
	if (json_is_object(member->task) && result->held)
		put_bool(member->task, "hold", true);
}

/*
 * Checks a member that was already retried on its own. Sets *done if its latest retry has succeeded, and fails with
 * ZKQ_EBUSY if that retry has not ended.
 */
static int
check_own_retry(struct rebuild *rebuild, const struct old_member *member, uint32_t number, bool *done)
{
	char id[ID_MAX + 1];
	json_t *latest;

	id_write(&member->retried_as, id);
	int error = read_latest(rebuild->call, id, &latest);

	*done = has_string(latest, "state", "done");
	if (error == ZKQ_OK && latest && !json_object_get(latest, "dead"))
		error = call_fail(rebuild->call, ZKQ_EBUSY,
		    "member %u is being retried as %s; wait for that or cancel it", number, get_string(latest, "id"));
	json_decref(latest);
	return error;
}

static int
take_member(struct rebuild *rebuild, const struct old_member *member)
{
	uint32_t number;
	bool done = false;

	token_is_member(member->id.token, NULL, &number);
	const int error = member->retried_as.token[0] ? check_own_retry(rebuild, member, number, &done) : ZKQ_OK;

	if (done) {
		rebuild->states[number] = 0;
		rebuild->unsuccessful--;
		return error;
	}
	if (member->forged)
		return call_fail(rebuild->call, ZKQ_EINVAL, "member %u: " UNSIGNED_MESSAGE, number);
	rebuild->accounted += member->task != NULL;
	if (member->task && !get_bool(member->task, "final"))
		add_stage(rebuild, json_pack("{sO so}", "task", member->task, "numbers", json_sprintf("%u", number)),
		    member->skipped);
	return error;
}

static int
read_slice(struct rebuild *rebuild)
{
	struct plan *plan = &rebuild->call->plan;

	for (int i = 0; i < rebuild->slice_count; i++) {
		const struct task_id *id = &rebuild->slice[i].id;

		plan_get(plan, 0, (uint64_t)i, node_of_token(NODE_DEAD, id->queue, id->seg, id->token), REC_RESULT,
		    false);
		if (rebuild->from_results)
			plan_get(plan, 0, (uint64_t)i, node_of_token(NODE_RESULT, id->queue, id->seg, id->token),
			    REC_RESULT, false);
		retry_key_fetch(plan, (uint64_t)i, id);
	}
	int error = call_read(rebuild->call, on_member_reply, rebuild);

	for (int i = 0; i < rebuild->slice_count; i++) {
		if (error == ZKQ_OK)
			error = take_member(rebuild, &rebuild->slice[i]);
		json_decref(rebuild->slice[i].task);
	}
	rebuild->slice_count = 0;
	return error;
}

static int
add_to_slice(void *context, const struct task_id *id)
{
	struct rebuild *rebuild = context;

	rebuild->slice[rebuild->slice_count++] = (struct old_member){ .id = *id };
	return rebuild->slice_count == SLICE_SIZE ? read_slice(rebuild) : ZKQ_OK;
}

static int
read_members(struct rebuild *rebuild)
{
	json_t *selector =
	    json_pack("{s[ssssss]}", "states", "failed", "timeout", "lost", "expired", "dead", "discarded");

	if (rebuild->from_results || rebuild->unsuccessful <= CHECKED_MAX) {
		add_string(json_object_get(selector, "states"), "cancelled");
		add_string(json_object_get(selector, "states"), "skipped");
	}
	const struct filter filter = filter_parse(selector, SELECT_ALL);
	struct member_search search = {
		.job = &rebuild->job, .filter = &filter, .with_removed = true, .each = add_to_slice, .context = rebuild
	};
	const int error = job_members(rebuild->call, &search);

	json_decref(selector);
	return error == ZKQ_OK ? read_slice(rebuild) : error;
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
leave_out_removed_workers(const struct rebuild *rebuild, json_t *job)
{
	struct zkq_call *call = rebuild->call;

	if (!is_run_on_workers(rebuild->stages))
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
	for (size_t i = 0; i < json_array_size(rebuild->stages);) {
		const char *worker = get_string(json_object_get(json_array_get(rebuild->stages, i), "task"), "on");
		const char *earlier = get_string(job, "removed_workers");

		if (get_bool(known, worker)) {
			i++;
			continue;
		}
		put_format(job, "removed_workers", "%s%s%s", earlier ? earlier : "", earlier ? " " : "", worker);
		json_array_remove(rebuild->stages, i);
	}
	if (json_array_size(rebuild->stages) == 0)
		return call_fail(call, ZKQ_EINVAL, "it has succeeded on all workers except those that were removed: %s",
		    get_string(job, "removed_workers"));
	return error;
}

/* ---- the new job ---- */

static bool
has_all_members(const json_t *stages, int size)
{
	for (size_t i = 0; i < json_array_size(stages); i++) {
		const char *numbers = get_string(json_array_get(stages, i), "numbers");

		size -= numbers ? (int)numbers_count(numbers) : 0;
	}
	return size == 0;
}

static int
make_stages(struct rebuild *rebuild)
{
	const struct rec_job *summary = rebuild->job.summary;
	const char *key = rebuild->retry->signing_key;

	if (key && !signature_verify_job(key, rebuild->retry->id, &summary->data))
		return call_fail(rebuild->call, ZKQ_EINVAL, UNSIGNED_MESSAGE);
	json_t *old = summary->data.stages ? json_loads(summary->data.stages, 0, NULL) : NULL;

	rebuild->from_results = !summary->has_members || !has_all_members(old, summary->size);
	rebuild->unsuccessful = summary->size - summary->counts[STATE_DONE];
	int error = read_members(rebuild);

	for (size_t i = 0; i < json_array_size(old); i++)
		add_remainder(rebuild, json_array_get(old, i));
	json_decref(old);
	if (error != ZKQ_OK)
		return error;
	if (rebuild->unsuccessful == 0)
		return call_fail(rebuild->call, ZKQ_EINVAL,
		    "all of its members have succeeded, either directly or in their own retries; "
		    "to dismiss its failure: zkq discard %s",
		    rebuild->job.name);
	/* Members that are left out would count as done, and those that wait for them would start. */
	if (rebuild->from_results && rebuild->accounted != rebuild->unsuccessful)
		return call_fail(rebuild->call, ZKQ_EINVAL,
		    "the tasks of %d of its %d unsuccessful members are no longer stored: submit them again",
		    rebuild->unsuccessful - rebuild->accounted, rebuild->unsuccessful);
	return map_dependencies(rebuild);
}

static int
submit_stages(const struct rebuild *rebuild, json_t *reply)
{
	const struct rec_job *summary = rebuild->job.summary;
	json_t *job = xcheck(json_loads(rebuild->retry->entry, 0, NULL));
	struct job_plan plan;

	json_object_del(job, "noop");
	json_object_del(job, "v");
	put_value(job, "stages", json_incref(rebuild->stages));
	put_string(job, "idempotency_key", rebuild->retry->key);
	if (summary->data.shared)
		put_json(job, "shared", summary->data.shared, strlen(summary->data.shared));
	if (summary->max_running > 0)
		put_int(job, "max_running", summary->max_running);
	if (summary->max_fails >= 0)
		put_int(job, "max_fails", summary->max_fails);
	if (rebuild->retry->hold)
		put_bool(job, "hold", true);
	int error = leave_out_removed_workers(rebuild, job);

	if (error == ZKQ_OK)
		error = job_prepare(rebuild->call, job, TASK_STORED, &plan, NULL);
	plan.lock = rebuild->retry->lock;
	put_string(reply, "removed_workers", get_string(job, "removed_workers"));
	json_decref(job);
	return error == ZKQ_OK ? job_submit(rebuild->call, rebuild->job.id.queue, &plan, reply) : error;
}

/*
 * Discards the dead letters of the retried members. If this fails, they stay listed, but cannot be retried a second
 * time by accident.
 */
static void
discard_dead_letters(const struct rebuild *rebuild, const char *new_id)
{
	struct zkq_call *call = rebuild->call;
	const char *reason = arena_printf(&call->arena, "retried as %s", new_id);

	discard_letters(call, rebuild->dead_letters, rebuild->dead_count, reason, NULL, NULL);
}

int
job_retry(struct zkq_call *call, const struct job_retry *retry, json_t *reply)
{
	struct rebuild *rebuild = xcalloc(1, sizeof *rebuild);
	int error = job_read(call, retry->id, &rebuild->job);

	rebuild->call = call;
	rebuild->retry = retry;
	rebuild->states = job_member_states(&rebuild->job);
	rebuild->stages = json_array();
	if (error == ZKQ_OK)
		error = rebuild->job.summary ? make_stages(rebuild) : ZKQ_EBUSY;
	if (error == ZKQ_OK)
		error = submit_stages(rebuild, reply);
	if (error == ZKQ_OK)
		discard_dead_letters(rebuild, get_string(reply, "id"));
	job_info_free(&rebuild->job);
	json_decref(rebuild->stages);
	free(rebuild->dead_letters);
	free(rebuild->states);
	free(rebuild);
	return error;
}

const char *
job_detach_member(struct arena *arena, const struct job_info *job, const char *text)
{
	static const char *const of_member[] = { "needs", "needs_any", "final", "job_files" };
	json_t *task = xcheck(json_loads(text, 0, NULL));
	const bool complete = !get_bool(task, "job_files") ||
	    (job->data.shared && json_object_update_new(task, json_loads(job->data.shared, 0, NULL)) == 0);

	for (size_t i = 0; i < sizeof of_member / sizeof *of_member; i++)
		json_object_del(task, of_member[i]);
	char *dumped = xcheck(json_dumps(task, JSON_COMPACT | JSON_REAL_PRECISION(15)));

	text = complete ? arena_string(arena, dumped) : NULL;
	free(dumped);
	json_decref(task);
	return text;
}
