/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the invariants of hooks; see hooks.h. */
#include "hooks.h"

#include <stdlib.h>
#include <string.h>

#include "codec/json.h"
#include "codec/path.h"
#include "codec/signature.h"
#include "core/leader/reported.h"

#define OMITTED "{\"event\":\"omitted\",\"count\":"

struct check {
	struct invariant *invariant;
	const struct tree *tree;
	const char *root;
	const struct txn *txn;
	struct arena arena;
	int64_t commands, events; /* that deleted records ask for, minus those that are created */
	int64_t recoveries;       /* the most that may be sent: one for each marker that is deleted */
	bool consumes;            /* a record is deleted */
};

int64_t
hooks_count_events(const char *input)
{
	int64_t count = 0;

	for (const char *line = input; *line; line = strchr(line, '\n') + 1)
		count += strncmp(line, OMITTED, strlen(OMITTED)) == 0 ? atoll(line + strlen(OMITTED)) : 1;
	return count;
}

static bool
decode(struct check *check, const struct blob *blob, enum record_kind kind, struct record *record)
{
	const char *why;

	return blob && record_decode(&check->arena, kind, blob->data, blob->len, record, &why);
}

static const struct change *
find_change(const struct check *check, int kind, enum node_kind node_kind, const struct node *task)
{
	struct node node;

	for (int i = 0; i < check->txn->change_count; i++) {
		const struct change *change = &check->txn->changes[i];

		if ((int)change->kind == kind && strstr(change->path, task->task.token) &&
		    path_parse(check->root, change->path, &node) && node.kind == node_kind && node.seg == task->seg &&
		    strcmp(node.task.token, task->task.token) == 0)
			return change;
	}
	return NULL;
}

static const struct blob *
find_blob(const struct check *check, struct node node)
{
	char path[PATH_BUFFER];

	path_write(check->root, &node, false, path, sizeof path);
	const struct znode *znode = tree_find(check->tree, path);
	return znode ? znode->blob : NULL;
}

/* The hooks of the task that the transaction ends; NULL if it has none, or was not in a segment. */
static const struct hooks *
hooks_of(struct check *check, const struct node *node)
{
	const struct change *deleted = find_change(check, CHANGE_DELETE, NODE_TASK, node);
	char token[TOKEN_MAX + 1];
	struct record record;
	uint32_t index;

	if (deleted && deleted->old && deleted->old->len)
		return decode(check, deleted->old, REC_TASK, &record) ? record.task.hooks : NULL;
	if (!deleted || !token_is_batch(node->task.token, token, &index))
		return NULL;
	const struct blob *batch = find_blob(check, node_batch(node->queue, node->seg, token));
	if (!batch || (!strstr(batch->data, "\"on_") && !strstr(batch->data, "\"notify\"")) ||
	    !decode(check, batch, REC_BATCH, &record) || (int)index >= record.batch.count)
		return NULL;
	return record.batch.tasks[index].hooks;
}

static void
check_end(struct check *check, const struct change *change, const struct node *node)
{
	const struct hooks *hooks = hooks_of(check, node);
	const bool recorded = find_change(check, CHANGE_CREATE, NODE_HOOK, node);
	struct record record;

	if ((!hooks && !recorded) || !decode(check, change->blob, REC_RESULT, &record))
		return;
	const enum task_state state = record.result.outcome.state;
	const bool silent = state == STATE_CANCELLED || state == STATE_SKIPPED || (hooks && hooks->notification);
	const bool fires = hooks && !silent &&
	    (hooks->on_end || (state == STATE_DONE ? hooks->on_done != NULL : hooks->on_fail || hooks->notify_count));

	if (fires && !recorded)
		invariant_break(check->invariant, "%s is created without its hook record", change->path);
	if (silent && recorded)
		invariant_break(check->invariant, "%s fires a hook, although it must not", change->path);
}

/* Returns whether the marker exists after the transaction, or has existed during it. */
static bool
has_marker(const struct check *check, struct node marker, enum problem_code code)
{
	char path[PATH_BUFFER];

	marker.problem = code;
	path_write(check->root, &marker, false, path, sizeof path);
	for (int i = 0; i < check->txn->change_count; i++)
		if (strcmp(check->txn->changes[i].path, path) == 0)
			return true;
	return tree_find(check->tree, path);
}

/* Each new marker must come with an event, so this proves that every target has heard of the problem. */
static void
check_markers(struct check *check, const char *queue, const struct rec_hook *hook)
{
	for (int i = 0; i < hook->target_count; i++) {
		const struct node marker =
		    reported_marker(queue, hook->problem_subject, hook->problem, hook->targets[i]);
		const bool explained = hook->problem == PROBLEM_SCHEDULE_OVERDUE &&
		    (has_marker(check, marker, PROBLEM_SCHEDULE_FAILED) ||
			has_marker(check, marker, PROBLEM_SCHEDULE_MISSED));

		if (!explained && !has_marker(check, marker, hook->problem))
			invariant_break(check->invariant, "%s does not hear of the problem of %s", hook->targets[i],
			    hook->problem_subject);
	}
}

static void
count_record(struct check *check, const struct node *node, const struct blob *blob, int sign)
{
	const struct task_id id = task_id_of(node->queue, node->seg, node->task.token);
	const struct blob *key = find_blob(check, node_of_queue(NODE_SIGNING_KEY, node->queue));
	struct record record, config;
	char text[ID_MAX + 1];

	if (!decode(check, blob, REC_HOOK, &record))
		return;
	id_write(&id, text);
	if ((record.hook.command_count || record.hook.queue_commands) && strcmp(record.hook.subject, text) != 0)
		return;
	signature_verify_hook(key ? key->data : "", &id, &record.hook);
	if (decode(check, find_blob(check, node_of_queue(NODE_QUEUE, node->queue)), REC_QUEUE, &config))
		record.hook = hooks_with_queue(&check->arena, &record.hook, &config.queue.hooks);
	const int64_t events = (record.hook.event_count + record.hook.omitted) * record.hook.target_count;
	check->commands += sign * record.hook.command_count;
	if (record.hook.state == STATE_DONE)
		return;
	if (record.hook.problem_subject)
		check_markers(check, node->queue, &record.hook);
	else
		check->events += sign * events;
}

static void
count_task(struct check *check, const struct blob *blob)
{
	struct task_spec spec;
	const char *why;

	if (!blob || !strstr(blob->data, "\"hook_of\":"))
		return;
	if (!task_decode(&check->arena, blob->data, blob->len, &spec, &why))
		invariant_break(check->invariant, "a hook task is invalid: %s", why);
	else if (spec.hook_state)
		check->commands--;
	else
		check->events -= hooks_count_events(spec.input);
}

static bool
is_deleted(const struct check *check, const char *queue)
{
	const struct blob *config = find_blob(check, node_of_queue(NODE_QUEUE, queue));

	return !config || strstr(config->data, "\"deleted\":true");
}

void
hooks_txn(struct invariant *invariant, const struct tree *tree, const char *root, const struct txn *txn)
{
	struct check check = { .invariant = invariant, .tree = tree, .root = root, .txn = txn };
	const bool by_leader =
	    txn->request && txn->request->op_count && strstr(txn->request->ops[0].path, "/candidates/");
	struct node node;

	for (int i = 0; txn->rc == RC_OK && i < txn->change_count; i++) {
		const struct change *change = &txn->changes[i];

		if (change->kind == CHANGE_SET || !path_parse(root, change->path, &node))
			continue;
		if (change->kind == CHANGE_DELETE) {
			check.recoveries += node.kind == NODE_REPORTED;
			if (node.kind == NODE_HOOK && by_leader && !is_deleted(&check, node.queue)) {
				check.consumes = true;
				count_record(&check, &node, change->old, 1);
			}
		} else if (node.kind == NODE_RESULT) {
			check_end(&check, change, &node);
		} else if (node.kind == NODE_REPORTED && by_leader) {
			check.events++;
		} else if (node.kind == NODE_HOOK && check.consumes) {
			count_record(&check, &node, change->blob, -1);
		} else if (node.kind == NODE_TASK && !find_change(&check, CHANGE_DELETE, NODE_TASK, &node) &&
		    by_leader) {
			count_task(&check, change->blob);
		}
	}
	if (check.commands || check.events > 0 || -check.events > check.recoveries)
		invariant_break(invariant, "hook records and hook tasks differ by %lld commands and %lld events",
		    (long long)check.commands, (long long)check.events);
	arena_free(&check.arena);
}
