/* SPDX-License-Identifier: Apache-2.0 */
/*
 * size.c: samples the sizes of znodes for the memory budget.
 */
#include "core/tree/size.h"

#include <assert.h>

#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/segment.h"
#include "core/tree/task.h"

#define SAMPLE_EVERY 16
#define TAKEOVER_SAMPLE_EVERY 64 /* sample less during takeover, when other reads are more urgent */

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
		queue->inbox_sampled++;
		queue->inbox_bytes += reply->stat.length;
	} else if (segment && reply->node.kind == NODE_BATCH) {
		segment_batch_size(segment, reply->node.batch, reply->stat.length);
	} else if (segment) {
		segment->sample_count++;
		segment->sampled_bytes += reply->stat.length;
	}
}

void
size_sample(struct tree *tree, struct queue *queue, const struct node *node, bool first)
{
	const char *name = node->kind == NODE_TASK ? node->task.token : node->text;
	const uint32_t every = tree->ready ? SAMPLE_EVERY : TAKEOVER_SAMPLE_EVERY;

	assert(node->kind == NODE_TASK || node->kind == NODE_BATCH || node->kind == NODE_INBOX_TASK);
	if (tree->once || (node->kind != NODE_BATCH && !first && name_hash(name) % every != 0))
		return;
	struct read *read = read_new(tree, REQ_EXISTS, *node, REC_NONE, false, on_sampled, queue);
	read->late = true;
	read_want(tree, read);
}
