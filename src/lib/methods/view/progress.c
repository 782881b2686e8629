/* SPDX-License-Identifier: Apache-2.0 */
/*
 * progress.c: describes the stages of a job, and estimates its end.
 */
#include "config.h"

#include "lib/methods/view/progress.h"

#include <assert.h>

#include "base/words.h"
#include "core/model/numbers.h"
#include "core/tree/waiting.h"
#include "lib/methods/view/row.h"

/* The expected end is rounded up to this, so that it does not change with every member. */
#define END_STEP_MS 60000

/* Returns whether the stages account for the members of the job. Those of a retry may also have the kept ones. */
static bool
stages_fit_job(const json_t *stages, const struct job_info *job)
{
	int64_t size = 0;

	EACH_ITEM (stage, stages) {
		const char *numbers = get_string(stage, "numbers");

		if (!numbers)
			return false;
		size += numbers_count(numbers);
	}

	if (size == job->size)
		return true;
	return job->data.retry_of && size > job->size && size <= JOB_SIZE_MAX;
}

json_t *
job_stages(const struct job_info *job)
{
	const char *text = job->data.outline ? job->data.outline : job->data.stages;

	if (!text)
		return json_array();
	json_auto_t *stages = parse_json(text, 0, NULL);

	if (!stages || !stages_fit_job(stages, job))
		return json_array();
	return json_incref(stages);
}

enum task_state
job_member_state(const struct job *live, const uint8_t *ends, uint32_t number)
{
	unsigned end = MEMBER_DONE;

	if (live) {
		const struct task *task = job_member(live, number);
		const uint32_t block = number / MULTI_TASKS_MAX;

		if (task)
			return waiting_is_prefetched(task) ? STATE_WAITING : waiting_state(task);
		if (block < live->block_count && live->blocks[block])
			end = live->blocks[block]->ends[number % MULTI_TASKS_MAX];
	} else {
		assert(ends);
		end = ends[number];
	}
	return end < STATE_DONE ? STATE_DONE : end;
}

static const char *
find_kind(const struct job_info *job)
{
	json_t *stages = job_stages(job);
	const char *kind = "array";

	EACH_ITEM (stage, stages) {
		const json_t *task = json_object_get(stage, "task");

		if (get_string(task, "needs") || get_string(task, "needs_any") || get_bool(task, "final")) {
			kind = "graph";
			break;
		}
		if (get_string(task, "on"))
			kind = "rolling";
	}
	json_decref(stages);
	return kind;
}

/* Returns how many members, or whether a single task, are in one of the states, which are separated by spaces. */
static int64_t
count_states(const json_t *task, const char *states)
{
	json_t *counts = json_object_get(json_object_get(task, "job"), "counts");
	json_t *count;
	const char *state;
	int64_t total = 0;

	if (!counts)
		return has_any(task, "state", states);
	json_object_foreach (counts, state, count)
		if (has_word(states, state))
			total += json_integer_value(count);
	return total;
}

/* Extrapolates from the share of the work that was complete at the last change of the job's record. */
static int
put_expected_end(struct zkq_call *call, json_t *row, const struct task_id *id, int64_t started_ms, double share)
{
	const struct zk_reply *record = call_exists(call, node_job(NODE_JOB, id->queue, id->token));
	const int error = call_await(call);
	const int64_t end_ms = started_ms + (int64_t)((double)(record->stat.mtime_ms - started_ms) / share);

	if (started_ms && end_ms > ensemble_clock_now(call->handle))
		put_time(row, "expected_end", end_ms - end_ms % END_STEP_MS + END_STEP_MS);
	return error;
}

int
put_progress(struct zkq_call *call, json_t *row, const json_t *task, struct job_info *job)
{
	const int64_t done = count_states(task, "done");
	const int64_t skipped = count_states(task, "cancelled skipped");
	const int64_t failed = count_states(task, "failed timeout lost expired");
	const int64_t running = count_states(task, "running stopping");
	const int64_t size = get_int(json_object_get(task, "job"), "size", 1);
	const int64_t kept = get_count(json_object_get(task, "job"), "kept");
	const bool is_job = json_object_get(task, "job") != NULL;
	struct task_id id;
	int error = ZKQ_OK;

	job_info_free(job);
	if (is_job && id_parse(get_string(task, "id"), &id))
		error = job_read(call, &id, job);

	put_string(row, "kind", is_job ? find_kind(job) : "task");
	put_int(row, "size", size + kept);
	put_int(row, "done", done + kept);
	put_int(row, "skipped", skipped);
	put_int(row, "failed", failed);
	put_int(row, "running", running);
	if (error != ZKQ_OK)
		return error;

	const bool has_rate = is_job && !job->summary && running && done + failed != 0;
	if (!has_rate)
		return ZKQ_OK;
	/* The running members count as half done, except for the newest, which had just started. */
	const double share = ((double)(done + failed) + (double)(running - 1) / 2) / (double)(size - skipped);

	return put_expected_end(call, row, &id, get_time(task, "started"), share);
}
