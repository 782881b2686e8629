/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segment.c: the sorted task array, the batches and the memory of a segment.
 */
#include "core/tree/segment.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "core/tree/class.h"
#include "core/tree/condition.h"
#include "core/tree/queue.h"
#include "core/tree/read.h"
#include "core/tree/size.h"
#include "core/tree/task.h"
#include "core/util/alloc.h"
#include "core/util/array.h"

struct node
segment_dir(const struct segment *segment, enum node_kind kind)
{
	return node_of_segment(kind, segment->queue->name, segment->seg);
}

struct segment *
segment_find(const struct queue *queue, uint32_t seg)
{
	struct segment *segment;

	HASH_FIND(hh, queue->segments, &seg, sizeof seg, segment);
	return segment;
}

/* ---- tasks and batches ---- */

int
segment_order(uint32_t seq, const char *token, uint32_t other_seq, const char *other_token)
{
	if (seq != other_seq)
		return seq < other_seq ? -1 : 1;
	return strcmp(token, other_token);
}

static uint32_t
lower_bound(const struct segment *segment, uint32_t seq, const char *token)
{
	uint32_t low = 0, high = segment->task_count;

	if (high && segment->tasks[high - 1]->seq < seq)
		return high;
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		const struct task *task = segment->tasks[middle];

		if (segment_order(task->seq, task->token, seq, token) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct task *
segment_by_name(const struct segment *segment, const struct task_name *name)
{
	uint32_t i = lower_bound(segment, name->seq, name->token);

	if (i < segment->task_count &&
	    segment_order(segment->tasks[i]->seq, segment->tasks[i]->token, name->seq, name->token) == 0)
		return segment->tasks[i];
	return NULL;
}

struct task *
segment_by_token(const struct segment *segment, const char *token)
{
	for (uint32_t i = 0; i < segment->task_count; i++)
		if (!strcmp(segment->tasks[i]->token, token))
			return segment->tasks[i];
	return NULL;
}

struct task *
segment_find_task(const struct queue *queue, const struct task_id *id)
{
	const struct segment *segment = id->token[0] ? segment_find(queue, id->seg) : NULL;

	return segment ? segment_by_token(segment, id->token) : NULL;
}

struct batch_use *
segment_batch(struct segment *segment, const char *batch)
{
	/* Search backwards, because the tasks of a batch arrive together. */
	for (uint32_t i = segment->batch_count; i-- > 0;)
		if (!strcmp(segment->batches[i].batch, batch))
			return &segment->batches[i];
	array_reserve(&segment->batches, segment->batch_count, &segment->batch_room, sizeof *segment->batches);
	struct batch_use *use = &segment->batches[segment->batch_count++];
	memset(use, 0, sizeof *use);
	memcpy(use->batch, batch, sizeof use->batch);
	return use;
}

void
segment_batch_size(struct segment *segment, const char *batch, int32_t bytes)
{
	for (uint32_t i = segment->batch_count; i-- > 0;)
		if (!strcmp(segment->batches[i].batch, batch))
			segment->batches[i].bytes = bytes;
}

void
segment_reserve(struct segment *segment, uint32_t count)
{
	assert(!segment->block && count > 0);
	segment->task_room += count;
	segment->tasks = xreallocarray(segment->tasks, segment->task_room, sizeof *segment->tasks);
	segment->block = xcalloc(count, sizeof *segment->block);
	segment->block_room = count;
}

struct task *
segment_alloc(struct segment *segment)
{
	assert(segment->block_used <= segment->block_room);
	if (segment->block_used < segment->block_room)
		return &segment->block[segment->block_used++];
	return xcalloc(1, sizeof(struct task));
}

void
segment_release(struct segment *segment, struct task *task)
{
	assert(task->segment == segment && task->phase == TASK_UNREAD);
	if (segment->block && task >= segment->block && task < segment->block + segment->block_used)
		memset(task, 0, sizeof *task); /* makes a use after free fail visibly */
	else
		free(task);
}

void
segment_put(struct tree *tree, struct segment *segment, struct task *task)
{
	char batch[TOKEN_MAX + 1];

	assert(task->segment == segment);
	array_reserve(&segment->tasks, segment->task_count, &segment->task_room, sizeof *segment->tasks);
	uint32_t i = lower_bound(segment, task->seq, task->token);
	memmove(&segment->tasks[i + 1], &segment->tasks[i], (segment->task_count - i) * sizeof *segment->tasks);
	segment->tasks[i] = task;
	segment->task_count++;
	tree->size_changed = true;
	if (token_is_batch(task->token, batch, NULL))
		segment_batch(segment, batch)->refs++;
}

void
segment_drop(struct tree *tree, struct segment *segment, struct task *task)
{
	char batch[TOKEN_MAX + 1];
	uint32_t i = lower_bound(segment, task->seq, task->token);

	assert(i < segment->task_count && segment->tasks[i] == task);
	segment->task_count--;
	segment->tasks_gone++;
	segment_retry_size(task, 0);
	tree->size_changed = true;
	memmove(&segment->tasks[i], &segment->tasks[i + 1], (segment->task_count - i) * sizeof *segment->tasks);
	if (!token_is_batch(task->token, batch, NULL))
		return;
	struct batch_use *use = segment_batch(segment, batch);
	if (use && use->refs && !--use->refs)
		segment->batches_free++;
}

struct segment *
segment_of(struct tree *tree, struct queue *queue, uint32_t seg)
{
	struct segment *segment = segment_find(queue, seg);

	if (segment)
		return segment;
	segment = xcalloc(1, sizeof *segment);
	segment->seg = seg;
	segment->queue = queue;
	HASH_ADD(hh, queue->segments, seg, sizeof segment->seg, segment);
	tree->segments++;
	return segment;
}

void
segment_forget_samples(struct tree *tree, struct segment *segment)
{
	struct closing *closing = &segment->closing;

	assert(closing->sample_count <= SAMPLES_MAX + 1);
	for (int i = 0; i < closing->sample_count; i++)
		read_free(tree, closing->samples[i]);
	closing->sample_count = closing->samples_left = closing->samples_ok = 0;
}

static void
clear_changed(struct tree *tree, struct segment *segment)
{
	if (segment->changed)
		DL_DELETE2(tree->changed, segment, changed_prev, changed_next);
	segment->changed = false;
}

void
segment_changed(struct tree *tree, struct segment *segment)
{
	if (!segment->changed)
		DL_APPEND2(tree->changed, segment, changed_prev, changed_next);
	segment->changed = true;
}

struct segment *
segment_next_changed(struct tree *tree)
{
	struct segment *segment;

	while ((segment = tree->changed)) {
		clear_changed(tree, segment);
		if (!segment->gone)
			return segment;
		if (!segment->task_count && !segment->refs)
			segment_free(tree, segment);
	}
	return NULL;
}

void
segment_free(struct tree *tree, struct segment *segment)
{
	assert(segment->task_count == 0 && segment->exit_count == 0);
	assert(segment->doubts == 0);
	assert(tree->segments > 0);
	clear_changed(tree, segment);
	segment_forget_samples(tree, segment);
	condition_free_all(tree, segment);
	read_free(tree, segment->closing.results);
	read_free(tree, segment->list);
	read_free(tree, segment->retries);
	read_free(tree, segment->marks);
	free(segment->exits);
	HASH_DEL(segment->queue->segments, segment);
	tree->segments--;
	free(segment->tasks);
	free(segment->block);
	free(segment->batches);
	free(segment);
}

void
segment_retry_size(struct task *task, int32_t bytes)
{
	int32_t size = bytes ? bytes + ZNODE_BYTES : 0;

	assert(task->segment->retry_bytes >= task->retry_size);
	task->segment->retry_bytes -= task->retry_size;
	task->retry_size = size < UINT16_MAX ? (uint16_t)size : UINT16_MAX;
	task->segment->retry_bytes += task->retry_size;
}
