/* SPDX-License-Identifier: Apache-2.0 */
/* Derives the history of each task from the transactions. The replies of libzkq are compared with it. */
#include <stdlib.h>
#include <string.h>

#include "parts.h"

#define PICK_PERCENT 30 /* the chance of each task to replace an older choice, so that calls meet on the same tasks */

struct known_task *
tasks_find(const struct library *library, const char *id)
{
	struct known_task *task = NULL;

	if (id)
		HASH_FIND_STR(library->tasks, id, task);
	return task;
}

struct known_task *
tasks_pick(const struct library *library, struct rng *rng, bool (*wanted)(const struct known_task *task))
{
	struct known_task *chosen = NULL;

	EACH_KNOWN_TASK (library, task)
		if (task->is_own && (!wanted || wanted(task)) && (!chosen || odds(rng, PICK_PERCENT)))
			chosen = task;
	return chosen;
}

bool
tasks_is_removed(const struct known_task *task)
{
	return task->end && !task->has_result.value;
}

static bool
is_known(const struct library *library, const struct node *node)
{
	const struct task_id parsed = task_id_of(node->queue, node->seg, node->task.token);
	const struct known_task *task;
	char id[ID_MAX + 1];

	id_write(&parsed, id);
	HASH_FIND_STR(library->tasks, id, task);
	return task != NULL;
}

static struct known_task *
find_or_add(struct library *library, const struct node *node)
{
	const struct task_id parsed = task_id_of(node->queue, node->seg, node->task.token);
	char id[ID_MAX + 1];

	id_write(&parsed, id);
	struct known_task *task = tasks_find(library, id);
	if (task)
		return task;
	task = xcalloc(1, sizeof *task);
	task->parsed = parsed;
	strcpy(task->id, id);
	HASH_ADD_STR(library->tasks, id, task);
	return task;
}

/* Returns a new reference to the definition of a new task, which may be stored in its batch, or NULL. */
static json_t *
read_definition(const struct library *library, const struct change *change, const struct node *node)
{
	char token[TOKEN_MAX + 1], path[PATH_BUFFER];
	struct arena arena = { 0 };
	struct record record;
	json_t *definition = NULL;
	const char *why;
	uint32_t index;

	if (change->blob || !token_is_batch(node->task.token, token, &index))
		return parse_blob(change->blob);
	const struct node batch = node_batch(node->queue, node->seg, token);
	path_write(SIM_ROOT, &batch, false, path, sizeof path);
	const struct znode *znode = tree_find(ensemble_tree(library->cluster->ensemble), path);
	if (znode && record_decode(&arena, REC_BATCH, znode->blob->data, znode->blob->len, &record, &why))
		definition = json_loads(record.batch.tasks[index].text, 0, NULL);
	arena_free(&arena);
	return definition;
}

static void
accept_members(struct library *library, struct known_task *job)
{
	EACH_KNOWN_TASK (library, task) {
		if (strncmp(task->parsed.token, job->parsed.token, TOKEN_LEN) != 0 ||
		    !token_is_member(task->parsed.token, NULL, &task->number))
			continue;
		task->job = job;
		task->is_own = job->is_own;
		task->accepted_zxid = job->accepted_zxid;
	}
}

static void
on_task_created(struct library *library, const struct txn *txn, const struct change *change, const struct node *node)
{
	struct known_task *task = find_or_add(library, node);

	/* A change of the priority also creates a znode. */
	if (task->accepted_zxid || token_is_member(node->task.token, NULL, NULL))
		return;
	json_t *definition = read_definition(library, change, node);
	struct known_task *old = tasks_find(library, get_string(definition, "retry_of"));

	task->accepted_zxid = txn->zxid;
	task->is_own = actor_kind(client_context(txn->client)) == ACTOR_PROGRAM;
	task->is_job = node->task.job;
	task->schedule = schedules_find(library, get_string_or(definition, "schedule", ""));
	if (task->schedule)
		runs_on_created(library, task, old, definition);
	if (task->is_job)
		accept_members(library, task);
	if (task->is_own && old)
		retry_on_accepted(library, old, task);
	else if (task->is_own && !get_string(definition, "schedule"))
		submit_on_accepted(library, task, get_string(definition, "name"));
	json_decref(definition);
}

static void
on_result_changed(struct library *library, const struct txn *txn, const struct change *change, const struct node *node)
{
	struct known_task *task = find_or_add(library, node);
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	fact_set(&task->has_result, change->kind != CHANGE_DELETE, txn->zxid);
	if (!task->end && change->blob &&
	    record_decode(&arena, REC_RESULT, change->blob->data, change->blob->len, &record, &why)) {
		task->end = record.result.outcome.state;
		task->is_unneeded =
		    task->end == STATE_SKIPPED && record.result.outcome.reason_code == END_NOTHING_TO_DO;
		task->ended_zxid = txn->zxid;
		if (task->end == STATE_DONE)
			retry_on_done(library, task);
		if (task->schedule)
			runs_on_ended(library, task);
	}
	arena_free(&arena);
}

void
tasks_on_change(struct library *library, const struct txn *txn, const struct change *change, const struct node *node)
{
	if (node->kind == NODE_CONDITION)
		find_or_add(library, node)->conditions |= 1u << node->condition.kind;
	if (node->kind == NODE_CLAIM && change->kind == CHANGE_CREATE) {
		retry_on_assigned(library, find_or_add(library, node), node);
		runs_on_assigned(library, find_or_add(library, node));
	}
	if (node->kind == NODE_TASK && change->kind == CHANGE_CREATE)
		on_task_created(library, txn, change, node);
	else if (node->kind == NODE_RESULT)
		on_result_changed(library, txn, change, node);
	else if (node->kind == NODE_LABEL && node->state == LABEL_DISMISSED && is_known(library, node))
		fact_set(&find_or_add(library, node)->dismissed, change->kind != CHANGE_DELETE, txn->zxid);
	else if (node->kind == NODE_CONDITION && node->condition.kind == CONDITION_HOLD)
		fact_set(&find_or_add(library, node)->held, change->kind != CHANGE_DELETE, txn->zxid);
}

void
tasks_free(struct library *library)
{
	struct known_task *task, *next;

	HASH_ITER (hh, library->tasks, task, next) {
		HASH_DEL(library->tasks, task);
		free(task);
	}
}
