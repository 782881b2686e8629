/* SPDX-License-Identifier: Apache-2.0 */
/*
 * condition.c: checks conditions, dependencies and requests; see condition.h.
 */
#include "tests/audit/checker/condition.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"
#include "tests/audit/checker/worker.h"

#define START_GRACE_MS 100 /* tolerance for an assignment before the start time */

/* ---- conditions ---- */

/* Returns the list link that points to the named condition, or the link at the end if the task lacks it. */
static struct task_condition **
condition_place(struct task *task, const char *word)
{
	struct task_condition **at = &task->conditions;

	while (*at && strcmp((*at)->word, word) != 0)
		at = &(*at)->next;
	return at;
}

static void
condition_drop(struct task_condition **at)
{
	struct task_condition *condition = *at;

	*at = condition->next;
	free(condition);
}

const struct task_condition *
condition_of_kind(const struct task *task, enum condition_kind kind)
{
	const struct task_condition *condition = task->conditions;

	while (condition && condition->kind != kind)
		condition = condition->next;
	return condition;
}

void
condition_forget_all(struct task *task)
{
	while (task->conditions)
		condition_drop(&task->conditions);
}

static void
check_created(struct step *step, const struct change *change, const struct node *node, struct task *task,
    const char *word)
{
	struct task_condition **at = condition_place(task, word);
	const bool with_task = step->actor == ACTOR_OTHER && step_find_same(step, CHANGE_CREATE, NODE_TASK, node);

	/* Ignore a condition that an operator added later, because the leader may not have seen it yet. */
	if (step->actor != ACTOR_LEADER && step->actor != ACTOR_IMPORT && !with_task) {
		session_by_hand(step, NULL, "I6", change->path, "created");
		return;
	}
	if (step->actor == ACTOR_LEADER && node->condition.kind == CONDITION_HOLD)
		task->held_now = true;
	task->requested = true; /* exempt the task from the order check */
	if (*at)
		return;
	*at = xcalloc(1, sizeof **at + strlen(word) + 1);
	strcpy((*at)->word, word);
	(*at)->kind = node->condition.kind;
	(*at)->time_ms = node->condition.time_ms;
}

/* Returns the task that a dependency names, or NULL if the log does not show its state. */
static const struct task *
find_dependency(const struct step *step, const char *text)
{
	struct task_id id;
	const struct task *other = id_parse(text, &id) ? task_find(step->audit, id.queue, id.seg, id.token) : NULL;

	/* A task of a deleted queue never runs, although its znode may still exist. */
	if (other && other->in_tasks && queue_get(step->audit, id.queue)->deleted)
		return NULL;
	return other && !other->by_hand && (other->in_tasks || *other->state) ? other : NULL;
}

/* Updates saw_failure, and returns how many after-fail conditions the task has. */
static int
scan_after_fail(const struct step *step, struct task *task)
{
	int count = 0;

	for (const struct task_condition *condition = task->conditions; condition; condition = condition->next) {
		if (condition->kind != CONDITION_AFTER_FAIL)
			continue;
		const struct task *other = find_dependency(step, strchr(condition->word, '.') + 1);
		task->saw_failure |= !other ||
		    (!other->in_tasks && strcmp(other->state, "done") != 0 && strcmp(other->state, "cancelled") != 0 &&
			strcmp(other->state, "skipped") != 0);
		count++;
	}
	return count;
}

/* Checks the leader's deletion of a dependency of a live task. Returns why it is still unmet, or NULL if it is met. */
static const char *
unmet_reason(const struct step *step, struct task *task, const struct condition *condition)
{
	const struct task *other = find_dependency(step, condition->text);
	const int after_fail = condition->kind == CONDITION_AFTER_FAIL ? scan_after_fail(step, task) : 0;
	char relaxed[sizeof "after-any." + ID_MAX];

	if (!other || task->no_deps)
		return NULL;
	snprintf(relaxed, sizeof relaxed, "after-any.%s", condition->text);
	if (other->in_tasks)
		return after_fail && task->saw_failure && *condition_place(task, relaxed) ? NULL : "has not ended";
	if (condition->kind == CONDITION_AFTER)
		return strcmp(other->state, "done") == 0 ? NULL : "is not done";
	return after_fail == 1 && !task->saw_failure ? "has not failed" : NULL;
}

static void
check_met(struct step *step, struct task *task, const struct condition *condition)
{
	const char *why = unmet_reason(step, task, condition);

	if (why)
		finding_fault(step, "I21", "task %s is unblocked, although its dependency %s %s", audit_task_id(task),
		    condition->text, why);
}

void
condition_changed(struct step *step, const struct change *change, const struct node *node)
{
	struct task *task = task_touch(step->audit, node);
	const char *word = strchr(strrchr(change->path, '/') + sizeof "/c.", '.') + 1;
	struct task_condition **at = condition_place(task, word);

	if (change->kind == CHANGE_CREATE) {
		check_created(step, change, node, task, word);
	} else if (change->kind == CHANGE_SET) {
		session_by_hand(step, NULL, "I6", change->path, "changed");
	} else {
		if (step->actor != ACTOR_LEADER && (step->actor != ACTOR_OTHER || session_blame(step) != BLAME_HAND))
			session_by_hand(step, NULL, "I6", change->path, "deleted");
		if (step->actor == ACTOR_LEADER && task->in_tasks && node->condition.kind >= CONDITION_AFTER &&
		    node->condition.kind <= CONDITION_AFTER_FAIL)
			check_met(step, task, &node->condition);
		if (*at)
			condition_drop(at);
	}
}

/* ---- requests ---- */

static void
record_request(struct step *step, const struct change *change, const struct node *request, const char *token)
{
	const json_t *record = record_read(step->audit, change);
	struct node node = *request;

	if (!token || strlen(token) > TOKEN_MAX || !task_find(step->audit, node.queue, node.seg, token))
		return;
	strcpy(node.task.token, token);
	struct task *task = task_touch(step->audit, &node);
	task->requested = true;
	task->no_deps |= json_is_true(json_object_get(record, "no_deps"));
	task->end_asked |= json_object_get(record, "end") != NULL;
}

void
condition_request(struct step *step, const struct change *change, const struct node *node)
{
	struct task *task = task_find(step->audit, node->queue, node->seg, node->task.token);
	json_t *tasks =
		   change->kind == CHANGE_CREATE ? json_object_get(record_read(step->audit, change), "tasks") : NULL,
	       *token;
	size_t i;

	if (task)
		task->asked_ms = change->kind == CHANGE_DELETE ? 0 : step->txn->wall_ms;
	if (change->kind != CHANGE_CREATE) {
		if (step->actor != ACTOR_LEADER)
			session_by_hand(step, NULL, "I6", change->path,
			    change->kind == CHANGE_SET ? "changed" : "deleted");
		return;
	}
	if (!tasks)
		record_request(step, change, node, node->task.token);
	json_array_foreach (tasks, i, token)
		record_request(step, change, node, json_string_value(token));
}

/* ---- checks of new claims ---- */

/*
 * Checks that the first attempt is not assigned before its start time. Times do not restrict later attempts, and the
 * start deadline is enforced by the worker.
 */
static void
check_time(struct step *step, const struct task *task, const struct task_condition *condition, uint32_t run)
{
	/* Use the latest time ever seen, because the clock may have been set back after the start time. */
	const int64_t left_ms = condition->time_ms - step->audit->highest_ms;

	if (condition->kind == CONDITION_AT && run == 1 && left_ms > START_GRACE_MS)
		finding_fault(step, "I21", "task %s is assigned %.1f s before its start time", audit_task_id(task),
		    (double)left_ms / 1000);
}

static bool
names_worker(const char *word, const char *worker)
{
	return (strncmp(word, "to.", 3) == 0 || strncmp(word, "on.", 3) == 0) && strcmp(word + 3, worker) == 0;
}

/* Returns true for the conditions that job.c checks. */
static bool
names_members(enum condition_kind kind)
{
	return kind == CONDITION_NEEDS || kind == CONDITION_NEEDS_ANY || kind == CONDITION_FINAL;
}

void
condition_check_entry(struct step *step, const struct task *entry, const struct task *member, const struct node *claim)
{
	for (const struct task_condition *condition = entry->conditions; condition; condition = condition->next)
		if (condition->time_ms)
			check_time(step, member, condition, claim->run);
		else if (condition->kind != CONDITION_MAX_RUNNING && condition->kind != CONDITION_MAX_FAILS &&
		    condition->kind != CONDITION_TIME_LIMIT && condition->kind != CONDITION_KEEP)
			finding_fault(step, "J1", "member %s is assigned while its job has the condition %s",
			    audit_task_id(member), condition->word);
}

/*
 * Checks that a task that needs a drained worker is the worker's only claim. The drain itself is not checked, because
 * an operator can end it at any moment.
 */
static void
check_empty(struct step *step, const struct task *task, const struct node *claim)
{
	if (worker_get(step->audit, claim->worker, claim->inc)->claims > 0)
		finding_fault(step, "I4",
		    "task %s needs a drained worker, but is assigned to %s, which has other claims",
		    audit_task_id(task), claim->worker);
}

void
condition_check_claim(struct step *step, const struct task *task, const struct node *node)
{
	for (const struct task_condition *condition = task->conditions; condition; condition = condition->next)
		if (condition->time_ms)
			check_time(step, task, condition, node->run);
		else if (condition->kind == CONDITION_DRAIN)
			check_empty(step, task, node);
		else if (!names_worker(condition->word, node->worker) && !names_members(condition->kind) &&
		    condition->kind != CONDITION_KEEP)
			finding_fault(step, "I4", "task %s is assigned to worker %s while it has the condition %s",
			    audit_task_id(task), node->worker, condition->word);
	if (task->hold_wanted && !task->by_hand)
		finding_fault(step, "I4", "task %s is assigned, although its retry record asks for a hold",
		    audit_task_id(task));
}

bool
condition_takes_hold(const struct step *step, struct task *task, const struct node *node)
{
	return step->actor == ACTOR_LEADER && (task->hold_wanted || !task->runs_known) &&
	    (*condition_place(task, "hold") || step_find_same(step, CHANGE_CREATE, NODE_CONDITION, node));
}
