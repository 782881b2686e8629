/* SPDX-License-Identifier: Apache-2.0 */
/*
 * change.c: gives each task of a change exactly one item; see change.h.
 */
#include "config.h"

#include "lib/methods/task/change.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "core/tree/condition.h"
#include "core/tree/job.h"
#include "core/tree/task.h"
#include "core/util/alloc.h"
#include "lib/handle/method.h"
#include "lib/reader/describe.h"
#include "lib/reader/history.h"

/* ---- items ---- */

static bool
is_prevented_by_state(const struct task_verdict *verdict)
{
	if (verdict->error == ZKQ_EENDED)
		return true;
	return verdict->code && (strcmp(verdict->code, "NotWaiting") == 0 || strcmp(verdict->code, "NotRunning") == 0);
}

/*
 * Counts the outcome of a member that was named by the id of its job. Returns false if it needs an item of its own. It
 * is normal for a job that some members are running or have ended, so that is no error.
 */
static bool
count_member(struct change *change, const struct target *target, const struct task_verdict *verdict)
{
	const char *outcome;

	if (!target->selected->implied || get_bool(change->call->request, "dry_run"))
		return false;

	if (is_prevented_by_state(verdict))
		outcome = "unchanged";
	else if (verdict->error)
		return false;
	else if (verdict->pending)
		outcome = "pending";
	else if (verdict->applied || target->stage >= STAGE_REQUESTED)
		outcome = "changed";
	else
		outcome = "unchanged";

	json_t *total = json_object_get(change->totals, target->selected->job_id);
	if (!total)
		total = put_value(change->totals, target->selected->job_id,
		    json_pack("{si si si}", "changed", 0, "pending", 0, "unchanged", 0));
	add_int(total, outcome, 1);
	return true;
}

void
change_emit_total(const struct change *change, const char *id, json_t *total)
{
	struct arena *arena = &change->call->arena;
	const long long changed = get_count(total, "changed");
	const long long pending = get_count(total, "pending");
	const long long unchanged = get_count(total, "unchanged");
	const bool is_requested = changed > 0 || pending > 0;
	const bool moves_later = change->wait == NO_WAIT && change->to;
	const char *verb = moves_later ? "will move" : change->kind->member;
	const char *message = arena_printf(arena, "%lld member%s %s", changed, changed == 1 ? "" : "s", verb);
	json_t *item;

	if (pending)
		message = arena_printf(arena, "%s; %lld requested, but not done yet", message, pending);
	if (unchanged)
		message = arena_printf(arena, "%s; %lld unchanged because of their state", message, unchanged);

	if (is_requested)
		item = json_pack("{ss ss}", "id", id, "message", message);
	else
		item = error_item(change->call->handle, id, ZKQ_EBUSY, message);
	put_bool(item, "requested", is_requested);
	put_bool(item, change->kind->member, changed && !pending && !moves_later);
	put_string(item, "to", change->to);
	if (pending)
		put_bool(item, "pending", true);
	put_value(item, "members", json_incref(total));
	call_emit(change->call, item);
}

static json_t *
describe_verdict(const struct change *change, const struct target *target, struct task_verdict verdict)
{
	const char *id = target->selected->text;
	json_t *item;

	if (verdict.error) {
		item = error_item(change->call->handle, id, verdict.error, verdict.message);
		put_string(json_object_get(item, "error"), "code", verdict.code);
	} else {
		item = json_pack("{ss}", "id", id);
		put_format(item, "message", "%s", verdict.message);
	}

	if (verdict.error != ZKQ_EUNKNOWN)
		put_bool(item, "requested", verdict.applied || target->stage >= STAGE_REQUESTED);
	put_bool(item, change->kind->member, verdict.applied);
	put_string(item, "to", change->to);
	if (verdict.pending)
		put_bool(item, "pending", true);
	if (verdict.warning)
		put_value(item, "warning", json_pack("{ss ss}", "code", "Blocked", "message", verdict.warning));
	if (verdict.task)
		put_value(item, "task", json_incref(verdict.task));
	describe_selected(change->call, item, target->selected);
	return item;
}

static bool
may_have_record(const struct selected *selected)
{
	return selected->valid || strpbrk(selected->text, MEMBER_SEPARATORS);
}

void
change_finish(struct change *change, struct target *target, struct task_verdict verdict)
{
	if (target->stage == STAGE_FINISHED) {
		json_decref(verdict.task);
		return;
	}

	json_t *item = NULL;
	if (!count_member(change, target, &verdict))
		item = describe_verdict(change, target, verdict);

	json_decref(verdict.task);
	target->stage = STAGE_FINISHED;
	change->unfinished--;
	call_progress(change->call);
	if (item && verdict.error == ZKQ_ENOENT && may_have_record(target->selected))
		add_value(change->missing, item);
	else if (item)
		call_emit(change->call, item);
}

void
change_emit_missing(struct change *change)
{
	EACH_ITEM (item, change->missing) {
		history_explain_refusal(change->call, item);
		call_emit(change->call, json_incref(item));
	}
	json_array_clear(change->missing);
}

struct task_verdict
verdict_of_success(const struct change *change)
{
	return (struct task_verdict){ .applied = true, .message = change->kind->applied };
}

struct task_verdict
verdict_of_conflict(const char *code, const char *message)
{
	return (struct task_verdict){ .error = ZKQ_EBUSY, .code = code, .message = message };
}

struct task_verdict
verdict_of_missing(const struct change *change, const struct target *target)
{
	const char *message = target->selected->problem;
	const char *usual = target->selected->job_id ? NO_MEMBER_MESSAGE : NO_TASK_MESSAGE;

	return (struct task_verdict){ .error = ZKQ_ENOENT, .message = message ? message : usual };
}

struct task_verdict
verdict_of_result(const struct change *change, const struct target *target, json_t *task)
{
	struct arena *arena = &change->call->arena;
	const char *worker = get_string(task, "worker");
	const char *to = change->to;
	const bool requested = target->stage >= STAGE_REQUESTED;
	const bool is_cancelled = requested && change->wanted.cancel && has_string(task, "state", "cancelled");
	const bool sets_only_time_limit = change->wait == WAIT_UPDATED && change->poll;
	const bool has_time_limit = get_ms(task, "time_limit_seconds", -1) == change->wanted.time_limit_ms;
	struct task_verdict verdict = { .applied = true, .task = task };

	if (is_cancelled && worker)
		verdict.message = arena_printf(arena, "cancelled (was on %s)", worker);
	else if (is_cancelled)
		verdict.message = change->kind->applied;
	else if (requested && to && has_string(task, "worker", to))
		verdict.message = arena_printf(arena, "has ended on %s", to);
	else if (requested && sets_only_time_limit && has_time_limit)
		verdict.message = "changed, but the task has ended in the meantime";
	else
		verdict = (struct task_verdict){ .error = ZKQ_EENDED, .task = task };
	return verdict;
}

struct task_verdict
verdict_of_record(const struct change *change, const struct target *target, const struct zk_reply *reply)
{
	assert(reply->rc == RC_OK);
	if (reply->bad)
		return verdict_of_rc(RC_INVALID, "the result record is invalid; see zkq admin fsck");
	return verdict_of_result(change, target, describe_result(&target->selected->id, &reply->record.result));
}

struct task_verdict
verdict_of_rc(enum rc rc, const char *message)
{
	if (rc == RC_NOAUTH || rc == RC_QUOTA)
		return (struct task_verdict){ .error = error_of_rc(rc) };
	return (struct task_verdict){ .error = ZKQ_EINVAL, .message = message };
}

/*
 * Returns whether the task may still be kept waiting although its release or update has succeeded. A job and its
 * members have separate holds, start times and dependencies, and the request changes only one side.
 */
static bool
may_still_wait(const struct change *change, const struct target *target, const struct task_verdict *verdict)
{
	const bool is_member = token_is_member(target->selected->id.token, NULL, NULL);
	const bool may_be_job = strlen(target->selected->id.token) == TOKEN_LEN;
	const bool is_release = change->wanted.hold == 0;
	const bool starts_now = change->wanted.start_at_ms == 0;

	if (verdict->error || verdict->task || target->selected->implied)
		return false;
	if (is_release)
		return is_member || (may_be_job && !verdict->applied);
	if (change->wait != WAIT_UPDATED)
		return false;
	if (starts_now)
		return is_member || may_be_job;
	return is_member && change->wanted.no_deps;
}

void
change_accept(struct change *change, struct target *target, struct task_verdict verdict)
{
	if (!may_still_wait(change, target, &verdict)) {
		change_finish(change, target, verdict);
		return;
	}

	assert(target->stage == (verdict.applied ? STAGE_REQUESTED : STAGE_NEW));
	target->stage = STAGE_ANSWERED;
	target->applied = verdict.applied;
	change->answered++;
	call_progress(change->call);
}

static void
count_delayed_members(struct zkq_call *call, const struct found_task *found, void *context)
{
	int *count = context;

	if (!found->task || !found->task->job)
		return;

	const struct job *job = found->task->job;
	for (uint32_t number = 0; number < job->block_count * MULTI_TASKS_MAX; number++) {
		const struct task *member = job_member(job, number);

		if (member && condition_start_ms(tree_snapshot_tree(found->snapshot), member) > 0)
			(*count)++;
	}
}

static void
ignore_task(void *context, int index, json_t *task)
{
}

/*
 * Returns a message if the job of this member, or the members of this job, still have the kind of condition that the
 * request removed. Otherwise returns NULL.
 */
static const char *
find_other_condition(const struct change *change, const struct target *target, const json_t *task)
{
	struct arena *arena = &change->call->arena;
	const char *job = target->selected->job_id ? target->selected->job_id : "JOB";
	int delayed = 0;

	if (change->wait == WAIT_UPDATED && json_object_get(task, "job"))
		inspect_tasks(change->call, &target->selected->text, 1, count_delayed_members, ignore_task, &delayed);
	if (delayed)
		return arena_printf(arena,
		    "the job may start, but some of its members have their own start time; run 'zkq update "
		    "--start-at now --members %s'",
		    target->selected->text);
	if (change->wanted.hold == 0 && json_object_get(task, "job") && has_string(task, "reason", "Held"))
		return arena_printf(arena,
		    "the job is not held, but some of its members are; run 'zkq release --members %s'",
		    target->selected->text);
	if (!token_is_member(target->selected->id.token, NULL, NULL))
		return NULL;
	if (change->wanted.hold == 0) {
		if (!has_string(task, "state", "held"))
			return NULL;
		return arena_printf(arena, "its job is held; run 'zkq release %s'", job);
	}

	if (has_string(task, "state", "blocked"))
		return arena_printf(arena, "its job waits for other tasks; run 'zkq update --no-deps %s'", job);
	if (has_string(task, "state", "delayed") && !json_object_get(task, "delayed_until"))
		return arena_printf(arena, "its job starts later; run 'zkq update --start-at now %s'", job);
	return NULL;
}

void
change_finish_answered(struct change *change, struct target *target, const json_t *task)
{
	const char *why = NULL;
	struct task_verdict verdict = { .message = target->applied ? change->kind->applied : change->kind->unchanged };

	assert(target->stage == STAGE_ANSWERED);
	if (task)
		why = find_other_condition(change, target, task);
	if (why)
		verdict = verdict_of_conflict("Blocked", why);
	verdict.applied = target->applied;
	target->stage = target->applied ? STAGE_REQUESTED : STAGE_NEW;
	change->answered--;
	change_finish(change, target, verdict);
}

/* ---- reading tasks ---- */

struct review {
	struct change *change;
	struct target **targets;
	review_fn *on_live;
};

static void
on_task(void *context, int index, json_t *task)
{
	const struct review *review = context;
	struct change *change = review->change;
	struct target *target = review->targets[index];

	if (target->stage == STAGE_ANSWERED)
		change_finish_answered(change, target, task);
	else if (json_object_get(task, "error"))
		change_finish(change, target, verdict_of_missing(change, target));
	else if (describes_result(task))
		change_finish(change, target, verdict_of_result(change, target, json_incref(task)));
	else
		review->on_live(change, target, task);
}

int
change_review(struct change *change, enum stage stage, int most, inspect_fn *inspect, review_fn *on_live)
{
	struct review review = { change, xcalloc((size_t)most, sizeof *review.targets), on_live };
	const char **ids = xcalloc((size_t)most, sizeof *ids);
	int count = 0;

	for (int i = 0; i < change->count && count < most; i++)
		if (change->targets[i].stage == stage) {
			review.targets[count] = &change->targets[i];
			ids[count++] = change->targets[i].selected->text;
		}

	int error;
	if (inspect)
		error = inspect_tasks(change->call, ids, count, inspect, on_task, &review);
	else
		error = get_tasks(change->call, ids, count, on_task, &review);
	free(ids);
	free(review.targets);
	return error;
}
