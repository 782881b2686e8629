/* SPDX-License-Identifier: Apache-2.0 */
#include "core/tree/size.h"

#include <assert.h>

#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

#define LOOK_EVERY 16
#define LOOK_EVERY_THEN 64 /* ... while taking over, when all waits for other reads */

static void
on_sampled(struct tree *tree, struct read *read, const struct zk_reply *reply)
{
	struct queue *queue = read->owner;
	struct segment *segment = segment_find(queue, reply->node.seg);

	read_free(tree, read);
	if (reply->rc != RC_OK)
		return;
	tree->size_changed = true;
	if (reply->node.kind == NODE_INBOX_TASK) {
		queue->inbox_looked++;
		queue->inbox_bytes += reply->stat.length;
	} else if (segment && reply->node.kind == NODE_BATCH) {
		segment_batch_size(segment, reply->node.batch, reply->stat.length);
	} else if (segment) {
		segment->looked++;
		segment->looked_bytes += reply->stat.length;
	}
}

void
size_sample(struct tree *tree, struct queue *queue, const struct node *node, bool first)
{
	const char *name = node->kind == NODE_TASK ? node->task.token
	    : node->kind == NODE_INBOX_TASK        ? node->text
						   : NULL;

	assert(node->kind == NODE_TASK || node->kind == NODE_BATCH || node->kind == NODE_INBOX_TASK);
	if (tree->once || (name && !first && name_hash(name) % (tree->ready ? LOOK_EVERY : LOOK_EVERY_THEN) != 0))
		return;
	struct read *read = read_new(tree, REQ_EXISTS, *node, REC_NONE, false, on_sampled, queue);
	read->late = true;
	read_want(tree, read);
}
