/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry.c: submits ended tasks again, together with the tasks that were skipped because of them.
 *
 * A dead letter is replaced by the new task in one transaction (core/submitter/group.c). A result stays, and the
 * idempotency key of the new task records the retry. So each task is retried only once, whoever tries.
 *
 * These keys also preserve the order: a dependency on a retried task becomes a dependency on its latest retry, whether
 * this call or an earlier one created that. Tasks are therefore submitted in waves, each after its dependencies.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/array.h"
#include "lib/handle/error.h"
#include "lib/handle/loop.h"
#include "lib/handle/pending.h"
#include "lib/task/retry_set.h"

#define ID_LIST_SIZE (AFTER_MAX * (ID_MAX + 1) + 1)

enum dependency_kind {
	AFTER,
	AFTER_ANY,
	AFTER_FAIL,
	DEPENDENCY_KINDS
};

struct retry {
	struct retry_set set;
	bool no_deps;
	zkq_retry_fn *callback;
	void *context;
	struct start_rule *blocked; /* the dependencies of live tasks, from the last scan */
	int blocked_count, blocked_room;
};

static void
answer(struct retry *retry, struct retry_task *task, int error, const char *id, bool existed, const char *text)
{
	if (task->answered)
		return;
	task->answered = true;
	task->error = error;
	snprintf(task->new_id, sizeof task->new_id, "%s", id);
	retry->callback(retry->context, task->index, task->name, error, id, existed, text);
}

/* ---- dependencies ---- */

/* A position in the dependencies of a start rule. Initialize only when. */
struct cursor {
	const struct start_rule *when;
	enum dependency_kind kind;
	size_t offset;
	struct task_id id;
};

/* Sets kind and id to the next dependency. Returns false after the last one. */
static bool
next_dependency(struct cursor *cursor)
{
	const char *const lists[] = { cursor->when->after, cursor->when->after_any, cursor->when->after_fail };

	for (; cursor->kind < DEPENDENCY_KINDS; cursor->kind++, cursor->offset = 0)
		for (const char *list = lists[cursor->kind]; list && list[cursor->offset];) {
			const char *start = list + cursor->offset;
			const size_t len = strcspn(start, ",");
			char text[ID_MAX + 1];

			cursor->offset += len + (start[len] == ',');
			snprintf(text, sizeof text, "%.*s", (int)len, start);
			if (id_parse(text, &cursor->id))
				return true;
		}
	return false;
}

/* Follows earlier retries from the task id, as far as the set has them. NULL if the set lacks id itself. */
static struct retry_task *
find_latest(const struct retry_set *set, const struct task_id *id)
{
	struct retry_task *task = retry_set_find(set, id), *next;

	/* The limit ends a cycle of keys that were written by hand. */
	for (int i = 0; task && task->retried_as.token[0] && i < set->count; i++, task = next)
		if (!(next = retry_set_find(set, &task->retried_as)))
			break;
	return task;
}

/* Whether the rule names a task that this call replaces. If unanswered, only one whose new id is not known yet. */
static bool
depends_on_retried(const struct retry *retry, const struct start_rule *when, bool unanswered)
{
	for (struct cursor cursor = { .when = when }; next_dependency(&cursor);) {
		const struct retry_task *other = find_latest(&retry->set, &cursor.id);

		if (other && other->retried_by && !(unanswered && other->retried_by->answered))
			return true;
	}
	return false;
}

static bool
is_skipped(const struct retry_task *task)
{
	return task->ended && task->result.outcome.state == STATE_SKIPPED;
}

/* Extends the set until it has every earlier retry, and the dependencies of every task that may be submitted. */
static int
read_related(struct retry_set *set)
{
	int error = retry_set_read(set);

	for (int first = 0; error == ZKQ_OK && first < set->count; error = retry_set_read(set))
		for (const int end = set->count; first < end; first++) {
			const struct retry_task *task = set->tasks[first];

			if (task->retried_as.token[0])
				retry_set_add(set, &task->retried_as);
			if (task->selected || is_skipped(task))
				for (struct cursor cursor = { .when = &task->when }; next_dependency(&cursor);)
					retry_set_add(set, &cursor.id);
		}
	return error;
}

/* ---- finding the tasks that were skipped ---- */

static void
on_listed(void *context, int index, int error, const struct zkq_info *info)
{
	struct retry *retry = context;
	struct arena *arena = &retry->set.arena;
	struct task_id id;

	(void)index;
	if (error != ZKQ_OK || !id_parse(info->id, &id))
		return;
	if (info->ended) {
		struct retry_task *task = retry_set_add(&retry->set, &id);

		if (task && task->live && !task->answered)
			task->read = false; /* it has been skipped since the last scan */
	} else if (info->after || info->after_fail) {
		struct start_rule *when =
		    array_add(&retry->blocked, &retry->blocked_count, &retry->blocked_room, sizeof *when);

		if (when)
			*when = (struct start_rule){ .after = arena_string(arena, info->after),
				.after_fail = arena_string(arena, info->after_fail) };
		else
			arena->failed = true;
	}
}

static void
select_dependents(struct retry *retry)
{
	const struct retry_set *set = &retry->set;

	for (int i = 0; i < set->count; i++)
		if (set->tasks[i]->selected)
			find_latest(set, &set->tasks[i]->id)->retried_by = set->tasks[i];
	for (bool more = true; more;) {
		more = false;
		for (int i = 0; i < set->count; i++) {
			struct retry_task *task = set->tasks[i];

			if (!is_skipped(task) || task->retried_by || task->selected || task->answered ||
			    task->error != ZKQ_OK || !depends_on_retried(retry, &task->when, false))
				continue;
			task->retried_by = task;
			task->selected = more = true;
		}
	}
}

/* Whether a live task still waits for a selected one. The leader may be about to skip it. */
static bool
has_unsettled_dependent(const struct retry *retry)
{
	for (int i = 0; i < retry->blocked_count; i++)
		for (struct cursor cursor = { .when = &retry->blocked[i] }; next_dependency(&cursor);) {
			const struct retry_task *other = retry_set_find(&retry->set, &cursor.id);

			if (other && other->selected)
				return true;
		}
	return false;
}

/* A script may retry a task as soon as it has failed, so this waits until the leader has skipped the dependents. */
static int
find_dependents(struct retry *retry, const char **why)
{
	static const char *const states[] = { "blocked", "held", "delayed", "skipped", NULL };
	const struct zkq_list_options options = { .size = sizeof options, .ended = 1, .states = states, .brief = 1 };
	struct retry_set *set = &retry->set;

	for (int64_t deadline = 0;; loop_wait_briefly(set->handle, deadline)) {
		retry->blocked_count = 0;
		int error = zkq_list_sync(set->handle, &options, set->timeout_ms, on_listed, retry, NULL);
		if (error == ZKQ_OK)
			error = read_related(set);
		if (error != ZKQ_OK)
			return error;
		select_dependents(retry);
		if (!has_unsettled_dependent(retry))
			return ZKQ_OK;
		if (!deadline)
			deadline = loop_deadline(set->timeout_ms);
		if (link_now_ms() >= deadline) {
			*why = "no dispatcher has skipped the tasks that wait for it yet; try again, or use --no-deps";
			return ZKQ_ETIMEOUT;
		}
	}
}

/* ---- the start rule of a new task ---- */

static void
append_id(char list[ID_LIST_SIZE], const char *id)
{
	const size_t len = strlen(list);

	snprintf(list + len, ID_LIST_SIZE - len, "%s%s", len && *id ? "," : "", id);
}

/*
 * Whether a dependency that has ended is in the state that kind asks for. If its result is gone, it is assumed to be,
 * unless it is the reason why the task was skipped.
 */
static bool
has_ended_as_required(const struct retry_task *task, const struct retry_task *other, enum dependency_kind kind)
{
	const enum task_state state = other->result.outcome.state;
	const char *reason = task->result.outcome.reason;

	if (!other->ended)
		return !is_skipped(task) || (kind == AFTER && !(reason && strstr(reason, other->name)));
	return kind == AFTER ? state == STATE_DONE : task_state_is_failure(state);
}

static const char *
describe_obstacle(struct arena *arena, const struct retry_task *other, const char *required)
{
	return arena_printf(arena, "it requires %s to %s, but %s%s; to run it anyway, retry it with --no-deps",
	    other->name, required, other->ended ? "that task ended as " : "the result of that task is gone",
	    !other->ended                              ? ""
		: other->result.outcome.state < STATES ? task_state_word(other->result.outcome.state)
						       : "unknown");
}

/*
 * Sets the dependencies of the new task in *when: those of the old task that are still open, with the ids of their
 * latest retries. Returns false if they can never be met; *why gives the reason then.
 */
static bool
map_dependencies(struct retry *retry, const struct retry_task *task, struct start_rule *when, const char **why)
{
	struct arena *arena = &retry->set.arena;
	char lists[DEPENDENCY_KINDS][ID_LIST_SIZE];
	const struct retry_task *not_failed = NULL;
	bool failed = false;

	lists[AFTER][0] = lists[AFTER_ANY][0] = lists[AFTER_FAIL][0] = '\0';
	for (struct cursor cursor = { .when = &task->when }; next_dependency(&cursor);) {
		const struct retry_task *other = find_latest(&retry->set, &cursor.id), *by = other->retried_by;

		if (by && by->error == ZKQ_OK) {
			append_id(lists[cursor.kind], by->new_id);
		} else if ((by && by->error != ZKQ_EINVAL) || other->error == ZKQ_ENOAUTH) {
			*why = arena_printf(arena, "it depends on %s, which could not be %s", other->name,
			    by ? "retried" : "read");
			return false;
		} else if (other->live) {
			append_id(lists[cursor.kind], other->name);
		} else if (cursor.kind == AFTER_FAIL) {
			failed |= has_ended_as_required(task, other, AFTER_FAIL);
			not_failed = other;
		} else if (cursor.kind == AFTER && !has_ended_as_required(task, other, AFTER)) {
			*why = describe_obstacle(arena, other, "succeed");
			return false;
		}
	}
	if (failed) {
		append_id(lists[AFTER_ANY], lists[AFTER_FAIL]);
	} else if (lists[AFTER_FAIL][0]) {
		when->after_fail = arena_string(arena, lists[AFTER_FAIL]);
	} else if (not_failed) {
		*why = describe_obstacle(arena, not_failed, "fail");
		return false;
	}
	when->after = lists[AFTER][0] ? arena_string(arena, lists[AFTER]) : NULL;
	when->after_any = lists[AFTER_ANY][0] ? arena_string(arena, lists[AFTER_ANY]) : NULL;
	return true;
}

/* A skipped task never had its turn, so its retry keeps its times and its hold. */
static void
keep_times_and_hold(const struct retry_task *task, struct start_rule *when)
{
	const struct start_rule *old = &task->when;

	when->hold = task->result.held;
	when->by_ms = old->by_ms;
	when->at_ms = old->at_ms;
	if (old->in_ms && task->submitted_ms && (!old->by_ms || task->submitted_ms + old->in_ms < old->by_ms))
		when->at_ms = task->submitted_ms + old->in_ms;
	else
		when->in_ms = old->in_ms;
}

/* Fills *to with the new task. Returns false after answering for a task that cannot be retried. */
static bool
make_task(struct retry *retry, struct retry_task *task, struct arena *arena, struct submit_task *to)
{
	struct start_rule when = { 0 };
	char key[RETRY_KEY_SIZE];
	const char *why = NULL;

	if (!retry->no_deps && !map_dependencies(retry, task, &when, &why)) {
		answer(retry, task, ZKQ_EINVAL, "", false, why);
		return false;
	}
	if (!retry->no_deps && is_skipped(task))
		keep_times_and_hold(task, &when);
	*to = (struct submit_task){ .priority = task->result.priority,
		.class_text = task->class_text,
		.class_hash = task->class_hash,
		.key_hash = task->key_hash,
		.letter = task->dead ? &task->result : NULL };
	to->text = task_text_again(arena, task->result.task, strlen(task->result.task), task->name, &when,
	    retry->set.handle->by, link_wall_ms(), &to->len);
	to->condition_count = start_rule_conditions(arena, &when, link_wall_ms(), &to->conditions);
	/* A repeated retry is recorded as the successor of the latest one, so that the latest no longer counts. */
	struct retry_task *latest = find_latest(&retry->set, &task->id);
	if (!latest->retried_as.token[0] && !latest->key_used && (latest == task || !latest->selected)) {
		latest->key_used = true;
		to->idempotency_hash = info_retry_key(&latest->id, key);
		to->key = arena_string(arena, key);
	}
	arena->failed |= !to->text;
	return true;
}

/* ---- submitting ---- */

struct wave {
	struct retry *retry;
	struct retry_task *tasks[RETRY_SLICE]; /* of one queue */
	int count, unanswered;
};

static void
on_submitted(void *context, int index, int error, const struct answer *reply)
{
	struct wave *wave = context;
	char id[ID_MAX + 1] = "";

	if (reply && reply->kind != ANSWER_REFUSED)
		id_write(&reply->task_id, id);
	if (reply)
		error = reply->kind == ANSWER_REFUSED ? error_of_refusal(reply)
		    : reply->kind == ANSWER_UNKNOWN   ? ZKQ_EUNKNOWN
						      : ZKQ_OK;
	wave->unanswered--;
	answer(wave->retry, wave->tasks[index], error, id, reply && reply->kind == ANSWER_EXISTS,
	    reply ? reply->text : NULL);
}

static int
submit_wave(struct retry *retry, struct wave *wave)
{
	struct zkq *handle = retry->set.handle;
	struct pending_call *pending = pending_make(CALL_SUBMIT, wave->count);
	const int64_t deadline = loop_deadline(retry->set.timeout_ms);
	int count = 0, error = ZKQ_OK;

	if (!pending)
		return ZKQ_ENOMEM;
	struct submit_task *tasks = arena_alloc(&pending->arena, (size_t)wave->count * sizeof *tasks);
	for (int i = 0; tasks && i < wave->count; i++)
		if (make_task(retry, wave->tasks[i], &pending->arena, &tasks[count]))
			wave->tasks[count++] = wave->tasks[i];
	pending->count = pending->left = pending->call.submit.count = wave->unanswered = count;
	pending->call.submit.queue = wave->tasks[0]->id.queue;
	pending->call.submit.tasks = tasks;
	pending->call.submit.by = handle->by;
	pending->call.submit.at_wall_ms = link_wall_ms();
	pending->on_answer = on_submitted;
	pending->context = wave;
	if (pending->arena.failed || retry->set.arena.failed)
		error = ZKQ_ENOMEM;
	if (error != ZKQ_OK || !count) {
		pending_free(pending);
		return error;
	}
	const uint64_t call = pending_begin(handle, pending);
	while (wave->unanswered > 0 && error == ZKQ_OK)
		if (!loop_turn(handle, deadline, NULL, 0))
			error = loop_late(handle);
	pending_forget(handle, call); /* answers for the remaining tasks */
	return error;
}

static bool
is_open(const struct retry_task *task)
{
	return task->selected && !task->answered;
}

static int
submit_all(struct retry *retry)
{
	const struct retry_set *set = &retry->set;
	int error = ZKQ_OK;

	for (int first = 0; first < set->count && error == ZKQ_OK;) {
		if (!is_open(set->tasks[first])) {
			first++;
			continue;
		}
		struct wave wave = { .retry = retry };
		for (int i = first; i < set->count && wave.count < RETRY_SLICE; i++) {
			struct retry_task *task = set->tasks[i];

			if (is_open(task) && (!wave.count || strcmp(task->id.queue, wave.tasks[0]->id.queue) == 0) &&
			    !depends_on_retried(retry, &task->when, true))
				wave.tasks[wave.count++] = task;
		}
		if (wave.count)
			error = submit_wave(retry, &wave);
		else
			answer(retry, set->tasks[first], ZKQ_EINVAL, "", false,
			    "its dependencies form a cycle; use --no-deps");
	}
	return error;
}

/* ---- the call ---- */

/* Selects the named tasks that can be retried, and answers for the others. Returns whether any was selected. */
static bool
select_named(struct retry *retry)
{
	bool any = false;

	for (int i = 0; i < retry->set.count; i++) {
		struct retry_task *task = retry->set.tasks[i];
		char id[ID_MAX + 1];

		if (task->retried_as.token[0] && !task->again) {
			id_write(&task->retried_as, id);
			answer(retry, task, ZKQ_OK, id, true, NULL);
		} else if (task->error != ZKQ_OK) {
			answer(retry, task, task->error, "", false, task->why);
		} else {
			task->selected = any = true;
		}
	}
	return any;
}

/* Answers for the ids that have no task of their own in the set: malformed ones, and repetitions. */
static void
answer_others(struct retry *retry, const char *const *ids, int count)
{
	for (int i = 0; i < count; i++) {
		struct task_id id;
		const bool valid = ids[i] && id_parse(ids[i], &id);
		const struct retry_task *task = valid ? retry_set_find(&retry->set, &id) : NULL;

		if (!valid)
			retry->callback(retry->context, i, ids[i] ? ids[i] : "", ZKQ_EINVAL, "", false, "no task id");
		else if (!task)
			retry->callback(retry->context, i, ids[i], ZKQ_ENOMEM, "", false, NULL);
		else if (task->index != i)
			retry->callback(retry->context, i, ids[i], task->error, task->new_id, task->error == ZKQ_OK,
			    task->why);
	}
}

int
zkq_retry_sync(struct zkq *handle, const char *const *ids, int count, int flags, int timeout_ms, zkq_retry_fn *callback,
    void *context)
{
	struct retry retry = { .set = { .handle = handle, .timeout_ms = timeout_ms },
		.no_deps = flags & ZKQ_RETRY_NO_DEPS,
		.callback = callback,
		.context = context };
	struct retry_set *set = &retry.set;
	const char *why = NULL;

	if (!ids || count < 1 || !callback || handle->inside)
		return ZKQ_EINVAL;
	for (int i = 0; i < count; i++) {
		struct task_id id;
		struct retry_task *task = ids[i] && id_parse(ids[i], &id) ? retry_set_add(set, &id) : NULL;

		if (task && task->index < 0) {
			task->index = i;
			task->again = flags & ZKQ_RETRY_AGAIN;
		}
	}
	int error = retry_set_read(set);
	if (error == ZKQ_OK && select_named(&retry))
		error = retry.no_deps ? read_related(set) : find_dependents(&retry, &why);
	if (error == ZKQ_OK)
		error = submit_all(&retry);
	for (int i = 0; i < set->count; i++)
		if (set->tasks[i]->index >= 0 || set->tasks[i]->selected)
			answer(&retry, set->tasks[i], error, "", false, why);
	answer_others(&retry, ids, count);
	free(retry.blocked);
	arena_free(&set->arena);
	return error;
}
