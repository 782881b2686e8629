/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unreadable.c: finds the parts of the tree that this client or the leader may not read.
 */
#include "core/tree/unreadable.h"

#include <stdio.h>
#include <string.h>

#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

static bool
was_denied(const struct read *read)
{
	return read && read->denied;
}

const char *
unreadable_part(const struct tree *tree, const struct queue *queue)
{
	if (!tree->denied || queue->gone || queue->deleted)
		return NULL;
	if (was_denied(queue->config))
		return "its record";
	if (was_denied(queue->tail) || was_denied(queue->tail_data))
		return "its tasks znode";
	if (was_denied(queue->pause))
		return "its pause znode";
	for (const struct segment *segment = queue->segments; segment; segment = segment->hh.next)
		if (was_denied(segment->list) || was_denied(segment->retries))
			return was_denied(segment->list) ? "a znode below tasks" : "a znode below retry";
	return NULL;
}

const char *
unreadable_reported(const struct tree *tree, const char *name)
{
	for (int i = 0; i < tree->leader_info.known_count; i++)
		if (tree->leader_info.known[i].kind == KNOWN_UNREADABLE &&
		    strcmp(tree->leader_info.known[i].subject, name) == 0)
			return tree->leader_info.known[i].text;
	return NULL;
}

const char *
unreadable_of_task(const struct tree *tree, const struct task *task)
{
	const char *queue = task->segment->queue->name, *text = unreadable_reported(tree, UNREADABLE_ALL);
	char name[QUEUE_NAME_MAX + sizeof ".4294967295." + TOKEN_MAX];

	text = text ? text : unreadable_reported(tree, queue);
	snprintf(name, sizeof name, "%s.%u", queue, (unsigned)task->segment->seg);
	text = text ? text : unreadable_reported(tree, name);
	snprintf(name, sizeof name, "%s.%u.%s", queue, (unsigned)task->segment->seg, task->token);
	return text ? text : unreadable_reported(tree, name);
}
