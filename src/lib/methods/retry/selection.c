/* SPDX-License-Identifier: Apache-2.0 */
/*
 * selection.c: decides which tasks and jobs a request retries.
 */
#include "config.h"

#include "lib/methods/retry/selection.h"

#include <stdio.h>
#include <string.h>

#include "codec/time.h"
#include "core/model/numbers.h"
#include "lib/methods/schedule/table.h"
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

bool
retry_make_turn(const struct retry_task *task, struct turn *turn)
{
	const char *name = task->result.schedule, *time = task->result.scheduled_time;

	if (!name || !worker_name_ok(name))
		return false;
	if (!task->when.turn || !turn_parse(task->when.turn, turn)) {
		*turn = (struct turn){ .origin = task->dated ? RUN_DATED : RUN_REGULAR };
		if (!time || !time_parse_any(time, &turn->at_ms) || turn->at_ms % 1000)
			*turn = (struct turn){ .at_ms = link_wall_ms() | 1, .origin = RUN_MANUAL };
	}
	strcpy(turn->schedule, name);
	turn->backfill = turn->width = 0;
	if (task->result.outcome.started_wall_ms)
		turn->wait = TURN_NO_WAIT;
	return true;
}

/* Returns whether the table has something newer than this try. Repeating it could then replace newer data. */
static bool
is_superseded(const struct rec_cursor *table, const struct retry_task *task, int64_t at_ms)
{
	const struct rec_run *run = run_table_find(table, at_ms);

	if (run_table_find_live(table, at_ms))
		return true;
	if (!task_state_is_failure(task->result.outcome.state))
		return run && run->state == STATE_DONE;
	return !run || !run->open || (run->id && strcmp(run->id, task->name) != 0);
}

static int
drop_superseded_runs(struct retry_set *set)
{
	json_auto_t *loaded = json_object(); /* by queue and name: the address of a struct loaded_schedule */
	struct arena *arena = &set->call->arena;
	struct turn turn;

	EACH_RETRY_TASK (set, task) {
		if (!task->selected || !retry_make_turn(task, &turn))
			continue;
		const char *key = arena_printf(arena, "%s/%s", task->id.queue, turn.schedule);
		struct loaded_schedule *schedule = (void *)(intptr_t)get_int(loaded, key, 0);

		if (!schedule) {
			schedule = arena_alloc(arena, sizeof *schedule);
			put_int(loaded, key, (intptr_t)schedule);
			const int error = schedule_load(set->call, task->id.queue, turn.schedule, schedule);

			if (error != ZKQ_OK)
				return error;
		}
		if (!schedule->is_valid || !is_superseded(&schedule->table, task, turn.at_ms))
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
	const json_t *request = set->call->request;
	json_auto_t *jobs = json_object();
	struct filter filter = filter_parse(request, SELECT_FAILED);
	struct task_id id;

	filter.not_dismissed = filter.own_members = true;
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
	if (error == ZKQ_OK && !json_object_get(request, "ids"))
		error = drop_superseded_runs(set);
	return error;
}
