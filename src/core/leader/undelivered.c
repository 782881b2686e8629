/* SPDX-License-Identifier: Apache-2.0 */
/*
 * undelivered.c: finds and reads the notifications of a queue.
 */
#include "core/leader/undelivered.h"

#include <stdlib.h>

#include "core/leader/leader.h"
#include "core/model/notification.h"
#include "core/tree/class.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"
#include "core/util/alloc.h"

#define NOTIFICATIONS_MAX 2000 /* bounds the leader's memory, because submitters can imitate notifications */

static void
on_task_read(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct notification *notification = read->owner;
	const struct rec_hook *contents = reply->rc == RC_OK ? reply->record.task.notification : NULL;

	read_free(tree, read);
	notification->read = NULL;
	if (!contents)
		return;
	notification->target = arena_string(&notification->digest.arena, contents->targets[0]);
	for (int i = 0; i < contents->event_count; i++)
		digest_append(&notification->digest, &contents->messages[i]);
}

static void
add_notification(struct dispatcher *d, struct undelivered *undelivered, const struct task *task)
{
	struct notification *notification;

	HASH_FIND_STR(undelivered->all, task->token, notification);
	if (notification || HASH_COUNT(undelivered->all) == NOTIFICATIONS_MAX)
		return;
	notification = xcalloc(1, sizeof *notification);
	notification->id = task_id_of(task->segment->queue->name, task->segment->seg, task->token);
	notification->read = read_start(d->tree, REQ_GET, task_node(task), REC_TASK, false, on_task_read, notification);
	HASH_ADD_STR(undelivered->all, id.token, notification);
}

static void
drop_notification(struct dispatcher *d, struct undelivered *undelivered, struct notification *notification)
{
	HASH_DEL(undelivered->all, notification);
	read_free(d->tree, notification->read);
	digest_free(&notification->digest);
	free(notification);
}

void
undelivered_note_reply(struct dispatcher *d, struct undelivered *undelivered, const struct queue *queue)
{
	const struct segment *segment = segment_find(queue, undelivered->seg);

	if (!undelivered->created || !segment || !segment->list)
		return;
	undelivered->mark = segment->list->sent;
	read_want(d->tree, segment->list);
}

bool
undelivered_refresh(struct dispatcher *d, struct undelivered *undelivered, const struct queue *queue)
{
	const struct segment *last = undelivered->created ? segment_find(queue, undelivered->seg) : NULL;
	struct notification *notification, *next;
	bool complete = true;

	if (last && last->list && !last->gone && !last->final && last->list->answered <= undelivered->mark)
		return false;
	const bool searches = undelivered->created || !undelivered->searched;

	for (const struct segment *segment = queue->segments; segment && searches; segment = segment->hh.next)
		for (uint32_t i = 0; i < segment->task_count; i++)
			if (segment->tasks[i]->class->hash == NOTIFICATION_CLASS_HASH)
				add_notification(d, undelivered, segment->tasks[i]);
	undelivered->searched = true;
	undelivered->created = false;
	HASH_ITER (hh, undelivered->all, notification, next) {
		notification->task = segment_find_task(queue, &notification->id);
		if (!notification->task)
			drop_notification(d, undelivered, notification);
		else if (notification->read)
			complete = false;
	}
	return complete;
}

void
undelivered_free(struct dispatcher *d, struct undelivered *undelivered)
{
	while (undelivered->all)
		drop_notification(d, undelivered, undelivered->all);
}
