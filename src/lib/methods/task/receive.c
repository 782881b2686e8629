/* SPDX-License-Identifier: Apache-2.0 */
/*
 * receive.c: refuses a submission that could never receive its files. The worker checks the sources again.
 *
 * The results of the sources must last until the receiver has run. So the check also collects the ids of all
 * sources that it visits, and turns them into conditions that keep retention from removing their results. These then
 * count as unfinished work, so the memory budget must have room for them.
 */
#include "config.h"

#include "lib/methods/task/receive.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/model/numbers.h"
#include "core/util/alloc.h"
#include "core/util/json_scan.h"
#include "lib/handle/connect.h"
#include "lib/reader/budget.h"
#include "lib/reader/get.h"
#include "lib/reader/history.h"
#include "lib/reader/member_names.h"
#include "lib/reader/sources.h"

#define KEEPS_MAX 1000     /* each kept id is a znode, and one transaction creates them all */
#define ROOM_DELAY_MS 1100 /* by then, the leader has published the room that a job has left at its end */
#define SMALL_SHARE 128    /* sources below this fraction of the budget are not worth a search for other receivers */

struct check {
	struct sources sources;
	json_t *keeps;   /* for each id to keep, the number of members for which the budget may have no room reserved */
	int64_t members; /* of all jobs among them, without the unsuccessful ones of ended jobs */
	receive_check_fn *check_files;
	bool has_job;    /* the current source is a job */
	bool may_return; /* one of its stages has "return", or its stages are not known */
};

/* ---- kept results ---- */

static void
keep_job(struct check *check, const struct job_info *job)
{
	const int members = job->summary ? job->summary->counts[STATE_DONE] : job->size;

	if (json_object_get(check->keeps, job->name))
		return;
	put_int(check->keeps, job->name, job->summary ? members : 0);
	check->members += members;
}

static void
on_job(void *context, const struct job_info *job)
{
	struct check *check = context;
	json_auto_t *stages = NULL;
	int64_t defined = 0;

	keep_job(check, job);

	if (job->data.stages)
		stages = parse_json(job->data.stages, 0, NULL);

	EACH_ITEM (stage, stages) {
		check->may_return |= json_object_get(json_object_get(stage, "task"), "return") != NULL;
		defined += numbers_count(get_string_or(stage, "numbers", ""));
	}
	check->has_job = true;
	check->may_return |= defined < job->size;
}

static void
begin_check(struct check *check, struct zkq_call *call, const char *queue)
{
	*check = (struct check){ .sources = { .call = call, .queue = queue, .on_job = on_job, .context = check } };
	check->keeps = json_object();
}

/* Replaces a list of conditions by one that also keeps the results of the sources. */
static int
add_conditions(struct check *check, const struct condition **conditions, int *count)
{
	struct arena *arena = &check->sources.call->arena;
	const size_t keep_count = json_object_size(check->keeps);
	const char *id;
	json_t *members;

	if (keep_count > KEEPS_MAX)
		return call_fail(check->sources.call, ZKQ_EINVAL,
		    "receive: one submission can need the results of at most %d other tasks, jobs and earlier tries; "
		    "split it, or name whole jobs",
		    KEEPS_MAX);

	struct condition *list = arena_alloc(arena, ((size_t)*count + keep_count + 1) * sizeof *list);

	*conditions = memcpy(list, *conditions, (size_t)*count * sizeof *list);
	json_object_foreach (check->keeps, id, members)
		list[(*count)++] = (struct condition){ CONDITION_KEEP, 0, arena_string(arena, id) };
	return ZKQ_OK;
}

static void
end_check(struct check *check)
{
	json_decref(check->keeps);
	free(check->sources.list);
}

/* ---- the memory budget ---- */

static int64_t
count_unreserved_members(const struct check *check)
{
	int64_t count = 0;
	const char *id;
	json_t *members;

	json_object_foreach (check->keeps, id, members)
		count += json_integer_value(members);
	return count;
}

static bool
has_task(const struct zk_reply *listing, const char *token)
{
	for (int i = 0; i < listing->child_count; i++)
		if (listing->children[i].kind == NODE_TASK && strcmp(listing->children[i].task.token, token) == 0)
			return true;
	return false;
}

static void
on_segment_listed(void *context, const struct zk_reply *listing)
{
	struct check *check = context;

	for (int i = 0; i < listing->child_count; i++) {
		const struct node *child = &listing->children[i];

		if (child->kind != NODE_CONDITION || child->condition.kind != CONDITION_KEEP)
			continue;
		/* A condition can outlast its task. */
		if (get_int(check->keeps, child->condition.text, 0) > 0 && has_task(listing, child->task.token))
			put_int(check->keeps, child->condition.text, 0);
	}
}

/* Finds the sources that another unfinished task keeps. The leader counts these already. */
static int
find_reserved_sources(struct check *check, const struct budget *budget)
{
	struct zkq_call *call = check->sources.call;

	if (count_unreserved_members(check) * RESULT_TYPICAL_BYTES < budget->limit / SMALL_SHARE)
		return ZKQ_OK;

	const struct zk_reply *segments = call_list(call, node_of_queue(NODE_TASKS, check->sources.queue));
	int error = call_await(call);

	for (int i = segments->child_count - 1; error == ZKQ_OK && i >= 0; i--) {
		if (segments->children[i].kind != NODE_SEGMENT || count_unreserved_members(check) == 0)
			continue;
		plan_list(&call->plan, 0, 0, segments->children[i], false);
		error = call_read(call, on_segment_listed, check);
	}
	return error;
}

/*
 * Refuses a receiver, which has this number of tasks and own_bytes, if it does not fit beside its sources into room,
 * which is that of an empty queue.
 */
static int
check_total_size(struct check *check, const struct budget *budget, int tasks, int64_t own_bytes, int64_t room)
{
	struct zkq_call *call = check->sources.call;
	const int64_t bytes = own_bytes + check->members * RESULT_TYPICAL_BYTES;
	int64_t waiting_max;

	if (bytes <= room)
		return ZKQ_OK;
	const int error = budget_read_waiting_max(call, check->sources.queue, &waiting_max);
	if (error != ZKQ_OK)
		return error;

	const int64_t limit = (int64_t)((double)bytes / (double)room * (double)budget->limit);
	return call_fail(call, ZKQ_ESIZE,
	    "receive: the submission is too large together with its %lld sources, because ZooKeeper keeps all of their "
	    "results in memory. Use smaller jobs, or %s",
	    (long long)check->members, budget_propose_limit(&call->arena, limit, tasks, waiting_max));
}

static bool
has_room_for_sources(const struct check *check, const struct budget *budget)
{
	return count_unreserved_members(check) * RESULT_TYPICAL_BYTES <= MAX(budget_room(budget, ACCOUNT_TASKS), 0);
}

static int
admit_task(struct check *check)
{
	struct zkq_call *call = check->sources.call;
	struct budget budget;
	int error = budget_read_queue(call, check->sources.queue, &budget);
	const struct budget unused = { .limit = budget.limit, .queue_count = 1 };

	if (error == ZKQ_OK)
		error = check_total_size(check, &budget, 1, 0, budget_room(&unused, ACCOUNT_TASKS));
	if (error != ZKQ_OK || has_room_for_sources(check, &budget))
		return error;

	error = find_reserved_sources(check, &budget);
	if (error != ZKQ_OK || has_room_for_sources(check, &budget))
		return error;

	error = call_sleep(call, ROOM_DELAY_MS);
	if (error == ZKQ_OK)
		error = budget_read_queue(call, check->sources.queue, &budget);
	if (error == ZKQ_OK)
		error = find_reserved_sources(check, &budget);
	if (error != ZKQ_OK || has_room_for_sources(check, &budget))
		return error;
	return call_fail(call, ZKQ_EFULL,
	    "receive: queue %s has no room to keep the results of %lld sources beside the unfinished tasks: %s; "
	    "try again later, or " RAISE_BUDGET_ADVICE,
	    check->sources.queue, (long long)count_unreserved_members(check),
	    budget_describe_use(&call->arena, &budget, ACCOUNT_TASKS));
}

/* Adds the sources to the plan, for which the submitter checks the present room. */
static int
admit_job(struct check *check, struct job_plan *plan)
{
	struct budget budget;
	int error = budget_read_queue(check->sources.call, check->sources.queue, &budget);
	const struct budget unused = { .limit = budget.limit, .queue_count = 1 };
	const int64_t own_bytes = budget_job_bytes(plan) + plan->kept_members * RESULT_TYPICAL_BYTES;
	/* A retry can be slightly larger than the job that was accepted. */
	const int64_t room = plan->retry_of ? budget_room(&unused, ACCOUNT_TASKS) : budget_job_room(&unused);

	if (error == ZKQ_OK)
		error = check_total_size(check, &budget, plan->size, own_bytes, room);
	if (error == ZKQ_OK)
		error = find_reserved_sources(check, &budget);
	plan->kept_members += count_unreserved_members(check);
	return error;
}

/* ---- sources that are named by id ---- */

/* Like sources_add(), but replaces the earlier sources. */
static int
select_sources(struct check *check, const char *id, const char *numbers)
{
	const int error = call_connect(check->sources.call);

	check->sources.count = 0;
	check->has_job = false;
	check->may_return = false;
	if (error != ZKQ_OK)
		return error;
	return history_explain_failure(check->sources.call, sources_add(&check->sources, id, numbers), "receive", id,
	    id);
}

/* The worker takes the index of a receiver for the number of its source, which holds only in a plain array. */
static int
check_array(struct zkq_call *call, const char *id)
{
	json_auto_t *task = NULL;
	int error = call_connect(call);

	if (error == ZKQ_OK)
		error = get_task(call, id, &task);

	json_auto_t *stages = names_make_stages(json_object_get(task, "task"));
	if (json_array_size(stages) > 1 || json_object_get(task, "member"))
		return call_fail(call, ZKQ_EINVAL,
		    "receive_each: %s: expected a whole array, not a pipeline or members of a job; use receive, "
		    "or make this task a stage of that pipeline",
		    id);
	return history_explain_failure(call, error, "receive_each", id, id);
}

static int
read_ended_sources(struct check *check, const char *id)
{
	struct zkq_call *call = check->sources.call;
	const int error = sources_read(&check->sources, 0, id, NEED_FILES);

	if (error != ZKQ_ENOENT)
		return error;
	return history_explain_failure(call, error, "receive", id,
	    task_id_format(&call->arena, &check->sources.missing));
}

/* A source that has failed is no error: the receiver is skipped, as for "after", and can be retried with it. */
static int
check_source(struct check *check, const char *id, const char *numbers)
{
	struct zkq_call *call = check->sources.call;
	json_auto_t *task = NULL;
	int error = ZKQ_OK;

	if (numbers)
		error = check_array(call, id);
	if (error == ZKQ_OK)
		error = select_sources(check, id, numbers);
	if (error != ZKQ_OK)
		return error;
	if (!check->has_job)
		put_int(check->keeps, task_id_format(&call->arena, &check->sources.list[0].id), 0);
	error = get_task(call, id, &task);
	if (error == ZKQ_ENOENT || has_string(task, "state", "done"))
		return read_ended_sources(check, id);

	const json_t *definition = json_object_get(task, "task");
	if (!check->has_job)
		check->may_return = !definition || json_object_get(definition, "return");
	if (error == ZKQ_OK && !check->may_return)
		return call_fail(call, ZKQ_EINVAL, "receive: %s " NO_FILES_MESSAGE, id);
	return error;
}

int
receive_prepare_task(struct zkq_call *call, const char *queue, struct submit_task *task)
{
	struct check check;
	int error = ZKQ_OK;

	if (!json_scan_has(task->text, task->len, "receive"))
		return ZKQ_OK;

	json_auto_t *fields = parse_json_bytes(task->text, task->len, JSON_ALLOW_NUL, NULL);
	begin_check(&check, call, queue);
	EACH_ITEM (id, json_object_get(fields, "receive"))
		if (error == ZKQ_OK)
			error = check_source(&check, json_string_value(id), NULL);
	if (error == ZKQ_OK && check.members > 0)
		error = admit_task(&check);
	if (error == ZKQ_OK)
		error = add_conditions(&check, &task->conditions, &task->condition_count);
	end_check(&check);
	return error;
}

/* ---- jobs ---- */

/* Returns the indexes of the members of a stage, plus offset, in the arena of the call. */
static const char *
list_indexes(struct zkq_call *call, const json_t *stage, int64_t offset)
{
	const uint32_t shift = (uint32_t)(offset - get_int(stage, "offset", 0));
	const int64_t index = get_int(json_object_get(stage, "task"), "index", -1);
	struct number_list indexes = { 0 };

	/* A retry may have a stage for each member. */
	if (!get_bool(stage, "expand") && index >= 0)
		return arena_printf(&call->arena, "%lld", (long long)(index + offset));

	EACH_NUMBER (number, get_string(stage, "numbers"))
		numbers_add(&call->arena, &indexes, number + shift, number + shift);
	return indexes.text;
}

/* Checks an id in "receive_each". Only a retry may leave out some members of that job. */
static int
check_counterparts(struct check *check, const json_t *stage, const char *id, bool is_retry)
{
	struct zkq_call *call = check->sources.call;
	const int size = (int)numbers_count(get_string(stage, "numbers"));

	if (!is_retry) {
		const int error = select_sources(check, id, NULL);

		if (error != ZKQ_OK)
			return error;
		if (!check->has_job || check->sources.count != size)
			return call_fail(call, ZKQ_EINVAL,
			    "receive_each: %s is not an array of %d members; both arrays must have the same indexes",
			    id, size);
	}
	return check_source(check, id, list_indexes(call, stage, 0));
}

/* Checks members that a retry receives from but does not repeat. numbers may be NULL. */
static int
check_earlier_sources(struct check *check, const char *retry_of, const char *numbers)
{
	if (!numbers)
		return ZKQ_OK;

	int error = select_sources(check, retry_of, numbers);
	if (error == ZKQ_OK)
		error = sources_read(&check->sources, 0, retry_of, NEED_ANY_END);
	if (error == ZKQ_OK && check->check_files)
		return check->check_files(&check->sources);
	return error;
}

/* Marks the wanted members as known, and returns the numbers of those that were not, or NULL. */
static const char *
take_unknown(struct arena *arena, const char *wanted, bool *known)
{
	struct number_list numbers = { 0 };

	EACH_NUMBER (number, wanted) {
		if (!known[number])
			numbers_add(arena, &numbers, number, number);
		known[number] = true;
	}
	return numbers.text;
}

/* Returns the numbers from the first member of a row of the lineage to before that of the next one, or NULL. */
static const char *
select_row(struct arena *arena, const char *numbers, const json_t *row, const json_t *next)
{
	const long first = atol(get_string_or(row, "numbers", ""));
	const long end = next ? atol(get_string_or(next, "numbers", "")) : MEMBER_NUMBER_MAX + 1;
	struct number_list selected = { 0 };

	EACH_NUMBER (number, numbers)
		if (number >= first && number < end)
			numbers_add(arena, &selected, number, number);
	return selected.text;
}

/* A source with "sent_only" has no label, because it can stand for many stages. The lineage has their names. */
static int
name_lost_stages(struct check *check, const json_t *job, const char *numbers, json_t *lost)
{
	const json_t *table = json_object_get(json_object_get(job, "lineage"), "digests");

	EACH_ITEM (row, table) {
		const char *own =
		    select_row(&check->sources.call->arena, numbers, row, json_array_get(table, row_index + 1));
		const char *name = get_string_or(row, "stage", "STAGE");
		const int error =
		    check_earlier_sources(check, get_string(job, "retry_of"), contains_string(lost, name) ? NULL : own);

		if (error == ZKQ_ENOENT)
			add_string(lost, name);
		else if (error != ZKQ_OK)
			return error;
	}
	return json_array_size(lost) > 0 ? ZKQ_OK : ZKQ_ENOENT;
}

/*
 * Adds to the array "lost" the label of each stage whose files this stage receives, if they are gone. known marks the
 * members that need no check.
 */
static int
find_lost_stages(struct check *check, const json_t *job, const json_t *stage, bool *known, json_t *lost)
{
	struct zkq_call *call = check->sources.call;

	EACH_ITEM (source, json_object_get(json_object_get(stage, "task"), "receive_stages")) {
		const int64_t offset = get_int(source, "offset", -1); /* only with "receive_each" */
		const char *label = get_string_or(source, "label", "");
		const char *wanted = get_string(source, "numbers");

		if (contains_string(lost, label))
			continue;
		if (offset >= 0)
			wanted = list_indexes(call, stage, offset);
		wanted = take_unknown(&call->arena, wanted, known);

		int error = call_yield(call);
		if (error == ZKQ_OK)
			error = check_earlier_sources(check, get_string(job, "retry_of"), wanted);
		if (error == ZKQ_ENOENT && get_bool(source, "sent_only")) {
			error = name_lost_stages(check, job, wanted, lost);
		} else if (error == ZKQ_ENOENT) {
			add_string(lost, label);
			error = ZKQ_OK;
		}
		if (error != ZKQ_OK)
			return error;
	}
	return ZKQ_OK;
}

/* If files are gone, the error lists the stages that have to run again as "from". */
static int
check_earlier_members(struct check *check, const json_t *job, const struct job_plan *plan)
{
	struct zkq_call *call = check->sources.call;
	bool *known = xcalloc(MEMBER_NUMBER_MAX + 1, sizeof *known);
	json_auto_t *lost = json_array();
	const char *options = "";
	int error = ZKQ_OK;

	EACH_NUMBER (number, plan->numbers)
		known[number] = true;

	EACH_ITEM (stage, json_object_get(job, "stages")) {
		error = find_lost_stages(check, job, stage, known, lost);
		if (error != ZKQ_OK)
			break;
	}

	free(known);
	if (error != ZKQ_OK || json_array_size(lost) == 0)
		return error;

	EACH_ITEM (label, lost)
		options = arena_printf(&call->arena, "%s --from=%s", options, json_string_value(label));

	json_object_set(call->error, "from", lost);
	return call_fail(call, ZKQ_EINVAL,
	    "it needs files of stage %s that are lost, or whose results have left ZooKeeper; to produce them "
	    "again, add%s",
	    json_string_value(json_array_get(lost, 0)), options);
}

/* The members that a retry does not repeat have their results in the earlier tries, as far as those still exist. */
static int
keep_earlier_tries(struct check *check, const char *retry_of)
{
	struct job_info job = { 0 };
	struct task_id id;
	int error = ZKQ_OK;

	for (int length = 0; retry_of && length < RETRY_CHAIN_MAX; length++) {
		if (!id_parse(retry_of, &id) || strcmp(id.queue, check->sources.queue) != 0)
			break;
		error = job_read(check->sources.call, &id, &job);
		if (error != ZKQ_OK)
			break;
		keep_job(check, &job);
		retry_of = job.data.retry_of;
	}
	job_info_free(&job);
	return error == ZKQ_ENOENT ? ZKQ_OK : error;
}

/* Checks the sources outside the job. Many stages may receive from the same one. */
static int
check_named_sources(struct check *check, const json_t *stages, bool is_retry)
{
	json_auto_t *checked = json_object();
	int error;

	EACH_ITEM (stage, stages) {
		const json_t *task = json_object_get(stage, "task");

		EACH_ITEM (id, json_object_get(task, "receive")) {
			if (get_bool(checked, json_string_value(id)))
				continue;
			put_bool(checked, json_string_value(id), true);
			error = check_source(check, json_string_value(id), NULL);
			if (error != ZKQ_OK)
				return error;
		}

		EACH_ITEM (id, json_object_get(task, "receive_each")) {
			error = check_counterparts(check, stage, json_string_value(id), is_retry);
			if (error != ZKQ_OK)
				return error;
		}
	}
	return ZKQ_OK;
}

int
receive_prepare_job(struct zkq_call *call, const char *queue, const json_t *job, struct job_plan *plan,
    receive_check_fn *check_files)
{
	const json_t *stages = json_object_get(job, "stages");
	struct check check;

	if (plan->passes_files && !plan->numbers)
		return call_fail(call, ZKQ_EINVAL,
		    "receive: the member numbers of the job are too scattered to be recorded; submit it with ranges");

	begin_check(&check, call, queue);
	check.check_files = check_files;

	int error = check_named_sources(&check, stages, plan->retry_of != NULL);
	if (error == ZKQ_OK && check.members > 0)
		error = admit_job(&check, plan);
	if (error == ZKQ_OK && plan->passes_files && plan->retry_of)
		error = check_earlier_members(&check, job, plan);
	if (error == ZKQ_OK && plan->retry_of)
		error = call_connect(call);
	if (error == ZKQ_OK)
		error = keep_earlier_tries(&check, plan->retry_of);
	if (error == ZKQ_OK)
		error = add_conditions(&check, &plan->conditions, &plan->condition_count);
	end_check(&check);
	return error;
}
