/* SPDX-License-Identifier: Apache-2.0 */
/*
 * awaited_lookup.c: looks up tasks that others depend on (awaited.h), first among the live tasks and then in the
 * results.
 */
#include "core/tree/awaited_lookup.h"

#include <assert.h>
#include <string.h>
#include <utlist.h>

#include "core/tree/awaited.h"
#include "core/tree/condition.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

#define LOOKUPS_MAX 2000 /* per step; 100,000 lookups take 0.1 s, which must not delay other tasks */

/* If the result is missing, retention has removed it or the task never existed. */
static void
on_result_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct awaited *awaited = read->owner;

	assert(awaited->phase == AWAITED_READING_RESULT);
	assert(awaited->result == read);
	if (reply->rc != RC_OK && reply->rc != RC_NONODE)
		read_want_at(tree, read, tree->now_ms + REREAD_DELAY_MS);
	else
		awaited_ended(tree, awaited,
		    reply->rc == RC_OK && !reply->bad ? reply->record.result.outcome.state : STATES);
}

static void
look_up_result(struct tree *tree, struct awaited *awaited, const struct task_id *id)
{
	assert(awaited->phase == AWAITED_NEW);
	assert(!awaited->result);
	awaited_move(tree, awaited, AWAITED_READING_RESULT);
	awaited->result = read_new(tree, REQ_GET, node_of_token(NODE_RESULT, id->queue, id->seg, id->token), REC_RESULT,
	    false, on_result_read, awaited);
	awaited->result->late = !awaited->known_gone; /* a new leader may have many of these lookups */
	read_want(tree, awaited->result);
}

/* Returns whether a listing may be out of date, because a watch has fired and the new reply has not arrived. */
static bool
is_stale(const struct read *list)
{
	return !list || list->dirty || list->busy;
}

/*
 * Returns whether the lookup must wait for a newer listing of the segment. A segment that receives tasks continuously
 * is always stale, so any listing that was requested after the first call is accepted.
 */
static bool
is_unlisted(struct awaited *awaited, const struct segment *segment)
{
	const struct read *list = segment->list;

	if ((segment->listed && !is_stale(list)) || (awaited->mark && list && list->answered > awaited->mark))
		return false;
	if (!awaited->mark && list)
		awaited->mark = list->sent;
	return true;
}

/*
 * Returns the live task with this token or, if the token names a batch of tasks, any live task of that batch; NULL if
 * there is none. Only the command line replaces a batch id with task ids, so a dependency can name a batch, which must
 * not be mistaken for a task that has ended.
 */
static struct task *
find_live(const struct segment *segment, const char *token)
{
	struct task *task = segment_by_token(segment, token);

	if (task || strlen(token) != TOKEN_LEN)
		return task;
	for (uint32_t i = 0; i < segment->task_count; i++)
		if (strncmp(segment->tasks[i]->token, token, TOKEN_LEN) == 0)
			return segment->tasks[i];
	return NULL;
}

/*
 * Absence from a listing proves that the task has ended if the listing is not older than the condition: the creator of
 * the condition knew the id, so the task existed by then. ZooKeeper delivers watch events before the replies to later
 * reads, so a listing whose watch has not fired is recent enough.
 */
static void
look_up_task(struct tree *tree, struct awaited *awaited)
{
	const struct task_id id = task_id_from_text(awaited->id);
	const struct queue *queue = queue_find(tree, id.queue);
	const bool queue_exists = queue && !queue->gone && !queue->deleted;
	const struct segment *segment = queue_exists ? segment_find(queue, id.seg) : NULL;

	assert(tree->ready);
	assert(awaited->phase == AWAITED_NEW);
	assert(awaited->waiting);
	if (!awaited->known_gone) {
		struct task *task = segment && !segment->gone ? find_live(segment, id.token) : NULL;

		if (task) {
			task->awaited = true;
			awaited_move(tree, awaited, AWAITED_LIVE);
			return;
		}
		if (is_stale(tree->queue_list) ||
		    (queue_exists && (!queue->ready || queue->unproven || is_stale(queue->tail))) ||
		    (segment && !segment->gone && is_unlisted(awaited, segment)))
			return;
	}
	look_up_result(tree, awaited, &id);
}

void
awaited_lookup_run(struct tree *tree)
{
	struct awaited *awaited, *next;
	int found = 0;

	if (!tree->ready)
		return; /* there may be many lookups, and none is needed before the initial read is complete */
	DL_FOREACH_SAFE (tree->awaited_new, awaited, next) {
		if (found == LOOKUPS_MAX) {
			plan_wake(tree->plan, tree->now_ms + 1);
			return;
		}
		look_up_task(tree, awaited);
		found += awaited->phase != AWAITED_NEW;
	}
}
