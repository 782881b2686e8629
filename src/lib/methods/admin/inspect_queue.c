/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inspect_queue.c: checks the invariants of a queue's segments.
 *
 * The tail record, in the znode "tasks", names the only open segment, which has the highest number. A segment is open
 * while its data version is 0, so a repair closes it by writing its data again. Each segment has a znode in tasks/, one
 * for retry records and one for results; the last gets a stamp for retention when the segment is deleted.
 */
#include "config.h"

#include <string.h>

#include "lib/methods/admin/violation.h"

static void
check_parts(const struct inspection *state, const struct tree_node *segment)
{
	static const enum node_kind kinds[] = { NODE_RETRY_SEG, NODE_DONE_SEG };
	const struct node *node = &segment->node;

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
		if (violation_find(state, node->queue, node->seg, "", kinds[i]))
			continue;

		struct node missing = node_of_segment(kinds[i], node->queue, node->seg);
		const char *path = violation_path(state, missing);
		struct violation *one = violation_add(state, VIOLATION_MISSING_ZNODE, path,
		    "is missing, so the tasks of the segment cannot finish", "create it");
		violation_create(state, one, missing, NULL);
	}
}

static void
add_segment(const struct inspection *state, struct violation *one, const char *queue, uint32_t seg)
{
	static const enum node_kind kinds[] = { NODE_SEGMENT, NODE_RETRY_SEG, NODE_DONE_SEG };

	for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
		if (!violation_find(state, queue, seg, "", kinds[i]))
			violation_create(state, one, node_of_segment(kinds[i], queue, seg), NULL);
}

/* Returns the first segment number that was never used, not even by an earlier, deleted queue with this name. */
static uint32_t
first_free(const struct inspection *state, const char *queue)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;
	uint32_t seg = 0;

	for (int i = 0; i < state->refs.count; i++) {
		const struct ref *ref = &state->refs.list[i];

		if (!*ref->token && strcmp(ref->queue, queue) == 0 && ref->seg >= seg)
			seg = ref->seg + 1;
	}

	for (int i = 0; i < state->tree->count; i++) {
		const struct tree_node *node = &state->tree->list[i];

		if (!node->known || node->node.kind != NODE_RETIRED || strcmp(node->node.queue, queue) != 0)
			continue;
		if (violation_decode(&arena, node, REC_TAIL, &record, &why) && record.tail.tail > seg)
			seg = record.tail.tail;
	}
	arena_free(&arena);
	return seg;
}

/*
 * Adds a repair that opens a new segment above all existing ones. To daemons and clients, it looks like the leader's
 * normal switch to the next segment. Other open segments are closed by later repairs.
 */
static void
open_next(const struct inspection *state, struct violation *one, const struct tree_node *tasks,
    const struct tree_node *open)
{
	const char *queue = tasks->node.queue;
	struct record tail = { .kind = REC_TAIL, .tail.tail = first_free(state, queue) };
	const char *data = violation_encode(state, &tail);

	violation_set(one, tasks, data, strlen(data));
	if (open && open->stat.version == 0)
		violation_set(one, open, open->data, open->len);
	add_segment(state, one, queue, tail.tail.tail);
}

/* Returns the segment with the highest number, or NULL. */
static const struct tree_node *
find_last_segment(const struct inspection *state, const char *queue)
{
	for (int i = state->refs.count - 1; i >= 0; i--) {
		const struct ref *ref = &state->refs.list[i];

		if (ref->kind == NODE_SEGMENT && strcmp(ref->queue, queue) == 0)
			return &state->tree->list[ref->index];
	}
	return NULL;
}

static void
check_tail_segment(const struct inspection *state, const struct tree_node *tasks, uint32_t tail)
{
	const char *queue = tasks->node.queue;
	const struct tree_node *segment = violation_find(state, queue, tail, "", NODE_SEGMENT);
	const struct tree_node *last = find_last_segment(state, queue);
	struct violation *one;

	if (last && last->node.seg > tail) {
		one = violation_add(state, VIOLATION_SEGMENT_BEYOND_TAIL, last->path,
		    "is numbered above the open segment: its tasks may not run, and the queue cannot open a new "
		    "segment",
		    "open a segment above it");
		open_next(state, one, tasks, segment);
	} else if (!segment) {
		one = violation_add(state, VIOLATION_OPEN_SEGMENT_MISSING, tasks->path,
		    "the open segment is missing, so no task can be submitted", "create it");
		violation_check(one, tasks);
		add_segment(state, one, queue, tail);
	} else if (segment->stat.version > 0 && violation_ending(state, queue) == LASTING) {
		one = violation_add(state, VIOLATION_OPEN_SEGMENT_CLOSED, segment->path,
		    "should be the open segment but is closed, so no task can be submitted", "open the next segment");
		open_next(state, one, tasks, NULL);
	}
}

static void
check_segment(const struct inspection *state, const struct tree_node *segment, uint32_t tail)
{
	check_parts(state, segment);
	if (segment->node.seg < tail && segment->stat.version == 0) {
		struct violation *one = violation_add(state, VIOLATION_SEGMENT_NOT_CLOSED, segment->path,
		    "is an old segment that is not closed: tasks submitted to it may never be seen by the leader",
		    "close it");
		violation_set(one, segment, segment->data, segment->len);
	}
}

static void
check_stamp(const struct inspection *state, const struct tree_node *done)
{
	struct record stamp = { .kind = REC_STAMP };

	for (int i = 0; i < state->refs.count; i++) {
		const struct ref *ref = &state->refs.list[i];

		if (ref->kind == NODE_RESULT && ref->seg == done->node.seg &&
		    strcmp(ref->queue, done->node.queue) == 0) {
			stamp.stamp.count++;
			stamp.stamp.bytes += state->tree->list[ref->index].stat.length;
		}
	}

	struct violation *one = violation_add(state, VIOLATION_MISSING_STAMP, done->path,
	    "has no retention stamp although its segment is deleted, so its results would never be removed",
	    "stamp it");
	const char *data = violation_encode(state, &stamp);
	violation_set(one, done, data, strlen(data));
}

/*
 * Reports a damaged tail record, which names the open segment. A segment is opened by the transaction that closes the
 * previous one and writes this record, and the open segment is never deleted. So if the last segment is open, the
 * record can be restored to name it.
 */
static void
check_lost_tail(const struct inspection *state, const struct tree_node *tasks, const char *why)
{
	const struct tree_node *last = find_last_segment(state, tasks->node.queue);
	const bool open = last && last->stat.version == 0;
	struct violation *one = violation_add(state, VIOLATION_INVALID_TAIL, tasks->path,
	    arena_printf(&state->broken->arena, "cannot be read: %s; no task can be submitted", why),
	    open ? "restore the number of the open segment" : "open the next segment");
	if (!open) {
		open_next(state, one, tasks, NULL);
		return;
	}

	struct record tail = { .kind = REC_TAIL, .tail.tail = last->node.seg };
	const char *data = violation_encode(state, &tail);
	violation_check(one, last);
	violation_set(one, tasks, data, strlen(data));
}

void
inspect_queue(const struct inspection *state, const struct tree_node *tasks)
{
	const char *queue = tasks->node.queue;
	struct arena arena = { 0 };
	struct record record;
	const char *why;
	bool known = violation_decode(&arena, tasks, REC_TAIL, &record, &why);
	uint32_t tail = known ? record.tail.tail : UINT32_MAX;

	if (why == record_too_new)
		violation_add_too_new(state, tasks);
	else if (!known && !tasks->denied)
		check_lost_tail(state, tasks, why);
	arena_free(&arena);
	if (!known)
		return;
	check_tail_segment(state, tasks, tail);
	for (int i = 0; i < state->refs.count; i++) {
		const struct ref *ref = &state->refs.list[i];

		if (*ref->token || strcmp(ref->queue, queue) != 0)
			continue;

		const struct tree_node *node = &state->tree->list[ref->index];
		const bool lacks_stamp = ref->kind == NODE_DONE_SEG && node->stat.version == 0;
		if (ref->kind == NODE_SEGMENT)
			check_segment(state, node, tail);
		else if (lacks_stamp && ref->seg < tail && !violation_find(state, queue, ref->seg, "", NODE_SEGMENT))
			check_stamp(state, node);
	}
}
