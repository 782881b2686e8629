/* SPDX-License-Identifier: Apache-2.0 */
/*
 * selection.c: decides which tasks and jobs a request retries.
 */
#include "config.h"

#include "lib/methods/retry/selection.h"

#include <stdio.h>
#include <string.h>

#include "core/model/numbers.h"
#include "lib/methods/schedule/list.h"
#include "lib/methods/task/manual_runs.h"
#include "lib/reader/members.h"
#include "lib/reader/select.h"

/* Idempotency keys that were written by hand can form a cycle. */
#define CHAIN_MAX 1000
#define NUMBER_SIZE sizeof "4294967295"

struct collector {
	struct retry_set *set;
	json_t *named;
	json_t *jobs; /* by job_lookup_key(): the id of the job, or "" if it is gone */
};

/* Selects the whole task if members is NULL, and otherwise that set of its members. */
static void
name_task(struct retry_task *task, json_t *members)
{
	if (!task->named) {
		task->members = json_copy(members);
	} else if (task->members && members) {
		json_object_update(task->members, members);
	} else {
		json_decref(task->members);
		task->members = NULL;
	}
	task->named = true;
}

static int
add_member(struct collector *collector, const struct selected *member, uint32_t number)
{
	struct zkq_call *call = collector->set->call;
	char key[ID_MAX + 1], text[NUMBER_SIZE];
	struct task_id id;

	if (!get_string(collector->jobs, job_lookup_key(&member->id, key))) {
		struct job_info job = { 0 };
		const int error = job_read_of_member(call, &member->id, &job);

		if (error == ZKQ_OK)
			add_string(collector->named, job.name);
		else if (error == ZKQ_ENOENT)
			add_value(collector->named,
			    error_item(call->handle, member->text, error,
				"the result of its job no longer exists; submit the job again"));
		else
			return error;
		put_string(collector->jobs, key, job.name);
		job_info_free(&job);
	}
	snprintf(text, sizeof text, "%u", number);
	json_auto_t *members = json_pack("{sb}", text, true);

	if (id_parse(get_string(collector->jobs, key), &id))
		name_task(retry_set_add(collector->set, &id), members);
	call->json_bytes += estimate_memory(members);
	return call_check_memory(call);
}

static int
on_page(void *context, const struct selection *page)
{
	struct collector *collector = context;
	int error = ZKQ_OK;
	uint32_t number;

	for (int i = 0; i < page->count && error == ZKQ_OK; i++) {
		const struct selected *each = &page->tasks[i];

		if (!each->valid) {
			add_value(collector->named,
			    error_item(collector->set->call->handle, each->text, ZKQ_ENOENT,
				each->problem ? each->problem : NO_TASK_MESSAGE));
		} else if (token_is_member(each->id.token, NULL, &number)) {
			error = add_member(collector, each, number);
		} else {
			struct retry_task *task = retry_set_add(collector->set, &each->id);

			name_task(task, NULL);
			add_string(collector->named, task->name);
		}
	}
	return error;
}

/* Adds to the set "rest" those selected members of a job that its retry has left out. */
static int
find_left_out(struct zkq_call *call, const struct retry_task *job, json_t *rest)
{
	struct job_info retry = { 0 };
	const int error = job_read(call, &job->retried_as, &retry);
	json_auto_t *shared = retry.data.shared ? parse_json(retry.data.shared, 0, NULL) : NULL;
	struct numbers numbers = { .rest = get_string_or(shared, "left_out", "") };
	char text[NUMBER_SIZE];
	uint32_t number;

	while (numbers_next(&numbers, &number)) {
		snprintf(text, sizeof text, "%u", number);
		if (!job->members || get_bool(job->members, text))
			put_bool(rest, text, true);
	}
	job_info_free(&retry);
	return error == ZKQ_ENOENT ? ZKQ_OK : error;
}

/* Only the last job of a chain can be continued. Advances *job while the request asks for more than a retry did. */
static int
follow_chain(struct retry_set *set, struct retry_task **job)
{
	const bool again = get_bool(set->call->request, "again");
	int error = ZKQ_OK;

	for (int i = 0; i < CHAIN_MAX && error == ZKQ_OK && (*job)->result.job && (*job)->retried_as.token[0]; i++) {
		json_auto_t *rest = json_object();

		error = find_left_out(set->call, *job, rest);
		if (error != ZKQ_OK || (!again && json_object_size(rest) == 0))
			break;
		struct retry_task *next = retry_set_add(set, &(*job)->retried_as);

		name_task(next, again || !(*job)->members ? (*job)->members : rest);
		*job = next;
		error = retry_set_read(set);
	}
	return error;
}

/* Returns a name for the schedule of which the task is a run that has ended, or NULL. */
static const char *
name_schedule(struct arena *arena, const struct retry_task *task)
{
	if (task->error != ZKQ_OK || !task->result.schedule)
		return NULL;
	return arena_printf(arena, "%s/%s", task->id.queue, task->result.schedule);
}

/*
 * Sets *hidden if retention may have removed a later run that a user has retried. An open failure outlasts the results
 * of later runs, and would then appear to be the latest. Returns ZKQ_OK or the error of a read.
 */
static int
find_hidden_run(struct zkq_call *call, const struct retry_task *run, bool *hidden)
{
	const char *queue = run->id.queue;
	struct rec_cursor history = { 0 };

	if (!worker_name_ok(run->result.schedule))
		return ZKQ_OK;
	const struct zk_reply *done = call_exists(call, node_of_segment(NODE_DONE_SEG, queue, run->id.seg));
	const struct zk_reply *runs =
	    call_get(call, node_schedule(NODE_SCHEDULE_RUNS, queue, run->result.schedule), REC_BYTES);
	const int error = call_await_optional(call, runs);

	/* Retention raises the data version to 2 before it removes any result of the segment. */
	if (error != ZKQ_OK || runs->rc != RC_OK || (done->rc == RC_OK && done->stat.version < 2))
		return error;
	manual_runs_merge(&call->arena, queue,
	    arena_copy(&call->arena, runs->record.bytes.data, runs->record.bytes.len), &history);
	const struct rec_run *last = history.last_count ? &history.last[history.last_count - 1] : NULL;

	*hidden = last && last->at_ms > run->result.outcome.ended_wall_ms && strcmp(last->id, run->name) != 0;
	return ZKQ_OK;
}

/* Sets *until_ms as schedule_superseded_ms() does for the schedule of a run. Returns ZKQ_OK or the error of a read. */
static int
find_later_success(struct zkq_call *call, const struct retry_task *run, int64_t *until_ms)
{
	const struct schedule_query query = {
		.queue = run->id.queue, .name = run->result.schedule, .history = RUNS_KEPT
	};
	json_auto_t *schedules = NULL;
	const int error = worker_name_ok(query.name) ? describe_schedules(call, query, &schedules) : ZKQ_OK;

	*until_ms = schedule_superseded_ms(json_array_get(schedules, 0));
	return error == ZKQ_ENOAUTH ? ZKQ_OK : error;
}

/* The latest run counts even if it has been retried, so that repeating a request does not work through the others. */
static int
drop_earlier_runs(struct retry_set *set)
{
	json_auto_t *latest_ms = json_object();

	EACH_RETRY_TASK (set, task) {
		const char *schedule = name_schedule(&set->call->arena, task);

		if (schedule && task->result.outcome.ended_wall_ms > get_count(latest_ms, schedule))
			put_int(latest_ms, schedule, task->result.outcome.ended_wall_ms);
	}
	EACH_RETRY_TASK (set, task) {
		const char *schedule = name_schedule(&set->call->arena, task);

		if (!task->selected || !schedule)
			continue;
		bool superseded = task->result.outcome.ended_wall_ms < get_count(latest_ms, schedule);
		int error = superseded ? ZKQ_OK : find_hidden_run(set->call, task, &superseded);
		int64_t success_ms = 0;

		/* A user who names the schedule asks for its failed run. */
		if (error == ZKQ_OK && !superseded && !get_string(set->call->request, "schedule"))
			error = find_later_success(set->call, task, &success_ms);
		if (error != ZKQ_OK)
			return error;
		if (!superseded && task->result.outcome.ended_wall_ms >= success_ms)
			continue;
		task->selected = false;
		task->details = json_pack("{sb}", "superseded", true);
		retry_set_answer(set, task, ZKQ_OK, NULL);
	}
	return ZKQ_OK;
}

int
retry_select(struct retry_set *set, json_t *named)
{
	const json_t *request = set->call->request, *all_runs = json_object_get(request, "all_runs");
	json_auto_t *jobs = json_object();
	struct filter filter = filter_parse(request, SELECT_FAILED);
	struct task_id id;

	filter.not_dismissed = true;
	int error = select_tasks(set->call, &filter, on_page, &(struct collector){ set, named, jobs });

	if (error != ZKQ_OK) {
		json_array_clear(named);
		return error;
	}
	error = retry_set_read(set);
	EACH_ITEM (name, named) {
		if (error != ZKQ_OK || !json_is_string(name) || !id_parse(json_string_value(name), &id))
			continue;
		struct retry_task *task = retry_set_find(set, &id);

		error = follow_chain(set, &task);
		if (error != ZKQ_OK)
			break;
		json_string_set(name, task->name);
		if (task->retried_as.token[0] && (task->result.job || !get_bool(request, "again"))) {
			id_write(&task->retried_as, task->new_id);
			task->existed = true;
			retry_set_answer(set, task, ZKQ_OK, NULL);
		} else if (task->error != ZKQ_OK) {
			retry_set_answer(set, task, task->error, task->why);
		} else {
			task->selected = true;
		}
	}
	if (error == ZKQ_OK && (json_is_boolean(all_runs) ? json_is_false(all_runs) : !json_object_get(request, "ids")))
		error = drop_earlier_runs(set);
	return error;
}
