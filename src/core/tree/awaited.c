/* SPDX-License-Identifier: Apache-2.0 */
/*
 * awaited.c: the table of tasks that others depend on.
 */
#include "core/tree/awaited.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/tree/condition.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/util/alloc.h"

struct task_id
task_id_from_text(const char *id)
{
	const char *seg = strchr(id, '.') + 1, *token = strchr(seg, '.') + 1;
	char queue[QUEUE_NAME_MAX + 1] = "";

	memcpy(queue, id, (size_t)(seg - 1 - id));
	return task_id_of(queue, (uint32_t)strtoul(seg, NULL, 10), token);
}

/* ---- phases ---- */

static struct awaited **
list_of(struct tree *tree, const struct awaited *awaited)
{
	switch (awaited->phase) {
	case AWAITED_NEW:
		return &tree->awaited_new;
	case AWAITED_READING_RESULT:
		return &tree->awaited_reading_result;
	case AWAITED_ENDED:
		return &tree->awaited_ended;
	default:
		return NULL;
	}
}

void
awaited_move(struct tree *tree, struct awaited *awaited, enum awaited_phase phase)
{
	struct awaited **list = list_of(tree, awaited);

	assert(awaited->phase != AWAITED_ENDED || !awaited->waiting); /* an end is final */
	if (list)
		DL_DELETE(*list, awaited);
	awaited->phase = phase;
	if ((list = list_of(tree, awaited)))
		DL_APPEND(*list, awaited);
}

/* ---- conditions ---- */

void
awaited_add(struct tree *tree, struct condition_znode *znode)
{
	struct awaited *awaited;

	assert(!znode->awaited);
	assert(condition_is_dependency(&znode->value));
	HASH_FIND_STR(tree->awaited, znode->value.text, awaited);
	if (!awaited) {
		awaited = xcalloc(1, sizeof *awaited + strlen(znode->value.text) + 1);
		strcpy(awaited->id, znode->value.text);
		HASH_ADD_STR(tree->awaited, id, awaited);
		DL_APPEND(tree->awaited_new, awaited);
	}
	znode->awaited = awaited;
	DL_APPEND2(awaited->waiting, znode, waiting_prev, waiting_next);
}

void
awaited_remove(struct tree *tree, struct condition_znode *znode)
{
	struct awaited *awaited = znode->awaited;

	if (!awaited)
		return;
	assert(awaited->waiting);
	DL_DELETE2(awaited->waiting, znode, waiting_prev, waiting_next);
	znode->awaited = NULL;
	if (awaited->waiting)
		return;
	awaited_move(tree, awaited, AWAITED_LIVE); /* removes the entry from its list */
	read_free(tree, awaited->result);
	HASH_DEL(tree->awaited, awaited);
	free(awaited->why);
	free(awaited);
}

/* ---- the end of an awaited task ---- */

void
awaited_inspect(struct tree *tree, struct conditions *conditions)
{
	if (conditions->unsettled || tree->once)
		return;
	conditions->unsettled = true;
	DL_APPEND2(tree->unsettled, conditions, unsettled_prev, unsettled_next);
}

void
awaited_inspected(struct tree *tree, struct conditions *conditions)
{
	if (conditions->unsettled)
		DL_DELETE2(tree->unsettled, conditions, unsettled_prev, unsettled_next);
	conditions->unsettled = false;
}

static void
inspect_all(struct tree *tree, const struct awaited *awaited)
{
	for (struct condition_znode *znode = awaited->waiting; znode; znode = znode->waiting_next)
		awaited_inspect(tree, znode->conditions);
}

void
awaited_ended(struct tree *tree, struct awaited *awaited, enum task_state end)
{
	assert(awaited->phase == AWAITED_READING_RESULT);
	read_free(tree, awaited->result);
	awaited->result = NULL;
	awaited->end = end;
	awaited->ended_ms = tree->now_ms;
	awaited_move(tree, awaited, AWAITED_ENDED);
	inspect_all(tree, awaited);
}

static struct awaited *
awaited_find(const struct tree *tree, const struct segment *segment, const char *token)
{
	char id[QUEUE_NAME_MAX + 10 + TOKEN_MAX + 3];
	struct awaited *awaited;

	snprintf(id, sizeof id, "%s.%u.%s", segment->queue->name, segment->seg, token);
	HASH_FIND_STR(tree->awaited, id, awaited);
	return awaited;
}

static void
look_up_again(struct tree *tree, struct awaited *awaited, bool known_gone)
{
	if (!awaited || awaited->phase != AWAITED_LIVE)
		return;
	awaited->known_gone = known_gone;
	awaited->mark = 0;
	awaited_move(tree, awaited, AWAITED_NEW);
}

void
awaited_gone(struct tree *tree, const struct task *task)
{
	char batch[TOKEN_MAX + 1];

	if (!task->awaited)
		return;
	/*
	 * If the segment has not been listed yet, the task was known only from its claim. Its end is then not certain,
	 * because the listing may still show it.
	 */
	look_up_again(tree, awaited_find(tree, task->segment, task->token), task->segment->listed);
	if (token_is_batch(task->token, batch, NULL))
		look_up_again(tree, awaited_find(tree, task->segment, batch), false);
}

void
awaited_mark_unstartable(struct tree *tree, const struct task *task, const char *why)
{
	struct awaited *awaited = task->awaited ? awaited_find(tree, task->segment, task->token) : NULL;

	assert(why);
	if (!awaited || awaited->why)
		return;
	awaited->why = xstrdup(why);
	inspect_all(tree, awaited);
}

/* ---- retention of results ---- */

/*
 * Returns whether a live task depends on this task of the given queue. Tasks in a queue that is being force-deleted do
 * not count, nor do those of other queues once their time is up.
 */
static bool
needs_result(const struct tree *tree, const struct queue *queue, const struct awaited *awaited)
{
	const bool timed_out =
	    awaited->phase == AWAITED_ENDED && tree->now_ms - awaited->ended_ms >= FOREIGN_DEPENDENCY_WAIT_MS;

	for (const struct condition_znode *znode = awaited->waiting; znode; znode = znode->waiting_next) {
		const struct queue *dependent = znode->conditions->segment->queue;

		if (znode->conditions->task && !dependent->delete_force && (dependent == queue || !timed_out))
			return true;
	}
	return false;
}

bool
awaited_needs(const struct tree *tree, const struct queue *queue, int64_t seg)
{
	const struct awaited *const lists[] = { tree->awaited_new, tree->awaited_reading_result, tree->awaited_ended };

	if (!tree->ready)
		return true; /* not all conditions have been read */
	for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
		for (const struct awaited *awaited = lists[i]; awaited; awaited = awaited->next) {
			const struct task_id id = task_id_from_text(awaited->id);

			if (!strcmp(id.queue, queue->name) && (seg < 0 || id.seg == seg) &&
			    needs_result(tree, queue, awaited))
				return true;
		}
	return false;
}
