/* SPDX-License-Identifier: Apache-2.0 */
/*
 * selection.c: decides which tasks and jobs a request retries.
 *
 * The tasks that match the selector are first marked as named. Each of them is then either selected for a retry, or
 * gets its outcome at once: it was retried before, cannot be retried, or is a run that a newer one has superseded.
 */
#include "config.h"

#include "lib/methods/retry/selection.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "core/util/array.h"
#include "core/util/date.h"
#include "lib/methods/schedule/pairs.h"
#include "lib/reader/members.h"
#include "lib/reader/select.h"

/* Idempotency keys that were written by hand can form a cycle. */
#define CHAIN_MAX 1000
/* The size with which each named member counts against the memory limit of the call. */
#define MEMBER_MEMORY_BYTES 384

/* ---- the named tasks ---- */

struct collector {
	struct retry_set *set;
	json_t *named; /* see retry_select() */
	json_t *jobs;  /* by job_lookup_key(): the id of the job, or "" if it is gone */
};

/* Finds the job of a member, and adds it or an error item to the named ones. */
static int
add_job_of_member(struct collector *collector, const struct selected *member, const char *key)
{
	struct zkq_call *call = collector->set->call;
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
	return ZKQ_OK;
}

static int
add_member(struct collector *collector, const struct selected *member, uint32_t number)
{
	struct zkq_call *call = collector->set->call;
	char key[ID_MAX + 1];
	struct task_id job_id;

	job_lookup_key(&member->id, key);
	if (!get_string(collector->jobs, key)) {
		const int error = add_job_of_member(collector, member, key);

		if (error != ZKQ_OK)
			return error;
	}

	if (id_parse(get_string(collector->jobs, key), &job_id))
		retry_task_name_member(retry_set_add(collector->set, &job_id), number);
	call->json_bytes += MEMBER_MEMORY_BYTES;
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

			retry_task_name_whole(task);
			add_string(collector->named, task->name);
		}
	}
	return error;
}

/* ---- jobs that were retried before ---- */

/* Sets *shared to a new reference to that member of a job, unless the job is gone or has none. */
static int
read_shared(struct zkq_call *call, const struct task_id *id, json_t **shared)
{
	struct job_info job = { 0 };
	const int error = job_read(call, id, &job);

	if (job.data.shared)
		*shared = parse_json(job.data.shared, 0, NULL);
	job_info_free(&job);
	return error == ZKQ_ENOENT ? ZKQ_OK : error;
}

static bool
includes_any_member(const struct retry_task *job, const char *numbers)
{
	EACH_NUMBER (number, numbers)
		if (retry_task_includes_member(job, number))
			return true;
	return false;
}

/* Names in the retry of a job what is named in the job. Unless "again", a member must also be in left_out. */
static void
name_in_retry(const struct retry_task *job, struct retry_task *retry, const char *left_out, bool again)
{
	assert(job->named);
	if (!job->members) {
		retry_task_name_whole(retry);
	} else if (again) {
		for (const struct named_member *member = job->members; member; member = member->hh.next)
			retry_task_name_member(retry, member->number);
	} else {
		EACH_NUMBER (number, left_out)
			if (retry_task_includes_member(job, number))
				retry_task_name_member(retry, number);
	}
}

/* Only the last job of a chain can be continued. Advances *job while the request asks for more than a retry did. */
static int
follow_chain(struct retry_set *set, struct retry_task **job)
{
	const bool again = get_bool(set->call->request, "again");

	for (int i = 0; i < CHAIN_MAX; i++) {
		const struct retry_task *current = *job;

		if (!current->result.job || !current->retried_as.token[0])
			break;

		json_auto_t *shared = NULL;
		int error = read_shared(set->call, &current->retried_as, &shared);
		if (error != ZKQ_OK)
			return error;

		const char *left_out = get_string_or(shared, "left_out", "");
		if (!again && !includes_any_member(current, left_out))
			break;

		*job = retry_set_add(set, &current->retried_as);
		name_in_retry(current, *job, left_out, again);
		error = retry_set_read(set);
		if (error != ZKQ_OK)
			return error;
	}
	return ZKQ_OK;
}

/* ---- runs of schedules ---- */

/* For a run that has no stored turn. Scheduled times are whole seconds, and the times of manual runs never are. */
static struct turn
derive_turn(const struct retry_task *task)
{
	const char *time = task->result.scheduled_time;
	int64_t at_ms;

	if (time && date_parse_time(time, &at_ms) && at_ms % 1000 == 0)
		return (struct turn){
			.at_ms = at_ms, .trigger = task->dated ? RUN_DATED : RUN_REGULAR, .wait = TURN_WAIT
		};
	return (struct turn){ .at_ms = link_wall_ms() | 1, .trigger = RUN_MANUAL, .variant = task->result.variant };
}

bool
retry_make_turn(const struct retry_task *task, struct turn *turn)
{
	const char *name = task->result.schedule;

	if (!name || !worker_name_ok(name))
		return false;

	if (!task->when.turn || !turn_parse(task->when.turn, turn))
		*turn = derive_turn(task);
	strcpy(turn->schedule, name);
	turn->backfill = 0;
	turn->width = turn->trigger == RUN_MANUAL ? TURN_MANUAL_WIDTH : 0;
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

/*
 * Deselects and answers a try that is superseded, or whose time already has a try that waits for the followed schedule.
 * That schedule's success would release both.
 */
static void
check_run(struct retry_set *set, struct retry_task *task, const struct turn *turn,
    const struct loaded_schedule *schedule)
{
	const struct rec_cursor *table = &schedule->table;
	const struct waiting_try *waiting =
	    waiting_tries_find(retry_set_waiting_tries(schedule), turn->schedule, turn->at_ms);
	/* The waiting try may be the earlier retry of this one, which is reported as such. */
	const bool is_duplicate = waiting && waiting->turn.wait == TURN_WAIT && !task->retried_as.token[0];
	struct arena *arena = &set->call->arena;

	if (!json_object_get(set->call->request, "ids")) {
		if (is_duplicate || is_superseded(table, task, run_table_row_time(table, turn))) {
			task->selected = false;
			task->details = json_pack("{sb}", "superseded", true);
			retry_set_answer(set, task, ZKQ_OK, NULL);
		} else if (schedule->calendar.times.never && !get_string(set->call->request, "schedule")) {
			/* Someone may have redone its work in another way, so it must not be retried in passing. */
			task->selected = false;
			task->details = json_pack("{ss ss}", "stored_job", turn->schedule, "queue", task->id.queue);
			retry_set_answer(set, task, ZKQ_OK, NULL);
		}
	} else if (is_duplicate) {
		/* A user who gives the id of a superseded run means it, so only this case is refused. */
		task->selected = false;
		retry_set_answer(set, task, ZKQ_EINVAL,
		    arena_printf(arena,
			"another run for its time is already waiting; wait for it, or cancel it first: zkq cancel %s",
			task_id_format(arena, &waiting->id)));
	}
}

static int
check_runs(struct retry_set *set)
{
	int error = ZKQ_OK;

	EACH_RETRY_TASK (set, task) {
		const struct loaded_schedule *schedule;
		struct turn turn;

		if (!task->selected || !retry_make_turn(task, &turn))
			continue;
		error = retry_set_load_schedule(set, task->id.queue, turn.schedule, &schedule);
		if (error == ZKQ_OK && schedule->is_valid)
			check_run(set, task, &turn, schedule);
		if (error == ZKQ_OK && task->selected && turn.trigger != RUN_MANUAL)
			error =
			    pairs_check_repetition(set->call, task->id.queue, turn.schedule, schedule, &turn.at_ms, 1);
		if (error != ZKQ_OK)
			break;
	}
	return error;
}

/* ---- selecting ---- */

static void
select_or_answer(struct retry_set *set, struct retry_task *task)
{
	const bool allows_second_retry = !task->result.job && get_bool(set->call->request, "again");

	assert(task->named && task->read);
	if (task->retried_as.token[0] && !allows_second_retry) {
		id_write(&task->retried_as, task->new_id);
		task->existed = true;
		retry_set_answer(set, task, ZKQ_OK, NULL);
	} else if (task->error != ZKQ_OK) {
		retry_set_answer(set, task, task->error, task->why);
	} else {
		task->selected = true;
	}
}

/* Replaces the name of a job in the array by that of the retry that is to be continued. */
static int
select_named(struct retry_set *set, json_t *named)
{
	EACH_ITEM (name, named) {
		struct task_id id;

		if (!json_is_string(name) || !id_parse(json_string_value(name), &id))
			continue;

		struct retry_task *task = retry_set_find(set, &id);
		const int error = follow_chain(set, &task);
		if (error != ZKQ_OK)
			return error;

		json_string_set(name, task->name);
		select_or_answer(set, task);
	}
	return ZKQ_OK;
}

int
retry_select(struct retry_set *set, json_t *named)
{
	const json_t *request = set->call->request;
	json_auto_t *jobs = json_object();
	struct filter filter = filter_parse(request, SELECT_FAILED);
	struct collector collector = { .set = set, .named = named, .jobs = jobs };

	filter.not_dismissed = true;
	filter.own_members = true;

	int error = select_tasks(set->call, &filter, on_page, &collector);
	if (error != ZKQ_OK) {
		json_array_clear(named);
		return error;
	}

	error = retry_set_read(set);
	if (error == ZKQ_OK)
		error = select_named(set, named);
	if (error == ZKQ_OK)
		error = check_runs(set);
	return error;
}
