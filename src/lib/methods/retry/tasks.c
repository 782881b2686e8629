/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tasks.c: submits ended tasks again, together with the tasks that were skipped because of them.
 *
 * A dead letter is replaced by the new task in one transaction (core/submitter/group.c). A result stays, and the
 * idempotency key of the new task records the retry. So each task is retried only once, even by different clients.
 *
 * These keys also preserve the order: a dependency on a retried task becomes a dependency on its latest retry, whether
 * this call or an earlier one created that. Tasks are therefore submitted in waves, each after its dependencies.
 *
 * A job takes part like any task; lib/methods/retry/job.c builds the new job.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/signature.h"
#include "core/tree/awaited.h"
#include "core/tree/condition.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/util/array.h"
#include "core/util/json_scan.h"
#include "lib/handle/method.h"
#include "lib/handle/submission.h"
#include "lib/methods/retry/job.h"
#include "lib/methods/retry/retry_set.h"
#include "lib/methods/task/manual_runs.h"
#include "lib/reader/get.h"
#include "lib/reader/list.h"
#include "lib/reader/resolve.h"
#include "lib/reader/retry_key.h"
#include "lib/reader/select.h"

#define ID_LIST_SIZE (AFTER_MAX * (ID_MAX + 1) + 1)
#define WAVE_MAX 250
/* The interval at which the leader is checked for having skipped the dependent tasks, and a lock is tried. */
#define POLL_INTERVAL_MS 100

enum dependency_kind {
	AFTER,
	AFTER_ANY,
	AFTER_FAIL,
	DEPENDENCY_KINDS
};

struct retry {
	struct retry_set set;
	bool no_deps;
	char lock[TOKEN_LEN + 1]; /* the token with which lock_jobs() holds the lock, or "" */
	const char *why;          /* details of the error that ends the call, or NULL */
	struct selection named;
	int reported; /* named tasks whose items have been emitted */
	/* the tasks with an outcome that the request did not name, in the order of their outcomes */
	struct retry_task **dependents;
	int dependent_count, dependent_room;
	/* The member whose job was read last, and that job: */
	struct task_id member;
	struct job_info job;
	struct task_id job_retried_as;
	/* more of its members that are pinned to a worker are selected than its max_running allows */
	bool job_over_limit;
};

/* ---- items ---- */

static bool
has_sent_files(const struct rec_result *result)
{
	const char *json = result->job ? result->job->data.shared : result->task;

	return json &&
	    (json_scan_has(json, strlen(json), "files_base64") || json_scan_has(json, strlen(json), "job_files"));
}

static void
emit_item(struct zkq_call *call, struct retry_task *task, const struct selected *named)
{
	const char *why = task->error == ZKQ_ENOENT && !task->why ? NO_TASK_MESSAGE : task->why;
	json_t *item =
	    task->error ? error_item(call->handle, task->name, task->error, why) : json_pack("{ss}", "id", task->name);

	if (task->new_id[0])
		put_string(item, task->error == ZKQ_EUNKNOWN ? "unconfirmed_id" : "retried_as", task->new_id);
	put_bool(item, "existed", task->existed);
	put_string(item, "removed_workers", task->removed_workers);
	if (task->error == ZKQ_OK && has_sent_files(&task->result))
		put_bool(item, "sent_files", true);
	if (named)
		describe_selected(item, named);
	else
		put_bool(item, "dependent", true);
	if (task->error == ZKQ_EBUSY)
		put_string(json_object_get(item, "error"), "code", "NotEnded");
	task->existed = task->error == ZKQ_OK; /* in case the request names it again */
	call_emit(call, item);
}

/* Answers arrive in the order of the dependencies, but the items of named tasks keep the order of the request. */
static void
emit_named(struct retry *retry)
{
	struct zkq_call *call = retry->set.call;

	for (; retry->reported < retry->named.count; retry->reported++) {
		const struct selected *named = &retry->named.tasks[retry->reported];
		struct retry_task *task = named->valid ? retry_set_find(&retry->set, &named->id) : NULL;

		if (!task)
			call_emit(call,
			    error_item(call->handle, named->text, ZKQ_ENOENT,
				named->problem ? named->problem : NO_TASK_MESSAGE));
		else if (task->answered)
			emit_item(call, task, named);
		else
			break;
	}
}

/* Records the outcome of a task, unless it has one. why may be NULL, and is copied. */
static void
answer(struct retry *retry, struct retry_task *task, int error, const char *why)
{
	if (task->answered)
		return;
	task->answered = true;
	task->error = error;
	task->why = arena_string(&retry->set.call->arena, why);
	if (!task->named)
		*(struct retry_task **)array_add(&retry->dependents, &retry->dependent_count, &retry->dependent_room,
		    sizeof task) = task;
	emit_named(retry);
}

/* ---- members of jobs ---- */

static void
on_job_key(void *context, const struct zk_reply *reply)
{
	struct retry *retry = context;

	retry->job_retried_as = retry_key_read(reply, &retry->job.id);
}

/*
 * Returns whether more of the job's members that are pinned to a worker are selected than its max_running allows. Their
 * retries would all start at once, and take down more workers than the rolling run did.
 */
static bool
exceeds_rolling_limit(const struct retry *retry)
{
	const int limit = retry->job.summary ? retry->job.summary->max_running : 0;
	int count = 0;

	for (const struct retry_task *task = retry->set.tasks; task && limit; task = task->hh.next)
		count += task->when.on && job_is_same(&retry->member, &task->id);
	return count > limit;
}

static int
read_job(struct retry *retry, const struct retry_task *member)
{
	struct zkq_call *call = retry->set.call;

	if (job_is_same(&retry->member, &member->id))
		return ZKQ_OK;
	retry->member = member->id;
	retry->job_retried_as = (struct task_id){ 0 };
	const int error = job_read_of_member(call, &member->id, &retry->job);

	retry->job_over_limit = exceeds_rolling_limit(retry);
	if (error != ZKQ_OK)
		return error == ZKQ_ENOENT ? ZKQ_OK : error;
	retry_key_fetch(&call->plan, 0, &retry->job.id);
	return call_read(call, on_job_key, retry);
}

/* Makes the task of a member independent of its job. Returns NULL, or why it cannot be retried alone. */
static const char *
detach_member(struct retry *retry, struct retry_task *task)
{
	struct arena *arena = &retry->set.call->arena;
	const struct retry_task *job = retry->job.name[0] ? retry_set_find(&retry->set, &retry->job.id) : NULL;
	char id[ID_MAX + 1];

	if (job && job->selected && !task->again)
		return "its job is retried by the same request";
	if (retry->job_retried_as.token[0] && !task->again) {
		id_write(&retry->job_retried_as, id);
		return arena_printf(arena, "its job was retried as %s; to run it once more anyway, use --again", id);
	}
	if (retry->job_over_limit && task->when.on)
		return arena_printf(arena,
		    "the selected members would run on more workers at once than their job allows; "
		    "to run them in turn: zkq retry %s "
		    "(to leave out a worker that is gone, run 'zkq worker remove' first)",
		    retry->job.name);
	if (task->has_needs && task->result.attempt == 0 && !retry->no_deps)
		return "it waits for other members; retry the job, or use --no-deps to run it anyway";
	if (!task->allow_unsigned &&
	    !signature_verify_job(retry_set_signing_key(&retry->set, task->id.queue), &retry->job.id, &retry->job.data))
		return UNSIGNED_MESSAGE;
	task->result.task = job_detach_member(arena, &retry->job, task->result.task);
	return task->result.task ? NULL : "its sent files were removed together with its job: submit it again";
}

static void
unlock_jobs(struct retry *retry, const char *queue)
{
	const struct task_id holder = task_id_of(queue, 0, retry->lock);
	struct submission submission;

	submission_start(retry->set.call, &submission,
	    (struct call){ .kind = CALL_UNLOCK, .ids = { .ids = &holder, .count = 1 } }, NULL, NULL);
	submission_stop(&submission);
	retry->lock[0] = '\0';
}

/* Each attempt has a new token, so that a delayed request cannot restore a lock that was lost. */
static int
try_lock(struct retry *retry, const char *queue, enum rc *rc)
{
	struct zkq_call *call = retry->set.call;
	struct zk_request *multi = plan_multi(&call->plan, "lock-retry", 0, 0);

	submitter_new_token(call->handle->submitter, retry->lock);
	add_create(&call->plan, multi, node_job(NODE_JOB, queue, RETRY_LOCK_TOKEN), CREATE_EPHEMERAL, NULL);
	add_create(&call->plan, multi, node_job(NODE_JOB, queue, retry->lock), CREATE_EPHEMERAL, NULL);
	const int error = call_result(call, rc);

	if (error != ZKQ_OK || *rc == RC_UNKNOWN)
		unlock_jobs(retry, queue);
	else if (*rc != RC_OK)
		retry->lock[0] = '\0';
	return error;
}

/*
 * Takes the queue's lock for retries of jobs and their members. A job and a member have different retry keys, and the
 * retry of each reads the key of the other before it writes its own. The lock keeps two clients from doing that at the
 * same time. See "lock-retry" in PROTOCOL.md.
 */
static int
lock_jobs(struct retry *retry, const char *queue)
{
	struct zkq_call *call = retry->set.call;
	const int64_t deadline_ms = call->deadline_ms;
	enum rc rc;
	int error = ZKQ_OK;

	while (error == ZKQ_OK) {
		/* Each attempt gets the whole timeout, so that the wait ends with an answer about the lock. */
		call_progress(call);
		error = try_lock(retry, queue, &rc);
		if (error != ZKQ_OK || (rc != RC_NODEEXISTS && rc != RC_UNKNOWN))
			break;
		error = link_now_ms() < deadline_ms ? call_sleep(call, POLL_INTERVAL_MS) : ZKQ_ETIMEOUT;
	}
	call->polling = false;
	retry->member.token[0] = '\0'; /* the job's retry key must be read again */
	if (error != ZKQ_OK)
		retry->why =
		    "another retry of a job in this queue is in progress, or ZooKeeper did not answer; try again";
	return error;
}

/*
 * Takes the lock if the task is a job or a member. Records an error as the outcome of a member that cannot be retried
 * alone.
 */
static int
prepare_job_task(struct retry *retry, struct retry_task *task)
{
	const bool is_member = token_is_member(task->id.token, NULL, NULL);
	int error = (is_member || task->result.job) && !retry->lock[0] ? lock_jobs(retry, task->id.queue) : ZKQ_OK;

	if (error == ZKQ_OK && is_member)
		error = read_job(retry, task);
	/*
	 * A selector without ids also matches members that were already retried with their job. Report those as
	 * retried, not as errors.
	 */
	if (error == ZKQ_OK && is_member && retry->job_retried_as.token[0] && !task->again &&
	    !json_object_get(retry->set.call->request, "ids")) {
		id_write(&retry->job_retried_as, task->new_id);
		task->existed = true;
		answer(retry, task, ZKQ_OK, NULL);
		return ZKQ_OK;
	}
	const char *why = error == ZKQ_OK && is_member ? detach_member(retry, task) : NULL;

	if (why)
		answer(retry, task, ZKQ_EINVAL, why);
	return error;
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
	for (unsigned i = 0; task && task->retried_as.token[0] && i < HASH_COUNT(set->tasks); i++, task = next)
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

/* Whether the task is a member that a retry of its job repeats. */
static bool
is_unsuccessful_member(const struct retry_task *task)
{
	return task->ended && task->result.outcome.state != STATE_DONE && token_is_member(task->id.token, NULL, NULL);
}

/* Sets *id to the member of the job job_id that has the same number as member. */
static int
find_counterpart(struct zkq_call *call, const char *job_id, const struct task_id *member, struct task_id *id)
{
	uint32_t number = 0;

	token_is_member(member->token, NULL, &number);
	return resolve_one(call, arena_printf(&call->arena, "%s[%u]", job_id, number), id);
}

/*
 * Sets member->retried_as if the member's whole job was retried. In that case the member has no retry key of its own.
 */
static int
follow_job_retry(struct retry *retry, struct retry_task *member)
{
	char job_id[ID_MAX + 1];
	struct task_id id;
	int error = read_job(retry, member);

	if (error != ZKQ_OK || !retry->job_retried_as.token[0])
		return error;
	id_write(&retry->job_retried_as, job_id);
	error = find_counterpart(retry->set.call, job_id, &member->id, &id);
	if (error == ZKQ_OK)
		member->retried_as = id;
	return error == ZKQ_ENOENT ? ZKQ_OK : error;
}

/* Extends the set until it has every earlier retry, and the dependencies of every task that may be submitted. */
static int
read_related(struct retry *retry)
{
	struct retry_set *set = &retry->set;
	int error = ZKQ_OK;

	for (struct retry_task *task = set->tasks; task && error == ZKQ_OK; task = task->hh.next) {
		if (!task->read)
			error = retry_set_read(set);
		if (error == ZKQ_OK && !task->named && !task->retried_as.token[0] && is_unsuccessful_member(task))
			error = follow_job_retry(retry, task);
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
on_skipped(void *context, json_t *object)
{
	struct task_id id;

	if (!id_parse(get_string(object, "id"), &id))
		return;
	struct retry_task *task = retry_set_add(context, &id);
	if (task->live && !task->answered)
		task->read = false; /* the task has been skipped since the last scan */
}

/* Marks the tasks that the retry of a selected task replaces: that task, and for a job also its members. */
static void
mark_replaced(const struct retry_set *set, struct retry_task *selected)
{
	find_latest(set, &selected->id)->retried_by = selected;
	for (struct retry_task *task = selected->result.job ? set->tasks : NULL; task; task = task->hh.next)
		if (is_unsuccessful_member(task) && job_is_same(&task->id, &selected->id))
			find_latest(set, &task->id)->retried_by = selected;
}

static void
select_dependents(struct retry *retry)
{
	const struct retry_set *set = &retry->set;

	EACH_RETRY_TASK (set, task)
		if (task->selected)
			mark_replaced(set, task);
	for (bool more = true; more;) {
		more = false;
		EACH_RETRY_TASK (set, task) {
			if (!is_skipped(task) || token_is_member(task->id.token, NULL, NULL) || task->retried_by ||
			    task->selected || task->answered || task->error != ZKQ_OK ||
			    !depends_on_retried(retry, &task->when, false))
				continue;
			mark_replaced(set, task);
			task->selected = more = true;
		}
	}
}

static bool
waits_for_selected(const struct retry_set *set, const struct conditions *conditions)
{
	for (const struct condition_znode *znode = conditions->znodes; conditions->task && znode; znode = znode->next) {
		if (znode->value.kind != CONDITION_AFTER && znode->value.kind != CONDITION_AFTER_FAIL)
			continue;
		const struct task_id id = task_id_from_text(znode->value.text);
		const struct retry_task *other = retry_set_find(set, &id);
		if (other && other->selected)
			return true;
	}
	return false;
}

/* Whether a live task still waits for a selected one. The leader may be about to skip it. */
static bool
has_unsettled_dependent(const struct retry_set *set, struct tree *tree, const char *name)
{
	const struct queue *queue = queue_find(tree, name);

	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		for (const struct conditions *each = segment->conditions; each; each = each->hh.next)
			if (waits_for_selected(set, each))
				return true;
	return false;
}

/* The snapshot is older than the list of results, so a task that is skipped in between is not missed. */
static int
scan_queue(struct retry *retry, const char *queue, bool *unsettled)
{
	json_auto_t *selector = json_pack("{s[s] ss}", "states", "skipped", "queue", queue);
	struct task_list list = { .call = retry->set.call,
		.filter = filter_parse(selector, SELECT_ALL),
		.each = on_skipped,
		.context = &retry->set,
		.brief = true,
		.all_counts = true };
	int error = list_tasks(&list);

	if (error == ZKQ_OK)
		error = read_related(retry);
	if (error == ZKQ_OK) {
		select_dependents(retry);
		*unsettled |= has_unsettled_dependent(&retry->set, tree_snapshot_tree(&list.snapshot), queue);
	}
	tree_snapshot_free(&list.snapshot);
	return error;
}

/* Searches only the queues of the named tasks, so that the size of other queues does not matter. */
static int
scan_dependents(struct retry *retry, bool *unsettled)
{
	json_auto_t *scanned = json_object();
	int error = ZKQ_OK;

	*unsettled = false;
	EACH_RETRY_TASK (&retry->set, task)
		if (error == ZKQ_OK && task->named && task->selected && !get_bool(scanned, task->id.queue)) {
			put_bool(scanned, task->id.queue, true);
			error = scan_queue(retry, task->id.queue, unsettled);
		}
	return error;
}

/* A script may retry a task as soon as it has failed, so this waits until the leader has skipped the dependents. */
static int
find_dependents(struct retry *retry)
{
	struct zkq_call *call = retry->set.call;
	bool unsettled = false;
	int error = scan_dependents(retry, &unsettled);
	const int64_t deadline_ms = call->deadline_ms;

	while (error == ZKQ_OK && unsettled) {
		if (link_now_ms() + POLL_INTERVAL_MS >= deadline_ms) {
			retry->why =
			    "the leader has not yet marked its dependent tasks as skipped; try again, or use --no-deps";
			return ZKQ_ETIMEOUT;
		}
		error = call_sleep(call, POLL_INTERVAL_MS);
		call->polling = false; /* a scan of many results may take longer than the timeout */
		if (error == ZKQ_OK)
			error = scan_dependents(retry, &unsettled);
	}
	return error;
}

/* ---- the start rule of a new task ---- */

static void
append_id(char list[ID_LIST_SIZE], const char *id)
{
	const size_t len = strlen(list);

	snprintf(list + len, ID_LIST_SIZE - len, "%s%s", len && *id ? "," : "", id);
}

static bool
was_skipped_for(const struct retry_task *task, const struct retry_task *other)
{
	return task->result.skipped_for && strcmp(task->result.skipped_for, other->name) == 0;
}

/*
 * Whether a dependency that has ended is in the state that kind asks for. If its result is gone, it is assumed to be,
 * unless it is the reason why the task was skipped.
 */
static bool
has_ended_as_required(const struct retry_task *task, const struct retry_task *other, enum dependency_kind kind)
{
	const enum task_state state = other->result.outcome.state;

	if (!other->ended)
		return !is_skipped(task) || (kind == AFTER && !was_skipped_for(task, other));
	return kind == AFTER ? state == STATE_DONE : task_state_is_failure(state);
}

static const char *
describe_obstacle(struct arena *arena, const struct retry_task *other, const char *required)
{
	const enum task_state state = other->result.outcome.state;
	const char *actual = "the result of that task no longer exists";

	if (other->ended)
		actual =
		    arena_printf(arena, "that task ended as %s", state < STATES ? task_state_word(state) : "unknown");
	return arena_printf(arena, "it requires %s to %s, but %s; to run it anyway, retry it with --no-deps",
	    other->name, required, actual);
}

/*
 * Sets the dependencies of the new task in *when: those of the old task that are still open, with the ids of their
 * latest retries. Returns false if they can never be met; *why gives the reason then.
 */
static bool
map_dependencies(struct retry *retry, const struct retry_task *task, struct start_rule *when, const char **why)
{
	struct arena *arena = &retry->set.call->arena;
	char lists[DEPENDENCY_KINDS][ID_LIST_SIZE];
	const struct retry_task *not_failed = NULL;
	bool failed = false;

	lists[AFTER][0] = lists[AFTER_ANY][0] = lists[AFTER_FAIL][0] = '\0';
	for (struct cursor cursor = { .when = &task->when }; next_dependency(&cursor);) {
		const struct retry_task *other = find_latest(&retry->set, &cursor.id), *by = other->retried_by;
		char new_id[ID_MAX + 1];
		struct task_id member;

		if (by && by->error == ZKQ_OK) {
			/* If the new member cannot be looked up, its whole job stands for it. */
			strcpy(new_id, by->new_id);
			if (by->result.job && token_is_member(cursor.id.token, NULL, NULL) &&
			    find_counterpart(retry->set.call, by->new_id, &cursor.id, &member) == ZKQ_OK)
				id_write(&member, new_id);
			append_id(lists[cursor.kind], new_id);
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

/* Fills *to with the new task. If the task cannot be retried, records the error as its outcome and returns false. */
static bool
make_task(struct retry *retry, struct retry_task *task, struct arena *arena, struct submit_task *to)
{
	struct start_rule when = { .on = task->when.on, .drain = task->when.drain };
	char key[RETRY_KEY_SIZE];
	const char *why = NULL;

	if (!retry->no_deps && !map_dependencies(retry, task, &when, &why)) {
		answer(retry, task, ZKQ_EINVAL, why);
		return false;
	}
	if (!retry->no_deps && is_skipped(task))
		keep_times_and_hold(task, &when);
	/*
	 * Refuse a start deadline in the past: the new task would expire at once, which counts as a failure and starts
	 * the tasks that wait for one.
	 */
	if (when.by_ms && when.by_ms <= link_wall_ms()) {
		answer(retry, task, ZKQ_EINVAL,
		    "its start deadline has passed; to run it anyway, retry it with --no-deps");
		return false;
	}
	*to = (struct submit_task){ .priority = task->result.priority,
		.class_text = task->class_text,
		.class_hash = task->class_hash,
		.key_hash = task->key_hash,
		.lock = retry->lock[0] ? retry->lock : NULL,
		.letter = task->dead ? &task->result : NULL };
	to->text = task_text_for_retry(arena, task->result.task, strlen(task->result.task), task->name, &when,
	    retry->set.call->handle->by, link_wall_ms(), &to->len);
	to->condition_count = start_rule_conditions(arena, &when, link_wall_ms(), &to->conditions);
	/*
	 * If the task was retried before, use the retry key of its latest retry, so that the new task is recorded as
	 * the successor of that one.
	 */
	struct retry_task *latest = find_latest(&retry->set, &task->id);
	if (!latest->retried_as.token[0] && !latest->key_used && (latest == task || !latest->selected)) {
		latest->key_used = true;
		to->idempotency_hash = retry_key_write(&latest->id, key);
		to->key = arena_string(arena, key);
	}
	return true;
}

/* ---- submitting ---- */

struct wave {
	struct retry *retry;
	struct retry_task *tasks[WAVE_MAX]; /* all in one queue */
	int count;
};

static void
on_submitted(void *context, const struct answer *reply)
{
	struct wave *wave = context;
	struct retry_task *task = wave->tasks[reply->index];
	int error = reply->kind == ANSWER_UNKNOWN ? ZKQ_EUNKNOWN : ZKQ_OK;

	if (reply->kind == ANSWER_REFUSED)
		error = error_of_refusal(reply);
	else
		id_write(&reply->task_id, task->new_id);
	task->existed = reply->kind == ANSWER_EXISTS;
	answer(wave->retry, task, error, reply->text);
}

static void
submit_job(struct retry *retry, struct retry_task *task, const struct submit_task *entry)
{
	struct zkq_call *call = retry->set.call;
	const struct job_retry job = { .id = &task->id,
		.entry = entry->text,
		.key = entry->key,
		.lock = entry->lock,
		.signing_key = task->allow_unsigned ? NULL : retry_set_signing_key(&retry->set, task->id.queue),
		.hold = entry->condition_count && entry->conditions[0].kind == CONDITION_HOLD,
		.no_deps = retry->no_deps };
	json_auto_t *reply = json_object();
	const int error = job_retry(call, &job, reply);
	const char *id = get_string(error == ZKQ_EUNKNOWN ? call->error : reply, "id");

	snprintf(task->new_id, sizeof task->new_id, "%s", id ? id : "");
	task->existed = get_bool(reply, "existed");
	if (error == ZKQ_OK && !task->existed)
		task->removed_workers = arena_string(&call->arena, get_string(reply, "removed_workers"));
	answer(retry, task, error, get_string(call->error, "message"));
	json_object_clear(call->error);
}

static int
submit_wave(struct retry *retry, struct wave *wave)
{
	struct zkq_call *call = retry->set.call;
	struct arena arena = { 0 };
	struct submit_task *tasks = arena_alloc(&arena, (size_t)wave->count * sizeof *tasks);
	struct call work = { .kind = CALL_SUBMIT,
		.submit = { .queue = wave->tasks[0]->id.queue,
		    .tasks = tasks,
		    .by = call->handle->by,
		    .at_wall_ms = link_wall_ms() } };
	int error = ZKQ_OK;

	for (int i = 0; i < wave->count && (error = prepare_job_task(retry, wave->tasks[i])) == ZKQ_OK; i++) {
		if (wave->tasks[i]->answered || !make_task(retry, wave->tasks[i], &arena, &tasks[work.submit.count]))
			continue;
		if (wave->tasks[i]->result.job)
			submit_job(retry, wave->tasks[i], &tasks[work.submit.count]);
		else
			wave->tasks[work.submit.count++] = wave->tasks[i];
	}
	if (error == ZKQ_OK)
		error = submission_run(call, work, on_submitted, wave);
	if (retry->lock[0])
		unlock_jobs(retry, work.submit.queue);
	arena_free(&arena);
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
	int error = ZKQ_OK;

	EACH_RETRY_TASK (&retry->set, first)
		while (error == ZKQ_OK && is_open(first)) {
			struct wave wave = { .retry = retry };

			for (struct retry_task *task = first; task && wave.count < WAVE_MAX; task = task->hh.next)
				if (is_open(task) &&
				    (!wave.count || strcmp(task->id.queue, wave.tasks[0]->id.queue) == 0) &&
				    !depends_on_retried(retry, &task->when, true))
					wave.tasks[wave.count++] = task;
			if (wave.count)
				error = submit_wave(retry, &wave);
			else
				answer(retry, first, ZKQ_EINVAL, "its dependencies form a cycle; use --no-deps");
		}
	return error;
}

/* Returns whether this call has repeated a run of a schedule. A single member of a job is not a run. */
static bool
is_repeated_run(const struct retry_task *task)
{
	return task->selected && task->answered && task->error == ZKQ_OK && task->new_id[0] && task->result.schedule &&
	    worker_name_ok(task->result.schedule) && !token_is_member(task->id.token, NULL, NULL);
}

/* Adds the new tasks to the histories of their schedules, with one write for each schedule. */
static void
record_runs(struct retry *retry)
{
	json_auto_t *groups = json_object();
	const char *key;
	json_t *group;

	EACH_RETRY_TASK (&retry->set, task) {
		if (!is_repeated_run(task))
			continue;
		key = arena_printf(&retry->set.call->arena, "%s/%s", task->id.queue, task->result.schedule);
		if (!json_object_get(groups, key))
			put_value(groups, key,
			    json_pack("{ss ss s[]}", "queue", task->id.queue, "name", task->result.schedule, "ids"));
		add_string(json_object_get(json_object_get(groups, key), "ids"), task->new_id);
	}
	json_object_foreach (groups, key, group)
		manual_runs_add(retry->set.call, get_string(group, "queue"), get_string(group, "name"),
		    json_object_get(group, "ids"), "retry");
}

/* ---- the method ---- */

/*
 * Selects the named tasks that can be retried, and records the outcome of the others. Returns whether any was selected.
 */
static bool
select_named(struct retry *retry)
{
	bool any = false;

	EACH_RETRY_TASK (&retry->set, task) {
		if (task->retried_as.token[0] && !task->again) {
			id_write(&task->retried_as, task->new_id);
			task->existed = true;
			answer(retry, task, ZKQ_OK, NULL);
		} else if (task->error != ZKQ_OK) {
			answer(retry, task, task->error, task->why);
		} else {
			task->selected = any = true;
		}
	}
	return any;
}

/* Returns ZKQ_OK after a timeout, too, because each task that was not retried has an item with the error. */
static int
retry_page(void *context, const struct selection *page)
{
	struct zkq_call *call = context;
	const json_t *request = call->request;
	struct retry retry = { .set.call = call, .no_deps = get_bool(request, "no_deps"), .named = *page };

	if (page->more)
		return call_fail(call, ZKQ_EINVAL,
		    "more than %d members of jobs are selected; retry their jobs instead", PAGE_MEMBERS);
	for (int i = 0; i < retry.named.count; i++) {
		if (!retry.named.tasks[i].valid)
			continue;
		struct retry_task *task = retry_set_add(&retry.set, &retry.named.tasks[i].id);
		task->named = true;
		task->again = get_bool(request, "again");
		task->allow_unsigned = get_bool(request, "unsigned");
	}
	int error = retry_set_read(&retry.set);

	if (error == ZKQ_OK && select_named(&retry))
		error = retry.no_deps ? read_related(&retry) : find_dependents(&retry);
	if (error == ZKQ_OK)
		error = submit_all(&retry);
	record_runs(&retry);
	EACH_RETRY_TASK (&retry.set, task)
		if (task->named || task->selected)
			answer(&retry, task, error, retry.why);
	emit_named(&retry);
	for (int i = 0; i < retry.dependent_count; i++)
		emit_item(call, retry.dependents[i], NULL);
	free(retry.dependents);
	job_info_free(&retry.job);
	HASH_CLEAR(hh, retry.set.tasks);
	return error == ZKQ_ETIMEOUT || error == ZKQ_EUNREACHABLE ? ZKQ_OK : error;
}

static int
retry_tasks(struct zkq_call *call, const json_t *request)
{
	struct filter filter = filter_parse(request, SELECT_FAILED);

	filter.not_dismissed = true;
	/* A selector could match a forged result that the caller has not checked. */
	if (get_bool(request, "unsigned") && !json_object_get(request, "ids"))
		return call_fail(call, ZKQ_EINVAL, "unsigned: requires the ids of the tasks");
	return select_tasks(call, &filter, retry_page, call);
}

const struct method method_task_retry = {
	.name = "task.retry",
	.params =
	    (const struct param[]){
		SELECTOR_PARAMS,
		{ "again", .type = PARAM_BOOLEAN },
		{ "no_deps", .type = PARAM_BOOLEAN },
		{ "unsigned", .type = PARAM_BOOLEAN },
		{ 0 },
	    },
	.run = retry_tasks,
	.items = true,
};
