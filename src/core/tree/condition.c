/* SPDX-License-Identifier: Apache-2.0 */
/*
 * condition.c: tracks the condition znodes of tasks.
 */
#include "core/tree/condition.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/tree/awaited.h"
#include "core/tree/queue.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/util/alloc.h"

static struct conditions *
conditions_of(const struct segment *segment, const char *token)
{
	struct conditions *conditions = NULL;

	if (segment->conditions)
		HASH_FIND_STR(segment->conditions, token, conditions);
	return conditions;
}

struct node
condition_node(const struct conditions *conditions, const struct condition_znode *znode)
{
	assert(znode->conditions == conditions);
	return node_condition(conditions->segment->queue->name, conditions->segment->seg, conditions->token,
	    znode->value);
}

const struct condition *
condition_find(const struct conditions *conditions, enum condition_kind kind)
{
	for (const struct condition_znode *znode = conditions ? conditions->znodes : NULL; znode; znode = znode->next)
		if (znode->value.kind == kind)
			return &znode->value;
	return NULL;
}

/* ---- adding and removing ---- */

/* Updates tree.moves and tree.pinned after a condition that names a worker was added or removed. */
static void
update_worker_lists(struct tree *tree, struct conditions *conditions)
{
	const bool pinned = condition_find(conditions, CONDITION_ON) != NULL;
	const bool moves = !pinned && condition_find(conditions, CONDITION_TO);

	if (conditions->moves && !moves)
		DL_DELETE(tree->moves, conditions);
	if (conditions->pinned && !pinned)
		DL_DELETE(tree->pinned, conditions);
	if (!conditions->moves && moves)
		DL_APPEND(tree->moves, conditions);
	if (!conditions->pinned && pinned)
		DL_APPEND(tree->pinned, conditions);
	conditions->moves = moves;
	conditions->pinned = pinned;
	conditions->gone_ms = 0;
	tree->place_due = true;
}

static bool
is_due_sooner(const void *a, const void *b)
{
	return ((const struct conditions *)a)->time_ms < ((const struct conditions *)b)->time_ms;
}

static const struct heap_order by_time = { is_due_sooner, offsetof(struct conditions, time_index) };

/* Recomputes the next wake-up after a timed condition was added, removed or reached. */
static void
update_timer(struct tree *tree, struct conditions *conditions)
{
	const int64_t now_ms = clock_for_deadlines(tree);
	int64_t next_ms = 0;

	for (const struct condition_znode *znode = conditions->znodes; znode; znode = znode->next)
		if (znode->value.time_ms > now_ms && (!next_ms || znode->value.time_ms < next_ms))
			next_ms = znode->value.time_ms;
	if (next_ms == conditions->time_ms)
		return;
	if (conditions->time_ms)
		heap_remove(&tree->times, conditions, &by_time);
	conditions->time_ms = next_ms;
	if (next_ms)
		heap_add(&tree->times, conditions, &by_time);
}

/* Returns the link that points to the condition, or the NULL link at the end of the list. */
static struct condition_znode **
find_link(struct conditions *conditions, const struct condition *condition)
{
	struct condition_znode **at = &conditions->znodes;

	while (*at && !condition_same(&(*at)->value, condition))
		at = &(*at)->next;
	return at;
}

/* Clients need to know soon how much room the kept results leave. */
static void
report_keep(const struct condition_znode *znode)
{
	if (znode->value.kind == CONDITION_KEEP && znode->conditions->task)
		znode->conditions->segment->queue->keep_changes++;
}

static void
report_keeps(const struct conditions *conditions)
{
	for (const struct condition_znode *znode = conditions->znodes; znode; znode = znode->next)
		report_keep(znode);
}

static void
remove_znode(struct tree *tree, struct conditions *conditions, struct condition_znode **at)
{
	struct condition_znode *znode = *at;

	assert(znode->conditions == conditions);
	assert(conditions->segment->condition_count > 0);
	*at = znode->next;
	conditions->segment->condition_count--;
	report_keep(znode);
	if (znode->value.kind == CONDITION_TO || znode->value.kind == CONDITION_ON)
		update_worker_lists(tree, conditions);
	else if (znode->value.kind == CONDITION_KEEP)
		DL_DELETE2(conditions->segment->queue->keeps, znode, waiting_prev, waiting_next);
	else if (znode->value.kind == CONDITION_TURN)
		DL_DELETE2(conditions->segment->queue->turns, znode, waiting_prev, waiting_next);
	awaited_remove(tree, znode);
	if (znode->value.time_ms)
		update_timer(tree, conditions);
	free(znode);
}

static struct condition_znode *
add_znode(struct tree *tree, struct conditions *conditions, const struct condition *condition)
{
	const size_t len = condition->text ? strlen(condition->text) + 1 : 0;
	struct condition_znode *znode = xcalloc(1, sizeof *znode + len);

	znode->value = *condition;
	if (len)
		znode->value.text = memcpy(znode + 1, condition->text, len);
	znode->next = conditions->znodes;
	conditions->znodes = znode;
	conditions->segment->condition_count++;
	tree->size_changed = true;
	znode->conditions = conditions;
	report_keep(znode);
	if (condition->kind == CONDITION_TO || condition->kind == CONDITION_ON)
		update_worker_lists(tree, conditions);
	else if (condition->kind == CONDITION_KEEP)
		DL_APPEND2(conditions->segment->queue->keeps, znode, waiting_prev, waiting_next);
	else if (condition->kind == CONDITION_TURN)
		DL_APPEND2(conditions->segment->queue->turns, znode, waiting_prev, waiting_next);
	else if (condition_is_dependency(condition) && !tree->once)
		awaited_add(tree, znode);
	if (condition->time_ms)
		update_timer(tree, conditions);
	return znode;
}

static void
condition_free(struct tree *tree, struct conditions *conditions)
{
	while (conditions->znodes)
		remove_znode(tree, conditions, &conditions->znodes);
	awaited_inspected(tree, conditions);
	if (conditions->task)
		conditions->task->conditions = NULL;
	assert(!conditions->moves && !conditions->pinned && !conditions->unsettled);
	assert(!conditions->time_ms);
	HASH_DEL(conditions->segment->conditions, conditions);
	free(conditions);
}

void
condition_free_if_empty(struct tree *tree, struct conditions *conditions)
{
	if (!conditions->znodes && !conditions->out && !conditions->ending && !conditions->settling)
		condition_free(tree, conditions);
}

void
condition_forget(struct tree *tree, struct conditions *conditions)
{
	if (!conditions)
		return;
	while (conditions->znodes)
		remove_znode(tree, conditions, &conditions->znodes);
	condition_free_if_empty(tree, conditions);
}

static struct conditions *
condition_new(struct segment *segment, const char *token)
{
	struct conditions *conditions = xcalloc(1, sizeof *conditions);

	strcpy(conditions->token, token);
	conditions->segment = segment;
	HASH_ADD_STR(segment->conditions, token, conditions);
	return conditions;
}

static struct condition_znode *
condition_put(struct tree *tree, struct segment *segment, const struct node *node)
{
	struct conditions *conditions = conditions_of(segment, node->task.token);

	assert(node->kind == NODE_CONDITION);
	assert(node->seg == segment->seg);
	if (!conditions)
		conditions = condition_new(segment, node->task.token);
	struct condition_znode *znode = *find_link(conditions, &node->condition);
	if (znode)
		return znode;
	conditions->changed = true;
	return add_znode(tree, conditions, &node->condition);
}

void
condition_add(struct tree *tree, struct segment *segment, const struct node *node)
{
	condition_put(tree, segment, node);
}

void
condition_remove(struct tree *tree, struct segment *segment, const struct node *node)
{
	struct conditions *conditions = conditions_of(segment, node->task.token);
	struct condition_znode **at = conditions ? find_link(conditions, &node->condition) : NULL;

	assert(node->kind == NODE_CONDITION);
	assert(node->seg == segment->seg);
	if (!at)
		return;
	if (*at)
		remove_znode(tree, conditions, at);
	condition_free_if_empty(tree, conditions);
}

/* ---- queries ---- */

bool
condition_holds(const struct task *task)
{
	return condition_find(task->conditions, CONDITION_HOLD) || condition_find(task->conditions, CONDITION_UNKNOWN);
}

bool
condition_has_dependency(const struct task *task)
{
	for (const struct condition_znode *znode = task->conditions ? task->conditions->znodes : NULL; znode;
	     znode = znode->next)
		if (condition_is_dependency(&znode->value))
			return true;
	return false;
}

bool
condition_blocks(const struct task *task)
{
	return condition_has_dependency(task) || condition_find(task->conditions, CONDITION_TURN);
}

bool
condition_pins(const struct task *task)
{
	return task->conditions && task->conditions->pinned;
}

const char *
condition_bound_worker(const struct task *task)
{
	const struct condition *to =
	    condition_find(task->conditions, condition_pins(task) ? CONDITION_ON : CONDITION_TO);

	return to ? to->text : NULL;
}

/* Returns the time in the condition of this kind, or 0 if there is none or the task has run before. */
static int64_t
time_of(const struct task *task, enum condition_kind kind)
{
	const struct condition *condition = task->runs ? NULL : condition_find(task->conditions, kind);

	return condition ? condition->time_ms : 0;
}

int64_t
condition_start_ms(const struct tree *tree, const struct task *task)
{
	const int64_t at_ms = time_of(task, CONDITION_AT);

	return at_ms > clock_for_deadlines(tree) ? at_ms : 0;
}

int64_t
condition_start_by_ms(const struct task *task)
{
	return time_of(task, CONDITION_START_BY);
}

int64_t
condition_missed_ms(const struct tree *tree, const struct task *task)
{
	const int64_t by_ms = condition_start_by_ms(task);

	return by_ms <= clock_for_deadlines(tree) ? by_ms : 0;
}

struct task *
condition_next_due(struct tree *tree)
{
	const int64_t now_ms = clock_for_deadlines(tree);
	struct conditions *first;

	while ((first = heap_first(&tree->times)) && first->time_ms <= now_ms) {
		update_timer(tree, first);
		if (first->task)
			return first->task;
	}
	if (first)
		plan_wake(tree->plan, tree->now_ms + first->time_ms - now_ms);
	return NULL;
}

/* ---- listings ---- */

static bool
lists_conditions(const struct zk_reply *reply)
{
	for (int i = 0; i < reply->child_count; i++)
		if (reply->children[i].kind == NODE_CONDITION)
			return true;
	return false;
}

void
condition_all_listed(struct tree *tree, struct segment *segment, const struct zk_reply *reply)
{
	struct conditions *conditions, *next;

	assert(reply->rc == RC_OK);
	if (!segment->conditions && !lists_conditions(reply))
		return;
	HASH_ITER (hh, segment->conditions, conditions, next)
		for (struct condition_znode *znode = conditions->znodes; znode; znode = znode->next)
			znode->seen = false;
	for (int i = 0; i < reply->child_count; i++) {
		if (reply->children[i].kind != NODE_CONDITION)
			continue;
		struct condition_znode *znode = condition_put(tree, segment, &reply->children[i]);
		znode->seen = true;
	}
	HASH_ITER (hh, segment->conditions, conditions, next) {
		for (struct condition_znode **at = &conditions->znodes; *at;) {
			if ((*at)->seen) {
				at = &(*at)->next;
				continue;
			}
			conditions->changed = true;
			remove_znode(tree, conditions, at);
		}
		if (!conditions->task || !conditions->changed)
			condition_free_if_empty(tree, conditions);
	}
}

/* ---- links to tasks ---- */

void
condition_task_known(struct task *task)
{
	struct conditions *conditions = conditions_of(task->segment, task->token);

	/* A hand-made task can repeat the token of another task. The conditions stay with the first of them. */
	if (!conditions || conditions->task)
		return;
	task->conditions = conditions;
	conditions->task = task;
	report_keeps(conditions);
	/* the new task's first evaluation is still to come, and will see these conditions */
	conditions->changed = false;
}

void
condition_task_ended(struct task *task)
{
	if (!task->conditions)
		return;
	report_keeps(task->conditions);
	task->conditions->task = NULL;
	task->conditions = NULL;
}

uint32_t
condition_orphans(const struct segment *segment)
{
	uint32_t count = 0;

	for (const struct conditions *conditions = segment->conditions; conditions; conditions = conditions->hh.next)
		count += !conditions->task && !conditions->ending;
	return count;
}

void
condition_free_all(struct tree *tree, struct segment *segment)
{
	struct conditions *conditions, *next;

	HASH_ITER (hh, segment->conditions, conditions, next)
		condition_free(tree, conditions);
	assert(segment->condition_count == 0);
}
